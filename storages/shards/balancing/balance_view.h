/* balance_view.h: the goal as operators see it, on any node, from the replicated state alone. */
#pragma once

#include "storages/shards/balancing/balance_cluster.h"

struct balance_view {
    const char *state;              /* none, running, waiting, done, uneven, failed or cancelled */
    char reason[SHARD_REASON_SIZE]; /* printable; empty for none and running */
    uint32_t draining;              /* shards that have yet to be removed */
    struct balance_goal goal;
    struct balance_cluster cluster; /* It lends from the state. */
};

void balance_view_read(const struct shard_state *state, struct balance_view *view);
