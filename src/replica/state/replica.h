/* replica.h: one node of the cluster without its skin: Raft core, journal, keyspace and sessions.
 *
 * Pure: time, bytes, completions and seeds come in through the calls below; disk requests, packets
 * for peers and clients' output go out through the _next_ calls. The server drives it from libev,
 * the simulator from a seeded scheduler; both link the same code.
 *
 * A turn: any number of replica_client_received(), replica_peer_packet(), replica_disk_completed(),
 * replica_tick(); then replica_turn_end(), which seals the open batch; then the driver drains
 * disk requests, packets, finished sessions. It may drain disk requests and packets earlier too,
 * and should before replica_turn_end(): that is where a follower applies what a leader has
 * committed, and the entries that came with the news can be written meanwhile. A leader applies
 * slow entries there, and its followers should know of their commit by then. Order between disk
 * requests and packets is kept by the replica itself: a packet that has to wait for the disk is not
 * handed out before.
 *
 * Moments: now_us is CLOCK_BOOTTIME, read after the event's bytes were read (SAFETY 6); wall_ms is
 * the wall clock. */
#pragma once

#include "raft/core/raft.h"
#include "raft/journal/journal.h"
#include "raft/types/disk.h"
#include "src/replica/state/catch_up_status.h"
#include "src/replica/state/halt_status.h"
#include "src/replica/state/session.h"
#include "src/replica/state/shard_config.h"
#include "src/replica/state/snapshot.h"
#include "src/replica/state/witness.h"
#include "storages/core/acl/acl_check.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/script_watch.h"
#include "storages/core/structures/restore_state.h"

struct command_registry;
struct replica_process;
struct vector_kernels;

struct replica_moment {
    uint64_t now_us;
    uint64_t wall_ms;
};

enum replica_read_mode { REPLICA_READ_LEASE, REPLICA_READ_INDEX, REPLICA_READ_LOCAL };

/* Planted bugs for the simulator's proof that it finds them (docs/internals/simulator.md); 0 in
 * every build that serves. Those of the core have a field of their own, raft_config.planted. */
enum replica_planted {
    REPLICA_PLANTED_SERVE_IN_UNIT = 1 << 0, /* who waits is served between a group's commands */
    REPLICA_PLANTED_OWN_TIME_OUT = 1 << 1,  /* who waits gives up by each node's own clock */
    REPLICA_PLANTED_FORGET_UNDO = 1 << 2,   /* what a client that is gone was served is lost */
    REPLICA_PLANTED_UNDO_TWICE = 1 << 3,    /* or comes back twice */
    REPLICA_PLANTED_PARSE_ON = 1 << 4,      /* commands overtake the blocked one before them */
    REPLICA_PLANTED_NEVER_WAKE = 1 << 5,    /* clients of a node that is heard again sleep on */
    REPLICA_PLANTED_JUDGE_ONCE = 1 << 7,    /* what a user may write is asked at intake only */
    REPLICA_PLANTED_FORBID_EARLY = 1 << 8,  /* a node forbids by what it happens to have applied */
    REPLICA_PLANTED_WAIT_FREELY = 1 << 9,   /* nobody knows whose user waits for a key */
    REPLICA_PLANTED_SKIP_BY_MAJORITY = 1 << 10, /* SAFETY 31: silent members count as promised */
    REPLICA_PLANTED_SYNC_NOT_AWAITED = 1 << 11, /* SAFETY 8: a file waits only for the write */
    REPLICA_PLANTED_KEEP_DIVERGED = 1 << 12,    /* a node that applied a skipped command goes on */
    REPLICA_PLANTED_REPORT_TO_LEADER = 1 << 13, /* only a leader notes that a disk is stalled */
    REPLICA_PLANTED_SERVE_STALLED = 1 << 14,    /* blocked clients of a stalled node are served */
    REPLICA_PLANTED_APPLY_TWICE = 1 << 16,      /* a resent batch is not recognised */
    REPLICA_PLANTED_STALE_LEASE = 1 << 17, /* the lease is checked with the turn's first moment */
    REPLICA_PLANTED_READ_EARLY = 1
                                 << 18, /* SAFETY 1: a read behind an unsealed write runs at once */
    REPLICA_PLANTED_REFUSE_EARLY =
        1 << 19, /* SAFETY 18: a given-up write is refused before the outcome is known */
    REPLICA_PLANTED_CUT_EARLY =
        1 << 20, /* SAFETY 13: the log is cut before the snapshot that covers it is durable */
    REPLICA_PLANTED_INSTALL_UNSYNCED =
        1 << 21, /* what was received takes the name and the state's place before it is durable */
    REPLICA_PLANTED_DENY_INSTALLED =
        1 << 22, /* SAFETY 19: what an installed snapshot may contain is told as not executed */
    REPLICA_PLANTED_TRIAL_IGNORES_DUE_KEY = 1 << 23,    /* SAFETY 3, in session/trials.c */
    REPLICA_PLANTED_NO_OP_WITHOUT_READ_INDEX = 1 << 24, /* SAFETY 2, likewise */
    REPLICA_PLANTED_NO_OP_OVERTAKES = 1 << 25,          /* SAFETY 1, likewise */
    REPLICA_PLANTED_READ_BEFORE_APPLIED =
        1 << 26, /* SAFETY 2: a granted read runs though its index is not applied yet */
    REPLICA_PLANTED_LOCAL_CLOCK = 1 << 27, /* SAFETY 3: keys expire by this node's own clock */
    REPLICA_PLANTED_LOCAL_SEED = 1 << 28,  /* a command's randomness is this node's own */
    REPLICA_PLANTED_SNAPSHOT_AHEAD =
        1 << 29, /* SAFETY 8: a snapshot holds more than this node's log has durably */
    REPLICA_PLANTED_DROP_NEWS = 1 << 30,   /* who has much unsent output misses messages */
    REPLICA_PLANTED_KEEP_CACHES = 1 << 15, /* a node that is cut off does not say so to clients that
                                            * cache what it showed them */
    REPLICA_PLANTED_SKIP_GONE = 1 << 6,    /* a node does not run XREADGROUP for a client that has
                                            * gone, since nobody hears the answer */
    REPLICA_PLANTED_NO_LOANS = 1u << 31,   /* any origin's push serves a blocked client at once */
};

