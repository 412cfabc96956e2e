/* query_access.c: see query_access.h. */
#include "storages/search/query/query_access.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/search/schema/schema_set.h"

enum {
    NAME_SHOWN_BYTES = 128,
    /* The estimate of a backlog can be too low. A query is deferred after this time. */
    CATCH_UP_MAX_US = 20 * 1000,
    /* FT.INFO tries to complete a scan that is at most so many times a query's backlog. */
    DESCRIBED_BACKLOG_FACTOR = 10,
};

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t elapsed_us(const struct search_guard *guard) {
    if (guard_has_clock(guard)) return guard->host->now_us(guard->host) - guard->began_us;
    if (guard->stop != GUARD_RUNNING) return guard->estimated_us;
    return guard->estimated_us +
           (uint64_t)(GUARD_UNITS_PER_CHECK - guard->until_check) / GUARD_UNITS_PER_US;
}

static int shown_size(struct bytes name) {
    return (int)smaller(name.size, NAME_SHOWN_BYTES);
}

/* --- the node's part -------------------------------------------------------------------------- */

static struct query_grant ask_host(struct search_host *host) {
    if (host != NULL && host->begin_query != NULL) return host->begin_query(host);
    return (struct query_grant){.limit_us = UINT64_MAX};
}

/* Other nodes do not run the query, so its work is not counted here either. */
static void finish(struct query_access *access, struct command_call *call,
                   enum query_result result) {
    struct search_host *host = call->storages->search_host;
    call->storages->work.done = access->work_before;
    if (host == NULL || host->end_query == NULL) return;
    struct query_outcome outcome = {result, access->schema,
                                    access->catch_up_us + elapsed_us(&access->guard),
                                    access->guard.stop == GUARD_LACKS_FIELD};
    host->end_query(host, &outcome);
}

static bool defer(struct query_access *access, struct command_call *call) {
    call->has_failed = true;
    finish(access, call, QUERY_DEFERRED);
    return false;
}

/* --- beginning -------------------------------------------------------------------------------- */

const struct schema *query_find_schema(struct command_call *call, struct bytes name) {
    const struct schema *schema = schemas_find(call->storages, name);
    if (schema != NULL && call->db == 0) return schema;
    if (schema != NULL)
        reply_error(call->reply, "ERR search indexes exist only in database 0: use SELECT 0");
    else
        reply_error_format(call->reply, "%.*s: no such index", shown_size(name), name.data);
    return NULL;
}

static bool refuse(struct query_access *access, struct command_call *call) {
    struct bytes name = access->schema->name;
    if (access->state == INDEX_OUT_OF_MEMORY)
        reply_error_format(call->reply,
                           "OOM the index '%.*s' does not fit in this node's memory: delete keys, "
                           "raise the memory limit, or drop the index",
                           shown_size(name), name.data);
    else if (access->state == INDEX_DISABLED)
        reply_error_format(call->reply,
                           "ERR the index '%.*s' is disabled on this node, because indexing "
                           "crashed twice: use another node, or restart this one to try again",
                           shown_size(name), name.data);
    else
        reply_error_format(call->reply,
                           "ERR the index '%.*s' is still being built, and this transaction "
                           "or script cannot wait for it",
                           shown_size(name), name.data);
    finish(access, call, access->state == INDEX_SCANNING ? QUERY_TIMED_OUT : QUERY_ANSWERED);
    return false;
}

/* The backlog is not the query's own work, so the query's time begins afterwards. */
static void start_guard(struct query_access *access, struct command_call *call) {
    const struct storages_settings *settings = &call->storages->settings;
    uint64_t room = allowance_scratch_room(call);
    if (room < MEMBER_MINIMUM_BYTES) room = MEMBER_MINIMUM_BYTES;
    access->catch_up_us = elapsed_us(&access->guard);
    access->timeout_max_ms =
        call->storages->level >= LEVEL_OF_LONG_QUERIES ? QUERY_LONG_MS : QUERY_SHORT_MS;
    access->guard = guard_begin(call->storages->search_host, 0,
                                smaller((uint64_t)settings->search_query_memory, room));
    query_set_timeout(access, settings->search_timeout_ms);
}

/* FT.INFO does not wait for a scan. A short one is completed, so that its counts are final. */
static void open_scanning(struct query_access *access, struct command_call *call) {
    access->guard.limit_us = CATCH_UP_MAX_US;
    access->state = INDEX_SCANNING;
    if (indexes_backlog(call->storages, access->schema) <=
        DESCRIBED_BACKLOG_FACTOR * access->grant.backlog_max)
        access->state = indexes_open(call, access->schema, &access->guard, &access->index);
}

/* Returns false if the query has to wait. */
static bool catch_up(struct query_access *access, struct command_call *call, bool describes) {
    struct storages *storages = call->storages;
    const struct schema *schema = access->schema;
    const struct query_grant *grant = &access->grant;
    if (describes && grant->backlog_max > 0 &&
        indexes_report(storages, schema).state == INDEX_SCANNING) {
        open_scanning(access, call);
        return true;
    }
    if (!grant->may_defer || indexes_backlog(storages, schema) <= grant->backlog_max)
        access->state = indexes_open(call, schema, &access->guard, &access->index);
    else if (indexes_backlog_of_old_fields(storages, schema) <= grant->backlog_max)
        access->state = indexes_open_old_fields(call, schema, &access->guard, &access->index);
    else
        access->state = INDEX_SCANNING;
    return access->state != INDEX_SCANNING;
}

