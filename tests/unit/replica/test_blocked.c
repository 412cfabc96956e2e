/* Clients that wait for keys, on nodes that come and go. */
#include <criterion/criterion.h>

#include "src/replica/session/session_internal.h"
#include "storages/core/keyspace/waiters.h"
#include "tests/unit/fixtures/replica_box.h"

static struct replica_box box;
static uint32_t leader;
static struct box_client *waiting, *pushing; /* on the two followers */

static void begin(void) {
    leader = replica_box_begin(&box, 3);
    waiting = replica_box_client(&box, leader % 3 + 1);
    pushing = replica_box_client(&box, (leader + 1) % 3 + 1);
    replica_box_run(&box, 1000 * 1000);
}

static void end(void) {
    if (waiting != NULL) box_client_close(&box, waiting);
    if (pushing != NULL) box_client_close(&box, pushing);
    replica_box_clear(&box);
}

static void exchange(struct box_client *client, const char *request, const char *expected) {
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, expected), "%s", request);
}

/* Sends what gets no answer for now. */
static void block(struct box_client *client, const char *request) {
    box_client_send(&box, client, request);
    replica_box_run(&box, 200 * 1000);
    cr_assert_eq(client->replies.size, 0, "%s: %.*s", request, (int)client->replies.size,
                 client->replies.data);
    cr_assert(client->session->is_parked);
}

static uint32_t waiters_on(uint32_t node) {
    return waiters_count(storages_waiters(replica_storages(box.replicas[node])));
}

#define TOOK_X "*2\r\n$1\r\nk\r\n$1\r\nx\r\n"

Test(parked, a_push_on_one_node_serves_a_client_of_another, .init = begin, .fini = end) {
    block(waiting, "BLPOP k 0\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(waiters_on(node), 1);
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", TOOK_X);
    exchange(pushing, "LLEN k\r\n", ":0\r\n");
}

Test(parked, what_was_sent_behind_waits, .init = begin, .fini = end) {
    block(waiting, "BLPOP k 0\r\nSET a 1\r\n");
    exchange(pushing, "GET a\r\n", "$-1\r\n");
    box_client_send(&box, waiting, "GET a\r\nBLPOP k 0.01\r\nGET a\r\n");
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(box.replicas[waiting->node]->paused.count, 0, "no turn looks at who is blocked");
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", TOOK_X "+OK\r\n$1\r\n1\r\n*-1\r\n$1\r\n1\r\n");
}

/* No reply is sent, and yet the rest goes on as soon as there would be one. */
Test(parked, a_silent_client_goes_on_as_soon, .init = begin, .fini = end) {
    waiting->session->reply_mode = SESSION_REPLY_SKIP;
    block(waiting, "BLPOP k 0\r\nECHO\r\n");
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", "-ERR unknown command 'ECHO', with args beginning with: \r\n");
}

Test(parked, a_dead_leader_disturbs_nobody, .init = begin, .fini = end) {
    block(waiting, "BLPOP k 0\r\n");
    replica_box_kill(&box, leader);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * 1000);
    cr_expect(waiting->session->is_parked);
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", TOOK_X);
}

/* After 250 ms, and at most 20 ms late. */
static void expect_an_end_in_time(const char *command) {
    for (int i = 0; i < 10; i++) {
        replica_box_run(&box, 130 * 1000 + (uint64_t)i * 1700);
        box_client_send(&box, waiting, command);
        uint64_t until_us = box.now_us + 250 * 1000;
        while (waiting->replies.size == 0 && box.now_us < until_us + 1000 * 1000)
            replica_box_run(&box, 500);
        cr_expect(box_client_expect(&box, waiting, "*-1\r\n"));
        cr_expect_geq(box.now_us, until_us);
        cr_expect_leq(box.now_us, until_us + 20 * 1000, "late by %d us",
                      (int)(box.now_us - until_us));
    }
}

