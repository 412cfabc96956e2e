/* test_remote_limits.c: a shard that serves gateways at the limits of its memory and its disk. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/session/client_memory.h"
#include "tests/unit/shards/remote_fixture.h"

enum { MB = 1 << 20 };

TestSuite(memory, .init = begin_peer, .fini = end_peer, .timeout = 120);
TestSuite(full_follower, .fini = end_peer, .timeout = 120);
TestSuite(replies, .fini = end_peer, .timeout = 120);
TestSuite(disk, .init = begin_peer, .fini = end_peer, .timeout = 120);

static void put_large(struct command_record fields, const char *line, size_t size) {
    char *value = memory_allocate_zeroed(size);
    put_command(fields, line, bytes_of(value, size));
    memory_release(value);
}

static void create_string(uint32_t group, const char *key, size_t size) {
    char offset[24];
    (void)snprintf(offset, sizeof(offset), "%zu", size - 1);
    const char *reply = SHARD_BOX_CALL(&box, group, BYTES("SETRANGE"), bytes_of_text(key),
                                       bytes_of_text(offset), BYTES("x"));
    cr_assert_eq(strtoull(reply + 1, NULL, 10), size, "got: %s", reply);
}

/* --- commands --------------------------------------------------------------------------------- */

static uint64_t capacity;

static void measure(void *driver, struct replica_process *process) {
    (void)driver;
    *process = (struct replica_process){.process_bytes = 64 * MB, .capacity = capacity};
}

static void limit_process(uint64_t bytes) {
    capacity = bytes;
    target()->config.measure_process = measure;
}

static void reach_maxmemory(void) {
    replica_report_memory(target(), &(struct replica_memory){.room_bytes = -MB});
}

Test(memory, a_batch_that_does_not_fit_gets_one_large_command) {
    limit_process(16 * MB);
    put(1, "INCR b");
    put_large((struct command_record){.client = 2}, "SET {b}2", 9 * MB);
    put_large((struct command_record){.client = 3}, "SET {b}3", 4 * MB + 1);
    put(4, "INCR b");
    (void)deliver(REMOTE_BATCH);
    end_turn();
    AWAIT(peer.results.size > 0);
    EXPECT(results(), ":1 no-memory +OK behind");
}

Test(memory, a_client_gets_an_error_for_a_command_that_never_fits) {
    limit_process(MB);
    struct client *client = connect_to(A, true);
    char *value = memory_allocate_zeroed(5 * MB);
    const struct bytes args[] = {BYTES("SET"), BYTES("b"), bytes_of(value, 5 * MB)};
    shard_box_send(&box, A, client->box, args, COUNT_OF(args));
    memory_release(value);
    EXPECT(next(client), "-OOM command not allowed when its arguments would exceed the memory of "
                         "the shard of its key.");
    EXPECT(ask(client, "INCR b\r\n"), ":1");
}

Test(memory, an_element_is_put_back_at_maxmemory) {
    struct client *client = connect_to(A, true);
    send_text(client, "BLPOP b 0\r\n");
    shard_box_run(&box, 20 * MS);
    separate(A, B);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("EVAL"),
                          BYTES("return redis.call('RPUSH', KEYS[1], string.rep('x', 5000000))"),
                          BYTES("1"), BYTES("b")),
           ":1");
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("LLEN"), BYTES("b")), ":0");
    limit_process(MB);
    reach_maxmemory();
    box_client_close(&box.groups[A], client->box);
    client->box = NULL;
    heal();
    shard_box_run(&box, 500 * MS);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("LLEN"), BYTES("b")), ":1");
}

Test(memory, an_owed_command_is_never_returned) {
    limit_process(MB);
    reach_maxmemory();
    put_large((struct command_record){.client = 1}, "SET b", 5 * MB);
    put_large((struct command_record){.flags = RECORD_OWED}, "LPUSH b", 5 * MB);
    (void)exchange(REMOTE_BATCH);
    shard_box_run(&box, 500 * MS);
    EXPECT(results(), "no-memory :1");
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("LLEN"), BYTES("b")), ":1");
}

