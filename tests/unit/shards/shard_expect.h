/* shard_expect.h: assertions for tests that have a struct shard_box named `box`. */
#pragma once

#include <criterion/criterion.h>

#define EXPECT(actual, expected)                                                                   \
    do {                                                                                           \
        const char *actual_text = (actual);                                                        \
        cr_expect_str_eq(actual_text, (expected), "got: %s", actual_text);                         \
    } while (0)

/* Runs the box until the condition holds, for at most 10 s of virtual time. */
#define AWAIT(condition)                                                                           \
    for (uint32_t waited_ms = 0; !(condition); waited_ms++) {                                      \
        cr_assert_lt(waited_ms, 10000, "never: %s", #condition);                                   \
        shard_box_run(&box, 1000);                                                                 \
    }
