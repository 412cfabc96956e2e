/* Random commands of all kinds, groups, expiry and flushes while a view is read: the file must be
 * that of the view's beginning, byte for byte. Also what a large value costs whose parts change. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/memory.h"
#include "base/random.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/rdb/rdb_output.h"
#include "tests/unit/fixtures/sized.h"
#include "tests/unit/fixtures/storages_fixture.h"
#include "tests/unit/fixtures/view_box.h"

/* A letter stands for a random word: k a key, m a member, v a value (g: of up to 20 KB), i a small
 * number, d a database. A key's first letter tells the family that it is nearly always used by. */
static const struct {
    char family;
    const char *line;
} lines[] = {
    {'s', "SET k v"},
    {'s', "SET k v"},
    {'s', "SET k i"},
    {'s', "SET k g"},
    {'s', "SET k v PX i"},
    {'s', "SET k v KEEPTTL"},
    {'s', "SETRANGE k i v"},
    {'s', "SETBIT k i 1"},
    {'s', "APPEND k v"},
    {'s', "APPEND k g"},
    {'s', "INCRBY k i"},
    {'s', "INCRBYFLOAT k 1.5"},
    {'s', "MSET k v k i k v"},
    {'s', "GETDEL k"},
    {'s', "GETEX k PXAT 1500"},
    {'s', "BITOP XOR k k k"},
    {'h', "HSET k m v"},
    {'h', "HSET k m v m i m v m v m v m v m i m v"},
    {'h', "HSET k m v m i m v m v m v m v m i m v"},
    {'h', "HDEL k m"},
    {'h', "HDEL k m m m"},
    {'h', "HINCRBY k m i"},
    {'e', "SADD k m m m m m m m m"},
    {'e', "SADD k i i i i i"},
    {'e', "SREM k m m m"},
    {'e', "SPOP k"},
    {'e', "SPOP k 5"},
    {'e', "SMOVE k k m"},
    {'e', "SUNIONSTORE k k k"},
    {'e', "SDIFFSTORE k k k"},
    {'z', "ZADD k i m i m i m i m i m i m"},
    {'z', "ZADD k i m i m i m i m i m i m"},
    {'z', "ZINCRBY k 2 m"},
    {'z', "ZREM k m m"},
    {'z', "ZPOPMIN k 3"},
    {'z', "ZREMRANGEBYRANK k 0 3"},
    {'z', "ZUNIONSTORE k 2 k k"},
    {'l', "LPUSH k v v v v"},
    {'l', "RPUSH k v v i v v v v v"},
    {'l', "RPUSH k v g v a b a"},
    {'l', "LPOP k"},
    {'l', "RPOP k 7"},
    {'l', "LSET k 3 v"},
    {'l', "LSET k -2 i"},
    {'l', "LINSERT k BEFORE a v"},
    {'l', "LREM k 0 a"},
    {'l', "LTRIM k 1 -2"},
    {'l', "LMOVE k k LEFT RIGHT"},
    {'x', "XADD k * m v m i"},
    {'x', "XADD k * m v m i"},
    {'x', "XADD k MAXLEN ~ 100 * m g"},
    {'x', "XTRIM k MAXLEN i"},
    {'x', "XGROUP CREATE k g1 0"},
    {'x', "XREADGROUP GROUP g1 m COUNT 5 STREAMS k >"},
    {'x', "XAUTOCLAIM k g1 m 0 0 COUNT 3"},
    {'x', "XSETID k 9999999999999"}, /* so some IDs are known */
    {'x', "XDEL k 9999999999999-1 9999999999999-2 9999999999999-4"},
    {'x', "XACK k g1 9999999999999-3 9999999999999-5"},
    {'x', "XGROUP DELCONSUMER k g1 m"},
    {'x', "XGROUP DESTROY k g1"},
    {0, "DEL k"},
    {0, "DEL k k k"},
    {0, "RENAME k k"},
    {0, "COPY k k REPLACE"},
    {0, "COPY k k DB d REPLACE"},
    {0, "MOVE k d"},
    {0, "SWAPDB d d"},
    {0, "PEXPIRE k i"},
    {0, "PEXPIREAT k 1700"},
    {0, "PERSIST k"},
    {0, "SORT k BY nosort STORE k"},
    {0, "SUBSCRIBE m"},
    {0, "UNSUBSCRIBE m"},
};

