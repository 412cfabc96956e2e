/* power.c: x to the power of y, for Lua and JSON; and exp and log by the same means.
 *
 * The C library has one pow for processors with fused multiply-add and one for those without; one
 * result in a thousand differs. This one uses nothing but what IEEE 754 rounds exactly, in a fixed
 * order. It must also be fast, because a script is charged one instruction for `^`. The linker
 * redirects Lua's calls of pow here (src/lua/lib/library_power.c).
 *
 * x^y = 2^(y * log2(x)). The logarithm has to be known to more than 53 bits, since y makes its
 * error greater. So it is the sum of two doubles. */
#include "storages/core/structures/power.h"

#include <math.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

struct sum {
    double high, low; /* low is what high has lost */
};

enum { STEPS = 32, FIRST_STEP = 23, LAST_STEP = 45 };

/* No number but 1 is so near to 1 that its power would be finite. */
static const double HUGE_EXPONENT = 0x1p64;

/* log2(i / 32), from FIRST_STEP on: sqrt(1/2) to sqrt(2), rounded. */
static const struct sum logarithms[LAST_STEP - FIRST_STEP + 1] = {
    {-0x1.e7df5fe538ab3p-2, -0x1.3bed456b24ed1p-56},
    {-0x1.a8ff971810a5ep-2, -0x1.817fd3b7d7e5dp-58},
    {-0x1.6cb0f6865c8eap-2, -0x1.b6d40900b2502p-61},
    {-0x1.32bfee370ee68p-2, -0x1.968925e378d68p-56},
    {-0x1.f5fd8a9063e35p-3, 0x1.bdc0426c3c274p-57},
    {-0x1.8a8980abfbd32p-3, -0x1.99aa6df8b7d83p-57},
    {-0x1.22dadc2ab3497p-3, 0x1.696e2866c718ep-58},
    {-0x1.7d60496cfbb4cp-4, -0x1.9ced1447e30adp-58},
    {-0x1.77394c9d958d5p-5, -0x1.77970e03f821cp-59},
    {0x0p0, 0x0p0},
    {0x1.6bad3758efd87p-5, 0x1.89b03784b5be1p-60},
    {0x1.663f6fac91316p-4, 0x1.f3314e0985116p-58},
    {0x1.08c588cda79e4p-3, -0x1.a7610e40bd6abp-57},
    {0x1.5c01a39fbd688p-3, -0x1.817fd3b7d7e5dp-57},
    {0x1.acf5e2db4ec94p-3, -0x1.01ee1343fe7cap-59},
    {0x1.fbc16b902680ap-3, 0x1.1d46ccc53c278p-58},
    {0x1.24407ab0e073ap-2, -0x1.f6e91ad16ecffp-56},
    {0x1.49a784bcd1b8bp-2, -0x1.b6d40900b2502p-62},
    {0x1.6e221cd9d0cdep-2, 0x1.5e35482d13dc1p-56},
    {0x1.91bba891f1709p-2, -0x1.2d352bea51e59p-56},
    {0x1.b47ebf73882a1p-2, -0x1.6fae441c09d76p-56},
    {0x1.d6753e032ea0fp-2, -0x1.c141e66faaaadp-62},
    {0x1.f7a8568cb06cfp-2, -0x1.8f3673ffdd785p-57},
};

