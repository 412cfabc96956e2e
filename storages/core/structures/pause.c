/* pause.c: see pause.h. */
#include "storages/core/structures/pause.h"

#include "base/hash.h"
#include "base/number.h"

uint64_t pause_digest(const struct pause *pause, uint64_t digest) {
    if (pause->count == 0) return digest;
    digest = hash_chain(hash_chain(digest, pause->count), pause->mode);
    return hash_chain(digest, (uint64_t)pause->until_ms);
}

/* With a blank at its end: 93116a8 and ec30386 look for one behind each word, and end without. */
void pause_print(const struct pause *pause, struct buffer *out) {
    buffer_append_format(out, "%lld %u %u ", (long long)pause->until_ms, pause->count, pause->mode);
}

/* The word in front of the next space, or the rest. */
static struct bytes take_word(struct bytes *text) {
    size_t size = 0;
    while (size < text->size && text->data[size] != ' ')
        size++;
    struct bytes word = bytes_slice(*text, 0, size);
    *text = bytes_slice(*text, size == text->size ? size : size + 1, SIZE_MAX);
    return word;
}

bool pause_parse(struct pause *pause, struct bytes text) {
    uint64_t count, mode;
    bool sound = number_parse_i64(take_word(&text), &pause->until_ms) &&
                 number_parse_u64(take_word(&text), &count) &&
                 number_parse_u64(take_word(&text), &mode) && text.size == 0 && count > 0 &&
                 count <= UINT32_MAX && mode <= PAUSE_ALL;
    if (!sound) return false;
    pause->count = (uint32_t)count;
    pause->mode = (uint8_t)mode;
    return true;
}
