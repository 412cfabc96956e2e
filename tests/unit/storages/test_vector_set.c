/* test_vector_set.c: the commands, quantization and payloads of vector sets. */
#include <criterion/criterion.h>
#include <math.h>

#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/vector_set/attribute_filter.h"
#include "storages/vector_set/vector_set.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value"
#define INVALID "-ERR invalid vector specification"
#define NOT_FINITE INVALID ": NaN, infinity, or a norm beyond the range of a float"
#define BAD_PAYLOAD "-ERR Bad data format"

static struct fixture *create_fixture(void) {
    struct fixture *fixture = fixture_create();
    (void)fixture_format(fixture, "%%level %d", LEVEL_OF_VECTOR_SETS);
    return fixture;
}

/* --- commands --------------------------------------------------------------------------------- */

Test(vector_set, elements_and_attributes) {
    static const struct fixture_case cases[] = {
        {"%level 24", NULL},
        {"VADD k VALUES 2 3 4 b SETATTR x", ":1"},
        {"VADD k FP32 \"\\x00\\x00\\x80\\x3f\\x00\\x00\\x00\\x00\" '' CAS EF 9", ":1"},
        {"VADD k VALUES 2 0 2 b", ":0"},
        {"VEMB k b", "[\"0\", \"2\"]"},
        {"VEMB k '' RAW", "[+int8, \"\\x7f\\x00\", \"1\", \"1\"]"},
        {"VGETATTR k b", "\"x\""},
        {"VADD k VALUES 2 0 2 b SETATTR ''", ":0"},
        {"VGETATTR k b", "nil"},
        {"VSETATTR k '' y", ":1"},
        {"VSETATTR k absent y", ":0"},
        {"VADD k VALUES 2 0 0 a-long-name-2", ":1"},
        {"VADD k VALUES 2 0 0 a-long-name-1", ":1"},
        {"VRANGE k - +", "[\"\", \"a-long-name-1\", \"a-long-name-2\", \"b\"]"},
        {"VRANGE k (a-long-name-1 [b 1", "[\"a-long-name-2\"]"},
        {"VRANGE k [b (a", "[]"},
        {"VLINKS k b", "-ERR each node has its own links, so VLINKS cannot run in a transaction or "
                       "script that is replicated: send it alone"},
        {"COPY k l", ":1"},
        {"VREM k ''", ":1"},
        {"VREM k ''", ":0"},
        {"VISMEMBER k ''", ":0"},
        {"VGETATTR l ''", "\"y\""},
        {"VREM k a-long-name-1", ":1"},
        {"VREM k a-long-name-2", ":1"},
        {"VRANDMEMBER k -2", "[\"b\", \"b\"]"},
        {"VRANDMEMBER k 9223372036854775807", "[\"b\"]"},
        {"VREM k b", ":1"},
        {"EXISTS k", ":0"},
        {"VCARD l", ":4"},
    };
    RUN_CASES(cases);
}

Test(vector_set, refused_writes_change_nothing) {
    static const struct fixture_case cases[] = {
        {"VADD s VALUES 1 1 a", WRONG_TYPE},
        {"VREM s a", WRONG_TYPE},
        {"VSETATTR s a b", WRONG_TYPE},
        {"VADD new VALUES 0 a", INVALID},
        {"VADD new VALUES 3 1 a", INVALID},
        {"VADD new VALUES 1 x a", INVALID},
        {"VADD new FP32 abcde a", INVALID},
        {"VADD new REDUCE 2 VALUES 1 1 a", INVALID},
        {"VADD new REDUCE 1 VALUES", INVALID},
        {"VADD new VALUES 1 1", "-ERR wrong number of arguments for 'VADD' command"},
        {"VADD new VALUES 1 1e39 a", NOT_FINITE},
        {"VADD new VALUES 2 3e38 3e38 a", NOT_FINITE},
        {"VADD new FP32 \"\\xff\\xff\\xff\\xff\" a BIN", NOT_FINITE},
        {"VADD new VALUES 1 1 a M 3", "-ERR invalid M"},
        {"VADD new VALUES 1 1 a M 4097", "-ERR invalid M"},
        {"VADD new VALUES 1 1 a EF 1000001", "-ERR invalid EF"},
        {"VADD new VALUES 1 1 a SETATTR", "-ERR invalid option after element"},
        {"VADD k VALUES 1 1 a", "-ERR Vector dimension mismatch - got 1 but set has 2"},
        {"VADD k VALUES 2 1 1 a BIN", "-ERR asked quantization mismatch with existing vector set"},
        {"VADD k VALUES 2 1 1 a M 4", "-ERR asked M value mismatch with existing vector set"},
        {"VADD k REDUCE 1 VALUES 2 1 1 a",
         "-ERR cannot add projection to existing set without projection"},
        {"VADD reduced VALUES 1 1 a", "-ERR Vector dimension mismatch - got 1 but set has 1"},
        {"VADD reduced REDUCE 1 VALUES 3 1 1 1 a",
         "-ERR Input dimension mismatch for projection - got 3 but projection expects 2"},
    };
    struct fixture *fixture = create_fixture();
    (void)fixture_run(fixture, "SET s 1");
    cr_assert_str_eq(fixture_run(fixture, "VADD k VALUES 2 1 2 a"), ":1");
    cr_assert_str_eq(fixture_run(fixture, "VADD reduced REDUCE 1 VALUES 2 1 2 a"), ":1");
    uint64_t digest = storages_digest(fixture_storages(fixture));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_expect_str_eq(fixture_run(fixture, cases[i].line), cases[i].answer, "%s", cases[i].line);
        cr_expect_eq(storages_digest(fixture_storages(fixture)), digest, "%s", cases[i].line);
    }
    fixture_destroy(fixture);
}

