/* test_gateway_listeners.c: sharded channels, keyspace events and client-side caches of standalone
 * clients, while slots move and shards fail. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/gateway/gateway.h"
#include "src/replica/remote/protocol.h"
#include "src/replica/session/tracking.h"
#include "storages/core/structures/event_classes.h"
#include "storages/core/subscribers/forwarding.h"
#include "tests/unit/shards/gateway_fixture.h"

/* --- sharded channels ------------------------------------------------------------------------- */

#define SUBSCRIBED(channel, count) "*3 $10 ssubscribe $1 " channel " :" count
#define UNSUBSCRIBED(channel, count) "*3 $12 sunsubscribe $1 " channel " :" count
#define SMESSAGE(channel, text) "*3 $8 smessage $1 " channel " $1 " text

Test(sharded, confirms_counts_and_ends_subscriptions) {
    begin(1);
    struct client *client = connect_to(A, true), *other = connect_to(C, true);
    EXPECT(ask(client, "SSUBSCRIBE a b b c\r\nGET a\r\n"),
           SUBSCRIBED("a", "1") " " SUBSCRIBED("b", "2") " " SUBSCRIBED("b", "2") " " SUBSCRIBED(
               "c", "3") " -ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING "
                         "/ QUIT / RESET are allowed in this context");
    EXPECT(ask(other, "PUBSUB SHARDNUMSUB b x a\r\n"), "*6 $1 b :1 $1 x :0 $1 a :1");
    EXPECT(ask(other, "PUBSUB SHARDCHANNELS [ab]\r\n"), "*2 $1 a $1 b");
    EXPECT(ask(other, "SPUBLISH b 1\r\n"), ":1");
    EXPECT(next(client), SMESSAGE("b", "1"));
    EXPECT(ask(client, "SUNSUBSCRIBE b x\r\n"), UNSUBSCRIBED("b", "2") " " UNSUBSCRIBED("x", "2"));
    EXPECT(ask(other, "SPUBLISH b 2\r\n"), ":0");
    EXPECT(ask(client, "SUNSUBSCRIBE\r\n"), UNSUBSCRIBED("a", "1") " " UNSUBSCRIBED("c", "0"));
    EXPECT(ask(client, "SUNSUBSCRIBE\r\n"), "*3 $12 sunsubscribe $-1 :0");
    EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "1"));
    box_client_close(&box.groups[A], client->box);
    client->box = NULL;
    AWAIT(sharded_channels(B) == 0);
    end();
}

Test(sharded, makes_up_for_messages_that_precede_the_new_subscription) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "1"));
    separate(A, B);
    EXPECT(call(B, "SPUBLISH", "b", "1"), ":1");
    move(B, C, "b");
    EXPECT(call(C, "SPUBLISH", "b", "2"), ":0");
    EXPECT(call(C, "SPUBLISH", "{b}other", "x"), ":0");
    heal();
    AWAIT(sharded_channels(C) == 1);
    EXPECT(call(C, "SPUBLISH", "b", "3"), ":1");
    EXPECT(after(SECOND, client), SMESSAGE("b", "1") " " SMESSAGE("b", "2") " " SMESSAGE("b", "3"));
    cr_expect(!is_ending(client));
    end();
}

Test(sharded, disconnects_a_subscriber_whose_slot_has_moved_twice) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "1"));
    separate(A, B);
    move(B, C, "b");
    EXPECT(call(C, "SPUBLISH", "b", "1"), ":0");
    move(C, B, "b");
    heal();
    AWAIT(is_ending(client));
    end();
}

Test(sharded, keeps_a_subscription_from_before_cluster_mode) {
    shard_box_begin(&box, 2, 1);
    struct client *client = connect_to(A, false);
    EXPECT(ask(client, "SSUBSCRIBE b\r\nSSUBSCRIBE c\r\n"),
           SUBSCRIBED("b", "1") " " SUBSCRIBED("c", "2"));
    client->box->session->is_standalone = true;
    shard_box_meet_all(&box);
    EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "2"));
    EXPECT(call(A, "SPUBLISH", "b", "1"), ":1");
    move(A, B, "b");
    (void)call(B, "SPUBLISH", "b", "2");
    EXPECT(after(SECOND, client), SMESSAGE("b", "1") " " SMESSAGE("b", "2"));
    EXPECT(ask(client, "SUNSUBSCRIBE c\r\n"), UNSUBSCRIBED("c", "1"));
    AWAIT(sharded_channels(A) == 0);
    end();
}

