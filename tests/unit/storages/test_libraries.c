/* Libraries of functions in the storages: their first line, the digests, files, and dumps as Redis
 * gives and takes them. Running them is src/lua's. */
#include "storages/core/scripts/libraries.h"

#include <criterion/criterion.h>

#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"

#define BAD_NAME                                                                                   \
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one " \
    "character long"

static const struct {
    struct bytes line;
    const char *name, *complaint;
} first_lines[] = {
    {BYTES("#!lua name=a\n"), "a", ""},
    {BYTES("#!LUA\tNAME=A_1 \r\nx"), "A_1", ""},
    {BYTES("#!lua \"name=\\x61b\"\n"), "ab", ""},
    {BYTES("#!lua 'name=a'\n"), "a", ""},
    {BYTES(""), "", "Missing library metadata"},
    {BYTES("return 1\n"), "", "Missing library metadata"},
    {BYTES("#!lua name=a"), "", "Invalid library metadata"},
    {BYTES("#!lua name=a\0\n"), "", "Invalid library metadata"},
    {BYTES("#!lua \"name=a\n"), "", "Invalid library metadata"},
    {BYTES("#!\n"), "", "Library name was not given"},
    {BYTES("#!js\n"), "", "Library name was not given"},
    {BYTES("#! name=a\n"), "", "Engine '' not found"},
    {BYTES("#!js name=a\n"), "", "Engine 'js' not found"},
    {BYTES("#!js name=a-b\n"), "", BAD_NAME},
    {BYTES("#!lua name=\n"), "", BAD_NAME},
    {BYTES("#!lua name=\xe9\n"), "", BAD_NAME},
    {BYTES("#!lua foo=%s name=a\n"), "", "Invalid metadata value given: foo=%s"},
    {BYTES("#!lua nam\n"), "", "Invalid metadata value given: nam"},
    {BYTES("#!lua name=a name=b\n"), "",
     "Invalid metadata value, name argument was given multiple times"},
};

Test(libraries, first_lines) {
    for (size_t i = 0; i < COUNT_OF(first_lines); i++) {
        struct buffer name = {0}, complaint = {0};
        bool good = library_read_name(first_lines[i].line, &name, &complaint);
        cr_expect_eq(good, first_lines[i].complaint[0] == 0, "%s", first_lines[i].line.data);
        cr_expect(bytes_equal(buffer_bytes(&name), bytes_of_text(first_lines[i].name)), "%s",
                  first_lines[i].line.data);
        cr_expect(bytes_equal(buffer_bytes(&complaint), bytes_of_text(first_lines[i].complaint)),
                  "%.*s", (int)complaint.size, complaint.data);
        buffer_clear(&name);
        buffer_clear(&complaint);
    }
}

/* --- as state ------------------------------------------------------------------------------------
 */

#define FIRST "#!lua name=first\nredis.register_function('f', function() return 1 end)"
#define SECOND "#!lua name=second\n-- without functions"

static struct storages *with_two(uint64_t hash_seed) {
    struct storages *storages = storages_create(hash_seed);
    storages_raise_level(storages, LEVEL_OF_SCRIPTS);
    storages_put_library(storages, BYTES("first"), BYTES(FIRST));
    storages_put_library(storages, BYTES("second"), BYTES(SECOND));
    return storages;
}

Test(libraries, are_kept_by_name) {
    struct storages *storages = with_two(1);
    const struct libraries *libraries = storages_libraries(storages);
    uint64_t changes = libraries->changes;
    storages_put_library(storages, BYTES("first"), BYTES("other"));
    cr_expect_eq(libraries_count(libraries), 2);
    cr_expect(bytes_equal(library_text(libraries_at(libraries, 0)), BYTES("other")));
    cr_expect(bytes_equal(library_name(libraries_at(libraries, 1)), BYTES("second")));
    cr_expect_eq(libraries->size, sizeof("other" SECOND) - 1);
    cr_expect(storages_remove_library(storages, BYTES("first")));
    cr_expect_not(storages_remove_library(storages, BYTES("first")));
    cr_expect_null(libraries_find(libraries, BYTES("first")));
    cr_expect_not_null(libraries_find(libraries, BYTES("second")));
    storages_flush_libraries(storages);
    cr_expect_eq(libraries_count(libraries), 0);
    cr_expect_eq(libraries->size, 0);
    cr_expect_eq(libraries->changes, changes + 3);
    storages_destroy(storages);
}

static struct storages *load(struct bytes file, enum rdb_mode mode) {
    struct storages *storages = storages_create(2);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = storages, .mode = mode});
    for (size_t at = 0; at < file.size; at += 7) {
        enum error error = rdb_reader_feed(reader, bytes_slice(file, at, 7));
        cr_assert_eq(error, ERROR_NONE, "%s", rdb_reader_error(reader));
    }
    cr_assert(rdb_reader_is_complete(reader));
    rdb_reader_destroy(reader);
    return storages;
}

