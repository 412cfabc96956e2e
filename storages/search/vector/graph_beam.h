/* graph_beam.h: the search at one level of a graph, in steps. */
#pragma once

#include "storages/search/vector/vector_graph_internal.h"

/* Neighbors in a binary heap, with the least on top. */
struct neighbor_heap {
    neighbor *at;
    uint32_t count, capacity;
};

struct beam {
    const struct vector_graph *graph;
    uint32_t level, width;
    bool is_for_query;          /* level 0 then finds only nodes that stand for a result */
    struct neighbor_heap open;  /* whose links are still to be followed */
    struct neighbor_heap found; /* the nearest, complemented so that the farthest is on top */
    uint32_t *seen;             /* a hash set of slots */
    uint32_t seen_count, seen_capacity;
    uint64_t units; /* spent */
};

/* No level may be searched with more than `most_width`. */
void beam_init(struct beam *beam, const struct vector_graph *graph, uint32_t most_width);
void beam_clear(struct beam *beam);
/* Not less than the memory that it can have after the next step. */
uint64_t beam_memory_bound(const struct vector_graph *graph, uint32_t most_width, uint32_t seen);

/* Begins to search at a level, from the nodes that were found, or else from the entry. */
void beam_begin_level(struct beam *beam, const struct vector_probe *probe, uint32_t level,
                      uint32_t width);
/* True if the search at this level has ended. Otherwise open.at[0] is followed next. */
bool beam_is_done(const struct beam *beam);
void beam_step(struct beam *beam, const struct vector_probe *probe);

/* Keeps it among the found ones if it is near enough. */
void beam_offer(struct beam *beam, neighbor offered);
/* Writes the `found.count` neighbors that it has, the nearest first. */
void beam_list(const struct beam *beam, neighbor *nearest);

/* Measures so many slots. */
void graph_measure_all(const struct vector_graph *graph, const struct vector_probe *probe,
                       neighbor *slots, uint32_t count);
void neighbors_sort(neighbor *neighbors, uint32_t count);
