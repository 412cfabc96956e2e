/* balance_plan.h: the home's decisions. They depend only on the goal and the cluster's facts, so a
 * new leader or a new home continues them. See docs/internals/shards.md#balancing. */
#pragma once

#include "storages/shards/balancing/balance_cluster.h"

enum {
    BALANCE_SPREAD_PERCENT = 5, /* of the fullest shard's bytes, by which the emptiest may differ */
    BALANCE_FAILURES_MAX = 3,   /* jobs in a row that move nothing, before the goal fails */
    BALANCE_SPARSE_BYTES = 1 << 20, /* a server's shard_config.sparse_bytes */
};

/* Takes the goal one step further. Returns false, and leaves it unchanged, if there is nothing to
 * do now. `drained` becomes the id of a shard that has to be forgotten with this step, or zeros. */
bool balance_plan(struct balance_goal *goal, const struct balance_cluster *cluster,
                  struct shard_id *drained);

/* For a goal that a request has just accepted: chooses its measure, and writes what each member
 * should end with, by the present figures. */
void balance_forecast(struct balance_goal *goal, const struct balance_cluster *cluster,
                      uint64_t shares[static SHARDS_MAX]);

/* Whether the shards that stay cannot take the data of the others, or only by evicting keys that
 * the goal spares. If so, it writes why. Every member must be in the cluster. */
bool balance_lacks_room(const struct balance_goal *goal, const struct balance_cluster *cluster,
                        char reason[static SHARD_REASON_SIZE]);
