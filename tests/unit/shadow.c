/* shadow.c: see shadow.h. */
#include "tests/unit/shadow.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/keyspace/field_schedule.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/waiters.h"
#include "storages/map/map.h"
#include "storages/queue/queue.h"
#include "storages/record/record.h"
#include "storages/search_schema/schema_set.h"
#include "storages/set/set.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/rdb_write.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_groups.h"

enum { SHOWN_ARGUMENT_MAX = 60, SHOWN_EFFECTS_MAX = 4000 };

struct shadow {
    const struct command_registry *registry;
    struct storages *storages;
    struct backlog_cursor *cursor;
    uint64_t compared_digest; /* the leader's rolling digest at the last comparison */
    uint32_t offset_changes;  /* the leader's count at the beginning */
    uint8_t db;
    bool in_multi;
    struct buffer input, args, reply, shown, failure;
};

static struct storages *copy_of(struct storages *leader) {
    struct storages *copy = storages_create(7);
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15")};
    struct rdb_writer *writer = rdb_writer_create(leader, &options);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = copy, .mode = RDB_LITERAL});
    struct buffer file = {0};
    while (!rdb_writer_next(writer, &file, 1 << 20))
        continue;
    CHECK(rdb_reader_feed(reader, buffer_bytes(&file)) == ERROR_NONE);
    CHECK(rdb_reader_end(reader) == ERROR_NONE);
    buffer_clear(&file);
    rdb_reader_destroy(reader);
    rdb_writer_destroy(writer);
    return copy;
}

struct shadow *shadow_create(const struct command_registry *registry, struct storages *leader) {
    const struct effects_state *state = storages_effects_state(leader);
    CHECK(state->is_on);
    struct shadow *shadow = memory_allocate_zeroed(sizeof(*shadow));
    shadow->registry = registry;
    shadow->cursor = backlog_cursor_open(leader->effects.backlog, state->offset, 0);
    shadow->offset_changes = leader->offset_changes;
    shadow->db = state->db < 0 ? 0 : (uint8_t)state->db;
    struct storages *copy = shadow->storages = copy_of(leader);
    effects_end(&copy->effects);
    feeds_clear(&copy->feeds);
    waiters_destroy(copy->waiters);
    copy->waiters = NULL;
    copy->waiters = waiters_create(copy);
    copy->is_waited_for = false;
    copy->listening = false;
    copy->settings.notify_keyspace_events = 0;
    copy->settings.cluster_enabled = 0; /* A Redis replica is a standalone server. */
    copy->settings.proto_max_bulk_len = INT64_MAX;
    return shadow;
}

void shadow_destroy(struct shadow *shadow) {
    if (shadow == NULL) return;
    backlog_cursor_close(shadow->cursor);
    storages_destroy(shadow->storages);
    struct buffer *buffers[] = {&shadow->input, &shadow->args, &shadow->reply, &shadow->shown,
                                &shadow->failure};
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        buffer_clear(buffers[i]);
    memory_release(shadow);
}

bool shadow_can_follow(const struct shadow *shadow, const struct storages *leader) {
    const struct storages *own = shadow->storages;
    return backlog_cursor_status(shadow->cursor) == BACKLOG_CURSOR_OPEN &&
           shadow->offset_changes == leader->offset_changes &&
           own->settings.hll_sparse_max_bytes == leader->settings.hll_sparse_max_bytes &&
           own->settings.lua_memory == leader->settings.lua_memory &&
           own->settings.lua_budget == leader->settings.lua_budget &&
           own->settings.redis_compatibility == leader->settings.redis_compatibility;
}

const char *shadow_effects(const struct shadow *shadow) {
    return shadow->shown.size == 0 ? "" : shadow->shown.data;
}

static void show(struct buffer *out, struct bytes bytes) {
    for (size_t i = 0; i < bytes.size && i < SHOWN_ARGUMENT_MAX; i++)
        buffer_append_byte(out, bytes.data[i] >= ' ' && bytes.data[i] <= '~' ? bytes.data[i] : '?');
}

