/* transport.c: sends a message of the gateway protocol: to another shard, to another member as a
 * packet, or to this node itself. */
#include "base/memory.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/remote/remote_internal.h"
#include "storages/core/structures/growth_watch.h"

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
    while (remote->doubts != NULL)
        waiting_remove(replica, &remote->doubts);
    while (remote->loopback != NULL)
        replica_packet_destroy(remote_next_loopback(replica));
    buffer_clear(&remote->reply);
    memory_release(remote->origins);
    memory_release(remote);
    replica->remote = NULL;
}

/* The allocator reuses its pages, which is faster than a new mapping. */
void remote_reserve(struct buffer *buffer, size_t more) {
    enum { DOUBLED_BYTES_MAX = 4 << 20 };
    if (LIKELY(buffer->size + more <= DOUBLED_BYTES_MAX))
        (void)buffer_reserve(buffer, more);
    else
        growth_watch_reserve(NULL, buffer, more);
}

struct remote_message remote_begin_message(struct replica *replica, const struct remote_peer *to) {
    if (to->node == 0)
        return (struct remote_message){
            .out = shards_send_to(replica, &to->address, &to->shard, MESSAGE_REMOTE)};
    struct replica_packet *packet = packet_create(to->node, true, PACKET_REMOTE);
    return (struct remote_message){.out = &packet->head, .packet = packet};
}

static void move_body_to_span(struct replica_packet *packet, struct bytes tail) {
    size_t size = packet->head.size - 1;
    struct chunk *chunk = chunk_create(size + tail.size);
    chunk->used = size + tail.size;
    memcpy(chunk->data, packet->head.data + 1, size);
    if (tail.size > 0) memcpy(chunk->data + size, tail.data, tail.size);
    packet->head.size = 1;
    buffer_trim(&packet->head);
    packet_add_span(packet, bytes_of(chunk->data, chunk->used), chunk);
    chunk_release(chunk);
}

void remote_end_message(struct replica *replica, struct remote_message message) {
    enum { HEAD_BYTES_MAX = 16 << 10 }; /* of a frame between members */
    struct replica_packet *packet = message.packet;
    size_t size = message.out->size + message.tail.size;
    if (size > LARGE_PACKET_BYTES) remote_of(replica)->large_sent_us = replica->now.now_us;
    bool is_to_member = packet != NULL && packet->to != replica->config.raft.id;
    if (is_to_member && size > HEAD_BYTES_MAX)
        move_body_to_span(packet, message.tail);
    else
        buffer_append_bytes(message.out, message.tail);
    if (packet == NULL) return;
    if (is_to_member) {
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
