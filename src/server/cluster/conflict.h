/* conflict.h: keeps a node from serving while it is a second cluster beside the intended one. See
 * docs/internals/membership.md#conflicting-clusters.
 *
 * Only clients are affected. The node stays in its Raft group, and admits new members. */
#pragma once

#include "src/server/state/server_state.h"

/* Once the data directory is final. */
void conflict_begin(struct server *server);
/* At the beginning of each event-loop iteration. If the node has stood still for long enough to be
 * given up, commands wait for another check. */
void conflict_note_gap(struct server *server, uint64_t previous_turn_us);
/* At the end of each event-loop iteration. Returns whether waiting commands may go on now. */
bool conflict_tend(struct server *server);
/* Whether this command waits for the first check, or is refused in a conflict. */
bool conflict_concerns(const struct command *command);

/* The conflict and its remedy, or an empty text. Lent. */
const char *conflict_text(const struct server *server);

static inline bool conflict_exists(const struct server *server) {
    return server->conflict.phase == CONFLICT_FOUND;
}
