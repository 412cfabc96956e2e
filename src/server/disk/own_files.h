/* own_files.h: which names in the data directory are this server's own. */
#pragma once

#include <stdbool.h>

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

/* What makes a node of the directory: all but the lock, the mark of unsynced.h and a socket,
 * which are a process's. */
bool own_files_are_state(const char *name);
/* Either of these: no other file may be written under such a name. */
bool own_files_have(const char *name);
