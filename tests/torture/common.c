/* common.c: see common.h. */
#include "tests/torture/common.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

void sleep_ms(uint32_t milliseconds) {
    struct timespec time = {.tv_sec = milliseconds / 1000,
                            .tv_nsec = (long)(milliseconds % 1000) * 1000000};
    nanosleep(&time, NULL);
}

void give_up(const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fflush(stdout);
    fputs("torture: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(2);
}

const char *failure_mark(const char *problem) {
    return strncmp(problem, PROBLEM_TIMEOUT, strlen(PROBLEM_TIMEOUT)) == 0 ? "TIMED OUT" : "FAILED";
}
