/* stopwatch.h: a cheap clock for the durations of commands. Never use it for leases, timeouts or
 * expiry (SAFETY 6): it can jump at each calibration, and it is wrong after a suspend.
 *
 * It reads the CPU's time-stamp counter (TSC) if the kernel uses that as its clock source and two
 * consecutive measurements of its rate agree. Otherwise it reads CLOCK_MONOTONIC.
 *
 * For the event loop's thread only. */
#pragma once

#include <stdint.h>

/* Never decreases between two calls of stopwatch_calibrate(). */
uint64_t stopwatch_ns(void);
/* Call it regularly, while no duration is being measured. */
void stopwatch_calibrate(void);

/* The arithmetic, for tests. Rates are in nanoseconds per 2^32 ticks. */
struct stopwatch_scale {
    uint64_t ticks, ns;     /* of the last sample */
    uint64_t measured_rate; /* in the last interval; 0: unknown */
    uint64_t rate;          /* 0: do not use the counter */
};
void stopwatch_scale_sample(struct stopwatch_scale *scale, uint64_t ticks, uint64_t ns);
