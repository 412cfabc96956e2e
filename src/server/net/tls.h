/* tls.h: OpenSSL behind a few functions: what a certificate and its key allow (a context), and the
 * encrypted end of one connection.
 *
 * OpenSSL reads the socket ahead, so that a turn costs one read. What it writes goes to the socket
 * at once; what that does not take is kept here, so no write has to be repeated with the same
 * bytes.
 *
 * A context may be replaced while connections live that were made with it. A connection belongs to
 * one thread at a time: the TLS worker (tls_worker.h) during its handshake, then the loop or an I/O
 * thread. */
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include "base/buffer.h"
#include "src/server/net/certificate_chain.h"

enum tls_authentication { TLS_CLIENTS_NEED_NONE, TLS_CLIENTS_NEED_CERTIFICATE, TLS_CLIENTS_MAY };

/* As the directives say it; an empty text is none. */
struct tls_settings {
    const char *certificate, *key, *key_password;
    bool is_client_certificate; /* those three come from the tls-client-… directives */
    const char *authorities, *authorities_directory;
    const char *protocols, *ciphers, *suites, *groups;
    enum tls_authentication authentication;
    const char *directive; /* which asks for it */
    bool prefers_own_ciphers, remembers_sessions;
    long sessions_max, session_seconds;
};

struct tls_context;

/* Reads the files. NULL with one line in `error`, which names the directive. */
struct tls_context *tls_context_create(const struct tls_settings *settings,
                                       struct buffer *error) MUST_USE;
/* For tls_dial() on one thread. Takes over settings that the caller has loaded. Its connections
 * resume the last session, and so share the memory of its certificates. */
struct tls_context *tls_context_adopt(SSL_CTX *ssl);
void tls_context_destroy(struct tls_context *context); /* NULL is allowed. */
/* The same for another thread. */
struct tls_context *tls_context_share(const struct tls_context *context);
/* When its certificate is no longer valid: Unix time in seconds. */
int64_t tls_context_expiry(const struct tls_context *context);
/* When it becomes valid, likewise. */
int64_t tls_context_valid_from(const struct tls_context *context);
/* The first expiry among its certificate and the CAs that it depends on. */
const struct chain_expiry *tls_context_chain_expiry(const struct tls_context *context);
/* See certificate_chain_problem(). */
const char *tls_context_problem(const struct tls_context *context, bool as_client);
/* Whether its certificate is for this host, a name or a number. */
bool tls_context_is_named(const struct tls_context *context, const char *host);

struct tls;

/* Of a fresh socket that was accepted; the socket stays the caller's. */
struct tls *tls_create(const struct tls_context *context, int fd);
/* Of one that is connected to `host`, a name or a number: the other side's certificate has to be
 * for that. */
struct tls *tls_dial(const struct tls_context *context, int fd, const char *host);
bool tls_is_dialled(const struct tls *tls);
/* Says goodbye, if the socket takes it at once. */
void tls_destroy(struct tls *tls); /* NULL is allowed. */

enum tls_progress { TLS_DONE, TLS_WANTS_INPUT, TLS_WANTS_ROOM, TLS_FAILED };
/* A step of the handshake; when it has FAILED, `reason` has a few words of it. */
enum tls_progress tls_greet(struct tls *tls, struct buffer *reason);

/* After that: the other side's certificate is for this host, a name or a number. */
bool tls_is_named(const struct tls *tls, const char *host);

/* For a handshake that failed, or a certificate that is not for `host`: appends the expected name
 * (unless `host` is NULL) and the names in the other side's certificate, or in this side's if none
 * was received. Printable ASCII, of limited length. */
void tls_describe_names(const struct tls *tls, const char *host, struct buffer *out);

/* The common name in the certificate that the other side has shown and proved. False: none. */
bool tls_peer_name(const struct tls *tls, struct buffer *name);

/* As read() and send() on a socket that does not block, with their results and errno. A write may
 * be of nothing: then it only goes on with what is left over. */
ssize_t tls_read(struct tls *tls, char *at, size_t room);
ssize_t tls_peek(struct tls *tls, char *at, size_t room);              /* consumes no input */
ssize_t tls_write(struct tls *tls, struct iovec *spans, size_t count); /* changes the spans */
/* Bytes were read from the socket that tls_read() has not given yet: no poll will tell of them. */
bool tls_has_input(const struct tls *tls);
/* Whether tls_read() would return the end of the stream or a lasting error. Consumes no input. */
bool tls_is_at_end(struct tls *tls);
/* The socket did not take all of what was written. */
bool tls_is_unsent(const struct tls *tls);
