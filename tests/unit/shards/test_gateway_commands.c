/* test_gateway_commands.c: the commands whose replies the gateway assembles itself, when shards
 * fail, are removed or send unexpected results. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/gateway/gateway.h"
#include "src/replica/session/tracking.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/watch/watched.h"
#include "tests/unit/shards/gateway_results.h"

#define SILENT "CLUSTERDOWN the shard of this key does not answer: this attempt was not executed"
#define PARTIAL                                                                                    \
    "-UNKNOWN this command was executed for only some of its keys, because one shard replied: "
#define MALFORMED "-ERR a shard sent a malformed reply"

struct exchange {
    const char *requests, *replies;
};

static const char *ask_all(struct client *client, const char *requests) {
    send_text(client, requests);
    AWAIT(client->box->session->queue.count == 0);
    return after(20 * MS, client);
}

static void run_exchanges(struct client *client, const struct exchange *cases, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const char *replies = ask_all(client, cases[i].requests);
        cr_expect_str_eq(replies, cases[i].replies, "%s: %s", cases[i].requests, replies);
    }
}

/* A's gateway gives up after one second. */
static struct client *begin_impatient(void) {
    begin(1);
    struct client *client = connect_to(A, true);
    replica_of(client)->config.unsealed_wait_us = replica_of(client)->config.sealed_wait_us =
        SECOND;
    return client;
}

static const char *forget(uint32_t group) {
    return SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, group));
}

static void cut_off(uint32_t group) {
    box.is_cut[group] = true;
    struct shard_id id = shards_own_id(shard_box_replica(&box, group));
    const struct shard_state *state = shard_box_state(&box, A);
    AWAIT(state->records[shard_state_find(state, &id)].is_unreachable);
}

static void force_out(uint32_t group) {
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, group), BYTES("FORCE")),
           "+OK");
}

static void return_reply(const char *prefix) {
    static const uint8_t reason = RETURN_OTHER_CATALOG;
    replace_result(
        (struct result_edit){RESULT_REPLY, prefix, RESULT_RETURNED, bytes_of(&reason, 1), 0});
}

static void expect_overflow(struct client *client, const char *requests) {
    send_text(client, requests);
    EXPECT(after(100 * MS, client), "");
    cr_expect(client->box->session->has_overflowed, "%s", requests);
}

TestSuite(commands, .fini = end, .timeout = 120);

/* --- split commands --------------------------------------------------------------------------- */

Test(commands, a_split_write_reports_whether_any_part_has_run) {
    static const struct exchange cases[] = {
        {"MSET a 1 b\r\nGET a\r\n", "-ERR wrong number of arguments for 'mset' command $-1"},
        {"MSET b 1 c 1\r\n", "-" SILENT},
        {"MSET a 1 b 1\r\nGET a\r\n", PARTIAL SILENT " $1 1"},
        {"MGET a b\r\n", "-" SILENT},
    };
    struct client *client = begin_impatient();
    box.is_cut[B] = box.is_cut[C] = true;
    run_exchanges(client, cases, COUNT_OF(cases));
    box.is_cut[B] = box.is_cut[C] = false;
    EXPECT(ask(client, "MGET a b c\r\n"), "*3 $1 1 $-1 $-1");
    replace_reply(":", "-OOM no memory\r\n");
    EXPECT(ask(client, "DEL a b\r\n"), PARTIAL "OOM no memory");
    cr_expect(!is_ending(client));
}

Test(commands, an_unknown_part_outranks_a_refused_one_and_ends_the_connection) {
    struct client *client = begin_impatient();
    EXPECT(ask(client, "SET c 0\r\n"), "+OK"); /* Only C has an origin, so its part is sealed. */
    box.is_cut[B] = box.is_cut[C] = true;
    EXPECT(ask(client, "MSET a 1 b 1 c 1\r\n"),
           "-UNKNOWN its shard did not answer in time: this command may or may not have been "
           "executed");
    cr_expect(is_ending(client));
}

