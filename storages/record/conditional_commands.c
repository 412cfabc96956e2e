/* conditional_commands.c: the commands for conditional writes on strings, other than SET: DELEX and
 * DELIFEQ, DIGEST, and MSETEX. */
#include "storages/record/conditional_commands.h"

#include "base/number.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/record/record_value.h"
#include "storages/record/set_options.h"
#include "storages/record/string_condition.h"

/* --- DELEX, DELIFEQ and DIGEST ---------------------------------------------------------------- */

static void delete_if(struct command_call *call, struct item *item,
                      struct string_condition condition) {
    enum condition_result result = string_condition_evaluate(call->storages, condition, item);
    if (result == CONDITION_BAD_DIGEST) {
        reply_error(call->reply, REPLY_BAD_DIGEST);
        return;
    }
    bool deletes = item != NULL && result == CONDITION_TRUE;
    if (deletes) {
        keyspace_delete_item(call, item);
        keyspace_changed(call, call->args[1], "del", 0);
        record_effect(call, call->args[1]);
    }
    reply_integer(call->reply, deletes);
}

static void run_delex_with_condition(struct command_call *call) {
    struct string_condition condition = {comparison_of_word(call->args[2]), call->args[3]};
    keyspace_note_source(call, call->args[1]);
    struct item *item = keyspace_find(call, call->args[1]);
    if (item == NULL)
        reply_integer(call->reply, 0);
    else if (item_type(item) != ITEM_RECORD)
        reply_error(call->reply, "ERR Key should be of string type if conditions are specified");
    else if (condition.comparison == COMPARISON_NONE)
        reply_error(call->reply, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    else
        delete_if(call, item, condition);
}

static void run_delex(struct command_call *call) {
    if (call->count == 2)
        delete_if(call, keyspace_find(call, call->args[1]), (struct string_condition){0});
    else if (call->count == 4)
        run_delex_with_condition(call);
    else
        reply_error(call->reply, "ERR wrong number of arguments for 'delex' command");
}

static void run_delifeq(struct command_call *call) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return;
    delete_if(call, item, (struct string_condition){COMPARISON_EQUAL, call->args[2]});
}

static void run_digest(struct command_call *call) {
    bool wrong_type;
    struct item *item = keyspace_find_typed(call, call->args[1], ITEM_RECORD, &wrong_type);
    if (wrong_type) return;
    char digest[STRING_DIGEST_SIZE];
    if (item == NULL)
        reply_null(call->reply);
    else
        reply_bulk(call->reply, string_digest(call->storages, item, digest));
}

/* --- MSETEX ----------------------------------------------------------------------------------- */

enum { FIRST_PAIR = 2 };

/* Finds the position after the last pair. False after an error reply. */
static bool parse_pairs_end(struct command_call *call, uint32_t *end) {
    int64_t pairs;
    if (!number_parse_i64(call->args[1], &pairs) || pairs < 1 || pairs > INT32_MAX) {
        reply_error(call->reply, "ERR invalid numkeys value");
        return false;
    }
    if (pairs > (call->count - FIRST_PAIR) / 2) {
        reply_error(call->reply, "ERR wrong number of key-value pairs");
        return false;
    }
    *end = FIRST_PAIR + 2 * (uint32_t)pairs;
    return true;
}

/* NX and XX must hold for every key. */
static bool may_set_all(struct command_call *call, uint32_t end, unsigned options) {
    if (!(options & (SET_NX | SET_XX))) return true;
    for (uint32_t at = FIRST_PAIR; at < end; at += 2) {
        bool exists = keyspace_find(call, call->args[at]) != NULL;
        if (options & (exists ? SET_NX : SET_XX)) return false;
    }
    return true;
}

/* cost_of_keys() covers only one key of a command that takes a key count. */
static void count_work(struct command_call *call, uint32_t end, unsigned options) {
    uint64_t per_key = cost_of_table_lookup(storages_db_size(call->storages, call->db));
    if (options & (SET_NX | SET_XX)) per_key *= 2;
    if (options & SET_DEADLINE) per_key += COST_INSERT;
    work_add(call->storages, (end - FIRST_PAIR) / 2 * per_key);
}

static void run_msetex(struct command_call *call) {
    enum { ALLOWED = SET_NX | SET_XX | SET_KEEPTTL | SET_DEADLINE };
    uint32_t end;
    struct set_request request;
    struct deadline deadline;
    if (!parse_pairs_end(call, &end) || !set_options_parse(call, end, ALLOWED, &request) ||
        !set_options_deadline(call, &request, &deadline))
        return;
    count_work(call, end, request.options);
    if (!may_set_all(call, end, request.options)) {
        reply_integer(call->reply, 0);
        return;
    }
    bool keep_deadline = (request.options & SET_LIFETIME) != 0; /* A new one replaces it below. */
    for (uint32_t at = FIRST_PAIR; at < end; at += 2) {
        struct bytes key = call->args[at], value = call->args[at + 1];
        struct item *item = keyspace_put_record(call, key, value, keep_deadline);
        if (deadline.at_ms >= 0) record_set_deadline(call, key, item, deadline);
        keyspace_changed(call, key, "set", record_value_detail(value)); /* Redis's order */
        record_effect(call, key);
    }
    reply_integer(call->reply, 1);
}

/* --- rows ------------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 50,
     .name = "delex",
     .run = run_delex,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE VARIABLE_FLAGS",
     .categories = "string",
     .group = "string",
     .since = "8.4.0",
     .complexity = "O(1), or O(N) to compare a string of N bytes",
     .summary = "Delete a key if its value or its digest meets a condition",
     .arguments = "k:key#0 o:condition?(" COMPARISON_ARGUMENTS ")"},
    {.id = 51,
     .name = "delifeq",
     .run = run_delifeq,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW ACCESS DELETE",
     .key_notes = "ACCESS because the reply reveals whether the key had the value",
     .categories = "string",
     .group = "string",
     .since = "9.0.0",
     .complexity = "O(N) for a string of N bytes",
     .summary = "Delete a key if it holds the given string",
     .arguments = "k:key#0 s:value"},
    {.id = 52,
     .name = "digest",
     .run = run_digest,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "string",
     .group = "string",
     .since = "8.4.0",
     .complexity = "O(N) for a string of N bytes",
     .summary = "Return a 64-bit hash of a string, for use with IFDEQ and IFDNE",
     .arguments = "k:key#0"},
    {.id = 53,
     .name = "msetex",
     .run = run_msetex,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_MOVABLEKEYS,
     .keys = {.numkeys_at = 1, .step = 2},
     .key_flags = "OW UPDATE",
     .categories = "string",
     .tips = "request_policy:multi_shard response_policy:all_succeeded",
     .group = "string",
     .since = "8.4.0",
     .complexity = "O(N) for N keys, plus that of EXPIRE for each",
     .summary = "Set several strings, all or none, with a common expiry",
     .arguments = "i:numkeys b:data*(k:key#0 s:value) o:condition?(t:nx=NX t:xx=XX) "
                  "o:expiration?(" SET_DEADLINE_ARGUMENTS " t:keepttl=KEEPTTL)"},
};

const struct command_family conditional_family = {commands, COUNT_OF(commands)};
