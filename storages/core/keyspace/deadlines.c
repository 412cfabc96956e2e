/* deadlines.c: a deadline_heap of items, whose rank is their deadline. */
#include "storages/core/keyspace/deadlines.h"

static struct item *item_of(const uint32_t *place) {
    size_t offset = offsetof(struct item, rest) + offsetof(struct item_expiry, heap_index);
    return (struct item *)((uintptr_t)place - offset);
}

static struct bytes key_of(const uint32_t *place) {
    return item_key_span(item_of(place));
}

static struct deadline_entry entry_of(const struct item *item) {
    struct item_expiry *expiry = item_expiry(item);
    return (struct deadline_entry){expiry->deadline_ms, &expiry->heap_index};
}

void deadlines_clear(struct deadlines *deadlines) {
    deadline_heap_clear(&deadlines->heap);
    deadlines->sum_ms = 0;
}

bool deadlines_clear_some(struct deadlines *deadlines, uint64_t *budget) {
    return deadline_heap_clear_some(&deadlines->heap, budget);
}

void deadlines_add(struct deadlines *deadlines, struct item *item) {
    deadlines->sum_ms += (uint64_t)item_expiry(item)->deadline_ms;
    deadline_heap_add(&deadlines->heap, entry_of(item), key_of);
}

void deadlines_remove(struct deadlines *deadlines, struct item *item) {
    deadlines->sum_ms -= (uint64_t)item_expiry(item)->deadline_ms;
    deadline_heap_remove(&deadlines->heap, &item_expiry(item)->heap_index, key_of);
}

void deadlines_change(struct deadlines *deadlines, struct item *item, int64_t deadline_ms) {
    struct item_expiry *expiry = item_expiry(item);
    deadlines->sum_ms += (uint64_t)deadline_ms - (uint64_t)expiry->deadline_ms;
    expiry->deadline_ms = deadline_ms;
    deadline_heap_change(&deadlines->heap, entry_of(item), key_of);
}

void deadlines_moved(struct deadlines *deadlines, struct item *item) {
    deadline_heap_moved(&deadlines->heap, &item_expiry(item)->heap_index);
}

struct item *deadlines_first(const struct deadlines *deadlines) {
    return deadlines->heap.count == 0 ? NULL : deadlines_at(deadlines, 0);
}

struct item *deadlines_at(const struct deadlines *deadlines, uint32_t place) {
    return item_of(deadline_heap_at(&deadlines->heap, place).place);
}

size_t deadlines_memory(const struct deadlines *deadlines) {
    return deadline_heap_memory(&deadlines->heap);
}

void deadlines_check(const struct deadlines *deadlines) {
    uint64_t sum_ms = 0;
    deadline_heap_check(&deadlines->heap, key_of);
    for (uint32_t i = 0; i < deadlines->heap.count; i++) {
        struct deadline_entry entry = deadline_heap_at(&deadlines->heap, i);
        CHECK(item_expiry(item_of(entry.place))->deadline_ms == entry.rank);
        sum_ms += (uint64_t)entry.rank;
    }
    CHECK(sum_ms == deadlines->sum_ms);
}
