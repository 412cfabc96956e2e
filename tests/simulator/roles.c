/* roles.c: which nodes are witnesses. A cluster begins as 2 + 1 or 3 + 2. Restarts then change
 * roles, and nodes join in either role, but a data node always stays among the voters. */
#include "base/table.h"
#include "src/replica/state/replica_internal.h"
#include "tests/simulator/shards/splitting.h"
#include "tests/simulator/witnesses.h"

/* One seed in eight. */
bool roles_seed_has_witnesses(const struct world_options *options) {
    if (options->witnesses != SEEDS_SOME) return options->witnesses == SEEDS_ALL;
    return random_mix(options->seed ^ 0x77519c) % 8 == 0;
}

static uint32_t nodes_in_role(const struct world *world, bool is_witness) {
    uint32_t nodes = 0;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].exists && world->nodes[id].is_witness == is_witness) nodes |= 1u << id;
    return nodes;
}

uint32_t roles_witnesses(const struct world *world) {
    return nodes_in_role(world, true);
}

uint32_t roles_data_nodes(const struct world *world) {
    return nodes_in_role(world, false);
}

bool roles_is_last_data_node(const struct world *world, uint32_t id) {
    uint32_t staying = roles_data_nodes(world) & ~world->member_plan.leaving;
    return !world->nodes[id].is_witness && (staying & ~(1u << id)) == 0;
}

bool roles_are_known(const struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists) continue;
        if (node->replica == NULL || replica_witnesses(node->replica) != roles_witnesses(world))
            return false;
        if (node->is_witness && replica_origin(node->replica) == 0) return false;
    }
    return true;
}

static bool lacks_witnesses(const struct world *world) {
    return (uint32_t)__builtin_popcount(roles_witnesses(world)) < world_count_nodes(world) / 2;
}

void roles_choose(struct world *world) {
    if (!world->witnesses.is_used) return;
    while (lacks_witnesses(world))
        world->nodes[world_any_data_node(world)].is_witness = true;
    /* Only one node, so that every majority has another one that campaigns. */
    if (!world->is_calm && world_chance(world, 250))
        world->witnesses.without_priority = world_any_node(world);
}

void roles_choose_for_joiner(struct world *world, struct node *node, uint32_t replaced) {
    if (!world->witnesses.is_used) return;
    uint32_t others = roles_data_nodes(world) & ~world->member_plan.leaving & ~(1u << replaced);
    if ((others & ~(1u << node->id)) == 0) return;
    node->is_witness = world_chance(world, lacks_witnesses(world) ? 800 : 300);
    world->result->figures.witnesses_joined += node->is_witness;
}

/* While the members change, it is not known which data node will stay. */
static bool may_change_role(const struct world *world, const struct node *node) {
    if (node->is_witness) return true;
    if (world->fault_on[FAULT_members] && !members_are_settled(world)) return false;
    return !roles_is_last_data_node(world, node->id) && !splitting_needs_node(world, node->id);
}

static bool wants_other_role(struct world *world, const struct node *node) {
    if (node->changes_role) return true;
    if (world->healed || !world->fault_on[FAULT_role_changes]) return false;
    return world_chance(world, !node->is_witness && lacks_witnesses(world) ? 600 : 80);
}

static void change_role(struct world *world, struct node *node) {
    struct figures *figures = &world->result->figures;
    node->is_witness = !node->is_witness;
    world_trace(world, node->id, "n%u becomes a %s", node->id,
                node->is_witness ? "witness" : "data node");
    figures->became_witness += node->is_witness;
    figures->became_data_node += !node->is_witness;
    figures->became_witness_blocked += node->is_witness && node->had_blocked_clients;
}

void roles_configure(struct world *world, struct node *node, struct replica_config *config) {
    if (!world->witnesses.is_used) return;
    if (wants_other_role(world, node) && may_change_role(world, node)) change_role(world, node);
    node->changes_role = node->had_blocked_clients = false;
    config->is_witness = node->is_witness;
    config->has_log = node->has_run;
    /* A scrub takes many steps, so it is frequent only where it has something to find. */
    config->scrub_interval_us =
        world_paced_us(world, world->fault_on[FAULT_decays] ? 1000 : 8000, 3);
    if (node->id == world->witnesses.without_priority) config->raft.unfit |= RAFT_UNFIT_PRIORITY;
    if (node->is_witness) world_trace(world, node->id, "n%u is a witness", node->id);
}

void roles_restore_priority(struct world *world) {
    uint32_t id = world->witnesses.without_priority;
    if (id == 0 || roles_witnesses(world) != 0 || world_count_nodes(world) <= 2) return;
    struct node *node = &world->nodes[id];
    world->witnesses.without_priority = 0;
    if (node->replica == NULL) return;
    uint32_t unfit = node->replica->config.raft.unfit & ~(uint32_t)RAFT_UNFIT_PRIORITY;
    replica_set_unfit(node->replica, unfit, node_moment(world, node));
}

void roles_node_stops(struct node *node) {
    const struct table *sessions = node->replica->sessions;
    for (uint32_t i = 0; i < table_size(sessions); i++) {
        const struct session *session = table_at(sessions, i);
        node->had_blocked_clients |= session->is_parked;
    }
}

void roles_strike(struct world *world, struct node *node) {
    static const enum doom ends[] = {DOOM_STOP, DOOM_KILL, DOOM_POWER_LOSS};
    if (node->replica == NULL || node->doom != DOOM_NONE) return;
    node->changes_role = true;
    node->doom = ends[world_below(world, COUNT_OF(ends))];
    node->doom_place = DOOM_ANYWHERE;
    node->doom_in = (uint32_t)world_below(world, 40);
}

void roles_restart_in_other_role(struct world *world, struct node *node) {
    node->changes_role = true;
    node_kill(world, node, world_chance(world, 500));
    node_start(world, node);
}
