/* heap.c: a list of free blocks for each class of sizes. Blocks are neither split nor joined: a run
 * is short, and the next one begins with a fresh copy. */
#include "src/lua/vm/heap.h"

#include <stdbool.h>
#include <string.h>

#include "base/check.h"

/* Above HEAP_FINE_SIZE there are four classes for each doubling. Requires a size above 0. */
static uint32_t class_of(size_t size, size_t *rounded) {
    if (size <= HEAP_FINE_SIZE) {
        uint32_t class = (uint32_t)((size + 15) / 16);
        *rounded = (size_t) class * 16;
        return class;
    }
    unsigned shift = 61 - (unsigned)__builtin_clzll((unsigned long long)(size - 1));
    size_t quarter = (size_t)1 << shift;
    *rounded = (size + quarter - 1) & ~(quarter - 1);
    return HEAP_FINE_SIZE / 16 + (shift - 7) * 4 + (uint32_t)(*rounded >> shift) - 4;
}

static uint64_t size_of_class(uint32_t class) {
    if (class <= HEAP_FINE_SIZE / 16) return (uint64_t) class * 16;
    uint32_t coarse = class - HEAP_FINE_SIZE / 16;
    return (uint64_t)(4 + coarse % 4) << (7 + coarse / 4);
}

struct heap *heap_begin(void *region, uint64_t reserved, uint64_t most, uint64_t reach) {
    CHECK((uintptr_t)region % HEAP_REACH == 0 && reach <= HEAP_REACH);
    struct heap *heap = region;
    uint64_t top = (sizeof(*heap) + reserved + 63) & ~63ull;
    CHECK(top <= reach);
    *heap = (struct heap){.top = top, .most = most, .reach = reach};
    return heap;
}

static void heap_free(struct heap *heap, void *block, uint32_t class) {
    uint32_t place = (uint32_t)((uint64_t)((char *)block - (char *)heap) / 16);
    memcpy(block, &heap->free[class], sizeof(place));
    heap->free[class] = place;
}

void *heap_resize(struct heap *heap, void *block, size_t old_size, size_t size) {
    size_t old_rounded = 0, rounded = 0;
    if (block == NULL) old_size = 0;
    uint32_t old_class = old_size == 0 ? 0 : class_of(old_size, &old_rounded);
    if (size == 0) {
        if (old_size > 0) heap_free(heap, block, old_class);
        heap->held -= old_size;
        return NULL;
    }
    if (size > heap->most || heap->held - old_size > heap->most - size) return NULL;
    uint32_t class = class_of(size, &rounded);
    void *moved = block;
    if (class != old_class) {
        moved = heap_take(heap, class, rounded);
        if (moved == NULL) return NULL;
        if (old_size > 0) {
            memcpy(moved, block, old_size < size ? old_size : size);
            heap_free(heap, block, old_class);
        }
    }
    heap->held += size - old_size;
    return moved;
}

void heap_visit_unused(const struct heap *heap,
                       void (*visit)(void *context, uint64_t begin, uint64_t end), void *context) {
    for (uint32_t class = 1; class < HEAP_CLASSES; class ++) {
        for (uint32_t place = heap->free[class]; place != 0;) {
            uint64_t begin = (uint64_t)place * 16;
            visit(context, begin + sizeof(place), begin + size_of_class(class));
            memcpy(&place, (const char *)heap + begin, sizeof(place));
        }
    }
}
