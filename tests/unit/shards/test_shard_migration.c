/* test_shard_migration.c: whole groups that hand slots over, with clients, full disks and power
 * failures. The keys {b}… are in slot 3300. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/tracking.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B };
enum { MS = 1000, SECOND = 1000 * MS };

static const struct slot_range moving = {3300, 3300};
static struct shard_box box;
static struct box_client *client; /* of A */

static const char *received(void) {
    shard_box_run(&box, 30 * MS);
    return shard_box_take(&box, client);
}

static const char *ask(const char *text) {
    box_client_send(&box.groups[A], client, text);
    return received();
}

static void begin(void) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    client = replica_box_client(&box.groups[A], 1);
    EXPECT(ask("SET {b}s 1\r\n"), "+OK");
}

static void close_client(void) {
    if (client != NULL) box_client_close(&box.groups[A], client);
    client = NULL;
}

static void end(void) {
    close_client();
    shard_box_end(&box);
}

static const char *get(uint32_t group) {
    return SHARD_BOX_CALL(&box, group, BYTES("GET"), BYTES("{b}s"));
}

static void cut_after_piece(uint32_t group, struct bytes message) {
    (void)message;
    box.is_cut[B] = group == B && shard_box_state(&box, A)->step.phase == STEP_FROZEN;
}

static void cut_after_ready(uint32_t group, struct bytes message) {
    box.is_cut[B] = group == A && message.data[1] == MESSAGE_PROGRESS &&
                    message.data[message.size - 1] == IMPORT_READY;
}

/* Starts a job whose step stays in this phase, because the target is partitioned. */
static void stall_in(enum shard_step_phase phase) {
    shard_box_replica(&box, A)->config.shards.step_timeout_us = 60 * SECOND;
    box.observe = phase == STEP_FROZEN ? cut_after_piece : cut_after_ready;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    AWAIT(box.is_cut[B] && shard_box_state(&box, A)->step.phase == phase);
    box.observe = NULL;
}

/* --- held clients ----------------------------------------------------------------------------- */

Test(shard_migration, reads_go_on_while_a_slot_is_frozen, .init = begin, .fini = end) {
    EXPECT(ask("XADD {b}x 1-1 f v\r\nRPUSH {b}l 2 1\r\nPFADD {b}h a\r\n"), "$3 1-1 :2 :1");
    stall_in(STEP_FROZEN);
    EXPECT(ask("GET {b}s\r\n"), "$1 1");
    EXPECT(ask("XREAD STREAMS {b}x 1-1\r\n"), "*-1");
    EXPECT(ask("SORT {b}l\r\n"), "*2 $1 1 $1 2");
    EXPECT(ask("BITFIELD {b}s GET u8 0\r\n"), "*1 :49");
    EXPECT(ask("PFCOUNT {b}h\r\n"), ":1");
    EXPECT(ask("SPUBLISH {b}c text\r\n"), ":0");
    EXPECT(ask("SORT {b}l STORE {b}m\r\n"), "");
    cr_expect_eq(shard_box_state(&box, A)->step.changes, 0);
}

Test(shard_migration, a_command_that_fails_anyway_is_not_held, .init = begin, .fini = end) {
    stall_in(STEP_FROZEN);
    AWAIT(shard_box_state(&box, B)->statuses[moving.first] == SLOT_ARRIVING);
    for (uint32_t group = A; group <= B; group++) {
        EXPECT(SHARD_BOX_CALL(&box, group, BYTES("DEL"), BYTES("{b}s"), BYTES("a")),
               "-CROSSSLOT Keys in request don't hash to the same slot");
        EXPECT(SHARD_BOX_CALL(&box, group, BYTES("EXEC")), "-ERR EXEC without MULTI");
    }
    EXPECT(ask("MULTI\r\nDEL {b}s\r\nDEL a\r\nEXEC\r\n"),
           "+OK +QUEUED +QUEUED -CROSSSLOT Keys in request don't hash to the same slot");
}

static uint32_t admissions;

static struct verdict count_admission(struct session *session, const struct command *command) {
    (void)session;
    (void)command;
    admissions++;
    return verdict_run();
}

