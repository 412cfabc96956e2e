/* catalog.h: the snapshots and log segments that a data directory can restore from, and how they
 * continue each other.
 *
 * A file is *live* while the node itself uses it, and *retained* once only HISTORY_DIRECTORY has
 * it. A *base* is a state that a replay can start from: a snapshot, or the empty state before the
 * first entry. A *run* is a sequence of segments without a gap.
 *
 * No I/O; catalog_scan.h fills a catalog. A zeroed struct is empty. Sizes are in bytes. */
#pragma once

#include "base/buffer.h"
#include "raft/types/disk.h"

enum history_file_kind {
    HISTORY_SEGMENT,
    HISTORY_SNAPSHOT,
    HISTORY_EMPTY_STATE, /* a base without a file */
};

struct history_file {
    char name[DISK_NAME_SIZE];
    enum history_file_kind kind;
    bool is_live;
    bool is_usable; /* its header is valid and this node's; a segment also has a first record */
    uint64_t size, inode;
    int fd; /* -1 unless the scan kept the files open */

    uint64_t index; /* a base's last entry; the entry before a segment */
    /* Log time and wall time of a base. Of a segment's first entry, or 0 if that is unknown. */
    int64_t log_ms, wall_ms;

    uint64_t sequence;
    bool can_start; /* it begins between two entries */
    bool restarts;  /* it does not continue the previous segment */
    bool salvages;  /* it continues the previous segment although numbers are missing */

    bool is_kept; /* retention.h */
};

struct history_files {
    struct history_file *at;
    uint32_t count, capacity;
};

struct catalog {
    struct history_files segments; /* by sequence */
    struct history_files bases;    /* by index; at equal indexes the live one is last */
    struct history_files unusable; /* blank spares and corrupt files */
};

static const uint32_t CATALOG_NONE = UINT32_MAX;

void history_files_append(struct history_files *files, const struct history_file *file);

void catalog_add(struct catalog *catalog, const struct history_file *file);
/* After the last catalog_add(): sorts, and adds the empty state if the log reaches back to it. */
void catalog_finish(struct catalog *catalog, bool began_empty);
void catalog_clear(struct catalog *catalog); /* closes no file */

/* The segment at which a replay of the entries after `index` starts, or CATALOG_NONE. */
uint32_t catalog_first_segment(const struct catalog *catalog, uint64_t index);
/* The last segment of the run that `segment` belongs to. */
uint32_t catalog_run_end(const struct catalog *catalog, uint32_t segment);
/* Whether a replay can start from the base. */
bool catalog_can_start(const struct catalog *catalog, const struct history_file *base);

struct history_summary {
    bool has_base; /* otherwise nothing can be restored */
    uint64_t first_index;
    int64_t first_wall_ms;
    uint64_t bytes; /* of the retained files */
    uint32_t gaps;
};
struct history_summary catalog_summary(const struct catalog *catalog);
