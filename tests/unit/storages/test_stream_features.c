/* What Redis 7.2 to 8.8 added to streams. The corpus compares replies with Redis 8.8; these tests
 * cover what depends on time, blocking, the feature level, the setting, and files. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/structures/event_classes.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define REDIS_8                                                                                    \
    { "RAFT SET redis-compatibility 1", "+OK" }
#define REDIS_7                                                                                    \
    { "RAFT SET redis-compatibility 0", "+OK" }
#define THREE_ENTRIES                                                                              \
    {"XADD s 1 a 1", NULL}, {"XADD s 2 a 2", NULL}, {"XADD s 3 a 3", NULL}, {                      \
        "XGROUP CREATE s g 0", "+OK"                                                               \
    }
#define INVALID_ID "-ERR Invalid stream ID specified as stream command argument"
#define ENTRY(n) "\"" #n "-0\", [\"a\", \"" #n "\"]"

static struct fixture *fixture_after(const char *const *lines, size_t count) {
    struct fixture *fixture = fixture_create();
    (void)fixture_run(fixture, "%level 9");
    for (size_t i = 0; i < count; i++) {
        const char *answer = fixture_run(fixture, lines[i]);
        cr_assert_neq(answer[0], '-', "%s: %s", lines[i], answer);
    }
    return fixture;
}

static const struct item *item_of(struct fixture *fixture) {
    return keyspace_physical(fixture_storages(fixture), 0, BYTES("s"));
}

static const struct stream *stream_of(struct fixture *fixture) {
    return item_value(item_of(fixture));
}

/* --- the level and the setting ---------------------------------------------------------------- */

Test(stream_features, new_options_give_the_old_errors_at_level_8) {
    static const struct fixture_case cases[] = {
        {"%level 8", "+"},
        THREE_ENTRIES,
        {"XADD s KEEPREF * a 1", INVALID_ID},
        {"XADD s IDMP p i * a 1", INVALID_ID},
        {"XADD s IDMPAUTO p * a 1", INVALID_ID},
        {"XTRIM s MAXLEN 0 ACKED", "-ERR syntax error"},
        {"XREAD STREAMS s +", INVALID_ID},
        {"XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "-ERR syntax error"},
        {"%level 9", "+"},
        {"XREAD STREAMS s +", "[[\"s\", [[" ENTRY(3) "]]]]"},
        {"XTRIM s MAXLEN 2 DELREF", ":1"},
    };
    RUN_CASES(cases);
}

Test(stream_features, the_setting_can_be_switched_both_ways) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        THREE_ENTRIES,
        {"XREADGROUP GROUP g old STREAMS s >", NULL},
        {"%now 1100", "+"},
        {"XREADGROUP GROUP g new STREAMS s >", "nil*"},
        {"XINFO CONSUMERS s g", "[[\"name\", \"old\", \"pending\", :3, \"idle\", :100]]"},
        REDIS_8,
        {"XREADGROUP GROUP g new STREAMS s >", "nil*"},
        {"%now 1150", "+"},
        {"XAUTOCLAIM s g old 9999 0", NULL},
        {"%now 1160", "+"},
        {"XINFO CONSUMERS s g",
         "[[\"name\", \"new\", \"pending\", :0, \"idle\", :60, \"inactive\", :-1], "
         "[\"name\", \"old\", \"pending\", :3, \"idle\", :10, \"inactive\", :160]]"},
        {"XDEL s 3", ":1"},
        {"XSETID s 2",
         "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"},
        REDIS_7,
        {"XSETID s 2", "+OK"},
        {"XINFO CONSUMERS s g", "[[\"name\", \"new\", \"pending\", :0, \"idle\", :60], "
                                "[\"name\", \"old\", \"pending\", :3, \"idle\", :10]]"},
    };
    RUN_CASES(cases);
}

