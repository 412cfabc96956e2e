/* replica_internal.h: the replica's own fields, shared by the files of this folder.
 *
 *   intake.c   clients' bytes -> commands -> open batch, reads, local replies
 *   multi.c    MULTI to EXEC: what was queued becomes one group
 *   backpressure.c   when a client is read from, and when what it sent is carried out
 *   refusal.c  why a command is not carried out
 *   subscriptions.c  what clients listen to before the log says it
 *   blocked.c   clients that wait for keys
 *   client_pause.c  what CLIENT PAUSE stops
 *   liveness.c  nodes that the leader does not hear meanwhile
 *   pending.c  each client's FIFO of replies to come
 *   forward.c  sealing, sending and resending batches; the leader's acceptance
 *   apply.c    committed entries -> keyspace, replies
 *   deliveries.c  what clients are told without having asked
 *   changes.c    who belongs to the cluster: changes that were asked for, and what follows
 *   snapshots.c  the life of snapshot.rdb: loaded at start, made anew, the log cut behind it
 *   snapshot_send.c, snapshot_receive.c, snapshot_resume.c  from node to node
 *   reload.c   a running node without its data, while a snapshot is loaded
 *   disk_space.c  keeps log and snapshots within the free disk space; throttles writes
 *   operations.c  what operators ask of the leader, from any node
 *   repair.c   what the disk has lost
 *   halt.c, halt_decision.c  commands that crash the apply
 *   presence.c what a watchdog says meanwhile
 *   level.c    what all members understand
 *   time.c     log time and wall time
 *   tracking.c clients that cache what they have read
 *   watching.c WATCH; a watched group's commands for this node alone
 *   replica.c  life, events, Raft's output, timers
 */
#pragma once

#include "base/crc64.h"
#include "raft/journal/journal.h"
#include "src/replica/state/batch.h"
#include "src/replica/state/broadcasts.h"
#include "src/replica/state/compare.h"
#include "src/replica/state/disk_budget.h"
#include "src/replica/state/gather.h"
#include "src/replica/state/halt_state.h"
#include "src/replica/state/log_clock.h"
#include "src/replica/state/name_case.h"
#include "src/replica/state/origins.h"
#include "src/replica/state/replica.h"
#include "src/replica/state/snapshot.h"
#include "src/replica/state/snapshot_load.h"
#include "src/replica/state/tracked_keys.h"
#include "src/replica/state/watches.h"

struct table;
struct rdb_reader;
struct replay;

enum { ARGS_ON_ROW = 64 };

/* Ids of the commands that the intake itself carries out. */
enum { ID_MULTI = 690, ID_EXEC, ID_DISCARD, ID_WATCH, ID_UNWATCH };

struct waiting_packet {
    struct replica_packet *packet;
    uint64_t wait_for;
};

struct granted_read {
    uint64_t context, index, stamp_ms;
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
    SEND_ASKS_MAX = 64,                       /* that wait for their turn */
    SNAPSHOT_PART_SIZE_MAX = 4 * 1024 * 1024, /* a node asks for no more at once */
};

/* The replica's own disk requests, each with a place of its own. */
enum own_slot {
    SLOT_CHECK = 0,                          /* READs: the load at start; a file's head and end */
    SLOT_FILE = SLOT_CHECK + SNAPSHOT_READS, /* LIST, RENAME, REMOVE; the SYNC of what came */
    SLOT_SKIPS,    /* the READ and the REPLACEs of the file of that name */
    SLOT_RECEIPTS, /* WRITEs of their receipts */
    SLOT_RELOAD,   /* READs of snapshot.rdb after a failed install */
    SLOT_SPACE,    /* LISTs that measure the free space */
    SLOT_PARTS,    /* WRITEs of received parts */
    SLOT_LOAD = SLOT_PARTS + RECEIVE_WINDOW, /* READs of what was received */
    SLOT_SEND = SLOT_LOAD + SNAPSHOT_READS,  /* READs of what others ask for */
    OWN_SLOTS = SLOT_SEND + SEND_READS,
};

/* Which file it is: no two nodes' are equal. */
struct snapshot_file {
    struct raft_position position; /* index 0: none */
    uint64_t size;                 /* bytes; 0: not known */
    uint64_t check;                /* the checksum at its end */
};

/* snapshot.rdb and what becomes it (snapshots.c). */
struct snapshots {
    enum replica_snapshot_phase phase;
    struct own_request requests[OWN_SLOTS];
    uint64_t order;                         /* of the newest of them */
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
    bool log_differs;       /* at start: the log has another entry where it ends */
    bool could_not_read;    /* at start: see replica_could_not_read() */
    bool is_awaited;        /* at start: from another node, before anything else */
    bool is_known;          /* to the core */
    bool is_unsure;         /* its name may be another file's by now */
    uint64_t generation;    /* counts what took its name */
    uint64_t looked_bytes;  /* log_bytes when it was last looked whether the log can be cut */

    /* Loading. */
    struct rdb_reader *reader;
    uint64_t asked, fed; /* offsets */
    struct snapshot_head head;
    bool head_is_read;
    enum error head_error; /* then: NONE, or why there is none */

    /* Making. */
    struct raft_position next;
    bool next_is_received;
    bool is_out_of_step; /* the newest one: the next comes at this node's part of the limit */
    uint64_t next_size, next_bytes; /* of the file; log_bytes when it was begun */
    char next_name[DISK_NAME_SIZE];
    uint64_t log_bytes;      /* of the entries applied so far */
    uint64_t snapshot_bytes; /* of log_bytes the snapshot covers */
    uint64_t log_work; /* of the entries applied so far, in the units of storages/keyspace/work.h */
    uint64_t snapshot_work, next_work; /* log_work when the present and the next snapshot began */
    bool asked_for;                    /* by an operator: at once, but */
    uint64_t asked_barrier;  /* with all that was committed then: behind this one (0: not begun), */
    uint64_t asked_until_us; /* or without it from then on, where no leader answers */
    bool is_wanted;          /* for what was found out, until there is one; see retry_us */
    uint64_t retry_us;       /* not before that, after a failure */
    enum error last_error;
    uint64_t made, failed;

    /* Temporary files that nobody wants any more: to be removed. */
    char leftovers[SNAPSHOT_LEFTOVERS_MAX][DISK_NAME_SIZE];
    uint32_t leftover_count;
};

enum { CHANGES_MAX = 16 };

/* A change of the members that was asked for on this node. */
struct open_change {
    uint64_t ticket; /* 0: free */
    struct replica_change change;
    struct replica_change_status status;
    uint64_t since_us, asked_us; /* asked: the leader, last; 0: not yet */
};

