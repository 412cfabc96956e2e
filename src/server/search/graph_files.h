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
