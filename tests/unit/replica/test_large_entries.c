/* Large entries on nodes with little free memory (src/replica/consensus/large_entries.h). */
#include <criterion/criterion.h>

#include "src/replica/consensus/large_entries.h"
#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SECOND_US = 1000 * 1000, LARGE = 5 * CHUNK_SIZE, ROOMY = 1 << 30 };

static struct replica_box box;
static uint32_t witness, leader, follower;
static uint64_t rooms[BOX_NODES_MAX + 1];
static uint32_t releases; /* calls of the driver */

static uint64_t measure_room(void *driver, uint64_t bytes) {
    (void)bytes;
    return *(uint64_t *)driver;
}

static void make_room(void *driver, uint64_t bytes) {
    (void)driver, (void)bytes;
    releases++;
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
    config->driver = &rooms[config->raft.id];
}

static void begin(void) {
    for (uint32_t node = 1; node <= BOX_NODES_MAX; node++)
        rooms[node] = ROOMY;
    replica_box_init(&box, 3);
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

static struct box_client *send_large(void) {
    struct buffer text = {0};
    buffer_append_format(&text, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n%c", LARGE, LARGE, 0,
                         0);
    struct box_client *client = replica_box_client(&box, leader);
    box_client_send(&box, client, text.data);
    buffer_clear(&text);
    return client;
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