/* Only the first failure is kept. */
static void fail(struct shadow *shadow, const char *what, struct bytes detail) {
    if (shadow->failure.size > 0) return;
    buffer_append_format(&shadow->failure, "%s ", what);
    show(&shadow->failure, detail);
}

/* --- applying --------------------------------------------------------------------------------- */

static size_t take_header(struct bytes *rest, char kind) {
    const char *end = memchr(rest->data, '\r', rest->size);
    uint64_t number;
    CHECK(end != NULL && rest->data[0] == kind && end[1] == '\n');
    size_t size = (size_t)(end - rest->data);
    CHECK(number_parse_u64(bytes_slice(*rest, 1, size - 1), &number));
    *rest = bytes_slice(*rest, size + 2, SIZE_MAX);
    return number;
}

static uint32_t take_command(struct shadow *shadow, struct bytes *rest) {
    size_t count = take_header(rest, '*');
    shadow->args.size = 0;
    for (size_t i = 0; i < count; i++) {
        size_t size = take_header(rest, '$');
        struct bytes argument = bytes_slice(*rest, 0, size);
        CHECK(bytes_equal(bytes_slice(*rest, size, 2), BYTES("\r\n")));
        *rest = bytes_slice(*rest, size + 2, SIZE_MAX);
        buffer_append(&shadow->args, &argument, sizeof(argument));
        if (shadow->shown.size > SHOWN_EFFECTS_MAX) continue;
        if (shadow->shown.size > 0) buffer_append_format(&shadow->shown, i == 0 ? "; " : " ");
        show(&shadow->shown, argument);
    }
    return (uint32_t)count;
}

static void run_command(struct shadow *shadow, const struct bytes *args, uint32_t count) {
    struct storages *storages = shadow->storages;
    shadow->reply.size = 0;
    struct reply reply = {.out = &shadow->reply, .protocol = 2};
    struct command_call call = {.command = command_resolve(shadow->registry, args, count, &reply),
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .db = shadow->db,
                                .reply = &reply,
                                .now_ms = storages->now_ms,
                                .present_ms = storages->now_ms,
                                .user = USER_OPERATOR,
                                .in_group = true,
                                .registry = shadow->registry};
    if (call.command != NULL) storages_run_from_source(&call);
    if (reply.errors > 0) fail(shadow, "an effect fails:", buffer_bytes(&shadow->reply));
}

static void apply(struct shadow *shadow, const struct bytes *args, uint32_t count) {
    uint64_t db;
    bool opens = bytes_equal(args[0], BYTES("MULTI"));
    if (bytes_equal(args[0], BYTES("SELECT"))) {
        CHECK(number_parse_u64(args[1], &db));
        shadow->db = (uint8_t)db;
        storages_include_database(shadow->storages, shadow->db);
    } else if (opens || bytes_equal(args[0], BYTES("EXEC"))) {
        if (shadow->in_multi == opens) fail(shadow, "misplaced", args[0]);
        shadow->in_multi = opens;
    } else if (!bytes_equal(args[0], BYTES("ping")) && !bytes_equal(args[0], BYTES("REPLCONF"))) {
        run_command(shadow, args, count);
    }
    if (shadow->in_multi) return;
    storages_unit_end(shadow->storages);
    for (struct letter letter; outbox_take(&shadow->storages->outbox, &letter);)
        continue;
}

static void apply_new_effects(struct shadow *shadow) {
    shadow->input.size = shadow->shown.size = 0;
    for (struct bytes piece; (piece = backlog_cursor_peek(shadow->cursor, NULL)).size > 0;) {
        buffer_append_bytes(&shadow->input, piece);
        backlog_cursor_advance(shadow->cursor, piece.size);
    }
    for (struct bytes rest = buffer_bytes(&shadow->input); rest.size > 0;) {
        uint32_t count = take_command(shadow, &rest);
        apply(shadow, (const void *)shadow->args.data, count);
    }
    buffer_append_byte(&shadow->shown, '\0');
    if (shadow->in_multi) fail(shadow, "the stream ends inside", BYTES("MULTI"));
}

