/* The FILTER expressions of VSIM. The tables hold the replies of Redis 8.8. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/vector_set/attribute_filter.h"
#include "storages/vector_set/attribute_scan.h"

static const char film[] = "{\"year\":1990,\"kind\":\"film\",\"tags\":[\"x\",2,null,[3]],\"ok\":"
                           "true,\"no\":false,\"none\":null,\"a-1\":5,\"n_2\":\"2.0\",\"\":1}";

static const struct {
    const char *expression;
    bool matches;
} expression_cases[] = {
    {"1", true},
    {"0", false},
    {"-1", true},
    {"1.", true},
    {"01 == 1", true},
    {"1E3 == 1000", true},
    {"1.e1 == 10", true},
    {"1e999 > 1e308", true},
    {"\"\"", false},
    {"\"0\"", true},
    {"[]", true},
    {"null", false},
    {"not null", true},
    {"notnull", true},
    {"( null )", false},
    {"1and1", true},
    {"1 ornot 0", true},
    {"2 ** 3 ** 2 == 512", true},
    {"-2 ** 2 == 4", true},
    {"2 * 3 ** 2 == 18", true},
    {"2 ** -1 == 0.5", true},
    {"9 ** 0.5 == 3", true},
    {"10 ** 15 == 1e15", true},
    {"8 / 4 / 2 == 1", true},
    {"8 - 4 - 2 == 2", true},
    {"1 + 2 * 3 == 7", true},
    {"(1 + 2) * 3 == 9", true},
    {"2 * 7 % 4 == 2", true},
    {"-7 % 4 == -3", true},
    {"5.5 % 2 == 1.5", true},
    {"1-1", false},
    {"(1)-1", false},
    {"1--1 == 2", true},
    {"1 / 0 > 1e308", true},
    {"0 / 0", true},
    {"0 / 0 == 0 / 0", false},
    {"1 % 0 != 1 % 0", true},
    {"not 1 == 2", false},
    {"not 0 ** 0", true},
    {"not (not 1)", true},
    {"1 or 0 and 0", true},
    {"0 && 0 || 1", true},
    {"3 > 2 > 1", false},
    {"2 == 2 < 3", true},
    {"1 <= 1", true},
    {"1 >= 2", false},
    {"1 in [1] == 1", true},
    {"2 == 2 in [1]", true},
    {"1 + 1 in [2]", true},
    {"1 2 +", true},
    {"+ 1 2", true},
    {"1 not in [2]", false},
    {"(1)()", true},
    {"1 == \"1.0\"", true},
    {"\"1\" == \"1.0\"", false},
    {"\"a\" == 0", true},
    {"\"a\" < \"b\"", false},
    {"\"2\" < \"10\"", true},
    {"\" 1\" == 1", true},
    {"\"1 \" == 1", false},
    {"\"0x10\" == 16", true},
    {"\"inf\" > 1e308", true},
    {"\"nan\" == 0", false},
    {"\"\" == 0", true},
    {"null == 0", false},
    {"null < 1", true},
    {"[1] == [2]", true},
    {"[1] == 1", false},
    {"\"a\" == 'a'", true},
    {"\"a\\\"b\" == 'a\"b'", false},
    {"\"\\n\" == \"n\"", false},
    {"'a\\'b' == \"a\\'b\"", true},
    {"1 in 1", false},
    {"1 in \"1\"", false},
    {"\"1\" in [1]", true},
    {"1 in [\"1\"]", true},
    {"\"a\" in [0]", true},
    {"\"1\" in [\"1.0\"]", false},
    {"null in [0]", false},
    {"-1 in [ 2 , -1, ]", true},
    {"1 in []", false},
    {"[1] in [1]", false},
    {"\"\" in \"\"", true},
    {"\"ab\" in \"a\"", false},
    {".year >= 1990 and .year < 2010", true},
    {".year + .year == 3980", true},
    {".year -1 == 1989", true},
    {".a-1 == 5", true},
    {".Year", false},
    {"1 or .missing", false},
    {"not .missing", false},
    {"1 or .", false},
    {".kind == 'film'", true},
    {".kind != \"file\"", true},
    {"\"il\" in .kind", true},
    {".kind in [\"book\", \"film\"]", true},
    {".kind in .kind", true},
    {".n_2 == 2", true},
    {".n_2 == \"2\"", false},
    {".n_2 in [1, 2]", true},
    {".ok == 1", true},
    {"!.no", true},
    {".no == null", false},
    {".none == null", true},
    {".none != 0", true},
    {".none", false},
    {".tags", true},
    {"\"x\" in .tags", true},
    {"\"y\" in .tags", true},
    {"\"2\" in .tags", true},
    {"null in .tags", true},
    {"3 in .tags", false},
    {".none in .tags", true},
};

static const struct {
    const char *expression, *attributes;
    bool matches;
} attribute_cases[] = {
    {"1", "", false},
    {"1", "x", true},
    {".a == 1", "x", false},
    {".a == 1", "[{\"a\":1}]", false},
    {".a == 1", "{a:1}", false},
    {".a == 1", " { \"a\" : 1 }", true},
    {".a == 1", "{\"a\":1", true},
    {".a == 1", "{\"a\":1x", true},
    {".a == 1", "{\"a\":1,\"a\":0}", true},
    {".a == 1", "{\"a\":0,\"a\":1}", false},
    {".a == 1", "{\"a\":+1}", true},
    {".a == 1", "{\"a\":01}", true},
    {".a == 1", "{\"a\":1.}", true},
    {".a == 1", "{\"a\":10e-1}", true},
    {".a == 1", "{\"a\":true", true},
    {".a == 1", "{\"a\":\"\\1\"}", true},
    {".a == 1", "{\"\\u0061\":1}", false},
    {".a == 1", "{\"b\":{\"a\":0},\"a\":1}", true},
    {".a == 1", "{\"b\":{\"a\":1}}", false},
    {".a == 1", "{\"b\":x,\"a\":1}", false},
    {".a == 1", "{\"b\":truex,\"a\":1}", false},
    {".a == 1", "{\"b\":e-+,\"a\":1}", true},
    {".a == 1", "{\"b\":,\"a\":1}", false},
    {".a == 1", "{\"b\" 1,\"a\":1}", false},
    {".a == 1", "{\"b\":1 \"a\":1}", false},
    {".a == 1", "{\"b\":[x{],\"a\":1}", true},
    {".a == 1", "{\"b\":[{]},\"a\":1}", false},
    {".a == 1", "{\"b\":[\"]\"],\"a\":1}", true},
    {".a == 1", "{\"b\":\"\\\"\",\"a\":1}", true},
    {".a == 1", "{\"b\":[\"a\":1}", false},
    {".a == 1", "{\"b\":[1", false},
    {".a == 1", "{\"b\":\"\\", false},
    {".a or 1", "{\"a\":.5}", false},
    {".a or 1", "{\"a\":-.5}", true},
    {".a or 1", "{\"a\":1e}", false},
    {".a or 1", "{\"a\":1e999}", true},
    {".a or 1", "{\"a\":true\"", false},
    {".a or 1", "{\"a\":nul", false},
    {".a or 1", "{\"a\":\"1", false},
    {".a or 1", "{\"a\":", false},
    {".a or 1", "{\"a\":{}}", false},
    {".a or 1", "{\"a\":[ ]}", true},
    {".a or 1", "{\"a\":[[],[1,[]]]}", true},
    {".a or 1", "{\"a\":[1,]}", false},
    {".a or 1", "{\"a\":[1 2]}", false},
    {".a or 1", "{\"a\":[1", false},
    {".a or 1", "{\"a\":[1,{}]}", false},
    {".a and .b", "{\"b\":1,\"a\":1}", true},
    {".a and .b", "{\"a\":1x,\"b\":1}", false},
    {".a and .b", "{\"a\":1,\"a\":{},\"b\":1}", true},
    {".a and .b", "{\"a\":\"x\"1,\"b\":1}", false},
    {"0 in .a", "{\"a\":[[1]]}", true},
    {"0 in .a", "{\"a\":[null]}", false},
    {"0 in .a", "{\"a\":[false]}", true},
    {"0 in .a", "{\"a\":[]}", false},
    {".a == \"\n\r\tbf/u0041\"", "{\"a\":\"\\n\\r\\t\\b\\f\\/\\u0041\"}", true},
    {".a == \"\\n\"", "{\"a\":\"\\n\"}", false},
    {".a == \"\\n\"", "{\"a\":\"\\\\n\"}", true},
    {".a in .b", "{\"a\":\"\\tx\",\"b\":[\"\\ty\",\"\\t\\x\"]}", true},
    {".a in .b", "{\"a\":\"\\tx\",\"b\":[\"\\ty\"]}", false},
    {".a in .b", "{\"a\":\"\\\"\",\"b\":\"a\\\"b\"}", true},
};

static const struct {
    const char *expression, *near;
} error_cases[] = {
    {"", ""},
    {".year >", ".year >"},
    {"(.year", "(.year"},
    {"1)", "1)"},
    {"()", "()"},
    {"1 2", "1 2"},
    {"- 1", "- 1"},
    {"-(1)", "-(1)"},
    {"-.year", "-.year"},
    {"+1", "+1"},
    {"not not 1", "not not 1"},
    {"1 <> 2", "1 <> 2"},
    {".a.b", ".a.b"},
    {". or 1", ". or 1"},
    {"1e-3", "-3"},
    {"1e or 1", " or 1"},
    {"1.2.3", "1.2.3"},
    {"0x10", "10"},
    {".ok == true and 1", " and 1"},
    {"(.a == null) or 1", " or 1"},
    {"null==0", "0"},
    {"1 AND 1", " 1"},
    {"1 = 1", " 1"},
    {"1 @ 2", "@ 2"},
    {"1 2 @", "@"},
    {"\"a", "\"a"},
    {"\"a\\\"", "\"a\\\""},
    {"[1", "[1"},
    {"[1 2]", "2]"},
    {"[,1]", ",1]"},
    {"[[1]]", "[1]]"},
    {"[.a]", ".a]"},
    {"[null]", "null]"},
    {"[-]", "]"},
    {"[.5]", ".5]"},
};

static struct attribute_filter *parse(struct bytes text) {
    struct buffer error = {0};
    struct attribute_filter *filter = attribute_filter_parse(text, &error);
    cr_assert_not_null(filter, "%.*s", (int)error.size, error.data);
    return filter;
}

/* Matches twice, because neither the result nor the work may depend on earlier calls. */
static bool matches(struct bytes expression, struct bytes attributes) {
    struct attribute_filter *filter = parse(expression);
    uint64_t first = 0, second = 0;
    bool result = attribute_filter_matches(filter, attributes, &first);
    cr_expect_eq(attribute_filter_matches(filter, attributes, &second), result);
    cr_expect_eq(first, second);
    cr_expect_null(attribute_filter_error(filter));
    attribute_filter_destroy(filter);
    return result;
}

