/* CLIENT PAUSE: after its answer nothing is written on any node, and nothing is lost. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "raft/core/raft_internal.h"
#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/node_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/scripts/scripts.h"
#include "tests/unit/fixtures/replica_box.h"

static const struct command rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
    {.id = 992,
     .name = "client|unpause",
     .run = pause_run_unpause,
     .arity = 2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_IGNORES_PAUSE},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

static struct replica_box box;
static struct box_client *clients[4]; /* by node */

static void begin(void) {
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    (void)replica_box_start(&box);
    for (uint32_t node = 1; node <= 3; node++)
        clients[node] = replica_box_client(&box, node);
    replica_box_run(&box, 1000 * 1000);
}

static void end(void) {
    for (uint32_t node = 1; node <= 3; node++)
        box_client_close(&box, clients[node]);
    replica_box_clear(&box);
}

static void exchange(uint32_t node, const char *request, const char *expected) {
    box_client_send(&box, clients[node], request);
    cr_expect(box_client_expect(&box, clients[node], expected), "%s", request);
}

static void expect_silence(uint32_t node, uint64_t us) {
    replica_box_run(&box, us);
    cr_expect_eq(clients[node]->replies.size, 0, "%.*s", (int)clients[node]->replies.size,
                 clients[node]->replies.data);
}

/* Snapshots hold it, and each is read once it is written. */
Test(pause, is_read_as_it_was_printed) {
    static const struct pause pauses[] = {
        {0, 1, PAUSE_NONE}, {INT64_MAX, UINT32_MAX, PAUSE_ALL}, {1700000000000, 2, PAUSE_WRITE}};
    static const char *const wrong[] = {"",      " ",     "1",       "1 ",    "1 1", "1 1 ",
                                        "1 0 1", "1 1 3", "1 1 1 1", "x 1 1", "1  1"};
    struct pause read;
    for (size_t i = 0; i < COUNT_OF(pauses); i++) {
        struct buffer text = {0};
        pause_print(&pauses[i], &text);
        cr_expect_eq(text.data[text.size - 1], ' ', "older versions need it");
        cr_assert(pause_parse(&read, buffer_bytes(&text)));
        cr_assert(pause_parse(&read, bytes_of(text.data, text.size - 1)), "as they wrote it");
        cr_expect_eq(read.until_ms, pauses[i].until_ms);
        cr_expect_eq(read.count, pauses[i].count);
        cr_expect_eq(read.mode, pauses[i].mode);
        buffer_clear(&text);
    }
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        cr_expect_not(pause_parse(&read, bytes_of_text(wrong[i])), "'%s'", wrong[i]);
}

Test(pause, does_not_stop_the_admin_socket, .init = begin, .fini = end) {
    replica_session_log_in(box.replicas[1], clients[1]->session, USER_OPERATOR);
    exchange(2, "CLIENT PAUSE 100000 ALL\r\n", "+OK\r\n");
    exchange(1, "SET a 1\r\nGET a\r\n", "+OK\r\n$1\r\n1\r\n");
}

