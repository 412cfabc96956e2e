/* hamok.c: see hamok.h, and README.md for the design. */
#include "src/library/hamok.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define DIRECTORY_TEMPLATE "/hamok-XXXXXX"
#define SOCKET_NAME "/socket"
#define STDIN_OPTION "--exit-with-stdin"

enum {
    SOCKET_PATH_SIZE = sizeof(((struct sockaddr_un *)NULL)->sun_path),
    TEXT_SIZE = 2048,
    POLL_MS = 100,
    WAIT_FOR_PIDFD = 3, /* P_PIDFD, which glibc has only since 2.36 */
};

/* In the order in which a node passes them. */
enum phase { PHASE_SPAWNED, PHASE_LISTENING, PHASE_READY, PHASE_EXITED };

/* What differs between a node and an agent. The rest of this file calls both a node. */
struct program {
    const char *name, *command;
    const char *variable; /* names another file to run */
    const char *socket_option, *stdin_value;
    bool has_logfile; /* otherwise it logs to its standard output, which is discarded */
};

static const struct program server = {.name = "hamok-server",
                                      .variable = "HAMOK_SERVER",
                                      .socket_option = "--unixsocket",
                                      .stdin_value = "yes",
                                      .has_logfile = true};
static const struct program agent = {
    .name = "hamok", .command = "agent", .variable = "HAMOK_PROGRAM", .socket_option = "--listen"};

struct hamok {
    const struct program *program;
    char path[PATH_MAX];
    pid_t parent, pid;
    int pidfd;   /* -1 if the system has none */
    int channel; /* the other end is the node's standard input and standard error */
    enum phase phase;
    siginfo_t exit; /* si_pid is 0 unless this library has reaped the node */
    bool has_reported_success;
    char directory[SOCKET_PATH_SIZE], socket[SOCKET_PATH_SIZE];
    char status[TEXT_SIZE], errors[TEXT_SIZE];
};

