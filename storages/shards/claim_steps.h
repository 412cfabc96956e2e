/* claim_steps.h: how vacant slots arise, and how they pass from their holder to a shard that claims
 * them. See docs/internals/shards.md#claims. */
#pragma once

#include "storages/shards/shard_changes.h"

/* Its argument is the slot. */
#define CLAIM_NOT_VACANT_FORMAT                                                                    \
    "this group claims slot %u, which is not vacant: if its shard is lost, send CLUSTER FORGET "   \
    "<shard-id> FORCE VACANT to another shard. Otherwise correct the claim with CLUSTER "          \
    "CLAIMSLOTS"

/* SHARD_ENTRY_CLAIM starts a job. It is ignored unless claims_can_grant(). */
void claims_apply_claim(const struct shard_apply *apply, struct wire *wire);
void claims_apply_problem(const struct shard_apply *apply, struct wire *wire);
/* Deletes a portion of the keys outside of the claim, if the group is discarding them. */
void claims_apply_discard(const struct shard_apply *apply, struct wire *wire);

/* Whether this shard holds all of these slots vacant, and none of them is in an open job. */
bool claims_can_grant(const struct storages *storages, uint8_t claimer,
                      const bool slots[static SLOT_COUNT]);
/* Adds the slots that the open jobs have yet to move. */
void claims_find_moving(const struct shard_state *state, bool moving[static SLOT_COUNT]);

/* Whether the TAKE of this range leaves the local keys as they are, and inserts none. */
bool claims_keep_keys(const struct shard_state *state, struct slot_range range);

/* Call before this shard takes the slots of that lost one. It decides which of them are vacant. */
void claims_inherit(struct shard_state *state, uint8_t lost);
