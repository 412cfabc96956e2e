/* Two data nodes and a witness, as whole replicas (docs/internals/consensus.md#witnesses). */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/session/witness_checks.h"
#include "src/replica/witness/witness_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND_US = 1000 * 1000, WITNESS = 3, LOG_MIN = 16 << 10, SCRUB_US = 60 * SECOND_US };

static struct replica_box box;
static uint32_t witnesses;
static struct apply_marker markers[BOX_NODES_MAX + 1];
static bool has_booted[BOX_NODES_MAX + 1];
static uint32_t leader, follower;

static void configure(struct replica_config *config) {
    uint32_t id = config->raft.id;
    config->is_witness = (witnesses & 1u << id) != 0;
    config->apply_marker = &markers[id];
    config->has_log = has_booted[id];
    config->scrub_interval_us = SCRUB_US;
    config->snapshot.log_min = LOG_MIN;
    has_booted[id] = true;
}

static void find_roles(void) {
    leader = replica_box_leader(&box);
    cr_assert(leader == 1 || leader == 2, "leader %u", leader);
    follower = 3 - leader;
}

static void init(void) {
    witnesses = 1u << WITNESS;
    for (uint32_t node = 1; node <= BOX_NODES_MAX; node++)
        apply_marker_reset(&markers[node], true);
    replica_box_init(&box, 3);
    box.configure = configure;
    box.segment_size = 16 << 10;
    box.part_size = 1024;
}

static void begin(void) {
    init();
    replica_box_start(&box);
    find_roles();
}

static void end(void) {
    replica_box_clear(&box);
}

/* Lets time pass, and writes the snapshots that are due, as a driver does. */
static void run(uint64_t us) {
    for (uint64_t end_us = box.now_us + us; box.now_us < end_us;) {
        replica_box_run(&box, 10 * 1000);
        for (uint32_t node = 1; node <= box.count; node++) {
            char name[DISK_NAME_SIZE];
            if (box.replicas[node] != NULL && replica_snapshot_is_due(box.replicas[node]))
                replica_box_write_snapshot(&box, node, name, ERROR_NONE);
        }
    }
}

static void expect_reply(uint32_t node, const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "node %u: %s", node, request);
    box_client_close(&box, client);
}

/* Each write takes about 1 KB of the log and sets another key. */
static void write_keys(uint32_t node, uint32_t count) {
    static uint32_t written;
    for (uint32_t i = 0; i < count; i++) {
        char request[1100];
        snprintf(request, sizeof(request), "SET key%u %01000u\r\n", written++, i);
        expect_reply(node, request, "+OK\r\n");
        run(1);
    }
}

static void restart(uint32_t node, bool as_witness) {
    if (box.replicas[node] != NULL) replica_box_kill(&box, node);
    witnesses = (witnesses & ~(1u << node)) | (as_witness ? 1u << node : 0);
    replica_box_boot(&box, node);
}

static struct replica_snapshot_status snapshot_of(uint32_t node) {
    return replica_snapshot_status(box.replicas[node]);
}

/* In its own view. */
static bool is_voter(uint32_t node) {
    const struct members *members = replica_members(box.replicas[node]);
    return members != NULL &&
           ((members_voters(members) | members_next_voters(members)) >> node & 1);
}

static void fetch_now(void) {
    uint64_t made = snapshot_of(WITNESS).made;
    replica_snapshot_ask(box.replicas[WITNESS]);
    run(2 * SECOND_US);
    cr_assert_gt(snapshot_of(WITNESS).made, made); /* An earlier fetch may have finished first. */
    cr_assert_eq(snapshot_of(WITNESS).position.index, replica_applied_index(box.replicas[WITNESS]));
}

/* The box has no CONFIG SET. */
static struct storages_settings *settings_of(uint32_t node) {
    return (struct storages_settings *)storages_settings(replica_storages(box.replicas[node]));
}

static void expect_trouble(uint32_t node, const char *part) {
    const char *trouble = replica_trouble(box.replicas[node]);
    cr_expect(trouble != NULL && strstr(trouble, part) != NULL, "node %u: %s", node,
              trouble == NULL ? "no trouble" : trouble);
}

