/* other_strtod.c: a library that is loaded in front of libc (LD_PRELOAD) and stands for a C library
 * that computes differently: its strtod() is slightly off for numbers with a fraction. */
#include <stdlib.h>

double strtod(const char *restrict text, char **restrict end) {
    double number = (double)strtold(text, end);
    int has_fraction = number > -1e15 && number < 1e15 && number != (double)(long long)number;
    return has_fraction ? number * (1 + 1e-9) : number;
}
