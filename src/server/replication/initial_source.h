/* initial_source.h: the directive `replicaof`, which applies when a cluster is bootstrapped, and
 * once after each edit (last_run.h).
 *
 * The source is part of the replicated state, so that a restart with an unchanged configuration
 * file cannot turn a master back into a replica. After an import of Redis's files, the first
 * snapshot has the source already (former_role.h), and the proposal changes nothing. */
#pragma once

#include "src/server/state/startup_proposal.h"

/* At the end of start-up. */
void initial_source_begin(struct server *server);
/* Once the directive has been dealt with, sets it to the source that the cluster follows now. */
void initial_source_refresh(struct server *server);
/* After CONFIG REWRITE, with what the next start would read. */
void initial_source_note_rewrite(struct server *server, const struct config *reloaded);

extern const struct startup_proposal initial_source_proposal;
