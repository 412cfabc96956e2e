/* fragmentation.h: the free blocks in partly used slabs, both jemalloc's and ours (slabs.h).
 *
 * With jemalloc, this module also replaces memory_defragment() of base/allocation/memory_sized.h.
 * Call everything on the thread that allocates the data. */
#pragma once

#include <stdint.h>

/* Call after memory_used(). The bytes of those blocks; 0 without jemalloc. */
uint64_t fragmentation_bytes(void);
/* Frees the blocks in the thread's cache, each of which would keep its slab in use. */
void fragmentation_flush_cache(void);
