/* promotion.h: REPLICAOF NO ONE on the node that received it.
 *
 * The command goes through the log. The node then waits until the following has ended, and asks for
 * leadership, because the sender expects this node to report role:master. */
#pragma once

#include "src/server/state/server_state.h"

struct promotion; /* Opaque. */

/* Proposes the command in `args` for a client that waits for promotion_reply(). */
void promotion_begin(struct server *server, const struct session *client, const struct bytes *args,
                     uint32_t count);
/* For a command in a transaction, which the client's own session proposes. */
void promotion_expect(struct server *server);
struct promotion *promotion_of(const struct server *server, const struct session *client);
/* Replies and destroys the promotion if it has ended; otherwise sets call->later. */
void promotion_reply(struct promotion *promotion, struct command_call *call);

/* In each event-loop iteration, if server->promotions is not NULL. */
void promotions_tend(struct server *server);
/* Returns whether this session of the server's own is a promotion's. */
bool promotions_take_reply(struct server *server, struct session *session);
/* The client has disconnected. */
void promotions_forget(struct server *server, const struct session *client);
void promotions_clear(struct server *server);
