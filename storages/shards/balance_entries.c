/* balance_entries.c: see balance_entries.h. */
#include "storages/shards/balance_entries.h"

#include "base/hash.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"

static void read_goal(const struct storages *storages, struct balance_goal *goal) {
    (void)goal_read(buffer_bytes(&storages->shards->catalog.head.goal), goal);
    goal->is_by_slots &= storages->level >= LEVEL_OF_GOAL_OPTIONS;
}

/* --- on the home ------------------------------------------------------------------------------ */

static bool may_change_goal(const struct shard_state *state) {
    return shard_state_is_home(state) && shard_state_shares_catalog(state);
}

/* Every change begins a new round. */
static void store_goal(struct storages *storages, struct balance_goal *goal) {
    struct catalog_head *head = &storages->shards->catalog.head;
    shard_state_raise_catalog(storages->shards);
    goal->round = head->version;
    if (storages->level < LEVEL_OF_EVICT_OPTION) goal_drop_eviction(goal);
    goal->is_by_slots &= storages->level >= LEVEL_OF_GOAL_OPTIONS;
    head->goal.size = 0;
    goal_write(goal, &head->goal);
    storages_mix_digest(storages, hash_bytes(buffer_bytes(&head->goal), 0));
}

/* As CLUSTER FORGET does. False if the shard has got slots or a job meanwhile. */
static bool forget(struct shard_state *state, const struct shard_id *id) {
    uint8_t index = shard_state_find(state, id);
    if (index == SHARD_NOBODY || index == SHARD_SELF) return false;
    struct shard_record *record = &state->records[index];
    if (shard_state_count_slots(state, index) > 0 || shard_state_open_job(state) != NULL)
        return false;
    if (!shard_is_forgotten(record) && record->standing + 1 != STANDING_LOST) record->standing++;
    return true;
}

void balance_apply_goal(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    struct balance_goal present, next;
    struct shard_id drained;
    wire_copy(wire, &drained, sizeof(drained));
    wire_require(wire, goal_read(wire_sized(wire), &next));
    wire_require(wire, apply->storages->level >= LEVEL_OF_BALANCING);
    if (!wire_is_complete(wire) || !may_change_goal(state)) return;
    read_goal(apply->storages, &present);
    if (catalog_version_compare(present.round, next.round) != 0) return;
    if (shard_id_equal(&drained, &(struct shard_id){0}) || forget(state, &drained))
        store_goal(apply->storages, &next);
}

/* Whether DRAIN knows EVICT, and evicts nothing without it. That needs all shards, because the
 * command may be sent to any of them. */
static bool balance_has_evict_option(const struct storages *storages) {
    const struct shard_state *state = storages->shards;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        const struct shard_status *status = &state->records[i].status;
        if (status->is_known && status->level < LEVEL_OF_EVICT_OPTION &&
            shard_state_is_listed(state, (uint8_t)i))
            return false;
    }
    return storages->level >= LEVEL_OF_EVICT_OPTION;
}

uint32_t balance_command_level(const struct bytes *args, uint32_t count) {
    struct balance_request request;
    return balance_request_parse(args, count, &request) ? request.level : 0;
}

/* A shard that the home has not heard of yet must not be taken for one that is drained. */
static bool knows_all(const struct shard_state *state, struct bytes ids) {
    for (struct wire wire = {.rest = ids}; wire.rest.size > 0;) {
        struct shard_id id;
        wire_copy(&wire, &id, sizeof(id));
        if (shard_state_find(state, &id) == SHARD_NOBODY) return false;
    }
    return true;
}

static const char *refusal_of(const struct command_call *call, struct bytes drained,
                              bool is_trial) {
    const struct shard_state *state = call->storages->shards;
    if (call->in_group) return "ERR this command is not allowed in a transaction";
    if (state == NULL) return REPLY_NO_OTHER_SHARD;
    if (!shard_state_is_listed(state, SHARD_SELF)) return "ERR this shard has been forgotten";
    if (is_trial ? !shard_state_shares_catalog(state) : !may_change_goal(state))
        return "ERR the shards do not share their users, functions and settings: upgrade all of "
               "them to 0.19, and run CLUSTER UNIFY";
    if (!knows_all(state, drained))
        return "TRYAGAIN the shard that owns slot 0 has not heard of that shard yet";
    return NULL;
}

bool balance_try(const struct command_call *call, struct balance_request request, bool is_trial,
                 struct balance_goal *goal, struct balance_cluster *cluster) {
    const char *refusal = refusal_of(call, request.drained, is_trial);
    if (refusal != NULL) {
        reply_error(call->reply, refusal);
        return false;
    }
    char reason[SHARD_REASON_SIZE];
    read_goal(call->storages, goal);
    balance_cluster_read(call->storages->shards, cluster);
    cluster->is_home_pinned = whole_databases_pin_slot(call->storages);
    request.may_evict |= request.drained.size > 0 && !balance_has_evict_option(call->storages);
    if (balance_request_apply(&request, goal, cluster, reason)) return true;
    reply_error_format(call->reply, "ERR %s", reason);
    return false;
}

