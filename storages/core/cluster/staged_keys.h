/* staged_keys.h: the keys that a shard has staged for a step. They can be larger than the free
 * memory, so saving does not copy them. Implemented in shard_state_codec.c. */
#pragma once

#include "storages/core/cluster/shard_state.h"

/* Appends a piece, which must not exceed the announced size. */
void shard_import_stage(struct shard_import *import, struct bytes piece);

/* The bytes of shard_state_save(). */
struct shard_state_parts {
    /* In order. Those at odd positions are lent from the state, and the others from `rest`. */
    struct bytes at[2 * SHARD_RECORDS_MAX + 1];
    uint32_t count;
    uint64_t size;
    struct buffer rest; /* the caller clears it */
};

void shard_state_get_parts(const struct shard_state *state, struct shard_state_parts *parts);