static bool starts_with(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* --- starting --------------------------------------------------------------------------------- */

static char installed_programs[PATH_MAX];

/* Runs at load time, because the library's path may be relative to the working directory. */
__attribute__((constructor)) static void find_programs(void) {
    Dl_info library;
    char path[PATH_MAX];
    if (dladdr(installed_programs, &library) == 0 || realpath(library.dli_fname, path) == NULL)
        return;
    *strrchr(path, '/') = '\0';
    snprintf(installed_programs, sizeof(installed_programs), "%s/%s", path,
             HAMOK_BINDIR_FROM_LIBDIR);
}

static void choose_path(struct hamok *node) {
    const char *chosen = secure_getenv(node->program->variable);
    if (chosen != NULL && chosen[0] != '\0')
        snprintf(node->path, PATH_MAX, "%s", chosen);
    else if (installed_programs[0] != '\0')
        snprintf(node->path, PATH_MAX, "%s/%s", installed_programs, node->program->name);
}

/* Only the owner can enter it. A container with a read-only root may have only /dev/shm. */
static bool create_directory(struct hamok *node) {
    const char *parents[] = {secure_getenv("TMPDIR"), "/tmp", "/dev/shm"};
    for (size_t i = 0; i < COUNT_OF(parents); i++) {
        if (parents[i] == NULL || parents[i][0] != '/' ||
            strlen(parents[i]) + sizeof(DIRECTORY_TEMPLATE SOCKET_NAME) > SOCKET_PATH_SIZE)
            continue;
        snprintf(node->directory, SOCKET_PATH_SIZE, "%s" DIRECTORY_TEMPLATE, parents[i]);
        if (mkdtemp(node->directory) == NULL) continue;
        snprintf(node->socket, SOCKET_PATH_SIZE, "%s" SOCKET_NAME, node->directory);
        return true;
    }
    return false;
}

/* An application whose standard streams are closed may still write to them, or replace them. */
static int move_above_standard_streams(int fd) {
    if (fd < 0 || fd > STDERR_FILENO) return fd;
    int moved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    close(fd);
    return moved;
}

/* Joins lists that end with NULL, or are NULL. The caller frees the result, but not its strings. */
static char **join(const char *const *const *lists, size_t count) {
    size_t total = 0;
    for (size_t i = 0; i < count; i++)
        for (const char *const *item = lists[i]; item != NULL && *item != NULL; item++)
            total++;
    char **joined = calloc(total + 1, sizeof(*joined));
    for (size_t i = 0, at = 0; joined != NULL && i < count; i++)
        for (const char *const *item = lists[i]; item != NULL && *item != NULL && at < total;
             item++)
            joined[at++] = (char *)*item;
    return joined;
}

/* The application's preloaded libraries may replace the allocator, which the node must measure. */
static void drop_preloads(char **environment) {
    char **kept = environment;
    for (; *environment != NULL; environment++)
        if (!starts_with(*environment, "LD_PRELOAD=")) *kept++ = *environment;
    *kept = NULL;
}

/* Returns 0 or an error number, as do the next two functions. */
static int choose_descriptors(posix_spawn_file_actions_t *actions, int channel, bool keeps_output) {
    int failure = posix_spawn_file_actions_adddup2(actions, channel, STDIN_FILENO);
    if (failure == 0) failure = posix_spawn_file_actions_adddup2(actions, channel, STDERR_FILENO);
    if (failure == 0 && !keeps_output)
        failure =
            posix_spawn_file_actions_addopen(actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    if (failure == 0)
        failure = posix_spawn_file_actions_addclosefrom_np(actions, STDERR_FILENO + 1);
    return failure;
}

/* The node has its own session, so that Ctrl-C leaves it to the application when to stop it. */
static int spawn(struct hamok *node, int channel, char **arguments, char **environment) {
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t actions;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &all);
    posix_spawnattr_setflags(&attributes,
                             POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSID);
    posix_spawn_file_actions_init(&actions);
    bool has_output = fcntl(STDOUT_FILENO, F_GETFD) == 0; /* neither closed nor close-on-exec */
    int failure = choose_descriptors(&actions, channel, has_output && node->program->has_logfile);
    if (failure == 0)
        failure =
            posix_spawn(&node->pid, arguments[0], &actions, &attributes, arguments, environment);
    if (failure == 0)
        node->pidfd = move_above_standard_streams((int)syscall(SYS_pidfd_open, node->pid, 0));
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return failure;
}

/* The last argument for a directive wins, and the first variable of a name. */
static int run_program(struct hamok *node, const char *const *given) {
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return errno;
    node->channel = move_above_standard_streams(ends[0]);
    int other_end = move_above_standard_streams(ends[1]);
    const char *program[] = {node->path, node->program->command, NULL};
    const char *fixed[] = {node->program->socket_option, node->socket, STDIN_OPTION,
                           node->program->stdin_value, NULL};
    const char *variables[] = {"HAMOK_LIBRARY=yes", "HAMOK_DEFAULTS=port 0\nlogfile /dev/null",
                               NULL};
    char **arguments = join((const char *const *[]){program, given, fixed}, 3);
    char **environment = join((const char *const *[]){variables, (const char *const *)environ}, 2);
    int failure = arguments == NULL || environment == NULL ? ENOMEM : 0;
    if (node->channel < 0 || other_end < 0) failure = EMFILE;
    if (failure == 0) drop_preloads(environment);
    if (failure == 0) failure = spawn(node, other_end, arguments, environment);
    free(environment);
    free(arguments);
    if (other_end >= 0) close(other_end);
    return failure;
}

/* --- the node's state ------------------------------------------------------------------------- */

/* Returns false once the node has closed its end. */
static bool read_messages(struct hamok *node) {
    char message[TEXT_SIZE];
    ssize_t count;
    while ((count = recv(node->channel, message, sizeof(message) - 1, MSG_DONTWAIT)) > 0) {
        message[count] = '\0';
        if (starts_with(message, "READY=")) {
            node->phase = PHASE_READY;
        } else if (starts_with(message, "STATUS=")) {
            if (node->phase == PHASE_SPAWNED) node->phase = PHASE_LISTENING;
            snprintf(node->status, TEXT_SIZE, "%s", message + strlen("STATUS="));
        } else if (starts_with(message, "EXIT_STATUS=")) {
            node->has_reported_success = strcmp(message, "EXIT_STATUS=0") == 0;
        } else if (!starts_with(message, "STOPPING=")) {
            size_t used = strlen(node->errors);
            snprintf(node->errors + used, TEXT_SIZE - used, "%s", message);
        }
    }
    return count < 0 && (errno == EAGAIN || errno == EINTR);
}

/* Returns whether the node has exited. An application that ignores SIGCHLD or waits for any child
 * may have reaped it. The pidfd then prevents a wait for another child with the same process id. */
static bool reap(struct hamok *node, int flags) {
    for (;;) {
        idtype_t type = node->pidfd >= 0 ? (idtype_t)WAIT_FOR_PIDFD : P_PID;
        id_t id = (id_t)(node->pidfd >= 0 ? node->pidfd : node->pid);
        if (waitid(type, id, &node->exit, WEXITED | flags) == 0) return node->exit.si_pid != 0;
        if (errno == EINTR) continue;
        if (errno == ECHILD || node->pidfd < 0) return true;
        close(node->pidfd); /* Linux 5.3 cannot wait for it. */
        node->pidfd = -1;
    }
}

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* The channel does not always show an exit: a fork() in another thread may have copied the node's
 * end during the start. */
static void await_phase(struct hamok *node, enum phase wanted, int timeout_ms) {
    int64_t deadline_ms = timeout_ms < 0 ? INT64_MAX : now_ms() + timeout_ms;
    while (node->phase != PHASE_EXITED) {
        bool has_exited = getpid() == node->parent && reap(node, WNOHANG);
        if (!read_messages(node) && !has_exited) has_exited = reap(node, 0);
        if (has_exited) node->phase = PHASE_EXITED;
        int64_t left_ms = deadline_ms - now_ms();
        if (node->phase >= wanted || left_ms <= 0) return;
        struct pollfd channel = {.fd = node->channel, .events = POLLIN};
        (void)poll(&channel, 1, left_ms < POLL_MS ? (int)left_ms : POLL_MS);
    }
}

static void describe_exit(const struct hamok *node, char *error, size_t size) {
    int length = (int)strlen(node->errors);
    if (length > 0)
        snprintf(error, size, "%.*s", length - (node->errors[length - 1] == '\n'), node->errors);
    else if (node->exit.si_pid == 0)
        snprintf(error, size, "%s has exited", node->program->name);
    else
        snprintf(error, size, "%s %s %d", node->program->name,
                 node->exit.si_code == CLD_EXITED ? "has exited with status"
                                                  : "was killed by signal",
                 node->exit.si_status);
}

static void destroy(struct hamok *node) {
    if (getpid() == node->parent && node->socket[0] != '\0') {
        (void)unlink(node->socket);
        (void)rmdir(node->directory);
    }
    if (node->channel >= 0) close(node->channel);
    if (node->pidfd >= 0) close(node->pidfd);
    free(node);
}

/* --- the interface ---------------------------------------------------------------------------- */

static bool is_option(const char *argument, const char *option) {
    return strcspn(argument, "=") == strlen(option) &&
           strncasecmp(argument, option, strlen(option)) == 0;
}

static bool check_arguments(const struct program *program, const char *const *arguments,
                            char *error, size_t size) {
    for (; arguments != NULL && *arguments != NULL; arguments++) {
        if (!is_option(*arguments, program->socket_option) && !is_option(*arguments, STDIN_OPTION))
            continue;
        snprintf(error, size, "libhamok sets %s itself: remove that argument", *arguments);
        return false;
    }
    return true;
}

static bool start(struct hamok *node, const char *const *arguments, char *error, size_t size) {
    if (!create_directory(node)) {
        snprintf(error, size,
                 "can't create a directory in /tmp or /dev/shm: %m: set TMPDIR to the "
                 "short absolute path of a writable directory");
        return false;
    }
    choose_path(node);
    errno = run_program(node, arguments);
    if (errno == ENOENT) {
        snprintf(error, size, "can't run '%s': %m: install %s, or set %s to its path", node->path,
                 node->program->name, node->program->variable);
        return false;
    }
    if (errno != 0) {
        snprintf(error, size, "can't run '%s': %m", node->path);
        return false;
    }
    await_phase(node, PHASE_LISTENING, -1);
    if (node->phase == PHASE_EXITED) describe_exit(node, error, size);
    return node->phase != PHASE_EXITED;
}

static struct hamok *create(const struct program *program, const char *const *arguments,
                            char *error, size_t size) {
    if (!check_arguments(program, arguments, error, size)) return NULL;
    struct hamok *node = malloc(sizeof(*node));
    if (node == NULL) {
        snprintf(error, size, "out of memory");
        return NULL;
    }
    *node = (struct hamok){.program = program, .parent = getpid(), .pidfd = -1, .channel = -1};
    if (start(node, arguments, error, size)) return node;
    destroy(node);
    return NULL;
}

struct hamok *hamok_start(const char *const *arguments, char *error, size_t size) {
    return create(&server, arguments, error, size);
}

struct hamok *hamok_start_agent(const char *const *arguments, char *error, size_t size) {
    return create(&agent, arguments, error, size);
}

int hamok_wait_ready(struct hamok *node, int timeout_ms, char *error, size_t size) {
    await_phase(node, PHASE_READY, timeout_ms);
    if (node->phase == PHASE_READY) return 0;
    if (node->phase == PHASE_EXITED)
        describe_exit(node, error, size);
    else
        snprintf(error, size, "hamok-server is not ready after %d ms: %s", timeout_ms,
                 node->status);
    errno = node->phase == PHASE_EXITED ? ESRCH : ETIMEDOUT;
    return -1;
}

redisContext *hamok_connect(struct hamok *node) {
    redisContext *context = redisConnectUnix(node->socket);
    if (context == NULL || context->err != 0) return context;
    context->fd = move_above_standard_streams(context->fd);
    (void)fcntl(context->fd, F_SETFD, FD_CLOEXEC);
    return context;
}

const char *hamok_socket(const struct hamok *node) {
    return node->socket;
}

/* Unlike close(), shutdown() ends the node's input even if forked workers have the descriptor.
 * A node that is stopped early in its start-up exits without a report. */
static bool shut_down(struct hamok *node) {
    await_phase(node, PHASE_EXITED, 0);
    bool was_starting = node->phase < PHASE_READY;
    (void)shutdown(node->channel, SHUT_WR);
    await_phase(node, PHASE_EXITED, -1);
    if (node->exit.si_pid == 0)
        return node->has_reported_success || (was_starting && node->errors[0] == '\0');
    return node->exit.si_code == CLD_EXITED && node->exit.si_status == 0;
}

int hamok_stop(struct hamok *node) {
    if (node == NULL) return 0;
    bool is_clean = getpid() != node->parent || shut_down(node);
    destroy(node);
    return is_clean ? 0 : -1;
}
