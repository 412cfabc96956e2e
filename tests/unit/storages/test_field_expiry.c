/* Hash-field expiry, beyond what the corpus compares with Redis: exact times, fields that are due
 * but not yet removed, FIFEQ, and a random test against a model. The fixture checks the digests,
 * all invariants and an open snapshot after every line. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/watch/watched.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

#define HEARD(event, key) " 11<[\"message\", \"__keyevent@0__:" event "\", \"" key "\"]"

static const int64_t packed_limits[] = {512, 0};

static struct fixture *begin(int64_t packed_limit) {
    struct fixture *fixture = fixture_create();
    fixture_run(fixture, "%events");
    fixture_format(fixture, "%%level %d", LEVEL_OF_REDIS_8);
    cr_assert_str_eq(
        fixture_format(fixture, "RAFT SET hash-max-listpack-entries %lld", (long long)packed_limit),
        "+OK");
    return fixture;
}

static void run_in_both_encodings(const struct fixture_case *cases, size_t count) {
    for (size_t k = 0; k < COUNT_OF(packed_limits); k++) {
        struct fixture *fixture = begin(packed_limits[k]);
        for (size_t i = 0; i < count; i++) {
            const char *answer = fixture_run(fixture, cases[i].line);
            if (cases[i].answer == NULL) continue;
            cr_expect_str_eq(answer, cases[i].answer, "limit %lld, case %zu: %s answers %s",
                             (long long)packed_limits[k], i, cases[i].line, answer);
        }
        fixture_destroy(fixture);
    }
}
#define RUN_IN_BOTH_ENCODINGS(cases) run_in_both_encodings((cases), COUNT_OF(cases))

/* The fixture's log time begins at 1000. */
Test(field_expiry, the_log_removes_ttls_before_dates) {
    static const struct fixture_case cases[] = {
        {"HSET h a 1 b 2 c 3", ":3"},
        {"HPEXPIRE h 1500 FIELDS 2 a x", "[:1, :-2]"},
        {"HPEXPIREAT h 2000 FIELDS 1 b", "[:1]"},
        {"HTTL h FIELDS 4 a b c x", "[:2, :1, :-1, :-2]"},
        {"HPEXPIRETIME h FIELDS 2 a b", "[:2500, :2000]"},
        {"%next", ":2000"},
        {"%now 1999", NULL},
        {"%expire 100", ":0"},
        {"%now 2500", NULL},
        {"%expire 1", ":1"},
        {"HLEN h", ":2"},
        {"%next", ":2000"},
        {"%expire 100", ":1"},
        {"HGETALL h", "[\"c\", \"3\"]"},
        {"%next", ":9223372036854775807"},
    };
    RUN_IN_BOTH_ENCODINGS(cases);
}

Test(field_expiry, reads_skip_due_fields) {
    static const struct fixture_case cases[] = {
        {"HSET h a 1 b 2 c 3", ":3"},
        {"HPEXPIRE h 10 FIELDS 2 a c", "[:1, :1]"},
        {"RPUSH l h", ":1"},
        {"%now 1010", NULL},
        {"HMGET h a b", "[nil, \"2\"]"},
        {"HEXISTS h a", ":0"},
        {"HSTRLEN h a", ":0"},
        {"HPTTL h FIELDS 1 a", "[:-2]"},
        {"HGETALL h", "[\"b\", \"2\"]"},
        {"HKEYS h", "[\"b\"]"},
        {"HVALS h", "[\"2\"]"},
        {"HSCAN h 0 NOVALUES", "[\"0\", [\"b\"]]"},
        {"HRANDFIELD h", "\"b\""},
        {"HRANDFIELD h 2 WITHVALUES", "[\"b\", \"2\"]"},
        {"HRANDFIELD h 9", "[\"b\"]"},
        {"HRANDFIELD h -2", "[\"b\", \"b\"]"},
        {"SORT_RO l BY nosort GET *->a GET *->b", "[nil, \"2\"]"},
        {"HLEN h", ":3"},
        {"HDEL h b", ":1"},
        {"HRANDFIELD h", "nil"},
        {"HRANDFIELD h -2", "[]"},
        {"HRANDFIELD h 1", "[]"},
        {"HGETALL h", "[]"},
        {"EXISTS h", ":1"},
    };
    RUN_IN_BOTH_ENCODINGS(cases);
}

