/* dumper.c: see dumper.h. */
#include "src/server/persistence/dumper.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/disk/trickle.h"
#include "src/server/os/open_file.h"
#include "src/server/os/shrink.h"
#include "src/server/os/thread.h"

enum { NAP_NS = 10 * 1000 * 1000 };

/* Of a disk so much stays for the log, bytes; of a small one a sixteenth. */
static const uint64_t room_for_log = 128 << 20;
enum { SHARE_FOR_LOG = 16 };

struct dumper {
    struct server *server;
    void (*ended)(void *context, enum error error, uint64_t saved_s);
    void *context;
    struct ev_async watcher;
    pthread_t thread;
    bool is_busy, has_thread;
    _Atomic bool gives_up;

    /* The thread's while it is busy. */
    char *name; /* owned: CONFIG SET may change the directive meanwhile */
    char temporary[DISK_NAME_SIZE];
    uint64_t after_s, saved_s;
    enum error error;
};

/* --- the thread ----------------------------------------------------------------------------------
 */

static bool has_room(uint64_t size) {
    struct statvfs disk;
    if (statvfs(".", &disk) != 0) return true; /* the writes will tell */
    uint64_t total = (uint64_t)disk.f_blocks * disk.f_frsize;
    uint64_t free = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t spare = total / SHARE_FOR_LOG < room_for_log ? total / SHARE_FOR_LOG : room_for_log;
    if (free >= size + spare) return true;
    errno = ENOSPC;
    return false;
}

/* The space of the snapshot that was just replaced is released in steps. */
static void await_released_space(const struct dumper *dumper, uint64_t size) {
    struct timespec nap = {.tv_nsec = NAP_NS};
    while (shrink_pending_bytes() > 0 && !has_room(size) && !atomic_load(&dumper->gives_up))
        nanosleep(&nap, NULL);
}

static bool copy_bytes(struct dumper *dumper, int from, int to, uint64_t size) {
    await_released_space(dumper, size);
    if (!has_room(size)) return false;
    struct trickle copy;
    trickle_begin(&copy, to, dumper->server->disk);
    char *piece = memory_allocate(TRICKLE_PIECE);
    ssize_t count = 0;
    bool goes_on = true;
    while (goes_on && has_room(TRICKLE_PIECE) && (count = read(from, piece, TRICKLE_PIECE)) > 0) {
        goes_on = trickle_write(&copy, bytes_of(piece, (size_t)count), false);
        if (!goes_on || !atomic_load(&dumper->gives_up)) continue;
        errno = ECANCELED;
        goes_on = false;
    }
    memory_release(piece);
    bool is_whole = goes_on && copy.size == size && trickle_finish(&copy);
    trickle_clear(&copy);
    return is_whole;
}

/* The present second, another one than after_s. The file, if there is one, says the same. */
static bool set_time(struct dumper *dumper, int fd) {
    struct timespec now[2], nap = {.tv_nsec = NAP_NS};
    for (;;) {
        clock_gettime(CLOCK_REALTIME, &now[1]);
        if ((uint64_t)now[1].tv_sec != dumper->after_s || atomic_load(&dumper->gives_up)) break;
        nanosleep(&nap, NULL);
    }
    now[0] = now[1];
    dumper->saved_s = (uint64_t)now[1].tv_sec;
    return fd < 0 || futimens(fd, now) == 0;
}

