/* json_tree.c: see json_tree.h. Recursion follows the nesting of the document. */
#include "storages/json/json_tree.h"

#include "base/memory.h"
#include "storages/core/structures/value_view.h"
#include "storages/json/json_text.h"

/* --- reading ---------------------------------------------------------------------------------- */

/* Punctuation is read from here. An opening character is followed by its closing one. */
static const char marks[] = "[]{}\"\",";

static struct bytes mark(char character) {
    return bytes_of(strchr(marks, character), 1);
}

static struct bytes closer_of(const struct json_node *node) {
    return bytes_of(mark(node->opener).data + 1, 1);
}

static uint32_t least(uint32_t a, uint32_t b) {
    return a < b ? a : b;
}

/* The offsets count from the start of the page. */
static void read_page(struct json_page *page, uint32_t from, uint32_t to,
                      struct json_reader *reader) {
    if (from < page->size)
        reader->take(reader, bytes_of(page->text + from, least(to, page->size) - from), page);
    if (page->child != NULL && to > page->size)
        json_node_read(page->child, from > page->size ? from - page->size : 0,
                       least(to - page->size, page->child->size), reader);
}

void json_node_read(const struct json_node *node, uint32_t from, uint32_t to,
                    struct json_reader *reader) {
    if (from >= to) return;
    if (from == 0) reader->take(reader, mark(node->opener), NULL);
    struct json_spot spot = json_node_seek_offset(node, from);
    while (!json_spot_is_end(node, spot) && spot.offset < to) {
        read_page(json_slot_at(node, spot)->page, from > spot.offset ? from - spot.offset : 0,
                  to - spot.offset, reader);
        json_spot_advance(node, &spot);
        if (json_node_separator(node) && !json_spot_is_end(node, spot) && spot.offset <= to)
            reader->take(reader, mark(','), NULL);
    }
    if (to == node->size) reader->take(reader, closer_of(node), NULL);
}

struct copier {
    struct json_reader reader;
    char *out;
};

static void copy_piece(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    (void)page;
    struct copier *copier = (struct copier *)reader;
    memcpy(copier->out, piece.data, piece.size);
    copier->out += piece.size;
}

char *json_node_copy(const struct json_node *node, uint32_t from, uint32_t to, char *out) {
    struct copier copier = {{copy_piece}, out};
    json_node_read(node, from, to, &copier.reader);
    return copier.out;
}

struct viewer {
    struct json_reader reader;
    struct block_view *view; /* NULL: it only counts */
    uint64_t count;
};

static void view_piece(struct json_reader *reader, struct bytes piece, struct json_page *page) {
    struct viewer *viewer = (struct viewer *)reader;
    viewer->count++;
    if (viewer->view == NULL) return;
    if (page == NULL)
        block_view_add(viewer->view, piece.data, &(uint32_t){0});
    else
        block_view_add(viewer->view, page, &page->place);
}

void json_tree_view(struct json_tree *tree, struct block_view *view) {
    if (view == NULL) block_view_close(tree->view);
    tree->view = view;
    if (view == NULL) return;
    struct viewer viewer = {.reader = {view_piece}};
    json_node_read(tree->root, 0, tree->root->size, &viewer.reader);
    block_view_open(view, viewer.count);
    viewer.view = view;
    json_node_read(tree->root, 0, tree->root->size, &viewer.reader);
}

struct bytes json_block_text(const void *block) {
    if ((uintptr_t)block - (uintptr_t)marks < sizeof(marks)) return bytes_of(block, 1);
    const struct json_page *page = block;
    return bytes_of(page->text, page->size);
}

/* --- pages ------------------------------------------------------------------------------------ */

static struct bytes text_of(const struct json_page *page) {
    return bytes_of(page->text, page->size);
}

static size_t page_memory(const struct json_page *page) {
    return memory_round_up(sizeof(*page) + page->size) + sizeof(struct json_slot);
}

static size_t node_memory(const struct json_node *node) {
    return sizeof(*node) + node->group_count * sizeof(*node->groups) +
           (node->names == NULL ? 0 : json_names_memory(node->names));
}

static uint64_t node_overhead(const struct json_node *node) {
    return JSON_NODE_OVERHEAD +
           (node->opener == '{' ? (uint64_t)node->count * JSON_NAME_OVERHEAD : 0);
}

