/* tracer.c: a library that is loaded in front of libc (LD_PRELOAD) and notes, with its moment, what
 * the unchanged server binary writes to its log, syncs and answers. test_trace.c and
 * test_durable_files.py read it.
 *
 * Lines of the file that HAMOK_TRACE_FILE names; moments are nanoseconds of CLOCK_MONOTONIC, one
 * clock for all processes:
 *
 *   W <moment> <file> <mark>     "mark-<number>" stands in what pwritev() or pwritev2() has written
 *   S <begin> <end> <file>       fdatasync() has returned 0, or a pwritev2() with RWF_DSYNC
 *   R <moment> <number>          send() is about to give ":<number>" to a client
 *   K                            send() is about to give "+OK" to a client
 *   F <thread> <inode>           fsync() has returned 0
 *   M <thread> <inode> <old directory> <new directory> <name>
 *                                a rename has returned 0; directories are given by inode */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* What meson's _FILE_OFFSET_BITS=64 makes of pwritev() and pwritev2(), here as in the server. */
ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset);
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags);

static long long moment(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000ll + now.tv_nsec;
}

/* One write() a line: with O_APPEND lines of two threads do not mix. */
static void note(const char *line, int size) {
    static int file = -1;
    if (file < 0) {
        const char *path = getenv("HAMOK_TRACE_FILE");
        if (path == NULL) return;
        file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    }
    if (write(file, line, (size_t)size) != size) abort();
}

static void note_marks(int fd, const char *data, size_t size) {
    char line[96];
    for (const char *at = data, *end = data + size;
         (at = memmem(at, (size_t)(end - at), "mark-", 5)) != NULL; at += 5) {
        int number = 0, length = 0;
        if (end - at < 11 || sscanf(at + 5, "%6d%n", &number, &length) != 1 || length != 6)
            continue;
        note(line, snprintf(line, sizeof(line), "W %lld %d %d\n", moment(), fd, number));
    }
}

static void note_sync(int fd, long long begin) {
    char line[96];
    note(line, snprintf(line, sizeof(line), "S %lld %lld %d\n", begin, moment(), fd));
}

/* Of a short write all of it is taken for written: a mark too early would only make the test that
 * looks for early replies miss one, and short writes of a file are rare. */
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags) {
    long long begin = moment();
    ssize_t written = syscall(SYS_pwritev2, fd, spans, count, offset, 0, flags);
    int error = errno;
    for (int i = 0; i < count && written > 0; i++)
        note_marks(fd, spans[i].iov_base, spans[i].iov_len);
    if (written > 0 && (flags & RWF_DSYNC)) note_sync(fd, begin);
    errno = error;
    return written;
}

ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset) {
    return pwritev64v2(fd, spans, count, offset, 0);
}

int fdatasync(int fd) {
    long long begin = moment();
    int status = (int)syscall(SYS_fdatasync, fd);
    int error = errno;
    if (status == 0) note_sync(fd, begin);
    errno = error;
    return status;
}

static unsigned long long inode_of(int directory, const char *path) {
    struct stat status;
    return fstatat(directory, path, &status, AT_EMPTY_PATH) == 0 ? status.st_ino : 0;
}

static unsigned long long parent_of(int directory, const char *path) {
    char parent[PATH_MAX];
    const char *slash = strrchr(path, '/');
    snprintf(parent, sizeof(parent), "%.*s.", slash == NULL ? 0 : (int)(slash + 1 - path), path);
    return inode_of(directory, parent);
}

int fsync(int fd) {
    char line[96];
    if (syscall(SYS_fsync, fd) != 0) return -1;
    note(line, snprintf(line, sizeof(line), "F %d %llu\n", gettid(), inode_of(fd, "")));
    return 0;
}

int renameat(int from_directory, const char *from, int to_directory, const char *to) {
    char line[PATH_MAX + 96];
    if (renameat2(from_directory, from, to_directory, to, 0) != 0) return -1;
    note(line, snprintf(line, sizeof(line), "M %d %llu %llu %llu %s\n", gettid(),
                        inode_of(to_directory, to), parent_of(from_directory, from),
                        parent_of(to_directory, to), to));
    return 0;
}

int rename(const char *from, const char *to) {
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

ssize_t send(int fd, const void *data, size_t size, int flags) {
    char line[96];
    const char *at = data, *end = at + size;
    if (size >= 3 && memcmp(data, "+OK", 3) == 0) note("K\n", 2);
    for (long long now = moment(); at < end; at++) {
        if (*at != ':') continue;
        note(line, snprintf(line, sizeof(line), "R %lld %d\n", now, atoi(at + 1)));
    }
    return syscall(SYS_sendto, fd, data, size, flags, NULL, 0);
}
