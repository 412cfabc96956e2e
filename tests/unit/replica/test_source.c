/* test_source.c: a node follows a scripted source. Streams are written as inline commands. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/source/source_apply.h"
#include "src/replica/source/source_replies.h"
#include "src/replica/state/replica_internal.h"
#include "src/replica/state/source_entry.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/state.h"
#include "storages/snapshot/source.h"
#include "tests/unit/fixtures/source_box.h"

#define OTHER_ID "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define MARK "0123456789012345678901234567890123456789"
#define FULL_RESYNC SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID " 100\r\n"
#define ONE_KEY_RDB "REDIS0009\0\1k\1v\xff\0\0\0\0\0\0\0\0"
#define RESTORE_UNKNOWN_TYPE                                                                       \
    "RESTORE new 0 \"\\x1d\\x0a\\x00\\x85\\xb2\\x8d\\x54\\x6f\\x8f\\x35\\x13\""
#define READ_ONLY "-" REPLY_READ_ONLY "\r\n"
#define RECEIVE(literal) source_box_receive(&box, SOURCE_REPLICATION, BYTES(literal))
#define EXPECT(command, reply) cr_expect_str_eq(source_box_ask(&box, command), reply)

static const uint64_t second_us = 1000 * 1000;
static struct source_box box;

static void begin(void) {
    source_box_begin(&box);
}

static void end(void) {
    storages_check(replica_storages(box.replicas.replicas[1]));
    cr_expect_null(replica_trouble(box.replicas.replicas[1]));
    source_box_clear(&box);
}

TestSuite(source, .init = begin, .fini = end);

static const struct source_state *state(void) {
    return source_box_state(&box);
}

static void expect_state(enum source_phase phase, const char *error) {
    cr_expect_str_eq(source_phase_name(state()->phase), source_phase_name(phase), "%s, not %s: %s",
                     source_phase_name(state()->phase), source_phase_name(phase), state()->error);
    cr_expect(error[0] == '\0' ? state()->error[0] == '\0' : strstr(state()->error, error) != NULL,
              "\"%s\", not \"%s\"", state()->error, error);
}

/* Whether the link has sent this since the last call. */
static bool has_sent(const char *text) {
    struct buffer *output = &source_link_connection(box.link, SOURCE_REPLICATION)->output;
    *buffer_reserve(output, 1) = '\0';
    output->size = 0;
    return strstr(output->data, text) != NULL;
}

static void follow(void) {
    EXPECT("RAFT REPLICAOF redis 6379 DISCARD", "+OK\r\n");
}

/* At offset 100, with the key "k". */
static void synchronize(void) {
    follow();
    RECEIVE(FULL_RESYNC "$23\r\n" ONE_KEY_RDB);
    expect_state(SOURCE_STREAMING, "");
}

static void reconnect(void) {
    source_link_failed(box.link, SOURCE_REPLICATION, "reset");
    source_box_run(&box, second_us);
}

static void answer_probe(const char *id, int offset) {
    char info[200], reply[256];
    int size =
        snprintf(info, sizeof(info), "master_replid:%s\r\nmaster_repl_offset:%d\r\n", id, offset);
    (void)snprintf(reply, sizeof(reply), "$%d\r\n%s\r\n", size, info);
    source_box_receive(&box, SOURCE_PROBE, bytes_of_text(reply));
}

/* --- REPLICAOF -------------------------------------------------------------------------------- */

Test(source, own_data_needs_discard_and_stays_until_the_file_begins) {
    EXPECT("SET own 1", "+OK\r\n");
    cr_expect(strstr(source_box_ask(&box, "RAFT REPLICAOF redis 6379"), "DISCARD") != NULL);
    EXPECT("RAFT REPLICAOF redis 65536", "-ERR Invalid master port\r\n");
    EXPECT("RAFT REPLICAOF \"a\\nb\" 1", "-ERR Invalid master host\r\n");
    EXPECT("RAFT REPLICAOF redis 1 FORCE", "-ERR syntax error\r\n");
    expect_state(SOURCE_NONE, "");
    follow();
    EXPECT("RAFT REPLICAOF redis 6379", "+OK Already connected to specified master\r\n");
    RECEIVE(FULL_RESYNC "\n\n");
    EXPECT("GET own", "$1\r\n1\r\n");
    RECEIVE("$23\r\nREDIS");
    EXPECT("GET own", "-" REPLY_LOADING_SOURCE "\r\n");
    cr_expect(strstr(source_box_ask(&box, "RAFT REPLICAOF NO ONE"), "FORCE") != NULL);
    RECEIVE("0009\0\1k\1v\xff\0\0\0\0\0\0\0\0");
    EXPECT("MGET own k", "*2\r\n$-1\r\n$1\r\nv\r\n");
}

Test(source, connects_only_after_the_first_settings_and_the_feature_level) {
    const struct buffer *output = &source_link_connection(box.link, SOURCE_REPLICATION)->output;
    box.settings.awaits_bootstrap = true;
    follow();
    source_box_run(&box, second_us);
    cr_expect_eq(output->size, 0);

    /* As after a first snapshot that names a source. */
    struct replica *replica = box.replicas.replicas[1];
    struct storages *storages = replica->storages;
    uint64_t origin = replica->proposer.origin;
    box.settings.awaits_bootstrap = false;
    storages->level = LEVEL_RELEASED;
    replica->proposer.origin = 0;
    source_link_tend(box.link, &box.settings, replica_box_moment(&box.replicas, 1));
    cr_expect_eq(output->size, 0);
    storages->level = LEVEL_NEWEST;
    replica->proposer.origin = origin;
    source_link_tend(box.link, &box.settings, replica_box_moment(&box.replicas, 1));
    cr_expect_gt(output->size, 0);
}

Test(source, clients_cannot_write) {
    struct box_client *blocked = replica_box_client(&box.replicas, 1);
    box_client_send(&box.replicas, blocked, "BLPOP list 0\r\n");
    source_box_run(&box, 10000);
    /* The write is in the log before the node has applied REPLICAOF. */
    EXPECT("RAFT REPLICAOF redis 6379\r\nSET late 1", "+OK\r\n" READ_ONLY);
    cr_expect(strncmp(blocked->replies.data, "-UNBLOCKED", 10) == 0);
    box_client_close(&box.replicas, blocked);
    synchronize();
    EXPECT("DEL k", READ_ONLY);
    EXPECT("FUNCTION FLUSH", READ_ONLY);
    cr_expect(strstr(source_box_ask(&box, "EVAL \"redis.call('del','k')\" 0"), "READONLY") != NULL);
    EXPECT("EVAL \"return redis.call('get','k')\" 0", "$1\r\nv\r\n");
    EXPECT("PUBLISH channel text", ":0\r\n");
    RECEIVE("PFADD log a\r\n");
    EXPECT("PFCOUNT log", ":1\r\n");
    EXPECT("GETBIT log 120", ":1\r\n"); /* The cached count is still marked as stale. */
}

/* --- the handshake and the file --------------------------------------------------------------- */

Test(source, reports_a_failed_handshake_and_tries_again) {
    static const struct {
        struct bytes input;
        const char *error;
    } cases[] = {
        {BYTES("-NOAUTH Authentication required.\r\n"), "set masterauth"},
        {BYTES("-LOADING Redis is loading\r\n"), "not available: LOADING"},
        {BYTES("HTTP/1.1 400 Bad Request\r\n"), "does not speak the Redis protocol"},
        {BYTES("\x15\x03\x01\n"), "does not speak the Redis protocol"},
        {BYTES(SOURCE_BOX_GREETING "-NOPERM \x1b[0m\r\n"), "refused PSYNC: NOPERM ?[0m"},
        {BYTES(SOURCE_BOX_GREETING "+CONTINUE\r\n"), "unexpected reply"},
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC short 1\r\n"), "unexpected reply"},
        {BYTES(SOURCE_BOX_GREETING "+OK\r\n"), "unexpected reply"},
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID "\r\n"), "unexpected reply"},
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID " x\r\n"), "unexpected reply"},
        {BYTES("x\n"), "does not speak the Redis protocol"},
        {BYTES(FULL_RESYNC "$18446744073709551615\r\n"), "did not send its RDB file"},
        {BYTES(FULL_RESYNC "-ERR BGSAVE failed\r\n"), "did not send its RDB file"},
        {BYTES(FULL_RESYNC "$EOF:short\r\n"), "did not send its RDB file"},
    };
    follow();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        source_box_receive(&box, SOURCE_REPLICATION, cases[i].input);
        expect_state(SOURCE_CONNECTING, cases[i].error);
        source_box_run(&box, second_us);
    }
    source_box_run(&box, 5 * second_us);
    expect_state(SOURCE_CONNECTING, "sent nothing for 5 s");
}

