/* shortest_double.c: see shortest_double.h.
 *
 * The digits come from Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately
 * with Integers", 2010). It scales the number and the bounds of its rounding interval by a power of
 * ten, and generates digits of the upper bound until the result lies inside the interval. */
#include "base/shortest_double.h"

#include <math.h>
#include <stdlib.h>

/* significand * 2^exponent */
struct binary {
    uint64_t significand;
    int exponent;
};

/* digits * 10^exponent */
struct decimal {
    uint64_t digits;
    int exponent;
};

enum {
    FRACTION_BITS = 52,
    EXPONENT_BIAS = 1023 + FRACTION_BITS,
    FIRST_POWER = -348,
    POWER_STEP = 8,
    /* After scaling, the integer part fits in 32 bits, and ten times the fraction in 64. */
    SCALED_EXPONENT_MIN = -60,
};

/* 10^(FIRST_POWER + POWER_STEP * index), rounded to the nearest 64-bit significand. */
static const struct binary powers_of_ten[] = {
    {0xfa8fd5a0081c0288, -1220}, {0xbaaee17fa23ebf76, -1193}, {0x8b16fb203055ac76, -1166},
    {0xcf42894a5dce35ea, -1140}, {0x9a6bb0aa55653b2d, -1113}, {0xe61acf033d1a45df, -1087},
    {0xab70fe17c79ac6ca, -1060}, {0xff77b1fcbebcdc4f, -1034}, {0xbe5691ef416bd60c, -1007},
    {0x8dd01fad907ffc3c, -980},  {0xd3515c2831559a83, -954},  {0x9d71ac8fada6c9b5, -927},
    {0xea9c227723ee8bcb, -901},  {0xaecc49914078536d, -874},  {0x823c12795db6ce57, -847},
    {0xc21094364dfb5637, -821},  {0x9096ea6f3848984f, -794},  {0xd77485cb25823ac7, -768},
    {0xa086cfcd97bf97f4, -741},  {0xef340a98172aace5, -715},  {0xb23867fb2a35b28e, -688},
    {0x84c8d4dfd2c63f3b, -661},  {0xc5dd44271ad3cdba, -635},  {0x936b9fcebb25c996, -608},
    {0xdbac6c247d62a584, -582},  {0xa3ab66580d5fdaf6, -555},  {0xf3e2f893dec3f126, -529},
    {0xb5b5ada8aaff80b8, -502},  {0x87625f056c7c4a8b, -475},  {0xc9bcff6034c13053, -449},
    {0x964e858c91ba2655, -422},  {0xdff9772470297ebd, -396},  {0xa6dfbd9fb8e5b88f, -369},
    {0xf8a95fcf88747d94, -343},  {0xb94470938fa89bcf, -316},  {0x8a08f0f8bf0f156b, -289},
    {0xcdb02555653131b6, -263},  {0x993fe2c6d07b7fac, -236},  {0xe45c10c42a2b3b06, -210},
    {0xaa242499697392d3, -183},  {0xfd87b5f28300ca0e, -157},  {0xbce5086492111aeb, -130},
    {0x8cbccc096f5088cc, -103},  {0xd1b71758e219652c, -77},   {0x9c40000000000000, -50},
    {0xe8d4a51000000000, -24},   {0xad78ebc5ac620000, 3},     {0x813f3978f8940984, 30},
    {0xc097ce7bc90715b3, 56},    {0x8f7e32ce7bea5c70, 83},    {0xd5d238a4abe98068, 109},
    {0x9f4f2726179a2245, 136},   {0xed63a231d4c4fb27, 162},   {0xb0de65388cc8ada8, 189},
    {0x83c7088e1aab65db, 216},   {0xc45d1df942711d9a, 242},   {0x924d692ca61be758, 269},
    {0xda01ee641a708dea, 295},   {0xa26da3999aef774a, 322},   {0xf209787bb47d6b85, 348},
    {0xb454e4a179dd1877, 375},   {0x865b86925b9bc5c2, 402},   {0xc83553c5c8965d3d, 428},
    {0x952ab45cfa97a0b3, 455},   {0xde469fbd99a05fe3, 481},   {0xa59bc234db398c25, 508},
    {0xf6c69a72a3989f5c, 534},   {0xb7dcbf5354e9bece, 561},   {0x88fcf317f22241e2, 588},
    {0xcc20ce9bd35c78a5, 614},   {0x98165af37b2153df, 641},   {0xe2a0b5dc971f303a, 667},
    {0xa8d9d1535ce3b396, 694},   {0xfb9b7cd9a4a7443c, 720},   {0xbb764c4ca7a44410, 747},
    {0x8bab8eefb6409c1a, 774},   {0xd01fef10a657842c, 800},   {0x9b10a4e5e9913129, 827},
    {0xe7109bfba19c0c9d, 853},   {0xac2820d9623bf429, 880},   {0x80444b5e7aa7cf85, 907},
    {0xbf21e44003acdd2d, 933},   {0x8e679c2f5e44ff8f, 960},   {0xd433179d9c8cb841, 986},
    {0x9e19db92b4e31ba9, 1013},  {0xeb96bf6ebadf77d9, 1039},  {0xaf87023b9bf0ee6b, 1066},
};

static struct binary binary_of(double magnitude) {
    uint64_t bits;
    memcpy(&bits, &magnitude, sizeof(bits));
    uint64_t fraction = bits & ((UINT64_C(1) << FRACTION_BITS) - 1);
    int biased = (int)(bits >> FRACTION_BITS);
    if (biased == 0) return (struct binary){fraction, 1 - EXPONENT_BIAS};
    return (struct binary){fraction | UINT64_C(1) << FRACTION_BITS, biased - EXPONENT_BIAS};
}

