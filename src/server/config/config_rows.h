/* config_rows.h: every directive: X(symbol, name, alias, default, flags, note, kind and bounds).
 * Included by config.h only. The order is that of CONFIG GET *.
 *
 * A cluster setting is SETTING(symbol, alias, default, flags, kind). Its name, default and bounds
 * come from storages/core/structures/setting_rows.h. Give a default here only if a new cluster
 * should start with another value than an upgraded one: the bootstrap then writes it to the log. */
#pragma once

#include "src/server/config/config_newer_rows.h"

#define CONFIG_NOTE_REPLICATION "replication to and from Redis has no such option"
#define CONFIG_NOTE_LOG "the Raft log is always on and takes the place of the append-only file"
#define CONFIG_NOTE_SNAPSHOT                                                                       \
    "snapshots always have a checksum, and a failed one loses nothing because the Raft log is "    \
    "kept"
#define CONFIG_NOTE_CLUSTER "the nodes of a shard use Raft, and there is no cluster bus"
#define CONFIG_NOTE_EVICTION "selecting keys to evict is limited to half a millisecond"
#define CONFIG_NOTE_MEMORY "large values are always freed incrementally on the event loop"
#define CONFIG_NOTE_DEFRAGMENTATION "a node always defragments its memory, in steps of 2 ms"
#define CONFIG_NOTE_THREADS "with io-threads, the threads always do all reads and writes of clients"
#define CONFIG_NOTE_MODULES                                                                        \
    "modules cannot be loaded, and enabled-modules selects the built-in ones"
#define CONFIG_NOTE_SCRIPTS "every node executes each script, and lua-budget limits it"
#define CONFIG_NOTE_COMPRESSION "lists are not compressed in memory"
#define CONFIG_NOTE_TITLE "the process title is the command line without its secrets"
#define CONFIG_NOTE_EXPIRY "the leader expires keys through the Raft log as soon as they are due"
#define CONFIG_NOTE_SYSTEM "the operating system's setting is not changed"
#define CONFIG_NOTE_PACKED_LISTS "list-max-listpack-size controls the encoding of lists"
#define CONFIG_NOTE_REDIS_TESTS "it exists only for Redis's own tests"

#define CONFIG_INTEGER_OF(low, high) .kind = CONFIG_INTEGER, .minimum = (low), .maximum = (high)
#define CONFIG_MEMORY_OF(low, high) .kind = CONFIG_MEMORY, .minimum = (low), .maximum = (high)
#define CONFIG_CHOICE_OF(list) .kind = CONFIG_CHOICE, .choices = config_choices_##list
#define CONFIG_LIST_OF(function) .kind = CONFIG_LIST, .list = config_list_##function
#define CONFIG_TEXT_OF(function) .kind = CONFIG_TEXT, .list = config_list_##function
#define CONFIG_AS_INTEGER .kind = CONFIG_INTEGER
#define CONFIG_AS_MEMORY .kind = CONFIG_MEMORY
#define CONFIG_AS_FRACTION .kind = CONFIG_FRACTION
#define CONFIG_AS_REAL .kind = CONFIG_REAL
#define CONFIG_EVENT_CLASSES .kind = CONFIG_EVENTS
#define CONFIG_MODULE_NAMES .kind = CONFIG_MODULES
#define CONFIG_YES_NO .kind = CONFIG_BOOLEAN
#define CONFIG_ANY_TEXT .kind = CONFIG_TEXT
#define CONFIG_PERCENT .kind = CONFIG_MEMORY_OR_PERCENT, .minimum = 0, .maximum = INT64_MAX
#define CONFIG_MODE .kind = CONFIG_OCTAL, .minimum = 0, .maximum = 0777

