/* Hash slots and the index of keys by slot, compared with a bitwise CRC and a scan of the table. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/slots/slot_index.h"
#include "storages/generic/eviction.h"
#include "storages/generic/slot_keys.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/storages_fixture.h"

/* --- the slot of a key ------------------------------------------------------------------------ */

static uint16_t bitwise_slot(struct bytes text) {
    uint16_t crc = 0;
    for (size_t i = 0; i < text.size; i++) {
        crc ^= (uint16_t)((uint8_t)text.data[i] << 8);
        for (int bit = 0; bit < 8; bit++)
            crc = (uint16_t)(crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0));
    }
    return crc % SLOT_COUNT;
}

Test(key_slot, matches_redis) {
    cr_expect_eq(key_slot((struct bytes){0}), 0);
    cr_expect_eq(key_slot(BYTES("123456789")), 0x31c3); /* the check value of CRC16/XMODEM */
    cr_expect_eq(key_slot(BYTES("foo")), 12182);
    cr_expect_eq(key_slot(BYTES("somekey")), 11058);
    cr_expect_eq(key_slot(BYTES("foo{hash_tag}")), 2515);
}

Test(key_slot, hashes_the_tag) {
    static const struct {
        const char *key, *hashed;
    } cases[] = {
        {"{user}.a", "user"}, {"a{b}", "b"},  {"a{b}{c}", "b"}, {"a{{b}}c", "{b"},
        {"a{}{b}", "a{}{b}"}, {"{}", "{}"},   {"a{b", "a{b"},   {"a{", "a{"},
        {"a}b{c", "a}b{c"},   {"}a{b}", "b"}, {"{", "{"},       {"{a long tag}.", "a long tag"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        cr_expect_eq(key_slot(bytes_of_text(cases[i].key)),
                     bitwise_slot(bytes_of_text(cases[i].hashed)), "%s", cases[i].key);
}

Test(key_slot, equals_the_bitwise_crc_at_every_length) {
    struct random random;
    random_init(&random, 1);
    for (size_t round = 0; round < 700; round++) {
        size_t size = round % 70;
        char *key = memory_allocate(size); /* exact, so that ASan sees a read beyond it */
        for (size_t i = 0; i < size; i++) {
            key[i] = (char)random_next(&random);
            if (key[i] == '{') key[i] = 0;
        }
        uint16_t slot = key_slot(bytes_of(key, size)), expected = bitwise_slot(bytes_of(key, size));
        memory_release(key);
        cr_assert_eq(slot, expected, "round %zu", round);
    }
}

/* --- the index of a table --------------------------------------------------------------------- */

enum { NAMES = 40000, TAGS = 5 };

struct name {
    char text[14];
    uint16_t slot;
};

struct indexed_table {
    struct table *table;
    struct slot_index *index;
    struct random random;
    struct name names[NAMES];
};

static struct bytes name_key(const void *entry) {
    return bytes_of_text(((const struct name *)entry)->text);
}

/* A few slots have thousands of keys each, and the others have about two. */
static struct indexed_table *indexed_table_create(uint64_t seed) {
    struct indexed_table *self = memory_allocate(sizeof(*self));
    self->table = table_create(name_key, seed);
    self->index = slot_index_create(self->table, name_key);
    random_init(&self->random, seed);
    for (unsigned i = 0; i < NAMES; i++) {
        struct name *name = &self->names[i];
        if (i % 4 == 0)
            (void)snprintf(name->text, sizeof(name->text), "{%u}%u", i % TAGS, i);
        else
            (void)snprintf(name->text, sizeof(name->text), "key:%u", i);
        name->slot = key_slot(name_key(name));
    }
    return self;
}

static void indexed_table_destroy(struct indexed_table *self) {
    slot_index_destroy(self->index);
    table_destroy(self->table);
    memory_release(self);
}

static void add_name(struct indexed_table *self, struct name *name) {
    if (table_find(self->table, name_key(name)) == TABLE_NONE)
        slot_index_add(self->index, table_add(self->table, name), name_key(name));
}

static void remove_position(struct indexed_table *self, uint32_t position) {
    (void)table_remove_leaving_hole(self->table, position);
    slot_index_remove(self->index, position);
}

static void change_randomly(struct indexed_table *self, unsigned percent_added) {
    struct random *random = &self->random;
    if (random_below(random, 100) < percent_added || table_span(self->table) == 0) {
        add_name(self, &self->names[random_below(random, NAMES)]);
        return;
    }
    uint32_t position = (uint32_t)random_below(random, table_span(self->table));
    struct name *name = table_at(self->table, position);
    if (name == NULL) return;
    remove_position(self, position);
    if (random_below(random, 8) == 0) add_name(self, name); /* returns to its hole */
}

static bool lists_like_a_scan(const struct indexed_table *self, uint16_t slot) {
    uint32_t from = 0, count = 0;
    for (uint32_t position = 0; position < table_span(self->table); position++) {
        const struct name *name = table_at(self->table, position);
        if (name == NULL || name->slot != slot) continue;
        if (slot_index_next(self->index, slot, from) != position) return false;
        if (slot_index_previous(self->index, slot, position) !=
            (count == 0 ? TABLE_NONE : from - 1))
            return false;
        from = position + 1;
        count++;
    }
    return slot_index_next(self->index, slot, from) == TABLE_NONE &&
           slot_index_count(self->index, slot) == count;
}

static bool walks_like_a_scan(const struct indexed_table *self, struct slot_range range) {
    uint32_t from = 0, count = 0;
    for (uint32_t position = 0; position < table_span(self->table); position++) {
        const struct name *name = table_at(self->table, position);
        if (name == NULL || name->slot < range.first || name->slot > range.last) continue;
        if (slot_index_next_in_range(self->index, range, from) != position) return false;
        from = position + 1;
        count++;
    }
    return slot_index_next_in_range(self->index, range, from) == TABLE_NONE &&
           slot_index_count_range(self->index, range) == count;
}

static struct slot_range random_range(struct random *random) {
    uint64_t width = random_below(random, 1u << random_below(random, 15));
    uint64_t first = random_below(random, SLOT_COUNT - width);
    return (struct slot_range){(uint16_t)first, (uint16_t)(first + width)};
}

/* Returns whether the index was complete, so that queries could be compared. */
static bool compare_with_scan(struct indexed_table *self, uint64_t seed) {
    slot_index_check(self->index);
    if (slot_index_backlog(self->index) > 0) return false;
    for (int i = 0; i < 4; i++) {
        uint16_t slot = self->names[random_below(&self->random, NAMES)].slot;
        cr_assert(lists_like_a_scan(self, slot), "seed %d, slot %d", (int)seed, slot);
    }
    cr_assert(walks_like_a_scan(self, random_range(&self->random)), "seed %d", (int)seed);
    return true;
}

Test(slot_index, follows_a_table_that_grows_and_shrinks_while_it_is_built) {
    enum { STEPS = 30000, STEPS_PER_CHECK = 1500 };
    static const unsigned percent_added[] = {100, 50, 70, 10, 60};
    unsigned complete = 0, incomplete = 0;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct indexed_table *self = indexed_table_create(seed);
        for (unsigned step = 1; step <= STEPS * COUNT_OF(percent_added); step++) {
            change_randomly(self, percent_added[(step - 1) / STEPS]);
            if (random_below(&self->random, 6) == 0) slot_index_fill_holes(self->index);
            if (random_below(&self->random, 8) == 0) slot_index_build(self->index, 20);
            if (random_below(&self->random, 20000) == 0) {
                slot_index_destroy(self->index);
                self->index = slot_index_create(self->table, name_key);
            }
            if (step % STEPS_PER_CHECK != 0) continue;
            *(compare_with_scan(self, seed) ? &complete : &incomplete) += 1;
        }
        indexed_table_destroy(self);
    }
    cr_expect(complete > 30 && incomplete > 30, "%u and %u", complete, incomplete);
}

Test(slot_index, takes_three_bytes_per_key_and_releases_them) {
    const size_t slack = 96 << 10; /* one segment */
    struct indexed_table *self = indexed_table_create(1);
    size_t empty = slot_index_memory(self->index);
    cr_expect_lt(empty, (size_t)65 << 10);
    for (unsigned i = 0; i < NAMES; i++)
        add_name(self, &self->names[i]);
    cr_expect_geq(slot_index_memory(self->index), empty + 3 * (size_t)NAMES);
    cr_expect_leq(slot_index_memory(self->index), empty + 3 * (size_t)NAMES + slack);
    while (table_size(self->table) > 0) {
        remove_position(self, 0);
        slot_index_fill_holes(self->index);
    }
    slot_index_check(self->index);
    cr_expect_leq(slot_index_memory(self->index), empty + 2 * slack + 64);
    indexed_table_destroy(self);
}

/* --- the index of the keyspace ---------------------------------------------------------------- */

static bool lists_like_the_table(struct storages *storages, uint16_t slot) {
    const struct table *table = storages->databases[0].table;
    uint32_t cursor = 0, count = 0;
    for (uint32_t position = 0; position < table_span(table); position++) {
        const struct item *item = table_at(table, position);
        if (item == NULL || key_slot(item_key(item)) != slot) continue;
        if (slot_keys_next(storages, slot, &cursor) != item) return false;
        count++;
    }
    return slot_keys_next(storages, slot, &cursor) == NULL &&
           slot_keys_count(storages, slot) == count;
}

static void evict_some(struct fixture *fixture) {
    struct eviction eviction = {0};
    struct buffer names = {0};
    (void)eviction_choose(&eviction, fixture_storages(fixture), 200, &names);
    struct bytes args[] = {BYTES("raft"), BYTES("evict"), buffer_bytes(&names)};
    if (names.size > 0) (void)fixture_run_args(fixture, args, COUNT_OF(args));
    buffer_clear(&names);
    eviction_clear(&eviction);
}

/* Each K becomes a random key. */
static void run_template(struct fixture *fixture, struct random *random, const char *template) {
    struct buffer line = {0};
    for (const char *at = template; *at != 0; at++) {
        unsigned number = (unsigned)random_below(random, 40);
        if (*at == 'K')
            buffer_append_format(&line, "{%u}%u", number % TAGS, number);
        else
            buffer_append_byte(&line, *at);
    }
    (void)fixture_format(fixture, "%.*s", (int)line.size, line.data);
    buffer_clear(&line);
}

static void run_random_command(struct fixture *fixture, struct random *random) {
    static const char *const common[] = {
        "set K v",
        "mset K 1 K 2 K 3",
        "set K v px 20",
        "append K 0123456789abcdef",
        "del K K",
        "unlink K",
        "getdel K",
        "pexpire K 10",
        "rename K K",
        "copy K K replace",
        "move K 1",
        "copy K K db 0",
        "rpush K a",
        "lpop K",
        "lmove K K left left",
        "sadd K a",
        "sunionstore K K",
        "spop K",
        "hsetex K px 10 fields 1 f v",
    };
    static const char *const rare[] = {"flushall", "flushdb async", "swapdb 0 1", "swapdb 1 2"};
    (void)fixture_format(fixture, "%%db %d", random_below(random, 8) == 0);
    run_template(fixture, random,
                 random_below(random, 60) == 0 ? rare[random_below(random, COUNT_OF(rare))]
                                               : common[random_below(random, COUNT_OF(common))]);
}

static void compare_a_slot(struct storages *storages, struct random *random, uint64_t seed) {
    char tag = (char)('0' + random_below(random, TAGS));
    cr_assert(lists_like_the_table(storages, key_slot(bytes_of(&tag, 1))), "seed %d", (int)seed);
}

/* After each line the fixture checks the index against the table, and compares the digests with
 * those of storages that have no index. It also keeps a snapshot open and defragments. */
Test(slot_keys, follow_random_commands_and_change_no_digest) {
    uint64_t expired = 0, evicted = 0;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct fixture *fixture = fixture_create();
        struct storages *storages = fixture_storages(fixture);
        struct random random;
        random_init(&random, seed);
        (void)fixture_format(fixture, "%%level %d", LEVEL_NEWEST);
        (void)fixture_format(fixture, "raft set maxmemory-policy %d", EVICT_ALL_RANDOM);
        (void)fixture_leader(fixture); /* ends the change feed, whose key SWAPDB would move */
        storages_index_slots(storages, true);
        for (int step = 0; step < 500; step++) {
            uint64_t choice = random_below(&random, 20);
            (void)fixture_format(fixture, "%%now %d", 1000 + step);
            if (choice == 0) (void)fixture_run(fixture, "%expire 3");
            if (choice == 1) evict_some(fixture);
            if (choice == 2) storages_reset_slot_index(storages);
            if (choice < 8) (void)storages_build_slot_index(storages, 3);
            if (choice > 15) (void)fixture_run(fixture, "%group");
            for (int i = choice > 15 ? 6 : 1; i > 0; i--)
                run_random_command(fixture, &random);
            if (choice % 5 == 4) compare_a_slot(storages, &random, seed);
            if (choice > 15) (void)fixture_run(fixture, "%end");
        }
        expired += storages_statistics(storages)->expired_keys;
        evicted += storages_statistics(storages)->evicted_keys;
        fixture_destroy(fixture);
    }
    cr_expect(expired > 10 && evicted > 10, "%d and %d", (int)expired, (int)evicted);
}

