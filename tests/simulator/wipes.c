/* wipes.c: with --wipes, machines lose their data directories instead of an operator changing the
 * members. An empty node then asks all members to join, as with raft-replace-lost and --cluster.
 *
 * A machine is wiped between any two effects, preferably while its node is a learner or in a joint
 * configuration. It counts as lost until its new node is an established voter, which is what a
 * rolling update waits for. A lost directory may come back unchanged, and then runs beside the new
 * node. If a majority is lost, the directories beyond a minority do come back, at the latest with
 * the healing. The usual checks therefore apply: nothing that was acknowledged may be missing. */
#include "base/memory.h"
#include "src/replica/cluster/rejoin.h"
#include "tests/simulator/witnesses.h"
#include "tests/simulator/world.h"

/* So that the rate limit delays no replacement beyond the liveness checks. */
enum { WIPES_MAX = REJOIN_BURST - 1 };

struct request {
    uint64_t ticket, boot;
};

struct machine {
    uint32_t nodes; /* that have had its address, as bits 1 << id */
    uint32_t node;  /* the newest of them */
    bool is_lost;
    bool must_return;                       /* its directory is needed for a majority */
    uint64_t uuid;                          /* of the empty node that asks to join; 0: none */
    bool is_witness;                        /* that node */
    struct request requests[NODES_MAX + 1]; /* by the member that was asked */
};

struct wipes {
    uint32_t count;
    uint32_t machine_count;
    struct machine machines[NODES_MAX + 1]; /* by port, which is the id of its first node */
    uint32_t due;                           /* nodes that are wiped when they stop */
    uint32_t away;                          /* nodes whose directories may come back */
    uint32_t needed;                        /* those of them that must */
};

void wipes_create(struct world *world) {
    struct wipes *wipes = world->wipes = memory_allocate_zeroed(sizeof(*wipes));
    wipes->machine_count = world->node_count;
    for (uint32_t id = 1; id <= world->node_count; id++)
        wipes->machines[id] = (struct machine){.nodes = 1u << id, .node = id};
}

static struct machine *machine_of(struct wipes *wipes, uint32_t id) {
    uint32_t port = 1;
    while ((wipes->machines[port].nodes >> id & 1) == 0)
        port++;
    return &wipes->machines[port];
}

bool wipes_are_open(const struct world *world) {
    const struct wipes *wipes = world->wipes;
    if (wipes == NULL) return false;
    for (uint32_t port = 1; port <= wipes->machine_count; port++)
        if (wipes->machines[port].is_lost) return true;
    return wipes->due != 0;
}

/* --- losing directories ----------------------------------------------------------------------- */

static bool may_wipe(const struct world *world, const struct machine *machine) {
    const struct wipes *wipes = world->wipes;
    if (world->healed || wipes->count == WIPES_MAX || damage_is_open(world)) return false;
    for (uint32_t port = 1; port <= wipes->machine_count; port++) {
        const struct machine *other = &wipes->machines[port];
        if (other != machine && !other->is_lost && !world->nodes[other->node].is_witness)
            return true;
    }
    return false; /* The clients need a data node. */
}

static bool loses_majority(const struct wipes *wipes) {
    uint32_t gone = 0;
    for (uint32_t port = 1; port <= wipes->machine_count; port++)
        gone += wipes->machines[port].is_lost && !wipes->machines[port].must_return;
    return gone + 1 > (wipes->machine_count - 1) / 2;
}

static void count_wipe(struct world *world, const struct node *node) {
    struct figures *figures = &world->result->figures;
    const struct member *self = members_find(&node->members, node->id);
    bool is_learner = self == NULL || (self->flags & MEMBER_PROMOTE) != 0;
    figures->wipes++;
    figures->wipes_of_learners += is_learner;
    figures->wipes_while_joint += node->members.joint;
}

static void wipe(struct world *world, struct machine *machine) {
    struct wipes *wipes = world->wipes;
    wipes->due &= ~machine->nodes;
    if (!may_wipe(world, machine)) return;
    if (!machine->is_lost) {
        machine->must_return = loses_majority(wipes);
        if (machine->must_return && !world_chance(world, 300)) return;
        world->result->figures.wipes_of_majorities += machine->must_return;
    }
    wipes->count++;
    machine->is_lost = true;
    machine->uuid = ++world->member_plan.next_uuid;
    /* Sometimes its configuration has the wrong role at first. */
    bool is_wrong = world->witnesses.is_used && world_chance(world, 200);
    machine->is_witness = world->nodes[machine->node].is_witness != is_wrong;
    memset(machine->requests, 0, sizeof(machine->requests));
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct node *node = &world->nodes[id];
        if ((machine->nodes >> id & 1) == 0 || !node->exists) continue;
        world_trace(world, id, "n%u is wiped", id);
        count_wipe(world, node);
        publishing_node_leaves(world, id);
        world->member_plan.leaving |= 1u << id;
        wipes->away |= 1u << id;
        if (machine->must_return) wipes->needed |= 1u << id;
        node->exists = false;
        node_kill(world, node, true);
    }
}

void wipes_node_stopped(struct world *world, const struct node *node) {
    if (world->wipes != NULL && (world->wipes->due >> node->id & 1) == 1)
        wipe(world, machine_of(world->wipes, node->id));
}

