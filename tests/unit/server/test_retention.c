/* test_retention.c: which files the history keeps, and what can be restored from them. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "src/server/history/retention.h"

enum { SEGMENT_SIZE = 10, SNAPSHOT_SIZE = 20, ENTRIES = 10, STEP_MS = 1000, PLENTY = 1 << 20 };

/* A directory as text, oldest file first. Each segment takes STEP_MS and holds ENTRIES entries.
 *   s  snapshot    l  segment    w  segment that begins inside an entry    r  segment after a
 * restart .  missing segment    x  corrupt file    |  the files after this are live */
static struct catalog catalog_of(const char *text, bool began_empty, int64_t *now_ms) {
    struct catalog catalog = {0};
    uint64_t sequence = 1;
    bool is_live = false;
    for (const char *at = text; *at != '\0'; at++) {
        is_live |= *at == '|';
        bool is_snapshot = *at == 's';
        struct history_file file = {.kind = is_snapshot ? HISTORY_SNAPSHOT : HISTORY_SEGMENT,
                                    .is_live = is_live,
                                    .is_usable = *at != 'x',
                                    .size = is_snapshot ? SNAPSHOT_SIZE : SEGMENT_SIZE,
                                    .inode = (uint64_t)(at - text),
                                    .index = (sequence - 1) * ENTRIES,
                                    .log_ms = (int64_t)sequence * STEP_MS,
                                    .wall_ms = (int64_t)sequence * STEP_MS,
                                    .can_start = *at != 'w',
                                    .restarts = *at == 'r'};
        if (!is_snapshot && *at != '|') file.sequence = sequence++;
        if (*at != '|' && *at != '.') catalog_add(&catalog, &file);
    }
    catalog_finish(&catalog, began_empty);
    *now_ms = (int64_t)sequence * STEP_MS;
    return catalog;
}

static void blank_unkept(const struct history_files *files, char *text) {
    for (uint32_t i = 0; i < files->count; i++)
        if (!files->at[i].is_kept && files->at[i].kind != HISTORY_EMPTY_STATE)
            text[files->at[i].inode] = '-';
}

static const struct {
    const char *name, *before, *after; /* "-": deleted */
    int64_t steps;                     /* the duration */
    uint64_t bytes;
    bool began_empty, is_long_enough;
} cases[] = {
    {"nothing retained", "|sl", "|sl", 100, PLENTY, false, true},
    {"from the empty state", "llsll|sl", "ll-ll|sl", 100, PLENTY, true, true},
    {"segments without a base", "llsll|sl", "--sll|sl", 100, PLENTY, false, true},
    {"frequent saves", "slslslsl|sl", "sl-l-l-l|sl", 100, PLENTY, false, true},
    {"saves without writes", "sssl|sl", "--sl|sl", 100, PLENTY, false, true},
    {"one snapshot per quarter", "slslslsl|sl", "sl-lsl-l|sl", 8, PLENTY, false, true},
    {"the duration is covered", "sllsllsll|sl", "---sllsll|sl", 4, PLENTY, false, true},
    {"the live snapshot covers it", "sll|sll", "---|sll", 2, PLENTY, false, true},
    {"the byte limit", "sllsllsll|sl", "---sllsll|sl", 100, 80, false, false},
    {"a byte less", "sllsllsll|sl", "------sll|sl", 100, 79, false, false},
    {"no space", "sllsll|sl", "------|sl", 100, 0, false, false},
    {"a large entry", "llswl|sl", "-lswl|sl", 100, PLENTY, false, true},
    {"a restart", "sl.srl|sl", "sl.srl|sl", 100, PLENTY, false, true},
    {"a missing segment", "sl.lsl|sl", "sl.-sl|sl", 100, PLENTY, false, true},
    {"a corrupt segment", "slxlsl|sl", "sl--sl|sl", 100, PLENTY, false, true},
};

Test(retention, keeps_what_the_limits_ask_for) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct retention_limits limits = {.duration_ms = cases[i].steps * STEP_MS,
                                          .bytes = cases[i].bytes};
        struct catalog catalog = catalog_of(cases[i].before, cases[i].began_empty, &limits.now_ms);
        cr_expect_eq(retention_plan(&catalog, &limits), cases[i].is_long_enough, "%s",
                     cases[i].name);
        char text[32] = "";
        memcpy(text, cases[i].before, strlen(cases[i].before));
        blank_unkept(&catalog.segments, text);
        blank_unkept(&catalog.bases, text);
        blank_unkept(&catalog.unusable, text);
        cr_expect_str_eq(text, cases[i].after, "%s: %s", cases[i].name, text);
        catalog_clear(&catalog);
    }
}