struct chance {
    struct fixture *fixture;
    struct random random;
    uint32_t keys, members;
    int64_t now_ms;
    char noise[20000];
};

static uint32_t below(struct chance *chance, uint32_t bound) {
    return (uint32_t)random_below(&chance->random, bound);
}

enum { WORDS_MAX = 32, WORD_SIZE = 24 };

static struct bytes print(char *text, char letter, uint32_t number) {
    return bytes_of(text, (size_t)snprintf(text, WORD_SIZE, "%c%u", letter, number));
}

static struct bytes draw(struct chance *chance, char what, char family, char *text) {
    static const char families[] = "shezlx";
    switch (what) {
    case 'k':
        if (family == 0 || below(chance, 20) == 0) family = families[below(chance, 6)];
        return print(text, family, below(chance, family == 's' ? chance->keys : 4));
    case 'm':
        return print(text, 'm', below(chance, chance->members));
    case 'd':
        return bytes_of(text, (size_t)snprintf(text, WORD_SIZE, "%u", below(chance, 3)));
    case 'i':
        return bytes_of(text, (size_t)snprintf(text, WORD_SIZE, "%u", below(chance, 700)));
    default: {
        uint32_t size = below(chance, what == 'g' ? 20000 : 60);
        return bytes_of(chance->noise + below(chance, 20000 - size), size);
    }
    }
}

static void run_line(struct chance *chance, const char *line, char family) {
    char scratch[WORDS_MAX][WORD_SIZE];
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = line; *at != 0; count++) {
        size_t size = strcspn(at, " ");
        bool is_drawn = size == 1 && strchr("kmvgid", *at) != NULL;
        args[count] = is_drawn ? draw(chance, *at, family, scratch[count]) : bytes_of(at, size);
        at += size + (at[size] == ' ');
    }
    fixture_run_args(chance->fixture, args, count);
}

static void run_some(struct chance *chance, uint32_t count) {
    for (; count > 0; count--) {
        bool is_group = below(chance, 6) == 0;
        if (is_group) fixture_run(chance->fixture, "%group");
        for (uint32_t left = is_group ? 1 + below(chance, 8) : 1; left > 0; left--) {
            uint32_t at = below(chance, COUNT_OF(lines));
            fixture_format(chance->fixture, "%%db %u", below(chance, 3));
            run_line(chance, lines[at].line, lines[at].family);
        }
        if (is_group) fixture_run(chance->fixture, "%end");
        if (below(chance, 300) == 0)
            fixture_run(chance->fixture, below(chance, 2) == 0 ? "FLUSHDB" : "FLUSHALL");
        if (below(chance, 20) != 0) continue;
        chance->now_ms += below(chance, 30);
        fixture_format(chance->fixture, "%%now %lld", (long long)chance->now_ms);
        fixture_format(chance->fixture, "%%expire %u", below(chance, 5));
    }
}

/* Packed and other forms at many sizes. */
static void draw_settings(struct chance *chance) {
    fixture_format(chance->fixture,
                   "RAFT SET hash-max-listpack-entries %u zset-max-listpack-entries %u "
                   "set-max-intset-entries %u list-max-listpack-size %d",
                   below(chance, 2) == 0 ? 512 : below(chance, 30),
                   below(chance, 2) == 0 ? 128 : below(chance, 30), below(chance, 30),
                   (int)below(chance, 7) - 1);
}

/* Values that are large enough for views of their own, whatever the random lines make. */
static void add_large_values(struct chance *chance) {
    for (unsigned i = 0; i < 300; i++) {
        fixture_format(chance->fixture, "HSET h%u m%u value-%u", below(chance, 2), i, i);
        fixture_format(chance->fixture, "SADD e%u m%u", below(chance, 2), i);
        fixture_format(chance->fixture, "ZADD z%u %u m%u", below(chance, 2), i, i);
        fixture_format(chance->fixture, "RPUSH l%u %u a %0300u", below(chance, 2), i, i);
        fixture_format(chance->fixture, "XADD x%u * f %0300u", below(chance, 2), i);
    }
}

