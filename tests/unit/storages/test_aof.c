/* Append-only files of a Redis: what is run, what is refused, and what a torn end loses. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "resp/request.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/snapshot/aof_read.h"
#include "storages/snapshot/aof_rewrite.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

#define SELECT "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
#define SET(key, value) "*3\r\n$3\r\nSET\r\n$1\r\n" key "\r\n$1\r\n" value "\r\n"
#define LPUSH "*3\r\n$5\r\nLPUSH\r\n$1\r\na\r\n$1\r\n1\r\n"
#define WRONGTYPE "WRONGTYPE Operation against a key holding the wrong kind of value"
#define NO_CRLF "a line does not end with CRLF, as after a conversion of line ends"
#define MULTI "*1\r\n$5\r\nMULTI\r\n"
#define EXEC "*1\r\n$4\r\nEXEC\r\n"

static struct storages *storages;
static struct command_registry *registry;

/* The file's keys in their order, "!" and an error's text, or "?" and how many bytes were torn. */
static const char *read_file(struct bytes file, size_t piece) {
    static char result[512];
    result[0] = '\0';
    size_t size = 0;
    uint64_t torn = 0;
    storages_destroy(storages);
    storages = storages_create(1);
    struct aof_reader *reader = aof_reader_create(storages, registry);
    bool good = true;
    for (size_t at = 0; at < file.size && good; at += piece)
        good = aof_reader_feed(reader, bytes_slice(file, at, piece));
    good = good && aof_reader_end_file(reader, &torn);
    if (!good) snprintf(result, sizeof(result), "!%s", aof_reader_error(reader));
    const struct table *table = storages->databases[0].table;
    for (uint32_t i = 0; i < table_span(table) && good; i++) {
        struct bytes key = item_key(table_at(table, i));
        size +=
            (size_t)snprintf(result + size, sizeof(result) - size, "%.*s", (int)key.size, key.data);
    }
    if (good && torn > 0)
        snprintf(result + size, sizeof(result) - size, "?%llu", (unsigned long long)torn);
    aof_reader_destroy(reader);
    return result;
}

static void begin(void) {
    registry = command_registry_create();
    storages_register(registry);
    storages = storages_create(1);
}

static void end(void) {
    storages_destroy(storages);
    command_registry_destroy(registry);
}