Test(field_expiry, writes_remove_the_due_fields_that_they_name) {
    static const struct fixture_case cases[] = {
        {"HSETEX h PX 10 FIELDS 3 a 1 b 2 c 3", ":1"},
        {"HSETEX g PX 10 FIELDS 1 a 1", ":1"},
        {"HSETEX k PX 10 FIELDS 1 a 1", ":1"},
        {"SUBSCRIBE __keyevent@0__:hexpired __keyevent@0__:del", NULL},
        {"%now 1010", NULL},
        {"HSETEX h PX 10 FIELDS 1 a 1 wrong", "-ERR unknown argument: wrong"},
        {"HDEL h a", ":0" HEARD("hexpired", "h")},
        {"HLEN h", ":2"},
        {"HINCRBY h b 5", ":5" HEARD("hexpired", "h")},
        {"HPTTL h FIELDS 1 b", "[:-1]"},
        {"HSETEX g XX FIELDS 1 a 2", ":0" HEARD("hexpired", "g") HEARD("del", "g")},
        {"DEL h", NULL},
        {"%expire 100", ":1" HEARD("hexpired", "k") HEARD("del", "k")},
        {"DBSIZE", ":0"},
    };
    RUN_IN_BOTH_ENCODINGS(cases);
}

Test(field_expiry, fifeq_needs_every_condition) {
    static const struct fixture_case cases[] = {
        {"HSETEX h FIFEQ a 1 FIELDS 1 a 2", ":0"},
        {"EXISTS h", ":0"},
        {"HSET h a 1 b 2", ":2"},
        {"HSETEX h FIFEQ a 1 FIFEQ b 9 FIELDS 1 c 3", ":0"},
        {"HSETEX h FIFEQ x '' FIELDS 1 c 3", ":0"},
        {"HSETEX h FIFEQ a 01 FIELDS 1 c 3", ":0"},
        {"HSETEX h FIFEQ a 1 FXX FIELDS 1 c 3", ":0"},
        {"HSETEX h fifeq a 1 FIFEQ b 2 PX 10 FIELDS 1 fifeq fields", ":1"},
        {"HSETEX h FIELDS 1 a 5 FIFEQ fifeq fields", ":1"},
        {"HGETDEL h FIFEQ a 1 FIELDS 2 a b", "[nil, nil]"},
        {"HGETDEL h FIFEQ a 5 FIFEQ b 2 FIELDS 2 a x", "[\"5\", nil]"},
        {"HSETEX h FIELDS 1 a 5 FIFEQ a", "-ERR FIFEQ requires a field and a value"},
        {"HSETEX h FIFEQ b 2 FXX FIFEQ b 2 FIELDS 1 b 5", "-ERR FIFEQ conditions must be adjacent"},
        {"HGETDEL h FIFEQ b 2",
         "-ERR Mandatory argument FIELDS is missing or not at the right position"},
        {"%now 1010", NULL},
        {"HSETEX h FIFEQ fifeq fields FIELDS 1 b 3", ":0"},
        {"HGETALL h", "[\"b\", \"2\"]"},
    };
    RUN_IN_BOTH_ENCODINGS(cases);
}

Test(field_expiry, deadlines_follow_their_hash) {
    static const struct fixture_case cases[] = {
        {"HSETEX h PX 10 FIELDS 1 a 1", ":1"},
        {"EXPIRE h 100", ":1"},
        {"COPY h copied", ":1"},
        {"COPY h overwritten", ":1"},
        {"COPY h flushed DB 3", ":1"},
        {"SET overwritten x", "+OK"},
        {"PERSIST h", ":1"},
        {"RENAME h a-much-longer-name", "+OK"},
        {"MOVE copied 1", ":1"},
        {"SWAPDB 1 2", "+OK"},
        {"%db 3", NULL},
        {"FLUSHDB", "+OK"},
        {"%now 1010", NULL},
        {"%expire 100", ":2"},
        {"%db 2", NULL},
        {"DBSIZE", ":0"},
    };
    RUN_IN_BOTH_ENCODINGS(cases);
}

