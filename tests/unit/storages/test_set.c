/* Sets: their forms beside a plain model, and the commands' answers, taken from Redis 7.0.15. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/set/set.h"
#include "tests/unit/fixtures/storages_fixture.h"

/* --- the module ------------------------------------------------------------------------------ */

enum { MEMBERS_MAX = 200 };

struct model {
    int64_t members[MEMBERS_MAX];
    uint32_t count;
    bool sorted; /* while the set is a list of integers */
};

static uint32_t model_find(const struct model *model, int64_t member) {
    uint32_t at = 0;
    while (at < model->count && model->members[at] != member)
        at++;
    return at;
}

static void model_add(struct model *model, int64_t member) {
    uint32_t at = model->count++;
    for (; model->sorted && at > 0 && model->members[at - 1] > member; at--)
        model->members[at] = model->members[at - 1];
    model->members[at] = member;
}

static void model_remove(struct model *model, uint32_t at) {
    model->count--;
    if (model->sorted) {
        memmove(&model->members[at], &model->members[at + 1],
                (model->count - at) * sizeof(model->members[0]));
    } else {
        model->members[at] = model->members[model->count];
    }
}

static struct bytes text_of(int64_t number, char text[NUMBER_TEXT_MAX]) {
    return bytes_of(text, number_print_i64(text, number));
}

static void expect_same(const struct set *set, const struct model *model) {
    set_check(set);
    cr_assert_eq(set_size(set), model->count);
    cr_assert_eq(set_is_integers(set), model->sorted);
    for (uint32_t i = 0; i < model->count; i++) {
        char expected[NUMBER_TEXT_MAX], scratch[NUMBER_TEXT_MAX];
        struct bytes member;
        cr_assert(set_at(set, i, &member, scratch));
        cr_assert(bytes_equal(member, text_of(model->members[i], expected)));
    }
}

/* 200 numbers, of all widths. */
static int64_t random_member(struct random *random) {
    int64_t number = (int64_t)random_below(random, MEMBERS_MAX) - MEMBERS_MAX / 2;
    return number * (int64_t)((uint64_t)1 << (number & 3) * 15);
}

static void random_step(struct set *set, struct model *model, struct random *random,
                        const struct set_limits *limits) {
    char text[NUMBER_TEXT_MAX];
    int64_t number = random_member(random);
    struct bytes member = text_of(number, text);
    uint32_t at = model_find(model, number);
    bool present = at < model->count;
    cr_assert_eq(set_has(set, member), present);
    if (random_below(random, 3) > 0) {
        cr_assert_eq(set_add(set, member, limits), !present);
        if (!present) model_add(model, number);
        if (model->count > limits->integers_max) model->sorted = false;
    } else {
        cr_assert_eq(set_remove(set, member, false), present);
        if (present) model_remove(model, at);
    }
}

Test(set, agrees_with_a_model_in_all_forms) {
    static const struct set_limits limits[] = {
        {512, 128, 64, 1}, {60, 0, 64, 2}, {0, 0, 64, 3}, {60, 200, 64, 4}, {0, 50, 64, 5}};
    for (uint64_t seed = 0; seed < 10; seed++) {
        struct random random;
        random_init(&random, seed);
        struct set *set = set_create();
        struct model *model = memory_allocate_zeroed(sizeof(*model));
        model->sorted = true;
        for (int step = 0; step < 600; step++) {
            random_step(set, model, &random, &limits[seed % COUNT_OF(limits)]);
            if (step % 16 == 0) expect_same(set, model);
        }
        expect_same(set, model);
        struct set *copy = set_copy(set);
        expect_same(copy, model);
        cr_expect_eq(set_class.digest(copy), set_class.digest(set));
        cr_expect_gt(set_class.memory(set), 0);
        bool is_table = set_class.elements(copy) != NULL;
        cr_expect_eq(is_table,
                     !model->sorted && limits[seed % COUNT_OF(limits)].packed_members_max < 200);
        uint64_t budget = 7, pieces = 1;
        for (; !set_class.destroy_some(copy, &budget); pieces++)
            budget = 7;
        cr_expect_eq(pieces > 1, is_table && model->count > 7);
        set_destroy(set);
        memory_release(model);
    }
}

Test(set, a_word_turns_integers_into_a_table_in_their_order) {
    struct set *set = set_create();
    static const char *const members[] = {"30", "-1", "7", "word", "5"};
    for (size_t i = 0; i < COUNT_OF(members); i++)
        cr_expect(set_add(set, bytes_of_text(members[i]), &(struct set_limits){512, 128, 64, 5}));
    static const char *const expected[] = {"-1", "7", "30", "word", "5"};
    for (uint32_t i = 0; i < COUNT_OF(expected); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        cr_assert(set_at(set, i, &member, scratch));
        cr_expect(bytes_equal(member, bytes_of_text(expected[i])), "position %u", i);
    }
    cr_expect_not(set_is_integers(set));
    set_check(set);
    set_destroy(set);
}

