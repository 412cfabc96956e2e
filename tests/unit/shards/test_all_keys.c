/* test_all_keys.c: the commands of standalone clients that cover all shards. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/scripts.h"
#include "storages/shards/claim_commands.h"
#include "storages/shards/cluster_flush.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C, D };
enum { MS = 1000, SECOND = 1000 * MS, LINE_SIZE = 512, KEYS = 60 };

/* The slots of these tags are 3300, 7365 and 15495. */
#define ON_A "{b}"
#define ON_B "{c}"
#define ON_C "{a}"
static const struct slot_range slot_of_b = {7365, 7365};

#define COUNT_SCRIPT "return(redis.call('incr',KEYS[1]))"
#define COUNT_SHA "a79a73d4efb6d4d8861290b54f6770d6422c2144"
#define NO_SHA "0123456789012345678901234567890123456789"
#define NO_SCRIPT "-NOSCRIPT No matching script. Please use EVAL."

static struct shard_box box;

static struct storages *storages_of(uint32_t group) {
    return replica_storages(shard_box_replica(&box, group));
}

/* On a follower, if the group has one. */
static struct box_client *connect_to(uint32_t group) {
    struct replica_box *nodes = &box.groups[group];
    struct box_client *client =
        replica_box_client(nodes, shard_box_leader(&box, group) % nodes->count + 1);
    client->session->is_standalone = true;
    return client;
}

static void send_lines(uint32_t group, struct box_client *client, const char *lines) {
    char text[LINE_SIZE];
    (void)snprintf(text, sizeof(text), "%s\r\nEND\r\n", lines);
    box_client_send(&box.groups[group], client, text);
}

#define LAST_REPLY "-ERR unknown command 'END', with args beginning with: \r\n"

static bool has_replies(const struct box_client *client) {
    struct bytes replies = buffer_bytes(&client->replies), last = BYTES(LAST_REPLY);
    return replies.size >= last.size &&
           bytes_equal(bytes_slice(replies, replies.size - last.size, SIZE_MAX), last);
}

static const char *await_replies(uint32_t group, struct box_client *client) {
    for (uint32_t waited_ms = 0; !has_replies(client); waited_ms++) {
        cr_assert_lt(waited_ms, 70000, "got: %s", shard_box_take(&box, client));
        shard_box_run(&box, MS);
    }
    client->replies.size -= strlen(LAST_REPLY);
    const char *replies = shard_box_take(&box, client);
    box_client_close(&box.groups[group], client);
    return replies;
}

static const char *ask(uint32_t group, const char *lines) {
    struct box_client *client = connect_to(group);
    send_lines(group, client, lines);
    return await_replies(group, client);
}

static void expect_prefix(const char *reply, const char *prefix) {
    cr_expect(strncmp(reply, prefix, strlen(prefix)) == 0, "got: %s", reply);
}

/* Further groups have not met these. */
static void begin(uint32_t groups, uint32_t nodes) {
    shard_box_begin(&box, groups, nodes);
    EXPECT(shard_box_meet(&box, B, A), "+OK");
    EXPECT(shard_box_meet(&box, C, A), "+OK");
    shard_box_migrate(&box, A, B, (struct slot_range){5461, 10921});
    shard_box_migrate(&box, A, C, (struct slot_range){10922, SLOT_COUNT - 1});
    shard_box_run(&box, 100 * MS);
}

static void end(void) {
    shard_box_end(&box);
}

static void fill(void) {
    EXPECT(ask(A, "MSET " ON_A "k 1 " ON_B "k 2 " ON_C "k 3"), "+OK");
}

static bool is_idle(uint32_t group) {
    const struct shard_state *state = shard_box_state(&box, group);
    return shard_state_open_job(state) == NULL && state->step.phase == STEP_NONE;
}

static bool is_unreachable(uint32_t group, uint32_t seen_by) {
    const struct shard_state *state = shard_box_state(&box, seen_by);
    struct shard_id id = shards_own_id(shard_box_replica(&box, group));
    return state->records[shard_state_find(state, &id)].is_unreachable;
}

struct exchange {
    uint32_t group;
    const char *lines, *replies;
};

static void run_exchanges(const struct exchange *cases, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const char *replies = ask(cases[i].group, cases[i].lines);
        cr_expect_str_eq(replies, cases[i].replies, "%s: %s", cases[i].lines, replies);
    }
}

