/* test_balance_plan.c: the plan and the selection of slots, on a model of a cluster in which every
 * order is carried out at once. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/core/command/levels.h"
#include "storages/shards/balancing/balance_plan.h"
#include "storages/shards/balancing/balance_requests.h"
#include "storages/shards/balancing/balance_selection.h"

enum { KB = 1000, MB = 1000 * KB, KEY_BYTES = 200, SLOT_BYTES_MAX = 64 * MB, STEPS_MAX = 2000 };

static struct model {
    uint32_t count;
    uint8_t owners[SLOT_COUNT], moves[SLOT_COUNT];
    uint32_t epochs[SLOT_COUNT];
    uint64_t bytes[SLOT_COUNT];
    uint64_t memory[SHARDS_MAX]; /* 0: unlimited */
    bool is_forgotten[SHARDS_MAX], is_unreachable[SHARDS_MAX];
    struct shard_status statuses[SHARDS_MAX];
    enum order_result forced_result; /* of the next jobs, which then move nothing */
    bool rebalances_on_join;
    struct balance_cluster cluster;
    struct balance_goal goal;
    char reason[SHARD_REASON_SIZE];
} model;

static struct shard_id id_of(uint32_t shard) {
    return (struct shard_id){{(char)(shard + 1)}};
}

static uint8_t shard_of(const struct shard_id *id) {
    return (uint8_t)(id->bytes[0] - 1);
}

static const struct shard_data *data_of(uint32_t shard) {
    return &model.statuses[shard].figures.data;
}

static void measure_slots(void) {
    for (uint32_t i = 0; i < model.count; i++)
        model.statuses[i].figures.data = (struct shard_data){0};
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        struct shard_data *data = &model.statuses[model.owners[slot]].figures.data;
        data->slots++;
        data->bytes += model.bytes[slot];
        if (model.epochs[slot] > model.cluster.highest_epoch)
            model.cluster.highest_epoch = model.epochs[slot];
        if (model.bytes[slot] <= data->largest_slot_bytes) continue;
        data->largest_slot = (uint16_t)slot;
        data->largest_slot_bytes = model.bytes[slot];
    }
}

static void measure(void) {
    model.cluster = (struct balance_cluster){.rebalances_on_join = model.rebalances_on_join,
                                             .slot_bytes_max = SLOT_BYTES_MAX,
                                             .sparse_bytes = MB};
    measure_slots();
    for (uint32_t i = 0; i < model.count; i++) {
        struct shard_figures *figures = &model.statuses[i].figures;
        uint64_t used = figures->data.bytes * 5 / 4, memory = model.memory[i];
        figures->data.keys = figures->data.bytes / KEY_BYTES;
        figures->data.room = memory == 0 ? SHARD_FIGURE_MAX : memory > used ? memory - used : 0;
        figures->round.measured = model.goal.round;
        if (model.is_forgotten[i]) continue;
        model.cluster.shards[model.cluster.count++] =
            (struct balance_shard){.id = id_of(i),
                                   .is_unreachable = model.is_unreachable[i],
                                   .slots = figures->data.slots,
                                   .status = &model.statuses[i]};
    }
}

/* Of `count` shards, the first `filled` have equal ranges. */
static void begin(uint32_t count, uint32_t filled, uint64_t slot_bytes) {
    memset(&model, 0, sizeof(model));
    model.count = count;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        model.owners[slot] = (uint8_t)(slot * filled / SLOT_COUNT);
        model.bytes[slot] = slot_bytes;
    }
    for (uint32_t i = 0; i < SHARDS_MAX; i++)
        model.statuses[i] = (struct shard_status){.is_known = true, .level = LEVEL_NEWEST};
}

/* As the apply does, through the stored form. */
static void store(void) {
    struct buffer stored = {0};
    model.goal.round.counter++;
    goal_write(&model.goal, &stored);
    cr_assert(goal_read(buffer_bytes(&stored), &model.goal));
    buffer_clear(&stored);
}

