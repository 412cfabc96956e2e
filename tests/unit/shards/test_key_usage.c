/* test_key_usage.c: OBJECT IDLETIME and OBJECT FREQ count the reads through all nodes of a shard.
 */
#include <criterion/criterion.h>

#include "base/memory.h"
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/shards/gateway_fixture.h"

TestSuite(key_usage, .fini = end);

#define IDLE "\"return redis.call('object', 'idletime', 'b')\""
#define IDLE_SHA "e7a22617ef490615c903e6b39ebbb3995b703b0a"
#define IDLE_RO "\"#!lua flags=no-writes\\nreturn redis.call('object', 'idletime', 'b')\""
#define WRITES "-ERR OBJECT IDLETIME and OBJECT FREQ are not allowed in a script that writes"
#define UNASKED "-ERR the other nodes could not be asked"

static uint32_t clock_s = 1;

static struct replica_box *group(uint32_t number) {
    return &box.groups[number];
}

/* Only for the keys: the members' silence counts in virtual time. */
static void pass_seconds(uint32_t seconds) {
    shard_box_run(&box, 200 * MS);
    for (uint32_t step = 0; step < 2; step++, clock_s += step == 1 ? seconds : 0)
        for (uint32_t number = A; number <= C; number++)
            for (uint32_t node = 1; node <= group(number)->count; node++)
                if (group(number)->replicas[node] != NULL)
                    storages_set_access_clock(replica_storages(group(number)->replicas[node]),
                                              clock_s);
}

/* Of shard B: 0 is its leader. */
static uint32_t node_at(uint32_t offset) {
    return (shard_box_leader(&box, B) - 1 + offset) % 3 + 1;
}

static struct client *connect_at(uint32_t offset) {
    clients[client_count] = (struct client){B, replica_box_client(group(B), node_at(offset))};
    return &clients[client_count++];
}

static const char *ask_all(struct client *client, const char *requests) {
    struct session *session = client->box->session;
    send_text(client, requests);
    AWAIT(session->queue.count == 0 && session->input_consumed == session->input.size);
    return after(5 * MS, client);
}

static void expect_start(const char *actual, const char *start) {
    cr_expect(strncmp(actual, start, strlen(start)) == 0, "got: %s", actual);
}

/* The key b is 100 s old. Returns a client that reads through a follower. */
static struct client *begin_with_key(void) {
    begin(3);
    struct client *reader = connect_at(2);
    pass_seconds(0);
    EXPECT(ask_all(reader, "SET b 1\r\nSET {b}2 1\r\n"), "+OK +OK");
    pass_seconds(100);
    return reader;
}

static const struct {
    const char *requests, *replies; /* %u is the idle time */
} ways[] = {
    {"OBJECT IDLETIME b\r\n", ":%u"},
    {"OBJECT IDLETIME {b}3\r\nOBJECT IDLETIME b\r\nEXISTS b\r\n", "$-1 :%u :1"},
    {"SET {b}w 1\r\nOBJECT IDLETIME b\r\nDEL {b}w\r\n", "+OK :%u :1"},
    {"MULTI\r\nOBJECT IDLETIME b\r\nEXEC\r\n", "+OK +QUEUED *1 :%u"},
    {"MULTI\r\nDEL {b}w\r\nOBJECT IDLETIME b\r\nEXEC\r\n", "+OK +QUEUED +QUEUED *2 :0 :%u"},
    {"EVAL " IDLE " 1 b\r\n", ":%u"},
    {"SET {b}w 1\r\nEVAL " IDLE " 1 b\r\nEVAL_RO " IDLE " 1 b\r\nDEL {b}w\r\n",
     "+OK :%1$u :%1$u :1"},
    {"EVALSHA_RO " IDLE_SHA " 1 b\r\n", ":%u"},
    {"EVALSHA " IDLE_SHA " 1 b\r\nDEL {b}w\r\n", ":%u :0"},
    {"EVAL_RO " IDLE_RO " 1 b\r\n", ":%u"},
    {"EVAL \"while redis.call('object', 'idletime', '{b}2') < 0 do end "
     "return redis.call('object', 'idletime', 'b')\" 1 b\r\n",
     ":%u"},
};

