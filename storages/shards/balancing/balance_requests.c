/* balance_requests.c: see balance_requests.h. */
#include "storages/shards/balancing/balance_requests.h"

#include <stdio.h>

#include "storages/shards/balancing/balance_plan.h"

static bool refuse(char reason[static SHARD_REASON_SIZE], const char *text) {
    (void)snprintf(reason, SHARD_REASON_SIZE, "%s", text);
    return false;
}

bool balance_request_rebalance(struct balance_goal *goal, const struct balance_cluster *cluster,
                               char reason[static SHARD_REASON_SIZE]) {
    if (balance_is_unsupported(cluster, reason)) return false;
    if (balance_update_members(goal, cluster) || !goal_is_open(goal) || !goal->rebalances)
        goal_renew(goal);
    goal->rebalances = true;
    return true;
}

static bool is_named(struct bytes ids, const struct shard_id *id) {
    for (size_t at = 0; at + sizeof(*id) <= ids.size; at += sizeof(*id))
        if (memcmp(ids.data + at, id, sizeof(*id)) == 0) return true;
    return false;
}

static bool has_all_figures(const struct balance_cluster *cluster) {
    for (uint32_t i = 0; i < cluster->count; i++)
        if (!cluster->shards[i].status->is_known) return false;
    return true;
}

/* The logged figures may be a few seconds old. The plan checks the room again with new ones. */
bool balance_request_drain(struct balance_goal *goal, const struct balance_cluster *cluster,
                           struct bytes ids, bool may_evict,
                           char reason[static SHARD_REASON_SIZE]) {
    if (balance_is_unsupported(cluster, reason)) return false;
    bool is_new = balance_update_members(goal, cluster) || !goal_is_open(goal);
    for (uint32_t i = 0; i < goal->member_count; i++)
        is_new |= !goal->members[i].is_draining && is_named(ids, &goal->members[i].id);
    if (!is_new && !(may_evict && goal->spares_keys)) return true;
    goal_renew(goal);
    goal->spares_keys = !may_evict;
    for (uint32_t i = 0; i < goal->member_count; i++)
        goal->members[i].is_draining |= is_named(ids, &goal->members[i].id);
    if (goal_count_draining(goal) == goal->member_count)
        return refuse(reason, "the last shard cannot be drained: add another one first");
    if (balance_drains_pinned(goal, cluster, reason)) return false;
    return !has_all_figures(cluster) || !balance_lacks_room(goal, cluster, reason);
}

bool balance_request_cancel(struct balance_goal *goal, char reason[static SHARD_REASON_SIZE]) {
    if (!goal_is_open(goal)) return refuse(reason, "no rebalance or drain is in progress");
    goal_end(goal, GOAL_CANCELLED, "by CLUSTER REBALANCE CANCEL");
    return true;
}