static struct chance *chance_create(uint64_t seed) {
    struct chance *chance = memory_allocate_zeroed(sizeof(*chance));
    random_init(&chance->random, seed);
    chance->fixture = fixture_create();
    fixture_set_checks(chance->fixture, false);
    chance->keys = 5 + below(chance, 2000);
    chance->members = 10 + below(chance, 600);
    chance->now_ms = 1000;
    for (size_t i = 0; i < sizeof(chance->noise); i++)
        chance->noise[i] = (char)(i % 1000 < 500 ? 'a' + below(chance, 3) : below(chance, 256));
    draw_settings(chance);
    bool is_apart = seed % 2 == 1; /* wall time from log time */
    if (is_apart) (void)storages_set_offset(fixture_storages(chance->fixture), 993, 1);
    return chance;
}

static void chance_destroy(struct chance *chance) {
    fixture_destroy(chance->fixture);
    memory_release(chance);
}

Test(view, the_file_is_that_of_its_beginning_whatever_happens_meanwhile, .timeout = 280) {
    uint64_t early_bytes = 0, spilled_bytes = 0, given_up = 0;
    for (uint64_t seed = 0; seed < sized(10, 40); seed++) {
        struct chance *chance = chance_create(seed);
        struct storages *storages = fixture_storages(chance->fixture);
        run_some(chance, 100 + below(chance, 3000));
        for (unsigned round = 0; round < 3; round++) {
            if (below(chance, 2) == 0) add_large_values(chance);
            size_t memory_max = below(chance, 2) == 0 ? 0 : 1 + below(chance, 30000);
            struct view_box *box = view_box_begin(storages, below(chance, 4) > 0, memory_max);
            uint32_t busy = below(chance, 30), piece = 1 + below(chance, 60000);
            bool gives_up = below(chance, 10) == 0, ended = false;
            while (!ended && !(gives_up && below(chance, 30) == 0)) {
                run_some(chance, below(chance, busy + 1));
                ended = view_box_step(box, below(chance, piece));
            }
            early_bytes += view_box_figures(box).early_bytes;
            spilled_bytes += view_box_encoder(box).spilled_bytes;
            given_up += !ended;
            view_box_destroy(box);
            storages_check(storages);
        }
        chance_destroy(chance);
    }
    cr_assert(early_bytes > 0 && spilled_bytes > 0 && given_up > 0, "all of it was tried");
}

struct shortage {
    struct storages *storages;
    uint32_t calls_left; /* until the view is released */
};

static void release_deleted(void *driver, uint64_t bytes) {
    (void)bytes;
    struct shortage *shortage = driver;
    if (shortage->calls_left > 0)
        shortage->calls_left--;
    else
        view_release_deleted(shortage->storages);
    (void)storages_free_some(shortage->storages, UINT64_MAX);
    shortage->storages->meter.watch.unreported_bytes = GROWTH_WATCH_STEP_BYTES;
}

Test(view, releasing_deleted_data_inside_a_command_changes_no_result, .timeout = 280) {
    for (uint64_t seed = 0; seed < sized(1, 4); seed++) {
        struct chance *watched = chance_create(seed), *plain = chance_create(seed);
        struct storages *storages = fixture_storages(watched->fixture);
        struct shortage shortage = {storages, 0};
        storages->meter.watch =
            (struct growth_watch){release_deleted, &shortage, GROWTH_WATCH_STEP_BYTES};
        for (uint32_t round = 0; round < 20; round++) {
            add_large_values(watched);
            add_large_values(plain);
            shortage.calls_left = round * round;
            struct view *view = view_begin(storages, &(struct rdb_write_options){0});
            for (int i = 0; i < 100000 && !view_is_lost(view); i++) {
                run_some(watched, 1);
                run_some(plain, 1);
            }
            cr_assert(view_figures(view).has_overflowed && !storages_has_view(storages));
            view_end(view);
            storages_check(storages);
        }
        cr_expect_eq(storages_digest(storages), storages_digest(fixture_storages(plain->fixture)));
        chance_destroy(watched);
        chance_destroy(plain);
    }
}

Test(view, pieces_of_any_size_come_to_an_end) {
    struct chance *chance = chance_create(1);
    add_large_values(chance);
    for (size_t size = 1; size < 100; size += 7) {
        struct view_box *box = view_box_begin(fixture_storages(chance->fixture), true, 0);
        while (!view_box_step(box, size))
            continue;
        view_box_destroy(box);
    }
    chance_destroy(chance);
}

/* Strings beyond a megabyte, one of them beyond what is compressed: changed in place, longer,
 * replaced, renamed and deleted while they are read. */
