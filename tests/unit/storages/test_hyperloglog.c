/* HyperLogLog: values byte for byte as redis-server 7.0.15 makes them, and how far estimates are
 * off. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/record/hyperloglog.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(hyperloglog, adds_counts_and_merges) {
    static const struct fixture_case cases[] = {
        {"PFADD a", ":1"},
        {"GET a", "\"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80\\x7f\\xff\""},
        {"PFADD a x y z", ":1"},
        {"PFADD a y", ":0"},
        {"GET a", "\"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80a\\x84\\x80X\\"
                  "xcd\\x88E\\xa0\\x84\\x08\""},
        /* The count is kept in the value, and outdated by what is new. */
        {"PFCOUNT a", ":3"},
        {"GET a", "\"HYLL\\x01\\x00\\x00\\x00\\x03\\x00\\x00\\x00\\x00\\x00\\x00\\x00a\\x84\\x80X\\"
                  "xcd\\x88E\\xa0\\x84\\x08\""},
        {"PFADD a x", ":0"},
        {"PFADD a new", ":1"},
        {"GET a", "\"HYLL\\x01\\x00\\x00\\x00\\x03\\x00\\x00\\x00\\x00\\x00\\x00\\x80Z;"
                  "\\x80GG\\x80X\\xcd\\x88E\\xa0\\x84\\x08\""},
        {"PFADD b 1 2 3", ":1"},
        {"PFCOUNT a b missing", ":7"},
        {"PFCOUNT missing", ":0"},
        {"PFMERGE to a b missing", "+OK"},
        {"GET to", "\"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80Z;\\x80C)"
                   "\\x80D\\x1c\\x80IV\\x80Ou\\x88A\\xb5\\x8cC\\xe9\\x84\\x08\""},
        {"PFCOUNT to", ":7"},
        {"PFMERGE new", "+OK"},
        {"GET new",
         "\"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80\\x7f\\xff\""},
        {"OBJECT ENCODING new", "\"raw\""},
        {"PFDEBUG DECODE to", "\"Z:6716 v:1,1 Z:810 v:1,1 Z:1053 v:1,1 Z:2391 v:1,1 Z:3958 v:3,1 "
                              "Z:438 v:4,1 Z:1002 v:2,1 z:9\""},
        {"PFDEBUG ENCODING to", "+sparse"},
        {"PFDEBUG TODENSE b", ":1"},
        {"PFDEBUG TODENSE b", ":0"},
        {"STRLEN b", ":12304"},
        {"PFMERGE to b", "+OK"},
        {"PFDEBUG ENCODING to", "+dense"},
        {"PFDEBUG DECODE to", "-ERR HLL encoding is not sparse"},
        {"PFCOUNT to", ":7"},
        {"PFDEBUG FOO to", "-ERR Unknown PFDEBUG subcommand 'FOO'"},
        {"PFDEBUG ENCODING missing", "-ERR The specified key does not exist"},
        {"PFSELFTEST", "+OK"},
    };
    RUN_CASES(cases);
}

Test(hyperloglog, becomes_dense_where_the_setting_says) {
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    storages_settings(fixture_storages(fixture))->hll_sparse_max_bytes = 30;
    fixture_run(fixture, "PFADD k 1 2 3");
    cr_expect_str_eq(fixture_run(fixture, "PFDEBUG ENCODING k"), "+sparse");
    fixture_run(fixture, "PFADD k 4 5 6 7 8 9");
    cr_expect_str_eq(fixture_run(fixture, "PFDEBUG ENCODING k"), "+dense");
    fixture_destroy(fixture);
}

