/* table.h: the dense table, the one collection behind keyspace, map, set and sorted set.
 *
 * Entries stand in an array in insertion order, so positions 0 .. size-1 are all filled; a hash
 * index of 32-bit positions stands beside it. Deleting moves the last entry into the hole. So
 *  - a random pick is one array access, uniform and the same on every node;
 *  - nothing a command can show depends on the hash seed, which is node-local;
 *  - SCAN walks from the end to the start: positions of surviving entries never rise
 *    (SAFETY 25, table_scan below).
 * The index is linear hashing (Litwin 1980) over 64-byte buckets of 12 tagged positions with
 * overflow chains; it and the array are segmented, so growth and shrinking are incremental:
 * no operation copies or rehashes more than one bucket or one segment, at any size.
 *
 * Ownership: the table stores pointers and never copies what they point to, nor frees it but in
 * table_release_some(). The key is read through the type's function and must not change while the
 * entry is in the table. At most 2^32 - 2 entries, at even addresses below 2^48. Pointers from
 * table_at() and friends stay valid as long as the caller keeps the entry itself; positions only
 * until the next change. */
#pragma once

#include "base/allocation/defragment_step.h"
#include "base/bytes.h"

struct table; /* Opaque; about 64 bytes plus segments that grow with the number of entries. */

typedef struct bytes table_key_function(const void *entry);

enum { TABLE_NONE = UINT32_MAX };

struct table *table_create(table_key_function *key, uint64_t hash_seed);
void table_destroy(struct table *table); /* NULL is allowed; the entries stay the caller's. */

/* Releases the table's memory in pieces: up to *budget of them, whose number is taken off it; true
 * when the table is gone. Nothing else may be done with it from the first call on. */
bool table_destroy_some(struct table *table, uint64_t *budget);

/* Sets the index of an empty table up for so many entries, so that adding them splits no bucket:
 * for loading. Takes time and about 10 bytes for each at once. Without effect on any result. */
void table_reserve(struct table *table, uint32_t entries);

uint32_t table_size(const struct table *table);
uint64_t table_seed(const struct table *table);

/* The owner's running total of what its entries cost in bytes; the table only stores it. */
void table_add_logical_size(struct table *table, int64_t bytes);
uint64_t table_entries_logical_size(const struct table *table);
/* That total plus a fixed cost for the table and for each entry's position. It depends neither on
 * the hash seed nor on the table's history. */
uint64_t table_logical_size(const struct table *table);
uint64_t table_logical_overhead(uint64_t entries); /* the fixed costs alone */

/* The hash to hand to the _hashed calls: computed once per key. */
uint64_t table_hash(const struct table *table, struct bytes key);
/* Bring the cache lines of a coming look-up closer, without effect on any result. In this order
 * and some work apart: the bucket, then the array slot, then the entry. */
void table_prefetch(const struct table *table, uint64_t hash);
void table_prefetch_slot(const struct table *table, uint64_t hash);
void table_prefetch_entry(const struct table *table, uint64_t hash);
/* The entry whose key has this hash, as far as a look without comparing keys can tell: it may be
 * another one, or NULL. For guesses about what to prefetch. */
const void *table_guess(const struct table *table, uint64_t hash);

/* The entry's position, or TABLE_NONE. */
uint32_t table_find_hashed(const struct table *table, struct bytes key, uint64_t hash);
static inline uint32_t table_find(const struct table *table, struct bytes key) {
    return table_find_hashed(table, key, table_hash(table, key));
}
/* The position of this very entry, whose key has this hash; TABLE_NONE if it is not there. Does not
 * look at it, so that it may be gone: for an owner whose entry has moved in memory. */
uint32_t table_position(const struct table *table, const void *entry, uint64_t hash);
/* The entry with this key, or NULL. */
void *table_get(const struct table *table, struct bytes key);

/* Requires position < table_size(). */
void *table_at(const struct table *table, uint32_t position);

/* Appends an entry whose key is not in the table; returns its position. */
uint32_t table_add_hashed(struct table *table, void *entry, uint64_t hash);
uint32_t table_add(struct table *table, void *entry);

/* Puts another entry with an equal key at this position; returns the old one. */
void *table_replace(struct table *table, uint32_t position, void *entry);
/* The entry at this position has moved to `entry` without a change, so a view need not copy it. */
void table_relocate(struct table *table, uint32_t position, void *entry);

/* Takes the entry out and moves the last one into its place; returns it. While the table has
 * holes it leaves one more instead. */
void *table_remove(struct table *table, uint32_t position);
/* Takes the entry out but leaves a hole (table_at gives NULL) until table_fill_holes(): for
 * commands that delete and add within one atomic unit (SAFETY 25): a key that is added again
 * before the holes are filled comes back to its own place. Holes do not count in table_size();
 * positions go up to table_span(). */
void *table_remove_leaving_hole(struct table *table, uint32_t position);
/* Moves the last entries into the holes, in the order the holes came to be. Cheap without holes. */
void table_fill_holes(struct table *table);
/* The same, and calls `moved` after each entry that it has moved. */
struct table_move {
    uint32_t from, to;
};
typedef void table_move_function(void *context, struct table_move move);
void table_fill_holes_reporting(struct table *table, table_move_function *moved, void *context);
uint32_t table_span(const struct table *table);
/* How many holes were left since the last call, or since the holes were last filled. */
uint32_t table_take_new_holes(struct table *table);

/* Bytes of the table itself, for MEMORY USAGE. */
size_t table_memory(const struct table *table);
/* Moves the table's own blocks, and returns its address. That stays the same while it has a view.
 */
struct table *table_defragment(struct table *table, struct defragment_step *step) MUST_USE;

/* For tables whose entries are allocations of their own (memory.h): */
/* Takes out and releases up to *budget entries, from the last one on; their number is taken off it.
 * True when none is left. */
bool table_release_some(struct table *table, uint64_t *budget);
/* Bytes of the entries, reckoned from a few of them. */
size_t table_entries_memory(const struct table *table);

/* --- a view: the entries as they are now, to be read in their order while the table changes -----
 *
 * Each position below `size` was read, or was kept early, or holds the very entry of the beginning,
 * unchanged. Whoever reads takes the entries from `next` on, leaving out those that were kept
 * early, and moves `next` behind them. The table's own functions keep what they move or take away;
 * whoever changes an entry in place calls table_touch() first. One view a table, and none while it
 * has holes. */
struct table_view {
    uint32_t size, next;
    uint64_t **early; /* a bit for each position, in pages that come with their first one */
    /* The entry is about to change or to go: told once, and never after it was read. */
    void (*keep)(struct table_view *view, uint32_t position, const void *entry);
};
/* Sets all but `keep`. The view must stay where it is. */
void table_view_open(struct table *table, struct table_view *view);
void table_view_close(struct table *table);
bool table_view_is_early(const struct table_view *view, uint32_t position);

static inline struct table_view *table_view_of(const struct table *table) {
    return *(struct table_view *const *)(const void *)table; /* its first field */
}
void table_touch_viewed(const struct table *table, uint32_t position);
/* Before the entry there changes in any way. */
static inline void table_touch(const struct table *table, uint32_t position) {
    if (UNLIKELY(table_view_of(table) != NULL)) table_touch_viewed(table, position);
}

/* Costly walk of all invariants: in tests. */
void table_check(const struct table *table);
