/* startup_gate.h: makes commands wait until the cluster has the configured users and settings.
 *
 * These go through the Raft log, so they apply a few commits after the node begins to serve. The
 * gate is closed on the nodes that bootstrap the cluster, and on a node whose files were edited.
 * Any other node catches up before it runs commands (provisional_login.h). */
#pragma once

#include "src/server/state/server_state.h"

/* Call at start-up, after initial_users_begin() and config_edits_begin(). */
void startup_gate_begin(struct server *server);
/* Call after each event-loop iteration while the gate is closed. True: it has just opened. */
bool startup_gate_tend(struct server *server);
/* Whether a client's command has to wait. Requires a closed gate. */
bool startup_gate_holds(const struct server *server, const struct command *command);
