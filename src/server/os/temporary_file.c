/* temporary_file.c: see temporary_file.h. */
#include "src/server/os/temporary_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "src/server/os/clock.h"

#define PREFIX "temp-"
enum { PID_DIGITS = 7, TIME_DIGITS = 13 };
static const unsigned long long TIME_RANGE_US = 10000000000000;

/* Includes the last slash. */
static int directory_size(const char *path) {
    const char *slash = strrchr(path, '/');
    return slash == NULL ? 0 : (int)(slash + 1 - path);
}

int temporary_file_create(const char *beside, const char *suffix, mode_t mode,
                          char path[static PATH_MAX]) {
    for (;;) {
        errno = ENAMETOOLONG;
        if (snprintf(path, PATH_MAX, "%.*s" PREFIX "%0*d%0*llu%s", directory_size(beside), beside,
                     PID_DIGITS, (int)getpid(), TIME_DIGITS, clock_us() % TIME_RANGE_US,
                     suffix) >= PATH_MAX)
            return -1;
        int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode);
        if (fd < 0 && errno != EEXIST) return -1;
        if (fd < 0) continue;
        /* Where locks do not work, nothing is swept. */
        (void)flock(fd, LOCK_EX);
        if (access(path, F_OK) == 0 || errno != ENOENT) return fd;
        close(fd); /* It was swept before it was locked. */
    }
}

static bool is_temporary(const char *name) {
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0) return false;
    const char *number = name + strlen(PREFIX);
    size_t digits = strspn(number, "0123456789");
    return digits == PID_DIGITS + TIME_DIGITS &&
           (strcmp(number + digits, ".rdb") == 0 || strcmp(number + digits, ".tmp") == 0);
}

void temporary_files_sweep(const char *beside) {
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%.*s.", directory_size(beside), beside);
    DIR *directory = opendir(path);
    if (directory == NULL) return;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (!is_temporary(entry->d_name)) continue;
        int fd =
            openat(dirfd(directory), entry->d_name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        if (fd < 0) continue;
        if (flock(fd, LOCK_SH | LOCK_NB) == 0) (void)unlinkat(dirfd(directory), entry->d_name, 0);
        close(fd);
    }
    closedir(directory);
}
