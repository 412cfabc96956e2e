/* indexer.h: the backlog, the scan and the state of one index, and what all indexes share.
 *
 * Every key reaches the contents as a mark: from a change, from a scan, or because it is due.
 * Functions that return a number return their work, in the units of guard.h. */
#pragma once

#include "storages/search/index/analysis.h"
#include "storages/search/index/dropped.h"
#include "storages/search/schema/prefix_map.h"

/* Each indexer adds these to the node's totals. */
enum figure {
    FIGURE_DOCUMENTS,
    FIGURE_TERMS,
    FIGURE_RECORDS,
    FIGURE_INVALID,
    FIGURE_MEMORY, /* without the marks */
    FIGURE_VECTOR_MEMORY,
    FIGURE_UNLINKED_VECTORS,
    FIGURE_GRAPHS_WITH_WORK, /* 0 until the index is built */
    FIGURE_MARK_MEMORY,
    FIGURE_BACKLOG_KEYS,
    FIGURE_BACKLOG_UNITS,
    FIGURE_UNSCANNED, /* the positions that a scan has still to visit */
    FIGURE_GROWTH,    /* the expected change of the memory, by sign */
    FIGURE_SHRINKAGE,
    FIGURE_UNITS_DONE,
    FIGURE_SCANNING, /* 0 or 1 */
    FIGURES,
};

/* What an indexer waits for. Each queue but the last is a ring. */
enum indexer_queue { QUEUE_MARKED, QUEUE_SCANNING, QUEUE_REFUSED, QUEUE_IDLE };

/* One pass over the keys, from the last position to the first. All indexers that need one before it
 * begins share it. */
struct scan {
    uint32_t references;
    uint32_t left; /* positions */
    bool has_begun;
};

struct indexing {
    struct storages *storages;
    struct table *indexers;     /* by the address of the schema */
    struct prefix_map prefixes; /* the owners are indexers */
    struct indexer *queues[QUEUE_IDLE];
    struct scan *next_scan; /* has not begun; or NULL */
    uint64_t scans_joined;
    bool follows_changes;   /* false until a scan begins, and after a change was missed */
    int64_t earliest_ms[2]; /* no expiry in an idle or scanning index is earlier */
    uint64_t totals[FIGURES];
    struct dropped dropped;
    struct analysis analysis;
    const struct indexer *noted; /* the last argument of host->note_indexing() */

    /* graphs.c */
    uint32_t linking_position, linking_field; /* the indexer and the field whose turn it is */
    struct graph_transfer *transfer;          /* or NULL */
};

struct indexer {
    const struct schema *schema;
    struct indexing *indexing;
    struct search_index *contents; /* NULL before the first step, and in the last two states */
    enum index_state state;
    uint64_t generation; /* of the definitions in which its schema was last seen */
    uint64_t serial;     /* schemas_serial() */

    enum indexer_queue queue;
    struct indexer *previous, *next;

    struct marks marks;
    struct scan *scan;  /* or NULL */
    uint32_t unchecked; /* positions of stored keys whose deletion may have been missed */

    bool was_built;  /* it has been ready since it was last empty */
    uint64_t credit; /* bytes that the host has granted, and that are still unused */
    uint64_t refused_memory, refused_keys; /* its size and the database's at the last refusal */
    struct buffer refused_name;            /* of the key that was being indexed then */
    uint64_t refused_size, refused_bytes;  /* its logical size, and what it needed */

    double key_units, key_growth; /* moving averages for a mark */
    uint64_t units_done;
    uint64_t figures[FIGURES];
};

/* indexes.c. It has noticed all changes of the definitions. NULL if there is no index. */
struct indexing *indexing_of(struct storages *storages);
/* graphs.c. For contents that are about to be discarded. */
void indexer_leave_transfer(const struct indexer *indexer);

struct indexer *indexer_create(struct indexing *indexing, const struct schema *schema);
/* This and the next two take constant time. */
void indexer_destroy(struct indexer *indexer);
/* Whether its contents follow all changes, and have at least the fields from before FT.ALTER. */
bool indexer_has_old_fields(const struct indexer *indexer);
/* Whether it has them, and the wider schema's FILTER, which may name a new field, keeps its keys.
 */
bool indexer_can_extend(const struct indexer *indexer, const struct schema *schema);
/* For such an indexer: keeps the contents, and scans the keys for the further fields. */
void indexer_extend(struct indexer *indexer, const struct schema *schema);
/* Discards the contents, and starts again. */
void indexer_rebuild(struct indexer *indexer);
/* Keeps the contents, but compares them with all keys. */
void indexer_rescan(struct indexer *indexer);
/* Starts again if the index was out of memory and there is clearly room now. */
void indexer_retry(struct indexer *indexer);

/* Passes a changed key to the indexers that need it, and adds their estimates to *expected. */
struct mark_estimate {
    double units, growth;
};
uint64_t indexing_distribute(struct indexing *indexing, struct mark *mark,
                             struct mark_estimate *expected);

/* Works for about so many units, or for one document. The indexer is marked or scanning. */
uint64_t indexer_step(struct indexer *indexer, uint64_t units);
/* Call after the last step. */
void indexing_pause(struct indexing *indexing);

/* Updates its state, its figures and its queue. */
void indexer_review(struct indexer *indexer);
/* Whether a key with this expiry is due. */
bool indexing_is_due(const struct indexing *indexing, bool is_date, int64_t expiry_ms);

static inline void update_average(double *average, double sample) {
    *average += (sample - *average) / 32;
}
