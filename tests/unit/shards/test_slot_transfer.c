/* The keys of a range of slots, moved between two storages with different clocks and settings. */

#include <criterion/criterion.h>

#include "base/hash.h"
#include "base/random.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/events.h"
#include "storages/core/watch/watched.h"
#include "storages/map/map.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "tests/unit/fixtures/shadow.h"
#include "tests/unit/fixtures/view_box.h"
#include "tests/unit/shards/whole_slots.h"

#define YEAR_MS INT64_C(31536000000)

enum { WORDS_MAX = 32, BEGIN_MS = 1000000, WALL_MS = 5000000 };
enum { SLOT_B = 3300, SLOT_C = 7365, SLOT_D = 11298, SLOT_A = 15495 }; /* of the keys a to d */

static const struct slot_range all_slots = {0, SLOT_COUNT - 1};
static struct command_registry *registry;
static struct buffer answer;

static void begin(void) {
    registry = command_registry_create();
    storages_register(registry);
}

static void end(void) {
    command_registry_destroy(registry);
    buffer_clear(&answer);
}

TestSuite(slot_transfer, .init = begin, .fini = end);

/* --- helpers ---------------------------------------------------------------------------------- */

static struct storages *create_shard(int64_t log_ms, int64_t wall_ms) {
    struct storages *storages = storages_create((uint64_t)log_ms);
    storages_raise_level(storages, LEVEL_OF_SHARDS);
    storages->settings.cluster_enabled = 1;
    storages->settings.redis_compatibility = COMPATIBILITY_REDIS_8;
    storages_follow_settings(storages);
    storages_set_now(storages, log_ms);
    storages->offset_ms = wall_ms - log_ms;
    return storages;
}

static struct slot_moment moment_of(const struct storages *storages) {
    return (struct slot_moment){storages->now_ms, storages->now_ms + storages->offset_ms};
}

static void pass_time(struct storages *storages, int64_t span_ms) {
    storages_set_now(storages, storages->now_ms + span_ms);
}

static void run_words(struct storages *storages, const struct bytes *args, uint32_t count) {
    answer.size = 0;
    struct reply reply = {.out = &answer, .protocol = 2};
    struct command_call call = {.command = command_resolve(registry, args, count, &reply),
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages->now_ms,
                                .present_ms = storages->now_ms,
                                .origin = 1,
                                .client = 1,
                                .registry = registry};
    cr_assert_not_null(call.command, "%.*s", (int)answer.size, answer.data);
    storages_run(&call);
}

/* Runs commands that are separated by ";". Returns the last reply, with a space for each CRLF. */
static const char *run(struct storages *storages, const char *lines) {
    struct bytes args[WORDS_MAX];
    uint32_t count = 0;
    for (const char *at = lines; *at != 0; at += strspn(at, " ;")) {
        cr_assert_lt(count, WORDS_MAX);
        args[count] = bytes_of(at, strcspn(at, " ;"));
        at += args[count++].size;
        if (*at == ' ') continue;
        run_words(storages, args, count);
        count = 0;
    }
    size_t size = 0;
    for (size_t i = 0; i < answer.size; i++)
        if (answer.data[i] != '\n')
            answer.data[size++] = answer.data[i] == '\r' ? ' ' : answer.data[i];
    answer.data[size - 1] = 0;
    return answer.data;
}

static struct slot_load move(struct storages *source, struct storages *target,
                             struct slot_range range) {
    struct buffer keys = {0};
    struct slot_load encoded = encode_slots(source, range, &keys);
    cr_assert(validate_slots(target, range, buffer_bytes(&keys)));
    struct slot_load deleted = delete_slots(source, range);
    cr_assert(deleted.keys == encoded.keys && deleted.bytes == encoded.bytes);
    struct slot_load inserted = insert_slots(target, range, buffer_bytes(&keys), moment_of(source));
    buffer_clear(&keys);
    storages_check(source);
    storages_check(target);
    return inserted;
}

