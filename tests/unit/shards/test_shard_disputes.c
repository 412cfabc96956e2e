/* test_shard_disputes.c: shards that are alive, and have removed each other with FORGET FORCE. */
#include <criterion/criterion.h>

#include "src/replica/shards/cuts.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C, D, E };
enum { SECOND = 1000 * 1000 };

#define ONLY(group) (1u << (group))

static struct shard_box box;

static void end(void) {
    shard_box_end(&box);
}

/* Each group but A gets `slots` slots. */
static void begin(uint32_t groups, uint16_t slots) {
    shard_box_begin(&box, groups, 1);
    shard_box_meet_all(&box);
    for (uint32_t group = B; group < groups; group++) {
        uint16_t first = (uint16_t)((group - 1) * slots);
        shard_box_migrate(&box, A, group,
                          (struct slot_range){first, (uint16_t)(first + slots - 1)});
    }
    shard_box_run(&box, SECOND / 10);
}

static const struct shard_record *record_of(uint32_t group, uint32_t seen_by) {
    const struct shard_state *state = shard_box_state(&box, seen_by);
    struct shard_id id = shards_own_id(shard_box_replica(&box, group));
    return &state->records[shard_state_find(state, &id)];
}

static bool is_lost(uint32_t group, uint32_t seen_by) {
    return record_of(group, seen_by)->standing == STANDING_LOST;
}

static uint32_t slots_of(uint32_t group) {
    return shard_state_count_slots(shard_box_state(&box, group), SHARD_SELF);
}

/* Cuts the links between these groups and all others. */
static void partition(uint32_t groups) {
    for (uint32_t group = 0; group < box.count; group++)
        box.unreachable[group] |= (groups & ONLY(group)) != 0 ? ~groups : groups;
}

static void heal(void) {
    memset(box.unreachable, 0, sizeof(box.unreachable));
}

static void force(uint32_t group, uint32_t lost) {
    AWAIT(record_of(lost, group)->is_unreachable);
    EXPECT(SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, lost), BYTES("FORCE")),
           "+OK");
}

/* Exactly these groups remain, and each slot has one owner. */
static bool have_survived(uint32_t survivors) {
    for (uint32_t group = 0; group < box.count; group++)
        if (is_lost(group, group) == ((survivors & ONLY(group)) != 0)) return false;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot += 64) {
        uint32_t owners = 0;
        for (uint32_t group = 0; group < box.count; group++)
            owners += shard_state_owns(shard_box_state(&box, group), (uint16_t)slot);
        if (owners != 1) return false;
    }
    return true;
}

static void expect_survivors(uint32_t survivors) {
    AWAIT(have_survived(survivors));
    shard_box_run(&box, 6 * SECOND);
    cr_expect(have_survived(survivors));
}

static void split_in_two(uint16_t slots_of_b) {
    begin(2, slots_of_b);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("SET"), BYTES("b"), BYTES("1")), "+OK");
    partition(ONLY(A));
    force(A, B);
    force(B, A);
    AWAIT(slots_of(A) == SLOT_COUNT && slots_of(B) == SLOT_COUNT);
    heal();
}

Test(shard_disputes, of_two_shards_end_for_the_one_that_had_fewer_slots, .fini = end) {
    split_in_two(10000);
    expect_survivors(ONLY(B));
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("GET"), BYTES("b")), "$1 1");
}

Test(shard_disputes, of_equal_shards_are_decided_by_id_and_delete_no_key, .fini = end) {
    split_in_two(SLOT_COUNT / 2);
    expect_survivors(ONLY(A));
    cr_expect_eq(storages_db_size(replica_storages(shard_box_replica(&box, B)), 0), 1);
    cr_expect_eq(SHARD_BOX_CALL(&box, B, BYTES("GET"), BYTES("b"))[0], '-');
}

Test(shard_disputes, are_won_by_the_side_with_more_shards, .fini = end) {
    begin(3, 1024);
    partition(ONLY(A));
    force(A, B);
    force(A, C);
    force(B, A);
    AWAIT(slots_of(A) == SLOT_COUNT && slots_of(B) + slots_of(C) == SLOT_COUNT);
    heal();
    expect_survivors(ONLY(B) | ONLY(C));
}

Test(shard_disputes, end_for_every_shard_of_the_losing_side, .fini = end) {
    begin(4, 1024);
    partition(ONLY(A) | ONLY(C));
    force(C, B);
    force(C, D);
    force(B, A);
    force(D, C);
    AWAIT(slots_of(A) + slots_of(C) == SLOT_COUNT && slots_of(B) + slots_of(D) == SLOT_COUNT);
    heal();
    expect_survivors(ONLY(A) | ONLY(C));
}

