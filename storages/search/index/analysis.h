/* analysis.h: one key, read and split into terms, before an index is changed.
 *
 * A document may have any size. The temporary memory grows with it, so the host is asked for it. */
#pragma once

#include "storages/search/index/index.h"

/* The values of one NUMERIC, GEO or VECTOR field. */
struct analysis_run {
    const struct document_value *values;
    uint32_t count;
};

/* Zeroed: empty. It can be reused, and borrows from the key until that changes. */
struct analysis {
    struct json_budget budget; /* private; first, for its callback */
    struct document document;
    enum document_status status; /* DOCUMENT_EXHAUSTED: the host has refused the memory */
    uint64_t refused_bytes;      /* with that status */
    const char *problem;         /* with DOCUMENT_INVALID */
    uint32_t problem_field;      /* likewise */
    int64_t expiry_ms[2];        /* when the key must be read again */
    uint64_t units;              /* the work of both steps */

    /* With DOCUMENT_VALID. Equal fingerprints mean equal terms, and runs of equal lengths. */
    uint64_t fingerprint;
    uint64_t value_bytes;
    uint32_t vector_count;
    struct buffer runs; /* of struct analysis_run: numbers and positions, and then vectors */

    /* Set by analysis_find_terms(). */
    uint32_t length, top_frequency, term_count;

    /* Private. */
    struct search_host *host;
    uint64_t value_count, permitted_bytes;
    uint32_t position;
    struct buffer terms, slots, texts, occurrences, scratch;
};

/* Whether the item has the type that the schema indexes. It may be NULL. */
bool analysis_has_type(const struct schema *schema, const struct item *item);

/* The first step, which takes no time for each word. The item may be NULL. */
void analysis_read(struct analysis *analysis, const struct search_index *index,
                   const struct storages *storages, const struct item *item);
/* The second step, which finds the terms of a valid document. It may exhaust the memory too. */
void analysis_find_terms(struct analysis *analysis, const struct search_index *index);

/* Whether an index stores anything about the key. */
bool analysis_is_stored(const struct analysis *analysis);

struct analysis_term {
    uint32_t dictionary;
    struct bytes text;
};
/* No two terms are equal. */
struct analysis_term analysis_term(const struct analysis *analysis, uint32_t number);
/* For postings_add(). They are valid until the next call. */
struct bytes analysis_occurrences(struct analysis *analysis, uint32_t number);

/* About the most that the document adds to an index, without the key's name. */
uint64_t analysis_growth(const struct analysis *analysis, const struct search_index *index);

/* Frees the memory that an unusually large document has left. */
void analysis_trim(struct analysis *analysis);
void analysis_clear(struct analysis *analysis);
