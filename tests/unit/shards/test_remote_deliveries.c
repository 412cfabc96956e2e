/* test_remote_deliveries.c: large replies for a gateway, on nodes that report their free memory. */
#include "base/memory.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/session/client_memory.h"
#include "storages/core/keyspace/allowance.h"
#include "tests/unit/shards/remote_fixture.h"

enum { MB = 1 << 20 };
/* With so much free memory, a shard has room for a reply of 5.7 MB. */
enum { PROCESS_BYTES = 256 * MB, TIGHT_BYTES = 28 * MB, AMPLE_BYTES = 200 * MB };

#define NO_ROOM                                                                                    \
    "-OOM command not executed, because its reply would exceed the free memory of this node or "   \
    "of the shard of its key."

TestSuite(remote_deliveries, .fini = end_peer, .timeout = 120);

static void report(uint32_t group, int64_t free_bytes) {
    for (uint32_t node = 1; node <= box.groups[group].count; node++)
        replica_report_free_memory(box.groups[group].replicas[node],
                                   &(struct free_memory_measurement){PROCESS_BYTES, free_bytes},
                                   replica_box_moment(&box.groups[group], node));
    shard_box_run(&box, MS);
}

/* The gate limits a script only if the log has a memory limit. */
static void begin_with_limit(void) {
    begin(1);
    replica_report_process(
        shard_box_replica(&box, B),
        &(struct replica_process){.process_bytes = PROCESS_BYTES, .capacity = AMPLE_BYTES},
        replica_box_moment(&box.groups[B], 1));
    AWAIT(storages_meter(shard_box_replica(&box, B)->storages)->limit.node != 0);
}

static void store(const char *command, size_t size) {
    char *value = memory_allocate_zeroed(size);
    const char *reply =
        SHARD_BOX_CALL(&box, B, bytes_of_text(command), BYTES("b"), bytes_of(value, size));
    cr_assert_neq(reply[0], '-', "got: %s", reply);
    memory_release(value);
}

static const char *length(void) {
    return SHARD_BOX_CALL(&box, B, BYTES("LLEN"), BYTES("b"));
}

static void expect_large(struct client *client, size_t size) {
    AWAIT(client->box->replies.size >= size || is_ending(client));
    cr_expect_not(is_ending(client));
    shard_box_run(&box, 20 * MS);
    cr_expect_lt(client->box->replies.size, size + 100);
    client->box->replies.size = 0;
}

static uint64_t measured_room;

static uint64_t measure_room(void *driver, uint64_t bytes) {
    (void)driver, (void)bytes;
    return measured_room;
}

static void set_room(uint64_t bytes) {
    measured_room = bytes;
    shard_box_replica(&box, B)->config.measure_room = measure_room;
}

/* Other results get 4.6 MB on a node with TIGHT_BYTES. */
static void limit_results(void) {
    replica_set_client_memory_limit(shard_box_replica(&box, B),
                                    (struct client_memory_limit){.total_bytes = MB});
}

/* --- pops ------------------------------------------------------------------------------------- */

Test(remote_deliveries, a_refused_unit_waits_for_memory) {
    static const char *const units[] = {
        "LPOP b\r\n",
        "BLPOP b 0\r\n",
        "EVAL return(redis.call([[LPOP]],KEYS[1])) 1 b\r\n",
        "MULTI\r\nLRANGE b 0 -1\r\nDEL b\r\nEXEC\r\n",
    };
    begin_with_limit();
    struct client *client = connect_to(A, true);
    for (size_t i = 0; i < COUNT_OF(units); i++) {
        report(B, AMPLE_BYTES);
        store("RPUSH", MB);
        report(A, MB);
        send_text(client, units[i]);
        cr_expect_null(strstr(after(500 * MS, client), "OOM"), "%s", units[i]);
        EXPECT(length(), ":1");
        report(A, AMPLE_BYTES);
        expect_large(client, MB);
        EXPECT(length(), ":0");
    }
}

Test(remote_deliveries, a_pop_that_never_fits_removes_nothing) {
    begin(1);
    store("RPUSH", 5 * MB);
    report(B, TIGHT_BYTES);
    struct client *client = connect_to(A, true);
    send_text(client, "BLPOP b 0\r\nLLEN b\r\n");
    EXPECT(after(2100 * MS, client), NO_ROOM " :1");
}

