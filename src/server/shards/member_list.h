/* member_list.h: this group's data nodes, as the other shards learn of them. */
#pragma once

#include "storages/cluster/shard_members.h"

/* For replica_config.shards.list_members. The context is the server. */
void member_list_read(void *context, struct shard_members *members);
