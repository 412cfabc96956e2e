/* graph_saver.c: writes a graph's file. See graph_file.h. */
#include "base/memory.h"
#include "storages/search/vector/graph_format.h"

struct graph_saver {
    const struct vector_graph *graph;
    struct graph_header header;
    uint64_t written; /* records: the header, and then each slot twice */
    struct hash_stream *checksum;
};

struct graph_saver *graph_saver_create(const struct vector_graph *graph, uint64_t seed) {
    struct graph_saver *saver = memory_allocate(sizeof(*saver));
    *saver = (struct graph_saver){.graph = graph,
                                  .header =
                                      graph_header_of(graph, vector_store_span(graph->store), seed),
                                  .checksum = hash_stream_begin(0)};
    return saver;
}

void graph_saver_destroy(struct graph_saver *saver) {
    if (saver != NULL && saver->checksum != NULL) (void)hash_stream_end(saver->checksum);
    memory_release(saver);
}

uint64_t graph_file_size_estimate(const struct vector_graph *graph) {
    return sizeof(struct graph_header) + graph->tower_memory +
           (uint64_t)vector_store_span(graph->store) * (NODE_RECORD_SIZE + 1) +
           (uint64_t)graph->node_count * (1 + list_room(graph, 0)) * sizeof(uint32_t);
}

/* NULL if the slot is not saved. A removed node is saved for its copies. */
static const struct graph_node *saved_node(const struct vector_graph *graph, uint32_t slot) {
    if (!graph_has_node(graph, slot) || slot_set_has(&graph->unlinked, slot)) return NULL;
    const struct graph_node *node = node_at(graph, slot);
    return node_is_removed(graph, node) && node->next_copy == NO_SLOT ? NULL : node;
}

static uint64_t write_node(const struct graph_saver *saver, uint32_t slot, struct buffer *output) {
    const struct graph_node *node = saved_node(saver->graph, slot);
    buffer_append_byte(output, (char)(node == NULL ? 0 : node->level + 1));
    buffer_append_u64(
        output, node == NULL ? 0 : hash_bytes(node_vector(saver->graph, node), saver->header.seed));
    return node == NULL ? UNITS_PER_SLOT : hashing_units(saver->graph);
}

static uint64_t write_lists(const struct vector_graph *graph, uint32_t slot,
                            struct buffer *output) {
    const struct graph_node *node = saved_node(graph, slot);
    uint32_t levels = node == NULL ? 0 : node->level + 1u;
    buffer_append_byte(output, (char)levels);
    for (uint32_t level = 0; level < levels; level++) {
        const struct link_list *list = node_list(graph, node, level);
        buffer_append(output, &(uint16_t){(uint16_t)list->count}, sizeof(uint16_t));
        buffer_append(output, list->slots, list->count * sizeof(uint32_t));
    }
    return UNITS_PER_SLOT + (uint64_t)levels * (UNITS_PER_SLOT + graph->links);
}

enum graph_file_status graph_saver_step(struct graph_saver *saver, uint64_t units,
                                        struct buffer *output) {
    CHECK(saver->checksum != NULL);
    if (saver->graph->entry == NO_SLOT) return GRAPH_FILE_OUTDATED;
    size_t start = output->size;
    uint64_t slots = saver->header.slots, done = 0;
    do {
        if (saver->written == 0)
            buffer_append(output, &saver->header, sizeof(saver->header));
        else if (saver->written <= slots)
            done += write_node(saver, (uint32_t)(saver->written - 1), output);
        else
            done += write_lists(saver->graph, (uint32_t)(saver->written - 1 - slots), output);
    } while (++saver->written <= 2 * slots && done < units);
    hash_stream_add(saver->checksum, bytes_slice(buffer_bytes(output), start, SIZE_MAX));
    if (saver->written <= 2 * slots) return GRAPH_FILE_CONTINUES;
    buffer_append_u64(output, hash_stream_end(saver->checksum));
    saver->checksum = NULL;
    return GRAPH_FILE_DONE;
}
