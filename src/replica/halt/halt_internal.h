/* halt_internal.h: halting before a command that crashes the apply. */
#pragma once

#include "src/replica/cluster/cluster_internal.h"

/* --- halt.c ----------------------------------------------------------------------------------- */
/* Before the log is read. `marker` may be NULL. */
void replica_halt_open(struct replica *replica, struct apply_marker *marker);
void replica_halt_clear(struct replica *replica);
void replica_halt_find_file(struct replica *replica, const struct disk_completion *listed);
void replica_halt_completed(struct replica *replica, const struct disk_completion *completion);
/* Before each committed entry is applied. False: it has to wait. */
bool replica_may_apply(struct replica *replica, const char *image);
/* The same during recovery, where a false answer holds for the rest of the log. */
bool replica_may_replay(struct replica *replica, const char *image);
/* The index of this node's state. A witness has a state only in its snapshot. */
uint64_t replica_state_index(const struct replica *replica);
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
/* As peers and drivers see it. */
enum halt_kind replica_halt_kind(const struct replica *replica);

/* --- halt_witness.c --------------------------------------------------------------------------- */
/* This node has applied no entry from this index on. The first such index is stored. */
void halt_witness_note_unapplied(struct replica *replica, uint64_t first_index);
/* Whether this node is certain that it has never applied this entry. */
bool halt_witness_is_sure(const struct replica *replica, uint64_t index);
/* Gives the promise that this halted leader waits for, if it can. */
void halt_witness_promise(struct replica *replica, const struct halt_report *leader);

/* --- halt_decision.c -------------------------------------------------------------------------- */
/* Reports to the peers, fetches a snapshot, or, on the leader, skips the command. */
void replica_tend_decision(struct replica *replica);
bool replica_peer_needs_snapshot(const struct replica *replica);
enum error replica_receive_halt(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
enum error replica_receive_skips(struct replica *replica, struct bytes body) MUST_USE;
/* Leader: RAFT SKIP and RAFT RETRY. */
void replica_decide(struct replica *replica, const struct replica_operation *operation,
                    struct replica_answer *answer);
