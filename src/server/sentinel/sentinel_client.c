/* sentinel_client.c: moves bytes between the sockets of the Sentinel ports and their sessions. */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/client/client.h"
#include "src/server/peer/address.h"
#include "src/server/peer/watchdog.h"
#include "src/server/sentinel/sentinel_internal.h"

/* For the rest of a request to arrive, or for the client to accept any of its output. */
static const uint64_t stall_limit_us = 10 * 1000 * 1000;

void sentinel_client_mark_ready(struct sentinel_client *client) {
    struct sentinel *sentinel = client->server->sentinel;
    if (client->is_ready) return;
    client->is_ready = true;
    client->next_ready = NULL;
    if (sentinel->first_ready == NULL)
        sentinel->first_ready = client;
    else
        sentinel->last_ready->next_ready = client;
    sentinel->last_ready = client;
}

static void on_socket_event(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    struct sentinel_client *client = watcher->data;
    client->has_input |= (events & EV_READ) != 0;
    sentinel_client_mark_ready(client);
}

/* --- opening and closing --------------------------------------------------------------------- */

static void format_address(const struct sockaddr_storage *address, socklen_t size,
                           char text[static SENTINEL_PEER_SIZE]) {
    char host[INET6_ADDRSTRLEN] = "?", port[8] = "0";
    (void)getnameinfo((const struct sockaddr *)address, size, host, sizeof(host), port,
                      sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV);
    bool is_ipv6 = strchr(host, ':') != NULL;
    snprintf(text, SENTINEL_PEER_SIZE, is_ipv6 ? "[%s]:%s" : "%s:%s", host, port);
}

static void note_addresses(struct sentinel_session *session, int fd) {
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof(address);
    (void)getpeername(fd, (struct sockaddr *)&address, &size);
    format_address(&address, size, session->peer);
    size = sizeof(address);
    if (getsockname(fd, (struct sockaddr *)&address, &size) != 0) return;
    format_address(&address, size, session->local);
    if (!address_is_near(fd))
        (void)getnameinfo((struct sockaddr *)&address, size, session->viewpoint.local_host,
                          sizeof(session->viewpoint.local_host), NULL, 0, NI_NUMERICHOST);
}

void sentinel_client_open(struct server *server, struct stream stream) {
    struct sentinel *sentinel = server->sentinel;
    struct sentinel_client *client = memory_allocate_zeroed(sizeof(*client));
    client->server = server;
    client->stream = stream;
    client->session.opened_us = client->progress_us = server->turn_began_us;
    client->session.id = ++sentinel->last_client_id;
    client->session.owner = client;
    client->session.viewpoint.is_tls = stream.tls != NULL;
    note_addresses(&client->session, stream.fd);
    client_set_socket_options(server, stream.fd);
    ev_io_init(&client->reader, on_socket_event, stream.fd, EV_READ);
    ev_io_init(&client->writer, on_socket_event, stream.fd, EV_WRITE);
    client->reader.data = client->writer.data = client;
    client->next = sentinel->clients;
    if (client->next != NULL) client->next->previous = client;
    sentinel->clients = client;
    server->sentinel_client_count++;
    sentinel_client_mark_ready(client);
}

static void close_client(struct sentinel_client *client) {
    struct server *server = client->server;
    ev_io_stop(server->loop, &client->reader);
    ev_io_stop(server->loop, &client->writer);
    if (server->sentinel->failover.client == client) server->sentinel->failover.client = NULL;
    if (client->previous != NULL)
        client->previous->next = client->next;
    else
        server->sentinel->clients = client->next;
    if (client->next != NULL) client->next->previous = client->previous;
    server->sentinel_client_count--;
    stream_close(&client->stream);
    sentinel_session_clear(&client->session);
    memory_release(client);
}

void sentinel_clients_close(struct server *server) {
    server->sentinel->first_ready = NULL;
    struct sentinel_client *next;
    for (struct sentinel_client *client = server->sentinel->clients; client != NULL;
         client = next) {
        next = client->next;
        close_client(client);
    }
}

struct sentinel_session *sentinel_next_session(const struct sentinel_session *asking,
                                               const struct sentinel_session *previous) {
    const struct sentinel_client *own = asking->owner;
    struct sentinel_client *client = previous == NULL
                                         ? own->server->sentinel->clients
                                         : ((struct sentinel_client *)previous->owner)->next;
    while (client != NULL && client->must_close)
        client = client->next;
    return client == NULL ? NULL : &client->session;
}

