/* test_shard_pubsub.c: PUBLISH across shards, and sharded channels whose slot moves. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/shards/relay.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/pause.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS, CLIENTS_MAX = 8 };

static struct shard_box box;
static struct client {
    uint32_t group;
    struct box_client *box;
} clients[CLIENTS_MAX];
static uint32_t client_count;

static void begin(uint32_t groups, uint32_t nodes) {
    shard_box_begin(&box, groups, nodes);
    shard_box_meet_all(&box);
}

static void end(void) {
    for (uint32_t i = 0; i < client_count; i++)
        box_client_close(&box.groups[clients[i].group], clients[i].box);
    shard_box_end(&box);
}

static struct client *connect_to(uint32_t group, uint32_t node) {
    cr_assert_lt(client_count, CLIENTS_MAX);
    clients[client_count] = (struct client){group, replica_box_client(&box.groups[group], node)};
    return &clients[client_count++];
}

static uint32_t follower_of(uint32_t group) {
    return shard_box_leader(&box, group) % box.groups[group].count + 1;
}

static void send_text(struct client *client, const char *text) {
    box_client_send(&box.groups[client->group], client->box, text);
}

static const char *received(struct client *client) {
    shard_box_run(&box, 30 * MS);
    return shard_box_take(&box, client->box);
}

static const char *ask(struct client *client, const char *text) {
    send_text(client, text);
    return received(client);
}

static struct replica_statistics *statistics_of(uint32_t group) {
    return replica_statistics(shard_box_replica(&box, group));
}

/* --- PUBLISH ---------------------------------------------------------------------------------- */

#define MESSAGE(text) "*3 $7 message $1 c $1 " text

static struct client *subscribe(uint32_t group, uint32_t node) {
    struct client *client = connect_to(group, node);
    EXPECT(ask(client, "SUBSCRIBE c\r\n"), "*3 $9 subscribe $1 c :1");
    return client;
}

static void publish_numbers(struct client *client, uint32_t first, uint32_t count,
                            uint64_t gap_us) {
    for (uint32_t number = first; number < first + count; number++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "PUBLISH c n%u\r\n", number);
        send_text(client, text);
        shard_box_run(&box, gap_us);
    }
}

struct sequence {
    uint32_t count, first, last;
};

/* Fails unless the numbers that the client has received rise. */
static struct sequence take_numbers(struct client *client) {
    struct sequence sequence = {0};
    for (const char *at = received(client); (at = strstr(at, " n")) != NULL; at++) {
        uint32_t number = (uint32_t)strtoul(at + 2, NULL, 10);
        cr_assert(sequence.count == 0 || number > sequence.last, "%u after %u", number,
                  sequence.last);
        if (sequence.count++ == 0) sequence.first = number;
        sequence.last = number;
    }
    return sequence;
}

Test(relay, reaches_subscribers_and_patterns_once_and_counts_the_own_shard) {
    begin(3, 3);
    struct client *own = subscribe(A, follower_of(A)), *other = subscribe(B, follower_of(B));
    struct client *pattern = connect_to(C, follower_of(C)), *writer = connect_to(A, follower_of(A));
    (void)ask(pattern, "PSUBSCRIBE *\r\n");
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), ":1");
    EXPECT(ask(writer, "MULTI\r\nPUBLISH c 2\r\nEXEC\r\n"), "+OK +QUEUED *1 :1");
    EXPECT(ask(writer, "EVAL \"return redis.call('publish', 'c', 3)\" 0\r\n"), ":1");
    shard_box_run(&box, 2 * SECOND);
    EXPECT(received(own), MESSAGE("1") " " MESSAGE("2") " " MESSAGE("3"));
    EXPECT(received(other), MESSAGE("1") " " MESSAGE("2") " " MESSAGE("3"));
    EXPECT(received(pattern), "*4 $8 pmessage $1 * $1 c $1 1 *4 $8 pmessage $1 * $1 c $1 2 "
                              "*4 $8 pmessage $1 * $1 c $1 3");
    cr_expect_eq(statistics_of(A)->publish_relayed, 6);
    cr_expect_eq(statistics_of(B)->publish_relayed + statistics_of(C)->publish_relayed, 0);
    end();
}