Test(field_expiry, the_encoding_is_listpackex_while_a_field_has_a_deadline) {
    static const struct fixture_case cases[] = {
        {"HSCAN h 0 NOVALUES", "[\"0\", []]"},       {"HSET h a 1", ":1"},
        {"HSCAN h 0 NOVALUES", "-ERR syntax error"}, {"%level 9", NULL},
        {"HEXPIRE h 10 FIELDS 1 a", "[:1]"},         {"OBJECT ENCODING h", "\"listpackex\""},
        {"HPERSIST h FIELDS 1 a", "[:1]"},           {"OBJECT ENCODING h", "\"listpack\""},
    };
    RUN_CASES(cases);
}

Test(field_expiry, reads_report_the_deadlines_that_they_depend_on) {
    static const struct {
        const char *line;
        int64_t met_ms;
    } reads[] = {
        {"HGET h a", 1010},  {"HGET h b", 1020}, {"HGET h c", 0},     {"HPTTL h FIELDS 1 b", 1020},
        {"HGETALL h", 1010}, {"HLEN h", 1010},   {"HSCAN h 0", 1010}, {"HRANDFIELD h", 1010},
    };
    for (size_t k = 0; k < COUNT_OF(packed_limits); k++) {
        struct fixture *fixture = begin(packed_limits[k]);
        fixture_run(fixture, "HSET h c 3");
        fixture_run(fixture, "HSETEX h PX 10 FIELDS 1 a 1");
        fixture_run(fixture, "HSETEX h PXAT 1020 FIELDS 1 b 2");
        for (size_t i = 0; i < COUNT_OF(reads); i++) {
            fixture_run(fixture, reads[i].line);
            cr_expect_eq(fixture_deadline_met_ms(fixture), reads[i].met_ms, "%s", reads[i].line);
        }
        fixture_destroy(fixture);
    }
}

Test(field_expiry, watch_sees_a_field_expire) {
    struct fixture *fixture = begin(512);
    struct storages *storages = fixture_storages(fixture);
    fixture_run(fixture, "HSET h a 1 b 2");
    fixture_run(fixture, "HPEXPIRE h 10 FIELDS 1 a");
    uint64_t since = storages_touches(storages)->count;
    struct watched_key watched = watched_begin(storages, 0, BYTES("h"));
    cr_expect_not(watched_is_hit(storages, since, &watched));
    fixture_run(fixture, "%now 1010");
    cr_expect(watched_is_hit(storages, since, &watched), "due, and not yet removed");
    fixture_run(fixture, "%expire 10");
    cr_expect(watched_is_hit(storages, since, &watched));
    fixture_destroy(fixture);
}

Test(field_expiry, a_clock_step_moves_only_dates) {
    struct fixture *fixture = begin(512);
    struct storages *storages = fixture_storages(fixture);
    fixture_set_checks(fixture, false); /* Only one of its storages gets the offset. */
    fixture_run(fixture, "HSETEX h PX 100 FIELDS 1 ttl 1");
    fixture_run(fixture, "HSETEX h PXAT 1200 FIELDS 1 date 1");
    cr_assert(storages_set_offset(storages, 150, 0));
    cr_expect_str_eq(fixture_run(fixture, "HPTTL h FIELDS 2 ttl date"), "[:100, :50]");
    cr_assert(storages_set_offset(storages, 200, 0));
    cr_expect_str_eq(fixture_run(fixture, "HKEYS h"), "[\"ttl\"]");
    cr_expect_not(storages_set_offset(storages, 0, 0), "an expired field would come back");
    cr_expect(storages_set_offset(storages, 0, 10));
    cr_expect_str_eq(fixture_run(fixture, "HLEN h"), ":1");
    fixture_destroy(fixture);
}

