/* graph_file.h: saves the links of a graph, and restores them for the vectors that are still there.
 *
 * A node is recognized by the hash of its vector, so the file has no keys and no vectors. The graph
 * may change while it is saved, and the file may be of any age: a wrong link makes the graph worse,
 * but never invalid. All numbers are little-endian.
 *
 *     header    "HAMOKGR1"; 32 bits each: type, metric, dimension, links, slots; 64 bits: a seed
 *     nodes     for each slot, 8 bits: its number of levels, or 0; 64 bits: XXH3 of its vector
 *     lists     for each slot, 8 bits: its number of lists; for each, 16 bits: the number of links,
 *               and 32 bits for each link
 *     trailer   64 bits: XXH3 of all that precedes it */
#pragma once

#include "storages/search/vector/vector_graph.h"

enum graph_file_status {
    GRAPH_FILE_CONTINUES,
    GRAPH_FILE_NEEDS_INPUT,
    GRAPH_FILE_DONE,
    GRAPH_FILE_OUTDATED, /* it is for another field, or too few of its vectors are left */
    GRAPH_FILE_CORRUPT,
};

enum { GRAPH_FILE_VECTORS_MIN = 1000 }; /* fewer are linked again within a second */

/* What the owner of a graph knows about its file. */
struct graph_file_state {
    bool has_looked, exists;
    uint64_t saved_changes; /* the graph's changes that the file has */
};

/* The graph must outlive a saver or restorer. */
struct graph_saver;
struct graph_saver *graph_saver_create(const struct vector_graph *graph, uint64_t seed);
void graph_saver_destroy(struct graph_saver *saver); /* NULL is allowed. */
/* Works for about so many units. GRAPH_FILE_OUTDATED: the graph has lost its links. */
enum graph_file_status graph_saver_step(struct graph_saver *saver, uint64_t units,
                                        struct buffer *output);
/* The most bytes that the file is likely to have. */
uint64_t graph_file_size_estimate(const struct vector_graph *graph);

/* The graph does no other work until the restorer is destroyed. It keeps its own links unless the
 * header fits. If the restorer ends early after that, all vectors become unlinked. */
struct graph_restorer;
struct graph_restorer *graph_restorer_create(struct vector_graph *graph);
void graph_restorer_destroy(struct graph_restorer *restorer); /* NULL is allowed. */
/* Works for about so many units, and removes the bytes that it has used from *input. With
 * GRAPH_FILE_NEEDS_INPUT, pass the rest again with the file's next bytes. */
enum graph_file_status graph_restorer_step(struct graph_restorer *restorer, uint64_t units,
                                           struct bytes *input);
