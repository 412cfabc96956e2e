/* restore_state.h: the replicated state of RAFT RESTORE (docs/internals/psync.md), and what clients
 * may do while a restore or a followed Redis replaces the data. */
#pragma once

#include "storages/core/structures/source_state.h"

/* Snapshots store the numbers of both enumerations. */
enum restore_phase {
    RESTORE_NONE,
    RESTORE_PAUSED,     /* the old data is read-only */
    RESTORE_INCOMPLETE, /* the old data is deleted, and there is no other */
    RESTORE_LOADING,    /* the keyspace has a part of the file */
    /* With a barrier, these two last until RESUME, because they depend on the other shards. */
    RESTORE_LOADED, /* the keyspace has the whole file, and is not served yet */
    RESTORE_HELD,   /* like RESTORE_PAUSED, but another shard may have deleted its data */
    RESTORE_PHASES,
};

enum restore_result {
    RESTORE_NEVER,
    RESTORE_RUNNING,
    RESTORE_COMPLETED,
    RESTORE_INTERRUPTED, /* the same file may still work */
    RESTORE_FAILED,      /* the file is corrupt, or does not fit */
    RESTORE_CANCELLED,
    RESTORE_DISCARDED, /* the operator has accepted an empty database */
    RESTORE_RESULTS,
};

struct restore_state { /* zeroed: no restore has ever begun */
    enum restore_phase phase;
    /* Of the latest DELETE: the client's name for the data, and how many slots were owned then. */
    uint64_t file;
    uint32_t file_slots;
    /* The rest describes the latest restore. */
    bool has_barrier; /* it began with PAUSE */
    enum restore_result result;
    uint64_t id; /* the log index of its BEGIN */
    uint64_t loaded_bytes, total_bytes;
    char error[SOURCE_ERROR_MAX + 1]; /* printable ASCII, or "" */
};

static inline bool restore_is_running(const struct restore_state *restore, uint64_t id) {
    return restore->id == id && restore->result == RESTORE_RUNNING;
}

static inline bool restore_has_deleted(const struct restore_state *restore) {
    return restore->phase >= RESTORE_INCOMPLETE && restore->phase <= RESTORE_LOADED;
}

/* As INFO shows them. */
const char *restore_phase_name(enum restore_phase phase);
const char *restore_result_name(enum restore_result result);

/* The value of this AUX field, which a snapshot has once `id` is above 0. */
#define RDB_AUX_RESTORE "hamok-restore"
void restore_state_save(const struct restore_state *restore, struct buffer *out);
bool restore_state_load(struct restore_state *restore, struct bytes value) MUST_USE;
/* Returns `digest` unchanged while `id` is 0. */
uint64_t restore_state_digest(const struct restore_state *restore, uint64_t digest);

/* Marks a snapshot of incomplete data, so that it is neither imported nor sent as a backup. */
#define RDB_AUX_INCOMPLETE "hamok-incomplete"

/* Lent until the next entry is applied. */
const struct restore_state *storages_restore_state(const struct storages *storages);
/* The error that writes get because of a restore or a followed Redis, or NULL. */
const char *storages_read_only_error(const struct storages *storages);
/* The error that reads and backups get, or NULL if the data is complete. */
const char *storages_incomplete_error(const struct storages *storages);
/* Whether a restore is loading, and the key belongs to another shard. */
bool storages_restore_excludes(const struct storages *storages, uint8_t db, struct bytes key);
/* Whether a restore has deleted the keys, and leaves the function libraries to the catalog's home.
 */
bool storages_restore_skips_libraries(const struct storages *storages);
/* Whether a restore or a full sync is in the middle of its file. No snapshot can hold that. */
bool storages_loads_file(const struct storages *storages);
