/* target.h: the cluster that the user means, and how to log in to it. */
#pragma once

#include "src/admin/client/options.h"

struct target {
    const char *setup;  /* the set-up directory, or NULL */
    const char *socket; /* NULL unless it is a Unix socket, which reaches only one node */
    struct address seeds[URL_HOSTS_MAX];
    size_t seed_count;
    bool is_chosen;              /* -h, -p or a socket names one node, which is the only seed */
    int64_t database;            /* of -n or the URL */
    const char *user, *password; /* may be NULL */
    struct tls_files files;
    struct ssl_ctx_st *tls;
    /* See struct endpoint. */
    const char *spare_password, *sni;
    bool skips_host_name;
    int family, connect_timeout_ms;
};

/* Whether the options, the environment or this machine's files name a cluster. */
bool target_is_named(const struct invocation *invocation);
/* If no cluster is named, names localhost:6379, like redis-cli. Not for commands that change it. */
void target_default_to_localhost(const struct invocation *invocation);
/* It contacts no server, and ends the program if the settings are wrong. Call it once. */
const struct target *target_open(const struct invocation *invocation);
/* In its place, for the agent: it reads no password file, and refuses a Unix socket. A login or a
 * database is refused on the command line, and ignored in variables. */
const struct target *target_open_without_login(const struct invocation *invocation);
/* In its place: the node that redis-cli would reach with these options, which end with NULL, and
 * with -h and -p for the address. No host name is verified, and neither a set-up nor a variable
 * HAMOK_* applies. NULL if a word is not one of redis-cli's connection options. */
const struct target *target_of_redis_cli(const char *const *words, const struct address *address);

/* How to reach a node. A witness of the set-up has its own password. */
struct endpoint target_endpoint(const struct target *target, const struct address *address);
/* A connection that has logged in. A failure ends the program. */
struct connection *target_connect(const struct target *target, const struct address *address);
