/* json_reply.h: writes JSON values into a command's reply, as text or as RESP values.
 *
 * Each function counts the same work whether or not the reply is discarded. */
#pragma once

#include "storages/json/json_call.h"

/* The options of JSON.GET. */
struct json_layout {
    struct bytes indent, newline, space;
};

/* Text that consists of several parts. */
struct json_source {
    void (*read)(const struct json_source *source, struct json_reader *reader);
    uint64_t size;
};

/* One bulk string. `layout` may be NULL. */
bool json_reply_source(struct json_call *json, const struct json_source *source,
                       const struct json_layout *layout) MUST_USE;
bool json_reply_text(struct json_call *json, struct json_value value) MUST_USE;
/* The same without counting work. */
void json_reply_whole(struct reply *reply, struct json_value value);

/* The matches as a JSON array. */
uint64_t json_matches_size(const struct json_match *matches, uint32_t count);
void json_read_matches(const struct json_match *matches, uint32_t count,
                       struct json_reader *reader);

enum json_format {
    JSON_FORMAT_STRING,  /* as text */
    JSON_FORMAT_EXPAND1, /* numbers, booleans and null as RESP3 values, and the others as text */
    JSON_FORMAT_EXPAND,  /* as RESP3 values */
    JSON_FORMAT_RESP,    /* as JSON.RESP has it */
};

/* The argument of FORMAT. STRINGS is accepted only if `takes_strings`. */
bool json_parse_format(struct json_call *json, uint32_t at, bool takes_strings,
                       enum json_format *format) MUST_USE;
bool json_reply_value(struct json_call *json, struct json_value value,
                      enum json_format format) MUST_USE;
/* A canonical number, as an integer or a double. */
void json_reply_number(struct reply *reply, struct bytes number);
/* The contents of a string. */
bool json_reply_string(struct json_call *json, struct json_value string) MUST_USE;
