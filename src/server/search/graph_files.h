/* graph_files.h: keeps a file for each large vector graph, so that a restart does not link all its
 * vectors again (docs/internals/search.md#vector-graphs). */
#pragma once

#include "src/server/state/server_state.h"

struct graph_files;

struct graph_files *graph_files_create(struct server *server);
/* Waits for a running file system call. NULL is allowed. */
void graph_files_destroy(struct graph_files *files);
/* Call it in each event-loop iteration, after readiness_tend(). Returns true if the next iteration
 * should follow at once. */
bool graph_files_tend(struct graph_files *files);

/* Deletes all files once replica_erase() has ended, because they have the hashes of deleted
 * vectors. The graphs are then saved again. */
void graph_files_erase(struct graph_files *files);
bool graph_files_are_erasing(const struct graph_files *files);
