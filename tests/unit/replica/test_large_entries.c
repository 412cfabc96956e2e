/* Large entries on nodes with little free memory (src/replica/consensus/large_entries.h). */
#include <criterion/criterion.h>

#include "raft/journal/journal_parts.h"
#include "src/replica/consensus/held_writes.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND_US = 1000 * 1000, LARGE = 5 * CHUNK_SIZE, ROOMY = 1 << 30 };

static const struct command rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family family = {rows, COUNT_OF(rows)};

static struct replica_box box;
static uint32_t witness, leader, follower;
static uint64_t rooms[BOX_NODES_MAX + 1];
static uint32_t releases; /* calls of the driver */
static size_t dropped_bytes;

static uint64_t measure_room(void *driver, uint64_t bytes) {
    (void)bytes;
    return *(uint64_t *)driver;
}

static void make_room(void *driver, uint64_t bytes) {
    const uint64_t *room = driver;
    releases++;
    if (*room < bytes) (void)replica_drop_held_writes(box.replicas[room - rooms], LARGE / 2);
}

static void dropped_writes(void *driver, size_t bytes) {
    (void)driver;
    dropped_bytes += bytes;
}

static void expect_room(void *driver, int64_t bytes) {
    (void)driver, (void)bytes;
}

static void configure(struct replica_config *config) {
    config->is_witness = config->raft.id == witness;
    config->raft.tail_bytes_max = CHUNK_SIZE;
    config->measure_room = measure_room;
    config->make_room = make_room;
    config->expect_room = expect_room;
    config->dropped_writes = dropped_writes;
    config->driver = &rooms[config->raft.id];
}

static void begin(void) {
    for (uint32_t node = 1; node <= BOX_NODES_MAX; node++)
        rooms[node] = ROOMY;
    replica_box_init(&box, 3);
    command_registry_add(box.registry, &family);
    box.configure = configure;
    leader = replica_box_start(&box);
    follower = leader == 1 ? 2 : 1;
}

static void begin_with_witness(void) {
    witness = 3;
    begin();
}

static void end(void) {
    replica_box_clear(&box);
}

static struct box_client *send_large_between(uint32_t node, const char *before, const char *after) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n%s%c", before,
                         LARGE, LARGE, 0, after, 0);
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, text.data);
    buffer_clear(&text);
    return client;
}

static struct box_client *send_large(void) {
    return send_large_between(leader, "", "");
}

static void write_large(void) {
    struct box_client *client = send_large();
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    box_client_close(&box, client);
    replica_box_run(&box, SECOND_US / 5);
}

static enum large_packet expect_packet(uint32_t node) {
    return replica_expect_large_packet(box.replicas[node], LARGE);
}

static void expect_caught_up(uint64_t snapshots) {
    replica_box_run(&box, 5 * SECOND_US);
    cr_expect_eq(replica_digest(box.replicas[follower]), replica_digest(box.replicas[leader]));
    cr_expect_eq(replica_statistics(box.replicas[follower])->snapshots_installed, snapshots);
}

Test(large_entries, a_leader_without_memory_sends_a_snapshot, .init = begin, .fini = end) {
    replica_box_kill(&box, follower);
    write_large();
    rooms[leader] = 2 * LARGE;
    replica_box_boot(&box, follower);
    replica_box_run(&box, 3 * SECOND_US);
    cr_assert(replica_snapshot_is_due(box.replicas[leader]));
    cr_assert(replica_box_snapshot(&box, leader));
    expect_caught_up(1);
    cr_expect_eq(replica_box_leader(&box), leader);
    cr_expect_eq(replica_statistics(box.replicas[leader])->fetches_failed, 0);
}

Test(large_entries, a_leader_sends_an_entry_that_it_has_recovered_as_a_stub, .init = begin,
     .fini = end) {
    replica_box_kill(&box, follower);
    write_large();
    for (uint32_t node = 1; node <= 3; node++) {
        if (node == follower) continue;
        cr_assert(replica_box_snapshot(&box, node));
        replica_box_kill(&box, node);
        replica_box_boot(&box, node);
        cr_assert(replica_box_settle(&box));
    }
    leader = replica_box_leader(&box);
    replica_box_boot(&box, follower);
    expect_caught_up(0);
}

Test(large_entries, a_replay_releases_memory_first, .init = begin, .fini = end) {
    write_large();
    uint32_t before = releases;
    rooms[follower] = 0;
    replica_box_kill(&box, follower);
    replica_box_boot(&box, follower);
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_DISCARD);
    expect_caught_up(0);
    cr_expect_gt(releases, before);
}

