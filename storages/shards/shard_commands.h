/* shard_commands.h: RAFT SHARDS, which a node writes into the log for an operator's CLUSTER
 * command. The reply comes from the apply: OK, or an error with the reason.
 *
 *   RAFT SHARDS JOIN <answer>                    the answer is replica_meet_poll()'s
 *   RAFT SHARDS MIGRATE <node> <ranges> [<node> <ranges> ...] [EVICT]
 *   RAFT SHARDS CANCEL
 *   RAFT SHARDS FORGET <node> [FORCE]
 *   RAFT SHARDS VACATE <node>                    for CLUSTER FORGET FORCE VACANT
 *   RAFT SHARDS CLAIM <request>, OPEN <ranges>   see claim_commands.h
 *   RAFT SHARDS LEAVE                            for CLUSTER REPLICATE, so it replies an error
 *   RAFT SHARDS REBALANCE|DRAIN ...              balance_entries.h
 *   RAFT SHARDS UNIFY <content>                  catalog_copies.h
 *   RAFT SHARDS CHANGE|CATALOG <bytes>           the leader's own, without a reply; likewise
 *
 * <node> is the 16-byte uuid of any node of the other shard, or from LEVEL_OF_SHARD_IDS on its id.
 * <ranges> is a sequence of struct slot_range, in any order. A MIGRATE starts all of its jobs or
 * none. */
#pragma once

#include "storages/core/command/command.h"

enum { COMMAND_ID_RAFT_SHARDS = 666 };

#define REPLY_NO_REPLICATE                                                                         \
    "ERR 'cluster|replicate' is not supported: start the new node with --join, or use RAFT ADD"

extern const struct command_family shards_family;

/* Whether this group could join a cluster of shards. If not, appends the error for a client. */
bool shards_may_join(const struct storages *storages, struct buffer *error);
