/* set_algebra_commands.c: the commands that combine sets. Each has a step that hands the members
 * of the result, one by one, to an outcome: a reply, a new set or a count. */
#include "base/integers.h"
#include "base/memory.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/settings.h"
#include "storages/set/set.h"

/* --- operands and outcomes ----------------------------------------------------------------- */

/* The sets that are combined; an absent key is NULL, the same as an empty set. */
struct operands {
    struct command_call *call;
    const struct set **sets;
    uint32_t count;
};

/* Opens `count` keys from argument `at` on; false, with nothing to release, after WRONGTYPE. */
static bool open_operands(struct command_call *call, uint32_t at, uint32_t count,
                          struct operands *operands) {
    *operands = (struct operands){call, memory_allocate(count * sizeof(*operands->sets)), count};
    for (uint32_t i = 0; i < count; i++) {
        bool wrong_type;
        keyspace_note_source(call, call->args[at + i]);
        operands->sets[i] = keyspace_open(call, call->args[at + i], ITEM_SET, &wrong_type);
        if (!wrong_type) continue;
        memory_release(operands->sets);
        return false;
    }
    return true;
}

static void close_operands(struct operands *operands) {
    memory_release(operands->sets);
}

/* Where the members of a result go. At most one of `reply` and `set`. */
struct outcome {
    struct reply *reply; /* or NULL */
    struct set *set;     /* or NULL */
    struct set_limits limits;
    uint64_t count, limit; /* limit 0: none */
    uint64_t room;         /* the set stops growing once its logical size exceeds this */
    bool is_too_large;     /* or would with a member that was left out */
};

/* False when no more members are wanted. */
static bool outcome_take(struct command_call *call, struct outcome *outcome, struct bytes member) {
    if (outcome->set != NULL &&
        !work_try(call, cost_of_set_change(outcome->set) + cost_of_new_bytes(member.size)))
        return false;
    if (outcome->reply != NULL) reply_bulk(outcome->reply, member);
    if (outcome->set != NULL) {
        uint64_t bytes = set_class.logical_size(outcome->set);
        outcome->is_too_large = outcome->is_too_large || bytes > outcome->room ||
                                !allowance_has_room_for_element(call, bytes, member.size);
        if (outcome->is_too_large) return false;
        if (!set_add(outcome->set, member, &outcome->limits)) return true;
    }
    outcome->count++;
    return outcome->count != outcome->limit;
}

static struct outcome outcome_set(struct command_call *call) {
    return (struct outcome){
        .set = set_create(), .limits = set_limits_of(call->storages), .room = allowance_room(call)};
}

/* False after an error reply; the incomplete set is destroyed then. */
static bool outcome_fits(struct command_call *call, struct outcome *outcome) {
    if (outcome->is_too_large)
        allowance_refuse(call);
    else if (allowance_accept(call, set_class.logical_size(outcome->set)))
        return true;
    set_destroy(outcome->set);
    return false;
}

/* Whether operand `i` has the member. The answer means nothing if the command is refused. */
static bool has(const struct operands *operands, uint32_t i, struct bytes member) {
    const struct set *set = operands->sets[i];
    return work_try(operands->call, cost_of_set_lookup(set) + cost_of_bytes(member.size)) &&
           set != NULL && set_has(set, member);
}

/* Whether a walk over a set, which may be NULL, goes on at this position. */
static bool goes_on(const struct operands *operands, const struct set *set, uint32_t position) {
    return set != NULL && position < set_span(set) && work_try(operands->call, COST_VISIT);
}

/* --- the three operations ------------------------------------------------------------------ */

static bool in_all(const struct operands *operands, struct bytes member) {
    for (uint32_t i = 0; i < operands->count; i++) {
        if (!has(operands, i, member)) return false;
    }
    return true;
}

/* An operand in which ascending integers are looked up. */
struct integer_cursor {
    const struct integers *integers;
    uint32_t count, index;
    uint64_t lookup_cost;
};

/* The integer is mostly near the previous one. */
static bool cursor_seek(struct integer_cursor *cursor, int64_t integer) {
    enum { STEPS_MAX = 4 };
    for (int steps = 0; cursor->index < cursor->count; cursor->index++) {
        int64_t next = integers_at(cursor->integers, cursor->index);
        if (next >= integer) return next == integer;
        if (++steps == STEPS_MAX) return integers_find(cursor->integers, integer, &cursor->index);
    }
    return false;
}

/* The loop of intersect() for integers alone. It counts the same work, but prints only the result.
 */
