/* key_usage.c: see key_usage.h. */
#include "storages/core/keyspace/key_usage.h"

#include "base/memory.h"

enum {
    COUNTER_FIRST = 5, /* of a new key: it is not the first to go */
    COUNTER_MAX = 255,
    MINUTES_MASK = 0xffff,
};

static uint32_t minutes_of(const struct key_usage *usage) {
    return usage->clock_s / 60 & MINUTES_MASK;
}

static uint32_t pack(const struct key_usage *usage, uint32_t counter) {
    return minutes_of(usage) << 8 | counter;
}

void key_usage_begin(const struct key_usage *usage, struct item *item) {
    item_set_access(item, usage->by_frequency ? pack(usage, COUNTER_FIRST)
                                              : usage->clock_s & KEY_USAGE_MASK);
}

uint32_t key_usage_frequency(const struct key_usage *usage, const struct item *item) {
    uint32_t known = item_access(item), counter = known & 0xff;
    if (usage->decay_minutes <= 0) return counter;
    uint32_t passed = (minutes_of(usage) - (known >> 8)) & MINUTES_MASK;
    uint64_t periods = passed / (uint64_t)usage->decay_minutes;
    return periods >= counter ? 0 : counter - (uint32_t)periods;
}

/* One more in 1 of (counter - first) * factor + 1 cases. */
static uint32_t count_up(struct key_usage *usage, uint32_t counter) {
    if (counter == COUNTER_MAX) return counter;
    uint64_t above = counter > COUNTER_FIRST ? counter - COUNTER_FIRST : 0;
    uint64_t cases = above * (uint64_t)usage->log_factor + 1;
    return counter + (cases == 1 || random_below(&usage->random, cases) == 0);
}

void key_usage_count(struct key_usage *usage, struct item *item) {
    item_set_access(item, pack(usage, count_up(usage, key_usage_frequency(usage, item))));
}

uint32_t key_usage_idle_s(const struct key_usage *usage, const struct item *item) {
    return (usage->clock_s - item_access(item)) & KEY_USAGE_MASK;
}

void key_usage_note_arrival(struct key_usage *usage, struct slot_range range) {
    if (usage->arrivals_s == NULL) {
        usage->arrivals_s = memory_allocate(SLOT_COUNT * sizeof(*usage->arrivals_s));
        for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
            usage->arrivals_s[slot] = usage->clock_s - KEY_USAGE_MASK;
    }
    for (uint32_t slot = range.first; slot <= range.last; slot++)
        usage->arrivals_s[slot] = usage->clock_s;
}

uint32_t key_usage_known_idle_s(const struct key_usage *usage, uint8_t db,
                                const struct item *item) {
    uint32_t idle_s = key_usage_idle_s(usage, item);
    if (usage->arrivals_s == NULL || db != 0) return idle_s;
    uint32_t here_s = usage->clock_s - usage->arrivals_s[key_slot(item_key_span(item))];
    return here_s < idle_s ? here_s : idle_s;
}

void key_usage_set_idle(const struct key_usage *usage, struct item *item, int64_t idle_s) {
    if (usage->peers.replica != NULL && usage->peers.is_replaying(usage->peers.replica)) return;
    uint32_t idle = idle_s > KEY_USAGE_MASK ? KEY_USAGE_MASK : (uint32_t)idle_s;
    if (!usage->by_frequency) item_set_access(item, (usage->clock_s - idle) & KEY_USAGE_MASK);
}

void key_usage_set_frequency(const struct key_usage *usage, struct item *item, int64_t frequency) {
    if (usage->by_frequency) item_set_access(item, pack(usage, (uint32_t)frequency & 0xff));
}
