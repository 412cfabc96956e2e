/* shard_steps.c: see shard_steps.h. */
#include "storages/shards/shard_steps.h"

#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/staged_keys.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/shards/claim_steps.h"

#define RESTORE_REASON "a restore has not finished"

static uint32_t slots_in(struct slot_range range) {
    return range.last + 1u - range.first;
}

/* --- formats ---------------------------------------------------------------------------------- */

void shard_piece_write(const struct shard_piece *piece, struct buffer *out) {
    buffer_append_u64(out, piece->step);
    slot_range_put(piece->range, out);
    buffer_append_u64(out, piece->size);
    buffer_append_u64(out, piece->offset);
    buffer_append_u64(out, piece->memory);
    buffer_append_bytes(out, piece->keys);
}

bool shard_piece_read(struct wire *wire, struct shard_piece *piece) {
    piece->step = wire_u64(wire);
    piece->range = slot_range_take(wire);
    piece->size = wire_u64(wire);
    piece->offset = wire_u64(wire);
    piece->memory = wire_u64(wire);
    piece->keys = wire_take(wire, wire->rest.size);
    wire_require(wire, piece->size <= SHARD_STEP_BYTES_MAX && piece->offset <= piece->size &&
                           piece->keys.size <= piece->size - piece->offset);
    return wire_is_complete(wire);
}

void shard_take_write(const struct shard_take *take, struct buffer *out) {
    buffer_append_u64(out, take->step);
    slot_range_put(take->range, out);
    buffer_append_u32(out, take->epoch);
    buffer_append_u64(out, (uint64_t)take->given.log_ms);
    buffer_append_u64(out, (uint64_t)take->given.wall_ms);
}

bool shard_take_read(struct wire *wire, struct shard_take *take) {
    take->step = wire_u64(wire);
    take->range = slot_range_take(wire);
    take->epoch = wire_u32(wire);
    take->given.log_ms = (int64_t)wire_u64(wire);
    take->given.wall_ms = (int64_t)wire_u64(wire);
    return !wire->is_malformed;
}

/* The optional last field of GIVE and TAKE. */
static uint64_t read_portion_bytes(const struct shard_apply *apply, struct wire *wire) {
    if (wire->rest.size == 0 || apply->storages->level < LEVEL_OF_PORTIONS) return SLOT_ALL_KEYS;
    uint32_t portion_bytes = wire_u32(wire);
    wire_require(wire, portion_bytes > 0);
    return portion_bytes;
}

/* The optional field behind it in TAKE. The leader has not seen what the entries before this one
 * would add, so it names how much they may. */
static bool exceeds_intake(const struct shard_apply *apply, struct wire *wire) {
    if (wire->rest.size == 0 || apply->storages->level < LEVEL_OF_MEMORY_GATE) return false;
    return (int64_t)(apply->storages->meter.intake - wire_u64(wire)) > 0;
}

/* The gates of batches in flight have promised the same memory to clients. */
static void add_intake(struct storages *storages, uint64_t bytes) {
    if (storages->level >= LEVEL_OF_MEMORY_GATE) storages->meter.intake += bytes;
}

/* --- the source ------------------------------------------------------------------------------- */

static bool owns_all(const struct shard_state *state, struct slot_range range) {
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        if (state->owners[slot] != SHARD_SELF) return false;
    return true;
}

/* No step carries the keys of whole databases, so a job that has reached their slot fails. */
static bool fails_for_databases(struct storages *storages, struct shard_job *job,
                                struct slot_range range) {
    if (!slot_range_has(range, WHOLE_DATABASES_SLOT) || !whole_databases_pin_slot(storages))
        return false;
    const struct bytes reason = BYTES(WHOLE_DATABASES_PIN_TEXT);
    if (job != NULL && shard_job_is_open(job))
        shards_end_job(storages, job, JOB_FAILED, reason);
    else
        shards_abort_step(storages, reason);
    return true;
}

void shard_step_freeze(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    struct shard_job *job = shards_find_job(state, wire_u64(wire));
    struct slot_range range = slot_range_take(wire), next;
    if (!wire_is_complete(wire) || state->step.phase != STEP_NONE) return;
    if (job == NULL || !shard_job_is_open(job) || !shard_job_next_range(job, &next)) return;
    uint8_t target = shard_state_find(state, &job->target);
    if (range.first != next.first || range.last > next.last || !owns_all(state, range)) return;
    if (target == SHARD_NOBODY || target == SHARD_SELF) return;
    const bool *vacant = state->claims.vacant;
    if (slot_mask_has_any(vacant, range) && !slot_mask_has_all(vacant, range)) return;
    if (fails_for_databases(apply->storages, job, range)) return;
    if (apply->storages->restore.phase != RESTORE_NONE) {
        shards_end_job(apply->storages, job, JOB_FAILED, BYTES(RESTORE_REASON));
        return;
    }
    job->state = JOB_RUNNING;
    state->step = (struct shard_step){.phase = STEP_FROZEN,
                                      .number = apply->index,
                                      .job = job->number,
                                      .target = target,
                                      .range = range,
                                      .epoch = job->epoch};
}

