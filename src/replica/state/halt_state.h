/* halt_state.h: the part of struct replica that halt.c and halt_decision.c own, and what the
 * other files of the replica call there. */
#pragma once

#include "raft/types/disk.h"
#include "src/replica/state/halt_status.h"

struct replica_answer;
struct replica_operation;

/* What a node last reported of its apply (PACKET_HALT). */
struct halt_report {
    char uuid[MEMBER_UUID_SIZE];
    uint64_t applied_index, snapshot_index;
    uint64_t completed_index; /* of its marker, as is_exact */
    uint64_t needed_index;    /* halted: a snapshot that reaches this far would let it go on */
    struct skip promise;      /* its highest durable one; index 0: none */
    enum halt_kind kind;
    uint32_t source; /* the node that it wants that snapshot from; 0: none */
    bool is_exact;
    bool cannot_save;     /* its last snapshot failed */
    uint64_t received_us; /* 0: there is no report */
};

struct halt {
    struct apply_marker *marker; /* the driver's, or own_marker */
    struct apply_marker own_marker;
    bool has_crashes; /* the marker had a position to halt at when this process started */

    struct skips skips;
    uint64_t scanned_index; /* committed entries up to here were searched for decisions */
    /* The file. An entry that the list names is applied only while the file equals the list. */
    struct buffer file; /* lent to the disk */
    struct bytes span;
    bool is_loading, is_writing, is_dirty, was_corrupt;
    uint64_t write_after_us;

    bool is_blocked;     /* the next entry cannot be applied: halted, or waiting for the file */
    bool replay_stopped; /* recovery met such an entry, and applies nothing more */
    enum halt_kind kind; /* HALT_PROMISED is reported as HALT_PENDING until the file is durable */
    struct apply_position position;
    uint64_t needed_index;
    uint16_t command;
    uint32_t user;

    struct halt_report reports[RAFT_NODES_MAX + 1]; /* by node */
    uint64_t reported_us;
    uint32_t source; /* the node whose snapshot would let this one go on; 0: none */
};

/* --- halt.c ---------------------------------------------------------------------------------- */

/* Before the log is read. `marker` may be NULL. */
void replica_halt_open(struct replica *replica, struct apply_marker *marker);
void replica_halt_clear(struct replica *replica);
void replica_halt_find_file(struct replica *replica, const struct disk_completion *listed);
void replica_halt_completed(struct replica *replica, const struct disk_completion *completion);
/* Of checksums in the file and in packets. */
uint64_t replica_halt_key(const struct replica *replica);

/* Before each committed entry is applied. False: it has to wait. */
bool replica_may_apply(struct replica *replica, const char *image);
/* The same during recovery, where a false answer holds for the rest of the log. */
bool replica_may_replay(struct replica *replica, const char *image);
/* Searches the committed entries that are not applied yet for decisions. */
void replica_look_ahead(struct replica *replica);
void replica_learn_decision(struct replica *replica, const struct skip *decision);
void replica_apply_decision(struct replica *replica, const char *image);
/* For a snapshot's head: the commands that the state omits although their decisions come later. */
void replica_list_open_skips(const struct replica *replica, struct skips *open);
/* The same from the head of the snapshot that becomes this node's state. */
void replica_adopt_skips(struct replica *replica, const struct skips *open);
/* A received snapshot has replaced the state. */
void replica_halt_note_snapshot(struct replica *replica);
void replica_tend_halt(struct replica *replica);

/* False between a skipped command and the decision to skip it. A node that has applied the command
 * may have sent its digests for that range, so states are not compared there. */
bool replica_state_is_settled(const struct replica *replica);
bool replica_halt_allows_snapshot(const struct replica *replica);
/* Promises not to apply this entry until the log decides. False: it may have applied it. */
bool replica_give_promise(struct replica *replica, struct apply_position position);
/* The durable promise with the highest index; zeros: none. */
struct skip replica_last_promise(const struct replica *replica);
/* It can go on only with a snapshot, so it should not lead. */
bool replica_halt_needs_snapshot(const struct replica *replica);
/* As peers and drivers see it. */
enum halt_kind replica_halt_kind(const struct replica *replica);

/* --- halt_decision.c ------------------------------------------------------------------------- */

/* Reports to the peers, fetches a snapshot, or, on the leader, skips the command. */
void replica_tend_decision(struct replica *replica);
bool replica_peer_needs_snapshot(const struct replica *replica);
enum error replica_receive_halt(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
enum error replica_receive_skips(struct replica *replica, struct bytes body) MUST_USE;
/* Before these entries are sent to a peer: the decisions about them go first. */
void replica_send_skips(struct replica *replica, const struct raft_message *append);
/* Leader: RAFT SKIP and RAFT RETRY. */
void replica_decide(struct replica *replica, const struct replica_operation *operation,
                    struct replica_answer *answer);
