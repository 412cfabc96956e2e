/* test_relay_counts.c: the runs in which a shard reports the receivers of relayed messages. */
#include <criterion/criterion.h>

#include "src/replica/shards/relay_internal.h"

static struct buffer runs;

static void end(void) {
    buffer_clear(&runs);
}

TestSuite(relay_counts, .fini = end);

static bool merge(struct count_run run, size_t size) {
    return relay_counts_merge(&runs, bytes_of(&run, size));
}

static void expect_runs(const struct count_run *expected, size_t count) {
    cr_expect(bytes_equal(buffer_bytes(&runs), bytes_of(expected, count * sizeof(*expected))));
}

Test(relay_counts, refuse_a_truncated_run_and_a_serial_that_could_overflow) {
    cr_expect_not(merge((struct count_run){1, 1, 1}, sizeof(struct count_run) - 1));
    cr_expect_not(merge((struct count_run){UINT64_MAX, 1, 1}, sizeof(struct count_run)));
    cr_expect_eq(runs.size, 0);
}

Test(relay_counts, overflow_neither_a_length_nor_a_count) {
    const struct count_run expected[] = {{0, UINT32_MAX, UINT32_MAX}, {UINT32_MAX, 1, UINT32_MAX}};
    cr_assert(merge(expected[0], sizeof(struct count_run)));
    relay_counts_add(&runs, UINT32_MAX, UINT64_C(1) << 32);
    expect_runs(expected, COUNT_OF(expected));
}

Test(relay_counts, are_limited_but_keep_a_whole_batch) {
    for (uint64_t serial = 1; serial <= 2 * RELAY_MESSAGES_MAX + 1; serial++)
        relay_counts_add(&runs, serial, serial % 2);
    cr_assert_eq(runs.size, (RELAY_MESSAGES_MAX + 1) * sizeof(struct count_run));
    cr_expect_eq(load_u64(runs.data), RELAY_MESSAGES_MAX + 1);
}
