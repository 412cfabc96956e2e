/* id_tree.c: leaves and inner nodes are the same struct. A record of an inner node is a lower bound
 * of a child's IDs and the child's address, so one set of functions serves both. */
#include "storages/stream/id_tree.h"

#include <string.h>

#include "base/allocation/defragment_step.h"
#include "base/memory.h"

enum { NODE_BYTES = 1024, FIRST_RECORDS = 1, HEIGHT_MAX = 16 };

struct id_node {
    uint16_t count, capacity;
    uint32_t place;                  /* id_leaf_place() */
    struct id_node *previous, *next; /* of leaves: the neighbours */
    uint64_t records[];
};

struct child {
    struct stream_id from;
    struct id_node *node;
};

static uint32_t full_capacity(uint32_t record_size) {
    return (NODE_BYTES - (uint32_t)sizeof(struct id_node)) / record_size;
}

static void *record_at(const struct id_node *node, uint32_t record_size, uint32_t index) {
    return (char *)(uintptr_t)node->records + (size_t)record_size * index;
}

static struct stream_id id_at(const struct id_node *node, uint32_t record_size, uint32_t index) {
    struct stream_id id;
    memcpy(&id, record_at(node, record_size, index), sizeof(id));
    return id;
}

static struct child *child_at(const struct id_node *node, uint32_t index) {
    return record_at(node, sizeof(struct child), index);
}

static struct id_node *node_create(uint32_t record_size, uint32_t capacity) {
    struct id_node *node = memory_allocate(sizeof(*node) + (size_t)record_size * capacity);
    *node = (struct id_node){.capacity = (uint16_t)capacity};
    return node;
}

