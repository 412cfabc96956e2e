/* expression_internal.h: the tree of an expression, and the table of its functions. */
#pragma once

#include "storages/search/schema/expression.h"

enum expression_operator {
    OPERATOR_OR,
    OPERATOR_AND,
    OPERATOR_EQUAL,
    OPERATOR_UNEQUAL,
    OPERATOR_LESS,
    OPERATOR_AT_MOST,
    OPERATOR_GREATER,
    OPERATOR_AT_LEAST,
    OPERATOR_ADD,
    OPERATOR_SUBTRACT,
    OPERATOR_MULTIPLY,
    OPERATOR_DIVIDE,
    OPERATOR_REMAINDER,
    OPERATOR_POWER,
};

enum term_kind {
    TERM_NULL,
    TERM_NUMBER,
    TERM_STRING,
    TERM_PROPERTY,
    TERM_NOT,   /* one child */
    TERM_MINUS, /* one child */
    TERM_CHAIN, /* children that are combined from left to right, so `a || b || c` is flat */
    TERM_CALL,  /* the arguments */
};

/* Its arguments have the kinds that the row asks for. */
struct expression_call {
    struct expression_context *context;
    const struct expression_value *args;
    uint32_t count;
};

struct expression_function {
    const char *name;
    /* A letter for each argument: `n` converts it to a number, `s` to a string, `t` to a Unix time,
     * and `?` passes it on even if it is undefined. A final `*` allows any number of strings. */
    const char *arguments;
    /* NULL if only FT.AGGREGATE has the function, in its extension. */
    struct expression_value (*run)(const struct expression_call *call);
    uint8_t optional_count; /* of the last arguments */
};

/* Further functions, and parameters: `$name` stands for a string. */
struct expression_extension {
    const struct expression_function *functions;
    size_t function_count;
    /* Returns false if there is none of this name. */
    bool (*parameter)(struct expression_extension *extension, struct bytes name,
                      struct bytes *value);
};

/* expression_parse() with an extension, which may be NULL. */
struct expression *expression_parse_extended(struct bytes text,
                                             struct expression_extension *extension,
                                             struct buffer *error);

struct term {
    enum term_kind kind;
    enum expression_operator joined_by; /* in a chain, after its first child */
    uint32_t first, next;               /* its first child and its next sibling, as ids; 0: none */
    union {
        double number;
        struct {
            uint32_t at, size;
        } text; /* of a string or property, in `texts` */
        const struct expression_function *function;
    };
};

struct expression {
    struct buffer terms, texts;
    uint32_t root;
};

static inline struct term *expression_term(const struct expression *expression, uint32_t id) {
    return (struct term *)(void *)expression->terms.data + (id - 1);
}

/* Ids run from 1 to this count. Properties have them in the order of the text. */
static inline uint32_t expression_term_count(const struct expression *expression) {
    return (uint32_t)(expression->terms.size / sizeof(struct term));
}

static inline struct bytes expression_text_of(const struct expression *expression,
                                              const struct term *term) {
    return bytes_of(expression->texts.data + term->text.at, term->text.size);
}

/* --- expression_functions.c ------------------------------------------------------------------- */

/* Ignores case. NULL if the name is unknown. The extension may be NULL. */
const struct expression_function *
expression_find_function(struct bytes name, const struct expression_extension *extension);
bool expression_function_takes(const struct expression_function *function, uint32_t count);
/* Converts the arguments in place. */
struct expression_value expression_call(struct expression_context *context,
                                        const struct expression_function *function,
                                        struct expression_value *args, uint32_t count);

/* A number, or an undefined value. */
struct expression_value expression_as_number(struct expression_context *context,
                                             struct expression_value value);

enum { SECONDS_PER_DAY = 86400 };
struct calendar_date {
    int year;
    int month, day_of_month, day_of_year; /* from 0 */
};
/* Both count days since 1970. The first takes a day from 1970 to 9999, the second a year from 1. */
struct calendar_date calendar_date_of(int days);
int calendar_days_before(int year, int month);