static void expect_error(struct bytes expression, const char *prefix, const char *rest) {
    struct buffer error = {0}, expected = {0};
    buffer_append_format(&expected, "%s%s", prefix, rest);
    cr_expect_null(attribute_filter_parse(expression, &error), "%s", rest);
    cr_expect(bytes_equal(buffer_bytes(&error), buffer_bytes(&expected)), "%.*s is not %s",
              (int)error.size, error.data, rest);
    buffer_clear(&error);
    buffer_clear(&expected);
}

static void expect_limit(struct bytes expression, struct bytes attributes, const char *error) {
    struct attribute_filter *filter = parse(expression);
    uint64_t units = 0;
    cr_expect_not(attribute_filter_matches(filter, attributes, &units));
    cr_expect_leq(units, (uint64_t)ATTRIBUTE_FILTER_UNITS_MAX + 2 * attributes.size);
    cr_expect_not(attribute_filter_matches(filter, BYTES("{\"a\":\"x\"}"), &units));
    cr_assert_not_null(attribute_filter_error(filter));
    cr_expect_not_null(strstr(attribute_filter_error(filter), error));
    attribute_filter_destroy(filter);
}

/* Replaces the contents with `count` copies of `middle` between the other two texts. */
static struct bytes repeat(struct buffer *out, const char *head, const char *middle, size_t count,
                           const char *tail) {
    size_t size = strlen(middle), total = size * count;
    out->size = 0;
    buffer_append_bytes(out, bytes_of_text(head));
    char *at = memcpy(buffer_reserve(out, total), middle, size);
    for (; size < total; size *= 2)
        memcpy(at + size, at, size < total - size ? size : total - size);
    out->size += total;
    buffer_append_bytes(out, bytes_of_text(tail));
    return buffer_bytes(out);
}

