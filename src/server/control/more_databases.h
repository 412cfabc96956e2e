/* more_databases.h: raises the cluster's `databases` setting to the value in this node's file.
 *
 * Other cluster settings are taken from the files only at bootstrap. A `databases` above the
 * default is proposed after any start, by any node: Redis users raise it by editing the file, and
 * adding databases cannot hide a key. The setting is never lowered this way. */
#pragma once

#include "src/server/state/server_state.h"

/* Call at start-up, while the config still holds the file's value. */
void more_databases_init(struct server *server);
/* Also asks for this number, which a backup or another node names at bootstrap. */
void more_databases_want(struct server *server, int64_t wanted);
/* Call after each event-loop iteration while `wanted` is not 0. */
void more_databases_tend(struct server *server);
/* Returns true, and closes the session, if it is that of the proposal. */
bool more_databases_take_reply(struct server *server, struct session *session);
