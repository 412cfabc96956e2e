/* machine.h: the configuration of new machines, with the settings of the chosen shard. */
#pragma once

#include "src/admin/membership.h"

/* For a new member of that shard: writes its folder in the set-up directory, or else a file here,
 * and prints how to start it. A repetition is harmless. */
void machine_prepare(const struct membership *cluster, const struct machine *machine);

/* Ends the program unless the machines can be a new shard. It changes nothing. */
void machine_check_shard(const struct membership *cluster, const struct machine *machines,
                         size_t count);
/* machine_prepare() for all machines of a new shard, which joins without slots. Its data nodes get
 * no users, so they may refuse every login until they have joined. */
void machine_prepare_shard(const struct membership *cluster, const struct machine *machines,
                           size_t count);