TestSuite(all_keys, .fini = end, .timeout = 120);

/* --- walks ------------------------------------------------------------------------------------ */

#define SPANS                                                                                      \
    "-CROSSSLOT This command concerns all shards, and a transaction runs on one: send it outside " \
    "MULTI"
#define ABORTED "-EXECABORT Transaction discarded because of previous errors."

Test(all_keys, replies_are_those_of_one_database) {
    static const struct exchange cases[] = {
        {B, "SCAN 0\r\nKEYS *\r\nDBSIZE\r\nRANDOMKEY", "*2 $1 0 *0 *0 :0 $-1"},
        {A, "SET " ON_C "s 1\r\nRANDOMKEY", "+OK $4 {a}s"},
        {C, "SET " ON_A "s 1\r\nRPUSH " ON_B "l 1\r\nDBSIZE", "+OK :1 :3"},
        {B, "SCAN 0", "*2 $1 0 *3 $4 {b}s $4 {c}l $4 {a}s"},
        {B, "SCAN 0 MATCH *s", "*2 $1 0 *2 $4 {b}s $4 {a}s"},
        {B, "SCAN 0 TYPE list COUNT 100", "*2 $1 0 *1 $4 {c}l"},
        {B, "SCAN x", "-ERR invalid cursor"},
        {B, "SCAN 0 COUNT 0", "-ERR syntax error"},
        {B, "SCAN 0 MATCH", "-ERR syntax error"},
        {C, "KEYS *s", "*2 $4 {b}s $4 {a}s"},
        {C, "MULTI\r\nDEL " ON_A "s\r\nDBSIZE\r\nEXEC", "+OK +QUEUED " SPANS " " ABORTED},
        {A, "MULTI\r\nFLUSHDB\r\nSCAN 0\r\nEXEC", "+OK " SPANS " " SPANS " " ABORTED},
        {B, "FLUSHALL now\r\nDBSIZE", "-ERR syntax error :3"},
        {B, "FLUSHDB ASYNC\r\nDBSIZE", "+OK :0"},
        {A, "MSET " ON_B "k 1 " ON_C "k 2\r\nDBSIZE\r\nFLUSHALL\r\nDBSIZE", "+OK :2 +OK :0"},
    };
    begin(3, 3);
    run_exchanges(cases, COUNT_OF(cases));
}

/* The client's node has no leader while its group meets another one. */
static struct box_client *ask_without_leader(const char *line) {
    shard_box_begin(&box, 2, 3);
    struct replica_box *joining = &box.groups[1];
    struct box_client *client = connect_to(1);
    joining->cut[client->node] = true;
    AWAIT(replica_data_leader(joining->replicas[client->node]) == 0);
    cr_assert_str_eq(shard_box_meet(&box, 1, 0), "+OK");
    box_client_send(joining, client, line);
    joining->cut[client->node] = false;
    AWAIT(client->replies.size > 0);
    return client;
}

static void expect_refusal_without_leader(const char *line) {
    struct box_client *client = ask_without_leader(line);
    expect_prefix(shard_box_take(&box, client), "-CLUSTERDOWN this node cannot run");
    box_client_close(&box.groups[B], client);
}

Test(all_keys, a_watch_from_before_the_first_meeting_aborts_its_transaction) {
    struct box_client *client = ask_without_leader("WATCH k\r\n");
    (void)shard_box_take(&box, client);
    EXPECT(ask(A, "SET k 1"), "+OK");
    send_lines(B, client, "MULTI\r\nSET k 2\r\nEXEC\r\nGET k");
    EXPECT(await_replies(B, client), "+OK +QUEUED *-1 $1 1");
}

Test(all_keys, a_node_without_a_leader_does_not_answer_for_its_group_alone) {
    expect_refusal_without_leader("DBSIZE\r\n");
}

Test(all_keys, a_node_without_a_leader_does_not_flush_its_group_alone) {
    expect_refusal_without_leader("FLUSHALL\r\n");
}

Test(all_keys, a_transaction_from_before_the_first_meeting_does_not_flush_one_shard) {
    struct box_client *client = ask_without_leader("MULTI\r\nFLUSHALL\r\nEXEC\r\n");
    send_lines(B, client, "DBSIZE");
    expect_prefix(await_replies(B, client), "+OK +QUEUED -CLUSTERDOWN this node cannot run");
}

