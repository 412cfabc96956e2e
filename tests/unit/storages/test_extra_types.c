/* Types that storages/ does not name pass through everything that handles whole keys. */
#include "tests/unit/storages/extra_types.h"

#include <criterion/criterion.h>

#include "storages/core/acl/command_rules.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_dump.h"
#include "storages/generic/value_digest.h"
#include "storages/snapshot/rdb_convert.h"
#include "storages/snapshot/rdb_transcode.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/rdb_text.h"
#include "tests/unit/fixtures/view_box.h"
#include "tests/unit/shards/whole_slots.h"

enum { WORDS_MAX = 8, BEGIN_MS = 1000000, MANY = 3000 };

static const struct slot_range all_slots = {0, SLOT_COUNT - 1};
static struct command_registry *registry;
static struct storages *storages, *other;
static struct buffer answer, bytes;

/* --- helpers ---------------------------------------------------------------------------------- */

static struct storages *create_at(uint32_t level, int64_t now_ms) {
    struct storages *created = storages_create_with(extra_catalog(), (uint64_t)now_ms);
    storages_raise_level(created, level);
    storages_set_now(created, now_ms);
    return created;
}

/* Returns the reply in RESP2. */
static const char *run_args(struct storages *on, const struct bytes *args, uint32_t count) {
    answer.size = 0;
    struct reply reply = {.out = &answer, .protocol = 2};
    struct command_call call = {.command = command_resolve(registry, args, count, &reply),
                                .storages = on,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = on->now_ms,
                                .present_ms = on->now_ms,
                                .registry = registry};
    cr_assert_not_null(call.command, "%.*s", (int)answer.size, answer.data);
    storages_run(&call);
    answer.data[answer.size -= 2] = 0;
    return answer.data;
}

PRINTF_LIKE(2, 3) static const char *run(struct storages *on, const char *format, ...) {
    struct buffer line = {0};
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&line, format, arguments);
    va_end(arguments);
    buffer_append_byte(&line, 0);
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line.data; *at != 0; at += strspn(at, " ")) {
        cr_assert_lt(count, WORDS_MAX);
        args[count] = bytes_of(at, strcspn(at, " "));
        at += args[count++].size;
    }
    run_args(on, args, count);
    buffer_clear(&line);
    return answer.data;
}

#define EXPECT(on, reply, ...) cr_expect_str_eq(run((on), __VA_ARGS__), (reply))

/* Adds to the tally "t" and the book "b". */
static void fill(struct storages *on, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        run(on, "tally.add t name%u", i);
        run(on, "book.set b %u page%040u", i, i);
    }
}

static const struct item *item_of(const struct storages *on, const char *key) {
    const struct item *item = keyspace_physical(on, 0, bytes_of_text(key));
    cr_assert_not_null(item, "%s", key);
    return item;
}

/* By DEBUG DIGEST-VALUE. */
static bool are_equal(const struct storages *a, const char *a_key, const struct storages *b,
                      const char *b_key) {
    char a_digest[SHA1_SIZE], b_digest[SHA1_SIZE];
    value_digest(a, item_of(a, a_key), a_digest);
    value_digest(b, item_of(b, b_key), b_digest);
    return memcmp(a_digest, b_digest, SHA1_SIZE) == 0;
}

static void expect_both_in_other(void) {
    storages_check(other);
    cr_expect(are_equal(storages, "t", other, "t") && are_equal(storages, "b", other, "b"));
    EXPECT(other, "+tally", "type t");
    EXPECT(other, "+test-book", "type b");
}

static void replace_other(struct storages *replacement) {
    storages_destroy(other);
    other = replacement;
}

static void dump(const char *key) {
    const char *payload = strchr(run(storages, "dump %s", key), '\n') + 1;
    bytes.size = 0;
    buffer_append(&bytes, payload, (size_t)(answer.data + answer.size - payload));
}

static const char *restore(struct storages *on, const char *key) {
    struct bytes args[] = {BYTES("restore"), bytes_of_text(key), BYTES("0"), buffer_bytes(&bytes),
                           BYTES("replace")};
    return run_args(on, args, COUNT_OF(args));
}

static void set_payload(const char *text) {
    bytes.size = 0;
    rdb_text_append(&bytes, text);
    dump_seal(&bytes);
}

static void save(void) {
    bytes.size = 0;
    struct rdb_writer *writer =
        rdb_writer_create(storages, &(struct rdb_write_options){.compress = true});
    while (!rdb_writer_next(writer, &bytes, 1000))
        continue;
    rdb_writer_destroy(writer);
}

