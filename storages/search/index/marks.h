/* marks.h: a set of the names of keys that have to be indexed. Sets share their marks. */
#pragma once

#include "base/table.h"

struct mark {
    uint64_t hash; /* of the name, for every table with the node's seed */
    uint32_t references, size;
    char name[];
};

struct marks { /* zeroed: empty */
    struct table *table;
    uint64_t memory; /* counts a shared mark in full */
};

/* Returns one reference. */
struct mark *mark_create(struct bytes name, uint64_t hash);
void mark_release(struct mark *mark);

static inline struct bytes mark_name(const struct mark *mark) {
    return bytes_of(mark->name, mark->size);
}

static inline uint32_t marks_count(const struct marks *marks) {
    return marks->table == NULL ? 0 : table_size(marks->table);
}

/* The mark that is so many places before the newest one, or NULL. */
struct mark *marks_peek(const struct marks *marks, uint32_t depth);

/* Both do nothing if the set has the name; the second then returns false. */
void marks_add_name(struct marks *marks, struct bytes name, uint64_t hash_seed);
bool marks_add(struct marks *marks, struct mark *mark, uint64_t hash_seed);
void marks_remove_newest(struct marks *marks);

/* Removes up to *budget marks and subtracts their number. Returns true when the set is zeroed. */
bool marks_clear_some(struct marks *marks, uint64_t *budget);
