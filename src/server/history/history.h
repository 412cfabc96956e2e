/* history.h: the directive raft-history: keeps old snapshots and log segments for a point-in-time
 * restore (docs/internals/snapshots.md#history).
 *
 * The disk's file thread reports the files that it releases and the space that it needs. A thread
 * of the history's own applies the limits in between. The event loop only exchanges numbers with
 * them, and never waits for either. */
#pragma once

#include "src/server/state/server_state.h"

/* After disk_open(), and before the first disk request. */
struct history *history_create(struct server *server);
/* After disk_close(). NULL is allowed. */
void history_destroy(struct history *history);
/* A replay cannot cross this index, so a snapshot there is kept as long as the log after it. */
void history_pin_snapshot(struct history *history, uint64_t index);

/* Passes on the directives, the log time and the node's need for space. Call it regularly, and
 * before a snapshot begins. */
void history_update(struct history *history);

bool history_is_on(const struct history *history);
/* Whether the files that were kept for a restore (restore_hold.h) are about to be deleted. */
bool history_is_ending_hold(const struct history *history);

/* All zero without a history. A hold has only `bytes` and `held_until_s`. */
struct history_figures {
    uint64_t since_s;      /* the earliest Unix time that can be restored, rounded up */
    uint64_t held_until_s; /* Unix time */
    uint64_t first_index, bytes, gaps;
};
struct history_figures history_figures(const struct history *history);
