/* document_commands.c: FT.GET and FT.MGET return the hashes that are in an index. */
#include "storages/map/map_access.h"
#include "storages/search/inspection/inspection_commands.h"
#include "storages/search/query/definition_commands.h"
#include "storages/search/query/search_reply.h"

enum { COST_OF_LOOKUP = 120, COST_OF_PAIR = 8 };

/* The reply is an array in RESP3 too. */
static void reply_document(struct loader *loader, struct bytes key) {
    struct evaluation *evaluation = loader->evaluation;
    struct command_call *call = evaluation->call;
    if (!guard_spend(evaluation->guard, COST_OF_LOOKUP + evaluation_cost_of_bytes(key.size)))
        return;
    struct ranked_row row = {.document = index_find_key(evaluation->index, key), .key = key};
    if (row.document == DOCUMENT_END) {
        reply_null(call->reply);
        return;
    }
    loader_open_result(loader, &row);
    struct map_walk walk = map_walk(loader_open_hash(loader, row.document));
    bool has_due_fields = map_has_due_fields(call, walk.map);
    size_t mark = reply_deferred_open(call->reply);
    uint64_t count = 0;
    struct map_pair pair;
    while (guard_spend(evaluation->guard, COST_OF_PAIR) && map_walk_next(&walk, &pair)) {
        if (has_due_fields && !map_is_live_at(call, walk.map, walk.next - 1)) continue;
        count += search_reply_text(evaluation, pair.field);
        count += search_reply_text(evaluation, pair.value);
    }
    if (!evaluation_has_stopped(evaluation)) reply_deferred_array(call->reply, mark, count);
}

static void reply_documents(struct command_call *call, bool as_array) {
    struct query_access access;
    if (!query_begin(&access, call)) return;
    if (access.schema->is_json) {
        query_fail(&access, call, "ERR the index has JSON documents: use JSON.GET or JSON.MGET");
    } else {
        struct evaluation evaluation;
        evaluation_init(&evaluation, call, &access);
        struct loader loader = {.evaluation = &evaluation, .distances = &(struct distances){0}};
        if (as_array) reply_array(call->reply, call->count - 2);
        for (uint32_t at = 2; at < call->count && !evaluation_has_stopped(&evaluation); at++)
            reply_document(&loader, call->args[at]);
        loader_clear(&loader);
        evaluation_clear(&evaluation);
    }
    query_end(&access, call);
}

static void run_get(struct command_call *call) {
    reply_documents(call, false);
}

static void run_mget(struct command_call *call) {
    reply_documents(call, true);
}

#define DOCUMENT_ROW                                                                               \
    .scope = SCOPE_REFUSED, .place = COMMAND_READ,                                                 \
    .flags = COMMAND_READONLY | COMMAND_READS_INDEX, .key_prefixes = prefixes_of_named_index,      \
    .categories = "= read search", .since = "1.0.0",                                               \
    .complexity = "O(N) where N is the number of fields that it returns"

static const struct command commands[] = {
    {SEARCH_ROW(1138, "ft.get", run_get, 3), DOCUMENT_ROW,
     .summary = "Get a hash if it is in an index", .arguments = "s:index s:key"},
    {SEARCH_ROW(1139, "ft.mget", run_mget, -3), DOCUMENT_ROW,
     .summary = "Get the hashes that are in an index", .arguments = "s:index s:key*"},
};

const struct command_family document_family = {commands, COUNT_OF(commands)};
