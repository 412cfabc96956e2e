/* slot_set.c: see slot_set.h. */
#include "storages/search/vector/slot_set.h"

static uint64_t *words_of(const struct slot_set *set) {
    return (uint64_t *)(void *)set->words.data;
}

void slot_set_add(struct slot_set *set, uint32_t slot) {
    size_t size = ((size_t)slot / 64 + 1) * sizeof(uint64_t);
    if (size > set->words.size) {
        size_t more = size - set->words.size;
        memset(buffer_reserve(&set->words, more), 0, more);
        set->words.size = size;
    }
    set->count += !slot_set_has(set, slot);
    words_of(set)[slot / 64] |= 1ull << slot % 64;
}

void slot_set_remove(struct slot_set *set, uint32_t slot) {
    if (!slot_set_has(set, slot)) return;
    words_of(set)[slot / 64] &= ~(1ull << slot % 64);
    set->count--;
}

uint32_t slot_set_next(const struct slot_set *set, uint32_t from) {
    size_t count = set->count == 0 ? 0 : set->words.size / sizeof(uint64_t);
    uint64_t mask = UINT64_MAX << from % 64;
    for (size_t at = from / 64; at < count; at++, mask = UINT64_MAX) {
        uint64_t word = words_of(set)[at] & mask;
        if (word != 0) return (uint32_t)(at * 64) + (uint32_t)__builtin_ctzll(word);
    }
    return UINT32_MAX;
}

void slot_set_clear(struct slot_set *set) {
    buffer_clear(&set->words);
    set->count = 0;
}
