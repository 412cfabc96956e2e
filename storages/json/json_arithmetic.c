/* json_arithmetic.c: the comparisons and arithmetic of json_number.h. */
#include <math.h>

#include "storages/core/structures/power.h"
#include "storages/json/json_number.h"

double json_number_as_double(struct json_number number) {
    if (number.kind == JSON_DOUBLE) return number.real;
    return number.kind == JSON_SIGNED ? (double)number.integer : (double)number.large;
}

/* Requires an integer, or a whole double from -2^63 to 2^64. */
static __int128 exact_integer(struct json_number number) {
    if (number.kind == JSON_SIGNED) return number.integer;
    if (number.kind == JSON_UNSIGNED) return number.large;
    if (number.real == 0x1p64) return (__int128)1 << 64;
    return number.real < 0 ? (__int128)(int64_t)number.real : (__int128)(uint64_t)number.real;
}

int json_number_compare(struct json_number a, struct json_number b) {
    if (a.kind == JSON_DOUBLE || b.kind == JSON_DOUBLE) {
        /* Rounding keeps the order, but it can make an integer equal to a double. */
        double x = json_number_as_double(a), y = json_number_as_double(b);
        if (x != y || a.kind == b.kind) return (x > y) - (x < y);
    }
    __int128 x = exact_integer(a), y = exact_integer(b);
    return (x > y) - (x < y);
}

/* Takes one step for each bit of the exponent. */
static bool power_overflows(int64_t base, int64_t exponent, int64_t *result) {
    if (exponent < 0) return true;
    *result = 1;
    for (; exponent > 0; exponent /= 2) {
        if (exponent % 2 == 1 && __builtin_mul_overflow(*result, base, result)) return true;
        if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return true;
    }
    return false;
}

static bool overflows(enum json_operation operation, int64_t a, int64_t b, int64_t *result) {
    if (operation == JSON_ADD) return __builtin_add_overflow(a, b, result);
    if (operation == JSON_MULTIPLY) return __builtin_mul_overflow(a, b, result);
    return power_overflows(a, b, result);
}

enum json_arithmetic json_number_compute(enum json_operation operation, struct json_number a,
                                         struct json_number b, struct json_number *result) {
    if (a.kind == JSON_SIGNED && b.kind == JSON_SIGNED) {
        int64_t integer;
        if (overflows(operation, a.integer, b.integer, &integer)) return JSON_OVERFLOW;
        *result = (struct json_number){JSON_SIGNED, .integer = integer};
        return JSON_COMPUTED;
    }
    double x = json_number_as_double(a), y = json_number_as_double(b);
    double real = operation == JSON_ADD ? x + y : operation == JSON_MULTIPLY ? x * y : power(x, y);
    if (!isfinite(real)) return JSON_NOT_A_NUMBER;
    *result = (struct json_number){JSON_DOUBLE, .real = real};
    return JSON_COMPUTED;
}
