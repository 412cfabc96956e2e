/* test_shard_imports.c: moving slots together with flushes, expiry, many keys and little memory.
 * The keys {b}… are in slot 3300, and {a}… in 15495. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/shards/shards_internal.h"
#include "src/replica/state/free_memory.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/eviction.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS, KEYS = 400, PORTION_BYTES = 1000, PORTION_KEYS_MAX = 40 };

static const struct slot_range moving = {3300, 3300}, all_slots = {0, SLOT_COUNT - 1};
static struct shard_box box;

static void end(void) {
    shard_box_end(&box);
}

/* A command of words without spaces. */
static const char *call(uint32_t group, const char *text) {
    struct bytes args[8];
    uint32_t count = 0;
    for (size_t size; *text != '\0'; text += size + (text[size] == ' '))
        args[count++] = bytes_of(text, size = strcspn(text, " "));
    return shard_box_call(&box, group, args, count);
}

static void repeat(uint32_t group, const char *statement) {
    char script[256];
    (void)snprintf(script, sizeof(script), "for i = 1, %d do %s end", KEYS, statement);
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("EVAL"), bytes_of_text(script), BYTES("0")), "$-1");
}

static void use_small_portions(void) {
    for (uint32_t group = 0; group < box.count; group++)
        for (uint32_t node = 1; node <= box.groups[group].count; node++)
            box.groups[group].replicas[node]->config.shards.portion_bytes = PORTION_BYTES;
}

static void meet_and_fill(void) {
    shard_box_meet_all(&box);
    use_small_portions();
    repeat(A, "redis.call('SET', '{b}' .. i, i)");
}

static void begin(void) {
    shard_box_begin(&box, 2, 1);
    meet_and_fill();
}

static void begin_with_followers(void) {
    shard_box_begin(&box, 2, 3);
    meet_and_fill();
}

static uint64_t keys_of(uint32_t group) {
    return storages_db_size(shard_box_replica(&box, group)->storages, 0);
}

static const struct shard_import *import_of(uint32_t group) {
    return &shard_box_state(&box, group)->records[1].import;
}

static void start(struct slot_range range) {
    EXPECT(shard_box_start_job(&box, A, B, range), "+OK");
}

/* Returns the reason of the newest job, or "success". */
static const char *outcome(uint32_t source) {
    AWAIT(shard_state_open_job(shard_box_state(&box, source)) == NULL &&
          shard_box_state(&box, source)->step.phase == STEP_NONE);
    const struct shard_state *state = shard_box_state(&box, source);
    const struct shard_job *job = &state->jobs[state->job_count - 1];
    return job->state == JOB_SUCCEEDED ? "success" : job->reason;
}

static void cut_after_ready(uint32_t group, struct bytes message) {
    box.is_cut[B] |= group == A && message.data[1] == MESSAGE_PROGRESS &&
                     message.data[message.size - 1] == IMPORT_READY;
}

static void stall_before_take(void) {
    box.observe = cut_after_ready;
    start(moving);
    AWAIT(box.is_cut[B] && keys_of(A) == 0);
    box.observe = NULL;
}

static void replace_leader(uint32_t group) {
    uint32_t old = shard_box_leader(&box, group);
    replica_box_kill(&box.groups[group], old);
    AWAIT(replica_box_leader(&box.groups[group]) != 0);
    replica_box_boot(&box.groups[group], old);
    use_small_portions();
}

/* --- portions --------------------------------------------------------------------------------- */

static void expect_moved(void) {
    EXPECT(outcome(A), "success");
    cr_expect_eq(keys_of(A), 0);
    cr_expect_eq(keys_of(B), KEYS);
    cr_expect_eq(shard_box_state(&box, A)->jobs[0].moved_keys, KEYS);
    cr_expect_eq(shard_box_state(&box, B)->counters.keys_imported, KEYS);
    EXPECT(call(B, "GET {b}400"), "$3 400");
}

