/* source_socket.c: see source_socket.h. */
#include "src/server/replication/source_socket.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/credentials.h"
#include "src/server/net/name_lookup.h"
#include "src/server/net/sockets.h"
#include "src/server/net/stream.h"

enum { READS_PER_EVENT = 4 };

enum socket_step { STEP_CLOSED, STEP_RESOLVING, STEP_CONNECTING, STEP_TLS, STEP_OPEN };

struct source_socket {
    struct server *server;
    struct source_link *link;
    enum source_channel channel;
    uint64_t number; /* of the link's connection that it serves */
    enum socket_step step;
    char host[SOURCE_HOST_MAX + 1];
    struct name_lookup *lookup;
    const struct addrinfo *next_address; /* lent by `lookup` */
    struct stream stream;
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

static void close_stream(struct source_socket *self) {
    watch(self, 0);
    if (self->stream.fd >= 0) stream_close(&self->stream);
}

static void close_all(struct source_socket *self) {
    close_stream(self);
    name_lookup_release(self->lookup);
    self->lookup = NULL;
    self->step = STEP_CLOSED;
}

static void fail(struct source_socket *self, const char *what, const char *detail) {
    char text[300];
    (void)snprintf(text, sizeof(text), "%s%s%s", what, detail[0] == '\0' ? "" : ": ", detail);
    close_all(self);
    source_link_failed(self->link, self->channel, text);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* `error`: the errno of the previous address. */
static void connect_next(struct source_socket *self, int error) {
    close_stream(self);
    while (self->next_address != NULL) {
        const struct addrinfo *to = self->next_address;
        self->next_address = to->ai_next;
        int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd >= 0)
            (void)sockets_set_source(fd, to->ai_family,
                                     CONFIG_STRING(&self->server->config, BIND_SOURCE_ADDR));
        if (fd >= 0 && (connect(fd, to->ai_addr, to->ai_addrlen) == 0 || errno == EINPROGRESS)) {
            self->stream = (struct stream){.fd = fd};
            self->step = STEP_CONNECTING;
            watch(self, EV_WRITE);
            return;
        }
        error = errno;
        if (fd >= 0) close(fd);
    }
    fail(self, "cannot connect to the source", strerror(error));
}

static void poll_lookup(struct source_socket *self) {
    if (!name_lookup_is_done(self->lookup)) return;
    int error = name_lookup_result(self->lookup, &self->next_address);
    if (error != 0)
        fail(self, "cannot resolve the source's name", gai_strerror(error));
    else
        connect_next(self, EADDRNOTAVAIL);
}

static void continue_tls(struct source_socket *self) {
    struct buffer reason = {0};
    enum tls_progress progress = tls_greet(self->stream.tls, &reason);
    if (progress == TLS_FAILED) {
        buffer_append_bytes(&reason, BYTES("; "));
        tls_describe_names(self->stream.tls, self->host, &reason);
        buffer_append_byte(&reason, '\0');
        fail(self, "the TLS handshake with the source failed", reason.data);
    } else if (progress == TLS_DONE) {
        self->step = STEP_OPEN;
    } else {
        watch(self, progress == TLS_WANTS_ROOM ? EV_WRITE : EV_READ);
    }
    buffer_clear(&reason);
}

static void finish_connecting(struct source_socket *self) {
    int error = 0, yes = 1;
    socklen_t size = sizeof(error);
    if (getsockopt(self->stream.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error != 0) {
        connect_next(self, error);
        return;
    }
    (void)setsockopt(self->stream.fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
    self->step = STEP_OPEN;
    if (!CONFIG_IS_ON(&self->server->config, TLS_REPLICATION)) return;
    const struct tls_context *context = credentials_contexts(self->server->credentials)->dialling;
    CHECK(context != NULL); /* The directive is refused without a certificate. */
    self->stream.tls = tls_dial(context, self->stream.fd, self->host);
    self->step = STEP_TLS;
    continue_tls(self);
}

/* --- an open socket --------------------------------------------------------------------------- */

static void read_input(struct source_socket *self) {
    for (int i = 0; i < READS_PER_EVENT || stream_has_input(&self->stream); i++) {
        if (!source_link_may_read(self->link, self->channel)) return;
        size_t room;
        char *at = source_link_input_room(self->link, self->channel, &room);
        ssize_t size = stream_read(&self->stream, at, room);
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
    if (source_link_connection(self->link, self->channel)->number != self->number) return;
    if (self->step == STEP_CONNECTING)
        finish_connecting(self);
    else if (self->step == STEP_TLS)
        continue_tls(self);
    else if (events & EV_READ)
        read_input(self);
}

void source_socket_tend(struct source_socket *self) {
    struct source_connection *connection = source_link_connection(self->link, self->channel);
    if (connection->number != self->number) {
        const struct source_state *source =
            storages_source(replica_storages(self->server->replica));
        close_all(self);
        self->number = connection->number;
        if (self->number == 0) return;
        memcpy(self->host, source->host, sizeof(self->host));
        self->lookup = name_lookup_start(self->host, source->port, AF_UNSPEC);
        self->step = STEP_RESOLVING;
    }
    if (self->step == STEP_RESOLVING) poll_lookup(self);
    if (self->step == STEP_OPEN && stream_has_input(&self->stream)) read_input(self);
    if (self->step != STEP_OPEN) return;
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
