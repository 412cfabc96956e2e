/* cluster_mode.h: the directive cluster-enabled between a node's start and the moment at which the
 * log decides.
 *
 * The mode is a cluster setting, so a node knows it only once it has caught up, and a new cluster
 * has it only after its first entries. A cluster client gives up if it finds a node without the
 * mode. So a node whose configuration asks for the mode reports it from the start, and a new
 * cluster holds commands back until it is in force. */
#pragma once

#include "src/server/state/server_state.h"

/* Checks the directives that conflict with cluster-enabled. Returns false with one line in `error`.
 */
bool cluster_mode_check_config(const struct config *config, struct buffer *error) MUST_USE;

/* Call at start-up with the file's value, and again if the bootstrap plan replaces it. */
void cluster_mode_expect(struct server *server, bool is_wanted);
/* Call after each event-loop iteration while the mode is expected. */
void cluster_mode_tend(struct server *server);
/* Whether a client's command has to wait for the setting of a new cluster. */
bool cluster_mode_holds_back(const struct server *server, const struct command *command);
