/* Reads, and commands that may write but do not: their log entries and their packets. */
#include <criterion/criterion.h>

#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

static uint64_t applied_by(const struct replica_box *box, uint32_t node) {
    return replica_statistics(box->replicas[node])->commands_applied;
}

Test(reads, need_no_log_where_no_argument_writes) {
    struct replica_box box;
    uint32_t leader = replica_box_begin(&box, 3);
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        box_client_send(&box, client, "BITFIELD k SET u8 0 7\r\n");
        cr_assert(box_client_expect(&box, client, node == 1 ? "*1\r\n:0\r\n" : "*1\r\n:7\r\n"));
        uint64_t applied = applied_by(&box, leader);
        box_client_send(&box, client, "BITFIELD k GET u8 0\r\n");
        cr_expect(box_client_expect(&box, client, "*1\r\n:7\r\n"), "node %u", node);
        cr_expect_eq(applied_by(&box, leader), applied, "node %u", node);
        /* Behind a write it finds what that did; in a group it is applied with the others. */
        box_client_send(&box, client, "BITFIELD k INCRBY u8 0 1\r\nBITFIELD k GET u8 0\r\n");
        cr_expect(box_client_expect(&box, client, "*1\r\n:8\r\n*1\r\n:8\r\n"), "node %u", node);
        box_client_send(&box, client, "MULTI\r\nBITFIELD k GET u8 0\r\nEXEC\r\n");
        cr_expect(box_client_expect(&box, client, "+OK\r\n+QUEUED\r\n*1\r\n*1\r\n:8\r\n"));
        box_client_send(&box, client, "SETBIT k 4 0\r\n");
        cr_expect(box_client_expect(&box, client, ":1\r\n"));
        box_client_send(&box, client, "BITFIELD k SET u8 0 7\r\n");
        cr_expect(box_client_expect(&box, client, "*1\r\n:0\r\n"));
        box_client_close(&box, client);
    }
    replica_box_clear(&box);
}

/* PFCOUNT answers at once, and the log then keeps the result: on every node, where nobody is told
 * of it, and before what the client sends next. */
Test(reads, store_what_they_find_by_the_log) {
    struct replica_box box;
    uint32_t leader = replica_box_begin(&box, 3);
    for (uint32_t node = 1; node <= 3; node++) {
        struct box_client *client = replica_box_client(&box, node);
        box_client_send(&box, client, "DEL k\r\nPFADD k a b c\r\n");
        cr_assert(box_client_expect(&box, client, node == 1 ? ":0\r\n:1\r\n" : ":1\r\n:1\r\n"));
        box_client_send(&box, client, "GETRANGE k 15 15\r\n");
        cr_expect(box_client_expect(&box, client, "$1\r\n\x80\r\n"));
        uint64_t applied = applied_by(&box, leader);
        for (unsigned i = 0; i < 3; i++) {
            box_client_send(&box, client, "PFCOUNT k\r\n");
            cr_expect(box_client_expect(&box, client, ":3\r\n"), "node %u", node);
            replica_box_run(&box, 100 * 1000);
            cr_expect_eq(applied_by(&box, leader), applied + 1, "node %u stores it once", node);
        }
        box_client_send(&box, client, "GETRANGE k 8 8\r\n");
        cr_expect(box_client_expect(&box, client, "$1\r\n\x03\r\n"), "node %u", node);
        box_client_close(&box, client);
    }
    replica_box_clear(&box);
}

/* What one node has acknowledged another one shows at once: it does not wait for the next
 * heartbeat, which comes every 50 ms where nobody writes. */
Test(reads, find_what_was_written_elsewhere_at_once) {
    struct replica_box box;
    replica_box_begin(&box, 3);
    for (uint32_t writer = 1; writer <= 3; writer++) {
        for (uint32_t reader = 1; reader <= 3; reader++) {
            struct box_client *one = replica_box_client(&box, writer);
            struct box_client *other = replica_box_client(&box, reader);
            replica_box_run(&box, 500 * 1000);
            box_client_send(&box, one, "SET k v\r\n");
            cr_assert(box_client_expect(&box, one, "+OK\r\n"));
            uint64_t began_us = box.now_us;
            box_client_send(&box, other, "GET k\r\n");
            while (other->replies.size == 0 && box.now_us < began_us + 100 * 1000)
                replica_box_run(&box, 100);
            cr_expect_lt(box.now_us - began_us, 5000, "node %u after node %u: %d us", reader,
                         writer, (int)(box.now_us - began_us));
            box_client_close(&box, one);
            box_client_close(&box, other);
        }
    }
    replica_box_clear(&box);
}

