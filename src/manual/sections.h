/* sections.h: what each directive that works is for, in the order of the manual page hamok.conf(5):
 * SECTION(title) and DIRECTIVE(symbol, summary). Included by write_manual.c only.
 *
 * Bounds, defaults and choices, and what has no effect or is refused, come from config_rows.h
 * and setting_rows.h. Texts are plain ASCII. */
#pragma once

/* In place of a summary: only tests need the directive, so no page lists it. */
#define FOR_TESTS NULL
/* Before a summary: the list in docs/reference gives only the name and the default. */
#define AS_IN_REDIS "As in Redis or Valkey. "

/* clang-format off */
#define MANUAL_SECTIONS(SECTION, DIRECTIVE)                                                        \
    SECTION("Cluster")                                                                             \
    DIRECTIVE(CLUSTER,                                                                             \
        "The nodes of a new cluster, as a comma-separated list of host:port that is the same on "  \
        "every node. An empty node bootstraps or joins through it. CONFIG SET changes no "         \
        "membership, and takes only a list that has all voters.")                                  \
    DIRECTIVE(JOIN,                                                                                \
        "The host:port of any member of a running cluster, which this node joins if its data "     \
        "directory is empty.")                                                                     \
    DIRECTIVE(ANNOUNCE,                                                                            \
        "The host:port at which other nodes reach this node. Set it if the node cannot identify "  \
        "its own entry in the cluster list by its local addresses.")                               \
    DIRECTIVE(ANNOUNCE_AS_MASTER,                                                                  \
        "Report the role master even on a follower, for clients that refuse to write to a "        \
        "replica.")                                                                                \
    DIRECTIVE(RAFT_SECRET,                                                                         \
        "The shared secret with which nodes authenticate each other. Use the same long, random "   \
        "string on every node, in all shards. A cluster with any non-loopback address requires "   \
        "it or tls-cluster yes.")                                                                  \
    DIRECTIVE(RAFT_SECRET_FILE,                                                                    \
        "A file that contains raft-secret. It is read at start-up and whenever it changes.")       \
    DIRECTIVE(RAFT_ROLE,                                                                           \
        "data: the node holds all keys in memory and serves clients. witness: it votes and "       \
        "stores the Raft log and a snapshot on disk, but loads no data and serves no data "        \
        "commands.")                                                                               \
    DIRECTIVE(RAFT_PRIORITY,                                                                       \
        "If 0, the node votes and serves clients, but leads only if it is the only voter, or "     \
        "until it has replicated entries that no other candidate has. With witnesses, it also "    \
        "takes over from a leader that cannot serve.")                                             \
    DIRECTIVE(RAFT_REPLACE_LOST,                                                                   \
        "If yes, a node that starts with an empty data directory at a member's address replaces "  \
        "that member without a command. The node and a member that it asks must both have it.")    \
    DIRECTIVE(RAFT_READ_MODE,                                                                      \
        "How reads are kept linearizable. index: a majority confirms the leader. lease: the "      \
        "leader answers immediately, which requires clocks that never stop or drift apart. "       \
        "local: there is no check, and reads may be stale.")                                       \
    DIRECTIVE(REPLICA_SERVE_STALE_DATA,                                                            \
        "If no, PING returns -MASTERDOWN while the node is not ready, which makes it a readiness " \
        "probe. So do reads while the link to a followed Redis is down. For other reads, see "     \
        "raft-read-mode.")                                                                         \
    DIRECTIVE(RAFT_HEARTBEAT_INTERVAL,                                                             \
        "The interval between the leader's heartbeats, in milliseconds.")                          \
    DIRECTIVE(RAFT_ELECTION_TIMEOUT,                                                               \
        "The time without a heartbeat after which a new leader is elected, in milliseconds. It "   \
        "must be at least twice the heartbeat interval, and should be at least ten network round " \
        "trips.")                                                                                  \
    DIRECTIVE(RAFT_PEER_PROTOCOL,                                                                  \
        "The highest peer protocol version that this node supports. Holding it at the previous "   \
        "version keeps a downgrade possible.")                                                     \
    SECTION("Network")                                                                             \
    DIRECTIVE(BIND,                                                                                \
        "The addresses to listen on, separated by spaces. An address prefixed with a minus sign "  \
        "is skipped if it is unavailable. It also applies to the peer port.")                      \
    DIRECTIVE(BIND_SOURCE_ADDR,                                                                    \
        "The local address for outgoing connections to other nodes. If empty, the operating "      \
        "system chooses.")                                                                         \
    DIRECTIVE(PORT,                                                                                \
        "The TCP port for clients, or 0 for none. The peer port of a cluster is this port + "      \
        "10000.")                                                                                  \
    DIRECTIVE(UNIXSOCKET, AS_IN_REDIS "The path of a Unix socket for clients.")                    \
    DIRECTIVE(UNIXSOCKETPERM, AS_IN_REDIS                                                          \
        "The permissions of the Unix socket. If 0, the umask determines them.")                    \
    DIRECTIVE(UNIXSOCKETGROUP, AS_IN_REDIS                                                         \
        "The group that owns the Unix socket. If empty, it is the group of the process.")          \
    DIRECTIVE(HTTP_PORT,                                                                           \
        "The TCP port for health probes, Prometheus metrics and the status page, or 0 for none. "  \
        "It is read-only, and has neither authentication nor TLS.")                                \
    DIRECTIVE(HTTP_BIND,                                                                           \
        "The addresses on which http-port listens, in the form of bind. If empty, those that "     \
        "bind has at start-up.")                                                                   \
    DIRECTIVE(TCP_BACKLOG, AS_IN_REDIS                                                             \
        "The maximum number of connections waiting to be accepted.")                               \
    DIRECTIVE(TCP_KEEPALIVE, AS_IN_REDIS                                                           \
        "The TCP keepalive interval in seconds. 0 disables keepalive.")                            \
    DIRECTIVE(TIMEOUT, AS_IN_REDIS                                                                 \
        "Disconnect a client after it has been idle for this many seconds. 0 disables the "        \
        "timeout.")                                                                                \
    SECTION("Sentinel")                                                                            \
    DIRECTIVE(SENTINEL_PORT,                                                                       \
        "The TCP port on which this node answers Sentinel clients with the address of the "        \
        "leader, or 0 for none. Redis Sentinel uses 26379.")                                       \
    DIRECTIVE(SENTINEL_TLS_PORT,                                                                   \
        "The same with the TLS settings of tls-port. It reports the nodes' TLS ports.")            \
    DIRECTIVE(SENTINEL_MASTER_NAME,                                                                \
        "The master name that Sentinel clients ask for. Up to 16 names may be given, separated "   \
        "by spaces. Use the same names on every node.")                                            \
    DIRECTIVE(SENTINEL_REQUIREPASS,                                                                \
        "The password of the Sentinel ports. If empty, clients can look up addresses without "     \
        "authentication.")                                                                         \
    DIRECTIVE(SENTINEL_REQUIREPASS_FILE,                                                           \
        "A file that contains sentinel-requirepass. It is read at start-up.")                      \
    DIRECTIVE(SENTINEL_ANNOUNCE_PORT,                                                              \
        "The port that is reported in place of sentinel-port, or of sentinel-tls-port if that is " \
        "the only one.")                                                                           \
    DIRECTIVE(REPLICA_ANNOUNCE_IP,                                                                 \
        "The IP address or host name at which clients reach this node, as reported by the "        \
        "Sentinel ports. If it is empty or not a valid host, the node's address in the cluster "   \
        "is reported. A Redis that the cluster follows lists the leader under this address.")      \
    DIRECTIVE(REPLICA_ANNOUNCE_PORT,                                                               \
        "The port that is reported to Sentinel clients in place of port, or of tls-port if that "  \
        "is the only one.")                                                                        \
    SECTION("Cluster mode")                                                                        \
    DIRECTIVE(CLUSTER_ENABLED,                                                                     \
        "Serve the protocol of Redis Cluster. The Raft group is one shard, which owns all hash "   \
        "slots until it meets others.")                                                            \
    DIRECTIVE(CLUSTER_SLOTS,                                                                       \
        "The slots that a new group serves or claims, such as 0-5460 7000. It applies only at "    \
        "bootstrap.")                                                                              \
    DIRECTIVE(CLUSTER_MEET,                                                                        \
        "Addresses (host:port) of data nodes of other groups, which are tried in turn. A group "   \
        "that is bootstrapped with it serves no slot until it has joined their cluster. If all "   \
        "of them are waiting too, the group that claims slot 0 forms the cluster.")                \
    DIRECTIVE(CLUSTER_MIGRATION_MAX_SLOT_SIZE,                                                     \
        "The largest slot that CLUSTER MIGRATESLOTS moves from this shard. A larger one fails "    \
        "the migration, because writes to a slot wait while it is copied.")                        \
    DIRECTIVE(CLUSTER_MIGRATION_PACE,                                                              \
        "The percentage of time that a migration from this shard spends moving slots. A higher "   \
        "value is faster, and raises the latency of all clients.")                                 \
    DIRECTIVE(CLUSTER_REBALANCE,                                                                   \
        "With `on-join`, a shard that joins the cluster gets its share of the data without a "     \
        "command.")                                                                                \
    DIRECTIVE(CLUSTER_SHARD_WIDE_NUMSUB,                                                           \
        "Whether PUBSUB NUMSUB and SHARDNUMSUB count the subscribers of the whole shard in "       \
        "cluster mode, instead of only the node's own. It is yes in a cluster that was "           \
        "upgraded from a release without it.")                                                     \
    DIRECTIVE(CLUSTER_REQUIRE_FULL_COVERAGE,                                                       \
        "Whether CLUSTER INFO reports cluster_state:fail while another shard's slots are "         \
        "unavailable. A shard serves its own slots in either case.")                               \
    DIRECTIVE(CLUSTER_ANNOUNCE_IP,                                                                 \
        "The IP address or host name that CLUSTER reports for this node.")                         \
    DIRECTIVE(CLUSTER_ANNOUNCE_PORT,                                                               \
        "The port that CLUSTER reports in place of port, or of tls-port if that is the only one.") \
    DIRECTIVE(CLUSTER_ANNOUNCE_TLS_PORT, AS_IN_REDIS                                               \
        "The port that CLUSTER reports in place of tls-port.")                                     \
    DIRECTIVE(CLUSTER_ANNOUNCE_HOSTNAME, AS_IN_REDIS                                               \
        "A host name that CLUSTER reports in addition to the address.")                            \
    DIRECTIVE(CLUSTER_PREFERRED_ENDPOINT_TYPE, AS_IN_REDIS                                         \
        "The kind of endpoint that CLUSTER SLOTS and CLUSTER SHARDS report.")                      \
    DIRECTIVE(CLUSTER_ANNOUNCE_CLIENT_IPV4, AS_IN_REDIS                                            \
        "Takes precedence over cluster-announce-ip.")                                              \
    DIRECTIVE(CLUSTER_ANNOUNCE_CLIENT_PORT, AS_IN_REDIS                                            \
        "Takes precedence over cluster-announce-port.")                                            \
    DIRECTIVE(CLUSTER_ANNOUNCE_CLIENT_TLS_PORT, AS_IN_REDIS                                        \
        "Takes precedence over cluster-announce-tls-port.")                                        \
    DIRECTIVE(CLUSTER_CLIENT_PORT,                                                                 \
        "A TCP port for cluster clients, or 0 for none. CLUSTER and MOVED report it in place of "  \
        "port. Use it with `port-mode standalone`.")                                               \
    DIRECTIVE(CLUSTER_CLIENT_TLS_PORT, "The same for TLS clients, in place of tls-port.")          \
    SECTION("Standalone clients in cluster mode")                                                  \
    DIRECTIVE(STANDALONE_PORT,                                                                     \
        "A TCP port on which this node looks like a single Redis and serves the keys of all "      \
        "shards, or 0 for none. The Sentinel ports report it in place of port.")                   \
    DIRECTIVE(STANDALONE_TLS_PORT, "The same for TLS clients.")                                    \
    DIRECTIVE(STANDALONE_ANNOUNCE_PORT,                                                            \
        "The port that is reported in place of standalone-port, or of standalone-tls-port if "     \
        "that is the only one.")                                                                   \
    DIRECTIVE(PORT_MODE,                                                                           \
        "Which clients port, tls-port and unixsocket serve in cluster mode. With `standalone`, "   \
        "they behave like standalone-port, and cluster clients need cluster-client-port.")         \
    DIRECTIVE(STANDALONE_PIPELINE_ORDER,                                                           \
        "The order that a standalone client's pipeline keeps across shards. With `connection`, "   \
        "all commands take effect in order. With `slot`, only those of one slot do, and the "      \
        "shards work in parallel.")                                                                \
    DIRECTIVE(STANDALONE_SPLIT,                                                                    \
        "Whether a standalone client's MGET, MSET, DEL, UNLINK, EXISTS and TOUCH may have keys "   \
        "in several slots if there are several shards. Such a command is atomic in each shard, "   \
        "but not as a whole.")                                                                     \
    DIRECTIVE(CLUSTER_PRECHECK,                                                                    \
        "Whether this node counts the commands that a standalone port would refuse or split in "   \
        "a cluster of several shards. RAFT PRECHECK shows them.")                                  \
    SECTION("Following a Redis")                                                                   \
    DIRECTIVE(REPLICAOF,                                                                           \
        "The host and port of a Redis that the cluster follows. It applies at bootstrap, and "     \
        "once after each edit. An unchanged line does not undo the command REPLICAOF.")            \
    DIRECTIVE(MASTERUSER, AS_IN_REDIS "The ACL user with which this node logs in to the source.")  \
    DIRECTIVE(MASTERAUTH,                                                                          \
        "The password with which this node logs in to the source. Set it on every node, because "  \
        "the leader connects.")                                                                    \
    DIRECTIVE(MASTERAUTH_FILE,                                                                     \
        "A file that contains masterauth. It is read at start-up.")                                \
    DIRECTIVE(REPLICA_PRIORITY,                                                                    \
        "With 0, this node leads only while no other can. Other values are only shown, in INFO "   \
        "and on the Sentinel ports. A Redis Sentinel reads it while the cluster has a complete "   \
        "copy of its source, and never promotes a node with 0.")                                   \
    DIRECTIVE(REPLICA_ANNOUNCED,                                                                   \
        "With no, the Redis Sentinels of the source neither promote this node nor name it to "     \
        "their clients. It has no effect on elections or on Hamok's Sentinel ports.")              \
    SECTION("TLS")                                                                                 \
    DIRECTIVE(TLS_PORT,                                                                            \
        "The TCP port for TLS clients, or 0 for none. If port is 0, the peer port is this port + " \
        "10000.")                                                                                  \
    DIRECTIVE(TLS_CERT_FILE,                                                                       \
        "The server certificate and any intermediate certificates, in PEM format. The file is "    \
        "reloaded when it changes, on SIGHUP and on CONFIG SET. Only CONFIG SET replaces a valid " \
        "certificate with one that has expired or is not yet valid.")                              \
    DIRECTIVE(TLS_KEY_FILE, AS_IN_REDIS "The private key for tls-cert-file, in PEM format.")       \
    DIRECTIVE(TLS_KEY_FILE_PASS, AS_IN_REDIS "The passphrase of tls-key-file.")                    \
    DIRECTIVE(TLS_CA_CERT_FILE, AS_IN_REDIS                                                        \
        "The certificate authorities (CAs) that verify clients and peers, in PEM format.")         \
    DIRECTIVE(TLS_CA_CERT_DIR, AS_IN_REDIS                                                         \
        "A directory of CA certificates, named by their hashes as by openssl rehash.")             \
    DIRECTIVE(TLS_AUTH_CLIENTS, AS_IN_REDIS "Whether clients must present a certificate.")         \
    DIRECTIVE(TLS_AUTH_CLIENTS_USER, AS_IN_REDIS                                                   \
        "With CN, a client is authenticated without a password as the user named by its "          \
        "certificate's common name, if that user exists.")                                         \
    DIRECTIVE(TLS_CLUSTER,                                                                         \
        "Whether this node uses TLS for its outgoing connections to other nodes. With auto, it "   \
        "does if it has port 0 and a tls-port. Only with yes do certificates replace "             \
        "raft-secret.")                                                                            \
    DIRECTIVE(TLS_REPLICATION,                                                                     \
        "Whether this node uses TLS to connect to the source that REPLICAOF names. It also has "   \
        "the effect of tls-cluster.")                                                              \
    DIRECTIVE(TLS_CLIENT_CERT_FILE, AS_IN_REDIS                                                    \
        "The certificate that this node presents on outgoing connections. If empty, it uses "      \
        "tls-cert-file.")                                                                          \
    DIRECTIVE(TLS_CLIENT_KEY_FILE, AS_IN_REDIS "The private key for tls-client-cert-file.")        \
    DIRECTIVE(TLS_CLIENT_KEY_FILE_PASS, AS_IN_REDIS "The passphrase of tls-client-key-file.")      \
    DIRECTIVE(TLS_PROTOCOLS, AS_IN_REDIS                                                           \
        "The enabled protocol versions, separated by spaces: TLSv1, TLSv1.1, TLSv1.2 and "         \
        "TLSv1.3. If empty, TLSv1.2 and TLSv1.3 are enabled.")                                     \
    DIRECTIVE(TLS_CIPHERS, AS_IN_REDIS                                                             \
        "The ciphers for TLS 1.2 and earlier, in the syntax of ciphers(1).")                       \
    DIRECTIVE(TLS_CIPHERSUITES, AS_IN_REDIS "The cipher suites for TLS 1.3.")                      \
    DIRECTIVE(TLS_PREFER_SERVER_CIPHERS, AS_IN_REDIS                                               \
        "Use the server's cipher order instead of the client's.")                                  \
    DIRECTIVE(TLS_DH_PARAMS_FILE, AS_IN_REDIS                                                      \
        "A file with Diffie-Hellman parameters. If empty, OpenSSL chooses them.")                  \
    DIRECTIVE(TLS_SESSION_CACHING, AS_IN_REDIS                                                     \
        "Allow clients to resume TLS sessions when they reconnect.")                               \
    DIRECTIVE(TLS_SESSION_CACHE_SIZE, AS_IN_REDIS                                                  \
        "The maximum number of cached TLS sessions. 0 means no limit.")                            \
    DIRECTIVE(TLS_SESSION_CACHE_TIMEOUT, AS_IN_REDIS                                               \
        "The lifetime of a cached TLS session, in seconds.")                                       \
    SECTION("Authentication and access control")                                                   \
    DIRECTIVE(REQUIREPASS, "The password of the default user, which clients send with AUTH.")      \
    DIRECTIVE(REQUIREPASS_FILE,                                                                    \
        "A file that contains requirepass. It is read at start-up.")                               \
    DIRECTIVE(USER,                                                                                \
        "Defines a user, with the syntax of ACL SETUSER. An added, changed or removed line "       \
        "applies to the whole cluster when the node restarts.")                                    \
    DIRECTIVE(ACLFILE,                                                                             \
        "A file of user lines. ACL LOAD replaces the cluster's users with those in the file.")     \
    DIRECTIVE(PROTECTED_MODE, AS_IN_REDIS                                                          \
        "Accept only local clients while the default user has no password.")                       \
    DIRECTIVE(ADMIN_SOCKET,                                                                        \
        "Create the Unix socket admin.sock in the data directory, accessible only to the account " \
        "that runs the server. Its clients need no password and have all permissions.")            \
    DIRECTIVE(MAXCLIENTS, AS_IN_REDIS "The maximum number of connected clients.")                  \
    DIRECTIVE(UNAUTHENTICATED_TIMEOUT,                                                             \
        "Disconnect a client that has not authenticated within this many seconds. 0 disables the " \
        "timeout.")                                                                                \
    DIRECTIVE(UNAUTHENTICATED_MAXCLIENTS,                                                          \
        "The maximum number of connected clients that have not authenticated. The health checks "  \
        "of agents count only beyond half of maxclients.")                                         \
    DIRECTIVE(ENABLE_PROTECTED_CONFIGS, AS_IN_REDIS                                                \
        "Whether CONFIG SET may change protected directives.")                                     \
    DIRECTIVE(ENABLE_DEBUG_COMMAND, AS_IN_REDIS "Whether the DEBUG command is enabled.")           \
    DIRECTIVE(ACLLOG_MAX_LEN, AS_IN_REDIS "The maximum number of entries in ACL LOG.")             \
    DIRECTIVE(ACL_PUBSUB_DEFAULT, AS_IN_REDIS                                                      \
        "Whether a new user may access all pub/sub channels or none.")                             \
    SECTION("Process and server log")                                                              \
    DIRECTIVE(DIR,                                                                                 \
        "The data directory, which must exist. Relative paths in other directives are resolved "   \
        "against it. Only one process can use it at a time.")                                                     \
    DIRECTIVE(DAEMONIZE,                                                                           \
        "Run in the background. It waits up to 10 seconds for a single node to load, and has no "  \
        "effect in process 1.")                                                                    \
    DIRECTIVE(EXIT_WITH_STDIN,                                                                     \
        "Shut down when standard input ends, so that the node ends with the application that "     \
        "started it. The input must be a pipe or a socket. The shutdown is that of SIGTERM, but "  \
        "is never refused. A node that is stuck for 30 seconds exits with status 1. SIGTERM and "  \
        "SIGINT count only if the parent process sends them.")                                     \
    DIRECTIVE(SUPERVISED, AS_IN_REDIS "The service manager to notify when the server is ready.")   \
    DIRECTIVE(PIDFILE, AS_IN_REDIS "The file to which the process ID is written.")                 \
    DIRECTIVE(LOGLEVEL, AS_IN_REDIS "The verbosity of the server log.")                            \
    DIRECTIVE(LOGFILE, AS_IN_REDIS                                                                 \
        "The file for the server log. If empty, the server logs to standard output.")              \
    DIRECTIVE(SYSLOG_ENABLED, AS_IN_REDIS "Also log to syslog.")                                   \
    DIRECTIVE(SYSLOG_IDENT, AS_IN_REDIS "The program name in syslog messages.")                    \
    DIRECTIVE(SYSLOG_FACILITY, AS_IN_REDIS "The syslog facility.")                                 \
    DIRECTIVE(CRASH_LOG_ENABLED, "Log a crash report with a stack trace, but not to syslog.")      \
    DIRECTIVE(SHUTDOWN_TIMEOUT,                                                                    \
        "The maximum time, in seconds, that a shutdown waits to transfer leadership and to reply " \
        "to pending commands. A dump, or a single node's verification of its files, can take longer.")                                                                    \
    DIRECTIVE(SHUTDOWN_ON_SIGTERM,                                                                 \
        "The options of SHUTDOWN that SIGTERM applies: now, save, nosave, safe or failover. The "  \
        "node stops even after a failed save.")                                                    \
    DIRECTIVE(SHUTDOWN_ON_SIGINT, "The same for SIGINT.")                                          \
    DIRECTIVE(IO_THREADS,                                                                          \
        "The number of threads that serve the sockets of clients, including the main thread, "     \
        "which executes the commands.")                                                            \
    DIRECTIVE(HZ, AS_IN_REDIS "How many times per second periodic tasks run.")                     \
    DIRECTIVE(DISABLE_THP, AS_IN_REDIS "Disable transparent huge pages for the process.")          \
    DIRECTIVE(JEMALLOC_BG_THREAD, AS_IN_REDIS                                                      \
        "Return unused memory to the operating system in a background thread.")                    \
    SECTION("Data, eviction and scripts")                                                          \
    DIRECTIVE(DATABASES,                                                                           \
        "The number of databases. A value above 16 also raises that of an existing cluster.")      \
    DIRECTIVE(REDIS_COMPATIBILITY,                                                                 \
        "The Redis whose replies and version number are used: 7.0 or 8. Without it, the data of "  \
        "a Redis up to 7.0 selects 7.0.")                                                          \
    DIRECTIVE(MAXMEMORY,                                                                           \
        "The memory limit for the data, or 0 for none. A percentage, such as 70%, refers to the "  \
        "least of the machine's memory, the limit of the control group (container) and "           \
        "RLIMIT_DATA. CONFIG SET changes it on all data nodes of the Raft group, and survives "    \
        "restarts.")                                                                               \
    DIRECTIVE(MEMORY_LIMIT,                                                                        \
        "The memory that this process may use. Near it, the cluster refuses writes. It replaces "  \
        "the machine's memory and the limit of the control group, also for a percentage in "       \
        "maxmemory. 0 means those limits.")                                                        \
    DIRECTIVE(MAXMEMORY_POLICY, "Which keys are evicted above maxmemory.")                         \
    DIRECTIVE(MAXMEMORY_SAMPLES, AS_IN_REDIS                                                       \
        "The number of keys that are sampled to choose each key to evict.")                        \
    DIRECTIVE(LFU_LOG_FACTOR, AS_IN_REDIS "The logarithmic factor of the LFU access counter.")     \
    DIRECTIVE(LFU_DECAY_TIME, AS_IN_REDIS                                                          \
        "The number of minutes without access after which a key's LFU counter is decremented.")    \
    DIRECTIVE(PROTO_MAX_BULK_LEN, AS_IN_REDIS                                                      \
        "The maximum size of a command argument and of a string value.")                           \
    DIRECTIVE(STREAM_NODE_MAX_BYTES,                                                               \
        "The maximum size of a stream node, in bytes. XTRIM ~ removes only whole nodes. 0 means "  \
        "1 MiB, as do larger values.")                                                             \
    DIRECTIVE(STREAM_NODE_MAX_ENTRIES, AS_IN_REDIS                                                 \
        "The maximum number of entries in a stream node, including deleted ones. 0 means no "      \
        "limit.")                                                                                  \
    DIRECTIVE(STREAM_IDMP_DURATION, AS_IN_REDIS                                                    \
        "How many seconds a new stream remembers an idempotent ID of XADD. See XCFGSET.")          \
    DIRECTIVE(STREAM_IDMP_MAXSIZE, AS_IN_REDIS                                                     \
        "How many idempotent IDs a new stream remembers for each producer.")                       \
    DIRECTIVE(ENABLED_MODULES,                                                                     \
        "The built-in modules whose commands exist: json, bloom, search, timeseries, vectorset, "  \
        "all or none. Without this directive, a new cluster without data starts with all. An "     \
        "upgrade adds none.")                                                                      \
    DIRECTIVE(SEARCH_DEFAULT_DIALECT, AS_IN_REDIS "The syntax of a query that has no DIALECT.")    \
    DIRECTIVE(SEARCH_TIMEOUT,                                                                      \
        "Milliseconds after which a query without TIMEOUT, or VSIM, fails. 0 means the maximum.")   \
    DIRECTIVE(SEARCH_MAX_SEARCH_RESULTS, AS_IN_REDIS                                               \
        "The most results that the LIMIT of FT.SEARCH may ask for.")                               \
    DIRECTIVE(SEARCH_MIN_PREFIX, AS_IN_REDIS "A shorter prefix in a query matches nothing.")       \
    DIRECTIVE(SEARCH_QUERY_MEMORY,                                                                 \
        "The temporary memory that one query may use. A query that needs more fails.")             \
    DIRECTIVE(SEARCH_VECTOR_GRAPHS,                                                                \
        "Whether this node builds the graphs of HNSW fields. Without them, its vector queries "    \
        "are exact, and slow for many vectors.")                                                   \
    DIRECTIVE(TS_RETENTION_POLICY, AS_IN_REDIS                                                     \
        "The RETENTION of a new time series. 0 keeps all samples.")                                \
    DIRECTIVE(TS_CHUNK_SIZE_BYTES, AS_IN_REDIS                                                     \
        "The CHUNK_SIZE of a new time series, rounded down to a multiple of 8.")                   \
    DIRECTIVE(TS_DUPLICATE_POLICY, AS_IN_REDIS "The DUPLICATE_POLICY of a new time series.")       \
    DIRECTIVE(TS_ENCODING, AS_IN_REDIS "The ENCODING of a new time series.")                       \
    DIRECTIVE(TS_IGNORE_MAX_TIME_DIFF, AS_IN_REDIS                                                 \
        "The first number of IGNORE for a new time series.")                                       \
    DIRECTIVE(TS_IGNORE_MAX_VAL_DIFF, AS_IN_REDIS                                                  \
        "The second number of IGNORE for a new time series.")                                      \
    DIRECTIVE(BF_ERROR_RATE, AS_IN_REDIS                                                           \
        "The false positive rate of a new Bloom filter, unless its command gives one. A rate "     \
        "above 0.25 is used as 0.25.")                                                             \
    DIRECTIVE(BF_INITIAL_SIZE, AS_IN_REDIS                                                         \
        "The capacity of a new Bloom filter, unless its command gives one.")                       \
    DIRECTIVE(BF_EXPANSION_FACTOR, AS_IN_REDIS                                                     \
        "How many times larger each further sub-filter of a new Bloom filter is. With 0, the "     \
        "filter does not grow.")                                                                   \
    DIRECTIVE(CF_BUCKET_SIZE, AS_IN_REDIS                                                          \
        "The number of items in each bucket of a new Cuckoo filter.")                              \
    DIRECTIVE(CF_INITIAL_SIZE, AS_IN_REDIS                                                         \
        "The capacity of a new Cuckoo filter, unless its command gives one. At least two buckets " \
        "are created.")                                                                            \
    DIRECTIVE(CF_MAX_ITERATIONS, AS_IN_REDIS                                                       \
        "How many items a new Cuckoo filter moves to make room before it counts as full.")         \
    DIRECTIVE(CF_EXPANSION_FACTOR, AS_IN_REDIS                                                     \
        "How many times larger each further sub-filter of a new Cuckoo filter is. With 0, the "    \
        "filter does not grow.")                                                                   \
    DIRECTIVE(CF_MAX_EXPANSIONS,                                                                   \
        "The number of sub-filters at which a Cuckoo filter takes no more items. Give Redis "      \
        "replicas at least the same value.")                                                       \
    DIRECTIVE(HLL_SPARSE_MAX_BYTES, AS_IN_REDIS                                                    \
        "The size above which a sparse HyperLogLog is converted to the dense encoding of 12 KiB.") \
    DIRECTIVE(BUSY_REPLY_THRESHOLD,                                                                \
        "After a script has run for so many milliseconds, the node answers PING with -BUSY, and "  \
        "accepts SCRIPT KILL and SHUTDOWN NOSAVE. Other commands wait. 0 means never.")            \
    DIRECTIVE(LUA_BUDGET,                                                                          \
        "How much work a script may do before its first write, in units of about 2.5 ns of CPU "   \
        "time. The default is about 5 seconds.")                                                   \
    DIRECTIVE(LUA_WRITE_BUDGET,                                                                    \
        "How much work a script may do after its first write. If it is stopped, its writes are "   \
        "rolled back. 0 means 12 times lua-budget, which is about 60 seconds by default.")         \
    DIRECTIVE(COMMAND_BUDGET,                                                                      \
        "How much work one command outside of scripts may do, in the units of lua-budget. A "      \
        "command that needs more fails and changes nothing. The default is about 60 seconds.")     \
    DIRECTIVE(LUA_MEMORY,                                                                          \
        "A script is stopped when its Lua values, or the arguments or the reply of one call, "     \
        "exceed this size, or when its messages and log lines exceed half of it.")                 \
    DIRECTIVE(LUA_DENY_FLUSHALL,                                                                   \
        "Scripts and functions cannot call FLUSHALL. A rename-command line for it implies yes.")   \
    DIRECTIVE(LUA_DENY_FLUSHDB, "The same for FLUSHDB.")                                           \
    DIRECTIVE(LUA_DENY_KEYS, "The same for KEYS.")                                                 \
    DIRECTIVE(RENAME_COMMAND,                                                                      \
        "Takes a command and its new name, and may be repeated. An empty name disables the "       \
        "command. Clients follow the lines of their node, and scripts those of all nodes.")        \
    DIRECTIVE(LUA_ACCEPT_PROBE,                                                                    \
        "Allows a build whose Lua computes differently to replay the scripts in the Raft log, "    \
        "which may change the data. The start-up error gives the value, which is valid only for "  \
        "that build.")                                                                             \
    DIRECTIVE(NOTIFY_KEYSPACE_EVENTS, AS_IN_REDIS                                                  \
        "The keyspace notifications to publish. Channels: K __keyspace@db__:key, E "               \
        "__keyevent@db__:event. Events: g generic, $ strings, l lists, s sets, h hashes, z "       \
        "sorted sets, t streams, x expired, e evicted, A all of these; n new keys, m key misses, " \
        "o overwritten, c type changed. S, T, I and V are the channels for changed hash fields.")  \
    DIRECTIVE(HASH_MAX_LISTPACK_ENTRIES, AS_IN_REDIS                                               \
        "The maximum number of fields of a hash in the compact encoding.")                         \
    DIRECTIVE(HASH_MAX_LISTPACK_VALUE, AS_IN_REDIS                                                 \
        "The maximum length of a field or value of a hash in the compact encoding.")               \
    DIRECTIVE(LIST_MAX_LISTPACK_SIZE, AS_IN_REDIS                                                  \
        "The size of a list's nodes: a number of elements, or -1 to -5 for 4, 8, 16, 32 or 64 "    \
        "KB.")                                                                                     \
    DIRECTIVE(SET_MAX_INTSET_ENTRIES, AS_IN_REDIS                                                  \
        "The maximum number of members of a set in the intset encoding.")                          \
    DIRECTIVE(SET_MAX_LISTPACK_ENTRIES,                                                            \
        "With redis-compatibility 8, OBJECT ENCODING reports sets up to this size as listpack.")   \
    DIRECTIVE(SET_MAX_LISTPACK_VALUE,                                                              \
        "The longest member of a set that OBJECT ENCODING reports as listpack, in bytes.")         \
    DIRECTIVE(ZSET_MAX_LISTPACK_ENTRIES, AS_IN_REDIS                                               \
        "The maximum number of members of a sorted set in the compact encoding.")                  \
    DIRECTIVE(ZSET_MAX_LISTPACK_VALUE, AS_IN_REDIS                                                 \
        "The maximum length of a member of a sorted set in the compact encoding.")                 \
    SECTION("Persistence and log compaction")                                                      \
    DIRECTIVE(APPENDONLY,                                                                          \
        "Chooses between an AOF and a dump for the import. An explicit no with an empty save "     \
        "makes raft-log no the default for a new single node.")                                    \
    DIRECTIVE(RAFT_LOG,                                                                            \
        "If no, a single node keeps its data only in memory. It writes no file unless it is "      \
        "asked to save, and loads the dump at start-up.")                                          \
    DIRECTIVE(RAFT_FSYNC,                                                                          \
        "If no, replies wait for no sync. In a power failure, a single node then loses about the " \
        "last second, and a member of a cluster must be replaced as if its disk were empty.") \
    DIRECTIVE(SAVE,                                                                                \
        "Pairs of seconds and numbers of changes that trigger a dump. With them, a single node "   \
        "also saves at shutdown. Durability does not depend on it. A node that has taken over a "  \
        "Redis directory with a dump uses the default of Redis.")                                  \
    DIRECTIVE(DBFILENAME,                                                                          \
        "The RDB file that a save writes, and that a new node imports at its first start.")        \
    DIRECTIVE(APPENDDIRNAME,                                                                       \
        "The directory of a Redis append-only file (AOF) that a new node imports at its first "    \
        "start.")                                                                                  \
    DIRECTIVE(APPENDFILENAME,                                                                      \
        "The base name of the AOF files to import, or the name of the single file of Redis "       \
        "before 7.0.")                                                                             \
    DIRECTIVE(AOF_LOAD_TRUNCATED, AS_IN_REDIS "Import an AOF even if its last file is truncated.") \
    DIRECTIVE(RDBCOMPRESSION, AS_IN_REDIS "Compress strings in snapshots.")                        \
    DIRECTIVE(RDB_VERSION_CHECK,                                                                   \
        "With relaxed, a full sync and a restore accept a newer RDB version than Hamok knows, "    \
        "provided that it knows every type and opcode in the data. An import at start-up does "    \
        "so unless strict is set explicitly.")                                                     \
    DIRECTIVE(RAFT_SNAPSHOT_LOG_MIN,                                                               \
        "The minimum growth of the Raft log that triggers a snapshot and log compaction. " \
        "The default rises to at most 512mb with the write rate. Any other value is fixed.") \
    DIRECTIVE(RAFT_SNAPSHOT_LOG_RATIO,                                                             \
        "The minimum growth of the Raft log that triggers a snapshot, as a percentage of the "     \
        "last snapshot's size. Both this and raft-snapshot-log-min must be exceeded. On a "        \
        "witness the default is 400.")                                                             \
    DIRECTIVE(RAFT_SNAPSHOT_REPLAY_TIME,                                                           \
        "Also take a snapshot when a restart would spend this many milliseconds replaying "        \
        "scripts and other expensive commands. 0 disables this trigger.")                          \
    DIRECTIVE(RAFT_SNAPSHOT_MEMORY, FOR_TESTS)                                                     \
    DIRECTIVE(RAFT_HISTORY,                                                                        \
        "For how long old snapshots and Raft log files are kept for a point-in-time restore, "     \
        "such as 30m, 24h or 7d. 0 disables the history. It shrinks when the disk runs short.")    \
    DIRECTIVE(RAFT_HISTORY_MAX_SIZE,                                                               \
        "The disk space that raft-history may use. The oldest part is deleted first.")             \
    DIRECTIVE(RAFT_LOG_RETAIN,                                                                     \
        "How much of the Raft log is kept on disk after compaction, for followers that lag "       \
        "behind. The default rises to at most 256mb with the write rate and the size of the " \
        "data. Any other value is fixed.") \
    SECTION("Redis replicas")                                                                      \
    DIRECTIVE(REPL_BACKLOG_SIZE,                                                                   \
        "How much of the replication stream this node keeps for partial syncs. It keeps at "       \
        "least 16 MB. The backlog does not count towards maxmemory.")                              \
    DIRECTIVE(REPL_BACKLOG_TTL,                                                                    \
        "How long the cluster continues the replication stream after the last Redis replica has "  \
        "left, in seconds. 0 means forever.")                                                      \
    DIRECTIVE(REPL_PING_REPLICA_PERIOD, AS_IN_REDIS                                                \
        "An idle replication stream gets a PING after this many seconds.")                         \
    DIRECTIVE(REPL_TIMEOUT, AS_IN_REDIS                                                            \
        "A replication connection is closed after this many seconds without progress.")            \
    DIRECTIVE(MIN_REPLICAS_TO_WRITE,                                                               \
        "Writes are refused while this exceeds the number of other members plus their Redis "      \
        "replicas. Witnesses count, and so do members that are down.")                             \
    DIRECTIVE(MIN_REPLICAS_MAX_LAG,                                                                \
        "A Redis replica counts for min-replicas-to-write for this many seconds after its last "   \
        "acknowledgement. 0 turns min-replicas-to-write off on this node.")                        \
    DIRECTIVE(REPLICA_MODULES,                                                                     \
        "The modules that all Redis replicas of this node have: json, bloom, search, timeseries, " \
        "vectorset or all. The node refuses a replica while the data needs a module that is not "  \
        "listed.")                                                                                 \
    DIRECTIVE(REPL_CHECK_FEATURES,                                                                 \
        "Whether to refuse a Redis replica that may be too old for the data, such as hash "        \
        "fields with an expiry. Set it to no for Redis 7.4, which cannot be told from 7.0.")       \
    SECTION("Limits and timeouts")                                                                 \
    DIRECTIVE(CLIENT_OUTPUT_BUFFER_LIMIT,                                                          \
        "A hard limit, a soft limit and a number of seconds for each client class (normal, "       \
        "replica, pubsub). A client is disconnected when its output buffer exceeds the hard "      \
        "limit, or exceeds the soft limit for that many seconds. A hard limit of 0 means a "       \
        "quarter of the process's memory. A soft limit of 0 means none.")                          \
    DIRECTIVE(MAXMEMORY_CLIENTS,                                                                   \
        "The memory that all clients together may use, in bytes or as a percentage of maxmemory. " \
        "Above it, the largest clients are disconnected. 0 means what the process can spare.")     \
    DIRECTIVE(CLIENT_QUERY_BUFFER_LIMIT, AS_IN_REDIS                                               \
        "A client is disconnected when its unprocessed requests exceed this size.")                \
    DIRECTIVE(TRACKING_TABLE_MAX_KEYS, AS_IN_REDIS                                                 \
        "The maximum number of keys that the node tracks for client-side caching (CLIENT "         \
        "TRACKING). Above it, the node sends invalidations for some keys. 0 means no limit.")      \
    DIRECTIVE(RAFT_OUTPUT_PAUSE, FOR_TESTS)                                                        \
    DIRECTIVE(RAFT_INFLIGHT_BATCHES, FOR_TESTS)                                                    \
    DIRECTIVE(RAFT_INFLIGHT_BYTES, FOR_TESTS)                                                      \
    DIRECTIVE(RAFT_DISK_TIMEOUT,                                                                   \
        "How long the disk may complete no log write before the node counts as failed, in "        \
        "milliseconds (500 or more). 0 means ten election timeouts, and at least 4 seconds.")                    \
    DIRECTIVE(RAFT_UNSEALED_TIMEOUT,                                                               \
        "How long a command waits for a leader before it fails with CLUSTERDOWN, in "              \
        "milliseconds.")                                                                           \
    DIRECTIVE(RAFT_GIVE_UP_TIMEOUT, FOR_TESTS)                                                     \
    DIRECTIVE(RAFT_SEALED_TIMEOUT, FOR_TESTS)                                                      \
    DIRECTIVE(RAFT_LOG_MEMORY, FOR_TESTS)                                                          \
    SECTION("Monitoring")                                                                          \
    DIRECTIVE(SLOWLOG_LOG_SLOWER_THAN, AS_IN_REDIS                                                 \
        "Record commands that take at least this many microseconds in SLOWLOG. -1 disables the "   \
        "slow log.")                                                                               \
    DIRECTIVE(SLOWLOG_MAX_LEN, AS_IN_REDIS "The maximum number of entries in SLOWLOG.")            \
    DIRECTIVE(SLOWLOG_ENTRY_MAX_ARGC, AS_IN_REDIS                                                  \
        "The maximum number of arguments in a SLOWLOG entry.")                                     \
    DIRECTIVE(SLOWLOG_ENTRY_MAX_STRING_LEN, AS_IN_REDIS                                            \
        "The maximum length of an argument in a SLOWLOG entry, in bytes.")                         \
    DIRECTIVE(COMMANDLOG_REQUEST_LARGER_THAN, AS_IN_REDIS                                          \
        "Record requests of more than this many bytes in COMMANDLOG. -1 disables that log.")       \
    DIRECTIVE(COMMANDLOG_REQUEST_MAX_LEN, AS_IN_REDIS                                              \
        "The maximum number of large requests in COMMANDLOG.")                                     \
    DIRECTIVE(COMMANDLOG_REPLY_LARGER_THAN, AS_IN_REDIS                                            \
        "Record replies of more than this many bytes in COMMANDLOG. -1 disables that log.")        \
    DIRECTIVE(COMMANDLOG_REPLY_MAX_LEN, AS_IN_REDIS                                                \
        "The maximum number of large replies in COMMANDLOG.")                                      \
    DIRECTIVE(LATENCY_MONITOR_THRESHOLD, AS_IN_REDIS                                               \
        "Record events that take at least this many milliseconds in the latency monitor "          \
        "(LATENCY). 0 disables it.")                                                               \
    DIRECTIVE(LATENCY_TRACKING, AS_IN_REDIS "Keep a latency histogram for each command.")          \
    DIRECTIVE(LATENCY_TRACKING_INFO_PERCENTILES, AS_IN_REDIS                                       \
        "The latency percentiles that INFO reports.")
/* clang-format on */