Test(relay, leaves_events_and_sharded_messages_in_their_shard) {
    begin(2, 1);
    struct client *other = connect_to(B, 1), *own = connect_to(A, 1), *writer = connect_to(A, 1);
    (void)ask(other, "PSUBSCRIBE *\r\nSUBSCRIBE __pubsub__:c\r\n");
    EXPECT(ask(writer, "RAFT SET notify-keyspace-events 4095\r\n"), "+OK");
    (void)ask(own, "PSUBSCRIBE *\r\nSUBSCRIBE c\r\nSSUBSCRIBE c\r\n");
    EXPECT(ask(writer, "SET k v\r\nSPUBLISH c 1\r\n"), "+OK :1");
    cr_expect_not_null(strstr(received(own), "__keyspace@0__:k"));
    shard_box_run(&box, SECOND);
    EXPECT(received(other), "");
    end();
}

Test(relay, needs_no_entry_in_a_shard_without_subscribers) {
    begin(2, 3);
    shard_box_run(&box, 3 * SECOND);
    (void)ask(connect_to(B, follower_of(B)), "SUBSCRIBE other\r\n");
    uint64_t entries = statistics_of(B)->entries_applied;
    publish_numbers(connect_to(A, follower_of(A)), 1, 20, 10 * MS);
    shard_box_run(&box, 50 * MS);
    cr_expect_eq(statistics_of(A)->publish_relayed, 20);
    cr_expect_eq(statistics_of(B)->entries_applied, entries);
    end();
}

Test(relay, loses_nothing_if_messages_are_lost_repeated_and_reordered) {
    begin(3, 3);
    struct client *first = subscribe(B, follower_of(B)), *second = subscribe(C, follower_of(C));
    box.lost_percent = box.repeated_percent = 30;
    publish_numbers(connect_to(A, follower_of(A)), 1, 1000, 3 * MS);
    shard_box_run(&box, 4 * SECOND);
    cr_expect_eq(take_numbers(first).count, 1000);
    cr_expect_eq(take_numbers(second).count, 1000);
    cr_expect_eq(statistics_of(A)->publish_relay_dropped, 0);
    end();
}

Test(relay, divides_a_burst_into_batches) {
    begin(2, 1);
    struct client *reader = subscribe(B, 1);
    EXPECT(ask(connect_to(A, 1),
               "EVAL \"for i = 1, 20000 do redis.call('publish', 'c', 'n' .. i) end\" 0\r\n"),
           "$-1");
    cr_expect_eq(take_numbers(reader).count, 20000);
    end();
}

static size_t largest_message;

static void note_size(uint32_t group, struct bytes message) {
    (void)group;
    if (message.size > largest_message) largest_message = message.size;
}

Test(relay, divides_large_messages_into_batches) {
    begin(2, 1);
    box.observe = note_size;
    EXPECT(ask(connect_to(A, 1),
               "EVAL \"for i = 1, 3 do "
               "redis.call('publish', 'c', string.rep('x', 1500000)) end\" 0\r\n"),
           "$-1");
    cr_expect_eq(statistics_of(A)->publish_relayed, 3);
    cr_expect_eq(largest_message / 1500000, 1);
    end();
}

Test(relay, ends_with_cluster_mode) {
    begin(2, 1);
    struct client *writer = connect_to(A, 1);
    box.is_cut[B] = true;
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), ":0");
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B)),
           "+OK");
    EXPECT(ask(writer, "PUBLISH c 2\r\nRAFT SET cluster-enabled 0\r\n"), ":0 +OK");
    cr_expect_null(shard_box_replica(&box, A)->shard_relay);
    cr_expect_eq(statistics_of(A)->publish_relay_dropped, 1);
    end();
}

Test(relay, loses_nothing_when_the_receiving_leader_dies) {
    begin(2, 3);
    struct client *reader = subscribe(B, follower_of(B)), *writer = connect_to(A, follower_of(A));
    publish_numbers(writer, 1, 100, MS);
    replica_box_kill(&box.groups[B], shard_box_leader(&box, B));
    publish_numbers(writer, 101, 200, 10 * MS);
    shard_box_run(&box, SECOND);
    cr_expect_eq(take_numbers(reader).count, 300);
    end();
}

Test(relay, keeps_the_order_when_the_sending_leader_is_partitioned) {
    begin(2, 3);
    struct client *reader = subscribe(B, follower_of(B)), *writer = connect_to(A, follower_of(A));
    uint32_t former = shard_box_leader(&box, A);
    box.repeated_percent = 50;
    publish_numbers(writer, 1, 100, MS);
    box.groups[A].cut[former] = true;
    publish_numbers(writer, 101, 100, 10 * MS);
    box.groups[A].cut[former] = false;
    publish_numbers(writer, 201, 100, 10 * MS);
    shard_box_run(&box, SECOND);
    cr_expect_eq(take_numbers(reader).count, 300);
    end();
}

static bool is_disconnected(const struct client *client) {
    return client->box->session->ending != SESSION_STAYS;
}

