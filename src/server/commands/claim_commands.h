/* claim_commands.h: CLUSTER CLAIMSLOTS, ADDSLOTS and ADDSLOTSRANGE. */
#pragma once

#include "storages/core/command/command.h"

/* Why the subcommands that assign slots are refused while no slot is vacant. */
#define ADVICE_ON_SLOTS                                                                            \
    "the first shard starts with all slots: move them with CLUSTER MIGRATESLOTS (valkey-cli "      \
    "--cluster-use-atomic-slot-migration)"

void cluster_run_claimslots(struct command_call *call);
void cluster_run_addslots(struct command_call *call);
void cluster_run_addslotsrange(struct command_call *call);
