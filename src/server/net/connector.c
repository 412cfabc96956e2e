/* connector.c: see connector.h. */
#include "src/server/net/connector.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/server/net/name_lookup.h"
#include "src/server/net/sockets.h"

struct connector {
    struct connector **owner;
    struct connect_request request;
    char host[NI_MAXHOST], source[NI_MAXHOST];
    struct tls_context *tls;
    struct name_lookup *lookup;
    uint32_t tried;       /* addresses */
    struct stream stream; /* fd -1: no address is being tried */
    ev_io watcher;
    ev_timer timer;
    enum connect_status status;
    int error; /* errno */
};

static void close_attempt(struct connector *self) {
    ev_io_stop(self->request.loop, &self->watcher);
    ev_timer_stop(self->request.loop, &self->timer);
    if (self->stream.fd >= 0) stream_close(&self->stream);
}

void connector_cancel(struct connector **connector) {
    struct connector *self = *connector;
    if (self == NULL) return;
    *connector = NULL;
    close_attempt(self);
    name_lookup_release(self->lookup);
    tls_context_destroy(self->tls);
    memory_release(self);
}

/* Frees the connector. */
static void finish(struct connector *self, enum connect_status status, const char *reason) {
    struct connect_request request = self->request;
    struct connect_result result = {.status = status,
                                    .reason = reason,
                                    .error = self->error,
                                    .stream = {.fd = -1},
                                    .position = request.first + self->tried - 1};
    if (status == CONNECT_DONE) {
        result.stream = self->stream;
        self->stream = (struct stream){.fd = -1};
    }
    connector_cancel(self->owner);
    request.done(request.context, &result);
}

static void watch(struct connector *self, int events) {
    ev_io_stop(self->request.loop, &self->watcher);
    ev_io_set(&self->watcher, self->stream.fd, events);
    ev_io_start(self->request.loop, &self->watcher);
}

static void restart_timer(struct connector *self) {
    ev_now_update(self->request.loop); /* This iteration may have been long. */
    ev_timer_again(self->request.loop, &self->timer);
}

/* NULL when all have been tried. */
static const struct addrinfo *next_address(struct connector *self, const struct addrinfo *found) {
    if (self->request.address != NULL) return self->tried++ == 0 ? self->request.address : NULL;
    uint32_t count = 0;
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
        count++;
    if (self->tried >= count) return NULL;
    for (uint32_t i = (self->request.first + self->tried++) % count; i > 0; i--)
        found = found->ai_next;
    return found;
}

/* False with errno. */
static bool begin_attempt(struct connector *self, const struct addrinfo *to) {
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1;
    self->stream.fd = fd;
    if (fd < 0) return false;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)sockets_set_source(fd, to->ai_family, self->source);
    if (connect(fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS) return false;
    watch(self, EV_WRITE);
    restart_timer(self);
    return true;
}

static void try_next(void *context) {
    struct connector *self = context;
    const struct addrinfo *found = NULL, *to;
    int error = self->lookup == NULL ? 0 : name_lookup_result(self->lookup, &found);
    if (error != 0) {
        finish(self, CONNECT_UNRESOLVED, gai_strerror(error));
        return;
    }
    while ((to = next_address(self, found)) != NULL) {
        close_attempt(self);
        if (begin_attempt(self, to)) return;
        if (self->status == CONNECT_NOT_STARTED) self->error = errno;
    }
    finish(self, self->status, strerror(self->error));
}

static void fail_attempt(struct connector *self, enum connect_status status, int error) {
    self->status = status;
    self->error = error;
    try_next(self);
}

static void continue_tls(struct connector *self) {
    struct buffer reason = {0};
    enum tls_progress progress = tls_greet(self->stream.tls, &reason);
    if (progress == TLS_FAILED) {
        buffer_append_bytes(&reason, BYTES("; "));
        tls_describe_names(self->stream.tls, self->host, &reason);
        buffer_append_byte(&reason, '\0');
        finish(self, CONNECT_TLS_FAILED, reason.data);
    } else if (progress == TLS_DONE) {
        finish(self, CONNECT_DONE, "");
    } else {
        watch(self, progress == TLS_WANTS_ROOM ? EV_WRITE : EV_READ);
        restart_timer(self);
    }
    buffer_clear(&reason);
}

static void on_socket(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    struct connector *self = watcher->data;
    if (self->stream.tls != NULL) {
        continue_tls(self);
        return;
    }
    int error = 0;
    socklen_t size = sizeof(error);
    if (getsockopt(self->stream.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error != 0) {
        fail_attempt(self, CONNECT_FAILED, error);
    } else if (self->tls == NULL) {
        finish(self, CONNECT_DONE, "");
    } else {
        self->stream.tls = tls_dial(self->tls, self->stream.fd, self->host);
        continue_tls(self);
    }
}

static void on_timer(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)loop, (void)events;
    struct connector *self = timer->data;
    if (self->stream.fd < 0)
        try_next(self);
    else if (self->stream.tls != NULL)
        finish(self, CONNECT_TLS_TIMED_OUT, strerror(ETIMEDOUT));
    else
        fail_attempt(self, CONNECT_TIMED_OUT, ETIMEDOUT);
}

void connector_start(struct connector **connector, const struct connect_request *request) {
    CHECK(*connector == NULL);
    struct connector *self = *connector = memory_allocate(sizeof(*self));
    *self = (struct connector){.owner = connector,
                               .request = *request,
                               .stream = {.fd = -1},
                               .status = CONNECT_NOT_STARTED};
    snprintf(self->host, sizeof(self->host), "%s", request->host);
    if (request->source != NULL)
        snprintf(self->source, sizeof(self->source), "%s", request->source);
    if (request->tls != NULL) self->tls = tls_context_share(request->tls);
    ev_init(&self->watcher, on_socket);
    ev_set_priority(&self->watcher, 1); /* sockets before timers */
    ev_timer_init(&self->timer, on_timer, 0, 0);
    self->watcher.data = self->timer.data = self;
    if (request->address == NULL)
        self->lookup = name_lookup_start(&(struct name_request){.host = self->host,
                                                                .port = request->port,
                                                                .loop = request->loop,
                                                                .done = try_next,
                                                                .context = self});
    /* An IP address needs no lookup, but its failure must not be reported from in here. */
    if (self->lookup == NULL || name_lookup_is_done(self->lookup))
        ev_timer_start(request->loop, &self->timer);
    self->timer.repeat = request->timeout_seconds;
}

bool connector_is_resolving(const struct connector *connector) {
    return connector != NULL && connector->lookup != NULL &&
           !name_lookup_is_done(connector->lookup);
}
