/* sections.h: what each directive that works is for, in the order of the manual page hamok.conf(5):
 * SECTION(title) and DIRECTIVE(symbol, summary). Included by write_manual.c only.
 *
 * Bounds, defaults and choices, and what has no effect or is refused, stand in config_rows.h; the
 * page takes them from there. Texts are plain ASCII. */
#pragma once

/* clang-format off */
#define MANUAL_SECTIONS(SECTION, DIRECTIVE)                                                        \
    SECTION("The cluster")                                                                         \
    DIRECTIVE(CLUSTER,                                                                             \
        "The nodes that found a cluster, as host:port separated by commas: the same list on each. "\
        "It counts for an empty data directory only.")                                             \
    DIRECTIVE(JOIN,                                                                                \
        "A member, as host:port, of the running cluster that this node enters. It counts for an "  \
        "empty data directory only.")                                                              \
    DIRECTIVE(ANNOUNCE,                                                                            \
        "The host:port under which the other nodes reach this one, where its own address does "    \
        "not tell which node of the list it is.")                                                  \
    DIRECTIVE(ANNOUNCE_AS_MASTER,                                                                  \
        "With yes this node says that it is a master, whoever leads: for clients that write to "   \
        "nobody who calls itself a replica. Each node takes writes in any case.")                  \
    DIRECTIVE(RAFT_SECRET,                                                                         \
        "What nodes prove to each other to know before they talk: the same long, random text on "  \
        "each. Needed as soon as one address is not the loopback.")                                \
    DIRECTIVE(RAFT_PRIORITY,                                                                       \
        "With 0 this node votes and serves, but leads only where nobody else can.")                \
    DIRECTIVE(RAFT_READ_MODE,                                                                      \
        "How reads are made sure to be new: lease, the leader answers at once, which needs clocks "\
        "that run equally fast; index, a round of heartbeats each time; local, not at all: a "     \
        "read may be old.")                                                                        \
    DIRECTIVE(RAFT_HEARTBEAT_INTERVAL, "Milliseconds between two heartbeats of the leader.")       \
    DIRECTIVE(RAFT_ELECTION_TIMEOUT,                                                               \
        "Milliseconds without a heartbeat after which another leader is elected: at least twice "  \
        "the heartbeat interval, and ten round trips between the nodes.")                          \
    DIRECTIVE(RAFT_PEER_PROTOCOL,                                                                  \
        "The newest version of the protocol between nodes that this one speaks.")                  \
    SECTION("The network")                                                                         \
    DIRECTIVE(BIND,                                                                                \
        "Addresses to listen on, separated by spaces; one behind a minus sign may be missing. "    \
        "The port for the other nodes obeys it too.")                                              \
    DIRECTIVE(BIND_SOURCE_ADDR,                                                                    \
        "The address of this machine from which the node connects to other nodes; none: the "      \
        "system chooses.")                                                                         \
    DIRECTIVE(PORT,                                                                                \
        "The TCP port for clients; 0: none. The nodes of a cluster talk on this port + 10000.")    \
    DIRECTIVE(UNIXSOCKET, "The path of a Unix socket for clients.")                                \
    DIRECTIVE(UNIXSOCKETPERM, "The access mode of that socket; 0: as the umask leaves it.")        \
    DIRECTIVE(UNIXSOCKETGROUP, "The group that owns the Unix socket; empty: that of the process.") \
    DIRECTIVE(TCP_BACKLOG, "How many connections may wait to be accepted.")                        \
    DIRECTIVE(TCP_KEEPALIVE, "Seconds between two probes of an idle connection; 0: none.")         \
    DIRECTIVE(TIMEOUT, "Seconds after which an idle client is disconnected; 0: never.")            \
    SECTION("Encrypted connections")                                                               \
    DIRECTIVE(TLS_PORT,                                                                            \
        "The TCP port for clients that speak TLS; 0: none. With port 0 it is the only one, and the "\
        "nodes of a cluster talk on this port + 10000.")                                           \
    DIRECTIVE(TLS_CERT_FILE,                                                                       \
        "The server's certificate, and those between it and its authority, as PEM. It is read "    \
        "again when it changes, at SIGHUP, and when CONFIG SET names it. Only CONFIG SET "         \
        "replaces a valid certificate by one that has expired or is not valid yet.")               \
    DIRECTIVE(TLS_KEY_FILE, "Its private key, as PEM.")                                            \
    DIRECTIVE(TLS_KEY_FILE_PASS, "The password of that file.")                                     \
    DIRECTIVE(TLS_CA_CERT_FILE, "The authorities that sign clients' certificates, as PEM.")        \
    DIRECTIVE(TLS_CA_CERT_DIR, "The same as a directory of files that are named by their hashes.") \
    DIRECTIVE(TLS_AUTH_CLIENTS,                                                                    \
        "Whether a client has to show a certificate; optional: who shows one needs a valid one.")  \
    DIRECTIVE(TLS_AUTH_CLIENTS_USER,                                                               \
        "With CN a client is the user whose name its certificate has, if there is one, without a " \
        "password.")                                                                               \
    DIRECTIVE(TLS_CLUSTER,                                                                         \
        "Whether this node encrypts the connections that it dials to other nodes. An accepted one "\
        "is as the other node has begun it.")                                                      \
    DIRECTIVE(TLS_REPLICATION, "The same as tls-cluster: nodes replicate over these connections.")  \
    DIRECTIVE(TLS_CLIENT_CERT_FILE,                                                                \
        "The certificate that this node shows where it dials; empty: tls-cert-file.")              \
    DIRECTIVE(TLS_CLIENT_KEY_FILE, "Its private key.")                                             \
    DIRECTIVE(TLS_CLIENT_KEY_FILE_PASS, "The password of that file.")                              \
    DIRECTIVE(TLS_PROTOCOLS,                                                                       \
        "Which of TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3 are spoken, separated by spaces; empty: the "\
        "last two.")                                                                               \
    DIRECTIVE(TLS_CIPHERS, "Ciphers up to TLS 1.2, as ciphers(1) writes them.")                    \
    DIRECTIVE(TLS_CIPHERSUITES, "Cipher suites of TLS 1.3.")                                       \
    DIRECTIVE(TLS_PREFER_SERVER_CIPHERS, "Go by the server's order of ciphers, not the client's.") \
    DIRECTIVE(TLS_DH_PARAMS_FILE, "Parameters for Diffie-Hellman; without them OpenSSL chooses.")  \
    DIRECTIVE(TLS_SESSION_CACHING, "Let clients that come again take up their session.")           \
    DIRECTIVE(TLS_SESSION_CACHE_SIZE, "How many sessions are remembered; 0: any number.")          \
    DIRECTIVE(TLS_SESSION_CACHE_TIMEOUT, "For how many seconds.")                                  \
    SECTION("Who may come in")                                                                     \
    DIRECTIVE(REQUIREPASS, "The password of the default user, which clients have to give (AUTH).") \
    DIRECTIVE(USER, "A user and its rules, as ACL SETUSER has them. Such lines are the first "     \
        "users of a new cluster; later they have no effect.")                                      \
    DIRECTIVE(ACLFILE, "A file with such lines in their place. ACL LOAD gives its users to the "   \
        "cluster, ACL SAVE writes the cluster's there.")                                           \
    DIRECTIVE(PROTECTED_MODE, "Without a password, serve only clients of this machine.")           \
    DIRECTIVE(ADMIN_SOCKET,                                                                        \
        "Whether there is a socket admin.sock in the data directory, for the server's user alone: "\
        "whoever opens it needs no password and may do everything.")                               \
    DIRECTIVE(MAXCLIENTS, "How many clients may be connected.")                                    \
    DIRECTIVE(UNAUTHENTICATED_TIMEOUT,                                                             \
        "Seconds that a client may take to give the password; 0: any time.")                       \
    DIRECTIVE(UNAUTHENTICATED_MAXCLIENTS, "How many clients may be connected without having given "\
        "the password.")                                                                           \
    DIRECTIVE(ENABLE_PROTECTED_CONFIGS,                                                            \
        "Whether CONFIG SET may change protected directives; local: for clients of this machine.") \
    DIRECTIVE(ENABLE_DEBUG_COMMAND,                                                                \
        "Whether the command DEBUG is there; local: for clients of this machine.")                 \
    DIRECTIVE(ACLLOG_MAX_LEN, "How many refusals ACL LOG keeps.")                                  \
    DIRECTIVE(ACL_PUBSUB_DEFAULT, "Which channels a new user may use: all, or none.")              \
    SECTION("The process")                                                                         \
    DIRECTIVE(DIR,                                                                                 \
        "The data directory. Relative names in other directives start there. One process at a "    \
        "time may use it.")                                                                        \
    DIRECTIVE(DAEMONIZE, "Go into the background.")                                                \
    DIRECTIVE(SUPERVISED,                                                                          \
        "Who is told that the server is ready; auto: who asks for it in the environment.")         \
    DIRECTIVE(PIDFILE, "A file for the number of the process.")                                    \
    DIRECTIVE(LOGLEVEL, "How much the log tells.")                                                 \
    DIRECTIVE(LOGFILE, "The log's file; none: standard output.")                                   \
    DIRECTIVE(SYSLOG_ENABLED, "Tell syslog as well.")                                              \
    DIRECTIVE(SYSLOG_IDENT, "The name in syslog's lines.")                                         \
    DIRECTIVE(SYSLOG_FACILITY, "The facility of syslog's lines.")                                  \
    DIRECTIVE(CRASH_LOG_ENABLED, "Say in the log where the process was when a fault ended it.")    \
    DIRECTIVE(SHUTDOWN_TIMEOUT,                                                                    \
        "Seconds that a stop may take to hand over leadership and to answer what was asked.")      \
    DIRECTIVE(SHUTDOWN_ON_SIGTERM, "With now, SIGTERM ends the process at once.")                  \
    DIRECTIVE(SHUTDOWN_ON_SIGINT, "With now, SIGINT ends the process at once.")                    \
    DIRECTIVE(HZ, "How many times a second periodic work is done.")                                \
    DIRECTIVE(DISABLE_THP, "Do without transparent huge pages.")                                   \
    DIRECTIVE(JEMALLOC_BG_THREAD,                                                                  \
        "Give memory that is not used any more back to the system, by a thread of its own.")       \
    SECTION("The data")                                                                            \
    DIRECTIVE(DATABASES,                                                                           \
        "The number of databases. A value above 16 also raises that of an existing cluster.")      \
    DIRECTIVE(REDIS_COMPATIBILITY,                                                                 \
        "Which Redis to answer like where versions give different replies: 7.0 or 8.")             \
    DIRECTIVE(MAXMEMORY,                                                                           \
        "How much memory the data may take before keys are evicted, or writes refused. 0: any.")   \
    DIRECTIVE(MAXMEMORY_POLICY,                                                                    \
        "Which keys go then: allkeys- or volatile- (only those with a deadline), followed by lru, " \
        "lfu or random; volatile-ttl; noeviction.")                                                \
    DIRECTIVE(MAXMEMORY_SAMPLES, "Among how many keys each is chosen that goes.")                  \
    DIRECTIVE(LFU_LOG_FACTOR, "With lfu: how slowly the counter of a key's uses grows.")           \
    DIRECTIVE(LFU_DECAY_TIME, "With lfu: after how many minutes without use it falls by one.")     \
    DIRECTIVE(PROTO_MAX_BULK_LEN, "The largest size of one argument, and of a string.")            \
    DIRECTIVE(STREAM_NODE_MAX_BYTES,                                                               \
        "Streams are kept in blocks of so many bytes, which XTRIM ~ removes whole. 0: no limit.")  \
    DIRECTIVE(STREAM_NODE_MAX_ENTRIES,                                                             \
        "And of so many entries, deleted ones included. 0: no limit.")                             \
    DIRECTIVE(STREAM_IDMP_DURATION,                                                                \
        "Seconds for which a new stream remembers an idempotent ID of XADD. See XCFGSET.")         \
    DIRECTIVE(STREAM_IDMP_MAXSIZE,                                                                 \
        "How many idempotent IDs a new stream remembers for each producer.")                       \
    DIRECTIVE(HLL_SPARSE_MAX_BYTES,                                                                \
        "A HyperLogLog becomes dense, 12 KiB, when its short form would be longer than this.")     \
    DIRECTIVE(LUA_BUDGET,                                                                          \
        "How much work a script may do until its first write, in units of about 2.5 ns of CPU "    \
        "time. The default is about 5 seconds.")                                                   \
    DIRECTIVE(LUA_WRITE_BUDGET,                                                                    \
        "How much work a script may do from its first write on. If it is stopped, what it wrote "  \
        "stays. 0 means 12 times lua-budget, which is about 60 seconds by default.")               \
    DIRECTIVE(COMMAND_BUDGET,                                                                      \
        "How much work one command outside of scripts may do, in the units of lua-budget. A "      \
        "command that needs more fails and changes nothing. The default is about 60 seconds.")     \
    DIRECTIVE(LUA_MEMORY,                                                                          \
        "A script is stopped when its Lua values, or the arguments or the reply of one call, "     \
        "exceed this size, or when its messages and log lines exceed half of it.")                 \
    DIRECTIVE(LUA_ACCEPT_PROBE,                                                                    \
        "Lets a build whose Lua computes differently replay the scripts in the Raft log, which "   \
        "may change the data. The start-up error names the value, which fits only that build.")    \
    DIRECTIVE(NOTIFY_KEYSPACE_EVENTS,                                                              \
        "Which changes of keys are published as messages. The channels: K __keyspace@db__:key, "   \
        "E __keyevent@db__:event. The changes: A most of them; g generic, $ strings, l lists, "    \
        "s sets, h hashes, z sorted sets, t streams, x expired, e evicted; n new, m missed.")      \
    DIRECTIVE(HASH_MAX_LISTPACK_ENTRIES, "Hashes with more fields take the form for large ones.")  \
    DIRECTIVE(HASH_MAX_LISTPACK_VALUE, "Hashes with longer values take the form for large ones.")  \
    DIRECTIVE(LIST_MAX_LISTPACK_SIZE,                                                              \
        "The size of a list's pieces: in elements, or -1 to -5 for 4, 8, 16, 32 or 64 KB.")        \
    DIRECTIVE(SET_MAX_INTSET_ENTRIES, "Larger sets of integers take the form for other sets.")     \
    DIRECTIVE(SET_MAX_LISTPACK_ENTRIES,                                                            \
        "With redis-compatibility 8, OBJECT ENCODING reports sets up to this size as listpack.")   \
    DIRECTIVE(SET_MAX_LISTPACK_VALUE,                                                              \
        "The longest member of a set that OBJECT ENCODING reports as listpack, in bytes.")         \
    DIRECTIVE(ZSET_MAX_LISTPACK_ENTRIES, "Sorted sets with more members take the form for large "  \
        "ones.")                                                                                   \
    DIRECTIVE(ZSET_MAX_LISTPACK_VALUE, "Sorted sets with longer members take the form for large "  \
        "ones.")                                                                                   \
    SECTION("The disk")                                                                            \
    DIRECTIVE(APPENDONLY,                                                                          \
        "The log is always on. An explicit yes lets appendfsync count.")                           \
    DIRECTIVE(APPENDFSYNC,                                                                         \
        "When a write is synced, on a node that is alone and has an explicit appendonly yes; "     \
        "everywhere else before its reply.")                                                       \
    DIRECTIVE(RAFT_FSYNC,                                                                          \
        "With no, nothing is synced: a loss of power loses what was acknowledged, and the node's " \
        "directory then counts as an empty disk.")                                                 \
    DIRECTIVE(SAVE,                                                                                \
        "Pairs of seconds and changes after which a snapshot is due. No write depends on it.")     \
    DIRECTIVE(DBFILENAME,                                                                          \
        "The RDB file that a save writes, and that an empty data directory begins with.")          \
    DIRECTIVE(APPENDDIRNAME,                                                                       \
        "The folder of a Redis's append-only files, which it may begin with as well.")             \
    DIRECTIVE(APPENDFILENAME, "What these files' names begin with; before 7.0 the one file's.")    \
    DIRECTIVE(AOF_LOAD_TRUNCATED, "Begin with them also if a crash has torn the last one's end.")  \
    DIRECTIVE(RDBCOMPRESSION, "Compress strings in snapshots.")                                    \
    DIRECTIVE(RAFT_SNAPSHOT_LOG_MIN,                                                               \
        "How much the log has to grow before a snapshot is due.")                                  \
    DIRECTIVE(RAFT_SNAPSHOT_LOG_RATIO,                                                             \
        "The same, as a percentage of the last snapshot: both have to be exceeded.")               \
    DIRECTIVE(RAFT_SNAPSHOT_REPLAY_TIME,                                                           \
        "A snapshot is also due when a restart would replay scripts and other expensive commands " \
        "for this many milliseconds. 0 turns this off.")                                           \
    DIRECTIVE(RAFT_SNAPSHOT_MEMORY,                                                                \
        "How much memory a snapshot may take for what changes while it is made.")                  \
    DIRECTIVE(RAFT_LOG_RETAIN, "How much of the log stays on the disk for nodes that are behind.") \
    SECTION("Bounds")                                                                              \
    DIRECTIVE(CLIENT_OUTPUT_BUFFER_LIMIT,                                                          \
        "Per class of clients (normal, replica, pubsub) a hard limit, a soft limit and seconds: a "\
        "client is disconnected when its unsent replies exceed the first, or the second for so "   \
        "long. A hard limit of 0 means a quarter of the process's memory, or maxmemory (at least " \
        "128 MB) if that is less; a soft limit of 0 means none.")                                                                      \
    DIRECTIVE(CLIENT_QUERY_BUFFER_LIMIT,                                                           \
        "How much of a client's requests may wait before it is disconnected.")                     \
    DIRECTIVE(TRACKING_TABLE_MAX_KEYS,                                                             \
        "How many keys the node remembers for clients that cache them (CLIENT TRACKING); beyond "  \
        "that it tells them to forget some; 0: no limit.")                                         \
    DIRECTIVE(RAFT_OUTPUT_PAUSE,                                                                   \
        "How much of a client's replies may wait to be sent before its next requests wait, too: "  \
        "as long as they take less memory than the replies do, then they are answered all the "    \
        "same.")                                                                                   \
    DIRECTIVE(RAFT_INFLIGHT_BATCHES, "How many batches of this node's writes may be on their way.")\
    DIRECTIVE(RAFT_INFLIGHT_BYTES, "How large they may be together.")                              \
    DIRECTIVE(RAFT_UNSEALED_TIMEOUT,                                                               \
        "Milliseconds that a command waits for a leader before it is refused (CLUSTERDOWN).")      \
    DIRECTIVE(RAFT_GIVE_UP_TIMEOUT,                                                                \
        "Milliseconds that a write may be on its way before it is withdrawn.")                     \
    DIRECTIVE(RAFT_SEALED_TIMEOUT,                                                                 \
        "Milliseconds after which a write without an outcome is answered (UNKNOWN).")              \
    DIRECTIVE(RAFT_LOG_MEMORY, "How much of the log's end is kept in memory.")                     \
    SECTION("What the server tells about itself")                                                  \
    DIRECTIVE(SLOWLOG_LOG_SLOWER_THAN,                                                             \
        "Microseconds from which on a command enters SLOWLOG; -1: none does.")                     \
    DIRECTIVE(SLOWLOG_MAX_LEN, "How many commands SLOWLOG keeps.")                                 \
    DIRECTIVE(SLOWLOG_ENTRY_MAX_ARGC, "How many arguments of a command SLOWLOG keeps.")            \
    DIRECTIVE(SLOWLOG_ENTRY_MAX_STRING_LEN, "How many bytes of an argument SLOWLOG keeps.")        \
    DIRECTIVE(LATENCY_MONITOR_THRESHOLD,                                                           \
        "Milliseconds from which on an event enters LATENCY; 0: none does.")                       \
    DIRECTIVE(LATENCY_TRACKING, "Keep a histogram of each command's times.")                       \
    DIRECTIVE(LATENCY_TRACKING_INFO_PERCENTILES, "Which percentiles of them INFO shows.")
/* clang-format on */