/* Leader without a lease: a node's newest question about a change. */
struct doubt {
    uint64_t ticket;
    uint64_t context; /* of the read index that was asked for when it came; 0: there is none */
};
/* Leader: who is to come in another one's place, for as long as somebody asks about it. */
struct awaited_member {
    struct member member; /* host, port, replaces; replaces 0: free */
    uint64_t until_us;
};
/* What an operator has asked on this node (operations.c). */
struct open_operation {
    uint64_t number; /* 0: free */
    struct replica_operation operation;
    uint64_t sent_us;
    uint32_t sent_to; /* 0: to nobody yet */
    bool answered;
    struct replica_answer answer;
};
/* An entry VERIFY came with this version of the peer protocol. */
enum { PROTOCOL_OF_VERIFY = 3 };
enum verify_phase { VERIFY_NONE, VERIFY_DUE, VERIFY_RUNS };

enum { OPERATIONS_MAX = 16, ROLE_CHANGES_MAX = 64 };

/* What another node has asked for. */
struct asked_part {
    uint32_t from;
    struct snapshot_file file; /* size 0: any that covers its position */
    uint64_t offset;
    uint32_t size;
};

/* snapshot_send.c */
struct snapshot_sender {
    struct asked_part asks[SEND_ASKS_MAX]; /* a ring */
    uint32_t first, count;
    struct {
        struct asked_part ask;
        struct chunk *chunk; /* it is read into; NULL: free */
        uint64_t generation; /* of the file when it was asked for */
    } reads[SEND_READS];
    uint64_t sent_us; /* when a part was last sent; 0: never */
    /* By node: the generation of the file whose end it was sent last, plus one. */
    uint64_t whole[RAFT_NODES_MAX + 1];
    /* When a file was last replaced because a receiver began anew with it, and how long the next
     * one then stays; pause 0: never. */
    uint64_t doubted_us, doubt_pause_us;
    uint64_t fed_since_us, fed_generation; /* when the first one of that file was */
};

enum part_state { PART_FREE, PART_ASKED, PART_WRITING };
struct received_part {
    enum part_state state;
    uint64_t offset;
    uint64_t asked_us;
    uint32_t tries;
    struct chunk *chunk; /* WRITING: holds the bytes */
    struct bytes span;
    uint64_t check; /* WRITING: as it came with them */
};

/* snapshot_resume.c: a file that has come in part, and that nobody asks for at present. */
struct snapshot_kept {
    char name[DISK_NAME_SIZE], receipts[DISK_NAME_SIZE]; /* "": none */
    uint64_t index;                                      /* where the snapshot ends */
    uint64_t size;                                       /* of the receipts */
};
/* Of the file that comes. */
struct snapshot_receipts {
    char name[DISK_NAME_SIZE];
    uint64_t size;                  /* bytes, with what is being written */
    struct buffer waiting, writing; /* to be written; lent to the disk */
    struct bytes span;              /* `writing` */
    bool is_off;                    /* they could not be written: none any more */

    /* RESUMING. */
    struct buffer found; /* the bytes of a former attempt's */
    uint64_t found_size; /* how many there should be */
    bool is_found;       /* all are read */
    uint64_t row_next;   /* offset of the next row whose part is to be read */
    uint64_t rows[SNAPSHOT_READS];
    bool *has; /* by number of the part: it is there */
    uint64_t part_count;
};

/* snapshot_receive.c */
struct snapshot_receiver {
    enum replica_receive_phase phase;
    uint32_t node;               /* who is asked */
    uint64_t term;               /* of the leader that named it */
    struct raft_position wanted; /* as named */
    struct snapshot_file file;   /* what comes; size 0: not known yet */
    char name[DISK_NAME_SIZE];   /* that it is written under */
    uint64_t next_offset, written;
    uint64_t progress_us; /* when a part came */
    struct received_part parts[RECEIVE_WINDOW];
    struct snapshot_receipts receipts;
    struct snapshot_kept kept;

    /* The file is read twice: for its checksum, then into a new state. */
    struct crc64 crc;
    uint64_t stored_check; /* from the file's last bytes */
    struct snapshot_load load;
    uint64_t read_asked, read_fed;
    char *rooms[SNAPSHOT_READS];

    uint64_t retry_us; /* not before that, after a failure */
    char problem[256]; /* of the last failure */
    uint64_t failed;   /* how many there were */
};

/* reload.c */
enum reload_phase {
    RELOAD_IDLE,
    RELOAD_SNAPSHOT, /* a read of snapshot.rdb is open */
    RELOAD_LOG,      /* between two fetches of entries */
    RELOAD_FETCHING,
};
struct reload {
    enum reload_phase phase;
    struct snapshot_load load;
    char *room; /* that SLOT_RELOAD reads into */
    struct replay *replay;
    uint64_t retry_us; /* no attempt before that, after a failure */
    uint64_t failed;
    char problem[320]; /* of the last failure */
};

/* disk_space.c */
struct disk_space {
    bool is_measured;
    uint64_t capacity, dump_bytes; /* see struct disk_usage */
    struct disk_budget budget;

    /* The state at the last LIST and at the last update. */
    uint64_t listed_us, listed_bytes, listed_generation;
    uint64_t updated_us, updated_bytes, updated_generation;
    bool was_full; /* journal_is_full() */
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
    uint64_t sealed_bytes;          /* of all batches of this node */
    uint64_t batch_us, batch_bytes; /* the last throttled batch */
};

/* Sessions that something comes back to; each is held. */
struct session_list {
    struct session **at;
    uint32_t count, capacity;
};

/* tracking.c */
struct tracking {
    uint32_t clients; /* that have it on */
    struct tracked_keys keys;
    struct broadcasts broadcasts;
    uint64_t barrier, asked_us; /* passed: what was shown until it was begun is current */
    uint32_t unanswered;        /* intervals that it has been waited for */
    bool is_cut_off;            /* and the clients were told to forget everything */
    struct buffer text;         /* scratch */
};

/* What this node knows of its own memory limit (deferral.h); not replicated. */
struct deferral {
    bool is_limited; /* the driver has reported a maxmemory */
    bool evicts;     /* eviction will make room */
    bool is_full;    /* memory was above the limit */
    bool is_settled; /* nothing was in flight or waited to be freed: `is_full` can be trusted */
    bool has_eviction;
    bool is_holding; /* deferred commands are in the open batch, which waits */
    int64_t ceiling, overshoot;
};

struct replica {
    struct replica_config config;
    struct replica_moment now;   /* of the event being handled */
    struct replica_moment first; /* of the turn's first event */
    bool turn_begun;
    uint64_t ticked_us; /* the last replica_tick() */
    enum replica_state state;
    char trouble[768];
    char damage[640]; /* what the journal found at the start; "": none */
    bool stopping;
    bool is_unloaded;    /* reload.c: `storages` has no keys and no scripts */
    bool more_to_free;   /* detached values wait for turns without entries */
    bool turn_had_input; /* some client's bytes came in this turn */
    bool more_recovered; /* the journal has more for us at once */

