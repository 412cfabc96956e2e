/* queue_pops.c: the commands that take items from queues, and those that wait for them. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/trials/no_ops.h"
#include "storages/queue/queue_commands.h"

static const char *pop_event(enum queue_end end) {
    return end == QUEUE_HEAD ? "lpop" : "rpop";
}

/* --- popping ------------------------------------------------------------------------------- */

/* A push at the same end. */
static void undo_begin(struct command_call *call, const struct opened_queue *opened,
                       enum queue_end end) {
    undo_add(call, end == QUEUE_HEAD ? BYTES("lpush") : BYTES("rpush"));
    undo_add(call, opened->key);
}

/* Of the `count` items at this end: the innermost is pushed first. */
static void undo_pops(struct command_call *call, const struct opened_queue *opened,
                      enum queue_end end, uint64_t count) {
    if (LIKELY(call->undo == NULL)) return;
    uint64_t size = queue_size(opened->queue);
    struct queue_cursor cursor =
        queue_seek(opened->queue, end == QUEUE_HEAD ? count - 1 : size - count);
    undo_begin(call, opened, end);
    for (; count > 0; count--) {
        char scratch[QUEUE_SCRATCH_SIZE];
        undo_add(call, queue_cursor_item(&cursor, scratch));
        queue_cursor_step(&cursor, end);
    }
}

/* Of the `count` items at this end. Requires 0 < count <= size. */
static uint64_t bytes_at_end(const struct queue *queue, enum queue_end end, uint64_t count) {
    struct queue_cursor cursor = queue_seek(queue, end == QUEUE_HEAD ? 0 : queue_size(queue) - 1);
    uint64_t bytes = queue_cursor_size(&cursor);
    while (--count > 0) {
        queue_cursor_step(&cursor, end == QUEUE_HEAD ? QUEUE_TAIL : QUEUE_HEAD);
        bytes += queue_cursor_size(&cursor);
    }
    return bytes;
}

/* False after an -OOM reply. Requires count > 0. */
static bool may_pop(struct command_call *call, const struct queue *queue, enum queue_end end,
                    uint64_t count) {
    enum { FRAMING_BYTES = 6 };
    uint64_t size = queue_size(queue), copies = count > 1 && size > 1 ? 2 : 1;
    if (count > size) count = size;
    if (LIKELY(delivery_is_limited(call)))
        return delivery_require(call, bytes_at_end(queue, end, count), count);
    uint64_t most = copies * (queue_bytes(queue) + FRAMING_BYTES * size);
    if (most <= ALLOWANCE_MINIMUM_BYTES || most <= allowance_pop_room(call)) return true;
    return allowance_permits_pop(
        call, copies * (bytes_at_end(queue, end, count) + FRAMING_BYTES * count));
}

static void pop_one(struct command_call *call, const struct opened_queue *opened,
                    enum queue_end end) {
    struct bytes item;
    char scratch[QUEUE_SCRATCH_SIZE];
    bool found = queue_peek(opened->queue, end, &item, scratch);
    CHECK(found);
    reply_bulk(call->reply, item);
    undo_begin(call, opened, end);
    undo_add(call, item);
    uint64_t hash = hash_bytes(item, 0);
    changes_note_element(call, opened->key, (struct feed_element){.old = feed_value(item)});
    queue_drop(opened->queue, end, 1);
    EFFECT(call, bytes_of_text(pop_event(end)), opened->key);
    keyspace_changed(call, opened->key, pop_event(end),
                     hash_chain(queue_size(opened->queue), hash));
    queue_delete_if_empty(call, opened);
}

