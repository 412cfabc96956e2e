/* delivery_index.h: the IDs of pending entries, ordered by delivery time and then by ID.
 *
 * XREADGROUP CLAIM uses it to find the entries that have been idle longest. It is a tree of
 * milliseconds, each with a tree of IDs. The order depends only on the contents, so an index that
 * is rebuilt after a restart gives the same results.
 *
 * Pure. A walk is valid until the index next changes. */
#pragma once

#include "storages/stream/id_tree.h"

struct delivery_index;

struct delivery_index *delivery_index_create(void);
/* Releases about *budget IDs. True, and *index is NULL, when none is left. */
bool delivery_index_destroy_some(struct delivery_index **index, uint64_t *budget);

/* The pair must be absent, and present, respectively. */
void delivery_index_add(struct delivery_index *index, int64_t delivered_ms, struct stream_id id);
void delivery_index_remove(struct delivery_index *index, int64_t delivered_ms, struct stream_id id);

struct delivery_walk {
    struct id_cursor moment, ids;
    int64_t delivered_ms; /* of the current entry */
    struct stream_id id;
};
struct delivery_walk delivery_walk(const struct delivery_index *index);
/* The same, from the first entry that is not before this time and ID. */
struct delivery_walk delivery_walk_from(const struct delivery_index *index, int64_t delivered_ms,
                                        struct stream_id id);
/* Moves to the next entry, the oldest delivery first. False at the end. */
bool delivery_walk_next(struct delivery_walk *walk);

size_t delivery_index_memory(const struct delivery_index *index); /* NULL is allowed. */
