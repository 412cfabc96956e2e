/* replica_internal.h: the replica's own fields, shared by the files of src/replica. Each later
 * folder declares its functions in a header of its own, which includes that of the folder before.
 */
#pragma once

#include "raft/journal/journal.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/batch.h"
#include "src/replica/state/broadcasts.h"
#include "src/replica/state/compare.h"
#include "src/replica/state/disk_budget.h"
#include "src/replica/state/free_memory.h"
#include "src/replica/state/gather.h"
#include "src/replica/state/halt_state.h"
#include "src/replica/state/log_clock.h"
#include "src/replica/state/name_case.h"
#include "src/replica/state/origins.h"
#include "src/replica/state/pacing.h"
#include "src/replica/state/proposer.h"
#include "src/replica/state/replica.h"
#include "src/replica/state/snapshot.h"
#include "src/replica/state/tracked_keys.h"
#include "src/replica/state/watches.h"
#include "src/replica/state/write_durations.h"
#include "storages/core/keyspace/waiters.h"

struct table;
struct gateway;
struct gateway_callbacks;
struct rdb_reader;
struct remote;
struct replay;
struct request;
struct search_host;
struct shard_envelope;
struct shard_links;
struct shard_relay;
struct snapshot_skim;

enum { ARGS_ON_ROW = 64 };

/* Ids of the commands that the intake itself carries out. */
enum { ID_MULTI = 690, ID_EXEC, ID_DISCARD, ID_WATCH, ID_UNWATCH };
enum { ID_QUIT = 703 };
enum {
    ID_AGENT = 760,
    ID_AGENT_PING,
    ID_AGENT_RESUME,
    ID_AGENT_ROUND,
    ID_AGENT_END,
    ID_AGENT_STATE,
    ID_AGENT_HELP,
};

/* A disk request of the replica's own. */
struct own_request {
    struct disk_request request;
    uint64_t order;    /* of asking: they are handed out so */
    bool queued, open; /* not yet handed out; not yet completed */
};

enum {
    SNAPSHOT_READS = 2,
    SNAPSHOT_LEFTOVERS_MAX = 16,
    RECEIVE_WINDOW = 8, /* parts that are asked for or being written */
    SEND_READS = 4,
    SNAPSHOT_PART_SIZE_MAX = 4 * 1024 * 1024, /* a node asks for no more at once */
};

/* The replica's own disk requests, each with a place of its own. */
enum own_slot {
    SLOT_CHECK = 0,                          /* READs: the load at start; a file's head and end */
    SLOT_FILE = SLOT_CHECK + SNAPSHOT_READS, /* LIST, RENAME, REMOVE; the SYNC of what came */
    SLOT_SKIPS,    /* the READ and the REPLACEs of the file of that name */
    SLOT_RECEIPTS, /* WRITEs of their receipts */
    SLOT_RELOAD,   /* READs of snapshot.rdb after a failed install, or by a witness's scrub */
    SLOT_SPACE,    /* LISTs that measure the free space */
    SLOT_PARTS,    /* WRITEs of received parts */
    SLOT_LOAD = SLOT_PARTS + RECEIVE_WINDOW, /* READs of what was received */
    SLOT_SEND = SLOT_LOAD + SNAPSHOT_READS,  /* READs of what others ask for */
    OWN_SLOTS = SLOT_SEND + SEND_READS,
};

/* Their numbers begin here; the journal's are below (raft/types/disk.h). */
static const uint64_t OWN_REQUESTS = 1ull << 63;
/* The pause after a failed snapshot if the current file must be replaced. */
static const uint64_t SNAPSHOT_RETRY_SOON_US = 1000 * 1000;

/* Which file it is: no two nodes' are equal. */
struct snapshot_file {
    struct raft_position position; /* index 0: none */
    uint64_t size;                 /* bytes; 0: not known */
    uint64_t check;                /* the checksum at its end */
};

/* snapshot.rdb and what becomes it (snapshots.c). */
/* erasure.c: what it is waiting for. */
enum erasure_phase {
    ERASURE_NONE,
    ERASURE_BARRIER,    /* the deletions that were committed before it began are applied */
    ERASURE_SEGMENT,    /* the log is in a blank segment, and all entries before that are applied */
    ERASURE_SNAPSHOT,   /* a snapshot covers them, and the followers have them */
    ERASURE_COMPACTION, /* their segments are gone */
    ERASURE_REMOVAL,    /* older snapshots and corrupt files are gone */
    ERASURE_LISTING,
};
struct erasure {
    enum erasure_phase phase;
    uint64_t barrier, snapshots_made, until_us;
};

