/* The numbers of JSON: recorded cases, and comparisons with strtod and printf. */
#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/random.h"
#include "storages/json/json_decimal.h"
#include "storages/json/json_number.h"

#ifndef ROUNDS
#define ROUNDS 30000
#endif

/* For loops in which an assertion for each case would take too long. */
static char mismatch[200];
#define NOTE_MISMATCH(...) (void)(snprintf(mismatch, sizeof(mismatch), __VA_ARGS__) < 0)

struct text {
    char data[JSON_NUMBER_TEXT_MAX + 1];
};

/* Empty unless all of the input is a number. */
static struct text canonical(struct bytes input) {
    struct text text;
    struct json_number_scan scan = json_number_canonical(input, text.data);
    text.data[scan.taken == input.size ? scan.size : 0] = '\0';
    return text;
}

static struct text printed(struct json_number number) {
    struct text text;
    text.data[json_number_print(text.data, number)] = '\0';
    return text;
}

static struct text printed_double(double value) {
    return printed((struct json_number){JSON_DOUBLE, .real = value});
}

static struct text narrow(double value, enum json_float_width width) {
    struct text text;
    text.data[json_number_print_narrow(text.data, value, width)] = '\0';
    return text;
}

static struct json_number number_of(const char *text) {
    return json_number_of(bytes_of_text(canonical(bytes_of_text(text)).data));
}

static double double_of(uint64_t bits) {
    double value;
    store_u64(&value, bits);
    return value;
}

/* A NULL output is the same as the input. */
static const struct {
    const char *input, *output;
} texts[] = {
    {"0"},
    {"-0", "-0.0"},
    {"0.0"},
    {"-0.0"},
    {"0.000", "0.0"},
    {"-0e999", "-0.0"},
    {"1.0"},
    {"-12"},
    {"1e0", "1.0"},
    {"1E2", "100.0"},
    {"1e+2", "100.0"},
    {"1.50", "1.5"},
    {"100.00", "100.0"},
    {"0.30000000000000004"},
    {"0.30000000000000001", "0.3"},
    {"1e15", "1000000000000000.0"},
    {"10000000000000000.0", "1e16"},
    {"1.25e20"},
    {"1e23"},
    {"1e-5", "0.00001"},
    {"0.00001234"},
    {"0.000001", "1e-6"},
    {"5e-324"},
    {"3e-324", "5e-324"},
    {"2e-324", "0.0"},
    {"1e-400", "0.0"},
    {"2.2250738585072014e-308"},
    {"1.7976931348623157e308"},
    {"1.7976931348623159e308", ""},
    {"1e309", ""},
    {"1e99999999999999999999999", ""},
    {"-1e-99999999999999999999999", "-0.0"},
    {"9007199254740993"},
    {"9007199254740993.0", "9007199254740992.0"},
    {"9223372036854775807"},
    {"9223372036854775808"},
    {"18446744073709551615"},
    {"18446744073709551616", "1.8446744073709552e19"},
    {"-9223372036854775808"},
    {"-9223372036854775809", "-9.223372036854776e18"},
    {"0.013114189588902203"},
    {"916.3453718085519"},
    {"01", ""},
    {"+1", ""},
    {".5", ""},
    {"1.", ""},
    {"1.e1", ""},
    {"0x10", ""},
    {"1e", ""},
    {"1e+", ""},
    {"NaN", ""},
    {"-", ""},
    {"", ""},
    {"1\xb1", ""},
};

Test(json_number, canonical_texts) {
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        const char *input = texts[i].input, *output = texts[i].output ? texts[i].output : input;
        struct text text = canonical(bytes_of_text(input));
        cr_expect(strcmp(text.data, output) == 0, "%s: %s", input, text.data);
        if (*output == '\0') continue;
        struct json_number number = number_of(output);
        cr_expect(strcmp(printed(number).data, output) == 0, "%s", input);
        cr_expect_eq(json_number_text_is_integer(bytes_of_text(output)),
                     number.kind != JSON_DOUBLE);

        char document[100];
        snprintf(document, sizeof(document), "%s,%040d", input, 1);
        struct json_number_scan scan = json_number_canonical(bytes_of_text(document), text.data);
        cr_expect_eq(scan.taken, strlen(input), "%s", input);
        cr_expect(bytes_equal(bytes_of(text.data, scan.size), bytes_of_text(output)), "%s", input);
    }
}