Test(large_entries, a_follower_applies_its_backlog_first, .init = begin, .fini = end) {
    replica_hold(box.replicas[follower], true);
    write_large();
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_READ);
    rooms[follower] = 4 * LARGE;
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_WAIT);
    replica_hold(box.replicas[follower], false);
    replica_box_run(&box, SECOND_US);
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_READ);
    rooms[follower] = LARGE;
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_WAIT);
}

Test(large_entries, the_apply_of_an_earlier_entry_keeps_its_memory, .init = begin, .fini = end) {
    rooms[leader] = 2 * LARGE;
    cr_expect_eq(expect_packet(leader), LARGE_PACKET_READ);
    box.starved[1] = box.starved[2] = box.starved[3] = true;
    struct box_client *client = send_large();
    replica_box_run(&box, SECOND_US / 5);
    cr_expect_eq(expect_packet(leader), LARGE_PACKET_WAIT);
    box_client_close(&box, client);
}

Test(large_entries, a_witness_drops_the_bodies_that_it_has_stored, .init = begin_with_witness,
     .fini = end) {
    replica_box_kill(&box, follower);
    replica_hold(box.replicas[witness], true);
    write_large();
    const struct raft *raft = replica_raft(box.replicas[witness]);
    cr_assert_gt(raft_tail_bytes(raft), LARGE);
    rooms[witness] = 0;
    cr_expect_eq(expect_packet(witness), LARGE_PACKET_WAIT);
    cr_expect_lt(raft_tail_bytes(raft), CHUNK_SIZE);

    replica_box_kill(&box, leader);
    replica_box_boot(&box, follower);
    replica_box_run(&box, 5 * SECOND_US);
    cr_expect_eq(raft_role(raft), RAFT_LEADER, "it cannot read the entry back yet");
    rooms[witness] = LARGE;
    replica_hold(box.replicas[witness], false);
    cr_assert(replica_box_settle(&box));
    replica_box_boot(&box, leader);
    expect_caught_up(0);
}

/* --- writes that a node holds while it catches up (held_writes.h) ----------------------------- */

#define QUEUED "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
#define ABORTED                                                                                    \
    "-CLUSTERDOWN the cluster did not take this write in time: this attempt was not executed\r\n"

static void expect_reply(uint32_t node, const char *request, const char *reply) {
    struct box_client *client = replica_box_client(&box, node);
    box_client_send(&box, client, request);
    cr_expect(box_client_expect(&box, client, reply), "%s", request);
    box_client_close(&box, client);
}

/* The follower has applied neither these two writes nor `earlier`, and is out of memory. */
static struct box_client *hold_writes(const char *earlier) {
    replica_hold(box.replicas[follower], true);
    expect_reply(leader, earlier, "+OK\r\n");
    rooms[follower] = 0;
    return send_large_between(follower, "MULTI\r\nINCR n\r\n", "EXEC\r\nINCR n\r\n");
}

static void drop_writes(void) {
    replica_box_run(&box, SECOND_US / 10);
    replica_hold(box.replicas[follower], false);
    replica_box_run(&box, SECOND_US / 10);
    cr_expect_geq(dropped_bytes, LARGE);
    cr_expect_lt(proposer_held_bytes(&box.replicas[follower]->proposer), CHUNK_SIZE);
}

static void expect_aborted(struct box_client *client) {
    cr_expect(box_client_expect(&box, client, QUEUED ABORTED ABORTED));
    box_client_send(&box, client, "DEL k n\r\n");
    cr_expect(box_client_expect(&box, client, ":0\r\n"));
    box_client_close(&box, client);
    expect_caught_up(0);
}

Test(held_writes, that_are_in_the_log_get_their_replies, .init = begin, .fini = end) {
    struct box_client *client = hold_writes("SET a 1\r\n");
    drop_writes();
    cr_expect(box_client_expect(&box, client, QUEUED "*2\r\n:1\r\n+OK\r\n:2\r\n"));
    box_client_close(&box, client);
    expect_caught_up(0);
}

Test(held_writes, that_the_leader_lacks_are_aborted, .init = begin, .fini = end) {
    struct box_client *client = hold_writes("SET a 1\r\n");
    box.starved[leader] = true;
    drop_writes();
    box.starved[leader] = false;
    expect_aborted(client);
}

Test(held_writes, that_are_unsealed_are_refused, .init = begin, .fini = end) {
    replica_peer_link(box.replicas[follower], leader, false, replica_box_moment(&box, follower));
    struct box_client *client = hold_writes("SET a 1\r\n");
    drop_writes();
    cr_expect_eq(replica_statistics(box.replicas[follower])->batches_given_up, 0);
    replica_peer_link(box.replicas[follower], leader, true, replica_box_moment(&box, follower));
    expect_aborted(client);
}

