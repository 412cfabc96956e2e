/* word_list.c: see word_list.h. */
#include "storages/search/schema/word_list.h"

#include "base/number.h"

static void put_number(struct buffer *out, char type, uint64_t number) {
    char digits[NUMBER_TEXT_MAX];
    buffer_append_byte(out, type);
    buffer_append(out, digits, number_print_u64(digits, number));
    buffer_append_bytes(out, BYTES("\r\n"));
}

void word_list_put_head(struct buffer *out, uint32_t count) {
    put_number(out, '*', count);
}

void word_list_put(struct buffer *out, struct bytes word) {
    put_number(out, '$', word.size);
    buffer_append_bytes(out, word);
    buffer_append_bytes(out, BYTES("\r\n"));
}

/* Takes `size` bytes and the line end after them. */
static bool take_line(struct bytes *rest, uint64_t size, struct bytes *line) {
    if (size > rest->size || !bytes_equal(bytes_slice(*rest, size, 2), BYTES("\r\n"))) return false;
    *line = bytes_slice(*rest, 0, size);
    *rest = bytes_slice(*rest, size + 2, SIZE_MAX);
    return true;
}

static bool take_number(struct bytes *rest, char type, uint64_t *number) {
    if (rest->size == 0 || rest->data[0] != type) return false;
    const char *end = memchr(rest->data, '\r', rest->size);
    struct bytes line;
    return end != NULL && take_line(rest, (uint64_t)(end - rest->data), &line) &&
           number_parse_u64(bytes_slice(line, 1, SIZE_MAX), number);
}

bool word_list_take(struct bytes *rest, struct buffer *words) {
    uint64_t count, size;
    words->size = 0;
    if (!take_number(rest, '*', &count) || count > UINT32_MAX) return false;
    for (struct bytes word; count > 0; count--) {
        if (!take_number(rest, '$', &size) || !take_line(rest, size, &word)) return false;
        words_add(words, word);
    }
    return true;
}
