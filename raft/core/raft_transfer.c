/* raft_transfer.c: leadership that changes hands on purpose (thesis 3.10; SAFETY 5, 15).
 *
 * Somebody asks for it, or the leader itself finds that it should not lead: by its priority, with a
 * full disk, because it is to stop, or because it is no voter any more. The target is told to
 * campaign as soon as it durably has the whole log; from then on this leader's lease is void for
 * the rest of the term. */
#include "raft/core/raft_internal.h"

static bool is_reachable(const struct raft *raft, const struct raft_peer *peer) {
    return raft->now_us - peer->last_contact_us < raft->config.election_us;
}

bool raft_may_override_priority(const struct raft *raft) {
    uint32_t voters = raft_all_voters(raft);
    return (raft->witnesses & voters) != 0 || __builtin_popcount(voters) == 2;
}

static bool others_can_commit(const struct raft *raft) {
    uint32_t with_room = 0;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        if (is_reachable(raft, peer) && (peer->unfit & (RAFT_UNFIT_FULL | RAFT_UNFIT_STALLED)) == 0)
            with_room |= 1u << peer->id;
    }
    return raft_is_quorum(raft, with_room);
}

/* If the quorum needs this full disk, a new leader would only use up the reserve for reads. */
bool raft_overrides_priority(const struct raft *raft) {
    if (raft_is_witness(raft) || !raft_may_override_priority(raft)) return false;
    return (raft->unfit & RAFT_UNFIT_HALTED) != 0 ||
           ((raft->unfit & RAFT_UNFIT_NO_ROOM) != 0 && others_can_commit(raft));
}

/* A witness serves nothing, so any data node that can run as leader is better. If its own files
 * are in doubt, so is another witness with intact ones. */
static bool is_fit_to_follow_witness(const struct raft *raft, uint32_t unfit) {
    const uint32_t tolerated = RAFT_UNFIT_PRIORITY | RAFT_UNFIT_FULL | RAFT_UNFIT_NO_ROOM |
                               RAFT_UNFIT_STOPS | RAFT_UNFIT_DAMAGED;
    bool is_intact_witness = (unfit & ~(uint32_t)RAFT_UNFIT_PRIORITY) == RAFT_UNFIT_WITNESS;
    return (unfit & ~tolerated) == 0 ||
           (is_intact_witness && (raft->unfit & RAFT_UNFIT_DAMAGED) != 0);
}

/* The reasons that may keep a node from taking over. */
static uint32_t obstacles(uint32_t unfit) {
    return unfit & ~(uint32_t)RAFT_UNFIT_LAST_CHOICE;
}

static bool is_fit_enough(const struct raft *raft, const struct raft_peer *peer) {
    uint32_t unfit = obstacles(raft_peer_unfit(raft, peer));
    if (raft_is_witness(raft) && !INJECTED(raft->config.planted, RAFT_PLANTED_WITNESS_WANTS_FIT))
        return is_fit_to_follow_witness(raft, unfit);
    if (unfit == RAFT_UNFIT_PRIORITY) return raft_overrides_priority(raft);
    /* A halted leader can install a snapshot only as a follower, so a witness may lead meanwhile.
     */
    uint32_t others = unfit & ~(uint32_t)(RAFT_UNFIT_PRIORITY | RAFT_UNFIT_DAMAGED);
    return unfit == 0 || (others == RAFT_UNFIT_WITNESS && (raft->unfit & RAFT_UNFIT_HALTED) != 0);
}

/* The quorum may need a node that lacks this leader's unreadable entries. If the leader cannot
 * replace them with a snapshot either, it never commits an entry of its own term. */
static bool may_never_commit(const struct raft *raft) {
    const uint32_t writes_no_snapshot = RAFT_UNFIT_WITNESS | RAFT_UNFIT_HALTED | RAFT_UNFIT_FULL;
    return (raft->unfit & RAFT_UNFIT_DAMAGED) != 0 && (raft->unfit & writes_no_snapshot) != 0 &&
           !raft_own_term_is_committed(raft);
}

/* No proposal waits for a witness's transfer, so it chooses among the nodes that have its whole
 * log and have reported their state in a heartbeat response. A leader that may never commit does
 * the same, because it cannot bring the other nodes up to date. */
static bool is_ready_to_take_over(const struct raft *raft, const struct raft_peer *peer) {
    return peer->match_index == raft_log_last_index(&raft->log) && peer->round_trip_us != 0;
}

/* Who counts afterwards: in a joint configuration only the set to come is sure to. */
static bool may_lead(const struct raft *raft, const struct raft_peer *peer) {
    uint32_t voters = raft->voters.next != 0 ? raft->voters.next : raft->voters.present;
    bool must_be_ready = raft_is_witness(raft) || may_never_commit(raft);
    if (must_be_ready && !is_ready_to_take_over(raft, peer)) return false;
    return (voters & 1u << peer->id) != 0 && is_fit_enough(raft, peer);
}

