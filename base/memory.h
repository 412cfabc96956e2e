/* memory.h: allocation that cannot fail.
 *
 * Out of memory ends the process (inputs are bounded instead: docs/internals/memory.md); so no
 * caller checks. Every block is released with memory_release. A size of 0 is allowed and gives a
 * pointer that may be released. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/check.h"

__attribute__((malloc, alloc_size(1), returns_nonnull)) void *memory_allocate(size_t size);
__attribute__((malloc, alloc_size(1), returns_nonnull)) void *memory_allocate_zeroed(size_t size);
/* Like realloc: the old pointer is dead afterwards; NULL allocates. */
__attribute__((alloc_size(2), returns_nonnull)) void *memory_resize(void *memory, size_t size);
/* The one exception: NULL if the system refuses, and then the old block is unchanged. */
__attribute__((alloc_size(2))) void *memory_try_resize(void *memory, size_t size);
void memory_release(void *memory);                                  /* NULL is allowed. */
__attribute__((noreturn, cold)) void memory_exhausted(size_t size); /* ends the process */

/* Called on any thread when the system has refused memory; true if a second attempt may succeed. It
 * does nothing, but its symbol is weak: the server replaces it to return freed pages. */
bool memory_reclaim(void);

/* Called on any thread before the process aborts for lack of memory. It does nothing, but its
 * symbol is weak: the server replaces it to end an import with an error message. */
void memory_note_exhausted(void);

/* Says that so many more, or fewer, bytes will be allocated later without any check of a limit. It
 * does nothing, but its symbol is weak: the server replaces it to count them as used. */
void memory_note_reserved(ptrdiff_t bytes);

/* Says that a block of this size holds one large string or element of a value. It does nothing, but
 * its symbol is weak: the server replaces it to keep memory free for the reply that returns it. */
enum { MEMORY_LARGE_ELEMENT_BYTES = 1 << 20 };
void memory_note_element(size_t size);
/* Likewise for a value that is returned whole, but stored in many blocks. Its first old size and
 * its last size are 0. */
void memory_note_document(size_t old_size, size_t size);
/* Wraps the size in the allocation of any block that may hold a large element. An array that is
 * copied as it grows needs the same memory. */
static inline size_t memory_for_element(size_t size) {
    if (UNLIKELY(size > MEMORY_LARGE_ELEMENT_BYTES)) memory_note_element(size);
    return size;
}

/* A block whose address is a multiple of the largest power of two that divides its size. */
__attribute__((malloc, returns_nonnull)) void *memory_allocate_aligned(size_t size);

/* Whether memory_resize() makes large blocks smaller without copying them: all but sanitizers do.
 */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { MEMORY_SHRINKS_IN_PLACE = 0 };
#else
enum { MEMORY_SHRINKS_IN_PLACE = 1 };
#endif

/* How many bytes the block really occupies in the allocator: for MEMORY USAGE and bounds. Differs
 * between nodes, so it must never enter replicated state. */
size_t memory_usable_size(const void *memory);

/* A good size for a block of at least `size` bytes that grows and shrinks: multiples of 16, then
 * quarters of a doubling, which is also how the allocator rounds. A function of the size alone, so
 * that small growing structures need no field for their capacity. */
size_t memory_round_up(size_t size);
