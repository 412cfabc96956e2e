/* record_kernels.h: the loops over whole bitmaps and HyperLogLogs, one table per instruction set.
 *
 * Pure: every table gives the same results. The server chooses one for its CPU, and commands find
 * it in their registry. */
#pragma once

#include "base/bytes.h"

struct command_registry;

/* A packed register has 6 bits (hyperloglog.h), and an unpacked one is a byte below 64. Counts of
 * registers are multiples of 32. */
struct record_kernels {
    uint64_t (*count_bits)(struct bytes text);
    /* Raises each register to the packed one. */
    void (*merge_registers)(uint8_t *registers, const char *packed, size_t count);
    void (*pack_registers)(char *packed, const uint8_t *registers, size_t count);
};

extern const struct record_kernels record_kernels_baseline;
#ifdef __x86_64__
extern const struct record_kernels record_kernels_avx2;
extern const struct record_kernels record_kernels_avx512; /* also needs VPOPCNTDQ */
#endif

/* The baseline if the registry is NULL or has none. */
const struct record_kernels *record_kernels_of(const struct command_registry *registry);
