/* file_job.c: see file_job.h. */
#include "src/server/os/file_job.h"

#include <errno.h>
#include <stdatomic.h>

#include "src/server/os/thread.h"

static void end_work(struct file_job *job) {
    if (atomic_exchange(&job->is_left, true))
        job->release(job->context);
    else if (job->loop != NULL)
        ev_async_send(job->loop, &job->watcher);
}

static void *run(void *argument) {
    struct file_job *job = argument;
    job->work(job->context);
    end_work(job);
    return NULL;
}

static void on_ended(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop;
    (void)events;
    file_job_finish(watcher->data);
}

void file_job_start(struct file_job *job, struct ev_loop *loop) {
    CHECK(!job->is_running);
    job->is_running = true;
    atomic_store(&job->is_left, false);
    job->loop = loop;
    ev_async_init(&job->watcher, on_ended);
    job->watcher.data = job;
    if (loop != NULL) ev_async_start(loop, &job->watcher);
    job->has_thread = (job->has_small_stack ? thread_start_small : thread_start)(
        &job->thread, job->name != NULL ? job->name : "hamok-file-job", run, job);
    if (job->has_thread) return;
    errno = EAGAIN;
    (job->fail != NULL ? job->fail : job->work)(job->context);
    end_work(job);
}

void file_job_poll(struct file_job *job) {
    if (atomic_load(&job->is_left)) file_job_finish(job);
}

void file_job_finish(struct file_job *job) {
    if (!job->is_running) return;
    if (job->has_thread) pthread_join(job->thread, NULL);
    if (job->loop != NULL) ev_async_stop(job->loop, &job->watcher);
    job->is_running = false;
    job->done(job->context);
}

void file_job_abandon(struct file_job *job, void (*release)(void *context)) {
    if (job->is_running) {
        pthread_t thread = job->thread; /* After the exchange, the job may be freed at any time. */
        if (job->loop != NULL) ev_async_stop(job->loop, &job->watcher);
        job->release = release;
        if (!atomic_exchange(&job->is_left, true)) {
            pthread_detach(thread);
            return;
        }
        if (job->has_thread) pthread_join(thread, NULL); /* It only has to wake the loop. */
    }
    release(job->context);
}
