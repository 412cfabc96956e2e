/* disk_full.c: leadership while a disk is full (SAFETY 15).
 *
 * A leader whose disk is full transfers leadership to a voter with free space (the core does that).
 * Meanwhile no batch is sealed. Writes are refused only if no voter has space. */
#include "src/replica/consensus/consensus_internal.h"

enum {
    FULL_BODY_SIZE = 9,
};

static bool has_successor(const struct replica *replica) {
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    uint32_t tolerated = RAFT_UNFIT_LAST_CHOICE;
    if (raft_overrides_priority(replica->raft)) tolerated |= RAFT_UNFIT_PRIORITY;
    for (uint32_t i = 0; i < count; i++) {
        const struct raft_peer_status *peer = &peers[i];
        if (peer->standing == RAFT_VOTER && (peer->unfit & ~tolerated) == 0 &&
            replica_peer_is_available(replica, peer))
            return true;
    }
    return false;
}

void replica_tend_full(struct replica *replica) {
    const struct members *members = raft_members(replica->raft);
    bool is_full = replica->leading && journal_is_full(replica->journal);
    replica->disk_full->nobody_has_room =
        is_full && !disk_space_is_expected(replica) && !has_successor(replica);
    uint64_t since_us = replica->now.now_us - replica->disk_full->full_told_us;
    if (!is_full || since_us < replica->config.raft.heartbeat_us) return;
    replica->disk_full->full_told_us = replica->now.now_us;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].id == replica->config.raft.id) continue;
        struct replica_packet *packet = packet_create(members->at[i].id, true, PACKET_FULL);
        buffer_append_u64(&packet->head, replica->leading_term);
        buffer_append_byte(&packet->head, replica->disk_full->nobody_has_room);
        replica_send(replica, packet, 0);
    }
}

/* It is told again and again while it is so: what is not, is over. */
enum error replica_receive_full(struct replica *replica, uint32_t from, struct bytes body) {
    if (body.size != FULL_BODY_SIZE || (uint8_t)body.data[8] > 1) return ERROR_MALFORMED;
    if (from != replica->known_leader || load_u64(body.data) != replica->known_term)
        return ERROR_NONE;
    replica->disk_full->leader_full_until_us =
        replica->now.now_us + replica->config.raft.election_us;
    replica->disk_full->leader_refuses = body.data[8] == 1;
    return ERROR_NONE;
}

void replica_note_unfit(struct replica *replica) {
    bool is_full = journal_is_full(replica->journal);
    /* Without room for the file of skips, it can neither apply the next entry nor promise it. */
    bool is_stuck = replica->halt.is_blocked && replica->halt.write_failed;
    bool has_no_room = is_stuck || (is_full && !disk_space_is_expected(replica));
    bool lacks_space = has_no_room || is_full || replica->disk_space.budget.is_cramped;
    bool is_damaged =
        replica->unreadable_index > 0 || replica->witness->fetch.wanted_generation != 0;
    uint32_t unfit =
        replica->config.raft.unfit | (lacks_space ? RAFT_UNFIT_FULL : 0) |
        (has_no_room ? RAFT_UNFIT_NO_ROOM : 0) |
        (replica->is_unloaded && !replica_rolls_back(replica) ? RAFT_UNFIT_UNLOADED : 0) |
        (replica_halt_needs_snapshot(replica) ? RAFT_UNFIT_HALTED : 0) |
        (replica_outage(replica) == OUTAGE_OWN_DISK ? RAFT_UNFIT_STALLED : 0) |
        (is_damaged ? RAFT_UNFIT_DAMAGED : 0);
    if (unfit != replica->disk_full->unfit_told) {
        replica->disk_full->unfit_told = unfit;
        struct raft_event event = {.type = RAFT_EVENT_UNFIT, .unfit = unfit};
        replica_raft_step(replica, &event);
        replica_tend_full(replica);
    }
}
