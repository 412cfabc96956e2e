/* stream_group_commands.c: XGROUP, XACK, XPENDING, XCLAIM, XAUTOCLAIM. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_effects.h"
#include "storages/stream/stream_view.h"

static const struct stream_id_form plain_id = {0};

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

/* --- XGROUP -------------------------------------------------------------------------------------
 */

struct xgroup {
    struct stream *stream;
    struct stream_group *group;
    int64_t entries_read;
    bool makes_stream;
};

static bool refuse_subcommand(struct command_call *call) {
    struct bytes name = call->args[1];
    reply_error_format(call->reply,
                       "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try XGROUP "
                       "HELP.",
                       (int)(name.size < 128 ? name.size : 128), name.data);
    return false;
}

/* What stands behind the ID of CREATE and SETID. */
static bool parse_group_options(struct command_call *call, bool creates, struct xgroup *wanted) {
    wanted->entries_read = STREAM_READ_UNKNOWN;
    for (uint32_t at = 5; at < call->count; at++) {
        if (creates && command_option(call, at, "mkstream")) {
            wanted->makes_stream = true;
        } else if (at + 1 < call->count && command_option(call, at, "entriesread")) {
            if (!command_integer(call, ++at, &wanted->entries_read)) return false;
            if (wanted->entries_read < 0 && wanted->entries_read != STREAM_READ_UNKNOWN)
                return refuse(call, "ERR value for ENTRIESREAD must be positive or -1");
        } else {
            return refuse_subcommand(call);
        }
    }
    return true;
}

/* The stream, and the group if there is one; false after an error reply. */
static bool open_stream(struct command_call *call, struct xgroup *opened) {
    bool wrong_type = false;
    opened->stream = stream_open(call, 2, &wrong_type);
    if (wrong_type) return false;
    if (opened->stream != NULL)
        opened->group = stream_group_find(opened->stream->groups, call->args[3]);
    else if (!opened->makes_stream)
        return refuse(call, "ERR The XGROUP subcommand requires the key to exist. Note that for "
                            "CREATE you may want to use the MKSTREAM option to create an empty "
                            "stream automatically.");
    return true;
}

static bool open_group(struct command_call *call, struct xgroup *opened) {
    if (!open_stream(call, opened)) return false;
    if (opened->group != NULL) return true;
    struct bytes key = call->args[2], name = call->args[3];
    reply_error_format(call->reply, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                       (int)name.size, name.data, (int)key.size, key.data);
    return false;
}

/* "$" is the stream's last ID. Only SETID takes "-" and "+". */
static bool parse_group_id(struct command_call *call, const struct stream *stream,
                           struct stream_id_form form, struct stream_id *id) {
    if (!bytes_equal(call->args[4], BYTES("$"))) return stream_parse_id(call, 4, form, id);
    *id = stream == NULL ? stream_id_min : stream->last;
    return true;
}

/* Redis 8 does not let a group have read more entries than were ever added. Valkey does. */
static int64_t entries_read_of(const struct command_call *call, const struct xgroup *wanted) {
    uint64_t added = wanted->stream->entries_added;
    bool is_beyond = wanted->entries_read > 0 && (uint64_t)wanted->entries_read > added;
    bool is_limited = storages_replies_as_redis_8(call->storages) && !call->storages->runs_valkey;
    return is_beyond && is_limited ? (int64_t)added : wanted->entries_read;
}

/* Without the client's ENTRIESREAD, which Redis versions limit differently. */
static void emit_creation(struct command_call *call, const struct stream_group *group) {
    EFFECT(call, BYTES("xgroup"), BYTES("CREATE"), call->args[2], call->args[3],
           EFFECT_STREAM_ID(group->last), BYTES("MKSTREAM"), BYTES("ENTRIESREAD"),
           EFFECT_INTEGER(group->entries_read));
}

