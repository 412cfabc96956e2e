/* test_module_table.c: the names of modules in settings and in `loadmodule` lines. */
#include <criterion/criterion.h>

#include "storages/core/command/module_table.h"

Test(module_table, lists_are_parsed_and_printed) {
    static const struct {
        const char *text, *printed; /* NULL: refused */
    } cases[] = {
        {"", ""},
        {"none", ""},
        {"ALL", "json bloom search timeseries vectorset"},
        {"bloom json", "json bloom"},
        {" rejson, BF,", "json bloom"},
        {"json json", "json"},
        {"none bf", "bloom"},
        {"search json", "json search"},
        {"timeseries json", "json timeseries"},
        {"VectorSet json", "json vectorset"},
        {"json graph", NULL},
        {"jso", NULL},
        {"3", NULL},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer error = {0}, out = {0};
        int64_t modules;
        bool is_valid = modules_parse(bytes_of_text(cases[i].text), &modules, &error);
        cr_assert_eq(is_valid, cases[i].printed != NULL, "%s", cases[i].text);
        cr_expect_eq(error.size == 0, is_valid, "%s", cases[i].text);
        modules_print(modules, &out);
        if (is_valid)
            cr_expect(bytes_equal(buffer_bytes(&out), bytes_of_text(cases[i].printed)), "%s",
                      cases[i].text);
        buffer_clear(&error);
        buffer_clear(&out);
    }
}

Test(module_table, files_are_recognized_by_name) {
    static const struct {
        const char *path;
        enum module module;
    } cases[] = {
        {"/usr/local/lib/redis/modules/rejson.so", MODULE_JSON},
        {"./librejson.so.2", MODULE_JSON},
        {"/usr/lib/valkey/libjson.so", MODULE_JSON},
        {"redisbloom.Linux-x86_64.2.6.12.so", MODULE_BLOOM},
        {"/opt/rejson/redisearch.so", MODULE_SEARCH},
        {"/opt/rejson/redistimeseries.so", MODULE_TIME_SERIES},
        {"vset.so", MODULE_VECTOR_SETS},
        {"/opt/rejson/redisgraph.so", 0},
        {"libvalkey_bloom.so", 0},
        {"rejson.so/", 0},
        {"", 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(module_of_file(bytes_of_text(cases[i].path)), cases[i].module, "%s",
                     cases[i].path);
}
