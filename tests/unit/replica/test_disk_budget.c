/* test_disk_budget.c: how a volume is divided between the log and snapshots, and the write rate. */
#include <criterion/criterion.h>

#include "base/check.h"
#include "src/replica/state/disk_budget.h"

#define MB(count) ((uint64_t)(count) << 20)

static struct disk_budget budget_of(struct disk_usage usage) {
    usage.segment_min = MB(1);
    usage.segment_max = MB(64);
    usage.recent = MB(1024);
    return disk_budget_of(&usage);
}

Test(disk_budget, scales_segments_and_spares_to_the_writes_and_the_data) {
    static const struct {
        uint64_t recent, snapshot, segment_size, spare_bytes;
    } rows[] = {
        {0, 0, MB(8), MB(48)},           {MB(2), MB(30), MB(8), MB(48)},
        {MB(60), MB(30), MB(8), MB(84)}, {MB(128), MB(30), MB(16), MB(176)},
        {MB(512), 0, MB(64), MB(704)},   {0, MB(1024), MB(64), MB(704)},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct disk_budget budget = disk_budget_of(&(struct disk_usage){
            .capacity = DISK_UNLIMITED,
            .snapshot = rows[i].snapshot,
            .segment_min = MB(1),
            .segment_max = MB(64),
            .recent = rows[i].recent,
        });
        cr_expect_eq(budget.segment_size, rows[i].segment_size, "row %zu", i);
        cr_expect_eq(budget.spare_bytes, rows[i].spare_bytes, "row %zu", i);
        cr_expect_eq(budget.batch_bytes, DISK_UNLIMITED, "row %zu", i);
    }
}

Test(disk_budget, counts_the_bytes_of_the_last_20_seconds) {
    enum { STEP_US = 10 * 1000, STEPS = 20 * 1000, STEP_BYTES = 10 * 1000 };
    uint64_t recent = 0;
    for (int i = 0; i < STEPS; i++)
        recent = disk_budget_decay(recent, STEP_US) + STEP_BYTES;
    cr_expect_float_eq((double)recent, 20e6, 1e5);
    for (int i = 0; i < STEPS; i++)
        recent = disk_budget_decay(recent, STEP_US);
    cr_expect_eq(recent, 0);
}

static const struct {
    const char *name;
    struct disk_usage usage; /* capacity, snapshot, incoming, dump */
    uint64_t segment_size, snapshot_after;
    bool throttles, is_cramped;
} cases[] = {
    {"empty node", {.capacity = MB(512)}, MB(16), MB(128), true, false},
    {"small volume", {.capacity = MB(100)}, MB(2), MB(25), true, false},
    {"the defaults just fit", {.capacity = MB(2048)}, MB(64), MB(512), true, false},
    {"space is kept for a first dump",
     {.capacity = MB(500), .snapshot = MB(100)},
     MB(4),
     MB(50),
     true,
     false},
    {"a dump exists",
     {.capacity = MB(400), .snapshot = MB(100), .dump = MB(100)},
     MB(4),
     MB(50),
     true,
     false},
    {"a dump takes at most half",
     {.capacity = MB(280), .snapshot = MB(100)},
     MB(1),
     MB(10),
     true,
     false},
    {"a larger snapshot arrives",
     {.capacity = MB(500), .snapshot = MB(20), .incoming = MB(100)},
     MB(8),
     MB(70),
     true,
     false},
    {"compaction barely fits",
     {.capacity = MB(2080), .snapshot = MB(1000)},
     MB(1),
     MB(10),
     true,
     true},
    {"a second snapshot does not fit",
     {.capacity = MB(180), .snapshot = MB(100)},
     MB(2),
     MB(20),
     false,
     true},
    {"no space at all", {.capacity = 0, .snapshot = MB(100)}, MB(1), MB(2), false, true},
};

Test(disk_budget, follows_the_capacity) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct disk_budget budget = budget_of(cases[i].usage);
        cr_expect_eq(budget.segment_size, cases[i].segment_size, "%s", cases[i].name);
        cr_expect_eq(budget.snapshot_after, cases[i].snapshot_after, "%s", cases[i].name);
        cr_expect_eq(budget.throttle_from != DISK_UNLIMITED, cases[i].throttles, "%s",
                     cases[i].name);
        cr_expect_eq(budget.is_cramped, cases[i].is_cramped, "%s", cases[i].name);
    }
}

Test(disk_budget, limits_nothing_on_a_large_or_unmeasured_volume) {
    static const uint64_t capacities[] = {MB(100 * 1024), DISK_UNLIMITED};
    for (size_t i = 0; i < COUNT_OF(capacities); i++) {
        struct disk_budget budget =
            budget_of((struct disk_usage){.capacity = capacities[i], .snapshot = MB(4096)});
        cr_expect_eq(budget.segment_size, MB(64));
        cr_expect_eq(budget.batch_bytes, DISK_UNLIMITED);
        cr_expect_geq(budget.snapshot_after, MB(4096));
        cr_expect_geq(budget.retain, MB(256));
        cr_expect_eq(disk_budget_rate(&budget, MB(2 * 4096), 0), DISK_UNLIMITED);
        cr_expect_not(budget.is_cramped);
    }
}

Test(disk_budget, everything_fits_into_four_times_the_data_plus_100_mb) {
    for (uint64_t data = 1; data < MB(1024 * 1024); data += data / 3 + 1) {
        for (uint64_t dump = 0; dump <= data; dump += data) {
            uint64_t volume = 4 * data + 100 * 1000 * 1000;
            struct disk_budget budget = budget_of(
                (struct disk_usage){.capacity = volume - dump, .snapshot = data, .dump = dump});
            cr_assert_not(budget.is_cramped);
            cr_assert_lt(budget.retain + budget.segment_size, budget.throttle_from);
            cr_assert_lt(budget.snapshot_after, budget.throttle_from);
            /* Two snapshots, a dump, the longest log, its last segment and three spares. */
            cr_assert_leq(3 * data + budget.files_max + 4 * budget.segment_size, volume);
        }
    }
}

Test(disk_budget, the_rate_falls_with_the_remaining_space_and_with_time) {
    struct disk_budget budget = budget_of((struct disk_usage){.capacity = MB(800)});
    static const struct {
        uint64_t log_bytes, waited_us, rate;
    } rates[] = {
        {MB(299), 0, DISK_UNLIMITED},       {MB(300), 0, MB(800)}, {MB(450), 0, MB(200)},
        {MB(450), 10 * 1000 * 1000, MB(5)}, {MB(500), 0, 0},       {MB(700), 0, 0},
    };
    for (size_t i = 0; i < COUNT_OF(rates); i++)
        cr_expect_eq(disk_budget_rate(&budget, rates[i].log_bytes, rates[i].waited_us),
                     rates[i].rate, "row %zu", i);
}
