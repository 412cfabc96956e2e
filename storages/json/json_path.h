/* json_path.h: parses a path into a tree that json_select.h evaluates.
 *
 * A JSONPath is `$`, or begins with `$.` or `$[`. Any other path is a legacy path, which is read as
 * if `$` or `$.` stood before it. The syntax is that of RFC 9535, with what RedisJSON accepts
 * beyond it: more characters in unquoted names, `.[`, the operator `=~`, literals as tests, and
 * comparisons of queries that have several results. */
#pragma once

#include "base/buffer.h"

enum { JSON_PATH_SIZE_MAX = 1 << 20 };

/* Each comment says what the node's children are. */
enum json_path_kind {
    PATH_SEGMENT,     /* selectors */
    PATH_DESCENDANTS, /* the same, for `..` */

    /* Selectors. */
    PATH_NAME,
    PATH_WILDCARD,
    PATH_INDEX,
    PATH_SLICE,
    PATH_FILTER, /* one test */

    /* Tests. An operand is one too: it holds if it has a value. */
    PATH_OR,    /* tests */
    PATH_AND,   /* tests */
    PATH_NOT,   /* one test */
    PATH_EQUAL, /* this and the following: two operands */
    PATH_LESS,
    PATH_AT_MOST,
    PATH_GREATER,
    PATH_AT_LEAST,
    PATH_SEARCH, /* `=~` and search() */
    PATH_MATCH,

    /* Operands. */
    PATH_LITERAL,
    PATH_RELATIVE, /* segments after `@` */
    PATH_ABSOLUTE, /* segments after `$` */
    PATH_LENGTH,   /* this and the following: one operand */
    PATH_COUNT,
    PATH_VALUE,
};

/* A bound of a slice that was left out. Other numbers are clamped to half of this range. */
#define PATH_NO_BOUND INT32_MIN

struct json_path_node {
    uint8_t kind; /* enum json_path_kind */
    /* Of a query: it has only names and indexes, so it has at most one result. */
    bool is_singular;
    uint32_t first, next; /* its first child and its next sibling, as ids; 0: none */
    union {
        struct {
            uint32_t at, size;
        } text; /* of a name or literal: canonical JSON in `texts` */
        struct {
            int32_t start, end, step; /* an index has only `start` */
        } range;
        uint32_t memo; /* of an absolute query or a pattern's test: a number below memo_count */
    };
};

struct json_path { /* zeroed: the root */
    struct buffer nodes, texts;
    uint32_t first; /* segment */
    uint32_t memo_count;
    bool has_several; /* it may have more than one result */
};

struct json_path_error {
    const char *problem;
    size_t position;
};

static inline bool json_path_is_legacy(struct bytes text) {
    if (text.size == 0 || text.data[0] != '$') return true;
    return text.size > 1 && text.data[1] != '.' && text.data[1] != '[';
}

/* Replaces the contents of `path`. Its time and memory are proportional to the text. */
bool json_path_parse(struct json_path *path, struct bytes text,
                     struct json_path_error *error) MUST_USE;
void json_path_clear(struct json_path *path);

/* True if the text surely has at most one result, without parsing it. */
bool json_path_looks_singular(struct bytes text);

static inline const struct json_path_node *json_path_node(const struct json_path *path,
                                                          uint32_t id) {
    return (const struct json_path_node *)(const void *)path->nodes.data + (id - 1);
}

static inline struct bytes json_path_text(const struct json_path *path,
                                          const struct json_path_node *node) {
    return bytes_of(path->texts.data + node->text.at, node->text.size);
}

/* Removes the last segment of a path that has one result and is not the root. Returns the name of
 * that segment as a canonical string, or nothing if it is an index. */
struct bytes json_path_take_last(struct json_path *path);
