/* id_tree.h: records in the order of their stream IDs: a B+tree.
 *
 * A record has a size that is the tree's, and begins with its struct stream_id. Serves for a
 * stream's blocks, for what a group has pending, and for what each of its consumers has. Leaves
 * stay full while IDs rise; one that is alone begins small.
 *
 * Pure. The tree owns its records' memory, not what they point to. A record handed out is valid
 * until one is added or removed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct stream_id {
    uint64_t ms, sequence;
};

static inline int stream_id_compare(struct stream_id a, struct stream_id b) {
    if (a.ms != b.ms) return a.ms < b.ms ? -1 : 1;
    return (a.sequence > b.sequence) - (a.sequence < b.sequence);
}
static inline bool stream_id_equal(struct stream_id a, struct stream_id b) {
    return a.ms == b.ms && a.sequence == b.sequence;
}
static const struct stream_id stream_id_min = {0, 0};
static const struct stream_id stream_id_max = {UINT64_MAX, UINT64_MAX};

struct id_node;

struct id_tree {
    struct id_node *root; /* NULL: empty */
    uint64_t size;        /* records */
    uint32_t height;      /* levels above the leaves */
    uint32_t record_size; /* bytes, a multiple of 8 */
};

static inline struct id_tree id_tree_of(uint32_t record_size) {
    return (struct id_tree){.record_size = record_size};
}
void id_tree_clear(struct id_tree *tree); /* Empty afterwards. */
/* Releases about *budget records, the last ones first, and takes their number off it; true when
 * none is left. */
bool id_tree_clear_some(struct id_tree *tree, uint64_t *budget);

/* The record with this ID, or NULL. */
void *id_tree_find(const struct id_tree *tree, struct stream_id id);
/* Adds a record with this ID, which must be absent; all behind the ID is zero. */
void *id_tree_add(struct id_tree *tree, struct stream_id id);
/* False if there is none. */
bool id_tree_remove(struct id_tree *tree, struct stream_id id);

/* --- walking: valid until the tree next changes ------------------------------------------------
 */

struct id_cursor {
    const struct id_node *leaf; /* NULL: beyond either end */
    uint32_t index, record_size;
};

/* At the first record whose ID is not below this one. */
struct id_cursor id_tree_seek(const struct id_tree *tree, struct stream_id id);
/* At the last record whose ID is not above this one. */
struct id_cursor id_tree_seek_back(const struct id_tree *tree, struct stream_id id);
static inline struct id_cursor id_tree_first(const struct id_tree *tree) {
    return id_tree_seek(tree, stream_id_min);
}
static inline struct id_cursor id_tree_last(const struct id_tree *tree) {
    return id_tree_seek_back(tree, stream_id_max);
}
void *id_cursor_record(struct id_cursor cursor); /* NULL beyond either end */
void id_cursor_next(struct id_cursor *cursor);
void id_cursor_previous(struct id_cursor *cursor);

/* --- leaves, for an open snapshot: a leaf is given by a cursor at its first record -------------
 */

struct id_cursor id_leaf_next(struct id_cursor leaf);
/* A number for the owner's use. It is 0 in a new leaf. */
uint32_t *id_leaf_place(struct id_cursor leaf);
/* The leaves that adding, changing or removing a record with this ID can alter; their number. */
uint32_t id_tree_affected_leaves(const struct id_tree *tree, struct stream_id id,
                                 struct id_cursor leaves[static 3]);

size_t id_tree_memory(const struct id_tree *tree); /* allocated bytes: node-local */
void id_tree_check(const struct id_tree *tree);    /* Walks everything: in tests. */

struct defragment_step;
/* Moves the leaf in which this ID belongs, and the nodes above it. */
void id_tree_defragment_path(struct id_tree *tree, struct stream_id id,
                             struct defragment_step *step);
