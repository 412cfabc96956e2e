/* other_allocator.c: a preloaded library (LD_PRELOAD) that replaces the allocator, as tcmalloc and
 * mimalloc do. It passes every call to the C library's own. */
#include <stdlib.h>

void *libc_malloc(size_t size) __asm__("__libc_malloc");
void *libc_calloc(size_t count, size_t size) __asm__("__libc_calloc");
void *libc_realloc(void *block, size_t size) __asm__("__libc_realloc");
void libc_free(void *block) __asm__("__libc_free");

void *malloc(size_t size) {
    return libc_malloc(size);
}

void *calloc(size_t nmemb, size_t size) {
    return libc_calloc(nmemb, size);
}

void *realloc(void *ptr, size_t size) {
    return libc_realloc(ptr, size);
}

void free(void *ptr) {
    libc_free(ptr);
}
