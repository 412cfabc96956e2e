/* test_whole_databases.c: the databases above 0 in cluster mode, for clients of whole groups. The
 * keys a and b hash to different slots, and {06S} to slot 0. */

#include <stdlib.h>

#include "src/replica/shards/shards_internal.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/shards/balancing/balance_view.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, MS = 1000, VALUE_BYTES = 1000 };

#define MIXED "-" REPLY_MIXED_DATABASES
#define OTHER_DATABASE "-" REPLY_OTHER_DATABASE

static struct shard_box box;
static struct balance_view view;

/* A standalone client of a follower of A, if there is one. */
static struct box_client *connect_to(uint8_t db) {
    uint32_t node = shard_box_leader(&box, A) % box.groups[A].count + 1;
    struct box_client *client = replica_box_client(&box.groups[A], node);
    client->session->is_standalone = true;
    client->session->db = db;
    return client;
}

static const char *ask(struct box_client *client, const char *requests) {
    box_client_send(&box.groups[A], client, requests);
    shard_box_run(&box, 50 * MS);
    return shard_box_take(&box, client);
}

static const char *ask_in(uint8_t db, const char *requests) {
    struct box_client *client = connect_to(db);
    const char *replies = ask(client, requests);
    box_client_close(&box.groups[A], client);
    return replies;
}

static struct storages *storages_of(uint32_t group) {
    return replica_storages(shard_box_replica(&box, group));
}

/* --- the rules -------------------------------------------------------------------------------- */

static const struct {
    uint8_t db;
    const char *requests, *replies;
} rule_cases[] = {
    {1, "MSETNX a 1 b 2\r\nRENAME a c\r\nDEL b c\r\n", ":1 +OK :2"},
    {1, "WATCH a b\r\nMULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n", "+OK +OK +QUEUED +QUEUED *2 :1 :1"},
    {1, "MULTI\r\nINCR a\r\nEXEC NX b\r\n", "+OK +QUEUED *-1"},
    {1, "RPUSH l 1\r\nSET w_1 x\r\nSORT l BY w_* GET w_* ALPHA\r\n", ":1 +OK *1 $1 x"},
    {1, "BRPOP none l 0\r\n", "*2 $1 l $1 1"},
    {1, "EVAL \"#!lua\\nreturn redis.call('mget', 'a', 'b')\" 1 c\r\n", "*2 $1 1 $1 1"},
    {1, "EVAL \"#!lua flags=no-cluster\\nreturn 1\" 0\r\n", ":1"},
    {1, "COPY a c\r\nCOPY a c DB 2\r\nMOVE b 2\r\nSWAPDB 2 3\r\n", ":1 :1 :1 +OK"},
    {3, "DBSIZE\r\n", ":2"},
    {1, "COPY a c DB 0\r\nMOVE a 0\r\nSWAPDB 0 1\r\nSWAPDB 1 0\r\n",
     MIXED " " MIXED " " MIXED " " MIXED},
    {0, "MOVE {06S} 1\r\nSWAPDB 1 2\r\n",
     "-ERR MOVE is not allowed in cluster mode -ERR SWAPDB is not allowed in cluster mode"},
    {1, "RAFT FEED CREATE feed MATCH * MAXLEN 9\r\n", OTHER_DATABASE},
};

static void check_rules(void) {
    for (size_t i = 0; i < COUNT_OF(rule_cases); i++) {
        const char *replies = ask_in(rule_cases[i].db, rule_cases[i].requests);
        cr_expect_str_eq(replies, rule_cases[i].replies, "%s: %s", rule_cases[i].requests, replies);
    }
}

Test(whole_databases, have_no_slot_rules_in_one_group) {
    shard_box_begin(&box, 1, 3);
    check_rules();
    shard_box_end(&box);
}

Test(whole_databases, have_no_slot_rules_on_a_home_with_only_slot_0) {
    shard_box_begin(&box, 2, 3);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, (struct slot_range){1, SLOT_COUNT - 1});
    check_rules();
    cr_expect_not(storages_has_keys_from(storages_of(B), 0));
    shard_box_end(&box);
}

