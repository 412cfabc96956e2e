/* field_arguments.c: see field_arguments.h. */
#include "storages/map/field_arguments.h"

#include "storages/core/keyspace/field_schedule.h"

#define WRONG_COUNT "ERR wrong number of arguments"
#define FIELDS_TWICE "ERR FIELDS keyword specified multiple times"
#define FIELDS_MISSING "ERR missing FIELDS argument"

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

static bool refuse_unknown(struct command_call *call, uint32_t at) {
    enum { SHOWN_MAX = 1024 };
    struct bytes shown = bytes_slice(call->args[at], 0, SHOWN_MAX);
    reply_error_format(call->reply, "ERR unknown argument: %.*s", (int)shown.size, shown.data);
    return false;
}

/* --- parts that several commands have --------------------------------------------------------- */

/* Valkey accepts some malformed commands, and replicates them as they were sent. Its HSETEX with
 * FIELDS in place of the key is not accepted here, because Valkey also sends that when it has taken
 * a key such as "nx" for an option and dropped it. */
static bool is_lax(const struct command_call *call) {
    return call->is_imported ||
           (command_is_from_source(call) && command_has_level(call, LEVEL_OF_VALKEY_FIELDS));
}

static bool parse_deadline(struct command_call *call, uint32_t at, struct expiry_unit unit,
                           struct field_request *request) {
    int64_t value;
    struct deadline *deadline = &request->deadline;
    if (!command_integer(call, at, &value)) return false;
    if (value < 0) return refuse(call, "ERR invalid expire time, must be >= 0");
    bool fits = expiry_deadline(call, value, unit, deadline);
    deadline->is_date = unit.is_date; /* also in an import, which has no feature level yet */
    /* Valkey accepts later times. They are capped as in its RDB files. */
    if (fits && command_is_from_source(call) && unit.is_date &&
        deadline->at_ms > FIELD_DEADLINE_MAX_MS)
        deadline->at_ms = FIELD_DEADLINE_MAX_MS;
    if (!fits || deadline->at_ms > FIELD_DEADLINE_MAX_MS ||
        storages_wall_ms(call->storages, *deadline) > FIELD_DEADLINE_MAX_MS) {
        expiry_reply_invalid(call);
        return false;
    }
    /* A stored deadline is positive. That time has passed unless the clock shows 1969. */
    if (deadline->at_ms < 1) deadline->at_ms = 1;
    request->expiry = FIELD_EXPIRY_SET;
    return true;
}

/* Each of these starts at its keyword, at *at, and moves *at behind what it has read. */

static bool parse_fields(struct command_call *call, uint32_t *at, uint32_t step,
                         const char *bad_count_error, struct field_request *request) {
    int64_t count;
    if (!number_parse_i64(call->args[*at + 1], &count) || count < 1 || count > INT32_MAX)
        return refuse(call, bad_count_error);
    *at += 2;
    if (count * step > call->count - *at) return refuse(call, WRONG_COUNT);
    request->fields = (struct field_list){&call->args[*at], (uint32_t)count, step};
    *at += (uint32_t)count * step;
    return true;
}

static bool parse_expected(struct command_call *call, uint32_t *at, struct field_request *request) {
    enum { STEP = 3 };
    struct field_list *expected = &request->expected;
    if (expected->count > 0) return refuse(call, "ERR FIFEQ conditions must be adjacent");
    *expected = (struct field_list){&call->args[*at + 1], .step = STEP};
    for (; *at < call->count && command_option(call, *at, "fifeq"); *at += STEP) {
        if (call->count - *at < STEP) return refuse(call, "ERR FIFEQ requires a field and a value");
        expected->count++;
    }
    return true;
}

/* --- commands whose fields are their last arguments ------------------------------------------- */

static bool parse_last_fields(struct command_call *call, uint32_t at,
                              struct field_request *request) {
    int64_t count;
    if (call->count - at < 2 || !(command_option(call, at, "fields") || is_lax(call)))
        return refuse(call,
                      "ERR Mandatory argument FIELDS is missing or not at the right position");
    if (!command_at_least(call, at + 1, 1, "ERR Number of fields must be a positive integer",
                          &count))
        return false;
    if (count != call->count - at - 2)
        return refuse(call, "ERR The `numfields` parameter must match the number of arguments");
    request->fields = (struct field_list){&call->args[at + 2], (uint32_t)count, .step = 1};
    return true;
}

bool parse_field_names(struct command_call *call, struct field_request *request) {
    *request = (struct field_request){0};
    return parse_last_fields(call, 2, request);
}

bool parse_hgetdel(struct command_call *call, struct field_request *request) {
    uint32_t at = 2;
    *request = (struct field_request){0};
    return (is_lax(call) || parse_expected(call, &at, request)) &&
           parse_last_fields(call, at, request);
}

/* --- HEXPIRE ---------------------------------------------------------------------------------- */

static unsigned expire_condition(const struct command_call *call, uint32_t at) {
    if (command_option(call, at, "nx")) return IF_NO_DEADLINE;
    if (command_option(call, at, "xx")) return IF_DEADLINE;
    if (command_option(call, at, "gt")) return IF_LATER;
    return command_option(call, at, "lt") ? IF_EARLIER : 0;
}

/* Valkey allows XX with GT or LT, as EXPIRE does. */
static bool conditions_conflict(unsigned conditions) {
    if (conditions & IF_NO_DEADLINE) return conditions != IF_NO_DEADLINE;
    return (conditions & IF_LATER) != 0 && (conditions & IF_EARLIER) != 0;
}

