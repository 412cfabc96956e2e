/* slot_set.h: a set of slots, as a bitmap. */
#pragma once

#include "base/buffer.h"

struct slot_set { /* zeroed: empty */
    struct buffer words;
    uint32_t count;
};

static inline bool slot_set_has(const struct slot_set *set, uint32_t slot) {
    size_t offset = (size_t)slot / 64 * sizeof(uint64_t);
    return offset < set->words.size && (load_u64(set->words.data + offset) >> slot % 64 & 1) != 0;
}

/* Both do nothing if the set already has the slot, or lacks it. */
void slot_set_add(struct slot_set *set, uint32_t slot);
void slot_set_remove(struct slot_set *set, uint32_t slot);
/* The first member from this slot on, or UINT32_MAX. */
uint32_t slot_set_next(const struct slot_set *set, uint32_t from);
void slot_set_clear(struct slot_set *set);
