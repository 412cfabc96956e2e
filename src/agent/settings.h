/* settings.h: what the command line tells the agent's process. */
#pragma once

#include "src/agent/core/agent.h"

struct ssl_ctx_st;

struct service_settings {
    const struct agent_address *seeds;
    size_t seed_count;

    struct ssl_ctx_st *tls;                    /* taken over; NULL for none */
    struct ssl_ctx_st *(*reload_tls)(void);    /* NULL if the files cannot be loaded */
    const char *(*tls_name)(const char *host); /* the name that this host's certificate must have */

    const char *socket;    /* the path of a Unix socket, or NULL for the next two */
    const char *addresses; /* numeric and on loopback, as `bind` lists them */
    uint16_t port;
    bool admits_other_users;
    bool exits_with_stdin;
};
