/* vector_graph.c: the roles of slots, and the order of the background work. */
#include <math.h>

#include "base/memory.h"
#include "storages/search/vector/vector_graph_internal.h"

enum { UNITS_PER_DISTANCE = 24, BYTES_PER_UNIT = 24, SLOTS_PER_ALLOCATION = 16 };
/* A free slot takes only a few bytes, but a vector that changes its slot loses its links. */
enum { SLOTS_PER_VECTOR = 4 };

_Static_assert(offsetof(struct graph_node, level) < FIRST_LIST_OFFSET, "the list follows the node");

static uint32_t clamp(uint32_t value, uint32_t least, uint32_t most) {
    return value < least ? least : value > most ? most : value;
}

/* --- life ------------------------------------------------------------------------------------- */

struct vector_graph *vector_graph_create(const struct graph_parameters *parameters) {
    struct vector_graph *graph = memory_allocate_zeroed(sizeof(*graph));
    graph->links = clamp(parameters->links, GRAPH_LINKS_MIN, GRAPH_LINKS_MAX);
    graph->store = store_create_with_nodes(parameters->shape,
                                           FIRST_LIST_OFFSET + (1 + list_room(graph, 0)) *
                                                                   (uint32_t)sizeof(uint32_t));
    vector_graph_tune(graph, parameters->kernels, parameters->build_width);
    graph->distance_units = UNITS_PER_DISTANCE + vector_size(parameters->shape) / BYTES_PER_UNIT;
    graph->entry = NO_SLOT;
    random_init(&graph->random, parameters->seed);
    return graph;
}

static size_t tower_size(const struct vector_graph *graph, uint32_t level) {
    return (size_t)level * (1 + graph->links) * sizeof(uint32_t);
}

static void release_tower(struct vector_graph *graph, struct graph_node *node) {
    if (node->tower == NULL) return;
    graph->tower_memory -= memory_round_up(tower_size(graph, node->level));
    memory_release(node->tower);
    node->tower = NULL;
}

static void clear_sets(struct vector_graph *graph) {
    slot_set_clear(&graph->unlinked);
    slot_set_clear(&graph->unsuitable);
    slot_set_clear(&graph->removed);
    slot_set_clear(&graph->swept);
}

bool vector_graph_destroy_some(struct vector_graph *graph, uint64_t *budget) {
    if (graph->phase != PHASE_RESETTING) graph_begin_reset(graph);
    while (graph->tower_memory > 0 && *budget > 0) {
        uint32_t slot = store_next_slot(graph->store, graph->cursor);
        CHECK(slot != NO_SLOT);
        release_tower(graph, node_at(graph, slot));
        graph->cursor = slot + 1;
        *budget -= graph->cursor % SLOTS_PER_ALLOCATION == 0;
    }
    if (graph->tower_memory > 0 || !vector_store_destroy_some(graph->store, budget)) return false;
    clear_sets(graph);
    memory_release(graph);
    return true;
}

struct vector_store *vector_graph_store(const struct vector_graph *graph) {
    return graph->store;
}

/* --- roles ------------------------------------------------------------------------------------ */

void graph_make_node(struct vector_graph *graph, uint32_t slot, uint32_t level) {
    struct graph_node *node = node_at(graph, slot);
    CHECK(node->role == ROLE_NONE && level <= GRAPH_LEVEL_MAX);
    node->role = ROLE_NODE;
    node->level = (uint8_t)level;
    node->next_copy = NO_SLOT;
    node->incoming = node_list(graph, node, 0)->count = 0;
    graph->node_count++;
    if (level == 0) return;
    node->tower = memory_allocate_zeroed(tower_size(graph, level));
    graph->tower_memory += memory_round_up(tower_size(graph, level));
}

void graph_make_copy(struct vector_graph *graph, uint32_t slot, uint32_t original) {
    struct graph_node *copy = node_at(graph, slot), *node = node_at(graph, original);
    CHECK(copy->role == ROLE_NONE && node->role == ROLE_NODE);
    copy->role = ROLE_COPY;
    copy->previous = original;
    copy->next_copy = node->next_copy;
    if (node->next_copy != NO_SLOT) node_at(graph, node->next_copy)->previous = slot;
    node->next_copy = slot;
    slot_set_remove(&graph->unlinked, slot);
}

void graph_detach_copy(struct vector_graph *graph, uint32_t slot) {
    const struct graph_node *copy = node_at(graph, slot);
    node_at(graph, copy->previous)->next_copy = copy->next_copy;
    if (copy->next_copy != NO_SLOT) node_at(graph, copy->next_copy)->previous = copy->previous;
    graph_forget(graph, slot);
}

static void release_slot(struct vector_graph *graph, uint32_t slot) {
    slot_set_remove(&graph->unlinked, slot);
    slot_set_remove(&graph->unsuitable, slot);
    slot_set_remove(&graph->removed, slot);
    slot_set_remove(&graph->swept, slot);
    store_release(graph->store, slot);
    if (vector_store_span(graph->store) == 0) clear_sets(graph);
}

void graph_forget(struct vector_graph *graph, uint32_t slot) {
    struct graph_node *node = node_at(graph, slot);
    graph->node_count -= node->role == ROLE_NODE;
    release_tower(graph, node);
    node->role = ROLE_NONE;
    if (node_is_removed(graph, node))
        release_slot(graph, slot);
    else
        slot_set_add(&graph->unlinked, slot);
}