Test(libraries, stand_in_files) {
    struct storages *storages = with_two(1), *none = storages_create(1);
    struct buffer file = {0};
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15"), .compress = true};
    struct rdb_writer *writer = rdb_writer_create(storages, &options);
    while (!rdb_writer_next(writer, &file, 10))
        continue;
    rdb_writer_destroy(writer);
    struct storages *literal = load(buffer_bytes(&file), RDB_LITERAL);
    struct storages *imported = load(buffer_bytes(&file), RDB_IMPORT);
    cr_expect_eq(storages_digest(literal), storages_digest(storages));
    cr_expect_eq(storages_rolling_digest(literal), storages_rolling_digest(storages));
    const struct library *library = libraries_find(storages_libraries(imported), BYTES("first"));
    cr_expect(library != NULL && bytes_equal(library_text(library), BYTES(FIRST)));
    storages_raise_level(none, LEVEL_OF_SCRIPTS);
    cr_expect_neq(storages_digest(none), storages_digest(storages));
    storages_flush_libraries(storages);
    cr_expect_eq(storages_digest(none), storages_digest(storages), "there are none any more");
    buffer_clear(&file);
    storages_destroy(storages);
    storages_destroy(literal);
    storages_destroy(imported);
    storages_destroy(none);
}

/* --- dumps ---------------------------------------------------------------------------------------
 */

/* What redis-server 7.0.15 answered to FUNCTION DUMP. */
static const struct {
    struct bytes dump, text;
} dumps[] = {
    {BYTES("\xf5@D#!lua name=one\x0aredis.register_function('f', function() return 1 end)\x0a"
           "\x00Or\xcds\xf1\xe4\x1d\x09"),
     BYTES("#!lua name=one\nredis.register_function('f', function() return 1 end)")},
    /* compressed */
    {BYTES("\xf5\xc3@L@z\x1f#!lua name=two\x0aredis.register_fu\x0bnction('f', \xe0\x00\x0d\x0e"
           ") return 1 end)\xe0\x11"
           "5\x00g\xe0\x10"
           "5\x01"
           "d)\x0a\x00"
           "C\x15\x1a\x8e\xad"
           "\xcdr\xb8"),
     BYTES("#!lua name=two\nredis.register_function('f', function() return 1 end)\n"
           "redis.register_function('g', function() return 1 end)")},
};

/* It has this text and no other. */
static void check_dump(struct bytes dump, struct bytes wanted) {
    struct bytes text;
    cr_assert(dump_open(&dump, &(struct rdb_source){.level = LEVEL_NEWEST}));
    struct dump_reader reader = {.input = {.at = dump.data, .end = dump.data + dump.size}};
    cr_assert(dump_next_library(&reader, &text));
    cr_expect(bytes_equal(text, wanted), "%.*s", (int)text.size, text.data);
    cr_expect_not(dump_next_library(&reader, &text));
    cr_expect_null(reader.wrong);
    dump_reader_clear(&reader);
}

Test(libraries, dumps) {
    for (size_t i = 0; i < COUNT_OF(dumps); i++) {
        struct libraries libraries = {0};
        struct buffer ours = {0};
        check_dump(dumps[i].dump, dumps[i].text);
        libraries_put(&libraries, BYTES("x"), dumps[i].text);
        dump_write_libraries(&libraries, &ours);
        dump_seal(&ours);
        check_dump(buffer_bytes(&ours), dumps[i].text);
        buffer_clear(&ours);
        libraries_clear(&libraries);
    }
}

static const struct {
    struct bytes dump;
    const char *wrong;
} damaged[] = {
    {BYTES("\x00"), "given type is not a function"},
    {BYTES("\xf6\x01x"), "given type is not a function"},
    {BYTES("\xf5"), "Failed loading library payload"},
    {BYTES("\xf5\x03zz"), "Failed loading library payload"},
    {BYTES("\xf5\xc4"), "Failed loading library payload"},
};

Test(libraries, damaged_dumps) {
    for (size_t i = 0; i < COUNT_OF(damaged); i++) {
        struct bytes dump = damaged[i].dump, text;
        struct dump_reader reader = {.input = {.at = dump.data, .end = dump.data + dump.size}};
        cr_expect_not(dump_next_library(&reader, &text));
        cr_expect_str_eq(reader.wrong, damaged[i].wrong);
        cr_expect_not(dump_next_library(&reader, &text));
        dump_reader_clear(&reader);
    }
    struct bytes dump = bytes_slice(dumps[0].dump, 0, dumps[0].dump.size - 1);
    cr_expect_not(dump_open(&dump, &(struct rdb_source){.level = LEVEL_NEWEST}));
}