#pragma GCC diagnostic ignored "-Wformat-nonliteral"

static void expect_idle(struct client *client, uint32_t idle_s) {
    for (size_t i = 0; i < COUNT_OF(ways); i++) {
        char expected[80];
        (void)snprintf(expected, sizeof(expected), ways[i].replies, idle_s);
        const char *replies = ask_all(client, ways[i].requests);
        cr_expect_str_eq(replies, expected, "%s: %s, not %s", ways[i].requests, replies, expected);
    }
}

/* After some rounds the scripts are tried as reads. */
static void try_reads(struct client *reader, struct client *asker) {
    EXPECT(ask_all(asker, "SCRIPT LOAD " IDLE "\r\n"), "$40 " IDLE_SHA);
    expect_idle(asker, 100);
    for (uint32_t round = 0; round < 5; round++) {
        EXPECT(ask_all(reader, "GET b\r\n"), "$1 1");
        expect_idle(asker, 0);
        pass_seconds(7);
        expect_idle(asker, 7);
    }
}

Test(key_usage, the_leader_counts_a_read_through_a_follower) {
    struct client *reader = begin_with_key();
    try_reads(reader, connect_at(0));
}

Test(key_usage, a_follower_counts_a_read_through_another) {
    struct client *reader = begin_with_key();
    try_reads(reader, connect_at(1));
}

Test(key_usage, the_standalone_port_of_another_shard_counts_it) {
    struct client *reader = begin_with_key();
    try_reads(reader, connect_to(A, true));
}

Test(key_usage, the_standalone_port_of_its_own_shard_counts_it) {
    struct client *reader = begin_with_key(), *asker = connect_to(B, true);
    try_reads(reader, asker);
}

Test(key_usage, the_frequency_is_that_of_the_busiest_node) {
    struct client *reader = begin_with_key(), *asker = connect_at(1);
    set_setting(A, "lfu-log-factor", 0);
    set_setting(A, "maxmemory-policy", EVICT_ALL_LFU);
    pass_seconds(0);
    shard_box_run(&box, 2 * SECOND);
    EXPECT(ask_all(reader, "DEL b\r\nSET b 1\r\n"), ":1 +OK");
    EXPECT(ask_all(reader, "GET b\r\nGET b\r\nGET b\r\n"), "$1 1 $1 1 $1 1");
    EXPECT(ask_all(asker, "OBJECT FREQ b\r\n"), ":8");
    EXPECT(ask_all(asker, "EVAL \"return redis.call('object', 'freq', 'b')\" 1 b\r\n"), ":8");
}

Test(key_usage, a_pipeline_shares_one_poll) {
    (void)begin_with_key();
    struct client *asker = connect_at(0);
    struct buffer requests = {0};
    for (int i = 0; i < 200; i++)
        buffer_append_format(&requests, "OBJECT IDLETIME {b}%d\r\nTYPE b\r\n", i);
    buffer_append_byte(&requests, 0);
    uint64_t before = replica_of(asker)->statistics.packets_in;
    cr_expect_null(strchr(ask_all(asker, requests.data), 'E'));
    cr_expect_lt(replica_of(asker)->statistics.packets_in - before, 100);
    buffer_clear(&requests);
}

Test(key_usage, a_script_that_writes_gets_an_error) {
    (void)begin_with_key();
    struct client *asker = connect_at(1);
    expect_start(ask_all(asker, "EVAL \"if redis.call('object', 'idletime', 'b') > 50 then "
                                "redis.call('del', 'b') end\" 1 b\r\n"),
                 WRITES);
    expect_start(ask_all(asker, "EVAL \"redis.call('set', '{b}2', 2) "
                                "return redis.call('object', 'idletime', 'b')\" 1 b\r\n"),
                 WRITES);
    EXPECT(ask_all(asker, "EVAL \"redis.pcall('object', 'idletime', 'b') "
                          "return redis.call('incr', '{b}2')\" 1 b\r\nEXISTS b\r\n"),
           ":3 :1");
}

