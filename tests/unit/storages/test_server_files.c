/* The files recorded from Redis 8 and Valkey 9 (tests/migration): read in pieces of any size, cut
 * and corrupted at every offset, restored below their feature level, and converted. Their contents
 * are compared in tests/migration/test_files.py. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc64.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/snapshot/aof_read.h"
#include "storages/snapshot/rdb_convert.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/rdb_text.h"
#include "tests/unit/fixtures/storages_fixture.h"

static const char *const servers[] = {"redis-8.8", "valkey-9.1"};
static const int64_t year_2100_ms = 4102444800000;

static struct buffer recorded(const char *server, const char *name) {
    enum { SIZE_MAX_BYTES = 1 << 16 };
    char path[4096];
    const char *directory = getenv("TEST_DATA");
    snprintf(path, sizeof(path), "%s/servers/%s/%s", directory == NULL ? "tests/data" : directory,
             server, name);
    FILE *file = fopen(path, "rb");
    cr_assert_not_null(file, "%s", path);
    struct buffer bytes = {0};
    char *room = buffer_reserve(&bytes, SIZE_MAX_BYTES);
    bytes.size = fread(room, 1, SIZE_MAX_BYTES, file);
    cr_assert(feof(file) && fclose(file) == 0);
    return bytes;
}

struct outcome {
    enum error error;
    char text[320];
    uint64_t digest, keys;
    unsigned version_needed;
    bool is_of_redis_8;
};

/* Whatever an import accepts must survive our own snapshot. */
static void check_snapshot(const struct storages *storages) {
    struct buffer file = {0};
    struct rdb_writer *writer =
        rdb_writer_create(storages, &(struct rdb_write_options){.compress = true});
    while (!rdb_writer_next(writer, &file, 1000))
        continue;
    rdb_writer_destroy(writer);
    struct storages *again = storages_create(2);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = again, .mode = RDB_LITERAL});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE, "%s",
                 rdb_reader_error(reader));
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    storages_destroy(again);
    buffer_clear(&file);
}

static struct outcome import(struct bytes file, size_t piece) {
    struct storages *storages = storages_create(1);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = storages, .mode = RDB_IMPORT});
    struct outcome outcome = {0};
    for (size_t at = 0; at < file.size && outcome.error == ERROR_NONE; at += piece)
        outcome.error = rdb_reader_feed(reader, bytes_slice(file, at, piece));
    outcome.error = rdb_reader_end(reader);
    snprintf(outcome.text, sizeof(outcome.text), "%s", rdb_reader_error(reader));
    if (outcome.error == ERROR_NONE) {
        storages_check(storages);
        check_snapshot(storages);
        outcome.digest = storages_digest(storages);
        outcome.keys = rdb_reader_statistics(reader).keys;
        outcome.version_needed = rdb_file_version(storages);
        outcome.is_of_redis_8 = rdb_reader_is_of_redis_8(reader);
    }
    rdb_reader_destroy(reader);
    storages_destroy(storages);
    return outcome;
}

/* The offset that an error's text begins with. */
static unsigned long long offset_in(const char *text) {
    cr_assert_eq(strncmp(text, "byte ", 5), 0, "%s", text);
    return strtoull(text + 5, NULL, 10);
}

/* --- dumps ------------------------------------------------------------------------------------ */

Test(server_files, pieces_of_any_size_give_the_same_state) {
    for (size_t i = 0; i < COUNT_OF(servers); i++) {
        struct buffer file = recorded(servers[i], "dump.rdb");
        struct outcome whole = import(buffer_bytes(&file), file.size);
        cr_assert_eq(whole.error, ERROR_NONE, "%s: %s", servers[i], whole.text);
        cr_expect_eq(whole.version_needed, 12);
        for (size_t piece = 1; piece < 70; piece += 1 + piece / 4)
            cr_expect_eq(import(buffer_bytes(&file), piece).digest, whole.digest, "%s, %zu",
                         servers[i], piece);
        buffer_clear(&file);
    }
}

Test(server_files, truncation_at_every_offset_is_refused) {
    for (size_t i = 0; i < COUNT_OF(servers); i++) {
        struct buffer file = recorded(servers[i], "dump.rdb");
        for (size_t size = 0; size < file.size; size++) {
            struct outcome cut = import(bytes_of(file.data, size), file.size);
            cr_assert_eq(cut.error, ERROR_TRUNCATED, "%s, %zu: %s", servers[i], size, cut.text);
            cr_assert_leq(offset_in(cut.text), size);
        }
        buffer_clear(&file);
    }
}