/* As Redis 7.0 and 8.8 do; neither sends one for XGROUP, XNACK or XDELEX. */
Test(stream_features, group_commands_send_keymiss_from_level_10) {
    static const struct {
        const char *line;
        bool sends;
    } commands[] = {
        {"XREADGROUP GROUP g c STREAMS s t > >", true},
        {"XACK s g 1", true},
        {"XACKDEL s g IDS 1 1", true},
        {"XCLAIM s g c 0 1", true},
        {"XAUTOCLAIM s g c wrong 0", true},
        {"XGROUP DESTROY s g", false},
        {"XNACK s g FAIL IDS 1 1", false},
        {"XDELEX s IDS 1 1", false},
    };
    static const char *const lines[] = {"%client 12", "SUBSCRIBE __keyevent@0__:keymiss",
                                        "%client 11"};
    struct fixture *fixture = fixture_after(lines, COUNT_OF(lines));
    cr_assert_str_eq(
        fixture_format(fixture, "RAFT SET notify-keyspace-events %d", EVENTS_BY_NAME | EVENT_MISS),
        "+OK");
    for (int level = 9; level <= 10; level++) {
        if (level == 10) (void)fixture_run(fixture, "%level 10");
        for (size_t i = 0; i < COUNT_OF(commands); i++) {
            const char *answer = fixture_run(fixture, commands[i].line);
            cr_expect_eq(strstr(answer, "keymiss\", \"s\"") != NULL,
                         level == 10 && commands[i].sends, "%s: %s", commands[i].line, answer);
        }
    }
    fixture_destroy(fixture);
}

Test(stream_features, blocked_readers_follow_the_setting) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        {"XGROUP CREATE s g 0 MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"DEL s", ":1 11<-UNBLOCKED the stream key no longer exists"},
        {"XGROUP CREATE s g 0 MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", NULL},
        {"%client 11", "+"},
        REDIS_8,
        {"SET s x", "+OK 12<-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"XGROUP CREATE t g 0 MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g c BLOCK 0 STREAMS t >", NULL},
        {"%client 12", "+"},
        {"DEL t",
         ":1 11<-NOGROUP No such key 't' or consumer group 'g' in XREADGROUP with GROUP option"},
    };
    RUN_CASES(cases);
}

/* --- CLAIM ------------------------------------------------------------------------------------ */

Test(stream_features, claim_takes_nacked_then_idle_then_new_entries) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        THREE_ENTRIES,
        {"XREADGROUP GROUP g c STREAMS s >", NULL},
        {"%now 1100", "+"},
        {"XCLAIM s g c 0 1 JUSTID", NULL},
        {"XNACK s g SILENT IDS 1 3", ":1"},
        {"XADD s 4 a 4", NULL},
        {"%now 1150", "+"},
        {"XREADGROUP GROUP g d CLAIM 50 STREAMS s >",
         "[[\"s\", [[" ENTRY(3) ", :1150, :0], [" ENTRY(2) ", :150, :1], [" ENTRY(
             1) ", :50, :1], [" ENTRY(4) ", :0, :0]]]]"},
        {"XREADGROUP GROUP g d CLAIM 1 STREAMS s >", "nil*"},
        {"XDEL s 1", ":1"},
        {"XREADGROUP GROUP g e CLAIM 0 COUNT 1 STREAMS s >", "[[\"s\", [[" ENTRY(2) ", :0, :2]]]]"},
        {"XREADGROUP GROUP g e CLAIM 0 COUNT 1 STREAMS s s > >",
         "[[\"s\", [[" ENTRY(2) ", :0, :3]]]]"},
        {"XGROUP DELCONSUMER s g d", ":3"},
        {"XPENDING s g - + 9", "[[\"2-0\", \"e\", :0, :4]]"},
    };
    RUN_CASES(cases);
}

Test(stream_features, a_blocked_claim_runs_when_an_entry_becomes_idle) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        {"XGROUP CREATE s g 0 MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g plain BLOCK 0 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"XREADGROUP GROUP g slow BLOCK 900 CLAIM 300 STREAMS s >", NULL},
        {"%client 13", "+"},
        {"XREADGROUP GROUP g fast BLOCK 0 CLAIM 100 STREAMS s >", NULL},
        {"%client 14", "+"},
        {"%next", ":1900"},
        {"XADD s 1 a 1", "\"1-0\" 11<[[\"s\", [[" ENTRY(1) "]]]]"},
        {"%next", ":1100"},
        {"%now 1100", "+"},
        {"%expire 9", ":0 13<[[\"s\", [[" ENTRY(1) ", :100, :1]]]]"},
        {"%now 1300", "+"},
        {"%expire 9", ":0"}, /* delivered again meanwhile */
        {"%next", ":1400"},
        {"XACK s g 1", ":1"},
        {"%now 1400", "+"},
        {"%expire 9", ":0"},
        {"%next", ":1900"},
        {"%now 1900", "+"},
        {"%expire 9", ":0 12<nil*"},
    };
    RUN_CASES(cases);
}

