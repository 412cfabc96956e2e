/* json_text.c: see json_text.h. */
#include "storages/json/json_text.h"

#include "storages/json/json_vector.h"

/* --- lists ------------------------------------------------------------------------------------ */

struct scan {
    uint32_t commas_left; /* it stops at the comma that brings this to 0 */
    uint32_t depth;
    bool in_string;
};

/* Bit i of the result is the parity of bits 0 to i. */
static inline uint32_t running_parity(uint32_t bits) {
    bits ^= bits << 1;
    bits ^= bits << 2;
    bits ^= bits << 4;
    return bits ^ bits << 8;
}

/* Scans a vector without backslashes. Returns the position where the scan stops, or -1. */
static inline int scan_vector(struct scan *scan, json_vector vector) {
    uint32_t in_string = running_parity(json_vector_bits(vector == '"'));
    if (scan->in_string) in_string = ~in_string;
    scan->in_string = in_string >> (JSON_VECTOR_SIZE - 1) & 1;
    json_vector folded = vector | ('{' ^ '['); /* square brackets become braces */
    uint32_t opening = json_vector_bits(folded == '{');
    uint32_t brackets = (opening | json_vector_bits(folded == '}')) & ~in_string;
    uint32_t commas = json_vector_bits(vector == ',') & ~in_string;
    for (;;) {
        uint32_t bracket = brackets & -brackets, before = bracket - 1;
        for (uint32_t own = scan->depth == 0 ? commas & before : 0; own != 0; own &= own - 1)
            if (--scan->commas_left == 0) return __builtin_ctz(own);
        if (bracket == 0) return -1;
        if (opening & bracket)
            scan->depth++;
        else if (scan->depth-- == 0)
            return __builtin_ctz(bracket);
        commas &= ~before;
        brackets ^= bracket;
    }
}

/* True if the scan stops at this byte, which is not escaped. */
static inline bool scan_byte(struct scan *scan, char byte) {
    if (byte == '"') scan->in_string = !scan->in_string;
    if (scan->in_string) return false;
    if (byte == ',') return scan->depth == 0 && --scan->commas_left == 0;
    if (byte == '[' || byte == '{') scan->depth++;
    return (byte == ']' || byte == '}') && scan->depth-- == 0;
}

static inline const char *scan_list(struct scan *scan, const char *at, const char *end) {
    while (at < end) {
        const char *limit = end - at < JSON_VECTOR_SIZE ? end : at + JSON_VECTOR_SIZE;
        if (limit - at == JSON_VECTOR_SIZE && json_vector_bits(json_vector_load(at) == '\\') == 0) {
            int stop = scan_vector(scan, json_vector_load(at));
            if (stop >= 0) return at + stop;
            at = limit;
        }
        for (; at < limit; at += *at == '\\' ? 2 : 1)
            if (scan_byte(scan, *at)) return at;
    }
    return end;
}

const char *json_skip_items(const char *at, const char *end, uint32_t count) {
    return scan_list(&(struct scan){.commas_left = count}, at, end);
}

uint32_t json_count_items(struct bytes list) {
    if (list.size == 0) return 0;
    struct scan scan = {.commas_left = UINT32_MAX};
    (void)scan_list(&scan, list.data, list.data + list.size);
    return UINT32_MAX - scan.commas_left + 1;
}

void json_find_large_containers(struct bytes text, size_t size_max, struct buffer *found) {
    size_t places[JSON_DEPTH_MAX]; /* in `found`, of the containers that are open */
    uint32_t depth = 0;
    for (const char *at = text.data, *end = at + text.size; at < end;) {
        char byte = *at;
        if (byte == '[' || byte == '{') {
            CHECK(depth < JSON_DEPTH_MAX);
            places[depth++] = found->size;
            buffer_append(found, &(struct bytes){at}, sizeof(struct bytes));
        }
        at = byte == '"' ? json_skip_string(at) : at + 1;
        if (byte != ']' && byte != '}') continue;
        CHECK(depth > 0);
        struct bytes *container = (struct bytes *)(void *)(found->data + places[--depth]);
        container->size = (size_t)(at - container->data);
        if (container->size <= size_max) found->size = places[depth];
    }
}