Test(vector_set, results_are_ordered_by_distance_and_name) {
    static const struct fixture_case cases[] = {
        {"%level 24", NULL},
        {"VSIM k ELE e", "[]"},
        {"VADD k VALUES 2 -1 0 w NOQUANT SETATTR '{\"n\":1}'", ":1"},
        {"VADD k VALUES 2 0 -5 s NOQUANT SETATTR '{\"n\":2}'", ":1"},
        {"VADD k VALUES 2 0 1 n NOQUANT", ":1"},
        {"VADD k VALUES 2 9 0 e NOQUANT", ":1"},
        {"VSIM k ELE e WITHSCORES", "[\"e\", \"1\", \"n\", \"0.5\", \"s\", \"0.5\", \"w\", \"0\"]"},
        {"VSIM k ELE e COUNT 2", "[\"e\", \"n\"]"},
        {"VSIM k VALUES 2 0 0 COUNT 9223372036854775807", "[\"e\", \"n\", \"s\", \"w\"]"},
        {"VSIM k ELE e EPSILON 0.5", "[\"e\", \"n\", \"s\"]"},
        {"VSIM k ELE e EPSILON 0.49", "[\"e\"]"},
        {"VSIM k ELE e COUNT 1 FILTER '.n < 2'", "[\"w\"]"},
        {"VSIM k ELE e FILTER '.n <'", "-ERR syntax error in FILTER expression near: .n <"},
        {"VSIM k ELE absent", "-ERR element not found in set"},
        {"VSIM k VALUES 1 1", "-ERR Vector dimension mismatch - got 1 but set has 2"},
        {"VSIM k VALUES 2 inf 1", NOT_FINITE},
        {"VSIM k ELE e COUNT", "-ERR syntax error in VSIM command"},
        {"%protocol 3", NULL},
        {"VSIM k ELE w COUNT 2 WITHSCORES WITHATTRIBS",
         "{\"w\": [,1, \"{\\\"n\\\":1}\"], \"n\": [,0.5, nil]}"},
    };
    RUN_CASES(cases);
}

Test(vector_set, a_malformed_filter_counts_as_work) {
    static char text[ATTRIBUTE_FILTER_SIZE_MAX / 16];
    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = "1+"[i % 2];
    struct fixture *fixture = create_fixture();
    (void)fixture_run(fixture, "VADD k VALUES 1 1 a");
    struct bytes args[] = {BYTES("VSIM"), BYTES("k"),      BYTES("ELE"),
                           BYTES("a"),    BYTES("FILTER"), bytes_of(text, sizeof(text))};
    cr_expect_not_null(strstr(fixture_run_args(fixture, args, COUNT_OF(args)), "syntax error"));
    cr_expect_gt(work_done(fixture_storages(fixture)), sizeof(text));
    fixture_destroy(fixture);
}

/* --- limits in the log ------------------------------------------------------------------------ */

enum { LIMITED_COUNT = 200 };

