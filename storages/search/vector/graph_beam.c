/* graph_beam.c: see graph_beam.h. */
#include "storages/search/vector/graph_beam.h"

#include "base/memory.h"
#include "base/prefetch.h"

enum { UNITS_PER_STEP = 40, UNITS_PER_LINK = 3, SEEN_PER_UNIT = 32 };
enum { LINE_SIZE = 64, PREFETCHED_BYTES = 1024, PREFETCH_AHEAD = 2 };

/* --- heaps ------------------------------------------------------------------------------------ */

static void heap_push(struct neighbor_heap *heap, neighbor added) {
    if (heap->count == heap->capacity) {
        heap->capacity *= 2;
        heap->at = memory_resize(heap->at, heap->capacity * sizeof(neighbor));
    }
    size_t at = heap->count++;
    for (; at > 0 && heap->at[(at - 1) / 2] > added; at = (at - 1) / 2)
        heap->at[at] = heap->at[(at - 1) / 2];
    heap->at[at] = added;
}

/* Puts a value in the place of heap[at]. */
static void sift_down(neighbor *heap, size_t count, size_t at, neighbor value) {
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && heap[child + 1] < heap[child];
        if (heap[child] >= value) break;
        heap[at] = heap[child];
    }
    heap[at] = value;
}

static neighbor heap_pop(struct neighbor_heap *heap) {
    neighbor top = heap->at[0];
    heap->count--;
    sift_down(heap->at, heap->count, 0, heap->at[heap->count]);
    return top;
}

/* Sorts a heap of complements, and restores the neighbors. */
static void sort_complements(neighbor *complements, uint32_t count) {
    for (struct neighbor_heap heap = {complements, count}; heap.count > 0;) {
        neighbor farthest = ~heap_pop(&heap);
        complements[heap.count] = farthest;
    }
}

void neighbors_sort(neighbor *neighbors, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        neighbors[i] = ~neighbors[i];
    for (uint32_t i = count / 2; i-- > 0;)
        sift_down(neighbors, count, i, neighbors[i]);
    sort_complements(neighbors, count);
}

/* --- seen slots ------------------------------------------------------------------------------- */

/* Whether a slot is new cannot be predicted, so only a collision takes a branch. */
static bool see(struct beam *beam, uint32_t slot) {
    uint32_t mask = beam->seen_capacity - 1;
    uint32_t at = (uint32_t)(slot * 0x9e3779b97f4a7c15u >> 32) & mask;
    while ((uint64_t)(beam->seen[at] ^ slot) * (beam->seen[at] ^ NO_SLOT) != 0)
        at = (at + 1) & mask;
    bool is_new = beam->seen[at] == NO_SLOT;
    beam->seen[at] = slot;
    beam->seen_count += is_new;
    return is_new;
}

static void forget_seen(struct beam *beam) {
    memset(beam->seen, 0xff, beam->seen_capacity * sizeof(uint32_t));
    beam->seen_count = 0;
    beam->units += beam->seen_capacity / SEEN_PER_UNIT;
}

static void grow_seen(struct beam *beam) {
    uint32_t *old = beam->seen, old_capacity = beam->seen_capacity;
    beam->seen_capacity *= 2;
    beam->seen = memory_allocate(beam->seen_capacity * sizeof(uint32_t));
    forget_seen(beam);
    for (uint32_t i = 0; i < old_capacity; i++)
        if (old[i] != NO_SLOT) (void)see(beam, old[i]);
    beam->units += (uint64_t)beam->seen_count * UNITS_PER_LINK;
    memory_release(old);
}

/* --- life ------------------------------------------------------------------------------------- */

static uint64_t expected_seen(const struct vector_graph *graph, uint32_t width) {
    uint64_t seen = ((uint64_t)width + GRAPH_LEVEL_MAX) * graph->links;
    return (seen < graph->node_count ? seen : graph->node_count) + list_room(graph, 0);
}

static struct neighbor_heap heap_create(uint32_t capacity) {
    return (struct neighbor_heap){memory_allocate(capacity * sizeof(neighbor)), 0, capacity};
}

void beam_init(struct beam *beam, const struct vector_graph *graph, uint32_t most_width) {
    *beam = (struct beam){.graph = graph,
                          .open = heap_create(2 * most_width),
                          .found = heap_create(most_width),
                          .seen_capacity = 1};
    while (beam->seen_capacity < 2 * expected_seen(graph, most_width))
        beam->seen_capacity *= 2;
    beam->seen = memory_allocate(beam->seen_capacity * sizeof(uint32_t));
}

void beam_clear(struct beam *beam) {
    memory_release(beam->open.at);
    memory_release(beam->found.at);
    memory_release(beam->seen);
}

