/* stages.c: see memory.h. The README of tests/simulator lists the stages. */
#include "src/replica/state/free_memory.h"
#include "storages/core/keyspace/allowance.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/coordinator.h"

enum { MB = 1 << 20, ROUNDS = 2, LINKS_US = 150 * 1000 /* until all are up after a healing */ };

/* The groups lie in one array. */
static struct world *end_of(struct world *first) {
    return first + (first->coordinator == NULL ? 1 : first->coordinator->group_count);
}

/* Returns whether `is_done` came true in time. */
static bool run(struct world *first, uint64_t span_us, bool (*is_done)(struct world *first)) {
    bool came = first->coordinator == NULL
                    ? world_run_until(first, first->now_us + span_us, is_done)
                    : coordinator_run_for(first->coordinator, span_us, is_done);
    return came && !first->result->violated;
}

static uint64_t patience_us(struct world *first) {
    uint64_t sum_us = 0;
    for (struct world *world = first; world < end_of(first); world++)
        sum_us += world_patience_us(world);
    return sum_us;
}

static bool await(struct world *first, bool (*is_done)(struct world *first),
                  const char *complaint) {
    if (run(first, patience_us(first), is_done)) return true;
    world_violation(first, "%s", complaint);
    return false;
}

/* --- conditions ----------------------------------------------------------------------------- */

static bool follows(const struct node *node, const struct node *leader) {
    struct replica *replica = node->replica;
    if (replica == NULL || node->stopping || replica_raft(replica) == NULL) return false;
    if (raft_leader(replica_raft(replica)) != leader->id || node_lacks_disk_space(node))
        return false;
    uint64_t last_index = raft_last_index(replica_raft(leader->replica));
    return node->is_witness ||
           (replica_serves(replica) && replica_applied_index(replica) == last_index);
}

static bool group_serves(struct world *world) {
    const struct node *leader = &world->nodes[world_leader(world)];
    if (leader->replica == NULL || leader->is_witness) return false;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (!world->nodes[id].is_dead && !follows(&world->nodes[id], leader)) return false;
    return world->coordinator == NULL || ownership_unfinished(world) == NULL;
}

static bool is_answered(struct world *first) {
    return filling_has_sent_all(first) && clients_oldest_request_us(first) == UINT64_MAX;
}

static bool serves(struct world *first) {
    for (struct world *world = first; world < end_of(first); world++)
        if (!group_serves(world)) return false;
    return is_answered(first);
}

static bool has_converged(struct world *first) {
    if (!serves(first)) return false;
    for (struct world *world = first; world < end_of(first); world++)
        if (!checks_converged(world)) return false;
    return true;
}

/* No member can be protected before the others know its limit. */
static bool is_set_up(struct world *first) {
    if (!serves(first)) return false;
    for (struct world *world = first; world < end_of(first); world++) {
        struct replica *replica = world->nodes[world_leader(world)].replica;
        if (storages_meter(replica_storages(replica))->limit.node == 0 ||
            !filling_has_policy(&world->nodes[world_leader(world)]))
            return false;
    }
    return true;
}

/* --- stages --------------------------------------------------------------------------------- */

static bool is_answered_or_late(struct world *first) {
    uint64_t oldest_us = clients_oldest_request_us(first);
    if (oldest_us != UINT64_MAX && first->now_us - oldest_us > patience_us(first))
        world_violation(first, "a request has had no reply for %.3f s",
                        (double)(first->now_us - oldest_us) / 1e6);
    return is_answered(first);
}

/* All replies are awaited, because later writes could end a stall of these. */
static bool burst(struct world *first, uint64_t bytes, enum burst_promise promise) {
    filling_begin_burst(first, bytes, promise);
    if (run(first, UINT32_MAX, is_answered_or_late)) return true;
    world_violation(first, "the clients do not send all of a burst");
    return false;
}

static void fill_under_faults(struct world *first) {
    for (struct world *world = first; world < end_of(first); world++) {
        world->healed = false;
        world_at(world, world->now_us, (struct event){.kind = EVENT_FAULT});
    }
    if (first->coordinator != NULL) {
        world_at(first, first->now_us, (struct event){.kind = EVENT_SHARD_FAULT});
        operators_resume(first->coordinator);
    }
    for (uint64_t left = world_between(first, 3, 8); left > 0; left--) {
        filling_begin_burst(first, world_between(first, MB, 6 * MB), BURST_UNDER_FAULTS);
        (void)run(first, world_between(first, 20, 300) * 1000, NULL);
    }
    filling_begin_burst(first, 0, BURST_UNDER_FAULTS);
}

static bool heal(struct world *first) {
    for (struct world *world = first; world < end_of(first); world++) {
        faults_heal(world, false);
        clients_spread(world);
    }
    if (first->coordinator != NULL) operators_finish(first->coordinator);
    (void)run(first, LINKS_US, NULL);
    return await(first, has_converged, "the nodes do not agree, or owe their clients replies");
}

/* Most often the smallest one, for which the others then have to evict. */
static bool stop_members(struct world *first) {
    for (struct world *world = first; world < end_of(first); world++) {
        if (world->node_count == 1 || damage_is_open(world) || !world_chance(world, 650)) continue;
        faults_keep_down(world, world_chance(world, 700) ? node_memory_smallest(world)
                                                         : world_any_node(world));
        clients_spread(world);
    }
    (void)run(first, LINKS_US, NULL);
    return await(first, serves, "the other members do not serve");
}

static bool fill_without_faults(struct world *first) {
    enum burst_promise promise = filling_evicts_any_key(first) ? BURST_SUCCEEDS : BURST_IS_ANSWERED;
    if (first->coordinator != NULL) operators_resume(first->coordinator);
    for (uint64_t left = world_between(first, 3, 6); left > 0; left--) {
        if (!burst(first, world_between(first, MB, 5 * MB), promise)) return false;
        if (world_chance(first, 300)) (void)run(first, world_below(first, 200 * 1000), NULL);
    }
    if (first->coordinator != NULL) operators_finish(first->coordinator);
    return await(first, serves, "the members do not serve after the last write");
}

static bool flush(struct world *first) {
    for (struct world *world = first; world < end_of(first); world++) {
        struct replica *leader = world->nodes[world_leader(world)].replica;
        first->result->figures.flushes_when_full +=
            replica_fullest_member(leader)->state != MEMORY_OPEN;
    }
    filling_begin_flush(first);
    return await(first, is_answered, "FLUSHALL gets no reply");
}

void memory_stages_run(struct world *first) {
    if (!heal(first) || !await(first, is_set_up, "the policy or the memory limit is not set"))
        return;
    fill_under_faults(first);
    for (uint32_t round = 0; round < ROUNDS; round++)
        if (!heal(first) || !stop_members(first) || !fill_without_faults(first)) return;
    filling_judge(first);
    jobs_judge(first);
    if (flush(first) && burst(first, MB, BURST_SUCCEEDS) && heal(first)) filling_judge(first);
}
