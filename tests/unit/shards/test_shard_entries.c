/* test_shard_entries.c: the apply of each shard entry and of RAFT SHARDS, and the merging of
 * reports. shard_script.h explains the lines. The keys b, {b}2 and a are in the slots 3300, 3300
 * and 15495. */
#include <criterion/criterion.h>

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/cut_entry.h"
#include "tests/unit/shards/shard_script.h"

#define RUN(before, ...) shard_script_run((before), (const struct shard_case[]){__VA_ARGS__, {0}})

#define MET                                                                                        \
    {"A set b 1", ""}, {"A rpush {b}2 x y", ""}, {"A set a 1", ""}, {"A found", ""},               \
        {"B JOIN A", ""}, {"A report B", ""}, {"C JOIN A", ""}, {"A report C", ""}, {              \
        "B report C", ""                                                                           \
    }
#define FROZEN                                                                                     \
    MET, {"A MIGRATE B 3000-3999", ""}, {                                                          \
        "A freeze 1 3000-3999", ""                                                                 \
    }
#define STAGED                                                                                     \
    FROZEN, {"B piece A 1 3000-3999 1", ""}, {                                                     \
        "B piece A 1 3000-3999 2", ""                                                              \
    }
#define GIVEN                                                                                      \
    STAGED, {                                                                                      \
        "A give 1 0", ""                                                                           \
    }
#define MOVED                                                                                      \
    GIVEN, {"B take A 1 3000-3999 3", ""}, {                                                       \
        "A done 1", ""                                                                             \
    }

static const struct shard_case met[] = {MET, {0}}, frozen[] = {FROZEN, {0}},
                               staged[] = {STAGED, {0}}, given[] = {GIVEN, {0}},
                               moved[] = {MOVED, {0}};

/* --- joining ---------------------------------------------------------------------------------- */

Test(shard_entries, do_nothing_in_a_group_that_has_met_nobody) {
    RUN(NULL, {"A found", "0-16383:A@1"}, {"B report A", "unchanged"},
        {"B health A 1", "unchanged"}, {"B inherit A", "unchanged"},
        {"B freeze 1 0-9", "unchanged"}, {"B give 1 0", "unchanged"}, {"B abort 1", "unchanged"},
        {"B done 1", "unchanged"}, {"B fail 1", "unchanged"}, {"B take A 1 0-9 3", "unchanged"},
        {"B relay A 1 1 1", "unchanged"}, {"B MIGRATE A 0-9", "-ERR Unknown node"},
        {"B CANCEL", "-ERR No migrations ongoing"}, {"B FORGET A", "-ERR Unknown node"});
}

Test(shard_entries, an_index_and_shards_exclude_each_other) {
    RUN(NULL, {"A upgrade", ""}, {"B upgrade", ""}, {"A ft.create i schema t tag", ""},
        {"A found", "unchanged"}, {"B found", ""},
        {"B ft.create i schema t tag", "-ERR search indexes are not available"},
        {"A JOIN B", "-ERR this group has a search index"}, {"A ft.dropindex i", ""},
        {"A JOIN B", "0-16383:B@1"},
        {"A ft.create i schema t tag", "-ERR search indexes are not available"});
}

Test(shard_entries, found_needs_cluster_mode) {
    RUN(NULL, {"A raft set cluster-enabled 0", ""}, {"A found", "unchanged"}, {"B found", ""},
        {"A JOIN B", "-ERR this group has cluster support disabled"});
}

Test(shard_commands, join_takes_only_an_empty_group_that_has_met_nobody) {
    RUN(NULL, {"A found", ""}, {"B set b 1", ""}, {"B JOIN A", "-ERR this group has keys"},
        {"B del b", ""}, {"B multi JOIN A", "-ERR this command is not allowed in a transaction"},
        {"B JOIN garbage", "-ERR syntax error"}, {"B JOIN A", "0-16383:A@1 A:0 B:0"},
        {"B found", "unchanged"}, {"B JOIN A", "0-16383:A@1"}, {"C found", ""},
        {"C JOIN A", "-ERR this group is a shard of another cluster"},
        {"A JOIN C", "-ERR this group is a shard of another cluster"}, {"A report C", "unchanged"});
}

Test(shard_commands, cluster_mode_stays_on_while_other_shards_are_listed) {
    RUN(met, {"A raft set cluster-enabled 0", "-ERR"}, {"A FORGET B", ""},
        {"A raft set cluster-enabled 0", "-ERR"}, {"A FORGET C", ""},
        {"A raft set cluster-enabled 0", "alone keys=3"});
}

/* --- jobs ------------------------------------------------------------------------------------- */