Test(parked, time_is_over_in_time_on_an_idle_cluster, .init = begin, .fini = end) {
    expect_an_end_in_time("BLPOP k 0.25\r\n");
}

/* The push may be applied before the farewell, or behind it: the item is there once in any case. */
Test(parked, who_leaves_takes_nothing_along, .init = begin, .fini = end) {
    uint64_t given_back = 0;
    for (int i = 0; i < 40; i++) {
        block(waiting, i % 2 == 0 ? "BLPOP k 0\r\n" : "BRPOP k 0\r\n");
        box_client_send(&box, pushing, "RPUSH k x\r\n");
        replica_box_run(&box, (uint64_t)i * 50);
        uint32_t node = waiting->node;
        bool was_served = waiting->replies.size > 0;
        box_client_close(&box, waiting);
        waiting = replica_box_client(&box, node);
        replica_box_run(&box, 300 * 1000);
        cr_expect(box_client_expect(&box, pushing, ":1\r\n"));
        exchange(pushing, "LLEN k\r\nDEL k\r\n", was_served ? ":0\r\n:0\r\n" : ":1\r\n:1\r\n");
        given_back = replica_statistics(box.replicas[node])->given_back;
        cr_expect_eq(waiters_on(node), 0);
    }
    cr_expect_gt(given_back, 0, "no push came just then");
}

/* Its command is on its way when the client goes: what it takes at once is given back as well. */
Test(parked, who_leaves_before_it_waits_takes_nothing_either, .init = begin, .fini = end) {
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    for (int i = 0; i < 20; i++) {
        uint32_t node = waiting->node;
        box_client_send(&box, waiting, "BLPOP k 0\r\n");
        replica_box_run(&box, (uint64_t)i * 50);
        bool was_served = waiting->replies.size > 0;
        box_client_close(&box, waiting);
        waiting = replica_box_client(&box, node);
        replica_box_run(&box, 300 * 1000);
        exchange(pushing, "LLEN k\r\n", was_served ? ":0\r\n" : ":1\r\n");
        if (was_served) exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    }
}

Test(parked, a_node_that_starts_again_has_nobody_waiting, .init = begin, .fini = end) {
    block(waiting, "BLPOP k 0\r\n");
    uint32_t node = waiting->node;
    box_client_send(&box, pushing, "SET a 1\r\n");
    replica_box_kill(&box, node);
    box_client_close(&box, waiting);
    waiting = NULL;
    replica_box_run(&box, 500 * 1000);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 500 * 1000);
    cr_expect_eq(waiters_on(node), 0);
    exchange(pushing, "RPUSH k x\r\nLLEN k\r\n", "+OK\r\n:1\r\n:1\r\n");
}

Test(parked, a_transaction_does_not_wait, .init = begin, .fini = end) {
    exchange(waiting, "MULTI\r\nBLPOP k 0\r\nBLMOVE k l LEFT LEFT 0\r\nEXEC\r\n",
             "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*-1\r\n$-1\r\n");
}

Test(parked, who_comes_first_in_a_batch_waits_first, .init = begin, .fini = end) {
    struct box_client *neighbour = replica_box_client(&box, waiting->node);
    uint64_t batches = replica_applied_index(box.replicas[leader]);
    box_client_send(&box, waiting, "BLPOP k 0\r\n");
    box_client_send(&box, neighbour, "RPUSH k x\r\nLLEN k\r\n");
    exchange(waiting, "", TOOK_X);
    exchange(neighbour, "", ":1\r\n:0\r\n");
    cr_expect_eq(replica_applied_index(box.replicas[leader]), batches + 1);
    box_client_close(&box, neighbour);
}

