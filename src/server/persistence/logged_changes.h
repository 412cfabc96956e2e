/* logged_changes.h: searches the Raft log for commands that may have changed data, before a start
 * has applied it. */
#pragma once

#include "src/server/state/server_state.h"

/* Whether an entry after `index` has a command with one of these flags, a client's change of a
 * user or a feed, or data of a followed Redis or another shard. Also true if some of those entries
 * are missing. */
bool logged_changes_may_follow(const struct server *server, uint64_t index, uint64_t flags);
