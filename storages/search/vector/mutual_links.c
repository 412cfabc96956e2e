/* mutual_links.c: see mutual_links.h. One pass over the graph measures the lists, and a second one
 * fills them. A link is left out on both sides if one of its lists is full. */
#include "storages/search/vector/mutual_links.h"

#include "base/memory.h"
#include "storages/search/vector/vector_graph_internal.h"

enum { SPARE_LINKS = 2 }; /* in each list, for connect_all() */
enum { BYTES_PER_SLOT = 8, BYTES_PER_VECTOR = 88 };

struct builder {
    const struct vector_graph *graph;
    struct mutual_links links; /* `slots` is NULL in the first pass */
    uint32_t span, list_max;
    uint32_t *parents; /* union-find: the parts that level 0 connects */
};

static bool is_live(const struct vector_graph *graph, uint32_t slot) {
    return vector_store_owner(graph->store, slot) != 0;
}

/* The vector that takes over the links of a removed node: its first copy, or else a neighbor.
 * NO_SLOT if it has neither. */
static uint32_t heir_of(const struct vector_graph *graph, uint32_t slot, uint32_t level) {
    if (is_live(graph, slot)) return slot;
    const struct graph_node *node = node_at(graph, slot);
    if (node->next_copy != NO_SLOT) return node->next_copy;
    const struct link_list *list = node_list(graph, node, level);
    for (uint32_t i = 0; i < list->count; i++)
        if (is_live(graph, list->slots[i])) return list->slots[i];
    return NO_SLOT;
}

static uint32_t count_lists(const struct vector_graph *graph, uint32_t slot) {
    if (!is_live(graph, slot)) return 0;
    const struct graph_node *node = node_at(graph, slot);
    bool is_heir = node->role == ROLE_COPY && !is_live(graph, node->previous);
    return 1 + vector_graph_level(graph, is_heir ? node->previous : slot);
}

static struct mutual_list *list_at(const struct builder *builder, uint32_t slot, uint32_t level) {
    return &builder->links.lists[builder->links.first_lists[slot] + level];
}

static uint32_t find_root(const struct builder *builder, uint32_t slot) {
    uint32_t *parents = builder->parents;
    for (; parents[slot] != slot; slot = parents[slot])
        parents[slot] = parents[parents[slot]];
    return slot;
}

static void join(const struct builder *builder, uint32_t from, uint32_t to, uint32_t level) {
    struct mutual_list *one = list_at(builder, from, level), *other = list_at(builder, to, level);
    one->slots[one->count++] = to;
    other->slots[other->count++] = from;
    if (level == 0) builder->parents[find_root(builder, from)] = find_root(builder, to);
}

static void offer(const struct builder *builder, uint32_t from, uint32_t to, uint32_t level) {
    if (from == to || from == NO_SLOT || to == NO_SLOT) return;
    struct mutual_list *one = list_at(builder, from, level), *other = list_at(builder, to, level);
    if (builder->links.slots == NULL) {
        one->room += one->room < builder->list_max;
        other->room += other->room < builder->list_max;
        return;
    }
    bool is_left_out = one->count == one->room || other->count == other->room;
    for (uint32_t i = 0; i < one->count; i++)
        is_left_out |= one->slots[i] == to;
    if (!is_left_out) join(builder, from, to, level);
}

/* Equal vectors form a chain that begins at their node. They come first, so they always fit. */
static void offer_all(const struct builder *builder) {
    const struct vector_graph *graph = builder->graph;
    for (uint32_t slot = 0; slot < builder->span; slot++)
        if (is_live(graph, slot) && node_at(graph, slot)->role == ROLE_COPY)
            offer(builder, slot, heir_of(graph, node_at(graph, slot)->previous, 0), 0);
    for (uint32_t slot = 0; slot < builder->span; slot++) {
        if (!graph_has_node(graph, slot)) continue;
        const struct graph_node *node = node_at(graph, slot);
        for (uint32_t level = 0; level <= node->level; level++) {
            const struct link_list *list = node_list(graph, node, level);
            uint32_t from = heir_of(graph, slot, level);
            for (uint32_t i = 0; i < list->count; i++)
                offer(builder, from, heir_of(graph, list->slots[i], level), level);
        }
    }
}

static void allocate_lists(struct mutual_links *links, uint32_t count) {
    size_t size = 0;
    for (uint32_t i = 0; i < count; i++)
        size += links->lists[i].room + SPARE_LINKS;
    uint32_t *next = links->slots = memory_allocate(size * sizeof(uint32_t));
    for (uint32_t i = 0; i < count; i++) {
        links->lists[i].slots = next;
        next += links->lists[i].room + SPARE_LINKS;
    }
}

/* Links what is still apart, such as zero vectors, to the vector in the previous slot. */
static void connect_all(const struct builder *builder) {
    for (uint32_t slot = 0, previous = NO_SLOT; slot < builder->span; slot++) {
        if (!is_live(builder->graph, slot)) continue;
        if (previous != NO_SLOT && find_root(builder, slot) != find_root(builder, previous))
            join(builder, slot, previous, 0);
        previous = slot;
    }
}

struct mutual_links mutual_links_create(const struct vector_graph *graph) {
    CHECK(!vector_graph_has_work(graph));
    uint32_t span = vector_store_span(graph->store);
    struct builder builder = {
        .graph = graph,
        .span = span,
        .list_max = list_room(graph, 0) + MUTUAL_EXTRA_LINKS_MAX - SPARE_LINKS,
        .parents = memory_allocate(span * sizeof(uint32_t)),
        .links.first_lists = memory_allocate_zeroed((span + (size_t)1) * sizeof(uint32_t))};
    uint32_t *first_lists = builder.links.first_lists;
    for (uint32_t slot = 0; slot < span; slot++) {
        builder.parents[slot] = slot;
        first_lists[slot + 1] = first_lists[slot] + count_lists(graph, slot);
    }
    builder.links.lists = memory_allocate_zeroed(first_lists[span] * sizeof(struct mutual_list));
    offer_all(&builder);
    allocate_lists(&builder.links, first_lists[span]);
    offer_all(&builder);
    connect_all(&builder);
    memory_release(builder.parents);
    return builder.links;
}

void mutual_links_clear(struct mutual_links *links) {
    memory_release(links->first_lists);
    memory_release(links->lists);
    memory_release(links->slots);
    *links = (struct mutual_links){0};
}

uint64_t mutual_links_memory(const struct vector_graph *graph) {
    return (uint64_t)vector_store_span(graph->store) * BYTES_PER_SLOT +
           graph->store->records.count *
               (BYTES_PER_VECTOR + 2 * sizeof(uint32_t) * (uint64_t)list_room(graph, 0));
}
