/* values.h: the order and the encoding of the values in a pipeline, which are those of expressions.
 *
 * An undefined value is *absent*: the row lacks that property. */
#pragma once

#include "storages/search/query/evaluation.h"
#include "storages/search/schema/expression.h"

extern const char value_absence[]; /* the `problem` of an absent value */

static inline struct expression_value value_absent(void) {
    return expression_undefined(value_absence);
}

static inline struct expression_value value_null(void) {
    return (struct expression_value){.kind = EXPRESSION_NULL};
}

static inline struct expression_value value_list(const struct expression_value *items,
                                                 size_t count) {
    return (struct expression_value){EXPRESSION_LIST, .list = {items, count}};
}

/* The items of a list; a number or string as one item; no item for anything else. */
static inline struct expression_value value_items(const struct expression_value *value) {
    if (value->kind == EXPRESSION_LIST) return *value;
    return value_list(value, value->kind > EXPRESSION_NULL);
}

/* Converts a number, or a string that is one. */
bool value_as_number(struct search_guard *guard, struct expression_value value,
                     double *number) MUST_USE;

/* Negative if `a` comes first. The rising order is null, numbers, strings by their bytes, and
 * lists. NaN and then absent values come last in both directions. */
int value_compare(struct search_guard *guard, const struct expression_value *a,
                  const struct expression_value *b, bool is_descending);
/* If two of these differ, they are in the order of the values. It leaves out the first `skipped`
 * bytes of a string, which all strings must have in common. */
uint64_t value_abbreviate(const struct expression_value *value, size_t skipped, bool is_descending);

/* The numbers other than NaN as integers in the same order, and back. */
uint64_t value_order_of_number(double number);
double value_number_of_order(uint64_t order);

/* Appends a number, a string or null. Equal values give equal bytes, and so do all NaNs. */
bool value_encode(struct evaluation *evaluation, const struct expression_value *value,
                  struct buffer *out) MUST_USE;
/* Takes a value from the front of such bytes, and borrows from them. */
struct expression_value value_decode(struct bytes *rest);