/* A copy under a name that a start removes; as readable for others as Redis's. */
static bool make_copy(struct dumper *dumper) {
    struct stat status;
    int from = open(SNAPSHOT_NAME, O_RDONLY | O_CLOEXEC);
    int to =
        from < 0 ? -1 : open(dumper->temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    bool done =
        to >= 0 && fstat(from, &status) == 0 &&
        (ioctl(to, FICLONE, from) == 0 || copy_bytes(dumper, from, to, (uint64_t)status.st_size)) &&
        set_time(dumper, to) && fsync(to) == 0;
    int reason = errno;
    if (to >= 0) close(to);
    if (from >= 0) close(from);
    errno = reason;
    return done;
}

static bool keep_foreign(struct dumper *dumper, enum known_dump_kind kind) {
    struct buffer kept = {0};
    bool done = known_dumps_keep(dumper->name, &kept);
    if (done)
        log_line(&dumper->server->log, LOG_LEVEL_WARNING, "%s, %s, is kept as %s", dumper->name,
                 kind == DUMP_TAKEN ? "which this node began with"
                                    : "which this server did not write",
                 kept.data);
    buffer_clear(&kept);
    return done;
}

/* The copy takes the name. */
static bool put_in_place(struct dumper *dumper) {
    struct known_dump dump;
    enum known_dump_kind kind = known_dumps_judge(dumper->name);
    if (kind == DUMP_UNFIT) {
        errno = EISDIR;
        return false;
    }
    if ((kind == DUMP_FOREIGN || kind == DUMP_TAKEN) && !keep_foreign(dumper, kind)) return false;
    if (!known_dumps_look(dumper->temporary, &dump)) return false;
    dump.changed_ns = 0;
    if (!known_dumps_note_own(&dump)) return false;
    int old = shrink_open(AT_FDCWD, dumper->name);
    if (rename(dumper->temporary, dumper->name) != 0) {
        int reason = errno;
        if (old >= 0) close(old);
        errno = reason;
        return false;
    }
    shrink_begin(old);
    known_dumps_note_renamed(dumper->name);
    return known_dumps_sync_names();
}

/* dbfilename names the snapshot itself. */
static bool stamp_snapshot(struct dumper *dumper) {
    int fd = open(SNAPSHOT_NAME, O_RDONLY | O_CLOEXEC);
    bool done = fd >= 0 && set_time(dumper, fd);
    if (fd >= 0) close(fd);
    return done;
}

static bool write_dump(struct dumper *dumper) {
    if (dumper->name[0] == '\0') return set_time(dumper, -1); /* No file is wanted. */
    if (strcmp(dumper->name, SNAPSHOT_NAME) == 0) return stamp_snapshot(dumper);
    if (own_files_have(dumper->name)) {
        errno = EEXIST; /* and has to */
        return false;
    }
    if (make_copy(dumper) && put_in_place(dumper)) {
        log_line(&dumper->server->log, LOG_LEVEL_NOTICE, "%s is a copy of it", dumper->name);
        return true;
    }
    int reason = errno;
    unlink(dumper->temporary);
    errno = reason;
    return false;
}

static void tell_failure(struct dumper *dumper) {
    const char *why = strerror(errno);
    dumper->error = errno == ENOSPC || errno == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
    if (errno == ECANCELED) return;
    if (errno == EEXIST) why = "that name is of the node's own files: choose another dbfilename";
    if (dumper->error == ERROR_DISK_FULL)
        why = "there is no room for a copy of " SNAPSHOT_NAME
              ": make room, or choose dbfilename " SNAPSHOT_NAME ", which needs none";
    log_line(&dumper->server->log, LOG_LEVEL_WARNING, "Can't write %s/%s: %s",
             dumper->server->directory, dumper->name, why);
}

static void *run(void *argument) {
    struct dumper *dumper = argument;
    if (!write_dump(dumper)) tell_failure(dumper);
    ev_async_send(dumper->server->loop, &dumper->watcher);
    return NULL;
}

/* --- the loop ------------------------------------------------------------------------------------
 */

static void on_ended(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)events;
    struct dumper *dumper = watcher->data;
    if (dumper->has_thread) pthread_join(dumper->thread, NULL);
    dumper->is_busy = dumper->has_thread = false;
    memory_release(dumper->name);
    dumper->name = NULL;
    dumper->ended(dumper->context, dumper->error, dumper->saved_s);
}

void dumper_begin(struct dumper *dumper, uint64_t after_s) {
    const char *name = CONFIG_STRING(&dumper->server->config, DBFILENAME);
    CHECK(!dumper->is_busy);
    dumper->is_busy = true;
    dumper->after_s = after_s;
    dumper->saved_s = 0;
    dumper->error = ERROR_NONE;
    dumper->name = memory_allocate(strlen(name) + 1);
    memcpy(dumper->name, name, strlen(name) + 1);
    /* Another one each time: a start goes on removing what it has found for a while. */
    snprintf(dumper->temporary, sizeof(dumper->temporary), "snapshot-dump%llx.tmp",
             (unsigned long long)wall_clock_ms());
    dumper->has_thread = thread_start(&dumper->thread, "hamok-dump", run, dumper);
    if (dumper->has_thread) return;
    tell_failure(dumper);
    ev_async_send(dumper->server->loop, &dumper->watcher);
}

bool dumper_is_busy(const struct dumper *dumper) {
    return dumper->is_busy;
}

uint64_t dumper_present_s(const struct server *server) {
    struct stat status;
    const char *name = CONFIG_STRING(&server->config, DBFILENAME);
    if (name[0] == '\0' || stat(name, &status) != 0) return 0;
    return (uint64_t)status.st_mtim.tv_sec;
}

/* --- life ----------------------------------------------------------------------------------------
 */

struct dumper *dumper_create(struct server *server,
                             void (*ended)(void *context, enum error error, uint64_t saved_s),
                             void *context) {
    struct dumper *dumper = memory_allocate_zeroed(sizeof(*dumper));
    dumper->server = server;
    dumper->ended = ended;
    dumper->context = context;
    ev_async_init(&dumper->watcher, on_ended);
    dumper->watcher.data = dumper;
    ev_async_start(server->loop, &dumper->watcher);
    return dumper;
}

void dumper_destroy(struct dumper *dumper) {
    if (dumper == NULL) return;
    atomic_store(&dumper->gives_up, true);
    if (dumper->has_thread) pthread_join(dumper->thread, NULL);
    ev_async_stop(dumper->server->loop, &dumper->watcher);
    memory_release(dumper->name);
    memory_release(dumper);
}
