/* stream_reads.c: XREAD and XREADGROUP.
 *
 * XREAD is a read, and waits on its client's node, with its "$" replaced by the ID that this was at
 * the time. (Up to level 4 nodes may put one that waits into the log.) XREADGROUP changes its
 * group, and waits as part of the state. A woken client that finds nothing stays blocked.
 * With CLAIM it also runs again when the next pending entry becomes idle enough. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_claims.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_effects.h"
#include "storages/stream/stream_view.h"

struct reading {
    bool by_group, has_group, no_ack;
    bool is_redis_8, groups_follow_redis_8, claims;
    struct claim_search search; /* with CLAIM: what was found for the current source */
    struct bytes group, consumer;
    int64_t block_ms, count; /* -1: it does not wait; 0: all */
    uint32_t first, streams; /* where the keys stand, and how many; as many IDs behind them */
    uint64_t room_bytes;     /* left for what it delivers (allowance.h) */
};

/* What is wanted of one stream. */
struct source {
    struct bytes key;
    struct stream *stream; /* NULL: absent */
    struct stream_group *group;
    struct stream_id after;
    bool is_news;   /* ">": what no consumer of the group got */
    bool is_last;   /* "+": the last entry */
    bool has_entry; /* the walk is on one */
    struct stream_walk walk;
};

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

/* --- arguments ----------------------------------------------------------------------------------
 */

static bool parse_block(struct command_call *call, uint32_t at, int64_t *block_ms) {
    if (!command_at_least(call, at, INT64_MIN, "ERR timeout is not an integer or out of range",
                          block_ms))
        return false;
    if (*block_ms < 0) return refuse(call, "ERR timeout is negative");
    int64_t end_ms;
    bool overflows = __builtin_add_overflow(*block_ms, stream_wall_ms(call, call->now_ms), &end_ms);
    return !overflows || call->serves != NULL || !storages_replies_as_redis_8(call->storages) ||
           refuse(call, "ERR timeout is out of range");
}

static bool parse_claim(struct command_call *call, uint32_t at, struct reading *reading) {
    if (!reading->by_group)
        return refuse(call, reading->is_redis_8 ? "ERR The CLAIM option is only supported by "
                                                  "XREADGROUP. You called XREAD instead."
                                                : REPLY_SYNTAX_ERROR);
    reading->claims = true;
    if (!command_at_least(call, at, INT64_MIN,
                          "ERR min-idle-time is not an integer or out of range",
                          &reading->search.min_idle_ms))
        return false;
    return reading->search.min_idle_ms >= 0 ||
           refuse(call, "ERR min-idle-time must be a positive integer");
}

static bool parse_streams(struct command_call *call, uint32_t at, struct reading *reading) {
    uint32_t behind = call->count - at - 1;
    reading->first = at + 1;
    reading->streams = behind / 2;
    if (behind % 2 == 0) return true;
    if (reading->is_redis_8)
        return refuse(call, reading->by_group ? "ERR Unbalanced 'xreadgroup' list of streams: for "
                                                "each stream key an ID or '>' must be specified."
                                              : "ERR Unbalanced 'xread' list of streams: for each "
                                                "stream key an ID, '+', or '$' must be specified.");
    return refuse(call,
                  "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must "
                  "be specified.");
}

/* Takes one option; *at is its last argument then. */
static bool parse_option(struct command_call *call, uint32_t *at, struct reading *reading) {
    uint32_t more = call->count - *at - 1;
    if (more >= 1 && command_option(call, *at, "block"))
        return parse_block(call, ++*at, &reading->block_ms);
    if (more >= 1 && command_option(call, *at, "count")) {
        if (!command_integer(call, ++*at, &reading->count)) return false;
        if (reading->count < 0) reading->count = 0;
        return true;
    }
    if (more >= 1 && command_option(call, *at, "claim") &&
        command_has_level(call, LEVEL_OF_REDIS_8))
        return parse_claim(call, ++*at, reading);
    if (more >= 2 && command_option(call, *at, "group")) {
        if (!reading->by_group)
            return refuse(call, "ERR The GROUP option is only supported by XREADGROUP. You called "
                                "XREAD instead.");
        reading->has_group = true;
        reading->group = call->args[*at + 1];
        reading->consumer = call->args[*at + 2];
        *at += 2;
        return true;
    }
    if (!command_option(call, *at, "noack")) return refuse(call, REPLY_SYNTAX_ERROR);
    reading->no_ack = true;
    return reading->by_group ||
           refuse(call, "ERR The NOACK option is only supported by XREADGROUP. "
                        "You called XREAD instead.");
}

