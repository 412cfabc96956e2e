/* test_cuts.c: the hold of CLUSTER BACKUP, and its protocol under failures. test_shard_entries.c
 * has its entries. The key "b" is in slot 3300, and "a" in slot 15495. */
#include <criterion/criterion.h>

#include "src/replica/shards/cuts_internal.h"
#include "src/replica/state/source_entry.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/shard_report.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS };

/* --- formats ---------------------------------------------------------------------------------- */

Test(cut_id, has_one_spelling) {
    static const struct {
        const char *text;
        uint64_t number; /* 0: it is refused */
        uint32_t token;
    } cases[] = {
        {"7-1a2b3c4d", 7, 0x1a2b3c4d}, {"18446744073709551615-ffffffff", UINT64_MAX, UINT32_MAX},
        {"1-00000000", 1, 0},          {.text = "0-00000000"},
        {.text = "07-1a2b3c4d"},       {.text = "7-1A2B3C4D"},
        {.text = "7-1a2b3c4"},         {.text = "7_1a2b3c4d"},
        {.text = "7-../../ab"},        {.text = ""},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct cut_id id;
        bool is_valid = cut_id_parse(bytes_of_text(cases[i].text), &id);
        cr_expect_eq(is_valid, cases[i].number != 0, "%s", cases[i].text);
        cr_expect(!is_valid || cut_id_equal(id, (struct cut_id){cases[i].number, cases[i].token}));
    }
}

Test(cut_answer, is_refused_if_truncated_or_out_of_range) {
    static const struct cut_answer cases[] = {
        {.phase = CUT_OVER, .copy = COPY_READY, .slots = BYTES("\1\0\2\0")}, /* the valid one */
        {.phase = CUT_OVER + 1},
        {.copy = COPY_READY + 1},
        {.number = UINT64_MAX},
        {.slots = BYTES("\1\0\2\0\2\0\3\0")},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer bytes = {0};
        struct cut_answer answer;
        cut_answer_write(&cases[i], &bytes);
        cr_expect_eq(cut_answer_read(buffer_bytes(&bytes), &answer), i == 0, "case %zu", i);
        cr_expect_not(cut_answer_read(bytes_of(bytes.data, bytes.size - 1), &answer));
        buffer_clear(&bytes);
    }
}

/* --- the protocol ----------------------------------------------------------------------------- */

static const struct slot_range of_b = {3300, 3300}, of_a = {15495, 15495};
static struct shard_box box;
static struct replica *coordinator;

/* What the drivers of each group do. */
static struct {
    bool is_busy, is_stuck, is_suspended;
    const char *problem;
    uint32_t files;
} drivers[SHARD_BOX_GROUPS_MAX];

static void drive(uint32_t group, struct replica *replica) {
    if (replica_cut_wants_report(replica))
        replica_cut_report(replica, (struct cut_driver_report){.has_history = group == A,
                                                               .is_busy = drivers[group].is_busy});
    if (!replica_cut_file_is_due(replica) || drivers[group].is_suspended) return;
    drivers[group].files++;
    replica_cut_file_begun(replica);
    if (!drivers[group].is_stuck) replica_cut_file_ended(replica, drivers[group].problem);
}

static void begin_with(uint32_t groups, uint32_t nodes) {
    shard_box_begin(&box, groups, nodes);
    box.drive = drive;
    if (groups == 1) return;
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, of_a);
}

static void begin_small(void) {
    begin_with(2, 1);
}

static void begin_large(void) {
    begin_with(2, 3);
}

static void end(void) {
    shard_box_end(&box);
}

static const struct cut_state *cuts_in(uint32_t group) {
    return storages_cuts(replica_storages(shard_box_replica(&box, group)));
}

static void start_on(struct replica *replica) {
    coordinator = replica;
    cr_assert(replica_cut_begin(replica, true));
}

static struct replica *follower_of(uint32_t group) {
    return box.groups[group].replicas[shard_box_leader(&box, group) % 3 + 1];
}

/* Returns the error without the shard's id. */
static const char *finish(void) {
    static char error[sizeof(((struct cut_result *)NULL)->error)];
    for (uint32_t waited = 0; replica_cut_result(coordinator) == NULL; waited++) {
        cr_assert_lt(waited, 100 * 1000);
        shard_box_run(&box, MS);
    }
    memcpy(error, replica_cut_result(coordinator)->error, sizeof(error));
    replica_cut_end(coordinator);
    return strncmp(error, "shard ", 6) == 0 ? strchr(error + 6, ' ') + 1 : error;
}

