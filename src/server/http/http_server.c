/* http_server.c: see http_server.h. libmicrohttpd parses requests and writes responses. This file
 * runs the thread's poll loop and accepts the connections itself, because the library has only an
 * inactivity timeout, stops accepting when it is full, and takes a single listening socket. */
#include "src/server/http/http_server.h"

#include <errno.h>
#include <microhttpd.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/os/clock.h"
#include "src/server/os/thread.h"

enum {
    CONNECTION_MEMORY_BYTES = 32 * 1024, /* limits the request line and headers */
    CONNECTION_LIFETIME_US = 10 * 1000 * 1000,
    POLL_TIMEOUT_MS = 500,
    ACCEPTS_PER_ITERATION = 8,
    ACCEPT_PAUSE_US = 50 * 1000, /* after an error such as EMFILE */
    /* After a burst, the thread uses at most a tenth of a core. */
    CPU_SHARE_DIVISOR = 10,
    CPU_BURST_US = 20 * 1000,
    THROTTLE_SLEEP_MAX_US = 50 * 1000,
};

struct connection {
    int fd;
    uint64_t accepted_us;
    bool is_shut_down;
};

/* After the start, only the HTTP thread uses it, except for `stop_event`. */
struct http_server {
    struct http_handler handler;
    struct sockets listeners;
    struct MHD_Daemon *daemon;
    int stop_event;
    pthread_t thread;
    struct connection connections[HTTP_CONNECTIONS_MAX]; /* oldest first */
    uint32_t connection_count;
    int64_t cpu_credit_us;
    uint64_t cpu_used_us, cpu_checked_us;
};

/* --- requests -------------------------------------------------------------------------------- */

static enum MHD_Result send_response(struct MHD_Connection *connection,
                                     const struct http_response *response) {
    const char *const headers[][2] = {
        {"Content-Type", response->content_type},
        {"Content-Security-Policy", response->security_policy},
        {"X-Content-Type-Options", "nosniff"},
        {"Cache-Control", "no-store"},
        {"Allow", "GET, HEAD"},
        {"Connection", "close"},
    };
    struct MHD_Response *reply = MHD_create_response_from_buffer(
        response->body.size, response->body.data, MHD_RESPMEM_MUST_COPY);
    if (reply == NULL) return MHD_NO;
    enum MHD_Result result = MHD_YES;
    for (size_t i = 0; i < COUNT_OF(headers) && result == MHD_YES; i++)
        result = MHD_add_response_header(reply, headers[i][0], headers[i][1]);
    if (result == MHD_YES) result = MHD_queue_response(connection, response->status, reply);
    MHD_destroy_response(reply);
    return result;
}

/* Responds as soon as the headers are complete, so a request body is never read. The library
 * prescribes the parameter types. */
static enum MHD_Result on_request(void *context, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *upload,
                                  size_t *upload_size, // NOLINT(readability-non-const-parameter)
                                  void **request_state) {
    (void)version;
    (void)upload;
    (void)upload_size;
    (void)request_state;
    const struct http_server *server = context;
    struct http_response response = {
        .status = MHD_HTTP_OK,
        .content_type = "text/plain; charset=utf-8",
        .security_policy = "default-src 'none'; frame-ancestors 'none'",
    };
    if (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0) {
        struct bytes verbose = BYTES("verbose");
        struct http_request request = {
            .path = url,
            .excluded = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "exclude"),
            .verbose =
                MHD_lookup_connection_value_n(connection, MHD_GET_ARGUMENT_KIND, verbose.data,
                                              verbose.size, NULL, NULL) == MHD_YES,
        };
        server->handler.respond(server->handler.context, &request, &response);
    } else {
        response.status = MHD_HTTP_METHOD_NOT_ALLOWED;
        buffer_append_bytes(&response.body, BYTES("only GET and HEAD are allowed\n"));
    }
    enum MHD_Result result = send_response(connection, &response);
    buffer_clear(&response.body);
    return result;
}

/* --- connections ----------------------------------------------------------------------------- */

/* The library reports the end of a connection before it closes the descriptor. */
static void on_connection(void *context, struct MHD_Connection *connection, void **socket_state,
                          enum MHD_ConnectionNotificationCode event) {
    (void)socket_state;
    struct http_server *server = context;
    int fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    if (event == MHD_CONNECTION_NOTIFY_STARTED) {
        CHECK(server->connection_count < HTTP_CONNECTIONS_MAX);
        server->connections[server->connection_count++] =
            (struct connection){.fd = fd, .accepted_us = clock_us()};
        return;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < server->connection_count; i++)
        if (server->connections[i].fd != fd) server->connections[kept++] = server->connections[i];
    server->connection_count = kept;
}

/* The library sees the hang-up in its next run, and closes the descriptor. */
static void shut_down(struct connection *connection) {
    if (!connection->is_shut_down) shutdown(connection->fd, SHUT_RDWR);
    connection->is_shut_down = true;
}

static void expire_connections(struct http_server *server) {
    uint64_t now_us = clock_us();
    for (uint32_t i = 0; i < server->connection_count; i++)
        if (now_us - server->connections[i].accepted_us >= CONNECTION_LIFETIME_US)
            shut_down(&server->connections[i]);
}

/* Sleeps, unless the server is being stopped. */
static void pause_us(const struct http_server *server, int64_t duration_us) {
    struct pollfd stop = {.fd = server->stop_event, .events = POLLIN};
    (void)poll(&stop, 1, (int)((duration_us + 999) / 1000));
}