/* Either its client hears nil and the item is there, or it has it. */
Test(parked, a_push_may_come_when_time_is_over, .init = begin, .fini = end) {
    uint32_t taken = 0;
    for (uint64_t i = 0; i < 60; i++) {
        box_client_send(&box, waiting, "BLPOP k 0.1\r\n");
        replica_box_run(&box, 97 * 1000 + i * 250);
        box_client_send(&box, pushing, "RPUSH k x\r\n");
        replica_box_run(&box, 100 * 1000);
        cr_expect(box_client_expect(&box, pushing, ":1\r\n"));
        bool has_it = waiting->replies.size == strlen(TOOK_X);
        exchange(waiting, "", has_it ? TOOK_X : "*-1\r\n");
        exchange(pushing, "DEL k\r\n", has_it ? ":0\r\n" : ":1\r\n");
        taken += has_it;
    }
    cr_expect(taken > 5 && taken < 55, "%u", taken);
}

/* What its former process has given back is no affair of the one that reads the log. */
Test(parked, a_node_that_starts_again_gives_nothing_back, .init = begin, .fini = end) {
    uint32_t node = waiting->node;
    const struct replica_statistics *statistics = replica_statistics(box.replicas[node]);
    for (uint64_t i = 0; i < 40 && statistics->given_back == 0; i++) {
        pushing->replies.size = 0;
        box_client_send(&box, pushing, "DEL k\r\n");
        replica_box_run(&box, 100 * 1000);
        block(waiting, "BLPOP k 0\r\n");
        box_client_send(&box, pushing, "RPUSH k x\r\n");
        replica_box_run(&box, i * 50);
        box_client_close(&box, waiting);
        waiting = replica_box_client(&box, node);
        replica_box_run(&box, 300 * 1000);
    }
    cr_assert_eq(statistics->given_back, 1);
    pushing->replies.size = 0;
    exchange(pushing, "LLEN k\r\n", ":1\r\n");
    replica_box_kill(&box, node);
    box_client_close(&box, waiting);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * 1000);
    waiting = replica_box_client(&box, node);
    exchange(waiting, "LLEN k\r\n", ":1\r\n");
    cr_expect_eq(replica_statistics(box.replicas[node])->given_back, 0);
}

Test(parked, who_is_left_is_served, .init = begin, .fini = end) {
    uint32_t node = waiting->node;
    replica_box_kill(&box, pushing->node);
    box_client_close(&box, pushing);
    pushing = replica_box_client(&box, leader);
    replica_box_kill(&box, node);
    box_client_close(&box, waiting);
    replica_box_boot(&box, node);
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * 1000);
    waiting = replica_box_client(&box, node);
    block(waiting, "BLPOP k 0\r\n");
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", TOOK_X);
}

/* Without a leader it is refused like any write; nothing of it remains. */
Test(parked, nobody_waits_where_nobody_leads, .init = begin, .fini = end) {
    for (uint32_t node = 1; node <= 3; node++)
        box.cut[node] = true;
    replica_box_run(&box, 2000 * 1000);
    box_client_send(&box, waiting, "BLPOP k 0\r\nSET a 1\r\n");
    replica_box_run(&box, 6000 * 1000);
    cr_assert_gt(waiting->replies.size, 0);
    cr_expect_eq(strncmp(waiting->replies.data, "-CLUSTERDOWN", 12), 0);
    for (uint32_t node = 1; node <= 3; node++)
        box.cut[node] = false;
    cr_assert(replica_box_settle(&box));
    replica_box_run(&box, 1000 * 1000);
    waiting->replies.size = 0;
    exchange(pushing, "RPUSH k x\r\nLLEN k\r\n", ":1\r\n:1\r\n");
}

/* The dead node's client came first. */
Test(parked, what_is_pushed_does_not_go_to_the_dead, .init = begin, .fini = end) {
    struct box_client *second = replica_box_client(&box, leader);
    block(waiting, "BLPOP k 0\r\n");
    block(second, "BLPOP k 0\r\n");
    uint32_t node = waiting->node;
    box.cut[node] = true;
    replica_box_run(&box, 300 * 1000);
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(second, "", TOOK_X);
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(pushing, "LLEN k\r\n", ":1\r\n");
    box.cut[node] = false;
    exchange(waiting, "", TOOK_X);
    exchange(pushing, "LLEN k\r\n", ":0\r\n");
    box_client_close(&box, second);
}

