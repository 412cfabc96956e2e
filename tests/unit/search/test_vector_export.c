/* Vector sets in Redis's form. A parser of this test's own checks what Redis relies on. */
#include <criterion/criterion.h>
#include <math.h>

#include "base/memory.h"
#include "base/random.h"
#include "base/table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/vector_set/similarity.h"
#include "storages/vector_set/vector_export.h"

enum { LEVELS_MAX = 16, IDS_MAX = 4000, DIMENSION_MAX = 400 };

struct node {
    uint32_t levels; /* 0: no element has this id */
    const struct vector_element *element;
    struct buffer lists[LEVELS_MAX]; /* of uint32_t */
    uint64_t farthest[LEVELS_MAX];
    bool is_reached;
};

static struct node nodes[IDS_MAX];
static struct rdb_input input;
static struct random generator;
static uint32_t longest_list;

/* The messages of Criterion's assertions are too slow for each link. */
#define REQUIRE(condition) ((condition) ? (void)0 : fail(#condition))
static void fail(const char *condition) {
    cr_assert_fail("%s", condition);
}

static uint64_t integer(void) {
    uint64_t value = 0;
    REQUIRE(rdb_module_read_integer(&input, &value) == RDB_GO_ON);
    return value;
}

static struct bytes string(void) {
    struct bytes value;
    REQUIRE(rdb_module_read_string(&input, &value) == RDB_GO_ON);
    return value;
}

static void parse_element(const struct vector_set *set, bool has_attributes) {
    const struct vector_element *element = table_get(set->table, string());
    REQUIRE(element != NULL);
    if (has_attributes) REQUIRE(bytes_equal(string(), element_attributes(element)));
    REQUIRE(bytes_equal(string(), element_vector(set, element).bytes));
    uint64_t left = integer() - 3, id = integer(), level = integer() - (1 << 24);
    REQUIRE(id > 0 && id < IDS_MAX && nodes[id].levels == 0 && level < LEVELS_MAX);
    struct node *node = &nodes[id];
    *node = (struct node){(uint32_t)level + 1, element};
    for (level = 0; level < node->levels; level++) {
        uint64_t count = integer(), max = integer();
        REQUIRE(count <= max && max <= 16384 && max >= (level == 0 ? 2 : 1) * (uint64_t)set->links);
        if (count > longest_list) longest_list = (uint32_t)count;
        for (uint64_t i = 0; i < count; i++)
            buffer_append_u32(&node->lists[level], (uint32_t)integer());
        node->farthest[level] = integer();
        left -= 3 + count;
    }
    REQUIRE(left == 0 && integer() == load_u64(&element->scales));
}

static uint32_t occurrences(const struct buffer *list, uint32_t id) {
    uint32_t count = 0;
    for (size_t at = 0; at < list->size; at += 4)
        count += load_u32(list->data + at) == id;
    return count;
}

static void check_list(const struct vector_set *set, uint32_t id, uint32_t level) {
    const struct node *node = &nodes[id];
    struct yardstick yardstick = yardstick_create(set, element_vector(set, node->element), NULL);
    uint32_t index = (uint32_t)node->farthest[level], count = (uint32_t)node->lists[level].size / 4;
    float farthest;
    memcpy(&farthest, &(uint32_t){(uint32_t)(node->farthest[level] >> 32)}, sizeof(farthest));
    REQUIRE(index < count || node->farthest[level] == 0);
    for (size_t i = 0; i < count; i++) {
        uint32_t other = load_u32(node->lists[level].data + 4 * i);
        REQUIRE(other != id && other < IDS_MAX && nodes[other].levels > level);
        REQUIRE(occurrences(&nodes[other].lists[level], id) == 1);
        float distance = yardstick_distance(&yardstick, nodes[other].element);
        REQUIRE(i == index ? distance == farthest : distance <= farthest);
    }
    yardstick_clear(&yardstick);
}

