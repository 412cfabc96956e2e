/* json_decimal.h: exact conversions between binary floating point and decimal digits.
 *
 * They use only integer arithmetic and one table of powers of ten. Signs are the caller's job. */
#pragma once

#include "base/bytes.h"

/* digits * 10^exponent */
struct json_decimal {
    uint64_t digits;
    int exponent;
};

/* significand * 2^exponent, in a format of at most a double's precision and range. */
struct json_binary {
    uint64_t significand;
    int exponent;
    bool is_closer_below; /* the next smaller value is half as far away as the next larger one */
};

/* The decimal with the fewest digits that rounds to the value; of several, the closest. It has no
 * trailing zeros. Requires a significand above 0. */
struct json_decimal json_decimal_shortest(struct json_binary value);

/* Sets *bits to the nearest double, which may be zero or infinity. Returns false if the decimal is
 * too close to the middle between two doubles to decide. Requires digits above 0. */
bool json_decimal_nearest(struct json_decimal decimal, uint64_t *bits) MUST_USE;

enum { JSON_DECIMAL_POWER_MIN = -343, JSON_DECIMAL_POWER_MAX = 324 };

/* The first 128 bits of 10^exponent, rounded down. Public for the test of the table. */
unsigned __int128 json_decimal_power(int exponent);
