/* The regular expressions of JSON filters: syntax, limits, work, and a comparison with a model. */
#include <criterion/criterion.h>

#include "base/buffer.h"
#include "base/random.h"
#include "storages/json/json_regex.h"
#include "storages/json/json_regex_program.h"

#ifndef ROUNDS
#define ROUNDS 10000
#endif

static struct json_regex *create(struct bytes pattern) {
    uint64_t budget = UINT64_MAX;
    return json_regex_create(pattern, &budget, &(bool){false});
}

static bool search(struct json_regex *regex, struct bytes text) {
    uint64_t budget = UINT64_MAX;
    return json_regex_search(regex, text, &budget);
}

static struct buffer repeated(const char *text, size_t count) {
    struct buffer buffer = {0};
    for (size_t i = 0; i < count; i++)
        buffer_append_bytes(&buffer, bytes_of_text(text));
    return buffer;
}

static const struct {
    const char *pattern, *match, *mismatch;
} cases[] = {
    {"", ""},
    {"a|", "b"},
    {"^$", "", "\n"},
    {"ab", "aab", "ba"},
    {"^b", "blue", "ab"},
    {"ue$", "blue", "blue\n"},
    {"^red$", "red", "redd"},
    {"\\Aa+\\z", "aa", "aab"},
    {"[a-f].*[m-t]", "green", "red"},
    {"a.c", "a日c", "a\nc"},
    {"(?s)a.c", "a\nc", "ac"},
    {"(?m)^b$", "a\nb\nc", "ab\nc"},
    {"^.{2}$", "é😀", "é"},
    {"日本+語", "日日本本語", "日語"},
    {"^\\d\\D\\s\\S\\w\\W$", "1é\u2003x日€", "1é x€€"},
    {"^\\w+$", "a_1ßж", "a—b"},
    {"[^\\W\\d]", "é", "1 €"},
    {"[]a]", "]", "b"},
    {"[^]]", "日", "]"},
    {"[a-]", "-", "b"},
    {"[-a]", "-", "b"},
    {"[\\]-a]", "^", "b"},
    {"[α-ω]", "λ", "Λ"},
    {"[?-A]", "@", "B"},
    {"[[:upper:][:digit:]]", "7", "é"},
    {"[[:^cntrl:]]", "é", "\t"},
    {"\\bb\\b", "€b c", "éb"},
    {"\\Bb", "ab", "a b"},
    {"^(?P<x>a)(?<y>b)(?:c)$", "abc", "ab"},
    {"^a{2,3}?$", "aaa", "aaaa"},
    {"^a{2,}$", "aaaa", "a"},
    {"^ab{0}c", "ac", "abc"},
    {"^(a*)*b", "aab", "aa"},
    {"^a+?b*?c??$", "a", "b"},
    {"\\x41\\x{1F600}\\u00e9\\U000000e9", "A😀éé", "A"},
    {"\\t\\n\\.\\\\}]", "\t\n.\\}]", "\t\nx\\}]"},
    {"(?i)Red", "rED", "rad"},
    {"(?i:a)b", "Ab", "AB"},
    {"((?i)a|b)c", "Bc", "BC"},
    {"(?is)a(?-i)b.", "Ab\n", "AB\n"},
    {"(?i)éÿłźжёάω", "ÉŸŁŹЖЁΆΩ", "EŸŁŹЖЁΆΩ"},
    {"(?i)σσσ", "Σσς", "sss"},
    {"(?i)×", "×", "÷"},
    {"(?i)^[а-яX]+$", "Жx", "y"},
    {"(?i)[^aé]", "b", "AÉ"},
    {"(?i)[@\\[]", "[", "`{"},
};

Test(json_regex, syntax) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct json_regex *regex = create(bytes_of_text(cases[i].pattern));
        cr_expect(search(regex, bytes_of_text(cases[i].match)), "%s", cases[i].pattern);
        if (cases[i].mismatch != NULL)
            cr_expect_not(search(regex, bytes_of_text(cases[i].mismatch)), "%s", cases[i].pattern);
        json_regex_destroy(regex);
    }
}

