/* search_internal.h: connects the search indexes (storages/search/index) to the node.
 *
 * Nothing here affects the replicated state. It decides when the node indexes, and when a query
 * runs. */
#pragma once

#include "src/replica/search/search.h"
#include "src/replica/session/client_memory.h"

/* The first entry of this session's reply queue is a deferred query. */
struct query_waiter {
    struct session *session; /* held */
    uint64_t position;       /* its `queue.popped` while the query is first */
    struct buffer index;     /* the name of the index whose backlog it waits for, if it does */
    bool needs_new_fields;   /* see struct query_outcome */
};

/* The read that search_run() is running. */
struct running_read {
    struct session *session; /* NULL: a query belongs to a transaction, or to a script's trial */
    uint32_t queries;        /* that have begun in it */
    bool has_yielded;
    bool needs_new_fields;
    const struct schema *deferred_by;
};

/* Whether the function libraries mentioned a query when they had this version and size. */
struct library_scan {
    uint64_t changes, bytes;
    bool has_found;
};

/* The time that vector graphs get. */
struct linking {
    uint64_t due_us;   /* the next slice; UINT64_MAX if there is no work */
    uint64_t ended_us; /* the last one */
    uint64_t activity; /* a count of commands at that time */
    uint64_t query_us; /* since then */
};

struct node_search {
    struct search_host host;
    struct replica *replica;
    struct search_statistics statistics;

    struct library_scan library_scan;

    /* queries.c */
    struct query_waiter *waiters; /* in the order in which they were deferred */
    uint32_t waiter_count, waiter_capacity;
    struct running_read read;
    uint64_t long_query_us;  /* when the running query begins to report progress, or UINT64_MAX */
    uint64_t spent_us;       /* by queries in this iteration */
    uint64_t share_began_us; /* spent_us when the new reads, or the deferred ones, got their turn */
    bool has_key_timeout;    /* the query of a vector set has timed out in this iteration */
    bool is_awaited;         /* some client has waited for a backlog in this iteration */
    bool has_no_share;       /* reads are deferred at once */
    uint64_t rest_us;        /* the length of a rest that begins with the next iteration */
    uint64_t rest_until_us;

    /* background.c; work is in the units of guard.h */
    uint64_t backlog_left; /* after the last slice */
    uint64_t scan_count;   /* indexes_scan_count() at that time */
    uint64_t debt;         /* the work that has to be done before the apply continues */
    uint64_t slice_us;     /* the length of the last slice */
    uint64_t held_index;   /* the commit index at held_since_us */
    uint64_t held_since_us;

    struct linking linking;

    /* crashes.c */
    uint32_t running_before_query;
    bool is_indexing;
    struct apply_position before_indexing; /* its `record` is apply_marker.running */
    uint64_t crash_barrier;                /* 0: not begun */
};

static inline struct node_search *search_of_host(struct search_host *host) {
    _Static_assert(offsetof(struct node_search, host) == 0, "the host comes first");
    return (struct node_search *)(void *)host;
}

static inline struct node_search *search_of(const struct replica *replica) {
    return search_of_host(replica->search.host);
}

/* A query waits for a backlog that is estimated to take longer than this. */
enum { BACKLOG_MAX_US = 10 * 1000 };
/* A rest follows if the slice or the queries of an iteration take this long. */
enum { SLOW_US = 100 * 1000 };

/* The work that indexing does in this time, in the units of guard.h. */
static inline uint64_t search_units(const struct replica *replica, uint64_t time_us) {
    uint32_t slowdown = replica->config.search.slowdown;
    return time_us * GUARD_UNITS_PER_US / (slowdown == 0 ? 1 : slowdown);
}

/* For one index, or with NULL for all. */
static inline bool search_backlog_exceeds(const struct replica *replica,
                                          const struct schema *schema, uint64_t time_us) {
    return indexes_backlog(replica->storages, schema) > search_units(replica, time_us);
}

/* --- host.c ----------------------------------------------------------------------------------- */
/* Before the replica gets its first storages. */
void search_create(struct replica *replica);
/* After its storages are destroyed. */
void search_destroy(struct replica *replica);

/* --- linking.c -------------------------------------------------------------------------------- */
/* Runs a slice if one is due, and sets linking.due_us. */
void search_link_some(struct replica *replica, bool may_work);

/* --- scripts.c -------------------------------------------------------------------------------- */
/* Whether this script or function probably calls a query. */
bool script_may_query(struct replica *replica, const struct request *request);

/* --- query_admission.c ------------------------------------------------------------------------ */
/* replica_callbacks.admit_query */
struct verdict search_admit(struct replica *replica, struct session *session,
                            const struct request *request);

/* --- queries.c -------------------------------------------------------------------------------- */
/* replica_callbacks.run_query */
bool search_run(struct replica *replica, struct session *session, struct command_call *call);
/* Counts the request at this position of the reply queue once, however often it has to wait. */
void search_count_wait(struct node_search *search, struct session *session, uint64_t position);
/* Of struct search_host. */
struct query_grant search_begin_query(struct search_host *host);
void search_end_query(struct search_host *host, const struct query_outcome *outcome);
/* After slow queries or a slow slice, no query begins for a while. */
bool search_is_resting(const struct node_search *search);
/* Runs the deferred queries that can run now, and renews the queries' time for the next iteration.
 * Returns true if another iteration should follow at once. */
bool search_resume_queries(struct replica *replica, uint64_t slice_us);
void search_clear_waiters(struct replica *replica);

/* --- crashes.c -------------------------------------------------------------------------------- */
/* Of struct search_host. */
void search_note_indexing(struct search_host *host, const struct bytes *name);
bool search_is_disabled(struct search_host *host, struct bytes name);
void search_note_linking(struct search_host *host, bool is_linking);
bool search_omits_graphs(struct search_host *host);
/* Between these calls, a crash is not counted against the running transaction. */
void search_mark_query(struct node_search *search);
void search_unmark_query(struct node_search *search);
/* Forgets the crashes of indexes that have been built or dropped since. */
void search_review_crashes(struct replica *replica);
/* For a clean stop: the next process tries every index again. */
void search_forget_crashes(struct replica *replica);