/* Replies with an array of up to `count` items and takes them away. Requires count > 0. */
static void pop_many(struct command_call *call, const struct opened_queue *opened,
                     enum queue_end end, int64_t count) {
    uint64_t size = queue_size(opened->queue);
    uint64_t popped = (uint64_t)count < size ? (uint64_t)count : size;
    reply_array(call->reply, popped);
    undo_pops(call, opened, end, popped);
    struct queue_cursor cursor = queue_seek(opened->queue, end == QUEUE_HEAD ? 0 : size - 1);
    enum queue_end inwards = end == QUEUE_HEAD ? QUEUE_TAIL : QUEUE_HEAD;
    uint64_t hash = 0;
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, opened->key);
    for (uint64_t i = 0; i < popped; i++) {
        char scratch[QUEUE_SCRATCH_SIZE];
        struct bytes item = queue_cursor_item(&cursor, scratch);
        reply_bulk(call->reply, item);
        if (feeds != NULL) feeds_add_element(feeds, (struct feed_element){.old = feed_value(item)});
        if (i + 1 == popped) hash = hash_bytes(item, 0);
        queue_cursor_step(&cursor, inwards);
    }
    queue_drop(opened->queue, end, popped);
    EFFECT(call, bytes_of_text(pop_event(end)), opened->key, EFFECT_INTEGER((int64_t)popped));
    keyspace_changed(call, opened->key, pop_event(end),
                     hash_chain(queue_size(opened->queue), hash));
    queue_delete_if_empty(call, opened);
}

