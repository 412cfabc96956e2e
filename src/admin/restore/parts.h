/* parts.h: a backup as one RDB file for each shard of the cluster.
 *
 * A single file is the part of a single group. Otherwise the parts are unlinked temporary files, so
 * they end with the program. A function that returns false has printed the cause. */
#pragma once

#include "src/admin/core/view.h"
#include "src/admin/restore/dump.h"

struct part {
    struct bytes slots; /* as slot_ranges of INFO */
    struct dump dump;
    struct bytes facts; /* of parts_check() */
};

struct parts {
    const char *path; /* of dump_find() */
    struct backup_description description;
    uint64_t hash;   /* of the backup's files */
    struct part *at; /* in the order of the view's shards, so the first has slot 0 */
    size_t count;
};

/* The view must outlive the parts. Temporary files are created in `folder`. */
bool parts_open(struct parts *parts, const char *path, const struct view *view, const char *folder,
                struct dump_rules rules) MUST_USE;
bool parts_check(struct parts *parts, struct dump_rules rules) MUST_USE;
/* The sum of a number in the facts. */
int64_t parts_total(const struct parts *parts, const char *name);
void parts_close(struct parts *parts);
