/* test_gateway_ordering.c: a subscription applies to the commands that its node receives after it,
 * and delays no others. */
#include <criterion/criterion.h>

#include "storages/core/structures/event_classes.h"
#include "tests/unit/shards/gateway_fixture.h"

#define SUBSCRIBED(channel, count) "*3 $10 ssubscribe $1 " channel " :" count
#define SMESSAGE(channel) "*3 $8 smessage $1 " channel " $1 m"
#define ALL_SUBSCRIBED "*3 $10 psubscribe $1 * :1"
#define EVENT(key) "*4 $8 pmessage $1 * $18 __keyevent@0__:set $1 " key
#define SCRIPT_ON(key) "EVAL return(7) 1 " key "\r\n"

static struct client *reader, *writer;

static void begin_with_clients(uint32_t nodes) {
    begin(nodes);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    reader = connect_to(A, true);
    writer = connect_to(A, true);
    EXPECT(ask(writer, "MSET a 0 b 0 c 0\r\n"), "+OK"); /* It opens the origins. */
    shard_box_run(&box, 11 * SECOND);                   /* The backlog of events expires. */
    EXPECT(ask(writer, "MSET a 0 b 0 c 0\r\n"), "+OK");
}

TestSuite(ordering, .fini = end);

Test(ordering, holds_through_a_failover_of_the_channels_shard) {
    begin_with_clients(3);
    replica_box_kill(&box.groups[B], shard_box_leader(&box, B));
    send_text(reader, "SSUBSCRIBE b\r\n");
    EXPECT(ask(writer, "SPUBLISH b m\r\n"), ":1");
    EXPECT(next(reader), SUBSCRIBED("b", "1") " " SMESSAGE("b"));
}

Test(ordering, holds_if_the_slot_has_moved) {
    begin_with_clients(1);
    separate(A, B);
    separate(A, C);
    move(B, C, "b");
    send_text(reader, "SSUBSCRIBE b\r\n");
    send_text(writer, "SPUBLISH b m\r\n");
    heal();
    EXPECT(next(writer), ":1");
    EXPECT(next(reader), SUBSCRIBED("b", "1") " " SMESSAGE("b"));
}

Test(ordering, holds_between_the_two_kinds_of_port) {
    begin_with_clients(3);
    struct client *cluster = connect_to(A, false);
    send_text(reader, "SSUBSCRIBE a\r\n");
    EXPECT(ask(cluster, "SPUBLISH a m\r\n"), ":1");
    EXPECT(next(reader), SUBSCRIBED("a", "1") " " SMESSAGE("a"));
    send_text(cluster, "SSUBSCRIBE a\r\n");
    EXPECT(ask(writer, "SPUBLISH a m\r\n"), ":2");
}

Test(ordering, a_script_waits_for_a_subscription_in_the_own_log) {
    begin_with_clients(3);
    box.groups[A].starved[reader->box->node] = true;
    send_text(reader, "SUBSCRIBE x\r\n");
    send_text(writer, "SET b 1\r\n" SCRIPT_ON("b"));
    EXPECT(after(50 * MS, writer), "+OK");
    box.groups[A].starved[reader->box->node] = false;
    EXPECT(next(writer), ":7");
}

Test(ordering, a_script_waits_for_a_subscription_in_a_transaction) {
    begin_with_clients(3);
    EXPECT(ask(reader, "EXEC\r\nMULTI\r\nSUBSCRIBE x\r\n"), "-ERR EXEC without MULTI +OK +QUEUED");
    box.groups[A].starved[reader->box->node] = true;
    send_text(reader, "EXEC\r\n");
    send_text(writer, SCRIPT_ON("b"));
    EXPECT(after(50 * MS, writer), "");
    box.groups[A].starved[reader->box->node] = false;
    EXPECT(next(writer), ":7");
}

Test(ordering, a_clients_own_commands_keep_their_order) {
    begin_with_clients(1);
    reader->box->session->protocol = 3;
    send_text(reader,
              "SET c 1\r\nSPUBLISH b m\r\nSSUBSCRIBE b\r\nSSUBSCRIBE b\r\nSUNSUBSCRIBE b\r\n"
              "PUBLISH x m\r\nSPUBLISH b m\r\n");
    EXPECT(after(100 * MS, reader), "+OK :0 >3 $10 ssubscribe $1 b :1 >3 $10 ssubscribe $1 b :1 "
                                    ">3 $12 sunsubscribe $1 b :0 :0 :0");
}

