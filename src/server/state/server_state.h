/* server_state.h: what the parts of one running server share.
 *
 * The struct is open to the files of src/server, each of which owns its part: listener.c the
 * listeners, client.c the clients, server.c the loop. One thread touches it. */
#pragma once

#include <ev.h>
#include <netinet/in.h>

#include "base/number.h"
#include "src/replica/memory/control.h"
#include "src/replica/state/apply_marker.h"
#include "src/replica/state/replica.h"
#include "src/server/config/client_ports.h"
#include "src/server/disk/disk.h"
#include "src/server/os/clock.h"
#include "src/server/os/log.h"
#include "src/server/os/system_memory.h"
#include "src/server/peer/founding.h"
#include "src/server/peer/handshake.h"
#include "src/server/peer/identity.h"
#include "src/server/peer/profile.h"
#include "src/server/startup/startup.h"
#include "src/server/state/defragmenter.h"
#include "storages/core/slots/key_slot.h"

struct acl_log;
struct admission;
struct auth_cache;
struct bootstrap;
struct client;
struct client_list;
struct credentials;
struct elections;
struct event_loop;
struct file_command;
struct graph_files;
struct history;
struct http;
struct handover;
struct io_threads;
struct login_log;
struct marker_file;
struct membership;
struct observer;
struct peers;
struct bind_names;
struct readiness;
struct profiles;
struct promotion_guard;
struct psync;
struct psync_links;
struct saver;
struct secret_reload;
struct sentinel;
struct shard_log;
struct startup_driver;
struct stop;
struct submission;
struct tls_worker;
struct verifier;
struct volumes;
struct watchdog;

enum { LISTENERS_MAX = 98, HISTORY_SIZE = 16 };

/* By which kind of socket clients come: bind's, unixsocket, admin-socket. */
enum client_door { DOOR_PORT, DOOR_UNIX, DOOR_ADMIN };

struct listener {
    struct ev_io watcher;
    struct server *server;
    int fd;
    enum client_door door;
    const struct client_port *port; /* NULL unless it is DOOR_PORT */
};

/* A rate over the last cron calls, as Redis's instantaneous metrics. */
struct rate {
    uint64_t last_count, last_us;
    uint64_t samples[HISTORY_SIZE];
    uint32_t at;
};

enum refusal_reason {
    REFUSAL_AUTH,
    REFUSAL_COMMAND,
    REFUSAL_KEY,
    REFUSAL_CHANNEL,
    REFUSAL_CERTIFICATE,
    REFUSAL_DATABASE,
    REFUSAL_REASONS
};

struct server_statistics { /* reset by CONFIG RESETSTAT */
    uint64_t connections_received, connections_rejected;
    uint64_t input_bytes, output_bytes, reads, writes;
    uint64_t query_limit_closes, output_limit_closes, evicted_clients;
    uint64_t partial_scripts;
    uint64_t full_syncs, partial_syncs, failed_partial_syncs, replica_output_bytes;
    uint64_t source_input_bytes;
    uint64_t refusals[REFUSAL_REASONS];
    uint64_t histogram_bytes; /* of latency-tracking: 32 KB for each command that has run */
    uint64_t thread_reads[IO_THREADS_MAX], thread_writes[IO_THREADS_MAX]; /* by I/O thread */
};

enum stop_phase { STOP_NONE, STOP_HANDING_OVER, STOP_DRAINING, STOP_CLOSING };

/* Which data connections are closed so that their clients ask a Sentinel again: client/release.h */
enum client_release { RELEASE_NONE, RELEASE_REFUSED, RELEASE_ALL };

struct busy_state {      /* busy.h */
    bool is_polling;     /* connections that are accepted now get no I/O thread */
    uint64_t exit_us;    /* when a script of this iteration no longer delays a shutdown; 0: none */
    uint64_t partial_us; /* when a partial script was last logged */
    uint64_t agents_us;  /* when agents were last notified */
};

struct leader_outage {
    uint64_t since_us; /* when a CLUSTER command first found no leader; 0: the last one found one */
    uint64_t applied_index;
};

enum conflict_phase { CONFLICT_NONE, CONFLICT_UNCHECKED, CONFLICT_FOUND };
enum { CONFLICT_ERROR_SIZE = 1024 };

/* cluster/conflict.h */
struct conflict {
    enum conflict_phase phase;
    bool is_recovered;                 /* --recover has made this node's cluster */
    uint64_t began_us, due_us;         /* of the first check, and of the next one */
    uint64_t woke_us;                  /* the end of the last gap, or 0 */
    struct founding_address rival;     /* a listed node of another cluster; port 0: none */
    struct founding_address successor; /* a member's address with a recovery of this cluster */
    char error[CONFLICT_ERROR_SIZE];
};

struct shard_port {
    bool is_stale;        /* port or bind has changed since the peer port was opened */
    uint32_t descriptors; /* reserved for connections with other shards */
    uint64_t retry_us;    /* the earliest time of the next attempt to open it */
    bool is_failure_logged;
    uint64_t move; /* the ticket for the change of this node's address; 0: none */
};

