/* sorted_set_pops.c: the commands that take the lowest or highest members of sorted sets, and those
 * that wait for them. */
#include "base/hash.h"
#include "base/number.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/trials/no_ops.h"
#include "storages/sorted_set/sorted_set_commands.h"

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static void undo_add_member(struct command_call *call, const struct sorted_set_entry *entry) {
    char text[NUMBER_DOUBLE_TEXT_MAX];
    if (LIKELY(call->undo == NULL)) return;
    undo_add(call, bytes_of(text, number_print_double(text, entry->score)));
    undo_add(call, entry->member);
}

/* Writes `count` members from one end, without a header, and takes them away: `nested` each as a
 * pair, in both protocols. Requires 0 < count <= size. */
static void take_members(struct command_call *call, const struct opened_sorted_set *opened,
                         bool from_max, uint32_t count, bool nested) {
    uint32_t size = sorted_set_size(opened->set);
    struct sorted_set_walk walk = sorted_set_walk(opened->set, from_max ? size - 1 : 0, from_max);
    struct sorted_set_entry entry;
    uint64_t detail = 0;
    struct feeds *feeds = changes_feeds_of(call->storages, call->db, opened->key);
    undo_add(call, BYTES("zadd"));
    undo_add(call, opened->key);
    undo_add(call, BYTES("nx"));
    for (uint32_t i = 0; i < count && sorted_set_walk_next(&walk, &entry); i++) {
        if (nested) reply_array(call->reply, 2);
        reply_bulk(call->reply, entry.member);
        sorted_set_reply_score(call, entry.score);
        undo_add_member(call, &entry);
        if (feeds != NULL)
            sorted_set_report(call, feeds, entry.member,
                              (struct score_change){.old = &entry.score});
        if (i + 1 == count) detail = hash_bytes(entry.member, 0);
    }
    sorted_set_remove_span(call, opened->set, from_max ? size - count : 0, count);
    sorted_set_end_removal(call, opened, from_max ? "zpopmax" : "zpopmin", detail);
}

static void pop_members(struct command_call *call, const struct opened_sorted_set *opened,
                        bool from_max, uint32_t count, bool nested) {
    reply_array(call->reply, nested ? count : 2 * (uint64_t)count);
    take_members(call, opened, from_max, count, nested);
}

static uint32_t count_within(int64_t count, const struct sorted_set *set) {
    uint32_t size = sorted_set_size(set);
    return count < size ? (uint32_t)count : size;
}

/* False after an -OOM reply. Requires count > 0. */
static bool may_pop(struct command_call *call, const struct sorted_set *set, bool from_max,
                    int64_t wanted) {
    enum { FRAMING_BYTES = 10 };
    uint32_t size = sorted_set_size(set), count = count_within(wanted, set);
    uint64_t bytes = 0, copies = count > 1 ? 2 : 1;
    uint64_t most = copies * sorted_set_class.logical_size(set);
    bool is_limited = delivery_is_limited(call);
    if (!is_limited && (most <= ALLOWANCE_MINIMUM_BYTES || most <= allowance_pop_room(call)))
        return true;
    uint64_t strings = 3 * (uint64_t)count; /* A score may be as long as two frames. */
    struct sorted_set_walk walk = sorted_set_walk(set, from_max ? size - 1 : 0, from_max);
    for (struct sorted_set_entry entry; count > 0 && sorted_set_walk_next(&walk, &entry); count--)
        bytes += FRAMING_BYTES + entry.member.size;
    return is_limited ? delivery_require(call, bytes, strings)
                      : allowance_permits_pop(call, copies * bytes);
}

