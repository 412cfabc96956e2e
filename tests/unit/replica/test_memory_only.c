/* A single replica whose journal stores nothing (raft-log no). */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/node_internal.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND = 1000 * 1000 };

static struct replica_box box;
static struct replica_config booted;

static void configure(struct replica_config *config) {
    config->is_memory_only = true;
    config->snapshot.log_min = 1;
    booted = *config;
}

static void configure_unfounded(struct replica_config *config) {
    configure(config);
    config->is_unfounded = true;
}

static struct replica *boot(void (*how)(struct replica_config *config)) {
    replica_box_init(&box, 1);
    box.configure = how;
    replica_box_boot_all(&box);
    return box.replicas[1];
}

static void expect_reply(const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, 1);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "%s", request);
    box_client_close(&box, client);
}

static void clear(void) {
    replica_box_clear(&box);
}

TestSuite(memory_only, .fini = clear);

Test(memory_only, applies_writes_without_a_log_or_a_snapshot) {
    struct replica *replica = boot(configure);
    cr_assert(replica_box_settle(&box));
    expect_reply("SET a 1\r\nINCR a\r\n", "+OK\r\n:2\r\n");
    replica_box_run(&box, SECOND);
    journal_check(replica_journal(replica));
    cr_expect_eq(journal_finished(replica_journal(replica)), 0);
    cr_expect_eq(replica_synced_index(replica), 0, "nothing is durable");
    cr_expect(replica_sync_through(replica, replica_applied_index(replica)), "no sync is awaited");
    cr_expect_eq(replica_snapshot_status(replica).log_bytes, 0);
    cr_expect_not(replica_snapshot_is_due(replica));

    replica_snapshot_ask(replica);
    expect_reply("INCR a\r\n", ":3\r\n");
    cr_expect(replica_snapshot_is_due(replica), "the driver may read the state on request");
    replica_stop(replica, replica_box_moment(&box, 1));
    cr_expect(replica_is_stopped(replica));
}

Test(memory_only, begins_empty_after_a_restart) {
    boot(configure);
    cr_assert(replica_box_settle(&box));
    expect_reply("SET a 1\r\n", "+OK\r\n");
    replica_box_kill(&box, 1);
    replica_box_boot(&box, 1);
    cr_assert(replica_box_settle(&box));
    expect_reply("EXISTS a\r\n", ":0\r\n");
}

Test(memory_only, refuses_writes_after_a_failed_save) {
    struct replica *replica = boot(configure);
    cr_assert(replica_box_settle(&box));
    char refusal[200];
    snprintf(refusal, sizeof(refusal), "-%s\r\n", restriction_write_refusal(RESTRICT_UNSAVED));
    replica_restrict(replica, RESTRICT_UNSAVED, true);
    expect_reply("SET a 1\r\n", refusal);
    expect_reply("EVAL \"return redis.pcall('SET', 'a', 1)\" 0\r\n", refusal);
    expect_reply("EVAL \"return redis.call('EXISTS', 'a')\" 0\r\n", ":0\r\n");
}

Test(memory_only, takes_over_an_imported_state) {
    struct replica *replica = boot(configure_unfounded);
    expect_reply("GET a\r\n", "-LOADING Hamok is loading the dataset in memory\r\n");
    booted.initial_state = storages_create(1);
    replica_found(replica, &booted);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_storages(replica), booted.initial_state);
    expect_reply("INCR a\r\n", ":1\r\n");
}