/* A seen slot has up to six places while the set grows, and two in the heap of open nodes. */
uint64_t beam_memory_bound(const struct vector_graph *graph, uint32_t most_width, uint32_t seen) {
    uint64_t slots = expected_seen(graph, most_width) + seen;
    return slots * (6 * sizeof(uint32_t) + 2 * sizeof(neighbor)) +
           3 * sizeof(neighbor) * most_width;
}

/* --- searching -------------------------------------------------------------------------------- */

static void prefetch_vector(const struct vector_store *store, uint32_t slot, uint32_t from,
                            uint32_t to) {
    const char *start = slot_address(store, slot) + store->owner_offset;
    uint32_t size = store->records.item_size - store->owner_offset;
    for (uint32_t at = from; at < to && at < size + LINE_SIZE - 1; at += LINE_SIZE)
        prefetch_line(start + (at < size ? at : size - 1));
}

/* Most of the time is spent waiting for memory. The processor continues a long vector by itself. */
void graph_measure_all(const struct vector_graph *graph, const struct vector_probe *probe,
                       neighbor *slots, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        prefetch_vector(graph->store, neighbor_slot(slots[i]), 0, LINE_SIZE);
    for (uint32_t i = 0; i < count + PREFETCH_AHEAD; i++) {
        if (i < count)
            prefetch_vector(graph->store, neighbor_slot(slots[i]), LINE_SIZE, PREFETCHED_BYTES);
        if (i < PREFETCH_AHEAD) continue;
        neighbor *measured = &slots[i - PREFETCH_AHEAD];
        *measured = graph_measure(graph, probe, neighbor_slot(*measured));
    }
}

static bool is_near_enough(const struct beam *beam, neighbor met) {
    return beam->found.count < beam->width || met < ~beam->found.at[0];
}

void beam_offer(struct beam *beam, neighbor offered) {
    if (beam->found.count < beam->width)
        heap_push(&beam->found, ~offered);
    else if (is_near_enough(beam, offered))
        sift_down(beam->found.at, beam->found.count, 0, ~offered);
}

/* An unlinked node is a bad start for the next level, and a query compares it anyway. */
static void meet(struct beam *beam, neighbor met) {
    if (!is_near_enough(beam, met)) return;
    const struct vector_graph *graph = beam->graph;
    const struct graph_node *node = node_at(graph, neighbor_slot(met));
    prefetch_line(node); /* Its links are likely to be followed. */
    prefetch_line((const char *)node + LINE_SIZE);
    heap_push(&beam->open, met);
    bool is_wanted = !slot_set_has(&graph->unlinked, neighbor_slot(met));
    if (beam->level == 0 && beam->is_for_query)
        is_wanted = (is_wanted && !node_is_removed(graph, node)) || node->next_copy != NO_SLOT;
    if (is_wanted) beam_offer(beam, met);
}

void beam_begin_level(struct beam *beam, const struct vector_probe *probe, uint32_t level,
                      uint32_t width) {
    if (beam->found.count == 0)
        heap_push(&beam->found, ~graph_measure(beam->graph, probe, beam->graph->entry));
    uint32_t starts = beam->found.count;
    beam->level = level;
    beam->width = width;
    beam->open.count = beam->found.count = 0;
    forget_seen(beam);
    /* The heap is built again in place: meet() never writes beyond the start that it is given. */
    for (uint32_t i = 0; i < starts; i++) {
        neighbor start = ~beam->found.at[i];
        (void)see(beam, neighbor_slot(start));
        meet(beam, start);
    }
    beam->units += (uint64_t)starts * UNITS_PER_SLOT;
}

bool beam_is_done(const struct beam *beam) {
    return beam->open.count == 0 ||
           (beam->found.count == beam->width && beam->open.at[0] > ~beam->found.at[0]);
}

void beam_step(struct beam *beam, const struct vector_probe *probe) {
    const struct vector_graph *graph = beam->graph;
    const struct graph_node *node = node_at(graph, neighbor_slot(heap_pop(&beam->open)));
    const struct link_list *list = node_list(graph, node, beam->level);
    if (beam->seen_count + list->count > beam->seen_capacity / 2) grow_seen(beam);
    neighbor met[GRAPH_LIST_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        met[count] = list->slots[i];
        count += see(beam, list->slots[i]);
    }
    graph_measure_all(graph, probe, met, count);
    for (uint32_t i = 0; i < count; i++)
        meet(beam, met[i]);
    beam->units += UNITS_PER_STEP + list->count * UNITS_PER_LINK + count * graph->distance_units;
}

void beam_list(const struct beam *beam, neighbor *nearest) {
    memcpy(nearest, beam->found.at, beam->found.count * sizeof(neighbor));
    sort_complements(nearest, beam->found.count);
}