static bool parse(struct command_call *call, struct reading *reading) {
    *reading = (struct reading){.by_group = (call->command->flags & COMMAND_WRITE) != 0,
                                .is_redis_8 = storages_replies_as_redis_8(call->storages),
                                .groups_follow_redis_8 = stream_groups_follow_redis_8(call),
                                .search = claim_search_begin(),
                                .block_ms = -1};
    for (uint32_t at = 1; at < call->count; at++) {
        if (at + 1 < call->count && command_option(call, at, "streams")) {
            if (!parse_streams(call, at, reading)) return false;
            return !reading->by_group || reading->has_group ||
                   refuse(call, "ERR Missing GROUP option for XREADGROUP");
        }
        if (!parse_option(call, &at, reading)) return false;
    }
    return refuse(call, REPLY_SYNTAX_ERROR);
}

/* --- finding out what there is ------------------------------------------------------------------
 */

static bool open_group(struct command_call *call, const struct reading *reading,
                       struct source *source) {
    if (source->stream != NULL)
        source->group = stream_group_find(source->stream->groups, reading->group);
    if (source->group != NULL) return true;
    if (call->serves != NULL && !reading->is_redis_8)
        return refuse(call, source->stream == NULL
                                ? "UNBLOCKED the stream key no longer exists"
                                : "NOGROUP the consumer group this client was blocked on no longer "
                                  "exists");
    reply_error_format(
        call->reply,
        "NOGROUP No such key '%.*s' or consumer group '%.*s' in XREADGROUP with GROUP "
        "option",
        (int)source->key.size, source->key.data, (int)reading->group.size, reading->group.data);
    return false;
}

static bool refuse_in_group(struct command_call *call, char id) {
    reply_error_format(call->reply,
                       "ERR The %c ID is meaningless in the context of XREADGROUP: you want "
                       "to read the history of this consumer by specifying a proper ID, or "
                       "use the > ID to get new messages. The %c ID would just return an "
                       "empty result set.",
                       id, id);
    return false;
}

static bool parse_after(struct command_call *call, uint32_t at, const struct reading *reading,
                        struct source *source) {
    static const struct stream_id_form plain = {0};
    if (bytes_equal(call->args[at], BYTES("+"))) {
        if (reading->by_group && reading->is_redis_8) return refuse_in_group(call, '+');
        source->is_last = !reading->by_group && command_has_level(call, LEVEL_OF_REDIS_8);
        if (source->is_last) return true;
    }
    if (bytes_equal(call->args[at], BYTES("$"))) {
        if (reading->by_group) return refuse_in_group(call, '$');
        if (source->stream != NULL) source->after = source->stream->last;
        return true;
    }
    if (!bytes_equal(call->args[at], BYTES(">"))) {
        if (!stream_parse_id(call, at, plain, &source->after)) return false;
        /* For Redis the highest ID is the same as ">". */
        source->is_news = reading->by_group && stream_id_equal(source->after, stream_id_max);
        return true;
    }
    source->is_news = true;
    return reading->by_group ||
           refuse(call, "ERR The > ID can be specified only when calling "
                        "XREADGROUP using the GROUP <group> <consumer> option.");
}

/* False after an error reply. */
static bool open_source(struct command_call *call, const struct reading *reading, uint32_t index,
                        struct source *source) {
    bool wrong_type = false;
    uint32_t at = reading->first + index;
    *source = (struct source){.key = call->args[at]};
    if (reading->by_group) stream_note_lookup(call, at);
    source->stream = stream_open(call, at, &wrong_type);
    if (wrong_type) return false;
    if (reading->by_group && !open_group(call, reading, source)) return false;
    return parse_after(call, at + reading->streams, reading, source) &&
           (!reading->claims || !source->is_news || stream_admit_claims(call, source->group));
}