static void log_entry(uint32_t group, enum cut_action action, struct cut_id id) {
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_CUT);
    cut_entry_write(&(struct cut_entry){.action = (uint8_t)action, .id = id, .hold_ms = 1000},
                    &entry);
    cr_assert_neq(shards_propose_buffer(shard_box_replica(&box, group), &entry), 0);
    AWAIT(cuts_in(group)->number == id.number &&
          cut_is_holding(cuts_in(group)) == (action == CUT_HOLD));
}

static bool has_marked(uint32_t group, struct slot_range range) {
    for (struct wire wire = {.rest = buffer_bytes(&cuts_in(group)->mark.slots)};
         wire.rest.size > 0;)
        if (slot_range_has(slot_range_take(&wire), range.first)) return true;
    return false;
}

Test(cuts, any_node_gets_a_file_from_each_node, .init = begin_large, .fini = end) {
    start_on(follower_of(B));
    cr_expect_not(replica_cut_begin(coordinator, true));
    AWAIT(replica_cut_result(coordinator) != NULL);
    const struct cut_result *result = replica_cut_result(coordinator);
    cr_expect(result->count == 2 && result->held_ms < 100);
    for (uint32_t part = 0; part < 2; part++) {
        const struct cut_state *cuts = cuts_in(part == 0 ? B : A);
        cr_expect_eq(result->parts[part].node_count, 3);
        cr_expect_eq(result->parts[part].index, cuts->mark.index);
        cr_expect(cut_id_equal(cuts->backup.id, result->id) && cuts->aborted == 0);
    }
    cr_expect(has_marked(A, of_b) && has_marked(B, of_a) && !has_marked(A, of_a));
    EXPECT(finish(), "");
}

Test(cuts, work_in_a_group_that_is_no_shard, .fini = end) {
    begin_with(1, 3);
    start_on(follower_of(A));
    EXPECT(finish(), "");
    cr_expect(drivers[A].files == 3 && shard_box_state(&box, A) == NULL && has_marked(A, of_a));
}

Test(cuts, hold_writes_and_expiry_but_not_reads, .init = begin_small, .fini = end) {
    struct replica_box *group = &box.groups[A];
    struct box_client *writer = replica_box_client(group, 1), *admin = replica_box_client(group, 1);
    replica_session_log_in(group->replicas[1], admin->session, USER_OPERATOR);
    EXPECT(
        SHARD_BOX_CALL(&box, A, BYTES("SET"), BYTES("{b}2"), BYTES("x"), BYTES("PX"), BYTES("50")),
        "+OK");
    log_entry(A, CUT_HOLD, (struct cut_id){1, 1});
    box_client_send(group, writer, "INCR b\r\n");
    box_client_send(group, admin, "INCR {b}1\r\n");
    shard_box_run(&box, 100 * MS);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("EXISTS"), BYTES("b"), BYTES("{b}1")), ":0");
    cr_expect_eq(storages_db_size(replica_storages(group->replicas[1]), 0), 1);
    AWAIT(writer->replies.size > 0 && admin->replies.size > 0);
    EXPECT(shard_box_take(&box, writer), ":1");
    EXPECT(shard_box_take(&box, admin), ":1");
    cr_expect(cuts_in(A)->held_ms == 1000 && cuts_in(A)->aborted == 1);
    box_client_close(group, writer);
    box_client_close(group, admin);
}

Test(cuts, hold_nothing_while_a_shard_is_down, .init = begin_small, .fini = end) {
    box.is_cut[B] = true;
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "is unreachable or has no leader");
    cr_expect_eq(cuts_in(A)->number, 0);
}

/* B hears of the flush, but cannot fetch the catalog. */
Test(cuts, never_have_a_flush_in_only_some_files, .init = begin_small, .fini = end) {
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("SET"), BYTES("a"), BYTES("1")), "+OK");
    struct catalog_leading *leading = &shard_box_replica(&box, B)->shard_links->catalog;
    leading->logged = (struct catalog_version){UINT32_MAX, 1};
    leading->logged_us = box.groups[B].now_us;
    struct box_client *client = replica_box_client(&box.groups[A], 1);
    client->session->is_standalone = true;
    box_client_send(&box.groups[A], client, "FLUSHALL\r\n");
    AWAIT(cluster_flush_is_in_progress(shard_box_state(&box, A)));
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "");
    cr_expect_eq(storages_db_size(replica_storages(shard_box_replica(&box, B)), 0), 0);
    cr_expect_gt(cuts_in(A)->aborted, 0);
    AWAIT(client->replies.size > 0);
    EXPECT(shard_box_take(&box, client), "+OK");
    box_client_close(&box.groups[A], client);
}