/* Without a checksum (rdbchecksum no), the codecs alone have to find the corruption, or else build
 * a sound state from it. */
Test(server_files, corruption_at_every_offset_is_refused_or_harmless) {
    enum { SUM_SIZE = 8 };
    for (size_t i = 0; i < COUNT_OF(servers); i++) {
        struct buffer file = recorded(servers[i], "dump.rdb"),
                      unsummed = recorded(servers[i], "dump.rdb");
        memset(unsummed.data + unsummed.size - SUM_SIZE, 0, SUM_SIZE);
        for (size_t at = 0; at < file.size; at++) {
            char flipped = (char)(1 << at % 8);
            file.data[at] ^= flipped;
            unsummed.data[at] ^= flipped;
            struct outcome outcome = import(buffer_bytes(&file), file.size);
            cr_assert_neq(outcome.error, ERROR_NONE, "%s, %zu", servers[i], at);
            cr_assert_leq(offset_in(outcome.text), file.size);
            if (outcome.error == ERROR_CHECKSUM) (void)import(buffer_bytes(&unsummed), file.size);
            file.data[at] ^= flipped;
            unsummed.data[at] ^= flipped;
        }
        buffer_clear(&file);
        buffer_clear(&unsummed);
    }
}

Test(server_files, unsupported_values_are_refused_with_their_key) {
    struct buffer file = recorded("redis-8.8", "array.rdb");
    struct outcome outcome = import(buffer_bytes(&file), 1);
    cr_expect_eq(outcome.error, ERROR_VERSION);
    cr_expect_not_null(strstr(outcome.text, "key \"unsupported\": an array: not supported"), "%s",
                       outcome.text);
    buffer_clear(&file);
}

#define NO_SUM " ff 00 00 00 00 00 00 00 00"
#define YEAR_2100 " 00 d8 c3 2c bb 03 00 00 "

