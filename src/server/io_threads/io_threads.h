/* io_threads.h: the event loop's interface to the threads that read and write client sockets.
 *
 * To the loop, a connection behaves like a socket with one more buffer in each direction. All
 * functions here are for the loop's thread. docs/internals/server.md describes the design. */
#pragma once

#include <ev.h>

#include "src/server/io_threads/flow.h"
#include "src/server/io_threads/io_event.h"
#include "src/server/net/stream.h"

enum { IO_THREAD_DESCRIPTORS = 2 }; /* of each thread, besides its sockets */

struct io_threads;
struct io_connection;

/* Starts as many of `count` threads as the system allows. Returns NULL if that is none. */
struct io_threads *io_threads_create(struct ev_loop *loop, uint32_t count);
/* Requires that all connections were closed. Waits until their sockets are. NULL is allowed. */
void io_threads_destroy(struct io_threads *threads);
uint32_t io_threads_count(const struct io_threads *threads); /* 0 for NULL */
/* The bytes of all queues and of the output that sockets have not taken; 0 for NULL. */
uint64_t io_threads_memory(const struct io_threads *threads);

/* Lets the threads see the calls made since the last time. Runs by itself before each poll. */
void io_threads_publish(struct io_threads *threads);

/* --- events ----------------------------------------------------------------------------------- */

/* Collects the events that have arrived. Call it after each poll, which an event interrupts. */
void io_threads_collect(struct io_threads *threads);
/* Takes the next collected event. Those of one thread keep their order. If events are left when
 * the loop polls, the poll does not wait. */
bool io_threads_next(struct io_threads *threads, struct io_event *event);

/* Makes each thread read its readable sockets. They count as polling until the resulting events
 * are taken, and must not be asked again before. */
void io_threads_poll(struct io_threads *threads);
bool io_threads_are_polling(const struct io_threads *threads);

/* --- connections ------------------------------------------------------------------------------ */

/* Gives the stream to the thread with the fewest connections, which reads nothing before the first
 * credit. The caller may still query the descriptor until it closes the connection. */
struct io_connection *io_connection_open(struct io_threads *threads, struct stream stream,
                                         void *owner);
/* No further event names the owner. Output that the socket does not take at once is discarded. */
void io_connection_close(struct io_connection *connection);
uint32_t io_connection_thread(const struct io_connection *connection); /* from 1 */

/* Lets the thread read up to `window` bytes beyond the input that was taken. */
void io_connection_renew_credit(struct io_connection *connection, size_t window);
/* Whether the stream ends after the `taken_bytes` that the caller has got. Requires that the other
 * side has hung up, and waits for the thread's next read. False if flow control prevents that. */
bool io_connection_is_at_end(struct io_connection *connection, uint64_t taken_bytes);

/* Copies as much as keeps the unsent bytes within `window`, and returns how much that was. */
size_t io_connection_write(struct io_connection *connection, struct bytes output, size_t window);
/* The bytes that were written and are not in the socket yet. */
size_t io_connection_unsent(const struct io_connection *connection);
/* Requests one IO_EVENT_SENT when at most `unsent_max` of the bytes written so far are unsent. */
void io_connection_await(struct io_connection *connection, size_t unsent_max);
/* Ends the stream after the bytes written so far. Nothing may be written afterwards. */
void io_connection_shut_down(struct io_connection *connection);