Test(view, large_strings_change_while_they_are_read, .timeout = 280) {
    static const char *const changes[] = {
        "SETRANGE %s %u changed", "APPEND %s %u", "SETBIT %s %u 1",      "SET %s %u",
        "RENAME %s other%u",      "DEL %s no%u",  "SETRANGE %s %u more", "BITFIELD %s SET u8 %u 7",
        "COPY %s copy%u REPLACE", "INCRBY %s %u", "GETDEL %s",
    };
    static const char *const keys[] = {"a", "b", "c", "other0", "copy0"};
    struct chance *chance = chance_create(3);
    for (unsigned round = 0; round < 5; round++) {
        fixture_run(chance->fixture, "SETRANGE a 3000000 end");
        if (round == 1) fixture_run(chance->fixture, "SETRANGE b 17000000 end");
        fixture_run(chance->fixture, "SETRANGE c 1100000 end");
        struct view_box *box =
            view_box_begin(fixture_storages(chance->fixture), round % 2 == 0, 1 << 20);
        size_t early_bytes = 0;
        do {
            char line[100];
            unsigned last = round == 0 ? 3 : COUNT_OF(changes);
            snprintf(line, sizeof(line), changes[below(chance, last)],
                     keys[below(chance, COUNT_OF(keys))], below(chance, 3000000) * (round % 3));
            fixture_run(chance->fixture, line);
            early_bytes = view_box_figures(box).early_bytes;
        } while (!view_box_step(box, 1 + below(chance, 3000000)));
        if (round == 0) cr_expect_lt(early_bytes, 3000000, "a few chunks");
        view_box_destroy(box);
    }
    storages_check(fixture_storages(chance->fixture));
    chance_destroy(chance);
}

/* "#" is a random number below `bound`, and "@" a long string of one of a few sizes. */
static void run_pattern(struct chance *chance, const char *pattern, uint32_t bound) {
    struct buffer line = {0};
    for (const char *at = pattern; *at != '\0'; at++) {
        if (*at == '#')
            buffer_append_format(&line, "%u", below(chance, bound));
        else if (*at == '@')
            buffer_append_format(&line, "%0*u", RDB_LONG + 1, below(chance, 3));
        else
            buffer_append_byte(&line, *at);
    }
    buffer_append_byte(&line, '\0');
    fixture_run(chance->fixture, line.data);
    buffer_clear(&line);
}

static void run_patterns(struct chance *chance, const char *const *patterns, size_t count,
                         uint32_t bound, uint32_t commands) {
    for (; commands > 0; commands--) {
        fixture_format(chance->fixture, "%%now %lld", (long long)++chance->now_ms);
        run_pattern(chance, patterns[below(chance, (uint32_t)count)], bound);
    }
}

