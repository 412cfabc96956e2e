/* test_whole_database_entries.c: the databases above 0 in the apply of shard entries.
 * shard_script.h explains the lines. The key b hashes to slot 3300, and {06S} to slot 0. */
#include <criterion/criterion.h>

#include "tests/unit/shards/shard_script.h"

#define RUN(before, ...) shard_script_run((before), (const struct shard_case[]){__VA_ARGS__, {0}})

#define PINNED "-ERR slot 0 can't move while a database above 0 has keys"
#define UNCLAIMED "-ERR this group has keys in a database above 0"

/* clang-format off */
#define UPGRADED {"A upgrade", ""}, {"B upgrade", ""}, {"C upgrade", ""}
#define MET UPGRADED, {"A set {06S} 1", ""}, {"A found", ""}, {"B JOIN A", ""}, {"A report B", ""}
#define FROZEN MET, {"A MIGRATE B 0-9", ""}, {"A freeze 1 0-9", "step=1:frozen"}

static const struct shard_case upgraded[] = {UPGRADED, {0}}, met[] = {MET, {0}},
                               frozen[] = {FROZEN, {0}};

Test(whole_database_entries, the_mode_keeps_them_only_on_request) {
    RUN(NULL, {"A raft set cluster-enabled 0", ""}, {"A db1 set b 1", ""},
        {"A raft set cluster-enabled 2", "-ERR cluster-enabled must be between 0 and 1"},
        {"A upgrade", ""},
        {"A raft set cluster-enabled 1", "-ERR cluster-enabled can't be turned on: database 1"},
        {"A raft set cluster-enabled 3", "-ERR cluster-enabled must be between 0 and 1"},
        {"A raft set cluster-enabled 2", "db1=1"}, {"A raft set cluster-enabled 1", "db1=1"},
        {"A found", "0-16383:A@1 db1=1"}, {"A raft set cluster-enabled 0", "alone db1=1"},
        {"A db1 raft feed create feed match * maxlen 9", ""},
        {"A raft set cluster-enabled 2", "-ERR cluster-enabled can't be turned on: database 1"});
}

Test(whole_database_entries, slot_0_stays_while_they_have_keys) {
    RUN(met, {"A db1 set b 1", ""}, {"A MIGRATE B 0-9", PINNED}, {"A MIGRATE B 1-9,0-0", PINNED},
        {"A MIGRATE B 1-9999", "job1=waiting"}, {"A freeze 1 1-9999", "step=1:frozen"},
        {"A db1 set b 2", "changes=0"}, {"A db1 flushdb", "changes=0"}, {"A db1 set b 3", ""},
        {"A set b 1", "changes=1"}, {"A give 1 1", "1-9999:B@3 keys=1 db1=1"});
}

Test(whole_database_entries, a_job_fails_if_they_get_keys_before_the_freeze) {
    RUN(met, {"A MIGRATE B 0-9", ""}, {"A db1 set b 1", ""},
        {"A freeze 1 0-9", "job1=failed step=0:none"});
}

Test(whole_database_entries, a_job_fails_if_they_get_keys_before_the_give) {
    RUN(frozen, {"A db1 set b 1", "changes=1"},
        {"A give 1 1", "job1=failed step=1:none 0-16383:A@1 keys=1 db1=1"});
}

Test(whole_database_entries, any_write_voids_the_copy_of_slot_0) {
    RUN(frozen, {"A db1 set b 1", ""}, {"A db1 del b", "changes=2"},
        {"A give 1 0", "job1=running aborted=1"}, {"A freeze 1 0-9", ""},
        {"A give 2 0", "0-9:B@3 keys=0"});
}

/* As after a recovery in which the shard has forgotten that it gave slot 0 away. */
Test(whole_database_entries, stale_keys_do_not_return_with_slot_0) {
    RUN(frozen, {"B db1 set b 1", ""}, {"B piece A 1 0-9 1", ""}, {"B piece A 1 0-9 2", ""},
        {"A give 1 0", ""}, {"B take A 1 0-9 3", "0-9:B@3 keys=1 db1=0"});
}

Test(whole_database_entries, only_a_group_that_claims_slot_0_may_bring_them) {
    RUN(upgraded, {"A CLAIM first 5000-9999", ""}, {"B db1 set b 1", ""},
        {"B JOIN A", "-ERR this group has keys"}, {"B CLAIM 1-4999", UNCLAIMED},
        {"B CLAIM 0-4999", ""}, {"B JOIN A", "db1=1"}, {"B CLAIM 1-4999", UNCLAIMED},
        {"A report B", ""}, {"A claim B 0-4999", ""}, {"A freeze 1 0-4999", ""},
        {"B piece A 1 0-4999 2", ""}, {"A give 1 0", ""}, {"B take A 1 0-4999 3", "0-4999:B@3 db1=1"},
        {"C db1 set b 1", ""}, {"C db1 set c 1", ""}, {"C CLAIM discard 10000-16383", "db1=2"},
        {"C discard", "db1=0"}, {"C JOIN A", "joined"});
}

Test(whole_database_entries, the_backup_of_the_home_restores_them) {
    RUN(met, {"A db1 set b 1", ""}, {"A restore", "joining claimed=16384 db1=1"},
        {"A CLAIM initial", ""}, {"A CLAIM first same", "joined 0-16383:A@1 keys=1 db1=1"});
}
/* clang-format on */
