/* module_table.c: see module_table.h. */
#include "storages/command/module_table.h"

static const struct module_row rows[] = {
    {MODULE_JSON, "json", "ReJSON", 80800, {"rejson", "json", "valkey-json", "valkeyjson"}},
    {MODULE_BLOOM, "bloom", "bf", 80800, {"redisbloom", "rebloom"}},
    {MODULE_SEARCH, "search", "search", 80002, {"redisearch", "search", "valkey-search"}},
};

const struct module_row *module_row_at(uint32_t index) {
    return index < COUNT_OF(rows) ? &rows[index] : NULL;
}

const char *module_name(enum module module) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].bit == module) return rows[i].name;
    CHECK(!"every module has a row");
    return NULL;
}

static bool is_word(struct bytes text, const char *word) {
    return word != NULL && bytes_equal_ignoring_case(text, bytes_of_text(word));
}

/* "/usr/lib/librejson.so.2" gives "rejson". */
static struct bytes file_stem(struct bytes path) {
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
    struct bytes stem = file_stem(path);
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        for (size_t j = 0; j < COUNT_OF(rows[i].files); j++)
            if (is_word(stem, rows[i].files[j])) return rows[i].bit;
    return 0;
}

static bool add_name(struct bytes name, int64_t *modules) {
    int64_t named = is_word(name, "all") ? MODULES_ALL : 0;
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (is_word(name, rows[i].name) || is_word(name, rows[i].listed_name)) named = rows[i].bit;
    *modules |= named;
    return named != 0 || name.size == 0 || is_word(name, "none");
}

bool modules_parse(struct bytes text, int64_t *modules, struct buffer *error) {
    *modules = 0;
    for (size_t at = 0, end; at < text.size; at = end + 1) {
        for (end = at; end < text.size && text.data[end] != ' ' && text.data[end] != ',';)
            end++;
        if (add_name(bytes_slice(text, at, end - at), modules)) continue;
        buffer_append_format(error, "argument(s) must be one of the following: ");
        for (size_t i = 0; i < COUNT_OF(rows); i++)
            buffer_append_format(error, "%s, ", rows[i].name);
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
