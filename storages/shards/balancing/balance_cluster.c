/* balance_cluster.c: see balance_cluster.h. */
#include "storages/shards/balancing/balance_cluster.h"

#include <stdio.h>

#include "storages/core/command/levels.h"

static struct shard_id former_id_of(const struct shard_state *state, const struct shard_id *id) {
    for (uint32_t i = state->record_count; i-- > 0;)
        if (state->records[i].standing == STANDING_LOST &&
            shard_id_equal(&state->records[i].heir, id))
            return state->records[i].id;
    return (struct shard_id){0};
}

void balance_cluster_read(const struct shard_state *state, struct balance_cluster *cluster) {
    uint32_t slots[SHARD_NOBODY + 1] = {0};
    *cluster = (struct balance_cluster){.unserved_slots = SLOT_COUNT};
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        slots[state->claims.vacant[slot] ? SHARD_NOBODY : state->owners[slot]]++;
        if (state->epochs[slot] > cluster->highest_epoch)
            cluster->highest_epoch = state->epochs[slot];
    }
    for (uint32_t i = 0; i < state->record_count && cluster->count < SHARDS_MAX; i++) {
        const struct shard_record *record = &state->records[i];
        if (record->standing == STANDING_LOST || (shard_is_forgotten(record) && slots[i] == 0))
            continue;
        cluster->unserved_slots -= slots[i];
        cluster->shards[cluster->count++] = (struct balance_shard){
            .id = record->id,
            .former_id = former_id_of(state, &record->id),
            .record = (uint8_t)i,
            .is_unreachable = record->is_unreachable,
            .is_apart = i != SHARD_SELF && catalog_is_apart(&state->catalog.head, &record->status),
            .slots = slots[i],
            .status = &record->status};
    }
}

const struct balance_shard *balance_find_shard(const struct balance_cluster *cluster,
                                               const struct shard_id *id) {
    for (uint32_t i = 0; i < cluster->count; i++)
        if (shard_id_equal(&cluster->shards[i].id, id)) return &cluster->shards[i];
    return NULL;
}

/* --- obstacles -------------------------------------------------------------------------------- */

static bool blame(char reason[static SHARD_REASON_SIZE], const struct balance_shard *shard,
                  const char *text) {
    (void)snprintf(reason, SHARD_REASON_SIZE, "shard %s %s", shard_name_of(&shard->id).text, text);
    return true;
}

bool balance_is_unsupported(const struct balance_cluster *cluster,
                            char reason[static SHARD_REASON_SIZE]) {
    const struct balance_shard *end = cluster->shards + cluster->count;
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (shard->status->is_known && shard->status->level < LEVEL_OF_BALANCING)
            return blame(reason, shard,
                         "has a node that is older than 0.19: upgrade it, or move slots with "
                         "CLUSTER MIGRATESLOTS");
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (shard->status->is_known && shard->is_apart)
            return blame(reason, shard,
                         "has users, functions and settings of its own: run CLUSTER UNIFY");
    return false;
}

bool balance_lacks_options(const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]) {
    const struct balance_shard *end = cluster->shards + cluster->count;
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (shard->status->is_known && shard->status->level < LEVEL_OF_GOAL_OPTIONS)
            return blame(reason, shard, "has a node that is older than 0.25: upgrade it");
    return false;
}

bool balance_drains_pinned(const struct balance_goal *goal, const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]) {
    for (uint32_t i = 0; cluster->is_home_pinned && i < cluster->count; i++) {
        const struct balance_shard *shard = &cluster->shards[i];
        const struct goal_member *member = goal_find_member(goal, &shard->id);
        if (shard->record == SHARD_SELF && member != NULL && member->is_draining)
            return blame(reason, shard,
                         "has keys in a database above 0, which can't move: empty those databases, "
                         "or drain another shard");
    }
    return false;
}

/* The newest job is an order's if that order is still running. */
static bool runs_other_job(const struct shard_figures *figures) {
    bool runs_order =
        catalog_version_is_set(figures->round.order) && figures->round.result == ORDER_RUNNING;
    return figures->migrations.open_count > (runs_order ? 1 : 0);
}

bool balance_is_obstructed(const struct balance_goal *goal, const struct balance_cluster *cluster,
                           char reason[static SHARD_REASON_SIZE]) {
    const struct balance_shard *end = cluster->shards + cluster->count;
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (shard->is_unreachable)
            return blame(reason, shard,
                         "is unreachable: start its nodes, or remove it with CLUSTER FORGET");
    if (balance_is_unsupported(cluster, reason)) return true;
    if (goal->is_by_slots && balance_lacks_options(cluster, reason)) return true;
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (shard->status->figures.condition.is_disk_full)
            return blame(reason, shard, "has a full disk: free space there");
    for (const struct balance_shard *shard = cluster->shards; shard < end; shard++)
        if (goal->state == GOAL_MEASURING && runs_other_job(&shard->status->figures))
            return blame(reason, shard, "has an open job of CLUSTER MIGRATESLOTS");
    if (cluster->unserved_slots == 0) return false;
    (void)snprintf(reason, SHARD_REASON_SIZE,
                   "%u slots are not served: let a group claim them, or run CLUSTER ADDSLOTS",
                   cluster->unserved_slots);
    return true;
}

/* --- members ---------------------------------------------------------------------------------- */

void balance_count_evictions(struct balance_goal *goal, const struct balance_cluster *cluster) {
    for (uint32_t i = 0; i < goal->member_count; i++) {
        struct goal_member *member = &goal->members[i];
        const struct balance_shard *shard = balance_find_shard(cluster, &member->id);
        if (shard == NULL || member->is_draining) continue;
        const struct shard_status *status = shard->status;
        if (member->is_counted && status->evicted_keys > member->evicted_keys)
            goal->evicted_keys += status->evicted_keys - member->evicted_keys;
        if (!member->is_counted || status->evicted_keys > member->evicted_keys)
            member->evicted_keys = status->evicted_keys;
        member->is_counted |=
            catalog_version_compare(status->figures.round.measured, goal->round) == 0;
    }
}

bool balance_update_members(struct balance_goal *goal, const struct balance_cluster *cluster) {
    const struct balance_goal before = *goal;
    goal->member_count = 0;
    for (uint32_t i = 0; i < before.member_count; i++)
        if (balance_find_shard(cluster, &before.members[i].id) != NULL)
            goal->members[goal->member_count++] = before.members[i];
    bool has_changed = goal->member_count != before.member_count;
    for (uint32_t i = 0; i < cluster->count; i++) {
        const struct balance_shard *shard = &cluster->shards[i];
        if (goal_find_member(goal, &shard->id) != NULL) continue;
        const struct goal_member *former = goal_find_member(&before, &shard->former_id);
        goal->members[goal->member_count++] = (struct goal_member){
            .id = shard->id, .is_draining = former != NULL && former->is_draining};
        has_changed = true;
    }
    return has_changed;
}