#define GIVEN_UP                                                                                   \
    "-UNBLOCKED the cluster has not heard of this node for too long: nothing was taken\r\n"
#define SUBSCRIBED "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"
#define COUNTS(count) "*2\r\n$1\r\na\r\n:" count "\r\n"

/* What a dead node's clients wait for and listen to is over after 10 s, also under a new leader. */
Test(parked, a_dead_node_is_given_up, .init = begin, .fini = end) {
    struct box_client *listening = replica_box_client(&box, waiting->node);
    exchange(listening, "SUBSCRIBE a\r\n", SUBSCRIBED);
    block(waiting, "BLPOP k 0\r\n");
    replica_box_kill(&box, waiting->node);
    box_client_close(&box, listening);
    box_client_close(&box, waiting);
    waiting = NULL;
    replica_box_run(&box, 9 * 1000 * 1000);
    exchange(pushing, "PUBSUB NUMSUB a\r\n", COUNTS("1"));
    cr_expect_eq(waiters_on(pushing->node), 1);
    replica_box_run(&box, 1500 * 1000);
    exchange(pushing, "PUBSUB NUMSUB a\r\nPUBLISH a 1\r\n", COUNTS("0") ":0\r\n");
    cr_expect_eq(waiters_on(pushing->node), 0);
    uint64_t index = replica_applied_index(box.replicas[leader]);
    exchange(pushing, "SUBSCRIBE a\r\n", SUBSCRIBED);
    replica_box_run(&box, 30 * 1000 * 1000);
    cr_expect_leq(replica_applied_index(box.replicas[leader]), index + 2, "it is said once");
}

