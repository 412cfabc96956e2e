/* whole_databases.h: the databases above 0 in cluster mode.
 *
 * They are not divided into slots. They live on the shard that owns WHOLE_DATABASES_SLOT, and no
 * handover carries their keys, so that slot cannot move while they have any. */
#pragma once

#include "storages/core/cluster/slot_rules.h"
#include "storages/core/command/levels.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

static inline bool storages_has_whole_databases(const struct storages *storages) {
    return storages_level(storages) >= LEVEL_OF_WHOLE_DATABASES;
}

/* The slot that decides where this key lives. */
static inline uint16_t storages_slot_of(const struct storages *storages, uint8_t db,
                                        struct bytes key) {
    return db != 0 && storages_has_whole_databases(storages) ? WHOLE_DATABASES_SLOT : key_slot(key);
}

static inline bool whole_databases_have_keys(const struct storages *storages) {
    return storages_has_whole_databases(storages) && storages_has_keys_from(storages, 1);
}

/* Whether this shard serves such keys, and therefore has to keep their slot. */
static inline bool whole_databases_pin_slot(const struct storages *storages) {
    const struct shard_state *state = storages->shards;
    return state != NULL && shard_state_is_home(state) &&
           !state->claims.vacant[WHOLE_DATABASES_SLOT] && whole_databases_have_keys(storages);
}

static inline bool whole_databases_are_frozen(const struct storages *storages) {
    return storages->shards != NULL &&
           storages->shards->statuses[WHOLE_DATABASES_SLOT] == SLOT_FROZEN;
}

#define WHOLE_DATABASES_PIN_TEXT                                                                   \
    "slot 0 can't move while a database above 0 has keys: empty those databases, or leave slot 0 " \
    "on this shard"

/* waiters_judge() for the moment at which the mode is turned on. Unless `keeps_databases`, it also
 * ends the waits in the databases above 0. In waiters.c. */
void waiters_begin_cluster_mode(struct storages *storages, const struct command_registry *registry,
                                bool keeps_databases);

/* shard_state.h has the following three for a key of database 0. */

static inline bool storages_key_is_frozen(const struct storages *storages, uint8_t db,
                                          struct bytes key) {
    return db != 0 && storages_has_whole_databases(storages)
               ? whole_databases_are_frozen(storages)
               : shard_state_is_frozen(storages->shards, key);
}

/* A step is given only while the whole databases are empty. */
static inline bool storages_key_is_leftover(const struct storages *storages, uint8_t db,
                                            struct bytes key) {
    return (db == 0 || !storages_has_whole_databases(storages)) &&
           shard_state_is_leftover(storages->shards, key);
}

static inline bool storages_key_is_unclaimed(const struct storages *storages, uint8_t db,
                                             struct bytes key) {
    const struct shard_state *state = storages->shards;
    if (LIKELY(db == 0) || !storages_has_whole_databases(storages))
        return shard_state_is_unclaimed(state, key);
    return state != NULL &&
           (state->claims.is_joining || state->claims.claimed[WHOLE_DATABASES_SLOT]);
}