Test(relay, loses_nothing_when_the_sending_leader_dies_while_a_shard_is_slow) {
    begin(2, 3);
    struct client *reader = subscribe(B, follower_of(B)), *writer = connect_to(A, follower_of(A));
    publish_numbers(writer, 1, 10, 10 * MS);
    box.is_cut[B] = true;
    publish_numbers(writer, 11, 10, 10 * MS);
    replica_box_kill(&box.groups[A], shard_box_leader(&box, A));
    publish_numbers(writer, 21, 10, 100 * MS);
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    cr_expect_eq(take_numbers(reader).count, 30);
    cr_expect_not(is_disconnected(reader));
    end();
}

/* B has logged none of the messages, so only A's log shows that they were acknowledged. */
Test(relay, disconnects_no_subscriber_after_restarts_that_have_lost_nothing) {
    begin(2, 1);
    publish_numbers(connect_to(A, 1), 1, 10, MS);
    shard_box_run(&box, 2 * SECOND);
    box_client_close(&box.groups[A], clients[--client_count].box);
    cr_assert(replica_box_snapshot(&box.groups[A], 1));
    replica_box_kill(&box.groups[A], 1);
    replica_box_kill(&box.groups[B], 1);
    replica_box_boot(&box.groups[B], 1);
    shard_box_run(&box, SECOND);
    struct client *reader = subscribe(B, 1);
    replica_box_boot(&box.groups[A], 1);
    shard_box_run(&box, SECOND);
    EXPECT(ask(connect_to(A, 1), "PUBLISH c m\r\n"), ":0");
    shard_box_run(&box, SECOND);
    EXPECT(received(reader), MESSAGE("m"));
    cr_expect_not(is_disconnected(reader));
    end();
}

Test(relay, disconnects_subscribers_if_a_snapshot_covers_unsent_messages) {
    begin(2, 1);
    struct client *reader = subscribe(B, 1), *sharded = connect_to(B, 1), *other = connect_to(B, 1);
    shard_box_migrate(&box, A, B, (struct slot_range){15495, 15495});
    EXPECT(ask(sharded, "SSUBSCRIBE a\r\n"), "*3 $10 ssubscribe $1 a :1");
    box.is_cut[B] = true;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
    cr_assert(replica_box_snapshot(&box.groups[A], 1));
    replica_box_kill(&box.groups[A], 1);
    box.is_cut[B] = false;
    replica_box_boot(&box.groups[A], 1);
    AWAIT(is_disconnected(reader));
    struct client *again = subscribe(B, 1);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("2")), ":0");
    shard_box_run(&box, 3 * SECOND);
    EXPECT(received(reader), "");
    EXPECT(received(again), MESSAGE("2"));
    cr_expect_not(is_disconnected(again) || is_disconnected(sharded) || is_disconnected(other));
    end();
}

Test(relay, disconnects_subscribers_when_a_shard_is_given_up) {
    begin(2, 3);
    struct client *reader = subscribe(A, follower_of(A));
    box.is_cut[B] = true;
    shard_box_run(&box, 5 * SECOND);
    cr_expect_not(is_disconnected(reader));
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B), BYTES("FORCE")),
           "+OK");
    AWAIT(is_disconnected(reader));
    end();
}

/* Its successor may have confirmed a subscription. */
Test(relay, is_not_acknowledged_by_a_leader_without_a_majority) {
    begin(2, 3);
    struct client *writer = connect_to(A, 1);
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), ":0");
    box.groups[B].cut[shard_box_leader(&box, B)] = true;
    EXPECT(ask(writer, "PUBLISH c 2\r\n"), ":0");
    cr_expect_eq(statistics_of(A)->publish_relayed, 1);
    memset(box.groups[B].cut, 0, sizeof(box.groups[B].cut));
    AWAIT(statistics_of(A)->publish_relayed == 2);
    end();
}

Test(relay, exchanges_messages_with_an_older_shard) {
    shard_box_begin_older(&box, 2, 3, B);
    shard_box_meet_all(&box);
    struct client *readers[] = {subscribe(A, follower_of(A)), subscribe(B, follower_of(B))};
    struct client *writers[] = {connect_to(A, follower_of(A)), connect_to(B, follower_of(B))};
    for (uint32_t group = A; group <= B; group++) {
        publish_numbers(writers[group], 20 * group + 1, 10, 10 * MS);
        replica_box_kill(&box.groups[group], shard_box_leader(&box, group));
        publish_numbers(writers[group], 20 * group + 11, 10, 200 * MS);
    }
    for (uint32_t group = A; group <= B; group++) {
        cr_expect_eq(take_numbers(readers[group]).count, 40);
        cr_expect_not(is_disconnected(readers[group]));
    }
    end();
}

