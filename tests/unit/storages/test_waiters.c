/* Clients that wait for keys: who is served, when, and with what. */
#include "storages/core/keyspace/waiters.h"

#include <criterion/criterion.h>

#include "base/random.h"
#include "tests/unit/fixtures/storages_fixture.h"

Test(waiters, a_push_serves_whoever_waits_at_the_end_of_its_unit) {
    static const struct fixture_case cases[] = {
        {"BLPOP k 0", "(waits)"},
        {"%client 12", "+"},
        {"LPUSH k a b c", ":3 11<[\"k\", \"c\"]"},
        {"LRANGE k 0 -1", "[\"b\", \"a\"]"},
        {"BRPOP k 0", "[\"k\", \"a\"]"},
        {"DEL k", ":1"},
        {"%client 13", "+"},
        {"BRPOP k 0", "(waits)"},
        {"%client 12", "+"},
        {"%group", "+"},
        {"LPUSH k 1", ":1"},
        {"DEL k", ":1"},
        {"%end", "+"},
        {"%group", "+"},
        {"BLPOP none 0", "nil*"},
        {"BLMOVE none other LEFT LEFT 0", "nil"},
        {"BRPOPLPUSH none other 0", "nil"},
        {"BLMPOP 0 1 none LEFT", "nil*"},
        {"BZPOPMIN none 0", "nil*"},
        {"BZMPOP 0 1 none MIN", "nil*"},
        {"RPUSH k 1 2", ":2"},
        {"%end", "+ 13<[\"k\", \"2\"]"},
    };
    RUN_CASES(cases);
}

/* Under ASan this checks the size of the allocation for a key without a name. */
Test(waiters, the_empty_key_can_be_waited_for) {
    static const struct fixture_case cases[] = {
        {"BLPOP '' 0", "(waits)"},
        {"%client 12", "+"},
        {"LPUSH '' a", ":1 11<[\"\", \"a\"]"},
    };
    RUN_CASES(cases);
}

Test(waiters, first_come_first_served_and_keys_in_the_order_in_which_they_came_to_be) {
    static const struct fixture_case cases[] = {
        {"BLPOP a b 0", "(waits)"},
        {"%client 12", "+"},
        {"BLPOP b a 0", "(waits)"},
        {"%client 13", "+"},
        {"BLPOP a 0", "(waits)"},
        {"%client 14", "+"},
        {"%group", "+"},
        {"RPUSH b 1", ":1"},
        {"RPUSH a 2 3", ":2"},
        {"%end", "+ 11<[\"b\", \"1\"] 12<[\"a\", \"2\"] 13<[\"a\", \"3\"]"},
        {"EXISTS a b", ":0"},
    };
    RUN_CASES(cases);
}

Test(waiters, only_what_comes_to_be_anew_wakes) {
    static const struct fixture_case cases[] = {
        {"SET k x", "+OK"},
        {"BLPOP k 0", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"DEL k", ":1"},
        {"BLPOP k 0", "(waits)"},
        {"%client 12", "+"},
        {"BZPOPMIN k 0", "(waits)"},
        {"%client 13", "+"},
        {"SET k x", "+OK"},
        {"ZADD z 1 m", ":1"},
        {"ZUNIONSTORE k 1 z", ":1"}, /* overwritten: as in Redis nobody hears */
        {"RENAME z k", "+OK 12<[\"k\", \"m\", \"1\"]"},
        {"RPUSH l v", ":1"},
        {"COPY l k", ":1 11<[\"k\", \"v\"]"},
        {"EXISTS k", ":0"},
        {"BLPOP k 0", "(waits)"},
        {"%db 1", "+"},
        {"RPUSH k far", ":1"},
        {"%client 14", "+"},
        {"BLPOP l 0", "(waits)"},
        {"SWAPDB 0 1", "+OK 13<[\"k\", \"far\"] 14<[\"l\", \"v\"]"},
    };
    RUN_CASES(cases);
}

Test(waiters, an_expired_key_in_its_place_is_absent_and_its_successor_new) {
    static const struct fixture_case cases[] = {
        {"RPUSH k old", ":1"},
        {"PEXPIRE k 10", ":1"},
        {"%now 1010", "+"},
        {"BLPOP k 0", "(waits)"},
        {"%client 12", "+"},
        {"RPUSH k new", ":1 11<[\"k\", \"new\"]"},
        {"RPUSH k old", ":1"},
        {"PEXPIRE k 10", ":1"},
        {"%db 1", "+"},
        {"BLPOP k 0", "(waits)"},
        {"%now 1020", "+"},
        {"SWAPDB 0 1", "+OK"},
        {"RPUSH k new", ":1 12<[\"k\", \"new\"]"},
    };
    RUN_CASES(cases);
}

