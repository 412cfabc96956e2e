/* search.h: a node's search indexes, as its driver sees them (docs/internals/search.md). */
#pragma once

#include "src/replica/state/replica.h"
#include "storages/search/index/indexes.h"

/* Ends an event-loop iteration: indexes for one slice, and runs the queries that have waited.
 * replica_turn_end() does this unless search_config.ends_iterations is set. */
void replica_search_end_iteration(struct replica *replica);
/* For one iteration, indexing takes precedence over writes, as it does for a waiting query. */
void replica_search_await(struct replica *replica);
/* When the next iteration has to begin: 0 at once, UINT64_MAX never. */
uint64_t replica_search_deadline_us(const struct replica *replica);

/* False while the node loads its data, and on a witness. Nothing is indexed then. */
bool replica_search_has_keys(const struct replica *replica);
/* Whether no index is being built, or has a backlog for which a query would wait. */
bool replica_search_is_current(struct replica *replica);
/* Whether the apply pauses for indexing. That delays no entry by more than two seconds. */
bool replica_search_holds_apply(const struct replica *replica);

/* The bytes of the volume that the log and the snapshots do not need, for the files of graphs. */
uint64_t replica_search_spare_disk(const struct replica *replica);
/* Whether new indexes get no vector graphs, because the work on graphs has crashed twice. */
bool replica_search_graphs_crashed(const struct replica *replica);

struct search_statistics {
    uint64_t queries; /* answered, also with an error */
    uint64_t timeouts;
    uint64_t waits; /* how often a query has waited for a backlog */
    uint64_t query_us, indexing_us;
};
struct search_statistics *replica_search_statistics(struct replica *replica); /* may be zeroed */

struct search_status {
    uint32_t indexes;
    uint32_t scanning, out_of_memory, disabled; /* of those */
    uint32_t waiting_clients;
    uint32_t cursors;
    bool omits_graphs; /* by configuration, or after crashes */
    struct index_report total;
};
/* It visits every index and session. All indexes are empty while the node loads its data. */
struct search_status replica_search_status(struct replica *replica);