Test(source, never_shows_the_password) {
    box.settings.password = BYTES("secret");
    follow();
    cr_expect(has_sent("AUTH\r\n$6\r\nsecret\r\n"));
    RECEIVE("-ERR unknown command 'AUTH', with args beginning with: 'secret'\r\n");
    expect_state(SOURCE_CONNECTING, "authentication failed");
    cr_expect_null(strstr(state()->error, "secret"));
}

Test(source, finds_the_end_mark_wherever_the_input_is_divided) {
    static const struct bytes input = BYTES(FULL_RESYNC "$EOF:" MARK "\r\n" ONE_KEY_RDB MARK);
    for (size_t cut = sizeof(FULL_RESYNC); cut < input.size; cut++) {
        follow();
        source_box_receive(&box, SOURCE_REPLICATION, bytes_slice(input, 0, cut));
        source_box_receive(&box, SOURCE_REPLICATION, bytes_slice(input, cut, SIZE_MAX));
        expect_state(SOURCE_STREAMING, "");
        cr_expect(has_sent("ACK\r\n$3\r\n100\r\n"));
    }
}

static void expect_no_data(void) {
    cr_expect(strstr(source_box_ask(&box, "DBSIZE"), "-LOADING a full sync has deleted") != NULL);
    cr_expect_eq(storages_db_size(replica_storages(box.replicas.replicas[1]), 0), 0);
}

