/* Nodes that crashed in a command: when they halt, and when the command is skipped (SAFETY 31). */
#include <criterion/criterion.h>

#include "src/replica/halt/halt_internal.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "tests/unit/fixtures/replica_box.h"

#define TIMES_4(text) text text text text
#define FILLER TIMES_4(TIMES_4(TIMES_4("0123456789abcdef")))

enum { SECOND_US = 1000 * 1000 };

static struct replica_box box;
static struct apply_marker markers[BOX_NODES_MAX + 1];
static struct apply_position poison;

static void lend_marker(struct replica_config *config) {
    config->apply_marker = &markers[config->raft.id];
}

static void init_with(uint32_t count) {
    for (uint32_t node = 1; node <= BOX_NODES_MAX; node++)
        apply_marker_reset(&markers[node], true);
    replica_box_init(&box, count);
    box.configure = lend_marker;
}

static void begin_with(uint32_t count) {
    init_with(count);
    replica_box_start(&box);
}

static void end(void) {
    replica_box_clear(&box);
}

static void expect_reply(uint32_t node, const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "node %u: %s", node, request);
    box_client_close(&box, client);
}

/* Commits one batch that no node applies. Its record 1 is the poison. */
static void commit_unapplied(const char *requests) {
    for (uint32_t node = 1; node <= box.count; node++)
        replica_hold(box.replicas[node], true);
    uint32_t leader = replica_box_leader(&box);
    struct raft *raft = replica_raft(box.replicas[leader]);
    struct box_client *client = replica_box_client(&box, leader);
    box_client_send(&box, client, requests);
    replica_box_run(&box, 100 * 1000);
    box_client_close(&box, client);
    struct entry entry;
    cr_assert(raft_entry_at(raft, raft_commit_index(raft), &entry));
    cr_assert(entry_is_of_kind(entry.image, REPLICA_ENTRY_BATCH));
    poison = (struct apply_position){entry_index(entry.image), entry_hash(entry.image), 1};
}

static void crash(uint32_t node, uint32_t times) {
    if (box.replicas[node] != NULL) replica_box_kill(&box, node);
    for (uint32_t i = 0; i < times; i++) {
        apply_marker_recover(&markers[node]);
        markers[node].index = poison.index;
        markers[node].hash = poison.hash;
        markers[node].running = poison.record + 1;
    }
}

static void poison_all(uint32_t count) {
    begin_with(count);
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    for (uint32_t node = 1; node <= count; node++)
        crash(node, HALT_AFTER_CRASHES);
}

static void expect_skipped(uint32_t node) {
    expect_reply(node, "MGET before poisoned after\r\n", "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n1\r\n");
}

static void expect_halt(uint32_t node, enum halt_kind kind, enum halt_wait wait, uint32_t other) {
    struct halt_status status = replica_halt_status(box.replicas[node]);
    cr_expect_eq(status.kind, kind, "node %u: kind %d", node, status.kind);
    cr_expect_eq(status.wait, wait, "node %u: wait %d", node, status.wait);
    cr_expect_eq(status.node, other, "node %u: node %u", node, status.node);
    cr_expect_eq(status.position.index, poison.index);
}

static enum raft_refusal decide(uint32_t node, enum replica_operation_kind kind) {
    struct replica_operation operation = {.kind = kind, .index = poison.index};
    uint64_t number = replica_operate(box.replicas[node], &operation);
    struct replica_answer answer;
    replica_box_run(&box, SECOND_US);
    cr_assert(replica_operation_answered(box.replicas[node], number, &answer));
    return answer.refusal;
}

static void add_node(uint32_t node, uint32_t asked) {
    struct replica_change change = {.kind = REPLICA_ADD, .member = replica_box_member(&box, node)};
    cr_assert_eq(replica_box_change(&box, asked, &change).state, REPLICA_CHANGE_DONE);
}

Test(halt, the_marker_counts_each_position_apart) {
    struct apply_marker marker;
    apply_marker_reset(&marker, true);
    const uint32_t records[] = {3, 5, 0, 3};
    for (size_t i = 0; i < COUNT_OF(records); i++) {
        cr_expect_null(apply_marker_find(&marker, 0, 2));
        marker.index = 9;
        marker.running = records[i] + 1;
        apply_marker_recover(&marker);
        apply_marker_recover(&marker); /* a start that ends outside of a command */
    }
    cr_assert_not_null(apply_marker_find(&marker, 9, 2));
    cr_expect_eq(apply_marker_find(&marker, 9, 2)->position.record, 3);
    cr_expect_null(apply_marker_find(&marker, 9, 3));
    cr_expect_null(apply_marker_find(&marker, 8, 1));
    apply_marker_forget(&marker, 9);
    cr_expect_null(apply_marker_find(&marker, 0, 1));
}

