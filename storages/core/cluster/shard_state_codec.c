/* shard_state_codec.c: the stored form of the state. See shard_state.h.
 *
 * A format byte, the cluster's id, the records, the slot map, the jobs, the step and the counters,
 * with their fields in the order in which the functions below write them. Format 2 appends the
 * fields of LEVEL_OF_PORTIONS, and is written only if one of them is set. Format 3 also appends
 * the step's giver, and is written only while that is in use. Format 4 also appends sections, each
 * with a tag (1 byte) and a size (4), and is written only if one of them is in use. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/cluster/staged_keys.h"

enum {
    STATE_FORMAT = 1,
    STATE_FORMAT_WITH_PORTIONS,
    STATE_FORMAT_WITH_GIVER,
    STATE_FORMAT_WITH_SECTIONS
};

void slot_range_put(struct slot_range range, struct buffer *out) {
    wire_put_u16(out, range.first);
    wire_put_u16(out, range.last);
}

struct slot_range slot_range_take(struct wire *wire) {
    struct slot_range range;
    range.first = wire_u16(wire);
    range.last = wire_u16(wire);
    wire_require(wire, range.first <= range.last && range.last < SLOT_COUNT);
    return wire->is_malformed ? (struct slot_range){0} : range;
}

/* --- the slot map ----------------------------------------------------------------------------- */

static void put_run(const struct slot_run *run, struct buffer *out) {
    wire_put_u16(out, run->range.last);
    wire_put_u8(out, run->owner);
    buffer_append_u32(out, run->epoch);
}

/* The last slot, up to `limit`, of the run that begins at `slot`. Most runs are long. */
static uint32_t end_of_run(const struct shard_state *state, uint32_t slot, uint32_t limit) {
    enum { BLOCK = 128 };
    const uint8_t *owners = state->owners;
    const uint32_t *epochs = state->epochs;
    while (slot + BLOCK <= limit && memcmp(&owners[slot], &owners[slot + 1], BLOCK) == 0 &&
           memcmp(&epochs[slot], &epochs[slot + 1], BLOCK * sizeof(*epochs)) == 0)
        slot += BLOCK;
    while (slot < limit && owners[slot] == owners[slot + 1] && epochs[slot] == epochs[slot + 1])
        slot++;
    return slot;
}

static void apply_alias(const struct shard_state *state, const uint8_t *aliases, uint32_t slot,
                        struct slot_run *run) {
    const bool *vacant = state->claims.vacant;
    const bool *other = memchr(&vacant[slot], !vacant[slot], run->range.last + 1u - slot);
    if (other != NULL) run->range.last = (uint16_t)(other - vacant - 1);
    if (vacant[slot] && run->owner != SHARD_NOBODY) run->owner = aliases[run->owner];
}

void slot_runs_put(const struct shard_state *state, const struct slot_range *hidden,
                   struct buffer *out) {
    slot_runs_put_aliased(state, hidden, NULL, out);
}

void slot_runs_put_aliased(const struct shard_state *state, const struct slot_range *hidden,
                           const uint8_t *aliases, struct buffer *out) {
    for (uint32_t slot = 0; slot < SLOT_COUNT;) {
        struct slot_run run = {.owner = SHARD_NOBODY};
        if (hidden != NULL && slot == hidden->first) {
            run.range.last = hidden->last;
        } else {
            bool is_before = hidden != NULL && slot < hidden->first;
            run.range.last =
                (uint16_t)end_of_run(state, slot, is_before ? hidden->first - 1u : SLOT_COUNT - 1);
            run.owner = state->owners[slot];
            run.epoch = state->epochs[slot];
            if (aliases != NULL) apply_alias(state, aliases, slot, &run);
        }
        put_run(&run, out);
        slot = run.range.last + 1u;
    }
}

bool slot_run_take(struct wire *wire, uint32_t record_count, uint32_t *from, struct slot_run *run) {
    if (*from >= SLOT_COUNT) return false;
    run->range.first = (uint16_t)*from;
    run->range.last = wire_u16(wire);
    run->owner = wire_u8(wire);
    run->epoch = wire_u32(wire);
    wire_require(wire, run->range.last >= *from && run->range.last < SLOT_COUNT);
    wire_require(wire, run->owner < record_count || run->owner == SHARD_NOBODY);
    *from = run->range.last + 1u;
    return !wire->is_malformed;
}

