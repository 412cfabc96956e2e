/* A node's outgoing packets: their queue, their protocol versions, and what is sent again. */
#include <criterion/criterion.h>

#include "src/replica/consensus/presence.h"
#include "src/replica/node_internal.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static uint32_t leader, follower;

static void begin(void) {
    leader = replica_box_begin(&box, 3);
    follower = leader % 3 + 1;
    replica_box_run(&box, 100 * 1000);
}

static void end(void) {
    replica_box_clear(&box);
}

Test(packets, discarding_one_kind_keeps_the_others_in_order, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[follower];
    static const enum packet_kind queued[] = {PACKET_TICK, PACKET_DIGEST, PACKET_TICK};
    for (size_t i = 0; i < COUNT_OF(queued); i++)
        replica_send(replica, packet_create(leader, true, queued[i]), 0);
    replica_discard_packets(replica, PACKET_TICK);
    replica_send(replica, packet_create(leader, true, PACKET_EXPECT), 0);
    static const enum packet_kind left[] = {PACKET_DIGEST, PACKET_EXPECT, 0};
    for (size_t i = 0; i < COUNT_OF(left); i++) {
        struct replica_packet *packet = replica_next_packet(replica);
        cr_expect_eq(packet == NULL ? 0 : packet->head.data[0], left[i]);
        replica_packet_destroy(packet);
    }
}

Test(packets, the_type_of_a_raft_message_decides_its_source) {
    static const enum raft_message_type types[] = {RAFT_HEARTBEAT, RAFT_BUSY};
    for (size_t i = 0; i < COUNT_OF(types); i++) {
        struct replica_packet *packet = packet_create(2, false, PACKET_RAFT);
        cr_expect_not(presence_is_busy_packet(buffer_bytes(&packet->head)), "it is truncated");
        raft_message_encode(&(struct raft_message){.type = types[i]}, &packet->head);
        cr_expect_eq(presence_is_busy_packet(buffer_bytes(&packet->head)), types[i] == RAFT_BUSY);
        packet->head.data[0] = PACKET_TICK;
        cr_expect_not(presence_is_busy_packet(buffer_bytes(&packet->head)));
        replica_packet_destroy(packet);
    }
}

Test(packets, only_batches_from_the_expected_one_on_are_sent_again, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[follower];
    struct box_client *client = replica_box_client(&box, follower);
    box_client_send(&box, client, "INCR n\r\n");
    box.starved[leader] = true;
    replica_box_run(&box, 5000);
    box.starved[leader] = false;
    cr_assert_not_null(replica->proposer.oldest);
    uint64_t resent = replica_statistics(replica)->batches_resent;
    replica_resend(replica, replica->proposer.oldest->number + 1);
    cr_expect_eq(replica_statistics(replica)->batches_resent, resent);
    replica_resend(replica, replica->proposer.oldest->number);
    cr_expect_eq(replica_statistics(replica)->batches_resent, resent + 1);
    cr_expect(box_client_expect(&box, client, ":1\r\n"));
    box_client_close(&box, client);
}

/* The target has to catch up with the log, which must therefore stop growing. */
Test(packets, a_request_for_a_tick_is_ignored_during_a_transfer, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[leader];
    struct raft_event transfer = {.type = RAFT_EVENT_TRANSFER, .node = follower};
    cr_assert_eq(replica_raft_step(replica, &transfer), RAFT_REFUSED_NONE);
    uint64_t ticks = replica_statistics(replica)->ticks_proposed;
    replica_propose_tick(replica);
    cr_expect_eq(replica_statistics(replica)->ticks_proposed, ticks);
}

Test(packets, the_write_of_a_client_that_has_left_is_dropped_without_a_leader, .init = begin,
     .fini = end) {
    box.cut[follower] = true;
    replica_box_run(&box, 2000 * 1000);
    struct box_client *client = replica_box_client(&box, follower);
    box_client_send(&box, client, "INCR n\r\n");
    box_client_close(&box, client);
    replica_box_run(&box, 30 * 1000 * 1000);
    box.cut[follower] = false;
    cr_assert(replica_box_settle(&box));
    client = replica_box_client(&box, follower);
    box_client_send(&box, client, "INCR n\r\n");
    cr_expect(box_client_expect(&box, client, ":1\r\n"));
    box_client_close(&box, client);
}
