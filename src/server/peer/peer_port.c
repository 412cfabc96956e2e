/* peer_port.c: see peer_port.h. */
#include "src/server/peer/peer_port.h"

#include <errno.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/memory.h"

static const double rest_seconds = 0.1; /* after a connection that could not be taken in */

struct peer_port {
    struct ev_loop *loop;
    struct peer_port_handlers handlers;
    ev_io *listeners;
    uint32_t count;
    ev_timer rest; /* while it runs the listeners don't */
};

static void listen_again(struct ev_loop *loop, ev_timer *watcher, int events) {
    (void)events;
    struct peer_port *port = watcher->data;
    for (uint32_t i = 0; i < port->count; i++)
        ev_io_start(loop, &port->listeners[i]);
}

/* The connection waits on, so its socket stays readable: with no descriptor left the loop would do
 * nothing but ask for it. */
static void rest_from_accepting(struct peer_port *port, int reason) {
    port->handlers.failed(port->handlers.context, reason);
    for (uint32_t i = 0; i < port->count; i++)
        ev_io_stop(port->loop, &port->listeners[i]);
    ev_timer_set(&port->rest, rest_seconds, 0);
    ev_timer_start(port->loop, &port->rest);
}

static void on_acceptable(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    struct peer_port *port = watcher->data;
    int fd = accept4(watcher->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
        bool has_gone = errno == EAGAIN || errno == EINTR || errno == ECONNABORTED;
        if (!has_gone) rest_from_accepting(port, errno);
        return;
    }
    port->handlers.taken(port->handlers.context, fd);
}

struct peer_port *peer_port_open(struct ev_loop *loop, const int *listeners, uint32_t count,
                                 const struct peer_port_handlers *handlers) {
    struct peer_port *port = memory_allocate_zeroed(sizeof(*port));
    port->loop = loop;
    port->handlers = *handlers;
    port->count = count;
    port->listeners = memory_allocate_zeroed(count * sizeof(ev_io));
    for (uint32_t i = 0; i < count; i++) {
        ev_io_init(&port->listeners[i], on_acceptable, listeners[i], EV_READ);
        port->listeners[i].data = port;
        ev_io_start(loop, &port->listeners[i]);
    }
    ev_timer_init(&port->rest, listen_again, 0, 0);
    port->rest.data = port;
    return port;
}

void peer_port_close(struct peer_port *port) {
    for (uint32_t i = 0; i < port->count; i++) {
        ev_io_stop(port->loop, &port->listeners[i]);
        close(port->listeners[i].fd);
    }
    ev_timer_stop(port->loop, &port->rest);
    memory_release(port->listeners);
    memory_release(port);
}
