/* more_databases.h: raises the cluster's `databases` setting to the value in this node's file.
 *
 * A `databases` above the default is proposed after any start, by any node, because adding
 * databases cannot hide a key. The setting is never lowered this way. */
#pragma once

#include "src/server/state/startup_proposal.h"

/* Call at start-up, while the config still holds the file's value. */
void more_databases_init(struct server *server);
/* Also asks for this number, which a backup or another node names at bootstrap. */
void more_databases_want(struct server *server, int64_t wanted);

extern const struct startup_proposal more_databases_proposal;
