/* count_min.h: a count-min sketch with the hashes of the RedisBloom module. Its only layer holds
 * `depth` rows of `width` little-endian counters, which saturate at UINT32_MAX. */
#pragma once

#include "storages/filter/filter.h"

/* In bytes; 0 if a dimension is 0 or the sketch would exceed FILTER_SIZE_MAX. */
uint64_t count_min_size(uint64_t width, uint64_t depth);
struct filter *count_min_create(uint64_t width, uint64_t depth);

uint32_t count_min_query(const struct filter *sketch, struct bytes item);
/* Returns the new estimate. */
uint32_t count_min_add(struct filter *sketch, struct bytes item, uint64_t increment);

struct count_min_source {
    const struct filter *sketch;
    int64_t weight;
};
/* Replaces the sketch with the weighted sum of sources of its dimensions; it may be one of them.
 * False, with no change, if a counter or the total would be negative or overflow. */
bool count_min_merge(struct filter *sketch, const struct count_min_source *sources,
                     uint32_t count) MUST_USE;