/* The same for agents: replica_config.planted_agent. */
enum agent_planted {
    AGENT_PLANTED_NO_HOLDER_CHECK = 1 << 0,     /* a former holder's records still run */
    AGENT_PLANTED_REPLIES_ON_ONE_NODE = 1 << 1, /* only the holder's node keeps them */
    AGENT_PLANTED_RETURN_AFTER_RESUME = 1 << 2, /* a former holder puts a pop back */
    AGENT_PLANTED_RECREATE_LEDGER = 1 << 3,     /* RESUME opens an unknown ledger */
    AGENT_PLANTED_WRITE_AFTER_READ = 1 << 4,    /* an unlogged read does not end the round */
    AGENT_PLANTED_SKIP_MISSED = 1 << 5,         /* RESUME sends only the last missed message */
};

/* One command that was carried out for a client of this node. Lent for the call. */
struct replica_observed {
    const struct command *command;
    const struct bytes *args; /* the name first: as typed, or the row's */
    uint64_t name_case; /* how the client typed the name, if args has the row's: name_case.h */
    uint32_t count;
    uint8_t db;
    bool in_script;     /* a script has called it */
    bool in_group;      /* it is part of a transaction */
    bool is_tentative;  /* its script may have to begin once more */
    uint32_t errors;    /* error replies among its reply */
    size_t reply_bytes; /* 0 if the reply is not sent, or comes later */
    uint64_t took_ns;   /* running it: not waiting for the log, not reading or writing sockets */
};

/* Who looks on while commands run (slow log, statistics, MONITOR). Nothing that it does or returns
 * changes what commands do: the clock is its own and never reaches them. */
struct replica_observer {
    uint64_t (*clock_ns)(void);
    void (*ran)(struct session *session, const struct replica_observed *observed);
    /* It was not carried out: wrong number of arguments, NOAUTH, OOM, … */
    void (*refused)(struct session *session, const struct command *command);
    /* One that `ran` was told of, without an error, had to wait, and was answered one. */
    void (*failed)(struct session *session, const struct command *command);
    /* A script or function begins: `ran` is told of what it calls, and then of itself, unless it
     * has to begin once more. May be NULL. */
    void (*begins)(struct session *session, const struct replica_observed *observed);
    /* An EXEC is taken, and the session still has its queued commands and watches. May be NULL. */
    void (*executes)(struct session *session, const struct replica_observed *exec);
};

/* A snapshot is due when the log behind the last one is larger than log_min bytes, and larger than
 * log_ratio percent of it. Then the log is cut behind it: what is newer stays, and log_retain bytes
 * of log at least, for followers that are behind. */
struct replica_snapshot_limits {
    uint64_t log_min, log_ratio, log_retain;
    /* log_min and log_retain rise up to these with the scale of disk_budget.h. 0: they are fixed.
     */
    uint64_t busy_log_min, busy_log_retain;
    /* A snapshot is also due when replaying the log would take longer than this, and longer than
     * loading the last snapshot twice. 0: never. */
    uint64_t replay_ms;
};

/* A command that a client's user may not run: what ACL LOG tells. */
enum replica_context { CONTEXT_TOP_LEVEL, CONTEXT_MULTI, CONTEXT_SCRIPT };
struct replica_forbidden {
    enum acl_verdict verdict;
    enum replica_context context;
    struct bytes object; /* the command, key or channel; lent for the call */
};

/* Unsent output of one client, by its class, beyond which its session ends; 0: no limit. */
struct replica_output_limits {
    size_t normal_bytes, pubsub_bytes;
    bool is_default; /* no operator has set `normal_bytes`, so deliveries may exceed it */
};

/* The memory of all clients together: session/client_memory.h. */
struct client_memory_limit {
    uint64_t total_bytes;   /* 0: no limit */
    bool is_configured;     /* by the operator; otherwise it is what the process can spare */
    uint64_t tracked_bytes; /* of the table of tracked keys, which clients share; 0: no limit */
    uint64_t
        largest_bytes;   /* of the largest client's charge, which do not count toward the total */
    uint64_t free_bytes; /* that the process can still allocate for reads; 0: no limit */
};

/* For search indexes: storages/search/index/host.h. Any member may be NULL or 0. */
struct search_config {
    const struct vector_kernels *kernels;
    bool (*has_room)(void *driver, uint64_t bytes);
    bool (*may_grow)(void *driver, uint64_t bytes);
    /* Whether graphs may still be restored from files, so that linking has to wait. Or NULL. */
    bool (*awaits_graphs)(void *driver);
    /* Called often while a query runs for longer than peers wait for a busy node. Without
     * `keeps_lead`, they may elect another leader meanwhile. Or NULL. */
    void (*note_progress)(void *driver, bool keeps_lead);
    const char *crashing_index; /* for tests and drills: indexing for it fails an assertion */
    const char *crashing_graph; /* likewise: while this index exists, the work on any graph does */
    bool omits_graphs;          /* all vector queries are exact */
    /* For tests: indexing counts as so many times slower, so that a few keys are a large backlog.
     * At most 10,000. */
    uint32_t slowdown;
    uint32_t planted; /* enum search_planted */
    /* The driver calls replica_search_end_iteration(), because it ends several turns in one
     * event-loop iteration. */
    bool ends_iterations;
};

