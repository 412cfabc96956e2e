/* clock.h: the system's clocks. Any thread may read them. */
#pragma once

#include <stdint.h>

/* Monotonic, and counts time in suspend (CLOCK_BOOTTIME). */
uint64_t clock_us(void);
/* Unix time. */
uint64_t wall_clock_ms(void);
