/* test_search_documents.c: vectors, expressions, the values that a schema takes from a key, and the
 * comparison of queries with a model (search_model.h).
 *
 * SEARCH_SEEDS sets the number of the model's seeds, and SEARCH_FIRST_SEED the first one. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/schema/document.h"
#include "storages/search/schema/expression.h"
#include "storages/search/vector/vector_store.h"
#include "tests/unit/fixtures/storages_fixture.h"
#include "tests/unit/search/search_model.h"

/* --- vectors ---------------------------------------------------------------------------------- */

static void destroy_store(struct vector_store *store) {
    cr_assert(vector_store_destroy_some(store, &(uint64_t){UINT64_MAX}));
}

/* Also requires that both tables give the same bits. */
static double distance_of(struct vector_shape shape, struct bytes a, struct bytes b) {
    struct vector_store *store = vector_store_create(shape);
    uint32_t slot = vector_store_add(store, a, 1);
    double distances[2];
    for (size_t i = 0; i < 2; i++) {
        struct vector_probe *probe =
            vector_probe_create(i == 0 ? NULL : fastest_kernels(), shape, b);
        distances[i] = vector_store_distance(store, slot, probe);
        vector_probe_destroy(probe);
    }
    destroy_store(store);
    cr_assert_eq(load_u64(&distances[0]), load_u64(&distances[1]), "%s %s %u: %a and %a",
                 vector_type_name(shape.type), vector_metric_name(shape.metric), shape.dimension,
                 distances[0], distances[1]);
    return distances[0];
}

static double distance_of_numbers(struct vector_shape shape, const double *a, const double *b) {
    struct buffer both = {0};
    buffer_append_byte(&both, 0); /* Misaligns them. */
    bool fit = true;
    for (size_t i = 0; i < 2 * (size_t)shape.dimension; i++)
        fit &= vector_append_element(shape.type,
                                     i < shape.dimension ? a[i] : b[i - shape.dimension], &both);
    cr_assert(fit);
    size_t size = vector_size(shape);
    double distance =
        distance_of(shape, bytes_of(both.data + 1, size), bytes_of(both.data + 1 + size, size));
    buffer_clear(&both);
    return distance;
}

static const uint32_t dimensions[] = {1, 2, 7, 31, 32, 33, 64, 100, 255};

Test(vector, distances_of_small_integers_are_exact) {
    struct random random;
    random_init(&random, 1);
    for (enum vector_type type = 0; type < VECTOR_TYPES; type++)
        for (size_t d = 0; d < COUNT_OF(dimensions); d++) {
            double a[255], b[255], squares = 0, product = 0, norm_a = 0, norm_b = 0;
            for (size_t i = 0; i < dimensions[d]; i++) {
                a[i] = (double)random_below(&random, 100) + (type == VECTOR_UINT8 ? 150 : -101);
                b[i] = (double)random_below(&random, 100) + 1;
                squares += (a[i] - b[i]) * (a[i] - b[i]);
                product += a[i] * b[i];
                norm_a += a[i] * a[i];
                norm_b += b[i] * b[i];
            }
            struct vector_shape shape = {type, VECTOR_L2, dimensions[d]};
            cr_expect_eq(distance_of_numbers(shape, a, b), squares);
            shape.metric = VECTOR_IP;
            cr_expect_eq(distance_of_numbers(shape, a, b), 1 - product);
            shape.metric = VECTOR_COSINE;
            cr_expect_eq(distance_of_numbers(shape, a, b), 1 - product / sqrt(norm_a * norm_b));
        }
}

Test(vector, all_kernels_give_the_same_bits) {
    struct random random;
    random_init(&random, 2);
    for (unsigned round = 0; round < 1500; round++) {
        struct vector_shape shape = {round % VECTOR_TYPES, round / VECTOR_TYPES % VECTOR_METRICS,
                                     dimensions[random_below(&random, COUNT_OF(dimensions))]};
        uint64_t raw[2][255];
        double numbers[2][255];
        for (size_t i = 0; i < 2 * (size_t)shape.dimension; i++) {
            raw[i % 2][i / 2] = random_next(&random);
            numbers[i % 2][i / 2] = (double)(raw[i % 2][i / 2] >> 11) * 0x1p-52 - 1;
        }
        size_t size = vector_size(shape);
        (void)distance_of(shape, bytes_of(raw[0], size), bytes_of(raw[1], size));
        if (shape.type >= VECTOR_INT8) continue;
        (void)distance_of_numbers(shape, numbers[0], numbers[1]);
        if (shape.metric != VECTOR_IP)
            cr_expect_eq(distance_of_numbers(shape, numbers[0], numbers[0]), 0);
    }
}