static struct client *connect_standalone(uint32_t group, uint32_t node) {
    struct client *client = connect_to(group, node);
    client->box->session->is_standalone = true;
    return client;
}

#define TEN_PATTERNS "c* c** c*** *c **c ***c *c* **c* *c** ? "

static const struct {
    const char *requests, *replies;
} count_cases[] = {
    {"PUBLISH c 1\r\n", ":12"},
    {"PUBLISH none 1\r\n", ":0"},
    {"PUBLISH c 1\r\nGET k\r\nPUBLISH d 1\r\nPUBLISH none 1\r\nPUBLISH c 1\r\nGET k\r\n",
     ":12 $-1 :1 :0 :12 $-1"},
    {"MULTI\r\nPUBLISH c 1\r\nPUBSUB NUMPAT\r\nPUBLISH d 1\r\nEXEC\r\n",
     "+OK +QUEUED +QUEUED +QUEUED *3 :12 :0 :1"},
    {"PUBLISH c\r\nPUBLISH d 1\r\n", "-ERR wrong number of arguments for 'publish' command :1"},
    {"EVAL \"return redis.call('publish', 'c', 1)\" 0\r\n", ":1"},
};

Test(relay, counts_all_shards_for_a_standalone_client) {
    begin(3, 3);
    (void)subscribe(A, 1);
    (void)subscribe(B, follower_of(B));
    (void)ask(connect_to(C, follower_of(C)), "PSUBSCRIBE " TEN_PATTERNS "\r\n");
    struct client *writers[] = {connect_standalone(A, shard_box_leader(&box, A)),
                                connect_standalone(A, follower_of(A))};
    for (size_t i = 0; i < 2 * COUNT_OF(count_cases); i++) {
        send_text(writers[i % 2], count_cases[i / 2].requests);
        shard_box_run(&box, 100 * MS);
        EXPECT(received(writers[i % 2]), count_cases[i / 2].replies);
    }
    end();
}

Test(relay, counts_through_failovers_and_waits_only_once_for_a_dead_shard) {
    begin(2, 3);
    (void)subscribe(B, follower_of(B));
    struct client *writer = connect_standalone(A, follower_of(A));
    for (uint32_t group = A; group <= B; group++) {
        box.is_cut[B] = true;
        EXPECT(ask(writer, "GET k\r\nPUBLISH c 1\r\nGET k\r\n"), "$-1");
        replica_box_kill(&box.groups[group], shard_box_leader(&box, group));
        box.is_cut[B] = false;
        AWAIT(writer->box->replies.size > 0);
        EXPECT(received(writer), ":1 $-1");
    }
    box.is_cut[B] = true;
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), "");
    shard_box_run(&box, 2 * SECOND);
    EXPECT(ask(writer, "PUBLISH c 2\r\n"), ":0 :0");
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    EXPECT(ask(writer, "PUBLISH c 3\r\n"), ":1");
    end();
}

Test(relay, sends_only_unacknowledged_messages_after_a_restart) {
    begin(2, 1);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("0")), ":0");
    shard_box_run(&box, 50 * MS);
    struct client *reader = subscribe(B, 1);
    box.is_cut[B] = true;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
    replica_box_kill(&box.groups[A], 1);
    box.is_cut[B] = false;
    replica_box_boot(&box.groups[A], 1);
    shard_box_run(&box, SECOND);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("2")), ":0");
    shard_box_run(&box, SECOND);
    EXPECT(received(reader), MESSAGE("1") " " MESSAGE("2"));
    end();
}

Test(relay, does_not_blame_another_shard_for_its_own_slow_command) {
    begin(2, 1);
    struct client *reader = subscribe(B, 1);
    box.is_cut[B] = true;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
    box.groups[A].now_us += 12L * SECOND;
    shard_box_run(&box, 100L * MS);
    cr_expect_not(shard_box_state(&box, A)->records[1].is_unreachable);
    shard_box_run(&box, 3L * SECOND);
    cr_expect(shard_box_state(&box, A)->records[1].is_unreachable);
    box.is_cut[B] = false;
    shard_box_run(&box, SECOND);
    EXPECT(received(reader), MESSAGE("1"));
    end();
}

static void publish_bytes(size_t size) {
    char *text = memory_allocate(size);
    memset(text, 'x', size);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), bytes_of(text, size)), ":0");
    memory_release(text);
}

