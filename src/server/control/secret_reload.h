/* secret_reload.h: reads raft-secret-file once a second, and makes a changed secret the one that
 * new connections between nodes use. */
#pragma once

#include "src/server/state/server_state.h"

/* NULL if the node has no raft-secret-file, or if that is not a regular file. */
struct secret_reload *secret_reload_create(struct server *server);
void secret_reload_destroy(struct secret_reload *reload); /* NULL is allowed. */