/* The hash is that of x86-64, and a fused multiply-add would change it. */
Test(vector, all_architectures_give_the_same_bits) {
    struct random random;
    random_init(&random, 3);
    uint64_t hash = 0;
    for (unsigned round = 0; round < 360; round++) {
        struct vector_shape shape = {round % VECTOR_TYPES, round / VECTOR_TYPES % VECTOR_METRICS,
                                     dimensions[random_below(&random, COUNT_OF(dimensions))]};
        /* In every second pass, all elements are finite and below 2. */
        uint64_t raw[2][255], mask = round / 18 % 2 == 0 ? UINT64_MAX : 0xbfffbfffbfffbfff;
        for (size_t i = 0; i < 2 * (size_t)shape.dimension; i++)
            raw[i % 2][i / 2] = random_next(&random) & mask;
        size_t size = vector_size(shape);
        double distance = distance_of(shape, bytes_of(raw[0], size), bytes_of(raw[1], size));
        hash = hash_chain(hash, load_u64(&distance));
    }
    cr_expect_eq(hash, 0x12dc3d3e0e022130, "%#" PRIx64, hash);
}

Test(vector, integer_sums_hold_the_largest_dimension) {
    static char low[VECTOR_DIMENSION_MAX], high[VECTOR_DIMENSION_MAX];
    struct bytes a = bytes_of(low, sizeof(low)), b = bytes_of(high, sizeof(high));
    double most = 255.0 * 255 * VECTOR_DIMENSION_MAX;
    memset(high, 0xff, sizeof(high));
    cr_expect_eq(distance_of((struct vector_shape){VECTOR_UINT8, VECTOR_L2, sizeof(low)}, a, b),
                 most);
    cr_expect_eq(distance_of((struct vector_shape){VECTOR_UINT8, VECTOR_IP, sizeof(low)}, b, b),
                 1 - most);
    memset(low, 0x80, sizeof(low));
    memset(high, 0x7f, sizeof(high));
    cr_expect_eq(distance_of((struct vector_shape){VECTOR_INT8, VECTOR_L2, sizeof(low)}, a, b),
                 most);
}

Test(vector, cosine_of_zero_extreme_and_invalid_vectors) {
    struct vector_shape shape = {VECTOR_FLOAT32, VECTOR_COSINE, 2};
    cr_expect_eq(distance_of_numbers(shape, (double[]){0, -0.0}, (double[]){1, 2}), 1);
    cr_expect_eq(distance_of_numbers(shape, (double[]){1, 2}, (double[]){0, 0}), 1);
    cr_expect_eq(distance_of_numbers(shape, (double[]){3e38, 3e38}, (double[]){1, 1}), 0);
    cr_expect_eq(distance_of_numbers(shape, (double[]){1e-44, 0}, (double[]){-1e30, 0}), 2);
    shape.type = VECTOR_FLOAT64;
    cr_expect_eq(distance_of_numbers(shape, (double[]){1e300, 0}, (double[]){1e-300, 0}), 0);
    static const double invalid[][2] = {{-NAN, 0}, {0, NAN}, {INFINITY, 1}}, valid[] = {1, 1};
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        double distance = distance_of(shape, bytes_of(invalid[i], 16), bytes_of(valid, 16));
        cr_expect(isnan(distance) && !signbit(distance), "case %zu", i);
    }
}

