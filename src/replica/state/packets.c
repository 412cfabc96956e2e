/* packets.c: outgoing packets. A packet that depends on a log write is held until that write is
 * durable. */
#include "base/memory.h"
#include "src/replica/state/replica_internal.h"

struct waiting_packet {
    struct replica_packet *packet;
    uint64_t wait_for;
};

enum {
    HELD_MAX = 16384, /* packets that wait for the disk */
};

struct replica_packet *packet_create(uint32_t to, bool bulk, enum packet_kind kind) {
    struct replica_packet *packet = memory_allocate_zeroed(sizeof(struct replica_packet));
    packet->to = to;
    packet->bulk = bulk;
    buffer_append_byte(&packet->head, (char)kind);
    return packet;
}

void packet_add_span(struct replica_packet *packet, struct bytes span, struct chunk *chunk) {
    uint32_t count = packet->span_count + 1;
    packet->spans = memory_resize(packet->spans, count * sizeof(struct bytes));
    packet->chunks = memory_resize(packet->chunks, count * sizeof(struct chunk *));
    packet->spans[packet->span_count] = span;
    packet->chunks[packet->span_count] = chunk_hold(chunk);
    packet->span_count = count;
}

void replica_packet_destroy(struct replica_packet *packet) {
    if (packet == NULL) return;
    for (uint32_t i = 0; i < packet->span_count; i++)
        chunk_release(packet->chunks[i]);
    memory_release(packet->spans);
    memory_release(packet->chunks);
    buffer_clear(&packet->head);
    memory_release(packet);
}

static void packet_queue(struct replica *replica, struct replica_packet *packet) {
    packet->size = packet->head.size;
    for (uint32_t i = 0; i < packet->span_count; i++)
        packet->size += packet->spans[i].size;
    packet->next = NULL;
    if (replica->outgoing.packet_last == NULL) {
        replica->outgoing.packet_first = packet;
    } else {
        replica->outgoing.packet_last->next = packet;
    }
    replica->outgoing.packet_last = packet;
    replica->statistics.packets_out++;
}

void replica_send(struct replica *replica, struct replica_packet *packet, uint64_t wait_for) {
    if (wait_for <= journal_persisted(replica->journal)) {
        packet_queue(replica, packet);
        return;
    }
    /* A disk that has been full for hours, say. As if it were lost on the way. */
    if (replica->outgoing.held_count == HELD_MAX) {
        replica_packet_destroy(packet);
        return;
    }
    if (replica->outgoing.held_count == replica->outgoing.held_capacity) {
        replica->outgoing.held_capacity =
            replica->outgoing.held_capacity == 0 ? 16 : replica->outgoing.held_capacity * 2;
        replica->outgoing.held =
            memory_resize(replica->outgoing.held,
                          replica->outgoing.held_capacity * sizeof(struct waiting_packet));
    }
    replica->outgoing.held[replica->outgoing.held_count++] =
        (struct waiting_packet){packet, wait_for};
}

void replica_release_held(struct replica *replica) {
    uint64_t persisted = journal_persisted(replica->journal);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->outgoing.held_count; i++) {
        if (replica->outgoing.held[i].wait_for <= persisted) {
            packet_queue(replica, replica->outgoing.held[i].packet);
        } else {
            replica->outgoing.held[kept++] = replica->outgoing.held[i];
        }
    }
    replica->outgoing.held_count = kept;
}

struct replica_packet *replica_next_packet(struct replica *replica) {
    struct replica_packet *packet = replica->outgoing.packet_first;
    if (packet == NULL) return NULL;
    replica->outgoing.packet_first = packet->next;
    if (packet->next == NULL) replica->outgoing.packet_last = NULL;
    packet->next = NULL;
    return packet;
}

void replica_clear_packets(struct replica *replica) {
    for (uint32_t i = 0; i < replica->outgoing.held_count; i++)
        replica_packet_destroy(replica->outgoing.held[i].packet);
    memory_release(replica->outgoing.held);
    for (struct replica_packet *packet; (packet = replica_next_packet(replica)) != NULL;)
        replica_packet_destroy(packet);
}

void replica_discard_packets(struct replica *replica, uint8_t kind) {
    replica->outgoing.packet_last = NULL;
    for (struct replica_packet **at = &replica->outgoing.packet_first; *at != NULL;) {
        struct replica_packet *packet = *at;
        if ((uint8_t)packet->head.data[0] == kind) {
            *at = packet->next;
            replica_packet_destroy(packet);
        } else {
            replica->outgoing.packet_last = packet;
            at = &packet->next;
        }
    }
}
