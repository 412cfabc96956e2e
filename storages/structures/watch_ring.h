/* watch_ring.h: which keys were changed last, by the log's order: what EXEC after WATCH rests on.
 *
 * A ring of hashes, part of the replicated state from LEVEL_OF_TOUCHES on. Whoever watches a key
 * remembers how many touches there had been, and looks through those since: if the ring has gone
 * round meanwhile nobody can tell, and the key counts as touched.
 *
 * Pure; owned by struct storages. */
#pragma once

#include "base/buffer.h"

enum { TOUCHES_KEPT = 65536 };

struct touches {    /* zeroed: none */
    uint64_t count; /* of all there ever were */
    uint64_t *ring; /* touch n, counted from 0, at n % capacity */
    uint32_t capacity;
};

void touches_clear(struct touches *touches);
uint64_t touches_digest(const struct touches *touches, uint64_t chain);
void touches_save(const struct touches *touches, struct buffer *out);
/* False: those bytes are none. */
bool touches_load(struct touches *touches, struct bytes bytes);

/* Notes that the key under this hash (touches_hash()) was changed, or only expired; that all of a
 * database went; that two changed places. */
uint64_t touches_hash(uint8_t db, struct bytes key);
void touches_note_change(struct touches *touches, uint64_t hash);
void touches_note_expiry(struct touches *touches, uint64_t hash);
void touches_note_flush(struct touches *touches, uint8_t db);
void touches_note_swap(struct touches *touches, uint8_t a, uint8_t b);

/* The last ones: from this number on. */
uint64_t touches_first_kept(const struct touches *touches);
/* What touch `number`, one of those, is: of one key, or of a whole database. */
struct touch {
    uint64_t hash; /* of the key; 0: of a database */
    uint8_t db;
    bool is_expiry; /* the key has only expired */
    bool is_swap;   /* the database has changed places with another one; or all of it went */
};
struct touch touches_at(const struct touches *touches, uint64_t number);
