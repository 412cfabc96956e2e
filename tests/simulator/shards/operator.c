/* operator.c: each group's operator turns cluster mode on, joins the cluster, and then moves slots,
 * cancels migrations and forgets shards. The operators do not coordinate with each other. They
 * choose their requests from the true state, but any request may be refused or lost. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/shards/shards.h"
#include "storages/core/keyspace/state.h"
#include "storages/generic/cluster_mode.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/shards/claims.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/goals.h"
#include "tests/simulator/shards/limits.h"
#include "tests/simulator/shards/restores.h"
#include "tests/simulator/shards/splitting.h"
#include "tests/simulator/shards/standalone.h"

struct meeting {
    uint32_t node; /* 0: there is none */
    uint64_t boot, ticket, until_us;
    struct shard_address address;
    struct buffer answer; /* for RAFT SHARDS JOIN; empty until it has arrived */
};

struct operator_state {
    uint64_t next_us; /* it rests until then */
    struct meeting meeting;
    bool is_ready;       /* for a mutual meeting */
    bool knows_old_jobs; /* after operators_finish() */
    uint64_t last_old_job;
};

struct operators {
    struct operator_state at[GROUPS_MAX];
    uint32_t cancel_per_mille;
    uint32_t leaver; /* the group that is to be emptied and forgotten, or NO_GROUP */
    uint64_t leave_us;
    bool is_finishing;
};

struct operators *operators_create(struct world *world) {
    const struct coordinator *coordinator = world->coordinator;
    struct operators *operators = memory_allocate_zeroed(sizeof(*operators));
    operators->cancel_per_mille = world_chance(world, 400) ? 0 : 20u << world_below(world, 4);
    bool forgets = world_chance(world, coordinator->group_count > 2 ? 300 : 50);
    operators->leaver = forgets ? (uint32_t)world_below(world, coordinator->group_count) : NO_GROUP;
    operators->leave_us = coordinator->election_us * world_between(world, 2, 12);
    return operators;
}

void operators_destroy(struct operators *operators) {
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        buffer_clear(&operators->at[group].meeting.answer);
    memory_release(operators);
}

static struct operator_state *operator_of(const struct world *world) {
    return &world->coordinator->operators->at[world->group];
}

/* RAFT SHARDS with these arguments, which may be binary. */
static void write_request(struct world *world, struct buffer *out, const struct bytes *arguments,
                          uint32_t count) {
    world_trace(world, count, "the operator sends %.*s", (int)arguments[0].size, arguments[0].data);
    buffer_append_format(out, "*%u\r\n$4\r\nRAFT\r\n$6\r\nSHARDS\r\n", count + 2);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_format(out, "$%zu\r\n", arguments[i].size);
        buffer_append_bytes(out, arguments[i]);
        buffer_append(out, "\r\n", 2);
    }
}

void operator_write_request(struct world *world, struct buffer *out, const struct bytes *arguments,
                            uint32_t count) {
    write_request(world, out, arguments, count);
}

static struct world *other_group(struct world *world) {
    uint32_t count = world->coordinator->group_count;
    return &world->coordinator->groups[(world->group + world_between(world, 1, count - 1)) % count];
}

/* --- joining -------------------------------------------------------------------------------- */

static bool write_setting(const struct world *world, const struct node *node, struct buffer *out) {
    const struct storages *storages = replica_storages(node->replica);
    char words[48];
    if (storages->settings.cluster_enabled == 0) {
        bool keeps_databases = standalone_choices(world)->database_clients != 0;
        snprintf(words, sizeof(words), "RAFT SET cluster-enabled %d",
                 keeps_databases ? CLUSTER_ENABLED_WITH_DATABASES : 1);
        dialogue_write(out, words);
        return true;
    }
    if (world->memory != NULL) return filling_write_policy(node, out);
    if (!world->coordinator->evicts || storages->settings.maxmemory_policy == EVICT_ALL_RANDOM)
        return false;
    snprintf(words, sizeof(words), "RAFT SET maxmemory-policy %d", EVICT_ALL_RANDOM);
    dialogue_write(out, words);
    return true;
}

static bool knows_a_node_of(const struct world *world, const struct world *other) {
    const struct shard_state *state = ownership_state(world);
    for (uint32_t id = 1; state != NULL && id <= other->node_count; id++) {
        char uuid[SHARD_UUID_SIZE] = {0};
        store_u64(uuid, other->nodes[id].uuid);
        if (other->nodes[id].exists && !other->nodes[id].is_witness &&
            shard_state_find_node(state, uuid) != SHARD_NOBODY)
            return true;
    }
    return false;
}