/* Keys "{0}0" to "{0}count-1". */
static void load_keys(struct storages *storages, unsigned count) {
    for (unsigned i = 0; i < count; i++) {
        char text[16];
        struct bytes key = bytes_of(text, (size_t)snprintf(text, sizeof(text), "{0}%u", i));
        if (!keyspace_load(storages, 0, item_create_integer(key, 1, 0),
                           storages_key_hash(storages, key)))
            cr_assert_fail("%s", text);
    }
}

/* A negative `keys_max` asks for the count. */
static void expect_reply(struct storages *storages, int keys_max, const char *expected) {
    struct buffer out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    struct command_call call = {.storages = storages, .reply = &reply};
    slot_keys_reply(&call, &(struct slot_query){key_slot(BYTES("0")), keys_max >= 0, keys_max});
    buffer_append_byte(&out, 0);
    cr_expect_str_eq(out.data, expected);
    buffer_clear(&out);
}

Test(slot_keys, an_expired_key_is_counted_but_not_listed) {
    struct fixture *fixture = fixture_create();
    struct storages *storages = fixture_storages(fixture);
    storages_index_slots(storages, true);
    expect_reply(storages, 10, "*0\r\n");
    (void)fixture_run(fixture, "set {0}a v px 5");
    (void)fixture_run(fixture, "mset {0}b v other v {0}c v");
    (void)fixture_run(fixture, "%now 2000");
    expect_reply(storages, -1, ":3\r\n");
    expect_reply(storages, 0, "*0\r\n");
    expect_reply(storages, 1, "*1\r\n$4\r\n{0}b\r\n");
    expect_reply(storages, 10, "*2\r\n$4\r\n{0}b\r\n$4\r\n{0}c\r\n");
    fixture_destroy(fixture);
}

