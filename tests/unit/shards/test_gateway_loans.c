/* test_gateway_loans.c: elements that a shard lends to a gateway. */
#include "base/memory.h"
#include "src/replica/gateway/gateway_internal.h"
#include "storages/core/keyspace/loans.h"
#include "tests/unit/shards/gateway_results.h"

#define CALL(group, ...) SHARD_BOX_CALL(&box, group, __VA_ARGS__)

enum { MB = 1 << 20, JOB_BYTES = 3 * MB };

static struct client *client;

static void start(void) {
    begin(1);
    client = connect_to(A, true);
}

TestSuite(gateway_loans, .init = start, .fini = end, .timeout = 120);

static uint32_t loans_at(uint32_t group) {
    return loans_count(storages_loans(replica_storages(shard_box_replica(&box, group))));
}

static const char *length(uint32_t group) {
    return CALL(group, BYTES("LLEN"), BYTES("b"));
}

static void push_large(void) {
    char *job = memory_allocate_zeroed(JOB_BYTES);
    cr_assert_eq(CALL(B, BYTES("RPUSH"), BYTES("b"), bytes_of(job, JOB_BYTES))[0], ':');
    memory_release(job);
}

static void report_free(int64_t free_bytes) {
    replica_report_free_memory(replica_of(client),
                               &(struct free_memory_measurement){256 * MB, free_bytes},
                               replica_box_moment(&box.groups[A], 1));
}

Test(gateway_loans, return_while_the_gateway_is_unreachable) {
    block(client, "BLPOP b 0\r\n");
    separate(A, B);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    EXPECT(length(B), ":0");
    shard_box_run(&box, 500 * MS);
    EXPECT(call(B, "LPUSH", "b", "y"), ":2");
    heal();
    EXPECT(next(client), "*2 $1 b $1 y");
    EXPECT(CALL(B, BYTES("LRANGE"), BYTES("b"), BYTES("0"), BYTES("-1")), "*1 $1 x");
    cr_expect_eq(loans_at(B), 0);
}

Test(gateway_loans, are_not_made_for_a_push_of_the_same_gateway) {
    struct client *producer = connect_to(A, true);
    block(client, "BLPOP b 0\r\n");
    uint64_t batches = replica_gateway_figures(replica_of(client)).batches;
    EXPECT(ask(producer, "RPUSH b x\r\n"), ":1");
    EXPECT(next(client), "*2 $1 b $1 x");
    cr_expect_eq(replica_gateway_figures(replica_of(client)).batches, batches + 1);
}

Test(gateway_loans, are_taken_during_a_pause) {
    block(client, "BLPOP b 0\r\n");
    separate(A, B);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    struct pause *pause =
        (struct pause *)(uintptr_t)storages_pause(shard_box_replica(&box, B)->storages);
    *pause = (struct pause){.mode = PAUSE_ALL, .until_ms = INT64_MAX, .count = pause->count};
    heal();
    EXPECT(next(client), "*2 $1 b $1 x");
}

Test(gateway_loans, end_before_their_slot_moves) {
    block(client, "BLPOP b 0\r\n");
    separate(A, B);
    EXPECT(call(B, "RPUSH", "b", "x"), ":1");
    cr_assert_eq(loans_at(B), 1);
    move(B, C, "b");
    EXPECT(length(C), ":1");
    heal();
    EXPECT(next(client), "*2 $1 b $1 x");
    EXPECT(length(C), ":0");
}

Test(gateway_loans, of_large_pops_keep_the_order_of_a_pipeline) {
    push_large();
    push_large();
    send_text(client, "LPOP b\r\nINCR {b}n\r\nBLPOP b 0\r\n");
    AWAIT(client->box->replies.size > 2 * JOB_BYTES);
    cr_expect_eq(
        memcmp(client->box->replies.data + strlen("$3145728\r\n") + JOB_BYTES, "\r\n:1\r\n*2", 8),
        0);
    cr_expect_eq(loans_at(B), 0);
    EXPECT(length(B), ":0");
}

/* The gateway fills after the shard has popped. */
Test(gateway_loans, of_large_pops_are_declined_without_memory) {
    static const char *const pops[] = {"LPOP b\r\n", "BLPOP b 0\r\n", NULL};
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    for (size_t i = 0; i < COUNT_OF(pops); i++) {
        report_free(200 * MB);
        if (pops[i] == NULL) block(client, "BLPOP b 0\r\n");
        shard_box_run(&box, 200 * MS);
        box.unreachable[B] = 1u << A;
        push_large();
        if (pops[i] != NULL) send_text(client, pops[i]);
        AWAIT(loans_at(B) == 1);
        report_free(MB);
        shard_box_run(&box, 120 * MS);
        heal();
        EXPECT(next(client), "-" GATEWAY_NO_ROOM);
        EXPECT(ask(client, "LLEN b\r\nDEL b\r\n"), ":1 :1");
    }
}

