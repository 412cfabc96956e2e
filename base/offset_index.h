/* offset_index.h: finds a record by key in a buffer of records that only grows at its end.
 *
 * The index stores offsets, so the buffer may move. It catches up with appended records at the next
 * lookup, and allocates nothing while the buffer is small. Clear it after removing a record or
 * changing a key. A zeroed struct is an empty index. */
#pragma once

#include "base/bytes.h"

/* Returns the key of the first record in `*rest`, and removes that record from `*rest`. */
typedef struct bytes offset_index_reader(struct bytes *rest);

struct offset_index {
    size_t *slots;          /* open addressing: a record's offset plus 1, or 0 */
    size_t capacity, count; /* in slots; the capacity is a power of two */
    size_t indexed_bytes;
};

void offset_index_clear(struct offset_index *index);
/* The offset of the last record with this key, or records.size if there is none. */
size_t offset_index_find(struct offset_index *index, struct bytes records,
                         offset_index_reader *read, struct bytes key);
