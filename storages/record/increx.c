/* increx.c: INCREX, an increment with bounds and an expiry.
 *
 * The reply is the new value and the increment that was applied. A sum outside the bounds changes
 * nothing, not even the expiry, unless SATURATE clamps it to the nearer bound. */
#include "storages/record/increx.h"

#include <float.h>
#include <math.h>

#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/expiry.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/record/record_value.h"
#include "storages/record/set_options.h"

/* Only the member that increx.is_float selects is used. */
struct number {
    int64_t integer;
    long double real;
};

struct increx {
    struct command_call *call;
    bool is_float, saturates;
    bool keeps_expiry;                  /* ENX: only a key without an expiry gets the new one */
    uint32_t by_at, lower_at, upper_at; /* argument positions; 0: not given */
    struct number by, lower, upper;
    struct set_request lifetime;
    struct deadline deadline;
};

/* --- arguments: each function returns false after an error reply ------------------------------ */

static bool refuse(const struct increx *increx, const char *text) {
    reply_error(increx->call->reply, text);
    return false;
}

/* Leaves the default in *number if `at` is 0. */
static bool parse_number(const struct increx *increx, uint32_t at, const char *name,
                         struct number *number) {
    struct command_call *call = increx->call;
    if (at == 0) return true;
    if (increx->is_float) {
        work_add(call->storages, cost_of_parsing(call->args[at]));
        if (number_parse_long_double(call->args[at], &number->real)) return true;
        reply_error_format(call->reply, "ERR %s is not a valid float", name);
    } else {
        if (number_parse_i64(call->args[at], &number->integer)) return true;
        reply_error_format(call->reply, "ERR %s is not an integer or out of range", name);
    }
    return false;
}

/* Moves *at to the option's value and stores that position, unless one is stored already. */
static bool take_value(struct increx *increx, uint32_t *at, uint32_t *position) {
    if (*position != 0 || *at + 1 == increx->call->count) return refuse(increx, REPLY_SYNTAX_ERROR);
    *position = ++*at;
    return true;
}

static bool take_flag(struct increx *increx, bool *flag) {
    if (*flag) return refuse(increx, REPLY_SYNTAX_ERROR);
    *flag = true;
    return true;
}

static bool take_increment(struct increx *increx, uint32_t *at, bool is_float) {
    increx->is_float = is_float;
    if (!take_value(increx, at, &increx->by_at)) return false;
    if (!parse_number(increx, increx->by_at, "Increment", &increx->by)) return false;
    return !isinf(increx->by.real) || refuse(increx, "ERR BYFLOAT increment cannot be Infinity");
}

static bool take_lifetime(struct increx *increx, uint32_t *at) {
    unsigned option = set_options_find(increx->call, *at, SET_DEADLINE | SET_PERSIST);
    if (option == 0 || increx->lifetime.options != 0) return refuse(increx, REPLY_SYNTAX_ERROR);
    increx->lifetime.options = option;
    return option == SET_PERSIST || take_value(increx, at, &increx->lifetime.deadline_at);
}

static bool take_option(struct increx *increx, uint32_t *at) {
    const struct command_call *call = increx->call;
    if (command_option(call, *at, "byint")) return take_increment(increx, at, false);
    if (command_option(call, *at, "byfloat")) return take_increment(increx, at, true);
    if (command_option(call, *at, "lbound")) return take_value(increx, at, &increx->lower_at);
    if (command_option(call, *at, "ubound")) return take_value(increx, at, &increx->upper_at);
    if (command_option(call, *at, "saturate")) return take_flag(increx, &increx->saturates);
    if (command_option(call, *at, "enx")) return take_flag(increx, &increx->keeps_expiry);
    return take_lifetime(increx, at);
}

static bool parse_arguments(struct increx *increx) {
    for (uint32_t at = 2; at < increx->call->count; at++) {
        if (!take_option(increx, &at)) return false;
        if (increx->keeps_expiry && increx->lifetime.options == SET_PERSIST)
            return refuse(increx, REPLY_SYNTAX_ERROR);
    }
    if (!parse_number(increx, increx->lower_at, "LBOUND", &increx->lower)) return false;
    if (!parse_number(increx, increx->upper_at, "UBOUND", &increx->upper)) return false;
    if (increx->lower.integer > increx->upper.integer || increx->lower.real > increx->upper.real)
        return refuse(increx, "ERR LBOUND can't be greater than UBOUND");
    if (increx->keeps_expiry && increx->lifetime.deadline_at == 0)
        return refuse(increx, "ERR ENX flag requires an expiration");
    return set_options_deadline(increx->call, &increx->lifetime, &increx->deadline);
}

/* --- the expiry ------------------------------------------------------------------------------- */

static bool sets_deadline(const struct increx *increx, const struct item *item) {
    if (increx->deadline.at_ms < 0) return false;
    return !increx->keeps_expiry || item == NULL || item_deadline(item).at_ms < 0;
}

