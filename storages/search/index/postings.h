/* postings.h: a term and the compressed list of its documents. index.h has the functions that read.
 *
 * The address of a list never changes. Functions that allocate or free update `*memory`. */
#pragma once

#include "storages/search/index/index.h"

/* Creates an empty list. */
struct postings *postings_create(uint32_t dictionary, struct bytes term, uint64_t *memory);
/* Frees up to *budget blocks and subtracts their number. Returns true when the list is gone. */
bool postings_destroy_some(struct postings *postings, uint64_t *budget, uint64_t *memory);

uint32_t postings_dictionary(const struct postings *postings);
struct bytes postings_term(const struct postings *postings);

/* Call with each stage in turn, some work apart, before changing the list. */
enum { POSTINGS_PREFETCH_STAGES = 3 };
void postings_prefetch(const struct postings *postings, unsigned stage);

/* Appends an occurrence to the encoded ones of a document. `previous` is zero for the first. */
void postings_encode(struct occurrence previous, struct occurrence occurrence, struct buffer *out);

/* The document is greater than all in the list. Words and stems have occurrences; no others do. */
void postings_add(struct postings *postings, document_id document, struct bytes occurrences,
                  uint64_t *memory);
/* The document is in the list. This rewrites at most two blocks. */
void postings_remove(struct postings *postings, document_id document, uint64_t *memory);

/* Returns the list's memory. */
uint64_t postings_check(const struct postings *postings);
