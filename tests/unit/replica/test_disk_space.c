/* test_disk_space.c: write throttling in a cluster in which one node is short of disk space. The
 * fixture writes no snapshot unless a test asks for one, so compaction is as late as the test
 * wants. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "tests/unit/fixtures/replica_box.h"

enum { SEGMENT_SIZE = 4096, VOLUME_SIZE = 64 * SEGMENT_SIZE, VALUE_SIZE = 2000 };

static struct replica_box box;
static struct box_client *client;

static void set_volume(uint32_t node, uint64_t bytes) {
    simulated_disk_configure(box.disks[node], &(struct simulated_disk_config){.volume_bytes = bytes,
                                                                              .delay_min_us = 100,
                                                                              .delay_max_us = 400});
}

/* Returns a follower that has the small volume. The client is on the other follower. */
static uint32_t begin(void) {
    replica_box_init(&box, 3);
    box.segment_size = SEGMENT_SIZE;
    for (uint32_t node = 1; node <= 3; node++)
        set_volume(node, 1ull << 40);
    uint32_t small = replica_box_start(&box) % 3 + 1;
    set_volume(small, VOLUME_SIZE);
    client = replica_box_client(&box, small % 3 + 1);
    return small;
}

static void end(void) {
    box_client_close(&box, client);
    replica_box_clear(&box);
}

TestSuite(disk_space, .fini = end);

/* False if the reply takes longer than a second. */
static bool write_value(void) {
    char command[VALUE_SIZE + 16];
    snprintf(command, sizeof(command), "SET k %0*d\r\n", VALUE_SIZE, 0);
    box_client_send(&box, client, command);
    for (int ms = 0; ms < 1000 && client->replies.size == 0; ms++)
        replica_box_run(&box, 1000);
    if (client->replies.size == 0) return false;
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    return true;
}

static uint64_t throttled(void) {
    return replica_statistics(box.replicas[client->node])->batches_throttled;
}

Test(disk_space, a_follower_slows_writes_on_other_nodes_until_it_has_compacted) {
    uint32_t small = begin();
    for (int i = 0; i < VOLUME_SIZE / VALUE_SIZE && throttled() < 10; i++)
        cr_assert(write_value());
    cr_assert_eq(throttled(), 10);
    cr_expect_not(replica_disk_is_full(box.replicas[small]));
    cr_expect(replica_snapshot_is_due(box.replicas[small]));

    cr_assert(replica_box_snapshot(&box, small));
    replica_box_run(&box, 100 * 1000);
    cr_expect(write_value());
    cr_expect_eq(throttled(), 10);
}

static void write_until_throttled(void) {
    for (int i = 0; i < VOLUME_SIZE / VALUE_SIZE && throttled() == 0; i++)
        cr_assert(write_value());
    cr_assert_gt(throttled(), 0);
}

static void write_snapshot(uint32_t node, enum error error) {
    char name[DISK_NAME_SIZE];
    replica_box_write_snapshot(&box, node, name, error);
}

static bool is_due_after(uint32_t node, uint64_t ms) {
    replica_box_run(&box, ms * 1000);
    return replica_snapshot_is_due(box.replicas[node]);
}

Test(disk_space, a_node_that_slows_writes_soon_retries_a_snapshot_that_failed_earlier) {
    uint32_t small = begin();
    cr_assert(write_value());
    write_snapshot(small, ERROR_DISK_FULL);
    write_until_throttled();
    cr_expect(is_due_after(small, 250));
}

Test(disk_space, only_the_first_retry_of_a_snapshot_is_early) {
    uint32_t small = begin();
    write_until_throttled();
    write_snapshot(small, ERROR_DISK_FULL);
    cr_expect_not(is_due_after(small, 150));
    cr_assert(is_due_after(small, 100));
    write_snapshot(small, ERROR_DISK_FULL);
    cr_expect_not(is_due_after(small, 4900));
    cr_expect(is_due_after(small, 200));
}