static void take_runs(struct wire *wire, struct shard_state *state) {
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(wire, state->record_count, &from, &run);) {
        for (uint32_t slot = run.range.first; slot <= run.range.last; slot++) {
            state->owners[slot] = run.owner;
            state->epochs[slot] = run.epoch;
        }
    }
}

/* --- records ---------------------------------------------------------------------------------- */

/* Doubling the buffer would need up to three times the step's size while it is copied. The
 * announced size is trusted only in proportion to the bytes that have arrived. */
void shard_import_stage(struct shard_import *import, struct bytes piece) {
    const uint64_t growth_factor = 256;
    struct buffer *keys = &import->keys;
    uint64_t size = keys->size + piece.size;
    if (size > keys->capacity) {
        keys->capacity = size * growth_factor < import->size ? size * growth_factor : import->size;
        keys->data = memory_resize(keys->data, keys->capacity);
    }
    buffer_append_bytes(keys, piece);
}

/* Without the staged keys, which follow. */
static void put_record(const struct shard_record *record, struct buffer *out) {
    buffer_append(out, &record->id, sizeof(record->id));
    buffer_append_u32(out, record->standing);
    buffer_append(out, &record->heir, sizeof(record->heir));
    wire_put_u8(out, record->is_unreachable);
    buffer_append_u64(out, record->term);
    buffer_append_u64(out, record->serial);
    wire_put_sized(out, buffer_bytes(&record->members));
    buffer_append_u64(out, record->relay_term);
    buffer_append_u64(out, record->relay_serial);
    buffer_append_u64(out, record->closed_step);
    buffer_append_u64(out, record->import.step);
    slot_range_put(record->import.range, out);
    buffer_append_u64(out, record->import.size);
    buffer_append_u32(out, (uint32_t)record->import.keys.size);
}

static void take_record(struct wire *wire, struct shard_record *record) {
    wire_copy(wire, &record->id, sizeof(record->id));
    record->standing = wire_u32(wire);
    wire_copy(wire, &record->heir, sizeof(record->heir));
    record->is_unreachable = wire_u8(wire) != 0;
    record->term = wire_u64(wire);
    record->serial = wire_u64(wire);
    buffer_append_bytes(&record->members, wire_sized(wire));
    struct shard_members members;
    wire_require(wire, shard_members_decode(buffer_bytes(&record->members), &members));
    record->relay_term = wire_u64(wire);
    record->relay_serial = wire_u64(wire);
    record->closed_step = wire_u64(wire);
    struct shard_import *import = &record->import;
    import->step = wire_u64(wire);
    import->range = slot_range_take(wire);
    import->size = wire_u64(wire);
    struct bytes keys = wire_sized(wire);
    wire_require(wire, keys.size <= import->size && import->size <= SHARD_STEP_BYTES_MAX);
    if (!wire->is_malformed) shard_import_stage(import, keys);
}

/* --- jobs and the step ------------------------------------------------------------------------ */

static void put_job(const struct shard_job *job, struct buffer *out) {
    buffer_append_u64(out, job->number);
    wire_put_u8(out, job->state);
    buffer_append(out, &job->target, sizeof(job->target));
    buffer_append(out, job->target_node, sizeof(job->target_node));
    wire_put_sized(out, buffer_bytes(&job->ranges));
    buffer_append_u32(out, job->next_slot);
    buffer_append_u32(out, job->epoch);
    buffer_append_u64(out, (uint64_t)job->created_ms);
    buffer_append_u64(out, (uint64_t)job->updated_ms);
    buffer_append_u64(out, job->moved_keys);
    buffer_append_u64(out, job->moved_bytes);
    wire_put_sized(out, bytes_of_text(job->reason));
}

static bool are_ascending_ranges(struct bytes ranges) {
    struct wire wire = {.rest = ranges};
    for (uint32_t from = 0; wire.rest.size > 0 && !wire.is_malformed;) {
        struct slot_range range = slot_range_take(&wire);
        wire_require(&wire, range.first >= from);
        from = range.last + 1u;
    }
    return !wire.is_malformed;
}

static void take_job(struct wire *wire, struct shard_job *job) {
    job->number = wire_u64(wire);
    job->state = wire_u8(wire);
    wire_copy(wire, &job->target, sizeof(job->target));
    wire_copy(wire, job->target_node, sizeof(job->target_node));
    buffer_append_bytes(&job->ranges, wire_sized(wire));
    job->next_slot = wire_u32(wire);
    job->epoch = wire_u32(wire);
    job->created_ms = (int64_t)wire_u64(wire);
    job->updated_ms = (int64_t)wire_u64(wire);
    job->moved_keys = wire_u64(wire);
    job->moved_bytes = wire_u64(wire);
    struct bytes reason = wire_sized(wire);
    wire_require(wire, job->state <= JOB_CANCELLED && job->next_slot <= SLOT_COUNT &&
                           reason.size < SHARD_REASON_SIZE &&
                           are_ascending_ranges(buffer_bytes(&job->ranges)));
    if (!wire->is_malformed) memcpy(job->reason, reason.data, reason.size);
}

