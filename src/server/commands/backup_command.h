/* backup_command.h: CLUSTER BACKUP, which takes a cut of all shards and lets a client fetch this
 * node's file of it. */
#pragma once

#include "storages/core/command/command.h"

void cluster_run_backup(struct command_call *call);