static void pop(struct command_call *call, enum queue_end end) {
    if (call->count > 3) {
        reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    bool has_count = call->count == 3;
    int64_t count = 1;
    if (has_count &&
        !command_at_least(call, 2, 0, "ERR value is out of range, must be positive", &count))
        return;

    struct opened_queue opened;
    if (!queue_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL) {
        if (has_count)
            reply_null_array(call->reply);
        else
            reply_null(call->reply);
    } else if (count == 0) {
        reply_array(call->reply, 0);
    } else if (may_pop(call, opened.queue, end, (uint64_t)count)) {
        if (has_count)
            pop_many(call, &opened, end, count);
        else
            pop_one(call, &opened, end);
    }
}

static void run_lpop(struct command_call *call) {
    pop(call, QUEUE_HEAD);
}

static void run_rpop(struct command_call *call) {
    pop(call, QUEUE_TAIL);
}

/* The keys that LMPOP or BLMPOP may take from, and how much. */
struct pop_wish {
    uint32_t first, keys;
    enum queue_end end;
    int64_t count; /* -1: one, that stands in no array */
};

/* numkeys stands at args[at]. */
static bool parse_wish(struct command_call *call, uint32_t at, struct pop_wish *wish) {
    int64_t keys;
    *wish = (struct pop_wish){.first = at + 1, .count = 1};
    if (!command_at_least(call, at, 1, "ERR numkeys should be greater than 0", &keys)) return false;
    if (keys > (int64_t)call->count - at - 2) { /* no room for LEFT or RIGHT */
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    wish->keys = (uint32_t)keys;
    at = wish->first + wish->keys;
    if (!queue_parse_end(call, at, &wish->end)) return false;
    at += 1;
    if (at == call->count) return true;
    bool has_count = at + 1 < call->count && command_option(call, at, "count");
    if (has_count &&
        !command_at_least(call, at + 1, 1, "ERR count should be greater than 0", &wish->count))
        return false;
    if (has_count && call->count == at + 2) return true;
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

/* Pops from the first of the keys that is not absent. False: all are, and nothing was answered. */
static bool pop_first(struct command_call *call, const struct pop_wish *wish) {
    for (uint32_t i = wish->first; i < wish->first + wish->keys; i++) {
        struct opened_queue opened;
        if (!waiters_may_take(call, call->args[i])) continue;
        if (!queue_open(call, call->args[i], &opened)) return true;
        if (opened.item == NULL) continue;
        if (!may_pop(call, opened.queue, wish->end, wish->count < 0 ? 1 : (uint64_t)wish->count))
            return true;
        reply_array(call->reply, 2);
        reply_bulk(call->reply, call->args[i]);
        if (wish->count < 0)
            pop_one(call, &opened, wish->end);
        else
            pop_many(call, &opened, wish->end, wish->count);
        return true;
    }
    return false;
}

static void run_lmpop(struct command_call *call) {
    struct pop_wish wish;
    if (parse_wish(call, 1, &wish) && !pop_first(call, &wish)) reply_null_array(call->reply);
}

/* --- moving -------------------------------------------------------------------------------- */

/* Also reports the element for the pop's event, which comes next. */
static void push_moved(struct command_call *call, struct opened_queue *target, enum queue_end to,
                       struct bytes item) {
    if (target->item == NULL) queue_create_at(call, target);
    queue_push(target->queue, to, item, queue_limit_for(call));
    changes_note_element(call, target->key, (struct feed_element){.new = feed_value(item)});
    queue_note_change(call, target, queue_push_event(to), item);
    changes_note_element(call, call->args[1], (struct feed_element){.old = feed_value(item)});
}

static void move(struct command_call *call, enum queue_end from, enum queue_end to) {
    struct opened_queue source, target;
    if (!queue_open(call, call->args[1], &source)) return;
    if (source.item == NULL) {
        reply_null(call->reply);
        return;
    }
    if (!queue_open(call, call->args[2], &target)) return;

    struct bytes item;
    char scratch[QUEUE_SCRATCH_SIZE];
    bool found = queue_peek(source.queue, from, &item, scratch);
    CHECK(found);
    /* The copy and the reply take the same memory, one after the other. */
    if (delivery_is_limited(call) ? !delivery_require(call, memory_round_up(item.size + 64), 1)
                                  : !allowance_require_temporary(call, item.size))
        return;
    growth_watch_expect(&storages_meter(call->storages)->watch, item.size);
    uint64_t hash = hash_bytes(item, 0);
    if (source.queue == target.queue) {
        /* The queue moves its items when it is pushed to: the one on its way needs a copy. */
        struct buffer copy = {0};
        buffer_append_bytes(&copy, item);
        queue_drop(source.queue, from, 1);
        /* An open snapshot may have kept the original. */
        growth_watch_expect(&storages_meter(call->storages)->watch, copy.size);
        push_moved(call, &target, to, buffer_bytes(&copy));
        buffer_clear(&copy);
    } else {
        push_moved(call, &target, to, item);
        queue_drop(source.queue, from, 1);
    }
    if (queue_peek(target.queue, to, &item, scratch)) reply_bulk(call->reply, item);
    keyspace_changed(call, source.key, pop_event(from), hash_chain(queue_size(source.queue), hash));
    queue_delete_if_empty(call, &source);
    if (call->count > 4) /* LMOVE and BLMOVE */
        EFFECT(call, BYTES("lmove"), source.key, target.key, call->args[3], call->args[4]);
    else
        EFFECT(call, BYTES("rpoplpush"), source.key, target.key);
}

static void run_lmove(struct command_call *call) {
    enum queue_end from, to;
    if (!queue_parse_end(call, 3, &from) || !queue_parse_end(call, 4, &to)) return;
    move(call, from, to);
}

static void run_rpoplpush(struct command_call *call) {
    move(call, QUEUE_TAIL, QUEUE_HEAD);
}

/* --- waiting ------------------------------------------------------------------------------- */

static void pop_or_wait(struct command_call *call, const struct pop_wish *wish,
                        uint32_t timeout_at) {
    int64_t timeout_ms;
    if (!waiters_parse_timeout(call, timeout_at, &timeout_ms) || pop_first(call, wish)) return;
    if (call->in_group)
        reply_null_array(call->reply);
    else
        waiters_park(call, wish->first, wish->keys, timeout_ms);
}

static void run_blpop(struct command_call *call) {
    struct pop_wish wish = {.first = 1, .keys = call->count - 2, .end = QUEUE_HEAD, .count = -1};
    pop_or_wait(call, &wish, call->count - 1);
}

static void run_brpop(struct command_call *call) {
    struct pop_wish wish = {.first = 1, .keys = call->count - 2, .end = QUEUE_TAIL, .count = -1};
    pop_or_wait(call, &wish, call->count - 1);
}

static void run_blmpop(struct command_call *call) {
    struct pop_wish wish;
    if (parse_wish(call, 2, &wish)) pop_or_wait(call, &wish, 1);
}

static void move_or_wait(struct command_call *call, enum queue_end from, enum queue_end to,
                         uint32_t timeout_at) {
    int64_t timeout_ms;
    struct opened_queue source;
    if (!waiters_parse_timeout(call, timeout_at, &timeout_ms)) return;
    if (!queue_open(call, call->args[1], &source)) return;
    if (source.item != NULL || call->in_group)
        move(call, from, to);
    else
        waiters_park(call, 1, 1, timeout_ms);
}

static void run_blmove(struct command_call *call) {
    enum queue_end from, to;
    if (queue_parse_end(call, 3, &from) && queue_parse_end(call, 4, &to))
        move_or_wait(call, from, to, 5);
}

static void run_brpoplpush(struct command_call *call) {
    move_or_wait(call, QUEUE_TAIL, QUEUE_HEAD, 3);
}

/* --- rows ---------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 304,
     .name = "lpop",
     .run = run_lpop,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(1) per element",
     .summary = "Take elements from the head of a list",
     .arguments = "k:key#0 i:count@6.2.0?"},
    {.id = 305,
     .name = "rpop",
     .run = run_rpop,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "1.0.0",
     .complexity = "O(1) per element",
     .summary = "Take elements from the tail of a list",
     .arguments = "k:key#0 i:count@6.2.0?"},
    {.id = 314,
     .name = "lmove",
     .run = run_lmove,
     .growth = GROWTH_MOVES,
     .arity = 5,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_source,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE; RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Move one element from an end of a list to an end of another, or the same",
     .arguments = "k:source#0 k:destination#1 o:wherefrom(t:left=LEFT t:right=RIGHT) "
                  "o:whereto(t:left=LEFT t:right=RIGHT)"},
    {.id = 315,
     .name = "rpoplpush",
     .run = run_rpoplpush,
     .growth = GROWTH_MOVES,
     .arity = 3,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_source,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = 2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE; RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Move the tail element of a list to the head of another, or the same",
     .deprecated_since = "6.2.0",
     .replaced_by = "`LMOVE source destination RIGHT LEFT`",
     .arguments = "k:source#0 k:destination#1"},
    {.id = 316,
     .name = "lmpop",
     .run = run_lmpop,
     .arity = -4,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_MOVABLEKEYS | COMMAND_NEVER_GROWS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "7.0.0",
     .complexity = "O(1) per key and per element",
     .summary = "Take elements from one end of the first list that has any",
     .arguments = "i:numkeys k:key#0* o:where(t:left=LEFT t:right=RIGHT) i:count=COUNT?"},
    {.id = 317,
     .name = "blpop",
     .run = run_blpop,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_QUEUE,
     .flags = COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_BLOCKING | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "2.0.0",
     .complexity = "O(1) per key",
     .summary = "Take the head of the first list that has one, and wait if all are empty",
     .arguments = "k:key#0* d:timeout"},
    {.id = 318,
     .name = "brpop",
     .run = run_brpop,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_QUEUE,
     .flags = COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_BLOCKING | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "2.0.0",
     .complexity = "O(1) per key",
     .summary = "Take the tail of the first list that has one, and wait if all are empty",
     .arguments = "k:key#0* d:timeout"},
    {.id = 319,
     .name = "blmove",
     .run = run_blmove,
     .growth = GROWTH_MOVES,
     .arity = 6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_QUEUE,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_NOSCRIPT | COMMAND_BLOCKING,
     .keys = {.first = 1, .last = 2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE; RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "Like LMOVE, but waits while the source is empty",
     .arguments = "k:source#0 k:destination#1 o:wherefrom(t:left=LEFT t:right=RIGHT) "
                  "o:whereto(t:left=LEFT t:right=RIGHT) d:timeout"},
    {.id = 320,
     .name = "brpoplpush",
     .run = run_brpoplpush,
     .growth = GROWTH_MOVES,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_QUEUE,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_NOSCRIPT | COMMAND_BLOCKING,
     .keys = {.first = 1, .last = 2, .step = 1},
     .prefetches_value = true,
     .key_flags = "RW ACCESS DELETE; RW INSERT",
     .categories = "list",
     .group = "list",
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Like RPOPLPUSH, but waits while the source is empty",
     .deprecated_since = "6.2.0",
     .replaced_by = "`BLMOVE source destination RIGHT LEFT timeout`",
     .arguments = "k:source#0 k:destination#1 d:timeout"},
    {.id = 321,
     .name = "blmpop",
     .run = run_blmpop,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_QUEUE,
     .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLEKEYS | COMMAND_NEVER_GROWS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 2},
     .key_flags = "RW ACCESS DELETE",
     .categories = "list",
     .group = "list",
     .since = "7.0.0",
     .complexity = "O(1) per key and per element",
     .summary = "Like LMPOP, but waits while all lists are empty",
     .arguments = "d:timeout i:numkeys k:key#0* o:where(t:left=LEFT t:right=RIGHT) i:count=COUNT?"},
};

const struct command_family queue_pop_family = {commands, COUNT_OF(commands)};