static void give(const struct shard_apply *apply, uint64_t portion_bytes) {
    struct storages *storages = apply->storages;
    struct shard_state *state = storages->shards;
    struct shard_step *step = &state->step;
    step->phase = STEP_GIVEN;
    step->given_log_ms = storages->now_ms;
    step->given_wall_ms = storages_wall_ms(storages, (struct deadline){.at_ms = storages->now_ms});
    shards_assign(state, step->range, step->target, step->epoch);
    release_slots(apply);
    shards_delete_given(storages, portion_bytes);
    state->counters.slots_exported += slots_in(step->range);
    struct shard_job *job = shards_find_job(state, step->job);
    if (job == NULL) return;
    job->next_slot = step->range.last + 1u;
    shards_touch_job(storages, job, BYTES(""));
}

void shard_step_give(const struct shard_apply *apply, struct wire *wire) {
    struct storages *storages = apply->storages;
    const struct shard_step *step = &storages->shards->step;
    uint64_t number = wire_u64(wire), changes = wire_u64(wire);
    uint64_t portion_bytes = read_portion_bytes(apply, wire);
    if (!wire_is_complete(wire) || number != step->number || number == 0) return;
    if (step->phase == STEP_NONE &&
        INJECTED(apply->storages->planted_shards, SHARD_PLANTED_GIVE_AFTER_ABORT)) {
        give(apply, portion_bytes);
        return;
    }
    if (step->has_leftovers) shards_delete_given(storages, portion_bytes);
    if (step->phase != STEP_FROZEN) return;
    if (fails_for_databases(storages, shards_find_job(storages->shards, step->job), step->range))
        return;
    bool has_loans = loans_touch_frozen(storages) &&
                     !INJECTED(storages->planted_shards, SHARD_PLANTED_GIVE_UNSETTLED);
    if (changes != step->changes || has_loans)
        shards_abort_step(storages, BYTES("keys changed while they were copied"));
    else if (storages->pause.mode != PAUSE_NONE)
        shards_abort_step(storages, BYTES("clients are paused"));
    /* The target drops what is due by now, so its events have to be sent here. */
    else if (portion_bytes == SLOT_ALL_KEYS ||
             slot_transfer_expire(storages, step->range, portion_bytes))
        give(apply, portion_bytes);
}

void shard_step_abort(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    struct shard_step *step = &state->step;
    uint64_t number = wire_u64(wire);
    struct bytes reason = wire_take(wire, wire->rest.size);
    if (!wire_is_complete(wire) || number != step->number) return;
    if (step->phase == STEP_GIVEN &&
        INJECTED(apply->storages->planted_shards, SHARD_PLANTED_ABORT_AFTER_GIVE)) {
        shards_assign(state, step->range, SHARD_SELF, step->epoch);
        step->phase = STEP_FROZEN;
        step->has_leftovers = false;
    }
    if (step->phase == STEP_FROZEN) shards_abort_step(apply->storages, reason);
}

void shard_step_done(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    uint64_t number = wire_u64(wire);
    if (!wire_is_complete(wire) || number != state->step.number) return;
    if (state->step.phase != STEP_GIVEN || state->step.has_leftovers) return;
    state->step.phase = STEP_NONE;
    struct shard_job *job = shards_find_job(state, state->step.job);
    struct slot_range next;
    if (job != NULL && shard_job_is_open(job) && !shard_job_next_range(job, &next))
        shards_end_job(apply->storages, job, JOB_SUCCEEDED, BYTES(""));
}

void shard_step_fail(const struct shard_apply *apply, struct wire *wire) {
    struct shard_job *job = shards_find_job(apply->storages->shards, wire_u64(wire));
    struct bytes reason = wire_take(wire, wire->rest.size);
    if (wire_is_complete(wire) && job != NULL && shard_job_is_open(job))
        shards_end_job(apply->storages, job, JOB_FAILED, reason);
}

void shard_step_stop_for_restore(struct storages *storages) {
    if (storages->shards->step.phase != STEP_FROZEN) return;
    shards_abort_step(storages, BYTES(RESTORE_REASON));
    shard_state_update_statuses(storages->shards);
}

/* --- the target ------------------------------------------------------------------------------- */

