/* sentinel_listener.c: accepts the connections of the Sentinel ports.
 *
 * They share maxclients, and with it the file descriptors, with the data ports. They may take only
 * half of it, because they usually need no password. A TLS handshake counts as a connection. */
#include <errno.h>

#include "src/server/acl/logins.h"
#include "src/server/net/credentials.h"
#include "src/server/net/tls_worker.h"
#include "src/server/peer/address.h"
#include "src/server/sentinel/sentinel_internal.h"

enum { ACCEPTS_PER_TURN = 256 };

uint64_t sentinel_clients_max(const struct server *server) {
    return (server->maxclients + 1) / 2;
}

static bool is_full(const struct server *server) {
    return server->sentinel_client_count >= sentinel_clients_max(server) ||
           server->sentinel_client_count + server->client_count >= server->maxclients;
}

static void reject(struct server *server, struct stream *stream, const char *error) {
    server->sentinel->rejected_clients++;
    if (stream_write(stream, error, strlen(error)) < 0)
        log_line(&server->log, LOG_LEVEL_DEBUG, "A rejected Sentinel client has already left");
    stream_close(stream);
}

static void admit(struct server *server, struct stream stream) {
    bool is_protected = CONFIG_IS_ON(&server->config, PROTECTED_MODE) &&
                        !sentinel_has_password(server) && !server_has_password(server);
    if (is_protected && !address_is_near(stream.fd))
        reject(server, &stream,
               "-DENIED This node is running in protected mode and accepts only loopback "
               "connections: set requirepass or sentinel-requirepass, or set protected-mode to "
               "no\r\n");
    else
        sentinel_client_open(server, stream);
}

static void on_handshake_done(void *context, uint64_t ticket, struct stream stream,
                              const char *failure) {
    (void)ticket;
    struct server *server = context;
    server->sentinel_client_count--;
    tls_worker_set_crowded(server->sentinel->handshakes, false);
    if (failure == NULL) {
        admit(server, stream);
        return;
    }
    log_line(&server->log, LOG_LEVEL_VERBOSE, "Error accepting a client connection: %s", failure);
    stream_close(&stream);
}

static void begin_handshake(struct server *server, int fd) {
    struct sentinel *sentinel = server->sentinel;
    if (sentinel->handshakes == NULL) {
        struct tls_worker_handlers handlers = {.context = server, .done = on_handshake_done};
        sentinel->handshakes = tls_worker_create(server->loop, &handlers);
    }
    if (sentinel->handshakes == NULL || is_full(server)) {
        if (sentinel->handshakes != NULL) tls_worker_set_crowded(sentinel->handshakes, true);
        sentinel->rejected_clients++;
        close(fd);
        return;
    }
    const struct tls_context *context = credentials_contexts(server->credentials)->clients;
    server->sentinel_client_count++;
    tls_worker_take(sentinel->handshakes, (struct stream){.fd = fd, .tls = tls_create(context, fd)},
                    0);
}

bool sentinel_has_handshakes(const struct server *server) {
    const struct tls_worker *handshakes = server->sentinel->handshakes;
    return handshakes != NULL && tls_worker_count(handshakes) > 0;
}

static void on_acceptable(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)events;
    const struct sentinel_listener *listener = watcher->data;
    struct server *server = listener->server;
    for (int i = 0; i < ACCEPTS_PER_TURN; i++) {
        struct stream stream = {.fd =
                                    accept4(watcher->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)};
        if (stream.fd < 0) {
            if (errno == EINTR || errno == ECONNABORTED) continue;
            if (errno == EAGAIN) return;
            log_line(&server->log, LOG_LEVEL_WARNING, "Accepting client connection: %s",
                     strerror(errno));
            ev_io_stop(loop, watcher); /* until sentinel_listeners_resume() */
            return;
        }
        if (listener->is_tls)
            begin_handshake(server, stream.fd);
        else if (is_full(server))
            reject(server, &stream, "-ERR max number of clients reached\r\n");
        else
            admit(server, stream);
    }
}

static bool open_port(struct server *server, bool is_tls, struct buffer *error) {
    const struct config *config = &server->config;
    struct sockets_wanted wanted = {
        .addresses = CONFIG_STRING(config, BIND),
        .port = (uint16_t)(is_tls ? CONFIG_NUMBER(config, SENTINEL_TLS_PORT)
                                  : CONFIG_NUMBER(config, SENTINEL_PORT)),
        .backlog = (int)CONFIG_NUMBER(config, TCP_BACKLOG),
        .purpose = is_tls ? " (sentinel-tls-port)" : " (sentinel-port)",
        .names = server->bind_names,
        .is_trial = server->only_checks,
    };
    struct sockets sockets = {0};
    if (wanted.port != 0 && !sockets_open(&wanted, &server->log, &sockets, error)) return false;
    for (uint32_t i = 0; i < sockets.count; i++) {
        struct sentinel_listener *listener =
            &server->sentinel->listeners[server->sentinel->listener_count++];
        *listener = (struct sentinel_listener){.server = server, .is_tls = is_tls};
        ev_io_init(&listener->watcher, on_acceptable, sockets.fds[i], EV_READ);
        listener->watcher.data = listener;
    }
    return true;
}

bool sentinel_listeners_open(struct server *server, struct buffer *error) {
    if (!open_port(server, false, error) || !open_port(server, true, error)) return false;
    sentinel_listeners_resume(server);
    return true;
}

void sentinel_listeners_resume(struct server *server) {
    for (uint32_t i = 0; i < server->sentinel->listener_count; i++)
        ev_io_start(server->loop, &server->sentinel->listeners[i].watcher);
}

void sentinel_listeners_close(struct server *server) {
    struct sentinel *sentinel = server->sentinel;
    for (uint32_t i = 0; i < sentinel->listener_count; i++) {
        ev_io_stop(server->loop, &sentinel->listeners[i].watcher);
        close(sentinel->listeners[i].watcher.fd);
    }
    sentinel->listener_count = 0;
    tls_worker_destroy(sentinel->handshakes);
    sentinel->handshakes = NULL;
}