static void doom(struct world *world, uint32_t id, uint64_t effects_max) {
    struct node *node = &world->nodes[id];
    struct machine *machine = machine_of(world->wipes, id);
    if (!node->exists || node->doom != DOOM_NONE || !may_wipe(world, machine)) return;
    world->wipes->due |= 1u << id;
    node->doom = DOOM_POWER_LOSS;
    node->doom_place = DOOM_ANYWHERE;
    node->doom_in = (uint32_t)world_below(world, effects_max);
}

void wipes_strike(struct world *world) {
    uint32_t leader = world_leader(world);
    doom(world, leader != 0 && world_chance(world, 400) ? leader : world_any_node(world), 40);
}

void wipes_when_voters_change(struct world *world, uint32_t newcomers) {
    if (newcomers == 0 || !world_chance(world, 400)) return;
    bool hits_newcomer = world_chance(world, 700);
    doom(world, hits_newcomer ? (uint32_t)__builtin_ctz(newcomers) : world_any_node(world), 10);
}

static void bring_back(struct world *world, uint32_t id) {
    world_trace(world, id, "n%u has its directory again", id);
    world->result->figures.directories_returned++;
    world->wipes->away &= ~(1u << id);
    world->wipes->needed &= ~(1u << id);
    world->nodes[id].exists = true;
    world_at(world, world->now_us, (struct event){.kind = EVENT_START, .to = id});
}

void wipes_heal(struct world *world) {
    if (world->wipes == NULL) return;
    world->wipes->due = 0;
    while (world->wipes->needed != 0)
        bring_back(world, (uint32_t)__builtin_ctz(world->wipes->needed));
}

/* --- rejoining -------------------------------------------------------------------------------- */

static void check_role(struct world *world, const struct machine *machine, uint32_t replaced) {
    /* Otherwise a member may not know of the last change of a role yet. */
    if (replaced == 0 || world->fault_on[FAULT_role_changes]) return;
    if (machine->is_witness && !world->nodes[replaced].is_witness)
        world_violation(world, "a witness replaces the data node n%u", replaced);
}

static bool admit(struct world *world, struct machine *machine, const struct node *asked) {
    const struct member *member = members_admit(world, asked, machine->uuid);
    if (member == NULL) return false;
    if (member->replaces == 0 || (machine->nodes >> member->replaces & 1) == 0)
        world_violation(world, "n%u joins in the place of n%u", member->id, member->replaces);
    check_role(world, machine, member->replaces);
    world->result->figures.rejoins++;
    world->nodes[member->id].is_witness = machine->is_witness;
    members_start(world, member->id);
    machine->node = member->id;
    machine->nodes |= 1u << member->id;
    machine->uuid = 0;
    if (!world->healed && world_chance(world, 300)) world->wipes->due |= 1u << member->id;
    return true;
}

static void ask(struct world *world, struct machine *machine, struct node *asked) {
    struct request *open = &machine->requests[asked->id];
    if (open->ticket != 0 && open->boot == asked->boots &&
        replica_change_status(asked->replica, open->ticket).state == REPLICA_CHANGE_OPEN)
        return;
    struct rejoin_request request = {
        .node = {.port = (uint32_t)(machine - world->wipes->machines), .host = "world"},
        .is_witness = machine->is_witness,
        .is_on_for_node = true,
        .is_on_for_member = world_chance(world, 900),
        .is_confirmed = true};
    memcpy(request.node.uuid, &machine->uuid, sizeof(machine->uuid));
    struct rejoin_step step = rejoin_advance(asked->replica, &request, node_moment(world, asked));
    *open = (struct request){step.ticket, asked->boots};
    world->result->figures.lost_learners_removed += step.action == REJOIN_REMOVE;
    if (step.lost != 0) world_trace(world, step.lost, "n%u finds n%u lost", asked->id, step.lost);
    if (step.obstacle != REJOIN_OBSTACLE_OTHER_ROLE || !world_chance(world, 300)) return;
    /* The operator corrects the role, and starts over. */
    machine->is_witness = !machine->is_witness;
    machine->uuid = ++world->member_plan.next_uuid;
}

static void tend_machine(struct world *world, struct machine *machine) {
    for (uint32_t id = 1; id <= world->node_count && machine->uuid != 0; id++) {
        struct node *asked = &world->nodes[id];
        if (!members_node_runs(asked) || replica_is_removed(asked->replica)) continue;
        if (!admit(world, machine, asked) && raft_leader(replica_raft(asked->replica)) != 0)
            ask(world, machine, asked);
    }
    const struct node *node = &world->nodes[machine->node];
    if (!members_node_runs(node) || !rejoin_is_established_voter(node->replica)) return;
    if (machine->uuid != 0) return;
    machine->is_lost = machine->must_return = false;
    world->wipes->needed &= ~machine->nodes;
}

void wipes_tend(struct world *world) {
    struct wipes *wipes = world->wipes;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        if ((wipes->due >> id & 1) == 1 && world_chance(world, 500))
            wipe(world, machine_of(wipes, id));
        if ((wipes->away >> id & 1) == 1 && !world->healed && world_chance(world, 8))
            bring_back(world, id);
    }
    for (uint32_t port = 1; port <= wipes->machine_count; port++)
        tend_machine(world, &wipes->machines[port]);
}
