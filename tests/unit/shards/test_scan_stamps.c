/* test_scan_stamps.c: scans while their key or database is replaced, reloaded from a snapshot, or
 * moved to another shard. */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/random.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/structures/scan_memory.h"
#include "storages/shards/slot_walk.h"
#include "storages/snapshot/live_load.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/sized.h"
#include "tests/unit/shards/whole_slots.h"

enum { NAMES = 160, WORDS_MAX = 16 };

/* In a script, commands are separated by ";", and $ runs `add` for each name that is present. */
static const struct kind {
    const char *scan, *add, *remove;
    const char *stores; /* scripts that read `new`, separated by "|" */
} kinds[] = {
    {"sscan k", "sadd %s m%u", "srem k m%u",
     "sunionstore k new|sinterstore k new|sdiffstore k new"},
    {"hscan k", "hset %s m%u 1", "hdel k m%u", ""},
    {"zscan k", "zadd %s 1 m%u", "zrem k m%u",
     "zunionstore k 1 new|zinterstore k 1 new|zdiffstore k 1 new|zrangestore k new 0 -1|"
     "geosearchstore k new fromlonlat 0 0 byradius 50000 km"},
    {"scan", "set %.0s{k}m%u 1", "del {k}m%u", NULL},
};
static const struct kind *const sets = &kinds[0], *const keys = &kinds[3];

static const char *const key_replacements[] = {
    "$new; rename new k",
    "$new; copy new k replace; del new",
    "$new; dump new; restore k 0 @ replace; del new",
    "multi; del k; $k; exec",
    "multi; unlink k; set k text; del k; $k; exec",
    "multi; set k text; $new; rename new k; exec",
    "multi; pexpireat k 1; $k; exec",
    "multi; empty; $k; exec",
    "$new; multi; rename k old; renamenx new k; del old; exec",
    "select 1; del k; $k; multi; select 0; del k; select 1; move k 0; exec; select 0",
    "select 1; del k; $k; copy k k db 0 replace; select 0",
};
static const char *const database_replacements[] = {
    "select 1; flushdb; $k; swapdb 0 1; select 0",
    "multi; flushdb; $k; exec",
    "multi; flushall; $k; exec",
    "multi; swapdb 0 2; $k; select 2; flushdb; select 0; exec",
    "load; $k",
};

static struct {
    struct command_registry *registry;
    struct storages *storages, *other_shard;
    struct scan_memory scans;
    struct random random;
    struct buffer reply;
    const struct kind *kind;
    uint8_t db;
    bool in_group, walks_slots;
    bool is_present[NAMES], is_owed[NAMES]; /* owed: present throughout the scan so far */
    uint32_t returned[NAMES], calls;
    uint64_t largest_cursor;
} world;

static uint32_t below(uint64_t limit) {
    return (uint32_t)random_below(&world.random, limit);
}

/* --- running commands ------------------------------------------------------------------------- */

/* "@" is the bulk string that the last command has returned. */
PRINTF_LIKE(1, 2) static void run(const char *format, ...) {
    struct buffer line = {0}, last = world.reply;
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&line, format, arguments);
    va_end(arguments);
    buffer_append_byte(&line, 0);
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line.data; *at != 0; at += strspn(at, " "), count++) {
        args[count] = bytes_of(at, strcspn(at, " "));
        at += args[count].size;
        if (args[count].data[0] == '@')
            args[count] = bytes_of(strchr(last.data, '\n') + 1, strtoul(last.data + 1, NULL, 10));
    }
    world.reply = (struct buffer){0};
    struct reply reply = {.out = &world.reply, .protocol = 2};
    struct command_call call = {.command = command_resolve(world.registry, args, count, &reply),
                                .storages = world.storages,
                                .args = args,
                                .count = count,
                                .db = world.db,
                                .in_group = world.in_group,
                                .reply = &reply,
                                .now_ms = world.storages->now_ms,
                                .present_ms = world.storages->now_ms,
                                .scans = &world.scans};
    if (world.walks_slots && slot_walk_is_command(call.command))
        slot_walk_run(&call, (struct slot_range){0}, false);
    else
        storages_run(&call);
    if (reply.errors > 0)
        cr_assert_fail("%s: %.*s", line.data, (int)world.reply.size, world.reply.data);
    buffer_clear(&line);
    buffer_clear(&last);
}

#pragma GCC diagnostic ignored "-Wformat-nonliteral"