Test(held_writes, that_are_deferred_are_refused, .init = begin, .fini = end) {
    replica_report_memory(box.replicas[follower],
                          &(struct replica_memory){-LARGE, ROOMY, .evicts = true});
    struct box_client *client = hold_writes("SET a 1\r\n");
    drop_writes();
    cr_expect_eq(replica_statistics(box.replicas[follower])->batches_deferred, 1);
    replica_report_memory(box.replicas[follower], NULL);
    expect_aborted(client);
}

Test(held_writes, that_a_pause_returns_are_refused, .init = begin, .fini = end) {
    struct box_client *client = hold_writes("CLIENT PAUSE 1000 WRITE\r\n");
    drop_writes();
    expect_aborted(client);
}

Test(held_writes, yield_to_a_packet_only_when_overdue, .init = begin, .fini = end) {
    box.starved[leader] = true;
    struct box_client *client =
        send_large_between(follower, "MULTI\r\nINCR n\r\n", "EXEC\r\nINCR n\r\n");
    replica_box_run(&box, SECOND_US);
    rooms[follower] = LARGE / 2;
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_WAIT);
    cr_expect_eq(dropped_bytes, 0);
    replica_box_run(&box, 5 * SECOND_US);
    replica_resend(box.replicas[follower], 0); /* The driver has not fetched this packet yet. */
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_WAIT);
    cr_expect_geq(dropped_bytes, LARGE);
    box.starved[leader] = false;
    replica_box_run(&box, SECOND_US);
    expect_aborted(client);
}

/* As after a received snapshot that could not be loaded. */
Test(large_entries, a_reload_reads_unapplied_entries_back, .init = begin, .fini = end) {
    struct replica *replica = box.replicas[follower];
    replica_hold(replica, true);
    write_large();
    write_large();
    replica_unload(replica);
    replica_unload_entries(replica);
    cr_expect_lt(raft_tail_bytes(replica->raft), CHUNK_SIZE);
    replica_hold(replica, false);
    expect_caught_up(0);
}

/* Returns with the read of an unapplied entry's body open. */
static struct replica *begin_to_read_body(void) {
    struct replica *replica = box.replicas[follower];
    replica_hold(replica, true);
    write_large();
    replica_box_run(&box, SECOND_US); /* The log's last mark is written. */
    replica_unload(replica);
    replica_unload_entries(replica);
    cr_expect_eq(expect_packet(follower), LARGE_PACKET_DISCARD);
    cr_expect_eq(replica_expect_large_packet(replica, CHUNK_SIZE), LARGE_PACKET_READ);
    replica_hold(replica, false);
    for (int i = 0; i < 100000 && replica->reload->phase != RELOAD_BODY; i++)
        replica_box_run(&box, 10);
    cr_assert_eq(replica->reload->phase, RELOAD_BODY);
    return replica;
}

static void expect_stopped_until_restart(const struct replica *replica,
                                         struct simulated_disk *sound) {
    for (int i = 0; i < 1000 && replica_state(replica) == REPLICA_RUNNING; i++)
        replica_box_run(&box, 10);
    cr_assert_eq(replica_state(replica), REPLICA_DAMAGED);
    cr_expect(strstr(replica_trouble(replica), "cannot be read") != NULL, "%s",
              replica_trouble(replica));
    cr_expect_eq(storages_db_size(replica->storages, 0), 0);
    replica_box_kill(&box, follower);
    simulated_disk_destroy(box.disks[follower]);
    box.disks[follower] = sound;
    replica_box_boot(&box, follower);
    expect_caught_up(0);
}

Test(large_entries, a_failed_read_of_a_body_stops_the_node, .init = begin, .fini = end) {
    const struct replica *replica = begin_to_read_body();
    struct simulated_disk *sound = simulated_disk_copy(box.disks[follower]);
    simulated_disk_configure(box.disks[follower],
                             &(struct simulated_disk_config){.read_errors_per_mille = 1000});
    expect_stopped_until_restart(replica, sound);
}

Test(large_entries, a_short_read_of_a_body_stops_the_node, .init = begin, .fini = end) {
    const struct replica *replica = begin_to_read_body();
    struct simulated_disk *sound = simulated_disk_copy(box.disks[follower]);
    /* The entry is larger than a segment, so it begins before the one that is still written to. */
    for (uint32_t i = 0; i < replica->journal->writer.segment; i++) {
        char name[DISK_NAME_SIZE];
        segment_name(name, replica->journal->segments[i].sequence);
        simulated_disk_truncate(box.disks[follower], name, SEGMENT_HEADER_SIZE);
    }
    expect_stopped_until_restart(replica, sound);
}