static void intersect_integers(const struct operands *operands, const struct integers *smallest,
                               struct outcome *outcome) {
    struct integer_cursor *cursors = memory_allocate(operands->count * sizeof(*cursors));
    for (uint32_t i = 0; i < operands->count; i++) {
        const struct set *set = operands->sets[i];
        cursors[i] =
            (struct integer_cursor){set_integers(set), set_size(set), 0, cost_of_set_lookup(set)};
    }
    uint32_t count = integers_count(smallest);
    for (uint32_t i = 0; i < count && work_try(operands->call, COST_VISIT); i++) {
        int64_t integer = integers_at(smallest, i);
        struct integer_cursor *cursor = cursors, *end = cursors + operands->count;
        while (cursor < end && work_try(operands->call, cursor->lookup_cost) &&
               (cursor->integers == smallest || cursor_seek(cursor, integer)))
            cursor++;
        if (cursor < end) continue;
        char text[NUMBER_TEXT_MAX];
        if (!outcome_take(operands->call, outcome, bytes_of(text, number_print_i64(text, integer))))
            break;
    }
    memory_release(cursors);
}

/* Asks the members of the smallest set for their presence in all others. */
static void intersect(const struct operands *operands, struct outcome *outcome) {
    const struct set *smallest = operands->sets[0];
    bool are_integers = true;
    for (uint32_t i = 0; i < operands->count; i++) {
        if (operands->sets[i] == NULL) return;
        if (set_size(operands->sets[i]) < set_size(smallest)) smallest = operands->sets[i];
        are_integers = are_integers && set_is_integers(operands->sets[i]);
    }
    if (are_integers) {
        intersect_integers(operands, set_integers(smallest), outcome);
        return;
    }
    for (uint32_t i = 0; goes_on(operands, smallest, i); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(smallest, i, &member, scratch) || !in_all(operands, member)) continue;
        if (!outcome_take(operands->call, outcome, member)) return;
    }
}

/* Requires an outcome with a set, which knows what it has taken already. */
static void unite(const struct operands *operands, struct outcome *outcome) {
    for (uint32_t i = 0; i < operands->count; i++) {
        const struct set *set = operands->sets[i];
        for (uint32_t position = 0; goes_on(operands, set, position); position++) {
            struct bytes member;
            char scratch[NUMBER_TEXT_MAX];
            if (set_at(set, position, &member, scratch))
                outcome_take(operands->call, outcome, member);
        }
    }
}

static bool in_any_but_first(const struct operands *operands, struct bytes member) {
    for (uint32_t i = 1; i < operands->count; i++) {
        if (has(operands, i, member)) return true;
    }
    return false;
}

static void subtract(const struct operands *operands, struct outcome *outcome) {
    const struct set *first = operands->sets[0];
    for (uint32_t i = 0; goes_on(operands, first, i); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (!set_at(first, i, &member, scratch) || in_any_but_first(operands, member)) continue;
        outcome_take(operands->call, outcome, member);
    }
}

typedef void set_operation(const struct operands *operands, struct outcome *outcome);

/* --- replies ------------------------------------------------------------------------------- */

static void reply_operation(struct command_call *call, set_operation *operation) {
    struct operands operands;
    if (!open_operands(call, 1, call->count - 1, &operands)) return;
    struct outcome outcome = {.reply = call->reply};
    size_t mark = reply_deferred_open(call->reply);
    operation(&operands, &outcome);
    reply_deferred_set(call->reply, mark, outcome.count);
    close_operands(&operands);
}

static void run_sinter(struct command_call *call) {
    reply_operation(call, intersect);
}

static void run_sdiff(struct command_call *call) {
    reply_operation(call, subtract);
}

static void run_sunion(struct command_call *call) {
    struct operands operands;
    if (!open_operands(call, 1, call->count - 1, &operands)) return;
    struct outcome outcome = outcome_set(call);
    outcome.limits.packed_members_max = 0; /* It is temporary, and a table is built faster. */
    unite(&operands, &outcome);
    close_operands(&operands);
    if (!outcome_fits(call, &outcome)) return;
    reply_set(call->reply, set_size(outcome.set));
    for (uint32_t i = 0; i < set_span(outcome.set); i++) {
        struct bytes member;
        char scratch[NUMBER_TEXT_MAX];
        if (set_at(outcome.set, i, &member, scratch)) reply_bulk(call->reply, member);
    }
    set_destroy(outcome.set);
}

/* --- storing ------------------------------------------------------------------------------- */

/* The result is complete before it replaces what stood under the destination, which may be one of
 * the operands. */