    struct raft *raft; /* NULL until the hard state is recovered */
    struct journal *journal;
    struct storages *storages;
    struct storages *early; /* of subscriptions.c, while the log is read; else NULL */
    struct origins origins; /* replicated state */
    uint64_t applied_index;
    uint64_t applied_term, applied_hash; /* of that entry */
    uint64_t memory_index; /* the index applied when memory was looked at for a refusal */
    struct snapshots snapshots;
    struct disk_space disk_space;
    struct snapshot_sender sender;
    struct snapshot_receiver receiver;
    struct reload reload;
    struct halt halt;
    struct compare compare;  /* rolling digests */
    struct compare verified; /* full ones, at entries that ask for them */
    bool is_held;            /* by its driver: nothing is applied */
    enum verify_phase verify_phase;
    uint64_t verify_index;    /* of the entry, while its phase is not NONE */
    uint64_t verify_proposed; /* leader: of the last one */
    uint64_t persisted_told;

    struct replica_timing own_timing; /* of replica_config; in force is config.raft's */

    /* Members (changes.c). */
    struct members founders; /* config.raft.members points here */
    bool members_changed;    /* to be told to the driver */
    bool is_removed;
    struct open_change changes[CHANGES_MAX];
    struct awaited_member awaited[CHANGES_MAX];
    uint64_t next_ticket;
    struct doubt doubts[RAFT_NODES_MAX + 1]; /* by the node that asks */

    struct raft_change role_changes[ROLE_CHANGES_MAX]; /* to be told: a ring */
    uint64_t role_changes_first, role_changes_next;
    uint64_t unreadable_index; /* no record of the log can be read there; 0: all is well */
    uint32_t fetches_failed_in_row;
    struct raft_lapse lapses[RAFT_NODES_MAX + 1]; /* by node; node 0: none to be told */

    /* This boot's origin and its window. */
    uint64_t origin;          /* 0: not open yet */
    uint64_t nonce;           /* of the origin that is, or will be, this node's */
    uint64_t origin_asked_us; /* when its opening was last asked for */
    uint64_t next_number;     /* of the next batch to be sealed */
    struct batch *open;       /* NULL: nothing to seal */
    struct batch *postponed;  /* until the end of CLIENT PAUSE; NULL: nothing */
    uint64_t obstacle_us;     /* since when it can't be sealed; 0: it can */
    uint32_t pause_seen;      /* the newest one that `open` was looked through for */
    struct chunk *chunk;      /* whose rest serves the next open batch */
    struct batch *window_first, *window_last; /* sealed, not yet applied */
    uint32_t window_count;
    size_t window_bytes;
    uint64_t expected_number, expected_us; /* the leader's newest wish, and when it came */
    struct gather gather;
    struct deferral deferral;
    uint64_t waiting_bytes; /* of all sessions' waiting reads and replies */

    /* Leadership. */
    struct origins tail_origins; /* leader: including the uncommitted tail */
    bool leading;
    uint64_t leading_term;
    uint32_t known_leader;
    uint64_t led_us; /* when there was one last; UINT64_MAX: its clients are given up */
    uint64_t known_term;
    uint64_t tick_index;                   /* the last tick proposed */
    uint64_t level_index, clock_index;     /* the last LEVEL and CLOCK, likewise */
    uint64_t heard_index;                  /* the last HEARD */
    uint64_t released[RAFT_NODES_MAX + 1]; /* leader: by node: the origin in the last RELEASE */
    bool tick_wanted;                      /* a read met a deadline */
    uint64_t tick_asked_us;
    bool expires_lazily;   /* no tick is proposed for keys alone */
    uint32_t notify_nodes; /* bit set: in this drain something was committed that concerns them */
    uint32_t keen_nodes;   /* likewise: want to hear of every commit at once */
    uint32_t turned_away;  /* leader: bits of nodes whose batches it could not take just then */
    bool link_up[RAFT_NODES_MAX + 1];
    uint32_t speaks[RAFT_NODES_MAX + 1]; /* the peer protocol's version; 0: not heard of */
    uint32_t uses_awaited;               /* bits 1 << id: eviction_poll.c */
    uint64_t uses_asked_us;

    /* Full disks (SAFETY 15). */
    uint32_t unfit_told;   /* what the core was told of why this node should not lead */
    bool waits_for_room;   /* leader: own sealed batches were not proposed */
    bool nobody_has_room;  /* leader with a full disk: and there is nobody to hand over to */
    uint64_t full_told_us; /* leader with a full disk: when the others were told last */
    uint64_t leader_full_until_us; /* how long the leader's word counts that its disk is full */
    bool leader_refuses;           /* and that nobody has room */

    /* Log time (time.c). */
    struct log_clock clock;   /* from LEVEL_OF_DATES on */
    uint64_t clock_told_us;   /* when the others were last told of it */
    uint64_t present_told_ms; /* the latest present that a reply was counted from */
    uint64_t
        present_told_us; /* the moment (replica->now) it was found out for; 0: state is newer */
    uint64_t wall_ms, wall_us; /* before: wall time at a monotonic time */
    int64_t gap_ms;            /* between wall clock and boot clock, as of the last look */
    uint64_t clock_ahead_ms;   /* see replica_clock_ahead_ms() */
    char level_text[512];      /* why a command is refused (level.c) */

    /* Reads. */
    uint64_t next_context;  /* of this turn's request */
    bool context_wanted;    /* some read of this turn waits for it */
    bool read_met_deadline; /* some read waits for a tick: it needs another request */
    uint64_t ready_context; /* reads with a context not above it may run */
    uint64_t asked_us;      /* when the newest request was sent */
    uint64_t asked_context;
    struct granted_read *granted; /* granted, index not yet applied */
    uint32_t granted_count, granted_capacity;
    uint64_t leader_stamp_ms;    /* the leader's present time with the newest granted read */
    struct session_list readers; /* whose reads wait for an index */
    struct session_list asking;  /* whose LOCAL commands have no answer yet: asked now and then */
    uint64_t barrier_context;    /* the newest barrier's */

    struct open_operation operations[OPERATIONS_MAX]; /* by number, modulo */
    uint64_t next_operation;

    /* Sessions. */
    struct table *sessions; /* by id */
    struct watches watches;
    struct tracking tracking;
    uint64_t next_session;
    struct session *dirty_first, *dirty_last;
    bool turn_was_long; /* some of the paused wait for the next turn only */
    struct session_list paused;

    /* Effects. */
    struct replica_packet *packet_first, *packet_last;
    struct waiting_packet *held; /* packets that wait for the disk, in order of wait_for */
    uint32_t held_count, held_capacity;

    struct bytes *args; /* scratch for decoding */
    uint32_t args_capacity;
    struct random random;
    struct replica_statistics statistics;
    struct reply_error_counts error_counts;
};

