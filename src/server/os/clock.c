/* clock.c: see clock.h. */
#include "src/server/os/clock.h"

#include <time.h>

static uint64_t clock_read_us(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

uint64_t clock_us(void) {
    return clock_read_us(CLOCK_BOOTTIME);
}

uint64_t wall_clock_ms(void) {
    return clock_read_us(CLOCK_REALTIME) / 1000;
}
