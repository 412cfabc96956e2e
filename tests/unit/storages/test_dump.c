/* DUMP and RESTORE: dumps of redis-server 7.0.15 are taken, and nothing that is damaged. */
#include <criterion/criterion.h>

#include "base/crc64.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_codec.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define HELLO "\"\\x00\\x05hello\\x0a\\x00\\x63\\x72\\xdf\\x76\\x65\\x34\\x20\\x0a\""
#define LIST                                                                                       \
    "\"\\x12\\x01\\x02\\x0f\\x0f\\x00\\x00\\x00\\x03\\x00\\x81\\x61\\x02\\x01\\x01\\x81\\x62\\x02" \
    "\\xff\\x0a\\x00\\x90\\x43\\xa3\\x4c\\xeb\\x8e\\x1b\\x1c\""
#define INTSET                                                                                     \
    "\"\\x0b\\x0e\\x02\\x00\\x00\\x00\\x03\\x00\\x00\\x00\\x01\\x00\\x02\\x00\\x2c\\x01\\x0a\\x00" \
    "\\xe5\\x10\\xb2\\x8e\\x7b\\x95\\x29\\xaa\""
#define SORTED_SET                                                                                 \
    "\"\\x11\\x0f\\x0f\\x00\\x00\\x00\\x02\\x00\\x81\\x6d\\x02\\x83\\x31\\x2e\\x35\\x04\\xff\\x0a" \
    "\\x00\\x49\\xd9\\x87\\x60\\x78\\x25\\x4e\\x8a\""

Test(dump, dumps_of_redis_are_restored) {
    static const struct fixture_case cases[] = {
        {"RESTORE s 0 " HELLO, "+OK"},
        {"GET s", "\"hello\""},
        {"TTL s", ":-1"},
        {"RESTORE l 0 " LIST, "+OK"},
        {"LRANGE l 0 -1", "[\"a\", \"1\", \"b\"]"},
        {"RESTORE i 0 " INTSET, "+OK"},
        {"SMEMBERS i", "[\"1\", \"2\", \"300\"]"},
        {"OBJECT ENCODING i", "\"intset\""},
        {"RESTORE z 0 " SORTED_SET, "+OK"},
        {"ZRANGE z 0 -1 WITHSCORES", "[\"m\", \"1.5\"]"},
        {"RESTORE s 0 " HELLO, "-BUSYKEY Target key name already exists."},
        {"RESTORE s 5000 " LIST " REPLACE IDLETIME 3", "+OK"},
        {"PTTL s", ":5000"},
        {"TYPE s", "+list"},
        {"RESTORE s 900 " HELLO " REPLACE ABSTTL", "+OK"}, /* it is 1000 */
        {"EXISTS s", ":0"},
        {"RESTORE s 1500 " HELLO " ABSTTL FREQ 1", "+OK"},
        {"PTTL s", ":500"},
        {"DUMP none", "nil"},
        {"RESTORE-ASKING s 0 " HELLO, "-BUSYKEY Target key name already exists."},
        {"RESTORE-ASKING s 0 " INTSET " REPLACE", "+OK"},
        {"SCARD s", ":3"},
    };
    RUN_CASES(cases);
}

/* How a list came about does not show: a script may write what DUMP has answered. */
Test(dump, equal_lists_have_equal_dumps) {
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    fixture_run(fixture, "RPUSH b gone");
    for (int i = 0; i < 2000; i++) {
        fixture_format(fixture, "LPUSH a item-%d", 1999 - i);
        fixture_format(fixture, "RPUSH b item-%d", i);
    }
    fixture_run(fixture, "LPOP b");
    struct buffer first = {0};
    const char *answer = fixture_run(fixture, "DUMP a");
    buffer_append(&first, answer, strlen(answer) + 1);
    cr_expect_str_eq(fixture_run(fixture, "DUMP b"), first.data);
    buffer_clear(&first);
    fixture_destroy(fixture);
}

