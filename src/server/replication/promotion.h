/* promotion.h: REPLICAOF NO ONE on the node that received it.
 *
 * The command goes through the log. The node then waits until the following has ended, and asks for
 * leadership, because the sender expects this node to report role:master. If promotion_guard.h
 * refuses its writes, it asks only when a failover has ended that. */
#pragma once

#include "src/server/state/server_state.h"

/* Proposes the command in `args`, and makes the call wait for the outcome. The promotion goes on if
 * the client leaves. */
void promotion_begin(struct server *server, struct command_call *call, const struct bytes *args,
                     uint32_t count);
/* For a command in a transaction, which the client's own session proposes. */
void promotion_expect(struct server *server);

/* Whether REPLICAOF NO ONE overrides replica-priority 0, as it does in Redis: from the command
 * until this node stops leading. */
bool promotion_is_active(const struct server *server);

/* Whether a failover has ended the refusal of writes, and the node is about to lead. */
bool promotion_awaits_leadership(const struct server *server);

/* In each event-loop iteration. */
void promotions_tend(struct server *server);
/* When the server closes, after all clients are gone. */
void promotions_clear(struct server *server);
