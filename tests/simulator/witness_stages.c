/* witness_stages.c: scripted stages of a seed with witnesses.
 *
 * A succession is the case for which a witness stores its files. All data nodes but one are down
 * until the witnesses have compacted their logs. Then that one is lost permanently, the others
 * return, and they must serve. It runs either at the end of the faults or in a healthy cluster.
 *
 * After the verdict on the clients, each witness must come to rest, and must be able to serve from
 * its own files. Last, one data node reports a wrong digest. */
#include "src/replica/state/replica_internal.h"
#include "tests/simulator/witnesses.h"

enum {
    LAG_US = 2000 * 1000, /* then the succession goes on without compaction */
    LAG_ROUND_US = 100 * 1000,
    CRASH_US = 100 * 1000,  /* until a command that was sent has crashed its node */
    BLOCK_US = 150 * 1000,  /* until the workers have emptied the lists */
    VERIFY_US = 500 * 1000, /* between two requests for RAFT VERIFY */
    SMALL_LOG_BYTES = 4096,
};

static const struct raft *raft_of(const struct node *node) {
    bool runs = node->replica != NULL && replica_state(node->replica) == REPLICA_RUNNING;
    return runs ? replica_raft(node->replica) : NULL;
}

static bool has(uint32_t nodes, uint32_t id) {
    return (nodes >> id & 1) == 1;
}

static uint32_t count_of(uint32_t nodes) {
    return (uint32_t)__builtin_popcount(nodes);
}

static uint32_t any_of(struct world *world, uint32_t nodes) {
    for (uint64_t skipped = world_below(world, count_of(nodes)); skipped > 0; skipped--)
        nodes &= nodes - 1;
    return (uint32_t)__builtin_ctz(nodes);
}

static void retain_no_log(struct world *world) {
    world->replica_config.snapshot.log_retain = 0;
    world->replica_config.snapshot.busy_log_min = world->replica_config.snapshot.busy_log_retain =
        0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct node *node = &world->nodes[id];
        node->log_retain = 0;
        if (node->replica != NULL)
            replica_set_snapshot_limits(node->replica, world->replica_config.snapshot);
    }
}

static void stop(struct world *world, uint32_t nodes) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        if (!has(nodes, id)) continue;
        world->nodes[id].is_dead = true;
        node_kill(world, &world->nodes[id], world_chance(world, 500));
    }
}

/* --- a succession --------------------------------------------------------------------------- */

/* The data nodes but one are a minority, and so are that one and all of those but one. */
static bool suits_succession(const struct world *world) {
    uint32_t count = world_count_nodes(world), data = count_of(roles_data_nodes(world));
    return data >= 2 && 2 * (data - 1) < count;
}

/* The logs of the nodes that are down end before the first entry of every witness. */
static bool are_left_behind(struct world *world) {
    uint64_t last_index = 0, base_index = UINT64_MAX;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists) continue;
        if (node->is_dead && node->durable_index > last_index) last_index = node->durable_index;
        if (node->is_dead || !node->is_witness) continue;
        if (raft_of(node) == NULL) return false;
        if (raft_base_index(raft_of(node)) < base_index)
            base_index = raft_base_index(raft_of(node));
    }
    return last_index < base_index && base_index != UINT64_MAX;
}

static bool have_snapshots_after(const struct world *world, uint64_t index) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (has(roles_witnesses(world), id) &&
            (raft_of(node) == NULL ||
             replica_snapshot_status(node->replica).position.index <= index))
            return false;
    }
    return true;
}

/* In a healthy cluster, RAFT SNAPSHOT must get each witness a file, however often it is sent. */
static void leave_behind(struct world *world, uint32_t lagging) {
    world_trace(world, lagging, "succession: the nodes of mask %x fall behind", lagging);
    stop(world, lagging);
    retain_no_log(world);
    if (world->healed) clients_spread(world);
    uint64_t began_us = world->now_us, index = world->witnesses.commit_index;
    while (!world_run_until(world, world->now_us + LAG_ROUND_US, are_left_behind) &&
           !world->result->violated) {
        uint64_t waited_us = world->now_us - began_us;
        bool is_owed =
            world->healed && world->crashing == NULL && !have_snapshots_after(world, index);
        if (waited_us >= LAG_US && !is_owed) return;
        if (waited_us >= LAG_US + world_patience_us(world))
            world_violation(world, "a witness gets no snapshot although it is asked to");
        for (uint32_t id = 1; id <= world->node_count; id++)
            if (world->nodes[id].is_witness && raft_of(&world->nodes[id]) != NULL)
                replica_snapshot_ask(world->nodes[id].replica);
    }
}

