/* splitting.c: see splitting.h. */
#include "tests/simulator/shards/splitting.h"

#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/witnesses.h"

void splitting_note_nodes(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->split.uuids[group] = coordinator->groups[group].member_plan.next_uuid;
}

/* The noted data nodes of a group that are not about to leave, as bits. */
static uint32_t noted_nodes(const struct world *world) {
    uint32_t nodes = roles_data_nodes(world) & ~world->member_plan.leaving;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].uuid > world->coordinator->split.uuids[world->group])
            nodes &= ~(1u << id);
    return nodes;
}

bool splitting_needs_node(const struct world *world, uint32_t id) {
    const struct coordinator *coordinator = world->coordinator;
    if (coordinator == NULL) return false;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (noted_nodes(&coordinator->groups[group]) != (group == world->group ? 1u << id : 0))
            return false;
    return true;
}

/* NULL if no node runs, or it does not know that group. */
static const struct shard_record *record_of(const struct world *other, const struct world *world) {
    const struct shard_state *state = ownership_state(world);
    struct shard_id id;
    memcpy(&id, other->replica_config.cluster, sizeof(id));
    uint8_t index = state == NULL ? SHARD_NOBODY : shard_state_find(state, &id);
    return index == SHARD_NOBODY ? NULL : &state->records[index];
}

static bool is_lost(const struct world *other, const struct world *world) {
    const struct shard_record *record = record_of(other, world);
    return record != NULL && record->standing == STANDING_LOST;
}

static void cut(struct coordinator *coordinator, uint32_t a, uint32_t b, bool is_forced) {
    coordinator->split.cuts[a] |= 1u << b;
    coordinator->split.wishes[a] |= (uint32_t)is_forced << b;
}

/* Two groups remove each other. A third one reaches both, or is on the side of the second. */
void splitting_begin(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    uint32_t count = coordinator->group_count, a = (uint32_t)world_below(first, count);
    uint32_t b = (a + (uint32_t)world_between(first, 1, count - 1)) % count;
    coordinator->split.has_begun = true;
    cut(coordinator, a, b, true);
    cut(coordinator, b, a, true);
    if (count > 2 && world_chance(first, 700)) {
        uint32_t c = 0 + 1 + 2 - a - b;
        cut(coordinator, a, c, world_chance(first, 700));
        cut(coordinator, c, a, world_chance(first, 500));
    }
    for (uint32_t group = 0; group < count; group++)
        world_trace(&coordinator->groups[group], coordinator->split.cuts[group],
                    "fault: cut from the groups of mask %x", coordinator->split.cuts[group]);
}

/* The next group that the operator wants to remove, or NULL. */
static struct world *next_wish(const struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    for (uint32_t group = 0; group < coordinator->group_count && !is_lost(world, world); group++)
        if ((coordinator->split.wishes[world->group] >> group & 1) != 0 &&
            !is_lost(&coordinator->groups[group], world))
            return &coordinator->groups[group];
    return NULL;
}

/* It waits until the other group misses this one too, so that both often act at the same time. */
bool splitting_ask(struct world *world, struct buffer *out) {
    const struct world *other = next_wish(world);
    const struct shard_record *own = other == NULL ? NULL : record_of(world, other);
    bool is_due =
        own != NULL && (own->is_unreachable || is_lost(world, other) || is_lost(other, other));
    return is_due && operator_forget_by_force(world, other, out);
}

bool splitting_is_complete(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (next_wish(&coordinator->groups[group]) != NULL) return false;
    return true;
}

void splitting_end_cut(struct coordinator *coordinator) {
    struct figures *figures = &coordinator->groups[0].result->figures;
    uint32_t owned = 0;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct shard_state *state = ownership_state(&coordinator->groups[group]);
        owned += state == NULL ? 0 : shard_state_count_slots(state, SHARD_SELF);
        coordinator->split.cuts[group] = 0;
    }
    world_trace(&coordinator->groups[0], owned, "the cut ends, and the groups own %u slots", owned);
    figures->splits++;
    figures->splits_with_two_owners += owned > SLOT_COUNT;
}

bool splitting_has_survived(const struct world *world) {
    return !is_lost(world, world);
}

/* Whether the survivor names this group as the owner of exactly the slots that it owns. */
static bool knows_slots_of(const struct world *survivor, const struct world *other) {
    const struct shard_state *state = ownership_state(survivor), *truth = ownership_state(other);
    uint8_t index = (uint8_t)(record_of(other, survivor) - state->records);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if ((state->owners[slot] == index) != (truth->owners[slot] == SHARD_SELF)) return false;
    return true;
}

static const char *disagreement(const struct world *survivor) {
    const struct coordinator *coordinator = survivor->coordinator;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *other = &coordinator->groups[group];
        if (is_lost(other, survivor) == splitting_has_survived(other))
            return "the groups disagree on which of them remain";
        if (!knows_slots_of(survivor, other)) return "a slot map is wrong";
        if (splitting_has_survived(other) && !catalogs_are_equal(survivor, other))
            return "the remaining shards have different catalogs";
    }
    return ownership_state(survivor)->step.phase == STEP_NONE ? NULL : "a step is open";
}

const char *splitting_unsettled(const struct coordinator *coordinator) {
    const struct world *groups = coordinator->groups, *end = groups + coordinator->group_count;
    uint32_t owned = 0;
    for (const struct world *world = groups; world < end; world++) {
        if (ownership_state(world) == NULL) return "no running node has a shard's state";
        owned += shard_state_count_slots(ownership_state(world), SHARD_SELF);
    }
    if (owned != SLOT_COUNT)
        return owned > SLOT_COUNT ? "slots have two owners" : "slots have no owner";
    for (const struct world *world = groups; world < end; world++) {
        const char *reason = splitting_has_survived(world) ? disagreement(world) : NULL;
        if (reason != NULL) return reason;
    }
    return NULL;
}

bool splitting_is_settled(struct coordinator *coordinator) {
    return splitting_unsettled(coordinator) == NULL;
}
