/* shrink.c: see shrink.h. */
#include "src/server/os/shrink.h"

#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/server/os/priority.h"
#include "src/server/os/thread.h"

/* Bytes. A segment of the log is smaller: that is a step itself, and its room is needed soon. */
enum { STEP = 8 << 20, LARGE = 96 << 20 };
enum { NICE = 10 };
static const struct timespec log_turn = {.tv_nsec = 5 * 1000 * 1000};

static _Atomic uint64_t pending_bytes;

uint64_t shrink_pending_bytes(void) {
    return atomic_load(&pending_bytes);
}

int shrink_open(int directory, const char *name) {
    struct stat status;
    if (fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) != 0) return -1;
    if (!S_ISREG(status.st_mode) || status.st_size < LARGE) return -1;
    return openat(directory, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
}

/* The kernel gives a lease for writing only if no other descriptor has the file. Without a name
 * that anybody knows none can come any more, so it is given back at once. */
bool shrink_is_alone(int fd, unsigned names) {
    struct stat status;
    if (fstat(fd, &status) != 0 || status.st_nlink != names) return false;
    /* An open() during the lease signals us. SIGIO would end the process; SIGURG is ignored. */
    if (fcntl(fd, F_SETSIG, SIGURG) != 0) return false;
    return fcntl(fd, F_SETLEASE, F_WRLCK) == 0 && fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

static off_t size_of(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 ? status.st_size : 0;
}

/* The file's size must have been added to pending_bytes. */
static void release_in_steps(int fd) {
    off_t size = size_of(fd);
    while (size > 0) {
        off_t step = size > STEP ? STEP : size;
        if (ftruncate(fd, size - step) != 0) break;
        size -= step;
        atomic_fetch_sub(&pending_bytes, (uint64_t)step);
        nanosleep(&log_turn, NULL);
    }
    atomic_fetch_sub(&pending_bytes, (uint64_t)size);
}

void shrink_steps(int fd) {
    atomic_fetch_add(&pending_bytes, (uint64_t)size_of(fd));
    release_in_steps(fd);
}

static void *run(void *argument) {
    int fd = (int)(intptr_t)argument;
    priority_lower(NICE);
    release_in_steps(fd);
    close(fd);
    return NULL;
}

void shrink_begin(int fd) {
    if (fd < 0) return;
    pthread_t thread;
    if (shrink_is_alone(fd, 0)) {
        uint64_t size = (uint64_t)size_of(fd);
        atomic_fetch_add(&pending_bytes, size);
        if (thread_start(&thread, "hamok-shrink", run, (void *)(intptr_t)fd)) {
            pthread_detach(thread);
            return;
        }
        atomic_fetch_sub(&pending_bytes, size);
    }
    close(fd);
}
