/* connections.c: see connections.h. */
#include "src/agent/connections.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "base/memory.h"
#include "src/server/net/connector.h"
#include "src/server/net/name_lookup.h"

enum {
    READ_BYTES = 64 * 1024,
    TLS_RELOAD_SECONDS = 5,
    /* A firewall may drop one connection while the node's probe still passes. */
    KEEPALIVE_SECONDS = 15,
    KEEPALIVE_INTERVAL_SECONDS = 2,
    UNACKNOWLEDGED_MS_MAX = 25 * 1000,
};

struct connection {
    ev_io watcher;
    struct agent_channel *channel;
    struct stream stream; /* fd -1 while it connects */
    struct connector *connector;
    struct name_lookup *ip; /* holds the connector's address */
};

struct lookup {
    struct agent_address address;
    struct name_lookup *job;
};

static struct {
    struct ev_loop *loop;
    const struct service_settings *settings;
    const struct log *log;
    struct agent *agent;
    struct tls_context *tls;
    ev_tstamp tls_loaded_at;
    size_t client_count;
} self;

static void end_connection(struct connection *connection, const char *reason) {
    ev_io_stop(self.loop, &connection->watcher);
    connector_cancel(&connection->connector);
    name_lookup_release(connection->ip);
    if (connection->stream.fd >= 0) stream_close(&connection->stream);
    self.client_count -= connection->channel->address == NULL;
    agent_closed(self.agent, connection->channel, reason);
    memory_release(connection);
}

/* Called after TLS has failed, because the certificate or the CA may have been renewed. */
static void reload_tls(void) {
    if (ev_now(self.loop) - self.tls_loaded_at < TLS_RELOAD_SECONDS) return;
    self.tls_loaded_at = ev_now(self.loop);
    struct ssl_ctx_st *loaded = self.settings->reload_tls();
    if (loaded == NULL) return;
    tls_context_destroy(self.tls);
    self.tls = tls_context_adopt(loaded);
}

/* False if the call has failed for good. The connection is then freed. */
static bool survives_error(struct connection *connection) {
    int error = errno;
    if (error == EAGAIN || error == EINTR) return true;
    if (error == EPROTO) reload_tls();
    end_connection(connection, error == EPROTO ? "TLS has failed; the node may require a valid "
                                                 "client certificate (--cert and --key)"
                                               : strerror(error));
    return false;
}

static void watch(struct connection *connection, int events) {
    ev_io *watcher = &connection->watcher;
    if ((ev_is_active(watcher) ? watcher->events & (EV_READ | EV_WRITE) : 0) == events) return;
    ev_io_stop(self.loop, watcher);
    ev_io_set(watcher, connection->stream.fd, events);
    if (events != 0) ev_io_start(self.loop, watcher);
}

/* A write to a closed TCP socket succeeds, but on loopback the reset comes back at once. After
 * ECONNRESET, the client may have read the data. */
static bool was_refused(int fd) {
    int error = 0;
    (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
    errno = error;
    return error == EPIPE;
}

/* One write for each iteration of the loop, so that a large reply delays no other client. False if
 * the connection is freed. */
static bool write_output(struct connection *connection) {
    struct agent_channel *channel = connection->channel;
    struct stream *stream = &connection->stream;
    struct bytes output = agent_output(channel);
    if (output.size > 0 || stream_is_unsent(stream)) {
        ssize_t count = stream_write(stream, output.data, output.size);
        if (count > 0 && channel->has_pop && was_refused(stream->fd)) count = -1;
        if (count < 0 && !survives_error(connection)) return false;
        if (count > 0) agent_sent(self.agent, channel, (size_t)count);
    }
    bool has_more = agent_output(channel).size > 0 || stream_is_unsent(stream);
    watch(connection, (channel->is_paused ? 0 : EV_READ) | (has_more ? EV_WRITE : 0));
    return true;
}

/* Input that TLS has read ahead is passed on even if the channel is paused. */
static void read_input(struct connection *connection) {
    static char shared[READ_BYTES];
    struct agent_channel *channel = connection->channel;
    ssize_t count;
    for (;;) {
        size_t size = sizeof(shared);
        char *room = agent_input_room(channel, &size), *data = room != NULL ? room : shared;
        if ((count = stream_read(&connection->stream, data, size)) <= 0) break;
        agent_received(self.agent, channel, bytes_of(data, (size_t)count));
        if (!stream_has_input(&connection->stream)) return;
    }
    if (count < 0)
        (void)survives_error(connection);
    else if (channel->address == NULL)
        agent_input_ended(self.agent, channel);
    else
        end_connection(connection, "it has closed the connection");
}

static void on_socket(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop;
    struct connection *connection = watcher->data;
    if ((events & EV_WRITE) != 0 && !write_output(connection)) return;
    if ((events & EV_READ) != 0) read_input(connection);
}

static struct connection *add_connection(struct agent_channel *channel, int fd) {
    struct connection *connection = channel->driver = memory_allocate(sizeof(*connection));
    *connection = (struct connection){.channel = channel, .stream = {.fd = fd}};
    ev_init(&connection->watcher, on_socket);
    ev_set_priority(&connection->watcher, 1); /* A node's answer counts before the tick. */
    connection->watcher.data = connection;
    return connection;
}

void connections_add_client(int fd) {
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    self.client_count++;
    watch(add_connection(agent_accept(self.agent), fd), EV_READ);
}

size_t connections_client_count(void) {
    return self.client_count;
}

/* --- Connections to nodes --------------------------------------------------------------------- */

static void keep_alive(int fd) {
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_SECONDS}, sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_INTERVAL_SECONDS},
                     sizeof(int));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){UNACKNOWLEDGED_MS_MAX}, sizeof(int));
}

