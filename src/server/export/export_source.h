/* export_source.h: the data directory that an export reads, whether its node is stopped or running.
 *
 * All snapshots and log segments are opened at once and read through their descriptors, so a
 * running node cannot take them away. Nothing in the directory is changed. */
#pragma once

#include "src/server/history/catalog.h"
#include "src/server/persistence/offline_log.h"

struct export_source {
    struct identity identity;
    struct catalog catalog;
    bool is_running;
    /* No later entry is read. Of a running node: what was committed when the export began. */
    uint64_t last_index;
    int lock; /* -1: none */
};

/* Changes into the directory. False, with the reason in `problem`, if it cannot be exported. Call
 * export_source_close() in either case. */
bool export_source_open(struct export_source *source, const char *directory,
                        struct buffer *problem) MUST_USE;
/* For --recover, in two steps. The first changes into the directory and locks it as a server does,
 * and fails if it is in use. */
bool export_source_lock(struct export_source *source, const char *directory,
                        struct buffer *problem) MUST_USE;
bool export_source_open_locked(struct export_source *source, struct buffer *problem) MUST_USE;
void export_source_close(struct export_source *source);

/* The node's own snapshot, usable or not. NULL if it has none. */
const struct history_file *export_source_snapshot(const struct export_source *source);

/* The segments that continue a base. */
struct export_log {
    struct buffer files; /* struct offline_log_file */
    bool ends_in_gap;    /* they do not lead to the node's present log */
};
/* `base` NULL or live: the node's present log. Clear `files` after use. */
struct export_log export_source_log(const struct export_source *source,
                                    const struct history_file *base);
struct offline_log_report export_source_visit(const struct export_source *source,
                                              const struct export_log *log, uint64_t base_index,
                                              struct offline_log_visitor visitor);