/* The work of one XADD that wakes five clients, behind `count` deleted pending entries. */
static uint64_t work_of_waking_claims(int count) {
    static const char *const lines[] = {"XGROUP CREATE s g 0 MKSTREAM"};
    struct fixture *fixture = fixture_after(lines, COUNT_OF(lines));
    fixture_set_checks(fixture, false);
    for (int i = 1; i <= count; i++)
        (void)fixture_format(fixture, "XADD s %d a 1", i);
    (void)fixture_run(fixture, "XREADGROUP GROUP g c STREAMS s >");
    for (int i = 1; i <= count / 2; i++)
        cr_assert_str_eq(fixture_format(fixture, "XNACK s g FAIL IDS 1 %d", i), ":1");
    (void)fixture_run(fixture, "XTRIM s MAXLEN 0");
    (void)fixture_run(fixture, "%now 2000");
    for (int client = 12; client <= 16; client++) {
        (void)fixture_format(fixture, "%%client %d", client);
        (void)fixture_run(fixture, "XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >");
    }
    (void)fixture_run(fixture, "%client 11");
    uint64_t before = work_done(fixture_storages(fixture));
    cr_expect_not_null(strstr(fixture_run(fixture, "XADD s 9999 a 1"), " 12<"));
    uint64_t work = work_done(fixture_storages(fixture)) - before;
    fixture_destroy(fixture);
    return work;
}

Test(stream_features, blocked_claims_do_not_rescan_deleted_entries) {
    cr_expect_eq(work_of_waking_claims(1000), work_of_waking_claims(10));
}

/* After XSETID, XCLAIM or XNACK, a live entry lies where only deleted ones were. */
Test(stream_features, a_blocked_claim_finds_an_entry_among_deleted_ones) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        THREE_ENTRIES,
        {"XREADGROUP GROUP g c STREAMS s >", NULL},
        {"XTRIM s MAXLEN 0", ":3"},
        {"%now 2000", "+"},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"XSETID s 1", "+OK"},
        {"XADD s 2 a 2", "\"2-0\" 11<[[\"s\", [[" ENTRY(2) ", :1000, :1]]]]"},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >", NULL},
        {"%client 11", "+"},
        {"XCLAIM s g c 0 2 IDLE 1500 JUSTID",
         "[\"2-0\"] 12<[[\"s\", [[" ENTRY(2) ", :1500, :2]]]]"},
        {"XNACK s g FAIL IDS 1 1", ":1"},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"XACK s g 1", ":1"},
        {"XNACK s g FAIL IDS 1 2", ":1 11<[[\"s\", [[" ENTRY(2) ", :2000, :3]]]]"},
    };
    RUN_CASES(cases);
}

Test(stream_features, a_deleted_entry_that_is_not_idle_enough_sets_the_retry_time) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        THREE_ENTRIES,
        {"XREADGROUP GROUP g c COUNT 1 STREAMS s >", NULL},
        {"%now 1200", "+"},
        {"XREADGROUP GROUP g c STREAMS s >", NULL},
        {"XTRIM s MAXLEN 0", ":3"},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 500 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"%now 1300", "+"},
        {"XREADGROUP GROUP g e BLOCK 0 CLAIM 50 STREAMS s >", NULL},
        {"%client 13", "+"},
        {"XNACK s g FAIL IDS 1 3", ":1"},
        {"%next", ":1500"},
    };
    RUN_CASES(cases);
}