Test(shard_commands, migrate_starts_all_jobs_or_none) {
    RUN(met, {"A MIGRATE B", "-ERR syntax error"}, {"A MIGRATE B 0-9 C", "-ERR syntax error"},
        {"A MIGRATE A 0-9", "-ERR Unknown node"}, {"A MIGRATE nobody 0-9", "-ERR Unknown node"},
        {"A MIGRATE B 9-0", "-ERR Invalid or out of range slot"},
        {"A MIGRATE B 0-16384", "-ERR Invalid or out of range slot"},
        {"A MIGRATE B abc", "-ERR Invalid or out of range slot"},
        {"A MIGRATE B 0-9,9-19", "-ERR Slot ranges in migrations overlap"},
        {"A MIGRATE B 0-9 C 5-5", "-ERR Slot ranges in migrations overlap"},
        {"B MIGRATE A 0-9", "-ERR Slots are not served"},
        {"A multi MIGRATE B 0-9", "-ERR this command is not allowed in a transaction"},
        {"A MIGRATE B 20-29,0-9 C 16383-16383", "job1=waiting job2=waiting"},
        {"A MIGRATE C 10-19 C 25-25", "-ERR I am already migrating slot 25."},
        {"A MIGRATE C 10-19", "job3=waiting"}, {"A RESHARD", "-ERR syntax error"});
}

Test(shard_entries, freeze_takes_only_the_next_slots_of_an_open_job) {
    RUN(met, {"A freeze 1 0-9", "unchanged"}, {"A MIGRATE B 20-29,0-9", ""},
        {"A freeze 2 0-9", "unchanged"}, {"A freeze 1 1-9", "unchanged"},
        {"A freeze 1 0-10", "unchanged"}, {"A freeze 1 20-29", "unchanged"},
        {"A freeze 1 0-4", "step=1:frozen job1=running"}, {"A give 1 0", "0-4:B@3"},
        {"A freeze 1 5-9", "unchanged"}, {"A done 1", "step=1:none job1=running"},
        {"A freeze 1 0-4", "unchanged"}, {"A freeze 1 5-9", "step=2:frozen"},
        {"A give 2 0", "0-9:B@3"}, {"A done 2", "job1=running"}, {"A freeze 1 20-29", ""},
        {"A give 3 0", "20-29:B@3 job1=running"}, {"A done 3", "job1=succeeded"},
        {"A freeze 1 20-29", "unchanged"}, {"A fail 1", "unchanged"});
}

Test(shard_entries, give_is_final) {
    RUN(frozen, {"A done 1", "unchanged"}, {"A give 2 0", "unchanged"}, {"A abort 2", "unchanged"},
        {"A give 1 0", "step=1:given 3000-3999:B@3 keys=1"}, {"A abort 1", "unchanged"},
        {"A done 2", "unchanged"}, {"A CANCEL", "job1=cancelled step=1:given 3000-3999:B@3"},
        {"A done 1", "job1=cancelled step=1:none"}, {"A give 1 0", "unchanged"});
}

Test(shard_entries, abort_is_final) {
    RUN(frozen, {"A abort 1", "step=1:none aborted=1 job1=running"}, {"A give 1 0", "unchanged"},
        {"A freeze 1 3000-3999", "step=2:frozen"}, {"A give 1 0", "unchanged"},
        {"A abort 1", "unchanged"}, {"A give 2 0", "keys=1"});
}

Test(shard_entries, a_change_of_a_frozen_key_voids_the_copy) {
    static const char *const changes[] = {"A set b 2",      "A set {b}3 1", "A del b",
                                          "A lpop {b}2",    "A expire b 9", "A rename b {b}3",
                                          "A multi incr b", "A flushall",   "A flushdb async"};
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
        RUN(frozen, {changes[i], ""}, {"A give 1 0", "0-16383:A@1 aborted=1"});
    RUN(frozen, {"A set a 2", ""}, {"A del {b}3", ""}, {"A give 1 0", "step=1:given"});
}

Test(shard_entries, give_aborts_during_a_pause) {
    RUN(frozen, {"A client pause 1000 write", ""}, {"A give 1 0", "0-16383:A@1 aborted=1"});
}

Test(shard_entries, fail_and_cancel_thaw_the_slots) {
    RUN(frozen, {"A fail 2", "unchanged"}, {"A fail 1", "job1=failed step=1:none keys=3"},
        {"A give 1 0", "unchanged"}, {"A CANCEL", "-ERR No migrations ongoing"},
        {"A MIGRATE B 3000-3999 C 0-9", ""}, {"A freeze 2 3000-3999", ""},
        {"A fail 3", "job3=failed step=2:frozen"}, {"A MIGRATE C 0-9", ""},
        {"A multi CANCEL", "-ERR this command is not allowed in a transaction"},
        {"A CANCEL", "job2=cancelled job4=cancelled step=2:none"}, {"A give 2 0", "unchanged"});
}