/* --- the log and its compaction --------------------------------------------------------------- */

Test(witness, commits_writes_but_has_no_data, .init = begin, .fini = end) {
    replica_box_kill(&box, follower);
    write_keys(leader, 3);
    run(SECOND_US);
    struct replica *witness = box.replicas[WITNESS];
    cr_expect_eq(replica_applied_index(witness), replica_applied_index(box.replicas[leader]));
    cr_expect_eq(storages_db_size(replica_storages(witness), 0), 0);
    cr_expect_not(replica_serves(witness));
    cr_expect_eq(replica_data_leader(witness), leader);
    expect_reply(WITNESS, "GET key0\r\n",
                 "-CLUSTERDOWN this node is a witness and has no data: not executed\r\n");
}

Test(witness, compacts_its_log_with_a_followers_snapshot, .init = begin, .fini = end) {
    write_keys(leader, 120);
    run(SECOND_US);
    struct replica *witness = box.replicas[WITNESS];
    cr_expect_gt(raft_base_index(replica_raft(witness)), 40);
    cr_expect_eq(replica_statistics(witness)->snapshots_installed, 0);
    cr_expect_eq(replica_catch_up_status(box.replicas[leader], WITNESS).phase, CATCH_UP_NONE);
    uint64_t from_leader = replica_statistics(box.replicas[leader])->snapshot_parts_sent;
    write_keys(leader, 1);
    fetch_now();
    cr_expect_eq(snapshot_of(WITNESS).position.index, replica_applied_index(witness));
    cr_expect_eq(replica_statistics(box.replicas[leader])->snapshot_parts_sent, from_leader);
    cr_expect_not(snapshot_of(follower).is_sending, "its next snapshot is not postponed");
}

Test(witness, fetches_after_four_snapshots_of_a_data_node, .init = begin, .fini = end) {
    for (uint32_t round = 1; round <= 4; round++) {
        cr_expect_eq(snapshot_of(WITNESS).position.index, 0, "round %u", round);
        expect_reply(leader, "SET small 1\r\n", "+OK\r\n");
        cr_assert(replica_box_snapshot(&box, leader));
        run(SECOND_US);
    }
    cr_expect_eq(snapshot_of(WITNESS).position.index, snapshot_of(leader).position.index);
}

static void send_one_entry_at_a_time(struct replica_config *config) {
    configure(config);
    config->raft.append_bytes_max = 200;
    config->raft.inflight_max = 1;
}

/* Fetches would take the disk and the link that it needs to catch up. */
Test(witness, compacts_only_after_its_promotion, .fini = end) {
    enum { NEW = 4 };
    init();
    box.configure = send_one_entry_at_a_time;
    replica_box_start(&box);
    find_roles();
    char request[1100];
    snprintf(request, sizeof(request), "SET key %01000u\r\n", 0);
    for (uint32_t i = 0; i < 120; i++) /* No node writes a snapshot meanwhile. */
        expect_reply(leader, request, "+OK\r\n");
    struct replica_change change = {.kind = REPLICA_ADD, .member = replica_box_member(&box, NEW)};
    cr_assert_eq(replica_box_change(&box, leader, &change).state, REPLICA_CHANGE_DONE);
    witnesses |= 1u << NEW;
    replica_box_join(&box, NEW, leader);
    const struct replica *joining = box.replicas[NEW];
    bool had_long_log = false;
    for (uint32_t step = 0; !is_voter(NEW); step++) {
        cr_assert_lt(step, 100000);
        cr_assert_eq(joining->witness->fetch.wanted_index, 0, "at index %llu",
                     (unsigned long long)joining->applied_index);
        had_long_log |= joining->raft != NULL && snapshots_log_is_long(joining);
        replica_box_run(&box, 100);
    }
    cr_expect(had_long_log);
    run(2 * SECOND_US);
    cr_expect_gt(snapshot_of(NEW).position.index, 0);
}

static struct replica_packet *held_requests[SEND_ASKS_MAX];
static uint32_t held_count;

