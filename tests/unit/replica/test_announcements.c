/* After slow entries, a leader announces each commit before it applies it (drain.c). */
#include <criterion/criterion.h>

#include "src/replica/state/replica_internal.h"
#include "tests/unit/fixtures/replica_box.h"

enum { NODES = 3, HELD_MAX = 64, FAST_US = 900, SLOW_US = 20 * 1000 };
enum { LEADER, FIRST_FOLLOWER, SECOND_FOLLOWER };

static struct replica_box box;
static uint32_t nodes[NODES]; /* the leader first */
static uint64_t entry_us;     /* the time that each entry takes */

/* The followers' packets to the leader. */
static struct {
    uint32_t from;
    struct replica_packet *packet;
} held[HELD_MAX];
static uint32_t held_count;

static uint64_t read_clock_us(void) {
    static uint64_t now_us;
    return now_us += entry_us;
}

static void configure(struct replica_config *config) {
    config->apply_clock_us = read_clock_us;
}

static struct replica *replica_at(uint32_t place) {
    return box.replicas[nodes[place]];
}

static uint64_t announced(void) {
    return replica_statistics(replica_at(LEADER))->commits_announced;
}

static void write_once(uint64_t us) {
    entry_us = us;
    struct box_client *client = replica_box_client(&box, nodes[LEADER]);
    box_client_send(&box, client, "SET other 1\r\n");
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    box_client_close(&box, client);
}

static void begin(uint32_t count, uint64_t us) {
    entry_us = 0;
    replica_box_init(&box, count);
    box.configure = configure;
    uint32_t leader = replica_box_start(&box);
    for (uint32_t i = 0; i < count; i++)
        nodes[i] = (leader + i - 1) % count + 1;
    replica_box_run(&box, 1000L * 1000);
    write_once(us);
}

static bool hold_acknowledgement(uint32_t from, struct replica_packet *packet) {
    if (packet->to != nodes[LEADER] || packet->head.data[0] != PACKET_RAFT) return false;
    cr_assert_lt(held_count, HELD_MAX);
    held[held_count].from = from;
    held[held_count++].packet = packet;
    return true;
}

static void release_held(uint32_t place) {
    for (uint32_t i = 0; i < held_count; i++) {
        if (held[i].from != nodes[place] || held[i].packet == NULL) continue;
        replica_box_deliver(&box, held[i].from, held[i].packet);
        held[i].packet = NULL;
    }
}

/* The first follower's acknowledgement commits the write, and the leader's iteration goes on. */
static struct box_client *commit_write(uint32_t place) {
    box.delays = hold_acknowledgement;
    struct box_client *client = replica_box_client(&box, nodes[place]);
    box_client_send(&box, client, "SET k v\r\n");
    replica_box_run(&box, 20L * 1000);
    box.delays = NULL;
    uint64_t index = raft_last_index(replica_at(LEADER)->raft);
    cr_assert_lt(raft_commit_index(replica_at(LEADER)->raft), index);
    release_held(FIRST_FOLLOWER);
    cr_assert_eq(raft_commit_index(replica_at(LEADER)->raft), index);
    return client;
}

static void end_iteration(uint32_t place) {
    replica_turn_end(replica_at(place), replica_box_moment(&box, nodes[place]));
}

static void send_leaders_packets(void) {
    for (struct replica_packet *packet; (packet = replica_next_packet(replica_at(LEADER))) != NULL;)
        replica_box_deliver(&box, nodes[LEADER], packet);
    end_iteration(FIRST_FOLLOWER);
    end_iteration(SECOND_FOLLOWER);
}

static bool has_applied(uint32_t place) {
    return replica_at(place)->applied_index == raft_commit_index(replica_at(LEADER)->raft);
}

static void finish(struct box_client *client) {
    release_held(SECOND_FOLLOWER);
    held_count = 0;
    cr_expect(box_client_expect(&box, client, "+OK\r\n"));
    box_client_close(&box, client);
    replica_box_clear(&box);
}

