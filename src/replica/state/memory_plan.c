/* memory_plan.c: see memory_plan.h. */
#include "src/replica/state/memory_plan.h"

static const uint64_t reserve_min = 32 << 20, overshoot_min = 64 << 20;

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

uint64_t memory_usable(uint64_t process_bytes) {
    return larger(difference(process_bytes, reserve_min + process_bytes / 16), process_bytes / 2);
}

/* Three quarters of the headroom. */
static uint64_t share_of_entries(const struct memory_plan *plan, uint64_t used_bytes) {
    uint64_t data = larger(plan->maxmemory, used_bytes);
    return difference(memory_usable(plan->process_bytes), data) / 4 * 3;
}

uint64_t memory_plan_for_entries(const struct memory_plan *plan, uint64_t used_bytes) {
    return larger(plan->maxmemory, used_bytes) + share_of_entries(plan, used_bytes);
}

uint64_t memory_plan_for_clients(const struct memory_plan *plan, uint64_t other_bytes) {
    uint64_t share = share_of_entries(plan, other_bytes);
    uint64_t needed = larger(plan->maxmemory, overshoot_min) + plan->lua_memory;
    return difference(memory_usable(plan->process_bytes),
                      other_bytes + (needed < share ? needed : share));
}