/* Puts the walk on the first entry to reply with; false if there is none. */
static bool find_entry(struct command_call *call, struct source *source) {
    const struct stream *stream = source->stream;
    struct stream_id after = source->is_news ? source->group->last : source->after;
    if (stream->length == 0 || stream_id_compare(after, stream->last) >= 0) return false;
    (void)stream_id_step(&after, false);
    if (source->is_last) {
        work_add(call->storages, 2 * cost_of_stream_seek(stream, stream_id_max));
        after = stream_block_top(
            ((struct block_record *)id_cursor_record(id_tree_last(&stream->blocks)))->block);
    }
    work_add(call->storages, cost_of_stream_seek(stream, after));
    source->walk = stream_walk(stream, after, stream_id_max, false);
    return stream_walk_next(&source->walk);
}

/* Whether there is something to reply for this stream: a consumer's own history always is. Anything
 * else begins with what is claimed, or with the walk's entry. */
static bool has_something(struct command_call *call, struct reading *reading,
                          struct source *source) {
    if (source->stream == NULL) return false;
    if (reading->by_group && !source->is_news) return true;
    if (reading->claims) {
        reading->search.count_max = reading->count == 0 ? UINT64_MAX : (uint64_t)reading->count;
        stream_find_claims(call, source->stream, source->group, &reading->search);
    }
    source->has_entry = find_entry(call, source);
    return source->has_entry || reading->search.found.size > 0;
}

/* --- replying -----------------------------------------------------------------------------------
 */

static uint64_t reply_after(struct command_call *call, const struct reading *reading,
                            struct source *source) {
    uint64_t replied = 0;
    do {
        stream_reply_entry(call->reply, &source->walk.entry);
        replied += 1;
    } while (replied != (uint64_t)reading->count && !reply_is_discarded(call->reply) &&
             work_try(call, COST_STREAM_ENTRY) && stream_walk_next(&source->walk));
    return replied;
}

/* The group's last ID moves to this entry, and with it the number of entries that it has read.
 * `follows`: it has just read the entry before. */
static void advance(const struct command_call *call, const struct reading *reading,
                    const struct source *source, bool follows) {
    const struct stream *stream = source->stream;
    struct stream_group *group = source->group;
    struct stream_id id = source->walk.entry.id;
    bool counts_on;
    stream_group_touch(group);
    if (reading->groups_follow_redis_8)
        counts_on = stream_group_count_is_exact(stream, group) &&
                    (follows || stream_id_compare(group->last, stream_first_id(stream)) >= 0);
    else
        counts_on = group->entries_read != STREAM_READ_UNKNOWN && !stream_has_hole_from(stream, id);
    if (counts_on)
        group->entries_read = (int64_t)((uint64_t)group->entries_read + 1); /* round, as in Redis */
    else if (stream->entries_added > 0)
        group->entries_read = stream_estimate_read(call, stream, id);
    group->last = id;
}

/* False if there is no room for another entry after this one. Replies to blocked clients count too:
 * all of them are held, and then copied, when the command that woke the clients ends. */
static bool take_room(struct command_call *call, struct reading *reading,
                      const struct stream_entry *entry) {
    const uint64_t framing_bytes = 32;
    uint64_t bytes = reading->no_ack ? 0 : STREAM_PENDING_BYTES;
    if (call->serves != NULL) {
        uint64_t reply_bytes = 2 * (framing_bytes + entry->end - entry->at);
        allowance_charge(call, reply_bytes);
        bytes += reply_bytes;
    }
    bool has_room = bytes == 0 || bytes < reading->room_bytes;
    reading->room_bytes = has_room ? reading->room_bytes - bytes : 0;
    return has_room;
}

/* With CLAIM, an entry comes with its idle time and its earlier deliveries. */
static void reply_claimed_entry(struct command_call *call, const struct stream_entry *entry,
                                const struct stream_pending *pending) {
    reply_array(call->reply, 4);
    stream_reply_entry_parts(call->reply, entry);
    reply_integer(call->reply, pending == NULL ? 0 : stream_claim_idle_ms(call, pending));
    reply_integer(call->reply, pending == NULL ? 0 : pending->deliveries);
}

