/* test_shard_claim_entries.c: the apply of everything about vacant slots and claims. shard_script.h
 * explains the lines. The keys b, c and a are in the slots 3300, 7365 and 15495. */
#include <criterion/criterion.h>

#include "tests/unit/shards/shard_script.h"

#define RUN(before, ...) shard_script_run((before), (const struct shard_case[]){__VA_ARGS__, {0}})

/* clang-format off */
#define UPGRADED {"A upgrade", ""}, {"B upgrade", ""}, {"C upgrade", ""}
#define FORMED UPGRADED, {"A set b 1", ""}, {"B set c 1", ""}, {"A CLAIM first 0-4999", ""}
#define JOINED FORMED, {"B CLAIM 5000-9999", ""}, {"B JOIN A", ""}, {"A report B", ""}
#define GIVEN JOINED, {"A claim B 5000-9999", ""}, {"A freeze 1 5000-9999", ""}, \
    {"B piece A 1 5000-9999 2", ""}, {"A give 1 0", ""}
#define CLAIMED GIVEN, {"B take A 1 5000-9999 3", ""}, {"A done 1", ""}
#define WITH_C {"C JOIN A", ""}, {"A report C", ""}, {"B report C", ""}

static const struct shard_case upgraded[] = {UPGRADED, {0}}, formed[] = {FORMED, {0}},
                               joined[] = {JOINED, {0}}, given[] = {GIVEN, {0}},
                               claimed[] = {CLAIMED, {0}}, three[] = {CLAIMED, WITH_C, {0}};

Test(claim_entries, need_their_feature_level) {
    RUN(NULL, {"A CLAIM first 0-9", "-ERR syntax error"}, {"A found", ""},
        {"A OPEN 0-9", "-ERR syntax error"}, {"A VACATE B", "-ERR syntax error"});
}

Test(claim_entries, a_claim_must_cover_all_keys) {
    RUN(upgraded, {"A set b 1", ""}, {"A set a 1", ""},
        {"A CLAIM first 0-4999", "-ERR this group has keys in slot 15495"},
        {"A CLAIM 3301-16383", "-ERR this group has keys in slot 3300"},
        {"A CLAIM first same", "-ERR this group has no claim yet"},
        {"A CLAIM 3300-3300 15495-15499", "joining claimed=6 keys=2 0-16383:?@0"},
        {"A problem", "problem=a??reason"},
        {"A CLAIM first same", "joined claimed=0 vacant=16378 keys=2 0-16383:A@1 problem="},
        {"A CLAIM first same", "-ERR this group is a shard already"},
        {"A raft set cluster-enabled 0", "alone keys=2"});
}

Test(claim_entries, only_discard_deletes_keys_outside_of_the_claim) {
    RUN(formed, {"B set a 1", ""}, {"B CLAIM 5000-16383", ""}, {"B discard", "unchanged"},
        {"B CLAIM first discard 5000-9999", "-ERR this group has keys in slot 15495"},
        {"B CLAIM discard 5000-9999", "keys=2"}, {"B JOIN A", "-ERR this group is still deleting"},
        {"B CLAIM 5000-16383", ""}, {"B discard", "unchanged"},
        {"B CLAIM discard 5000-9999", ""}, {"B discard", "keys=1"}, {"B JOIN A", "claimed=5000"},
        {"B CLAIM discard", "-ERR this group is a shard already"});
}

Test(claim_entries, turning_cluster_mode_off_ends_the_wait) {
    RUN(formed, {"B CLAIM 5000-9999", "joining"}, {"B found", "unchanged"},
        {"B raft set cluster-enabled 0", "alone keys=1"},
        {"B CLAIM 5000-9999", "-ERR this group has cluster support disabled"});
}

