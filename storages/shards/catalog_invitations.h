/* catalog_invitations.h: how all shards learn that one of them may no longer be apart. See
 * docs/internals/shards.md#the-catalog.
 *
 * A shard's record of another one may be arbitrarily stale. The home therefore notes an invitation
 * in the catalog before it gives a copy to a shard that is apart, and every later version has it.
 */
#pragma once

#include "storages/core/cluster/shard_state.h"

/* An invitation is for one content of the invited shard, and this is its value. It is never 0. */
static inline uint64_t catalog_invitation_for(const struct shard_status *status) {
    return status->catalog_hash != 0 ? status->catalog_hash : 1;
}

/* The invitation of the shard with this record; 0 if it has none. */
uint64_t catalog_invitation(const struct shard_state *state, uint8_t shard);
/* In the apply, on the home. It makes a version. 0 withdraws the invitation. */
void catalog_invite(struct shard_state *state, uint8_t shard, uint64_t invitation);
/* As part of a first version. Other shards may get it from a later home, and still know this one
 * as apart. */
void catalog_invite_first_home(struct shard_state *state);
