/* Bitmaps: strings as rows of bits. The answers were compared with redis-server 7.0.15's. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/record/bit_operation.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(bitmaps, single_bits) {
    static const struct fixture_case cases[] = {
        {"SETBIT k 7 1", ":0"},
        {"SETBIT k 7 1", ":1"},
        {"SETBIT k 20 0", ":0"},
        {"GET k", "\"\\x01\\x00\\x00\""},
        {"GETBIT k 7", ":1"},
        {"GETBIT k 4000000000", ":0"},
        {"OBJECT ENCODING k", "\"raw\""},
        {"SET n 12", "+OK"},
        {"SETBIT n 2 1", ":1"},
        {"GET n", "\"12\""},
        {"OBJECT ENCODING n", "\"raw\""},
        {"SETBIT n 0 0", ":0"},
        {"SETBIT k -1 1", "-ERR bit offset is not an integer or out of range"},
        {"SETBIT k 4294967296 1", "-ERR bit offset is not an integer or out of range"},
        {"GETBIT k 4294967296", "-ERR bit offset is not an integer or out of range"},
        {"SETBIT k #1 1", "-ERR bit offset is not an integer or out of range"},
        {"SETBIT k 1 2", "-ERR bit is not an integer or out of range"},
        {"SETBIT k x x", "-ERR bit offset is not an integer or out of range"},
        {"RPUSH list a", ":1"},
        {"SETBIT list 1 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"GETBIT list 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"GETBIT missing 1", ":0"},
        {"EXISTS missing", ":0"},
    };
    RUN_CASES(cases);
}

/* A string that grows from each kind of form: an integer, inline, a block of its own. */
Test(bitmaps, bits_far_behind_the_end) {
    static const struct fixture_case cases[] = {
        {"SET n 12", "+OK"},
        {"SETBIT n 40000 1", ":0"},
        {"GETRANGE n 0 2", "\"12\\x00\""},
        {"BITCOUNT n", ":7"},
        {"SETBIT n 20000000 1", ":0"},
        {"GETRANGE n 4999 5001", "\"\\x00\\x80\\x00\""},
        {"BITPOS n 1 5001", ":20000000"},
        {"STRLEN n", ":2500001"},
        {"SETBIT n 20000008 1", ":0"},
        {"BITCOUNT n", ":9"},
    };
    RUN_CASES(cases);
}

/* pytest marks: long */
Test(bitmaps, the_last_possible_bit) {
    static const struct fixture_case cases[] = {
        {"SET n 12", "+OK"},
        {"SETBIT n 40000 1", ":0"},
        {"SETBIT n 20000000 1", ":0"},
        {"SETBIT n 20000008 1", ":0"},
        {"SETBIT n 4294967295 1", ":0"},
        {"BITCOUNT n", ":10"},
        {"STRLEN n", ":536870912"},
        {"DEL n", ":1"},
    };
    RUN_CASES(cases);
}

Test(bitmaps, ranges) {
    static const struct fixture_case cases[] = {
        {"SET k \"\\xf0\\x01\\x00\\xff\\x7f\"", "+OK"},
        {"BITCOUNT k", ":20"},
        {"BITCOUNT k 0 0", ":4"},
        {"BITCOUNT k 1 -2", ":9"},
        {"BITCOUNT k 3 12 BIT", ":1"},
        {"BITCOUNT k -3 -1 bit", ":3"},
        {"BITCOUNT k -1 -2", ":0"},
        {"BITCOUNT k 5 100", ":0"},
        {"BITCOUNT k 0", "-ERR syntax error"},
        {"BITCOUNT k 0 1 FOO", "-ERR syntax error"},
        {"BITCOUNT k x 1", "-ERR value is not an integer or out of range"},
        {"BITCOUNT missing x y z", ":0"},
        {"BITPOS k 0", ":4"},
        {"BITPOS k 1 1", ":15"},
        {"BITPOS k 1 1 1", ":15"},
        {"BITPOS k 0 3 3", ":-1"},
        {"BITPOS k 0 26 30 BIT", ":-1"},
        {"BITPOS k 1 100", ":-1"},
        {"BITPOS k 2", "-ERR The bit argument must be 1 or 0."},
        {"BITPOS missing 0", ":0"},
        {"BITPOS missing 1 x", ":-1"},
        {"SET ones \"\\xff\\xff\"", "+OK"},
        {"BITPOS ones 0", ":16"},
        {"BITPOS ones 0 0 -1", ":-1"},
        {"BITPOS ones 0 1", ":16"},
        {"BITPOS ones 0 2", ":-1"},
        {"SET empty \"\"", "+OK"},
        {"BITPOS empty 0", ":-1"},
        {"BITCOUNT empty 0 -1", ":0"},
    };
    RUN_CASES(cases);
}