/* What a tool has asked of this node since it started: commands/cluster_setup.h. */
struct cluster_setup {
    uint8_t slots[SLOT_COUNT / 8]; /* a bit for each slot of ADDSLOTS */
    uint32_t slot_count;
    bool wants_replica;
};

/* The search indexes, as of the last look at memory (process_memory.h). */
struct index_memory {
    uint64_t bytes;
    uint64_t reclaimable_bytes; /* of those: they belong to deleted keys and dropped indexes */
    uint64_t reclaimed_us;      /* when that last changed */
    uint64_t expected_bytes;    /* for written keys that are not indexed yet */
    bool were_current;          /* once since the data was loaded: cluster/readiness.c */
    bool awaits_graphs;         /* their files are not restored since then: search/graph_files.c */

    /* search/search_setup.c */
    uint64_t measured_us;
    uint64_t exempt_bytes, exempt_keys; /* the data that was left when eviction last ran out */
};

/* The state at the last server_look_at_memory(), to tell when the next one is due. */
struct last_look {
    int64_t maxmemory;      /* the replicated setting */
    uint32_t level;         /* the feature level */
    uint64_t charged_bytes; /* what this process takes of its limit */
    int64_t growth;         /* the meter's (allowance.h), like the intake */
    uint64_t intake, anonymous_bytes;
    uint64_t announced_bytes; /* to server_make_room(), since the last measurement */
    uint64_t expected_us;     /* when server_expect_room() last measured, and for how much */
    int64_t expected_bytes;
    uint64_t checked_us, checked_index; /* when the kernel's figure was last compared with it */
    int64_t settled_bytes; /* free memory plus the allocator's pages, with no page being returned */
    uint64_t settled_us;
    bool has_warned_of_log; /* that its entries need more memory than this node has */
};

struct server {
    struct ev_loop *loop;
    struct config config;
    struct buffer config_path; /* of the file, with a zero; empty: none */
    struct log log;
    char directory[1024]; /* absolute, the data directory, where the process works */
    struct identity identity;
    struct members founders;  /* of it; lent to the replica's configuration */
    struct members last_seen; /* likewise: the members that it named at start-up */
    struct membership *membership;
    struct admission *admission;
    struct readiness *readiness;
    struct profiles *profiles;
    struct sentinel *sentinel; /* NULL: no Sentinel port */
    struct command_registry *registry;
    struct replica *replica;
    struct marker_file *marker_file;  /* NULL: there is no file */
    struct apply_marker apply_marker; /* the replica's, if there is one */
    struct disk *disk;
    struct volumes *volumes;
    struct saver *saver;
    struct data_rescue *data_rescue;
    struct history *history;
    struct graph_files *graph_files;
    struct verifier *verifier;
    struct psync *psync;             /* Redis replicas: psync.h */
    struct psync_links *psync_links; /* link.h */
    struct handover *handover;
    struct submission *submissions;        /* open ones: submission.h */
    struct pending_kill *unsent_kills;     /* commands/user_kill.h */
    const struct startup_status *startup;  /* of its state machine */
    struct startup_driver *startup_driver; /* control/startup_driver.h */
    struct leader_outage leader_outage;    /* shards/shard_view.h */
    struct cluster_setup cluster_setup;
    struct conflict conflict;
    struct shard_port shard_port; /* cluster/shard_port.h */
    struct peers *peers;          /* NULL in a cluster of one */
    struct watchdog *watchdog;    /* so is this */
    struct busy_state busy;
    char breakage[PROFILE_BREAKAGE_SIZE]; /* for this node's profile; the cron keeps it current */
    struct founding_wait *founding_wait;  /* while the cluster is being founded */
    bool found_cluster; /* this node is empty, and a node in --cluster has a cluster to join */
    bool founded_now;   /* by this start */
    bool imports_without_users; /* a new single node: its configuration alone defines the users */
    struct bootstrap *bootstrap;
    void *script_region; /* script_memory.h */
    uint32_t script_probes[HANDSHAKE_PROBES];
    struct source_driver *source;
    struct promotion_guard *promotion_guard;
    struct promotion *promotions;      /* in progress: promotion.h */
    struct bytes replicaof_args[6];    /* scratch of replicaof_commands.c */
    struct migration *migrations;      /* under way: migration.h */
    struct file_command *file_command; /* whose job is running: file_command.h; or NULL */
    const char *redis_log;             /* aof_import.h; NULL: there is none, or it does not count */
    char redis_log_name[512];

    struct event_loop *event_loop; /* server.c */
    struct ev_timer cron_timer;
    uint64_t wall_ms, turn_began_us; /* of this turn's beginning */

    struct credentials *credentials;
    struct secret_reload *secret_reload;
    struct tls_worker *greeter; /* NULL: no client has come by TLS yet */
    struct bind_names *bind_names;
    struct listener listeners[LISTENERS_MAX];
    uint32_t listener_count;