static void store_operation(struct command_call *call, set_operation *operation,
                            const char *event) {
    struct operands operands;
    if (!open_operands(call, 2, call->count - 2, &operands)) return;
    struct outcome outcome = outcome_set(call);
    operation(&operands, &outcome);
    close_operands(&operands);
    if (!outcome_fits(call, &outcome)) return;

    if (work_is_refused(call)) {
        set_destroy(outcome.set);
        return;
    }
    uint32_t size = set_size(outcome.set);
    if (size > 0) {
        keyspace_put(call, call->args[1], ITEM_SET, outcome.set);
        keyspace_changed(call, call->args[1], event, size);
    } else {
        set_destroy(outcome.set);
        if (keyspace_delete(call, call->args[1])) keyspace_changed(call, call->args[1], "del", 0);
    }
    reply_integer(call->reply, size);
}

static void run_sinterstore(struct command_call *call) {
    store_operation(call, intersect, "sinterstore");
}

static void run_sunionstore(struct command_call *call) {
    store_operation(call, unite, "sunionstore");
}

static void run_sdiffstore(struct command_call *call) {
    store_operation(call, subtract, "sdiffstore");
}

/* --- counting ------------------------------------------------------------------------------ */

/* SINTERCARD's arguments; false after an error reply. */
static bool parse_intercard(struct command_call *call, int64_t *key_count, int64_t *limit) {
    const char *error = NULL;
    *limit = 0;
    if (!number_parse_i64(call->args[1], key_count) || *key_count < 1) {
        error = "ERR numkeys should be greater than 0";
    } else if (*key_count > (int64_t)call->count - 2) {
        error = "ERR Number of keys can't be greater than number of args";
    }
    for (uint32_t at = error == NULL ? 2 + (uint32_t)*key_count : call->count;
         at < call->count && error == NULL; at += 2) {
        if (at + 1 == call->count || !command_option(call, at, "limit")) {
            error = REPLY_SYNTAX_ERROR;
        } else if (!number_parse_i64(call->args[at + 1], limit) || *limit < 0) {
            error = "ERR LIMIT can't be negative";
        }
    }
    if (error != NULL) reply_error(call->reply, error);
    return error == NULL;
}

static void run_sintercard(struct command_call *call) {
    int64_t key_count, limit;
    if (!parse_intercard(call, &key_count, &limit)) return;
    struct operands operands;
    if (!open_operands(call, 2, (uint32_t)key_count, &operands)) return;
    struct outcome outcome = {.limit = (uint64_t)limit};
    intersect(&operands, &outcome);
    reply_integer(call->reply, (int64_t)outcome.count);
    close_operands(&operands);
}

/* --- rows ---------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 410,
     .name = "sinter",
     .run = run_sinter,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output_order",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N*K): the smallest set's N members are looked up in K sets",
     .summary = "Return the members that all of the sets have",
     .arguments = "k:key#0*"},
    {.id = 411,
     .name = "sinterstore",
     .run = run_sinterstore,
     .growth = GROWTH_COPIES,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RW UPDATE;RO ACCESS",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N*K): the smallest set's N members are looked up in K sets",
     .summary = "Replace a key with the result of SINTER",
     .arguments = "k:destination#0 k:key#1*"},
    {.id = 412,
     .name = "sunion",
     .run = run_sunion,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output_order",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N) for N members in all sets together",
     .summary = "Return the members that any of the sets has",
     .arguments = "k:key#0*"},
    {.id = 413,
     .name = "sunionstore",
     .run = run_sunionstore,
     .growth = GROWTH_COPIES,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "OW UPDATE;RO ACCESS",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N) for N members in all sets together",
     .summary = "Replace a key with the result of SUNION",
     .arguments = "k:destination#0 k:key#1*"},
    {.id = 414,
     .name = "sdiff",
     .run = run_sdiff,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .tips = "nondeterministic_output_order",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N*K): the first set's N members are looked up in K sets",
     .summary = "Return the members of the first set that none of the others has",
     .arguments = "k:key#0*"},
    {.id = 415,
     .name = "sdiffstore",
     .run = run_sdiffstore,
     .growth = GROWTH_COPIES,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "OW UPDATE;RO ACCESS",
     .categories = "set",
     .group = "set",
     .since = "1.0.0",
     .complexity = "O(N*K): the first set's N members are looked up in K sets",
     .summary = "Replace a key with the result of SDIFF",
     .arguments = "k:destination#0 k:key#1*"},
    {.id = 416,
     .name = "sintercard",
     .run = run_sintercard,
     .arity = -3,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_MOVABLEKEYS,
     .keys = {.numkeys_at = 1},
     .key_flags = "RO ACCESS",
     .categories = "set",
     .group = "set",
     .since = "7.0.0",
     .complexity = "O(N*K): the smallest set's N members are looked up in K sets",
     .summary = "Count the members that all of the sets have, up to a limit",
     .arguments = "i:numkeys k:key#0* i:limit=LIMIT?"},
};

const struct command_family set_algebra_family = {commands, COUNT_OF(commands)};
