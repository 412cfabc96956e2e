/* cluster_mode.h: the conditions for turning `cluster-enabled` on. */
#pragma once

#include "storages/structures/settings.h"

enum { CLUSTER_OBSTACLE_SIZE = 128 };

/* Returns why this state cannot be in cluster mode, with a remedy, or NULL if it can. The text may
 * be stored in `room`. */
const char *cluster_mode_obstacle(const struct storages *storages,
                                  char room[static CLUSTER_OBSTACLE_SIZE]);
