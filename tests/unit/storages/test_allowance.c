/* Logical sizes, the limit on commands with large results, and the forecast for transactions. The
 * fixture compares the growth of two states after every line, since it is part of the digest. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/forecast.h"
#include "storages/core/keyspace/state.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define TOO_LARGE "-" REPLY_TOO_LARGE

/* Each of these keys has a logical size between 30 and 100 KB. */
static struct fixture *create_sources(void) {
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%level 7");
    fixture_set_checks(fixture, false);
    fixture_run(fixture, "SETRANGE string 50000 x");
    for (int i = 0; i < 500; i++) {
        fixture_format(fixture, "RPUSH list %0100d", i);
        fixture_format(fixture, "SADD set m%070d", i);
        fixture_format(fixture, "HSET hash %d %0100d", i, i);
        fixture_format(fixture, "GEOADD zset 10 %d m%070d", i % 2, i);
        fixture_format(fixture, "XADD stream %d-1 f v%0100d", i + 1, i);
    }
    fixture_set_checks(fixture, true);
    return fixture;
}

static int64_t growth_of(struct fixture *fixture) {
    return storages_meter(fixture_storages(fixture))->growth;
}

Test(allowance, refuses_large_results_before_anything_changes) {
    static const char *const lines[] = {
        "SETBIT to 400000 1",
        "SETRANGE to 50000 x",
        "BITFIELD to SET u8 #50000 1",
        "BITOP NOT to string",
        "COPY string to",
        "COPY list to",
        "COPY set to",
        "COPY hash to",
        "COPY zset to",
        "COPY stream to",
        "SUNIONSTORE to set",
        "SINTERSTORE to set set",
        "SDIFFSTORE to set none",
        "ZUNIONSTORE to 2 zset set",
        "ZINTERSTORE to 2 zset set",
        "ZDIFFSTORE to 2 zset none",
        "ZRANGESTORE to zset 0 -1",
        "GEOSEARCHSTORE to zset FROMLONLAT 10 0 BYRADIUS 500 km",
        "GEORADIUS zset 10 0 500 km STORE to",
        "SORT list STORE to",
        "SORT list BY nosort LIMIT 0 100 GET # GET # GET # GET # STORE to",
    };
    struct fixture *fixture = create_sources();
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        fixture_run(fixture, "%room 20000");
        uint64_t digest = storages_digest(fixture_storages(fixture));
        cr_expect_str_eq(fixture_run(fixture, lines[i]), TOO_LARGE, "%s", lines[i]);
        cr_expect_eq(storages_digest(fixture_storages(fixture)), digest, "%s", lines[i]);

        fixture_run(fixture, "%room 200000");
        int64_t before = growth_of(fixture);
        cr_expect_neq(fixture_run(fixture, lines[i])[0], '-', "%s", lines[i]);
        cr_expect_gt(growth_of(fixture) - before, 20000, "%s", lines[i]);
        cr_expect_str_eq(fixture_run(fixture, "DEL to to to"), ":1");
        cr_expect_eq(growth_of(fixture), before, "DEL credits it once: %s", lines[i]);
    }
    fixture_destroy(fixture);
}

Test(allowance, moving_and_overwriting_cost_nothing) {
    static const char *const lines[] = {
        "MOVE set 1",
        "RENAME hash other",
        "COPY string zset REPLACE",
        "LMOVE list list LEFT RIGHT",
        "BITOP NOT string string",
        "SETBIT string 100 1",
    };
    struct fixture *fixture = create_sources();
    fixture_run(fixture, "BITOP NOT zset string");
    for (size_t i = 0; i < COUNT_OF(lines); i++) {
        fixture_run(fixture, "%room 200000");
        int64_t before = growth_of(fixture);
        cr_expect_neq(fixture_run(fixture, lines[i])[0], '-', "%s", lines[i]);
        cr_expect(llabs(growth_of(fixture) - before) < 100, "%s", lines[i]);
    }
    fixture_destroy(fixture);
}

Test(allowance, a_consumer_gets_fewer_entries_when_memory_runs_out) {
    static const struct fixture_case cases[] = {
        {"%level 7", "+"},
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "(waits)"},
        {"%client 12", "+"},
        {"%group", "+"},
        {"XADD s 1-0 f v", NULL},
        {"XADD s 2-0 f v", NULL},
        {"XADD s 3-0 f v", NULL},
        {"%room 0", "+"},
        {"%end", "+ 11<[[\"s\", [[\"1-0\", [\"f\", \"v\"]]]]]"},
        {"%room 1000", "+"},
        {"XREADGROUP GROUP g c STREAMS s >",
         "[[\"s\", [[\"2-0\", [\"f\", \"v\"]], [\"3-0\", [\"f\", \"v\"]]]]]"},
    };
    RUN_CASES(cases);
}

/* --- logical sizes ---------------------------------------------------------------------------- */

static struct storages *reload(const struct storages *storages) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(storages, &(struct rdb_write_options){0});
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    rdb_writer_destroy(writer);
    struct storages *loaded = storages_create(99);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = loaded, .mode = RDB_LITERAL});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE, "%s",
                 rdb_reader_error(reader));
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    buffer_clear(&file);
    return loaded;
}

