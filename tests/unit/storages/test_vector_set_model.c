/* test_vector_set_model.c: two nodes apply the same random commands, and only one of them works on
 * its graphs. That may change nothing that is replicated, and only speed up its own queries. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/defragment.h"
#include "storages/generic/enabled_modules.h"
#include "storages/search/index/graphs.h"
#include "storages/vector_set/vector_set.h"
#include "tests/unit/fixtures/sized.h"
#include "tests/unit/fixtures/view_box.h"

enum { KEYS = 3, NAMES = 3000, DIMENSION = 48, WORDS_MAX = 20 };

static const char *const quantizations[QUANTIZATIONS] = {"NOQUANT", "Q8", "BIN"};

static struct command_registry *registry;
static struct storages *linking, *idle;
static struct random generator;
static uint64_t seed;
static struct buffer answer;
static uint64_t units; /* of the last command */

/* The word "@" stands for this vector. */
static float vector[DIMENSION];

static uint32_t below(uint32_t limit) {
    return (uint32_t)random_below(&generator, limit);
}

/* Equal numbers give equal vectors. All lie in a space of four dimensions, like real data in few.
 */
static void choose_vector(uint32_t number) {
    struct random weights, basis;
    random_init(&weights, number);
    random_init(&basis, 0);
    memset(vector, 0, sizeof(vector));
    for (int axis = 0; axis < 4; axis++) {
        float weight = (float)random_below(&weights, 2000) - 999.5F;
        for (int i = 0; i < DIMENSION; i++)
            vector[i] += weight * ((float)random_below(&basis, 200) - 99.5F);
    }
}

static void run_on(struct storages *storages, const char *line, bool is_node_local) {
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line; *at != '\0'; at += strspn(at, " ")) {
        size_t size = strcspn(at, " ");
        args[count++] = *at == '@' ? bytes_of(vector, sizeof(vector)) : bytes_of(at, size);
        at += size;
    }
    uint64_t before = work_done(storages);
    answer.size = 0;
    storages_run(&(struct command_call){.command = command_lookup(registry, args, count),
                                        .storages = storages,
                                        .args = args,
                                        .count = count,
                                        .is_node_local = is_node_local,
                                        .reply = &(struct reply){.out = &answer, .protocol = 2}});
    units = work_done(storages) - before;
    buffer_append_byte(&answer, '\0');
}

#define LINE(...) (snprintf(line, sizeof(line), __VA_ARGS__), line)
static char line[200];

/* Runs a command from the log on both nodes. */
static void apply(const char *command) {
    run_on(idle, command, false);
    struct buffer expected = answer;
    uint64_t expected_units = units;
    answer = (struct buffer){0};
    run_on(linking, command, false);
    cr_assert(bytes_equal(buffer_bytes(&answer), buffer_bytes(&expected)) &&
                  units == expected_units &&
                  storages_rolling_digest(linking) == storages_rolling_digest(idle),
              "seed %llu: the nodes differ after %s", (unsigned long long)seed, command);
    buffer_clear(&expected);
}

static struct storages *create_node(uint64_t hash_seed) {
    struct storages *storages = storages_create(hash_seed);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    return storages;
}

static void begin(uint64_t new_seed) {
    random_init(&generator, seed = new_seed);
    storages_register(registry = command_registry_create());
    linking = create_node(seed);
    idle = create_node(~seed);
}

static void check_nodes(void) {
    storages_check(linking);
    storages_check(idle);
    cr_assert_eq(storages_digest(linking), storages_digest(idle), "seed %llu",
                 (unsigned long long)seed);
}

static void finish_work(void) {
    for (int round = 0; graphs_work(linking, 1000000); round++)
        cr_assert_lt(round, 10000, "seed %llu: the work does not end", (unsigned long long)seed);
}

static void end(void) {
    check_nodes();
    storages_destroy(linking);
    storages_destroy(idle);
    command_registry_destroy(registry);
    buffer_clear(&answer);
}

/* --- random commands -------------------------------------------------------------------------- */

