/* region.c: twice the room is reserved, and what lies around the aligned part is given back. */
#include "base/allocation/region.h"

#include <sys/mman.h>

#include "base/check.h"
#include "base/memory.h"

enum { PAGE = 4096 };

void *region_reserve(void) {
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    char *room = mmap(NULL, 2 * REGION_ALIGNMENT, PROT_NONE, flags, -1, 0);
    if (room == MAP_FAILED) return NULL;
    size_t before = (size_t)(-(uintptr_t)room % REGION_ALIGNMENT);
    char *region = room + before;
    if (before > 0) munmap(room, before);
    munmap(region + REGION_ALIGNMENT, REGION_ALIGNMENT - before);
    madvise(region, REGION_ALIGNMENT, MADV_DONTFORK);
    return region;
}

void region_destroy(void *region) {
    if (region != NULL) munmap(region, REGION_ALIGNMENT);
}

void region_open(void *region, uint64_t size) {
    CHECK(size > 0 && size <= REGION_ALIGNMENT && size % PAGE == 0);
    if (mprotect(region, size, PROT_READ | PROT_WRITE) == 0) return;
    if (!memory_reclaim() || mprotect(region, size, PROT_READ | PROT_WRITE) != 0)
        memory_exhausted(size);
}

void *region_create(uint64_t size) {
    void *region = region_reserve();
    if (region == NULL) memory_exhausted(2 * REGION_ALIGNMENT);
    region_open(region, size);
    return region;
}

void region_close(void *region, uint64_t kept, uint64_t size) {
    kept = (kept + PAGE - 1) & ~(uint64_t)(PAGE - 1);
    if (kept >= size) return;
    madvise((char *)region + kept, size - kept, MADV_DONTNEED);
    (void)mprotect((char *)region + kept, size - kept, PROT_NONE);
}
