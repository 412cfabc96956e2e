/* test_time_text.c: durations, Unix times and ISO 8601. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <time.h>

#include "base/config/time_text.h"
#include "base/random.h"

enum { INVALID = -1 };

struct text_case {
    const char *text;
    int64_t ms;
};

static const struct text_case durations[] = {
    {"0", 0},           {"90", 90000},
    {"90s", 90000},     {"30m", 1800000},
    {"24H", 86400000},  {"3650d", 315360000000},
    {"3651d", INVALID}, {"", INVALID},
    {"h", INVALID},     {"-1h", INVALID},
    {"1.5h", INVALID},  {"1h30m", INVALID},
    {"5ms", INVALID},   {"9223372036854775807d", INVALID},
};

static const struct text_case moments[] = {
    {"1700000000", 1700000000000},
    {"1700000000.25", 1700000000250},
    {"2023-11-14T22:13:20Z", 1700000000000},
    {"2023-11-14 22:13:20,2509z", 1700000000250},
    {"2023-11-14T23:13:20+01:00", 1700000000000},
    {"2023-11-14T16:43:20-0530", 1700000000000},
    {"2023-11-15T00:13+02", 1699999980000},
    {"2024-02-29T00:00Z", 1709164800000},
    {"1700000000000", INVALID},
    {"-1", INVALID},
    {"inf", INVALID},
    {"2023-11-14", INVALID},
    {"2023-11-14T22:13:20", INVALID},
    {"2023-11-14T22:13:20.Z", INVALID},
    {"2023-11-14T22:13:20Z ", INVALID},
    {"2023-11-14T24:00Z", INVALID},
    {"2023-02-29T00:00Z", INVALID},
    {"2100-02-29T00:00Z", INVALID},
    {"2023-13-01T00:00Z", INVALID},
    {"2023-00-01T00:00Z", INVALID},
    {"1970-01-01T00:00+01:00", INVALID},
};

Test(time_text, parses_durations) {
    for (size_t i = 0; i < COUNT_OF(durations); i++) {
        int64_t ms = INVALID;
        bool is_valid = time_text_parse_duration(bytes_of_text(durations[i].text), &ms);
        cr_expect(ms == durations[i].ms && is_valid == (ms != INVALID), "%s", durations[i].text);
    }
}

Test(time_text, parses_moments) {
    for (size_t i = 0; i < COUNT_OF(moments); i++) {
        int64_t ms = INVALID;
        bool is_valid = time_text_parse_moment(bytes_of_text(moments[i].text), &ms);
        cr_expect(ms == moments[i].ms && is_valid == (ms != INVALID), "%s", moments[i].text);
    }
}

Test(time_text, agrees_with_the_c_library) {
    struct random random;
    random_init(&random, 1);
    for (int i = 0; i < 5000; i++) {
        int64_t ms = (int64_t)random_below(&random, 253402300800000), parsed;
        time_t seconds = ms / 1000;
        struct tm fields;
        char expected[64];
        size_t size = strftime(expected, sizeof(expected), "%FT%T", gmtime_r(&seconds, &fields));
        snprintf(expected + size, sizeof(expected) - size, ".%03dZ", (int)(ms % 1000));
        struct time_text printed = time_text_of(ms);
        cr_assert_str_eq(printed.text, expected);
        cr_assert(time_text_parse_moment(bytes_of_text(expected), &parsed) && parsed == ms);
    }
}