/* The attributes of each element: 0 if it is absent, and 1 if it has none. */
static uint16_t model[KEYS][NAMES];

static void change_element(uint32_t key, bool is_growing) {
    uint32_t name = below(300), choice = below(10);
    uint16_t *element = &model[key][name], attributes = (uint16_t)(2 + below(999));
    bool expected = *element != 0;
    if (choice == 0) {
        apply(LINE("VSETATTR %u %u %u", key, name, attributes));
        if (*element != 0) *element = attributes;
    } else if (choice < (is_growing ? 2 : 9)) {
        apply(LINE("VREM %u %u", key, name));
        *element = 0;
    } else {
        choose_vector(below(3) == 0 ? below(4) : below(100000));
        if (below(50) == 0) memset(vector, 0, sizeof(vector));
        apply(LINE("VADD %u FP32 @ %u %s M 4 EF %u", key, name, quantizations[seed % QUANTIZATIONS],
                   1 + below(20)));
        expected = !expected;
        if (*element == 0) *element = 1;
    }
    cr_assert_eq(answer.data[1], '0' + expected, "seed %llu: %s", (unsigned long long)seed, line);
}

static void change_key(uint32_t key) {
    uint32_t other = (key + 1) % KEYS, choice = below(10);
    if (choice < 7) {
        apply(choice < 4 ? LINE("COPY %u %u REPLACE", key, other)
                         : LINE("RENAME %u %u", key, other));
        if (answer.data[0] != '-' && answer.data[1] != '0')
            memcpy(model[other], model[key], sizeof(model[key]));
    } else {
        apply(choice < 9 ? LINE("DEL %u", key) : "FLUSHALL");
    }
    if (choice >= 4) memset(model[key], 0, sizeof(model[key]));
    if (choice == 9) memset(model, 0, sizeof(model));
}

static void read_element(uint32_t key) {
    uint32_t name = below(300);
    apply(LINE("VGETATTR %u %u", key, name));
    cr_assert_eq(strtol(strchr(answer.data, '\n') + 1, NULL, 10),
                 model[key][name] > 1 ? model[key][name] : 0);
    apply(LINE("VEMB %u %u RAW", key, name));
    apply(LINE("VSIM %u ELE %u WITHSCORES", key, name));
    apply(LINE("VRANDMEMBER %u 3", key));
    apply(LINE("VINFO %u", key));
    if (below(20) == 0) run_on(linking, LINE("VLINKS %u %u WITHSCORES", key, name), true);
}

static void run_randomly(void) {
    struct view_box *view = NULL;
    struct defragment_pass pass = {0};
    memset(model, 0, sizeof(model));
    for (uint32_t step = 0; step < 6000; step++) {
        if (view == NULL && below(200) == 0) view = view_box_begin(linking, false, 0);
        change_element(below(KEYS), step % 3000 < 1500);
        if (below(300) == 0) change_key(below(KEYS));
        if (below(30) == 0) read_element(below(KEYS));
        if (below(4) == 0) (void)graphs_work(linking, 1ull << below(18));
        if (below(10) == 0) (void)defragment_keys(linking, &pass, 1 + below(50));
        if (below(10) == 0) (void)storages_free_some(linking, 1 + below(50));
        if (below(200) == 0) check_nodes();
        if (view == NULL || !view_box_step(view, 1 + below(200))) continue;
        view_box_destroy(view);
        view = NULL;
    }
    if (view != NULL) view_box_destroy(view);
    if (seed % 2 == 0) finish_work();
}

Test(vector_set_model, linking_changes_nothing_replicated) {
    for (uint64_t i = 0; i < sized(QUANTIZATIONS, 100); i++) {
        begin(i);
        run_randomly();
        end();
    }
}

/* --- node-local queries ----------------------------------------------------------------------- */

struct result {
    uint32_t name;
    double score;
};

