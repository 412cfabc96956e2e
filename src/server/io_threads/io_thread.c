/* io_thread.c: see io_thread.h. The thread alternates between the loop's requests and its sockets.
 * It touches no server state, writes no log line and does not use the slab allocator. */
#include "src/server/io_threads/io_thread.h"

#include <errno.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <time.h>

#include "base/memory.h"
#include "src/server/os/thread.h"

enum { POLL_EVENTS_MAX = 256 };

/* Credit limits the input of each connection, and this the input of all while the loop is busy. */
enum { EVENTS_BYTES_MAX = 4 << 20, EVENTS_FULL_WAIT_NS = 200 * 1000 };

static void report(struct io_thread *thread, struct io_connection *connection, uint32_t kind) {
    message_queue_push(&thread->events, connection, kind, (struct bytes){0});
}

static void fail(struct io_thread *thread, struct io_connection *connection) {
    struct io_socket *socket = &connection->socket;
    if (socket->has_failed) return;
    socket->has_failed = true;
    buffer_clear(&socket->backlog);
    socket->backlog_sent = 0;
    report(thread, connection, IO_EVENT_FAILED);
}

/* --- input ------------------------------------------------------------------------------------ */

static bool may_read(const struct io_socket *socket) {
    return !socket->has_failed && !socket->input_ended && credit_left(&socket->credit) > 0;
}

/* Reads once, and then whatever a TLS stream has read ahead, because no poll reports that. */
static void read_input(struct io_thread *thread, struct io_connection *connection) {
    struct io_socket *socket = &connection->socket;
    while (may_read(socket)) {
        size_t size = credit_left(&socket->credit);
        if (size > MESSAGE_PAYLOAD_MAX) size = MESSAGE_PAYLOAD_MAX;
        char *room = message_queue_reserve(&thread->events, size);
        ssize_t count = stream_read(&socket->stream, room, size);
        if (count < 0) {
            if (errno != EAGAIN && errno != EINTR) fail(thread, connection);
            return;
        }
        if (count == 0) {
            socket->input_ended = true;
            report(thread, connection, IO_EVENT_END);
            return;
        }
        credit_use(&socket->credit, (size_t)count);
        atomic_store_explicit(&socket->received, socket->received + (uint64_t)count,
                              memory_order_release);
        message_queue_commit(&thread->events, connection, IO_EVENT_INPUT, (size_t)count);
        if (!stream_has_input(&socket->stream)) return;
    }
}

/* --- output ----------------------------------------------------------------------------------- */

static bool has_unsent(const struct io_socket *socket) {
    return !socket->has_failed && (socket->backlog.size > 0 || stream_is_unsent(&socket->stream));
}

/* Returns the number of bytes that the stream took. */
static size_t write_once(struct io_thread *thread, struct io_connection *connection,
                         struct bytes output) {
    struct io_socket *socket = &connection->socket;
    ssize_t count = stream_write(&socket->stream, output.data, output.size);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return 0;
    if (count < 0 || (count == 0 && output.size > 0)) {
        fail(thread, connection);
        return 0;
    }
    socket->written += (uint64_t)count;
    /* While TLS keeps a part of a record, the last byte does not count as sent. */
    bool is_partial = stream_is_unsent(&socket->stream);
    if (count > 0 || !is_partial)
        atomic_store_explicit(&socket->sent, socket->written - is_partial, memory_order_release);
    return (size_t)count;
}

static void write_output(struct io_thread *thread, struct io_connection *connection,
                         struct bytes output) {
    struct io_socket *socket = &connection->socket;
    if (socket->has_failed) return;
    size_t count = has_unsent(socket) ? 0 : write_once(thread, connection, output);
    if (count < output.size && !socket->has_failed)
        buffer_append_bytes(&socket->backlog, bytes_slice(output, count, SIZE_MAX));
}

