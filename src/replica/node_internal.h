/* node_internal.h: functions that the top-level files of src/replica share. */
#pragma once

#include "src/replica/gateway/gateway_internal.h"
#include "src/replica/witness/witness_internal.h"

enum { OPERATIONS_MAX = 16 };

/* What an operator has asked on this node (operations.c). */
struct open_operation {
    uint64_t number; /* 0: free */
    struct replica_operation operation;
    uint64_t sent_us;
    uint32_t sent_to; /* 0: to nobody yet */
    bool is_refused;  /* `sent_to` has replied that it is not the leader */
    bool answered;
    struct replica_answer answer;
};

/* operations.c */
struct admin_requests {
    struct open_operation operations[OPERATIONS_MAX]; /* by number, modulo */
    uint64_t next_operation;
    bool has_open; /* false: all operations are answered or free */
};

/* Pre-votes that the next tick answers (timers.c). */
struct pre_votes {
    uint32_t waiting;                                 /* bit 1 << sender */
    struct raft_message messages[RAFT_NODES_MAX + 1]; /* the newest of each sender */
};

/* --- apply.c ---------------------------------------------------------------------------------- */
void replica_apply_entry(struct replica *replica, const char *image);

/* --- reload.c --------------------------------------------------------------------------------- */
/* Returns true if the reload made progress. */
bool replica_reload_tend(struct replica *replica);
uint64_t replica_reload_deadline_us(const struct replica *replica);
void replica_reload_read(struct replica *replica, const struct disk_completion *completion);
void replica_reload_fetched(struct replica *replica, const struct journal_fetched *fetched);
void replica_reload_clear(struct replica *replica);

/* --- operations.c ----------------------------------------------------------------------------- */
/* Asks again what has no answer. */
void replica_tend_operations(struct replica *replica);
enum error replica_accept_operation(struct replica *replica, uint32_t from,
                                    struct bytes body) MUST_USE;
enum error replica_receive_answer(struct replica *replica, uint32_t from,
                                  struct bytes body) MUST_USE;

/* --- drain.c ---------------------------------------------------------------------------------- */
/* Processes everything that the last event made possible. */
void replica_drain(struct replica *replica);
/* What the leader waits for is that its entries are durable here, not that those before them are
 * applied. So a follower applies at the turn's end: what came is on its way to the disk then, and
 * the word of what is durable on its way to the leader. */
void replica_drain_event(struct replica *replica);

/* --- recovery.c ------------------------------------------------------------------------------- */
/* Takes in what the journal has recovered so far, a bounded piece at a time; entries that were
 * known to be committed when the node stopped are applied at once. */
void replica_continue_recovery(struct replica *replica);

/* --- digests.c -------------------------------------------------------------------------------- */
/* Tells the others the digest at the index just applied, and judges. */
void replica_compare(struct replica *replica);
/* An entry asks for the full digest. */
void replica_note_verify(struct replica *replica);
/* The link to this peer has come up, so the last full digest may have been lost. */
void replica_resend_verified(struct replica *replica, uint32_t peer);
enum error replica_receive_digest(struct replica *replica, uint32_t from,
                                  struct bytes body) MUST_USE;
enum error replica_receive_verified(struct replica *replica, uint32_t from,
                                    struct bytes body) MUST_USE;