Test(waiters, what_is_moved_wakes_the_next_and_a_wrong_target_keeps_the_item) {
    static const struct fixture_case cases[] = {
        {"BLMOVE a b LEFT RIGHT 0", "(waits)"},
        {"%client 12", "+"},
        {"BRPOPLPUSH b c 0", "(waits)"},
        {"%client 13", "+"},
        {"BLPOP c 0", "(waits)"},
        {"%client 14", "+"},
        {"RPUSH a x", ":1 11<\"x\" 12<\"x\" 13<[\"c\", \"x\"]"},
        {"EXISTS a b c", ":0"},
        {"SET s 1", "+OK"},
        {"BLMOVE a s LEFT RIGHT 0", "(waits)"},
        {"%client 15", "+"},
        {"BLPOP a 0", "(waits)"},
        {"%client 16", "+"},
        {"RPUSH a y",
         ":1 14<-WRONGTYPE Operation against a key holding the wrong kind of value 15<[\"a\", "
         "\"y\"]"},
        {"BLMOVE a a LEFT RIGHT 0", "(waits)"},
        {"%client 17", "+"},
        {"RPUSH a 1 2", ":2 16<\"1\""},
        {"LRANGE a 0 -1", "[\"2\", \"1\"]"},
    };
    RUN_CASES(cases);
}

Test(waiters, many_items_and_scores) {
    static const struct fixture_case cases[] = {
        {"BLMPOP 0 2 a b RIGHT COUNT 2", "(waits)"},
        {"%client 12", "+"},
        {"RPUSH b 1 2 3", ":3 11<[\"b\", [\"3\", \"2\"]]"},
        {"BZMPOP 0 1 z MAX COUNT 5", "(waits)"},
        {"%client 13", "+"},
        {"%protocol 3", "+"},
        {"BZPOPMAX z 0", "(waits)"},
        {"%client 14", "+"},
        {"ZADD z 1 a 2.5 b", ":2 12<[\"z\", [[\"b\", \"2.5\"], [\"a\", \"1\"]]]"},
        {"ZADD z 1 a 2.5 b", ":2 13<[\"z\", \"b\", ,2.5]"},
        {"BZPOPMIN z 0", "[\"z\", \"a\", ,1]"},
    };
    RUN_CASES(cases);
}

Test(waiters, time_is_over_by_the_log) {
    static const struct fixture_case cases[] = {
        {"BLPOP k 0.5", "(waits)"},
        {"%client 12", "+"},
        {"BLMOVE k l LEFT LEFT 0.1", "(waits)"},
        {"%client 13", "+"},
        {"BLPOP k 0", "(waits)"},
        {"%client 14", "+"},
        {"%next", ":1100"},
        {"%now 1099", "+"},
        {"%expire 10", ":0"},
        {"%now 1100", "+"},
        {"%expire 10", ":0 12<nil*"},
        {"%next", ":1500"},
        {"RPUSH k x", ":1 11<[\"k\", \"x\"]"},
        {"%next", ":9223372036854775807"},
        {"%now 900000", "+"},
        {"%expire 10", ":0"},
        {"RPUSH k y", ":1 13<[\"k\", \"y\"]"},
        {"BLPOP k x", "-ERR timeout is not a float or out of range"},
        {"BLPOP k nan", "-ERR timeout is not a float or out of range"},
        {"BLPOP k -1", "-ERR timeout is negative"},
        {"BLPOP k 1e300", "-ERR timeout is negative"},
        {"BLPOP k -0.0001", "(waits)"},
        {"%next", ":9223372036854775807"},
    };
    RUN_CASES(cases);
}