static void write_backlog(struct io_thread *thread, struct io_connection *connection) {
    struct io_socket *socket = &connection->socket;
    struct buffer *backlog = &socket->backlog;
    if (!has_unsent(socket)) return;
    struct bytes rest = bytes_slice(buffer_bytes(backlog), socket->backlog_sent, SIZE_MAX);
    size_t count = write_once(thread, connection, rest);
    socket->backlog_sent += count;
    if (socket->backlog_sent == backlog->size) {
        buffer_clear(backlog);
        socket->backlog_sent = 0;
    } else if (socket->backlog_sent > backlog->size / 2) {
        buffer_consume(backlog, socket->backlog_sent);
        socket->backlog_sent = 0;
    }
}

/* --- a connection's state --------------------------------------------------------------------- */

/* A socket without wanted events leaves the set, because epoll always reports a hang-up. */
static bool poll_for(struct io_thread *thread, struct io_connection *connection, uint32_t events) {
    struct io_socket *socket = &connection->socket;
    if (LIKELY(events == socket->polled_events)) return true;
    int operation = socket->polled_events == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;
    if (events == 0) operation = EPOLL_CTL_DEL;
    struct epoll_event event = {.events = events, .data.ptr = connection};
    if (epoll_ctl(thread->epoll_fd, operation, socket->stream.fd, &event) != 0) return false;
    socket->polled_events = events;
    return true;
}

static void count_backlog(struct io_thread *thread, struct io_socket *socket) {
    if (LIKELY(socket->counted_capacity == socket->backlog.capacity)) return;
    thread->backlog_bytes +=
        memory_round_up(socket->backlog.capacity) - memory_round_up(socket->counted_capacity);
    socket->counted_capacity = socket->backlog.capacity;
}

/* After every change to a connection. */
static void update(struct io_thread *thread, struct io_connection *connection) {
    struct io_socket *socket = &connection->socket;
    count_backlog(thread, socket);
    if (UNLIKELY(socket->shuts_down) && !has_unsent(socket)) {
        socket->shuts_down = false;
        socket->input_ended = true;
        stream_shut_down(&socket->stream);
    }
    if (UNLIKELY(socket->is_awaited) && socket->sent >= socket->awaited) {
        socket->is_awaited = false;
        report(thread, connection, IO_EVENT_SENT);
    }
    uint32_t events = (may_read(socket) ? EPOLLIN : 0) | (has_unsent(socket) ? EPOLLOUT : 0);
    if (poll_for(thread, connection, events)) return;
    fail(thread, connection);
    CHECK(poll_for(thread, connection, 0));
}