    struct client *clients;          /* by age */
    struct client_list *client_list; /* client.c */
    struct io_threads *io_threads;   /* NULL: the event loop reads and writes their sockets */
    uint64_t client_count, unauthenticated_count, monitor_count;
    uint64_t sentinel_client_count; /* with their TLS handshakes; they count towards maxclients */
    enum client_release client_release;
    struct observer *observer;  /* what commands cost; slow ones; MONITOR */
    struct client *closing;     /* to be closed at the end of the turn */
    struct client *paused;      /* not read from: back-pressure */
    uint64_t rejected_until_us; /* the accept watchers rest: no file descriptor was left */
    uint64_t maxclients;        /* in force: the limit on open files may be lower */

    uint64_t started_us, started_wall_ms;
    uint64_t turns;
    uint64_t commands_before;
    char run_id[41];
    int report;       /* a daemon's line to its parent: daemon_report()'s to close; -1: no daemon */
    bool has_begun;   /* that was said, or there is nobody to say it to; the pid is told */
    bool only_checks; /* --check-config: see server_open() */
    bool has_wrong_directive; /* the start has failed, and would fail again in the same way */
    struct stop *stop;
    enum stop_phase stop_phase; /* stop.c */
    bool is_leaving;            /* is to lead no more: it stops */
    bool stopping, stop_now;    /* CLOSING; and that at once */
    bool has_lost_data;         /* the next start would lack data: exit status 1 */
    const char *write_refusal;  /* the error while no node has room for writes; else NULL */
    bool lacks_replicas;        /* min_replicas.h */
    struct last_run *last_run;
    struct import *import; /* the dump.rdb that this start takes over; else NULL */
    uint64_t loaded_us;    /* the last turn in which the node had its data: replica_is_unloaded() */

    struct server_statistics statistics;
    struct log_arguments *user_arguments;    /* scratch for a command's substitute in the log */
    struct log_arguments *setting_arguments; /* likewise, for CONFIG SET */
    struct acl_log *acl_log;
    struct login_log *login_log;
    struct shard_log *shard_log;
    struct elections *elections;
    struct http *http; /* NULL without http-port */
    struct rate command_rate, input_rate, output_rate, source_input_rate, replica_output_rate;
    /* process_memory.h. Bytes, as of the last look: */
    uint64_t used_memory, peak_memory;
    uint64_t peak_wall_ms;
    /* used_memory with the allocator's overhead, or more if the kernel counts much more */
    uint64_t footprint;
    int64_t free_memory;                       /* below the limit that the kernel enforces */
    uint64_t host_shortfall, delivery_reserve; /* struct free_memory_measurement */
    bool host_is_short; /* the machine has little memory left, whatever uses it */
    bool is_releasing;  /* deleted values are being freed, or an urgent defragmentation runs */
    uint64_t transient_memory; /* of used_memory: the log, the backlog, snapshots and full syncs */
    uint64_t clients_memory, threads_memory; /* likewise: sessions, and I/O threads */
    uint64_t arriving_memory; /* in both the log's and the clients': large arguments being read */
    uint64_t clients_memory_max;
    struct index_memory indexes;
    uint64_t copy_bytes; /* of the file in memory for a full sync (saver.h); like the next one */
    uint64_t ring_bytes; /* of snapshot threads, as of the end of the last iteration */
    bool keeps_too_much; /* a snapshot keeps deleted data, and the process has no memory for that */
    uint64_t startup_memory;
    uint64_t process_memory; /* the limit of the process */
    struct memory_monitor *memory_monitor;
    struct system_memory system_memory;       /* its latest figures */
    bool has_chosen_limit, uses_legacy_limit; /* process_memory_review_limit() */
    uint64_t data_limit;                      /* RLIMIT_DATA */
    uint64_t untouched_memory;                /* what only that limit counts, if it binds */
    uint64_t memory_looked_us;
    struct last_look last_look;
    struct memory_control memory_control;
    struct defragmenter defragmenter;
    uint64_t errors_before; /* error replies before the last reset of the statistics */
    size_t max_input_bytes, max_output_bytes; /* lately, of one client */
    struct auth_cache *access;                /* NULL before the node knows its cluster */
};

/* Now. The clock that counts suspend is read at each call, the wall clock once a turn. */
struct replica_moment server_moment(const struct server *server);

/* Whether clients see cluster mode: it is on, or the node expects it. */
bool server_is_cluster_mode(const struct server *server);

/* Whether the node knows a leader and runs commands: they wait for no start-up, and there is no
 * conflict with another cluster. */
bool server_serves(const struct server *server);

uint64_t rate_of(const struct rate *rate); /* per second */
void rate_sample(struct rate *rate, uint64_t count, uint64_t now_us);

static inline bool server_guards_peers(const struct server *server) {
    return config_guards_peers(&server->config);
}