struct snapshots {
    enum replica_snapshot_phase phase;
    struct own_request requests[OWN_SLOTS];
    uint64_t order;                         /* of the newest of them */
    uint32_t queued_count;                  /* of them that are not handed out yet */
    char *rooms[SNAPSHOT_READS];            /* that SLOT_CHECK reads into */
    enum error read_errors[SNAPSHOT_READS]; /* how they ended, while a file is checked */
    uint64_t read_sizes[SNAPSHOT_READS];

    /* The present one; index 0: none. */
    struct raft_position position;
    uint64_t size, check;
    struct members members; /* its configuration */
    bool is_foreign;        /* at start: another node's, it may be ahead of this node's log */
    bool is_damaged;        /* what stands under its name; until it is set aside */
    uint64_t aside_us;      /* not before that, after a failure */
    bool may_be_missed;     /* it was damaged, and may have been ahead of the log */
    bool outran_log;        /* at start: a power failure left it ahead of an unsynced log */
    bool log_differs;       /* at start: the log has another entry where it ends */
    bool could_not_read;    /* at start: see replica_could_not_read() */
    bool is_awaited;        /* at start: from another node, before anything else */
    bool is_known;          /* to the core */
    bool is_unsure;         /* its name may be another file's by now */
    uint64_t generation;    /* counts what took its name */
    uint64_t looked_bytes;  /* log_bytes when it was last looked whether the log can be cut */

    /* Loading. */
    struct rdb_reader *reader;
    struct snapshot_skim *skim; /* instead, on a witness */
    uint64_t asked, fed;        /* offsets */
    struct snapshot_head head;
    bool head_is_read;
    enum error head_error; /* then: NONE, or why there is none */

    /* Making. */
    struct raft_position next;
    bool next_is_received;
    bool is_out_of_step; /* the newest one: the next comes at this node's part of the limit */
    uint64_t next_size, next_bytes; /* of the file; log_bytes when it was begun */
    char next_name[DISK_NAME_SIZE];
    uint64_t log_bytes;             /* of the entries applied so far */
    uint64_t snapshot_bytes;        /* of log_bytes the snapshot covers */
    uint64_t flush_index;           /* of the last entry whose flush has deleted keys */
    uint64_t log_us;                /* the time that applying the entries has taken so far */
    uint64_t snapshot_us, next_us;  /* log_us when the present and the next snapshot began */
    uint64_t cost_us, next_cost_us; /* CPU time to write the present and the next one; 0: unknown */
    uint64_t load_us, load_bytes;   /* the time and the size of the last load */
    uint32_t ask_count;             /* replica_snapshot_ask() since the last one began */
    bool has_one_reason;            /* the one under way: a single request, and nothing else */
    bool asked_for;                 /* by an operator: at once, but */
    uint64_t asked_barrier;  /* with all that was committed then: behind this one (0: not begun), */
    uint64_t asked_until_us; /* or without it from then on, where no leader answers */
    bool is_wanted;          /* for what was found out, until there is one; see retry_us */
    bool is_needed;          /* likewise, and it cannot wait for a restore or a full sync */
    uint64_t retry_us;       /* not before that, after a failure */
    enum error last_error;
    uint64_t made, failed;
    bool has_shrunk; /* replica_snapshot_note_shrink() */
    struct erasure erasure;

    /* Temporary files that nobody wants any more: to be removed. */
    char leftovers[SNAPSHOT_LEFTOVERS_MAX][DISK_NAME_SIZE];
    uint32_t leftover_count;
};

enum verify_phase { VERIFY_NONE, VERIFY_DUE, VERIFY_RUNS };

/* roles.c. Sets of nodes are bits 1 << id. */
struct roles {
    uint32_t reported;           /* the peers that have told their role over the present link */
    uint32_t reported_witnesses; /* those of them that are witnesses */
    uint32_t in_effect;          /* replica_witnesses() as the core knows it */
    bool is_outdated;
    enum source_phase reported_phase; /* the last one that was sent to all witnesses */
};

/* disk_space.c */
struct disk_space {
    bool is_measured;
    uint64_t capacity, dump_bytes; /* see struct disk_usage */
    struct disk_budget budget;

