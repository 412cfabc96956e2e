/* feed_model.c: see feed_model.h. The model's data is a struct storages whose clock stands still.
 */
#include "tests/unit/feed_model.h"

#include "base/memory.h"
#include "storages/generic/enabled_modules.h"
#include "storages/keyspace/state.h"
#include "storages/rdb/rdb_codec.h"
#include "storages/stream/stream.h"
#include "tests/unit/shadow.h"

struct feed_model {
    const struct command_registry *registry;
    struct storages *leader, *data;
    struct storages *stale; /* its keys are those to be read again */
    bool all_is_stale;
    uint64_t count, compared_digest;
    struct buffer reply, failure;
};

enum part { N, TX, KEY, EVENT, FIELD, OLD, NEW, PARTS };

struct entry {
    struct bytes parts[PARTS]; /* without data: absent */
    bool is_incomplete;        /* it has `count` or a size */
    char scratch[PARTS + 1][NUMBER_TEXT_MAX];
};

static struct bytes run_args(struct feed_model *model, struct storages *storages,
                             const struct bytes *args, uint32_t count) {
    model->reply.size = 0;
    struct reply reply = {.out = &model->reply, .protocol = 2};
    struct command_call call = {.command = command_lookup(model->registry, args, count),
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages->now_ms,
                                .user = USER_OPERATOR,
                                .registry = model->registry};
    storages_run(&call);
    return buffer_bytes(&model->reply);
}

#define RUN(model, storages, ...)                                                                  \
    run_args((model), (storages), (struct bytes[]){__VA_ARGS__},                                   \
             COUNT_OF(((struct bytes[]){__VA_ARGS__})))

struct feed_model *feed_model_create(const struct command_registry *registry,
                                     struct storages *leader) {
    struct feed_model *model = memory_allocate_zeroed(sizeof(*model));
    *model = (struct feed_model){.registry = registry,
                                 .leader = leader,
                                 .data = storages_create(3),
                                 .stale = storages_create(4)};
    storages_raise_level(model->data, LEVEL_NEWEST);
    storages_set_modules(model->data, MODULES_ALL);
    /* ZSCORE then prints scores as feeds do. */
    model->data->settings.redis_compatibility = COMPATIBILITY_REDIS_8;
    struct bytes reply =
        RUN(model, leader, BYTES("raft"), BYTES("feed"), BYTES("create"), BYTES(FEED_MODEL_KEY),
            BYTES("match"), BYTES("*"), BYTES("maxlen"), BYTES("1000000"));
    CHECK(bytes_equal(reply, BYTES("+OK\r\n")));
    return model;
}

void feed_model_destroy(struct feed_model *model) {
    if (model == NULL) return;
    storages_destroy(model->data);
    storages_destroy(model->stale);
    buffer_clear(&model->reply);
    buffer_clear(&model->failure);
    memory_release(model);
}

static void fail(struct feed_model *model, const char *what, struct bytes key) {
    if (model->failure.size > 0) return;
    buffer_append_format(&model->failure, "%s: %.*s", what, (int)(key.size < 60 ? key.size : 60),
                         key.size == 0 ? "" : key.data);
    buffer_append_byte(&model->failure, '\0');
}

/* --- entries ---------------------------------------------------------------------------------- */

static void read_entry(const struct stream_entry *stored, struct entry *entry) {
    static const char *const names[PARTS] = {"n", "tx", "key", "event", "field", "old", "new"};
    *entry = (struct entry){0};
    struct stream_values values = stream_entry_values(stored);
    for (struct packed_value name, value;
         stream_values_next(&values, &name) && stream_values_next(&values, &value);) {
        struct bytes text = packed_value_bytes(&name, entry->scratch[PARTS]);
        unsigned part = 0;
        while (part < PARTS && !bytes_equal(text, bytes_of_text(names[part])))
            part++;
        if (part == PARTS) {
            entry->is_incomplete = true;
            continue;
        }
        entry->parts[part] = packed_value_bytes(&value, entry->scratch[part]);
        if (entry->parts[part].size == 0) entry->parts[part] = BYTES("");
    }
}

static bool has(const struct entry *entry, enum part part) {
    return entry->parts[part].data != NULL;
}

