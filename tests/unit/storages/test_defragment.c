/* test_defragment.c: large values of every type move in short steps. Every block moves here,
 * because the server's allocator is not linked. The fixture moves small values in all tests. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/generic/defragment.h"
#include "tests/unit/fixtures/storages_fixture.h"
#include "tests/unit/fixtures/view_box.h"

static struct fixture *fixture;
static char padding[3500]; /* more than a page of JSON */

static void begin(void) {
    memset(padding, 'x', sizeof(padding) - 1);
    fixture = fixture_create();
    (void)fixture_format(fixture, "%%level %d", LEVEL_NEWEST);
    (void)fixture_run(fixture, "raft set list-max-listpack-size 2");
    (void)fixture_run(fixture, "raft set stream-node-max-entries 2");
}

static void end(void) {
    fixture_destroy(fixture);
}

/* In a line, # stands for the number, and @ for the padding. */
static const char *run(const char *line, uint64_t number) {
    struct buffer text = {0};
    for (const char *at = line; *at != '\0'; at++) {
        if (*at == '#')
            buffer_append_format(&text, "%llu", (unsigned long long)number);
        else
            buffer_append_bytes(&text, *at == '@' ? bytes_of_text(padding) : bytes_of(at, 1));
    }
    const char *answer = fixture_format(fixture, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
    return answer;
}

static const struct shape {
    const char *create[3], *add[2], *changes[5];
    uint32_t count;      /* of additions */
    uint32_t blocks_min; /* that those allocate */
} shapes[] = {
    {{0}, {"set k# @@ ex 9#"}, {"del k#", "append k# @", "renamenx k# k1#"}, 100, 200},
    {{0},
     {"hsetex k ex 9# fields 1 f# v"},
     {"hdel k f#", "hset k f# @", "hpersist k fields 1 f#"},
     1200,
     1230},
    {{0}, {"sadd k m#"}, {"srem k m#", "spop k 3"}, 600, 600},
    {{0}, {"sadd k m#", "sadd k #@"}, {"srem k m#", "srem k #@", "spop k 3"}, 80, 160},
    {{0}, {"zadd k # m#"}, {"zrem k m#", "zincrby k 500 m#", "zpopmax k 20"}, 2500, 2540},
    {{0},
     {"rpush k #"},
     {"lrem k 0 #", "linsert k before # @", "rpop k 5", "lpop k 5", "lset k # @"},
     600,
     300},
    {{"xgroup create k a 0 mkstream", "xgroup create k b 0"},
     {"xadd k #-1 f v", "xreadgroup group a c# streams k >"},
     {"xdel k #-1", "xack k a #-1", "xclaim k a c 0 #-1", "xgroup delconsumer k a c#",
      "xreadgroup group b c count 50 streams k >"},
     300,
     750},
    {{"json.set k $ '{\"a\":{\"b\":[]}}'"},
     {"json.arrappend k $.a.b '{\"c\":[\"@\",#]}'", "json.set k $.f# '\"@\"'"},
     {"json.del k $.f#", "json.arrpop k $.a.b #", "json.set k $.a.b[#].c #",
      "json.strappend k $.f# '\"@\"'"},
     70,
     1000},
    {{"bf.reserve k 0.1 1 expansion 1"}, {"bf.add k #"}, {"bf.add k x#"}, 200, 200},
    {{"cf.reserve k 2 bucketsize 1 expansion 1"}, {"cf.add k #"}, {"cf.del k #"}, 20, 10},
    {{"topk.reserve k 200 64 2 1"}, {"topk.add k #"}, {"topk.incrby k x# 5"}, 200, 150},
    {{"tdigest.create k compression 10"}, {"tdigest.add k #"}, {"tdigest.add k -#"}, 100, 2},
    {{"ts.create k chunk_size 48 labels a b"}, {"ts.add k # 0.#"}, {"ts.del k # #"}, 300, 30},
};

static void fill(const struct shape *shape) {
    (void)fixture_run(fixture, "flushall");
    for (size_t i = 0; i < COUNT_OF(shape->create) && shape->create[i] != NULL; i++)
        cr_assert_str_eq(run(shape->create[i], 0), "+OK", "%s", shape->create[i]);
    for (uint32_t number = 1; number <= shape->count; number++)
        for (size_t i = 0; i < COUNT_OF(shape->add) && shape->add[i] != NULL; i++)
            cr_assert_neq(run(shape->add[i], number)[0], '-', "%s", shape->add[i]);
}

Test(defragment, a_pass_moves_all_blocks_in_short_steps, .init = begin, .fini = end) {
    enum { BUDGET = 64, BLOCKS_PER_STEP_MAX = 6 * BUDGET };
    struct storages *storages = fixture_storages(fixture);
    fixture_set_checks(fixture, false);
    for (size_t i = 0; i < COUNT_OF(shapes); i++) {
        fill(&shapes[i]);
        uint64_t digest = storages_digest(storages);
        struct defragment_pass pass = {0};
        for (bool has_more = true; has_more;) {
            uint64_t before = pass.step.blocks.hits;
            has_more = defragment_keys(storages, &pass, BUDGET);
            cr_assert_leq(pass.step.blocks.hits - before, BLOCKS_PER_STEP_MAX, "shape %zu", i);
        }
        cr_expect_geq(pass.step.blocks.hits, shapes[i].blocks_min, "shape %zu", i);
        cr_expect_eq(pass.keys.hits, storages_db_size(storages, 0), "shape %zu", i);
        cr_expect_eq(storages_digest(storages), digest, "shape %zu", i);
        storages_check(storages);
    }
}

static void change(const struct shape *shape, struct random *random) {
    const char *line = shape->changes[random_below(random, COUNT_OF(shape->changes))];
    (void)run(line != NULL ? line : shape->add[0], 1 + random_below(random, shape->count));
}

/* The pass also continues from one shape into the next, with the cursor of another type. */
Test(defragment, values_may_change_between_steps_and_under_a_view, .init = begin, .fini = end) {
    struct storages *storages = fixture_storages(fixture);
    struct defragment_pass pass = {0};
    struct random random;
    random_init(&random, 1);
    fixture_set_checks(fixture, false);
    for (size_t i = 0; i < COUNT_OF(shapes); i++) {
        fill(&shapes[i]);
        struct view_box *view = NULL;
        for (int round = 0; round < 400 || view != NULL; round++) {
            if (view == NULL && round % 100 == 50) view = view_box_begin(storages, false, 0);
            change(&shapes[i], &random);
            (void)defragment_keys(storages, &pass, 1u << random_below(&random, 7));
            if (round % 20 == 0) storages_check(storages);
            if (view == NULL || !view_box_step(view, shapes[i].count < 200 ? 8000 : 300)) continue;
            view_box_destroy(view);
            view = NULL;
        }
    }
}

Test(defragment, a_pass_ends_although_the_value_grows, .init = begin, .fini = end) {
    static const char *const lines[] = {"lpush k # # # #",    "rpush k # # # #",
                                        "sadd k a# b# c# d#", "zadd k -# a# -# b# # c# # d#",
                                        "xadd k #-1 f @",     "mset a# v b# v c# v d# v"};
    fixture_set_checks(fixture, false);
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        (void)fixture_run(fixture, "flushall");
        uint64_t number = 1;
        while (number < 200)
            (void)run(lines[i], number++);
        struct defragment_pass pass = {0};
        while (defragment_keys(fixture_storages(fixture), &pass, 1) && number < 2000)
            (void)run(lines[i], number++);
        cr_expect_lt(number, 2000, "%s", lines[i]);
    }
}
