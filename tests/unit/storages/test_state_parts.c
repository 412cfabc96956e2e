/* test_state_parts.c: replicated state outside the keys needs only a row, and the released orders
 * of those rows and the hashes of the cluster settings never change. */
#include <criterion/criterion.h>

#include "base/hash.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_output.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "storages/state_parts.h"
#include "tests/unit/fixtures/view_box.h"

/* --- a part that exists only here: a text, saved in fields of limited size -------------------- */

enum { FIELD_BYTES = RDB_PIECE + 1000, ROWS_MAX = 64 };

/* Storages with notes. The catalog comes first, so the row's functions find the notes by it. */
struct notebook {
    struct storages_catalog catalog;
    struct state_parts file_order, digest_order;
    const struct state_part *file_rows[ROWS_MAX], *digest_rows[ROWS_MAX];
    struct storages *storages;
    struct buffer notes;
};

static struct buffer *notes_of(const struct storages *storages) {
    return &((struct notebook *)(uintptr_t)storages->catalog)->notes;
}

static void save_notes(const struct storages *storages, struct part_writer *writer) {
    size_t *saved = writer->cursor;
    struct bytes notes = buffer_bytes(notes_of(storages));
    if (notes.size == 0) return;
    buffer_append_bytes(&writer->value, bytes_slice(notes, *saved, FIELD_BYTES));
    *saved += writer->value.size;
    writer->has_more = *saved < notes.size;
}

static bool load_notes(struct storages *storages, struct aux_field field) {
    buffer_append_bytes(notes_of(storages), field.value);
    return !bytes_equal(field.value, BYTES("invalid"));
}

static uint64_t digest_notes(const struct storages *storages, uint64_t digest) {
    struct bytes notes = buffer_bytes(notes_of(storages));
    return notes.size == 0 ? digest : hash_bytes(notes, digest);
}

static void clear_notes(struct storages *storages) {
    buffer_clear(notes_of(storages));
}

static const struct state_part notes_part = {.name = "hamok-notes",
                                             .flags = PART_IS_CONFIGURATION,
                                             .cursor_size = sizeof(size_t),
                                             .save = save_notes,
                                             .load = load_notes,
                                             .digest = digest_notes,
                                             .clear = clear_notes};

static struct state_parts with_notes(const struct state_parts *parts,
                                     const struct state_part **rows) {
    cr_assert_lt(parts->count, ROWS_MAX);
    memcpy(rows, parts->rows, parts->count * sizeof(rows[0]));
    rows[parts->count] = &notes_part;
    return (struct state_parts){rows, parts->count + 1};
}

static struct storages *plain;
static struct notebook written, loaded;
static struct buffer file;

static void open_notebook(struct notebook *book) {
    book->catalog = *plain->catalog;
    book->file_order = with_notes(book->catalog.file_order, book->file_rows);
    book->digest_order = with_notes(book->catalog.digest_order, book->digest_rows);
    book->catalog.file_order = &book->file_order;
    book->catalog.digest_order = &book->digest_order;
    book->storages = storages_create_with(&book->catalog, 2);
}

static void begin(void) {
    plain = storages_create(1);
    open_notebook(&written);
    open_notebook(&loaded);
}

static void end(void) {
    storages_destroy(plain);
    storages_destroy(written.storages);
    storages_destroy(loaded.storages);
    buffer_clear(&file);
}

TestSuite(new_part, .init = begin, .fini = end);

static void write_long_notes(void) {
    for (unsigned i = 0; written.notes.size < 3 * FIELD_BYTES; i++)
        buffer_append_format(&written.notes, "note %u\n", i);
}

static void save(const struct storages *storages) {
    struct rdb_writer *writer =
        rdb_writer_create(storages, &(struct rdb_write_options){.redis_version = BYTES("7.0.15")});
    file.size = 0;
    while (!rdb_writer_next(writer, &file, 1))
        continue;
    rdb_writer_destroy(writer);
}

static enum error load(struct storages *storages) {
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = storages, .mode = RDB_LITERAL});
    enum error error = rdb_reader_feed(reader, buffer_bytes(&file));
    if (error == ERROR_NONE) error = rdb_reader_end(reader);
    rdb_reader_destroy(reader);
    return error;
}

Test(new_part, survives_a_snapshot) {
    write_long_notes();
    save(written.storages);
    cr_assert_eq(load(loaded.storages), ERROR_NONE);
    cr_expect(bytes_equal(buffer_bytes(&loaded.notes), buffer_bytes(&written.notes)));
    cr_expect_eq(storages_digest(loaded.storages), storages_digest(written.storages));
}

/* The view box compares the view's file with one that was written when the view began. */
Test(new_part, may_change_while_a_snapshot_is_written) {
    write_long_notes();
    struct view_box *box = view_box_begin(written.storages, true, 0);
    buffer_clear(&written.notes);
    while (!view_box_step(box, 1000))
        buffer_append_byte(&written.notes, 'x');
    view_box_destroy(box);
}

Test(new_part, changes_the_digest) {
    buffer_append_bytes(&written.notes, BYTES("one"));
    buffer_append_bytes(&loaded.notes, BYTES("two"));
    cr_expect_neq(storages_digest(written.storages), storages_digest(plain));
    cr_expect_neq(storages_digest(written.storages), storages_digest(loaded.storages));
}

Test(new_part, is_freed_with_the_storages) {
    write_long_notes();
    storages_destroy(written.storages);
    written.storages = NULL;
    cr_expect_eq(written.notes.capacity, 0);
}

Test(new_part, is_invisible_to_an_older_version_while_it_is_empty) {
    save(written.storages);
    cr_expect_eq(load(plain), ERROR_NONE);
    cr_expect_eq(storages_digest(written.storages), storages_digest(plain));
}

