/* backup_files.h: this node's files of CLUSTER BACKUP, in the directory BACKUPS_DIRECTORY.
 *
 * A file is a hard link to the snapshot that began at a mark, so later snapshots do not replace it.
 * The node keeps that of the last complete backup and at most one newer one. If the disk gets full,
 * it deletes both. Threads do all the file access. */
#pragma once

#include "src/server/state/server_state.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_state.h"

enum { BACKUP_PATH_SIZE = 96, BACKUP_READ_BYTES_MAX = 8 << 20 };

/* Relative to the data directory. */
void backup_path(struct cut_id id, const struct shard_id *shard,
                 char path[static BACKUP_PATH_SIZE]);

struct backup_files;

struct backup_files *backup_files_create(struct server *server);
/* Waits for its threads. NULL is allowed. */
void backup_files_destroy(struct backup_files *files);

/* A snapshot has begun at the mark that replica_cut_file_is_due() has announced. */
void backup_files_expect(struct backup_files *files);
/* Until then, no other snapshot may begin. */
bool backup_files_need_snapshot(const struct backup_files *files);
/* Once an iteration, after the saver has handled the end of a snapshot. */
void backup_files_tend(struct backup_files *files);

/* --- reading a file for a client -------------------------------------------------------------- */

struct backup_request {
    struct cut_id id;
    bool verifies;          /* reads all of it for its checksum, and returns no bytes */
    uint64_t offset, count; /* otherwise; at most BACKUP_READ_BYTES_MAX */
};

struct backup_reading {
    const char *problem; /* NULL: none */
    int error_number;    /* with a problem: errno, or 0 */
    uint64_t file_size;
    struct buffer bytes;
};

struct backup_read;

/* NULL if too many are in progress. */
struct backup_read *backup_read_begin(struct backup_files *files,
                                      const struct backup_request *request);
/* NULL until it has ended. Lent until backup_read_release(). */
const struct backup_reading *backup_read_result(const struct backup_read *read);
/* Does not wait for the thread. */
void backup_read_release(struct backup_read *read);
