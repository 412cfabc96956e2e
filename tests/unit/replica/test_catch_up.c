/* test_catch_up.c: a new node catches up over a slow link, while clients write and the other nodes
 * save and compact. Time is virtual, and no log is retained for followers that merely lag. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>

#include "src/replica/node_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum {
    MS = 1000,
    SECOND = 1000 * MS,
    STEP_US = 10 * MS,
    VALUE_SIZE = 1000,
    KEYS = 400, /* so a snapshot has about 400 kB */
    SEGMENT_SIZE = 32 << 10,
    PART_SIZE = 4096,
    LINK_RATE = 80 * 1000,
    QUEUE_MAX = 4096,
    NEW = 4,
};

static struct replica_box box;
static uint32_t leader;

/* --- the slow links --------------------------------------------------------------------------- */

/* The bulk packets for one node. */
static struct link {
    bool is_slow;
    int64_t rate, credit; /* bytes per second; bytes */
    uint64_t bytes;       /* delivered so far */
    struct {
        uint32_t from;
        struct replica_packet *packet;
    } queue[QUEUE_MAX];
    uint32_t first, end;
} links[BOX_NODES_MAX + 1];

static bool enqueue(uint32_t from, struct replica_packet *packet) {
    struct link *link = &links[packet->to];
    if (!link->is_slow || !packet->bulk) return false;
    cr_assert_lt(link->end - link->first, QUEUE_MAX);
    link->queue[link->end % QUEUE_MAX].from = from;
    link->queue[link->end++ % QUEUE_MAX].packet = packet;
    return true;
}

static void transmit(struct link *link) {
    link->credit = link->first == link->end ? 0 : link->credit + link->rate * STEP_US / SECOND;
    for (; link->first != link->end; link->first++) {
        struct replica_packet *packet = link->queue[link->first % QUEUE_MAX].packet;
        if ((int64_t)packet->size > link->credit) return;
        link->credit -= (int64_t)packet->size;
        link->bytes += packet->size;
        replica_box_deliver(&box, link->queue[link->first % QUEUE_MAX].from, packet);
    }
}

static void drop_packets(struct link *link) {
    while (link->first != link->end)
        replica_packet_destroy(link->queue[link->first++ % QUEUE_MAX].packet);
}

/* --- the load --------------------------------------------------------------------------------- */

/* Each sends a value in every `period`-th step, if its last one has been acknowledged. */
static struct writer {
    struct box_client *client;
    uint32_t period;
    bool waits;
} writers[3];
static uint64_t steps, acknowledged;
static bool saves; /* every node, every second */
static struct random values;

static void send_value(struct box_client *client, uint64_t key) {
    struct buffer command = {0};
    buffer_append_format(&command, "SET key:%llu ", (unsigned long long)key);
    for (int i = 0; i < VALUE_SIZE / 16; i++)
        buffer_append_format(&command, "%016llx", (unsigned long long)random_next(&values));
    buffer_append_format(&command, "\r\n%c", '\0');
    box_client_send(&box, client, command.data);
    buffer_clear(&command);
}

static void tend_writer(struct writer *writer) {
    if (writer->client->replies.size > 0) {
        cr_assert(box_client_expect(&box, writer->client, "+OK\r\n"));
        writer->waits = false;
        acknowledged++;
    }
    if (writer->waits || writer->period == 0 || steps % writer->period != 0) return;
    send_value(writer->client, steps % KEYS);
    writer->waits = true;
}

static void step(void) {
    steps++;
    for (size_t i = 0; i < COUNT_OF(writers); i++)
        if (writers[i].client != NULL) tend_writer(&writers[i]);
    for (uint32_t node = 1; node <= box.count; node++) {
        struct replica *replica = box.replicas[node];
        char name[DISK_NAME_SIZE];
        transmit(&links[node]);
        if (replica == NULL || node >= NEW || !replica_snapshot_may_begin(replica)) continue;
        if ((saves && steps % (SECOND / STEP_US) == 0) || replica_snapshot_is_due(replica))
            replica_box_write_snapshot(&box, node, name, ERROR_NONE);
    }
    replica_box_run(&box, STEP_US);
}

