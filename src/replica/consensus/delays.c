/* delays.c: the time that slow commands take, which does not count toward time limits (SAFETY 16).
 *
 * Two things are a delay: a long event-loop iteration of this node, and BUSY from the leader or
 * from a node that the quorum needs. Only the latest delays are kept, so no series of them suspends
 * a limit forever. */
#include "src/replica/consensus/consensus_internal.h"

void replica_note_delay(struct replica *replica, uint64_t from_us, uint64_t until_us) {
    struct delay *delays = replica->availability.delays;
    if (from_us > delays[0].until_us) {
        memmove(&delays[1], &delays[0], (DELAYS_MAX - 1) * sizeof(*delays));
        delays[0].from_us = from_us;
    }
    delays[0].until_us = until_us;
}

/* Whether nothing can be committed or read without one of the nodes that are busy. */
static bool quorum_is_busy(const struct replica *replica) {
    uint32_t responsive = disk_watch_reachable_nodes(replica);
    for (uint32_t id = 1; id <= RAFT_NODES_MAX; id++) {
        uint64_t busy_us = replica->availability.members[id].busy_us;
        if (busy_us == 0 || replica->now.now_us - busy_us >= replica->config.raft.election_us)
            continue;
        if (id == replica->known_leader) return true;
        responsive &= ~(1u << id);
    }
    return !raft_is_quorum(replica->raft, responsive);
}

void replica_note_busy(struct replica *replica, const struct raft_message *message) {
    uint64_t now_us = replica->now.now_us, election_us = replica->config.raft.election_us;
    struct member_availability *member = &replica->availability.members[message->from];
    uint64_t busy_us = message->as.busy.busy_us;
    /* With this flag the message has only the time since the last sign of progress. */
    bool works = (message->as.busy.flags & RAFT_BUSY_WORKS) != 0;
    if (works) busy_us = now_us - member->busy_us < election_us ? now_us - member->busy_us : 0;
    member->busy_us = now_us;
    bool is_long = works || busy_us >= election_us;
    if (is_long && busy_us < now_us && replica->known_leader != 0 && quorum_is_busy(replica))
        replica_note_delay(replica, now_us - busy_us, now_us);
}

uint64_t replica_patience_us(const struct replica *replica, uint64_t limit_us) {
    for (uint32_t i = 0; i < DELAYS_MAX; i++) {
        const struct delay *delay = &replica->availability.delays[i];
        if (replica->now.now_us - delay->until_us >= limit_us) break;
        limit_us += delay->until_us - delay->from_us;
    }
    return limit_us;
}

bool replica_has_waited(const struct replica *replica, uint64_t since_us, uint64_t limit_us) {
    uint64_t elapsed_us = replica->now.now_us - since_us;
    return elapsed_us >= limit_us && elapsed_us >= replica_patience_us(replica, limit_us);
}

bool replica_is_replaceable(const struct replica *replica) {
    if (!replica->leading) return false;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX), reachable = 0, fit = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_status *peer = &peers[i];
        if (replica_has_waited(replica, peer->last_contact_us, replica->config.raft.election_us))
            continue;
        reachable |= 1u << peer->id;
        bool may_lead = (peer->unfit & ~(uint32_t)RAFT_UNFIT_LAST_CHOICE) == 0;
        if (peer->standing == RAFT_VOTER && may_lead) fit |= 1u << peer->id;
    }
    return fit != 0 && raft_is_quorum(replica->raft, replica_available_nodes(replica, reachable));
}
