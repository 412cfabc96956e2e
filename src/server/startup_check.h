/* startup_check.h: --check-config: the checks of a start that only read files. */
#pragma once

#include "src/server/state/server_state.h"

/* Checks the ports, the data directory and log file permissions, secret files, renamed commands,
 * users, certificates and cluster addresses of a server whose config is loaded. Writes no file,
 * opens no socket and resolves no name. Changes the working directory. False with one line in
 * `error`; server_close() releases what it has created. */
bool startup_check_config(struct server *server, struct buffer *error) MUST_USE;