/* Returns the acknowledged writes per second. */
static uint64_t run_seconds(uint64_t seconds) {
    uint64_t before = acknowledged;
    for (uint64_t i = 0; i < seconds * SECOND / STEP_US; i++)
        step();
    return (acknowledged - before) / seconds;
}

#define RUN_UNTIL(condition, seconds)                                                              \
    do {                                                                                           \
        for (int left = (seconds) * (SECOND / STEP_US); left > 0 && !(condition); left--)          \
            step();                                                                                \
        cr_assert(condition);                                                                      \
    } while (0)

/* --- the cluster ------------------------------------------------------------------------------ */

static void configure(struct replica_config *config) {
    config->raft.append_bytes_max = 32 << 10;
    config->raft.window_bytes_max = 64 << 10;
    config->raft.tail_bytes_max = 16 << 10;
}

static void set_disk(uint32_t node, struct simulated_disk_config config) {
    config.delay_min_us = 100;
    config.delay_max_us = 400;
    simulated_disk_configure(box.disks[node], &config);
}

static void write_on(uint32_t node, uint32_t period) {
    struct writer *writer = &writers[node - 1];
    if (writer->client == NULL) writer->client = replica_box_client(&box, node);
    writer->period = period;
}

static void begin_with(uint64_t volume_bytes) {
    replica_box_init(&box, 3);
    box.segment_size = SEGMENT_SIZE;
    box.part_size = PART_SIZE;
    box.configure = configure;
    box.delays = enqueue;
    random_init(&values, 1);
    for (uint32_t node = 1; node <= 3; node++)
        set_disk(node, (struct simulated_disk_config){.volume_bytes = volume_bytes});
    leader = replica_box_start(&box);
    write_on(leader, 1);
    saves = true;
    run_seconds(KEYS * STEP_US / SECOND + 1);
    write_on(leader, 4); /* a third of the link's rate */
}

static void begin(void) {
    begin_with(1ull << 40);
}

static void end(void) {
    for (size_t i = 0; i < COUNT_OF(writers); i++)
        if (writers[i].client != NULL) box_client_close(&box, writers[i].client);
    for (size_t i = 0; i < COUNT_OF(links); i++)
        drop_packets(&links[i]);
    replica_box_clear(&box);
}

TestSuite(catch_up, .fini = end);

static void add_node(uint32_t node, int64_t rate) {
    struct replica_change change = {.kind = REPLICA_ADD, .member = replica_box_member(&box, node)};
    change.member.id = 0;
    cr_assert_eq(replica_box_change(&box, leader, &change).id, node);
    links[node].is_slow = true;
    links[node].rate = rate;
    replica_box_join(&box, node, leader);
}

static bool is_voter(uint32_t node) {
    const struct member *member = members_find(replica_members(box.replicas[leader]), node);
    return (member->flags & MEMBER_VOTER) != 0;
}

static struct catch_up_status status_on(uint32_t node) {
    return replica_catch_up_status(box.replicas[node], NEW);
}

static struct replica_statistics *statistics(uint32_t node) {
    return replica_statistics(box.replicas[node]);
}

static uint32_t kept_files(uint32_t node) {
    const struct disk_file *files;
    uint32_t count = simulated_disk_list(box.disks[node], &files), kept = 0;
    for (uint32_t i = 0; i < count; i++)
        kept += strncmp(files[i].name, "snapshot-s", strlen("snapshot-s")) == 0;
    return kept;
}