struct replica_config {
    struct raft_config raft; /* its members: the founding's configuration */
    uint64_t node_uuid[2];
    uint64_t nonce; /* random: of this boot's origin */
    uint64_t seed;  /* entry seeds, read seeds */
    uint64_t hash_seed;
    void *script_region; /* storages/core/scripts/scripts.h. NULL: reserved at the first script */
    struct script_watch script_watch; /* for every state that the replica holds */
    /* The last entry in the log whose result this build may not repeat, because a build with
     * another Lua or architecture applied it, or 0. Entries up to this index are neither replayed
     * nor sent to a peer: the snapshot stands for them. */
    uint64_t foreign_script_index;
    /* Outlives the process, if the node is to survive commands that crash it. May be NULL. */
    struct apply_marker *apply_marker;
    /* For a driver that keeps a copy of it: an entry is complete, and a command begins or ends.
     * Other changes only have to be copied before the next output. Both or neither may be NULL. */
    void (*marker_completed)(void *driver);
    void (*marker_running)(void *driver);
    const struct command_registry *registry; /* outlives the replica */
    bool is_witness;                         /* witness.h */
    uint64_t scrub_interval_us;              /* between two reads of a witness's files */
    struct bytes witness_users; /* a witness's own, as users_save() writes them; lent */
    enum replica_read_mode read_mode;
    bool polls_clients; /* the driver serves replica_wanted_poll() */
    uint32_t protocol;  /* the newest peer protocol version of this node; at least LEVEL_FLOOR */
    char cluster[JOURNAL_ID_SIZE]; /* the cluster's id, in the journal's headers */
    bool is_unfounded;             /* the cluster does not exist yet: replica_found() */
    bool is_alone;                 /* as far as is known before the log is read */
    bool expects_cluster_mode;     /* likewise */
    bool has_log;                  /* see journal_config */
    /* A single node whose journal stores nothing. It has no snapshot file, and reads its state for
     * the driver only on request. */
    bool is_memory_only;
    struct storages
        *initial_state; /* for replica_found() of such a node, which takes it; or NULL */
    /* The members that the driver last saw, or NULL. Lent. Used if no file names them any more. */
    const struct members *last_seen;
    /* The cluster began with data: a directory without snapshot and log needs a snapshot, of
     * another node, before it may begin. */
    bool awaits_snapshot;
    enum journal_sync sync;
    bool had_lazy_sync;            /* releases up to 0.24 skipped syncs under this configuration */
    uint32_t journal_segment_size; /* of the first segments; 0: the journal's own choice */
    uint32_t journal_segment_size_max; /* of any; 0: likewise */

    struct replica_snapshot_limits snapshot;
    uint32_t snapshot_part_size; /* bytes, of what is asked for at once of another node's */

    size_t inflight_batches_max; /* sealed and not yet applied, of this node */
    size_t inflight_bytes_max;   /* sealed, open and waiting */
    size_t lag_bytes_max;       /* of entries that it receives beyond the limit of the log's tail */
    uint64_t unsealed_wait_us;  /* before -CLUSTERDOWN (5 s) */
    uint64_t give_up_wait_us;   /* before a sealed batch is given up (30 s) */
    uint64_t sealed_wait_us;    /* before -UNKNOWN (60 s) */
    uint64_t silence_us;        /* of a node, before its waiting clients are given up (10 s) */
    uint64_t output_bytes_soft; /* a client's parsing stops above this much unsent output */
    struct replica_output_limits output_limits;
    size_t query_buffer_limit;
    uint64_t tracked_keys_max; /* tracking.h; 0: no limit */
    uint32_t planted;
    uint32_t planted_source;  /* enum source_planted */
    uint32_t planted_journal; /* enum journal_planted */
    uint32_t planted_witness; /* enum witness_planted */
    uint32_t planted_agent;   /* enum agent_planted */
    uint32_t planted_memory;  /* enum memory_planted */
    struct shard_config shards;
    struct search_config search;

    /* Changes a member's host and port to those at which this client reaches it. May be NULL. */
    void (*address_for)(const struct session *session, struct member *member);
    /* Before replica_found(): why a cluster has not admitted this node yet, which may be empty; or
     * NULL if the node waits for a bootstrap. The function may be NULL too. */
    const char *(*joining_reason)(void *driver);
    /* The driver's admission check (session/admission.c). NULL: it admits every command. */
    struct verdict (*admit)(struct session *session, const struct command *command);
    /* The same for AUTH and HELLO, with their arguments. May be NULL. */
    struct verdict (*admit_login)(struct session *session, const struct command *command,
                                  const struct bytes *args, uint32_t count);
    /* Checks the credentials of AUTH or HELLO without any effect, and sets the user's name. Needed
     * if a transaction can queue such a command before others. */
    struct login (*try_login)(struct session *session, const struct command *command,
                              const struct bytes *args, uint32_t count, struct bytes *name);
    /* Measures memory again before REASON_OUT_OF_MEMORY reaches a client. May be NULL. */
    void (*look_at_memory)(const struct session *session);
    /* Measures the process before a large request is admitted. NULL: all are admitted. */
    void (*measure_process)(void *driver, struct replica_process *process);
    /* Asked between two commands of a client: the turn has lasted so long that the rest of what it
     * sent is to wait for the next one, since the peers have to hear something (SAFETY 16). It only
     * decides when commands run. `session` is NULL for a gateway's reads. NULL: never. */
    bool (*turn_is_long)(void *driver, const struct session *session);
    /* A leader is about to apply entries, which its BUSY must announce if they are slow. The driver
     * may call only replica_presence(). May be NULL. */
    void (*note_commit)(void *driver);
    /* A monotonic clock that times each entry and the load of a snapshot. It only decides when a
     * snapshot is due (replica_snapshot_limits.replay_ms), how much one event-loop iteration
     * applies and indexes, whether a commit is announced, and when a search query times out. NULL:
     * they take no time. */
    uint64_t (*apply_clock_us)(void);
    /* The bytes that the driver holds for a client. NULL: none. */
    size_t (*driver_memory)(const struct session *session);
    size_t (*driver_output)(const struct session *session); /* the unsent output among them */
    /* The client was evicted with this charge: its buffers are freed, and its session ends now. It
     * may happen inside any call, so the driver must not close the session here. May be NULL. */
    void (*evicted)(struct session *session, size_t bytes);
    /* Clients have allocated another part of their limit, and may have freed as much. The driver
     * may correct the limit before it is enforced. `claimed_bytes` are about to be allocated. Or
     * NULL. */
    void (*clients_grew)(void *driver, uint64_t claimed_bytes, struct client_memory_limit *limit);
    /* growth_watch.make_room, for every state that the replica holds. Or NULL. */
    void (*make_room)(void *driver, uint64_t bytes);
    void (*expect_room)(void *driver, int64_t bytes); /* likewise */
    /* Measures how much a large entry of `bytes` may take now (large_entries.h). NULL: any. */
    uint64_t (*measure_room)(void *driver, uint64_t bytes);
    /* Writes were dropped (held_writes.h), and the driver must release the large packets that it
     * has not sent yet. It must not call the replica. Required with make_room or measure_room. */
    void (*dropped_writes)(void *driver, size_t bytes);
    void *driver;
    /* redis.log() of a client's script; the level as Redis has it. NULL: nobody reads it. */
    void (*write_line)(const struct session *session, int level, struct bytes text);
    const struct replica_observer *observer; /* NULL: nobody */
    /* NULL: nobody keeps them. */
    void (*forbidden)(struct session *session, const struct replica_forbidden *forbidden);
    /* Logs in a session that awaits its user. Below LEVEL_OF_USERS, and until the log is read,
     * users are not known: then it is asked again. */
    void (*log_in)(struct session *session, bool users_are_known);
    /* Users changed before replica_session_confirm_login() was complete. The driver clears
     * `authenticated`, or ends the session, if it would no longer admit the client. */
    void (*review_login)(struct session *session);
};
void replica_config_defaults(struct replica_config *config);

