/* costs.h: what operations on values cost, in the units of work.h.
 *
 * All of it decides where scripts are stopped, so a released cost changes only with a new feature
 * level. tests/bench/bench_costs.c compares the costs with CPU time. */
#pragma once

#include <math.h>

#include "storages/core/keyspace/keyspace.h"

enum {
    COST_STEP = 1,    /* moving to the next element of a list or a packed value */
    COST_VISIT = 4,   /* looking at an element of a table, or at a hole */
    COST_MATCH = 2,   /* beginning to match a pattern; each step of the match costs one unit */
    COST_KEY = 16,    /* looking up a key that is not an argument */
    COST_INSERT = 24, /* adding or removing an element, beyond finding its place */
    COST_PRINT_FLOAT = 130,
    COST_PARSE_FLOAT = 30,
    COST_POWER = 40,
    COST_LONG_DOUBLE = 350, /* parsing and printing one */
    COST_MESSAGE = 20,      /* putting one into the outbox, and taking it out */
    COST_RECIPIENT = 8,
    COST_EVENT = 40, /* building the channel name of a keyspace event */
    COST_FLUSH = 40, /* replacing the table of one database */
    COST_GEO_DISTANCE = 100,
    COST_GEO_PLACE = 24,    /* converting between a score and coordinates */
    COST_GEO_COVER = 350,   /* finding the cells that a search has to look at */
    COST_REGISTERS = 4000,  /* one pass over the registers of a HyperLogLog */
    COST_STREAM_ENTRY = 60, /* decoding one for a reply */
    COST_PENDING = 30,      /* finding a pending entry of a consumer group */
};

/* Bytes that are copied, compared or hashed. */
static inline uint64_t cost_of_bytes(uint64_t size) {
    return size / 64;
}

/* Computing the hash slots of keys of this total size. */
static inline uint64_t cost_of_slots(uint64_t size) {
    return size / 4;
}

/* Bytes that are written to newly allocated memory. A large block needs new pages. */
static inline uint64_t cost_of_new_bytes(uint64_t size) {
    return size < (1 << 20) ? size / 48 : size / 16;
}

/* Parsing a number that is not a small integer. */
static inline uint64_t cost_of_parsing(struct bytes text) {
    return COST_PARSE_FLOAT + text.size / 2;
}

/* fmod() takes a step for each bit of the quotient. */
static inline uint64_t cost_of_remainder(double a, double b) {
    int bits = (int)(load_u64(&a) >> 52 & 0x7ff) - (int)(load_u64(&b) >> 52 & 0x7ff);
    return 8 + (isfinite(a) && bits > 0 ? 2 * (uint64_t)bits : 0);
}

/* Printing a double, beyond the cost of printing an integer. */
uint64_t cost_of_printing(double value);
/* Sorting `count` elements when only the first `wanted` are needed (base/sort.h). */
uint64_t cost_of_sorting(uint64_t count, uint64_t wanted);

/* The number of binary digits. */
static inline uint64_t cost_bits_of(uint64_t count) {
    return count == 0 ? 0 : 64 - (uint64_t)__builtin_clzll(count);
}

/* Finding an entry in a hash table of this size. A table of more than some thousand entries does
 * not stay in the CPU's nearest caches. */
static inline uint64_t cost_of_table_lookup(uint64_t size) {
    enum { CACHED = 6, CACHED_BITS = 11, PER_BIT = 8 };
    uint64_t bits = cost_bits_of(size);
    return CACHED + (bits > CACHED_BITS ? PER_BIT * (bits - CACHED_BITS) : 0);
}

/* Finding the keys that a call names. */
uint64_t cost_of_keys(const struct command_call *call);

/* The size of a value, from which the costs below are computed. Each type has its own costs in its
 * folder: map_costs.c and so on. */
struct extent {
    uint64_t bytes;
    uint64_t packed;  /* elements that a copy moves together with their neighbours */
    uint64_t inserts; /* units to insert the others one by one */
};

/* Of a whole value. These take time proportional to the value's size themselves. */
uint64_t cost_of_copy(const struct storages *storages, const struct item *item);
uint64_t cost_of_dump(const struct storages *storages, const struct item *item);
uint64_t cost_of_restore(const struct storages *storages, const struct item *item,
                         size_t dump_size);