Test(source, drops_a_bad_file) {
    static const struct {
        struct bytes input;
        const char *error;
    } cases[] = {
        {BYTES(FULL_RESYNC "$14\r\nREDIS0009\0\1k\1v"), "truncated"},
        {BYTES(FULL_RESYNC "$0\r\n"), "truncated"},
        {BYTES(FULL_RESYNC "$9\r\nREDIS0099"), "RDB version 99"},
        {BYTES(FULL_RESYNC "$99\r\nREDIS0009\0\1k\1v\7\1m\1"), "module"},
        {BYTES(FULL_RESYNC "$23\r\nREDIS0009\0\1k\1v\xff\1\0\0\0\0\0\0\0"), "checksum"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        follow();
        source_box_receive(&box, SOURCE_REPLICATION, cases[i].input);
        expect_state(SOURCE_STOPPED, cases[i].error);
        expect_no_data();
    }
}

Test(source, repeats_an_interrupted_full_sync) {
    follow();
    /* Neither the size nor the number of keys that the source claims allocates anything. */
    RECEIVE(FULL_RESYNC "$999999999999\r\nREDIS0009\xfb\x80\xf0\0\0\0\0\0\1k\1v");
    expect_state(SOURCE_LOADING, "");
    cr_expect_not(replica_snapshot_may_begin(box.replicas.replicas[1]));
    source_link_failed(box.link, SOURCE_REPLICATION, "reset");
    source_box_run(&box, 10000);
    expect_state(SOURCE_CONNECTING, "incomplete: reset");
    cr_expect(replica_box_snapshot(&box.replicas, 1));
    source_box_run(&box, second_us);
    RECEIVE(FULL_RESYNC "$23\r\nREDIS");
    source_box_restart(&box);
    expect_state(SOURCE_CONNECTING, "leader changed");
    expect_no_data();
    source_box_run(&box, second_us);
    RECEIVE(FULL_RESYNC "$23\r\n" ONE_KEY_RDB);
    EXPECT("DBSIZE", ":1\r\n");
}

static void break_full_sync(void) {
    follow();
    RECEIVE(FULL_RESYNC "$23\r\nREDIS0009\0\1k\1v");
    source_link_failed(box.link, SOURCE_REPLICATION, "reset");
    source_box_run(&box, 10000);
}

Test(source, only_force_accepts_the_loss_after_a_broken_full_sync) {
    break_full_sync();
    cr_expect(replica_box_snapshot(&box.replicas, 1));
    source_box_restart(&box);
    expect_no_data();
    EXPECT("SET a 1", READ_ONLY);
    EXPECT("RAFT REPLICAOF other 6379", "+OK\r\n");
    cr_expect(strstr(source_box_ask(&box, "RAFT REPLICAOF NO ONE"), "FORCE") != NULL);
    expect_no_data();
    EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
    EXPECT("DBSIZE", ":0\r\n");
}

Test(source, a_broken_full_sync_leaves_an_empty_database_at_level_23) {
    source_box_clear(&box);
    source_box_begin_at_level(&box, LEVEL_OF_RESTORE - 1);
    break_full_sync();
    EXPECT("DBSIZE", ":0\r\n");
    source_box_run(&box, second_us);
    RECEIVE(FULL_RESYNC "$23\r\nREDIS");
    EXPECT("MULTI\r\nEXEC XX k", "+OK\r\n*-1\r\n");
}

Test(source, a_recovery_drops_a_partial_file) {
    source_apply_recovery(box.replicas.replicas[1]);
    expect_state(SOURCE_NONE, "");
    follow();
    RECEIVE(FULL_RESYNC "$23\r\nREDIS0009\0\1k\1v");
    source_apply_recovery(box.replicas.replicas[1]);
    expect_state(SOURCE_CONNECTING, "recovered");
    expect_no_data();
}

/* --- the stream ------------------------------------------------------------------------------- */

Test(source, applies_only_whole_transactions) {
    synchronize();
    RECEIVE("SELECT 20\r\nMULTI\r\nINCR a\r\n");
    cr_expect_eq(state()->offset, 111);
    cr_expect_eq(storages_db_size(replica_storages(box.replicas.replicas[1]), 20), 0);
    reconnect();
    RECEIVE(SOURCE_BOX_GREETING);
    cr_expect(has_sent("PSYNC\r\n$40\r\n" SOURCE_BOX_ID "\r\n$3\r\n112\r\n"));
    RECEIVE("+CONTINUE " OTHER_ID "\r\nMULTI\r\nINCR a\r\nMOVE a 30\r\nEXEC\r\nPING\r\n");
    cr_expect_str_eq(state()->id, OTHER_ID);
    cr_expect(has_sent("ACK\r\n$3\r\n149\r\n"));
    cr_expect_eq(storages_db_size(replica_storages(box.replicas.replicas[1]), 30), 1);
}

Test(source, delivers_the_messages_of_the_source) {
    synchronize();
    (void)source_box_ask(&box, "SUBSCRIBE c");
    box.client->replies.size = 0;
    RECEIVE("PUBLISH c m\r\nSPUBLISH other m\r\nPFCOUNT none\r\n");
    cr_expect(box_client_expect(&box.replicas, box.client,
                                "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n"));
    expect_state(SOURCE_STREAMING, "");
}

Test(source, only_the_source_expires) {
    synchronize();
    RECEIVE("SET late 1 PXAT 1000\r\nHSET h f 1\r\nHPEXPIREAT h 1000 FIELDS 1 f\r\n");
    source_box_run(&box, second_us);
    EXPECT("GET late", "$-1\r\n");
    EXPECT("HGET h f", "$-1\r\n");
    RECEIVE("PERSIST late\r\nHPERSIST h FIELDS 1 f\r\nPEXPIREAT k 1000\r\n");
    EXPECT("GET late", "$1\r\n1\r\n");
    EXPECT("HGET h f", "$1\r\n1\r\n");
    EXPECT("DBSIZE", ":3\r\n");
    EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
    EXPECT("DBSIZE", ":2\r\n");
}

Test(source, a_read_hides_a_key_whose_ttl_ends_while_the_source_is_silent) {
    synchronize();
    RECEIVE("PEXPIRE k 500\r\n");
    EXPECT("EXISTS k", ":1\r\n");
    source_box_run(&box, second_us);
    EXPECT("EXISTS k", ":0\r\n");
}

Test(source, keeps_the_delivery_time_of_a_source_whose_clock_is_ahead) {
    char claim[100];
    uint64_t ahead_ms = replica_box_moment(&box.replicas, 1).wall_ms + 500;
    (void)snprintf(claim, sizeof(claim), "XCLAIM s g c 0 1-1 TIME %" PRIu64 " FORCE\r\n", ahead_ms);
    synchronize();
    RECEIVE("XADD s 1-1 f v\r\nXGROUP CREATE s g 0\r\n");
    source_box_receive(&box, SOURCE_REPLICATION, bytes_of_text(claim));
    (void)snprintf(claim, sizeof(claim), ":%" PRIu64 "\r\n", ahead_ms);
    cr_expect(strstr(source_box_ask(&box, "XINFO STREAM s FULL"), claim) != NULL);
}

Test(source, caps_a_field_expiry_that_only_valkey_accepts) {
    synchronize();
    RECEIVE("HSET h f 1\r\nHPEXPIREAT h 9223372036854775807 FIELDS 1 f\r\n");
    EXPECT("HPEXPIRETIME h FIELDS 1 f", "*1\r\n:70368744177663\r\n");
}

Test(source, no_budget_holds_the_stream_back) {
    synchronize();
    struct storages *storages = replica_storages(box.replicas.replicas[1]);
    storages_settings(storages)->command_budget = 1;
    RECEIVE("SADD s 1 2 3\r\nSORT s STORE sorted\r\nXADD x MAXLEN = 1 LIMIT 1 1-1 f v\r\n");
    expect_state(SOURCE_STREAMING, "");
    EXPECT("LLEN sorted", ":3\r\n");
}

Test(source, stops_at_what_it_cannot_apply) {
    static const struct {
        const char *stream, *error;
    } cases[] = {
        {"ARSET array 0 1", "cannot apply: ARSET array: on the source, stop using that command"},
        {"MULTI\r\nINCR after\r\nARDEL v 0\r\nEXEC", "cannot apply: ARDEL v"},
        {"GET k", "cannot apply: GET k"},
        {"RAFT EVICT x", "cannot apply: RAFT EVICT"},
        {"SUBSCRIBE channel", "cannot apply: SUBSCRIBE"},
        {"SET k", "cannot apply: SET k"},
        {"EXEC", "cannot apply: EXEC"},
        {"EVAL return 0", "lua-replicate-commands"},
        {"SELECT 256", "database"},
        {"SELECT x", "database"},
        {"SELECT", "database"},
        {"MULTI\r\nMULTI", "cannot apply: MULTI"},
        {"*1\r\n$99999999999", "malformed"},
        {"LPUSH k 1", "failed: lpush k: WRONGTYPE"},
        {RESTORE_UNKNOWN_TYPE, "new: ERR Bad data format: delete that key on the source"},
        {"RESTORE new 0 x", "are wrong: to try it anyway, set rdb-version-check relaxed"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char stream[200];
        (void)snprintf(stream, sizeof(stream), "INCR before\r\n%s\r\nINCR after\r\n",
                       cases[i].stream);
        synchronize();
        source_box_receive(&box, SOURCE_REPLICATION, bytes_of_text(stream));
        expect_state(SOURCE_STOPPED, cases[i].error);
        EXPECT("MGET before after", "*2\r\n$1\r\n1\r\n$-1\r\n");
        cr_expect_eq(source_link_connection(box.link, SOURCE_REPLICATION)->number, 0);
    }
    EXPECT("RAFT REPLICAOF redis 6379", "+OK\r\n");
    RECEIVE(SOURCE_BOX_GREETING);
    cr_expect(has_sent("PSYNC\r\n$1\r\n?\r\n"));
}

Test(source, names_no_remedy_for_a_payload_at_level_23) {
    source_box_clear(&box);
    source_box_begin_at_level(&box, LEVEL_OF_NEWER_DUMPS - 1);
    synchronize();
    RECEIVE(RESTORE_UNKNOWN_TYPE "\r\n");
    cr_expect_str_eq(state()->error,
                     "the source's command failed: restore new: ERR Bad data format");
}

Test(source, keeps_its_copy_if_the_source_restarts_empty) {
    synchronize();
    reconnect();
    RECEIVE(SOURCE_BOX_GREETING "+FULLRESYNC " OTHER_ID " 0\r\n$18\r\n" SOURCE_BOX_EMPTY_RDB);
    cr_expect(replica_box_snapshot(&box.replicas, 1));
    source_box_restart(&box);
    expect_state(SOURCE_STOPPED, "restarted");
    EXPECT("GET k", "$1\r\nv\r\n");
    cr_expect(strstr(source_box_ask(&box, "RAFT REPLICAOF redis 6379"), "DISCARD") != NULL);
}

Test(source, stops_above_maxmemory_and_resumes) {
    synchronize();
    box.settings.is_out_of_memory = true;
    RECEIVE("INCR a\r\n");
    source_box_run(&box, 3 * second_us);
    expect_state(SOURCE_STOPPED, "maxmemory");
    box.settings.is_out_of_memory = false;
    EXPECT("RAFT REPLICAOF redis 6379", "+OK\r\n");
    RECEIVE(SOURCE_BOX_GREETING "+CONTINUE\r\nINCR a\r\n");
    EXPECT("GET a", "$1\r\n1\r\n");
}

static void report_memory(uint64_t data_mb) {
    const uint64_t mb = 1 << 20;
    struct replica_process process = {24 * mb, 12 * mb, data_mb * mb};
    replica_report_process(box.replicas.replicas[1], &process,
                           replica_box_moment(&box.replicas, 1));
    source_box_run(&box, 3 * second_us);
}

Test(source, stops_if_a_member_has_no_memory_left) {
    synchronize();
    report_memory(12);
    expect_state(SOURCE_STOPPED, "no memory left");
}

Test(source, stops_at_an_entry_that_exceeds_a_members_memory) {
    synchronize();
    report_memory(0);
    RECEIVE("SETRANGE a 2999999 x\r\n");
    expect_state(SOURCE_STREAMING, "");
    RECEIVE("COPY a b\r\nCOPY a c\r\nCOPY a d\r\nCOPY a e\r\nCOPY a f\r\n");
    expect_state(SOURCE_STOPPED, "the memory limit of node 1");
    EXPECT("EXISTS f", ":0\r\n");
}

Test(source, stops_after_a_value_that_exceeds_a_members_memory) {
    enum { MEMBERS = 80000 };
    synchronize();
    report_memory(11);
    struct buffer stream = {0};
    buffer_append_format(&stream, "*%d\r\n$4\r\nZADD\r\n$1\r\na\r\n", 2 + 2 * MEMBERS);
    for (int i = 0; i < MEMBERS; i++)
        buffer_append_format(&stream, "$1\r\n1\r\n$5\r\n%05d\r\n", i);
    buffer_append_bytes(&stream, BYTES("SET b 1\r\n"));
    source_box_receive(&box, SOURCE_REPLICATION, buffer_bytes(&stream));
    buffer_clear(&stream);
    source_box_run(&box, second_us);
    expect_state(SOURCE_STOPPED, "the source's commands exceed the memory limit of node 1");
    EXPECT("EXISTS b", ":0\r\n");
}

Test(source, stops_before_a_command_whose_copies_do_not_fit) {
    enum { SIZE = 10000000 };
    synchronize();
    report_memory(0);
    struct buffer stream = {0};
    buffer_append_format(&stream, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n%*s\r\nSET b 1\r\n", SIZE,
                         SIZE, "");
    source_box_receive(&box, SOURCE_REPLICATION, buffer_bytes(&stream));
    buffer_clear(&stream);
    source_box_run(&box, 3 * second_us);
    expect_state(SOURCE_STOPPED, "no memory left");
    EXPECT("EXISTS a b", ":0\r\n");
}

Test(source, keeps_its_copy_if_the_source_restarts_empty_during_a_stop) {
    synchronize();
    box.settings.is_out_of_memory = true;
    source_box_run(&box, 3 * second_us);
    box.settings.is_out_of_memory = false;
    EXPECT("RAFT REPLICAOF redis 6379", "+OK\r\n");
    RECEIVE(SOURCE_BOX_GREETING "+FULLRESYNC " OTHER_ID " 0\r\n$18\r\n" SOURCE_BOX_EMPTY_RDB);
    expect_state(SOURCE_STOPPED, "restarted");
    EXPECT("GET k", "$1\r\nv\r\n");
}

/* A Sentinel sends this after it has promoted another replica. */
Test(source, accepts_a_full_sync_from_a_new_address) {
    synchronize();
    EXPECT("RAFT REPLICAOF redis 6380", "+OK\r\n");
    RECEIVE(SOURCE_BOX_GREETING "+FULLRESYNC " OTHER_ID " 0\r\n$18\r\n" SOURCE_BOX_EMPTY_RDB);
    expect_state(SOURCE_STREAMING, "");
}

Test(source, asks_a_busy_source_for_its_offset_again) {
    const struct source_connection *probe = source_link_connection(box.link, SOURCE_PROBE);
    synchronize();
    source_box_receive(&box, SOURCE_PROBE, BYTES("-BUSY Redis is busy running a script\r\n"));
    source_box_run(&box, second_us);
    cr_expect_neq(probe->number, 0);
    source_box_receive(&box, SOURCE_PROBE, BYTES("-NOPERM no permissions to run 'info'\r\n"));
    source_box_run(&box, second_us);
    cr_expect_eq(probe->number, 0);
}

enum { VOLUME_BYTES = 4 << 20, VALUE_BYTES = 16000 };

static const struct simulated_disk_config small_disk = {
    .delay_min_us = 100, .delay_max_us = 400, .volume_bytes = VOLUME_BYTES};

static void use_small_volume(void) {
    simulated_disk_configure(box.replicas.disks[1], &small_disk);
    source_box_restart(&box);
}

/* Runs as a driver would until the link reads again, or has stopped. */
static void receive_with_backpressure(struct bytes bytes) {
    struct replica *replica = box.replicas.replicas[1];
    char name[DISK_NAME_SIZE];
    for (int steps = 0; steps < 3000 && state()->phase != SOURCE_STOPPED; steps++) {
        if (replica_snapshot_is_due(replica))
            replica_box_write_snapshot(&box.replicas, 1, name, ERROR_NONE);
        if (source_link_may_read(box.link, SOURCE_REPLICATION)) break;
        source_box_run(&box, 10000);
    }
    source_box_receive(&box, SOURCE_REPLICATION, bytes);
}

static void receive_oversized_file(void) {
    static const char zeros[VALUE_BYTES];
    follow();
    RECEIVE(FULL_RESYNC "$999999999\r\nREDIS0009\0\1k\x80\x10\0\0\0");
    for (size_t sent = 0; sent < (size_t)2 * VOLUME_BYTES; sent += sizeof(zeros))
        receive_with_backpressure(bytes_of(zeros, sizeof(zeros)));
}

Test(source, stops_if_the_file_does_not_fit_the_disk) {
    use_small_volume();
    receive_oversized_file();
    expect_state(SOURCE_STOPPED, "no space");
    cr_expect(replica_snapshot_is_due(box.replicas.replicas[1]) ||
              replica_snapshot_status(box.replicas.replicas[1]).made > 0);
}

/* A node that is loading cannot compact its log, so the stop must still fit on its disk. */
static void expect_stop_for_small_followers(uint32_t first) {
    source_box_clear(&box);
    source_box_begin_cluster(&box, 3);
    for (uint32_t node = first; node <= 3; node++) {
        simulated_disk_configure(box.replicas.disks[node], &small_disk);
        replica_box_kill(&box.replicas, node);
        replica_box_boot(&box.replicas, node);
        cr_assert(replica_box_settle(&box.replicas));
    }
    receive_oversized_file();
    source_box_run(&box, second_us);
    expect_state(SOURCE_STOPPED, "no space");
    cr_expect_eq(storages_source(replica_storages(box.replicas.replicas[3]))->phase,
                 SOURCE_STOPPED);
}

Test(source, stops_if_the_file_does_not_fit_the_disks_of_the_majority) {
    expect_stop_for_small_followers(2);
}

Test(source, stops_if_the_file_does_not_fit_the_disk_of_one_follower) {
    expect_stop_for_small_followers(3);
}

Test(source, compacts_the_log_while_it_streams_more_than_the_disk_holds) {
    struct buffer command = {0};
    buffer_append_format(&command, "SET k %0*d\r\n", VALUE_BYTES, 0);
    use_small_volume();
    synchronize();
    uint64_t sent = 0;
    for (; sent < (uint64_t)3 * VOLUME_BYTES; sent += command.size)
        receive_with_backpressure(buffer_bytes(&command));
    for (int i = 0; i < 100 && state()->offset < 100 + sent; i++) {
        receive_with_backpressure((struct bytes){0});
        source_box_run(&box, 10000);
    }
    expect_state(SOURCE_STREAMING, "");
    cr_expect_eq(state()->offset, 100 + sent);
    buffer_clear(&command);
}

static void keep_no_tail(struct replica_config *config) {
    config->raft.tail_bytes_max = 0;
}

Test(source, a_slow_follower_limits_the_entries_that_it_holds) {
    enum { MIB = 1 << 20, FILE_MIB = 24 };
    struct replica_box cluster;
    replica_box_init(&cluster, 3);
    cluster.configure = keep_no_tail;
    cluster.rounds_max = 4;
    uint32_t leader = replica_box_start(&cluster);
    struct replica *slow = cluster.replicas[leader % 3 + 1];
    struct box_client *client = replica_box_client(&cluster, leader);
    box_client_send(&cluster, client, "RAFT REPLICAOF redis 6379\r\n");
    replica_box_run(&cluster, second_us);
    replica_hold(slow, true);
    /* These belong to no generation, so the apply ignores them. */
    struct buffer piece = {0};
    memset(buffer_reserve(&piece, MIB), 0, MIB);
    piece.data[0] = SOURCE_PIECE;
    for (int i = 0; i < FILE_MIB; i++) {
        (void)replica_propose(cluster.replicas[leader], REPLICA_ENTRY_SOURCE,
                              bytes_of(piece.data, MIB));
        replica_box_run(&cluster, 60 * 1000);
    }
    cr_expect_lt(raft_tail_bytes(replica_raft(slow)), (size_t)19 * MIB);
    replica_hold(slow, false);
    replica_box_run(&cluster, 2 * second_us);
    cr_expect_eq(replica_applied_index(slow), replica_applied_index(cluster.replicas[leader]));
    buffer_clear(&piece);
    box_client_close(&cluster, client);
    replica_box_clear(&cluster);
}

static struct apply_marker marker;

static void lend_marker(struct replica_config *config) {
    config->apply_marker = &marker;
}

Test(source, stops_at_an_entry_that_crashes_the_node) {
    apply_marker_reset(&marker, false);
    box.replicas.configure = lend_marker;
    source_box_restart(&box);
    synchronize();
    struct replica *replica = box.replicas.replicas[1];
    replica_hold(replica, true);
    RECEIVE("SET poison 1\r\n");
    struct entry entry;
    cr_assert(raft_entry_at(replica_raft(replica), replica_applied_index(replica) + 1, &entry));
    for (int crashes = 0; crashes < HALT_AFTER_CRASHES; crashes++) {
        apply_marker_recover(&marker);
        marker.index = entry_index(entry.image);
        marker.hash = entry_hash(entry.image);
        marker.running = 1;
    }
    for (int starts = 0; starts < 2; starts++) {
        source_box_restart(&box);
        expect_state(SOURCE_STOPPED, "crashed");
        EXPECT("MGET k poison", "*2\r\n$1\r\nv\r\n$-1\r\n");
    }
}

/* --- the lag ---------------------------------------------------------------------------------- */

static int64_t lag(uint32_t node) {
    return source_current_lag_bytes(box.replicas.replicas[node]);
}

Test(source, the_lag_is_unknown_without_a_link) {
    cr_expect_eq(lag(1), 0);
    follow();
    cr_expect_eq(lag(1), -1);
    RECEIVE(FULL_RESYNC "$23\r\nREDIS0009");
    expect_state(SOURCE_LOADING, "");
    cr_expect_eq(lag(1), -1);
    RECEIVE("\0\1k\1v\xff\0\0\0\0\0\0\0\0");
    cr_expect_eq(lag(1), 0);
    reconnect();
    cr_expect_eq(lag(1), -1);
    RECEIVE(SOURCE_BOX_GREETING "+CONTINUE\r\n");
    cr_expect_eq(lag(1), 0);
    box.settings.is_out_of_memory = true;
    source_box_run(&box, 3 * second_us);
    expect_state(SOURCE_STOPPED, "maxmemory");
    cr_expect_eq(lag(1), -1);
}

Test(source, a_library_that_does_not_load_stops_the_full_sync) {
    follow();
    RECEIVE(FULL_RESYNC "$34\r\nREDIS0010\xf5\x0e#!lua name=l\n(\xff\0\0\0\0\0\0\0\0");
    expect_state(SOURCE_STOPPED, "library 'l'");
}

Test(source, a_failover_is_stuck_if_three_probes_in_a_row_see_it) {
    cr_expect_not(source_link_sees_stuck_failover(box.link));
    synchronize();
    for (uint32_t i = 0; i < 3; i++) {
        cr_expect_not(source_link_sees_stuck_failover(box.link));
        source_box_receive(&box, SOURCE_PROBE,
                           BYTES("$124\r\nmaster_replid:" SOURCE_BOX_ID "\r\n"
                                 "master_repl_offset:100\r\n"
                                 "master_failover_state:failover-in-progress\r\n\r\n"));
        source_box_run(&box, second_us);
    }
    cr_expect(source_link_sees_stuck_failover(box.link));
    answer_probe(SOURCE_BOX_ID, 100);
    cr_expect_not(source_link_sees_stuck_failover(box.link));
}

Test(source, the_lag_grows_while_the_stream_stalls) {
    synchronize();
    int64_t heard_ms = state()->heard_ms;
    answer_probe(SOURCE_BOX_ID, 108);
    cr_expect_eq(lag(1), 8);
    source_box_run(&box, second_us);
    answer_probe(SOURCE_BOX_ID, 116);
    cr_expect_eq(lag(1), 16);
    cr_expect_eq(state()->heard_ms, heard_ms);
    RECEIVE("INCR a\r\nINCR a\r\n");
    cr_expect_eq(lag(1), 0);

    uint64_t index = replica_applied_index(box.replicas.replicas[1]);
    source_box_run(&box, second_us);
    answer_probe(SOURCE_BOX_ID, 116);
    cr_expect_eq(replica_applied_index(box.replicas.replicas[1]), index, "an idle source is free");
}

Test(source, connects_again_only_if_the_probe_shows_that_the_stream_is_stuck) {
    static const struct {
        const char *first_id, *id;
        int offset;
        bool trickles, is_stuck;
    } cases[] = {
        {SOURCE_BOX_ID, SOURCE_BOX_ID, 100, .is_stuck = false}, /* idle */
        {SOURCE_BOX_ID, SOURCE_BOX_ID, 900, .is_stuck = true},
        {SOURCE_BOX_ID, SOURCE_BOX_ID, 900, .trickles = true},
        {SOURCE_BOX_ID, OTHER_ID, 0, .is_stuck = true}, /* restarted */
        {OTHER_ID, OTHER_ID, 900, .is_stuck = false},   /* the probe reaches another server */
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        end();
        begin();
        synchronize();
        answer_probe(cases[i].first_id, 100);
        for (int second = 0; second < 12; second++) {
            cr_expect(second > 9 || source_link_is_up(state()), "case %zu", i);
            source_box_run(&box, second_us);
            answer_probe(cases[i].id, cases[i].offset);
            if (cases[i].trickles) RECEIVE("x");
        }
        cr_expect_eq(source_link_is_up(state()), !cases[i].is_stuck, "case %zu", i);
    }
}

Test(source, does_not_take_its_own_blocked_loop_for_silence) {
    box.settings.timeout_us = 3 * second_us;
    synchronize();
    box.replicas.now_us += 100 * second_us;
    source_box_run(&box, second_us);
    expect_state(SOURCE_STREAMING, "");
    source_box_run(&box, 2 * second_us);
    expect_state(SOURCE_STREAMING, "sent nothing for 3 s");
}

Test(source, the_lag_is_unknown_while_the_source_is_silent) {
    synchronize();
    source_box_run(&box, 6 * second_us);
    cr_expect(source_link_is_up(state()));
    cr_expect_eq(lag(1), -1);
    answer_probe(SOURCE_BOX_ID, 100);
    cr_expect_eq(lag(1), 0);
    source_box_run(&box, 7 * second_us);
    cr_expect_eq(lag(1), -1);
    RECEIVE("INCR a\r\n");
    cr_expect_eq(lag(1), 0);
}

Test(source, the_lag_is_unknown_on_a_partitioned_node) {
    source_box_clear(&box);
    source_box_begin_cluster(&box, 3);
    synchronize();
    answer_probe(SOURCE_BOX_ID, 108);
    source_box_run(&box, second_us);
    cr_expect_eq(lag(3), 8);
    box.replicas.cut[3] = true;
    source_box_run(&box, 2 * second_us);
    cr_expect_eq(lag(2), 8);
    cr_expect_eq(lag(3), -1);
}

/* --- cut-over --------------------------------------------------------------------------------- */

static const struct effects_state *effects(void) {
    return storages_effects_state(replica_storages(box.replicas.replicas[1]));
}

Test(source, no_one_waits_for_the_offset_of_the_source) {
    synchronize();
    answer_probe(SOURCE_BOX_ID, 100); /* too old to count */
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    answer_probe(SOURCE_BOX_ID, 116);
    EXPECT("INCR a", "");
    RECEIVE("INCR a\r\n");
    cr_expect_eq(source_lag_bytes(state()), 8);
    source_box_run(&box, 2 * second_us);
    expect_state(SOURCE_ENDING, "");
    RECEIVE("INCR a\r\n");
    expect_state(SOURCE_NONE, "");
    cr_expect(box_client_expect(&box.replicas, box.client, ":3\r\n"));
    cr_expect(effects_continue_from(effects(), BYTES(SOURCE_BOX_ID), 116));
}

Test(source, no_one_fails_if_the_source_keeps_its_last_writes) {
    synchronize();
    answer_probe(SOURCE_BOX_ID, 100);
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    answer_probe(SOURCE_BOX_ID, 200);
    source_box_run(&box, 4 * second_us);
    expect_state(SOURCE_STOPPED, "did not send");
}

Test(source, no_one_does_not_wait_long_for_a_source_that_hangs) {
    synchronize();
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    source_box_run(&box, second_us + 10000);
    expect_state(SOURCE_NONE, "");
}

Test(source, refuses_a_takeover_at_another_position) {
    static const struct source_failover wrong[] = {
        {BYTES(OTHER_ID), 101}, {BYTES(SOURCE_BOX_ID), 100}, {BYTES(SOURCE_BOX_ID), 102}};
    synchronize();
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        uint64_t ticket = 0;
        const char *error = NULL;
        cr_expect_eq(source_link_take_over(box.link, &wrong[i], &ticket, &error),
                     SOURCE_TAKEOVER_REFUSED);
        cr_expect(strstr(error, "must match") != NULL);
    }
    expect_state(SOURCE_STREAMING, "");
}

static void hand_over_with(const char *options) {
    char command[200];
    EXPECT("RAFT EFFECTS ON 0 100000", "+OK\r\n");
    EXPECT("SET own 1", "+OK\r\n");
    (void)snprintf(command, sizeof(command), "RAFT HANDOVER redis 6379 %s 1", effects()->id);
    EXPECT(command, "-ERR the replication stream is not at this ID and offset\r\n");
    (void)snprintf(command, sizeof(command), "RAFT HANDOVER redis 6379 %s %d %s", effects()->id,
                   (int)effects()->offset, options);
    EXPECT(command, "+OK\r\n");
    expect_state(SOURCE_HANDING_OVER, "");
}

static void hand_over(void) {
    hand_over_with("");
}

/* Redis crashes, restarts from an old dump as a replica, and is promoted by the next attempt. */
Test(source, a_handover_replaces_the_data_only_with_force) {
    hand_over();
    RECEIVE(SOURCE_BOX_GREETING);
    reconnect();
    RECEIVE(FULL_RESYNC "$23\r\n" ONE_KEY_RDB);
    expect_state(SOURCE_STOPPED, "another history");
    EXPECT("GET own", "$1\r\n1\r\n");
    EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
    hand_over_with("FORCE");
    RECEIVE(FULL_RESYNC "$23\r\n" ONE_KEY_RDB);
    expect_state(SOURCE_STREAMING, "");
    EXPECT("MGET own k", "*2\r\n$-1\r\n$1\r\nv\r\n");
}

Test(source, runs_commands_as_redis_8_after_a_handover_to_it) {
    hand_over_with("REDIS8");
    RECEIVE(SOURCE_BOX_GREETING "+CONTINUE\r\nXGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 77\r\n");
    cr_expect(strstr(source_box_ask(&box, "XINFO GROUPS s"), "entries-read\r\n:0\r\n") != NULL);
}

#define VALKEY_RDB "REDIS0011\xfa\x0avalkey-ver\0059.1.0\xff\0\0\0\0\0\0\0\0"

static void expect_entries_read(int count) {
    char text[40];
    (void)snprintf(text, sizeof(text), "entries-read\r\n:%d\r\n", count);
    cr_expect(strstr(source_box_ask(&box, "XINFO GROUPS s"), text) != NULL, "not %d", count);
}

Test(source, keeps_the_entries_read_of_valkey) {
    follow();
    RECEIVE(FULL_RESYNC "$36\r\n" VALKEY_RDB "XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 77\r\n");
    cr_expect(state()->is_redis_8);
    expect_entries_read(77);
    cr_assert(replica_box_snapshot(&box.replicas, 1));
    source_box_restart(&box);
    RECEIVE(SOURCE_BOX_GREETING "+CONTINUE\r\nXGROUP SETID s g 0 ENTRIESREAD 78\r\n");
    expect_entries_read(78);
}

Test(source, keeps_the_entries_read_after_a_handover_to_valkey) {
    hand_over_with("REDIS8 VALKEY");
    RECEIVE(SOURCE_BOX_GREETING "+CONTINUE\r\nXGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 77\r\n");
    expect_entries_read(77);
}

Test(source, runs_the_commands_of_valkey_as_redis_8_at_level_15) {
    source_box_clear(&box);
    source_box_begin_at_level(&box, LEVEL_OF_VALKEY_GROUPS - 1);
    EXPECT("RAFT HANDOVER redis 6379 " OTHER_ID " 0 VALKEY", "-ERR syntax error\r\n");
    follow();
    RECEIVE(FULL_RESYNC "$36\r\n" VALKEY_RDB "XGROUP CREATE s g 0 MKSTREAM ENTRIESREAD 77\r\n");
    cr_expect(strstr(source_box_ask(&box, "XINFO GROUPS s"), "entries-read\r\n:0\r\n") != NULL);
}

#define LAX_FIELD_COMMANDS                                                                         \
    FULL_RESYNC "$36\r\n" VALKEY_RDB "HSET h a 1 b 2\r\nHGETDEL h junk 1 a\r\n"                    \
                "HPERSIST h junk 1 b\r\nHSETEX h KEEPTTL keepttl FIELDS 1 b 3\r\n"                 \
                "HSETEX h PXAT junk PXAT 9999999999999 FIELDS 1 c 4\r\n"

Test(source, accepts_the_lax_field_commands_of_valkey) {
    follow();
    RECEIVE(LAX_FIELD_COMMANDS);
    expect_state(SOURCE_STREAMING, "");
    EXPECT("HMGET h a b c", "*3\r\n$-1\r\n$1\r\n3\r\n$1\r\n4\r\n");
}

Test(source, stops_at_a_lax_field_command_at_level_23) {
    source_box_clear(&box);
    source_box_begin_at_level(&box, LEVEL_OF_VALKEY_FIELDS - 1);
    follow();
    RECEIVE(LAX_FIELD_COMMANDS);
    expect_state(SOURCE_STOPPED, "FIELDS is missing");
}

Test(source, takes_valkey_for_redis_7_0_in_a_log_of_level_12) {
    struct storages *storages = storages_create(1);
    storages_raise_level(storages, LEVEL_OF_SHARDS);
    source_follow(storages, (struct source_address){.host = BYTES("valkey"), .port = 1}, true);
    source_begin_sync(storages, &(struct source_sync){.id = BYTES(SOURCE_BOX_ID)});
    source_load(storages, BYTES(VALKEY_RDB));
    source_finish_sync(storages);
    cr_expect_eq(storages_source(storages)->phase, SOURCE_STREAMING);
    cr_expect_not(storages_source(storages)->is_redis_8);
    storages_destroy(storages);
}

Test(source, hands_over_without_a_full_sync) {
    hand_over();
    RECEIVE(SOURCE_BOX_GREETING);
    cr_expect(has_sent("FAILOVER"));
    reconnect(); /* The reply is lost. */
    expect_state(SOURCE_HANDING_OVER, "reset");
    RECEIVE(SOURCE_BOX_GREETING "-ERR PSYNC FAILOVER can't be sent to a master.\r\n");
    RECEIVE("+CONTINUE " OTHER_ID "\r\nINCR own\r\n");
    expect_state(SOURCE_STREAMING, "");
    EXPECT("GET own", "$1\r\n2\r\n");
}

Test(source, takes_a_handover_back_only_if_redis_cannot_be_a_master) {
    hand_over();
    reconnect();
    expect_state(SOURCE_NONE, "reset");
    hand_over();
    RECEIVE(SOURCE_BOX_GREETING "-NOPERM\r\n");
    expect_state(SOURCE_NONE, "NOPERM");
    hand_over();
    source_box_restart(&box); /* The earlier leader may have promoted it. */
    RECEIVE(SOURCE_BOX_GREETING "-NOPERM\r\n");
    expect_state(SOURCE_HANDING_OVER, "NOPERM");
    source_box_run(&box, second_us);
    RECEIVE(SOURCE_BOX_GREETING "-ERR PSYNC FAILOVER replid must match my replid.\r\n");
    expect_state(SOURCE_NONE, "replid");
    EXPECT("INCR own", ":2\r\n");
}

Test(source, no_one_stops_if_the_missing_writes_need_a_full_sync) {
    static const struct {
        struct bytes input;
        enum source_phase phase;
        const char *error;
    } cases[] = {
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID " 200\r\n"), SOURCE_STOPPED,
         "backlog no longer has"},
        /* A source that has lost writes, or all its data, has none that this cluster lacks. */
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC " SOURCE_BOX_ID " 50\r\n"), SOURCE_NONE, ""},
        {BYTES(SOURCE_BOX_GREETING "+FULLRESYNC " OTHER_ID " 200\r\n"), SOURCE_NONE, ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        synchronize();
        reconnect();
        EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
        source_box_receive(&box, SOURCE_REPLICATION, cases[i].input);
        expect_state(cases[i].phase, cases[i].error);
        EXPECT("GET k", "$1\r\nv\r\n");
    }
}

