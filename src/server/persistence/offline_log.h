/* offline_log.h: reads the Raft log in the current directory, without changing a file. */
#pragma once

#include "base/buffer.h"
#include "raft/types/disk.h"
#include "src/server/peer/identity.h"

/* Receives each entry's image, lent for the call, in order. Returns false to end the pass. */
struct offline_log_visitor {
    bool (*visit)(void *context, const char *image);
    void *context;
    /* Up to this index, a large entry is verified and passed as a stub (entry.h). */
    uint64_t stubs_up_to;
};

struct offline_log_report {
    struct raft_position start; /* of the entry before the first one */
    /* NONE; DAMAGED: the log is corrupt after the visited entries; else it could not be read. */
    enum error error;
    char problem[512];
    uint64_t commit_index;  /* of the visited entries, the last that is marked as committed */
    bool reached_last_file; /* offline_log_visit_files(): it read records of the last file */
    bool lost_entries;      /* an earlier start found corruption that was never repaired */
};

/* One pass over all entries, committed or not. An incomplete write at the end is ignored, as at a
 * start. `snapshot_index` is where the directory's snapshot ends, or 0: a log that begins later is
 * corrupt. */
struct offline_log_report offline_log_visit(const struct identity *identity,
                                            uint64_t snapshot_index,
                                            struct offline_log_visitor visitor);

struct offline_log_file {
    struct disk_file file;
    int fd;
};
struct offline_log_files {
    const struct offline_log_file *at;
    uint32_t count;
};
/* The same with these open segments instead of the directory's. */
struct offline_log_report offline_log_visit_files(const struct identity *identity,
                                                  uint64_t snapshot_index,
                                                  const struct offline_log_files *segments,
                                                  struct offline_log_visitor visitor);