Test(all_keys, a_key_that_is_due_is_not_listed) {
    begin(3, 1);
    EXPECT(ask(A, "SET " ON_B "k 1 PX 1\r\nSET " ON_C "k 1"), "+OK +OK");
    shard_box_run(&box, MS);
    EXPECT(ask(A, "KEYS *\r\nSCAN 0\r\nRANDOMKEY"), "*1 $4 {a}k *2 $1 0 *1 $4 {a}k $4 {a}k");
}

Test(all_keys, each_slot_counts_once_while_slots_move) {
    begin(3, 1);
    char line[LINE_SIZE];
    for (uint32_t key = 0; key < KEYS; key++) {
        (void)snprintf(line, sizeof(line), "SET %s%u 1", key % 2 != 0 ? ON_B : "k", key);
        EXPECT(ask(A, line), "+OK");
    }
    for (uint32_t group = A; group <= C; group++) {
        shard_box_replica(&box, group)->config.shards.portion_bytes = 100;
        shard_box_replica(&box, group)->config.shards.step_keys = 4;
    }
    for (uint32_t round = 0; round < 4; round++) {
        uint32_t source = round % 2 == 0 ? B : C;
        EXPECT(shard_box_start_job(&box, source, B + C - source, (struct slot_range){5461, 10921}),
               "+OK");
        while (!is_idle(source)) {
            EXPECT(ask(round % 3, "DBSIZE"), ":60");
            expect_prefix(ask(round % 3, "KEYS *"), "*60 ");
            expect_prefix(ask(round % 3, "SCAN 0 COUNT 100"), "*2 $1 0 *60 ");
        }
    }
}

/* --- flushes ---------------------------------------------------------------------------------- */

static bool has_flushed(uint32_t group) {
    return cluster_flush_is_applied(shard_box_state(&box, group), (struct catalog_version){0, 1});
}

/* The slot moves from B to C. The group `late` gets the flush only after the step had time to end.
 */
static void flush_during_step(uint32_t delay_ms, uint32_t late, uint32_t planted) {
    begin(3, 1);
    fill();
    for (uint32_t group = A; group <= C; group++) {
        struct replica *replica = shard_box_replica(&box, group);
        replica->config.shards.planted_gateway = planted;
        replica_set_storages(replica, replica->storages);
    }
    struct box_client *client = connect_to(A);
    EXPECT(shard_box_start_job(&box, B, C, slot_of_b), "+OK");
    shard_box_run(&box, delay_ms * (uint64_t)MS);
    if (late != A) box.unreachable[late] = 1u << A | (delay_ms % 2) << (B + C - late);
    send_lines(A, client, "FLUSHALL");
    shard_box_run(&box, 50 * MS);
    box.unreachable[late] = 0;
    EXPECT(await_replies(A, client), "+OK");
}

Test(all_keys, a_flush_deletes_keys_in_transit_and_keeps_later_writes, .fini = NULL) {
    for (uint32_t variant = 0; variant < 3 * 12; variant++) {
        flush_during_step(variant / 3, variant % 3, 0);
        EXPECT(ask(B, "SET " ON_B "new 1"), "+OK");
        AWAIT(is_idle(B));
        cr_expect(shard_state_owns(shard_box_state(&box, C), slot_of_b.first), "%u", variant);
        const char *keys = ask(C, "KEYS *");
        cr_expect_str_eq(keys, "*1 $6 {c}new", "variant %u: %s", variant, keys);
        if (variant + 1 < 3 * 12) end();
    }
}

Test(all_keys, the_injected_bug_lets_a_key_survive) {
    bool has_survived = false;
    for (uint32_t delay_ms = 0; delay_ms < 12 && !has_survived; delay_ms++) {
        if (delay_ms > 0) end();
        flush_during_step(delay_ms, B, GATEWAY_PLANTED_KEY_SURVIVES_FLUSH);
        AWAIT(is_idle(B));
        has_survived = strcmp(ask(C, "DBSIZE"), ":0") != 0;
    }
    cr_expect(has_survived);
}