Test(slot_keys, a_command_completes_a_small_backlog_but_not_a_large_one) {
    static const char *const refusal = "-TRYAGAIN The keys are still being indexed by slot\r\n";
    struct storages *storages = storages_create(1);
    load_keys(storages, 270000);
    storages_index_slots(storages, true);
    cr_expect(storages_build_slot_index(storages, 1000));
    expect_reply(storages, -1, refusal);
    expect_reply(storages, 1, refusal);
    cr_expect(storages_build_slot_index(storages, 10000));
    expect_reply(storages, 1, "*1\r\n$4\r\n{0}0\r\n");
    expect_reply(storages, -1, ":270000\r\n");
    cr_expect_not(storages_build_slot_index(storages, 0));
    storages_destroy(storages);
}

static void turn_cluster_mode_on(struct storages *storages) {
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_settings(storages)->cluster_enabled = 1;
    storages_follow_settings(storages);
}

static void copy_through_file(const struct storages *from, struct storages *to,
                              enum rdb_mode mode) {
    struct buffer file = {0};
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15")};
    struct rdb_writer *writer = rdb_writer_create(from, &options);
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = to, .mode = mode});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE);
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    buffer_clear(&file);
}

Test(slot_keys, a_snapshot_or_an_import_is_indexed_while_it_loads) {
    static const enum rdb_mode modes[] = {RDB_LITERAL, RDB_IMPORT};
    struct storages *original = storages_create(1);
    load_keys(original, 3000);
    turn_cluster_mode_on(original);
    for (size_t i = 0; i < COUNT_OF(modes); i++) {
        struct storages *loaded = storages_create(2);
        if (modes[i] == RDB_IMPORT) turn_cluster_mode_on(loaded); /* a snapshot has the setting */
        copy_through_file(original, loaded, modes[i]);
        cr_expect_not(storages_build_slot_index(loaded, 0));
        storages_check(loaded);
        expect_reply(loaded, -1, ":3000\r\n");
        storages_destroy(loaded);
    }
    storages_destroy(original);
}

Test(slot_keys, the_index_is_counted_and_is_freed_as_garbage) {
    struct storages *storages = storages_create(1), *next = storages_create(2);
    load_keys(storages, 40000);
    size_t without = storages_memory(storages);
    storages_index_slots(storages, true);
    cr_expect_not(storages_build_slot_index(storages, UINT32_MAX));
    cr_expect_gt(storages_memory(storages), without + 3 * (size_t)40000);
    storages_index_slots(storages, false);
    cr_expect_eq(storages_memory(storages), without);
    cr_expect(storages_free_some(storages, 1));
    cr_expect_not(storages_free_some(storages, 100));

    storages_index_slots(storages, true);
    storages_unload(storages);
    expect_reply(storages, -1, ":0\r\n");
    storages_take_garbage(next, storages);
    storages_destroy(next);
}