static uint32_t read_packets;

/* Counts the requests for a read index, and the heartbeats that ask for an answer. */
static bool count_read_packets(uint32_t from, struct replica_packet *packet) {
    (void)from;
    struct raft_message message;
    struct bytes body = bytes_slice(buffer_bytes(&packet->head), 1, SIZE_MAX);
    if (packet->head.data[0] == PACKET_RAFT && packet->span_count == 0 &&
        raft_message_decode(body, NULL, &message, NULL, 0) == ERROR_NONE)
        read_packets += message.type == RAFT_READ ||
                        (message.type == RAFT_HEARTBEAT && message.as.heartbeat.heartbeat != 0);
    return false;
}

Test(reads, take_no_more_packets_than_a_quorum_needs) {
    enum { READS = 20, BEATS_MAX = 6 }; /* regular rounds that are due meanwhile */
    static const struct {
        uint32_t nodes;
        bool is_leader;
        const char *commands, *replies;
        uint32_t packets;
    } cases[] = {
        {3, true, "GET k\r\nGET k\r\n", "$-1\r\n$-1\r\n", 1},
        {3, false, "GET k\r\nGET k\r\n", "$-1\r\n$-1\r\n", 1},
        {5, false, "GET k\r\n", "$-1\r\n", 3},
        {3, true, "GET k\r\nSET a 1\r\nGET k\r\n", "$-1\r\n+OK\r\n$-1\r\n", 0},
        {3, false, "GET k\r\nSET a 1\r\n", "$-1\r\n+OK\r\n", 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct replica_box box;
        uint32_t leader = replica_box_begin(&box, cases[i].nodes);
        struct box_client *client =
            replica_box_client(&box, cases[i].is_leader ? leader : leader % 3 + 1);
        box.delays = count_read_packets;
        read_packets = 0;
        for (int read = 0; read < READS; read++) {
            box_client_send(&box, client, cases[i].commands);
            cr_assert(box_client_expect(&box, client, cases[i].replies), "row %zu", i);
        }
        uint32_t least = READS * cases[i].packets, most = least + BEATS_MAX * (cases[i].nodes - 1);
        cr_expect(read_packets >= least && read_packets <= most, "row %zu: %u", i, read_packets);
        box_client_close(&box, client);
        replica_box_clear(&box);
    }
}

Test(reads, send_few_heartbeats_to_a_follower_that_does_not_answer) {
    enum { READS = 1000 };
    struct replica_box box;
    uint32_t leader = replica_box_begin(&box, 3), silent = leader % 3 + 1;
    struct box_client *client = replica_box_client(&box, leader);
    box.cut[silent] = true;
    uint64_t before = replica_statistics(box.replicas[leader])->packets_out;
    for (int read = 0; read < READS; read++) {
        box_client_send(&box, client, "GET k\r\n");
        replica_box_run(&box, 10);
        cr_assert(box_client_expect(&box, client, "$-1\r\n"));
    }
    cr_expect_lt(replica_statistics(box.replicas[leader])->packets_out - before, READS * 3 / 2);
    box.cut[silent] = false;
    box.cut[silent % 3 + 1] = true;
    box_client_send(&box, client, "GET k\r\n");
    cr_expect(box_client_expect(&box, client, "$-1\r\n"), "it confirms reads again");
    box_client_close(&box, client);
    replica_box_clear(&box);
}

Test(reads, do_not_wait_long_for_the_write_behind_them) {
    struct replica_box box;
    struct box_client *client = replica_box_client(&box, replica_box_begin(&box, 3));
    box.starved[1] = box.starved[2] = box.starved[3] = true;
    box_client_send(&box, client, "GET k\r\nSET k 1\r\n");
    for (int step = 0; step < 50; step++)
        replica_box_run(&box, 100);
    cr_expect(bytes_equal(buffer_bytes(&client->replies), BYTES("$-1\r\n")));
    box_client_close(&box, client);
    replica_box_clear(&box);
}

Test(reads, run_at_once_on_the_only_voter) {
    struct replica_box box;
    struct box_client *client = replica_box_client(&box, replica_box_begin(&box, 1));
    box_client_send(&box, client, "GET k\r\n");
    cr_expect(bytes_equal(buffer_bytes(&client->session->output), BYTES("$-1\r\n")));
    box_client_close(&box, client);
    replica_box_clear(&box);
}
