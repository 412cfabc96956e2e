/* peer_port.h: takes in the connections of other nodes. */
#pragma once

#include <ev.h>
#include <stdint.h>

struct peer_port; /* Opaque. */

struct peer_port_handlers {
    void *context;
    void (*taken)(void *context, int fd);      /* the callee's from now on */
    void (*failed)(void *context, int reason); /* of errno; it is tried again after a moment */
};

/* The sockets listen already, and are the port's from now on. */
struct peer_port *peer_port_open(struct ev_loop *loop, const int *listeners, uint32_t count,
                                 const struct peer_port_handlers *handlers);
void peer_port_close(struct peer_port *port);
