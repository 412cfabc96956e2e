/* Nodes whose disk completes no writes, with the default limits: stalled after 4 s, and clients
 * released after 10 s. */
#include <criterion/criterion.h>

#include "src/replica/session/session_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000, CLIENTS_MAX = 8, ALL = 0xe };

static struct replica_box box;
static uint32_t leader, first, second; /* the last two follow */
static struct box_client *clients[CLIENTS_MAX];
static uint32_t client_count;

static void start(void) {
    leader = replica_box_start(&box);
    first = leader % 3 + 1;
    second = first % 3 + 1;
    replica_box_run(&box, SECOND);
}

static void begin(void) {
    replica_box_init(&box, 3);
    start();
}

static void end(void) {
    for (uint32_t i = 0; i < client_count; i++)
        box_client_close(&box, clients[i]);
    replica_box_clear(&box);
}

static struct box_client *send_to(uint32_t node, const char *request) {
    cr_assert_lt(client_count, CLIENTS_MAX);
    struct box_client *client = clients[client_count++] = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    replica_box_run(&box, SECOND / 10);
    return client;
}

#define EXPECT_REPLY(client, expected) cr_expect(box_client_expect(&box, client, expected))

static struct box_client *subscribe(uint32_t node) {
    struct box_client *client = send_to(node, "SUBSCRIBE c\r\n");
    EXPECT_REPLY(client, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    return client;
}

/* The write is what makes the hang show. */
static struct box_client *hang(uint32_t nodes, uint32_t writer) {
    for (uint32_t node = 1; node <= box.count; node++)
        if (nodes & 1u << node) simulated_disk_hang(box.disks[node], true);
    return send_to(writer, "SET a 1\r\n");
}

static void hang_and_fall_behind(uint32_t node) {
    struct box_client *filler = hang(1u << node, leader);
    for (int i = 0; i < 100; i++) { /* more than the leader sends without an acknowledgement */
        EXPECT_REPLY(filler, "+OK\r\n");
        box_client_send(&box, filler, "SET a 1\r\n");
    }
}

static void resume(uint32_t node) {
    simulated_disk_hang(box.disks[node], false);
}

static void expect_available(uint32_t nodes) {
    for (uint32_t node = 1; node <= box.count; node++)
        if (box.replicas[node] != NULL)
            cr_expect_eq(replica_available_nodes(box.replicas[node], ALL), nodes, "on %u", node);
}

static void expect_kept(const struct box_client *client) {
    cr_expect_eq(client->session->ending, SESSION_STAYS);
    cr_expect_eq(client->replies.size, 0, "%.*s", (int)client->replies.size, client->replies.data);
}

#define TOOK_X "*2\r\n$1\r\nk\r\n$1\r\nx\r\n"
#define STALLED "-CLUSTERDOWN this node's disk is stalled: this attempt was not executed\r\n"

Test(stalled_disk, all_nodes_count_a_follower_as_failed_until_it_returns, .init = begin,
     .fini = end) {
    EXPECT_REPLY(hang(1u << first, leader), "+OK\r\n");
    replica_box_run(&box, 3 * SECOND);
    expect_available(ALL);
    replica_box_run(&box, 2 * SECOND);
    expect_available(ALL & ~(1u << first));
    cr_expect_eq(replica_outage(box.replicas[first]), OUTAGE_OWN_DISK);
    cr_expect_eq(replica_outage(box.replicas[leader]), OUTAGE_NONE);
    cr_expect_geq(replica_disk_report(box.replicas[second], first).waited_us, 4 * SECOND);
    resume(first);
    replica_box_run(&box, SECOND / 10);
    expect_available(ALL);
    EXPECT_REPLY(send_to(first, "INCR a\r\n"), ":2\r\n");
}

Test(stalled_disk, a_job_goes_to_a_worker_of_another_node, .init = begin, .fini = end) {
    struct box_client *passed_over = send_to(first, "BLPOP k 0\r\n");
    struct box_client *worker = send_to(leader, "BLPOP k 0\r\n");
    hang(1u << first, leader);
    replica_box_run(&box, 5 * SECOND);
    EXPECT_REPLY(send_to(second, "RPUSH k x x\r\n"), ":2\r\n");
    EXPECT_REPLY(worker, TOOK_X);
    expect_kept(passed_over);
    resume(first);
    EXPECT_REPLY(passed_over, TOOK_X);
}

Test(stalled_disk, clients_are_released_to_a_majority_that_works, .init = begin, .fini = end) {
    struct box_client *subscriber = subscribe(first), *worker = send_to(first, "BLPOP k 0\r\n");
    hang(1u << first, leader);
    replica_box_run(&box, 9 * SECOND);
    expect_kept(subscriber);
    struct box_client *writer = send_to(first, "SET b 1\r\n");
    replica_box_run(&box, 2 * SECOND);
    cr_expect_neq(subscriber->session->ending, SESSION_STAYS);
    EXPECT_REPLY(worker, "-UNBLOCKED this node's disk is stalled: nothing was taken\r\n");
    EXPECT_REPLY(writer, STALLED);
    EXPECT_REPLY(send_to(first, "GET a\r\n"), STALLED);
    EXPECT_REPLY(send_to(leader, "PUBLISH c m\r\nRPUSH k x\r\n"), ":0\r\n:1\r\n");
    resume(first);
    replica_box_run(&box, SECOND);
    EXPECT_REPLY(send_to(first, "LLEN k\r\nEXISTS b\r\n"), ":1\r\n:0\r\n");
}

/* A client library that renews its subscriptions may ignore the error, and would wait forever. */
Test(stalled_disk, a_refused_subscriber_is_disconnected, .init = begin, .fini = end) {
    hang(1u << first, leader);
    replica_box_run(&box, 11 * SECOND);
    struct box_client *subscriber = send_to(first, "SUBSCRIBE c\r\n");
    EXPECT_REPLY(subscriber, STALLED);
    cr_expect(session_may_end(subscriber->session));
}

/* Probes and exporters open a connection and log in each time, with a timeout. */
Test(stalled_disk, a_login_does_not_wait_for_entries_that_the_node_cannot_get, .init = begin,
     .fini = end) {
    hang_and_fall_behind(first);
    replica_box_run(&box, 5 * SECOND);
    struct box_client *client = send_to(first, "");
    cr_expect_not(session_is_outdated(box.replicas[first], client->session));
    replica_box_run(&box, 6 * SECOND);
    replica_session_confirm_login(box.replicas[first], client->session);
    box_client_send(&box, client, "MULTI\r\nEXEC\r\n");
    EXPECT_REPLY(client, "+OK\r\n-EXECABORT Transaction discarded because of: CLUSTERDOWN this "
                         "node's disk is stalled: this attempt was not executed\r\n");
}

Test(stalled_disk, a_write_that_the_node_cannot_apply_has_an_unknown_outcome, .init = begin,
     .fini = end) {
    hang_and_fall_behind(first);
    struct box_client *writer = send_to(first, "SET b 1\r\n");
    replica_box_run(&box, 11 * SECOND);
    EXPECT_REPLY(writer, "-UNKNOWN this node's disk is stalled: this write may or may not have "
                         "been executed\r\n");
}

Test(stalled_disk, without_a_majority_clients_stay, .init = begin, .fini = end) {
    struct box_client *subscriber = subscribe(first), *worker = send_to(first, "BLPOP k 0\r\n");
    replica_box_kill(&box, second);
    struct box_client *writer = hang(1u << first, leader);
    replica_box_run(&box, 5 * SECOND);
    cr_expect_eq(replica_outage(box.replicas[leader]), OUTAGE_DISKS);
    cr_expect_geq(replica_uncommitted_us(box.replicas[leader]), 5 * SECOND);
    struct box_client *late = send_to(leader, "SET b 1\r\n");
    replica_box_run(&box, 20 * SECOND);
    EXPECT_REPLY(late, "-CLUSTERDOWN no majority of the nodes has a working disk: this attempt was "
                       "not executed\r\n");
    expect_kept(subscriber);
    resume(first);
    EXPECT_REPLY(writer, "+OK\r\n");
    EXPECT_REPLY(send_to(leader, "RPUSH k x\r\nPUBLISH c m\r\n"), ":1\r\n:1\r\n");
    EXPECT_REPLY(worker, TOOK_X);
}

Test(stalled_disk, disks_that_fail_and_return_one_after_the_other_release_nobody, .init = begin,
     .fini = end) {
    struct box_client *subscriber = subscribe(first);
    hang(1u << first, leader);
    replica_box_run(&box, 3 * SECOND);
    hang(ALL, leader);
    replica_box_run(&box, 20 * SECOND);
    resume(leader);
    resume(second);
    replica_box_run(&box, 3 * SECOND);
    resume(first);
    replica_box_run(&box, 10 * SECOND);
    expect_kept(subscriber);
    EXPECT_REPLY(send_to(second, "PUBLISH c m\r\n"), ":1\r\n");
}

Test(stalled_disk, a_leader_stays_if_no_other_could_be_elected, .init = begin, .fini = end) {
    struct box_client *subscriber = subscribe(second);
    hang(1u << leader | 1u << first, leader);
    replica_box_run(&box, 20 * SECOND);
    cr_expect_eq(replica_box_leader(&box), leader);
    EXPECT_REPLY(send_to(second, "GET a\r\n"), "$-1\r\n");
    expect_kept(subscriber);
}

Test(stalled_disk, a_leader_hands_over_later_if_a_voter_lags, .init = begin, .fini = end) {
    box.starved[second] = true;
    hang(1u << leader, leader);
    replica_box_run(&box, 7 * SECOND);
    cr_expect_eq(replica_box_leader(&box), leader);
    replica_box_run(&box, 3 * SECOND);
    cr_expect_eq(replica_box_leader(&box), first);
}

Test(stalled_disk, clients_stay_if_stalled_disks_prevent_an_election, .init = begin, .fini = end) {
    struct box_client *subscribers[] = {subscribe(first), subscribe(second)};
    hang(1u << first, leader);
    replica_box_kill(&box, leader);
    replica_box_run(&box, 30 * SECOND);
    cr_expect_eq(replica_box_leader(&box), 0);
    expect_kept(subscribers[0]);
    expect_kept(subscribers[1]);
}

Test(stalled_disk, a_leader_hands_over_even_if_only_a_mark_hangs, .init = begin, .fini = end) {
    struct box_client *client = send_to(leader, "");
    box_client_send(&box, client, "SET a 1\r\n");
    const struct raft *raft = replica_raft(box.replicas[leader]);
    while (client->replies.size == 0 || raft_persisted_index(raft) < raft_last_index(raft))
        replica_box_run(&box, 100);
    simulated_disk_hang(box.disks[leader], true);
    replica_box_run(&box, 9 * SECOND);
    expect_available(ALL & ~(1u << leader));
    cr_expect_neq(replica_box_leader(&box), leader);
    EXPECT_REPLY(send_to(first, "INCR a\r\n"), ":2\r\n");
}

Test(stalled_disk, a_stalled_voter_is_no_transfer_target_and_no_part_of_a_new_majority,
     .init = begin, .fini = end) {
    hang(1u << first, leader);
    replica_box_run(&box, 5 * SECOND);
    struct replica_operation transfer = {.kind = REPLICA_TRANSFER, .node = first};
    uint64_t number = replica_operate(box.replicas[leader], &transfer);
    replica_box_run(&box, SECOND);
    struct replica_answer answer;
    cr_assert(replica_operation_answered(box.replicas[leader], number, &answer));
    cr_expect_eq(answer.refusal, RAFT_REFUSED_UNFIT);
    struct replica_change removal = {.kind = REPLICA_REMOVE, .id = second};
    cr_expect_eq(replica_box_change(&box, leader, &removal).state, REPLICA_CHANGE_REFUSED);
    removal.id = first;
    cr_expect_eq(replica_box_change(&box, leader, &removal).state, REPLICA_CHANGE_DONE);
    cr_expect_eq(replica_disk_report(box.replicas[leader], first).state, DISK_STATE_UNKNOWN);
}

Test(stalled_disk, a_single_node_keeps_its_clients, .fini = end) {
    replica_box_begin(&box, 1);
    struct box_client *subscriber = subscribe(1), *worker = send_to(1, "BLPOP k 0\r\n");
    struct box_client *writer = hang(ALL, 1);
    replica_box_run(&box, 5 * SECOND);
    struct box_client *late = send_to(1, "SET b 1\r\n");
    replica_box_run(&box, 20 * SECOND);
    cr_expect_eq(replica_outage(box.replicas[1]), OUTAGE_OWN_DISK);
    EXPECT_REPLY(late, STALLED);
    EXPECT_REPLY(send_to(1, "GET a\r\n"), "$-1\r\n");
    expect_kept(subscriber);
    resume(1);
    EXPECT_REPLY(writer, "+OK\r\n");
    EXPECT_REPLY(send_to(1, "RPUSH k x\r\n"), ":1\r\n");
    EXPECT_REPLY(worker, TOOK_X);
}

Test(stalled_disk, an_idle_cluster_has_no_outage, .init = begin, .fini = end) {
    simulated_disk_hang(box.disks[first], true);
    replica_box_run(&box, 30 * SECOND);
    expect_available(ALL);
    for (uint32_t node = 1; node <= 3; node++)
        cr_expect_eq(replica_outage(box.replicas[node]), OUTAGE_NONE);
}

Test(stalled_disk, slow_syncs_under_load_are_no_stall, .init = begin, .fini = end) {
    struct simulated_disk_config slow = {.delay_min_us = 1500 * 1000, .delay_max_us = 1500 * 1000};
    struct box_client *writers[4];
    for (uint32_t node = 1; node <= 3; node++) {
        simulated_disk_configure(box.disks[node], &slow);
        writers[node] = send_to(node, "");
    }
    for (int i = 0; i < 300; i++) {
        for (uint32_t node = 1; node <= 3; node++) {
            box_client_send(&box, writers[node], "INCR a\r\n");
            cr_assert_eq(replica_outage(box.replicas[node]), OUTAGE_NONE);
        }
        replica_box_run(&box, SECOND / 10);
    }
    cr_expect_eq(replica_box_leader(&box), leader);
    cr_expect_gt(writers[first]->replies.size, 0);
}

Test(stalled_disk, a_pause_of_the_process_is_no_stall, .fini = end) {
    replica_box_begin(&box, 1);
    hang(ALL, 1);
    box.now_us += 60ull * SECOND;
    replica_box_run(&box, SECOND / 10);
    cr_expect_eq(replica_outage(box.replicas[1]), OUTAGE_NONE);
}

Test(stalled_disk, an_entry_that_reaches_no_follower_is_an_outage, .init = begin, .fini = end) {
    box.starved[first] = box.starved[second] = true;
    struct box_client *writer = send_to(leader, "SET a 1\r\n");
    replica_box_run(&box, 5 * SECOND);
    cr_expect_eq(replica_outage(box.replicas[leader]), OUTAGE_NO_COMMIT);
    box.starved[first] = false;
    EXPECT_REPLY(writer, "+OK\r\n");
    cr_expect_eq(replica_outage(box.replicas[leader]), OUTAGE_NONE);
}

Test(stalled_disk, a_malformed_report_is_refused, .init = begin, .fini = end) {
    const struct bytes bodies[] = {BYTES(""), BYTES("\3"),
                                   BYTES("\4\0"
                                         "12345678"),
                                   BYTES("\3\2"
                                         "12345678")};
    for (size_t i = 0; i < COUNT_OF(bodies); i++)
        cr_expect_eq(disk_watch_receive_report(box.replicas[leader], first, bodies[i]),
                     ERROR_MALFORMED);
    const struct bytes stalled = BYTES("\3\0"
                                       "12345678");
    cr_expect_eq(disk_watch_receive_report(box.replicas[leader], leader, stalled), ERROR_FOREIGN);
    expect_available(ALL);
}

Test(stalled_disk, a_former_leader_does_not_claim_to_have_seen_none, .init = begin, .fini = end) {
    replica_box_kill(&box, first);
    replica_box_kill(&box, second);
    struct raft_change change;
    while (replica_next_change(box.replicas[leader], &change)) {
    }
    replica_box_run(&box, 3 * SECOND);
    cr_assert_eq(raft_role(replica_raft(box.replicas[leader])), RAFT_PRE_CANDIDATE);
    while (replica_next_change(box.replicas[leader], &change))
        cr_expect_neq(change.cause, RAFT_CAUSE_STARTED);
}

static void delete_files(uint32_t node) {
    simulated_disk_hang(box.disks[node], true);
    replica_note_deleted_files(box.replicas[node]);
    replica_box_run(&box, SECOND / 2);
}

Test(stalled_disk, an_idle_leader_with_deleted_files_fails_at_once, .init = begin, .fini = end) {
    delete_files(leader);
    expect_available(ALL & ~(1u << leader));
    struct box_client *refused = send_to(leader, "SET a 1\r\n");
    EXPECT_REPLY(send_to(first, "SET b 1\r\n"), "+OK\r\n");
    replica_box_run(&box, 6 * SECOND);
    EXPECT_REPLY(refused, "-CLUSTERDOWN this node's data files were deleted: not executed\r\n");
    cr_expect_neq(raft_role(replica_raft(box.replicas[leader])), RAFT_LEADER);
    cr_expect_not(replica_lacks_space(box.replicas[leader]));
    EXPECT_REPLY(send_to(second, "EXISTS a b\r\n"), ":1\r\n");
}
