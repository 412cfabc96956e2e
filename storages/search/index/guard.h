/* guard.h: limits the time and the temporary memory of one query.
 *
 * Its work is not the counted work of keyspace/work.h, because it differs between nodes. The units
 * have the same size: about 2.5 ns. */
#pragma once

#include "storages/search/index/host.h"

enum guard_stop {
    GUARD_RUNNING,
    GUARD_TIMED_OUT,
    GUARD_OUT_OF_MEMORY,
    GUARD_LACKS_FIELD, /* the query needs a field that is still being indexed */
};

enum { GUARD_UNITS_PER_US = 400, GUARD_UNITS_PER_CHECK = 200 * GUARD_UNITS_PER_US };

#define GUARD_SHARED_LIMIT_ERROR                                                                   \
    "Timeout limit was reached: queries in transactions and scripts share one limit, and earlier " \
    "ones have used it up"

struct search_guard {
    enum guard_stop stop; /* once it is set, all results are void */
    int64_t until_check;  /* units */
    uint64_t memory_left;
    struct search_host *host; /* may be NULL */
    uint64_t began_us, limit_us, estimated_us;
};

static inline bool guard_has_clock(const struct search_guard *guard) {
    return guard->host != NULL && guard->host->now_us != NULL;
}

static inline struct search_guard guard_begin(struct search_host *host, uint64_t limit_us,
                                              uint64_t memory) {
    struct search_guard guard = {.until_check = GUARD_UNITS_PER_CHECK,
                                 .memory_left = memory,
                                 .host = host,
                                 .limit_us = limit_us};
    if (guard_has_clock(&guard)) guard.began_us = host->now_us(host);
    return guard;
}

static inline bool guard_check(struct search_guard *guard) {
    if (guard->stop != GUARD_RUNNING) return false;
    guard->estimated_us +=
        (uint64_t)(GUARD_UNITS_PER_CHECK - guard->until_check) / GUARD_UNITS_PER_US;
    uint64_t elapsed_us = guard_has_clock(guard)
                              ? guard->host->now_us(guard->host) - guard->began_us
                              : guard->estimated_us;
    if (elapsed_us >= guard->limit_us) guard->stop = GUARD_TIMED_OUT;
    guard->until_check = guard->stop == GUARD_RUNNING ? GUARD_UNITS_PER_CHECK : 0;
    return guard->stop == GUARD_RUNNING;
}

/* Both return false once the query has to stop. */
static inline bool guard_spend(struct search_guard *guard, uint64_t units) {
    guard->until_check -= (int64_t)units;
    return LIKELY(guard->until_check > 0) || guard_check(guard);
}

static inline void guard_halt(struct search_guard *guard, enum guard_stop reason) {
    if (guard->stop == GUARD_RUNNING) guard->stop = reason;
    guard->until_check = 0;
}

/* Call it before allocating. */
static inline bool guard_reserve(struct search_guard *guard, uint64_t bytes) {
    if (bytes <= guard->memory_left)
        guard->memory_left -= bytes;
    else
        guard_halt(guard, GUARD_OUT_OF_MEMORY);
    return guard->stop == GUARD_RUNNING;
}

static inline void guard_unreserve(struct search_guard *guard, uint64_t bytes) {
    guard->memory_left += bytes;
}
