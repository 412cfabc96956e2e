/* repair_log.h: lines in the log about what this node's disk has lost, and that it is there again.
 */
#pragma once

#include "src/server/state/server_state.h"

/* What has been logged so far. Starts zeroed. */
struct repair_log {
    bool losses;         /* the losses found at start-up */
    bool is_damaged;     /* lost entries have not been re-replicated yet */
    bool has_unreadable; /* a part of the log became unreadable at run time */
    uint32_t untold;     /* after a lost vote: the nodes that had not reported their terms */
};

void repair_log_tell(struct repair_log *logged, struct server *server);
