/* tree.c: see tree.h.
 *
 * An inner node holds a copy of the least entry of each child. The copies are always exact, so a
 * comparison never follows the pointer of an entry that was removed. */
#include "storages/search/index/tree.h"

#include "base/memory.h"
#include "base/prefetch.h"

enum { FILL_MIN = TREE_WIDTH / 3, HEIGHT_MAX = 64, CACHE_LINE = 64 };
_Static_assert(FILL_MIN >= 2, "every child has a sibling");
_Static_assert((TREE_WIDTH & (TREE_WIDTH + 1)) == 0, "count_less() halves its step");

/* An inner node has these after its entries. */
struct link {
    struct tree_node *child;
    uint64_t total; /* the entries in the leaves below */
};

/* The way from the root to a leaf, by height. In an inner node, the index is that of the child. In
 * the leaf, it is the number of entries that are not greater than the probe. */
struct path {
    struct tree_position steps[HEIGHT_MAX];
    bool is_found;
};

/* --- nodes ------------------------------------------------------------------------------------ */

static struct link *links_of(const struct tree_node *node) {
    return (struct link *)(uintptr_t)&node->entries[TREE_WIDTH];
}

static size_t node_size(uint8_t height, uint32_t capacity) {
    return sizeof(struct tree_node) + capacity * sizeof(struct tree_entry) +
           (height > 0 ? TREE_WIDTH * sizeof(struct link) : 0);
}

static struct tree_node *create_node(uint8_t height, uint16_t capacity, uint64_t *memory) {
    struct tree_node *node = memory_allocate(node_size(height, capacity));
    *node = (struct tree_node){.capacity = capacity, .height = height};
    *memory += node_size(height, capacity);
    return node;
}

static void destroy_node(struct tree_node *node, uint64_t *memory) {
    *memory -= node_size(node->height, node->capacity);
    memory_release(node);
}

/* Only a leaf that is the root has less than the full capacity. */
static void resize_root(struct tree *tree, uint32_t capacity, uint64_t *memory) {
    *memory += node_size(0, capacity) - node_size(0, tree->root->capacity);
    tree->root = memory_resize(tree->root, node_size(0, capacity));
    tree->root->capacity = (uint16_t)capacity;
}

static struct link link_to(struct tree_node *node) {
    uint64_t total = node->height == 0 ? node->count : 0;
    for (uint32_t i = 0; node->height > 0 && i < node->count; i++)
        total += links_of(node)[i].total;
    return (struct link){node, total};
}

static void set_child(struct tree_node *parent, uint32_t index, struct tree_node *child) {
    parent->entries[index] = child->entries[0];
    links_of(parent)[index] = link_to(child);
}

static void copy_entries(struct tree_node *to, uint32_t to_index, const struct tree_node *from,
                         uint32_t from_index, uint32_t count) {
    memmove(&to->entries[to_index], &from->entries[from_index], count * sizeof(struct tree_entry));
    if (to->height > 0)
        memmove(&links_of(to)[to_index], &links_of(from)[from_index], count * sizeof(struct link));
}

static void open_gap(struct tree_node *node, uint32_t index, uint32_t size) {
    copy_entries(node, index + size, node, index, node->count - index);
    node->count = (uint16_t)(node->count + size);
}

static void close_gap(struct tree_node *node, uint32_t index, uint32_t size) {
    node->count = (uint16_t)(node->count - size);
    copy_entries(node, index, node, index + size, node->count - index);
}

/* Moves entries between neighbors until the left one has `count`. */
static void share_entries(struct tree_node *left, struct tree_node *right, uint32_t count) {
    if (count < left->count) {
        open_gap(right, 0, left->count - count);
        copy_entries(right, 0, left, count, left->count - count);
    } else {
        copy_entries(left, left->count, right, 0, count - left->count);
        close_gap(right, 0, count - left->count);
    }
    left->count = (uint16_t)count;
}

/* --- searching -------------------------------------------------------------------------------- */

static int compare_numbers(const struct tree_probe *probe, const struct tree_entry *entry) {
    return (probe->entry.number > entry->number) - (probe->entry.number < entry->number);
}

