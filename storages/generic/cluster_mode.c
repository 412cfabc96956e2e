/* cluster_mode.c: see cluster_mode.h. */
#include "storages/generic/cluster_mode.h"

#include <stdio.h>

#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

const char *cluster_mode_obstacle(const struct storages *storages, bool keeps_databases,
                                  char room[static CLUSTER_OBSTACLE_SIZE]) {
    /* A source may write to any database, and its commands cannot be refused. */
    if (source_is_followed(&storages->source))
        return "the cluster follows a Redis: run REPLICAOF NO ONE first";
    if (storages->restore.phase != RESTORE_NONE) return "a restore has not finished";
    if (storages->ledgers.count > storages->ledgers.detached_count)
        return "hamok agent does not support it: stop the agents first";
    for (unsigned db = 1; !keeps_databases && db < storages_database_count(storages); db++) {
        if (storages_db_size(storages, (uint8_t)db) == 0) continue;
        snprintf(room, CLUSTER_OBSTACLE_SIZE,
                 "database %u has keys: move them to database 0 or delete them", db);
        return room;
    }
    for (uint32_t i = 0; i < storages->feeds.count; i++) {
        if (storages->feeds.at[i].db == 0) continue;
        snprintf(room, CLUSTER_OBSTACLE_SIZE,
                 "database %u has a change feed: remove it with RAFT FEED DROP",
                 storages->feeds.at[i].db);
        return room;
    }
    return NULL;
}

bool cluster_mode_may_end(const struct storages *storages) {
    const struct shard_state *shards = storages->shards;
    if (shards == NULL || shards->claims.is_joining || !shard_state_is_listed(shards, SHARD_SELF))
        return true;
    return shard_state_count_listed(shards) == 1 &&
           shard_state_count_slots(shards, SHARD_SELF) == SLOT_COUNT &&
           shard_state_open_job(shards) == NULL;
}

void cluster_mode_end(struct storages *storages) {
    shard_state_destroy(storages->shards);
    storages->shards = NULL;
}