/* Each # becomes a digit from 1 to 9. */
static void draw_claim_line(struct random *random, char line[static 80]) {
    static const char *const patterns[] = {
        "XADD s 0-* a 1",
        "XADD s 0-* a 1",
        "XADD s 0-* a 1",
        "XDEL s 0-# 0-#",
        "XTRIM s MAXLEN #",
        "XTRIM s MAXLEN 0",
        "XSETID s 0-#",
        "XGROUP SETID s g 0",
        "XACK s g 0-#",
        "XNACK s g FAIL IDS 2 0-# 0-#",
        "XCLAIM s g c 0 0-# 0-# 0-# IDLE #00 FORCE",
        "XREADGROUP GROUP g c STREAMS s >",
        "XREADGROUP GROUP g d COUNT 1 BLOCK #00 CLAIM #0 STREAMS s >",
        "XREADGROUP GROUP g d BLOCK #00 CLAIM # STREAMS s >",
        "XREADGROUP GROUP g d BLOCK #00 CLAIM 0 STREAMS s >",
    };
    snprintf(line, 80, "%s", patterns[random_below(random, COUNT_OF(patterns))]);
    for (char *at = line; (at = strchr(at, '#')) != NULL;)
        *at = (char)('1' + random_below(random, 9));
}

/* The second fixture loses the cache before each line, as a restarted node does. */
static void run_with_and_without_cache(struct fixture *const *pair, const char *line,
                                       uint64_t seed) {
    stream_groups_forget_deleted(stream_of(pair[1])->groups);
    const char *with = fixture_run(pair[0], line), *without = fixture_run(pair[1], line);
    cr_assert_str_eq(with, without, "seed %llu: %s", (unsigned long long)seed, line);
}

Test(stream_features, the_cache_of_deleted_entries_changes_no_result) {
    static const char *const lines[] = {"XGROUP CREATE s g 0 MKSTREAM"};
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct fixture *pair[2];
        struct random random;
        char line[80];
        random_init(&random, seed);
        for (int i = 0; i < 2; i++) {
            pair[i] = fixture_after(lines, COUNT_OF(lines));
            fixture_set_checks(pair[i], false);
        }
        for (int step = 0, now_ms = 1000; step < 200; step++) {
            now_ms += 10 * (int)random_below(&random, 3);
            snprintf(line, sizeof(line), "%%now %d", now_ms);
            run_with_and_without_cache(pair, line, seed);
            run_with_and_without_cache(pair, "%expire 9", seed);
            snprintf(line, sizeof(line), "%%client %d", 11 + step % 9);
            run_with_and_without_cache(pair, line, seed);
            run_with_and_without_cache(pair, "%gone", seed);
            draw_claim_line(&random, line);
            run_with_and_without_cache(pair, line, seed);
            run_with_and_without_cache(pair, "%next", seed);
        }
        for (int i = 0; i < 2; i++)
            fixture_destroy(pair[i]);
    }
}

Test(stream_features, xnack_and_xclaim_wake_a_blocked_claim) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        THREE_ENTRIES,
        {"XREADGROUP GROUP g c STREAMS s >", NULL},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 500 STREAMS s >", NULL},
        {"%client 12", "+"},
        {"XNACK s g FAIL IDS 1 2", ":1 11<[[\"s\", [[" ENTRY(2) ", :1000, :1]]]]"},
        {"XREADGROUP GROUP g d BLOCK 0 CLAIM 500 STREAMS s >", NULL},
        {"%client 11", "+"},
        {"%next", ":1500"},
        {"XCLAIM s g c 0 3 IDLE 400 JUSTID", "[\"3-0\"]"},
        {"%next", ":1100"},
        {"%now 1100", "+"},
        {"%expire 9", ":0 12<[[\"s\", [[" ENTRY(3) ", :500, :1]]]]"},
    };
    RUN_CASES(cases);
}

Test(stream_features, a_blocked_claim_waits_for_the_end_of_a_pause) {
    static const char *const lines[] = {"XADD s 1 a 1", "XGROUP CREATE s g 0",
                                        "XREADGROUP GROUP g c STREAMS s >",
                                        "XREADGROUP GROUP g d BLOCK 0 CLAIM 100 STREAMS s >"};
    struct fixture *fixture = fixture_after(lines, COUNT_OF(lines));
    struct storages *storages = fixture_storages(fixture);
    storages->pause = (struct pause){.until_ms = 1150, .mode = PAUSE_WRITE};
    storages_set_now(storages, 1100);
    (void)storages_expire(storages, 0);
    cr_expect_eq(waiters_count(storages->waiters), 1);
    storages_set_now(storages, waiters_next_deadline_ms(storages->waiters));
    storages->pause.mode = PAUSE_NONE;
    (void)storages_expire(storages, 0);
    cr_expect_eq(waiters_count(storages->waiters), 0);
    fixture_destroy(fixture);
}