Test(gateway_loans, that_are_withheld_leave_later_results_intact) {
    struct client *other = connect_to(A, true);
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    block(client, "BLPOP b 0\r\n");
    block(other, "BLPOP {b}2 0\r\n");
    report_free(MB);
    shard_box_run(&box, 200 * MS);
    box.unreachable[B] = 1u << A;
    push_large();
    EXPECT(call(B, "RPUSH", "{b}2", "x"), ":1");
    heal();
    EXPECT(next(client), "-" GATEWAY_NO_ROOM);
    EXPECT(next(other), "*2 $4 {b}2 $1 x");
    EXPECT(ask(client, "LLEN b\r\n"), ":1");
}

Test(gateway_loans, of_large_pops_return_when_the_origin_is_closed) {
    push_large();
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    shard_box_replica(&box, B)->config.sealed_wait_us = SECOND;
    box.unreachable[B] = 1u << A;
    send_text(client, "LPOP b\r\n");
    AWAIT(loans_at(B) == 1);
    separate(A, B);
    shard_box_run(&box, 1500 * MS);
    EXPECT(length(B), ":1");
}

/* Returns when the gateway has the element, and the shard does not have its decision yet. */
static void borrow_large(void) {
    push_large();
    send_text(client, "BLPOP b 0\r\n");
    const struct gateway_client *own = client->box->session->gateway;
    AWAIT(own->first->state == UNIT_LENT);
    separate(A, B);
}

static void expect_element_back(void) {
    heal();
    AWAIT(loans_at(B) == 0 && strcmp(length(B), ":1") == 0);
}

#define NO_ANSWER                                                                                  \
    "-UNKNOWN its shard did not answer in time: this command may or may not have been executed"

Test(gateway_loans, of_large_pops_return_when_the_decision_times_out) {
    replica_of(client)->config.sealed_wait_us = 300 * MS;
    shard_box_replica(&box, B)->config.sealed_wait_us = SECOND;
    borrow_large();
    EXPECT(next(client), NO_ANSWER);
    expect_element_back();
}

Test(gateway_loans, of_large_pops_return_when_the_shard_is_silent_for_too_long) {
    replica_of(client)->config.silence_us = 500 * MS;
    borrow_large();
    EXPECT(next(client), NO_ANSWER);
    expect_element_back();
}

Test(gateway_loans, of_large_pops_return_when_the_client_leaves_after_the_decision) {
    borrow_large();
    leave(client);
    shard_box_run(&box, 20 * MS);
    expect_element_back();
}

Test(gateway_loans, of_large_pops_return_when_the_client_leaves_before_the_result) {
    push_large();
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    box.unreachable[B] = 1u << A;
    send_text(client, "BLPOP b 0\r\n");
    AWAIT(loans_at(B) == 1);
    leave(client);
    expect_element_back();
}

Test(gateway_loans, of_large_pops_return_when_the_client_stops_sending_after_an_election) {
    push_large();
    EXPECT(ask(client, "INCR {b}n\r\n"), ":1");
    replica_box_kill(&box.groups[B], 1);
    send_text(client, "LPOP b\r\n");
    shard_box_run(&box, 10 * MS);
    replica_client_departs(replica_of(client), client->box->session, DEPARTURE_INPUT_ENDED);
    replica_box_boot(&box.groups[B], 1);
    EXPECT(next(client), "-" GATEWAY_UNREACHABLE);
    expect_element_back();
}

Test(gateway_loans, are_refused_if_truncated_or_if_the_command_does_not_pop) {
    static const char note[LOAN_HEAD_SIZE];
    for (size_t size = sizeof(note) - 1; size <= sizeof(note); size++) {
        replace_result((struct result_edit){RESULT_REPLY, NULL, RESULT_LOAN, {note, size}, 0});
        uint64_t batches = replica_gateway_figures(replica_of(client)).batches;
        send_text(client, "GET b\r\n");
        AWAIT(result_edit.kind == 0);
        (void)next(client);
        cr_expect_eq(replica_gateway_figures(replica_of(client)).batches, batches, "no decision");
    }
}

static void start_with_three(void) {
    begin(3);
    client = connect_to(A, true);
}

TestSuite(gateway_elections, .init = start_with_three, .fini = end, .timeout = 120);

Test(gateway_elections, put_back_the_pop_of_a_client_that_has_left) {
    struct client *closing = connect_to(A, true), *staying = connect_to(A, true);
    EXPECT(ask(client, "RPUSH b x y z\r\n"), ":3");
    replica_box_kill(&box.groups[B], shard_box_leader(&box, B));
    send_text(staying, "LPOP b\r\n");
    send_text(client, "RPOP b\r\n");
    send_text(closing, "RPOP b\r\n");
    shard_box_run(&box, 10 * MS);
    replica_client_departs(replica_of(client), client->box->session, DEPARTURE_INPUT_ENDED);
    leave(closing);
    EXPECT(next(staying), "$1 x");
    EXPECT(after(SECOND, client), "");
    cr_expect(is_ending(client));
    EXPECT(ask(staying, "LLEN b\r\n"), ":2");
}