static void expect_nothing_kept(void) {
    run_seconds(2);
    for (uint32_t node = 1; node <= 3; node++) {
        cr_expect_eq(kept_files(node), 0);
        cr_expect_lt(journal_log_bytes(box.replicas[node]->journal), 8 * SEGMENT_SIZE);
        cr_expect_eq(box.replicas[node]->disk_space.rate, DISK_UNLIMITED);
    }
}

static void expect_one_transfer(uint32_t node) {
    uint64_t size = replica_snapshot_status(box.replicas[node]).size;
    cr_expect_eq(statistics(node)->snapshots_installed, 1);
    cr_expect_leq(statistics(node)->snapshot_parts_received +
                      statistics(node)->snapshot_parts_resumed,
                  size / PART_SIZE + 1);
}

/* --- the file and the log are kept ------------------------------------------------------------ */

static void expect_to_catch_up_unthrottled(void) {
    uint64_t made = replica_snapshot_status(box.replicas[leader]).made;
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(is_voter(NEW), 12);
    expect_one_transfer(NEW);
    cr_expect_geq(replica_snapshot_status(box.replicas[leader]).made, made + 5);
    cr_expect_eq(statistics(leader)->snapshots_kept, 1);
    cr_expect_eq(statistics(leader)->batches_throttled, 0);
    expect_nothing_kept();
    cr_expect_eq(status_on(leader).phase, CATCH_UP_NONE);
}

Test(catch_up, saves_do_not_restart_a_transfer, .init = begin) {
    expect_to_catch_up_unthrottled();
}

Test(catch_up, every_member_shows_bytes_done_and_time_left, .init = begin) {
    add_node(NEW, LINK_RATE);
    run_seconds(3);
    for (uint32_t node = 1; node <= NEW; node++) {
        struct catch_up_status status = status_on(node);
        cr_expect_eq(status.phase, CATCH_UP_TRANSFER);
        cr_expect(status.done_bytes > 2 * LINK_RATE && status.done_bytes <= 3 * LINK_RATE);
        cr_expect_eq(status.total_bytes, replica_snapshot_status(box.replicas[NEW]).receive_total);
        int64_t expected = (int64_t)(status.total_bytes - status.done_bytes) / LINK_RATE;
        cr_expect(status.seconds_left >= expected && status.seconds_left <= expected + 2);
    }
    RUN_UNTIL(status_on(NEW).phase == CATCH_UP_LOG && status_on(NEW).seconds_left > 0, 10);
    cr_expect_gt(status_on(NEW).done_bytes, 0);
}

/* A window of parts, and a single APPEND, take longer than the time after which they count as lost.
 */
Test(catch_up, a_very_slow_link_carries_nothing_twice, .init = begin) {
    write_on(leader, 25);
    saves = false;
    uint64_t log_bytes = box.replicas[leader]->snapshots.snapshot_bytes;
    add_node(NEW, LINK_RATE / 8);
    RUN_UNTIL(is_voter(NEW), 120);
    uint64_t needed = replica_snapshot_status(box.replicas[NEW]).size +
                      box.replicas[leader]->snapshots.log_bytes - log_bytes;
    cr_expect_lt(links[NEW].bytes, needed + needed / 8);
}

Test(catch_up, two_receivers_each_keep_their_file, .init = begin) {
    add_node(NEW, LINK_RATE);
    run_seconds(2);
    add_node(NEW + 1, LINK_RATE);
    RUN_UNTIL(kept_files(leader) == 2, 2);
    RUN_UNTIL(is_voter(NEW) && is_voter(NEW + 1), 15);
    expect_one_transfer(NEW);
    expect_one_transfer(NEW + 1);
    expect_nothing_kept();
}

