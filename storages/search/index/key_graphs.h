/* key_graphs.h: the background work on graphs that are part of a key's value: those of vector sets.
 *
 * Such a graph has the only copy of its vectors. They are replicated, but their slots and links are
 * node-local. Like the functions of graphs.h, these may run between any two commands. */
#pragma once

#include "storages/core/structures/ring.h"
#include "storages/search/index/guard.h"
#include "storages/search/vector/graph_file.h"

struct command_call;
struct storages;

/* The owner of each vector is the address of a uint32_t that has its slot. The work moves vectors
 * to lower slots, if the graph has shrunk so much that most slots are free. */
struct key_graph {
    struct ring busy; /* first; with storages->busy_graphs while it may have work */
    struct vector_graph *graph;
    uint32_t build_width;
    uint32_t slots_used; /* no vector has a slot from here on */

    struct ring large; /* with storages->large_graphs while it deserves a file */
    uint64_t file;     /* the number of that file */
    struct graph_file_state file_state;
    struct graph_transfer *transfer; /* or NULL */
};

void key_graph_init(struct key_graph *graph, const struct graph_parameters *parameters);
/* As vector_graph_destroy_some(), and true again after that. */
bool key_graph_clear_some(struct key_graph *graph, uint64_t *budget);

void key_graph_add(struct key_graph *graph, struct bytes vector, uint32_t *owner);
/* Call when its key enters a database, and then schedule it. */
void key_graph_enter(struct key_graph *graph, uint8_t db, struct bytes key);
/* Call when its key leaves a database. Ends all work on it. */
void key_graph_leave(struct key_graph *graph);
/* These two are in graphs.c. */
void key_graph_leave_transfer(struct key_graph *graph);
bool key_graph_is_restoring(const struct key_graph *graph);
/* Call after a change. The vectors that are unlinked now get at least this build width. */
void key_graph_schedule(struct storages *storages, struct key_graph *graph, uint32_t build_width);

/* The kernels of this node, or NULL. */
const struct vector_kernels *key_graphs_kernels(const struct storages *storages);
/* False if this node builds no graphs. */
bool key_graphs_may_link(const struct storages *storages);
/* Iterates over the graphs that deserve a file. NULL begins and ends the iteration. */
struct key_graph *key_graphs_next_large(const struct storages *storages,
                                        struct key_graph *previous);
/* The vectors that wait to be linked. It counts only the next thousand of the small graphs. */
uint64_t key_graphs_unlinked(const struct storages *storages);
bool key_graphs_have_work(const struct storages *storages);
/* Works for about so many units, on the graphs in turns. */
void key_graphs_work(struct storages *storages, uint64_t units);
/* Links and sweeps one graph, for a command that needs its links. Returns true if that is done. */
bool key_graph_complete(struct storages *storages, struct key_graph *graph, uint64_t units);

/* A running command with COMMAND_QUERIES_KEY. */
struct key_query {
    struct command_call *call;
    bool is_local;  /* no other node runs it, so its result and its work may be this node's own */
    bool may_defer; /* by setting call->has_failed */
    struct search_guard guard; /* without a clock unless it is local */
};

/* Runs it within the time that the node gives to search queries. It may be deferred instead, and
 * then has failed without a reply. If it exceeds its time, `run` may reply only with an error. */
void key_graphs_run_query(struct command_call *call, void (*run)(struct key_query *query));

/* Counts work against the query's time limit. Returns false once it has to stop. */
bool key_query_check(struct key_query *query, uint64_t units) MUST_USE;
static inline bool key_query_spend(struct key_query *query, uint64_t units) {
    if (UNLIKELY((int64_t)units >= query->guard.until_check)) return key_query_check(query, units);
    query->guard.until_check -= (int64_t)units;
    return true;
}
