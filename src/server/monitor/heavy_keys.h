/* heavy_keys.h: the keys with the highest total weight in a stream, in bounded memory.
 *
 * This is Space-Saving (Metwally et al., ICDT 2005), which here evicts half of its counters at a
 * time. A key's weight is exact until the counters are first full, and never too high. After that
 * it lacks at most 2 / HEAVY_KEYS_MAX of the total weight. The sketch of TOPK.ADD does not suit
 * weights such as bytes: it makes a random draw for each unit, and a large count never decays. */
#pragma once

#include "base/bytes.h"

enum { HEAVY_KEYS_MAX = 1024, HEAVY_KEY_NAME_MAX = 2048 };

struct heavy_key {
    uint64_t hash;   /* of the whole name; it identifies the key */
    uint64_t weight; /* since it got its counter */
    uint64_t missed; /* the most that it can have had before */
    uint32_t size;
    char name[]; /* the first HEAVY_KEY_NAME_MAX bytes */
};

struct heavy_keys { /* A zeroed one is empty. */
    struct table *table;
    uint64_t evicted; /* the most weight that a key without a counter can have had */
    uint64_t seed;    /* of the hashes; set it before the first key */
};

void heavy_keys_clear(struct heavy_keys *keys);
void heavy_keys_add(struct heavy_keys *keys, struct bytes name, uint64_t weight);
/* Lists up to `wanted` keys, the heaviest first, and returns their number. They are valid until the
 * next change. */
uint32_t heavy_keys_list(const struct heavy_keys *keys, uint32_t wanted,
                         struct heavy_key *list[static HEAVY_KEYS_MAX]);