Test(key_usage, a_script_that_cannot_run_again_gets_an_error) {
    (void)begin_with_key();
    struct client *asker = connect_at(1);
    expect_start(ask_all(asker, "MULTI\r\nEVAL " IDLE " 1 b\r\nEXEC\r\n"),
                 "+OK +QUEUED *1 " UNASKED);
    const char *hidden =
        "EVAL return(redis.call(unpack(ARGV))) 1 b object idletime b\r\nDEL {b}w\r\n";
    expect_start(ask_all(asker, hidden), UNASKED);
    expect_start(ask_all(connect_to(A, true), hidden), UNASKED);
}

static long idle_at(struct client *client) {
    const char *reply = ask_all(client, "OBJECT IDLETIME b\r\n");
    cr_assert_eq(reply[0], ':', "%s", reply);
    return atol(reply + 1);
}

Test(key_usage, a_silent_member_limits_the_idle_time) {
    struct client *reader = begin_with_key(), *leader = connect_at(0), *follower = connect_at(1);
    group(B)->cut[reader->box->node] = true;
    cr_expect_eq(idle_at(leader), 0);
    cr_expect_leq(idle_at(follower), 1);
    shard_box_run(&box, 3 * SECOND);
    uint64_t began_us = group(B)->now_us;
    for (struct client *asker = leader; asker <= follower; asker++)
        cr_expect(idle_at(asker) >= 3 && idle_at(asker) <= 4, "%ld", idle_at(asker));
    cr_expect_lt(group(B)->now_us - began_us, 200 * MS, "it is not awaited again");
    group(B)->cut[reader->box->node] = false;
    shard_box_run(&box, 2 * SECOND);
    (void)idle_at(leader);
    cr_expect_eq(idle_at(leader), 100);
}

Test(key_usage, a_restart_limits_the_idle_time) {
    struct client *reader = begin_with_key(), *asker = connect_at(0);
    pass_seconds(10000); /* since the slot has moved here */
    EXPECT(ask_all(asker, "RESTORE b 0 \"\\x00\\x05hello\\n\\x00cr\\xdfve4 \\n\" REPLACE "
                          "IDLETIME 5000\r\n"),
           "+OK");
    pass_seconds(0);
    cr_expect_eq(idle_at(asker), 5000);
    uint32_t node = reader->box->node;
    leave(reader);
    replica_box_kill(group(B), node);
    replica_box_boot(group(B), node);
    cr_expect_eq(idle_at(asker), 0);
    shard_box_run(&box, 2 * SECOND);
    pass_seconds(9);
    (void)idle_at(asker);
    cr_expect_eq(idle_at(asker), 9);
}

Test(key_usage, a_removal_limits_the_idle_time) {
    struct client *reader = begin_with_key(), *asker = connect_at(0);
    uint32_t node = reader->box->node;
    leave(reader);
    replica_box_kill(group(B), node);
    struct replica_change removal = {.kind = REPLICA_REMOVE, .id = node};
    cr_assert_eq(replica_box_change(group(B), asker->box->node, &removal).state,
                 REPLICA_CHANGE_DONE);
    cr_expect_leq(idle_at(asker), 1);
}

Test(key_usage, a_move_limits_the_idle_time) {
    struct client *reader = begin_with_key(), *asker = connect_to(A, true);
    EXPECT(ask_all(reader, "GET b\r\n"), "$1 1");
    move(B, C, "b");
    pass_seconds(4);
    cr_expect_eq(idle_at(asker), 4);
}

Test(key_usage, a_silent_member_may_still_serve_local_reads) {
    struct client *reader = begin_with_key(), *asker = connect_at(0);
    replica_of(asker)->config.read_mode = REPLICA_READ_LOCAL;
    group(B)->cut[reader->box->node] = true;
    replica_of(asker)->link_up[reader->box->node] = false;
    shard_box_run(&box, 2 * SECOND);
    cr_expect_eq(idle_at(asker), 0);
}

