/* key_slot.c: see key_slot.h.
 *
 * The CRC's polynomial, P = x^16 + x^12 + x^5 + 1, has so few terms that shifts divide by it eight
 * bytes at a time. Lookup tables would compete with the keys for the CPU's cache. */
#include "storages/core/slots/key_slot.h"

/* The remainder of word * x^16 divided by P.
 *
 * The quotient q satisfies q = word + a * q, where a stands for the shifts to the right by 4, 11
 * and 16 bits. Over GF(2), 1 / (1 + a) = (1 + a)(1 + a^2)(1 + a^4)(1 + a^8) within 64 bits, and
 * squaring doubles each shift. The remainder is the low 16 bits of q * P. */
static uint16_t crc16_of_word(uint64_t word) {
    uint64_t q = word;
    q ^= q >> 4 ^ q >> 11 ^ q >> 16;
    q ^= q >> 8 ^ q >> 22 ^ q >> 32;
    q ^= q >> 16 ^ q >> 44;
    q ^= q >> 32;
    return (uint16_t)(q << 12 ^ q << 5 ^ q);
}

static uint64_t load_big_endian(const char *bytes) {
    return __builtin_bswap64(load_u64(bytes));
}

/* Leading zero bytes do not change this CRC, so the incomplete word comes first. */
static uint16_t crc16(struct bytes text) {
    size_t head = text.size % 8;
    uint64_t word = 0;
    if (text.size < 8) {
        for (size_t i = 0; i < head; i++)
            word = word << 8 | (uint8_t)text.data[i];
    } else if (head > 0) {
        word = load_big_endian(text.data) >> (64 - 8 * head);
    }
    uint16_t crc = crc16_of_word(word);
    for (size_t at = head; at < text.size; at += 8)
        crc = crc16_of_word(load_big_endian(text.data + at) ^ (uint64_t)crc << 48);
    return crc;
}

static struct bytes hashed_part(struct bytes key) {
    const char *open = key.size == 0 ? NULL : memchr(key.data, '{', key.size);
    if (open == NULL) return key;
    const char *tag = open + 1;
    const char *close = memchr(tag, '}', key.size - (size_t)(tag - key.data));
    return close == NULL || close == tag ? key : bytes_of(tag, (size_t)(close - tag));
}

uint16_t key_slot(struct bytes key) {
    return crc16(hashed_part(key)) % SLOT_COUNT;
}
