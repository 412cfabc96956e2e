/* vector_graph.h: finds near vectors in a store without comparing all of them.
 *
 * It is a hierarchical navigable small world (HNSW; Malkov and Yashunin, 2018) over a part of the
 * vectors. A new vector is *unlinked* until vector_graph_work() gets to it, and a search compares
 * all unlinked vectors. Work is in units of about 2.5 ns. */
#pragma once

#include "storages/search/vector/vector_store.h"

enum { GRAPH_LINKS_MIN = 2, GRAPH_LINKS_MAX = 128, GRAPH_LIST_MAX = 2 * GRAPH_LINKS_MAX };

struct vector_graph;

struct graph_parameters {
    struct vector_shape shape;
    uint32_t links, build_width; /* M and EF_CONSTRUCTION; both are clamped to useful values */
    const struct vector_kernels *kernels; /* may be NULL */
    uint64_t seed;
};

struct vector_graph *vector_graph_create(const struct graph_parameters *parameters);
/* Frees about *budget allocations and subtracts their number. Returns true when the graph is gone.
 * After the first call, only the functions that report may be called besides. */
bool vector_graph_destroy_some(struct vector_graph *graph, uint64_t *budget);

/* The graph owns the store. Add and remove vectors only with the next two functions. */
struct vector_store *vector_graph_store(const struct vector_graph *graph);
/* Both take constant time, apart from one pass over the new vector. */
uint32_t vector_graph_add(struct vector_graph *graph, struct bytes vector, uint64_t owner);
void vector_graph_remove(struct vector_graph *graph, uint32_t slot);

/* Links vectors and frees removed ones, for about so many units. Returns the units spent, which are
 * 0 if nothing is to do. */
uint64_t vector_graph_work(struct vector_graph *graph, uint64_t units);
bool vector_graph_has_work(const struct vector_graph *graph);
/* Whether the work has stopped in the middle of a vector. The graph then holds temporary memory. */
bool vector_graph_is_interrupted(const struct vector_graph *graph);
/* Replaces two of its parameters, unless it is interrupted. */
void vector_graph_tune(struct vector_graph *graph, const struct vector_kernels *kernels,
                       uint32_t build_width);
/* Returns false if the vector is unlinked. It is then the next one to be linked. */
bool vector_graph_prefer(struct vector_graph *graph, uint32_t slot);
/* If a vector has a slot from this one on, most lower ones are free, and a new vector gets one. */
uint64_t vector_graph_slots_wanted(const struct vector_graph *graph);

/* The highest level; 0 without links. */
uint32_t vector_graph_top_level(const struct vector_graph *graph);
/* For a vector that is not unlinked. One that equals a node has only a link to an equal vector. */
uint32_t vector_graph_level(const struct vector_graph *graph, uint32_t slot);
/* Writes the slots of the vectors that it links to, and returns their number. */
uint32_t vector_graph_links(const struct vector_graph *graph, uint32_t slot, uint32_t level,
                            uint32_t slots[GRAPH_LIST_MAX]);

struct graph_report {
    uint64_t linked, unlinked; /* vectors; the unlinked ones wait for vector_graph_work() */
    uint64_t removed;          /* vectors that are still part of the graph */
    uint64_t changes;          /* the nodes that it has linked or swept since its creation */
    uint64_t memory;           /* with the store */
    uint64_t node_size;        /* the bytes that the graph adds to each vector */
};
struct graph_report vector_graph_report(const struct vector_graph *graph);

struct graph_search {
    const struct vector_probe *probe;
    uint32_t wanted, width; /* the width is the number of candidates, at least the wanted one */
    /* Called with the work done, and the bytes about to be allocated. False ends the search. */
    bool (*spend)(void *context, uint64_t units, uint64_t bytes);
    void *context;
};

/* The expected work of a search, or UINT64_MAX if the graph cannot be searched now. */
uint64_t vector_graph_search_units(const struct vector_graph *graph, uint32_t width);
/* Writes the wanted number of slots, the nearest first. Returns false if it was ended, or has found
 * too few. */
bool vector_graph_search(const struct vector_graph *graph, const struct graph_search *search,
                         uint32_t *slots) MUST_USE;

/* Walks all invariants: in tests. */
void vector_graph_check(const struct vector_graph *graph);