/* --- the target ------------------------------------------------------------------------------- */

Test(shard_entries, pieces_are_staged_in_order) {
    RUN(frozen, {"B piece A 1 3000-3999 2", "unchanged"}, {"B piece A 0 3000-3999 1", "unchanged"},
        {"A piece A 1 3000-3999 1", "unchanged"}, {"B piece A 2 3000-3999 1", "A:staging"},
        {"B piece A 1 3000-3999 1", "unchanged"}, {"B piece A 1 3000-3999 2", "unchanged"},
        {"B piece A 3 3000-3999 2", "unchanged"},
        {"B piece A 2 3000-3999 2", "A:staged keys=0 0-16383:A@1"},
        {"B piece A 3 3000-3999 1", "A:staging A:closed=2"},
        {"B take A 2 3000-3999 3", "unchanged"});
}

Test(shard_entries, take_makes_the_keys_visible_once) {
    RUN(given, {"B take C 1 3000-3999 1", "0-16383:A@1 A:staged"},
        {"B take A 1 3000-3999 3", "3000-3999:B@3 keys=2 A:idle A:closed=1"}, {"B del b", "keys=1"},
        {"B piece A 1 3000-3999 1", "unchanged"}, {"B take A 1 3000-3999 3", "unchanged"});
}

Test(shard_entries, a_late_take_does_not_bring_slots_back) {
    RUN(moved, {"B MIGRATE C 3000-3999", ""}, {"B freeze 1 3000-3999", ""},
        {"B give 1 0", "3000-3999:C@5 keys=0"}, {"B take A 1 3000-3999 3", "unchanged"},
        {"B take A 2 3000-3999 3", "3000-3999:C@5"});
}

Test(shard_entries, flushall_leaves_staged_keys_at_level_12) {
    RUN(given, {"B flushall", "A:staged"}, {"B take A 1 3000-3999 3", "keys=2"});
}

Test(shard_entries, relay_accepts_each_position_once) {
    RUN(met, {"A relay A 1 1 1", "unchanged"}, {"A relay B 1 0 1", "unchanged"},
        {"A relay B 2 1 3", "B:relay=2.3 C:relay=0.0"}, {"A relay B 2 2 2", "unchanged"},
        {"A relay B 2 3 2", "B:relay=2.4"}, {"A relay B 1 9 1", "unchanged"},
        {"A relay B 2 9 1", "B:relay=2.9"}, {"A relay B 3 1 0", "unchanged"},
        {"A relay B 3 1 8193", "unchanged"}, {"A relay B 3 1 1", "B:relay=3.1"}, {"A FORGET B", ""},
        {"A relay B 3 2 1", "unchanged"});
}

/* --- reports ---------------------------------------------------------------------------------- */

Test(shard_reports, the_higher_epoch_wins) {
    RUN(staged, {"A keep", ""}, {"A give 1 0", ""}, {"C report A", "0-16383:A@1"},
        {"B take A 1 3000-3999 3", ""}, {"C report B", "3000-3999:B@3"}, {"C stale A", "unchanged"},
        {"B stale A", "3000-3999:B@3 keys=2"}, {"A report A", "unchanged"},
        {"A report C", "3000-3999:B@3"});
}

Test(shard_reports, never_give_a_slot) {
    RUN(given, {"A done 1", ""}, {"C report A", "3000-3999:B@3"},
        {"B report C", "0-16383:A@1 A:staged"});
}

Test(shard_reports, drop_staged_keys_only_after_an_abort) {
    RUN(staged, {"A keep", ""}, {"B report A", "A:staged"}, {"A abort 1", ""},
        {"B stale A", "A:staged"}, {"B report A", "A:idle A:closed=1"},
        {"B piece A 1 3000-3999 1", "unchanged"}, {"A keep", ""}, {"A freeze 1 3000-3999", ""},
        {"B piece A 2 3000-3999 1", ""}, {"B stale A", "A:staging"});
    RUN(given, {"B report A", "A:staged"});
}

Test(shard_reports, spread_members_through_other_shards) {
    RUN(met, {"B keep", ""}, {"A report B", "B:term=3"}, {"A stale B", "unchanged"},
        {"C report A", "B:term=3"}, {"A health B 1", "B:down C:up"}, {"C report A", "B:up"},
        {"A health A 1", "unchanged"}, {"A health B 0", "B:up"});
}

/* B acts as if A had given the slots, which is what A sees after it has lost its newest entries. */
Test(shard_reports, take_slots_from_a_shard_that_has_lost_entries) {
    RUN(staged, {"B take A 1 3000-3999 3", ""},
        {"A report B", "3000-3999:B@3 job1=failed step=1:none"}, {"A give 1 0", "unchanged"});
}

/* --- FORGET ----------------------------------------------------------------------------------- */

