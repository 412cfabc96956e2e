/* digests.c: compares state digests between the nodes (compare.h), and stops a node whose state
 * differs. */
#include "src/replica/node_internal.h"
#include "src/replica/state/mend.h"

/* Whoever leads with a state that may be wrong steps down before anybody reads from it. */
static void resign(struct replica *replica) {
    if (!replica->leading) return;
    struct raft_event event = {.type = RAFT_EVENT_RESIGN};
    replica_raft_step(replica, &event);
}

static void judge(struct replica *replica, const struct compare *compare, uint64_t index) {
    uint32_t voters = replica_data_voters(replica); /* A witness's opinion would never come. */
    if (INJECTED(replica->config.planted_witness, WITNESS_PLANTED_DIGEST_VOTER))
        voters = members_voters(raft_members(replica->raft));
    if (replica->state == REPLICA_DAMAGED) return;
    switch (compare_judge(compare, replica->config.raft.id, index, voters)) {
    case COMPARE_AGREES:
        return;
    case COMPARE_MINORITY:
        resign(replica);
        replica_fail(replica,
                     "this node's state differs from that of a majority at index %llu: keep its "
                     "data directory for inspection, and replace the node: " MEND_REPLACE("%u"),
                     (unsigned long long)index, replica->config.raft.id);
        return;
    case COMPARE_NO_MAJORITY:
        resign(replica);
        replica_fail(replica,
                     "the nodes' states differ at index %llu and no majority agrees, so writes "
                     "have stopped: keep all data directories for inspection",
                     (unsigned long long)index);
        return;
    }
}

static void note_peer_digest(struct replica *replica, struct compare *compare, uint32_t from,
                             struct bytes body) {
    uint64_t index = load_u64(body.data);
    compare_note(compare, from, index, load_u64(body.data + 8));
    if (replica->config.is_witness)
        witness_note_digest(replica, compare, from, index);
    else
        judge(replica, compare, index);
}

static void send_digest(struct replica *replica, struct replica_packet *packet, uint64_t index,
                        uint64_t digest) {
    buffer_append_u64(&packet->head, index);
    buffer_append_u64(&packet->head, digest);
    replica_send(replica, packet, 0);
}

static void tell_digest(struct replica *replica, enum packet_kind kind, uint64_t index,
                        uint64_t digest) {
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++)
        if (members->at[i].id != replica->config.raft.id)
            send_digest(replica, packet_create(members->at[i].id, true, kind), index, digest);
}

void replica_compare(struct replica *replica) {
    if (replica->raft == NULL) return; /* a replay (replay.h) */
    const struct members *members = raft_members(replica->raft);
    uint32_t self = replica->config.raft.id;
    if (members->count == 1 && members->at[0].id == self) return;
    if (!replica_state_is_settled(replica)) return;
    uint64_t index = replica->applied_index, digest = replica_digest(replica);
    compare_note(&replica->digests.compare, self, index, digest);
    if (replica->state != REPLICA_RUNNING) return; /* still reading its log: nobody listens yet */
    tell_digest(replica, PACKET_DIGEST, index, digest);
    judge(replica, &replica->digests.compare, index);
}

enum error replica_receive_digest(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != 16 || !compare_is_due(load_u64(body.data))) return ERROR_MALFORMED;
    note_peer_digest(replica, &replica->digests.compare, from, body);
    return ERROR_NONE;
}

/* While the log is read nobody listens; and one at a time: a node that is slow sits one out. */
void replica_note_verify(struct replica *replica) {
    if (replica->state != REPLICA_RUNNING || replica->digests.verify_phase != VERIFY_NONE) return;
    if (!replica_state_is_settled(replica) || replica_loads_source(replica)) return;
    replica->digests.verify_phase = VERIFY_DUE;
    replica->digests.verify_index = replica->applied_index;
}

bool replica_verify_is_due(const struct replica *replica) {
    return replica->digests.verify_phase == VERIFY_DUE && replica->state == REPLICA_RUNNING;
}

void replica_verify_begin(struct replica *replica) {
    CHECK(replica_verify_is_due(replica) &&
          replica->applied_index == replica->digests.verify_index);
    replica->digests.verify_phase = VERIFY_RUNS;
}

void replica_verify_done(struct replica *replica, enum error error, uint64_t digest,
                         struct replica_moment moment) {
    CHECK(replica->digests.verify_phase == VERIFY_RUNS);
    replica_begin_event(replica, moment);
    replica->digests.verify_phase = VERIFY_NONE;
    if (error != ERROR_NONE || replica->state != REPLICA_RUNNING) return;
    replica->statistics.verifications++;
    compare_note(&replica->digests.verified, replica->config.raft.id, replica->digests.verify_index,
                 digest);
    tell_digest(replica, PACKET_VERIFIED, replica->digests.verify_index, digest);
    judge(replica, &replica->digests.verified, replica->digests.verify_index);
}

void replica_resend_verified(struct replica *replica, uint32_t peer) {
    uint64_t index = replica->digests.verify_index, digest;
    if (replica_verified(replica, replica->config.raft.id, index, &digest))
        send_digest(replica, packet_create(peer, true, PACKET_VERIFIED), index, digest);
}

enum error replica_receive_verified(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != 16 || load_u64(body.data) == 0) return ERROR_MALFORMED;
    note_peer_digest(replica, &replica->digests.verified, from, body);
    return ERROR_NONE;
}

bool replica_verified(const struct replica *replica, uint32_t node, uint64_t index,
                      uint64_t *digest) {
    return compare_told(&replica->digests.verified, node, index, digest);
}

bool replica_verify_is_over(const struct replica *replica, uint64_t index) {
    return replica->applied_index >= index &&
           (replica->digests.verify_phase == VERIFY_NONE || replica->digests.verify_index != index);
}