Test(shard_disputes, are_decided_by_a_shard_that_hears_both, .fini = end) {
    begin(3, 1024);
    partition(ONLY(A));
    force(B, A);
    force(A, B);
    AWAIT(slots_of(B) + slots_of(C) == SLOT_COUNT);
    box.unreachable[A] = ONLY(C);
    box.unreachable[B] = 0;
    shard_box_run(&box, 6 * SECOND);
    cr_expect_not(is_lost(B, B), "A still counts on C, which has chosen B");
    heal();
    expect_survivors(ONLY(B) | ONLY(C));
}

/* A's reports to C end up at B, so only C's challenge can tell A where to ask. */
Test(shard_disputes, end_if_the_shard_that_hears_both_has_new_addresses, .fini = end) {
    begin(3, 1024);
    partition(ONLY(A));
    force(B, A);
    force(A, B);
    AWAIT(slots_of(B) + slots_of(C) == SLOT_COUNT);
    box.addresses[B] = (struct shard_address){.host = "c", .port = 1};
    box.addresses[C] = (struct shard_address){.host = "z", .port = 1};
    heal();
    expect_survivors(ONLY(B) | ONLY(C));
}

Test(shard_disputes, are_lost_by_a_side_that_waits_for_a_shard_that_is_down, .fini = end) {
    begin(3, 1024);
    box.is_cut[C] = true;
    partition(ONLY(A));
    force(A, B);
    force(B, A);
    force(B, C);
    AWAIT(slots_of(B) == SLOT_COUNT);
    heal();
    AWAIT(is_lost(A, A));
    box.is_cut[C] = false;
    expect_survivors(ONLY(B));
}

Test(shard_disputes, are_not_lost_because_of_a_later_loss_of_another_shard, .fini = end) {
    begin(4, 1024);
    partition(ONLY(B));
    force(A, B);
    force(B, A);
    force(B, C);
    force(B, D);
    AWAIT(slots_of(B) == SLOT_COUNT && slots_of(A) == SLOT_COUNT - 2 * 1024);
    box.is_cut[C] = box.is_cut[D] = true;
    force(A, C);
    AWAIT(record_of(D, A)->is_unreachable);
    heal();
    shard_box_run(&box, 6 * SECOND);
    cr_assert_not(is_lost(A, A), "A has long served B's slots, and only waits for those of C");
    box.is_cut[D] = false;
    AWAIT(is_lost(B, B) && slots_of(A) + slots_of(D) == SLOT_COUNT);
}

/* C believes A, and D believes B. Then they exchange their reports. */
static void make_a_cycle(uint32_t groups) {
    begin(groups, 1024);
    partition(ONLY(A) | ONLY(C));
    force(A, B);
    force(B, A);
    AWAIT(is_lost(B, C) && is_lost(A, D));
    heal();
}

Test(shard_disputes, leave_the_slots_of_a_cycle_of_heirs_to_a_remaining_shard, .fini = end) {
    make_a_cycle(4);
    expect_survivors(ONLY(C) | ONLY(D));
}

Test(shard_disputes, find_another_heir_if_the_one_of_a_cycle_is_lost, .fini = end) {
    begin(5, 1024);
    box.is_cut[E] = true;
    partition(ONLY(A) | ONLY(C));
    force(A, B);
    force(B, A);
    AWAIT(is_lost(B, C) && is_lost(A, D));
    heal();
    shard_box_run(&box, 2 * SECOND);
    partition(ONLY(C));
    force(D, C);
    box.is_cut[E] = false;
    AWAIT(slots_of(D) + slots_of(E) == SLOT_COUNT);
    heal();
    expect_survivors(ONLY(D) | ONLY(E));
}

Test(shard_disputes, have_no_answer_to_an_answer, .fini = end) {
    split_in_two(10000);
    struct replica *loser = shard_box_replica(&box, A), *winner = shard_box_replica(&box, B);
    struct shard_id to = shards_own_id(winner);
    for (uint8_t asks = 0; asks <= 1; asks++) {
        struct buffer *body = shards_send_to(loser, &(struct shard_address){.host = "b", .port = 1},
                                             &to, MESSAGE_CHALLENGE);
        wire_put_u8(body, asks);
        reports_write(loser, body);
        cr_assert_eq(replica_shard_message(winner, buffer_bytes(body),
                                           replica_box_moment(&box.groups[B], 1)),
                     ERROR_NONE);
        struct shard_message *answer = replica_next_shard_message(winner);
        cr_expect_eq(answer != NULL, asks);
        if (answer != NULL) shard_message_destroy(answer);
    }
}