static void pop(struct command_call *call, bool from_max) {
    int64_t count = 1;
    bool has_count = call->count == 3;
    if (call->count > 3) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (has_count &&
        !command_at_least(call, 2, 0, "ERR value is out of range, must be positive", &count))
        return;

    struct opened_sorted_set opened;
    if (!sorted_set_open(call, call->args[1], &opened)) return;
    if (opened.item == NULL || count == 0) {
        reply_array(call->reply, 0);
        return;
    }
    if (!may_pop(call, opened.set, from_max, count)) return;
    bool nested = has_count && call->reply->protocol > 2;
    pop_members(call, &opened, from_max, count_within(count, opened.set), nested);
}

static void run_zpopmin(struct command_call *call) {
    pop(call, false);
}

static void run_zpopmax(struct command_call *call) {
    pop(call, true);
}

/* The keys that ZMPOP or BZMPOP may take from, and how much. */
struct pop_wish {
    uint32_t first, keys;
    bool from_max;
    int64_t count;
};

/* numkeys stands at args[at]. */
static bool parse_wish(struct command_call *call, uint32_t at, struct pop_wish *wish) {
    int64_t keys;
    *wish = (struct pop_wish){.first = at + 1, .count = 1};
    if (!command_at_least(call, at, 1, "ERR numkeys should be greater than 0", &keys)) return false;
    if (keys > (int64_t)call->count - at - 2) /* no room for MIN or MAX */
        return refuse(call, REPLY_SYNTAX_ERROR);
    wish->keys = (uint32_t)keys;

    at = wish->first + wish->keys;
    wish->from_max = command_option(call, at, "max");
    if (!wish->from_max && !command_option(call, at, "min"))
        return refuse(call, REPLY_SYNTAX_ERROR);
    at += 1;
    if (at == call->count) return true;
    if (at + 1 == call->count || !command_option(call, at, "count"))
        return refuse(call, REPLY_SYNTAX_ERROR);
    if (!command_at_least(call, at + 1, 1, "ERR count should be greater than 0", &wish->count))
        return false;
    return call->count == at + 2 || refuse(call, REPLY_SYNTAX_ERROR);
}

/* The first of the keys that is not absent; its item is NULL if all are. False after an error. */
static bool open_first(struct command_call *call, const struct pop_wish *wish,
                       struct opened_sorted_set *opened) {
    *opened = (struct opened_sorted_set){0};
    for (uint32_t i = wish->first; i < wish->first + wish->keys && opened->item == NULL; i++)
        if (waiters_may_take(call, call->args[i]) && !sorted_set_open(call, call->args[i], opened))
            return false;
    return opened->item == NULL || may_pop(call, opened->set, wish->from_max, wish->count);
}

static struct bytes pop_name(bool from_max) {
    return from_max ? BYTES("ZPOPMAX") : BYTES("ZPOPMIN");
}

static void pop_nested(struct command_call *call, const struct opened_sorted_set *opened,
                       const struct pop_wish *wish) {
    reply_array(call->reply, 2);
    reply_bulk(call->reply, opened->key);
    uint32_t count = count_within(wish->count, opened->set);
    pop_members(call, opened, wish->from_max, count, true);
    EFFECT(call, pop_name(wish->from_max), opened->key, EFFECT_INTEGER(count));
}

static void run_zmpop(struct command_call *call) {
    struct pop_wish wish;
    struct opened_sorted_set opened;
    if (!parse_wish(call, 1, &wish) || !open_first(call, &wish, &opened)) return;
    if (opened.item == NULL)
        reply_null_array(call->reply);
    else
        pop_nested(call, &opened, &wish);
}

/* --- waiting ------------------------------------------------------------------------------- */

/* True if there is something to pop; else all is done that can be. */
static bool open_or_wait(struct command_call *call, const struct pop_wish *wish,
                         uint32_t timeout_at, struct opened_sorted_set *opened) {
    int64_t timeout_ms;
    if (!waiters_parse_timeout(call, timeout_at, &timeout_ms)) return false;
    if (!open_first(call, wish, opened)) return false;
    if (opened->item != NULL) return true;
    if (call->in_group)
        reply_null_array(call->reply);
    else
        waiters_park(call, wish->first, wish->keys, timeout_ms);
    return false;
}