struct replica *replica_create(const struct replica_config *config, struct replica_moment moment);
void replica_destroy(struct replica *replica);
/* The cluster that it waited for exists: takes what is its identity in it (raft, node_uuid,
 * cluster) and begins. Its sessions stay. */
void replica_found(struct replica *replica, const struct replica_config *config);

enum replica_state {
    REPLICA_FOUNDING,   /* waits for its cluster; commands answer -LOADING */
    REPLICA_RECOVERING, /* reads its snapshot and its log; commands answer -LOADING */
    REPLICA_RUNNING,
    REPLICA_DAMAGED, /* see replica_trouble(): stays out of the cluster */
};
enum replica_state replica_state(const struct replica *replica);
const char *replica_trouble(const struct replica *replica); /* one line, or NULL */
/* The trouble is that a file could not be read at the start, which says nothing of the next one. */
bool replica_could_not_read(const struct replica *replica);

/* --- events in ------------------------------------------------------------------------------ */

struct session *replica_client_open(struct replica *replica, void *owner,
                                    struct replica_moment moment);
/* `size` bytes were read into session_input_room(). */
void replica_client_received(struct replica *replica, struct session *session, size_t size,
                             struct replica_moment moment);
/* The same in two steps, for a driver that reads from several clients before it runs any command.
 * This call only adds the bytes to the query buffer; replica_client_received() with a size of 0
 * must follow. Any event may parse them, so all later moments must be taken after the read (SAFETY
 * 6). */
void replica_client_buffered(struct replica *replica, struct session *session, size_t size);
/* Ends the client's wait for keys, and its subscriptions once it has no commands left, before any
 * command that is parsed after this call. Its commands that do not block are still answered. The
 * driver must close it if session_waits_for_keys(). May be called from inside a command. */
void replica_client_departs(struct replica *replica, struct session *session,
                            enum session_departure departure);
/* The socket is gone or to be closed. Frees the session. */
void replica_client_close(struct replica *replica, struct session *session);
/* Puts whole replies at the end of a session's output, as a message that nobody asked for. */
void replica_client_push(struct replica *replica, struct session *session, struct bytes message);
/* CONFIG SET of what replica_config began with; for what is parsed from now on. */
void replica_set_query_limit(struct replica *replica, size_t query_buffer_limit);
void replica_set_gateway_config(struct replica *replica, struct gateway_config config);
void replica_set_output_limits(struct replica *replica, struct replica_output_limits limits);
/* Evicts clients at once if they are above it. A new replica has no limit. */
void replica_set_client_memory_limit(struct replica *replica, struct client_memory_limit limit);
/* Frees so much, even from large clients with deliveries. Only to keep the process from ending. */
void replica_evict_spared_clients(struct replica *replica, uint64_t bytes);
/* The bytes that one client holds now. */
size_t replica_client_memory(const struct session *session);
/* Those of all clients when they were last counted, without driver_memory(). */
uint64_t replica_clients_memory(const struct replica *replica);
/* The part of that in deliveries, which the limit for clients does not cover. */
uint64_t replica_owed_memory(const struct replica *replica);
/* The part of that in the cursors of FT.AGGREGATE, which belong to no client. */
uint64_t replica_cursors_memory(const struct replica *replica);
/* The part of them that is in the chunks of large arguments (session/arrival.h). */
uint64_t replica_arriving_memory(const struct replica *replica);
/* Counts a client's memory again, which may evict clients. Call it about once a second. */
void replica_client_recount(struct session *session);
void replica_client_set_no_evict(struct session *session, bool is_on);
/* The session is a Redis replica from now on: it is neither counted nor evicted. */
void replica_client_stop_counting(struct session *session);
/* For tests: while this node leads, a key that is due stays until something is applied or a read
 * meets it. */
void replica_expire_lazily(struct replica *replica, bool lazily);
void replica_set_snapshot_limits(struct replica *replica, struct replica_snapshot_limits limits);
/* Imposes or lifts an enum restriction (storages/core/command/restrictions.h). */
void replica_restrict(struct replica *replica, uint8_t restriction, bool is_imposed);
/* The Redis replicas that count for min-replicas-to-write. REPLICAS_NOT_COUNTED turns it off. */
#define REPLICAS_NOT_COUNTED UINT32_MAX
void replica_set_redis_replicas(struct replica *replica, uint32_t count);
/* Those, and the other members, up or down. RESTRICT_WRITES is in force while that setting exceeds
 * the result. -1: it is off, or the members are not known yet. */
int64_t replica_possible_replicas(const struct replica *replica);
/* Those in force. A cluster that follows a Redis is read-only, and has none. */
uint8_t replica_restrictions(const struct replica *replica);
/* Those that REPLICAOF NO ONE imposes now: none unless this node is a follower of other members. */
uint8_t replica_promotion_restrictions(const struct replica *replica);
/* Why this node should not lead, as its driver sees it: bits of enum raft_unfit but FULL. */
void replica_set_unfit(struct replica *replica, uint32_t unfit, struct replica_moment moment);
/* False while the session should not be read from: back-pressure. */
bool replica_client_may_read(const struct replica *replica, const struct session *session);
/* Whether a long turn has stopped clients between two commands. Then, when a new one has begun and
 * the peers' sockets were read, they go on, before anybody else's commands are read. The client
 * that used up the last turn goes on only at the end of this one. */
bool replica_has_interrupted(const struct replica *replica);
void replica_go_on(struct replica *replica, struct replica_moment moment);
/* Not 0: a command waits until the driver has polled all clients after this call, passed on their
 * input, and returned this number to replica_note_poll(). That function ignores 0. */
uint64_t replica_wanted_poll(const struct replica *replica);
void replica_note_poll(struct replica *replica, uint64_t poll);
/* The driver has sent output: parsing that stopped at the soft bound goes on. */
void replica_client_sent(struct replica *replica, struct session *session,
                         struct replica_moment moment);

/* A whole packet from peer `from`: kind byte and body as replica_packet made it. The bytes lie in
 * `chunk`, of which the replica takes references if it keeps any. */
