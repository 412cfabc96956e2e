/* smallest_member.h: puts the memory limit of the smallest member into the log
 * (docs/internals/memory.md).
 *
 * Every node reports its capacity to all others. All members hold the same data, so the leader
 * subtracts the size of its own data from the least capacity. It logs the result when that has
 * changed by an eighth. */
#pragma once

#include "base/bytes.h"
#include "base/error.h"
#include "storages/core/structures/memory_limit.h"

struct replica;

void smallest_member_send_capacity(struct replica *replica, uint32_t to);
enum error smallest_member_receive_capacity(struct replica *replica, uint32_t from,
                                            struct bytes body) MUST_USE;
/* The limit by a new measurement of this node and the last reports of the others, as if
 * `ignored_bytes` of the arriving arguments were free. Zeroed if it is unknown. */
struct memory_limit smallest_member_measure(struct replica *replica, uint64_t ignored_bytes);
/* Proposes a MEMORY entry if this node leads and the limit in the log is outdated. */
void smallest_member_update_log(struct replica *replica);
void smallest_member_apply(struct replica *replica, struct bytes body);
