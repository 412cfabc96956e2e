/* shard_log.h: lines in the server log when shards come and go, and when migrations start and end.
 *
 * The apply writes no lines, because it runs again at every start. Instead, each node compares the
 * replicated state with what it has logged, from the moment at which it first serves. */
#pragma once

#include "src/server/state/server_state.h"

void shard_log_cron(struct server *server);
void shard_log_destroy(struct shard_log *seen); /* NULL is allowed. */