static struct fixture *create_limited(int level) {
    struct fixture *fixture = fixture_create();
    (void)fixture_format(fixture, "%%level %d", level);
    for (int i = 0; i < LIMITED_COUNT; i++)
        (void)fixture_format(fixture, "VADD k VALUES 1 1 e%d SETATTR '{\"doc\":\"d%d\"}'", i, -i);
    return fixture;
}

/* The pattern gets the numbers from 0 on, so only e0 passes. Returns the work. */
static uint64_t run_filter(struct fixture *fixture, const char *head, const char *pattern,
                           int count, const char *tail, const char *answer) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s", head);
    for (int i = 0; i < count; i++)
        buffer_append_format(&text, "%s\"d%d\"", i == 0 ? "" : pattern, i);
    buffer_append_format(&text, "%s", tail);
    struct bytes args[] = {BYTES("VSIM"), BYTES("k"),      BYTES("ELE"),
                           BYTES("e0"),   BYTES("FILTER"), buffer_bytes(&text)};
    uint64_t before = work_done(fixture_storages(fixture));
    cr_expect_str_eq(fixture_run_args(fixture, args, COUNT_OF(args)), answer);
    buffer_clear(&text);
    return work_done(fixture_storages(fixture)) - before;
}

/* Old logs depend on the work at level 24. */
Test(vector_set, a_list_is_tested_in_constant_time_from_level_25_on) {
    struct fixture *old = create_limited(24), *new = create_limited(LEVEL_OF_BOUNDED_VSIM);
    cr_expect_gt(run_filter(old, ".doc in [", ",", 5000, "]", "[\"e0\"]"), 1000000);
    cr_expect_lt(run_filter(new, ".doc in [", ",", 5000, "]", "[\"e0\"]"), 450000);
    fixture_destroy(old);
    fixture_destroy(new);
}

Test(vector_set, the_time_limit_counts_work_from_level_25_on) {
    static const struct {
        int level, terms;
        const char *answer;
    } cases[] = {
        {24, 1000, "[\"e0\"]"},
        {LEVEL_OF_BOUNDED_VSIM, 100, "[\"e0\"]"},
        {LEVEL_OF_BOUNDED_VSIM, 1000,
         "-Timeout limit was reached: narrow the query, or raise search-timeout"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = create_limited(cases[i].level);
        cr_assert_str_eq(fixture_run(fixture, "RAFT SET search-timeout 1"), "+OK");
        (void)run_filter(fixture, ".doc==", " or .doc==", cases[i].terms, "", cases[i].answer);
        fixture_destroy(fixture);
    }
}

/* --- numbers ---------------------------------------------------------------------------------- */

static float random_value(struct random *random) {
    return (float)random_below(random, 2001) / 1000 - 1;
}

/* Sylvester's construction. */
static int hadamard_at(uint32_t size, uint32_t row, uint32_t column) {
    if (size == 1) return 1;
    uint32_t half = size / 2;
    return (row >= half && column >= half ? -1 : 1) * hadamard_at(half, row % half, column % half);
}

Test(vector_set, reduce_is_a_matrix_product) {
    enum { SIZE = 128 };
    struct random random;
    random_init(&random, 1);
    for (uint32_t input = 1; input <= SIZE; input++) {
        struct vector_format format = {.dimension = 1 + (uint32_t)random_below(&random, input),
                                       .input_dimension = input};
        float values[SIZE], projected[SIZE];
        for (uint32_t i = 0; i < input; i++)
            projected[i] = values[i] = random_value(&random);
        format_project(format, projected);
        for (uint32_t row = 0; row < format.dimension; row++) {
            double sum = 0;
            for (uint32_t i = 0; i < input; i++)
                sum += hadamard_at(SIZE, row, i) * (double)values[i] / sqrt(input);
            cr_assert_float_eq(projected[row], sum, 1e-5, "row %u of %u", row, input);
        }
    }
}

Test(vector_set, quantization_keeps_values_at_every_scale) {
    enum { SIZE = 70 };
    struct random random;
    random_init(&random, 1);
    for (int round = 0; round < 900; round++) {
        struct vector_format format = {round % QUANTIZATIONS,
                                       1 + (uint32_t)random_below(&random, SIZE)};
        float scale = ldexpf(1, (int)random_below(&random, 240) - 120);
        float values[SIZE], normalized[SIZE];
        for (uint32_t i = 0; i < format.dimension; i++)
            normalized[i] = values[i] = scale * random_value(&random);
        struct buffer bytes = {0};
        struct stored_vector stored;
        cr_assert(format_quantize(format, normalized, &bytes, &stored));
        for (uint32_t i = 0; i < format.dimension; i++) {
            float found = format_value_at(format, stored, i);
            if (format.quantization == QUANTIZATION_BINARY)
                cr_assert_eq(found, values[i] > 0 ? 1 : -1, "round %d", round);
            else
                cr_assert_float_eq(found / scale, values[i] / scale,
                                   format.quantization == QUANTIZATION_Q8 ? 0.004 : 1e-6,
                                   "round %d", round);
        }
        buffer_clear(&bytes);
    }
}

Test(vector_set, all_kernels_count_differing_bits) {
    const struct vector_kernels *tables[] = {&vector_kernels_baseline, NULL};
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) tables[1] = vector_kernels_avx2();
#endif
    struct random random;
    random_init(&random, 1);
    for (uint32_t size = 8; size <= 256; size += 8) {
        uint8_t one[256], other[256];
        int differing = 0;
        for (uint32_t i = 0; i < size; i++) {
            one[i] = (uint8_t)random_next(&random);
            other[i] = (uint8_t)random_next(&random);
            for (int bit = 0; bit < 8; bit++)
                differing += (one[i] ^ other[i]) >> bit & 1;
        }
        struct vector_shape shape = {VECTOR_UINT8, VECTOR_HAMMING, size};
        struct vector_store *store = vector_store_create(shape);
        uint32_t slot = vector_store_add(store, bytes_of(one, size), 1);
        for (size_t i = 0; i < COUNT_OF(tables); i++) {
            struct vector_probe *probe =
                vector_probe_create(tables[i], shape, bytes_of(other, size));
            cr_expect_eq(vector_store_distance(store, slot, probe), differing, "%u bytes", size);
            vector_probe_destroy(probe);
        }
        cr_assert(vector_store_destroy_some(store, &(uint64_t){UINT64_MAX}));
    }
}