/* --- replica.c -------------------------------------------------------------------------------- */
/* Carries its output on; returns why the event was refused, if it was. */
enum raft_refusal replica_raft_step(struct replica *replica, struct raft_event *event);
void replica_create_raft(struct replica *replica);
/* Informs the core if the reasons why this node should not lead have changed. */
void replica_note_unfit(struct replica *replica);
void replica_send(struct replica *replica, struct replica_packet *packet, uint64_t wait_for);
void replica_fail(struct replica *replica, const char *format, ...) PRINTF_LIKE(2, 3);
/* Scratch for `count` decoded arguments and the name. */
struct bytes *replica_args(struct replica *replica, uint32_t count);
bool replica_is_full(const struct replica *replica);
/* Heartbeat interval and election time-out as the settings say; the core is told of a change. */
void replica_note_timing(struct replica *replica);
/* The error for a write that found no room on the leader's disk. */
const char *replica_no_room_text(const struct replica *replica);

/* The observer's clock as a command begins; 0 if nobody looks on. */
static inline uint64_t observe_begin(const struct replica *replica) {
    const struct replica_observer *observer = replica->config.observer;
    return observer == NULL ? 0 : observer->clock_ns();
}
/* As it ends: took_ns is the time since `began_ns`, which becomes the present. */
void replica_observe(const struct replica *replica, struct session *session,
                     struct replica_observed *observed, uint64_t *began_ns);

/* For commands of COMMAND_SCRIPTED: tells the observer of those that they call. Lent to the call.
 */
struct replica_witness {
    struct command_witness witness;
    const struct replica *replica;
    struct session *session;
    uint64_t began_ns;
};
/* `began_ns`: as the program begins, by observe_begin(). */
void replica_lend_witness(const struct replica *replica, struct session *session,
                          struct command_call *call, uint64_t name_case, uint64_t began_ns,
                          struct replica_witness *witness);

/* --- requests ----------------------------------------------------------------------------------
 */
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
};

static inline uint64_t request_name_case(const struct request *request) {
    return request->name_case | name_case_of(request->args[0]);
}

/* Every call of a command begins so; what else it needs, the caller adds. */
static inline struct command_call replica_call(const struct replica *replica, uint64_t client,
                                               const struct request *request, struct reply *reply) {
    int64_t now_ms = storages_now_ms(replica->storages);
    return (struct command_call){
        .command = request->command,
        .storages = replica->storages,
        .args = request->args,
        .count = request->count,
        .db = request->db,
        .reply = reply,
        .now_ms = now_ms,
        .present_ms = now_ms,
        .client = client,
        .registry = replica->config.registry,
    };
}

static inline void replica_observe_request(const struct replica *replica, struct session *session,
                                           const struct request *request, uint32_t errors,
                                           uint64_t *began_ns) {
    if (replica->config.observer == NULL) return;
    struct replica_observed observed = {.command = request->command,
                                        .name_case = request->name_case,
                                        .args = request->args,
                                        .count = request->count,
                                        .db = request->db,
                                        .errors = errors};
    replica_observe(replica, session, &observed, began_ns);
}

/* --- rights.c (the rest: rights.h) ------------------------------------------------------------ */

/* A script's call was not carried out: for this reason, perhaps. */
void replica_note_refused_call(const struct replica *replica, struct session *session,
                               const struct command_call *call);

/* --- time.c ----------------------------------------------------------------------------------- */
/* Log time now: the leader's stamps; another node's estimate of them. */
uint64_t replica_present_ms(struct replica *replica);
uint64_t replica_peek_present_ms(const struct replica *replica);
/* An entry that is applied has this stamp; `is_present`: it was made at this node's request. */
void replica_follow_stamp(struct replica *replica, uint64_t stamp_ms, bool is_present);
/* After each look at the clocks: a wall clock that jumps ahead of the boot clock may tell that both
 * stood still, as in a virtual machine that was paused, and the promises that a lease rests on are
 * over. Nothing tells it before the wall clock is put right. */
void replica_notice_pause(struct replica *replica);
/* This node leads from now on; `offset_ms` as the newest CLOCK in its log has it. */
void replica_begin_clock(struct replica *replica, int64_t offset_ms);
/* A single voter corrects wall time at once. Called before a batch is proposed, so that absolute
 * expiry times in the batch are compared with the new time. */