Test(remote_deliveries, a_unit_that_was_taken_back_is_not_repeated) {
    static const char *const units[] = {
        "MULTI\r\nINCR {b}n\r\nLTRIM b 0 -1\r\nLPOP b\r\nEXEC\r\n",
        "MULTI\r\nLPOP b\r\nUNWATCH\r\nEXEC\r\n",
        "MULTI\r\nLPOP b\r\nPUBLISH news 1\r\nEXEC\r\n",
        "EVAL redis.call([[PUBLISH]],[[news]],1);return(redis.call([[LPOP]],KEYS[1])) 1 b\r\n",
        "EVAL redis.call([[SPUBLISH]],[[b]],1);return(redis.call([[LPOP]],KEYS[1])) 1 b\r\n",
    };
    begin_with_limit();
    store("RPUSH", MB);
    report(B, AMPLE_BYTES);
    report(A, MB);
    struct client *client = connect_to(A, true);
    for (size_t i = 0; i < COUNT_OF(units); i++) {
        send_text(client, units[i]);
        cr_expect_not_null(strstr(after(200 * MS, client), "OOM"), "%s", units[i]);
    }
    EXPECT(ask(client, "GET {b}n\r\nLLEN b\r\n"), "$-1 :1");
}

Test(remote_deliveries, another_gateway_does_not_decide_for_a_blocked_client) {
    begin(1);
    report(C, MB);
    EXPECT(ask(connect_to(C, true), "INCR {b}n\r\n"), ":1");
    struct client *client = block(connect_to(A, true), "BLPOP b 0\r\n");
    report(B, AMPLE_BYTES);
    store("RPUSH", MB);
    expect_large(client, MB);
}

Test(remote_deliveries, a_gateway_that_is_heard_again_gets_only_what_fits) {
    begin_with_limit();
    struct client *client = block(connect_to(A, true), "BLPOP b 0\r\n");
    report(B, AMPLE_BYTES);
    separate(A, B);
    shard_box_run(&box, 600 * MS);
    store("RPUSH", MB);
    report(A, MB);
    heal();
    shard_box_run(&box, 500 * MS);
    EXPECT(length(), ":1");
    report(A, AMPLE_BYTES);
    expect_large(client, MB);
    EXPECT(length(), ":0");
}

/* A follower with a low limit becomes the leader before the gateway has the results. */
Test(remote_deliveries, no_node_drops_them_for_its_own_limit) {
    begin(3);
    struct client *waiting = block(connect_to(A, true), "BLMOVE b {b}taken LEFT LEFT 0\r\n");
    report(B, AMPLE_BYTES);
    uint32_t leader = shard_box_leader(&box, B);
    for (uint32_t node = 1; node <= 3; node++) {
        struct replica *replica = box.groups[B].replicas[node];
        if (node == leader) continue;
        replica_set_client_memory_limit(replica, (struct client_memory_limit){.total_bytes = MB});
        replica->free_memory.reports[node].free_bytes = 0;
    }
    separate(A, B);
    store("RPUSH", 2 * MB);
    EXPECT(length(), ":0");
    shard_box_run(&box, 20 * MS);
    replica_box_kill(&box.groups[B], leader);
    heal();
    expect_large(waiting, 2 * MB);
}

Test(remote_deliveries, a_pipeline_exceeds_the_limit_of_other_results) {
    begin(1);
    for (uint32_t i = 0; i < 4; i++)
        store("RPUSH", MB);
    report(B, AMPLE_BYTES);
    limit_results();
    shard_box_replica(&box, B)->free_memory.reports[1].free_bytes = 0;
    struct client *client = connect_to(A, true);
    send_text(client, "LRANGE b 0 -1\r\nLPOP b 2\r\nBLMPOP 0 1 b LEFT COUNT 2\r\n");
    expect_large(client, 4 * MB + sizeof(REPLY_READ_TOO_LARGE));
}

Test(remote_deliveries, an_element_above_a_configured_limit_is_put_back) {
    begin(1);
    store("RPUSH", 2 * MB);
    struct client *client = connect_to(A, true);
    replica_set_client_memory_limit(
        replica_of(client), (struct client_memory_limit){.total_bytes = MB, .is_configured = true});
    send_text(client, "BLPOP b 0\r\n");
    AWAIT(is_ending(client));
    shard_box_run(&box, 50 * MS);
    EXPECT(length(), ":1");
}

