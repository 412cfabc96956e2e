/* clock_log.h: lines in the log about clocks: the cluster's wall time has moved, or this machine's
 * clock is wrong. */
#pragma once

#include "src/server/state/server_state.h"

void clock_log_tell(struct server *server);
