/* slow_disk.c: a library that is loaded in front of libc (LD_PRELOAD) and simulates the delay of a
 * cloud volume, one for each process. Each sync, and each read or write past the page cache, is one
 * request.
 *
 *   BENCH_DISK_US        the least time of a request
 *   BENCH_DISK_GAP_US    the least time between the starts of two requests: 333 for 3,000 IOPS, and
 *                        BENCH_DISK_US for a device that runs one at a time
 *   BENCH_DISK_FLUSH_MB  if not 0, the device has a volatile write cache, and flushes so many MB of
 *                        it per second
 *
 * The write cache is the worst case: it is unbounded, empties only on a sync, and has no FUA. A
 * write reaches it without delay if it is direct, and otherwise when its file is synced or passed
 * to sync_file_range(), whatever the range. A sync or a synced write waits for all bytes in the
 * cache, whichever file they belong to. The real disk is not synced, because its own cache would
 * add to the delay. The kernel's background writeback is not simulated. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* The names of pwritev(), pwritev2(), pwrite() and pread() under _FILE_OFFSET_BITS=64. */
ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset);
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags);
ssize_t pwrite64(int fd, const void *data, size_t size, off_t offset);
ssize_t pread64(int fd, void *into, size_t size, off_t offset);

enum { INODE_BUCKETS = 65521 };
static const int64_t second_ns = 1000000000;

static int64_t request_ns, gap_ns, flush_mb;
static _Atomic int64_t cached_bytes;               /* in the device's write cache */
static _Atomic int64_t dirty_bytes[INODE_BUCKETS]; /* in the page cache */

static int64_t setting(const char *name) {
    const char *text = getenv(name);
    return text == NULL ? 0 : strtoll(text, NULL, 10);
}

__attribute__((constructor)) static void read_settings(void) {
    request_ns = setting("BENCH_DISK_US") * 1000;
    gap_ns = setting("BENCH_DISK_GAP_US") * 1000;
    flush_mb = setting("BENCH_DISK_FLUSH_MB");
}

/* Queues for a resource that is busy until *free_ns, and returns when this use of it starts. */
static int64_t reserve(_Atomic int64_t *free_ns, int64_t duration_ns) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t now_ns = now.tv_sec * second_ns + now.tv_nsec, seen_ns = atomic_load(free_ns), start_ns;
    do
        start_ns = seen_ns > now_ns ? seen_ns : now_ns;
    while (!atomic_compare_exchange_weak(free_ns, &seen_ns, start_ns + duration_ns));
    return start_ns;
}

/* When a request that is submitted now completes; 0 if the call is none. */
static int64_t submit(bool is_request) {
    static _Atomic int64_t next_start_ns;
    return is_request ? reserve(&next_start_ns, gap_ns) + request_ns : 0;
}

static long complete(int64_t due_ns, long result) {
    if (due_ns == 0) return result;
    int error = errno;
    struct timespec due = {.tv_sec = due_ns / second_ns, .tv_nsec = due_ns % second_ns};
    (void)prctl(PR_SET_TIMERSLACK, 1UL);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL) == EINTR) {
    }
    errno = error;
    return result;
}

static bool has_flag(int fd, int flag) {
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && (flags & flag) != 0;
}

/* NULL unless it is a regular file. */
static _Atomic int64_t *dirty_bytes_of(int fd) {
    struct stat status;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode)) return NULL;
    return &dirty_bytes[status.st_ino % INODE_BUCKETS];
}

static void write_back(int fd) {
    _Atomic int64_t *dirty = dirty_bytes_of(fd);
    if (dirty != NULL) cached_bytes += atomic_exchange(dirty, 0);
}

/* A flush also waits for the bytes that earlier flushes are still writing. */
static long flush_cache(long result) {
    static _Atomic int64_t flushed_ns;
    int64_t duration_ns = atomic_exchange(&cached_bytes, 0) * 1000 / flush_mb;
    int64_t due_ns = reserve(&flushed_ns, duration_ns) + duration_ns + request_ns;
    int64_t least_ns = submit(true);
    return complete(due_ns > least_ns ? due_ns : least_ns, result);
}

static int sync_file(long call, int fd) {
    if (flush_mb == 0) {
        int64_t due_ns = submit(true);
        return (int)complete(due_ns, syscall(call, fd));
    }
    write_back(fd);
    return (int)flush_cache(0);
}

int fsync(int fd) {
    return sync_file(SYS_fsync, fd);
}

int fdatasync(int fd) {
    return sync_file(SYS_fdatasync, fd);
}

int sync_file_range(int fd, off_t offset, off_t count, unsigned int flags) {
    if ((flags & SYNC_FILE_RANGE_WRITE) != 0) write_back(fd);
    return (int)syscall(SYS_sync_file_range, fd, offset, count, flags);
}

/* An offset of -1 stands for the file position, and also works for sockets and pipes. */
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags) {
    bool syncs = (flags & (RWF_DSYNC | RWF_SYNC)) != 0;
    if (flush_mb == 0) {
        int64_t due_ns = submit(syncs || has_flag(fd, O_DIRECT | O_DSYNC));
        return complete(due_ns, syscall(SYS_pwritev2, fd, spans, count, offset, 0, flags));
    }
    flags &= ~(RWF_DSYNC | RWF_SYNC);
    long written = syscall(SYS_pwritev2, fd, spans, count, offset, 0, flags);
    _Atomic int64_t *dirty = written > 0 ? dirty_bytes_of(fd) : NULL;
    if (dirty == NULL) return written;
    syncs = syncs || has_flag(fd, O_DSYNC);
    atomic_fetch_add(syncs || has_flag(fd, O_DIRECT) ? &cached_bytes : dirty, written);
    return syncs ? flush_cache(written) : written;
}

ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset) {
    return pwritev64v2(fd, spans, count, offset, 0);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off_t offset) {
    return pwritev64v2(fd, &(struct iovec){(void *)data, size}, 1, offset, 0);
}

ssize_t write(int fd, const void *data, size_t size) {
    return pwrite64(fd, data, size, -1);
}

ssize_t pread64(int fd, void *into, size_t size, off_t offset) {
    int64_t due_ns = submit(has_flag(fd, O_DIRECT));
    return complete(due_ns, syscall(SYS_pread64, fd, into, size, offset));
}
