/* The writes behind a blocking command share its batch, but never overtake it. */
#include <criterion/criterion.h>

#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/fixtures/replica_box.h"

#define POP "BLPOP k 0\r\n"
#define TOOK(element) "*2\r\n$1\r\nk\r\n$1\r\n" element "\r\n"

enum { MS = 1000 };

static const struct command rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

static struct replica_box box;
static uint32_t leader;
static struct box_client *worker, *other; /* on a follower, and on the leader */

static void begin(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    leader = replica_box_start(&box);
    worker = replica_box_client(&box, leader % 3 + 1);
    other = replica_box_client(&box, leader);
    replica_box_run(&box, 1000 * MS);
}

static void end(void) {
    box_client_close(&box, worker);
    box_client_close(&box, other);
    replica_box_run(&box, 500 * MS);
    for (uint32_t node = 1; node <= 3; node++) {
        struct storages *storages = replica_storages(box.replicas[node]);
        replica_check(box.replicas[node]);
        cr_expect_eq(waiters_count(storages_waiters(storages)), 0);
        cr_expect_eq(storages_digest(storages), storages_digest(replica_storages(box.replicas[1])));
    }
    replica_box_clear(&box);
}

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

static const struct replica_statistics *statistics(void) {
    return replica_statistics(box.replicas[worker->node]);
}

static void expect_batches(uint64_t batches) {
    exchange(other, "RPUSH k a b c\r\n", ":3\r\n");
    uint64_t before = statistics()->batches_sealed;
    exchange(worker, POP POP "INCR n\r\n" POP, TOOK("a") TOOK("b") ":1\r\n" TOOK("c"));
    cr_expect_eq(statistics()->batches_sealed - before, batches);
    cr_expect_eq(worker->session->commands_processed, 4);
    replica_box_run(&box, 10 * MS);
    cr_expect_eq(worker->session->input.size, 0);
}

Test(speculation, pops_that_find_elements_share_a_batch, .init = begin, .fini = end) {
    expect_batches(1);
}

Test(speculation, is_on_under_a_servers_default_output_limit, .init = begin, .fini = end) {
    replica_set_output_limits(box.replicas[worker->node],
                              (struct replica_output_limits){.normal_bytes = 256 << 20});
    expect_batches(1);
}

Test(speculation, is_off_under_a_tight_output_limit, .init = begin, .fini = end) {
    replica_set_output_limits(box.replicas[worker->node],
                              (struct replica_output_limits){.normal_bytes = 1000});
    expect_batches(3);
}

Test(speculation, stream_reads_share_a_batch, .init = begin, .fini = end) {
    exchange(other, "XGROUP CREATE s g 0 MKSTREAM\r\nXADD s 1 f v\r\nXADD s 2 f v\r\n",
             "+OK\r\n$3\r\n1-0\r\n$3\r\n2-0\r\n");
#define READ "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >\r\n"
#define ENTRY(id) "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n" id "\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"
    uint64_t before = statistics()->batches_sealed;
    exchange(worker, READ "XACK s g 1\r\n" READ READ "XACK s g 2 3\r\n",
             ENTRY("1-0") ":1\r\n" ENTRY("2-0"));
    cr_expect_eq(statistics()->batches_sealed - before, 1);
    exchange(other, "XADD s 3 f v\r\n", "$3\r\n3-0\r\n");
    exchange(worker, "", ENTRY("3-0") ":2\r\n");
}

Test(speculation, nothing_runs_behind_a_pop_that_blocks, .init = begin, .fini = end) {
    exchange(other, "RPUSH k a\r\n", ":1\r\n");
    exchange(worker, POP "INCR n\r\n" POP "INCR n\r\nRPUSH k c\r\n" POP "GET n\r\n",
             TOOK("a") ":1\r\n");
    cr_expect(worker->session->is_parked);
    cr_expect_str_eq(worker->session->last_command->name, "blpop");
    cr_expect_eq(worker->session->commands_processed, 3);
    cr_expect_eq(statistics()->commands_withdrawn, 3);
    exchange(other, "GET n\r\nLLEN k\r\nRPUSH k b\r\n", "$1\r\n1\r\n:0\r\n:1\r\n");
    exchange(worker, "", TOOK("b") ":2\r\n:1\r\n" TOOK("c") "$1\r\n2\r\n");
}

/* The skipped commands must not be mistaken for later ones of the same batch, or the reverse. */
Test(speculation, the_batch_that_blocks_a_client_may_serve_it, .init = begin, .fini = end) {
    struct box_client *neighbor = replica_box_client(&box, worker->node);
    box_client_send(&box, worker, POP "INCR n\r\n");
    box_client_send(&box, neighbor, "INCR n\r\nRPUSH k a\r\nINCR n\r\n");
    exchange(neighbor, "", ":1\r\n:1\r\n:2\r\n");
    exchange(worker, "", TOOK("a") ":3\r\n");
    box_client_close(&box, neighbor);
}

Test(speculation, goes_on_after_an_error_or_a_timeout, .init = begin, .fini = end) {
    exchange(worker, "BLPOP k x\r\nINCR n\r\nBLPOP k 0.01\r\nINCR n\r\n",
             "-ERR timeout is not a float or out of range\r\n:1\r\n*-1\r\n:2\r\n");
}

