/* credentials.h: the certificate, key and authorities that `tls-…` directives name, in force on
 * this node.
 *
 * They are read at the start, when CONFIG SET names them (the same name again, too), at SIGHUP, and
 * when the files have changed and then rested for a second. Each time they count for new
 * connections; those that live go on. If the files cannot be loaded, the old ones stay in use and
 * the load is retried. Only CONFIG SET replaces a valid certificate by one that is not valid now.
 */
#pragma once

#include <ev.h>
#include <sys/stat.h>

#include "src/server/config/config.h"
#include "src/server/net/tls.h"
#include "src/server/os/log.h"

struct credentials;

/* `config` and `log` must outlive the result. */
struct credentials *credentials_create(const struct config *config, const struct log *log,
                                       struct ev_loop *loop);
void credentials_destroy(struct credentials *credentials); /* NULL is allowed. */

/* What tells one state of a file from another. */
struct file_stamp {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec modified;
    struct timespec changed; /* also by chown, chmod and setfacl */
};
enum { CREDENTIALS_FILES = 7 };

/* Each is NULL where there is none. */
struct credentials_contexts {
    struct tls_context *clients;   /* who come to tls-port */
    struct tls_context *accepting; /* other nodes that dial this one */
    struct tls_context *dialling;  /* other nodes: as tls-cluster wants it */
    /* Why there is no `dialling` despite CONFIG_TLS_AUTO; otherwise empty. The node can then have
     * no peers. */
    char link_problem[512];
    /* From before the files were read, so that a change meanwhile causes a reload. */
    struct file_stamp stamps[CREDENTIALS_FILES];
};

/* What `config` names. False with one line in `error`. True with such a line: nothing that is
 * wanted needs the files, but they can't be used. Any thread may call it. */
bool credentials_read(const struct config *config, struct credentials_contexts *contexts,
                      struct buffer *error) MUST_USE;
/* For a node with peers: false, with one line in `error`, if CONFIG_TLS_AUTO applies and these
 * certificates cannot serve the links. `host` is the node's own, or NULL if that is not known. */
bool credentials_check_links(const struct config *config,
                             const struct credentials_contexts *contexts, const char *host,
                             struct buffer *error) MUST_USE;
void credentials_clear(struct credentials_contexts *contexts);
/* Puts them in force, and takes them over. */
void credentials_use(struct credentials *credentials, const struct credentials_contexts *contexts);

const struct credentials_contexts *credentials_contexts(const struct credentials *credentials);
/* The first expiry among this node's certificates and the CAs that they depend on. */
struct credentials_expiry {
    int64_t at_s;          /* Unix time; 0 without a certificate */
    const char *directive; /* that names the certificate; NULL without one */
    bool is_ca;
};
struct credentials_expiry credentials_expiry(const struct credentials *credentials);
/* SIGHUP. */
void credentials_renew(struct credentials *credentials);
/* Warns of each certificate that expires soon, at most once a day. */
void credentials_log_expiry(struct credentials *credentials);
/* About once a second: has a thread look at the files, and tells of a certificate that soon
 * expires. With `has_peers`, a reload must pass credentials_check_links(). */
void credentials_cron(struct credentials *credentials, bool has_peers);