Test(catch_up, a_new_leader_has_retained_the_log_too, .init = begin) {
    add_node(NEW, LINK_RATE);
    run_seconds(3);
    leader = leader % 3 + 1;
    (void)replica_operate(box.replicas[leader],
                          &(struct replica_operation){.kind = REPLICA_TRANSFER, .node = leader});
    RUN_UNTIL(replica_box_leader(&box) == leader, 1);
    /* The leader goes on offering its own snapshot until the install is durable. */
    simulated_disk_configure(box.disks[NEW], &(struct simulated_disk_config){
                                                 .delay_min_us = 30 * MS, .delay_max_us = 30 * MS});
    RUN_UNTIL(is_voter(NEW), 20);
    expect_one_transfer(NEW);
    expect_nothing_kept();
}

static void end_process(uint32_t node) {
    simulated_disk_kill(box.disks[node]);
    replica_destroy(box.replicas[node]);
    box.replicas[node] = NULL;
    drop_packets(&links[node]);
}

Test(catch_up, a_restarted_receiver_continues_with_the_replaced_file, .init = begin) {
    add_node(NEW, LINK_RATE);
    run_seconds(3);
    end_process(NEW);
    run_seconds(3);
    replica_box_boot(&box, NEW);
    RUN_UNTIL(is_voter(NEW), 15);
    cr_expect_gt(statistics(NEW)->snapshot_parts_resumed, 2 * LINK_RATE / PART_SIZE);
    expect_one_transfer(NEW);
}

Test(catch_up, an_installed_file_is_not_offered_again, .init = begin) {
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(kept_files(leader) == 1, 2);
    struct replica *sender = box.replicas[leader];
    const struct sent_file kept = sender->sender->files[NEW];
    struct raft_message offer = {.to = NEW};
    replica_sender_choose_offer(sender, &offer);
    cr_expect_eq(offer.as.snapshot.index, kept.file.position.index);
    offer = (struct raft_message){.to = leader % 3 + 1};
    sender->sender->files[offer.to] = kept;
    replica_sender_choose_offer(sender, &offer);
    cr_expect_eq(offer.as.snapshot.index, 0);
    sender->sender->files[offer.to] = (struct sent_file){0};
}

/* --- and released ----------------------------------------------------------------------------- */

static void begin_keeping(void) {
    begin();
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(kept_files(leader) == 1, 2);
}

static void expect_release_after_a_minute(void) {
    saves = false;
    write_on(leader, 16);
    run_seconds(55);
    cr_expect_eq(kept_files(leader), 1);
    cr_expect_eq(statistics(leader)->batches_throttled, 0);
    run_seconds(6);
    saves = true;
    expect_nothing_kept();
}

Test(catch_up, nothing_is_kept_for_a_dead_receiver, .init = begin_keeping) {
    end_process(NEW);
    expect_release_after_a_minute();
    cr_expect_eq(status_on(leader).phase, CATCH_UP_NONE);
}

Test(catch_up, nothing_is_kept_for_a_stalled_receiver, .init = begin_keeping) {
    links[NEW].rate = 0;
    expect_release_after_a_minute();
    drop_packets(&links[NEW]);
    links[NEW].rate = LINK_RATE;
    RUN_UNTIL(is_voter(NEW), 30);
}

Test(catch_up, nothing_is_kept_for_a_removed_receiver, .init = begin_keeping) {
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = NEW};
    cr_assert_eq(replica_box_change(&box, leader, &change).state, REPLICA_CHANGE_DONE);
    expect_nothing_kept();
    replica_note_removed(box.replicas[NEW], raft_members_index(box.replicas[leader]->raft));
    run_seconds(4);
    cr_expect_eq(replica_snapshot_status(box.replicas[NEW]).receive_phase, REPLICA_RECEIVE_NOTHING);
    cr_expect_eq(status_on(NEW).phase, CATCH_UP_NONE);
}