static void pop_one_or_wait(struct command_call *call, bool from_max) {
    struct pop_wish wish = {.first = 1, .keys = call->count - 2, .from_max = from_max, .count = 1};
    struct opened_sorted_set opened;
    if (!open_or_wait(call, &wish, call->count - 1, &opened)) return;
    reply_array(call->reply, 3);
    reply_bulk(call->reply, opened.key);
    take_members(call, &opened, from_max, 1, false);
    EFFECT(call, pop_name(from_max), opened.key);
}

static void run_bzpopmin(struct command_call *call) {
    pop_one_or_wait(call, false);
}

static void run_bzpopmax(struct command_call *call) {
    pop_one_or_wait(call, true);
}

static void run_bzmpop(struct command_call *call) {
    struct pop_wish wish;
    struct opened_sorted_set opened;
    if (parse_wish(call, 2, &wish) && open_or_wait(call, &wish, 1, &opened))
        pop_nested(call, &opened, &wish);
}

/* --- rows ---------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 516,
     .name = "zpopmin",
     .run = run_zpopmin,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "5.0.0",
     .complexity = "O(log N) per member, in a B+tree of N members",
     .summary = "Take members from the low end of a sorted set",
     .arguments = "k:key#0 i:count?"},
    {.id = 517,
     .name = "zpopmax",
     .run = run_zpopmax,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "5.0.0",
     .complexity = "O(log N) per member, in a B+tree of N members",
     .summary = "Take members from the high end of a sorted set",
     .arguments = "k:key#0 i:count?"},
    {.id = 531,
     .name = "zmpop",
     .run = run_zmpop,
     .arity = -4,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_MOVABLEKEYS | COMMAND_NEVER_GROWS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "7.0.0",
     .complexity = "O(1) per key, and O(log N) per member in a B+tree of N members",
     .summary = "Take members from one end of the first sorted set that has any",
     .arguments = "i:numkeys k:key#0* o:where(t:min=MIN t:max=MAX) i:count=COUNT?"},
    {.id = 532,
     .name = "bzpopmin",
     .run = run_bzpopmin,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_SORTED_SET,
     .flags =
         COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_FAST | COMMAND_BLOCKING | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -2, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "5.0.0",
     .complexity = "O(1) per key, and O(log N) in a B+tree of N members",
     .summary = "Take the lowest member of the first sorted set that has one, or wait for it",
     .arguments = "k:key#0* d:timeout"},
    {.id = 533,
     .name = "bzpopmax",
     .run = run_bzpopmax,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_SORTED_SET,
     .flags =
         COMMAND_WRITE | COMMAND_NOSCRIPT | COMMAND_FAST | COMMAND_BLOCKING | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -2, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "5.0.0",
     .complexity = "O(1) per key, and O(log N) in a B+tree of N members",
     .summary = "Take the highest member of the first sorted set that has one, or wait for it",
     .arguments = "k:key#0* d:timeout"},
    {.id = 534,
     .name = "bzmpop",
     .run = run_bzmpop,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .blocks_on = ITEM_SORTED_SET,
     .flags = COMMAND_WRITE | COMMAND_BLOCKING | COMMAND_MOVABLEKEYS | COMMAND_NEVER_GROWS,
     .keys = {.first = 0, .last = 0, .step = 0, .numkeys_at = 2},
     .key_flags = "RW ACCESS DELETE",
     .categories = "sortedset",
     .group = "sorted-set",
     .since = "7.0.0",
     .complexity = "O(1) per key, and O(log N) per member in a B+tree of N members",
     .summary = "Like ZMPOP, but waits while all sorted sets are empty",
     .arguments = "d:timeout i:numkeys k:key#0* o:where(t:min=MIN t:max=MAX) i:count=COUNT?"},
};

const struct command_family sorted_set_pop_family = {commands, COUNT_OF(commands)};