    /* The state at the last LIST and at the last update. */
    uint64_t listed_us, listed_bytes, listed_generation;
    uint64_t updated_us, updated_bytes;
    uint64_t recent_bytes, counted_bytes; /* the log's recent growth, and its total until then */
    bool was_full;                        /* journal_is_full() */
    bool is_outdated;

    bool needs_compaction; /* the log is too large or the disk is full, and compaction would help */
    uint64_t needed_us;    /* since when, or since the last snapshot if that is later */
    uint32_t failures;     /* of snapshots in a row, while space was short */
    bool wants_snapshot;   /* the current snapshot does not cover enough of the log */
    bool expects_space;    /* compaction is needed, and there is no reason yet to give up on it */
    bool drops_entries;    /* follower: the log may not grow until it is compacted */
    uint64_t lagging_index; /* leader: keep the log after this index; UINT64_MAX: no such need */

    /* An entry that is in the log and finds no space blocks all later ones, so near the end of the
     * volume a batch is sealed only if the log's files can take it. */
    bool is_nearly_full;
    uint64_t batch_max; /* bytes */

    /* Write rates in bytes per second, by node. An entry is valid until until_us. */
    struct {
        uint64_t rate, until_us;
    } rates[RAFT_NODES_MAX + 1];
    bool has_sent_rate;
    uint64_t rate;                  /* the lowest valid one */
    uint64_t open_bytes_max;        /* of the open batch, which grows while it is throttled */
    uint64_t sealed_bytes;          /* of all batches of this node */
    uint64_t batch_us, batch_bytes; /* the last throttled batch */
};

/* Sessions that something comes back to; each is held. */
struct session_list {
    struct session **at;
    uint32_t count, capacity;
};

/* client_memory.c */
struct client_memory {
    struct client_memory_limit limit;
    uint64_t total_bytes, evictable_bytes; /* of all charges, and of those in the heap */
    uint64_t allocated_bytes;              /* the part of the total that the replica holds */
    uint64_t arriving_bytes;               /* the part of that which is in chunks */
    uint64_t owed_bytes;                   /* in deliveries, and not in the total */
    struct session **heap;
    uint32_t heap_count, heap_capacity;
    uint64_t grown_bytes;           /* the sum of all increases of charges */
    uint64_t swept_bytes, swept_us; /* that sum and the time at the last sweep */
    uint64_t reported_bytes;        /* that sum at the last call of clients_grew() */
};

/* tracking.c */
struct tracking {
    uint32_t clients; /* that have it on */
    struct tracked_keys keys;
    struct broadcasts broadcasts;
    uint64_t barrier, asked_us; /* passed: what was shown until it was begun is current */
    uint32_t unanswered;        /* intervals that it has been waited for */
    bool is_cut_off;            /* and the clients were told to forget everything */
    bool has_lost_slots;        /* and the broadcast clients have not been notified yet */
    bool has_new_protocols;     /* a client with TRACKING_MISSED has run HELLO */
    struct buffer text;         /* scratch */
};

/* What the apply reports to the gateways of other shards (remote/listening.h). */
struct taps {
    bool has_changes;        /* some origin gets the names of changed keys */
    bool is_state_new;       /* the storages were replaced, and have not been told yet */
    struct backlog *backlog; /* owned; NULL unless slots have just arrived */
};

/* What this node knows of its own memory limit (deferral.h); not replicated. */
struct deferral {
    bool is_limited; /* the driver has reported a maxmemory */
    bool evicts;     /* eviction will make room */
    bool is_full;    /* memory was above the limit */
    bool is_settled; /* nothing was in flight or waited to be freed: `is_full` can be trusted */
    bool has_eviction;
    bool is_holding;       /* deferred commands are in the open batch, which waits */
    uint64_t index;        /* of the entry in which they were deferred */
    uint64_t remote_index; /* of the last entry that returned a gateway's command for that reason */
    int64_t ceiling, overshoot, import_reserve;
    int64_t withheld; /* the part of the ceiling that only a single command may use */
};

/* drain.c: a leader announces the commit index before an apply that is likely to be slow. */
struct announcements {
    uint64_t slow_us;      /* by which the latest entries were slow; 0: nothing is announced */
    uint64_t queued_index; /* the commit index of the last announcement */
    uint64_t sent_index;   /* of the last one that the driver has had the chance to send */
};

/* packets.c */
struct outgoing_packets {
    struct replica_packet *packet_first, *packet_last;
    struct waiting_packet *held; /* packets that wait for the disk, in order of wait_for */
    uint32_t held_count, held_capacity;
};