struct json_census json_count_large_values(struct bytes text, size_t size_max) {
    struct open_container {
        const char *start;
        uint64_t members;
    } open[JSON_DEPTH_MAX + 1] = {{0}}, *inner = open;
    struct json_census census = {0};
    for (const char *at = text.data, *end = at + text.size; at < end;) {
        const char *start = at;
        at = *at == '"' ? json_skip_string(at) : at + 1;
        if (*start == '"') {
            bool is_name = at < end && *at == ':';
            inner->members += is_name;
            census.values += !is_name && (size_t)(at - start) > size_max;
        } else if (*start == '[' || *start == '{') {
            CHECK(inner < open + JSON_DEPTH_MAX);
            *++inner = (struct open_container){start};
        } else if (*start == ']' || *start == '}') {
            CHECK(inner > open);
            bool is_large = (size_t)(at - inner->start) > size_max;
            census.values += is_large;
            census.members += is_large ? inner->members : 0;
            inner--;
        }
    }
    return census;
}

const char *json_skip_string(const char *at) {
    for (at++; *at != '"'; at++)
        if (*at == '\\') at++;
    return at + 1;
}

/* --- strings ---------------------------------------------------------------------------------- */

/* The characters that have an escape of two bytes, and the second bytes of those. */
static const char escaped_characters[] = "\"\\\b\f\n\r\t", escape_letters[] = "\"\\bfnrt";
enum { SHORT_ESCAPES = sizeof(escape_letters) - 1 };

/* Escapes often come in runs, for which memchr() is slow. */
static const char *next_escape(const char *at, const char *end) {
    enum { NEARBY = 4 };
    for (unsigned i = 0; i < NEARBY && at < end; i++, at++)
        if (*at == '\\') return at;
    const char *escape = at == end ? NULL : memchr(at, '\\', (size_t)(end - at));
    return escape == NULL ? end : escape;
}

static size_t escape_size(const char *escape) {
    return escape[1] == 'u' ? JSON_ESCAPE_MAX : 2;
}

size_t json_unescaped_size(struct bytes escaped) {
    const char *end = escaped.data + escaped.size;
    size_t size = escaped.size;
    for (const char *at = escaped.data; (at = next_escape(at, end)) < end; at += escape_size(at))
        size -= escape_size(at) - 1;
    return size;
}

void json_unescape(struct bytes escaped, struct buffer *out) {
    for (const char *at = escaped.data, *end = at + escaped.size; at < end;) {
        const char *escape = next_escape(at, end);
        buffer_append(out, at, (size_t)(escape - at));
        if (escape == end) return;
        uint32_t character = 0;
        size_t size = json_read_escape(escape, end, &character);
        CHECK(size > 0);
        buffer_append_byte(out, (char)character);
        at = escape + size;
    }
}

size_t json_escaped_prefix(struct bytes escaped, size_t size_max) {
    if (escaped.size <= size_max) return escaped.size;
    const char *end = escaped.data + size_max;
    for (const char *at = escaped.data; (at = next_escape(at, end)) < end; at += escape_size(at))
        if (at + escape_size(at) > end) return (size_t)(at - escaped.data);
    return size_max;
}

size_t json_put_utf8(char out[static 4], uint32_t character) {
    static const uint8_t first_bits[] = {[2] = 0xc0, [3] = 0xe0, [4] = 0xf0};
    size_t size = 1 + (character >= 0x80) + (character >= 0x800) + (character >= 0x10000);
    for (size_t i = size - 1; i > 0; i--, character >>= 6)
        out[i] = (char)(0x80 | (character & 0x3f));
    out[0] = (char)(first_bits[size] | character);
    return size;
}