static void on_connected(void *context, const struct connect_result *result) {
    struct connection *connection = context;
    if (result->status == CONNECT_TLS_FAILED) reload_tls();
    if (result->status != CONNECT_DONE) {
        end_connection(connection, result->reason);
        return;
    }
    name_lookup_release(connection->ip);
    connection->ip = NULL;
    connection->stream = result->stream;
    keep_alive(connection->stream.fd);
    (void)write_output(connection);
}

/* The core ends an attempt that takes too long. */
static void connect_to_node(struct agent_channel *channel) {
    const struct agent_address *address = channel->address;
    struct connection *connection = add_connection(channel, -1);
    const struct addrinfo *found;
    connection->ip = name_lookup_start(&(struct name_request){address->ip, address->port});
    if (name_lookup_result(connection->ip, &found) != 0) {
        end_connection(connection, "its address is invalid");
        return;
    }
    connector_start(&connection->connector,
                    &(struct connect_request){.loop = self.loop,
                                              .host = self.settings->tls_name(address->host),
                                              .address = found,
                                              .tls = self.tls,
                                              .done = on_connected,
                                              .context = connection});
}

void connections_serve(void) {
    for (struct agent_channel *channel; (channel = agent_take_changed(self.agent)) != NULL;) {
        struct connection *connection = channel->driver;
        if (connection == NULL && channel->is_over)
            agent_closed(self.agent, channel, NULL);
        else if (connection == NULL)
            connect_to_node(channel);
        else if (channel->is_over)
            end_connection(connection, NULL);
        else if (connection->stream.fd >= 0)
            (void)write_output(connection);
    }
}

/* --- The core's callbacks --------------------------------------------------------------------- */

static void on_resolved(void *context) {
    enum { IPS_MAX = 16 };
    struct lookup *lookup = context;
    char texts[IPS_MAX][AGENT_IP_SIZE];
    const char *ips[IPS_MAX];
    size_t count = 0;
    const struct addrinfo *at;
    (void)name_lookup_result(lookup->job, &at);
    for (; at != NULL && count < IPS_MAX; at = at->ai_next) {
        ips[count] = texts[count];
        count += getnameinfo(at->ai_addr, at->ai_addrlen, texts[count], AGENT_IP_SIZE, NULL, 0,
                             NI_NUMERICHOST) == 0;
    }
    agent_resolved(self.agent, &lookup->address, ips, count);
    name_lookup_release(lookup->job);
    memory_release(lookup);
}

static void resolve(void *context, const struct agent_address *address) {
    (void)context;
    struct lookup *lookup = memory_allocate(sizeof(*lookup));
    lookup->address = *address;
    lookup->job = name_lookup_start(&(struct name_request){.host = address->host,
                                                           .port = address->port,
                                                           .loop = self.loop,
                                                           .done = on_resolved,
                                                           .context = lookup});
    if (name_lookup_is_done(lookup->job)) on_resolved(lookup);
}

static void write_log(void *context, bool is_warning, const char *text) {
    (void)context;
    log_line(self.log, is_warning ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "%s", text);
}

struct agent *connections_start(struct ev_loop *loop, const struct service_settings *settings,
                                const struct log *log) {
    self.loop = loop;
    self.settings = settings;
    self.log = log;
    if (settings->tls != NULL) self.tls = tls_context_adopt(settings->tls);
    return self.agent = agent_create(&(struct agent_config){.seeds = settings->seeds,
                                                            .seed_count = settings->seed_count,
                                                            .resolve = resolve,
                                                            .log = write_log});
}
