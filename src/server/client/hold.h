/* hold.h: decides when the replies to a pipeline's first reads wait for the reply to its write, so
 * that the pipeline costs one send instead of two. On the standalone port, the replies of one shard
 * likewise wait for those of the next.
 *
 * Holding only delays output, and is limited in size and time. Except on the standalone port, it
 * ends as soon as there is more output. While replies keep taking longer than the time limit,
 * nothing is held.
 *
 * No I/O and no clock: client.c sends the output and runs the timer. */
#pragma once

#include "src/replica/state/session.h"

enum {
    HOLD_BYTES_MAX = 16 * 1024,
    HOLD_US = 2000,
    HOLD_TIMEOUTS_MAX = 8, /* in a row; then holding pauses */
    HOLD_PAUSE_US = 500 * 1000,
};

/* Part of a client. A zeroed one holds nothing. */
struct hold {
    struct session *session; /* NULL: nothing is held */
    size_t size;             /* at the front of the session's output */
    uint64_t until_us;
    struct hold *next, *previous;
};

/* All active holds, oldest first. */
struct holds {
    struct hold *first, *last;
    uint32_t timeouts; /* since a write was last answered in time */
    uint64_t paused_until_us;
};

static inline bool hold_is_active(const struct hold *hold) {
    return hold->session != NULL;
}

/* After input was run for a session that had no output and nothing pending before. If this is true,
 * hold_begin() also applies to its later output, until more input arrives. */
bool hold_may_follow(const struct session *session);
/* Likewise after such input. Returns true if its output is now held. */
bool hold_begin(struct holds *holds, struct hold *hold, struct session *session, uint64_t now_us);
/* Before output is sent. Returns true if it has to wait; otherwise the hold has ended. Requires an
 * active hold. */
bool hold_continues(struct holds *holds, struct hold *hold, uint64_t now_us);
/* Requires an active hold. */
void hold_end(struct holds *holds, struct hold *hold);

/* Ends the oldest hold if its time is up, and returns its session; or returns NULL. */
struct session *holds_take_expired(struct holds *holds, uint64_t now_us);