Test(halt, one_crash_is_no_reason_to_halt, .fini = end) {
    begin_with(1);
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\n");
    crash(1, 1);
    replica_box_start(&box);
    expect_reply(1, "GET poisoned\r\n", "$1\r\n1\r\n");
}

/* The decision follows the leader's LEVEL entry, which no halted node can apply. */
Test(halt, a_command_of_a_log_below_the_floor_is_skipped, .fini = end) {
    init_with(3);
    box.segment_size = 64 << 10;
    replica_box_start(&box);
    replica_box_lower_level(&box, LEVEL_RELEASED);
    for (uint32_t node = 1; node <= 3; node++)
        cr_assert(replica_box_snapshot(&box, node));
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        crash(node, HALT_AFTER_CRASHES);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);
    cr_expect_eq(storages_level(replica_storages(box.replicas[1])), LEVEL_RELEASED);
    replica_box_boot(&box, 3);
    cr_assert(replica_box_settle(&box));
    for (uint32_t node = 1; node <= 3; node++)
        expect_skipped(node);
}

Test(halt, only_the_command_is_skipped_also_in_later_replays, .fini = end) {
    poison_all(3);
    for (int round = 0; round < 2; round++) {
        replica_box_start(&box);
        for (uint32_t node = 1; node <= 3; node++)
            expect_skipped(node);
        cr_expect_eq(replica_digest(box.replicas[1]), replica_digest(box.replicas[2]));
        for (uint32_t node = 1; node <= 3; node++)
            replica_box_kill(&box, node);
    }
}

/* As after a received snapshot that could not be loaded. */
Test(halt, a_node_that_reloads_its_data_skips_the_command_again, .fini = end) {
    poison_all(3);
    uint32_t follower = replica_box_start(&box) % 3 + 1;
    expect_skipped(follower);
    replica_box_run(&box, SECOND_US);
    cr_assert(replica_may_unload(box.replicas[follower]));
    replica_unload(box.replicas[follower]);
    replica_box_run(&box, SECOND_US);
    cr_expect_eq(replica_statistics(box.replicas[follower])->reloads, 1);
    cr_expect_eq(box.replicas[follower]->reload->failed, 0);
    expect_skipped(follower);
}

Test(halt, a_watched_transaction_is_skipped_as_a_whole, .fini = end) {
    begin_with(1);
    struct box_client *client = replica_box_client(&box, 1);
    box_client_send(&box, client, "WATCH w\r\n");
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    replica_hold(box.replicas[1], true);
    box_client_send(
        &box, client,
        "SET before 1\r\nMULTI\r\nSET poisoned 1\r\nGET before\r\nEXEC\r\nSET after 1\r\n");
    replica_box_run(&box, 100 * 1000);
    /* As on a node that learns of the decision before it applies its own client's batch. */
    struct raft *raft = replica_raft(box.replicas[1]);
    struct skip decision = {.position = {raft_last_index(raft), raft_last_hash(raft), 1},
                            .kind = SKIP_FORCED,
                            .decided_index = raft_last_index(raft) + 1000};
    replica_learn_decision(box.replicas[1], &decision);
    replica_hold(box.replicas[1], false);
    cr_expect(box_client_expect(
        &box, client,
        "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n"
        "-ERR this command crashed the server and was skipped: not executed\r\n+OK\r\n"));
    cr_expect(session_may_end(client->session));
    box_client_close(&box, client);
    expect_skipped(1);

    /* A snapshot from before the decision's own entry says that it omits the transaction. */
    cr_assert(replica_box_snapshot(&box, 1));
    replica_box_kill(&box, 1);
    replica_box_start(&box);
    expect_skipped(1);
}

Test(halt, a_promise_outlives_the_marker, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);
    cr_expect_not(replica_snapshot_may_begin(box.replicas[1]));
    replica_box_kill(&box, 1);
    apply_marker_reset(&markers[1], false);
    replica_box_boot(&box, 1);
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);
    replica_box_boot(&box, 3);
    cr_assert(replica_box_settle(&box));
    expect_skipped(1);
}

