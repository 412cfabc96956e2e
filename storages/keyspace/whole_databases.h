/* whole_databases.h: the databases above 0 in cluster mode.
 *
 * They are not divided into slots. They live on the shard that owns WHOLE_DATABASES_SLOT, and no
 * handover carries their keys, so that slot cannot move while they have any. */
#pragma once

#include "storages/cluster/slot_rules.h"
#include "storages/command/levels.h"
#include "storages/keyspace/storages.h"

static inline bool storages_has_whole_databases(const struct storages *storages) {
    return storages_level(storages) >= LEVEL_OF_WHOLE_DATABASES;
}
