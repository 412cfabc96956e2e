/* listener.c: see listener.h. */
#include "src/server/client/listener.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "src/server/client/client.h"
#include "src/server/disk/own_files.h"
#include "src/server/net/credentials.h"
#include "src/server/net/sockets.h"
#include "src/server/net/tls_worker.h"

enum { ACCEPTS_PER_TURN = 256 };
/* Handshakes beyond maxclients, so that a full server can still tell TLS clients that it is full.
 */
enum { SPARE_HANDSHAKES = 64 };
_Static_assert((int)CLIENT_PORT_COUNT *(int)SOCKETS_MAX + 2 <= (int)LISTENERS_MAX,
               "all ports, and two Unix sockets");

/* Too many open files, say: accepting rests this long rather than spin. */
static const uint64_t rest_us = 100 * 1000;

/* What could not be taken in waits on, and its socket stays readable. Told once, until one comes in
 * again. */
static void rest(struct server *server, int reason) {
    if (server->rejected_until_us == 0)
        log_line(&server->log, LOG_LEVEL_WARNING, "Accepting client connection: %s",
                 strerror(reason));
    server->rejected_until_us = clock_us() + rest_us;
    for (uint32_t i = 0; i < server->listener_count; i++)
        ev_io_stop(server->loop, &server->listeners[i].watcher);
}

/* --- clients that speak TLS --------------------------------------------------------------------
 */

/* Handshakes share the descriptors that maxclients reserves with the connected clients. */
static bool is_crowded(const struct server *server) {
    if (server->greeter == NULL) return false;
    uint64_t used = server->client_count + server->sentinel_client_count;
    uint64_t unused = server->maxclients > used ? server->maxclients - used : 0;
    return tls_worker_count(server->greeter) >= unused + SPARE_HANDSHAKES;
}

/* While crowded, new connections wait in the backlog and stalled handshakes are dropped early. The
 * end of any handshake resumes accepting. The admin socket stays open. */
static void set_crowded(struct server *server, bool crowded) {
    tls_worker_set_crowded(server->greeter, crowded);
    for (uint32_t i = 0; i < server->listener_count; i++) {
        if (server->listeners[i].door == DOOR_ADMIN) continue;
        if (crowded)
            ev_io_stop(server->loop, &server->listeners[i].watcher);
        else if (server->rejected_until_us == 0)
            ev_io_start(server->loop, &server->listeners[i].watcher);
    }
}

static void on_greeted(void *context, uint64_t ticket, struct stream stream, const char *failure) {
    struct server *server = context;
    set_crowded(server, false);
    if (failure == NULL) {
        client_accept(server, stream, DOOR_PORT, (enum port_purpose)ticket);
        return;
    }
    server->statistics.connections_received++;
    log_line(&server->log, LOG_LEVEL_VERBOSE, "Error accepting a client connection: %s", failure);
    stream_close(&stream);
}

/* The handshake comes first: before it there is nothing that the client could be told. */
static void greet(struct server *server, int fd, enum port_purpose purpose) {
    if (server->greeter == NULL) {
        struct tls_worker_handlers handlers = {.context = server, .done = on_greeted};
        server->greeter = tls_worker_create(server->loop, &handlers);
    }
    if (server->greeter == NULL) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Can't accept a TLS client: the handshake thread could not be started");
        close(fd);
        return;
    }
    const struct tls_context *context = credentials_contexts(server->credentials)->clients;
    tls_worker_take(server->greeter, (struct stream){.fd = fd, .tls = tls_create(context, fd)},
                    purpose);
}

/* --- listening ---------------------------------------------------------------------------------
 */

/* The admin socket is for operators, who need CLUSTER whatever port-mode says. */
static enum port_purpose purpose_of(const struct listener *listener) {
    if (listener->port != NULL) return listener->port->purpose;
    return listener->door == DOOR_ADMIN ? PORT_CLUSTER : PORT_MAIN;
}

static void accept_waiting(struct listener *listener) {
    struct server *server = listener->server;
    for (int i = 0; i < ACCEPTS_PER_TURN; i++) {
        if (listener->door != DOOR_ADMIN && is_crowded(server)) {
            set_crowded(server, true);
            return;
        }
        int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            server->rejected_until_us = 0;
            if (listener->port != NULL && listener->port->is_tls)
                greet(server, fd, purpose_of(listener));
            else
                client_accept(server, (struct stream){.fd = fd}, listener->door,
                              purpose_of(listener));
        } else if (errno != EINTR && errno != ECONNABORTED) {
            if (errno != EAGAIN) rest(server, errno);
            return;
        }
    }
}

static void on_accept(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    (void)events;
    accept_waiting(watcher->data);
}

void listeners_poll(struct server *server) {
    for (uint32_t i = 0; i < server->listener_count; i++)
        if (ev_is_active(&server->listeners[i].watcher)) accept_waiting(&server->listeners[i]);
    if (server->greeter != NULL) tls_worker_collect(server->greeter);
}

static void add_listener(struct server *server, int fd, enum client_door door,
                         const struct client_port *port) {
    CHECK(server->listener_count < LISTENERS_MAX);
    struct listener *listener = &server->listeners[server->listener_count++];
    listener->server = server;
    listener->fd = fd;
    listener->door = door;
    listener->port = port;
    ev_io_init(&listener->watcher, on_accept, fd, EV_READ);
    listener->watcher.data = listener;
    ev_io_start(server->loop, &listener->watcher);
}

