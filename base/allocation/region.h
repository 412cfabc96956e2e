/* region.h: a piece of address space that begins at a multiple of 4 GiB, and has as much.
 *
 * Reserving it takes no memory; only what was opened can be used, and only what is written takes
 * memory. A forked child does not see it. Released with region_destroy(). */
#pragma once

#include <stdint.h>

static const uint64_t REGION_ALIGNMENT = 1ull << 32; /* and the size */

/* NULL: there is no address space for it. While it looks, it needs twice the room. */
void *region_reserve(void);
void region_destroy(void *region); /* NULL is allowed. */
/* Its first `size` bytes may be used from now on; they are zeroed. Like memory.h this never fails:
 * where memory has to be there before it is used, and is not, the process ends. */
void region_open(void *region, uint64_t size);
/* Both; without address space the process ends. */
__attribute__((returns_nonnull)) void *region_create(uint64_t size);
/* Returns the memory after the first `kept` bytes to the system. It has to be opened again before
 * it is used, and does not count against RLIMIT_DATA until then. */
void region_close(void *region, uint64_t kept, uint64_t size);
