/* test_json_loader.c: text in pieces gives the document, or the error, that the whole text does. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/json/json_loader.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"
#include "tests/unit/fixtures/sized.h"

static struct random chance;

static uint32_t below(uint32_t bound) {
    return (uint32_t)random_below(&chance, bound);
}

static void put_string(struct buffer *out, size_t size) {
    static const char *const parts[] = {"text, [or] {not}", "\\\"", "\\\\",
                                        "\\u00e9",          "é€😀",  "\\ud83d\\ude00"};
    buffer_append_byte(out, '"');
    for (size_t end = out->size + size; out->size < end;)
        buffer_append_format(out, "%s", parts[below(COUNT_OF(parts))]);
    buffer_append_byte(out, '"');
}

/* Compact text of about this size. */
static void put_value(struct buffer *out, size_t size, unsigned depth) {
    static const char *const scalars[] = {"1", "-2.50", "1e2", "true", "null", "[]", "{}", "\"\""};
    if (size < 8) {
        buffer_append_format(out, "%s", scalars[below(COUNT_OF(scalars))]);
        return;
    }
    if (depth > 6 || below(5) == 0) {
        put_string(out, size);
        return;
    }
    bool is_object = below(2) == 0;
    size_t end = out->size + size, item_max = 1 + (size >> below(18));
    buffer_append_byte(out, is_object ? '{' : '[');
    for (unsigned i = 0; out->size < end; i++) {
        if (i > 0) buffer_append_byte(out, ',');
        bool has_long_name = is_object && i == 1 && below(4) == 0;
        if (has_long_name) put_string(out, below((uint32_t)size));
        if (is_object) buffer_append_format(out, has_long_name ? ":" : "\"n%u\":", i);
        put_value(out, below((uint32_t)item_max), depth + 1);
    }
    buffer_append_byte(out, is_object ? '}' : ']');
}

/* Returns whether the loader has built the document itself. */
static bool compare(struct bytes text) {
    struct json_parse_options options = {.size_max = JSON_SIZE_MAX};
    struct buffer wanted = {0}, got = {0};
    enum json_parse_status status = json_parse(text, options, &wanted).status;
    struct json_loader *loader = json_loader_create(7);
    for (size_t at = 0, size; at < text.size; at += size)
        json_loader_feed(loader, bytes_slice(text, at, size = 1 + below(3 * JSON_LOADER_CHUNK)));
    struct json_document *document = json_loader_end(loader, &text);
    if (document == NULL) {
        cr_assert_eq(json_parse(text, options, &got).status, status);
    } else {
        cr_assert_eq(status, JSON_PARSED);
        json_class.check(document);
        json_append_text(json_document_root(document), &got);
        json_class.destroy(document);
    }
    cr_assert(bytes_equal(buffer_bytes(&got), buffer_bytes(&wanted)));
    json_loader_destroy(loader);
    buffer_clear(&wanted);
    buffer_clear(&got);
    return document != NULL;
}

Test(json_loader, builds_compact_text_and_agrees_on_any_other) {
    for (uint64_t seed = 0; seed < sized(15, 60); seed++) {
        struct buffer text = {0};
        random_init(&chance, seed);
        put_value(&text, (2 + below(5)) * JSON_LOADER_CHUNK, 0);
        cr_assert(compare(buffer_bytes(&text)), "seed %llu", (unsigned long long)seed);
        for (unsigned i = 0; i < 4; i++) {
            size_t at = i == 0 ? text.size - 1 - below(3) : below((uint32_t)text.size);
            char old = text.data[at];
            text.data[at] = " ,:\"\\[]{}1\xff"[below(11)];
            (void)compare(buffer_bytes(&text));
            text.data[at] = old;
        }
        (void)compare(bytes_slice(buffer_bytes(&text), 0, below((uint32_t)text.size)));
        buffer_clear(&text);
    }
}

/* In a pattern, "*" is a long run of the filler, and "<" and ">" are `depth` brackets. */
Test(json_loader, agrees_on_the_edges) {
    static const struct {
        const char *pattern, *filler;
        unsigned depth;
        bool is_built;
    } cases[] = {
        {"<*1>", "1,", JSON_DEPTH_MAX, true},
        {"<*1>", "1,", JSON_DEPTH_MAX + 1, false},
        {"<*1>", "[],", JSON_DEPTH_MAX, false},
        {"<\"*\">", "x", JSON_DEPTH_MAX, true},
        {"{\"*\":[1],\"b\":2}", "x", 0, true},
        {"{\"a\":1,\"b\":[*1],\"a\":2}", "1,", 0, false},
        {"[{\"a\":1,\"b\":[*1],\"\\u0061\":2},3]", "1,", 0, false},
        {"{*\"a\":2}", "\"a\":1,", 0, false},
        {"[[*1],[*]]", " ", 0, false},
        {"[*]", "1,", 0, false},
        {"[,*1]", "1,", 0, false},
        {"[[*1],]", "1,", 0, false},
        {"[[*1][*1]]", "1,", 0, false},
        {"[*1] ", "1,", 0, false},
        {"[*1]]", "1,", 0, false},
        {" [*1]", "1,", 0, false},
        {"0.*", "0", 0, false},
    };
    random_init(&chance, 1);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer text = {0};
        for (const char *at = cases[i].pattern; *at != '\0'; at++) {
            bool is_bracket = *at == '<' || *at == '>';
            for (size_t end = text.size + 3 * JSON_LOADER_CHUNK; *at == '*' && text.size < end;)
                buffer_append_bytes(&text, bytes_of_text(cases[i].filler));
            for (unsigned k = 0; is_bracket && k < cases[i].depth; k++)
                buffer_append_byte(&text, *at == '<' ? '[' : ']');
            if (*at != '*' && !is_bracket) buffer_append_byte(&text, *at);
        }
        cr_expect_eq(compare(buffer_bytes(&text)), cases[i].is_built, "%s", cases[i].pattern);
        buffer_clear(&text);
    }
}
