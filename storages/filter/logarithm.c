/* logarithm.c: see logarithm.h. Squaring a number in [1, 2) doubles its binary logarithm, so each
 * squaring yields the next bit of that. */
#include "storages/filter/logarithm.h"

#include "base/bytes.h"

typedef unsigned __int128 uint128;

/* The result is below 2^11, which leaves this many bits for its fraction. */
enum { FRACTION_BITS = 117 };

/* The upper half of the product. */
static uint128 multiply_high(uint128 a, uint128 b) {
    uint128 a_low = (uint64_t)a, a_high = a >> 64, b_low = (uint64_t)b, b_high = b >> 64;
    uint128 first = a_high * b_low + (a_low * b_low >> 64);
    uint128 second = a_low * b_high + (uint64_t)first;
    return a_high * b_high + (first >> 64) + (second >> 64);
}

/* log2(mantissa / 2^127), in fixed point. */
static uint128 binary_logarithm(uint128 mantissa) {
    uint128 result = 0;
    for (unsigned i = 0; i < FRACTION_BITS; i++) {
        uint128 square = multiply_high(mantissa, mantissa);
        unsigned bit = (unsigned)(square >> 127);
        result = result << 1 | bit;
        mantissa = square << (1 - bit);
    }
    return result;
}

/* Requires a number of at least 2^-53. The lowest bit kept is set if any lost bit is. */
static double round_to_double(uint128 fixed) {
    unsigned lost = 64 - (unsigned)__builtin_clzll((uint64_t)(fixed >> 64));
    uint64_t kept = (uint64_t)(fixed >> lost) | (fixed << (128 - lost) != 0);
    return (double)kept * (double)(UINT64_C(1) << (lost - 1)) * 0x1p-116;
}

double negative_logarithm(double x) {
    CHECK(x > 0 && x <= 0.5);
    const uint128 ln_2 = (uint128)0xb17217f7d1cf79abu << 64 | 0xc9e3b39803f2f6afu;
    uint64_t bits = load_u64(&x), exponent = bits >> 52;
    uint64_t digits = exponent == 0 ? bits << 12 : bits << 11 | UINT64_C(1) << 63;
    unsigned zeros = (unsigned)__builtin_clzll(digits); /* of a subnormal number */
    uint128 whole = (uint128)(1023 - exponent + zeros) << FRACTION_BITS;
    uint128 fraction = binary_logarithm((uint128)(digits << zeros) << 64);
    return round_to_double(multiply_high(whole - fraction, ln_2));
}
