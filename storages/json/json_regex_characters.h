/* json_regex_characters.h: what the regular expressions know about Unicode.
 *
 * The tables are small and fixed. They decide what a filter matches, so changing one needs a
 * feature level. */
#pragma once

#include "base/bytes.h"

enum { REGEX_ASCII_END = 0x80, REGEX_CODE_MAX = 0x10ffff };

struct regex_range {
    uint32_t first, last;
};

/* Its ranges are ascending and disjoint. */
struct regex_set {
    const struct regex_range *ranges;
    size_t count;
};

extern const struct regex_set regex_digits, regex_spaces, regex_word_characters;

/* The set of [:name:]. False if there is none. */
bool regex_posix_set(struct bytes name, struct regex_set *set) MUST_USE;

bool regex_is_word_character(uint32_t code);

/* The same letter in another case. Repeated calls return to `code` within three steps. */
uint32_t regex_next_case(uint32_t code);

/* Whether UTF-8 can encode it. */
bool regex_is_character(uint32_t code);