static uint64_t significand_at(struct binary number, int exponent) {
    return number.significand << (number.exponent - exponent);
}

/* The upper half of the product, rounded. */
static uint64_t multiply(uint64_t one, uint64_t other) {
    return (uint64_t)(((__uint128_t)one * other + (UINT64_C(1) << 63)) >> 64);
}

/* The first power that scales a number with this exponent to SCALED_EXPONENT_MIN or above. */
static int power_index(int exponent) {
    enum { BITS_PER_STEP = 27 }; /* rounded up, so the estimate is never too high */
    int lowest = SCALED_EXPONENT_MIN - 64 - exponent;
    int index = (lowest - powers_of_ten[0].exponent) / BITS_PER_STEP;
    while (powers_of_ten[index].exponent < lowest)
        index++;
    return index;
}

/* Distances below the upper bound of the rounding interval, all in the same unit. */
struct distances {
    uint64_t of_digits, of_number, of_lower_bound;
    uint64_t step; /* the value of the last digit */
};

/* Lowers the last digit while that stays inside the interval and comes closer to the number. */
static uint64_t closest_digits(uint64_t digits, struct distances below) {
    while (below.of_digits < below.of_number &&
           below.of_lower_bound - below.of_digits >= below.step &&
           (below.of_digits + below.step < below.of_number ||
            below.of_number - below.of_digits > below.of_digits + below.step - below.of_number)) {
        below.of_digits += below.step;
        digits--;
    }
    return digits;
}

static struct decimal generate_digits(struct binary upper, struct distances below) {
    int shift = -upper.exponent;
    uint64_t one = UINT64_C(1) << shift;
    uint32_t whole = (uint32_t)(upper.significand >> shift);
    uint64_t fraction = upper.significand & (one - 1);
    int exponent = 9;
    for (uint32_t unit = 1000000000; unit > 0; unit /= 10, exponent--) {
        below.of_digits = ((uint64_t)(whole % unit) << shift) + fraction;
        if (below.of_digits > below.of_lower_bound) continue;
        below.step = (uint64_t)unit << shift;
        return (struct decimal){closest_digits(whole / unit, below), exponent};
    }
    below.step = one;
    for (uint64_t digits = whole;; exponent--) {
        fraction *= 10;
        below.of_number *= 10;
        below.of_lower_bound *= 10;
        digits = digits * 10 + (fraction >> shift);
        fraction &= one - 1;
        below.of_digits = fraction;
        if (fraction < below.of_lower_bound)
            return (struct decimal){closest_digits(digits, below), exponent};
    }
}

/* Requires a finite number above zero. */
static struct decimal decimal_of(double magnitude) {
    struct binary number = binary_of(magnitude);
    struct binary upper = {2 * number.significand + 1, number.exponent - 1};
    struct binary lower = {2 * number.significand - 1, number.exponent - 1};
    if (number.significand == UINT64_C(1) << FRACTION_BITS) /* the double below is closer */
        lower = (struct binary){4 * number.significand - 1, number.exponent - 2};
    int exponent = upper.exponent - __builtin_clzll(upper.significand);
    int index = power_index(exponent);
    struct binary power = powers_of_ten[index];

    /* The interval shrinks by the rounding error of the products. */
    uint64_t top = multiply(significand_at(upper, exponent), power.significand) - 1;
    uint64_t bottom = multiply(significand_at(lower, exponent), power.significand) + 1;
    uint64_t middle = multiply(significand_at(number, exponent), power.significand);
    struct decimal decimal = generate_digits(
        (struct binary){top, exponent + power.exponent + 64},
        (struct distances){.of_number = top - middle, .of_lower_bound = top - bottom});
    decimal.exponent -= FIRST_POWER + POWER_STEP * index;
    return decimal;
}

static char *put_text(char *at, const char *text, int size) {
    memcpy(at, text, (size_t)size);
    return at + size;
}

static char *put_zeros(char *at, int count) {
    memset(at, '0', (size_t)count);
    return at + count;
}

/* Chooses between 1200, 1.2, 0.012 and 1.2e+30 as Redis does. Returns the end of the text. */
static char *put_decimal(char *at, struct decimal decimal) {
    enum { ZEROS_MAX = 7, DECIMALS_MAX = 6, PLAIN_MAGNITUDE_MAX = 3 };
    char digits[NUMBER_TEXT_MAX];
    int count = (int)number_print_u64(digits, decimal.digits);
    int before_point = count + decimal.exponent;
    int magnitude = before_point - 1;
    if (decimal.exponent >= 0 && decimal.exponent <= ZEROS_MAX)
        return put_zeros(put_text(at, digits, count), decimal.exponent);
    bool is_plain = decimal.exponent < 0 &&
                    (-decimal.exponent <= DECIMALS_MAX || abs(magnitude) <= PLAIN_MAGNITUDE_MAX);
    if (is_plain && before_point <= 0)
        return put_text(put_zeros(put_text(at, "0.", 2), -before_point), digits, count);
    int leading = is_plain ? before_point : 1;
    at = put_text(at, digits, leading);
    if (count > leading) at = put_text(put_text(at, ".", 1), digits + leading, count - leading);
    if (is_plain) return at;
    at = put_text(at, magnitude < 0 ? "e-" : "e+", 2);
    return at + number_print_u64(at, (uint64_t)abs(magnitude));
}

size_t shortest_double_print(char at[static NUMBER_DOUBLE_TEXT_MAX], double value) {
    if (!isfinite(value) || value == 0) return number_print_double(at, value);
    if (fabs(value) <= 0x1p62 && (double)(int64_t)value == value)
        return number_print_i64(at, (int64_t)value);
    char *digits = value < 0 ? put_text(at, "-", 1) : at;
    return (size_t)(put_decimal(digits, decimal_of(fabs(value))) - at);
}