Test(whole_databases, a_scope_is_in_database_0_or_in_the_others) {
    static const struct {
        uint8_t dbs[2];
        const char *key;
        enum slot_verdict verdict;
    } cases[] = {
        {{1, 2}, "a", SLOT_ALLOWED},
        {{0, 0}, "a", SLOT_ALLOWED},
        {{1, 0}, "{06S}", SLOT_MIXED_DATABASES},
        {{0, 1}, "{06S}", SLOT_MIXED_DATABASES},
    };
    shard_box_begin(&box, 1, 1);
    cr_assert_eq(key_slot(BYTES("{06S}")), 0);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct bytes args[] = {BYTES("get"), bytes_of_text(cases[i].key)};
        struct slot_request request = {.command = command_find(box.groups[A].registry, args[0]),
                                       .args = args,
                                       .count = COUNT_OF(args),
                                       .db = cases[i].dbs[0]};
        const struct storages_settings *settings = storages_settings(storages_of(A));
        struct slot_scope scope = {0};
        cr_expect_eq(slot_rules_check(settings, &request, &scope), SLOT_ALLOWED, "case %zu", i);
        request.db = cases[i].dbs[1];
        cr_expect_eq(slot_rules_check(settings, &request, &scope), cases[i].verdict, "case %zu", i);
    }
    shard_box_end(&box);
}

Test(whole_databases, stay_in_use_when_the_mode_is_turned_on) {
    shard_box_begin(&box, 1, 3);
    EXPECT(ask_in(0, "RAFT SET cluster-enabled 0\r\n"), "+OK");
    struct box_client *popper = connect_to(1), *reader = connect_to(1), *other = connect_to(1);
    other->session->is_standalone = false;
    EXPECT(ask(popper, "SET k 1\r\nWATCH k\r\nBLPOP a b 0\r\n"), "+OK +OK");
    EXPECT(ask(reader, "XREAD BLOCK 0 STREAMS c d $ $\r\n"), "");
    EXPECT(ask(other, "MULTI\r\nDEL k\r\n"), "+OK +QUEUED");
    EXPECT(ask_in(0, "RAFT SET cluster-enabled 2\r\n"), "+OK");
    EXPECT(ask(other, "EXEC\r\nGET k\r\nDEL k\r\n"),
           OTHER_DATABASE " " OTHER_DATABASE " " OTHER_DATABASE);
    EXPECT(ask_in(1, "RPUSH b x\r\nXADD d 1-1 f v\r\n"), ":1 $3 1-1");
    EXPECT(ask(popper, "MULTI\r\nGET k\r\nEXEC\r\n"), "*2 $1 b $1 x +OK +QUEUED *1 $1 1");
    EXPECT(ask(reader, ""), "*1 *2 $1 d *1 *2 $3 1-1 *2 $1 f $1 v");
    box_client_close(&box.groups[A], popper);
    box_client_close(&box.groups[A], reader);
    box_client_close(&box.groups[A], other);
    shard_box_end(&box);
}

/* --- moving slots ----------------------------------------------------------------------------- */

Test(whole_databases, their_clients_ignore_the_slots_that_their_keys_hash_to) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct box_client *popper = connect_to(1), *watcher = connect_to(1);
    EXPECT(ask(popper, "BLPOP a b 0\r\n"), "");
    EXPECT(ask(watcher, "WATCH c\r\n"), "+OK");
    shard_box_migrate(&box, A, B, (struct slot_range){1, SLOT_COUNT - 1});
    EXPECT(ask(watcher, "MULTI\r\nRPUSH b x\r\nEXEC\r\n"), "+OK +QUEUED *1 :1");
    EXPECT(ask(popper, ""), "*2 $1 b $1 x");
    box_client_close(&box.groups[A], popper);
    box_client_close(&box.groups[A], watcher);
    shard_box_end(&box);
}

Test(whole_databases, a_move_of_slot_0_releases_their_waiters_and_aborts_their_watchers) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct box_client *popper = connect_to(1), *watcher = connect_to(1);
    EXPECT(ask(popper, "BLPOP a b 0\r\n"), "");
    EXPECT(ask(watcher, "WATCH c\r\n"), "+OK");
    cr_expect_eq(waiters_count(storages_waiters(storages_of(A))), 1);
    shard_box_migrate(&box, A, B, (struct slot_range){0, 0});
    cr_expect_eq(waiters_count(storages_waiters(storages_of(A))), 0);
    box_client_close(&box.groups[A], popper);
    shard_box_migrate(&box, B, A, (struct slot_range){0, 0});
    EXPECT(ask(watcher, "MULTI\r\nSET c 1\r\nEXEC\r\n"), "+OK +QUEUED *-1");
    box_client_close(&box.groups[A], watcher);
    shard_box_end(&box);
}