Test(new_part, is_refused_by_an_older_version_once_it_is_used) {
    write_long_notes();
    save(written.storages);
    cr_expect_eq(load(plain), ERROR_VERSION);
}

Test(new_part, can_refuse_a_corrupt_field) {
    buffer_append_bytes(&written.notes, BYTES("invalid"));
    save(written.storages);
    cr_expect_eq(load(loaded.storages), ERROR_MALFORMED);
}

Test(new_part, is_returned_by_an_import_as_configuration) {
    buffer_append_bytes(&written.notes, BYTES("one"));
    save(written.storages);
    struct rdb_reader *reader = rdb_reader_create(&(struct rdb_read_options){
        .storages = loaded.storages, .mode = RDB_IMPORT, .keeps_configuration = true});
    struct bytes value;
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE);
    cr_assert(rdb_reader_find_pair(reader, BYTES("hamok-notes"), &value));
    cr_expect(bytes_equal(value, BYTES("one")));
    cr_expect_not(rdb_reader_find_pair(reader, BYTES("hamok-time-ms"), &value));
    cr_expect_eq(loaded.notes.size, 0);
    rdb_reader_destroy(reader);
}

/* --- the released orders ---------------------------------------------------------------------- */

/* The names without "hamok-". A star marks a leading part. */
static void expect_order(const struct state_parts *parts, const char *expected) {
    struct buffer names = {0};
    for (size_t i = 0; i < parts->count; i++) {
        const struct state_part *part = parts->rows[i];
        buffer_append_format(&names, "%s%s%s", i == 0 ? "" : " ",
                             (part->flags & PART_LEADS) != 0 ? "*" : "",
                             part->name == NULL ? "(libraries)" : part->name + strlen("hamok-"));
    }
    buffer_append_byte(&names, '\0');
    cr_expect_str_eq(names.data, expected);
    buffer_clear(&names);
}

Test(state_parts, keep_their_file_order) {
    expect_order(&parts_in_file_order,
                 "*time-ms *level *offset-ms *pause *growth *deferred *memory-limit *intake "
                 "*script-time-us *rolling-digest *setting- effects source touches users feeds "
                 "waiters emitter shards cuts script eval-script (libraries) indexes edits "
                 "kills renamed restore incomplete loans db-stamps stopped-units ledgers");
}

Test(state_parts, keep_their_digest_order) {
    expect_order(&parts_in_digest_order,
                 "*setting- *level *offset-ms touches *pause users *growth source shards "
                 "*script-time-us effects feeds script (libraries) *time-ms indexes cuts edits "
                 "kills restore loans db-stamps stopped-units ledgers");
}

static size_t occurrences(const struct state_parts *parts, const struct state_part *part) {
    size_t count = 0;
    for (size_t i = 0; i < parts->count; i++)
        count += parts->rows[i] == part;
    return count;
}

Test(state_parts, are_in_each_list_that_applies_to_them) {
    for (size_t i = 0; i < parts_in_file_order.count; i++) {
        const struct state_part *part = parts_in_file_order.rows[i];
        cr_expect_eq(occurrences(&parts_in_digest_order, part), part->digest != NULL, "row %zu", i);
        cr_expect_eq(part->name != NULL, part->load != NULL, "row %zu", i);
        cr_expect(part->name == NULL || strncmp(part->name, "hamok-", 6) == 0, "row %zu", i);
    }
    for (size_t i = 0; i < parts_in_digest_order.count; i++)
        cr_expect_eq(occurrences(&parts_in_file_order, parts_in_digest_order.rows[i]), 1);
}

/* --- the cluster settings --------------------------------------------------------------------- */

/* Nodes and shards of different versions compare these values. A new setting must not change them
 * while it has its default, and the default of a released setting must stay as it is. */
Test(settings, keep_their_released_hashes) {
    struct storages_settings settings = settings_defaults();
    cr_expect_eq(settings_digest(&settings, 1), 0x1929e1bfd3e17844);
    cr_expect_eq(settings_shard_hash(&settings), 0x0a5f63c1663685ab);
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++) {
        const struct setting *setting = settings_find(bytes_of_text(settings_name(i)));
        if (setting->protocol <= LEVEL_OF_LOCAL_COUNTS)
            *settings_field_of(&settings, setting) = 1000 + i;
    }
    cr_expect_eq(settings_digest(&settings, 1), 0x951c374c5622ebba);
    cr_expect_eq(settings_shard_hash(&settings), 0x6ff610c851fa9067);
}

/* A group that joins adopts enabled-modules, redis-version, standalone-strict-scripts, and the
 * names of commands in scripts. */
Test(settings, differ_between_shards_unless_they_belong_to_raft_or_are_adopted) {
    const struct storages_settings defaults = settings_defaults();
    for (uint32_t i = 0; i < SETTING_ROW_COUNT; i++) {
        struct storages_settings changed = defaults;
        (*settings_field(&changed, bytes_of_text(settings_name(i))))++;
        cr_expect_neq(settings_digest(&changed, 1), settings_digest(&defaults, 1));
        cr_expect_eq(settings_shard_hash(&changed) == settings_shard_hash(&defaults),
                     strncmp(settings_name(i), "raft-", 5) == 0 ||
                         strcmp(settings_name(i), "enabled-modules") == 0 ||
                         strcmp(settings_name(i), "maxmemory") == 0 ||
                         strcmp(settings_name(i), "redis-version") == 0 ||
                         strcmp(settings_name(i), "standalone-strict-scripts") == 0 ||
                         strstr(settings_name(i), "rename-command") != NULL,
                     "%s", settings_name(i));
    }
}
