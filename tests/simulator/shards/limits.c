/* limits.c: see limits.h.
 *
 * The oversized slot holds ballast, which is written once. No job may freeze it while the limit is
 * low. At the end the operators raise the limit, and it must move with all of its keys.
 *
 * A shortage of memory lasts for a while, and often begins between READY and TAKE. It leaves room
 * for the writes of clients, but not for one key of a step. */
#include "tests/simulator/shards/limits.h"

#include <stdio.h>

#include "base/memory.h"
#include "base/table.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone.h"

#define BALLAST_TAG "{ballast}"

enum { EMPTY_STEP_BYTES = 2, SHORT_ROOM_BYTES = 12, VALUE_BYTES = 100, RAISED_LIMIT = 1 << 20 };

enum shortage_kind { SHORTAGE_NONE, SHORTAGE_OF_MAXMEMORY, SHORTAGE_OF_PROCESS };

struct shortage {
    enum shortage_kind kind;
    uint64_t until_us;
    uint32_t healings;   /* the world's when it began; the next one ends it */
    bool follows_answer; /* one begins when the leader has next sent a message, such as READY */
    uint32_t reported;   /* the nodes that know of it, as bits */
    uint64_t seen_steps[GROUPS_MAX];  /* by source: the last one whose keys were all staged */
    uint64_t late_steps[GROUPS_MAX];  /* by source: one that was frozen during the shortage */
    uint64_t stuck_steps[GROUPS_MAX]; /* by source: one that was given during the shortage */
};

struct source {
    uint64_t step;
    uint8_t phase;
    bool is_guarded;        /* it has the ballast and the low limit */
    uint64_t unguarded_job; /* the last one that began before that */
};

struct limits {
    uint32_t ballast_keys; /* 0: no slot is oversized */
    bool is_raising, has_moved, has_shortages;
    struct source sources[GROUPS_MAX];
    struct shortage shortages[GROUPS_MAX];
};

struct limits *limits_create(struct world *world) {
    struct limits *limits = memory_allocate_zeroed(sizeof(*limits));
    if (world->memory != NULL) return limits;
    struct random random;
    random_init(&random, random_mix(world->options->seed ^ 0x4c696d));
    if (random_below(&random, 100) < 10)
        limits->ballast_keys = 8 + (uint32_t)random_below(&random, 24);
    if (standalone_choices(world)->has_one_workload) limits->ballast_keys = 0;
    limits->has_shortages = random_below(&random, 100) < 15;
    for (uint32_t group = 0; group < world->coordinator->group_count; group++) {
        if (!limits->has_shortages || world_defers(&world->coordinator->groups[group])) continue;
        limits->shortages[group].kind =
            random_below(&random, 3) == 0 ? SHORTAGE_OF_MAXMEMORY : SHORTAGE_OF_PROCESS;
    }
    return limits;
}

bool limits_are_used(const struct coordinator *coordinator) {
    return coordinator->limits->ballast_keys > 0 || coordinator->limits->has_shortages;
}

/* --- the oversized slot --------------------------------------------------------------------- */

static uint16_t ballast_slot(void) {
    return key_slot(BYTES(BALLAST_TAG));
}

static int64_t low_limit(const struct limits *limits) {
    return (int64_t)limits->ballast_keys * VALUE_BYTES - 1;
}

static bool has_ballast(const struct storages *storages) {
    const struct table *table = storages->databases[0].table;
    return table != NULL && table_find(table, BYTES(BALLAST_TAG "0")) != TABLE_NONE;
}

static void write_ballast(const struct limits *limits, struct buffer *out) {
    struct buffer words = {0};
    buffer_append_bytes(&words, BYTES("MSET"));
    for (uint32_t i = 0; i < limits->ballast_keys; i++)
        buffer_append_format(&words, " " BALLAST_TAG "%u %0*u", i, VALUE_BYTES, i);
    buffer_append_byte(&words, '\0');
    dialogue_write(out, words.data);
    buffer_clear(&words);
}

