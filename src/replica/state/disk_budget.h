/* disk_budget.h: divides the space of a node's volume between the Raft log and snapshots.
 *
 * Pure arithmetic; disk_space.c measures the inputs and applies the results. The results are local
 * to a node and never affect what the apply computes. Sizes are in bytes, times in microseconds. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* No limit, for sizes and rates. */
#define DISK_UNLIMITED UINT64_MAX

struct disk_usage {
    /* Free space plus the node's log files, snapshot and temporary files. */
    uint64_t capacity;
    uint64_t snapshot;                 /* the current snapshot */
    uint64_t incoming;                 /* a snapshot that is being received; 0: none */
    uint64_t dump;                     /* the copy that the last save made; 0: none */
    uint64_t segment_min, segment_max; /* the configured sizes of log files */
    uint64_t recent;                   /* the log's recent growth: disk_budget_decay() */
};

/* Upper limits: the configured values apply where they are lower. */
struct disk_budget {
    uint64_t segment_size;   /* of new log files */
    uint64_t batch_bytes;    /* of this node's writes that are not applied yet */
    uint64_t snapshot_after; /* log growth that triggers a snapshot */
    uint64_t retain;         /* log that is kept for lagging followers */
    uint64_t catch_up_max;   /* log that is kept for a node that is catching up */
    uint64_t throttle_from;  /* log size at which writes slow down */
    uint64_t log_max;        /* log size at which writes wait; no optional spares beyond it */
    uint64_t files_max;      /* log files with spares; beyond it spares shrink, followers pause */
    uint64_t snapshot_us;    /* the expected duration of a snapshot */
    /* The amount of log that is worth keeping: its recent growth, or half of the snapshot. */
    uint64_t scale;
    uint64_t spare_bytes; /* of all spare log files */
    /* Compaction is impossible or would take most of the node's time. Such a node should not lead,
     * and as a follower it does not slow the cluster down. */
    bool is_cramped;
};

/* A capacity of DISK_UNLIMITED gives a budget that limits only the spare log files. */
struct disk_budget disk_budget_of(const struct disk_usage *usage);

/* What remains of a count of bytes after this time. With each new byte added, the count approaches
 * the bytes of 20 s at a steady rate, and follows a burst at once. */
uint64_t disk_budget_decay(uint64_t recent, uint64_t elapsed_us);

/* The write rate, in bytes per second, for a log of this size that has been waiting for compaction
 * for waited_us. The rate falls so that the log approaches log_max however long the wait is. */
uint64_t disk_budget_rate(const struct disk_budget *budget, uint64_t log_bytes, uint64_t waited_us);
