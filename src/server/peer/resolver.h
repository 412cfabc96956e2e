/* resolver.h: where other nodes are: names are looked up off the loop, so that a name server which
 * does not answer holds up nobody. */
#pragma once

#include <ev.h>
#include <sys/socket.h>

#include "src/server/peer/founding.h"

struct resolver;

struct resolver_handlers {
    void *context;
    /* `ticket` is the question's; *address is NULL if the name is unknown. */
    void (*done)(void *context, uint64_t ticket, const struct sockaddr_storage *address,
                 socklen_t size);
};

struct resolver *resolver_create(struct ev_loop *loop, const struct resolver_handlers *handlers);
/* What is under way ends by itself; nothing is done any more. */
void resolver_destroy(struct resolver *resolver);

/* The peer port at `of`. Of several addresses that a name has, `choice` takes one after the other.
 * An address that is a number is done inside of this call. False: no thread is to be had. */
bool resolver_ask(struct resolver *resolver, uint64_t ticket, const struct founding_address *of,
                  uint32_t choice) MUST_USE;
