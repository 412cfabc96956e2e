/* test_shard_recovery.c: a shard that is recovered from one node, among other shards.
 *
 * Groups 0 to 2 have three nodes, and node 3 is the survivor. Time passes through run(), which
 * checks after each millisecond that no slot is served by two accepted groups. */
/* pytest marks of this file: heavy */
#include <stdio.h>
#include <stdlib.h>

#include "storages/core/keyspace/storages.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { SHARDS = 3, SURVIVOR = 3, KEYS = 24, SECOND_US = 1000 * 1000 };

static struct shard_box box;
static uint32_t seed; /* for messages */
static const struct slot_range low = {0, 4095}, high = {12288, 16383};

#define AWAIT_SAFELY(condition)                                                                    \
    for (uint32_t waited_ms = 0; !(condition); waited_ms++) {                                      \
        if (waited_ms == 20000) cr_assert_fail("seed %u: never: %s", seed, #condition);            \
        run(1000);                                                                                 \
    }

/* Of the running node that has applied most; NULL if none has a state. */
static const struct storages *storages_of(uint32_t group) {
    struct replica *best = NULL;
    for (uint32_t node = 1; node <= box.groups[group].count; node++) {
        struct replica *replica = box.groups[group].replicas[node];
        if (replica == NULL || replica_state(replica) != REPLICA_RUNNING) continue;
        if (best == NULL || replica_applied_index(replica) > replica_applied_index(best))
            best = replica;
    }
    return best == NULL ? NULL : replica_storages(best);
}

static const struct shard_state *state_of(uint32_t group) {
    return storages_of(group) == NULL ? NULL : storages_shards(storages_of(group));
}

static uint32_t slots_of(uint32_t group) {
    return state_of(group) == NULL ? 0 : shard_state_count_slots(state_of(group), SHARD_SELF);
}

/* A group is accepted until every shard that was never lost has declared it lost. */
static bool is_accepted(uint32_t group) {
    if (state_of(group) == NULL) return false;
    if (!box.is_lost[group]) return true;
    for (uint32_t other = 0; other < SHARDS; other++) {
        if (box.is_lost[other]) continue;
        const struct shard_state *state = state_of(other);
        uint8_t index = shard_state_find(state, &state_of(group)->records[SHARD_SELF].id);
        if (index == SHARD_NOBODY || state->records[index].standing != STANDING_LOST) return true;
    }
    return false;
}

static void check_owners(void) {
    static uint64_t checked;
    uint64_t revisions = box.count;
    for (uint32_t group = 0; group < box.count; group++)
        revisions = revisions * 1000003 + (state_of(group) == NULL ? 0 : state_of(group)->revision);
    if (revisions == checked) return;
    checked = revisions;
    bool is_served[SLOT_COUNT] = {false};
    for (uint32_t group = 0; group < box.count; group++) {
        if (!is_accepted(group)) continue;
        const struct shard_state *state = state_of(group);
        for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
            if (!shard_state_owns(state, (uint16_t)slot)) continue;
            if (is_served[slot]) cr_assert_fail("seed %u: slot %u has two owners", seed, slot);
            is_served[slot] = true;
        }
    }
}

static void run(uint64_t us) {
    for (uint64_t passed_us = 0; passed_us < us; passed_us += 1000) {
        shard_box_run(&box, 1000);
        check_owners();
    }
}

static bool all_slots_are_served(void) {
    uint32_t count = 0;
    for (uint32_t group = 0; group < box.count; group++)
        if (!box.is_lost[group]) count += slots_of(group);
    return count == SLOT_COUNT;
}

static struct bytes key_of(uint32_t number) {
    static char text[16];
    return bytes_of(text, (size_t)snprintf(text, sizeof(text), "key%u", number));
}

/* Each key is in exactly one group, which serves it. */
static void expect_all_keys(void) {
    uint64_t stored = 0;
    for (uint32_t group = 0; group < box.count; group++) {
        if (box.is_lost[group] || slots_of(group) == 0) continue;
        stored += storages_db_size(storages_of(group), 0);
        for (uint32_t i = 0; i < KEYS; i++) {
            if (!shard_state_owns(state_of(group), key_slot(key_of(i)))) continue;
            const char *reply = SHARD_BOX_CALL(&box, group, BYTES("TTL"), key_of(i));
            cr_expect(atoi(reply + 1) > 900 && atoi(reply + 1) <= 1000, "seed %u: key%u: %s", seed,
                      i, reply);
        }
    }
    cr_expect_eq(stored, KEYS, "seed %u: %llu keys", seed, (unsigned long long)stored);
}