Test(relay, gives_up_on_a_dead_shard_without_delaying_the_others) {
    begin(3, 1);
    struct client *alive = subscribe(B, 1), *dead = subscribe(C, 1), *writer = connect_to(A, 1);
    box.is_cut[C] = true;
    publish_bytes(512 << 10);
    (void)received(alive);
    publish_numbers(writer, 1, 50, MS);
    cr_expect_eq(take_numbers(alive).count, 50);
    shard_box_run(&box, 11 * SECOND);
    cr_expect_eq(statistics_of(A)->publish_relay_dropped, 51);
    cr_expect_lt(box.bytes_to[C], 600 << 10, "the messages were sent only once");

    for (int i = 0; i < 4; i++)
        publish_bytes(512 << 10);
    cr_expect_geq(statistics_of(A)->publish_relay_dropped, 51 + 2, "at most 1 MiB is kept");
    publish_numbers(writer, 51, 10, MS);
    box.is_cut[C] = false;
    shard_box_run(&box, SECOND);
    EXPECT(received(dead), "");
    cr_expect(is_disconnected(dead));
    cr_expect_not(is_disconnected(alive));
    end();
}

Test(relay, passes_a_large_message_and_disconnects_for_an_oversized_one) {
    begin(2, 1);
    struct client *reader = subscribe(B, 1);
    publish_bytes(3 << 20);
    shard_box_run(&box, 5 * SECOND); /* A build with tiny limits writes it in many parts. */
    /* Criterion hangs if a later expectation fails with the whole message in its text. */
    cr_assert_gt(strlen(received(reader)), 3 << 20);
    char *oversized = memory_allocate(32 << 20); /* It is never read. */
    relay_published(shard_box_replica(&box, A), BYTES("c"), bytes_of(oversized, 32 << 20));
    memory_release(oversized);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
    EXPECT(received(reader), "");
    cr_expect(is_disconnected(reader));
    cr_expect_eq(statistics_of(A)->publish_relay_dropped, 1);
    end();
}

/* The first copy is lost, as if the receiver had discarded it. */
Test(relay, drops_only_a_large_message_that_finds_no_memory) {
    static const struct {
        size_t size;
        bool lacks_room;
        uint64_t dropped;
    } cases[] = {{3 << 20, false, 0}, {1 << 20, true, 0}, {3 << 20, true, 1}};
    begin(2, 1);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        box.is_cut[B] = true;
        publish_bytes(cases[i].size);
        shard_box_run(&box, 20 * MS);
        EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
        shard_box_replica(&box, B)->free_memory.lacks_room_until_us =
            cases[i].lacks_room ? UINT64_MAX : 0;
        box.is_cut[B] = false;
        shard_box_run(&box, SECOND);
        cr_expect_eq(statistics_of(A)->publish_relay_dropped, cases[i].dropped, "%zu", i);
        cr_expect_eq(statistics_of(A)->publish_relayed, 2 * (i + 1) - cases[i].dropped, "%zu", i);
    }
    end();
}

Test(relay, waits_for_a_shard_whose_disk_is_full) {
    begin(2, 1);
    struct client *reader = subscribe(B, 1), *writer = connect_to(A, 1);
    struct simulated_disk_config disk = {.capacity_bytes = 1, .delay_min_us = 100};
    disk.delay_max_us = disk.delay_min_us;
    simulated_disk_configure(box.groups[B].disks[1], &disk);
    uint32_t count = 0;
    while (!replica_disk_is_full(shard_box_replica(&box, B))) {
        cr_assert_lt(count, 10000);
        publish_numbers(writer, ++count, 1, MS);
    }
    publish_numbers(writer, count + 1, 100, 10 * MS);
    uint32_t early = take_numbers(reader).count;
    cr_expect_leq(early, count);
    disk.capacity_bytes = 0;
    simulated_disk_configure(box.groups[B].disks[1], &disk);
    shard_box_run(&box, 3 * SECOND);
    cr_expect_eq(early + take_numbers(reader).count, count + 100);
    end();
}

static const struct command pause_rows[] = {
    {.id = 990, .name = "client", .arity = -2, .place = COMMAND_SESSION},
    {.id = 991,
     .name = "client|pause",
     .run = pause_run,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE},
};
static const struct command_family pause_family = {pause_rows, COUNT_OF(pause_rows)};