void sentinel_disconnect(struct sentinel_session *session) {
    struct sentinel_client *client = session->owner;
    client->must_close = true;
    sentinel_client_mark_ready(client);
}

/* --- reading and writing --------------------------------------------------------------------- */

static bool may_read(const struct sentinel_client *client) {
    return !client->input_ended && !client->session.is_ending &&
           client->session.input.size < SENTINEL_INPUT_MAX;
}

static bool has_unsent(const struct sentinel_client *client) {
    return client->session.output.size > 0 || stream_is_unsent(&client->stream);
}

static void read_input(struct sentinel_client *client) {
    struct buffer *input = &client->session.input;
    char received[SENTINEL_INPUT_MAX];
    ssize_t size = stream_read(&client->stream, received, sizeof(received) - input->size);
    client->has_input = false;
    client->input_ended = size == 0;
    client->must_close |= size < 0 && errno != EAGAIN && errno != EINTR;
    if (size <= 0) return;
    if (input->size == 0 && !has_unsent(client))
        client->progress_us = client->server->turn_began_us;
    buffer_append(input, received, (size_t)size);
}

static void write_output(struct sentinel_client *client) {
    struct buffer *output = &client->session.output;
    ssize_t size = stream_write(&client->stream, output->data, output->size);
    client->must_close |= size < 0 && errno != EAGAIN && errno != EINTR;
    if (size <= 0) return;
    client->progress_us = client->server->turn_began_us;
    buffer_consume(output, (size_t)size);
}

static void set_watcher(struct ev_loop *loop, struct ev_io *watcher, bool is_wanted) {
    if (is_wanted)
        ev_io_start(loop, watcher);
    else
        ev_io_stop(loop, watcher);
}

/* At most one read and one write, so that no client holds up the others. */
static void serve(struct sentinel_client *client) {
    struct sentinel_session *session = &client->session;
    struct server *server = client->server;
    if (client->must_close || sentinel_is_killed(client)) {
        close_client(client);
        return;
    }
    if (may_read(client) && (client->has_input || stream_has_input(&client->stream)))
        read_input(client);
    sentinel_session_run(session, &server->sentinel->service);
    bool was_paused = session->output.size >= SENTINEL_OUTPUT_PAUSE;
    if (has_unsent(client)) write_output(client);

    /* Work that no read event will announce is continued by the next write event. */
    bool has_more =
        was_paused || has_unsent(client) || (may_read(client) && stream_has_input(&client->stream));
    bool is_finished = session->is_ending || (client->input_ended && !session->is_held);
    if (client->must_close || (is_finished && !has_more)) {
        close_client(client);
        return;
    }
    if (session->input.size == 0) buffer_clear(&session->input);
    if (session->output.size == 0) buffer_clear(&session->output);
    set_watcher(server->loop, &client->reader, may_read(client));
    set_watcher(server->loop, &client->writer, has_more);
}

void sentinel_clients_serve(struct server *server) {
    enum { SERVED_AT_LEAST = 16 };
    struct sentinel *sentinel = server->sentinel;
    for (uint32_t served = 0; sentinel->first_ready != NULL; served++) {
        if (served >= SERVED_AT_LEAST && watchdog_turn_is_long(server->watchdog)) return;
        struct sentinel_client *client = sentinel->first_ready;
        sentinel->first_ready = client->next_ready;
        client->is_ready = false;
        serve(client);
    }
}

/* --- timeouts -------------------------------------------------------------------------------- */

static bool has_expired(uint64_t elapsed_us, int64_t limit_s) {
    return limit_s != 0 && elapsed_us >= (uint64_t)limit_s * 1000 * 1000;
}

static bool is_timed_out(const struct sentinel_client *client) {
    const struct sentinel_session *session = &client->session;
    const struct config *config = &client->server->config;
    uint64_t now_us = client->server->turn_began_us, quiet_us = now_us - client->progress_us;
    if (!session->is_authenticated &&
        has_expired(now_us - session->opened_us, CONFIG_NUMBER(config, UNAUTHENTICATED_TIMEOUT)))
        return true;
    if (session->is_held || client->is_ready) return false;
    if (session->input.size > 0 || has_unsent(client)) return quiet_us >= stall_limit_us;
    return session->subscription_count == 0 &&
           has_expired(quiet_us, CONFIG_NUMBER(config, TIMEOUT));
}

void sentinel_clients_sweep(struct server *server) {
    for (struct sentinel_client *client = server->sentinel->clients; client != NULL;
         client = client->next) {
        if (is_timed_out(client) || sentinel_is_killed(client))
            sentinel_disconnect(&client->session);
    }
}
