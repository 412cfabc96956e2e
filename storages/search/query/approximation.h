/* approximation.h: asks a field's graph for near documents, while that is cheaper than a scan.
 *
 * The graph differs between nodes, and so may these documents. Their distances are computed as for
 * any other document. */
#pragma once

#include "storages/search/query/distances.h"

struct approximation {
    struct evaluation *evaluation;
    struct distance *distance;
    document_id *documents; /* of the last search: in rising order, each once */
    size_t count;

    /* The remaining members are private. */
    const struct vector_graph *graph;
    uint64_t units_left, reserved_bytes;
    struct buffer slots, space;
};

/* A scan would compare the vectors of so many documents. */
struct approximation approximation_begin(struct distance *distance, struct evaluation *evaluation,
                                         uint64_t scanned_documents);
void approximation_clear(struct approximation *approximation);
/* Finds the documents of so many nearest vectors. Returns false if the caller has to scan. */
bool approximation_search(struct approximation *approximation, double wanted) MUST_USE;

/* For a range that would be tested at so many documents: fills an empty buffer with rising
 * documents, among which are probably all matches. Returns false if the caller has to test all. */
bool approximate_range(struct distance *range, struct evaluation *evaluation, uint64_t tests,
                       struct buffer *documents) MUST_USE;