Test(announcements, let_all_followers_apply_without_waiting_for_the_leader) {
    for (uint32_t place = 0; place < NODES; place++) {
        begin(NODES, SLOW_US);
        struct box_client *client = commit_write(place);
        replica_tick(replica_at(LEADER), replica_box_moment(&box, nodes[LEADER]));
        cr_expect_not(has_applied(LEADER), "the announcement has not left yet");
        cr_expect_eq(replica_deadline_us(replica_at(LEADER)), 0);

        send_leaders_packets();
        cr_expect(has_applied(FIRST_FOLLOWER));
        cr_expect(has_applied(SECOND_FOLLOWER), "its acknowledgement is still on the way");
        cr_expect_eq(client->session->output.size > 0, place != LEADER);

        end_iteration(LEADER);
        cr_expect(has_applied(LEADER), "in the same iteration");
        replica_tick(replica_at(LEADER), replica_box_moment(&box, nodes[LEADER]));
        cr_expect_gt(replica_deadline_us(replica_at(LEADER)), box.now_us, "it does not spin");
        finish(client);
    }
}

Test(announcements, cost_fast_entries_no_wait_and_no_packet) {
    begin(NODES, FAST_US);
    struct box_client *client = commit_write(LEADER);
    cr_expect(has_applied(LEADER));
    cr_expect_null(replica_next_packet(replica_at(LEADER)));
    cr_expect_eq(announced(), 0);
    finish(client);
}

Test(announcements, last_in_proportion_to_the_slow_entry) {
    static const struct {
        uint64_t us, announced;
    } cases[] = {{1000, 0}, {2000, 1}, {20L * 1000, 19}, {12L * 1000 * 1000, 64}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(NODES, cases[i].us);
        for (int writes = 0; writes < 100; writes++)
            write_once(0);
        cr_expect_eq(announced(), cases[i].announced, "case %zu", i);
        replica_box_clear(&box);
    }
}

Test(announcements, are_not_caused_by_a_large_batch_of_fast_commands) {
    enum { COMMANDS = 1000 };
    begin(NODES, 0);
    struct buffer requests = {0}, replies = {0};
    for (int i = 0; i < COMMANDS; i++) {
        buffer_append_format(&requests, "SET k v\r\n");
        buffer_append_format(&replies, "+OK\r\n");
    }
    buffer_append_byte(&requests, '\0');
    buffer_append_byte(&replies, '\0');
    entry_us = 3L * COMMANDS;
    struct box_client *client = replica_box_client(&box, nodes[LEADER]);
    box_client_send(&box, client, requests.data);
    cr_expect(box_client_expect(&box, client, replies.data));
    write_once(0);
    cr_expect_eq(announced(), 0);
    buffer_clear(&requests);
    buffer_clear(&replies);
    box_client_close(&box, client);
    replica_box_clear(&box);
}

Test(announcements, are_not_made_by_a_single_node) {
    begin(1, SLOW_US);
    write_once(SLOW_US);
    cr_expect_eq(announced(), 0);
    replica_box_clear(&box);
}

/* A follower's client has its reply before the leader has applied the write. */
Test(announcements, leave_reads_on_the_leader_linearizable) {
    begin(NODES, SLOW_US);
    struct box_client *writer = commit_write(FIRST_FOLLOWER);
    send_leaders_packets();
    cr_assert_gt(writer->session->output.size, 0);
    cr_assert_not(has_applied(LEADER));
    struct box_client *reader = replica_box_client(&box, nodes[LEADER]);
    box_client_send(&box, reader, "GET k\r\n");
    cr_expect(box_client_expect(&box, reader, "$1\r\nv\r\n"));
    box_client_close(&box, reader);
    finish(writer);
}

Test(announcements, do_not_keep_a_stopping_leader_from_its_reply) {
    begin(NODES, SLOW_US);
    struct box_client *client = commit_write(LEADER);
    replica_stop(replica_at(LEADER), replica_box_moment(&box, nodes[LEADER]));
    end_iteration(LEADER);
    cr_expect(has_applied(LEADER));
    finish(client);
}

Test(announcements, continue_under_the_next_leader) {
    begin(NODES, SLOW_US);
    replica_box_run(&box, 200L * 1000);
    replica_box_kill(&box, nodes[LEADER]);
    cr_assert(replica_box_settle(&box));
    nodes[LEADER] = replica_box_leader(&box);
    write_once(0);
    cr_expect_gt(announced(), 0);
    replica_box_clear(&box);
}
