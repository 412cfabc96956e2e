/* other_strtod.c: a library that is loaded in front of libc (LD_PRELOAD) and stands for a C library
 * that computes differently: its strtod() is slightly off for numbers with a fraction.
 * If HAMOK_OTHER_STRTOD_ONLY is set, only that text is affected, which the Lua probe cannot detect.
 */
#include <stdlib.h>
#include <string.h>

double strtod(const char *restrict text, char **restrict end) {
    double number = (double)strtold(text, end);
    const char *only = getenv("HAMOK_OTHER_STRTOD_ONLY");
    if (only != NULL && strcmp(only, text) != 0) return number;
    int has_fraction = number > -1e15 && number < 1e15 && number != (double)(long long)number;
    return has_fraction ? number * (1 + 1e-9) : number;
}
