/* settings.h: what the commands of every family may ask of the storages as a whole: settings, which
 * are the same on every node, and counters, which are each node's own. */
#pragma once

#include "base/bytes.h"

struct field_names_pool;
struct storages;

/* A database number is one byte in the Raft log, so every value of that byte is valid. The default
 * is also the maximum below LEVEL_OF_PARITY. */
enum { STORAGES_DATABASES_DEFAULT = 16, STORAGES_DATABASES_MAX = UINT8_MAX + 1 };

/* What some settings are until the log says something: files of older versions don't have them. */
enum { STREAM_NODE_MAX_BYTES = 4096, STREAM_NODE_MAX_ENTRIES = 100, HLL_SPARSE_MAX_BYTES = 3000 };
enum { SET_MAX_LISTPACK_ENTRIES = 128, SET_MAX_LISTPACK_VALUE = 64 };
enum { STREAM_IDMP_DURATION = 100, STREAM_IDMP_MAXSIZE = 100 };
enum { STREAM_IDMP_DURATION_MAX = 86400, STREAM_IDMP_MAXSIZE_MAX = 10000 };

/* Which Redis to answer like, where versions give different replies to the same request. */
enum redis_compatibility { COMPATIBILITY_REDIS_7_0, COMPATIBILITY_REDIS_8 };

/* Encoding thresholds and the like: cluster-wide, changed by log entries only. Sizes in bytes. */
struct storages_settings {
    int64_t hash_max_listpack_entries, hash_max_listpack_value;
    int64_t set_max_intset_entries;
    int64_t zset_max_listpack_entries, zset_max_listpack_value;
    int64_t list_max_listpack_size; /* as in Redis: negative -1..-5 are sizes, positive counts */
    int64_t databases;
    int64_t proto_max_bulk_len; /* bytes: the largest argument, and the largest string that
                                   APPEND and SETRANGE may make */
    /* Of no effect on commands: whoever drives the log looks at them. Ms; 0: the log does not say.
     */
    int64_t raft_heartbeat_interval, raft_election_timeout;
    int64_t notify_keyspace_events;                         /* enum event_class */
    int64_t stream_node_max_bytes, stream_node_max_entries; /* 0: no limit */
    int64_t hll_sparse_max_bytes;
    /* What a script may take before it is stopped: about instructions of Lua, and bytes. */
    int64_t lua_budget, lua_memory;
    int64_t maxmemory_policy, maxmemory_samples; /* enum eviction_policy; keys drawn for each */
    int64_t lfu_log_factor, lfu_decay_time;      /* key_usage.h */
    /* In the units of work.h: for a script from its first write on (0: LUA_WRITE_BUDGET_FACTOR
     * times lua_budget), and for a command outside of scripts. */
    int64_t lua_write_budget, command_budget;
    int64_t redis_compatibility;    /* enum redis_compatibility */
    int64_t rdb_version_is_relaxed; /* 0 or 1: for RESTORE and the full sync of a source */
    int64_t set_max_listpack_entries, set_max_listpack_value; /* only OBJECT ENCODING reads them */
    int64_t stream_idmp_duration, stream_idmp_maxsize; /* for new streams: seconds, records */
    int64_t cluster_enabled;                           /* 0 or 1: storages/cluster/slot_rules.h */
    int64_t cluster_migration_max_slot_size;
    int64_t cluster_migration_pace;    /* percent of the time in which a step is open */
    int64_t cluster_shard_wide_numsub; /* 0 or 1: NUMSUB counts the subscribers of all members */
};

static const int64_t STANDARD_LUA_BUDGET = 2000000000, STANDARD_LUA_MEMORY = 64 << 20;
static const int64_t STANDARD_COMMAND_BUDGET = 24000000000;
enum { STANDARD_MAX_SLOT_SIZE = 64 << 20, STANDARD_MIGRATION_PACE = 15 };
enum { LUA_WRITE_BUDGET_FACTOR = 12 };

struct storages_statistics { /* node-local, outside digest: INFO */
    uint64_t keyspace_hits, keyspace_misses, expired_keys, evicted_keys;
    uint64_t expired_keys_active; /* those that no command had named */
    uint64_t expired_fields;
    uint64_t expired_fields_active; /* those that no command had named */
    uint64_t freed_later; /* values that could not be freed at once, and keys of whole databases */
};

/* Lent; changed by log entries only. */
struct storages_settings *storages_settings(struct storages *storages);
struct storages_statistics *storages_statistics(struct storages *storages);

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
