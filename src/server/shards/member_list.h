/* member_list.h: this group's data nodes and its health, as the other shards learn of them. */
#pragma once

#include "storages/core/cluster/shard_figures.h"

/* For replica_config.shards.list_members. The context is the server. */
void member_list_read(void *context, struct shard_members *members);
/* For replica_config.shards.describe, likewise. */
void member_list_describe(void *context, struct shard_condition *condition);