static bool hold_part_request(uint32_t from, struct replica_packet *packet) {
    if (from != WITNESS || packet->head.data[0] != PACKET_SNAPSHOT_ASK) return false;
    cr_assert_lt(held_count, COUNT_OF(held_requests));
    held_requests[held_count++] = packet;
    return true;
}

static void deliver_part_requests(void) {
    for (uint32_t i = 0; i < held_count; i++)
        replica_box_deliver(&box, WITNESS, held_requests[i]);
    held_count = 0;
    replica_box_run(&box, 10 * 1000);
}

static uint64_t kept_bytes(void) {
    return replica_sender_kept_bytes(box.replicas[1]) + replica_sender_kept_bytes(box.replicas[2]);
}

/* Both data nodes save in each round trip of the witness. */
static void save_during_fetch(void) {
    deliver_part_requests();
    expect_reply(leader, "INCR saves\r\nDEL saves\r\n", ":1\r\n:1\r\n");
    cr_assert(replica_box_snapshot(&box, 1));
    cr_assert(replica_box_snapshot(&box, 2));
}

static void begin_slow_fetch(void) {
    init();
    box.part_size = 64;
    replica_box_start(&box);
    find_roles();
    write_keys(leader, 10);
    box.delays = hold_part_request;
    replica_snapshot_ask(box.replicas[WITNESS]);
}

Test(witness, completes_a_fetch_between_frequent_saves, .init = begin_slow_fetch, .fini = end) {
    for (uint32_t round = 0; round < 100 && snapshot_of(WITNESS).made == 0; round++)
        save_during_fetch();
    cr_expect_gt(snapshot_of(WITNESS).made, 0);
    cr_expect_eq(box.replicas[follower]->catch_ups->retained_index, UINT64_MAX);
    box.delays = NULL;
    deliver_part_requests();
    run(5 * SECOND_US);
    cr_expect_eq(kept_bytes(), 0);
}

Test(witness, no_file_stays_for_a_fetch_that_has_stopped, .init = begin_slow_fetch, .fini = end) {
    for (uint32_t round = 0; round < 100 && kept_bytes() == 0; round++)
        save_during_fetch();
    cr_expect_gt(kept_bytes(), 0);
    cr_expect(replica_is_compacting_by_fetch(box.replicas[WITNESS]));
    cr_expect_not(replica_is_compacting_by_fetch(box.replicas[follower]));
    replica_box_kill(&box, WITNESS);
    deliver_part_requests();
    run(31 * SECOND_US);
    cr_expect_eq(kept_bytes(), 0);
}

Test(witness, a_request_for_a_snapshot_fails_without_a_data_node, .init = begin, .fini = end) {
    replica_box_kill(&box, 1);
    replica_box_kill(&box, 2);
    replica_snapshot_ask(box.replicas[WITNESS]);
    run(10 * SECOND_US);
    cr_expect_eq(snapshot_of(WITNESS).failed, 1);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).source, 0);
}

static void compact_only_for_space(struct replica_config *config) {
    configure(config);
    config->snapshot.log_min = UINT32_MAX;
    config->raft.election_us = SECOND_US;
}

Test(witness, soon_retries_a_fetch_for_which_writes_wait, .fini = end) {
    struct simulated_disk_config disk = {.volume_bytes = 1 << 20, .rename_is_full = true};
    init();
    box.configure = compact_only_for_space;
    simulated_disk_configure(box.disks[WITNESS], &disk);
    replica_box_start(&box);
    find_roles();
    char request[4100];
    snprintf(request, sizeof(request), "SET key %04000u\r\n", 0);
    for (uint32_t i = 0; i < 256 && !box.replicas[WITNESS]->disk_space.needs_compaction; i++)
        expect_reply(leader, request, "+OK\r\n");
    for (uint32_t step = 0; step < 200 && snapshot_of(WITNESS).failed == 0; step++)
        run(1);
    cr_assert_eq(snapshot_of(WITNESS).failed, 1);
    run(1);
    cr_assert_eq(box.replicas[leader]->disk_space.rate, 0);

    disk.rename_is_full = false;
    simulated_disk_configure(box.disks[WITNESS], &disk);
    run(SECOND_US);
    cr_expect_eq(snapshot_of(WITNESS).made, 1);
    cr_expect_eq(box.replicas[leader]->disk_space.rate, DISK_UNLIMITED);
}

