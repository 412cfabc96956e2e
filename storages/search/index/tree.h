/* tree.h: a B+ tree of 16-byte entries, the one ordered structure of a search index.
 *
 * No operation touches more than two nodes on each level. Nodes other than the first and the last
 * leaf are at least a third full. A zeroed struct is an empty tree. Functions that allocate or free
 * update the byte count `*memory`. Any insertion or removal invalidates all positions. */
#pragma once

#include "base/bytes.h"

#ifdef HAMOK_TINY_LIMITS
enum { TREE_WIDTH = 7 };
#else
enum { TREE_WIDTH = 31 }; /* a leaf has 512 bytes */
#endif

struct tree_entry {
    uint64_t key;
    union {
        uint64_t number;
        void *pointer;
    };
};

struct tree_node {
    uint16_t count, capacity;
    uint8_t height;         /* 0: a leaf */
    struct tree_node *next; /* the following leaf */
    struct tree_entry entries[];
};

struct tree {
    struct tree_node *root;
    uint64_t count;
};

/* What to look for. Entries are ordered by their keys, and then by `compare`. */
struct tree_probe {
    struct tree_entry entry;
    /* Compares the probe with an entry that has its key: <0, 0 or >0. NULL: keys are unique. */
    int (*compare)(const struct tree_probe *probe, const struct tree_entry *entry);
};

static inline struct tree_probe tree_key(uint64_t key) {
    return (struct tree_probe){.entry.key = key};
}
/* For a tree that is ordered by key and number. */
struct tree_probe tree_pair(uint64_t key, uint64_t number);

/* Inserts probe->entry. Both return false if they change nothing. */
bool tree_insert(struct tree *tree, const struct tree_probe *probe, uint64_t *memory);
bool tree_remove(struct tree *tree, const struct tree_probe *probe, uint64_t *memory);

struct tree_position {
    struct tree_node *node; /* NULL: no entry */
    uint32_t index;
};

/* NULL without an entry. Where keys are unique, the caller may change the number or pointer. */
static inline struct tree_entry *tree_at(struct tree_position position) {
    return position.node == NULL ? NULL : &position.node->entries[position.index];
}

static inline struct tree_position tree_next(struct tree_position position) {
    if (++position.index < position.node->count) return position;
    return (struct tree_position){position.node->next, 0};
}

struct tree_position tree_first(const struct tree *tree);
struct tree_position tree_last(const struct tree *tree);
struct tree_entry *tree_find(const struct tree *tree, const struct tree_probe *probe); /* or NULL */
/* The first entry that is not less than the probe, and the last one that is not greater. */
struct tree_position tree_ceiling(const struct tree *tree, const struct tree_probe *probe);
struct tree_position tree_floor(const struct tree *tree, const struct tree_probe *probe);
/* tree_ceiling() for unique keys. It is faster if the result is close to `near`. */
struct tree_position tree_ceiling_near(const struct tree *tree, uint64_t key,
                                       struct tree_position near);
/* Prefetches the paths to some keys side by side, and two cache lines at each entry's pointer. */
enum { TREE_PREFETCH_MAX = 16 };
void tree_prefetch(const struct tree *tree, const uint64_t *keys, uint32_t count);
/* The number of entries that are not greater than the probe. */
uint64_t tree_rank(const struct tree *tree, const struct tree_probe *probe);

/* Frees a tree step by step: removes the last entry, which must exist, without rebalancing.
 * Afterwards only tree_last() and this function may be called. */
void tree_discard_last(struct tree *tree, uint64_t *memory);

/* Checks the structure and the order of the keys, and returns the tree's memory. */
uint64_t tree_check(const struct tree *tree);
