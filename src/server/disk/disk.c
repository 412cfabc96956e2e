/* disk.c: one lane for each queue: a ring of requests, a thread, and a ring of completions.
 *
 * A ring has one producer and one consumer, so an acquire and a release on its two counters are
 * enough. A lane's thread that finds nothing sleeps on its counter (futex); the loop sleeps on an
 * eventfd, which the threads write only when the loop has not been told since it last looked. */
#include "src/server/disk/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/futex.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/histogram.h"
#include "base/memory.h"
#include "raft/journal/segment.h"
#include "src/replica/state/snapshot.h"
#include "src/server/disk/append_file.h"
#include "src/server/disk/zero_pacer.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/os/priority.h"
#include "src/server/os/shrink.h"
#include "src/server/os/thread.h"

enum {
    RING_SIZE = DISK_OPEN_MAX,

    SPANS_AT_ONCE = 1024,
    PATH_SIZE = 64,
    FILES_NICE = 10,
    ROOM_PAUSE_MS = 100,
    WATCH_PERIOD_MS = 200,
    FAILURE_LOG_INTERVAL_US = 10 * 1000 * 1000,
};

_Static_assert(sizeof(struct bytes) == sizeof(struct iovec), "spans are handed to pwritev as is");
_Static_assert(offsetof(struct bytes, size) == offsetof(struct iovec, iov_len), "likewise");

enum lane_name { LANE_LOG, LANE_FILES = DISK_LOG_QUEUES, LANE_SEGMENTS, LANE_READER, LANES };

static const enum lane_name lane_of[] = {
    [DISK_APPEND] = LANE_LOG,  [DISK_REPLACE] = LANE_LOG,  [DISK_CREATE] = LANE_SEGMENTS,
    [DISK_WRITE] = LANE_FILES, [DISK_RENAME] = LANE_FILES, [DISK_REMOVE] = LANE_FILES,
    [DISK_LIST] = LANE_FILES,  [DISK_READ] = LANE_READER,
};

struct lane {
    struct disk *disk;
    pthread_t thread;
    /* Counters of all ever submitted, taken, done and polled. */
    _Atomic uint32_t submitted, done;
    uint32_t taken, polled; /* the thread's and the loop's own */
    _Atomic uint32_t sleeps;
    bool is_reader;
    struct disk_request requests[RING_SIZE];
    struct disk_completion completions[RING_SIZE];

    /* Log lanes: the file written last stays open until another takes its place. */
    struct append_file *append_file;
    char append_name[DISK_NAME_SIZE]; /* empty: none */
    uint32_t append_generation;
    bool awaits_room;
};

struct disk {
    const struct log *log;
    int directory, lock, event;
    _Atomic bool ends, is_told;
    _Atomic uint32_t lanes_awaiting_room;
    _Atomic uint32_t generation; /* of names: changed by CREATE, RENAME, REMOVE and REPLACE */
    struct lane *lanes[LANES];   /* NULL: not started yet */
    bool lacks_threads;
    bool is_null;                     /* disk_open_null(): one lane, without a thread */
    char append_name[DISK_NAME_SIZE]; /* of the APPEND submitted last */
    uint32_t appending_lanes;         /* bits: those that may have that file open */
    uint64_t inline_from_us;          /* until then, the loop leaves all APPENDs to the lanes */
    struct disk_file *list;           /* of the last LIST */
    char *zeros;
    struct zero_pacer pacer;
    struct disk_keeper keeper; /* zeroed: none */

    _Atomic bool watches_files, files_are_deleted;
    /* How often the snapshot was replaced; and that count + 1 when it was found missing, or 0. */
    _Atomic uint32_t snapshot_count, missing_snapshot;
    _Atomic uint64_t needed_segment, missing_segment; /* 0: none */
    _Atomic uint64_t watched_segment; /* the one in use; 0: none, or this node is removing it */

    pthread_mutex_t failure_lock; /* for the next two */
    struct disk_failure failure;
    uint64_t failure_logged_us;

    _Atomic uint64_t appends, append_bytes, reads, read_bytes;
    uint64_t syncs, sync_us_last, sync_us_max; /* counted by the loop, like the next two */
    struct histogram sync_times;
    struct duration_buckets sync_durations;
};

/* --- the end --------------------------------------------------------------------------------- */

__attribute__((noreturn)) static void end_process(const struct disk *disk, const char *call,
                                                  const char *name) {
    log_line(disk->log, LOG_LEVEL_WARNING, "%s of %s failed: %s. %s", call, name,
             node_file_error(name, NULL).text,
             file_is_denial(errno) ? "This node exits."
                                   : "The state of the disk is unknown, so this node exits. Repair "
                                     "the disk and restart the node.");
    log_flush();
    _exit(1);
}

static _Thread_local int last_error_number; /* The clean-up after a failure may change errno. */

static enum error error_of_errno(void) {
    last_error_number = errno;
    switch (errno) {
    case ENOSPC:
    case EDQUOT:
        return ERROR_DISK_FULL;
    case ENOENT:
        return ERROR_NOT_FOUND;
    default:
        return ERROR_IO;
    }
}

/* --- deleted files --------------------------------------------------------------------------- */

static void tell_loop(struct disk *disk);

/* Only ENOENT counts: on overlayfs and NFS, inodes, link counts and other errors prove nothing. */
static bool is_missing(const struct disk *disk, const char *name) {
    struct stat status;
    return fstatat(disk->directory, name, &status, 0) != 0 && errno == ENOENT;
}

static bool is_segment_missing(const struct disk *disk) {
    uint32_t generation = atomic_load(&disk->generation);
    uint64_t sequence = atomic_load(&disk->watched_segment);
    if (sequence == 0) return false;
    char name[DISK_NAME_SIZE];
    segment_name(name, sequence);
    /* This node may have removed the file itself meanwhile. */
    return is_missing(disk, name) && atomic_load(&disk->watched_segment) == sequence &&
           atomic_load(&disk->generation) == generation;
}

static void note_deletion(struct disk *disk) {
    atomic_store(&disk->files_are_deleted, true);
    tell_loop(disk);
}