static void put_step(const struct shard_step *step, struct buffer *out) {
    wire_put_u8(out, step->phase);
    buffer_append_u64(out, step->number);
    buffer_append_u64(out, step->job);
    wire_put_u8(out, step->target);
    slot_range_put(step->range, out);
    buffer_append_u32(out, step->epoch);
    buffer_append_u64(out, step->changes);
    buffer_append_u64(out, (uint64_t)step->given_log_ms);
    buffer_append_u64(out, (uint64_t)step->given_wall_ms);
}

static void take_step(struct wire *wire, uint32_t record_count, struct shard_step *step) {
    step->phase = wire_u8(wire);
    step->number = wire_u64(wire);
    step->job = wire_u64(wire);
    step->target = wire_u8(wire);
    step->range = slot_range_take(wire);
    step->epoch = wire_u32(wire);
    step->changes = wire_u64(wire);
    step->given_log_ms = (int64_t)wire_u64(wire);
    step->given_wall_ms = (int64_t)wire_u64(wire);
    wire_require(wire, step->phase <= STEP_GIVEN && step->target < record_count &&
                           (step->phase == STEP_NONE || step->target != SHARD_SELF));
}

/* --- portions and flushes --------------------------------------------------------------------- */

static void put_portions(const struct shard_state *state, struct buffer *out) {
    buffer_append_u64(out, state->flushes);
    buffer_append_u64(out, (uint64_t)state->flushed_ms);
    wire_put_u8(out, state->step.has_leftovers);
    for (uint32_t i = 0; i < state->record_count; i++) {
        const struct shard_import *import = &state->records[i].import;
        buffer_append_u64(out, import->taken_size);
        buffer_append_u64(out, import->taken.keys);
        buffer_append_u64(out, import->taken.bytes);
        wire_put_u8(out, import->is_flushed);
    }
}

static void take_portions(struct wire *wire, struct shard_state *state) {
    state->flushes = wire_u64(wire);
    state->flushed_ms = (int64_t)wire_u64(wire);
    state->step.has_leftovers = wire_u8(wire) != 0;
    wire_require(wire, state->step.phase == STEP_GIVEN || !state->step.has_leftovers);
    for (uint32_t i = 0; i < state->record_count; i++) {
        struct shard_import *import = &state->records[i].import;
        import->taken_size = wire_u64(wire);
        import->taken.keys = wire_u64(wire);
        import->taken.bytes = wire_u64(wire);
        import->is_flushed = wire_u8(wire) != 0;
        wire_require(wire, import->taken_size <= import->keys.size);
    }
}

/* --- sections --------------------------------------------------------------------------------- */

static bool has_statuses(const struct shard_state *state) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (state->records[i].status.is_known) return true;
    return false;
}

static void put_statuses(const struct shard_state *state, struct buffer *out) {
    struct buffer status = {0};
    for (uint32_t i = 0; i < state->record_count; i++) {
        status.size = 0;
        if (state->records[i].status.is_known)
            shard_status_write(&state->records[i].status, &status);
        wire_put_sized(out, buffer_bytes(&status));
    }
    buffer_clear(&status);
}

static void take_statuses(struct wire *wire, struct shard_state *state) {
    for (uint32_t i = 0; i < state->record_count; i++) {
        struct bytes status = wire_sized(wire);
        if (status.size > 0)
            wire_require(wire, shard_status_read(status, &state->records[i].status));
    }
}

static bool has_catalog(const struct shard_state *state) {
    return shard_catalog_is_used(&state->catalog);
}

static void put_catalog(const struct shard_state *state, struct buffer *out) {
    shard_catalog_put(&state->catalog, out);
}

static void take_catalog(struct wire *wire, struct shard_state *state) {
    shard_catalog_take(wire, &state->catalog);
}

static bool has_order(const struct shard_state *state) {
    return catalog_version_is_set(state->order.round);
}

static void put_order(const struct shard_state *state, struct buffer *out) {
    catalog_version_put(state->order.round, out);
    buffer_append_u64(out, state->order.job);
}