Test(view, groups_change_while_they_are_read, .timeout = 280) {
    static const char *const common[] = {
        "XREADGROUP GROUP a c# COUNT 30 STREAMS x >",
        "XREADGROUP GROUP b \"\" COUNT 30 STREAMS x >",
        "XREADGROUP GROUP b c COUNT 30 STREAMS x >",
        "XREADGROUP GROUP b c COUNT 3 STREAMS x #",
        "XREADGROUP GROUP a d COUNT 9 CLAIM 5 STREAMS x >",
        "XACK x a #-1 #-1 #-1 #-1 #-1 #-1 #-1 #-1",
        "XACK x b #-1 #-1 #-1 #-1 #-1 #-1 #-1 #-1",
        "XACKDEL x a DELREF IDS 2 #-1 #-1",
        "XNACK x a FAIL IDS 4 #-1 #-1 #-1 #-1",
        "XNACK x b SILENT IDS 4 #-1 #-1 #-1 #-1 FORCE",
        "XCLAIM x a d 0 #-1 #-1 FORCE LASTID #",
        "XAUTOCLAIM x b d 0 # COUNT 40 JUSTID",
        "XGROUP CREATECONSUMER x b c#",
        "XGROUP DELCONSUMER x a c#",
        "XIDMPRECORD x p# i #-1",
        "XIDMPRECORD x p i# #-1",
    };
    static const char *const rare[] = {
        "XGROUP CREATE x a 0",      "XGROUP CREATE x b 0",      "XGROUP CREATE x A# 0",
        "XGROUP DESTROY x a",       "XGROUP DESTROY x b",       "XGROUP SETID x a #",
        "XGROUP SETID x b 0",       "XGROUP DELCONSUMER x b c", "XGROUP DELCONSUMER x b \"\"",
        "XCFGSET x IDMP-MAXSIZE #", "XTRIM x MINID 100 DELREF", "XGROUP CREATECONSUMER x a @",
    };
    enum { ENTRIES = 400 };
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct chance *chance = chance_create(seed);
        struct storages *storages = fixture_storages(chance->fixture);
        fixture_format(chance->fixture, "%%level %u", LEVEL_NEWEST);
        cr_assert_str_eq(fixture_run(chance->fixture, "RAFT SET redis-compatibility 1"), "+OK");
        for (unsigned i = 1; i <= ENTRIES; i++)
            fixture_format(chance->fixture, "XADD x %u-1 f v", i);
        for (unsigned round = 0; round < 10; round++) {
            fixture_run(chance->fixture, rare[0]);
            fixture_run(chance->fixture, rare[1]);
            run_patterns(chance, common, COUNT_OF(common), ENTRIES, 100);
            struct view_box *box = view_box_begin(storages, true, below(chance, 2) * 20000);
            uint32_t busy = 1 + below(chance, 30);
            do {
                run_patterns(chance, common, COUNT_OF(common), ENTRIES, below(chance, busy));
                run_patterns(chance, rare, COUNT_OF(rare), ENTRIES, below(chance, 8) == 0);
            } while (!view_box_step(box, 1 + below(chance, 4000)));
            view_box_destroy(box);
            storages_check(storages);
        }
        chance_destroy(chance);
    }
}

Test(view, long_elements_change_while_they_are_read, .timeout = 280) {
    static const char *const patterns[] = {
        "HSET h f# @",
        "HSET h @ @",
        "HDEL h f# @",
        "HPEXPIRE h 999 FIELDS 1 f#",
        "SADD s @ m#",
        "SREM s @ m#",
        "ZINCRBY z 1 @",
        "ZREM z @",
        "RPUSH l @ a",
        "LSET l # @",
        "LTRIM l 1 -1",
        "LREM l 1 @",
        "XADD x * f @ g @",
        "XADD x * f v",
        "XTRIM x MAXLEN #",
        "SET @ v",
        "RPUSH @ @",
        "PEXPIRE @ 999",
        "DEL @",
        "RENAME l @",
        "JSON.SET j $ {\"a\":1,\"@\":2}",
        "JSON.DEL j $.*",
    };
    for (uint64_t seed = 0; seed < 4; seed++) {
        struct chance *chance = chance_create(seed);
        struct storages *storages = fixture_storages(chance->fixture);
        fixture_format(chance->fixture, "%%level %u", LEVEL_NEWEST);
        if (seed % 2 == 0) fixture_run(chance->fixture, "RAFT SET stream-node-max-bytes 0");
        run_patterns(chance, patterns, COUNT_OF(patterns), 3, 80);
        struct view_box *box = view_box_begin(storages, false, seed / 2 * 200000);
        while (!view_box_step(box, 1 + below(chance, 200000)))
            run_patterns(chance, patterns, COUNT_OF(patterns), 3, below(chance, 3));
        view_box_destroy(box);
        storages_check(storages);
        chance_destroy(chance);
    }
}

