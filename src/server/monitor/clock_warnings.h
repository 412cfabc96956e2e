/* clock_warnings.h: lines in the log about clocks: the cluster's wall time has moved, or this
 * machine's clock is wrong. */
#pragma once

#include "src/server/state/server_state.h"

void clock_warnings_log(struct server *server);
