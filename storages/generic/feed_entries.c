/* feed_entries.c: turns the changes of a command into entries of the feeds' streams. */
#include "base/hash.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/feed_commands.h"
#include "storages/stream/stream_commands.h"

enum { PAIRS_MAX = 8, ENTRY_OVERHEAD_BYTES = 16 };

/* While the smallest member has no memory left, a feed keeps at least this many entries, and
 * longer keys, fields and values than this are recorded as their sizes. */
enum { SHORT_FEED_LENGTH = 1000, SHORT_VALUE_MAX = 256 };

struct entry {
    struct bytes words[2 * PAIRS_MAX];
    char numbers[PAIRS_MAX][NUMBER_TEXT_MAX];
    uint32_t pairs;
    uint64_t bytes;
    size_t value_max;
};

static void add_pair(struct entry *entry, struct bytes name, struct bytes value) {
    CHECK(entry->pairs < PAIRS_MAX);
    struct bytes *words = &entry->words[2 * (size_t)entry->pairs++];
    words[0] = name;
    words[1] = value;
    entry->bytes += value.size;
}

static void add_number(struct entry *entry, struct bytes name, uint64_t number) {
    char *text = entry->numbers[entry->pairs];
    add_pair(entry, name, bytes_of(text, number_print_u64(text, number)));
}

/* `size_name` is "old-size", which begins with the name "old". */
static void add_value(struct entry *entry, struct bytes size_name, struct feed_value value) {
    struct bytes name = bytes_slice(size_name, 0, size_name.size - strlen("-size"));
    if (value.form == FEED_BYTES && value.bytes.size > entry->value_max)
        value.form = FEED_SIZE_ONLY;
    if (value.form == FEED_BYTES) add_pair(entry, name, value.bytes);
    if (value.form == FEED_SIZE_ONLY) add_number(entry, size_name, value.bytes.size);
}

/* One feed's part of the changes. The call is that of an XADD to its key. */
struct appending {
    struct command_call call;
    struct feed *feed;
    bool is_open;
    struct stream *stream; /* NULL: the key holds another type */
    uint64_t room;         /* bytes that the smallest member has left */
    uint64_t trimmed;      /* entries that have made way for lack of room */
};

static void open_stream(struct appending *appending) {
    bool wrong_type;
    appending->is_open = true;
    appending->stream = stream_open(&appending->call, 1, &wrong_type);
    if (appending->stream == NULL && !wrong_type)
        appending->stream = stream_create_at(&appending->call, 1);
}

/* Also above the IDs of a stream that was deleted, which readers may continue from. False if there
 * is no higher ID. */
static bool next_id(const struct appending *appending, struct stream_id *id) {
    struct stream_id last = {appending->feed->last_ms, appending->feed->last_sequence};
    if (stream_id_compare(appending->stream->last, last) > 0) last = appending->stream->last;
    int64_t now_ms = stream_wall_ms(&appending->call, appending->call.now_ms);
    *id = (struct stream_id){now_ms < 0 ? 0 : (uint64_t)now_ms, 0};
    if (id->ms > last.ms) return true;
    *id = last;
    return stream_id_step(id, false);
}

/* Without room, each new entry replaces the oldest one. A slow reader sees the gap in `n`. */
static void make_room(struct appending *appending, const struct entry *entry) {
    uint64_t bytes = entry->bytes + ENTRY_OVERHEAD_BYTES, length = appending->stream->length;
    appending->room = appending->room > bytes ? appending->room - bytes : 0;
    if (appending->room > 0 || length < SHORT_FEED_LENGTH) return;
    appending->trimmed +=
        stream_trim(appending->stream, &(struct stream_trim){.length = length - 1});
    work_add(appending->call.storages, COST_STREAM_ENTRY);
}

static void store(struct appending *appending, const struct entry *entry) {
    struct command_call *call = &appending->call;
    struct stream_limits limits = stream_limits_for(call->storages);
    struct stream_id id;
    if (appending->stream == NULL || !next_id(appending, &id)) return;
    make_room(appending, entry);
    stream_add(appending->stream, id, entry->words, entry->pairs, &limits);
    /* The last ID of all is not remembered, so that deleting the stream revives the feed. */
    if (id.ms != UINT64_MAX) {
        appending->feed->last_ms = id.ms;
        appending->feed->last_sequence = id.sequence;
    }
    work_add(call->storages, 2 * COST_STREAM_ENTRY + entry->bytes / 8);
    if (!effects_are_on(call->storages)) return;
    char text[STREAM_ID_TEXT_MAX];
    struct effects *effects = effect_open(call, 3 + 2 * (uint64_t)entry->pairs);
    effect_add_all(effects, call->args, 2);
    effect_add(effects, stream_print_id(text, id));
    effect_add_all(effects, entry->words, 2 * (size_t)entry->pairs);
}

