/* Compare-and-set and the other newer options of string, bitmap, sorted-set and geo commands: the
 * behavior that the corpus cannot compare with a real server. */
#include <criterion/criterion.h>

#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define SYNTAX_ERROR "-ERR syntax error"

Test(conditions, newer_options_return_the_old_errors_below_their_level) {
    static const struct {
        const char *line, *below, *from;
    } cases[] = {
        {"SET k b IFEQ a", SYNTAX_ERROR, "+OK"},
        {"SET k b IFNE b", SYNTAX_ERROR, "nil"},
        {"SET k b IFDEQ 0123456789abcdef", SYNTAX_ERROR, "nil"},
        {"SET k b IFDNE 0123456789abcdef", SYNTAX_ERROR, "+OK"},
        {"BITCOUNT k 0", SYNTAX_ERROR, ":3"},
        {"BITOP DIFF d k k", SYNTAX_ERROR, ":1"},
        {"BITOP ONE d k", SYNTAX_ERROR, ":1"},
        {"ZRANK z a WITHSCORE", "-ERR wrong number of arguments for 'zrank' command",
         "[:0, \"5\"]"},
        {"ZSCAN z 0 NOSCORES", SYNTAX_ERROR, "[\"0\", [\"a\"]]"},
        {"ZUNIONSTORE d 1 z AGGREGATE COUNT", SYNTAX_ERROR, ":1"},
        {"GEOSEARCHSTORE d g BYPOLYGON 3 0 0 5 0 0 5", SYNTAX_ERROR, ":1"},
        {"RAFT SET notify-keyspace-events 16384",
         "-ERR the event classes 'aocSTIV' require feature level 9: upgrade all nodes first",
         "+OK"},
    };
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%level 8");
    fixture_run(fixture, "SET k a");
    fixture_run(fixture, "ZADD z 5 a");
    fixture_run(fixture, "GEOADD g 1 1 a");
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(fixture_run(fixture, cases[i].line), cases[i].below, "%s", cases[i].line);
    fixture_run(fixture, "%level 9");
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(fixture_run(fixture, cases[i].line), cases[i].from, "%s", cases[i].line);
    fixture_destroy(fixture);
}

Test(conditions, an_expired_key_is_missing) {
    static const struct fixture_case cases[] = {
        {"%level 9", NULL},
        {"MSETEX 4 a 1 b 1 c 1 d 1 PX 10", ":1"},
        {"%now 1010", NULL},
        {"DIGEST a", "nil"},
        {"DELIFEQ a 1", ":0"},
        {"DELEX a", ":0"},
        {"SET a 2 IFEQ 1", "nil"},
        {"SET b 2 IFNE 1 KEEPTTL", "+OK"},
        {"PTTL b", ":-1"},
        {"INCREX c PX 30 ENX", "[:1, :1]"},
        {"PTTL c", ":30"},
        {"MSETEX 1 d 2 XX", ":0"},
        {"MSETEX 1 d 2 NX KEEPTTL", ":1"},
        {"PTTL d", ":-1"},
    };
    RUN_CASES(cases);
}

/* Redis 8.8 sends the old value and then the error. */
Test(conditions, a_bad_digest_with_get_has_one_reply) {
    static const struct fixture_case cases[] = {
        {"%level 9", NULL},
        {"SET k a", "+OK"},
        {"SET k b IFDNE short GET", "-ERR must be exactly 16 hexadecimal characters"},
        {"GET k", "\"a\""},
    };
    RUN_CASES(cases);
}

Test(conditions, a_polygon_is_planar_and_may_span_the_map) {
    static const struct fixture_case cases[] = {
        {"%level 9", NULL},
        {"GEOADD g 179 0 east -179 0 west 0 0 middle 0 85 north", ":4"},
        {"GEOSEARCH g BYPOLYGON 4 170 -5 -170 -5 -170 5 170 5", "[\"middle\"]"},
        {"GEOSEARCHSTORE d g BYPOLYGON 4 -180 -85.05112878 180 -85.05112878 180 85.05112878 -180 "
         "85.05112878",
         ":4"},
    };
    RUN_CASES(cases);
}

Test(conditions, a_polygon_search_stays_within_the_work_budget) {
    enum { MEMBERS = 2000, VERTICES = 999, BUDGET = 1000 * 1000 };
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%level 9");
    fixture_set_checks(fixture, false);
    for (int i = 0; i < MEMBERS; i++)
        fixture_format(fixture, "GEOADD g 1 1 m%d", i);
    cr_assert_str_eq(fixture_format(fixture, "RAFT SET command-budget %d", BUDGET), "+OK");
    cr_expect_str_eq(fixture_run(fixture, "GEOSEARCHSTORE d g BYPOLYGON 3 0 0 5 0 0 5 COUNT 1"),
                     ":1");
    struct bytes args[5 + 2 * VERTICES] = {BYTES("GEOSEARCHSTORE"), BYTES("d"), BYTES("g"),
                                           BYTES("BYPOLYGON"), BYTES("999")};
    for (size_t i = 5; i < COUNT_OF(args); i++)
        args[i] = i % 3 == 0 ? BYTES("5") : BYTES("0");
    const char *reply = fixture_run_args(fixture, args, COUNT_OF(args));
    cr_expect(strstr(reply, "command-budget") != NULL, "%s", reply);
    cr_expect_str_eq(fixture_run(fixture, "ZCARD d"), ":1");
    fixture_destroy(fixture);
}

static uint64_t work_of(struct fixture *fixture, const char *line) {
    uint64_t before = work_done(fixture_storages(fixture));
    cr_expect_str_eq(fixture_run(fixture, line), ":1", "%s", line);
    return work_done(fixture_storages(fixture)) - before;
}

Test(conditions, msetex_counts_work_for_every_key) {
    enum { KEYS = 4 };
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 9");
    (void)fixture_run(fixture, "MSET a 1 b 1 c 1 d 1");
    uint64_t lookups = KEYS * cost_of_table_lookup(KEYS);
    uint64_t plain = work_of(fixture, "MSETEX 4 a 2 b 2 c 2 d 2");
    cr_expect_geq(plain, lookups);
    cr_expect_geq(work_of(fixture, "MSETEX 4 a 3 b 3 c 3 d 3 XX"), plain + lookups);
    cr_expect_geq(work_of(fixture, "MSETEX 4 a 4 b 4 c 4 d 4 EX 9"), plain + KEYS);
    fixture_destroy(fixture);
}
