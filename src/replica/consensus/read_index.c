/* read_index.c: read index requests, and the barriers that are built on them. */
#include "src/replica/consensus/consensus_internal.h"

uint64_t replica_ask_for_index(struct replica *replica) {
    uint64_t context = replica->reads.next_context++;
    struct raft_event event = {
        .type = RAFT_EVENT_READ,
        .context = context,
        .confirm = replica->config.read_mode == REPLICA_READ_INDEX,
    };
    replica_raft_step(replica, &event);
    return context;
}

uint64_t replica_barrier_begin(struct replica *replica) {
    replica->reads.context_wanted = true;
    replica->reads.barrier_context = replica->reads.next_context;
    return replica->reads.barrier_context;
}

bool replica_barrier_is_passed(const struct replica *replica, uint64_t barrier) {
    return replica->reads.ready_context >= barrier;
}
