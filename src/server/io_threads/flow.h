/* flow.h: limits the bytes of one connection that are between its socket and the event loop.
 *
 * Input: a thread reads only against credit, which the loop renews as it takes the input. Output:
 * the loop hands over only what fits into a window, which moves as the thread sends. All counters
 * are totals since the connection began. No I/O, and each struct belongs to one thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    FLOW_WINDOW_MIN = 64 * 1024,
    FLOW_WINDOW_MAX = 1024 * 1024,
    /* Each read costs this much extra, so that the credit also covers the headers of tiny ones. */
    FLOW_READ_COST = 24,
};

static inline size_t flow_window(uint64_t wanted) {
    if (wanted < FLOW_WINDOW_MIN) return FLOW_WINDOW_MIN;
    return wanted < FLOW_WINDOW_MAX ? (size_t)wanted : FLOW_WINDOW_MAX;
}

/* --- input: the loop and the thread each keep a copy ------------------------------------------ */

struct credit {
    uint64_t used, limit;
};

static inline size_t credit_left(const struct credit *credit) {
    return credit->used < credit->limit ? (size_t)(credit->limit - credit->used) : 0;
}

static inline void credit_use(struct credit *credit, size_t read_bytes) {
    credit->used += read_bytes + FLOW_READ_COST;
}

/* Raises the limit once half of the window is used. Returns true if the thread must be sent it. */
static inline bool credit_renew(struct credit *credit, size_t window) {
    if (credit_left(credit) > window / 2) return false;
    credit->limit = credit->used + window;
    return true;
}

/* --- output: the loop's view ------------------------------------------------------------------ */

struct send_window {
    uint64_t written; /* handed to the thread */
    uint64_t sent;    /* known to be in the socket */
};

static inline size_t send_window_unsent(const struct send_window *output) {
    return (size_t)(output->written - output->sent);
}

static inline size_t send_window_room(const struct send_window *output, size_t window) {
    size_t unsent = send_window_unsent(output);
    return unsent < window ? window - unsent : 0;
}

/* The value of `sent` at which at most `unsent_max` bytes are left. */
static inline uint64_t send_window_target(const struct send_window *output, size_t unsent_max) {
    return output->written > unsent_max ? output->written - unsent_max : 0;
}
