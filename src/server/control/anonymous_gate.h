/* anonymous_gate.h: restricts clients without credentials on a node that lacks the cluster's users.
 *
 * Such a node cannot tell whether its cluster has a password (logins_lack_users()). It runs only
 * the commands that anonymous_gate.c lists, so a new command is refused until it is listed. */
#pragma once

#include "src/server/state/server_state.h"

/* For a session that has passed the check for NOAUTH. */
struct verdict anonymous_gate_check(const struct session *session, const struct command *command);
