/* key_graphs.c: see key_graphs.h. */
#include "storages/search/index/key_graphs.h"

#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"

enum { UNITS_PER_TURN = 40, MOVED_BYTES_PER_UNIT = 8, SMALL_GRAPHS_COUNTED = 1000 };

void key_graph_init(struct key_graph *graph, const struct graph_parameters *parameters) {
    *graph = (struct key_graph){.graph = vector_graph_create(parameters)};
}

bool key_graph_clear_some(struct key_graph *graph, uint64_t *budget) {
    key_graph_leave(graph);
    if (graph->graph != NULL && vector_graph_destroy_some(graph->graph, budget))
        graph->graph = NULL;
    return graph->graph == NULL;
}

void key_graph_add(struct key_graph *graph, struct bytes vector, uint32_t *owner) {
    *owner = vector_graph_add(graph->graph, vector, (uintptr_t)owner);
    if (*owner >= graph->slots_used) graph->slots_used = *owner + 1;
}

void key_graph_enter(struct key_graph *graph, uint8_t db, struct bytes key) {
    graph->file = hash_bytes(key, db);
}

static void give_up_file(struct key_graph *graph) {
    key_graph_leave_transfer(graph);
    ring_leave(&graph->large);
    graph->file_state = (struct graph_file_state){0};
}

void key_graph_leave(struct key_graph *graph) {
    give_up_file(graph);
    ring_leave(&graph->busy);
}

void key_graph_schedule(struct storages *storages, struct key_graph *graph, uint32_t build_width) {
    bool is_idle = graph->busy.next == NULL;
    if (is_idle || build_width > graph->build_width) graph->build_width = build_width;
    if (is_idle) ring_append(&storages->busy_graphs, &graph->busy);
    if (vector_store_count(vector_graph_store(graph->graph)) < GRAPH_FILE_VECTORS_MIN)
        give_up_file(graph);
    else if (graph->large.next == NULL)
        ring_append(&storages->large_graphs, &graph->large);
}

/* --- working ---------------------------------------------------------------------------------- */

const struct vector_kernels *key_graphs_kernels(const struct storages *storages) {
    return storages->search_host == NULL ? NULL : storages->search_host->kernels;
}

bool key_graphs_may_link(const struct storages *storages) {
    struct search_host *host = storages->search_host;
    return host == NULL || host->omits_graphs == NULL || !host->omits_graphs(host);
}

struct key_graph *key_graphs_next_large(const struct storages *storages,
                                        struct key_graph *previous) {
    struct ring *next = previous == NULL ? storages->large_graphs.next : previous->large.next;
    if (next == NULL || next == &storages->large_graphs || !key_graphs_may_link(storages))
        return NULL;
    return (struct key_graph *)(void *)((char *)next - offsetof(struct key_graph, large));
}

uint64_t key_graphs_unlinked(const struct storages *storages) {
    if (!key_graphs_may_link(storages)) return 0;
    uint64_t count = 0;
    for (struct key_graph *graph = NULL; (graph = key_graphs_next_large(storages, graph)) != NULL;)
        count += vector_graph_report(graph->graph).unlinked;
    const struct ring *busy = &storages->busy_graphs, *at = busy->next;
    for (unsigned i = 0; i < SMALL_GRAPHS_COUNTED && at != NULL && at != busy; i++, at = at->next) {
        const struct key_graph *graph = (const void *)at;
        if (graph->large.next == NULL) count += vector_graph_report(graph->graph).unlinked;
    }
    return count;
}

/* Returns the units spent, which are 0 if nothing is to do. */
static uint64_t link_some(const struct storages *storages, struct key_graph *graph,
                          uint64_t units) {
    vector_graph_tune(graph->graph, key_graphs_kernels(storages), graph->build_width);
    return vector_graph_work(graph->graph, units);
}

/* Empties the highest slot. Returns the units spent, which are 0 if the graph is dense enough.
 * A restore would not find a vector that moves. */
static uint64_t compact_one(struct key_graph *graph) {
    if (key_graph_is_restoring(graph)) return 0;
    if (graph->slots_used <= vector_graph_slots_wanted(graph->graph)) return 0;
    const struct vector_store *store = vector_graph_store(graph->graph);
    uint32_t slot = --graph->slots_used;
    uint32_t *owner = (uint32_t *)(uintptr_t)vector_store_owner(store, slot);
    if (owner == NULL) return 1;
    struct buffer vector = {0};
    buffer_append_bytes(&vector, vector_store_vector(store, slot));
    vector_graph_remove(graph->graph, slot);
    key_graph_add(graph, buffer_bytes(&vector), owner);
    uint64_t units = UNITS_PER_TURN + vector.size / MOVED_BYTES_PER_UNIT;
    buffer_clear(&vector);
    return units;
}