Test(commands, a_split_write_does_not_begin_while_a_slot_has_no_owner) {
    struct client *client = begin_impatient();
    box.is_cut[B] = true; /* A inherits C's slot only when B has confirmed the removal. */
    cut_off(C);
    force_out(C);
    EXPECT(ask_all(client, "MSET a 1 c 1\r\nGET a\r\n"), "-CLUSTERDOWN Hash slot not served $-1");
}

Test(commands, a_part_whose_reply_is_too_large_ends_the_connection) {
    static const char *const requests[] = {"MGET a b\r\n", "DEL a b\r\n", "KEYS *\r\n",
                                           "PUBSUB CHANNELS\r\n"};
    begin(1);
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        replace_result((struct result_edit){.kind = RESULT_REPLY, .new_kind = RESULT_TOO_LARGE});
        expect_overflow(connect_to(A, true), requests[i]);
    }
}

/* --- walks ------------------------------------------------------------------------------------ */

Test(commands, a_scan_call_ends_after_64_parts) {
    begin(1);
    struct slot_range ranges[32];
    for (size_t i = 0; i < COUNT_OF(ranges); i++)
        ranges[i].first = ranges[i].last = (uint16_t)(2 * i + 1);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("MIGRATE"),
                          shard_box_node(&box, B), bytes_of(ranges, sizeof(ranges))),
           "+OK");
    AWAIT(shard_state_open_job(shard_box_state(&box, A)) == NULL);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "SET c 1\r\n"), "+OK");
    EXPECT(ask(client, "SCAN 0\r\n"), "*2 $14 35321811042304 *0"); /* the start of slot 64 */
    EXPECT(ask(client, "SCAN 35321811042304\r\n"), "*2 $1 0 *1 $1 c");
}

Test(commands, keys_returns_long_names_up_to_the_output_limit) {
    static char name[(1 << 20) + 100];
    begin(1);
    memset(name, 'x', sizeof(name) - 1);
    memcpy(name, "{b}", 3);
    EXPECT(call(B, "SET", name, "1"), "+OK");
    EXPECT(call(C, "SET", "c", "1"), "+OK");
    struct client *client = connect_to(A, true);
    struct buffer expected = {0};
    buffer_append_format(&expected, "*2 $%zu %s $1 c%c", strlen(name), name, '\0');
    cr_expect(strcmp(ask(client, "KEYS *\r\n"), expected.data) == 0);
    buffer_clear(&expected);
    replica_set_output_limits(replica_of(client),
                              (struct replica_output_limits){.normal_bytes = 1000});
    expect_overflow(client, "KEYS *\r\n");
}

/* --- PUBSUB ----------------------------------------------------------------------------------- */

static void subscribe_to_news(uint32_t group) {
    EXPECT(ask(connect_to(group, false), "SUBSCRIBE news\r\n"), "*3 $9 subscribe $4 news :1");
}

Test(commands, pubsub_covers_the_shards_that_are_in_the_cluster) {
    static const struct exchange cases[] = {
        {"PUBSUB CHANNELS\r\n", "*1 $4 news"},
        {"PUBSUB NUMSUB news x\r\n", "*4 $4 news :3 $1 x :0"},
        {"PUBSUB NUMSUB\r\nPUBSUB SHARDNUMSUB\r\n", "*0 *0"},
        {"PUBSUB NUMPAT\r\n", ":2"},
    };
    struct client *client = begin_impatient();
    for (uint32_t group = A; group <= C; group++)
        subscribe_to_news(group);
    for (uint32_t group = B; group <= C; group++)
        EXPECT(ask(connect_to(group, false), "PSUBSCRIBE p*\r\n"), "*3 $10 psubscribe $2 p* :1");
    for (uint8_t protocol = 3; protocol >= 2; protocol--) {
        client->box->session->protocol = protocol;
        run_exchanges(client, cases, COUNT_OF(cases));
    }
    return_reply("*");
    run_exchanges(client, cases, 2);
    move(B, A, "b");
    EXPECT(forget(B), "+OK");
    cut_off(C);
    EXPECT(ask(client, "PUBSUB NUMSUB news\r\n"), "-" SILENT);
    force_out(C);
    EXPECT(ask(client, "PUBSUB NUMSUB news\r\n"), "*2 $4 news :1");
}

