/* graph_restorer.c: reads a graph's file. See graph_file.h.
 *
 * The graph has no entry until the checksum is verified, so no search uses the links before that. A
 * node stays unlinked if it has lost many of its links, or all links to it. */
#include "base/memory.h"
#include "storages/search/vector/graph_format.h"

/* A file with more slots than this for each vector is not worth its temporary memory. */
enum { SLOTS_PER_VECTOR_MAX = 8, SLOTS_ALWAYS_ALLOWED = 4096 };
enum { UNITS_PER_PROBE = 30, UNITS_PER_LINK = 8 };

enum stage {
    STAGE_HEADER,
    STAGE_RESET,
    STAGE_NODES,
    STAGE_MATCH,
    STAGE_LISTS,
    STAGE_TRAILER,
    STAGE_FINISH
};

/* One slot of the file. */
struct saved_slot {
    uint32_t node;     /* the slot that has its vector now, or NO_SLOT */
    uint32_t incoming; /* counted here, because the nodes are too far apart for the cache */
};

struct graph_restorer {
    struct vector_graph *graph;
    enum stage stage;
    enum graph_file_status status;
    uint32_t cursor; /* of the stage */
    struct graph_header header;
    struct hash_stream *checksum;

    struct saved_slot *saved;
    uint8_t *levels; /* by saved slot: how many it has */
    uint64_t *hashes;
    uint32_t *table; /* by hash: a saved slot plus 1, or 0 */
    uint64_t table_mask;
    uint32_t saved_nodes, entry;
};

static uint64_t stop(struct graph_restorer *restorer, enum graph_file_status status) {
    restorer->status = status;
    return 1;
}

static uint64_t enter(struct graph_restorer *restorer, enum stage stage) {
    restorer->stage = stage;
    restorer->cursor = 0;
    return 1;
}

/* The caller has checked the size. */
static const char *take(struct graph_restorer *restorer, struct bytes *input, size_t size) {
    struct bytes taken = bytes_slice(*input, 0, size);
    hash_stream_add(restorer->checksum, taken);
    *input = bytes_slice(*input, size, SIZE_MAX);
    return taken.data;
}

/* --- finding the nodes ------------------------------------------------------------------------ */

static uint64_t read_header(struct graph_restorer *restorer, struct bytes *input) {
    struct vector_graph *graph = restorer->graph;
    struct graph_header *header = &restorer->header;
    if (input->size < sizeof(*header)) return stop(restorer, GRAPH_FILE_NEEDS_INPUT);
    memcpy(header, take(restorer, input, sizeof(*header)), sizeof(*header));
    struct graph_header expected = graph_header_of(graph, header->slots, header->seed);
    uint64_t slots = header->slots;
    if (memcmp(header, &expected, sizeof(expected)) != 0 || slots == NO_SLOT ||
        slots > SLOTS_ALWAYS_ALLOWED + (uint64_t)graph->store->count * SLOTS_PER_VECTOR_MAX)
        return stop(restorer, GRAPH_FILE_OUTDATED);

    while (restorer->table_mask <= slots + slots / 2)
        restorer->table_mask = 2 * restorer->table_mask + 1;
    restorer->table = memory_allocate_zeroed((restorer->table_mask + 1) * sizeof(uint32_t));
    restorer->saved = memory_allocate(slots * sizeof(struct saved_slot));
    restorer->levels = memory_allocate(slots);
    restorer->hashes = memory_allocate(slots * sizeof(uint64_t));
    graph_begin_reset(graph);
    return enter(restorer, STAGE_RESET);
}

static uint64_t reset(struct graph_restorer *restorer, struct bytes *input) {
    (void)input;
    if (restorer->graph->phase == PHASE_LINKING) return enter(restorer, STAGE_NODES);
    return graph_sweep_some(restorer->graph, 1);
}

/* The place of the hash in the table, or the free place where it belongs. */
static uint32_t *find_hash(const struct graph_restorer *restorer, uint64_t hash, uint64_t *units) {
    for (uint64_t at = hash;; at++) {
        uint32_t *place = &restorer->table[at & restorer->table_mask];
        *units += UNITS_PER_PROBE;
        if (*place == 0 || restorer->hashes[*place - 1] == hash) return place;
    }
}