static bool survivor_has_crashed(struct world *world) {
    return world->nodes[world->witnesses.survivor].replica == NULL;
}

/* All witnesses restart as well, and one of them with a wall clock that is far ahead. */
static void restart_all(struct world *world) {
    struct node *witness = &world->nodes[any_of(world, roles_witnesses(world))];
    world_black_out(world);
    witness->wall_offset_ms = (int64_t)4000 << world_below(world, 10);
    witness_checks_clock_jumps(world, witness);
}

static bool lose_survivor(struct world *world, uint32_t lagging) {
    struct witnesses *witnesses = &world->witnesses;
    uint32_t successor = any_of(world, lagging), lost = witnesses->survivor;
    bool is_behind = are_left_behind(world);
    bool lacks_priority = world_chance(world, 300), restarts_all = world_chance(world, 300);
    uint32_t absent = lacks_priority || world_chance(world, 500) ? lagging & ~(1u << successor) : 0;
    if (2 * (count_of(absent) + 1) >= world_count_nodes(world)) absent = 0;
    world_trace(world, lost, "succession: n%u is lost, and the nodes of mask %x return", lost,
                lagging & ~absent);
    faults_heal(world, false);
    world->ailing = lost;
    world->ailment = AILMENT_dead;
    stop(world, absent | 1u << lost);
    if (lacks_priority && witnesses->without_priority == 0) witnesses->without_priority = successor;
    if (restarts_all) restart_all(world);
    witnesses->halted = 0;
    if (!world_comes_back(world)) return false;

    struct figures *figures = &world->result->figures;
    uint32_t returned = lagging & ~absent;
    figures->successions += is_behind;
    figures->successions_priority_0 += is_behind && returned == 1u << witnesses->without_priority;
    figures->successions_halted += is_behind && (witnesses->halted & returned) != 0;
    figures->successions_restarted += is_behind && restarts_all;
    return true;
}

static bool live_through_succession(struct world *world) {
    struct witnesses *witnesses = &world->witnesses;
    uint32_t data_nodes = roles_data_nodes(world);
    witnesses->survivor = any_of(world, data_nodes);
    uint32_t lagging = data_nodes & ~(1u << witnesses->survivor);
    leave_behind(world, lagging);
    struct node *survivor = &world->nodes[witnesses->survivor];
    if (world->crashing != NULL && raft_of(survivor) != NULL && world_chance(world, 700)) {
        crashing_send(world, survivor);
        (void)world_run_until(world, world->now_us + CRASH_US, survivor_has_crashed);
    }
    if (world->result->violated) return false;
    /* A node with corrupt files is not intact, so it does not count towards the majority. */
    bool may_lose = !damage_is_open(world) && roles_data_nodes(world) == data_nodes;
    return !may_lose || lose_survivor(world, lagging);
}

bool witness_stages_under_faults(struct world *world) {
    bool is_possible =
        !world->fault_on[FAULT_members] && !world->is_calm && suits_succession(world);
    if (!is_possible || !world_chance(world, 400)) return true;
    world->witnesses.had_succession = true;
    return live_through_succession(world);
}

/* Makes half of the nodes witnesses, and prefers one on which a worker is blocked. */
static bool rearrange_roles(struct world *world) {
    world->lull_until_us = world->now_us + BLOCK_US;
    (void)world_run_until(world, world->lull_until_us, NULL);
    uint32_t wanted = world_count_nodes(world) / 2, former = roles_witnesses(world);
    uint32_t blocked = clients_node_of_worker(world);
    if (blocked != 0 && has(roles_data_nodes(world), blocked))
        roles_restart_in_other_role(world, &world->nodes[blocked]);
    while (count_of(roles_witnesses(world)) > wanted) {
        uint32_t id = any_of(world, former & roles_witnesses(world));
        roles_restart_in_other_role(world, &world->nodes[id]);
    }
    for (uint32_t count = count_of(roles_witnesses(world)); count < wanted; count++)
        roles_restart_in_other_role(world, &world->nodes[world_any_data_node(world)]);
    faults_heal(world, false);
    return world_comes_back(world);
}

bool witness_stages_when_healthy(struct world *world) {
    bool is_possible = !world->witnesses.had_succession && !world->is_calm &&
                       world_count_nodes(world) >= 3 && !damage_is_open(world);
    if (!is_possible || !world_chance(world, 600)) return true;
    if (!rearrange_roles(world)) return false;
    if (suits_succession(world) && !live_through_succession(world)) return false;
    faults_heal(world, false);
    return world_comes_back(world);
}