static void restore_copy(struct fixture *fixture, const struct buffer *dump, const char *answer) {
    struct bytes args[] = {BYTES("RESTORE"), BYTES("copy"), BYTES("0"), buffer_bytes(dump)};
    cr_expect_str_eq(fixture_run_args(fixture, args, COUNT_OF(args)), answer);
}

Test(field_expiry, a_payload_with_deadlines_needs_version_12_and_the_level) {
    struct fixture *fixture = begin(512), *older = fixture_create();
    struct storages *storages = fixture_storages(fixture);
    struct buffer dump = {0};
    fixture_run(fixture, "HSET h a 1");
    cr_expect_eq(rdb_file_version(storages), RDB_VERSION);
    fixture_run(fixture, "HSETEX h PX 10 FIELDS 1 b 2");
    cr_expect_eq(rdb_file_version(storages), RDB_VERSION_FIELD_EXPIRY);
    rdb_write_value(storages, keyspace_physical(storages, 0, BYTES("h")), &dump);
    dump_seal(&dump);
    cr_expect_eq(dump.data[0], RDB_HASH_DEADLINES);
    cr_expect_eq(load_u16(dump.data + dump.size - 10), RDB_VERSION_FIELD_EXPIRY);
    restore_copy(fixture, &dump, "+OK");
    cr_expect_str_eq(fixture_run(fixture, "HPTTL copy FIELDS 2 a b"), "[:-1, :10]");
    fixture_run(older, "%level 8");
    restore_copy(older, &dump, "-ERR Bad data format");
    buffer_clear(&dump);
    fixture_destroy(fixture);
    fixture_destroy(older);
}

/* --- against a model -------------------------------------------------------------------------- */

enum { FIELDS_MAX = 200, STEPS = 700, NEVER = INT32_MAX };

struct model {
    struct fixture *fixture;
    struct random random;
    int now_ms, field_count;
    int deadlines[FIELDS_MAX]; /* A field is absent if its deadline is not after now_ms. */
    int values[FIELDS_MAX];
};

static int draw(struct model *model, int below) {
    return (int)random_below(&model->random, (uint64_t)below);
}

static bool is_live(const struct model *model, int field) {
    return model->deadlines[field] > model->now_ms;
}

static void expect_number(const char *answer, const char *before, int number) {
    char expected[32];
    snprintf(expected, sizeof(expected), "%s:%d%s", before, number, before[0] == '[' ? "]" : "");
    cr_assert_str_eq(answer, expected);
}

static void change_value(struct model *model, int field, int ttl_ms) {
    struct fixture *fixture = model->fixture;
    bool was_live = is_live(model, field);
    int kept = was_live ? model->deadlines[field] : NEVER;
    int value = draw(model, 1 << draw(model, 30)); /* of many lengths, so that entries move */
    switch (draw(model, 4)) {
    case 0:
        expect_number(fixture_format(fixture, "HSET h field%d %d", field, value), "", !was_live);
        model->deadlines[field] = NEVER;
        break;
    case 1:
        fixture_format(fixture, "HSETEX h KEEPTTL FIELDS 1 field%d %d", field, value);
        model->deadlines[field] = kept;
        break;
    case 2:
        value = was_live ? model->values[field] + 1 : 1;
        expect_number(fixture_format(fixture, "HINCRBY h field%d 1", field), "", value);
        model->deadlines[field] = kept;
        break;
    default:
        fixture_format(fixture, "HSETEX h PX %d FIELDS 1 field%d %d", ttl_ms, field, value);
        model->deadlines[field] = model->now_ms + ttl_ms;
    }
    model->values[field] = value;
}

