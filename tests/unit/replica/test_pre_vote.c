/* test_pre_vote.c: a node that was stalled reads a pre-vote before its leader's queued messages
 * (SAFETY 16). The scenarios cannot show this, because the core does not know what is unread. */
#include <criterion/criterion.h>

#include "tests/unit/fixtures/replica_box.h"

enum { MILLISECOND = 1000, SECOND = 1000 * MILLISECOND, QUEUED_MAX = 256 };

static struct replica_box box;
static uint32_t leader, stalled, rival;
static uint64_t term;

/* What waits in the stalled node's socket for one peer. */
struct socket {
    uint32_t from, count;
    struct replica_packet *packets[QUEUED_MAX];
};

static void begin(uint64_t seed) {
    replica_box_init(&box, 3);
    box.boots = seed * 100;
    leader = replica_box_start(&box);
    replica_box_run(&box, SECOND);
    stalled = leader % 3 + 1;
    rival = stalled % 3 + 1;
    term = raft_term(replica_raft(box.replicas[leader]));
}

static const struct raft *raft_of(uint32_t node) {
    return replica_raft(box.replicas[node]);
}

static void run_timers(uint32_t node) {
    if (replica_deadline_us(box.replicas[node]) <= box.now_us)
        replica_tick(box.replicas[node], replica_box_moment(&box, node));
    replica_turn_end(box.replicas[node], replica_box_moment(&box, node));
}

/* The link between the leader and the rival is down, so only packets for the stalled node count. */
static void fill(struct socket *socket) {
    run_timers(socket->from);
    for (struct replica_packet *packet;
         (packet = replica_next_packet(box.replicas[socket->from])) != NULL;) {
        cr_assert_lt(socket->count, QUEUED_MAX);
        if (packet->to == stalled)
            socket->packets[socket->count++] = packet;
        else
            replica_packet_destroy(packet);
    }
}

/* In an event-loop iteration of its own. */
static void drain(struct socket *socket) {
    for (uint32_t i = 0; i < socket->count; i++)
        replica_box_deliver(&box, socket->from, socket->packets[i]);
    replica_turn_end(box.replicas[stalled], replica_box_moment(&box, stalled));
}

/* Only the rival runs, until it has asked for pre-votes and `longer_us` more have passed. */
static void stall(struct socket *of_rival, uint64_t longer_us) {
    while (raft_role(raft_of(rival)) != RAFT_PRE_CANDIDATE) {
        box.now_us += MILLISECOND;
        fill(of_rival);
    }
    for (uint64_t end_us = box.now_us + longer_us; box.now_us < end_us; fill(of_rival))
        box.now_us += MILLISECOND;
}

/* The stalled node runs its timers, and the rival gets the result before any time passes. */
static void answer(void) {
    run_timers(stalled);
    for (struct replica_packet *packet;
         (packet = replica_next_packet(box.replicas[stalled])) != NULL;)
        replica_box_deliver(&box, stalled, packet);
}

/* A short stall may end before the node's own election timer is due, so a late timer does not
 * reveal it. The seeds vary the timers. */
static const uint64_t longer_us[] = {0, 3 * SECOND};
enum { SEEDS = 8 };

Test(pre_vote, is_refused_if_a_heartbeat_is_queued_behind_it) {
    for (uint64_t i = 0; i < SEEDS * COUNT_OF(longer_us); i++) {
        begin(i);
        struct socket of_rival = {.from = rival}, of_leader = {.from = leader};
        stall(&of_rival, longer_us[i / SEEDS]);
        fill(&of_leader); /* The same slow command has stalled the leader. */
        drain(&of_rival);
        drain(&of_leader);
        answer();
        cr_expect_eq(raft_role(raft_of(rival)), RAFT_PRE_CANDIDATE, "case %d", (int)i);
        replica_box_run(&box, 3 * SECOND);
        for (uint32_t node = 1; node <= 3; node++) {
            cr_expect_eq(raft_term(raft_of(node)), term, "case %d", (int)i);
            cr_expect_eq(raft_leader(raft_of(node)), leader, "case %d", (int)i);
        }
        replica_box_clear(&box);
    }
}

Test(pre_vote, is_granted_without_delay_if_the_leader_is_dead) {
    for (uint64_t i = 0; i < SEEDS * COUNT_OF(longer_us); i++) {
        begin(i);
        replica_box_kill(&box, leader);
        struct socket of_rival = {.from = rival};
        stall(&of_rival, longer_us[i / SEEDS]);
        drain(&of_rival);
        answer();
        cr_expect_eq(raft_role(raft_of(rival)), RAFT_CANDIDATE, "case %d", (int)i);
        replica_box_run(&box, 50 * MILLISECOND);
        cr_expect_eq(replica_box_leader(&box), rival, "case %d", (int)i);
        cr_expect_eq(raft_term(raft_of(rival)), term + 1, "case %d", (int)i);
        replica_box_clear(&box);
    }
}

/* --- after the links to the leader have closed --------------------------------------------------
 */

static void close_links(uint32_t to) {
    for (uint32_t node = 1; node <= box.count; node++)
        if (node != to)
            replica_peer_link(box.replicas[node], to, false, replica_box_moment(&box, node));
}

Test(pre_vote, a_crashed_leader_is_replaced_when_the_promise_ends) {
    for (uint64_t seed = 1; seed <= 40; seed++) {
        replica_box_init(&box, seed % 2 == 0 ? 3 : 5);
        box.boots = seed * 100;
        leader = replica_box_start(&box);
        /* In short steps, because the box holds back what a timer sends until the next one. */
        for (uint64_t ms = 0; ms < 1500 + seed * 7; ms++)
            replica_box_run(&box, MILLISECOND);
        term = raft_term(raft_of(leader));
        uint64_t killed_us = box.now_us;
        replica_box_kill(&box, leader);
        close_links(leader);
        while (replica_box_leader(&box) == 0 && box.now_us < killed_us + SECOND)
            replica_box_run(&box, MILLISECOND);
        uint64_t took_ms = (box.now_us - killed_us) / MILLISECOND;
        cr_assert(took_ms >= 100 && took_ms <= 170, "seed %d: %d ms", (int)seed, (int)took_ms);
        cr_expect_eq(raft_term(raft_of(replica_box_leader(&box))), term + 1, "no split vote");
        replica_box_clear(&box);
    }
}

Test(pre_vote, a_leader_stays_if_it_is_heard_or_only_a_minority_has_lost_it) {
    begin(1);
    replica_peer_link(box.replicas[rival], leader, false, replica_box_moment(&box, rival));
    replica_box_run(&box, SECOND);
    box.cut[leader] = true; /* a pause */
    replica_box_run(&box, 250L * MILLISECOND);
    box.cut[leader] = false;
    replica_box_run(&box, SECOND);
    cr_expect_eq(replica_box_leader(&box), leader);
    cr_expect_eq(raft_term(raft_of(leader)), term);
    replica_box_clear(&box);
}