/* As on a volume that lost its page cache while the machine stayed up. */
Test(halt, a_marker_that_is_older_than_the_log_is_not_trusted, .fini = end) {
    poison_all(1);
    markers[1].completed_index--;
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND_US);
    expect_halt(1, HALT_UNSURE, HALT_MEMBER_IS_UNSURE, 1);
    cr_expect_eq(decide(1, REPLICA_SKIP), RAFT_REFUSED_MAY_BE_APPLIED);
    cr_expect_eq(decide(1, REPLICA_SKIP_FORCE), RAFT_REFUSED_NONE);
    cr_expect_eq(decide(1, REPLICA_SKIP_FORCE), RAFT_REFUSED_NONE, "asked twice");
    expect_skipped(1);
}

/* The skip changes every later digest, but the later records must still find their loans. */
Test(halt, a_forced_skip_returns_no_later_job_to_its_queue, .fini = end) {
    begin_with(3);
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        replica_hold(box.replicas[node], false);
    uint32_t leader = replica_box_leader(&box);
    struct box_client *worker = replica_box_client(&box, leader % 3 + 1);
    box_client_send(&box, worker, "BLPOP jobs 0\r\n");
    replica_box_run(&box, SECOND_US);
    expect_reply(leader, "RPUSH jobs one\r\n", ":1\r\n");
    cr_assert(box_client_expect(&box, worker, "*2\r\n$4\r\njobs\r\n$3\r\none\r\n"));
    box_client_close(&box, worker);
    for (uint32_t node = 1; node <= 3; node++) {
        replica_box_kill(&box, node);
        apply_marker_reset(&markers[node], false);
        crash(node, HALT_AFTER_CRASHES);
    }
    replica_box_boot_all(&box);
    replica_box_run(&box, 3 * SECOND_US);
    cr_expect_eq(decide(1, REPLICA_SKIP_FORCE), RAFT_REFUSED_NONE);
    expect_skipped(1);
    expect_reply(1, "LLEN jobs\r\n", ":0\r\n");
}

Test(halt, a_node_that_completed_the_entry_prevents_a_skip, .fini = end) {
    poison_all(3);
    markers[3].completed_index = poison.index;
    replica_box_boot_all(&box);
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_MEMBER_COMPLETED, 3);
    expect_halt(3, HALT_COMPLETED, HALT_MEMBER_COMPLETED, 3);
    cr_expect_eq(decide(1, REPLICA_SKIP_FORCE), RAFT_REFUSED_APPLIED);
}

Test(halt, a_completed_entry_is_retried_after_a_delay_that_doubles, .fini = end) {
    poison_all(1);
    markers[1].completed_index = poison.index;
    for (uint64_t delay_us = 5 * SECOND_US; delay_us <= 20 * SECOND_US; delay_us *= 2) {
        replica_box_boot(&box, 1);
        replica_box_run(&box, delay_us - SECOND_US / 2);
        expect_halt(1, HALT_COMPLETED, HALT_MEMBER_COMPLETED, 1);
        replica_box_run(&box, SECOND_US);
        expect_reply(1, "GET poisoned\r\n", "$1\r\n1\r\n");
        replica_box_kill(&box, 1);
        crash(1, 1);
    }
}

Test(halt, the_delay_of_a_retry_is_at_most_320_seconds, .fini = end) {
    poison_all(1);
    markers[1].completed_index = poison.index;
    apply_marker_find(&markers[1], poison.index, 1)->retries = 100;
    replica_box_boot(&box, 1);
    replica_box_run(&box, 319 * SECOND_US);
    expect_halt(1, HALT_COMPLETED, HALT_MEMBER_COMPLETED, 1);
    replica_box_run(&box, 2 * SECOND_US);
    expect_reply(1, "GET poisoned\r\n", "$1\r\n1\r\n");
}

Test(halt, a_promise_is_not_retried, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 12 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);

    /* As if a snapshot had taken the node past the entry, and had then been lost. */
    replica_box_kill(&box, 1);
    markers[1].completed_index = poison.index;
    replica_box_boot(&box, 1);
    replica_box_run(&box, 12 * SECOND_US);
    cr_expect_eq(replica_halt_status(box.replicas[1]).kind, HALT_COMPLETED);
    cr_expect_lt(replica_applied_index(box.replicas[1]), poison.index);
}