/* `is_first`: the entries were new. Otherwise their delivery counts went up by one. */
static void emit_deliveries(struct command_call *call, const struct source *source,
                            const struct stream_consumer *consumer, bool is_first,
                            struct buffer *ids) {
    struct claim_effect effect = {.key = source->key,
                                  .group = source->group,
                                  .consumer = consumer,
                                  .delivered_ms = call->now_ms,
                                  .deliveries = is_first ? 1 : -1,
                                  .forces = is_first,
                                  .only_ids = is_first};
    stream_effect_claim(call, &effect, ids);
}

/* The entries that CLAIM found. They stay pending, also with NOACK. */
static uint64_t reply_claims(struct command_call *call, struct reading *reading,
                             struct source *source, struct stream_consumer *consumer) {
    const struct stream_entry *entries = (const void *)reading->search.found.data;
    uint64_t count = reading->search.found.size / sizeof(*entries), replied = 0;
    struct buffer ids = {0};
    for (bool has_room = true; has_room && replied < count; replied++) {
        const struct stream_entry *entry = &entries[replied];
        if (!stream_deliver_entry(call, entry) && replied > 0) break;
        has_room = call->serves == NULL || take_room(call, reading, entry);
        work_add(call->storages, 4ULL * COST_PENDING);
        reply_claimed_entry(call, entry, stream_pending_find(source->group, entry->id));
        stream_count_delivery(
            call, stream_pending_give(source->group, consumer, entry->id, call->now_ms));
        consumer->active_ms = call->now_ms;
        stream_collect_id(call, &ids, entry->id);
    }
    emit_deliveries(call, source, consumer, false, &ids);
    return replied;
}

/* What no consumer had: it is pending from now on, unless nobody wants to acknowledge it.
 * When memory runs out it returns fewer entries, but at least one. */
static uint64_t reply_news(struct command_call *call, struct reading *reading,
                           struct source *source, struct stream_consumer *consumer) {
    uint64_t claimed = reply_claims(call, reading, source, consumer), replied = claimed;
    bool has_room;
    struct buffer ids = {0};
    if (!source->has_entry || (replied > 0 && replied == (uint64_t)reading->count)) return replied;
    if (replied > 0 && !stream_deliver_entry(call, &source->walk.entry)) return replied;
    do {
        has_room = take_room(call, reading, &source->walk.entry);
        struct stream_id id = source->walk.entry.id;
        if (reading->claims)
            reply_claimed_entry(call, &source->walk.entry, NULL);
        else
            stream_reply_entry(call->reply, &source->walk.entry);
        advance(call, reading, source, replied > claimed);
        if (!reading->no_ack) {
            work_add(call->storages, 2 * COST_PENDING);
            stream_pending_give(source->group, consumer, id, call->now_ms)->deliveries = 1;
            consumer->active_ms = call->now_ms;
            stream_collect_id(call, &ids, id);
        }
        replied += 1;
    } while (replied != (uint64_t)reading->count && has_room && stream_walk_next(&source->walk) &&
             stream_deliver_entry(call, &source->walk.entry));
    emit_deliveries(call, source, consumer, true, &ids);
    stream_effect_position(call, source->key, source->group);
    stream_note_claimable(call, source->key);
    return replied;
}

/* What the consumer has pending, once more. Entries that are gone are named without their values.
 */
static uint64_t reply_history(struct command_call *call, const struct reading *reading,
                              const struct source *source, struct stream_consumer *consumer) {
    uint64_t replied = 0;
    struct stream_id after = source->after;
    struct buffer ids = {0};
    if (!stream_id_step(&after, false)) return 0;
    for (struct id_cursor at = id_tree_seek(&consumer->pending, after);
         id_cursor_record(at) != NULL &&
         (reading->count == 0 || replied < (uint64_t)reading->count);
         id_cursor_next(&at), replied++) {
        struct stream_id id = *(const struct stream_id *)id_cursor_record(at);
        struct stream_entry entry;
        work_add(call->storages, COST_PENDING + cost_of_stream_seek(source->stream, id));
        if (!stream_find(source->stream, id, &entry)) {
            reply_array(call->reply, 2);
            stream_reply_id(call->reply, id);
            reply_null_array(call->reply);
            continue;
        }
        if (!stream_deliver_entry(call, &entry) && replied > 0) break;
        stream_reply_entry(call->reply, &entry);
        /* It has this consumer already, so the tree that is being walked does not change. */
        stream_count_delivery(call, stream_pending_give(source->group, consumer, id, call->now_ms));
        stream_collect_id(call, &ids, id);
    }
    emit_deliveries(call, source, consumer, false, &ids);
    return replied;
}