static struct buffer text, json;

static void clear_buffers(void) {
    buffer_clear(&text);
    buffer_clear(&json);
}

TestSuite(attribute_filter, .fini = clear_buffers);

#define SYNTAX_ERROR "ERR syntax error in FILTER expression near: "

Test(attribute_filter, evaluates_expressions) {
    for (size_t i = 0; i < COUNT_OF(expression_cases); i++)
        cr_expect_eq(matches(bytes_of_text(expression_cases[i].expression), bytes_of_text(film)),
                     expression_cases[i].matches, "%s", expression_cases[i].expression);
}

Test(attribute_filter, reads_attributes) {
    for (size_t i = 0; i < COUNT_OF(attribute_cases); i++)
        cr_expect_eq(matches(bytes_of_text(attribute_cases[i].expression),
                             bytes_of_text(attribute_cases[i].attributes)),
                     attribute_cases[i].matches, "%s", attribute_cases[i].attributes);
}

/* The other constants of the list equal none of the values. */
Test(attribute_filter, an_index_changes_no_result) {
    static const char *const constants[] = {"0",     "-0",  "1",    "1e0",   "2.5",   "''",   "'x'",
                                            "'1.0'", "'1'", "'-0'", "'nan'", "'inf'", "1e999"};
    static const char *const values[] = {"0",       "-0.0",  "1",       "2.5",     "true",
                                         "false",   "null",  "[1]",     "\"\"",    "\"x\"",
                                         "\"y\"",   "\"1\"", "\"1.0\"", "\"nan\"", "1e999",
                                         "\"inf\"", "\"0\"", "\"\\x\"", "3"};
    unsigned found = 0, cases = 0;
    for (size_t pair = 0; pair < COUNT_OF(constants) * COUNT_OF(constants); pair++) {
        char tail[40];
        (void)snprintf(tail, sizeof(tail), "%s,%s]", constants[pair / COUNT_OF(constants)],
                       constants[pair % COUNT_OF(constants)]);
        repeat(&text, ".a in [", pair % 2 == 0 ? "'7'," : "7,", 20, tail);
        struct attribute_filter *plain = parse(buffer_bytes(&text));
        struct attribute_filter *indexed = parse(buffer_bytes(&text));
        attribute_filter_index_lists(indexed, pair);
        for (size_t i = 0; i < COUNT_OF(values); i++, cases++) {
            struct bytes attributes = repeat(&json, "{\"a\":", values[i], 1, "}");
            bool expected = attribute_filter_matches(plain, attributes, &(uint64_t){0});
            found += expected;
            if (attribute_filter_matches(indexed, attributes, &(uint64_t){0}) != expected)
                cr_expect_fail("%s in [%s", values[i], tail);
        }
        attribute_filter_destroy(plain);
        attribute_filter_destroy(indexed);
    }
    cr_expect(found > cases / 10 && found < cases / 2, "%u of %u match", found, cases);
}