/* The first change of a large value copies the part that changes, not the whole. */
Test(view, a_large_value_is_not_copied_for_a_small_change) {
    static const struct {
        const char *add, *change;
    } cases[] = {
        {"HSET large f%u 1234567890123456789012345678901234567890", "HSET large f7 x"},
        {"SADD large member-with-some-bytes-of-its-own-%u", "SREM large "
                                                            "member-with-some-bytes-of-its-own-7"},
        {"ZADD large 1 member-with-some-bytes-of-its-own-%u",
         "ZINCRBY large 1 member-with-some-bytes-of-its-own-7"},
        {"RPUSH large item-with-some-bytes-of-its-own-%u", "LSET large 0 x"},
        {"XADD large * field value-with-some-bytes-of-its-own-%u", "XADD large * field x"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = fixture_create();
        fixture_set_checks(fixture, false);
        char line[128];
        for (unsigned k = 0; k < 20000; k++) {
            snprintf(line, sizeof(line), cases[i].add, k);
            fixture_run(fixture, line);
        }
        struct view_box *box = view_box_begin(fixture_storages(fixture), true, 0);
        fixture_run(fixture, cases[i].change);
        fixture_run(fixture, "DEL large");
        while (!view_box_step(box, 10000))
            continue;
        cr_expect_lt(view_box_figures(box).early_bytes, 20000, "%s", cases[i].change);
        view_box_destroy(box);
        fixture_destroy(fixture);
    }
}

Test(view, a_value_of_few_large_elements_is_kept_and_measured_instead_of_copied) {
    enum { ELEMENTS = 6, SIZE = 300000 };
    static const struct {
        const char *add, *remove;
    } cases[] = {
        {"HSET large f%d %0*d", "DEL large"},  {"SADD large %d%0*d", "DEL large"},
        {"ZADD large 1 %d%0*d", "DEL large"},  {"RPUSH large %d%0*d", "DEL large"},
        {"XADD large * %d %0*d", "DEL large"}, {"APPEND large %d%0*d", "SET large x"},
        {"HSET large f%d %0*d", "FLUSHALL"},   {"SET k%d %0*d", "FLUSHDB"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = fixture_create();
        fixture_set_checks(fixture, false);
        struct storages *storages = fixture_storages(fixture);
        for (int k = 0; k < ELEMENTS; k++) {
            struct buffer line = {0};
            buffer_append_format(&line, cases[i].add, k, SIZE, k);
            buffer_append_byte(&line, 0);
            fixture_run(fixture, line.data);
            buffer_clear(&line);
        }
        struct view_box *box = view_box_begin(storages, false, 0);
        cr_expect_eq(view_measure_memory(storages).kept, 0);
        fixture_run(fixture, cases[i].remove);
        struct view_memory memory = view_measure_memory(storages);
        cr_expect_lt(memory.copied, SIZE, "case %zu", i);
        cr_expect_geq(memory.kept, ELEMENTS * SIZE, "case %zu", i);
        cr_expect_lt(memory.kept, 3 * ELEMENTS * SIZE, "case %zu", i);
        while (!view_box_step(box, 10000))
            continue;
        cr_expect_eq(view_measure_memory(storages).kept, 0);
        view_box_destroy(box);
        fixture_destroy(fixture);
    }
}

Test(view, a_large_flushed_database_is_measured_in_steps) {
    enum { KEYS = 10000 };
    struct fixture *fixture = fixture_create();
    fixture_set_checks(fixture, false);
    for (int i = 0; i < KEYS; i++)
        fixture_format(fixture, "SET k%d %0100d", i, i);
    struct view_box *box = view_box_begin(fixture_storages(fixture), false, 0);
    fixture_run(fixture, "FLUSHALL");
    cr_expect(view_measure_memory(fixture_storages(fixture)).is_partial);
    struct view_memory memory = view_measure_memory(fixture_storages(fixture));
    cr_expect_not(memory.is_partial);
    cr_expect(memory.kept > KEYS * 100 && memory.kept < KEYS * 200);
    view_box_destroy(box);
    fixture_destroy(fixture);
}

Test(view, is_lost_when_one_command_makes_too_many_copies) {
    static const char *const cases[][2] = {
        {"SET k%d %05000d", "MSET k1 v k2 v k3 v k4 v k5 v k6 v"},
        /* The last keys move into the places of the deleted ones. */
        {"SET k%d %0*d", "DEL k0 k1 k2 k3 k4 k5"},
        {"HSET k f%d %05000d", "HDEL k f1 f2 f3 f4 f5 f6"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fixture *fixture = fixture_create();
        struct storages *storages = fixture_storages(fixture);
        fixture_set_checks(fixture, false);
        for (int n = 0; n < 200; n++)
            fixture_format(fixture, cases[i][0], n, n < 100 ? 1 : 5000, 0);
        struct view *view = view_begin(storages, &(struct rdb_write_options){0});
        view_limit_copies(storages, 12000);
        cr_expect_neq(fixture_run(fixture, cases[i][1])[0], '-');
        cr_expect(view_is_lost(view), "%s", cases[i][1]);
        cr_expect_lt(view_measure_memory(storages).copied, 5000);
        fixture_run(fixture, "FLUSHALL");
        view_end(view);
        fixture_destroy(fixture);
    }
}
