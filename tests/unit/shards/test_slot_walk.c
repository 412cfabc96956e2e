/* test_slot_walk.c: the parts of SCAN, KEYS, DBSIZE and RANDOMKEY, on the storages of two shards.
 * The test moves the slots itself, so that it decides what happens between two calls. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/number.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/shard_changes.h"
#include "storages/shards/shard_entries.h"
#include "storages/shards/slot_walk.h"

enum { SHARDS = 2, KEYS_MAX = 300000, NAME_SIZE = 24 };

static struct {
    struct command_registry *registry;
    struct storages *shards[SHARDS];
    struct buffer out;
    struct random random;
    uint32_t count, tags; /* the keys have this many hash tags */
    bool exists[KEYS_MAX];
    uint32_t returned[KEYS_MAX];
} box;

static struct bytes name_of(uint32_t key, char room[static NAME_SIZE]) {
    return bytes_of(room, (size_t)snprintf(room, NAME_SIZE, "{%u}%u", key % box.tags, key));
}

static uint16_t slot_of(uint32_t key) {
    char room[NAME_SIZE];
    return key_slot(name_of(key, room));
}

static uint32_t owner_of(uint32_t slot) {
    return storages_shards(box.shards[0])->owners[slot] == SHARD_SELF ? 0 : 1;
}

/* `range` is NULL for an ordinary command. */
static void run(uint32_t shard, const struct bytes *args, uint32_t count,
                const struct slot_range *range) {
    box.out.size = 0;
    struct reply reply = {.out = &box.out, .protocol = 2};
    struct command_call call = {.command = command_resolve(box.registry, args, count, &reply),
                                .storages = box.shards[shard],
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .seed = random_next(&box.random),
                                .registry = box.registry};
    if (range == NULL)
        storages_run(&call);
    else
        slot_walk_run(&call, *range, false);
}

static void write_key(uint32_t shard, uint32_t key, bool exists) {
    char room[NAME_SIZE];
    run(shard, (struct bytes[]){exists ? BYTES("incr") : BYTES("del"), name_of(key, room)}, 2,
        NULL);
}

static void assign(uint32_t slot, uint32_t owner) {
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        struct shard_state *state = storages_shards(box.shards[shard]);
        state->owners[slot] = shard == owner ? SHARD_SELF : SHARD_NOBODY;
        state->epochs[slot] += EPOCHS_PER_MOVE;
    }
}

/* The keys arrive in another order than they had. */
static void move_slot(uint16_t slot) {
    uint32_t source = owner_of(slot), start = (uint32_t)random_below(&box.random, box.count);
    for (uint32_t i = 0; i < box.count; i++) {
        uint32_t key = (start + i) % box.count;
        if (!box.exists[key] || slot_of(key) != slot) continue;
        write_key(source, key, false);
        write_key(1 - source, key, true);
    }
    assign(slot, 1 - source);
}

static void begin(uint64_t seed, uint32_t count, uint32_t tags) {
    memset(&box, 0, sizeof(box));
    box.count = count;
    box.tags = tags;
    random_init(&box.random, seed);
    box.registry = command_registry_create();
    storages_register(box.registry);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        box.shards[shard] = storages_create(1);
        storages_raise_level(box.shards[shard], LEVEL_NEWEST);
        run(shard,
            (struct bytes[]){BYTES("raft"), BYTES("set"), BYTES("cluster-enabled"), BYTES("1")}, 4,
            NULL);
        const char found[1 + 2 * sizeof(struct shard_id)] = {SHARD_ENTRY_FOUND, 'a'};
        struct shard_apply apply = {.storages = box.shards[shard], .registry = box.registry};
        cr_assert(shard_entry_apply(&apply, bytes_of(found, sizeof(found))));
    }
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        assign(slot, slot >= SLOT_COUNT / 2);
    for (uint32_t key = 0; key < count; key++) {
        box.exists[key] = true;
        write_key(owner_of(slot_of(key)), key, true);
    }
}

static void end(void) {
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        storages_destroy(box.shards[shard]);
    command_registry_destroy(box.registry);
    buffer_clear(&box.out);
}

/* Counts the keys of the last reply in box.returned. */
static struct slot_walk_reply take_reply(void) {
    struct slot_walk_reply reply;
    CHECK(slot_walk_read_reply(buffer_bytes(&box.out), &reply));
    const char *at = reply.keys.data;
    for (uint64_t i = 0; i < reply.key_count; i++) {
        at = memchr(at, '}', NAME_SIZE);
        uint64_t key;
        CHECK(number_parse_u64(bytes_of(at + 1, strcspn(at + 1, "\r")), &key) && box.exists[key]);
        box.returned[key]++;
        at++;
    }
    return reply;
}

static struct slot_walk_reply scan(uint64_t cursor, uint32_t count) {
    char texts[2][NAME_SIZE];
    (void)snprintf(texts[0], NAME_SIZE, "%llu", (unsigned long long)cursor);
    (void)snprintf(texts[1], NAME_SIZE, "%u", count);
    run(owner_of(slot_walk_cursor_slot(cursor)),
        (struct bytes[]){BYTES("scan"), bytes_of_text(texts[0]), BYTES("count"),
                         bytes_of_text(texts[1])},
        4, &(struct slot_range){0});
    struct slot_walk_reply reply = take_reply();
    CHECK(reply.next == 0 || (reply.next > UINT32_MAX && reply.next < UINT64_C(1) << 53));
    return reply;
}