bool key_graphs_have_work(const struct storages *storages) {
    return storages->busy_graphs.next != NULL;
}

/* The turn passes on only between two vectors, so that few graphs hold temporary memory. A node
 * that builds no graphs only compacts. */
void key_graphs_work(struct storages *storages, uint64_t units) {
    if (!key_graphs_have_work(storages)) return;
    bool may_link = key_graphs_may_link(storages);
    struct search_host *host = may_link ? storages->search_host : NULL;
    host_note_linking(host, true);
    struct ring *busy = &storages->busy_graphs;
    for (uint64_t done = 0; done < units && busy->next != NULL; done += UNITS_PER_TURN) {
        struct key_graph *graph = (struct key_graph *)(void *)busy->next;
        uint64_t spent = may_link ? link_some(storages, graph, units - done) : 0;
        if (spent == 0) spent = compact_one(graph);
        done += spent;
        if (vector_graph_is_interrupted(graph->graph)) continue;
        ring_leave(&graph->busy);
        if (spent > 0) ring_append(busy, &graph->busy);
    }
    host_note_linking(host, false);
}

bool key_graph_complete(struct storages *storages, struct key_graph *graph, uint64_t units) {
    if (!key_graphs_may_link(storages)) return false;
    host_note_linking(storages->search_host, true);
    for (uint64_t done = 0, spent = 1; done < units && spent > 0; done += spent) {
        spent = link_some(storages, graph, units - done);
        work_add(storages, spent);
    }
    host_note_linking(storages->search_host, false);
    return !vector_graph_has_work(graph->graph) && vector_graph_report(graph->graph).unlinked == 0;
}

/* --- queries ---------------------------------------------------------------------------------- */

/* Without a clock, time is estimated from the work. */
static uint64_t clock_of(const struct storages *storages) {
    struct search_host *host = storages->search_host;
    return host->now_us != NULL ? host->now_us(host) : storages->work.done / GUARD_UNITS_PER_US;
}

static void note_progress(const struct key_query *query) {
    struct search_host *host = query->call->storages->search_host;
    if (host != NULL && host->note_progress != NULL) host->note_progress(host);
}

bool key_query_check(struct key_query *query, uint64_t units) {
    note_progress(query);
    return guard_spend(&query->guard, units);
}

/* In the log, only its budget may stop a script, because that takes its writes back. */
static uint64_t time_limit_us(const struct key_query *query) {
    const struct storages *storages = query->call->storages;
    if (!query->is_local && (query->call->in_script || storages->level < LEVEL_OF_BOUNDED_VSIM))
        return INT64_MAX;
    int64_t timeout_ms = storages->settings.search_timeout_ms;
    return (uint64_t)(timeout_ms > 0 ? timeout_ms : QUERY_LONG_MS) * 1000;
}

static void run_in_time(struct key_query *query, void (*run)(struct key_query *query)) {
    struct search_host *host = query->is_local ? query->call->storages->search_host : NULL;
    query->guard = guard_begin(host, time_limit_us(query), 0);
    note_progress(query);
    struct reply *reply = query->call->reply;
    uint64_t errors = reply->errors;
    run(query);
    if (query->guard.stop == GUARD_TIMED_OUT && reply->errors == errors)
        reply_error(reply, "Timeout limit was reached: narrow the query, or raise search-timeout");
}

void key_graphs_run_query(struct command_call *call, void (*run)(struct key_query *query)) {
    struct search_host *host = call->storages->search_host;
    struct key_query query = {call, .is_local = call->is_node_local || call->is_for_client_only};
    if (!query.is_local || host == NULL || host->begin_query == NULL) {
        run_in_time(&query, run);
        return;
    }
    struct query_grant grant = host->begin_query(host);
    uint64_t began_us = clock_of(call->storages);
    query.may_defer = grant.may_defer;
    if (grant.may_defer && grant.limit_us == 0)
        call->has_failed = true;
    else if (grant.refuses_key_query)
        reply_error(call->reply, GUARD_SHARED_LIMIT_ERROR);
    else
        run_in_time(&query, run);
    struct query_outcome outcome = {.elapsed_us = clock_of(call->storages) - began_us};
    if (query.guard.stop == GUARD_TIMED_OUT) outcome.result = QUERY_TIMED_OUT;
    if (grant.may_defer && call->has_failed) outcome.result = QUERY_DEFERRED;
    host->end_query(host, &outcome);
}
