/* config_transaction.h: CONFIG SET of this node's own settings and of the cluster's in one command:
 * all change, or none.
 *
 * The node's own change first, since they may fail. Then a session of the server's own asks the log
 * for the others, and the client waits. What the log refuses undoes the node's part, also when the
 * client has gone. */
#pragma once

#include "src/server/state/server_state.h"

struct config_transaction; /* Opaque. */

/* Sets back what differs between the two configs. */
typedef void config_transaction_undo(struct server *server, const struct config *before,
                                     const struct config *after);
/* This client, who waits for nothing else, has changed this node's config; `before`: as it was.
 * `args`: the log's part. */
void config_transaction_begin(struct server *server, const struct session *client,
                              const struct config *before, config_transaction_undo *undo,
                              const struct bytes *args, uint32_t count);
/* What this client has begun; NULL: nothing. */
struct config_transaction *config_transaction_of(struct server *server,
                                                 const struct session *client);
/* Answers its client, or asks to be called again. */
void config_transaction_reply(struct config_transaction *joint, struct command_call *call);

/* The log has answered to this session of the server's own; false if it is none of these. */
bool config_transaction_take_reply(struct server *server, struct session *session);
/* The client does not wait any more. */
void config_transaction_forget(struct server *server, const struct session *client);
/* The server ends. */
void config_transaction_clear(struct server *server);
