/* balance_replies.h: the goal of CLUSTER REBALANCE and DRAIN as operators see it. Pure. */
#pragma once

#include "storages/shards/balance_entries.h"

/* Appends its lines of CLUSTER INFO. */
void balance_print_info(const struct shard_state *state, struct buffer *text);
/* CLUSTER REBALANCE STATUS */
void balance_reply_status(const struct shard_state *state, struct reply *reply);
/* DRYRUN */
void balance_reply_plan(const struct command_call *call, const struct balance_request *request);