/* --- comparing -------------------------------------------------------------------------------- */

static uint64_t wall_ms(const struct storages *storages, struct deadline deadline) {
    return deadline.at_ms < 0 ? 0 : (uint64_t)storages_wall_ms(storages, deadline);
}

static uint64_t set_content(const struct set *set) {
    uint64_t digest = 0;
    char scratch[NUMBER_TEXT_MAX];
    struct bytes member;
    for (uint32_t at = 0; at < set_span(set); at++)
        if (set_at(set, at, &member, scratch)) digest += hash_bytes(member, 0);
    return digest;
}

static uint64_t sorted_set_content(const struct sorted_set *set) {
    uint64_t digest = 0;
    struct sorted_set_walk walk = sorted_set_walk(set, 0, false);
    for (struct sorted_set_entry entry; sorted_set_walk_next(&walk, &entry);) {
        double score = entry.score + 0.0; /* Whether -0 survives depends on the encoding. */
        digest = hash_bytes(entry.member, hash_chain(digest, load_u64(&score)));
    }
    return digest;
}

static uint64_t map_content(const struct storages *storages, const struct map *map,
                            bool with_expiry) {
    uint64_t digest = 0;
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);) {
        uint64_t expiry = with_expiry ? wall_ms(storages, map_walk_deadline(&walk)) : 0;
        if (expiry > (uint64_t)FIELD_DEADLINE_MAX_MS) expiry = (uint64_t)FIELD_DEADLINE_MAX_MS;
        digest += hash_bytes(pair.value, hash_bytes(pair.field, expiry));
    }
    return digest;
}

static uint64_t chain_id(uint64_t digest, struct stream_id id) {
    return hash_chain(hash_chain(digest, id.ms), id.sequence);
}

/* Redis does not replicate the seen and active times of consumers either. */
static uint64_t group_content(const struct stream_group *group, uint64_t digest) {
    digest = chain_id(hash_bytes(stream_group_name(group), digest), group->last);
    digest = hash_chain(digest, (uint64_t)(group->entries_read < 0 ? -1 : group->entries_read));
    for (uint32_t i = 0; i < group->consumer_count; i++)
        digest = hash_bytes(stream_consumer_name(group->consumers[i]), digest);
    for (struct id_cursor at = id_tree_first(&group->pending); id_cursor_record(at) != NULL;
         id_cursor_next(&at)) {
        const struct stream_pending *pending = id_cursor_record(at);
        digest = hash_bytes(stream_pending_owner(group, pending), chain_id(digest, pending->id));
        digest = hash_chain(digest, (uint64_t)pending->deliveries);
        if (!stream_pending_is_nacked(pending))
            digest = hash_chain(digest, (uint64_t)pending->delivered_ms);
    }
    for (struct id_cursor at = id_tree_first(&group->nacked); id_cursor_record(at) != NULL;
         id_cursor_next(&at))
        digest = chain_id(digest, ((const struct stream_nacked *)id_cursor_record(at))->id);
    return digest;
}

static uint64_t stream_content(const struct stream *stream) {
    uint64_t digest = chain_id(stream->entries_added, stream->last);
    struct stream_walk walk = stream_walk(stream, stream_id_min, stream_id_max, false);
    while (stream_walk_next(&walk)) {
        char scratch[NUMBER_TEXT_MAX];
        digest = chain_id(digest, walk.entry.id);
        struct stream_values values = stream_entry_values(&walk.entry);
        for (struct packed_value value; stream_values_next(&values, &value);)
            digest = hash_bytes(packed_value_bytes(&value, scratch), digest);
    }
    stream_walk_end(&walk);
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++)
        digest = group_content(stream->groups->at[i], digest);
    return digest;
}