Test(all_keys, a_shard_that_misses_a_flush_applies_it_once) {
    begin(3, 1);
    fill();
    box.is_cut[C] = true;
    expect_prefix(ask(B, "FLUSHALL"), "-INCOMPLETE the flush has begun");
    cr_expect(cluster_flush_is_in_progress(shard_box_state(&box, A)));
    EXPECT(ask(B, "SET " ON_B "new 1"), "+OK");
    AWAIT(is_unreachable(C, A));
    EXPECT(ask(B, "FLUSHALL"), "-CLUSTERDOWN a shard is unreachable: not executed");
    box.is_cut[C] = false;
    AWAIT(has_flushed(C) && !cluster_flush_is_in_progress(shard_box_state(&box, A)));
    EXPECT(ask(A, "SET " ON_C "new 1\r\nRAFT SET lfu-log-factor 3\r\nKEYS *"),
           "+OK +OK *2 $6 {c}new $6 {a}new");
}

/* D claims the slot of C's key, and keeps its own key through both flushes. */
Test(all_keys, a_flush_spares_a_group_that_joins_and_keys_that_are_unclaimed) {
    begin(4, 1);
    fill();
    EXPECT(ask(A, "FLUSHALL"), "+OK");
    EXPECT(SHARD_BOX_CALL(&box, D, BYTES("SET"), BYTES(ON_C "own"), BYTES("1")), "+OK");
    box.is_cut[C] = true;
    AWAIT(is_unreachable(C, A));
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("VACATE"),
                          shard_box_node(&box, C)),
           "+OK");
    AWAIT(shard_box_state(&box, A)->claims.vacant_count > 0);
    struct claim_request claim = {.self = shards_own_id(shard_box_replica(&box, D))};
    claim.slots[key_slot(BYTES(ON_C))] = true;
    struct buffer request = {0};
    claim_request_write(&claim, &request);
    EXPECT(SHARD_BOX_CALL(&box, D, BYTES("RAFT"), BYTES("SHARDS"), BYTES("CLAIM"),
                          buffer_bytes(&request)),
           "+OK");
    buffer_clear(&request);
    shard_box_replica(&box, A)->config.shards.step_timeout_us = 0; /* No step can succeed. */
    EXPECT(shard_box_meet(&box, D, A), "+OK");
    EXPECT(ask(B, "SET " ON_B "k 1\r\nFLUSHALL\r\nGET " ON_B "k"), "+OK +OK $-1");
    for (const char *const *read = (const char *[]){"KEYS *", "DBSIZE", NULL}; *read != NULL;
         read++)
        cr_expect_not_null(strstr(ask(B, *read), "-CLUSTERDOWN"), "%s omits lost slots", *read);
    shard_box_replica(&box, A)->config.shards.step_timeout_us = 2 * SECOND;
    AWAIT(shard_box_state(&box, D)->claims.claimed_count == 0);
    EXPECT(ask(B, "GET " ON_C "own"), "$1 1");
}

/* --- scripts ---------------------------------------------------------------------------------- */

#define EVAL "EVAL \"" COUNT_SCRIPT "\" 1 "
#define EVALSHA "EVALSHA " COUNT_SHA " 1 "
#define LOAD "SCRIPT LOAD \"" COUNT_SCRIPT "\""

static bool has_script(uint32_t group) {
    return storages_find_script(storages_of(group), BYTES(COUNT_SHA)) != NULL;
}