bool disk_find_deleted_files(struct disk *disk) {
    if (atomic_load(&disk->watches_files) && !disk_files_are_deleted(disk) &&
        (is_missing(disk, "node") || is_segment_missing(disk)))
        note_deletion(disk);
    return disk_files_are_deleted(disk);
}

bool disk_files_are_deleted(const struct disk *disk) {
    return atomic_load(&disk->files_are_deleted);
}

/* Among those before the one in use; 0: none. */
static uint64_t find_missing_segment(const struct disk *disk) {
    uint64_t sequence = atomic_load(&disk->needed_segment);
    for (; sequence != 0 && sequence < atomic_load(&disk->watched_segment); sequence++) {
        char name[DISK_NAME_SIZE];
        segment_name(name, sequence);
        if (is_missing(disk, name)) return sequence;
    }
    return 0;
}

void disk_check_files(struct disk *disk) {
    uint32_t count = atomic_load(&disk->snapshot_count);
    bool lacks = atomic_load(&disk->watches_files) && is_missing(disk, SNAPSHOT_NAME);
    uint64_t sequence = find_missing_segment(disk);
    bool is_deleted = disk_find_deleted_files(disk);
    atomic_store(&disk->missing_snapshot, lacks && !is_deleted ? count + 1 : 0);
    atomic_store(&disk->missing_segment, is_deleted ? 0 : sequence);
}

uint64_t disk_missing_segment(const struct disk *disk) {
    return atomic_load(&disk->missing_segment);
}

void disk_check_segments_from(struct disk *disk, uint64_t sequence) {
    atomic_store(&disk->needed_segment, sequence);
}

bool disk_lacks_snapshot(const struct disk *disk) {
    return atomic_load(&disk->missing_snapshot) == atomic_load(&disk->snapshot_count) + 1;
}

void disk_watch_files(struct disk *disk) {
    atomic_store_explicit(&disk->watches_files, !disk->is_null, memory_order_release);
}

static void unwatch_if_removed(struct disk *disk, const struct disk_request *request) {
    bool loses_name = request->call == DISK_REMOVE || request->call == DISK_RENAME;
    if (strcmp(loses_name ? request->name : request->old, disk->append_name) == 0)
        atomic_store(&disk->watched_segment, 0);
}

/* --- writing --------------------------------------------------------------------------------- */

/* Writes as many spans as one call takes; returns their bytes, or -1. */
static int64_t write_some(int fd, const struct bytes *spans, uint32_t count, uint64_t offset) {
    if (count > SPANS_AT_ONCE) count = SPANS_AT_ONCE;
    for (;;) {
        ssize_t written =
            pwritev(fd, (const struct iovec *)(const void *)spans, (int)count, (off_t)offset);
        if (written >= 0 || errno != EINTR) return written;
    }
}

static bool write_rest(int fd, struct bytes rest, uint64_t offset) {
    while (rest.size > 0) {
        int64_t written = write_some(fd, &rest, 1, offset);
        if (written <= 0) return false;
        rest = bytes_slice(rest, (size_t)written, SIZE_MAX);
        offset += (uint64_t)written;
    }
    return true;
}

static bool write_spans(int fd, const struct bytes *spans, uint32_t count, uint64_t offset) {
    while (count > 0) {
        int64_t written = write_some(fd, spans, count, offset);
        if (written < 0) return false;
        offset += (uint64_t)written;
        uint64_t whole = (uint64_t)written;
        while (count > 0 && whole >= spans->size) {
            whole -= spans->size;
            spans++;
            count--;
        }
        if (whole == 0) continue;
        /* A short write ended within a span. */
        struct bytes rest = bytes_slice(*spans, (size_t)whole, SIZE_MAX);
        if (!write_rest(fd, rest, offset)) return false;
        offset += rest.size;
        spans++;
        count--;
    }
    return true;
}

/* The name for a file that is being made; "…new" fits by the contract of DISK_NAME_SIZE. */
struct path {
    char text[PATH_SIZE];
};
static struct path path_new(const char *name) {
    struct path path;
    snprintf(path.text, sizeof(path.text), "%s.new", name);
    return path;
}

static uint64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* A completion has no room for the system's reason, so it is logged here. */
static void note_outcome(struct disk *disk, const struct disk_request *request, enum error error) {
    if (error != ERROR_IO) return;
    struct disk_failure failure = {.error_number = last_error_number, .name = "."};
    if (request->call != DISK_LIST) memcpy(failure.name, request->name, sizeof(failure.name));
    pthread_mutex_lock(&disk->failure_lock);
    bool is_logged = failure.error_number != disk->failure.error_number ||
                     now_us() - disk->failure_logged_us >= FAILURE_LOG_INTERVAL_US;
    if (is_logged) disk->failure_logged_us = now_us();
    disk->failure = failure;
    pthread_mutex_unlock(&disk->failure_lock);
    errno = failure.error_number;
    if (is_logged)
        log_line(disk->log, LOG_LEVEL_WARNING, "Can't %s '%s' in the data directory: %s",
                 request->call == DISK_READ || request->call == DISK_LIST ? "read" : "change",
                 failure.name, node_file_error(failure.name, NULL).text);
}

struct disk_failure disk_last_failure(struct disk *disk) {
    pthread_mutex_lock(&disk->failure_lock);
    struct disk_failure failure = disk->failure;
    pthread_mutex_unlock(&disk->failure_lock);
    return failure;
}

/* --- the log lanes --------------------------------------------------------------------------- */

static bool has_open_file(const struct lane *lane, const char *name, uint32_t generation) {
    return lane->append_generation == generation && strcmp(lane->append_name, name) == 0;
}

/* False if the file was deleted. */
static bool open_for_appends(struct lane *lane, const struct disk_request *request) {
    struct disk *disk = lane->disk;
    uint32_t generation = atomic_load(&disk->generation);
    const char *name = request->name;
    if (has_open_file(lane, name, generation)) return true;
    if (!append_file_open(lane->append_file, disk->directory, name, request->sequence)) {
        if (errno != ENOENT || !atomic_load(&disk->watches_files)) end_process(disk, "open", name);
        note_deletion(disk);
        return false;
    }
    snprintf(lane->append_name, sizeof(lane->append_name), "%s", name);
    lane->append_generation = generation;
    return true;
}

