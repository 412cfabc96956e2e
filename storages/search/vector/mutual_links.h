/* mutual_links.h: the links of a graph as Redis needs them, for the export of a vector set.
 *
 * Each link has its reverse, no link leads to a removed vector, and level 0 connects all vectors.
 * The result is a copy. The graph must have no work left. */
#pragma once

#include "storages/search/vector/vector_graph.h"

/* A list has at most so many links more than the graph's lists of level 0. Redis takes cubic time
 * in their number to remove a vector. */
enum { MUTUAL_EXTRA_LINKS_MAX = 96 };

struct mutual_list {
    uint32_t *slots;
    uint32_t count, room;
};

struct mutual_links {
    uint32_t *first_lists; /* for each slot, and for the end: the index of its list of level 0 */
    struct mutual_list *lists;
    uint32_t *slots;
};

struct mutual_links mutual_links_create(const struct vector_graph *graph);
void mutual_links_clear(struct mutual_links *links);
/* About the most bytes that they take. */
uint64_t mutual_links_memory(const struct vector_graph *graph);

/* The lists of a vector, from level 0 on. */
static inline const struct mutual_list *mutual_links_of(const struct mutual_links *links,
                                                        uint32_t slot, uint32_t *levels) {
    *levels = links->first_lists[slot + 1] - links->first_lists[slot];
    return &links->lists[links->first_lists[slot]];
}
