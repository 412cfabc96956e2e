/* A background job ends exactly once: with `done` on the loop's thread, or with `release`. */
#include <criterion/criterion.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "src/server/os/file_job.h"

/* pytest marks of this file: threaded */

struct outcome {
    sem_t may_work, released;
    int result; /* not atomic, so that TSan checks the order of the accesses */
    int done_count;
    pthread_t ended_on;
};

struct fixture {
    struct file_job job;
    struct outcome *outcome;
};

static void work(void *context) {
    struct outcome *outcome = ((struct fixture *)context)->outcome;
    sem_wait(&outcome->may_work);
    outcome->result++;
}

static void done(void *context) {
    struct outcome *outcome = ((struct fixture *)context)->outcome;
    outcome->done_count++;
    outcome->ended_on = pthread_self();
}

static void release(void *context) {
    struct outcome *outcome = ((struct fixture *)context)->outcome;
    free(context);
    outcome->ended_on = pthread_self();
    sem_post(&outcome->released);
}

static struct file_job *start(struct outcome *outcome, struct ev_loop *loop) {
    *outcome = (struct outcome){0};
    sem_init(&outcome->may_work, 0, 0);
    sem_init(&outcome->released, 0, 0);
    struct fixture *fixture = malloc(sizeof(*fixture));
    *fixture = (struct fixture){.job = {.work = work, .done = done, .context = fixture},
                                .outcome = outcome};
    file_job_start(&fixture->job, loop);
    return &fixture->job;
}

Test(file_job, completes_on_the_loop_and_can_start_again) {
    struct ev_loop *loop = ev_loop_new(EVFLAG_NOENV);
    struct outcome outcome;
    struct file_job *job = start(&outcome, loop);
    for (int round = 1; round <= 3; round++) {
        if (round > 1) file_job_start(job, loop);
        ev_run(loop, EVRUN_NOWAIT);
        cr_expect(job->is_running);
        sem_post(&outcome.may_work);
        ev_run(loop, 0);
        cr_expect_not(job->is_running);
        cr_expect_eq(outcome.result, round);
        cr_expect_eq(outcome.done_count, round);
        cr_expect(pthread_equal(outcome.ended_on, pthread_self()));
    }
    file_job_abandon(job, release);
    cr_expect_eq(sem_trywait(&outcome.released), 0, "an idle job is released at once");
    ev_loop_destroy(loop);
}

Test(file_job, can_be_polled_without_a_loop) {
    struct outcome outcome;
    struct file_job *job = start(&outcome, NULL);
    file_job_poll(job);
    cr_expect(job->is_running);
    sem_post(&outcome.may_work);
    while (job->is_running) {
        sched_yield();
        file_job_poll(job);
    }
    file_job_poll(job);
    cr_expect_eq(outcome.result, 1);
    cr_expect_eq(outcome.done_count, 1);
    file_job_abandon(job, release);
}

Test(file_job, finish_waits_for_the_work) {
    struct ev_loop *loop = ev_loop_new(EVFLAG_NOENV);
    struct outcome outcome;
    struct file_job *job = start(&outcome, loop);
    sem_post(&outcome.may_work);
    file_job_finish(job);
    cr_expect_eq(outcome.result, 1);
    ev_run(loop, 0);
    cr_expect_eq(outcome.done_count, 1);
    file_job_abandon(job, release);
    ev_loop_destroy(loop);
}

Test(file_job, abandoned_work_outlives_the_loop) {
    struct ev_loop *loop = ev_loop_new(EVFLAG_NOENV);
    struct outcome outcome;
    file_job_abandon(start(&outcome, loop), release);
    ev_run(loop, 0); /* It returns because no watcher is left. */
    ev_loop_destroy(loop);
    cr_expect_neq(sem_trywait(&outcome.released), 0);
    sem_post(&outcome.may_work);
    sem_wait(&outcome.released);
    cr_expect_eq(outcome.result, 1);
    cr_expect_eq(outcome.done_count, 0);
    cr_expect_not(pthread_equal(outcome.ended_on, pthread_self()));
}

/* In every other round the work has ended first. In the rest, the two race. */
Test(file_job, is_released_once_if_it_ends_while_it_is_abandoned) {
    for (int round = 0; round < 200; round++) {
        struct ev_loop *loop = ev_loop_new(EVFLAG_NOENV);
        struct outcome outcome;
        struct file_job *job = start(&outcome, loop);
        sem_post(&outcome.may_work);
        while (round % 2 == 0 && !atomic_load(&job->is_left))
            sched_yield();
        file_job_abandon(job, release);
        ev_run(loop, EVRUN_NOWAIT);
        ev_loop_destroy(loop);
        sem_wait(&outcome.released);
        cr_assert_neq(sem_trywait(&outcome.released), 0);
        cr_assert_eq(outcome.result, 1);
        cr_assert_eq(outcome.done_count, 0);
    }
}