Test(halt, an_exit_inside_a_command_counts_as_two_crashes_or_none) {
    static const struct {
        bool gives_up;
        uint64_t completed_index;
        uint32_t running, crashes;
    } cases[] = {
        {true, 8, 4, HALT_AFTER_CRASHES}, {true, 9, 4, 0}, {false, 8, 4, 0}, {true, 8, 0, 0}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct apply_marker marker = {
            .index = 9, .running = cases[i].running, .completed_index = cases[i].completed_index};
        apply_marker_abandon(&marker, cases[i].gives_up);
        apply_marker_recover(&marker);
        const struct apply_crash *found = apply_marker_find(&marker, 9, 1);
        cr_expect_eq(found == NULL ? 0 : found->count, cases[i].crashes, "case %zu", i);
    }
}

/* After a rollback: the older version ignores promise and marker, and applies the entry. */
Test(halt, a_promise_is_void_if_the_log_shows_the_entry_applied, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    for (uint32_t node = 1; node <= 2; node++) {
        expect_halt(node, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);
        journal_commit(replica_journal(box.replicas[node]), poison.index);
    }
    (void)replica_propose(box.replicas[replica_box_leader(&box)], REPLICA_ENTRY_TICK, BYTES(""));
    replica_box_run(&box, SECOND_US);
    replica_box_kill(&box, 1);
    replica_box_kill(&box, 2);
    replica_box_boot_all(&box);
    replica_box_run(&box, 3 * SECOND_US);
    expect_reply(1, "GET poisoned\r\n", "$1\r\n1\r\n");
    cr_expect_eq(replica_halt_status(box.replicas[3]).wait, HALT_WAITS_FOR_SNAPSHOT);
}

/* Memory that fills gradually ends at different commands. The box writes no snapshots. */
Test(halt, a_node_halted_earlier_promises_the_leaders_entry, .fini = end) {
    begin_with(3);
    commit_unapplied("SET early 1\r\nSET early 2\r\n");
    uint32_t behind = replica_box_leader(&box) % 3 + 1;
    crash(behind, HALT_AFTER_CRASHES);
    replica_box_boot(&box, behind);
    for (uint32_t node = 1; node <= 3; node++)
        replica_hold(box.replicas[node], false);
    replica_box_run(&box, SECOND_US);
    cr_assert(replica_is_halted(box.replicas[behind]));
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    replica_hold(box.replicas[behind], false);
    for (uint32_t node = 1; node <= 3; node++) {
        if (node == behind) continue;
        crash(node, HALT_AFTER_CRASHES);
        replica_box_boot(&box, node);
    }
    replica_box_run(&box, 5 * SECOND_US);
    expect_skipped(behind % 3 + 1);
    cr_expect_eq(replica_halt_status(box.replicas[behind]).wait, HALT_WAITS_FOR_SNAPSHOT);
}

Test(halt, a_removed_member_may_have_applied_it, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    struct replica_change removal = {.kind = REPLICA_REMOVE, .id = 3};
    cr_assert_eq(replica_box_change(&box, 1, &removal).state, REPLICA_CHANGE_DONE);
    replica_box_run(&box, SECOND_US);
    expect_halt(2, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 3);
    cr_expect_eq(decide(2, REPLICA_SKIP_FORCE), RAFT_REFUSED_NONE);
    expect_skipped(1);
}

Test(halt, a_learner_added_meanwhile_has_to_promise_too, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    add_node(4, 1);
    replica_box_boot(&box, 3);
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(3, HALT_PROMISED, HALT_WAITS_FOR_MEMBER, 4);
    crash(4, HALT_AFTER_CRASHES);
    replica_box_join(&box, 4, 1);
    cr_assert(replica_box_settle(&box));
    expect_skipped(4);
}

Test(halt, a_node_that_joins_later_never_runs_the_command, .fini = end) {
    poison_all(3);
    uint32_t leader = replica_box_start(&box);
    add_node(4, leader);
    replica_box_join(&box, 4, leader);
    cr_assert(replica_box_settle(&box));
    expect_skipped(4);
    cr_expect_eq(replica_statistics(box.replicas[4])->snapshots_installed, 0);
}

Test(halt, a_corrupt_file_is_rebuilt_from_the_log, .fini = end) {
    poison_all(1);
    replica_box_start(&box);
    replica_box_run(&box, SECOND_US);
    replica_box_kill(&box, 1);
    simulated_disk_put(box.disks[1], SKIPS_NAME, 3, BYTES("x"));
    /* The replay applies the command, and finds out at the decision. */
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND_US);
    cr_expect(replica_skips_were_corrupt(box.replicas[1]));
    expect_halt(1, HALT_DIVERGED, HALT_NO_SOURCE, 0);
    cr_expect_not(replica_serves(box.replicas[1]));
    replica_box_kill(&box, 1);
    replica_box_start(&box);
    expect_skipped(1);
}

