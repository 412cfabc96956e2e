/* query_admission.c: keeps queries out of the apply while their index has a large backlog.
 *
 * A read can wait for the backlog in its reply queue (queries.c), but the apply cannot wait. So a
 * transaction or script that goes through the log waits before it is proposed. A write waits for
 * its client's earlier queries, because its apply would force them to run. */
#include "src/replica/search/search_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/search/aggregate/aggregate_commands.h"
#include "storages/search/schema/schema_set.h"

static bool may_query(struct replica *replica, const struct request *request) {
    uint64_t flags = request->command->flags;
    return (flags & COMMAND_READS_INDEX) != 0 ||
           ((flags & COMMAND_SCRIPTED) != 0 && script_may_query(replica, request));
}

/* A script may use any index. A cursor has its rows already. */
static bool has_backlog(struct replica *replica, const struct request *request) {
    if (request->command->flags & COMMAND_SCRIPTED) return !replica_search_is_current(replica);
    if (request->command->id == COMMAND_ID_FT_CURSOR) return false;
    const struct schema *schema = schemas_find(replica->storages, request->args[1]);
    return schema != NULL && search_backlog_exceeds(replica, schema, BACKLOG_MAX_US);
}

struct logged_queries {
    bool exist, have_backlog;
};

static struct logged_queries queries_of_request(struct replica *replica,
                                                const struct request *request) {
    bool exists = may_query(replica, request);
    return (struct logged_queries){exists, exists && has_backlog(replica, request)};
}

static struct logged_queries queries_of_transaction(struct replica *replica,
                                                    const struct session *session) {
    struct logged_queries all = {0};
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; !all.have_backlog && command_record_take(&rest, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        if ((command->flags & COMMAND_MAY_QUERY) == 0) continue;
        struct request_args args;
        struct request request =
            request_of_record(command, &record, request_args_init(&args, &record));
        struct logged_queries own = queries_of_request(replica, &request);
        request_args_clear(&args);
        all = (struct logged_queries){all.exist || own.exist, own.have_backlog};
    }
    return all;
}

/* The backlog counts only on a node that has applied the client's and all acknowledged writes. */
static struct verdict admit_to_log(struct replica *replica, struct session *session,
                                   struct logged_queries queries) {
    struct node_search *search = search_of(replica);
    if (!queries.exist) return verdict_run();
    if (queries.have_backlog) {
        search_count_wait(search, session, session->queue.popped + session->queue.count);
        search->is_awaited = true;
        return verdict_wait(REASON_INDEX_BACKLOG);
    }
    if (session_is_outdated(replica, session)) return verdict_wait(REASON_STALE_STATE);
    return search_is_resting(search) ? verdict_wait(REASON_EARLIER_COMMANDS) : verdict_run();
}

struct verdict search_admit(struct replica *replica, struct session *session,
                            const struct request *request) {
    struct session_queries *queries = &session->queries;
    if (queries->is_deferred)
        return verdict_wait(queries->awaits_backlog ? REASON_INDEX_BACKLOG
                                                    : REASON_EARLIER_COMMANDS);
    if (!replica_search_has_keys(replica)) return verdict_run();
    bool is_exec = session_executes_transaction(session, request->command);
    bool is_query =
        (request->command->flags & COMMAND_QUERIES_KEY) != 0 || may_query(replica, request);
    queries->has_sent |= is_query;
    if (!queries->has_sent || (session->in_multi && !is_exec)) return verdict_run();

    if (session->queue.count == 0) queries->queued_until = 0;
    if (!is_exec && session_place_of(replica, session, request) != COMMAND_LOG) {
        if (is_query) queries->queued_until = session->queue.popped + session->queue.count + 1;
        return verdict_run();
    }
    if (session->queue.popped < queries->queued_until) return verdict_wait(REASON_EARLIER_COMMANDS);
    return admit_to_log(replica, session,
                        is_exec ? queries_of_transaction(replica, session)
                                : queries_of_request(replica, request));
}