Test(claim_entries, the_directives_apply_only_before_the_settings) {
    RUN(upgraded, {"A CLAIM initial 0-9", "-ERR the bootstrap is over"},
        {"A raft set cluster-enabled 0", ""}, {"A set b 1", ""},
        {"A CLAIM initial 0-9", "joining claimed=10 keys=1"},
        {"A CLAIM initial 0-99", "claimed=10"},
        {"A CLAIM first same", "-ERR this group has keys in slot 3300"},
        {"B found", ""}, {"A JOIN B", "-ERR this group has keys in slot 3300"},
        {"C raft set cluster-enabled 0 raft-heartbeat-interval 50", ""},
        {"C CLAIM initial 0-9", "-ERR the bootstrap is over"});
}

/* The index comes from an imported dump. Each line also loads a snapshot of the waiting group. */
Test(claim_entries, a_group_with_an_index_waits_and_has_valid_snapshots) {
    RUN(upgraded, {"A raft set cluster-enabled 0", ""}, {"A ft.create i schema t tag", ""},
        {"A CLAIM initial 0-16383", "joining claimed=16384"},
        {"A CLAIM first same", "-ERR this group has a search index"},
        {"A ft.create j schema t tag", "-ERR search indexes are not available"},
        {"A ft.dropindex i", ""}, {"A CLAIM first same", "joined"});
}

Test(claim_entries, join_needs_all_claimed_slots_to_be_vacant) {
    RUN(formed, {"B CLAIM 4999-9999", "joining"},
        {"B JOIN A", "-ERR this group claims slot 4999, which is not vacant"},
        {"B CLAIM 5000-9999", ""},
        {"B JOIN A", "joined keys=1 claimed=5000 vacant=11384 0-16383:A@1"});
}

Test(claim_entries, take_keeps_the_keys) {
    RUN(given, {"B take A 1 5000-9999 3", "keys=1 claimed=0 vacant=6384 5000-9999:B@3"},
        {"A done 1", "job1=succeeded vacant=6384"}, {"B report A", "vacant=6384"},
        {"A claim B 5000-9999", "unchanged"});
}

Test(claim_entries, the_holder_grants_only_vacant_slots_once) {
    RUN(joined, {"A claim B 4999-9999", "unchanged"}, {"A claim C 5000-9999", "unchanged"},
        {"A claim A 5000-9999", "unchanged"}, {"B claim A 5000-9999", "unchanged"},
        {"A MIGRATE B 5000-5000", "-ERR Slots are not served"},
        {"C CLAIM 9999-12000", ""}, {"C JOIN A", ""}, {"A report C", ""},
        {"A claim B 5000-9999", "job1=waiting"}, {"A claim C 9999-12000", "unchanged"},
        {"A OPEN 9999-9999", "-ERR Slot 9999 is being claimed"},
        {"A CANCEL", ""}, {"A claim C 9999-12000", "job2=waiting"});
}

Test(claim_entries, a_shard_can_only_give_up_claimed_slots_without_keys) {
    RUN(joined, {"B CLAIM 5000-10000", "-ERR this group is a shard already"},
        {"B CLAIM", "-ERR this group has keys in slot 7365"}, {"B CLAIM 7000-7999", "claimed=1000"},
        {"B problem", "problem=a??reason"}, {"B flushall", ""}, {"B CLAIM", "claimed=0 problem="});
}

Test(claim_entries, open_ends_the_vacancy_in_any_order_of_reports) {
    RUN(claimed, {"A keep", ""}, {"A OPEN 9999-10000", "-ERR Slot 9999 is already busy"},
        {"B OPEN 10000-10000", "-ERR Slot 10000 is held by another shard"},
        {"A OPEN 10000-16000", "vacant=383 10000-16000:A@3"},
        {"B report A", "vacant=383"}, {"B stale A", "vacant=383 10000-16000:A@3"});
}

Test(claim_entries, an_older_shard_takes_vacant_slots_for_the_holders) {
    RUN(NULL, {"A upgrade", ""}, {"C upgrade", ""}, {"A CLAIM first 0-4999", ""},
        {"B JOIN A", "vacant=0 0-16383:A@1"}, {"C JOIN B", "vacant=0 0-16383:A@1"},
        {"C report A", "vacant=11384"}, {"C report B", "vacant=11384"},
        {"B upgrade", ""}, {"B report C", "vacant=11384"});
}