/* --- scripts ---------------------------------------------------------------------------------- */

#define SHA "bc70ae583496ef68242126e5f723b4224435af02" /* of return(7) */
#define NO_SHA "0123456789012345678901234567890123456789"
#define NO_SCRIPT "-NOSCRIPT No matching script. Please use EVAL."
#define INCOMPLETE                                                                                 \
    "-INCOMPLETE a shard has not flushed its scripts: send the command again when all shards are " \
    "reachable"

Test(commands, a_group_that_has_met_no_other_answers_alone) {
    static const struct exchange cases[] = {
        {"SCRIPT LOAD return(7)\r\nSCRIPT EXISTS " SHA "\r\n", "$40 " SHA " *1 :1"},
        {"PUBSUB NUMSUB news\r\n", "*2 $4 news :1"},
    };
    shard_box_begin(&box, 1, 1);
    subscribe_to_news(A);
    run_exchanges(connect_to(A, true), cases, COUNT_OF(cases));
}

Test(commands, evalsha_finds_each_script_of_a_pipeline_or_transaction) {
    static const struct exchange cases[] = {
        {"SCRIPT SHOW " NO_SHA "\r\n", "-NOSCRIPT No matching script."},
        {"EVAL return(7) 1 c\r\n", ":7"},
        {"EVALSHA " NO_SHA " 1 b\r\nEVALSHA " SHA " 1 b\r\n", NO_SCRIPT " :7"},
        {"MULTI\r\nEVALSHA " SHA " 1 a\r\nEVALSHA " SHA " 1 a\r\nEXEC\r\n",
         "+OK +QUEUED +QUEUED *2 :7 :7"},
        {"SCRIPT FLUSH\r\n", "+OK"},
        {"EVALSHA " SHA " 1 b\r\nMULTI\r\nSCRIPT LOAD return(7)\r\nGET b\r\nEXEC\r\n"
         "EVALSHA " SHA " 1 b\r\n",
         NO_SCRIPT " +OK +QUEUED +QUEUED *2 $40 " SHA " $-1 :7"},
    };
    begin(1);
    run_exchanges(connect_to(A, true), cases, COUNT_OF(cases));
}

Test(commands, a_transaction_may_name_many_scripts) {
    enum { UNKNOWN_SCRIPTS = 65 };
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "EVAL return(7) 1 c\r\nMULTI\r\n"), ":7 +OK");
    struct buffer expected = {0};
    buffer_append_format(&expected, "+QUEUED *%d ", UNKNOWN_SCRIPTS + 1);
    for (uint32_t i = 0; i < UNKNOWN_SCRIPTS; i++) {
        char text[80];
        (void)snprintf(text, sizeof(text), "EVALSHA %040u 1 b\r\n", i);
        send_text(client, text);
        buffer_append_format(&expected, NO_SCRIPT " ");
    }
    buffer_append_format(&expected, ":7%c", '\0');
    (void)next(client);
    EXPECT(ask_all(client, "EVALSHA " SHA " 1 b\r\nEXEC\r\n"), expected.data);
    buffer_clear(&expected);
}

Test(commands, a_returned_script_load_is_sent_again) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "EVAL return(7) 1 c\r\n"), ":7");
    static const struct exchange cases[] = {{"EVALSHA " SHA " 1 b\r\n", ":7"},
                                            {"SCRIPT LOAD return(7)\r\n", "$40 " SHA}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        return_reply("$40");
        run_exchanges(client, &cases[i], 1);
        cr_expect_eq(result_edit.kind, 0);
    }
    cr_expect_eq(replica_gateway_figures(replica_of(client)).returned, 3);
}