/* NULL if this shard takes nothing from the one that the entry names. */
static struct shard_record *read_source(struct shard_state *state, struct wire *wire) {
    struct shard_id id;
    wire_copy(wire, &id, sizeof(id));
    uint8_t index = shard_state_find(state, &id);
    if (index == SHARD_NOBODY || index == SHARD_SELF) return NULL;
    if (shard_is_forgotten(&state->records[SHARD_SELF])) return NULL;
    return state->records[index].standing == STANDING_LOST ? NULL : &state->records[index];
}

static bool is_closed(const struct shard_apply *apply, const struct shard_record *source,
                      uint64_t step) {
    return step <= source->closed_step &&
           !INJECTED(apply->storages->planted_shards, SHARD_PLANTED_FORGET_CLOSED);
}

static bool has_staging_room(const struct shard_state *state, const struct shard_record *source,
                             uint64_t size) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (&state->records[i] != source) size += state->records[i].import.size;
    return size <= SHARD_STEP_BYTES_MAX;
}

/* A source begins a step only after it has finished the one before, so a newer step replaces what
 * is staged. */
void shard_step_piece(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    struct shard_record *source = read_source(state, wire);
    struct shard_piece piece;
    if (!shard_piece_read(wire, &piece) || source == NULL) return;
    if (piece.step == 0 || is_closed(apply, source, piece.step)) return;
    struct shard_import *import = &source->import;
    if (piece.step > import->step && piece.offset == 0) {
        if (!has_staging_room(state, source, piece.size)) return;
        shards_drop_import(apply->storages, source);
        *import =
            (struct shard_import){.step = piece.step, .range = piece.range, .size = piece.size};
        add_intake(apply->storages, piece.size);
    }
    if (piece.step == import->step && piece.size == import->size &&
        piece.offset == import->keys.size)
        shard_import_stage(import, piece.keys);
}

static bool is_newer(const struct shard_state *state, const struct shard_take *take) {
    for (uint32_t slot = take->range.first; slot <= take->range.last; slot++)
        if (state->epochs[slot] >= take->epoch) return false;
    return true;
}

/* Returns whether the step has no more keys to insert. */
static bool take_keys(struct storages *storages, struct shard_import *import,
                      const struct shard_take *take, uint64_t portion_bytes) {
    struct shard_counters *counters = &storages->shards->counters;
    if (claims_keep_keys(storages->shards, take->range) &&
        !INJECTED(storages->planted_shards, SHARD_PLANTED_CLAIM_DELETES))
        return true;
    /* Keys can be here, and the staged ones missing, only after this shard has been recovered
     * without its newest entries. The slots need an owner all the same. */
    if (import->taken_size == 0) (void)slot_transfer_discard(storages, take->range, SLOT_ALL_KEYS);
    if (import->step != take->step || !shard_import_is_complete(import) || import->is_flushed)
        return true;
    struct slot_portion portion =
        slot_transfer_insert(storages, take->range, buffer_bytes(&import->keys), take->given,
                             &import->taken_size, portion_bytes);
    add_intake(storages, portion.load.bytes);
    import->taken.keys += portion.load.keys;
    import->taken.bytes += portion.load.bytes;
    counters->keys_imported += portion.load.keys;
    counters->bytes_imported += portion.load.bytes;
    return portion.is_last;
}

void shard_step_take(const struct shard_apply *apply, struct wire *wire) {
    struct storages *storages = apply->storages;
    struct shard_state *state = storages->shards;
    struct shard_record *source = read_source(state, wire);
    struct shard_take take;
    bool is_well_formed = shard_take_read(wire, &take);
    uint64_t portion_bytes = read_portion_bytes(apply, wire);
    bool lacks_memory = exceeds_intake(apply, wire);
    if (!is_well_formed || !wire_is_complete(wire) || source == NULL || lacks_memory) return;
    if (is_closed(apply, source, take.step) || take.step < source->import.step) return;
    if (take.step != source->import.step) shards_drop_import(storages, source);
    if (is_newer(state, &take) ||
        INJECTED(apply->storages->planted_shards, SHARD_PLANTED_FORGET_CLOSED)) {
        if (!take_keys(storages, &source->import, &take, portion_bytes)) return;
        shards_assign(state, take.range, SHARD_SELF, take.epoch);
        state->counters.slots_imported += slots_in(take.range);
    }
    shards_drop_import(storages, source);
    source->closed_step = take.step;
}

void shard_step_drop(const struct shard_apply *apply, struct wire *wire) {
    struct shard_record *source = read_source(apply->storages->shards, wire);
    wire_require(wire, INJECTED(apply->storages->planted_shards, SHARD_PLANTED_TARGET_TIMES_OUT));
    if (wire_is_complete(wire) && source != NULL) shards_drop_import(apply->storages, source);
}