Test(relay, delivers_during_a_pause_and_leaves_the_replication_offset) {
    begin(2, 1);
    command_registry_add(box.groups[B].registry, &pause_family);
    struct client *reader = subscribe(B, 1), *admin = connect_to(B, 1);
    EXPECT(ask(admin, "RAFT EFFECTS ON 0 100000\r\nCLIENT PAUSE 100000 WRITE\r\n"), "+OK +OK");
    const struct effects_state *effects =
        storages_effects_state(replica_storages(shard_box_replica(&box, B)));
    uint64_t offset = effects->offset;
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("PUBLISH"), BYTES("c"), BYTES("1")), ":0");
    EXPECT(received(reader), MESSAGE("1"));
    cr_expect_eq(effects->offset, offset);
    end();
}

Test(relay, a_forgotten_shard_keeps_no_subscribers_until_it_joins_again) {
    begin(2, 3);
    struct client *readers[] = {subscribe(B, shard_box_leader(&box, B)),
                                subscribe(B, follower_of(B)), subscribe(A, 1)};
    struct client *other = connect_to(B, 1), *late = connect_to(B, follower_of(B));
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B)),
           "+OK");
    AWAIT(session_may_end(readers[0]->box->session) && session_may_end(readers[1]->box->session));
    cr_expect_not(session_may_end(readers[2]->box->session));
    EXPECT(ask(other, "UNSUBSCRIBE\r\n"), "*3 $11 unsubscribe $-1 :0");
    cr_expect_not(session_may_end(other->box->session));
    EXPECT(ask(late, "PSUBSCRIBE c*\r\n"),
           "-CLUSTERDOWN this shard was removed from its cluster: not executed");
    cr_expect(session_may_end(late->box->session));

    EXPECT(shard_box_meet(&box, B, A), "+OK");
    shard_box_run(&box, SECOND);
    struct client *reader = subscribe(B, follower_of(B));
    EXPECT(ask(connect_to(A, 1), "PUBLISH c m\r\n"), ":1");
    EXPECT(received(reader), MESSAGE("m"));
    end();
}

#define REMOVED "-" REPLY_SHARD_REMOVED

static void forget(uint32_t group) {
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, group)),
           "+OK");
}

Test(relay, a_forgotten_shard_publishes_before_and_after_it_knows_that) {
    begin(3, 3);
    shard_box_run(&box, 2 * SECOND);
    struct client *readers[] = {subscribe(A, follower_of(A)), subscribe(C, follower_of(C))};
    struct client *writer = connect_to(B, follower_of(B));
    box.is_cut[B] = true;
    forget(B);
    publish_numbers(writer, 1, 10, MS);
    box.is_cut[B] = false;
    publish_numbers(writer, 11, 190, 10 * MS);
    cr_assert(shard_is_forgotten(&shard_box_state(&box, B)->records[SHARD_SELF]));
    replica_box_kill(&box.groups[B], shard_box_leader(&box, B));
    replica_box_kill(&box.groups[A], shard_box_leader(&box, A));
    publish_numbers(writer, 201, 100, 10 * MS);
    shard_box_run(&box, 3 * SECOND);
    for (size_t i = 0; i < COUNT_OF(readers); i++)
        cr_expect_eq(take_numbers(readers[i]).count, 300);

    (void)received(writer);
    box.is_cut[B] = true;
    shard_box_run(&box, 5 * SECOND);
    EXPECT(ask(writer, "PUBLISH c m\r\nMULTI\r\nPUBLISH c m\r\nEXEC\r\n"),
           REMOVED " +OK +QUEUED *1 " REMOVED);
    end();
}

Test(relay, a_forgotten_shard_relays_nothing_after_a_change_of_users_that_it_has_missed) {
    begin(2, 1);
    struct client *reader = subscribe(A, 1), *writer = connect_to(B, 1);
    forget(B);
    shard_box_run(&box, 2 * SECOND);
    EXPECT(ask(writer, "PUBLISH c 1\r\n"), ":0");
    EXPECT(received(reader), MESSAGE("1"));
    box.is_cut[B] = true;
    EXPECT(ask(connect_to(A, 1), "RAFT USER default allchannels -publish\r\n"), "+OK");
    EXPECT(ask(writer, "PUBLISH c 2\r\n"), ":0");
    box.is_cut[B] = false;
    shard_box_run(&box, 12 * SECOND);
    EXPECT(received(reader), "");
    cr_expect(is_disconnected(reader));
    end();
}

Test(relay, a_lost_shard_refuses_to_publish) {
    begin(2, 1);
    box.is_cut[B] = true;
    shard_box_run(&box, 5 * SECOND);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B), BYTES("FORCE")),
           "+OK");
    box.is_cut[B] = false;
    AWAIT(shard_is_forgotten(&shard_box_state(&box, B)->records[SHARD_SELF]));
    EXPECT(ask(connect_to(B, 1), "PUBLISH c m\r\n"), REMOVED);
    end();
}

