/* test_settings.c: the decisions of `hamok password`, and the settings for a new member. */
#include <criterion/criterion.h>

#include "src/admin/core/exports.h"
#include "src/admin/core/password_step.h"
#include "src/admin/core/text.h"

static const struct {
    bool wants_finish;
    enum password_source source;
    size_t count, position;
    enum password_step step;
} steps[] = {
    {false, PASSWORD_NONE, 0, 0, PASSWORD_ADD_NEW},
    {false, PASSWORD_STORED, 1, 1, PASSWORD_ADD_NEW},
    {false, PASSWORD_STORED, 2, 2, PASSWORD_ADD},
    {false, PASSWORD_STORED, 2, 1, PASSWORD_SEVERAL},
    {false, PASSWORD_NONE, 2, 0, PASSWORD_SEVERAL},
    {false, PASSWORD_PENDING, 1, 0, PASSWORD_ADD},
    {false, PASSWORD_GIVEN, 2, 0, PASSWORD_ADD},
    {true, PASSWORD_STORED, 2, 2, PASSWORD_KEEP},
    {true, PASSWORD_STORED, 1, 1, PASSWORD_KEEP},
    {true, PASSWORD_STORED, 2, 1, PASSWORD_UNKNOWN},
    {true, PASSWORD_STORED, 1, 0, PASSWORD_UNKNOWN},
    {true, PASSWORD_NONE, 0, 0, PASSWORD_UNKNOWN},
    {true, PASSWORD_PENDING, 2, 2, PASSWORD_NOT_ADDED},
    {true, PASSWORD_GIVEN, 2, 0, PASSWORD_NOT_ADDED},
    {true, PASSWORD_GIVEN, 2, 1, PASSWORD_KEEP_OLDER},
    {true, PASSWORD_GIVEN, 2, 2, PASSWORD_KEEP},
};

Test(admin_settings, chooses_the_step_for_a_password) {
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        struct password_facts facts = {.wants_finish = steps[i].wants_finish,
                                       .source = steps[i].source,
                                       .count = steps[i].count,
                                       .position = steps[i].position};
        cr_expect_eq(password_step(&facts), PASSWORD_NO_USER, "row %zu", i);
        facts.exists = true;
        cr_expect_eq(password_step(&facts), PASSWORD_DISABLED, "row %zu", i);
        facts.is_enabled = true;
        cr_expect_eq(password_step(&facts), steps[i].step, "row %zu", i);
    }
}

static const struct {
    const char *name, *flags, *first, *second, *lines;
    enum agreement agreement;
} choices[] = {
    {"hz", "exported", "hz 1\nhz-2 3\n", "port 1\nHZ \"1\"\n", "hz 1\n", EXPORTS_AGREE},
    {"hz", "exported", "", "", "", EXPORTS_AGREE},
    {"save", "exported", "save 1 1\nsave 2 2\n", "save 1 1\n", "", EXPORTS_DISPUTED},
    {"hz", "exported machines", "", "hz 1\n", "", EXPORTS_DISPUTED},
    {"dir", "exported machine", "dir \"a b\"\n", "dir longer\n", "dir \"a b\"\n", EXPORTS_CHOSEN},
    {"protected-mode", "before-join", "", "protected-mode no\n", "", EXPORTS_CHOSEN},
    {"rename-command", "before-join", "", "rename-command a \"\"\n", "rename-command a \"\"\n",
     EXPORTS_CHOSEN},
};

Test(admin_settings, chooses_the_lines_for_a_new_member) {
    for (size_t i = 0; i < COUNT_OF(choices); i++) {
        const struct bytes exports[] = {bytes_of_text(choices[i].first),
                                        bytes_of_text(choices[i].second)};
        struct directive directive = {choices[i].name, choices[i].flags};
        struct buffer lines = {0};
        cr_expect_eq(exports_choose(exports, 2, &directive, &lines), choices[i].agreement, "%zu",
                     i);
        cr_expect(text_is(buffer_bytes(&lines), choices[i].lines), "%zu: %.*s", i, SPAN(lines));
        buffer_clear(&lines);
    }
}

static const struct {
    const char *spelling, *name, *flags, *text, *lines, *merged;
    bool is_changed;
} merges[] = {
    {"hz", "hz", "", "a 1\n", "hz 2\n", "a 1\nhz 2\n", false},
    {"hz", "hz", "", " HZ 2\na 1\n", "hz 2\n", "a 1\nhz 2\n", false},
    {"hz", "hz", "", "hz 1\n", "hz 2\n", "hz 2\n", true},
    {"hz", "hz", "", "hz 1\n", "", "hz 1\n", false},
    {"alias", "hz", "", "alias 1\nhz 2\n", "hz 2\n", "hz 2\n", true},
    {"protected-mode", "protected-mode", "before-join", "protected-mode no\n", "", "", true},
    {"maxmemory", "maxmemory", "cluster", "maxmemory 70%\n", "", "", true},
    {"rename-command", "rename-command", "before-join", "rename-command a b\n", "",
     "rename-command a b\n", false},
    {"rename-command", "rename-command", "before-join", "rename-command A b\nrename-command c d\n",
     "rename-command a e\n", "rename-command c d\nrename-command a e\n", true},
};

Test(admin_settings, keeps_lines_that_only_the_new_file_has) {
    for (size_t i = 0; i < COUNT_OF(merges); i++) {
        struct directive directive = {merges[i].name, merges[i].flags};
        struct buffer text = {0};
        buffer_append_bytes(&text, bytes_of_text(merges[i].text));
        bool is_changed =
            exports_merge(&text, merges[i].spelling, &directive, bytes_of_text(merges[i].lines));
        cr_expect_eq(is_changed, merges[i].is_changed, "%zu", i);
        cr_expect(text_is(buffer_bytes(&text), merges[i].merged), "%zu: %.*s", i, SPAN(text));
        buffer_clear(&text);
    }
}