Test(vector, elements_are_rounded_or_refused) {
    enum { REFUSED = -1 };
    static const struct {
        enum vector_type type;
        double number;
        int64_t bits;
    } cases[] = {
        {VECTOR_FLOAT16, 1, 0x3c00},
        {VECTOR_FLOAT16, -0.0, 0x8000},
        {VECTOR_FLOAT16, 1 + 0x1p-11, 0x3c00},
        {VECTOR_FLOAT16, 1 + 0x3p-11, 0x3c02},
        {VECTOR_FLOAT16, 1 + 0x1p-11 + 0x1p-40, 0x3c01},
        {VECTOR_FLOAT16, 0x1p-24, 1},
        {VECTOR_FLOAT16, 0x1p-25, 0},
        {VECTOR_FLOAT16, 0x1.ffep-15, 0x400},
        {VECTOR_FLOAT16, 65519, 0x7bff},
        {VECTOR_FLOAT16, 65520, REFUSED},
        {VECTOR_FLOAT16, 1e308, REFUSED},
        {VECTOR_BFLOAT16, -3, 0xc040},
        {VECTOR_BFLOAT16, 0x1.fep127, 0x7f7f},
        {VECTOR_BFLOAT16, 0x1.ffp127, REFUSED},
        {VECTOR_BFLOAT16, 5e-324, 0},
        {VECTOR_FLOAT32, 3.4028235e38, 0x7f7fffff},
        {VECTOR_FLOAT32, 3.5e38, REFUSED},
        {VECTOR_FLOAT64, NAN, REFUSED},
        {VECTOR_INT8, -128, 0x80},
        {VECTOR_INT8, 128, REFUSED},
        {VECTOR_INT8, 1.5, REFUSED},
        {VECTOR_UINT8, 255, 0xff},
        {VECTOR_UINT8, -1, REFUSED},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        int64_t bits = 0;
        struct buffer out = {(char *)&bits, 0, sizeof(bits)};
        if (!vector_append_element(cases[i].type, cases[i].number, &out)) bits = REFUSED;
        cr_expect_eq(bits, cases[i].bits, "case %zu: %llx", i, (long long)bits);
    }
}

Test(vector, slots_keep_their_vectors_and_memory_follows_the_count) {
    enum { MOST = 3000, DIMENSION = 768 };
    static uint32_t slots[MOST], vector[DIMENSION];
    struct bytes bytes = bytes_of(vector, sizeof(vector));
    struct vector_store *store =
        vector_store_create((struct vector_shape){VECTOR_FLOAT32, VECTOR_COSINE, DIMENSION});
    for (uint32_t i = 0; i < MOST; i++) {
        vector[0] = vector[DIMENSION - 1] = 0x3f800000 + i;
        slots[i] = vector_store_add(store, bytes, i + 1);
        if (i == 0) cr_expect_lt(vector_store_memory(store), sizeof(vector) + 500);
    }
    cr_expect_lt(vector_store_memory(store), MOST * sizeof(vector) * 105 / 100);
    for (uint32_t i = 0; i < MOST; i++)
        if (i % 3 == 0 || (i > 500 && i < 1500)) vector_store_remove(store, slots[i]);
    cr_expect_lt(vector_store_memory(store),
                 vector_store_count(store) * sizeof(vector) * 110 / 100);
    for (uint32_t i = 0; i < MOST; i++)
        if (i % 3 == 0 || (i > 500 && i < 1500)) {
            cr_assert(vector_store_span(store) == MOST);
            vector[0] = vector[DIMENSION - 1] = 0x3f800000 + i;
            slots[i] = vector_store_add(store, bytes, 1);
            vector_store_set_owner(store, slots[i], i + 1);
        }
    cr_expect_eq(vector_store_count(store), MOST);
    for (uint32_t i = 0; i < MOST; i++) {
        vector[0] = vector[DIMENSION - 1] = 0x3f800000 + i;
        bool is_intact = vector_store_equals(store, slots[i], bytes) &&
                         vector_store_owner(store, slots[i]) == i + 1;
        vector_store_remove(store, slots[i]);
        cr_assert(is_intact && vector_store_owner(store, slots[i]) == 0);
    }
    cr_expect_eq(vector_store_span(store), 0);
    cr_expect_lt(vector_store_memory(store), 2000);
    for (uint32_t i = 0; i < 200; i++)
        (void)vector_store_add(store, bytes, 1);
    uint64_t budget = 1;
    cr_expect(!vector_store_destroy_some(store, &budget) && budget == 0);
    destroy_store(store);
}

