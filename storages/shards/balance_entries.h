/* balance_entries.h: the apply of the entries and commands of balancing. See shard_entries.h for
 * the entries, and docs/internals/shards.md#balancing.
 *
 *   RAFT SHARDS REBALANCE [CANCEL]
 *   RAFT SHARDS DRAIN <ids> [EVICT]   <ids> is an array of struct shard_id
 *
 * These commands change the catalog, so they run on the home. */
#pragma once

#include "storages/shards/shard_changes.h"

#define REPLY_NO_OTHER_SHARD "ERR this group has not met another shard"

void balance_apply_goal(const struct shard_apply *apply, struct wire *wire);
void balance_apply_order(const struct shard_apply *apply, struct wire *wire);
void balance_apply_recall(const struct shard_apply *apply, struct wire *wire);

/* Whether these arguments of RAFT SHARDS, including those two words, are one of the commands. */
bool balance_is_command(const struct bytes *args, uint32_t count);
/* For RAFT SHARDS. Returns false, without a reply, if it is another action. */
bool balance_run_command(struct command_call *call);
