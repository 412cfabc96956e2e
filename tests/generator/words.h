/* words.h: one command under construction: a list of byte strings that owns its bytes.
 *
 * A zeroed struct is an empty list. Spans from words_at() are valid until the next change. */
#pragma once

#include "base/buffer.h"

struct words {
    struct buffer text;
    struct buffer spans; /* offset and size in `text` of each word */
};

void words_clear(struct words *words);
uint32_t words_count(const struct words *words);
struct bytes words_at(const struct words *words, uint32_t index);

/* `word` must not point into this list. */
void words_add(struct words *words, struct bytes word);
void words_add_text(struct words *words, const char *text);
void words_add_integer(struct words *words, int64_t value);
/* Moves the last word to `index`, where it replaces the word that was there. */
void words_move_last(struct words *words, uint32_t index);
void words_remove(struct words *words, uint32_t index);
/* Appends the word at `index` a second time. */
void words_repeat(struct words *words, uint32_t index);

/* Appends the list as a RESP request. */
void words_write(const struct words *words, struct buffer *out);
/* A hash of the arguments from index 1 on, to recognize a call when it runs. */
uint64_t words_hash(const struct words *words);
uint64_t words_hash_of(const struct bytes *args, uint32_t count);
