/* limits.h: fails the process when a step of the test takes too much memory or CPU time.
 *
 * The program is linked with --wrap for the functions of base/memory.h, so the memory limit stops
 * an allocation before it is made. */
#pragma once

#include <stdint.h>

#include "base/check.h"

struct usage {
    uint64_t bytes;  /* peak growth of the heap */
    uint64_t cpu_us; /* CPU time */
};

void limits_begin(struct usage allowed);
struct usage limits_end(void);

/* Prints the message and aborts, which gives a stack trace under ASan or a debugger. */
PRINTF_LIKE(1, 2) __attribute__((noreturn)) void fail(const char *format, ...);
