/* goals.c: see goals.h. */
#include "tests/simulator/shards/goals.h"

#include <stdio.h>

#include "base/memory.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/balancing/balance_plan.h"
#include "storages/shards/slot_census.h"
#include "tests/simulator/dialogue.h"

enum stage { STAGE_CLIENTS, STAGE_WRITING, STAGE_PURSUING };

/* The last order that a group has accepted. */
struct accepted {
    struct shard_order order;
    uint64_t goal; /* its number; 0 if that was not seen */
    bool is_draining;
    uint64_t given_step;
};

struct goals {
    bool is_wanted, rebalances_on_join;
    bool is_by_slots; /* the last goal, and half of the others */
    enum stage stage;
    struct accepted accepted[GROUPS_MAX];
    uint64_t moved_for[SLOT_COUNT]; /* the number of the last goal that moved the slot */
    struct balance_goal open;       /* as it was first seen, until it has ended */

    /* The last goal. */
    uint32_t writes_left, next_key;
    bool grows;       /* the data, while the goal is open */
    uint32_t drained; /* a group, or NO_GROUP */
    uint64_t old_number, old_bytes;
};

/* These draw no random number, so that the other seeds are not affected. */
static uint64_t draw(uint64_t seed, uint64_t purpose, uint64_t bound) {
    return random_mix(random_mix(seed ^ 0x476f616c) + purpose) % bound;
}

struct goals *goals_create(const struct world_options *options) {
    const uint32_t own_bugs = SHARD_PLANTED_MOVE_AGAIN | SHARD_PLANTED_ORDER_TWICE |
                              SHARD_PLANTED_STALE_MEASURES | SHARD_PLANTED_DRAIN_ENDS_EARLY;
    struct goals *goals = memory_allocate_zeroed(sizeof(*goals));
    goals->is_wanted = draw(options->seed, 0, 8) == 0 || (options->planted_shards & own_bugs) != 0;
    goals->is_wanted &= !options->has_standalone && !options->has_memory;
    goals->rebalances_on_join = draw(options->seed, 1, 3) == 0;
    goals->is_by_slots = draw(options->seed, 3, 4) == 0 && options->planted_shards == 0;
    goals->drained = NO_GROUP;
    return goals;
}

bool goals_are_wanted(const struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *world = &coordinator->groups[group];
        const struct shard_state *state = ownership_state(world);
        if (ownership_is_listed(world) && state != NULL && !shard_state_shares_catalog(state))
            return false;
    }
    return coordinator->goals->is_wanted;
}

uint64_t goals_sparse_bytes(uint64_t seed) {
    return draw(seed, 2, 6) == 0 ? 1 << 20 : 200;
}

/* --- the true state ------------------------------------------------------------------------- */

static void read_goal(const struct shard_state *state, struct balance_goal *goal) {
    CHECK(goal_read(buffer_bytes(&state->catalog.head.goal), goal));
}

static void read_newest_goal(const struct coordinator *coordinator, struct balance_goal *newest) {
    *newest = (struct balance_goal){0};
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct shard_state *state = ownership_state(&coordinator->groups[group]);
        struct balance_goal goal;
        if (state == NULL || group == coordinator->lost) continue;
        read_goal(state, &goal);
        if (catalog_version_compare(goal.round, newest->round) > 0) *newest = goal;
    }
}

static struct shard_id id_of(const struct world *world) {
    struct shard_id id;
    memcpy(&id, world->replica_config.cluster, sizeof(id));
    return id;
}

/* Requires a running node. */
static struct shard_data measure(struct world *world) {
    const struct storages *storages = replica_storages(world_newest(world));
    struct slot_census census = {0};
    slot_census_begin(&census, storages);
    CHECK(slot_census_continue(&census, storages, UINT32_MAX));
    struct shard_data data = {
        .bytes = census.total_bytes,
        .slots = (uint16_t)shard_state_count_slots(storages_shards(storages), SHARD_SELF),
        .largest_slot_bytes = census.bytes[census.largest_slot]};
    slot_census_clear(&census);
    return data;
}

/* --- invariants ----------------------------------------------------------------------------- */

static void check_order(struct world *world, const struct shard_state *state) {
    struct accepted *accepted = &world->coordinator->goals->accepted[world->group];
    if (catalog_version_compare(state->order.round, accepted->order.round) == 0) {
        if (state->order.job != accepted->order.job)
            world_violation(world, "one order has started two jobs");
        return;
    }
    struct balance_goal goal;
    read_goal(state, &goal);
    bool is_present = catalog_version_compare(goal.round, state->order.round) == 0;
    accepted->order = state->order;
    accepted->goal = is_present ? goal.number : 0;
    accepted->is_draining = is_present && goal.members[goal.order.source].is_draining;
    world_trace(world, state->order.job, "accepts an order of goal %llu as job %llu",
                (unsigned long long)accepted->goal, (unsigned long long)state->order.job);
    world->result->figures.orders_accepted++;
}