static void reply_source(struct command_call *call, struct reading *reading,
                         struct source *source) {
    if (call->reply->protocol == 2) reply_array(call->reply, 2);
    reply_bulk(call->reply, source->key);
    size_t mark = reply_deferred_open(call->reply);
    uint64_t replied;
    if (reading->by_group) {
        struct stream_consumer *consumer =
            stream_consumer_visit(call, source->key, source->group, reading->consumer);
        replied = source->is_news ? reply_news(call, reading, source, consumer)
                                  : reply_history(call, reading, source, consumer);
        keyspace_changed_within(call, source->key, "", hash_chain(replied, source->group->last.ms));
    } else {
        replied = reply_after(call, reading, source);
    }
    reply_deferred_array(call->reply, mark, replied);
}

/* A stream that is named many times has its history read as often. XREADGROUP cannot stop halfway,
 * so it is refused beforehand if reading all of them would exceed the budget. */
static bool can_afford_histories(struct command_call *call, const struct reading *reading,
                                 const struct source *sources) {
    uint64_t entries = 0;
    for (uint32_t i = 0; reading->by_group && i < reading->streams; i++) {
        /* A blocked client opens only the stream that it is served from. */
        if (sources[i].is_news || sources[i].group == NULL) continue;
        const struct stream_consumer *consumer =
            stream_consumer_find(sources[i].group, reading->consumer);
        uint64_t pending = consumer == NULL ? 0 : consumer->pending.size;
        entries += reading->count > 0 && pending > (uint64_t)reading->count
                       ? (uint64_t)reading->count
                       : pending;
    }
    return work_allows(call, entries * 4 * COST_PENDING);
}

/* In Redis 8 a read that finds nothing creates its consumer too, and counts for its seen time. */
static void note_attempt(struct command_call *call, const struct reading *reading,
                         const struct source *source) {
    if (!reading->groups_follow_redis_8 || !reading->by_group || call->serves != NULL) return;
    (void)stream_consumer_visit(call, source->key, source->group, reading->consumer);
    keyspace_changed_within(call, source->key, EVENT_NONE, source->group->consumer_count);
}

/* Returns how many had something; without a reply if none did. */
static uint32_t reply_sources(struct command_call *call, struct reading *reading,
                              struct source *sources) {
    if (!can_afford_histories(call, reading, sources)) return reading->streams;
    uint32_t replied = 0;
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < reading->streams; i++) {
        if (!has_something(call, reading, &sources[i])) {
            note_attempt(call, reading, &sources[i]);
            continue;
        }
        /* With NOACK, the group would never offer a new entry again. */
        bool begins_with_news =
            reading->by_group && sources[i].is_news && reading->search.found.size == 0;
        if (begins_with_news && !stream_deliver_entry(call, &sources[i].walk.entry)) {
            if (replied > 0) break;
            delivery_refuse(storages_meter(call->storages), call->reply);
            return 1;
        }
        reply_source(call, reading, &sources[i]);
        replied += 1;
    }
    if (replied == 0) return 0;
    if (call->reply->protocol == 2)
        reply_deferred_array(call->reply, mark, replied);
    else
        reply_deferred_map(call->reply, mark, replied);
    return replied;
}

/* --- waiting ------------------------------------------------------------------------------------
 */

