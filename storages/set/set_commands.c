/* set_commands.c: the commands on one set; those that combine sets are in set_algebra_commands.c.
 */
#include "base/hash.h"
#include "storages/core/command/sample.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/prefetch.h"
#include "storages/core/keyspace/scan.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/core/trials/no_ops.h"
#include "storages/set/set.h"

/* --- opening and closing ------------------------------------------------------------------- */

/* The set under the key, for a read; NULL when absent or after WRONGTYPE (*wrong_type). */
static struct set *open_set(struct command_call *call, bool *wrong_type) {
    return keyspace_open(call, call->args[1], ITEM_SET, wrong_type);
}

/* `feeds` may be NULL. */
static void report_member(struct feeds *feeds, struct bytes member) {
    if (UNLIKELY(feeds != NULL))
        feeds_add_element(feeds, (struct feed_element){.field = feed_value(member)});
}

static struct feeds *feeds_of(struct command_call *call, uint32_t at) {
    return changes_feeds_of(call->storages, call->db, call->args[at]);
}

static bool add_member(struct command_call *call, struct set *set, struct bytes member,
                       const struct set_limits *limits) {
    work_add(call->storages, cost_of_set_change(set));
    bool was_integers = set_is_integers(set);
    bool added = set_add(set, member, limits);
    if (was_integers && !set_is_integers(set))
        work_add(call->storages, (uint64_t)set_size(set) * COST_INSERT);
    return added;
}

static void changed(struct command_call *call, struct bytes key, const struct set *set,
                    const char *event, uint64_t detail) {
    keyspace_changed(call, key, event, hash_chain(set_size(set), detail));
}

/* After members were removed: an empty set's key goes, other sets have their holes filled when the
 * atomic unit ends. */
static void settle(struct command_call *call, struct bytes key, struct item *item, uint32_t removed,
                   uint64_t removed_bytes) {
    const struct set *set = item_value(item);
    if (set_size(set) == 0) {
        keyspace_delete_item(call, item);
        keyspace_changed(call, key, "del", 0);
    } else if (set_has_holes(set)) {
        keyspace_note_new_holes(call, item, removed);
        /* The holes of a packed set keep their bytes. */
        if (keyspace_surplus(call->storages, item) > 0) allowance_charge(call, removed_bytes);
    }
}

/* --- writing ------------------------------------------------------------------------------- */

static void run_sadd(struct command_call *call) {
    bool wrong_type;
    struct set *set = open_set(call, &wrong_type);
    if (wrong_type) return;
    if (set == NULL) {
        set = set_create();
        keyspace_add(call, call->args[1], ITEM_SET, set);
    }
    int64_t added = 0;
    struct set_limits limits = set_limits_of(call->storages);
    struct feeds *feeds = feeds_of(call, 1);
    for (uint32_t i = 2; i < call->count; i++) {
        if (!add_member(call, set, call->args[i], &limits)) continue;
        report_member(feeds, call->args[i]);
        added++;
    }
    if (added > 0) changed(call, call->args[1], set, "sadd", (uint64_t)added);
    reply_integer(call->reply, added);
}

static void run_srem(struct command_call *call) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_SET, &wrong_type);
    if (wrong_type) return;
    int64_t removed = 0;
    if (item != NULL) {
        struct set *set = item_value(item);
        uint64_t bytes = 0;
        struct feeds *feeds = feeds_of(call, 1);
        for (uint32_t i = 2; i < call->count && set_size(set) > 0; i++) {
            if (!set_remove(set, call->args[i], call->in_group)) continue;
            report_member(feeds, call->args[i]);
            bytes += call->args[i].size;
            removed++;
        }
        work_add(call->storages,
                 (call->count - 2) * cost_of_set_lookup(set) + (uint64_t)removed * COST_INSERT);
        if (removed > 0) {
            changed(call, call->args[1], set, "srem", (uint64_t)removed);
            settle(call, call->args[1], item, (uint32_t)removed, bytes);
        }
    }
    reply_integer(call->reply, removed);
}