/* True if the new expiry is in the past. The key is then deleted instead of written. */
static bool delete_if_expired(const struct increx *increx, struct item *item) {
    struct command_call *call = increx->call;
    if (!sets_deadline(increx, item) || !expiry_has_passed(call, increx->deadline)) return false;
    if (item != NULL) {
        keyspace_delete_item(call, item);
        keyspace_changed(call, call->args[1], "del", 0);
        record_effect(call, call->args[1]);
    }
    return true;
}

/* Ends a write of the new value. */
static void update_expiry(const struct increx *increx, struct item *item) {
    struct command_call *call = increx->call;
    if (sets_deadline(increx, item))
        record_set_deadline(call, call->args[1], item, increx->deadline);
    else if (increx->lifetime.options == SET_PERSIST)
        record_persist(call, item);
    record_effect(call, call->args[1]);
}

/* --- the increment ---------------------------------------------------------------------------- */

static void reply_integers(struct command_call *call, int64_t value, int64_t applied) {
    reply_array(call->reply, 2);
    reply_integer(call->reply, value);
    reply_integer(call->reply, applied);
}

static void add_integer(const struct increx *increx, struct item *item) {
    struct command_call *call = increx->call;
    int64_t old, applied;
    if (!record_integer(call, item, &old)) return;
    __int128 sum = (__int128)old + increx->by.integer, value = sum;
    if (sum < increx->lower.integer) value = increx->lower.integer;
    if (sum > increx->upper.integer) value = increx->upper.integer;
    if (value != sum && !increx->saturates) {
        reply_integers(call, old, 0);
        return;
    }
    if (__builtin_sub_overflow((int64_t)value, old, &applied)) {
        reply_error(call->reply, "ERR applied increment would overflow");
        return;
    }
    if (!delete_if_expired(increx, item))
        update_expiry(increx, record_store_integer(call, item, (int64_t)value));
    reply_integers(call, (int64_t)value, applied);
}

/* A long double is printed without an exponent, so a large one has thousands of digits. */
static uint64_t cost_of_printing_long(long double value) {
    int exponent;
    (void)frexpl(value, &exponent);
    uint64_t digits = exponent > 0 ? (uint64_t)exponent / 3 : 0;
    return COST_LONG_DOUBLE / 2 + digits * COST_VISIT;
}

static void reply_floats(struct command_call *call, long double value, long double applied) {
    work_add(call->storages, cost_of_printing_long(value) + cost_of_printing_long(applied));
    reply_array(call->reply, 2);
    reply_long_double(call->reply, value);
    reply_long_double(call->reply, applied);
}

/* The stored value, 0 for a missing key. False after an error reply. */
static bool read_float(const struct increx *increx, const struct item *item, long double *value) {
    char scratch[RECORD_SCRATCH_SIZE];
    *value = 0;
    if (item == NULL) return true;
    if (!number_parse_long_double(record_bytes(item, scratch), value))
        return refuse(increx, REPLY_NOT_FLOAT);
    return !isinf(*value) || refuse(increx, "ERR value cannot be Infinity");
}

static void add_float(const struct increx *increx, struct item *item) {
    struct command_call *call = increx->call;
    long double old;
    if (!read_float(increx, item, &old)) return;
    long double sum = old + increx->by.real, value = sum;
    if (sum < increx->lower.real) value = increx->lower.real;
    if (sum > increx->upper.real) value = increx->upper.real;
    if ((value != sum || isinf(sum)) && !increx->saturates) {
        reply_floats(call, old, 0);
        return;
    }
    long double applied = value - old;
    if (isinf(applied)) {
        reply_error(call->reply, "ERR applied increment would be Infinity");
        return;
    }
    char text[NUMBER_LONG_DOUBLE_TEXT_MAX];
    struct bytes printed = bytes_of(text, number_print_long_double(text, value));
    work_add(call->storages, cost_of_printing_long(value));
    if (!delete_if_expired(increx, item))
        update_expiry(increx, record_store_float(call, item, printed));
    reply_floats(call, value, applied);
}

static void run_increx(struct command_call *call) {
    struct increx increx = {.call = call,
                            .by = {.integer = 1},
                            .lower = {INT64_MIN, -LDBL_MAX},
                            .upper = {INT64_MAX, LDBL_MAX}};
    if (!parse_arguments(&increx)) return;
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return;
    if (increx.is_float)
        add_float(&increx, item);
    else
        add_integer(&increx, item);
}

static const struct command commands[] = {
    {.id = 54,
     .name = "increx",
     .run = run_increx,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS UPDATE",
     .categories = "string",
     .group = "string",
     .since = "8.8.0",
     .complexity = "O(1)",
     .summary = "Add to a number within bounds, and set or remove its expiry",
     .arguments = "k:key#0 o:increment?(d:float=BYFLOAT i:integer=BYINT) t:saturate=SATURATE? "
                  "s:lowerbound=LBOUND? s:upperbound=UBOUND? "
                  "o:expiration?(" SET_DEADLINE_ARGUMENTS " t:persist=PERSIST) t:enx=ENX?"},
};

const struct command_family increx_family = {commands, COUNT_OF(commands)};
