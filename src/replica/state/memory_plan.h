/* memory_plan.h: how the memory of a process is divided (docs/internals/memory.md). Pure. Bytes.
 *
 *     |------------- data, up to maxmemory -------------|------ headroom ------|-- reserve --|
 *                                                        one log entry  clients
 *
 * The reserve is for what used_memory does not count: code, stacks and fragmentation. */
#pragma once

#include <stdint.h>

struct memory_plan {
    uint64_t process_bytes; /* the limit of the machine, the control group or the process */
    uint64_t maxmemory;     /* 0: none */
    uint64_t lua_memory;    /* the setting lua-memory */
};

/* The most that used_memory may reach in a process of this size. */
uint64_t memory_usable(uint64_t process_bytes);

/* The most that used_memory may reach through log entries, if it is `used_bytes` now. */
uint64_t memory_plan_for_entries(const struct memory_plan *plan, uint64_t used_bytes);

/* The most that all clients' buffers may take, if everything else takes `other_bytes`. */
uint64_t memory_plan_for_clients(const struct memory_plan *plan, uint64_t other_bytes);