Test(claim_entries, vacate_keeps_the_slots_of_a_lost_shard_for_a_claim) {
    RUN(three, {"A VACATE B", "-ERR that shard is reachable"}, {"A health B 1", ""},
        {"A VACATE B", "B:lost>A vacant=6384"}, {"A VACATE B", "unchanged"},
        {"A inherit B", "5000-9999:A@4 vacant=11384"}, {"C report A", "vacant=11384"},
        {"C VACATE B", "-ERR that shard has been forgotten with FORCE already"});
}

Test(claim_entries, a_plain_heir_keeps_vacant_slots_vacant) {
    RUN(claimed, {"B health A 1", ""}, {"B FORGET A FORCE", ""},
        {"B inherit A", "0-4999:B@2 10000-16383:B@2 vacant=6384"});
}

Test(claim_entries, vacate_covers_what_the_lost_shard_had_to_inherit) {
    RUN(three, {"A health B 1", ""}, {"A FORGET B FORCE", ""}, {"C report A", ""},
        {"C health A 1", ""}, {"C VACATE A", ""}, {"C inherit B", "vacant=11384"});
}

Test(claim_entries, inheritance_never_deletes_unclaimed_keys) {
    RUN(given, {"B health A 1", ""}, {"B VACATE A", ""},
        {"B inherit A", "keys=1 claimed=0 vacant=11384"});
    RUN(joined, WITH_C, {"B health C 1", ""}, {"B FORGET C FORCE", ""},
        {"B inherit C", "keys=1 claimed=5000"});
}

Test(claim_entries, a_backup_brings_its_slots) {
    RUN(claimed, {"A restore", "joining claimed=5000 keys=1"}, {"B restore", ""},
        {"A CLAIM initial 0-16383", "claimed=5000"}, {"B CLAIM initial", "claimed=5000"},
        {"A CLAIM first same", "vacant=11384"}, {"B JOIN A", "joined claimed=5000 keys=1"});
    RUN(joined, {"B restore", "joining claimed=5000 keys=1"});
}

#define RESTORED(a, b) \
    {"A restore " a, ""}, {"B restore " b, ""}, {"A CLAIM initial", ""}, {"B CLAIM initial", ""}, \
    {"A CLAIM first same", ""}
#define OTHER_CUT "-ERR the first shard was restored from a backup, but this group has a file of"

Test(claim_entries, all_files_must_be_of_one_cut) {
    RUN(claimed, RESTORED("7", "7"), {"B JOIN A", "joined"}, {"C CLAIM 12000-12001", ""},
        {"C JOIN B", "-ERR the first shard was restored from a backup, but this group has no file"},
        {"C CLAIM", ""}, {"C JOIN B", "joined"});
    RUN(claimed, RESTORED("7", ""), {"B JOIN A", OTHER_CUT});
    RUN(claimed, RESTORED("", "7"), {"B JOIN A", OTHER_CUT});
    RUN(claimed, RESTORED("7", "8"), {"B JOIN A", OTHER_CUT}, {"B CLAIM force same", "keys=1"},
        {"B JOIN A", "joined claimed=5000"});
}

Test(claim_entries, the_first_shard_needs_its_file_too) {
    RUN(claimed, {"B restore 7", ""}, {"B CLAIM initial", ""}, {"C CLAIM first 0-4999", ""},
        {"B JOIN C", "-ERR this group was restored from a backup, but the first shard was not"},
        {"B CLAIM force same", "keys=1"}, {"B JOIN C", "joined claimed=5000"});
}

Test(claim_entries, slots_that_were_vacated_later_accept_any_file) {
    RUN(claimed, RESTORED("7", "8"), {"C CLAIM force 5000-9999", ""}, {"C JOIN A", ""},
        {"A report C", ""}, {"A claim C 5000-9999", ""}, {"A freeze 1 5000-9999", ""},
        {"A give 1 0", ""}, {"A health C 1", ""}, {"A VACATE C", ""}, {"A inherit C", ""},
        {"B JOIN A", "joined claimed=5000"});
}
/* clang-format on */
