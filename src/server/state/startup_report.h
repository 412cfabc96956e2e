/* startup_report.h: reports a successful start to a daemon's parent and writes the pid file. */
#pragma once

#include "src/server/state/server_state.h"

/* Call this once the checks of the machine, the data directory and the configuration have passed,
 * so that the parent need not wait for other nodes. Later calls do nothing. */
void server_let_parent_go(struct server *server);
