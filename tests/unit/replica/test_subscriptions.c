/* Who subscribes and publishes while a node reads its log. */
#include <criterion/criterion.h>
#include <string.h>

#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static struct box_client *first, *second;

static void be_alone(struct replica_config *config) {
    config->is_alone = true;
}

/* Node 1 starts again, and its disk has not answered yet. */
static void begin(uint32_t count) {
    replica_box_init(&box, count);
    if (count == 1) box.configure = be_alone;
    replica_box_start(&box);
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    cr_assert_eq(replica_state(box.replicas[1]), REPLICA_RECOVERING);
    first = replica_box_client(&box, 1);
    second = replica_box_client(&box, 1);
}

static void end(void) {
    box_client_close(&box, first);
    box_client_close(&box, second);
    replica_box_clear(&box);
}

/* What stands there at once. */
static void expect_now(struct box_client *client, const char *request, const char *expected) {
    struct buffer *output = &client->session->output;
    box_client_send(&box, client, request);
    cr_expect(bytes_equal(buffer_bytes(output), bytes_of_text(expected)), "%s: %.*s", request,
              (int)output->size, output->data);
    output->size = 0;
}

#define SUBSCRIBED(what, name, count) "*3\r\n$" what "\r\n$1\r\n" name "\r\n:" count "\r\n"
#define LOADING "-LOADING Hamok is loading its log from the disk\r\n"
#define NOT_NOW                                                                                    \
    "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "  \
    "allowed in this context\r\n"

/* As redis-server 7.0.15 answers while it loads, but for its own words for LOADING. */
Test(subscriptions, a_node_that_is_alone_answers_while_it_reads_its_log, .fini = end) {
    static const char *const dialogue[][2] = {
        {"GET a\r\n", LOADING},
        {"SUBSCRIBE a b\r\n",
         SUBSCRIBED("9\r\nsubscribe", "a", "1") SUBSCRIBED("9\r\nsubscribe", "b", "2")},
        {"GET a\r\n", NOT_NOW},
        {"PSUBSCRIBE a*\r\n", "*3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n"},
        {"UNSUBSCRIBE b\r\n", SUBSCRIBED("11\r\nunsubscribe", "b", "2")},
    };
    begin(1);
    for (size_t i = 0; i < COUNT_OF(dialogue); i++)
        expect_now(first, dialogue[i][0], dialogue[i][1]);
    expect_now(second, "PUBLISH a 1\r\nPUBLISH b 1\r\nPUBSUB CHANNELS\r\nPUBSUB NUMPAT\r\n",
               ":2\r\n:0\r\n*1\r\n$1\r\na\r\n:1\r\n");
    expect_now(first, "",
               "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n"
               "*4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$1\r\na\r\n$1\r\n1\r\n");
    expect_now(second, "MULTI\r\nGET a\r\nEXEC\r\n",
               "+OK\r\n" LOADING
               "-EXECABORT Transaction discarded because of previous errors.\r\n");
    expect_now(
        second, "MULTI\r\nPUBLISH b 1\r\nSUBSCRIBE b\r\nPUBLISH b 2\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:0\r\n" SUBSCRIBED(
            "9\r\nsubscribe", "b", "1") ":1\r\n*3\r\n$7\r\nmessage\r\n$1\r\nb\r\n$1\r\n2\r\n");
}

/* What was confirmed holds when the log is there, and no message is doubled or missed. */
Test(subscriptions, they_go_on_when_the_log_is_read, .fini = end) {
    begin(1);
    struct box_client *gone = replica_box_client(&box, 1);
    expect_now(first, "SUBSCRIBE a\r\n", SUBSCRIBED("9\r\nsubscribe", "a", "1"));
    expect_now(first, "PSUBSCRIBE b*\r\n", "*3\r\n$10\r\npsubscribe\r\n$2\r\nb*\r\n:2\r\n");
    expect_now(gone, "SUBSCRIBE a\r\n", SUBSCRIBED("9\r\nsubscribe", "a", "1"));
    expect_now(second, "PUBLISH a 1\r\n", ":2\r\n");
    box_client_close(&box, gone);
    expect_now(second, "PUBLISH a 2\r\n", ":1\r\n");
    cr_assert(replica_box_settle(&box));
    box_client_send(&box, second, "PUBLISH a 3\r\nPUBLISH bb 4\r\nPUBSUB NUMSUB a\r\n");
    cr_expect(box_client_expect(&box, second, ":1\r\n:1\r\n*2\r\n$1\r\na\r\n:1\r\n"));
    cr_expect(box_client_expect(&box, first,
                                "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n"
                                "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n2\r\n"
                                "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n3\r\n"
                                "*4\r\n$8\r\npmessage\r\n$2\r\nb*\r\n$2\r\nbb\r\n$1\r\n4\r\n"));
    box_client_send(&box, first, "UNSUBSCRIBE\r\n");
    cr_expect(box_client_expect(&box, first, SUBSCRIBED("11\r\nunsubscribe", "a", "1")));
}

/* Others would have to count and reach a subscriber as soon as it is confirmed: that comes when the
 * node serves, however long its log is. What is published here reaches nobody yet. */
Test(subscriptions, a_member_confirms_when_it_serves, .fini = end) {
    begin(3);
    expect_now(first, "SUBSCRIBE a\r\n", "");
    expect_now(second, "PUBLISH a 1\r\nPUBSUB CHANNELS\r\n", LOADING LOADING);
    box.now_us += 60 * 1000 * 1000;
    box.wall_ms += 60 * 1000;
    cr_expect(box_client_expect(&box, first, SUBSCRIBED("9\r\nsubscribe", "a", "1")));
    cr_expect_eq(first->session->ending, SESSION_STAYS);
    box_client_send(&box, second, "PUBLISH a 1\r\n");
    cr_expect(box_client_expect(&box, second, ":1\r\n"));
}

/* --- on a running cluster --------------------------------------------------------------------- */

static void begin_running(void) {
    replica_box_begin(&box, 3);
    first = replica_box_client(&box, 1);
    second = replica_box_client(&box, 2);
}

static void expect_reply(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

Test(subscriptions, end_on_all_nodes_with_reset) {
    begin_running();
    cr_expect_not(replica_session_unsubscribe(box.replicas[1], first->session));
    expect_reply(first, "SUBSCRIBE a\r\n", SUBSCRIBED("9\r\nsubscribe", "a", "1"));
    cr_expect(replica_session_unsubscribe(box.replicas[1], first->session));
    expect_reply(first, "EXISTS a\r\n", ":0\r\n");
    expect_reply(second, "PUBLISH a text\r\n", ":0\r\n");
    end();
}

Test(subscriptions, are_confirmed_in_a_transaction_without_replies) {
    begin_running();
    first->session->reply_mode = SESSION_REPLY_OFF;
    expect_reply(first, "MULTI\r\nINCR n\r\nSSUBSCRIBE b\r\nSUBSCRIBE a\r\nEXEC\r\n",
                 SUBSCRIBED("9\r\nsubscribe", "a", "1"));
    expect_reply(second, "PUBLISH a text\r\nGET n\r\n", ":1\r\n$1\r\n1\r\n");
    end();
}