static void fill(const char *key) {
    static const uint32_t steps[] = {1, 3, 7, 53, 99, NAMES - 1}; /* no divisor in common */
    uint32_t step = steps[below(COUNT_OF(steps))];
    for (uint32_t i = 0, name = below(NAMES); i < NAMES; i++, name = (name + step) % NAMES)
        if (world.is_present[name]) run(world.kind->add, key, name);
}

static void run_script(const char *script) {
    for (const char *at = script; *at != 0; at += strspn(at, "; ")) {
        char command[80];
        at += snprintf(command, sizeof(command), "%.*s", (int)strcspn(at, ";"), at);
        if (command[0] == '$') {
            fill(command + 1);
        } else if (strncmp(command, "select ", 7) == 0) {
            world.db = (uint8_t)(command[7] - '0');
        } else if (strcmp(command, "multi") == 0 || strcmp(command, "exec") == 0) {
            world.in_group = command[0] == 'm';
            if (!world.in_group) storages_unit_end(world.storages);
        } else if (strcmp(command, "empty") == 0) {
            for (uint32_t name = 0; name < NAMES; name++)
                run(world.kind->remove, name);
        } else if (strcmp(command, "load") == 0) { /* as a restore or a full sync begins */
            live_load_drop(world.storages);
            storages_unit_end(world.storages);
        } else {
            run("%s", command);
        }
    }
}

/* --- the world -------------------------------------------------------------------------------- */

static struct storages *create_storages(uint32_t level) {
    struct storages *storages = storages_create(random_next(&world.random));
    storages_raise_level(storages, level);
    storages_set_now(storages, 1000 + below(1000));
    storages->settings.hash_max_listpack_entries = storages->settings.zset_max_listpack_entries =
        16;
    return storages;
}

static void begin(const struct kind *kind, uint64_t seed, uint32_t level) {
    memset(&world, 0, sizeof(world));
    world.registry = command_registry_create();
    storages_register(world.registry);
    random_init(&world.random, seed);
    world.storages = create_storages(level);
    world.other_shard = create_storages(level);
    world.scans.node = 1;
    world.kind = kind;
    memset(world.is_present, true, sizeof(world.is_present));
    fill("k");
}

static void end(void) {
    storages_check(world.storages);
    storages_destroy(world.storages);
    storages_destroy(world.other_shard);
    scan_memory_clear(&world.scans);
    command_registry_destroy(world.registry);
    buffer_clear(&world.reply);
}

static void set_presence(uint32_t name, bool is_present) {
    world.is_present[name] = is_present;
    world.is_owed[name] &= is_present;
}

/* The reader compares the digests. */
static void restart(void) {
    struct buffer file = {0};
    struct rdb_writer *writer = rdb_writer_create(
        world.storages, &(struct rdb_write_options){.redis_version = BYTES("7.0.15")});
    while (!rdb_writer_next(writer, &file, SIZE_MAX))
        continue;
    rdb_writer_destroy(writer);
    storages_destroy(world.storages);
    world.storages = storages_create(random_next(&world.random));
    struct rdb_reader *reader = rdb_reader_create(
        &(struct rdb_read_options){.storages = world.storages, .mode = RDB_LITERAL});
    cr_assert(rdb_reader_feed(reader, buffer_bytes(&file)) == ERROR_NONE &&
                  rdb_reader_end(reader) == ERROR_NONE,
              "%s", rdb_reader_error(reader));
    rdb_reader_destroy(reader);
    buffer_clear(&file);
    scan_memory_clear(&world.scans);
}

static void move_slots(void) {
    const struct slot_range all = {0, SLOT_COUNT - 1};
    struct storages *source = world.storages, *target = world.other_shard;
    storages_index_slots(source, true);
    storages_index_slots(target, true);
    struct slot_copy copy = {.has_stamps = target->level >= LEVEL_OF_TABLE_STAMPS};
    slot_transfer_encode(source, all, &copy, SLOT_ALL_KEYS);
    cr_assert(validate_slots(target, all, buffer_bytes(&copy.keys)));
    (void)delete_slots(source, all);
    (void)insert_slots(target, all, buffer_bytes(&copy.keys), (struct slot_moment){0});
    slot_copy_clear(&copy);
    storages_index_slots(source, false);
    storages_index_slots(target, false);
    world.storages = target;
    world.other_shard = source;
    scan_memory_clear(&world.scans);
}

/* --- scanning --------------------------------------------------------------------------------- */

