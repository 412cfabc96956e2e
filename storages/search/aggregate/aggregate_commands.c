/* aggregate_commands.c: FT.AGGREGATE, FT.HYBRID and FT.CURSOR.
 *
 * FT.CURSOR is one row without subcommands: below LEVEL_OF_AGGREGATION, ACL rules such as
 * +ft.cursor|read were stored as rules about a first argument, and they have to stay valid. */
#include "storages/search/aggregate/aggregate_commands.h"

#include <inttypes.h>

#include "storages/core/keyspace/storages.h"
#include "storages/search/aggregate/execution.h"
#include "storages/search/aggregate/hybrid.h"
#include "storages/search/aggregate/page.h"
#include "storages/search/query/cursors.h"
#include "storages/search/query/definition_commands.h"

/* --- FT.AGGREGATE and FT.HYBRID --------------------------------------------------------------- */

/* In Redis the limit applies to each page, so programs give no TIMEOUT however many rows they read.
 */
enum { CURSOR_TIMEOUT_FACTOR = 4 };

static void answer(struct pipeline *pipeline, struct query_access *access) {
    struct query_environment environment = {
        .schema = access->schema,
        .analyzer = index_analyzer(access->index),
        .settings = storages_settings(pipeline->evaluation->call->storages),
        .guard = &access->guard};
    struct search_request request = {0};
    if (pipeline_parse_query(pipeline, &environment, &request)) {
        if (request.timeout_ms >= 0)
            query_set_timeout(access, request.timeout_ms);
        else if (pipeline->cursor.is_wanted)
            query_set_timeout(access,
                              environment.settings->search_timeout_ms * CURSOR_TIMEOUT_FACTOR);
        if (pipeline->hybrid == NULL || hybrid_resolve(pipeline, &request, &environment))
            execution_run(pipeline, &request);
    }
    search_request_clear(&request);
}

static bool parse(struct pipeline *pipeline, const struct command_call *call,
                  struct hybrid *hybrid) {
    if (hybrid != NULL) return hybrid_parse(hybrid, pipeline, call->args + 2, call->count - 2);
    pipeline_pass_to_query(pipeline, call->args + 2, 1);
    return pipeline_parse(pipeline, call->args + 3, call->count - 3);
}

static void run_pipeline(struct command_call *call, struct hybrid *hybrid) {
    struct query_access access;
    if (!query_begin(&access, call)) return;
    struct evaluation evaluation;
    evaluation_init(&evaluation, call, &access);
    struct pipeline pipeline = {.evaluation = &evaluation};
    if (parse(&pipeline, call, hybrid)) answer(&pipeline, &access);
    if (pipeline.error.size > 0 && !evaluation_has_stopped(&evaluation))
        query_fail(&access, call, pipeline.error.data);
    pipeline_clear(&pipeline);
    evaluation_clear(&evaluation);
    query_end(&access, call);
}

static void run_aggregate(struct command_call *call) {
    run_pipeline(call, NULL);
}

static void run_hybrid(struct command_call *call) {
    struct hybrid hybrid = {0};
    run_pipeline(call, &hybrid);
    hybrid_clear(&hybrid);
}

/* --- FT.CURSOR: it needs no contents of the index, so it never waits for a backlog -------------
 */

static void reply_page(struct reply *reply, struct cursor *cursor) {
    struct cursor_summary summary = cursor_summary(cursor);
    uint64_t count = summary.rows_left < summary.page_rows ? summary.rows_left : summary.page_rows;
    struct page page = page_begin(reply, summary.total, true);
    for (uint64_t i = 0; i < count; i++)
        page_add_encoded(&page, cursor_take_row(cursor));
    page_end(&page, count == summary.rows_left ? 0 : summary.id);
}

static void read_cursor(struct command_call *call, const struct schema *schema, uint64_t id) {
    int64_t page_rows = 0;
    if (call->count == 6 && (!number_parse_i64(call->args[5], &page_rows) || page_rows < 0)) {
        reply_error(call->reply, "Bad value for COUNT: expected an integer of 0 or more");
        return;
    }
    struct cursor *cursor = cursors_open(cursors_of(call->storages), schema, id);
    if (cursor == NULL) {
        reply_error_format(call->reply, "Cursor not found, id: %" PRIu64, id);
        return;
    }
    query_note_use(call, schema);
    if (page_rows > 0) cursor_set_page_rows(cursor, (uint64_t)page_rows);
    reply_page(call->reply, cursor);
    cursor_close(cursor, cursor_summary(cursor).rows_left == 0);
}

static void delete_cursor(struct command_call *call, const struct schema *schema, uint64_t id) {
    struct cursor *cursor = cursors_open(cursors_of(call->storages), schema, id);
    if (cursor == NULL) {
        reply_error(call->reply, "Cursor does not exist");
        return;
    }
    cursor_close(cursor, true);
    reply_ok(call->reply);
}

/* A transaction runs on every node, but only the node that has the cursor finds its id. That node
 * must keep the page if it is not the one that replies. */
