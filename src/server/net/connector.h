/* connector.h: opens an outgoing TCP connection on the event loop. It resolves the name, tries each
 * address in turn, and does the TLS handshake if one is wanted. */
#pragma once

#include <ev.h>
#include <netdb.h>

#include "src/server/net/stream.h"

enum connect_status {
    CONNECT_DONE,
    CONNECT_UNRESOLVED,
    CONNECT_NOT_STARTED, /* no socket or no route */
    CONNECT_FAILED,
    CONNECT_TIMED_OUT,
    CONNECT_TLS_FAILED,
    CONNECT_TLS_TIMED_OUT,
};

struct connect_result {
    enum connect_status status; /* of the last address that was tried */
    const char *reason;         /* of a failure; lent for the call */
    int error;                  /* CONNECT_FAILED: its errno */
    struct stream stream;       /* CONNECT_DONE: the callee's from now on, with TCP_NODELAY */
    uint32_t position;          /* of that address, for connect_request.first */
};

struct connect_request {
    struct ev_loop *loop;
    const char *host; /* copied */
    uint16_t port;
    const struct addrinfo
        *address;                  /* of `host`: the only one to try, lent until the end; or NULL */
    const char *source;            /* bind-source-addr, copied; NULL: any */
    const struct tls_context *tls; /* may be destroyed after the start; NULL: no TLS */
    uint32_t first;                /* position of the first address to try, modulo their number */
    /* For each address, and for each step of TLS; 0: none. The name server has its own limits. */
    double timeout_seconds;
    /* Called once, and never from inside connector_start(). */
    void (*done)(void *context, const struct connect_result *result);
    void *context;
};

struct connector;

/* Sets *connector, which must stay in place. It is NULL again when `done` is called. */
void connector_start(struct connector **connector, const struct connect_request *request);
/* `done` is not called. Sets *connector to NULL, which it may already be. */
void connector_cancel(struct connector **connector);

bool connector_is_resolving(const struct connector *connector); /* NULL is allowed. */