/* read_index.c, reads.c */
struct read_indexes {
    uint64_t next_context;    /* of this turn's request */
    bool context_wanted;      /* some read of this turn waits for it */
    bool read_met_deadline;   /* some read waits for a tick: it needs another request */
    uint64_t granted_context; /* the newest request that was granted, applied or not */
    uint64_t ready_context;   /* reads with a context not above it may run */
    uint64_t asked_us;        /* when the newest request was sent */
    uint64_t asked_context;
    struct granted_read *granted; /* granted, index not yet applied */
    uint32_t granted_count, granted_capacity;
    uint64_t leader_stamp_ms; /* the leader's present time with the newest granted read */
    uint64_t barrier_context; /* the newest barrier's */
    uint64_t oldest_login_barrier, oldest_login_us; /* provisional_login.c */
};

/* write_order.c */
struct write_order {
    uint64_t wanted_poll, finished_poll; /* numbers: see replica_wanted_poll() */
    uint64_t held_barrier;               /* the newest that a write has waited for in admission */
    uint64_t resumed_context;            /* the writes that waited for it have been admitted */
};

/* time.c */
struct log_time {
    uint64_t clock_told_us;   /* when the others were last told of it */
    uint64_t keen_until_us;   /* it had blocked stream readers shortly before this time */
    uint64_t present_told_ms; /* the latest present that a reply was counted from */
    uint64_t
        present_told_us; /* the moment (replica->now) it was found out for; 0: state is newer */
    int64_t gap_ms;      /* between wall clock and boot clock, as of the last look */
};

/* digests.c */
struct state_digests {
    struct compare compare;  /* rolling digests */
    struct compare verified; /* full ones, at entries that ask for them */
    enum verify_phase verify_phase;
    uint64_t verify_index;    /* of the entry, while its phase is not NONE */
    uint64_t verify_proposed; /* leader: of the last one */
};

/* What earlier folders need of search/search_internal.h. */
struct search_link {
    struct search_host *host; /* owned */
    bool has_work;            /* the next iteration should follow at once */
    bool holds_apply;         /* until indexing has caught up with the writes */
};

/* Calls into later folders, where the recursion is real: the core's output starts work there, and
 * that work steps the core again. replica_create() sets them. Only `published` is called per
 * command, and only with several shards; `begin_answer` for each blocked client that is served. The
 * last two are for search queries, scripts, and the other commands of clients that query.
 * `admit_usage` is for scripts, EXEC and OBJECT. */
struct replica_callbacks {
    void (*snapshot_installed)(struct replica *replica);
    /* For the core, or for a halted node. */
    void (*snapshot_wanted)(struct replica *replica, const struct raft_wanted *wanted);
    /* Makes a RAFT_SNAPSHOT message name the file that its receiver is to fetch. */
    void (*choose_offer)(const struct replica *replica, struct raft_message *offer);
    bool (*receives_snapshot)(const struct replica *replica);
    void (*elected)(struct replica *replica);
    void (*members_changed)(struct replica *replica);
    struct verdict (*admit_usage)(struct replica *replica, struct session *session,
                                  const struct request *request);
    bool (*review_script)(struct replica *replica, struct reply *reply, size_t mark,
                          bool may_repeat);
    bool (*combine_usage)(void *replica, const struct command_call *call, uint32_t *figure);
    bool (*is_replaying)(const void *replica);
    void (*published)(void *replica, struct bytes channel, struct bytes text);
    struct waiter_answer (*begin_answer)(void *replica, const struct waiter_client *client);
    struct verdict (*admit_query)(struct replica *replica, struct session *session,
                                  const struct request *request);
    /* Runs the call. Returns false if it is deferred: its output does not count. */
    bool (*run_query)(struct replica *replica, struct session *session, struct command_call *call);
    void (*take_rounds)(struct replica *replica, struct session *session); /* of an agent */
    const struct gateway_callbacks *gateway; /* session/session_internal.h */
};

/* snapshot/rollback.c. In every phase but the first, the node is unloaded. */
struct rollback {
    enum {
        ROLLBACK_NONE,
        ROLLBACK_WAITS, /* until nothing reads the old data any more */
        ROLLBACK_RELOADS,
        ROLLBACK_FAILED, /* the node goes on like any other that has no data */
    } phase;
    bool keeps_data; /* it is freed only when the files have been verified, or a snapshot is here */
    bool holds_all;  /* even AUTH waits, because the unit may have changed users or settings */
    uint64_t digest; /* the rolling digest before the last unit that was stopped or omitted */
    uint64_t began_us, outage_us; /* of the last rollback */
    uint64_t proposed_index;      /* leader: of its last SKIP_STOPPED entry */
};