Test(attribute_filter, reports_syntax_errors) {
    for (size_t i = 0; i < COUNT_OF(error_cases); i++)
        expect_error(bytes_of_text(error_cases[i].expression), SYNTAX_ERROR, error_cases[i].near);
}

Test(attribute_filter, ends_expressions_and_numbers_at_a_zero_byte) {
    cr_expect(matches(BYTES(".a == 1\0x"), BYTES("{\"a\":\"1\0x\"}")));
    expect_error(BYTES("\"a\0b\""), SYNTAX_ERROR, "");
}

Test(attribute_filter, reads_255_bytes_of_a_number) {
    cr_expect(matches(repeat(&text, "1e254 == 1", "0", 254, ""), BYTES("{}")));
    expect_error(repeat(&text, "1", "0", 255, ""), SYNTAX_ERROR, "0");
    cr_expect(
        matches(BYTES(".a == 1e254 and .b"), repeat(&json, "{\"a\":1", "0", 300, ",\"b\":1}")));
    cr_expect(matches(BYTES(".a == 1"), repeat(&json, "{\"a\":\"", "0", 254, "1\"}")));
    cr_expect(matches(BYTES(".a == 0"), repeat(&json, "{\"a\":\"", "0", 255, "1\"}")));
}

Test(attribute_filter, limits_size_and_nesting) {
    cr_expect(matches(repeat(&text, "1", " ", ATTRIBUTE_FILTER_SIZE_MAX - 1, ""), BYTES("{}")));
    expect_error(repeat(&text, "1", " ", ATTRIBUTE_FILTER_SIZE_MAX, ""),
                 "ERR FILTER expression is longer than ", "1048576 bytes");
    repeat(&text, "", "(", ATTRIBUTE_FILTER_DEPTH_MAX, "1");
    for (size_t i = 0; i < ATTRIBUTE_FILTER_DEPTH_MAX; i++)
        buffer_append_byte(&text, ')');
    cr_expect(matches(buffer_bytes(&text), BYTES("{}")));
    expect_error(repeat(&text, "", "(", ATTRIBUTE_FILTER_DEPTH_MAX + 1, "1"),
                 "ERR FILTER expression is nested more than ", "1000 levels deep");
}