Test(key_usage, a_single_node_needs_no_poll_for_the_frequency) {
    begin(1);
    set_setting(A, "maxmemory-policy", EVICT_ALL_LFU);
    EXPECT(ask_all(connect_to(A, false), "SET a 1\r\nOBJECT FREQ a\r\n"), "+OK :5");
}

Test(key_usage, unusual_requests_get_their_replies) {
    static const struct {
        const char *requests, *start;
    } cases[] = {
        {"SCRIPT LOAD " IDLE "\r\n", "$40 " IDLE_SHA},
        {"EVALSHA short 1 b\r\n", "-NOSCRIPT"},
        {"EVALSHA 0123456789012345678901234567890123456789 1 b\r\n", "-NOSCRIPT"},
        {"EVAL return(7) 1 b\r\nEVALSHA bc70ae583496ef68242126e5f723b4224435af02 1 b\r\n", ":7 :7"},
        {"OBJECT IDLETIME b\r\nOBJECT IDLETIME\r\n", ":100 -ERR wrong number of arguments"},
    };
    (void)begin_with_key();
    struct client *asker = connect_at(0);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        expect_start(ask_all(asker, cases[i].requests), cases[i].start);
    EXPECT(ask(asker, "OBJECT IDLETIME b\r\nOBJECT IDLE"), ":100");
    EXPECT(ask(asker, "TIME b\r\n"), ":100");
    EXPECT(call(A, "OBJECT", "IDLETIME", ""), "$-1");

    struct buffer requests = {0};
    for (int i = 0; i < 1100; i++) /* more than one poll looks at */
        buffer_append_format(&requests, "OBJECT IDLETIME {b}%d\r\n", i + 3);
    buffer_append_byte(&requests, 0);
    cr_expect_eq(strlen(ask_all(asker, requests.data)), 1100 * strlen("$-1 ") - 1);
    buffer_clear(&requests);

    enum { KEY_BYTES = 16 << 20 }; /* too large for a poll */
    char *key = memory_allocate_zeroed(KEY_BYTES);
    memcpy(key, "{b}", 3);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("OBJECT"), BYTES("IDLETIME"), bytes_of(key, KEY_BYTES)),
           "$-1");
    memory_release(key);
}

static char poll_id[2 * sizeof(uint64_t)]; /* the owner and the number */

static bool drop_poll(uint32_t from, struct replica_packet *packet) {
    (void)from;
    struct bytes head = buffer_bytes(&packet->head), names = BYTES("\0\2\0\0\0\0b");
    if (head.size < names.size + sizeof(poll_id) ||
        !bytes_equal(bytes_slice(head, head.size - names.size, SIZE_MAX), names))
        return false;
    memcpy(poll_id, head.data + head.size - names.size - sizeof(poll_id), sizeof(poll_id));
    replica_packet_destroy(packet);
    return true;
}

Test(key_usage, an_answer_counts_only_for_its_poll_and_with_a_figure_for_each_key) {
    (void)begin_with_key();
    struct client *asker = connect_at(0);
    group(B)->delays = drop_poll;
    send_text(asker, "OBJECT IDLETIME b\r\n");
    EXPECT(after(20 * MS, asker), "");
    char answer[sizeof(poll_id) + (RAFT_NODES_MAX + 1) * sizeof(uint32_t)] = {0};
    memcpy(answer, poll_id, sizeof(poll_id));
    for (uint32_t offset = 1; offset <= 2; offset++) {
        struct bytes truncated = {answer, sizeof(answer) - 1};
        cr_expect_eq(usage_polls_receive(replica_of(asker), node_at(offset), truncated),
                     ERROR_MALFORMED);
    }
    answer[sizeof(uint64_t)] ^= 1;
    for (uint32_t offset = 1; offset <= 2; offset++) {
        struct bytes late = {answer, sizeof(answer)};
        cr_expect_eq(usage_polls_receive(replica_of(asker), node_at(offset), late), ERROR_NONE);
    }
    EXPECT(after(200 * MS, asker), "");
    EXPECT(next(asker), ":0");
}
