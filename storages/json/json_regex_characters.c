/* json_regex_characters.c: named sets and letter case. */
#include "storages/json/json_regex_characters.h"

#define SET(...)                                                                                   \
    {                                                                                              \
        (const struct regex_range[]){__VA_ARGS__},                                                 \
            COUNT_OF(((const struct regex_range[]){__VA_ARGS__}))                                  \
    }

enum { CAPITAL_SIGMA = 0x3a3, FINAL_SIGMA = 0x3c2, SMALL_SIGMA = 0x3c3 };

const struct regex_set regex_digits = SET({'0', '9'});

const struct regex_set regex_spaces =
    SET({'\t', '\r'}, {' ', ' '}, {0x85, 0x85}, {0xa0, 0xa0}, {0x1680, 0x1680}, {0x2000, 0x200a},
        {0x2028, 0x2029}, {0x202f, 0x202f}, {0x205f, 0x205f}, {0x3000, 0x3000});

/* Beyond Latin-1: the blocks of scripts, without those of punctuation, symbols and emoji. */
const struct regex_set regex_word_characters =
    SET({'0', '9'}, {'A', 'Z'}, {'_', '_'}, {'a', 'z'}, {0xaa, 0xaa}, {0xb5, 0xb5}, {0xba, 0xba},
        {0xc0, 0xd6}, {0xd8, 0xf6}, {0xf8, 0x167f}, {0x1681, 0x1fff}, {0x2c00, 0x2dff},
        {0x3040, 0xd7ff}, {0xf900, 0xfdff}, {0x10000, 0x1cfff}, {0x20000, 0x3ffff});

static const struct {
    char name[8];
    size_t count;
    struct regex_range ranges[4];
} posix_sets[] = {
    {"alnum", 3, {{'0', '9'}, {'A', 'Z'}, {'a', 'z'}}},
    {"alpha", 2, {{'A', 'Z'}, {'a', 'z'}}},
    {"ascii", 1, {{0, 0x7f}}},
    {"blank", 2, {{'\t', '\t'}, {' ', ' '}}},
    {"cntrl", 2, {{0, 0x1f}, {0x7f, 0x7f}}},
    {"digit", 1, {{'0', '9'}}},
    {"graph", 1, {{'!', '~'}}},
    {"lower", 1, {{'a', 'z'}}},
    {"print", 1, {{' ', '~'}}},
    {"punct", 4, {{'!', '/'}, {':', '@'}, {'[', '`'}, {'{', '~'}}},
    {"space", 2, {{'\t', '\r'}, {' ', ' '}}},
    {"upper", 1, {{'A', 'Z'}}},
    {"word", 4, {{'0', '9'}, {'A', 'Z'}, {'_', '_'}, {'a', 'z'}}},
    {"xdigit", 3, {{'0', '9'}, {'A', 'F'}, {'a', 'f'}}},
};

/* Capital letters, and the distance to their small ones. With a distance of 1 they alternate. */
static const struct {
    uint32_t first, last;
    int32_t distance;
} capitals[] = {
    {'A', 'Z', 32},     {0xc0, 0xd6, 32},   {0xd8, 0xde, 32},   {0x100, 0x12e, 1},
    {0x132, 0x136, 1},  {0x139, 0x147, 1},  {0x14a, 0x176, 1},  {0x178, 0x178, -121},
    {0x179, 0x17d, 1},  {0x386, 0x386, 38}, {0x388, 0x38a, 37}, {0x38c, 0x38c, 64},
    {0x38e, 0x38f, 63}, {0x391, 0x3a1, 32}, {0x3a3, 0x3ab, 32}, {0x400, 0x40f, 80},
    {0x410, 0x42f, 32}, {0x460, 0x480, 1},  {0x48a, 0x4be, 1},  {0x4c0, 0x4c0, 15},
    {0x4c1, 0x4cd, 1},  {0x4d0, 0x52e, 1},
};

bool regex_posix_set(struct bytes name, struct regex_set *set) {
    for (size_t i = 0; i < COUNT_OF(posix_sets); i++) {
        if (!bytes_equal(name, bytes_of_text(posix_sets[i].name))) continue;
        *set = (struct regex_set){posix_sets[i].ranges, posix_sets[i].count};
        return true;
    }
    return false;
}

bool regex_is_word_character(uint32_t code) {
    const struct regex_range *ranges = regex_word_characters.ranges;
    for (size_t i = 0; i < regex_word_characters.count; i++)
        if (code <= ranges[i].last) return code >= ranges[i].first;
    return false;
}

static bool is_capital_of_row(size_t row, uint32_t code) {
    if (code < capitals[row].first || code > capitals[row].last) return false;
    return capitals[row].distance != 1 || (code - capitals[row].first) % 2 == 0;
}

uint32_t regex_next_case(uint32_t code) {
    if (code == SMALL_SIGMA) return FINAL_SIGMA;
    if (code == FINAL_SIGMA) return CAPITAL_SIGMA;
    size_t rows = code < REGEX_ASCII_END ? 1 : COUNT_OF(capitals);
    for (size_t row = 0; row < rows; row++) {
        uint32_t distance = (uint32_t)capitals[row].distance;
        if (is_capital_of_row(row, code)) return code + distance;
        if (is_capital_of_row(row, code - distance)) return code - distance;
    }
    return code;
}

bool regex_is_character(uint32_t code) {
    return code <= REGEX_CODE_MAX && (code < 0xd800 || code > 0xdfff);
}
