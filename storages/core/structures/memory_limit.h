/* memory_limit.h: how much memory log entries may still take on the member that has the least
 * (docs/internals/memory.md). Replicated state from LEVEL_OF_MEMORY on; only MEMORY entries change
 * it. Sizes are in bytes. */
#pragma once

#include "base/buffer.h"

/* Sums of a few such numbers cannot overflow. */
static const int64_t ALLOWANCE_BYTES_MAX = INT64_MAX / 8;
static inline bool allowance_is_in_range(int64_t bytes) {
    return bytes >= -ALLOWANCE_BYTES_MAX && bytes <= ALLOWANCE_BYTES_MAX;
}
static inline int64_t allowance_clamp(__int128 bytes) {
    if (bytes > ALLOWANCE_BYTES_MAX) return ALLOWANCE_BYTES_MAX;
    return bytes < -ALLOWANCE_BYTES_MAX ? -ALLOWANCE_BYTES_MAX : (int64_t)bytes;
}

/* Part of struct meter. Zeroed: the log names no limit. */
struct memory_limit {
    uint32_t node;          /* that member */
    uint64_t process_bytes; /* the memory of its process */
    uint64_t capacity;      /* the part of that which the data and one entry may take together */
    int64_t growth;         /* the meter's growth at which the capacity is used up */
    /* From level 24 on: what that member has mapped and does not use, such as
     * thread stacks, if that counts against its limit. */
    uint64_t untouched_bytes;
};

/* The same bytes serve as the body of the entry and as the AUX field. */
void memory_limit_save(const struct memory_limit *limit, struct buffer *out);
/* False if the bytes are malformed; *limit is then unchanged. */
bool memory_limit_load(struct memory_limit *limit, struct bytes saved) MUST_USE;
/* Returns `digest` unchanged if there is no limit. */
uint64_t memory_limit_digest(const struct memory_limit *limit, uint64_t digest);

/* For errors: "the memory limit of node 2 (512 MB)". */
struct memory_limit_name {
    char text[80];
};
struct memory_limit_name memory_limit_name(const struct memory_limit *limit);