static void carry_out_order(void) {
    const struct balance_goal *goal = &model.goal;
    struct balance_offer offer = {.goal = goal,
                                  .owners = model.owners,
                                  .epochs = model.epochs,
                                  .bytes = model.bytes,
                                  .source = shard_of(&goal->members[goal->order.source].id),
                                  .target = shard_of(&goal->members[goal->order.target].id),
                                  .slot_bytes_max = SLOT_BYTES_MAX};
    struct shard_round *round = &model.statuses[offer.source].figures.round;
    *round = (struct shard_round){.order = goal->round, .result = (uint8_t)model.forced_result};
    if (model.forced_result != ORDER_RUNNING) return;
    struct buffer ranges = {0};
    balance_select(&offer, &ranges);
    round->result = ranges.size == 0 ? ORDER_EMPTY : ORDER_MOVED;
    bool owns_all = true;
    for (struct wire wire = {.rest = buffer_bytes(&ranges)}; wire.rest.size > 0;) {
        struct slot_range range = slot_range_take(&wire);
        for (uint32_t slot = range.first; slot <= range.last; slot++) {
            owns_all &= model.owners[slot] == offer.source;
            model.owners[slot] = offer.target;
            model.epochs[slot] = goal->epoch;
            model.moves[slot]++;
            round->moved_slots++;
            round->moved_bytes += model.bytes[slot];
        }
    }
    buffer_clear(&ranges);
    cr_assert(owns_all);
}

static bool step(void) {
    struct shard_id drained;
    measure();
    if (!balance_plan(&model.goal, &model.cluster, &drained)) return false;
    store();
    if (drained.bytes[0] != 0) {
        cr_assert_eq(data_of(shard_of(&drained))->slots, 0);
        model.is_forgotten[shard_of(&drained)] = true;
    }
    if (model.goal.state == GOAL_MOVING) carry_out_order();
    return true;
}

static enum goal_state run(void) {
    uint32_t steps = 0;
    memset(model.moves, 0, sizeof(model.moves));
    while (steps < STEPS_MAX && step())
        steps++;
    cr_assert_lt(steps, STEPS_MAX, "the goal does not come to rest");
    return (enum goal_state)model.goal.state;
}

static bool keep_if(bool is_accepted, const struct balance_goal *goal) {
    if (!is_accepted) return false;
    model.goal = *goal;
    store();
    return true;
}

static bool ask(struct balance_request request) {
    struct balance_goal goal = model.goal;
    measure();
    return keep_if(balance_request_apply(&request, &goal, &model.cluster, model.reason), &goal);
}

static bool rebalance(void) {
    return ask((struct balance_request){});
}

/* Bit i stands for shard i. */
static bool drain(uint64_t shards) {
    struct shard_id ids[SHARDS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < SHARDS_MAX; i++)
        if (shards >> i & 1) ids[count++] = id_of(i);
    struct bytes named = bytes_of(ids, count * sizeof(*ids));
    return ask((struct balance_request){.drained = named, .may_evict = true});
}

struct outcome {
    uint32_t ranges, most_moves, slot_gap;
    uint64_t fullest, gap;
};

static struct outcome outcome_of_model(void) {
    struct outcome outcome = {0};
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        outcome.ranges += slot == 0 || model.owners[slot] != model.owners[slot - 1];
        if (model.moves[slot] > outcome.most_moves) outcome.most_moves = model.moves[slot];
    }
    for (uint32_t i = 0; i < model.count * model.count; i++) {
        if (model.is_forgotten[i / model.count] || model.is_forgotten[i % model.count]) continue;
        const struct shard_data *a = data_of(i / model.count), *b = data_of(i % model.count);
        if (a->bytes > outcome.fullest) outcome.fullest = a->bytes;
        if (a->bytes > b->bytes + outcome.gap) outcome.gap = a->bytes - b->bytes;
        if (a->slots > b->slots + outcome.slot_gap)
            outcome.slot_gap = (uint32_t)a->slots - b->slots;
    }
    return outcome;
}

static bool is_within_bound(struct outcome outcome) {
    return outcome.gap * 100 <= outcome.fullest * BALANCE_SPREAD_PERCENT;
}

static bool has_reason(const char *text) {
    return strstr(model.goal.reason, text) != NULL;
}

