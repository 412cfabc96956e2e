/* member_memory.h: the memory of one member as it last reported it, for operators. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct replica;

/* Zeroed: it has not reported. */
struct member_usage {
    uint64_t limit_bytes, used_bytes;
    bool is_low;  /* full, or nearly so; never a witness */
    bool is_full; /* and writes are refused for it, because nothing is evicted */
};

/* Of any member, including this node. The report is outdated while that member is unreachable or
 * loads its data. */
struct member_usage replica_member_memory(const struct replica *replica, uint32_t node);
