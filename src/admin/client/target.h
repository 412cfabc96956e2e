/* target.h: the cluster that the user means, and how to log in to it.
 *
 * It is read from the environment alone. The options are stored there first, so that a `hamok` that
 * this program starts has the same target, and no secret is in its arguments. */
#pragma once

#include "src/admin/client/connection.h"
#include "src/admin/command.h"

extern const struct option_row target_options[];

struct target {
    const char *setup;  /* the set-up directory, or NULL */
    const char *socket; /* NULL unless it is a Unix socket, which reaches only one node */
    struct address seeds[URL_HOSTS_MAX];
    size_t seed_count;
    bool is_chosen;              /* -h, -p or a socket names one node, which is the only seed */
    int connect_timeout_ms;      /* 0 unless the user has given one; see struct endpoint */
    const char *user, *password; /* may be NULL */
    const char *spare_password;  /* see struct endpoint */
    struct tls_files files;
    struct ssl_ctx_st *tls;
};

/* Whether the options, the environment or this machine's files name a cluster. */
bool target_is_named(const struct invocation *invocation);
/* If no cluster is named, names localhost:6379, like redis-cli. Not for commands that change it. */
void target_default_to_localhost(const struct invocation *invocation);
/* It contacts no server, and ends the program if the settings are wrong. Call it once. */
const struct target *target_open(const struct invocation *invocation);
/* How to reach a node. A witness of the set-up has its own password. */
struct endpoint target_endpoint(const struct target *target, const struct address *address);
/* A connection that has logged in. A failure ends the program. */
struct connection *target_connect(const struct target *target, const struct address *address);
