/* read_index.c: whether this node needs a read index, its requests, and the barriers built on them.
 */
#include "src/replica/consensus/consensus_internal.h"

static bool uses_lease(const struct replica *replica) {
    return replica->config.read_mode == REPLICA_READ_LEASE ||
           INJECTED(replica->config.raft.planted, RAFT_PLANTED_TRUST_CLOCK);
}

/* The lease is checked now, after the request's bytes were read (SAFETY 6). */
bool replica_surely_leads(const struct replica *replica) {
    if (!replica->leading) return false;
    if (!uses_lease(replica)) return raft_leads_alone(replica->raft);
    return raft_has_lease(replica->raft,
                          INJECTED(replica->config.planted, REPLICA_PLANTED_STALE_LEASE)
                              ? replica->first.now_us
                              : replica->now.now_us);
}

bool replica_is_current_leader(const struct replica *replica) {
    return replica_surely_leads(replica) && replica_has_reached_floor(replica) &&
           replica->applied_index == raft_commit_index(replica->raft);
}

bool replica_reads_locally(const struct replica *replica) {
    return replica->config.read_mode == REPLICA_READ_LOCAL && replica_has_reached_floor(replica);
}

bool replica_may_read_at_once(struct replica *replica) {
    return replica_reads_locally(replica) || replica_is_current_leader(replica);
}

uint64_t replica_ask_for_index(struct replica *replica) {
    uint64_t context = replica->reads.next_context++;
    struct raft_event event = {
        .type = RAFT_EVENT_READ,
        .context = context,
        .confirm = !uses_lease(replica),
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