Test(shard_commands, forget_needs_a_shard_without_slots_and_jobs) {
    RUN(frozen, {"B FORGET A", "-ERR that shard owns slots"},
        {"A FORGET B", "-ERR slots are being migrated"}, {"A FORGET A", "-ERR Unknown node"},
        {"A FORGET C NOW", "-ERR syntax error"},
        {"A multi FORGET C", "-ERR this command is not allowed in a transaction"}, {"C keep", ""},
        {"A FORGET C", "C:1"}, {"A FORGET C", "unchanged"}, {"A stale C", "C:1"},
        {"A MIGRATE C 0-9", "-ERR the target shard has been forgotten"}, {"B report A", "C:1"},
        {"C report B", "C:1"}, {"C FORGET B", "-ERR this shard has been forgotten itself"},
        {"C piece A 1 3000-3999 1", "unchanged"}, {"C JOIN A", "C:2"}, {"A report C", "C:2"});
}

Test(shard_commands, only_an_unused_shard_leaves) {
    RUN(frozen, {"C LEAVE", "-ERR syntax error"}, {"A upgrade", ""}, {"C upgrade", ""},
        {"A LEAVE", "unchanged"}, {"C multi LEAVE", "-ERR 'cluster|replicate'"}, {"C LEAVE", "C:1"},
        {"C LEAVE", "unchanged"}, {"B report C", "C:1"}, {"C JOIN A", "C:2"},
        {"B report C", "C:2"});
    RUN(given, {"B upgrade", ""}, {"B LEAVE", "unchanged"});
}

Test(shard_reports, a_shard_with_slots_or_staged_keys_refutes_forget) {
    RUN(moved, {"C FORGET B", "B:1"}, {"B report C", "B:2 3000-3999:B@3"},
        {"C report B", "B:2 3000-3999:B@3"});
    RUN(given, {"C FORGET B", "B:1"}, {"B report C", "B:2"}, {"B take A 1 3000-3999 3", "keys=2"});
}

Test(shard_commands, force_takes_over_the_slots_of_an_unreachable_shard) {
    RUN(moved, {"A FORGET B FORCE", "-ERR that shard is reachable"}, {"A inherit B", "unchanged"},
        {"A MIGRATE B 0-9", ""}, {"A freeze 2 0-9", ""}, {"A health B 1", ""},
        {"A FORGET B FORCE", "B:lost>A job2=failed step=2:none 3000-3999:B@3"},
        {"A FORGET B FORCE", "unchanged"}, {"A report B", "unchanged"}, {"C report A", "B:lost>A"},
        {"C inherit B", "unchanged"}, {"C take B 1 3000-3999 5", "unchanged"},
        {"A inherit B", "3000-3999:A@4 keys=1"}, {"C report A", "3000-3999:A@4"},
        {"B report C", "B:lost>A 3000-3999:A@4 keys=2"},
        {"B JOIN A", "-ERR this group was forgotten with FORCE"});
}

Test(shard_reports, one_of_two_heirs_wins) {
    RUN(moved, {"C report A", ""}, {"A health B 1", ""}, {"C health B 1", ""},
        {"A FORGET B FORCE", "B:lost>A"}, {"C FORGET B FORCE", "B:lost>C"},
        {"A report C", "B:lost>A"}, {"C report A", "B:lost>A"}, {"C inherit B", "unchanged"});
}

Test(shard_commands, force_passes_on_the_inheritance_of_a_lost_heir) {
    RUN(moved, {"A health B 1", ""}, {"A FORGET B FORCE", ""}, {"C report A", ""},
        {"C health A 1", ""}, {"C FORGET A FORCE", "A:lost>C B:lost>A"},
        {"C inherit B", "3000-3999:C@4"}, {"C inherit A", "0-2999:C@2"});
}

Test(shard_commands, force_ends_a_handover_with_the_lost_shard) {
    RUN(given, {"A health B 1", ""}, {"A FORGET B FORCE", "step=1:none job1=failed"},
        {"A inherit B", "3000-3999:A@4"});
    RUN(staged, {"B health A 1", ""}, {"B FORGET A FORCE", "A:idle"},
        {"B take A 1 3000-3999 3", "unchanged"}, {"B inherit A", "0-16383:B@2 keys=0"});
}

/* A is alive after all. B will never take the slots, so nobody may learn that A gave them away. */
Test(shard_reports, a_lost_shard_does_not_spread_a_handover_that_it_has_abandoned) {
    RUN(given, {"B health A 1", ""}, {"B FORGET A FORCE", ""}, {"A report B", "A:lost>B"},
        {"C report A", "A:lost>B 0-16383:A@1"}, {"B inherit A", "0-16383:B@2"},
        {"C report B", "0-16383:B@2"});
}

/* --- the entries of a cut --------------------------------------------------------------------- */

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