Test(shard_imports, each_entry_moves_only_a_portion, .init = begin_with_followers, .fini = end) {
    start(moving);
    struct replica *replicas[] = {shard_box_replica(&box, A), shard_box_replica(&box, B)};
    uint64_t first[] = {replicas[A]->applied_index, replicas[B]->applied_index};
    for (uint32_t ms = 0; !shard_state_owns(shard_box_state(&box, B), moving.first); ms++) {
        cr_assert_lt(ms, 150, "a portion waits for a timer");
        cr_assert(keys_of(A) == 0 || keys_of(B) == 0, "keys are in both shards");
        cr_assert(keys_of(A) == KEYS || !shard_state_owns(shard_box_state(&box, A), moving.first));
        shard_box_run(&box, MS);
    }
    cr_expect_eq(keys_of(B), KEYS, "the slot is served before it is complete");
    for (uint32_t group = A; group <= B; group++)
        cr_expect_geq(replicas[group]->applied_index - first[group], KEYS / PORTION_KEYS_MAX);
    expect_moved();
}

Test(shard_imports, new_leaders_continue_with_the_next_portion, .init = begin_with_followers,
     .fini = end) {
    start(moving);
    AWAIT(shard_box_state(&box, A)->step.has_leftovers);
    replace_leader(A);
    AWAIT(import_of(B)->taken_size > 0);
    replace_leader(B);
    expect_moved();
}

static void restart_from_snapshot(uint32_t group) {
    struct replica *replica = shard_box_replica(&box, group);
    replica->config.shards.list_members = NULL; /* It stops proposing portions. */
    cr_assert(replica_box_snapshot(&box.groups[group], 1));
    cr_assert(keys_of(group) > 0 && keys_of(group) < KEYS);
    replica_box_kill(&box.groups[group], 1);
    replica_box_boot(&box.groups[group], 1);
}

Test(shard_imports, a_snapshot_between_two_portions_is_complete, .init = begin, .fini = end) {
    start(moving);
    AWAIT(shard_box_state(&box, A)->step.has_leftovers);
    restart_from_snapshot(A);
    AWAIT(import_of(B)->taken_size > 0);
    restart_from_snapshot(B);
    expect_moved();
}

Test(shard_imports, a_snapshot_waits_for_a_large_step_but_not_for_ever, .init = begin,
     .fini = end) {
    struct replica *target = shard_box_replica(&box, B);
    stall_before_take();
    uint64_t grown = target->snapshots.log_bytes - target->snapshots.snapshot_bytes;
    target->config.snapshot.log_min = grown / 10;
    cr_expect(replica_snapshot_is_due(target));
    target->config.snapshot.log_min = grown / 2;
    cr_expect_not(replica_snapshot_is_due(target));
    target->config.shards.portion_bytes = UINT32_MAX;
    cr_expect(replica_snapshot_is_due(target));
    target->config.snapshot.log_min = UINT32_MAX;
}

/* Deletions move other keys to positions that a walk would have passed, or not reached yet. */
Test(shard_imports, a_copy_survives_deletions_between_its_portions, .init = begin, .fini = end) {
    struct storages *storages = shard_box_replica(&box, A)->storages;
    struct slot_copy copy = {0};
    slot_transfer_encode(storages, moving, &copy, PORTION_BYTES);
    cr_expect_leq(copy.load.keys, PORTION_KEYS_MAX);
    EXPECT(call(A, "DEL {b}1 {b}2 {b}200"), ":3");
    while (!copy.is_complete)
        slot_transfer_encode(storages, moving, &copy, PORTION_BYTES);
    struct slot_validation validation = {0};
    uint32_t portions = 0;
    for (; !validation.is_complete; portions++)
        slot_transfer_validate(storages, moving, buffer_bytes(&copy.keys), &validation,
                               PORTION_BYTES);
    cr_expect(validation.is_valid);
    cr_expect_eq(validation.load.keys, KEYS - 1);
    cr_expect_geq(portions, KEYS / PORTION_KEYS_MAX);
    slot_validation_clear(&validation);
    slot_copy_clear(&copy);
}

/* The group stops between two portions, and forgets the other one with FORCE. */
static void force_apart(uint32_t group) {
    struct replica *replica = shard_box_replica(&box, group);
    replica->config.shards.list_members = NULL;
    shard_box_run(&box, 10 * MS);
    cr_assert(keys_of(group) > 0 && keys_of(group) < KEYS);
    storages_shards(replica->storages)->records[1].is_unreachable = true;
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, !group), BYTES("FORCE")),
           "+OK");
    cr_expect_eq(keys_of(group), 0);
}

Test(shard_imports, a_lost_target_leaves_no_keys_at_the_source, .init = begin, .fini = end) {
    start(moving);
    AWAIT(shard_box_state(&box, A)->step.has_leftovers);
    force_apart(A);
}