/* Two shards that have both replaced all nodes that the other one knows need another MEET. */
static struct world *find_stranger(const struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    for (uint32_t group = 0; group < coordinator->group_count && ownership_is_listed(world);
         group++) {
        struct world *other = &coordinator->groups[group];
        if (other != world && ownership_is_listed(other) && !knows_a_node_of(world, other) &&
            !knows_a_node_of(other, world))
            return other;
    }
    return NULL;
}

/* NULL if there is none. */
static struct world *choose_host(struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    if (ownership_is_member(world)) return find_stranger(world);
    if (coordinator->meets_mutually && world->group < 2)
        return &coordinator->groups[1 - world->group];
    struct world *host = other_group(world);
    return ownership_is_listed(host) ? host : NULL;
}

void operator_meet(struct world *world, struct node *node) {
    if (world->coordinator->claims != NULL) {
        claims_poll(world, node);
        return;
    }
    struct meeting *meeting = &operator_of(world)->meeting;
    if (meeting->node != node->id || meeting->boot != node->boots || meeting->answer.size > 0)
        return;
    if (meeting->ticket == 0)
        meeting->ticket = replica_meet_begin(node->replica, &meeting->address);
    struct bytes answer = {0};
    enum meet_progress progress = replica_meet_poll(node->replica, meeting->ticket, &answer);
    if (progress == MEET_ANSWERED) {
        buffer_append_bytes(&meeting->answer, answer);
    } else if (progress != MEET_WAITING) {
        world_trace(world, progress, "MEET ends: %.*s", (int)answer.size, answer.data);
        meeting->node = 0;
    }
}

static bool meet(struct world *world, struct node *node, struct buffer *out) {
    struct coordinator *coordinator = world->coordinator;
    struct operator_state *state = operator_of(world);
    struct meeting *meeting = &state->meeting;
    /* After mutual MEETs both groups may be first shards. Then group 1 starts again. */
    if (world->group < 2 && ownership_is_alone(world)) {
        bool resets = world->group == 1 && ownership_is_alone(&coordinator->groups[0]);
        if (resets) cluster_mode_write_switch(out, false);
        return resets;
    }
    if (meeting->answer.size > 0) {
        const struct bytes arguments[] = {BYTES("JOIN"), buffer_bytes(&meeting->answer)};
        write_request(world, out, arguments, COUNT_OF(arguments));
        meeting->answer.size = meeting->node = 0;
        world->result->figures.shards_reconnected += ownership_is_member(world);
        return true;
    }
    if (meeting->node != node->id || meeting->boot != node->boots ||
        world->now_us > meeting->until_us) {
        struct world *host = choose_host(world);
        if (host == NULL) return false;
        /* Mutual meetings begin at about the same time. */
        if (coordinator->meets_mutually && world->group < 2 && !ownership_is_member(world)) {
            state->is_ready = true;
            if (!operator_of(host)->is_ready) return false;
        }
        meeting->node = node->id;
        meeting->boot = node->boots;
        meeting->ticket = 0;
        meeting->until_us = world->now_us + world_paced_us(world, 500, 2);
        meeting->address = links_address_of(&host->nodes[world_any_data_node(host)]);
        world->result->figures.mutual_meetings +=
            state->is_ready && operator_of(host)->meeting.node != 0;
    }
    node_put(node, (struct inbox_item){.link = INBOX_MEET});
    return false;
}

/* --- migrations ----------------------------------------------------------------------------- */

static struct bytes name_a_node(struct world *world, char uuid[SHARD_UUID_SIZE]) {
    memset(uuid, 0, SHARD_UUID_SIZE);
    store_u64(uuid, world->nodes[world_any_data_node(world)].uuid);
    return bytes_of(uuid, SHARD_UUID_SIZE);
}

/* A slot that clients are likely to use. */
static uint16_t choose_slot(struct world *world) {
    static const char *const keys[] = {JOBS_HASH_TAG, JOBS_HASH_TAG, JOBS_HASH_TAG, JOBS_HASH_TAG,
                                       "stream",      "stream",      "churn",       DATES_HASH_TAG,
                                       "w0",          "w1",          "raised0",     "raised1"};
    if (world->coordinator->favors_jobs && world_chance(world, 600))
        return key_slot(BYTES(JOBS_HASH_TAG));
    if (world_chance(world, 550)) return clients_busy_slot(world);
    return key_slot(bytes_of_text(keys[world_below(world, COUNT_OF(keys))]));
}