enum error replica_peer_packet(struct replica *replica, uint32_t from, struct bytes packet,
                               struct chunk *chunk, struct replica_moment moment) MUST_USE;
/* A link came up (resend what may be lost) or went down. */
void replica_peer_link(struct replica *replica, uint32_t peer, bool up,
                       struct replica_moment moment);

/* Asks the other nodes how these keys are used there (storages/generic/eviction.h); false if there
 * is nobody to ask. Answers come into the keys' own access data, or too late. */
bool replica_poll_key_usage(struct replica *replica, struct bytes names);
bool replica_awaits_key_usage(const struct replica *replica, uint64_t now_us);

/* The version of the peer protocol that was agreed upon with this peer. */
void replica_peer_speaks(struct replica *replica, uint32_t peer, uint32_t protocol);
/* Whether this node supports a higher feature level, and knows of no member that does not. */
bool replica_level_may_rise(const struct replica *replica);

void replica_disk_completed(struct replica *replica, const struct disk_completion *completion,
                            struct replica_moment moment);
void replica_tick(struct replica *replica, struct replica_moment moment);
/* Whether this node has sealed a batch that it has not applied yet. */
bool replica_has_batch_in_flight(const struct replica *replica);
/* Optional, before replica_turn_end(): only seals the batch. A driver that then completes its write
 * at once needs no further turn for that event. */
void replica_turn_seal(struct replica *replica, struct replica_moment moment);
/* Ends the turn: seals the batch, applies what is left, sends and persists. */
void replica_turn_end(struct replica *replica, struct replica_moment moment);
/* True if no command of this node waits for anything. After replica_turn_end(), the driver then
 * need not call that again when it has sent the replies. */
bool replica_is_idle(const struct replica *replica);
/* When replica_tick() is due at the latest. */
uint64_t replica_deadline_us(const struct replica *replica);
/* A clean stop: a last durable mark. Then drain disk requests until replica_is_stopped(). */
void replica_stop(struct replica *replica, struct replica_moment moment);
bool replica_is_stopped(const struct replica *replica);

/* --- effects out ---------------------------------------------------------------------------- */

/* The next disk request, or NULL. Lent until its completion. */
const struct disk_request *replica_next_disk(struct replica *replica);

/* A packet for a peer: head, then the spans (entry images in chunks). The driver takes it over:
 * replica_packet_destroy() when sent. */
struct replica_packet {
    uint32_t to;
    bool bulk;
    struct buffer head;
    struct bytes *spans;
    struct chunk **chunks; /* one reference per span */
    uint32_t span_count;
    size_t size; /* head and spans */
    struct replica_packet *next;
};
struct replica_packet *replica_next_packet(struct replica *replica);
void replica_packet_destroy(struct replica_packet *packet);

/* The lowest peer protocol version of a node to which this packet may be sent. */
uint32_t replica_packet_protocol(const struct replica_packet *packet);

/* PACKET_PROFILE belongs to the driver, which also exchanges it while the replica loads. */
struct replica_packet *replica_create_profile_packet(uint32_t to, struct bytes body);
/* False if the packet is of another kind. */
bool replica_read_profile_packet(struct bytes packet, struct bytes *body);

/* What a watchdog says while the driver is inside one long turn (SAFETY 16). A running node has a
 * presence, to be looked at after each turn. The packet is for the control connection; writing it
 * needs no replica, so any thread may. */
struct replica_presence {
    uint64_t term; /* 0: nothing to say */
    uint64_t commit_index;
    uint32_t id;
    bool leads;
    bool works; /* the driver sets it: see RAFT_BUSY_WORKS */
};
struct replica_presence replica_presence(const struct replica *replica);
void replica_write_busy(struct buffer *packet, const struct replica_presence *presence, uint32_t to,
                        uint64_t busy_us);

/* A session whose output grew or whose ending was set since it was last returned; or NULL. */
struct session *replica_next_dirty(struct replica *replica);

/* --- members -------------------------------------------------------------------------------- */

/* The configuration in force (raft_members()); NULL while the log is read. Lent until the next
 * event. */
const struct members *replica_members(const struct replica *replica);
/* True once after each change of it, of whether it is committed, or of whom raft_peers() tells. */
bool replica_members_changed(struct replica *replica);
/* This node is no member any more, for good: it takes no part, and refuses commands. */
bool replica_is_removed(const struct replica *replica);
/* A member has said that the configuration committed at this index does not have this node. */
void replica_note_removed(struct replica *replica, uint64_t members_index);

/* Changes of the members may be asked for on any node: it asks the leader, again and again, until
 * the outcome is known. */
enum replica_change_kind {
    REPLICA_ADD = 1, /* `member` (uuid, host, port, replaces) as a learner that becomes a voter */
    REPLICA_REMOVE,  /* `id`; a leader hands over first */
    REPLICA_PROMOTE, /* `id`, a learner that has caught up, now */
    REPLICA_MOVE,    /* `id` is at `member`'s host and port from now on */
    REPLICA_REPLACE, /* the node at `member`'s host and port, or with its uuid if that is known,
                      * takes the place of `id`: it is let in as a learner, and in the step in which
                      * it becomes a voter `id` goes. Open until that node has asked to be let in;
                      * while no uuid is known no other one is let in either */
    REPLICA_CHANGE_KINDS
};
struct replica_change {
    enum replica_change_kind kind;
    uint32_t id;
    struct member member;
};
enum replica_change_state {
    REPLICA_CHANGE_OPEN,
    REPLICA_CHANGE_DONE,    /* committed; `id` is the member's */
    REPLICA_CHANGE_REFUSED, /* nothing was done; `reason` says why */
    REPLICA_CHANGE_LATE,    /* the outcome is not known within 30 s; `reason` says what is known */
};
enum { REPLICA_REASON_SIZE = 256 };
struct replica_change_status {
    enum replica_change_state state;
    uint32_t id;
    char reason[REPLICA_REASON_SIZE];
};
/* A ticket for replica_change_status(); 0: too many changes are open. */
uint64_t replica_change_members(struct replica *replica, const struct replica_change *change,
                                struct replica_moment moment);
/* Any other state than OPEN is told once: the ticket is gone then. A ticket that nobody asks about
 * goes by itself, some time after its end. */
struct replica_change_status replica_change_status(struct replica *replica, uint64_t ticket);
/* Nobody waits for it any more. What was begun goes on; a node that has not come yet is not awaited
 * in another one's place any more, and the leader is not asked again to add one. */
