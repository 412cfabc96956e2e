/* balance_requests.c: see balance_requests.h. */
#include "storages/shards/balancing/balance_requests.h"

#include <stdio.h>

#include "storages/core/command/levels.h"
#include "storages/shards/balancing/balance_plan.h"

static bool take_word(const struct bytes *args, uint32_t count, uint32_t *at, const char *word) {
    bool is_next = *at < count && bytes_equal_ignoring_case(args[*at], bytes_of_text(word));
    *at += is_next;
    return is_next;
}

bool balance_request_parse(const struct bytes *args, uint32_t count,
                           struct balance_request *request) {
    uint32_t at = 2;
    *request = (struct balance_request){.level = LEVEL_OF_BALANCING};
    if (count > 3 && take_word(args, count, &at, "drain")) {
        struct bytes ids = request->drained = args[at++];
        if (ids.size == 0 || ids.size % sizeof(struct shard_id) != 0 ||
            ids.size > SHARD_RECORDS_MAX * sizeof(struct shard_id))
            return false;
    } else if (take_word(args, count, &at, "rebalance")) {
        request->cancels = take_word(args, count, &at, "cancel");
        if (request->cancels) return at == count;
        request->is_by_slots = take_word(args, count, &at, "slots");
    } else {
        return false;
    }
    request->may_evict = at > 3 && take_word(args, count, &at, "evict");
    request->returns_number = take_word(args, count, &at, "withgoal");
    if (request->may_evict) request->level = LEVEL_OF_EVICT_OPTION;
    if (request->is_by_slots || request->returns_number) request->level = LEVEL_OF_GOAL_OPTIONS;
    return at == count;
}

static bool refuse(char reason[static SHARD_REASON_SIZE], const char *text) {
    (void)snprintf(reason, SHARD_REASON_SIZE, "%s", text);
    return false;
}

static void rebalance(const struct balance_request *request, struct balance_goal *goal,
                      const struct balance_cluster *cluster) {
    bool is_new = balance_update_members(goal, cluster) || !goal_is_open(goal) ||
                  !goal->rebalances || goal->is_by_slots != request->is_by_slots;
    if (!is_new && !(request->may_evict && goal->spares_keys)) return;
    goal_renew(goal);
    goal->rebalances = true;
    goal->is_by_slots = request->is_by_slots;
    if (request->is_by_slots) goal->spares_keys = !request->may_evict;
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
static bool drain(struct balance_goal *goal, const struct balance_cluster *cluster,
                  struct bytes ids, bool may_evict, char reason[static SHARD_REASON_SIZE]) {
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

static bool cancel(struct balance_goal *goal, const struct balance_cluster *cluster,
                   char reason[static SHARD_REASON_SIZE]) {
    if (!goal_is_open(goal)) return refuse(reason, "no rebalance or drain is in progress");
    balance_count_evictions(goal, cluster);
    goal_end(goal, GOAL_CANCELLED, "by CLUSTER REBALANCE CANCEL");
    return true;
}

bool balance_request_apply(const struct balance_request *request, struct balance_goal *goal,
                           const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]) {
    if (request->cancels) return cancel(goal, cluster, reason);
    if (balance_is_unsupported(cluster, reason)) return false;
    if (request->is_by_slots && balance_lacks_options(cluster, reason)) return false;
    if (request->drained.size > 0)
        return drain(goal, cluster, request->drained, request->may_evict, reason);
    rebalance(request, goal, cluster);
    return true;
}
