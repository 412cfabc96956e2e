/* startup_proposals.h: the retry loop that proposes this node's configuration to the cluster: its
 * settings, users, `replicaof`, `databases` and its claim of slots. See
 * state/startup_proposal.h. */
#pragma once

#include "src/server/state/server_state.h"

/* Call after each event-loop iteration. */
void startup_proposals_tend(struct server *server);
/* Whether a new cluster still lacks a part of the configuration that its members support. */
bool startup_proposals_close_gate(struct server *server);
/* Whether the command has to wait. The call may be skipped while `hold_nothing` is set. */
bool startup_proposals_hold(const struct server *server, const struct command *command);
