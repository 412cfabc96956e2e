/* expression.h: parses and evaluates the FILTER of an index, such as `@n > 1 && exists(@t)`.
 *
 * The apply evaluates these, so their results are equal on all nodes and their work is counted.
 * The syntax, the results and the costs can change only with a new feature level. FT.AGGREGATE
 * adds to the language with an extension (expression_internal.h), which a FILTER never has. */
#pragma once

#include "base/number.h"
#include "storages/json/json_budget.h"
#include "storages/search/schema/text_space.h"

enum {
    EXPRESSION_SIZE_MAX = 64 << 10,
    EXPRESSION_DEPTH_MAX = 64, /* of parentheses, calls, `^` and unary operators */
    EXPRESSION_ARGUMENTS_MAX = 32,
    EXPRESSION_BUILT_MAX = 1 << 20, /* bytes of all strings that one evaluation builds */
};

struct expression;

/* Returns NULL after appending the error reply's text. Its time and memory are proportional to the
 * text, which it does not borrow. */
struct expression *expression_parse(struct bytes text, struct buffer *error);
void expression_destroy(struct expression *expression); /* NULL is allowed. */

/* An undefined value comes from an absent property or an unsuitable operand. Whatever is computed
 * from it is undefined too, unless the result does not depend on it, as in `1 || @absent`. */
enum expression_kind {
    EXPRESSION_UNDEFINED,
    EXPRESSION_NULL,
    EXPRESSION_NUMBER,
    EXPRESSION_STRING,
    EXPRESSION_LIST, /* only with an extension; its items are numbers and strings */
};

struct expression_value {
    enum expression_kind kind;
    union {
        const char *problem; /* a constant */
        double number;
        struct bytes text; /* its `data` is not NULL */
        struct {
            const struct expression_value *items;
            size_t count;
        } list;
    };
};

struct expression_context {
    /* Gets a name without its `@`, and spends its own work. A string must outlive the evaluation.
     */
    struct expression_value (*property)(struct expression_context *context, struct bytes name);
    struct json_budget *budget;
    struct text_space *space; /* for the strings that functions build */
    /* Whether a string of this size may be built there. May be NULL. */
    bool (*reserve)(struct expression_context *context, size_t size);
    bool builds_any_size; /* only `reserve` limits those strings, not EXPRESSION_BUILT_MAX */
    size_t built_size;    /* private */
};

/* A string borrows from the expression, a property or the space. The result is void if the budget
 * is exhausted. */
struct expression_value expression_evaluate(const struct expression *expression,
                                            struct expression_context *context);

/* True for a string or list that is not empty, and for a number other than 0 and NaN. */
bool expression_is_true(struct expression_value value);

static inline struct expression_value expression_undefined(const char *problem) {
    return (struct expression_value){EXPRESSION_UNDEFINED, .problem = problem};
}

static inline struct expression_value expression_number(double number) {
    return (struct expression_value){EXPRESSION_NUMBER, .number = number};
}

static inline struct expression_value expression_string(struct bytes text) {
    return (struct expression_value){EXPRESSION_STRING, .text = text};
}

/* The `problem` of a time before 1970 or after 9999, and that of a null operand. */
extern const char expression_time_out_of_range[], expression_null_operand[];

/* Prints an integer in full, and another number with 12 digits. Returns the size. */
size_t expression_print_number(char text[static NUMBER_DOUBLE_TEXT_MAX], double number);

/* Parses a string that is used as a number, here or in a NUMERIC field, and spends the work. */
bool expression_parse_number(struct json_budget *budget, struct bytes text, double *number);