Test(catch_up, a_restarted_sender_removes_the_kept_file, .init = begin_keeping) {
    uint32_t sender = leader;
    uint64_t index = replica_snapshot_status(box.replicas[sender]).position.index;
    box_client_close(&box, writers[sender - 1].client);
    writers[sender - 1].client = NULL;
    replica_box_kill(&box, sender);
    replica_box_boot(&box, sender);
    RUN_UNTIL(replica_state(box.replicas[sender]) == REPLICA_RUNNING && kept_files(sender) == 0, 1);
    cr_expect_eq(replica_snapshot_status(box.replicas[sender]).position.index, index);
    RUN_UNTIL((leader = replica_box_leader(&box)) != 0 && is_voter(NEW), 15);
}

Test(catch_up, a_corrupt_kept_file_is_sent_only_once, .init = begin_keeping) {
    const struct snapshot_file *file = &box.replicas[leader]->sender->files[NEW].file;
    char name[DISK_NAME_SIZE];
    snapshot_sent_name(name, file->position.index, file->check);
    simulated_disk_flip(box.disks[leader], name, file->size - 100, 1);
    RUN_UNTIL(is_voter(NEW), 25);
    cr_expect_eq(replica_snapshot_status(box.replicas[NEW]).receives_failed, 1);
    expect_nothing_kept();
}

Test(catch_up, a_failed_rename_leaves_the_transfer_alone, .init = begin) {
    set_disk(leader, (struct simulated_disk_config){.rename_is_full = true});
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(replica_snapshot_status(box.replicas[leader]).failed >= 2, 3);
    set_disk(leader, (struct simulated_disk_config){0});
    RUN_UNTIL(is_voter(NEW), 12);
    expect_one_transfer(NEW);
    expect_nothing_kept();
}

Test(catch_up, without_hard_links_a_save_restarts_the_transfer, .init = begin) {
    set_disk(leader, (struct simulated_disk_config){.lacks_links = true});
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(statistics(leader)->snapshots_kept == 1, 2);
    saves = false;
    RUN_UNTIL(is_voter(NEW), 15);
    cr_expect_eq(statistics(NEW)->snapshots_installed, 1);
}

/* --- the last resort -------------------------------------------------------------------------- */

/* About 100 writes per second, on all three nodes, are 1.5 times the link's rate. */
static uint64_t begin_heavy_load(void) {
    write_on(leader, 2);
    write_on(leader % 3 + 1, 3);
    write_on((leader + 1) % 3 + 1, 5);
    return run_seconds(2);
}

Test(catch_up, writers_are_slowed_by_at_most_half, .init = begin) {
    uint64_t usual = begin_heavy_load();
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(status_on(leader).slows_writes, 12);
    cr_expect_eq(status_on(leader).phase, CATCH_UP_LOG, "the disk had space for the transfer");
    cr_expect(status_on(leader).falls_behind);
    saves = false;
    for (int i = 0; i < 30 && !is_voter(NEW); i++)
        cr_expect_geq(run_seconds(4), usual * 48 / 100);
    cr_expect(is_voter(NEW));
    expect_one_transfer(NEW);
    links[NEW].rate = 10 * LINK_RATE;
    saves = true;
    expect_nothing_kept();
    cr_expect_geq(run_seconds(2), usual - 1);
}

Test(catch_up, a_hopeless_receiver_costs_half_and_a_stalled_one_nothing, .init = begin) {
    uint64_t usual = begin_heavy_load();
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(status_on(leader).phase == CATCH_UP_LOG, 10);
    links[NEW].rate = LINK_RATE / 4;
    saves = false;
    RUN_UNTIL(status_on(leader).slows_writes, 10);
    for (int i = 0; i < 8; i++) { /* past the renewal of the limit */
        uint64_t rate = run_seconds(10);
        cr_expect(rate >= usual * 48 / 100 && rate <= usual * 3 / 4, "%llu",
                  (unsigned long long)rate);
    }
    links[NEW].rate = 0;
    run_seconds(4);
    cr_expect_geq(run_seconds(2), usual - 1);
}

