/* Commands that may write, sent where they do not: they need no entry of the log. */
#include <criterion/criterion.h>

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