Test(whole_databases, survive_a_flush_of_database_0) {
    const struct slot_range claimed = {100, 100};
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, claimed);
    shard_box_run(&box, 2000 * MS);
    EXPECT(ask_in(1, "SET k 1\r\n"), "+OK");
    EXPECT(ask_in(0, "SET a 1\r\nFLUSHDB\r\nDBSIZE\r\n"), "+OK +OK :0");
    /* A shard with an open claim flushes slot by slot. */
    storages_shards(storages_of(A))->claims.claimed[claimed.first] = true;
    shard_state_update_statuses(storages_shards(storages_of(A)));
    EXPECT(ask_in(0, "SET a 1\r\nFLUSHDB\r\nDBSIZE\r\n"), "+OK +OK :0");
    EXPECT(ask_in(1, "DBSIZE\r\nFLUSHALL\r\nDBSIZE\r\n"), ":1 +OK :0");
    shard_box_end(&box);
}

/* --- balancing -------------------------------------------------------------------------------- */

static void fill(uint8_t db, uint32_t count) {
    struct buffer requests = {0};
    for (uint32_t i = 0; i < count; i++)
        buffer_append_format(&requests, "SET key:%04u %0*u\r\n", i, VALUE_BYTES, i);
    buffer_append_byte(&requests, '\0');
    struct box_client *client = connect_to(db);
    box_client_send(&box.groups[A], client, requests.data);
    AWAIT(storages_db_size(storages_of(A), db) == count);
    box_client_close(&box.groups[A], client);
    buffer_clear(&requests);
}

static void begin_filled(uint32_t keys_with_slots, uint32_t whole_keys) {
    shard_box_begin(&box, 2, 1);
    fill(0, keys_with_slots);
    fill(1, whole_keys);
    shard_box_meet_all(&box);
    for (uint32_t group = A; group <= B; group++)
        shard_box_replica(&box, group)->config.shards.sparse_bytes = VALUE_BYTES;
}

static const char *await_goal(void) {
    AWAIT((balance_view_read(shard_box_state(&box, A), &view), !goal_is_open(&view.goal)));
    return view.state;
}

static const char *rebalance(void) {
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("REBALANCE")), "+OK");
    return await_goal();
}

static const char *drain_home(void) {
    struct shard_id id = shard_box_state(&box, A)->records[SHARD_SELF].id;
    return SHARD_BOX_CALL(&box, B, BYTES("RAFT"), BYTES("SHARDS"), BYTES("DRAIN"),
                          bytes_of(&id, sizeof(id)));
}

Test(whole_databases, count_for_the_home_in_a_rebalance) {
    begin_filled(300, 100);
    EXPECT(rebalance(), "done");
    cr_expect_leq(llabs((long long)storages_db_size(storages_of(B), 0) - 200), 5);
    shard_box_end(&box);
}

Test(whole_databases, leave_a_rebalance_uneven_if_they_exceed_a_share) {
    begin_filled(50, 200);
    EXPECT(rebalance(), "uneven");
    cr_expect_not_null(strstr(view.reason, "databases above 0 can't move"), "%s", view.reason);
    cr_expect_geq(storages_db_size(storages_of(B), 0), 48);
    cr_expect_eq(storages_db_size(storages_of(A), 1), 200);
    shard_box_end(&box);
}

Test(whole_databases, do_not_keep_the_slots_of_an_empty_database_0_from_spreading) {
    begin_filled(0, 50);
    EXPECT(rebalance(), "done");
    cr_expect_eq(shard_state_count_slots(shard_box_state(&box, B), SHARD_SELF), SLOT_COUNT / 2);
    shard_box_end(&box);
}

Test(whole_databases, keep_the_home_from_being_drained) {
    begin_filled(10, 1);
    const char *reply = drain_home();
    cr_expect_not_null(strstr(reply, "has keys in a database above 0"), "%s", reply);
    EXPECT(ask_in(1, "FLUSHDB\r\n"), "+OK");
    struct shard_balancing *balancing = &shard_box_replica(&box, A)->shard_links->balancing;
    balancing->entry_index = UINT64_MAX; /* The home plans nothing meanwhile. */
    EXPECT(drain_home(), "+OK");
    EXPECT(ask_in(1, "SET late 1\r\n"), "+OK");
    balancing->entry_index = 0;
    EXPECT(await_goal(), "failed");
    cr_expect_not_null(strstr(view.reason, "has keys in a database above 0"), "%s", view.reason);
    EXPECT(ask_in(1, "GET late\r\n"), "$1 1");
    shard_box_end(&box);
}
