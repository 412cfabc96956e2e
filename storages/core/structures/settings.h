/* settings.h: what the commands of every family may ask of the storages as a whole: settings, which
 * are the same on every node, and counters, which are each node's own. */
#pragma once

#include "base/bytes.h"
#include "storages/core/structures/setting_rows.h"

struct field_names_pool;
struct renamed_commands;
struct storages;

/* The cluster settings: one field for each row of setting_rows.h. Only log entries change them. */
#define SETTING_FIELD(symbol, field, ...) int64_t field;
struct storages_settings {
    SETTING_ROWS(SETTING_FIELD)
};
#undef SETTING_FIELD

struct storages_statistics { /* node-local, outside digest: INFO */
    uint64_t keyspace_hits, keyspace_misses, expired_keys, evicted_keys;
    uint64_t expired_keys_active; /* those that no command had named */
    uint64_t expiry_limit_hits;   /* entries that expired as many keys as an entry may */
    uint64_t evicted_scripts;
    uint64_t expired_fields;
    uint64_t expired_fields_active; /* those that no command had named */
    uint64_t freed_later; /* values that could not be freed at once, and keys of whole databases */
};

/* Lent; changed by log entries only. */
struct storages_settings *storages_settings(struct storages *storages);
struct storages_statistics *storages_statistics(struct storages *storages);

/* The list of which the setting `rename-command` is the hash. Lent. */
const struct renamed_commands *storages_renamed_commands(const struct storages *storages);
/* Replaces the list and its hash; see renamed_commands_load(). */
bool storages_load_renamed_commands(struct storages *storages, struct bytes entries);

/* Whether `redis-compatibility` is 8. That implies LEVEL_OF_REDIS_8, except during an import. */
bool storages_replies_as_redis_8(const struct storages *storages);

/* How many databases digests, snapshots and FLUSHALL cover: the `databases` setting, but at least
 * the default, as in the releases that had no more. All higher databases are empty. */
unsigned storages_database_count(const struct storages *storages);
/* Whether any database from number `db` on holds keys. */
bool storages_has_keys_from(const struct storages *storages, int64_t db);

/* The seed for the tables of values: node-local, so nothing a command shows may depend on it. */
uint64_t storages_hash_seed(const struct storages *storages);
/* The lists of names that its maps share: field_names.h. */
struct field_names_pool *storages_names(const struct storages *storages);
