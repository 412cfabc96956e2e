/* presence.c: the watchdog's packets, and the protocol versions of packets and peers. */
#include "src/replica/consensus/presence.h"

#include "src/replica/consensus/consensus_internal.h"

struct replica_presence replica_presence(const struct replica *replica) {
    struct replica_presence presence = {.id = replica->config.raft.id};
    if (replica->state != REPLICA_RUNNING || replica->stopping) return presence;
    presence.term = raft_term(replica->raft);
    presence.leads = raft_role(replica->raft) == RAFT_LEADER;
    presence.commit_index = raft_commit_index(replica->raft);
    return presence;
}

void replica_write_busy(struct buffer *packet, const struct replica_presence *presence, uint32_t to,
                        uint64_t busy_us) {
    uint64_t of_leader = RAFT_BUSY_LEADS | presence->commit_index << RAFT_BUSY_COMMIT_SHIFT;
    struct raft_message message = {
        .type = RAFT_BUSY,
        .from = presence->id,
        .to = to,
        .term = presence->term,
        .as.busy = {.busy_us = busy_us,
                    .flags = (presence->leads ? of_leader : 0u) |
                             (presence->works ? RAFT_BUSY_WORKS : 0u)},
    };
    buffer_append_byte(packet, (char)PACKET_RAFT);
    raft_message_encode(&message, packet);
}

bool presence_is_busy_packet(struct bytes packet) {
    return packet.size > sizeof(uint32_t) && packet.data[0] == PACKET_RAFT &&
           load_u32(packet.data + 1) == RAFT_BUSY;
}

struct replica_packet *replica_create_profile_packet(uint32_t to, struct bytes body) {
    struct replica_packet *packet = packet_create(to, false, PACKET_PROFILE);
    buffer_append_bytes(&packet->head, body);
    packet->size = packet->head.size;
    return packet;
}

bool replica_read_profile_packet(struct bytes packet, struct bytes *body) {
    if (packet.size == 0 || packet.data[0] != PACKET_PROFILE) return false;
    *body = bytes_slice(packet, 1, SIZE_MAX);
    return true;
}

uint32_t replica_packet_protocol(const struct replica_packet *packet) {
    switch ((uint8_t)packet->head.data[0]) {
    case PACKET_USAGE_POLL:
    case PACKET_USAGE_ANSWER:
        return LEVEL_OF_TRUE_FIGURES;
    case PACKET_RELAYED:
        return LEVEL_OF_LASTING_RELAY;
    default:
        return LEVEL_FLOOR;
    }
}

void replica_peer_speaks(struct replica *replica, uint32_t peer, uint32_t protocol) {
    CHECK(peer >= 1 && peer <= RAFT_NODES_MAX);
    CHECK(protocol >= LEVEL_FLOOR);
    replica->speaks[peer] = protocol;
}