static void check_drains(struct world *world, const struct shard_state *state) {
    struct balance_goal *open = &world->coordinator->goals->open, goal;
    read_goal(state, &goal);
    if (goal.number > open->number) *open = goal;
    if (goal.number != open->number || !goal_is_open(open) || goal_is_open(&goal)) return;
    bool has_succeeded = goal.state == GOAL_DONE || goal.state == GOAL_UNEVEN;
    for (uint32_t i = 0; i < open->member_count && has_succeeded; i++)
        if (open->members[i].is_draining && goal_find_member(&goal, &open->members[i].id) != NULL)
            world_violation(world, "a drain is done, but its shard has stayed");
    *open = goal;
}

/* An operator's own job may return a slot to a shard that is draining. */
void goals_check(struct world *world, const struct shard_state *state) {
    struct goals *goals = world->coordinator->goals;
    struct accepted *accepted = &goals->accepted[world->group];
    const struct shard_step *step = &state->step;
    if (!goals->is_wanted) return;
    check_order(world, state);
    check_drains(world, state);
    if (step->phase != STEP_GIVEN || step->number == accepted->given_step) return;
    accepted->given_step = step->number;
    if (step->job != accepted->order.job || accepted->goal == 0) return;
    bool may_repeat = accepted->is_draining && goals->stage == STAGE_CLIENTS;
    for (uint32_t slot = step->range.first; slot <= step->range.last; slot++) {
        if (goals->moved_for[slot] == accepted->goal && !may_repeat)
            world_violation(world, "slot %u moves twice for one goal", slot);
        goals->moved_for[slot] = accepted->goal;
    }
}

const char *goals_unfinished(const struct world *world) {
    const struct shard_state *state = ownership_state(world);
    if (!goals_are_wanted(world->coordinator) || state == NULL || !ownership_is_listed(world))
        return NULL;
    struct balance_goal goal, newest;
    read_goal(state, &goal);
    read_newest_goal(world->coordinator, &newest);
    if (goal_is_open(&goal)) return "a goal is open";
    return catalog_version_compare(goal.round, newest.round) != 0 ? "its goal is outdated" : NULL;
}

/* --- the operators -------------------------------------------------------------------------- */

static bool write_words(struct world *world, struct buffer *out, const char *words) {
    world_trace(world, 0, "the operator sends %s", words);
    dialogue_write(out, words);
    return true;
}

/* A goal by slots would wait for a group that is never upgraded. */
static bool uses_slots(const struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *world = &coordinator->groups[group];
        if (ownership_state(world) == NULL ||
            storages_level(replica_storages(world_newest(world))) < LEVEL_OF_GOAL_OPTIONS)
            return false;
    }
    return coordinator->goals->is_by_slots;
}

static bool write_rebalance(struct world *world, bool is_by_slots, struct buffer *out) {
    return write_words(
        world, out, is_by_slots ? "RAFT SHARDS REBALANCE SLOTS WITHGOAL" : "RAFT SHARDS REBALANCE");
}

static bool write_drain(struct world *world, uint32_t group, struct buffer *out) {
    struct shard_id id = id_of(&world->coordinator->groups[group]);
    char words[64];
    (void)snprintf(words, sizeof(words), "RAFT SHARDS DRAIN %.*s", (int)sizeof(id), id.bytes);
    return write_words(world, out, words);
}

static bool ask_at_random(struct world *world, struct buffer *out) {
    const struct coordinator *coordinator = world->coordinator;
    struct storages *storages = replica_storages(world_newest(world));
    if (coordinator->goals->rebalances_on_join &&
        storages_settings(storages)->cluster_rebalance != REBALANCE_ON_JOIN)
        return world_chance(world, 300) && write_words(world, out, "RAFT SET cluster-rebalance 1");
    uint64_t choice = world_below(world, 1000);
    if (choice < 60) return write_rebalance(world, uses_slots(coordinator) && choice < 30, out);
    if (choice < 75) return write_words(world, out, "RAFT SHARDS REBALANCE CANCEL");
    return choice < 80 &&
           write_drain(world, (uint32_t)world_below(world, coordinator->group_count), out);
}

/* Most values are small. A few can be as large as all the others together. */
static bool write_key(struct world *world, struct buffer *out) {
    struct goals *goals = world->coordinator->goals;
    char key[32];
    (void)snprintf(key, sizeof(key), "skew%u", goals->next_key++);
    if (ownership_owner(world, key_slot(bytes_of_text(key))) != world) return false;
    size_t size =
        world_below(world, world_chance(world, 30) ? 1000u << world_below(world, 4) : 150);
    buffer_append_format(out, "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%zu\r\n%*s\r\n", strlen(key), key,
                         size, (int)size, "");
    goals->writes_left--;
    return true;
}