void replica_follow_own_clock(struct replica *replica);
/* The others hear this node's clocks; the leader looks whether wall time has to move. */
void replica_tend_clock(struct replica *replica);
uint64_t replica_clock_deadline_us(const struct replica *replica);
void replica_tell_clock(struct replica *replica, uint32_t to);
enum error replica_receive_clock(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
void replica_apply_clock(struct replica *replica, struct bytes body);
/* The offset that an entry CLOCK says; false: it says none. */
bool replica_read_clock(struct bytes body, int64_t *offset_ms);

/* --- level.c ---------------------------------------------------------------------------------- */
/* Leader: raises it when all members speak more. */
void replica_tend_level(struct replica *replica);
void replica_apply_level(struct replica *replica, struct bytes body);
/* Of a snapshot that was loaded: false, and the node takes no part, if it speaks less. */
bool replica_check_level(struct replica *replica);
/* A command above the level: whether the client may wait for it, since nobody is known to be in the
 * way; and else the error that names who is. */
bool replica_awaits_level(const struct replica *replica, const struct session *session,
                          const struct request *request);
const char *replica_refuse_above_level(struct replica *replica, const struct request *request);
/* The most arguments, the name included, that a command may have below LEVEL_OF_PARITY. */
enum { ARGS_MAX_BEFORE_PARITY = 1024 * 1024 };
/* The feature level that a request needs. */
static inline uint32_t request_level(const struct request *request) {
    uint32_t level = request->command->level;
    bool is_long = UNLIKELY(request->count > ARGS_MAX_BEFORE_PARITY);
    return is_long && level < LEVEL_OF_PARITY ? LEVEL_OF_PARITY : level;
}

/* --- watching.c ------------------------------------------------------------------------------- */
void session_run_watch(struct command_call *call);
/* The WATCH with these arguments has been answered, at this moment of the state. */
void session_begin_watching(struct replica *replica, struct session *session,
                            const struct request *request);
void session_unwatch(struct replica *replica, struct session *session);
/* The next EXEC has to be guarded; and whether it fails for certain. */
bool session_watches(const struct session *session);
bool session_watch_is_lost(struct replica *replica, const struct session *session);
/* A guarded group's commands that are this node's affair: kept, run in their turn, dropped. */
void session_keep_own(struct session *session, const struct request *request);
void session_run_own(struct replica *replica, struct session *session, struct reply *reply);
void session_drop_own(struct session *session);

/* --- tracking.c ------------------------------------------------------------------------------- */
/* Whether what the client reads now is noted. */
bool session_tracks(const struct session *session);
/* The same of this command, with which CLIENT CACHING may have had its effect. */
bool session_choose_tracking(struct session *session, const struct command *command);
/* CHANGED, FLUSHED or READ. */
void replica_take_news(struct replica *replica, const struct letter *letter);
/* The state is another one: nobody can tell what has changed. */
void replica_lose_tracked(struct replica *replica);
/* Before reads are asked for. */
void replica_ask_if_current(struct replica *replica);
/* At a turn's end; true if there is more to do at once. */
bool replica_tend_tracking(struct replica *replica);
uint64_t replica_tracking_deadline_us(const struct replica *replica);
void session_untrack(struct replica *replica, struct session *session);
void replica_clear_tracking(struct replica *replica);

/* --- pending.c -------------------------------------------------------------------------------- */
void session_hold(struct session *session);
void session_let_go(struct session *session);
void session_list_add(struct session_list *list, struct session *session);
void session_list_clear(struct session_list *list);
void session_mark_dirty(struct replica *replica, struct session *session);
struct pending *session_push(struct replica *replica, struct session *session,
                             enum pending_kind kind, bool silent);
/* Of a write that stands in the open batch now. */
void session_push_write(struct replica *replica, struct session *session,
                        const struct request *request);
/* Attaches the name cases of the queued commands to the EXEC that was just pushed. */
void session_keep_group_cases(struct replica *replica, struct session *session);
/* Nothing more is parsed until what was pushed last is answered. */
void session_wait_for_last(struct session *session);
/* What that reads is noted. */
void session_track_last(struct session *session);
bool session_tracks_first(struct session *session);
/* Writes the command behind the FIFO's bytes and counts it to `pending`. */
void session_wait_with(struct replica *replica, struct session *session, struct pending *pending,
                       const struct request *request);
/* A reply that is known now goes to the output, or behind what is pending. */
struct immediate {
    struct reply reply;
    struct buffer *out;
    size_t before;
};
struct immediate immediate_begin(struct replica *replica, struct session *session, bool silent);
void immediate_end(struct replica *replica, struct session *session, struct immediate *immediate);
/* Runs and writes out what is first in line, as far as it may go. */
void session_pump(struct replica *replica, struct session *session);
/* Before the client's next write is applied: the reads before it run now, whatever their index. */
void session_pump_to_write(struct replica *replica, struct session *session);
/* Takes the write that was just answered off the FIFO; or the command that had been parked. */
/* Returns the write's name case. Those of a transaction's commands move to `group_cases`. */
uint64_t session_pop_write(struct replica *replica, struct session *session);
void session_pop_parked(struct replica *replica, struct session *session);
/* The client's next write was certainly not executed: says so in its turn, by `kind`. */
void session_refuse_write(struct replica *replica, struct session *session, enum pending_kind kind);
/* What a subscriber is subscribed to is no longer what was planned when its commands were parsed:
 * it begins anew on a new connection. */
void session_end_subscriber(struct replica *replica, struct session *session);
/* Drops everything that waits. */
void session_clear_pending(struct replica *replica, struct session *session);
/* Runs a READ or LOCAL command into `reply`; false if it met a deadline that has passed by the
 * leader's present time: then nothing was written and a tick is wanted (SAFETY 3). */
bool session_run(struct replica *replica, struct session *session, const struct request *request,
                 bool may_need_tick, uint64_t waited_us);
/* Runs a call that has its reply's place, told to the observer. `own`, if not NULL: it publishes or
 * subscribes while the log is read, and what the client hears by it goes there. */
void session_run_call(struct replica *replica, struct command_call *call, uint64_t name_case,
                      struct buffer *own);
void replica_add_reader(struct replica *replica, struct session *session);
/* Asks for a read index beside those that this turn's reads may want; returns its context: passed
 * as a barrier is (replica_barrier_is_passed). */
uint64_t replica_ask_for_index(struct replica *replica);
/* Pumps all sessions with waiting reads: the ready context has risen. */
void replica_pump_readers(struct replica *replica);
/* Asks LOCAL commands that had no answer yet once more, the longer they have waited the less often;
 * `at_once`: all of them. */
void replica_pump_asking(struct replica *replica, bool at_once);

/* --- client_pause.c
 * -------------------------------------------------------------------------------
 */
/* Whether the pause that may be on stops a command with this first argument; or a record. */
bool replica_stops(const struct replica *replica, uint32_t user, const struct command *command,
                   struct bytes first);
bool replica_stops_record(const struct replica *replica, const struct command_record *record);
/* Of the header of a batch that is sealed now. */
uint32_t replica_batch_flags(const struct replica *replica);
/* A batch with these flags was sealed before its node knew of the pause that is on: it is skipped.
 */
bool replica_postpones(const struct replica *replica, uint32_t flags);
/* One of this node's own was: nobody hears of that. */
void replica_postpone_batch(struct replica *replica, struct batch *batch);
/* After each entry: a pause may have begun or ended. */
void replica_tend_pause(struct replica *replica);
/* What was kept goes into the open batch. */
void replica_release_postponed(struct replica *replica);
static inline bool replica_pause_is_open(const struct replica *replica) {
    return UNLIKELY(replica->postponed != NULL) ||
           UNLIKELY(storages_pause(replica->storages)->count != replica->pause_seen);
}

#define REPLICA_GIVEN_UP                                                                           \
    "UNBLOCKED the cluster has not heard of this node for too long: nothing was taken"

/* --- liveness.c ---------------------------------------------------------------------------------
 */
/* Leader: says whom it hears, if clients wait, and whose clients are given up. Without a leader for
 * as long a node gives up its own. */
void replica_tend_liveness(struct replica *replica);
void replica_tell_heard(struct replica *replica, bool begins);
void replica_apply_heard(struct replica *replica, struct bytes body);
void replica_apply_release(struct replica *replica, struct bytes body);

/* --- eviction_poll.c
 * ------------------------------------------------------------------------------------
 */
enum error replica_send_key_usage(struct replica *replica, uint32_t from, struct bytes names);
enum error replica_receive_key_usage(struct replica *replica, uint32_t from, struct bytes uses);

/* --- blocked.c ----------------------------------------------------------------------------------
 */
/* What was just taken off the FIFO has no answer yet. */
void session_park(struct replica *replica, struct session *session, bool silent);
/* The cluster may know that this client waits for keys. */
bool session_is_waited_with(const struct session *session);
/* Forgets that it was about to wait, or waits, for something to read. */
void session_stop_following(struct replica *replica, struct session *session);
/* Ends what has lasted long enough; when that is due next, by this node's clock. */
void replica_tend_followers(struct replica *replica);
void replica_release_followers(struct replica *replica); /* This node learns nothing any more. */
uint64_t replica_followers_deadline_us(const struct replica *replica);
void replica_answer_parked(struct replica *replica, const struct letter *letter);
/* Nobody hears of what was taken: `undo` (waiters.h) goes into the next batch. */
void replica_give_back(struct replica *replica, uint8_t db, struct bytes undo);
/* The client of this node that waits for other nodes (WAIT), or for something to read, does so no
 * more; false: it does not. */
bool replica_unblock(struct replica *replica, uint64_t client, enum command_unblocking how);
/* This node's clients wait no more, and hear why: the state knows nothing of them any more. Those
 * who only follow go on. */
void replica_release_parked(struct replica *replica, const char *error, bool ends);
/* The same where the state still has them: the log is told as soon as there is one, and what they
 * are served until then is given back. Their connections end. */
void replica_abandon_parked(struct replica *replica, const char *error);

/* --- intake.c --------------------------------------------------------------------------------- */
/* Parses and routes what stands in the session's query buffer. */
void session_take_in(struct replica *replica, struct session *session);
/* The client is gone: cancels what was not sealed. */
void session_cancel_unsealed(struct replica *replica, struct session *session);
void session_note_gone(struct replica *replica, struct session *session);
/* Puts a command into the open batch. */
void session_write(struct replica *replica, struct session *session, const struct request *request);
/* Runs a READ now, or when it may. */
void session_read(struct replica *replica, struct session *session, const struct request *request);
/* A read may run now, on what is applied. */
bool replica_may_read_at_once(struct replica *replica);

/* --- multi.c -----------------------------------------------------------------------------------
 */
/* UNWATCH is queued like others. */
static inline bool is_multi_command(const struct session *session, uint16_t id) {
    return id >= ID_MULTI && id <= (session->in_multi ? ID_WATCH : ID_UNWATCH);
}
void multi_take(struct replica *replica, struct session *session, const struct request *request);
void multi_queue(struct replica *replica, struct session *session, const struct request *request);
/* The session is in no MULTI any more. */
void multi_forget(struct session *session);
/* Why EXEC may not be carried out now: NULL, an error or session_not_yet. */
const char *multi_refusal(struct replica *replica, struct session *session);
/* Whether CLIENT PAUSE stops one of the commands that were queued. */
bool multi_is_stopped(const struct replica *replica, const struct session *session);
/* Answers a command that is not carried out. */
void multi_refuse(struct replica *replica, struct session *session, const struct command *command,
                  const char *text, struct reply *reply);

/* --- refusal.c -------------------------------------------------------------------------------- */
/* Why the command may not be carried out: NULL if it may, or the error. Or session_not_yet: that is
 * to be asked again when more has been done; the session waits meanwhile. */
const char *session_refusal(struct replica *replica, struct session *session,
                            const struct command *command);
/* The two parts of it: the driver's leave, and what this node is fit for. */
const char *session_judge(struct replica *replica, struct session *session,
                          const struct command *command, const char *text);
static inline const char *session_admission(struct replica *replica, struct session *session,
                                            const struct command *command) {
    if (replica->config.admit == NULL) return NULL;
    const char *text = replica->config.admit(session, command);
    return LIKELY(text == NULL) ? NULL : session_judge(replica, session, command, text);
}
/* All that this client sent before is done, and all that anybody was told of on any node is applied
 * here: or that is asked for, and waited for. */
bool session_is_outdated(struct replica *replica, struct session *session);
/* If not: whether that is known, or there was nobody to ask. */
bool session_is_current(struct replica *replica, const struct session *session);
/* Notes whether commands that take memory are refused: scripts are not, but what they call. Not yet
 * known: session_not_yet; else NULL. */
const char *session_look_at_memory(struct replica *replica, struct session *session);
/* What its record says of that. */
static inline uint8_t session_memory_flag(const struct session *session,
                                          const struct command *command) {
    bool matters = UNLIKELY(session->is_out_of_memory) && (command->flags & COMMAND_SCRIPTED) != 0;
    return matters ? RECORD_OUT_OF_MEMORY : 0;
}
const char *replica_why_closed(const struct replica *replica, const struct command *command);
static inline const char *replica_closed_to(const struct replica *replica,
                                            const struct command *command) {
    if (LIKELY(replica->state == REPLICA_RUNNING && !replica->is_removed && !replica->is_unloaded &&
               replica->halt.kind == HALT_NONE))
        return NULL;
    return replica_why_closed(replica, command);
}

/* --- deferral.c ------------------------------------------------------------------------------- */
/* For a new open batch: reserves its first record, if this node has a limit. */
void deferral_open_batch(struct replica *replica, struct batch *batch);
/* Fills that record in, just before the batch is sealed. */
void deferral_seal_batch(struct replica *replica, struct batch *batch);
/* With `is_holding`: whether the open batch may be sealed now. */
bool deferral_may_retry(const struct replica *replica);
/* With `is_holding`, at the end of a turn: lets RAFT EVICT overtake the commands that wait. */
void deferral_pass_eviction(struct replica *replica);

/* --- subscriptions.c -------------------------------------------------------------------------- */
/* Notes what the client will be subscribed to when this command is done. */
void session_plan_topics(struct replica *replica, struct session *session,
                         const struct request *request);
static inline void session_plan(struct replica *replica, struct session *session,
                                const struct request *request) {
    if (UNLIKELY((request->command->flags & COMMAND_SUBSCRIBES) != 0))
        session_plan_topics(replica, session, request);
}
void session_forget_plans(struct session *session);
/* All that the client listens to, or will soon. */
struct user;
bool session_may_hear_all(const struct session *session, const struct user *user);
/* A subscriber that speaks RESP2 may send few commands. */
static inline bool session_is_out_of_context(const struct session *session,
                                             const struct command *command) {
    return UNLIKELY(session->subscriptions > 0) && session->protocol == 2 &&
           !(command->flags & (COMMAND_SUBSCRIBES | COMMAND_FOR_SUBSCRIBERS));
}
/* Publishing and subscribing go on among this node's own clients: it is alone, and reads its log.
 */
bool subscriptions_are_early(const struct replica *replica);
/* Runs such a command. What the caller hears by it is put into `own`. */
void subscriptions_run_early(struct replica *replica, struct command_call *call,
                             struct buffer *own);
void subscriptions_forget_early(struct replica *replica, const struct session *session);
/* The log can be had: it learns who has subscribed. Or it never will. */
void subscriptions_end_early(struct replica *replica);

/* --- backpressure.c
 * --------------------------------------------------------------------------------- */
/* Whatever the directives say: one entry has to hold what a client sends as one. */
enum { QUERY_BYTES_MAX = 1 << 30 };
/* Whether the client's next command has to wait. `full`: replica_is_full(). */
bool session_is_held(struct replica *replica, const struct session *session, bool full);
/* Puts it on the list of those that replica_resume_paused() looks at. */
void session_pause(struct replica *replica, struct session *session);
void replica_resume_paused(struct replica *replica);
bool session_may_read(const struct replica *replica, const struct session *session);
/* It has sent more than client-query-buffer-limit lets a client have waiting: it has to go. */
bool session_is_over_limit(const struct replica *replica, const struct session *session);

/* --- forward.c -------------------------------------------------------------------------------- */
struct batch *replica_open_batch(struct replica *replica);
bool replica_can_seal(const struct replica *replica);
/* For so long that clients are told. */
bool replica_is_cut_off(const struct replica *replica);
/* Why no batch of this node's could come into the log. A full window is no obstacle: it empties. */
enum replica_obstacle { OBSTACLE_NONE, OBSTACLE_NO_LEADER, OBSTACLE_NO_ROOM };
enum replica_obstacle replica_obstacle(const struct replica *replica);
/* The open batch is ready to go now; or when it will be, if nothing else comes: 0 for the next turn
 * without input, UINT64_MAX if that hangs on something else. */
bool replica_wants_to_seal(const struct replica *replica);
uint64_t replica_seal_deadline_us(const struct replica *replica);
void replica_seal(struct replica *replica);
/* Seals and sends a batch other than the open one. */
void replica_seal_batch(struct replica *replica, struct batch *batch);
/* Sends all batches of the window from this number on to the leader (or proposes them). */
void replica_resend(struct replica *replica, uint64_t from_number);
/* The leader says that it wants this batch next. */
void replica_expect(struct replica *replica, uint64_t number);
void replica_ask_for_origin(struct replica *replica);
/* Certainly not executed: the open batch was never sent. */
void replica_fail_unsealed(struct replica *replica);
/* From now on an empty batch is sent in place of each that was sealed `wait_us` ago, and of those
 * behind it (SAFETY 18). */
void replica_give_up_sealed(struct replica *replica, uint64_t wait_us);
/* The empty batch was applied: the commands of this one are certainly not executed. */
void replica_revoked(struct replica *replica, struct batch *batch);
/* The origin is closed: what it had sealed behind `last` is certainly not executed. */
void replica_origin_closed(struct replica *replica, uint64_t last);
/* "Unknown" for what was sealed at least `wait_us` ago. */
void replica_fail_sealed(struct replica *replica, uint64_t wait_us);
/* What became of the window's batches can't be learnt any more: "unknown" for all of it, and
 * another origin is opened (SAFETY 19). */
void replica_renew_origin(struct replica *replica);
/* The leader's side. */
void replica_begin_leading(struct replica *replica);
enum error replica_accept_forward(struct replica *replica, uint32_t from, struct bytes packet,
                                  struct chunk *chunk) MUST_USE;
enum error replica_accept_origin(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
/* What kept a leader from taking batches is over: those whose batches it did not take send them
 * again. */
void replica_call_back(struct replica *replica);
void replica_propose_tick(struct replica *replica);
/* Leader: an entry of the replica's own; returns its index. */
uint64_t replica_propose(struct replica *replica, enum replica_entry_kind kind, struct bytes body);
/* Leader: leadership is about to change hands. What were proposed now, by whomever, would put off
 * the moment at which the next leader has everything; once that is told to campaign, it would lose
 * its election for want of it. */
bool replica_is_handing_over(const struct replica *replica);
/* Leader: returns the entry's index, that of the one under way if there is one; 0: no room. */
uint64_t replica_propose_verify(struct replica *replica);
/* Leader: tells the others while its disk is full, and finds out whether there is a successor. */
void replica_tend_full(struct replica *replica);
enum error replica_receive_full(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;

/* --- replica.c ----------------------------------------------------------------------------------
 */
/* Tells the others the digest at the index just applied, and judges. */
void replica_compare(struct replica *replica);
/* An entry asks for the full digest. */
void replica_note_verify(struct replica *replica);

/* --- repair.c --------------------------------------------------------------------------------- */
/* A fetch has ended: with an error at the record of the entry `reached`. */
void replica_note_fetch(struct replica *replica, enum error error, uint64_t reached);
/* The journal is DAMAGED: a way on, or the end. */
void replica_mend_log(struct replica *replica);
/* The log lacks what this node's own snapshot shows that it had: it goes on behind that, damaged.
 * False: nobody could supply it. */
bool replica_mend_short_log(struct replica *replica);
/* The journal is READY: the core hears what is lost. False: it is too much. */
bool replica_begin_repair(struct replica *replica);
/* What the core has found out since, the journal remembers; and that all is there again. */
void replica_tend_repair(struct replica *replica);

/* --- apply.c ---------------------------------------------------------------------------------- */
void replica_apply_entry(struct replica *replica, const char *image);
/* An origin is closed (origins.h): its sessions with it. The context is the replica. */
void replica_release_origin(void *context, uint64_t id);

/* --- deliveries.c ----------------------------------------------------------------------------- */
/* An atomic unit has ended: its letters go to this node's clients. */
void replica_deliver(struct replica *replica);

/* --- changes.c -------------------------------------------------------------------------------- */
extern const char replica_removed_text[]; /* the error for commands of a removed node */
/* The core's configuration is another one. */
void replica_note_members(struct replica *replica);
/* Applied: origins of nodes that are no members any more are closed. */
void replica_apply_members(struct replica *replica, const struct members *members);
/* Ends the changes asked for here that this committed configuration shows as made. */
void replica_settle_changes(struct replica *replica, const struct members *members);
/* Asks about open changes once more. */
void replica_tend_changes(struct replica *replica);
uint64_t replica_changes_deadline_us(const struct replica *replica);
enum error replica_accept_change(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
enum error replica_receive_changed(struct replica *replica, uint32_t from,
                                   struct bytes body) MUST_USE;

/* --- snapshots.c ------------------------------------------------------------------------------ */
void replica_snapshots_open(struct replica *replica);
void replica_snapshots_clear(struct replica *replica);
/* Its position is known: the log may be read behind it (replica.c). */
void replica_snapshot_is_loaded(struct replica *replica);
/* Whether the log has to wait for the snapshot. */
bool replica_snapshots_load(const struct replica *replica);
const struct disk_request *replica_snapshots_request(struct replica *replica);
/* A completion, if it is of such a request: else false. */
bool replica_snapshots_completed(struct replica *replica, const struct disk_completion *completion);
/* A damaged file stands under the snapshot's name still, or may. */
bool replica_snapshots_has_damaged(const struct replica *replica);
/* What waited for the log, or for time, goes on. */
void replica_snapshots_tend(struct replica *replica);
uint64_t replica_snapshots_deadline_us(const struct replica *replica);
/* At a turn's end: the commands that ask for one may run amid an entry. */
void replica_snapshots_turn_end(struct replica *replica);
/* A received file is whole, verified and durable, and nothing else is being made: it becomes the
 * present one, and then the core hears of it. */
bool replica_snapshots_may_adopt(const struct replica *replica);
void replica_snapshots_adopt(struct replica *replica);
/* The core has accepted the snapshot that was received: this node's state is that one from now on.
 */
void replica_snapshots_install(struct replica *replica);
/* Another one has to take the place of the present one, or of a part of the log. */
void replica_snapshots_want(struct replica *replica);
/* Whether the log can be cut is looked at soon, though it has not grown. */
void replica_snapshots_look(struct replica *replica);
/* A request of the replica's own; its completion goes to the part whose slot it is. */
void replica_own_request(struct replica *replica, uint32_t slot,
                         const struct disk_request *request);
/* A temporary file that nobody wants any more; or somebody wants again. */
void replica_snapshots_leave(struct replica *replica, const char *name);
void replica_snapshots_reclaim(struct replica *replica, const char *name);
/* The file under SNAPSHOT_NAME; size 0 while there is none or another one takes its place. */
struct snapshot_file replica_snapshots_file(const struct replica *replica);

/* --- snapshot_send.c -------------------------------------------------------------------------- */
enum error replica_snapshot_asked(struct replica *replica, uint32_t from,
                                  struct bytes body) MUST_USE;
void replica_sender_tend(struct replica *replica);
/* It may ask for the same file again because it has started again. */
void replica_sender_forget(struct replica *replica, uint32_t peer);
void replica_sender_read(struct replica *replica, uint32_t slot,
                         const struct disk_completion *completion);
/* Somebody is being fed with the present snapshot: it should stay for a while. */
bool replica_sender_is_busy(const struct replica *replica);
void replica_sender_clear(struct replica *replica);

/* --- snapshot_receive.c ----------------------------------------------------------------------- */
/* The core needs a snapshot that another node has. */
void replica_receiver_want(struct replica *replica, const struct raft_wanted *wanted);
/* There is a new connection to this node: what it has not answered is asked for again. */
void replica_receiver_linked(struct replica *replica, uint32_t node);
enum error replica_receive_part(struct replica *replica, uint32_t from, struct bytes body,
                                struct chunk *chunk) MUST_USE;
enum error replica_receive_gone(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
void replica_receiver_tend(struct replica *replica);
/* At start, while snapshots.is_awaited: asks one node after the other. */
void replica_receiver_await(struct replica *replica);
uint64_t replica_receiver_deadline_us(const struct replica *replica);
void replica_receiver_written(struct replica *replica, uint32_t slot,
                              const struct disk_completion *completion);
void replica_receiver_synced(struct replica *replica, enum error error);
void replica_receiver_read(struct replica *replica, uint32_t slot,
                           const struct disk_completion *completion);
/* What was received is of no use, or was used. */
void replica_receiver_end(struct replica *replica, bool keep_file);
void replica_receiver_fail(struct replica *replica, const char *what);
void replica_receiver_clear(struct replica *replica);
/* Asks for what is not there, as far as the window goes. */
void replica_receiver_go_on(struct replica *replica);
/* Reads at most a part's size of what came, into the room `at` (there are SNAPSHOT_READS); whether
 * any of that is under way. */
void replica_receiver_read_back(struct replica *replica, uint32_t at, const char *name,
                                uint64_t offset, uint64_t size);
bool replica_receiver_reads_back(const struct replica *replica);
/* An entry was recovered or applied. */
void replica_snapshots_note_entry(struct replica *replica, const char *image, uint64_t work);

/* --- reload.c --------------------------------------------------------------------------------- */
/* False on a leader, while the state is read for a snapshot or digest, and during a reload. */
bool replica_may_unload(const struct replica *replica);
/* Detaches the data, which is freed over the next turns. Unless the receiver then loads a snapshot,
 * the node reloads its own snapshot and log. */
void replica_unload(struct replica *replica);
/* Gives an unloaded node this state, and takes ownership of it. Touches neither the log nor the
 * core, whose applied index must be the state's. */
void replica_replace_state(struct replica *replica, struct applied_state state);
/* Returns true if the reload made progress. */
bool replica_reload_tend(struct replica *replica);
uint64_t replica_reload_deadline_us(const struct replica *replica);
void replica_reload_read(struct replica *replica, const struct disk_completion *completion);
void replica_reload_fetched(struct replica *replica, const struct journal_fetched *fetched);
void replica_reload_clear(struct replica *replica);

/* --- snapshot_resume.c ------------------------------------------------------------------------ */
/* At start: what of the files in the directory may be gone on with; and whether this is one. */
void replica_resume_find(struct replica *replica, const struct disk_completion *listed);
bool replica_resume_keeps(const struct replica *replica, const char *name);
/* Which file comes is known. True: some of it is there, and is looked at first (RESUMING). */
bool replica_resume_begin(struct replica *replica);
/* The first offset from this one on whose part is not there. */
uint64_t replica_resume_next(const struct replica *replica, uint64_t offset);
/* A part has been written. */
void replica_resume_note(struct replica *replica, uint64_t offset, uint64_t check);
/* The attempt ends, but what has come may be of use to another one. */
void replica_resume_set_aside(struct replica *replica);
void replica_resume_tend(struct replica *replica);
void replica_resume_read(struct replica *replica, uint32_t at,
                         const struct disk_completion *completion);
void replica_resume_written(struct replica *replica, enum error error);
void replica_resume_clear(struct replica *replica);

/* --- operations.c ----------------------------------------------------------------------------- */
/* Asks again what has no answer. */
void replica_tend_operations(struct replica *replica);
enum error replica_accept_operation(struct replica *replica, uint32_t from,
                                    struct bytes body) MUST_USE;
enum error replica_receive_answer(struct replica *replica, uint32_t from,
                                  struct bytes body) MUST_USE;

/* --- disk_space.c ----------------------------------------------------------------------------- */
void disk_space_init(struct replica *replica);
/* Takes the result of any LIST of the data directory. */
void disk_space_listed(struct replica *replica, const struct disk_completion *completion);
/* Call after each event; it returns at once unless an update is due. */
void disk_space_tend(struct replica *replica);
uint64_t disk_space_deadline_us(const struct replica *replica);

/* The index up to which the log may be compacted once a snapshot covers it. */
uint64_t disk_space_compaction_limit(const struct replica *replica);
void disk_space_snapshot_failed(struct replica *replica);
/* A snapshot is being received, and the volume has no space for a local one beside it. */
bool disk_space_is_reserved_for_transfer(const struct replica *replica);
/* Whether a full disk is about to have space again, so that writes should wait instead of fail. */
bool disk_space_is_expected(const struct replica *replica);

/* The open batch is larger than the space that is left. */
bool disk_space_refuses_batch(const struct replica *replica);
/* The earliest time at which this node may seal its next batch; UINT64_MAX: not known yet. */
uint64_t disk_space_seal_us(const struct replica *replica);
void disk_space_sealed(struct replica *replica, uint64_t bytes);
enum error disk_space_receive_rate(struct replica *replica, uint32_t from, struct bytes body);

/* --- packets ---------------------------------------------------------------------------------- */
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
    PACKET_HALT = 50, /* how far the sender has applied, and where it is halted (halt_decision.c) */
    PACKET_SKIPS,     /* committed decisions about entries that follow (skips.h) */
    PACKET_THROTTLE = 60, /* the write rate that the sender's disk can take (disk_space.c) */
};
enum { PACKET_FORWARD_HEAD = 8 };
struct replica_packet *packet_create(uint32_t to, bool bulk, enum packet_kind kind);
void packet_add_span(struct replica_packet *packet, struct bytes span, struct chunk *chunk);