void replica_change_forget(struct replica *replica, uint64_t ticket);

/* --- snapshots ------------------------------------------------------------------------------ */

/* The driver writes them, the replica says when, checks what was written, and makes it the one to
 * start from:
 *
 *     if (replica_snapshot_is_due(replica)) {
 *         writer = replica_snapshot_begin(replica, options, name)
 *         writes all that snapshot_writer_next() gives to the file `name`, and syncs it: in one go,
 * or a piece now and then while the replica goes on snapshot_writer_destroy(writer)
 *         replica_snapshot_written(replica, error, size, moment)
 *     }
 *
 * A driver that can't keep up with what changes meanwhile holds the replica: replica_hold().
 * Until then the file is nobody's; what a crash leaves of it is removed at the next start. */
enum replica_snapshot_phase {
    REPLICA_SNAPSHOT_LISTING, /* at start: is there one? */
    REPLICA_SNAPSHOT_LOADING, /* at start */
    REPLICA_SNAPSHOT_IDLE,
    REPLICA_SNAPSHOT_WRITING,  /* by the driver */
    REPLICA_SNAPSHOT_CHECKING, /* the written file */
    REPLICA_SNAPSHOT_WAITING,  /* for the log to be durable as far (SAFETY 8) */
    REPLICA_SNAPSHOT_RENAMING,
    REPLICA_SNAPSHOT_CONFIRMING, /* that it stands there under its name */
};

/* One that this node needs of another one, since that has no log any more which goes on where this
 * node's ends. This node's files stay until the other one is whole, verified and durable. */
enum replica_receive_phase {
    REPLICA_RECEIVE_NOTHING,
    REPLICA_RECEIVE_RESUMING, /* what an earlier attempt left is looked at */
    REPLICA_RECEIVE_FETCHING, /* parts come and are written */
    REPLICA_RECEIVE_SYNCING,
    REPLICA_RECEIVE_CHECKING,  /* the file's checksum */
    REPLICA_RECEIVE_UNLOADING, /* the present data is freed */
    REPLICA_RECEIVE_LOADING,   /* the file is read into memory, and its digests are verified */
    REPLICA_RECEIVE_READY,     /* about to take the place of what there is */
};

struct replica_snapshot_status {
    enum replica_snapshot_phase phase;
    struct raft_position position; /* of the present one; index 0: none */
    uint64_t size;                 /* bytes */
    uint64_t log_bytes;            /* of the log behind it */
    uint64_t loaded, load_total;   /* bytes, at start */
    uint64_t made, failed;         /* since the start */
    enum error last_error;         /* of the last one made */
    bool asked_for;

    enum replica_receive_phase receive_phase;
    uint32_t receive_node;                 /* whose */
    struct raft_position receive_position; /* where it ends */
    uint64_t received, receive_total;      /* bytes; total 0: not known yet */
    uint64_t verified;                     /* bytes of it */
    uint64_t receives_failed;
    const char *receive_problem; /* of the last that failed; "" */
    bool is_sending;             /* the present one, to some node, in these seconds */

    uint64_t reloads_failed;    /* of this node's own files, after a failed install */
    const char *reload_problem; /* of the last that failed; "" */
};
/* The node runs but has freed its data to load a snapshot: commands answer -LOADING. */
bool replica_is_unloaded(const struct replica *replica);
/* It is unloaded only to take back a stopped script or transaction, and its clients wait. */
bool replica_rolls_back(const struct replica *replica);
/* It is verifying its files for that, and has not freed its data yet. */
bool replica_verifies_files(const struct replica *replica);
/* The rollback has failed, because its files are unreadable. It is unloaded, but its state is still
 * there, with a part of the unit. */
bool replica_is_stranded(const struct replica *replica);
struct replica_snapshot_status replica_snapshot_status(const struct replica *replica);
/* One is wanted however small the log is: with everything that was committed before it was asked
 * for, unless no leader can be asked for an election time-out. */
void replica_snapshot_ask(struct replica *replica);
/* Takes back one such request whose snapshot has not begun. */
void replica_snapshot_withdraw(struct replica *replica);
/* Another one has to replace the present one, but does not interrupt a restore or a full sync. */
void replica_snapshots_want_after_load(struct replica *replica);
/* While the data is much smaller than a replay would make it, a snapshot is due. */
void replica_snapshot_note_shrink(struct replica *replica, bool has_shrunk);
/* Begins to remove from this node's log and snapshots all values whose deletion is committed, or
 * begins again. It needs a leader, and continues until a snapshot succeeds. */
void replica_erase(struct replica *replica);
bool replica_is_erasing(const struct replica *replica);
bool replica_snapshot_is_due(const struct replica *replica);
/* Requires that one is due, or: a running node that has applied something, in phase IDLE. */
struct snapshot_writer *replica_snapshot_begin(struct replica *replica,
                                               const struct snapshot_options *options,
                                               char name[DISK_NAME_SIZE]);
bool replica_snapshot_may_begin(const struct replica *replica);
/* The part of that which concerns the data: replica_read_state() would return all of it. */
bool replica_state_may_be_saved(const struct replica *replica);
/* While it is written the log grows: so much that somebody should see to it. */
bool replica_snapshot_is_late(const struct replica *replica);
/* By the last measurement, the volume has too little room for the next snapshot. */
bool replica_disk_is_cramped(const struct replica *replica);
/* The one under way is not written on: another one is due at once. */
void replica_snapshot_put_off(struct replica *replica);
/* The same after one request was cancelled: another one follows only if it has another reason. */
void replica_snapshot_abandon(struct replica *replica);
/* Nothing is applied while it is held. */
void replica_hold(struct replica *replica, bool is_held);
/* Optional, before replica_snapshot_written(): the CPU time that the file took to write. */
void replica_snapshot_note_cost(struct replica *replica, uint64_t cost_us);
/* The file is written and durable, or it is not: DISK_FULL, IO, …. */
void replica_snapshot_written(struct replica *replica, enum error error, uint64_t size,
                              struct replica_moment moment);

/* --- what an operator asks of the cluster ------------------------------------------------------
 */