uint64_t json_tree_overhead_of(struct bytes text) {
    struct json_census large = json_count_large_values(text, JSON_PAGE_MAX);
    return large.values * JSON_NODE_OVERHEAD + large.members * JSON_NAME_OVERHEAD;
}

/* A change of a node is enclosed by these two calls. */
static void subtract_node(struct json_tree *tree, const struct json_node *node) {
    tree->memory -= node_memory(node);
    tree->overhead -= node_overhead(node);
}

static void add_node(struct json_tree *tree, const struct json_node *node) {
    tree->memory += node_memory(node);
    tree->overhead += node_overhead(node);
}

static uint32_t count_of(const struct json_node *node, struct bytes text) {
    return node->opener == '"' ? (uint32_t)json_unescaped_size(text) : json_count_items(text);
}

static struct bytes between(const char *start, const char *end) {
    return bytes_of(start, (size_t)(end - start));
}

/* Takes the first member off a list, and returns its name. */
static struct bytes take_name(struct bytes *list) {
    const char *colon = json_skip_string(list->data), *end = list->data + list->size;
    struct bytes name = between(list->data, colon);
    const char *stop = json_skip_items(colon, end, 1);
    *list = between(stop + (stop < end), end);
    return name;
}

/* Adds or removes the names of a list of members, or the name of a page that has a child. */
static void index_names(struct json_node *node, uint32_t page_id, struct bytes list,
                        void (*change)(struct json_names *names, struct json_name name)) {
    if (node->names == NULL) return;
    while (list.size > 0)
        change(node->names, json_name_of(take_name(&list), node->hash_seed, page_id));
}

static void insert_page(struct json_tree *tree, struct json_node *node, struct json_spot *spot,
                        struct bytes text, struct json_node *child) {
    struct json_page *page = memory_allocate(sizeof(*page) + text.size);
    *page = (struct json_page){.child = child, .size = (uint32_t)text.size};
    memcpy(page->text, text.data, text.size);
    tree->memory += page_memory(page);
    subtract_node(tree, node);
    if (node->names != NULL) page->id = json_names_add_page(node->names, page);
    index_names(node, page->id, text, json_names_add);
    uint32_t span = page->size + (child == NULL ? 0 : child->size) + json_node_separator(node);
    json_node_insert(node, spot,
                     (struct json_slot){page, span, child == NULL ? count_of(node, text) : 1});
    add_node(tree, node);
}

static bool free_node_some(struct json_tree *tree, struct json_node *node, uint64_t *budget);

/* True if the page is gone. Its node still lists it. */
static bool free_page_some(struct json_tree *tree, struct json_page *page, uint64_t *budget) {
    if (*budget == 0 || (page->child != NULL && !free_node_some(tree, page->child, budget)))
        return false;
    if (*budget > 0) --*budget;
    block_touch(tree->view, page, &page->place);
    tree->memory -= page_memory(page);
    block_release_viewed(tree->view, page);
    return true;
}

static bool free_node_some(struct json_tree *tree, struct json_node *node, uint64_t *budget) {
    for (; node->group_count > 0; node->group_count--) {
        struct json_group *group = &node->groups[node->group_count - 1];
        for (; group->length > 0; group->length--)
            if (!free_page_some(tree, group->slots[group->length - 1].page, budget)) return false;
        memory_release(group->slots);
        tree->memory -= sizeof(*group);
    }
    subtract_node(tree, node);
    json_names_destroy(node->names);
    memory_release(node->groups);
    memory_release(node);
    return true;
}

bool json_tree_clear_some(struct json_tree *tree, uint64_t *budget) {
    return free_node_some(tree, tree->root, budget);
}

static void remove_page(struct json_tree *tree, struct json_node *node, struct json_spot *spot) {
    struct json_page *page = json_slot_at(node, *spot)->page;
    subtract_node(tree, node);
    index_names(node, page->id, text_of(page), json_names_remove);
    if (node->names != NULL) json_names_remove_page(node->names, page->id);
    json_node_remove(node, spot);
    add_node(tree, node);
    (void)free_page_some(tree, page, &(uint64_t){UINT64_MAX});
}

/* --- building --------------------------------------------------------------------------------- */

static struct json_node *create_node(struct json_tree *tree, char opener, uint32_t names,
                                     uint64_t hash_seed) {
    struct json_node *node = memory_allocate_zeroed(sizeof(*node));
    node->opener = opener;
    node->size = 2 - json_node_separator(node);
    node->hash_seed = hash_seed;
    if (opener == '{') node->names = json_names_create(names);
    add_node(tree, node);
    return node;
}

