/* When messages come: at which moment, and behind what. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/state/replica_internal.h"
#include "storages/core/structures/event_classes.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static uint32_t leader;
static struct box_client *publisher, *subscriber;

/* Three nodes: the publisher is a client of one follower, the subscriber of the other. */
static void begin(void) {
    leader = replica_box_begin(&box, 3);
    publisher = replica_box_client(&box, leader % 3 + 1);
    subscriber = replica_box_client(&box, (leader + 1) % 3 + 1);
    replica_box_run(&box, 1000 * 1000);
}

static void end(void) {
    box_client_close(&box, publisher);
    box_client_close(&box, subscriber);
    replica_box_clear(&box);
}

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

#define SUBSCRIBED "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
#define MESSAGE "$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n"

/* Longer than all disks take, far shorter than until the next heartbeat. */
enum { SOON_US = 3000 };

static void run_a_little(void) {
    for (int i = 0; i < 30; i++)
        replica_box_run(&box, SOON_US / 30);
}

Test(deliveries, an_idle_node_hears_at_once_what_its_clients_are_told, .init = begin, .fini = end) {
    exchange(subscriber, "SUBSCRIBE a\r\n", SUBSCRIBED);
    for (int i = 0; i < 20; i++) {
        replica_box_run(&box, 100 * 1000 + (uint64_t)i * 2500);
        box_client_send(&box, publisher, "PUBLISH a 1\r\n");
        run_a_little();
        cr_assert_gt(subscriber->replies.size, 0, "attempt %d", i);
        cr_expect(box_client_expect(&box, subscriber, "*3\r\n" MESSAGE));
        cr_expect(box_client_expect(&box, publisher, ":1\r\n"));
    }
}

static uint64_t packets_of_leader(void) {
    return replica_statistics(box.replicas[leader])->packets_out;
}

/* Until just behind a heartbeat: the next one is far. */
static void run_to_a_heartbeat(void) {
    replica_box_run(&box, 200 * 1000);
    uint64_t before = packets_of_leader();
    while (packets_of_leader() == before)
        replica_box_run(&box, SOON_US);
    replica_box_run(&box, SOON_US);
}

/* The least of some: nodes compare their states now and then. */
static uint64_t packets_for(const char *line) {
    uint64_t least = UINT64_MAX;
    for (int i = 0; i < 3; i++) {
        run_to_a_heartbeat();
        uint64_t before = packets_of_leader();
        box_client_send(&box, publisher, line);
        run_a_little();
        uint64_t packets = packets_of_leader() - before;
        if (packets < least) least = packets;
        cr_assert_gt(publisher->replies.size, 0, "%s", line);
        publisher->replies.size = 0;
    }
    return least;
}

/* What nobody hears is not told in a hurry. */
Test(deliveries, other_nodes_are_not_bothered, .init = begin, .fini = end) {
    exchange(subscriber, "SUBSCRIBE a\r\n", SUBSCRIBED);
    static const char *const lines[] = {"SET key value\r\n", "SPUBLISH b 1\r\n", "PUBLISH a 1\r\n"};
    uint64_t packets[COUNT_OF(lines)];
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        packets[i] = packets_for(lines[i]);
    cr_expect_eq(packets[0], packets[1]);
    cr_expect_eq(packets[0] + 1, packets[2]);
}

/* Not amid the replies of a group, whether they are its own client's or not. */
Test(deliveries, messages_leave_behind_the_whole_reply_of_exec, .init = begin, .fini = end) {
    exchange(subscriber, "SUBSCRIBE a\r\n", SUBSCRIBED);
    publisher->session->protocol = 3;
    exchange(publisher, "SUBSCRIBE a\r\n", ">3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    exchange(publisher, "PUBLISH a 1\r\nSTRLEN none\r\nPUBLISH b 1\r\n",
             ":2\r\n>3\r\n" MESSAGE ":0\r\n:0\r\n");
    exchange(publisher, "MULTI\r\nPUBLISH a 1\r\nSET k v\r\nPUBLISH a 1\r\nEXEC\r\nSTRLEN none\r\n",
             "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:2\r\n+OK\r\n:2\r\n"
             ">3\r\n" MESSAGE ">3\r\n" MESSAGE ":0\r\n");
    cr_expect(
        box_client_expect(&box, subscriber, "*3\r\n" MESSAGE "*3\r\n" MESSAGE "*3\r\n" MESSAGE));
}

