/* bootstrap.h: carries out the plan for a new cluster's users and settings (bootstrap_plan.h). */
#pragma once

#include "src/server/persistence/bootstrap_file.h"

/* Puts a stored plan into effect, once the node belongs to a cluster. Returns false with one line
 * in `error` if the file cannot be used. */
bool bootstrap_resume(struct server *server, struct buffer *error) MUST_USE;
/* While server->plan is set: removes the plan when it has been carried out. */
void bootstrap_tend(struct server *server);
/* True if this was the completion of that removal. */
bool bootstrap_completed(struct server *server, const struct disk_completion *completion);
