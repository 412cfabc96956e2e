/* source_state.h: the replicated state of following a Redis (docs/internals/psync.md).
 *
 * The *source* is the server that REPLICAOF named. Only log entries change this state, so it is
 * equal on all nodes at equal indexes. Offsets count bytes as Redis's master_repl_offset does. */
#pragma once

#include "base/buffer.h"

struct storages;

enum { SOURCE_ID_SIZE = 40, SOURCE_HOST_MAX = 255, SOURCE_ERROR_MAX = 400 };

/* As a `source_offset`: the source neither sends nor answers (LEVEL_OF_SOURCE_LAG). */
#define SOURCE_OFFSET_UNKNOWN UINT64_MAX

/* Snapshots store these numbers. In every phase but the first, clients cannot write, and the
 * cluster neither expires nor evicts keys. */
enum source_phase {
    SOURCE_NONE,         /* the cluster is its own master */
    SOURCE_CONNECTING,   /* it needs a full sync */
    SOURCE_LOADING,      /* it loads the RDB file of a full sync; data commands get -LOADING */
    SOURCE_STREAMING,    /* the data is the source's at `id` and `offset` */
    SOURCE_STOPPED,      /* it cannot continue; see `error` */
    SOURCE_ENDING,       /* REPLICAOF NO ONE: it applies the rest of the stream */
    SOURCE_TAKING_OVER,  /* the source's FAILOVER was accepted, and is not confirmed yet */
    SOURCE_HANDING_OVER, /* FAILOVER TO a Redis: that Redis has not confirmed it yet */
    SOURCE_PHASES,
};

struct source_state { /* zeroed: never followed anything */
    enum source_phase phase;
    /* Increases when following begins or ends. Entries of an earlier link are ignored. */
    uint64_t generation;
    char host[SOURCE_HOST_MAX + 1]; /* printable ASCII without spaces; "" in SOURCE_NONE */
    uint16_t port;

    char
        id[SOURCE_ID_SIZE + 1]; /* the source's replication ID; "": no partial resync is possible */
    uint64_t offset;            /* applied */
    uint64_t source_offset;     /* the latest offset that the source is known to have reached */
    uint8_t db;                 /* selected in the stream */
    bool is_redis_8;            /* the source is newer than Redis 7.0 */
    bool is_valkey;             /* never set below LEVEL_OF_VALKEY_GROUPS */

    bool is_linked;    /* the leader of this term has a working link */
    bool may_replace;  /* REPLICAOF or FAILOVER FORCE permits a full sync under another ID */
    bool is_only_copy; /* the source has lost this data: REPLICAOF needs DISCARD */
    /* A full sync has deleted the data, and none has completed since (LEVEL_OF_RESTORE). */
    bool is_incomplete;
    int64_t heard_ms; /* log time of the last data from the source */
    int64_t down_ms;  /* log time at which the link went down; 0: it never was up */

    uint64_t loaded_bytes, total_bytes; /* of the RDB file; total 0: unknown */
    /* Why the link is down or following has stopped: printable ASCII, or "". In SOURCE_NONE, why
     * the last hand-over failed. */
    char error[SOURCE_ERROR_MAX + 1];
};

/* Lent until the next entry is applied. */
const struct source_state *storages_source(const struct storages *storages);

static inline bool source_is_followed(const struct source_state *source) {
    return source->phase != SOURCE_NONE;
}

/* Whether the phase ends by itself within moments, so that a write should wait for the outcome. */
static inline bool source_is_changing_roles(const struct source_state *source) {
    return source->phase >= SOURCE_ENDING;
}

/* As the log last recorded it. */
static inline bool source_link_is_up(const struct source_state *source) {
    return source->is_linked && source->phase != SOURCE_LOADING;
}

/* -1 if the lag is unknown. Without a link, the source may be any distance ahead. */
static inline int64_t source_lag_bytes(const struct source_state *source) {
    if (!source_is_followed(source)) return 0;
    if (!source_link_is_up(source) || source->source_offset > INT64_MAX) return -1;
    if (source->source_offset <= source->offset) return 0;
    return (int64_t)(source->source_offset - source->offset);
}

/* INFO's source_state: "none", "connecting", …, "taking-over". */
const char *source_phase_name(enum source_phase phase);

bool source_host_is_valid(struct bytes host);
bool source_id_is_valid(struct bytes id);
/* Appends up to `size_max` bytes of `text`, with '?' for each byte that is not printable ASCII. */
void source_append_printable(struct buffer *out, struct bytes text, size_t size_max);
/* These two store `text` in that form. */
void source_copy_error(char error[static SOURCE_ERROR_MAX + 1], struct bytes text);
void source_set_error(struct source_state *source, struct bytes text);

/* The value of this AUX field, which a snapshot has once `generation` is above 0. */
#define RDB_AUX_SOURCE "hamok-source"
void source_state_save(const struct source_state *source, struct buffer *out);
bool source_state_load(struct source_state *source, struct bytes value) MUST_USE;
/* Returns `digest` unchanged while `generation` is 0. */
uint64_t source_state_digest(const struct source_state *source, uint64_t digest);

#define REPLY_READ_ONLY "READONLY You can't write against a read only replica."
#define REPLY_LOADING_SOURCE "LOADING Hamok is loading the dataset of its source"