/* "Written by" names the owners of the fields after it, which tests/purity/owners.py enforces. The
 * types behind most pointers are defined in later folders, so that earlier ones cannot use them. */
struct replica {
    /* Written by: replica.c, clients.c, consensus/, session/tracking.c,
     * snapshot/snapshot_schedule.c */
    struct replica_config config;

    /* Written by: replica.c */
    const struct replica_callbacks *callbacks;
    bool stopping;
    bool expires_lazily;              /* no tick is proposed for keys alone */
    struct replica_timing own_timing; /* of replica_config; in force is config.raft's */
    struct members founders;          /* config.raft.members points here */
    struct random random;
    struct table *sessions; /* by id */
    struct scan_memory *scans;

    /* Written by: cluster/usage_polls.c, remote/reads.c, replica.c */
    struct usage_polls *usage_polls;
    struct usage_poll *script_poll; /* of the running script, if it has asked for a key */

    /* Written by: replica.c, consensus/consensus_internal.h, cluster/changes.c,
     * snapshot/snapshots.c */
    struct replica_moment now;   /* of the event being handled */
    struct replica_moment first; /* of the turn's first event */

    /* Written by: replica.c, recovery.c, state/replica_state.c */
    enum replica_state state;
    char trouble[768];
    char damage[640];    /* what the journal found at the start; "": none */
    bool more_recovered; /* the journal has more for us at once */

    /* The event-loop iteration. */
    /* Written by: timers.c, clients.c, drain.c, events.c, consensus/consensus_internal.h */
    bool turn_begun;
    bool turn_had_input;  /* some client's bytes came in this turn */
    uint64_t ticked_us;   /* the last replica_tick() */
    uint64_t turn_log_us; /* snapshots.log_us at the end of the last turn */
    uint64_t obstacle_us; /* since when the open batch can't be sealed; 0: it can */
    bool is_held;         /* by its driver: nothing is applied */
    uint64_t persisted_told;
    struct announcements announcements;
    bool link_up[RAFT_NODES_MAX + 1];
    struct pre_votes *pre_votes;

    /* Written by: snapshot/, recovery.c */
    struct raft *raft; /* NULL until the hard state is recovered */
    struct journal *journal;

    /* The replicated state. */
    /* Written by: state/replica_state.c, replay.c, snapshot/unload.c */
    struct storages *storages;
    struct origins origins; /* replicated state */

    /* Written by: state/replica_internal.h */
    uint64_t applied_index;
    uint64_t applied_term, applied_hash; /* of that entry; see replica_set_applied() */

    /* Written by: state/proposer */
    struct proposer proposer;

    /* Written by: state/ */
    struct gather gather;
    struct pacing pacing;
    struct watches watches;
    struct outgoing_packets outgoing;
    struct bytes *args; /* scratch for decoding */
    uint32_t args_capacity;
    struct duration_buckets write_durations;

    /* Written by: consensus/step.c */
    bool leading; /* as a data node: a witness proposes nothing */
    uint64_t leading_term;
    uint32_t known_leader; /* 0 also while a witness leads */
    uint64_t known_term;
    uint64_t elected_us; /* when this node last learned of a new leader */
    struct core_reports *reports;

    /* Written by: consensus/ */
    struct origins tail_origins;       /* leader: including the uncommitted tail */
    uint64_t tick_index;               /* the last tick proposed */
    uint64_t level_index, clock_index; /* the last LEVEL and CLOCK, likewise */
    uint32_t keen_nodes;               /* bit set: they want to hear of every commit at once */
    uint32_t tracking_nodes;           /* those of them with client-side caches or local reads */
    struct contention *contention;
    uint32_t turned_away; /* leader: bits of nodes whose batches it could not take just then */
    uint64_t unsynced_until_us[RAFT_NODES_MAX + 1]; /* durability.c; 0: that peer syncs */
    struct log_clock clock;
    struct cluster_memory *memory;
    struct free_memory free_memory;

    /* Written by: consensus/, cluster/ */
    uint64_t heard_index;                /* leader: the last HEARD */
    uint32_t speaks[RAFT_NODES_MAX + 1]; /* the peer protocol's version; 0: not heard of */

