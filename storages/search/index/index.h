/* index.h: reads the contents of one search index.
 *
 * A document is one version of a key's terms. Its number depends on the node's history, so it must
 * not affect a reply. Numbers start at 1 and may be sparse. No function here returns a document
 * that was deleted, and all pointers are valid until the node next indexes. */
#pragma once

#include "storages/search/index/guard.h"
#include "storages/search/index/synonym_map.h"
#include "storages/search/index/text.h"
#include "storages/search/index/tree.h"
#include "storages/search/schema/document.h"
#include "storages/search/vector/vector_graph.h"

struct search_index;
struct postings; /* the documents that have one term */

typedef uint64_t document_id;
#define DOCUMENT_END UINT64_MAX

enum index_state {
    INDEX_SCANNING,
    INDEX_READY, /* it may still have a backlog */
    INDEX_OUT_OF_MEMORY,
    INDEX_DISABLED,
};

/* --- documents -------------------------------------------------------------------------------- */

uint64_t index_document_count(const struct search_index *index);
uint64_t index_total_length(const struct search_index *index); /* see struct document_measures */
/* The keys that are excluded now, because of their value in this field. */
uint64_t index_invalid_keys(const struct search_index *index, uint32_t field);
/* The first document from `from` on, or DOCUMENT_END. */
document_id index_seek_document(const struct search_index *index, document_id from);
document_id index_find_key(const struct search_index *index, struct bytes key); /* or the end */

/* Speeds up the functions below for up to TREE_PREFETCH_MAX documents that are far apart. */
void index_prefetch(const struct search_index *index, const document_id *documents, uint32_t count);
struct bytes index_key(const struct search_index *index, document_id document);

struct document_measures {
    float score;
    uint32_t length;        /* its words, each counted with the weight of its field */
    uint32_t top_frequency; /* the highest of its words and stems: see struct postings_cursor */
};
struct document_measures index_measures(const struct search_index *index, document_id document);

/* --- terms ------------------------------------------------------------------------------------ */

/* A dictionary is the position of a TAG field, or one of these, which all TEXT fields share. A stem
 * is listed only where it differs from its word. */
enum { DICTIONARY_WORDS = SCHEMA_FIELDS_MAX, DICTIONARY_STEMS };

/* Both return NULL if no document matches. With SCHEMA_INDEXEMPTY, an empty value
 * is the empty term. */
const struct postings *index_find_term(const struct search_index *index, uint32_t dictionary,
                                       struct bytes term);
const struct postings *index_find_missing(const struct search_index *index, uint32_t field);

struct term_visitor {
    /* Returns false to end the walk. */
    bool (*visit)(struct term_visitor *visitor, struct bytes term, const struct postings *postings);
};
/* Visits the terms with this prefix, in the order of their bytes. */
void index_walk_terms(const struct search_index *index, uint32_t dictionary, struct bytes prefix,
                      struct term_visitor *visitor);

/* The number of documents, in constant time. NULL is an empty list. */
uint64_t postings_count(const struct postings *postings);

struct postings_cursor {
    document_id document; /* 0 before the first seek */
    /* Of words and stems: the occurrences, each counted with the weight of its field, or a fifth of
     * it for a stem; and the fields that have one. */
    uint32_t frequency;
    text_mask fields;
    /* The remaining members are private. */
    const uint32_t *weights;
    const struct postings *postings;
    struct tree_position block;
    document_id last_in_block;
    const uint8_t *occurrences, *at; /* in the block; `at` is the next document */
};

/* `postings` may be NULL. A cursor owns no memory, and may be copied. */
void postings_open(struct postings_cursor *cursor, const struct search_index *index,
                   const struct postings *postings);
/* Moves to the first document from `from` on, and returns it. It never moves back. Returns
 * DOCUMENT_END at the end, or if the guard stops it. */
document_id postings_seek(struct postings_cursor *cursor, document_id from,
                          struct search_guard *guard);

/* Positions count the words of a document without its stop words, in the order of the fields. They
 * leave a gap between the values of one field, but not between fields. */
enum { POSITION_GAP = 100 };
struct occurrence {
    uint32_t position;
    uint32_t text_number; /* of the field */
};
/* Appends the occurrences in the cursor's document, in rising order. */
void postings_occurrences(const struct postings_cursor *cursor, struct buffer *out);
/* At least their number, in constant time. */
static inline uint64_t postings_most_occurrences(const struct postings_cursor *cursor) {
    uint64_t size = cursor->occurrences == NULL ? 0 : (uint64_t)(cursor->at - cursor->occurrences);
    return size < cursor->frequency ? size : cursor->frequency;
}

/* --- numbers, positions and vectors ----------------------------------------------------------- */

struct number_range {
    double min, max; /* both included */
};

/* A document's values in a field. A NUMERIC value is one double. A GEO value is two: the latitude,
 * and then the longitude. */
struct doubles {
    const double *at;
    uint32_t count;
};
struct doubles index_doubles(const struct search_index *index, uint32_t field,
                             document_id document);

/* These look for a number, or a latitude, in the range. The estimate takes logarithmic time. The
 * documents are appended in rising order, each once, and their memory is reserved in the guard. */
uint64_t index_estimate_range(const struct search_index *index, uint32_t field,
                              struct number_range range);
void index_find_range(const struct search_index *index, uint32_t field, struct number_range range,
                      struct search_guard *guard, struct buffer *documents);

/* The owners in the store are documents. */
const struct vector_store *index_vectors(const struct search_index *index, uint32_t field);
/* NULL if the field has none. */
const struct vector_graph *index_graph(const struct search_index *index, uint32_t field);
/* Of the store and the graph. */
uint64_t index_vector_memory(const struct search_index *index, uint32_t field);
struct vector_slots {
    const uint32_t *at;
    uint32_t count;
};
struct vector_slots index_vector_slots(const struct search_index *index, uint32_t field,
                                       document_id document);

struct analyzer *index_analyzer(const struct search_index *index);
const struct synonym_map *index_synonyms(const struct search_index *index);
/* After FT.ALTER, the fields from this one on are incomplete until the scan has ended. */
uint32_t index_complete_fields(const struct search_index *index);

/* Whether a key is missing only because it exceeds the limits of document_read(). If so, *name is
 * one such key. */
bool index_omits_key(const struct search_index *index, struct bytes *name);
