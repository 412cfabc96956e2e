/* test_shard_balancing.c: the figures in the shards' statuses, and goals in whole groups. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/shards/shards_internal.h"
#include "storages/core/structures/settings.h"
#include "storages/shards/balancing/balance_view.h"
#include "tests/unit/fixtures/shard_box.h"
#include "tests/unit/shards/shard_expect.h"

enum { A, B, C };
enum { MS = 1000, SECOND = 1000 * MS, KEY_BYTES = 24 + 8 + 100 };

static struct shard_box box;
static struct balance_view view;

static void write_keys(uint32_t group, uint32_t first, uint32_t count) {
    char key[16], value[100];
    memset(value, 'x', sizeof(value));
    for (uint32_t i = first; i < first + count; i++) {
        (void)snprintf(key, sizeof(key), "key:%04u", i);
        cr_assert_str_eq(SHARD_BOX_CALL(&box, group, BYTES("SET"), bytes_of_text(key),
                                        bytes_of(value, sizeof(value))),
                         "+OK");
    }
}

static const char *rebalance(uint32_t group) {
    return SHARD_BOX_CALL(&box, group, BYTES("RAFT"), BYTES("SHARDS"), BYTES("REBALANCE"));
}

static const char *state_on(uint32_t group) {
    balance_view_read(shard_box_state(&box, group), &view);
    return view.state;
}

static const char *await_end(uint32_t group) {
    for (uint32_t i = 0; i < 1000 && (state_on(group), goal_is_open(&view.goal)); i++)
        shard_box_run(&box, 20 * MS);
    return view.state;
}

static uint64_t entries_of(uint32_t group) {
    return replica_applied_index(shard_box_replica(&box, group));
}

Test(shard_balancing, figures_are_logged_only_when_they_change_noticeably) {
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    shard_box_run(&box, (uint64_t)4 * SECOND);
    write_keys(A, 0, 200);
    shard_box_run(&box, (uint64_t)6 * SECOND);
    const struct shard_record *records[] = {&shard_box_state(&box, A)->records[SHARD_SELF],
                                            &shard_box_state(&box, B)->records[1]};
    for (size_t i = 0; i < COUNT_OF(records); i++) {
        const struct shard_data *data = &records[i]->status.figures.data;
        cr_expect(data->keys == 200 && data->slots == SLOT_COUNT);
        cr_expect_eq(data->bytes, data->keys * KEY_BYTES);
    }
    uint64_t keys = records[1]->status.figures.data.keys, before = entries_of(B);
    write_keys(A, 200, 3);
    shard_box_run(&box, (uint64_t)20 * SECOND);
    cr_expect_eq(entries_of(B), before);
    for (uint32_t i = 0; i < 20; i++) {
        write_keys(A, 300 + 20 * i, 20);
        shard_box_run(&box, 200 * MS);
    }
    cr_expect_gt(records[1]->status.figures.data.keys, keys);
    cr_expect_leq(entries_of(B) - before, 5);
    shard_box_end(&box);
}

Test(shard_balancing, a_goal_waits_for_an_operators_job) {
    shard_box_begin(&box, 3, 1);
    shard_box_meet_all(&box);
    box.is_cut[B] = true;
    cr_assert_str_eq(shard_box_start_job(&box, A, B, (struct slot_range){0, 999}), "+OK");
    cr_assert_str_eq(rebalance(A), "+OK");
    shard_box_run(&box, SECOND);
    cr_expect_str_eq(state_on(C), "waiting");
    cr_expect(strstr(view.reason, "CLUSTER MIGRATESLOTS") != NULL, "%s", view.reason);
    box.is_cut[B] = false;
    cr_expect_str_eq(await_end(C), "done");
    cr_expect_eq(view.goal.moved_slots + 1000 +
                     shard_state_count_slots(shard_box_state(&box, A), SHARD_SELF),
                 SLOT_COUNT);
    cr_expect(shard_state_is_home(shard_box_state(&box, B)));
    shard_box_end(&box);
}

Test(shard_balancing, a_drained_shard_shows_done_whichever_catalog_was_its_last) {
    const struct shard_id own = {{'a'}};
    struct shard_state *state = shard_state_create(&own, &own);
    state->records[SHARD_SELF].standing = 1;
    for (uint32_t members = 0; members <= 1; members++) {
        struct balance_goal goal = {
            .state = GOAL_MEASURING, .member_count = members, .members = {{own, true}}};
        state->catalog.head.goal.size = 0;
        goal_write(&goal, &state->catalog.head.goal);
        balance_view_read(state, &view);
        cr_expect_str_eq(view.state, "done");
    }
    shard_state_destroy(state);
}

Test(shard_balancing, lost_and_repeated_messages_start_each_job_once) {
    shard_box_begin(&box, 3, 1);
    shard_box_meet_all(&box);
    write_keys(A, 0, 100);
    cr_assert_str_eq(rebalance(A), "+OK");
    box.lost_percent = box.repeated_percent = 20;
    cr_expect_str_eq(await_end(A), "done");
    cr_expect_eq(shard_box_state(&box, A)->last_job, 2);
    cr_expect_eq(shard_box_state(&box, B)->last_job + shard_box_state(&box, C)->last_job, 0);
    box.lost_percent = box.repeated_percent = 0;
    shard_box_end(&box);
}

Test(shard_balancing, an_order_is_dropped_if_its_target_is_forgotten) {
    shard_box_begin(&box, 3, 1);
    shard_box_meet_all(&box);
    write_keys(A, 0, 200);
    shard_box_replica(&box, A)->config.shards.portion_bytes = 512; /* Measuring takes longer. */
    cr_assert_str_eq(rebalance(A), "+OK");
    AWAIT((state_on(A), view.goal.state == GOAL_MOVING));
    uint32_t target = (uint32_t)(view.goal.members[view.goal.order.target].id.bytes[0] - 'A');
    EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SHARDS"), BYTES("FORGET"),
                          shard_box_node(&box, target)),
           "+OK");
    cr_expect_str_eq(await_end(A), "done");
    cr_expect_eq(shard_box_state(&box, A)->last_job, 1);
    cr_expect_eq(shard_state_count_slots(shard_box_state(&box, target), SHARD_SELF), 0);
    shard_box_end(&box);
}