Test(halt, a_retry_ends_the_promises, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    cr_expect_eq(decide(2, REPLICA_RETRY), RAFT_REFUSED_NONE);
    replica_box_boot(&box, 3);
    cr_assert(replica_box_settle(&box));
    for (uint32_t node = 1; node <= 3; node++)
        expect_reply(node, "GET poisoned\r\n", "$1\r\n1\r\n");
    cr_expect_eq(decide(1, REPLICA_SKIP_FORCE), RAFT_REFUSED_NOT_HALTED);
}

Test(halt, a_refused_subscriber_is_disconnected, .fini = end) {
    static const struct {
        const char *request;
        bool ends;
    } cases[] = {{"SUBSCRIBE c\r\n", true},
                 {"PSUBSCRIBE c*\r\n", true},
                 {"SSUBSCRIBE c\r\n", true},
                 {"UNSUBSCRIBE\r\n", false},
                 {"GET k\r\n", false}};
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct box_client *client = replica_box_client(&box, 1);
        box_client_send(&box, client, cases[i].request);
        cr_expect(box_client_expect(&box, client,
                                    "-CLUSTERDOWN this node is halted at a command that crashed "
                                    "it (see RAFT STATUS): not executed\r\n"));
        cr_expect_eq(session_may_end(client->session), cases[i].ends, "%s", cases[i].request);
        box_client_close(&box, client);
    }
}

Test(halt, foreign_packets_are_refused, .fini = end) {
    begin_with(3);
    static const char zeros[102];
    const struct {
        size_t size;
        enum error halt, skips;
    } cases[] = {{0, ERROR_MALFORMED, ERROR_MALFORMED},
                 {SKIP_SIZE + 8, ERROR_MALFORMED, ERROR_CHECKSUM},
                 {sizeof(zeros), ERROR_CHECKSUM, ERROR_MALFORMED}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes body = bytes_of(zeros, cases[i].size);
        cr_expect_eq(replica_receive_halt(box.replicas[1], 2, body), cases[i].halt);
        cr_expect_eq(replica_receive_skips(box.replicas[1], body), cases[i].skips);
    }
}

/* Also shows that old decisions are dropped once the log is compacted behind them. */
Test(halt, too_many_skips_in_a_row_need_an_operator, .fini = end) {
    enum { ROUNDS = 20, DECISIONS_KEPT = 16 };
    init_with(1);
    box.segment_size = 4096;
    replica_box_start(&box);
    for (int round = 0; round < ROUNDS; round++) {
        commit_unapplied("SET poisoned 1\r\n");
        poison.record = 0;
        crash(1, HALT_AFTER_CRASHES);
        replica_box_boot(&box, 1);
        replica_box_run(&box, SECOND_US);
        if (round >= HALT_AUTOMATIC_SKIPS_MAX) {
            expect_halt(1, HALT_PROMISED, HALT_TOO_MANY_SKIPS, 0);
            cr_expect_eq(decide(1, REPLICA_SKIP), RAFT_REFUSED_NONE);
        }
        expect_reply(1, "EXISTS poisoned\r\n", ":0\r\n");
    }
    cr_expect_eq(replica_skips(box.replicas[1])->count, ROUNDS);
    for (int i = 0; i < 50; i++)
        expect_reply(1, "SETRANGE filler 0 " FILLER "\r\n", ":1024\r\n");
    cr_assert(replica_box_snapshot(&box, 1));
    replica_box_run(&box, SECOND_US);
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    crash(1, HALT_AFTER_CRASHES);
    replica_box_start(&box);
    expect_skipped(1);
    cr_expect_eq(replica_skips(box.replicas[1])->count, DECISIONS_KEPT);
}

/* Another leader may have replaced the entry at that index. */
Test(halt, crashes_in_another_entry_at_the_same_index_do_not_count, .fini = end) {
    begin_with(1);
    commit_unapplied("SET before 1\r\nSET poisoned 1\r\n");
    crash(1, 1);
    poison.hash++;
    crash(1, HALT_AFTER_CRASHES);
    replica_box_start(&box);
    expect_reply(1, "GET poisoned\r\n", "$1\r\n1\r\n");
}

