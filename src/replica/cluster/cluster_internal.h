/* cluster_internal.h: membership, liveness and key usage on other nodes. */
#pragma once

#include "src/replica/session/session_internal.h"

/* --- announcements.c -------------------------------------------------------------------------- */
void replica_announce_leader(struct replica *replica, const struct entry_header *first_entry);
void replica_announce_members(struct replica *replica, const struct members *members);

/* --- liveness.c ------------------------------------------------------------------------------- */
/* Leader: says whom it hears, if clients wait, and whose clients are given up. Without a leader for
 * as long a node gives up its own. */
void replica_tend_liveness(struct replica *replica);
/* Leader: the available nodes that have not been silent for some heartbeats, as bits 1 << id. */
uint32_t replica_nodes_in_touch(const struct replica *replica);
void replica_tell_heard(struct replica *replica, bool begins);
void replica_apply_heard(struct replica *replica, struct bytes body);
void replica_apply_release(struct replica *replica, struct bytes body);

/* --- eviction_poll.c -------------------------------------------------------------------------- */
enum error replica_send_key_usage(struct replica *replica, uint32_t from, struct bytes names);
enum error replica_receive_key_usage(struct replica *replica, uint32_t from, struct bytes uses);

/* --- changes.c -------------------------------------------------------------------------------- */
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
