/* stream_arguments.c: what all commands on streams do with IDs, keys and replies; see
 * stream_commands.h. */
#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_view.h"

/* As Redis reads them: leading zeros and one plus are allowed. */
static bool read_part(struct bytes text, uint64_t *value) {
    size_t at = text.size > 0 && text.data[0] == '+' ? 1 : 0;
    *value = 0;
    if (at == text.size) return false;
    for (; at < text.size; at++) {
        if (text.data[at] < '0' || text.data[at] > '9') return false;
        if (__builtin_mul_overflow(*value, (uint64_t)10, value)) return false;
        if (__builtin_add_overflow(*value, (uint64_t)(text.data[at] - '0'), value)) return false;
    }
    return true;
}

bool stream_read_id(struct bytes text, struct stream_id_form form, struct stream_id *id) {
    enum { SIZE_MAX_OF_ID = 127 };
    if (text.size > SIZE_MAX_OF_ID) return false;
    if (text.size == 1 && (text.data[0] == '-' || text.data[0] == '+')) {
        *id = text.data[0] == '-' ? stream_id_min : stream_id_max;
        return form.may_be_open;
    }
    const char *dash = text.size == 0 ? NULL : memchr(text.data, '-', text.size);
    size_t size = dash == NULL ? text.size : (size_t)(dash - text.data);
    if (!read_part(bytes_slice(text, 0, size), &id->ms)) return false;
    id->sequence = form.sequence;
    if (dash == NULL) return true;
    struct bytes sequence = bytes_slice(text, size + 1, SIZE_MAX);
    if (form.any != NULL && bytes_equal(sequence, BYTES("*"))) {
        *form.any = true;
        id->sequence = 0;
        return true;
    }
    return read_part(sequence, &id->sequence);
}

bool stream_parse_id(struct command_call *call, uint32_t at, struct stream_id_form form,
                     struct stream_id *id) {
    if (stream_read_id(call->args[at], form, id)) return true;
    reply_error(call->reply, "ERR Invalid stream ID specified as stream command argument");
    return false;
}

bool stream_parse_ids(struct command_call *call, uint32_t first, struct stream_id **ids) {
    static const struct stream_id_form plain = {0};
    *ids = memory_allocate((call->count - first) * sizeof(**ids));
    for (uint32_t i = first; i < call->count; i++)
        if (!stream_parse_id(call, i, plain, &(*ids)[i - first])) return false;
    return true;
}

bool stream_id_step(struct stream_id *id, bool back) {
    if (stream_id_equal(*id, back ? stream_id_min : stream_id_max)) return false;
    id->sequence += back ? UINT64_MAX : 1;
    if (back ? id->sequence == UINT64_MAX : id->sequence == 0) id->ms += back ? UINT64_MAX : 1;
    return true;
}

static bool parse_bound(struct command_call *call, uint32_t at, bool is_end, struct stream_id *id) {
    struct bytes text = call->args[at];
    struct stream_id_form form = {.sequence = is_end ? UINT64_MAX : 0, .may_be_open = true};
    bool excludes = text.size > 1 && text.data[0] == '(';
    if (excludes) {
        text = bytes_slice(text, 1, SIZE_MAX);
        form.may_be_open = false;
    }
    if (!stream_read_id(text, form, id)) {
        reply_error(call->reply, "ERR Invalid stream ID specified as stream command argument");
        return false;
    }
    if (!excludes || stream_id_step(id, is_end)) return true;
    reply_error(call->reply, is_end ? "ERR invalid end ID for the interval"
                                    : "ERR invalid start ID for the interval");
    return false;
}

bool stream_parse_start(struct command_call *call, uint32_t at, struct stream_id *id) {
    return parse_bound(call, at, false, id);
}

bool stream_parse_end(struct command_call *call, uint32_t at, struct stream_id *id) {
    return parse_bound(call, at, true, id);
}

/* --- keys ---------------------------------------------------------------------------------------
 */

/* For a waiter that is served, a key of another type is as good as none, except in Redis 8. */
struct stream *stream_open(struct command_call *call, uint32_t at, bool *wrong_type) {
    if (call->serves != NULL && !storages_replies_as_redis_8(call->storages)) {
        struct item *item = keyspace_find(call, call->args[at]);
        return item != NULL && item_type(item) == ITEM_STREAM ? item_value(item) : NULL;
    }
    return keyspace_open(call, call->args[at], ITEM_STREAM, wrong_type);
}

struct stream *stream_open_existing(struct command_call *call, uint32_t at) {
    bool wrong_type = false;
    struct stream *stream = stream_open(call, at, &wrong_type);
    if (stream == NULL && !wrong_type) reply_error(call->reply, REPLY_NO_SUCH_KEY);
    return stream;
}

struct stream_group *stream_open_group(struct command_call *call, struct stream **stream) {
    bool wrong_type = false;
    struct bytes key = call->args[1], name = call->args[2];
    *stream = stream_open(call, 1, &wrong_type);
    if (wrong_type) return NULL;
    struct stream_group *group =
        *stream == NULL ? NULL : stream_group_find((*stream)->groups, name);
    if (group == NULL)
        reply_error_format(call->reply, "NOGROUP No such key '%.*s' or consumer group '%.*s'",
                           (int)key.size, key.data, (int)name.size, name.data);
    return group;
}

void stream_note_lookup(struct command_call *call, uint32_t at) {
    if (call->serves == NULL && command_has_level(call, LEVEL_OF_REPLICATION))
        keyspace_note_source(call, call->args[at]);
}