Test(json_regex, malformed_patterns) {
    static const char *const patterns[] = {
        "(",
        ")",
        "(a",
        "[",
        "[]",
        "[a",
        "[a-",
        "[b-a]",
        "[a-\\d]",
        "[[:no:]]",
        "*",
        "a|+",
        "(?i)*",
        "a{",
        "a{,1}",
        "a{2,1}",
        "a{1001}",
        "a{99999999999}",
        "\\",
        "\\1",
        "\\pL",
        "\\é",
        "\\x4",
        "\\x{}",
        "\\x{110000}",
        "\\ud800",
        "(?)",
        "(?x)",
        "(?i-)",
        "(?=a)",
        "(?<!a)",
        "(?<>a)",
        "\xff",
        "\xc3",
        "\xc0\x80",
        "\xe6\x97z",
        "(a{1000}){17}",
    };
    for (size_t i = 0; i < COUNT_OF(patterns); i++)
        cr_expect_null(create(bytes_of_text(patterns[i])), "%s", patterns[i]);
    cr_expect_not(search(NULL, BYTES("")));
}

Test(json_regex, limits_of_size_and_depth) {
    for (size_t excess = 0; excess < 2; excess++) {
        struct buffer flat = repeated("a", JSON_REGEX_PATTERN_MAX + excess);
        struct buffer nested = repeated("(", JSON_REGEX_DEPTH_MAX + excess);
        for (size_t i = nested.size; i > 0; i--)
            buffer_append_byte(&nested, ')');
        struct buffer *patterns[] = {&flat, &nested};
        for (size_t i = 0; i < COUNT_OF(patterns); i++) {
            struct json_regex *regex = create(buffer_bytes(patterns[i]));
            cr_expect_eq(regex == NULL, excess == 1);
            json_regex_destroy(regex);
            buffer_clear(patterns[i]);
        }
    }
}

Test(json_regex, a_literal_longer_than_the_prefix) {
    struct buffer text = repeated("é", 100);
    struct json_regex *regex = create(buffer_bytes(&text));
    cr_expect(search(regex, buffer_bytes(&text)));
    cr_expect_not(search(regex, bytes_of(text.data, text.size - 2)));
    json_regex_destroy(regex);
    buffer_clear(&text);
}

Test(json_regex, cases_form_cycles_within_or_outside_ascii) {
    for (uint32_t code = 0; code < 0x600; code++) {
        uint32_t second = regex_next_case(code), third = regex_next_case(second);
        cr_assert(third == code || regex_next_case(third) == code, "%x", code);
        cr_assert_eq(second < REGEX_ASCII_END, code < REGEX_ASCII_END);
    }
}

Test(json_regex, work_is_linear_repeatable_and_limited) {
    enum { SIZE = 10000 };
    static const struct {
        const char *pattern;
        uint64_t units_max;
    } costs[] = {{"^b", 10},
                 {"^ab.*", 10},
                 {"b$", 10},
                 {"^[bc]", 20},
                 {"blue", SIZE / 10},
                 {"b.*e", SIZE / 10},
                 {"(a*)*b", SIZE * 20},
                 {"(a|aa)+b", SIZE * 20}};
    struct buffer text = repeated("a", SIZE);
    for (size_t i = 0; i < COUNT_OF(costs); i++) {
        struct json_regex *regex = create(bytes_of_text(costs[i].pattern));
        uint64_t budget = costs[i].units_max;
        cr_expect_not(json_regex_search(regex, buffer_bytes(&text), &budget));
        cr_expect_gt(budget, 0, "%s", costs[i].pattern);
        uint64_t half = (costs[i].units_max - budget) / 2, again = costs[i].units_max;
        cr_expect(!json_regex_search(regex, buffer_bytes(&text), &half) && half == 0);
        cr_expect(!json_regex_search(regex, buffer_bytes(&text), &again) && again == budget);
        json_regex_destroy(regex);
    }
    buffer_clear(&text);
    uint64_t budget = 1000;
    cr_expect(json_regex_create(BYTES("(a{1000}){0}"), &budget, &(bool){false}) == NULL &&
              budget == 0);
}

enum { TEXT_MAX = 7 };
static const char *const letters[] = {"a", "b", "é", "\n"};

/* The model of a pattern: for each start in the text, the set of positions where a match ends. */
struct ends {
    unsigned from[TEXT_MAX + 1];
};

struct model {
    struct random random;
    struct buffer pattern;
    unsigned text[TEXT_MAX], size; /* indexes of letters */
};

static struct ends empty_match(void) {
    struct ends ends;
    for (unsigned i = 0; i <= TEXT_MAX; i++)
        ends.from[i] = 1u << i;
    return ends;
}

static struct ends followed_by(struct ends first, struct ends second) {
    struct ends ends = {0};
    for (unsigned i = 0; i <= TEXT_MAX; i++)
        for (unsigned j = 0; j <= TEXT_MAX; j++)
            if (first.from[i] >> j & 1) ends.from[i] |= second.from[j];
    return ends;
}

static struct ends either(struct ends a, struct ends b) {
    for (unsigned i = 0; i <= TEXT_MAX; i++)
        a.from[i] |= b.from[i];
    return a;
}