Test(shard_migration, a_held_write_costs_nothing_until_it_times_out, .init = begin, .fini = end) {
    stall_in(STEP_FROZEN);
    EXPECT(ask("SET {b}s 2\r\nINCR {b}s\r\nGET {b}s\r\n"), "");
    shard_box_replica(&box, A)->config.admit = count_admission;
    shard_box_run(&box, 4800 * MS);
    EXPECT(received(), "");
    cr_expect_eq(admissions, 0, "it was parsed %u more times", admissions);
    shard_box_run(&box, 400 * MS);
    EXPECT(received(), "-TRYAGAIN The slot is being migrated: not executed "
                       "-TRYAGAIN The slot is being migrated: not executed $1 1");
    EXPECT(ask("SET {b}s 3\r\nGET {b}s\r\n"), "");
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("CANCEL")), "+OK");
    EXPECT(received(), "+OK $1 3");
}

/* --- clients whose slot has moved ------------------------------------------------------------- */

static struct shard_addressing hide_host(const struct session *session) {
    (void)session;
    return (struct shard_addressing){.endpoint = SHARD_ENDPOINT_UNKNOWN};
}

Test(shard_migration, the_driver_chooses_the_address_in_a_redirection, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.addressing = hide_host;
    EXPECT(ask("BLPOP {b}l 0\r\n"), "");
    shard_box_migrate(&box, A, B, moving);
    EXPECT(ask("GET {b}s\r\n"), "-MOVED 3300 :1 -MOVED 3300 :1");
}

Test(shard_migration, a_broadcast_client_drops_its_cache_once, .init = begin, .fini = end) {
    client->session->protocol = 3;
    session_track(shard_box_replica(&box, A), client->session,
                  &(struct tracking_wish){.flags = TRACKING_BROADCAST});
    shard_box_migrate(&box, A, B, (struct slot_range){0, 999});
    EXPECT(received(), ">2 $10 invalidate _");
}

/* The client's node learns only after GIVE that its own push has served the client. */
Test(shard_migration, an_element_that_is_given_back_too_late_is_dropped, .fini = end) {
    shard_box_begin(&box, 2, 3);
    shard_box_meet_all(&box);
    uint32_t node = shard_box_leader(&box, A) % 3 + 1;
    client = replica_box_client(&box.groups[A], node);
    EXPECT(ask("BLPOP {b}l 0\r\n"), "");
    struct box_client *producer = replica_box_client(&box.groups[A], node);
    box.groups[A].starved[node] = true;
    box_client_send(&box.groups[A], producer, "RPUSH {b}l x\r\n");
    shard_box_run(&box, 10 * MS);
    box.groups[A].cut[node] = true;
    box.groups[A].starved[node] = false;
    close_client();
    box_client_close(&box.groups[A], producer);
    shard_box_migrate(&box, A, B, moving);
    box.groups[A].cut[node] = false;
    AWAIT(replica_statistics(box.groups[A].replicas[node])->given_back == 1);
    shard_box_run(&box, SECOND);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("DBSIZE")), ":0");
}

/* --- disks ------------------------------------------------------------------------------------ */

static void lose_power(uint32_t group) {
    replica_box_kill(&box.groups[group], 1);
    replica_box_boot(&box.groups[group], 1);
    cr_assert(replica_box_settle(&box.groups[group]));
}

Test(shard_migration, survives_a_power_failure_with_lazy_fsync, .init = begin, .fini = end) {
    close_client();
    for (uint32_t group = A; group <= B; group++) {
        box.groups[group].sync = JOURNAL_SYNC_EVERYSEC;
        lose_power(group);
    }
    for (uint32_t source = A, round = 0; round < 4; round++, source = !source) {
        shard_box_migrate(&box, source, !source, moving);
        lose_power(A);
        lose_power(B);
        cr_assert_not(shard_state_owns(shard_box_state(&box, source), moving.first));
        cr_assert_str_eq(get(!source), "$1 1");
    }
}

static bool is_synced(uint32_t group) {
    struct journal *journal = shard_box_replica(&box, group)->journal;
    return journal_synced_index(journal) == journal_last_index(journal);
}