static bool is_better(const struct raft *raft, const struct raft_peer *peer,
                      const struct raft_peer *other) {
    uint32_t unfit = raft_peer_unfit(raft, peer), others = raft_peer_unfit(raft, other);
    if (((unfit ^ others) & RAFT_UNFIT_WITNESS) != 0) return (unfit & RAFT_UNFIT_WITNESS) == 0;
    if (obstacles(unfit) != obstacles(others)) return obstacles(unfit) < obstacles(others);
    return unfit != others ? unfit < others : peer->match_index > other->match_index;
}

/* NULL: nobody. */
static struct raft_peer *best_target(struct raft *raft) {
    struct raft_peer *best = NULL;
    for (uint32_t i = 0; i < raft->peer_count; i++) {
        struct raft_peer *peer = &raft->peers[i];
        if (!may_lead(raft, peer) || !is_reachable(raft, peer)) continue;
        if (best == NULL || is_better(raft, peer, best)) best = peer;
    }
    return best;
}

bool raft_has_successor(struct raft *raft) {
    return best_target(raft) != NULL;
}

static void begin_transfer(struct raft *raft, const struct raft_peer *peer, uint64_t timeout_us) {
    if (timeout_us == 0) timeout_us = raft->config.election_us;
    raft->transfer_to = peer->id;
    raft->transfer_sent_us = 0;
    raft->transfer_deadline_us =
        timeout_us < UINT64_MAX - raft->now_us ? raft->now_us + timeout_us : UINT64_MAX;
}

void raft_on_transfer(struct raft *raft, const struct raft_event *event) {
    if (raft->role != RAFT_LEADER) {
        raft->refusal = RAFT_REFUSED_NOT_LEADER;
        return;
    }
    if (raft->transfer_to != 0 && raft->transfer_sent_us != 0) {
        raft->refusal = RAFT_REFUSED_HANDING_OVER;
        return;
    }
    struct raft_peer *peer =
        event->node == 0 ? best_target(raft) : raft_peer_find(raft, event->node);
    if (event->node == raft->config.id || (event->node == 0 && peer == NULL))
        raft->refusal = RAFT_REFUSED_NO_TARGET;
    else if (peer == NULL || (raft_all_voters(raft) & 1u << peer->id) == 0)
        raft->refusal = RAFT_REFUSED_NOT_A_VOTER;
    else if ((raft_peer_unfit(raft, peer) & RAFT_UNFIT_WITNESS) != 0)
        raft->refusal = event->node == 0 ? RAFT_REFUSED_NO_TARGET : RAFT_REFUSED_WITNESS;
    else if (obstacles(peer->unfit) != 0 || (peer->unfit != 0 && raft->unfit == 0))
        raft->refusal = RAFT_REFUSED_UNFIT;
    else
        begin_transfer(raft, peer, event->timeout_us);
    raft_because(raft, RAFT_CAUSE_TRANSFER_ASKED, 0, 0);
}

void raft_on_keep(struct raft *raft) {
    if (raft->transfer_sent_us != 0) return;
    raft_because(raft, RAFT_CAUSE_KEPT, 0, 0);
    raft->transfer_to = 0;
}

void raft_on_unfit(struct raft *raft, uint32_t unfit) {
    uint32_t changed = raft->unfit ^ unfit;
    CHECK((changed & RAFT_UNFIT_WITNESS) == 0);
    raft->unfit = unfit;
    raft->give_way_us = 0;
    if ((changed & RAFT_UNFIT_UNLOADED) == 0) return;
    CHECK(raft->role != RAFT_LEADER);
    if (raft->role != RAFT_FOLLOWER) {
        raft_because(raft, RAFT_CAUSE_UNLOADED, 0, 0);
        raft_become_follower(raft, raft->term, 0);
    }
    raft_reset_election_timer(raft);
}

static void send_timeout_now(struct raft *raft, uint32_t node) {
    if (!INJECTED(raft->config.planted, RAFT_PLANTED_KEEP_LEASE)) raft->lease_given_up = true;
    raft_send(raft, (struct raft_message){.type = RAFT_TIMEOUT_NOW, .to = node});
}

void raft_step_aside(struct raft *raft) {
    const struct raft_peer *target = best_target(raft);
    bool is_ready = target != NULL && target->match_index == raft_log_last_index(&raft->log);
    bool was_tried = raft->now_us < raft->give_way_us;
    if (!is_ready && raft->transfer_to != 0) return; /* Until its end. */
    if (!is_ready && target != NULL && !was_tried) {
        raft->give_way_us = raft->now_us + 4 * raft->config.election_us;
        begin_transfer(raft, target, 0);
        return;
    }
    if (is_ready) send_timeout_now(raft, target->id);
    raft_become_follower(raft, raft->term, 0);
}