/* When the server is full, it drops its oldest connection, so that idle clients cannot lock out a
 * probe. The new connection waits in the backlog until the next iteration.
 *
 * *room is the number of connections that this iteration may still accept. connection_count cannot
 * serve for that, because newer versions of the library report a connection only in MHD_run(). */
static void accept_connections(struct http_server *server, int listener, uint32_t *room) {
    if (server->connection_count == HTTP_CONNECTIONS_MAX) shut_down(&server->connections[0]);
    for (int i = 0; i<ACCEPTS_PER_ITERATION && * room> 0; i++) {
        struct sockaddr_storage address;
        socklen_t size = sizeof(address);
        int fd =
            accept4(listener, (struct sockaddr *)&address, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            if (errno != EAGAIN && errno != ECONNABORTED) pause_us(server, ACCEPT_PAUSE_US);
            return;
        }
        --*room;
        /* The library closes the descriptor if this fails. */
        (void)MHD_add_connection(server->daemon, fd, (struct sockaddr *)&address, size);
    }
}

/* --- the thread ------------------------------------------------------------------------------ */

/* A token bucket of CPU time. A lower priority would also protect the event loop from a flood of
 * requests, but would let liveness probes time out on a busy machine. */
static void throttle(struct http_server *server) {
    struct timespec cpu;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
    uint64_t used_us = (uint64_t)cpu.tv_sec * 1000000 + (uint64_t)cpu.tv_nsec / 1000;
    uint64_t now_us = clock_us();
    server->cpu_credit_us += (int64_t)((now_us - server->cpu_checked_us) / CPU_SHARE_DIVISOR);
    if (server->cpu_credit_us > CPU_BURST_US) server->cpu_credit_us = CPU_BURST_US;
    server->cpu_credit_us -= (int64_t)(used_us - server->cpu_used_us);
    server->cpu_used_us = used_us;
    server->cpu_checked_us = now_us;
    if (server->cpu_credit_us >= 0) return;
    int64_t debt_us = -server->cpu_credit_us * CPU_SHARE_DIVISOR;
    pause_us(server, debt_us < THROTTLE_SLEEP_MAX_US ? debt_us : THROTTLE_SLEEP_MAX_US);
}

static int poll_timeout_ms(const struct http_server *server) {
    MHD_UNSIGNED_LONG_LONG wanted_ms = 0;
    bool is_wanted = MHD_get_timeout(server->daemon, &wanted_ms) == MHD_YES;
    return is_wanted && wanted_ms < POLL_TIMEOUT_MS ? (int)wanted_ms : POLL_TIMEOUT_MS;
}

static void *run_thread(void *argument) {
    struct http_server *server = argument;
    enum { STOP, LIBRARY, FIRST_LISTENER };
    struct pollfd fds[FIRST_LISTENER + SOCKETS_MAX];
    uint32_t count = FIRST_LISTENER + server->listeners.count;
    fds[STOP].fd = server->stop_event;
    fds[LIBRARY].fd = MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    for (uint32_t i = FIRST_LISTENER; i < count; i++)
        fds[i].fd = server->listeners.fds[i - FIRST_LISTENER];
    for (uint32_t i = 0; i < count; i++)
        fds[i].events = POLLIN;

    uint64_t first = 0;
    while (true) {
        if (poll(fds, count, poll_timeout_ms(server)) < 0) continue;
        if (fds[STOP].revents != 0) return NULL;
        uint32_t room = HTTP_CONNECTIONS_MAX - server->connection_count;
        /* In rotation, so that a flood on one address does not take all the room. */
        first += room > 0;
        for (uint32_t i = 0; i < server->listeners.count; i++) {
            const struct pollfd *listener =
                &fds[FIRST_LISTENER + (first + i) % server->listeners.count];
            if (listener->revents != 0) accept_connections(server, listener->fd, &room);
        }
        expire_connections(server);
        (void)MHD_run(server->daemon);
        throttle(server);
    }
}

static void release(struct http_server *server) {
    if (server->daemon != NULL) MHD_stop_daemon(server->daemon);
    if (server->stop_event >= 0) close(server->stop_event);
    for (uint32_t i = 0; i < server->listeners.count; i++)
        close(server->listeners.fds[i]);
    memory_release(server);
}

bool http_server_is_supported(struct buffer *error) {
    (void)error;
    return true;
}

struct http_server *http_server_start(const struct sockets *listeners, struct http_handler handler,
                                      struct buffer *error) {
    struct http_server *server = memory_allocate_zeroed(sizeof(*server));
    server->handler = handler;
    server->listeners = *listeners;
    server->stop_event = eventfd(0, EFD_CLOEXEC);
    if (server->stop_event >= 0)
        server->daemon = MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL,
                                          on_request, server, MHD_OPTION_NOTIFY_CONNECTION,
                                          on_connection, server, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
                                          (size_t)CONNECTION_MEMORY_BYTES, MHD_OPTION_END);
    if (server->daemon != NULL && thread_start(&server->thread, "http", run_thread, server))
        return server;
    buffer_append_format(error, "can't start the HTTP server: check the process's limits on "
                                "threads and open files, or remove http-port");
    release(server);
    return NULL;
}

void http_server_stop(struct http_server *server) {
    if (server == NULL) return;
    CHECK(eventfd_write(server->stop_event, 1) == 0);
    pthread_join(server->thread, NULL);
    release(server);
}