/* Reads the file, one byte at a time, into `other`. Returns the error text, or "". */
static const char *load(const struct storages_catalog *catalog, enum rdb_mode mode) {
    replace_other(storages_create_with(catalog, 7));
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = other, .mode = mode});
    for (size_t at = 0; at < bytes.size; at++)
        if (rdb_reader_feed(reader, bytes_of(bytes.data + at, 1)) != ERROR_NONE) break;
    bool is_loaded = rdb_reader_end(reader) == ERROR_NONE;
    answer.size = 0;
    buffer_append_format(&answer, "%s%c", is_loaded ? "" : rdb_reader_error(reader), 0);
    rdb_reader_destroy(reader);
    return answer.data;
}

static void begin(void) {
    registry = command_registry_create();
    storages_register(registry);
    command_registry_add(registry, &extra_family);
    storages = create_at(LEVEL_NEWEST, BEGIN_MS);
    other = create_at(LEVEL_NEWEST, 5 * BEGIN_MS);
    fill(storages, 3);
}

static void end(void) {
    storages_check(storages);
    storages_destroy(storages);
    storages_destroy(other);
    command_registry_destroy(registry);
    buffer_clear(&answer);
    buffer_clear(&bytes);
}

TestSuite(extra_types, .init = begin, .fini = end);

/* --- items ------------------------------------------------------------------------------------ */

Test(extra_types, an_item_keeps_every_type) {
    static const char long_key[UINT16_MAX + 1];
    const struct bytes keys[] = {BYTES("k"), bytes_of(long_key, sizeof(long_key))};
    for (unsigned type = ITEM_FIRST_AGGREGATE; type <= ITEM_TYPE_MAX; type++) {
        struct item *item = item_create(keys[type % 2], type, ITEM_WORD, 42, (struct bytes){0});
        cr_assert_eq(item_type_of(item), type);
        item = item_make_deadline(item);
        cr_assert_eq(item_type_of(item), type);
        item = item_drop_deadline(item);
        struct item *moved = item_take_value(item, keys[1 - type % 2]);
        cr_assert(item_type_of(moved) == type && item_word(moved) == 42);
        cr_assert_eq(item_type_of(item), ITEM_RECORD);
        item_destroy(item);
        item_destroy(moved);
    }
}

/* --- commands on keys ------------------------------------------------------------------------- */

Test(extra_types, are_types_of_their_own) {
    EXPECT(storages, "+tally", "type t");
    EXPECT(storages, "+test-book", "type b");
    EXPECT(storages, "$3\r\nraw", "object encoding b");
    EXPECT(storages, "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nb", "scan 0 type test-book");
    cr_expect_eq(run(storages, "memory usage t")[0], ':');
    EXPECT(storages, "-" REPLY_WRONG_TYPE, "get b");
    EXPECT(storages, "-" REPLY_WRONG_TYPE, "sort t");
    EXPECT(storages, "-" REPLY_WRONG_TYPE, "tally.add b x");
    EXPECT(storages, "+OK", "rename b t");
    EXPECT(storages, ":4", "book.set t 3 x");
    EXPECT(storages, "+OK", "set t text");
    EXPECT(storages, "+string", "type t");
}

Test(extra_types, a_copy_is_independent) {
    EXPECT(storages, ":1", "copy t t2");
    EXPECT(storages, ":1", "copy b b2");
    cr_expect(are_equal(storages, "t", storages, "t2") && are_equal(storages, "b", storages, "b2"));
    EXPECT(storages, ":2", "tally.add t2 name0");
    EXPECT(storages, ":3", "book.set b2 0 x");
    cr_expect(!are_equal(storages, "t", storages, "t2"));
    cr_expect(!are_equal(storages, "b", storages, "b2"));
}

Test(extra_types, the_value_digest_covers_contents_and_expiry) {
    for (unsigned i = 3; i-- > 0;)
        run(other, "tally.add t name%u", i);
    cr_expect(are_equal(storages, "t", other, "t"));
    EXPECT(other, ":1", "expire t 10");
    cr_expect(!are_equal(storages, "t", other, "t"));
}

Test(extra_types, keys_expire) {
    fill(storages, MANY);
    EXPECT(storages, ":1", "pexpire t 100");
    EXPECT(storages, ":1", "pexpire b 50");
    EXPECT(storages, ":1", "persist b");
    EXPECT(storages, ":1", "pexpire b 200");
    storages_set_now(storages, BEGIN_MS + 100);
    EXPECT(storages, "+none", "type t");
    EXPECT(storages, "+test-book", "type b");
    storages_set_now(storages, BEGIN_MS + 200);
    cr_expect_eq(storages_expire(storages, 10), 2);
    cr_expect_eq(storages_db_size(storages, 0), 0);
    while (storages_free_some(storages, 100))
        continue;
}

