/* transport.c: sends a message of the gateway protocol: to another shard, to another member as a
 * packet, or to this node itself. */
#include "base/memory.h"
#include "src/replica/remote/remote_internal.h"

struct remote *remote_of(struct replica *replica) {
    if (replica->remote == NULL) replica->remote = memory_allocate_zeroed(sizeof(struct remote));
    return replica->remote;
}

void remote_destroy(struct replica *replica) {
    struct remote *remote = replica->remote;
    if (remote == NULL) return;
    results_forget_all(replica);
    while (remote->openings != NULL)
        waiting_remove(replica, &remote->openings);
    while (remote->reads != NULL)
        waiting_remove(replica, &remote->reads);
    while (remote->loopback != NULL)
        replica_packet_destroy(remote_next_loopback(replica));
    buffer_clear(&remote->reply);
    memory_release(remote->origins);
    memory_release(remote);
    replica->remote = NULL;
}

struct remote_message remote_begin_message(struct replica *replica, const struct remote_peer *to) {
    if (to->node == 0)
        return (struct remote_message){
            .out = shards_send_to(replica, &to->address, &to->shard, MESSAGE_REMOTE)};
    struct replica_packet *packet = packet_create(to->node, true, PACKET_REMOTE);
    return (struct remote_message){.out = &packet->head, .packet = packet};
}

/* A frame between members has a short head. */
static void move_body_to_span(struct replica_packet *packet) {
    enum { HEAD_BYTES_MAX = 16 << 10 };
    if (packet->head.size <= HEAD_BYTES_MAX) return;
    struct chunk *chunk = chunk_create(packet->head.size - 1);
    chunk->used = packet->head.size - 1;
    memcpy(chunk->data, packet->head.data + 1, chunk->used);
    packet->head.size = 1;
    buffer_trim(&packet->head);
    packet_add_span(packet, bytes_of(chunk->data, chunk->used), chunk);
    chunk_release(chunk);
}

void remote_end_message(struct replica *replica, struct remote_message message) {
    struct replica_packet *packet = message.packet;
    if (packet == NULL) return;
    if (packet->to != replica->config.raft.id) {
        move_body_to_span(packet);
        replica_send(replica, packet, 0);
        return;
    }
    struct remote *remote = remote_of(replica);
    *(remote->loopback == NULL ? &remote->loopback : &remote->loopback_last->next) = packet;
    remote->loopback_last = packet;
}

struct replica_packet *remote_next_loopback(struct replica *replica) {
    struct replica_packet *packet = replica->remote->loopback;
    if (packet != NULL) replica->remote->loopback = packet->next;
    return packet;
}
