/* shard_changes.c: see shard_changes.h. */
#include "storages/shards/shard_changes.h"

#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/subscribers/emitter.h"
#include "storages/shards/slot_transfer.h"

void shards_assign(struct shard_state *state, struct slot_range range, uint8_t owner,
                   uint32_t epoch) {
    for (uint32_t slot = range.first; slot <= range.last; slot++) {
        state->owners[slot] = owner;
        state->epochs[slot] = epoch;
        state->claims.vacant[slot] = false;
        if (owner == SHARD_SELF) state->claims.claimed[slot] = false;
    }
}

static void end_sharded_channels(struct storages *storages) {
    struct emitter *emitter = storages_emitter(storages);
    const struct shard_state *state = storages->shards;
    if (emitter_topics(emitter, TOPIC_SHARDED) == 0) return;
    if (INJECTED(storages->planted_shards, SHARD_PLANTED_KEEP_CHANNELS)) return;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (shard_state_owns(state, (uint16_t)slot)) continue;
        struct slot_range range = {.first = (uint16_t)slot};
        while (slot + 1 < SLOT_COUNT && !shard_state_owns(state, (uint16_t)(slot + 1)))
            slot++;
        range.last = (uint16_t)slot;
        emitter_remove_slots(emitter, range, &storages->outbox);
    }
}

void release_slots(const struct shard_apply *apply) {
    shard_state_update_statuses(storages_shards(apply->storages));
    waiters_judge(apply->storages, apply->registry);
    end_sharded_channels(apply->storages);
}

void release_any_slots(const struct shard_apply *apply) {
    release_slots(apply);
    keyspace_announce(apply->storages, &(struct key_change){.cause = CHANGE_SLOTS_RELEASED,
                                                            .slots = {0, SLOT_COUNT - 1}});
}

/* --- jobs ------------------------------------------------------------------------------------- */

/* The job of an open step stays, also if it was cancelled. */
static bool may_remove(const struct shard_state *state, const struct shard_job *job) {
    return !shard_job_is_open(job) &&
           (state->step.phase == STEP_NONE || state->step.job != job->number);
}

uint32_t shards_room_for_jobs(const struct shard_state *state) {
    uint32_t room = SHARD_JOBS_MAX - state->job_count;
    for (uint32_t i = 0; i < state->job_count; i++)
        room += may_remove(state, &state->jobs[i]);
    return room;
}

struct shard_job *shards_append_job(struct shard_state *state) {
    for (uint32_t i = 0; i < state->job_count && state->job_count == SHARD_JOBS_MAX; i++) {
        if (!may_remove(state, &state->jobs[i])) continue;
        buffer_clear(&state->jobs[i].ranges);
        state->job_count--;
        memmove(&state->jobs[i], &state->jobs[i + 1],
                (state->job_count - i) * sizeof(struct shard_job));
    }
    CHECK(state->job_count < SHARD_JOBS_MAX);
    struct shard_job *job = &state->jobs[state->job_count++];
    *job = (struct shard_job){.number = ++state->last_job};
    return job;
}

struct shard_job *shards_find_job(struct shard_state *state, uint64_t number) {
    for (uint32_t i = 0; i < state->job_count; i++)
        if (state->jobs[i].number == number) return &state->jobs[i];
    return NULL;
}

void shard_reason_copy(char to[static SHARD_REASON_SIZE], struct bytes reason) {
    memset(to, 0, SHARD_REASON_SIZE);
    for (size_t i = 0; i < reason.size && i + 1 < SHARD_REASON_SIZE; i++) {
        char c = reason.data[i];
        to[i] = (char)(c >= ' ' && c <= '~' ? c : '?');
    }
}

void shards_touch_job(struct storages *storages, struct shard_job *job, struct bytes reason) {
    struct deadline now = {.at_ms = storages_now_ms(storages)};
    job->updated_ms = storages_wall_ms(storages, now);
    shard_reason_copy(job->reason, reason);
}

void shards_abort_step(struct storages *storages, struct bytes reason) {
    struct shard_state *state = storages_shards(storages);
    state->step.phase = STEP_NONE;
    state->counters.steps_aborted++;
    struct shard_job *job = shards_find_job(state, state->step.job);
    if (job != NULL) shards_touch_job(storages, job, reason);
}

