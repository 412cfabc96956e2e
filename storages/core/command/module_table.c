/* module_table.c: see module_table.h. */
#include "storages/core/command/module_table.h"

#include "storages/core/command/levels.h"

static const struct module_row rows[] = {
    {MODULE_JSON,
     LEVEL_OF_MODULES,
     "json",
     "ReJSON",
     80800,
     {"rejson", "json", "valkey-json", "valkeyjson"}},
    {MODULE_BLOOM, LEVEL_OF_MODULES, "bloom", "bf", 80800, {"redisbloom", "rebloom"}},
    {MODULE_SEARCH,
     LEVEL_OF_SEARCH,
     "search",
     "search",
     80002,
     {"redisearch", "search", "valkey-search"}},
    {MODULE_TIME_SERIES,
     LEVEL_OF_TIME_SERIES,
     "timeseries",
     "timeseries",
     80800,
     {"redistimeseries"}},
    {MODULE_VECTOR_SETS, LEVEL_OF_VECTOR_SETS, "vectorset", "vectorset", 1, {"vset"}},
};

const struct module_row *module_row_at(uint32_t index) {
    return index < COUNT_OF(rows) ? &rows[index] : NULL;
}

static const struct module_row *row_of(enum module module) {
    CHECK(module != 0 && rows[__builtin_ctz(module)].bit == module);
    return &rows[__builtin_ctz(module)];
}

const char *module_name(enum module module) {
    return row_of(module)->name;
}

uint32_t module_level(enum module module) {
    return row_of(module)->level;
}

uint8_t modules_of_level(uint32_t level) {
    uint8_t modules = 0;
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].level <= level || rows[i].level == LEVEL_OF_MODULES)
            modules |= (uint8_t)rows[i].bit;
    return modules;
}

uint8_t modules_implied_by(uint8_t modules) {
    return (modules & ~MODULE_VECTOR_SETS) == 0 ? modules : MODULES_ALL;
}

static bool is_word(struct bytes text, const char *word) {
    return word != NULL && bytes_equal_ignoring_case(text, bytes_of_text(word));
}

struct bytes module_file_stem(struct bytes path) {
    size_t start = path.size;
    while (start > 0 && path.data[start - 1] != '/')
        start--;
    size_t end = start;
    while (end < path.size && path.data[end] != '.')
        end++;
    struct bytes stem = bytes_slice(path, start, end - start);
    return is_word(bytes_slice(stem, 0, 3), "lib") ? bytes_slice(stem, 3, SIZE_MAX) : stem;
}

enum module module_of_file(struct bytes path) {
    struct bytes stem = module_file_stem(path);
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        for (size_t j = 0; j < COUNT_OF(rows[i].files); j++)
            if (is_word(stem, rows[i].files[j])) return rows[i].bit;
    return 0;
}

static bool add_name(struct bytes name, uint8_t known, int64_t *modules) {
    int64_t named = is_word(name, "all") ? known : 0;
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (is_word(name, rows[i].name) || is_word(name, rows[i].listed_name)) named = rows[i].bit;
    named &= known;
    *modules |= named;
    return named != 0 || name.size == 0 || is_word(name, "none");
}

bool modules_parse(struct bytes text, int64_t *modules, struct buffer *error) {
    return modules_parse_at_level(text, LEVEL_NEWEST, modules, error);
}

bool modules_parse_at_level(struct bytes text, uint32_t level, int64_t *modules,
                            struct buffer *error) {
    uint8_t known = modules_of_level(level);
    *modules = 0;
    for (size_t at = 0, end; at < text.size; at = end + 1) {
        for (end = at; end < text.size && text.data[end] != ' ' && text.data[end] != ',';)
            end++;
        if (add_name(bytes_slice(text, at, end - at), known, modules)) continue;
        buffer_append_format(error, "argument(s) must be one of the following: ");
        for (size_t i = 0; i < COUNT_OF(rows); i++)
            if ((rows[i].bit & known) != 0) buffer_append_format(error, "%s, ", rows[i].name);
        buffer_append_format(error, "all, none");
        return false;
    }
    return true;
}

void modules_print(int64_t modules, struct buffer *out) {
    const char *separator = "";
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        if ((modules & rows[i].bit) == 0) continue;
        buffer_append_format(out, "%s%s", separator, rows[i].name);
        separator = " ";
    }
}