Test(pause, writes_wait_and_reads_go_on, .init = begin, .fini = end) {
    exchange(1, "SET a 1\r\nSET soon x PX 300\r\n", "+OK\r\n+OK\r\n");
    exchange(2, "CLIENT PAUSE 1000 WRITE\r\n", "+OK\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        box_client_send(&box, clients[node], "GET a\r\nINCR a\r\nGET a\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect(box_client_expect(&box, clients[node], "$1\r\n1\r\n"));
    struct box_client *other = replica_box_client(&box, 3);
    box_client_send(&box, other, "SUBSCRIBE c\r\n");
    cr_expect(box_client_expect(&box, other, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"));
    box_client_close(&box, other);
    expect_silence(1, 500 * 1000);
    cr_expect_eq(storages_db_size(replica_storages(box.replicas[1]), 0), 2, "nothing expires");
    replica_box_run(&box, 700 * 1000);
    uint32_t sum = 0;
    for (uint32_t node = 1; node <= 3; node++) {
        cr_assert_eq(clients[node]->replies.size, 4 + 7);
        sum += (uint32_t)(clients[node]->replies.data[1] - '0');
        clients[node]->replies.size = 0;
    }
    cr_expect_eq(sum, 2 + 3 + 4);
    cr_expect_eq(storages_db_size(replica_storages(box.replicas[1]), 0), 1);
}

Test(pause, it_ends_when_somebody_says_so, .init = begin, .fini = end) {
    exchange(1, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, clients[2], "MULTI\r\nGET a\r\nEXEC\r\nSET a 1\r\n");
    cr_expect(box_client_expect(&box, clients[2], "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n"));
    expect_silence(2, 1000 * 1000);
    exchange(3, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    exchange(2, "", "+OK\r\n");
}

Test(pause, all_means_all_and_a_second_pause_makes_it_no_shorter, .init = begin, .fini = end) {
    exchange(1, "CLIENT PAUSE 1000\r\n", "+OK\r\n");
    replica_box_run(&box, 5 * 1000); /* Idle nodes hear of it at once. */
    for (uint32_t node = 2; node <= 3; node++)
        box_client_send(&box, clients[node], "GET a\r\n");
    box_client_send(&box, clients[1], "CLIENT PAUSE 10 WRITE\r\n");
    expect_silence(2, 900 * 1000);
    expect_silence(3, 0);
    exchange(2, "", "$-1\r\n");
    exchange(3, "", "$-1\r\n");
}

/* Batches of all nodes are on their way when the pause comes into the log. What they hold is either
 * done before its answer or behind its end, once, and nobody hears an error. */
Test(pause, nothing_is_written_behind_its_answer, .init = begin, .fini = end) {
    uint64_t postponed = 0;
    for (int round = 0; round < 30; round++) {
        struct box_client *writers[12], *pausing = replica_box_client(&box, 1);
        for (uint32_t i = 0; i < COUNT_OF(writers); i++)
            writers[i] = replica_box_client(&box, i % 3 + 1);
        exchange(1, "SET total 0\r\n", "+OK\r\n");
        for (uint32_t i = 0; i < COUNT_OF(writers); i++) {
            box_client_send(&box, writers[i],
                            i % 2 == 0 ? "INCR total\r\nSTRLEN none\r\n"
                                       : "MULTI\r\nINCR total\r\nEXEC\r\n");
            if (i == (uint32_t)round % 12)
                box_client_send(&box, pausing, "CLIENT PAUSE 400 WRITE\r\n");
            replica_box_run(&box, (uint64_t)round * 7);
        }
        while (pausing->replies.size == 0)
            replica_box_run(&box, 20);
        clients[2]->replies.size = 0;
        box_client_send(&box, clients[2], "GET total\r\n");
        while (clients[2]->replies.size == 0)
            replica_box_run(&box, 100);
        struct buffer at_once = {0};
        buffer_append_bytes(&at_once, buffer_bytes(&clients[2]->replies));
        buffer_append_byte(&at_once, 0);
        postponed += strcmp(at_once.data, "$2\r\n12\r\n") != 0;
        clients[2]->replies.size = 0;
        replica_box_run(&box, 200 * 1000);
        exchange(2, "GET total\r\n", at_once.data);
        buffer_clear(&at_once);
        replica_box_run(&box, 600 * 1000);
        exchange(3, "GET total\r\n", "$2\r\n12\r\n");
        for (uint32_t i = 0; i < COUNT_OF(writers); i++) {
            cr_expect_gt(writers[i]->replies.size, 0);
            cr_expect_eq(memchr(writers[i]->replies.data, '-', writers[i]->replies.size), NULL);
            box_client_close(&box, writers[i]);
        }
        box_client_close(&box, pausing);
    }
    cr_expect_gt(postponed, 5, "nothing was on its way");
}

Test(pause, who_goes_away_meanwhile_has_written_nothing, .init = begin, .fini = end) {
    struct box_client *writer = replica_box_client(&box, 2);
    exchange(1, "CLIENT PAUSE 500 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, writer, "SET a 1\r\n");
    replica_box_run(&box, 100 * 1000);
    box_client_close(&box, writer);
    replica_box_run(&box, 1000 * 1000);
    exchange(3, "GET a\r\n", "$-1\r\n");
}

Test(pause, it_survives_a_change_of_leader, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box), other = leader % 3 + 1;
    exchange(other, "CLIENT PAUSE 3000 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, clients[other], "SET a 1\r\n");
    replica_box_kill(&box, leader);
    box_client_close(&box, clients[leader]);
    cr_assert(replica_box_settle(&box));
    expect_silence(other, 500 * 1000);
    replica_box_run(&box, 3000 * 1000);
    exchange(other, "", "+OK\r\n");
    replica_box_boot(&box, leader);
    cr_assert(replica_box_settle(&box));
    clients[leader] = replica_box_client(&box, leader);
}

/* Its end is beyond 64 bits. */
Test(pause, one_that_would_never_end_is_none, .init = begin, .fini = end) {
    exchange(1, "CLIENT PAUSE 9223372036854775807\r\nSET a 1\r\n", "+OK\r\n+OK\r\n");
}

/* What may write by the way, and what says that it does not. */
Test(pause, scripts_that_only_read_go_on, .init = begin, .fini = end) {
#define READS "\"#!lua flags=no-writes\\nreturn 1\" 0\r\n"
    static const char *const stopped[] = {"FCALL writes 0\r\n", "EVAL \"return 1\" 0\r\n",
                                          "EVAL \"#!lua\\nreturn 1\" 0\r\n", "PFCOUNT h\r\n",
                                          "MULTI\r\nGET a\r\nEVAL \"return 1\" 0\r\nEXEC\r\n"};
    static const char *const answers[] = {":1\r\n", ":1\r\n", ":1\r\n", ":1\r\n",
                                          "+QUEUED\r\n*2\r\n$-1\r\n:1\r\n"};
    exchange(1, "PFADD h a\r\n", ":1\r\n");
    exchange(
        1,
        "FUNCTION LOAD \"#!lua name=l\\nlocal function one() return 1 end "
        "redis.register_function('writes', one) redis.register_function{function_name='reads', "
        "callback=one, flags={'no-writes'}}\"\r\n",
        "$1\r\nl\r\n");
    /* As after a start from a snapshot: nothing has run here, and nobody knows the functions. */
    storages_set_engine(replica_storages(box.replicas[2]), NULL, NULL);
    for (size_t i = 0; i < COUNT_OF(stopped); i++) {
        exchange(1, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
        exchange(2, "EVAL " READS, ":1\r\n");
        exchange(2, "MULTI\r\nEVAL " READS "EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
        exchange(2, "EVAL_RO \"return 1\" 0\r\nFCALL reads 0\r\n", ":1\r\n:1\r\n");
        box_client_send(&box, clients[3], stopped[i]);
        if (stopped[i][0] == 'M') exchange(3, "", "+OK\r\n+QUEUED\r\n");
        expect_silence(3, 100 * 1000);
        exchange(1, "CLIENT UNPAUSE\r\n", "+OK\r\n");
        exchange(3, "", answers[i]);
    }
}

/* The reads wait behind writes that the pause has postponed, and exceed raft-inflight-bytes. */
Test(pause, waiting_reads_do_not_keep_unpause_out, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[2];
    struct box_client *other = replica_box_client(&box, 2);
    box_client_send(&box, other, "CLIENT PAUSE 100000\r\n");
    while (replica->proposer.inflight_count == 0)
        replica_box_run(&box, 1);
    box_client_send(&box, clients[2], "SET a 1\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\n");
    cr_expect(box_client_expect(&box, other, "+OK\r\n"));
    expect_silence(2, 100 * 1000);
    cr_assert_not_null(replica->proposer.postponed);
    replica->config.inflight_bytes_max = replica->waiting_bytes;
    box_client_send(&box, other, "CLIENT UNPAUSE\r\n");
    cr_expect(box_client_expect(&box, other, "+OK\r\n"));
    exchange(2, "", "+OK\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n");
    box_client_close(&box, other);
}

/* Sends the requests of client 2 when the pause is sealed on its node, and not yet applied. */
static void send_behind_pause(const char *requests) {
    struct box_client *other = replica_box_client(&box, 2);
    box_client_send(&box, other, "CLIENT PAUSE 100000 WRITE\r\n");
    while (box.replicas[2]->proposer.inflight_count == 0)
        replica_box_run(&box, 1);
    box_client_send(&box, clients[2], requests);
    cr_expect(box_client_expect(&box, other, "+OK\r\n"));
    box_client_close(&box, other);
    expect_silence(2, 100 * 1000);
    cr_assert_not_null(box.replicas[2]->proposer.postponed);
}

Test(pause, postponed_writes_keep_their_order, .init = begin, .fini = end) {
    replica_report_memory(box.replicas[2], &(struct replica_memory){1 << 20, 1 << 20});
    send_behind_pause("FLUSHDB\r\nGET a\r\nINCR a\r\nINCR a\r\n");
    box_client_send(&box, clients[2], "GET a\r\n");
    expect_silence(2, 100 * 1000);
    exchange(1, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    exchange(2, "", "+OK\r\n$-1\r\n:1\r\n:2\r\n$1\r\n2\r\n");
}

Test(pause, a_partitioned_node_gives_up_postponed_writes, .init = begin, .fini = end) {
    struct box_client *stopped = replica_box_client(&box, 2);
    send_behind_pause("SET a 1\r\n");
    box_client_send(&box, stopped, "MULTI\r\nGET a\r\nEXEC\r\nSET b 1\r\n");
    replica_box_run(&box, 100 * 1000);
    stopped->replies.size = 0;
    cr_expect(replica_client_may_read(box.replicas[2], stopped->session));
    box.cut[2] = true;
    replica_box_run(&box, 7 * 1000 * 1000);
    box.cut[2] = false; /* The writes must not reach the log now, since the pause is still on. */
    cr_assert(replica_box_settle(&box));
#define NO_LEADER "-CLUSTERDOWN no leader is known to this node: this attempt was not executed\r\n"
    exchange(2, "", NO_LEADER);
    cr_expect(box_client_expect(&box, stopped, NO_LEADER));
    box_client_close(&box, stopped);
    exchange(1, "CLIENT UNPAUSE\r\nEXISTS a b\r\n", "+OK\r\n:0\r\n");
}

/* The rest of the transaction arrives when the node has a leader again and the pause is over. */
Test(pause, a_partitioned_node_does_not_refuse_multi, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
    exchange(node, "CLIENT PAUSE 100000 ALL\r\n", "+OK\r\n");
    box.cut[node] = true;
    replica_box_run(&box, 7 * 1000 * 1000);
    exchange(node, "UNWATCH\r\nMULTI\r\nDISCARD\r\n", "+OK\r\n+OK\r\n+OK\r\n");
    exchange(node, "MULTI\r\nSET a 1\r\n", "+OK\r\n" NO_LEADER);
    box.cut[node] = false;
    exchange(leader, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    replica_box_run(&box, 1000 * 1000);
    exchange(node, "SET b 1\r\nEXEC\r\nEXISTS a b\r\n",
             "+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n");
}

Test(pause, a_transaction_queued_before_it_waits, .init = begin, .fini = end) {
    exchange(2, "MULTI\r\nGET a\r\nINCR a\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    exchange(1, "CLIENT PAUSE 500 WRITE\r\n", "+OK\r\n");
    replica_box_run(&box, 5 * 1000);
    box_client_send(&box, clients[2], "EXEC\r\n");
    expect_silence(2, 300 * 1000);
    exchange(2, "", "*2\r\n$-1\r\n:1\r\n");
}

Test(pause, a_restart_drops_postponed_writes, .init = begin, .fini = end) {
    send_behind_pause("INCR a\r\nMULTI\r\nINCR a\r\nEXEC\r\n");
    replica_box_kill(&box, 2);
    box_client_close(&box, clients[2]);
    replica_box_boot(&box, 2);
    cr_assert(replica_box_settle(&box));
    clients[2] = replica_box_client(&box, 2);
    exchange(2, "CLIENT UNPAUSE\r\nEXISTS a\r\n", "+OK\r\n:0\r\n");
}

/* The first write is sealed behind the pause in the log, and the second is still in the open batch
 * when their node applies the pause. */
Test(pause, a_sealed_write_stays_ahead_of_an_unsealed_one) {
    static const struct {
        const char *second, *replies;
    } cases[] = {
        {"APPEND a 2\r\nGET a\r\n", ":1\r\n:2\r\n$2\r\n12\r\n"},
        {"SUBSCRIBE c\r\n", ":1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin();
        uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
        struct replica *replica = box.replicas[node];
        replica->config.inflight_batches_max = 1;
        replica_hold(replica, true);
        exchange(leader, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
        box_client_send(&box, clients[node], "APPEND a 1\r\n");
        replica_box_run(&box, 10 * 1000);
        box_client_send(&box, clients[node], cases[i].second);
        cr_assert(replica->proposer.inflight_count == 1 && replica->proposer.open != NULL);
        replica_hold(replica, false);
        expect_silence(node, 100 * 1000);
        exchange(leader, "CLIENT UNPAUSE\r\n", "+OK\r\n");
        exchange(node, "", cases[i].replies);
        end();
    }
}

Test(pause, commands_that_it_does_not_stop_keep_their_order, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
    struct replica *replica = box.replicas[node];
    struct box_client *leaving = replica_box_client(&box, node);
    replica_hold(replica, true);
    exchange(leader, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, clients[node], "SUBSCRIBE c\r\nSUBSCRIBE d\r\n");
    box_client_send(&box, leaving, "SUBSCRIBE c\r\n");
    replica_box_run(&box, 10 * 1000);
    box_client_send(&box, clients[node], "UNSUBSCRIBE c\r\n");
    box_client_close(&box, leaving);
    replica_hold(replica, false);
    exchange(node, "",
             "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nd\r\n:2\r\n"
             "*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:1\r\n");
    exchange(leader, "PUBSUB NUMSUB c\r\n", "*2\r\n$1\r\nc\r\n:0\r\n");
}

Test(pause, a_write_behind_a_command_that_ran_can_still_be_refused, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
    replica_hold(box.replicas[node], true);
    exchange(leader, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, clients[node],
                    "MULTI\r\nEXISTS a\r\nEXEC\r\nMULTI\r\nEXISTS b\r\nEXEC\r\nSET a 1\r\n");
    replica_box_run(&box, 10 * 1000);
    replica_hold(box.replicas[node], false);
    exchange(node, "", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n+OK\r\n+QUEUED\r\n*1\r\n:0\r\n");
    box.cut[node] = true;
    replica_box_run(&box, 7 * 1000 * 1000);
    exchange(node, "", NO_LEADER);
}

/* A pause lets the transaction pass and postpones the write behind it. The node applies the next
 * command, which ends or renews the pause, before or after it has sealed the transaction again. */
Test(pause, a_postponed_write_stays_behind_a_command_that_passed) {
    static const char *const next[] = {"CLIENT UNPAUSE\r\n", "CLIENT PAUSE 200000 WRITE\r\n"};
    for (size_t i = 0; i < 2 * COUNT_OF(next); i++) {
        begin();
        uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
        struct replica *replica = box.replicas[node];
        replica_hold(replica, true);
        exchange(leader, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
        box_client_send(&box, clients[node], "MULTI\r\nEXISTS a\r\nEXEC\r\nSET a 1\r\n");
        replica_box_run(&box, 10 * 1000);
        if (i % 2 == 1) {
            replica_hold(replica, false);
            replica_drain(replica);
            cr_assert(replica->proposer.postponed != NULL && replica->proposer.open != NULL);
            replica_hold(replica, true);
            box_client_send(&box, clients[leader], next[i / 2]);
            replica_seal(box.replicas[leader], 0);
            exchange(leader, "", "+OK\r\n");
        } else {
            exchange(leader, next[i / 2], "+OK\r\n");
        }
        replica_box_run(&box, 200 * 1000);
        replica_hold(replica, false);
        replica_box_run(&box, 200 * 1000);
        exchange(leader, "CLIENT UNPAUSE\r\n", "+OK\r\n");
        exchange(node, "", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n+OK\r\n");
        end();
    }
}

/* The client's commands are in flight when it leaves, and the pause returns them afterwards. */
Test(pause, a_client_that_left_or_was_reset_is_not_subscribed_later) {
    for (int is_reset = 0; is_reset <= 1; is_reset++) {
        begin();
        uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
        struct box_client *leaving = replica_box_client(&box, node);
        replica_hold(box.replicas[node], true);
        exchange(leader, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
        box_client_send(&box, leaving, "SET a 1\r\nSUBSCRIBE c\r\n");
        replica_box_run(&box, 10 * 1000);
        if (is_reset)
            replica_session_reset(box.replicas[node], leaving->session);
        else
            box_client_close(&box, leaving);
        replica_hold(box.replicas[node], false);
        replica_box_run(&box, 100 * 1000);
        exchange(leader, "CLIENT UNPAUSE\r\n", "+OK\r\n");
        replica_box_run(&box, 100 * 1000);
        exchange(leader, "PUBSUB NUMSUB c\r\n", "*2\r\n$1\r\nc\r\n:0\r\n");
        exchange(leader, "EXISTS a\r\n", is_reset ? ":1\r\n" : ":0\r\n");
        if (is_reset) box_client_close(&box, leaving);
        end();
    }
}

/* Keys that are due must expire before wall time is set back, and a pause lets none expire. */
Test(pause, wall_time_is_not_set_back_during_it, .init = begin, .fini = end) {
    const struct storages *storages = replica_storages(box.replicas[1]);
    int64_t offset_ms = storages_offset_ms(storages);
    exchange(1, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        box.ahead_ms[node] = -60 * 1000;
    replica_box_run(&box, 15 * 1000 * 1000);
    cr_expect_eq(storages_offset_ms(storages), offset_ms);
    exchange(1, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    replica_box_run(&box, 15 * 1000 * 1000);
    cr_expect_lt(storages_offset_ms(storages), offset_ms);
}

/* Pauses begin and end while several batches of a node are in flight. */
Test(pause, pipelined_writes_run_in_order_whenever_it_begins_and_ends, .init = begin, .fini = end) {
    enum { WRITES = 400 };
    static const char *const pauses[] = {"CLIENT PAUSE 1 WRITE\r\n", "CLIENT PAUSE 9 WRITE\r\n",
                                         "CLIENT UNPAUSE\r\n"};
    uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
    struct replica *replica = box.replicas[node];
    struct random random;
    random_init(&random, 1);
    struct buffer expected = {0};
    for (int i = 1; i <= WRITES; i++) {
        char command[64]; /* The length in the reply shows that no later write ran before. */
        snprintf(command, sizeof(command), "SETRANGE a %d x\r\n", i - 1);
        buffer_append_format(&expected, ":%d\r\n", i);
        box_client_send(&box, clients[node], command);
        if (replica_can_seal(replica)) replica_seal(replica, 0);
        uint64_t choice = random_next(&random) % 12;
        if (choice < COUNT_OF(pauses)) box_client_send(&box, clients[leader], pauses[choice]);
        replica_box_run(&box, random_next(&random) % (i % 10 == 0 ? 20000 : 400));
    }
    buffer_append_byte(&expected, '\0');
    exchange(node, "", expected.data);
    buffer_clear(&expected);
}

/* Appends a command on `key`, whose length is `*length`, and the reply that it has in this order.
 */
static void append_step(struct random *random, uint32_t key, uint32_t *length,
                        struct buffer *request, struct buffer *expected) {
    switch (random_next(random) % 3) {
    case 0:
        buffer_append_format(request, "SETRANGE k%u %u x\r\n", key, (*length)++);
        break;
    case 1: /* goes through the log, but a pause does not stop it */
        buffer_append_format(request, "MULTI\r\nSTRLEN k%u\r\nEXEC\r\n", key);
        buffer_append_format(expected, "+OK\r\n+QUEUED\r\n*1\r\n");
        break;
    default:
        buffer_append_format(request, "STRLEN k%u\r\n", key);
    }
    buffer_append_format(expected, ":%u\r\n", *length);
}

/* Also with a node that lags and applies many entries at once, and with deferrals by maxmemory. */
Test(pause, mixed_pipelines_keep_their_order) {
    enum { SEEDS = 12, STEPS = 300, WRITERS = 3 };
    static const char *const pauses[] = {"CLIENT PAUSE 1 WRITE\r\n", "CLIENT PAUSE 9 WRITE\r\n",
                                         "CLIENT UNPAUSE\r\n"};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin();
        uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
        struct replica *replica = box.replicas[node];
        struct random random;
        random_init(&random, seed);
        struct box_client *writers[WRITERS];
        struct buffer expected[WRITERS] = {0};
        uint32_t lengths[WRITERS] = {0};
        for (uint32_t i = 0; i < WRITERS; i++)
            writers[i] = replica_box_client(&box, node);
        for (int step = 1; step <= STEPS; step++) {
            uint32_t i = (uint32_t)(random_next(&random) % WRITERS);
            struct buffer request = {0};
            append_step(&random, i, &lengths[i], &request, &expected[i]);
            buffer_append_byte(&request, '\0');
            box_client_send(&box, writers[i], request.data);
            buffer_clear(&request);
            if (replica->deferral.is_holding || seed % 2 == 0) {
                int64_t room = replica->deferral.is_holding ? 1 << 20 : -(1 << 20);
                struct replica_memory memory = {
                    .room_bytes = room, .overshoot_bytes = 1 << 30, .evicts = true};
                replica_report_memory(replica, &memory);
            }
            if (replica_can_seal(replica) && !replica->deferral.is_holding)
                replica_seal(replica, 0);
            uint64_t choice = random_next(&random) % 16;
            if (choice < COUNT_OF(pauses)) box_client_send(&box, clients[leader], pauses[choice]);
            if (choice >= 13) replica_hold(replica, choice == 13);
            replica_box_run(&box, random_next(&random) % (step % 10 == 0 ? 20000 : 400));
        }
        replica_hold(replica, false);
        replica_report_memory(replica, NULL);
        for (uint32_t i = 0; i < WRITERS; i++) {
            buffer_append_byte(&expected[i], '\0');
            cr_expect(box_client_expect(&box, writers[i], expected[i].data), "seed %llu",
                      (unsigned long long)seed);
            buffer_clear(&expected[i]);
            box_client_close(&box, writers[i]);
        }
        end();
    }
}

Test(pause, a_key_that_was_due_before_watch_does_not_count_as_touched, .init = begin, .fini = end) {
    exchange(1, "SET a 1 PX 100\r\nCLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n+OK\r\n");
    replica_box_run(&box, 300 * 1000);
    exchange(2, "WATCH a\r\n", "+OK\r\n");
    exchange(1, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    exchange(2, "MULTI\r\nSET a 2\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

/* A write that a pause meets in the open batch moves to a new chunk. */
Test(pause, paused_writes_hold_no_more_memory_than_the_log_may_have, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box);
    struct replica *replica = box.replicas[leader];
    struct box_client *writer = replica_box_client(&box, leader);
    size_t limit = 2 * CHUNK_SIZE, most = 0;
    replica_raft(replica)->config.tail_bytes_max = limit;
    for (int i = 0; i < 20; i++) {
        box_client_send(&box, clients[leader], "CLIENT PAUSE 2 WRITE\r\n");
        replica_seal(replica, 0);
        box_client_send(&box, writer, "SET k v\r\n");
        cr_expect(box_client_expect(&box, clients[leader], "+OK\r\n"));
        cr_expect(box_client_expect(&box, writer, "+OK\r\n"));
        size_t bytes = raft_tail_memory(replica_raft(replica));
        if (bytes > most) most = bytes;
    }
    cr_expect_leq(most, limit + RAFT_LOG_SLACK_BYTES);
    cr_expect_lt(most, CHUNK_SIZE + 20 * 1024, "the chunks of the writes are of their size");
    box_client_close(&box, writer);
}

Test(pause, a_departure_stays_behind_the_wait_that_it_ends, .init = begin, .fini = end) {
    uint32_t leader = replica_box_leader(&box), node = leader % 3 + 1;
    box.starved[node] = true;
    exchange(leader, "CLIENT PAUSE 1500 WRITE\r\n", "+OK\r\n");
    box_client_send(&box, clients[node], "BLMOVE k taken LEFT RIGHT 0\r\n");
    replica_box_run(&box, 1000);
    box.starved[node] = false;
    expect_silence(node, 1000 * 1000);
    cr_assert(clients[node]->session->is_postponed);
    replica_client_departs(box.replicas[node], clients[node]->session, DEPARTURE_INPUT_ENDED);
    expect_silence(node, 1000 * 1000);
    exchange(leader, "RPUSH k x\r\nLLEN k\r\n", ":1\r\n:1\r\n");
}
