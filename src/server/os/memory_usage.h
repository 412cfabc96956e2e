/* memory_usage.h: what the allocator and the kernel say about this process's memory. Bytes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"

struct memory_usage {
    uint64_t allocated, active, resident; /* by the allocator */
    uint64_t resident_set;                /* by the kernel */
};

/* False if a preloaded library has replaced malloc(), so that the figures below omit the data. */
bool memory_is_measured(void);

uint64_t memory_used(void);            /* allocated or reserved (base/memory.h) */
uint64_t memory_unused_in_slabs(void); /* see slabs.h; not part of memory_used() */
/* Call after memory_used(). The part of it that is in chunks (base/chunk.h), or was allocated by a
 * thread that has called memory_mark_thread_transient(). */
uint64_t memory_transient(void);
/* Nothing that this thread allocates from now on is data. */
void memory_mark_thread_transient(void);
/* Call after memory_used(). The allocator's pages that are in use, with its own structures; 0 if it
 * does not report that. */
uint64_t memory_footprint(void);
/* Call after memory_used(). Pages that are free but resident, and the addresses that the allocator
 * has kept of those that it has returned. */
uint64_t memory_free_pages(void);
uint64_t memory_retained(void);
uint64_t memory_reserved(void); /* memory_note_reserved() */
/* The allocator's figures, for the event loop. What other threads have allocated or freed may be
 * missing until the next memory_used(), which the cron calls. */
void memory_usage_read(struct memory_usage *usage);
/* jemalloc-bg-thread: the system gets back, within ten seconds, what was freed and is not used
 * again; by a thread of the allocator's, so that neither an idle process keeps it nor the loop
 * spends its time on it. Not before the last fork that goes on without an exec: a child has no such
 * thread. */
void memory_give_back_in_background(bool on);
/* All that is free goes back to the system at once. */
void memory_give_back(void);
/* The allocator's own report, some pages long. */
void memory_describe_allocator(struct buffer *out);
const char *memory_allocator(void); /* "jemalloc-5.3.0", "libc" */

/* The size of the largest stored element (memory_note_element()) of up to `size_max` bytes, rounded
 * up; 0 if there is none, or without jemalloc. For the event loop, right after memory_used(). */
uint64_t memory_largest_element(uint64_t size_max);