static void run_create(struct command_call *call) {
    enum { COUNT_MAX = 8 };
    struct xgroup wanted = {0};
    struct stream_id id;
    if (!parse_group_options(call, true, &wanted) || !open_stream(call, &wanted)) return;
    if (call->count > COUNT_MAX) {
        (void)refuse_subcommand(call);
        return;
    }
    if (!parse_group_id(call, wanted.stream, plain_id, &id)) return;
    if (wanted.group != NULL) {
        reply_error(call->reply, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    if (wanted.stream == NULL) {
        wanted.stream = stream_create_at(call, 2);
        keyspace_changed(call, call->args[2], "", 0);
    }
    wanted.group = stream_group_create(&wanted.stream->groups, call->args[3], id,
                                       entries_read_of(call, &wanted));
    if (wanted.group->entries_read != wanted.entries_read) emit_creation(call, wanted.group);
    keyspace_changed_within(call, call->args[2], "xgroup-create", hash_chain(id.ms, id.sequence));
    reply_ok(call->reply);
}

static void run_setid(struct command_call *call) {
    static const struct stream_id_form open_id = {.may_be_open = true};
    struct xgroup wanted = {0};
    struct stream_id id;
    if (!parse_group_options(call, false, &wanted) || !open_group(call, &wanted) ||
        !parse_group_id(call, wanted.stream, open_id, &id))
        return;
    stream_group_touch(wanted.group);
    wanted.group->last = id;
    wanted.group->entries_read = entries_read_of(call, &wanted);
    stream_effect_position(call, call->args[2], wanted.group);
    keyspace_changed_within(call, call->args[2], "xgroup-setid", hash_chain(id.ms, id.sequence));
    reply_ok(call->reply);
}

/* Its pending entries may be many: they go like a stream that has nothing else. */
static void run_destroy(struct command_call *call) {
    struct xgroup opened = {0};
    if (!open_stream(call, &opened)) return;
    if (opened.group != NULL) {
        struct stream *rest = stream_create();
        rest->groups = stream_group_take(&opened.stream->groups, call->args[3]);
        keyspace_release_value(call->storages, ITEM_STREAM, rest);
        keyspace_changed_within(call, call->args[2], "xgroup-destroy", 0);
        stream_note_news(call, call->args[2]);
    }
    reply_integer(call->reply, opened.group != NULL);
}

static void run_createconsumer(struct command_call *call) {
    struct xgroup opened = {0};
    if (!open_group(call, &opened)) return;
    uint32_t before = opened.group->consumer_count;
    (void)stream_consumer_open(call, call->args[2], opened.group, call->args[4]);
    reply_integer(call->reply, opened.group->consumer_count - before);
}

static void run_delconsumer(struct command_call *call) {
    struct xgroup opened = {0};
    uint64_t pending = 0;
    if (!open_group(call, &opened)) return;
    struct stream_consumer *consumer = stream_consumer_find(opened.group, call->args[4]);
    if (consumer != NULL) {
        pending = stream_consumer_delete(opened.group, consumer);
        work_add(call->storages,
                 pending * COST_PENDING + cost_of_bytes(opened.group->consumer_count));
        keyspace_changed_within(call, call->args[2], "xgroup-delconsumer", pending);
    }
    reply_integer(call->reply, (int64_t)pending);
}

static void run_xgroup_help(struct command_call *call) {
    static const char *const lines[] = {
        "CREATE <key> <groupname> <id|$> [option]",
        "    Add a group that reads from after <id>, or with $ only future entries.",
        "    * MKSTREAM",
        "      A missing key becomes a stream without entries, instead of an error.",
        "    * ENTRIESREAD entries_read",
        "      How many entries count as read. XINFO computes the lag from that.",
        "CREATECONSUMER <key> <groupname> <consumer>",
        "    Register a consumer's name before it first reads.",
        "DELCONSUMER <key> <groupname> <consumer>",
        "    Drop a consumer, and count the pending entries that go with it.",
        "DESTROY <key> <groupname>",
        "    Delete a group with its consumers and pending entries.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
        "    Choose after which ID the group continues, and how many entries count as read.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- what is pending ----------------------------------------------------------------------------
 */

static void run_xack(struct command_call *call) {
    bool wrong_type = false;
    int64_t removed = 0;
    struct stream_id *ids = NULL;
    stream_note_lookup(call, 1);
    const struct stream *stream = stream_open(call, 1, &wrong_type);
    if (wrong_type) return;
    struct stream_group *group =
        stream == NULL ? NULL : stream_group_find(stream->groups, call->args[2]);
    if (group == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    if (stream_parse_ids(call, 3, &ids)) {
        for (uint32_t i = 0; i < call->count - 3; i++)
            removed += stream_pending_remove(group, ids[i]);
        work_add(call->storages, (call->count - 3 + (uint64_t)removed) * COST_PENDING);
        if (removed > 0) keyspace_changed_within(call, call->args[1], "", group->pending.size);
        reply_integer(call->reply, removed);
    }
    memory_release(ids);
}

struct xpending {
    struct stream_id first, last;
    int64_t idle_ms, count;
    uint32_t consumer_at; /* 0: all consumers */
};

static bool parse_xpending(struct command_call *call, struct xpending *wanted) {
    enum { COUNT_MAX = 9 };
    uint32_t at = 3;
    *wanted = (struct xpending){0};
    if (call->count < 6 || call->count > COUNT_MAX) return refuse(call, REPLY_SYNTAX_ERROR);
    if (command_option(call, 3, "idle")) {
        if (!command_integer(call, 4, &wanted->idle_ms)) return false;
        if (call->count < 8) return refuse(call, REPLY_SYNTAX_ERROR);
        at = 5;
    }
    if (!command_integer(call, at + 2, &wanted->count)) return false;
    if (call->count > at + 3) wanted->consumer_at = at + 3;
    return stream_parse_start(call, at, &wanted->first) &&
           stream_parse_end(call, at + 1, &wanted->last);
}

static void reply_pending_summary(struct command_call *call, const struct stream_group *group) {
    reply_array(call->reply, 4);
    reply_integer(call->reply, (int64_t)group->pending.size);
    if (group->pending.size == 0) {
        reply_null(call->reply);
        reply_null(call->reply);
        reply_null_array(call->reply);
        return;
    }
    const struct stream_pending *first = id_cursor_record(id_tree_first(&group->pending));
    const struct stream_pending *last = id_cursor_record(id_tree_last(&group->pending));
    stream_reply_id(call->reply, first->id);
    stream_reply_id(call->reply, last->id);
    uint64_t consumers = 0;
    work_add(call->storages, group->consumer_count * COST_STEP);
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        if (consumer->pending.size == 0) continue;
        reply_array(call->reply, 2);
        reply_bulk(call->reply, stream_consumer_name(consumer));
        reply_bulk_integer(call->reply, (int64_t)consumer->pending.size);
        consumers += 1;
    }
    reply_deferred_array(call->reply, mark, consumers);
}

static void reply_pending(struct command_call *call, const struct stream_group *group,
                          const struct xpending *wanted) {
    const struct stream_consumer *consumer = NULL;
    int64_t replied = 0;
    if (wanted->consumer_at != 0) {
        consumer = stream_consumer_find(group, call->args[wanted->consumer_at]);
        if (consumer == NULL) {
            reply_array(call->reply, 0);
            return;
        }
    }
    size_t mark = reply_deferred_open(call->reply);
    struct id_cursor at =
        id_tree_seek(consumer == NULL ? &group->pending : &consumer->pending, wanted->first);
    for (; id_cursor_record(at) != NULL && replied < wanted->count; id_cursor_next(&at)) {
        struct stream_id id = *(const struct stream_id *)id_cursor_record(at);
        if (stream_id_compare(id, wanted->last) > 0) break;
        work_add(call->storages, COST_PENDING);
        const struct stream_pending *pending = stream_pending_find(group, id);
        bool is_nacked = stream_pending_is_nacked(pending);
        if (wanted->idle_ms != 0 && !is_nacked &&
            call->present_ms - pending->delivered_ms < wanted->idle_ms)
            continue;
        reply_array(call->reply, 4);
        stream_reply_id(call->reply, id);
        reply_bulk(call->reply, stream_pending_owner(group, pending));
        reply_integer(call->reply, is_nacked ? -1 : stream_idle_ms(call, pending->delivered_ms));
        reply_integer(call->reply, pending->deliveries);
        replied += 1;
    }
    reply_deferred_array(call->reply, mark, (uint64_t)replied);
}

static void run_xpending(struct command_call *call) {
    struct xpending wanted;
    struct stream *stream;
    bool is_summary = call->count == 3;
    if (!is_summary && !parse_xpending(call, &wanted)) return;
    const struct stream_group *group = stream_open_group(call, &stream);
    if (group == NULL) return;
    if (is_summary)
        reply_pending_summary(call, group);
    else
        reply_pending(call, group, &wanted);
}

/* --- claiming -----------------------------------------------------------------------------------
 */

/* What XCLAIM and XAUTOCLAIM share. */
struct claim {
    struct stream *stream;
    struct stream_group *group;
    struct stream_consumer *consumer; /* NULL until there is something for it */
    int64_t idle_ms, delivered_ms;    /* wanted at least; what counts as the time of delivery */
    int64_t deliveries;               /* -1: one more than before */
    bool forces, only_ids;
    struct buffer taken, dropped; /* IDs for the effects */
};

static void emit_claim(struct command_call *call, struct claim *claim) {
    int64_t deliveries_max = stream_deliveries_max(call->storages);
    struct claim_effect effect = {
        .key = call->args[1],
        .group = claim->group,
        .consumer = claim->consumer,
        .delivered_ms = claim->delivered_ms,
        .deliveries = claim->deliveries > deliveries_max ? deliveries_max : claim->deliveries,
        .forces = claim->forces,
        .only_ids = claim->only_ids};
    stream_effect_claim(call, &effect, &claim->taken);
    stream_effect_ack(call, claim->group, &claim->dropped);
}

static bool is_idle(const struct command_call *call, const struct claim *claim,
                    const struct stream_pending *pending) {
    return claim->idle_ms <= 0 || stream_pending_is_nacked(pending) ||
           call->now_ms - pending->delivered_ms >= claim->idle_ms;
}

static void visit_consumer(struct command_call *call, struct claim *claim) {
    claim->consumer = stream_consumer_visit(call, call->args[1], claim->group, call->args[3]);
}

/* In Redis 8 the attempt counts, also if it claims nothing. */
static void begin_claim(struct command_call *call, struct claim *claim) {
    if (stream_groups_follow_redis_8(call)) visit_consumer(call, claim);
}

/* Gives the entry to the consumer, and answers with it. */
static void take(struct command_call *call, struct claim *claim, const struct stream_entry *entry) {
    int64_t deliveries_max = stream_deliveries_max(call->storages);
    if (claim->consumer == NULL) visit_consumer(call, claim);
    claim->consumer->active_ms = call->now_ms;
    bool is_forced = claim->forces && stream_pending_find(claim->group, entry->id) == NULL;
    struct stream_pending *pending =
        stream_pending_give(claim->group, claim->consumer, entry->id, claim->delivered_ms);
    stream_collect_id(call, &claim->taken, entry->id);
    if (is_forced) pending->deliveries = 1;
    if (claim->deliveries >= 0)
        pending->deliveries =
            claim->deliveries > deliveries_max ? deliveries_max : claim->deliveries;
    else if (!claim->only_ids)
        stream_count_delivery(call, pending);
    if (claim->only_ids)
        stream_reply_id(call->reply, entry->id);
    else
        stream_reply_entry(call->reply, entry);
}

static bool parse_min_idle(struct command_call *call, const char *text, struct claim *claim) {
    return command_at_least(call, 4, INT64_MIN, text, &claim->idle_ms);
}

/* The IDs end where something else begins, which has to be an option. */
static uint32_t read_ids(const struct command_call *call, struct stream_id *ids) {
    uint32_t count = 0;
    while (5 + count < call->count && stream_read_id(call->args[5 + count], plain_id, &ids[count]))
        count += 1;
    return count;
}

/* Log time of a moment of wall time, or of none that counts. */
static int64_t delivery_time(const struct command_call *call, int64_t wall_ms) {
    int64_t now_ms = stream_wall_ms(call, call->now_ms);
    /* A source's clock may be a little ahead of log time. */
    int64_t lead_ms = command_is_from_source(call) ? 1000 : 0;
    if (wall_ms < 0 || wall_ms - lead_ms > now_ms) return call->now_ms;
    return call->now_ms - (now_ms - wall_ms);
}

static bool parse_claim_option(struct command_call *call, uint32_t *at, struct claim *claim,
                               struct stream_id *last) {
    bool has_value = *at + 1 < call->count;
    int64_t value;
    if (command_option(call, *at, "force")) {
        claim->forces = true;
    } else if (command_option(call, *at, "justid")) {
        claim->only_ids = true;
    } else if (has_value && command_option(call, *at, "idle")) {
        if (!command_at_least(call, ++*at, INT64_MIN, "ERR Invalid IDLE option argument for XCLAIM",
                              &value))
            return false;
        int64_t now_ms = stream_wall_ms(call, call->now_ms), moment_ms;
        if (__builtin_sub_overflow(now_ms, value, &moment_ms)) moment_ms = -1;
        claim->delivered_ms = delivery_time(call, moment_ms);
    } else if (has_value && command_option(call, *at, "time")) {
        if (!command_at_least(call, ++*at, INT64_MIN, "ERR Invalid TIME option argument for XCLAIM",
                              &value))
            return false;
        claim->delivered_ms = delivery_time(call, value);
    } else if (has_value && command_option(call, *at, "retrycount")) {
        return command_at_least(call, ++*at, INT64_MIN,
                                "ERR Invalid RETRYCOUNT option argument for XCLAIM",
                                &claim->deliveries);
    } else if (has_value && command_option(call, *at, "lastid")) {
        return stream_parse_id(call, ++*at, plain_id, last);
    } else {
        reply_error_format(call->reply, "ERR Unrecognized XCLAIM option '%.*s'",
                           (int)call->args[*at].size, call->args[*at].data);
        return false;
    }
    return true;
}

static void claim_ids(struct command_call *call, struct claim *claim, const struct stream_id *ids,
                      uint32_t count) {
    uint64_t replied = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < count; i++) {
        struct stream_entry entry;
        work_add(call->storages, COST_PENDING + cost_of_stream_seek(claim->stream, ids[i]));
        if (!stream_find(claim->stream, ids[i], &entry)) {
            if (stream_pending_remove(claim->group, ids[i]))
                stream_collect_id(call, &claim->dropped, ids[i]);
            continue;
        }
        const struct stream_pending *pending = stream_pending_find(claim->group, ids[i]);
        if (pending == NULL ? !claim->forces : !is_idle(call, claim, pending)) continue;
        take(call, claim, &entry);
        replied += 1;
    }
    reply_deferred_array(call->reply, mark, replied);
    keyspace_changed_within(call, call->args[1], "",
                            hash_chain(claim->group->pending.size, replied));
}

static void run_xclaim(struct command_call *call) {
    struct claim claim = {.delivered_ms = call->now_ms, .deliveries = -1};
    struct stream_id last = stream_id_min;
    stream_note_lookup(call, 1);
    claim.group = stream_open_group(call, &claim.stream);
    if (claim.group == NULL ||
        !parse_min_idle(call, "ERR Invalid min-idle-time argument for XCLAIM", &claim))
        return;
    struct stream_id *ids = memory_allocate((call->count - 5) * sizeof(*ids));
    uint32_t count = read_ids(call, ids);
    bool good = true;
    for (uint32_t at = 5 + count; at < call->count && good; at++)
        good = parse_claim_option(call, &at, &claim, &last);
    if (good) {
        if (stream_id_compare(last, claim.group->last) > 0) {
            stream_group_touch(claim.group);
            claim.group->last = last;
            stream_effect_position(call, call->args[1], claim.group);
        }
        /* A rewritten AOF declares a consumer only by its pending entries, which may be deleted.
         * Unlike a logged XCLAIM, such a command has no LASTID. */
        if (call->is_imported && stream_id_equal(last, stream_id_min))
            visit_consumer(call, &claim);
        else
            begin_claim(call, &claim);
        claim_ids(call, &claim, ids, count);
        emit_claim(call, &claim);
        stream_note_claimable(call, call->args[1]);
    }
    memory_release(ids);
}

struct xautoclaim {
    struct claim claim;
    struct stream_id next; /* where to go on */
    int64_t count;
    struct buffer deleted; /* IDs that were pending and are gone */
    uint64_t replied;
};

static bool parse_xautoclaim(struct command_call *call, struct xautoclaim *wanted) {
    const int64_t count_max = INT64_MAX / 16;
    if (!parse_min_idle(call, "ERR Invalid min-idle-time argument for XAUTOCLAIM",
                        &wanted->claim) ||
        !stream_parse_start(call, 5, &wanted->next))
        return false;
    for (uint32_t at = 6; at < call->count; at++) {
        if (command_option(call, at, "justid")) {
            wanted->claim.only_ids = true;
        } else if (at + 1 < call->count && command_option(call, at, "count")) {
            if (!command_at_least(call, ++at, 1, "ERR COUNT must be > 0", &wanted->count))
                return false;
            if (wanted->count > count_max) return refuse(call, "ERR COUNT must be > 0");
        } else {
            return refuse(call, REPLY_SYNTAX_ERROR);
        }
    }
    return true;
}

/* Looks at 10 times as many entries as it may answer with. */
static void claim_idle(struct command_call *call, struct xautoclaim *wanted) {
    enum { ATTEMPTS_PER_ENTRY = 10 };
    struct claim *claim = &wanted->claim;
    int64_t count = wanted->count, attempts = count * ATTEMPTS_PER_ENTRY;
    for (;; attempts--) {
        const struct stream_pending *pending =
            id_cursor_record(id_tree_seek(&claim->group->pending, wanted->next));
        wanted->next = pending == NULL ? stream_id_min : pending->id;
        if (pending == NULL || attempts == 0 || count == 0) return;
        struct stream_id id = pending->id;
        struct stream_entry entry;
        work_add(call->storages, COST_PENDING + cost_of_stream_seek(claim->stream, id));
        if (!stream_find(claim->stream, id, &entry)) {
            (void)stream_pending_remove(claim->group, id);
            buffer_append(&wanted->deleted, &id, sizeof(id));
            stream_collect_id(call, &claim->dropped, id);
            count -= 1;
        } else if (is_idle(call, claim, pending)) {
            if (!claim->only_ids && !stream_deliver_entry(call, &entry) && wanted->replied > 0)
                return;
            take(call, claim, &entry);
            wanted->replied += 1;
            count -= 1;
        }
        if (!stream_id_step(&wanted->next, false)) {
            wanted->next = stream_id_min;
            return;
        }
    }
}

static void run_xautoclaim(struct command_call *call) {
    struct xautoclaim wanted = {.claim = {.delivered_ms = call->now_ms, .deliveries = -1},
                                .count = 100};
    struct buffer head = {0};
    stream_note_lookup(call, 1);
    if (!parse_xautoclaim(call, &wanted)) return;
    wanted.claim.group = stream_open_group(call, &wanted.claim.stream);
    if (wanted.claim.group == NULL) return;
    begin_claim(call, &wanted.claim);

    /* The ID to go on with stands in front of the entries that lead to it. */
    struct reply *reply = call->reply, front = {.out = &head, .protocol = reply->protocol};
    size_t mark = reply_deferred_open(reply);
    claim_idle(call, &wanted);
    emit_claim(call, &wanted.claim);
    reply_array(&front, 3);
    stream_reply_id(&front, wanted.next);
    reply_array(&front, wanted.replied);
    reply_deferred_raw(reply, mark, buffer_bytes(&head));
    reply_array(reply, wanted.deleted.size / sizeof(struct stream_id));
    for (size_t at = 0; at < wanted.deleted.size; at += sizeof(struct stream_id)) {
        struct stream_id id;
        memcpy(&id, wanted.deleted.data + at, sizeof(id));
        stream_reply_id(reply, id);
    }
    keyspace_changed_within(call, call->args[1], "",
                            hash_chain(wanted.claim.group->pending.size, wanted.replied));
    buffer_clear(&head);
    buffer_clear(&wanted.deleted);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

static const struct command commands[] = {
    {.id = 910,
     .name = "xgroup",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .group = "stream",
     .since = "5.0.0",
     .complexity = "That of the subcommand",
     .summary = "Manage a stream's consumer groups and their consumers"},
    {.id = 911,
     .name = "xgroup|create",
     .run = run_create,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW INSERT",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(G) for the stream's G groups",
     .summary = "Add a group that reads a stream from after an ID",
     .arguments = "k:key#0 s:groupname o:id(s:id t:new_id=$) t:mkstream=MKSTREAM? "
                  "i:entries_read=ENTRIESREAD?"},
    {.id = 912,
     .name = "xgroup|setid",
     .run = run_setid,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log G) for the stream's G groups",
     .summary = "Choose after which ID a group continues to read",
     .arguments = "k:key#0 s:groupname o:id(s:id t:new_id=$) i:entries_read=ENTRIESREAD?"},
    {.id = 913,
     .name = "xgroup|destroy",
     .run = run_destroy,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(G) for the stream's G groups. Many pending entries are freed in steps",
     .summary = "Delete a group with its consumers and pending entries",
     .arguments = "k:key#0 s:groupname"},
    {.id = 914,
     .name = "xgroup|createconsumer",
     .run = run_createconsumer,
     .arity = 5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW INSERT",
     .categories = "stream",
     .group = "stream",
     .since = "6.2.0",
     .complexity = "O(C) for the group's C consumers",
     .summary = "Register a consumer's name before it first reads",
     .arguments = "k:key#0 s:groupname s:consumername"},
    {.id = 915,
     .name = "xgroup|delconsumer",
     .run = run_delconsumer,
     .arity = 5,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(C + M log P) for C consumers, and M of the group's P pending entries",
     .summary = "Drop a consumer, and count the pending entries that go with it",
     .arguments = "k:key#0 s:groupname s:consumername"},
    {.id = 916,
     .name = "xgroup|help",
     .scope = SCOPE_NODE,
     .run = run_xgroup_help,
     .arity = 2,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of XGROUP"},
    {.id = 917,
     .name = "xack",
     .run = run_xack,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log P) per ID, in a B+tree of P pending entries",
     .summary = "Confirm delivered entries, so that they are no longer pending in a group",
     .arguments = "k:key#0 s:group s:id*"},
    {.id = 918,
     .name = "xpending",
     .run = run_xpending,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log P + M) to visit M of P pending entries, or O(C) to sum up C consumers",
     .summary = "Summarize or list what a group has delivered and still awaits XACK for",
     .arguments = "k:key#0 s:group b:filters?(i:min-idle-time=IDLE@6.2.0? s:start s:end i:count "
                  "s:consumer?)"},
    {.id = 919,
     .name = "xclaim",
     .run = run_xclaim,
     .arity = -6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log P + log B) per ID, for P pending entries and a stream of B blocks",
     .summary = "Hand pending entries, chosen by ID, to a consumer if they are idle enough",
     .arguments = "k:key#0 s:group s:consumer s:min-idle-time s:id* i:ms=IDLE? "
                  "u:unix-time-milliseconds=TIME? i:count=RETRYCOUNT? t:force=FORCE? "
                  "t:justid=JUSTID? s:id=LASTID?"},
    {.id = 920,
     .name = "xautoclaim",
     .run = run_xautoclaim,
     .arity = -6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "6.2.0",
     .complexity = "That of XCLAIM for each visited entry, of at most 10 times COUNT",
     .summary = "Scan a group's pending entries, and hand the idle ones to a consumer",
     .arguments =
         "k:key#0 s:group s:consumer s:min-idle-time s:start i:count=COUNT? t:justid=JUSTID?"},
};

const struct command_family stream_group_family = {commands, COUNT_OF(commands)};