Test(attribute_filter, accepts_long_lists_and_chains) {
    cr_expect(matches(repeat(&text, ".id in [", "123456, ", 5000, "7]"), BYTES("{\"id\":7}")));
    cr_expect_not(matches(buffer_bytes(&text), BYTES("{\"id\":8}")));
    cr_expect(matches(repeat(&text, "", ".id == 1 or ", 5000, ".id == 7"), BYTES("{\"id\":7}")));
}

Test(attribute_filter, reads_the_attributes_once_for_all_selectors) {
    enum { FIELDS = 2000, PADDING = 1 << 20 };
    repeat(&json, "{\"padding\":\"", "x", PADDING, "\"");
    for (int i = 0; i < FIELDS; i++) {
        buffer_append_format(&text, ".f%d == %d and ", i, i);
        buffer_append_format(&json, ",\"f%d\":%d", FIELDS - 1 - i, FIELDS - 1 - i);
    }
    buffer_append_byte(&text, '1');
    struct attribute_filter *filter = parse(buffer_bytes(&text));
    uint64_t units = 0;
    cr_expect(attribute_filter_matches(filter, buffer_bytes(&json), &units));
    cr_expect(units > PADDING / 4 && units < PADDING);
    attribute_filter_destroy(filter);
}

Test(attribute_filter, reads_deep_attributes_without_recursion) {
    enum { DEPTH = 500000 };
    repeat(&json, "{\"a\":[", "[", DEPTH, "");
    buffer_append_bytes(&json, repeat(&text, "", "]", DEPTH, ",7],\"b\":1}"));
    cr_expect(matches(BYTES("7 in .a"), buffer_bytes(&json)));
    cr_expect(matches(BYTES(".b"), buffer_bytes(&json)));
}

Test(attribute_filter, limits_the_work_of_a_match) {
    repeat(&json, "{\"a\":\"", "x", 1 << 20, "\"}");
    cr_expect(matches(repeat(&text, "", "'x' in .a and ", 500, "1"), buffer_bytes(&json)));
    expect_limit(repeat(&text, "", "'x' in .a and ", 520, "1"), buffer_bytes(&json), "work");
}

Test(attribute_filter, limits_the_memory_for_escaped_strings) {
    enum { MOST = ATTRIBUTE_FILTER_ESCAPED_MAX };
    cr_expect(matches(BYTES(".a"), repeat(&json, "{\"a\":\"\\n", "x", MOST - 2, "\"}")));
    expect_limit(BYTES(".a"), repeat(&json, "{\"a\":\"\\n", "x", MOST - 1, "\"}"), "16 MiB");
    cr_expect(matches(BYTES(".a"), repeat(&json, "{\"a\":\"", "x", MOST + 1, "\"}")));
}

/* Once released, these numbers can change only with a new feature level. */
Test(attribute_filter, counts_the_same_work_everywhere) {
    struct attribute_filter *filter = parse(
        BYTES(".year % 7 < .n_2 ** 2 and 2 in .tags and 'il' in .kind and .year in [1, 1990]"));
    uint64_t units = 1000;
    cr_expect(attribute_filter_matches(filter, bytes_of_text(film), &units));
    cr_expect_eq(units, 1340);
    attribute_filter_destroy(filter);
}
