/* source_socket.c: see source_socket.h. */
#include "src/server/replication/source_socket.h"

#include <errno.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/connector.h"
#include "src/server/net/credentials.h"

enum { READS_PER_EVENT = 4 };

struct source_socket {
    struct server *server;
    struct source_link *link;
    enum source_channel channel;
    uint64_t number; /* of the link's connection that it serves */
    struct connector *connector;
    struct stream stream; /* fd -1: not open */
    struct ev_io watcher;
    int events; /* that `watcher` waits for */
};

static void watch(struct source_socket *self, int events) {
    if (events == self->events) return;
    self->events = events;
    ev_io_stop(self->server->loop, &self->watcher);
    if (events == 0) return;
    ev_io_set(&self->watcher, self->stream.fd, events);
    ev_io_start(self->server->loop, &self->watcher);
}

static void close_all(struct source_socket *self) {
    watch(self, 0);
    if (self->stream.fd >= 0) stream_close(&self->stream);
    connector_cancel(&self->connector);
}

static void fail(struct source_socket *self, const char *what, const char *detail) {
    char text[300];
    (void)snprintf(text, sizeof(text), "%s%s%s", what, detail[0] == '\0' ? "" : ": ", detail);
    close_all(self);
    source_link_failed(self->link, self->channel, text);
}

/* --- opening ---------------------------------------------------------------------------------- */

static bool is_wanted(struct source_socket *self) {
    return source_link_connection(self->link, self->channel)->number == self->number;
}

static void on_connected(void *context, const struct connect_result *result) {
    struct source_socket *self = context;
    self->stream = result->stream;
    if (result->status == CONNECT_DONE || !is_wanted(self)) return;
    fail(self,
         result->status == CONNECT_UNRESOLVED   ? "cannot resolve the source's name"
         : result->status == CONNECT_TLS_FAILED ? "the TLS handshake with the source failed"
                                                : "cannot connect to the source",
         result->reason);
}

static void open_socket(struct source_socket *self) {
    const struct server *server = self->server;
    const struct source_state *source = storages_source(replica_storages(server->replica));
    struct connect_request request = {.loop = server->loop,
                                      .host = source->host,
                                      .port = source->port,
                                      .source = CONFIG_STRING(&server->config, BIND_SOURCE_ADDR),
                                      .done = on_connected,
                                      .context = self};
    if (CONFIG_IS_ON(&server->config, TLS_REPLICATION)) {
        request.tls = credentials_contexts(server->credentials)->dialling;
        CHECK(request.tls != NULL); /* The directive is refused without a certificate. */
    }
    connector_start(&self->connector, &request);
}

/* --- an open socket --------------------------------------------------------------------------- */

static void read_input(struct source_socket *self) {
    for (int i = 0; i < READS_PER_EVENT || stream_has_input(&self->stream); i++) {
        if (!source_link_may_read(self->link, self->channel)) return;
        size_t room;
        char *at = source_link_input_room(self->link, self->channel, &room);
        ssize_t size = stream_read(&self->stream, at, room);
        if (size > 0) self->server->statistics.source_input_bytes += (uint64_t)size;
        if (size > 0)
            source_link_received(self->link, self->channel, (size_t)size);
        else if (size == 0)
            fail(self, "the source closed the connection", "");
        else if (errno != EAGAIN && errno != EINTR)
            fail(self, "the connection to the source failed", strerror(errno));
        if (size <= 0 || ((size_t)size < room && !stream_has_input(&self->stream))) return;
    }
}

/* A failure is left to the next read, which first returns what the source sent before it. */
static void write_output(struct source_socket *self, struct buffer *output) {
    if (output->size == 0 && !stream_is_unsent(&self->stream)) return;
    ssize_t size = stream_write(&self->stream, output->data, output->size);
    if (size >= 0)
        buffer_consume(output, (size_t)size);
    else if (errno != EAGAIN && errno != EINTR)
        output->size = 0;
}

static void on_event(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)loop;
    struct source_socket *self = watcher->data;
    if (is_wanted(self) && (events & EV_READ) != 0) read_input(self);
}

void source_socket_tend(struct source_socket *self) {
    struct source_connection *connection = source_link_connection(self->link, self->channel);
    if (connection->number != self->number) {
        close_all(self);
        self->number = connection->number;
        if (self->number != 0) open_socket(self);
    }
    if (stream_has_input(&self->stream)) read_input(self);
    if (self->stream.fd < 0) return;
    write_output(self, &connection->output);
    /* Output that TLS still holds is sent with the link's next period. */
    watch(self, (source_link_may_read(self->link, self->channel) ? EV_READ : 0) |
                    (connection->output.size > 0 ? EV_WRITE : 0));
}

struct source_socket *source_socket_create(struct server *server, struct source_link *link,
                                           enum source_channel channel) {
    struct source_socket *self = memory_allocate(sizeof(*self));
    *self = (struct source_socket){
        .server = server, .link = link, .channel = channel, .stream = {.fd = -1}};
    ev_init(&self->watcher, on_event);
    self->watcher.data = self;
    return self;
}

void source_socket_destroy(struct source_socket *self) {
    if (self == NULL) return;
    close_all(self);
    memory_release(self);
}
