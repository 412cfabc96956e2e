/* tracked_keys.h: which clients of this node were shown which keys, and have not heard since that
 * those are out of date (CLIENT TRACKING).
 *
 * By name, whatever the database. A client that is gone, or tracks no more, stays until the key is
 * forgotten. Ownership: the table owns copies of the names. Pure. */
#pragma once

#include "base/buffer.h"
#include "base/random.h"
#include "storages/core/slots/key_slot.h"

struct slot_index;
struct table;

struct tracked_key {
    uint32_t size, count, capacity; /* of the name; of clients */
    uint64_t clients[];             /* ids, rising; the name stands behind `capacity` of them */
};
struct bytes tracked_key_name(const void *key);

struct tracked_keys { /* zeroed, but for the seed: none */
    uint64_t hash_seed;
    struct table *table;        /* of struct tracked_key; NULL: none yet */
    struct slot_index *by_slot; /* of `table`; NULL until tracked_keys_index() */
    uint64_t items;             /* of clients, over all keys */
    uint64_t bytes;             /* of the keys in `table` */
    struct buffer dropped;      /* of struct table *: forgotten, not yet freed */
};
void tracked_keys_clear(struct tracked_keys *keys);

uint32_t tracked_keys_count(const struct tracked_keys *keys);
void tracked_keys_add(struct tracked_keys *keys, struct bytes name, uint64_t client);
/* Takes the key out: the caller releases it. NULL: nobody was shown it. */
struct tracked_key *tracked_keys_take(struct tracked_keys *keys, struct bytes name);
/* Any one; requires that there is one. */
struct tracked_key *tracked_keys_take_any(struct tracked_keys *keys, struct random *random);
/* Indexes up to `budget` more keys by slot. True if more are missing. */
bool tracked_keys_index(struct tracked_keys *keys, uint32_t budget);
/* Completes the index. */
uint32_t tracked_keys_count_slots(struct tracked_keys *keys, struct slot_range range);
/* Takes out one of the keys that were counted. *cursor is 0 for the first one. */
struct tracked_key *tracked_keys_take_in_slots(struct tracked_keys *keys, struct slot_range range,
                                               uint32_t *cursor);
/* Forgets all of them at once; their memory is freed in pieces. True while there is more to do. */
void tracked_keys_drop(struct tracked_keys *keys);
bool tracked_keys_free_some(struct tracked_keys *keys, uint64_t budget);