Test(withholding, removes_only_lent_elements) {
    const struct bytes note = BYTES("12345678-undo"), head = BYTES("12345678-");
    const struct {
        enum result_kind kind, kind_left;
        struct bytes body, body_left;
    } cases[] = {
        {RESULT_REPLY, RESULT_REPLY, BYTES("+a"), BYTES("+a")},
        {RESULT_LETTER, RESULT_LETTER, BYTES("malformed"), BYTES("malformed")},
        {RESULT_LOAN, RESULT_LOAN, note, head},
        {RESULT_NOTICE, RESULT_NOTICE, BYTES("notice"), BYTES("notice")},
        {RESULT_REPLY, RESULT_TOO_LARGE, BYTES("+b"), BYTES("")},
        {RESULT_LOAN, RESULT_LOAN, note, head},
        {RESULT_TOO_LARGE, RESULT_TOO_LARGE, BYTES(""), BYTES("")},
        {RESULT_REPLY, RESULT_REPLY, BYTES("+c"), BYTES("+c")},
    };
    struct buffer block = {0}, expected = {0};
    size_t mark = result_begin(&block, RESULT_LETTER);
    letter_put(&(struct letter){.kind = LETTER_MESSAGE, .channel = note, .text = note}, &block);
    result_end(&block, mark);
    buffer_append_bytes(&expected, buffer_bytes(&block));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        result_put(&block, cases[i].kind, cases[i].body);
        result_put(&expected, cases[i].kind_left, cases[i].body_left);
    }
    block.size = withhold_loans(block.data, block.size);
    cr_expect(bytes_equal(buffer_bytes(&block), buffer_bytes(&expected)));
    buffer_clear(&block);
    buffer_clear(&expected);
}

static const char *retry_small_and_large_write(void) {
    peer.request.flags = REQUEST_RETRIES;
    put(1, "SET b 1");
    put_large((struct command_record){.client = 2}, "SET b", 5 * MB);
    return exchange(REMOTE_BATCH);
}

Test(memory, a_retry_is_not_refused_while_deleted_data_is_being_freed) {
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("EVAL"),
                          BYTES("for i = 1, 400 do local t = {} for k = 1, 100 do "
                                "t[k] = i .. 'x' .. k end redis.call('SADD', KEYS[1], unpack(t)) "
                                "end"),
                          BYTES("1"), BYTES("b")),
           "$-1");
    struct client *deleter = connect_to(B, false);
    send_text(deleter, "UNLINK b\r\n");
    box.groups[B].rounds_max = 1;
    for (uint32_t us = 0; !storages_free_some(target()->storages, 0); us++) {
        cr_assert_lt(us, 5 * MS);
        replica_box_run(&box.groups[B], 1);
    }
    box.groups[B].rounds_max = 0;
    limit_process(MB);
    reach_maxmemory();
    EXPECT(retry_small_and_large_write(), "no-memory no-memory");
    EXPECT(retry_small_and_large_write(),
           "-OOM command not allowed when used memory > 'maxmemory'. too-large");
}

/* Only the leader of several nodes has to wait for a read index. */
Test(waiting_requests, are_dropped_while_too_many_wait, .fini = end_peer) {
    begin(3);
    open_origin(B);
    put_large((struct command_record){.client = 1}, "SISMEMBER b", 16 * MB);
    cr_assert_eq(deliver(REMOTE_READS), ERROR_NONE);
    put(1, "GET b");
    cr_assert_eq(deliver(REMOTE_READS), ERROR_NONE);
    struct remote_request known = peer.request;
    peer.request = (struct remote_request){.nonce = NONCE + 1, .flags = REQUEST_WANTS_ORIGIN};
    cr_assert_eq(deliver(REMOTE_HELLO), ERROR_NONE);
    peer.request = known;
    peer.request.origin += 1000;
    cr_assert_eq(deliver(REMOTE_HELLO), ERROR_NONE);
    cr_expect_null(target()->remote->doubts);
    peer.request = known;
    EXPECT(exchange(REMOTE_HELLO), ":0");
    cr_expect_eq(replica_gateway_figures(target()).remote_origins, 1);
    put(1, "GET b");
    EXPECT(exchange(REMOTE_READS), "$-1");
}

Test(memory, the_number_of_origins_is_limited) {
    peer.request.origin = 0;
    for (uint32_t i = 0; i < REMOTE_ORIGINS_MAX; i++) {
        peer.request.nonce++;
        cr_assert_eq(deliver(REMOTE_HELLO), ERROR_NONE);
    }
    end_turn();
    shard_box_run(&box, 20 * MS);
    cr_expect_eq(replica_gateway_figures(target()).remote_origins, REMOTE_ORIGINS_MAX);
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_eq(peer.status.origin, 0);
}