Test(shard_imports, a_lost_source_leaves_no_part_of_a_slot, .init = begin, .fini = end) {
    start(moving);
    AWAIT(import_of(B)->taken_size > 0);
    force_apart(B);
}

/* The victims are chosen before the step, and their entry is applied after GIVE. */
Test(shard_imports, a_key_that_was_given_is_not_evicted, .init = begin, .fini = end) {
    struct replica *source = shard_box_replica(&box, A);
    char command[64];
    (void)snprintf(command, sizeof(command), "RAFT SET maxmemory-policy %d", EVICT_ALL_RANDOM);
    EXPECT(call(A, command), "+OK");
    struct eviction eviction = {0};
    struct buffer names = {0};
    cr_assert_gt(eviction_choose(&eviction, source->storages, 10 * PORTION_BYTES, &names), 0);
    start(moving);
    AWAIT(shard_box_state(&box, A)->step.has_leftovers);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("EVICT"), buffer_bytes(&names)), ":0");
    cr_assert(shard_box_state(&box, A)->step.has_leftovers);
    cr_expect_eq(eviction_choose(&eviction, source->storages, PORTION_BYTES, &names), 0);
    expect_moved();
    buffer_clear(&names);
    eviction_clear(&eviction);
}

Test(shard_imports, slots_move_between_levels_in_both_directions, .fini = end) {
    shard_box_begin_older(&box, 2, 1, A);
    meet_and_fill();
    cr_assert_eq(storages_level(shard_box_replica(&box, A)->storages), LEVEL_FLOOR);
    cr_assert_eq(storages_level(shard_box_replica(&box, B)->storages), LEVEL_NEWEST);
    start(moving);
    expect_moved();
    shard_box_migrate(&box, B, A, moving);
    cr_expect(keys_of(A) == KEYS && keys_of(B) == 0);
}

/* --- expiry ----------------------------------------------------------------------------------- */

static uint32_t count_of(const struct buffer *text, const char *word) {
    uint32_t count = 0;
    for (size_t at = 0; at < text->size; at++)
        count +=
            bytes_equal(bytes_slice(buffer_bytes(text), at, strlen(word)), bytes_of_text(word));
    return count;
}

/* One key or field is due every millisecond, while the slot moves to and fro. */
static void expect_one_event_each(const char *statement, const char *event) {
    struct box_client *clients[2];
    for (uint32_t group = A; group <= B; group++) {
        EXPECT(call(group, "RAFT SET notify-keyspace-events 8191"), "+OK");
        clients[group] = replica_box_client(&box.groups[group], 1);
        box_client_send(&box.groups[group], clients[group], "PSUBSCRIBE __keyevent@0__:*d\r\n");
    }
    repeat(A, statement);
    for (uint32_t source = A; keys_of(A) + keys_of(B) > KEYS; source = !source)
        shard_box_migrate(&box, source, !source, moving);
    shard_box_run(&box, 30 * MS);
    uint32_t events[2];
    for (uint32_t group = A; group <= B; group++) {
        events[group] = count_of(&clients[group]->replies, event);
        box_client_close(&box.groups[group], clients[group]);
    }
    cr_expect(events[A] > 0 && events[B] > 0);
    cr_expect_eq(events[A] + events[B], KEYS, "%u and %u", events[A], events[B]);
}

Test(shard_imports, a_moving_key_gets_one_expired_event, .init = begin, .fini = end) {
    expect_one_event_each("redis.call('SET', '{b}x' .. i, i, 'PX', i)", ":expired");
}

Test(shard_imports, a_moving_field_gets_one_expired_event, .init = begin, .fini = end) {
    expect_one_event_each("redis.call('HSETEX', '{b}x' .. i, 'PX', i, 'FIELDS', 1, 'f', i)",
                          ":hexpired");
}

/* With ticks held back, GIVE finds more due keys than fit one portion. */
Test(shard_imports, give_waits_until_all_due_keys_have_expired, .init = begin, .fini = end) {
    struct replica *source = shard_box_replica(&box, A);
    repeat(A, "redis.call('SET', '{b}x' .. i, i, 'PX', 5)");
    source->expires_lazily = true;
    start(moving);
    expect_moved();
    cr_expect_eq(storages_statistics(source->storages)->expired_keys, KEYS);
}

/* --- flushes ---------------------------------------------------------------------------------- */

static const char flushed[] = "the target ran FLUSHALL or FLUSHDB";