/* Finding the end of an item scans its text, so each level of nesting would scan it again. From
 * this level on, one pass lists the large containers beforehand. */
enum { LISTED_LEVEL = 2 };

struct builder {
    struct json_tree *tree;
    uint32_t level;       /* the nodes that are being built */
    struct buffer listed; /* see json_find_large_containers() */
    size_t next;          /* in `listed`: the first container that has no node yet */
};

static struct json_node *build_node(struct builder *builder, struct bytes text, uint64_t hash_seed);

static const char *value_of_item(const struct json_node *node, const char *item) {
    return node->opener == '{' ? json_skip_string(item) + 1 : item;
}

static const char *end_of_item(const struct builder *builder, const struct json_node *node,
                               const char *item, const char *end) {
    const struct bytes *listed = (const struct bytes *)(const void *)builder->listed.data;
    if (builder->next < builder->listed.size / sizeof(*listed) &&
        listed[builder->next].data == value_of_item(node, item))
        return listed[builder->next].data + listed[builder->next].size;
    return json_skip_items(item, end, 1);
}

/* Inserts an item that does not share its page. */
static void insert_long_item(struct builder *builder, struct json_node *node,
                             struct json_spot *spot, struct bytes item) {
    struct bytes value = between(value_of_item(node, item.data), item.data + item.size);
    if (value.size <= JSON_PAGE_MAX)
        insert_page(builder->tree, node, spot, item, NULL);
    else
        insert_page(builder->tree, node, spot, between(item.data, value.data),
                    build_node(builder, value, node->hash_seed));
}

static void insert_list(struct builder *builder, struct json_node *node, struct json_spot *spot,
                        struct bytes list) {
    const char *end = list.data + list.size, *page = list.data; /* its items end before `item` */
    for (const char *item = page, *stop = item; stop < end; item = stop + 1) {
        stop = end_of_item(builder, node, item, end);
        if (stop - page <= JSON_PAGE_FILL && stop < end) continue;
        if (stop - page > JSON_PAGE_FILL && page < item) {
            insert_page(builder->tree, node, spot, between(page, item - 1), NULL);
            page = item;
        }
        if (stop - page > JSON_PAGE_FILL) {
            insert_long_item(builder, node, spot, between(item, stop));
            page = stop + 1;
        } else if (stop == end) {
            insert_page(builder->tree, node, spot, between(page, stop), NULL);
        }
    }
}

/* Inserts a list, or a part of a string. */
static void insert_text(struct builder *builder, struct json_node *node, struct json_spot *spot,
                        struct bytes text) {
    if (node->opener != '"') {
        insert_list(builder, node, spot, text);
        return;
    }
    for (size_t size; text.size > 0; text = bytes_slice(text, size, SIZE_MAX)) {
        size = json_escaped_prefix(text, JSON_PAGE_FILL);
        insert_page(builder->tree, node, spot, bytes_slice(text, 0, size), NULL);
    }
}

static struct json_node *build_node(struct builder *builder, struct bytes text,
                                    uint64_t hash_seed) {
    char opener = text.data[0];
    bool lists = builder->level == LISTED_LEVEL && opener != '"';
    if (lists) json_find_large_containers(text, JSON_PAGE_MAX, &builder->listed);
    if (builder->level >= LISTED_LEVEL && opener != '"') builder->next++;
    struct bytes inner = bytes_slice(text, 1, text.size - 2);
    bool counts = opener == '{' && builder->level < LISTED_LEVEL;
    struct json_node *node =
        create_node(builder->tree, opener, counts ? json_count_items(inner) : 0, hash_seed);
    struct json_spot spot = json_first_spot;
    builder->level++;
    insert_text(builder, node, &spot, inner);
    builder->level--;
    CHECK(node->size == text.size);
    if (!lists) return node;
    buffer_clear(&builder->listed);
    builder->next = 0;
    return node;
}

void json_tree_init(struct json_tree *tree, struct bytes text, uint64_t hash_seed) {
    CHECK(text.size > JSON_PAGE_MAX);
    *tree = (struct json_tree){0};
    tree->root = build_node(&(struct builder){tree}, text, hash_seed);
}