Test(allowance, sizes_are_equal_after_a_snapshot) {
    /* Each takes a key's number, a small number, and the width of a value. */
    static const char *const formats[] = {
        "RPUSH l%d %d %0*d",
        "LINSERT l%d BEFORE %d %0*d",
        "LSET l%d %d %0*d",
        "LREM l%d %d %0*d",
        "LTRIM l%d 1 9%d",
        "HSET h%d %d x%0*d",
        "HSET h%d f%d %0*d",
        "HDEL h%d %d f%0*d",
        "HDEL h%d f%d %0*d",
        "SADD s%d %d %0*d",
        "SREM s%d %d %0*d",
        "ZADD z%d %d %0*d",
        "ZREM z%d %d %0*d",
        "XADD x%d MAXLEN 9%d * f %0*d",
        "XGROUP CREATE x%d g%d 0",
        "XREADGROUP GROUP g%d c%d COUNT 3 STREAMS x0 >",
        "XGROUP DELCONSUMER x0 g%d c%d",
        "XGROUP DESTROY x%d g1%d",
        "APPEND a%d %d%0*d",
        "SET n%d %d",
        "EXPIRE h%d 1%d",
    };
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%level 7");
    fixture_run(fixture, "%room 100000000");
    fixture_set_checks(fixture, false);
    struct random random;
    random_init(&random, 1);
    for (int i = 1; i <= 6000; i++) {
        static const int widths[] = {1, 1, 20, 60, 300};
        int key = (int)random_below(&random, 4), number = (int)random_below(&random, 30);
        int width = widths[random_below(&random, key == 0 ? 5 : 4)];
        fixture_format(fixture, formats[random_below(&random, COUNT_OF(formats))], key, number,
                       width, number);
        if (i % 300 != 0) continue;
        struct storages *storages = fixture_storages(fixture), *loaded = reload(storages);
        storages_check(storages);
        cr_assert_eq(storages_meter(loaded)->growth, growth_of(fixture));
        const struct table *table = storages->databases[0].table;
        for (uint32_t k = 0; k < table_size(table); k++) {
            const struct item *item = table_at(table, k);
            cr_assert_eq(
                keyspace_logical_size(storages, item),
                keyspace_logical_size(loaded, keyspace_physical(loaded, 0, item_key(item))), "%.*s",
                (int)item_key(item).size, item_key(item).data);
        }
        storages_destroy(loaded);
    }
    fixture_destroy(fixture);
}

/* --- transactions ----------------------------------------------------------------------------- */

enum { WORDS_MAX = 256 };

/* `text`: commands separated by " ; ". */
static bool fits(struct fixture *fixture, const char *text) {
    struct bytes words[WORDS_MAX];
    struct forecast_command commands[WORDS_MAX];
    uint32_t count = 0, used = 0;
    for (const char *at = text; *at != 0; count++) {
        struct bytes *args = &words[used];
        for (; *at != 0 && *at != ';'; at += strspn(at, " ")) {
            words[used++] = bytes_of(at, strcspn(at, " "));
            at += strcspn(at, " ");
        }
        at += strspn(at, "; ");
        uint32_t size = (uint32_t)(&words[used] - args);
        commands[count] = (struct forecast_command){
            command_lookup(fixture_registry(fixture), args, size), args, size, 0, 0};
    }
    return forecast_admit(fixture_storages(fixture), commands, count) == FORECAST_FITS;
}

Test(allowance, forecasts_a_transaction_without_changing_the_state) {
    static const struct {
        bool fits; /* into 120 KB */
        const char *text;
    } cases[] = {
        {true, "COPY string a ; COPY string b"},
        {false, "COPY string a ; COPY string b ; COPY string c"},
        {false, "COPY string a ; COPY a b ; COPY b c"},
        {false, "COPY string a DB 1 ; COPY string a DB 2 ; COPY string a DB 3"},
        {true, "COPY string a ; DEL a ; COPY string b ; DEL b ; COPY string c ; COPY string d"},
        {true, "DEL string ; COPY string a ; COPY string b ; COPY string c"},
        {true, "BITOP NOT a string ; BITOP NOT a string ; BITOP NOT a string ; BITOP NOT a a"},
        {true, "ZRANGESTORE a zset 0 1 ; ZRANGESTORE b zset 0 1 ; ZRANGESTORE c zset 0 1"},
        {false, "SUNIONSTORE a set ; ZUNIONSTORE b 1 a ; ZUNIONSTORE c 1 b"},
        {false, "SETRANGE a 50000 x ; BITOP NOT b a ; BITOP NOT c b"},
        {true, "SETBIT a 400000 1 ; SETBIT a 400001 1 ; SETBIT a 400002 1"},
        {false, "SETBIT a 400000 1 ; SETBIT b 400000 1 ; BITFIELD c INCRBY u8 #50000 1"},
        {false, "RENAME string a ; SETBIT string 400000 1 ; RENAME string b ; "
                "SETBIT string 400000 1 ; RENAME string c ; SETBIT string 400000 1"},
        {false, "RENAME string a ; COPY a b ; COPY a c ; COPY a d"},
        {false, "MOVE string 1 ; SWAPDB 0 1 ; COPY string a ; COPY string b ; COPY string c"},
        {true, "RPUSH l string ; SORT l BY nosort GET * GET * STORE a"},
        {false, "RPUSH l string string ; SORT l BY nosort GET * GET * STORE a"},
        {false, "SETRANGE v 30000 x ; RPUSH l v v ; SORT l BY nosort GET * GET * STORE a"},
        {true, "SORT list ; SORT list ; SORT list ; SPOP set ; XTRIM stream MAXLEN 0"},
    };
    struct fixture *fixture = create_sources();
    uint64_t digest = storages_digest(fixture_storages(fixture));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        fixture_run(fixture, "%room 120000");
        cr_expect_eq(fits(fixture, cases[i].text), cases[i].fits, "%s", cases[i].text);
        cr_assert_eq(storages_digest(fixture_storages(fixture)), digest, "%s", cases[i].text);
    }
    storages_check(fixture_storages(fixture));
    fixture_destroy(fixture);
}