static void start_effects(struct storages *storages) {
    effects_begin(&storages->effects, 1, (struct effects_timing){.ping_ms = INT64_MAX}, NULL);
}

static void use_small_limits(struct storages *storages) {
    struct storages_settings *settings = &storages->settings;
    settings->hash_max_listpack_entries = settings->zset_max_listpack_entries = 2;
    settings->set_max_intset_entries = settings->list_max_listpack_size = 2;
    settings->stream_node_max_entries = settings->stream_idmp_maxsize = 2;
}

/* --- state and times -------------------------------------------------------------------------- */

#define GROUP "xadd k 1-1 f v; xadd k 2-1 f v; xgroup create k g 0; "
#define DELIVERED GROUP "xreadgroup group g c streams k >"

/* 100 ms pass at the source between `before` and the move. */
static const struct {
    const char *before, *after, *reply;
} state_cases[] = {
    {"set k 12", "object encoding k", "$3 int"},
    {"set k -9223372036854775808", "get k", "$20 -9223372036854775808"},
    {"set k text", "object encoding k", "$6 embstr"},
    {"set k 1; append k 2", "object encoding k", "$3 raw"},
    {"setrange k 70000 x", "strlen k", ":70001"},
    {"rpush k a 2 c", "lrange k 0 -1", "*3 $1 a $1 2 $1 c"},
    {"sadd k 3 1 2", "object encoding k", "$6 intset"},
    {"zadd k 0.1 a 2 b inf c", "object encoding k", "$8 listpack"},
    {"hset k a 1 b 2 c 3", "object encoding k", "$8 listpack"},
    {"set k v px 101", "pttl k", ":1"},
    {"set k v px 100", "dbsize", ":0"},
    {"set k v pxat 5000100", "dbsize", ":0"},
    {"set k v pxat 5000101", "dbsize", ":1"},
    {"set k v pxat 9000000000000", "pexpiretime k", ":9000000000000"},
    {"set k v px 9223372036853000000", "persist k", ":1"},
    {"hsetex k px 150 fields 3 a 1 b 2 c 3", "hpttl k fields 1 c", "*1 :50"},
    {"hsetex k px 150 fields 3 a 1 b 2 c 3", "object encoding k", "$10 listpackex"},
    {"hsetex k px 100 fields 2 a 1 b 2", "dbsize", ":0"},
    {"hset k c 3; hsetex k px 100 fields 2 a 1 b 2", "hgetall k", "*2 $1 c $1 3"},
    {"hset k c 3; hsetex k pxat 5000100 fields 1 a 1", "hgetall k", "*2 $1 c $1 3"},
    {"hsetex k px 150 fields 1 a 1; hsetex k pxat 9000000000000 fields 1 b 2",
     "hpexpiretime k fields 1 b", "*1 :9000000000000"},
    {"hsetex k px 70368000000000 fields 1 a 1", "hpersist k fields 1 a", "*1 :1"},
    {"xgroup create k g 0 mkstream", "xlen k; type k", "+stream"},
    {DELIVERED, "xpending k g - + 1", "*1 *4 $3 1-1 $1 c :100 :1"},
    {DELIVERED, "xclaim k g d 101 1-1 justid", "*0"},
    {DELIVERED, "xclaim k g d 100 1-1 justid", "*1 $3 1-1"},
    {DELIVERED, "xinfo consumers k g",
     "*1 *8 $4 name $1 c $7 pending :2 $4 idle :100 $8 inactive :100"},
    {GROUP "xgroup createconsumer k g c", "xinfo consumers k g",
     "*1 *8 $4 name $1 c $7 pending :0 $4 idle :100 $8 inactive :-1"},
    {DELIVERED "; xnack k g fail ids 1 1-1", "xpending k g - + 1", "*1 *4 $3 1-1 $0  :-1 :1"},
    {"xadd k idmp p i * f v", "xadd k idmp p i * f v", "$9 5000000-0"},
};

static const struct slot_moment target_clocks[] = {
    {BEGIN_MS + 100, WALL_MS + 100},
    {1, 1},
    {50 * YEAR_MS, 1},
    {7, 50 * YEAR_MS},
};