    /* Written by: consensus/, apply/remote.c */
    struct deferral deferral;

    /* Written by: consensus/, witness/fetch.c */
    struct witness *witness;

    /* Written by: consensus/, replica.c, drain.c, events.c, timers.c */
    struct disk_full *disk_full;
    struct availability availability;
    uint64_t tick_asked_us;
    int64_t tick_asked_ms; /* the log time that this request was for */

    /* Written by: consensus/time.c, state/replica_internal.h, session/tracking.c */
    struct log_time time;

    /* Written by: consensus/, session/, replica.c, events.c */
    struct read_indexes reads;

    /* Written by: session/write_order.c */
    struct write_order write_order;

    /* Written by: session/, clients.c, replica.c */
    uint64_t next_session;
    struct session_list readers;   /* whose reads wait for an index */
    struct session_list departing; /* for replica_order_departures() */
    struct session_list asking;    /* whose LOCAL commands have no answer yet: asked now and then */
    struct session_list paused;
    bool turn_was_long; /* some of the paused wait for the next turn only */
    struct session *dirty_first, *dirty_last;
    uint64_t waiting_bytes; /* of all sessions' waiting reads and replies */
    struct client_memory client_memory;
    struct tracking tracking;
    uint32_t pause_seen;    /* the newest CLIENT PAUSE that the open batch was looked through for */
    uint64_t memory_index;  /* the index applied when memory was looked at for a refusal */
    struct storages *early; /* of subscriptions.c, while the log is read; else NULL */
    bool has_published_early;             /* there, so that no other shard has got the message */
    const struct shard_member *successor; /* replica_redirect_clients(), or NULL */

    /* Written by: session/driver_checks.c */
    uint8_t restrictions;    /* see replica_restrictions() */
    uint32_t redis_replicas; /* see replica_set_redis_replicas() */

    /* Written by: consensus/held_writes.c */
    bool may_drop_writes;

    /* Written by: search/ */
    struct search_link search;

    /* Written by: cluster/, replica.c, recovery.c */
    struct membership *membership;
    bool is_removed;
    uint64_t led_us;    /* when there was last a leader; UINT64_MAX: its clients are given up */
    bool was_sidelined; /* liveness.c: its clients were released for that reason */
    struct eviction_poll *eviction_poll;

    /* Written by: cluster/liveness.c, consensus/leader.c */
    uint64_t released[RAFT_NODES_MAX + 1]; /* leader: by node: the origin in the last RELEASE */

    /* Written by: halt/, search/crashes.c, replica.c */
    struct halt halt;

    /* Written by: snapshot/ */
    struct snapshot_sender *sender;
    struct catch_ups *catch_ups;
    struct successor_pace *successor_pace;
    bool is_unloaded;          /* reload.c: `storages` has no keys and no scripts */
    uint64_t unreadable_index; /* no record of the log can be read there; 0: all is well */
    uint32_t fetches_failed_in_row;

    /* Written by: snapshot/, witness/fetch.c */
    struct snapshot_receiver *receiver;

    /* Written by: snapshot/, witness/fetch.c, state/own_requests.c, halt/halt.c, events.c,
     * recovery.c */
    struct snapshots snapshots;

    /* Written by: snapshot/, consensus/throttle.c */
    struct disk_space disk_space;

    /* Written by: snapshot/rollback.c, snapshot/unload.c */
    struct rollback rollback;

    /* Written by: snapshot/unload.c, snapshot/rollback.c, reload.c, timers.c */
    struct reload *reload;
    size_t reload_kept_bytes; /* of the ledgers in the state that is being built */
    bool more_to_free;        /* detached values wait for turns without entries */

    /* Written by: witness/scrub.c */
    struct witness_scrub *scrub;

    /* Other shards. The pointers are owned, and NULL until they are needed. */
    /* Written by: shards/ */
    struct shard_links *shard_links;
    struct shard_relay *shard_relay;
    uint64_t relay_serial; /* of the last message below LEVEL_OF_LASTING_RELAY (relay.c) */
    bool has_skipped_early_messages;

    /* Written by: remote/, apply/remote.c, state/replica_state.c */
    struct remote *remote; /* serves the gateways of all shards */
    uint64_t remote_bytes; /* of the results that `remote` keeps */
    struct taps taps;

    /* Written by: gateway/ */
    struct gateway *gateway; /* takes the commands of standalone clients to their shards */

