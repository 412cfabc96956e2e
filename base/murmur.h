/* murmur.h: MurmurHash64A and MurmurHash2 (Austin Appleby, public domain), for the formats that
 * Redis and its modules define with them. Use hash.h for everything else. */
#pragma once

#include "base/bytes.h"

/* The last bytes, which fill no word, as a little-endian number. */
static inline uint64_t murmur_tail(struct bytes bytes, size_t from) {
    uint64_t rest = 0;
    for (size_t i = bytes.size; i > from; i--)
        rest = rest << 8 | (uint8_t)bytes.data[i - 1];
    return rest;
}

static inline uint64_t murmur_64a(struct bytes bytes, uint64_t seed) {
    const uint64_t factor = 0xc6a4a7935bd1e995u;
    enum { SHIFT = 47 };
    uint64_t hash = seed ^ bytes.size * factor;
    size_t at = 0;
    for (; at + 8 <= bytes.size; at += 8) {
        uint64_t word = load_u64(bytes.data + at) * factor;
        hash = (hash ^ (word ^ word >> SHIFT) * factor) * factor;
    }
    if (at < bytes.size) hash = (hash ^ murmur_tail(bytes, at)) * factor;
    hash = (hash ^ hash >> SHIFT) * factor;
    return hash ^ hash >> SHIFT;
}

static inline uint32_t murmur_2(struct bytes bytes, uint32_t seed) {
    const uint32_t factor = 0x5bd1e995u;
    uint32_t hash = seed ^ (uint32_t)bytes.size;
    size_t at = 0;
    for (; at + 4 <= bytes.size; at += 4) {
        uint32_t word = load_u32(bytes.data + at) * factor;
        hash = hash * factor ^ (word ^ word >> 24) * factor;
    }
    if (at < bytes.size) hash = (hash ^ (uint32_t)murmur_tail(bytes, at)) * factor;
    hash = (hash ^ hash >> 13) * factor;
    return hash ^ hash >> 15;
}
