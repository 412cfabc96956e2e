/* stream_info.c: XINFO. */
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/idmp.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_commands.h"

static void reply_named(struct reply *reply, const char *name, int64_t value) {
    reply_bulk_text(reply, name);
    reply_integer(reply, value);
}

static void reply_named_id(struct reply *reply, const char *name, struct stream_id id) {
    reply_bulk_text(reply, name);
    stream_reply_id(reply, id);
}

/* Redis 8 has more fields. */
static bool is_redis_8(const struct command_call *call) {
    return storages_replies_as_redis_8(call->storages);
}

/* --- XINFO STREAM -------------------------------------------------------------------------------
 */

enum { IDMP_FIELDS = 6 };

static void reply_idmp(struct command_call *call, const struct idmp *idmp) {
    struct reply *reply = call->reply;
    struct idmp_config config = idmp_config_of(idmp);
    struct idmp_counts counts = idmp_count(idmp, call->present_ms);
    work_add(call->storages, counts.steps * COST_INSERT);
    reply_named(reply, "idmp-duration", config.duration_s);
    reply_named(reply, "idmp-maxsize", config.max_size);
    reply_named(reply, "pids-tracked", (int64_t)counts.producers);
    reply_named(reply, "iids-tracked", (int64_t)counts.records);
    reply_named(reply, "iids-added", idmp == NULL ? 0 : (int64_t)idmp->added);
    reply_named(reply, "iids-duplicates", idmp == NULL ? 0 : (int64_t)idmp->duplicates);
}

static void reply_common(struct command_call *call, const struct stream *stream) {
    struct reply *reply = call->reply;
    reply_named(reply, "length", (int64_t)stream->length);
    reply_named(reply, "radix-tree-keys", (int64_t)stream->blocks.size);
    reply_named(reply, "radix-tree-nodes",
                stream->blocks.size == 0 ? 1 : (int64_t)stream->radix_nodes);
    reply_named_id(reply, "last-generated-id", stream->last);
    reply_named_id(reply, "max-deleted-entry-id", stream->max_deleted);
    reply_named(reply, "entries-added", (int64_t)stream->entries_added);
    reply_named_id(reply, "recorded-first-entry-id", stream_first_id(stream));
    if (is_redis_8(call)) reply_idmp(call, stream->idmp);
}

static void reply_edge(struct reply *reply, const char *name, const struct stream *stream,
                       bool is_last) {
    struct stream_walk walk = stream_walk(stream, stream_id_min, stream_id_max, is_last);
    reply_bulk_text(reply, name);
    if (stream_walk_next(&walk))
        stream_reply_entry(reply, &walk.entry);
    else
        reply_null(reply);
    stream_walk_end(&walk);
}

static void reply_entries(struct reply *reply, const struct stream *stream, int64_t count) {
    int64_t replied = 0;
    size_t mark = reply_deferred_open(reply);
    struct stream_walk walk = stream_walk(stream, stream_id_min, stream_id_max, false);
    for (; (count == 0 || replied < count) && stream_walk_next(&walk); replied++)
        stream_reply_entry(reply, &walk.entry);
    reply_deferred_array(reply, mark, (uint64_t)replied);
}

/* How many of the entries that were ever added count as read, for the lag; or STREAM_READ_UNKNOWN.
 */
static int64_t read_for_lag(const struct command_call *call, const struct stream *stream,
                            const struct stream_group *group) {
    if (stream_groups_follow_redis_8(call)) {
        struct stream_id first = stream_first_id(stream);
        bool is_before_all = stream_id_compare(group->last, first) < 0 &&
                             stream_id_compare(stream->max_deleted, first) < 0;
        if (stream->length == 0 || is_before_all)
            return (int64_t)(stream->entries_added - stream->length);
        if (stream_group_count_is_exact(stream, group)) return group->entries_read;
    } else if (group->entries_read != STREAM_READ_UNKNOWN &&
               !stream_has_hole_from(stream, group->last)) {
        return group->entries_read;
    }
    return stream_estimate_read(call, stream, group->last);
}