/* Queues a challenge at B's leader, and returns the message. */
static struct buffer *challenge_a(void) {
    struct replica *sender = shard_box_replica(&box, B);
    struct shard_id to = shards_own_id(shard_box_replica(&box, A));
    struct buffer *body = shards_send_to(sender, &(struct shard_address){.host = "a", .port = 1},
                                         &to, MESSAGE_CHALLENGE);
    wire_put_u8(body, CHALLENGE_REQUEST);
    reports_write(sender, body);
    return body;
}

/* Returns what this node of A sends on receiving the message. */
static struct shard_message *deliver_to_a(uint32_t node, struct bytes body) {
    struct replica *replica = box.groups[A].replicas[node];
    cr_assert_eq(replica_shard_message(replica, body, replica_box_moment(&box.groups[A], node)),
                 ERROR_NONE);
    return replica_next_shard_message(replica);
}

/* The winner does not know a leader that has joined during the partition. */
Test(shard_disputes, end_if_the_challenge_reaches_only_a_follower, .fini = end) {
    shard_box_begin(&box, 2, 3);
    shard_box_meet_all(&box);
    shard_box_migrate(&box, A, B, (struct slot_range){0, 9999});
    partition(ONLY(A));
    force(A, B);
    force(B, A);
    AWAIT(slots_of(A) == SLOT_COUNT && slots_of(B) == SLOT_COUNT);

    struct buffer *body = challenge_a();
    uint32_t leader = shard_box_leader(&box, A), follower = leader % 3 + 1;
    struct shard_message *forwarded = deliver_to_a(follower, buffer_bytes(body));
    cr_assert_not_null(forwarded);
    cr_expect_eq(forwarded->to.port, leader);
    cr_expect_null(deliver_to_a(follower % 3 + 1, buffer_bytes(&forwarded->body)),
                   "it is forwarded only once");
    cr_expect_null(deliver_to_a(leader, buffer_bytes(&forwarded->body)));
    shard_message_destroy(forwarded);
    expect_survivors(ONLY(B));
}

Test(shard_disputes, a_follower_without_a_leader_drops_a_challenge, .fini = end) {
    shard_box_begin(&box, 2, 3);
    shard_box_meet_all(&box);
    uint32_t leader = shard_box_leader(&box, A);
    struct buffer *body = challenge_a();
    replica_box_kill(&box.groups[A], leader);
    cr_expect_null(deliver_to_a(leader % 3 + 1, buffer_bytes(body)));
}

/* --- a shard that has not learned of its removal ---------------------------------------------- */

Test(removed_shard, cannot_write_or_begin_a_backup, .fini = end) {
    begin(2, 1);
    box.unreachable[B] = ONLY(A);
    force(A, B);
    heal();
    box.unreachable[A] = ONLY(B);
    struct box_client *client = replica_box_client(&box.groups[B], 1);
    client->session->is_standalone = true;
    box_client_send(&box.groups[B], client, "SET a 1\r\n");
    cr_assert(replica_cut_begin(shard_box_replica(&box, B), true));
    shard_box_run(&box, SECOND / 2);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("GET"), BYTES("a")), "$-1");
    cr_expect_not(replica_cut_wants_report(shard_box_replica(&box, A)));
    replica_cut_end(shard_box_replica(&box, B));
    box_client_close(&box.groups[B], client);
}

Test(removed_shard, cannot_publish_after_force, .fini = end) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    struct box_client *client = replica_box_client(&box.groups[A], 1);
    box_client_send(&box.groups[A], client, "SUBSCRIBE c\r\n");
    shard_box_run(&box, SECOND / 10);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("PUBLISH"), BYTES("c"), BYTES("early")), ":0");
    shard_box_run(&box, SECOND / 10);
    box.unreachable[B] = ONLY(A);
    force(A, B);
    heal();
    box.unreachable[A] = ONLY(B);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("PUBLISH"), BYTES("c"), BYTES("late")), ":0");
    shard_box_run(&box, SECOND / 2);
    EXPECT(shard_box_take(&box, client), "*3 $9 subscribe $1 c :1 *3 $7 message $1 c $5 early");
    box_client_close(&box.groups[A], client);
}

Test(removed_shard, stops_publishing_if_it_gets_no_reports, .fini = end) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, B)),
           "+OK");
    shard_box_run(&box, 2 * SECOND);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("PUBLISH"), BYTES("c"), BYTES("early")), ":0");
    box.unreachable[A] = ONLY(B);
    shard_box_run(&box, 4 * SECOND);
    EXPECT(SHARD_BOX_CALL(&box, B, BYTES("PUBLISH"), BYTES("c"), BYTES("late")),
           "-" REPLY_SHARD_REMOVED);
}
