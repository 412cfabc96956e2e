/* tls_worker.c: see tls_worker.h. Greetings go to the thread and come back by two lists under one
 * lock; each belongs to one side at a time. The thread waits in poll(), which remembers nothing of
 * a socket that has gone back: its number may be another one's by then.
 *
 * A connection that sends nothing costs one entry in the poll set and delays no other. Ready
 * connections are served oldest first, a few per poll(), so that in a burst the first clients
 * finish before their own timeouts instead of all clients finishing late. */
#include "src/server/net/tls_worker.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "base/memory.h"
#include "src/server/os/clock.h"
#include "src/server/os/thread.h"

enum { STEPS_PER_POLL = 32 };
static const uint64_t patience_us = 5 * 1000 * 1000, crowded_patience_us = 500 * 1000;

struct greeting {
    struct greeting *next;
    struct stream stream;
    uint64_t ticket;
    uint64_t began_us; /* of its first step, or of its arrival until then */
    bool has_begun;
    short awaits; /* POLLIN or POLLOUT */
    bool has_failed;
    struct buffer reason; /* why, with a zero */
};

struct tls_worker {
    struct tls_worker_handlers handlers;
    struct ev_loop *loop;
    ev_async is_done;
    uint32_t under_way; /* known to the loop alone */
    pthread_t thread;
    int has_work; /* an eventfd that wakes the thread */

    _Atomic bool is_crowded;

    /* The thread's own: `count` greetings, oldest first, and their poll set, then `has_work`. */
    struct greeting **greetings;
    struct pollfd *polled;
    uint32_t count, capacity;

    pthread_mutex_t lock;
    struct greeting *arrived, *finished;
    bool stops;
};

static void put(struct tls_worker *worker, struct greeting **list, struct greeting *greeting) {
    pthread_mutex_lock(&worker->lock);
    greeting->next = *list;
    *list = greeting;
    pthread_mutex_unlock(&worker->lock);
}

static void release(struct greeting *greeting) {
    buffer_clear(&greeting->reason);
    memory_release(greeting);
}

static void wake(struct tls_worker *worker) {
    uint64_t one = 1;
    CHECK(write(worker->has_work, &one, sizeof(one)) == sizeof(one));
}

/* --- the thread --------------------------------------------------------------------------------
 */

static void resize(struct tls_worker *worker, uint32_t capacity) {
    worker->capacity = capacity;
    worker->greetings = memory_resize(worker->greetings, capacity * sizeof(struct greeting *));
    worker->polled = memory_resize(worker->polled, (capacity + 1) * sizeof(struct pollfd));
}

/* False: it is to end. */
static bool take_arrived(struct tls_worker *worker) {
    uint64_t count;
    if (read(worker->has_work, &count, sizeof(count)) < 0) CHECK(errno == EAGAIN);
    pthread_mutex_lock(&worker->lock);
    struct greeting *newest = worker->arrived;
    worker->arrived = NULL;
    bool stops = worker->stops;
    pthread_mutex_unlock(&worker->lock);

    for (const struct greeting *at = newest; at != NULL; at = at->next)
        worker->count++;
    if (worker->count >= worker->capacity) resize(worker, 2 * worker->count + 1);
    for (uint32_t place = worker->count; newest != NULL; newest = newest->next)
        worker->greetings[--place] = newest;
    return !stops;
}

static void finish(struct tls_worker *worker, struct greeting *greeting) {
    if (greeting->has_failed) buffer_append_byte(&greeting->reason, '\0');
    put(worker, &worker->finished, greeting);
    ev_async_send(worker->loop, &worker->is_done);
}

/* True: its handshake is over. */
static bool go_on(struct greeting *greeting) {
    /* Time spent queued behind other handshakes does not count against this one. */
    if (!greeting->has_begun) greeting->began_us = clock_us();
    greeting->has_begun = true;
    enum tls_progress progress = tls_greet(greeting->stream.tls, &greeting->reason);
    greeting->has_failed = progress == TLS_FAILED;
    greeting->awaits = progress == TLS_WANTS_ROOM ? POLLOUT : POLLIN;
    return progress == TLS_DONE || progress == TLS_FAILED;
}

static uint64_t deadline_us(const struct tls_worker *worker, const struct greeting *greeting) {
    return greeting->began_us + (worker->is_crowded ? crowded_patience_us : patience_us);
}

static bool is_late(const struct tls_worker *worker, struct greeting *greeting, uint64_t now_us) {
    if (now_us < deadline_us(worker, greeting)) return false;
    greeting->has_failed = true;
    buffer_append_format(&greeting->reason, "the handshake timed out");
    return true;
}

