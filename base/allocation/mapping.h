/* mapping.h: large blocks that grow without being copied, and take no more memory than their size.
 *
 * Each has its own pages. Its address is 8 more than a multiple of 16, which tells it from any
 * large block of memory.h. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MAPPING_BYTES_MIN = 1 << 20, MAPPING_OFFSET = 8 };

static inline bool mapping_owns(const void *block, size_t size) {
    return size >= MAPPING_BYTES_MIN && (uintptr_t)block % 16 == MAPPING_OFFSET;
}

/* A size for a block that needs `size` bytes now, and may need a little more. */
static inline size_t mapping_round_up(size_t size) {
    return size + size / 64 + (64 << 10);
}

/* Like memory_try_resize(). A `block` of NULL has the old size 0. */
void *mapping_try_resize(void *block, size_t old_size, size_t size);
void mapping_release(void *block, size_t size);

/* Does nothing, but its symbol is weak: the server replaces it to count the bytes as used. */
void mapping_note_memory(ptrdiff_t bytes);
