/* greeter.c: see greeter.h. Greetings go to the thread and come back by two lists under one lock;
 * each belongs to one side at a time. The thread waits in poll(), which remembers nothing of a
 * socket that has gone back: its number may be another one's by then.
 *
 * A connection that sends nothing costs one entry in the poll set and delays no other. Ready
 * connections are served oldest first, a few per poll(), so that in a burst the first clients
 * finish before their own timeouts instead of all clients finishing late. */
#include "src/server/net/greeter.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "base/memory.h"
#include "src/server/os/thread.h"
#include "src/server/state/server_state.h"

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

struct greeter {
    struct greeter_handlers handlers;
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

static void put(struct greeter *greeter, struct greeting **list, struct greeting *greeting) {
    pthread_mutex_lock(&greeter->lock);
    greeting->next = *list;
    *list = greeting;
    pthread_mutex_unlock(&greeter->lock);
}

static void release(struct greeting *greeting) {
    buffer_clear(&greeting->reason);
    memory_release(greeting);
}

static void wake(struct greeter *greeter) {
    uint64_t one = 1;
    CHECK(write(greeter->has_work, &one, sizeof(one)) == sizeof(one));
}

/* --- the thread --------------------------------------------------------------------------------
 */

static void resize(struct greeter *greeter, uint32_t capacity) {
    greeter->capacity = capacity;
    greeter->greetings = memory_resize(greeter->greetings, capacity * sizeof(struct greeting *));
    greeter->polled = memory_resize(greeter->polled, (capacity + 1) * sizeof(struct pollfd));
}

/* False: it is to end. */
static bool take_arrived(struct greeter *greeter) {
    uint64_t count;
    if (read(greeter->has_work, &count, sizeof(count)) < 0) CHECK(errno == EAGAIN);
    pthread_mutex_lock(&greeter->lock);
    struct greeting *newest = greeter->arrived;
    greeter->arrived = NULL;
    bool stops = greeter->stops;
    pthread_mutex_unlock(&greeter->lock);

    for (const struct greeting *at = newest; at != NULL; at = at->next)
        greeter->count++;
    if (greeter->count >= greeter->capacity) resize(greeter, 2 * greeter->count + 1);
    for (uint32_t place = greeter->count; newest != NULL; newest = newest->next)
        greeter->greetings[--place] = newest;
    return !stops;
}

static void finish(struct greeter *greeter, struct greeting *greeting) {
    if (greeting->has_failed) buffer_append_byte(&greeting->reason, '\0');
    put(greeter, &greeter->finished, greeting);
    ev_async_send(greeter->loop, &greeter->is_done);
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

static uint64_t deadline_us(const struct greeter *greeter, const struct greeting *greeting) {
    return greeting->began_us + (greeter->is_crowded ? crowded_patience_us : patience_us);
}

static bool is_late(const struct greeter *greeter, struct greeting *greeting, uint64_t now_us) {
    if (now_us < deadline_us(greeter, greeting)) return false;
    greeting->has_failed = true;
    buffer_append_format(&greeting->reason, "the handshake took too long");
    return true;
}

/* A connection that is ready and has not had its turn never times out. */
static void serve(struct greeter *greeter) {
    uint64_t polled_us = clock_us();
    uint32_t kept = 0, steps = 0;
    for (uint32_t i = 0; i < greeter->count; i++) {
        struct greeting *greeting = greeter->greetings[i];
        bool is_ready = greeter->polled[i].revents != 0;
        bool is_queued = is_ready && steps++ >= STEPS_PER_POLL;
        if (!is_queued && ((is_ready && go_on(greeting)) || is_late(greeter, greeting, polled_us)))
            finish(greeter, greeting);
        else
            greeter->greetings[kept++] = greeting;
    }
    greeter->count = kept;
}

static int time_left_ms(const struct greeter *greeter) {
    uint64_t now_us = clock_us(), first_us = UINT64_MAX;
    for (uint32_t i = 0; i < greeter->count; i++) {
        uint64_t at_us = deadline_us(greeter, greeter->greetings[i]);
        if (at_us < first_us) first_us = at_us;
    }
    if (first_us == UINT64_MAX) return -1;
    return first_us <= now_us ? 0 : (int)((first_us - now_us) / 1000) + 1;
}

static void *run(void *argument) {
    struct greeter *greeter = argument;
    while (take_arrived(greeter)) {
        struct pollfd *polled = greeter->polled;
        for (uint32_t i = 0; i < greeter->count; i++)
            polled[i] = (struct pollfd){.fd = greeter->greetings[i]->stream.fd,
                                        .events = greeter->greetings[i]->awaits};
        polled[greeter->count] = (struct pollfd){.fd = greeter->has_work, .events = POLLIN};
        if (poll(polled, greeter->count + 1, time_left_ms(greeter)) >= 0) serve(greeter);
    }
    return NULL;
}

/* --- the server's loop -------------------------------------------------------------------------
 */

static void on_done(struct ev_loop *loop, ev_async *watcher, int events) {
    (void)loop, (void)events;
    struct greeter *greeter = watcher->data;
    pthread_mutex_lock(&greeter->lock);
    struct greeting *greeting = greeter->finished;
    greeter->finished = NULL;
    pthread_mutex_unlock(&greeter->lock);
    while (greeting != NULL) {
        struct greeting *next = greeting->next;
        greeter->under_way--;
        greeter->handlers.done(greeter->handlers.context, greeting->ticket, greeting->stream,
                               greeting->has_failed ? greeting->reason.data : NULL);
        release(greeting);
        greeting = next;
    }
}

struct greeter *greeter_create(struct ev_loop *loop, const struct greeter_handlers *handlers) {
    struct greeter *greeter = memory_allocate_zeroed(sizeof(*greeter));
    greeter->handlers = *handlers;
    greeter->loop = loop;
    greeter->has_work = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    pthread_mutex_init(&greeter->lock, NULL);
    ev_async_init(&greeter->is_done, on_done);
    greeter->is_done.data = greeter;
    ev_async_start(loop, &greeter->is_done);
    if (greeter->has_work >= 0 && thread_start(&greeter->thread, "greeter", run, greeter))
        return greeter;
    ev_async_stop(loop, &greeter->is_done);
    if (greeter->has_work >= 0) close(greeter->has_work);
    pthread_mutex_destroy(&greeter->lock);
    memory_release(greeter);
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

void greeter_destroy(struct greeter *greeter) {
    if (greeter == NULL) return;
    pthread_mutex_lock(&greeter->lock);
    greeter->stops = true;
    pthread_mutex_unlock(&greeter->lock);
    wake(greeter);
    pthread_join(greeter->thread, NULL);
    ev_async_stop(greeter->loop, &greeter->is_done);
    while (greeter->count > 0)
        put(greeter, &greeter->finished, greeter->greetings[--greeter->count]);
    close_all(greeter->finished);
    memory_release(greeter->greetings);
    memory_release(greeter->polled);
    close(greeter->has_work);
    pthread_mutex_destroy(&greeter->lock);
    memory_release(greeter);
}

uint32_t greeter_count(const struct greeter *greeter) {
    return greeter->under_way;
}

void greeter_set_crowded(struct greeter *greeter, bool is_crowded) {
    bool was_crowded = atomic_exchange(&greeter->is_crowded, is_crowded);
    if (is_crowded && !was_crowded) wake(greeter);
}

void greeter_take(struct greeter *greeter, struct stream stream, uint64_t ticket) {
    struct greeting *greeting = memory_allocate_zeroed(sizeof(*greeting));
    greeting->stream = stream;
    greeting->ticket = ticket;
    greeting->began_us = clock_us();
    greeting->awaits = tls_is_dialled(stream.tls) ? POLLOUT : POLLIN; /* the dialler sends first */
    greeter->under_way++;
    put(greeter, &greeter->arrived, greeting);
    wake(greeter);
}
