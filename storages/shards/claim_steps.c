/* claim_steps.c: see claim_steps.h. */
#include "storages/shards/claim_steps.h"

#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/shard_recovery.h"

/* --- the holder ------------------------------------------------------------------------------- */

void claims_find_moving(const struct shard_state *state, bool moving[static SLOT_COUNT]) {
    for (const struct shard_job *job = state->jobs; job < state->jobs + state->job_count; job++) {
        for (uint32_t i = 0; shard_job_is_open(job) && i < shard_job_range_count(job); i++) {
            struct slot_range range = shard_job_range(job, i);
            for (uint32_t slot = range.first; slot <= range.last; slot++)
                moving[slot] |= slot >= job->next_slot;
        }
    }
}

bool claims_can_grant(const struct storages *storages, uint8_t claimer,
                      const bool slots[static SLOT_COUNT]) {
    const struct shard_state *state = storages->shards;
    if (claimer == SHARD_NOBODY || claimer == SHARD_SELF || shards_room_for_jobs(state) == 0 ||
        shard_is_forgotten(&state->records[claimer]))
        return false;
    bool is_planted = INJECTED(storages->planted_shards, SHARD_PLANTED_CLAIM_SERVED);
    bool moving[SLOT_COUNT] = {false}, has_slots = false;
    claims_find_moving(state, moving);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (!slots[slot]) continue;
        if (state->owners[slot] != SHARD_SELF || moving[slot]) return false;
        if (!state->claims.vacant[slot] && !is_planted) return false;
        has_slots = true;
    }
    return has_slots;
}

void claims_apply_claim(const struct shard_apply *apply, struct wire *wire) {
    struct shard_state *state = apply->storages->shards;
    struct shard_id id;
    bool slots[SLOT_COUNT] = {false};
    wire_require(wire, apply->storages->level >= LEVEL_OF_CLAIMS);
    wire_copy(wire, &id, sizeof(id));
    slot_mask_take(wire, slots);
    uint8_t claimer = shard_state_find(state, &id);
    struct shard_member node;
    if (!wire_is_complete(wire) || !claims_can_grant(apply->storages, claimer, slots) ||
        !shard_members_first(buffer_bytes(&state->records[claimer].members), &node))
        return;
    struct shard_job *job = shards_append_job(state);
    job->target = id;
    memcpy(job->target_node, node.uuid, SHARD_UUID_SIZE);
    slot_mask_put(slots, &job->ranges);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (slots[slot] && state->epochs[slot] > job->epoch) job->epoch = state->epochs[slot];
    job->epoch += EPOCHS_PER_MOVE;
    shards_touch_job(apply->storages, job, BYTES(""));
    job->created_ms = job->updated_ms;
}

/* The operator's choice for a lost heir also applies to what that heir had yet to inherit. */
static bool leaves_vacant(const struct shard_state *state, uint8_t lost) {
    for (uint32_t hops = 0; hops < state->record_count; hops++) {
        if (lost == SHARD_NOBODY || state->records[lost].standing != STANDING_LOST) break;
        if (state->claims.leaves_vacant[lost]) return true;
        lost = shard_state_find(state, &state->records[lost].heir);
    }
    return false;
}

/* A slot that was vacant stays so. One that the heir has claimed is served, with its keys. */
void claims_inherit(struct shard_state *state, uint8_t lost) {
    struct shard_claims *claims = &state->claims;
    bool is_vacated = leaves_vacant(state, lost);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (state->owners[slot] != lost) continue;
        claims->vacant[slot] = (claims->vacant[slot] || is_vacated) && !claims->claimed[slot];
        claims->claimed[slot] = false;
    }
}

/* --- the claimer ------------------------------------------------------------------------------ */

void claims_apply_problem(const struct shard_apply *apply, struct wire *wire) {
    wire_require(wire, apply->storages->level >= LEVEL_OF_CLAIMS);
    struct bytes text = wire_sized(wire);
    if (wire_is_complete(wire)) shard_reason_copy(apply->storages->shards->claims.problem, text);
}

void claims_apply_discard(const struct shard_apply *apply, struct wire *wire) {
    struct shard_claims *claims = &apply->storages->shards->claims;
    wire_require(wire, apply->storages->level >= LEVEL_OF_CLAIMS);
    if (wire_is_complete(wire) && claims->is_discarding)
        claims->is_discarding = !shards_delete_foreign_keys(apply->storages);
}

/* The leader admits only a claim's step for claimed slots. A claim may shrink while its step is
 * staged, but then it has no keys in the slots that it gives up. */
bool claims_keep_keys(const struct shard_state *state, struct slot_range range) {
    return slot_mask_has_any(state->claims.claimed, range);
}
