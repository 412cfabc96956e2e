/* user_kill.h: passes a CLIENT KILL USER on to the other nodes and shards, through the Raft log. */
#pragma once

#include "src/server/commands/client_filter.h"

/* Call after this node's matching clients were closed. Replies with `count`, their number, when the
 * other nodes have the kill. If it cannot reach them, it logs a warning and replies all the same,
 * and the kill is not retried. */
void user_kill_finish(struct command_call *call, const struct client_filter *filter,
                      uint64_t count);

/* Submits the kills of this event-loop iteration. Call it outside the replica's work. */
void user_kill_send(struct server *server);
/* Drops those that were not submitted. */
void user_kill_close(struct server *server);
