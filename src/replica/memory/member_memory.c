/* member_memory.c: see member_memory.h. */
#include "src/replica/memory/member_memory.h"

#include "src/replica/state/replica_internal.h"

struct member_usage replica_member_memory(const struct replica *replica, uint32_t node) {
    CHECK(node <= RAFT_NODES_MAX);
    const struct free_memory_report *report = &replica->free_memory.reports[node];
    if (report->process_bytes == 0) return (struct member_usage){0};
    int64_t used_bytes = (int64_t)report->process_bytes - report->free_bytes;
    struct member_usage memory = {.limit_bytes = report->process_bytes,
                                  .used_bytes = used_bytes > 0 ? (uint64_t)used_bytes : 0};
    if (replica_knows_as_witness(replica, node)) return memory;

    struct fullest_member member = {.process_bytes = report->process_bytes,
                                    .free_bytes =
                                        report->free_bytes - replica->free_memory.kept_reserve};
    member.state = memory_state_of(member.process_bytes, member.free_bytes);
    memory.is_low = fullest_member_is_low(&member);
    memory.is_full = member.state != MEMORY_OPEN && !replica_evicts_for_fullest(replica);
    return memory;
}