Test(source, no_one_does_not_let_a_full_sync_begin) {
    synchronize();
    reconnect();
    RECEIVE(FULL_RESYNC);
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    RECEIVE("$18\r\n" SOURCE_BOX_EMPTY_RDB);
    source_box_run(&box, 4 * second_us);
    expect_state(SOURCE_NONE, "");
    EXPECT("GET k", "$1\r\nv\r\n");
}

Test(source, no_one_does_not_wait_long_for_a_source_that_keeps_writing) {
    synchronize();
    answer_probe(SOURCE_BOX_ID, 100);
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    answer_probe(OTHER_ID, 200);
    for (int i = 0; i < 70; i++) {
        if (i == 40) expect_state(SOURCE_ENDING, "");
        RECEIVE("INCR a\r\n");
        source_box_run(&box, 50000);
    }
    expect_state(SOURCE_NONE, "");
}

static const char *take_over(uint64_t next_offset, uint64_t *ticket, enum source_takeover result) {
    const char *error = NULL;
    struct source_failover failover = {BYTES(SOURCE_BOX_ID), next_offset};
    cr_expect_eq(source_link_take_over(box.link, &failover, ticket, &error), result);
    return error == NULL ? "" : error;
}

Test(source, a_takeover_needs_a_streaming_source) {
    uint64_t ticket = 0;
    source_link_confirm_takeover(box.link);
    cr_expect(strstr(take_over(101, &ticket, SOURCE_TAKEOVER_REFUSED), "to a master") != NULL);
    synchronize();
    source_link_confirm_takeover(box.link);
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    cr_expect(strstr(take_over(101, &ticket, SOURCE_TAKEOVER_REFUSED), "complete copy") != NULL);
}

