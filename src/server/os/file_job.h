/* file_job.h: a blocking call on a thread of its own, so that the event loop does not wait for a
 * hung volume or name server. For work that is rare, or outside the data directory; disk.h has the
 * rest.
 *
 * While a job runs, only its thread may use what `work` reads or writes. All functions are called
 * by the loop's thread. */
#pragma once

#include <ev.h>
#include <pthread.h>
#include <stdbool.h>

struct file_job {
    /* Set by the caller. */
    void (*work)(void *context); /* on the job's thread */
    void (*done)(void *context); /* afterwards, on the event loop; it may free the job */
    /* If no thread can be started, this runs on the caller's, with errno set. NULL: `work` does. */
    void (*fail)(void *context);
    void *context;
    const char *name;     /* of the thread; NULL: hamok-file-job */
    bool has_small_stack; /* for a few system calls: see thread_start_small() */

    bool is_running; /* until `done` is called */
    bool has_thread;
    _Atomic bool is_left; /* by one side; the side that leaves second releases an abandoned job */
    void (*release)(void *context);
    pthread_t thread;
    struct ev_loop *loop;
    struct ev_async watcher;
};

/* `done` is never called from inside this. Without a loop, call file_job_poll(). */
void file_job_start(struct file_job *job, struct ev_loop *loop);
/* Calls `done` if the work has ended. */
void file_job_poll(struct file_job *job);
/* If the job is running, waits for it and calls `done`. */
void file_job_finish(struct file_job *job);
/* Does not wait for the work, and `done` is not called any more. `release` frees the job and its
 * context: at once if no work is under way, and otherwise on the job's thread, which may outlive
 * the loop. */
void file_job_abandon(struct file_job *job, void (*release)(void *context));
