/* file_job.h: file system calls on a thread of their own, so that the event loop does not wait for
 * a frozen or hung volume. For work that is rare, or outside the data directory; disk.h has the
 * rest.
 *
 * While a job runs, only its thread may use what `work` reads or writes. */
#pragma once

#include <ev.h>
#include <pthread.h>
#include <stdbool.h>

struct file_job {
    /* Set by the caller. */
    void (*work)(void *context); /* on the job's thread; on the caller's if none can be started */
    void (*done)(void *context); /* afterwards, on the event loop */
    void *context;

    bool is_running; /* until `done` is called */
    bool has_thread;
    pthread_t thread;
    struct ev_loop *loop;
    struct ev_async watcher;
};

void file_job_start(struct file_job *job, struct ev_loop *loop);
/* If the job is running, waits for it and calls `done`. */
void file_job_finish(struct file_job *job);
