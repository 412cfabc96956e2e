/* file_job.c: see file_job.h. */
#include "src/server/os/file_job.h"

#include "src/server/os/thread.h"

static void *run(void *argument) {
    struct file_job *job = argument;
    job->work(job->context);
    ev_async_send(job->loop, &job->watcher);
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
    job->loop = loop;
    ev_async_init(&job->watcher, on_ended);
    job->watcher.data = job;
    ev_async_start(loop, &job->watcher);
    job->has_thread = thread_start(&job->thread, "hamok-file-job", run, job);
    if (!job->has_thread) (void)run(job);
}

void file_job_finish(struct file_job *job) {
    if (!job->is_running) return;
    if (job->has_thread) pthread_join(job->thread, NULL);
    ev_async_stop(job->loop, &job->watcher);
    job->is_running = false;
    job->done(job->context);
}
