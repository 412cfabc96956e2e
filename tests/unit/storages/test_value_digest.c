/* DEBUG DIGEST-VALUE: the answers of redis-server 7.0.15 to the same commands. */
#include "storages/generic/value_digest.h"

#include <criterion/criterion.h>

#include "storages/core/keyspace/state.h"
#include "tests/unit/fixtures/storages_fixture.h"

static void expect_digest(struct fixture *fixture, const char *key, const char *wanted) {
    const struct item *item = keyspace_physical(fixture_storages(fixture), 0, bytes_of_text(key));
    char digest[SHA1_SIZE], text[SHA1_TEXT_SIZE + 1] = {0};
    cr_assert_not_null(item, "%s", key);
    value_digest(fixture_storages(fixture), item, digest);
    sha1_print(digest, text);
    cr_expect_str_eq(text, wanted, "%s: %s", key, text);
}

Test(value_digest, is_that_of_redis) {
    static const struct {
        const char *key, *digest, *lines[3];
    } cases[] = {
        {"s", "36b23a1456b2dce2c3ed252c456761301dba8060", {"SET s hello"}},
        {"i", "e1cf90774e995ae03de66e8109dc5cb9d9c2dc83", {"SET i 12345"}},
        {"t", "0745672cb1bf060476eedeb8a28f5ffe1ff5a2be", {"SET t x EX 1000"}},
        {"l", "b588783a97b9de552a4edf6b164822f247cb5da6", {"RPUSH l a 1 b hello"}},
        {"ints", "2a462a3f51a1db89738ebbeef0c47ce1bbc85246", {"SADD ints 3 1 2"}},
        {"set", "6c563d3f017ec5083ac0b9f29fc635f90a47f2d9", {"SADD set a b c 1"}},
        {"z",
         "cd8a9ddac3e5aa4bc23c6ec7495f35555b2eadfe",
         {"ZADD z 1 a 2.5 b -inf c 0.1 d 1e300 e"}},
        {"h", "375cbe6932ce072550ecd8b64ba7756d118e9f5d", {"HSET h a 1 b 2 c xyz"}},
        {"x",
         "f28a3506ae2469122d6a11b257796fbfe02da036",
         {"XADD x 1-1 f v 7 8", "XADD x 3-5 f w 7 9", "XDEL x 3-9"}},
    };
    struct fixture *fixture = fixture_create();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        for (size_t line = 0; line < 3 && cases[i].lines[line] != NULL; line++)
            fixture_run(fixture, cases[i].lines[line]);
        expect_digest(fixture, cases[i].key, cases[i].digest);
    }
    fixture_destroy(fixture);
}

Test(value_digest, neither_encoding_nor_order_counts) {
    static const char *const lines[] = {
        "SADD ints 2 3 x 1", "SREM ints x",          "HSET h c xyz b 2 other x a 1",
        "HDEL h other",      "ZADD z 2.5 b 1e300 e",
    };
    char name[100] = {0};
    memset(name, 'n', sizeof(name) - 1); /* too long for a packed list */
    struct fixture *fixture = fixture_create();
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        fixture_run(fixture, lines[i]);
    fixture_format(fixture, "ZADD z 7 %s", name);
    fixture_format(fixture, "ZREM z %s", name);
    fixture_run(fixture, "ZADD z 0.1 d 1 a -inf c");
    cr_expect_str_eq(fixture_run(fixture, "OBJECT ENCODING ints"), "\"hashtable\"");
    cr_expect_str_eq(fixture_run(fixture, "OBJECT ENCODING z"), "\"skiplist\"");
    expect_digest(fixture, "ints", "2a462a3f51a1db89738ebbeef0c47ce1bbc85246");
    expect_digest(fixture, "h", "375cbe6932ce072550ecd8b64ba7756d118e9f5d");
    expect_digest(fixture, "z", "cd8a9ddac3e5aa4bc23c6ec7495f35555b2eadfe");
    fixture_destroy(fixture);
}