Test(speculation, stops_at_anything_but_a_complete_write, .init = begin, .fini = end) {
    exchange(other, "RPUSH k a b c d\r\n", ":4\r\n");
    exchange(worker,
             POP "MULTI\r\nINCR n\r\nEXEC\r\n" POP "INCR\r\n" POP "INCR n\r\n*2\r\n$4\r\nIN",
             TOOK("a") "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"                        //
             TOOK("b") "-ERR wrong number of arguments for 'incr' command\r\n" //
             TOOK("c") ":2\r\n");
    exchange(worker, "CR\r\n$1\r\nn\r\n" POP "INCR n\r\n*x\r\n",
             ":3\r\n" TOOK("d") ":4\r\n-ERR Protocol error: invalid multibulk length\r\n");
}

Test(speculation, pops_that_all_block_are_not_logged_again_and_again, .init = begin, .fini = end) {
    enum { POPS = 200 };
    struct buffer pipeline = {0};
    for (int i = 0; i < POPS; i++)
        buffer_append_bytes(&pipeline, BYTES(POP));
    buffer_append_byte(&pipeline, 0);
    box_client_send(&box, worker, pipeline.data);
    for (int i = 0; i < POPS; i++) {
        replica_box_run(&box, 10 * MS);
        exchange(other, "RPUSH k a\r\n", ":1\r\n");
        exchange(worker, "", TOOK("a"));
    }
    cr_expect_leq(statistics()->commands_withdrawn, POPS + 2 * SPECULATION_LIMIT_FIRST);
    buffer_clear(&pipeline);
}

/* The last pop blocks, and must be removed before the elements return. */
Test(speculation, a_client_that_leaves_returns_its_elements_in_order, .init = begin, .fini = end) {
    exchange(other, "RPUSH k a b c\r\n", ":3\r\n");
    uint32_t node = worker->node;
    uint64_t before = statistics()->batches_sealed;
    box.starved[node] = true;
    box_client_send(&box, worker, POP POP POP POP "INCR n\r\n");
    replica_box_run(&box, 10 * MS);
    cr_assert_eq(statistics()->batches_sealed, before + 1);
    cr_assert_eq(worker->replies.size, 0);
    box_client_close(&box, worker);
    worker = replica_box_client(&box, node);
    box.starved[node] = false;
    replica_box_run(&box, 2000 * MS);
    cr_expect_eq(statistics()->given_back, 3);
    exchange(other, "LRANGE k 0 -1\r\nEXISTS n\r\n",
             "*3\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n:0\r\n");
}

Test(speculation, a_deferral_may_split_the_commands, .init = begin, .fini = end) {
    struct replica_memory memory = {.room_bytes = 1000, .overshoot_bytes = 3 << 20};
    exchange(other, "RPUSH k a\r\n", ":1\r\n");
    replica_report_memory(box.replicas[worker->node], &memory);
    exchange(worker, POP "SETRANGE big 999999 x\r\nINCR n\r\n" POP "INCR n\r\n",
             TOOK("a") ":1000000\r\n");
    replica_box_run(&box, 100 * MS);
    cr_expect_eq(statistics()->batches_deferred, 1);
    replica_report_memory(box.replicas[worker->node], &memory);
    exchange(worker, "", ":1\r\n");
    exchange(other, "GET n\r\nRPUSH k b\r\n", "$1\r\n1\r\n:1\r\n");
    exchange(worker, "", TOOK("b") ":2\r\n");
}

Test(speculation, a_pause_keeps_the_commands_together, .init = begin, .fini = end) {
    exchange(other, "RPUSH k a\r\n", ":1\r\n");
    box.starved[worker->node] = true;
    exchange(other, "CLIENT PAUSE 1000 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, worker, POP "INCR n\r\n" POP "INCR n\r\n");
    replica_box_run(&box, 10 * MS);
    box.starved[worker->node] = false;
    replica_box_run(&box, 800 * MS);
    cr_expect(worker->session->is_postponed);
    exchange(worker, "", TOOK("a") ":1\r\n");
    exchange(other, "GET n\r\nRPUSH k b\r\n", "$1\r\n1\r\n:1\r\n");
    exchange(worker, "", TOOK("b") ":2\r\n");
}

Test(speculation, a_replay_skips_the_same_commands, .init = begin, .fini = end) {
    exchange(worker, "BLPOP k 0.01\r\nINCR n\r\n", "*-1\r\n:1\r\n");
    uint32_t node = 6 - leader - worker->node;
    replica_box_kill(&box, node);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    struct box_client *reader = replica_box_client(&box, node);
    exchange(reader, "GET n\r\n", "$1\r\n1\r\n");
    box_client_close(&box, reader);
}

Test(speculation, each_command_is_refused_once_without_a_leader, .init = begin, .fini = end) {
    box.cut[worker->node] = true;
    replica_box_run(&box, 2000 * MS);
    box_client_send(&box, worker, POP "INCR n\r\n" POP);
    replica_box_run(&box, 6000 * MS);
    box.cut[worker->node] = false;
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * MS);
    cr_expect_eq(statistics()->clusterdown_replies, 3);
    worker->replies.size = 0;
    exchange(worker, "EXISTS n\r\n", ":0\r\n");
}
