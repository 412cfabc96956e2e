/* name_lookup.h: resolves host names in a background job, so that a name server which does not
 * answer delays no command, signal or exit. To connect to a name, use connector.h. */
#pragma once

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

struct ev_loop;
struct name_lookup;

struct name_request {
    const char *host; /* copied */
    uint16_t port;
    int family; /* 0: any */
    /* Optional. `done` is called on that loop, unless the lookup is done when it has started. */
    struct ev_loop *loop;
    void (*done)(void *context);
    void *context;
};

/* The lookup of an IP address is done when this returns. */
struct name_lookup *name_lookup_start(const struct name_request *request);
/* A lookup that is not done ends by itself. NULL is allowed. */
void name_lookup_release(struct name_lookup *lookup);

bool name_lookup_is_done(struct name_lookup *lookup);
/* 0 with *found, the TCP addresses, which are lent until the release; otherwise getaddrinfo()'s
 * error, which is EAI_AGAIN while the lookup is not done. */
int name_lookup_result(struct name_lookup *lookup, const struct addrinfo **found);