static uint32_t count_missed(uint32_t stable) {
    uint32_t missed = 0;
    for (uint32_t key = 0; key < stable; key++)
        missed += box.returned[key] == 0;
    return missed;
}

/* Half of the keys come and go, and the slot at the cursor moves away, or away and back. */
static uint32_t miss_under_change(uint64_t seed, uint32_t planted) {
    enum { KEYS = 200 };
    begin(seed, KEYS, 1 + (uint32_t)(seed % 7 * (seed % 5)));
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        storages_plant_shard_bugs(box.shards[shard], planted);
    for (uint64_t cursor = 0; (cursor = scan(cursor, 1 + (uint32_t)(seed % 6)).next) != 0;) {
        uint32_t key = KEYS / 2 + (uint32_t)random_below(&box.random, KEYS / 2);
        box.exists[key] = !box.exists[key];
        write_key(owner_of(slot_of(key)), key, box.exists[key]);
        while (random_below(&box.random, 8) == 0)
            move_slot(slot_walk_cursor_slot(cursor));
    }
    uint32_t missed = count_missed(KEYS / 2);
    end();
    return missed;
}

Test(slot_walk, scan_returns_every_key_that_existed_throughout) {
    uint32_t missed_by_bug = 0;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        cr_expect_eq(miss_under_change(seed, 0), 0, "seed %llu", (unsigned long long)seed);
        if (missed_by_bug == 0)
            missed_by_bug = miss_under_change(seed, SHARD_PLANTED_SCAN_IGNORES_EPOCHS);
    }
    cr_expect_gt(missed_by_bug, 0);
}

Test(slot_walk, scan_ends_although_its_slot_moves_after_every_call, .fini = end) {
    begin(1, 1000, 1);
    uint32_t calls = 0;
    for (uint64_t cursor = 0; (cursor = scan(cursor, 2).next) != 0; calls++) {
        cr_assert_lt(calls, 10);
        move_slot(slot_of(0));
    }
    cr_expect_eq(count_missed(box.count), 0);
}

Test(slot_walk, scan_keeps_near_its_count_and_repeats_no_key) {
    static const struct {
        uint32_t keys, tags, count, calls_max, reply_max;
    } cases[] = {
        {0, 1, 10, 2, 0},
        {5, 5, 10, 2, 5},
        {1000, 1000, 10, 102, 20},
        {1000, 2, 10, 104, 10},
        {1000, 1000, 5000, 2, 1000},
        {KEYS_MAX, 1, 999, 304, 1000}, /* A cursor rounds these positions. */
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(1, cases[i].keys, cases[i].tags);
        uint64_t calls = 0, keys = 0;
        struct slot_walk_reply reply = {0};
        do {
            reply = scan(reply.next, cases[i].count);
            cr_assert_leq(reply.key_count, cases[i].reply_max, "case %zu", i);
            cr_assert_leq(++calls, cases[i].calls_max, "case %zu", i);
            keys += reply.key_count;
        } while (reply.next != 0);
        cr_expect_eq(keys, box.count, "case %zu", i);
        cr_expect_eq(count_missed(box.count), 0, "case %zu", i);
        end();
    }
}

Test(slot_walk, a_foreign_cursor_begins_again, .fini = end) {
    static const uint64_t cursors[] = {1, 77, UINT32_MAX, UINT64_C(1) << 53, UINT64_MAX};
    begin(1, 100, 100);
    uint64_t second = scan(0, 10).next;
    for (size_t i = 0; i < COUNT_OF(cursors); i++)
        cr_expect_eq(scan(cursors[i], 10).next, second, "case %zu", i);
}

Test(slot_walk, a_part_omits_the_keys_of_slots_that_are_not_owned, .fini = end) {
    static const struct slot_range all = {0, SLOT_COUNT - 1};
    begin(1, 100, 100);
    uint32_t owned = 0;
    for (uint32_t key = 0; key < box.count; key++) {
        owned += owner_of(slot_of(key)) == 0;
        write_key(0, key, true);
    }
    run(0, (struct bytes[]){BYTES("dbsize")}, 1, &all);
    struct slot_walk_reply reply = take_reply();
    cr_expect(reply.next == SLOT_COUNT / 2 && reply.amount == owned && reply.key_count == 0);
    run(1, (struct bytes[]){BYTES("dbsize")}, 1, &all);
    reply = take_reply();
    cr_expect(reply.next == 0 && reply.amount == 0);
    for (uint32_t i = 0; i < 2000; i++) {
        run(0, (struct bytes[]){BYTES("randomkey")}, 1, &all);
        CHECK(take_reply().key_count == 1);
    }
    cr_expect_eq(count_missed(box.count), box.count - owned);
    run(0, (struct bytes[]){BYTES("keys"), BYTES("*")}, 2, &all);
    cr_expect_eq(take_reply().key_count, owned);
    cr_expect_eq(scan(0, 1000).key_count, owned);
    cr_expect_eq(count_missed(box.count), box.count - owned);
}

Test(slot_walk, randomkey_finds_the_only_key_of_a_range, .fini = end) {
    begin(1, 5000, 5000);
    uint16_t slot = slot_of(7);
    run(owner_of(slot), (struct bytes[]){BYTES("randomkey")}, 1, &(struct slot_range){slot, slot});
    cr_expect_eq(take_reply().key_count, 1);
    cr_expect_eq(box.returned[7], 1);
}