Test(remote_deliveries, a_full_node_expects_their_memory_back_for_a_moment, .init = begin_peer) {
    static const struct {
        uint64_t after_us;
        int64_t free_bytes;
        bool is_confirmed;
    } steps[] = {{0, AMPLE_BYTES, true}, {0, 20 * MB, false}, {2100 * MS, 20 * MB, true}};
    store("RPUSH", 2 * MB);
    report(B, AMPLE_BYTES);
    put(1, "LPOP b");
    EXPECT(exchange(REMOTE_BATCH), "long");
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        shard_box_run(&box, steps[i].after_us);
        report(B, steps[i].free_bytes);
        cr_expect_eq(replica_fullest_is_confirmed(target(), 0), steps[i].is_confirmed, "%zu", i);
    }
}

/* --- congestion ------------------------------------------------------------------------------- */

enum { JOB_BYTES = 3 * MB, WORKERS = 3 };

/* The peer has room for one job, and acknowledges nothing by itself. */
static void begin_small_peer(uint32_t nodes) {
    begin(nodes);
    open_origin(B);
    report(B, AMPLE_BYTES);
    peer.request.flags = (uint8_t)(gateway_room_class(6 * MB) << REQUEST_ROOM_SHIFT);
}

static void block_workers(void) {
    for (uint64_t client = 1; client <= WORKERS; client++)
        put(client, "BLPOP b 0");
    EXPECT(exchange(REMOTE_BATCH), "blocked blocked blocked");
}

static void push_through(struct client *producer) {
    char *job = memory_allocate_zeroed(JOB_BYTES);
    const struct bytes args[] = {BYTES("RPUSH"), BYTES("b"), bytes_of(job, JOB_BYTES)};
    shard_box_send(&box, B, producer->box, args, COUNT_OF(args));
    cr_assert_eq(next(producer)[0], ':');
    memory_release(job);
}

Test(remote_deliveries, unacknowledged_answers_count_in_the_gate_of_a_follower) {
    begin_small_peer(3);
    block_workers();
    struct client *producer = connect_to(B, false);
    for (uint32_t i = 0; i < WORKERS; i++) {
        (void)exchange(REMOTE_HELLO);
        push_through(producer);
    }
    EXPECT(length(), ":2");
}

Test(remote_deliveries, unapplied_pushes_count_as_answers) {
    begin_small_peer(1);
    block_workers();
    char *job = memory_allocate_zeroed(JOB_BYTES);
    for (uint32_t i = 0; i < WORKERS; i++, peer.status.logged++) {
        put_command((struct command_record){.client = 9}, "RPUSH b", bytes_of(job, JOB_BYTES));
        cr_assert_eq(deliver(REMOTE_BATCH), ERROR_NONE);
    }
    memory_release(job);
    end_turn();
    AWAIT(origins_find_remote(&target()->origins, NONCE)->last == 1 + WORKERS);
    EXPECT(length(), ":2");
}

Test(remote_deliveries, a_pop_waits_until_earlier_deliveries_are_acknowledged) {
    begin_small_peer(1);
    for (uint32_t i = 0; i < WORKERS; i++)
        store("RPUSH", JOB_BYTES);
    report(B, AMPLE_BYTES);
    put(1, "BLPOP b 0");
    EXPECT(exchange(REMOTE_BATCH), "long");
    put(2, "LPOP b");
    put(3, "EVAL return(redis.call([[LPOP]],KEYS[1])) 1 b");
    put_record((struct command_record){.id = RECORD_CLIENT_GONE, .flags = 2, .client = 4}, NULL);
    put(5, "LLEN b");
    put(6, "LPOP a");
    EXPECT(exchange(REMOTE_BATCH), "behind behind :2 not-owned 15239-15751 known");
    peer.request.received = peer.status.through;
    put(2, "LPOP b");
    EXPECT(exchange(REMOTE_BATCH), "long");
}

/* A snapshot has the blocked clients of gateways, but none of the state that holds their results.
 */
Test(remote_deliveries, a_restarted_node_serves_a_blocked_client_from_its_snapshot) {
    begin(3);
    open_origin(B);
    block_workers();
    struct replica_box *group = &box.groups[B];
    uint32_t follower = shard_box_leader(&box, B) % 3 + 1;
    AWAIT(replica_applied_index(group->replicas[follower]) == replica_applied_index(target()));
    cr_assert(replica_box_snapshot(group, follower));
    replica_box_kill(group, follower);
    store("RPUSH", 1);
    EXPECT(length(), ":0");
    replica_box_boot(group, follower);
    AWAIT(replica_applied_index(group->replicas[follower]) == replica_applied_index(target()));
    cr_expect_eq(storages_db_size(group->replicas[follower]->storages, 0), 0);
}