/* Where the group stands, and how many entries are still in front of it. */
static void reply_progress(struct command_call *call, const struct stream *stream,
                           const struct stream_group *group) {
    struct reply *reply = call->reply;
    reply_named_id(reply, "last-delivered-id", group->last);
    reply_bulk_text(reply, "entries-read");
    if (group->entries_read == STREAM_READ_UNKNOWN)
        reply_null(reply);
    else
        reply_integer(reply, group->entries_read);
    reply_bulk_text(reply, "lag");
    int64_t read = read_for_lag(call, stream, group);
    if (stream->entries_added == 0)
        reply_integer(reply, 0);
    else if (read == STREAM_READ_UNKNOWN)
        reply_null(reply);
    else
        reply_integer(reply, (int64_t)(stream->entries_added - (uint64_t)read));
}

/* The entries that are pending: of one consumer, or of all, with their names. */
static void reply_pending(struct command_call *call, const struct stream_group *group,
                          const struct stream_consumer *consumer, int64_t count) {
    struct reply *reply = call->reply;
    const struct id_tree *tree = consumer == NULL ? &group->pending : &consumer->pending;
    int64_t replied = 0;
    reply_named(reply, "pel-count", (int64_t)tree->size);
    if (consumer == NULL && is_redis_8(call))
        reply_named(reply, "nacked-count", (int64_t)group->nacked.size);
    reply_bulk_text(reply, "pending");
    size_t mark = reply_deferred_open(reply);
    for (struct id_cursor at = id_tree_first(tree);
         id_cursor_record(at) != NULL && (count == 0 || replied < count); id_cursor_next(&at)) {
        struct stream_id id = *(const struct stream_id *)id_cursor_record(at);
        const struct stream_pending *pending = stream_pending_find(group, id);
        reply_array(reply, consumer == NULL ? 4 : 3);
        stream_reply_id(reply, id);
        if (consumer == NULL) reply_bulk(reply, stream_pending_owner(group, pending));
        bool is_nacked = stream_pending_is_nacked(pending);
        reply_integer(reply, is_nacked ? 0 : stream_wall_ms(call, pending->delivered_ms));
        reply_integer(reply, pending->deliveries);
        replied += 1;
    }
    reply_deferred_array(reply, mark, (uint64_t)replied);
}

static void reply_whole_group(struct command_call *call, const struct stream *stream,
                              const struct stream_group *group, int64_t count) {
    struct reply *reply = call->reply;
    reply_map(reply, is_redis_8(call) ? 8 : 7);
    reply_bulk_text(reply, "name");
    reply_bulk(reply, stream_group_name(group));
    reply_progress(call, stream, group);
    reply_pending(call, group, NULL, count);
    reply_bulk_text(reply, "consumers");
    reply_array(reply, group->consumer_count);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        reply_map(reply, is_redis_8(call) ? 5 : 4);
        reply_bulk_text(reply, "name");
        reply_bulk(reply, stream_consumer_name(consumer));
        reply_named(reply, "seen-time", stream_wall_ms(call, consumer->seen_ms));
        bool never = consumer->active_ms == stream_never_active;
        if (is_redis_8(call))
            reply_named(reply, "active-time",
                        never ? -1 : stream_wall_ms(call, consumer->active_ms));
        reply_pending(call, group, consumer, count);
    }
}

static bool refuse_subcommand(struct command_call *call) {
    struct bytes name = call->args[1];
    reply_error_format(call->reply,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try XINFO "
                       "HELP.",
                       (int)(name.size < 128 ? name.size : 128), name.data);
    return false;
}

/* FULL [COUNT n] */
static bool parse_full(struct command_call *call, int64_t *count) {
    enum { USUAL_COUNT = 10 };
    *count = USUAL_COUNT;
    if ((call->count != 4 && call->count != 6) || !command_option(call, 3, "full"))
        return refuse_subcommand(call);
    if (call->count == 4) return true;
    if (!command_option(call, 4, "count")) return refuse_subcommand(call);
    if (!command_integer(call, 5, count)) return false;
    if (*count < 0) *count = USUAL_COUNT;
    return true;
}

