/* min_replicas.h: counts the replicas for the cluster setting min-replicas-to-write.
 *
 * Members that are down count too: a write needs a majority anyway, and a rolling restart must not
 * be an outage. Writes are refused only for a value that would not be met with all members up, such
 * as the 99 with which runbooks fence a Redis. */
#pragma once

#include "src/server/state/server_state.h"

/* Whether neither the setting nor min-replicas-max-lag is 0. */
bool min_replicas_is_on(const struct server *server);
/* The other members that are available, and the Redis replicas of all members. */
uint32_t min_replicas_count(const struct server *server);
bool min_replicas_refuses_writes(const struct server *server);

/* Call it regularly, and after CONFIG SET. Reports the Redis replicas to the replica and to the
 * other members, and logs when writes begin to be refused. */
void min_replicas_update(struct server *server);
