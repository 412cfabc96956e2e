/* check.h: assertions that stay on in release builds.
 *
 * CHECK states what the code relies on; a failure is a bug of ours, so the process stops at once
 * with the place and the fact. Never used on bytes from a client, a peer or a disk: those are
 * validated and refused with an error. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define MUST_USE __attribute__((warn_unused_result))
#define PRINTF_LIKE(format_at, first_at) __attribute__((format(printf, format_at, first_at)))

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

#define LIKELY(condition) __builtin_expect(!!(condition), 1)
#define UNLIKELY(condition) __builtin_expect(!!(condition), 0)

/* Whether a test has turned on this injected bug (docs/internals/simulator.md). In a build without
 * the tests it is constant, so the compiler drops the bug's code. */
#ifndef HAMOK_INJECTED_BUGS
#define HAMOK_INJECTED_BUGS 0
#endif
#define INJECTED(bugs, bug) (HAMOK_INJECTED_BUGS && UNLIKELY(((bugs) & (uint32_t)(bug)) != 0))

#define CHECK(fact)                                                                                \
    do {                                                                                           \
        if (UNLIKELY(!(fact))) check_failed(__FILE__, __LINE__, #fact);                            \
    } while (0)

/* Ends the process: writes one line to standard error and aborts. */
__attribute__((noreturn, cold)) void check_failed(const char *file, int line, const char *fact);