Test(aof, commands_are_run_however_the_file_is_cut, .init = begin, .fini = end) {
    static const struct {
        const char *file, *result;
    } cases[] = {
        {SELECT SET("a", "1") SET("b", "2"), "ab"},
        {"#TS:1766500000\r\n" SELECT "#TS:1766500001\r\n" SET("a", "1"), "a"},
        {SELECT MULTI SET("a", "1") SET("b", "2") EXEC SET("c", "3"), "abc"},
        {SELECT SET("a", "1") "*3\r\n$3\r\nSET\r\n$1\r\nb", "a?18"},
        {SELECT SET("a", "1") MULTI SET("b", "2"), "a?42"},
        /* A deadline in the past is no reason to forget the key: PERSIST may follow. */
        {SELECT SET("a", "1") "*3\r\n$9\r\nPEXPIREAT\r\n$1\r\na\r\n$4\r\n1000\r\n", "a"},
        /* Redis logs only what succeeded, so an error is a lost write. */
        {SELECT SET("a", "1") LPUSH SET("b", "2"), "!byte 50: LPUSH a failed: " WRONGTYPE},
        {SELECT MULTI SET("a", "1") LPUSH SET("b", "2") EXEC,
         "!byte 65: LPUSH a failed: " WRONGTYPE},
        {"*2\r\n$3\r\nSET\r\n$1\r\n\n\r\n",
         "!byte 0: SET ? failed: ERR wrong number of arguments for 'set' command"},
        {"*2\r\n$3\r\nGET\r\n$1\r\na\r\n",
         "!byte 0: GET a failed: Redis does not log this command"},
        {SELECT "*1\r\n$3\r\nFOO\r\n", "!byte 23: FOO failed: this command is not supported"},
        {"*2\r\n$6\r\nSELECT\r\n$3\r\n999\r\n",
         "!byte 0: SELECT 999 failed: the database index is out of range"},
        {"*1\r\n$6\r\nSELECT\r\n", "!byte 0: SELECT failed: the database index is out of range"},
        {SELECT "*2\r\n$9223372036854775807\r\nabc", "?29"},
        {SELECT "*2\r\n$9223372036854775806\r\nabc", "?29"},
        {SELECT "garbage", "!byte 23: expected the start of a command"},
        {SELECT EXEC, "!byte 23: unexpected command: EXEC"},
        {SELECT "*x\r\n", "!byte 23: incomplete command"},
        /* Converted line ends are no torn end, but a torn value may contain any byte. */
        {"*2\n$6\nSELECT\n$1\n0\n*3\n$3\nSET\n$1\na\n$1\n1\n", "!byte 0: " NO_CRLF},
        {SELECT "*3\n$3\nSET\n$1\na\n$1\n1\n", "!byte 23: " NO_CRLF},
        {SELECT "*3\n$3\nSET\n$1\na\n$1\n1\n" SELECT, "!byte 23: " NO_CRLF},
        {SELECT "*3\r\n$3\r\nSET\r\n$1\na\n$1\n1\n", "!byte 23: " NO_CRLF},
        {SELECT MULTI SET("a", "1") "*1\n$4\nEXEC\n", "!byte 65: " NO_CRLF},
        {SELECT "*3\r\n$3\r\nSET\r\n$3\r\n$1\n\r\n$9\r\n*1\n$1\n", "?32"},
        {SELECT "*3\r\n$3\r\nSET\r\n$1\r\n\n\r", "?19"},
        {SELECT "*3\r", "?3"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        for (size_t piece = 1; piece < 120; piece = piece * 3 + 1)
            cr_expect_str_eq(read_file(bytes_of_text(cases[i].file), piece), cases[i].result,
                             "case %zu, pieces of %zu: %s", i, piece,
                             read_file(bytes_of_text(cases[i].file), piece));
}

Test(aof, logged_forms_become_client_commands) {
    static const struct {
        const char *logged, *rewritten; /* NULL: unchanged */
    } cases[] = {
        {"XADD s MAXLEN = 5 LIMIT 100 1-1 f v", "XADD s MAXLEN = 5 1-1 f v"},
        {"xadd s limit 1 nomkstream limit 2 minid = 3 4-1 f v",
         "xadd s nomkstream minid = 3 4-1 f v"},
        {"XADD s KEEPREF MAXLEN 5 1-1 f v", NULL},
        {"XADD s ACKED IDMP limit limit MAXLEN = 5 LIMIT 9 1-1 f v",
         "XADD s ACKED IDMP limit limit MAXLEN = 5 1-1 f v"},
        {"XADD s IDMPAUTO limit MAXLEN = 5 LIMIT 9 1-1 f v",
         "XADD s IDMPAUTO limit MAXLEN = 5 1-1 f v"},
        {"XADD limit 1-1 limit 5 keepref v", NULL},
        {"XTRIM s MINID = 1-1 LIMIT 0", "XTRIM s MINID = 1-1"},
        {"XTRIM s MAXLEN = 1 DELREF", NULL},
        {"XTRIM s MAXLEN =", NULL},
        {"SET k limit IFEQ limit", NULL},
        {"HSETEX h KEEPTTL FIELDS 1 f 1.5", NULL},
    };
    static const struct request_limits limits = {.args_max = REQUEST_ARGS_MAX};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct request_parser parser = {0};
        struct buffer line = {0}, result = {0};
        buffer_append_format(&line, "%s\n", cases[i].logged);
        cr_assert_eq(request_parse(&parser, &limits, line.data, line.size), REQUEST_DONE);
        uint32_t count = aof_rewrite(parser.args, parser.count);
        for (uint32_t at = 0; at < count; at++) {
            buffer_append_bytes(&result, parser.args[at]);
            buffer_append_byte(&result, at + 1 < count ? ' ' : 0);
        }
        cr_expect_str_eq(result.data,
                         cases[i].rewritten == NULL ? cases[i].logged : cases[i].rewritten);
        request_clear(&parser);
        buffer_clear(&line);
        buffer_clear(&result);
    }
}

Test(aof, a_manifest_names_files_in_order) {
    static const struct {
        const char *manifest, *result;
    } cases[] = {
        {"file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n",
         "a.1.base.rdb a.1.incr.aof "},
        {"# a comment\nfile old seq 1 type h\nfile \"a b\" seq 2 type i later 5\n", "a b "},
        {"file ../x seq 1 type b\n", "a file name in the manifest is a path"},
        {"file a seq 1 type i\nfile b seq 1 type b\n",
         "the base file is not the first in the manifest"},
        {"file a seq 1 type x\n", "a file in the manifest has an unknown type"},
        {"file a type b\n", "a line of the manifest lacks the file name, sequence number or type"},
        {"file a seq 1 type b", "the manifest ends in the middle of a line"},
        {"file a seq 1 type b\r\n\r\n \nfile b seq 1 type i\r\n", "a b "},
        {"file a seq 1 type b\nfile \"b seq 1 type i\n", "a line of the manifest is malformed"},
        {"*1\r\n", "a line of the manifest is malformed"},
        {"file a seq 1 type i\nfile a seq 1 type i\n",
         "the manifest repeats a file, or is out of order"},
        {"file b seq 2 type i\nfile a seq 1 type i\n",
         "the manifest repeats a file, or is out of order"},
        {"", "the manifest names no file"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer parts = {0}, names = {0};
        const char *complaint = aof_read_manifest(bytes_of_text(cases[i].manifest), &parts);
        for (size_t at = 0; at < parts.size; at += sizeof(struct aof_part))
            buffer_append_format(&names, "%s ", parts.data + at);
        buffer_append_byte(&names, 0);
        cr_expect_str_eq(complaint == NULL ? names.data : complaint, cases[i].result);
        buffer_clear(&parts);
        buffer_clear(&names);
    }
}

/* XCLAIM tells when an entry was given to somebody; what clients call their fields does not. */
Test(aof, a_field_named_time_is_no_time, .init = begin, .fini = end) {
    static const char file[] =
        "*6\r\n$6\r\nXGROUP\r\n$6\r\nCREATE\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\n0\r\n$8\r\nMKSTREAM\r\n"
        "*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n1-1\r\n$4\r\ntime\r\n$19\r\n9223372036854775807\r\n"
        "*5\r\n$6\r\nXGROUP\r\n$14\r\nCREATECONSUMER\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\nc\r\n";
    cr_assert_str_eq(read_file(bytes_of_text(file), 64), "s");
    const struct item *item = keyspace_physical(storages, 0, BYTES("s"));
    const struct stream *stream = item_value(item);
    const struct stream_group *group = stream_group_find(stream->groups, BYTES("g"));
    cr_expect_eq(stream_consumer_find(group, BYTES("c"))->seen_ms, 0);
}

/* As BGREWRITEAOF writes a consumer whose only pending entry was deleted. */
Test(aof, a_consumer_outlives_its_deleted_entries, .init = begin, .fini = end) {
    static const char file[] =
        "*6\r\n$6\r\nXGROUP\r\n$6\r\nCREATE\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\n1\r\n$8\r\nMKSTREAM\r\n"
        "*12\r\n$6\r\nXCLAIM\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\nc\r\n$1\r\n0\r\n$3\r\n1-0\r\n"
        "$4\r\nTIME\r\n$1\r\n5\r\n$10\r\nRETRYCOUNT\r\n$1\r\n1\r\n$6\r\nJUSTID\r\n$5\r\nFORCE\r\n";
    cr_assert_str_eq(read_file(bytes_of_text(file), 64), "s");
    const struct stream *stream = item_value(keyspace_physical(storages, 0, BYTES("s")));
    const struct stream_group *group = stream_group_find(stream->groups, BYTES("g"));
    cr_expect_not_null(stream_consumer_find(group, BYTES("c")));
}

#define BASE_AND_CONSUMER(aux)                                                                     \
    BYTES("REDIS0010\xfa" aux "\xff\0\0\0\0\0\0\0\0"                                               \
          "*6\r\n$6\r\nXGROUP\r\n$6\r\nCREATE\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\n0\r\n$"               \
          "8\r\nMKSTREAM\r\n"                                                                      \
          "*5\r\n$6\r\nXGROUP\r\n$14\r\nCREATECONSUMER\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\nc\r\n")

/* From Redis 7.2 on, a new consumer has never been active. */
Test(aof, commands_run_as_on_the_server_that_wrote_the_base, .init = begin, .fini = end) {
    const struct {
        struct bytes file;
        bool is_newer;
    } cases[] = {
        {BASE_AND_CONSUMER("\011redis-ver\0067.0.15"), false},
        {BASE_AND_CONSUMER("\011redis-ver\0057.2.4"), true},
        {BASE_AND_CONSUMER("\012valkey-ver\0058.1.0"), true},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_assert_str_eq(read_file(cases[i].file, 64), "s");
        const struct stream *stream = item_value(keyspace_physical(storages, 0, BYTES("s")));
        const struct stream_group *group = stream_group_find(stream->groups, BYTES("g"));
        int64_t active_ms = stream_consumer_find(group, BYTES("c"))->active_ms;
        cr_expect_eq(active_ms == stream_never_active, cases[i].is_newer, "case %zu", i);
    }
}

#define BASE_AND_GROUP(aux)                                                                        \
    BYTES("REDIS0010\xfa" aux "\xff\0\0\0\0\0\0\0\0"                                               \
          "*8\r\n$6\r\nXGROUP\r\n$6\r\nCREATE\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\n0\r\n"                \
          "$8\r\nMKSTREAM\r\n$11\r\nENTRIESREAD\r\n$2\r\n77\r\n")

Test(aof, only_redis_8_limits_entries_read, .init = begin, .fini = end) {
    const struct {
        struct bytes file;
        int64_t entries_read;
    } cases[] = {
        {BASE_AND_GROUP("\011redis-ver\0067.0.15"), 77},
        {BASE_AND_GROUP("\011redis-ver\0058.8.0"), 0},
        {BASE_AND_GROUP("\012valkey-ver\0059.1.0"), 77},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        cr_assert_str_eq(read_file(cases[i].file, 64), "s");
        const struct stream *stream = item_value(keyspace_physical(storages, 0, BYTES("s")));
        const struct stream_group *group = stream_group_find(stream->groups, BYTES("g"));
        cr_expect_eq(group->entries_read, cases[i].entries_read, "case %zu", i);
    }
}

#define XADD_IDMP(size, id)                                                                        \
    "*8\r\n$4\r\nxadd\r\n$1\r\ns\r\n$4\r\nIDMP\r\n$1\r\np\r\n$1\r\ni\r\n$" size "\r\n" id          \
    "\r\n$1\r\nf\r\n$1\r\nv\r\n"

/* Redis logs an added entry with its ID and a duplicate with "*". Here its record had expired
 * before the last command. */
Test(aof, the_file_says_which_idempotent_entries_were_added, .init = begin, .fini = end) {
    static const char file[] = XADD_IDMP("3", "5-0") XADD_IDMP("1", "*") XADD_IDMP("8", "200000-0");
    cr_assert_str_eq(read_file(bytes_of_text(file), 64), "s");
    const struct stream *stream = item_value(keyspace_physical(storages, 0, BYTES("s")));
    struct idmp_key key = {BYTES("p"), BYTES("i")};
    stream_check(stream);
    cr_expect_eq(stream->length, 2);
    cr_expect_eq(stream->idmp->duplicates, 1);
    cr_expect_eq(idmp_find(stream->idmp, key, 299999)->id.ms, 200000);
    cr_expect_null(idmp_find(stream->idmp, key, 300000));
}
