/* service.c: see service.h. */
#include "src/agent/service.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "src/agent/connections.h"
#include "src/server/net/bind_names.h"
#include "src/server/net/socket_owner.h"
#include "src/server/net/sockets.h"

enum {
    BACKLOG = 4096,
    ACCEPTS_MAX = 64,          /* in one iteration of the loop */
    RESERVED_DESCRIPTORS = 64, /* for probes, lookups and the log */
    STOP_SECONDS = 10,
    WARNING_SECONDS = 60,
};

static struct {
    const struct service_settings *settings;
    struct ev_loop *loop;
    struct log log;
    struct agent *agent;
    struct sockets sockets;
    ev_io listeners[SOCKETS_MAX], signals, input;
    ev_timer tick, stop_timer;
    ev_prepare before_sleep;
    size_t clients_max;
    ev_tstamp warned_at;
    pid_t parent;
    bool is_ready, is_stopping;
    struct buffer error;
} self = {.log = {.least = LOG_LEVEL_NOTICE, .role = 'A'}};

/* --- libhamok, which reads messages from the other end of standard input -----------------------
 */

static bool has_library(void) {
    return self.settings->exits_with_stdin && self.settings->socket != NULL &&
           getenv("HAMOK_LIBRARY") != NULL;
}

static void report_to_library(const char *message) {
    if (has_library())
        (void)send(STDIN_FILENO, message, strlen(message), MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* Requires a socket that has been opened. */
static const char *socket_directory(void) {
    static char path[sizeof(struct sockaddr_un)];
    snprintf(path, sizeof(path), "%s", self.settings->socket);
    *strrchr(path, '/') = '\0';
    return path;
}

/* --- Listening -------------------------------------------------------------------------------- */

/* Why the client must not use the agent, or NULL. A Unix socket has its mode for that. */
static const char *refusal_of(int fd) {
    if (connections_client_count() >= self.clients_max)
        return "-ERR max number of clients reached\r\n";
    if (self.settings->admits_other_users || self.settings->socket != NULL ||
        socket_owner_is_this_user(fd))
        return NULL;
    return "-DENIED The agent has a client certificate, so it accepts only its own user. To accept "
           "every user of this machine, start it with --shared\r\n";
}

static void refuse(int fd, const char *error) {
    (void)send(fd, error, strlen(error), MSG_NOSIGNAL);
    close(fd);
    if (ev_now(self.loop) - self.warned_at < WARNING_SECONDS) return;
    self.warned_at = ev_now(self.loop);
    log_line(&self.log, LOG_LEVEL_WARNING, "Refused a client: %.*s", (int)strcspn(error + 1, "\r"),
             error + 1);
}

static void on_listener(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)events;
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        int fd = accept4(watcher->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        /* Without a descriptor or memory, it waits for the next tick. */
        if (fd < 0 && errno != EAGAIN && errno != ECONNABORTED) ev_io_stop(loop, watcher);
        if (fd < 0) return;
        const char *error = refusal_of(fd);
        if (error == NULL)
            connections_add_client(fd);
        else
            refuse(fd, error);
    }
}

static bool open_sockets(void) {
    const struct service_settings *settings = self.settings;
    if (settings->socket != NULL) {
        struct unix_socket wanted = {.path = settings->socket,
                                     .mode = settings->admits_other_users ? 0666 : 0600,
                                     .backlog = BACKLOG};
        self.sockets.fds[0] = sockets_open_unix(&wanted, &self.error);
        self.sockets.count = self.sockets.fds[0] >= 0;
        return self.sockets.count > 0;
    }
    struct sockets_wanted wanted = {.addresses = settings->addresses,
                                    .port = settings->port,
                                    .backlog = BACKLOG,
                                    .purpose = "",
                                    .names = bind_names_create()};
    bind_names_await(wanted.names, wanted.addresses, 0);
    bool is_open = sockets_open(&wanted, &self.log, &self.sockets, &self.error);
    bind_names_destroy(wanted.names);
    if (is_open && self.sockets.count == 0)
        buffer_append_format(&self.error, "can't listen on %s: no IPv6", wanted.addresses);
    return self.error.size == 0;
}

static void close_sockets(void) {
    if (self.sockets.count == 0) return;
    for (uint32_t i = 0; i < self.sockets.count; i++)
        ev_io_stop(self.loop, &self.listeners[i]);
    sockets_close(&self.sockets);
    self.sockets.count = 0;
    if (self.settings->socket != NULL) sockets_remove_unix(self.settings->socket);
    if (has_library()) (void)rmdir(socket_directory());
}

static void accept_clients(void) {
    for (uint32_t i = 0; i < self.sockets.count; i++)
        ev_io_start(self.loop, &self.listeners[i]);
}

static void announce_readiness(void) {
    const struct service_settings *settings = self.settings;
    self.is_ready = true;
    if (settings->socket != NULL)
        log_line(&self.log, LOG_LEVEL_NOTICE, "Ready to accept connections on %s",
                 settings->socket);
    else
        log_line(&self.log, LOG_LEVEL_NOTICE, "Ready to accept connections on %.*s:%u",
                 (int)strcspn(settings->addresses, " "), settings->addresses, settings->port);
    report_to_library("READY=1");
    accept_clients();
}

/* Each client needs two descriptors. */
static size_t raise_client_limit(void) {
    struct rlimit limit;
    CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0)
        limit.rlim_cur = limit.rlim_max;
    if (limit.rlim_cur < 2 * RESERVED_DESCRIPTORS) return limit.rlim_cur / 4;
    return (limit.rlim_cur - RESERVED_DESCRIPTORS) / 2;
}

