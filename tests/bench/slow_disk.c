/* slow_disk.c: a library that is loaded in front of libc (LD_PRELOAD) and simulates the delay of a
 * cloud volume. Each sync, and each read or write past the page cache, is one request.
 *
 *   BENCH_DISK_US      the least time of a request
 *   BENCH_DISK_GAP_US  the least time between the starts of two requests of this process: 333 for
 *                      3,000 IOPS, and BENCH_DISK_US for a device that runs one at a time */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* The names of pwritev(), pwritev2() and pread() under _FILE_OFFSET_BITS=64. */
ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset);
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags);
ssize_t pread64(int fd, void *into, size_t size, off_t offset);

static const int64_t second_ns = 1000000000;

static int64_t setting_ns(const char *name) {
    const char *text = getenv(name);
    return text == NULL ? 0 : strtoll(text, NULL, 10) * 1000;
}

/* When a request that is submitted now completes; 0 if the call is none. */
static int64_t submit(bool is_request) {
    static _Atomic int64_t next_start_ns;
    if (!is_request) return 0;
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t now_ns = now.tv_sec * second_ns + now.tv_nsec, gap_ns = setting_ns("BENCH_DISK_GAP_US");
    int64_t free_ns = atomic_load(&next_start_ns), start_ns;
    do
        start_ns = free_ns > now_ns ? free_ns : now_ns;
    while (!atomic_compare_exchange_weak(&next_start_ns, &free_ns, start_ns + gap_ns));
    return start_ns + setting_ns("BENCH_DISK_US");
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

static bool is_direct(int fd) {
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && (flags & O_DIRECT) != 0;
}

int fsync(int fd) {
    int64_t due_ns = submit(true);
    return (int)complete(due_ns, syscall(SYS_fsync, fd));
}

int fdatasync(int fd) {
    int64_t due_ns = submit(true);
    return (int)complete(due_ns, syscall(SYS_fdatasync, fd));
}

ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset) {
    return pwritev64v2(fd, spans, count, offset, 0);
}

ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags) {
    int64_t due_ns = submit((flags & RWF_DSYNC) != 0 || is_direct(fd));
    return complete(due_ns, syscall(SYS_pwritev2, fd, spans, count, offset, 0, flags));
}

ssize_t pread64(int fd, void *into, size_t size, off_t offset) {
    int64_t due_ns = submit(is_direct(fd));
    return complete(due_ns, syscall(SYS_pread64, fd, into, size, offset));
}
