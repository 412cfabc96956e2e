/* deadline_tree.c: a radix tree over positions. A leaf is an array of codes, and a branch is an
 * array of subtrees with their earliest codes. Leaves are at height 0. */
#include "storages/core/structures/deadline_tree.h"

#include "base/memory.h"

enum { LEAF_BITS = 5, LEAF_CODES = 1 << LEAF_BITS, BRANCH_BITS = 4, CHILDREN = 1 << BRANCH_BITS };

struct leaf {
    uint32_t low_bits[LEAF_CODES];
    uint16_t high_bits[LEAF_CODES];
};

/* The number of positions that a subtree covers. */
static uint64_t span_of(uint32_t height) {
    return (uint64_t)LEAF_CODES << (height * BRANCH_BITS);
}

static size_t node_size(uint32_t height) {
    return height == 0 ? sizeof(struct leaf) : CHILDREN * sizeof(struct deadline_subtree);
}

static void create_node(struct deadline_tree *tree, struct deadline_subtree *subtree,
                        uint32_t height) {
    subtree->node = memory_allocate_zeroed(node_size(height));
    tree->memory += node_size(height);
}

static void destroy_node(struct deadline_tree *tree, struct deadline_subtree *subtree,
                         uint32_t height) {
    memory_release(subtree->node);
    subtree->node = NULL;
    tree->memory -= node_size(height);
}

static struct deadline_subtree *child_at(const struct deadline_subtree *branch, uint32_t height,
                                         uint32_t position) {
    struct deadline_subtree *children = branch->node;
    return &children[(position >> (LEAF_BITS + (height - 1) * BRANCH_BITS)) % CHILDREN];
}

static uint64_t leaf_get(const struct leaf *leaf, uint32_t position) {
    uint32_t index = position % LEAF_CODES;
    return (uint64_t)leaf->high_bits[index] << 32 | leaf->low_bits[index];
}

static void leaf_set(struct leaf *leaf, uint32_t position, uint64_t code) {
    CHECK(code >> 32 <= UINT16_MAX);
    leaf->low_bits[position % LEAF_CODES] = (uint32_t)code;
    leaf->high_bits[position % LEAF_CODES] = (uint16_t)(code >> 32);
}

uint64_t deadline_tree_get(const struct deadline_tree *tree, uint32_t position) {
    if (position >= span_of(tree->height)) return 0;
    const struct deadline_subtree *subtree = &tree->root;
    for (uint32_t height = tree->height; height > 0 && subtree->node != NULL; height--)
        subtree = child_at(subtree, height, position);
    return subtree->node == NULL ? 0 : leaf_get(subtree->node, position);
}

/* The subtraction wraps around, so that 0 is later than every deadline. */
static uint64_t earlier(uint64_t a, uint64_t b) {
    return a - 1 < b - 1 ? a : b;
}

/* Computes the earliest codes from the node's contents. Returns whether they changed. */
static bool update_earliest(struct deadline_subtree *subtree, uint32_t height) {
    uint64_t ttl = 0, date = 0;
    if (height == 0) {
        for (uint32_t i = 0; i < LEAF_CODES; i++) {
            uint64_t code = leaf_get(subtree->node, i);
            ttl = earlier(ttl, code & 1 ? 0 : code);
            date = earlier(date, code & 1 ? code : 0);
        }
    } else {
        const struct deadline_subtree *children = subtree->node;
        for (uint32_t i = 0; i < CHILDREN; i++) {
            ttl = earlier(ttl, children[i].earliest[false]);
            date = earlier(date, children[i].earliest[true]);
        }
    }
    bool changed = ttl != subtree->earliest[false] || date != subtree->earliest[true];
    subtree->earliest[false] = ttl;
    subtree->earliest[true] = date;
    return changed;
}

static bool is_empty(const struct deadline_subtree *subtree) {
    return subtree->earliest[false] == 0 && subtree->earliest[true] == 0;
}