static void transfer_lead_from_survivor(uint32_t group) {
    struct replica_box *own = &box.groups[group];
    if (shard_box_leader(&box, group) != SURVIVOR) return;
    replica_box_kill(own, SURVIVOR);
    (void)shard_box_leader(&box, group);
    replica_box_boot(own, SURVIVOR);
    shard_box_run(&box, SECOND_US / 2);
}

/* Group 1 has the high slots, group 0 all others, and group 2 none. */
static void begin_with_older(uint32_t older) {
    shard_box_begin_older(&box, SHARDS, 3, older);
    for (uint32_t i = 0; i < KEYS; i++)
        EXPECT(SHARD_BOX_CALL(&box, 0, BYTES("SETEX"), key_of(i), BYTES("1000"), BYTES("v")),
               "+OK");
    shard_box_meet_all(&box);
    shard_box_migrate(&box, 0, 1, high);
    transfer_lead_from_survivor(0);
    transfer_lead_from_survivor(1);
    shard_box_run(&box, 100 * 1000);
}

static void begin(void) {
    begin_with_older(SHARD_BOX_GROUPS_MAX);
}

static void end(void) {
    shard_box_end(&box);
}

static void stop_group(uint32_t group) {
    for (uint32_t node = 1; node <= box.groups[group].count; node++)
        if (box.groups[group].replicas[node] != NULL) replica_box_kill(&box.groups[group], node);
}

static uint32_t recover(uint32_t group, uint32_t node) {
    uint32_t recovered = shard_box_recover(&box, group, node);
    box.is_cut[recovered] = false;
    return recovered;
}

static uint32_t lose_and_recover(uint32_t group) {
    stop_group(group);
    return recover(group, SURVIVOR);
}

static void expect_recovery(void) {
    AWAIT_SAFELY(all_slots_are_served());
    expect_all_keys();
}

TestSuite(shard_recovery, .fini = end);

Test(shard_recovery, waits_for_a_shard_that_is_down) {
    begin();
    box.is_cut[2] = true;
    uint32_t recovered = lose_and_recover(0);
    run(5 * SECOND_US);
    cr_expect_eq(slots_of(recovered), 0);
    EXPECT(SHARD_BOX_CALL(&box, recovered, BYTES("GET"), BYTES("b")),
           "-CLUSTERDOWN Hash slot not served");
    box.is_cut[2] = false;
    expect_recovery();
    cr_expect_eq(slots_of(recovered), high.first);
    shard_box_migrate(&box, recovered, 2, low);
    shard_box_migrate(&box, 1, recovered, high);
    expect_all_keys();
}

Test(shard_recovery, learns_of_moves_that_the_survivor_lacks) {
    begin_with_older(2);
    replica_box_kill(&box.groups[0], SURVIVOR);
    shard_box_migrate(&box, 0, 2, low);
    uint32_t recovered = lose_and_recover(0);
    expect_recovery();
    cr_expect_eq(slots_of(recovered), high.first - low.last - 1u);
}

Test(shard_recovery, deletes_the_keys_of_those_slots_in_portions) {
    begin();
    EXPECT(SHARD_BOX_CALL(&box, 0, BYTES("EVAL"),
                          BYTES("for i = 1, 8 do redis.call('SETRANGE', '{b}' .. i, 6e5, 'x') end"),
                          BYTES("0")),
           "$-1");
    run(SECOND_US / 5);
    replica_box_kill(&box.groups[0], SURVIVOR);
    shard_box_migrate(&box, 0, 2, low);
    EXPECT(SHARD_BOX_CALL(&box, 2, BYTES("EVAL"),
                          BYTES("for i = 1, 8 do redis.call('DEL', '{b}' .. i) end"), BYTES("0")),
           "$-1");
    uint32_t recovered = lose_and_recover(0);
    uint64_t keys = storages_db_size(storages_of(recovered), 0);
    const struct replica *replica = box.groups[recovered].replicas[1];
    uint64_t index_before = 0;
    for (uint32_t ms = 0; slots_of(recovered) == 0; ms++) {
        cr_assert_lt(ms, 20000);
        if (storages_db_size(storages_of(recovered), 0) == keys)
            index_before = replica_applied_index(replica);
        run(1000);
    }
    cr_expect_geq(replica_applied_index(replica) - index_before, 8, "one entry for each large key");
    expect_recovery();
}