static bool parse_hexpire_fields(struct command_call *call, uint32_t *at,
                                 struct field_request *request) {
    if (request->fields.count > 0) return refuse(call, FIELDS_TWICE);
    if (call->count - *at < 3)
        return refuse(call, "ERR FIELDS requires at least numfields and one field argument");
    return parse_fields(call, at, 1, "ERR Parameter `numFields` should be greater than 0", request);
}

bool parse_hexpire(struct command_call *call, struct expiry_unit unit,
                   struct field_request *request) {
    *request = (struct field_request){0};
    if (!parse_deadline(call, 2, unit, request)) return false;
    for (uint32_t at = 3; at < call->count;) {
        if (command_option(call, at, "fields")) {
            if (!parse_hexpire_fields(call, &at, request)) return false;
            continue;
        }
        unsigned condition = expire_condition(call, at);
        if (condition == 0) return refuse_unknown(call, at);
        request->conditions |= condition;
        at++;
    }
    if (request->fields.count == 0) return refuse(call, FIELDS_MISSING);
    if (conditions_conflict(request->conditions))
        return refuse(call, "ERR Multiple condition flags specified");
    return true;
}

/* --- HGETEX and HSETEX ------------------------------------------------------------------------ */

static const struct {
    const char *word;
    struct expiry_unit unit;
} expiry_options[] = {
    {"ex", {.is_seconds = true}},
    {"px", {0}},
    {"exat", {.is_seconds = true, .is_date = true}},
    {"pxat", {.is_date = true}},
};

static const struct expiry_unit *expiry_option(const struct command_call *call, uint32_t at) {
    for (size_t i = 0; i < COUNT_OF(expiry_options); i++)
        if (command_option(call, at, expiry_options[i].word)) return &expiry_options[i].unit;
    return NULL;
}

/* Where the two commands differ. */
struct ex_syntax {
    bool sets_values;
    const char *timeless_option; /* the expiry option without a time */
    enum field_expiry timeless_expiry;
};

static bool parse_expiry(struct command_call *call, uint32_t *at, const struct ex_syntax *syntax,
                         struct field_request *request) {
    const struct expiry_unit *unit = expiry_option(call, *at);
    uint32_t next = *at + (unit == NULL ? 1 : 2);
    if (next < call->count && bytes_equal_ignoring_case(call->args[*at], call->args[next]) &&
        is_lax(call)) {
        *at = next; /* The last repetition applies. */
        return true;
    }
    (*at)++;
    if (request->expiry != FIELD_EXPIRY_UNSTATED) {
        reply_error_format(call->reply,
                           "ERR Only one of EX, PX, EXAT, PXAT or %s arguments can be specified",
                           syntax->timeless_option);
        return false;
    }
    request->expiry = syntax->timeless_expiry;
    if (unit == NULL) return true;
    if (*at == call->count) return refuse(call, "ERR missing expire time");
    return parse_deadline(call, (*at)++, *unit, request);
}

static bool parse_set_condition(struct command_call *call, uint32_t *at,
                                struct field_request *request) {
    if (command_option(call, *at, "fifeq")) return parse_expected(call, at, request);
    bool is_fnx = command_option(call, *at, "fnx"), is_nx = command_option(call, *at, "nx");
    if (is_fnx || command_option(call, *at, "fxx")) {
        if (request->conditions & (IF_FIELDS_MISSING | IF_FIELDS_EXIST))
            return refuse(call, "ERR Only one of FXX or FNX arguments can be specified");
        request->conditions |= is_fnx ? IF_FIELDS_MISSING : IF_FIELDS_EXIST;
    } else if (is_nx || command_option(call, *at, "xx")) {
        if (request->conditions & (is_nx ? IF_KEY_EXISTS : IF_KEY_MISSING))
            return refuse(call, REPLY_SYNTAX_ERROR);
        request->conditions |= is_nx ? IF_KEY_MISSING : IF_KEY_EXISTS;
    } else {
        return refuse_unknown(call, *at);
    }
    (*at)++;
    return true;
}

static bool parse_ex_fields(struct command_call *call, uint32_t *at, const struct ex_syntax *syntax,
                            struct field_request *request) {
    if (request->fields.count > 0) return refuse(call, FIELDS_TWICE);
    if (call->count - *at < 2) {
        reply_error_format(call->reply, WRONG_COUNT " for '%s' command", call->command->name);
        return false;
    }
    return parse_fields(call, at, syntax->sets_values ? 2 : 1, "ERR invalid number of fields",
                        request);
}

static bool parse_ex_option(struct command_call *call, uint32_t *at, const struct ex_syntax *syntax,
                            struct field_request *request) {
    if (command_option(call, *at, "fields")) return parse_ex_fields(call, at, syntax, request);
    if (expiry_option(call, *at) != NULL || command_option(call, *at, syntax->timeless_option))
        return parse_expiry(call, at, syntax, request);
    return syntax->sets_values ? parse_set_condition(call, at, request) : refuse_unknown(call, *at);
}

static bool parse_ex(struct command_call *call, const struct ex_syntax *syntax,
                     struct field_request *request) {
    *request = (struct field_request){.deadline = no_deadline};
    for (uint32_t at = 2; at < call->count;)
        if (!parse_ex_option(call, &at, syntax, request)) return false;
    return request->fields.count > 0 || refuse(call, FIELDS_MISSING);
}

bool parse_hgetex(struct command_call *call, struct field_request *request) {
    static const struct ex_syntax syntax = {false, "PERSIST", FIELD_EXPIRY_REMOVE};
    return parse_ex(call, &syntax, request);
}

bool parse_hsetex(struct command_call *call, struct field_request *request) {
    static const struct ex_syntax syntax = {true, "KEEPTTL", FIELD_EXPIRY_KEEP};
    return parse_ex(call, &syntax, request);
}
