/* thread.h: a thread of the server's. Signals are the loop's: a thread that is born while they are
 * blocked never gets one, but for its own faults, of which crash.h has something to say. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "base/check.h"

/* The signals of faults: of a thread's own making, so never blocked. */
enum { THREAD_FAULTS = 6 };
extern const int thread_faults[THREAD_FAULTS];

/* Gives threads that start from now on, the allocator's included, a stack of 1 MiB. The default of
 * 8 MiB counts in full against RLIMIT_DATA. */
void thread_limit_stacks(void);

/* `name`: of 15 characters at most. False: there is none. */
bool thread_start(pthread_t *thread, const char *name, void *(*run)(void *),
                  void *argument) MUST_USE;
/* The same with a stack of 128 KiB, because a whole stack counts against RLIMIT_DATA. */
bool thread_start_small(pthread_t *thread, const char *name, void *(*run)(void *),
                        void *argument) MUST_USE;

/* Joins a thread that has done its work, without waiting for it: a thread of idle priority may not
 * get the CPU for its last instructions for a long time. If it has not exited yet, a later call
 * joins it. Event loop only. */
void thread_release(pthread_t thread);
/* Waits for all released threads. Call it before freeing a watcher that they may still signal. */
void thread_join_released(void);

enum thread_state {
    THREAD_RUNNABLE, /* computes, or waits for a CPU */
    THREAD_IN_IO,    /* in uninterruptible sleep: waits for a disk or a frozen file system */
    THREAD_OTHER,    /* sleeps, or its state is unknown */
};
/* A descriptor from which other threads can read the caller's state; -1 without /proc. */
int thread_open_state(void);
enum thread_state thread_read_state(int fd);
