/* thread.c: see thread.h. */
#include "src/server/os/thread.h"

#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"

/* Without a limit: a hung disk can hold any number of them. */
static pthread_t *released;
static unsigned released_count;

const int thread_faults[THREAD_FAULTS] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP};

void thread_limit_stacks(void) {
    enum { STACK_BYTES = 1 << 20 };
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) != 0) return;
    if (pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0)
        (void)pthread_setattr_default_np(&attributes);
    (void)pthread_attr_destroy(&attributes);
}

static bool start_with(const pthread_attr_t *attributes, pthread_t *thread, const char *name,
                       void *(*run)(void *), void *argument) {
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (int i = 0; i < THREAD_FAULTS; i++)
        sigdelset(&blocked, thread_faults[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    bool started = pthread_create(thread, attributes, run, argument) == 0;
    if (started) (void)pthread_setname_np(*thread, name);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

bool thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument) {
    return start_with(NULL, thread, name, run, argument);
}

bool thread_start_small(pthread_t *thread, const char *name, void *(*run)(void *), void *argument) {
    enum { STACK_BYTES = 128 << 10 };
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) != 0) return false;
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    bool started = start_with(&attributes, thread, name, run, argument);
    (void)pthread_attr_destroy(&attributes);
    return started;
}

void thread_release(pthread_t thread) {
    released = memory_resize(released, (released_count + 1) * sizeof(*released));
    released[released_count++] = thread;
    for (unsigned i = released_count; i-- > 0;)
        if (pthread_tryjoin_np(released[i], NULL) == 0) released[i] = released[--released_count];
}

void thread_join_released(void) {
    while (released_count > 0)
        pthread_join(released[--released_count], NULL);
    memory_release(released);
    released = NULL;
}

int thread_open_state(void) {
    return open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC);
}

/* The file reads "id (name) state ...", and the name may contain anything. */
enum thread_state thread_read_state(int fd) {
    char text[64];
    ssize_t size = fd < 0 ? -1 : pread(fd, text, sizeof(text), 0);
    const char *name_end = size > 0 ? memrchr(text, ')', (size_t)size) : NULL;
    if (name_end == NULL || name_end + 2 >= text + size) return THREAD_OTHER;
    return name_end[2] == 'R' ? THREAD_RUNNABLE : name_end[2] == 'D' ? THREAD_IN_IO : THREAD_OTHER;
}