/* --- payloads --------------------------------------------------------------------------------- */

/* Each set gets "a" with attributes and then "b". The payloads lack version and checksum. */
static const struct recorded {
    const char *reduce, *options;
    const char *of_redis; /* from 8.8 */
    const char *raw;      /* its reply to VEMB k a RAW */
    const char *ours;
    uint64_t digest;
} recorded[] = {
    {"", "",
     "0781bde72da2bb1eb40002030202025001020205016205000503407f8102070202028001000000020102200201028"
     "1"
     "3fded12c0000000002813f2aaaab4040000005016105077b226e223a317d050320d67f02070201028001000000020"
     "1"
     "0220020202813fded12c0000000002813f6c4ec54150000000",
     "[+int8, \" \\xd6\\x7f\", \"13\", \"0.9230769276618958\"]",
     "078185a9a892fb1eb40002030202025001020005016105077b226e223a317d050320d67f02813f6c4ec541500000"
     "05016205000503407f8102813f2aaaab4040000000",
     0xa61698d83c104a10},
    {"", "BIN M 4",
     "0781bde72da2bb1eb4000203020202440202020501620500050803000000000000000207020202800100000002010"
     "2"
     "08020102813faaaaab0000000002804040000005016105077b226e223a317d0508050000000000000002070201028"
     "0"
     "0100000002010208020202813faaaaab0000000002804150000000",
     "[+bin, \"\\x05\\x00\\x00\\x00\\x00\\x00\\x00\\x00\", \"13\"]",
     "078185a9a892fb1eb40002030202024402020005016105077b226e223a317d050805000000000000000280415000"
     "0005016205000508030000000000000002804040000000",
     0x15d27aec09656b37},
    {"REDUCE 2", "NOQUANT",
     "0781bde72da2bb1eb400020202020250000203020305c30f18043acd133f3ae0050300bf200f003f0501620500050"
     "8"
     "9be8a13ee8dc72bf020a020202800100000102010220020102813fd4cf380000000002000210020002803fe9b1e90"
     "5"
     "016105077b226e223a317d0508ea43003f948c5d3f0207020102800100000002010220020202813fd4cf380000000"
     "0"
     "0280414ace9500",
     "[+f32, \"\\xeaC\\x00?\\x94\\x8c]?\", \"12.675435066223145\"]",
     "078185a9a892fb1eb40002020202025000020305016105077b226e223a317d0508ea43003f948c5d3f0280414ace"
     "95050162050005089be8a13ee9dc72bf02803fe9b1e800",
     0x57351dff620283c3},
};

