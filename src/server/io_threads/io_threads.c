/* io_threads.c: see io_threads.h. The event loop's half; the threads run io_thread.c. */
#include "src/server/io_threads/io_threads.h"

#include <time.h>

#include "base/memory.h"
#include "src/server/io_threads/io_thread.h"

struct io_threads {
    struct ev_loop *loop;
    struct ev_prepare before_poll;
    uint32_t current;   /* the thread whose events are being taken */
    uint32_t unvisited; /* threads, from `current` on, that may have collected events left */
    uint32_t polling;   /* threads that have not answered io_threads_poll() */
    uint32_t count;
    char padding_1[CACHE_LINE_BYTES];
    struct ev_async waker; /* written by all threads */
    char padding_2[CACHE_LINE_BYTES];
    struct io_thread *at[];
};

/* The wake-up is all that is needed: io_threads_collect() follows every poll. */
static void on_woken(struct ev_loop *loop, struct ev_async *watcher, int events) {
    (void)loop, (void)watcher, (void)events;
}

static void on_before_poll(struct ev_loop *loop, struct ev_prepare *watcher, int events) {
    (void)events;
    struct io_threads *threads = watcher->data;
    io_threads_publish(threads);
    if (threads->unvisited > 0) ev_async_send(loop, &threads->waker);
}

struct io_threads *io_threads_create(struct ev_loop *loop, uint32_t count) {
    if (count == 0) return NULL;
    struct io_threads *threads =
        memory_allocate_zeroed(sizeof(*threads) + count * sizeof(struct io_thread *));
    threads->loop = loop;
    ev_async_init(&threads->waker, on_woken);
    ev_async_start(loop, &threads->waker);
    ev_prepare_init(&threads->before_poll, on_before_poll);
    threads->before_poll.data = threads;
    ev_set_priority(&threads->before_poll, EV_MINPRI);
    ev_prepare_start(loop, &threads->before_poll);
    while (threads->count < count) {
        struct io_thread *thread = io_thread_create(loop, &threads->waker, threads->count + 1);
        if (thread == NULL) break;
        threads->at[threads->count++] = thread;
    }
    if (threads->count > 0) return threads;
    io_threads_destroy(threads);
    return NULL;
}

void io_threads_destroy(struct io_threads *threads) {
    if (threads == NULL) return;
    for (uint32_t i = 0; i < threads->count; i++) {
        struct io_thread *thread = threads->at[i];
        CHECK(thread->connection_count == 0);
        io_thread_stop(thread);
        (void)message_queue_refresh(&thread->events);
        const struct message *message;
        while ((message = message_queue_take(&thread->events)) != NULL)
            if (message->kind == IO_EVENT_CLOSED) memory_release(message->subject);
        io_thread_destroy(thread);
    }
    ev_async_stop(threads->loop, &threads->waker);
    ev_prepare_stop(threads->loop, &threads->before_poll);
    memory_release(threads);
}

uint32_t io_threads_count(const struct io_threads *threads) {
    return threads == NULL ? 0 : threads->count;
}

uint64_t io_threads_memory(const struct io_threads *threads) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < io_threads_count(threads); i++)
        bytes += message_queue_memory(&threads->at[i]->requests) +
                 message_queue_memory(&threads->at[i]->events) + threads->at[i]->backlog_bytes;
    return bytes;
}

void io_threads_publish(struct io_threads *threads) {
    for (uint32_t i = 0; i < threads->count; i++)
        io_thread_publish(threads->at[i]);
}

/* --- events ----------------------------------------------------------------------------------- */

static void go_to_next_thread(struct io_threads *threads) {
    if (++threads->current == threads->count) threads->current = 0;
}

/* If the loop stopped at a thread, the next one comes first, so that none is starved. */
void io_threads_collect(struct io_threads *threads) {
    if (threads->unvisited > 0) go_to_next_thread(threads);
    threads->unvisited = threads->count;
    for (uint32_t i = 0; i < threads->count; i++)
        (void)message_queue_refresh(&threads->at[i]->events);
}

