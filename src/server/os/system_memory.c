/* system_memory.c: see system_memory.h. */
#include "src/server/os/system_memory.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "src/server/os/thread.h"

static uint64_t least(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

/* --- files ------------------------------------------------------------------------------------ */

/* It begins with a line feed, so that every name follows one. */
struct small_file {
    char text[8192];
};

/* The text is empty if the file is missing. */
static void read_file(struct small_file *file, const char *directory, const char *name) {
    char path[PATH_MAX];
    size_t size = 1;
    int fd = snprintf(path, sizeof(path), "%s/%s", directory, name) < PATH_MAX
                 ? open(path, O_RDONLY | O_CLOEXEC)
                 : -1;
    for (ssize_t count; fd >= 0 && size < sizeof(file->text) - 1; size += (size_t)count) {
        count = read(fd, file->text + size, sizeof(file->text) - 1 - size);
        if (count <= 0) break;
    }
    if (fd >= 0) close(fd);
    file->text[0] = '\n';
    file->text[size] = '\0';
}

/* `name` is "\nanon " or "\nVmSwap:". 0 if the line is missing. */
static uint64_t field_of(const struct small_file *file, const char *name) {
    const char *line = strstr(file->text, name);
    return line == NULL ? 0 : strtoull(line + strlen(name), NULL, 10);
}

/* UINT64_MAX if the file is missing or has no number ("max"). */
static uint64_t read_number(const char *directory, const char *name) {
    struct small_file file;
    read_file(&file, directory, name);
    bool is_number = file.text[1] >= '0' && file.text[1] <= '9';
    return is_number ? strtoull(file.text + 1, NULL, 10) : UINT64_MAX;
}

/* --- control groups --------------------------------------------------------------------------- */

static uint64_t swap_limit_1(const char *directory) {
    if (read_number(directory, "memory.swappiness") == 0) return 0;
    uint64_t both = read_number(directory, "memory.memsw.limit_in_bytes");
    uint64_t memory = read_number(directory, "memory.limit_in_bytes");
    return both >= INT64_MAX / 2 ? UINT64_MAX : difference(both, memory);
}

static uint64_t swap_limit_2(const char *directory) {
    return read_number(directory, "memory.swap.max");
}

/* It includes the ancestors that a container cannot see. */
static uint64_t further_limit_1(const char *directory) {
    struct small_file statistics;
    read_file(&statistics, directory, "memory.stat");
    uint64_t limit = field_of(&statistics, "\nhierarchical_memory_limit ");
    return limit == 0 ? UINT64_MAX : limit;
}

/* Above it, the kernel throttles the process. */
static uint64_t further_limit_2(const char *directory) {
    return read_number(directory, "memory.high");
}

static const struct group_version {
    const char *marker; /* precedes the group's path in /proc/self/cgroup */
    const char *mount, *limit_file, *swapped_file;
    uint64_t (*swap_limit)(const char *directory);
    uint64_t (*further_limit)(const char *directory);
    const char *unreclaimable[7]; /* lines of memory.stat */
} group_versions[] = {
    {":memory:",
     "/sys/fs/cgroup/memory",
     "memory.limit_in_bytes",
     NULL,
     swap_limit_1,
     further_limit_1,
     {"\ntotal_rss ", "\ntotal_shmem ", "\ntotal_swap "}},
    {"\n0::",
     "/sys/fs/cgroup",
     "memory.max",
     "memory.swap.current",
     swap_limit_2,
     further_limit_2,
     {"\nanon ", "\nshmem ", "\nsock ", "\nkernel_stack ", "\npagetables ",
      "\nslab_unreclaimable "}},
};

static uint64_t read_unreclaimable(const struct group_version *version, const char *directory) {
    struct small_file statistics;
    read_file(&statistics, directory, "memory.stat");
    uint64_t bytes =
        version->swapped_file == NULL ? 0 : read_number(directory, version->swapped_file);
    if (bytes == UINT64_MAX) bytes = 0;
    for (const char *const *name = version->unreclaimable; *name != NULL; name++)
        bytes += field_of(&statistics, *name);
    return bytes;
}

/* Visits the group and its ancestors, of which a container may see only the last. `others` gets
 * all that the group with the lowest limit uses. */
static void read_groups(const char *root, const struct group_version *version,
                        const struct small_file *groups, struct system_memory *memory) {
    const char *group = strstr(groups->text, version->marker);
    if (group == NULL) return;
    group += strlen(version->marker);
    char directory[PATH_MAX];
    size_t top = strlen(root) + strlen(version->mount);
    if (snprintf(directory, sizeof(directory), "%s%s%.*s/", root, version->mount,
                 (int)strcspn(group, "\n"), group) >= PATH_MAX)
        return;
    for (char *slash; (slash = strrchr(directory + top, '/')) != NULL;) {
        *slash = '\0';
        memory->legacy.swap = least(memory->legacy.swap, version->swap_limit(directory));
        uint64_t limit = read_number(directory, version->limit_file);
        if (limit <= memory->legacy.limit) {
            memory->legacy.limit = limit;
            memory->legacy.others = read_unreclaimable(version, directory);
        }
        limit = least(limit, version->further_limit(directory));
        if (limit > memory->limit) continue;
        memory->limit = limit;
        memory->others = read_unreclaimable(version, directory);
    }
}

static void read_own_pages(const char *root, struct system_memory *memory) {
    struct small_file status;
    read_file(&status, root, "proc/self/status");
    memory->anonymous = field_of(&status, "\nRssAnon:") << 10;
    memory->swapped = field_of(&status, "\nVmSwap:") << 10;
}

struct system_memory system_memory_read(const char *root) {
    struct small_file file;
    read_file(&file, root, "proc/meminfo");
    struct system_memory memory = {.limit = memory_of_machine(),
                                   .legacy = {.limit = memory_of_machine(),
                                              .swap = field_of(&file, "\nSwapTotal:") << 10,
                                              .free_swap = field_of(&file, "\nSwapFree:") << 10},
                                   .host_total = field_of(&file, "\nMemTotal:") << 10,
                                   .host_available = field_of(&file, "\nMemAvailable:") << 10};
    /* In an LXC container, only this file shows the limit. */
    if (memory.host_total != 0) memory.limit = least(memory.limit, memory.host_total);
    read_own_pages(root, &memory);
    read_file(&file, root, "proc/self/cgroup");
    for (size_t i = 0; i < COUNT_OF(group_versions); i++)
        read_groups(root, &group_versions[i], &file, &memory);
    /* The process grows or shrinks meanwhile, and its own pages must not be taken for others'. */
    struct system_memory after;
    read_own_pages(root, &after);
    uint64_t own = memory.anonymous + memory.swapped;
    if (own < after.anonymous + after.swapped) own = after.anonymous + after.swapped;
    memory.others = difference(memory.others, own);
    memory.legacy.others = difference(memory.legacy.others, own);
    return memory;
}

uint64_t memory_of_machine(void) {
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t memory_data_limit(void) {
    struct rlimit data;
    return getrlimit(RLIMIT_DATA, &data) == 0 ? data.rlim_cur : UINT64_MAX;
}

uint64_t memory_of_process(void) {
    return least(system_memory_read("").limit, memory_data_limit());
}

/* --- the monitor ------------------------------------------------------------------------------ */

struct memory_monitor {
    int statm; /* /proc/self/statm, or -1 */
    pthread_t thread;
    pthread_mutex_t lock; /* of the members below */
    pthread_cond_t wake;
    bool ends;
    struct system_memory latest;
};

static void *monitor_run(void *argument) {
    struct memory_monitor *monitor = argument;
    pthread_mutex_lock(&monitor->lock);
    while (!monitor->ends) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec++;
        if (pthread_cond_clockwait(&monitor->wake, &monitor->lock, CLOCK_MONOTONIC, &until) == 0)
            continue;
        pthread_mutex_unlock(&monitor->lock);
        struct system_memory memory = system_memory_read("");
        pthread_mutex_lock(&monitor->lock);
        /* Without a free file descriptor, no limit can be read. */
        if (memory.host_total != 0) monitor->latest = memory;
    }
    pthread_mutex_unlock(&monitor->lock);
    return NULL;
}

struct memory_monitor *memory_monitor_create(void) {
    struct memory_monitor *monitor = memory_allocate_zeroed(sizeof(*monitor));
    monitor->statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    monitor->latest = system_memory_read("");
    pthread_mutex_init(&monitor->lock, NULL);
    pthread_cond_init(&monitor->wake, NULL);
    CHECK(thread_start(&monitor->thread, "hamok-memory", monitor_run, monitor));
    return monitor;
}

void memory_monitor_destroy(struct memory_monitor *monitor) {
    if (monitor == NULL) return;
    pthread_mutex_lock(&monitor->lock);
    monitor->ends = true;
    pthread_cond_signal(&monitor->wake);
    pthread_mutex_unlock(&monitor->lock);
    pthread_join(monitor->thread, NULL);
    if (monitor->statm >= 0) close(monitor->statm);
    pthread_cond_destroy(&monitor->wake);
    pthread_mutex_destroy(&monitor->lock);
    memory_release(monitor);
}

struct system_memory memory_monitor_latest(struct memory_monitor *monitor) {
    pthread_mutex_lock(&monitor->lock);
    struct system_memory memory = monitor->latest;
    pthread_mutex_unlock(&monitor->lock);
    return memory;
}

struct process_pages memory_monitor_pages(const struct memory_monitor *monitor) {
    enum { TOTAL, RESIDENT, SHARED, TEXT, LIBRARIES, DATA, COLUMNS };
    char text[160], *at = text;
    ssize_t size = pread(monitor->statm, text, sizeof(text) - 1, 0);
    text[size < 0 ? 0 : size] = '\0';
    uint64_t bytes[COLUMNS], page_size = (uint64_t)getpagesize();
    for (size_t i = 0; i < COLUMNS; i++)
        bytes[i] = strtoull(at, &at, 10) * page_size;
    return (struct process_pages){difference(bytes[RESIDENT], bytes[SHARED]), bytes[DATA],
                                  bytes[RESIDENT]};
}