Test(source, a_takeover_waits_for_the_stream_and_ends_when_redis_follows) {
    char reply[200];
    uint64_t ticket = 0;
    synchronize();
    replica_hold(box.replicas.replicas[1], true);
    RECEIVE("INCR a\r\n");
    take_over(109, &ticket, SOURCE_TAKEOVER_WAIT);
    cr_expect_eq(ticket, 0);
    replica_hold(box.replicas.replicas[1], false);
    source_box_run(&box, 10000);
    take_over(109, &ticket, SOURCE_TAKEOVER_WAIT);
    source_box_run(&box, 10000);
    take_over(108, &ticket, SOURCE_TAKEOVER_REFUSED);
    take_over(109, &ticket, SOURCE_TAKEOVER_ACCEPTED);

    /* Redis answers the next PSYNC with this cluster's own ID. */
    source_box_run(&box, second_us);
    expect_state(SOURCE_TAKING_OVER, "");
    (void)snprintf(reply, sizeof(reply), SOURCE_BOX_GREETING "+CONTINUE %s\r\n", effects()->id);
    source_box_receive(&box, SOURCE_REPLICATION, bytes_of_text(reply));
    expect_state(SOURCE_NONE, "");
    take_over(109, &ticket, SOURCE_TAKEOVER_REFUSED);
}

