/* heap.h: the memory of one Lua state, all of it in one region.
 *
 * Equal calls give equal offsets: where a block lies depends on the calls before it and on nothing
 * else. So the used part of a region can be copied away and back, and a state goes on from there.
 * The region's address has to be a multiple of HEAP_REACH, because Lua hashes the lower half of
 * addresses. The heap's own numbers stand at its begin, and are copied with it.
 *
 * Ownership: the caller owns the region. Blocks are never given back to anybody else. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

static const uint64_t HEAP_REACH = 1ull << 32;

enum { HEAP_CLASSES = 126 };   /* of sizes that are rounded to the same */
enum { HEAP_FINE_SIZE = 512 }; /* up to here each multiple of 16 has a class of its own */

struct heap {
    uint64_t top;                /* offset of the first byte that was never given out */
    uint64_t held;               /* bytes that are held, as they were asked for */
    uint64_t most;               /* `held` may not exceed it */
    uint64_t reach;              /* `top` may not exceed it */
    uint64_t toll;               /* the engine's: units that are still to be charged */
    uint64_t counts_steps;       /* the engine's: not 0 from LEVEL_OF_LIMITS on (costs.c) */
    uint32_t free[HEAP_CLASSES]; /* the first free block of each class: its offset / 16 */
};

/* `region` has `reach` bytes, HEAP_REACH at most; blocks begin behind `reserved` bytes. */
struct heap *heap_begin(void *region, uint64_t reserved, uint64_t most, uint64_t reach);

/* As realloc and free, for a caller who knows each block's size: NULL when one of the bounds is
 * met. A size of 0 frees, and gives NULL. */
void *heap_resize(struct heap *heap, void *block, size_t old_size, size_t size);

/* Calls `visit` with the offsets of each free block's bytes that the heap itself does not read. */
void heap_visit_unused(const struct heap *heap,
                       void (*visit)(void *context, uint64_t begin, uint64_t end), void *context);

/* Part of heap_resize() and heap_allocate_small(). NULL if the region has no room. */
static inline void *heap_take(struct heap *heap, uint32_t class, size_t rounded) {
    uint32_t place = heap->free[class];
    if (place != 0) {
        char *block = (char *)heap + (uint64_t)place * 16;
        memcpy(&heap->free[class], block, sizeof(place));
        return block;
    }
    if (rounded > heap->reach - heap->top) return NULL;
    char *block = (char *)heap + heap->top;
    heap->top += rounded;
    return block;
}

/* The same as heap_resize(heap, NULL, 0, size), for 1 to HEAP_FINE_SIZE bytes. */
static inline void *heap_allocate_small(struct heap *heap, size_t size) {
    if (heap->held + size > heap->most) return NULL;
    size_t class = (size + 15) / 16;
    void *block = heap_take(heap, (uint32_t) class, class * 16);
    if (block != NULL) heap->held += size;
    return block;
}
