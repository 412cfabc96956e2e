/* cluster_mode.c: see cluster_mode.h. */
#include "storages/generic/cluster_mode.h"

#include <stdio.h>

#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"

const char *cluster_mode_obstacle(const struct storages *storages,
                                  char room[static CLUSTER_OBSTACLE_SIZE]) {
    /* A source may write to any database, and its commands cannot be refused. */
    if (source_is_followed(&storages->source))
        return "the cluster follows a Redis: run REPLICAOF NO ONE first";
    for (unsigned db = 1; db < storages_database_count(storages); db++) {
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
