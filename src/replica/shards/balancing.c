/* balancing.c: the leaders' part in balancing (docs/internals/shards.md). Every shard follows
 * the goal in its catalog: it measures its data, or starts the job of an order. The home also plans
 * the next round. No message of its own is needed: the catalog brings the goal, and the statuses
 * bring the results. */
#include "base/hash.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/shards/balancing/balance_plan.h"
#include "storages/shards/balancing/balance_selection.h"

static struct shard_balancing *balancing_of(struct replica *replica) {
    return &shards_links(replica)->balancing;
}

static bool is_in_flight(struct replica *replica) {
    return balancing_of(replica)->entry_index > replica->applied_index;
}

static bool is_moving_slots(const struct shard_state *state) {
    return shard_state_open_job(state) != NULL || state->step.phase != STEP_NONE;
}

static uint64_t slot_bytes_max(const struct replica *replica) {
    return (uint64_t)storages_settings(replica->storages)->cluster_migration_max_slot_size;
}

/* --- the status ------------------------------------------------------------------------------- */

static enum order_result result_of(const struct shard_job *job) {
    if (shard_job_is_open(job)) return ORDER_RUNNING;
    if (job->state == JOB_SUCCEEDED) return ORDER_MOVED;
    return job->state == JOB_FAILED ? ORDER_FAILED : ORDER_CANCELLED;
}

struct shard_round balancing_round(const struct replica *replica) {
    struct shard_state *state = storages_shards(replica->storages);
    const struct shard_balancing *balancing = &replica->shard_links->balancing;
    struct shard_round round = {.order = state->order.round};
    if (balancing->slots_moved == measuring_slots_moved(state) && !is_moving_slots(state))
        round.measured = balancing->measured;
    /* Later jobs may have pushed the order's out of the list. */
    const struct shard_job *job = shards_find_job(state, state->order.job);
    round.result = state->order.job == 0 ? ORDER_EMPTY : ORDER_MOVED;
    if (job == NULL) return round;
    round.result = (uint8_t)result_of(job);
    round.moved_slots = (uint16_t)shard_job_progress(job).moved_slots;
    round.moved_bytes = job->moved_bytes;
    return round;
}

uint64_t balancing_news(const struct replica *replica) {
    struct shard_round round = balancing_round(replica);
    return hash_chain(hash_chain(round.measured.counter, round.order.counter), round.result);
}

/* --- following the goal. The first two return whether they have used the census. -------------- */

static bool measure(struct replica *replica, const struct balance_goal *goal) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (is_moving_slots(state) ||
        catalog_version_compare(balancing_round(replica).measured, goal->round) == 0)
        return false;
    if (measuring_for_round(replica, goal->round) != NULL) {
        balancing_of(replica)->measured = goal->round;
        balancing_of(replica)->slots_moved = measuring_slots_moved(state);
    }
    return true;
}

static bool accept_order(struct replica *replica, const struct balance_goal *goal) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_balancing *balancing = balancing_of(replica);
    uint8_t target = shard_state_find(state, &goal->members[goal->order.target].id);
    bool is_accepted = catalog_version_compare(state->order.round, goal->round) >= 0 &&
                       !INJECTED(replica->config.shards.planted, SHARD_PLANTED_ORDER_TWICE);
    if (shard_state_find(state, &goal->members[goal->order.source].id) != SHARD_SELF ||
        is_accepted || is_moving_slots(state) || state->claims.vacant_count > 0 ||
        target == SHARD_NOBODY || shard_is_forgotten(&state->records[target]))
        return false;
    const uint64_t *bytes = measuring_for_round(replica, goal->round);
    if (bytes == NULL || is_in_flight(replica) || journal_is_full(replica->journal)) return true;
    struct balance_offer offer = {.goal = goal,
                                  .owners = state->owners,
                                  .epochs = state->epochs,
                                  .bytes = bytes,
                                  .source = SHARD_SELF,
                                  .target = target,
                                  .slot_bytes_max = slot_bytes_max(replica),
                                  .keeps_slot_0 = whole_databases_pin_slot(replica->storages),
                                  .planted = replica->config.shards.planted};
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_ORDER);
    catalog_version_put(goal->round, &entry);
    balance_select(&offer, &entry);
    balancing->entry_index = shards_propose_buffer(replica, &entry);
    return true;
}

static void recall_outdated_job(struct replica *replica, const struct balance_goal *goal) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_job *job = shard_state_open_job(state);
    if (job == NULL || job->number != state->order.job || is_in_flight(replica) ||
        catalog_version_compare(state->order.round, goal->round) == 0)
        return;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_RECALL);
    buffer_append_u64(&entry, job->number);
    balancing_of(replica)->entry_index = shards_propose_buffer(replica, &entry);
}

/* --- planning --------------------------------------------------------------------------------- */

static bool rebalances_on_join(const struct replica *replica) {
    return storages_settings(replica->storages)->cluster_rebalance == REBALANCE_ON_JOIN;
}

/* With the newest statuses, of which the log has only a part. */
static void read_cluster(struct replica *replica, const struct shard_status *own,
                         struct balance_cluster *cluster) {
    balance_cluster_read(storages_shards(replica->storages), cluster);
    for (struct balance_shard *shard = cluster->shards; shard < cluster->shards + cluster->count;
         shard++)
        shard->status =
            shard->record == SHARD_SELF ? own : &shards_link(replica, shard->record)->status;
    cluster->rebalances_on_join = rebalances_on_join(replica);
    cluster->slot_bytes_max = slot_bytes_max(replica);
    cluster->is_home_pinned = whole_databases_pin_slot(replica->storages);
    cluster->pinned_bytes = shards_links(replica)->measuring.whole_bytes;
    cluster->sparse_bytes = replica->config.shards.sparse_bytes;
    cluster->planted = replica->config.shards.planted;
}

static void plan(struct replica *replica, struct balance_goal *goal) {
    struct shard_status own = statuses_own(replica);
    struct balance_cluster cluster;
    struct shard_id drained;
    read_cluster(replica, &own, &cluster);
    if (!balance_plan(goal, &cluster, &drained)) return;
    struct buffer entry = {0}, encoded = {0};
    goal_write(goal, &encoded);
    wire_put_u8(&entry, SHARD_ENTRY_GOAL);
    buffer_append(&entry, &drained, sizeof(drained));
    wire_put_sized(&entry, buffer_bytes(&encoded));
    buffer_clear(&encoded);
    balancing_of(replica)->entry_index = shards_propose_buffer(replica, &entry);
}

void balancing_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct balance_goal goal = {0};
    if (shard_state_is_listed(state, SHARD_SELF))
        (void)goal_read(buffer_bytes(&state->catalog.head.goal), &goal);
    recall_outdated_job(replica, &goal);
    bool is_measuring = (goal.state == GOAL_MEASURING && measure(replica, &goal)) ||
                        (goal.state == GOAL_MOVING && accept_order(replica, &goal));
    if (!is_measuring) measuring_tend(replica);
    /* A change of the catalog would void the copy of a frozen slot 0. */
    if (shard_state_is_home(state) && state->statuses[0] != SLOT_FROZEN &&
        shard_state_shares_catalog(state) && (goal_is_open(&goal) || rebalances_on_join(replica)) &&
        !is_in_flight(replica))
        plan(replica, &goal);
}