Test(stream_features, a_blocked_read_of_the_last_entry_gets_the_newest) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        {"XREAD BLOCK 0 STREAMS s +", NULL},
        {"%client 12", "+"},
        {"%group", "+"},
        {"XADD s 1 a 1", NULL},
        {"XADD s 2 a 2", NULL},
        {"%end", "+ 11<[[\"s\", [[" ENTRY(2) "]]]]"},
    };
    RUN_CASES(cases);
}

/* --- IDMP ------------------------------------------------------------------------------------- */

Test(stream_features, idmp_records_expire_and_are_evicted_in_order) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        {"RAFT SET stream-idmp-duration 2 stream-idmp-maxsize 2", "+OK"},
        {"XADD s IDMP p a * f 1", "\"1000-0\""},
        {"XADD s IDMP p b * f 1", "\"1000-1\""},
        {"XADD s IDMP q a * f 1", "\"1000-2\""},
        {"XADD s IDMP p a * f 2", "\"1000-0\""},
        {"%now 2000", "+"},
        {"XADD s IDMP p c * f 1", "\"2000-0\""}, /* evicts a, although it was just repeated */
        {"XADD s IDMP p b * f 1", "\"1000-1\""},
        {"XADD s IDMP p a * f 1", "\"2000-1\""},
        {"%now 2999", "+"},
        {"XADD s IDMP q a * f 1", "\"1000-2\""},
        {"%now 3000", "+"},
        {"XADD s IDMP q a * f 1", "\"3000-0\""},
        {"XADD s IDMP p c * f 1", "\"2000-0\""},
        {"XADD s IDMPAUTO p * a 1 b 2", "\"3000-1\""},
        {"XADD s IDMPAUTO p * b 2 a 1", "\"3000-1\""},
        {"XADD s IDMPAUTO p * a 2 b 1", "\"3000-2\""},
    };
    RUN_CASES(cases);
}

Test(stream_features, idmp_records_are_counted_and_freed_by_later_writes) {
    enum { PRODUCERS = 100 };
    static const char *const lines[] = {"XADD s 1 a 1"};
    struct fixture *fixture = fixture_after(lines, COUNT_OF(lines));
    for (int i = 0; i < PRODUCERS; i++)
        (void)fixture_format(fixture, "XADD s IDMP producer%d i * a 1", i);
    const struct idmp *idmp = stream_of(fixture)->idmp;
    cr_expect_geq(idmp_logical_size(idmp), idmp_memory(idmp) * 2 / 3);
    cr_expect_eq(idmp_count(idmp, 100999).producers, PRODUCERS);
    cr_expect_eq(idmp_count(idmp, 101000).records, 0);
    (void)fixture_run(fixture, "%now 101000");
    (void)fixture_run(fixture, "XADD s * a 1");
    cr_expect_gt(idmp_stored_records(idmp), 0, "one write frees a limited number");
    for (int i = 0; i < 3; i++)
        (void)fixture_run(fixture, "XADD s * a 1");
    cr_expect_eq(idmp_stored_records(idmp), 0);
    fixture_destroy(fixture);
}

/* --- files and payloads ----------------------------------------------------------------------- */

static struct storages *reloaded(const struct storages *storages, enum rdb_mode mode) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(
        storages, &(struct rdb_write_options){.redis_version = BYTES("7.0.15"), .compress = true});
    while (!rdb_writer_next(writer, &file, 100))
        continue;
    rdb_writer_destroy(writer);
    cr_assert(bytes_equal(bytes_of(file.data, RDB_HEADER_SIZE), BYTES("REDIS0010")));
    struct storages *loaded = storages_create(2);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = loaded, .mode = mode});
    for (size_t at = 0; at < file.size; at += 7)
        if (rdb_reader_feed(reader, bytes_slice(buffer_bytes(&file), at, 7)) != ERROR_NONE) break;
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE, "%s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
    buffer_clear(&file);
    storages_check(loaded);
    return loaded;
}