Test(shard_recovery, takes_the_slots_from_the_old_group_when_that_returns) {
    begin();
    box.is_cut[0] = true;
    (void)recover(0, SURVIVOR);
    expect_recovery();
    EXPECT(shard_box_start_job(&box, 0, 2, low), "+OK");
    box.is_cut[0] = false;
    AWAIT_SAFELY(slots_of(0) == 0);
    run(2 * SECOND_US);
    cr_expect_eq(slots_of(2), 0);
    expect_all_keys();
}

Test(shard_recovery, gives_nothing_to_a_later_recovery) {
    begin();
    stop_group(0);
    uint32_t later = shard_box_recover(&box, 0, 1); /* Its lower id would win a tie. */
    uint32_t first = recover(0, SURVIVOR);
    expect_recovery();
    box.is_cut[later] = false;
    run(5 * SECOND_US);
    cr_expect_eq(slots_of(first), high.first);
    cr_expect_eq(slots_of(later), 0);
}

Test(shard_recovery, can_be_repeated_before_the_confirmation) {
    begin();
    stop_group(0);
    uint32_t first = shard_box_recover(&box, 0, SURVIVOR);
    run(SECOND_US / 10);
    (void)recover(first, 1);
    expect_recovery();
}

Test(shard_recovery, works_for_two_shards_at_once) {
    begin();
    stop_group(2);
    (void)lose_and_recover(0);
    (void)lose_and_recover(1);
    run(5 * SECOND_US);
    box.is_lost[2] = true;
    EXPECT(SHARD_BOX_CALL(&box, SHARDS, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, 2), BYTES("FORCE")),
           "+OK");
    expect_recovery();
}

/* Starts a job. Returns when only the source's leader has the first GIVE in its log. The source
 * must be the lower group, or it commits in the same millisecond in which the keys are staged. */
static void propose_give(uint32_t source, uint32_t target, struct slot_range range) {
    struct replica_box *own = &box.groups[source];
    uint32_t leader = shard_box_leader(&box, source);
    EXPECT(shard_box_start_job(&box, source, target, range), "+OK");
    AWAIT_SAFELY(state_of(target)->has_arrivals);
    for (uint32_t node = 1; node <= own->count; node++)
        own->cut[node] = node != leader;
    run(SECOND_US / 20);
    memset(own->cut, 0, sizeof(own->cut));
}

/* Cuts the target off when only its log has the keys of the first step. */
static void give_without_take(uint32_t source, uint32_t target, struct slot_range range) {
    propose_give(source, target, range);
    box.is_cut[target] = true;
    run(SECOND_US / 2);
    cr_assert_eq(state_of(source)->step.phase, STEP_GIVEN);
    cr_assert(state_of(target)->has_arrivals);
}

Test(shard_recovery, completes_a_step_that_the_survivor_has_given) {
    begin();
    give_without_take(0, 2, low);
    cr_assert(replica_box_snapshot(&box.groups[0], SURVIVOR));
    uint32_t recovered = lose_and_recover(0);
    run(2 * SECOND_US);
    cr_assert(replica_box_snapshot(&box.groups[recovered], 1));
    replica_box_kill(&box.groups[recovered], 1);
    replica_box_boot(&box.groups[recovered], 1);
    box.is_cut[2] = false;
    expect_recovery();
    cr_expect_gt(slots_of(2), 0);
}

Test(shard_recovery, learns_that_the_old_group_has_completed_that_step) {
    begin();
    give_without_take(0, 2, low);
    replica_box_kill(&box.groups[0], SURVIVOR);
    box.is_cut[2] = false;
    shard_box_migrate(&box, 0, 2, (struct slot_range){5000, 6000});
    (void)lose_and_recover(0);
    expect_recovery();
}

Test(shard_recovery, takes_no_slot_while_it_completes_that_step) {
    begin();
    give_without_take(1, 2, high);
    replica_box_kill(&box.groups[1], SURVIVOR);
    give_without_take(0, 1, low);
    uint32_t recovered = lose_and_recover(1);
    run(3 * SECOND_US);
    cr_expect_eq(slots_of(recovered), 0);
    box.is_cut[2] = false;
    AWAIT_SAFELY(all_slots_are_served());
}

