/* memory_plan.h: how the memory of a process is divided (docs/internals/memory.md). Pure. Bytes.
 *
 *     |---------- maxmemory ----------|-------- headroom --------|-- reserve --|
 *     |------- capacity: the data and one log entry -----|clients|
 *
 * The reserve is for what the allocator does not count: code, stacks and pages that it has not yet
 * returned. Without maxmemory there is no headroom to divide, and either use may take all that is
 * free. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct memory_plan {
    uint64_t process_bytes; /* the limit of the machine, the control group or the process */
    uint64_t maxmemory;     /* 0: none */
    uint64_t lua_memory;    /* the setting lua-memory */
};

/* The most that may be allocated in a process of this size. */
uint64_t memory_usable(uint64_t process_bytes);

/* Whether memory that is not data must stop growing. The rest is for writes in flight. */
bool memory_is_short(uint64_t process_bytes, uint64_t footprint);

/* The most that the data and the entry that is being applied may take together. */
uint64_t memory_plan_capacity(const struct memory_plan *plan);

/* The most that all clients' buffers may take, if everything else takes `other_bytes`. */
uint64_t memory_plan_for_clients(const struct memory_plan *plan, uint64_t other_bytes);
