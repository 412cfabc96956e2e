/* greeter.h: the thread that does the handshakes of TLS.
 *
 * One costs 0.3 to 1.5 ms of processor time. A thousand clients that come back after a change of
 * leader would hold the new leader's loop for longer than an election time-out.
 *
 * All functions are called by the loop's thread, and so is `done`, outside of them. */
#pragma once

#include <ev.h>

#include "src/server/net/stream.h"

struct greeter;

struct greeter_handlers {
    void *context;
    /* Takes the stream over. `failure` is NULL, or why the handshake has failed: then there is
     * nothing left to do but to close it. */
    void (*done)(void *context, uint64_t ticket, struct stream stream, const char *failure);
};

/* NULL if there is no thread to be had. */
struct greeter *greeter_create(struct ev_loop *loop, const struct greeter_handlers *handlers);
/* Closes what is under way. NULL is allowed. */
void greeter_destroy(struct greeter *greeter);

/* How many connections it holds. The caller limits that: each one takes a file descriptor. */
uint32_t greeter_count(const struct greeter *greeter);
/* While the caller is short of descriptors, stalled handshakes time out after 0.5 s, not 5 s. */
void greeter_set_crowded(struct greeter *greeter, bool is_crowded);
/* `ticket` comes back with the stream. */
void greeter_take(struct greeter *greeter, struct stream stream, uint64_t ticket);