/* A connection that is ready and has not had its turn never times out. */
static void serve(struct tls_worker *worker) {
    uint64_t polled_us = clock_us();
    uint32_t kept = 0, steps = 0;
    for (uint32_t i = 0; i < worker->count; i++) {
        struct greeting *greeting = worker->greetings[i];
        bool is_ready = worker->polled[i].revents != 0;
        bool is_queued = is_ready && steps++ >= STEPS_PER_POLL;
        if (!is_queued && ((is_ready && go_on(greeting)) || is_late(worker, greeting, polled_us)))
            finish(worker, greeting);
        else
            worker->greetings[kept++] = greeting;
    }
    worker->count = kept;
}

static int time_left_ms(const struct tls_worker *worker) {
    uint64_t now_us = clock_us(), first_us = UINT64_MAX;
    for (uint32_t i = 0; i < worker->count; i++) {
        uint64_t at_us = deadline_us(worker, worker->greetings[i]);
        if (at_us < first_us) first_us = at_us;
    }
    if (first_us == UINT64_MAX) return -1;
    return first_us <= now_us ? 0 : (int)((first_us - now_us) / 1000) + 1;
}

static void *run(void *argument) {
    struct tls_worker *worker = argument;
    while (take_arrived(worker)) {
        struct pollfd *polled = worker->polled;
        for (uint32_t i = 0; i < worker->count; i++)
            polled[i] = (struct pollfd){.fd = worker->greetings[i]->stream.fd,
                                        .events = worker->greetings[i]->awaits};
        polled[worker->count] = (struct pollfd){.fd = worker->has_work, .events = POLLIN};
        if (poll(polled, worker->count + 1, time_left_ms(worker)) >= 0) serve(worker);
    }
    return NULL;
}

/* --- the server's loop -------------------------------------------------------------------------
 */

void tls_worker_collect(struct tls_worker *worker) {
    pthread_mutex_lock(&worker->lock);
    struct greeting *greeting = worker->finished;
    worker->finished = NULL;
    pthread_mutex_unlock(&worker->lock);
    while (greeting != NULL) {
        struct greeting *next = greeting->next;
        worker->under_way--;
        worker->handlers.done(worker->handlers.context, greeting->ticket, greeting->stream,
                              greeting->has_failed ? greeting->reason.data : NULL);
        release(greeting);
        greeting = next;
    }
}

static void on_done(struct ev_loop *loop, ev_async *watcher, int events) {
    (void)loop, (void)events;
    tls_worker_collect(watcher->data);
}

struct tls_worker *tls_worker_create(struct ev_loop *loop,
                                     const struct tls_worker_handlers *handlers) {
    struct tls_worker *worker = memory_allocate_zeroed(sizeof(*worker));
    worker->handlers = *handlers;
    worker->loop = loop;
    worker->has_work = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    pthread_mutex_init(&worker->lock, NULL);
    ev_async_init(&worker->is_done, on_done);
    worker->is_done.data = worker;
    ev_async_start(loop, &worker->is_done);
    if (worker->has_work >= 0 && thread_start(&worker->thread, "greeter", run, worker))
        return worker;
    ev_async_stop(loop, &worker->is_done);
    if (worker->has_work >= 0) close(worker->has_work);
    pthread_mutex_destroy(&worker->lock);
    memory_release(worker);
    return NULL;
}

static void close_all(struct greeting *greeting) {
    while (greeting != NULL) {
        struct greeting *next = greeting->next;
        stream_close(&greeting->stream);
        release(greeting);
        greeting = next;
    }
}

void tls_worker_destroy(struct tls_worker *worker) {
    if (worker == NULL) return;
    pthread_mutex_lock(&worker->lock);
    worker->stops = true;
    pthread_mutex_unlock(&worker->lock);
    wake(worker);
    pthread_join(worker->thread, NULL);
    ev_async_stop(worker->loop, &worker->is_done);
    while (worker->count > 0)
        put(worker, &worker->finished, worker->greetings[--worker->count]);
    close_all(worker->finished);
    memory_release(worker->greetings);
    memory_release(worker->polled);
    close(worker->has_work);
    pthread_mutex_destroy(&worker->lock);
    memory_release(worker);
}

uint32_t tls_worker_count(const struct tls_worker *worker) {
    return worker->under_way;
}

void tls_worker_set_crowded(struct tls_worker *worker, bool is_crowded) {
    bool was_crowded = atomic_exchange(&worker->is_crowded, is_crowded);
    if (is_crowded && !was_crowded) wake(worker);
}

void tls_worker_take(struct tls_worker *worker, struct stream stream, uint64_t ticket) {
    struct greeting *greeting = memory_allocate_zeroed(sizeof(*greeting));
    greeting->stream = stream;
    greeting->ticket = ticket;
    greeting->began_us = clock_us();
    greeting->awaits = tls_is_dialled(stream.tls) ? POLLOUT : POLLIN; /* the dialler sends first */
    worker->under_way++;
    put(worker, &worker->arrived, greeting);
    wake(worker);
}
