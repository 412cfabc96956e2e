/* setting_rows.h: every cluster setting: X(symbol, field, name, default, minimum, maximum, level).
 *
 * The fields of struct storages_settings, the table in keyspace/settings_table.c, and the name,
 * default and range of the server's directive are all generated from these rows.
 *
 * `default` applies until the log sets a value. Snapshots and digests omit a setting that has its
 * default, so a released default can never change. `level` is the feature level from which the log
 * may set it. It is 0 for the oldest settings, which every snapshot and digest includes.
 *
 * The order is that of snapshots and digests: add new rows at the end. */
#pragma once

#include "storages/core/command/levels.h"
#include "storages/core/command/modules.h"
#include "storages/core/structures/event_classes.h"

/* A database number is one byte in the Raft log, so every value of that byte is valid. The default
 * is also the maximum below LEVEL_OF_PARITY. */
enum { STORAGES_DATABASES_DEFAULT = 16, STORAGES_DATABASES_MAX = UINT8_MAX + 1 };

/* Defaults and limits that other code needs too. */
enum { HLL_SPARSE_MAX_BYTES = 3000, LUA_MEMORY_MAX = 1 << 30 };
enum { STREAM_IDMP_DURATION = 100, STREAM_IDMP_MAXSIZE = 100 };
enum { STREAM_IDMP_DURATION_MAX = 86400, STREAM_IDMP_MAXSIZE_MAX = 10000 };
enum { BF_EXPANSION_FACTOR = 2, FILTER_EXPANSION_MAX = 32768, FILTER_CAPACITY_MAX = 1 << 30 };
/* The longest time of a query, below LEVEL_OF_LONG_QUERIES and from then on. */
enum { QUERY_SHORT_MS = 2000, QUERY_LONG_MS = 60000 };

/* A setting holds a fraction as the bits of its double, which sort like the numbers. */
#define SETTING_ONE_PERCENT INT64_C(0x3f847ae147ae147b)
#define SETTING_BELOW_ONE INT64_C(0x3fefffffffffffff)
#define SETTING_LARGEST_DOUBLE INT64_C(0x7fefffffffffffff)

/* If lua-write-budget is 0, it is this many times lua-budget. */
enum { LUA_WRITE_BUDGET_FACTOR = 12 };

/* Which Redis to answer like, where versions give different replies to the same request. */
enum redis_compatibility { COMPATIBILITY_REDIS_7_0, COMPATIBILITY_REDIS_8 };

/* The values of redis-version. With AUTO, redis-compatibility selects the version. From
 * LEVEL_OF_ONE_VERSION on, setting redis-compatibility gives AUTO. Any other value therefore means
 * that the cluster has the replies of its bootstrap or of an older release. */
enum redis_version { REDIS_VERSION_AUTO, REDIS_VERSION_7_0, REDIS_VERSION_8_6 };

/* The values of cluster-rebalance. */
enum rebalance_policy { REBALANCE_MANUAL, REBALANCE_ON_JOIN };

/* The values of standalone-strict-scripts, which is always YES from LEVEL_OF_SAFE_SCRIPTS on. In
 * older logs, a group that forms a cluster of shards turns AUTO into YES. */
enum strict_scripts { STRICT_SCRIPTS_AUTO, STRICT_SCRIPTS_YES, STRICT_SCRIPTS_NO };

/* The values of ts-duplicate-policy, which a time series also has for itself. */
enum duplicate_policy {
    DUPLICATES_BLOCK,
    DUPLICATES_LAST,
    DUPLICATES_FIRST,
    DUPLICATES_MIN,
    DUPLICATES_MAX,
    DUPLICATES_SUM,
    DUPLICATES_BY_SETTING, /* only in a series from an old file */
};
enum { SERIES_CHUNK_SIZE_MIN = 48, SERIES_CHUNK_SIZE_MAX = 1 << 20 };