/* `element` is NULL for a change that is recorded as a whole. */
static void append_entry(struct appending *appending, const struct feed_change *change,
                         const struct feed_element *element) {
    struct feed *feed = appending->feed;
    struct entry entry = {.value_max = appending->room > 0 ? FEED_VALUE_MAX : SHORT_VALUE_MAX};
    feed->count++;
    if (feed->transaction == 0) feed->transaction = feed->count;
    add_number(&entry, BYTES("n"), feed->count);
    add_number(&entry, BYTES("tx"), feed->transaction);
    add_value(&entry, BYTES("key-size"), change->key);
    add_pair(&entry, BYTES("event"), bytes_of_text(change->event));
    if (element == NULL && change->count > 0) add_number(&entry, BYTES("count"), change->count);
    if (element != NULL) add_value(&entry, BYTES("field-size"), element->field);
    if (element != NULL && feed->has_values) {
        add_value(&entry, BYTES("old-size"), element->old);
        add_value(&entry, BYTES("new-size"), element->new);
    }
    store(appending, &entry);
}

static void append_change(struct appending *appending, const struct feed_change *change) {
    if (!appending->is_open) open_stream(appending);
    if (change->elements.size == 0) append_entry(appending, change, NULL);
    struct bytes rest = change->elements;
    for (struct feed_element element; feed_take_element(&rest, &element);)
        append_entry(appending, change, &element);
}

static void close_stream(struct appending *appending) {
    struct command_call *call = &appending->call;
    struct stream *stream = appending->stream;
    struct bytes key = call->args[1];
    keyspace_changed(call, key, "xadd", hash_chain(stream->last.ms, stream->last.sequence));
    uint64_t trimmed =
        appending->trimmed +
        stream_trim(stream, &(struct stream_trim){.length = appending->feed->length_max});
    if (trimmed > 0) {
        work_add(call->storages, trimmed / 4 + cost_of_stream_seek(stream, stream_id_max));
        keyspace_changed(call, key, "xtrim", trimmed);
        EFFECT(call, BYTES("XTRIM"), key, BYTES("MAXLEN"), EFFECT_INTEGER((int64_t)stream->length));
    }
    stream_note_news(call, key);
}

static uint64_t logical_size(const struct storages *storages, const struct feed *feed) {
    const struct item *item = keyspace_physical(storages, feed->db, buffer_bytes(&feed->key));
    return item == NULL ? 0 : keyspace_logical_size(storages, item);
}

static void append_to_feed(struct storages *storages, uint32_t index) {
    static const struct command xadd = {
        .id = COMMAND_ID_RAFT_FEED, .name = "xadd", .place = COMMAND_LOG, .effect = EFFECT_OWN};
    struct feed *feed = &storages->feeds.at[index];
    const struct bytes args[] = {BYTES("xadd"), buffer_bytes(&feed->key)};
    struct reply nowhere = {.protocol = 2};
    struct appending appending = {.feed = feed,
                                  .room = meter_member_room(&storages->meter),
                                  .call = {.command = &xadd,
                                           .storages = storages,
                                           .args = args,
                                           .count = COUNT_OF(args),
                                           .db = feed->db,
                                           .reply = &nowhere,
                                           .now_ms = storages->now_ms,
                                           .in_group = true}};
    bool is_measured = storages->meter.is_active || storages->meter.limit.node != 0;
    uint64_t size_before = is_measured ? logical_size(storages, feed) : 0;
    struct bytes rest = buffer_bytes(&storages->feeds.changes);
    for (struct feed_change change; feed_take_change(&rest, &change);)
        if (change.feeds & 1u << index) append_change(&appending, &change);
    if (!appending.is_open) return;
    storages_mix_digest(storages, feed->count);
    if (appending.stream != NULL) close_stream(&appending);
    if (!is_measured) return;
    int64_t growth = (int64_t)(logical_size(storages, feed) - size_before);
    storages->meter.growth += growth;
    if (growth > 0) growth_watch_note(&storages->meter.watch, (uint64_t)growth);
}

void feed_append_changes(struct storages *storages) {
    for (uint32_t i = 0; i < storages->feeds.count; i++)
        if (storages->feeds.at[i].db < storages->settings.databases) append_to_feed(storages, i);
}