static void report_free_memory(uint32_t node, int64_t bytes) {
    replica_report_free_memory(box.groups[B].replicas[node],
                               &(struct free_memory_measurement){256 * MB, bytes},
                               replica_box_moment(&box.groups[B], node));
    shard_box_run(&box, MS);
}

/* With many clients, another command is deferred before each round of reports is complete. */
Test(full_follower, later_deferrals_do_not_put_off_a_refusal) {
    begin(3);
    open_origin(B);
    uint32_t leader = shard_box_leader(&box, B), follower = leader % 3 + 1;
    report_free_memory(leader, 200 * MB);
    report_free_memory(follower, 20 * MB);
    put(1, "SET b 1");
    EXPECT(exchange(REMOTE_BATCH), "no-memory");
    report_free_memory(follower, 20 * MB);
    peer.request.flags = REQUEST_RETRIES;
    put(2, "SET b 1");
    EXPECT(exchange(REMOTE_BATCH), "no-memory");
    report_free_memory(leader, 200 * MB);
    put(1, "SET b 1");
    cr_expect_not_null(strstr(exchange(REMOTE_BATCH), "(256 MB) is full"), "%s", peer.text.data);
}

/* --- replies ---------------------------------------------------------------------------------- */

Test(replies, may_take_three_quarters_of_the_memory_for_results, .init = begin_peer) {
    static const struct {
        struct client_memory_limit limit;
        size_t reply_mb;
    } cases[] = {
        {{0}, 768},
        {{.total_bytes = 2000ull * MB}, 768},
        {{.total_bytes = 100 * MB, .tracked_bytes = 1000 * MB}, 75},
        {{.total_bytes = 1000 * MB, .tracked_bytes = 200 * MB, .largest_bytes = 100 * MB}, 75},
        {{.total_bytes = MB}, 24},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        replica_set_client_memory_limit(target(), cases[i].limit);
        cr_expect_eq(results_client_limit(target()), cases[i].reply_mb * MB, "row %zu", i);
    }
}

Test(replies, take_less_on_a_full_node, .init = begin_peer) {
    replica_set_client_memory_limit(target(), (struct client_memory_limit){.total_bytes = MB});
    report_free_memory(1, 24 * MB);
    cr_expect_eq(results_client_limit(target()), 3 * MB);
    report_free_memory(1, -1);
    cr_expect_eq(results_client_limit(target()), MB / 4 * 3);
}

/* Results get their least limit of 32 MiB, and one client's replies 24 MiB. */
static void begin_with_least_limit(void) {
    begin_peer();
    replica_set_client_memory_limit(
        target(), (struct client_memory_limit){.total_bytes = 1000 * MB, .tracked_bytes = 40 * MB});
}

static void repeat(struct client *client, const char *text, uint32_t count, const char *last) {
    struct buffer all = {0};
    for (uint32_t i = 0; i < count; i++)
        buffer_append_bytes(&all, bytes_of_text(text));
    buffer_append(&all, last, strlen(last) + 1);
    send_text(client, all.data);
    buffer_clear(&all);
}

/* The client is on a follower of the key's own shard. */
Test(replies, large_ones_arrive_whole_and_in_order) {
    enum { REPLY_BYTES = MB + sizeof("$1048576\r\n\r\n") - 1 };
    begin(3);
    create_string(B, "b", MB);
    struct client *client = connect_to(B, true);
    const struct buffer *replies = &client->box->replies;
    const char *const lasts[] = {"EXISTS b\r\n", "INCR {b}n\r\n"};
    for (size_t i = 0; i < COUNT_OF(lasts); i++) {
        repeat(client, "GET b\r\n", 5, lasts[i]);
        AWAIT(replies->size >= 5 * REPLY_BYTES + 4);
        cr_expect(bytes_equal(bytes_slice(buffer_bytes(replies), 5 * REPLY_BYTES - 3, SIZE_MAX),
                              BYTES("x\r\n:1\r\n")));
        client->box->replies.size = 0;
    }
    shard_box_run(&box, 200 * MS);
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(replica_gateway_figures(box.groups[B].replicas[node]).result_bytes, 0);
}

Test(replies, further_results_wait_for_an_acknowledgement, .init = begin_peer) {
    create_string(B, "b", 8 * MB);
    put(1, "GET b");
    EXPECT(exchange(REMOTE_BATCH), "long");
    put(1, "INCR {b}n");
    EXPECT(exchange(REMOTE_BATCH), "");
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_lt(peer.status.through, replica_applied_index(target()));
    peer.request.received = peer.status.through;
    EXPECT(exchange(REMOTE_HELLO), ":1");
}

