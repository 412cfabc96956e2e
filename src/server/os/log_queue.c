/* log_queue.c: see log_queue.h. */
#include "src/server/os/log_queue.h"

#include <errno.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/os/thread.h"

enum {
    QUEUE_BYTES_MAX = 1 << 20,
    STEP_NS = 10 * 1000 * 1000,
    BLOCKED_STEPS = 5,
    FLUSH_STEPS = 300,
};

struct queued_line {
    struct queued_line *next;
    struct log_entry entry;
};

/* The lock is never held during a write. */
static struct {
    struct log_output output;
    pthread_t thread;
    _Atomic bool has_thread;
    _Atomic int thread_state; /* thread_open_state() */
    _Atomic uint64_t added, written;
    pthread_mutex_t lock;
    pthread_cond_t has_work, has_written;
    struct queued_line *first, *last;
    size_t bytes;
    uint64_t dropped;
    bool is_blocked; /* until the queue is empty again */
    bool ends;
} queue = {.thread_state = -1,
           .lock = PTHREAD_MUTEX_INITIALIZER,
           .has_work = PTHREAD_COND_INITIALIZER,
           .has_written = PTHREAD_COND_INITIALIZER};

/* --- the thread ------------------------------------------------------------------------------ */

static void report_loss(void) {
    uint64_t dropped = queue.dropped;
    queue.dropped = 0;
    pthread_mutex_unlock(&queue.lock);
    queue.output.report_loss(queue.output.log, dropped);
    pthread_mutex_lock(&queue.lock);
}

static void write_first(void) {
    struct queued_line *line = queue.first;
    pthread_mutex_unlock(&queue.lock);
    queue.output.write(queue.output.log, &line->entry);
    pthread_mutex_lock(&queue.lock);
    queue.first = line->next;
    queue.bytes -= line->entry.text.capacity;
    buffer_clear(&line->entry.text);
    memory_release(line);
    if (queue.first == NULL && queue.dropped > 0) report_loss();
    if (queue.first == NULL) queue.is_blocked = false;
    queue.written++;
}

static void *run(void *argument) {
    (void)argument;
    queue.thread_state = thread_open_state();
    pthread_mutex_lock(&queue.lock);
    while (!queue.ends) {
        if (queue.first == NULL) {
            pthread_cond_wait(&queue.has_work, &queue.lock);
        } else {
            write_first();
            pthread_cond_broadcast(&queue.has_written);
        }
    }
    pthread_mutex_unlock(&queue.lock);
    return NULL;
}

void log_queue_start(struct log_output output) {
    queue.output = output;
    queue.has_thread = thread_start(&queue.thread, "hamok-logfile", run, NULL);
}

/* --- its callers ----------------------------------------------------------------------------- */

/* Time in which the thread only waits for a CPU does not count. */
static void await_written(uint64_t count) {
    for (unsigned steps = 0; queue.written < count && !queue.is_blocked;) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += (until.tv_nsec + STEP_NS) / 1000000000;
        until.tv_nsec = (until.tv_nsec + STEP_NS) % 1000000000;
        int result =
            pthread_cond_clockwait(&queue.has_written, &queue.lock, CLOCK_MONOTONIC, &until);
        if (result != ETIMEDOUT || queue.written >= count) continue;
        steps += thread_read_state(queue.thread_state) != THREAD_RUNNABLE;
        if (steps == BLOCKED_STEPS) queue.is_blocked = true;
    }
}

static void append(struct log_entry *entry) {
    struct queued_line *line = memory_allocate(sizeof(*line));
    *line = (struct queued_line){.entry = *entry};
    entry->text = (struct buffer){0};
    if (queue.first == NULL)
        queue.first = line;
    else
        queue.last->next = line;
    queue.last = line;
    queue.bytes += line->entry.text.capacity;
    pthread_cond_signal(&queue.has_work);
}

bool log_queue_add(struct log_entry *entry) {
    if (!queue.has_thread) return false;
    pthread_mutex_lock(&queue.lock);
    /* After one line is dropped, all are until the report, so that it marks the gap. */
    if (queue.is_blocked && (queue.dropped > 0 || queue.bytes >= QUEUE_BYTES_MAX)) {
        queue.dropped++;
    } else {
        append(entry);
        await_written(++queue.added);
    }
    pthread_mutex_unlock(&queue.lock);
    return true;
}

bool log_queue_flush(void) {
    for (int step = 0; queue.written != queue.added && step < FLUSH_STEPS; step++)
        nanosleep(&(struct timespec){.tv_nsec = STEP_NS}, NULL);
    return queue.written == queue.added;
}

bool log_queue_stop(void) {
    if (!queue.has_thread) return true;
    if (!log_queue_flush()) return false;
    pthread_mutex_lock(&queue.lock);
    queue.ends = true;
    pthread_cond_signal(&queue.has_work);
    pthread_mutex_unlock(&queue.lock);
    pthread_join(queue.thread, NULL);
    if (queue.thread_state >= 0) close(queue.thread_state);
    queue.has_thread = false;
    return true;
}
