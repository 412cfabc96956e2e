/* json_decimal.c: printing follows Giulietti, "The Schubfach way to render doubles" (2020), and
 * parsing follows Lemire, "Number parsing at a gigabyte per second" (2021). */
#include "storages/json/json_decimal.h"

enum { POWER_STEP = 28, FIRST_POWER = -364 };

static const uint64_t INFINITY_BITS = (uint64_t)0x7ff << 52;

/* The first 192 bits of every 28th power of ten, high word first. The 64 extra bits make the first
 * 128 bits of the derived powers exact, which a test verifies for each of them. */
static const uint64_t coarse_powers[][3] = {
    {0xe1afa13afbd14d6d, 0x82189c09a3a1ec21, 0x7a43516213c7e04c}, /* -364 */
    {0xe3e27a444d8d98b7, 0xfd1b1b2308169b25, 0x363b1f2c568dc3e2}, /* -336 */
    {0xe61acf033d1a45df, 0x6fb92487298e33bd, 0xadd7728c20b99bd1}, /* -308 */
    {0xe858ad248f5c22c9, 0xd1b3400f8f9cff68, 0xf910f9f648232f14}, /* -280 */
    {0xea9c227723ee8bcb, 0x465e15a979c1cadc, 0x0a0ce827eac11f2d}, /* -252 */
    {0xece53cec4a314ebd, 0xa4f8bf5635246428, 0x4609ac5c7899ca36}, /* -224 */
    {0xef340a98172aace4, 0x86fb897116c87c34, 0x9c39c1da4c49278d}, /* -196 */
    {0xf18899b1bc3f8ca1, 0xdc44e6c3cb279ac1, 0xf80f36174730ca34}, /* -168 */
    {0xf3e2f893dec3f126, 0x5a89dba3c3efccfa, 0xd8ecb58659be9c90}, /* -140 */
    {0xf64335bcf065d37d, 0x4d4617b5ff4a16d5, 0xaa09501d5954a559}, /* -112 */
    {0xf8a95fcf88747d94, 0x75a44c6397ce912a, 0x33cca6c06b07b74d}, /* -84 */
    {0xfb158592be068d2e, 0xeed6e2f0f0d56712, 0xac2e4f162cfad40a}, /* -56 */
    {0xfd87b5f28300ca0d, 0x8bca9d6e188853fc, 0x76dcb60081ce0fa5}, /* -28 */
    {0x8000000000000000, 0x0000000000000000, 0x0000000000000000}, /* 0 */
    {0x813f3978f8940984, 0x4000000000000000, 0x0000000000000000}, /* 28 */
    {0x82818f1281ed449f, 0xbff8f10e7a8921a4, 0x2000000000000000}, /* 56 */
    {0x83c7088e1aab65db, 0x792667c6da79e0fa, 0x0861d3ee22d1cc53}, /* 84 */
    {0x850fadc09923329e, 0x03e2cf6bc604ddb0, 0x74a7ef0198791097}, /* 112 */
    {0x865b86925b9bc5c2, 0x0b8a2392ba45a9b2, 0x5c6658d409fb8bf7}, /* 140 */
    {0x87aa9aff79042286, 0x90fb44d2f05d0842, 0xfb118fc9c217a1d2}, /* 168 */
    {0x88fcf317f22241e2, 0x441fece3bdf81f03, 0x12f274928400100d}, /* 196 */
    {0x8a5296ffe33cc92f, 0x82bd6b70d99aaa6f, 0xbc10c5c5cda97c8d}, /* 224 */
    {0x8bab8eefb6409c1a, 0x1ad089b6c2f7548e, 0x25c7b885ba466e37}, /* 252 */
    {0x8d07e33455637eb2, 0xdb0b487b6423e1e8, 0x7ec63730f500b406}, /* 280 */
    {0x8e679c2f5e44ff8f, 0x570f09eaa7ea7648, 0x5961db50c6d2b886}, /* 308 */
};

static const uint64_t powers_of_five[POWER_STEP] = {1,
                                                    5,
                                                    25,
                                                    125,
                                                    625,
                                                    3125,
                                                    15625,
                                                    78125,
                                                    390625,
                                                    1953125,
                                                    9765625,
                                                    48828125,
                                                    244140625,
                                                    1220703125,
                                                    6103515625,
                                                    30517578125,
                                                    152587890625,
                                                    762939453125,
                                                    3814697265625,
                                                    19073486328125,
                                                    95367431640625,
                                                    476837158203125,
                                                    2384185791015625,
                                                    11920928955078125,
                                                    59604644775390625,
                                                    298023223876953125,
                                                    1490116119384765625,
                                                    7450580596923828125};

static inline unsigned __int128 multiply(uint64_t a, uint64_t b) {
    return (unsigned __int128)a * b;
}

static inline unsigned __int128 power_of_ten(int exponent) {
    unsigned index = (unsigned)(exponent - FIRST_POWER);
    const uint64_t *coarse = coarse_powers[index / POWER_STEP];
    uint64_t factor = powers_of_five[index % POWER_STEP];
    factor <<= __builtin_clzll(factor);
    unsigned __int128 low = multiply(coarse[1], factor) + (multiply(coarse[2], factor) >> 64);
    unsigned __int128 high = multiply(coarse[0], factor) + (low >> 64);
    return high >> 127 ? high : high << 1 | (uint64_t)low >> 63;
}