void graph_append_link(struct vector_graph *graph, uint32_t from, uint32_t level, uint32_t to) {
    struct link_list *list = node_list(graph, node_at(graph, from), level);
    CHECK(list->count < list_room(graph, level));
    list->slots[list->count++] = to;
    if (level == 0) node_at(graph, to)->incoming++;
}

void graph_relink(struct vector_graph *graph, uint32_t slot) {
    if (!node_is_removed(graph, node_at(graph, slot))) slot_set_add(&graph->unlinked, slot);
}

uint32_t graph_better_entry(const struct vector_graph *graph, uint32_t best, uint32_t slot) {
    if (slot_set_has(&graph->unlinked, slot)) return best;
    bool is_higher = best == NO_SLOT || node_at(graph, slot)->level > node_at(graph, best)->level;
    return is_higher ? slot : best;
}

/* --- vectors ---------------------------------------------------------------------------------- */

/* With COSINE, a zero vector is equally far from all others. */
static bool is_suitable(const struct vector_graph *graph, uint32_t slot) {
    struct vector_probe probe = node_probe(graph, slot);
    double distance = vector_store_distance(graph->store, slot, &probe);
    return probe.shape.metric == VECTOR_IP ? isfinite(distance) : distance < 1;
}

uint32_t vector_graph_add(struct vector_graph *graph, struct bytes vector, uint64_t owner) {
    uint32_t slot = vector_store_add(graph->store, vector, owner);
    slot_set_add(is_suitable(graph, slot) ? &graph->unlinked : &graph->unsuitable, slot);
    return slot;
}

void vector_graph_remove(struct vector_graph *graph, uint32_t slot) {
    enum graph_role role = node_at(graph, slot)->role;
    store_retire(graph->store, slot);
    if (role == ROLE_NONE || graph->phase == PHASE_RESETTING) {
        graph_cancel_insertion_of(graph, slot);
        graph_forget(graph, slot);
    } else if (role == ROLE_COPY) {
        graph_detach_copy(graph, slot);
    } else {
        slot_set_remove(&graph->unlinked, slot);
        slot_set_add(&graph->removed, slot);
    }
}

/* --- work ------------------------------------------------------------------------------------- */

bool vector_graph_is_interrupted(const struct vector_graph *graph) {
    return !graph->is_restoring && (graph->insertion != NULL || graph->repair != NULL);
}

static bool must_sweep(const struct vector_graph *graph) {
    return graph->phase != PHASE_LINKING || graph_sweep_is_due(graph);
}

bool vector_graph_has_work(const struct vector_graph *graph) {
    return !graph->is_restoring &&
           (graph->insertion != NULL || graph->unlinked.count > 0 || must_sweep(graph));
}

/* No link is inserted while a sweep still has nodes to free, so those get no new links. */
uint64_t vector_graph_work(struct vector_graph *graph, uint64_t units) {
    if (!vector_graph_has_work(graph)) return 0;
    return graph->insertion == NULL && must_sweep(graph) ? graph_sweep_some(graph, units)
                                                         : graph_insert_some(graph, units);
}

void vector_graph_tune(struct vector_graph *graph, const struct vector_kernels *kernels,
                       uint32_t build_width) {
    if (graph->insertion != NULL) return;
    graph->kernel = vector_kernel_for(kernels, graph->store->shape);
    graph->build_width = clamp(build_width, graph->links, GRAPH_BUILD_WIDTH_MAX);
}

bool vector_graph_prefer(struct vector_graph *graph, uint32_t slot) {
    if (graph->is_restoring || graph->phase == PHASE_RESETTING) return false;
    if (!slot_set_has(&graph->unlinked, slot)) return true;
    if (graph->phase == PHASE_LINKING) graph->cursor = slot;
    return false;
}

uint64_t vector_graph_slots_wanted(const struct vector_graph *graph) {
    return (uint64_t)graph->store->records.count * SLOTS_PER_VECTOR;
}

/* --- reporting -------------------------------------------------------------------------------- */

uint32_t vector_graph_top_level(const struct vector_graph *graph) {
    return graph->entry == NO_SLOT ? 0 : node_at(graph, graph->entry)->level;
}

uint32_t vector_graph_level(const struct vector_graph *graph, uint32_t slot) {
    return graph_has_node(graph, slot) ? node_at(graph, slot)->level : 0;
}

uint32_t vector_graph_links(const struct vector_graph *graph, uint32_t slot, uint32_t level,
                            uint32_t slots[GRAPH_LIST_MAX]) {
    const struct graph_node *node = node_at(graph, slot);
    if (node->role == ROLE_NONE) return 0;
    const struct link_list *list = node_list(graph, node, level);
    bool is_copy = node->role == ROLE_COPY;
    uint32_t count = 0;
    for (uint32_t i = 0; i < (is_copy ? 1 : list->count); i++) {
        slots[count] = is_copy ? node->previous : list->slots[i];
        count += vector_store_owner(graph->store, slots[count]) != 0;
    }
    return count;
}

struct graph_report vector_graph_report(const struct vector_graph *graph) {
    const struct vector_store *store = graph->store;
    return (struct graph_report){
        .linked = store->count - graph->unlinked.count - graph->unsuitable.count,
        .unlinked = graph->unlinked.count,
        .removed = (uint64_t)graph->removed.count + graph->swept.count,
        .changes = graph->changes,
        .memory = sizeof(*graph) + vector_store_memory(store) + graph->tower_memory +
                  graph->unlinked.words.capacity + graph->unsuitable.words.capacity +
                  graph->removed.words.capacity + graph->swept.words.capacity,
        .node_size = store->owner_offset};
}