Test(slot_transfer, keeps_the_state_under_any_clocks_and_settings) {
    for (size_t i = 0; i < COUNT_OF(state_cases); i++) {
        for (size_t k = 0; k < COUNT_OF(target_clocks); k++) {
            struct storages *source = create_shard(BEGIN_MS, WALL_MS);
            struct storages *target =
                create_shard(target_clocks[k].log_ms, target_clocks[k].wall_ms);
            use_small_limits(target);
            cr_assert_neq(run(source, state_cases[i].before)[0], '-', "%s", answer.data);
            pass_time(source, 100);
            (void)move(source, target, all_slots);
            const char *reply = run(target, state_cases[i].after);
            cr_expect_str_eq(reply, state_cases[i].reply, "%s; %s, clocks %zu: %s",
                             state_cases[i].before, state_cases[i].after, k, reply);
            storages_destroy(source);
            storages_destroy(target);
        }
    }
}

Test(slot_transfer, an_idmp_record_keeps_the_rest_of_its_duration) {
    struct storages *source = create_shard(50 * YEAR_MS, WALL_MS), *target = create_shard(1, 1);
    (void)run(source, "xadd k 1-1 f v; xcfgset k idmp-duration 1; xadd k idmp p i * f v");
    pass_time(source, 400);
    (void)move(source, target, all_slots);
    pass_time(target, 599);
    cr_expect_str_eq(run(target, "xadd k idmp p i * f v; xlen k"), ":2");
    pass_time(target, 1);
    cr_expect_str_eq(run(target, "xadd k idmp p i * f v; xlen k"), ":3");
    storages_destroy(source);
    storages_destroy(target);
}

Test(slot_transfer, the_injected_bug_revives_a_key) {
    struct storages *source = create_shard(BEGIN_MS, WALL_MS), *target = create_shard(1, 1);
    target->planted_shards = SHARD_PLANTED_TAKE_WITHOUT_TIME;
    (void)run(source, "set k v px 100");
    pass_time(source, 100);
    (void)move(source, target, all_slots);
    cr_expect_str_eq(run(target, "get k"), "$1 v");
    storages_destroy(source);
    storages_destroy(target);
}

Test(slot_transfer, keeps_the_idle_time_or_the_frequency) {
    for (int by_frequency = 0; by_frequency <= 1; by_frequency++) {
        struct storages *source = create_shard(1, 1), *target = create_shard(2, 2);
        source->access.by_frequency = target->access.by_frequency = by_frequency;
        target->access.clock_s = 99999;
        (void)run(source, "set k v");
        key_usage_set_idle(&source->access, keyspace_physical(source, 0, BYTES("k")), 77);
        key_usage_set_frequency(&source->access, keyspace_physical(source, 0, BYTES("k")), 77);
        (void)move(source, target, all_slots);
        const struct item *item = keyspace_physical(target, 0, BYTES("k"));
        cr_expect_eq(by_frequency ? key_usage_frequency(&target->access, item)
                                  : key_usage_idle_s(&target->access, item),
                     77);
        storages_destroy(source);
        storages_destroy(target);
    }
}

/* --- selecting -------------------------------------------------------------------------------- */