/* The destination gets the member: made if absent. */
static void move_into(struct command_call *call, struct set *destination) {
    if (destination == NULL) {
        destination = set_create();
        keyspace_add(call, call->args[2], ITEM_SET, destination);
    }
    struct set_limits limits = set_limits_of(call->storages);
    if (!add_member(call, destination, call->args[3], &limits)) return;
    report_member(feeds_of(call, 2), call->args[3]);
    changed(call, call->args[2], destination, "sadd", 1);
}

static void run_smove(struct command_call *call) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_SET, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    struct set *destination = keyspace_open(call, call->args[2], ITEM_SET, &wrong_type);
    if (wrong_type) return;

    struct set *source = item_value(item);
    if (source == destination) {
        reply_integer(call->reply, set_has(source, call->args[3]));
        return;
    }
    if (destination != NULL && set_is_integers(destination) && !allowance_permits_conversion(call))
        return;
    if (!set_remove(source, call->args[3], call->in_group)) {
        reply_integer(call->reply, 0);
        return;
    }
    report_member(feeds_of(call, 1), call->args[3]);
    changed(call, call->args[1], source, "srem", 1);
    settle(call, call->args[1], item, 1, call->args[3].size);
    move_into(call, destination);
    reply_integer(call->reply, 1);
}

/* --- reading ------------------------------------------------------------------------------- */

static void reply_members(struct command_call *call, const struct set *set) {
    struct reply *reply = call->reply;
    work_add(call->storages, (uint64_t)set_span(set) * COST_STEP);
    for (uint32_t i = 0; i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (set_at(set, i, &member, scratch)) reply_bulk(reply, member);
    }
}

static void run_smembers(struct command_call *call) {
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (wrong_type) return;
    reply_set(call->reply, set == NULL ? 0 : set_size(set));
    if (set != NULL) reply_members(call, set);
}

static void run_scard(struct command_call *call) {
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (!wrong_type) reply_integer(call->reply, set == NULL ? 0 : set_size(set));
}

static void run_sismember(struct command_call *call) {
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    work_add(call->storages, cost_of_set_lookup(set));
    if (!wrong_type) reply_integer(call->reply, set != NULL && set_has(set, call->args[2]));
}

static void run_smismember(struct command_call *call) {
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (wrong_type) return;
    work_add(call->storages, (call->count - 2) * cost_of_set_lookup(set));
    reply_array(call->reply, call->count - 2);
    for (uint32_t i = 2; i < call->count; i++) {
        prefetch_elements(call, i);
        reply_integer(call->reply, set != NULL && set_has(set, call->args[i]));
    }
}

/* --- picking at random --------------------------------------------------------------------- */

/* The position of a random member, which is lent in *member. */
static uint32_t pick_one(struct command_call *call, const struct set *set, struct random *random,
                         struct bytes *member, char scratch[NUMBER_TEXT_MAX]) {
    for (;;) {
        work_add(call->storages, COST_VISIT);
        uint32_t position = (uint32_t)random_below(random, set_span(set));
        if (set_at(set, position, member, scratch)) return position; /* else a hole */
    }
}

/* Requires count <= size. */
static void pop_members(struct command_call *call, struct item *item, uint32_t count) {
    struct set *set = item_value(item);
    struct random random = command_random(call);
    struct feeds *feeds = feeds_of(call, 1);
    struct effects *effects = NULL;
    if (effects_are_on(call->storages)) {
        effects = effect_open(call, 2 + (uint64_t)count);
        effect_add_all(effects, (struct bytes[]){BYTES("SREM"), call->args[1]}, 2);
    }
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        uint32_t position = pick_one(call, set, &random, &member, scratch);
        work_add(call->storages, cost_of_set_change(set));
        reply_owe(call->reply, member.size);
        reply_bulk(call->reply, member);
        undo_add(call, member);
        report_member(feeds, member);
        if (effects != NULL) effect_add(effects, member);
        bytes += member.size;
        set_remove_at(set, position, call->in_group);
    }
    changed(call, call->args[1], set, "spop", random_next(&random));
    settle(call, call->args[1], item, count, bytes);
}

static void report_all_members(struct command_call *call, const struct set *set) {
    struct feeds *feeds = feeds_of(call, 1);
    for (uint32_t i = 0; (feeds != NULL || call->undo != NULL) && i < set_span(set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, i, &member, scratch)) continue;
        report_member(feeds, member);
        undo_add(call, member);
    }
}