void raft_on_resign(struct raft *raft) {
    if (raft->role != RAFT_LEADER) return;
    const struct raft_peer *target = best_target(raft);
    if (target != NULL) send_timeout_now(raft, target->id);
    raft_because(raft, RAFT_CAUSE_RESIGNED, 0, 0);
    raft_become_follower(raft, raft->term, 0);
}

/* Who is no voter any more leads until that is committed (thesis 4.2.2). */
static bool has_left(const struct raft *raft) {
    return !raft->is_voter && raft_in_force(raft)->index <= raft->commit_index;
}

static enum raft_cause why_unfit(const struct raft *raft) {
    return has_left(raft)                             ? RAFT_CAUSE_LEFT
           : raft_is_witness(raft)                    ? RAFT_CAUSE_WITNESS
           : (raft->unfit & RAFT_UNFIT_STOPS) != 0    ? RAFT_CAUSE_STOPS
           : (raft->unfit & RAFT_UNFIT_PRIORITY) != 0 ? RAFT_CAUSE_PRIORITY
           : raft->unfit == RAFT_UNFIT_LAST_CHOICE    ? RAFT_CAUSE_LAST_CHOICE
           : (raft->unfit & RAFT_UNFIT_DAMAGED) != 0  ? RAFT_CAUSE_DAMAGED
           : (raft->unfit & RAFT_UNFIT_HALTED) != 0   ? RAFT_CAUSE_HALTED
                                                      : RAFT_CAUSE_FULL;
}

/* It may be expected to have everything within an election timeout: for one that has not, proposals
 * would wait in vain. */
static bool is_near(const struct raft *raft, const struct raft_peer *peer) {
    uint64_t missing = raft_log_last_index(&raft->log) - peer->match_index;
    bool lags = peer->match_index < peer->round_goal &&
                raft->now_us - peer->round_since_us > raft->config.election_us;
    return missing <= raft->config.inflight_max || (peer->state == RAFT_PEER_REPLICATE && !lags);
}

/* A peer counts as fit until its first heartbeat response. Without waiting for that, two last
 * choices would pass leadership back and forth. */
static bool has_preferred_successor(struct raft *raft) {
    const struct raft_peer *target = best_target(raft);
    return target != NULL && target->unfit == 0 && target->round_trip_us != 0;
}

/* Begins a transfer for a reason of the leader's own. */
static void give_way(struct raft *raft) {
    uint32_t unfit = raft->unfit & ~(uint32_t)RAFT_UNFIT_STALLED; /* see raft_leader_tick() */
    bool is_unfit = unfit == RAFT_UNFIT_LAST_CHOICE ? has_preferred_successor(raft) : unfit != 0;
    bool has_reason =
        has_left(raft) || may_never_commit(raft) || (is_unfit && raft_own_term_is_committed(raft));
    if (!has_reason || raft->now_us < raft->give_way_us) return;
    struct raft_peer *target = best_target(raft);
    bool may_begin = has_left(raft) || (target != NULL && is_near(raft, target));
    if (!may_begin) return;
    raft_because(raft, why_unfit(raft), 0, 0);
    if (!raft_is_witness(raft)) raft->give_way_us = raft->now_us + 4 * raft->config.election_us;
    if (target != NULL)
        begin_transfer(raft, target, 0);
    else
        raft_become_follower(raft, raft->term, 0);
}

void raft_tend_transfer(struct raft *raft) {
    if (raft->transfer_to != 0 && raft->now_us >= raft->transfer_deadline_us) {
        raft_because(raft, RAFT_CAUSE_TIMED_OUT, 0, 0);
        raft->transfer_to = 0;
        if (has_left(raft)) {
            raft_because(raft, RAFT_CAUSE_LEFT, 0, 0);
            raft_step_aside(raft);
            return;
        }
    }
    if (raft->transfer_to == 0) give_way(raft);
    if (raft->role != RAFT_LEADER || raft->transfer_to == 0) return;
    const struct raft_peer *peer = raft_peer_find(raft, raft->transfer_to);
    bool is_gone = peer == NULL || peer->leaving || !is_reachable(raft, peer);
    if (is_gone || !is_fit_enough(raft, peer)) {
        enum raft_cause cause = is_gone ? RAFT_CAUSE_UNREACHABLE : RAFT_CAUSE_TARGET_UNFIT;
        raft_because(raft, cause, 0, 0);
        raft->transfer_to = 0;
        return;
    }
    bool was_told = raft->transfer_sent_us != 0 &&
                    raft->now_us - raft->transfer_sent_us < raft->config.heartbeat_us;
    if (was_told || peer->match_index < raft_log_last_index(&raft->log)) return;
    raft->transfer_sent_us = raft->now_us;
    send_timeout_now(raft, peer->id);
    if (!has_left(raft)) return;
    raft_because(raft, RAFT_CAUSE_LEFT, 0, 0);
    raft_become_follower(raft, raft->term, 0);
}
