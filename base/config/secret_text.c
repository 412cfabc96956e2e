/* secret_text.c: see secret_text.h. */
#include "base/config/secret_text.h"

#include "base/printable.h"

static bool is_line_end(char byte) {
    return byte == '\n' || byte == '\r';
}

const char *secret_text_parse(struct bytes *text) {
    const struct bytes mark = BYTES("\xef\xbb\xbf");
    if (bytes_equal(bytes_slice(*text, 0, mark.size), mark))
        *text = bytes_slice(*text, mark.size, SIZE_MAX);
    while (text->size > 0 && is_line_end(text->data[text->size - 1]))
        text->size--;
    if (text->size == 0) return "is empty";
    if (memchr(text->data, '\0', text->size) != NULL)
        return "has a NUL byte, so it may be UTF-16 instead of UTF-8";
    return is_line_end(text->data[0]) ? "has an empty first line" : NULL;
}

const char *secret_text_warning(struct bytes secret) {
    for (size_t at = 0; at < secret.size; at++) {
        if (is_line_end(secret.data[at])) return "has several lines, which together are the secret";
        size_t size = byte_is_space(secret.data[at]) ? 1 : printable_invisible_size(secret, at);
        if (size > 0 && (at == 0 || at + size == secret.size))
            return "begins or ends with a space, which is part of the secret";
    }
    return NULL;
}
