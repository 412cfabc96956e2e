/* bm25.c: see bm25.h. */
#include "storages/search/query/bm25.h"

#include "storages/filter/logarithm.h"

enum { COST_OF_LOGARITHM = 300 };

/* The recorded scores show that k1 has single precision. */
static const float k1 = 1.2f;
static const double b = 0.75, ln_2 = 0.6931471805599453;

void bm25_init(struct bm25 *bm25, const struct search_index *index) {
    *bm25 = (struct bm25){.document_count = index_document_count(index)};
    if (bm25->document_count > 0)
        bm25->average_length = (double)index_total_length(index) / (double)bm25->document_count;
}

double bm25_idf(struct bm25 *bm25, const struct postings *postings, struct search_guard *guard) {
    uint64_t count = postings_count(postings);
    CHECK(count > 0 && count <= bm25->document_count);
    size_t slot = count % BM25_CACHED_IDFS;
    if (bm25->cache[slot].count != count) {
        (void)guard_spend(guard, COST_OF_LOGARITHM);
        /* ln(1 + (N - n + 0.5) / (n + 0.5)) is -ln((n + 0.5) / (N + 1)). */
        double share = ((double)count + 0.5) / ((double)bm25->document_count + 1);
        bm25->cache[slot].count = count;
        bm25->cache[slot].idf =
            share <= 0.5 ? negative_logarithm(share) : negative_logarithm(share / 2) - ln_2;
    }
    return bm25->cache[slot].idf;
}

void bm25_select(struct bm25 *bm25, uint32_t length) {
    /* In an index without words, every document has the average length. */
    double stretch = bm25->average_length > 0 ? b * length / bm25->average_length : b;
    bm25->damping = (double)k1 * (1 - b + stretch);
}

double bm25_score(const struct bm25 *bm25, double idf, uint32_t frequency) {
    return idf * frequency * (double)(k1 + 1) / (frequency + bm25->damping);
}
