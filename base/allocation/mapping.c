/* mapping.c: see mapping.h. The sanitizers do not follow mremap(), so they get ordinary blocks. */
#include "base/allocation/mapping.h"

#include <sys/mman.h>

#include "base/memory.h"

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
static const bool uses_pages = false;
#else
static const bool uses_pages = true;
#endif

__attribute__((weak)) void mapping_note_memory(ptrdiff_t bytes) {
    (void)bytes;
}

static char *resize_pages(char *start, size_t old_size, size_t size) {
    if (!uses_pages) return memory_try_resize(start, size);
    start = start == NULL
                ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
                : mremap(start, old_size, size, MREMAP_MAYMOVE);
    return start == MAP_FAILED ? NULL : start;
}

void *mapping_try_resize(void *block, size_t old_size, size_t size) {
    CHECK(size >= MAPPING_BYTES_MIN);
    char *old = block == NULL ? NULL : (char *)block - MAPPING_OFFSET;
    char *start = resize_pages(old, old_size + MAPPING_OFFSET, size + MAPPING_OFFSET);
    if (start == NULL && memory_reclaim())
        start = resize_pages(old, old_size + MAPPING_OFFSET, size + MAPPING_OFFSET);
    if (start == NULL) return NULL;
    mapping_note_memory((ptrdiff_t)size - (ptrdiff_t)old_size);
    return start + MAPPING_OFFSET;
}

void mapping_release(void *block, size_t size) {
    char *start = (char *)block - MAPPING_OFFSET;
    if (uses_pages)
        munmap(start, size + MAPPING_OFFSET);
    else
        memory_release(start);
    mapping_note_memory(-(ptrdiff_t)size);
}
