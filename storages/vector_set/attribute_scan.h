/* attribute_scan.h: finds the top-level fields of JSON attributes in one pass, without recursion.
 *
 * As in Redis, this is no validation: the scan ends at the last wanted field, and checks the values
 * of other fields only as far as it must to find their ends. */
#pragma once

#include "base/buffer.h"

enum {
    ATTRIBUTE_NUMBER_SIZE_MAX = 255,
    /* The work of one match: about a second, and enough to pass over a string of 512 MB. */
    ATTRIBUTE_FILTER_UNITS_MAX = 1 << 29,
    /* The total size of the strings with backslashes that one match holds at the same time. */
    ATTRIBUTE_FILTER_ESCAPED_MAX = 16 << 20,
};

struct attribute_value {
    enum {
        ATTRIBUTE_MISSING,
        ATTRIBUTE_NULL,
        ATTRIBUTE_NUMBER, /* also true and false */
        ATTRIBUTE_STRING,
        ATTRIBUTE_ARRAY, /* of the attributes; `text` is its valid JSON */
        ATTRIBUTE_TUPLE, /* of the expression */
    } kind;
    bool is_unconverted; /* a string whose `number` has not been computed */
    double number;       /* 0 for a kind that has no numeric value */
    union {
        struct bytes text;
        struct {
            uint32_t first, count;     /* in the constants of the filter */
            struct tuple_index *index; /* or NULL */
        } tuple;
    };
};

/* The state of one match. */
struct attribute_scan {
    uint64_t units;
    const char *error;                                   /* set when a limit is exceeded */
    size_t attributes_size;                              /* limits the memory for `unescaped` */
    struct buffer unescaped;                             /* does not move while it holds a string */
    bool (*may_allocate)(void *context, uint64_t bytes); /* or NULL */
    void *context;
};

/* False if the match must stop. */
bool attribute_spend(struct attribute_scan *scan, uint64_t units);

/* Reads what strtod() reads, up to the end of the text or a zero byte. False if that is no number
 * or is too long; then *number is untouched. */
bool attribute_parse_number(struct bytes text, double *number);

/* Distinct names, in the order of attribute_compare_names(). */
struct attribute_names {
    struct bytes *at;
    size_t count;
};
int attribute_compare_names(const void *a, const void *b); /* of two struct bytes */
/* The position of the name, or names.count. */
size_t attribute_find_name(struct attribute_names names, struct bytes name);

/* Begins a match, and reads the first field of each name into `values`. False if one is missing,
 * malformed or an object. The values are valid until the next match. */
bool attribute_scan_fields(struct attribute_scan *scan, struct bytes attributes,
                           struct attribute_names names, struct attribute_value *values);

/* Takes the next element from *rest, which is at first the text of an array. False at the end. A
 * string may be appended to scan->unescaped, which the caller can truncate afterwards. */
bool attribute_scan_element(struct attribute_scan *scan, struct bytes *rest,
                            struct attribute_value *element);
