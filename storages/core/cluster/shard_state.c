/* shard_state.c: the life of the state, and queries. See shard_state.h. */
#include "storages/core/cluster/shard_state.h"

#include "base/memory.h"
#include "storages/core/command/levels.h"

struct shard_state *shard_state_create(const struct shard_id *cluster,
                                       const struct shard_id *self) {
    struct shard_state *state = memory_allocate_zeroed(sizeof(*state));
    state->cluster = *cluster;
    state->records[SHARD_SELF].id = *self;
    state->record_count = 1;
    memset(state->owners, SHARD_NOBODY, sizeof(state->owners));
    shard_state_update_statuses(state);
    return state;
}

void shard_state_destroy(struct shard_state *state) {
    if (state == NULL) return;
    for (uint32_t i = 0; i < state->record_count; i++) {
        buffer_clear(&state->records[i].members);
        buffer_clear(&state->records[i].import.keys);
    }
    for (uint32_t i = 0; i < state->job_count; i++)
        buffer_clear(&state->jobs[i].ranges);
    shard_catalog_clear(&state->catalog);
    memory_release(state);
}

static void change_statuses(struct shard_state *state, struct slot_range range,
                            enum slot_status from, enum slot_status to) {
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        if (state->statuses[slot] == from) state->statuses[slot] = (uint8_t)to;
}

void shard_state_update_statuses(struct shard_state *state) {
    state->revision++;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        state->statuses[slot] = state->owners[slot] == SHARD_SELF ? SLOT_OWNED : SLOT_ELSEWHERE;
    shard_claims_update(&state->claims);
    struct slot_range vacant;
    for (uint32_t from = 0; slot_mask_next(state->claims.vacant, &from, &vacant);)
        change_statuses(state, vacant, SLOT_OWNED, SLOT_ELSEWHERE);
    if (state->step.phase == STEP_FROZEN)
        change_statuses(state, state->step.range, SLOT_OWNED, SLOT_FROZEN);
    state->has_arrivals = false;
    for (uint32_t i = 0; i < state->record_count; i++) {
        const struct shard_import *import = &state->records[i].import;
        if (!shard_import_is_complete(import)) continue;
        change_statuses(state, import->range, SLOT_ELSEWHERE, SLOT_ARRIVING);
        state->has_arrivals = true;
    }
}

/* The source of a complete step may already have deleted its keys, so the step cannot be declined.
 * The leader declines all others (src/replica/shards/admission.c). */
void shard_state_note_flush(struct shard_state *state, int64_t now_ms) {
    if (state == NULL) return;
    state->flushes++;
    state->flushed_ms = now_ms;
    for (uint32_t i = 0; i < state->record_count; i++)
        state->records[i].import.is_flushed = shard_import_is_complete(&state->records[i].import);
}

/* The next home must have every version, so a change voids a copy of slot 0. */
void shard_state_raise_catalog(struct shard_state *state) {
    CHECK(shard_state_is_home(state));
    struct catalog_version *version = &state->catalog.head.version;
    if (state->epochs[0] > version->epoch) version->epoch = state->epochs[0];
    version->counter++;
    if (state->step.range.first == 0) shard_state_void_copy(state);
    state->revision++;
}

/* --- shards ----------------------------------------------------------------------------------- */

uint8_t shard_state_find(const struct shard_state *state, const struct shard_id *id) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (shard_id_equal(&state->records[i].id, id)) return (uint8_t)i;
    return SHARD_NOBODY;
}

uint8_t shard_state_find_node(const struct shard_state *state, const char uuid[SHARD_UUID_SIZE]) {
    struct shard_members members;
    for (uint32_t i = 0; i < state->record_count; i++) {
        if (!shard_members_decode(buffer_bytes(&state->records[i].members), &members)) continue;
        for (uint32_t k = 0; k < members.count; k++)
            if (memcmp(members.at[k].uuid, uuid, SHARD_UUID_SIZE) == 0) return (uint8_t)i;
    }
    return SHARD_NOBODY;
}