/* Through a snapshot, a backup that is imported, COPY, and a DUMP payload of this type. */
static void expect_survival(struct fixture *fixture, enum rdb_type type) {
    struct storages *storages = fixture_storages(fixture);
    uint64_t digest = stream_class.digest(stream_of(fixture));
    struct storages *snapshot = reloaded(storages, RDB_LITERAL);
    struct storages *backup = reloaded(storages, RDB_IMPORT);
    cr_expect_eq(storages_digest(snapshot), storages_digest(storages));
    cr_expect_eq(stream_class.digest(item_value(keyspace_physical(backup, 0, BYTES("s")))), digest);
    storages_destroy(snapshot);
    storages_destroy(backup);

    struct stream *copy = stream_class.copy(stream_of(fixture));
    cr_expect_eq(stream_class.digest(copy), digest);
    stream_destroy(copy);

    struct buffer payload = {0};
    rdb_write_value(storages, item_of(fixture), &payload);
    cr_expect_eq(payload.data[0], (char)type);
    struct item *restored = rdb_read_value(storages, BYTES("s"), buffer_bytes(&payload));
    cr_assert_not_null(restored);
    cr_expect_eq(stream_class.digest(item_value(restored)), digest);
    keyspace_release(storages, restored);
    buffer_clear(&payload);
}

Test(stream_features, new_state_survives_in_the_oldest_format_that_holds_it) {
    static const char *const lines[] = {"XADD s 1 a 1",
                                        "XADD s 2 a 2",
                                        "XADD s 3 a 3",
                                        "XGROUP CREATE s g 0",
                                        "XGROUP CREATE s h 0",
                                        "XREADGROUP GROUP g c STREAMS s >",
                                        "XREADGROUP GROUP h '' STREAMS s >"};
    static const struct {
        const char *line;
        enum rdb_type type;
    } steps[] = {
        {"RAFT SET redis-compatibility 1", RDB_STREAM_2},
        {"XGROUP CREATECONSUMER s g never", RDB_STREAM_3},
        {"%now 2000", RDB_STREAM_3},
        {"XREADGROUP GROUP g c STREAMS s >", RDB_STREAM_3},
        {"XCFGSET s IDMP-MAXSIZE 5", RDB_STREAM_4},
        {"XADD s IDMP q i * a 1", RDB_STREAM_4},
        {"XADD s IDMPAUTO p * a 1", RDB_STREAM_4},
        {"XADD s IDMP q i * a 1", RDB_STREAM_4},
        {"XNACK s g FATAL IDS 2 3 1", RDB_STREAM_5},
        {"XNACK s h FAIL IDS 2 2 1", RDB_STREAM_5}, /* beside a consumer with an empty name */
        {"XREADGROUP GROUP h d BLOCK 50 CLAIM 9000 STREAMS s >", RDB_STREAM_5},
        {"XREADGROUP GROUP h d BLOCK 99000 CLAIM 9000 STREAMS s >", RDB_STREAM_5}, /* blocks */
    };
    struct fixture *fixture = fixture_after(lines, COUNT_OF(lines));
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        cr_assert_neq(fixture_run(fixture, steps[i].line)[0], '-', "%s", steps[i].line);
        expect_survival(fixture, steps[i].type);
    }
    fixture_destroy(fixture);
}

Test(stream_features, large_idmp_records_survive) {
    static char iid[3 * RDB_PIECE];
    struct fixture *fixture = fixture_after(NULL, 0);
    for (size_t i = 0; i < 3; i++) {
        for (size_t k = 0; k < sizeof(iid); k++)
            iid[k] = (char)(random_mix(k + i * sizeof(iid)));
        struct bytes name = bytes_of(iid, sizeof(iid));
        struct bytes args[] = {BYTES("XADD"), BYTES("s"), BYTES("IDMP"), name,
                               name,          BYTES("*"), BYTES("a"),    BYTES("1")};
        cr_assert_eq(fixture_run_args(fixture, args, COUNT_OF(args))[0], '"');
    }
    expect_survival(fixture, RDB_STREAM_4);
    fixture_destroy(fixture);
}

/* DUMP of Redis 8.8, without version and checksum. Group g has the consumers c and new, and has
 * NACKed 3-0 (FATAL) and then 1-0. Producer p has sent the iid i twice. */
