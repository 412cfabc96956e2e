/* test_printable.c: which bytes are kept and which are escaped. */
#include <criterion/criterion.h>

#include "base/printable.h"

static const struct {
    const char *name, *text, *expected;
} cases[] = {
    {"empty", "", ""},
    {"ASCII, quotes and backslashes", "a \"b\\n\" ~", "a \"b\\n\" ~"},
    {"line ends", "\na\r\nb\t", "\\na\\r\\nb\\t"},
    {"terminal controls", "\x1b[2J\x7f", "\\x1b[2J\\x7f"},
    {"UTF-8 of 2, 3 and 4 bytes", "é…\U0001f600", "é…\U0001f600"},
    {"next line", "\xc2\x85", "\\xc2\\x85"},
    {"line separator", "\xe2\x80\xa8", "\\xe2\\x80\\xa8"},
    {"overlong form", "\xc1\x81", "\\xc1\\x81"},
    {"surrogate", "\xed\xa0\x80", "\\xed\\xa0\\x80"},
    {"beyond Unicode", "\xf4\x90\x80\x80\xff", "\\xf4\\x90\\x80\\x80\\xff"},
    {"truncated character", "z\xe2\x80", "z\\xe2\\x80"},
    {"line feed inside a character", "\xc3\nz", "\\xc3\\nz"},
};

Test(printable, escapes_all_but_printable_characters) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer out = {0};
        printable_append(&out, bytes_of_text(cases[i].text));
        buffer_append_byte(&out, '\0');
        cr_expect_str_eq(out.data, cases[i].expected, "%s: %s", cases[i].name, out.data);
        buffer_clear(&out);
    }
}

Test(printable, continues_after_a_zero_byte) {
    struct buffer out = {0};
    printable_append(&out, BYTES("a\0z"));
    cr_expect(bytes_equal(buffer_bytes(&out), BYTES("a\\x00z")));
    buffer_clear(&out);
}