/* --- DUMP and RESTORE ------------------------------------------------------------------------- */

#define BOOK_ID(encoding) " 81 b5 eb 2d f9 ba 28 90 " encoding " "
#define WEIGHT " 04 00 00 00 00 00 00 f8 3f "
#define ONE_PAGE " 02 01 05 \"x\" 00 "

Test(extra_types, dump_and_restore) {
    fill(storages, MANY);
    dump("t");
    cr_expect_str_eq(restore(other, "t"), "+OK");
    dump("b");
    cr_expect_str_eq(restore(other, "b"), "+OK");
    expect_both_in_other();
}

Test(extra_types, a_module_value_has_the_layout_of_redis) {
    struct buffer expected = {0};
    rdb_text_append(&expected, "07" BOOK_ID("02") WEIGHT ONE_PAGE);
    dump_seal(&expected);
    run(storages, "book.set small 0 x");
    dump("small");
    cr_expect(bytes_equal(buffer_bytes(&bytes), buffer_bytes(&expected)));
    buffer_clear(&expected);
}

Test(extra_types, restore_checks_a_module_value) {
    static const char *const bad[] = {
        "07",
        "07 81 b5 eb",
        "07" BOOK_ID("03") WEIGHT ONE_PAGE,              /* an unknown encoding */
        "07 81 b5 eb 2d 9a 87 6e 94 02" WEIGHT ONE_PAGE, /* another module */
        "06" BOOK_ID("02") WEIGHT ONE_PAGE,              /* the type without tags */
        "07" BOOK_ID("02") ONE_PAGE,                     /* an integer for a double */
        "07" BOOK_ID("02") WEIGHT "05 \"x\" 00",         /* a string for an integer */
        "07" BOOK_ID("02") WEIGHT "02 02 05 \"x\" 00",   /* too few fields */
        "07" BOOK_ID("02") WEIGHT "02 00 05 \"x\" 00",   /* too many */
        "07" BOOK_ID("02") WEIGHT "02 01 05 \"x\"",      /* no end mark */
        "07" BOOK_ID("02") WEIGHT ONE_PAGE "00",
    };
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        set_payload(bad[i]);
        cr_expect_str_eq(restore(storages, "k"), "-ERR Bad data format", "%s", bad[i]);
    }
    set_payload("07" BOOK_ID("01") ONE_PAGE);
    cr_expect_str_eq(restore(storages, "k"), "+OK");
    EXPECT(storages, "$1\r\nx", "book.get k 0");
    replace_other(create_at(LEVEL_NEWEST - 1, BEGIN_MS));
    cr_expect_str_eq(restore(other, "k"), "-ERR Bad data format");
}

/* --- files ------------------------------------------------------------------------------------ */

Test(extra_types, a_snapshot_is_loaded_and_imported) {
    fill(storages, 100);
    run(storages, "book.set b 1 %070000d", 1);
    run(storages, "book.set b 2 12345");
    save();
    cr_assert_str_eq(load(extra_catalog(), RDB_LITERAL), "");
    cr_expect_eq(storages_digest(other), storages_digest(storages));
    expect_both_in_other();
    cr_assert_str_eq(load(extra_catalog(), RDB_IMPORT), "");
    expect_both_in_other();
}

Test(extra_types, a_file_is_converted) {
    struct buffer converted = {0};
    save();
    struct rdb_converter *converter = rdb_converter_create(
        &(struct rdb_convert_options){.target = RDB_FOR_VALKEY, .storages = other});
    cr_assert(rdb_converter_feed(converter, buffer_bytes(&bytes), &converted));
    cr_assert(rdb_converter_end(converter, &converted));
    rdb_converter_destroy(converter);
    buffer_clear(&bytes);
    bytes = converted;
    cr_assert_str_eq(load(extra_catalog(), RDB_IMPORT), "");
    expect_both_in_other();
}

static bool read_file(void *context, struct bytes *piece) {
    (void)context;
    *piece = buffer_bytes(&bytes);
    return true;
}

static bool append_piece(void *out, struct bytes piece) {
    buffer_append_bytes(out, piece);
    return true;
}

