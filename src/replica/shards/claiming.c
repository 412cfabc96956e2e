/* claiming.c: a shard's leader asks for the vacant slots that it claims, and their holder starts a
 * job for them. That is an ordinary job, except that its steps carry no keys. */
#include <stdio.h>

#include "src/replica/shards/shards_internal.h"
#include "storages/shards/claim_steps.h"

enum { RETRIES_PER_REQUEST = 3 }; /* the pause before a request is repeated, in retry_us */

/* --- the claimer ------------------------------------------------------------------------------ */

void claiming_report_problem(struct replica *replica, const char *text) {
    struct shard_claiming *claiming = &shards_links(replica)->claiming;
    if (claiming->problem_index > replica->applied_index ||
        strcmp(text, storages_shards(replica->storages)->claims.problem) == 0)
        return;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_CLAIM_PROBLEM);
    wire_put_sized(&entry, bytes_of_text(text));
    claiming->problem_index = shards_propose_buffer(replica, &entry);
}

/* A claim is requested whole or not at all. False if another shard serves one of its slots. */
static bool find_holders(struct replica *replica, bool is_holder[static SHARD_NOBODY + 1],
                         char problem[static SHARD_REASON_SIZE]) {
    const struct shard_state *state = storages_shards(replica->storages);
    bool is_planted = INJECTED(replica->config.shards.planted, SHARD_PLANTED_CLAIM_SERVED);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        uint8_t owner = state->owners[slot];
        if (!state->claims.claimed[slot]) continue;
        if (owner == SHARD_NOBODY || (!state->claims.vacant[slot] && !is_planted)) {
            (void)snprintf(problem, SHARD_REASON_SIZE, CLAIM_NOT_VACANT_FORMAT, slot);
            return false;
        }
        if (!is_holder[owner] && state->records[owner].is_unreachable)
            (void)snprintf(problem, SHARD_REASON_SIZE,
                           "the shard that holds the vacant slot %u is unreachable", slot);
        is_holder[owner] = true;
    }
    return true;
}

static void ask_holder(struct replica *replica, uint8_t holder) {
    const struct shard_state *state = storages_shards(replica->storages);
    bool slots[SLOT_COUNT];
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        slots[slot] = state->claims.claimed[slot] && state->owners[slot] == holder;
    slot_mask_put(slots, shards_send(replica, holder, MESSAGE_CLAIM));
}

/* The holder ignores a shard that it does not know yet. The reports find its leader. */
void claiming_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_claiming *claiming = &replica->shard_links->claiming;
    if (state->claims.claimed_count == 0 || shard_is_forgotten(&state->records[SHARD_SELF])) return;
    uint64_t pause_us = RETRIES_PER_REQUEST * replica->config.shards.retry_us;
    if (claiming->asked_us != 0 && replica->now.now_us - claiming->asked_us < pause_us) return;
    bool is_holder[SHARD_NOBODY + 1] = {false};
    char problem[SHARD_REASON_SIZE] = "";
    bool is_possible = find_holders(replica, is_holder, problem);
    claiming_report_problem(replica, problem);
    claiming->asked_us = replica->now.now_us;
    for (uint32_t i = SHARD_SELF + 1; is_possible && i < state->record_count; i++)
        if (is_holder[i] && state->records[i].standing != STANDING_LOST)
            ask_holder(replica, (uint8_t)i);
}

const char *claiming_check_step(struct replica *replica, struct slot_range range, uint64_t size) {
    const bool *claimed = storages_shards(replica->storages)->claims.claimed;
    if (size == CLAIM_STEP_SIZE)
        return slot_mask_has_all(claimed, range) ? NULL : "the target does not claim these slots";
    if (!slot_mask_has_any(claimed, range) ||
        INJECTED(replica->config.shards.planted, SHARD_PLANTED_CLAIM_SERVED))
        return NULL;
    return "the target claims these slots for its own keys: see its INFO cluster";
}

/* --- the holder ------------------------------------------------------------------------------- */

bool claiming_receive(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    bool slots[SLOT_COUNT] = {false};
    slot_mask_take(&wire, slots);
    if (!wire_is_complete(&wire)) return false;
    if (!claims_can_grant(replica->storages, envelope->sender, slots)) return true;
    struct shard_link *link = shards_link(replica, envelope->sender);
    if (link->grant_index > replica->applied_index) return true;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_CLAIM);
    buffer_append(&entry, &envelope->from, sizeof(envelope->from));
    buffer_append_bytes(&entry, envelope->body);
    link->grant_index = shards_propose_buffer(replica, &entry);
    return true;
}

bool claiming_make_copy(struct replica *replica, const struct shard_step *step,
                        struct slot_copy *copy) {
    if (!storages_shards(replica->storages)->claims.vacant[step->range.first]) return false;
    buffer_append_byte(&copy->keys, 0);
    copy->size = copy->keys.size;
    copy->is_complete = true;
    return true;
}