/* Waits with the IDs that "$" stands for now. */
static void wait(struct command_call *call, const struct reading *reading,
                 const struct source *sources) {
    struct command_call waiting = *call;
    struct bytes *args = memory_allocate(call->count * sizeof(*args));
    char *texts = memory_allocate((size_t)reading->streams * STREAM_ID_TEXT_MAX);
    memcpy(args, call->args, call->count * sizeof(*args));
    for (uint32_t i = 0; i < reading->streams; i++) {
        struct bytes *id = &args[reading->first + reading->streams + i];
        char *text = texts + (size_t)i * STREAM_ID_TEXT_MAX;
        if (bytes_equal(*id, BYTES("$"))) *id = stream_print_id(text, sources[i].after);
    }
    waiting.args = args;
    if (reading->claims)
        waiters_park_retrying(&waiting, reading->first, reading->streams, reading->block_ms);
    else
        waiters_park(&waiting, reading->first, reading->streams, reading->block_ms);
    call->is_parked = waiting.is_parked;
    memory_release(texts);
    memory_release(args);
}

static void answer_without_news(struct command_call *call, const struct reading *reading,
                                const struct source *sources) {
    if (call->serves != NULL)
        call->is_parked = true; /* others were faster */
    else if (reading->block_ms >= 0 && !call->in_group)
        wait(call, reading, sources);
    else
        reply_null_array(call->reply);
    if (call->is_parked && reading->claims) waiters_retry_at(call, reading->search.next_ms);
}

static void run_xread(struct command_call *call) {
    struct reading reading;
    if (!parse(call, &reading)) return;
    /* The consumer is created in every stream; the arguments account for its name once. */
    uint64_t names = reading.consumer.size * (reading.streams - 1);
    if (names > ALLOWANCE_MINIMUM_BYTES && !allowance_require(call, names)) return;
    /* Up to four effects for each stream repeat the names. */
    if (reading.by_group && !effects_are_affordable(call, 4 * (uint64_t)reading.streams,
                                                    reading.group.size + reading.consumer.size))
        return;
    reading.room_bytes = allowance_room(call);
    struct source *sources = memory_allocate(reading.streams * sizeof(*sources));
    bool good = true;
    for (uint32_t i = 0; i < reading.streams && good; i++) {
        sources[i] = (struct source){0};
        /* Redis 8 runs the whole command again, and CLAIM has one retry time for all keys. */
        if (reading.is_redis_8 || reading.claims ||
            waiters_may_take(call, call->args[reading.first + i]))
            good = open_source(call, &reading, i, &sources[i]);
    }
    if (good && reply_sources(call, &reading, sources) == 0)
        answer_without_news(call, &reading, sources);
    claim_search_clear(&reading.search);
    memory_release(sources);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

static bool never_writes(const struct storages *storages, const struct bytes *args,
                         uint32_t count) {
    (void)storages, (void)args, (void)count;
    return false;
}

static const struct command commands[] = {
    {.id = 907,
     .name = "xread",
     .run = run_xread,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .writes_with = "",
     .may_write = never_writes,
     .waits_with = "BLOCK",
     .blocks_on = ITEM_STREAM,
     .flags = COMMAND_READONLY | COMMAND_BLOCKING | COMMAND_MOVABLEKEYS | COMMAND_NEVER_GROWS,
     .keys = {.list_behind = "STREAMS", .list_from = 1},
     .key_flags = "STREAMS@1 RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log B + M) per stream of B blocks, for M returned entries",
     .summary = "Read what follows an ID in each of several streams, or wait for it",
     .arguments = "i:count=COUNT? i:milliseconds=BLOCK? b:streams=STREAMS(k:key#0* s:id*)"},
    {.id = 908,
     .name = "xreadgroup",
     .run = run_xread,
     .growth = GROWTH_DELIVERS,
     .arity = -7,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .waits_with = "BLOCK",
     .blocks_on = ITEM_STREAM,
     .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLEKEYS | COMMAND_NEEDS_KEY,
     .keys = {.list_behind = "STREAMS", .list_from = 4},
     .key_flags = "STREAMS@4 RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "That of XREAD, plus O(log P) per entry for P pending entries",
     .summary = "Deliver a group's next entries to a consumer, or reread its pending ones",
     .arguments = "b:group_consumer=GROUP(s:group s:consumer) i:count=COUNT? i:milliseconds=BLOCK? "
                  "i:min-idle-time=CLAIM@8.4.0? t:noack=NOACK? b:streams=STREAMS(k:key#0* s:id*)"},
};

const struct command_family stream_read_family = {commands, COUNT_OF(commands)};