static void run_stream(struct command_call *call) {
    struct reply *reply = call->reply;
    int64_t count;
    const struct stream *stream = stream_open_existing(call, 2);
    if (stream == NULL) return;
    uint32_t groups = stream->groups == NULL ? 0 : stream->groups->count;
    uint64_t idmp_fields = is_redis_8(call) ? IDMP_FIELDS : 0;
    if (call->count == 3) {
        work_add(call->storages, 2 * cost_of_stream_seek(stream, stream_id_max));
        reply_map(reply, 10 + idmp_fields);
        reply_common(call, stream);
        reply_named(reply, "groups", groups);
        reply_edge(reply, "first-entry", stream, false);
        reply_edge(reply, "last-entry", stream, true);
        return;
    }
    if (!parse_full(call, &count)) return;
    reply_map(reply, 9 + idmp_fields);
    reply_common(call, stream);
    reply_bulk_text(reply, "entries");
    reply_entries(reply, stream, count);
    reply_bulk_text(reply, "groups");
    reply_array(reply, groups);
    for (uint32_t i = 0; i < groups; i++)
        reply_whole_group(call, stream, stream->groups->at[i], count);
}

/* --- groups and consumers -----------------------------------------------------------------------
 */

static void run_groups(struct command_call *call) {
    struct reply *reply = call->reply;
    const struct stream *stream = stream_open_existing(call, 2);
    if (stream == NULL) return;
    uint32_t groups = stream->groups == NULL ? 0 : stream->groups->count;
    reply_array(reply, groups);
    for (uint32_t i = 0; i < groups; i++) {
        const struct stream_group *group = stream->groups->at[i];
        reply_map(reply, 6);
        reply_bulk_text(reply, "name");
        reply_bulk(reply, stream_group_name(group));
        reply_named(reply, "consumers", group->consumer_count);
        reply_named(reply, "pending", (int64_t)group->pending.size);
        reply_progress(call, stream, group);
    }
}

static void run_consumers(struct command_call *call) {
    struct reply *reply = call->reply;
    struct bytes key = call->args[2], name = call->args[3];
    const struct stream *stream = stream_open_existing(call, 2);
    if (stream == NULL) return;
    const struct stream_group *group = stream_group_find(stream->groups, name);
    if (group == NULL) {
        reply_error_format(reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                           (int)name.size, name.data, (int)key.size, key.data);
        return;
    }
    reply_array(reply, group->consumer_count);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        reply_map(reply, is_redis_8(call) ? 4 : 3);
        reply_bulk_text(reply, "name");
        reply_bulk(reply, stream_consumer_name(consumer));
        reply_named(reply, "pending", (int64_t)consumer->pending.size);
        reply_named(reply, "idle", stream_idle_ms(call, consumer->seen_ms));
        bool never = consumer->active_ms == stream_never_active;
        if (is_redis_8(call))
            reply_named(reply, "inactive", never ? -1 : stream_idle_ms(call, consumer->active_ms));
    }
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "CONSUMERS <key> <groupname>",
        "    Show each consumer's idle time and number of pending entries.",
        "GROUPS <key>",
        "    Show each group's position, lag and number of pending entries.",
        "STREAM <key> [FULL [COUNT <count>]",
        "    Show the length, the IDs and both ends. FULL lists the entries and the groups.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

static const struct command commands[] = {
    {.id = 921,
     .name = "xinfo",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_READ,
     .group = "stream",
     .since = "5.0.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect a stream, its groups and their consumers"},
    {.id = 922,
     .name = "xinfo|stream",
     .run = run_stream,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(1), or with FULL O(N) for the N items in the reply",
     .summary = "Show a stream's length, IDs and both ends, or with FULL its contents",
     .arguments = "k:key#0 b:full=FULL?(i:count=COUNT?)"},
    {.id = 923,
     .name = "xinfo|groups",
     .run = run_groups,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(G) for the stream's G groups",
     .summary = "Show each group's position, lag and number of pending entries",
     .arguments = "k:key#0"},
    {.id = 924,
     .name = "xinfo|consumers",
     .run = run_consumers,
     .arity = 4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(C) for the group's C consumers",
     .summary = "Show each consumer's idle time and number of pending entries",
     .arguments = "k:key#0 s:groupname"},
    {.id = 925,
     .name = "xinfo|help",
     .scope = SCOPE_NODE,
     .run = run_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of XINFO"},
};

const struct command_family stream_info_family = {commands, COUNT_OF(commands)};