static void count_names(void) {
    buffer_append_byte(&world.reply, 0);
    for (const char *at = world.reply.data; (at = strchr(at, 'm')) != NULL; at++)
        world.returned[atoi(at + 1)]++;
}

/* `between` runs before each call but the first. Returns the number of repeats. */
static uint32_t scan(uint32_t count, void (*between)(const char *), const char *what) {
    memcpy(world.is_owed, world.is_present, sizeof(world.is_owed));
    memset(world.returned, 0, sizeof(world.returned));
    world.calls = 0;
    unsigned long long cursor = 0;
    do {
        if (world.calls > 0 && between != NULL) between(what);
        cr_assert_lt(world.calls++, 4 * NAMES, "%s does not end: %s", world.kind->scan, what);
        run("%s %llu count %u", world.kind->scan, cursor, count);
        count_names();
        const char *second = strchr(world.reply.data, '\n') + 1;
        cursor = strtoull(*second == ':' ? second + 1 : strchr(second, '\n') + 1, NULL, 10);
        if (cursor > world.largest_cursor) world.largest_cursor = cursor;
    } while (cursor != 0);
    cr_assert_lt(world.largest_cursor, UINT64_C(1) << 53);
    uint32_t repeats = 0, missed = 0;
    for (uint32_t name = 0; name < NAMES; name++) {
        missed += world.is_owed[name] && world.returned[name] == 0;
        repeats += world.returned[name] - (world.returned[name] > 0);
    }
    cr_assert_eq(missed, 0, "%s has missed %u: %s", world.kind->scan, missed, what);
    return repeats;
}

/* Returns the number of the ways to replace what is scanned, and writes one of them. */
static uint32_t replacement(uint32_t number, char script[static 200]) {
    uint32_t count = 0;
    for (size_t i = 0; i < COUNT_OF(database_replacements); i++)
        if (count++ == number) strcpy(script, database_replacements[i]);
    if (world.kind == keys) return count;
    for (size_t i = 0; i < COUNT_OF(key_replacements); i++)
        if (count++ == number) strcpy(script, key_replacements[i]);
    for (const char *at = world.kind->stores; *at != 0; at += strspn(at, "|")) {
        int size = (int)strcspn(at, "|");
        if (count++ == number) (void)snprintf(script, 200, "$new; %.*s; del new", size, at);
        at += size;
    }
    return count;
}

static void run_halfway(const char *script) {
    if (world.calls == NAMES / 20) run_script(script);
}

Test(scan_stamps, no_replacement_hides_an_element_or_prevents_the_end) {
    for (const struct kind *kind = kinds; kind < kinds + COUNT_OF(kinds); kind++) {
        begin(kind, 1, LEVEL_NEWEST);
        char script[200];
        for (uint32_t i = 0; i < replacement(i, script); i++) {
            (void)scan(10, run_halfway, script);
            (void)scan(1, run_script, script);
            cr_expect_leq(world.calls, 4, "%s", script);
        }
        end();
    }
}

static void disturb(const char *seed) {
    (void)seed;
    for (uint32_t events = below(4) == 0 ? 1 + below(3) : 0; events > 0; events--) {
        char script[200];
        uint32_t name = 1 + below(NAMES - 1), kept = below(3) == 0 ? 1 + below(NAMES) : NAMES;
        storages_set_now(world.storages, world.storages->now_ms + below(3));
        switch (below(6)) {
        case 0: /* A small table may get another encoding. */
            for (name = kept; name < NAMES; name++)
                set_presence(name, false);
            (void)replacement(below(replacement(0, script)), script);
            run_script(script);
            break;
        case 1:
            set_presence(name, false);
            run(world.kind->remove, name);
            break;
        case 2:
            memset(world.is_present, true, sizeof(world.is_present));
            fill("k");
            break;
        case 3:
            restart();
            break;
        case 4:
            if (world.kind != keys) move_slots();
            break;
        default:
            if (world.kind != keys) run("pexpire k 1000000");
        }
    }
}

Test(scan_stamps, elements_that_stay_are_returned) {
    for (uint64_t seed = 1; seed <= sized(12, 1000); seed++) {
        char text[32];
        (void)snprintf(text, sizeof(text), "seed %llu", (unsigned long long)seed);
        begin(&kinds[seed % COUNT_OF(kinds)], seed, LEVEL_NEWEST);
        for (int i = 0; i < 5; i++)
            (void)scan(1 + below(20), disturb, text);
        end();
    }
}