Test(json_number, only_long_or_extreme_numbers_are_converted) {
    char out[JSON_NUMBER_TEXT_MAX];
    cr_expect_not(json_number_canonical(BYTES("18446744073709551615"), out).was_converted);
    cr_expect_not(json_number_canonical(BYTES("0.00123456789012345000e-7"), out).was_converted);
    cr_expect(json_number_canonical(BYTES("0.1234567890123456"), out).was_converted);
    cr_expect(json_number_canonical(BYTES("1e-320"), out).was_converted);
}

Test(json_number, very_long_texts) {
    static const struct {
        const char *before_zeros, *after_zeros, *output;
    } cases[] = {
        {"9007199254740993.", "", "9007199254740992.0"},
        {"9007199254740993.", "1", "9007199254740994.0"},
        {"9007199254740993", "1e-100001", "9007199254740994.0"},
        {"0.", "25e100001", "2.5"},
        {"1", "e-100000", "1.0"},
        {"1e", "2", "100.0"},
        {"0.", "1", "0.0"},
        {"1", "", ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer input = {0};
        buffer_append_format(&input, "%s%0100000d%s", cases[i].before_zeros, 0,
                             cases[i].after_zeros);
        cr_expect(strcmp(canonical(buffer_bytes(&input)).data, cases[i].output) == 0, "case %zu",
                  i);
        buffer_clear(&input);
    }
}

enum { LIMBS = 48, LIMB_BITS = 32 };

static unsigned __int128 first_128_bits(const uint32_t *limbs) {
    unsigned __int128 first = 0;
    for (int bit = LIMBS * LIMB_BITS - 1; first >> 127 == 0; bit--)
        first = first << 1 | (bit >= 0 && (limbs[bit / LIMB_BITS] >> bit % LIMB_BITS & 1));
    return first;
}

Test(json_number, every_power_of_ten_is_exact) {
    uint32_t large[LIMBS] = {1}, small[LIMBS] = {[LIMBS - 1] = 1};
    for (int exponent = 0; exponent <= JSON_DECIMAL_POWER_MAX; exponent++) {
        cr_assert(json_decimal_power(exponent) == first_128_bits(large), "%d", exponent);
        uint64_t carry = 0;
        for (int i = 0; i < LIMBS; i++, carry >>= LIMB_BITS)
            large[i] = (uint32_t)(carry += (uint64_t)large[i] * 10);
    }
    for (int exponent = 0; exponent >= JSON_DECIMAL_POWER_MIN; exponent--) {
        cr_assert(json_decimal_power(exponent) == first_128_bits(small), "%d", exponent);
        uint64_t rest = 0;
        for (int i = LIMBS - 1; i >= 0; i--, rest %= 10)
            small[i] = (uint32_t)((rest = rest << LIMB_BITS | small[i]) / 10);
    }
}

/* Requires a text that is not zero. */
static struct json_decimal decimal_of(const char *text) {
    struct json_decimal decimal = {0};
    bool in_fraction = false;
    for (; *text != '\0' && *text != 'e'; text++) {
        if (*text >= '0') {
            decimal.digits = decimal.digits * 10 + (uint64_t)(*text - '0');
            decimal.exponent -= in_fraction;
        }
        in_fraction |= *text == '.';
    }
    if (*text == 'e') decimal.exponent += (int)strtol(text + 1, NULL, 10);
    for (; decimal.digits % 10 == 0; decimal.digits /= 10)
        decimal.exponent++;
    return decimal;
}

static bool reads_as(uint64_t digits, int exponent, double value, enum json_float_width width) {
    char text[64];
    snprintf(text, sizeof(text), "%llue%d", (unsigned long long)digits, exponent);
    return (width == JSON_FP32 ? strtof(text, NULL) : strtod(text, NULL)) == value;
}

/* Requires a value above 0. */
static void check_shortest(const char *text, double value, enum json_float_width width) {
    struct json_decimal ours = decimal_of(text);
    bool is_right = reads_as(ours.digits, ours.exponent, value, width);
    for (uint64_t up = 0; up < 2 && ours.digits >= 10; up++)
        is_right &= !reads_as(ours.digits / 10 + up, ours.exponent + 1, value, width);

    char rounded[64];
    int count = snprintf(NULL, 0, "%llu", (unsigned long long)ours.digits);
    snprintf(rounded, sizeof(rounded), "%.*e", count - 1, value);
    struct json_decimal closest = decimal_of(rounded);
    if (reads_as(closest.digits, closest.exponent, value, width))
        is_right &= closest.digits == ours.digits && closest.exponent == ours.exponent;
    if (!is_right) NOTE_MISMATCH("%a: %s", value, text);
}

static void check_double(uint64_t bits) {
    double value = double_of(bits);
    if (value == 0 || !isfinite(value)) return;
    struct text text = printed_double(value);
    check_shortest(text.data, value, JSON_FP64);
    if (json_number_of(bytes_of_text(text.data)).real != value ||
        strcmp(canonical(bytes_of_text(text.data)).data, text.data) != 0)
        NOTE_MISMATCH("%a: %s", value, text.data);
}

Test(json_number, doubles_have_the_shortest_closest_digits) {
    for (uint64_t field = 0; field <= 2047; field++)
        for (uint64_t step = 0; step < 3; step++)
            check_double((field << 52) + step - 1);
    for (uint64_t bits = 1; bits < 300; bits++)
        check_double(bits);
    struct random random;
    random_init(&random, 1);
    for (int i = 0; i < ROUNDS; i++) {
        uint64_t bits = random_next(&random) >> 1;
        if (i % 2 == 0) bits = bits >> 11 | (1000 + random_below(&random, 100)) << 52;
        check_double(i % 3 == 0 ? bits & UINT64_MAX << random_below(&random, 52) : bits);
    }
    cr_expect_str_eq(mismatch, "");
}

static void check_parse(const char *input) {
    double value = strtod(input, NULL);
    struct text expected = isinf(value) ? (struct text){""} : printed_double(value);
    struct text text = canonical(bytes_of_text(input));
    if (strcmp(text.data, expected.data) != 0)
        NOTE_MISMATCH("%s: %s, not %s", input, text.data, expected.data);
}

static char *put_digits(char *at, struct random *random, uint64_t count) {
    uint64_t style = random_below(random, 4);
    for (uint64_t i = 0; i < count; i++)
        *at++ = (char)('0' + (style < 2 && random_below(random, 6) > 0 ? 9 * style
                                                                       : random_below(random, 10)));
    return at;
}

Test(json_number, random_texts_are_read_like_strtod) {
    struct random random;
    random_init(&random, 2);
    for (int i = 0; i < 3 * ROUNDS; i++) {
        char input[80] = "-", *at = input + random_below(&random, 2);
        char first = (char)('0' + (i % 3 == 0 ? 0 : random_below(&random, 10)));
        *at++ = first;
        if (first != '0') at = put_digits(at, &random, random_below(&random, i % 5 == 0 ? 22 : 4));
        uint64_t form = random_below(&random, 4);
        if (form != 0) {
            *at++ = '.';
            at = put_digits(at, &random, 1 + random_below(&random, 22));
        }
        int range = i % 7 < 3 ? 360 : 20;
        if (form < 2)
            snprintf(at, 8, "e%d", (int)random_below(&random, 2 * (uint64_t)range) - range);
        check_parse(input);
    }
    cr_expect_str_eq(mismatch, "");
}

Test(json_number, middles_between_doubles_are_read_like_strtod) {
    struct random random;
    random_init(&random, 3);
    for (int i = 0; i < ROUNDS / 30; i++) {
        uint64_t bits = random_next(&random) >> 12;
        bits |= (i % 2 ? 1070 + random_below(&random, 20) : random_below(&random, i % 4 ? 2046 : 2))
                << 52;
        long double middle = ((long double)double_of(bits) + double_of(bits + 1)) / 2;
        static const int precisions[] = {16, 18, 19, 30, 800};
        char input[820];
        for (size_t j = 0; j < COUNT_OF(precisions); j++) {
            snprintf(input, sizeof(input), "%.*Le", precisions[j], middle);
            check_parse(input);
        }
        input[800] = '1';
        check_parse(input);
    }
    cr_expect_str_eq(mismatch, "");
}

Test(json_number, narrow_floats) {
    static const struct {
        double value;
        const char *texts[4];
    } cases[] = {
        {0.1, {"0.1", "0.1", "0.1", "0.1"}},
        {-2, {"-2.0", "-2.0", "-2.0", "-2.0"}},
        {-0.0, {"-0.0", "-0.0", "-0.0", "-0.0"}},
        {3.14159265358979, {"3.14", "3.14", "3.1415927", "3.14159265358979"}},
        {0.333251953125, {"0.3333", "0.334", "0.33325195", "0.333251953125"}},
        {70000.5, {"", "70144.0", "70000.5", "70000.5"}},
        {131072, {"", "131072.0", "131072.0", "131072.0"}},
        {2049, {"2048.0", "2048.0", "2049.0", "2049.0"}},
        {2051, {"2052.0", "2048.0", "2051.0", "2051.0"}},
        {65519, {"65504.0", "65536.0", "65519.0", "65519.0"}},
        {65520, {"", "65536.0", "65520.0", "65520.0"}},
        {4e-8, {"6e-8", "4e-8", "4e-8", "4e-8"}},
        {5e-324, {"0.0", "0.0", "0.0", "5e-324"}},
        {0x1.fffffep127, {"", "", "3.4028235e38", "3.4028234663852886e38"}},
        {1e39, {"", "", "", "1e39"}},
        {NAN, {"", "", "", ""}},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        for (enum json_float_width width = JSON_FP16; width <= JSON_FP64; width++) {
            struct text text = narrow(cases[i].value, width);
            cr_expect(strcmp(text.data, cases[i].texts[width]) == 0, "%g in width %d: %s",
                      cases[i].value, width, text.data);
        }
}

Test(json_number, single_precision_agrees_with_strtof) {
    struct random random;
    random_init(&random, 4);
    for (int i = 0; i < ROUNDS; i++) {
        uint64_t fraction = i % 16 == 0 ? 0 : random_next(&random) >> 12;
        double value = double_of(fraction | (1023 - 149 + random_below(&random, 276)) << 52);
        check_shortest(narrow(value, JSON_FP32).data, (float)value, JSON_FP32);
    }
    cr_expect_str_eq(mismatch, "");
}

/* The positive value of 16 bits, as if the format had no infinity. */
static double value_of_16_bits(int bits, enum json_float_width width) {
    int fraction_bits = width == JSON_FP16 ? 10 : 7, exponent_min = width == JSON_FP16 ? -24 : -133;
    int shift = bits >> fraction_bits > 0 ? (bits >> fraction_bits) - 1 : 0;
    return ldexp(bits - (shift << fraction_bits), exponent_min + shift);
}

Test(json_number, every_value_of_16_bits_reads_back) {
    for (enum json_float_width width = JSON_FP16; width <= JSON_BF16; width++)
        for (int bits = 1; bits < (width == JSON_FP16 ? 0x7c00 : 0x7f80); bits++) {
            double value = value_of_16_bits(bits, width),
                   read = strtod(narrow(value, width).data, NULL);
            bool is_nearest = 2 * read > value + value_of_16_bits(bits - 1, width) &&
                              2 * read < value + value_of_16_bits(bits + 1, width);
            if (value == floor(value) ? read != value : !is_nearest)
                NOTE_MISMATCH("%a: %a", value, read);
        }
    cr_expect_str_eq(mismatch, "");
}

Test(json_number, comparisons_are_exact) {
    /* Ascending; the numbers in a row are equal. */
    static const char *const rows[][3] = {
        {"-1e300"},
        {"-9223372036854775808", "-9223372036854775808.0"},
        {"-9223372036854775807"},
        {"-1.5"},
        {"-1", "-1.0"},
        {"0", "0.0", "-0.0"},
        {"5e-324"},
        {"9007199254740992", "9007199254740992.0"},
        {"9007199254740993"},
        {"9223372036854775807"},
        {"9223372036854775808", "9223372036854775808.0"},
        {"9223372036854775809"},
        {"18446744073709551615"},
        {"18446744073709551616"},
        {"1e300"},
    };
    for (size_t i = 0; i < 3 * COUNT_OF(rows); i++)
        for (size_t j = 0; j < 3 * COUNT_OF(rows); j++) {
            const char *a = rows[i / 3][i % 3], *b = rows[j / 3][j % 3];
            if (a == NULL || b == NULL) continue;
            int order = json_number_compare(number_of(a), number_of(b));
            cr_expect((order < 0) == (i / 3 < j / 3) && (order > 0) == (i / 3 > j / 3), "%s, %s", a,
                      b);
        }
}

Test(json_number, arithmetic) {
    static const struct {
        const char *a;
        enum json_operation operation;
        const char *b, *result;
    } cases[] = {
        {"1", JSON_ADD, "2", "3"},
        {"1", JSON_ADD, "2.0", "3.0"},
        {"0.1", JSON_ADD, "0.2", "0.30000000000000004"},
        {"9223372036854775807", JSON_ADD, "1", "overflow"},
        {"9223372036854775808", JSON_ADD, "1", "9.223372036854776e18"},
        {"1e308", JSON_ADD, "1e308", "not a number"},
        {"2", JSON_MULTIPLY, "-63", "-126"},
        {"0.1", JSON_MULTIPLY, "0.2", "0.020000000000000004"},
        {"-9223372036854775808", JSON_MULTIPLY, "-1", "overflow"},
        {"0", JSON_POWER, "0", "1"},
        {"2", JSON_POWER, "-1", "overflow"},
        {"2", JSON_POWER, "62", "4611686018427387904"},
        {"2", JSON_POWER, "63", "overflow"},
        {"-2", JSON_POWER, "63", "-9223372036854775808"},
        {"2", JSON_POWER, "64", "overflow"},
        {"-1", JSON_POWER, "9223372036854775807", "-1"},
        {"9223372036854775807", JSON_POWER, "1", "9223372036854775807"},
        {"0.1", JSON_POWER, "0.2", "0.6309573444801932"},
        {"0.6309573444801932", JSON_POWER, "0.2", "0.9120108393559098"},
        {"5", JSON_POWER, "1e2", "7.888609052210118e69"},
        {"4", JSON_POWER, "0.5", "2.0"},
        {"2.0", JSON_POWER, "0.5", "1.4142135623730951"},
        {"1", JSON_POWER, "9223372036854775808", "1.0"},
        {"9223372036854775808", JSON_POWER, "1", "9.223372036854776e18"},
        {"-1", JSON_POWER, "0.5", "not a number"},
        {"1e308", JSON_POWER, "1e308", "not a number"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct json_number result;
        enum json_arithmetic status = json_number_compute(cases[i].operation, number_of(cases[i].a),
                                                          number_of(cases[i].b), &result);
        struct text text = {"not a number"};
        if (status == JSON_OVERFLOW) text = (struct text){"overflow"};
        if (status == JSON_COMPUTED) text = printed(result);
        cr_expect(strcmp(text.data, cases[i].result) == 0, "case %zu: %s", i, text.data);
    }
}
