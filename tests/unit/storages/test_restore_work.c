/* test_restore_work.c: payloads whose RESTORE takes far more work than their size suggests. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/time_series/series.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define REFUSED "-ERR the command was refused: it needs more work than command-budget"

static struct buffer payload;

static struct rdb_output *begin_payload(enum rdb_type type) {
    struct rdb_output *output = rdb_output_create(true);
    payload.size = 0;
    output->out = &payload;
    rdb_put_byte(output, type);
    return output;
}

static void put_integers(struct rdb_output *output, const uint64_t *values, size_t count) {
    for (size_t i = 0; i < count; i++)
        rdb_module_put_integer(output, values[i]);
}

/* One compressed chunk, whose first value is 0. */
static void write_series(int64_t first_time, uint64_t count, struct bytes data) {
    struct rdb_output *output = begin_payload(RDB_MODULE_2);
    rdb_module_put_id(output, &(struct rdb_module_id){SERIES_TYPE_NAME, 9});
    rdb_module_put_string(output, BYTES("k"));
    put_integers(output, (uint64_t[]){0, 4096, 2, 0}, 4);
    rdb_module_put_double(output, 0);
    put_integers(output, (uint64_t[4]){0}, 4);
    rdb_module_put_double(output, 0);
    put_integers(output, (uint64_t[]){0, 0, 1}, 3);
    put_integers(output, (uint64_t[10]){data.size, count, 0, 0, (uint64_t)first_time}, 10);
    rdb_module_put_string(output, data);
    rdb_module_put_end(output);
    rdb_output_destroy(output);
}

/* With the least budget. */
static void expect_restore(int level, const char *answer) {
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    (void)fixture_format(fixture, "%%level %d", level);
    (void)fixture_run(fixture, "RAFT SET command-budget 1000000");
    size_t size = payload.size;
    dump_seal(&payload);
    struct bytes args[] = {BYTES("RESTORE"), BYTES("k"), BYTES("0"), buffer_bytes(&payload)};
    cr_expect_str_eq(fixture_run_args(fixture, args, COUNT_OF(args)), answer);
    cr_expect_str_eq(fixture_run(fixture, "EXISTS k"), answer[0] == '+' ? ":1" : ":0");
    payload.size = size;
    fixture_destroy(fixture);
}

/* A byte of a chunk: a sample with the previous value, and a distance that is 1 longer. */
enum { LONGER_DISTANCE = 0x05 };

Test(restore_work, samples_need_the_budget_unless_they_repeat) {
    static char data[80000] = {LONGER_DISTANCE};
    write_series(0, 3 * sizeof(data), bytes_of(data, sizeof(data)));
    expect_restore(LEVEL_OF_RESTORE_WORK, "+OK");
    memset(data, LONGER_DISTANCE, sizeof(data));
    write_series(0, sizeof(data), bytes_of(data, sizeof(data)));
    expect_restore(LEVEL_OF_RESTORE_WORK, REFUSED);
    expect_restore(LEVEL_OF_RESTORE_WORK - 1, "+OK");
}

/* False if the chunk is invalid. */
static bool append_singly(struct samples *samples, int64_t time, uint64_t count,
                          struct bytes data) {
    struct sample_coder coder = sample_coder_of(false, (struct sample){time, 0});
    for (uint64_t i = 0; i < count; i++) {
        if (i > 0 && !sample_decode(&coder, data)) return false;
        if (!samples_end_before(samples, coder.last.time)) return false;
        samples_append(samples, coder.last, BLOCK_BYTES_MAX);
    }
    return true;
}

Test(restore_work, repeats_give_the_same_blocks_as_single_samples) {
    struct storages *storages = storages_create(1);
    struct random random;
    random_init(&random, 1);
    unsigned accepted = 0;
    for (int round = 0; round < 1000; round++) {
        char bytes[600] = {LONGER_DISTANCE};
        for (int i = 0; i < round % 8; i++)
            bytes[random_below(&random, sizeof(bytes))] = (char)random_next(&random);
        struct bytes data = bytes_of(bytes, sizeof(bytes) - random_below(&random, 16));
        uint64_t count = random_below(&random, 2600);
        int64_t time = round % 3 == 0 ? INT64_MAX - 1500 : 0;
        write_series(time, count, data);
        struct item *item = rdb_read_value(storages, BYTES("k"), buffer_bytes(&payload));
        struct series *model = series_create(
            (struct series_options){.chunk_size = 4096, .policy = DUPLICATES_BY_SETTING}, false);
        cr_assert_eq(item != NULL, append_singly(&model->samples, time, count, data), "%d", round);
        if (item != NULL) {
            series_class.check(item_value(item));
            cr_assert_eq(series_digest(item_value(item)), series_digest(model), "%d", round);
            keyspace_release(storages, item);
            accepted++;
        }
        series_class.destroy(model);
    }
    cr_expect(accepted > 200 && accepted < 800, "%u", accepted);
    storages_destroy(storages);
}

static void write_stream(bool of_groups, bool is_sorted) {
    enum { NAMES = 5000 };
    static const char zeros[9];
    struct rdb_output *output = begin_payload(RDB_STREAM_2);
    rdb_put_raw(output, zeros, sizeof(zeros));
    if (!of_groups) rdb_put_raw(output, "\1\1g\0\0\0\0", 7);
    rdb_put_length(output, NAMES);
    for (int i = 0; i < NAMES; i++) {
        char name[16];
        snprintf(name, sizeof(name), "n%04d", is_sorted ? i : NAMES - i);
        rdb_put_string(output, bytes_of_text(name));
        rdb_put_raw(output, zeros, of_groups ? 5 : 9);
    }
    rdb_output_destroy(output);
}

Test(restore_work, names_out_of_order_need_the_budget) {
    for (int of_groups = 0; of_groups <= 1; of_groups++) {
        write_stream(of_groups, true);
        expect_restore(LEVEL_OF_RESTORE_WORK, "+OK");
        write_stream(of_groups, false);
        expect_restore(LEVEL_OF_RESTORE_WORK, REFUSED);
        expect_restore(LEVEL_OF_RESTORE_WORK - 1, "+OK");
    }
}