Test(commands, script_flush_needs_an_unreachable_shard_until_it_is_removed) {
    struct client *client = begin_impatient();
    cut_off(C);
    uint64_t began_us = box.groups[A].now_us;
    EXPECT(ask(client, "SCRIPT EXISTS " SHA "\r\n"), "*1 :0");
    cr_expect_lt(box.groups[A].now_us - began_us, 100 * MS);
    EXPECT(ask(client, "SCRIPT FLUSH\r\n"), INCOMPLETE);
    force_out(C);
    EXPECT(ask(client, "SCRIPT FLUSH\r\n"), "+OK");
}

Test(commands, a_script_that_is_too_large_ends_the_connection_also_beside_a_silent_shard) {
    struct client *client = begin_impatient();
    box.is_cut[C] = true;
    EXPECT(ask(client, "GET c\r\n"), "-" SILENT); /* So C is asked in a second step. */
    replace_result((struct result_edit){.kind = RESULT_REPLY, .new_kind = RESULT_TOO_LARGE});
    send_text(client, "SCRIPT SHOW " SHA "\r\n");
    EXPECT(after(3 * SECOND, client), "");
    cr_expect(client->box->session->has_overflowed);
}

Test(commands, scripts_are_not_sought_on_a_shard_with_other_users) {
    shard_box_begin_apart(&box, 2, 1, B);
    shard_box_meet_all(&box);
    EXPECT(ask(connect_to(B, false), "RAFT USER bob allchannels on\r\n"), "+OK");
    box_client_close(&box.groups[B], clients[0].box);
    clients[0].box = NULL;
    shard_box_end_apart(&box, B);
    shard_box_run(&box, 3 * SECOND);
    struct client *client = connect_to(A, true);
    replica_of(client)->config.unsealed_wait_us = SECOND;
    EXPECT(call(B, "SCRIPT", "LOAD", "return(7)"), "$40 " SHA);
    EXPECT(ask(client, "SCRIPT EXISTS " SHA "\r\n"), "*1 :0");
    cr_expect_eq(replica_gateway_figures(replica_of(client)).returned, 0);
    EXPECT(ask(client, "SCRIPT FLUSH\r\n"), INCOMPLETE);
}

/* --- the end of cluster mode ------------------------------------------------------------------ */

/* The only shard turns cluster mode off directly before the command runs. */
static const char *ask_as_cluster_mode_ends(const char *request) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    EXPECT(forget(B), "+OK");
    struct client *client = connect_to(A, true), *admin = connect_to(A, false);
    send_text(admin, "RAFT SET cluster-enabled 0\r\n");
    send_text(client, request);
    EXPECT(next(admin), "+OK");
    return next(client);
}

Test(commands, script_flush_survives_the_end_of_cluster_mode) {
    EXPECT(ask_as_cluster_mode_ends("SCRIPT FLUSH\r\n"), "+OK");
}

Test(commands, flushall_survives_the_end_of_cluster_mode) {
    EXPECT(ask_as_cluster_mode_ends("FLUSHALL\r\n"), "+OK");
}

/* --- transactions ----------------------------------------------------------------------------- */

#define EXEC_INCR "MULTI\r\nINCR {b}n\r\nEXEC\r\n"

static uint64_t watch_position(uint32_t group) {
    return storages_touches(replica_storages(shard_box_replica(&box, group)))->count;
}

Test(commands, a_second_watch_keeps_what_happened_to_the_first_key) {
    begin(1);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "WATCH b\r\n"), "+OK");
    EXPECT(call(B, "SET", "b", "1"), "+OK");
    EXPECT(ask_all(client, "WATCH {b}2\r\n" EXEC_INCR), "+OK +OK +QUEUED *-1");

    /* C's WATCH ring shows no change after the position that B has returned. */
    while (watch_position(B) < watch_position(C) + 10)
        EXPECT(call(B, "SET", "{b}x", "1"), "+OK");
    EXPECT(ask(client, "WATCH b\r\n"), "+OK");
    uint64_t position = watch_position(B);
    EXPECT(call(B, "SET", "b", "2"), "+OK");
    move(B, C, "b");
    while (watch_position(C) < position)
        EXPECT(call(C, "SET", "c", "1"), "+OK");
    cr_assert_eq(watch_position(C), position);
    EXPECT(ask_all(client, "WATCH {b}2\r\n" EXEC_INCR), "+OK +OK +QUEUED *-1");
}

