/* Keyspace events beyond what the corpus compares with Redis: expiry, and who hears what when. */
#include <criterion/criterion.h>

#include "storages/core/keyspace/events.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/event_classes.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define HEARD(event, key) " 11<[\"message\", \"__keyevent@0__:" event "\", \"" key "\"]"
#define LISTEN(event)                                                                              \
    { "SUBSCRIBE __keyevent@0__:" event, NULL }

Test(events, expired_keys_are_told_by_whatever_removes_them) {
    static const struct fixture_case cases[] = {
        {"%events", NULL},
        LISTEN("expired"),
        LISTEN("new"),
        LISTEN("set"),
        {"SET a 1 PX 10", "+OK" HEARD("new", "a") HEARD("set", "a")},
        {"SET b 1 PX 20", "+OK" HEARD("new", "b") HEARD("set", "b")},
        {"SET c 1 PX 30", "+OK" HEARD("new", "c") HEARD("set", "c")},
        {"SET d 1 PX 40", "+OK" HEARD("new", "d") HEARD("set", "d")},
        {"%now 1035", NULL},
        /* A read leaves it in place, and says nothing. */
        {"GET a", "nil"},
        {"DEL a", ":0" HEARD("expired", "a")},
        /* What is written over an expired key is new. */
        {"SET b 2", "+OK" HEARD("expired", "b") HEARD("new", "b") HEARD("set", "b")},
        {"%expire 10", ":1" HEARD("expired", "c")},
        {"%now 1040", NULL},
        {"SADD s x", ":1" HEARD("new", "s")},
        {"SUNIONSTORE d s", ":1" HEARD("expired", "d") HEARD("new", "d")},
        {"%expire 10", ":0"},
    };
    RUN_CASES(cases);
}

/* The key's own memory is gone by then. */
Test(events, a_group_tells_all_when_it_ends) {
    static const struct fixture_case cases[] = {
        {"%events", NULL},
        {"PSUBSCRIBE __keyspace*", NULL},
        {"%group", NULL},
        {"SET key 1", "+OK"},
        {"DEL key", ":1"},
        {"LPUSH key x", ":1"},
        {"LPOP key", "\"x\""},
        {"%end", "+ 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"new\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"set\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"del\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"new\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"lpush\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"lpop\"]"
                 " 11<[\"pmessage\", \"__keyspace*\", \"__keyspace@0__:key\", \"del\"]"},
    };
    RUN_CASES(cases);
}

static const char *const lines[] = {"SET a 1 PX 10", "INCR a",  "RPUSH l x y", "RENAME l m",
                                    "%now 2000",     "SET a 1", "LPOP m 5",    "COPY a c"};

/* Nodes of older versions, which tell nothing, compare theirs with it. */
Test(events, the_rolling_digest_knows_nothing_of_them) {
    uint64_t digests[2];
    for (int listens = 0; listens < 2; listens++) {
        struct fixture *fixture = fixture_create();
        struct storages *storages = fixture_storages(fixture);
        fixture_set_checks(fixture, false);
        storages_settings(storages)->notify_keyspace_events = listens ? EVENTS_ALL : 0;
        events_follow_setting(storages);
        for (size_t i = 0; i < COUNT_OF(lines); i++)
            fixture_run(fixture, lines[i]);
        digests[listens] = storages_rolling_digest(storages);
        fixture_destroy(fixture);
    }
    cr_expect_eq(digests[0], digests[1]);
}

/* Older nodes would refuse it. */
Test(events, the_setting_belongs_to_a_level) {
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    const char *refused = "-ERR notify-keyspace-events is not known to all nodes yet";
    cr_expect_str_eq(fixture_run(fixture, "RAFT SET notify-keyspace-events 0"), refused);
    cr_expect_str_eq(
        fixture_run(fixture, "RAFT SET set-max-intset-entries 5 notify-keyspace-events 0"),
        refused);
    fixture_destroy(fixture);
}

#define HEARD_FIELDS(event, text) " 11<[\"message\", \"__subkeyevent@0__:" event "\", \"" text "\"]"

Test(events, subkey_events_name_expired_fields) {
    static const struct fixture_case cases[] = {
        {"%level 9", NULL},
        {"%events", NULL},
        {"HSETEX packed PX 10 FIELDS 2 a 1 b 2", ":1"},
        {"RAFT SET hash-max-listpack-entries 0", "+OK"},
        {"HSETEX table PX 20 FIELDS 2 c 1 d 2", ":1"},
        {"SUBSCRIBE __subkeyevent@0__:hexpired __subkeyevent@0__:hset", NULL},
        {"%now 1020", NULL},
        {"HSET packed a 3",
         ":1" HEARD_FIELDS("hexpired", "6:packed|1:a") HEARD_FIELDS("hset", "6:packed|1:a")},
        {"%expire 100",
         ":3" HEARD_FIELDS("hexpired", "6:packed|1:b") HEARD_FIELDS("hexpired", "5:table|1:d,1:c")},
    };
    RUN_CASES(cases);
}

Test(events, a_long_key_has_no_channel_for_each_field) {
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%level 9");
    fixture_run(fixture, "%events");
    fixture_run(fixture, "PSUBSCRIBE __subkeyspaceitem@*");
    cr_expect(strstr(fixture_format(fixture, "HSET %01024d f v", 0), "pmessage") != NULL);
    cr_expect_str_eq(fixture_format(fixture, "HSET %01025d f v", 0), ":1");
    fixture_destroy(fixture);
}