Test(shard_migration, other_writes_stay_unsynced_with_lazy_fsync, .init = begin, .fini = end) {
    close_client();
    box.groups[B].sync = JOURNAL_SYNC_EVERYSEC;
    lose_power(B);
    shard_box_migrate(&box, A, B, moving);
    for (int i = 0; i < 2; i++)
        EXPECT(SHARD_BOX_CALL(&box, B, BYTES("SET"), BYTES("{b}s"), BYTES("2")), "+OK");
    cr_expect_not(is_synced(B));
}

Test(shard_migration, staged_keys_survive_in_a_snapshot, .init = begin, .fini = end) {
    EXPECT(ask("SETRANGE {b}large 1000000 x\r\n"), ":1000001");
    stall_in(STEP_GIVEN);
    cr_assert(replica_box_snapshot(&box.groups[B], 1));
    lose_power(B);
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("BITPOS"), BYTES("{b}large"), BYTES("1")), ":8000001");
}

static void limit_disk(uint32_t group, uint64_t bytes) {
    struct simulated_disk_config disk = {
        .capacity_bytes = bytes, .delay_min_us = 100, .delay_max_us = 400};
    simulated_disk_configure(box.groups[group].disks[1], &disk);
}

static void fill_disk(uint32_t group) {
    static const char message[8 << 10];
    limit_disk(group, 1);
    for (uint32_t i = 0; !replica_disk_is_full(shard_box_replica(&box, group)); i++) {
        cr_assert_lt(i, 1000);
        (void)SHARD_BOX_CALL(&box, group, BYTES("PUBLISH"), BYTES("c"),
                             bytes_of(message, sizeof(message)));
    }
}

Test(shard_migration, a_source_with_a_full_disk_completes_a_handover, .init = begin, .fini = end) {
    stall_in(STEP_GIVEN);
    fill_disk(A);
    cr_assert_not(shard_state_owns(shard_box_state(&box, B), moving.first));
    box.is_cut[B] = false;
    AWAIT(shard_state_owns(shard_box_state(&box, B), moving.first));
    EXPECT(get(B), "$1 1");
    limit_disk(A, 0);
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
}

Test(shard_migration, a_source_with_a_full_disk_thaws_its_slots, .init = begin, .fini = end) {
    stall_in(STEP_FROZEN);
    EXPECT(ask("SET {b}s 2\r\n"), "");
    fill_disk(A);
    box.is_cut[B] = false;
    const struct shard_state *state = shard_box_state(&box, A);
    AWAIT(state->step.phase == STEP_NONE && client->replies.size > 0);
    EXPECT(received(),
           "-MISCONF Errors writing to the log: no space left on the disk: not executed");
    EXPECT(state->jobs[0].reason, "this shard's disk is full");
    EXPECT(replica_migration_obstacle(shard_box_replica(&box, A)), "this shard's disk is full");
    AWAIT(shard_box_state(&box, B)->statuses[moving.first] == SLOT_ELSEWHERE);
    limit_disk(A, 0);
    AWAIT(state->jobs[0].state == JOB_SUCCEEDED);
}

Test(shard_migration, a_target_with_a_full_disk_completes_a_handover, .init = begin, .fini = end) {
    stall_in(STEP_GIVEN);
    fill_disk(B);
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
    EXPECT(get(B), "$1 1");
    cr_expect(replica_disk_is_full(shard_box_replica(&box, B)));
}

Test(shard_migration, a_target_with_a_full_disk_stays_reachable, .init = begin, .fini = end) {
    fill_disk(B);
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    shard_box_run(&box, 4 * SECOND);
    const struct shard_state *state = shard_box_state(&box, A);
    cr_expect_not(state->records[1].is_unreachable);
    cr_expect_eq(state->step.number, 0, "slots were frozen");
    EXPECT(replica_migration_obstacle(shard_box_replica(&box, A)), "the target's disk is full");
    limit_disk(B, 0);
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
}

/* --- jobs that wait or fail ------------------------------------------------------------------- */

static const char *obstacle(void) {
    return replica_migration_obstacle(shard_box_replica(&box, A));
}

static void expect_failure(const char *reason) {
    const struct shard_state *state = shard_box_state(&box, A);
    AWAIT(shard_state_open_job(state) == NULL);
    cr_expect_eq(state->jobs[state->job_count - 1].state, JOB_FAILED);
    EXPECT(state->jobs[state->job_count - 1].reason, reason);
    EXPECT(ask("SET {b}s 1 GET\r\n"), "$1 1");
    EXPECT(obstacle(), "");
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, B)->statuses[moving.first] == SLOT_ELSEWHERE);
}

