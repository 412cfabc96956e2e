/* shard_recovery.c: see shard_recovery.h. */
#include "storages/shards/shard_recovery.h"

#include "storages/core/keyspace/storages.h"
#include "storages/shards/slot_transfer.h"

enum { FOREIGN_PORTION_BYTES = 512 << 10 }; /* Changing it needs a feature level. */

/* The source may have deleted these keys, and its TAKE will never come. They are served only if the
 * slots turn out to belong to the old shard. TAKE would have brought the source's clocks, so this
 * assumes that its log time equals wall time. */
static void keep_staged_keys(struct storages *storages, struct shard_record *source) {
    struct shard_import *import = &source->import;
    struct slot_range range = import->range;
    const uint8_t *owners = &storages_shards(storages)->owners[range.first];
    bool is_outdated = memchr(owners, SHARD_SELF, range.last + 1u - range.first) != NULL;
    if (shard_import_is_complete(import) && !import->is_flushed && !is_outdated &&
        !slot_mask_has_any(storages_shards(storages)->claims.claimed, range)) {
        struct deadline now = {.at_ms = storages_now_ms(storages)};
        int64_t wall_ms = storages_wall_ms(storages, now);
        if (import->taken_size == 0) (void)slot_transfer_discard(storages, range, SLOT_ALL_KEYS);
        (void)slot_transfer_insert(storages, range, buffer_bytes(&import->keys),
                                   (struct slot_moment){wall_ms, wall_ms}, &import->taken_size,
                                   SLOT_ALL_KEYS);
        import->taken_size = 0; /* so that they are not deleted with the staged bytes */
    }
    shards_drop_import(storages, source);
}

/* Returns the index of the old shard's record. */
static uint8_t replace_own_record(struct shard_state *state, const struct shard_id *new_id) {
    struct shard_record *own = &state->records[SHARD_SELF];
    uint8_t former = (uint8_t)state->record_count++;
    state->records[former] = (struct shard_record){
        .id = own->id, .standing = STANDING_LOST, .heir = *new_id, .is_unreachable = true};
    own->id = *new_id;
    /* The home would take them for new ones. */
    shard_catalog_forget_requests(&state->catalog);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (state->owners[slot] == SHARD_SELF) state->owners[slot] = former;
    return former;
}

bool shards_recover(const struct shard_apply *apply, const struct shard_id *new_id) {
    struct storages *storages = apply->storages;
    struct shard_state *state = storages_shards(storages);
    if (state->records[SHARD_SELF].standing == STANDING_LOST) return true;
    if (state->claims.is_joining) {
        state->records[SHARD_SELF].id = *new_id; /* No other shard knows the old one. */
        return true;
    }
    if (state->record_count == SHARD_RECORDS_MAX) return false;
    for (uint32_t i = 0; i < state->job_count; i++)
        if (shard_job_is_open(&state->jobs[i]))
            shards_end_job(storages, &state->jobs[i], JOB_FAILED,
                           BYTES("this shard was recovered from one node"));
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++)
        keep_staged_keys(storages, &state->records[i]);
    uint8_t former = replace_own_record(state, new_id);
    if (state->step.phase == STEP_GIVEN && state->step.giver == SHARD_SELF) {
        state->step.giver = former;
        if (storages_level(storages) < LEVEL_OF_RECOVERY)
            storages_raise_level(storages, LEVEL_OF_RECOVERY);
    }
    release_any_slots(apply);
    return true;
}

/* Also true for slots that are yet to be inherited, are being taken in portions, or are claimed. */
static bool may_have_keys(const struct shard_state *state, uint32_t slot, const bool *is_heir_of) {
    return state->statuses[slot] != SLOT_ELSEWHERE || is_heir_of[state->owners[slot]] ||
           state->claims.claimed[slot];
}

bool shards_delete_foreign_keys(struct storages *storages) {
    uint64_t portion_bytes = FOREIGN_PORTION_BYTES;
    struct shard_state *state = storages_shards(storages);
    bool is_heir_of[SHARD_NOBODY + 1] = {false};
    for (uint32_t i = 0; i < state->record_count; i++)
        is_heir_of[i] = shards_is_heir_of(state, (uint8_t)i);
    shard_state_update_statuses(state);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (may_have_keys(state, slot, is_heir_of)) continue;
        struct slot_range range = {.first = (uint16_t)slot};
        while (slot + 1 < SLOT_COUNT && !may_have_keys(state, slot + 1, is_heir_of))
            slot++;
        range.last = (uint16_t)slot;
        uint64_t deleted_bytes = slot_transfer_discard(storages, range, portion_bytes).load.bytes;
        if (deleted_bytes >= portion_bytes) return false;
        portion_bytes -= deleted_bytes;
    }
    return true;
}