Test(cuts, without_files_need_a_history, .init = begin_small, .fini = end) {
    coordinator = shard_box_replica(&box, A);
    cr_assert(replica_cut_begin(coordinator, false));
    EXPECT(finish(), "has no node that can keep a restore point: a node has raft-history off");
}

Test(cuts, wait_for_a_node_that_writes_another_snapshot, .init = begin_small, .fini = end) {
    drivers[B].is_busy = true;
    start_on(shard_box_replica(&box, A));
    shard_box_run(&box, 15 * SECOND);
    cr_expect_eq(cuts_in(A)->number, 0);
    drivers[B].is_busy = false;
    EXPECT(finish(), "");
}

Test(cuts, fail_without_a_file_of_each_shard, .init = begin_small, .fini = end) {
    drivers[B].problem = "has a problem";
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "has no node that can keep a file: a node has a problem");
    cr_expect(drivers[B].files == 3 && cuts_in(A)->backup.id.number == 0);
}

Test(cuts, give_up_a_file_that_makes_no_progress, .init = begin_small, .fini = end) {
    drivers[B].is_stuck = true;
    for (uint32_t group = A; group <= B; group++)
        shard_box_replica(&box, group)->config.shards.job_timeout_us = 2 * SECOND;
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "has no node that can keep a file: none makes progress");
}

Test(cuts, end_their_holds_when_they_are_abandoned, .init = begin_small, .fini = end) {
    start_on(shard_box_replica(&box, A));
    AWAIT(coordinator->shard_links->cuts->proposed_index != 0);
    replica_cut_end(coordinator);
    shard_box_run(&box, 20 * MS);
    cr_expect(cuts_in(A)->number == 1 && !cut_is_holding(cuts_in(A)) &&
              !cut_is_holding(cuts_in(B)));
}

Test(cuts, survive_the_loss_of_a_leader_at_any_moment) {
    for (uint32_t delay_ms = 0; delay_ms < 12; delay_ms++) {
        begin_large();
        uint32_t group = delay_ms % 2, leader = shard_box_leader(&box, group);
        start_on(follower_of(A));
        shard_box_run(&box, (uint64_t)delay_ms * MS);
        replica_box_kill(&box.groups[group], leader);
        EXPECT(finish(), "");
        cr_expect(cut_id_equal(cuts_in(A)->mark.id, cuts_in(B)->mark.id));
        end();
    }
}

Test(cuts, of_two_coordinators_both_succeed_on_a_lossy_network, .init = begin_large, .fini = end) {
    struct replica *other = follower_of(B);
    box.lost_percent = box.repeated_percent = 20;
    cr_assert(replica_cut_begin(other, true));
    start_on(follower_of(A));
    EXPECT(finish(), "");
    coordinator = other;
    EXPECT(finish(), "");
}

Test(cuts, do_not_stop_a_node_that_never_begins_its_file, .init = begin_small, .fini = end) {
    drivers[B].is_suspended = true;
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(),
           "has no node that can keep a file: a node could not begin a snapshot at the mark");
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("INCR"), BYTES("a")), ":1");
}

Test(cuts, get_no_file_from_a_driver_that_lists_no_nodes, .fini = end) {
    begin_with(1, 3);
    follower_of(A)->config.shards.list_members = NULL;
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "");
    cr_expect_eq(drivers[A].files, 2);
}

Test(cuts, without_files_list_only_the_nodes_that_have_the_mark, .fini = end) {
    begin_with(1, 3);
    struct replica *both[] = {shard_box_replica(&box, A), follower_of(A)};
    struct member lagging = replica_box_member(&box.groups[A], both[1]->config.raft.id % 3 + 1);
    box.groups[A].starved[lagging.id] = true;
    cr_assert(replica_cut_begin(both[0], false) && replica_cut_begin(both[1], false));
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        coordinator = both[i];
        AWAIT(replica_cut_result(coordinator) != NULL);
        const struct cut_part *part = &replica_cut_result(coordinator)->parts[0];
        for (uint32_t k = 0; k < part->node_count; k++)
            cr_expect_arr_neq(part->nodes[k], lagging.uuid, SHARD_UUID_SIZE);
        EXPECT(finish(), "");
    }
    box.groups[A].starved[lagging.id] = false;
}