/* Returns whether the subtree's earliest codes changed. */
static bool set_code(struct deadline_tree *tree, struct deadline_subtree *subtree, uint32_t height,
                     uint32_t position, uint64_t code) {
    if (subtree->node == NULL) create_node(tree, subtree, height);
    if (height == 0)
        leaf_set(subtree->node, position, code);
    else if (!set_code(tree, child_at(subtree, height, position), height - 1, position, code))
        return false;
    bool changed = update_earliest(subtree, height);
    if (is_empty(subtree)) destroy_node(tree, subtree, height);
    return changed;
}

static void add_level(struct deadline_tree *tree) {
    struct deadline_subtree old_root = tree->root;
    tree->height++;
    if (old_root.node == NULL) return;
    create_node(tree, &tree->root, tree->height);
    *child_at(&tree->root, tree->height, 0) = old_root;
}

void deadline_tree_set(struct deadline_tree *tree, uint32_t position, uint64_t code) {
    uint64_t old_code = deadline_tree_get(tree, position);
    if (code == old_code) return;
    if (old_code == 0) tree->count++;
    if (code == 0) tree->count--;
    while (position >= span_of(tree->height))
        add_level(tree);
    (void)set_code(tree, &tree->root, tree->height, position, code);
}

uint32_t deadline_tree_earliest_position(const struct deadline_tree *tree, bool is_date) {
    uint64_t earliest = deadline_tree_earliest(tree, is_date), first = 0;
    CHECK(earliest != 0);
    const struct deadline_subtree *subtree = &tree->root;
    for (uint32_t height = tree->height; height > 0; height--) {
        const struct deadline_subtree *children = subtree->node;
        uint32_t child = CHILDREN - 1;
        while (children[child].earliest[is_date] != earliest)
            child--;
        first += child * span_of(height - 1);
        subtree = &children[child];
    }
    uint32_t position = (uint32_t)first + LEAF_CODES - 1;
    while (leaf_get(subtree->node, position) != earliest)
        position--;
    return position;
}

static bool clear_subtree(struct deadline_tree *tree, struct deadline_subtree *subtree,
                          uint32_t height, uint64_t *budget) {
    if (subtree->node == NULL) return true;
    struct deadline_subtree *children = subtree->node;
    for (uint32_t i = 0; height > 0 && i < CHILDREN; i++)
        if (!clear_subtree(tree, &children[i], height - 1, budget)) return false;
    if (*budget == 0) return false;
    *budget -= 1;
    destroy_node(tree, subtree, height);
    return true;
}

bool deadline_tree_clear_some(struct deadline_tree *tree, uint64_t *budget) {
    return clear_subtree(tree, &tree->root, tree->height, budget);
}

/* Adds the subtree's deadlines and bytes to `found`. */
static void check_subtree(struct deadline_subtree subtree, uint32_t height,
                          struct deadline_tree *found) {
    CHECK((subtree.node == NULL) == is_empty(&subtree));
    if (subtree.node == NULL) return;
    bool was_stale = update_earliest(&subtree, height);
    CHECK(!was_stale);
    found->memory += node_size(height);
    if (height == 0) {
        for (uint32_t i = 0; i < LEAF_CODES; i++)
            found->count += leaf_get(subtree.node, i) != 0;
        return;
    }
    const struct deadline_subtree *children = subtree.node;
    for (uint32_t i = 0; i < CHILDREN; i++)
        check_subtree(children[i], height - 1, found);
}

void deadline_tree_check(const struct deadline_tree *tree) {
    struct deadline_tree found = {0};
    check_subtree(tree->root, tree->height, &found);
    CHECK(found.count == tree->count);
    CHECK(found.memory == tree->memory);
}

void deadline_tree_defragment(struct deadline_tree *tree, uint64_t from, uint64_t to,
                              struct defragment_step *step) {
    for (uint64_t at = from - from % LEAF_CODES; at < to; at += LEAF_CODES) {
        struct deadline_subtree *subtree = &tree->root;
        for (uint32_t height = tree->height; subtree->node != NULL; height--) {
            subtree->node = defragment_block(step, subtree->node);
            if (height == 0) break;
            subtree = child_at(subtree, height, (uint32_t)at);
        }
    }
}
