/* slot_index.h: finds the keys of a hash slot among the positions of a dense table (base/table.h).
 *
 * The index covers a prefix of the table's positions. slot_index_build() extends the prefix, so an
 * index can be added to a large table in small steps while the table changes. Queries require a
 * complete index. They return positions in ascending order, which is equal on every node.
 *
 * The index is node-local and is never stored. It takes 3 bytes per key and 64 KiB. The table's
 * owner reports every key that is added or removed, and fills the table's holes through the index.
 */
#pragma once

#include "base/table.h"
#include "storages/core/slots/key_slot.h"

struct slot_index;

/* Covers no position yet. The table is lent, and must be alive for all calls but the next two. */
struct slot_index *slot_index_create(struct table *table, table_key_function *key);
void slot_index_destroy(struct slot_index *index); /* NULL is allowed. */
/* Releases up to *budget pieces of memory and subtracts their number. True when all are gone. */
bool slot_index_destroy_some(struct slot_index *index, uint64_t *budget);

/* Covers up to `positions` more positions. */
void slot_index_build(struct slot_index *index, uint32_t positions);
/* The number of positions that are not covered yet. 0 means that the index is complete. */
uint32_t slot_index_backlog(const struct slot_index *index);

/* Call after table_add() has returned this position for this key. */
void slot_index_add(struct slot_index *index, uint32_t position, struct bytes key);
/* Call with table_remove_leaving_hole(). */
void slot_index_remove(struct slot_index *index, uint32_t position);
/* Call instead of table_fill_holes(). */
void slot_index_fill_holes(struct slot_index *index);

/* The number of keys in the slot, in constant time. */
uint32_t slot_index_count(const struct slot_index *index, uint16_t slot);
/* The lowest position at or above `from` whose key is in the slot, or TABLE_NONE. */
uint32_t slot_index_next(const struct slot_index *index, uint16_t slot, uint32_t from);
/* The highest position below `before` whose key is in the slot, or TABLE_NONE. */
uint32_t slot_index_previous(const struct slot_index *index, uint16_t slot, uint32_t before);

/* The first two for a range of slots. A walk reads each part of the index once, however many slots
 * there are. End it after the counted number of keys, or it searches the rest of the index. */
uint32_t slot_index_count_range(const struct slot_index *index, struct slot_range range);
uint32_t slot_index_next_in_range(const struct slot_index *index, struct slot_range range,
                                  uint32_t from);

size_t slot_index_memory(const struct slot_index *index); /* bytes; NULL is allowed */
/* Compares the index with the table. For tests. */
void slot_index_check(const struct slot_index *index);
