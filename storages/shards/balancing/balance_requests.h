/* balance_requests.h: an operator's commands, and how they change the goal.
 *
 *   RAFT SHARDS REBALANCE [SLOTS] [EVICT] [WITHGOAL]   EVICT only with SLOTS
 *   RAFT SHARDS REBALANCE CANCEL
 *   RAFT SHARDS DRAIN <ids> [EVICT] [WITHGOAL]         <ids> is an array of struct shard_id */
#pragma once

#include "storages/shards/balancing/balance_cluster.h"

struct balance_request {
    struct bytes drained; /* <ids>. Those that are not in the cluster count as drained. */
    bool cancels, is_by_slots, may_evict, returns_number;
    uint32_t level; /* from which nodes know its words */
};

/* `args` begins with RAFT SHARDS. False unless it is one of these commands. */
bool balance_request_parse(const struct bytes *args, uint32_t count,
                           struct balance_request *request) MUST_USE;

/* Returns false if the request is refused. It then writes the reason, and the goal is of no use. A
 * request that an open goal fulfills already leaves that as it is. */
bool balance_request_apply(const struct balance_request *request, struct balance_goal *goal,
                           const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]) MUST_USE;