Test(set, stays_packed_up_to_its_limits) {
    static const struct {
        int64_t members_max, size_max;
        int size, packed; /* of each member; how many of them are packed */
    } cases[] = {
        {128, 64, 64, 128},
        {128, 64, 65, 0},
        {0, 64, 4, 0},
        {INT64_MAX, INT64_MAX, 4, 512},
        {INT64_MAX, INT64_MAX, 255, 64},
        {INT64_MAX, INT64_MAX, 256, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct set_limits limits = {512, cases[i].members_max, cases[i].size_max, i};
        struct set *set = set_create();
        for (int n = 0; n <= cases[i].packed; n++) {
            char member[300];
            snprintf(member, sizeof(member), "m%0*d", cases[i].size - 1, n);
            cr_assert(set_add(set, bytes_of_text(member), &limits));
            cr_assert_not(set_add(set, bytes_of_text(member), &limits));
            if (cases[i].members_max == 128)
                cr_assert_eq(set_class.surplus(set) > 0, n < cases[i].packed);
            cr_assert_eq(set_class.elements(set) == NULL, n < cases[i].packed, "case %zu: %d", i,
                         n);
        }
        set_check(set);
        set_destroy(set);
    }
}

/* A full node does not refuse SREM, also in a transaction. */
Test(set, holes_leave_a_set_packed) {
    struct set *set = set_create();
    struct set_limits limits = {512, 2, 64, 0};
    cr_assert(set_add(set, BYTES("a"), &limits) && set_add(set, BYTES("b"), &limits));
    cr_assert(set_remove(set, BYTES("a"), true) && set_add(set, BYTES("c"), &limits));
    cr_expect(set_has_holes(set));
    cr_expect_null(set_class.elements(set));
    set_destroy(set);
}

/* --- the commands ---------------------------------------------------------------------------- */

static const struct fixture_case command_cases[] = {
    /* adding, reading */
    {"sadd s 3 1 2", ":3"},
    {"sadd s 3 4 4", ":1"},
    {"smembers s", "[\"1\", \"2\", \"3\", \"4\"]"},
    {"scard s", ":4"},
    {"scard nokey", ":0"},
    {"sismember s 1", ":1"},
    {"sismember s 01", ":0"},
    {"sismember s 9", ":0"},
    {"sismember nokey 1", ":0"},
    {"smismember s 1 9 2", "[:1, :0, :1]"},
    {"smismember nokey 1 2", "[:0, :0]"},
    {"smembers nokey", "[]"},
    {"object encoding s", "\"intset\""},
    {"sadd s word", ":1"},
    {"object encoding s", "\"hashtable\""},
    {"sadd single x", ":1"},
    {"smembers single", "[\"x\"]"},
    {"type s", "+set"},

    /* integers of all widths keep their order */
    {"sadd i 70000 -70000 5 9223372036854775807 -9223372036854775808 -1 32767 32768 2147483648",
     ":9"},
    {"smembers i", "[\"-9223372036854775808\", \"-70000\", \"-1\", \"5\", \"32767\", \"32768\", "
                   "\"70000\", \"2147483648\", \"9223372036854775807\"]"},
    {"srem i 5 70000", ":2"},
    {"smembers i", "[\"-9223372036854775808\", \"-70000\", \"-1\", \"32767\", \"32768\", "
                   "\"2147483648\", \"9223372036854775807\"]"},
    {"sismember i 9223372036854775807", ":1"},
    {"sadd text 07 +1", ":2"},
    {"sismember text 7", ":0"},

    /* arity and types */
    {"sadd s", "-ERR wrong number of arguments for 'sadd' command"},
    {"smismember s", "-ERR wrong number of arguments for 'smismember' command"},
    {"set str x", "+OK"},
    {"sadd str a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"srem str a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"smembers str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"scard str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sismember str a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"smismember str a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"spop str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"spop str 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"srandmember str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"srandmember str 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sscan str 0", "-WRONGTYPE Operation against a key holding the wrong kind of value"},

    /* removing */
    {"srem s nope", ":0"},
    {"srem s 1 nope 2", ":2"},
    {"srem s 3 4 word 5", ":3"},
    {"exists s", ":0"},
    {"srem nokey a", ":0"},

    /* moving */
    {"sadd from a b", ":2"},
    {"sadd to c", ":1"},
    {"smove from to a", ":1"},
    {"sismember to a", ":1"},
    {"sismember from a", ":0"},
    {"smove from to nope", ":0"},
    {"smove nokey to a", ":0"},
    {"smove nokey str a", ":0"},
    {"smove from str b", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"smove str to b", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"smove from from b", ":1"},
    {"smove from from nope", ":0"},
    {"smove from new b", ":1"},
    {"exists from", ":0"},
    {"smembers new", "[\"b\"]"},

    /* popping: what does not depend on chance */
    {"sadd p 1", ":1"},
    {"spop p", "\"1\""},
    {"exists p", ":0"},
    {"sadd p 1 2 3", ":3"},
    {"spop p 3", "[\"1\", \"2\", \"3\"]"},
    {"exists p", ":0"},
    {"sadd p 1 2", ":2"},
    {"spop p 99", "[\"1\", \"2\"]"},
    {"sadd p 1 2", ":2"},
    {"spop p 0", "[]"},
    {"spop p -1", "-ERR value is out of range, must be positive"},
    {"spop p x", "-ERR value is out of range, must be positive"},
    {"spop p 1 2", "-ERR syntax error"},
    {"spop nokey", "nil"},
    {"spop nokey 2", "[]"},
    {"spop nokey -1", "-ERR value is out of range, must be positive"},
    {"spop nokey 0", "[]"},
    {"spop nokey 1 2", "-ERR syntax error"},
    {"sadd p 3", ":1"},

    /* choosing at random */
    {"srandmember single", "\"x\""},
    {"srandmember single 5", "[\"x\"]"},
    {"srandmember single -3", "[\"x\", \"x\", \"x\"]"},
    {"srandmember single 0", "[]"},
    {"srandmember nokey", "nil"},
    {"srandmember nokey 2", "[]"},
    {"srandmember single x", "-ERR value is not an integer or out of range"},
    {"srandmember single -9223372036854775808",
     "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"},
    {"srandmember single 9223372036854775807", "[\"x\"]"},
    {"srandmember single 1 2", "-ERR syntax error"},
    {"srandmember p 3", "[\"1\", \"2\", \"3\"]"},

    /* scanning */
    {"sscan p 0", "[\"0\", [\"1\", \"2\", \"3\"]]"},
    {"sscan p 0 match 2", "[\"0\", [\"2\"]]"},
    {"sscan p 0 count 1", "[\"0\", [\"1\", \"2\", \"3\"]]"},
    {"sscan p 0 count 0", "-ERR syntax error"},
    {"sscan p 0 count x", "-ERR value is not an integer or out of range"},
    {"sscan p 0 match", "-ERR syntax error"},
    {"sscan p 0 type set", "-ERR syntax error"},
    {"sscan p x", "-ERR invalid cursor"},
    {"sscan nokey x", "-ERR invalid cursor"},
    {"sscan nokey 0 foo", "[\"0\", []]"},

    {"%protocol 3", NULL},
    {"smembers p", "~[\"1\", \"2\", \"3\"]"},
    {"smembers nokey", "~[]"},
    {"spop nokey", "nil"},
    {"spop nokey 2", "~[]"},
    {"srandmember nokey", "nil"},
    {"srandmember nokey 2", "[]"},
    {"srandmember p 3", "[\"1\", \"2\", \"3\"]"},
    {"smismember p 1 9", "[:1, :0]"},
    {"sismember p 1", ":1"},
    {"sscan p 0", "[\"0\", [\"1\", \"2\", \"3\"]]"},
    {"spop p 3", "~[\"1\", \"2\", \"3\"]"},
    {"sadd p 1 2", ":2"},
    {"spop p 0", "~[]"},
};

Test(set, commands_answer_as_redis_does) {
    RUN_CASES(command_cases);
}

static const struct fixture_case algebra_cases[] = {
    {"sadd a 1 2 3 4 5", ":5"},
    {"sadd b 2 4 6", ":3"},
    {"sadd c 4 5 6 x", ":4"},
    {"sadd d 7", ":1"},
    {"set str v", "+OK"},
    {"sinter a b", "[\"2\", \"4\"]"},
    {"sinter a b c", "[\"4\"]"},
    {"sinter a", "[\"1\", \"2\", \"3\", \"4\", \"5\"]"},
    {"sinter a d", "[]"},
    {"sinter a nokey", "[]"},
    {"sinter nokey nokey", "[]"},
    {"sinter a str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sinter nokey str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sinter str a", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sunion a b", "[\"1\", \"2\", \"3\", \"4\", \"5\", \"6\"]"},
    {"sunion b d nokey", "[\"2\", \"4\", \"6\", \"7\"]"},
    {"sunion nokey", "[]"},
    {"sunion nokey other", "[]"},
    {"sunion a str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sdiff a b", "[\"1\", \"3\", \"5\"]"},
    {"sdiff a b c", "[\"1\", \"3\"]"},
    {"sdiff a", "[\"1\", \"2\", \"3\", \"4\", \"5\"]"},
    {"sdiff a a", "[]"},
    {"sdiff nokey a", "[]"},
    {"sdiff nokey str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sdiff c a", "[\"6\", \"x\"]"},
    {"sinter", "-ERR wrong number of arguments for 'sinter' command"},
    {"sinterstore", "-ERR wrong number of arguments for 'sinterstore' command"},

    /* storing */
    {"sinterstore to a b", ":2"},
    {"smembers to", "[\"2\", \"4\"]"},
    {"sinterstore to a d", ":0"},
    {"exists to", ":0"},
    {"sinterstore to a nokey", ":0"},
    {"sinterstore a a b", ":2"},
    {"smembers a", "[\"2\", \"4\"]"},
    {"sadd a 1 3 5", ":3"},
    {"sunionstore to a d", ":6"},
    {"smembers to", "[\"1\", \"2\", \"3\", \"4\", \"5\", \"7\"]"},
    {"sunionstore to nokey", ":0"},
    {"exists to", ":0"},
    {"sdiffstore to a b", ":3"},
    {"smembers to", "[\"1\", \"3\", \"5\"]"},
    {"sdiffstore str a b", ":3"},
    {"type str", "+set"},
    {"set str v", "+OK"},
    {"sunionstore to a str", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"exists to", ":1"},
    {"sdiffstore to a nokey", ":5"},
    {"scard to", ":5"},
    {"sinterstore str nokey a", ":0"},
    {"exists str", ":0"},
    {"object encoding to", "\"intset\""},
    {"sunionstore to c d", ":5"},
    {"scard to", ":5"},
    {"sismember to 7", ":1"},
    {"sismember to x", ":1"},
    {"object encoding to", "\"hashtable\""},

    /* counting */
    {"sintercard 2 a b", ":2"},
    {"sintercard 1 a", ":5"},
    {"sintercard 2 a b limit 1", ":1"},
    {"sintercard 2 a b limit 0", ":2"},
    {"sintercard 2 a b LIMIT 9", ":2"},
    {"sintercard 2 a nokey", ":0"},
    {"sintercard 0 a", "-ERR numkeys should be greater than 0"},
    {"sintercard -1 a", "-ERR numkeys should be greater than 0"},
    {"sintercard x a", "-ERR numkeys should be greater than 0"},
    {"sintercard 3 a b", "-ERR Number of keys can't be greater than number of args"},
    {"sintercard 1 a b", "-ERR syntax error"},
    {"sintercard 2 a b limit", "-ERR syntax error"},
    {"sintercard 2 a b limit -1", "-ERR LIMIT can't be negative"},
    {"sintercard 2 a b limit x", "-ERR LIMIT can't be negative"},
    {"sintercard 2 a b foo 1", "-ERR syntax error"},
    {"sintercard 2 a b limit 1 limit 2", ":2"},
    {"set str v", "+OK"},
    {"sintercard 2 nokey str",
     "-WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"sintercard 1", "-ERR wrong number of arguments for 'sintercard' command"},

    {"%protocol 3", NULL},
    {"sinter a b", "~[\"2\", \"4\"]"},
    {"sinter a nokey", "~[]"},
    {"sunion a b", "~[\"1\", \"2\", \"3\", \"4\", \"5\", \"6\"]"},
    {"sunion nokey", "~[]"},
    {"sdiff a b", "~[\"1\", \"3\", \"5\"]"},
    {"sdiff nokey", "~[]"},
};

Test(set, algebra_answers_as_redis_does) {
    RUN_CASES(algebra_cases);
}

Test(set, algebra_of_words_keeps_the_order_of_adding) {
    static const struct fixture_case cases[] = {
        {"sadd a x c b a", ":4"},
        {"sadd b a b x z", ":4"},
        {"sinter a b", "[\"x\", \"b\", \"a\"]"},
        {"sunion b a", "[\"a\", \"b\", \"x\", \"z\", \"c\"]"},
        {"sdiff a b", "[\"c\"]"},
        {"sunionstore a a b", ":5"},
        {"smembers a", "[\"x\", \"c\", \"b\", \"a\", \"z\"]"},
    };
    RUN_CASES(cases);
}

static void add_members(struct fixture *fixture, const char *key, int from, int to) {
    fixture_set_checks(fixture, false);
    for (int i = from; i < to; i++)
        fixture_format(fixture, "sadd %s m%d", key, i);
    fixture_set_checks(fixture, true);
}

Test(set, tables_scan_from_their_end_and_integers_answer_whole) {
    struct fixture *fixture = fixture_create();
    add_members(fixture, "s", 0, 30);
    static const struct fixture_case cases[] = {
        {"sscan s 0 count 3", "[\"27\", [\"m29\", \"m28\", \"m27\"]]"},
        {"sscan s 2 count 3", "[\"0\", [\"m1\", \"m0\"]]"},
        {"sscan s 27 match m1? count 10", "[\"17\", [\"m19\", \"m18\", \"m17\"]]"},
        {"srem s m0", ":1"}, /* m29 takes its place */
        {"sscan s 1 count 3", "[\"0\", [\"m29\"]]"},
        {"sadd i 1 2 3", ":3"},
        {"sscan i 2 count 1", "[\"0\", [\"1\", \"2\", \"3\"]]"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(fixture_run(fixture, cases[i].line), cases[i].answer);
    fixture_destroy(fixture);
}

/* SAFETY 25: what one atomic unit removes and adds again was there all the time. */
Test(set, a_member_removed_and_added_in_one_group_keeps_its_position) {
    struct fixture *fixture = fixture_create();
    add_members(fixture, "s", 0, 10);
    static const struct fixture_case cases[] = {
        {"%group", NULL},
        {"srem s m1 m3", ":2"},
        {"smove s other m0", ":1"},
        {"sadd s m3", ":1"},
        {"smove other s m0", ":1"},
        {"sadd s m1", ":1"},
        {"srem s m2", ":1"},
        {"%end", NULL},
        {"sscan s 4 count 4", "[\"0\", [\"m3\", \"m9\", \"m1\", \"m0\"]]"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *answer = fixture_run(fixture, cases[i].line);
        if (cases[i].answer != NULL) cr_expect_str_eq(answer, cases[i].answer, "%s", answer);
    }
    fixture_destroy(fixture);
}

/* Counts the members in an answer; each must be one of m0 … m<size-1>, none twice if `distinct`. */
static uint32_t count_picks(const char *answer, uint32_t size, bool distinct) {
    bool *seen = memory_allocate_zeroed(size);
    uint32_t picks = 0;
    for (const char *at = strstr(answer, "\"m"); at != NULL; at = strstr(at + 1, "\"m")) {
        uint32_t number = (uint32_t)atoi(at + 2);
        cr_assert_lt(number, size);
        cr_assert_not(distinct && seen[number], "m%u twice", number);
        seen[number] = true;
        picks++;
    }
    memory_release(seen);
    return picks;
}

Test(set, random_members_are_distinct_or_as_many_as_asked) {
    static const int counts[] = {1, 5, 33, 60, 99, 100, 150, -1, -150};
    struct fixture *fixture = fixture_create();
    add_members(fixture, "s", 0, 100);
    for (size_t i = 0; i < COUNT_OF(counts); i++) {
        int count = counts[i];
        fixture_format(fixture, "%%seed %zu", i + 1);
        uint32_t expected = (uint32_t)(count < 0 ? -count : count > 100 ? 100 : count);
        const char *answer = fixture_format(fixture, "srandmember s %d", count);
        cr_expect_eq(count_picks(answer, 100, count > 0), expected, "count %d", count);
    }
    fixture_destroy(fixture);
}

Test(set, popping_takes_distinct_members_alone_and_in_groups) {
    static const char *const groups[][2] = {{"%seed 3", "%seed 4"}, {"%group", "%end"}};
    for (size_t i = 0; i < COUNT_OF(groups); i++) {
        struct fixture *fixture = fixture_create();
        add_members(fixture, "s", 0, 100);
        fixture_run(fixture, groups[i][0]);
        bool gone[100] = {false};
        for (int left = 100; left > 0;) {
            fixture_format(fixture, "%%seed %d", left);
            const char *answer = fixture_run(fixture, left % 7 == 0 ? "spop s" : "spop s 3");
            left -= (int)count_picks(answer, 100, true);
            for (const char *at = strstr(answer, "\"m"); at != NULL; at = strstr(at + 1, "\"m")) {
                int number = atoi(at + 2);
                cr_assert_not(gone[number], "m%d popped twice", number);
                gone[number] = true;
            }
            char expected[32];
            snprintf(expected, sizeof(expected), ":%d", left);
            cr_assert_str_eq(fixture_run(fixture, "scard s"), expected);
        }
        fixture_run(fixture, groups[i][1]);
        cr_expect_str_eq(fixture_run(fixture, "spop s"), "nil");
        fixture_destroy(fixture);
    }
}

Test(set, every_member_is_popped_about_equally_often) {
    uint32_t popped[10] = {0};
    struct fixture *fixture = fixture_create();
    for (int round = 0; round < 2000; round++) {
        add_members(fixture, "s", 0, 10);
        fixture_set_checks(fixture, false);
        fixture_format(fixture, "%%seed %d", round);
        popped[atoi(fixture_run(fixture, "spop s") + 2)]++;
        fixture_run(fixture, "spop s 99");
    }
    for (size_t i = 0; i < COUNT_OF(popped); i++) /* 200 expected, deviation 13 */
        cr_expect(popped[i] > 130 && popped[i] < 270, "m%zu: %u", i, popped[i]);
    fixture_destroy(fixture);
}

Test(set, absurdly_many_repetitions_are_refused) {
    static const struct fixture_case cases[] = {
        {"sadd s a", ":1"},
        {"srandmember s -16777217", "-ERR value is out of range"},
    };
    RUN_CASES(cases);
}

/* --- SAFETY 25 as a property ------------------------------------------------------------------ */

enum { SCANNED_MAX = 300 };

struct scanned {
    struct fixture *fixture;
    struct random random;
    bool present[SCANNED_MAX]; /* now, perhaps within a group */
    bool stays[SCANNED_MAX];   /* since the scan began, at each end of a unit */
    bool seen[SCANNED_MAX];
};

static void toggle_member(struct scanned *scanned, int member) {
    bool *present = &scanned->present[member];
    const char *command = *present ? "srem" : "sadd";
    const char *answer = fixture_format(scanned->fixture, "%s s m%d", command, member);
    cr_assert_str_eq(answer, ":1");
    *present = !*present;
}

static void end_unit(struct scanned *scanned) {
    for (int i = 0; i < SCANNED_MAX; i++)
        scanned->stays[i] &= scanned->present[i];
}

static int any_member(struct scanned *scanned) {
    return (int)random_below(&scanned->random, SCANNED_MAX);
}

/* A few changes, alone or as a group; a group likes to take out and put back. */
static void change_members(struct scanned *scanned) {
    bool group = random_below(&scanned->random, 2) == 0;
    if (group) fixture_run(scanned->fixture, "%group");
    int members[6];
    for (size_t i = 0; i < COUNT_OF(members); i++) {
        members[i] = any_member(scanned);
        toggle_member(scanned, members[i]);
        if (!group) end_unit(scanned);
    }
    for (size_t i = COUNT_OF(members); group && i-- > 0;) {
        if (random_below(&scanned->random, 4) > 0) toggle_member(scanned, members[i]);
    }
    if (group) fixture_run(scanned->fixture, "%end");
    end_unit(scanned);
}

/* One step of the scan; returns the next cursor. */
static long scan_members(struct scanned *scanned, long cursor) {
    const char *answer = fixture_format(scanned->fixture, "sscan s %ld count 7", cursor);
    for (const char *at = strstr(answer, "\"m"); at != NULL; at = strstr(at + 1, "\"m"))
        scanned->seen[atoi(at + 2)] = true;
    return atol(answer + 2);
}

Test(set, a_scan_meets_every_member_that_stays) {
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct scanned scanned = {.fixture = fixture_create()};
        random_init(&scanned.random, seed);
        fixture_set_checks(scanned.fixture, false);
        for (int i = 0; i < SCANNED_MAX; i += 1 + (int)(seed % 2))
            toggle_member(&scanned, i);
        memcpy(scanned.stays, scanned.present, sizeof(scanned.stays));
        long cursor = 0;
        do {
            cursor = scan_members(&scanned, cursor);
            change_members(&scanned);
        } while (cursor != 0);
        fixture_set_checks(scanned.fixture, true);
        fixture_run(scanned.fixture, "scard s");
        uint32_t stayed = 0;
        for (int i = 0; i < SCANNED_MAX; i++) {
            cr_expect(scanned.seen[i] || !scanned.stays[i], "seed %lu: m%d is missed", seed, i);
            stayed += scanned.stays[i];
        }
        cr_expect_gt(stayed, 20, "seed %lu: the scan had little to meet", seed);
        fixture_destroy(scanned.fixture);
    }
}

/* --- the packed form is node-local ------------------------------------------------------------ */

struct forms {
    struct fixture *tables, *packed;
    struct random random;
    uint64_t members;      /* how many different ones the commands name */
    uint32_t packed_holes; /* commands after which a packed set had holes */
};

static struct set *set_of_key(struct fixture *fixture, const char *key) {
    const struct item *item = keyspace_physical(fixture_storages(fixture), 0, bytes_of_text(key));
    return item == NULL || item_type(item) != ITEM_SET ? NULL : item_value(item);
}

static void make_table(struct set *set, struct storages *storages) {
    struct set_limits limits = {.hash_seed = storages_hash_seed(storages)};
    cr_assert(set_add(set, BYTES("other"), &limits) && set_remove(set, BYTES("other"), false));
    cr_assert_not_null(set_class.elements(set));
}

static void run_on_both_forms(struct forms *forms, const char *line) {
    struct storages *tables = fixture_storages(forms->tables);
    struct storages *packed = fixture_storages(forms->packed);
    uint64_t work_ahead = work_done(tables) - work_done(packed);
    const char *expected = fixture_run(forms->tables, line);
    const char *answer = fixture_run(forms->packed, line);
    cr_assert_str_eq(answer, expected, "%s: %s, not %s", line, answer, expected);
    cr_assert_eq(work_done(tables) - work_done(packed), work_ahead, "the work of %s", line);
    cr_assert_eq(packed->unit_holes, tables->unit_holes, "the holes of %s", line);
    for (char key[] = "a"; key[0] <= 'c'; key[0]++) {
        struct set *one = set_of_key(forms->tables, key);
        const struct set *other = set_of_key(forms->packed, key);
        cr_assert_eq(one == NULL, other == NULL, "%s", line);
        if (one == NULL) continue;
        if (!set_is_integers(one) && set_class.elements(one) == NULL) make_table(one, tables);
        cr_assert_eq(set_class.surplus(one), set_class.surplus(other), "%s", line);
        cr_assert_eq(set_span(one), set_span(other), "%s", line);
        cr_assert_eq(set_class.digest(one), set_class.digest(other), "%s", line);
        cr_assert_eq(set_class.logical_size(one), set_class.logical_size(other), "%s", line);
        forms->packed_holes += set_has_holes(other) && set_class.elements(other) == NULL;
    }
}

/* Integers, the empty string, and strings of many sizes. A rare one is too long to be packed. */
static void append_member(struct forms *forms, struct buffer *line) {
    int number = (int)random_below(&forms->random, forms->members);
    int width = random_below(&forms->random, 300) == 0 ? 260 : number % 40;
    if (number == 1)
        buffer_append_format(line, "''");
    else
        buffer_append_format(line, number % 3 == 0 ? "%.*d" : "m%.*d", number % 3 == 0 ? 1 : width,
                             number);
}

/* K is a key, M a member, and N a small number. */
static void run_random_command(struct forms *forms) {
    static const char *const patterns[] = {
        "sadd K M",
        "sadd K M M",
        "sadd K M M M M M M M M M M M M",
        "sadd K N N N",
        "srem K M",
        "srem K M M M M",
        "srem K M M M M",
        "smove K K M",
        "spop K",
        "spop K N",
        "srandmember K",
        "srandmember K N",
        "srandmember K -N",
        "smembers K",
        "smismember K M M",
        "sscan K N count 3",
        "sinter K K",
        "sdiff K K",
        "sunion K K",
        "sintercard 2 K K",
        "sinterstore K K K",
        "sdiffstore K K K",
        "sunionstore K K K",
        "zinter 2 K K",
        "sort K by nosort limit N N",
        "copy K K replace",
        "rename K K",
        "dump K",
        "object encoding K",
    };
    struct buffer line = {0};
    for (const char *at = patterns[random_below(&forms->random, COUNT_OF(patterns))]; *at; at++) {
        if (*at == 'K')
            buffer_append_byte(&line, (char)('a' + random_below(&forms->random, 3)));
        else if (*at == 'N')
            buffer_append_format(&line, "%d", (int)random_below(&forms->random, 6));
        else if (*at == 'M')
            append_member(forms, &line);
        else
            buffer_append_byte(&line, *at);
    }
    buffer_append_byte(&line, 0);
    run_on_both_forms(forms, line.data);
    buffer_clear(&line);
}

Test(set, random_commands_cannot_tell_a_packed_set_from_a_table) {
    static const uint64_t members[] = {16, 50, 400};
    for (uint64_t seed = 0; seed < 3 * COUNT_OF(members); seed++) {
        struct forms forms = {.tables = fixture_create(),
                              .packed = fixture_create(),
                              .members = members[seed % COUNT_OF(members)]};
        fixture_format(forms.tables, "%%level %d", LEVEL_NEWEST);
        fixture_format(forms.packed, "%%level %d", LEVEL_NEWEST);
        random_init(&forms.random, seed);
        for (int unit = 0; unit < 60; unit++) {
            char line[32];
            snprintf(line, sizeof(line), "%%seed %d", unit);
            run_on_both_forms(&forms, line);
            if (unit % 2 == 1) run_on_both_forms(&forms, "%group");
            for (int i = 0; i < (unit % 2 == 1 ? 40 : 4); i++)
                run_random_command(&forms);
            if (unit % 2 == 1) run_on_both_forms(&forms, "%end");
        }
        cr_expect_gt(forms.packed_holes, 0, "seed %lu", seed);
        fixture_destroy(forms.tables);
        fixture_destroy(forms.packed);
    }
}

/* Few members come and go, so holes are often reused, and the set often outgrows its limit then. */
Test(set, both_forms_fill_their_holes_alike) {
    for (uint64_t seed = 0; seed < 2000; seed++) {
        struct random random;
        random_init(&random, seed);
        struct set_limits limits[] = {{0, 0, 64, 1}, {0, 6 + (int64_t)(seed % 7), 64, seed}};
        struct set *sets[] = {set_create(), set_create()};
        for (int step = 1; step <= 60; step++) {
            struct bytes member = bytes_of("abcdefghijkl", random_below(&random, 12));
            bool adds = step < 8 || random_below(&random, 2) == 0, results[2];
            for (int i = 0; i < 2; i++) {
                results[i] =
                    adds ? set_add(sets[i], member, &limits[i]) : set_remove(sets[i], member, true);
                if (step % 20 == 0) set_class.fill_holes(sets[i]);
            }
            if (results[0] != results[1] || set_span(sets[0]) != set_span(sets[1]) ||
                set_class.digest(sets[0]) != set_class.digest(sets[1]))
                cr_assert_fail("seed %lu, step %d", seed, step);
        }
        cr_assert_eq(set_class.logical_size(sets[0]), set_class.logical_size(sets[1]));
        set_destroy(sets[0]);
        set_destroy(sets[1]);
    }
}

/* SINTER has its own loop for integers. SDIFF of a difference finds the same members without it. */
Test(set, integers_intersect_at_any_distance) {
    static const int strides[][2] = {{1, 1}, {2, 3}, {1, 4}, {1, 5}, {1, 37}, {7, 3}};
    for (size_t i = 0; i < COUNT_OF(strides); i++) {
        struct fixture *fixture = fixture_create();
        fixture_set_checks(fixture, false);
        for (int n = -100; n < 100; n++) {
            if (n % strides[i][0] == 0) fixture_format(fixture, "sadd a %d", n * 1000);
            if (n % strides[i][1] == 0) fixture_format(fixture, "sadd b %d", (n + 30) * 1000);
        }
        fixture_run(fixture, "sdiffstore only_a a b");
        char *expected = strdup(fixture_run(fixture, "sdiff a only_a"));
        cr_expect_str_neq(expected, "[]");
        cr_expect_str_eq(fixture_run(fixture, "sinter a b"), expected);
        cr_expect_str_eq(fixture_run(fixture, "sinter b a b"), expected);
        free(expected);
        fixture_destroy(fixture);
    }
}

/* The amounts of 0.23: 4 for each member of the smallest set, and 4 + log2 for each lookup. */
Test(set, intersecting_integers_counts_the_work_of_lookups) {
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "sadd a 1 2 3 4 5");
    fixture_run(fixture, "sadd b 2 4 6");
    uint64_t before = work_done(fixture_storages(fixture));
    cr_expect_str_eq(fixture_run(fixture, "sinter a b"), "[\"2\", \"4\"]");
    cr_expect_eq(work_done(fixture_storages(fixture)) - before, 3 * 4 + 3 * 7 + 2 * 6);
    fixture_destroy(fixture);
}

#define LONG_MEMBER "01234567890123456789012345678901234567890123456789012345678901234"

Test(set, a_surplus_that_goes_is_not_credited_from_its_level_on) {
    enum { MEMBER = 32 + 1, SURPLUS = 29, TABLE = 256 + 128 * SURPLUS };
    static const struct {
        const char *line;
        int64_t growth, charge;
    } cases[] = {
        {"sadd s a", 0, 0},
        {"sadd s c", MEMBER, TABLE},
        {"sadd s d", MEMBER, 0},
        {"smove s t c", 0, TABLE},
        {"smove long short " LONG_MEMBER, 0, 256 + 2 * SURPLUS},
        {"srem u a", -MEMBER, SURPLUS},
    };
    for (int level = LEVEL_OF_PACKED_SETS - 1; level <= LEVEL_OF_PACKED_SETS; level++) {
        struct fixture *fixture = fixture_create();
        fixture_format(fixture, "%%level %d", level);
        for (int n = 1; n < 128; n++) {
            fixture_format(fixture, "sadd s a m%d", n);
            fixture_format(fixture, "sadd t a m%d", n);
        }
        fixture_run(fixture, "sadd u a b");
        fixture_run(fixture, "sadd short a b");
        fixture_run(fixture, "sadd long " LONG_MEMBER " x" LONG_MEMBER);
        fixture_run(fixture, "RAFT SET set-max-listpack-entries 0"); /* It has no effect here. */
        fixture_run(fixture, "%room 100000");
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            int64_t before = fixture_storages(fixture)->meter.growth;
            fixture_run(fixture, cases[i].line);
            int64_t charge = level == LEVEL_OF_PACKED_SETS ? cases[i].charge : 0;
            cr_expect_eq(fixture_storages(fixture)->meter.growth - before, cases[i].growth + charge,
                         "%s at level %d", cases[i].line, level);
        }
        fixture_destroy(fixture);
    }
}