static void change_anything_else(const char *unused) {
    (void)unused;
    run_script("select 1; sadd a x; sadd b x; rename a b; swapdb 1 2; select 0");
    if (world.kind != keys) run_script("sadd a x; multi; del a; sadd a y; exec; expire k 1000");
    if (world.calls % 5 == 0) restart();
    if (world.calls % 7 == 0 && world.kind != keys) move_slots();
}

Test(scan_stamps, an_undisturbed_scan_is_as_short_as_before) {
    for (const struct kind *kind = kinds; kind < kinds + COUNT_OF(kinds); kind++) {
        for (uint32_t level = LEVEL_OF_TABLE_STAMPS - 1; level <= LEVEL_OF_TABLE_STAMPS; level++) {
            begin(kind, 1, level);
            run_script("flushall; $k; multi; flushdb; exec; $k");
            if (kind != keys) run_script("del k; $new; rename new k");
            cr_expect_eq(scan(10, change_anything_else, "never replaced"), 0);
            cr_expect_eq(world.calls, NAMES / 10);
            cr_expect_leq(world.largest_cursor, INT32_MAX);

            run_script(database_replacements[0]);
            if (kind != keys) run_script(key_replacements[0]);
            cr_expect_eq(scan(10, change_anything_else, "replaced earlier"), 0);
            cr_expect_eq(world.calls, NAMES / 10);
            cr_expect_eq(world.largest_cursor > INT32_MAX, level == LEVEL_OF_TABLE_STAMPS);
            end();
        }
    }
}

Test(scan_stamps, a_stamp_takes_no_memory) {
    begin(sets, 1, LEVEL_NEWEST);
    run_script("del k; sadd k a b; memory usage k");
    struct buffer before = {0};
    buffer_append_bytes(&before, buffer_bytes(&world.reply));
    run_script("multi; del k; sadd k a b; exec; memory usage k");
    cr_expect_neq(item_stamp(keyspace_physical(world.storages, 0, BYTES("k"))), 0);
    cr_expect(bytes_equal(buffer_bytes(&before), buffer_bytes(&world.reply)));
    buffer_clear(&before);
    end();
}

Test(scan_stamps, an_older_shard_gets_no_stamp) {
    begin(sets, 1, LEVEL_NEWEST);
    run_script(key_replacements[0]);
    world.other_shard->level = LEVEL_OF_TABLE_STAMPS - 1;
    move_slots();
    cr_expect_eq(item_stamp(keyspace_physical(world.storages, 0, BYTES("k"))), 0);
    cr_expect_eq(scan(10, NULL, "on the older shard"), 0);
    end();
}

/* As a script does that deletes a million elements. */
static void lose_holes(const char *script) {
    if (world.calls != NAMES / 20) return;
    run_script("multi");
    for (uint32_t name = 0; name < NAMES; name++) {
        if (name % 4 != 0) run(world.kind->remove, name);
        if (*script == 0) set_presence(name, name % 4 == 0);
    }
    world.storages->unit_holes = UINT32_MAX;
    storages_limit_holes(world.storages);
    run_script(script);
    run_script("exec");
}

Test(scan_stamps, holes_that_are_filled_early_hide_nothing) {
    for (const struct kind *kind = kinds; kind < kinds + COUNT_OF(kinds); kind++) {
        begin(kind, 1, LEVEL_NEWEST);
        (void)scan(10, lose_holes, "$k");
        run_script("flushall; $k");
        world.largest_cursor = 0;
        (void)scan(10, lose_holes, "");
        cr_expect_leq(world.largest_cursor, INT32_MAX, "deletions alone restart no scan");
        end();
    }
}

Test(scan_stamps, a_scan_over_slots_notices_a_refilled_database) {
    begin(keys, 1, LEVEL_NEWEST);
    run_script(database_replacements[0]);
    run_script("select 1; flushdb; select 0; scan 0");
    uint64_t cursor = strtoull(strchr(world.reply.data + 4, '\n') + 1, NULL, 10);
    cr_expect_gt(cursor, INT32_MAX);
    cr_expect_eq(slot_walk_cursor_slot(cursor), 0, "a group that becomes a shard begins again");

    world.storages->settings.cluster_enabled = 1;
    storages_follow_settings(world.storages);
    world.storages->shards = shard_state_create(&(struct shard_id){0}, &(struct shard_id){0});
    memset(world.storages->shards->owners, SHARD_SELF, SLOT_COUNT);
    world.walks_slots = true;
    (void)scan(10, run_halfway, database_replacements[1]);
    (void)scan(1, run_script, database_replacements[1]);
    end();
}
