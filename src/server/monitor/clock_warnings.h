/* clock_warnings.h: lines in the log about clocks: the cluster's wall time has moved, or this
 * machine's clock is wrong. */
#pragma once

#include "src/server/state/server_state.h"

/* What has been logged so far. Starts zeroed. */
struct clock_warnings {
    bool offset_is_known;
    int64_t offset_ms;
    bool is_wrong;           /* this machine's clock differs from the cluster's wall time */
    uint64_t wrong_since_us; /* 0: the clock is right */
};

void clock_warnings_log(struct clock_warnings *logged, struct server *server);
