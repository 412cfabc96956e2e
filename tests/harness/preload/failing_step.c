/* failing_step.c: a preloaded library (LD_PRELOAD) that counts the calls which change names or make
 * something durable. The call with the number in HAMOK_FAILING_STEP fails with ENOSPC or, if that
 * number is negative, kills the process. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool fails(void) {
    static long count;
    const char *text = getenv("HAMOK_FAILING_STEP");
    long step = text == NULL ? 0 : strtol(text, NULL, 10);
    if (++count != labs(step)) return false;
    if (step < 0) raise(SIGKILL);
    errno = ENOSPC;
    return true;
}

int fsync(int fd) {
    return fails() ? -1 : (int)syscall(SYS_fsync, fd);
}

int rename(const char *from, const char *to) {
    return fails() ? -1 : renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int mkdir(const char *path, mode_t mode) {
    return fails() ? -1 : mkdirat(AT_FDCWD, path, mode);
}

int rmdir(const char *path) {
    return fails() ? -1 : unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}
