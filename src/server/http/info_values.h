/* info_values.h: INFO's text as names and values.
 *
 * The metrics and the status page take their numbers from INFO's text, so they cannot disagree with
 * it, and fields that INFO prints as whole lines need no second implementation. Some fields contain
 * keys or file names: never copy a value to HTTP unless it is a number or its field is known to be
 * safe. */
#pragma once

#include "base/buffer.h"

struct info_value {
    struct bytes name, value;
};

/* A zeroed struct is empty. The values point into the parsed text. */
struct info_values {
    struct info_value *at;
    size_t count, capacity;
};

/* Replaces the contents with the `name:value` lines of `text`. */
void info_values_parse(struct info_values *values, struct bytes text);
void info_values_clear(struct info_values *values);

/* Empty if there is no such field. */
struct bytes info_values_text(const struct info_values *values, const char *name);
/* 0 if there is no such field, or it is not an unsigned integer. */
uint64_t info_values_number(const struct info_values *values, const char *name);

/* The part of a value such as `keys=3,expires=1` that has this key. Empty if there is none. */
struct bytes info_value_part(struct bytes value, const char *key);
/* Whether the text is a plain decimal number, such as -1 or 0.25. */
bool info_value_is_number(struct bytes text);
