/* tls_worker.h: the thread that does the handshakes of TLS.
 *
 * One costs 0.3 to 1.5 ms of processor time. A thousand clients that come back after a change of
 * leader would hold the new leader's loop for longer than an election time-out.
 *
 * All functions are called by the loop's thread, and so is `done`, outside of them. */
#pragma once

#include <ev.h>

#include "src/server/net/stream.h"

struct tls_worker;

struct tls_worker_handlers {
    void *context;
    /* Takes the stream over. `failure` is NULL, or why the handshake has failed: then there is
     * nothing left to do but to close it. */
    void (*done)(void *context, uint64_t ticket, struct stream stream, const char *failure);
};

/* NULL if there is no thread to be had. */
struct tls_worker *tls_worker_create(struct ev_loop *loop,
                                     const struct tls_worker_handlers *handlers);
/* Closes what is under way. NULL is allowed. */
void tls_worker_destroy(struct tls_worker *worker);

/* How many connections it holds. The caller limits that: each one takes a file descriptor. */
uint32_t tls_worker_count(const struct tls_worker *worker);
/* While the caller is short of descriptors, stalled handshakes time out after 0.5 s, not 5 s. */
void tls_worker_set_crowded(struct tls_worker *worker, bool is_crowded);
/* `ticket` comes back with the stream. */
void tls_worker_take(struct tls_worker *worker, struct stream stream, uint64_t ticket);
/* Calls `done` now for the handshakes that have ended, as the event loop does by itself. */
void tls_worker_collect(struct tls_worker *worker);
