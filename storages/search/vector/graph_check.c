/* graph_check.c: the invariants of a graph, for tests. */
#include "base/memory.h"
#include "storages/search/vector/vector_graph_internal.h"

struct tally {
    uint32_t *incoming; /* by slot */
    uint64_t nodes, copies, listed_copies, vectors, unlinked, unsuitable, removed, tower_memory;
};

static void check_list(const struct vector_graph *graph, uint32_t slot, uint32_t level,
                       struct tally *tally) {
    const struct link_list *list = node_list(graph, node_at(graph, slot), level);
    CHECK(list->count <= list_room(graph, level));
    bool is_unreachable = graph->phase == PHASE_RELEASING && slot_set_has(&graph->swept, slot);
    for (uint32_t i = 0; i < list->count; i++) {
        uint32_t to = list->slots[i];
        if (is_unreachable && !graph_has_node(graph, to)) continue;
        CHECK(to != slot && graph_has_node(graph, to) && node_at(graph, to)->level >= level);
        CHECK(graph->phase != PHASE_RELEASING || is_unreachable ||
              !slot_set_has(&graph->swept, to));
        for (uint32_t k = 0; k < i; k++)
            CHECK(list->slots[k] != to);
        tally->incoming[to] += level == 0;
    }
}

static void check_node(const struct vector_graph *graph, uint32_t slot, struct tally *tally) {
    const struct graph_node *node = node_at(graph, slot);
    for (uint32_t level = 0; level <= node->level; level++)
        check_list(graph, slot, level, tally);
    for (uint32_t previous = slot, next = node->next_copy; next != NO_SLOT;) {
        const struct graph_node *copy = node_at(graph, next);
        CHECK(copy->role == ROLE_COPY && copy->previous == previous);
        CHECK(bytes_equal(node_vector(graph, copy), node_vector(graph, node)));
        tally->listed_copies++;
        previous = next;
        next = copy->next_copy;
    }
}

static void check_slot(const struct vector_graph *graph, uint32_t slot, struct tally *tally) {
    const struct graph_node *node = node_at(graph, slot);
    bool has_vector = !node_is_removed(graph, node), is_node = node->role == ROLE_NODE;
    int unlinked = slot_set_has(&graph->unlinked, slot);
    int unsuitable = slot_set_has(&graph->unsuitable, slot);
    int removed = slot_set_has(&graph->removed, slot) + slot_set_has(&graph->swept, slot);
    CHECK(removed == (is_node && !has_vector));
    if (node->role == ROLE_NONE)
        CHECK(unlinked + unsuitable == has_vector);
    else
        CHECK(unsuitable == 0 && unlinked <= (is_node && has_vector) && (is_node || has_vector));
    CHECK((node->tower != NULL) == (is_node && node->level > 0));
    if (node->tower != NULL)
        tally->tower_memory += memory_round_up(sizeof(uint32_t) * node->level * (1 + graph->links));
    if (is_node && graph->phase != PHASE_RESETTING) check_node(graph, slot, tally);
    tally->nodes += is_node;
    tally->copies += node->role == ROLE_COPY;
    tally->vectors += has_vector;
    tally->unlinked += unlinked;
    tally->unsuitable += unsuitable;
    tally->removed += removed;
}

void vector_graph_check(const struct vector_graph *graph) {
    const struct vector_store *store = graph->store;
    uint32_t span = vector_store_span(store);
    struct tally tally = {.incoming = memory_allocate_zeroed(span * sizeof(uint32_t))};
    for (uint32_t slot = 0; (slot = store_next_slot(store, slot)) != NO_SLOT; slot++)
        check_slot(graph, slot, &tally);
    for (uint32_t slot = 0; slot < span && graph->phase != PHASE_RESETTING && !graph->is_restoring;
         slot++)
        if (graph_has_node(graph, slot) && !slot_set_has(&graph->swept, slot))
            CHECK(node_at(graph, slot)->incoming == tally.incoming[slot]);
    memory_release(tally.incoming);

    bool may_lack_entry = graph->phase == PHASE_RESETTING || graph->is_restoring;
    CHECK(graph->entry == NO_SLOT ? may_lack_entry || tally.nodes == 0
                                  : graph_has_node(graph, graph->entry));
    CHECK(graph->phase == PHASE_RESETTING || tally.copies == tally.listed_copies);
    CHECK(graph->phase != PHASE_LINKING || graph->swept.count == 0);
    CHECK(tally.nodes == graph->node_count && tally.vectors == store->count);
    CHECK(tally.unlinked == graph->unlinked.count && tally.unsuitable == graph->unsuitable.count);
    CHECK(tally.removed == (uint64_t)graph->removed.count + graph->swept.count);
    CHECK(tally.tower_memory == graph->tower_memory);
}