static uint32_t count_reachable(uint32_t first) {
    static uint32_t queue[IDS_MAX];
    uint32_t count = 1;
    nodes[queue[0] = first].is_reached = true;
    for (uint32_t next = 0; next < count; next++) {
        const struct buffer *list = &nodes[queue[next]].lists[0];
        for (size_t at = 0; at < list->size; at += 4) {
            uint32_t id = load_u32(list->data + at);
            if (!nodes[id].is_reached) queue[count++] = id;
            nodes[id].is_reached = true;
        }
    }
    return count;
}

static void parse(const struct vector_set *set, struct bytes value) {
    struct vector_format format = set->format;
    struct rdb_module_id id;
    input = (struct rdb_input){.at = value.data + 1, .end = value.data + value.size};
    REQUIRE(rdb_module_read_id(&input, &id) == RDB_GO_ON && strcmp(id.name, "vectorset") == 0);
    REQUIRE(integer() == format.dimension && integer() == table_size(set->table));
    REQUIRE(integer() == format.quantization + 256 * set->links);
    uint64_t flags = integer();
    REQUIRE(flags == (format.input_dimension > 0) + 2U * (set->with_attributes > 0));
    if (flags & 1) {
        REQUIRE(integer() == format.input_dimension);
        REQUIRE(string().size == (size_t)4 * format.dimension * format.input_dimension);
    }
    for (uint32_t i = 0; i < table_size(set->table); i++)
        parse_element(set, flags & 2);
    REQUIRE(rdb_module_read_end(&input) == RDB_DONE && input.at == input.end);
    rdb_input_clear(&input);
}

static void link_all(struct vector_set *set) {
    while (!vector_export_link_some(&(struct vector_export){set}))
        continue;
}

/* Leaves the parsed links in `nodes`. */
static void check_export(struct vector_set *set) {
    for (uint32_t id = 0; id < IDS_MAX; nodes[id++].levels = 0)
        for (uint32_t level = 0; level < nodes[id].levels; level++)
            buffer_clear(&nodes[id].lists[level]);
    link_all(set);
    struct buffer value = {0};
    struct vector_export export = {set};
    struct rdb_output *output = rdb_output_create_payload(&value);
    rdb_put_byte(output, RDB_MODULE_2);
    while (!vector_export_put_some(&export, output))
        continue;
    rdb_output_destroy(output);
    vector_export_clear(&export);

    parse(set, buffer_bytes(&value));
    uint32_t any = 0;
    for (uint32_t id = 0; id < IDS_MAX; id++)
        for (uint32_t level = 0; level < nodes[id].levels; level++)
            check_list(set, any = id, level);
    cr_assert_eq(count_reachable(any), table_size(set->table));

    struct storages *storages = storages_create(1);
    struct item *item = rdb_read_value(storages, BYTES("k"), buffer_bytes(&value));
    cr_assert_not_null(item);
    cr_assert_eq(vector_set_class.digest(item_value(item)), vector_set_class.digest(set));
    keyspace_release(storages, item);
    storages_destroy(storages);
    buffer_clear(&value);
}

static struct bytes name_of(uint32_t number) {
    static char text[NUMBER_TEXT_MAX];
    return bytes_of(text, number_print_u64(text, number));
}

static void add(struct vector_set *set, uint32_t number, float *values) {
    struct buffer bytes = {0};
    struct stored_vector vector;
    REQUIRE(format_quantize(set->format, values, &bytes, &vector));
    REQUIRE(vector_set_put(set, name_of(number), vector, NULL));
    buffer_clear(&bytes);
}

static void add_random(struct vector_set *set, uint32_t first, uint32_t count) {
    float values[DIMENSION_MAX];
    for (uint32_t number = first; number < first + count; number++) {
        for (uint32_t i = 0; i < set->format.dimension; i++)
            values[i] = (float)random_below(&generator, 2001) - 1000;
        add(set, number, values);
    }
}

