/* contention.h: lets the WATCH loops of several nodes take turns on a key.
 *
 * The leader's client learns of its success first, and reads without a round trip. Its next EXEC is
 * in the log before a follower's client has read the key, so it would nearly always win. Every node
 * sees in the log whose transactions fail. After a success, a node therefore delays WATCH of that
 * key until each node that failed has succeeded once, or a few commit times have passed.
 *
 * This affects timing only, and is not replicated. Without failures it costs one comparison. */
#pragma once

#include "src/replica/consensus/consensus_internal.h"

/* In the apply: the guard (watches.h) of a transaction from this origin was checked; `hit` is the
 * result of guard_find_hit(). */
void contention_note_guard(struct replica *replica, uint64_t origin, const struct bytes *args,
                           uint32_t count, uint32_t hit);

bool contention_delays_watch(struct replica *replica, const struct request *watch,
                             uint64_t arrived_us);

/* Call this before waiting commands are admitted again. */
static inline void contention_begin_retries(struct replica *replica) {
    replica->contention->retry_us = UINT64_MAX;
}

/* When that is next due. */
static inline uint64_t contention_deadline_us(const struct replica *replica) {
    return replica->paused.count == 0 ? UINT64_MAX : replica->contention->retry_us;
}
