/* url.h: the URLs of redis-cli and valkey-cli, with several hosts and with redis-py's parameters
 * for TLS: SCHEME://[[USER:]PASSWORD@]HOST[:PORT][,HOST[:PORT]...][/DATABASE][?NAME=VALUE&...] */
#pragma once

#include "src/admin/core/address.h"

enum { URL_TEXT_SIZE = 1024 };

enum url_parameter {
    URL_CA,
    URL_CA_DIRECTORY,
    URL_CERTIFICATE,
    URL_KEY,
    URL_CIPHERS,
    URL_PARAMETERS
};

/* The texts are decoded, and empty if absent. */
struct url {
    bool has_tls;
    char user[URL_TEXT_SIZE], password[URL_TEXT_SIZE];
    bool is_ambiguous; /* WORD@HOST, whose word is in `password`: see url_settle() */
    struct address hosts[URL_HOSTS_MAX];
    size_t host_count;
    int64_t database; /* -1 if absent */
    char parameters[URL_PARAMETERS][URL_TEXT_SIZE];
    bool has_tls_parameter;
    bool weakens_tls;         /* a parameter asks for less verification */
    struct bytes after_login; /* the text from the hosts on */
};

/* Returns NULL, or the fault in words that quote nothing of the URL. */
const char *url_parse(struct url *url, struct bytes text) MUST_USE;

/* In WORD@HOST, redis-cli reads a password, and 0.24 documents a user. This moves the word to
 * `user` only if there is evidence for that. `user` and `password` are those from other sources,
 * and may be NULL. */
void url_settle(struct url *url, const char *user, const char *password);
