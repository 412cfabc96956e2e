/* key_usage.h: how recently, or how often, a key was used: 24 bits in its item.
 *
 * Each node keeps its own, outside of digests: for the choice of what is evicted, OBJECT IDLETIME
 * and OBJECT FREQ. By age they are seconds; by frequency 16 bits of minutes and a counter of 8 that
 * grows ever more slowly and falls with time, as in Redis. The driver supplies the clock, since log
 * time stands still while nobody writes. */
#pragma once

#include "base/random.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/slots/key_slot.h"
#include "storages/core/structures/setting_rows.h"

static inline bool eviction_is_volatile(int64_t policy) {
    return policy <= EVICT_VOLATILE_TTL || policy == EVICT_VOLATILE_LRM;
}
static inline bool eviction_by_frequency(int64_t policy) {
    return policy == EVICT_VOLATILE_LFU || policy == EVICT_ALL_LFU;
}
static inline bool eviction_by_modification(int64_t policy) {
    return policy == EVICT_VOLATILE_LRM || policy == EVICT_ALL_LRM;
}

/* Reads leave their trace only on the node that answers them, so OBJECT asks the replica. */
struct usage_peers { /* zeroed: there are none */
    /* Combines *figure, this node's for the key in argument 2, with those of the other members.
     * False if they have not been asked. */
    bool (*combine)(void *replica, const struct command_call *call, uint32_t *figure);
    /* Whether this node is still catching up, so that the log repeats older idle times. */
    bool (*is_replaying)(const void *replica);
    void *replica;
};

struct key_usage { /* zeroed: the clock stands at 0 */
    uint32_t clock_s;
    uint32_t began_s; /* the driver's clock when it was first told; 0: it never was */
    bool by_frequency;
    bool by_modification;              /* by age, but only a change resets it: key_change.c */
    int64_t log_factor, decay_minutes; /* lfu-log-factor, lfu-decay-time */
    struct random random;              /* also for the draws of eviction.h */
    struct usage_peers peers;
    uint32_t *arrivals_s; /* by slot: `clock_s` when it last arrived; owned; NULL: none has */
};

enum { KEY_USAGE_BITS = 24, KEY_USAGE_MASK = (1 << KEY_USAGE_BITS) - 1 };

/* A key came to be. */
void key_usage_begin(const struct key_usage *usage, struct item *item);
/* It was used. Mostly nothing is new, and its cache line stays clean. */
void key_usage_count(struct key_usage *usage, struct item *item);
static inline void key_usage_note(struct key_usage *usage, struct item *item) {
    uint32_t now = usage->clock_s & KEY_USAGE_MASK;
    if (UNLIKELY(usage->by_frequency))
        key_usage_count(usage, item);
    else if (UNLIKELY(item_access(item) != now) && !usage->by_modification)
        item_set_access(item, now);
}
/* What is known of it: seconds since it was used; how often, 0 to 255, by now. */
uint32_t key_usage_idle_s(const struct key_usage *usage, const struct item *item);
uint32_t key_usage_frequency(const struct key_usage *usage, const struct item *item);
/* A moving key brings only the idle time that one node of its old shard knew. That is good enough
 * for eviction, but the key is known to be idle only since its arrival. */
void key_usage_note_arrival(struct key_usage *usage, struct slot_range range);
uint32_t key_usage_known_idle_s(const struct key_usage *usage, uint8_t db, const struct item *item);
/* RESTORE knows better. */
void key_usage_set_idle(const struct key_usage *usage, struct item *item, int64_t idle_s);
void key_usage_set_frequency(const struct key_usage *usage, struct item *item, int64_t frequency);