Test(cuts, without_files_take_the_next_number_if_theirs_is_used_first, .fini = end) {
    begin_with(1, 1);
    coordinator = shard_box_replica(&box, A);
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_CUT);
    cut_entry_write(&(struct cut_entry){.action = CUT_RELEASE, .id = {1, 1}}, &entry);
    cr_assert(replica_cut_begin(coordinator, false));
    AWAIT(coordinator->shard_links->cuts->has_report);
    cr_assert_neq(shards_propose_buffer(coordinator, &entry), 0);
    EXPECT(finish(), "");
    cr_expect_eq(cuts_in(A)->restore_point.id.number, 2);
}

Test(cuts, end_when_their_coordinator_fails_at_any_moment) {
    uint32_t failed = 0, complete = 0;
    for (uint32_t round = 0; round < 20; round++) {
        begin_with(1, 3);
        start_on(follower_of(A));
        shard_box_run(&box, (uint64_t)round / 2 * MS);
        replica_fail(coordinator, "its disk has failed");
        if (round % 2 == 0) {
            replica_cut_end(coordinator); /* Its client has left. */
        } else if (replica_cut_result(coordinator)->error[0] != '\0') {
            EXPECT(finish(), "this node has stopped participating");
            failed++;
        } else {
            cr_expect(cut_id_equal(replica_cut_result(coordinator)->id, cuts_in(A)->mark.id));
            EXPECT(finish(), "");
            complete++;
        }
        replica_box_kill(&box.groups[A], coordinator->config.raft.id);
        EXPECT(SHARD_BOX_CALL(&box, A, BYTES("INCR"), BYTES("a")), ":1");
        end();
    }
    cr_expect(failed > 0 && complete > 0, "%u failed, %u complete", failed, complete);
}

/* B's file is awaited, and A turns to another cluster meanwhile. */
Test(cuts, begin_again_if_their_group_joins_another_cluster, .fini = end) {
    shard_box_begin(&box, 3, 1);
    box.drive = drive;
    EXPECT(shard_box_meet(&box, A, B), "+OK");
    drivers[B].is_stuck = true;
    start_on(shard_box_replica(&box, A));
    AWAIT(drivers[B].files == 1);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, A)),
           "+OK");
    AWAIT(!shard_state_is_listed(shard_box_state(&box, A), SHARD_SELF));
    for (const char *is_on = "01"; *is_on != '\0'; is_on++)
        EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("cluster-enabled"),
                              bytes_of(is_on, 1)),
               "+OK");
    EXPECT(shard_box_meet(&box, A, C), "+OK");
    EXPECT(finish(), "");
    cr_expect(drivers[B].files == 1 && drivers[C].files == 1);
}

/* Two shards may each admit a group at the same time. */
Test(cuts, are_refused_with_too_many_shards, .init = begin_small, .fini = end) {
    struct shard_state *state =
        shard_state_create(&shard_box_state(&box, A)->cluster, &(struct shard_id){"x"});
    for (; state->record_count < SHARDS_MAX - 1; state->record_count++)
        state->records[state->record_count].id =
            (struct shard_id){{'x', (char)state->record_count}};
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_REPORT);
    shard_report_write(state, &(struct shard_self){0}, &entry);
    shard_state_destroy(state);
    cr_assert_neq(shards_propose_buffer(shard_box_replica(&box, A), &entry), 0);
    AWAIT(shard_box_state(&box, A)->record_count == SHARDS_MAX + 1);
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "knows more shards than a cluster can have");
}

/* As soon as B holds, this many of its nodes claim to have a file with these slots. */
static void answer_for_b(struct slot_range range, uint32_t nodes) {
    struct shard_id to = shards_own_id(coordinator);
    for (uint32_t waited_ms = 0; replica_cut_result(coordinator) == NULL; waited_ms++) {
        cr_assert_lt(waited_ms, 20 * 1000);
        shard_box_run(&box, MS);
        for (uint32_t i = 0; i < nodes && cut_is_holding(cuts_in(B)); i++) {
            struct cut_answer answer = {.id = cuts_in(B)->hold.id,
                                        .node = {(char)i},
                                        .phase = CUT_MARKED,
                                        .copy = COPY_READY,
                                        .slots = bytes_of(&range, sizeof(range))};
            cut_answer_write(&answer,
                             shards_send_to(shard_box_replica(&box, B),
                                            &(struct shard_address){.host = "a", .port = 1}, &to,
                                            MESSAGE_CUT_ANSWER));
        }
    }
}

