/* deadline_heap.h: a 4-ary min-heap of things that expire: keys, or hashes with expiring fields.
 *
 * Members are ordered by rank and then by name. That is a total order of replicated state alone, so
 * every node expires them in the same sequence, also one that built its heap from a snapshot.
 *
 * A member is identified by its place: a uint32_t inside the member, where the heap keeps the
 * member's current index. The heap borrows its members; their owner must report when one moves. */
#pragma once

#include "base/segments.h"

struct deadline_heap { /* zeroed: empty */
    struct segments entries;
    uint32_t count;
};

/* The entry repeats the rank, so that a comparison reads the members only if their ranks tie. */
struct deadline_entry {
    int64_t rank;
    uint32_t *place;
};

/* The name of the member that contains `place`. All calls on one heap pass the same function. */
typedef struct bytes deadline_name_function(const uint32_t *place);

void deadline_heap_clear(struct deadline_heap *heap);
/* In pieces, as segments_clear_some(). It does not read the members. */
bool deadline_heap_clear_some(struct deadline_heap *heap, uint64_t *budget);

void deadline_heap_add(struct deadline_heap *heap, struct deadline_entry entry,
                       deadline_name_function *name);
void deadline_heap_remove(struct deadline_heap *heap, const uint32_t *place,
                          deadline_name_function *name);
/* Gives a member a new rank. */
void deadline_heap_change(struct deadline_heap *heap, struct deadline_entry entry,
                          deadline_name_function *name);
/* A member was copied to a new address. */
void deadline_heap_moved(struct deadline_heap *heap, uint32_t *place);

/* Requires index < count. Index 0 expires first. */
struct deadline_entry deadline_heap_at(const struct deadline_heap *heap, uint32_t index);
size_t deadline_heap_memory(const struct deadline_heap *heap);
void deadline_heap_check(const struct deadline_heap *heap, deadline_name_function *name);

/* A rank for a deadline from 0 to 2^47 - 1. Its low bits are an unseeded hash of the name: when
 * many members share a deadline, most comparisons still need not read them. */
int64_t deadline_rank(int64_t at_ms, struct bytes name);
int64_t deadline_of_rank(int64_t rank);
