/* archive.h: the files of HISTORY_DIRECTORY: links them in and deletes them.
 *
 * A snapshot or log segment that the node is about to replace, reuse or remove gets a hard link,
 * so nothing is copied. The node never reads these files, and no failure here affects it.
 *
 * Every function blocks on the disk. The caller serializes the calls. */
#pragma once

#include "src/server/history/catalog_scan.h"
#include "src/server/history/retention.h"
#include "src/server/os/log.h"

/* Zeroed but for `identity` and `log`, it is ready for use. */
struct archive {
    struct identity identity;
    const struct log *log;
    struct catalog catalog;         /* as of the last archive_trim() */
    struct history_summary summary; /* likewise */
    uint64_t link_warned_us, scan_warned_us, trim_warned_us;
};

/* Retains the live file `name`, if it is a snapshot or a segment with records, and begins before
 * that index. */
void archive_add(struct archive *archive, const char *name, uint64_t before_index);
/* Deletes what exceeds the limits, and what takes space that the node needs: `needed` bytes and a
 * margin. */
void archive_trim(struct archive *archive, struct retention_limits limits, uint64_t needed);
/* Whether archive_trim() would have to release space. It costs one system call. */
bool archive_is_in_the_way(const struct archive *archive, uint64_t needed);
/* Deletes the whole history. `is_urgent`: the space is free on return. False if it had no file. */
bool archive_delete(struct archive *archive, bool is_urgent);
void archive_clear(struct archive *archive);