static struct buffer from_hex(const char *hex) {
    struct buffer bytes = {0};
    for (; *hex != '\0'; hex += 2)
        buffer_append_byte(&bytes, (char)strtol((char[]){hex[0], hex[1], 0}, NULL, 16));
    return bytes;
}

/* Consumes the payload. */
static const char *restore(struct fixture *fixture, struct buffer payload) {
    dump_seal(&payload);
    struct bytes args[] = {BYTES("RESTORE"), BYTES("k"), BYTES("0"), buffer_bytes(&payload),
                           BYTES("REPLACE")};
    const char *answer = fixture_run_args(fixture, args, COUNT_OF(args));
    buffer_clear(&payload);
    return answer;
}

static uint64_t digest_of_key(struct fixture *fixture) {
    const struct item *item = keyspace_physical(fixture_storages(fixture), 0, BYTES("k"));
    return vector_set_class.digest(item_value(item));
}

/* Old logs and snapshots depend on these bytes. */
Test(vector_set, stored_bytes_never_change) {
    for (const struct recorded *at = recorded; at < recorded + COUNT_OF(recorded); at++) {
        struct fixture *fixture = create_fixture();
        (void)fixture_format(fixture, "VADD k %s VALUES 3 3 -4 12 a %s SETATTR '{\"n\":1}'",
                             at->reduce, at->options);
        (void)fixture_format(fixture, "VADD k %s VALUES 3 1 2 -2 b %s", at->reduce, at->options);
        cr_expect_eq(digest_of_key(fixture), at->digest, "%s", at->options);
        cr_expect_str_eq(restore(fixture, from_hex(at->ours)), "+OK");
        cr_expect_eq(digest_of_key(fixture), at->digest, "%s", at->options);
        fixture_destroy(fixture);
    }
}

Test(vector_set, reads_the_payloads_of_redis) {
    struct fixture *fixture = create_fixture();
    for (const struct recorded *at = recorded; at < recorded + COUNT_OF(recorded); at++) {
        cr_assert_str_eq(restore(fixture, from_hex(at->of_redis)), "+OK");
        cr_expect_str_eq(fixture_run(fixture, "VEMB k a RAW"), at->raw);
        cr_expect_str_eq(fixture_run(fixture, "VSIM k ELE b WITHATTRIBS"),
                         "[\"b\", nil, \"a\", \"{\\\"n\\\":1}\"]");
        cr_expect_str_eq(
            fixture_format(fixture, "VADD k %s VALUES 3 1 1 1 c %s", at->reduce, at->options),
            ":1");
    }
    fixture_destroy(fixture);
}

/* A field is a number, or a string after a quote. */
static struct buffer payload_of(const char *module, const char *fields) {
    struct buffer payload = {0};
    struct rdb_output *output = rdb_output_create(false);
    output->out = &payload;
    rdb_put_byte(output, RDB_MODULE_2);
    struct rdb_module_id id = {0};
    memcpy(id.name, module, strlen(module));
    rdb_module_put_id(output, &id);
    for (const char *at = fields; *at != '\0'; at += strspn(at, " ")) {
        size_t size = strcspn(at, " ");
        if (*at == '\'')
            rdb_module_put_string(output, bytes_of(at + 1, size - 1));
        else
            rdb_module_put_integer(output, strtoull(at, NULL, 0));
        at += size;
    }
    rdb_module_put_end(output);
    rdb_output_destroy(output);
    return payload;
}