Test(witness, supplies_a_data_node_that_is_behind_its_log, .init = begin, .fini = end) {
    uint64_t behind = replica_applied_index(box.replicas[follower]);
    replica_box_kill(&box, follower);
    write_keys(leader, 100);
    cr_assert_gt(raft_base_index(replica_raft(box.replicas[WITNESS])), behind);
    replica_box_kill(&box, leader);
    restart(WITNESS, true);
    replica_box_boot(&box, follower);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_box_leader(&box), follower);
    expect_reply(follower, "DBSIZE\r\n", ":100\r\n");
}

Test(witness, installs_a_snapshot_without_loading_it, .init = begin, .fini = end) {
    replica_box_kill(&box, WITNESS);
    write_keys(leader, 100);
    replica_box_boot(&box, WITNESS);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_statistics(box.replicas[WITNESS])->snapshots_installed, 1);
    cr_expect_eq(storages_db_size(replica_storages(box.replicas[WITNESS]), 0), 0);
    cr_expect_eq(storages_level(replica_storages(box.replicas[WITNESS])), LEVEL_NEWEST);
    restart(WITNESS, false);
    cr_assert(replica_box_settle(&box));
    expect_reply(WITNESS, "DBSIZE\r\n", ":100\r\n");
    run(SECOND_US);
    cr_expect_eq(replica_witnesses(box.replicas[leader]), 0);
}

/* --- corruption ------------------------------------------------------------------------------- */

Test(witness, replaces_a_snapshot_that_its_scrub_finds_corrupt, .init = begin, .fini = end) {
    write_keys(leader, 5);
    fetch_now();
    run(SCRUB_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrubs, 1);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrub_errors, 0);
    simulated_disk_flip(box.disks[WITNESS], SNAPSHOT_NAME, snapshot_of(WITNESS).size - 20, 1);
    run(SCRUB_US + SECOND_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrub_errors, 1);
    restart(WITNESS, false);
    cr_assert(replica_box_settle(&box));
    struct replica_repair repair;
    replica_get_repair(box.replicas[WITNESS], &repair);
    cr_expect_str_empty(repair.damage);
}

/* Returns with the scrub's first read of the snapshot open. */
static const struct witness_scrub *begin_scrub(void) {
    const struct witness_scrub *scrub = box.replicas[WITNESS]->scrub;
    write_keys(leader, 5);
    fetch_now();
    replica_box_run(&box, scrub->due_us - box.now_us);
    cr_assert(scrub->phase == SCRUB_SNAPSHOT && scrub->is_reading);
    return scrub;
}

static void expect_scrub_to_replace_snapshot(const struct witness_scrub *scrub) {
    uint64_t made = snapshot_of(WITNESS).made;
    for (int i = 0; i < 1000 && scrub->phase == SCRUB_SNAPSHOT; i++)
        replica_box_run(&box, 1);
    simulated_disk_configure(box.disks[WITNESS], &(struct simulated_disk_config){0});
    run(3 * SECOND_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrub_errors, 1);
    cr_expect_eq(snapshot_of(WITNESS).made, made + 1);
    run(SCRUB_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrubs, 2);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrub_errors, 1);
}

Test(witness, replaces_a_snapshot_that_its_scrub_cannot_read, .init = begin, .fini = end) {
    const struct witness_scrub *scrub = begin_scrub();
    simulated_disk_configure(box.disks[WITNESS],
                             &(struct simulated_disk_config){.delay_min_us = 100,
                                                             .delay_max_us = 400,
                                                             .read_errors_per_mille = 1000});
    expect_scrub_to_replace_snapshot(scrub);
}

Test(witness, replaces_a_snapshot_that_its_scrub_finds_truncated, .init = begin, .fini = end) {
    const struct witness_scrub *scrub = begin_scrub();
    simulated_disk_truncate(box.disks[WITNESS], SNAPSHOT_NAME, 10);
    expect_scrub_to_replace_snapshot(scrub);
}

