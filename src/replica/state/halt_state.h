/* halt_state.h: the part of struct replica that halt.c and halt_decision.c own. */
#pragma once

#include "raft/types/disk.h"
#include "src/replica/state/halt_status.h"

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
    uint64_t unapplied_from; /* SKIP_UNAPPLIED, which is not in the list; 0: unknown */
    uint64_t scanned_index;  /* committed entries up to here were searched for decisions */
    /* The file. An entry that the list names is applied only while the file equals the list. */
    struct buffer file; /* lent to the disk */
    struct bytes span;
    bool is_loading, is_writing, is_dirty, was_corrupt;
    bool write_failed; /* the last attempt */
    uint64_t write_after_us;

    bool is_blocked;     /* the next entry cannot be applied: halted, or waiting for the file */
    bool replay_stopped; /* recovery met such an entry, and applies nothing more */
    enum halt_kind kind; /* HALT_PROMISED is reported as HALT_PENDING until the file is durable */
    struct apply_position position;
    uint64_t needed_index;
    uint16_t command;
    uint64_t since_us;
    uint32_t user;

    struct halt_report reports[RAFT_NODES_MAX + 1]; /* by node */
    uint64_t reported_us;
    uint32_t source; /* the node whose snapshot would let this one go on; 0: none */
};