Test(source, a_takeover_needs_the_leader) {
    uint64_t ticket = 0, second = 0;
    source_box_clear(&box);
    source_box_begin_cluster(&box, 3);
    synchronize();
    struct replica *replica = box.replicas.replicas[1];
    box.replicas.cut[1] = true;
    (void)replica_operate(replica,
                          &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = 2});
    replica_turn_end(replica, replica_box_moment(&box.replicas, 1));
    source_box_run(&box, 10000);
    cr_expect(strstr(take_over(101, &ticket, SOURCE_TAKEOVER_REFUSED), "to the leader") != NULL);
    source_box_run(&box, 3 * second_us);
    cr_expect(strstr(take_over(101, &ticket, SOURCE_TAKEOVER_REFUSED), "to the leader") != NULL);
    second = replica_applied_index(replica) + 1; /* as if it had proposed one before */
    take_over(101, &second, SOURCE_TAKEOVER_REFUSED);
    cr_expect_eq(source_link_deadline_us(box.link), UINT64_MAX);
}

/* --- the driver's side, and limits ------------------------------------------------------------ */

Test(source, needs_tending_only_while_it_follows) {
    cr_expect_eq(source_link_deadline_us(box.link), UINT64_MAX);
    box_client_send(&box.replicas, box.client, "RAFT REPLICAOF redis 6379\r\n");
    cr_assert(box_client_expect(&box.replicas, box.client, "+OK\r\n"));
    cr_expect_eq(source_link_deadline_us(box.link), 0);
    source_box_run(&box, 10000);
    cr_expect_gt(source_link_deadline_us(box.link), box.replicas.now_us);
    cr_expect_lt(source_link_deadline_us(box.link), box.replicas.now_us + second_us);
    source_link_failed(box.link, SOURCE_REPLICATION, "first");
    source_link_failed(box.link, SOURCE_REPLICATION, "second");
    cr_expect_not(source_link_may_read(box.link, SOURCE_REPLICATION));
    cr_expect_eq(source_link_deadline_us(box.link), 0);
    source_box_run(&box, 10000);
    source_link_failed(box.link, SOURCE_REPLICATION, "without a connection");
    expect_state(SOURCE_CONNECTING, "first");
    EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
    cr_expect_eq(source_link_deadline_us(box.link), UINT64_MAX);
}

