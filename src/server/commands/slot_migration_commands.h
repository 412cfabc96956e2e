/* slot_migration_commands.h: the subcommands of CLUSTER that move slots, remove shards and
 * unify them. Their rows are in shard_commands.c, which checks their arity. */
#pragma once

#include "storages/core/command/command.h"

void cluster_run_migrateslots(struct command_call *call);
void cluster_run_getslotmigrations(struct command_call *call);
void cluster_run_cancelslotmigrations(struct command_call *call);
void cluster_run_rebalance(struct command_call *call);
void cluster_run_drain(struct command_call *call);
void cluster_run_forget(struct command_call *call);
void cluster_run_unify(struct command_call *call);
