/* fetch.h: one attempt to fetch a backup's files into a folder, with CLUSTER BACKUP or SYNC. */
#pragma once

#include "src/admin/backup/backup_request.h"
#include "src/admin/core/backup_catalog.h"

/* Set the first group, and zero the rest. */
struct fetch {
    const struct backup_request *request;
    const char *folder;
    struct backup_route route; /* to the node to ask */
    const char *id;            /* unless it is NULL, a single group must have this ID */
    struct buffer *nodes;      /* gets a `struct address` for each node that is named */

    const char *name; /* for the backup's directory */
    int64_t time_ms;
    struct backup_contents contents;
    bool has_shards; /* the files are shard-N.rdb, and `manifest` has their lines */
    struct buffer manifest;

    const char *error;
    enum failure failure; /* FAILURE_NONE if the cause is on this machine */
    bool was_interrupted; /* a node has failed after it had begun */
    int64_t tick_ms;
};

/* The files are checked and synced. */
bool fetch_files(struct fetch *fetch) MUST_USE;
/* Call it often during a long step. False, with an error, if the request's owner has given up. */
bool fetch_tick(struct fetch *fetch);
void fetch_clear(struct fetch *fetch);