uint64_t shadow_value_digest(const struct storages *storages, const struct item *item,
                             bool with_field_expiry) {
    char scratch[RECORD_SCRATCH_SIZE];
    switch (item_type(item)) {
    case ITEM_RECORD:
        return hash_bytes(record_bytes(item, scratch), 0);
    case ITEM_QUEUE:
        return queue_digest(item_value(item));
    case ITEM_SET:
        return set_content(item_value(item));
    case ITEM_SORTED_SET:
        return sorted_set_content(item_value(item));
    case ITEM_MAP:
        return map_content(storages, item_value(item), with_field_expiry);
    case ITEM_STREAM:
        return stream_content(item_value(item));
    default: /* The values of modules have only one encoding. */
        return storages_class(storages, item_type(item))->digest(item_value(item));
    }
}

/* What differs, or NULL. */
static const char *compare_items(const struct storages *leader, const struct item *item,
                                 const struct storages *own, const struct item *copy) {
    if (copy == NULL) return "the replica lacks the key";
    if (item_type(item) != item_type(copy)) return "the replica has another type under";
    if (wall_ms(leader, item_deadline(item)) != wall_ms(own, item_deadline(copy)))
        return "the replica has another expiry for";
    if (shadow_value_digest(leader, item, true) != shadow_value_digest(own, copy, true))
        return "the replica has another value under";
    if (item_type(item) != ITEM_STREAM) return NULL;
    /* A trim with ACKED reaches a replica as XDEL, which raises it. */
    const struct stream *stream = item_value(item), *other = item_value(copy);
    return stream_id_compare(stream->max_deleted, other->max_deleted) > 0
               ? "the replica has a lower max-deleted-entry-id in"
               : NULL;
}

static void compare_database(struct shadow *shadow, const struct storages *leader, uint8_t db) {
    const struct storages *own = shadow->storages;
    const struct table *table = leader->databases[db].table;
    for (uint32_t i = 0; i < table_span(table); i++) {
        const struct item *item = table_at(table, i);
        const char *difference =
            compare_items(leader, item, own, keyspace_physical(own, db, item_key(item)));
        if (difference != NULL) fail(shadow, difference, item_key(item));
    }
    if (table_size(table) == storages_db_size(own, db)) return;
    table = own->databases[db].table;
    for (uint32_t i = 0; i < table_span(table); i++)
        if (keyspace_physical(leader, db, item_key(table_at(table, i))) == NULL)
            fail(shadow, "only the replica has the key", item_key(table_at(table, i)));
}

static uint64_t libraries_content(const struct storages *storages) {
    uint64_t digest = 0;
    for (uint32_t i = 0; i < libraries_count(&storages->libraries); i++)
        digest += hash_bytes(library_text(libraries_at(&storages->libraries, i)), 0);
    return digest;
}

const char *shadow_follow(struct shadow *shadow, struct storages *leader) {
    struct storages *own = shadow->storages;
    shadow->failure.size = 0;
    storages_set_now(own, leader->now_ms);
    storages_include_database(own, (uint8_t)(storages_database_count(leader) - 1));
    apply_new_effects(shadow);
    if (backlog_cursor_offset(shadow->cursor) != leader->effects.state.offset)
        fail(shadow, "the backlog does not end at", BYTES("the offset"));
    if (shadow->compared_digest != leader->rolling_digest) {
        for (unsigned db = 0; db < storages_database_count(own); db++)
            compare_database(shadow, leader, (uint8_t)db);
        if (libraries_content(own) != libraries_content(leader))
            fail(shadow, "the replica has other", BYTES("functions"));
        if (schemas_digest(own, 0) != schemas_digest(leader, 0))
            fail(shadow, "the replica has other", BYTES("search indexes"));
    }
    shadow->compared_digest = leader->rolling_digest;
    if (shadow->failure.size == 0) return NULL;
    buffer_append_format(&shadow->failure, "\n  effects: %s", shadow_effects(shadow));
    buffer_append_byte(&shadow->failure, '\0');
    return shadow->failure.data;
}