static const struct {
    const char *name;
    uint32_t shards, filled;
    uint64_t slot_bytes, drained;
    bool rebalances;
    uint32_t jobs, ranges; /* at most */
} even_cases[] = {
    {"balanced already", 3, 3, 10 * KB, 0, true, 0, 3},
    {"a second shard", 2, 1, 10 * KB, 0, true, 1, 2},
    {"two more", 3, 1, 10 * KB, 0, true, 2, 3},
    {"a fourth", 4, 3, 10 * KB, 0, true, 3, 6},
    {"twice as many", 8, 4, 10 * KB, 0, true, 4, 8},
    {"the last of 64", 64, 63, 10 * KB, 0, true, 63, 126},
    {"no keys", 3, 1, 0, 0, true, 2, 3},
    {"few keys, and a remainder", 7, 1, 10, 0, true, 6, 7},
    {"drain the home", 3, 3, 10 * KB, 1, false, 2, 3},
    {"drain the middle", 3, 3, 10 * KB, 2, false, 2, 2},
    {"drain two", 4, 4, 10 * KB, 12, false, 2, 4},
    {"drain without keys", 3, 3, 0, 4, false, 2, 3},
    {"drain a shard without slots", 3, 2, 10 * KB, 4, false, 0, 2},
    {"replace a shard", 4, 3, 10 * KB, 1, false, 1, 3},
    {"drain one, and add two", 5, 3, 10 * KB, 2, true, 4, 7},
};

Test(balance_plan, slots_end_even_if_the_data_goes_during_the_goal) {
    begin(3, 1, 0);
    for (uint32_t slot = 0; slot < SLOT_COUNT / 8; slot++)
        model.bytes[slot] = 100 * KB;
    model.owners[SLOT_COUNT / 8] = 1;
    cr_assert(rebalance() && step());
    cr_assert_eq(model.goal.state, GOAL_MOVING);
    memset(model.bytes, 0, sizeof(model.bytes));
    cr_expect_eq(run(), GOAL_DONE);
    cr_expect_leq(outcome_of_model().slot_gap, 1);
}

Test(balance_plan, even_slots_end_even_with_few_jobs_and_ranges) {
    for (size_t i = 0; i < COUNT_OF(even_cases); i++) {
        const char *name = even_cases[i].name;
        begin(even_cases[i].shards, even_cases[i].filled, even_cases[i].slot_bytes);
        if (even_cases[i].drained != 0) cr_assert(drain(even_cases[i].drained), "%s", name);
        if (even_cases[i].rebalances) cr_assert(rebalance(), "%s", name);
        cr_expect_eq(run(), GOAL_DONE, "%s: %s", name, model.goal.reason);
        struct outcome outcome = outcome_of_model();
        cr_expect(even_cases[i].slot_bytes < KB ? outcome.slot_gap <= 1 : is_within_bound(outcome),
                  "%s", name);
        cr_expect_leq(outcome.most_moves, 1, "%s", name);
        cr_expect_leq(model.goal.jobs, even_cases[i].jobs, "%s: %lu", name, model.goal.jobs);
        cr_expect_leq(outcome.ranges, even_cases[i].ranges, "%s: %u", name, outcome.ranges);
        for (uint32_t shard = 0; shard < model.count; shard++)
            cr_expect_eq(model.is_forgotten[shard], even_cases[i].drained >> shard & 1, "%s", name);
        cr_expect(even_cases[i].drained & 1 || model.owners[0] == 0, "%s: the home moved", name);
    }
}

static const struct {
    const char *name;
    uint32_t shards;
    uint64_t light_mb, heavy_mb[3]; /* all on the first shard */
    enum goal_state end;
    uint64_t fullest_mb; /* at most */
    const char *reason;
} skew_cases[] = {
    {"one heavy slot, and enough others", 2, 60, {40}, GOAL_DONE, 51, ""},
    {"heavy slots need a shard each", 3, 10, {30, 30, 30}, GOAL_DONE, 34, ""},
    {"a slot above the share", 3, 40, {60}, GOAL_UNEVEN, 60, "no further slot"},
    {"two slots above the share", 3, 0, {60, 60}, GOAL_UNEVEN, 60, "no further slot"},
    {"a single slot", 2, 0, {50}, GOAL_UNEVEN, 50, "slot 5000 of shard"},
    {"an oversized slot stays", 2, 130, {70}, GOAL_DONE, 101, ""},
    {"oversized slots prevent it", 2, 20, {70, 70}, GOAL_UNEVEN, 140, "max-slot-size: slot 5000"},
};