struct stream *stream_create_at(struct command_call *call, uint32_t at) {
    struct stream *stream = stream_create();
    idmp_apply_settings(call->storages, stream);
    (void)keyspace_add(call, call->args[at], ITEM_STREAM, stream);
    return stream;
}

struct stream_consumer *stream_consumer_open(struct command_call *call, struct bytes key,
                                             struct stream_group *group, struct bytes name) {
    struct stream_consumer *consumer = stream_consumer_find(group, name);
    if (consumer != NULL) return consumer;
    keyspace_changed_within(call, key, "xgroup-createconsumer", hash_bytes(name, 0));
    work_add(call->storages,
             2 * COST_INSERT + cost_of_bytes(group->consumer_count * sizeof(void *)));
    consumer = stream_consumer_create(group, name, call->now_ms);
    EFFECT(call, BYTES("XGROUP"), BYTES("CREATECONSUMER"), key, stream_group_name(group), name);
    if (storages_replies_as_redis_8(call->storages)) consumer->active_ms = stream_never_active;
    return consumer;
}

void stream_note_news(struct command_call *call, struct bytes key) {
    struct storages *storages = call->storages;
    if (UNLIKELY(storages->is_waited_for)) waiters_note_key(storages, call->db, key);
}

/* A client that is being served need not: it takes new entries only if the clients that are blocked
 * before it found none, and those behind it run next. */
void stream_note_claimable(struct command_call *call, struct bytes key) {
    if (UNLIKELY(call->storages->is_waited_for) && call->serves == NULL)
        waiters_note_retry(call->storages, call->db, key);
}

/* --- consumers and deliveries ----------------------------------------------------------------- */

bool stream_groups_follow_redis_8(const struct command_call *call) {
    return storages_replies_as_redis_8(call->storages) ||
           (compatibility_reports_redis_8(storages_settings(call->storages)) &&
            command_has_level(call, LEVEL_OF_SEEN_CONSUMERS) && !command_is_replayed(call));
}

struct stream_consumer *stream_consumer_visit(struct command_call *call, struct bytes key,
                                              struct stream_group *group, struct bytes name) {
    struct stream_consumer *consumer = stream_consumer_open(call, key, group, name);
    stream_consumer_touch(group, consumer);
    consumer->seen_ms = call->now_ms;
    if (!storages_replies_as_redis_8(call->storages)) consumer->active_ms = call->now_ms;
    return consumer;
}

int64_t stream_deliveries_max(const struct storages *storages) {
    return storages_replies_as_redis_8(storages) ? INT64_MAX : UINT32_MAX;
}

void stream_count_delivery(const struct command_call *call, struct stream_pending *pending) {
    if (pending->deliveries < stream_deliveries_max(call->storages)) pending->deliveries += 1;
}

bool stream_group_count_is_exact(const struct stream *stream, const struct stream_group *group) {
    bool has_hole = !stream_id_equal(stream->max_deleted, stream_id_min) &&
                    stream_id_compare(group->last, stream->max_deleted) <= 0;
    return group->entries_read != STREAM_READ_UNKNOWN && !has_hole;
}

int64_t stream_estimate_read(const struct command_call *call, const struct stream *stream,
                             struct stream_id id) {
    bool is_hidden = stream->length > 0 && stream->entries_added > 0 &&
                     !stream_id_equal(id, stream_id_min) &&
                     stream_id_compare(id, stream->max_deleted) < 0;
    if (is_hidden && stream_groups_follow_redis_8(call)) return STREAM_READ_UNKNOWN;
    return stream_entries_until(stream, id);
}

/* --- replies and times --------------------------------------------------------------------------
 */

void stream_reply_id(struct reply *reply, struct stream_id id) {
    char text[STREAM_ID_TEXT_MAX];
    reply_bulk(reply, stream_print_id(text, id));
}

bool stream_deliver_entry(struct command_call *call, const struct stream_entry *entry) {
    char scratch[NUMBER_TEXT_MAX];
    uint64_t bytes = STREAM_ID_TEXT_MAX;
    struct stream_values values = stream_entry_values(entry);
    for (struct packed_value value; stream_values_next(&values, &value);)
        bytes += packed_value_bytes(&value, scratch).size;
    return delivery_take(call, bytes, 2 * (uint64_t)entry->names);
}

void stream_reply_entry(struct reply *reply, const struct stream_entry *entry) {
    if (reply->out == NULL) return;
    reply_array(reply, 2);
    stream_reply_entry_parts(reply, entry);
}

void stream_reply_entry_parts(struct reply *reply, const struct stream_entry *entry) {
    char scratch[NUMBER_TEXT_MAX];
    if (reply->out == NULL) return; /* the values need not be looked at */
    stream_reply_id(reply, entry->id);
    reply_array(reply, 2ull * entry->names);
    struct stream_values values = stream_entry_values(entry);
    for (struct packed_value value; stream_values_next(&values, &value);)
        reply_bulk(reply, packed_value_bytes(&value, scratch));
}

int64_t stream_idle_ms(const struct command_call *call, int64_t moment_ms) {
    return call->present_ms > moment_ms ? call->present_ms - moment_ms : 0;
}

int64_t stream_wall_ms(const struct command_call *call, int64_t log_ms) {
    return storages_wall_ms(call->storages, (struct deadline){.at_ms = log_ms});
}
