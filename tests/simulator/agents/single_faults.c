/* single_faults.c: the faults that the agent must hide from its clients. One node is faulty at a
 * time, and the next fault begins when all nodes have caught up. Half of the faults last until the
 * agent's clients have been served without that node. */
#include "src/replica/state/replica_internal.h"
#include "tests/simulator/agents/agents.h"
#include "tests/simulator/witnesses.h"

enum {
    SMALLEST_CLUSTER = 3,
    ENTRIES_IN_FLIGHT = 4,
    REST_US = 20 * 1000,
    FOR_EVER_US = 1000 * 1000 * 1000
};

/* In every second seed with an agent. */
void single_faults_choose(struct world *world) {
    if (world->node_count < SMALLEST_CLUSTER || !world_chance(world, 500)) return;
    world->has_single_faults = true;
    world->is_calm = false;
    for (uint32_t i = 0; i < FAULT_COUNT; i++)
        world->fault_on[i] &= i == FAULT_members || i == FAULT_clock_drifts;
    world->fault_on[FAULT_disconnections] = world_chance(world, 500);
}

static bool is_healthy(struct world *world) {
    uint32_t leader = world_leader(world);
    if (leader == 0 || !members_are_settled(world)) return false;
    uint64_t commit_index = raft_commit_index(replica_raft(world->nodes[leader].replica));
    commit_index -= commit_index < ENTRIES_IN_FLIGHT ? commit_index : ENTRIES_IN_FLIGHT;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists) continue;
        if (!members_node_runs(node) || node->stopping) return false;
        if (replica_available_nodes(node->replica, UINT32_MAX) != UINT32_MAX) return false;
        if (raft_persisted_index(replica_raft(node->replica)) < commit_index) return false;
        if (!node->is_witness && !replica_serves(node->replica)) return false;
        for (uint32_t peer = 1; peer <= world->node_count; peer++)
            if (peer != id && world->nodes[peer].exists && !node->link_up[peer]) return false;
    }
    return true;
}

static void set_cut(struct world *world, uint32_t id, bool inward, bool outward) {
    for (uint32_t peer = 1; peer <= world->node_count; peer++) {
        world->links[peer][id].cut = inward;
        world->links[id][peer].cut = outward;
    }
}

static void begin_single_fault(struct world *world, struct node *node) {
    static const struct {
        enum fault fault;
        enum doom doom;
    } kinds[] = {{FAULT_kills, DOOM_KILL},       {FAULT_power_losses, DOOM_POWER_LOSS},
                 {FAULT_clean_stops, DOOM_STOP}, {FAULT_pauses, DOOM_PAUSE},
                 {FAULT_partitions, DOOM_NONE},  {FAULT_one_way_cuts, DOOM_NONE},
                 {FAULT_hung_disks, DOOM_NONE}};
    uint64_t kind = world_below(world, COUNT_OF(kinds));
    enum fault fault = kinds[kind].fault;
    world_trace(world, fault, "single fault: %s of n%u", faults_name(fault), node->id);
    world->result->figures.single_faults++;
    node->is_dead = true; /* If it ends, it stays down. */
    node->doom = kinds[kind].doom;
    node->doom_place = (enum doom_place)world_below(world, DOOM_PLACES);
    node->doom_in = (uint32_t)world_below(world, node->doom_place == DOOM_ANYWHERE ? 40 : 4);
    node->pause_us = FOR_EVER_US;
    bool inward = world_chance(world, 500);
    if (fault == FAULT_one_way_cuts) set_cut(world, node->id, inward, !inward);
    if (fault == FAULT_partitions) set_cut(world, node->id, true, true);
    if (fault == FAULT_hung_disks) faults_hang_disk(world, node);
    if ((fault == FAULT_partitions || fault == FAULT_power_losses) && world_chance(world, 500))
        agents_partition(world, node->id, UINT64_MAX);
}

static void end_single_fault(struct world *world, struct node *node) {
    world_trace(world, node->id, "n%u recovers", node->id);
    node->is_dead = false;
    node->doom = DOOM_NONE;
    if (node->ready_us > world->now_us) node->ready_us = node->held_until_us = world->now_us;
    set_cut(world, node->id, false, false);
    simulated_disk_hang(node->disk, false);
    agents_partition(world, node->id, 0);
    node_start(world, node);
}

/* Most faults hit a round in flight. Clients may rest meanwhile, so that the faulty node's late
 * records find their ledgers at the same round. */
static void live_through_fault(struct world *world) {
    uint32_t id = agents_await_request(world);
    world_run_until(world, world->now_us + world_below(world, 2000), NULL);
    if (!is_healthy(world)) return;
    if (!world->nodes[id].exists || world_chance(world, 300))
        id = world_chance(world, 500) ? world_leader(world) : world_any_node(world);
    if (world_chance(world, 400)) world->lull_until_us = UINT64_MAX;
    begin_single_fault(world, &world->nodes[id]);
    world_run_until(world, world->now_us + world_paced_us(world, 30, 7), NULL);
    if (world_chance(world, 500) && !agents_await_replies(world)) return;
    end_single_fault(world, &world->nodes[id]);
}

/* After the loss of any one node, a majority and a data node must remain. */
bool single_faults_allow_loss(const struct world *world, uint32_t id, bool is_replaced) {
    if (!world->has_single_faults || id == 0) return true;
    return __builtin_popcount(roles_data_nodes(world) & ~(1u << id)) >= 2 &&
           world_count_nodes(world) + is_replaced > SMALLEST_CLUSTER;
}

static bool await_health(struct world *world) {
    uint64_t patience_us = world_patience_us(world) + 2 * world_transfer_us(world);
    if (world_run_until(world, world->now_us + patience_us, is_healthy)) return true;
    world_violation(world, "the cluster does not recover from a single fault");
    return false;
}

void single_faults_run(struct world *world, uint64_t end_us) {
    while (await_health(world) && agents_await_replies(world) && world->now_us < end_us) {
        if (world->lull_until_us > world->now_us) world->lull_until_us = world->now_us + REST_US;
        world_run_until(world, world->now_us + world_paced_us(world, 250, 2), NULL);
        if (world->fault_on[FAULT_members] && world_chance(world, 300))
            members_strike(world);
        else
            live_through_fault(world);
    }
}
