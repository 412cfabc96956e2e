/* shifted_clock.c: a library that is loaded in front of libc (LD_PRELOAD) and moves the wall clock,
 * and no other, by the milliseconds that stand as text in the file HAMOK_CLOCK_FILE. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Read anew at each call: what the test writes counts at once. */
static long long shift_ms(void) {
    const char *path = getenv("HAMOK_CLOCK_FILE");
    FILE *file = path == NULL ? NULL : fopen(path, "re");
    char text[32] = "0";
    if (file != NULL) {
        if (fgets(text, sizeof(text), file) == NULL) text[0] = '\0';
        (void)fclose(file);
    }
    return strtoll(text, NULL, 10);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
    if (clock == CLOCK_REALTIME) now->tv_sec += shift_ms() / 1000;
    return 0;
}
