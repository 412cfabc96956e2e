/* test_gateway_clients.c: what standalone clients and the driver see of the gateway:
 * admission, large pipelines, users, blocked clients and the observer. */
#include <stdio.h>

#include "src/replica/gateway/gateway.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/slot_checks.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/shards/gateway_fixture.h"

#define SEVERAL_SLOTS                                                                              \
    "-CROSSSLOT Keys in request don't hash to the same slot: give them the same hash tag, as in "  \
    "{user1}.a and {user1}.b, or use a database above 0"
#define ABORTED "-EXECABORT Transaction discarded because of previous errors."
#define CALL(group, ...) SHARD_BOX_CALL(&box, group, __VA_ARGS__)

enum { KIB = 1024 };

/* --- commands like the server's --------------------------------------------------------------- */

static void run_ok(struct command_call *call) {
    reply_ok(call->reply);
}

static void run_select(struct command_call *call) {
    struct session *session = call->session;
    session->db = (uint8_t)(call->args[1].data[0] - '0');
    reply_ok(call->reply);
}

static const struct command rows[] = {
    {.id = 980, .name = "client", .run = run_ok, .arity = -2, .place = COMMAND_LOCAL},
    {.id = 981,
     .name = "client|unblock",
     .run = waiters_run_unblock,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
    {.id = 982,
     .name = "select",
     .run = run_select,
     .arity = 2,
     .place = COMMAND_SESSION,
     .flags = COMMAND_SELECTS},
    {.id = 983,
     .name = "migrate",
     .run = run_ok,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_WRITE,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW"},
};

/* --- the fixture ------------------------------------------------------------------------------ */

static struct client *client;
static struct replica *gateway; /* its node */
static char text[1024];         /* what the driver's callbacks have seen */

static void start(void) {
    static const struct command_family family = {rows, COUNT_OF(rows)};
    begin(1);
    for (uint32_t group = A; group <= C; group++)
        command_registry_add(box.groups[group].registry, &family);
    client = connect_to(A, true);
    gateway = replica_of(client);
}

TestSuite(gateway, .init = start, .fini = end);

static void send_set(struct client *sender, const char *key, size_t size) {
    static char value[1100 * KIB];
    const struct bytes args[] = {BYTES("SET"), bytes_of_text(key), bytes_of(value, size)};
    shard_box_send(&box, A, sender->box, args, COUNT_OF(args));
}

static void repeat(struct buffer *out, const char *piece, uint32_t count) {
    while (count-- > 0)
        buffer_append_bytes(out, bytes_of_text(piece));
}

static uint64_t batches(void) {
    return replica_gateway_figures(gateway).batches;
}

/* --- admission -------------------------------------------------------------------------------- */

Test(gateway, admits_a_transaction_only_for_one_slot_or_for_databases_above_0) {
    static const char *const cases[][2] = {
        {"WATCH a b\r\n", SEVERAL_SLOTS},
        {"MULTI\r\nGET b\r\nSELECT 1\r\nGET b\r\nEXEC\r\n",
         "+OK +QUEUED +QUEUED +QUEUED -" REPLY_MIXED_DATABASES},
        {"MULTI\r\nSELECT 1\r\nGET b\r\nSELECT 0\r\nGET b\r\nEXEC\r\n",
         "+OK +QUEUED +QUEUED +QUEUED +QUEUED -" REPLY_MIXED_DATABASES},
        {"MULTI\r\nSELECT 1\r\nMSET b 1 c 2\r\nSELECT 0\r\nEXEC\r\n",
         "+OK +QUEUED +QUEUED +QUEUED *3 +OK +OK +OK"},
        {"MULTI\r\nPUBSUB NUMSUB x\r\nGET b\r\nEXEC\r\n", "+OK +QUEUED +QUEUED *2 *2 $1 x :0 $-1"},
        {"MULTI\r\nGET b\r\nSUBSCRIBE x\r\nEXEC\r\n",
         "+OK +QUEUED +QUEUED -CROSSSLOT A transaction with keys cannot change subscriptions: do "
         "that outside MULTI"},
        {"MULTI\r\nUNSUBSCRIBE x\r\nEXEC\r\n", "+OK +QUEUED *1 *3 $11 unsubscribe $1 x :0"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        EXPECT(ask(client, cases[i][0]), cases[i][1]);
}

Test(gateway, keeps_node_local_commands_in_order_with_forwarded_ones) {
    EXPECT(ask(client, "GET b\r\nMIGRATE b\r\n"), "$-1 +OK");
    EXPECT(ask(client, "GET b\r\nSUBSCRIBE x\r\n"), "$-1 *3 $9 subscribe $1 x :1");
}

/* The slots of "a" and "d" are on one shard. */
Test(gateway, splits_commands_only_on_request) {
    static const char *const requests[] = {"MGET a b\r\n",   "MSET a 1 b 2\r\n", "DEL a b\r\n",
                                           "UNLINK a b\r\n", "EXISTS a b\r\n",   "TOUCH a b\r\n",
                                           "MGET a d\r\n"};
    replica_set_gateway_config(gateway, (struct gateway_config){0});
    for (size_t i = 0; i < COUNT_OF(requests); i++) {
        const char *reply = ask(client, requests[i]);
        cr_expect(strncmp(reply, "-CROSSSLOT ", 11) == 0 && strstr(reply, "standalone-split yes"),
                  "%s", requests[i]);
    }
    EXPECT(ask(client, "MSET {b}1 1 {b}2 2\r\nDEL {b}1 {b}2\r\n"), "+OK :2");
    EXPECT(ask(client, "SUNION a b\r\n"), SEVERAL_SLOTS);
    replica_set_gateway_config(gateway, (struct gateway_config){.allows_splits = true});
    EXPECT(ask(client, "MGET a b\r\n"), "*2 $-1 $-1");
}

Test(gateway, forwards_a_command_that_holds_its_client) {
    EXPECT(ask(client, "RAFT SET enabled-modules 7\r\n"), "+OK");
    EXPECT(ask(client, "SELECT 1\r\nFT.CREATE i SCHEMA f TAG\r\nGET b\r\n"),
           "+OK -Cannot create index on db != 0 $-1");
}

Test(gateway, finds_a_script_without_keys_on_another_shard_when_scripts_are_not_strict) {
    set_setting(A, "standalone-strict-scripts", STRICT_SCRIPTS_NO);
    shard_box_run(&box, SECOND);
    EXPECT(ask(client, "EVAL return(7) 1 b\r\nEVAL return(8) 1 b\r\n"), ":7 :8");
    EXPECT(ask(client, "EVALSHA bc70ae583496ef68242126e5f723b4224435af02 0\r\n"), ":7");
    EXPECT(ask(client, "MULTI\r\nEVALSHA ac755094c6f49e2db217979cda1c2f2456002853 0\r\nEXEC\r\n"),
           "+OK +QUEUED *1 :8");
    EXPECT(ask(client, "EVALSHA bc70ae583496ef68242126e5f723b4224435af02 0\r\n"), ":7");
}

Test(gateway, of_a_forgotten_shard_neither_subscribes_nor_flushes) {
    struct client *removed = connect_to(C, true);
    move(C, A, "c");
    EXPECT(CALL(A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"), shard_box_node(&box, C)),
           "+OK");
    AWAIT(replica_shard_is_removed(replica_of(removed)));
    EXPECT(ask(removed, "FLUSHALL\r\n"), "-" REPLY_SHARD_REMOVED);
    EXPECT(ask(removed, "SSUBSCRIBE b\r\n"), "-" REPLY_SHARD_REMOVED);
}

Test(gateway, of_a_forgotten_shard_refuses_changes_of_the_catalog) {
    struct client *removed = connect_to(C, true);
    EXPECT(ask(removed, "FUNCTION FLUSH\r\n"), "+OK");
    move(C, A, "c");
    EXPECT(CALL(A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"), shard_box_node(&box, C)),
           "+OK");
    AWAIT(replica_shard_is_removed(replica_of(removed)));
    EXPECT(ask(removed, "FUNCTION FLUSH\r\n"),
           "-" REPLY_SHARD_REMOVED ". Use another node, or CONFIG SET cluster-enabled no");
    EXPECT(ask(removed, "RAFT SET cluster-enabled 0\r\n"), "+OK");
}

Test(admission, a_group_without_other_shards_runs_any_transaction_of_one_slot, .fini = end) {
    shard_box_begin(&box, 1, 1);
    client = connect_to(A, true);
    EXPECT(ask(client, "MULTI\r\nDBSIZE\r\nGET b\r\nUNSUBSCRIBE x\r\nEXEC\r\n"),
           "+OK +QUEUED +QUEUED +QUEUED *3 :0 $-1 *3 $11 unsubscribe $1 x :0");
}

Test(admission, a_node_that_loads_a_snapshot_forwards_nothing, .fini = end) {
    static char value[16 * KIB];
    begin(3);
    struct replica_box *group = &box.groups[A];
    client = connect_to(A, true);
    group->cut[client->box->node] = true;
    for (uint32_t i = 0; i < 16; i++)
        EXPECT(CALL(A, BYTES("SET"), BYTES("a"), bytes_of(value, sizeof(value))), "+OK");
    cr_assert(replica_box_snapshot(group, shard_box_leader(&box, A)));
    shard_box_run(&box, 50 * MS);
    group->cut[client->box->node] = false;
    for (uint32_t step = 0; !replica_is_unloaded(replica_of(client)); step++) {
        cr_assert_lt(step, 20000);
        replica_box_run(group, 50);
    }
    EXPECT(ask(client, "GET b\r\nMULTI\r\nDISCARD\r\n"),
           "-LOADING Hamok is loading a snapshot +OK +OK");
    AWAIT(replica_serves(replica_of(client)));
    EXPECT(ask(client, "GET b\r\n"), "$-1");
}

/* --- long pipelines and large commands -------------------------------------------------------- */

Test(gateway, divides_a_long_pipeline_into_rounds) {
    static const struct {
        const char *command, *reply;
        uint32_t count;
        uint64_t batches;
    } cases[] = {
        {"DEL b\r\n", ":0\r\n", 4100, 2},
        {"MGET a d\r\n", "*2\r\n$-1\r\n$-1\r\n", 40, 0},
        {"GET b\r\n", "$-1\r\n", 200, 0},
        {"GET b\r\nGET b\r\nDEL b\r\n", "$-1\r\n$-1\r\n:0\r\n", 40, 2},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer commands = {0}, replies = {0};
        repeat(&commands, cases[i].command, cases[i].count);
        buffer_append_byte(&commands, '\0');
        repeat(&replies, cases[i].reply, cases[i].count);
        uint64_t before = batches();
        send_text(client, commands.data);
        AWAIT(client->box->replies.size >= replies.size);
        cr_expect(bytes_equal(buffer_bytes(&client->box->replies), buffer_bytes(&replies)),
                  "case %zu", i);
        cr_expect_eq(batches() - before, cases[i].batches, "case %zu", i);
        client->box->replies.size = 0;
        buffer_clear(&commands);
        buffer_clear(&replies);
    }
}

Test(gateway, sends_watch_after_the_commands_for_other_shards_in_slot_order) {
    replica_set_gateway_config(
        gateway, (struct gateway_config){.orders_by_slot = true, .allows_splits = true});
    separate(A, B);
    send_text(client, "GET b\r\nWATCH c\r\nMULTI\r\nGET c\r\nEXEC\r\n");
    EXPECT(after(20 * MS, client), "");
    EXPECT(call(C, "SET", "c", "1"), "+OK");
    heal();
    EXPECT(next(client), "$-1 +OK +OK +QUEUED *1 $1 1");
}

Test(gateway, limits_a_round_to_1_mib) {
    send_text(client, "GET c\r\nSET b 1\r\n");
    send_set(client, "b", (size_t)600 * KIB);
    send_set(client, "b", (size_t)601 * KIB);
    EXPECT(after(50 * MS, client), "$-1 +OK +OK +OK");
    cr_expect_eq(batches(), 2);
    EXPECT(ask(client, "STRLEN b\r\n"), ":615424");
}

Test(gateway, ends_a_batch_with_the_round_that_exceeds_1_mib) {
    struct client *second = connect_to(A, true), *third = connect_to(A, true);
    send_set(client, "b", (size_t)600 * KIB);
    separate(A, B);
    send_text(second, "GET c\r\n"); /* The next two commands wait for it, and form one round. */
    send_set(second, "b", (size_t)500 * KIB);
    send_text(second, "STRLEN b\r\n");
    EXPECT(after(20 * MS, second), "$-1");
    send_set(third, "b", (size_t)70 * KIB);
    heal();
    EXPECT(next(client), "+OK");
    EXPECT(next(second), "+OK :512000");
    EXPECT(next(third), "+OK");
    cr_expect_eq(batches(), 2);
}

Test(gateway, acknowledges_a_large_reply_before_the_next_hello) {
    send_set(client, "b", (size_t)1100 * KIB);
    EXPECT(next(client), "+OK");
    cr_expect_eq(strncmp(ask(client, "GETDEL b\r\n"), "$1126400 ", 9), 0);
    cr_expect_eq(replica_gateway_figures(shard_box_replica(&box, B)).result_bytes, 0);
}

Test(gateway, counts_the_copies_of_a_request_only_against_the_default_memory_limit) {
    struct client_memory_limit limit = {.total_bytes = (uint64_t)350 * KIB, .is_configured = true};
    replica_set_client_memory_limit(gateway, limit);
    send_set(client, "b", (size_t)100 * KIB);
    EXPECT(next(client), "+OK");
    limit.is_configured = false;
    replica_set_client_memory_limit(gateway, limit);
    client = connect_to(A, true); /* The fixture never reports the first one's reply as sent. */
    send_set(client, "b", (size_t)101 * KIB);
    EXPECT(after(20 * MS, client), "");
    cr_expect(is_ending(client));
    EXPECT(CALL(B, BYTES("STRLEN"), BYTES("b")), ":102400");
}

/* --- users ------------------------------------------------------------------------------------ */

static struct client *connect_as_ann(void) {
    EXPECT(CALL(A, BYTES("RAFT"), BYTES("USER"), BYTES("ann"), BYTES("allchannels"), BYTES("on"),
                BYTES("allkeys"), BYTES("+@read"), BYTES("+incr")),
           "+OK");
    struct client *ann = connect_to(A, true);
    ann->box->session->user = storages_find_user(replica_storages(gateway), BYTES("ann"))->number;
    return ann;
}

Test(gateway, names_each_user_of_a_batch) {
    struct client *ann = connect_as_ann();
    send_text(ann, "INCR b\r\n");
    send_text(client, "DECR b\r\n");
    EXPECT(next(ann), ":1");
    EXPECT(next(client), ":0");
    cr_expect_eq(batches(), 1);
}

Test(gateway, refuses_the_queued_commands_of_a_deleted_user) {
    struct client *ann = connect_as_ann();
    separate(A, C);
    send_text(ann, "GET c\r\nMGET a b\r\n");
    send_text(client, "RAFT USERS all allchannels \"default on nopass ~* &* +@all\"\r\n");
    AWAIT(storages_find_user(replica_storages(gateway), BYTES("ann")) == NULL);
    heal();
    EXPECT(next(client), "+OK");
    EXPECT(after(200 * MS, ann), "-NOPERM this user has no permissions to run the 'get' command "
                                 "-NOPERM this user has no permissions to run the 'mget' command");
}

/* --- blocked clients -------------------------------------------------------------------------- */

Test(gateway, forwards_client_unblock_to_the_shard_of_the_blocked_command) {
    static const char *const cases[][2] = {{"TIMEOUT", "*-1"}, {"ERROR", "-" REPLY_UNBLOCKED}};
    struct client *admin = connect_to(A, true), *namesake = connect_to(B, false);
    send_text(namesake, "BLPOP {b}other 0\r\n");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        block(client, "BLPOP b 0\r\n");
        (void)snprintf(text, sizeof(text), "CLIENT UNBLOCK %llu %s\r\n",
                       (unsigned long long)client->box->session->id, cases[i][0]);
        EXPECT(ask(admin, text), ":1");
        EXPECT(next(client), cases[i][1]);
        EXPECT(ask(admin, text), ":0");
    }
    EXPECT(after(MS, namesake), "");
}

Test(gateway, unblocks_only_the_clients_of_a_silent_shard) {
    gateway->config.silence_us = (uint64_t)500 * MS;
    struct client *other = client;
    client = connect_to(A, true);
    block(other, "BLPOP c 0\r\n");
    block(client, "BLPOP b 0\r\n");
    separate(A, B);
    EXPECT(next(client), "-UNBLOCKED the shard of this key has not answered for too long");
    cr_expect_eq(replica_gateway_figures(gateway).unreachable_shards, 1);
    cr_expect(is_ending(client) && !is_ending(other));
    heal();
    AWAIT(replica_gateway_figures(gateway).unreachable_shards == 0);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    shard_box_run(&box, 20 * MS);
    EXPECT(CALL(B, BYTES("LLEN"), BYTES("b")), ":1");
}

Test(gateway, puts_an_element_back_at_the_new_owner_of_its_slot) {
    struct client *second = connect_to(A, true);
    block(client, "BLPOP b 0\r\n");
    block(second, "BLPOP {b}other 0\r\n");
    separate(A, B);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    leave(client);
    leave(second);
    move(B, C, "b");
    AWAIT(shard_box_state(&box, A)->owners[key_slot(BYTES("b"))] == C);
    heal();
    shard_box_run(&box, 300 * MS);
    cr_expect(!replica_gateway_is_busy(gateway));
    EXPECT(CALL(C, BYTES("LRANGE"), BYTES("b"), BYTES("0"), BYTES("-1")), "*1 $1 x");
}

/* --- the driver ------------------------------------------------------------------------------- */

Test(gateway, is_busy_while_a_reachable_shard_owes_it_a_result) {
    cr_expect(!replica_gateway_is_busy(gateway));
    block(client, "BLPOP c 0\r\n");
    cr_expect(!replica_gateway_is_busy(gateway));
    struct client *writer = connect_to(A, true);
    send_text(writer, "SET {c}other 1\r\n");
    cr_expect(replica_gateway_is_busy(gateway));
    EXPECT(next(writer), "+OK");
    cr_expect(!replica_gateway_is_busy(gateway));
    separate(A, C);
    leave(client);
    cr_expect(replica_gateway_is_busy(gateway));
    shard_box_run(&box, 500 * MS);
    cr_expect(!replica_gateway_is_busy(gateway));
}

Test(gateway, records_where_a_client_has_written) {
    const struct session *session = client->box->session;
    struct gateway_writes writes = session_gateway_writes(session);
    cr_expect(writes.own_index == 0 && !writes.has_foreign);
    EXPECT(ask(client, "GET b\r\nSET a 1\r\n"), "$-1 +OK");
    writes = session_gateway_writes(session);
    cr_expect(writes.own_index == replica_applied_index(gateway) && !writes.has_foreign);
    EXPECT(ask(client, "SET b 1\r\n"), "+OK");
    writes = session_gateway_writes(session);
    cr_expect(writes.has_foreign && writes.copies == 1);
}

static void note(const char *prefix, struct bytes word) {
    size_t size = strlen(text);
    (void)snprintf(text + size, sizeof(text) - size, "%s%.*s", prefix, (int)word.size, word.data);
}

static void write_line(const struct session *session, int level, struct bytes line) {
    cr_expect(session == client->box->session && level == 3);
    note("", line);
}

Test(gateway, passes_a_scripts_log_lines_to_the_clients_node) {
    gateway->config.write_line = write_line;
    EXPECT(ask(client, "EVAL \"redis.log(redis.LOG_WARNING, 'hello')\" 1 b\r\n"), "$-1");
    EXPECT(text, "hello");
}

static uint64_t read_clock_ns(void) {
    return 0;
}

static void note_run(struct session *session, const struct replica_observed *observed) {
    (void)session;
    note("", bytes_of_text(observed->command->name));
    for (uint32_t i = 1; i < observed->count; i++)
        note(" ", observed->args[i]);
    note(observed->errors > 0 ? " (failed)" : "", BYTES(";"));
}

Test(gateway, reports_the_commands_that_have_run_to_the_observer) {
    static const struct replica_observer observer = {.clock_ns = read_clock_ns, .ran = note_run};
    static const char *const cases[][2] = {
        {"SET b x\r\nINCR b\r\nMGET a b\r\n", "set b x;incr b (failed);mget a b;"},
        {"WATCH b\r\nWATCH {b}2\r\nMULTI\r\nUNWATCH\r\nGET b\r\nEXEC\r\n",
         "watch b;watch {b}2;multi;unwatch;get b;exec;"},
        {"WATCH b\r\nDEL b\r\n", "watch b;del b;"},
        {"MULTI\r\nGET b\r\nEXEC\r\n", "multi;exec;"},
    };
    gateway->config.observer = &observer;
    for (uint8_t protocol = 2; protocol <= 3; protocol++) {
        client->box->session->protocol = protocol;
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            text[0] = '\0';
            (void)ask(client, cases[i][0]);
            EXPECT(text, cases[i][1]);
        }
    }
    text[0] = '\0';
    gateway->config.unsealed_wait_us = (uint64_t)100 * MS;
    separate(A, B);
    EXPECT(ask(client, "GET b\r\n"),
           "-CLUSTERDOWN the shard of this key does not answer: this attempt was not executed");
    EXPECT(text, "");
    gateway->config.observer = NULL;
}

Test(gateway, a_departure_precedes_later_commands_at_every_stage) {
    enum { UNREAD, SENT, BLOCKED };
    struct client *producer = connect_to(A, true);
    for (int stage = UNREAD; stage <= BLOCKED; stage++) {
        struct client *worker = connect_to(A, true);
        struct session *session = worker->box->session;
        if (stage == UNREAD) replica_client_departs(replica_of(worker), session, DEPARTURE_HUNG_UP);
        send_text(worker, "BLMOVE b {b}taken LEFT RIGHT 0\r\n");
        if (stage == BLOCKED) AWAIT(session->is_blocked_remotely);
        replica_client_departs(replica_of(worker), session, DEPARTURE_HUNG_UP);
        EXPECT(ask(producer, "RPUSH b job\r\n"), ":1");
        EXPECT(ask(producer, "DEL b\r\n"), ":1");
    }
}

/* The push is in the shard's log before the departure, and the session is not closed yet. */
Test(gateway, an_element_for_a_departed_client_is_put_back) {
    cr_expect_not(replica_gateway_has_blocked(gateway));
    struct client *worker = block(connect_to(A, true), "BLPOP b 0\r\n");
    cr_expect(replica_gateway_has_blocked(gateway));
    separate(A, B);
    EXPECT(call(B, "RPUSH", "b", "job"), ":1");
    EXPECT(CALL(B, BYTES("LLEN"), BYTES("b")), ":0");
    replica_client_departs(gateway, worker->box->session, DEPARTURE_HUNG_UP);
    heal();
    EXPECT(after(SECOND, worker), "");
    EXPECT(ask(client, "LLEN b\r\n"), ":1");
    leave(worker);
    cr_expect_not(replica_gateway_has_blocked(gateway));
}

Test(gateway, a_half_closed_client_gets_an_element_that_was_there_already) {
    EXPECT(ask(client, "RPUSH b job\r\n"), ":1");
    replica_client_departs(gateway, client->box->session, DEPARTURE_HUNG_UP);
    cr_expect_not_null(strstr(ask(client, "BLPOP b 0\r\n"), "job"));
    shard_box_run(&box, SECOND);
    EXPECT(CALL(B, BYTES("LLEN"), BYTES("b")), ":0");
}

Test(gateway, a_refused_read_stops_the_deletions_that_may_reach_its_key) {
    static const char *const pipelines[] = {"GET b\r\nDEL b\r\n", "GET b\r\nFLUSHDB\r\n",
                                            "MGET b c\r\nDEL b\r\n", "GET c\r\nGET b\r\nDEL b\r\n"};
    EXPECT(ask(client, "SETRANGE b 299999 x\r\n"), ":300000");
    replica_set_client_memory_limit(gateway,
                                    (struct client_memory_limit){.total_bytes = 200 * KIB});
    for (size_t i = 0; i < COUNT_OF(pipelines); i++) {
        const char *replies = ask(client, pipelines[i]);
        cr_expect(strstr(replies, REPLY_READ_TOO_LARGE) != NULL &&
                      strstr(replies, "an earlier reply of its pipeline") != NULL,
                  "%s%s", pipelines[i], replies);
        EXPECT(ask(client, "STRLEN b\r\n"), ":300000");
    }
    send_text(client, "GET c\r\nDEL b\r\n");
    shard_box_run(&box, SECOND);
    EXPECT(CALL(B, BYTES("EXISTS"), BYTES("b")), ":0");
}