Test(slot_transfer, selects_whole_slots_within_the_limits) {
    enum { SIZE = 28, MANY = 1000 }; /* the logical size of each key */
    static const struct {
        struct slot_range offered;
        struct slot_load limit;
        uint64_t slot_bytes_max;
        uint16_t last;
        uint64_t keys;
    } cases[] = {
        {{0, 16383}, {MANY, MANY}, MANY, 16383, 6},
        {{0, 3000}, {0, 0}, 0, 3000, 0},
        {{0, SLOT_C}, {MANY, MANY}, MANY, SLOT_C, 4},
        {{0, 16383}, {4, MANY}, MANY, SLOT_D - 1, 4},
        {{0, 16383}, {3, MANY}, MANY, SLOT_C - 1, 1},
        {{0, 16383}, {MANY, 4 * SIZE}, MANY, SLOT_D - 1, 4},
        {{0, 16383}, {MANY, 4 * SIZE - 1}, MANY, SLOT_C - 1, 1},
        {{SLOT_C, 16383}, {1, 1}, MANY, SLOT_C, 3},
        {{SLOT_B + 1, 16383}, {MANY, MANY}, SIZE, SLOT_C - 1, 0},
        {{SLOT_C, 16383}, {MANY, MANY}, SIZE, SLOT_C, 2}, /* too large: not measured to its end */
        {{16383, 16383}, {0, 0}, 0, 16383, 0},
    };
    struct storages *storages = create_shard(1, 1);
    (void)run(storages, "mset {c}1 1 {a}1 1 {c}2 1 {b}1 1 {d}1 1 {c}3 1");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct slot_selection selection = slot_transfer_select(
            storages, cases[i].offered, cases[i].limit, cases[i].slot_bytes_max);
        cr_expect_eq(selection.range.first, cases[i].offered.first, "case %zu", i);
        cr_expect_eq(selection.range.last, cases[i].last, "case %zu", i);
        cr_expect_eq(selection.load.keys, cases[i].keys, "case %zu", i);
        cr_expect_eq(selection.load.bytes, cases[i].keys * SIZE, "case %zu", i);
    }
    storages_destroy(storages);
}

/* --- the bytes -------------------------------------------------------------------------------- */

#define NO_USAGE "\0\0\0"
#define NAMED(name) "\1\0\0\0" name
#define STRING(name) "\0" NO_USAGE NAMED(name) "\0\1v"
#define TIME "\x10\x27\0\0\0\0\0\0"
#define HASH_WITH_TTL "\0" NO_USAGE NAMED("b") "\x18" TIME "\1\1\1f\1v"
#define EXTRA "\xfa\x0bhamok-extra"
#define BYTES_CASE(name, text, is_valid, inserted)                                                 \
    { name, text, sizeof(text) - 1, is_valid, inserted }

static const struct {
    const char *name, *text;
    size_t size;
    bool is_valid;
    uint64_t inserted;
} bytes_cases[] = {
    BYTES_CASE("no keys", "\1\xff", true, 0),
    BYTES_CASE("two keys", "\1" STRING("b") STRING("c") "\xff", true, 2),
    BYTES_CASE("a date", "\1\3" NO_USAGE TIME NAMED("b") "\0\1v\xff", true, 1),
    BYTES_CASE("a field with a TTL", "\1" HASH_WITH_TTL EXTRA "\1\3\xff", true, 1),
    BYTES_CASE("nothing", "", false, 0),
    BYTES_CASE("a newer version", "\2" STRING("b") "\xff", false, 0),
    BYTES_CASE("no end", "\1" STRING("b"), false, 1),
    BYTES_CASE("bytes after the end", "\1\xff\xff", false, 0),
    BYTES_CASE("another slot", "\1" STRING("b") STRING("a") STRING("c") "\xff", false, 1),
    BYTES_CASE("a duplicate", "\1" STRING("b") STRING("c") STRING("b") "\xff", false, 2),
    BYTES_CASE("an unknown flag", "\1\x20" NO_USAGE NAMED("b") "\0\1v\xff", false, 0),
    BYTES_CASE("a date without expiry", "\1\2" NO_USAGE NAMED("b") "\0\1v\xff", false, 0),
    BYTES_CASE("a negative expiry", "\1\1" NO_USAGE "\0\0\0\0\0\0\0\x80" NAMED("b") "\0\1v\xff",
               false, 0),
    BYTES_CASE("a raw set", "\1\x0c" NO_USAGE NAMED("b") "\2\1\1m\xff", false, 0),
    BYTES_CASE("an empty set", "\1\0" NO_USAGE NAMED("b") "\2\0\xff", false, 0),
    BYTES_CASE("a duplicate member", "\1\0" NO_USAGE NAMED("b") "\2\2\1m\1m\xff", false, 0),
    BYTES_CASE("an old list type", "\1\0" NO_USAGE NAMED("b") "\1\1\1m\xff", false, 0),
    BYTES_CASE("a compressed string", "\1\0" NO_USAGE NAMED("b") "\0\xc3\2\1\0v\xff", false, 0),
    BYTES_CASE("a TTL without its kind", "\1" HASH_WITH_TTL "\xff", false, 0),
    BYTES_CASE("an extra field of a string", "\1" STRING("b") EXTRA "\1\3\xff", false, 0),
};