Test(all_keys, a_script_is_found_wherever_it_was_sent) {
    static const struct exchange cases[] = {
        {A, EVALSHA ON_B "n\r\nINCR " ON_B "n", NO_SCRIPT " :1"},
        {A, EVAL ON_A "n\r\n" EVALSHA ON_B "n\r\nINCR " ON_B "n", ":1 :2 :3"},
        {B, "SCRIPT EXISTS " NO_SHA " " COUNT_SHA, "*2 :0 :1"},
        {B, "MULTI\r\nINCR " ON_C "n\r\n" EVALSHA ON_C "n\r\nEVALSHA " NO_SHA " 0\r\nEXEC",
         "+OK +QUEUED +QUEUED +QUEUED *3 :1 :2 " NO_SCRIPT},
        {C, "SCRIPT FLUSH\r\nSCRIPT EXISTS " COUNT_SHA "\r\n" EVALSHA ON_A "n",
         "+OK *1 :0 " NO_SCRIPT},
        {C, "MULTI\r\n" EVAL ON_A "n\r\n" EVALSHA ON_A "n\r\nEXEC", "+OK +QUEUED +QUEUED *2 :2 :3"},
        {C, "SCRIPT SHOW " COUNT_SHA, "$34 " COUNT_SCRIPT},
        {A, "EVAL return(7) 0", ":7"},
        {B, "EVALSHA bc70ae583496ef68242126e5f723b4224435af02 0", ":7"},
        {C, "MULTI\r\nEVALSHA_RO bc70ae583496ef68242126e5f723b4224435af02 0\r\nEXEC",
         "+OK +QUEUED *1 :7"},
        {B, "MULTI\r\nSCRIPT FLUSH\r\nEXEC", "+OK " SPANS " " ABORTED},
        {B, "SCRIPT FLUSH now", "-ERR SCRIPT FLUSH only support SYNC|ASYNC option"},
        {B, "SCRIPT FLUSH\r\n" LOAD, "+OK $40 " COUNT_SHA},
    };
    begin(3, 3);
    run_exchanges(cases, COUNT_OF(cases));
    cr_expect(has_script(A) && has_script(B) && has_script(C));
    expect_prefix(ask(B, "SCRIPT LOAD ("), "-ERR Error compiling script");
}

/* The strict rules can be turned off only in the older shard. */
Test(all_keys, a_script_without_keys_is_found_without_the_strict_rules) {
    static const struct exchange cases[] = {
        {B, "EVAL return(7) 0", ":7"},
        {A, "EVALSHA bc70ae583496ef68242126e5f723b4224435af02 0", ":7"},
        {B, "EVAL return(8) 0", ":8"},
        {A, "MULTI\r\nEVALSHA ac755094c6f49e2db217979cda1c2f2456002853 0\r\nEXEC",
         "+OK +QUEUED *1 :8"},
    };
    shard_box_begin_older(&box, 2, 1, A);
    shard_box_meet_all(&box);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("standalone-strict-scripts"),
                          BYTES("2")),
           "+OK");
    AWAIT(storages_settings(storages_of(A))->strict_scripts == STRICT_SCRIPTS_NO);
    run_exchanges(cases, COUNT_OF(cases));
}

Test(all_keys, scripts_work_without_a_shard_and_reach_it_later) {
    begin(3, 1);
    fill();
    box.is_cut[C] = true;
    uint64_t cut_us = box.groups[A].now_us;
    EXPECT(ask(A, LOAD "\r\n" EVALSHA ON_B "n"), "$40 " COUNT_SHA " :1");
    cr_expect_lt(box.groups[A].now_us - cut_us, SECOND);
    EXPECT(ask(B, "SCRIPT EXISTS " COUNT_SHA), "*1 :1");
    EXPECT(ask(A, "EVALSHA " NO_SHA " 1 " ON_B "n"), NO_SCRIPT);
    box.is_cut[C] = false;
    EXPECT(ask(A, EVALSHA ON_C "n\r\nINCR " ON_C "n"), ":1 :2");
    box.is_cut[C] = true;
    expect_prefix(ask(A, "SCRIPT FLUSH"), "-INCOMPLETE a shard has not flushed");
}

Test(all_keys, a_pipeline_with_an_unknown_script_is_not_sent_once_for_each_command) {
    enum { COMMANDS = 100 };
    begin(3, 1);
    struct box_client *client = connect_to(A);
    struct buffer lines = {0};
    for (uint32_t i = 0; i < COMMANDS; i++)
        buffer_append_format(&lines, EVALSHA ON_B "n\r\n");
    buffer_append_byte(&lines, '\0');
    box_client_send(&box.groups[A], client, lines.data);
    buffer_clear(&lines);
    uint64_t before = shard_box_replica(&box, B)->applied_index;
    send_lines(A, client, EVAL ON_C "n\r\n" EVALSHA ON_B "n");
    const char *replies = await_replies(A, client);
    cr_assert_eq(strlen(replies), COMMANDS * strlen(NO_SCRIPT " ") + strlen(":1 :1"));
    cr_expect_lt(shard_box_replica(&box, B)->applied_index - before, COMMANDS / 5);
}
