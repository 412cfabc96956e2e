/* marker_file.h: the file `apply-marker`, mapped so that the apply marker outlives the process
 * (src/replica/state/apply_marker.h).
 *
 * Its contents are trusted only while the kernel's page cache holds every store: in the same boot,
 * the same file and the same node. Otherwise the marker is reset to "may have applied anything". */
#pragma once

#include "src/server/disk/own_files.h"
#include "src/server/state/server_state.h"

/* Once the node's identity is settled. If the file cannot be made, for example on a full disk, the
 * node runs without it and logs a warning. False, with a message: an old file is in the way. */
bool marker_file_open(struct server *server, struct buffer *error) MUST_USE;
void marker_file_close(struct server *server); /* after the replica is destroyed */

/* For an export: the record of this entry at which the stopped node in the working directory
 * crashed. False: the file names none. */
bool marker_file_find_crash(uint64_t index, uint32_t *record);
/* For an export: the last entry that the node in the current directory has applied; 0: unknown. */
uint64_t marker_file_completed_index(void);
