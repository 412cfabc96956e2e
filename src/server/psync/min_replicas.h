/* min_replicas.h: the directive min-replicas-to-write.
 *
 * The replicas of a node are the other members that it can reach, and its own Redis replicas. */
#pragma once

#include "src/server/state/server_state.h"

/* Call it regularly. Sets server->lacks_replicas, and warns when that begins. Writes go on, because
 * released versions accept them with this directive in the file. */
void min_replicas_update(struct server *server);