Test(remote_deliveries, a_node_without_results_keeps_the_class_that_its_leader_reports) {
    begin(1);
    struct replica *replica = shard_box_replica(&box, B);
    cr_assert_null(replica->remote);
    replica->free_memory.waiter_class = gateway_room_class(6 * MB);
    cr_expect_eq(results_waiter_class(replica, 0), gateway_room_class(6 * MB));
}

Test(remote_deliveries, a_gateway_with_ample_room_is_not_congested) {
    begin_small_peer(1);
    peer.request.flags = (uint8_t)(gateway_room_class(AMPLE_BYTES) << REQUEST_ROOM_SHIFT);
    for (uint32_t i = 0; i < 2; i++)
        store("RPUSH", JOB_BYTES);
    for (uint64_t client = 1; client <= 2; client++) {
        report(B, AMPLE_BYTES);
        put(client, "BLPOP b 0");
        EXPECT(exchange(REMOTE_BATCH), "long");
    }
}

Test(remote_deliveries, a_silent_gateway_does_not_return_the_blocked_clients_of_others) {
    begin_small_peer(1);
    store("RPUSH", JOB_BYTES);
    put(1, "BLPOP b 0");
    EXPECT(exchange(REMOTE_BATCH), "long");
    struct client *client = block(connect_to(A, true), "BLPOP b 0\r\n");
    cr_expect_eq(results_waiter_class(target(), 0), gateway_room_class(0));
    shard_box_run(&box, 500 * MS);
    cr_expect_eq(results_waiter_class(target(), 0), gateway_room_class(6 * MB));
    store("RPUSH", MB);
    expect_large(client, MB);
}

/* The results are lost on the way, as if the gateway had discarded them. */
Test(remote_deliveries, a_gateway_keeps_its_origin_while_unread_deliveries_fill_it) {
    static const struct {
        size_t unread_bytes;
        const char *reply;
    } cases[] = {{JOB_BYTES, "$1 x"}, {0, "-UNKNOWN"}};
    begin(1);
    struct client *client = connect_to(A, true);
    struct replica *gateway = replica_of(client);
    gateway->config.sealed_wait_us = SECOND;
    gateway->config.measure_room = measure_room;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        EXPECT(ask(client, "RPUSH b x\r\n"), ":1");
        box.unreachable[B] = 1u << A;
        send_text(client, "LPOP b\r\n");
        gateway->client_memory.owed_bytes += cases[i].unread_bytes;
        for (uint32_t tries = 0; tries < 4; tries++) {
            cr_assert_eq(replica_expect_large_packet(gateway, JOB_BYTES), LARGE_PACKET_WAIT);
            shard_box_run(&box, 500 * MS);
        }
        gateway->client_memory.owed_bytes -= cases[i].unread_bytes;
        shard_box_run(&box, 200 * MS);
        heal();
        const char *reply = next(client);
        cr_expect_eq(strncmp(reply, cases[i].reply, strlen(cases[i].reply)), 0, "got: %s", reply);
    }
}

/* --- sending ---------------------------------------------------------------------------------- */

Test(remote_deliveries, results_wait_for_the_memory_of_both_nodes, .init = begin_peer) {
    for (uint32_t i = 0; i < 2; i++)
        store("RPUSH", 3 * MB);
    set_room(MB);
    put(1, "LPOP b");
    EXPECT(exchange(REMOTE_BATCH), "");
    set_room(AMPLE_BYTES);
    EXPECT(exchange(REMOTE_HELLO), "long");

    peer.request.flags = (uint8_t)(gateway_room_class(MB) << REQUEST_ROOM_SHIFT);
    put(1, "LPOP b");
    EXPECT(exchange(REMOTE_BATCH), "");
    peer.request.received = peer.status.through;
    EXPECT(exchange(REMOTE_HELLO), "");
    shard_box_run(&box, 2100 * MS);
    EXPECT(results(), "long");
}

