/* temporary.c: see temporary.h. */
#include "storages/search/query/temporary.h"

#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/query/definition_commands.h"

enum { REPORT_DELAY_MS = 500 }; /* until a query in the last moment has reached the log */

bool temporary_is_due(const struct storages *storages, const struct schema *schema,
                      int64_t now_ms) {
    if (schema->idle_seconds == 0) return false;
    int64_t used_ms = schemas_extras(storages, schema)->used_ms;
    return used_ms < now_ms &&
           (now_ms - used_ms - REPORT_DELAY_MS) / 1000 >= (int64_t)schema->idle_seconds;
}

static bool note_use(struct command_call *call, struct bytes name) {
    const struct schema *schema = schemas_find_index(call->storages, name);
    work_add(call->storages, COST_KEY);
    if (schema == NULL || schema->idle_seconds == 0) return false;
    schemas_extras(call->storages, schema)->used_ms = call->storages->now_ms;
    return true;
}

static void expire(struct command_call *call) {
    const struct schema *schema = schemas_find_index(call->storages, call->args[2]);
    bool is_due =
        schema != NULL && temporary_is_due(call->storages, schema, call->storages->now_ms);
    if (!is_due || definition_drop(call, schema, definition_may_delete_keys(call, schema)))
        reply_integer(call->reply, is_due);
}

static void run_temporary(struct command_call *call) {
    if (command_option(call, 1, "USED")) {
        int64_t count = 0;
        for (uint32_t at = 2; at < call->count; at++)
            count += note_use(call, call->args[at]);
        reply_integer(call->reply, count);
    } else if (command_option(call, 1, "EXPIRE") && call->count == 3) {
        expire(call);
    } else {
        reply_error(call->reply, "ERR syntax error");
    }
}

static const struct command commands[] = {
    {SEARCH_ROW(1126, "ft._temporary", run_temporary, -3), .scope = SCOPE_REFUSED,
     .place = COMMAND_LOG, .effect = EFFECT_OWN,
     .flags =
         COMMAND_WRITE | COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS | COMMAND_INTERNAL,
     .categories = "= admin dangerous", .since = "8.0.0",
     .complexity = "O(N) for N indexes, or for the N keys of database 0 if an index expires",
     .summary = "Report queries of temporary indexes, or drop one that has expired",
     .arguments = "o:action(t:used=USED t:expire=EXPIRE) s:index*"},
};

const struct command_family temporary_family = {commands, COUNT_OF(commands)};