Test(slot_transfer, refuses_malformed_bytes_and_inserts_what_precedes_them) {
    struct slot_range range = {SLOT_B, SLOT_C};
    for (size_t i = 0; i < COUNT_OF(bytes_cases); i++) {
        struct storages *storages = create_shard(1, 1);
        struct bytes keys = bytes_of(bytes_cases[i].text, bytes_cases[i].size);
        uint64_t digest = storages_digest(storages);
        cr_expect_eq(validate_slots(storages, range, keys), bytes_cases[i].is_valid, "%s",
                     bytes_cases[i].name);
        cr_expect_eq(storages_digest(storages), digest);
        cr_expect_eq(insert_slots(storages, range, keys, moment_of(storages)).keys,
                     bytes_cases[i].inserted, "%s", bytes_cases[i].name);
        cr_expect_eq(storages_db_size(storages, 0), bytes_cases[i].inserted);
        storages_check(storages);
        storages_destroy(storages);
    }
}

/* Logs and snapshots hold these bytes. If the hash changes, the format needs a new version. */
Test(slot_transfer, version_1_is_frozen_and_no_prefix_of_it_is_valid) {
    struct storages *storages = create_shard(BEGIN_MS, WALL_MS);
    struct buffer keys = {0};
    (void)run(storages, DELIVERED
              "; xnack k g fail ids 1 1-1; xadd k idmp p i * f v; "
              "xgroup createconsumer k g d; set a 1 px 5; append b x; append b y; "
              "set c text pxat 6000000; rpush d a 1; sadd e 1 2; sadd f a; zadd g 0.5 a; "
              "hset h f v; hsetex i px 5 fields 1 a 1; hsetex i pxat 6000000 fields 1 b 2");
    use_small_limits(storages);
    (void)run(storages, "zadd l 1 a 2 b 3 c; hset m a 1 b 2 c 3");
    cr_expect_eq(encode_slots(storages, all_slots, &keys).keys, 12);
    uint64_t hash = hash_bytes(buffer_bytes(&keys), 0);
    cr_expect_eq(hash, 0xed0f0dc6600868a5u, "%llx", (unsigned long long)hash);
    for (size_t size = 0; size <= keys.size; size++)
        cr_assert_eq(validate_slots(storages, all_slots, bytes_of(keys.data, size)),
                     size == keys.size, "%zu bytes", size);
    buffer_clear(&keys);
    storages_destroy(storages);
}

/* --- notifications ---------------------------------------------------------------------------- */

Test(slot_transfer, touches_the_watched_keys_of_its_slots_only) {
    static const struct {
        const char *key;
        bool is_hit;
    } cases[] = {{"b", true}, {"{b}absent", true}, {"c", true}, {"d", false}, {"a", false}};
    struct storages *shards[] = {create_shard(1, 1), create_shard(2, 2)};
    struct watched_key watched[2][COUNT_OF(cases)];
    uint64_t since[2];
    (void)run(shards[0], "mset b 1 d 1");
    for (size_t k = 0; k < 2; k++) {
        since[k] = storages_touches(shards[k])->count;
        for (size_t i = 0; i < COUNT_OF(cases); i++)
            watched[k][i] = watched_begin(shards[k], 0, bytes_of_text(cases[i].key));
    }
    (void)move(shards[0], shards[1], (struct slot_range){SLOT_B, SLOT_D - 1});
    for (size_t k = 0; k < 2; k++) {
        for (size_t i = 0; i < COUNT_OF(cases); i++)
            cr_expect_eq(watched_is_hit(shards[k], since[k], &watched[k][i]), cases[i].is_hit,
                         "%s on shard %zu", cases[i].key, k);
        storages_destroy(shards[k]);
    }
}

