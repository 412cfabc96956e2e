/* witness.h: a witness as a process: what keeps it from starting, and which clients it admits. */
#pragma once

#include "src/server/state/server_state.h"

/* Both accept any data node. False, with a message: the node must not start. */
bool witness_check_config(const struct config *config, struct buffer *error) MUST_USE;
/* Call it when the identity has been loaded or found missing, before anything is stored. */
bool witness_check_directory(const struct server *server, struct buffer *error) MUST_USE;

/* For a witness only. The refusal of a client that logins_witness_access() locks out, or NULL. */
const char *witness_refuse_unguarded(const struct session *session, const struct command *command);
/* Call it regularly. Logs out the clients of such a witness when its cluster turns out to require
 * a login. `is_locked` starts false, and is the caller's to keep. */
void witness_tend_logins(struct server *server, bool *is_locked);
