/* bm25.h: the scorer BM25STD. It uses only live documents and exact operations, so all nodes get
 * the same bits. */
#pragma once

#include "storages/search/index/index.h"

enum { BM25_CACHED_IDFS = 16 };

struct bm25 {
    uint64_t document_count;
    double average_length;
    double damping; /* of the selected document */
    /* A logarithm takes long, and most terms of a pattern are in equally few documents. */
    struct {
        uint64_t count;
        double idf;
    } cache[BM25_CACHED_IDFS];
};

void bm25_init(struct bm25 *bm25, const struct search_index *index);
/* The inverse document frequency of a term that has a document. It is positive. */
double bm25_idf(struct bm25 *bm25, const struct postings *postings, struct search_guard *guard);
/* Selects the document for bm25_score() by its length. */
void bm25_select(struct bm25 *bm25, uint32_t length);
double bm25_score(const struct bm25 *bm25, double idf, uint32_t frequency);