static void expect_disconnection(struct client *client) {
    AWAIT(is_ending(client) || client->box->replies.size > MB);
    cr_expect(is_ending(client));
    shard_box_run(&box, 20 * MS);
}

static uint64_t measure_room(void *driver, uint64_t bytes) {
    (void)driver, (void)bytes;
    return 36 * MB;
}

Test(replies, a_read_above_the_limit_gets_an_error, .init = begin_peer) {
    create_string(B, "b", 5 * MB);
    target()->config.measure_room = measure_room;
    struct client *client = connect_to(A, true);
    send_text(client, "MGET b b b b b\r\nEXISTS b\r\n");
    EXPECT(after(50 * MS, client), "-" REPLY_READ_TOO_LARGE " :1");
    cr_expect_not(is_ending(client));
}

Test(replies, later_commands_run_and_lose_no_element, .init = begin_with_least_limit) {
    create_string(B, "b", 5 * MB);
    struct client *client = connect_to(A, true);
    send_text(client, "MGET b b b b b b b b b\r\nRPUSH {b}list x\r\nBLPOP {b}list 0\r\n");
    expect_disconnection(client);
    EXPECT(after(MS, client), "");
    EXPECT(ask(connect_to(C, true), "LRANGE {b}list 0 -1\r\n"), "*1 $1 x");
}

/* The reply is cut at UNWATCH, which the gateway runs. Its first part exceeds the limit, and the
 * rest would fit. */
Test(replies, a_transaction_above_the_limit_ends_its_connection, .init = begin_with_least_limit) {
    create_string(B, "b", MB);
    struct client *client = connect_to(A, true);
    EXPECT(ask(client, "MULTI\r\n"), "+OK");
    repeat(client, "GET b\r\n", 25, "UNWATCH\r\nINCR {b}n\r\n");
    (void)next(client);
    send_text(client, "EXEC\r\n");
    EXPECT(after(50 * MS, client), "");
    cr_expect(is_ending(client));
    EXPECT(call(B, "INCRBY", "{b}n", "1"), ":2");
}

static void publish_megabytes(uint32_t count) {
    char *text = memory_allocate_zeroed(MB);
    for (uint32_t i = 0; i < count; i++)
        EXPECT(SHARD_BOX_CALL(&box, B, BYTES("SPUBLISH"), BYTES("b"), bytes_of(text, MB)), ":7");
    memory_release(text);
}

Test(replies, a_silent_gateway_loses_its_results_and_others_do_not,
     .init = begin_with_least_limit) {
    for (uint32_t i = 0; i < 7; i++)
        EXPECT(ask(connect_to(A, true), "SSUBSCRIBE b\r\n"), "*3 $10 ssubscribe $1 b :1");
    struct client *other = connect_to(C, true);
    EXPECT(ask(other, "INCR b\r\n"), ":1");
    separate(A, B);
    publish_megabytes(5);
    cr_expect_gt(replica_gateway_figures(target()).result_bytes, 35 * MB);
    EXPECT(ask(other, "INCR b\r\n"), ":2");
    publish_megabytes(2);
    cr_expect_lt(replica_gateway_figures(target()).result_bytes, MB);
    heal();
    for (uint32_t i = 0; i < 7; i++)
        AWAIT(is_ending(&clients[i]));
    EXPECT(ask(other, "INCR b\r\n"), ":3");
}

/* --- the disk --------------------------------------------------------------------------------- */

static void configure_disk(struct simulated_disk_config config) {
    config.delay_min_us = 100;
    config.delay_max_us = 400;
    simulated_disk_configure(box.groups[B].disks[shard_box_leader(&box, B)], &config);
}

/* A node measures its volume only if the disk reports one when it starts. */
static void restart_on_volume(uint64_t bytes) {
    configure_disk((struct simulated_disk_config){.volume_bytes = bytes});
    replica_box_kill(&box.groups[B], 1);
    replica_box_boot(&box.groups[B], 1);
    shard_box_run(&box, 100 * MS);
}

static void fill_disk(uint64_t volume_bytes) {
    configure_disk(
        (struct simulated_disk_config){.capacity_bytes = 1, .volume_bytes = volume_bytes});
    for (uint32_t i = 0; !replica_disk_is_full(target()); i++) {
        cr_assert_lt(i, 1000);
        put_large((struct command_record){.client = 1}, "SET {b}filler", 4000);
        (void)exchange(REMOTE_BATCH);
    }
}