/* At every moment of a job, with time for more steps between the two commands. */
static void expect_no_keys_after_flushes(uint32_t first, const char *command) {
    for (uint32_t delay_ms = 0; delay_ms < 60; delay_ms += 2) {
        shard_box_begin(&box, 2, 1);
        meet_and_fill();
        repeat(A, "redis.call('SET', i, i)");
        shard_box_replica(&box, A)->config.shards.pace_percent = 100;
        shard_box_replica(&box, A)->config.shards.step_keys = 100;
        start(all_slots);
        shard_box_run(&box, delay_ms * MS);
        EXPECT(call(first, command), "+OK");
        if (first == B) shard_box_run(&box, 100 * MS);
        EXPECT(call(!first, command), "+OK");
        (void)outcome(A);
        cr_expect(keys_of(A) + keys_of(B) == 0, "after %u ms", delay_ms);
        end();
    }
}

Test(shard_imports, flushing_the_target_and_then_the_source_leaves_no_keys) {
    expect_no_keys_after_flushes(B, "FLUSHALL");
}

Test(shard_imports, flushing_the_source_and_then_the_target_leaves_no_keys) {
    expect_no_keys_after_flushes(A, "FLUSHDB");
}

Test(shard_imports, a_flush_waits_for_keys_that_are_arriving, .init = begin, .fini = end) {
    stall_before_take();
    struct box_client *client = replica_box_client(&box.groups[B], 1);
    box_client_send(&box.groups[B], client, "FLUSHALL\r\n");
    shard_box_run(&box, SECOND);
    EXPECT(shard_box_take(&box, client), "");
    box.is_cut[B] = false;
    AWAIT(client->replies.size > 0);
    EXPECT(shard_box_take(&box, client), "+OK");
    cr_expect_eq(shard_box_state(&box, B)->counters.keys_imported, KEYS);
    cr_expect_eq(keys_of(B), 0);
    box_client_close(&box.groups[B], client);
}

static void expect_empty_slot(void) {
    box.is_cut[B] = false;
    EXPECT(outcome(A), "success");
    cr_expect_eq(keys_of(B), 0);
    EXPECT(call(B, "GET {b}1"), "$-1");
}

Test(shard_imports, a_flush_does_not_wait_for_an_unreachable_source, .init = begin, .fini = end) {
    stall_before_take();
    EXPECT(call(B, "FLUSHALL"), "+OK");
    expect_empty_slot();
}

Test(shard_imports, a_script_flushes_the_remaining_portions, .init = begin, .fini = end) {
    start(moving);
    AWAIT(import_of(B)->taken_size > 0);
    EXPECT(call(B, "EVAL redis.call('FLUSHDB') 0"), "$-1");
    cr_expect_lt(shard_box_state(&box, B)->counters.keys_imported, KEYS);
    expect_empty_slot();
}

Test(shard_imports, a_flush_ends_queued_jobs_but_no_later_one, .init = begin_with_followers,
     .fini = end) {
    box.is_cut[B] = true;
    start((struct slot_range){0, 9});
    start(moving);
    shard_box_run(&box, 10 * MS);
    EXPECT(call(B, "FLUSHALL"), "+OK");
    replace_leader(B);
    box.is_cut[B] = false;
    EXPECT(outcome(A), flushed);
    EXPECT(shard_box_state(&box, A)->jobs[0].reason, flushed);
    cr_expect_eq(keys_of(A), KEYS);
    EXPECT(call(B, "FLUSHALL"), "+OK");
    start(moving);
    EXPECT(outcome(A), "success");
    cr_expect_eq(keys_of(B), KEYS);
}

Test(shard_imports, an_earlier_flush_ends_no_job_of_a_new_leader, .init = begin_with_followers,
     .fini = end) {
    repeat(A, "redis.call('SET', i, i)");
    shard_box_replica(&box, A)->config.shards.step_keys = 100;
    EXPECT(call(B, "FLUSHALL"), "+OK");
    start(all_slots);
    AWAIT(keys_of(B) > 0);
    replace_leader(B);
    EXPECT(outcome(A), "success");
    cr_expect_eq(keys_of(B), 2 * KEYS);
}

/* --- memory ----------------------------------------------------------------------------------- */

static const char too_little[] = "the target has too little memory on its smallest node";

static void set_room(uint32_t node, uint64_t bytes) {
    struct replica_process process = {.process_bytes = 1 << 30, .capacity = bytes};
    replica_report_process(box.groups[B].replicas[node], &process,
                           replica_box_moment(&box.groups[B], node));
}