Test(slot_transfer, a_watched_key_must_be_in_a_slot_of_this_shard) {
    struct storages *storages = create_shard(1, 1);
    struct watched_key watched = watched_begin(storages, 0, BYTES("b"));
    storages->shards =
        shard_state_create(&(struct shard_id){"cluster"}, &(struct shard_id){"self"});
    for (unsigned status = SLOT_OWNED; status <= SLOT_ELSEWHERE; status++) {
        storages->shards->statuses[SLOT_B] = (uint8_t)status;
        cr_expect_eq(watched_is_hit(storages, 0, &watched), status > SLOT_FROZEN, "%u", status);
    }
    storages_destroy(storages);
}

Test(slot_transfer, notifies_caches_and_the_meter_but_no_subscriber) {
    struct storages *shards[] = {create_shard(1, 1), create_shard(2, 2)};
    struct letter letter;
    (void)run(shards[0], "mset b 1 d 1");
    for (size_t k = 0; k < 2; k++) {
        shards[k]->settings.notify_keyspace_events = INT32_MAX;
        storages_follow_settings(shards[k]);
        cr_assert_eq(run(shards[k], "psubscribe *")[0], '*');
        cr_assert(shards[k]->listening);
        storages_tell_changes(shards[k], true);
    }
    int64_t bytes = (int64_t)move(shards[0], shards[1], (struct slot_range){0, SLOT_B}).bytes;
    cr_expect(bytes > 0 && shards[0]->meter.growth == -bytes && shards[1]->meter.growth == bytes);
    for (size_t k = 0; k < 2; k++) {
        cr_expect(outbox_take(&shards[k]->outbox, &letter) && letter.kind == LETTER_CHANGED &&
                  bytes_equal(letter.channel, BYTES("b")));
        cr_expect(outbox_take(&shards[k]->outbox, &letter) && letter.kind == LETTER_SLOTS);
        cr_expect_not(outbox_take(&shards[k]->outbox, &letter));
        storages_destroy(shards[k]);
    }
}

Test(slot_transfer, forces_a_full_sync_instead_of_repeating_a_long_key_for_each_field) {
    enum { KEY_SIZE = 1 << 20, FIELDS = 300 };
    struct storages *source = create_shard(1, 1), *target = create_shard(2, 2);
    struct buffer text = {0};
    for (int i = 0; i < FIELDS; i++)
        buffer_append_format(&text, "hsetex k px 100 fields 1 f%d v;", i);
    buffer_append_format(&text, "rename k %0*d%c", KEY_SIZE, 0, 0);
    cr_assert_str_eq(run(source, text.data), "+OK");
    start_effects(target);
    struct effects_state before = target->effects.state;
    cr_expect_eq(move(source, target, all_slots).keys, 1);
    cr_expect_eq(target->effects.state.offset, before.offset);
    cr_expect_not(
        effects_continue_from(&target->effects.state, bytes_of_text(before.id), before.offset));
    buffer_clear(&text);
    storages_destroy(source);
    storages_destroy(target);
}

/* --- random data ------------------------------------------------------------------------------ */

/* K is a key of the command's type, N a small number, T a TTL, D a date, V a value. */
static const char *const templates[] = {
    "set sK V",
    "set sK N px T",
    "set sK V pxat D",
    "append sK N",
    "incr sK",
    "rpush lK V N V",
    "lpop lK",
    "pexpire lK T",
    "sadd eK N N",
    "sadd eK N V",
    "srem eK N",
    "pexpireat eK D",
    "zadd zK N.N N N V",
    "zrem zK N",
    "hset hK N V N N",
    "hdel hK N",
    "hsetex hK px T fields 2 N V N N",
    "hsetex hK pxat D fields 1 N V",
    "pexpire hK T",
    "xadd xK * f V",
    "xadd xK idmp pN iN * f N",
    "xtrim xK maxlen N",
    "xgroup create xK gK 0 mkstream",
    "xgroup createconsumer xK gK cN",
    "xreadgroup group gK cN count 2 streams xK >",
    "xautoclaim xK gK cN N 0 count 1",
    "xadd xK 1-1 f v; xgroup create xK gK 0; xnack xK gK fail ids 1 1-1 force",
};

