/* watch_ring.h: which keys were changed last, by the log's order: what EXEC after WATCH rests on.
 *
 * A ring of hashes, part of the replicated state from LEVEL_OF_TOUCHES on. Whoever watches a key
 * remembers how many touches there had been, and looks through those since: if the ring has gone
 * round meanwhile nobody can tell, and the key counts as touched.
 *
 * Pure; owned by struct storages. */
#pragma once

#include "base/buffer.h"
#include "storages/core/slots/key_slot.h"

enum { WATCH_RING_KEPT = 65536 };

struct watch_ring { /* zeroed: none */
    uint64_t count; /* of all there ever were */
    uint64_t *ring; /* touch n, counted from 0, at n % capacity */
    uint32_t capacity;
};

void watch_ring_clear(struct watch_ring *touches);
uint64_t watch_ring_digest(const struct watch_ring *touches, uint64_t chain);
void watch_ring_save(const struct watch_ring *touches, struct buffer *out);
/* False: those bytes are none. */
bool watch_ring_load(struct watch_ring *touches, struct bytes bytes);

/* Notes that the key under this hash (watch_ring_hash()) was changed, or only expired; that all of
 * a database went; that two changed places. */
uint64_t watch_ring_hash(uint8_t db, struct bytes key);
void watch_ring_note_change(struct watch_ring *touches, uint64_t hash);
void watch_ring_note_expiry(struct watch_ring *touches, uint64_t hash);
void watch_ring_note_flush(struct watch_ring *touches, uint8_t db);
void watch_ring_note_swap(struct watch_ring *touches, uint8_t a, uint8_t b);
/* Notes that these slots have left this shard or arrived at it, from LEVEL_OF_SHARDS on. */
void watch_ring_note_slots(struct watch_ring *touches, struct slot_range range);

/* The last ones: from this number on. */
uint64_t watch_ring_first_kept(const struct watch_ring *touches);
/* What touch `number`, one of those, is: of one key, or of a whole database. */
struct touch {
    uint64_t hash; /* of the key; 0: of a database */
    uint8_t db;
    bool is_expiry; /* the key has only expired */
    bool is_swap;   /* the database has changed places with another one; or all of it went */
};
struct touch watch_ring_at(const struct watch_ring *touches, uint64_t number);
/* Whether the touch may be one of watch_ring_note_slots(). It may be that of a key all the same. */
bool touch_has_slots(struct touch touch, struct slot_range *range);