size_t json_put_character(char out[static JSON_ESCAPE_MAX], uint32_t character) {
    if (character >= 0x80) return json_put_utf8(out, character);
    if (character >= ' ' && character != '"' && character != '\\') {
        out[0] = (char)character;
        return 1;
    }
    const char *known = memchr(escaped_characters, (int)character, SHORT_ESCAPES);
    out[0] = '\\';
    if (known != NULL) {
        out[1] = escape_letters[known - escaped_characters];
        return 2;
    }
    out[1] = 'u';
    for (unsigned i = 0; i < 4; i++)
        out[2 + i] = "0123456789abcdef"[character >> (12 - 4 * i) & 15];
    return JSON_ESCAPE_MAX;
}

void json_quote(struct bytes text, struct buffer *out) {
    buffer_append_byte(out, '"');
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = (uint8_t)text.data[i];
        if (byte >= 0x80)
            buffer_append_byte(out, text.data[i]);
        else
            out->size += json_put_character(buffer_reserve(out, JSON_ESCAPE_MAX), byte);
    }
    buffer_append_byte(out, '"');
}

/* --- for parsers ------------------------------------------------------------------------------ */

enum { HIGH_SURROGATE = 0xd800, LOW_SURROGATE = 0xdc00, AFTER_SURROGATES = 0xe000 };

size_t json_read_utf8(struct bytes text, uint32_t *character) {
    static const uint32_t least[] = {[2] = 0x80, [3] = 0x800, [4] = 0x10000};
    uint32_t code = *character = (uint8_t)text.data[0];
    if (code < 0x80) return 1;
    size_t size = 2 + (code >= 0xe0) + (code >= 0xf0);
    if (code < 0xc0 || code >= 0xf8 || text.size < size) return 0;
    code &= 0x7fu >> size;
    for (size_t i = 1; i < size; i++) {
        if ((text.data[i] & 0xc0) != 0x80) return 0;
        code = code << 6 | (text.data[i] & 0x3f);
    }
    *character = code;
    bool is_surrogate = code >= HIGH_SURROGATE && code < AFTER_SURROGATES;
    return code < least[size] || code > 0x10ffff || is_surrogate ? 0 : size;
}

size_t json_utf8_size(const char *at, const char *end) {
    return json_read_utf8(bytes_of(at, (size_t)(end - at)), &(uint32_t){0});
}

bool json_is_utf8(struct bytes text) {
    for (size_t at = 0, size; at < text.size; at += size) {
        size = json_utf8_size(text.data + at, text.data + text.size);
        if (size == 0) return false;
    }
    return true;
}

/* Reads \uXXXX. */
static bool read_code_unit(const char *at, const char *end, uint32_t *unit) {
    if (end - at < JSON_ESCAPE_MAX || at[0] != '\\' || at[1] != 'u') return false;
    *unit = 0;
    for (unsigned i = 2; i < JSON_ESCAPE_MAX; i++) {
        char digit = byte_lower(at[i]);
        bool is_decimal = digit >= '0' && digit <= '9';
        if (!is_decimal && (digit < 'a' || digit > 'f')) return false;
        *unit = *unit << 4 | (uint32_t)(is_decimal ? digit - '0' : digit - 'a' + 10);
    }
    return true;
}

size_t json_read_escape(const char *at, const char *end, uint32_t *character) {
    if (end - at < 2) return 0;
    const char *letter = memchr(escape_letters, at[1], SHORT_ESCAPES);
    if (letter != NULL || at[1] == '/') {
        *character = letter == NULL ? '/' : (uint8_t)escaped_characters[letter - escape_letters];
        return 2;
    }
    if (!read_code_unit(at, end, character)) return 0;
    if (*character < HIGH_SURROGATE || *character >= AFTER_SURROGATES) return JSON_ESCAPE_MAX;
    uint32_t low;
    if (*character >= LOW_SURROGATE || !read_code_unit(at + JSON_ESCAPE_MAX, end, &low) ||
        low < LOW_SURROGATE || low >= AFTER_SURROGATES)
        return 0;
    *character = 0x10000 + ((*character - HIGH_SURROGATE) << 10) + (low - LOW_SURROGATE);
    return (size_t)2 * JSON_ESCAPE_MAX;
}
