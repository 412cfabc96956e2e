/* test_cuts.c: the entries of CLUSTER BACKUP, its hold, and its protocol under failures. The key
 * "b" is in slot 3300, and "a" in slot 15495. */
#include <criterion/criterion.h>

#include "src/replica/shards/cuts_internal.h"
#include "storages/acl/users.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "storages/shards/cluster_flush.h"
#include "tests/unit/shard_box.h"
#include "tests/unit/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS };

/* --- ids -------------------------------------------------------------------------------------- */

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

/* --- the apply -------------------------------------------------------------------------------- */

/* Other than the actions of enum cut_action. */
enum { WAIT = 10, PAUSE_WRITES, PAUSE_CLIENTS, UNPAUSE, WRITE };

struct step {
    int action;
    uint64_t value; /* the cut's number, or milliseconds */
    /* Expected afterwards: */
    uint8_t mode;
    uint64_t mark;
};

static void run_command(const struct shard_apply *apply, command_function *run,
                        const struct bytes *args, uint32_t count) {
    struct reply reply = {.protocol = 2};
    struct command_call call = {.storages = apply->storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .registry = apply->registry};
    if (run == NULL) call.command = command_resolve(apply->registry, args, count, &reply);
    (run == NULL ? storages_run : run)(&call);
    cr_expect_eq(reply.errors, 0);
}

static void take_step(struct shard_apply *apply, const struct step *step) {
    struct storages *storages = apply->storages;
    struct buffer bytes = {0};
    apply->index++;
    if (step->action == WAIT) {
        storages_set_now(storages, storages_now_ms(storages) + (int64_t)step->value);
        (void)storages_expire(storages, 1);
    } else if (step->action == PAUSE_WRITES || step->action == PAUSE_CLIENTS) {
        buffer_append_format(&bytes, "%u", (unsigned)step->value);
        const struct bytes args[] = {BYTES("client"), BYTES("pause"), buffer_bytes(&bytes),
                                     BYTES("write")};
        run_command(apply, pause_run, args, step->action == PAUSE_WRITES ? 4 : 3);
    } else if (step->action == UNPAUSE) {
        run_command(apply, pause_run_unpause, NULL, 0);
    } else if (step->action == WRITE) {
        run_command(apply, NULL, (const struct bytes[]){BYTES("set"), BYTES("a"), BYTES("1")}, 3);
    } else {
        struct cut_entry entry = {
            .action = (uint8_t)step->action, .id = {step->value, 5}, .hold_ms = 1000};
        cut_entry_write(&entry, &bytes);
        cr_expect(cut_entry_apply(apply, buffer_bytes(&bytes)));
    }
    buffer_clear(&bytes);
}

/* Replaces the state by one that is loaded from its stored form. */
static void reload(struct storages *storages) {
    if (storages->cuts == NULL) return;
    struct buffer saved = {0};
    cut_state_save(storages->cuts, &saved);
    cr_expect_null(cut_state_load(bytes_of(saved.data, saved.size - 1)));
    cut_state_destroy(storages->cuts);
    storages->cuts = cut_state_load(buffer_bytes(&saved));
    cr_assert_not_null(storages->cuts);
    buffer_clear(&saved);
}

static const struct {
    const char *name;
    struct step steps[7]; /* up to the first CUT_PROBE */
} stories[] = {
    {"a mark ends the hold", {{CUT_HOLD, 1, PAUSE_WRITE, 0}, {CUT_MARK, 1, PAUSE_NONE, 1}}},
    {"a mark needs its hold",
     {{CUT_MARK, 1, PAUSE_NONE, 0}, {CUT_HOLD, 2, PAUSE_WRITE, 0}, {CUT_MARK, 1, PAUSE_WRITE, 0}}},
    {"a hold lasts one second, and is valid once",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0},
      {WAIT, 999, PAUSE_WRITE, 0},
      {CUT_HOLD, 1, PAUSE_WRITE, 0},
      {WAIT, 1, PAUSE_NONE, 0},
      {CUT_HOLD, 1, PAUSE_NONE, 0},
      {CUT_MARK, 1, PAUSE_NONE, 0}}},
    {"a second cut does not disturb a hold",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0},
      {CUT_HOLD, 2, PAUSE_WRITE, 0},
      {CUT_RELEASE, 2, PAUSE_WRITE, 0},
      {CUT_MARK, 1, PAUSE_NONE, 1}}},
    {"a release ends or prevents a hold",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0},
      {CUT_RELEASE, 1, PAUSE_NONE, 0},
      {CUT_MARK, 1, PAUSE_NONE, 0},
      {CUT_RELEASE, 2, PAUSE_NONE, 0},
      {CUT_HOLD, 2, PAUSE_NONE, 0}}},
    {"a write that gets through spoils the cut",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0}, {WRITE, 0, PAUSE_WRITE, 0}, {CUT_MARK, 1, PAUSE_NONE, 0}}},
    {"UNPAUSE does not end a hold",
     {{PAUSE_CLIENTS, 5000, PAUSE_ALL, 0},
      {CUT_HOLD, 1, PAUSE_ALL, 0},
      {UNPAUSE, 0, PAUSE_WRITE, 0},
      {CUT_MARK, 1, PAUSE_NONE, 1}}},
    {"a mark does not end CLIENT PAUSE",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0},
      {PAUSE_WRITES, 50, PAUSE_WRITE, 0},
      {CUT_MARK, 1, PAUSE_WRITE, 1},
      {WAIT, 49, PAUSE_WRITE, 1},
      {WAIT, 1, PAUSE_NONE, 1}}},
    {"the end of CLIENT PAUSE does not end a hold",
     {{CUT_HOLD, 1, PAUSE_WRITE, 0},
      {PAUSE_CLIENTS, 10, PAUSE_ALL, 0},
      {WAIT, 10, PAUSE_WRITE, 0},
      {CUT_MARK, 1, PAUSE_NONE, 1}}},
    {"CLIENT PAUSE does not prolong a hold",
     {{PAUSE_WRITES, 5000, PAUSE_WRITE, 0},
      {CUT_HOLD, 1, PAUSE_WRITE, 0},
      {WAIT, 1000, PAUSE_WRITE, 0},
      {CUT_MARK, 1, PAUSE_WRITE, 0},
      {WAIT, 4000, PAUSE_NONE, 0}}},
};

