/* ownership.c: the invariants between groups.
 *
 * A group's committed state is that of the first node to apply each entry. It is copied here, so
 * it stays known while the nodes are down. After each entry, no slot has two owners, and a slot
 * without an owner has been given to a group that has staged all of its keys. */
#include "base/memory.h"
#include "src/replica/cluster/cluster_internal.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/shards/channels.h"
#include "tests/simulator/shards/claims.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/goals.h"
#include "tests/simulator/shards/limits.h"
#include "tests/simulator/shards/standalone.h"

struct staged {
    uint64_t step;
    bool is_complete;
};

/* What a group has committed. */
struct view {
    uint64_t applied, log_ms;
    uint64_t taking_ms; /* while a step is taken in portions: no later than its first one; or 0 */
    uint32_t unheard; /* the nodes that a leader did not hear while the step was frozen, as bits */
    bool is_member, has_state;
    struct shard_id cluster;
    uint8_t statuses[SLOT_COUNT];
    uint32_t slot_count;
    struct shard_step step;
    uint32_t target;                  /* the step's, as a group */
    struct staged staged[GROUPS_MAX]; /* by source */
    uint32_t forgotten;               /* the groups that it has forgotten, as bits */
    struct shard_counters counters;
    uint64_t loads[NODES_MAX + 1]; /* the boot in which the node was last checked */
};

struct ownership {
    uint32_t founder; /* the first shard, or NO_GROUP while that is not known */
    struct view views[GROUPS_MAX];
    uint8_t owners[SLOT_COUNT]; /* groups, or NO_GROUP */
    uint32_t unowned;
    /* A slot's time minus the log time of its owner. Without an owner: the slot's time. */
    struct slot_time offsets[SLOT_COUNT];
};

static void set_founder(struct ownership *ownership, uint32_t group) {
    struct view *view = &ownership->views[group];
    ownership->founder = group;
    view->is_member = true;
    view->slot_count = SLOT_COUNT;
    memset(view->statuses, SLOT_OWNED, SLOT_COUNT);
    memset(ownership->owners, (int)group, SLOT_COUNT);
}

struct ownership *ownership_create(const struct coordinator *coordinator) {
    struct ownership *ownership = memory_allocate_zeroed(sizeof(*ownership));
    ownership->founder = NO_GROUP;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        memset(ownership->views[group].statuses, SLOT_ELSEWHERE, SLOT_COUNT);
    if (!coordinator->meets_mutually) set_founder(ownership, 0);
    return ownership;
}

void ownership_destroy(struct ownership *ownership) {
    memory_release(ownership);
}

static struct view *view_of(const struct world *world) {
    return &world->coordinator->ownership->views[world->group];
}

uint32_t ownership_group_of(const struct world *world, const struct shard_id *id) {
    const struct coordinator *coordinator = world->coordinator;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (memcmp(coordinator->groups[group].replica_config.cluster, id, sizeof(*id)) == 0)
            return group;
    return NO_GROUP;
}

/* --- following the committed state ---------------------------------------------------------- */

/* The group that has answered the MEET of the first one to join. */
static uint32_t find_founder(const struct world *world, const struct shard_id *cluster) {
    const struct ownership *ownership = world->coordinator->ownership;
    for (uint32_t group = 0; group < GROUPS_MAX; group++) {
        const struct view *view = &ownership->views[group];
        bool may_be = ownership->founder == NO_GROUP || ownership->founder == group;
        if (may_be && group != world->group && view->has_state &&
            shard_id_equal(&view->cluster, cluster))
            return group;
    }
    return NO_GROUP;
}

/* Returns whether the group belongs to the cluster. */
static bool note_membership(struct world *world, const struct shard_state *state) {
    struct ownership *ownership = world->coordinator->ownership;
    struct view *view = view_of(world);
    view->cluster = state->cluster;
    if (view->is_member || state->record_count == 1) return view->is_member;
    uint32_t founder = find_founder(world, &state->cluster);
    if (founder == NO_GROUP) {
        world_violation(world, "it has joined a cluster that no other group belongs to");
        return false;
    }
    if (ownership->founder == NO_GROUP) set_founder(ownership, founder);
    world_trace(world, founder, "has joined");
    world->result->figures.shards_joined++;
    view->is_member = true;
    return true;
}