/* It may be asked on any node; the leader carries it out. */
enum replica_operation_kind {
    REPLICA_TRANSFER = 1, /* hand leadership to `node` (0: the best one there is) */
    REPLICA_KEEP,         /* stop handing it over, if that is still possible */
    REPLICA_VERIFY,       /* an entry at which every node tells its full digest (SAFETY 23) */
    REPLICA_SKIP, /* the command that the leader is halted at (halt_status.h), if that is safe */
    REPLICA_SKIP_FORCE, /* the same, although some node may have applied it */
    REPLICA_RETRY,      /* the halted nodes try that command again */
    REPLICA_OPERATION_KINDS
};
struct replica_operation {
    enum replica_operation_kind kind;
    uint32_t node;
    uint64_t timeout_us; /* TRANSFER: given up then; 0: after an election timeout */
    uint64_t index;      /* SKIP, RETRY: of the entry with the command */
};
struct replica_answer {
    enum raft_refusal refusal; /* NONE: it was begun */
    uint32_t leader;           /* that it was asked of */
    uint64_t index; /* VERIFY, SKIP, RETRY: of the entry; a refused SKIP: a node's id, or 0 */
};
/* Asks, from the turn's end on, until a leader answers. Returns its number; the last 16 are
 * remembered. */
uint64_t replica_operate(struct replica *replica, const struct replica_operation *operation);
/* False: not answered yet (or forgotten). */
bool replica_operation_answered(const struct replica *replica, uint64_t number,
                                struct replica_answer *answer);
/* Nobody waits for it any more. */
void replica_operation_forget(struct replica *replica, uint64_t number);

/* Whether a read needs no read index now: on the only voter, by a lease, or in the mode local. */
bool replica_may_read_at_once(struct replica *replica);
/* A linearizable read of nothing, whatever the read mode: it is passed once everything that was
 * committed before it was begun is applied here. */
uint64_t replica_barrier_begin(struct replica *replica);
bool replica_barrier_is_passed(const struct replica *replica, uint64_t barrier);

/* The log survives a power loss up to this index, in every sync mode; 0 unless the node runs. No
 * file may depend on a later entry. raft_persisted_index() may mean only "written". */
uint64_t replica_synced_index(const struct replica *replica);
/* Whether that has reached `index`. If not, it requests a sync: call it again after each event. */
bool replica_sync_through(struct replica *replica, uint64_t index);
/* The nodes, as bits 1 << id, that sync an entry before they acknowledge it. */
uint32_t replica_syncing_peers(const struct replica *replica);

/* --- the full digest (SAFETY 23) ---------------------------------------------------------------
 */

/* At an entry that asks for it nothing more is applied until the driver has begun:
 *
 *     if (replica_verify_is_due(replica)) {
 *         replica_verify_begin(replica)
 *         digest = replica_full_digest(replica)
 *         replica_verify_done(replica, error, digest, moment)
 *     }
 *
 * or reads the state while the replica goes on: replica_read_state(), and snapshot_writer_digest()
 * at the end of that. */
bool replica_verify_is_due(const struct replica *replica);
void replica_verify_begin(struct replica *replica);
/* Over all replicated state, in array order; costs a walk. Not inside of an entry's apply. */
uint64_t replica_full_digest(const struct replica *replica);
struct snapshot_writer *replica_read_state(struct replica *replica,
                                           const struct snapshot_options *options);
/* The others are told, and whoever differs from a majority takes no part any more. */
void replica_verify_done(struct replica *replica, enum error error, uint64_t digest,
                         struct replica_moment moment);
/* What `node` has told of its state at the entry VERIFY with this index; false: nothing yet. */
bool replica_verified(const struct replica *replica, uint32_t node, uint64_t index,
                      uint64_t *digest);
/* Whether this node has passed that entry, and does not compute its digest any more. */
bool replica_verify_is_over(const struct replica *replica, uint64_t index);

/* --- looking at it -------------------------------------------------------------------------- */

struct raft *replica_raft(struct replica *replica);
struct journal *replica_journal(struct replica *replica);
struct storages *replica_storages(struct replica *replica);
/* The rolling digest of all replicated state, origins included: equal at equal applied indexes. */
uint64_t replica_digest(const struct replica *replica);
uint64_t replica_applied_index(const struct replica *replica);
uint64_t replica_origin(const struct replica *replica);       /* 0 while not open */
uint32_t replica_origin_count(const struct replica *replica); /* open in the whole cluster */
/* A leader is known, the origin is open, and the node has not released its clients. */
bool replica_serves(const struct replica *replica);
/* No room for the log's next segment on this node's disk. */
bool replica_disk_is_full(const struct replica *replica);

/* This node's memory as the driver has just measured it (deferral.h). */
struct replica_memory {
    int64_t room_bytes;      /* until writes have to wait or be refused; negative above that */
    int64_t overshoot_bytes; /* how far one command, transaction or script may go beyond that */
    bool evicts;             /* eviction will make room, so writes wait instead of being refused */
    bool has_eviction;       /* this node has sent RAFT EVICT and awaits the reply */
    int64_t import_reserve_bytes; /* of the room, what arriving slots leave free */
};
/* NULL: there is no limit. With one, report again every millisecond while the replica is busy. */
void replica_report_memory(struct replica *replica, const struct replica_memory *memory);

/* The memory of this node's process as the driver has just measured it (smallest_member.h). */
struct replica_process {
    uint64_t process_bytes;   /* the limit of the machine, the control group or the process */
    uint64_t capacity;        /* what the data and one entry may take of it (memory_plan.h) */
    uint64_t data_bytes;      /* in use for what every member holds */
    uint64_t local_bytes;     /* of the capacity, in use for what only this node holds */
    uint64_t arriving_bytes;  /* likewise, for large arguments that every member will get */
    uint64_t untouched_bytes; /* mapped and never used, if that counts against the limit */
};
/* Report regularly. Without any report, the log gets no memory limit from this node. */
void replica_report_process(struct replica *replica, const struct replica_process *process,
                            struct replica_moment moment);
/* The bytes that entries may still add on the smallest member, or UINT64_MAX if that is unknown.
 * It comes from local measurements, so the apply must not use it. */
uint64_t replica_entry_room(const struct replica *replica);
/* The error for what needs the log, where no node that could lead has room for it, or this one has
 * none left to follow; else NULL. */
const char *replica_write_refusal(const struct replica *replica);
/* Whether there is such an error, and another node would take the write. */
bool replica_is_full_alone(const struct replica *replica);
/* The difference between this node's wall clock and the cluster's wall time; 0 if unknown. */
int64_t replica_clock_error_ms(const struct replica *replica);
/* Log time now, for replies that tell a time left and for whatever compares deadlines or stamps
 * with the present. It never goes back. */
