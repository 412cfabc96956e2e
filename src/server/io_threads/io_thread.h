/* io_thread.h: what the event loop (io_threads.c) and one I/O thread (io_thread.c) share.
 *
 * Ownership: the loop allocates a connection, and frees it when the thread reports that it is
 * closed. That report is the last message about it in either direction. */
#pragma once

#include <ev.h>
#include <pthread.h>

#include "src/server/io_threads/flow.h"
#include "src/server/io_threads/io_event.h"
#include "src/server/io_threads/message_queue.h"
#include "src/server/net/stream.h"

/* To the thread. A message's subject is the connection. */
enum io_request {
    IO_REQUEST_CREDIT, /* payload: the new limit, a u64 */
    IO_REQUEST_OUTPUT, /* payload: the bytes */
    IO_REQUEST_AWAIT,  /* payload: the value of `sent` to report, a u64 */
    IO_REQUEST_SHUT_DOWN,
    IO_REQUEST_CLOSE,
    IO_REQUEST_POLL, /* has no subject, nor has its answer, IO_EVENT_POLLED */
    IO_REQUEST_STOP, /* has no subject */
};

/* To the loop: enum io_event_kind, and these. */
enum { IO_EVENT_CLOSED = IO_EVENT_SENT + 1, IO_EVENT_POLLED };

/* The thread's part of a connection. The loop reads only the atomic fields. */
struct io_socket {
    struct stream stream;
    struct credit credit;
    struct buffer backlog; /* output that the socket has not taken, from backlog_sent on */
    size_t backlog_sent;
    size_t counted_capacity;   /* of the backlog, in the thread's backlog_bytes */
    uint64_t written;          /* to the stream */
    uint64_t awaited;          /* if is_awaited */
    _Atomic uint64_t sent;     /* to the socket */
    _Atomic uint64_t received; /* from the stream */
    uint32_t polled_events;    /* 0: not in the epoll set */
    bool is_awaited, shuts_down;
    _Atomic bool input_ended, has_failed;
};

struct io_connection {
    struct io_thread *thread;
    void *owner; /* NULL: closed by the loop */
    struct credit credit;
    struct send_window output;
    char padding[CACHE_LINE_BYTES];
    struct io_socket socket;
};

struct io_thread {
    struct message_queue requests, events;
    _Atomic bool is_waiting; /* in epoll_wait(), or about to be */
    char padding_1[CACHE_LINE_BYTES];

    _Atomic uint64_t backlog_bytes; /* allocated, for all of its sockets */
    bool owes_poll;
    pthread_t handle;
    int epoll_fd, wake_fd;
    struct ev_loop *loop;
    struct ev_async *loop_waker;
    char padding_2[CACHE_LINE_BYTES];

    uint32_t number, connection_count; /* the loop's */
};

/* Returns NULL if the system refuses a thread or a descriptor. */
struct io_thread *io_thread_create(struct ev_loop *loop, struct ev_async *loop_waker,
                                   uint32_t number);
/* Publishes the requests, and wakes the thread if it waits. */
void io_thread_publish(struct io_thread *thread);
/* Whether the thread reads nothing until the loop has taken some events. */
bool io_thread_is_full(const struct io_thread *thread);
/* Returns when the thread has carried out all requests and has exited. */
void io_thread_stop(struct io_thread *thread);
void io_thread_destroy(struct io_thread *thread); /* after io_thread_stop() */
