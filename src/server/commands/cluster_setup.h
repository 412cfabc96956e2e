/* cluster_setup.h: the commands with which tools set up a Redis Cluster, and which Hamok refuses.
 *
 * `redis-cli --cluster create` ignores the errors of ADDSLOTS and REPLICATE, and goes on to MEET.
 * It would report success for one master with all slots and no replica. A node therefore remembers
 * these requests and refuses MEET. `add-node --cluster-slave` sends MEET first, so REPLICATE undoes
 * it. */
#pragma once

#include "storages/core/command/command.h"

/* For ADDSLOTS and ADDSLOTSRANGE, with any arguments. These do not reply. */
void cluster_setup_note_slots(const struct command_call *call);
void cluster_setup_note_slot_ranges(const struct command_call *call);

void cluster_run_replicate(struct command_call *call);

/* False after an error reply. */
bool cluster_setup_allows_meet(struct command_call *call);