Test(source, logs_in_as_a_user_who_may_not_ping) {
    box.settings.user = BYTES("user");
    box.settings.password = BYTES("secret");
    box.settings.announced_host = BYTES("host");
    follow();
    cr_expect(has_sent("AUTH\r\n$4\r\nuser\r\n$6\r\nsecret\r\n"));
    RECEIVE("-WRONGPASS invalid username-password pair\r\n");
    expect_state(SOURCE_CONNECTING, "WRONGPASS");
    source_box_run(&box, second_us);
    cr_expect(has_sent("ip-address\r\n$4\r\nhost\r\n"));
    RECEIVE("+OK\r\n-NOPERM\r\n+OK\r\n"
            "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+FULLRESYNC " SOURCE_BOX_ID " 100\r\n$23\r\n" ONE_KEY_RDB);
    expect_state(SOURCE_STREAMING, "");
    source_box_run(&box, 10000);
    source_box_receive(&box, SOURCE_PROBE, BYTES("+OK\r\n"));
    answer_probe(SOURCE_BOX_ID, 200);
    RECEIVE("REPLCONF\r\nREPLCONF other\r\nINCR a\r\n");
    cr_expect_eq(source_lag_bytes(state()), 66);
}

Test(source, parses_the_reply_to_info) {
    static const struct {
        struct bytes input;
        enum source_parse status;
        bool is_busy;
    } cases[] = {
        {BYTES("+OK\r\n"), SOURCE_MALFORMED},
        {BYTES("$x\r\n"), SOURCE_MALFORMED},
        {BYTES("$999999999\r\n"), SOURCE_MALFORMED},
        {BYTES("$0\r\n\r\n"), SOURCE_PARSED},
        {BYTES("$22\r\nmaster_repl_offset:1\r\n\r\n"), SOURCE_PARSED},
        {BYTES("-LOADING\r\n"), SOURCE_PARSED, true},
        {BYTES("-ERR max number of clients reached\r\n"), SOURCE_PARSED, true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes input = cases[i].input;
        struct source_info info;
        cr_expect_eq(source_take_info(&input, &info), cases[i].status, "row %zu", i);
        cr_expect_eq(info.is_busy, cases[i].is_busy, "row %zu", i);
        cr_expect_eq(info.id.size, 0, "row %zu", i);
    }
    static const char endless[5000];
    struct bytes input = bytes_of(endless, sizeof(endless)), line;
    cr_expect_eq(source_take_line(&input, &line), SOURCE_MALFORMED);
}

Test(source, closes_a_probe_that_misbehaves) {
    const struct source_connection *probe = source_link_connection(box.link, SOURCE_PROBE);
    synchronize();
    answer_probe(SOURCE_BOX_ID, 100);
    source_box_receive(&box, SOURCE_PROBE, BYTES("+unrequested\r\n"));
    cr_expect_eq(probe->number, 0);
    source_box_run(&box, second_us);
    uint64_t unanswered = probe->number;
    source_box_run(&box, 6 * second_us);
    cr_expect_neq(probe->number, unanswered);
    expect_state(SOURCE_STREAMING, "");
}

static void receive_large_command(size_t size) {
    struct buffer command = {0};
    buffer_append_format(&command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n", size);
    memset(buffer_reserve(&command, size), 'x', size);
    command.size += size;
    buffer_append_bytes(&command, BYTES("\r\n"));
    source_box_receive(&box, SOURCE_REPLICATION, buffer_bytes(&command));
    source_box_run(&box, second_us);
    buffer_clear(&command);
}

Test(source, frees_its_buffers_after_a_large_command) {
    synchronize();
    receive_large_command(4500000);
    EXPECT("STRLEN k", ":4500000\r\n");
    cr_expect_lt(source_link_connection(box.link, SOURCE_REPLICATION)->input.capacity, 4500000);
}

Test(source, stops_at_a_command_that_does_not_fit_the_disk) {
    use_small_volume();
    synchronize();
    receive_large_command(VOLUME_BYTES);
    expect_state(SOURCE_STOPPED, "no space for the source's next command");
    EXPECT("GET k", "$1\r\nv\r\n");
}

Test(source, interrupts_a_full_sync_for_a_snapshot) {
    follow();
    char name[DISK_NAME_SIZE];
    snapshot_writer_destroy(
        replica_snapshot_begin(box.replicas.replicas[1], &(struct snapshot_options){0}, name));
    RECEIVE(FULL_RESYNC "$23\r\nREDIS");
    replica_snapshot_put_off(box.replicas.replicas[1]);
    source_box_run(&box, 10000);
    expect_state(SOURCE_LOADING, ""); /* A save that was put off can wait. */
    replica_snapshots_want(box.replicas.replicas[1]);
    source_box_run(&box, 10000);
    expect_state(SOURCE_CONNECTING, "a node needs a snapshot");
    cr_expect(replica_snapshot_is_due(box.replicas.replicas[1]));
}

Test(source, a_malformed_run_stops_the_node) {
    static const struct {
        struct command_record record;
        size_t size;
    } cases[] = {
        {{.id = 1}, COMMAND_RECORD_SIZE - 1},
        {{.id = 1, .flags = RECORD_GROUP}, COMMAND_RECORD_SIZE},
        {{.id = RECORD_OWN}, COMMAND_RECORD_SIZE},
        {{.id = ID_MULTI}, COMMAND_RECORD_SIZE},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        synchronize();
        char body[SOURCE_ENTRY_HEAD_SIZE + COMMAND_RECORD_SIZE];
        source_entry_write_head(body, &(struct source_entry){.step = SOURCE_RUN,
                                                             .generation = state()->generation,
                                                             .from = 100,
                                                             .to = 110});
        command_record_write(body + SOURCE_ENTRY_HEAD_SIZE, &cases[i].record, NULL);
        struct replica *replica = box.replicas.replicas[1];
        (void)replica_propose(replica, REPLICA_ENTRY_SOURCE,
                              bytes_of(body, SOURCE_ENTRY_HEAD_SIZE + cases[i].size));
        replica_box_run(&box.replicas, 10000);
        cr_assert_not_null(replica_trouble(replica), "row %zu", i);
        cr_expect(strstr(replica_trouble(replica), "malformed command") != NULL);
        source_box_clear(&box);
        begin();
    }
}

Test(source, no_one_does_not_wait_for_a_source_that_is_down) {
    synchronize();
    EXPECT("RAFT REPLICAOF NO ONE", "+OK\r\n");
    for (int i = 0; i < 20; i++) {
        source_link_failed(box.link, SOURCE_PROBE, "refused");
        source_link_failed(box.link, SOURCE_REPLICATION, "refused");
        source_box_run(&box, 10000);
    }
    expect_state(SOURCE_NONE, "");
}

Test(source, logs_the_same_failure_once) {
    box.settings.timeout_us = second_us;
    follow();
    source_box_run(&box, 2 * second_us);
    expect_state(SOURCE_CONNECTING, "sent nothing");
    uint64_t index = replica_applied_index(box.replicas.replicas[1]);
    source_box_run(&box, 4 * second_us);
    cr_expect_eq(replica_applied_index(box.replicas.replicas[1]), index);
}

Test(source, stops_reading_while_the_apply_is_behind) {
    static const size_t limits[] = {100 << 10, 0};
    struct replica *replica = box.replicas.replicas[1];
    struct buffer commands = {0};
    for (int i = 0; i < 40; i++)
        buffer_append_format(&commands, "SET k %0*d\r\n", VALUE_BYTES, i);
    synchronize();
    size_t usual = replica->config.inflight_bytes_max;
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        replica->config.inflight_bytes_max = limits[i] == 0 ? usual : limits[i];
        replica_hold(replica, true);
        for (int n = 0; n < 100 && source_link_may_read(box.link, SOURCE_REPLICATION); n++)
            source_box_receive(&box, SOURCE_REPLICATION, buffer_bytes(&commands));
        cr_expect_not(source_link_may_read(box.link, SOURCE_REPLICATION));
        replica_hold(replica, false);
        source_box_run(&box, 100000);
        cr_expect(source_link_may_read(box.link, SOURCE_REPLICATION));
        EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
        synchronize();
    }
    buffer_clear(&commands);
}

Test(source, sends_no_more_acknowledgements_to_a_source_that_does_not_read) {
    struct buffer *output = &source_link_connection(box.link, SOURCE_REPLICATION)->output;
    synchronize();
    buffer_append_format(output, "%0*d", 100 << 10, 0);
    size_t size = output->size;
    source_box_run(&box, 2 * second_us);
    cr_expect_eq(output->size, size);
}

Test(source, a_follower_catches_up_before_it_refuses_a_write) {
    source_box_clear(&box);
    source_box_begin_cluster(&box, 3);
    synchronize();
    source_box_run(&box, second_us);
    struct box_client *client = replica_box_client(&box.replicas, 2);
    box.replicas.starved[2] = true;
    EXPECT("RAFT REPLICAOF NO ONE FORCE", "+OK\r\n");
    box_client_send(&box.replicas, client, "SET a 1\r\n");
    source_box_run(&box, 100000);
    box.replicas.starved[2] = false;
    cr_expect(box_client_expect(&box.replicas, client, "+OK\r\n"));
    box_client_close(&box.replicas, client);
}

Test(source, a_write_does_not_wait_forever_for_a_handover) {
    hand_over();
    RECEIVE(SOURCE_BOX_GREETING);
    EXPECT("SET a 1", "");
    source_box_run(&box, 6 * second_us);
    cr_expect(box_client_expect(&box.replicas, box.client, READ_ONLY));
}

Test(source, the_state_is_not_verified_during_a_full_sync) {
    struct replica *replica = box.replicas.replicas[1];
    follow();
    RECEIVE(FULL_RESYNC "$23\r\nREDIS");
    uint64_t index = replica_propose(replica, REPLICA_ENTRY_VERIFY, BYTES("")), digest;
    source_box_run(&box, 10000);
    cr_expect_geq(replica_applied_index(replica), index);
    cr_expect_not(replica_verified(replica, 1, index, &digest));
}