Test(ordering, a_channel_of_a_shard_that_is_down_delays_no_other_slot) {
    begin_with_clients(1);
    box.is_cut[B] = true;
    send_text(reader, "SSUBSCRIBE b\r\nSSUBSCRIBE c\r\n");
    send_text(writer, "SET c 1\r\nSPUBLISH a m\r\n" SCRIPT_ON("a") "PUBLISH b m\r\n");
    EXPECT(after(20 * MS, writer), "+OK :0 :7");
    /* PUBLISH has run, and only its reply waits for that shard's count. */
    cr_expect_eq(replica_statistics(shard_box_replica(&box, A))->publish_relayed, 1);
    EXPECT(next(reader), "-CLUSTERDOWN the shard of this key does not answer: this attempt was not "
                         "executed " SUBSCRIBED("c", "1"));
    cr_expect_eq(sharded_channels(C), 1);
}

Test(ordering, unparsed_input_delays_commands_only_until_its_shard_is_unreachable) {
    begin_with_clients(1);
    box.is_cut[B] = true;
    send_text(reader, "SSUBSCRIBE b\r\nPING\r\n");
    send_text(writer, "SET c 1\r\n");
    EXPECT(after(500 * MS, writer), "+OK");
    send_text(connect_to(A, true), "SSUBSCRIBE b\r\nPING\r\n");
    send_text(writer, "SET c 1\r\n");
    EXPECT(after(20 * MS, writer), "+OK");
}

Test(ordering, events_of_all_shards_arrive_although_one_is_down_for_a_while) {
    begin_with_clients(1);
    struct client *other = connect_to(A, true);
    separate(A, B);
    shard_box_run(&box, 500 * MS);
    send_text(reader, "PSUBSCRIBE *\r\n");
    send_text(writer, "GET c\r\nSET c 1\r\n");
    send_text(other, "SET b 1\r\n");
    EXPECT(after(20 * MS, writer), "$1 0");
    EXPECT(after(700 * MS, writer), "+OK");
    EXPECT(after(0, reader), ALL_SUBSCRIBED " " EVENT("c"));
    heal();
    EXPECT(next(other), "+OK");
    EXPECT(next(reader), EVENT("b"));
}

Test(ordering, a_subscriber_that_leaves_delays_nothing) {
    begin_with_clients(1);
    box.is_cut[C] = true;
    send_text(reader, "SSUBSCRIBE b c\r\nPING\r\n");
    send_text(writer, "SPUBLISH b m\r\n");
    EXPECT(after(20 * MS, writer), "");
    leave(reader);
    cr_expect_str_not_empty(after(20 * MS, writer));
}

Test(ordering, later_subscriptions_do_not_prolong_a_wait) {
    begin_with_clients(3);
    send_text(reader, "SSUBSCRIBE b\r\n");
    send_text(writer, "SPUBLISH b m\r\n");
    box.is_cut[C] = true;
    shard_box_run(&box, 1);
    send_text(connect_to(A, true), "SSUBSCRIBE {b}later c\r\n");
    EXPECT(after(50 * MS, writer), ":1");
}

Test(ordering, a_subscription_still_delays_after_older_ones_have_taken_effect) {
    begin_with_clients(1);
    box.is_cut[C] = true;
    send_text(reader, "SSUBSCRIBE b\r\n");
    send_text(connect_to(A, true), "SSUBSCRIBE b\r\n");
    send_text(connect_to(A, true), "SSUBSCRIBE b c\r\n");
    send_text(writer, "SPUBLISH b m\r\n");
    EXPECT(after(20 * MS, writer), "");
    EXPECT(after(0, reader), SUBSCRIBED("b", "1"));
    box.is_cut[C] = false;
    EXPECT(next(writer), ":3");
}

Test(ordering, a_message_waits_for_an_earlier_write_to_another_shard) {
    static const char *const messages[] = {"PUBLISH x m\r\n", "SPUBLISH c m\r\n"};
    static const struct {
        uint32_t group;
        const char *write;
    } cases[] = {{A, "SET a 1\r\n"}, {B, "SET b 1\r\n"}};
    begin_with_clients(3);
    for (size_t i = 0; i < COUNT_OF(cases) * COUNT_OF(messages); i++) {
        bool *starved = box.groups[cases[i / 2].group].starved;
        starved[1] = starved[2] = starved[3] = true;
        send_text(writer, cases[i / 2].write);
        send_text(reader, messages[i % 2]);
        EXPECT(after(50 * MS, reader), "");
        starved[1] = starved[2] = starved[3] = false;
        EXPECT(next(reader), ":0");
        EXPECT(next(writer), "+OK");
    }
}

Test(ordering, a_write_to_a_shard_that_is_down_delays_messages_only_briefly) {
    begin_with_clients(1);
    box.is_cut[B] = true;
    send_text(writer, "SET b 1\r\n");
    send_text(reader, "SPUBLISH c m\r\n");
    EXPECT(after(500 * MS, reader), ":0");
    send_text(reader, "SPUBLISH c m\r\n");
    EXPECT(after(20 * MS, reader), ":0");
}