static uint64_t read_node(struct graph_restorer *restorer, struct bytes *input) {
    if (restorer->cursor == restorer->header.slots) return enter(restorer, STAGE_MATCH);
    if (input->size < NODE_RECORD_SIZE) return stop(restorer, GRAPH_FILE_NEEDS_INPUT);
    const char *record = take(restorer, input, NODE_RECORD_SIZE);
    uint32_t number = restorer->cursor++;
    restorer->saved[number] = (struct saved_slot){.node = NO_SLOT};
    restorer->levels[number] = (uint8_t)record[0];
    restorer->hashes[number] = load_u64(record + 1);
    if (restorer->levels[number] > GRAPH_LEVEL_MAX + 1) return stop(restorer, GRAPH_FILE_CORRUPT);
    uint64_t units = UNITS_PER_SLOT;
    if (restorer->levels[number] == 0) return units;
    /* Of equal vectors, the first is the most likely to have links to it. */
    uint32_t *place = find_hash(restorer, restorer->hashes[number], &units);
    if (*place != 0) return units;
    *place = number + 1;
    restorer->saved_nodes++;
    return units;
}

static uint64_t match(struct graph_restorer *restorer, struct bytes *input) {
    (void)input;
    struct vector_graph *graph = restorer->graph;
    uint32_t slot = slot_set_next(&graph->unlinked, restorer->cursor);
    if (slot == NO_SLOT && graph->node_count <= restorer->saved_nodes / 2)
        return stop(restorer, GRAPH_FILE_OUTDATED);
    if (slot == NO_SLOT) return enter(restorer, STAGE_LISTS);
    restorer->cursor = slot + 1;

    uint64_t units = hashing_units(graph);
    struct bytes vector = node_vector(graph, node_at(graph, slot));
    uint32_t found = *find_hash(restorer, hash_bytes(vector, restorer->header.seed), &units);
    if (found == 0) return units;
    struct saved_slot *saved = &restorer->saved[found - 1];
    if (saved->node == NO_SLOT) {
        graph_make_node(graph, slot, restorer->levels[found - 1] - 1u);
        saved->node = slot;
    } else if (bytes_equal(vector, node_vector(graph, node_at(graph, saved->node)))) {
        graph_make_copy(graph, slot, saved->node);
    }
    return units + UNITS_PER_SLOT;
}

/* --- linking them ----------------------------------------------------------------------------- */

/* Returns 0 after it has set the status, if the input has no whole and valid record. */
static size_t measure_lists(struct graph_restorer *restorer, struct bytes input) {
    uint32_t levels = input.size == 0 ? 0 : (uint8_t)input.data[0], level = 0;
    bool is_valid = levels <= GRAPH_LEVEL_MAX + 1;
    size_t size = 1;
    for (; is_valid && level < levels && size + sizeof(uint16_t) <= input.size; level++) {
        uint32_t count = load_u16(input.data + size);
        is_valid = count <= list_room(restorer->graph, level);
        size += sizeof(uint16_t) + count * sizeof(uint32_t);
    }
    if (is_valid && level == levels && size <= input.size) return size;
    restorer->status = is_valid ? GRAPH_FILE_NEEDS_INPUT : GRAPH_FILE_CORRUPT;
    return 0;
}

/* Returns true if the list has kept three quarters of its links. */
static bool restore_list(struct graph_restorer *restorer, uint32_t slot, uint32_t level,
                         const char *record) {
    struct link_list *list = node_list(restorer->graph, node_at(restorer->graph, slot), level);
    uint32_t count = load_u16(record);
    for (size_t i = 0; i < count; i++) {
        uint32_t number = load_u32(record + sizeof(uint16_t) + i * sizeof(uint32_t));
        if (number >= restorer->header.slots || (level > 0 && restorer->levels[number] <= level))
            continue;
        struct saved_slot *to = &restorer->saved[number];
        if (to->node == NO_SLOT || to->node == slot || list_has(list, to->node)) continue;
        list->slots[list->count++] = to->node;
        to->incoming += level == 0;
    }
    return 4 * list->count >= 3 * count && (level > 0 || list->count > 0);
}

