/* json_call.h: what the JSON commands share: the document, the path, its matches and the limits.
 *
 * A command may write its reply while it still plans. Any error replaces the reply so far, and ends
 * the command: each function that returns false has already taken care of the reply. */
#pragma once

#include "storages/json/json_document.h"
#include "storages/json/json_edits.h"
#include "storages/json/json_select.h"

#define JSON_WRONG_TYPE "Existing key has wrong Redis type"
#define JSON_NO_KEY "ERR could not perform this operation on a key that doesn't exist"
#define JSON_NO_PATH "ERR Path does not exist"
#define JSON_NO_ARRAY JSON_NO_PATH " or not an array"
#define JSON_EXPECTED(kind) "WRONGTYPE wrong type of path value - expected " kind
#define JSON_TOO_LARGE_ERROR "ERR the document would exceed proto-max-bulk-len or 1 GiB"
#define JSON_TOO_DEEP "ERR recursion limit exceeded"

struct json_call {
    struct json_budget budget; /* first */
    uint64_t granted;          /* what the budget was at first */
    uint64_t path_limit;       /* what is left of the limit for paths, as of then */
    struct command_call *call;
    size_t reply_mark;
    size_t error_end; /* in the reply, if a limit has ended the plan; otherwise 0 */
    bool has_failed;
    bool is_admitted;  /* the command has been checked as a whole, so no limit applies any more */
    uint64_t overhead; /* the most that the plans so far add (json_document.h) */

    struct bytes key;
    struct item *item;      /* NULL: the key is absent */
    struct json_value root; /* zeroed then */

    struct json_path path;
    bool is_legacy;
    struct json_match *matches;
    uint32_t match_count, match_capacity;
    struct json_match first_match; /* `matches`, until there are two */

    struct buffer values; /* the parsed arguments, as canonical text */
    struct json_edits edits;
    /* The offsets of the values that the edits change: see json_touch(). */
    uint32_t touched_from, touched_to;
    bool is_touched;
};

void json_call_run(struct command_call *call, void (*run)(struct json_call *json));

/* Defines a command's function, run_NAME(), which calls NAME() with a struct json_call. */
#define JSON_COMMAND(name)                                                                         \
    static void run_##name(struct command_call *call) {                                            \
        json_call_run(call, name);                                                                 \
    }

/* --- errors: these return false --------------------------------------------------------------- */

bool json_fail(struct json_call *json, const char *error);
bool json_fail_arity(struct json_call *json);
/* Drops the reply so far. */
void json_rewind(struct json_call *json);

/* --- limits ----------------------------------------------------------------------------------- */

/* For work that is proportional to an argument or to the document. */
bool json_pay(struct json_call *json, uint64_t units) MUST_USE;
/* For linear work that is spent from the budget, and that the limit for paths may not cover. */
void json_raise_path_limit(struct json_call *json, uint64_t units);
/* allowance_require() or allowance_require_scratch(). */
bool json_require(struct json_call *json, bool (*require)(struct command_call *, uint64_t),
                  uint64_t bytes) MUST_USE;
/* Lifts all limits, and drops all errors from now on. Work is still counted. */
void json_admit_rest(struct json_call *json);
/* The largest document that the command may create. */
size_t json_size_max(const struct json_call *json);

/* --- arguments -------------------------------------------------------------------------------- */

/* Makes this the present key. False if it has another type. */
bool json_open(struct json_call *json, struct bytes key) MUST_USE;
/* The same for a key that was found already. `item` is NULL or a JSON document. */
void json_use_item(struct json_call *json, struct bytes key, struct item *item);

/* The path at this position, or the legacy root if the arguments end before it. */
struct bytes json_path_argument(const struct json_call *json, uint32_t at);
bool json_integer_argument(struct json_call *json, uint32_t at, int64_t *value) MUST_USE;

struct json_given {
    struct json_piece text; /* in json->values */
    uint32_t depth;
};

/* Appends an argument's canonical text to json->values, which edits can then insert. */
bool json_parse_value(struct json_call *json, struct bytes text, struct json_given *value) MUST_USE;
struct bytes json_given_text(const struct json_call *json, struct json_given value);

/* Parses the path without an error reply. */
bool json_try_path(struct json_call *json, struct bytes path, struct json_path_error *error);
bool json_set_path(struct json_call *json, struct bytes path) MUST_USE;

/* --- matches ---------------------------------------------------------------------------------- */

/* Evaluates the path on the present document, and appends all its matches, or only the first. */
bool json_add_matches(struct json_call *json, bool only_first) MUST_USE;
/* json_set_path(), and all matches. */
bool json_find(struct json_call *json, struct bytes path) MUST_USE;
/* Sorts the matches by offset, and drops those that equal another or lie within one. Their `rank`
 * is their earlier position. */
bool json_keep_outermost(struct json_call *json) MUST_USE;

/* --- rows ------------------------------------------------------------------------------------- */

extern const struct command_family json_read_family, json_write_family, json_update_family;

#define JSON_ROW(number, word, function, arguments_count)                                          \
    .id = (number), .name = "json." word, .run = (function), .arity = (arguments_count),           \
    .module = MODULE_JSON, .categories = "json", .group = "json"
#define JSON_ONE_KEY .keys = {.first = 1, .last = 1, .step = 1}, .prefetches_value = true
#define JSON_READS .place = COMMAND_READ, .flags = COMMAND_READONLY, .key_flags = "RO ACCESS"
#define JSON_REMOVES                                                                               \
    .place = COMMAND_LOG, .effect = EFFECT_OWN, .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,      \
    .key_flags = "RW ACCESS DELETE"
#define JSON_GROWS                                                                                 \
    .place = COMMAND_LOG, .effect = EFFECT_OWN, .flags = COMMAND_WRITE | COMMAND_DENYOOM,          \
    .growth = GROWTH_BY_VALUE, .key_flags = "RW ACCESS UPDATE"
#define JSON_COMPLEXITY                                                                            \
    "O(1) for each name or index in the path, O(N) for the N bytes that a wildcard or filter "     \
    "visits, and O(M) for the M bytes that are written or returned"