bool limits_ask(struct world *world, const struct node *node, bool is_finishing,
                struct buffer *out) {
    struct limits *limits = world->coordinator->limits;
    const struct storages *storages = replica_storages(node->replica);
    if (limits->ballast_keys == 0 || world->coordinator->lost != NO_GROUP) return false;
    if (ownership_owner(world, ballast_slot()) != world) return false;
    if (!limits->is_raising && !has_ballast(storages)) {
        write_ballast(limits, out);
        return true;
    }
    limits->is_raising |= is_finishing;
    int64_t wanted = limits->is_raising ? RAISED_LIMIT : low_limit(limits);
    if (storages->settings.cluster_migration_max_slot_size == wanted) return false;
    char words[64];
    snprintf(words, sizeof(words), "RAFT SET cluster-migration-max-slot-size %lld",
             (long long)wanted);
    dialogue_write(out, words);
    return true;
}

void limits_prefer_slot(struct world *world, uint16_t *slot) {
    const struct limits *limits = world->coordinator->limits;
    if (!limits_are_done(world->coordinator) && (limits->is_raising || world_chance(world, 200)))
        *slot = ballast_slot();
}

bool limits_are_done(const struct coordinator *coordinator) {
    return coordinator->limits->ballast_keys == 0 || coordinator->limits->has_moved;
}

static void check_ballast(struct world *world, const struct storages *storages) {
    struct limits *limits = world->coordinator->limits;
    struct source *source = &limits->sources[world->group];
    const struct shard_state *state = storages_shards(storages);
    const struct shard_step *step = &state->step;
    bool moves = step->phase != STEP_NONE && slot_range_has(step->range, ballast_slot());
    bool is_low = storages->settings.cluster_migration_max_slot_size == low_limit(limits);
    if (moves && source->is_guarded && is_low && step->job > source->unguarded_job)
        world_violation(world, "job %llu freezes a slot that is larger than the limit",
                        (unsigned long long)step->job);
    if (!source->is_guarded) source->unguarded_job = state->last_job;
    source->is_guarded = is_low && has_ballast(storages);
    if (!moves || step->phase != STEP_GIVEN || !limits->is_raising || limits->has_moved) return;
    limits->has_moved = true;
    world->result->figures.oversized_moved++;
}

static void judge_ballast(struct world *world) {
    for (uint32_t i = 0; i < world->coordinator->limits->ballast_keys; i++) {
        char words[32], expected[VALUE_BYTES + 1];
        struct buffer text = {0};
        snprintf(words, sizeof(words), "GET " BALLAST_TAG "%u", i);
        snprintf(expected, sizeof(expected), "%0*u", VALUE_BYTES, i);
        struct reply_value *value = world_look(world, words, &text);
        if (value->type != REPLY_BULK || !bytes_equal(value->text, bytes_of_text(expected)))
            world_violation(world, "key %u of the oversized slot is lost or wrong", i);
        reply_value_destroy(value);
        buffer_clear(&text);
    }
}

/* --- memory --------------------------------------------------------------------------------- */

static struct shortage *shortage_of(const struct world *world) {
    return &world->coordinator->limits->shortages[world->group];
}

static bool is_short(const struct world *world) {
    const struct shortage *shortage = shortage_of(world);
    return !world->healed && shortage->healings == world->healings &&
           world->now_us < shortage->until_us;
}

/* Any other node reports before it can lead. */
static bool is_known_to_be_short(const struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        const struct raft *raft = replica == NULL ? NULL : replica_raft(replica);
        if (raft != NULL && raft_role(raft) == RAFT_LEADER &&
            (shortage_of(world)->reported >> id & 1) == 0)
            return false;
    }
    return is_short(world);
}

/* It begins with the end of a node's present or next turn. */
static void plan_shortage(struct world *world) {
    struct shortage *shortage = shortage_of(world);
    if (shortage->kind == SHORTAGE_NONE || world->now_us < shortage->until_us) return;
    memset(shortage->late_steps, 0, sizeof(shortage->late_steps));
    memset(shortage->stuck_steps, 0, sizeof(shortage->stuck_steps));
    shortage->reported = 0;
    shortage->healings = world->healings;
    shortage->until_us = world->now_us + world_paced_us(world, 500, 3);
    world_trace(world, shortage->until_us, "fault: short of memory");
}

