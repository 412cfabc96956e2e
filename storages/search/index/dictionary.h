/* dictionary.h: the ordered terms of an index. index.h has the functions that read.
 *
 * A term exists exactly as long as a document has it. */
#pragma once

#include "storages/search/index/index.h"

/* Returns the term's list. If that is new, the caller must add a document to it. */
struct postings *dictionary_open(struct search_index *index, uint32_t dictionary,
                                 struct bytes term);
/* Removes the document from the list. Returns true if that has freed the term. */
bool dictionary_remove(struct search_index *index, struct postings *postings, document_id document);

/* Frees up to *budget terms and blocks, and subtracts their number. Returns true at the end. */
bool dictionary_destroy_some(struct tree *terms, uint64_t *budget, uint64_t *memory);
