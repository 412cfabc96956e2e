/* outage.h: explains why a running node cannot serve, for RAFT STATUS and the server log. */
#pragma once

#include "src/server/state/server_state.h"

/* Appends one line without a line feed, or nothing if the node has a leader and no outage. */
void outage_describe(const struct server *server, struct buffer *out);

/* Writes into an empty buffer why the state is not "up", if more is known than its name. */
void outage_describe_state(const struct server *server, struct buffer *out);

/* Whether a quorum works but elects no leader, and this node would campaign with raft-priority 1.
 */
bool outage_is_due_to_priority(const struct server *server);

/* outage_describe() for a fault that only a witness has. Appends nothing on a data node. */
void outage_describe_witness(const struct server *server, struct buffer *out);
/* Whether this witness has needed a snapshot for some time, and no data node can supply it. */
bool outage_lacks_snapshot_source(const struct witness_status *witness);

/* What was logged last. Starts zeroed. */
struct outage_log {
    uint32_t stalled; /* bits 1 << id */
    bool is_sidelined, is_due_to_priority;
    uint64_t old_level_due_us; /* when to log a leader below the floor; 0: there is none */
};
/* At the end of each event-loop iteration: logs the disks that have stalled or returned, an
 * election that raft-priority prevents, and a leader that stays below the floor. */
void outage_log_update(struct outage_log *logged, const struct server *server);
/* Once, when the node has found its files deleted. */
void outage_log_deletion(const struct server *server);