Test(remote_deliveries, results_that_have_piled_up_go_in_small_messages, .init = begin_peer) {
    for (uint32_t i = 0; i < 3; i++)
        store("RPUSH", MB);
    for (uint32_t i = 0; i < 3; i++) {
        put(1, "LPOP b");
        EXPECT(exchange(REMOTE_BATCH), "long");
    }
    peer.answers = 0;
    peer.request.rewinds++;
    EXPECT(exchange(REMOTE_HELLO), "long long long");
    cr_expect_eq(peer.answers, 3);
}

/* Ends a separation in which batches were lost, as if B had lacked the memory to read them. */
static void heal_without_room(void) {
    shard_box_run(&box, 20 * MS);
    set_room(MB);
    cr_assert_eq(replica_expect_large_packet(shard_box_replica(&box, B), 3 * MB),
                 LARGE_PACKET_WAIT);
    heal();
    shard_box_run(&box, 500 * MS);
}

Test(remote_deliveries, a_request_that_cannot_be_read_fails_alone) {
    begin(1);
    struct client *client = connect_to(A, true), *other = connect_to(A, true);
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    struct buffer request = {0};
    buffer_append_format(&request, "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$%d\r\n%*s\r\n", 3 * MB, 3 * MB,
                         "");
    buffer_append_byte(&request, '\0');
    separate(A, B);
    send_text(client, request.data);
    shard_box_run(&box, 20 * MS);
    send_text(other, "INCR {b}n\r\n");
    heal_without_room();
    cr_expect_not_null(strstr(after(MS, client), "-OOM"));
    EXPECT(after(MS, other), ":2");
    EXPECT(ask(client, "EXISTS b\r\n"), ":0");
    buffer_clear(&request);
}

Test(remote_deliveries, an_element_that_is_put_back_is_never_omitted) {
    begin(1);
    store("RPUSH", 2 * MB);
    struct client *client = connect_to(A, true);
    replica_set_client_memory_limit(
        replica_of(client), (struct client_memory_limit){.total_bytes = MB, .is_configured = true});
    send_text(client, "BLPOP b 0\r\n");
    AWAIT(is_ending(client));
    separate(A, B);
    shard_box_run(&box, 20 * MS);
    EXPECT(length(), ":0");
    heal_without_room();
    EXPECT(length(), ":1");
}

/* --- reads ------------------------------------------------------------------------------------ */

Test(remote_deliveries, a_read_waits_only_while_other_replies_are_on_their_way) {
    begin(1);
    store("SET", 3 * MB);
    report(B, AMPLE_BYTES);
    struct client *client = connect_to(A, true);
    set_room(4 * MB);
    EXPECT(ask(client, "GET b\r\n"), "-" REPLY_READ_TOO_LARGE);
    set_room(5 * MB);
    send_text(client, "GET b\r\n");
    expect_large(client, 3 * MB);
    set_room(4 * MB);
    send_text(client, "GET b\r\n");
    EXPECT(after(SECOND, client), "");
    EXPECT(after(1100 * MS, client), "-" REPLY_READ_TOO_LARGE);
}

/* The reply's buffer last grows below the limit of 768 KiB. */
Test(remote_deliveries, the_final_size_of_a_logged_read_decides) {
    begin(1);
    store("SET", 100 << 10);
    report(B, AMPLE_BYTES);
    limit_results();
    shard_box_replica(&box, B)->free_memory.reports[1].free_bytes = 0;
    EXPECT(ask(connect_to(A, true), "MGET b b b b b b b b\r\nINCR {b}n\r\n"),
           "-" REPLY_READ_TOO_LARGE " :1");
}

Test(remote_deliveries, reads_behind_a_write_run_again_outside_the_log) {
    begin(1);
    store("SET", 2 * MB);
    report(B, TIGHT_BYTES);
    limit_results();
    struct client *client = connect_to(A, true), *other = connect_to(A, true);
    send_text(client, "INCR {b}n\r\nGET b\r\nGET b\r\nGET b\r\nGET {b}n\r\n");
    send_text(other, "INCR {b}other\r\nGET {b}other\r\n");
    expect_large(client, 6 * MB);
    EXPECT(next(other), ":1 $1 1");
    send_text(client,
              "MGET b b\r\nEVAL return(redis.call([[MGET]],[[b]],[[b]])) 1 b\r\nINCR {b}n\r\n");
    EXPECT(after(50 * MS, client), "-" REPLY_READ_TOO_LARGE " -" REPLY_READ_TOO_LARGE " :2");
}
