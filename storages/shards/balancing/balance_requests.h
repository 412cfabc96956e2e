/* balance_requests.h: how an operator's command changes the goal, in the home's apply.
 *
 * Each function returns false if the command is refused. It then writes the reason, and the goal is
 * of no use. A command that an open goal fulfills already leaves that as it is. */
#pragma once

#include "storages/shards/balancing/balance_cluster.h"

bool balance_request_rebalance(struct balance_goal *goal, const struct balance_cluster *cluster,
                               char reason[static SHARD_REASON_SIZE]) MUST_USE;
/* `ids` is an array of struct shard_id. Those that are not in the cluster count as drained. */
bool balance_request_drain(struct balance_goal *goal, const struct balance_cluster *cluster,
                           struct bytes ids, bool may_evict,
                           char reason[static SHARD_REASON_SIZE]) MUST_USE;
bool balance_request_cancel(struct balance_goal *goal,
                            char reason[static SHARD_REASON_SIZE]) MUST_USE;