static uint32_t query(const char *options, bool is_node_local, struct result results[10]) {
    run_on(linking, LINE("VSIM 0 FP32 @ WITHSCORES EF 40 %s", options), is_node_local);
    cr_assert_eq(answer.data[0], '*', "%s", answer.data);
    uint32_t count = 0;
    int size = 0;
    // NOLINTNEXTLINE(cert-err34-c): the reply has only small numbers
    for (const char *at = strchr(answer.data, '\n');
         count < 10 &&
         sscanf(at, " $%*u %u $%*u %lf%n", &results[count].name, &results[count].score, &size) == 2;
         at += size)
        count++;
    return count;
}

/* A fifth of the elements share three vectors. */
static uint32_t vector_of(uint32_t name) {
    return name % 5 == 0 ? name % 3 : name;
}

static void add_element(uint32_t name) {
    choose_vector(vector_of(name));
    apply(LINE("VADD 0 FP32 @ %u %s M 8 EF 40 SETATTR {\"n\":%u}", name,
               quantizations[seed % QUANTIZATIONS], name));
    model[0][name] = 1;
}

/* A result is good if its score is at least that of the exact result in its place. Returns the work
 * as a fraction of that of the scans. */
static double expect_recall(const char *options) {
    uint64_t good = 0, all = 0, graph_units = 0, scan_units = 0;
    for (int round = 0; round < 40; round++) {
        struct result exact[10], found[10];
        choose_vector(vector_of(below(NAMES)));
        uint32_t wanted = query(options, false, exact);
        scan_units += units;
        uint32_t count = query(options, true, found);
        graph_units += units;
        cr_assert_leq(count, wanted);
        all += wanted;
        for (uint32_t i = 0; i < count; i++) {
            cr_assert(model[0][found[i].name] != 0, "%u was removed", found[i].name);
            cr_assert(strstr(options, "FILTER") == NULL || found[i].name % 7 == 1);
            good += found[i].score >= exact[i].score;
        }
    }
    cr_expect(all > 0 && good >= all * 9 / 10, "%s %s: %llu of %llu",
              quantizations[seed % QUANTIZATIONS], options, (unsigned long long)good,
              (unsigned long long)all);
    return (double)graph_units / (double)scan_units;
}

static void expect_recalls(void) {
    (void)expect_recall("");
    (void)expect_recall("FILTER .n%7==1");
    (void)expect_recall("EPSILON 0.01");
}

static void remove_elements(uint32_t first, uint32_t step) {
    for (uint32_t name = first; name < NAMES; name += step) {
        apply(LINE("VREM 0 %u", name));
        model[0][name] = 0;
    }
}

static void check_queries(enum quantization quantization) {
    begin(quantization);
    for (uint32_t name = 0; name < NAMES; name++)
        add_element(name);
    finish_work();
    cr_expect_lt(expect_recall(""), 0.8, "the graph answers");
    expect_recalls();

    remove_elements(0, 4);
    expect_recalls();
    (void)graphs_work(linking, 100000);
    for (uint32_t name = 0; name < 400; name += 4) {
        struct result exact[10], found[10];
        add_element(name);
        cr_assert(query("COUNT 1", false, exact) == 1 && query("COUNT 1", true, found) == 1);
        cr_expect_geq(found[0].score, exact[0].score - 0.005, "%u is found at once", name);
    }
    finish_work();
    expect_recalls();
    end();
}

Test(vector_set_model, queries_find_floats) {
    check_queries(QUANTIZATION_NONE);
}

Test(vector_set_model, queries_find_bytes) {
    check_queries(QUANTIZATION_Q8);
}

Test(vector_set_model, queries_find_bits) {
    check_queries(QUANTIZATION_BINARY);
}

/* So the budget of a script limits it. */
Test(vector_set_model, the_linking_of_vlinks_counts_as_work) {
    begin(0);
    for (uint32_t name = 0; name < 100; name++)
        add_element(name);
    run_on(linking, "VLINKS 0 1", true);
    cr_expect(answer.data[0] == '*' && units > 100000, "%llu units", (unsigned long long)units);
    run_on(linking, "VLINKS 0 1", true);
    cr_expect(answer.data[0] == '*' && units < 1000, "%llu units", (unsigned long long)units);
    end();
}