Test(commands, a_watch_that_the_shard_denies_has_no_effect_and_one_that_fails_aborts) {
    begin(1);
    struct client *client = connect_to(A, true);
    replace_reply("+OK", "-NOPERM no\r\n");
    EXPECT(ask_all(client, "WATCH b\r\n" EXEC_INCR), "-NOPERM no +OK +QUEUED *1 :1");
    replace_result((struct result_edit){RESULT_WATCHED, NULL, RESULT_WATCHED,
                                        BYTES("12345678\0\1\0\0\0kk"), 0});
    EXPECT(ask_all(client, "WATCH b\r\n" EXEC_INCR),
           "-ERR the shard of this key sent a malformed reply +OK +QUEUED *-1");
}

Test(commands, a_transaction_respects_no_touch) {
    begin(1);
    struct client *client = connect_to(A, true);
    struct storages *owner = replica_storages(shard_box_replica(&box, B));
    storages_set_access_clock(owner, 1);
    EXPECT(ask(client, "SET b 1\r\n"), "+OK");
    storages_set_access_clock(owner, 3);
    EXPECT(ask(client, "OBJECT IDLETIME b\r\n"), ":2");
    client->box->session->no_touch = true;
    EXPECT(ask_all(client, "MULTI\r\nGET b\r\nEXEC\r\n"), "+OK +QUEUED *1 $1 1");
    EXPECT(ask(client, "OBJECT IDLETIME b\r\n"), ":2");
    client->box->session->no_touch = false;
    EXPECT(ask_all(client, "MULTI\r\nGET b\r\nEXEC\r\nOBJECT IDLETIME b\r\n"),
           "+OK +QUEUED *1 $1 1 :0");
}

Test(commands, nothing_is_parsed_behind_a_transaction_whose_command_runs_alone) {
    begin(1);
    struct client *client = connect_to(A, true);
    send_text(client, "MULTI\r\nINCR b\r\nFUNCTION FLUSH\r\nEXEC\r\nGET b\r\n");
    cr_expect_eq(replica_gateway_figures(replica_of(client)).commands, 1);
    EXPECT(
        after(100 * MS, client),
        "+OK +QUEUED +QUEUED *2 :1 -ERR this command changes all shards, and is not allowed in a "
        "transaction $1 1");
}

/* --- malformed replies ------------------------------------------------------------------------ */

/* A walk fails. The other commands ignore what they cannot read. */
Test(commands, a_malformed_reply_of_one_shard_does_not_reach_the_client) {
    static const struct {
        const char *request, *of_b, *reply;
    } cases[] = {
        {"SCAN 0\r\n", "+OK\r\n", MALFORMED},
        {"DBSIZE\r\n", "*3\r\n:16384\r\n:0\r\n*0\r\n", MALFORMED},
        {"DBSIZE\r\n", "*3\r\n:3300\r\n:0\r\n*0\r\n", MALFORMED},
        {"RANDOMKEY\r\n", "*3\r\n:3301\r\n:0\r\n*1\r\n$1\r\nx\r\n", "$1 a"},
        {"RANDOMKEY\r\n", "*3\r\n:3301\r\n:4294967296\r\n*1\r\n$1\r\nx\r\n", "$1 a"},
        {"EXISTS a b\r\n", ":3\r\n", ":1"},
        {"EXISTS a b\r\n", ":", ":1"},
        {"PUBSUB NUMSUB news x\r\n", "*4\r\n", "*4 $4 news :1 $1 x :0"},
        {"PUBSUB NUMSUB news\r\n", "*2\r\n$4\r\nnews\r\n:x\r\n", "*2 $4 news :1"},
        {"PUBSUB NUMSUB news\r\n", "*2\r\n$4\r\nnews\r\n:-1\r\n", "*2 $4 news :1"},
        {"PUBSUB NUMSUB news\r\n", "*2\r\n$4\r\nnews\r\n:4294967296\r\n", "*2 $4 news :1"},
        {"PUBSUB CHANNELS\r\n", "*2\r\n$4\r\nne", "*1 $4 news"},
        {"SCRIPT EXISTS " SHA "\r\n", "*2\r\n:1\r\n:1\r\n", "*1 :0"},
        {"SCRIPT EXISTS " SHA "\r\n", "", "*1 :0"},
        {"EVALSHA " SHA " 1 c\r\n", "$", NO_SCRIPT},
    };
    begin(1);
    subscribe_to_news(A);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "SET a 1\r\n"), "+OK");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replace_reply(NULL, cases[i].of_b);
        const char *reply = ask_all(client, cases[i].request);
        cr_expect_str_eq(reply, cases[i].reply, "case %zu: %s", i, reply);
    }
    cr_expect_eq(result_edit.kind, 0);
}