void shards_end_job(struct storages *storages, struct shard_job *job, enum shard_job_state end,
                    struct bytes reason) {
    const struct shard_step *step = &storages_shards(storages)->step;
    if (step->phase == STEP_FROZEN && step->job == job->number) shards_abort_step(storages, reason);
    job->state = (uint8_t)end;
    shards_touch_job(storages, job, reason);
}

void shards_delete_given(struct storages *storages, uint64_t portion_bytes) {
    struct shard_state *state = storages_shards(storages);
    struct slot_portion portion = slot_transfer_discard(storages, state->step.range, portion_bytes);
    state->step.has_leftovers = !portion.is_last;
    state->counters.keys_exported += portion.load.keys;
    state->counters.bytes_exported += portion.load.bytes;
    struct shard_job *job = shards_find_job(state, state->step.job);
    if (job == NULL) return;
    job->moved_keys += portion.load.keys;
    job->moved_bytes += portion.load.bytes;
}

void shards_drop_import(struct storages *storages, struct shard_record *source) {
    struct slot_range range = source->import.range;
    const uint8_t *owners = &storages->shards->owners[range.first];
    if (source->import.taken_size > 0 &&
        memchr(owners, SHARD_SELF, range.last + 1u - range.first) == NULL)
        (void)slot_transfer_delete(storages, range, SLOT_ALL_KEYS);
    if (source->import.step > source->closed_step) source->closed_step = source->import.step;
    buffer_clear(&source->import.keys);
    source->import = (struct shard_import){0};
}

/* --- lost shards ------------------------------------------------------------------------------ */

/* The keys stay, so that an operator can still rescue them. */
static void give_up_all_slots(const struct shard_apply *apply) {
    struct shard_state *state = storages_shards(apply->storages);
    for (uint32_t i = 0; i < state->record_count; i++)
        shards_drop_import(apply->storages, &state->records[i]);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (state->owners[slot] != SHARD_SELF) continue;
        state->owners[slot] = SHARD_NOBODY;
        state->claims.vacant[slot] = false;
    }
    release_any_slots(apply);
}

void shards_declare_lost(const struct shard_apply *apply, uint8_t index,
                         const struct shard_id *heir) {
    struct shard_state *state = storages_shards(apply->storages);
    struct shard_record *record = &state->records[index];
    bool is_self = index == SHARD_SELF;
    record->standing = STANDING_LOST;
    record->heir = *heir;
    shards_drop_import(apply->storages, record);
    for (uint32_t i = 0; i < state->job_count; i++) {
        struct shard_job *job = &state->jobs[i];
        if (shard_job_is_open(job) && (is_self || shard_id_equal(&job->target, &record->id)))
            shards_end_job(apply->storages, job, JOB_FAILED,
                           is_self ? BYTES("this shard was forgotten with FORCE")
                                   : BYTES("the target was forgotten with FORCE"));
    }
    if (is_self || state->step.target == index) {
        if (state->step.has_leftovers) shards_delete_given(apply->storages, SLOT_ALL_KEYS);
        state->step.phase = STEP_NONE;
    }
    if (is_self) give_up_all_slots(apply);
}

bool shard_heir_is_adoption(const struct shard_id *heir) {
    static const char zeros[ADOPTION_ROUND_AT];
    return memcmp(heir->bytes, zeros, sizeof(zeros)) == 0;
}

bool shard_heir_is_adopter(const struct shard_id *heir, const struct shard_id *id) {
    enum { HALF = SHARD_UUID_SIZE / 2 };
    return shard_heir_is_adoption(heir) && memcmp(&heir->bytes[HALF], &id->bytes[HALF], HALF) == 0;
}

bool shards_is_heir_of(const struct shard_state *state, uint8_t index) {
    if (state->records[SHARD_SELF].standing == STANDING_LOST) return false;
    for (uint32_t hops = 0; hops < state->record_count; hops++) {
        if (index == SHARD_NOBODY || state->records[index].standing != STANDING_LOST) break;
        const struct shard_id *heir = &state->records[index].heir;
        if (shard_heir_is_adopter(heir, &state->records[SHARD_SELF].id)) return true;
        index = shard_state_find(state, heir);
        if (index == SHARD_SELF) return true;
    }
    return false;
}
