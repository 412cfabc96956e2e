/* exit_check.h: verifies a single node's files before it exits, while memory still has the data. */
#pragma once

#include "src/server/state/server_state.h"

/* Whether this node has data that no other node could give back to it. */
bool exit_check_applies(const struct server *server);
/* Reads the files as a start does, and logs why a start would not get all data from them. Rewrites
 * a corrupt file `node`. It blocks, and the log must be closed or deleted. */
bool exit_check_passes(const struct server *server);