Test(cut_entries, follow_the_invariants) {
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    for (size_t i = 0; i < COUNT_OF(stories); i++) {
        struct shard_apply apply = {.storages = storages_create(1), .registry = registry};
        struct storages *storages = apply.storages;
        storages_raise_level(storages, LEVEL_OF_CUTS);
        storages->shards = shard_state_create(&(struct shard_id){"c"}, &(struct shard_id){"s"});
        for (const struct step *step = stories[i].steps; step->action != CUT_PROBE; step++) {
            take_step(&apply, step);
            reload(storages);
            cr_expect(storages->pause.mode == step->mode &&
                          storages_cuts(storages)->mark.id.number == step->mark,
                      "%s: step %td", stories[i].name, step - stories[i].steps);
        }
        storages_destroy(storages);
    }
    command_registry_destroy(registry);
}

Test(cut_entries, are_refused_if_malformed_or_below_their_level) {
    static const struct cut_entry cases[] = {
        {.action = CUT_PROBE},
        {.action = CUT_HOLD},
        {.action = CUT_COMPLETE + 1, .id = {1, 1}},
        {.action = CUT_HOLD, .id = {1, 1}, .hold_ms = CUT_HOLD_MS_MAX + 1},
    };
    struct shard_apply apply = {.storages = storages_create(1)};
    struct buffer bytes = {0};
    storages_raise_level(apply.storages, LEVEL_OF_CUTS - 1);
    cut_entry_write(&(struct cut_entry){.action = CUT_HOLD, .id = {1, 1}}, &bytes);
    cr_expect_not(cut_entry_apply(&apply, buffer_bytes(&bytes)));
    storages_raise_level(apply.storages, LEVEL_OF_CUTS);
    cr_expect_not(cut_entry_apply(&apply, bytes_of(bytes.data, bytes.size - 1)));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        bytes.size = 0;
        cut_entry_write(&cases[i], &bytes);
        cr_expect_not(cut_entry_apply(&apply, buffer_bytes(&bytes)), "case %zu", i);
    }
    cr_expect_null(apply.storages->cuts);
    buffer_clear(&bytes);
    storages_destroy(apply.storages);
}

/* --- the protocol ----------------------------------------------------------------------------- */

static const struct slot_range of_b = {3300, 3300}, of_a = {15495, 15495};
static struct shard_box box;
static struct replica *coordinator;

/* What the drivers of each group do. */
static struct {
    bool is_busy, is_stuck;
    const char *problem;
    uint32_t files;
} drivers[SHARD_BOX_GROUPS_MAX];

static void drive(uint32_t group, struct replica *replica) {
    if (replica_cut_wants_report(replica))
        replica_cut_report(replica, (struct cut_driver_report){.has_history = group == A,
                                                               .is_busy = drivers[group].is_busy});
    if (!replica_cut_file_is_due(replica)) return;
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

Test(cuts, are_refused_with_an_older_shard, .fini = end) {
    shard_box_begin_older(&box, 2, 1, B);
    box.drive = drive;
    shard_box_meet_all(&box);
    start_on(shard_box_replica(&box, A));
    EXPECT(finish(), "is below feature level 19: upgrade all its nodes");
    cr_expect_eq(cuts_in(A)->number, 0);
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

static void partition_at_piece(uint32_t group, struct bytes message) {
    if (message.data[1] == MESSAGE_PIECE && shard_box_state(&box, A)->step.phase == STEP_FROZEN)
        box.is_cut[group] = true;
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
