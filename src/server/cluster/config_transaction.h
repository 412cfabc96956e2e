/* config_transaction.h: CONFIG SET of this node's own settings and of the cluster's in one command:
 * all change, or none.
 *
 * The node's own change first, since they may fail. Then a session of the server's own asks the log
 * for the others, and the client waits. What the log refuses undoes the node's part, also when the
 * client has gone. */
#pragma once

#include "src/server/state/server_state.h"

/* Sets back what differs between the two configs. */
typedef void config_transaction_undo(struct server *server, const struct config *before,
                                     const struct config *after);
/* The call has changed this node's config, which was `before`, and has named the log's part as its
 * substitute. This submits that part instead, and makes the call wait for its reply.
 *
 * With `sets_limit_last`, the last pair is maxmemory, and is submitted after the others have taken
 * effect. In a shard, a lower limit would otherwise evict by the old policy. */
void config_transaction_begin(struct server *server, struct command_call *call,
                              const struct config *before, config_transaction_undo *undo,
                              bool sets_limit_last);
