/* snapshot_state.h: the transfer of snapshots, catch-ups and the reload. */
#pragma once

#include "src/replica/snapshot/snapshot_load.h"
#include "src/replica/state/replica_internal.h"

enum { SEND_ASKS_MAX = 64 }; /* that wait for their turn */

/* What another node has asked for. */
struct asked_part {
    uint32_t from;
    struct snapshot_file file; /* size 0: any that covers its position */
    uint64_t offset;
    uint32_t size;
};

/* The snapshot that another node is fetching. */
struct sent_file {
    struct snapshot_file file; /* size 0: none */
    bool is_replaced;          /* it is no longer SNAPSHOT_NAME, but has snapshot_sent_name() */
    uint64_t generation;       /* of struct snapshots, while it had that name */
    uint64_t asked_us;         /* when a part of it was last requested */
};

/* snapshot_send.c */
struct snapshot_sender {
    struct sent_file files[RAFT_NODES_MAX + 1]; /* by node */
    struct asked_part asks[SEND_ASKS_MAX];      /* a ring */
    uint32_t first, count;
    struct {
        struct asked_part ask;
        struct chunk *chunk; /* it is read into; NULL: free */
        struct sent_file source;
    } reads[SEND_READS];
    uint64_t sent_us; /* when a part was last sent; 0: never */
    /* By node: the same for a witness's compaction; 0 after its last part. */
    uint64_t witness_sent_us[RAFT_NODES_MAX + 1];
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
    bool is_for_compaction;      /* a witness's, which has the entries of the snapshot already */
    uint64_t offered_until_us;   /* no such fetch begins while the core needs a snapshot */
    uint32_t node;               /* who is asked */
    uint64_t term;               /* of the leader that named it */
    struct raft_position wanted; /* as named */
    struct snapshot_file file;   /* what comes; size 0: not known yet */
    char name[DISK_NAME_SIZE];   /* that it is written under */
    uint64_t next_offset, written;
    uint64_t progress_us; /* when a part came */
    uint64_t heard_us;    /* the same, or a duplicate of one */
    struct received_part parts[RECEIVE_WINDOW];
    struct snapshot_receipts receipts;
    struct snapshot_kept kept;

    /* The file is read twice: for its checksum, then into a new state. */
    struct snapshot_skim *skim;
    struct snapshot_load load;
    uint64_t read_asked, read_fed;
    uint64_t load_us; /* spent in the second pass */
    char *rooms[SNAPSHOT_READS];

    uint64_t retry_us; /* not before that, after a failure */
    char problem[256]; /* of the last failure */
    uint64_t failed;   /* how many there were */
};

/* catch_up.c */
struct catch_up_report {
    enum catch_up_phase phase;
    uint64_t index;       /* the node needs the log after it */
    uint64_t done, total; /* bytes of this phase */
};
struct catch_up_sample {
    uint64_t at_us, left_bytes;
    uint64_t log_bytes; /* snapshots.log_bytes */
};
struct catch_up {
    struct catch_up_report report; /* the latest one */
    /* Rates are measured from `older` to `latest`, over one to two windows of the same phase. */
    struct catch_up_sample older, newer, latest;
    uint64_t progress_us;
    bool reports_itself;
    bool is_retained; /* the log after report.index */
    bool lacks_space; /* it was refused for that reason, at any time during this catch-up */
};
/* catch_up_rate.c */
struct slowdown {
    uint32_t node; /* 0: writes are not slowed down */
    enum catch_up_phase phase;
    uint64_t index;               /* of the node's report when it began */
    uint64_t rate;                /* of the whole log, in bytes per second */
    uint64_t began_us, log_bytes; /* snapshots.log_bytes at that time */
};
struct catch_ups {
    struct catch_up nodes[RAFT_NODES_MAX + 1];
    uint64_t reported_us;
    uint64_t retained_index; /* the lowest one that is retained; UINT64_MAX: none */
    struct slowdown slowdown;
    uint64_t throttled_us;    /* when writes were last throttled, for any reason */
    uint64_t paused_until_us; /* no slowdown for a snapshot begins before this time */
};

/* successor_rate.c */
struct successor_pace {
    uint32_t node; /* 0: writes are not slowed down */
    uint32_t halvings, windows;
    uint64_t full_rate; /* before the slowdown, in bytes per second */
    uint64_t paused_until_us;
    /* At the beginning of the present window. */
    uint64_t window_began_us, last_index, log_bytes, missing_bytes;
};

/* reload.c */
enum reload_phase {
    RELOAD_IDLE,
    RELOAD_SNAPSHOT, /* a read of snapshot.rdb is open */
    RELOAD_LOG,      /* between two fetches of entries */
    RELOAD_FETCHING,
    RELOAD_BODY, /* the data is back, and the body of an unapplied entry is being fetched */
};
struct reload {
    enum reload_phase phase;
    bool has_stubs; /* unapplied entries may lack their bodies, so nothing is applied */
    struct snapshot_load load;
    char *room; /* that SLOT_RELOAD reads into */
    struct replay *replay;
    uint64_t size;              /* of the snapshot */
    uint64_t next;              /* the offset in the snapshot, and then the index */
    struct snapshot_skim *skim; /* replaces `load` while the files are only verified */
    uint64_t retry_us;          /* no attempt before that, after a failure */
    uint64_t failed;
    char problem[320]; /* of the last failure */
};