Test(shard_imports, the_smallest_node_decides, .init = begin_with_followers, .fini = end) {
    EXPECT(call(A, "SETRANGE {b}large 99999 x"), ":100000");
    uint32_t leader = shard_box_leader(&box, B), follower = leader % 3 + 1;
    set_room(leader, 100 << 20);
    set_room(follower, 250000); /* enough for the keys, but not for the step */
    shard_box_run(&box, SECOND);
    start(moving);
    EXPECT(outcome(A), too_little);
    cr_expect_eq(shard_box_state(&box, B)->records[1].closed_step + import_of(B)->step, 0);
    set_room(follower, 500000);
    shard_box_run(&box, SECOND);
    shard_box_migrate(&box, A, B, moving);
}

Test(shard_imports, keys_count_with_their_decoded_size, .init = begin, .fini = end) {
    struct slot_copy copy = {0};
    slot_transfer_encode(shard_box_replica(&box, A)->storages, moving, &copy, SLOT_ALL_KEYS);
    set_room(1, 3 * copy.keys.size);
    slot_copy_clear(&copy);
    start(moving);
    EXPECT(outcome(A), too_little);
}

static void fill_memory_after_piece(uint32_t group, struct bytes message) {
    if (group == A && message.data[1] == MESSAGE_PROGRESS && import_of(B)->step != 0)
        set_room(1, 1000);
}

Test(shard_imports, memory_is_checked_again_before_ready, .init = begin, .fini = end) {
    shard_box_replica(&box, A)->config.shards.piece_bytes = 100;
    box.observe = fill_memory_after_piece;
    start(moving);
    EXPECT(outcome(A), too_little);
    cr_expect_eq(keys_of(A), KEYS);
    AWAIT(import_of(B)->step == 0);
}

Test(shard_imports, take_waits_for_memory, .init = begin, .fini = end) {
    stall_before_take();
    set_room(1, 1000);
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    cr_expect_eq(keys_of(B), 0);
    EXPECT(replica_migration_obstacle(shard_box_replica(&box, A)),
           "the target has too little memory to take the slots: delete keys there");
    set_room(1, 100000);
    expect_moved();
}

enum { PROCESS_BYTES = 1 << 30 };

static void set_free_memory(uint32_t group, int64_t bytes) {
    struct free_memory_measurement measurement = {PROCESS_BYTES, bytes};
    replica_report_free_memory(
        shard_box_replica(&box, group), &measurement,
        replica_box_moment(&box.groups[group], shard_box_leader(&box, group)));
}

Test(shard_imports, take_waits_only_while_the_target_is_exhausted, .init = begin, .fini = end) {
    stall_before_take();
    set_room(1, 1000);
    set_free_memory(B, memory_threshold(PROCESS_BYTES, MEMORY_EXHAUSTED) + 1000);
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    cr_expect_eq(keys_of(B), 0);
    set_free_memory(B, memory_threshold(PROCESS_BYTES, MEMORY_FULL) - 1);
    expect_moved();
}

/* The intake is raised as if a client's batch were in the log before the first TAKE. */
Test(shard_imports, take_has_no_effect_if_earlier_entries_have_used_its_memory,
     .init = begin_with_followers, .fini = end) {
    stall_before_take();
    set_free_memory(B, PROCESS_BYTES / 2);
    box.is_cut[B] = false;
    for (uint32_t node = 1; node <= 3; node++)
        box.groups[B].starved[node] = node != shard_box_leader(&box, B);
    AWAIT(shards_link(shard_box_replica(&box, B), 1)->take_index != 0);
    for (uint32_t node = 1; node <= 3; node++) {
        storages_meter(box.groups[B].replicas[node]->storages)->intake += PROCESS_BYTES;
        box.groups[B].starved[node] = false;
    }
    shard_box_run(&box, SECOND);
    cr_expect_eq(keys_of(B), 0);
    set_free_memory(B, PROCESS_BYTES / 2);
    expect_moved();
    cr_expect_gt(storages_meter(shard_box_replica(&box, B)->storages)->intake, PROCESS_BYTES);
}

static void fill_memory_while_staging(uint32_t group, struct bytes message) {
    if (group == A && message.data[1] == MESSAGE_PROGRESS && import_of(B)->step != 0)
        set_room(1, 50000);
}