static void note_records(struct world *world, const struct shard_state *state) {
    struct view *view = view_of(world);
    uint32_t forgotten = 0;
    for (uint32_t i = 0; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        uint32_t group = ownership_group_of(world, &record->id);
        CHECK(group != NO_GROUP);
        forgotten |= (uint32_t)shard_is_forgotten(record) << group;
        const struct shard_import *import = &record->import;
        struct staged staged = {import->step,
                                import->step != 0 && import->keys.size == import->size};
        struct staged *known = &view->staged[group];
        if (staged.step == known->step && staged.is_complete == known->is_complete) continue;
        *known = staged;
        world_trace(world, staged.step, "stages step %llu of g%u%s",
                    (unsigned long long)staged.step, group,
                    staged.is_complete ? " completely" : "");
        if (staged.step != 0) coordinator_disturb(&world->coordinator->groups[group], world);
    }
    if (forgotten == view->forgotten) return;
    world_trace(world, forgotten, "has forgotten the groups of mask %x", forgotten);
    world->result->figures.shards_forgotten += (forgotten & ~view->forgotten) != 0;
    world->result->figures.forgets_refuted += (view->forgotten & ~forgotten) != 0;
    view->forgotten = forgotten;
}

/* A node may lose what its clients leave behind only if the leader cannot wait for it. */
static void excuse_unheard_nodes(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (view_of(world)->unheard >> id & 1) jobs_node_was_unheard(world, id);
}

static void note_step(struct world *world, const struct shard_state *state) {
    static const char *const phases[] = {"over", "frozen", "given"};
    struct coordinator *coordinator = world->coordinator;
    struct figures *figures = &world->result->figures;
    struct view *view = view_of(world);
    const struct shard_step *step = &state->step;
    bool is_same = step->phase == view->step.phase && step->number == view->step.number;
    view->step = *step;
    figures->steps_aborted += state->counters.steps_aborted - view->counters.steps_aborted;
    figures->keys_moved += state->counters.keys_imported - view->counters.keys_imported;
    view->counters = state->counters;
    if (is_same) return;
    if (step->phase != STEP_NONE)
        view->target = ownership_group_of(world, &state->records[step->target].id);
    world_trace(world, step->number, "step %llu with slots %u-%u for g%u is %s",
                (unsigned long long)step->number, step->range.first, step->range.last, view->target,
                phases[step->phase]);
    if (step->phase == STEP_NONE) return;
    struct world *target = &coordinator->groups[view->target];
    if (step->phase == STEP_FROZEN) {
        view->unheard = 0;
        figures->steps_frozen++;
        figures->steps_side_by_side += view_of(target)->step.phase != STEP_NONE;
    } else {
        figures->steps_given++;
        excuse_unheard_nodes(world);
    }
    coordinator_disturb(world, target);
}

static void note_given(struct world *world, uint32_t slot) {
    struct ownership *ownership = world->coordinator->ownership;
    uint64_t given_ms = (uint64_t)view_of(world)->step.given_log_ms;
    ownership->owners[slot] = NO_GROUP;
    ownership->unowned++;
    ownership->offsets[slot].low_ms += given_ms;
    ownership->offsets[slot].high_ms += given_ms;
    view_of(world)->slot_count--;
}

/* `taken`: the log time of TAKE, as far as it is known. */
static void note_taken(struct world *world, uint32_t slot, struct slot_time taken) {
    struct ownership *ownership = world->coordinator->ownership;
    if (ownership->owners[slot] != NO_GROUP) {
        world_violation(world, "it owns slot %u, and so does g%u", slot, ownership->owners[slot]);
        return;
    }
    ownership->owners[slot] = (uint8_t)world->group;
    ownership->unowned--;
    ownership->offsets[slot].low_ms -= taken.high_ms;
    ownership->offsets[slot].high_ms -= taken.low_ms;
    view_of(world)->slot_count++;
}