static void expect_success(void) {
    AWAIT(shard_box_state(&box, A)->jobs[0].state == JOB_SUCCEEDED);
    EXPECT(get(B), "$1 1");
}

Test(shard_migration, an_oversized_slot_fails_the_job, .init = begin, .fini = end) {
    EXPECT(ask("RAFT SET cluster-migration-max-slot-size 1048576\r\n"
               "SETRANGE {b}large 1048576 x\r\n"),
           "+OK :1048577");
    EXPECT(shard_box_start_job(&box, A, B, (struct slot_range){3000, 4000}), "+OK");
    expect_failure("slot 3300 is larger than cluster-migration-max-slot-size (1048576 bytes), and "
                   "writes to it would wait while it is copied");
    cr_expect(shard_state_owns(shard_box_state(&box, B), 3299));
}

Test(shard_migration, a_job_times_out_if_the_target_is_unreachable, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.job_timeout_us = SECOND;
    box.is_cut[B] = true;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    shard_box_run(&box, 900 * MS);
    EXPECT(obstacle(), "the target does not answer");
    expect_failure("the target does not answer");
    cr_expect_eq(shard_box_state(&box, A)->step.number, 0, "slots were frozen");
}

Test(shard_migration, only_the_leader_knows_the_obstacle, .fini = end) {
    shard_box_begin(&box, 2, 3);
    EXPECT(obstacle(), "");
    shard_box_meet_all(&box);
    box.is_cut[B] = true;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    AWAIT(obstacle()[0] != '\0');
    EXPECT(replica_migration_obstacle(box.groups[A].replicas[shard_box_leader(&box, A) % 3 + 1]),
           "");
}

static void void_each_copy(uint32_t group, struct bytes message) {
    struct replica *source = shard_box_replica(&box, A);
    if (group == B && shard_message_is_piece(message.data[1]))
        shard_state_void_copy(storages_shards(source->storages));
}

Test(shard_migration, a_job_times_out_if_all_its_steps_are_aborted, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.job_timeout_us = 2 * SECOND;
    box.observe = void_each_copy;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    expect_failure("keys changed while they were copied");
    cr_expect_gt(shard_box_state(&box, A)->counters.steps_aborted, 12);
}

Test(shard_migration, a_job_times_out_if_the_source_disk_stays_full, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.job_timeout_us = 5 * SECOND;
    box.is_cut[B] = true;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    fill_disk(A);
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    EXPECT(obstacle(), "this shard's disk is full");
    shard_box_run(&box, 4 * SECOND);
    limit_disk(A, 0);
    expect_failure("this shard's disk is full");
}

static void corrupt_the_copy(uint32_t group, struct bytes message) {
    struct buffer *keys = &shard_box_replica(&box, A)->shard_links->export.copy.keys;
    if (group == B && shard_message_is_piece(message.data[1]) && keys->size > 0)
        keys->data[keys->size - 1] = 0;
}

/* The last piece is sent only after the first one has arrived. */
Test(shard_migration, keys_that_the_target_cannot_read_fail_the_job, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.piece_bytes = 2;
    box.observe = corrupt_the_copy;
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    expect_failure("the target cannot read the keys");
}

static void limit_memory(int64_t room_bytes, bool evicts) {
    replica_report_memory(shard_box_replica(&box, B),
                          &(struct replica_memory){.room_bytes = room_bytes, .evicts = evicts});
}

/* The target needs room for the staged bytes and for the keys at the same time. */
Test(shard_migration, a_target_without_memory_fails_the_job, .init = begin, .fini = end) {
    static const int64_t rooms[] = {-1, 5000, 15000};
    EXPECT(ask("SETRANGE {b}large 9999 x\r\n"), ":10000");
    for (size_t i = 0; i < COUNT_OF(rooms); i++) {
        limit_memory(rooms[i], false);
        EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
        expect_failure("the target would exceed 90% of its maxmemory");
    }
    limit_memory(50000, false);
    shard_box_migrate(&box, A, B, moving);
}

