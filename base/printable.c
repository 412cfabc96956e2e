/* printable.c: see printable.h. */
#include "base/printable.h"

static bool is_printable(uint32_t code) {
    bool is_control = code < 0x20 || (code >= 0x7f && code < 0xa0);
    bool is_line_separator = code == 0x2028 || code == 0x2029;
    bool is_surrogate = code >= 0xd800 && code <= 0xdfff;
    return !is_control && !is_line_separator && !is_surrogate && code <= 0x10ffff;
}

/* The size of the printable character that `text` begins with, or 0 if there is none. */
static size_t printable_size(struct bytes text) {
    static const uint32_t shortest_form_from[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint32_t code = (unsigned char)text.data[0];
    if (code < 0x80) return is_printable(code) ? 1 : 0;
    if (code < 0xc0 || code >= 0xf8) return 0;
    size_t size = 2 + (size_t)(code >= 0xe0) + (size_t)(code >= 0xf0);
    if (size > text.size) return 0;
    code &= 0x7fu >> size;
    for (size_t i = 1; i < size; i++) {
        uint32_t next = (unsigned char)text.data[i];
        if ((next & 0xc0) != 0x80) return 0;
        code = code << 6 | (next & 0x3f);
    }
    return code >= shortest_form_from[size] && is_printable(code) ? size : 0;
}

static void append_escaped(struct buffer *out, unsigned char byte) {
    static const char digits[] = "0123456789abcdef";
    if (byte == '\n')
        buffer_append(out, "\\n", 2);
    else if (byte == '\r')
        buffer_append(out, "\\r", 2);
    else if (byte == '\t')
        buffer_append(out, "\\t", 2);
    else
        buffer_append(out, (char[]){'\\', 'x', digits[byte >> 4], digits[byte & 15]}, 4);
}

void printable_append(struct buffer *out, struct bytes text) {
    size_t start = 0, at = 0;
    while (at < text.size) {
        size_t size = printable_size(bytes_of(text.data + at, text.size - at));
        at += size;
        if (size > 0) continue;
        buffer_append(out, text.data + start, at - start);
        append_escaped(out, (unsigned char)text.data[at]);
        start = ++at;
    }
    if (at > start) buffer_append(out, text.data + start, at - start);
}