Test(balance_plan, skewed_slots_come_to_rest_and_the_reason_is_named) {
    for (size_t i = 0; i < COUNT_OF(skew_cases); i++) {
        const char *name = skew_cases[i].name;
        begin(skew_cases[i].shards, 1, skew_cases[i].light_mb * MB / SLOT_COUNT);
        for (size_t k = 0; k < 3 && skew_cases[i].heavy_mb[k] != 0; k++)
            model.bytes[5000 + 100 * k] = skew_cases[i].heavy_mb[k] * MB;
        cr_assert(rebalance());
        cr_expect_eq(run(), skew_cases[i].end, "%s", name);
        cr_expect(has_reason(skew_cases[i].reason), "%s: %s", name, model.goal.reason);
        struct outcome outcome = outcome_of_model();
        cr_expect_leq(outcome.fullest, skew_cases[i].fullest_mb * MB, "%s: %lu", name,
                      outcome.fullest);
        cr_expect_leq(outcome.most_moves, 1, "%s", name);
    }
}

Test(balance_plan, a_drain_moves_all_but_an_oversized_slot_and_then_fails) {
    begin(3, 3, 10 * KB);
    model.bytes[7000] = SLOT_BYTES_MAX + 1;
    cr_assert(drain(2));
    cr_assert_eq(run(), GOAL_FAILED);
    cr_expect(has_reason("cluster-migration-max-slot-size: slot 7000"), "%s", model.goal.reason);
    cr_expect(data_of(1)->slots == 1 && !model.is_forgotten[1]);
    model.bytes[7000] = KB;
    cr_assert(drain(2));
    cr_expect(run() == GOAL_DONE && model.is_forgotten[1]);
}

Test(balance_plan, memory_limits_are_respected) {
    begin(3, 1, 10 * KB);
    model.memory[1] = (uint64_t)30 * MB;
    cr_assert(rebalance());
    cr_expect_eq(run(), GOAL_UNEVEN);
    cr_expect(has_reason("has no room"), "%s", model.goal.reason);
    cr_expect(data_of(1)->room > 0 && data_of(1)->bytes > (uint64_t)20 * MB);

    model.memory[0] = (uint64_t)120 * MB;
    cr_expect_not(drain(4));
    cr_expect(strstr(model.reason, "have room for") != NULL, "%s", model.reason);
    model.memory[0] = (uint64_t)250 * MB;
    cr_assert(drain(4));
    model.memory[0] = (uint64_t)120 * MB; /* The command saw older figures. */
    cr_expect(run() == GOAL_FAILED && model.goal.jobs == 0);
    model.memory[0] = (uint64_t)250 * MB;
    cr_assert(drain(4));
    cr_expect(run() == GOAL_DONE && data_of(1)->room > 0);
}

Test(balance_plan, refuses_the_last_shard_and_older_ones) {
    begin(2, 2, KB);
    cr_expect_not(drain(3));
    cr_assert(drain(1));
    cr_expect_not(drain(2));
    cr_expect(strstr(model.reason, "the last shard") != NULL);
    model.statuses[1].level = 0;
    cr_expect_not(rebalance());
    cr_expect(strstr(model.reason, "older than 0.19") != NULL);
    cr_expect_eq(run(), GOAL_MEASURING);
}

Test(balance_plan, slots_as_a_goal_ignore_the_data_and_give_ascending_ranges) {
    begin(3, 1, 10 * KB);
    model.bytes[5000] = (uint64_t)50 * MB;
    cr_assert(rebalance() && ask((struct balance_request){.is_by_slots = true}));
    uint64_t number = model.goal.number;
    cr_assert(ask((struct balance_request){.is_by_slots = true}));
    cr_expect(model.goal.number == number && model.goal.spares_keys);
    cr_assert(ask((struct balance_request){.is_by_slots = true, .may_evict = true}));
    cr_expect(model.goal.number == number + 1 && !model.goal.spares_keys);
    model.statuses[1].level = LEVEL_FLOOR;
    cr_expect(run() == GOAL_MEASURING && model.goal.jobs == 0, "an old shard would evict keys");
    model.statuses[1].level = LEVEL_NEWEST;
    cr_expect(run() == GOAL_DONE && model.goal.jobs == 2);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        cr_assert_eq(model.owners[slot], (slot >= 5461) + (slot >= 10922), "%u", slot);
    cr_assert(rebalance());
    cr_expect(run() == GOAL_DONE && model.goal.measure == MEASURE_BYTES && model.goal.jobs > 0);
}