int64_t replica_log_ms(struct replica *replica);

/* The timing in force: the cluster's, as the log says; until it does, replica_config's. */
struct replica_timing {
    uint64_t heartbeat_us, election_us;
};
struct replica_timing replica_timing(const struct replica *replica);

/* The next change of role, leader or transfer that is to be told; or false. Of many in one turn the
 * oldest are dropped. */
bool replica_next_change(struct replica *replica, struct raft_change *change);
/* The next lapse that was noticed, of this node or another one (raft.h), to be told; or false. */
bool replica_next_lapse(struct replica *replica, struct raft_lapse *lapse);

/* What this node's disk has lost, and how far it is with getting it back. Texts are lent. */
struct replica_repair {
    const char *damage; /* in the log, found at the start: file, offset, index; "": none */
    const char *notice; /* a harmless fault that was found at the start; "": none */
    bool is_damaged;    /* it neither votes nor leads until a leader has supplied what is lost */
    bool is_marked;     /* after damage: a restart might find it still */
    bool vote_is_lost;  /* it says nothing until all others have told their terms */
    uint32_t untold;    /* then: who has not, as bits 1 << id */
    uint32_t lost_too;  /* who has lost its own as well */
    uint64_t index;     /* of the last entry that this node has durably */
    uint64_t unreadable_index; /* of the log while it runs: handed over, until a snapshot covers it;
                                * 0: all can be read */
};
void replica_get_repair(const struct replica *replica, struct replica_repair *repair);

/* Rows for INFO raft, INFO stats and the simulator's report. */
#define REPLICA_STATISTICS(X)                                                                      \
    X(batches_sealed)                                                                              \
    X(batches_applied)                                                                             \
    X(batches_resent)                                                                              \
    X(batches_duplicate)                                                                           \
    X(batches_given_up)                                                                            \
    X(batches_throttled)                                                                           \
    X(batches_revoked)                                                                             \
    X(batches_deferred)                                                                            \
    X(commands_withdrawn)                                                                          \
    X(given_back)                                                                                  \
    X(publish_direct)                                                                              \
    X(publish_relayed)                                                                             \
    X(publish_relay_dropped)                                                                       \
    X(commands_applied)                                                                            \
    X(commands_skipped)                                                                            \
    X(commands_changing)                                                                           \
    X(reads_immediate)                                                                             \
    X(reads_lease)                                                                                 \
    X(reads_index)                                                                                 \
    X(reads_in_batch)                                                                              \
    X(script_uses_proposed)                                                                        \
    X(ticks_proposed)                                                                              \
    X(elections)                                                                                   \
    X(leader_changes)                                                                              \
    X(clusterdown_replies)                                                                         \
    X(unknown_replies)                                                                             \
    X(origins_opened)                                                                              \
    X(lapses)                                                                                      \
    X(repairs)                                                                                     \
    X(verifications)                                                                               \
    X(entries_applied)                                                                             \
    X(fetches_failed)                                                                              \
    X(snapshot_parts_sent)                                                                         \
    X(snapshot_parts_received)                                                                     \
    X(snapshot_parts_resumed)                                                                      \
    X(snapshots_kept)                                                                              \
    X(snapshots_received)                                                                          \
    X(snapshots_installed)                                                                         \
    X(successor_slowdowns)                                                                         \
    X(reloads)                                                                                     \
    X(rollbacks)                                                                                   \
    X(log_cuts)                                                                                    \
    X(input_bytes)                                                                                 \
    X(commits_announced)                                                                           \
    X(busy_heard)                                                                                  \
    X(packets_in)                                                                                  \
    X(packets_out)                                                                                 \
    X(packets_refused)                                                                             \
    X(error_replies)
struct replica_statistics {
#define REPLICA_STATISTIC(name) uint64_t name;
    REPLICA_STATISTICS(REPLICA_STATISTIC)
#undef REPLICA_STATISTIC
};
struct replica_statistics *replica_statistics(struct replica *replica);
/* Error replies of this node's clients by code; may be zeroed. */
struct reply_error_counts *replica_error_counts(struct replica *replica);
size_t replica_inflight_bytes(const struct replica *replica);
uint32_t replica_inflight_batches(const struct replica *replica); /* sealed, not yet applied */

/* Invariants between the parts; in tests and the simulator after each step. */
void replica_check(const struct replica *replica);

/* The rows that the replica carries out itself (MULTI, EXEC, …): to be put into the registry. */
const struct command_family *replica_family(void);

/* The wall time on which the members agree; this node's own until it knows that. */
int64_t replica_cluster_wall_ms(const struct replica *replica);

/* Rises when "default" or a user with full permissions may have been changed, added or removed. */
uint64_t replica_users_epoch(const struct replica *replica);
/* The session is this user's from now on (storages/core/acl/users.h). */
void replica_session_log_in(struct replica *replica, struct session *session, uint32_t user);
/* Call after that if the login has used a password. */
void replica_session_note_password(struct session *session, struct used_password used);
/* The client was admitted without credentials: see session/provisional_login.h. */
void replica_session_confirm_login(struct replica *replica, struct session *session);
/* The same after replica_session_note_password(), unless the node is known to be up to date. */
void replica_session_confirm_password(struct replica *replica, struct session *session);

/* The first step of RESET. True: the end of the client's subscriptions is now a pending write, and
 * RESET has to wait for it, so that no message follows its reply. */
bool replica_session_unsubscribe(struct replica *replica, struct session *session);
/* RESET: leaves MULTI, unsubscribes from all, back to RESP2 and database 0. */
void replica_session_reset(struct replica *replica, struct session *session);

/* Whether this node has been the leader since it started. */
bool replica_has_led(const struct replica *replica);
/* From now on, in cluster mode, new and blocked commands on this shard's keys get MOVED to this
 * member and are not executed. The member must outlive the replica. NULL ends the redirection,
 * except for the commands that were blocked. */
void replica_redirect_clients(struct replica *replica, const struct shard_member *successor,
                              struct replica_moment moment);
/* Sends a message to this node's subscribers of exactly this channel. It bypasses the log, so other
 * nodes, pattern subscribers and Redis replicas do not get it. */
void replica_publish_locally(struct replica *replica, struct bytes channel, struct bytes text,
                             struct replica_moment moment);
