/* duration_buckets.h: a small histogram of durations, in the form that Prometheus collects.
 *
 * The upper bounds double from 125 microseconds to 8.192 seconds, and a last bucket holds the rest.
 * A zeroed struct is empty. For exact percentiles, use histogram.h. */
#pragma once

#include <stdint.h>

enum { DURATION_BOUNDS = 17, DURATION_FIRST_BOUND_US = 125 };

struct duration_buckets {
    uint64_t counts[DURATION_BOUNDS + 1]; /* not cumulative */
    uint64_t sum_us;
};

/* The inclusive upper bound of a bucket below DURATION_BOUNDS. */
static inline uint64_t duration_bound_us(uint32_t bucket) {
    return (uint64_t)DURATION_FIRST_BOUND_US << bucket;
}

/* Records `count` events of the same duration. */
void duration_buckets_add(struct duration_buckets *buckets, uint64_t duration_us, uint32_t count);

/* Estimates a quantile (0 to 1) of the events recorded since `earlier`, an older copy of `buckets`,
 * by linear interpolation within its bucket. Returns 0 if there are none, and at least 1 otherwise.
 */
uint64_t duration_buckets_quantile_us(const struct duration_buckets *buckets,
                                      const struct duration_buckets *earlier, double quantile);
