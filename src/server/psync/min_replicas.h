/* min_replicas.h: the directive min-replicas-to-write.
 *
 * The replicas of a node are the other members that it can reach, and its own Redis replicas. With
 * too few, it only warns: a write needs a majority anyway, and a rolling restart must not be an
 * outage. But runbooks fence a node with CONFIG SET and a value such as 99. So the node refuses its
 * clients' writes if that command has set a value that would not be met with all members up. */
#pragma once

#include "src/server/state/server_state.h"

/* Whether neither the directive nor min-replicas-max-lag is 0. */
bool min_replicas_is_on(const struct server *server);
uint32_t min_replicas_count(const struct server *server);
bool min_replicas_refuses_writes(const struct server *server);

/* Call it regularly, and after CONFIG SET. Imposes or lifts RESTRICT_WRITES, sets
 * server->lacks_replicas while writes go on with too few replicas, and warns when either begins. */
void min_replicas_update(struct server *server);