/* Deleting inside a transaction or script leaves holes in the value's table until the unit ends. */
Test(dump, skips_elements_deleted_in_the_same_unit) {
    static const struct {
        const char *fill, *remove, *read, *rest;
    } cases[] = {
        {"SADD k a b c", "SREM k a", "SMEMBERS copy", "[\"b\", \"c\"]"},
        {"SADD k a b c", "SREM k c b", "SMEMBERS copy", "[\"a\"]"},
        {"HSET k a 1 b 2 c 3", "HDEL k b", "HVALS copy", "[\"1\", \"3\"]"},
        {"HSET k a 1 b 2 c 3", "HDEL k a c", "HVALS copy", "[\"2\"]"},
        {"ZADD k 1 a 2 b 3 c", "ZREM k a", "ZRANGE copy 0 -1", "[\"b\", \"c\"]"},
        {"ZADD k 1 a 2 b 3 c", "ZPOPMAX k 2", "ZRANGE copy 0 -1", "[\"a\"]"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = fixture_create();
        fixture_run(fixture, "RAFT SET hash-max-listpack-entries 0 zset-max-listpack-entries 0");
        fixture_run(fixture, cases[i].fill);
        fixture_run(fixture, "%group");
        fixture_run(fixture, cases[i].remove);
        struct buffer line = {0};
        buffer_append_format(&line, "RESTORE copy 0 %s%c", fixture_run(fixture, "DUMP k"), 0);
        fixture_run(fixture, "%end");
        cr_expect_str_eq(fixture_run(fixture, line.data), "+OK", "%s", cases[i].remove);
        cr_expect_str_eq(fixture_run(fixture, cases[i].read), cases[i].rest);
        buffer_clear(&line);
        fixture_destroy(fixture);
    }
}

Test(dump, bad_input_changes_nothing) {
    static const struct fixture_case cases[] = {
        {"RESTORE s x " HELLO, "-ERR value is not an integer or out of range"},
        {"RESTORE s -1 " HELLO, "-ERR Invalid TTL value, must be >= 0"},
        {"RESTORE s 0 " HELLO " FOO", "-ERR syntax error"},
        {"RESTORE s 0 " HELLO " IDLETIME", "-ERR syntax error"},
        {"RESTORE s 0 " HELLO " IDLETIME 1 FREQ 1", "-ERR syntax error"},
        {"RESTORE s 0 " HELLO " IDLETIME -1", "-ERR Invalid IDLETIME value, must be >= 0"},
        {"RESTORE s 0 " HELLO " FREQ 256", "-ERR Invalid FREQ value, must be >= 0 and <= 255"},
        {"RESTORE s 0 x", "-ERR DUMP payload version or checksum are wrong"},
        {"RESTORE s 0 \"\"", "-ERR DUMP payload version or checksum are wrong"},
        {"EXISTS s", ":0"},
    };
    RUN_CASES(cases);
}

Test(dump, who_waits_for_the_key_gets_what_is_restored) {
    static const struct fixture_case cases[] = {
        {"BLPOP l 0", "(waits)"},
        {"%client 12", "+"},
        {"RESTORE l 0 " LIST, "+OK 11<[\"l\", \"a\"]"},
    };
    RUN_CASES(cases);
}

/* The sum would show these; a value that somebody made up has the right one. */
Test(dump, no_cut_or_changed_value_is_taken_for_another_one_s_memory) {
    static const unsigned char list[] = {0x12, 1,   2, 0x0f, 0x0f, 0,    0,   0, 3,   0,
                                         0x81, 'a', 2, 1,    1,    0x81, 'b', 2, 0xff};
    struct storages *storages = storages_create(1);
    for (size_t size = 0; size < sizeof(list); size++)
        cr_expect_null(rdb_read_value(storages, BYTES("k"), bytes_of(list, size)));
    char changed[sizeof(list) + 1];
    for (size_t at = 0; at < sizeof(list); at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            memcpy(changed, list, sizeof(list));
            changed[at] = (char)(changed[at] ^ 1 << bit);
            struct item *item =
                rdb_read_value(storages, BYTES("k"), bytes_of(changed, sizeof(list)));
            if (item != NULL) keyspace_release(storages, item);
        }
    }
    memcpy(changed, list, sizeof(list));
    cr_expect_null(rdb_read_value(storages, BYTES("k"), bytes_of(changed, sizeof(changed))));
    storages_destroy(storages);
}
