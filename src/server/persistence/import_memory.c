/* import_memory.c: see import_memory.h. */
#include "src/server/persistence/import_memory.h"

#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/config/daemon.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/thread.h"

/* The margin is for the program's code, and for the pages that are touched between two checks. */
enum { CHECK_INTERVAL_US = 200, KERNEL_MARGIN_BYTES = 2 << 20, BYTES_PER_PAGE_TABLE_BYTE = 512 };

/* Static, because a failed allocation has no context. */
static struct {
    const struct server *server;
    struct import_files files;
    char name[500]; /* CONFIG SET may free the original. */
    struct ev_prepare loaded;
    uint64_t configured_bytes; /* memory-limit, or 0 */
    _Atomic uint64_t read_bytes;
    _Atomic bool is_active;
    pthread_mutex_t lock; /* Only one thread may decide to exit. */
    pthread_t thread;
    bool has_thread;
} import_watch = {.lock = PTHREAD_MUTEX_INITIALIZER};

struct import_limit {
    const char *name; /* NULL: none */
    uint64_t bytes;
};

static double in_megabytes(uint64_t bytes) {
    return (double)bytes / (1 << 20);
}

/* It allocates nothing. */
__attribute__((noreturn)) static void exit_for_limit(struct import_limit limit) {
    const struct server *server = import_watch.server;
    char text[LOG_LAST_LINE_MAX];
    snprintf(text, sizeof(text),
             "%.1000s/%s can't be imported: its data do not fit in this node's %.0f MB of "
             "memory (%s), which ran out after %.1f of %.1f MB were read: raise that limit and "
             "restart (see docs/operate/sizing.md)",
             server->directory, import_watch.name, in_megabytes(limit.bytes), limit.name,
             in_megabytes(import_watch.read_bytes), in_megabytes(import_watch.files.size_bytes));
    if (server->report < 0)
        fprintf(stderr, "hamok-server: %s\n", text);
    else if (!server->has_begun)
        daemon_report(server->report, bytes_of_text(text), server->log.path);
    if (server->log.path != NULL) log_last_line(&server->log, text);
    if (server->has_begun) daemon_remove_pid(&server->config);
    unlink(import_watch.files.temporary_name);
    _exit(1);
}

/* With memory-limit, a node may use swap. */
static struct import_limit limit_of_system(struct system_memory system) {
    return (struct import_limit){"the machine or control group",
                                 import_watch.configured_bytes == 0
                                     ? system.limit
                                     : system.legacy.limit + system.legacy.swap};
}

void memory_note_exhausted(void) {
    if (!import_watch.is_active) return;
    pthread_mutex_lock(&import_watch.lock);
    struct import_limit data = {"RLIMIT_DATA", memory_data_limit()};
    exit_for_limit(data.bytes != UINT64_MAX ? data : limit_of_system(system_memory_read("")));
}

static struct import_limit reached_limit(struct system_memory system) {
    uint64_t used =
        memory_monitor_pages(import_watch.server->memory_monitor).anonymous + system.swapped;
    if (import_watch.configured_bytes != 0 && used > import_watch.configured_bytes)
        return (struct import_limit){"memory-limit", import_watch.configured_bytes};
    used += used / BYTES_PER_PAGE_TABLE_BYTE + KERNEL_MARGIN_BYTES;
    used += import_watch.configured_bytes == 0 ? system.others : system.legacy.others;
    struct import_limit limit = limit_of_system(system);
    return used > limit.bytes ? limit : (struct import_limit){0};
}

/* Neither free pages nor outdated figures may end an import that fits. */
static void check_pages(void) {
    if (reached_limit(memory_monitor_latest(import_watch.server->memory_monitor)).name == NULL)
        return;
    pthread_mutex_lock(&import_watch.lock);
    memory_give_back();
    struct import_limit limit = reached_limit(system_memory_read(""));
    if (limit.name != NULL) exit_for_limit(limit);
    pthread_mutex_unlock(&import_watch.lock);
}

static void *watch_pages(void *unused) {
    for (; import_watch.is_active; usleep(CHECK_INTERVAL_US))
        check_pages();
    return unused;
}

void import_memory_begin(const struct server *server, struct import_files files) {
    CHECK(!import_watch.is_active);
    import_watch.server = server;
    import_watch.files = files;
    snprintf(import_watch.name, sizeof(import_watch.name), "%s", files.name);
    import_watch.configured_bytes = (uint64_t)CONFIG_NUMBER(&server->config, MEMORY_LIMIT);
    import_watch.is_active = true;
    /* If RLIMIT_DATA is the lowest limit, a thread's stack would only take memory from the data. */
    import_watch.has_thread = server->data_limit > server->process_memory &&
                              thread_start(&import_watch.thread, "hamok-import", watch_pages, NULL);
}

void import_memory_check(uint64_t read_bytes) {
    import_watch.read_bytes = read_bytes;
    check_pages();
}

void import_memory_end(void) {
    if (!import_watch.is_active) return;
    ev_prepare_stop(import_watch.server->loop, &import_watch.loaded);
    import_watch.is_active = false;
    if (import_watch.has_thread) pthread_join(import_watch.thread, NULL);
}

static void end_if_loaded(struct ev_loop *loop, struct ev_prepare *watcher, int events) {
    (void)loop;
    (void)watcher;
    (void)events;
    check_pages();
    if (replica_state(import_watch.server->replica) != REPLICA_RECOVERING) import_memory_end();
}

void import_memory_end_when_loaded(void) {
    ev_prepare_init(&import_watch.loaded, end_if_loaded);
    ev_prepare_start(import_watch.server->loop, &import_watch.loaded);
}