/* --- expressions ------------------------------------------------------------------------------ */

static struct buffer shown;
static uint64_t permitted_bytes = UINT64_MAX;

static bool permits(struct json_budget *budget, uint64_t bytes) {
    if (bytes > permitted_bytes) budget->work = 0;
    return budget->work > 0;
}

static struct expression_value property(struct expression_context *context, struct bytes name) {
    static char large[300 << 10];
    (void)context;
    if (bytes_equal(name, BYTES("n"))) return expression_number(1);
    if (bytes_equal(name, BYTES("price"))) return expression_string(BYTES("79.5"));
    if (bytes_equal(name, BYTES("a-b"))) return expression_string(BYTES("Red running shoes"));
    if (bytes_equal(name, BYTES("large"))) return expression_string(bytes_of(large, sizeof(large)));
    return expression_undefined("absent");
}

/* A number, a quoted string, "null", "undefined", "exhausted", or the parser's error. */
static const char *evaluate(const char *text, uint64_t work) {
    shown.size = 0;
    struct expression *expression = expression_parse(bytes_of_text(text), &shown);
    if (expression != NULL) {
        struct json_budget budget = {work, permits};
        struct text_space space = {0};
        struct expression_value value = expression_evaluate(
            expression, &(struct expression_context){property, &budget, &space});
        if (budget.work == 0)
            buffer_append_format(&shown, "exhausted");
        else if (value.kind == EXPRESSION_NUMBER)
            buffer_append_format(&shown, "%.12g", value.number);
        else if (value.kind == EXPRESSION_STRING)
            buffer_append_format(&shown, "'%.*s'", (int)value.text.size, value.text.data);
        else
            buffer_append_format(&shown, value.kind == EXPRESSION_NULL ? "null" : "undefined");
        text_space_clear(&space);
    }
    expression_destroy(expression);
    buffer_append_byte(&shown, 0);
    return shown.data;
}