Test(relay, a_forgotten_shard_refuses_to_publish_to_an_older_one) {
    begin(2, 1);
    forget(B);
    AWAIT(shard_is_forgotten(&shard_box_state(&box, B)->records[SHARD_SELF]));
    shard_box_run(&box, 2 * SECOND);
    struct shard_state *state = storages_shards(replica_storages(shard_box_replica(&box, B)));
    cr_expect(shard_state_may_publish(state));
    state->records[SHARD_SELF + 1].status.level = LEVEL_OF_REMOVED_RELAY - 1;
    cr_expect_not(shard_state_may_publish(state));
    end();
}

/* --- sharded channels ------------------------------------------------------------------------- */

/* The slots of "a" and "b" are 15495 and 3300. */
static const struct slot_range slot_of_a = {15495, 15495};

#define SUBSCRIBED(channel, count) "*3 $10 ssubscribe $4 " channel " :" count
#define UNSUBSCRIBED(channel, count) "*3 $12 sunsubscribe $4 " channel " :" count
#define MOVED_TO_B "-MOVED 15495 b:1"

Test(sharded_channels, end_on_every_node_when_their_slot_moves) {
    begin(2, 3);
    struct client *both = connect_to(A, follower_of(A));
    struct client *only = connect_to(A, shard_box_leader(&box, A));
    (void)ask(both, "SSUBSCRIBE {a}1 {a}2\r\nSSUBSCRIBE {b}1\r\nSUBSCRIBE {a}1\r\n");
    (void)ask(only, "SSUBSCRIBE {a}1\r\n");
    shard_box_migrate(&box, A, B, slot_of_a);
    EXPECT(received(both), UNSUBSCRIBED("{a}2", "2") " " UNSUBSCRIBED("{a}1", "1"));
    EXPECT(received(only), UNSUBSCRIBED("{a}1", "0"));
    EXPECT(ask(only, "PUBSUB SHARDCHANNELS\r\nSPUBLISH {b}1 x\r\n"), "*1 $4 {b}1 :1");
    cr_expect_eq(both->box->session->subscriptions, 2);
    cr_expect_not_null(strstr(ask(only, "SSUBSCRIBE {a}1\r\n"), "-MOVED 15495 "));
    cr_expect_not_null(strstr(ask(only, "SPUBLISH {a}1 x\r\n"), "-MOVED 15495 "));
    end();
}

Test(sharded_channels, end_when_their_group_joins_a_cluster) {
    shard_box_begin(&box, 2, 1);
    struct client *client = connect_to(B, 1);
    EXPECT(ask(client, "SSUBSCRIBE {a}1\r\n"), SUBSCRIBED("{a}1", "1"));
    shard_box_meet_all(&box);
    EXPECT(received(client), UNSUBSCRIBED("{a}1", "0"));
    cr_expect_eq(client->box->session->subscriptions, 0);
    end();
}

/* The lists of a node that has loaded a snapshot have another order. */
Test(sharded_channels, end_in_the_same_order_after_a_snapshot) {
    begin(2, 3);
    uint32_t restarted = follower_of(A);
    struct client *client = connect_to(A, shard_box_leader(&box, A));
    (void)ask(client, "SSUBSCRIBE {a}1 {a}2 {a}3 {a}4\r\nSSUBSCRIBE {b}1 {b}2\r\n"
                      "SSUBSCRIBE {a}5 {a}6\r\nSUNSUBSCRIBE {a}1 {a}3\r\n");
    shard_box_run(&box, 200 * MS);
    cr_assert(replica_box_snapshot(&box.groups[A], restarted));
    replica_box_kill(&box.groups[A], restarted);
    replica_box_boot(&box.groups[A], restarted);
    shard_box_run(&box, SECOND);
    shard_box_migrate(&box, A, B, slot_of_a);
    cr_expect_eq(client->box->session->subscriptions, 2);
    end();
}

/* The client's node has not seen the slot move, so it passes the commands to the leader. */
static const struct {
    const char *requests, *replies;
    uint32_t subscriptions;
    bool returns; /* the slot moves back before they are applied */
} in_flight_cases[] = {
    {"SSUBSCRIBE {a}2\r\n", UNSUBSCRIBED("{a}1", "0") " MOVED", 0, false},
    {"SSUBSCRIBE {a}1\r\n", UNSUBSCRIBED("{a}1", "0") " MOVED", 0, false},
    {"SSUBSCRIBE {a}1\r\nSSUBSCRIBE {b}1\r\nSSUBSCRIBE {a}1\r\n",
     UNSUBSCRIBED("{a}1", "0") " MOVED " SUBSCRIBED("{b}1", "1") " MOVED", 1, false},
    {"SUNSUBSCRIBE\r\n", UNSUBSCRIBED("{a}1", "0") " *3 $12 sunsubscribe $-1 :0", 0, false},
    {"SSUBSCRIBE {a}1\r\n", UNSUBSCRIBED("{a}1", "0") " " SUBSCRIBED("{a}1", "1"), 1, true},
    {"SSUBSCRIBE {a}1\r\nSUNSUBSCRIBE {a}1\r\n",
     UNSUBSCRIBED("{a}1", "0") " " SUBSCRIBED("{a}1", "1") " " UNSUBSCRIBED("{a}1", "0"), 0, true},
};

