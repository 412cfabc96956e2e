/* rdb_transfer.h: reads snapshot.rdb on a thread and produces the payload of a full sync.
 *
 * The thread writes to a socket pair, which wakes the event loop and blocks the thread while the
 * client is slow. It keeps the file open, so a newer snapshot does not disturb it. It withholds the
 * end of the payload until it has verified the file's checksum. */
#pragma once

#include <sys/types.h>

#include "storages/snapshot/rdb_outline.h"

enum rdb_transfer_format {
    TRANSFER_UNCHANGED,  /* with users, settings and scripts: a backup */
    TRANSFER_DATA_ONLY,  /* keys and functions */
    TRANSFER_FOR_VALKEY, /* likewise, converted if Valkey cannot load the file */
    TRANSFER_WITH_LINKS  /* likewise, with the links that Redis needs in vector sets */
};

#define TRANSFER_LACKS_MEMORY                                                                      \
    "a full sync of Redis needs memory for a copy of the largest vector set: add memory, or "      \
    "convert a backup with --convert-dump --for redis-8"

struct rdb_transfer;

/* `path` names a snapshot, and is shorter than DISK_NAME_SIZE. `memory_max` is the bytes that a
 * vector set may take with TRANSFER_WITH_LINKS. `mark` is an AUX field for the head of a file that
 * is not converted. NULL with errno. */
struct rdb_transfer *rdb_transfer_start(const char *path, enum rdb_transfer_format format,
                                        uint64_t memory_max, struct bytes mark);
/* Does not wait for the thread. NULL is allowed. */
void rdb_transfer_destroy(struct rdb_transfer *transfer);

/* Readable when rdb_transfer_read() has something to return. */
int rdb_transfer_descriptor(const struct rdb_transfer *transfer);
/* The next bytes of the payload, which begins with "$length" or "$EOF:mark". Returns -1 if none are
 * ready, and 0 at the end. */
ssize_t rdb_transfer_read(struct rdb_transfer *transfer, char *at, size_t size);

/* These two are valid once bytes were read. */
const struct rdb_outline *rdb_transfer_outline(const struct rdb_transfer *transfer);
bool rdb_transfer_has_eof_mark(const struct rdb_transfer *transfer);
/* At the end: NULL, or why the payload is incomplete. */
const char *rdb_transfer_error(const struct rdb_transfer *transfer);
