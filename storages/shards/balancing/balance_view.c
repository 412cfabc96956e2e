/* balance_view.c: see balance_view.h. */
#include "storages/shards/balancing/balance_view.h"

#include <stdio.h>

static const char *const state_names[] = {
    [GOAL_NONE] = "none",           [GOAL_MEASURING] = "running", [GOAL_MOVING] = "running",
    [GOAL_DONE] = "done",           [GOAL_UNEVEN] = "uneven",     [GOAL_FAILED] = "failed",
    [GOAL_CANCELLED] = "cancelled",
};

/* A forgotten shard gets no further catalogs. If it was drained, its own part is done. Its last
 * catalog may be the one that removed it from the members. */
static void leave(struct balance_goal *goal, const struct shard_id *own) {
    const struct goal_member *member = goal_find_member(goal, own);
    if (!goal_is_open(goal)) return;
    if (member == NULL || member->is_draining)
        *goal = (struct balance_goal){
            .number = goal->number, .state = GOAL_DONE, .evicted_keys = goal->evicted_keys};
    else
        *goal = (struct balance_goal){0};
}

void balance_view_read(const struct shard_state *state, struct balance_view *view) {
    struct balance_goal *goal = &view->goal;
    (void)goal_read(buffer_bytes(&state->catalog.head.goal), goal);
    if (!shard_state_is_listed(state, SHARD_SELF)) leave(goal, &state->records[SHARD_SELF].id);
    balance_cluster_read(state, &view->cluster);
    if (goal_is_open(goal)) balance_count_evictions(goal, &view->cluster);
    view->state = state_names[goal->state];
    view->draining = goal_count_draining(goal);
    memcpy(view->reason, goal->reason, sizeof(view->reason));
    if (goal->state == GOAL_DONE && goal->evicted_keys > 0)
        (void)snprintf(view->reason, sizeof(view->reason), "%llu keys were evicted meanwhile",
                       (unsigned long long)goal->evicted_keys);
    if (goal_is_open(goal) && balance_is_obstructed(goal, &view->cluster, view->reason))
        view->state = "waiting";
}
