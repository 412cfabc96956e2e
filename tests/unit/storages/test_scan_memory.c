/* test_scan_memory.c: scans on two nodes share a table from which elements are deleted. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/core/structures/scan_memory.h"
#include "tests/unit/fixtures/sized.h"

enum { NAMES = 200, SCANS_MAX = 3 * SCAN_RECORDS, COUNT = 10 };

struct scan {
    uint64_t cursor;
    uint32_t node;
    bool was_present[NAMES], is_returned[NAMES];
};

static struct {
    struct random random;
    uint32_t table[NAMES], size; /* a permutation: the names behind `size` are deleted */
    struct scan_memory nodes[2];
    struct scan scans[SCANS_MAX];
    uint32_t repeats, suppressed, completed;
} world;

static uint32_t below(uint32_t limit) {
    return (uint32_t)random_below(&world.random, limit);
}

static void swap(uint32_t a, uint32_t b) {
    uint32_t name = world.table[a];
    world.table[a] = world.table[b];
    world.table[b] = name;
}

static void change_table(void) {
    if (world.size < NAMES / 2 || (world.size < NAMES && below(2) == 0)) {
        swap(world.size, world.size + below(NAMES - world.size));
        world.size++;
        return;
    }
    world.size--;
    swap(below(world.size), world.size);
    for (uint32_t i = 0; i < SCANS_MAX; i++)
        world.scans[i].was_present[world.table[world.size]] = false;
}

static void begin_scan(struct scan *scan) {
    *scan = (struct scan){.node = below(2)};
    for (uint32_t i = 0; i < world.size; i++)
        scan->was_present[world.table[i]] = true;
}

static void run_page(struct scan *scan, bool is_reply_lost) {
    if (scan->cursor == 0) begin_scan(scan);
    struct scan_memory *memory = &world.nodes[scan->node];
    uint32_t start = (uint32_t)scan_cursor_position(scan->cursor);
    if (start == 0 || start > world.size) start = world.size;
    uint32_t end = start > COUNT ? start - COUNT : 0;
    struct scan_record *record = scan_memory_open(memory, 1, scan->cursor, end);
    uint64_t cursor = record == NULL ? scan_cursor_of(end) : scan_memory_cursor(memory, record);
    cr_assert_leq(cursor, INT32_MAX);
    for (uint32_t i = start; i > end; i--) {
        uint32_t name = world.table[i - 1];
        if (record != NULL && !scan_memory_add(memory, record, bytes_of(&name, sizeof(name)))) {
            world.suppressed++;
        } else if (!is_reply_lost) {
            world.repeats += scan->is_returned[name];
            scan->is_returned[name] = true;
        }
    }
    if (record != NULL) scan_memory_close(memory, record);
    if (is_reply_lost) return;
    scan->cursor = cursor;
    if (cursor != 0) return;
    world.completed++;
    uint32_t hidden = 0;
    for (uint32_t name = 0; name < NAMES; name++)
        hidden += scan->was_present[name] && !scan->is_returned[name];
    cr_assert_eq(hidden, 0);
}

static void run_scans(uint64_t seed, uint32_t scans, bool has_faults) {
    memset(&world, 0, sizeof(world));
    random_init(&world.random, seed);
    for (; world.size < NAMES; world.size++)
        world.table[world.size] = world.size;
    for (uint32_t i = 0; i < 2; i++)
        world.nodes[i].node = 15 + i;
    for (uint32_t step = 0; step < 10000; step++) {
        struct scan *scan = &world.scans[below(scans)];
        if (below(scans) < 3) change_table();
        if (has_faults && below(40) == 0) scan->node ^= 1;
        if (has_faults && below(300) == 0) scan_memory_clear(&world.nodes[below(2)]);
        run_page(scan, has_faults && below(40) == 0);
    }
    for (uint32_t i = 0; i < 2; i++)
        scan_memory_clear(&world.nodes[i]);
    cr_assert(world.completed > 0 && world.suppressed > 0, "seed %llu", (unsigned long long)seed);
}

Test(scan_memory, suppresses_every_repeat_of_undisturbed_scans) {
    for (uint64_t seed = 1; seed <= sized(3, 100); seed++) {
        run_scans(seed, 8, false);
        cr_expect_eq(world.repeats, 0, "seed %llu", (unsigned long long)seed);
    }
}

Test(scan_memory, hides_nothing_after_lost_replies_restarts_and_reused_records) {
    for (uint64_t seed = 1; seed <= sized(3, 300); seed++) {
        run_scans(seed, 8, true);
        run_scans(seed, SCANS_MAX, true);
    }
}

Test(scan_memory, stays_within_its_limit) {
    struct scan_memory memory = {.node = 1};
    for (uint32_t scan = 0; scan < 6; scan++) {
        struct scan_record *record = scan_memory_open(&memory, scan, 0, 1);
        uint32_t added = 0, first = 0;
        for (uint32_t name = 0; name < SCAN_NAMES_MAX + 10; name++)
            added += scan_memory_add(&memory, record, bytes_of(&name, sizeof(name)));
        cr_expect_eq(added, SCAN_NAMES_MAX + 10);
        cr_expect_not(scan_memory_add(&memory, record, bytes_of(&first, sizeof(first))));
        cr_expect_leq(memory.bytes, SCAN_MEMORY_BYTES_MAX);
    }
    scan_memory_clear(&memory);
    cr_expect_eq(memory.bytes, 0);
    cr_expect_null(scan_memory_open(&memory, 1, 0, 1 << 20), "the position does not fit");
}

Test(scan_memory, keeps_every_position) {
    static const uint32_t positions[] = {0,       1,         1 << 20,  (1 << 30) - 1,
                                         1 << 30, INT32_MAX, 1u << 31, UINT32_MAX};
    for (size_t i = 0; i < COUNT_OF(positions); i++)
        cr_expect_eq(scan_cursor_position(scan_cursor_of(positions[i])), positions[i]);
}