static struct json_node *copy_node(struct json_tree *tree, const struct json_node *original) {
    struct json_node *node =
        create_node(tree, original->opener, original->count, original->hash_seed);
    struct json_spot to = json_first_spot;
    for (struct json_spot from = to; !json_spot_is_end(original, from);
         json_spot_advance(original, &from)) {
        const struct json_page *page = json_slot_at(original, from)->page;
        insert_page(tree, node, &to, text_of(page),
                    page->child == NULL ? NULL : copy_node(tree, page->child));
    }
    return node;
}

void json_tree_init_copy(struct json_tree *tree, const struct json_tree *original) {
    *tree = (struct json_tree){0};
    tree->root = copy_node(tree, original->root);
}

/* --- building from the start of the text to the end ------------------------------------------- */

static struct json_spot end_spot(const struct json_node *node) {
    return (struct json_spot){.group = node->group_count};
}

/* An object's names are indexed when their number is known, so that the index never has to grow. */
struct json_node *json_tree_open(struct json_tree *tree, struct json_node *parent,
                                 struct bytes name, char opener, uint64_t hash_seed) {
    struct json_node *node = create_node(tree, opener == '"' ? '"' : '[', 0, hash_seed);
    node->opener = opener;
    if (parent == NULL) return tree->root = node;
    struct json_spot spot = end_spot(parent);
    insert_page(tree, parent, &spot, name, node);
    return node;
}

void json_tree_append(struct json_tree *tree, struct json_node *node, struct bytes text) {
    struct json_spot spot = end_spot(node);
    insert_text(&(struct builder){tree, .level = 1}, node, &spot, text);
}

/* False if another page has one of its names. */
static bool index_page(struct json_node *node, struct json_page *page) {
    page->id = json_names_add_page(node->names, page);
    for (struct bytes list = text_of(page); list.size > 0;) {
        struct bytes text = take_name(&list);
        struct json_name name = json_name_of(text, node->hash_seed, page->id);
        uint32_t probes = 0;
        for (const struct json_page *other;
             (other = json_names_next(node->names, name.hash, &probes));)
            for (struct bytes others = text_of(other); other != page && others.size > 0;)
                if (bytes_equal(take_name(&others), text)) return false;
        json_names_add(node->names, name);
    }
    return true;
}

static bool index_object(struct json_tree *tree, struct json_node *node) {
    subtract_node(tree, node);
    /* About as full as it can be without growing, because the one that was saved may have been. */
    node->names = json_names_create(node->count - node->count / 24);
    struct json_spot spot = json_first_spot;
    while (!json_spot_is_end(node, spot) && index_page(node, json_slot_at(node, spot)->page))
        json_spot_advance(node, &spot);
    if (!json_spot_is_end(node, spot)) {
        json_names_destroy(node->names);
        node->names = NULL;
    }
    add_node(tree, node);
    return node->names != NULL;
}

bool json_tree_close(struct json_tree *tree, struct json_node *parent, struct json_node *node) {
    CHECK(node->size > JSON_PAGE_MAX);
    if (node->opener == '{' && !index_object(tree, node)) return false;
    if (parent == NULL) return true;
    uint32_t group = parent->group_count - 1;
    struct json_spot last = {.group = group, .slot = parent->groups[group].length - 1};
    struct json_page *page = json_slot_at(parent, last)->page;
    json_node_update(parent, last, (struct json_slot){page, page->size + node->size + 1, 1});
    return true;
}

/* --- splicing --------------------------------------------------------------------------------- */

/* Here the offsets of a splice count from the node's opening character. A container that is not
 * this node keeps an offset other than 0. */

static struct bytes without_outer_commas(const struct json_node *node, struct bytes text) {
    if (node->opener == '"') return text;
    if (text.size > 0 && text.data[0] == ',') text = bytes_slice(text, 1, SIZE_MAX);
    if (text.size > 0 && text.data[text.size - 1] == ',') text.size--;
    return text;
}