static void write_line(struct buffer *line, struct random *random, int64_t wall_ms) {
    unsigned key = (unsigned)random_below(random, 5);
    line->size = 0;
    for (const char *at = templates[random_below(random, COUNT_OF(templates))]; *at != 0; at++) {
        int small = (int)random_below(random, 12), span_ms = 1 + (int)random_below(random, 300);
        if (*at == 'K')
            buffer_append_format(line, "%u", key);
        else if (*at == 'N' || *at == 'T')
            buffer_append_format(line, "%d", *at == 'N' ? small : span_ms);
        else if (*at == 'D')
            buffer_append_format(line, "%lld", (long long)wall_ms + span_ms);
        else if (*at == 'V')
            buffer_append_format(line, "v%0*d", random_below(random, 60) == 0 ? 70000 : small * 6,
                                 0);
        else
            buffer_append_byte(line, *at);
    }
    buffer_append_byte(line, 0);
}

/* Runs the same commands on both, at the same wall times. */
static void fill(struct storages *one, struct storages *other, struct random *random, int count) {
    struct buffer line = {0};
    for (int i = 0; i < count; i++) {
        int64_t span_ms = (int64_t)random_below(random, 3);
        write_line(&line, random, moment_of(one).wall_ms);
        (void)run(one, line.data);
        (void)run(other, line.data);
        pass_time(one, span_ms);
        pass_time(other, span_ms);
    }
    buffer_clear(&line);
}

static struct storages *load_snapshot_of(const struct storages *original) {
    struct storages *copy = storages_create(99);
    struct buffer file = {0};
    struct rdb_writer *writer =
        rdb_writer_create(original, &(struct rdb_write_options){.redis_version = BYTES("7.0.15")});
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = copy, .mode = RDB_LITERAL});
    cr_assert_eq(rdb_reader_feed(reader, buffer_bytes(&file)), ERROR_NONE);
    cr_assert_eq(rdb_reader_end(reader), ERROR_NONE);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    buffer_clear(&file);
    return copy;
}

/* A leader that writes a snapshot and has a Redis replica, and a follower that has loaded one. */
struct group {
    struct storages *leader, *follower;
    struct view_box *view;
    struct shadow *replica;
};

static struct group group_begin(struct storages *leader) {
    start_effects(leader);
    return (struct group){leader, load_snapshot_of(leader), view_box_begin(leader, false, 0),
                          shadow_create(registry, leader)};
}

static void group_check(struct group *group, int seed) {
    const char *failure = shadow_follow(group->replica, group->leader);
    cr_assert_null(failure, "seed %d: %s", seed, failure);
    cr_assert_eq(storages_rolling_digest(group->leader), storages_rolling_digest(group->follower),
                 "seed %d", seed);
    cr_assert_eq(storages_digest(group->leader), storages_digest(group->follower), "seed %d", seed);
    storages_check(group->leader);
    if (group->view == NULL || !view_box_step(group->view, 40)) return;
    view_box_destroy(group->view);
    group->view = NULL;
}

static void group_end(struct group *group) {
    while (group->view != NULL && !view_box_step(group->view, 1 << 20))
        continue;
    if (group->view != NULL) view_box_destroy(group->view);
    shadow_destroy(group->replica);
    storages_destroy(group->leader);
    storages_destroy(group->follower);
}