static bool open_index(struct query_access *access, struct command_call *call, bool describes) {
    /* A script in the log runs on every node (src/lua/caller.c). */
    CHECK(!call->in_script || call->only_reads);
    struct storages *storages = call->storages;
    *access = (struct query_access){.schema = query_find_schema(call, call->args[1]),
                                    .work_before = storages->work.done,
                                    .errors_before = call->reply->errors};
    if (access->schema == NULL || reply_is_discarded(call->reply)) return false;
    access->reply_mark = call->reply->out->size;

    struct query_grant grant = access->grant = ask_host(storages->search_host);
    access->guard = guard_begin(storages->search_host,
                                grant.may_defer ? CATCH_UP_MAX_US : grant.limit_us, UINT64_MAX);
    if (grant.may_defer && grant.limit_us == 0) return defer(access, call);
    if (grant.limit_us == 0) {
        access->guard.stop = GUARD_TIMED_OUT;
        query_end(access, call);
        return false;
    }

    if (!catch_up(access, call, describes))
        return grant.may_defer ? defer(access, call) : refuse(access, call);
    start_guard(access, call);
    return true;
}

void query_note_use(struct command_call *call, const struct schema *schema) {
    if (UNLIKELY(schema->idle_seconds > 0))
        schemas_extras(call->storages, schema)->has_unreported_query = true;
}

static bool refuse_incomplete(struct query_access *access, struct command_call *call,
                              struct bytes key) {
    struct bytes name = access->schema->name;
    reply_error_format(call->reply,
                       "ERR the paths or the FILTER of the index '%.*s' need too much work or "
                       "memory for the key '%.*s': simplify them, or change or delete that key",
                       shown_size(name), name.data, shown_size(key), key.data);
    finish(access, call, QUERY_ANSWERED);
    return false;
}

bool query_begin(struct query_access *access, struct command_call *call) {
    if (!open_index(access, call, false)) return false;
    query_note_use(call, access->schema);
    if (access->state != INDEX_READY) return refuse(access, call);
    struct bytes omitted;
    if (index_omits_key(access->index, &omitted)) return refuse_incomplete(access, call, omitted);
    access->complete_fields = index_complete_fields(access->index);
    for (uint32_t i = access->complete_fields; i < access->schema->field_count; i++) {
        const struct schema_field *field = &access->schema->fields[i];
        if (field->type == SCHEMA_TEXT)
            access->incomplete_texts |= (text_mask)1 << field->text_number;
    }
    return true;
}

bool query_begin_describing(struct query_access *access, struct command_call *call) {
    if (schemas_find(call->storages, call->args[1]) != NULL) return open_index(access, call, true);
    reply_error(call->reply, REPLY_UNKNOWN_INDEX);
    return false;
}

void query_set_timeout(struct query_access *access, int64_t timeout_ms) {
    if (timeout_ms <= 0 || timeout_ms > access->timeout_max_ms) timeout_ms = access->timeout_max_ms;
    access->guard.limit_us = (uint64_t)timeout_ms * 1000;
}

/* --- ending ----------------------------------------------------------------------------------- */

static const char *stop_text(const struct query_access *access) {
    if (access->guard.stop == GUARD_OUT_OF_MEMORY)
        return "OOM the query needs more memory than search-query-memory, or than this node has "
               "left";
    if (access->grant.limit_us == 0) return GUARD_SHARED_LIMIT_ERROR;
    if (access->guard.limit_us == (uint64_t)QUERY_LONG_MS * 1000)
        return "Timeout limit was reached: no query may take more than 60 s, so narrow it";
    if (access->guard.limit_us == (uint64_t)access->timeout_max_ms * 1000)
        return "Timeout limit was reached: no query may take more than 2 s until all nodes are "
               "upgraded";
    return "Timeout limit was reached: narrow the query, or raise its TIMEOUT or search-timeout";
}

static void take_reply_back(const struct query_access *access, struct command_call *call) {
    reply_rewind(call->reply, access->reply_mark);
    call->reply->errors = access->errors_before;
}

void query_fail(struct query_access *access, struct command_call *call, const char *error) {
    take_reply_back(access, call);
    reply_error(call->reply, error);
}

void query_end(struct query_access *access, struct command_call *call) {
    enum guard_stop stop = access->guard.stop;
    if (UNLIKELY(stop == GUARD_LACKS_FIELD)) {
        CHECK(access->grant.may_defer);
        take_reply_back(access, call);
        (void)defer(access, call);
        return;
    }
    if (stop != GUARD_RUNNING) query_fail(access, call, stop_text(access));
    finish(access, call, stop == GUARD_TIMED_OUT ? QUERY_TIMED_OUT : QUERY_ANSWERED);
}
