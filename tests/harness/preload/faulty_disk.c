/* faulty_disk.c: a library that is loaded in front of libc (LD_PRELOAD) and lets the unchanged
 * server binary's disk be full or broken. test_disk.c switches it by files beside the one that
 * HAMOK_FAULTY_DISK names:
 *
 *   <name>.slow     each read takes its time
 *   <name>.held     no read of a background thread returns while the file exists
 *   <name>.late     each durable write takes its time
 *                   (300 ms, or as many milliseconds as the file says)
 *   <name>.hung     no durable write, sync or statvfs() returns while the file exists
 *   <name>.frozen   no write of the event loop to a log file returns while the file exists
 *   <name>.throttled   each such write takes 20 ms
 *   <name>.failing  no log file can be written without a sync: EIO
 *   <name>.full     no file finds room for more than it has, but for the one block that a replaced
 *                   file has left: ENOSPC
 *   <name>.copying  it copies on write, and is full: nothing can be written to a log file: ENOSPC
 *   <name>.shared   a folder of another machine: directories can't be synced, nor is room given out
 *                   in advance: EINVAL
 *   <name>.broken   nothing can be made durable: fdatasync(), fsync() and durable writes give EIO
 *   <name>.closed   no file can be made: EIO
 *   <name>.volatile a log file with unsynced writes has a copy without them: the file's name and
 *                   ".synced", in the directory above it
 *   <name>.unreadable   the files whose names stand in it, a line each, can't be read: EIO
 */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* What meson's _FILE_OFFSET_BITS=64 makes of pwritev(), pwritev2() and fallocate(), here as in the
 * server. */
ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset);
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags);
int fallocate64(int fd, int mode, off_t offset, off_t size);
ssize_t pread64(int fd, void *into, size_t size, off_t offset);
int openat64(int directory, const char *path, int flags, ...);

static bool is_on(const char *fault) {
    const char *name = getenv("HAMOK_FAULTY_DISK");
    char path[512];
    if (name == NULL) return false;
    snprintf(path, sizeof(path), "%s.%s", name, fault);
    return access(path, F_OK) == 0;
}

static void wait_while_hung(void) {
    while (is_on("hung"))
        usleep(10 * 1000);
}

static void delay_sync(void) {
    wait_while_hung();
    if (!is_on("late")) return;
    char path[512];
    unsigned delay_ms = 0;
    snprintf(path, sizeof(path), "%s.late", getenv("HAMOK_FAULTY_DISK"));
    FILE *file = fopen(path, "re");
    if (file == NULL) return;
    if (fscanf(file, "%u", &delay_ms) != 1) delay_ms = 300;
    fclose(file);
    usleep(delay_ms * 1000);
}

struct name {
    char text[512];
};

/* Without its directory. */
static struct name name_of(int fd) {
    char link[64], path[512];
    struct name name;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, sizeof(path) - 1);
    path[size < 0 ? 0 : size] = '\0';
    const char *last = strrchr(path, '/');
    snprintf(name.text, sizeof(name.text), "%s", last == NULL ? path : last + 1);
    return name;
}

/* Files are made under a temporary name; those that are there have their room. */
static bool is_new_file(int fd) {
    struct name name = name_of(fd);
    size_t size = strlen(name.text);
    return size > 4 && strcmp(name.text + size - 4, ".new") == 0;
}

static bool is_log_file(int fd) {
    return strncmp(name_of(fd).text, "log-", 4) == 0 && !is_new_file(fd);
}

enum { BLOCK_BYTES = 4096 };

static bool needs_room(int fd, const struct iovec *spans, int count, off_t offset) {
    struct stat status;
    if (!is_new_file(fd) || fstat(fd, &status) != 0) return false;
    for (int i = 0; i < count; i++)
        offset += (off_t)spans[i].iov_len;
    return offset > status.st_blocks * 512;
}

static bool fails(bool when, int error) {
    if (when) errno = error;
    return when;
}

static struct name synced_copy_of(int fd) {
    struct name copy;
    (void)snprintf(copy.text, sizeof(copy.text), "../%.64s.synced", name_of(fd).text);
    return copy;
}