/* False after an -OOM reply. The members are not drawn yet, so their average size counts. If they
 * are larger, each one is freed before the next is written. */
static bool begin_pop(struct command_call *call, const struct set *set, uint64_t count) {
    if (count > set_size(set)) count = set_size(set);
    uint64_t bytes = set_class.logical_size(set) / set_size(set) * count;
    if (delivery_is_limited(call) ? !delivery_require(call, bytes, count)
                                  : !allowance_permits_pop(call, count > 1 ? 2 * bytes : bytes))
        return false;
    undo_add(call, BYTES("sadd"));
    undo_add(call, call->args[1]);
    return true;
}

/* Pops `count` members of an existing set, or all if it has fewer. */
static void pop_some(struct command_call *call, struct item *item, int64_t count) {
    struct set *set = item_value(item);
    uint32_t size = set_size(set);
    if (!begin_pop(call, set, (uint64_t)count)) return;
    if (count >= size) {
        reply_set(call->reply, size);
        reply_members(call, set);
        report_all_members(call, set);
        EFFECT(call, BYTES("DEL"), call->args[1]);
        keyspace_changed(call, call->args[1], "spop", size);
        keyspace_delete_item(call, item);
        keyspace_changed(call, call->args[1], "del", 0);
        return;
    }
    reply_set(call->reply, (uint64_t)count);
    pop_members(call, item, (uint32_t)count);
}

static void run_spop_count(struct command_call *call) {
    int64_t count;
    if (!number_parse_i64(call->args[2], &count) || count < 0) {
        reply_error(call->reply, "ERR value is out of range, must be positive");
        return;
    }
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_SET, &wrong_type);
    if (wrong_type) return;
    if (item == NULL || count == 0) {
        reply_set(call->reply, 0);
        return;
    }
    pop_some(call, item, count);
}

static void run_spop(struct command_call *call) {
    if (call->count > 3) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count == 3) {
        run_spop_count(call);
        return;
    }
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_SET, &wrong_type);
    if (wrong_type) return;
    if (item == NULL) {
        reply_null(call->reply);
        return;
    }
    if (begin_pop(call, item_value(item), 1)) pop_members(call, item, 1);
}

static void reply_repeated_picks(struct command_call *call, const struct set *set,
                                 struct random *random, uint64_t count) {
    struct reply *reply = call->reply;
    reply_array(reply, count);
    for (uint64_t i = 0;
         i < count && !reply_is_discarded(reply) && work_try(call, cost_of_set_lookup(set)); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        pick_one(call, set, random, &member, scratch);
        reply_bulk(reply, member);
    }
}

static void reply_distinct_picks(struct command_call *call, const struct set *set,
                                 struct random *random, uint64_t count) {
    struct reply *reply = call->reply;
    if (!allowance_require_temporary(call, sample_bytes(set_span(set), count))) return;
    work_add(call->storages, cost_of_bytes(set_span(set) / 8));
    reply_array(reply, count);
    struct sample sample = sample_begin(random, set_span(set), count);
    while (count > 0 && work_try(call, cost_of_set_lookup(set))) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(set, sample_next(&sample), &member, scratch)) continue; /* a hole */
        reply_bulk(reply, member);
        count--;
    }
    sample_end(&sample);
}

static void run_srandmember_count(struct command_call *call) {
    int64_t count;
    if (!sample_parse_count(call, 2, &count)) return;
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (wrong_type || !sample_repeats_allowed(call, count)) return;
    if (set == NULL || count == 0) {
        reply_array(call->reply, 0);
        return;
    }
    struct random random = command_random(call);
    if (count < 0) {
        reply_repeated_picks(call, set, &random, (uint64_t)-count);
    } else if (count >= set_size(set)) {
        reply_array(call->reply, set_size(set));
        reply_members(call, set);
    } else {
        reply_distinct_picks(call, set, &random, (uint64_t)count);
    }
}

static void run_srandmember(struct command_call *call) {
    if (call->count > 3) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (call->count == 3) {
        run_srandmember_count(call);
        return;
    }
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (wrong_type) return;
    if (set == NULL) {
        reply_null(call->reply);
        return;
    }
    struct random random = command_random(call);
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    pick_one(call, set, &random, &member, scratch);
    reply_bulk(call->reply, member);
}

/* --- scanning ------------------------------------------------------------------------------ */