Test(balance_plan, the_forecast_is_what_the_goal_reaches) {
    uint64_t shares[SHARDS_MAX] = {};
    begin(3, 1, 10 * KB);
    for (int stage = 0; stage < 3; stage++) {
        cr_assert(stage < 2 ? rebalance() : drain(4));
        struct balance_goal goal = model.goal;
        balance_forecast(&goal, &model.cluster, shares);
        cr_assert_eq(run(), GOAL_DONE);
        for (uint32_t i = 0; i < model.count; i++)
            cr_expect(llabs((long long)(shares[i] - data_of(i)->bytes)) <=
                          (stage == 1 ? 0 : 2 * MB),
                      "stage %d, shard %u: %lu", stage, i, shares[i]);
    }
    cr_assert(drain(2));
    model.goal.members[0].is_draining = true; /* as after the loss of the shard that would stay */
    balance_forecast(&model.goal, &model.cluster, shares);
    cr_expect_eq(model.goal.measure, MEASURE_UNDECIDED);
}

Test(balance_plan, a_repeated_command_keeps_the_goal) {
    begin(3, 2, KB);
    cr_assert(drain(1) && rebalance());
    uint64_t number = model.goal.number;
    cr_assert(drain(1) && rebalance());
    cr_expect(model.goal.number == number && goal_count_draining(&model.goal) == 1);
    cr_assert(ask((struct balance_request){.cancels = true}));
    cr_expect_not(ask((struct balance_request){.cancels = true}));
    cr_assert(rebalance());
    cr_expect(model.goal.number == number + 1 && goal_count_draining(&model.goal) == 0);
}

Test(balance_plan, rests_while_a_shard_is_unreachable) {
    begin(3, 1, KB);
    model.is_unreachable[2] = true;
    cr_assert(rebalance());
    cr_expect(run() == GOAL_MEASURING && model.goal.jobs == 0);
    cr_assert(balance_is_obstructed(&model.goal, &model.cluster, model.reason));
    cr_expect(strstr(model.reason, shard_name_of(&model.cluster.shards[2].id).text) != NULL);
    model.is_unreachable[2] = false;
    cr_expect_eq(run(), GOAL_DONE);
}

Test(balance_plan, names_a_full_disk_as_the_reason_to_wait) {
    begin(2, 2, KB);
    model.statuses[1].figures.condition.is_disk_full = true;
    cr_assert(drain(2));
    cr_assert(balance_is_obstructed(&model.goal, &model.cluster, model.reason));
    cr_expect(strstr(model.reason, "has a full disk") != NULL, "%s", model.reason);
    model.statuses[1].figures.condition.is_disk_full = false;
    cr_expect_eq(run(), GOAL_DONE);
}

Test(balance_plan, ends_after_failed_or_cancelled_jobs) {
    begin(2, 1, KB);
    model.forced_result = ORDER_FAILED;
    memcpy(model.statuses[0].figures.migrations.failure, "the cause", sizeof("the cause"));
    cr_assert(rebalance());
    cr_expect(run() == GOAL_FAILED && model.goal.jobs == BALANCE_FAILURES_MAX);
    cr_expect(has_reason("the cause"));
    model.forced_result = ORDER_CANCELLED;
    cr_assert(rebalance());
    cr_expect(run() == GOAL_CANCELLED && model.goal.jobs == 1);
}

Test(balance_plan, a_shard_that_joins_during_a_goal_gets_its_share) {
    begin(2, 1, KB);
    cr_assert(rebalance() && step());
    model.count++;
    cr_expect(run() == GOAL_DONE && model.goal.number == 2);
    cr_expect(is_within_bound(outcome_of_model()));
}