Test(vector_set, refuses_corrupt_payloads) {
    static const struct {
        const char *name, *module, *fields, *answer;
    } cases[] = {
        {"valid", "hamokvset", "1 1 0x1001 0 'a ' 'v 0", "+OK"},
        {"empty", "hamokvset", "1 0 0x1001 0", BAD_PAYLOAD},
        {"no dimension", "hamokvset", "0 1 0x1001 0 'a ' ' 0", BAD_PAYLOAD},
        {"a dimension that wraps", "hamokvset", "0x100000001 1 0x1001 0 'a ' 'v 0", BAD_PAYLOAD},
        {"a large input", "hamokvset", "1 1 0x1001 65537 'a ' 'v 0", BAD_PAYLOAD},
        {"a small input", "hamokvset", "2 1 0x1001 1 'a ' 'vv 0", BAD_PAYLOAD},
        {"unknown quantization", "hamokvset", "1 1 0x1003 0 'a ' 'vvvvvvvv 0", BAD_PAYLOAD},
        {"M 3", "hamokvset", "1 1 0x301 0 'a ' 'v 0", BAD_PAYLOAD},
        {"M 4097", "hamokvset", "1 1 0x100101 0 'a ' 'v 0", BAD_PAYLOAD},
        {"a long vector", "hamokvset", "1 1 0x1001 0 'a ' 'vv 0", BAD_PAYLOAD},
        {"too few elements", "hamokvset", "1 2 0x1001 0 'a ' 'v 0", BAD_PAYLOAD},
        {"too many", "hamokvset", "1 1 0x1001 0 'a ' 'v 0 'b ' 'v 0", BAD_PAYLOAD},
        {"a repeated name", "hamokvset", "1 2 0x1001 0 'a ' 'v 0 'a ' 'w 0 'b ' 'v 0", BAD_PAYLOAD},
        {"valid", "vectorset", "1 1 0x1001 0 'a 'v 2 0 0", "+OK"},
        {"an unknown flag", "vectorset", "1 1 0x1001 4 'a 'v 1 0", BAD_PAYLOAD},
        {"no integers", "vectorset", "1 1 0x1001 0 'a 'v 0 0", BAD_PAYLOAD},
        {"too few integers", "vectorset", "1 1 0x1001 0 'a 'v 3 0 0", BAD_PAYLOAD},
        {"no input", "vectorset", "1 1 0x1001 1 0 ' 'a 'v 1 0", BAD_PAYLOAD},
        {"a short matrix", "vectorset", "1 1 0x1001 1 1 ' 'a 'v 1 0", BAD_PAYLOAD},
        {"another matrix", "vectorset", "1 1 0x1001 1 1 'mmmm 'a 'v 1 0", BAD_PAYLOAD},
    };
    struct fixture *fixture = create_fixture();
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(restore(fixture, payload_of(cases[i].module, cases[i].fields)),
                         cases[i].answer, "%s: %s", cases[i].module, cases[i].name);
    fixture_destroy(fixture);
}

/* Redis accepts such a vector, so a dump may have one. */
Test(vector_set, a_stored_nan_is_farthest) {
    struct fixture *fixture = create_fixture();
    const char *fields = "1 1 0x1000 0 'a ' '\xff\xff\xff\xff 0xffffffff";
    cr_assert_str_eq(restore(fixture, payload_of("hamokvset", fields)), "+OK");
    cr_expect_str_eq(fixture_run(fixture, "VEMB k a"), "[\"nan\"]");
    cr_expect_str_eq(fixture_run(fixture, "VSIM k VALUES 1 1 WITHSCORES"), "[\"a\", \"0\"]");
    fixture_destroy(fixture);
}

/* A few bytes make an element with room for its links, even if the payload is then refused. */
Test(vector_set, a_refused_payload_counts_its_elements_as_work) {
    enum { COUNT = 1000 };
    struct buffer fields = {0};
    buffer_append_format(&fields, "1 %d 0x8001 0", COUNT + 1);
    for (int i = 0; i < COUNT; i++)
        buffer_append_format(&fields, " '%d ' 'v 0", i);
    buffer_append_byte(&fields, '\0');
    struct fixture *fixture = create_fixture();
    cr_expect_str_eq(restore(fixture, payload_of("hamokvset", fields.data)), BAD_PAYLOAD);
    cr_expect_gt(work_done(fixture_storages(fixture)), 100 * COUNT);
    fixture_destroy(fixture);
    buffer_clear(&fields);
}

/* --- the ring of graphs with work ------------------------------------------------------------- */

Test(vector_set, a_ring_keeps_its_order_and_may_lose_its_owner) {
    struct ring owner = {0}, members[3] = {0};
    ring_leave(&owner);
    for (size_t i = 0; i < COUNT_OF(members); i++)
        ring_append(&owner, &members[i]);
    ring_leave(&members[1]);
    cr_expect(members[1].next == NULL && members[1].previous == NULL);
    cr_expect(owner.next == &members[0] && members[0].next == &members[2]);
    cr_expect(owner.previous == &members[2] && members[2].previous == &members[0]);
    ring_leave(&owner);
    cr_expect(members[2].next == &members[0] && members[0].previous == &members[2]);
    ring_leave(&members[0]);
    cr_expect(members[2].next == NULL && members[2].previous == NULL);
}