/* floor(log2(10^exponent)), within the range of the table. */
static inline int log2_of_power_of_ten(int exponent) {
    return (exponent * 1741647) >> 19;
}

/* The first 128 of the product's 192 bits. */
static inline unsigned __int128 multiply_high(unsigned __int128 power, uint64_t factor) {
    return multiply((uint64_t)(power >> 64), factor) + (multiply((uint64_t)power, factor) >> 64);
}

/* The integer part of power * factor / 2^128, made odd if there is a fraction. It compares with an
 * even number as the exact value does. */
static inline uint64_t scale_to_odd(unsigned __int128 power, uint64_t factor) {
    unsigned __int128 product = multiply_high(power, factor);
    return (uint64_t)(product >> 64) | ((uint64_t)product != 0);
}

static inline struct json_decimal without_zeros(struct json_decimal decimal, uint64_t divisor,
                                                int count) {
    if (decimal.digits % divisor != 0) return decimal;
    return (struct json_decimal){decimal.digits / divisor, decimal.exponent + count};
}

static struct json_decimal without_trailing_zeros(struct json_decimal decimal) {
    if (decimal.digits % 10 != 0) return decimal;
    decimal = without_zeros(decimal, 10000000000000000, 16);
    decimal = without_zeros(decimal, 100000000, 8);
    decimal = without_zeros(decimal, 10000, 4);
    decimal = without_zeros(decimal, 100, 2);
    return without_zeros(decimal, 10, 1);
}

struct json_decimal json_decimal_shortest(struct json_binary value) {
    /* The interval that rounds to the value has a width from 10^exponent to below 10^(exponent+1).
     * So it holds at least one multiple of the first, and at most one of the second. */
    int exponent = (value.exponent * 1262611 - (value.is_closer_below ? 524031 : 0)) >> 22;
    int shift = value.exponent + log2_of_power_of_ten(-exponent) + 1;
    unsigned __int128 power = power_of_ten(-exponent) + 1;

    /* In quarters of 10^exponent. The ends belong to the interval if the significand is even. */
    uint64_t quarters = value.significand * 4, is_odd = value.significand & 1;
    uint64_t lower = scale_to_odd(power, (quarters - 2 + value.is_closer_below) << shift) + is_odd;
    uint64_t middle = scale_to_odd(power, quarters << shift);
    uint64_t upper = scale_to_odd(power, (quarters + 2) << shift) - is_odd;

    uint64_t digits = middle / 4, tens = digits / 10;
    bool down_fits = lower <= digits * 4, up_fits = digits * 4 + 4 <= upper;
    bool up_is_closer = middle + (digits & 1) > digits * 4 + 2; /* a tie goes to the even digit */
    digits += up_fits & (!down_fits | up_is_closer);

    /* Either length is likely, so a mask chooses between them instead of a branch. */
    bool tens_down_fits = lower <= tens * 40, tens_up_fits = tens * 40 + 40 <= upper;
    bool is_shorter = (tens > 0) & (tens_down_fits | tens_up_fits);
    digits ^= (digits ^ (tens + tens_up_fits)) & -(uint64_t)is_shorter;
    return without_trailing_zeros((struct json_decimal){digits, exponent + is_shorter});
}

bool json_decimal_nearest(struct json_decimal decimal, uint64_t *bits) {
    if (decimal.exponent < JSON_DECIMAL_POWER_MIN || decimal.exponent > JSON_DECIMAL_POWER_MAX) {
        *bits = decimal.exponent < 0 ? 0 : INFINITY_BITS;
        return true;
    }
    /* The exact product is less than 2 above this one. */
    int zeros = __builtin_clzll(decimal.digits);
    unsigned __int128 product =
        multiply_high(power_of_ten(decimal.exponent), decimal.digits << zeros);
    uint64_t high = (uint64_t)(product >> 64), low = (uint64_t)product;

    int dropped = 10 + (int)(high >> 63); /* bits of `high` after the first 53 */
    int exponent = log2_of_power_of_ten(decimal.exponent) + 1 - zeros + dropped;
    if (UNLIKELY(exponent < -1074)) {
        dropped += -1074 - exponent;
        exponent = -1074;
        if (dropped > 63) return false;
    }
    uint64_t half = (uint64_t)1 << (dropped - 1), rest = high & (2 * half - 1);
    if (UNLIKELY((low == 0 && rest == half) || (low == UINT64_MAX && rest == half - 1)))
        return false;

    /* The significand's leading bit, and any carry, add to the exponent field. */
    *bits = ((uint64_t)(exponent + 1074) << 52) + (high >> dropped) + (rest >= half);
    if (*bits > INFINITY_BITS) *bits = INFINITY_BITS;
    return true;
}

unsigned __int128 json_decimal_power(int exponent) {
    CHECK(exponent >= JSON_DECIMAL_POWER_MIN && exponent <= JSON_DECIMAL_POWER_MAX);
    return power_of_ten(exponent);
}
