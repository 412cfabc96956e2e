/* deadline_tree.h: a sparse array of deadlines, indexed by position, that finds the earliest one.
 *
 * It takes under 7 bytes for each position, and nothing for long runs without a deadline. Unlike
 * deadline_heap.h it stores nothing in the things that expire, but their owner must move a deadline
 * when its position changes. No result depends on the shape of the tree.
 *
 * A deadline is stored as a code: its time, shifted left by one bit, with `is_date` in the lowest
 * bit. Codes have at most 48 bits, and 0 means no deadline. Arrays of two are indexed by `is_date`.
 */
#pragma once

#include "base/allocation/defragment_step.h"
#include "base/bytes.h"

struct deadline_subtree {
    void *node;           /* NULL if it has no deadlines */
    uint64_t earliest[2]; /* codes */
};

struct deadline_tree { /* zeroed: empty */
    struct deadline_subtree root;
    uint32_t height; /* levels of branches above the leaves */
    uint32_t count;  /* deadlines */
    size_t memory;   /* bytes of all nodes */
};

uint64_t deadline_tree_get(const struct deadline_tree *tree, uint32_t position);
void deadline_tree_set(struct deadline_tree *tree, uint32_t position, uint64_t code);

/* The earliest code of this kind, or 0. */
static inline uint64_t deadline_tree_earliest(const struct deadline_tree *tree, bool is_date) {
    return tree->root.earliest[is_date];
}
/* The highest position that has that code, which must not be 0. */
uint32_t deadline_tree_earliest_position(const struct deadline_tree *tree, bool is_date);

/* Frees up to *budget nodes and subtracts their number from it. True when all are freed. After the
 * first call, no other function may be used. */
bool deadline_tree_clear_some(struct deadline_tree *tree, uint64_t *budget);
/* Moves the nodes that hold the positions from `from` to before `to`. */
void deadline_tree_defragment(struct deadline_tree *tree, uint64_t from, uint64_t to,
                              struct defragment_step *step);
void deadline_tree_check(const struct deadline_tree *tree);
