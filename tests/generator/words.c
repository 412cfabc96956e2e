/* words.c: see words.h. */
#include "tests/generator/words.h"

#include <stdio.h>

#include "base/hash.h"
#include "resp/reply.h"

struct span {
    size_t offset, size;
};

static struct span *span_at(const struct words *words, uint32_t index) {
    CHECK(index < words_count(words));
    return (struct span *)(void *)words->spans.data + index;
}

void words_clear(struct words *words) {
    buffer_clear(&words->text);
    buffer_clear(&words->spans);
}

uint32_t words_count(const struct words *words) {
    return (uint32_t)(words->spans.size / sizeof(struct span));
}

struct bytes words_at(const struct words *words, uint32_t index) {
    const struct span *span = span_at(words, index);
    return span->size == 0 ? bytes_of("", 0)
                           : bytes_of(words->text.data + span->offset, span->size);
}

void words_add(struct words *words, struct bytes word) {
    struct span span = {words->text.size, word.size};
    buffer_append_bytes(&words->text, word);
    buffer_append(&words->spans, &span, sizeof(span));
}

void words_add_text(struct words *words, const char *text) {
    words_add(words, bytes_of_text(text));
}

void words_add_integer(struct words *words, int64_t value) {
    char text[24];
    snprintf(text, sizeof(text), "%lld", (long long)value);
    words_add_text(words, text);
}

void words_move_last(struct words *words, uint32_t index) {
    uint32_t last = words_count(words) - 1;
    CHECK(index < last);
    *span_at(words, index) = *span_at(words, last);
    words->spans.size -= sizeof(struct span);
}

void words_remove(struct words *words, uint32_t index) {
    struct span *span = span_at(words, index);
    memmove(span, span + 1, (words_count(words) - index - 1) * sizeof(*span));
    words->spans.size -= sizeof(*span);
}

void words_repeat(struct words *words, uint32_t index) {
    struct span span = *span_at(words, index);
    buffer_append(&words->spans, &span, sizeof(span));
}

void words_write(const struct words *words, struct buffer *out) {
    struct reply writer = {.out = out, .protocol = 2};
    reply_array(&writer, words_count(words));
    for (uint32_t i = 0; i < words_count(words); i++)
        reply_bulk(&writer, words_at(words, i));
}

uint64_t words_hash(const struct words *words) {
    uint64_t hash = 0;
    for (uint32_t i = 1; i < words_count(words); i++)
        hash = hash_bytes(words_at(words, i), hash);
    return hash;
}

uint64_t words_hash_of(const struct bytes *args, uint32_t count) {
    uint64_t hash = 0;
    for (uint32_t i = 1; i < count; i++)
        hash = hash_bytes(args[i], hash);
    return hash;
}