/* Returns the first slot that has not moved. */
static uint32_t move_step(struct group *source, struct group *target, uint32_t first) {
    struct slot_range offered = {(uint16_t)first, SLOT_COUNT - 1};
    struct slot_range range =
        slot_transfer_select(source->leader, offered, (struct slot_load){8, 9000}, UINT64_MAX)
            .range;
    struct slot_moment given = moment_of(source->leader);
    struct buffer keys = {0};
    (void)encode_slots(source->leader, range, &keys);
    cr_assert(validate_slots(target->leader, range, buffer_bytes(&keys)));
    (void)delete_slots(source->leader, range);
    (void)delete_slots(source->follower, range);
    (void)insert_slots(target->leader, range, buffer_bytes(&keys), given);
    (void)insert_slots(target->follower, range, buffer_bytes(&keys), given);
    buffer_clear(&keys);
    return range.last + 1u;
}

/* Deleting fields changes the order of the others, so this ignores the order. */
static bool maps_are_equal(const struct map *one, const struct map *other) {
    struct map_pair pair, found;
    for (struct map_walk walk = map_walk(one); map_walk_next(&walk, &pair);) {
        uint32_t position = map_position(other, pair.field);
        if (position == MAP_NO_POSITION || !map_at(other, position, &found) ||
            !bytes_equal(pair.value, found.value) ||
            map_deadline_code(map_walk_deadline(&walk)) !=
                map_deadline_code(map_deadline_at(other, position)))
            return false;
    }
    return map_size(one) == map_size(other) && map_is_packed(one) == map_is_packed(other);
}

static void expect_same_keys(const struct storages *model, const struct storages *target,
                             int seed) {
    const struct table *table = model->databases[0].table;
    cr_assert_eq(storages_db_size(target, 0), table_size(table), "seed %d", seed);
    for (uint32_t i = 0; i < table_size(table); i++) {
        const struct item *expected = table_at(table, i);
        struct bytes key = item_key(expected);
        const struct item *item = keyspace_physical(target, 0, key);
        bool is_equal = item != NULL && keyspace_key_digest(item) == keyspace_key_digest(expected);
        if (is_equal && item_type(item) == ITEM_MAP)
            is_equal = maps_are_equal(item_value(item), item_value(expected));
        else if (is_equal)
            is_equal = keyspace_item_digest(target, item) == keyspace_item_digest(model, expected);
        cr_assert(is_equal, "seed %d, key %.*s", seed, (int)key.size, key.data);
    }
}

/* The model runs the source's commands under the target's log time. */
Test(slot_transfer, random_data_arrives_as_if_it_had_been_written_at_the_target) {
    const int64_t wall_ms = 30 * YEAR_MS;
    uint64_t moved = 0, due = 0;
    for (int seed = 1; seed <= 24; seed++) {
        struct random random;
        random_init(&random, (uint64_t)seed);
        struct storages *filled = create_shard((int64_t)random_below(&random, wall_ms), wall_ms);
        struct storages *model = create_shard((int64_t)random_below(&random, wall_ms), wall_ms);
        if (seed % 2 == 0) use_small_limits(filled);
        if (seed % 2 == 0) use_small_limits(model);
        fill(filled, model, &random, 400);
        due += storages_expire(model, UINT64_MAX);
        struct storages *empty =
            create_shard(model->now_ms, (int64_t)random_below(&random, 2 * wall_ms));
        if (seed % 3 == 0) use_small_limits(empty);
        if (seed % 4 == 0) empty->settings.redis_compatibility = COMPATIBILITY_REDIS_7_0;

        struct group source = group_begin(filled), target = group_begin(empty);
        for (uint32_t first = 0; first < SLOT_COUNT;) {
            first = move_step(&source, &target, first);
            if (target.view == NULL) target.view = view_box_begin(target.leader, false, 0);
            group_check(&source, seed);
            group_check(&target, seed);
        }
        cr_assert_eq(storages_db_size(source.leader, 0), 0);
        expect_same_keys(model, target.leader, seed);
        moved += storages_db_size(target.leader, 0);
        group_end(&source);
        group_end(&target);
        storages_destroy(model);
    }
    cr_expect(moved > 300 && due > 100, "%d and %d", (int)moved, (int)due);
}
