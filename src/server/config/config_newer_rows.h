/* config_newer_rows.h: the directives of Redis 7.2 to 8.8 and Valkey 9 that belong to no feature of
 * ours. config_rows.h explains the columns, and is the only file that includes this one.
 *
 * A directive is accepted without effect if ignoring it loses no data and weakens no access
 * control. Otherwise every value but its default is refused. */
#pragma once

#define CONFIG_NOTE_ACCEPTING "the number of connections accepted at a time is fixed"
#define CONFIG_NOTE_TRANSPORT "connections use plain TCP or a Unix socket"
#define CONFIG_NOTE_LOG_FORMAT "the server log always has the format of Redis 7.0"
#define CONFIG_NOTE_PREFETCH "the number of keys that are prefetched is fixed"
#define CONFIG_NOTE_ARRAYS "arrays are not supported"
#define CONFIG_NOTE_IMPORT "an import always fails on a corrupt file"

/* clang-format off */
#define CONFIG_NEWER_ROWS(X, SETTING)                                                              \
    /* network */                                                                                  \
    X(UNIXSOCKETGROUP, "unixsocketgroup", NULL, "",                                                \
      CONFIG_NEWER | CONFIG_MACHINE, NULL, CONFIG_ANY_TEXT)                                        \
    X(MAX_NEW_CONNECTIONS_PER_CYCLE, "max-new-connections-per-cycle", NULL, "10",                  \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_ACCEPTING, CONFIG_INTEGER_OF(1, 1000))            \
    X(MAX_NEW_TLS_CONNECTIONS_PER_CYCLE, "max-new-tls-connections-per-cycle", NULL, "1",           \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_ACCEPTING, CONFIG_INTEGER_OF(1, 1000))            \
    X(MPTCP, "mptcp", NULL, "no", CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_TRANSPORT,            \
      CONFIG_YES_NO)                                                                               \
    X(REPL_MPTCP, "repl-mptcp", NULL, "no",                                                        \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_TRANSPORT, CONFIG_YES_NO)                         \
    X(RDMA_PORT, "rdma-port", NULL, "0", CONFIG_NEWER | CONFIG_REFUSED,                            \
      "RDMA is not supported: remove it, and connect over TCP", CONFIG_INTEGER_OF(0, 65535))       \
    X(RDMA_BIND, "rdma-bind", NULL, "", CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_TRANSPORT,      \
      CONFIG_LIST_OF(bind))                                                                        \
    X(RDMA_RX_SIZE, "rdma-rx-size", NULL, "1048576",                                               \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_TRANSPORT, CONFIG_MEMORY_OF(0, INT64_MAX))        \
    X(RDMA_COMPLETION_VECTOR, "rdma-completion-vector", NULL, "-1",                                \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_TRANSPORT, CONFIG_INTEGER_OF(-1, INT32_MAX))      \
    X(TLS_AUTO_RELOAD_INTERVAL, "tls-auto-reload-interval", NULL, "0",                             \
      CONFIG_NEWER | CONFIG_MUTABLE, "changed certificate files are always reloaded",              \
      CONFIG_INTEGER_OF(0, INT32_MAX))                                                             \
    X(AVAILABILITY_ZONE, "availability-zone", NULL, "",                                            \
      CONFIG_NEWER | CONFIG_MUTABLE, "nodes do not report a zone to clients", CONFIG_ANY_TEXT)     \
    X(EXTENDED_REDIS_COMPATIBILITY, "extended-redis-compatibility", NULL, "no",                    \
      CONFIG_NEWER | CONFIG_MUTABLE, "the server always identifies itself as Redis",               \
      CONFIG_YES_NO)                                                                               \
    X(EVENTS_PER_IO_THREAD, "events-per-io-thread", NULL, "",                                      \
      CONFIG_FILE_ONLY, CONFIG_NOTE_THREADS, CONFIG_ANY_TEXT)                                      \
    /* server log and slow log */                                                                  \
    X(LOG_FORMAT, "log-format", NULL, "legacy",                                                    \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_LOG_FORMAT, CONFIG_CHOICE_OF(log_format))         \
    X(LOG_TIMESTAMP_FORMAT, "log-timestamp-format", NULL, "legacy",                                \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_LOG_FORMAT, CONFIG_CHOICE_OF(timestamp_format))   \
    X(HIDE_USER_DATA_FROM_LOG, "hide-user-data-from-log", NULL, "no",                              \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_RESTRICTS,                                            \
      "the server log contains no values, but it may name users, and the key at which "            \
      "an import fails", CONFIG_YES_NO)                                                            \
    X(SLOWLOG_ENTRY_MAX_ARGC, "slowlog-entry-max-argc", NULL, "32",                                \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(2, INT32_MAX))                        \
    X(SLOWLOG_ENTRY_MAX_STRING_LEN, "slowlog-entry-max-string-len", NULL, "128",                   \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(1, INT64_MAX))                        \
    /* keyspace */                                                                                 \
    X(LOCALE_COLLATE, "locale-collate", NULL, "",                                                  \
      CONFIG_NEWER | CONFIG_MUTABLE, "strings are compared byte by byte, so that all nodes agree", \
      CONFIG_ANY_TEXT)                                                                             \
    X(HASH_SEED, "hash-seed", NULL, "", CONFIG_NEWER | CONFIG_MUTABLE,                             \
      "SCAN returns the same order on all nodes without a seed", CONFIG_ANY_TEXT)                  \
    X(IMPORT_MODE, "import-mode", NULL, "no",                                                      \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_REFUSED,                                              \
      "expiry and eviction cannot be suspended: remove it, and import a dump instead",             \
      CONFIG_YES_NO)                                                                               \
    X(LOOKAHEAD, "lookahead", NULL, "16",                                                          \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_PREFETCH, CONFIG_INTEGER_OF(1, INT32_MAX))        \
    X(PREFETCH_BATCH_MAX_SIZE, "prefetch-batch-max-size", NULL, "16",                              \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_PREFETCH, CONFIG_INTEGER_OF(0, 128))              \
    X(KEY_MEMORY_HISTOGRAMS, "key-memory-histograms", NULL, "no",                                  \
      CONFIG_NEWER | CONFIG_MUTABLE, "INFO has no histograms of key sizes", CONFIG_YES_NO)         \
    X(ACTIVE_DEFRAG_CYCLE_US, "active-defrag-cycle-us", NULL, "500",                               \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(0, 100000))    \
    X(ARRAY_SLICE_SIZE, "array-slice-size", NULL, "4096",                                          \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_ARRAYS, CONFIG_INTEGER_OF(256, 65536))            \
    X(ARRAY_SPARSE_KMAX, "array-sparse-kmax", NULL, "10",                                          \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_ARRAYS, CONFIG_INTEGER_OF(0, 256))                \
    X(ARRAY_SPARSE_KMIN, "array-sparse-kmin", NULL, "5",                                           \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_ARRAYS, CONFIG_INTEGER_OF(0, 256))                \
    X(VSET_FORCE_SINGLE_THREADED_EXECUTION, "vset-force-single-threaded-execution", NULL, "no",    \
      CONFIG_NEWER | CONFIG_MUTABLE, "commands on vector sets never use threads", CONFIG_YES_NO)   \
    /* files */                                                                                    \
    SETTING(RDB_VERSION_CHECK, NULL, NULL,                                                         \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_CHOICE_OF(version_check))                              \
    X(AOF_LOAD_CORRUPT_TAIL_MAX_SIZE, "aof-load-corrupt-tail-max-size", NULL, "0",                 \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_IMPORT, CONFIG_INTEGER_OF(0, INT64_MAX))          \
    /* replication */                                                                              \
    X(DUAL_CHANNEL_REPLICATION_ENABLED, "dual-channel-replication-enabled", NULL, "no",            \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                       \
    X(REPLICA_FULL_SYNC_BUFFER_LIMIT, "replica-full-sync-buffer-limit", NULL, "0",                 \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_MEMORY_OF(0, INT64_MAX))      \
    X(REPL_RDB_CHANNEL, "repl-rdb-channel", NULL, "yes",                                           \
      CONFIG_HIDDEN | CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                      \
    /* Redis Cluster */                                                                            \
    X(CLUSTER_ANNOUNCE_CLIENT_IPV4, "cluster-announce-client-ipv4", NULL, "",                      \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_UNIQUE, NULL, CONFIG_ANY_TEXT)                        \
    X(CLUSTER_ANNOUNCE_CLIENT_IPV6, "cluster-announce-client-ipv6", NULL, "",                      \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_UNIQUE, CONFIG_NOTE_CLUSTER, CONFIG_ANY_TEXT)         \
    X(CLUSTER_ANNOUNCE_CLIENT_PORT, "cluster-announce-client-port", NULL, "0",                     \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))               \
    X(CLUSTER_ANNOUNCE_CLIENT_TLS_PORT, "cluster-announce-client-tls-port", NULL, "0",             \
      CONFIG_NEWER | CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))               \
    X(CLUSTER_ANNOUNCE_HUMAN_NODENAME, "cluster-announce-human-nodename", NULL, "",                \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_ANY_TEXT)                         \
    X(CLUSTER_BLACKLIST_TTL, "cluster-blacklist-ttl", NULL, "60",                                  \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, INT64_MAX))         \
    X(CLUSTER_COMPATIBILITY_SAMPLE_RATIO, "cluster-compatibility-sample-ratio", NULL, "0",         \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, 100))               \
    X(CLUSTER_CONFIG_SAVE_BEHAVIOR, "cluster-config-save-behavior", NULL, "sync",                  \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_CHOICE_OF(cluster_save))          \
    X(CLUSTER_DATABASES, "cluster-databases", NULL, "1",                                           \
      CONFIG_NEWER, "cluster mode has only database 0", CONFIG_INTEGER_OF(1, INT32_MAX))           \
    X(CLUSTER_MANUAL_FAILOVER_TIMEOUT, "cluster-manual-failover-timeout", NULL, "5000",            \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(1, INT32_MAX))         \
    X(CLUSTER_SLOT_MIGRATION_HANDOFF_MAX_LAG_BYTES,                                                \
      "cluster-slot-migration-handoff-max-lag-bytes", NULL, "1048576",                             \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_MEMORY_OF(0, INT64_MAX))          \
    X(CLUSTER_SLOT_MIGRATION_LOG_MAX_LEN, "cluster-slot-migration-log-max-len", NULL, "1000",      \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, INT64_MAX))         \
    X(CLUSTER_SLOT_MIGRATION_WRITE_PAUSE_TIMEOUT, "cluster-slot-migration-write-pause-timeout",    \
      NULL, "10000", CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER,                           \
      CONFIG_INTEGER_OF(0, INT64_MAX))                                                             \
    X(CLUSTER_SLOT_STATS_ENABLED, "cluster-slot-stats-enabled", NULL, "no",                        \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_LIST_OF(slot_statistics))         \
    X(SLOT_MIGRATION_MAX_FAILOVER_REPL_BYTES, "slot-migration-max-failover-repl-bytes", NULL, "0", \
      CONFIG_NEWER | CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_ANY_TEXT)
/* clang-format on */
