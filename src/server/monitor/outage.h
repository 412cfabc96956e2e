/* outage.h: explains why a running node cannot serve, for RAFT STATUS and the server log. */
#pragma once

#include "src/server/state/server_state.h"

/* Appends one line without a line feed, or nothing if the node has a leader and no outage. */
void outage_describe(const struct server *server, struct buffer *out);

/* What was logged last. Starts zeroed. */
struct outage_log {
    uint32_t stalled; /* bits 1 << id */
    bool is_sidelined;
};
/* At the end of each event-loop iteration: logs the disks that have stalled or returned. */
void outage_log_update(struct outage_log *logged, const struct server *server);