    /* Written by: digests.c, consensus/leader.c, snapshot/unload.c */
    struct state_digests digests;

    /* Written by: operations.c */
    struct admin_requests *admin;

    /* Written by: session/rights.c */
    uint64_t users_epoch; /* see replica_users_epoch() */
    bool has_early_login; /* a session may have logged in by users that are not applied yet */

    /* Requests that are carried out later, scratch space, and counters. */
    /* Written by: all */
    bool tick_wanted;       /* a read met a deadline */
    uint32_t notify_nodes;  /* bit set: in this drain something was committed that concerns them */
    struct roles roles;     /* only `is_outdated`, outside consensus/roles.c */
    char refusal_text[832]; /* holds the text of a verdict that is not a constant */
    char redirection_text[SLOT_REDIRECTION_SIZE]; /* the last MOVED */
    struct replica_statistics statistics;
    struct reply_error_counts error_counts;
};

/* --- requests --------------------------------------------------------------------------------- */

/* A client's command, with what its session had selected when it was parsed. */
struct request {
    const struct command *command;
    const struct bytes *args; /* lent; args[0] is its name */
    uint64_t name_case;       /* how the client typed the name, if args has the row's */
    uint32_t count;           /* of args */
    uint8_t db, protocol;
    bool silent; /* CLIENT REPLY OFF or SKIP */
    bool in_group;
    bool is_tracked; /* what it reads is noted (tracking.h), if it reads */
    bool is_trial;   /* command_call.is_trial */
    bool has_waited; /* for the read index of its trial */
    bool no_touch;   /* command_call.no_touch */
    bool is_judged;  /* it stands for a command that its user may run, and needs no rights itself */
    bool is_substitute; /* command_call.instead of another request */
};

static inline uint64_t request_name_case(const struct request *request) {
    return request->name_case | name_case_of(request->args[0]);
}

/* The state is now that of this position. The next reply that needs the time determines it anew. */
static inline void replica_set_applied(struct replica *replica, struct raft_position position) {
    replica->applied_index = position.index;
    replica->applied_term = position.term;
    replica->applied_hash = position.hash;
    replica->time.present_told_us = 0;
}

static inline void replica_advance_applied(struct replica *replica,
                                           const struct entry_header *header) {
    CHECK(header->index == replica->applied_index + 1);
    replica_set_applied(
        replica,
        (struct raft_position){.index = header->index, .term = header->term, .hash = header->hash});
}

/* The reader of a full sync or a restore is in no snapshot and no digest, so neither may begin. */
static inline bool replica_loads_source(const struct replica *replica) {
    return storages_loads_file(replica->storages);
}

/* replica_config.apply_clock_us, or 0 without one. */
static inline uint64_t replica_work_clock_us(const struct replica *replica) {
    return replica->config.apply_clock_us == NULL ? 0 : replica->config.apply_clock_us();
}

/* --- packets.c -------------------------------------------------------------------------------- */

