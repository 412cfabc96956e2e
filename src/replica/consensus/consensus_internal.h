/* consensus_internal.h: driving the Raft core and proposing entries. */
#pragma once

#include "src/replica/consensus/consensus_state.h"

/* --- step.c ----------------------------------------------------------------------------------- */
/* Carries its output on; returns why the event was refused, if it was. */
enum raft_refusal replica_raft_step(struct replica *replica, struct raft_event *event);
/* Updates `leading` and `known_leader` from the core and from the roles. */
void replica_note_leadership(struct replica *replica);
/* Heartbeat interval and election time-out as the settings say; the core is told of a change. */
void replica_note_timing(struct replica *replica);

/* --- disk_full.c ------------------------------------------------------------------------------ */
/* Informs the core if the reasons why this node should not lead have changed. */
void replica_note_unfit(struct replica *replica);
/* Leader: tells the others while its disk is full, and finds out whether there is a successor. */
void replica_tend_full(struct replica *replica);
enum error replica_receive_full(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;

/* --- disk_watch.c ----------------------------------------------------------------------------- */
/* At the end of each event-loop iteration: updates struct availability. */
void disk_watch_tend(struct replica *replica);
/* This node, and the members from which it has recently had any packet. */
uint32_t disk_watch_reachable_nodes(const struct replica *replica);
uint64_t disk_watch_deadline_us(const struct replica *replica);
void disk_watch_send_report(struct replica *replica, uint32_t peer);
enum error disk_watch_receive_report(struct replica *replica, uint32_t from,
                                     struct bytes body) MUST_USE;
/* Leader: replica_available_nodes() for a peer, which may be silent for an election timeout. */
bool replica_peer_is_available(const struct replica *replica, const struct raft_peer_status *peer);

/* --- durability.c ----------------------------------------------------------------------------- */
/* Sends nothing if this node syncs its log. */
void replica_tell_unsynced(struct replica *replica, uint32_t peer);
enum error replica_receive_unsynced(struct replica *replica, uint32_t from, struct bytes body);
/* Call when the peer's clock packet arrives. Silence alone does not end its notice. */
void replica_expire_unsynced(struct replica *replica, uint32_t peer);

/* --- forward.c -------------------------------------------------------------------------------- */
bool replica_is_full(const struct replica *replica);
/* The error for a write that found no room on the leader's disk. */
const char *replica_no_room_text(const struct replica *replica);
struct batch *replica_open_batch(struct replica *replica);
bool replica_can_seal(const struct replica *replica);
/* For so long that clients are told. */
bool replica_is_cut_off(const struct replica *replica);
/* Why no batch of this node's could come into the log. A full window is no obstacle: it empties. */
enum replica_obstacle { OBSTACLE_NONE, OBSTACLE_NO_LEADER, OBSTACLE_NO_ROOM, OBSTACLE_STALLED };
enum replica_obstacle replica_obstacle(const struct replica *replica);
/* The open batch is ready to go now; or when it will be, if nothing else comes: 0 for the next turn
 * without input, UINT64_MAX if that hangs on something else. */
bool replica_wants_to_seal(const struct replica *replica);
uint64_t replica_seal_deadline_us(const struct replica *replica);
void replica_seal(struct replica *replica, uint8_t waiter_class);
/* Seals and sends a batch other than the open one. */
void replica_seal_batch(struct replica *replica, struct batch *batch);
/* Sends all batches of the window from this number on to the leader (or proposes them). */
void replica_resend(struct replica *replica, uint64_t from_number);
/* Resends all batches, without the blocking commands of clients that have disconnected. */
void replica_resend_to_new_leader(struct replica *replica);
void replica_ask_for_origin(struct replica *replica);
/* Leader: leadership is about to change hands. What were proposed now, by whomever, would put off
 * the moment at which the next leader has everything; once that is told to campaign, it would lose
 * its election for want of it. */
bool replica_is_handing_over(const struct replica *replica);

/* --- roles.c ---------------------------------------------------------------------------------- */
/* The voters of both sets that are not known to be witnesses. */
uint32_t replica_data_voters(const struct replica *replica);
/* A peer has told its role. */
void roles_note(struct replica *replica, uint32_t node, bool is_witness);
/* Its link is down, so it may come back in another role. */
void roles_forget(struct replica *replica, uint32_t node);
/* Passes a change on to the core. Not inside the apply. */
void roles_tend(struct replica *replica);
void roles_announce_witness(struct replica *replica, uint32_t to);
enum error roles_receive_witness(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
/* Sends nothing unless this node is a data node and `to` is a witness. */
void roles_send_report(struct replica *replica, uint32_t to);
enum error roles_receive_report(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;

/* --- time.c ----------------------------------------------------------------------------------- */
/* Times are taken from others up to this one, and offsets up to it either way: 35,000 years. */
static const uint64_t TIME_MAX_MS = (uint64_t)1 << 50;
/* Log time now: the leader's stamps; another node's estimate of them. */
uint64_t replica_present_ms(const struct replica *replica);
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

/* --- delays.c --------------------------------------------------------------------------------- */
/* `until_us` is the present. */
void replica_note_delay(struct replica *replica, uint64_t from_us, uint64_t until_us);
void replica_note_busy(struct replica *replica, const struct raft_message *message);

/* Every call that brings an event begins with this. */
static inline void replica_begin_event(struct replica *replica, struct replica_moment moment) {
    if (UNLIKELY(moment.now_us >= replica->now.now_us + OWN_DELAY_MIN_US) &&
        replica->state == REPLICA_RUNNING)
        replica_note_delay(replica, replica->now.now_us, moment.now_us);
    if (moment.now_us > replica->now.now_us) replica->now.now_us = moment.now_us;
    replica->now.wall_ms = moment.wall_ms;
    if (!replica->turn_begun) {
        replica->turn_begun = true;
        replica->first = replica->now;
    }
    replica_notice_pause(replica);
}

/* --- script_uses.c ---------------------------------------------------------------------------- */
/* Proposes the noted uses, or sends them to the leader, if the log takes writes. */
void script_uses_tend(struct replica *replica);
/* Both accept any bytes. */
void script_uses_receive(struct replica *replica, struct bytes names);
void script_uses_apply(struct replica *replica, struct bytes names);

/* --- level.c ---------------------------------------------------------------------------------- */
/* False from the start of a new cluster, or of a node with an old directory, until it has applied
 * a leader's LEVEL entry. Until then the node has no origin, runs no read, and neither leads a
 * shard nor connects to a source. The origin covers a rollback, which replays the log before that
 * entry. */
static inline bool replica_has_reached_floor(const struct replica *replica) {
    return replica->proposer.origin != 0 || storages_level(replica->storages) >= LEVEL_FLOOR;
}

/* Proposes the floor as a new leader's first entry, if necessary. All that the leader proposes
 * later is therefore applied at the floor or above, even if it was proposed below it. */
void replica_propose_floor(struct replica *replica);
/* Leader: raises the level when all members support a higher one. */
void replica_tend_level(struct replica *replica);
void replica_apply_level(struct replica *replica, struct bytes body);
/* Of a snapshot that was loaded: false, and the node takes no part, if it speaks less. */
bool replica_check_level(struct replica *replica);
/* A command above the level: whether the client may wait for it, since nobody is known to be in the
 * way; and else the error that names who is. */
bool replica_awaits_level(const struct replica *replica, const struct session *session,
                          const struct request *request);
const char *replica_refuse_above_level(struct replica *replica, const struct request *request);

/* --- read_index.c ----------------------------------------------------------------------------- */
/* Whether no other node can lead now: this one is the only voter, or may use a lease and has one.
 * Every use of the lease that decides a reply goes through this function. */
bool replica_surely_leads(const struct replica *replica);
/* The same, and it has applied everything that is committed (SAFETY 2). */
bool replica_is_current_leader(const struct replica *replica);
/* Whether raft-read-mode local is in effect, so that no read needs an index. */
bool replica_reads_locally(const struct replica *replica);
/* Asks for a read index beside those that this turn's reads may want; returns its context: passed
 * as a barrier is (replica_barrier_is_passed). */
uint64_t replica_ask_for_index(struct replica *replica);

/* --- deferral.c ------------------------------------------------------------------------------- */
/* For a new open batch: reserves its first record, if this node has a limit. */
void deferral_open_batch(struct replica *replica, struct batch *batch);
/* Fills that record in, just before the batch is sealed. */
void deferral_seal_batch(struct replica *replica, struct batch *batch, uint8_t waiter_class);
/* The same for a remote origin's batch. `retries`: some of its commands were deferred before. */
void deferral_seal_remote_batch(struct replica *replica, struct batch *batch, bool retries,
                                uint8_t sender_class, uint8_t waiter_class);
/* With `is_holding`: whether the open batch may be sealed now. */
bool deferral_may_retry(const struct replica *replica);
/* With `is_holding`, at the end of a turn: lets RAFT EVICT overtake the commands that wait. */
void deferral_pass_eviction(struct replica *replica);

/* --- leader.c --------------------------------------------------------------------------------- */
/* The leader's side. */
void replica_begin_leading(struct replica *replica);
enum error replica_accept_forward(struct replica *replica, uint32_t from, struct bytes packet,
                                  struct chunk *chunk) MUST_USE;
enum error replica_accept_origin(struct replica *replica, uint32_t from,
                                 struct bytes body) MUST_USE;
/* The node cannot apply entries while it loads, and holds as many as it may. */
bool replica_has_full_backlog(const struct replica *replica);
/* What kept a leader from taking batches is over: those whose batches it did not take send them
 * again. */
void replica_call_back(struct replica *replica);
void replica_propose_tick(struct replica *replica);
/* Leader: an entry of the replica's own; returns its index. */
uint64_t replica_propose(struct replica *replica, enum replica_entry_kind kind, struct bytes body);
/* Leader: returns the entry's index, that of the one under way if there is one; 0: no room. */
uint64_t replica_propose_verify(struct replica *replica);
/* Appends an image to the own log; the chunk reference passes on. */
void replica_propose_image(struct replica *replica, struct chunk *chunk, char *image);

/* --- throttle.c ------------------------------------------------------------------------------- */
/* Whether a full disk is about to have space again, so that writes should wait instead of fail. */
bool disk_space_is_expected(const struct replica *replica);
/* The open batch is larger than the space that is left. */
bool disk_space_refuses_batch(const struct replica *replica);
/* The earliest time at which this node may seal its next batch; UINT64_MAX: not known yet. */
uint64_t disk_space_seal_us(const struct replica *replica);
void disk_space_sealed(struct replica *replica, uint64_t bytes);