static struct ends generate_atom(struct model *model) {
    static const struct {
        const char *pattern;
        unsigned letter_mask;
    } atoms[] = {{"a", 1},   {"a", 1},      {"b", 2}, {"é", 4}, {".", 7}, {"[^a]", 14},
                 {"\\W", 8}, {"(?i:É)", 4}, {"^"},    {"$"},    {"\\b"},  {"()"}};
    size_t choice = random_below(&model->random, COUNT_OF(atoms));
    const char *pattern = atoms[choice].pattern;
    buffer_append_bytes(&model->pattern, bytes_of_text(pattern));
    struct ends ends = {0};
    for (unsigned i = 0; i <= model->size; i++) {
        bool is_end = i == model->size;
        bool is_boundary = (i > 0 && model->text[i - 1] != 3) != (!is_end && model->text[i] != 3);
        if (atoms[choice].letter_mask != 0)
            ends.from[i] =
                is_end ? 0 : (atoms[choice].letter_mask >> model->text[i] & 1) << (i + 1);
        else if (*pattern == '^'   ? i == 0
                 : *pattern == '$' ? is_end
                                   : *pattern == '(' || is_boundary)
            ends.from[i] = 1u << i;
    }
    return ends;
}

static struct ends generate_quantifier(struct model *model, struct ends operand) {
    static const struct {
        const char *pattern;
        int min, max;
    } quantifiers[] = {{"*", 0, 10},    {"+", 1, 10},    {"?", 0, 1},
                       {"*?", 0, 10},   {"{0}", 0, 0},   {"{2}", 2, 2},
                       {"{2,}", 2, 10}, {"{0,2}", 0, 2}, {"{1,3}", 1, 3}};
    size_t choice = random_below(&model->random, 2 * COUNT_OF(quantifiers));
    if (choice >= COUNT_OF(quantifiers)) return operand;
    buffer_append_bytes(&model->pattern, bytes_of_text(quantifiers[choice].pattern));
    struct ends ends = {0}, several = empty_match();
    for (int count = 0; count <= quantifiers[choice].max; count++) {
        if (count >= quantifiers[choice].min) ends = either(ends, several);
        several = followed_by(several, operand);
    }
    return ends;
}

static struct ends generate(struct model *model, int depth) {
    struct ends ends = {0};
    for (;;) {
        struct ends sequence = empty_match();
        for (uint64_t count = 1 + random_below(&model->random, 4); count > 0; count--) {
            bool is_group = depth > 0 && random_below(&model->random, 4) == 0;
            if (is_group) buffer_append_byte(&model->pattern, '(');
            struct ends item = is_group ? generate(model, depth - 1) : generate_atom(model);
            if (is_group) buffer_append_byte(&model->pattern, ')');
            sequence = followed_by(sequence, generate_quantifier(model, item));
        }
        ends = either(ends, sequence);
        if (random_below(&model->random, 4) > 0) return ends;
        buffer_append_byte(&model->pattern, '|');
    }
}

Test(json_regex, random_patterns_agree_with_the_model) {
    int matches = 0;
    for (int seed = 0; seed < ROUNDS; seed++) {
        struct model model = {0};
        struct buffer text = {0};
        random_init(&model.random, (uint64_t)seed);
        model.size = (unsigned)random_below(&model.random, TEXT_MAX + 1);
        for (unsigned i = 0; i < model.size; i++) {
            model.text[i] = (unsigned)random_below(&model.random, 6) % COUNT_OF(letters);
            buffer_append_bytes(&text, bytes_of_text(letters[model.text[i]]));
        }
        bool from_start = seed & 1, to_end = seed & 2, expected = false;
        buffer_append_format(&model.pattern, "%s(", from_start ? "^" : "");
        struct ends ends = generate(&model, 2);
        buffer_append_format(&model.pattern, ")%s", to_end ? "$" : "");
        for (unsigned i = 0; i <= (from_start ? 0 : model.size); i++)
            expected |= ends.from[i] >> (to_end ? model.size : 0) != 0;

        struct json_regex *regex = create(buffer_bytes(&model.pattern));
        if (regex == NULL || search(regex, buffer_bytes(&text)) != expected)
            cr_assert_fail("seed %d: %.*s", seed, (int)model.pattern.size, model.pattern.data);
        matches += expected;
        json_regex_destroy(regex);
        buffer_clear(&model.pattern);
        buffer_clear(&text);
    }
    cr_expect(matches > ROUNDS / 4 && matches < ROUNDS * 3 / 4, "%d matches", matches);
}