static const struct node *node_of(const struct vector_set *set, uint32_t number) {
    return &nodes[((const struct vector_element *)table_get(set->table, name_of(number)))->slot +
                  1];
}

static void begin(void) {
    random_init(&generator, 1);
}

TestSuite(vector_export, .init = begin);

Test(vector_export, formats_and_removals) {
    static const struct {
        struct vector_format format;
        uint32_t links, count;
    } cases[] = {
        {{QUANTIZATION_NONE, 1}, 16, 1},       {{QUANTIZATION_NONE, 8}, 4, 400},
        {{QUANTIZATION_Q8, 16}, 16, 300},      {{QUANTIZATION_BINARY, 6}, 4, 400},
        {{QUANTIZATION_BINARY, 70}, 8, 200},   {{QUANTIZATION_Q8, 3, 5}, 4096, 150},
        {{QUANTIZATION_Q8, 300, 1000}, 16, 2},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct vector_set *set = vector_set_create(cases[i].format, cases[i].links, i);
        add_random(set, 0, cases[i].count);
        check_export(set);
        cr_assert(vector_set_put_attributes(set, name_of(0), BYTES("{}")));
        for (uint32_t number = 1; number < cases[i].count / 10; number++) {
            cr_assert(vector_set_remove(set, name_of(number)));
            if (number % 8 == 2) check_export(set);
        }
        vector_set_class.destroy(set);
    }
}

Test(vector_export, a_copy_takes_the_place_of_a_removed_node) {
    struct vector_set *set = vector_set_create((struct vector_format){QUANTIZATION_Q8, 4}, 4, 1);
    add_random(set, 1, 300);
    add(set, 0, (float[]){1, 2, 3, 4});
    link_all(set);
    for (uint32_t number = 1000; number < 4000; number++)
        add(set, number, (float[]){1, 2, 3, 4});
    check_export(set);
    size_t links = node_of(set, 0)->lists[0].size / 4;
    cr_assert_gt(links, 3);
    cr_assert(vector_set_remove(set, name_of(0)));
    check_export(set);
    cr_assert_eq(vector_graph_report(set->graph.graph).removed, 1);
    size_t heirs = 0;
    for (uint32_t number = 1000; number < 4000; number++)
        heirs += node_of(set, number)->lists[0].size / 4 == links;
    cr_expect_eq(heirs, 1);
    vector_set_class.destroy(set);
}

Test(vector_export, zero_and_nan_are_connected) {
    for (unsigned quantization = 0; quantization < QUANTIZATIONS; quantization++) {
        struct vector_set *set = vector_set_create((struct vector_format){quantization, 2}, 4, 1);
        struct stored_vector nan = {bytes_of((float[]){NAN, 1}, 8), {1, 0}};
        for (uint32_t number = 0; number < 60; number += 20) {
            add(set, number, (float[]){0, 0});
            add(set, number + 1, (float[]){0, 0});
            if (quantization == QUANTIZATION_NONE)
                cr_assert(vector_set_put(set, name_of(number + 2), nan, NULL));
            check_export(set);
            add_random(set, number + 3, 17);
        }
        vector_set_class.destroy(set);
    }
}

/* The first vector is the nearest to all others, which are equally far from each other. */
Test(vector_export, a_hub_is_capped) {
    struct vector_format format = {QUANTIZATION_Q8, DIMENSION_MAX};
    struct vector_set *set = vector_set_create(format, 4, 1);
    for (uint32_t number = 0; number < DIMENSION_MAX; number++) {
        float values[DIMENSION_MAX] = {1};
        values[number] = 1;
        add(set, number, values);
    }
    check_export(set);
    cr_expect_gt(longest_list, MUTUAL_EXTRA_LINKS_MAX);
    cr_expect_leq(longest_list, 8 + MUTUAL_EXTRA_LINKS_MAX);
    vector_set_class.destroy(set);
}
