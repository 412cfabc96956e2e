/* balance_entries.h: the apply of the entries and commands of balancing. See shard_entries.h for
 * the entries, balance_requests.h for the commands, and docs/internals/shards.md#balancing.
 *
 * The commands change the catalog, so they run on the home. */
#pragma once

#include "storages/shards/balancing/balance_requests.h"
#include "storages/shards/shard_changes.h"

#define REPLY_NO_OTHER_SHARD "ERR this group has not met another shard"

void balance_apply_goal(const struct shard_apply *apply, struct wire *wire);
void balance_apply_order(const struct shard_apply *apply, struct wire *wire);
void balance_apply_recall(const struct shard_apply *apply, struct wire *wire);

/* The level that these arguments of RAFT SHARDS need. 0 unless they are one of the commands. */
uint32_t balance_command_level(const struct bytes *args, uint32_t count);
/* Writes the goal that the request would leave, and changes nothing. False after an error reply. A
 * trial may run on any shard, and outside the apply. */
bool balance_try(const struct command_call *call, struct balance_request request, bool is_trial,
                 struct balance_goal *goal, struct balance_cluster *cluster) MUST_USE;
/* For RAFT SHARDS. Returns false, without a reply, if it is another action. */
bool balance_run_command(struct command_call *call);
