/* The texts of scripts in the storages: found by name, in the digests, and in files as they were.
 */
#include "storages/core/scripts/scripts.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "storages/core/keyspace/script_clock.h"
#include "storages/core/keyspace/storages.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"

static const struct bytes texts[] = {BYTES("return 1"), BYTES(""), BYTES("0"), BYTES("12")};

/* NULL: it is there already. */
static const struct script *add(struct storages *storages, struct bytes text) {
    char name[SHA1_TEXT_SIZE];
    sha1_text(text, name);
    return storages_add_script(storages, name, text, false);
}

static struct storages *with_texts(uint64_t hash_seed) {
    struct storages *storages = storages_create(hash_seed);
    storages_raise_level(storages, LEVEL_OF_SCRIPTS);
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        cr_assert_not_null(add(storages, texts[i]));
    return storages;
}

Test(scripts, are_found_by_name) {
    struct storages *storages = with_texts(1);
    char name[SHA1_TEXT_SIZE];
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        sha1_text(texts[i], name);
        const struct script *script = storages_find_script(storages, bytes_of(name, sizeof(name)));
        cr_assert(script != NULL && bytes_equal(script_text(script), texts[i]));
        cr_expect_null(add(storages, texts[i]), "it is there already");
        storages_note_run(storages, script,
                          (struct habit){.reads = 1}); /* found faster from now on */
        cr_expect_eq(storages_find_script(storages, bytes_of(name, sizeof(name))), script);
    }
    cr_expect_null(storages_find_script(storages, BYTES("return 1")));
    cr_expect_eq(scripts_count(storages_scripts(storages)), COUNT_OF(texts));
    storages_flush_scripts(storages);
    cr_expect_eq(scripts_count(storages_scripts(storages)), 0);
    cr_expect_null(storages_find_script(storages, bytes_of(name, sizeof(name))));
    storages_destroy(storages);
}

Test(scripts, count_in_the_digests) {
    struct storages *a = with_texts(1), *b = with_texts(2), *none = storages_create(3);
    storages_raise_level(none, LEVEL_OF_SCRIPTS);
    cr_expect_eq(storages_digest(a), storages_digest(b));
    cr_expect_eq(storages_rolling_digest(a), storages_rolling_digest(b));
    cr_expect_neq(storages_digest(a), storages_digest(none));
    cr_expect_neq(storages_rolling_digest(a), storages_rolling_digest(none));
    storages_flush_scripts(a);
    cr_expect_eq(storages_digest(a), storages_digest(none), "there are none any more");
    storages_destroy(a);
    storages_destroy(b);
    storages_destroy(none);
}

static struct storages *reloaded(struct storages *storages) {
    struct storages *loaded = storages_create(2);
    struct buffer file = {0};
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15")};
    struct rdb_writer *writer = rdb_writer_create(storages, &options);
    while (!rdb_writer_next(writer, &file, 10))
        continue;
    rdb_writer_destroy(writer);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = loaded, .mode = RDB_LITERAL});
    enum error error = rdb_reader_feed(reader, buffer_bytes(&file));
    cr_assert_eq(error, ERROR_NONE, "%s", rdb_reader_error(reader));
    cr_assert(rdb_reader_is_complete(reader));
    rdb_reader_destroy(reader);
    cr_expect_eq(storages_digest(loaded), storages_digest(storages));
    cr_expect_eq(storages_rolling_digest(loaded), storages_rolling_digest(storages));
    buffer_clear(&file);
    return loaded;
}

Test(scripts, stand_in_files) {
    struct storages *storages = with_texts(1), *loaded = reloaded(storages);
    cr_expect_eq(scripts_count(storages_scripts(loaded)), COUNT_OF(texts));
    storages_destroy(storages);
    storages_destroy(loaded);
}

static const struct script *add_evictable(struct storages *storages, uint32_t number) {
    char name[SHA1_TEXT_SIZE], text[32];
    struct bytes bytes = bytes_of(text, (size_t)snprintf(text, sizeof(text), "-- %u", number));
    sha1_text(bytes, name);
    return storages_add_script(storages, name, bytes, true);
}

Test(scripts, are_evicted_in_the_same_order_after_a_snapshot) {
    struct storages *storages = with_texts(1);
    storages_raise_level(storages, LEVEL_OF_PARITY);
    const struct script *added[SCRIPTS_EVICTABLE_MAX];
    for (uint32_t i = 0; i < COUNT_OF(added); i++)
        added[i] = add_evictable(storages, i);
    uint64_t digest = storages_digest(storages);
    storages_touch_script(storages, added[0]);
    cr_expect_neq(storages_digest(storages), digest, "the order is part of the state");
    storages_keep_script(storages, added[1]);
    storages_note_run(storages, added[2], (struct habit){.reads = 1});
    char oldest[SHA1_TEXT_SIZE], evicted[SHA1_TEXT_SIZE];
    memcpy(oldest, added[2]->name, sizeof(oldest));

    struct storages *both[] = {storages, reloaded(storages)};
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        (void)add_evictable(both[i], 1000);
        cr_expect_not(storages_evict_script(both[i], evicted), "permanent scripts do not count");
        (void)add_evictable(both[i], 1001);
        cr_assert(storages_evict_script(both[i], evicted));
        cr_expect_arr_eq(evicted, oldest, sizeof(oldest));
        cr_expect_null(storages_find_script(both[i], bytes_of(oldest, sizeof(oldest))));
    }
    cr_expect_eq(storages_digest(both[0]), storages_digest(both[1]));
    storages_destroy(both[0]);
    storages_destroy(both[1]);
}

static int64_t read_clock(struct storages *storages, bool only_reads) {
    return script_clock_read(&(struct command_call){
        .storages = storages, .present_ms = storages_now_ms(storages), .only_reads = only_reads});
}

Test(scripts, see_increasing_microseconds) {
    struct storages *first = storages_create(1);
    storages_raise_level(first, LEVEL_OF_PARITY);
    storages_set_now(first, 9000);
    for (int64_t i = 0; i < 1500; i++)
        cr_assert_eq(read_clock(first, false), 9000000 + i);
    struct storages *storages = reloaded(first);
    storages_set_now(storages, 9001);
    cr_expect_eq(read_clock(storages, true), 9001499, "a read does not advance the clock");
    storages_flush_scripts(storages);
    cr_expect_eq(read_clock(storages, false), 9001500);
    storages_set_now(storages, 9002);
    cr_expect_eq(read_clock(storages, false), 9002000);
    cr_assert(storages_set_offset(storages, -500, 0));
    cr_expect_eq(read_clock(storages, false), 9002001, "a small correction of the wall clock");
    cr_assert(storages_set_offset(storages, -5000, 0));
    cr_expect_eq(read_clock(storages, false), 4002000, "a large one");
    storages_destroy(first);
    storages_destroy(storages);
}

static void count_end(void *engine) {
    ++*(int *)engine;
}

Test(scripts, the_storages_end_their_engine) {
    struct storages *storages = storages_create(1);
    int ended = 0;
    cr_expect_null(storages_engine(storages));
    storages_set_engine(storages, &ended, count_end);
    cr_expect_eq(storages_engine(storages), &ended);
    storages_destroy(storages);
    cr_expect_eq(ended, 1);
}
