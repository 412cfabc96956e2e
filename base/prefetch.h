/* prefetch.h: asks the CPU to load a cache line. No effect on any result. */
#pragma once

/* GCC considers a function that only prefetches to have no effect, and removes the calls to it. The
 * empty statement prevents that. */
static inline void prefetch_line(const void *address) {
    __builtin_prefetch(address);
    __asm__ volatile("");
}