bool balance_run_command(struct command_call *call) {
    struct balance_request request;
    struct balance_goal present, goal;
    struct balance_cluster cluster;
    if (!balance_request_parse(call->args, call->count, &request) ||
        !command_has_level(call, request.level))
        return false;
    if (!balance_try(call, request, false, &goal, &cluster)) return true;
    read_goal(call->storages, &present);
    if (goal.number != present.number || !goal_is_open(&goal)) store_goal(call->storages, &goal);
    if (request.returns_number)
        reply_integer(call->reply, (int64_t)goal.number);
    else
        reply_ok(call->reply);
    return true;
}

/* --- on the source of an order ---------------------------------------------------------------- */

/* The highest epoch among these slots; false unless this shard owns them all. */
static bool examine_ranges(const struct shard_state *state, struct wire *wire, uint32_t *epoch) {
    bool owns_all = true;
    for (uint32_t from = 0; wire->rest.size > 0 && !wire->is_malformed;) {
        struct slot_range range = slot_range_take(wire);
        wire_require(wire, range.first >= from);
        from = range.last + 1u;
        for (uint32_t slot = range.first; slot <= range.last; slot++) {
            owns_all &= shard_state_owns(state, (uint16_t)slot);
            if (state->epochs[slot] > *epoch) *epoch = state->epochs[slot];
        }
    }
    return owns_all;
}

/* NULL unless this shard has yet to accept the goal's order, and is able to. */
static const struct shard_record *target_of(const struct storages *storages,
                                            const struct balance_goal *goal) {
    const struct shard_state *state = storages->shards;
    if (goal->state != GOAL_MOVING || shard_state_open_job(state) != NULL ||
        !shard_id_equal(&goal->members[goal->order.source].id, &state->records[SHARD_SELF].id))
        return NULL;
    if (catalog_version_compare(state->order.round, goal->round) >= 0 &&
        !INJECTED(storages->planted_shards, SHARD_PLANTED_ORDER_TWICE))
        return NULL;
    uint8_t target = shard_state_find(state, &goal->members[goal->order.target].id);
    if (target == SHARD_NOBODY || shard_is_forgotten(&state->records[target])) return NULL;
    return &state->records[target];
}

void balance_apply_order(const struct shard_apply *apply, struct wire *wire) {
    struct storages *storages = apply->storages;
    struct shard_state *state = storages->shards;
    struct catalog_version round = catalog_version_take(wire);
    struct bytes ranges = wire->rest;
    uint32_t epoch = 0;
    bool owns_all = examine_ranges(state, wire, &epoch);
    wire_require(wire, storages->level >= LEVEL_OF_BALANCING && catalog_version_is_set(round));
    struct balance_goal goal;
    read_goal(storages, &goal);
    const struct shard_record *target = target_of(storages, &goal);
    if (!wire_is_complete(wire) || !owns_all || target == NULL ||
        catalog_version_compare(round, goal.round) != 0)
        return;
    state->order = (struct shard_order){.round = round};
    if (ranges.size == 0) return;
    struct shard_job *job = shards_append_job(state);
    struct shard_member node;
    state->order.job = job->number;
    job->target = target->id;
    /* The budget of a rebalance by bytes already fits the target's free memory. */
    bool spares_keys =
        goal.spares_keys && (goal.is_by_slots || goal.members[goal.order.source].is_draining);
    job->may_evict = storages->level >= LEVEL_OF_EVICT_OPTION && !spares_keys;
    if (shard_members_first(buffer_bytes(&target->members), &node))
        memcpy(job->target_node, node.uuid, sizeof(job->target_node));
    buffer_append_bytes(&job->ranges, ranges);
    job->epoch = epoch + EPOCHS_PER_MOVE;
    if (job->epoch < goal.epoch) job->epoch = goal.epoch;
    shards_touch_job(storages, job, BYTES(""));
    job->created_ms = job->updated_ms;
}

void balance_apply_recall(const struct shard_apply *apply, struct wire *wire) {
    struct shard_job *job = shards_find_job(apply->storages->shards, wire_u64(wire));
    wire_require(wire, apply->storages->level >= LEVEL_OF_BALANCING);
    if (wire_is_complete(wire) && job != NULL && shard_job_is_open(job))
        shards_end_job(apply->storages, job, JOB_CANCELLED,
                       BYTES("the rebalance or drain was cancelled or replaced"));
}