static bool is_among(struct bytes event, const char *words) {
    for (const char *at = words; *at != '\0'; at += strspn(at, " ")) {
        size_t size = strcspn(at, " ");
        if (bytes_equal(event, bytes_of(at, size))) return true;
        at += size;
    }
    return false;
}

static void expect_old(struct feed_model *model, const struct entry *entry, struct bytes reply) {
    struct buffer expected = {0};
    struct reply writer = {.out = &expected, .protocol = 2};
    if (has(entry, OLD))
        reply_bulk(&writer, entry->parts[OLD]);
    else
        reply_null(&writer);
    bool is_other_zero = bytes_equal(entry->parts[OLD], BYTES("-0")) &&
                         bytes_equal(reply, BYTES("$1\r\n0\r\n")); /* in a packed sorted set */
    if (!bytes_equal(reply, buffer_bytes(&expected)) && !is_other_zero)
        fail(model, "a wrong old value", entry->parts[KEY]);
    buffer_clear(&expected);
}

static void expect_change(struct feed_model *model, const struct entry *entry, struct bytes reply) {
    if (!bytes_equal(reply, BYTES(":1\r\n")))
        fail(model, "an entry without a change", entry->parts[KEY]);
}

static void apply_to_string(struct feed_model *model, const struct entry *entry) {
    struct storages *data = model->data;
    struct bytes key = entry->parts[KEY];
    struct bytes reply = RUN(model, data, BYTES("get"), key);
    if (has(entry, OLD) || reply.data[0] != '-') expect_old(model, entry, reply);
    if (has(entry, NEW))
        (void)RUN(model, data, BYTES("set"), key, entry->parts[NEW]);
    else
        (void)RUN(model, data, BYTES("del"), key);
}

static void apply_to_document(struct feed_model *model, const struct entry *entry) {
    struct storages *data = model->data;
    struct bytes key = entry->parts[KEY];
    expect_old(model, entry, RUN(model, data, BYTES("json.get"), key));
    if (has(entry, NEW))
        (void)RUN(model, data, BYTES("json.set"), key, BYTES("$"), entry->parts[NEW]);
    else
        (void)RUN(model, data, BYTES("del"), key);
}

static bool is_document(const struct feed_model *model, struct bytes key) {
    const struct item *item = keyspace_physical(model->data, 0, key);
    return item != NULL && item_type(item) == ITEM_JSON;
}

static void apply_to_hash(struct feed_model *model, const struct entry *entry) {
    struct storages *data = model->data;
    struct bytes key = entry->parts[KEY], field = entry->parts[FIELD];
    expect_old(model, entry, RUN(model, data, BYTES("hget"), key, field));
    if (has(entry, NEW))
        (void)RUN(model, data, BYTES("hset"), key, field, entry->parts[NEW]);
    else
        expect_change(model, entry, RUN(model, data, BYTES("hdel"), key, field));
}

static void apply_to_sorted_set(struct feed_model *model, const struct entry *entry) {
    struct storages *data = model->data;
    struct bytes key = entry->parts[KEY], member = entry->parts[FIELD];
    expect_old(model, entry, RUN(model, data, BYTES("zscore"), key, member));
    if (has(entry, NEW))
        (void)RUN(model, data, BYTES("zadd"), key, entry->parts[NEW], member);
    else
        expect_change(model, entry, RUN(model, data, BYTES("zrem"), key, member));
}

/* False if the entry does not say what the key holds now. */
static bool apply(struct feed_model *model, const struct entry *entry) {
    struct storages *data = model->data;
    struct bytes key = entry->parts[KEY], event = entry->parts[EVENT];
    if (entry->is_incomplete) return false;
    if (is_among(event, "hset hincrby hincrbyfloat hdel hexpired"))
        apply_to_hash(model, entry);
    else if (is_among(event, "zadd zincr zrem zpopmin zpopmax"))
        apply_to_sorted_set(model, entry);
    else if (is_among(event, "sadd"))
        expect_change(model, entry, RUN(model, data, event, key, entry->parts[FIELD]));
    else if (is_among(event, "srem spop"))
        expect_change(model, entry, RUN(model, data, BYTES("srem"), key, entry->parts[FIELD]));
    else if (is_among(event, "lpush rpush"))
        (void)RUN(model, data, event, key, entry->parts[NEW]);
    else if (is_among(event, "lpop rpop"))
        expect_old(model, entry, RUN(model, data, event, key));
    else if (bytes_equal(bytes_slice(event, 0, 5), BYTES("json.")) ||
             (is_among(event, "del expired") && is_document(model, key)))
        apply_to_document(model, entry);
    else if (has(entry, OLD) || has(entry, NEW) || is_among(event, "del expired"))
        apply_to_string(model, entry);
    else
        return is_among(event, "expire persist hexpire hpersist");
    return true;
}