void limits_report_memory(struct world *world, struct node *node) {
    enum { ROOM_BYTES = 1 << 30 };
    struct shortage *shortage = shortage_of(world);
    if (shortage->kind == SHORTAGE_NONE) return;
    bool lacks = is_short(world);
    shortage->reported |= (uint32_t)lacks << node->id;
    if (shortage->kind == SHORTAGE_OF_MAXMEMORY) {
        struct replica_memory memory = {.room_bytes = ROOM_BYTES,
                                        .overshoot_bytes = ROOM_BYTES,
                                        .import_reserve_bytes = lacks ? 2ll * ROOM_BYTES : 0};
        replica_report_memory(node->replica, &memory);
        return;
    }
    struct replica_process process = {2ull * ROOM_BYTES, ROOM_BYTES,
                                      lacks ? ROOM_BYTES - SHORT_ROOM_BYTES : 0};
    replica_report_process(node->replica, &process, node_moment(world, node));
}

void limits_note_message(struct world *world, struct node *node) {
    if (!shortage_of(world)->follows_answer) return;
    shortage_of(world)->follows_answer = false;
    plan_shortage(world);
    limits_report_memory(world, node);
}

static struct world *group_of(const struct world *world, const struct shard_record *record) {
    return &world->coordinator->groups[ownership_group_of(world, &record->id)];
}

/* The target hears of a step only after FREEZE, and of its TAKE only after GIVE. */
static void note_step(struct world *world, const struct shard_state *state) {
    struct source *source = &world->coordinator->limits->sources[world->group];
    const struct shard_step *step = &state->step;
    if (step->number == source->step && step->phase == source->phase) return;
    source->step = step->number;
    source->phase = step->phase;
    if (step->phase == STEP_NONE) return;
    struct world *target = group_of(world, &state->records[step->target]);
    struct shortage *shortage = shortage_of(target);
    if (step->phase == STEP_FROZEN && world_chance(world, 100)) plan_shortage(target);
    if (!is_known_to_be_short(target)) return;
    if (step->phase == STEP_FROZEN) {
        shortage->late_steps[world->group] = step->number;
    } else if (shortage->kind == SHORTAGE_OF_PROCESS &&
               shortage->seen_steps[world->group] == step->number) {
        shortage->stuck_steps[world->group] = step->number;
        world->result->figures.takes_delayed++;
    }
}

static void check_import(struct world *world, const struct shard_record *record) {
    struct shortage *shortage = shortage_of(world);
    const struct shard_import *import = &record->import;
    uint32_t source = group_of(world, record)->group;
    bool has_keys = import->size > EMPTY_STEP_BYTES;
    uint64_t *seen = &shortage->seen_steps[source], stuck = shortage->stuck_steps[source];
    if (has_keys && shard_import_is_complete(import) && *seen != import->step) {
        shortage->follows_answer = world_chance(world, 500);
        *seen = import->step;
    }
    if (!is_short(world) || record->standing == STANDING_LOST) return;
    if (has_keys && import->step == shortage->late_steps[source])
        world_violation(world, "it stages the keys of g%u without memory for them", source);
    if (standalone_choices(world)->flushes) return; /* A flushed step is taken without its keys. */
    if (stuck != 0 && (import->taken_size > 0 || record->closed_step >= stuck))
        world_violation(world, "it takes the keys of g%u without memory for them", source);
}

/* --- both ----------------------------------------------------------------------------------- */

void limits_check(struct world *world, const struct storages *storages) {
    const struct limits *limits = world->coordinator->limits;
    const struct shard_state *state = storages_shards(storages);
    if (limits->ballast_keys > 0) check_ballast(world, storages);
    if (!limits->has_shortages) return;
    note_step(world, state);
    for (uint32_t i = 1; i < state->record_count; i++)
        check_import(world, &state->records[i]);
}

void limits_judge(struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    struct figures *figures = &world->result->figures;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct shard_state *state = ownership_state(&coordinator->groups[group]);
        for (const struct shard_job *job = state->jobs; job < state->jobs + state->job_count;
             job++) {
            if (job->state != JOB_FAILED) continue;
            figures->oversized_refused += strstr(job->reason, "max-slot-size") != NULL;
            figures->refused_by_maxmemory += strstr(job->reason, "90% of its maxmemory") != NULL;
            figures->refused_by_process += strstr(job->reason, "its smallest node") != NULL;
        }
    }
    if (coordinator->limits->is_raising) judge_ballast(world);
}
