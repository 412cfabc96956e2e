/* initial_source.h: the directive `replicaof`, which applies only when a cluster is bootstrapped.
 *
 * Afterwards the source is part of the replicated state, so that a restart with an old
 * configuration file cannot turn a master back into a replica. After an import of Redis's files,
 * the first snapshot has the source already (former_role.h), and the proposal changes nothing. */
#pragma once

#include "src/server/state/server_state.h"

/* At the end of start-up. */
void initial_source_begin(struct server *server);
/* In each event-loop iteration, while server->initial_source.is_pending. */
void initial_source_tend(struct server *server);
/* Returns whether this session of the server's own is the one that proposes the directive. */
bool initial_source_take_reply(struct server *server, struct session *session);