/* 2^(i / 32) */
static const struct sum roots[STEPS] = {
    {0x1p0, 0x0p0},
    {0x1.059b0d3158574p0, 0x1.d73e2a475b465p-55},
    {0x1.0b5586cf9890fp0, 0x1.8a62e4adc610bp-54},
    {0x1.11301d0125b51p0, -0x1.6c51039449b3ap-54},
    {0x1.172b83c7d517bp0, -0x1.19041b9d78a76p-55},
    {0x1.1d4873168b9aap0, 0x1.e016e00a2643cp-54},
    {0x1.2387a6e756238p0, 0x1.9b07eb6c70573p-54},
    {0x1.29e9df51fdee1p0, 0x1.612e8afad1255p-55},
    {0x1.306fe0a31b715p0, 0x1.6f46ad23182e4p-55},
    {0x1.371a7373aa9cbp0, -0x1.63aeabf42eae2p-54},
    {0x1.3dea64c123422p0, 0x1.ada0911f09ebcp-55},
    {0x1.44e086061892dp0, 0x1.89b7a04ef80dp-59},
    {0x1.4bfdad5362a27p0, 0x1.d4397afec42e2p-56},
    {0x1.5342b569d4f82p0, -0x1.07abe1db13cadp-55},
    {0x1.5ab07dd485429p0, 0x1.6324c054647adp-54},
    {0x1.6247eb03a5585p0, -0x1.383c17e40b497p-54},
    {0x1.6a09e667f3bcdp0, -0x1.bdd3413b26456p-54},
    {0x1.71f75e8ec5f74p0, -0x1.16e4786887a99p-55},
    {0x1.7a11473eb0187p0, -0x1.41577ee04992fp-55},
    {0x1.82589994cce13p0, -0x1.d4c1dd41532d8p-54},
    {0x1.8ace5422aa0dbp0, 0x1.6e9f156864b27p-54},
    {0x1.93737b0cdc5e5p0, -0x1.75fc781b57ebcp-57},
    {0x1.9c49182a3f09p0, 0x1.c7c46b071f2bep-56},
    {0x1.a5503b23e255dp0, -0x1.d2f6edb8d41e1p-54},
    {0x1.ae89f995ad3adp0, 0x1.7a1cd345dcc81p-54},
    {0x1.b7f76f2fb5e47p0, -0x1.5584f7e54ac3bp-56},
    {0x1.c199bdd85529cp0, 0x1.11065895048ddp-55},
    {0x1.cb720dcef9069p0, 0x1.503cbd1e949dbp-56},
    {0x1.d5818dcfba487p0, 0x1.2ed02d75b3707p-55},
    {0x1.dfc97337b9b5fp0, -0x1.1a5cd4f184b5cp-54},
    {0x1.ea4afa2a490dap0, -0x1.e9c23179c2893p-54},
    {0x1.f50765b6e454p0, 0x1.9d3e12dd8a18bp-54},
};

static struct sum add(double a, double b) {
    double sum = a + b, of_b = sum - a;
    return (struct sum){sum, (a - (sum - of_b)) + (b - of_b)};
}

/* Its upper 26 bits, so that the product of two such is exact. */
static double upper_half(double a) {
    double shifted = a * 0x1.0000002p27;
    return shifted - (shifted - a);
}

static struct sum multiply(double a, double b) {
    double product = a * b;
    double a_high = upper_half(a), a_low = a - a_high;
    double b_high = upper_half(b), b_low = b - b_high;
    double left = ((a_high * b_high - product) + a_high * b_low + a_low * b_high) + a_low * b_low;
    return (struct sum){product, left};
}

static uint64_t bits_of(double x) {
    uint64_t bits;
    memcpy(&bits, &x, sizeof(bits));
    return bits;
}

static double double_of(uint64_t bits) {
    double x;
    memcpy(&x, &bits, sizeof(x));
    return x;
}

/* Of a finite number above 0: with m = x / 2^e and a, the nearest multiple of 1/32,
 * log2(x) = e + log2(a) + 2 / ln 2 * atanh((m - a) / (m + a)). */
static struct sum logarithm(double x) {
    static const struct sum factor = {0x1.71547652b82fep+1, 0x1.777d0ffda0d24p-55}; /* 2 / ln 2 */
    int scale = 0;
    if (x < 0x1p-1022) {
        x *= 0x1p54;
        scale = 54;
    }
    /* From sqrt(1/2) on, in whose place a number with few digits will do. */
    uint64_t bits = bits_of(x) - bits_of(0x1.6ap-1);
    int exponent = (int)((int64_t)bits >> 52);
    double m = double_of(bits_of(x) - ((uint64_t)exponent << 52));
    int step = (int)(m * STEPS + 0.5);
    const struct sum *table = &logarithms[step - FIRST_STEP];

