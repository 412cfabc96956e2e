/* backup_replies.h: the reply of CLUSTER BACKUP. Pure. */
#pragma once

#include "resp/reply.h"
#include "src/replica/shards/cuts.h"
#include "src/server/shards/shard_map.h"

/* Requires a complete cut. The shards are ordered by their lowest slot. */
void backup_reply_result(const struct cut_result *result, bool has_files,
                         const struct shard_map *map, struct reply *reply);