Test(bitmaps, bitop) {
    static const struct fixture_case cases[] = {
        {"MSET a \"\\xf0\\x0f\\xaa\" b \"\\xff\\x00\" n 12", "+OK"},
        {"BITOP AND to a b", ":3"},
        {"GET to", "\"\\xf0\\x00\\x00\""},
        {"BITOP or to a b", ":3"},
        {"GET to", "\"\\xff\\x0f\\xaa\""},
        {"BITOP XOR to a b n missing", ":3"},
        {"GET to", "\">=\\xaa\""},
        {"BITOP NOT a a", ":3"},
        {"GET a", "\"\\x0f\\xf0U\""},
        {"OBJECT ENCODING a", "\"raw\""},
        {"EXPIRE a 100", ":1"},
        {"BITOP OR a n", ":2"},
        {"TTL a", ":-1"},
        {"OBJECT ENCODING a", "\"raw\""},
        {"BITOP NOT to missing", ":0"},
        {"EXISTS to", ":0"},
        {"BITOP NOT to missing", ":0"},
        {"BITOP NOT to a b", "-ERR BITOP NOT must be called with a single source key."},
        {"BITOP NAND to a b", "-ERR syntax error"},
        {"RPUSH list x", ":1"},
        {"BITOP AND to a list",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"BITOP AND list a", ":2"},
        {"TYPE list", "+string"},
    };
    RUN_CASES(cases);
}

static bool expected_bit(enum bit_operation operation, bool first, uint32_t others_set,
                         uint32_t others) {
    const bool by_operation[] = {
        [BIT_AND] = first && others_set == others, [BIT_OR] = first || others_set > 0,
        [BIT_XOR] = (first + others_set) % 2 == 1, [BIT_NOT] = !first,
        [BIT_DIFF] = first && others_set == 0,     [BIT_DIFF1] = !first && others_set > 0,
        [BIT_ANDOR] = first && others_set > 0,     [BIT_ONE] = first + others_set == 1,
    };
    return by_operation[operation];
}

static bool is_set_in(struct bytes text, size_t bit) {
    return bit / 8 < text.size && ((uint8_t)text.data[bit / 8] >> bit % 8 & 1) != 0;
}

Test(bitmaps, operations_on_sources_of_unequal_sizes_match_their_definitions) {
    enum { ROUNDS = 400, SOURCES_MAX = 5 };
    static const size_t sizes[] = {0, 1, 15, 16, 200, 1023, 1024, 1025, 2100};
    char data[SOURCES_MAX][2100], result[2100];
    struct random random;
    random_init(&random, 1);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        enum bit_operation operation = (enum bit_operation)(round % (BIT_ONE + 1));
        uint32_t count =
            operation == BIT_NOT ? 1 : 1 + (uint32_t)random_below(&random, SOURCES_MAX);
        struct bytes sources[SOURCES_MAX];
        size_t size = 0;
        for (uint32_t i = 0; i < count; i++) {
            for (size_t at = 0; at < sizeof(data[i]); at++)
                data[i][at] = (char)random_next(&random);
            sources[i] = bytes_of(data[i], sizes[random_below(&random, COUNT_OF(sizes))]);
            if (sources[i].size > size) size = sources[i].size;
        }
        struct bytes first = sources[0];
        bit_operation_compute(operation, sources, count, result, size);
        uint32_t wrong = 0;
        for (size_t bit = 0; bit < 8 * size; bit++) {
            uint32_t others_set = 0;
            for (uint32_t i = 1; i < count; i++)
                others_set += is_set_in(sources[i], bit);
            wrong += is_set_in(bytes_of(result, size), bit) !=
                     expected_bit(operation, is_set_in(first, bit), others_set, count - 1);
        }
        cr_expect_eq(wrong, 0, "round %u", round);
    }
}

Test(bitmaps, bitpos_skips_whole_blocks_only) {
    enum { BITS = 3 * 16384 };
    static const int positions[] = {0, 64, 16383, 16384, 16447, 16448, 32767, 32768, BITS - 1};
    struct fixture *fixture = fixture_create();
    char line[64], expected[16];
    for (size_t i = 0; i < COUNT_OF(positions); i++) {
        int at = positions[i];
        (void)snprintf(expected, sizeof(expected), ":%d", at);
        fixture_run(fixture, "DEL k");
        (void)snprintf(line, sizeof(line), "SETBIT k %d 0", BITS - 1);
        fixture_run(fixture, line);
        (void)snprintf(line, sizeof(line), "SETBIT k %d 1", at);
        fixture_run(fixture, line);
        cr_expect_str_eq(fixture_run(fixture, "BITPOS k 1"), expected);
        fixture_run(fixture, "BITOP NOT k k");
        cr_expect_str_eq(fixture_run(fixture, "BITPOS k 0"), expected);
        (void)snprintf(line, sizeof(line), "BITPOS k 0 0 %d BIT", at - 1);
        if (at > 0) cr_expect_str_eq(fixture_run(fixture, line), ":-1");
    }
    fixture_destroy(fixture);
}

