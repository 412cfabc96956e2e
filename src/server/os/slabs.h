/* slabs.h: the server's implementation of the functions in base/allocation/memory_sized.h.
 *
 * jemalloc rounds a block up to a multiple of 16 bytes, and above 128 bytes by up to a quarter.
 * That is much of the memory of a small key. Here, blocks of up to SLAB_BLOCK_MAX bytes are rounded
 * to 4, 8 or 16 bytes, and are carved from slabs. Slabs come from jemalloc in *runs* of adjacent
 * ones. A run holds blocks of one size, and is freed with its last block.
 *
 * Each thread has its own slabs, so nothing is locked. */
#pragma once

#include <stdint.h>

#include "base/allocation/allocator_page.h"

/* jemalloc would add a page of padding to a run of four pages or more, and to any that is aligned
 * to more than a page. It has 128 bytes of metadata for each run, and gives each its own pages, so
 * a freed run is never kept resident by others. Larger blocks would leave too much of a slab
 * unused.
 */
enum {
    SLAB_SIZE = 4096,
    SLAB_RUN_LENGTH = ALLOCATOR_PAGE / SLAB_SIZE > 3 ? ALLOCATOR_PAGE / SLAB_SIZE : 3,
    SLAB_BLOCK_MAX = 400,
};

/* The bytes of the free blocks in the calling thread's slabs. jemalloc counts them as
 * allocated, but for maxmemory they are free. */
uint64_t slabs_unused_bytes(void);