static uint64_t read_lists(struct graph_restorer *restorer, struct bytes *input) {
    if (restorer->cursor == restorer->header.slots) return enter(restorer, STAGE_TRAILER);
    size_t size = measure_lists(restorer, *input);
    if (size == 0) return 1;
    const char *record = take(restorer, input, size);
    uint32_t levels = (uint8_t)*record++, number = restorer->cursor++;
    uint32_t slot = restorer->saved[number].node;
    if (slot == NO_SLOT || levels != restorer->levels[number]) return UNITS_PER_SLOT;
    bool is_linked = true;
    for (uint32_t level = 0; level < levels; level++) {
        is_linked &= restore_list(restorer, slot, level, record);
        record += sizeof(uint16_t) + load_u16(record) * sizeof(uint32_t);
    }
    if (is_linked) slot_set_remove(&restorer->graph->unlinked, slot);
    return UNITS_PER_SLOT + size / sizeof(uint32_t) * UNITS_PER_LINK;
}

static uint64_t read_trailer(struct graph_restorer *restorer, struct bytes *input) {
    if (input->size < sizeof(uint64_t)) return stop(restorer, GRAPH_FILE_NEEDS_INPUT);
    bool is_intact = hash_stream_end(restorer->checksum) == load_u64(input->data);
    restorer->checksum = NULL;
    *input = bytes_slice(*input, sizeof(uint64_t), SIZE_MAX);
    return is_intact ? enter(restorer, STAGE_FINISH) : stop(restorer, GRAPH_FILE_CORRUPT);
}

static uint64_t finish(struct graph_restorer *restorer, struct bytes *input) {
    (void)input;
    struct vector_graph *graph = restorer->graph;
    if (restorer->cursor == restorer->header.slots) {
        graph->entry = restorer->entry;
        return stop(restorer, graph->entry == NO_SLOT ? GRAPH_FILE_OUTDATED : GRAPH_FILE_DONE);
    }
    struct saved_slot saved = restorer->saved[restorer->cursor++];
    if (saved.node == NO_SLOT) return 1;
    node_at(graph, saved.node)->incoming = saved.incoming;
    if (saved.incoming == 0) graph_relink(graph, saved.node);
    restorer->entry = graph_better_entry(graph, restorer->entry, saved.node);
    return 2 * (uint64_t)UNITS_PER_SLOT;
}

/* --- the restorer ----------------------------------------------------------------------------- */

struct graph_restorer *graph_restorer_create(struct vector_graph *graph) {
    CHECK(!graph->is_restoring);
    graph->is_restoring = true;
    struct graph_restorer *restorer = memory_allocate(sizeof(*restorer));
    *restorer =
        (struct graph_restorer){.graph = graph, .checksum = hash_stream_begin(0), .entry = NO_SLOT};
    return restorer;
}

void graph_restorer_destroy(struct graph_restorer *restorer) {
    if (restorer == NULL) return;
    if (restorer->stage > STAGE_RESET && restorer->status != GRAPH_FILE_DONE)
        graph_begin_reset(restorer->graph);
    restorer->graph->is_restoring = false;
    if (restorer->checksum != NULL) (void)hash_stream_end(restorer->checksum);
    memory_release(restorer->saved);
    memory_release(restorer->levels);
    memory_release(restorer->hashes);
    memory_release(restorer->table);
    memory_release(restorer);
}

enum graph_file_status graph_restorer_step(struct graph_restorer *restorer, uint64_t units,
                                           struct bytes *input) {
    static uint64_t (*const steps[])(struct graph_restorer *, struct bytes *) = {
        [STAGE_HEADER] = read_header, [STAGE_RESET] = reset,      [STAGE_NODES] = read_node,
        [STAGE_MATCH] = match,        [STAGE_LISTS] = read_lists, [STAGE_TRAILER] = read_trailer,
        [STAGE_FINISH] = finish};
    if (restorer->status == GRAPH_FILE_NEEDS_INPUT) restorer->status = GRAPH_FILE_CONTINUES;
    for (uint64_t done = 0; done < units && restorer->status == GRAPH_FILE_CONTINUES;)
        done += steps[restorer->stage](restorer, input);
    return restorer->status;
}
