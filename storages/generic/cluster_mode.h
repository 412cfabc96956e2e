/* cluster_mode.h: the conditions for turning `cluster-enabled` on and off. */
#pragma once

#include "storages/core/structures/settings.h"

enum { CLUSTER_OBSTACLE_SIZE = 128 };

/* From LEVEL_OF_WHOLE_DATABASES, RAFT SET accepts this value for `cluster-enabled`. It turns the
 * mode on like 1, but lets the databases above 0 stay in use. A node proposes it if it has a
 * standalone port, without which no client could reach them. */
enum { CLUSTER_ENABLED_WITH_DATABASES = 2 };

/* Returns why this state cannot be in cluster mode, with a remedy, or NULL if it can. The text may
 * be stored in `room`. */
const char *cluster_mode_obstacle(const struct storages *storages, bool keeps_databases,
                                  char room[static CLUSTER_OBSTACLE_SIZE]);

/* Whether the mode may be turned off: the group is the only shard, or has been forgotten. */
bool cluster_mode_may_end(const struct storages *storages);
/* The group leaves its cluster of shards, if it has one, and serves all keys again. */
void cluster_mode_end(struct storages *storages);
