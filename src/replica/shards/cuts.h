/* cuts.h: the driver's interface to the cuts of CLUSTER BACKUP (docs/internals/shards.md#cuts).
 *
 * The node that gets the command coordinates the cut. Every data node takes part in it, and its
 * driver writes the file. All of this also works in a group that has never met another one. */
#pragma once

#include "src/replica/state/replica.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_state.h"

/* --- coordinating ----------------------------------------------------------------------------- */

struct cut_part {
    struct shard_id shard;
    uint64_t index;      /* of its mark */
    struct buffer slots; /* of struct slot_range */
    /* The nodes that have the file, or without files, a history. */
    uint32_t node_count;
    char nodes[SHARD_MEMBERS_MAX][SHARD_UUID_SIZE];
};

struct cut_result {
    char error[2 * SHARD_REASON_SIZE]; /* printable; empty if the cut is complete */
    struct cut_id id;
    int64_t wall_ms;
    uint64_t held_ms; /* the longest hold */
    uint32_t count;
    struct cut_part parts[SHARDS_MAX];
};

/* False if this node coordinates a cut already. Otherwise, call replica_cut_end() later. */
bool replica_cut_begin(struct replica *replica, bool has_files) MUST_USE;
/* NULL until the cut is complete or has failed. Lent until replica_cut_end(). */
const struct cut_result *replica_cut_result(const struct replica *replica);
/* An unfinished cut is abandoned. */
void replica_cut_end(struct replica *replica);

/* --- taking part ------------------------------------------------------------------------------ */

struct cut_driver_report {
    bool has_history;
    bool is_busy;      /* it cannot begin a snapshot now */
    uint64_t progress; /* rises while it writes a snapshot */
};

/* While this is true, call replica_cut_report() in each event-loop iteration. */
bool replica_cut_wants_report(const struct replica *replica);
void replica_cut_report(struct replica *replica, struct cut_driver_report report);

/* The last applied entry is a mark, and nothing more is applied until the driver has called one of
 * the next two functions. */
bool replica_cut_file_is_due(const struct replica *replica);
/* It has begun a snapshot. */
void replica_cut_file_begun(struct replica *replica);
/* `problem` completes "a node …", and is NULL if the file is stored. */
void replica_cut_file_ended(struct replica *replica, const char *problem);
