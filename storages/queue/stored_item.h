/* stored_item.h: how a block of a queue stores an item.
 *
 * An item begins and ends with a tag byte, so it can be walked in both directions. Numbers take
 * half a byte for each character:
 *
 *     size, bytes, size               up to STORED_SHORT_MAX bytes
 *     ff, u32 size, bytes, u32, ff    longer ones
 *     tag, half bytes, tag            3 to 20 characters of "-./0123456789:;<"; the tag has the
 * size tag, tag                        one or two digits, each in a tag
 *
 * The form is node-local and in no file. Replicated decisions use stored_logical_size(). */
#pragma once

#include "base/bytes.h"

enum {
    STORED_SHORT_MAX = 225,
    STORED_HALVES_MIN = 3,
    STORED_HALVES_MAX = 20,
    STORED_HALF_ZERO = '-', /* the character that a half byte of 0 stands for */

    STORED_TAG_DIGIT = STORED_SHORT_MAX + 1, /* plus the digit */
    STORED_TAG_NO_DIGIT = STORED_TAG_DIGIT + 10,
    STORED_TAG_HALVES = STORED_TAG_NO_DIGIT + 1 - STORED_HALVES_MIN, /* plus the size */
    STORED_TAG_LONG = 0xff,
};
_Static_assert(STORED_TAG_HALVES + STORED_HALVES_MAX + 1 == STORED_TAG_LONG,
               "every tag has one meaning");

/* Of an item with so many bytes of text. */
static inline uint32_t stored_logical_size(size_t size) {
    return (uint32_t)size + (size < 255 ? 2 : 10);
}

/* --- writing ---------------------------------------------------------------------------------- */

static inline bool stored_fits_halves(struct bytes text) {
    const uint64_t each = 0x0101010101010101u;
    uint64_t all = 0;
    if (text.size < 8) {
        for (size_t i = 0; i < text.size; i++)
            all |= (uint8_t)(text.data[i] - STORED_HALF_ZERO);
    } else { /* Three words, which may overlap. A borrow comes only from a byte that fails. */
        size_t last = text.size - 8;
        all = (load_u64(text.data) - STORED_HALF_ZERO * each) |
              (load_u64(text.data + last / 2) - STORED_HALF_ZERO * each) |
              (load_u64(text.data + last) - STORED_HALF_ZERO * each);
    }
    return (all & 0xf0 * each) == 0;
}

/* The bytes that stored_write() needs for it. */
static inline uint32_t stored_size_for(struct bytes text) {
    uint32_t size = (uint32_t)text.size;
    if (size > STORED_HALVES_MAX) return size + (size <= STORED_SHORT_MAX ? 2 : 10);
    if (size == 0 || (uint8_t)(text.data[0] - STORED_HALF_ZERO) > 15) return size + 2;
    if (size >= STORED_HALVES_MIN) return stored_fits_halves(text) ? (size + 1) / 2 + 2 : size + 2;
    bool is_digits =
        (uint8_t)(text.data[0] - '0') < 10 && (uint8_t)(text.data[size - 1] - '0') < 10;
    return is_digits ? 2 : size + 2;
}

static inline void stored_write_halves(char *at, struct bytes text) {
    for (size_t i = 0; i < text.size; i += 2) {
        int high = i + 1 < text.size ? text.data[i + 1] - STORED_HALF_ZERO : 0;
        at[i / 2] = (char)((text.data[i] - STORED_HALF_ZERO) | high << 4);
    }
}

/* `size` is stored_size_for(text). A long text may overlap its place. */
static inline void stored_write(char *at, struct bytes text, uint32_t size) {
    if (text.size > STORED_SHORT_MAX) {
        memmove(at + 5, text.data, text.size);
        at[0] = at[size - 1] = (char)STORED_TAG_LONG;
        store_u32(at + 1, (uint32_t)text.size);
        store_u32(at + size - 5, (uint32_t)text.size);
    } else if (size == text.size + 2) {
        if (text.size > 0) memmove(at + 1, text.data, text.size);
        at[0] = at[size - 1] = (char)text.size;
    } else if (size == 2) {
        at[0] = (char)(STORED_TAG_DIGIT + text.data[0] - '0');
        at[1] =
            (char)(text.size == 1 ? STORED_TAG_NO_DIGIT : STORED_TAG_DIGIT + text.data[1] - '0');
    } else {
        stored_write_halves(at + 1, text);
        at[0] = at[size - 1] = (char)(STORED_TAG_HALVES + text.size);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

/* `long_size` is read only for STORED_TAG_LONG. */
static inline uint32_t stored_size_by_tag(uint32_t tag, const char *at, int long_size) {
    if (LIKELY(tag <= STORED_SHORT_MAX)) return tag + 2;
    if (tag == STORED_TAG_LONG) return load_u32(at + long_size) + 10;
    return tag <= STORED_TAG_NO_DIGIT ? 2 : (tag - STORED_TAG_HALVES + 5) / 2;
}

/* The stored bytes of the item that begins here, and of the one that ends here. */
static inline uint32_t stored_size_at(const char *at) {
    return stored_size_by_tag((uint8_t)at[0], at, 1);
}

static inline uint32_t stored_size_before(const char *end) {
    return stored_size_by_tag((uint8_t)end[-1], end, -5);
}

/* Whether stored_read() needs its scratch. */
static inline bool stored_is_number(const char *at) {
    return (uint8_t)at[0] > STORED_SHORT_MAX && (uint8_t)at[0] != STORED_TAG_LONG;
}

static inline uint32_t stored_text_size(const char *at) {
    uint32_t tag = (uint8_t)at[0];
    if (LIKELY(tag <= STORED_SHORT_MAX)) return tag;
    if (tag == STORED_TAG_LONG) return load_u32(at + 1);
    if (tag > STORED_TAG_NO_DIGIT) return tag - STORED_TAG_HALVES;
    return (uint8_t)at[1] == STORED_TAG_NO_DIGIT ? 1 : 2;
}

/* Of a number with `size` characters. */
static inline char stored_character(const char *at, size_t size, size_t index) {
    if (size < STORED_HALVES_MIN) return (char)((uint8_t)at[index] - STORED_TAG_DIGIT + '0');
    return (char)(((uint8_t)at[1 + index / 2] >> index % 2 * 4 & 15) + STORED_HALF_ZERO);
}

/* Writes at most one byte more than its text has. */
static inline struct bytes stored_read(const char *at, char *scratch) {
    uint32_t size = stored_text_size(at);
    if (LIKELY(!stored_is_number(at)))
        return bytes_of(at + (size <= STORED_SHORT_MAX ? 1 : 5), size);
    if (size < STORED_HALVES_MIN) {
        scratch[0] = stored_character(at, size, 0);
        scratch[1] = stored_character(at, size, 1);
        return bytes_of(scratch, size);
    }
    for (uint32_t i = 0; i < size; i += 2) {
        unsigned both = (uint8_t) * ++at;
        store_u16(scratch + i,
                  (uint16_t)(((both | both << 4) & 0x0f0f) + STORED_HALF_ZERO * 0x0101));
    }
    return bytes_of(scratch, size);
}

/* Requires a text of the item's size. Numbers in one list tend to differ in their last digits. */
static inline bool stored_has_text(const char *at, struct bytes text) {
    if (!stored_is_number(at)) return bytes_equal(stored_read(at, NULL), text);
    for (size_t i = text.size; i-- > 0;)
        if (stored_character(at, text.size, i) != text.data[i]) return false;
    return true;
}
