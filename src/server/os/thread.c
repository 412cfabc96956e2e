/* thread.c: see thread.h. */
#include "src/server/os/thread.h"

#include <signal.h>

enum { RELEASED_MAX = 16 };

static pthread_t released[RELEASED_MAX];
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

bool thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument) {
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (int i = 0; i < THREAD_FAULTS; i++)
        sigdelset(&blocked, thread_faults[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    bool started = pthread_create(thread, NULL, run, argument) == 0;
    if (started) (void)pthread_setname_np(*thread, name);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

void thread_release(pthread_t thread) {
    if (released_count == RELEASED_MAX) pthread_join(released[--released_count], NULL);
    released[released_count++] = thread;
    for (unsigned i = released_count; i-- > 0;)
        if (pthread_tryjoin_np(released[i], NULL) == 0) released[i] = released[--released_count];
}

void thread_join_released(void) {
    while (released_count > 0)
        pthread_join(released[--released_count], NULL);
}