static void consume(struct feed_model *model, const struct stream_entry *stored, bool is_first) {
    struct entry entry;
    uint64_t n, tx;
    read_entry(stored, &entry);
    CHECK(number_parse_u64(entry.parts[N], &n) && number_parse_u64(entry.parts[TX], &tx));
    struct bytes key = entry.parts[KEY];
    /* FLUSHDB and SWAPDB take the entries before them away. */
    if (n <= model->count || tx > n || (n != model->count + 1 && (!is_first || has(&entry, KEY))))
        fail(model, "a wrong number", entry.parts[N]);
    model->count = n;
    model->all_is_stale |= !has(&entry, KEY);
    if (model->all_is_stale || keyspace_physical(model->stale, 0, key) != NULL) return;
    if (!apply(model, &entry)) (void)RUN(model, model->stale, BYTES("set"), key, BYTES(""));
}

/* --- comparing -------------------------------------------------------------------------------- */

static void read_again(struct feed_model *model, struct bytes key) {
    const struct item *item = keyspace_physical(model->leader, 0, key);
    (void)RUN(model, model->data, BYTES("del"), key);
    if (item == NULL || bytes_equal(key, BYTES(FEED_MODEL_KEY))) return;
    struct buffer value = {0};
    rdb_write_value(model->leader, item, &value);
    struct item *copy = rdb_read_value(model->data, key, buffer_bytes(&value));
    CHECK(copy != NULL && keyspace_load(model->data, 0, copy, storages_key_hash(model->data, key)));
    buffer_clear(&value);
}

static void read_stale_keys(struct feed_model *model) {
    if (model->all_is_stale) (void)RUN(model, model->data, BYTES("flushdb"));
    const struct table *keys =
        (model->all_is_stale ? model->leader : model->stale)->databases[0].table;
    for (uint32_t i = 0; i < table_span(keys); i++)
        read_again(model, item_key(table_at(keys, i)));
    if (storages_db_size(model->stale, 0) > 0) (void)RUN(model, model->stale, BYTES("flushdb"));
    model->all_is_stale = false;
}

/* Consumer groups change without an event, so only the type of a stream is compared. */
static bool are_equal(const struct feed_model *model, const struct item *item,
                      const struct item *copy) {
    if (copy == NULL || item_type(copy) != item_type(item)) return false;
    return item_type(item) == ITEM_STREAM || shadow_value_digest(model->leader, item, false) ==
                                                 shadow_value_digest(model->data, copy, false);
}

static void compare(struct feed_model *model) {
    const struct table *table = model->leader->databases[0].table;
    uint64_t keys = 0;
    for (uint32_t i = 0; i < table_span(table); i++) {
        const struct item *item = table_at(table, i);
        if (bytes_equal(item_key(item), BYTES(FEED_MODEL_KEY))) continue;
        keys++;
        if (!are_equal(model, item, keyspace_physical(model->data, 0, item_key(item))))
            fail(model, "the feed has missed a change", item_key(item));
    }
    if (keys != storages_db_size(model->data, 0))
        fail(model, "the feed has missed a deletion", BYTES("of some key"));
}

const char *feed_model_follow(struct feed_model *model) {
    struct storages *leader = model->leader;
    model->failure.size = 0;
    if (model->compared_digest == leader->rolling_digest) return NULL;
    const struct item *item = keyspace_physical(leader, 0, BYTES(FEED_MODEL_KEY));
    if (item != NULL) {
        struct stream_walk walk =
            stream_walk(item_value(item), stream_id_min, stream_id_max, false);
        for (bool is_first = true; stream_walk_next(&walk); is_first = false)
            consume(model, &walk.entry, is_first);
        stream_walk_end(&walk);
        (void)RUN(model, leader, BYTES("del"), BYTES(FEED_MODEL_KEY));
    }
    read_stale_keys(model);
    compare(model);
    model->compared_digest = leader->rolling_digest;
    return model->failure.size == 0 ? NULL : model->failure.data;
}
