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

size_t printable_invisible_size(struct bytes text, size_t at) {
    static const struct {
        const char *first, *last;
        bool only_after_ascii; /* elsewhere it is a part of a visible character */
    } ranges[] = {
        {"\x01", "\x08", false},
        {"\x0e", "\x1f", false},
        {"\x7f", "\x7f", false},
        {"\xa0", "\xa0", true},                  /* the no-break space of Windows-1252 */
        {"\xc2\x80", "\xc2\xa0", false},         /* controls and the no-break space */
        {"\xc2\xad", "\xc2\xad", false},         /* the soft hyphen */
        {"\xe2\x80\x80", "\xe2\x80\x8b", false}, /* spaces of other widths */
        {"\xe2\x80\x8c", "\xe2\x80\x8f", true},  /* joiners and marks of direction */
        {"\xe2\x80\xa8", "\xe2\x80\xaf", false}, /* separators and the narrow no-break space */
        {"\xe2\x81\x9f", "\xe2\x81\xaf", false}, /* the word joiner and its neighbors */
        {"\xe3\x80\x80", "\xe3\x80\x80", false}, /* the ideographic space */
        {"\xef\xbb\xbf", "\xef\xbb\xbf", false}, /* the byte-order mark */
    };
    const char *here = text.data + at;
    if (*here >= ' ' && *here <= '~') return 0;
    bool is_after_ascii = at == 0 || (unsigned char)here[-1] < 0x80;
    for (size_t i = 0; i < COUNT_OF(ranges); i++) {
        size_t size = strlen(ranges[i].first);
        if (size <= text.size - at && (is_after_ascii || !ranges[i].only_after_ascii) &&
            memcmp(here, ranges[i].first, size) >= 0 && memcmp(here, ranges[i].last, size) <= 0)
            return size;
    }
    return 0;
}
