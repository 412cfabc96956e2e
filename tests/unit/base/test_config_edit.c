/* test_config_edit.c: lookups and edits in files as people save them. */
#include <criterion/criterion.h>

#include "base/config/config_edit.h"

static void expect_text(struct buffer *got, const char *wanted, const char *text) {
    cr_expect(bytes_equal(buffer_bytes(got), bytes_of_text(wanted)), "%s: %.*s", text,
              (int)got->size, got->data);
    buffer_clear(got);
}

Test(config_edit, looks_up_the_last_value) {
    static const struct {
        const char *text, *key, *value;
    } cases[] = {
        {"a 1\na-b 2\n\t A \t3 \r\n# a 4", "a", "3"},
        {"a \"x y\\x21\" 'z'", "a", "x y! z"},
        {"a \"\"", "a", ""},
        {"ab 1\n#a 2\nb a", "a", NULL},
        {"user a on\nuser A off\nuser", "user a", "on"},
        {"rename-command 'flushall' x", "rename-command FLUSHALL", "x"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer value = {0};
        bool is_found = config_lookup(bytes_of_text(cases[i].text), cases[i].key, &value);
        cr_expect_eq(is_found, cases[i].value != NULL, "%s", cases[i].text);
        expect_text(&value, is_found ? cases[i].value : "", cases[i].text);
    }
}

Test(config_edit, names_a_line_that_misleads) {
    static const char *const cases[][2] = {
        {"# it's fine\na '#' \"b #c\"\nuser a on #0f\nrequirepass #x\r\n", ""},
        {"a 1\nb 2 # two", "line 2: a comment must be on a line of its own"},
        {"\n\na \"1", "line 3: its quotes are unbalanced"},
        {"a\xc2\xa0"
         "1",
         "line 1: byte 2 is a no-break space or another invisible character: retype the line, or "
         "put a value that needs it in quotes"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer error = {0};
        cr_expect_eq(config_check_text(bytes_of_text(cases[i][0]), &error), i == 0);
        expect_text(&error, cases[i][1], cases[i][0]);
    }
}

Test(config_edit, normalizes) {
    struct buffer out = {0};
    config_normalize(BYTES(" # A  b\r\n\tPort\t1 \r\n\r\nSave ''\nx 'a' \"b c\""), &out);
    expect_text(&out, "# A  b\nport 1\n\nsave \"\"\nx a \"b c\"\n", "all forms");
}

Test(config_edit, replaces_a_directive) {
    static const char *const cases[][3] = {
        {"a 1\n\na-b 2\n  A\t3\r\n# a 4", "5", "\na-b 2\n# a 4\na 5\n"},
        {"", "", "a \"\"\n"},
        {"", "x \"\n\xff", "a \"x \\\"\\n\\xff\"\n"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer out = {0};
        config_replace(bytes_of_text(cases[i][0]), "a", cases[i][1], &out);
        expect_text(&out, cases[i][2], cases[i][0]);
    }
}

Test(config_edit, replaces_passwords) {
    static const char *const cases[][2] = {
        {"user a on #1 >2 <2 !1 ~*\nuser ab #1\nuser A #1",
         "user a on ~* #3\nuser ab #1\nuser A #1\n"},
        {"\tUSER  \"a\" on \">x y\" '~k 1' \r\n", "user a on \"~k 1\" #3\n"},
        {"user a >2 ~\\* (~\xc3\xa9 +get)", "user a ~\\* (~\xc3\xa9 +get) #3\n"},
        {"# user a #1\nuser\n", NULL},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer out = {0};
        bool is_found = config_replace_password(bytes_of_text(cases[i][0]), "a", "3", &out);
        cr_expect_eq(is_found, cases[i][1] != NULL, "%s", cases[i][0]);
        expect_text(&out, cases[i][is_found], cases[i][0]);
    }
}
