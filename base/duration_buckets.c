/* duration_buckets.c: see duration_buckets.h. */
#include "base/duration_buckets.h"

void duration_buckets_add(struct duration_buckets *buckets, uint64_t duration_us, uint32_t count) {
    uint32_t bucket = 0;
    while (bucket < DURATION_BOUNDS && duration_us > duration_bound_us(bucket))
        bucket++;
    buckets->counts[bucket] += count;
    buckets->sum_us += duration_us * count;
}

uint64_t duration_buckets_quantile_us(const struct duration_buckets *buckets,
                                      const struct duration_buckets *earlier, double quantile) {
    uint64_t total = 0;
    for (uint32_t bucket = 0; bucket <= DURATION_BOUNDS; bucket++)
        total += buckets->counts[bucket] - earlier->counts[bucket];
    if (total == 0) return 0;
    double rank = quantile * (double)total;
    for (uint32_t bucket = 0; bucket < DURATION_BOUNDS; bucket++) {
        double count = (double)(buckets->counts[bucket] - earlier->counts[bucket]);
        if (count > 0 && rank <= count) {
            uint64_t low_us = bucket == 0 ? 1 : duration_bound_us(bucket - 1);
            return low_us + (uint64_t)((double)(duration_bound_us(bucket) - low_us) * rank / count);
        }
        rank -= count;
    }
    return duration_bound_us(DURATION_BOUNDS - 1);
}