static struct client *track_all(uint32_t group, bool is_standalone) {
    struct client *client = connect_to(group, is_standalone);
    client->box->session->protocol = 3;
    session_track(replica_of(client), client->box->session, &(struct tracking_wish){0});
    (void)ask(client, "GET b\r\n");
    (void)after(500 * MS, client);
    return client;
}

Test(commands, a_read_that_replies_an_error_is_tracked_as_on_the_cluster_port) {
    begin(1);
    struct client *readers[] = {track_all(B, false), track_all(A, true)};
    for (size_t i = 0; i < COUNT_OF(readers); i++) {
        EXPECT(call(B, "SET", "{b}k", "1"), "+OK");
        EXPECT(ask(readers[i], "LLEN {b}k\r\n"), "-" REPLY_WRONG_TYPE);
        EXPECT(call(B, "SET", "{b}k", "2"), "+OK");
        cr_expect_str_eq(after(20 * MS, readers[i]), ">2 $10 invalidate *1 $4 {b}k", "reader %zu",
                         i);
    }
    replace_reply(NULL, "-NOPERM no\r\n"); /* An invalidation would reveal a change of the key. */
    EXPECT(ask(readers[1], "GET {b}k\r\n"), "-NOPERM no");
    EXPECT(call(B, "SET", "{b}k", "3"), "+OK");
    EXPECT(after(20 * MS, readers[1]), "");
}

Test(commands, a_malformed_change_or_a_status_from_the_future_invalidates_all_keys) {
    const struct bytes ranges[] = {BYTES("\1"), BYTES("\2\0\1\0"), BYTES("\1\0\0\100")};
    begin(1);
    struct client *client = track_all(A, true);
    for (size_t i = 0; i < COUNT_OF(ranges); i++) {
        struct buffer body = {0};
        letter_put(&(struct letter){.kind = LETTER_SLOTS, .channel = ranges[i]}, &body);
        replace_result(
            (struct result_edit){RESULT_LETTER, NULL, RESULT_LETTER, buffer_bytes(&body), 0});
        (void)call(B, "SET", "b", "1");
        EXPECT(next(client), ">2 $10 invalidate _");
        buffer_clear(&body);
    }
    replace_result((struct result_edit){.echo_ahead_us = 60 * SECOND});
    EXPECT(after(500 * MS, client), ">2 $10 invalidate _");
}

Test(commands, an_empty_packet_of_a_gateway_is_refused) {
    shard_box_begin(&box, 1, 3);
    struct chunk *chunk = chunk_create(1);
    chunk->data[chunk->used++] = (char)PACKET_REMOTE;
    cr_expect_eq(replica_peer_packet(box.groups[A].replicas[1], 2, bytes_of(chunk->data, 1), chunk,
                                     replica_box_moment(&box.groups[A], 1)),
                 ERROR_MALFORMED);
    chunk_release(chunk);
}

Test(commands, an_empty_shard_entry_stops_the_node) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct replica *replica = shard_box_replica(&box, B);
    (void)replica_propose(replica, REPLICA_ENTRY_SHARD, BYTES(""));
    AWAIT(replica_trouble(replica) != NULL);
    cr_expect_not_null(strstr(replica_trouble(replica), "malformed"));
    box.is_lost[B] = true;
}