Test(cuts, fail_unless_each_slot_is_in_one_mark, .init = begin_small, .fini = end) {
    start_on(shard_box_replica(&box, A));
    answer_for_b(of_b, 1);
    EXPECT(finish(), "slot 3300 has several owners");
    start_on(shard_box_replica(&box, A));
    answer_for_b((struct slot_range){SLOT_COUNT - 1, SLOT_COUNT - 1}, 1);
    EXPECT(finish(), "slot 15495 has no owner");
    cr_expect_eq(cuts_in(A)->backup.id.number, 0);
}

Test(cuts, list_no_more_nodes_than_a_shard_can_have, .init = begin_small, .fini = end) {
    start_on(shard_box_replica(&box, A));
    answer_for_b(of_a, SHARD_MEMBERS_MAX + 1);
    cr_expect_eq(replica_cut_result(coordinator)->parts[1].node_count, SHARD_MEMBERS_MAX);
    EXPECT(finish(), "");
}

static void partition_at_piece(uint32_t group, struct bytes message) {
    if (shard_message_is_piece(message.data[1]) &&
        shard_box_state(&box, A)->step.phase == STEP_FROZEN)
        box.is_cut[group] = true;
}

/* A restore's safety backup and its parts rely on the slots that a paused shard has. */
Test(restore_pause, aborts_a_frozen_step, .init = begin_small, .fini = end) {
    box.observe = partition_at_piece;
    EXPECT(shard_box_start_job(&box, A, B, of_b), "+OK");
    AWAIT(shard_box_state(&box, B)->has_arrivals);
    cr_assert_eq(shard_box_state(&box, A)->step.phase, STEP_FROZEN);
    char pause[SOURCE_ENTRY_HEAD_SIZE];
    source_entry_write_head(pause, &(struct source_entry){.step = SOURCE_RESTORE_BEGIN});
    struct replica *source = shard_box_replica(&box, A);
    uint64_t index = replica_propose(source, REPLICA_ENTRY_SOURCE, bytes_of(pause, sizeof(pause)));
    AWAIT(source->applied_index >= index);
    box.observe = NULL;
    box.is_cut[B] = false;
    AWAIT(!shard_box_state(&box, B)->has_arrivals);
    cr_expect(shard_state_owns(shard_box_state(&box, A), of_b.first));
}

/* The step is staged, both hold, and only the source gets its mark. Then the step goes on. */
static void give_after_mark(struct cut_id source_cut) {
    box.observe = partition_at_piece;
    EXPECT(shard_box_start_job(&box, A, B, of_b), "+OK");
    AWAIT(shard_box_state(&box, B)->has_arrivals);
    log_entry(B, CUT_HOLD, (struct cut_id){2, 7});
    log_entry(A, CUT_HOLD, source_cut);
    log_entry(A, CUT_MARK, source_cut);
    cr_assert_eq(shard_box_state(&box, A)->step.phase, STEP_FROZEN);
    box.observe = NULL;
    box.is_cut[B] = false;
    AWAIT(shard_state_owns(shard_box_state(&box, B), of_b.first));
}

Test(cut_take, makes_a_target_mark_first, .init = begin_small, .fini = end) {
    give_after_mark((struct cut_id){2, 7});
    cr_expect(cuts_in(B)->mark.id.number == 2 && cuts_in(B)->held_ms < 1000);
    cr_expect(has_marked(A, of_b) && !has_marked(B, of_b));
}

Test(cut_take, ends_the_hold_of_another_cut, .init = begin_small, .fini = end) {
    give_after_mark((struct cut_id){2, 8});
    cr_expect(cuts_in(B)->mark.id.number == 0 && cuts_in(B)->aborted == 1);
    cr_expect_lt(cuts_in(B)->held_ms, 1000);
}

Test(cut_take, with_an_older_mark_goes_into_the_hold, .init = begin_small, .fini = end) {
    give_after_mark((struct cut_id){1, 7});
    cr_expect(cut_is_holding(cuts_in(B)));
    log_entry(B, CUT_MARK, (struct cut_id){2, 7});
    cr_expect(has_marked(B, of_b));
}