static void note_slots(struct world *world, const struct shard_state *state, struct slot_time now) {
    enum { BLOCK = 256 };
    struct view *view = view_of(world);
    if (memcmp(view->statuses, state->statuses, SLOT_COUNT) == 0) return;
    for (uint32_t block = 0; block < SLOT_COUNT; block += BLOCK) {
        if (memcmp(&view->statuses[block], &state->statuses[block], BLOCK) == 0) continue;
        for (uint32_t slot = block; slot < block + BLOCK; slot++) {
            bool owned = view->statuses[slot] <= SLOT_FROZEN;
            bool owns = shard_state_owns(state, (uint16_t)slot);
            if (owned && !owns) note_given(world, slot);
            if (owns && !owned) note_taken(world, slot, now);
            view->statuses[slot] = state->statuses[slot];
        }
    }
}

static void check_unowned(struct world *world) {
    const struct ownership *ownership = world->coordinator->ownership;
    uint32_t on_their_way = 0;
    if (world->coordinator->lost != NO_GROUP) return;
    for (uint32_t group = 0; group < GROUPS_MAX && ownership->unowned > 0; group++) {
        const struct view *view = &ownership->views[group];
        const struct staged *staged = &ownership->views[view->target].staged[group];
        if (view->step.phase == STEP_GIVEN && staged->step == view->step.number &&
            staged->is_complete)
            on_their_way += view->step.range.last - view->step.range.first + 1u;
    }
    if (on_their_way == ownership->unowned) return;
    world_violation(world, "%u slots have no owner, but %u are given and completely staged",
                    ownership->unowned, on_their_way);
}

void ownership_check(struct world *world, const struct node *node) {
    if (node->is_witness || world->coordinator->split.has_begun) return;
    if (replica_rolls_back(node->replica)) { /* Its state is being discarded. */
        /* It has answered the commands before the stopped one, which changes no counter. */
        standalone_observe(world, replica_storages(node->replica));
        return;
    }
    if (world->coordinator->claims != NULL) {
        claims_check(world, node);
        return;
    }
    struct view *view = view_of(world);
    uint64_t applied = replica_applied_index(node->replica), before = view->applied;
    const struct storages *storages = replica_storages(node->replica);
    const struct shard_state *state = storages_shards(storages);
    bool has_loaded = state != NULL && view->loads[node->id] != node->boots;
    view->loads[node->id] = node->boots;
    if (has_loaded) world->result->figures.loads_during_steps += ownership_has_open_step(world);
    if (view->step.phase == STEP_FROZEN && node->replica->leading)
        view->unheard |= ~replica_nodes_in_touch(node->replica);
    if (applied <= before) return;
    view->applied = applied;
    standalone_observe(world, storages);
    view->has_state = state != NULL;
    if (state == NULL) return;
    bool is_member = note_membership(world, state);
    catalogs_check(world, replica_storages(node->replica));
    if (!is_member) return;
    /* One effect may have applied several entries. */
    struct slot_time now = {view->log_ms, (uint64_t)storages_now_ms(storages)};
    struct entry entry;
    if (raft_entry_at(replica_raft(node->replica), before + 1, &entry))
        now.low_ms = entry_stamp_ms(entry.image);
    view->log_ms = now.high_ms;
    /* The TTLs of each portion begin when it is inserted. */
    if (view->taking_ms != 0) now.low_ms = view->taking_ms;
    view->taking_ms = 0;
    for (uint32_t i = 0; i < state->record_count; i++)
        if (state->records[i].import.taken_size > 0) view->taking_ms = now.low_ms;
    note_records(world, state);
    note_step(world, state);
    goals_check(world, state);
    note_slots(world, state, now);
    check_unowned(world);
    limits_check(world, storages);
    channels_check(world, replica_storages(node->replica));
}

void ownership_note_loss(struct world *world) {
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (ownership_owner(world, (uint16_t)slot) == world) note_given(world, slot);
}

/* --- queries -------------------------------------------------------------------------------- */

bool ownership_is_member(const struct world *world) {
    return view_of(world)->is_member;
}

bool ownership_is_alone(const struct world *world) {
    return view_of(world)->has_state && !view_of(world)->is_member;
}

bool ownership_is_listed(const struct world *world) {
    const struct view *views = world->coordinator->ownership->views;
    uint32_t forgotten = 0;
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        forgotten |= views[group].forgotten;
    const struct view *view = view_of(world);
    return view->is_member && world->group != world->coordinator->lost &&
           (view->slot_count > 0 || (forgotten >> world->group & 1) == 0);
}