/* The numbers are the wire's: new ones at the end, and presence.c says since which version. */
enum packet_kind {
    PACKET_RAFT = 1,
    PACKET_FORWARD, /* 7 zero bytes, then an entry image */
    PACKET_EXPECT,  /* origin, number: the leader wants this batch next */
    PACKET_ORIGIN,  /* an origin's body: please open */
    PACKET_TICK,    /* please move log time */
    PACKET_DIGEST,  /* index, digest: the sender's state there (compare.h) */
    PACKET_FULL,    /* term, 1 or 0: its leader's disk is full, and nobody (or somebody) has room */
    PACKET_CHANGE,  /* a change of the members that somebody asks for (changes.c) */
    PACKET_CHANGED, /* what has become of it */
    PACKET_SNAPSHOT_ASK,   /* a piece of the receiver's snapshot.rdb, please (snapshot_send.c) */
    PACKET_SNAPSHOT_PART,  /* here it is */
    PACKET_SNAPSHOT_GONE,  /* that file is not here, or not any more */
    PACKET_OPERATION = 20, /* number, timeout, node, kind: an operator asks the leader */
    PACKET_ANSWER,         /* number, index, refusal: what became of that */
    PACKET_VERIFIED,       /* index, digest: as DIGEST, but the full one */
    PACKET_CLOCK = 30,     /* log time (0: it knows none), wall time: the sender's */
    PACKET_USES_ASK = 40,  /* how are these keys used on your node? (eviction_poll.c) */
    PACKET_USES,           /* like this */
    PACKET_USAGE_POLL,     /* the same question for OBJECT, by the keys' names (usage_polls.c) */
    PACKET_USAGE_ANSWER,
    PACKET_HALT = 50, /* how far the sender has applied, and where it is halted (halt_decision.c) */
    PACKET_SKIPS,     /* committed decisions about entries that follow (skips.h) */
    PACKET_THROTTLE = 60,  /* the write rate that the sender's disk can take (disk_space.c) */
    PACKET_UNSYNCED = 70,  /* the sender acknowledges entries without a sync (durability.c) */
    PACKET_PROFILE = 80,   /* the sender's client addresses; the driver writes and reads it */
    PACKET_SETTLED = 90,   /* index, changes: no write from before them is in flight (settling.c) */
    PACKET_RELAYED = 95,   /* another shard has acknowledged messages (shards/relay_internal.h) */
    PACKET_CAPACITY = 100, /* the sender's struct member_memory (smallest_member.h) */
    PACKET_FREE_MEMORY,    /* the sender's struct free_memory_report (fullest_member.h) */
    PACKET_CATCH_UP = 105, /* the progress of a node that is catching up (catch_up.c) */
    PACKET_DISK = 110,     /* the sender's struct disk_report (disk_watch.c) */
    PACKET_WITNESS = 120,  /* the sender is a witness, and has this wall time (roles.c) */
    PACKET_DATA_REPORT,    /* to a witness: the sender's indexes and settings (roles.c) */
    PACKET_REMOTE = 130,   /* between a gateway and its own shard's leader (remote/protocol.h) */
    PACKET_SCRIPT_USES = 140, /* the SHAs of scripts that have run as reads (script_uses.c) */
};

enum { PACKET_FORWARD_HEAD = 8 };
void replica_send(struct replica *replica, struct replica_packet *packet, uint64_t wait_for);
struct replica_packet *packet_create(uint32_t to, bool bulk, enum packet_kind kind);
void packet_add_span(struct replica_packet *packet, struct bytes span, struct chunk *chunk);
/* Queues the held packets whose log writes are durable now. */
void replica_release_held(struct replica *replica);
void replica_clear_packets(struct replica *replica);
/* Discards the packets of this kind that the driver has yet to fetch. */
void replica_discard_packets(struct replica *replica, uint8_t kind);

/* apply_marker.running */
static inline void replica_mark_running(struct replica *replica, uint32_t running) {
    replica->halt.marker->running = running;
    if (replica->config.marker_running != NULL)
        replica->config.marker_running(replica->config.driver);
}

/* See replica_config.turn_is_long. */
static inline bool replica_turn_is_long(const struct replica *replica,
                                        const struct session *session) {
    const struct replica_config *config = &replica->config;
    return config->turn_is_long != NULL && config->turn_is_long(config->driver, session);
}

/* Whether a command that has waited for the cluster since then gets its error. */
static inline bool replica_is_overdue(const struct replica *replica, uint64_t since_us) {
    return replica_has_waited(replica, since_us, replica->config.unsealed_wait_us);
}

/* --- replica_state.c -------------------------------------------------------------------------- */
void replica_fail(struct replica *replica, const char *format, ...) PRINTF_LIKE(2, 3);
/* Scratch for `count` decoded arguments and the name. */
struct bytes *replica_args(struct replica *replica, uint32_t count);
/* An origin is closed (origins.h): its sessions with it. The context is the replica. */
void replica_release_origin(void *context, uint64_t id);
/* Takes ownership, and lends them the script region and the origins. Does not free the old ones. */
void replica_set_storages(struct replica *replica, struct storages *storages);
extern const char replica_removed_text[]; /* the error for commands of a removed node */
/* Of checksums in the file and in packets. */
uint64_t replica_halt_key(const struct replica *replica);
/* It can go on only with a snapshot, so it should not lead. */
bool replica_halt_needs_snapshot(const struct replica *replica);
/* Frees the scratch space if it has grown large. */
void replica_trim_args(struct replica *replica);

/* --- own_requests.c --------------------------------------------------------------------------- */
/* Another one has to take the place of the present one, or of a part of the log. */
void replica_snapshots_want(struct replica *replica);
/* A request of the replica's own; its completion goes to the part whose slot it is. */
void replica_own_request(struct replica *replica, uint32_t slot,
                         const struct disk_request *request);
void snapshots_request(struct snapshots *snapshots, uint32_t slot,
                       const struct disk_request *request);