/* Extends a slot by neighbors that the group owns. */
static struct slot_range widen(struct world *world, const struct shard_state *state,
                               uint16_t slot) {
    uint32_t reach = world_chance(world, 100) ? 4000 : 1u << world_below(world, 6);
    struct slot_range range = {slot, slot};
    for (uint64_t left = world_below(world, reach); left > 0 && range.first > 0; left--)
        range.first -= shard_state_owns(state, range.first - 1);
    for (uint64_t left = world_below(world, reach); left > 0 && range.last < SLOT_COUNT - 1; left--)
        range.last += shard_state_owns(state, range.last + 1);
    return range;
}

/* Appends up to `count` ranges. They may overlap, and then the request is refused. */
static void choose_ranges(struct world *world, const struct shard_state *state, uint32_t count,
                          struct buffer *ranges) {
    for (uint32_t i = 0; i < count; i++) {
        uint16_t slot = choose_slot(world);
        standalone_prefer_slot(world, &slot);
        catalogs_prefer_slot(world, &slot);
        limits_prefer_slot(world, &slot);
        if (!shard_state_owns(state, slot) && !world_chance(world, 20)) continue;
        struct slot_range range = widen(world, state, slot);
        buffer_append(ranges, &range, sizeof(range));
    }
}

static void list_all_ranges(const struct shard_state *state, struct buffer *ranges) {
    struct slot_range range;
    for (uint32_t from = 0; shard_state_next_range(state, SHARD_SELF, &from, &range);)
        buffer_append(ranges, &range, sizeof(range));
}

static bool write_migration(struct world *world, struct world *target, struct buffer *ranges,
                            struct buffer *out) {
    char uuid[SHARD_UUID_SIZE];
    bool has_slots = ranges->size > 0;
    const struct bytes arguments[] = {BYTES("MIGRATE"), name_a_node(target, uuid),
                                      buffer_bytes(ranges)};
    if (has_slots) write_request(world, out, arguments, COUNT_OF(arguments));
    buffer_clear(ranges);
    return has_slots;
}

static bool is_leaving(const struct world *world) {
    const struct operators *operators = world->coordinator->operators;
    return operators->leaver == world->group && world->now_us >= operators->leave_us;
}

static bool operate(struct world *world, const struct shard_state *state, struct buffer *out) {
    const struct operators *operators = world->coordinator->operators;
    struct world *other = other_group(world);
    if (shard_state_open_job(state) != NULL) {
        if (world_chance(world, operators->cancel_per_mille)) {
            write_request(world, out, &BYTES("CANCEL"), 1);
            return true;
        }
        if (!world_chance(world, 100)) return false;
    }
    if (is_leaving(other) && world_chance(world, 500)) {
        char uuid[SHARD_UUID_SIZE];
        const struct bytes arguments[] = {BYTES("FORGET"), name_a_node(other, uuid)};
        write_request(world, out, arguments, COUNT_OF(arguments));
        return true;
    }
    if (is_leaving(other) && world_chance(world, 500)) return false;
    if (world->coordinator->favors_jobs && world_chance(world, 400)) {
        coordinator_stall_follower(world);
        return false;
    }
    struct buffer ranges = {0};
    if (is_leaving(world))
        list_all_ranges(state, &ranges);
    else
        choose_ranges(world, state, (uint32_t)world_between(world, 1, 3), &ranges);
    return write_migration(world, other, &ranges, out);
}

/* Both remaining shards may do this at the same time. */
bool operator_forget_by_force(struct world *world, const struct world *lost, struct buffer *out) {
    const struct shard_state *state = ownership_state(world);
    struct shard_id id;
    struct shard_member member;
    memcpy(&id, lost->replica_config.cluster, sizeof(id));
    uint8_t index = shard_state_find(state, &id);
    if (index == SHARD_NOBODY) return false;
    const struct shard_record *record = &state->records[index];
    if (!record->is_unreachable || record->standing == STANDING_LOST ||
        !shard_members_first(buffer_bytes(&record->members), &member))
        return false;
    const struct bytes arguments[] = {BYTES("FORGET"), bytes_of(member.uuid, sizeof(member.uuid)),
                                      BYTES("FORCE")};
    write_request(world, out, arguments, COUNT_OF(arguments));
    return true;
}

/* --- the end -------------------------------------------------------------------------------- */

static bool has_finished_new_job(const struct world *world) {
    const struct shard_state *state = ownership_state(world);
    const struct operator_state *own = operator_of(world);
    for (uint32_t i = 0; state != NULL && own->knows_old_jobs && i < state->job_count; i++)
        if (state->jobs[i].number > own->last_old_job && state->jobs[i].state == JOB_SUCCEEDED)
            return true;
    return false;
}

