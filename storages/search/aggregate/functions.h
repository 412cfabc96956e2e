/* functions.h: the functions that APPLY and FILTER have beyond those of an index's FILTER.
 *
 * They never run in the apply, so they may use Unicode tables, and can change in any release. */
#pragma once

#include "storages/search/aggregate/matched_terms.h"
#include "storages/search/schema/expression_internal.h"

/* An expression with these functions needs this context. */
struct function_context {
    struct expression_context context;
    struct row_reader *reader;
    struct matched_terms *terms;
    struct row *row;
};

/* The caller sets `parameter`. */
struct expression_extension functions_extension(void);