Test(waiters, bad_input_changes_nothing) {
    static const struct fixture_case cases[] = {
        {"BLMPOP 1 0 a LEFT", "-ERR numkeys should be greater than 0"},
        {"BLMPOP -1 1 a TOP", "-ERR syntax error"},
        {"BLMPOP 1 2 a LEFT", "-ERR syntax error"},
        {"BLMPOP 1 1 a LEFT COUNT 0", "-ERR count should be greater than 0"},
        {"BLMPOP 1 1 a LEFT FOO 1", "-ERR syntax error"},
        {"BLMPOP -1 1 a LEFT", "-ERR timeout is negative"},
        {"BLMPOP 1 4294967297 a LEFT", "-ERR syntax error"},
        {"BLMOVE a b UP LEFT -1", "-ERR syntax error"},
        {"BLMOVE a b LEFT LEFT -1", "-ERR timeout is negative"},
        {"BZMPOP 1 2 l MIN", "-ERR syntax error"},
        {"SET s 1", "+OK"},
        {"BLPOP s x", "-ERR timeout is not a float or out of range"},
        {"BLPOP none s 1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"BZMPOP 1 2 none s MIN",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"%next", ":9223372036854775807"},
    };
    RUN_CASES(cases);
}

Test(waiters, what_nobody_hears_is_given_back) {
    static const struct fixture_case cases[] = {
        {"BLMPOP 0 1 k LEFT COUNT 2", "(waits)"},
        {"%deaf", "+"},
        {"%client 12", "+"},
        {"RPUSH k a b c", ":3 undo lpush k b a"},
        {"BZPOPMAX z 0", "(waits)"},
        {"%deaf", "+"},
        {"%client 13", "+"},
        {"ZADD z 0.1 a 7 b", ":2 undo zadd z nx 7 b"},
        {"BRPOP l 0", "(waits)"},
        {"%deaf", "+"},
        {"%client 14", "+"},
        {"RPUSH l a b", ":2 undo rpush l b"},
        {"BLMOVE m n LEFT LEFT 0", "(waits)"},
        {"%deaf", "+"},
        {"%client 15", "+"},
        {"RPUSH m a", ":1 14<"}, /* it stands somewhere still */
        {"LRANGE n 0 -1", "[\"a\"]"},
    };
    RUN_CASES(cases);
}

Test(waiters, who_is_gone_is_not_served) {
    static const struct fixture_case cases[] = {
        {"BLPOP k 0", "(waits)"},
        {"%gone", "+"},
        {"%client 21", "+"},
        {"BLPOP k 0", "(waits)"},
        {"%client 12", "+"},
        {"%closed 2", "+"},
        {"RPUSH k x", ":1"},
        {"LLEN k", ":1"},
        {"BLPOP j 0.1", "(waits)"},
        {"%closed 1", "+"},
        {"%next", ":9223372036854775807"},
    };
    RUN_CASES(cases);
}

Test(waiters, who_is_not_heard_keeps_his_place) {
    static const struct fixture_case cases[] = {
        {"BLPOP k 0", "(waits)"}, {"%client 21", "+"}, {"BLPOP k 0", "(waits)"},
        {"%client 12", "+"},      {"%silent 1", "+"},  {"RPUSH k a b", ":2 21<"},
        {"%silent 1", "+"},       {"LLEN k", ":1"},    {"%heard 1", "+ 11<[\"k\", \"b\"]"},
        {"BLPOP k 0", "(waits)"}, {"%client 13", "+"}, {"%silent 1", "+"},
        {"RPUSH k c", ":1"},      {"%closed 1", "+"},  {"LLEN k", ":1"},
    };
    RUN_CASES(cases);
}

/* Random waits, pushes and departures; both storages of the fixture agree after each, and at rest
 * nobody waits beside what it waits for. */
Test(waiters, random_programs_leave_nobody_beside_an_item) {
    static const char *const lines[] = {
        "BLPOP a b 0",
        "BRPOP b c 0",
        "BLMOVE a b LEFT RIGHT 0",
        "BLMPOP 0 2 c a LEFT COUNT 2",
        "BZPOPMIN a z 0",
        "RPUSH a 1 2",
        "RPUSH b 1",
        "RPUSH c 1 2 3",
        "ZADD z 1 m",
        "DEL a b",
        "RENAME c a",
        "SWAPDB 0 1",
        "BLPOP a 0.001",
        "%expire 10",
        "%gone",
        "DEL z",
        "SET b x",
    };
    struct random random;
    random_init(&random, 11);
    struct fixture *fixture = fixture_create();
    bool waits[10] = {false};
    int64_t now_ms = 1000;
    for (int i = 0; i < 20000; i++) {
        unsigned client = (unsigned)random_below(&random, 9) + 1;
        const char *line = lines[random_below(&random, COUNT_OF(lines))];
        if (waits[client] && line[0] == 'B') continue;
        fixture_format(fixture, "%%client 1%u", client);
        fixture_format(fixture, "%%now %lld", (long long)++now_ms);
        const char *answer = fixture_run(fixture, line);
        if (strcmp(answer, "(waits)") == 0) waits[client] = true;
        if (strcmp(line, "%gone") == 0) waits[client] = false;
        for (const char *at = answer; (at = strchr(at, '<')) != NULL; at++)
            if (at - answer >= 3 && at[-3] == ' ' && at[-2] == '1') waits[at[-1] - '0'] = false;
        const struct waiters *waiters = storages_waiters(fixture_storages(fixture));
        cr_assert_eq(waiters_neglected(waiters), 0, "%d: %s", i, line);
    }
    fixture_destroy(fixture);
}