/* Replaces each redirection by the word MOVED. */
static const char *without_addresses(const char *replies) {
    static char text[512];
    size_t size = 0;
    while (*replies != '\0' && size + 6 < sizeof(text)) {
        if (strncmp(replies, "-MOVED 15495 b:", 15) == 0) {
            size += (size_t)snprintf(text + size, 6, "MOVED");
            replies += strlen(MOVED_TO_B);
        } else {
            text[size++] = *replies++;
        }
    }
    text[size] = '\0';
    return text;
}

Test(sharded_channels, keep_the_connection_and_its_context_with_commands_in_flight) {
    begin(2, 3);
    uint32_t node = follower_of(A);
    for (size_t i = 0; i < COUNT_OF(in_flight_cases); i++) {
        struct client *client = connect_to(A, node);
        EXPECT(ask(client, "SSUBSCRIBE {a}1\r\n"), SUBSCRIBED("{a}1", "1"));
        box.groups[A].cut[node] = true;
        send_text(client, in_flight_cases[i].requests);
        shard_box_migrate(&box, A, B, slot_of_a);
        if (in_flight_cases[i].returns) shard_box_migrate(&box, B, A, slot_of_a);
        box.groups[A].cut[node] = false;
        shard_box_run(&box, 2 * SECOND);
        EXPECT(without_addresses(received(client)), in_flight_cases[i].replies);
        cr_expect_eq(client->box->session->ending, SESSION_STAYS, "case %zu", i);
        cr_expect_eq(client->box->session->subscriptions, in_flight_cases[i].subscriptions,
                     "case %zu", i);
        (void)ask(client, "SUNSUBSCRIBE\r\n");
        if (!in_flight_cases[i].returns) shard_box_migrate(&box, B, A, slot_of_a);
        shard_box_run(&box, 200 * MS);
    }
    end();
}

Test(sharded_channels, are_disconnected_by_a_node_that_learns_of_the_move_from_a_snapshot) {
    begin(2, 3);
    uint32_t node = follower_of(A), leader = shard_box_leader(&box, A);
    struct client *client = connect_to(A, node);
    EXPECT(ask(client, "SSUBSCRIBE {a}1\r\n"), SUBSCRIBED("{a}1", "1"));
    box.groups[A].cut[node] = true;
    shard_box_migrate(&box, A, B, slot_of_a);
    for (int i = 0; i < 4; i++)
        publish_bytes(48 << 10);
    cr_assert(replica_box_snapshot(&box.groups[A], leader));
    shard_box_run(&box, SECOND);
    box.groups[A].cut[node] = false;
    shard_box_run(&box, 2 * SECOND);
    cr_assert_eq(replica_statistics(box.groups[A].replicas[node])->snapshots_installed, 1);
    cr_expect_neq(client->box->session->ending, SESSION_STAYS);
    end();
}

/* The plan cannot tell the subscription that exists from the one that is refused. */
Test(sharded_channels, are_disconnected_if_cluster_mode_refuses_one_that_they_have) {
    shard_box_begin(&box, 1, 3);
    uint32_t node = follower_of(A);
    struct client *admin = connect_to(A, shard_box_leader(&box, A)), *client = connect_to(A, node);
    EXPECT(ask(admin, "RAFT SET cluster-enabled 0\r\n"), "+OK");
    shard_box_run(&box, 200 * MS);
    EXPECT(ask(client, "SSUBSCRIBE {a}1\r\n"), SUBSCRIBED("{a}1", "1"));
    box.groups[A].cut[node] = true;
    send_text(client, "SSUBSCRIBE {a}1 {b}1\r\n");
    EXPECT(ask(admin, "RAFT SET cluster-enabled 1\r\n"), "+OK");
    box.groups[A].cut[node] = false;
    shard_box_run(&box, 2 * SECOND);
    cr_expect_neq(client->box->session->ending, SESSION_STAYS);
    end();
}
