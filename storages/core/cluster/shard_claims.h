/* shard_claims.h: vacant slots, and the slots that this group claims. It is a part of the shard
 * state. See docs/internals/shards.md#claims. */
#pragma once

#include "storages/core/cluster/wire.h"
#include "storages/core/slots/key_slot.h"

enum {
    CLAIM_PROBLEM_SIZE = 256,
    CLAIM_STEP_SIZE = 1, /* of the bytes of a claim's step. Encoded keys have at least two. */
};

struct shard_claims {
    /* Its owner holds no keys for it, and does not serve it. This is a fact about the slot at its
     * present epoch: it ends only when the epoch rises. */
    bool vacant[SLOT_COUNT];
    /* This group waits to get the slot, and may have keys in it. */
    bool claimed[SLOT_COUNT];
    uint32_t vacant_count, claimed_count; /* derived by shard_state_update_statuses() */
    /* The group is in no cluster yet. It has only its own record, and knows no slot's owner. */
    bool is_joining;
    bool accepts_any_backup; /* while joining: CLUSTER CLAIMSLOTS FORCE */
    bool is_discarding;      /* the keys that it neither serves nor claims are being deleted */
    /* Equal in all files of one backup; 0: none. While joining it is that of this group's file,
     * and afterwards that of the first shard's. */
    uint64_t backup;
    bool leaves_vacant[UINT8_MAX];    /* by the record of a lost shard: FORGET FORCE VACANT */
    char problem[CLAIM_PROBLEM_SIZE]; /* why it does not join, or get its slots; printable */
};

/* A set of slots is written as a sequence of ranges. Reading adds to the set, to the input's end,
 * and requires that the ranges ascend. */
void slot_mask_put(const bool set[static SLOT_COUNT], struct buffer *out);
void slot_mask_take(struct wire *wire, bool set[static SLOT_COUNT]);
/* The first range of the set from slot *from on, which it advances. Start with 0. */
bool slot_mask_next(const bool set[static SLOT_COUNT], uint32_t *from, struct slot_range *range);

static inline bool slot_mask_has_any(const bool set[static SLOT_COUNT], struct slot_range range) {
    return memchr(&set[range.first], true, range.last + 1u - range.first) != NULL;
}

static inline bool slot_mask_has_all(const bool set[static SLOT_COUNT], struct slot_range range) {
    return memchr(&set[range.first], false, range.last + 1u - range.first) == NULL;
}

/* Derives the counts, and drops a problem that no longer applies. */
void shard_claims_update(struct shard_claims *claims);

/* The section of the stored state, which has `record_count` records. */
bool shard_claims_are_used(const struct shard_claims *claims, uint32_t record_count);
void shard_claims_put(const struct shard_claims *claims, uint32_t record_count, struct buffer *out);
void shard_claims_take(struct wire *wire, uint32_t record_count, struct shard_claims *claims);
