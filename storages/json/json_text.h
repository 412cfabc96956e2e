/* json_text.h: scans canonical JSON text, and converts strings to and from it.
 *
 * Canonical text is what JSON.GET returns. It has no white space, no repeated name in an object and
 * canonical numbers (json_number.h). Its strings are valid UTF-8, and escape only quotes,
 * backslashes and control characters. Equal strings therefore have equal texts.
 *
 * An *item* is an element of an array, or a member of an object with its name. A *list* is a number
 * of items with commas between them. The functions here trust their input. */
#pragma once

#include "base/buffer.h"

enum {
    JSON_DEPTH_MAX = 127,    /* of nested arrays and objects */
    JSON_SIZE_MAX = 1 << 30, /* bytes of a document */
    JSON_ESCAPE_MAX = 6,     /* bytes of one character in a string */
};

/* Skips `count` items of a list, at least one. Returns the address of the comma after them, or of
 * the end of the list, which is `end` or a closing bracket. `at` may also be a member's value. */
const char *json_skip_items(const char *at, const char *end, uint32_t count);
uint32_t json_count_items(struct bytes list);
/* Appends a struct bytes for each array and object above `size_max`, in the order of their starts.
 */
void json_find_large_containers(struct bytes text, size_t size_max, struct buffer *found);

/* The arrays, objects and strings above `size_max`, and the members of those objects. */
struct json_census {
    uint64_t values, members;
};
struct json_census json_count_large_values(struct bytes text, size_t size_max);

/* From an opening quote to the byte after the closing one. */
const char *json_skip_string(const char *at);

/* These take the text between the quotes of a string, or a part of it with whole escapes. */
size_t json_unescaped_size(struct bytes escaped);
void json_unescape(struct bytes escaped, struct buffer *out);
/* The size of the longest prefix of at most `size_max` bytes that does not end inside an escape. */
size_t json_escaped_prefix(struct bytes escaped, size_t size_max);

/* Writes a Unicode scalar value as it appears in a canonical string, and returns its size. */
size_t json_put_character(char out[static JSON_ESCAPE_MAX], uint32_t character);
/* The same without any escape. */
size_t json_put_utf8(char out[static 4], uint32_t character);
/* Appends a canonical string with its quotes. Requires valid UTF-8. */
void json_quote(struct bytes text, struct buffer *out);

/* --- for parsers, whose input is not trusted -------------------------------------------------- */

/* Reads the first character of a text that is not empty. Returns its size; 0 if it is invalid. */
size_t json_read_utf8(struct bytes text, uint32_t *character);
/* That size alone. Requires at < end. */
size_t json_utf8_size(const char *at, const char *end);
bool json_is_utf8(struct bytes text);

/* Reads the escape that begins with the backslash at `at`. A surrogate pair counts as one. Returns
 * its size, or 0 if it is invalid. */
size_t json_read_escape(const char *at, const char *end, uint32_t *character);
