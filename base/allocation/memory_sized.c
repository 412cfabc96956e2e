/* memory_sized.c: the default implementation. Its symbols are weak, so that the server can replace
 * them. */
#include "base/allocation/memory_sized.h"

#include <string.h>

#include "base/memory.h"

__attribute__((weak)) void *memory_allocate_sized(size_t size) {
    CHECK(size > 0);
    return memory_allocate(size);
}

/* AddressSanitizer reports the exact size of a block, so a wrong one is found there. */
static void check_size(const void *memory, size_t size) {
#ifdef __SANITIZE_ADDRESS__
    CHECK(memory_usable_size(memory) == size);
#else
    CHECK(memory_usable_size(memory) >= size);
#endif
}

__attribute__((weak)) void *memory_resize_sized(void *memory, size_t old_size, size_t size) {
    check_size(memory, old_size);
    return memory_resize(memory, size);
}

__attribute__((weak)) void *memory_defragment_sized(void *memory, size_t size) {
    check_size(memory, size);
    return memory_defragment(memory, size);
}

/* Always moves the block and overwrites the old one, so that tests find a pointer that was not
 * updated. */
__attribute__((weak)) void *memory_defragment(void *memory, size_t size) {
    void *moved = memcpy(memory_allocate(size), memory, size);
    memory_release(memset(memory, 0xa5, size));
    return moved;
}

__attribute__((weak)) void memory_release_sized(void *memory, size_t size) {
    check_size(memory, size);
    memory_release(memory);
}

__attribute__((weak)) size_t memory_usable_sized(const void *memory, size_t size) {
    check_size(memory, size);
    return memory_usable_size(memory);
}