Test(catch_up, a_very_large_write_ends_the_slowdown, .init = begin) {
    (void)begin_heavy_load();
    add_node(NEW, LINK_RATE);
    RUN_UNTIL(status_on(leader).slows_writes, 12);
    struct box_client *client = replica_box_client(&box, leader);
    struct buffer command = {0};
    buffer_append_format(&command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n%c",
                         20 * LINK_RATE, 20 * LINK_RATE, 0, '\0');
    box_client_send(&box, client, command.data);
    RUN_UNTIL(client->replies.size > 0 && !status_on(leader).slows_writes, 1);
    buffer_clear(&command);
    box_client_close(&box, client);
}

/* --- a small volume --------------------------------------------------------------------------- */

Test(catch_up, writers_are_slowed_before_the_retained_log_outgrows_the_disk) {
    begin_with(5200 * 1000);
    write_on(leader, 1);
    add_node(NEW, LINK_RATE / 4);
    RUN_UNTIL(status_on(leader).slows_writes, 8);
    cr_expect_eq(status_on(leader).phase, CATCH_UP_TRANSFER);
    RUN_UNTIL(statistics(NEW)->snapshots_installed == 1, 25);
    cr_expect_not(status_on(leader).lacks_space);
    expect_one_transfer(NEW);
}

Test(catch_up, the_disk_budget_wins) {
    begin_with(2400 * 1000);
    write_on(leader, 1);
    uint64_t usual = run_seconds(2);
    add_node(NEW, LINK_RATE / 8);
    for (int i = 0; i < 10; i++)
        cr_expect_geq(run_seconds(2), usual * 48 / 100);
    cr_expect(status_on(leader).lacks_space);
    cr_expect_eq(replica_box_leader(&box), leader);
    cr_expect_eq(simulated_disk_figures(box.disks[leader]).full, 0);
    links[NEW].rate = 10 * LINK_RATE;
    RUN_UNTIL(is_voter(NEW), 10);
}

Test(catch_up, writers_are_not_slowed_for_a_transfer_that_keeps_starting_again) {
    begin_with(2400 * 1000);
    write_on(leader, 2);
    uint64_t usual = run_seconds(2);
    add_node(NEW, LINK_RATE / 8);
    saves = false;
    RUN_UNTIL(status_on(leader).slows_writes, 8);
    RUN_UNTIL(status_on(leader).lacks_space && !status_on(leader).slows_writes, 30);
    for (int i = 0; i < 6; i++)
        cr_expect_geq(run_seconds(2), usual * 9 / 10, "round %d", i);
    cr_expect_eq(statistics(NEW)->snapshots_installed, 0);
}

/* --- reports ---------------------------------------------------------------------------------- */

Test(catch_up, malformed_reports_are_refused, .init = begin) {
    static const struct {
        uint32_t node, phase;
        uint64_t done;
        size_t size;
        enum error error;
    } cases[] = {
        {2, CATCH_UP_LOAD, 5, 31, ERROR_MALFORMED},
        {0, CATCH_UP_LOAD, 5, 32, ERROR_MALFORMED},
        {RAFT_NODES_MAX + 1, CATCH_UP_LOAD, 5, 32, ERROR_MALFORMED},
        {2, CATCH_UP_PHASES, 5, 32, ERROR_MALFORMED},
        {2, CATCH_UP_LOAD, 11, 32, ERROR_MALFORMED},
        {2, CATCH_UP_LOAD, 5, 32, ERROR_NONE},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char body[32] = {0};
        store_u32(body, cases[i].node);
        store_u32(body + 4, cases[i].phase);
        store_u64(body + 16, cases[i].done);
        store_u64(body + 24, 10);
        cr_expect_eq(catch_up_receive_report(box.replicas[1], 2, bytes_of(body, cases[i].size)),
                     cases[i].error, "case %zu", i);
        cr_expect_eq(replica_catch_up_status(box.replicas[1], 2).phase,
                     cases[i].error == ERROR_NONE ? CATCH_UP_LOAD : CATCH_UP_NONE);
    }
}