Test(hyperloglog, refuses_what_is_none) {
    static const struct fixture_case cases[] = {
        {"SET text abc", "+OK"},
        {"PFADD text x", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        {"PFCOUNT missing text", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        {"PFMERGE text missing", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        {"SET number 12", "+OK"},
        {"PFCOUNT number", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        {"RPUSH list x", ":1"},
        {"PFADD list x", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"PFCOUNT list", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        /* A dense value has one size. */
        {"SET k \"HYLL\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x7f\\xff\"",
         "+OK"},
        {"PFADD k x", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        {"SET k \"HYLL\\x02\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x7f\\xff\"",
         "+OK"},
        {"PFADD k x", "-WRONGTYPE Key is not a valid HyperLogLog string value."},
        /* Runs that are too short or too long. */
        {"SET k \"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80\\x40\\x01\"",
         "+OK"},
        {"PFCOUNT k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFCOUNT missing k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFADD k x y z", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFMERGE to k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFDEBUG TODENSE k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"SET k "
         "\"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80\\x7f\\xff\\x00\"",
         "+OK"},
        {"PFCOUNT k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFMERGE k", "-INVALIDOBJ Corrupted HLL object detected"},
        /* The value ends within a run. Redis takes the byte behind it for the rest. */
        {"SET k \"HYLL\\x01\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x00\\x80@\\xfe\\x7f\"",
         "+OK"},
        {"PFADD sound a b c d", ":1"},
        {"PFCOUNT k", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFADD k a b c d", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFMERGE k sound", "-INVALIDOBJ Corrupted HLL object detected"},
        {"PFMERGE sound k", "-INVALIDOBJ Corrupted HLL object detected"},
    };
    RUN_CASES(cases);
}

/* --- both forms against an array of registers ------------------------------------------------- */

enum { REGISTERS = HYPERLOGLOG_REGISTERS };

static void expect_registers(const struct buffer *value, const uint8_t expected[REGISTERS]) {
    uint8_t registers[REGISTERS] = {0};
    cr_assert(hyperloglog_merge(&record_kernels_baseline, registers, buffer_bytes(value)));
    cr_assert_eq(memcmp(registers, expected, REGISTERS), 0);
}

/* Few registers and values, so that runs are cut and joined; some seeds stay sparse. */
static void raise_at_random(uint64_t seed) {
    enum { STEPS = 3000, SPARSE_SIZE_MAX = 400 };
    struct random random;
    random_init(&random, seed);
    uint8_t registers[REGISTERS] = {0};
    uint32_t span = 40u << seed % 9;
    struct buffer value = {0};
    hyperloglog_begin(&value);
    for (unsigned step = 0; step < STEPS; step++) {
        uint32_t index = (REGISTERS - span / 2 + (uint32_t)random_below(&random, span)) % REGISTERS;
        uint8_t to = (uint8_t)(1 + random_below(&random, seed % 2 == 0 ? 3 : 34));
        bool rises = to > registers[index];
        if (rises) registers[index] = to;
        enum hyperloglog_outcome outcome = hyperloglog_raise(&value, index, to, SPARSE_SIZE_MAX);
        cr_assert_eq(outcome, rises ? HYPERLOGLOG_CHANGED : HYPERLOGLOG_SAME, "seed %d, step %u",
                     (int)seed, step);
        bool is_sparse = hyperloglog_is_sparse(buffer_bytes(&value));
        cr_assert(!is_sparse || value.size <= SPARSE_SIZE_MAX);
        if (step % 100 == 0) expect_registers(&value, registers);
    }
    expect_registers(&value, registers);
    cr_assert(hyperloglog_make_dense(&value));
    expect_registers(&value, registers);
    buffer_clear(&value);
}

Test(hyperloglog, decoding_a_padded_value_is_within_the_budget) {
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 20");
    cr_expect_str_eq(fixture_run(fixture, "RAFT SET command-budget 1000000"), "+OK");
    cr_expect_str_eq(fixture_run(fixture, "PFADD k a"), ":1");
    cr_expect_str_eq(fixture_run(fixture, "SETRANGE k 99999 x"), ":100000");
    cr_expect_str_eq(fixture_run(fixture, "PFDEBUG DECODE k"),
                     "-ERR the command was refused: it needs more work than command-budget");
    fixture_destroy(fixture);
}

Test(hyperloglog, keeps_the_registers_in_both_forms) {
    for (uint64_t seed = 1; seed <= 20; seed++)
        raise_at_random(seed);
}

/* The search reads eight bytes at once. A run's second byte may look like any first byte. */
Test(hyperloglog, finds_registers_among_any_runs) {
    struct random random;
    random_init(&random, 1);
    for (unsigned round = 0; round < 300; round++) {
        struct buffer value = {0};
        buffer_append(&value, "HYLL\1...........", 16);
        for (uint32_t left = REGISTERS; left > 0;) {
            uint64_t kind = random_below(&random, 2 + round % 8);
            uint32_t most = kind == 0 ? (round % 3 == 0 ? 600 : 140) : kind % 2 == 0 ? 64 : 4;
            uint32_t length = 1 + (uint32_t)random_below(&random, most < left ? most : left);
            if (kind == 0) buffer_append_byte(&value, (char)(0x40 | (length - 1) >> 8));
            uint64_t bits = kind % 2 == 0 ? 0 : 0x80 | random_below(&random, 32) << 2;
            buffer_append_byte(&value, (char)(bits | (length - 1)));
            left -= length;
        }
        uint8_t registers[REGISTERS] = {0};
        cr_assert(hyperloglog_merge(&record_kernels_baseline, registers, buffer_bytes(&value)));
        for (unsigned step = 0; step < 50; step++) {
            uint32_t index = (uint32_t)random_below(&random, REGISTERS);
            if (registers[index] < 32) registers[index]++;
            (void)!hyperloglog_raise(&value, index, registers[index], UINT64_MAX);
        }
        expect_registers(&value, registers);
        buffer_clear(&value);
    }
}

Test(hyperloglog, knows_whether_an_element_would_change_it) {
    struct buffer value = {0};
    hyperloglog_begin(&value);
    unsigned wrong = 0;
    for (uint64_t element = 0; element < 50000; element++) {
        struct bytes bytes = bytes_of(&element, sizeof(element));
        bool is_covered = hyperloglog_covers(buffer_bytes(&value), bytes);
        wrong += is_covered != (hyperloglog_add(&value, bytes, 3000) == HYPERLOGLOG_SAME);
        wrong += !hyperloglog_covers(buffer_bytes(&value), bytes);
    }
    cr_expect_eq(wrong, 0);
    buffer_clear(&value);
}

/* Estimates that redis-server gave for e0, e1, … */
Test(hyperloglog, estimates_what_redis_does) {
    static const struct {
        unsigned elements, estimate;
    } known[] = {
        {1, 1}, {10, 10}, {100, 100}, {1000, 1008}, {5000, 4968}, {20000, 19901}, {100000, 100853},
    };
    struct buffer value = {0};
    hyperloglog_begin(&value);
    unsigned added = 0;
    for (size_t i = 0; i < COUNT_OF(known); i++) {
        for (; added < known[i].elements; added++) {
            char text[16];
            snprintf(text, sizeof(text), "e%u", added);
            cr_assert_neq(hyperloglog_add(&value, bytes_of_text(text), 3000), HYPERLOGLOG_CORRUPT);
        }
        uint8_t registers[REGISTERS] = {0};
        cr_assert(hyperloglog_merge(&record_kernels_baseline, registers, buffer_bytes(&value)));
        cr_expect_eq(hyperloglog_estimate(registers), known[i].estimate, "%u elements", added);
    }
    buffer_clear(&value);
}

/* Registers as nobody's elements make them: still a number, and the same one on every machine. */
Test(hyperloglog, estimates_impossible_registers) {
    static const struct {
        uint8_t value;
        uint64_t estimate;
    } known[] = {
        {1, UINT64_C(23637)},
        {2, UINT64_C(47274)},
        {32, UINT64_C(50760319129350)},
        {49, UINT64_C(6653256548922161152)},
        {50, UINT64_C(9223372036854775808)},
        {51, UINT64_C(9223372036854775808)},
        {52, UINT64_C(9223372036854775808)},
        {63, UINT64_C(9223372036854775808)},
    };
    for (size_t i = 0; i < COUNT_OF(known); i++) {
        uint8_t registers[REGISTERS];
        memset(registers, known[i].value, REGISTERS);
        cr_expect_eq(hyperloglog_estimate(registers), known[i].estimate, "all %u", known[i].value);
    }
}