Test(shard_imports, the_staged_bytes_do_not_grow_without_memory, .init = begin, .fini = end) {
    EXPECT(call(A, "SETRANGE {b}large 99999 x"), ":100000");
    shard_box_replica(&box, A)->config.shards.piece_bytes = 100;
    box.observe = fill_memory_while_staging;
    start(moving);
    AWAIT(shard_box_state(&box, A)->counters.steps_aborted > 0);
    cr_expect_lt(import_of(B)->keys.capacity, 50000);
    EXPECT(outcome(A), too_little);
}

/* The copy gets 4,000 bytes. */
static void start_without_memory(void) {
    shard_box_replica(&box, A)->config.shards.piece_bytes = 1000;
    set_free_memory(A, 0);
    start(moving);
}

Test(shard_imports, a_full_source_sends_one_window_at_a_time, .init = begin, .fini = end) {
    repeat(A, "redis.call('RPUSH', '{b}list', string.rep('x', 2000) .. i)");
    start_without_memory();
    const struct slot_copy *copy = &shard_box_replica(&box, A)->shard_links->export.copy;
    while (shard_state_open_job(shard_box_state(&box, A)) != NULL) {
        cr_assert_lt(copy->keys.size, 100000);
        cr_assert_lt(copy->names.size, 2000);
        shard_box_run(&box, MS);
    }
    EXPECT(outcome(A), "success");
    cr_expect_eq(shard_box_state(&box, A)->counters.steps_aborted, 0);
    cr_expect_eq(keys_of(B), KEYS + 1);
    EXPECT(call(B, "LLEN {b}list"), ":400");
}

static void expire_between_windows(const char *command) {
    repeat(A, "redis.call('HSET', '{b}hash', i, string.rep('x', 2000))");
    cr_assert_neq(call(A, command)[0], '-');
    start_without_memory();
    const struct slot_copy *copy = &shard_box_replica(&box, A)->shard_links->export.copy;
    AWAIT(copy->parts > 0);
    box.is_cut[B] = true;
    shard_box_run(&box, SECOND);
    box.is_cut[B] = false;
    AWAIT(shard_box_state(&box, A)->counters.steps_aborted == 1);
    cr_expect_not_null(strstr(shard_box_state(&box, A)->jobs[0].reason, "expired while"));
    EXPECT(outcome(A), "success");
}

Test(shard_imports, a_step_is_repeated_if_a_partly_sent_key_expires, .init = begin, .fini = end) {
    expire_between_windows("PEXPIRE {b}hash 700");
    cr_expect_eq(keys_of(B), KEYS);
}

Test(shard_imports, a_step_is_repeated_if_a_sent_field_expires, .init = begin, .fini = end) {
    expire_between_windows("HPEXPIRE {b}hash 700 FIELDS 1 1");
    EXPECT(call(B, "HLEN {b}hash"), ":399");
}

Test(shard_imports, two_sources_do_not_get_the_same_memory, .fini = end) {
    const struct slot_range other = {15495, 15495};
    shard_box_begin(&box, 3, 1);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, C, other);
    EXPECT(call(A, "SETRANGE {b} 99999 x"), ":100000");
    EXPECT(call(C, "SETRANGE {a} 99999 x"), ":100000");
    set_room(1, 400000);
    box.observe = cut_after_ready;
    start(moving);
    AWAIT(box.is_cut[B]);
    box.observe = NULL;
    box.is_cut[A] = true;
    box.is_cut[B] = false;
    EXPECT(shard_box_start_job(&box, C, B, other), "+OK");
    AWAIT(shard_box_state(&box, C)->counters.steps_aborted == 2);
    EXPECT(shard_box_state(&box, C)->jobs[0].reason, too_little);
    set_room(1, 1000000);
    EXPECT(outcome(C), "success");
}

Test(shard_imports, a_tenth_of_maxmemory_stays_free, .init = begin, .fini = end) {
    struct replica_memory memory = {.room_bytes = 100000, .import_reserve_bytes = 90000};
    replica_report_memory(shard_box_replica(&box, B), &memory);
    start((struct slot_range){3000, 3299});
    EXPECT(outcome(A), "success");
    start(moving);
    EXPECT(outcome(A), "the target would exceed 90% of its maxmemory");
    memory.evicts = true;
    replica_report_memory(shard_box_replica(&box, B), &memory);
    shard_box_migrate(&box, A, B, moving);
}
