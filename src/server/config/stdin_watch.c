/* stdin_watch.c: see stdin_watch.h. */
#include "src/server/config/stdin_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "src/server/os/thread.h"

enum { STUCK_SECONDS = 30, POLL_MS = 10 };

/* The thread outlives the configuration. */
static struct {
    char library_socket[sizeof(struct sockaddr_un)]; /* empty without libhamok */
    char library_directory[sizeof(struct sockaddr_un)];
    bool is_on;
    pid_t application; /* If it becomes a daemon, the service manager becomes the parent. */
    _Atomic bool has_ended;
    _Atomic int waited_seconds;
} watch;

static bool input_is_pipe_or_socket(void) {
    struct stat status;
    return fstat(STDIN_FILENO, &status) == 0 &&
           (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

/* A directive without a value takes the --unixsocket that libhamok has appended. */
bool stdin_watch_check(const struct config *config, bool will_run, struct buffer *error) {
    if (!CONFIG_IS_ON(config, EXIT_WITH_STDIN)) return true;
    if (CONFIG_IS_ON(config, DAEMONIZE))
        buffer_append_format(error, "exit-with-stdin cannot be combined with daemonize, because a "
                                    "daemon closes its standard input: set daemonize no");
    else if (will_run && !input_is_pipe_or_socket())
        buffer_append_format(error, "exit-with-stdin needs a pipe or a socket as standard input: "
                                    "start the server with one, and keep its other end open");
    else if (getenv("HAMOK_LIBRARY") != NULL && !config->values[CONFIG_UNIXSOCKET_ROW].is_argument)
        buffer_append_format(error, "the last argument of hamok_start() needs a value");
    else
        return true;
    return false;
}

/* The application may have made the descriptor non-blocking. */
static void await_end_of_input(void) {
    char ignored[4096];
    for (;;) {
        ssize_t count = read(STDIN_FILENO, ignored, sizeof(ignored));
        if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) return;
        if (count < 0) (void)poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1);
    }
}

/* systemd-tmpfiles deletes an idle socket, unless its directory is locked. The lock stays until the
 * process ends. */
static void lock_library_directory(const char *socket) {
    snprintf(watch.library_socket, sizeof(watch.library_socket), "%s", socket);
    char *last_slash = strrchr(strcpy(watch.library_directory, watch.library_socket), '/');
    if (last_slash != NULL) *last_slash = '\0';
    (void)flock(open(watch.library_directory, O_RDONLY | O_CLOEXEC), LOCK_SH | LOCK_NB);
}

/* A killed application cannot do this. A starting node may create the socket between the calls. */
static void remove_library_directory(void) {
    for (int attempt = 0; attempt < 2; attempt++) {
        (void)unlink(watch.library_socket);
        if (rmdir(watch.library_directory) == 0) return;
    }
}

/* A read lock on the data directory, until the process ends. Unlike flock(), it cannot conflict
 * with a lock that the application takes there. */
static void announce_exit(void) {
    int directory = open(".", O_RDONLY | O_CLOEXEC);
    if (directory >= 0) (void)fcntl(directory, F_OFD_SETLK, &(struct flock){.l_type = F_RDLCK});
}

/* An application that is restarted at once overtakes the shutdown of its previous node. The new
 * node would find the directory in use, or with raft-log no, load an outdated dump. */
static void await_previous_node(const struct config *config) {
    if (config_is_memory_only(config) && CONFIG_STRING(config, SAVE)[0] == '\0') return;
    int directory = open(".", O_RDONLY | O_CLOEXEC);
    if (directory < 0) return;
    for (int waited_ms = 0; waited_ms < STUCK_SECONDS * 1000; waited_ms += POLL_MS) {
        struct flock lock = {.l_type = F_WRLCK};
        if (fcntl(directory, F_OFD_GETLK, &lock) != 0 || lock.l_type == F_UNLCK) break;
        (void)poll(NULL, 0, POLL_MS);
    }
    close(directory);
}

/* The exit is like a crash, which loses no acknowledged write. It is not logged, because the server
 * log may be what blocks the event loop. */
static void *run(void *argument) {
    (void)argument;
    await_end_of_input();
    announce_exit();
    if (stdin_watch_has_library()) remove_library_directory();
    watch.has_ended = true;
    (void)kill(getpid(), SIGTERM);
    while (watch.waited_seconds++ < STUCK_SECONDS)
        (void)poll(NULL, 0, 1000);
    _exit(1);
}

bool stdin_watch_start(const struct config *config, struct buffer *error) {
    if (!CONFIG_IS_ON(config, EXIT_WITH_STDIN)) return true;
    watch.is_on = true;
    watch.application = getppid();
    if (getenv("HAMOK_LIBRARY") != NULL) lock_library_directory(CONFIG_STRING(config, UNIXSOCKET));
    pthread_t thread;
    if (!thread_start_small(&thread, "hamok-stdin", run, NULL)) {
        buffer_append_format(error, "can't start the thread for exit-with-stdin");
        return false;
    }
    await_previous_node(config);
    return true;
}

bool stdin_watch_has_ended(void) {
    return watch.has_ended;
}

bool stdin_watch_outlasts_signal(pid_t sender) {
    return watch.is_on && (sender == 0 || sender != watch.application);
}

void stdin_watch_postpone_exit(void) {
    watch.waited_seconds = 0;
}

bool stdin_watch_has_library(void) {
    return watch.library_socket[0] != '\0';
}

/* A Unix socket counts as writable only while three quarters of its buffer are free. */
bool stdin_watch_report(const char *message, bool is_optional) {
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLOUT};
    if (!stdin_watch_has_library() || (is_optional && poll(&input, 1, 0) != 1)) return false;
    return send(STDIN_FILENO, message, strlen(message), MSG_DONTWAIT | MSG_NOSIGNAL) >= 0;
}

void stdin_watch_report_success(void) {
    (void)stdin_watch_report("EXIT_STATUS=0", false);
}