struct tree_probe tree_pair(uint64_t key, uint64_t number) {
    return (struct tree_probe){{.key = key, .number = number}, compare_numbers};
}

/* A binary search with a fixed number of steps, and so without a branch to mispredict. */
static inline uint32_t count_less(const struct tree_node *node, uint64_t key) {
    uint32_t less = 0, count = node->count;
    if (count == 0) return 0;
#pragma GCC unroll 8
    for (uint32_t step = (TREE_WIDTH + 1) / 2; step > 0; step /= 2) {
        uint32_t tried = less + step < count ? less + step : count;
        less += (tried - less) & -(uint32_t)(node->entries[tried - 1].key < key);
    }
    return less;
}

static uint32_t count_not_greater(const struct tree_node *node, const struct tree_probe *probe,
                                  bool *is_found) {
    uint32_t low = count_less(node, probe->entry.key), high = low;
    while (high < node->count && node->entries[high].key == probe->entry.key)
        high++;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int order = probe->compare == NULL ? 0 : probe->compare(probe, &node->entries[middle]);
        if (order == 0) {
            *is_found = true;
            return middle + 1;
        }
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static inline void prefetch_node(const struct tree_node *node, uint8_t height) {
#pragma GCC unroll 16
    for (size_t offset = 0; offset < node_size(height, TREE_WIDTH); offset += CACHE_LINE)
        prefetch_line((const char *)node + offset);
}

/* The tree is not empty. Returns the step in the leaf. */
static struct tree_position descend(const struct tree *tree, const struct tree_probe *probe,
                                    struct path *path) {
    path->is_found = false;
    for (struct tree_node *node = tree->root;;) {
        uint32_t index = path->is_found ? 1 : count_not_greater(node, probe, &path->is_found);
        if (node->height == 0) return path->steps[0] = (struct tree_position){node, index};
        index -= index > 0;
        path->steps[node->height] = (struct tree_position){node, index};
        struct tree_node *child = links_of(node)[index].child;
        if (node->height == 1) prefetch_node(child, 0);
        if (node->height == 2) prefetch_node(child, 1);
        node = child;
    }
}

struct tree_position tree_first(const struct tree *tree) {
    struct tree_node *node = tree->root;
    while (node != NULL && node->height > 0)
        node = links_of(node)[0].child;
    return (struct tree_position){node, 0};
}

struct tree_position tree_last(const struct tree *tree) {
    struct tree_node *node = tree->root;
    if (node == NULL) return (struct tree_position){0};
    while (node->height > 0)
        node = links_of(node)[node->count - 1].child;
    return (struct tree_position){node, node->count - 1u};
}

struct tree_entry *tree_find(const struct tree *tree, const struct tree_probe *probe) {
    if (tree->root == NULL) return NULL;
    struct path path;
    struct tree_position after = descend(tree, probe, &path);
    return path.is_found ? &after.node->entries[after.index - 1] : NULL;
}

struct tree_position tree_ceiling(const struct tree *tree, const struct tree_probe *probe) {
    if (tree->root == NULL) return (struct tree_position){0};
    struct path path;
    struct tree_position found = descend(tree, probe, &path);
    found.index -= path.is_found;
    return found.index < found.node->count ? found : (struct tree_position){found.node->next, 0};
}

struct tree_position tree_floor(const struct tree *tree, const struct tree_probe *probe) {
    if (tree->root == NULL) return (struct tree_position){0};
    struct path path;
    struct tree_position after = descend(tree, probe, &path);
    if (after.index == 0) return (struct tree_position){0};
    return (struct tree_position){after.node, after.index - 1};
}

struct tree_position tree_ceiling_near(const struct tree *tree, uint64_t key,
                                       struct tree_position near) {
    if (near.node != NULL && tree_at(near)->key <= key) {
        if (tree_at(near)->key == key) return near;
        struct tree_position next = tree_next(near);
        if (next.node == NULL || tree_at(next)->key >= key) return next;
        if (next.node->entries[next.node->count - 1].key >= key)
            return (struct tree_position){next.node, count_less(next.node, key)};
    }
    struct tree_probe probe = tree_key(key);
    return tree_ceiling(tree, &probe);
}

void tree_prefetch(const struct tree *tree, const uint64_t *keys, uint32_t count) {
    CHECK(count <= TREE_PREFETCH_MAX);
    if (tree->root == NULL) return;
    const struct tree_node *nodes[TREE_PREFETCH_MAX];
    for (uint32_t i = 0; i < count; i++)
        nodes[i] = tree->root;
    for (uint8_t height = tree->root->height; height > 0; height--) {
        for (uint32_t i = 0; i < count; i++) {
            uint32_t index = count_less(nodes[i], keys[i] + 1);
            nodes[i] = links_of(nodes[i])[index - (index > 0)].child;
            prefetch_node(nodes[i], height - 1);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t index = count_less(nodes[i], keys[i]);
        if (index == nodes[i]->count) continue;
        prefetch_line(nodes[i]->entries[index].pointer);
        prefetch_line((const void *)((uintptr_t)nodes[i]->entries[index].pointer + CACHE_LINE));
    }
}

uint64_t tree_rank(const struct tree *tree, const struct tree_probe *probe) {
    if (tree->root == NULL) return 0;
    struct path path;
    uint64_t rank = descend(tree, probe, &path).index;
    for (uint32_t height = 1; height <= tree->root->height; height++)
        for (uint32_t i = 0; i < path.steps[height].index; i++)
            rank += links_of(path.steps[height].node)[i].total;
    return rank;
}

/* --- changing --------------------------------------------------------------------------------- */

/* Makes room for one entry at the position, which it updates. Returns the new right neighbor if it
 * has split the node. A split at either end of the tree leaves a full leaf behind, because many
 * keys arrive in order. */
static struct tree_node *make_room(struct tree_position *at, uint64_t *memory) {
    struct tree_node *node = at->node, *right = NULL;
    if (node->count == TREE_WIDTH) {
        uint32_t kept = TREE_WIDTH / 2;
        right = create_node(node->height, TREE_WIDTH, memory);
        if (node->height == 0) {
            if (at->index == 0 || (at->index == TREE_WIDTH && node->next == NULL)) kept = at->index;
            right->next = node->next;
            node->next = right;
        }
        share_entries(node, right, kept);
        if (at->index > kept || kept == TREE_WIDTH)
            *at = (struct tree_position){right, at->index - kept};
    }
    open_gap(at->node, at->index, 1);
    return right;
}

static void add_root(struct tree *tree, struct tree_node *right, uint64_t *memory) {
    CHECK(right->height + 1 < HEIGHT_MAX);
    struct tree_node *root = create_node((uint8_t)(right->height + 1), TREE_WIDTH, memory);
    root->count = 2;
    set_child(root, 0, tree->root);
    set_child(root, 1, right);
    tree->root = root;
}

bool tree_insert(struct tree *tree, const struct tree_probe *probe, uint64_t *memory) {
    if (tree->root == NULL) tree->root = create_node(0, 1, memory);
    if (tree->root->count == tree->root->capacity && tree->root->capacity < TREE_WIDTH)
        resize_root(tree, 2u * tree->root->capacity + 1, memory);
    struct path path;
    struct tree_position at = descend(tree, probe, &path);
    if (path.is_found) return false;

    bool is_least = at.index == 0;
    struct tree_node *right = make_room(&at, memory);
    *tree_at(at) = probe->entry;
    for (uint32_t height = 1; height <= tree->root->height; height++) {
        at = path.steps[height];
        if (right == NULL) {
            links_of(at.node)[at.index].total++;
            if (is_least) *tree_at(at) = probe->entry;
            continue;
        }
        struct tree_node *added = right;
        set_child(at.node, at.index++, path.steps[height - 1].node);
        right = make_room(&at, memory);
        set_child(at.node, at.index, added);
    }
    if (right != NULL) add_root(tree, right, memory);
    tree->count++;
    return true;
}

/* Merges the child at `index` with its right neighbor, or makes them equally full. */
static void rebalance(struct tree_node *parent, uint32_t index, uint64_t *memory) {
    struct tree_node *left = links_of(parent)[index].child;
    struct tree_node *right = links_of(parent)[index + 1].child;
    uint32_t sum = (uint32_t)left->count + right->count;
    share_entries(left, right, sum <= TREE_WIDTH ? sum : sum / 2);
    set_child(parent, index, left);
    if (right->count > 0) {
        set_child(parent, index + 1, right);
        return;
    }
    left->next = right->next;
    destroy_node(right, memory);
    close_gap(parent, index + 1, 1);
}

static void shrink_root(struct tree *tree, uint64_t *memory) {
    struct tree_node *root = tree->root;
    if (root->count == (root->height > 0)) {
        tree->root = root->height > 0 ? links_of(root)[0].child : NULL;
        destroy_node(root, memory);
    } else if (root->height == 0 && root->count <= root->capacity / 4) {
        resize_root(tree, root->capacity / 2u, memory);
    }
}

bool tree_remove(struct tree *tree, const struct tree_probe *probe, uint64_t *memory) {
    if (tree->root == NULL) return false;
    struct path path;
    struct tree_position after = descend(tree, probe, &path);
    if (!path.is_found) return false;

    close_gap(after.node, after.index - 1, 1);
    for (uint32_t height = 1; height <= tree->root->height; height++) {
        struct tree_position at = path.steps[height];
        const struct tree_node *child = path.steps[height - 1].node;
        if (child->count < FILL_MIN) {
            rebalance(at.node, at.index - (at.index > 0), memory);
        } else {
            links_of(at.node)[at.index].total--;
            *tree_at(at) = child->entries[0];
        }
    }
    shrink_root(tree, memory);
    tree->count--;
    return true;
}

/* Returns true if the node is gone. */
static bool discard_last_below(struct tree_node *node, uint64_t *memory) {
    if (node->height == 0 || discard_last_below(links_of(node)[node->count - 1].child, memory))
        node->count--;
    if (node->count > 0) return false;
    destroy_node(node, memory);
    return true;
}

void tree_discard_last(struct tree *tree, uint64_t *memory) {
    if (discard_last_below(tree->root, memory)) tree->root = NULL;
    tree->count--;
}

/* --- invariants ------------------------------------------------------------------------------- */

struct tree_walk {
    const struct tree *tree;
    const struct tree_node *first_leaf, *next_leaf;
    uint64_t last_key, memory;
};

static void check_leaf(struct tree_walk *walk, const struct tree_node *leaf) {
    CHECK(leaf == walk->next_leaf);
    CHECK(leaf->count >= FILL_MIN || leaf == walk->first_leaf || leaf->next == NULL);
    walk->next_leaf = leaf->next;
    for (uint32_t i = 0; i < leaf->count; i++) {
        CHECK(leaf->entries[i].key >= walk->last_key);
        walk->last_key = leaf->entries[i].key;
    }
}

static void check_node(struct tree_walk *walk, const struct tree_node *node) {
    CHECK(node->count > 0 && node->count <= node->capacity);
    CHECK(node->capacity == TREE_WIDTH || (node == walk->tree->root && node->height == 0));
    walk->memory += node_size(node->height, node->capacity);
    if (node->height == 0) {
        check_leaf(walk, node);
        return;
    }
    CHECK(node->count >= (node == walk->tree->root ? 2 : FILL_MIN));
    for (uint32_t i = 0; i < node->count; i++) {
        struct link link = links_of(node)[i];
        CHECK(link.child->height + 1 == node->height);
        CHECK(link.total == link_to(link.child).total);
        CHECK(node->entries[i].key == link.child->entries[0].key);
        check_node(walk, link.child);
    }
}

uint64_t tree_check(const struct tree *tree) {
    CHECK(tree->count == (tree->root == NULL ? 0 : link_to(tree->root).total));
    const struct tree_node *first = tree_first(tree).node;
    struct tree_walk walk = {.tree = tree, .first_leaf = first, .next_leaf = first};
    if (tree->root != NULL) check_node(&walk, tree->root);
    CHECK(walk.next_leaf == NULL);
    return walk.memory;
}
