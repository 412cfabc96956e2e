/* raft-replace-lost: what a member does for an empty node at another member's address. */
#include <criterion/criterion.h>

#include "src/replica/cluster/cluster_internal.h"
#include "src/replica/cluster/rejoin.h"
#include "tests/unit/fixtures/replica_box.h"

enum { LOST = 3 };

static void begin(struct replica_box *box) {
    replica_box_begin(box, 3);
    replica_box_kill(box, LOST);
    replica_box_run(box, 2000 * 1000);
    cr_assert(replica_box_settle(box));
}

/* Of the node that would get this id, at the address of the lost one. */
static struct rejoin_request request_of(const struct replica_box *box, uint32_t node) {
    struct rejoin_request request = {.node = replica_box_member(box, node),
                                     .is_on_for_node = true,
                                     .is_on_for_member = true,
                                     .is_confirmed = true};
    request.node.port = replica_box_member(box, LOST).port;
    return request;
}

static struct rejoin_step advance(struct replica_box *box, uint32_t asked,
                                  const struct rejoin_request *request) {
    return rejoin_advance(box->replicas[asked], request, replica_box_moment(box, asked));
}

static void expect_done(struct replica_box *box, const struct rejoin_request *request,
                        enum rejoin_action action, uint32_t lost) {
    struct rejoin_step step = advance(box, 1, request);
    cr_assert_eq(step.action, action, "%s", rejoin_obstacle_text(step.obstacle));
    cr_assert_eq(step.lost, lost);
    struct replica_change_status status = replica_box_await_change(box, 1, step.ticket);
    cr_assert_eq(status.state, REPLICA_CHANGE_DONE, "%s", status.reason);
    replica_box_run(box, 200 * 1000);
}

static void expect_refused(struct replica_box *box, const struct rejoin_request *request,
                           enum rejoin_obstacle obstacle) {
    uint64_t index = raft_members_index(box->replicas[1]->raft);
    struct rejoin_step step = advance(box, 1, request);
    const char *text = rejoin_obstacle_text(obstacle);
    cr_expect_eq(text[0] == '\0', obstacle == REJOIN_OBSTACLE_NONE);
    cr_expect_eq(step.action, REJOIN_JOIN, "%s", text);
    cr_expect_eq(step.obstacle, obstacle, "%s", text);
    cr_expect_eq(replica_box_await_change(box, 1, step.ticket).state, REPLICA_CHANGE_REFUSED);
    cr_expect_eq(raft_members_index(box->replicas[1]->raft), index);
}

Test(rejoin, a_node_is_established_only_when_the_old_member_is_gone) {
    struct replica_box box;
    begin(&box);
    struct rejoin_request request = request_of(&box, 4);
    expect_done(&box, &request, REJOIN_REPLACE, LOST);
    expect_done(&box, &request, REJOIN_JOIN, 0);
    replica_box_join(&box, 4, 1);
    bool was_joint = false, is_established = false;
    for (int i = 0; i < 50000 && !is_established; i++) {
        replica_box_run(&box, 50);
        cr_assert(rejoin_is_established_voter(box.replicas[1]), "the others stay ready");
        if (replica_state(box.replicas[4]) != REPLICA_RUNNING) continue;
        was_joint |= replica_members(box.replicas[4])->joint;
        is_established = rejoin_is_established_voter(box.replicas[4]);
    }
    cr_expect(was_joint && is_established);
    cr_expect(raft_members_are_committed(box.replicas[4]->raft));
    cr_expect_eq(members_all(replica_members(box.replicas[4])), 1u << 1 | 1u << 2 | 1u << 4);
    replica_box_clear(&box);
}

Test(rejoin, obstacles_leave_the_members_unchanged) {
    static const struct {
        bool on_node, on_member, is_confirmed, is_witness;
        enum rejoin_obstacle obstacle;
    } cases[] = {
        {false, false, true, false, REJOIN_OBSTACLE_NONE},
        {false, true, true, false, REJOIN_OBSTACLE_OFF_ON_NODE},
        {true, false, true, false, REJOIN_OBSTACLE_OFF_ON_MEMBER},
        {true, true, false, false, REJOIN_OBSTACLE_UNCONFIRMED},
        {true, true, true, true, REJOIN_OBSTACLE_OTHER_ROLE},
    };
    struct replica_box box;
    begin(&box);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct rejoin_request request = request_of(&box, 4);
        request.is_on_for_node = cases[i].on_node;
        request.is_on_for_member = cases[i].on_member;
        request.is_confirmed = cases[i].is_confirmed;
        request.is_witness = cases[i].is_witness;
        expect_refused(&box, &request, cases[i].obstacle);
    }
    replica_box_clear(&box);
}

Test(rejoin, a_replacement_at_another_address_is_left_to_the_operator) {
    struct replica_box box;
    begin(&box);
    struct replica_change change = {.kind = REPLICA_ADD, .member = replica_box_member(&box, 4)};
    change.member.replaces = LOST;
    cr_assert_eq(replica_box_change(&box, 1, &change).state, REPLICA_CHANGE_DONE);
    replica_box_run(&box, 200 * 1000);
    struct rejoin_request request = request_of(&box, 5);
    expect_refused(&box, &request, REJOIN_OBSTACLE_OTHER_REPLACEMENT);
    request.node.port = change.member.port;
    expect_refused(&box, &request, REJOIN_OBSTACLE_OTHER_REPLACEMENT);
    replica_box_clear(&box);
}

