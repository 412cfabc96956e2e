/* test_gateway_own_messages.c: a RESP3 subscriber on the standalone port gets a message that it has
 * caused directly after the reply of that command, whatever else it has pipelined. */
#include <criterion/criterion.h>

#include "src/replica/gateway/gateway.h"
#include "storages/core/structures/event_classes.h"
#include "tests/unit/shards/gateway_fixture.h"

#define SMESSAGE(channel, text) " >3 $8 smessage $1 " channel " $1 " text
#define PMESSAGE(text) " >4 $8 pmessage $2 p* $1 p $1 " text
#define EVENT(key) " >4 $8 pmessage $1 * $18 __keyevent@0__:set $1 " key
/* The node answers these itself, and queues the replies. */
#define LOCAL "MULTI\r\nDISCARD\r\n"
#define LOCAL_REPLIES " +OK +OK"

static struct client *subscriber(const char *command) {
    struct client *client = connect_to(A, true);
    client->box->session->protocol = 3;
    cr_assert_eq(ask(client, command)[0], '>');
    return client;
}

static const char *pipeline(struct client *client, const char *commands) {
    send_text(client, commands);
    return after(200 * MS, client);
}

static void expect_order_on_each_shard(bool orders_by_slot) {
    begin(3);
    struct client *client = subscriber("SSUBSCRIBE a b c\r\n");
    replica_set_gateway_config(replica_of(client),
                               (struct gateway_config){.orders_by_slot = orders_by_slot});
    EXPECT(pipeline(client, "SPUBLISH a 1\r\n" LOCAL), ":1" SMESSAGE("a", "1") LOCAL_REPLIES);
    EXPECT(pipeline(client, "GET b\r\nSPUBLISH b 1\r\nGET b\r\nSPUBLISH b 2\r\n" LOCAL),
           "_ :1" SMESSAGE("b", "1") " _ :1" SMESSAGE("b", "2") LOCAL_REPLIES);
    EXPECT(pipeline(client, "SPUBLISH c 1\r\nSPUBLISH a 2\r\nSPUBLISH b 3\r\nSPUBLISH c 4\r\n"),
           ":1" SMESSAGE("c", "1") " :1" SMESSAGE("a", "2") " :1" SMESSAGE("b", "3") " :1" SMESSAGE(
               "c", "4"));
    EXPECT(pipeline(client, "MULTI\r\nSPUBLISH b 1\r\nGET b\r\nEXEC\r\nGET b\r\n"),
           "+OK +QUEUED +QUEUED *2 :1 _" SMESSAGE("b", "1") " _");
    EXPECT(pipeline(client, "EVAL \"return redis.call('spublish', KEYS[1], 1)\" 1 b\r\nGET b\r\n"),
           ":1" SMESSAGE("b", "1") " _");
}

TestSuite(own_messages, .fini = end, .timeout = 120);

Test(own_messages, follow_spublish_in_connection_order) {
    expect_order_on_each_shard(false);
}

Test(own_messages, follow_spublish_in_slot_order) {
    expect_order_on_each_shard(true);
}

Test(own_messages, follow_spublish_before_the_group_has_met_another) {
    shard_box_begin(&box, 1, 1);
    shard_box_run(&box, SECOND);
    struct client *client = subscriber("SSUBSCRIBE a\r\n");
    EXPECT(pipeline(client, "GET a\r\nSPUBLISH a 1\r\nGET a\r\nSPUBLISH a 2\r\n" LOCAL),
           "_ :1" SMESSAGE("a", "1") " _ :1" SMESSAGE("a", "2") LOCAL_REPLIES);
    EXPECT(pipeline(subscriber("PSUBSCRIBE p*\r\n"), "SPUBLISH a 3\r\nPUBLISH p 1\r\n" LOCAL),
           ":1 :1" PMESSAGE("1") LOCAL_REPLIES);
}

Test(own_messages, follow_publish) {
    begin(3);
    struct client *client = subscriber("PSUBSCRIBE p*\r\n");
    EXPECT(pipeline(client, "GET b\r\nPUBLISH p 1\r\n" LOCAL "PUBLISH p 2\r\nGET b\r\n"),
           "_ :1" PMESSAGE("1") LOCAL_REPLIES " :1" PMESSAGE("2") " _");
    EXPECT(pipeline(client, "MULTI\r\nPUBLISH p 1\r\nEXEC\r\nGET b\r\n"),
           "+OK +QUEUED *1 :1" PMESSAGE("1") " _");
}

Test(own_messages, follow_a_write_on_another_shard) {
    begin(3);
    set_setting(A, "notify-keyspace-events", EVENTS_BY_NAME | EVENT_STRING);
    struct client *client = subscriber("PSUBSCRIBE *\r\n");
    EXPECT(pipeline(client, "SET b 1\r\nGET b\r\nSET b 2\r\n" LOCAL),
           "+OK" EVENT("b") " $1 1 +OK" EVENT("b") LOCAL_REPLIES);
}