/* The file may be open for direct I/O, so it is read by its name. */
static void keep_synced_copy(int fd) {
    struct name copy = synced_copy_of(fd);
    if (access(copy.text, F_OK) == 0) return;
    int from = open(name_of(fd).text, O_RDONLY | O_CLOEXEC);
    int to = open("../copying", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    while (sendfile(to, from, NULL, 1 << 20) > 0) {
    }
    close(from);
    close(to);
    if (rename("../copying", copy.text) != 0) abort();
}

static void delay_inline_append(void) {
    while (is_on("frozen"))
        usleep(10 * 1000);
    if (is_on("throttled")) usleep(20 * 1000);
}

ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset) {
    if (gettid() == getpid() && is_log_file(fd)) delay_inline_append();
    if (fails(is_on("failing") && is_log_file(fd), EIO)) return -1;
    if (is_on("volatile") && is_log_file(fd)) keep_synced_copy(fd);
    if (fails(needs_room(fd, spans, count, offset) && is_on("full"), ENOSPC)) return -1;
    if (fails(is_on("copying") && is_log_file(fd), ENOSPC)) return -1;
    return syscall(SYS_pwritev, fd, spans, count, offset, 0);
}

ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags) {
    if ((flags & RWF_DSYNC) != 0) delay_sync();
    if (fails((flags & RWF_DSYNC) != 0 && is_on("broken"), EIO)) return -1;
    if (fails(is_on("copying") && is_log_file(fd), ENOSPC)) return -1;
    return syscall(SYS_pwritev2, fd, spans, count, offset, 0, flags);
}

int fallocate64(int fd, int mode, off_t offset, off_t size) {
    if (fails(size > BLOCK_BYTES && is_on("full"), ENOSPC)) return -1;
    if (fails(is_on("shared"), EINVAL)) return -1;
    return (int)syscall(SYS_fallocate, fd, mode, offset, size);
}

/* Its name stands as a line in the switch. */
static bool is_unreadable(int fd) {
    const char *name = getenv("HAMOK_FAULTY_DISK");
    char path[512], line[64];
    if (name == NULL) return false;
    snprintf(path, sizeof(path), "%s.unreadable", name);
    FILE *file = fopen(path, "re");
    if (file == NULL) return false;
    struct name wanted = name_of(fd);
    bool found = false;
    while (!found && fgets(line, sizeof(line), file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        found = strcmp(line, wanted.text) == 0;
    }
    fclose(file);
    return found;
}

ssize_t pread64(int fd, void *into, size_t size, off_t offset) {
    if (is_on("slow")) usleep(100 * 1000);
    while (gettid() != getpid() && is_on("held"))
        usleep(10 * 1000);
    if (fails(is_unreadable(fd), EIO)) return -1;
    return syscall(SYS_pread64, fd, into, size, offset);
}

int fdatasync(int fd) {
    delay_sync();
    if (fails(is_on("broken"), EIO)) return -1;
    if (is_on("volatile") && is_log_file(fd)) (void)unlink(synced_copy_of(fd).text);
    return (int)syscall(SYS_fdatasync, fd);
}

static bool is_directory(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 && S_ISDIR(status.st_mode);
}

/* As on a network file system. */
int statvfs(const char *path, struct statvfs *volume) {
    wait_while_hung();
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0) return -1;
    int result = fstatvfs(fd, volume);
    close(fd);
    return result;
}

int fsync(int fd) {
    wait_while_hung();
    if (fails(is_on("shared") && is_directory(fd), EINVAL)) return -1;
    if (fails(is_on("broken"), EIO)) return -1;
    return (int)syscall(SYS_fsync, fd);
}

int openat64(int directory, const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    if (fails((flags & O_CREAT) != 0 && is_on("closed"), EIO)) return -1;
    /* A snapshot would free log files for reuse, so the log would never run out of space. */
    bool is_new_snapshot = (flags & O_CREAT) != 0 && strncmp(path, "snapshot-", 9) == 0;
    if (fails(is_new_snapshot && is_on("full"), ENOSPC)) return -1;
    return (int)syscall(SYS_openat, directory, path, flags, mode);
}
