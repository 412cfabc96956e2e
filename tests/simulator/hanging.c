/* hanging.c: the invariants about disks that hang.
 *
 * A node is overdue for an observer once its first hanging write is older than a grace period, in
 * which nothing kept its packets from that observer. Then:
 *
 *   1. The observer does not count it when it reports how many failures the cluster tolerates, and
 *      does not claim to serve if no quorum is left.
 *   2. If the observer leads, no entry that it appends gives an element to a client of that node.
 *
 * To see who gets an element, the blocking pops in the simulator's registry are wrapped. */
#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/loans.h"
#include "tests/simulator/world.h"

enum { REPORT_INTERVAL_US = 250 * 1000, CALM_DELAY_US = 400, WRAPPED_MAX = 1024 };

/* A command's function gets no context. One node runs at a time. */
static struct command rows[WRAPPED_MAX];
static void (*original_runs[COMMAND_IDS])(struct command_call *call);
static struct node *running_node;

static bool runs(const struct node *node) {
    return node->replica != NULL && replica_state(node->replica) == REPLICA_RUNNING;
}

/* The clocks drift, and a report may have been lost just before the period began. */
uint64_t hanging_grace_us(const struct world *world) {
    return world->replica_config.raft.disk_stall_us * 11 / 10 + 2 * REPORT_INTERVAL_US;
}

/* --- elements ------------------------------------------------------------------------------- */

static void check_element(const struct node *leader, uint64_t origin_id) {
    const struct replica *replica = leader->replica;
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        const struct origin *origin = &replica->origins.at[i];
        const struct hang_view *view = &leader->hang_views[origin->node];
        if (origin->id != origin_id || view->led_term != raft_term(replica->raft)) continue;
        if (replica->applied_index <= view->last_index) continue;
        world_violation(leader->world,
                        "n%u gives an element to a client of n%u, whose disk has hung for %.3f s",
                        leader->id, origin->node,
                        (double)(leader->world->now_us - view->since_us) / 1e6);
    }
}

static void run_pop(struct command_call *call) {
    original_runs[call->command->id](call);
    const struct node *node = running_node;
    if (call->serves == NULL || call->is_parked || node == NULL || !runs(node)) return;
    if (node->replica->leading && call->storages == node->replica->storages)
        check_element(node, call->origin);
}

void hanging_register_commands(struct command_registry *registry) {
    struct command_registry *plain = command_registry_create();
    storages_register(plain);
    uint32_t count = command_registry_count(plain);
    CHECK(count <= WRAPPED_MAX);
    for (uint32_t i = 0; i < count; i++) {
        rows[i] = *command_registry_at(plain, i);
        if ((rows[i].flags & COMMAND_BLOCKING) == 0 || !command_pops(&rows[i])) continue;
        original_runs[rows[i].id] = rows[i].run;
        rows[i].run = run_pop;
    }
    command_registry_destroy(plain);
    command_registry_add(registry, &(struct command_family){rows, count});
}

void hanging_set_running_node(struct node *node) {
    running_node = node;
}

/* --- who is overdue ------------------------------------------------------------------------- */

static bool knows(const struct node *node, const struct node *other) {
    return members_find(raft_members(node->replica->raft), other->id) != NULL;
}

static bool can_report(const struct world *world, const struct node *from, const struct node *to) {
    if (!runs(from) || !runs(to) || !knows(from, to) || !knows(to, from)) return false;
    if (from->held_until_us >= world->now_us || to->held_until_us >= world->now_us) return false;
    if (from == to) return true;
    const struct link *link = &world->links[from->id][to->id];
    return from->link_up[to->id] && !link->cut && link->drop_per_mille == 0 &&
           link->delay_max_us <= CALM_DELAY_US &&
           link->last_us[0] <= world->now_us + CALM_DELAY_US && to->inbox_count < 64;
}

static void update_views(struct world *world, const struct node *hung) {
    bool hangs = hung->exists && simulated_disk_holds_log_write(hung->disk);
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct node *observer = &world->nodes[id];
        struct hang_view *view = &observer->hang_views[hung->id];
        if (!hangs || !can_report(world, hung, observer))
            *view = (struct hang_view){0};
        else if (view->since_us == 0 || view->since_us < hung->held_until_us ||
                 view->since_us < observer->held_until_us)
            *view = (struct hang_view){.since_us = world->now_us};
    }
}

static uint32_t overdue_nodes(const struct world *world, const struct node *observer) {
    uint32_t nodes = 0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        uint64_t since_us = observer->hang_views[id].since_us;
        if (since_us != 0 && world->now_us - since_us > hanging_grace_us(world)) nodes |= 1u << id;
    }
    return nodes;
}

/* --- the checks ----------------------------------------------------------------------------- */

static void check_tolerance(struct world *world, const struct node *node, uint32_t overdue) {
    const struct replica *replica = node->replica;
    uint32_t voters = members_voters(raft_members(replica->raft));
    int reported = __builtin_popcount(replica_available_nodes(replica, voters));
    int working = __builtin_popcount(voters & ~overdue);
    world->result->figures.tolerances_checked++;
    if (reported > working)
        world_violation(world, "n%u counts on %d voters, but only %d have a working disk", node->id,
                        reported, working);
    /* A node that does not even reach a quorum finds that out by losing its leader. */
    uint32_t reached = 1u << node->id;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if ((overdue & 1u << id) != 0 && replica->link_up[id]) reached |= 1u << id;
    bool lacks_disks =
        raft_is_quorum(replica->raft, reached) && !raft_is_quorum(replica->raft, ~overdue);
    bool must_not_serve = lacks_disks || (overdue & 1u << node->id) != 0;
    if (must_not_serve && replica_outage(replica) == OUTAGE_NONE)
        world_violation(world, "n%u reports no outage, but disks that it needs hang", node->id);
}

/* A leader that may append nothing of its own cannot keep the promise. */
static void note_leading(struct node *node, uint32_t overdue) {
    const struct replica *replica = node->replica;
    bool may_append = replica->leading && !journal_is_full(replica->journal) &&
                      raft_transfer_target(replica->raft) == 0;
    for (uint32_t id = 1; id <= NODES_MAX; id++) {
        struct hang_view *view = &node->hang_views[id];
        if (!may_append || (overdue & 1u << id) == 0) {
            view->led_term = 0;
        } else if (view->led_term != raft_term(replica->raft) && node->phase == PHASE_TURN_END) {
            view->led_term = raft_term(replica->raft);
            view->last_index = raft_last_index(replica->raft);
        }
    }
}

void hanging_check(struct world *world, struct node *node) {
    if (!world->has_hung) return;
    for (uint32_t id = 1; id <= world->node_count; id++)
        update_views(world, &world->nodes[id]);
    if (!runs(node)) return;
    uint32_t overdue = overdue_nodes(world, node);
    note_leading(node, overdue);
    if (overdue != 0 && node->phase == PHASE_TURN_END) check_tolerance(world, node, overdue);
}