static const unsigned char redis_stream[] = {
    0x1b, 0x01, 0x10, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0xc3, 0x3b, 0x40, 0x42, 0x11, 0x42, 0x00, 0x00, 0x00, 0x19, 0x00, 0x04, 0x01,
    0x00, 0x01, 0x01, 0x01, 0x81, 0x61, 0x02, 0x00, 0x01, 0x02, 0x20, 0x0a, 0x40, 0x0c, 0x00, 0x04,
    0x20, 0x09, 0x00, 0x01, 0x20, 0x09, 0x00, 0x02, 0x60, 0x09, 0x40, 0x15, 0x00, 0x03, 0x60, 0x09,
    0x0a, 0xf4, 0xea, 0x62, 0x7a, 0xb0, 0xa2, 0x01, 0x00, 0x00, 0x09, 0x00, 0x20, 0x0f, 0x02, 0x04,
    0x01, 0xff, 0x04, 0x81, 0x00, 0x00, 0x01, 0xa2, 0xb0, 0x7a, 0x62, 0xeb, 0x00, 0x01, 0x00, 0x00,
    0x00, 0x04, 0x01, 0x01, 0x67, 0x03, 0x00, 0x03, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0xeb, 0x62, 0x7a, 0xb0, 0xa2, 0x01, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x03, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x81, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02, 0x01, 0x63, 0xeb,
    0x62, 0x7a, 0xb0, 0xa2, 0x01, 0x00, 0x00, 0xeb, 0x62, 0x7a, 0xb0, 0xa2, 0x01, 0x00, 0x00, 0x01,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x03, 0x6e, 0x65, 0x77, 0xeb, 0x62, 0x7a, 0xb0, 0xa2, 0x01, 0x00, 0x00, 0xff, 0xff, 0xff, 0xff,
    0xff, 0xff, 0xff, 0xff, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x40, 0x64, 0x07, 0x01, 0x01, 0x70, 0x01, 0x01, 0x69, 0x81,
    0x00, 0x00, 0x01, 0xa2, 0xb0, 0x7a, 0x62, 0xeb, 0x00, 0x01, 0x01};

Test(stream_features, a_stream_of_redis_8_is_read) {
    struct storages *storages = storages_create(1);
    storages_settings(storages)->redis_compatibility = COMPATIBILITY_REDIS_8;
    struct bytes value = bytes_of(redis_stream, sizeof(redis_stream));
    struct item *item = rdb_read_value(storages, BYTES("s"), value);
    cr_assert_not_null(item);
    const struct stream *stream = item_value(item);
    const struct stream_group *group = stream->groups->at[0];
    const struct stream_nacked *first = id_cursor_record(id_tree_first(&group->nacked));
    stream_check(stream);
    cr_expect_eq(group->nacked.size, 2);
    cr_expect_eq(first->id.ms, 3);
    cr_expect_eq(stream_pending_find(group, first->id)->deliveries, INT64_MAX);
    cr_expect_eq(stream_consumer_find(group, BYTES("new"))->active_ms, stream_never_active);
    cr_expect_eq(stream->idmp->config.max_size, 7);
    cr_expect_eq(stream->idmp->duplicates, 1);
    cr_expect_not_null(idmp_find(stream->idmp, (struct idmp_key){BYTES("p"), BYTES("i")}, 0));
    keyspace_release(storages, item);

    bool is_too_large;
    struct rdb_source old = {.version = RDB_VERSION, .level = LEVEL_OF_PARITY};
    cr_expect_null(
        rdb_read_value_within(storages, old, BYTES("s"), value, UINT64_MAX, NULL, &is_too_large));
    storages_destroy(storages);
}

Test(stream_features, a_truncated_or_corrupt_payload_is_refused_or_sound) {
    struct storages *storages = storages_create(1);
    unsigned char changed[sizeof(redis_stream)];
    for (size_t size = 0; size < sizeof(redis_stream); size++)
        cr_expect_null(rdb_read_value(storages, BYTES("s"), bytes_of(redis_stream, size)));
    for (size_t bit = 8; bit < 8 * sizeof(changed); bit++) {
        memcpy(changed, redis_stream, sizeof(changed));
        changed[bit / 8] ^= (unsigned char)(1U << bit % 8);
        struct item *item =
            rdb_read_value(storages, BYTES("s"), bytes_of(changed, sizeof(changed)));
        if (item == NULL) continue;
        stream_check(item_value(item));
        keyspace_release(storages, item);
    }
    storages_destroy(storages);
}