/* The setting maxmemory is a number of bytes, or this value minus a percentage. While it is unset,
 * each node uses its own directive. */
enum { MAXMEMORY_UNSET = -1 };

/* The values of maxmemory-policy. */
enum eviction_policy {
    EVICT_VOLATILE_LRU,
    EVICT_VOLATILE_LFU,
    EVICT_VOLATILE_RANDOM,
    EVICT_VOLATILE_TTL,
    EVICT_ALL_LRU,
    EVICT_ALL_LFU,
    EVICT_ALL_RANDOM,
    EVICT_NOTHING,
    EVICT_VOLATILE_LRM, /* these two from LEVEL_OF_LRM on */
    EVICT_ALL_LRM,
};

/* clang-format off */
#define SETTING_ROWS(X)                                                                            \
    /* Encoding thresholds. Sizes are in bytes. */                                                 \
    X(HASH_MAX_LISTPACK_ENTRIES, hash_max_listpack_entries, "hash-max-listpack-entries",           \
      512, 0, INT64_MAX, 0)                                                                        \
    X(HASH_MAX_LISTPACK_VALUE, hash_max_listpack_value, "hash-max-listpack-value",                 \
      64, 0, INT64_MAX, 0)                                                                         \
    X(SET_MAX_INTSET_ENTRIES, set_max_intset_entries, "set-max-intset-entries",                    \
      512, 0, INT64_MAX, 0)                                                                        \
    X(ZSET_MAX_LISTPACK_ENTRIES, zset_max_listpack_entries, "zset-max-listpack-entries",           \
      128, 0, INT64_MAX, 0)                                                                        \
    X(ZSET_MAX_LISTPACK_VALUE, zset_max_listpack_value, "zset-max-listpack-value",                 \
      64, 0, INT64_MAX, 0)                                                                         \
    /* As in Redis: -1 to -5 select a size, and a positive value is a number of elements. */       \
    X(LIST_MAX_LISTPACK_SIZE, list_max_listpack_size, "list-max-listpack-size",                    \
      -2, INT32_MIN, INT32_MAX, 0)                                                                 \
    X(DATABASES, databases, "databases", STORAGES_DATABASES_DEFAULT, 1, STORAGES_DATABASES_MAX, 0) \
    /* The largest argument, and the largest string that APPEND and SETRANGE may create. */        \
    X(PROTO_MAX_BULK_LEN, proto_max_bulk_len, "proto-max-bulk-len",                                \
      512 << 20, 1 << 20, INT64_MAX, 0)                                                            \
    /* Milliseconds. While they are 0, each node uses its own directive. */                        \
    X(RAFT_HEARTBEAT_INTERVAL, raft_heartbeat_interval, "raft-heartbeat-interval",                 \
      0, 1, 60000, LEVEL_RELEASED)                                                                 \
    X(RAFT_ELECTION_TIMEOUT, raft_election_timeout, "raft-election-timeout",                       \
      0, 10, 600000, LEVEL_RELEASED)                                                               \
    /* Bits of enum event_class. */                                                                \
    X(NOTIFY_KEYSPACE_EVENTS, notify_keyspace_events, "notify-keyspace-events",                    \
      0, 0, EVENTS_ALL, LEVEL_OF_MESSAGES)                                                         \
    /* For these two, 0 means no limit. */                                                         \
    X(STREAM_NODE_MAX_BYTES, stream_node_max_bytes, "stream-node-max-bytes",                       \
      4096, 0, INT64_MAX, LEVEL_OF_DATA)                                                           \
    X(STREAM_NODE_MAX_ENTRIES, stream_node_max_entries, "stream-node-max-entries",                 \
      100, 0, INT64_MAX, LEVEL_OF_DATA)                                                            \
    X(HLL_SPARSE_MAX_BYTES, hll_sparse_max_bytes, "hll-sparse-max-bytes",                          \
      HLL_SPARSE_MAX_BYTES, 0, INT64_MAX, LEVEL_OF_DATA)                                           \
    /* The limits of a script: about one unit for each Lua instruction, and bytes. */              \
    X(LUA_BUDGET, lua_budget, "lua-budget", 2000000000, 1000000, INT64_MAX, LEVEL_OF_SCRIPTS)      \
    X(LUA_MEMORY, lua_memory, "lua-memory", 64 << 20, 1 << 20, LUA_MEMORY_MAX, LEVEL_OF_SCRIPTS)   \
    /* Eviction: keyspace/key_usage.h. */                                                          \
    X(MAXMEMORY_POLICY, maxmemory_policy, "maxmemory-policy",                                      \
      EVICT_NOTHING, 0, EVICT_ALL_LRM, LEVEL_OF_EVICTION)                                          \
    X(MAXMEMORY_SAMPLES, maxmemory_samples, "maxmemory-samples",                                   \
      5, 1, INT32_MAX, LEVEL_OF_EVICTION)                                                          \
    X(LFU_LOG_FACTOR, lfu_log_factor, "lfu-log-factor", 10, 0, INT32_MAX, LEVEL_OF_EVICTION)       \
    X(LFU_DECAY_TIME, lfu_decay_time, "lfu-decay-time", 1, 0, INT32_MAX, LEVEL_OF_EVICTION)        \
    /* Work (keyspace/work.h) after a script's first write. 0: see LUA_WRITE_BUDGET_FACTOR. */     \
    X(LUA_WRITE_BUDGET, lua_write_budget, "lua-write-budget", 0, 0, INT64_MAX, LEVEL_OF_LIMITS)    \
    /* Work of a command outside a script. */                                                      \
    X(COMMAND_BUDGET, command_budget, "command-budget",                                            \
      24000000000, 1000000, INT64_MAX, LEVEL_OF_LIMITS)                                            \
    X(REDIS_COMPATIBILITY, redis_compatibility, "redis-compatibility",                             \
      COMPATIBILITY_REDIS_7_0, COMPATIBILITY_REDIS_7_0, COMPATIBILITY_REDIS_8, LEVEL_OF_REDIS_8)   \
    /* For RESTORE and the full sync of a source. */                                               \
    X(RDB_VERSION_CHECK, rdb_version_is_relaxed, "rdb-version-check",                              \
      0, 0, 1, LEVEL_OF_FOREIGN_FILES)                                                             \
    /* Only OBJECT ENCODING reads these two. */                                                    \
    X(SET_MAX_LISTPACK_ENTRIES, set_max_listpack_entries, "set-max-listpack-entries",              \
      128, 0, INT64_MAX, LEVEL_OF_REDIS_8)                                                         \
    X(SET_MAX_LISTPACK_VALUE, set_max_listpack_value, "set-max-listpack-value",                    \
      64, 0, INT64_MAX, LEVEL_OF_REDIS_8)                                                          \
    /* For new streams: seconds, and records. */                                                   \
    X(STREAM_IDMP_DURATION, stream_idmp_duration, "stream-idmp-duration",                          \
      STREAM_IDMP_DURATION, 1, STREAM_IDMP_DURATION_MAX, LEVEL_OF_REDIS_8)                         \
    X(STREAM_IDMP_MAXSIZE, stream_idmp_maxsize, "stream-idmp-maxsize",                             \
      STREAM_IDMP_MAXSIZE, 1, STREAM_IDMP_MAXSIZE_MAX, LEVEL_OF_REDIS_8)                           \
    /* Cluster mode: cluster/slot_rules.h. */                                                      \
    X(CLUSTER_ENABLED, cluster_enabled, "cluster-enabled", 0, 0, 1, LEVEL_OF_SLOTS)                \
    X(CLUSTER_MIGRATION_MAX_SLOT_SIZE, cluster_migration_max_slot_size,                            \
      "cluster-migration-max-slot-size", 64 << 20, 1, 1 << 30, LEVEL_OF_SHARDS)                    \
    /* The percentage of time in which a step of a migration is open. */                           \
    X(CLUSTER_MIGRATION_PACE, cluster_migration_pace, "cluster-migration-pace",                    \
      15, 1, 100, LEVEL_OF_SHARDS)                                                                 \
    /* Whether NUMSUB counts the subscribers of all members. */                                    \
    X(CLUSTER_SHARD_WIDE_NUMSUB, cluster_shard_wide_numsub, "cluster-shard-wide-numsub",           \
      1, 0, 1, LEVEL_OF_LOCAL_COUNTS)                                                              \
    /* For new Bloom and Cuckoo filters. */                                                        \
    X(BF_ERROR_RATE, bf_error_rate_bits, "bf-error-rate",                                          \
      SETTING_ONE_PERCENT, 1, SETTING_BELOW_ONE, LEVEL_OF_MODULES)                                 \
    X(BF_INITIAL_SIZE, bf_initial_size, "bf-initial-size",                                         \
      100, 1, FILTER_CAPACITY_MAX, LEVEL_OF_MODULES)                                               \
    X(BF_EXPANSION_FACTOR, bf_expansion_factor, "bf-expansion-factor",                             \
      BF_EXPANSION_FACTOR, 0, FILTER_EXPANSION_MAX, LEVEL_OF_MODULES)                              \
    X(CF_BUCKET_SIZE, cf_bucket_size, "cf-bucket-size", 2, 1, UINT8_MAX, LEVEL_OF_MODULES)         \
    X(CF_INITIAL_SIZE, cf_initial_size, "cf-initial-size",                                         \
      1024, 2, FILTER_CAPACITY_MAX, LEVEL_OF_MODULES)                                              \
    X(CF_MAX_ITERATIONS, cf_max_iterations, "cf-max-iterations",                                   \
      20, 1, UINT16_MAX, LEVEL_OF_MODULES)                                                         \
    X(CF_EXPANSION_FACTOR, cf_expansion_factor, "cf-expansion-factor",                             \
      1, 0, FILTER_EXPANSION_MAX, LEVEL_OF_MODULES)                                                \
    /* A Cuckoo filter with so many sub-filters takes no more items. */                            \
    X(CF_MAX_EXPANSIONS, cf_max_expansions, "cf-max-expansions", 32, 1, 65536, LEVEL_OF_MODULES)\
    /* Bits of enum module. */                                                                     \
    X(ENABLED_MODULES, enabled_modules, "enabled-modules", 0, 0, MODULES_ALL, LEVEL_OF_MODULES) \
    /* For queries. */                                                                             \
    X(SEARCH_DEFAULT_DIALECT, search_default_dialect, "search-default-dialect",                    \
      1, 1, 4, LEVEL_OF_SEARCH)                                                                    \
    X(SEARCH_TIMEOUT, search_timeout_ms, "search-timeout",                                         \
      500, 0, QUERY_LONG_MS, LEVEL_OF_SEARCH)                                                      \
    X(SEARCH_MAX_SEARCH_RESULTS, search_max_results, "search-max-search-results",                  \
      1000000, 0, INT32_MAX, LEVEL_OF_SEARCH)                                                      \
    X(SEARCH_MIN_PREFIX, search_min_prefix, "search-min-prefix", 2, 1, INT32_MAX, LEVEL_OF_SEARCH) \
    X(SEARCH_QUERY_MEMORY, search_query_memory, "search-query-memory",                             \
      256 << 20, 1 << 16, INT64_MAX, LEVEL_OF_SEARCH)                                              \
    X(CLUSTER_REBALANCE, cluster_rebalance, "cluster-rebalance",                                   \
      REBALANCE_MANUAL, REBALANCE_MANUAL, REBALANCE_ON_JOIN, LEVEL_OF_BALANCING)                   \
    X(REPORTED_VERSION, redis_version, "redis-version",                                            \
      REDIS_VERSION_AUTO, REDIS_VERSION_AUTO, REDIS_VERSION_8_6, LEVEL_OF_REDIS_VERSION)           \
    /* Scripts run on every node, so they cannot depend on one node's rename-command. */           \
    X(LUA_DENY_FLUSHALL, lua_deny_flushall, "lua-deny-flushall", 0, 0, 1, LEVEL_OF_LUA_DENIALS)    \
    X(LUA_DENY_FLUSHDB, lua_deny_flushdb, "lua-deny-flushdb", 0, 0, 1, LEVEL_OF_LUA_DENIALS)       \
    X(LUA_DENY_KEYS, lua_deny_keys, "lua-deny-keys", 0, 0, 1, LEVEL_OF_LUA_DENIALS)                \
    X(STANDALONE_STRICT_SCRIPTS, strict_scripts, "standalone-strict-scripts",                      \
      STRICT_SCRIPTS_AUTO, STRICT_SCRIPTS_AUTO, STRICT_SCRIPTS_NO, LEVEL_OF_STRICT_SCRIPTS)        \
    /* For new time series. */                                                                     \
    X(TS_RETENTION_POLICY, ts_retention, "ts-retention-policy",                                    \
      0, 0, INT64_MAX, LEVEL_OF_TIME_SERIES)                                                       \
    X(TS_CHUNK_SIZE_BYTES, ts_chunk_size, "ts-chunk-size-bytes",                                   \
      4096, SERIES_CHUNK_SIZE_MIN, SERIES_CHUNK_SIZE_MAX, LEVEL_OF_TIME_SERIES)                    \
    X(TS_DUPLICATE_POLICY, ts_duplicate_policy, "ts-duplicate-policy",                             \
      DUPLICATES_BLOCK, DUPLICATES_BLOCK, DUPLICATES_SUM, LEVEL_OF_TIME_SERIES)                    \
    X(TS_ENCODING, ts_is_plain, "ts-encoding", 0, 0, 1, LEVEL_OF_TIME_SERIES)                      \
    X(TS_IGNORE_MAX_TIME_DIFF, ts_ignored_time_difference, "ts-ignore-max-time-diff",              \
      0, 0, INT64_MAX, LEVEL_OF_TIME_SERIES)                                                       \
    X(TS_IGNORE_MAX_VAL_DIFF, ts_ignored_value_bits, "ts-ignore-max-val-diff",                     \
      0, 0, SETTING_LARGEST_DOUBLE, LEVEL_OF_TIME_SERIES)                                          \
    /* Whether scripts follow the list in renamed_commands.h, and the hash of that list. */        \
    X(LUA_RENAME_COMMANDS, lua_rename_commands, "lua-rename-commands",                             \
      0, 0, 1, LEVEL_OF_SCRIPT_NAMES)                                                              \
    X(RENAME_COMMAND, renamed_commands_hash, "rename-command",                                     \
      0, 0, INT64_MAX, LEVEL_OF_SCRIPT_NAMES)                                                      \
    /* Only commands set it. The apply does not read it, and the directive is each node's own. */  \
    X(MAXMEMORY, maxmemory, "maxmemory",                                                           \
      MAXMEMORY_UNSET, MAXMEMORY_UNSET - 100, INT64_MAX, LEVEL_OF_GROUP_MAXMEMORY)                 \
    /* The apply does not read it: see command/restrictions.h. */                                  \
    X(MIN_REPLICAS_TO_WRITE, min_replicas_to_write, "min-replicas-to-write",                       \
      0, 0, INT32_MAX, LEVEL_OF_FENCES)
/* clang-format on */

#define SETTING_ENUMERATOR(symbol, ...) SETTING_##symbol##_ROW,
enum { SETTING_ROWS(SETTING_ENUMERATOR) SETTING_ROW_COUNT };
#undef SETTING_ENUMERATOR
