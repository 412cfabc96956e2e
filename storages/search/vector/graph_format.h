/* graph_format.h: what the saver and the restorer share. graph_file.h describes the format. */
#pragma once

#include "base/hash.h"
#include "storages/search/vector/graph_file.h"
#include "storages/search/vector/vector_graph_internal.h"

struct graph_header {
    char magic[8];
    uint32_t type, metric, dimension, links, slots;
    uint64_t seed;
} __attribute__((packed));

enum { NODE_RECORD_SIZE = 1 + sizeof(uint64_t), HASHED_BYTES_PER_UNIT = 16 };

static inline struct graph_header graph_header_of(const struct vector_graph *graph, uint32_t slots,
                                                  uint64_t seed) {
    struct vector_shape shape = graph->store->shape;
    return (struct graph_header){{'H', 'A', 'M', 'O', 'K', 'G', 'R', '1'},
                                 shape.type,
                                 shape.metric,
                                 shape.dimension,
                                 graph->links,
                                 slots,
                                 seed};
}

static inline uint64_t hashing_units(const struct vector_graph *graph) {
    return UNITS_PER_SLOT + graph->store->records.item_size / HASHED_BYTES_PER_UNIT;
}