static void run_cursor(struct command_call *call) {
    CHECK(!call->in_script || call->only_reads); /* src/lua/caller.c */
    bool is_read = command_option(call, 1, "READ") &&
                   (call->count == 4 || (call->count == 6 && command_option(call, 4, "COUNT")));
    if (!is_read && !(command_option(call, 1, "DEL") && call->count == 4)) {
        reply_error(call->reply, "ERR syntax error: use FT.CURSOR READ index id [COUNT count], or "
                                 "DEL index id");
        return;
    }
    const struct schema *schema = query_find_schema(call, call->args[2]);
    if (schema == NULL || (is_read && reply_is_discarded(call->reply))) return;
    uint64_t id;
    cursors_review(cursors_of(call->storages), call->storages);
    if (!number_parse_u64(call->args[3], &id))
        reply_error(call->reply, "Bad cursor ID");
    else if (is_read)
        read_cursor(call, schema, id);
    else
        delete_cursor(call, schema, id);
}

/* The index is the argument after the subcommand. */
static bool prefixes_of_cursor(const struct storages *storages, const struct bytes *args,
                               uint32_t count, struct buffer *prefixes) {
    return prefixes_of_named_index(storages, args + 1, count - 1, prefixes);
}

/* clang-format off */
#define LOAD_ARGUMENT "b:load=LOAD?(s:count b:fields?*(s:identifier s:name=AS?)) "
#define STEP_ARGUMENTS \
    "b:groupby=GROUPBY?*+(i:count s:property?* b:reduce=REDUCE?*+(s:function i:count " \
    "s:argument?* s:name=AS?)) b:sortby=SORTBY?(i:count b:keys*(s:property " \
    "o:order?(t:asc=ASC t:desc=DESC)) i:count=MAX?) b:apply=APPLY?*+(s:expression s:name=AS?) " \
    "s:filter=FILTER?*+ b:limit=LIMIT?(i:offset i:count) "

static const struct command commands[] = {
    {SEARCH_ROW(1132, "ft.aggregate", run_aggregate, -3), .scope = SCOPE_REFUSED,
     .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_READS_INDEX,
     .key_prefixes = prefixes_of_named_index, .categories = "= read fast search", .since = "1.1.0",
     .complexity = "O(N log N) where N is the number of documents that match the query",
     .summary = "Group, compute and sort the results of a query",
     .arguments = "s:index s:query t:verbatim=VERBATIM? t:addscores=ADDSCORES? s:scorer=SCORER? "
                  "i:factor=BM25STD_TANH_FACTOR? "
                  LOAD_ARGUMENT "i:timeout=TIMEOUT? " STEP_ARGUMENTS
                  "b:cursor=WITHCURSOR?(i:count=COUNT? i:milliseconds=MAXIDLE?) "
                  "b:params=PARAMS?(i:count b:pairs*(s:name s:value)) i:dialect=DIALECT?"},
    {SEARCH_ROW(COMMAND_ID_FT_CURSOR, "ft.cursor", run_cursor, -4), .scope = SCOPE_REFUSED,
     .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_READS_INDEX,
     .key_prefixes = prefixes_of_cursor, .categories = "= read search", .since = "1.1.0",
     .complexity = "O(N) where N is the number of rows that it returns",
     .summary = "Read the next rows of a cursor of FT.AGGREGATE, or delete it",
     .arguments = "o:action(t:read=READ t:del=DEL) s:index i:cursor_id i:count=COUNT?"},
    {SEARCH_ROW(1134, "ft.hybrid", run_hybrid, -7), .scope = SCOPE_REFUSED,
     .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_READS_INDEX,
     .key_prefixes = prefixes_of_named_index, .categories = "= read search", .since = "8.4.0",
     .complexity = "O(N+M) where N and M are the costs of the text and the vector search",
     .summary = "Merge the results of a text search and a vector search",
     .arguments = "s:index b:search=SEARCH(s:query s:scorer=SCORER? s:name=YIELD_SCORE_AS?) "
                  "b:vsim=VSIM(s:field s:vector o:method?(b:knn=KNN(i:count i:k=K "
                  "i:ef_runtime=EF_RUNTIME? d:ratio=SHARD_K_RATIO?) b:range=RANGE(i:count "
                  "d:radius=RADIUS d:epsilon=EPSILON?)) b:filter=FILTER?(i:count? s:query "
                  "s:policy=POLICY? i:size=BATCH_SIZE?) s:name=YIELD_SCORE_AS?) "
                  "b:combine=COMBINE?(o:method(b:rrf=RRF(i:count d:constant=CONSTANT?) "
                  "b:linear=LINEAR(i:count b:weights?(d:alpha=ALPHA d:beta=BETA))) "
                  "i:window=WINDOW? s:name=YIELD_SCORE_AS?) " LOAD_ARGUMENT STEP_ARGUMENTS
                  "t:nosort=NOSORT? b:params=PARAMS(i:count b:pairs*(s:name s:value)) "
                  "i:timeout=TIMEOUT?"},
};
/* clang-format on */

const struct command_family aggregate_family = {commands, COUNT_OF(commands)};