static void close_socket(struct io_thread *thread, struct io_connection *connection) {
    write_backlog(thread, connection);
    CHECK(poll_for(thread, connection, 0));
    buffer_clear(&connection->socket.backlog);
    count_backlog(thread, &connection->socket);
    stream_close(&connection->socket.stream);
    report(thread, connection, IO_EVENT_CLOSED);
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Returns false if the thread is to exit. */
static bool carry_out(struct io_thread *thread, const struct message *request) {
    struct io_connection *connection = request->subject;
    switch ((enum io_request)request->kind) {
    case IO_REQUEST_CREDIT:
        connection->socket.credit.limit = load_u64(request->payload);
        if (stream_has_input(&connection->socket.stream)) read_input(thread, connection);
        break;
    case IO_REQUEST_OUTPUT:
        write_output(thread, connection, bytes_of(request->payload, request->size));
        break;
    case IO_REQUEST_AWAIT:
        connection->socket.awaited = load_u64(request->payload);
        connection->socket.is_awaited = true;
        break;
    case IO_REQUEST_SHUT_DOWN:
        connection->socket.shuts_down = true;
        break;
    case IO_REQUEST_CLOSE:
        close_socket(thread, connection);
        return true;
    case IO_REQUEST_POLL:
        thread->owes_poll = true;
        return true;
    case IO_REQUEST_STOP:
        return false;
    }
    update(thread, connection);
    return true;
}

static bool carry_out_requests(struct io_thread *thread) {
    if (!message_queue_refresh(&thread->requests)) return true;
    const struct message *request;
    while ((request = message_queue_take(&thread->requests)) != NULL)
        if (!carry_out(thread, request)) return false;
    return true;
}

bool io_thread_is_full(const struct io_thread *thread) {
    return message_queue_memory(&thread->events) > EVENTS_BYTES_MAX;
}

/* The thread sets is_waiting and then looks at the queue. The loop publishes and then looks at
 * is_waiting. So at least one of them sees the other, and no request is left waiting. */
static void serve_sockets(struct io_thread *thread) {
    struct epoll_event events[POLL_EVENTS_MAX];
    if (io_thread_is_full(thread)) {
        (void)nanosleep(&(struct timespec){.tv_nsec = EVENTS_FULL_WAIT_NS}, NULL);
        return;
    }
    atomic_store(&thread->is_waiting, true);
    int timeout_ms = message_queue_refresh(&thread->requests) || thread->owes_poll ? 0 : -1;
    int count = epoll_wait(thread->epoll_fd, events, POLL_EVENTS_MAX, timeout_ms);
    atomic_store(&thread->is_waiting, false);
    for (int i = 0; i < count && !io_thread_is_full(thread); i++) {
        struct io_connection *connection = events[i].data.ptr;
        if (connection == NULL) continue; /* wake_fd */
        if (events[i].events != EPOLLOUT) read_input(thread, connection);
        if (events[i].events != EPOLLIN) write_backlog(thread, connection);
        update(thread, connection);
    }
    if (!thread->owes_poll || count < 0) return;
    thread->owes_poll = false;
    report(thread, NULL, IO_EVENT_POLLED);
}

static void publish_events(struct io_thread *thread) {
    if (message_queue_publish(&thread->events)) ev_async_send(thread->loop, thread->loop_waker);
}

static void *run(void *argument) {
    struct io_thread *thread = argument;
    while (carry_out_requests(thread)) {
        publish_events(thread);
        serve_sockets(thread);
        publish_events(thread);
    }
    publish_events(thread);
    return NULL;
}

/* --- called by the event loop ----------------------------------------------------------------- */

struct io_thread *io_thread_create(struct ev_loop *loop, struct ev_async *loop_waker,
                                   uint32_t number) {
    struct io_thread *thread = memory_allocate_zeroed(sizeof(*thread));
    message_queue_init(&thread->requests);
    message_queue_init(&thread->events);
    thread->loop = loop;
    thread->loop_waker = loop_waker;
    thread->number = number;
    thread->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    thread->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    /* Edge-triggered, so that the counter never has to be read. */
    struct epoll_event wake = {.events = EPOLLIN | EPOLLET};
    char name[16];
    snprintf(name, sizeof(name), "io-%u", number);
    if (thread->epoll_fd >= 0 && thread->wake_fd >= 0 &&
        epoll_ctl(thread->epoll_fd, EPOLL_CTL_ADD, thread->wake_fd, &wake) == 0 &&
        thread_start(&thread->handle, name, run, thread))
        return thread;
    io_thread_destroy(thread);
    return NULL;
}

void io_thread_publish(struct io_thread *thread) {
    if (message_queue_publish(&thread->requests) && atomic_exchange(&thread->is_waiting, false))
        CHECK(eventfd_write(thread->wake_fd, 1) == 0);
}

void io_thread_stop(struct io_thread *thread) {
    message_queue_push(&thread->requests, NULL, IO_REQUEST_STOP, (struct bytes){0});
    io_thread_publish(thread);
    pthread_join(thread->handle, NULL);
}

void io_thread_destroy(struct io_thread *thread) {
    if (thread->epoll_fd >= 0) close(thread->epoll_fd);
    if (thread->wake_fd >= 0) close(thread->wake_fd);
    message_queue_clear(&thread->requests);
    message_queue_clear(&thread->events);
    memory_release(thread);
}