/* Replies with the member at a position if it matches; returns how many that were, 0 or 1. */
static uint64_t scan_position(const struct scan_request *request, struct reply *reply,
                              const struct set *set, uint32_t position) {
    struct bytes member;
    char scratch[NUMBER_TEXT_MAX];
    if (!set_at(set, position, &member, scratch) || !scan_matches(request, member) ||
        !scan_is_new(request, member))
        return 0;
    reply_bulk(reply, member);
    return 1;
}

static void run_sscan(struct command_call *call) {
    struct scan_request request;
    if (!scan_parse_cursor(call, 2, &request)) return;
    bool wrong_type;
    const struct set *set = open_set(call, &wrong_type);
    if (wrong_type) return;
    if (set == NULL) {
        scan_reply_empty(call);
        return;
    }
    if (!scan_parse_options(call, 3, false, &request)) return;

    struct scan_range range = {0, 0};
    if (set_is_integers(set))
        work_add(call->storages, (uint64_t)set_span(set) * COST_VISIT);
    else
        range = scan_range(&request, &call->args[1], set_span(set));
    scan_reply_open(&request, call->args[1], range.end);
    uint64_t elements = 0;
    for (uint32_t i = 0; set_is_integers(set) && i < set_span(set); i++)
        elements += scan_position(&request, call->reply, set, i);
    for (uint32_t i = range.start; i > range.end; i--)
        elements += scan_position(&request, call->reply, set, i - 1);
    scan_reply_close(&request, elements);
}

/* --- rows ---------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 400,
     .name = "sadd",
     .run = run_sadd,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW INSERT",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(1) per member. A small set of integers shifts its sorted array",
     .summary = "Put members into a set, and count the new ones",
     .arguments = "k:key#0 s:member*"},
    {.id = 401,
     .name = "srem",
     .run = run_srem,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RW DELETE",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(1) per member. A small set of integers shifts its sorted array",
     .summary = "Take members out of a set, and count those that it had",
     .arguments = "k:key#0 s:member*"},
    {.id = 402,
     .name = "smembers",
     .run = run_smembers,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output_order",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N) for N members",
     .summary = "Read a whole set",
     .arguments = "k:key#0"},
    {.id = 403,
     .name = "sismember",
     .run = run_sismember,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Test whether a set contains a value",
     .arguments = "k:key#0 s:member"},
    {.id = 404,
     .name = "smismember",
     .run = run_smismember,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .element = 2,
     .key_flags = "RO ACCESS",
     .categories = "set",
     .group = "set",
     .since = "6.2.0",
     .complexity = "O(1) per value",
     .summary = "Test for each of several values whether a set contains it",
     .arguments = "k:key#0 s:member*"},
    {.id = 405,
     .name = "scard",
     .run = run_scard,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Count a set's members",
     .arguments = "k:key#0"},
    {.id = 406,
     .name = "spop",
     .run = run_spop,
     .arity = -2,
     .place = COMMAND_LOG,
     .likely_reads = no_op_without_keys,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .categories = "set",
     .tips = "nondeterministic_output",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N) for N picks",
     .summary = "Take randomly chosen members out of a set",
     .arguments = "k:key#0 i:count@3.2.0?"},
    {.id = 407,
     .name = "srandmember",
     .run = run_srandmember,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N) for N picks",
     .summary = "Pick members of a set at random, with repeats if the count is negative",
     .arguments = "k:key#0 i:count@2.6.0?"},
    {.id = COMMAND_ID_SMOVE,
     .name = "smove",
     .run = run_smove,
     .arity = 4,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 2, .step = 1},
     .key_flags = "RW ACCESS DELETE;RW INSERT",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Take a value out of one set and put it into a second, in one step",
     .arguments = "k:source#0 k:destination#1 s:member"},
    {.id = 409,
     .name = "sscan",
     .run = run_sscan,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output",
     .group = "set",
     .since = "2.8.0",
     .complexity = "O(COUNT) per call. A small set of integers is returned whole",
     .summary = "Return the next batch of a set's members, and a cursor to continue with",
     .arguments = "k:key#0 i:cursor p:pattern=MATCH? i:count=COUNT?"},
};

const struct command_family set_family = {commands, COUNT_OF(commands)};
