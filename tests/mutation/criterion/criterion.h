/* criterion.h: the part of Criterion that the tests of raft/ use, for the runner of scripts/mutate.
 *
 * Criterion takes longer to start a test than most of these tests run. Here a test is a function,
 * and its first failed assertion ends the process. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

void runner_add_test(const char *name, void (*run)(void));

#define Test(suite, name, ...)                                                                     \
    static void suite##_##name(void);                                                              \
    __attribute__((constructor)) static void add_##suite##_##name(void) {                          \
        runner_add_test(#suite "/" #name, suite##_##name);                                         \
    }                                                                                              \
    static void suite##_##name(void)

#define cr_assert(fact, ...) ((fact) ? (void)0 : _Exit(1))
#define cr_assert_not(fact, ...) cr_assert(!(fact))
#define cr_assert_eq(a, b, ...) cr_assert((a) == (b))
#define cr_assert_neq(a, b, ...) cr_assert((a) != (b))
#define cr_assert_lt(a, b, ...) cr_assert((a) < (b))
#define cr_assert_leq(a, b, ...) cr_assert((a) <= (b))
#define cr_assert_gt(a, b, ...) cr_assert((a) > (b))
#define cr_assert_geq(a, b, ...) cr_assert((a) >= (b))
#define cr_expect cr_assert
#define cr_expect_not cr_assert_not
#define cr_expect_eq cr_assert_eq
#define cr_expect_neq cr_assert_neq
#define cr_expect_lt cr_assert_lt
#define cr_expect_leq cr_assert_leq
#define cr_expect_gt cr_assert_gt
#define cr_expect_geq cr_assert_geq
#define cr_expect_null(pointer, ...) cr_assert((pointer) == NULL)
#define cr_expect_arr_eq(a, b, size, ...) cr_assert(memcmp((a), (b), (size)) == 0)
#define cr_expect_str_eq(a, b, ...) cr_assert(strcmp((a), (b)) == 0)
#define cr_expect_str_empty(text, ...) cr_assert((text)[0] == '\0')
#define cr_expect_str_not_empty(text, ...) cr_assert((text)[0] != '\0')
#define cr_log_info(...) ((void)0)
