/* offset_index.c: see offset_index.h. */
#include "base/offset_index.h"

#include "base/hash.h"
#include "base/memory.h"

enum { SCANNED_BYTES_MAX = 1024, CAPACITY_MIN = 64 };

void offset_index_clear(struct offset_index *index) {
    memory_release(index->slots);
    *index = (struct offset_index){0};
}

static size_t scan(struct bytes records, offset_index_reader *read, struct bytes key) {
    size_t found = records.size;
    for (struct bytes rest = records; rest.size > 0;) {
        size_t offset = records.size - rest.size;
        if (bytes_equal(read(&rest), key)) found = offset;
    }
    return found;
}

/* The slot that holds this key, or the free one where it belongs. */
static size_t *slot_of(const struct offset_index *index, struct bytes records,
                       offset_index_reader *read, struct bytes key) {
    for (uint64_t probe = hash_bytes(key, 0);; probe++) {
        size_t *slot = &index->slots[probe & (index->capacity - 1)];
        if (*slot == 0) return slot;
        struct bytes rest = bytes_slice(records, *slot - 1, SIZE_MAX);
        if (bytes_equal(read(&rest), key)) return slot;
    }
}

/* Starts over with more slots. */
static void grow(struct offset_index *index) {
    size_t capacity = index->capacity == 0 ? CAPACITY_MIN : 4 * index->capacity;
    offset_index_clear(index);
    index->slots = memory_allocate_zeroed(capacity * sizeof(*index->slots));
    index->capacity = capacity;
}

size_t offset_index_find(struct offset_index *index, struct bytes records,
                         offset_index_reader *read, struct bytes key) {
    CHECK(index->indexed_bytes <= records.size);
    if (records.size <= SCANNED_BYTES_MAX) return scan(records, read, key);
    while (index->indexed_bytes < records.size) {
        if (2 * index->count >= index->capacity) grow(index);
        struct bytes rest = bytes_slice(records, index->indexed_bytes, SIZE_MAX);
        size_t *slot = slot_of(index, records, read, read(&rest));
        index->count += *slot == 0;
        *slot = index->indexed_bytes + 1;
        index->indexed_bytes = records.size - rest.size;
    }
    size_t found = *slot_of(index, records, read, key);
    return found == 0 ? records.size : found - 1;
}
