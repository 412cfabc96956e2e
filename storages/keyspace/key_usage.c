/* key_usage.c: see key_usage.h. */
#include "storages/keyspace/key_usage.h"

enum {
    COUNTER_FIRST = 5, /* of a new key: it is not the first to go */
    COUNTER_MAX = 255,
    MINUTES_MASK = 0xffff,
};

static uint32_t minutes_of(const struct access *access) {
    return access->clock_s / 60 & MINUTES_MASK;
}

static uint32_t pack(const struct access *access, uint32_t counter) {
    return minutes_of(access) << 8 | counter;
}

void access_begin(const struct access *access, struct item *item) {
    item_set_access(item, access->by_frequency ? pack(access, COUNTER_FIRST)
                                               : access->clock_s & ACCESS_MASK);
}

uint32_t access_frequency(const struct access *access, const struct item *item) {
    uint32_t known = item_access(item), counter = known & 0xff;
    if (access->decay_minutes <= 0) return counter;
    uint32_t passed = (minutes_of(access) - (known >> 8)) & MINUTES_MASK;
    uint64_t periods = passed / (uint64_t)access->decay_minutes;
    return periods >= counter ? 0 : counter - (uint32_t)periods;
}

/* One more in 1 of (counter - first) * factor + 1 cases. */
static uint32_t count_up(struct access *access, uint32_t counter) {
    if (counter == COUNTER_MAX) return counter;
    uint64_t above = counter > COUNTER_FIRST ? counter - COUNTER_FIRST : 0;
    uint64_t cases = above * (uint64_t)access->log_factor + 1;
    return counter + (cases == 1 || random_below(&access->random, cases) == 0);
}

void access_count(struct access *access, struct item *item) {
    item_set_access(item, pack(access, count_up(access, access_frequency(access, item))));
}

uint32_t access_idle_s(const struct access *access, const struct item *item) {
    return (access->clock_s - item_access(item)) & ACCESS_MASK;
}

void access_set_idle(const struct access *access, struct item *item, int64_t idle_s) {
    uint32_t idle = idle_s > ACCESS_MASK ? ACCESS_MASK : (uint32_t)idle_s;
    if (!access->by_frequency) item_set_access(item, (access->clock_s - idle) & ACCESS_MASK);
}

void access_set_frequency(const struct access *access, struct item *item, int64_t frequency) {
    if (access->by_frequency) item_set_access(item, pack(access, (uint32_t)frequency & 0xff));
}
