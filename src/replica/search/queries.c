/* queries.c: decides when a query runs, and for how long.
 *
 * A read is deferred while its index has a large backlog, and when earlier queries have taken
 * enough of the iteration. It stays first in its reply queue, and later runs from the beginning.
 * Queries that cannot be deferred fail if others have used up the limit of their iteration. Clients
 * send thousands of VSIMs in one transaction, so those have a longer one, until one has timed out.
 *
 * A write or a follower's read needs several iterations, and would time out if each of them had a
 * slow query. So slow queries are followed by a rest, in which no query begins. */
#include "base/memory.h"
#include "src/replica/search/search_internal.h"
#include "src/replica/session/output.h"
#include "storages/search/query/query_access.h"
#include "storages/search/schema/schema_set.h"

enum {
    /* New reads get this much of an iteration, and so do those that were deferred. */
    SHARE_US = 10 * 1000,
    /* No query begins later. With a short query, it is less than peers wait for a busy node. */
    ITERATION_MAX_US = 2500 * 1000,
    REST_DIVISOR = 8, /* of the time that slow work has taken */
    RESUME_BACKLOG_US = 1000,
    RENEW_AFTER_US = 100 * 1000,
};

_Static_assert(ITERATION_MAX_US + QUERY_SHORT_MS * 1000 < RAFT_BUSY_MAX_US,
               "it causes no election");

/* A read has to run before its client's next write is applied. */
static bool may_defer(const struct replica *replica, const struct session *session) {
    return replica->state == REPLICA_RUNNING && !replica->stopping && session->queue.writes == 0;
}

static bool has_share_left(const struct node_search *search) {
    return !search->has_no_share && search->spent_us < search->share_began_us + SHARE_US;
}

bool search_is_resting(const struct node_search *search) {
    return search->rest_us > 0 || search->replica->now.now_us < search->rest_until_us;
}

/* --- one query -------------------------------------------------------------------------------- */

struct query_grant search_begin_query(struct search_host *host) {
    struct node_search *search = search_of_host(host);
    struct running_read *read = &search->read;
    search_mark_query(search);
    const struct replica *replica = search->replica;
    if (replica->config.search.note_progress != NULL)
        search->long_query_us = replica->now.now_us + (uint64_t)QUERY_SHORT_MS * 1000;
    struct query_grant grant = {
        .limit_us = search->spent_us < ITERATION_MAX_US ? ITERATION_MAX_US - search->spent_us : 0,
        .backlog_max = search_units(search->replica, BACKLOG_MAX_US),
        .may_defer = read->session != NULL && may_defer(search->replica, read->session)};
    grant.refuses_key_query = search->has_key_timeout
                                  ? grant.limit_us == 0
                                  : search->spent_us >= (uint64_t)QUERY_LONG_MS * 1000;
    /* A script that yielded after its first query would never get further. */
    bool is_first = read->queries++ == 0;
    if (grant.may_defer && is_first && !has_share_left(search)) {
        read->has_yielded = true;
        grant.limit_us = 0;
    } else if (grant.limit_us == 0) {
        grant.may_defer = false;
    }
    return grant;
}

void search_end_query(struct search_host *host, const struct query_outcome *outcome) {
    struct node_search *search = search_of_host(host);
    search_unmark_query(search);
    search->long_query_us = UINT64_MAX;
    search->spent_us += outcome->elapsed_us;
    search->linking.query_us += outcome->elapsed_us;
    if (outcome->schema == NULL) {
        search->read.has_yielded |= outcome->result == QUERY_DEFERRED;
        search->has_key_timeout |= outcome->result == QUERY_TIMED_OUT;
        return;
    }
    search->statistics.query_us += outcome->elapsed_us;
    search->statistics.timeouts += outcome->result == QUERY_TIMED_OUT;
    search->read.needs_new_fields = outcome->needs_new_fields;
    if (outcome->result == QUERY_DEFERRED)
        search->read.deferred_by = outcome->schema;
    else
        search->statistics.queries++;
}

/* --- a read that may query -------------------------------------------------------------------- */

void search_count_wait(struct node_search *search, struct session *session, uint64_t position) {
    search->statistics.waits += session->queries.waited_until != position + 1;
    session->queries.waited_until = position + 1;
}

static void add_waiter(struct node_search *search, struct session *session,
                       const struct running_read *read) {
    if (search->waiter_count == search->waiter_capacity) {
        search->waiter_capacity = search->waiter_capacity == 0 ? 16 : 2 * search->waiter_capacity;
        search->waiters =
            memory_resize(search->waiters, search->waiter_capacity * sizeof(*search->waiters));
    }
    struct query_waiter *waiter = &search->waiters[search->waiter_count++];
    *waiter = (struct query_waiter){.session = session,
                                    .position = session->queue.popped,
                                    .needs_new_fields = read->needs_new_fields};
    session_hold(session);
    session->queries.has_sent = session->queries.is_deferred = true;
    session->queries.awaits_backlog = !read->has_yielded;
    if (read->has_yielded) return;
    buffer_append_bytes(&waiter->index, read->deferred_by->name);
    search_count_wait(search, session, waiter->position);
}