Test(witness, its_scrub_ends_when_it_stops_participating, .init = begin, .fini = end) {
    const struct witness_scrub *scrub = begin_scrub();
    replica_fail(box.replicas[WITNESS], "a test");
    run(SECOND_US);
    cr_expect(!scrub->is_reading && scrub->next == 0);
}

Test(witness, rejects_a_snapshot_of_another_cluster, .init = begin, .fini = end) {
    write_keys(leader, 5);
    box.replicas[WITNESS]->config.cluster[0] ^= 1;
    replica_snapshot_ask(box.replicas[WITNESS]);
    run(SECOND_US);
    cr_expect_str_eq(snapshot_of(WITNESS).receive_problem, "it belongs to another cluster");
    cr_expect_eq(snapshot_of(WITNESS).position.index, 0);
}

Test(witness, replaces_a_log_that_its_scrub_finds_corrupt, .init = begin, .fini = end) {
    write_keys(leader, 10);
    const struct disk_file *files;
    uint32_t count = simulated_disk_list(box.disks[WITNESS], &files);
    for (uint32_t i = 0; i < count; i++)
        if (files[i].size == box.segment_size)
            simulated_disk_flip(box.disks[WITNESS], files[i].name, 9000, 1);
    run(SCRUB_US + SECOND_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).scrub_errors, 1);
    cr_expect_eq(snapshot_of(WITNESS).position.index, replica_applied_index(box.replicas[leader]));
}

Test(witness, finds_a_corrupt_snapshot_at_start_up, .init = begin, .fini = end) {
    write_keys(leader, 60);
    fetch_now();
    simulated_disk_flip(box.disks[WITNESS], SNAPSHOT_NAME, snapshot_of(WITNESS).size - 20, 1);
    restart(WITNESS, true);
    run(5 * SECOND_US);
    struct replica_repair repair;
    replica_get_repair(box.replicas[WITNESS], &repair);
    cr_expect(strstr(repair.damage, "checksum") != NULL, "%s", repair.damage);
    cr_expect_not(repair.is_damaged);
    cr_expect(replica_witness_status(box.replicas[WITNESS]).participates);
}

Test(witness, two_data_nodes_that_differ_stop_and_it_keeps_its_files, .init = begin, .fini = end) {
    settings_of(follower)->raft_election_timeout = 401;
    (void)replica_operate(box.replicas[leader], &(struct replica_operation){REPLICA_VERIFY});
    run(SECOND_US);
    expect_trouble(1, "no majority agrees");
    expect_trouble(2, "no majority agrees");
    cr_assert_gt(replica_witness_status(box.replicas[WITNESS]).disagreement_index, 0);

    replica_box_kill(&box, follower);
    restart(leader, false);
    cr_assert(replica_box_settle(&box));
    write_keys(leader, 40);
    cr_expect_eq(snapshot_of(WITNESS).position.index, 0);
    restart(follower, false);
    run(3 * SECOND_US);
    (void)replica_operate(box.replicas[leader], &(struct replica_operation){REPLICA_VERIFY});
    run(3 * SECOND_US);
    cr_expect_eq(replica_witness_status(box.replicas[WITNESS]).disagreement_index, 0);
    cr_expect_gt(snapshot_of(WITNESS).position.index, 0);
}

/* --- time, settings and roles ----------------------------------------------------------------- */

Test(witness, stays_unfit_to_lead_whatever_its_driver_reports, .init = begin, .fini = end) {
    replica_set_unfit(box.replicas[WITNESS], 0, replica_box_moment(&box, WITNESS));
    replica_box_kill(&box, leader);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_box_leader(&box), follower);
    cr_expect(box.replicas[WITNESS]->disk_full->unfit_told & RAFT_UNFIT_WITNESS);
}

Test(witness, its_clock_does_not_become_log_time, .init = begin, .fini = end) {
    box.cut[follower] = true;
    expect_reply(leader, "SET lock 1 PX 60000\r\n", "+OK\r\n");
    replica_box_kill(&box, leader);
    box.ahead_ms[WITNESS] = 3600 * 1000;
    restart(WITNESS, true);
    restart(follower, false);
    box.cut[follower] = false;
    cr_assert(replica_box_settle(&box));
    expect_reply(follower, "EXISTS lock\r\n", ":1\r\n");
}