Test(stream_features, xnack_counts_its_ids_in_32_bits) {
    static const struct fixture_case cases[] = {
        {"%level 9", "+"},
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"XNACK s g FATAL IDS 2147483647 1", "-ERR number of IDs doesn't match numids"},
        {"XNACK s g FATAL IDS 2147483648 1", "-ERR numids must be a positive integer"},
    };
    RUN_CASES(cases);
}

#define VERSION_8                                                                                  \
    { "RAFT SET redis-version 2", "+OK" }
#define GROUP_INFO(consumers, pending, last, read, lag)                                            \
    "[[\"name\", \"g\", \"consumers\", :" #consumers ", \"pending\", :" #pending                   \
    ", \"last-delivered-id\", \"" #last "-0\", \"entries-read\", :" #read ", \"lag\", :" #lag "]]"
#define CONSUMER_INFO(name, pending, idle)                                                         \
    "[\"name\", \"" name "\", \"pending\", :" #pending ", \"idle\", :" #idle "]"

Test(stream_features, version_8_counts_empty_reads_and_claims) {
    static const struct fixture_case cases[] = {
        {"%level 23", NULL},
        VERSION_8,
        {"XGROUP CREATE s g $ MKSTREAM", "+OK"},
        {"XREADGROUP GROUP g a STREAMS s >", "nil*"},
        {"%now 1500", NULL},
        {"XINFO CONSUMERS s g", "[" CONSUMER_INFO("a", 0, 500) "]"},
        {"XREADGROUP GROUP g a STREAMS s >", "nil*"},
        {"XAUTOCLAIM s g b 0 0", NULL},
        {"XINFO CONSUMERS s g", "[" CONSUMER_INFO("a", 0, 0) ", " CONSUMER_INFO("b", 0, 0) "]"},
        {"XGROUP DELCONSUMER s g b", ":0"},
        {"XGROUP CREATE t g $ MKSTREAM", "+OK"},
        {"%now 1600", NULL},
        {"XREADGROUP GROUP g a BLOCK 0 STREAMS s t > >", NULL},
        {"%client 12", NULL},
        {"%now 1700", NULL},
        {"XINFO CONSUMERS s g", "[" CONSUMER_INFO("a", 0, 100) "]"},
        {"XADD t 1 a 1", "\"1-0\" 11<[[\"t\", [[" ENTRY(1) "]]]]"},
        {"XINFO CONSUMERS t g", "[" CONSUMER_INFO("a", 1, 0) "]"},
        {"XREADGROUP GROUP g a STREAMS s t >",
         "-ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
         "specified."},
    };
    RUN_CASES(cases);
}

Test(stream_features, version_8_leaves_trimmed_entries_out_of_the_lag) {
    static const struct fixture_case cases[] = {
        {"%level 23", NULL},
        VERSION_8,
        THREE_ENTRIES,
        {"XADD s 4 a 4", NULL},
        {"XREADGROUP GROUP g a COUNT 1 STREAMS s >", NULL},
        {"XTRIM s MAXLEN 2", ":2"},
        {"XINFO GROUPS s", GROUP_INFO(1, 1, 1, 1, 2)},
        {"XREADGROUP GROUP g a STREAMS s >", NULL},
        {"XINFO GROUPS s", GROUP_INFO(1, 3, 4, 4, 0)},
    };
    RUN_CASES(cases);
}

Test(stream_features, version_8_changes_no_group_below_level_23) {
    static const struct fixture_case cases[] = {
        {"%level 22", NULL},
        VERSION_8,
        THREE_ENTRIES,
        {"XREADGROUP GROUP g a COUNT 1 STREAMS s >", NULL},
        {"XTRIM s MAXLEN 1", ":2"},
        {"XINFO GROUPS s", GROUP_INFO(1, 1, 1, 1, 2)},
        {"XREADGROUP GROUP g a STREAMS s >", NULL},
        {"XREADGROUP GROUP g b STREAMS s >", "nil*"},
        {"XAUTOCLAIM s g c 9999 0", NULL},
        {"XINFO GROUPS s", GROUP_INFO(1, 1, 3, 2, 1)},
    };
    RUN_CASES(cases);
}