/* Faults may lose a request, or make the goal fail. */
static bool pursue(struct world *world, struct buffer *out) {
    const struct coordinator *coordinator = world->coordinator;
    const struct goals *goals = coordinator->goals;
    struct balance_goal goal;
    read_newest_goal(coordinator, &goal);
    bool is_new = goal.number > goals->old_number;
    if (goals->drained != NO_GROUP && ownership_is_listed(&coordinator->groups[goals->drained])) {
        struct shard_id id = id_of(&coordinator->groups[goals->drained]);
        const struct goal_member *member = goal_find_member(&goal, &id);
        if (!goal_is_open(&goal) || member == NULL || !member->is_draining)
            return write_drain(world, goals->drained, out);
    }
    bool has_failed = goal.state == GOAL_FAILED || goal.state == GOAL_CANCELLED;
    return (!is_new || has_failed || !goal.rebalances || goal.is_by_slots != goals->is_by_slots) &&
           write_rebalance(world, goals->is_by_slots, out);
}

bool goals_ask(struct world *world, bool is_finishing, struct buffer *out) {
    const struct goals *goals = world->coordinator->goals;
    if (!goals->is_wanted || !ownership_is_listed(world)) return false;
    if (goals->stage == STAGE_CLIENTS) return !is_finishing && ask_at_random(world, out);
    if (goals->stage == STAGE_PURSUING && world_chance(world, 300) && pursue(world, out))
        return true;
    /* One group grows, also if it has got slots from the goal. */
    bool writes = goals->stage == STAGE_WRITING || world->group == 1;
    return writes && goals->writes_left > 0 && write_key(world, out);
}

/* --- the last goal -------------------------------------------------------------------------- */

bool goals_have_begun(const struct coordinator *coordinator) {
    return coordinator->goals->stage != STAGE_CLIENTS;
}

void goals_begin(struct coordinator *coordinator) {
    coordinator->goals->stage = STAGE_WRITING;
    coordinator->goals->writes_left = (uint32_t)world_between(&coordinator->groups[0], 20, 100);
}

bool goals_have_data(struct coordinator *coordinator) {
    return coordinator->goals->writes_left == 0;
}

void goals_ask_anew(struct coordinator *coordinator) {
    struct balance_goal goal;
    read_newest_goal(coordinator, &goal);
    coordinator->goals->old_number = goal.number;
    coordinator->goals->old_bytes = 0;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->goals->old_bytes += measure(&coordinator->groups[group]).bytes;
}

void goals_pursue(struct coordinator *coordinator) {
    struct goals *goals = coordinator->goals;
    struct world *first = &coordinator->groups[0];
    uint32_t listed = 0;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        listed += ownership_is_listed(&coordinator->groups[group]);
    if (listed > 1 && world_chance(first, listed > 2 ? 500 : 150))
        goals->drained = (uint32_t)world_below(first, coordinator->group_count);
    goals->grows = world_chance(first, 350);
    goals->writes_left = goals->grows ? 60 : 0;
    goals->is_by_slots = uses_slots(coordinator);
    goals->stage = STAGE_PURSUING;
    goals_ask_anew(coordinator);
}

bool goals_are_reached(struct coordinator *coordinator) {
    const struct goals *goals = coordinator->goals;
    struct balance_goal goal;
    read_newest_goal(coordinator, &goal);
    return goal.number > goals->old_number && goal.rebalances &&
           goal.is_by_slots == goals->is_by_slots &&
           (goal.state == GOAL_DONE || goal.state == GOAL_UNEVEN) &&
           (goals->drained == NO_GROUP ||
            !ownership_is_listed(&coordinator->groups[goals->drained]));
}

bool goals_stop_writing(struct coordinator *coordinator) {
    coordinator->goals->writes_left = 0;
    return coordinator->goals->grows;
}

/* Keys may have expired since the shards measured them. */
void goals_judge(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    struct balance_goal goal;
    read_newest_goal(coordinator, &goal);
    bool is_by_slots = goal.measure == MEASURE_SLOTS || coordinator->goals->is_by_slots;
    uint64_t most = 0, least = UINT64_MAX, largest = 0, expired = coordinator->goals->old_bytes;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        if (!ownership_is_listed(&coordinator->groups[group])) continue;
        struct shard_data data = measure(&coordinator->groups[group]);
        uint64_t load = is_by_slots ? data.slots : data.bytes;
        if (load > most) most = load;
        if (load < least) least = load;
        if (data.largest_slot_bytes > largest) largest = data.largest_slot_bytes;
        expired -= data.bytes < expired ? data.bytes : expired;
    }
    uint64_t allowed = most * BALANCE_SPREAD_PERCENT / 100 + 2 * expired;
    if (goal.state == GOAL_UNEVEN) allowed += 2 * largest;
    if (is_by_slots) allowed = 1;
    if (most - least > allowed)
        world_violation(first, "the goal has ended, but the shards have between %llu and %llu: %s",
                        (unsigned long long)least, (unsigned long long)most, goal.reason);
    first->result->figures.goals_reached++;
    first->result->figures.shards_drained += coordinator->goals->drained != NO_GROUP;
}