/* Such a request comes from close_previous_file(), and its completion is not passed on. */
static bool is_close(const struct disk_request *request) {
    return request->call == DISK_APPEND && request->name[0] == '\0';
}

/* Which names a directory has durably after this failed nobody knows, and asking again may be told
 * that all is well. */
static void sync_directory(const struct disk *disk) {
    if (!directory_sync(disk->directory)) end_process(disk, "fsync", "the data directory");
}

/* The next replacement finds its room taken, also when the disk is full by then: a node that can't
 * make its vote durable takes no part. What the replaced file had is free now. */
static void keep_room(struct disk *disk, const struct path *path) {
    int fd = open_file(disk->directory, path->text, O_WRONLY | O_CREAT);
    if (fd < 0) return;
    if (fallocate(fd, 0, 0, DISK_APPEND_BLOCK) != 0)
        (void)write_rest(fd, bytes_of(disk->zeros, DISK_APPEND_BLOCK), 0);
    close(fd);
}

/* The contract's atomic file: a temporary name, synced, renamed, the directory synced. */
static enum error replace(struct disk *disk, const struct disk_request *request) {
    struct path path = path_new(request->name);
    int fd = open_file(disk->directory, path.text, O_WRONLY | O_CREAT);
    if (fd < 0) return error_of_errno();
    off_t size = 0;
    for (uint32_t i = 0; i < request->span_count; i++)
        size += (off_t)request->spans[i].size;
    bool written =
        write_spans(fd, request->spans, request->span_count, 0) && ftruncate(fd, size) == 0;
    enum error error = written ? ERROR_NONE : error_of_errno();
    /* Where room is given out as late as here, the old file is still in its place. */
    if (error == ERROR_NONE && fsync(fd) != 0) {
        error = error_of_errno();
        if (error != ERROR_DISK_FULL) end_process(disk, "fsync", path.text);
    }
    close(fd);
    if (error == ERROR_NONE &&
        renameat(disk->directory, path.text, disk->directory, request->name) != 0)
        error = error_of_errno();
    if (error == ERROR_NONE) sync_directory(disk);
    if (error == ERROR_IO) end_process(disk, "writing", request->name);
    if (error == ERROR_NONE) keep_room(disk, &path);
    return error;
}

static void lane_done(struct lane *lane, const struct disk_completion *completion);

static const struct disk_request *request_at(const struct lane *lane, uint32_t count) {
    return &lane->requests[count % RING_SIZE];
}

/* The log thread waits, and all behind it; the loop is told, and refuses what would need the log.
 * False: the disk closes, and what waits has not been acknowledged. */
static bool await_room(void *context) {
    struct lane *lane = context;
    struct disk *disk = lane->disk;
    if (!lane->awaits_room) {
        lane->awaits_room = true;
        atomic_fetch_add(&disk->lanes_awaiting_room, 1);
        tell_loop(disk);
    }
    struct timespec pause = {.tv_nsec = ROOM_PAUSE_MS * 1000 * 1000};
    nanosleep(&pause, NULL);
    return !atomic_load(&disk->ends);
}

static void note_room(struct lane *lane) {
    if (!lane->awaits_room) return;
    lane->awaits_room = false;
    atomic_fetch_sub(&lane->disk->lanes_awaiting_room, 1);
    tell_loop(lane->disk);
}

/* Where await_room() gave up the process is on its way out, and leaves what a crash leaves. */
static enum error fail_append(const struct disk *disk, const char *call, const char *name) {
    bool gave_up = error_of_errno() == ERROR_DISK_FULL && atomic_load(&disk->ends);
    if (!gave_up) end_process(disk, call, name);
    return ERROR_DISK_FULL;
}

/* Writes what is gathered, and syncs it if asked to. */
static void finish_appends(struct lane *lane, bool sync, struct disk_completion *completion) {
    uint64_t start_us = sync ? now_us() : 0;
    if (!append_file_finish(lane->append_file, sync))
        completion->error =
            fail_append(lane->disk, sync ? "writing and syncing" : "writing", lane->append_name);
    else if (sync)
        completion->sync_us = now_us() - start_us + 1;
}

/* APPENDs to one file, as many as wait: all written, then synced once. */
static uint32_t run_appends(struct lane *lane, uint32_t waiting, struct disk_completion *last) {
    struct disk *disk = lane->disk;
    const struct disk_request *first = request_at(lane, lane->taken);
    if (!open_for_appends(lane, first)) return waiting;
    append_file_use_cache(lane->append_file, !first->sync);
    uint32_t count = 0;
    uint64_t bytes = 0;
    bool sync = false;
    while (count < waiting && last->error == ERROR_NONE) {
        const struct disk_request *request = request_at(lane, lane->taken + count);
        if (request->call != DISK_APPEND || strcmp(request->name, first->name) != 0) break;
        uint64_t offset = request->offset;
        for (uint32_t i = 0; i < request->span_count; i++) {
            if (!append_file_put(lane->append_file, offset, request->spans[i]))
                last->error = fail_append(disk, "writing", first->name);
            offset += request->spans[i].size;
        }
        bytes += offset - request->offset;
        sync |= request->sync;
        count++;
    }
    if (last->error == ERROR_NONE) finish_appends(lane, sync, last);
    if (last->error != ERROR_NONE) return count;
    note_room(lane);
    atomic_fetch_add(&disk->append_bytes, bytes);
    atomic_fetch_add(&disk->appends, count);
    return count;
}

/* Carries out one request or several; returns how many. */
static uint32_t run_log(struct lane *lane, uint32_t waiting) {
    const struct disk_request *request = request_at(lane, lane->taken);
    uint32_t count = 1;
    struct disk_completion last = {0};
    if (is_close(request)) {
        append_file_close(lane->append_file);
        lane->append_name[0] = '\0';
    } else if (request->call == DISK_APPEND) {
        count = run_appends(lane, waiting, &last);
    } else {
        last.error = replace(lane->disk, request);
        note_outcome(lane->disk, request, last.error);
    }
    for (uint32_t i = 0; i < count; i++)
        lane_done(lane,
                  &(struct disk_completion){.number = request_at(lane, lane->taken + i)->number,
                                            .error = last.error,
                                            .sync_us = i + 1 == count ? last.sync_us : 0});
    return count;
}

