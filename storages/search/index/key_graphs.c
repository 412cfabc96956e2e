/* key_graphs.c: see key_graphs.h. */
#include "storages/search/index/key_graphs.h"

#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/search/index/host.h"

enum { UNITS_PER_TURN = 40 };

void key_graph_init(struct key_graph *graph, const struct graph_parameters *parameters) {
    *graph = (struct key_graph){.graph = vector_graph_create(parameters)};
}

bool key_graph_clear_some(struct key_graph *graph, uint64_t *budget) {
    ring_leave(&graph->busy);
    if (graph->graph != NULL && vector_graph_destroy_some(graph->graph, budget))
        graph->graph = NULL;
    return graph->graph == NULL;
}

void key_graph_add(struct key_graph *graph, struct bytes vector, uint32_t *owner) {
    *owner = vector_graph_add(graph->graph, vector, (uintptr_t)owner);
    if (*owner >= graph->slots_used) graph->slots_used = *owner + 1;
}

void key_graph_schedule(struct storages *storages, struct key_graph *graph, uint32_t build_width) {
    bool is_idle = graph->busy.next == NULL;
    if (is_idle || build_width > graph->build_width) graph->build_width = build_width;
    if (is_idle) ring_append(&storages->busy_graphs, &graph->busy);
}

/* --- working ---------------------------------------------------------------------------------- */

const struct vector_kernels *key_graphs_kernels(const struct storages *storages) {
    return storages->search_host == NULL ? NULL : storages->search_host->kernels;
}

bool key_graphs_may_link(const struct storages *storages) {
    struct search_host *host = storages->search_host;
    return host == NULL || host->omits_graphs == NULL || !host->omits_graphs(host);
}

static void note_linking(const struct storages *storages, bool is_linking) {
    struct search_host *host = storages->search_host;
    if (host != NULL && host->note_linking != NULL) host->note_linking(host, is_linking);
}

/* Returns the units spent, which are 0 if nothing is to do. */
static uint64_t link_some(const struct storages *storages, struct key_graph *graph,
                          uint64_t units) {
    vector_graph_tune(graph->graph, key_graphs_kernels(storages), graph->build_width);
    return vector_graph_work(graph->graph, units);
}

/* Empties the highest slot. Returns false if the graph is dense enough. */
static bool compact_one(struct key_graph *graph) {
    if (graph->slots_used <= vector_graph_slots_wanted(graph->graph)) return false;
    const struct vector_store *store = vector_graph_store(graph->graph);
    uint32_t slot = --graph->slots_used;
    uint32_t *owner = (uint32_t *)(uintptr_t)vector_store_owner(store, slot);
    if (owner == NULL) return true;
    key_graph_add(graph, vector_store_vector(store, slot), owner);
    vector_graph_remove(graph->graph, slot);
    return true;
}

bool key_graphs_have_work(const struct storages *storages) {
    return storages->busy_graphs.next != NULL && key_graphs_may_link(storages);
}

/* The turn passes on only between two vectors, so that few graphs hold temporary memory. */
void key_graphs_work(struct storages *storages, uint64_t units) {
    if (!key_graphs_have_work(storages)) return;
    note_linking(storages, true);
    struct ring *busy = &storages->busy_graphs;
    for (uint64_t done = 0; done < units && busy->next != NULL; done += UNITS_PER_TURN) {
        struct key_graph *graph = (struct key_graph *)(void *)busy->next;
        uint64_t spent = link_some(storages, graph, units - done);
        done += spent;
        if (vector_graph_is_interrupted(graph->graph)) continue;
        ring_leave(&graph->busy);
        if (spent > 0 || compact_one(graph)) ring_append(busy, &graph->busy);
    }
    note_linking(storages, false);
}

bool key_graph_complete(struct storages *storages, struct key_graph *graph, uint64_t units) {
    if (!key_graphs_may_link(storages)) return false;
    note_linking(storages, true);
    for (uint64_t done = 0, spent = 1; done < units && spent > 0; done += spent) {
        spent = link_some(storages, graph, units - done);
        work_add(storages, spent);
    }
    note_linking(storages, false);
    return !vector_graph_has_work(graph->graph) && vector_graph_report(graph->graph).unlinked == 0;
}