Test(sharded, delivers_once_and_in_order_through_moves_failovers_and_a_bad_network) {
    enum { MESSAGES = 240 };
    begin(3);
    struct client *client = connect_to(A, true), *writer = connect_to(A, true);
    EXPECT(ask(client, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "1"));
    box.lost_percent = box.repeated_percent = 10;
    struct buffer expected = {0};
    uint16_t slot = key_slot(BYTES("b"));
    for (uint32_t number = 0; number < MESSAGES; number++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "SPUBLISH b %03u\r\n", number);
        send_text(writer, text);
        buffer_append_format(&expected, " *3 $8 smessage $1 b $3 %03u", number);
        shard_box_run(&box, 10 * MS);
        if (number == 20) replica_box_kill(&box.groups[B], shard_box_leader(&box, B));
        if (number == 120)
            EXPECT(shard_box_start_job(&box, B, C, (struct slot_range){slot, slot}), "+OK");
    }
    buffer_append_byte(&expected, '\0');
    AWAIT(writer->box->session->queue.count == 0);
    box.lost_percent = box.repeated_percent = 0;
    EXPECT(after(2 * SECOND, client), expected.data + 1);
    cr_expect_eq(sharded_channels(C), 1);
    buffer_clear(&expected);
    end();
}

Test(sharded, a_shard_that_is_down_refuses_and_ends_only_its_subscribers) {
    begin(1);
    struct client *old = connect_to(A, true), *other = connect_to(A, true);
    EXPECT(ask(old, "SSUBSCRIBE b\r\n"), SUBSCRIBED("b", "1"));
    box.is_cut[B] = true;
    EXPECT(ask(other, "SSUBSCRIBE c b\r\n"),
           "-CLUSTERDOWN the shard of this key does not answer: this attempt was not executed");
    EXPECT(ask(other, "SSUBSCRIBE a\r\n"), SUBSCRIBED("a", "1"));
    AWAIT(is_ending(old));
    box.is_cut[B] = false;
    shard_box_run(&box, 2 * SECOND);
    cr_expect(!is_ending(other));
    cr_expect_eq(sharded_channels(B) + sharded_channels(C), 0);
    end();
}

/* --- keyspace events -------------------------------------------------------------------------- */

#define EVENT(key) "*4 $8 pmessage $1 * $18 __keyevent@0__:set $1 " key

static void enable_events(void) {
    char classes[24];
    (void)snprintf(classes, sizeof(classes), "%d", EVENTS_BY_NAME | EVENT_STRING);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("notify-keyspace-events"),
                          bytes_of_text(classes)),
           "+OK");
}

static struct client *subscribe_to_all(uint32_t group, bool is_standalone) {
    struct client *client = connect_to(group, is_standalone);
    EXPECT(ask(client, "PSUBSCRIBE *\r\n"), "*3 $10 psubscribe $1 * :1");
    return client;
}