static bool open_port(struct server *server, const struct config *config,
                      const struct client_port *port, struct buffer *error) {
    struct sockets_wanted wanted = {
        .addresses = CONFIG_STRING(config, BIND),
        .port = (uint16_t)config->values[port->row].number,
        .backlog = (int)CONFIG_NUMBER(config, TCP_BACKLOG),
        .purpose = port->log_suffix,
        .directive_prefix = port->directive_prefix,
        .names = server->bind_names,
        .is_trial = server->only_checks,
    };
    struct sockets sockets = {0};
    if (wanted.port != 0 && !sockets_open(&wanted, &server->log, &sockets, error)) return false;
    for (uint32_t i = 0; i < sockets.count; i++)
        add_listener(server, sockets.fds[i], DOOR_PORT, port);
    return true;
}

static bool differs(const struct config *one, const struct config *other,
                    const struct client_port *port) {
    return !config_is_equal(one, other, CONFIG_BIND_ROW) || !config_is_equal(one, other, port->row);
}

/* Those that differ from the ports of `unless`, or all if it is NULL. */
static bool open_ports(struct server *server, const struct config *config,
                       const struct config *unless, struct buffer *error) {
    for (size_t i = 0; i < CLIENT_PORT_COUNT; i++) {
        bool is_wanted = unless == NULL || differs(config, unless, &client_ports[i]);
        if (is_wanted && !open_port(server, config, &client_ports[i], error)) return false;
    }
    return true;
}

static bool open_unix(struct server *server, const struct config *config, struct buffer *error) {
    struct unix_socket wanted = {
        .path = CONFIG_STRING(config, UNIXSOCKET),
        .mode = (mode_t)CONFIG_NUMBER(config, UNIXSOCKETPERM),
        .group = CONFIG_STRING(config, UNIXSOCKETGROUP),
        .backlog = (int)CONFIG_NUMBER(config, TCP_BACKLOG),
    };
    if (wanted.path[0] == '\0') return true;
    if (server->only_checks) return sockets_check_unix(&wanted, error);
    int fd = sockets_open_unix(&wanted, error);
    if (fd >= 0) add_listener(server, fd, DOOR_UNIX, NULL);
    server->has_wrong_directive = wanted.is_group_denied;
    return fd >= 0;
}

/* The process works in the data directory, however long its path is. */
static bool open_admin(struct server *server, const struct config *config, struct buffer *error) {
    struct unix_socket wanted = {.path = ADMIN_SOCKET_NAME, .mode = 0600, .backlog = 16};
    if (!CONFIG_IS_ON(config, ADMIN_SOCKET)) return true;
    if (server->only_checks) return sockets_check_unix(&wanted, error);
    int fd = sockets_open_unix(&wanted, error);
    if (fd >= 0) add_listener(server, fd, DOOR_ADMIN, NULL);
    return fd >= 0;
}

static void close_from(struct server *server, uint32_t first) {
    for (uint32_t i = first; i < server->listener_count; i++) {
        ev_io_stop(server->loop, &server->listeners[i].watcher);
        close(server->listeners[i].fd);
    }
    server->listener_count = first;
}

bool listeners_open(struct server *server, struct buffer *error) {
    const struct config *config = &server->config;
    bool done = open_ports(server, config, NULL, error) && open_unix(server, config, error) &&
                open_admin(server, config, error);
    bool has_unix =
        CONFIG_STRING(config, UNIXSOCKET)[0] != '\0' || CONFIG_IS_ON(config, ADMIN_SOCKET);
    if (done && server->listener_count == 0 && !has_unix) {
        buffer_append_format(
            error, "nothing to listen on: set a nonzero port or tls-port, or a unixsocket");
        done = false;
    }
    if (!done) close_from(server, 0);
    return done;
}

void listeners_close(struct server *server) {
    bool has[] = {[DOOR_PORT] = false, [DOOR_UNIX] = false, [DOOR_ADMIN] = false};
    for (uint32_t i = 0; i < server->listener_count; i++)
        has[server->listeners[i].door] = true;
    close_from(server, 0);
    if (has[DOOR_UNIX]) sockets_remove_unix(CONFIG_STRING(&server->config, UNIXSOCKET));
    if (has[DOOR_ADMIN]) sockets_remove_unix(ADMIN_SOCKET_NAME);
}

/* Those that differ from the ports of `unless`, or all if it is NULL. */
static void close_ports(struct server *server, const struct config *unless) {
    uint32_t count = server->listener_count;
    server->listener_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct listener listener = server->listeners[i];
        ev_io_stop(server->loop, &server->listeners[i].watcher);
        if (listener.port != NULL &&
            (unless == NULL || differs(&server->config, unless, listener.port)))
            close(listener.fd);
        else
            add_listener(server, listener.fd, listener.door, listener.port);
    }
}

void listeners_close_ports(struct server *server) {
    listeners_poll(server);
    close_ports(server, NULL);
}

void listeners_reopen_ports(struct server *server) {
    struct buffer error = {0};
    close_ports(server, NULL); /* CONFIG SET may have opened some. */
    if (!open_ports(server, &server->config, NULL, &error))
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)error.size, error.data);
    buffer_clear(&error);
}

/* The same address can't be bound twice: the old sockets of the port go first and come back if the
 * new ones fail. A port that does not change stays open, and keeps its backlog. */
bool listeners_change(struct server *server, const struct config *wanted, struct buffer *error) {
    close_ports(server, wanted);
    uint32_t kept = server->listener_count;
    if (open_ports(server, wanted, &server->config, error)) return true;
    log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)error->size, error->data);
    close_from(server, kept);
    struct buffer again = {0};
    if (!open_ports(server, &server->config, wanted, &again))
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)again.size, again.data);
    buffer_clear(&again);
    return false;
}

void listeners_resume(struct server *server) {
    if (server->rejected_until_us == 0 || clock_us() < server->rejected_until_us) return;
    for (uint32_t i = 0; i < server->listener_count; i++)
        ev_io_start(server->loop, &server->listeners[i].watcher);
}