Test(disk, a_full_one_returns_writes_and_serves_reads) {
    put(1, "PFADD b x y");
    EXPECT(exchange(REMOTE_BATCH), ":1");
    fill_disk(0);
    put(1, "INCR {b}n");
    EXPECT(exchange(REMOTE_BATCH), "rest:no-disk");
    cr_expect(peer.status.flags & STATUS_FULL);
    put(1, "PFCOUNT b");
    EXPECT(exchange(REMOTE_READS), ":2");

    /* The acknowledgement is logged when there is space again. */
    peer.request.received = peer.status.through;
    EXPECT(exchange(REMOTE_HELLO), "");
    uint64_t index = replica_applied_index(target());
    shard_box_run(&box, 5 * SECOND);
    cr_expect_eq(replica_applied_index(target()), index);
    configure_disk((struct simulated_disk_config){0});
    AWAIT(replica_applied_index(target()) > index);
    put(1, "INCR {b}n");
    EXPECT(exchange(REMOTE_BATCH), ":1");
}

Test(disk, a_batch_is_dropped_without_a_reserve_and_requested_again) {
    fill_disk(0);
    for (uint32_t i = 0; !journal_is_exhausted(target()->journal); i++) {
        cr_assert_lt(i, 10000);
        put(1, "INCR b");
        cr_assert_eq(deliver(REMOTE_BATCH), ERROR_NONE);
        peer.status.logged++;
        if (i % 64 == 0) (void)results();
    }
    (void)exchange(REMOTE_HELLO);
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), "");
    configure_disk((struct simulated_disk_config){0});
    AWAIT((peer.status.flags & STATUS_RESEND) != 0);
    (void)results();
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), ":1");
}

Test(disk, a_batch_that_is_larger_than_the_free_space_is_returned) {
    restart_on_volume(2 * MB);
    put_large((struct command_record){.client = 1}, "SET b", 2 * MB);
    EXPECT(exchange(REMOTE_BATCH), "rest:no-disk");
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), ":1");
}

Test(disk, a_batch_waits_while_compaction_is_expected_to_make_space) {
    restart_on_volume(100 * MB);
    for (uint32_t i = 0; i < 4; i++) { /* The log needs a complete segment to compact. */
        put_large((struct command_record){.client = 1}, "SET {b}filler", 40000);
        EXPECT(exchange(REMOTE_BATCH), "+OK");
    }
    fill_disk(100 * MB);
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), "");
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect_not(peer.status.flags & STATUS_FULL);
    configure_disk((struct simulated_disk_config){.volume_bytes = 100 * MB});
    AWAIT((peer.status.flags & STATUS_RESEND) != 0);
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), ":1");
}

Test(leader, with_a_full_disk_leaves_the_batch_to_its_successor, .fini = end_peer) {
    enum { SIZE = 4000 };
    begin(3);
    uint32_t leader = shard_box_leader(&box, B);
    configure_disk((struct simulated_disk_config){.capacity_bytes = 1});
    struct client *client = connect_to(A, true);
    char request[SIZE + 16], reply[16];
    (void)snprintf(request, sizeof(request), "APPEND b %0*d\r\n", SIZE, 0);
    for (uint32_t count = 1; shard_box_leader(&box, B) == leader; count++) {
        cr_assert_lt(count, 200);
        (void)snprintf(reply, sizeof(reply), ":%u", count * SIZE);
        send_text(client, request);
        AWAIT(client->box->replies.size > 0);
        EXPECT(shard_box_take(&box, client->box), reply);
    }
    simulated_disk_configure(box.groups[B].disks[leader], &(struct simulated_disk_config){0});
    shard_box_run(&box, 2 * SECOND);
}

Test(disk, a_status_reports_one_that_hangs) {
    simulated_disk_hang(box.groups[B].disks[1], true);
    put(1, "INCR b");
    EXPECT(exchange(REMOTE_BATCH), "");
    AWAIT(replica_obstacle(target()) == OBSTACLE_STALLED);
    EXPECT(exchange(REMOTE_HELLO), "");
    cr_expect(peer.status.flags & STATUS_STALLED);
    simulated_disk_hang(box.groups[B].disks[1], false);
    EXPECT(results(), ":1");
}