Test(events, names_that_may_match) {
    static const struct {
        const char *name;
        enum topic_kind kind;
        bool matches;
    } cases[] = {
        {"__keyspace@0__:k", TOPIC_CHANNEL, true}, {"__subkeyevent@1__:hset", TOPIC_CHANNEL, true},
        {"__key", TOPIC_CHANNEL, false},           {"*", TOPIC_CHANNEL, false},
        {"__keyevent@0__:*", TOPIC_PATTERN, true}, {"*:expired", TOPIC_PATTERN, true},
        {"__key*__:*", TOPIC_PATTERN, true},       {"\\__key*", TOPIC_PATTERN, true},
        {"news.*", TOPIC_PATTERN, false},          {"__keyspace@0__:k", TOPIC_SHARDED, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(topic_may_match_events(cases[i].kind, bytes_of_text(cases[i].name)),
                     cases[i].matches, "%s", cases[i].name);
}

Test(events, cover_all_shards_once_and_leave_cluster_clients_alone) {
    begin(3);
    enable_events();
    struct client *client = subscribe_to_all(A, true), *cluster = subscribe_to_all(A, false);
    (void)call(A, "SET", "a", "1");
    (void)call(B, "SET", "b", "1");
    EXPECT(after(20 * MS, client), EVENT("a") " " EVENT("b"));
    EXPECT(after(0, cluster), EVENT("a"));
    EXPECT(call(B, "PUBLISH", "p", "1"), ":0");
    EXPECT(after(SECOND, client), "*4 $8 pmessage $1 * $1 p $1 1");

    separate(A, C);
    (void)call(C, "SET", "c", "1");
    shard_box_run(&box, 100 * MS);
    replica_box_kill(&box.groups[C], shard_box_leader(&box, C));
    heal();
    EXPECT(after(3 * SECOND, client), EVENT("c"));
    cr_expect(!is_ending(client));
    end();
}

Test(events, a_tap_is_in_snapshots_and_ends_with_its_last_client) {
    begin(1);
    enable_events();
    struct client *client = subscribe_to_all(A, true);
    cr_assert(replica_box_snapshot(&box.groups[B], 1));
    replica_box_kill(&box.groups[B], 1);
    replica_box_boot(&box.groups[B], 1);
    cr_assert(replica_box_settle(&box.groups[B]));
    (void)call(B, "SET", "b", "1");
    EXPECT(next(client), EVENT("b"));
    (void)ask(client, "PUNSUBSCRIBE\r\n");
    shard_box_run(&box, 25 * SECOND);
    AWAIT(replica_gateway_figures(shard_box_replica(&box, B)).remote_origins == 0);
    end();
}

Test(events, cover_a_shard_that_the_subscribers_node_learns_of_late) {
    shard_box_begin(&box, 3, 1);
    struct client *client = subscribe_to_all(B, true);
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    enable_events();
    shard_box_run(&box, 500 * MS);
    box.is_cut[B] = true;
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    shard_box_run(&box, 100 * MS);
    move(A, C, "c");
    (void)call(C, "SET", "c", "1");
    (void)call(A, "SET", "a", "1");
    box.is_cut[B] = false;
    EXPECT(after(3 * SECOND, client), EVENT("a") " " EVENT("c"));
    end();
}

Test(events, a_shard_that_is_down_ends_subscribers_and_delays_only_the_next_one) {
    begin(1);
    enable_events();
    box.is_cut[C] = true;
    struct client *first = subscribe_to_all(A, true), *second = connect_to(A, true);
    send_text(second, "SUBSCRIBE __keyevent@0__:set\r\n");
    EXPECT(after(20 * MS, second), "*3 $9 subscribe $18 __keyevent@0__:set :1");
    struct client *plain = connect_to(A, true);
    (void)ask(plain, "SUBSCRIBE news\r\n");
    box.is_cut[B] = true;
    shard_box_run(&box, 5 * SECOND);
    cr_expect(!is_ending(first));
    AWAIT(is_ending(first) && is_ending(second));
    cr_expect(!is_ending(plain));
    end();
}

/* --- caches ----------------------------------------------------------------------------------- */

#define INVALID(key) ">2 $10 invalidate *1 $1 " key
#define ALL_INVALID ">2 $10 invalidate _"

/* The server's CLIENT TRACKING waits for the taps. Here a first read asks for them. */
static struct client *track(uint32_t group, uint8_t flags) {
    struct client *client = connect_to(group, true);
    client->box->session->protocol = 3;
    session_track(replica_of(client), client->box->session,
                  &(struct tracking_wish){.flags = flags});
    (void)ask(client, "GET {a}first\r\n");
    (void)after(500 * MS, client);
    return client;
}

Test(caches, invalidates_what_was_read_on_any_shard_once) {
    static const char *const reads[] = {"GET %s\r\n", "MGET x %s\r\n",
                                        "MULTI\r\nTTL %s\r\nEXEC\r\n",
                                        "EVAL_RO \"return redis.call('get',KEYS[1])\" 1 %s\r\n"};
    begin(3);
    struct client *client = track(A, 0);
    for (size_t i = 0; i < 2 * COUNT_OF(reads); i++) {
        const char *key = i % 2 == 0 ? "a" : "b";
        char text[80];
        (void)snprintf(text, sizeof(text), reads[i / 2], key);
        cr_expect_null(strstr(ask(client, text), "invalidate"), "%s", text);
        (void)call(i % 2, "SET", key, "1");
        (void)call(i % 2, "SET", key, "2");
        EXPECT(after(20 * MS, client), i % 2 == 0 ? INVALID("a") : INVALID("b"));
    }
    end();
}

Test(caches, does_not_track_the_keys_of_once) {
    begin(1);
    struct client *client = track(A, 0);
    EXPECT(ask(client, "ONCE {b}token INCR b\r\n"), ":1");
    EXPECT(call(B, "SET", "b", "2"), "+OK");
    EXPECT(after(20 * MS, client), "");
    end();
}

Test(caches, noloop_hides_only_the_clients_own_changes) {
    begin(1);
    struct client *client = track(A, TRACKING_NOLOOP | TRACKING_BROADCAST);
    struct client *cluster = connect_to(A, false);
    cluster->box->session->protocol = 3;
    session_track(replica_of(cluster), cluster->box->session,
                  &(struct tracking_wish){.flags = TRACKING_BROADCAST});
    EXPECT(ask(client, "MSET a 1 b 1\r\n"), "+OK");
    (void)call(C, "SET", "c", "1");
    EXPECT(next(client), INVALID("c"));
    EXPECT(after(0, cluster), INVALID("a"));
    end();
}

Test(caches, a_change_that_overtakes_the_reply_follows_it_too) {
    begin(1);
    struct client *client = track(A, 0);
    separate(A, C);
    send_text(client, "MGET a b c\r\n");
    shard_box_run(&box, 5 * MS);
    (void)call(A, "SET", "a", "1");
    (void)call(B, "SET", "b", "1");
    heal();
    const char *replies = after(SECOND, client);
    cr_expect_not_null(strstr(replies, "*3 _ _ _ " INVALID("a") " " INVALID("b")), "%s", replies);
    end();
}

Test(caches, an_absent_key_is_invalidated_when_its_slot_moves) {
    begin(1);
    struct client *client = track(A, 0), *broadcast = track(A, TRACKING_BROADCAST);
    EXPECT(ask(client, "MGET b c\r\n"), "*2 _ _");
    move(B, C, "b");
    EXPECT(next(client), INVALID("b"));
    cr_expect(strncmp(next(broadcast), ALL_INVALID, strlen(ALL_INVALID)) == 0);

    client->box->session->db = 1;
    EXPECT(ask(client, "GET x\r\n"), "_");
    shard_box_migrate(&box, A, B, (struct slot_range){0, 0});
    cr_expect_not_null(strstr(next(client), ALL_INVALID));
    end();
}

Test(caches, an_invalidation_that_resp2_has_lost_follows_the_switch_to_resp3) {
    begin(1);
    struct client *client = track(A, 0);
    struct session *session = client->box->session;
    session->protocol = 2;
    (void)ask(client, "GET b\r\n");
    move(B, C, "b");
    session_note_protocol(replica_of(client), session);
    EXPECT(after(SECOND, client), "");
    session->protocol = 3;
    session_note_protocol(replica_of(client), session);
    EXPECT(after(SECOND, client), ALL_INVALID);
    session_note_protocol(replica_of(client), session);
    EXPECT(after(SECOND, client), "");
    end();
}

Test(caches, a_silent_shard_invalidates_everything_within_an_election_timeout) {
    begin(1);
    struct client *client = track(A, 0);
    EXPECT(ask(client, "GET b\r\n"), "_");
    box.is_cut[B] = true;
    EXPECT(after(310 * MS, client), ALL_INVALID);
    EXPECT(ask(client, "GET c\r\n"), "_");
    (void)call(C, "SET", "c", "1");
    EXPECT(after(12 * SECOND, client), INVALID("c"));

    box.is_cut[B] = false; /* It has closed the origin. */
    shard_box_run(&box, SECOND);
    EXPECT(ask(client, "GET b\r\n"), "_");
    (void)call(B, "SET", "b", "1");
    EXPECT(next(client), INVALID("b"));
    end();
}

Test(caches, a_leader_without_a_majority_does_not_count_as_an_answer) {
    begin(3);
    struct client *client = track(A, 0);
    EXPECT(ask(client, "GET b\r\n"), "_");
    for (uint32_t node = 1, leader = shard_box_leader(&box, B); node <= 3; node++)
        box.groups[B].cut[node] = node != leader;
    EXPECT(after(750 * MS, client), ALL_INVALID);
    memset(box.groups[B].cut, 0, sizeof(box.groups[B].cut));
    end();
}

Test(caches, a_node_that_lags_behind_its_leader_invalidates_everything) {
    begin(3);
    struct client *client = track(A, 0);
    EXPECT(ask(client, "GET a\r\n"), "_");
    box.groups[A].starved[client->box->node] = true;
    (void)call(A, "SET", "a", "1");
    EXPECT(after(500 * MS, client), ALL_INVALID);
    box.groups[A].starved[client->box->node] = false;
    shard_box_run(&box, SECOND);
    end();
}

/* --- CLIENT TRACKING -------------------------------------------------------------------------- */

/* The server's commands, reduced to TRACKING ON [OPTIN], TRACKING OFF and CACHING YES. */
static void run_client(struct command_call *call) {
    struct session *session = call->session;
    struct tracking_wish wish = {.flags = call->count > 3 ? TRACKING_OPTIN : 0};
    if (bytes_equal(call->args[2], BYTES("YES")))
        session->tracking |= TRACKING_CHOSEN;
    else
        session_track(replica_of(&clients[0]), session,
                      bytes_equal(call->args[2], BYTES("ON")) ? &wish : NULL);
    reply_ok(call->reply);
}

static struct client *connect_with_commands(void) {
    static const struct command rows[] = {
        {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
        {.id = 991,
         .name = "client|tracking",
         .run = run_client,
         .arity = -3,
         .place = COMMAND_SESSION,
         .flags = COMMAND_LOADING},
        {.id = 992,
         .name = "client|caching",
         .run = run_client,
         .arity = 3,
         .place = COMMAND_SESSION},
    };
    command_registry_add(box.groups[A].registry, &(struct command_family){rows, COUNT_OF(rows)});
    struct client *client = connect_to(A, true);
    client->box->session->protocol = 3;
    return client;
}

#define IN_MULTI(first, second) "MULTI\r\n" first "\r\n" second "\r\nEXEC\r\n"
#define QUEUED "+OK +QUEUED +QUEUED *2 "

Test(caches, what_a_client_chooses_is_tracked) {
    static const struct {
        const char *requests, *replies, *after_change;
    } cases[] = {
        {"CLIENT TRACKING ON\r\nGET b\r\n", "+OK $1 1", INVALID("b")},
        {IN_MULTI("GET b", "EVAL return(7) 0"), QUEUED "$1 1 :7", INVALID("b")},
        {"CLIENT TRACKING OFF\r\nCLIENT TRACKING ON OPTIN\r\nGET b\r\n", "+OK +OK $1 1", ""},
        {IN_MULTI("UNWATCH", "GET b"), QUEUED "+OK $1 1", ""},
        {IN_MULTI("CLIENT CACHING YES", "GET b") "GET c\r\n", QUEUED "+OK $1 1 $1 1", INVALID("b")},
        {"CLIENT TRACKING OFF\r\n" IN_MULTI("CLIENT TRACKING ON OPTIN", "GET b"),
         "+OK " QUEUED "+OK $1 1", ""},
        {"CLIENT TRACKING OFF\r\n" IN_MULTI("CLIENT TRACKING ON", "GET b"),
         "+OK " QUEUED "+OK $1 1 " INVALID("b"), ""},
    };
    begin(1);
    struct client *client = connect_with_commands();
    EXPECT(ask(client, "MSET b 1 c 1\r\n"), "+OK");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        send_text(client, cases[i].requests);
        EXPECT(after(200 * MS, client), cases[i].replies);
        (void)call(B, "SET", "b", "1");
        (void)call(C, "SET", "c", "1");
        cr_expect_str_eq(after(20 * MS, client), cases[i].after_change, "case %zu", i);
    }
    end();
}

Test(caches, tracking_waits_for_a_silent_shard_only_until_it_is_unreachable) {
    begin(1);
    struct client *client = connect_with_commands();
    replica_of(client)->config.unsealed_wait_us = SECOND;
    box.is_cut[B] = true;
    send_text(client, "CLIENT TRACKING ON\r\nGET b\r\n");
    EXPECT(after(250 * MS, client), "");
    EXPECT(after(200 * MS, client), "+OK");
    EXPECT(next(client),
           "-CLUSTERDOWN the shard of this key does not answer: this attempt was not executed");
    replica_fail(replica_of(client), "for this test");
    box.is_lost[A] = true;
    cr_expect_not_null(strstr(ask(client, "CLIENT TRACKING ON\r\n"), "+OK"));
    end();
}

Test(caches, a_transaction_that_outlasts_the_tap_is_invalidated_at_once) {
    begin(1);
    struct client *client = connect_with_commands(), *cluster = connect_to(A, false);
    replica_of(client)->config.silence_us = SECOND;
    cluster->box->session->protocol = 3;
    EXPECT(ask(cluster, "CLIENT TRACKING ON\r\nGET a\r\n"), "+OK _");
    EXPECT(ask(client, "CLIENT TRACKING ON\r\nCLIENT TRACKING OFF\r\n"), "+OK +OK");
    separate(A, B);
    send_text(client, IN_MULTI("CLIENT TRACKING ON", "GET b"));
    (void)call(B, "SET", "b", "1");
    (void)after(3 * SECOND, client);
    (void)call(A, "SET", "a", "1");
    EXPECT(next(cluster), INVALID("a"));
    heal();
    EXPECT(next(client), "*2 +OK $1 1 " INVALID("b"));
    end();
}

static struct replica_packet *held_result;

static bool hold_result(uint32_t from, struct replica_packet *packet) {
    (void)from;
    if ((uint8_t)packet->head.data[0] != PACKET_REMOTE ||
        packet->head.data[1] != REMOTE_READ_RESULTS)
        return false;
    held_result = packet;
    box.groups[A].delays = NULL;
    return true;
}

Test(caches, a_local_read_that_is_older_than_the_nodes_log_is_not_cached) {
    begin(3);
    struct client *client = track(A, 0);
    replica_of(client)->config.read_mode = REPLICA_READ_LOCAL;
    EXPECT(ask(client, "GET a\r\n"), "_");
    box.groups[A].delays = hold_result;
    send_text(client, "GET x\r\n");
    AWAIT(held_result != NULL);
    (void)call(A, "SET", "a", "1");
    EXPECT(next(client), INVALID("a"));
    replica_box_deliver(&box.groups[A], shard_box_leader(&box, A), held_result);
    EXPECT(next(client), "_ " INVALID("x"));
    end();
}

Test(caches, both_taps_stay_while_their_clients_do) {
    begin(1);
    enable_events();
    shard_box_replica(&box, A)->config.silence_us = SECOND;
    struct client *client = track(A, 0), *subscriber = subscribe_to_all(A, true);
    struct client *writer = connect_to(A, true);
    EXPECT(ask(client, "GET b\r\n"), "_");
    shard_box_run(&box, 2 * SECOND);
    EXPECT(ask(writer, "SET b 1\r\n"), "+OK");
    EXPECT(next(client), INVALID("b"));
    EXPECT(next(subscriber), EVENT("b"));
    end();
}
