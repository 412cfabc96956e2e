/* memory_plan.c: see memory_plan.h. */
#include "src/replica/state/memory_plan.h"

static const uint64_t reserve_min = 32 << 20, reserve_share = 32, overshoot_min = 64 << 20;

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

uint64_t memory_usable(uint64_t process_bytes) {
    uint64_t reserve = reserve_min + process_bytes / reserve_share;
    return larger(difference(process_bytes, reserve), process_bytes / 2);
}

bool memory_is_short(uint64_t process_bytes, uint64_t footprint) {
    enum { REST_SHARE = 8, REST_MAX_BYTES = 64 << 20 };
    uint64_t usable = memory_usable(process_bytes);
    return footprint > larger(usable - usable / REST_SHARE, difference(usable, REST_MAX_BYTES));
}

uint64_t memory_plan_capacity(const struct memory_plan *plan) {
    uint64_t usable = memory_usable(plan->process_bytes);
    return plan->maxmemory == 0 ? usable : usable - difference(usable, plan->maxmemory) / 4;
}

/* Clients leave the entries' part of the headroom free, as far as an entry could use it. */
uint64_t memory_plan_for_clients(const struct memory_plan *plan, uint64_t other_bytes) {
    uint64_t available = difference(memory_usable(plan->process_bytes), other_bytes);
    if (plan->maxmemory == 0) return available;
    uint64_t part = difference(memory_plan_capacity(plan), larger(plan->maxmemory, other_bytes));
    uint64_t needed = larger(plan->maxmemory, overshoot_min) + plan->lua_memory;
    return difference(available, needed < part ? needed : part);
}
