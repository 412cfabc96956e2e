/* deadline_heap.c: see deadline_heap.h. A 4-ary heap is half as deep as a binary one, and the four
 * children of a node are adjacent in memory. */
#include "storages/structures/deadline_heap.h"

#include "base/hash.h"

enum { CHILDREN = 4, RANK_HASH_BITS = 16 };

static const struct segments_layout layout = {sizeof(struct deadline_entry), 12, 4};

static struct deadline_entry *entry_at(const struct deadline_heap *heap, uint32_t index) {
    return segments_at(&heap->entries, layout, index);
}

static bool is_before(const struct deadline_entry *a, const struct deadline_entry *b,
                      deadline_name_function *name) {
    if (a->rank != b->rank) return a->rank < b->rank;
    return bytes_compare(name(a->place), name(b->place)) < 0;
}

static void put(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry) {
    *entry_at(heap, index) = entry;
    *entry.place = index;
}

/* Both start at the free `index`, find the index for `entry` and put it there. */
static void sift_up(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry,
                    deadline_name_function *name) {
    while (index > 0) {
        uint32_t parent = (index - 1) / CHILDREN;
        if (!is_before(&entry, entry_at(heap, parent), name)) break;
        put(heap, index, *entry_at(heap, parent));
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
        for (uint64_t child = first + 1; child < first + CHILDREN && child < heap->count; child++)
            if (is_before(entry_at(heap, (uint32_t)child), entry_at(heap, best), name))
                best = (uint32_t)child;
        if (!is_before(entry_at(heap, best), &entry, name)) break;
        put(heap, index, *entry_at(heap, best));
        index = best;
    }
    put(heap, index, entry);
}

static void sift(struct deadline_heap *heap, uint32_t index, struct deadline_entry entry,
                 deadline_name_function *name) {
    if (index > 0 && is_before(&entry, entry_at(heap, (index - 1) / CHILDREN), name))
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
    segments_reserve(&heap->entries, layout, heap->count + 1ULL);
    sift_up(heap, heap->count++, entry, name);
}

void deadline_heap_remove(struct deadline_heap *heap, const uint32_t *place,
                          deadline_name_function *name) {
    uint32_t index = *place;
    CHECK(index < heap->count && entry_at(heap, index)->place == place);
    struct deadline_entry last = *entry_at(heap, --heap->count);
    if (index != heap->count) sift(heap, index, last, name);
    segments_shrink(&heap->entries, layout, heap->count);
}

void deadline_heap_change(struct deadline_heap *heap, struct deadline_entry entry,
                          deadline_name_function *name) {
    sift(heap, *entry.place, entry, name);
}

void deadline_heap_moved(struct deadline_heap *heap, uint32_t *place) {
    entry_at(heap, *place)->place = place;
}

struct deadline_entry deadline_heap_at(const struct deadline_heap *heap, uint32_t index) {
    CHECK(index < heap->count);
    return *entry_at(heap, index);
}

size_t deadline_heap_memory(const struct deadline_heap *heap) {
    return segments_memory(&heap->entries, layout);
}

void deadline_heap_check(const struct deadline_heap *heap, deadline_name_function *name) {
    for (uint32_t i = 0; i < heap->count; i++) {
        const struct deadline_entry *entry = entry_at(heap, i);
        CHECK(*entry->place == i);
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