/* How many records have an ID below this one; `or_equal`: or this one. */
static uint32_t count_below(const struct id_node *node, uint32_t record_size, struct stream_id id,
                            bool or_equal) {
    uint32_t low = 0, high = node->count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        int order = stream_id_compare(id_at(node, record_size, middle), id);
        if (order < 0 || (order == 0 && or_equal))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The child that has the ID, if any has. */
static uint32_t child_for(const struct id_node *node, struct stream_id id) {
    uint32_t behind = count_below(node, sizeof(struct child), id, true);
    return behind == 0 ? 0 : behind - 1;
}

static const struct id_node *leaf_for(const struct id_tree *tree, struct stream_id id) {
    const struct id_node *node = tree->root;
    for (uint32_t level = tree->height; level > 0; level--)
        node = child_at(node, child_for(node, id))->node;
    return node;
}

/* --- looking ----------------------------------------------------------------------------------
 */

void *id_tree_find(const struct id_tree *tree, struct stream_id id) {
    void *record = id_cursor_record(id_tree_seek(tree, id));
    struct stream_id found;
    if (record == NULL) return NULL;
    memcpy(&found, record, sizeof(found));
    return stream_id_equal(found, id) ? record : NULL;
}

struct id_cursor id_tree_seek(const struct id_tree *tree, struct stream_id id) {
    if (tree->size == 0) return (struct id_cursor){0};
    struct id_cursor cursor = {leaf_for(tree, id), 0, tree->record_size};
    cursor.index = count_below(cursor.leaf, tree->record_size, id, false);
    if (cursor.index == cursor.leaf->count)
        cursor = (struct id_cursor){cursor.leaf->next, 0, tree->record_size};
    return cursor;
}

struct id_cursor id_tree_seek_back(const struct id_tree *tree, struct stream_id id) {
    if (tree->size == 0) return (struct id_cursor){0};
    struct id_cursor cursor = {leaf_for(tree, id), 0, tree->record_size};
    cursor.index = count_below(cursor.leaf, tree->record_size, id, true);
    id_cursor_previous(&cursor);
    return cursor;
}

void *id_cursor_record(struct id_cursor cursor) {
    if (cursor.leaf == NULL) return NULL;
    return record_at(cursor.leaf, cursor.record_size, cursor.index);
}

void id_cursor_next(struct id_cursor *cursor) {
    if (cursor->leaf == NULL || ++cursor->index < cursor->leaf->count) return;
    cursor->leaf = cursor->leaf->next;
    cursor->index = 0;
}

void id_cursor_previous(struct id_cursor *cursor) {
    if (cursor->leaf == NULL) return;
    if (cursor->index > 0) {
        cursor->index -= 1;
        return;
    }
    cursor->leaf = cursor->leaf->previous;
    if (cursor->leaf != NULL) cursor->index = cursor->leaf->count - 1;
}

/* --- adding -----------------------------------------------------------------------------------
 */

/* Moves the records from `from` on to the end of another node. */
static void move_records(struct id_node *target, struct id_node *source, uint32_t record_size,
                         uint32_t from) {
    uint32_t count = source->count - from;
    CHECK(target->count + count <= target->capacity);
    memcpy(record_at(target, record_size, target->count), record_at(source, record_size, from),
           (size_t)record_size * count);
    target->count = (uint16_t)(target->count + count);
    source->count = (uint16_t)from;
}

/* A place for a record at `at` in the node, which has room. */
static void *open_place(struct id_node *node, uint32_t record_size, uint32_t at) {
    char *place = record_at(node, record_size, at);
    memmove(place + record_size, place, (size_t)record_size * (node->count - at));
    node->count += 1;
    return place;
}

/* The full node's upper part, in a new right neighbour; nothing, when the next record goes to the
 * very end: so nodes stay full while IDs rise. */
static struct id_node *split(struct id_node *node, uint32_t record_size, uint32_t at) {
    struct id_node *right = node_create(record_size, node->capacity);
    bool at_end = node->next == NULL && at == node->count;
    move_records(right, node, record_size, at_end ? node->count : node->count / 2u);
    right->previous = node;
    right->next = node->next;
    if (right->next != NULL) right->next->previous = right;
    node->next = right;
    return right;
}

/* A record's place in this node or in its new right neighbour, which is returned in *right. */
static void *add_to_node(struct id_node *node, uint32_t record_size, uint32_t at,
                         struct id_node **right) {
    *right = NULL;
    if (node->count == node->capacity) {
        *right = split(node, record_size, at);
        if (at > node->count || (*right)->count == 0) {
            at -= node->count;
            node = *right;
        }
    }
    return open_place(node, record_size, at);
}

/* A root that is a leaf grows like an array, until it is as large as all others. */
static void grow_root(struct id_tree *tree) {
    uint32_t full = full_capacity(tree->record_size);
    if (tree->root == NULL) tree->root = node_create(tree->record_size, FIRST_RECORDS);
    struct id_node *root = tree->root;
    if (tree->height > 0 || root->count < root->capacity || root->capacity == full) return;
    uint32_t capacity = root->capacity * 2u < full ? root->capacity * 2u : full;
    tree->root = memory_resize(root, sizeof(*root) + (size_t)tree->record_size * capacity);
    tree->root->capacity = (uint16_t)capacity;
}

static uint32_t record_size_at(const struct id_tree *tree, uint32_t level) {
    return level == 0 ? tree->record_size : (uint32_t)sizeof(struct child);
}

static void *add_below(struct id_tree *tree, struct id_node *node, uint32_t level,
                       struct stream_id id, struct id_node **right) {
    CHECK(node != NULL);
    if (level == 0) {
        uint32_t at = count_below(node, tree->record_size, id, false);
        void *record = add_to_node(node, tree->record_size, at, right);
        memset(record, 0, tree->record_size);
        memcpy(record, &id, sizeof(id));
        return record;
    }
    uint32_t at = child_for(node, id);
    struct child *child = child_at(node, at);
    if (stream_id_compare(id, child->from) < 0) child->from = id;
    struct id_node *added = NULL;
    void *record = add_below(tree, child->node, level - 1, id, &added);
    *right = NULL;
    if (added == NULL) return record;
    struct stream_id from = id_at(added, record_size_at(tree, level - 1), 0);
    *(struct child *)add_to_node(node, sizeof(struct child), at + 1, right) =
        (struct child){from, added};
    return record;
}

void *id_tree_add(struct id_tree *tree, struct stream_id id) {
    grow_root(tree);
    struct id_node *right = NULL;
    void *record = add_below(tree, tree->root, tree->height, id, &right);
    tree->size += 1;
    if (right == NULL) return record;
    struct id_node *root = node_create(sizeof(struct child), full_capacity(sizeof(struct child)));
    root->count = 2;
    *child_at(root, 0) = (struct child){stream_id_min, tree->root};
    *child_at(root, 1) = (struct child){id_at(right, record_size_at(tree, tree->height), 0), right};
    tree->root = root;
    tree->height += 1;
    return record;
}

/* --- removing ---------------------------------------------------------------------------------
 */

static void close_place(struct id_node *node, uint32_t record_size, uint32_t at) {
    char *place = record_at(node, record_size, at);
    node->count -= 1;
    memmove(place, place + record_size, (size_t)record_size * (node->count - at));
}

/* Releases an empty child. */
static void drop_child(struct id_node *node, uint32_t at) {
    struct id_node *child = child_at(node, at)->node;
    CHECK(child->count == 0);
    if (child->previous != NULL) child->previous->next = child->next;
    if (child->next != NULL) child->next->previous = child->previous;
    memory_release(child);
    close_place(node, sizeof(struct child), at);
}

/* Joins the child at `at` with its right neighbour, if both fit into one node. */
static bool join_children(struct id_node *node, uint32_t at, uint32_t record_size) {
    if (at + 1 >= node->count) return false;
    struct id_node *left = child_at(node, at)->node, *right = child_at(node, at + 1)->node;
    if (left->count + right->count > left->capacity) return false;
    move_records(left, right, record_size, 0);
    drop_child(node, at + 1);
    return true;
}

static void remove_below(struct id_tree *tree, struct id_node *node, uint32_t level,
                         struct stream_id id) {
    if (level == 0) {
        close_place(node, tree->record_size, count_below(node, tree->record_size, id, false));
        return;
    }
    uint32_t at = child_for(node, id), record_size = record_size_at(tree, level - 1);
    struct id_node *child = child_at(node, at)->node;
    remove_below(tree, child, level - 1, id);
    if (child->count == 0)
        drop_child(node, at);
    else if (child->count < child->capacity / 4 && !join_children(node, at, record_size) && at > 0)
        (void)join_children(node, at - 1, record_size);
}

/* After a removal: no level that has one node only, and no node without a record. */
static void shrink_root(struct id_tree *tree) {
    while (tree->root != NULL) {
        struct id_node *root = tree->root;
        if (root->count > 1 || (root->count == 1 && tree->height == 0)) return;
        tree->root = root->count == 0 ? NULL : child_at(root, 0)->node;
        tree->height = tree->root == NULL ? 0 : tree->height - 1;
        memory_release(root);
    }
}

bool id_tree_remove(struct id_tree *tree, struct stream_id id) {
    if (id_tree_find(tree, id) == NULL) return false;
    remove_below(tree, tree->root, tree->height, id);
    tree->size -= 1;
    shrink_root(tree);
    return true;
}

/* Empties the last leaf; returns how many records went. */
static uint32_t empty_last_leaf(struct id_node *node, uint32_t level) {
    uint32_t records = node->count;
    if (level == 0) {
        node->count = 0;
        return records;
    }
    struct id_node *last = child_at(node, node->count - 1)->node;
    records = empty_last_leaf(last, level - 1);
    if (last->count == 0) drop_child(node, node->count - 1);
    return records;
}

bool id_tree_clear_some(struct id_tree *tree, uint64_t *budget) {
    while (tree->size > 0 && *budget > 0) {
        CHECK(tree->root != NULL);
        uint32_t records = empty_last_leaf(tree->root, tree->height);
        tree->size -= records;
        *budget -= records < *budget ? records : *budget;
        shrink_root(tree);
    }
    return tree->size == 0;
}

void id_tree_clear(struct id_tree *tree) {
    uint64_t budget = UINT64_MAX;
    (void)id_tree_clear_some(tree, &budget);
}

/* --- leaves ----------------------------------------------------------------------------------- */

struct id_cursor id_leaf_next(struct id_cursor leaf) {
    return (struct id_cursor){leaf.leaf->next, 0, leaf.record_size};
}

uint32_t *id_leaf_place(struct id_cursor leaf) {
    return &((struct id_node *)(uintptr_t)leaf.leaf)->place;
}

uint32_t id_tree_affected_leaves(const struct id_tree *tree, struct stream_id id,
                                 struct id_cursor leaves[static 3]) {
    if (tree->size == 0) return 0;
    const struct id_node *leaf = leaf_for(tree, id);
    const struct id_node *nodes[] = {leaf, leaf->previous, leaf->next};
    bool may_join = leaf->count <= leaf->capacity / 4;
    uint32_t count = 0;
    for (uint32_t i = 0; i < (may_join ? 3 : 1); i++)
        if (nodes[i] != NULL) leaves[count++] = (struct id_cursor){nodes[i], 0, tree->record_size};
    return count;
}

/* --- memory and invariants --------------------------------------------------------------------
 */

static size_t memory_below(const struct id_node *node, uint32_t level) {
    size_t size = memory_usable_size(node);
    for (uint32_t i = 0; i < node->count && level > 0; i++)
        size += memory_below(child_at(node, i)->node, level - 1);
    return size;
}

size_t id_tree_memory(const struct id_tree *tree) {
    return tree->root == NULL ? 0 : memory_below(tree->root, tree->height);
}

static void check_below(const struct id_tree *tree, const struct id_node *node, uint32_t level,
                        struct stream_id from, const struct id_node **last_leaf) {
    uint32_t record_size = record_size_at(tree, level);
    CHECK(node->count > 0 && node->count <= node->capacity);
    CHECK(stream_id_compare(from, id_at(node, record_size, 0)) <= 0);
    for (uint32_t i = 1; i < node->count; i++)
        CHECK(stream_id_compare(id_at(node, record_size, i - 1), id_at(node, record_size, i)) < 0);
    for (uint32_t i = 0; i < node->count && level > 0; i++)
        check_below(tree, child_at(node, i)->node, level - 1, child_at(node, i)->from, last_leaf);
    if (level > 0) return;
    CHECK(node->previous == *last_leaf && (*last_leaf == NULL || (*last_leaf)->next == node));
    *last_leaf = node;
}

void id_tree_check(const struct id_tree *tree) {
    const struct id_node *last_leaf = NULL;
    CHECK((tree->root == NULL) == (tree->size == 0) && tree->height < HEIGHT_MAX);
    if (tree->root != NULL) check_below(tree, tree->root, tree->height, stream_id_min, &last_leaf);
    CHECK(last_leaf == NULL || last_leaf->next == NULL);
    uint64_t records = 0;
    struct stream_id previous = stream_id_min;
    for (struct id_cursor at = id_tree_first(tree); id_cursor_record(at) != NULL; records++) {
        struct stream_id id = id_at(at.leaf, at.record_size, at.index);
        CHECK(records == 0 || stream_id_compare(previous, id) < 0);
        CHECK(id_tree_find(tree, id) == id_cursor_record(at));
        previous = id;
        id_cursor_next(&at);
    }
    CHECK(records == tree->size);
}

void id_tree_defragment_path(struct id_tree *tree, struct stream_id id,
                             struct defragment_step *step) {
    struct id_node **slot = &tree->root;
    for (uint32_t level = tree->height; *slot != NULL; level--) {
        struct id_node *node = *slot = defragment_block(step, *slot);
        if (node->previous != NULL) node->previous->next = node;
        if (node->next != NULL) node->next->previous = node;
        if (level == 0) return;
        slot = &child_at(node, child_for(node, id))->node;
    }
}