bool ownership_has_open_step(const struct world *world) {
    const struct view *view = view_of(world);
    bool has_step = view->step.phase != STEP_NONE;
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        has_step |= view->staged[group].step != 0;
    return has_step;
}

struct world *ownership_owner(const struct world *world, uint16_t slot) {
    uint8_t owner = world->coordinator->ownership->owners[slot];
    return owner == NO_GROUP ? NULL : &world->coordinator->groups[owner];
}

const struct shard_state *ownership_state(const struct world *world) {
    struct replica *newest = NULL;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica == NULL || replica_state(replica) != REPLICA_RUNNING) continue;
        if (replica_is_unloaded(replica) || replica_is_witness(replica)) continue;
        if (newest == NULL || replica_applied_index(replica) > replica_applied_index(newest))
            newest = replica;
    }
    return newest == NULL ? NULL : storages_shards(replica_storages(newest));
}

struct slot_time ownership_slot_time(const struct world *world, uint16_t slot) {
    const struct world *owner = ownership_owner(world, slot);
    struct slot_time offset = world->coordinator->ownership->offsets[slot];
    uint64_t log_ms = owner == NULL ? 0 : owner->log_ms;
    return (struct slot_time){offset.low_ms + log_ms, offset.high_ms + log_ms};
}

/* --- the end -------------------------------------------------------------------------------- */

static bool has_true_map(const struct world *world, const struct shard_state *state) {
    const uint8_t *owners = world->coordinator->ownership->owners;
    uint8_t groups[SHARD_NOBODY + 1];
    memset(groups, NO_GROUP, sizeof(groups));
    for (uint32_t i = 0; i < state->record_count; i++)
        groups[i] = (uint8_t)ownership_group_of(world, &state->records[i].id);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (groups[state->owners[slot]] != owners[slot]) return false;
    return true;
}

static bool lists_true_shards(const struct world *world, const struct shard_state *state) {
    const struct coordinator *coordinator = world->coordinator;
    uint32_t listed = 0, expected = 0;
    for (uint32_t i = 0; i < state->record_count; i++)
        if (!shard_is_forgotten(&state->records[i]))
            listed |= 1u << ownership_group_of(world, &state->records[i].id);
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        expected |= (uint32_t)ownership_is_listed(&coordinator->groups[group]) << group;
    return listed == expected;
}

const char *ownership_unfinished(const struct world *world) {
    const struct shard_state *state = ownership_state(world);
    if (!ownership_is_member(world)) return "it has not joined";
    if (state == NULL) return "no running node has the shard's state";
    if (view_of(world)->step.phase != STEP_NONE) return "a step is open";
    if (shard_state_open_job(state) != NULL) return "a migration is open";
    if (!ownership_is_listed(world)) return NULL; /* Nobody sends it reports any more. */
    if (ownership_has_open_step(world)) return "keys are staged";
    if (world->coordinator->ownership->unowned > 0) return "slots have no owner";
    if (!lists_true_shards(world, state)) return "its list of shards is wrong";
    return has_true_map(world, state) ? NULL : "its slot map is wrong";
}

static void count_jobs(struct figures *figures, const struct shard_state *state) {
    for (uint32_t i = 0; i < state->job_count; i++) {
        figures->migrations_succeeded += state->jobs[i].state == JOB_SUCCEEDED;
        figures->migrations_failed += state->jobs[i].state == JOB_FAILED;
        figures->migrations_cancelled += state->jobs[i].state == JOB_CANCELLED;
    }
}

void ownership_judge(struct world *world) {
    const struct storages *storages = replica_storages(world_newest(world));
    const struct table *table = storages->databases[0].table;
    catalogs_judge(world);
    if (world->coordinator->lost == NO_GROUP)
        count_jobs(&world->result->figures, storages_shards(storages));
    for (uint32_t i = 0; table != NULL && i < table_size(table); i++) {
        struct bytes key = item_key_span(table_at(table, i));
        if (ownership_owner(world, key_slot(key)) != world)
            world_violation(world, "it has the key %.*s, but not its slot", (int)key.size,
                            key.data);
    }
}