Test(halt, a_decision_is_about_one_entry_and_ends_only_earlier_promises) {
    struct skips skips = {0};
    struct skip promise = {.position = {5, 1, 0}, .kind = SKIP_PROMISE, .decided_index = 9};
    struct skip decision = {.position = {5, 1, 0}, .kind = SKIP_FORCED, .decided_index = 9};
    cr_assert(skips_add(&skips, &promise));
    cr_assert(skips_add(&skips, &decision));
    cr_expect_not_null(skips_find_promise(&skips, 5));
    cr_expect_not_null(skips_find(&skips, decision.position));
    cr_expect_null(skips_find(&skips, (struct apply_position){5, 2, 0}));
    skips_clear(&skips);
}

Test(halt, a_later_promise_about_the_same_entry_is_no_duplicate) {
    struct skips skips = {0};
    struct skip promise = {.position = {5, 1, 0}, .kind = SKIP_PROMISE, .decided_index = 9};
    cr_expect(skips_add(&skips, &promise));
    cr_expect_not(skips_add(&skips, &promise));
    promise.decided_index++;
    cr_expect(skips_add(&skips, &promise));
    skips_clear(&skips);
}

Test(halt, a_peer_is_sent_all_decisions_about_the_entries_that_it_gets, .fini = end) {
    poison_all(3);
    replica_box_start(&box);
    commit_unapplied("SET second 1\r\nSET poisoned 2\r\n");
    for (uint32_t node = 1; node <= 3; node++)
        crash(node, HALT_AFTER_CRASHES);
    uint32_t leader = replica_box_start(&box);
    add_node(4, leader);
    replica_box_join(&box, 4, leader);
    cr_assert(replica_box_settle(&box));
    expect_skipped(4);
    cr_expect_eq(replica_statistics(box.replicas[4])->commands_skipped, 2);
}

Test(halt, a_diverged_node_writes_no_snapshot_and_decides_nothing, .fini = end) {
    poison_all(1);
    replica_box_start(&box);
    replica_box_run(&box, SECOND_US);
    replica_box_kill(&box, 1);
    simulated_disk_remove(box.disks[1], SKIPS_NAME);
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND_US);
    expect_halt(1, HALT_DIVERGED, HALT_NO_SOURCE, 0);
    cr_expect_not(replica_snapshot_may_begin(box.replicas[1]));
    cr_expect_eq(decide(1, REPLICA_RETRY), RAFT_REFUSED_NOT_HALTED);
}

Test(halt, no_promise_is_given_for_an_entry_that_may_be_applied, .fini = end) {
    begin_with(1);
    struct replica *replica = box.replicas[1];
    struct apply_position applied = {.index = replica_applied_index(replica)};
    cr_expect_not(replica_give_promise(replica, applied));
    markers[1].is_exact = false;
    cr_expect_not(replica_give_promise(replica, (struct apply_position){applied.index + 1}));
}

static void set_disk(uint32_t node, struct simulated_disk_config config) {
    config.delay_min_us = 100;
    config.delay_max_us = 400;
    simulated_disk_configure(box.disks[node], &config);
}

Test(halt, a_promise_counts_only_once_it_is_on_the_disk, .fini = end) {
    poison_all(3);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    replica_box_run(&box, 3 * SECOND_US);
    replica_box_boot(&box, 3);
    while (replica_state(box.replicas[3]) != REPLICA_RUNNING)
        replica_box_run(&box, 10);
    while (!replica_is_halted(box.replicas[3]))
        replica_box_run(&box, 10);
    set_disk(3, (struct simulated_disk_config){.replace_is_full = true});
    replica_box_run(&box, 3 * SECOND_US);
    expect_halt(1, HALT_PROMISED, HALT_WAITS_FOR_PROMISE, 3);
    poison.index++;
    cr_expect_eq(decide(1, REPLICA_SKIP), RAFT_REFUSED_NOT_HALTED, "another entry");
    set_disk(3, (struct simulated_disk_config){0});
    cr_assert(replica_box_settle(&box));
    expect_skipped(3);
    cr_expect_eq(decide(1, REPLICA_SKIP), RAFT_REFUSED_NOT_HALTED, "another entry");
}

Test(halt, a_node_that_cannot_read_its_decisions_does_not_start, .fini = end) {
    poison_all(1);
    replica_box_start(&box);
    replica_box_run(&box, SECOND_US);
    replica_box_kill(&box, 1);
    set_disk(1, (struct simulated_disk_config){.read_errors_per_mille = 1000});
    replica_box_boot(&box, 1);
    replica_box_run(&box, SECOND_US);
    cr_assert_not_null(replica_trouble(box.replicas[1]));
    cr_expect(strstr(replica_trouble(box.replicas[1]), SKIPS_NAME " can't be read") != NULL);
    cr_expect(replica_could_not_read(box.replicas[1]));
}
