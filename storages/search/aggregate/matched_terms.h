/* matched_terms.h: the words and tags of a query that a document contains. */
#pragma once

#include "storages/search/aggregate/rows.h"

enum { MATCHED_TERMS_MAX = 100 };

struct matched_terms { /* Set the first two members, and zero the others. */
    struct evaluation *evaluation;
    const struct search_request *request;

    bool is_listed;
    struct buffer candidates;
};

/* A list of at most `most` strings in the query's order, or null if there is none. It leaves out
 * negated terms, and has the terms that a pattern has matched. */
struct expression_value matched_terms_of(struct matched_terms *terms, struct row_reader *reader,
                                         document_id document, size_t most);
void matched_terms_clear(struct matched_terms *terms);