/* An index may have a key that expires in every millisecond, so that log time never reaches the
 * present. But a query needs only the expiries from before it arrived. */
static void ignore_later_expiry(struct replica *replica, struct session *session,
                                struct command_call *call) {
    struct session_queries *queries = &session->queries;
    if (session->queue.popped < queries->due_until) {
        if (call->deadline_met_ms > queries->due_ms) call->deadline_met_ms = 0;
        return;
    }
    int64_t present_ms = replica_read_present_ms(replica);
    if (call->deadline_met_ms > present_ms) return;
    queries->due_ms = present_ms;
    queries->due_until = session->queue.popped + 1;
}

bool search_run(struct replica *replica, struct session *session, struct command_call *call) {
    struct node_search *search = search_of(replica);
    /* A trial has passed the admission to the log, and has no place in the reply queue to wait. */
    search->read = (struct running_read){.session = call->is_trial ? NULL : session};
    cursors_begin_attempt(replica_cursors(replica)); /* session_run() ends it. */
    storages_run(call);
    struct running_read read = search->read;
    search->read = (struct running_read){0};
    if (read.has_yielded || read.deferred_by != NULL) {
        add_waiter(search, session, &read);
        return false;
    }
    if (read.session != NULL && read.queries > 0 && call->deadline_met_ms != 0)
        ignore_later_expiry(replica, session, call);
    return true;
}

/* --- deferred reads --------------------------------------------------------------------------- */

/* Its client has left, or its read was answered with an error or forced to run. */
static bool is_over(const struct query_waiter *waiter) {
    return waiter->session->closed || waiter->session->queue.popped != waiter->position;
}

static bool awaits_backlog(struct replica *replica, const struct query_waiter *waiter) {
    if (!waiter->session->queries.awaits_backlog || !replica_search_has_keys(replica) ||
        replica->stopping)
        return false;
    const struct schema *schema = schemas_find(replica->storages, buffer_bytes(&waiter->index));
    if (schema == NULL) return false;
    if (waiter->needs_new_fields) return search_backlog_exceeds(replica, schema, RESUME_BACKLOG_US);
    return indexes_backlog_of_old_fields(replica->storages, schema) >
           search_units(replica, RESUME_BACKLOG_US);
}

/* Queued reads time out if they get no read index (reads.c). This wait must not count. */
static void renew_reads(const struct replica *replica, struct session *session) {
    const struct pending *first = reply_queue_first(&session->queue);
    if (!replica_has_read_index(replica, first) ||
        replica->now.now_us - first->since_us < RENEW_AFTER_US)
        return;
    reply_queue_renew_reads(&session->queue, replica->now.now_us);
}

/* Returns false if it has to wait longer. The session may be deferred again, as a new waiter. */
static bool resume(struct node_search *search, struct query_waiter waiter) {
    struct session *session = waiter.session;
    if (!is_over(&waiter)) {
        renew_reads(search->replica, session);
        session->queries.awaits_backlog = awaits_backlog(search->replica, &waiter);
        search->is_awaited |= session->queries.awaits_backlog;
        if (session->queries.awaits_backlog || !has_share_left(search)) return false;
    }
    session->queries.is_deferred = session->queries.awaits_backlog = false;
    session_pump(search->replica, session);
    buffer_clear(&waiter.index);
    session_let_go(session);
    return true;
}

/* Returns true if some wait has ended. */
static bool resume_waiters(struct node_search *search) {
    uint32_t count = search->waiter_count, kept = 0;
    for (uint32_t i = 0; i < search->waiter_count; i++)
        if (i >= count || !resume(search, search->waiters[i]))
            search->waiters[kept++] = search->waiters[i];
    bool has_resumed = kept < search->waiter_count;
    search->waiter_count = kept;
    return has_resumed;
}

bool search_resume_queries(struct replica *replica, uint64_t slice_us) {
    struct node_search *search = search_of(replica);
    /* The node's time was out of date at the end of the slow iteration. */
    if (search->rest_us > 0) search->rest_until_us = replica->now.now_us + search->rest_us;
    search->rest_us = 0;

    bool was_awaited = search->is_awaited;
    bool is_skipped = search->spent_us >= SLOW_US || search_is_resting(search);
    search->is_awaited = false;
    search->has_no_share = is_skipped;
    search->share_began_us = search->spent_us;
    bool has_resumed = resume_waiters(search);
    /* Their sessions would stay among the readers, for which the node wakes up every 2 ms. */
    if (has_resumed && search->waiter_count == 0) replica_pump_readers(replica);

    uint64_t work_us = search->spent_us + slice_us;
    if (work_us >= SLOW_US) search->rest_us = work_us / REST_DIVISOR;
    /* After a rest, the deferred reads come before new ones. */
    search->has_no_share = is_skipped || search->rest_us > 0;
    search->spent_us = search->share_began_us = 0;
    search->has_key_timeout = false;
    return was_awaited || has_resumed || search->rest_us > 0;
}

void search_clear_waiters(struct replica *replica) {
    struct node_search *search = search_of(replica);
    for (uint32_t i = 0; i < search->waiter_count; i++) {
        buffer_clear(&search->waiters[i].index);
        session_let_go(search->waiters[i].session);
    }
    memory_release(search->waiters);
}