Test(rejoin, a_learner_that_is_lost_again_and_again_meets_the_rate_limit) {
    struct replica_box box;
    begin(&box);
    uint32_t node = 4;
    for (; node < 4 + REJOIN_BURST; node++) {
        struct rejoin_request request = request_of(&box, node);
        if (node > 4) expect_done(&box, &request, REJOIN_REMOVE, node - 1);
        expect_done(&box, &request, REJOIN_REPLACE, LOST);
    }
    struct rejoin_request request = request_of(&box, node);
    expect_refused(&box, &request, REJOIN_OBSTACLE_RATE);
    replica_box_run(&box, REJOIN_INTERVAL_US);
    expect_done(&box, &request, REJOIN_REMOVE, node - 1);
    expect_done(&box, &request, REJOIN_REPLACE, LOST);
    request = request_of(&box, node + 1);
    expect_refused(&box, &request, REJOIN_OBSTACLE_RATE);
    replica_box_clear(&box);
}

Test(rejoin, the_operator_is_not_limited_and_adds_at_most_one_interval) {
    struct replica_box box;
    begin(&box);
    for (uint32_t node = 4; node < 4 + REJOIN_BURST + 2; node++) {
        struct replica_change add = {.kind = REPLICA_ADD, .member = replica_box_member(&box, node)};
        cr_assert_eq(replica_box_change(&box, 1, &add).state, REPLICA_CHANGE_DONE);
    }
    struct rejoin_request request = request_of(&box, RAFT_NODES_MAX);
    expect_refused(&box, &request, REJOIN_OBSTACLE_RATE);
    replica_box_run(&box, REJOIN_INTERVAL_US);
    expect_done(&box, &request, REJOIN_REPLACE, LOST);
    replica_box_clear(&box);
}

Test(rejoin, a_request_can_be_withdrawn_and_waits_for_a_commit) {
    struct replica_box box;
    begin(&box);
    struct rejoin_request first = request_of(&box, 4), second = request_of(&box, 5);
    expect_done(&box, &first, REJOIN_REPLACE, LOST);
    uint32_t leader = replica_box_leader(&box);
    uint64_t tickets[CHANGES_MAX];
    for (uint32_t i = 0; i < CHANGES_MAX; i++)
        tickets[i] = advance(&box, leader, &second).ticket;
    cr_expect_eq(advance(&box, leader, &second).ticket, 0, "too many are open");
    for (uint32_t i = 0; i < CHANGES_MAX; i++)
        replica_change_forget(box.replicas[leader], tickets[i]);
    replica_box_run(&box, 200 * 1000);
    cr_expect_not_null(members_find(replica_members(box.replicas[leader]), 4));
    box.starved[3 - leader] = true;
    cr_expect_eq(advance(&box, leader, &second).action, REJOIN_REMOVE);
    replica_box_run(&box, 100 * 1000);
    cr_expect_eq(advance(&box, leader, &second).action, REJOIN_WAIT);
    replica_box_clear(&box);
}

Test(rejoin, a_removed_voter_is_not_established) {
    struct replica_box box;
    uint32_t leader = replica_box_begin(&box, 3), leaving = leader % 3 + 1;
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = leaving};
    (void)replica_change_members(box.replicas[leader], &change, replica_box_moment(&box, leader));
    for (int i = 0; i < 50000 && replica_members(box.replicas[leaving])->count == 3; i++)
        replica_box_run(&box, 50);
    cr_expect_not(rejoin_is_established_voter(box.replicas[leaving]));
    replica_box_clear(&box);
}

/* The leader may promote a learner by what it acknowledged before it was wiped. */
Test(rejoin, a_lost_learner_that_has_become_a_voter_is_replaced_and_not_removed) {
    struct replica_box box;
    begin(&box);
    struct rejoin_request request = request_of(&box, 4);
    expect_done(&box, &request, REJOIN_REPLACE, LOST);
    replica_box_join(&box, 4, 1);
    uint32_t leader = replica_box_leader(&box), follower = 3 - leader;
    for (int i = 0; i < 50000 && !replica_members(box.replicas[leader])->joint; i++)
        replica_box_run(&box, 50);
    replica_box_kill(&box, 4);
    request = request_of(&box, 5);
    cr_expect_eq(advance(&box, leader, &request).action, REJOIN_WAIT);
    /* The follower has decided just before it received that configuration. */
    struct replica *asked = box.replicas[follower];
    struct replica_change change = {.kind = REPLICA_REMOVE, .id = 4};
    uint64_t ticket = replica_change_members(asked, &change, replica_box_moment(&box, follower));
    replica_pin_change(asked, ticket);
    cr_expect_eq(replica_box_await_change(&box, follower, ticket).state, REPLICA_CHANGE_LATE);
    replica_box_run(&box, 500 * 1000);
    expect_done(&box, &request, REJOIN_REPLACE, 4);
    replica_box_clear(&box);
}