Test(shard_migration, a_job_waits_for_a_target_that_evicts, .init = begin, .fini = end) {
    limit_memory(-1, true);
    EXPECT(shard_box_start_job(&box, A, B, moving), "+OK");
    AWAIT(shard_box_state(&box, A)->counters.steps_aborted == 2);
    EXPECT(shard_box_state(&box, A)->jobs[0].reason, "the target is above its maxmemory");
    limit_memory(50000, true);
    expect_success();
}

/* --- starting over ---------------------------------------------------------------------------- */

static void reset_cluster_mode(uint32_t group) {
    for (const char *value = "01"; *value != '\0'; value++)
        EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SET"), BYTES("cluster-enabled"),
                              bytes_of(value, 1)),
               "+OK");
}

/* Job numbers begin at 1 again, under the same leader. */
Test(shard_migration, a_job_of_a_new_cluster_gets_its_own_time, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.job_timeout_us = SECOND;
    shard_box_migrate(&box, A, B, moving);
    shard_box_migrate(&box, B, A, moving);
    shard_box_run(&box, SECOND);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B)),
           "+OK");
    AWAIT(shard_is_forgotten(&shard_box_state(&box, B)->records[SHARD_SELF]));
    reset_cluster_mode(A);
    reset_cluster_mode(B);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, moving);
    EXPECT(get(B), "$1 1");
}

/* --- the pace --------------------------------------------------------------------------------- */

struct pace_figures {
    uint32_t steps, took_ms;
};

static struct pace_figures move_at_pace(uint32_t source, uint32_t target, const char *pace) {
    EXPECT(SHARD_BOX_CALL(&box, source, BYTES("RAFT"), BYTES("SET"),
                          BYTES("cluster-migration-pace"), bytes_of_text(pace)),
           "+OK");
    const struct shard_state *state = shard_box_state(&box, source);
    struct pace_figures figures = {0};
    uint64_t keys_before = state->counters.keys_exported, keys = keys_before;
    EXPECT(shard_box_start_job(&box, source, target, (struct slot_range){0, SLOT_COUNT - 1}),
           "+OK");
    for (; shard_state_open_job(state) != NULL; figures.took_ms++) {
        cr_assert_lt(figures.took_ms, 60000);
        shard_box_run(&box, MS);
        figures.steps += state->counters.keys_exported != keys;
        keys = state->counters.keys_exported;
    }
    cr_expect_eq(keys - keys_before, 4001);
    return figures;
}

Test(shard_migration, the_pace_sets_the_size_of_steps_and_the_rest_between_them, .init = begin,
     .fini = end) {
    EXPECT(ask("EVAL \"for i = 1, 4000 do redis.call('SET', i, i) end\" 0\r\n"), "$-1");
    struct pace_figures slow = move_at_pace(A, B, "15"), fast = move_at_pace(B, A, "100");
    cr_expect_eq(slow.steps, 16);
    cr_expect_leq(fast.steps, 4);
    cr_expect_gt(slow.took_ms, 12 * fast.took_ms, "%u ms, %u ms", slow.took_ms, fast.took_ms);
}

static void silence_a_after_piece(uint32_t group, struct bytes message) {
    if (group == A && shard_message_is_piece(message.data[1]) &&
        shard_box_state(&box, B)->step.phase == STEP_FROZEN)
        box.unreachable[A] = 1u << B;
}

/* B hears neither of READY nor of the flush, and asks about its step again. */
Test(shard_migration, a_flush_of_all_shards_voids_a_staged_step, .init = begin, .fini = end) {
    shard_box_migrate(&box, A, B, moving);
    shard_box_run(&box, 100 * MS);
    box.observe = silence_a_after_piece;
    EXPECT(shard_box_start_job(&box, B, A, moving), "+OK");
    AWAIT(shard_box_state(&box, A)->has_arrivals);
    box.observe = NULL;
    client->session->is_standalone = true;
    EXPECT(ask("FLUSHALL\r\n"), "");
    shard_box_run(&box, 500 * MS);
    box.unreachable[A] = 0;
    AWAIT(client->replies.size > 0 && shard_state_owns(shard_box_state(&box, A), moving.first));
    EXPECT(received(), "+OK");
    EXPECT(get(A), "$-1");
}