bool io_threads_next(struct io_threads *threads, struct io_event *event) {
    while (threads->unvisited > 0) {
        const struct message *message = message_queue_take(&threads->at[threads->current]->events);
        if (message == NULL) {
            go_to_next_thread(threads);
            threads->unvisited--;
            continue;
        }
        struct io_connection *connection = message->subject;
        if (message->kind == IO_EVENT_CLOSED) {
            memory_release(connection);
        } else if (message->kind == IO_EVENT_POLLED) {
            threads->polling--;
        } else if (connection->owner != NULL) {
            if (message->kind == IO_EVENT_INPUT) credit_use(&connection->credit, message->size);
            *event = (struct io_event){.kind = (enum io_event_kind)message->kind,
                                       .owner = connection->owner,
                                       .input = bytes_of(message->payload, message->size)};
            return true;
        }
    }
    return false;
}

void io_threads_poll(struct io_threads *threads) {
    CHECK(threads->polling == 0);
    threads->polling = threads->count;
    for (uint32_t i = 0; i < threads->count; i++)
        message_queue_push(&threads->at[i]->requests, NULL, IO_REQUEST_POLL, (struct bytes){0});
}

bool io_threads_are_polling(const struct io_threads *threads) {
    return threads->polling > 0;
}

/* --- connections ------------------------------------------------------------------------------ */

static void request(struct io_connection *connection, enum io_request kind, struct bytes payload) {
    message_queue_push(&connection->thread->requests, connection, kind, payload);
}

struct io_connection *io_connection_open(struct io_threads *threads, struct stream stream,
                                         void *owner) {
    struct io_thread *thread = threads->at[0];
    for (uint32_t i = 1; i < threads->count; i++)
        if (threads->at[i]->connection_count < thread->connection_count) thread = threads->at[i];
    thread->connection_count++;
    struct io_connection *connection = memory_allocate_zeroed(sizeof(*connection));
    connection->thread = thread;
    connection->owner = owner;
    connection->socket.stream = stream;
    return connection;
}

void io_connection_close(struct io_connection *connection) {
    connection->owner = NULL;
    connection->thread->connection_count--;
    request(connection, IO_REQUEST_CLOSE, (struct bytes){0});
}

uint32_t io_connection_thread(const struct io_connection *connection) {
    return connection->thread->number;
}

void io_connection_renew_credit(struct io_connection *connection, size_t window) {
    struct credit *credit = &connection->credit;
    if (credit_renew(credit, window))
        request(connection, IO_REQUEST_CREDIT, bytes_of(&credit->limit, sizeof(credit->limit)));
}

/* The socket is readable and a thread never blocks, so the wait lasts one pass of the thread. */
bool io_connection_is_at_end(struct io_connection *connection, uint64_t taken_bytes) {
    enum { RETRY_NS = 10 * 1000 };
    const struct io_socket *socket = &connection->socket;
    io_thread_publish(connection->thread); /* its credit */
    for (;;) {
        bool has_ended = socket->input_ended || socket->has_failed; /* `received` is final then. */
        if (socket->received != taken_bytes) return false;
        if (has_ended) return true;
        if (credit_left(&connection->credit) == 0 || io_thread_is_full(connection->thread))
            return false;
        (void)nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
}

/* `sent` is on a cache line of the thread, so it is read only when the window seems too small.
 * Large output is published at once: the thread sends one piece while the next is copied. */
size_t io_connection_write(struct io_connection *connection, struct bytes output, size_t window) {
    if (send_window_room(&connection->output, window) < output.size)
        connection->output.sent = atomic_load(&connection->socket.sent);
    output = bytes_slice(output, 0, send_window_room(&connection->output, window));
    connection->output.written += output.size;
    for (size_t at = 0; at < output.size; at += MESSAGE_PAYLOAD_MAX) {
        struct bytes piece = bytes_slice(output, at, MESSAGE_PAYLOAD_MAX);
        request(connection, IO_REQUEST_OUTPUT, piece);
        if (piece.size == MESSAGE_PAYLOAD_MAX) io_thread_publish(connection->thread);
    }
    return output.size;
}

size_t io_connection_unsent(const struct io_connection *connection) {
    return (size_t)(connection->output.written - atomic_load(&connection->socket.sent));
}

void io_connection_await(struct io_connection *connection, size_t unsent_max) {
    uint64_t target = send_window_target(&connection->output, unsent_max);
    request(connection, IO_REQUEST_AWAIT, bytes_of(&target, sizeof(target)));
}

void io_connection_shut_down(struct io_connection *connection) {
    request(connection, IO_REQUEST_SHUT_DOWN, (struct bytes){0});
}