Test(bitmaps, bitfield) {
    static const struct fixture_case cases[] = {
        {"BITFIELD k SET u8 #1 255 GET u4 10 INCRBY i5 10 1", "[:0, :15, :0]"},
        {"GET k", "\"\\x00\\xc1\""},
        {"BITFIELD k OVERFLOW SAT INCRBY u8 #1 100 OVERFLOW FAIL INCRBY u8 #1 1 OVERFLOW WRAP "
         "INCRBY u8 #1 1",
         "[:255, nil, :0]"},
        {"BITFIELD k OVERFLOW SAT SET i8 0 -1000 INCRBY i8 0 -1 SET i8 0 1000 INCRBY i8 0 1",
         "[:0, :-128, :-128, :127]"},
        {"BITFIELD k SET i64 5 -9223372036854775808 OVERFLOW SAT INCRBY i64 5 -1 OVERFLOW WRAP "
         "INCRBY i64 5 -1",
         "[:-2305843009213693952, :-9223372036854775808, :9223372036854775807]"},
        {"BITFIELD k OVERFLOW SAT SET i63 0 -9223372036854775808 GET i63 0",
         "[:4467570830351532031, :4611686018427387903]"},
        {"BITFIELD k OVERFLOW SAT SET u63 0 -1 GET u63 0",
         "[:4611686018427387903, :9223372036854775807]"},
        {"STRLEN k", ":9"},
        {"BITFIELD k OVERFLOW FAIL SET u2 100 9", "[nil]"},
        {"STRLEN k", ":13"},
        {"BITFIELD k GET u8 10000", "[:0]"},
        {"STRLEN k", ":13"},
        {"BITFIELD k", "[]"},
        {"BITFIELD missing GET u8 0", "[:0]"},
        {"EXISTS missing", ":0"},
        {"BITFIELD k GET u64 0", "-ERR Invalid bitfield type. Use something like i16 u8. Note that "
                                 "u64 is not supported but i64 is."},
        {"BITFIELD k GET i65 0", "-ERR Invalid bitfield type. Use something like i16 u8. Note that "
                                 "u64 is not supported but i64 is."},
        {"BITFIELD k GET u8 -1", "-ERR bit offset is not an integer or out of range"},
        {"BITFIELD k GET u8 #4611686018427387904", "[:255]"},
        {"BITFIELD k SET u8 0 x", "-ERR value is not an integer or out of range"},
        {"BITFIELD k OVERFLOW NO", "-ERR Invalid OVERFLOW type specified"},
        {"BITFIELD k SET u8 0 1 GET u8", "-ERR syntax error"},
        {"BITFIELD_RO k GET u8 0", "[:255]"},
        {"BITFIELD_RO k SET u8 0 1", "-ERR BITFIELD_RO only supports the GET subcommand"},
        {"RPUSH list x", ":1"},
        {"BITFIELD list GET u8 0",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"BITFIELD list SET u8 0 1",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"BITFIELD_RO list GET u8 0",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"%protocol 3", NULL},
        {"BITFIELD k OVERFLOW FAIL SET u2 100 9", "[nil]"},
    };
    RUN_CASES(cases);
}

/* --- against a row of bits that is one ------------------------------------------------------- */

enum { BITS = 300, STEPS = 4000 };

static void put_field(bool *bits, unsigned offset, unsigned width, uint64_t value) {
    for (unsigned i = 0; i < width; i++)
        bits[offset + i] = value >> (width - 1 - i) & 1;
}

static uint64_t get_field(const bool *bits, unsigned offset, unsigned width) {
    uint64_t value = 0;
    for (unsigned i = 0; i < width; i++)
        value = value << 1 | bits[offset + i];
    return value;
}

static void expect_integer(const char *answer, long long expected, const char *what,
                           unsigned step) {
    char text[32];
    snprintf(text, sizeof(text), ":%lld", expected);
    cr_assert_str_eq(answer, text, "%s, step %u", what, step);
}

Test(bitmaps, do_what_an_array_of_bits_does) {
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    struct random random;
    random_init(&random, 7);
    bool bits[BITS + 8] = {0};
    fixture_run(fixture, "SETBIT k 303 0");
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned width = 1 + (unsigned)random_below(&random, 63);
        unsigned offset = (unsigned)random_below(&random, BITS - width + 1);
        uint64_t value = random_next(&random) >> (64 - width);
        unsigned last = offset + width - 1, count = 0, first = BITS;
        for (unsigned i = last + 1; i-- > offset;) {
            count += bits[i];
            if (bits[i]) first = i;
        }
        expect_integer(fixture_format(fixture, "BITCOUNT k %u %u BIT", offset, last), count,
                       "BITCOUNT", step);
        expect_integer(fixture_format(fixture, "BITPOS k 1 %u %u BIT", offset, last),
                       first == BITS ? -1 : (int)first, "BITPOS", step);
        char text[32];
        snprintf(text, sizeof(text), "[:%llu]", (unsigned long long)get_field(bits, offset, width));
        cr_assert_str_eq(fixture_format(fixture, "BITFIELD k SET u%u %u %llu", width, offset,
                                        (unsigned long long)value),
                         text, "BITFIELD, step %u", step);
        put_field(bits, offset, width, value);
    }
    fixture_destroy(fixture);
}