Test(server_files, the_magic_decides_what_a_number_means) {
    static const struct {
        const char *file, *text;
        bool is_of_redis_8;
    } cases[] = {
        {"'REDIS0010' 00 01 'k' 01 'v'" NO_SUM, "", false},
        {"'REDIS0012' 00 01 'k' 01 'v'" NO_SUM, "", false},
        {"'REDIS0012' 18 01 'k'" YEAR_2100 "01 00 01 'f' 01 'v'" NO_SUM, "", false},
        {"'REDIS0012' 18 01 'k'" YEAR_2100 "01 01 01 'f' 01 'v'" NO_SUM, "", true},
        {"'REDIS0013'" NO_SUM, "", true},
        {"'VALKEY080'" NO_SUM, "", true},
        {"'REDIS0012' 16 01 'k' 01 00 01 'f' 01 'v'" NO_SUM, "", false},
        {"'VALKEY080' 16 01 'k' 01 01 'f' 01 'v'" YEAR_2100 NO_SUM, "", true},
        {"'REDIS0014' f3 01", "byte 10: module data attached to the next key", false},
        {"'VALKEY080' f3 01", "byte 10: an unfinished slot import", false},
        {"'VALKEY080' 1a 01 'k'", "byte 10, key \"k\": a key of unknown type 26", false},
        {"'VALKEY080' 1c 01 'k'", "byte 10, key \"k\": a key of unknown type 28", false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer file = {0};
        rdb_text_append(&file, cases[i].file);
        struct outcome outcome = import(buffer_bytes(&file), 3);
        cr_expect_eq(outcome.error == ERROR_NONE, cases[i].text[0] == '\0', "%s: %s", cases[i].file,
                     outcome.text);
        cr_expect_not_null(strstr(outcome.text, cases[i].text), "%s", outcome.text);
        cr_expect_eq(outcome.is_of_redis_8, cases[i].is_of_redis_8, "%s", cases[i].file);
        buffer_clear(&file);
    }
}

/* --- AOF -------------------------------------------------------------------------------------- */

Test(server_files, a_truncated_base_is_refused) {
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    for (size_t i = 0; i < COUNT_OF(servers); i++) {
        struct buffer file = recorded(servers[i], "appendonlydir/appendonly.aof.2.base.rdb");
        for (size_t size = 1; size < file.size; size += 1 + size / 16) {
            struct storages *storages = storages_create(1);
            struct aof_reader *reader = aof_reader_create(storages, registry);
            cr_assert(aof_reader_feed(reader, bytes_of(file.data, size)));
            cr_assert_not(aof_reader_end_file(reader, &(uint64_t){0}));
            unsigned long long offset = offset_in(aof_reader_error(reader));
            cr_assert(offset <= size && offset + 64 > size, "%zu: %s", size,
                      aof_reader_error(reader));
            aof_reader_destroy(reader);
            storages_destroy(storages);
        }
        buffer_clear(&file);
    }
    command_registry_destroy(registry);
}

/* --- payloads --------------------------------------------------------------------------------- */

static const char *restore(struct fixture *fixture, const char *text) {
    struct buffer payload = {0};
    struct crc64 crc;
    rdb_text_append(&payload, text);
    crc64_init(&crc);
    crc64_add(&crc, buffer_bytes(&payload));
    buffer_append_u64(&payload, crc.sum);
    struct bytes args[] = {BYTES("restore"), BYTES("k"), BYTES("0"), buffer_bytes(&payload),
                           BYTES("replace")};
    const char *reply = fixture_run_args(fixture, args, COUNT_OF(args));
    buffer_clear(&payload);
    return reply;
}

Test(server_files, restore_takes_unknown_versions_if_relaxed) {
    struct fixture *fixture = fixture_create();
    fixture_format(fixture, "%%level %d", LEVEL_OF_FOREIGN_FILES);
    cr_expect_str_eq(restore(fixture, "00 01 'v' 0f 00"),
                     "-ERR DUMP payload version or checksum are wrong");
    cr_expect_str_eq(fixture_format(fixture, "RAFT SET rdb-version-check %d", 1), "+OK");
    cr_expect_str_eq(restore(fixture, "00 01 'v' 0f 00"), "+OK");
    cr_expect_str_eq(restore(fixture, "16 01 01 'f' 01 'v'" YEAR_2100 "51 00"), "+OK");
    cr_expect_str_eq(restore(fixture, "1d 01 'v' 0f 00"), "-ERR Bad data format");
    fixture_destroy(fixture);
}

Test(server_files, restore_takes_versions_15_and_81_from_level_24_on) {
    static const char version[] = "-ERR DUMP payload version or checksum are wrong";
    static const struct {
        const char *payload, *reply;
    } cases[] = {
        {"00 01 'v' 0f 00", "+OK"},
        {"16 01 01 'f' 01 'v'" YEAR_2100 "51 00", "+OK"},
        {"1d 01 'v' 0f 00", "-ERR Bad data format"},
        {"00 01 'v' 10 00", version},
        {"00 01 'v' 52 00", version},
    };
    struct fixture *fixture = fixture_create();
    fixture_format(fixture, "%%level %d", LEVEL_OF_NEWER_DUMPS - 1);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(restore(fixture, cases[i].payload), version, "%s", cases[i].payload);
    fixture_format(fixture, "%%level %d", LEVEL_OF_NEWER_DUMPS);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(restore(fixture, cases[i].payload), cases[i].reply, "%s",
                         cases[i].payload);
    fixture_destroy(fixture);
}

Test(server_files, restore_takes_newer_payloads_from_level_9_on) {
    static const char version[] = "-ERR DUMP payload version or checksum are wrong",
                      format[] = "-ERR Bad data format";
    static const struct {
        const char *payload, *before, *after;
    } cases[] = {
        {"00 01 'v' 0c 00", "+OK", "+OK"},
        {"00 01 'v' 0d 00", version, "+OK"},
        {"00 01 'v' 0e 00", version, "+OK"},
        {"00 01 'v' 0f 00", version, version},
        {"00 01 'v' 50 00", version, "+OK"},
        {"00 01 'v' 51 00", version, version},
        {"18" YEAR_2100 "01 01 01 'f' 01 'v' 0c 00", format, "+OK"},
        {"18" YEAR_2100 "01 01 01 'f' 01 'v' 50 00", version, format},
        {"16 01 01 'f' 01 'v'" YEAR_2100 "50 00", version, "+OK"},
        {"16 01 01 'f' 01 'v'" YEAR_2100 "0c 00", format, format},
        {"1c 01 00 00 03 01 'x' 0e 00", version, format},
    };
    struct fixture *fixture = fixture_create();
    fixture_format(fixture, "%%level %d", LEVEL_OF_PARITY);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(restore(fixture, cases[i].payload), cases[i].before, "%s",
                         cases[i].payload);
    fixture_format(fixture, "%%level %d", LEVEL_OF_REDIS_8);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_str_eq(restore(fixture, cases[i].payload), cases[i].after, "%s",
                         cases[i].payload);
    fixture_destroy(fixture);
}

/* --- conversion ------------------------------------------------------------------------------- */

static struct rdb_convert_statistics convert(struct bytes file, enum rdb_target target,
                                             int64_t now_ms, struct buffer *out) {
    enum { PIECE = 7 };
    struct storages *storages = storages_create(1);
    struct rdb_converter *converter = rdb_converter_create(
        &(struct rdb_convert_options){.target = target, .now_ms = now_ms, .storages = storages});
    for (size_t at = 0; at < file.size; at += PIECE)
        cr_assert(rdb_converter_feed(converter, bytes_slice(file, at, PIECE), out));
    cr_assert(rdb_converter_end(converter, out), "%s", rdb_converter_error(converter));
    struct rdb_convert_statistics statistics = rdb_converter_statistics(converter);
    rdb_converter_destroy(converter);
    storages_destroy(storages);
    return statistics;
}

/* The expected bytes are in the layout of each server's own files. */
Test(server_files, conversion_writes_the_format_of_its_target) {
    /* Fields a, b and c: no expiry, the year 2100, and 1 ms later. */
    static const char input[] =
        "'REDIS0012' 18 01 'k'" YEAR_2100 "03 00 01 'a' 01 'x' 01 01 'b' 01 'y' 02 01 'c' 01 'z'"
        " 18 04 'gone'" YEAR_2100 "01 01 01 'b' 01 'y'" NO_SUM;
    static const struct {
        enum rdb_target target;
        const char *output;
        uint64_t field_expiries;
    } cases[] = {
        {RDB_FOR_VALKEY,
         "'VALKEY080' fe 00 16 01 'k' 02 01 'a' 01 'x' ff ff ff ff ff ff ff ff"
         " 01 'c' 01 'z' 01 d8 c3 2c bb 03 00 00 ff",
         0},
        {RDB_FOR_REDIS_7_0, "'REDIS0010' fe 00 04 01 'k' 02 01 'a' 01 'x' 01 'c' 01 'z' ff", 1},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer file = {0}, expected = {0}, out = {0};
        rdb_text_append(&file, input);
        rdb_text_append(&expected, cases[i].output);
        struct rdb_convert_statistics statistics =
            convert(buffer_bytes(&file), cases[i].target, year_2100_ms, &out);
        cr_expect(bytes_equal(bytes_of(out.data, out.size - 8), buffer_bytes(&expected)),
                  "case %zu", i);
        cr_expect_eq(statistics.field_expiries, cases[i].field_expiries);
        cr_expect_eq(statistics.keys, 1);
        cr_expect_neq(load_u64(out.data + out.size - 8), 0, "it has a checksum");
        cr_expect_eq(import(buffer_bytes(&out), 5).keys, 1);
        buffer_clear(&file);
        buffer_clear(&expected);
        buffer_clear(&out);
    }
}

Test(server_files, conversion_copies_long_strings) {
    enum { SIZE = 3 * RDB_PIECE };
    struct buffer file = {0}, out = {0};
    rdb_text_append(&file, "'VALKEY080' 16 01 'k' 02");
    for (uint64_t string = 0; string < 4; string++) {
        rdb_text_append(&file, "80 00 03 00 00");
        for (uint64_t i = 0; i < SIZE / 8; i++)
            buffer_append_u64(&file,
                              (string * SIZE + i + 1) * 0x9e3779b97f4a7c15); /* incompressible */
        if (string % 2 == 1) rdb_text_append(&file, YEAR_2100);
    }
    rdb_text_append(&file, NO_SUM);
    (void)convert(buffer_bytes(&file), RDB_FOR_VALKEY, 0, &out);
    struct outcome before = import(buffer_bytes(&file), SIZE),
                   after = import(buffer_bytes(&out), SIZE);
    cr_expect_eq(after.keys, 1, "%s", after.text);
    cr_expect_eq(after.digest, before.digest);
    buffer_clear(&file);
    buffer_clear(&out);
}