/* Who listens to sharded channels only is a subscriber as well, and planned as one. */
Test(deliveries, a_sharded_subscriber_may_send_little, .init = begin, .fini = end) {
    static const char refused[] =
        "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
        "are allowed in this context\r\n";
    exchange(subscriber, "MULTI\r\nSSUBSCRIBE a\r\nEXEC\r\nGET k\r\n",
             "+OK\r\n+QUEUED\r\n*1\r\n-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client\r\n"
             "$-1\r\n");
    exchange(subscriber, "SSUBSCRIBE a\r\n", "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
    exchange(subscriber, "GET k\r\n", refused);
    exchange(publisher, "SPUBLISH a 1\r\n", ":1\r\n");
    exchange(subscriber, "", "*3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$1\r\n1\r\n");
    exchange(subscriber, "SUNSUBSCRIBE\r\nGET k\r\n",
             "*3\r\n$12\r\nsunsubscribe\r\n$1\r\na\r\n:0\r\n$-1\r\n");
}

#define EVENT(size, event, key)                                                                    \
    "*4\r\n$8\r\npmessage\r\n$6\r\n__key*\r\n$" size "\r\n__keyevent@0__:" event "\r\n" key "\r\n"
#define LISTENING "*3\r\n$10\r\npsubscribe\r\n$6\r\n__key*\r\n:1\r\n"

/* An idle node hears of an expired key when it is removed, not with the next heartbeat. Of a read
 * only the node knows that read. */
Test(deliveries, keyspace_events_come_to_every_node, .init = begin, .fini = end) {
    char setting[64];
    int64_t classes;
    cr_assert(event_classes_parse(BYTES("EA$m"), &classes));
    snprintf(setting, sizeof(setting), "RAFT SET notify-keyspace-events %d\r\n", (int)classes);
    exchange(publisher, setting, "+OK\r\n");
    exchange(subscriber, "PSUBSCRIBE __key*\r\n", LISTENING);
    struct box_client *other = replica_box_client(&box, publisher->node);
    exchange(other, "PSUBSCRIBE __key*\r\n", LISTENING);
    exchange(publisher, "SET k v PX 300\r\nGET none\r\n", "+OK\r\n$-1\r\n");
    cr_expect(box_client_expect(&box, subscriber,
                                EVENT("18", "set", "$1\r\nk") EVENT("21", "expire", "$1\r\nk")));
    cr_expect(box_client_expect(&box, other,
                                EVENT("18", "set", "$1\r\nk") EVENT("21", "expire", "$1\r\nk")
                                    EVENT("22", "keymiss", "$4\r\nnone")));
    cr_expect(box_client_expect(&box, subscriber, EVENT("22", "expired", "$1\r\nk")));
    cr_expect(box_client_expect(&box, other, EVENT("22", "expired", "$1\r\nk")));
    box_client_close(&box, other);
    /* The setting is part of the state, also of a node that begins with a snapshot. */
    uint32_t node = subscriber->node;
    cr_assert(replica_box_snapshot(&box, node));
    box_client_close(&box, subscriber);
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    subscriber = replica_box_client(&box, node);
    exchange(subscriber, "PSUBSCRIBE __key*\r\n", LISTENING);
    exchange(publisher, "DEL k\r\nINCR k\r\n", ":0\r\n:1\r\n");
    cr_expect(box_client_expect(&box, subscriber, EVENT("21", "incrby", "$1\r\nk")));
}
