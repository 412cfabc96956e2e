/* deadline_heap.c: see deadline_heap.h. A 4-ary heap is half as deep as a binary one, and the four
 * children of a node are adjacent in memory. */
#include "storages/core/structures/deadline_heap.h"

#include "base/hash.h"

enum { CHILDREN = 4, RANK_HASH_BITS = 16 };

/* A struct deadline_entry as it is stored. Addresses have 48 bits, as in table.h. */
struct __attribute__((packed)) stored_entry {
    int64_t rank;
    uint32_t place_low;
    uint16_t place_high;
};

/* Large segments, because the allocator adds a page to each. */
static const struct segments_layout layout = {sizeof(struct stored_entry), 14, 4};

static struct stored_entry *stored_at(const struct deadline_heap *heap, uint32_t index) {
    return segments_at(&heap->entries, layout, index);
}

static uint32_t *place_of(const struct stored_entry *stored) {
    return (uint32_t *)((uintptr_t)stored->place_high << 32 | stored->place_low);
}

static struct deadline_entry unpack(const struct stored_entry *stored) {
    return (struct deadline_entry){stored->rank, place_of(stored)};
}

static struct deadline_entry entry_at(const struct deadline_heap *heap, uint32_t index) {
    return unpack(stored_at(heap, index));
}

static inline bool is_before(struct deadline_entry a, struct deadline_entry b,
                             deadline_name_function *name) {
    if (a.rank != b.rank) return a.rank < b.rank;
    return bytes_compare(name(a.place), name(b.place)) < 0;
}

static void put(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry) {
    uintptr_t address = (uintptr_t)entry.place;
    *stored_at(heap, index) =
        (struct stored_entry){entry.rank, (uint32_t)address, (uint16_t)(address >> 32)};
    *entry.place = index;
}

/* Both start at the free `index`, find the index for `entry` and put it there. */
static void sift_up(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry,
                    deadline_name_function *name) {
    while (index > 0) {
        uint32_t parent = (index - 1) / CHILDREN;
        struct deadline_entry above = entry_at(heap, parent);
        if (!is_before(entry, above, name)) break;
        put(heap, index, above);
        index = parent;
    }
    put(heap, index, entry);
}

static void sift_down(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry,
                      deadline_name_function *name) {
    for (;;) {
        uint64_t first = (uint64_t)index * CHILDREN + 1;
        if (first >= heap->count) break;
        uint32_t best = (uint32_t)first;
        struct deadline_entry earliest = entry_at(heap, best);
        for (uint64_t child = first + 1; child < first + CHILDREN && child < heap->count; child++) {
            struct deadline_entry other = entry_at(heap, (uint32_t)child);
            if (!is_before(other, earliest, name)) continue;
            best = (uint32_t)child;
            earliest = other;
        }
        if (!is_before(earliest, entry, name)) break;
        put(heap, index, earliest);
        index = best;
    }
    put(heap, index, entry);
}

static void sift(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry,
                 deadline_name_function *name) {
    if (index > 0 && is_before(entry, entry_at(heap, (index - 1) / CHILDREN), name))
        sift_up(heap, index, entry, name);
    else
        sift_down(heap, index, entry, name);
}

void deadline_heap_clear(struct deadline_heap *heap) {
    segments_clear(&heap->entries);
    *heap = (struct deadline_heap){0};
}

bool deadline_heap_clear_some(struct deadline_heap *heap, uint64_t *budget) {
    heap->count = 0;
    return segments_clear_some(&heap->entries, budget);
}

void deadline_heap_add(struct deadline_heap *heap, struct deadline_entry entry,
                       deadline_name_function *name) {
    CHECK((uintptr_t)entry.place >> 48 == 0);
    segments_reserve(&heap->entries, layout, heap->count + 1ULL);
    sift_up(heap, heap->count++, entry, name);
}

void deadline_heap_remove(struct deadline_heap *heap, const uint32_t *place,
                          deadline_name_function *name) {
    uint32_t index = *place;
    CHECK(index < heap->count && entry_at(heap, index).place == place);
    struct deadline_entry last = entry_at(heap, --heap->count);
    if (index != heap->count) sift(heap, index, last, name);
    segments_shrink(&heap->entries, layout, heap->count);
}

void deadline_heap_change(struct deadline_heap *heap, struct deadline_entry entry,
                          deadline_name_function *name) {
    sift(heap, *entry.place, entry, name);
}

void deadline_heap_moved(struct deadline_heap *heap, uint32_t *place) {
    put(heap, *place, (struct deadline_entry){stored_at(heap, *place)->rank, place});
}

struct deadline_entry deadline_heap_at(const struct deadline_heap *heap, uint32_t index) {
    CHECK(index < heap->count);
    return entry_at(heap, index);
}

size_t deadline_heap_memory(const struct deadline_heap *heap) {
    return segments_memory(&heap->entries, layout);
}

void deadline_heap_check(const struct deadline_heap *heap, deadline_name_function *name) {
    for (uint32_t i = 0; i < heap->count; i++) {
        struct deadline_entry entry = entry_at(heap, i);
        CHECK(*entry.place == i);
        if (i > 0) CHECK(is_before(entry_at(heap, (i - 1) / CHILDREN), entry, name));
    }
}

int64_t deadline_rank(int64_t at_ms, struct bytes name) {
    CHECK(at_ms >= 0 && at_ms <= INT64_MAX >> RANK_HASH_BITS);
    return at_ms << RANK_HASH_BITS | (int64_t)(hash_bytes(name, 0) >> (64 - RANK_HASH_BITS));
}

int64_t deadline_of_rank(int64_t rank) {
    return rank >> RANK_HASH_BITS;
}