/* --- memory ----------------------------------------------------------------------------------- */

static void expect_memory(double least, double most) {
    const void *set = item_value(keyspace_physical(linking, 0, BYTES("0")));
    double ratio =
        (double)vector_set_class.memory(set) / (double)vector_set_class.logical_size(set);
    cr_expect(ratio >= least && ratio <= most, "%.2f times the logical size", ratio);
}

Test(vector_set_model, memory_follows_the_logical_size) {
    enum { COUNT = 10000 };
    begin(0);
    for (uint32_t count = 1, checked = 1; count <= COUNT; count++) {
        choose_vector(count);
        apply(LINE("VADD 0 FP32 @ %u NOQUANT M 4 EF 8", count));
        if (count < checked) continue;
        finish_work();
        expect_memory(0.5, 1.2);
        checked *= 10;
    }
    for (uint32_t name = 1; name <= COUNT; name++)
        if (name % 10 != 0) apply(LINE("VREM 0 %u", name));
    expect_memory(3, 10);
    finish_work();
    expect_memory(0.5, 1.2);
    end();
}

static size_t memory_of_set(void) {
    return vector_set_class.memory(item_value(keyspace_physical(linking, 0, BYTES("0"))));
}

/* Every vector that stays is among removed ones. */
Test(vector_set_model, removals_free_memory) {
    static const struct {
        uint32_t count, kept_one_in, percent_max;
        bool is_linked;
    } cases[] = {
        {200, 20, 9, true}, {200, 20, 13, false}, {1000, 2, 63, true}, {1000, 2, 63, false}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(0);
        for (uint32_t name = 1; name <= cases[i].count; name++) {
            choose_vector(name);
            apply(LINE("VADD 0 FP32 @ %u NOQUANT EF 16", name));
        }
        if (cases[i].is_linked) finish_work();
        size_t before = memory_of_set();
        for (uint32_t name = 1; name <= cases[i].count; name++)
            if (name % cases[i].kept_one_in != 0) apply(LINE("VREM 0 %u", name));
        if (cases[i].is_linked) finish_work();
        cr_expect_leq(100 * memory_of_set() / before, cases[i].percent_max, "case %zu: %zu of %zu",
                      i, memory_of_set(), before);
        end();
    }
}

Test(vector_set_model, the_estimate_of_a_reply_covers_it_and_ignores_the_other_elements) {
    static char attributes[70000];
    memset(attributes, 'x', sizeof(attributes));
    begin(0);
    for (uint32_t name = 0; name < 1000; name++)
        add_element(name);
    struct bytes change[] = {BYTES("VSETATTR"), BYTES("0"), BYTES("1"), BYTES("")};
    struct bytes args[] = {BYTES("VSIM"),  BYTES("0"), BYTES("ELE"),        BYTES("1"),
                           BYTES("COUNT"), BYTES("1"), BYTES("WITHATTRIBS")};
    static const uint32_t sizes[] = {63, 64, 4095, 4096, sizeof(attributes), 0};
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        change[3] = bytes_of(attributes, sizes[i]);
        struct command_call call = {.command = command_lookup(registry, change, COUNT_OF(change)),
                                    .storages = linking,
                                    .args = change,
                                    .count = COUNT_OF(change),
                                    .reply = &(struct reply){.protocol = 2}};
        storages_run(&call);
        call.storages = idle;
        storages_run(&call);
        call.command = command_lookup(registry, args, COUNT_OF(args));
        call.args = args;
        call.count = COUNT_OF(args);
        cr_expect_geq(delivery_estimate_read(&call), 10 * sizes[i], "%u bytes", sizes[i]);
        cr_expect_leq(delivery_estimate_read(&call), 40 * sizes[i] + 3000, "%u bytes", sizes[i]);
        call.count--;
        cr_expect_leq(delivery_estimate_read(&call), 3000, "without the attributes");
    }
    end();
}