uint32_t shard_state_count_slots(const struct shard_state *state, uint8_t owner) {
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        count += state->owners[slot] == owner;
    return count;
}

bool shard_state_next_range(const struct shard_state *state, uint8_t owner, uint32_t *from,
                            struct slot_range *range) {
    const uint8_t *first =
        *from >= SLOT_COUNT ? NULL : memchr(state->owners + *from, owner, SLOT_COUNT - *from);
    if (first == NULL) return false;
    uint32_t slot = (uint32_t)(first - state->owners);
    range->first = (uint16_t)slot;
    while (slot < SLOT_COUNT && state->owners[slot] == owner)
        slot++;
    range->last = (uint16_t)(slot - 1);
    *from = slot;
    return true;
}

bool shard_state_is_listed(const struct shard_state *state, uint8_t index) {
    return !shard_is_forgotten(&state->records[index]) ||
           memchr(state->owners, index, SLOT_COUNT) != NULL;
}

bool shard_state_has_older(const struct shard_state *state, uint32_t level) {
    for (uint32_t i = SHARD_SELF + 1; state != NULL && i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        if (record->status.is_known && record->status.level < level &&
            record->standing != STANDING_LOST && shard_state_is_listed(state, (uint8_t)i))
            return true;
    }
    return false;
}

bool shard_state_may_publish(const struct shard_state *state) {
    const struct shard_record *own = &state->records[SHARD_SELF];
    if (!shard_is_forgotten(own)) return true;
    if (own->standing == STANDING_LOST || !shard_state_shares_catalog(state)) return false;
    bool has_receiver = false;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        if (shard_is_forgotten(record) || !record->status.is_known) continue;
        if (record->status.level < LEVEL_OF_REMOVED_RELAY ||
            catalog_version_compare(record->status.catalog_content, state->catalog.head.content) >
                0)
            return false;
        has_receiver |= !record->is_unreachable;
    }
    return has_receiver;
}

bool shard_is_in_use(const struct shard_state *state, uint8_t index) {
    bool is_self = index == SHARD_SELF;
    if (state->step.phase != STEP_NONE && (is_self || state->step.target == index)) return true;
    for (uint32_t i = 0; i < state->record_count; i++)
        if (state->records[i].import.step != 0 && (is_self || i == index)) return true;
    return shard_state_count_slots(state, index) > 0;
}

uint32_t shard_state_count_listed(const struct shard_state *state) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < state->record_count; i++)
        count += shard_state_is_listed(state, (uint8_t)i);
    return count;
}

/* --- jobs ------------------------------------------------------------------------------------- */

uint32_t shard_job_range_count(const struct shard_job *job) {
    return (uint32_t)(job->ranges.size / sizeof(struct slot_range));
}

struct slot_range shard_job_range(const struct shard_job *job, uint32_t index) {
    struct slot_range range;
    CHECK(index < shard_job_range_count(job));
    memcpy(&range, job->ranges.data + index * sizeof(range), sizeof(range));
    return range;
}

bool shard_job_next_range(const struct shard_job *job, struct slot_range *range) {
    for (uint32_t i = 0; i < shard_job_range_count(job); i++) {
        *range = shard_job_range(job, i);
        if (range->last < job->next_slot) continue;
        if (range->first < job->next_slot) range->first = (uint16_t)job->next_slot;
        return true;
    }
    return false;
}

struct shard_job_progress shard_job_progress(const struct shard_job *job) {
    struct shard_job_progress progress = {0};
    for (uint32_t i = 0; i < shard_job_range_count(job); i++) {
        struct slot_range range = shard_job_range(job, i);
        uint32_t end = range.last + 1u;
        progress.slots += end - range.first;
        if (job->next_slot > range.first)
            progress.moved_slots += (job->next_slot < end ? job->next_slot : end) - range.first;
    }
    return progress;
}

const struct shard_job *shard_state_open_job(const struct shard_state *state) {
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i])) return &state->jobs[i];
    return NULL;
}
