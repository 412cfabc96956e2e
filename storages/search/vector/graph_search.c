/* graph_search.c: answers a query from the links, and from the vectors that have none. */
#include "base/memory.h"
#include "storages/search/vector/graph_beam.h"

enum {
    /* A search compares about `links` vectors for each step, and takes this many steps more than
     * its width. */
    EXTRA_STEPS = 16,
    MEASURED_AT_ONCE = 32,
    SLOTS_PER_UNIT = 256, /* of a slot set that is read */
    UNITS_PER_RESULT = 16,
};

struct query {
    const struct graph_search *search;
    struct beam beam;
    uint64_t granted; /* bytes */
};

static uint64_t scanning_units(const struct vector_graph *graph, const struct slot_set *set) {
    return set->count == 0
               ? 0
               : set->count * graph->distance_units + 8 * set->words.size / SLOTS_PER_UNIT;
}

uint64_t vector_graph_search_units(const struct vector_graph *graph, uint32_t width) {
    if (graph->entry == NO_SLOT || width >= graph->node_count) return UINT64_MAX;
    return ((uint64_t)width + EXTRA_STEPS) * graph->links * graph->distance_units +
           scanning_units(graph, &graph->unlinked) + scanning_units(graph, &graph->unsuitable);
}

/* Reports the work so far, and the memory of the next step. */
static bool may_continue(struct query *query) {
    struct beam *beam = &query->beam;
    uint32_t width = query->search->width;
    uint64_t needed =
        beam_memory_bound(beam->graph, width, beam->seen_count) + width * sizeof(neighbor);
    uint64_t units = beam->units, more = needed > query->granted ? needed - query->granted : 0;
    query->granted += more;
    beam->units = 0;
    return query->search->spend(query->search->context, units, more);
}

static bool follow_links(struct query *query) {
    const struct graph_search *search = query->search;
    struct beam *beam = &query->beam;
    for (uint32_t level = node_at(beam->graph, beam->graph->entry)->level + 1u; level-- > 0;) {
        beam_begin_level(beam, search->probe, level, level == 0 ? search->width : 1);
        while (!beam_is_done(beam)) {
            if (!may_continue(query)) return false;
            beam_step(beam, search->probe);
        }
    }
    return beam->found.count == search->width;
}

/* The beam then has the nearest vectors in place of the nearest nodes. */
static bool add_copies(struct query *query, neighbor *nodes) {
    struct beam *beam = &query->beam;
    const struct vector_graph *graph = beam->graph;
    uint32_t count = beam->found.count;
    beam_list(beam, nodes);
    beam->units += (uint64_t)count * UNITS_PER_RESULT;
    beam->found.count = 0;
    beam->width = query->search->wanted;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t slot = neighbor_slot(nodes[i]);
        while (slot != NO_SLOT && beam->found.count < beam->width) {
            const struct graph_node *node = node_at(graph, slot);
            if (!node_is_removed(graph, node) && !slot_set_has(&graph->unlinked, slot))
                beam_offer(beam, (neighbor)neighbor_distance(nodes[i]) << 32 | slot);
            slot = node->next_copy;
            beam->units += UNITS_PER_SLOT;
            if (!may_continue(query)) return false;
        }
    }
    return true;
}

static bool scan(struct query *query, const struct slot_set *set) {
    struct beam *beam = &query->beam;
    for (uint32_t slot = slot_set_next(set, 0); slot != NO_SLOT;) {
        neighbor met[MEASURED_AT_ONCE];
        uint32_t count = 0;
        for (; slot != NO_SLOT && count < MEASURED_AT_ONCE; slot = slot_set_next(set, slot + 1))
            met[count++] = slot;
        graph_measure_all(beam->graph, query->search->probe, met, count);
        for (uint32_t i = 0; i < count; i++)
            beam_offer(beam, met[i]);
        beam->units += count * beam->graph->distance_units;
        if (!may_continue(query)) return false;
    }
    return true;
}

bool vector_graph_search(const struct vector_graph *graph, const struct graph_search *search,
                         uint32_t *slots) {
    CHECK(search->wanted > 0 && search->wanted <= search->width);
    struct query query = {.search = search, .beam = {.graph = graph}};
    if (vector_graph_search_units(graph, search->width) == UINT64_MAX || !may_continue(&query))
        return false;
    struct beam *beam = &query.beam;
    beam_init(beam, graph, search->width);
    beam->is_for_query = true;
    neighbor *nearest = memory_allocate(search->width * sizeof(neighbor));
    bool has_found = follow_links(&query) && add_copies(&query, nearest) &&
                     scan(&query, &graph->unlinked) && scan(&query, &graph->unsuitable) &&
                     beam->found.count == search->wanted;
    if (has_found) beam_list(beam, nearest);
    for (uint32_t i = 0; has_found && i < search->wanted; i++)
        slots[i] = neighbor_slot(nearest[i]);
    memory_release(nearest);
    beam_clear(beam);
    return has_found;
}
