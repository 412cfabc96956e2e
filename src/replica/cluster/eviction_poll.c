/* eviction_poll.c: how recently, or how often, keys were used on other nodes
 * (storages/generic/eviction.h): the leader asks when it is about to choose what is evicted. */
#include "src/replica/cluster/cluster_internal.h"
#include "storages/generic/eviction.h"

/* A node that does not answer for so long holds nobody up. */
static const uint64_t patience_us = 50 * 1000;

bool replica_poll_key_usage(struct replica *replica, struct bytes names) {
    const struct members *members = replica_members(replica);
    replica->eviction_poll->uses_awaited = 0;
    replica->eviction_poll->uses_asked_us = replica->now.now_us;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        uint32_t id = members->at[i].id;
        if (id == replica->config.raft.id || !replica->link_up[id] ||
            replica_knows_as_witness(replica, id))
            continue;
        struct replica_packet *packet = packet_create(id, false, PACKET_USES_ASK);
        buffer_append_bytes(&packet->head, names);
        replica_send(replica, packet, 0);
        replica->eviction_poll->uses_awaited |= 1u << id;
    }
    return replica->eviction_poll->uses_awaited != 0;
}

bool replica_awaits_key_usage(const struct replica *replica, uint64_t now_us) {
    return replica->eviction_poll->uses_awaited != 0 &&
           now_us - replica->eviction_poll->uses_asked_us < patience_us;
}

enum error replica_send_key_usage(struct replica *replica, uint32_t from, struct bytes names) {
    struct replica_packet *packet = packet_create(from, false, PACKET_USES);
    bool are_names = eviction_tell_uses(replica->storages, names, &packet->head);
    if (are_names)
        replica_send(replica, packet, 0);
    else
        replica_packet_destroy(packet);
    return are_names ? ERROR_NONE : ERROR_MALFORMED;
}

enum error replica_receive_key_usage(struct replica *replica, uint32_t from, struct bytes uses) {
    if (!eviction_hear_uses(replica->storages, uses)) return ERROR_MALFORMED;
    replica->eviction_poll->uses_awaited &= ~(1u << from);
    return ERROR_NONE;
}
