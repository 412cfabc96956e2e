/* key_usage.h: how recently, or how often, a key was used: 24 bits in its item.
 *
 * Each node keeps its own, outside of digests: for the choice of what is evicted, OBJECT IDLETIME
 * and OBJECT FREQ. By age they are seconds; by frequency 16 bits of minutes and a counter of 8 that
 * grows ever more slowly and falls with time, as in Redis. The driver supplies the clock, since log
 * time stands still while nobody writes. */
#pragma once

#include "base/random.h"
#include "storages/keyspace/item.h"

/* As the configuration's eviction policies: by enum order of maxmemory-policy. */
enum eviction_policy {
    EVICT_VOLATILE_LRU,
    EVICT_VOLATILE_LFU,
    EVICT_VOLATILE_RANDOM,
    EVICT_VOLATILE_TTL,
    EVICT_ALL_LRU,
    EVICT_ALL_LFU,
    EVICT_ALL_RANDOM,
    EVICT_NOTHING,
};

static inline bool eviction_is_volatile(int64_t policy) {
    return policy <= EVICT_VOLATILE_TTL;
}
static inline bool eviction_by_frequency(int64_t policy) {
    return policy == EVICT_VOLATILE_LFU || policy == EVICT_ALL_LFU;
}

struct access { /* zeroed: the clock stands at 0 */
    uint32_t clock_s;
    uint32_t began_s; /* the driver's clock when it was first told; 0: it never was */
    bool by_frequency;
    int64_t log_factor, decay_minutes; /* lfu-log-factor, lfu-decay-time */
    struct random random;              /* also for the draws of eviction.h */
};

enum { ACCESS_BITS = 24, ACCESS_MASK = (1 << ACCESS_BITS) - 1 };

/* A key came to be. */
void access_begin(const struct access *access, struct item *item);
/* It was used. Mostly nothing is new, and its cache line stays clean. */
void access_count(struct access *access, struct item *item);
static inline void access_note(struct access *access, struct item *item) {
    uint32_t now = access->clock_s & ACCESS_MASK;
    if (UNLIKELY(access->by_frequency))
        access_count(access, item);
    else if (UNLIKELY(item_access(item) != now))
        item_set_access(item, now);
}
/* What is known of it: seconds since it was used; how often, 0 to 255, by now. */
uint32_t access_idle_s(const struct access *access, const struct item *item);
uint32_t access_frequency(const struct access *access, const struct item *item);
/* RESTORE knows better. */
void access_set_idle(const struct access *access, struct item *item, int64_t idle_s);
void access_set_frequency(const struct access *access, struct item *item, int64_t frequency);
