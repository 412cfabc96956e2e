/* marker_file.h: the file `apply-marker`, in which the apply marker outlives the process
 * (src/replica/state/apply_marker.h).
 *
 * The marker itself is in ordinary memory, so the apply never waits for the disk. The kernel writes
 * it to the file when the process ends (exit_record.h). The file is trusted only while the page
 * cache is intact: in the same boot, the same file and the same node. Otherwise the marker is reset
 * to "may have applied anything". */
#pragma once

#include "src/server/disk/own_files.h"
#include "src/server/state/server_state.h"

/* Once the node's identity is settled. If the file cannot be made, for example on a full disk, the
 * node runs without it and logs a warning. False, with a message: an old file is in the way. */
bool marker_file_open(struct server *server, struct buffer *error) MUST_USE;
/* Sets the marker and its callbacks, if there is a file. */
void marker_file_configure(struct server *server, struct replica_config *config);
/* Before disk requests, packets or replies leave: keeps what the replica has changed in the marker
 * outside the apply. */
void marker_file_update(struct server *server);
/* After apply_marker_abandon(), and just before the process exits. */
void marker_file_abandon(struct server *server);
/* After the last apply, and while the data directory is still locked. */
void marker_file_close(struct server *server);

/* For an export: the record of this entry at which the stopped node in the working directory
 * crashed. False: the file names none. */
bool marker_file_find_crash(uint64_t index, uint32_t *record);
/* For an export: asks the running node in the working directory for the last entry that it has
 * applied. Returns an earlier index, or 0, if the node does not answer within a few seconds. */
uint64_t marker_file_completed_index(void);
