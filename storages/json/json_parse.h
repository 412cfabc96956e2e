/* json_parse.h: validates JSON text (RFC 8259), and converts it to canonical text (json_text.h).
 *
 * If an object repeats a name, the last value takes the place of the first. */
#pragma once

#include "base/buffer.h"
#include "storages/json/json_number.h"

struct json_parse_options {
    size_t size_max;    /* of the canonical text; at most JSON_SIZE_MAX */
    uint64_t hash_seed; /* affects only the time that it takes */
    size_t buffer_max;  /* of `out` with room for the rest of the input; 0: no limit */
};

enum json_parse_status { JSON_PARSED, JSON_MALFORMED, JSON_NOT_UTF8, JSON_TOO_LARGE, JSON_NO_ROOM };

struct json_parsed {
    enum json_parse_status status;
    uint32_t depth;      /* of nested arrays and objects; 0 for any other value */
    uint64_t work;       /* in the units of keyspace/work.h, also after an error */
    const char *problem; /* JSON_MALFORMED: what is wrong at this byte of the text */
    size_t position;
};

/* Appends the canonical text to `out`, or nothing after an error. */
struct json_parsed json_parse(struct bytes text, struct json_parse_options options,
                              struct buffer *out) MUST_USE;

/* Appends canonical text in which each array that holds only numbers holds them rounded to this
 * width. That is at most JSON_NARROW_GROWTH times as long. False if a number does not fit. */
enum { JSON_NARROW_GROWTH = 3 };
bool json_narrow_arrays(struct bytes canonical, enum json_float_width width,
                        struct buffer *out) MUST_USE;