/* It has had no leader for as long, and says so before it can know what the others did. */
Test(parked, a_node_that_is_cut_off_gives_its_clients_up, .init = begin, .fini = end) {
    struct box_client *listening = replica_box_client(&box, waiting->node);
    struct box_client *other = replica_box_client(&box, waiting->node);
    exchange(listening, "SUBSCRIBE a\r\n", SUBSCRIBED);
    block(waiting, "BLPOP k 0\r\n");
    box.cut[waiting->node] = true;
    replica_box_run(&box, 9 * 1000 * 1000);
    cr_expect_eq(waiting->replies.size, 0);
    cr_expect_eq(listening->session->ending, SESSION_STAYS);
    replica_box_run(&box, 2500 * 1000);
    exchange(waiting, "", GIVEN_UP);
    cr_expect_eq(waiting->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    cr_expect_eq(listening->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    cr_expect_eq(other->session->ending, SESSION_STAYS);
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    box.cut[waiting->node] = false;
    cr_assert(replica_box_settle(&box));
    exchange(other, "LLEN k\r\n", ":1\r\n");
    cr_expect_eq(waiters_on(pushing->node), 0);
    box_client_close(&box, listening);
    box_client_close(&box, other);
}

/* What is pushed while there is no leader is not for clients of the one before, who is dead for all
 * that is known. */
Test(parked, a_lost_leaders_clients_take_nothing, .init = begin, .fini = end) {
    struct box_client *lost = replica_box_client(&box, leader);
    block(lost, "BLPOP k 0\r\n");
    box.cut[leader] = true;
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(pushing, "LLEN k\r\n", ":1\r\n");
    box.cut[leader] = false;
    exchange(lost, "", TOOK_X);
    box_client_close(&box, lost);
}

/* The leader does not hear it, and it hears the leader: it learns from the log that it was given
 * up. What its clients ask for from then on counts. */
Test(parked, a_living_node_may_be_given_up, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[leader];
    struct box_client *listening = replica_box_client(&box, waiting->node);
    exchange(listening, "SUBSCRIBE a\r\n", SUBSCRIBED);
    block(waiting, "BLPOP k 0\r\n");
    char body[8];
    store_u64(body, box.replicas[waiting->node]->proposer.origin);
    (void)replica_propose(replica, REPLICA_ENTRY_RELEASE, bytes_of(body, sizeof(body)));
    exchange(waiting, "", GIVEN_UP);
    cr_expect_eq(waiting->session->ending, SESSION_STAYS);
    cr_expect_eq(listening->session->ending, SESSION_ENDS_AFTER_OUTPUT);
    block(waiting, "BLPOP k 0\r\n");
    exchange(pushing, "RPUSH k x\r\n", ":1\r\n");
    exchange(waiting, "", TOOK_X);
    box_client_close(&box, listening);
}

/* --- who only wants to read ----------------------------------------------------------------------
 */

#define READ_ONE "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"

static uint32_t followers_on(uint32_t node) {
    return waiters_count(storages_followers(replica_storages(box.replicas[node])));
}

Test(parked, who_follows_a_stream_waits_on_his_node_alone, .init = begin, .fini = end) {
    uint64_t index = replica_applied_index(box.replicas[leader]);
    block(waiting, "XREAD BLOCK 0 STREAMS s $\r\nSET a 1\r\n");
    for (uint32_t node = 1; node <= 3; node++) {
        cr_expect_eq(waiters_on(node), 0);
        cr_expect_eq(followers_on(node), node == waiting->node);
    }
    cr_expect_eq(replica_applied_index(box.replicas[leader]), index, "it is no entry of the log");
    exchange(pushing, "GET a\r\nXADD s 1-1 a 1\r\n", "$-1\r\n$3\r\n1-1\r\n");
    exchange(waiting, "", READ_ONE "+OK\r\n");
    cr_expect_eq(followers_on(waiting->node), 0);
}

/* Behind a write it runs inside of the apply, where it may find nothing as well. */
Test(parked, a_follower_may_have_written_before, .init = begin, .fini = end) {
    exchange(waiting, "DEL s\r\nXADD s 1-1 a 1\r\nXREAD BLOCK 0 STREAMS s 0\r\n",
             ":0\r\n$3\r\n1-1\r\n" READ_ONE);
    box_client_send(&box, waiting, "XADD s 1-2 a 1\r\nXREAD BLOCK 0 STREAMS s $\r\nDBSIZE\r\n");
    cr_expect(box_client_expect(&box, waiting, "$3\r\n1-2\r\n"));
    cr_expect_eq(followers_on(waiting->node), 1);
    exchange(pushing, "DEL s\r\nXADD s 1-3 a 1\r\n", ":1\r\n$3\r\n1-3\r\n");
    cr_expect(box_client_expect(&box, waiting,
                                "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-3\r\n"
                                "*2\r\n$1\r\na\r\n$1\r\n1\r\n:1\r\n"));
}

Test(parked, a_followers_time_is_over_in_time, .init = begin, .fini = end) {
    expect_an_end_in_time("XREAD BLOCK 250 STREAMS s 0\r\n");
}

Test(parked, a_follower_can_be_unblocked, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[waiting->node];
    uint64_t client = waiting->session->id;
    cr_expect_not(replica_unblock(replica, client, UNBLOCK_WITH_ERROR));
    block(waiting, "XREAD BLOCK 0 STREAMS s $\r\n");
    cr_expect(replica_unblock(replica, client, UNBLOCK_WITH_ERROR));
    replica_deliver(replica);
    exchange(waiting, "", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
    cr_expect_eq(followers_on(waiting->node), 0);
}

Test(parked, a_follower_that_leaves_is_forgotten, .init = begin, .fini = end) {
    block(waiting, "XREAD BLOCK 0 STREAMS s $\r\n");
    uint32_t node = waiting->node;
    uint64_t index = replica_applied_index(box.replicas[node]);
    box_client_close(&box, waiting);
    waiting = NULL;
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(followers_on(node), 0);
    cr_expect_eq(replica_applied_index(box.replicas[node]), index, "nobody has to be told");
}

Test(parked, a_partitioned_node_ends_its_blocked_stream_readers, .init = begin, .fini = end) {
    block(waiting, "XREAD BLOCK 0 STREAMS s $\r\n");
    box.cut[waiting->node] = true;
    replica_box_run(&box, 20 * 1000 * 1000);
    cr_expect(session_may_end(waiting->session));
    cr_expect_eq(followers_on(waiting->node), 0);
}

/* --- the order of a disconnect ---------------------------------------------------------------- */

#define MOVE "BLMOVE k taken LEFT RIGHT 0\r\n"

static void depart(struct box_client *client, enum session_departure departure) {
    replica_client_departs(box.replicas[client->node], client->session, departure);
}

/* The session stays open, so only its departure can have ended the wait. */
static void expect_job_stays(uint32_t node) {
    struct box_client *producer = replica_box_client(&box, node);
    exchange(producer, "RPUSH k x\r\nLPOP k\r\n", ":1\r\n$1\r\nx\r\n");
    cr_expect_eq(waiters_on(node), 0);
    box_client_close(&box, producer);
}

Test(parked, a_departure_precedes_later_commands_at_every_stage, .init = begin, .fini = end) {
    for (uint32_t node = 1; node <= 3; node++) {
        for (uint64_t us = 0; us < 100 * 1000; us = us * 3 + 10) {
            struct box_client *worker = replica_box_client(&box, node);
            box_client_send(&box, worker, MOVE);
            if (us > 0) replica_box_run(&box, us);
            depart(worker, DEPARTURE_HUNG_UP);
            expect_job_stays(node);
            depart(worker, DEPARTURE_CLOSING);
            box_client_close(&box, worker);
        }
    }
}

/* The push is in the log before the departure, and the driver has not closed the client yet. */
Test(parked, an_element_for_a_departed_client_is_put_back, .init = begin, .fini = end) {
    block(waiting, "BLPOP k 0\r\nSET behind 1\r\n");
    box.cut[waiting->node] = true;
    exchange(pushing, "RPUSH k x\r\nLLEN k\r\n", ":1\r\n:0\r\n");
    depart(waiting, DEPARTURE_HUNG_UP);
    box.cut[waiting->node] = false;
    replica_box_run(&box, 2000L * 1000);
    cr_expect_eq(waiting->replies.size, 0);
    exchange(pushing, "LLEN k\r\nEXISTS behind\r\n", ":1\r\n:0\r\n");
}

/* The push waits for the same election, on either node, and may be appended first. */
static void depart_during_an_election(const char *wait, const char *push, const char *take,
                                      uint32_t variant) {
    bool is_parked = variant & 1, is_closed = variant & 2, has_write_in_flight = variant & 4;
    begin();
    if (variant & 8) {
        struct box_client *other = waiting;
        waiting = pushing;
        pushing = other;
    }
    exchange(pushing, "XGROUP CREATE s g $ MKSTREAM\r\n", "+OK\r\n");
    struct box_client *worker = replica_box_client(&box, waiting->node);
    if (is_parked) block(worker, wait);
    replica_box_kill(&box, leader);
    if (!is_parked) box_client_send(&box, worker, wait);
    if (has_write_in_flight) box_client_send(&box, waiting, "SET other 1\r\n");
    replica_box_run(&box, 20L * 1000);
    replica_turn_end(box.replicas[waiting->node], replica_box_moment(&box, waiting->node));
    depart(worker, DEPARTURE_INPUT_ENDED);
    if (is_closed) box_client_close(&box, worker);
    box_client_send(&box, pushing, push);
    replica_turn_end(box.replicas[pushing->node], replica_box_moment(&box, pushing->node));
    replica_box_run(&box, 2000L * 1000);

    if (has_write_in_flight) exchange(waiting, "", "+OK\r\n");
    box_client_send(&box, waiting, take);
    replica_box_run(&box, 100L * 1000);
    cr_expect(memmem(waiting->replies.data, waiting->replies.size, "job", 3) != NULL,
              "variant %u of %s", variant, wait);
    cr_expect_eq(waiters_on(waiting->node), 0);
    if (!is_closed) {
        cr_expect_eq(worker->replies.size, 0);
        cr_expect(is_parked || session_may_end(worker->session));
        box_client_close(&box, worker);
    }
    end();
}

Test(parked, a_client_that_departs_during_an_election_takes_nothing) {
    for (uint32_t variant = 0; variant < 16; variant++) {
        depart_during_an_election(MOVE, "RPUSH k job\r\n", "LPOP k\r\n", variant);
        depart_during_an_election("XREADGROUP GROUP g gone BLOCK 0 STREAMS s >\r\n",
                                  "XADD s * job 1\r\n", "XREADGROUP GROUP g live STREAMS s >\r\n",
                                  variant);
    }
}

/* It is not disconnected at once, because it may still read the first reply. */
Test(parked, a_pop_behind_a_write_takes_nothing_after_an_election) {
    for (uint32_t variant = 0; variant < 4; variant++) {
        begin();
        struct box_client *worker = variant & 1 ? waiting : pushing;
        struct box_client *producer = variant & 1 ? pushing : waiting;
        replica_box_kill(&box, leader);
        if (variant & 2) replica_box_run(&box, 20L * 1000);
        box_client_send(&box, worker, "SET done 1\r\nBLPOP k 0\r\n");
        depart(worker, DEPARTURE_INPUT_ENDED);
        box_client_send(&box, producer, "RPUSH k x\r\n");
        replica_box_run(&box, 2000L * 1000);
        exchange(producer, "LLEN k\r\n", ":1\r\n:1\r\n");
        cr_expect(bytes_equal(buffer_bytes(&worker->replies), BYTES("+OK\r\n")), "%u", variant);
        end();
    }
}

/* Without BLOCK, the client's next write may already be in a later batch. */
Test(parked, an_election_leaves_no_gap_in_a_departed_pipeline, .init = begin, .fini = end) {
    exchange(pushing, "XGROUP CREATE s g $ MKSTREAM\r\nXADD s 1-1 job 1\r\n",
             "+OK\r\n$3\r\n1-1\r\n");
    struct box_client *worker = replica_box_client(&box, waiting->node);
    replica_box_kill(&box, leader);
    box_client_send(&box, worker, "XREADGROUP GROUP g gone STREAMS s >\r\n");
    box_client_send(&box, waiting, "SET other 1\r\n");
    box_client_send(&box, worker, "XACK s g 1-1\r\nXDEL s 1-1\r\n");
    replica_box_run(&box, 20L * 1000);
    box_client_close(&box, worker);
    replica_box_run(&box, 2000L * 1000);
    exchange(pushing, "XLEN s\r\nXGROUP CREATECONSUMER s g gone\r\n", ":0\r\n:0\r\n");
}

Test(parked, a_half_closed_client_pops_but_does_not_wait, .init = begin, .fini = end) {
    depart(waiting, DEPARTURE_HUNG_UP);
    exchange(waiting, "RPUSH k x\r\nBLPOP k 0\r\nLLEN k\r\n" MOVE, ":1\r\n" TOOK_X ":0\r\n");
    expect_job_stays(waiting->node);
}

Test(parked, a_subscriber_departs_after_its_last_command, .init = begin, .fini = end) {
    exchange(waiting, "SUBSCRIBE a\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    depart(waiting, DEPARTURE_HUNG_UP);
    box_client_send(&box, waiting, "SUBSCRIBE b\r\n");
    depart(waiting, DEPARTURE_INPUT_ENDED);
    struct box_client *publisher = replica_box_client(&box, waiting->node);
    exchange(publisher, "PUBLISH a x\r\nPUBLISH b x\r\n", ":0\r\n:0\r\n");
    exchange(waiting, "", "*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n");
    box_client_close(&box, publisher);
}
