/* own_files.h: the names that a node uses in its data directory, which is the current one. */
#pragma once

#include "base/buffer.h"

struct config;

#define LAST_RUN_NAME "last-run"
#define BOOTSTRAP_FILE_NAME "bootstrap"     /* bootstrap_file.h */
#define CONFIGURED_FILE_NAME "configured"   /* record_file.h */
#define MARKER_FILE_NAME "apply-marker"     /* marker_file.h */
#define PROBE_FILE_NAME "lua-probe"         /* probe_file.h */
#define HISTORY_DIRECTORY "raft-history"    /* archive.h */
#define RECOVERED_FILE_NAME "recovered"     /* recovery_files.h */
#define GRAPHS_DIRECTORY "search-graphs"    /* graph_io.h */
#define BACKUPS_DIRECTORY "cluster-backups" /* backup_files.h */
#define ADMIN_SOCKET_NAME "admin.sock"
#define UNSYNCED_STREAM_NAME "unsynced-stream" /* fork_guard.h */
#define RECOVERY_STAGED "recovery.tmp"         /* recovery_files.h */
#define RECOVERY_COMMITTED "recovery.part"
#define RESTORE_NAME "restore.rdb" /* restore.h */
#define RESTORE_UNDER_WAY RESTORE_NAME ".part"
#define RESTORE_FOLDER "before-restore"
#define RESTORE_FOLDER_UNDER_WAY RESTORE_FOLDER ".part"

/* Whether the file is a part of the node's state, which a restore or a recovery moves aside. */
bool own_files_are_state(const char *name);
/* Whether the name is reserved: no other file may be written under it. */
bool own_files_have(const char *name);

/* Whether the directory is a node's, including one whose restore or recovery was interrupted. Also
 * true if that cannot be determined: loading the identity then reports the reason. */
bool own_files_have_node(void);
/* Whether it has the vote or the log of a node that has lost its identity. */
bool own_files_have_orphans(void);
/* False if a new node must not use the directory, because a reserved name belongs to the user or to
 * a node that has lost its identity. Changes nothing. Call it before the directory is locked,
 * because it may open and close `lock`. */
bool own_files_check(const char *directory, struct buffer *error) MUST_USE;
/* False if a record of the last run exists but cannot be read. A start without it would drop an
 * edit of the configuration, or overlook another instance. */
bool own_files_check_records(const char *directory, struct buffer *error) MUST_USE;

/* Read and replace a small file as text_file.h does. With `raft-log no`, every such file is
 * missing, and what is written is discarded, as by disk_open_null(). */
bool own_files_read(const struct config *config, const char *name, struct buffer *text) MUST_USE;
bool own_files_write(const struct config *config, const char *name, struct bytes text) MUST_USE;
