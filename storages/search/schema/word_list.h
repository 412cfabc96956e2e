/* word_list.h: lists of words as RESP arrays of bulk strings, the stored form of definitions. */
#pragma once

#include "base/buffer.h"

/* A list is its head and then that many words. */
void word_list_put_head(struct buffer *out, uint32_t count);
void word_list_put(struct buffer *out, struct bytes word);

/* Takes one list from untrusted text. Replaces the contents of `words` with a struct bytes for each
 * word, which borrows from the text. */
bool word_list_take(struct bytes *rest, struct buffer *words) MUST_USE;

/* For a buffer of struct bytes. */
static inline struct bytes *words_of(const struct buffer *words) {
    return (struct bytes *)(void *)words->data;
}

static inline uint32_t words_count(const struct buffer *words) {
    return (uint32_t)(words->size / sizeof(struct bytes));
}

static inline void words_add(struct buffer *words, struct bytes word) {
    buffer_append(words, &word, sizeof(word));
}