/* clang-format off */
#define CONFIG_ROWS(X, SETTING)                                                                    \
    /* network */                                                                                  \
    X(BIND, "bind", NULL, "* -::*",                                                                \
      CONFIG_MUTABLE | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_LIST_OF(bind))                  \
    X(PORT, "port", NULL, "6379",                                                                  \
      CONFIG_MUTABLE | CONFIG_MACHINE | CONFIG_EXCLUSIVE | CONFIG_LINKS, NULL,                     \
      CONFIG_INTEGER_OF(0, 65535))                                                                 \
    X(UNIXSOCKET, "unixsocket", NULL, "",                                                          \
      CONFIG_MACHINE | CONFIG_EXCLUSIVE, NULL, CONFIG_ANY_TEXT)                                    \
    X(UNIXSOCKETPERM, "unixsocketperm", NULL, "0", 0, NULL, CONFIG_MODE)                           \
    X(ADMIN_SOCKET, "admin-socket", NULL, "no", 0, NULL, CONFIG_YES_NO)                            \
    X(HTTP_PORT, "http-port", NULL, "0", CONFIG_EXCLUSIVE, NULL, CONFIG_INTEGER_OF(0, 65535))      \
    X(HTTP_BIND, "http-bind", NULL, "", CONFIG_MACHINE, NULL, CONFIG_LIST_OF(bind))                \
    X(PROTECTED_MODE, "protected-mode", NULL, "yes",                                               \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_YES_NO)                                    \
    X(TCP_BACKLOG, "tcp-backlog", NULL, "511", 0, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))           \
    X(TCP_KEEPALIVE, "tcp-keepalive", NULL, "300",                                                 \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    X(TIMEOUT, "timeout", NULL, "0", CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))        \
    X(MAXCLIENTS, "maxclients", NULL, "10000",                                                     \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(1, UINT32_MAX))                                      \
    X(CLIENT_OUTPUT_BUFFER_LIMIT, "client-output-buffer-limit", NULL,                              \
      "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",                       \
      CONFIG_MUTABLE, NULL, CONFIG_LIST_OF(output_limit))                                          \
    X(CLIENT_QUERY_BUFFER_LIMIT, "client-query-buffer-limit", NULL, "1gb",                         \
      CONFIG_MUTABLE, NULL, CONFIG_MEMORY_OF(1024 * 1024, INT64_MAX))                              \
    SETTING(PROTO_MAX_BULK_LEN, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_MEMORY)                      \
    SETTING(LUA_BUDGET, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                             \
    SETTING(LUA_WRITE_BUDGET, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                       \
    SETTING(COMMAND_BUDGET, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                         \
    SETTING(LUA_MEMORY, NULL, "1gb", CONFIG_MUTABLE, CONFIG_AS_MEMORY)                             \
    SETTING(LUA_DENY_FLUSHALL, NULL, NULL, CONFIG_MUTABLE, CONFIG_YES_NO)                          \
    SETTING(LUA_DENY_FLUSHDB, NULL, NULL, CONFIG_MUTABLE, CONFIG_YES_NO)                           \
    SETTING(LUA_DENY_KEYS, NULL, NULL, CONFIG_MUTABLE, CONFIG_YES_NO)                              \
    SETTING(LUA_RENAME_COMMANDS, NULL, "yes", CONFIG_MUTABLE | CONFIG_RESTRICTS, CONFIG_YES_NO,    \
      .note = "scripts always follow rename-command")                                              \
    /* config_lines.c reads its lines. The number is the hash of config.renamed_commands. */       \
    SETTING(RENAME_COMMAND, NULL, NULL,                                                            \
      CONFIG_FILE_ONLY | CONFIG_SECRET | CONFIG_BEFORE_JOIN, CONFIG_AS_INTEGER)                    \
    X(UNAUTHENTICATED_TIMEOUT, "unauthenticated-timeout", NULL, "60",                              \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    X(UNAUTHENTICATED_MAXCLIENTS, "unauthenticated-maxclients", NULL, "1000",                      \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(1, UINT32_MAX))                                      \
    X(BIND_SOURCE_ADDR, "bind-source-addr", NULL, "",                                              \
      CONFIG_MUTABLE | CONFIG_OWN | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)                           \
    X(GOPHER_ENABLED, "gopher-enabled", NULL, "",                                                  \
      CONFIG_FILE_ONLY, "Gopher is not supported, as in Redis 7.0", CONFIG_ANY_TEXT)               \
    X(SOCKET_MARK_ID, "socket-mark-id", NULL, "0",                                                 \
      CONFIG_RESTRICTS, CONFIG_NOTE_SYSTEM, CONFIG_INTEGER_OF(0, UINT32_MAX))                      \
    X(MAXMEMORY_CLIENTS, "maxmemory-clients", NULL, "0",                                           \
      CONFIG_MUTABLE, NULL, CONFIG_PERCENT)                                                        \
    /* process */                                                                                  \
    X(DAEMONIZE, "daemonize", NULL, "no", CONFIG_OWN, NULL, CONFIG_YES_NO)                         \
    X(EXIT_WITH_STDIN, "exit-with-stdin", NULL, "no", CONFIG_OWN, NULL, CONFIG_YES_NO)             \
    X(SUPERVISED, "supervised", NULL, "no", CONFIG_OWN, NULL, CONFIG_CHOICE_OF(supervised))        \
    X(PIDFILE, "pidfile", NULL, "", CONFIG_MACHINE | CONFIG_EXCLUSIVE, NULL, CONFIG_ANY_TEXT)      \
    X(LOGLEVEL, "loglevel", NULL, "notice", CONFIG_MUTABLE, NULL, CONFIG_CHOICE_OF(log_level))     \
    X(LOGFILE, "logfile", NULL, "", CONFIG_MACHINE | CONFIG_EXCLUSIVE, NULL, CONFIG_ANY_TEXT)      \
    X(SYSLOG_ENABLED, "syslog-enabled", NULL, "no", 0, NULL, CONFIG_YES_NO)                        \
    X(SYSLOG_IDENT, "syslog-ident", NULL, "redis", 0, NULL, CONFIG_ANY_TEXT)                       \
    X(SYSLOG_FACILITY, "syslog-facility", NULL, "local0",                                          \
      0, NULL, CONFIG_CHOICE_OF(syslog_facility))                                                  \
    X(DIR, "dir", NULL, ".",                                                                       \
      CONFIG_PROTECTED | CONFIG_MACHINE | CONFIG_EXCLUSIVE, NULL, CONFIG_ANY_TEXT)                 \
    X(HZ, "hz", NULL, "10", CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(INT32_MIN, INT32_MAX))         \
    X(DYNAMIC_HZ, "dynamic-hz", NULL, "yes",                                                       \
      CONFIG_MUTABLE, "each run of the periodic work is limited instead", CONFIG_YES_NO)           \
    X(DISABLE_THP, "disable-thp", NULL, "yes", 0, NULL, CONFIG_YES_NO)                             \
    X(OOM_SCORE_ADJ, "oom-score-adj", NULL, "no",                                                  \
      CONFIG_MUTABLE, CONFIG_NOTE_SYSTEM, CONFIG_CHOICE_OF(oom_score))                             \
    X(OOM_SCORE_ADJ_VALUES, "oom-score-adj-values", NULL, "0 200 800",                             \
      CONFIG_MUTABLE, CONFIG_NOTE_SYSTEM, CONFIG_LIST_OF(oom_score))                               \
    X(ALWAYS_SHOW_LOGO, "always-show-logo", NULL, "no",                                            \
      0, "the banner is short and always shown", CONFIG_YES_NO)                                    \
    X(SET_PROC_TITLE, "set-proc-title", NULL, "yes", 0, CONFIG_NOTE_TITLE, CONFIG_YES_NO)          \
    X(PROC_TITLE_TEMPLATE, "proc-title-template", NULL, "{title} {listen-addr} {server-mode}",     \
      CONFIG_MUTABLE, CONFIG_NOTE_TITLE, CONFIG_ANY_TEXT)                                          \
    X(CRASH_LOG_ENABLED, "crash-log-enabled", NULL, "yes",                                         \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(CRASH_MEMCHECK_ENABLED, "crash-memcheck-enabled", NULL, "yes",                               \
      CONFIG_MUTABLE, "memory is not tested after a crash: use memtest86+", CONFIG_YES_NO)         \
    X(SHUTDOWN_TIMEOUT, "shutdown-timeout", NULL, "10",                                            \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    X(SHUTDOWN_ON_SIGTERM, "shutdown-on-sigterm", NULL, "default",                                 \
      CONFIG_MUTABLE, NULL, CONFIG_LIST_OF(shutdown))                                              \
    X(SHUTDOWN_ON_SIGINT, "shutdown-on-sigint", NULL, "default",                                   \
      CONFIG_MUTABLE, NULL, CONFIG_LIST_OF(shutdown))                                              \
    X(SERVER_CPULIST, "server_cpulist", "server-cpulist", "",                                      \
      0, CONFIG_NOTE_SYSTEM, CONFIG_ANY_TEXT)                                                      \
    X(BIO_CPULIST, "bio_cpulist", "bio-cpulist", "",                                               \
      0, CONFIG_NOTE_SYSTEM, CONFIG_ANY_TEXT)                                                      \
    X(AOF_REWRITE_CPULIST, "aof_rewrite_cpulist", "aof-rewrite-cpulist", "",                       \
      0, CONFIG_NOTE_SYSTEM, CONFIG_ANY_TEXT)                                                      \
    X(BGSAVE_CPULIST, "bgsave_cpulist", "bgsave-cpulist", "",                                      \
      0, CONFIG_NOTE_SYSTEM, CONFIG_ANY_TEXT)                                                      \
    X(IGNORE_WARNINGS, "ignore-warnings", NULL, "",                                                \
      CONFIG_MUTABLE, CONFIG_NOTE_SYSTEM, CONFIG_ANY_TEXT)                                         \
    X(IO_THREADS, "io-threads", NULL, "1",                                                         \
      CONFIG_MUTABLE | CONFIG_AT_START | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(1, IO_THREADS_MAX))   \
    X(IO_THREADS_DO_READS, "io-threads-do-reads", NULL, "no",                                      \
      CONFIG_MUTABLE, CONFIG_NOTE_THREADS, CONFIG_YES_NO)                                          \
    /* access */                                                                                   \
    X(REQUIREPASS, "requirepass", NULL, "",                                                        \
      CONFIG_MUTABLE | CONFIG_SECRET | CONFIG_OWN, NULL, CONFIG_ANY_TEXT)                          \
    X(REQUIREPASS_FILE, "requirepass-file", NULL, "", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)           \
    X(USER, "user", NULL, "",                                                                      \
      CONFIG_FILE_ONLY | CONFIG_SECRET | CONFIG_OWN, NULL, CONFIG_LIST_OF(user))                   \
    X(ACLFILE, "aclfile", NULL, "", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)                             \
    X(ACLLOG_MAX_LEN, "acllog-max-len", NULL, "128",                                               \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                                       \
    X(ACL_PUBSUB_DEFAULT, "acl-pubsub-default", NULL, "resetchannels",                             \
      CONFIG_MUTABLE, NULL, CONFIG_CHOICE_OF(acl_pubsub))                                          \
    X(ENABLE_PROTECTED_CONFIGS, "enable-protected-configs", NULL, "no",                            \
      0, NULL, CONFIG_CHOICE_OF(protection))                                                       \
    X(ENABLE_DEBUG_COMMAND, "enable-debug-command", NULL, "no",                                    \
      0, NULL, CONFIG_CHOICE_OF(protection))                                                       \
    X(ENABLE_MODULE_COMMAND, "enable-module-command", NULL, "no",                                  \
      0, CONFIG_NOTE_MODULES, CONFIG_CHOICE_OF(protection))                                        \
    /* keyspace */                                                                                 \
    SETTING(DATABASES, NULL, NULL, CONFIG_CUT, CONFIG_AS_INTEGER)                                  \
    SETTING(REDIS_COMPATIBILITY, NULL, "8", CONFIG_MUTABLE, CONFIG_CHOICE_OF(compatibility))       \
    SETTING(REPORTED_VERSION, NULL, "8.6.0", CONFIG_MUTABLE | CONFIG_RESTRICTS,                    \
      CONFIG_CHOICE_OF(version), .note = "redis-compatibility selects the version")                \
    SETTING(MAXMEMORY, NULL, "0",                                                                  \
      CONFIG_MUTABLE | CONFIG_PER_NODE | CONFIG_DATA_ONLY, CONFIG_AS_MEMORY)                       \
    SETTING(MAXMEMORY_POLICY, NULL, NULL, CONFIG_MUTABLE, CONFIG_CHOICE_OF(eviction))              \
    SETTING(MAXMEMORY_SAMPLES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                      \
    X(MAXMEMORY_EVICTION_TENACITY, "maxmemory-eviction-tenacity", NULL, "10",                      \
      CONFIG_MUTABLE, CONFIG_NOTE_EVICTION, CONFIG_INTEGER_OF(0, 100))                             \
    SETTING(LFU_LOG_FACTOR, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                         \
    SETTING(LFU_DECAY_TIME, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                         \
    SETTING(HASH_MAX_LISTPACK_ENTRIES, "hash-max-ziplist-entries", NULL,                           \
      CONFIG_MUTABLE, CONFIG_AS_INTEGER)                                                           \
    SETTING(HASH_MAX_LISTPACK_VALUE, "hash-max-ziplist-value", NULL,                               \
      CONFIG_MUTABLE, CONFIG_AS_MEMORY)                                                            \
    SETTING(LIST_MAX_LISTPACK_SIZE, "list-max-ziplist-size", NULL,                                 \
      CONFIG_MUTABLE, CONFIG_AS_INTEGER)                                                           \
    X(LIST_MAX_ZIPLIST_ENTRIES, "list-max-ziplist-entries", NULL, "",                              \
      CONFIG_FILE_ONLY, CONFIG_NOTE_PACKED_LISTS, CONFIG_ANY_TEXT)                                 \
    X(LIST_MAX_ZIPLIST_VALUE, "list-max-ziplist-value", NULL, "",                                  \
      CONFIG_FILE_ONLY, CONFIG_NOTE_PACKED_LISTS, CONFIG_ANY_TEXT)                                 \
    SETTING(SET_MAX_INTSET_ENTRIES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                 \
    SETTING(SET_MAX_LISTPACK_ENTRIES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)               \
    SETTING(SET_MAX_LISTPACK_VALUE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                 \
    SETTING(ZSET_MAX_LISTPACK_ENTRIES, "zset-max-ziplist-entries", NULL,                           \
      CONFIG_MUTABLE, CONFIG_AS_INTEGER)                                                           \
    SETTING(ZSET_MAX_LISTPACK_VALUE, "zset-max-ziplist-value", NULL,                               \
      CONFIG_MUTABLE, CONFIG_AS_MEMORY)                                                            \
    X(LIST_COMPRESS_DEPTH, "list-compress-depth", NULL, "0",                                       \
      CONFIG_MUTABLE, CONFIG_NOTE_COMPRESSION, CONFIG_INTEGER_OF(0, INT32_MAX))                    \
    SETTING(HLL_SPARSE_MAX_BYTES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_MEMORY)                    \
    SETTING(STREAM_NODE_MAX_BYTES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_MEMORY)                   \
    SETTING(STREAM_NODE_MAX_ENTRIES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                \
    SETTING(STREAM_IDMP_DURATION, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                   \
    SETTING(STREAM_IDMP_MAXSIZE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                    \
    SETTING(ENABLED_MODULES, NULL, NULL, CONFIG_MUTABLE, CONFIG_MODULE_NAMES)                      \
    SETTING(BF_ERROR_RATE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_FRACTION)                         \
    SETTING(BF_INITIAL_SIZE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                        \
    SETTING(BF_EXPANSION_FACTOR, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                    \
    SETTING(CF_BUCKET_SIZE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                         \
    SETTING(CF_INITIAL_SIZE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                        \
    SETTING(CF_MAX_ITERATIONS, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                      \
    SETTING(CF_EXPANSION_FACTOR, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                    \
    SETTING(CF_MAX_EXPANSIONS, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                      \
    SETTING(SEARCH_DEFAULT_DIALECT, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                 \
    SETTING(SEARCH_TIMEOUT, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                         \
    SETTING(SEARCH_MAX_SEARCH_RESULTS, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)              \
    SETTING(SEARCH_MIN_PREFIX, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                      \
    SETTING(SEARCH_QUERY_MEMORY, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_MEMORY)                     \
    X(SEARCH_VECTOR_GRAPHS, "search-vector-graphs", NULL, "yes", 0, NULL, CONFIG_YES_NO)           \
    SETTING(TS_RETENTION_POLICY, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                    \
    SETTING(TS_CHUNK_SIZE_BYTES, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                    \
    SETTING(TS_DUPLICATE_POLICY, NULL, NULL, CONFIG_MUTABLE, CONFIG_CHOICE_OF(duplicates))         \
    SETTING(TS_ENCODING, NULL, NULL, CONFIG_MUTABLE, CONFIG_CHOICE_OF(series_encoding))            \
    SETTING(TS_IGNORE_MAX_TIME_DIFF, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                \
    SETTING(TS_IGNORE_MAX_VAL_DIFF, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_REAL)                    \
    X(TS_COMPACTION_POLICY, "ts-compaction-policy", NULL, "", CONFIG_MUTABLE | CONFIG_REFUSED,     \
      "default compaction rules are not supported: remove it, and use TS.CREATERULE",              \
      CONFIG_ANY_TEXT)                                                                             \
    X(ACTIVEREHASHING, "activerehashing", NULL, "yes",                                             \
      CONFIG_MUTABLE, "hash tables always grow incrementally", CONFIG_YES_NO)                      \
    X(ACTIVE_EXPIRE_EFFORT, "active-expire-effort", NULL, "1",                                     \
      CONFIG_MUTABLE, CONFIG_NOTE_EXPIRY, CONFIG_INTEGER_OF(1, 10))                                \
    SETTING(NOTIFY_KEYSPACE_EVENTS, NULL, NULL, CONFIG_MUTABLE, CONFIG_EVENT_CLASSES)              \
    X(TRACKING_TABLE_MAX_KEYS, "tracking-table-max-keys", NULL, "1000000",                         \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                                       \
    X(LAZYFREE_LAZY_EVICTION, "lazyfree-lazy-eviction", NULL, "no",                                \
      CONFIG_MUTABLE, CONFIG_NOTE_MEMORY, CONFIG_YES_NO)                                           \
    X(LAZYFREE_LAZY_EXPIRE, "lazyfree-lazy-expire", NULL, "no",                                    \
      CONFIG_MUTABLE, CONFIG_NOTE_MEMORY, CONFIG_YES_NO)                                           \
    X(LAZYFREE_LAZY_SERVER_DEL, "lazyfree-lazy-server-del", NULL, "no",                            \
      CONFIG_MUTABLE, CONFIG_NOTE_MEMORY, CONFIG_YES_NO)                                           \
    X(LAZYFREE_LAZY_USER_DEL, "lazyfree-lazy-user-del", NULL, "no",                                \
      CONFIG_MUTABLE, CONFIG_NOTE_MEMORY, CONFIG_YES_NO)                                           \
    X(LAZYFREE_LAZY_USER_FLUSH, "lazyfree-lazy-user-flush", NULL, "no",                            \
      CONFIG_MUTABLE, CONFIG_NOTE_MEMORY, CONFIG_YES_NO)                                           \
    X(ACTIVEDEFRAG, "activedefrag", NULL, "no",                                                    \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_YES_NO)                                  \
    X(ACTIVE_DEFRAG_CYCLE_MIN, "active-defrag-cycle-min", NULL, "1",                               \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(1, 99))                       \
    X(ACTIVE_DEFRAG_CYCLE_MAX, "active-defrag-cycle-max", NULL, "25",                              \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(1, 99))                       \
    X(ACTIVE_DEFRAG_THRESHOLD_LOWER, "active-defrag-threshold-lower", NULL, "10",                  \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(0, 1000))                     \
    X(ACTIVE_DEFRAG_THRESHOLD_UPPER, "active-defrag-threshold-upper", NULL, "100",                 \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(0, 1000))                     \
    X(ACTIVE_DEFRAG_IGNORE_BYTES, "active-defrag-ignore-bytes", NULL, "100mb",                     \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_MEMORY_OF(1, INT64_MAX))                 \
    X(ACTIVE_DEFRAG_MAX_SCAN_FIELDS, "active-defrag-max-scan-fields", NULL, "1000",                \
      CONFIG_MUTABLE, CONFIG_NOTE_DEFRAGMENTATION, CONFIG_INTEGER_OF(1, INT64_MAX))                \
    X(JEMALLOC_BG_THREAD, "jemalloc-bg-thread", NULL, "yes",                                       \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    /* scripts, latency */                                                                         \
    X(BUSY_REPLY_THRESHOLD, "busy-reply-threshold", "lua-time-limit", "5000",                      \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                                       \
    X(LUA_REPLICATE_COMMANDS, "lua-replicate-commands", NULL, "",                                  \
      CONFIG_FILE_ONLY, CONFIG_NOTE_SCRIPTS, CONFIG_ANY_TEXT)                                      \
    X(LUA_ENABLE_DEPRECATED_API, "lua-enable-deprecated-api", "lua-enable-insecure-api", "no",     \
      CONFIG_HIDDEN, CONFIG_NOTE_SCRIPTS, CONFIG_YES_NO)                                           \
    X(SLOWLOG_LOG_SLOWER_THAN, "slowlog-log-slower-than", "commandlog-execution-slower-than",      \
      "10000", CONFIG_MUTABLE | CONFIG_NEWER_ALIAS, NULL, CONFIG_INTEGER_OF(-1, INT64_MAX))        \
    X(SLOWLOG_MAX_LEN, "slowlog-max-len", "commandlog-slow-execution-max-len", "128",              \
      CONFIG_MUTABLE | CONFIG_NEWER_ALIAS, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                  \
    X(COMMANDLOG_REQUEST_LARGER_THAN, "commandlog-request-larger-than", NULL, "1048576",           \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(-1, INT64_MAX))                       \
    X(COMMANDLOG_REQUEST_MAX_LEN, "commandlog-large-request-max-len", NULL, "128",                 \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                        \
    X(COMMANDLOG_REPLY_LARGER_THAN, "commandlog-reply-larger-than", NULL, "1048576",               \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(-1, INT64_MAX))                       \
    X(COMMANDLOG_REPLY_MAX_LEN, "commandlog-large-reply-max-len", NULL, "128",                     \
      CONFIG_NEWER | CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                        \
    X(LATENCY_MONITOR_THRESHOLD, "latency-monitor-threshold", NULL, "0",                           \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                                       \
    X(LATENCY_TRACKING, "latency-tracking", NULL, "yes",                                           \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(LATENCY_TRACKING_INFO_PERCENTILES, "latency-tracking-info-percentiles", NULL, "50 99 99.9",  \
      CONFIG_MUTABLE, NULL, CONFIG_LIST_OF(percentiles))                                           \
    X(WATCHDOG_PERIOD, "watchdog-period", NULL, "0",                                               \
      CONFIG_MUTABLE | CONFIG_HIDDEN, "use SLOWLOG to find commands that block the server",        \
      CONFIG_INTEGER_OF(0, INT32_MAX))                                                             \
    X(USE_EXIT_ON_PANIC, "use-exit-on-panic", NULL, "no",                                          \
      CONFIG_MUTABLE | CONFIG_HIDDEN, CONFIG_NOTE_REDIS_TESTS, CONFIG_YES_NO)                      \
    X(PROPAGATION_ERROR_BEHAVIOR, "propagation-error-behavior", NULL, "ignore",                    \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_CHOICE_OF(propagation))                      \
    /* the log and snapshots */                                                                    \
    X(APPENDONLY, "appendonly", NULL, "yes",                                                       \
      CONFIG_MUTABLE | CONFIG_AT_START | CONFIG_OWN, NULL, CONFIG_YES_NO)                          \
    X(APPENDFSYNC, "appendfsync", NULL, "always",                                                  \
      CONFIG_MUTABLE, "only raft-fsync decides whether a write is synced before its reply",        \
      CONFIG_CHOICE_OF(append_sync))                                                               \
    X(APPENDFILENAME, "appendfilename", NULL, "appendonly.aof", CONFIG_OWN, NULL, CONFIG_ANY_TEXT) \
    X(APPENDDIRNAME, "appenddirname", NULL, "appendonlydir", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)    \
    X(NO_APPENDFSYNC_ON_REWRITE, "no-appendfsync-on-rewrite", NULL, "no",                          \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_YES_NO)                                              \
    X(AUTO_AOF_REWRITE_PERCENTAGE, "auto-aof-rewrite-percentage", NULL, "100",                     \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_INTEGER_OF(0, INT32_MAX))                            \
    X(AUTO_AOF_REWRITE_MIN_SIZE, "auto-aof-rewrite-min-size", NULL, "64mb",                        \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_MEMORY_OF(0, INT64_MAX))                             \
    X(AOF_LOAD_TRUNCATED, "aof-load-truncated", NULL, "yes",                                       \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(AOF_USE_RDB_PREAMBLE, "aof-use-rdb-preamble", NULL, "yes",                                   \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_YES_NO)                                              \
    X(AOF_TIMESTAMP_ENABLED, "aof-timestamp-enabled", NULL, "no",                                  \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_YES_NO)                                              \
    X(AOF_REWRITE_INCREMENTAL_FSYNC, "aof-rewrite-incremental-fsync", NULL, "yes",                 \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_YES_NO)                                              \
    X(AOF_DISABLE_AUTO_GC, "aof-disable-auto-gc", NULL, "no",                                      \
      CONFIG_MUTABLE, CONFIG_NOTE_LOG, CONFIG_YES_NO)                                              \
    X(SAVE, "save", NULL, "", CONFIG_MUTABLE | CONFIG_DATA_ONLY, NULL, CONFIG_LIST_OF(save))       \
    X(DBFILENAME, "dbfilename", NULL, "dump.rdb",                                                  \
      CONFIG_PROTECTED | CONFIG_MACHINE, NULL, CONFIG_ANY_TEXT)                                    \
    X(STOP_WRITES_ON_BGSAVE_ERROR, "stop-writes-on-bgsave-error", NULL, "yes",                     \
      CONFIG_MUTABLE, CONFIG_NOTE_SNAPSHOT, CONFIG_YES_NO)                                         \
    X(RDBCOMPRESSION, "rdbcompression", NULL, "yes", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)          \
    X(RDBCHECKSUM, "rdbchecksum", NULL, "yes", 0, CONFIG_NOTE_SNAPSHOT, CONFIG_YES_NO)             \
    X(RDB_DEL_SYNC_FILES, "rdb-del-sync-files", NULL, "no",                                        \
      CONFIG_MUTABLE, CONFIG_NOTE_SNAPSHOT, CONFIG_YES_NO)                                         \
    X(RDB_SAVE_INCREMENTAL_FSYNC, "rdb-save-incremental-fsync", NULL, "yes",                       \
      CONFIG_MUTABLE, CONFIG_NOTE_SNAPSHOT, CONFIG_YES_NO)                                         \
    X(SANITIZE_DUMP_PAYLOAD, "sanitize-dump-payload", NULL, "no",                                  \
      CONFIG_MUTABLE, CONFIG_NOTE_SNAPSHOT, CONFIG_CHOICE_OF(sanitize))                            \
    X(RDB_KEY_SAVE_DELAY, "rdb-key-save-delay", NULL, "0",                                         \
      CONFIG_MUTABLE | CONFIG_HIDDEN, CONFIG_NOTE_REDIS_TESTS,                                     \
      CONFIG_INTEGER_OF(INT32_MIN, INT32_MAX))                                                     \
    X(KEY_LOAD_DELAY, "key-load-delay", NULL, "0",                                                 \
      CONFIG_MUTABLE | CONFIG_HIDDEN, CONFIG_NOTE_REDIS_TESTS,                                     \
      CONFIG_INTEGER_OF(INT32_MIN, INT32_MAX))                                                     \
    X(LOADING_PROCESS_EVENTS_INTERVAL_BYTES, "loading-process-events-interval-bytes", NULL,        \
      "2097152", CONFIG_MUTABLE | CONFIG_HIDDEN, "dumps are read in chunks of a fixed size",       \
      CONFIG_INTEGER_OF(1024, INT32_MAX))                                                          \
    /* replication of Redis's kind */                                                              \
    X(REPLICAOF, "replicaof", "slaveof", "", CONFIG_OWN, NULL, CONFIG_LIST_OF(replicaof))          \
    X(MASTERUSER, "masteruser", "primaryuser", "",                                                 \
      CONFIG_MUTABLE | CONFIG_SECRET, NULL, CONFIG_ANY_TEXT)                                       \
    X(MASTERAUTH, "masterauth", "primaryauth", "",                                                 \
      CONFIG_MUTABLE | CONFIG_SECRET, NULL, CONFIG_ANY_TEXT)                                       \
    X(MASTERAUTH_FILE, "masterauth-file", NULL, "", 0, NULL, CONFIG_ANY_TEXT)                      \
    X(REPLICA_READ_ONLY, "replica-read-only", "slave-read-only", "no",                             \
      CONFIG_MUTABLE | CONFIG_RESTRICTS, "every node accepts writes", CONFIG_YES_NO)               \
    X(REPLICA_SERVE_STALE_DATA, "replica-serve-stale-data", "slave-serve-stale-data", "yes",       \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(REPLICA_PRIORITY, "replica-priority", "slave-priority", "100",                               \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                          \
    X(REPLICA_ANNOUNCED, "replica-announced", NULL, "yes", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)    \
    X(REPLICA_ANNOUNCE_IP, "replica-announce-ip", "slave-announce-ip", "",                         \
      CONFIG_MUTABLE | CONFIG_UNIQUE, NULL, CONFIG_ANY_TEXT)                                       \
    X(REPLICA_ANNOUNCE_PORT, "replica-announce-port", "slave-announce-port", "0",                  \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))                              \
    X(REPLICA_IGNORE_MAXMEMORY, "replica-ignore-maxmemory", "slave-ignore-maxmemory", "yes",       \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                                      \
    X(REPLICA_IGNORE_DISK_WRITE_ERRORS, "replica-ignore-disk-write-errors", NULL, "no",            \
      CONFIG_MUTABLE, "a failed write to the Raft log is never ignored", CONFIG_YES_NO)            \
    X(REPLICA_LAZY_FLUSH, "replica-lazy-flush", "slave-lazy-flush", "no",                          \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                                      \
    X(REPL_TIMEOUT, "repl-timeout", NULL, "60",                                                    \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(1, INT32_MAX))                                       \
    X(REPL_PING_REPLICA_PERIOD, "repl-ping-replica-period", "repl-ping-slave-period", "10",        \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(1, INT32_MAX))                                       \
    X(REPL_BACKLOG_SIZE, "repl-backlog-size", NULL, "1mb",                                         \
      CONFIG_MUTABLE, NULL, CONFIG_MEMORY_OF(1, INT64_MAX))                                        \
    X(REPL_BACKLOG_TTL, "repl-backlog-ttl", NULL, "3600",                                          \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT64_MAX))                                       \
    X(REPL_CHECK_FEATURES, "repl-check-features", NULL, "yes",                                     \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(REPLICA_MODULES, "replica-modules", NULL, "",                                                \
      CONFIG_MUTABLE, NULL, CONFIG_MODULE_NAMES)                                                   \
    X(REPL_DISKLESS_SYNC, "repl-diskless-sync", NULL, "yes",                                       \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                                      \
    X(REPL_DISKLESS_SYNC_DELAY, "repl-diskless-sync-delay", NULL, "5",                             \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_INTEGER_OF(0, INT32_MAX))                    \
    X(REPL_DISKLESS_SYNC_MAX_REPLICAS, "repl-diskless-sync-max-replicas", NULL, "0",               \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_INTEGER_OF(0, INT32_MAX))                    \
    X(REPL_DISKLESS_LOAD, "repl-diskless-load", NULL, "disabled",                                  \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_CHOICE_OF(diskless_load))                    \
    X(REPL_DISABLE_TCP_NODELAY, "repl-disable-tcp-nodelay", NULL, "no",                            \
      CONFIG_MUTABLE, CONFIG_NOTE_REPLICATION, CONFIG_YES_NO)                                      \
    SETTING(MIN_REPLICAS_TO_WRITE, "min-slaves-to-write", NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER) \
    X(MIN_REPLICAS_MAX_LAG, "min-replicas-max-lag", "min-slaves-max-lag", "10",                    \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    /* Redis Cluster */                                                                            \
    SETTING(CLUSTER_ENABLED, NULL, NULL, CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, CONFIG_YES_NO)       \
    SETTING(CLUSTER_MIGRATION_MAX_SLOT_SIZE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_MEMORY)         \
    SETTING(CLUSTER_MIGRATION_PACE, NULL, NULL, CONFIG_MUTABLE, CONFIG_AS_INTEGER)                 \
    SETTING(CLUSTER_REBALANCE, NULL, NULL, CONFIG_MUTABLE, CONFIG_CHOICE_OF(rebalance))            \
    SETTING(CLUSTER_SHARD_WIDE_NUMSUB, NULL, "no", CONFIG_MUTABLE, CONFIG_YES_NO)                  \
    X(CLUSTER_SLOTS, "cluster-slots", NULL, "", CONFIG_OWN, NULL, CONFIG_LIST_OF(slots))           \
    X(CLUSTER_MEET, "cluster-meet", NULL, "",                                                      \
      CONFIG_MUTABLE | CONFIG_OWN | CONFIG_DATA_ONLY, NULL, CONFIG_LIST_OF(meet))                  \
    X(CLUSTER_CONFIG_FILE, "cluster-config-file", NULL, "nodes.conf",                              \
      0, "the members are stored in the Raft log", CONFIG_ANY_TEXT)                                \
    X(CLUSTER_NODE_TIMEOUT, "cluster-node-timeout", NULL, "15000",                                 \
      CONFIG_MUTABLE, "raft-election-timeout detects failures", CONFIG_INTEGER_OF(0, INT64_MAX))   \
    X(CLUSTER_PORT, "cluster-port", NULL, "0",                                                     \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, 65535))                            \
    X(CLUSTER_ANNOUNCE_IP, "cluster-announce-ip", NULL, "",                                        \
      CONFIG_MUTABLE | CONFIG_UNIQUE, NULL, CONFIG_ANY_TEXT)                                       \
    X(CLUSTER_ANNOUNCE_HOSTNAME, "cluster-announce-hostname", NULL, "",                            \
      CONFIG_MUTABLE | CONFIG_UNIQUE, NULL, CONFIG_ANY_TEXT)                                       \
    X(CLUSTER_ANNOUNCE_PORT, "cluster-announce-port", NULL, "0",                                   \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))                              \
    X(CLUSTER_ANNOUNCE_TLS_PORT, "cluster-announce-tls-port", NULL, "0",                           \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))                              \
    X(CLUSTER_ANNOUNCE_BUS_PORT, "cluster-announce-bus-port", NULL, "0",                           \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, 65535))                            \
    X(CLUSTER_PREFERRED_ENDPOINT_TYPE, "cluster-preferred-endpoint-type", NULL, "ip",              \
      CONFIG_MUTABLE, NULL, CONFIG_CHOICE_OF(endpoint))                                            \
    X(CLUSTER_REQUIRE_FULL_COVERAGE, "cluster-require-full-coverage", NULL, "yes",                 \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(CLUSTER_ALLOW_READS_WHEN_DOWN, "cluster-allow-reads-when-down", NULL, "no",                  \
      CONFIG_MUTABLE, "raft-read-mode local allows reads without a leader", CONFIG_YES_NO)         \
    X(CLUSTER_ALLOW_PUBSUBSHARD_WHEN_DOWN, "cluster-allow-pubsubshard-when-down", NULL, "yes",     \
      CONFIG_MUTABLE | CONFIG_RESTRICTS, CONFIG_NOTE_CLUSTER, CONFIG_YES_NO)                       \
    X(CLUSTER_ALLOW_REPLICA_MIGRATION, "cluster-allow-replica-migration", NULL, "yes",             \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_YES_NO)                                          \
    X(CLUSTER_MIGRATION_BARRIER, "cluster-migration-barrier", NULL, "1",                           \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, INT32_MAX))                        \
    X(CLUSTER_REPLICA_NO_FAILOVER, "cluster-replica-no-failover", "cluster-slave-no-failover",     \
      "no", CONFIG_MUTABLE | CONFIG_RESTRICTS,                                                     \
      "raft-priority 0 keeps a node from leading", CONFIG_YES_NO)                                  \
    X(CLUSTER_REPLICA_VALIDITY_FACTOR, "cluster-replica-validity-factor",                          \
      "cluster-slave-validity-factor", "10",                                                       \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_INTEGER_OF(0, INT32_MAX))                        \
    X(CLUSTER_LINK_SENDBUF_LIMIT, "cluster-link-sendbuf-limit", NULL, "0",                         \
      CONFIG_MUTABLE, CONFIG_NOTE_CLUSTER, CONFIG_MEMORY_OF(0, INT64_MAX))                         \
    X(CLUSTER_CLIENT_PORT, "cluster-client-port", NULL, "0",                                       \
      CONFIG_MUTABLE | CONFIG_EXCLUSIVE | CONFIG_DATA_ONLY, NULL, CONFIG_INTEGER_OF(0, 65535))     \
    X(CLUSTER_CLIENT_TLS_PORT, "cluster-client-tls-port", NULL, "0",                               \
      CONFIG_MUTABLE | CONFIG_EXCLUSIVE | CONFIG_DATA_ONLY, NULL, CONFIG_INTEGER_OF(0, 65535))     \
    /* standalone clients in cluster mode */                                                       \
    X(STANDALONE_PORT, "standalone-port", NULL, "0",                                               \
      CONFIG_MUTABLE | CONFIG_EXCLUSIVE | CONFIG_DATA_ONLY, NULL, CONFIG_INTEGER_OF(0, 65535))     \
    X(STANDALONE_TLS_PORT, "standalone-tls-port", NULL, "0",                                       \
      CONFIG_MUTABLE | CONFIG_EXCLUSIVE | CONFIG_DATA_ONLY, NULL, CONFIG_INTEGER_OF(0, 65535))     \
    X(STANDALONE_ANNOUNCE_PORT, "standalone-announce-port", NULL, "0",                             \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))                              \
    X(PORT_MODE, "port-mode", NULL, "cluster", CONFIG_MUTABLE, NULL, CONFIG_CHOICE_OF(port_mode))  \
    X(STANDALONE_PIPELINE_ORDER, "standalone-pipeline-order", NULL, "connection",                  \
      CONFIG_MUTABLE, NULL, CONFIG_CHOICE_OF(pipeline_order))                                      \
    X(STANDALONE_SPLIT, "standalone-split", NULL, "no", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)       \
    X(CLUSTER_PRECHECK, "cluster-precheck", NULL, "no", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)       \
    X(CLUSTER_PRECHECK_ENFORCE, "cluster-precheck-enforce", NULL, "yes", CONFIG_RESTRICTS,         \
      "a second shard is always refused while it would break clients", CONFIG_YES_NO)              \
    SETTING(STANDALONE_STRICT_SCRIPTS, NULL, "yes", CONFIG_MUTABLE | CONFIG_RESTRICTS,             \
      CONFIG_CHOICE_OF(strictness), .note = "scripts always follow the rules for several shards")  \
    /* Sentinel */                                                                                 \
    X(SENTINEL_PORT, "sentinel-port", NULL, "0",                                                   \
      CONFIG_EXCLUSIVE, NULL, CONFIG_INTEGER_OF(0, 65535))                                         \
    X(SENTINEL_TLS_PORT, "sentinel-tls-port", NULL, "0",                                           \
      CONFIG_EXCLUSIVE, NULL, CONFIG_INTEGER_OF(0, 65535))                                         \
    X(SENTINEL_MASTER_NAME, "sentinel-master-name", NULL, "mymaster",                              \
      CONFIG_BEFORE_JOIN, NULL, CONFIG_LIST_OF(master_names))                                      \
    X(SENTINEL_REQUIREPASS, "sentinel-requirepass", NULL, "",                                      \
      CONFIG_MUTABLE | CONFIG_SECRET | CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                  \
    X(SENTINEL_REQUIREPASS_FILE, "sentinel-requirepass-file", NULL, "",                            \
      CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                                                   \
    X(SENTINEL_ANNOUNCE_PORT, "sentinel-announce-port", NULL, "0",                                 \
      CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_INTEGER_OF(0, 65535))                              \
    /* TLS */                                                                                      \
    X(TLS_PORT, "tls-port", NULL, "0",                                                             \
      CONFIG_MUTABLE | CONFIG_MACHINE | CONFIG_EXCLUSIVE | CONFIG_LINKS, NULL,                     \
      CONFIG_INTEGER_OF(0, 65535))                                                                 \
    X(TLS_CLUSTER, "tls-cluster", NULL, "auto",                                                    \
      CONFIG_MUTABLE | CONFIG_LINKS | CONFIG_BEFORE_JOIN, NULL, CONFIG_CHOICE_OF(tls_links))       \
    X(TLS_REPLICATION, "tls-replication", NULL, "no",                                              \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_YES_NO)                                    \
    X(TLS_CERT_FILE, "tls-cert-file", NULL, "",                                                    \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_KEY_FILE, "tls-key-file", NULL, "",                                                      \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_KEY_FILE_PASS, "tls-key-file-pass", NULL, "",                                            \
      CONFIG_MUTABLE | CONFIG_SECRET | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)       \
    X(TLS_CLIENT_CERT_FILE, "tls-client-cert-file", NULL, "",                                      \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_CLIENT_KEY_FILE, "tls-client-key-file", NULL, "",                                        \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_CLIENT_KEY_FILE_PASS, "tls-client-key-file-pass", NULL, "",                              \
      CONFIG_MUTABLE | CONFIG_SECRET | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)       \
    X(TLS_DH_PARAMS_FILE, "tls-dh-params-file", NULL, "",                                          \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE, NULL, CONFIG_ANY_TEXT)                    \
    X(TLS_CA_CERT_FILE, "tls-ca-cert-file", NULL, "",                                              \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_CA_CERT_DIR, "tls-ca-cert-dir", NULL, "",                                                \
      CONFIG_MUTABLE | CONFIG_CONTENTS | CONFIG_MACHINE | CONFIG_LINKS, NULL, CONFIG_ANY_TEXT)     \
    X(TLS_AUTH_CLIENTS_USER, "tls-auth-clients-user", NULL, "off",                                 \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_CHOICE_OF(certified_user))                 \
    X(TLS_AUTH_CLIENTS, "tls-auth-clients", NULL, "yes",                                           \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_CHOICE_OF(tls_clients))                    \
    X(TLS_PROTOCOLS, "tls-protocols", NULL, "",                                                    \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                                  \
    X(TLS_CIPHERS, "tls-ciphers", NULL, "",                                                        \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                                  \
    X(TLS_CIPHERSUITES, "tls-ciphersuites", NULL, "",                                              \
      CONFIG_MUTABLE | CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                                  \
    X(TLS_PREFER_SERVER_CIPHERS, "tls-prefer-server-ciphers", NULL, "no",                          \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(TLS_SESSION_CACHING, "tls-session-caching", NULL, "yes",                                     \
      CONFIG_MUTABLE, NULL, CONFIG_YES_NO)                                                         \
    X(TLS_SESSION_CACHE_SIZE, "tls-session-cache-size", NULL, "20480",                             \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    X(TLS_SESSION_CACHE_TIMEOUT, "tls-session-cache-timeout", NULL, "300",                         \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, INT32_MAX))                                       \
    CONFIG_NEWER_ROWS(X, SETTING)                                                                  \
    /* Hamok's own */                                                                              \
    X(CLUSTER, "cluster", NULL, "", CONFIG_MUTABLE | CONFIG_OWN, NULL, CONFIG_LIST_OF(cluster))    \
    X(JOIN, "join", NULL, "", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)                                   \
    X(ANNOUNCE, "announce", NULL, "", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)                           \
    X(ANNOUNCE_AS_MASTER, "announce-as-master", NULL, "no", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)   \
    X(RAFT_SECRET, "raft-secret", NULL, "",                                                        \
      CONFIG_MUTABLE | CONFIG_SECRET | CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)                  \
    X(RAFT_SECRET_FILE, "raft-secret-file", NULL, "", CONFIG_BEFORE_JOIN, NULL, CONFIG_ANY_TEXT)   \
    SETTING(RAFT_HEARTBEAT_INTERVAL, NULL, "50", CONFIG_MUTABLE, CONFIG_AS_INTEGER)                \
    SETTING(RAFT_ELECTION_TIMEOUT, NULL, "400", CONFIG_MUTABLE, CONFIG_AS_INTEGER)                 \
    X(RAFT_ROLE, "raft-role", NULL, "data", CONFIG_OWN, NULL, CONFIG_CHOICE_OF(role))              \
    X(RAFT_PRIORITY, "raft-priority", NULL, "1",                                                   \
      CONFIG_MUTABLE | CONFIG_UNIQUE, NULL, CONFIG_INTEGER_OF(0, 1))                               \
    X(RAFT_REPLACE_LOST, "raft-replace-lost", NULL, "no", CONFIG_MUTABLE, NULL, CONFIG_YES_NO)     \
    X(RAFT_PEER_PROTOCOL, "raft-peer-protocol", NULL, "25",                                        \
      CONFIG_OWN, NULL, CONFIG_INTEGER_OF(24, 25))                                                 \
    X(LUA_ACCEPT_PROBE, "lua-accept-probe", NULL, "", CONFIG_OWN, NULL, CONFIG_ANY_TEXT)           \
    X(RAFT_READ_MODE, "raft-read-mode", NULL, "index", 0, NULL, CONFIG_CHOICE_OF(read_mode))       \
    X(RAFT_LOG, "raft-log", NULL, "yes", CONFIG_OWN, NULL, CONFIG_YES_NO)                          \
    X(RAFT_FSYNC, "raft-fsync", NULL, "yes", 0, NULL, CONFIG_YES_NO)                               \
    X(RAFT_INFLIGHT_BATCHES, "raft-inflight-batches", NULL, "1024",                                \
      0, NULL, CONFIG_INTEGER_OF(1, 1000000))                                                      \
    X(RAFT_INFLIGHT_BYTES, "raft-inflight-bytes", NULL, "64mb",                                    \
      0, NULL, CONFIG_MEMORY_OF(1024 * 1024, INT64_MAX))                                           \
    X(RAFT_DISK_TIMEOUT, "raft-disk-timeout", NULL, "0", 0, NULL, CONFIG_INTEGER_OF(0, 3600000))   \
    X(RAFT_UNSEALED_TIMEOUT, "raft-unsealed-timeout", NULL, "5000",                                \
      0, NULL, CONFIG_INTEGER_OF(1, 3600000))                                                      \
    X(RAFT_GIVE_UP_TIMEOUT, "raft-give-up-timeout", NULL, "30000",                                 \
      0, NULL, CONFIG_INTEGER_OF(1, 3600000))                                                      \
    X(RAFT_SEALED_TIMEOUT, "raft-sealed-timeout", NULL, "60000",                                   \
      0, NULL, CONFIG_INTEGER_OF(1, 3600000))                                                      \
    X(RAFT_OUTPUT_PAUSE, "raft-output-pause", NULL, "1mb",                                         \
      0, NULL, CONFIG_MEMORY_OF(1024, INT64_MAX))                                                  \
    X(MEMORY_LIMIT, "memory-limit", NULL, "0",                                                     \
      CONFIG_MUTABLE | CONFIG_OWN | CONFIG_DATA_ONLY, NULL, CONFIG_MEMORY_OF(0, INT64_C(1) << 50)) \
    X(RAFT_LOG_MEMORY, "raft-log-memory", NULL, "64mb",                                            \
      CONFIG_DATA_ONLY, NULL, CONFIG_MEMORY_OF(1024 * 1024, INT64_MAX))                            \
    X(RAFT_SNAPSHOT_LOG_MIN, "raft-snapshot-log-min", NULL, "48mb",                                \
      CONFIG_MUTABLE, NULL, CONFIG_MEMORY_OF(1024, INT64_MAX))                                     \
    X(RAFT_SNAPSHOT_LOG_RATIO, "raft-snapshot-log-ratio", NULL, "100",                             \
      CONFIG_MUTABLE | CONFIG_DATA_ONLY, NULL, CONFIG_INTEGER_OF(0, 1000000))                      \
    X(RAFT_SNAPSHOT_REPLAY_TIME, "raft-snapshot-replay-time", NULL, "2000",                        \
      CONFIG_MUTABLE, NULL, CONFIG_INTEGER_OF(0, 86400000))                                        \
    X(RAFT_SNAPSHOT_MEMORY, "raft-snapshot-memory", NULL, "32mb",                                  \
      CONFIG_MUTABLE, NULL, CONFIG_MEMORY_OF(64 * 1024, INT64_MAX))                                \
    X(RAFT_HISTORY, "raft-history", NULL, "0",                                                     \
      CONFIG_MUTABLE | CONFIG_DATA_ONLY, NULL, CONFIG_TEXT_OF(duration))                           \
    X(RAFT_HISTORY_MAX_SIZE, "raft-history-max-size", NULL, "10gb",                                \
      CONFIG_MUTABLE | CONFIG_DATA_ONLY, NULL, CONFIG_MEMORY_OF(0, INT64_MAX))                     \
    X(RAFT_LOG_RETAIN, "raft-log-retain", NULL, "24mb",                                            \
      CONFIG_MUTABLE, NULL, CONFIG_MEMORY_OF(0, INT64_MAX))
/* clang-format on */