    double a = step / (double)STEPS, above = m - a;
    struct sum below = add(m, a);
    double inverse = 1 / below.high, s = above * inverse;
    struct sum back = multiply(s, below.high);
    double s_low = (((above - back.high) - back.low) - s * below.low) * inverse;
    double square = s * s, fourth = square * square;
    double rest = (1.0 / 3 + square * (1.0 / 5)) +
                  fourth * ((1.0 / 7 + square * (1.0 / 9)) + fourth * (1.0 / 11));
    rest = s_low + s * square * rest;

    struct sum fraction = multiply(s, factor.high);
    struct sum whole = add(exponent - scale, table->high);
    struct sum all = add(whole.high, fraction.high);
    double low = fraction.low + (s * factor.low + rest * factor.high);
    return add(all.high, all.low + (whole.low + table->low + low));
}

static double two_to(struct sum power) {
    static const double to_integer = 0x1.8p52; /* added and taken away: rounds */
    if (power.high >= 1025) return INFINITY;
    if (power.high <= -1080) return 0;
    double step = power.high * STEPS + to_integer - to_integer;
    double x = ((power.high - step / STEPS) + power.low) * 0x1.62e42fefa39efp-1; /* ln 2 */
    double square = x * x;
    double rest = (1.0 / 24 + x * (1.0 / 120)) + square * (1.0 / 720 + x * (1.0 / 5040));
    rest = x + square * ((1.0 / 2 + x * (1.0 / 6)) + square * rest); /* e^x - 1 */
    int number = (int)step, exponent = number >> 5;
    const struct sum *root = &roots[number & (STEPS - 1)];
    double fraction = root->high + (root->low + root->high * rest);
    if (exponent < -1020 || exponent > 1020) return ldexp(fraction, exponent);
    return fraction * double_of((uint64_t)(exponent + 1023) << 52);
}

static double positive_power(double x, double y) {
    struct sum log = logarithm(x), product = multiply(y, log.high);
    return two_to((struct sum){product.high, product.low + y * log.low});
}

/* Also for what is no ordinary number, as the C standard has it. */
static double special_power(double x, double y) {
    if (y == 0 || x == 1) return 1;
    if (isnan(y)) return x + y;
    double size = fabs(x), result = 1;
    bool is_whole = y == floor(y), is_odd = is_whole && fabs(y) < 0x1p53 && fmod(y, 2) != 0;
    if (x < 0 && !is_whole && isfinite(x)) return (x - x) / (x - x);
    if (isnan(x))
        return signbit(x) && is_odd ? -x : x; /* signs of what is no number show in texts */
    if (size == 0 || isinf(size) || fabs(y) >= HUGE_EXPONENT)
        result = size == 1 ? 1 : (size < 1) == (y < 0) ? INFINITY : 0;
    else
        result = positive_power(size, y);
    return signbit(x) && is_odd ? -result : result;
}

double power(double x, double y) {
    if (x > 0 && x < INFINITY && fabs(y) < HUGE_EXPONENT) return positive_power(x, y);
    return special_power(x, y);
}

double power_exp(double x) {
    static const struct sum factor = {0x1.71547652b82fep+0, 0x1.777d0ffda0d24p-56}; /* 1 / ln 2 */
    struct sum product = multiply(x, factor.high);
    return two_to((struct sum){product.high, product.low + x * factor.low});
}

static double scaled_logarithm(double x, struct sum factor) {
    if (x == 0) return -INFINITY;
    if (!(x < INFINITY)) return x;
    struct sum log = logarithm(x), product = multiply(log.high, factor.high);
    return product.high + (product.low + (log.high * factor.low + log.low * factor.high));
}

double power_log(double x) {
    static const struct sum factor = {0x1.62e42fefa39efp-1, 0x1.abc9e3b39803fp-56}; /* ln 2 */
    return scaled_logarithm(x, factor);
}

double power_log10(double x) {
    static const struct sum factor = {0x1.34413509f79ffp-2, -0x1.9dc1da994fd21p-59}; /* log10(2) */
    return scaled_logarithm(x, factor);
}

double power_remainder(double x, double y) {
    if (isnan(x) || isnan(y)) return isnan(x) ? x : y;
    return isinf(x) || y == 0 ? -NAN : fmod(x, y);
}