static void take_order(struct wire *wire, struct shard_state *state) {
    state->order.round = catalog_version_take(wire);
    state->order.job = wire_u64(wire);
}

_Static_assert((int)CLAIM_PROBLEM_SIZE == SHARD_REASON_SIZE, "it is copied like a reason");
_Static_assert(UINT8_MAX == SHARD_RECORDS_MAX, "each record has a place in leaves_vacant");

static bool has_claims(const struct shard_state *state) {
    return shard_claims_are_used(&state->claims, state->record_count);
}

static void put_claims(const struct shard_state *state, struct buffer *out) {
    shard_claims_put(&state->claims, state->record_count, out);
}

static void take_claims(struct wire *wire, struct shard_state *state) {
    shard_claims_take(wire, state->record_count, &state->claims);
}

static bool has_evictions(const struct shard_state *state) {
    for (uint32_t i = 0; i < state->job_count; i++)
        if (state->jobs[i].may_evict) return true;
    return state->evicted_keys > 0;
}

static void put_evictions(const struct shard_state *state, struct buffer *out) {
    buffer_append_u64(out, state->evicted_keys);
    for (uint32_t i = 0; i < state->job_count; i++) {
        wire_put_u8(out, state->jobs[i].may_evict);
        buffer_append_u64(out, state->jobs[i].evicted_keys);
    }
}

static void take_evictions(struct wire *wire, struct shard_state *state) {
    state->evicted_keys = wire_u64(wire);
    for (uint32_t i = 0; i < state->job_count; i++) {
        state->jobs[i].may_evict = wire_u8(wire) != 0;
        state->jobs[i].evicted_keys = wire_u64(wire);
    }
}

static bool has_acknowledgements(const struct shard_state *state) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (state->records[i].acknowledged_serial != 0) return true;
    return false;
}

static void put_acknowledgements(const struct shard_state *state, struct buffer *out) {
    for (uint32_t i = 0; i < state->record_count; i++)
        buffer_append_u64(out, state->records[i].acknowledged_serial);
}

static void take_acknowledgements(struct wire *wire, struct shard_state *state) {
    for (uint32_t i = 0; i < state->record_count; i++)
        state->records[i].acknowledged_serial = wire_u64(wire);
}

/* The tags are stored. */
enum {
    SECTION_STATUSES = 1,
    SECTION_CLAIMS,
    SECTION_CATALOG,
    SECTION_BALANCING,
    SECTION_EVICTIONS,
    SECTION_RELAY
};

static const struct section {
    uint8_t tag;
    bool (*is_used)(const struct shard_state *state);
    void (*put)(const struct shard_state *state, struct buffer *out);
    void (*take)(struct wire *wire, struct shard_state *state);
} sections[] = {
    {SECTION_STATUSES, has_statuses, put_statuses, take_statuses},
    {SECTION_CLAIMS, has_claims, put_claims, take_claims},
    {SECTION_CATALOG, has_catalog, put_catalog, take_catalog},
    {SECTION_BALANCING, has_order, put_order, take_order},
    {SECTION_EVICTIONS, has_evictions, put_evictions, take_evictions},
    {SECTION_RELAY, has_acknowledgements, put_acknowledgements, take_acknowledgements},
};

static void put_sections(const struct shard_state *state, struct buffer *out) {
    struct buffer body = {0};
    for (size_t i = 0; i < COUNT_OF(sections); i++) {
        if (!sections[i].is_used(state)) continue;
        body.size = 0;
        sections[i].put(state, &body);
        wire_put_u8(out, sections[i].tag);
        wire_put_sized(out, buffer_bytes(&body));
    }
    buffer_clear(&body);
}

/* They must be in the order of the table. */
static void take_sections(struct wire *wire, struct shard_state *state) {
    for (size_t i = 0; i < COUNT_OF(sections) && !wire->is_malformed && wire->rest.size > 0; i++) {
        if ((uint8_t)wire->rest.data[0] != sections[i].tag) continue;
        (void)wire_u8(wire);
        struct wire body = {.rest = wire_sized(wire)};
        sections[i].take(&body, state);
        wire_require(wire, wire_is_complete(&body) && sections[i].is_used(state));
    }
}

/* --- the whole state -------------------------------------------------------------------------- */

