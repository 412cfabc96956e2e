/* presence.c: see replica.h ("what a watchdog says"); which version of the protocol came with what.
 */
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

/* There is no default, so that a new kind does not compile without its version. */
uint32_t replica_packet_protocol(const struct replica_packet *packet) {
    const char *head = packet->head.data;
    switch ((enum packet_kind)(uint8_t)head[0]) {
    case PACKET_RAFT:
        return load_u32(head + 1) > RAFT_SNAPSHOT ? 3 : 2;
    case PACKET_FORWARD:
    case PACKET_EXPECT:
    case PACKET_ORIGIN:
    case PACKET_TICK:
    case PACKET_DIGEST:
        return 2;
    case PACKET_FULL:
    case PACKET_CHANGE:
    case PACKET_CHANGED:
    case PACKET_SNAPSHOT_ASK:
    case PACKET_SNAPSHOT_PART:
    case PACKET_SNAPSHOT_GONE:
    case PACKET_OPERATION:
    case PACKET_ANSWER:
    case PACKET_VERIFIED:
        return 3;
    case PACKET_CLOCK:
        return 4;
    case PACKET_USES_ASK:
    case PACKET_USES:
        return PROTOCOL_OF_USES;
    case PACKET_USAGE_POLL:
    case PACKET_USAGE_ANSWER:
        return LEVEL_OF_TRUE_FIGURES;
    case PACKET_HALT:
    case PACKET_SKIPS:
        return LEVEL_OF_SKIPS;
    case PACKET_THROTTLE:
        return LEVEL_OF_LIMITS;
    case PACKET_UNSYNCED:
        return LEVEL_OF_REDIS_8;
    case PACKET_PROFILE:
        return LEVEL_OF_REPLICATION;
    case PACKET_SETTLED:
        return LEVEL_OF_SHARDS;
    case PACKET_RELAYED:
        return LEVEL_OF_LASTING_RELAY;
    case PACKET_CAPACITY:
        return LEVEL_OF_MEMORY;
    case PACKET_FREE_MEMORY:
        return LEVEL_OF_MEMORY_GATE;
    case PACKET_CATCH_UP:
        return LEVEL_OF_CATCH_UP;
    case PACKET_DISK:
        return LEVEL_OF_DISK_STATE;
    case PACKET_WITNESS:
    case PACKET_DATA_REPORT:
        return LEVEL_OF_WITNESSES;
    case PACKET_REMOTE:
        return LEVEL_OF_REMOTE_ORIGINS;
    case PACKET_SCRIPT_USES:
        return LEVEL_OF_SCRIPT_USES;
    }
    CHECK(false);
}

void replica_peer_speaks(struct replica *replica, uint32_t peer, uint32_t protocol) {
    CHECK(peer >= 1 && peer <= RAFT_NODES_MAX);
    replica->speaks[peer] = protocol;
    if (protocol < LEVEL_OF_DISK_STATE) disk_watch_forget_report(replica, peer);
    /* An older node would take this one for a data node. */
    if (!replica->config.is_witness || protocol >= LEVEL_OF_WITNESSES) return;
    replica->witness->is_rejected = true;
    replica_fail(replica,
                 "a witness needs peer protocol version %u on every member, but node %u "
                 "supports only %u: upgrade that node first, or start this one with "
                 "raft-role data",
                 LEVEL_OF_WITNESSES, peer, protocol);
}

uint32_t replica_older_members(const struct replica *replica, uint32_t protocol) {
    const struct members *members = replica_members(replica);
    uint32_t older = 0, level = storages_level(replica->storages);
    if (level > LEVEL_RELEASED && level >= protocol) return 0; /* All do, for good. */
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        uint32_t id = members->at[i].id;
        if (id != replica->config.raft.id && replica->speaks[id] < protocol) older |= 1u << id;
    }
    return older;
}