static void change_deadline(struct model *model, int field, int ttl_ms) {
    struct fixture *fixture = model->fixture;
    int old_ms = model->deadlines[field], new_ms = model->now_ms + ttl_ms;
    int result = ttl_ms == 0 ? 2 : 1;
    const char *answer;
    switch (draw(model, 4)) {
    case 0:
        answer = fixture_format(fixture, "HPERSIST h FIELDS 1 field%d", field);
        result = old_ms == NEVER ? -1 : 1;
        new_ms = NEVER;
        break;
    case 1:
        answer = fixture_format(fixture, "HPEXPIRE h %d LT FIELDS 1 field%d", ttl_ms, field);
        if (new_ms >= old_ms) result = 0;
        break;
    default:
        answer = fixture_format(fixture, "HPEXPIREAT h %d FIELDS 1 field%d", new_ms, field);
    }
    if (!is_live(model, field)) result = -2;
    expect_number(answer, "[", result);
    if (result > 0) model->deadlines[field] = new_ms;
}

static void change(struct model *model) {
    int field = draw(model, model->field_count), ttl_ms = draw(model, 8) * model->field_count;
    int kind = draw(model, 10);
    if (kind == 0) {
        const char *answer = fixture_format(model->fixture, "HDEL h field%d", field);
        expect_number(answer, "", is_live(model, field));
        model->deadlines[field] = 0;
    } else if (kind < 6) {
        change_value(model, field, ttl_ms);
    } else {
        change_deadline(model, field, ttl_ms);
    }
}

static void compare_field(struct model *model, int field) {
    int deadline_ms = model->deadlines[field] == NEVER ? -1 : model->deadlines[field];
    char value[32] = "nil";
    if (is_live(model, field)) snprintf(value, sizeof(value), "\"%d\"", model->values[field]);
    cr_assert_str_eq(fixture_format(model->fixture, "HGET h field%d", field), value);
    expect_number(fixture_format(model->fixture, "HPEXPIRETIME h FIELDS 1 field%d", field), "[",
                  is_live(model, field) ? deadline_ms : -2);
}

/* The reader compares the state that it has loaded with the digest in the file. */
static void check_snapshot(const struct storages *storages) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(storages, &(struct rdb_write_options){0});
    while (!rdb_writer_next(writer, &file, 4096))
        continue;
    struct storages *loaded = storages_create(77);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = loaded, .mode = RDB_LITERAL});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE, "%s",
                 rdb_reader_error(reader));
    cr_assert_eq(storages_digest(loaded), storages_digest(storages));
    cr_assert_eq(storages_next_deadline_ms(loaded), storages_next_deadline_ms(storages));
    storages_check(loaded);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    storages_destroy(loaded);
    buffer_clear(&file);
}

static void step(struct model *model) {
    struct fixture *fixture = model->fixture;
    int kind = draw(model, 40);
    if (kind < 4) {
        model->now_ms += draw(model, 10);
        fixture_format(fixture, "%%now %d", model->now_ms);
    } else if (kind < 6) {
        fixture_format(fixture, "%%expire %d", draw(model, 10));
    } else if (kind < 9) {
        fixture_run(fixture, "%group");
        for (int i = 0; i < 4; i++)
            change(model);
        fixture_run(fixture, "COPY h copy REPLACE");
        fixture_run(fixture, "%end");
    } else if (kind == 9) {
        /* The encoding then need not be the one that the settings suggest. */
        fixture_format(fixture, "RAFT SET hash-max-listpack-entries %d", 8 << draw(model, 7));
        check_snapshot(fixture_storages(fixture));
    } else {
        change(model);
    }
    compare_field(model, draw(model, model->field_count));
}

/* The largest size exceeds what an open snapshot copies as a whole. */
Test(field_expiry, random_commands_match_a_model) {
    static const int field_counts[] = {2, 6, 12, 40, FIELDS_MAX};
    for (size_t seed = 0; seed < COUNT_OF(field_counts); seed++) {
        struct model model = {begin(512), .now_ms = 1000, .field_count = field_counts[seed]};
        random_init(&model.random, seed);
        for (int field = 0; field < model.field_count; field++)
            change_value(&model, field, 500);
        for (int i = 0; i < STEPS; i++)
            step(&model);
        int live = 0;
        for (int field = 0; field < model.field_count; field++)
            live += is_live(&model, field);
        fixture_run(model.fixture, "%expire 1000000");
        expect_number(fixture_run(model.fixture, "HLEN h"), "", live);
        fixture_destroy(model.fixture);
    }
}