Test(retention, summarizes_the_history) {
    int64_t now_ms;
    struct catalog catalog = catalog_of("lsl.srl.l|sl", false, &now_ms);
    struct history_summary summary = catalog_summary(&catalog);
    cr_expect_eq(summary.first_index, ENTRIES);
    cr_expect_eq(summary.first_wall_ms, 2 * STEP_MS);
    cr_expect_eq(summary.bytes, 5 * SEGMENT_SIZE + 2 * SNAPSHOT_SIZE);
    cr_expect_eq(summary.gaps, 2);
    catalog_clear(&catalog);
}

Test(retention, leaves_space_for_the_node) {
    struct retention_volume volume = {.total = 800, .free = 250, .retained = 50, .needed = 70};
    cr_expect_eq(retention_space(&volume), 130);
    volume.free = 100;
    cr_expect_eq(retention_space(&volume), 0);
    volume.total = 1ull << 40;
    cr_expect_eq(retention_reserve(&volume), 70 + (512 << 20));
}

static void copy_kept(const struct history_files *files, struct catalog *to) {
    for (uint32_t i = 0; i < files->count; i++)
        if (files->at[i].is_kept && files->at[i].kind != HISTORY_EMPTY_STATE)
            catalog_add(to, &files->at[i]);
}

/* Deletes what the plan does not keep. */
static bool trim(struct catalog *catalog, const struct retention_limits *limits) {
    bool is_long_enough = retention_plan(catalog, limits);
    struct catalog kept = {0};
    copy_kept(&catalog->segments, &kept);
    copy_kept(&catalog->bases, &kept);
    catalog_finish(&kept, true);
    catalog_clear(catalog);
    *catalog = kept;
    return is_long_enough;
}

/* A snapshot in the newest segment replaces the live one, and the log is compacted. */
static void take_snapshot(struct catalog *catalog, struct history_file snapshot) {
    for (uint32_t i = 0; i < catalog->bases.count; i++)
        catalog->bases.at[i].is_live = false;
    for (uint32_t i = 0; i + 1 < catalog->segments.count; i++)
        catalog->segments.at[i].is_live = false;
    catalog_add(catalog, &snapshot);
}

static void run_node(uint64_t seed) {
    struct random random;
    random_init(&random, seed);
    struct retention_limits limits = {.duration_ms =
                                          (int64_t)(1 + random_below(&random, 60)) * STEP_MS,
                                      .bytes = seed % 2 == 0 ? PLENTY : random_below(&random, 600)};
    uint64_t snapshot_odds = 1 + random_below(&random, 8), first_index = 0;
    bool was_cut_short = false;
    struct catalog catalog = {0};
    for (uint64_t step = 1; step <= 150; step++) {
        limits.now_ms = (int64_t)step * STEP_MS;
        struct history_file file = {.is_live = true,
                                    .is_usable = true,
                                    .can_start = true,
                                    .size = SEGMENT_SIZE,
                                    .sequence = step,
                                    .index = (step - 1) * ENTRIES,
                                    .log_ms = limits.now_ms,
                                    .wall_ms = limits.now_ms};
        catalog_add(&catalog, &file);
        if (step == 1) catalog_finish(&catalog, true);
        file.kind = HISTORY_SNAPSHOT;
        file.sequence = 0;
        file.index++;
        file.size = 1 + random_below(&random, 100);
        if (random_below(&random, snapshot_odds) == 0) take_snapshot(&catalog, file);
        was_cut_short |= !trim(&catalog, &limits);

        struct history_summary summary = catalog_summary(&catalog);
        bool covers =
            summary.first_index == 0 || summary.first_wall_ms <= limits.now_ms - limits.duration_ms;
        cr_assert(summary.has_base && summary.gaps == 0, "seed %d: one run", (int)seed);
        cr_assert_leq(summary.bytes, limits.bytes, "seed %d", (int)seed);
        cr_assert_geq(summary.first_index, first_index, "seed %d", (int)seed);
        cr_assert(covers || was_cut_short, "seed %d: the duration is covered", (int)seed);
        cr_assert(limits.bytes < PLENTY || !was_cut_short, "seed %d", (int)seed);
        cr_assert(limits.bytes < PLENTY || catalog.bases.count <= 7, "seed %d: few snapshots",
                  (int)seed);
        first_index = summary.first_index;
    }
    catalog_clear(&catalog);
}

Test(retention, stays_within_the_limits_and_without_gaps) {
    for (uint64_t seed = 1; seed <= 200; seed++)
        run_node(seed);
}
