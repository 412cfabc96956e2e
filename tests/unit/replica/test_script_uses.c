/* test_script_uses.c: a script that only reads stays in the cache without running in the log. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/scripts/scripts.h"
#include "tests/unit/fixtures/replica_box.h"

#define SHA "7f923f79fe76194c868d7e1d0820de36700eb649" /* of "return 2" */
#define READ "EVALSHA_RO " SHA " 0\r\n"

enum { MS = 1000, SECOND = 1000 * MS, NODES = 3 };

static struct replica_box box;
static struct box_client *clients[NODES + 1];
static uint32_t leader, follower, additions;

static void exchange(uint32_t node, const char *request, const char *expected) {
    box_client_send(&box, clients[node], request);
    cr_expect(box_client_expect(&box, clients[node], expected), "node %u: %s", node, request);
    replica_box_run(&box, 100 * MS);
}

static void add_scripts(uint32_t count) {
    struct buffer requests = {0}, replies = {0};
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_format(&requests, "EVAL \"return 1 -- %u\" 0\r\n", additions++);
        buffer_append_format(&replies, ":1\r\n");
    }
    buffer_append_byte(&requests, 0);
    buffer_append_byte(&replies, 0);
    exchange(leader, requests.data, replies.data);
    buffer_clear(&requests);
    buffer_clear(&replies);
}

static void read_locally(struct replica_config *config) {
    config->read_mode = REPLICA_READ_LOCAL;
}

/* The script is the oldest one, has only read so far, and is aging. */
static void begin(void (*configure)(struct replica_config *config)) {
    replica_box_init(&box, NODES);
    box.segment_size = 64 << 10;
    box.configure = configure;
    leader = replica_box_start(&box);
    follower = leader % NODES + 1;
    for (uint32_t node = 1; node <= NODES; node++)
        clients[node] = replica_box_client(&box, node);
    for (uint32_t i = 0; i < HABIT_READS; i++)
        exchange(leader, "EVAL \"return 2\" 0\r\n", ":2\r\n");
    add_scripts(SCRIPTS_AGING_ADDITIONS);
}

static void end(void) {
    for (uint32_t node = 1; node <= NODES; node++)
        if (clients[node] != NULL) box_client_close(&box, clients[node]);
    replica_box_clear(&box);
}

TestSuite(script_uses, .fini = end);

static const struct replica_statistics *statistics(void) {
    return replica_statistics(box.replicas[leader]);
}

static void expect_newest(bool is_newest) {
    for (uint32_t node = 1; node <= NODES; node++) {
        const struct storages *storages = replica_storages(box.replicas[node]);
        cr_expect_eq(storages_scripts(storages)->newest ==
                         storages_find_script(storages, BYTES(SHA)),
                     is_newest, "node %u", node);
    }
}

Test(script_uses, only_the_name_is_logged) {
    static const char *const reads[] = {READ, "EVALSHA " SHA " 0\r\n", "EVAL \"return 2\" 0\r\n",
                                        "EVAL_RO \"return 2\" 0\r\n"};
    begin(NULL);
    for (uint32_t i = 0; i < 2 * COUNT_OF(reads); i++) {
        uint64_t commands = statistics()->commands_applied;
        expect_newest(false);
        exchange(i % 2 == 0 ? leader : follower, reads[i / 2], ":2\r\n");
        expect_newest(true);
        for (uint32_t node = 1; node <= NODES; node++)
            exchange(node, reads[i / 2], ":2\r\n");
        cr_expect_eq(statistics()->commands_applied, commands, "%s", reads[i / 2]);
        cr_expect_eq(statistics()->script_uses_proposed, i + 1);
        add_scripts(SCRIPTS_AGING_ADDITIONS);
    }
}

Test(script_uses, all_nodes_together_cause_one_entry_which_is_replayed) {
    begin(NULL);
    for (uint32_t node = 1; node <= NODES; node++)
        box_client_send(&box, clients[node], READ READ);
    replica_box_run(&box, SECOND);
    cr_expect_eq(statistics()->script_uses_proposed, 1);
    box_client_close(&box, clients[follower]);
    clients[follower] = NULL;
    replica_box_kill(&box, follower);
    replica_box_boot(&box, follower);
    cr_assert(replica_box_settle(&box));
    expect_newest(true);
}

static void set_capacity(uint64_t bytes) {
    struct simulated_disk_config disk = {
        .capacity_bytes = bytes, .delay_min_us = 100, .delay_max_us = 400};
    for (uint32_t node = 1; node <= NODES; node++)
        simulated_disk_configure(box.disks[node], &disk);
}

Test(script_uses, full_disks_put_off_the_entry_but_not_the_read) {
    begin(NULL);
    set_capacity(1);
    struct box_client *filler = replica_box_client(&box, leader);
    char request[1024];
    (void)snprintf(request, sizeof(request), "SET k %0900d\r\n", 0);
    while (replica_write_refusal(box.replicas[replica_box_leader(&box)]) == NULL) {
        box_client_send(&box, filler, request);
        replica_box_run(&box, 10 * MS);
    }
    box_client_close(&box, filler);
    exchange(follower, READ, ":2\r\n");
    exchange(leader, "EVALSHA " SHA " 0\r\n", ":2\r\n");
    expect_newest(false);
    set_capacity(0);
    replica_box_run(&box, 10 * SECOND);
    expect_newest(true);
}

Test(script_uses, a_node_without_a_leader_reports_later) {
    begin(read_locally);
    box.cut[follower] = true;
    replica_box_run(&box, 5 * SECOND);
    exchange(follower, READ, ":2\r\n");
    expect_newest(false);
    box.cut[follower] = false;
    replica_box_run(&box, SECOND);
    expect_newest(true);
}

Test(script_uses, a_run_in_the_log_makes_the_entry_needless) {
    begin(NULL);
    struct storages *storages = replica_storages(box.replicas[leader]);
    const struct script *script = storages_find_script(storages, BYTES(SHA));
    storages_note_script_read(storages, script);
    cr_expect(storages_scripts(storages)->has_unlogged_uses);
    storages_touch_script(storages, script);
    replica_box_run(&box, SECOND);
    cr_expect_eq(statistics()->script_uses_proposed, 0);
}

Test(script_uses, an_entry_may_name_any_script) {
    begin(NULL);
    exchange(leader, "SCRIPT LOAD return(7)\r\n",
             "$40\r\nbc70ae583496ef68242126e5f723b4224435af02\r\n");
    (void)replica_propose(box.replicas[leader], REPLICA_ENTRY_SCRIPT_USES,
                          BYTES(SHA SHA "bc70ae583496ef68242126e5f723b4224435af02"
                                        "ffffffffffffffffffffffffffffffffffffffff"
                                        "7f92"));
    replica_box_run(&box, SECOND);
    expect_newest(true);
}