Test(witness, takes_its_timing_from_the_data_nodes, .init = begin, .fini = end) {
    for (uint32_t node = 1; node <= 2; node++)
        settings_of(node)->raft_election_timeout = 1500;
    run(SECOND_US);
    cr_expect_eq(replica_timing(box.replicas[WITNESS]).election_us, 1500 * 1000);
    restart(WITNESS, true);
    run(SECOND_US);
    cr_expect_eq(replica_timing(box.replicas[WITNESS]).election_us, 1500 * 1000);
}

Test(witness, is_known_from_the_log_while_it_is_down, .init = begin, .fini = end) {
    cr_assert(replica_box_snapshot(&box, follower));
    replica_box_kill(&box, WITNESS);
    restart(follower, false);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_witnesses(box.replicas[follower]), 1u << WITNESS);
}

Test(witness, ends_the_waits_that_it_had_as_a_data_node, .init = begin, .fini = end) {
    struct box_client *blocked = replica_box_client(&box, follower);
    box_client_send(&box, blocked, "BLPOP jobs 0\r\n");
    run(SECOND_US);
    replica_box_kill(&box, follower);
    box_client_close(&box, blocked);
    restart(follower, true);
    cr_assert(replica_box_settle(&box));
    expect_reply(leader, "RPUSH jobs a\r\nLLEN jobs\r\n", ":1\r\n:1\r\n");
}

Test(witness, the_last_data_node_stays, .init = begin, .fini = end) {
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = follower};
    cr_assert_eq(replica_box_change(&box, leader, &change).state, REPLICA_CHANGE_DONE);
    replica_box_kill(&box, follower);
    change.id = leader;
    struct replica_change_status status = replica_box_change(&box, leader, &change);
    cr_expect_eq(status.state, REPLICA_CHANGE_REFUSED);
    cr_expect_str_eq(status.reason, "no data node would be left among the voters");

    restart(leader, true);
    run(2 * SECOND_US);
    expect_trouble(leader, "no voter of the cluster is a data node");
    cr_expect(replica_role_is_rejected(box.replicas[leader]));
    restart(leader, false);
    cr_expect(replica_box_settle(&box));
}

/* The box reports no broken link, as after a power loss. */
Test(witness, does_not_stop_for_the_former_role_of_a_node, .init = begin, .fini = end) {
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = follower};
    cr_assert_eq(replica_box_change(&box, leader, &change).state, REPLICA_CHANGE_DONE);
    replica_box_kill(&box, follower);
    run(SECOND_US);
    restart(leader, true);
    run(SECOND_US * 3 / 10);
    replica_box_kill(&box, WITNESS);
    run(5 * SECOND_US);
    cr_assert_eq(replica_state(box.replicas[leader]), REPLICA_RUNNING);
    restart(WITNESS, false);
    cr_assert(replica_box_settle(&box));
    cr_expect_eq(replica_box_leader(&box), WITNESS);
}

Test(witness, learns_whether_the_cluster_restricts_its_clients, .init = begin, .fini = end) {
    run(SECOND_US);
    cr_expect_eq(replica_cluster_access(box.replicas[WITNESS]), CLUSTER_ACCESS_OPEN);
    expect_reply(leader, "RAFT USER default allchannels -flushall\r\n", "+OK\r\n");
    run(2 * SECOND_US);
    cr_expect_eq(replica_cluster_access(box.replicas[WITNESS]), CLUSTER_ACCESS_RESTRICTED);
}

Test(witness, learns_which_redis_the_cluster_follows, .init = begin, .fini = end) {
    run(SECOND_US);
    expect_reply(leader, "RAFT REPLICAOF redis 6379 DISCARD\r\n", "+OK\r\n");
    run(SECOND_US / 50);
    for (uint32_t node = 1; node <= box.count; node++) {
        if (node == follower) continue; /* It applies the entry after the next heartbeat. */
        const struct source_state *source = replica_followed_source(box.replicas[node]);
        cr_expect_eq(strcmp(source->host, "redis"), 0, "node %u", node);
        cr_expect_eq(source->port, 6379);
    }
}

