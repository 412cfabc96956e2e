/* graph_selection.h: chooses the links of a node among candidates, in steps.
 *
 * The nearest candidates come first. One is *covered*, and not chosen, if it is nearer to a chosen
 * one than to the node. So the links point in different directions. */
#pragma once

#include "storages/search/vector/vector_graph_internal.h"

enum { SELECTION_CANDIDATES_MAX = GRAPH_BUILD_WIDTH_MAX };

struct selection {
    neighbor candidates[SELECTION_CANDIDATES_MAX]; /* sorted by the caller */
    uint32_t candidate_count;
    uint32_t chosen[GRAPH_LIST_MAX]; /* may begin with links that the node keeps anyway */
    uint32_t chosen_count, wanted;
    uint32_t examined, covered_count; /* the covered ones are moved to the first candidates */
};

static inline void selection_begin(struct selection *selection, uint32_t candidate_count,
                                   uint32_t wanted) {
    selection->candidate_count = candidate_count;
    selection->wanted = wanted;
    selection->chosen_count = selection->examined = selection->covered_count = 0;
}

static inline bool selection_is_done(const struct selection *selection) {
    return selection->examined == selection->candidate_count ||
           selection->chosen_count >= selection->wanted;
}

/* When it is done: adds the nearest covered candidates until the wanted number is chosen. */
static inline void selection_fill_up(struct selection *selection) {
    for (uint32_t i = 0;
         i < selection->covered_count && selection->chosen_count < selection->wanted; i++)
        selection->chosen[selection->chosen_count++] = neighbor_slot(selection->candidates[i]);
}

/* Examines one candidate, and returns the units spent. */
static inline uint64_t selection_step(struct selection *selection,
                                      const struct vector_graph *graph) {
    neighbor candidate = selection->candidates[selection->examined++];
    struct vector_probe probe = node_probe(graph, neighbor_slot(candidate));
    uint32_t at = 0;
    while (at < selection->chosen_count &&
           neighbor_distance(graph_measure(graph, &probe, selection->chosen[at])) >=
               neighbor_distance(candidate))
        at++;
    if (at == selection->chosen_count)
        selection->chosen[selection->chosen_count++] = neighbor_slot(candidate);
    else
        selection->candidates[selection->covered_count++] = candidate;
    return (at + 1) * graph->distance_units;
}