/* Valkey could not load a tally, whose RDB type is not one of Redis's. */
Test(extra_types, a_module_value_is_transcoded_for_valkey) {
    struct buffer transcoded = {0};
    run(storages, "del t");
    run(storages, "book.set b 1 12345");
    save();
    struct rdb_pipe pipe = {read_file, append_piece, &transcoded};
    cr_assert_eq(rdb_transcode_for_valkey(&pipe, &(struct effects_state){0}), ERROR_NONE);
    buffer_clear(&bytes);
    bytes = transcoded;
    cr_assert_str_eq(load(extra_catalog(), RDB_IMPORT), "");
    cr_expect(are_equal(storages, "b", other, "b"));
}

Test(extra_types, an_unknown_module_is_refused) {
    static const char refusal[] =
        "key \"b\": a value of the module \"test-book\": not supported by this version";
    struct storages *usual = storages_create(0);
    run(storages, "del t");
    save();
    cr_expect_not_null(strstr(load(usual->catalog, RDB_IMPORT), refusal), "%s", answer.data);
    cr_expect_not_null(strstr(load(usual->catalog, RDB_LITERAL), "invalid key for a Hamok"));
    storages_destroy(usual);

    bytes.size = 0;
    rdb_text_append(&bytes, "'REDIS0010' 07 \"b\"" BOOK_ID("03") WEIGHT ONE_PAGE);
    cr_expect_not_null(strstr(load(extra_catalog(), RDB_IMPORT), refusal), "%s", answer.data);
}

/* The view box compares the result with a file that it wrote before the first change. */
Test(extra_types, a_snapshot_under_writes_has_the_state_of_its_start) {
    run(storages, "copy t small_t");
    run(storages, "copy b small_b");
    fill(storages, MANY);
    run(storages, "copy t deleted_t");
    run(storages, "copy b deleted_b");
    struct view_box *box = view_box_begin(storages, true, 0);
    run(storages, "tally.add t name0");
    run(storages, "book.set b 0 changed");
    cr_expect_lt(view_box_figures(box).early_bytes, 1000, "only the changed parts are copied");
    run(storages, "tally.add small_t name0");
    run(storages, "book.set small_b 0 changed");
    EXPECT(storages, ":2", "del deleted_t deleted_b");
    unsigned steps = 0;
    for (; !view_box_step(box, 2000); steps++) {
        unsigned index = steps * 997 % (MANY + MANY / 4);
        run(storages, "tally.add t name%u", index);
        run(storages, "book.set b %u changed%u", index, steps);
    }
    cr_expect_gt(steps, 100);
    view_box_destroy(box);
    while (storages_free_some(storages, 100))
        continue;
}

/* --- slot migration --------------------------------------------------------------------------- */

static void enable_cluster(struct storages *on) {
    on->settings.cluster_enabled = 1;
    storages_follow_settings(on);
    while (storages_build_slot_index(on, UINT32_MAX))
        continue;
}

Test(extra_types, slots_migrate) {
    fill(storages, MANY);
    EXPECT(storages, ":1", "pexpire b 500");
    enable_cluster(storages);
    enable_cluster(other);
    struct slot_load encoded = encode_slots(storages, all_slots, &bytes);
    cr_assert(validate_slots(other, all_slots, buffer_bytes(&bytes)));
    struct slot_load inserted = insert_slots(other, all_slots, buffer_bytes(&bytes),
                                             (struct slot_moment){BEGIN_MS, BEGIN_MS});
    cr_expect(inserted.keys == 2 && inserted.bytes == encoded.bytes);
    expect_both_in_other();
    EXPECT(other, ":500", "pttl b");
    cr_expect_eq(delete_slots(storages, all_slots).keys, 2);

    replace_other(create_at(LEVEL_NEWEST - 1, BEGIN_MS));
    enable_cluster(other);
    cr_expect(!validate_slots(other, all_slots, buffer_bytes(&bytes)), "it lacks the level");
}

/* --- ACL -------------------------------------------------------------------------------------- */

Test(extra_types, acl_rules_tell_the_highest_ids_from_foreign_commands) {
    struct rights *rights = rights_create(registry);
    struct command_rules rules = {0};
    cr_assert_eq(command_rules_add(&rules, rights, BYTES("+book.get")), RULE_IS_GOOD);
    cr_expect_eq(rights_find(rights, BYTES("book.get")), COMMAND_IDS - 1);
    for (unsigned number = 0; number < RIGHTS_NUMBERS; number++)
        cr_expect_eq(command_rules_have(&rules, (uint16_t)number), number == COMMAND_IDS - 1);
    for (uint32_t i = 0; i < foreign_command_count(LEVEL_NEWEST); i++)
        cr_expect_neq(rights_find(rights, bytes_of_text(foreign_command_at(i)->name)), 0);
    command_rules_clear(&rules);
    rights_destroy(rights);
}
