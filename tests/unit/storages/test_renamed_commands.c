/* The list of renamed commands that scripts follow. */
#include <criterion/criterion.h>

#include "storages/core/structures/renamed_commands.h"

static void expect_list(const struct renamed_commands *list, const char *wanted, const char *name) {
    struct buffer text = {0};
    for (uint32_t i = 0; i < renamed_commands_count(list); i++)
        renamed_command_print(renamed_commands_at(list, i), &text);
    buffer_append_byte(&text, '\0');
    cr_expect_str_eq(text.data, wanted, "%s: %s", name, text.data);
    buffer_clear(&text);
}

#define DIGEST_OF_A "86f7e437faa5a7fce15d1ddcb9eaeaea"

Test(renamed_commands, follow_a_chain_of_lines) {
    static const char *const lines[][2] = {{"SET", "x"},   {"X", "A"},     {"keys", ""},
                                           {"get", "tmp"}, {"tmp", "GET"}, {"no such", "b"}};
    struct renamed_commands list = {0};
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        renamed_commands_rename(&list, bytes_of_text(lines[i][0]), bytes_of_text(lines[i][1]));
    expect_list(&list, "keys set=" DIGEST_OF_A, "lines");
    cr_expect_eq(renamed_commands_find_new(&list, BYTES("a")),
                 renamed_commands_find(&list, BYTES("Set")));
    cr_expect_null(renamed_commands_find_new(&list, BYTES("x")));
    cr_expect_null(renamed_commands_find_new(&list, BYTES("")));
    renamed_commands_clear(&list);
}

Test(renamed_commands, change_by_a_text) {
    static const struct {
        const char *text, *result; /* NULL: refused */
    } cases[] = {
        {"", ""},
        {"DEL", "del keys set"},
        {"-keys -absent", "set"},
        {"set=" DIGEST_OF_A, "keys set=" DIGEST_OF_A},
        {"set=short", NULL},
        {"a  b", NULL},
        {"-", NULL},
        {"=" DIGEST_OF_A, NULL},
        {"a-name-of-exactly-thirty-2-bytes", NULL},
    };
    struct renamed_commands none = {0}, list = {0};
    cr_assert(renamed_commands_change(&none, BYTES("set keys"), &list));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct renamed_commands changed = {0};
        cr_expect_eq(renamed_commands_change(&list, bytes_of_text(cases[i].text), &changed),
                     cases[i].result != NULL, "%s", cases[i].text);
        if (cases[i].result != NULL) expect_list(&changed, cases[i].result, cases[i].text);
        renamed_commands_clear(&changed);
    }
    renamed_commands_clear(&list);
}

Test(renamed_commands, are_limited_and_reject_corrupt_entries) {
    struct renamed_commands none = {0}, full = {0}, other = {0};
    struct buffer text = {0};
    for (int i = 0; i < RENAMED_COMMANDS_MAX; i++)
        buffer_append_format(&text, "c%d ", i);
    cr_assert(renamed_commands_change(&none, buffer_bytes(&text), &full));
    cr_expect_not(renamed_commands_change(&full, BYTES("more"), &other));
    cr_expect(renamed_commands_load(&other, buffer_bytes(&full.entries)));
    cr_expect_eq(renamed_commands_hash(&other), renamed_commands_hash(&full));
    cr_expect_not(renamed_commands_load(&other, bytes_slice(buffer_bytes(&full.entries), 0, 1)));
    full.entries.data[0] = 'z';
    cr_expect_not(renamed_commands_load(&other, buffer_bytes(&full.entries)));
    renamed_commands_clear(&full);
    renamed_commands_clear(&other);
    buffer_clear(&text);
}