/* --- Stopping --------------------------------------------------------------------------------- */

static void on_stop_timer(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)timer, (void)events;
    log_line(&self.log, LOG_LEVEL_WARNING, "Closing the connections that have not finished");
    ev_break(loop, EVBREAK_ALL);
}

static void stop(const char *cause) {
    if (self.is_stopping) return;
    self.is_stopping = true;
    log_line(&self.log, LOG_LEVEL_NOTICE, "%s: finishing the commands in flight", cause);
    close_sockets();
    agent_stop(self.agent);
    ev_timer_init(&self.stop_timer, on_stop_timer, STOP_SECONDS, 0);
    ev_timer_start(self.loop, &self.stop_timer);
}

/* A service manager or a terminal signals the application too, which may still have to write. With
 * --exit-with-stdin, only the application's own signals therefore stop the agent. */
static void on_signal(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)loop, (void)events;
    struct signalfd_siginfo signal;
    if (read(watcher->fd, &signal, sizeof(signal)) != sizeof(signal)) return;
    bool is_from_parent = signal.ssi_pid != 0 && (pid_t)signal.ssi_pid == self.parent;
    if (signal.ssi_signo != SIGHUP && (!self.settings->exits_with_stdin || is_from_parent))
        stop(signal.ssi_signo == SIGINT ? "Received SIGINT" : "Received SIGTERM");
}

static void on_input(struct ev_loop *loop, ev_io *watcher, int events) {
    (void)events;
    char ignored[4096];
    ssize_t count = read(STDIN_FILENO, ignored, sizeof(ignored));
    if (count > 0 || (count < 0 && (errno == EAGAIN || errno == EINTR))) return;
    ev_io_stop(loop, watcher);
    stop("Standard input has ended");
}

/* Before any thread starts, so that all of them block the signals. */
static void watch_for_stop(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    CHECK(sigprocmask(SIG_BLOCK, &set, NULL) == 0);
    int fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    CHECK(fd >= 0);
    self.parent = getppid();
    ev_io_init(&self.signals, on_signal, fd, EV_READ);
    ev_io_start(self.loop, &self.signals);
    ev_io_init(&self.input, on_input, STDIN_FILENO, EV_READ);
    if (self.settings->exits_with_stdin) ev_io_start(self.loop, &self.input);
}

/* --- The loop --------------------------------------------------------------------------------- */

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)events;
    ev_timer_again(loop, timer); /* Missed ticks are not made up for. */
    agent_tick(self.agent);
    if (self.is_ready) accept_clients();
}

static void on_before_sleep(struct ev_loop *loop, ev_prepare *watcher, int events) {
    (void)watcher, (void)events;
    connections_serve();
    if (agent_refusal(self.agent) != NULL || agent_has_stopped(self.agent))
        ev_break(loop, EVBREAK_ALL);
    else if (!self.is_ready && !self.is_stopping && agent_has_started(self.agent))
        announce_readiness();
}

static void run_loop(void) {
    for (uint32_t i = 0; i < self.sockets.count; i++)
        ev_io_init(&self.listeners[i], on_listener, self.sockets.fds[i], EV_READ);
    self.agent = connections_start(self.loop, self.settings, &self.log);
    ev_timer_init(&self.tick, on_tick, 0, AGENT_TICK_MS / 1000.0);
    ev_timer_start(self.loop, &self.tick);
    ev_prepare_init(&self.before_sleep, on_before_sleep);
    ev_prepare_start(self.loop, &self.before_sleep);
    ev_run(self.loop, 0);
    close_sockets();
}

/* The error ends with a remedy for the server, which is left out. */
static struct service_failure listening_failure(void) {
    buffer_append_byte(&self.error, '\0');
    *strrchr(self.error.data, ':') = '\0';
    return (struct service_failure){self.error.data, "choose another port or path with --listen"};
}

struct service_failure service_run(const struct service_settings *settings) {
    self.settings = settings;
    self.clients_max = raise_client_limit();
    self.loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    CHECK(self.loop != NULL);
    watch_for_stop();
    if (!open_sockets()) return listening_failure();
    /* systemd-tmpfiles deletes an idle socket, unless its directory is locked. */
    if (has_library())
        (void)flock(open(socket_directory(), O_RDONLY | O_CLOEXEC), LOCK_SH | LOCK_NB);
    log_start_thread(&self.log);
    run_loop();
    const struct agent_refusal *refusal = agent_refusal(self.agent);
    if (refusal == NULL) log_line(&self.log, LOG_LEVEL_NOTICE, "The agent has stopped");
    log_flush();
    if (refusal != NULL) return (struct service_failure){refusal->cause, refusal->remedy};
    report_to_library("EXIT_STATUS=0");
    return (struct service_failure){0};
}