static void splice_in_page(struct json_tree *tree, struct json_node *node, struct json_spot spot,
                           struct json_splice splice) {
    struct json_slot slot = *json_slot_at(node, spot);
    struct json_page *page = slot.page;
    block_touch(tree->view, page, &page->place);
    block_finish_copy(tree->view, page);
    tree->memory -= page_memory(page);
    subtract_node(tree, node);
    uint32_t at = splice.offset - spot.offset, added = (uint32_t)splice.text.size;
    if (splice.container == 0) {
        struct bytes old = without_outer_commas(node, bytes_of(page->text + at, splice.removed));
        struct bytes new = without_outer_commas(node, splice.text);
        slot.count += count_of(node, new) - count_of(node, old);
        index_names(node, page->id, old, json_names_remove);
        index_names(node, page->id, new, json_names_add);
    }
    uint32_t size = page->size - splice.removed + added, rest = page->size - at - splice.removed;
    if (added > splice.removed) page = memory_resize(page, sizeof(*page) + size);
    if (added != splice.removed)
        memmove(page->text + at + added, page->text + at + splice.removed, rest);
    if (added < splice.removed) page = memory_resize(page, sizeof(*page) + size);
    memcpy(page->text + at, splice.text.data, added);
    page->size = size;
    if (node->names != NULL) json_names_move_page(node->names, page->id, page);
    json_node_update(node, spot,
                     (struct json_slot){page, size + json_node_separator(node), slot.count});
    tree->memory += page_memory(page);
    add_node(tree, node);
}

/* Where the page's text or child ends. */
static uint32_t end_of(const struct json_node *node, struct json_spot spot) {
    return spot.offset + json_slot_at(node, spot)->span - json_node_separator(node);
}

static bool is_long(const struct json_node *node, struct json_spot spot) {
    return end_of(node, spot) - spot.offset > JSON_PAGE_MAX;
}

static bool is_short(const struct json_node *node, struct json_spot spot) {
    return !json_spot_is_end(node, spot) && json_slot_at(node, spot)->span <= JSON_PAGE_FILL / 2;
}

static struct json_spot with_short_predecessor(const struct json_node *node,
                                               struct json_spot spot) {
    struct json_spot previous = json_node_seek_offset(node, spot.offset - 1);
    return is_short(node, previous) ? previous : spot;
}

static struct json_spot with_short_successor(const struct json_node *node, struct json_spot spot) {
    struct json_spot next = spot;
    json_spot_advance(node, &next);
    return is_short(node, next) ? next : spot;
}

/* Builds new pages in place of those that the splice reaches. A long page that only borders on it
 * stays, so that it is not copied. Short neighbors are included, so that pages stay well filled. */
static void splice_pages(struct json_tree *tree, struct json_node *node, struct json_spot first,
                         struct json_splice splice) {
    uint32_t end = splice.offset + splice.removed;
    struct json_spot last = json_node_seek_offset(node, end);
    bool keeps_first = is_long(node, first) && splice.offset == end_of(node, first);
    bool keeps_last = is_long(node, last) && end == last.offset;
    if (!keeps_first) first = with_short_predecessor(node, first);
    if (!keeps_last) last = with_short_successor(node, last);
    uint32_t from = keeps_first ? splice.offset : first.offset;
    uint32_t to = keeps_last ? end : end_of(node, last);

    char *text = memory_allocate(to - from - splice.removed + splice.text.size);
    char *put = json_node_copy(node, from, splice.offset, text);
    memcpy(put, splice.text.data, splice.text.size);
    put = json_node_copy(node, end, to, put + splice.text.size);

    if (keeps_first) json_spot_advance(node, &first);
    uint32_t stop = last.offset + (keeps_last ? 0 : json_slot_at(node, last)->span);
    for (uint32_t at = first.offset; at < stop;) {
        at += json_slot_at(node, first)->span;
        remove_page(tree, node, &first);
    }
    insert_text(&(struct builder){tree, .level = 1}, node, &first,
                without_outer_commas(node, between(text, put)));
    memory_release(text);
}

static void splice_node(struct json_tree *tree, struct json_node *node, struct json_splice splice) {
    struct json_spot spot = json_node_seek_offset(node, splice.offset);
    struct json_slot slot = *json_slot_at(node, spot);
    struct json_node *child = slot.page->child;
    uint32_t text_end = spot.offset + slot.page->size, end = splice.offset + splice.removed;
    uint32_t growth = (uint32_t)splice.text.size - splice.removed; /* may wrap around */
    uint32_t least_size = splice.removed > splice.text.size ? JSON_PAGE_FILL / 8 : 0;
    if (child != NULL && splice.offset > text_end && end < text_end + child->size &&
        child->size + growth > JSON_PAGE_MAX) {
        splice.offset -= text_end;
        if (splice.container != JSON_NO_CONTAINER) splice.container -= text_end;
        splice_node(tree, child, splice);
        json_node_update(node, spot, (struct json_slot){slot.page, slot.span + growth, 1});
    } else if (child == NULL && end <= text_end && slot.page->size + growth > least_size &&
               slot.page->size + growth <= JSON_PAGE_MAX) {
        splice_in_page(tree, node, spot, splice);
    } else {
        splice_pages(tree, node, spot, splice);
    }
}