/* --- the file lane --------------------------------------------------------------------------- */

static void offer_to_keeper(const struct disk *disk, const char *name) {
    if (disk->keeper.release != NULL) disk->keeper.release(disk->keeper.context, name);
}

/* Returns the bytes that the keeper still holds. */
static uint64_t make_room(const struct disk *disk, uint64_t size) {
    return disk->keeper.make_room == NULL ? 0 : disk->keeper.make_room(disk->keeper.context, size);
}

/* Where a file system writes to another place each time, the room that a file has is worth nothing,
 * and each append needs some. A new file can be spared that on btrfs; our records have checksums of
 * their own. Others don't know the flag, or how not to. */
static void write_in_place(int fd) {
    int flags = 0;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return;
    if (flags & FS_COMPR_FL) { /* the directory's: one has to go before the other comes */
        flags &= ~FS_COMPR_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

/* Zeros, really written: an append then changes no block map, and its sync writes data alone. They
 * pass by the page cache, which has better things to hold; where that can't be, a sync after each
 * slice keeps the disk's queue short for the log thread. */
static bool fill(struct disk *disk, int fd, uint64_t size) {
    zero_pacer_begin(&disk->pacer);
    int flags = fcntl(fd, F_GETFL);
    bool direct = flags >= 0 && fcntl(fd, F_SETFL, flags | O_DIRECT) == 0;
    for (uint64_t from = 0; from < size;) {
        uint64_t slice = zero_pacer_slice(&disk->pacer);
        if (slice > size - from) slice = size - from;
        struct bytes zeros = bytes_of(disk->zeros, slice);
        if (direct && (slice % DISK_APPEND_BLOCK != 0 || !write_rest(fd, zeros, from))) {
            if (fcntl(fd, F_SETFL, flags) != 0) return false;
            direct = false;
        }
        if (!direct && !write_rest(fd, zeros, from)) return false;
        from += slice;
        bool yields = from < size && zero_pacer_yields(&disk->pacer);
        if ((yields || !direct) && fdatasync(fd) != 0) return false;
        if (yields) zero_pacer_pause(&disk->pacer);
    }
    return !direct || fcntl(fd, F_SETFL, flags) == 0;
}

/* Before anything is written a full disk says so. Where a file system has no such call, whatever it
 * says then, the writes will find out. */
static bool ask_for_room(int fd, uint64_t size) {
    if (fallocate(fd, 0, 0, (off_t)size) == 0) return true;
    return errno != ENOSPC && errno != EDQUOT && errno != EFBIG && errno != EIO;
}

/* What an interrupted creation has left under the name may have another one, given by a backup. */
static int make_file_of_zeros(struct disk *disk, const char *name, uint64_t size) {
    unlinkat(disk->directory, name, 0);
    (void)make_room(disk, size);
    int fd = open_file(disk->directory, name, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0) return -1;
    write_in_place(fd);
    if (ask_for_room(fd, size) && fill(disk, fd, size)) return fd;
    int reason = errno;
    close(fd);
    unlinkat(disk->directory, name, 0);
    errno = reason;
    return -1;
}

/* Opens it under the new name; *fd stays as it is where it is gone, or somebody else has it still:
 * a backup that copies it or has linked it. It loses the old name durably before anything in it
 * changes: under that one a crash would find a damaged log. False: it is still there. */
static bool take_old_file(struct disk *disk, const struct disk_request *request, const char *name,
                          int *fd) {
    offer_to_keeper(disk, request->old);
    if (renameat(disk->directory, request->old, disk->directory, name) != 0) return errno == ENOENT;
    atomic_fetch_add(&disk->generation, 1);
    sync_directory(disk);
    struct stat status;
    int old = open_file(disk->directory, name, O_WRONLY);
    if (old < 0) return true;
    if (fstat(old, &status) == 0 && (uint64_t)status.st_size == request->size &&
        shrink_is_alone(old, 1)) {
        *fd = old;
        return true;
    }
    close(old);
    unlinkat(disk->directory, name, 0);
    return true;
}

static enum error create_file(struct disk *disk, const struct disk_request *request) {
    struct path path = path_new(request->name);
    int fd = -1;
    if (request->old[0] != '\0' && !take_old_file(disk, request, path.text, &fd))
        return error_of_errno();
    if (fd < 0) fd = make_file_of_zeros(disk, path.text, request->size);
    if (fd < 0) return error_of_errno();
    bool made = write_spans(fd, request->spans, request->span_count, 0) && fsync(fd) == 0;
    made = made && renameat(disk->directory, path.text, disk->directory, request->name) == 0;
    if (made) sync_directory(disk);
    enum error error = made ? ERROR_NONE : error_of_errno();
    close(fd);
    if (!made) unlinkat(disk->directory, path.text, 0);
    atomic_fetch_add(&disk->generation, 1);
    return error;
}

static enum error write_file(struct disk *disk, const struct disk_request *request) {
    int fd = open_file(disk->directory, request->name, O_WRONLY | O_CREAT);
    if (fd < 0) return error_of_errno();
    bool written = write_spans(fd, request->spans, request->span_count, request->offset) &&
                   (!request->sync || fsync(fd) == 0);
    enum error error = written ? ERROR_NONE : error_of_errno();
    close(fd);
    return error;
}

static enum error rename_file(struct disk *disk, const struct disk_request *request) {
    offer_to_keeper(disk, request->target);
    bool is_linked = request->old[0] != '\0' && linkat(disk->directory, request->target,
                                                       disk->directory, request->old, 0) == 0;
    int old = shrink_open(disk->directory, request->target);
    if (renameat(disk->directory, request->name, disk->directory, request->target) != 0) {
        enum error error = error_of_errno();
        if (is_linked) unlinkat(disk->directory, request->old, 0);
        if (old >= 0) close(old);
        return error;
    }
    atomic_fetch_add(&disk->generation, 1);
    if (strcmp(request->target, SNAPSHOT_NAME) == 0) atomic_fetch_add(&disk->snapshot_count, 1);
    sync_directory(disk);
    shrink_begin(old);
    return ERROR_NONE;
}

static enum error remove_file(struct disk *disk, const struct disk_request *request) {
    offer_to_keeper(disk, request->name);
    int old = shrink_open(disk->directory, request->name);
    if (unlinkat(disk->directory, request->name, 0) != 0) {
        enum error error = error_of_errno();
        if (old >= 0) close(old);
        return error;
    }
    atomic_fetch_add(&disk->generation, 1);
    sync_directory(disk);
    shrink_begin(old);
    return ERROR_NONE;
}

/* Some file systems report no size (ramfs, some FUSE drivers). Root may use reserved blocks. The
 * keeper's files count as free, so that they never make the node throttle writes. */
static void measure_free_space(const struct disk *disk, struct disk_completion *completion) {
    uint64_t kept = make_room(disk, 0);
    struct statvfs volume;
    if (fstatvfs(disk->directory, &volume) != 0 || volume.f_blocks == 0) return;
    uint64_t blocks = geteuid() == 0 ? volume.f_bfree : volume.f_bavail;
    completion->has_free_bytes = true;
    completion->free_bytes = blocks * volume.f_frsize + shrink_pending_bytes() + kept;
}

static void list_directory(struct disk *disk, struct disk_completion *completion) {
    int fd = open_file(disk->directory, ".", O_RDONLY | O_DIRECTORY);
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    if (directory == NULL) {
        completion->error = error_of_errno();
        if (fd >= 0) close(fd);
        return;
    }
    uint32_t count = 0, capacity = 0;
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        struct stat status;
        if (strlen(entry->d_name) >= DISK_NAME_SIZE) continue;
        if (fstatat(disk->directory, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0) continue;
        if (!S_ISREG(status.st_mode)) continue;
        if (count == capacity) {
            capacity = capacity * 2 + 64;
            disk->list = memory_resize(disk->list, capacity * sizeof(*disk->list));
        }
        struct disk_file *file = &disk->list[count++];
        snprintf(file->name, sizeof(file->name), "%s", entry->d_name);
        file->size = (uint64_t)status.st_size;
    }
    closedir(directory);
    completion->files = disk->list;
    completion->file_count = count;
    measure_free_space(disk, completion);
}

static struct disk_completion run_file_request(struct lane *lane,
                                               const struct disk_request *request) {
    struct disk_completion completion = {.number = request->number};
    switch (request->call) {
    case DISK_CREATE:
        completion.error = create_file(lane->disk, request);
        break;
    case DISK_WRITE:
        completion.error = write_file(lane->disk, request);
        break;
    case DISK_RENAME:
        completion.error = rename_file(lane->disk, request);
        break;
    case DISK_REMOVE:
        completion.error = remove_file(lane->disk, request);
        break;
    default:
        list_directory(lane->disk, &completion);
        break;
    }
    return completion;
}

static uint32_t run_files(struct lane *lane, uint32_t waiting) {
    (void)waiting;
    const struct disk_request *request = request_at(lane, lane->taken);
    const struct disk_keeper *keeper = &lane->disk->keeper;
    struct disk_completion completion = run_file_request(lane, request);
    /* After a failed sync, a second one may succeed although the data is lost. */
    bool may_repeat = request->call != DISK_WRITE || !request->sync;
    if (completion.error == ERROR_DISK_FULL && keeper->give_up != NULL &&
        keeper->give_up(keeper->context) && may_repeat)
        completion = run_file_request(lane, request);
    note_outcome(lane->disk, request, completion.error);
    lane_done(lane, &completion);
    return 1;
}

/* --- the reader lane ------------------------------------------------------------------------- */

static void read_file(struct disk *disk, const struct disk_request *request,
                      struct disk_completion *completion) {
    int fd = open_file(disk->directory, request->name, O_RDONLY);
    if (fd < 0) {
        completion->error = error_of_errno();
        return;
    }
    while (completion->size < request->size) {
        ssize_t count =
            pread(fd, request->into + completion->size, request->size - completion->size,
                  (off_t)(request->offset + completion->size));
        if (count < 0 && errno == EINTR) continue;
        if (count < 0) completion->error = error_of_errno();
        if (count <= 0) break;
        completion->size += (uint64_t)count;
    }
    close(fd);
    atomic_fetch_add(&disk->reads, 1);
    atomic_fetch_add(&disk->read_bytes, completion->size);
}

static uint32_t run_reads(struct lane *lane, uint32_t waiting) {
    (void)waiting;
    const struct disk_request *request = request_at(lane, lane->taken);
    struct disk_completion completion = {.number = request->number};
    read_file(lane->disk, request, &completion);
    note_outcome(lane->disk, request, completion.error);
    lane_done(lane, &completion);
    return 1;
}

/* --- lanes ----------------------------------------------------------------------------------- */

static void tell_loop(struct disk *disk) {
    if (atomic_exchange(&disk->is_told, true)) return;
    uint64_t one = 1;
    ssize_t written = write(disk->event, &one, sizeof(one));
    CHECK(written == sizeof(one));
}

static void lane_done(struct lane *lane, const struct disk_completion *completion) {
    if (completion->error != ERROR_NONE) (void)disk_find_deleted_files(lane->disk);
    if (disk_files_are_deleted(lane->disk)) return;
    uint32_t done = atomic_load_explicit(&lane->done, memory_order_relaxed);
    lane->completions[done % RING_SIZE] = *completion;
    atomic_store(&lane->done, done + 1);
    tell_loop(lane->disk);
}

/* The reader's thread has little else to do, so it wakes up to watch the files. */
static void sleep_on(struct lane *lane, uint32_t submitted) {
    static const struct timespec period = {.tv_nsec = WATCH_PERIOD_MS * 1000 * 1000};
    if (syscall(SYS_futex, &lane->submitted, FUTEX_WAIT_PRIVATE, submitted,
                lane->is_reader ? &period : NULL, NULL, 0) != 0 &&
        errno == ETIMEDOUT)
        disk_check_files(lane->disk);
}

static void wake(_Atomic uint32_t *word) {
    syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
}

/* How many requests wait; sleeps until there are some. 0: the disk closes. */
static uint32_t lane_wait(struct lane *lane) {
    for (;;) {
        uint32_t submitted = atomic_load(&lane->submitted);
        if (submitted != lane->taken) return submitted - lane->taken;
        if (atomic_load(&lane->disk->ends)) return 0;
        atomic_store(&lane->sleeps, 1);
        /* Looks again: who submits after this line sees that it has to wake us. */
        if (atomic_load(&lane->submitted) == submitted && !atomic_load(&lane->disk->ends))
            sleep_on(lane, submitted);
        atomic_store(&lane->sleeps, 0);
    }
}

static void *lane_run(struct lane *lane, uint32_t (*run)(struct lane *, uint32_t)) {
    uint32_t waiting;
    while ((waiting = lane_wait(lane)) > 0) {
        if (request_at(lane, lane->taken)->call != DISK_APPEND)
            (void)disk_find_deleted_files(lane->disk);
        lane->taken += disk_files_are_deleted(lane->disk) ? waiting : run(lane, waiting);
    }
    return NULL;
}

static void *log_thread(void *lane) {
    priority_shorten_slice();
    return lane_run(lane, run_log);
}

static void *file_thread(void *lane) {
    priority_lower(FILES_NICE);
    priority_lower_for_disk();
    return lane_run(lane, run_files);
}

static void *reader_thread(void *lane) {
    return lane_run(lane, run_reads);
}

/* --- life ------------------------------------------------------------------------------------ */

static void lane_destroy(struct lane *lane) {
    if (lane == NULL) return;
    append_file_destroy(lane->append_file);
    memory_release(lane);
}

/* NULL if there is no thread for it. */
static struct lane *lane_start(struct disk *disk, const char *name, void *(*run)(void *)) {
    struct lane *lane = memory_allocate_zeroed(sizeof(*lane));
    lane->disk = disk;
    lane->is_reader = run == reader_thread;
    if (run == log_thread) lane->append_file = append_file_create(await_room, lane);
    if (thread_start(&lane->thread, name, run, lane)) return lane;
    lane_destroy(lane);
    return NULL;
}

static void start_threads(struct disk *disk) {
    if (!priority_try())
        log_line(disk->log, LOG_LEVEL_NOTICE,
                 "This process may not change thread priorities because of a system-call filter: "
                 "new log segments and snapshots are written at normal priority");
    disk->lanes[LANE_LOG] = lane_start(disk, "hamok-log", log_thread);
    disk->lanes[LANE_FILES] = lane_start(disk, "hamok-files", file_thread);
    disk->lanes[LANE_SEGMENTS] = lane_start(disk, "hamok-segments", file_thread);
    disk->lanes[LANE_READER] = lane_start(disk, "hamok-reader", reader_thread);
    CHECK(disk->lanes[LANE_LOG] != NULL && disk->lanes[LANE_FILES] != NULL &&
          disk->lanes[LANE_SEGMENTS] != NULL && disk->lanes[LANE_READER] != NULL);
}

/* A further log lane takes 2 MB of address space, so it starts with its first request. If it
 * cannot, the first lane takes its requests from then on, which only makes them wait longer. */
static uint32_t lane_for(struct disk *disk, const struct disk_request *request) {
    uint32_t at = lane_of[request->call] + request->queue;
    if (disk->lanes[at] == NULL && !disk->lacks_threads) {
        disk->lanes[at] = lane_start(disk, "hamok-log", log_thread);
        disk->lacks_threads = disk->lanes[at] == NULL;
    }
    return disk->lanes[at] == NULL ? LANE_LOG : at;
}

/* A record lock: it is the process's, so a forked child does not have it, and who asks is told the
 * holder's pid. */
static enum error lock_directory(struct disk *disk, const char *directory, struct buffer *problem) {
    disk->lock = openat(disk->directory, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (disk->lock < 0) {
        buffer_append_format(
            problem, "the data directory %s can't be written: %s", directory,
            node_file_error("lock", "make it writable by this user, or choose another --dir").text);
        return ERROR_IO;
    }
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (fcntl(disk->lock, F_SETLK, &lock) == 0) return ERROR_NONE;
    if (errno != EACCES && errno != EAGAIN) {
        buffer_append_format(problem,
                             "the data directory %s can't be locked: %s: choose a --dir on a file "
                             "system that supports locks",
                             directory, strerror(errno));
        return ERROR_IO;
    }
    /* A holder that this process can't see has no number here: the system says 0, or less. */
    bool known = fcntl(disk->lock, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid > 0;
    if (known) {
        buffer_append_format(problem,
                             "the data directory %s is in use by process %d: stop that process, or "
                             "choose another --dir",
                             directory, (int)lock.l_pid);
    } else {
        buffer_append_format(problem,
                             "the data directory %s is in use by a process in another container or "
                             "on another machine: stop that process, or choose another --dir",
                             directory);
    }
    buffer_append_format(problem, MEMORY_ONLY_HINT " in a directory without a node's files");
    return ERROR_REFUSED;
}

/* It is told once, here: there is nothing to be done about it where it would matter. */
static void look_at_directory(const struct disk *disk, const char *directory) {
    if (fsync(disk->directory) == 0 || !directory_has_no_sync(errno)) return;
    log_line(disk->log, LOG_LEVEL_WARNING,
             "The file system of %s can't sync directories: a power failure may lose new files and "
             "the acknowledged writes in them. Use another file system",
             directory);
}

/* A crash leaves a half-filled segment, and no later CREATE need have the same name. */
static void remove_unfinished_segments(struct disk *disk) {
    struct disk_completion listed = {0};
    list_directory(disk, &listed);
    for (uint32_t i = 0; i < listed.file_count; i++)
        if (segment_name_is_temporary(listed.files[i].name))
            unlinkat(disk->directory, listed.files[i].name, 0);
}

static void disk_free(struct disk *disk) {
    int descriptors[] = {disk->directory, disk->lock, disk->event};
    for (size_t i = 0; i < COUNT_OF(descriptors); i++)
        if (descriptors[i] >= 0) close(descriptors[i]);
    pthread_mutex_destroy(&disk->failure_lock);
    memory_release(disk->list);
    for (int i = 0; i < LANES; i++)
        lane_destroy(disk->lanes[i]);
    if (disk->zeros != NULL) munmap(disk->zeros, ZERO_SLICE_MAX);
    memory_release(disk);
}

static struct disk *disk_create(const struct log *log) {
    struct disk *disk = memory_allocate_zeroed(sizeof(*disk));
    disk->log = log;
    disk->directory = disk->lock = -1;
    disk->event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    CHECK(disk->event >= 0);
    pthread_mutex_init(&disk->failure_lock, NULL);
    return disk;
}

struct disk *disk_open_null(const struct log *log) {
    struct disk *disk = disk_create(log);
    disk->is_null = true;
    disk->lanes[LANE_FILES] = memory_allocate_zeroed(sizeof(struct lane));
    disk->lanes[LANE_FILES]->disk = disk;
    return disk;
}

enum error disk_open(const char *directory, const struct log *log, struct disk **result,
                     struct buffer *problem) {
    struct disk *disk = disk_create(log);
    disk->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum error error = ERROR_NONE;
    if (disk->directory < 0) {
        buffer_append_format(problem, "the data directory %s can't be opened: %s", directory,
                             file_error(directory, NULL).text);
        error = errno == ENOENT ? ERROR_NOT_FOUND : ERROR_IO;
    }
    if (error == ERROR_NONE) error = lock_directory(disk, directory, problem);
    if (error != ERROR_NONE) {
        disk_free(disk);
        return error;
    }
    look_at_directory(disk, directory);
    remove_unfinished_segments(disk);
    disk->pacer.log_bytes = &disk->append_bytes;
    /* Only read, so it takes no memory; and it begins with a page, as direct writes demand. */
    disk->zeros = mmap(NULL, ZERO_SLICE_MAX, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(disk->zeros != MAP_FAILED);
    start_threads(disk);
    *result = disk;
    return ERROR_NONE;
}

void disk_close(struct disk *disk) {
    if (disk == NULL) return;
    atomic_store(&disk->ends, true);
    disk_pace_zeros(disk, false);
    for (int i = 0; i < LANES; i++) {
        struct lane *lane = disk->lanes[i];
        if (lane == NULL || disk->is_null) continue;
        /* The word slept on does not change, so one wake might come before the sleep: `ends` is
         * looked at in between, and the thread says when it sleeps. */
        while (pthread_tryjoin_np(lane->thread, NULL) != 0) {
            wake(&lane->submitted);
            struct timespec pause = {.tv_nsec = 100 * 1000};
            nanosleep(&pause, NULL);
        }
    }
    disk_free(disk);
}

/* --- the loop's side ------------------------------------------------------------------------- */

void disk_set_keeper(struct disk *disk, const struct disk_keeper *keeper) {
    disk->keeper = *keeper;
}

int disk_descriptor(const struct disk *disk) {
    return disk->event;
}

static void lane_submit(struct lane *lane, const struct disk_request *request) {
    uint32_t submitted = atomic_load_explicit(&lane->submitted, memory_order_relaxed);
    CHECK(submitted - lane->polled < RING_SIZE);
    lane->requests[submitted % RING_SIZE] = *request;
    atomic_store(&lane->submitted, submitted + 1);
    if (atomic_load(&lane->sleeps)) wake(&lane->submitted);
}

/* An idle lane must not keep a segment open: its space could be neither released nor reused. */
static void close_previous_file(struct disk *disk, const struct disk_request *next,
                                uint32_t next_lane) {
    for (uint32_t i = 0; i < DISK_LOG_QUEUES; i++)
        if (i != next_lane && (disk->appending_lanes & 1u << i) != 0)
            lane_submit(disk->lanes[i], &(struct disk_request){.call = DISK_APPEND});
    disk->appending_lanes = 0;
    memcpy(disk->append_name, next->name, sizeof(disk->append_name));
    uint64_t sequence;
    atomic_store(&disk->watched_segment, segment_name_read(next->name, &sequence) ? sequence : 0);
}

void disk_submit(struct disk *disk, const struct disk_request *request) {
    CHECK(request->queue < (request->call == DISK_APPEND ? DISK_LOG_QUEUES : 1));
    if (disk->is_null) {
        enum error error = request->call == DISK_READ ? ERROR_NOT_FOUND : ERROR_NONE;
        lane_submit(disk->lanes[LANE_FILES], request);
        lane_done(disk->lanes[LANE_FILES],
                  &(struct disk_completion){.number = request->number, .error = error});
        return;
    }
    uint32_t lane = lane_for(disk, request);
    if (request->call == DISK_APPEND) {
        if (strcmp(request->name, disk->append_name) != 0) close_previous_file(disk, request, lane);
        disk->appending_lanes |= 1u << lane;
    } else {
        unwatch_if_removed(disk, request);
    }
    lane_submit(disk->lanes[lane], request);
}

/* --- appends on the loop's thread ------------------------------------------------------------ */

/* After a slow write the lanes take over for a multiple of its duration, so that the loop spends
 * about 2 % of its time in such writes. A write that was only preempted must not count: the lanes
 * cost most on a busy machine. Telling the two apart takes a system call before the write, so only
 * the writes in the second after a slow one, or after a pause, are watched. */
enum {
    INLINE_SLOW_US = 2000,
    INLINE_WATCH_US = 1000 * 1000,
    INLINE_PAUSE_FACTOR = 50,
    INLINE_PAUSE_MAX_US = 60 * 1000 * 1000,
    INLINE_WARNING_US = 1000 * 1000,
};

/* The loop may use the file of a lane whose completions it has all polled: the ring's counters
 * order the accesses of both threads. The other lanes must be idle too, because a sync holds pages
 * and the file system's journal, and a write could wait for it. */
static bool log_lanes_are_idle(const struct disk *disk) {
    for (uint32_t i = 0; i < DISK_LOG_QUEUES; i++) {
        const struct lane *lane = disk->lanes[LANE_LOG + i];
        if (lane != NULL && atomic_load(&lane->submitted) != lane->polled) return false;
    }
    return true;
}

static long count_thread_sleeps(void) {
    struct rusage usage;
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_nvcsw : 0;
}

/* `sleeps`: the thread's count before the write, or LONG_MAX if it was not watched. */
static void note_inline_write(struct disk *disk, const char *name, uint64_t start_us, long sleeps) {
    uint64_t end_us = now_us(), took_us = end_us - start_us;
    if (took_us < INLINE_SLOW_US) return;
    bool has_waited = took_us >= INLINE_WARNING_US || count_thread_sleeps() > sleeps;
    uint64_t pause_us = has_waited ? took_us * INLINE_PAUSE_FACTOR : 0;
    if (pause_us > INLINE_PAUSE_MAX_US) pause_us = INLINE_PAUSE_MAX_US;
    disk->inline_from_us = end_us + pause_us;
    if (took_us < INLINE_WARNING_US) return;
    log_line(disk->log, LOG_LEVEL_WARNING,
             "Writing to %s blocked all clients for %llu ms. Check whether the volume was frozen "
             "or is overloaded",
             name, (unsigned long long)took_us / 1000);
}

bool disk_append_inline(struct disk *disk, const struct disk_request *request) {
    if (request->call != DISK_APPEND || request->sync || !log_lanes_are_idle(disk) ||
        disk_files_are_deleted(disk))
        return false;
    struct lane *lane = disk->lanes[lane_for(disk, request)];
    uint64_t size = 0;
    for (uint32_t i = 0; i < request->span_count; i++)
        size += request->spans[i].size;
    if (!has_open_file(lane, request->name, atomic_load(&disk->generation)) ||
        !append_file_can_cache(lane->append_file, request->offset, size))
        return false;
    uint64_t start_us = now_us();
    if (start_us < disk->inline_from_us) return false;
    bool is_watched = start_us - disk->inline_from_us < INLINE_WATCH_US;
    long sleeps = is_watched ? count_thread_sleeps() : LONG_MAX;
    bool is_written =
        append_file_cache(lane->append_file, request->offset, request->spans, request->span_count);
    if (!is_written && error_of_errno() != ERROR_DISK_FULL)
        end_process(disk, "writing", request->name);
    note_inline_write(disk, request->name, start_us, sleeps);
    if (!is_written) return false;
    atomic_fetch_add(&disk->append_bytes, size);
    atomic_fetch_add(&disk->appends, 1);
    return true;
}

/* --- completions and figures ----------------------------------------------------------------- */

static void count_sync(struct disk *disk, uint64_t took_us) {
    disk->syncs++;
    disk->sync_us_last = took_us;
    if (took_us > disk->sync_us_max) disk->sync_us_max = took_us;
    histogram_add(&disk->sync_times, took_us * 1000);
    duration_buckets_add(&disk->sync_durations, took_us, 1);
}

static bool poll_lanes(struct disk *disk, struct disk_completion *completion) {
    for (int i = 0; i < LANES; i++) {
        struct lane *lane = disk->lanes[i];
        if (lane == NULL) continue;
        uint32_t done = atomic_load(&lane->done);
        while (lane->polled != done && is_close(request_at(lane, lane->polled)))
            lane->polled++;
        if (lane->polled == done) continue;
        *completion = lane->completions[lane->polled++ % RING_SIZE];
        if (completion->sync_us != 0) count_sync(disk, completion->sync_us);
        return true;
    }
    return false;
}

bool disk_poll(struct disk *disk, struct disk_completion *completion) {
    if (poll_lanes(disk, completion)) return true;
    /* Nothing is left: the next completion has to tell again; then looks once more for one that
     * came before. In this order no completion stays untold; a telling too many does no harm. */
    uint64_t count;
    while (read(disk->event, &count, sizeof(count)) < 0 && errno == EINTR) {
    }
    atomic_store(&disk->is_told, false);
    return poll_lanes(disk, completion);
}

void disk_wait(struct disk *disk, int timeout_ms) {
    struct pollfd wanted = {.fd = disk->event, .events = POLLIN};
    poll(&wanted, 1, timeout_ms);
}

bool disk_awaits_room(const struct disk *disk) {
    return atomic_load_explicit(&disk->lanes_awaiting_room, memory_order_relaxed) > 0;
}

void disk_pace_zeros(struct disk *disk, bool is_paced) {
    atomic_store_explicit(&disk->pacer.is_on, is_paced, memory_order_relaxed);
}

uint32_t disk_open_requests(const struct disk *disk) {
    uint32_t count = 0;
    for (int i = 0; i < LANES; i++)
        if (disk->lanes[i] != NULL)
            count += atomic_load_explicit(&disk->lanes[i]->submitted, memory_order_relaxed) -
                     disk->lanes[i]->polled;
    return count;
}

uint64_t disk_append_count(const struct disk *disk) {
    return atomic_load(&disk->appends);
}

struct disk_figures disk_figures(const struct disk *disk) {
    return (struct disk_figures){.appends = atomic_load(&disk->appends),
                                 .append_bytes = atomic_load(&disk->append_bytes),
                                 .syncs = disk->syncs,
                                 .reads = atomic_load(&disk->reads),
                                 .read_bytes = atomic_load(&disk->read_bytes),
                                 .sync_us_last = disk->sync_us_last,
                                 .sync_us_max = disk->sync_us_max};
}

uint64_t disk_sync_us(const struct disk *disk, double percent) {
    return histogram_percentile(&disk->sync_times, percent) / 1000;
}

const struct duration_buckets *disk_sync_durations(const struct disk *disk) {
    return &disk->sync_durations;
}

void disk_reset_sync_times(struct disk *disk) {
    memset(&disk->sync_times, 0, sizeof(disk->sync_times));
    disk->sync_us_max = 0;
}
