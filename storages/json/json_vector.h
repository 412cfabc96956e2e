/* json_vector.h: compares 16 bytes of text at once. */
#pragma once

#include "base/bytes.h"

enum { JSON_VECTOR_SIZE = 16 };

/* Comparing a vector with a character gives -1 in each byte for which the comparison holds. */
typedef signed char json_vector __attribute__((vector_size(JSON_VECTOR_SIZE)));

static inline json_vector json_vector_load(const char *at) {
    json_vector vector;
    memcpy(&vector, at, sizeof(vector));
    return vector;
}

/* Bit i of the result is the highest bit of byte i. */
static inline uint32_t json_vector_bits(json_vector vector) {
#ifdef __SSE2__
    typedef char chars __attribute__((vector_size(JSON_VECTOR_SIZE)));
    return (uint32_t)__builtin_ia32_pmovmskb128((chars)vector);
#else
    const uint64_t highest = 0x8080808080808080, gather = 0x0002040810204081;
    uint64_t halves[2];
    memcpy(halves, &vector, sizeof(halves));
    return (uint32_t)((halves[0] & highest) * gather >> 56 |
                      (halves[1] & highest) * gather >> 56 << 8);
#endif
}