void json_tree_splice(struct json_tree *tree, struct json_splice splice) {
    CHECK(splice.offset > 0 && splice.offset + splice.removed < tree->root->size);
    size_t size = tree->root->size - splice.removed + splice.text.size;
    splice_node(tree, tree->root, splice);
    CHECK(tree->root->size == size && tree->root->group_count > 0);
}

/* --- invariants ------------------------------------------------------------------------------- */

static void check_name(struct json_names *names, struct json_name name) {
    const struct json_page *page;
    uint32_t probes = 0;
    do {
        page = json_names_next(names, name.hash, &probes);
        CHECK(page != NULL);
    } while (page->id != name.page_id);
}

/* Returns its memory. */
static size_t check_node(struct json_node *node) {
    size_t memory = node_memory(node);
    CHECK(node->size > JSON_PAGE_MAX);
    struct json_spot spot = json_first_spot;
    for (; !json_spot_is_end(node, spot); json_spot_advance(node, &spot)) {
        const struct json_slot *slot = json_slot_at(node, spot);
        const struct json_page *page = slot->page;
        uint32_t size = page->size + (page->child == NULL ? 0 : page->child->size);
        CHECK(size > 0 && slot->span == size + json_node_separator(node));
        CHECK(slot->count == (page->child == NULL ? count_of(node, text_of(page)) : 1));
        CHECK(page->size <= JSON_PAGE_MAX || (node->opener == '{' && slot->count == 1));
        struct json_spot found = json_node_seek_page(node, page);
        CHECK(found.offset == spot.offset && found.index == spot.index);
        index_names(node, page->id, text_of(page), check_name);
        memory += page_memory(page) + (page->child == NULL ? 0 : check_node(page->child));
    }
    CHECK(spot.offset + !json_node_separator(node) == node->size && spot.index == node->count);
    return memory;
}

void json_tree_check(const struct json_tree *tree) {
    CHECK(check_node(tree->root) == tree->memory);
}

/* --- defragmentation -------------------------------------------------------------------------- */

static struct json_page *defragment_page(const struct json_tree *tree, struct json_node *node,
                                         struct json_spot spot, struct defragment_step *step) {
    struct json_group *group = &node->groups[spot.group];
    if (spot.slot == 0) group->slots = defragment_block(step, group->slots);
    struct json_page *page = defragment_block(step, group->slots[spot.slot].page);
    group->slots[spot.slot].page = page;
    if (node->names != NULL) json_names_move_page(node->names, page->id, page);
    block_moved(tree->view, page, page->place);
    return page;
}

/* `start` is the offset of the node in the document. Visits at least one page if one begins before
 * the cursor, and returns the node. */
static struct json_node *defragment_node(const struct json_tree *tree, struct json_node *node,
                                         uint64_t start, struct defragment_step *step) {
    node = defragment_block(step, node);
    node->groups = defragment_block(step, node->groups);
    if (node->names != NULL) node->names = json_names_defragment(node->names, step);
    if (step->left > start + node->size) step->left = start + node->size;
    while (step->left > start + json_first_spot.offset) {
        struct json_spot spot = json_node_seek_offset(node, (uint32_t)(step->left - start - 1));
        struct json_page *page = defragment_page(tree, node, spot, step);
        uint64_t child_start = start + spot.offset + page->size;
        if (page->child != NULL) {
            page->child = defragment_node(tree, page->child, child_start, step);
            if (step->left > child_start + json_first_spot.offset) break;
        }
        step->left = start + spot.offset;
        defragment_spend(step, 1);
        if (step->budget == 0) break;
    }
    return node;
}

void json_tree_defragment(struct json_tree *tree, struct defragment_step *step) {
    defragment_resume(step, tree->root->size);
    tree->root = defragment_node(tree, tree->root, 0, step);
    if (step->left <= json_first_spot.offset) step->left = 0;
}