Test(shard_recovery, works_for_two_shards_that_have_given_slots_to_each_other) {
    begin();
    give_without_take(0, 1, low);
    replica_box_kill(&box.groups[0], SURVIVOR);
    box.is_cut[1] = false;
    AWAIT_SAFELY(shard_state_open_job(state_of(0)) == NULL);
    EXPECT(shard_box_start_job(&box, 1, 0, high), "+OK");
    AWAIT_SAFELY(state_of(1)->step.phase == STEP_GIVEN);
    box.is_cut[0] = true;
    run(SECOND_US / 2);
    stop_group(0);
    stop_group(1);
    uint32_t one = shard_box_recover(&box, 0, SURVIVOR), other = recover(1, SURVIVOR);
    cr_assert(shard_state_uses_former_id(state_of(one)));
    cr_assert(shard_state_uses_former_id(state_of(other)));
    box.is_cut[one] = false;
    AWAIT_SAFELY(all_slots_are_served());
    cr_expect_eq(slots_of(other), low.last + 1u);
}

Test(shard_recovery, ignores_a_give_that_the_old_group_has_replaced) {
    begin();
    uint32_t leader = shard_box_leader(&box, 0);
    propose_give(0, 2, low);
    replica_box_kill(&box.groups[0], leader);
    box.is_cut[0] = true;
    EXPECT(SHARD_BOX_CALL(&box, 0, BYTES("RAFT"), BYTES("SHARDS"), BYTES("CANCEL")), "+OK");
    box.is_cut[0] = false;
    AWAIT_SAFELY(!state_of(2)->has_arrivals);
    stop_group(0);
    (void)recover(0, leader);
    expect_recovery();
}

Test(shard_recovery, keeps_the_keys_that_the_survivor_has_staged) {
    begin();
    give_without_take(0, 2, low);
    uint32_t recovered = lose_and_recover(2);
    expect_recovery();
    cr_expect_gt(slots_of(recovered), 0);
}

/* --- at random moments of a migration --------------------------------------------------------- */

static void start_migrations(struct random *random) {
    for (uint16_t first = 0; first < 8192; first += 2048)
        EXPECT(shard_box_start_job(&box, 0, 1 + (uint32_t)random_below(random, 2),
                                   (struct slot_range){first, first + 2047}),
               "+OK");
}

static void run_seed(void) {
    struct random random;
    random_init(&random, seed);
    begin();
    box.random = random;
    box.repeated_percent = 10;
    /* A target's survivor that lags lacks the keys of the slots that it got meanwhile. */
    uint32_t group = random_below(&random, 3) == 0 ? 1 : 0;
    bool returns = random_below(&random, 2) == 0, lags = random_below(&random, 2) == 0;
    start_migrations(&random);
    run(random_below(&random, 40) * 1000);
    replica_box_kill(&box.groups[group], SURVIVOR);
    if (lags) run(random_below(&random, 40) * 1000);
    box.is_cut[group] = true;
    if (!returns) stop_group(group);
    box.lost_percent = (uint32_t)random_below(&random, 2) * 20;
    bool is_twice = !returns && random_below(&random, 2) == 0;
    uint32_t first = shard_box_recover(&box, group, SURVIVOR);
    uint32_t second = is_twice ? shard_box_recover(&box, group, 1) : first;
    uint32_t waiting[] = {first, second, group};
    for (uint32_t i = 0, start = (uint32_t)random_below(&random, 3); i < COUNT_OF(waiting); i++) {
        box.is_cut[waiting[(start + i) % COUNT_OF(waiting)]] = false;
        run(random_below(&random, 2) == 0 ? random_below(&random, 20) * 1000 : SECOND_US / 3);
    }
    AWAIT_SAFELY(all_slots_are_served() && slots_of(group) == 0 &&
                 (group == 0 || shard_state_open_job(state_of(0)) == NULL));
    if (group == 0 || !(lags || returns)) expect_all_keys();
}

Test(shard_recovery, never_gives_a_slot_two_owners) {
    const char *given = getenv("HAMOK_TEST_SEEDS");
    uint32_t seeds = given == NULL ? 12 : (uint32_t)atoi(given);
    for (seed = 1; seed <= seeds; seed++) {
        if (seed > 1) end();
        run_seed();
    }
}
