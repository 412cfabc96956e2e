/* catch_up_log.h: server log lines about nodes that are catching up. */
#pragma once

#include "src/server/state/server_state.h"

/* What was logged last about each node. Starts zeroed. */
struct catch_up_log {
    struct catch_up_logged {
        uint64_t progress_us; /* time of the last progress line, or of the start; 0: no catch-up */
        bool slows_writes, lacks_space;
    } nodes[RAFT_NODES_MAX + 1];
    uint64_t looked_us;
};

/* Call it at the end of each event-loop iteration. */
void catch_up_log_update(struct catch_up_log *logged, const struct server *server);

struct time_left {
    char text[48];
};
/* ", about 12 s left", or empty if that is not known. */
struct time_left catch_up_time_left(const struct catch_up_status *status);

struct catch_up_text {
    char text[128];
};
/* "receiving the snapshot, 4 of 17 MiB, about 12 s left". The phase must not be NONE. */
struct catch_up_text catch_up_describe(const struct catch_up_status *status);