/* A cluster that is healthy again has to move a slot. */
static bool finish(struct world *world, const struct shard_state *state, struct buffer *out) {
    struct operator_state *own = operator_of(world);
    if (!own->knows_old_jobs) own->last_old_job = state->last_job;
    own->knows_old_jobs = true;
    /* In a run with restores the operators never stop, and would keep refilling a drained shard. */
    if (world->coordinator->restores != NULL && restores_are_done(world->coordinator) &&
        goals_unfinished(world) != NULL)
        return false;
    struct world *target = other_group(world);
    uint16_t slot = clients_busy_slot(world);
    limits_prefer_slot(world, &slot);
    if (shard_state_open_job(state) != NULL || !shard_state_owns(state, slot) ||
        !ownership_is_listed(target))
        return false;
    struct buffer ranges = {0};
    buffer_append(&ranges, &(struct slot_range){slot, slot}, sizeof(struct slot_range));
    return write_migration(world, target, &ranges, out);
}

/* With --memory instead: a full target would keep a job open until its time-out. */
static bool cancel(struct world *world, const struct shard_state *state, struct buffer *out) {
    if (shard_state_open_job(state) == NULL) return false;
    write_request(world, out, &BYTES("CANCEL"), 1);
    return true;
}

void operators_finish(struct coordinator *coordinator) {
    coordinator->operators->is_finishing = true;
}

void operators_resume(struct coordinator *coordinator) {
    coordinator->operators->is_finishing = false;
    coordinator->operators->leaver = NO_GROUP;
}

bool operators_have_met(const struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (!ownership_is_member(&coordinator->groups[group])) return false;
    return true;
}

bool operators_are_done(struct coordinator *coordinator) {
    uint32_t listed = 0;
    bool has_moved = false;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *world = &coordinator->groups[group];
        if (!members_are_settled(world) || find_stranger(world) != NULL) return false;
        listed += ownership_is_listed(world);
        has_moved |= has_finished_new_job(world);
    }
    if (!catalogs_are_shared(coordinator)) return false;
    has_moved &= limits_are_done(coordinator);
    return operators_have_met(coordinator) && (has_moved || listed < 2);
}

/* --- as a client ---------------------------------------------------------------------------- */

bool operator_ask(struct world *world, uint32_t node, struct buffer *out) {
    struct node *asked = &world->nodes[node];
    struct operator_state *own = operator_of(world);
    catalogs_forget_request(world);
    if (asked->replica == NULL || world->now_us < own->next_us) return false;
    if (!replica_serves(asked->replica) || replica_is_unloaded(asked->replica)) {
        /* The wait for a reply makes the client try another node. */
        dialogue_write(out, "RAFT SET cluster-enabled 1");
        return true;
    }
    if (write_setting(world, asked, out)) return true;
    if (world->coordinator->claims != NULL) return claims_ask(world, asked, out);
    if (!ownership_is_member(world))
        return !standalone_delays_meeting(world) && meet(world, asked, out);
    const struct shard_state *state = ownership_state(world);
    if (state == NULL) return false;
    bool has_loss = world->coordinator->lost != NO_GROUP;
    if (world->coordinator->split.has_begun) return splitting_ask(world, out);
    if (has_loss &&
        operator_forget_by_force(world, &world->coordinator->groups[world->coordinator->lost], out))
        return true;
    if (world->memory != NULL && world->coordinator->operators->is_finishing)
        return cancel(world, state, out);
    if (catalogs_ask(world, asked, world->coordinator->operators->is_finishing, out)) return true;
    if (limits_ask(world, asked, world->coordinator->operators->is_finishing, out)) return true;
    if (goals_ask(world, world->coordinator->operators->is_finishing, out)) return true;
    if (world->coordinator->operators->is_finishing) {
        if (find_stranger(world) != NULL) return meet(world, asked, out);
        return !has_loss && !goals_have_begun(world->coordinator) && finish(world, state, out);
    }
    own->next_us = world->now_us + world_paced_us(world, 100, 3);
    return operate(world, state, out);
}

bool operator_take(struct world *world, const struct reply_value *value) {
    catalogs_take(world, value);
    if (value->type == REPLY_ERROR) {
        world_trace(world, value->text.size, "the operator gets %.*s", (int)value->text.size,
                    value->text.data);
        operator_of(world)->next_us = world->now_us + world_paced_us(world, 100, 2);
    }
    bool is_goal = value->type == REPLY_INTEGER && goals_are_wanted(world->coordinator);
    return value->type == REPLY_ERROR || is_goal || dialogue_is_status(value, "OK");
}