static uint8_t format_of(const struct shard_state *state) {
    for (size_t i = 0; i < COUNT_OF(sections); i++)
        if (sections[i].is_used(state)) return STATE_FORMAT_WITH_SECTIONS;
    if (shard_state_uses_former_id(state)) return STATE_FORMAT_WITH_GIVER;
    bool is_newer = state->flushes != 0 || state->step.has_leftovers;
    for (uint32_t i = 0; i < state->record_count; i++)
        is_newer |= state->records[i].import.taken_size != 0;
    return is_newer ? STATE_FORMAT_WITH_PORTIONS : STATE_FORMAT;
}

_Static_assert(sizeof(struct shard_counters) == 7 * sizeof(uint64_t), "it is stored as it is");

void shard_state_get_parts(const struct shard_state *state, struct shard_state_parts *parts) {
    *parts = (struct shard_state_parts){0};
    struct buffer *out = &parts->rest;
    size_t starts[SHARD_RECORDS_MAX + 1] = {0};
    uint8_t format = format_of(state);
    wire_put_u8(out, format);
    buffer_append(out, &state->cluster, sizeof(state->cluster));
    wire_put_u8(out, (uint8_t)state->record_count);
    for (uint32_t i = 0; i < state->record_count; i++) {
        put_record(&state->records[i], out);
        starts[i + 1] = out->size;
    }
    slot_runs_put(state, NULL, out);
    wire_put_u8(out, (uint8_t)state->job_count);
    for (uint32_t i = 0; i < state->job_count; i++)
        put_job(&state->jobs[i], out);
    buffer_append_u64(out, state->last_job);
    put_step(&state->step, out);
    buffer_append(out, &state->counters, sizeof(state->counters));
    if (format >= STATE_FORMAT_WITH_PORTIONS) put_portions(state, out);
    if (format >= STATE_FORMAT_WITH_GIVER) wire_put_u8(out, state->step.giver);
    put_sections(state, out);
    parts->size = out->size;
    for (uint32_t i = 0; i < state->record_count; i++) {
        parts->at[parts->count++] = bytes_of(out->data + starts[i], starts[i + 1] - starts[i]);
        parts->at[parts->count++] = buffer_bytes(&state->records[i].import.keys);
        parts->size += state->records[i].import.keys.size;
    }
    parts->at[parts->count++] =
        bytes_slice(buffer_bytes(out), starts[state->record_count], SIZE_MAX);
}

void shard_state_save(const struct shard_state *state, struct buffer *out) {
    struct shard_state_parts parts;
    shard_state_get_parts(state, &parts);
    for (uint32_t i = 0; i < parts.count; i++)
        buffer_append_bytes(out, parts.at[i]);
    buffer_clear(&parts.rest);
}

struct shard_state *shard_state_load(struct bytes bytes) {
    struct wire wire = {.rest = bytes};
    struct shard_id cluster;
    uint8_t format = wire_u8(&wire);
    wire_copy(&wire, &cluster, sizeof(cluster));
    struct shard_state *state = shard_state_create(&cluster, &cluster);
    state->record_count = wire_u8(&wire);
    wire_require(&wire, state->record_count > 0);
    for (uint32_t i = 0; i < state->record_count; i++)
        take_record(&wire, &state->records[i]);
    take_runs(&wire, state);
    uint32_t job_count = wire_u8(&wire);
    wire_require(&wire, job_count <= SHARD_JOBS_MAX);
    while (!wire.is_malformed && state->job_count < job_count)
        take_job(&wire, &state->jobs[state->job_count++]);
    state->last_job = wire_u64(&wire);
    take_step(&wire, state->record_count, &state->step);
    wire_copy(&wire, &state->counters, sizeof(state->counters));
    if (format >= STATE_FORMAT_WITH_PORTIONS) take_portions(&wire, state);
    if (format >= STATE_FORMAT_WITH_GIVER) state->step.giver = wire_u8(&wire);
    if (format >= STATE_FORMAT_WITH_SECTIONS) take_sections(&wire, state);
    wire_require(&wire, state->step.giver < state->record_count);
    if (!wire_is_complete(&wire) || format != format_of(state)) {
        shard_state_destroy(state);
        return NULL;
    }
    shard_state_update_statuses(state);
    return state;
}

uint64_t shard_state_digest(const struct shard_state *state, uint64_t digest) {
    if (state == NULL) return digest;
    struct shard_state_parts parts;
    shard_state_get_parts(state, &parts);
    struct hash_stream *hash = hash_stream_begin(0);
    for (uint32_t i = 0; i < parts.count; i++)
        hash_stream_add(hash, parts.at[i]);
    buffer_clear(&parts.rest);
    digest = hash_chain(digest, hash_stream_end(hash));
    return digest;
}