static struct shard_condition described;

static void describe(void *context, struct shard_condition *condition) {
    (void)context;
    *condition = described;
}

Test(shard_balancing, a_cache_has_room_for_what_it_can_evict) {
    enum { LIMIT = 1000000, RESERVE = 40000, KEYS = 4 };
    static const struct {
        char policy;
        uint32_t expiring; /* never falls from one row to the next */
        uint64_t counted_memory, room;
        bool adds_data; /* the bytes of the present keys */
    } cases[] = {
        {EVICT_ALL_LRU, 0, 900000, SHARD_FIGURE_MAX, false},
        {EVICT_VOLATILE_LRU, 0, 900000, 60000, false},
        {EVICT_VOLATILE_LRU, 0, 970000, 0, false},
        {EVICT_VOLATILE_TTL, KEYS / 2, 900000, 120000, true},
        {EVICT_VOLATILE_TTL, KEYS / 2, LIMIT + 1, 0, true},
        {EVICT_VOLATILE_TTL, KEYS / 2, 0, SHARD_FIGURE_MAX, false},
        {EVICT_VOLATILE_LFU, KEYS, LIMIT, SHARD_FIGURE_MAX, false},
    };
    shard_box_begin(&box, 2, 1);
    shard_box_meet_all(&box);
    write_keys(A, 0, KEYS);
    struct replica *replica = shard_box_replica(&box, A);
    replica->config.shards.describe = describe;
    replica_report_memory(replica, &(struct replica_memory){.room_bytes = LIMIT,
                                                            .evicts = true,
                                                            .import_reserve_bytes = RESERVE});
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char policy = (char)('0' + cases[i].policy), key[] = "key:0000";
        EXPECT(SHARD_BOX_CALL(&box, A, BYTES("RAFT"), BYTES("SET"), BYTES("maxmemory-policy"),
                              bytes_of(&policy, 1)),
               "+OK");
        for (uint32_t k = 0; k < cases[i].expiring; k++, key[7]++)
            EXPECT(SHARD_BOX_CALL(&box, A, BYTES("EXPIRE"), bytes_of_text(key), BYTES("999")),
                   ":1");
        described = (struct shard_condition){.memory_limit = LIMIT,
                                             .counted_memory = cases[i].counted_memory};
        shard_box_run(&box, (uint64_t)3 * SECOND);
        const struct shard_data *data =
            &shards_link(shard_box_replica(&box, B), 1)->status.figures.data;
        cr_expect_eq(data->room, cases[i].room + (cases[i].adds_data ? data->bytes : 0),
                     "case %zu: %llu", i, (unsigned long long)data->room);
    }
    shard_box_end(&box);
}