Test(expression, operators_and_functions) {
    static const char *const cases[][2] = {
        {"1 + 2 * 3", "7"},
        {"(2 - @n)/2", "0.5"},
        {"10 - 2 - 3 -1", "4"},
        {"@price / 3", "26.5"},
        {"0.3*@n + .7*@price", "55.95"},
        {"7.5 % -4", "3.5"},
        {"2 ^ 3 ^ 2 * 2", "1024"},
        {"-2 ^ 2 + +1e1", "14"},
        {"1/0 == inf", "1"},
        {"0/0 == 0/0 || 0/0 < 1 || 0/0", "0"},
        {"@n < 1 || !(@price > 100)", "1"},
        {"1 || 0 && 0", "1"},
        {"@n <= 1 && @n >= 1 && @n != 2", "1"},
        {"@a\\-b == \"Red running shoes\" && @a\\-b < 'S'", "1"},
        {"'10' < '9' && '10' > 9", "1"},
        {"@a\\-b == 1", "0"},
        {"@a\\-b != 1", "1"},
        {"@a\\-b > 1", "undefined"},
        {"@a\\-b + 1", "undefined"},
        {"'a\\'b\\n\\\\'", "'a'b\\n\\'"},
        {"!''", "1"},
        {"NULL", "null"},
        {"NULL == null && NULL != 0", "1"},
        {"@none != 1", "undefined"},
        {"!@none", "undefined"},
        {"@none || 0", "undefined"},
        {"@none || 1", "1"},
        {"@none && 0", "0"},
        {"1 && @none", "undefined"},
        {"exists(@n) + 2 * EXISTS(@none) + 4 * exists(NULL)", "1"},
        {"case(exists(@none), @none, 'x')", "'x'"},
        {"case(@none, 1, 1)", "undefined"},
        {"abs(-2.5) + floor(@price) + ceil(@price) + sqrt(4)", "163.5"},
        {"strlen(@a\\-b)", "17"},
        {"strlen(NULL)", "undefined"},
        {"startswith(@a\\-b, 'Red') + 2 * startswith('R', 'Red')", "1"},
        {"contains(@a\\-b, 'n')", "3"},
        {"contains('aaa', 'aa') + 10 * contains('ab', '')", "32"},
        {"substr(@a\\-b, 4, 3)", "'run'"},
        {"substr(@a\\-b, -5, -1)", "'shoes'"},
        {"substr('abc', -inf, inf)", "'abc'"},
        {"substr('abc', 9, 0/0)", "''"},
        {"format('%s-%s%%', @n, @price)", "'1-79.5%'"},
        {"format('%s')", "undefined"},
        {"format('%d', 1)", "undefined"},
        {"format('%')", "undefined"},
        {"strlen(format('%s%s%s', @large, @large, @large))", "921600"},
        {"format('%s', format('%s%s', @large, @large))", "undefined"},
        {"to_number('-0.1') == -1/10 && to_number('1e3') == 1000", "1"},
        {"to_number('-')", "undefined"},
        {"to_number('1.2.3')", "undefined"},
        {"format('%s %s %s %s', to_str(1234567890123), 1/3, 0/0, -1/0)",
         "'1234567890123 0.333333333333 nan -inf'"},
        {"format('%s %s %s', day(90000), hour(93599), minute(119))", "'86400 90000 60'"},
        {"year(90000) + dayofweek(90000)", "1975"},
        {"format('%s %s %s', monthofyear(951868799), dayofmonth(951868799), month(951868799))",
         "'1 29 949363200'"},
        {"dayofyear(1735689599) + 1000 * dayofyear(1735689600)", "365"},
        {"year(253402300799)", "9999"},
        {"year(253402300800)", "undefined"},
        {"day(-1)", "undefined"},
        {"nosuch(1)", "Unknown function name 'nosuch'"},
        {"lower(@n)", "Function 'lower' is not supported in an index's FILTER"},
        {"abs(1, 2)", "Wrong number of arguments for function 'abs'"},
        {"format()", "Wrong number of arguments for function 'format'"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(evaluate(cases[i][0], 1000000), cases[i][1], "%s gives %s", cases[i][0],
                         shown.data);
    cr_expect_str_eq(evaluate("contains(@large, 'x')", 1000), "exhausted");
    cr_expect_str_eq(evaluate("1 || contains(@large, 'x')", 1000), "1");
}

static const char *evaluate_repeated(const char *opener, const char *closer, size_t count) {
    struct buffer text = {0};
    for (size_t i = 0; i <= 2 * count; i++)
        buffer_append_bytes(&text, bytes_of_text(i < count ? opener : i == count ? "1" : closer));
    buffer_append_byte(&text, 0);
    const char *result = evaluate(text.data, 1000000);
    buffer_clear(&text);
    return result;
}

Test(expression, syntax_errors_and_limits) {
    static const char *const invalid[] = {"",     "@a >",  "1 +",   "(1",    "1)",      "@",
                                          "'a",   "'a\\'", "1 2",   "a",     "1 = 1",   "1 | 1",
                                          "1..2", "1e",    "1e999", "abs(1", "abs(,1)", "$p"};
    for (size_t i = 0; i < COUNT_OF(invalid); i++)
        cr_expect_eq(strncmp(evaluate(invalid[i], 1000), "Syntax error", 12), 0, "%s", invalid[i]);
    static const char *const nested[][2] = {{"(", ")"}, {"abs(", ")"}, {"!", ""}, {"1^", ""}};
    for (size_t i = 0; i < COUNT_OF(nested); i++) {
        cr_expect_str_eq(evaluate_repeated(nested[i][0], nested[i][1], EXPRESSION_DEPTH_MAX), "1");
        cr_expect(strstr(evaluate_repeated(nested[i][0], nested[i][1], EXPRESSION_DEPTH_MAX + 1),
                         "nested too deeply"));
    }
    cr_expect_str_eq(evaluate_repeated("1+", "", EXPRESSION_SIZE_MAX / 2 - 1), "32768");
    cr_expect(strstr(evaluate_repeated("1+", "", EXPRESSION_SIZE_MAX / 2), "too long"));
}

/* --- documents -------------------------------------------------------------------------------- */

static struct fixture *fixture;
static const struct schema *schema;
static struct document document;
static uint64_t work_spent;

static void begin(void) {
    fixture = fixture_create();
    (void)fixture_format(fixture, "%%level %d", LEVEL_OF_SEARCH);
}

static void end(void) {
    document_clear(&document);
    schema_release(schema);
    fixture_destroy(fixture);
}

TestSuite(document, .init = begin, .fini = end);

#define RUN(...) cr_assert_neq(fixture_format(fixture, __VA_ARGS__)[0], '-')

/* The arguments of FT.CREATE, separated by single spaces. */
static void define(const char *line) {
    struct bytes args[64] = {BYTES("index")};
    uint32_t count = 1;
    for (; *line != 0; line += args[count++].size, line += *line == ' ')
        args[count] = bytes_of(line, strcspn(line, " "));
    shown.size = 0;
    schema_release(schema);
    schema = schema_parse(args, count, &shown);
    cr_assert_not_null(schema, "%.*s", (int)shown.size, shown.data);
}

static enum document_status read_within(const char *key, uint64_t work) {
    struct storages *storages = fixture_storages(fixture);
    struct json_budget budget = {work, permits};
    enum document_status status = document_read(&document, schema, storages,
                                                keyspace_physical(storages, 0, bytes_of_text(key)),
                                                storages_now_ms(storages), &budget);
    work_spent = work - budget.work;
    return status;
}

static void show_value(const struct document_value *value) {
    const struct schema_field *field = &schema->fields[value->field];
    buffer_append_format(&shown, " %.*s=", (int)field->name.size, field->name.data);
    if (field->type == SCHEMA_NUMERIC)
        buffer_append_format(&shown, "%g", value->number);
    else if (field->type == SCHEMA_GEO)
        buffer_append_format(&shown, "%g/%g", value->position.longitude, value->position.latitude);
    else
        buffer_append_bytes(&shown, value->text);
}

/* The status, and then the values and missing fields, or the invalid field. */
static const char *read_key(const char *key) {
    static const char *const names[] = {"foreign", "invalid", "valid", "exhausted"};
    enum document_status status = read_within(key, UINT64_MAX);
    shown.size = 0;
    buffer_append_format(&shown, "%s", names[status]);
    for (uint32_t i = 0; i < document.value_count; i++)
        show_value(&document.values[i]);
    for (uint32_t i = 0; i < schema->field_count; i++)
        if (status == DOCUMENT_VALID ? document.missing[i / 64] >> i % 64 & 1
                                     : status == DOCUMENT_INVALID && document.problem_field == i)
            buffer_append_format(&shown, " !%.*s", (int)schema->fields[i].name.size,
                                 schema->fields[i].name.data);
    buffer_append_byte(&shown, 0);
    return shown.data;
}

/* Each case is the rest of the command that writes the key `k`, and what read_key() returns. */
static void check_keys(const char *command, const char *const (*cases)[2], size_t count) {
    for (size_t i = 0; i < count; i++) {
        RUN("DEL k");
        RUN("%s %s", command, cases[i][0]);
        cr_expect_str_eq(read_key("k"), cases[i][1], "%s gives %s", cases[i][0], shown.data);
    }
}

Test(document, values_of_hashes) {
    define("PREFIX 2 j k SCHEMA s TEXT raw AS t TAG INDEXMISSING u TAG n NUMERIC g GEO x NUMERIC "
           "NOINDEX v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2");
    static const char *const cases[][2] = {
        {"other 1", "valid !t"},
        {"v AB g 13.4,52.5 n 1.5 u -34 raw 12 s ''", "valid s= t=12 u=-34 n=1.5 g=13.4/52.5 v=AB"},
        {"n -inf g ' -180, 85' x bad", "valid n=-inf g=-180/85 !t"},
        {"n 1e3 g '1 2' x 1", "valid n=1000 g=1/2 x=1 !t"},
        {"n ''", "invalid !n"},
        {"n nan", "invalid !n"},
        {"n '1 '", "invalid !n"},
        {"g nowhere", "invalid !g"},
        {"g ''", "invalid !g"},
        {"g 1,2,3", "invalid !g"},
        {"g 181,0", "invalid !g"},
        {"g 0,86", "invalid !g"},
        {"v ABC", "invalid !v"},
    };
    check_keys("HSET k", cases, COUNT_OF(cases));
    RUN("HSET other n 1");
    RUN("JSON.SET json $ {}");
    cr_expect_str_eq(read_key("other"), "foreign");
    cr_expect_str_eq(read_key("json"), "foreign");
}

Test(document, values_of_json) {
    define("ON JSON SCHEMA $.s AS s TEXT $.t AS t TAG INDEXMISSING $.a[*].n AS n NUMERIC $.g AS g "
           "GEO $..v AS v VECTOR FLAT 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2");
    static const char *const cases[][2] = {
        {"[1]", "valid !t"},
        {"'{\"s\":null,\"t\":null,\"g\":null,\"v\":null}'", "valid"},
        {"'{\"s\":[\"a\\\"b\",null,\"\",\"c\\\\\"],\"t\":[]}'", "valid s=a\"b s= s=c\\"},
        {"'{\"t\":[true,\"x\",false],\"g\":[\"1,2\",\"3,4\"]}'",
         "valid t=true t=x t=false g=1/2 g=3/4"},
        {"'{\"a\":[{\"n\":1},{},{\"n\":[2.5,null,-3]}]}'", "valid n=1 n=2.5 n=-3 !t"},
        {"'{\"v\":[65,66.0],\"b\":{\"v\":[67,68]}}'", "valid v=AB v=CD !t"},
        {"'{\"s\":true}'", "invalid !s"},
        {"'{\"s\":{\"a\":1}}'", "invalid !s"},
        {"'{\"s\":[[\"a\"]]}'", "invalid !s"},
        {"'{\"t\":7}'", "invalid !t"},
        {"'{\"a\":[{\"n\":\"6\"}]}'", "invalid !n"},
        {"'{\"g\":[1,2]}'", "invalid !g"},
        {"'{\"v\":[1]}'", "invalid !v"},
        {"'{\"v\":[1,2,3]}'", "invalid !v"},
        {"'{\"v\":[1,256]}'", "invalid !v"},
        {"'{\"v\":[1,null]}'", "invalid !v"},
        {"'{\"v\":\"AB\"}'", "invalid !v"},
    };
    check_keys("JSON.SET k $", cases, COUNT_OF(cases));
}

Test(document, filters_see_the_key_and_any_field) {
    define("FILTER @__key=='k'&&(@a<@b||@other=='x') SCHEMA raw AS a NUMERIC b NUMERIC");
    static const char *const hashes[][2] = {
        {"raw 9 b 10", "valid a=9 b=10"},
        {"raw 10 b 9", "foreign"},
        {"b 9", "foreign"},
        {"other x", "valid"},
        {"raw bad b 1", "foreign"},
        {"raw bad other x", "invalid !a"},
    };
    check_keys("HSET k", hashes, COUNT_OF(hashes));
    RUN("HSET k2 other x");
    cr_expect_str_eq(read_key("k2"), "foreign");
    define("ON JSON FILTER @t=='x'||@ok||exists(@list) SCHEMA $.a[*] AS t TAG");
    static const char *const documents[][2] = {
        {"'{\"a\":[\"x\",\"y\"]}'", "valid t=x t=y"},
        {"'{\"a\":[\"y\",\"x\"]}'", "foreign"},
        {"'{\"ok\":true}'", "valid"},
        {"'{\"ok\":false,\"list\":null}'", "foreign"},
        {"'{\"list\":[]}'", "valid"},
        {"1", "foreign"},
    };
    check_keys("JSON.SET k $", documents, COUNT_OF(documents));
}

Test(document, language_and_score_fall_back_to_the_schema) {
    RUN("HSET own l French r 0.25");
    RUN("HSET unsuitable l klingon r -1");
    RUN("JSON.SET json $ '{\"l\":\"french\",\"r\":0.25}'");
    define("LANGUAGE german LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD r SCHEMA s TEXT");
    cr_expect_str_eq(read_key("unsuitable"), "valid");
    cr_expect(document.score == 0.5 && strcmp(language_name(document.language), "german") == 0);
    cr_expect_str_eq(read_key("own"), "valid");
    cr_expect(document.score == 0.25 && strcmp(language_name(document.language), "french") == 0);
    define("ON JSON LANGUAGE_FIELD $.l SCORE_FIELD $.r SCHEMA $.s TEXT");
    cr_expect_str_eq(read_key("json"), "valid");
    cr_expect(document.score == 0.25 && strcmp(language_name(document.language), "french") == 0);
}

Test(document, due_keys_and_fields_are_absent) {
    define("FILTER !exists(@hidden) SCHEMA t TAG INDEXMISSING n NUMERIC");
    RUN("HSET k hidden 1 t a n bad unread 1");
    RUN("HPEXPIRE k 5 FIELDS 1 unread");
    RUN("HPEXPIRE k 10 FIELDS 1 hidden");
    RUN("HPEXPIREAT k 1020 FIELDS 1 n");
    RUN("HPEXPIRE k 30 FIELDS 1 t");
    RUN("PEXPIRE k 40");
    static const struct {
        const char *result;
        int64_t span_ms, date_ms;
    } steps[] = {{"foreign", 1010, INT64_MAX},
                 {"invalid !n", 1030, 1020},
                 {"valid t=a", 1030, INT64_MAX},
                 {"valid !t", 1040, INT64_MAX},
                 {"foreign", INT64_MAX, INT64_MAX}};
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        RUN("%%now %zu", 1000 + 10 * i);
        cr_expect_str_eq(read_key("k"), steps[i].result);
        cr_expect(document.span_ms == steps[i].span_ms && document.date_ms == steps[i].date_ms,
                  "step %zu", i);
    }
}

Test(document, work_does_not_depend_on_the_layout) {
    fixture_set_checks(fixture, false);
    define("ON JSON FILTER strlen(@text)>0 SCHEMA $.text AS text TEXT $.list AS list TAG");
    RUN("JSON.SET grown $ '{\"text\":\"\",\"list\":[]}'");
    for (unsigned i = 0; i < 1000; i++) {
        RUN("JSON.STRAPPEND grown $.text '\"line\\n%06u\"'", i);
        RUN("JSON.ARRINSERT grown $.list %u '\"tag\\t%06u\"'", i / 2, i);
    }
    RUN("RESTORE whole 0 %s", fixture_run(fixture, "DUMP grown"));
    struct buffer first = {0};
    buffer_append_bytes(&first, bytes_of_text(read_key("grown")));
    uint64_t work = work_spent;
    cr_expect_eq(document.value_count, 1001);
    cr_expect(bytes_equal(buffer_bytes(&first), bytes_of_text(read_key("whole"))));
    cr_expect_eq(work_spent, work);
    buffer_clear(&first);

    cr_expect_eq(read_within("whole", work + 1), DOCUMENT_VALID);
    for (uint64_t less = work; less > 0; less = less * 2 / 3)
        cr_expect_eq(read_within("whole", less), DOCUMENT_EXHAUSTED);
    permitted_bytes = 20000;
    cr_expect_eq(read_within("whole", UINT64_MAX), DOCUMENT_EXHAUSTED);
    cr_expect_lt(document.value_space.size, permitted_bytes);
}

Test(document, a_path_with_exponential_work_makes_the_key_invalid) {
    define("ON JSON SCHEMA $..*..*..*..*..*..*..*..*..x AS x TAG");
    RUN("JSON.SET k $ %s1%s", "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[",
        "]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]");
    cr_expect_str_eq(read_key("k"), "invalid !x");
    cr_expect_lt(work_spent, 50000000);
    cr_expect_eq(read_within("k", 100000), DOCUMENT_EXHAUSTED);
}

/* --- the model -------------------------------------------------------------------------------- */

static uint64_t number_from_environment(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

Test(search_model, agrees_with_the_indexes_after_every_kind_of_change) {
    uint64_t first = number_from_environment("SEARCH_FIRST_SEED", 0);
    uint64_t count = number_from_environment("SEARCH_SEEDS", 16), with_results = 0;
    for (uint64_t seed = first; seed < first + count; seed++)
        with_results += search_model_run(seed);
    if (count >= 16) cr_expect_gt(with_results, 60 * count, "too few queries have results");
}