Test(balance_plan, a_recovered_shard_is_still_drained) {
    begin(3, 2, KB);
    model.is_forgotten[2] = true;
    cr_assert(drain(2));
    model.cluster.shards[1].former_id = id_of(1);
    model.cluster.shards[1].id = id_of(2);
    struct shard_id drained, recovered = id_of(2);
    cr_assert(balance_plan(&model.goal, &model.cluster, &drained));
    cr_expect(goal_find_member(&model.goal, &recovered)->is_draining);
}

Test(balance_plan, on_join_fills_only_new_shards) {
    begin(2, 1, KB);
    cr_expect_eq(run(), GOAL_NONE);
    model.rebalances_on_join = true;
    cr_expect(run() == GOAL_DONE && data_of(1)->slots > 0);
    memset(model.owners, 0, sizeof(model.owners)); /* The operator empties it. */
    cr_expect(run() == GOAL_DONE && data_of(1)->slots == 0);
    model.owners[9] = (uint8_t)model.count++; /* A group has claimed a slot. */
    cr_expect(run() == GOAL_DONE && model.goal.number == 1);
    model.count++;
    cr_expect(run() == GOAL_DONE && model.goal.number == 2);
    cr_expect(is_within_bound(outcome_of_model()));
}

/* --- properties ------------------------------------------------------------------------------- */

/* Returns the largest slot. */
static uint64_t randomize(struct random *random) {
    begin(2 + (uint32_t)random_below(random, 9), 1, 0);
    uint64_t run_max = 8u << random_below(random, 11), largest = 0, scale = 0;
    uint64_t heavy_odds = 4u << random_below(random, 12),
             heavy = (uint64_t)KB << random_below(random, 16);
    uint8_t owner = 0;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (slot == 0 || random_below(random, run_max) == 0) {
            owner = (uint8_t)random_below(random, 1 + random_below(random, model.count));
            scale = (uint64_t)4 * KB << random_below(random, 4);
        }
        model.owners[slot] = owner;
        model.epochs[slot] = (uint32_t)scale % 7;
        model.bytes[slot] = random_below(random, random_below(random, heavy_odds) ? scale : heavy);
        if (model.bytes[slot] > largest) largest = model.bytes[slot];
    }
    return largest;
}

Test(balance_plan, random_clusters_end_within_the_bound_and_move_no_slot_twice) {
    enum { SEEDS = 200 };
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct random random;
        random_init(&random, seed);
        uint64_t largest = randomize(&random);
        uint64_t drained = seed % 2 ? random_below(&random, (1u << model.count) - 1) : 0;
        cr_assert(drain(drained) && rebalance());
        enum goal_state end = run();
        struct outcome outcome = outcome_of_model();
        cr_assert_leq(outcome.most_moves, 1, "seed %lu", seed);
        cr_assert_eq(end, is_within_bound(outcome) ? GOAL_DONE : GOAL_UNEVEN, "seed %lu", seed);
        cr_assert(end == GOAL_DONE || largest * 50 > outcome.fullest, "seed %lu", seed);
        cr_assert(end == GOAL_DONE || outcome.gap <= 2 * largest, "seed %lu", seed);
        cr_assert_leq(model.goal.jobs, 4 * model.count, "seed %lu: %lu", seed, model.goal.jobs);
        for (uint32_t shard = 0; shard < model.count; shard++)
            cr_assert_eq(model.is_forgotten[shard], drained >> shard & 1, "seed %lu", seed);
    }
}

Test(balance_plan, a_truncated_goal_is_no_goal) {
    struct buffer stored = {0};
    struct balance_goal read;
    begin(3, 1, KB);
    cr_assert(rebalance() && step());
    goal_write(&model.goal, &stored);
    /* Only the form without the fields about eviction is a goal too. */
    struct buffer older = {0};
    goal_drop_eviction(&model.goal);
    goal_write(&model.goal, &older);
    cr_assert(bytes_equal(buffer_bytes(&older), bytes_of(stored.data, older.size)));
    for (size_t size = 1; size < stored.size; size++) {
        bool is_read = goal_read(bytes_of(stored.data, size), &read);
        cr_expect(size == older.size ? is_read : !is_read && read.member_count == 0);
    }
    buffer_clear(&older);
    buffer_clear(&stored);
}
