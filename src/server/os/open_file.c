/* open_file.c: see open_file.h. */
#include "src/server/os/open_file.h"

#include <errno.h>
#include <fcntl.h>
#include <time.h>
#include <unistd.h>

int open_file(int directory, const char *name, int flags) {
    static const struct timespec pause = {.tv_nsec = 10 * 1000 * 1000};
    for (;;) {
        int fd = openat(directory, name, flags | O_CLOEXEC, 0600);
        if (fd >= 0 || (errno != EMFILE && errno != ENFILE)) return fd;
        nanosleep(&pause, NULL);
    }
}

bool write_directly(int fd, bool on) {
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && fcntl(fd, F_SETFL, on ? flags | O_DIRECT : flags & ~O_DIRECT) == 0;
}

bool write_all(int fd, struct bytes bytes) {
    while (bytes.size > 0) {
        ssize_t count = write(fd, bytes.data, bytes.size);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return false;
        bytes = bytes_slice(bytes, (size_t)count, SIZE_MAX);
    }
    return true;
}