/* --- after the verdict ---------------------------------------------------------------------- */

static bool are_all_linked(const struct world *world) {
    uint32_t nodes = roles_data_nodes(world) | roles_witnesses(world);
    for (uint32_t from = 1; from <= world->node_count; from++)
        for (uint32_t to = 1; to <= world->node_count; to++)
            if (from != to && has(nodes, from) && has(nodes, to) && !world->nodes[from].link_up[to])
                return false;
    return true;
}

static bool is_at_rest(struct world *world) {
    return are_all_linked(world) && witness_checks_unfinished(world) == NULL &&
           checks_converged(world);
}

/* After the fetch that is under way, a witness may need the file that a data node has, and then a
 * new one. */
static bool comes_to_rest(struct world *world) {
    uint64_t patience_us = world_patience_us(world) + 2 * world_transfer_us(world);
    if (world_run_until(world, world->now_us + patience_us, is_at_rest)) return true;
    const char *reason = witness_checks_unfinished(world);
    world_violation(world, "%s", reason != NULL ? reason : "the nodes do not agree again");
    return false;
}

/* checks_node() compares the state that it loads with that of the others. A command that crashes
 * it in the replay is a reason to take another node's snapshot. */
static bool serves_from_own_files(struct world *world, struct node *node) {
    bool must_suffice = !node->is_damaged && world->crashing == NULL;
    uint64_t last_index = raft_persisted_index(raft_of(node));
    roles_restart_in_other_role(world, node);
    if (!comes_to_rest(world)) return false;
    /* The others may have compacted entries that were appended during the restart. */
    bool may_install = false;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct raft *raft = raft_of(&world->nodes[id]);
        may_install |= id != node->id && raft != NULL && raft_base_index(raft) > last_index;
    }
    const struct replica_statistics *statistics = replica_statistics(node->replica);
    bool has_installed = statistics->snapshots_installed > 0;
    if (must_suffice && (statistics->repairs > 0 || (has_installed && !may_install)))
        world_violation(world, "the files of the witness n%u are not a complete copy", node->id);
    world->result->figures.witness_copies_loaded += must_suffice && !has_installed;
    roles_restart_in_other_role(world, node);
    return comes_to_rest(world);
}

/* Of two data nodes both must stop, and the witnesses must notice. Of more, only the wrong one. */
static bool have_judged_digests(struct world *world) {
    uint32_t data_nodes = roles_data_nodes(world);
    bool is_tie = count_of(data_nodes) == 2;
    uint32_t must_stop = is_tie ? data_nodes : 1u << world->witnesses.diverged;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists) continue;
        if ((replica_state(node->replica) == REPLICA_DAMAGED) != has(must_stop, id)) return false;
        if (node->is_witness &&
            (replica_witness_status(node->replica).disagreement_index != 0) != is_tie)
            return false;
    }
    return true;
}

static void diverge(struct world *world) {
    if (count_of(roles_data_nodes(world)) < 2) return;
    struct node *node = &world->nodes[world_any_data_node(world)];
    world_trace(world, node->id, "the state of n%u goes bad", node->id);
    world->witnesses.diverged = node->id;
    world->result->figures.digests_diverged++;
    uint64_t end_us = world->now_us + world_patience_us(world);
    while (world->now_us < end_us && !world->result->violated) {
        if (raft_of(node) != NULL)
            (void)replica_operate(node->replica,
                                  &(struct replica_operation){.kind = REPLICA_VERIFY});
        if (world_run_until(world, world->now_us + VERIFY_US, have_judged_digests)) return;
    }
    world_violation(world, "the state of n%u differs, and the right nodes do not stop", node->id);
}

void witness_stages_after_verdict(struct world *world) {
    struct replica_snapshot_limits *limits = &world->replica_config.snapshot;
    uint32_t witnesses = roles_witnesses(world);
    if (witnesses == 0 || !comes_to_rest(world)) return;
    world->is_calm = false; /* Restarts follow. */
    bool loads_early = world_chance(world, 500);
    struct node *witness = &world->nodes[any_of(world, witnesses)];
    if (loads_early && !serves_from_own_files(world, witness)) return;
    if (limits->log_min > SMALL_LOG_BYTES) limits->log_min = SMALL_LOG_BYTES;
    retain_no_log(world);
    if (!comes_to_rest(world)) return;
    if (loads_early || serves_from_own_files(world, witness)) diverge(world);
}
