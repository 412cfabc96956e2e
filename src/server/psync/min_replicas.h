/* min_replicas.h: the directive min-replicas-to-write.
 *
 * The replicas of a node are the other members that it can reach, and its own Redis replicas. */
#pragma once

#include "src/server/state/server_state.h"

/* Sets server->lacks_replicas and server->restricts_writes. */
void min_replicas_update(struct server *server);
