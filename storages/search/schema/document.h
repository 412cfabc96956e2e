/* document.h: the values that a schema takes from a hash or a JSON key.
 *
 * FT.DROPINDEX DD uses this in the apply. So the status and the counted work are equal on all
 * nodes, and depend on neither libm nor Unicode tables. */
#pragma once

#include "storages/json/json_budget.h"
#include "storages/search/schema/schema.h"
#include "storages/search/schema/text_space.h"

struct item;
struct storages;

struct geo_position {
    double longitude, latitude;
};

struct document_value {
    uint32_t field; /* its position in the schema */
    union {
        struct bytes text;   /* TEXT and TAG: neither split nor folded */
        double number;       /* NUMERIC; never NaN */
        struct bytes vector; /* VECTOR: vector_size() bytes, at any alignment */
        struct geo_position position;
    };
};

enum document_status {
    DOCUMENT_FOREIGN, /* another type or prefix, FILTER excludes it, it is skipped, or due */
    DOCUMENT_INVALID, /* a value does not fit its field, or the key exceeds its own limits */
    DOCUMENT_VALID,
    DOCUMENT_EXHAUSTED, /* the budget has run out */
};

/* The problem of a key that exceeds its own limits. */
extern const char document_too_costly[];

/* Zeroed: empty. It can be reused, and borrows from the key until that changes. */
struct document {
    /* With DOCUMENT_VALID, in the order of the fields. A field of a JSON key may have several
     * values. */
    const struct document_value *values;
    uint32_t value_count;
    /* The fields that `ismissing` matches, as bits. A present field may still have no value. */
    uint64_t missing[SCHEMA_FIELDS_MAX / 64];
    enum language language;
    float score;

    const char *problem;    /* with DOCUMENT_INVALID; a constant */
    uint32_t problem_field; /* likewise */

    /* With any status: the earliest expiry after `now_ms` of the key, or of a field that was read,
     * in log time and in wall time; INT64_MAX if there is none. The status may change then. */
    int64_t span_ms, date_ms;

    /* The remaining members are private. */
    struct buffer value_space, scratch;
    struct text_space text_space;
};

/* The key and its fields count as absent if they are due at this log time. Changes nothing. The
 * work and memory for one key are limited in proportion to its size, even if the budget is not. */
enum document_status document_read(struct document *document, const struct schema *schema,
                                   const struct storages *storages, const struct item *item,
                                   int64_t now_ms, struct json_budget *budget);
void document_clear(struct document *document);

/* A GEO value: the longitude and the latitude, separated by a comma or a space. */
bool document_parse_position(struct json_budget *budget, struct bytes text,
                             struct geo_position *position);
