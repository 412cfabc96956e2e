/* When a shrink of the data causes a snapshot. */
#include <criterion/criterion.h>

#include "base/bytes.h"
#include "src/server/persistence/shrink_watch.h"

enum { SECOND = 1000 * 1000 };

static struct shrink_watch watch;
static uint64_t now_us = SECOND;

/* Returns the number of snapshots. */
static unsigned hold(uint64_t megabytes, unsigned seconds) {
    unsigned count = 0;
    for (unsigned i = 0; i < seconds * 10; i++) {
        now_us += SECOND / 10;
        if (!shrink_watch_note(&watch, megabytes << 20, now_us)) continue;
        shrink_watch_restart(&watch, now_us);
        count++;
    }
    return count;
}

Test(shrink_watch, only_a_large_and_lasting_shrink_counts) {
    static const struct {
        unsigned peak, size, seconds, snapshots;
    } cases[] = {{250, 1, 3, 1},  {250, 1, 600, 1}, {250, 150, 3, 1},   {250, 1, 1, 0},
                 {30, 0, 600, 0}, {1, 250, 600, 0}, {1000, 800, 600, 0}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        watch = (struct shrink_watch){0};
        cr_expect_eq(hold(cases[i].peak, 5), 0);
        cr_expect_eq(hold(cases[i].size, cases[i].seconds), cases[i].snapshots, "case %zu", i);
    }
}

Test(shrink_watch, a_queue_that_fills_and_drains_causes_few_snapshots) {
    unsigned count = 0;
    for (int cycle = 0; cycle < 50; cycle++)
        count += hold(100, 5) + hold(1, 5);
    cr_expect_eq(count, 2);
    cr_expect_eq(hold(1, 5), 1, "it stays empty");
    cr_expect_eq(hold(1, 600) + hold(100, 5) + hold(1, 3), 1, "after a pause, it is as at first");
}

Test(shrink_watch, a_slow_drain_is_followed_without_longer_waits) {
    unsigned count = 0;
    for (uint64_t size = 1000; size > 0; size -= 10)
        count += hold(size, 1);
    cr_expect_leq(count + hold(0, 3), 8);
    cr_expect_lt(watch.peak, 32 << 20);
}
