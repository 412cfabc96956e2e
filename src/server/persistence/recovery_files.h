/* recovery_files.h: replaces a node's files with those of a recovered cluster (export/recover.h),
 * in steps that survive a crash.
 *
 *   1. The new files are written to recovery.tmp/new. The old node is unchanged.
 *   2. recovery.tmp is renamed to recovery.part. This is the commit point.
 *   3. The old files move into recovery.part, the file `node` last.
 *   4. The new files move into the data directory.
 *   5. recovery.part is renamed to before-recovery-N, which is the old node's complete directory.
 *
 * All functions require the lock of the data directory, which is the current one. After a failure,
 * errno says why. */
#pragma once

#include "src/server/os/durable_file.h"

/* Step 1. recovery_files_create() returns a descriptor, which the caller syncs, or -1. */
bool recovery_files_begin(void) MUST_USE;
int recovery_files_create(const char *name) MUST_USE;
/* Removes the files of step 1, if there are any. */
bool recovery_files_discard(void);

bool recovery_files_commit(void) MUST_USE;
/* Whether step 2 is done and step 5 is not. Nothing else may use the directory then. */
bool recovery_files_are_pending(void);
/* Steps 3 to 5, from wherever they were interrupted. `kept` receives the name of step 5. */
bool recovery_files_finish(char kept[static FILE_PATH_SIZE]) MUST_USE;
