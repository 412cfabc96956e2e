/* after_sync.h: delays a change of a file until the log is synced through the entries that the
 * change reflects. Otherwise a power failure could keep the file and lose the entries
 * (docs/internals/log.md#no-file-is-ahead-of-the-log). */
#pragma once

#include "src/replica/state/replica.h"

struct after_sync { /* A zeroed one has no change waiting. */
    bool is_waiting;
    uint64_t index;
};

/* The change reflects all that is applied now. Nothing new is applied while the log is loading. */
static inline void after_sync_begin(struct after_sync *change, const struct replica *replica) {
    bool is_running = replica_state(replica) == REPLICA_RUNNING;
    *change = (struct after_sync){true, is_running ? replica_applied_index(replica) : 0};
}

/* Call it in each event-loop iteration. Returns true once, when the change may be made. */
static inline bool after_sync_is_due(struct after_sync *change, struct replica *replica) {
    if (!change->is_waiting || !replica_sync_through(replica, change->index)) return false;
    change->is_waiting = false;
    return true;
}