/* The value is random, so that the snapshot is as large as it is. */
static void write_random_value(int size) {
    struct random random;
    random_init(&random, 1);
    struct buffer command = {0};
    buffer_append_format(&command, "*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$%d\r\n", size);
    for (int i = 0; i < size; i++)
        buffer_append_format(&command, "%c", (int)(1 + random_below(&random, 255)));
    buffer_append_format(&command, "\r\n%c", '\0');
    box_client_send(&box, client, command.data);
    replica_box_run(&box, 100 * 1000);
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    buffer_clear(&command);
}

static void write_until_one_waits(void) {
    for (int i = 0; write_value(); i++)
        cr_assert_lt(i, VOLUME_SIZE / VALUE_SIZE);
}

/* On a cramped volume, a short log does not reset the count of failures. */
Test(disk_space, a_cramped_node_slows_writes_again_after_a_successful_snapshot) {
    enum { DATA_SIZE = 100 * SEGMENT_SIZE };
    replica_box_init(&box, 1);
    box.segment_size = SEGMENT_SIZE;
    set_volume(1, 2 * DATA_SIZE + 32 * SEGMENT_SIZE);
    client = replica_box_client(&box, replica_box_start(&box));
    write_random_value(DATA_SIZE);
    cr_assert(replica_box_snapshot(&box, 1));
    write_until_one_waits();
    cr_assert(replica_disk_is_cramped(box.replicas[1]));

    write_snapshot(1, ERROR_DISK_FULL);
    cr_assert(is_due_after(1, 250));
    write_snapshot(1, ERROR_DISK_FULL);
    cr_assert(is_due_after(1, 5100));
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));

    cr_assert(replica_box_snapshot(&box, 1));
    write_until_one_waits();
}

Test(disk_space, a_follower_that_cannot_rename_its_snapshots_stops_slowing_writes) {
    uint32_t small = begin();
    write_until_throttled();
    simulated_disk_configure(box.disks[small], &(struct simulated_disk_config){
                                                   .volume_bytes = VOLUME_SIZE,
                                                   .rename_is_full = true,
                                               });
    for (int step = 0; step < 100; step++)
        if (is_due_after(small, 10)) write_snapshot(small, ERROR_NONE);
    cr_expect_eq(replica_snapshot_status(box.replicas[small]).failed, 2);
    uint64_t before = throttled();
    cr_expect(write_value());
    cr_expect_eq(throttled(), before);
}

Test(disk_space, a_follower_that_never_compacts_falls_behind_and_keeps_space_for_its_snapshot) {
    uint32_t small = begin();
    for (int i = 0; i < 2 * VOLUME_SIZE / VALUE_SIZE; i++) {
        if (write_value()) continue;
        replica_box_run(&box, 3 * 1000 * 1000);
        cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    }
    cr_expect_lt(replica_applied_index(box.replicas[small]),
                 replica_applied_index(box.replicas[client->node]) / 2);
    cr_expect_not(replica_disk_is_full(box.replicas[small]));
    cr_expect(replica_box_snapshot(&box, small));
}

Test(disk_space, a_batch_that_the_disk_cannot_take_is_refused) {
    replica_box_init(&box, 1);
    box.segment_size = SEGMENT_SIZE;
    set_volume(1, VOLUME_SIZE);
    client = replica_box_client(&box, replica_box_start(&box));
    struct buffer command = {0};
    buffer_append_format(&command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n%c", VOLUME_SIZE,
                         VOLUME_SIZE, 0, '\0');
    box_client_send(&box, client, command.data);
    replica_box_run(&box, 6 * 1000 * 1000);
    cr_expect(box_client_expect(
        &box, client,
        "-MISCONF Errors writing to the log: no space left on the disk: not executed\r\n"));
    cr_expect(write_value());
    buffer_clear(&command);
}

Test(disk_space, a_volume_without_space_for_a_few_segments_is_cramped) {
    uint32_t small = begin();
    cr_expect_not(replica_disk_is_cramped(box.replicas[small]));
    set_volume(small, 6 * SEGMENT_SIZE);
    cr_assert(write_value());
    replica_box_run(&box, 2 * 1000 * 1000);
    cr_expect(replica_disk_is_cramped(box.replicas[small]));
}
