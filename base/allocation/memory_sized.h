/* memory_sized.h: allocation for numerous small values whose owner knows their size.
 *
 * The owner passes the block's current size, which is not 0, to every call. A sized block must be
 * resized and released by the thread that allocated it, and only with these functions. It is
 * aligned to 4 bytes, and to 8 if its size is a multiple of 8. As in memory.h, nothing can fail.
 *
 * By default these are ordinary blocks, so that sanitizers can check them. The server replaces the
 * functions at link time with ones that waste less memory (src/server/os/slabs.h). */
#pragma once

#include <stddef.h>

__attribute__((malloc, returns_nonnull)) void *memory_allocate_sized(size_t size);
__attribute__((returns_nonnull)) void *memory_resize_sized(void *memory, size_t old_size,
                                                           size_t size);
/* Moves the block if that reduces fragmentation, and returns its address. */
__attribute__((returns_nonnull)) void *memory_defragment_sized(void *memory, size_t size);
/* The same for an ordinary block (memory.h), of which `size` bytes are in use. */
__attribute__((returns_nonnull)) void *memory_defragment(void *memory, size_t size);
void memory_release_sized(void *memory, size_t size);
size_t memory_usable_sized(const void *memory, size_t size); /* as memory_usable_size() */
