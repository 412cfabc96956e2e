/* host.h: what a node provides to its indexes and queries. None of it affects replicated state. */
#pragma once

#include "storages/search/vector/vector.h"

struct cursors;
struct schema;
struct storages;

/* What the node allows a query that is about to begin (search/query/query_access.h). */
struct query_grant {
    uint64_t limit_us;    /* for its backlog; 0: it must not begin */
    uint64_t backlog_max; /* units of guard.h; with a larger backlog it is deferred, if it may be */
    bool may_defer;       /* the node can run it again later */
    bool refuses_key_query; /* The query of a vector set may begin without `limit_us`, unless this.
                             */
};

enum query_result { QUERY_ANSWERED, QUERY_TIMED_OUT, QUERY_DEFERRED };
struct query_outcome {
    enum query_result result;    /* other errors count as answers */
    const struct schema *schema; /* NULL for the query of a vector set */
    uint64_t elapsed_us;
    bool needs_new_fields; /* QUERY_DEFERRED: it has to wait for the scan of FT.ALTER */
};

/* Injected bugs, which the simulator has to find (docs/internals/simulator.md). */
enum search_planted {
    SEARCH_PLANTED_SKIP_BACKLOG = 1 << 0, /* a query does not index the changed keys first */
    SEARCH_PLANTED_SKIP_RESCAN = 1 << 1,  /* the keys of an installed snapshot are not scanned */
};

/* Any member may be NULL. */
struct search_host {
    const struct vector_kernels *kernels;
    struct cursors *cursors; /* search/query/cursors.h */
    uint32_t planted;        /* enum search_planted */
    /* A monotonic clock. Without one, a query's time is estimated from its work. */
    uint64_t (*now_us)(struct search_host *host);
    /* Called often during the query of a vector set, so that the peers wait for this node. */
    void (*note_progress)(struct search_host *host);
    /* Whether a new index may take so many more bytes. Without it, there is no limit. */
    bool (*has_room)(struct search_host *host, uint64_t bytes);
    /* The same for an index that is built and follows the writes. The proposer enforces `maxmemory`
     * for those, so this refuses only if the process itself is running out of memory. */
    bool (*may_grow)(struct search_host *host, uint64_t bytes);
    /* Called with the index's name before keys are indexed, and with NULL afterwards. */
    void (*note_indexing)(struct search_host *host, const struct bytes *name);
    /* Whether this node must not build the index, because that has crashed it. */
    bool (*is_disabled)(struct search_host *host, struct bytes name);
    /* Called with true before work on a vector graph, and with false afterwards. */
    void (*note_linking)(struct search_host *host, bool is_linking);
    /* Whether new contents get no vector graphs, so that all their queries are exact. */
    bool (*omits_graphs)(struct search_host *host);
    /* Called in pairs. Without them, a query is never deferred and has only its own limit. */
    struct query_grant (*begin_query)(struct search_host *host);
    void (*end_query)(struct search_host *host, const struct query_outcome *outcome);
};

static inline void host_note_linking(struct search_host *host, bool is_linking) {
    if (host != NULL && host->note_linking != NULL) host->note_linking(host, is_linking);
}
