/* SORT and SORT_RO. The answers were compared with redis-server 7.0.15's. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/random.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(sort, orders_by_numbers_letters_and_weights) {
    static const struct fixture_case cases[] = {
        {"RPUSH l 3 1 2 10", ":4"},
        {"SORT l", "[\"1\", \"2\", \"3\", \"10\"]"},
        {"SORT l DESC", "[\"10\", \"3\", \"2\", \"1\"]"},
        {"SORT l ALPHA", "[\"1\", \"10\", \"2\", \"3\"]"},
        {"SORT l alpha desc limit 1 2", "[\"2\", \"10\"]"},
        {"MSET w_1 3 w_2 -1 w_3 1.5", "+OK"},
        {"SORT l BY w_*", "[\"2\", \"10\", \"3\", \"1\"]"},
        {"SORT l BY w_* DESC GET # GET w_*",
         "[\"1\", \"3\", \"3\", \"1.5\", \"10\", nil, \"2\", \"-1\"]"},
        {"HSET h_1 f b", ":1"},
        {"HSET h_2 f a", ":1"},
        {"SORT l BY h_*->f ALPHA GET h_*->f", "[nil, nil, \"a\", \"b\"]"},
        {"SORT l BY nosort", "[\"3\", \"1\", \"2\", \"10\"]"},
        {"SORT l BY nosort DESC LIMIT 1 2", "[\"2\", \"1\"]"},
        {"SORT l LIMIT 2 9223372036854775807", "[\"3\", \"10\"]"},
        {"SORT l LIMIT 9 1", "[]"},
        {"SORT l LIMIT -9 2", "[\"1\", \"2\"]"},
        {"SADD ints 5 1 3", ":3"},
        {"SORT ints DESC", "[\"5\", \"3\", \"1\"]"},
        {"SADD names b c a", ":3"},
        {"SORT names ALPHA", "[\"a\", \"b\", \"c\"]"},
        {"ZADD z 3 a 1 b 2 12", ":3"},
        {"SORT z BY nosort", "[\"b\", \"12\", \"a\"]"},
        {"SORT z BY nosort DESC LIMIT 0 2", "[\"a\", \"12\"]"},
        {"SORT z ALPHA", "[\"12\", \"a\", \"b\"]"},
        {"SORT z", "-ERR One or more scores can't be converted into double"},
        {"SORT missing", "[]"},
        {"SORT missing LIMIT 0 5 GET x", "[]"},
        {"%protocol 3", NULL},
        {"SORT l GET w_*", "[\"3\", \"-1\", \"1.5\", nil]"},
    };
    RUN_CASES(cases);
}

Test(sort, stores_lists) {
    static const struct fixture_case cases[] = {
        {"RPUSH l 3 1 2", ":3"},
        {"SORT l STORE to", ":3"},
        {"LRANGE to 0 -1", "[\"1\", \"2\", \"3\"]"},
        {"SORT l GET w_* STORE to", ":3"},
        {"LRANGE to 0 -1", "[\"\", \"\", \"\"]"},
        {"SORT l STORE l", ":3"},
        {"LRANGE l 0 -1", "[\"1\", \"2\", \"3\"]"},
        {"SET text x EX 100", "+OK"},
        {"SORT l DESC STORE text", ":3"},
        {"LRANGE text 0 -1", "[\"3\", \"2\", \"1\"]"},
        {"TTL text", ":-1"},
        {"SORT missing STORE to", ":0"},
        {"EXISTS to", ":0"},
        {"SORT missing STORE to", ":0"},
        {"SADD s b a c", ":3"},
        {"SORT s BY nosort STORE to", ":3"},
        {"LRANGE to 0 -1", "[\"a\", \"b\", \"c\"]"},
        {"SORT s BY nosort DESC STORE to", ":3"},
        {"LRANGE to 0 -1", "[\"c\", \"b\", \"a\"]"},
        {"RPUSH bad 1 x", ":2"},
        {"SORT bad STORE to", "-ERR One or more scores can't be converted into double"},
        {"LRANGE to 0 -1", "[\"c\", \"b\", \"a\"]"},
    };
    RUN_CASES(cases);
}

Test(sort, refuses) {
    static const struct fixture_case cases[] = {
        {"SET text a", "+OK"},
        {"SORT text", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"SORT_RO text", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"SORT missing FOO", "-ERR syntax error"},
        {"SORT missing BY", "-ERR syntax error"},
        {"SORT missing LIMIT 1", "-ERR syntax error"},
        {"SORT missing LIMIT a 1", "-ERR value is not an integer or out of range"},
        {"SORT missing STORE", "-ERR syntax error"},
        {"SORT_RO missing STORE to", "-ERR syntax error"},
        {"RPUSH l 1 \" 2\" \"\" 0x10", ":4"},
        {"SORT l", "[\"\", \"1\", \" 2\", \"0x10\"]"},
        {"RPUSH l \"2 \"", ":5"},
        {"SORT l", "-ERR One or more scores can't be converted into double"},
        {"SORT l ALPHA", "[\"\", \" 2\", \"0x10\", \"1\", \"2 \"]"},
    };
    RUN_CASES(cases);
}

/* More than a node of each form, in any order: neighbours stand right, and nothing is lost. */
Test(sort, orders_many) {
    enum { COUNT = 2000 };
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    struct random random;
    random_init(&random, 3);
    int64_t sum = 0;
    for (unsigned i = 0; i < COUNT; i++) {
        int64_t number = (int64_t)random_below(&random, 1000000) - 500000;
        sum += number;
        fixture_format(fixture, "RPUSH l %lld", (long long)number);
    }
    fixture_run(fixture, "SORT l DESC STORE to");
    int64_t before = INT64_MAX;
    for (unsigned i = 0; i < COUNT; i++) {
        int64_t number = atoll(fixture_format(fixture, "LINDEX to %u", i) + 1);
        cr_assert_leq(number, before, "at %u", i);
        sum -= number;
        before = number;
    }
    cr_expect_eq(sum, 0);
    cr_expect_str_eq(fixture_run(fixture, "LLEN to"), ":2000");
    fixture_destroy(fixture);
}