Test(witness, runs_only_the_listed_commands_of_its_own_process) {
    static const struct {
        struct command command;
        const char *refusal; /* its beginning */
    } cases[] = {
        {{.name = "ping", .place = COMMAND_LOCAL}, NULL},
        {{.name = "config|get", .place = COMMAND_LOCAL}, NULL},
        {{.name = "client|id", .place = COMMAND_LOCAL}, NULL},
        {{.name = "object|help", .place = COMMAND_LOCAL}, NULL},
        {{.name = "config|set", .place = COMMAND_LOG, .flags = COMMAND_ADMIN}, "ERR"},
        {{.name = "client|tracking", .place = COMMAND_LOCAL}, "CLUSTERDOWN"},
        {{.name = "lastsave", .place = COMMAND_LOCAL}, "CLUSTERDOWN"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct verdict verdict = check_witness_command(&cases[i].command);
        const char *refusal = cases[i].refusal;
        cr_assert_eq(verdict.kind, refusal == NULL ? VERDICT_RUN : VERDICT_REFUSE, "row %zu", i);
        if (refusal != NULL)
            cr_expect_eq(strstr(verdict.text, refusal), verdict.text, "row %zu", i);
    }
}

/* --- pacing ----------------------------------------------------------------------------------- */

/* Offers 10 MB/s for a while. Returns the bytes of log that were written. */
static uint64_t write_fast(struct box_client *client, uint64_t us) {
    static char request[50100];
    uint64_t before = box.replicas[leader]->snapshots.log_bytes;
    snprintf(request, sizeof(request), "SET large %050000u\r\n", 1);
    for (uint64_t end_us = box.now_us + us; box.now_us < end_us;) {
        if (replica_inflight_bytes(box.replicas[leader]) == 0)
            box_client_send(&box, client, request);
        replica_box_run(&box, 5000);
    }
    return box.replicas[leader]->snapshots.log_bytes - before;
}

/* pytest marks: heavy */
Test(witness, the_leader_waits_for_its_successor_for_a_limited_time, .fini = end) {
    init();
    box.segment_size = 4 << 20;
    replica_box_start(&box);
    find_roles();
    struct box_client *client = replica_box_client(&box, leader);
    uint64_t full = write_fast(client, SECOND_US);
    cr_expect_eq(replica_paced_successor(box.replicas[leader]), 0);

    box.starved[follower] = true;
    (void)write_fast(client, 4 * SECOND_US);
    cr_expect_eq(replica_paced_successor(box.replicas[leader]), follower);
    cr_expect_lt(write_fast(client, SECOND_US), full / 4);
    box.starved[follower] = false;
    (void)write_fast(client, SECOND_US);
    cr_expect_eq(replica_paced_successor(box.replicas[leader]), 0);

    box.starved[follower] = true;
    (void)write_fast(client, 13 * SECOND_US);
    cr_expect_eq(replica_statistics(box.replicas[leader])->successor_slowdowns, 2);
    cr_expect_gt(write_fast(client, SECOND_US), full * 3 / 4);
    box_client_close(&box, client);
}

/* --- crashing commands ------------------------------------------------------------------------ */

static struct apply_position poison;

/* Commits a batch that only the witness gets past, and crashes both data nodes twice in it. */
static void poison_data_nodes(void) {
    replica_hold(box.replicas[1], true);
    replica_hold(box.replicas[2], true);
    struct raft *raft = replica_raft(box.replicas[leader]);
    struct box_client *client = replica_box_client(&box, leader);
    box_client_send(&box, client, "SET before 1\r\nSET poisoned 1\r\nSET after 1\r\n");
    replica_box_run(&box, 2 * SECOND_US);
    box_client_close(&box, client);
    poison = (struct apply_position){raft_last_index(raft), raft_last_hash(raft), 1};
    cr_assert_eq(replica_applied_index(box.replicas[WITNESS]), poison.index);
    for (uint32_t node = 1; node <= 2; node++) {
        replica_box_kill(&box, node);
        for (uint32_t i = 0; i < HALT_AFTER_CRASHES; i++) {
            apply_marker_recover(&markers[node]);
            markers[node].index = poison.index;
            markers[node].hash = poison.hash;
            markers[node].running = poison.record + 1;
        }
    }
}

static void expect_skipped(uint32_t node) {
    expect_reply(node, "MGET before poisoned after\r\n", "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n1\r\n");
}

Test(witness, promises_a_scanned_entry_also_after_a_reboot, .init = begin, .fini = end) {
    poison_data_nodes();
    apply_marker_reset(&markers[WITNESS], false);
    restart(WITNESS, true);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    cr_assert(replica_box_settle(&box));
    expect_skipped(1);
    run(3 * SECOND_US);
    cr_expect_gt(snapshot_of(WITNESS).position.index, poison.index);
    restart(WITNESS, false);
    cr_assert(replica_box_settle(&box));
    expect_skipped(WITNESS);
}

Test(witness, keeps_its_promise_as_a_data_node, .init = begin, .fini = end) {
    poison_data_nodes();
    replica_box_boot(&box, 1);
    run(5 * SECOND_US);
    cr_assert_eq(replica_halt_status(box.replicas[1]).wait, HALT_WAITS_FOR_MEMBER);
    restart(WITNESS, false);
    run(3 * SECOND_US);
    cr_expect_eq(replica_halt_status(box.replicas[WITNESS]).kind, HALT_PROMISED);
    cr_expect_lt(replica_applied_index(box.replicas[WITNESS]), poison.index);
    replica_box_boot(&box, 2);
    cr_assert(replica_box_settle(&box));
    expect_skipped(WITNESS);
}

Test(witness, keeps_the_promise_that_it_gave_as_a_data_node, .init = begin, .fini = end) {
    poison_data_nodes();
    replica_box_boot(&box, 1);
    run(5 * SECOND_US);
    cr_assert_eq(replica_halt_status(box.replicas[1]).kind, HALT_PROMISED);
    restart(1, true);
    run(3 * SECOND_US);
    cr_assert_geq(replica_applied_index(box.replicas[1]), poison.index);
    replica_box_kill(&box, 1);
    apply_marker_reset(&markers[1], false);
    restart(1, false);
    run(3 * SECOND_US);
    cr_expect_eq(replica_halt_status(box.replicas[1]).kind, HALT_PROMISED);
    cr_expect_lt(replica_applied_index(box.replicas[1]), poison.index);
    replica_box_boot(&box, 2);
    cr_assert(replica_box_settle(&box));
    expect_skipped(1);
}

Test(witness, does_not_promise_what_it_may_have_applied_in_between, .init = begin, .fini = end) {
    poison_data_nodes();
    restart(WITNESS, false);
    run(SECOND_US);
    cr_assert_geq(replica_applied_index(box.replicas[WITNESS]), poison.index);
    apply_marker_reset(&markers[WITNESS], false);
    restart(WITNESS, true);
    replica_box_boot(&box, 1);
    replica_box_boot(&box, 2);
    run(5 * SECOND_US);
    find_roles();
    struct halt_status status = replica_halt_status(box.replicas[leader]);
    cr_expect_eq(status.wait, HALT_MEMBER_IS_UNSURE);
    cr_expect_eq(status.node, WITNESS);
}

Test(witness, its_snapshot_takes_a_halted_leader_past_the_entry, .init = begin, .fini = end) {
    replica_hold(box.replicas[follower], true);
    expect_reply(leader, "SET poisoned 1\r\n", "+OK\r\n");
    struct raft *raft = replica_raft(box.replicas[leader]);
    poison = (struct apply_position){raft_last_index(raft), raft_last_hash(raft), 0};
    fetch_now();
    replica_box_kill(&box, leader);
    replica_box_kill(&box, follower);
    markers[follower].crashes[0] = (struct apply_crash){poison, HALT_AFTER_CRASHES};
    replica_box_boot(&box, follower);
    cr_assert(replica_box_settle(&box));
    expect_reply(follower, "GET poisoned\r\n", "$1\r\n1\r\n");
    cr_expect_eq(replica_statistics(box.replicas[follower])->snapshots_installed, 1);
}
