/* events.c: dispatches packets from peers and disk completions. */
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/consensus/smallest_member.h"
#include "src/replica/node_internal.h"
#include "src/replica/shards/relay.h"

/* Committed entries can arrive faster than this node stores or applies them: from a source, while
 * it catches up, or while a snapshot holds its apply. */
static bool lags_too_far(struct replica *replica) {
    size_t slack_bytes = replica->config.lag_bytes_max;
    struct raft *raft = replica->raft;
    if (LIKELY(raft_tail_bytes(raft) <= slack_bytes)) return false;
    if (replica_is_halted(replica)) return false; /* It needs the decision, which comes later. */
    /* A node that is held is short of memory, so its applied entries make room. */
    size_t tail_max = replica->is_held ? 0 : replica->config.raft.tail_bytes_max;
    raft_shorten_tail(raft, tail_max);
    return raft_tail_bytes(raft) > tail_max + slack_bytes &&
           raft_tail_first_index(raft) <= raft_commit_index(raft);
}

static enum error receive_raft(struct replica *replica, uint32_t from, struct bytes body,
                               struct chunk *chunk) {
    struct entry entries[RAFT_APPEND_ENTRIES_MAX];
    struct raft_message message;
    enum error error = raft_message_decode(body, chunk, &message, entries, RAFT_APPEND_ENTRIES_MAX);
    if (error != ERROR_NONE) return error;
    if (message.from != from || message.to != replica->config.raft.id) return ERROR_FOREIGN;
    /* Unapplied entries stay in memory. The leader resends the ones that are dropped here. */
    bool is_backlog_full = replica_has_full_backlog(replica);
    is_backlog_full |= message.entry_count > 0 && lags_too_far(replica);
    if (is_backlog_full && message.entry_count > 0) return ERROR_NONE;
    if (UNLIKELY(replica->disk_space.drops_entries) && message.entry_count > 0) return ERROR_NONE;
    replica->statistics.busy_heard += message.type == RAFT_BUSY;
    if (UNLIKELY(message.type == RAFT_BUSY)) replica_note_busy(replica, &message);
    if (UNLIKELY(message.type == RAFT_PRE_VOTE)) { /* See answer_pre_votes(). */
        replica->pre_votes->messages[from] = message;
        replica->pre_votes->waiting |= 1u << from;
        return ERROR_NONE;
    }
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE, .message = &message};
    replica_raft_step(replica, &event);
    return ERROR_NONE;
}

static enum error receive_expect(struct replica *replica, struct bytes body) {
    if (body.size != 16) return ERROR_MALFORMED;
    uint64_t origin = load_u64(body.data), number = load_u64(body.data + 8);
    if (origin == replica->proposer.origin && origin != 0 &&
        proposer_note_gap(&replica->proposer, number, replica->now.now_us))
        replica_resend(replica, number);
    return ERROR_NONE;
}

static enum error receive_packet(struct replica *replica, uint32_t from, struct bytes packet,
                                 struct chunk *chunk) {
    if (packet.size == 0) return ERROR_TRUNCATED;
    struct bytes body = bytes_slice(packet, 1, SIZE_MAX);
    switch ((uint8_t)packet.data[0]) {
    case PACKET_RAFT:
        return receive_raft(replica, from, body, chunk);
    case PACKET_FORWARD:
        return replica_accept_forward(replica, from, packet, chunk);
    case PACKET_EXPECT:
        return receive_expect(replica, body);
    case PACKET_ORIGIN:
        return replica_accept_origin(replica, from, body);
    case PACKET_TICK:
        replica_propose_tick(replica);
        return ERROR_NONE;
    case PACKET_SCRIPT_USES:
        script_uses_receive(replica, body);
        return ERROR_NONE;
    case PACKET_DIGEST:
        return replica_receive_digest(replica, from, body);
    case PACKET_FULL:
        return replica_receive_full(replica, from, body);
    case PACKET_THROTTLE:
        return disk_space_receive_rate(replica, from, body);
    case PACKET_UNSYNCED:
        return replica_receive_unsynced(replica, from, body);
    case PACKET_CAPACITY:
        return smallest_member_receive_capacity(replica, from, body);
    case PACKET_FREE_MEMORY:
        return fullest_member_receive_report(replica, from, body);
    case PACKET_DISK:
        return disk_watch_receive_report(replica, from, body);
    case PACKET_CHANGE:
        return replica_accept_change(replica, from, body);
    case PACKET_CHANGED:
        return replica_receive_changed(replica, from, body);
    case PACKET_OPERATION:
        return replica_accept_operation(replica, from, body);
    case PACKET_ANSWER:
        return replica_receive_answer(replica, from, body);
    case PACKET_VERIFIED:
        return replica_receive_verified(replica, from, body);
    case PACKET_CLOCK:
        replica_expire_unsynced(replica, from);
        return replica_receive_clock(replica, from, body);
    case PACKET_WITNESS:
        replica_expire_unsynced(replica, from);
        return roles_receive_witness(replica, from, body);
    case PACKET_DATA_REPORT:
        return roles_receive_report(replica, from, body);
    case PACKET_USES_ASK:
        return replica_send_key_usage(replica, from, body);
    case PACKET_USES:
        return replica_receive_key_usage(replica, from, body);
    case PACKET_USAGE_POLL:
        return usage_polls_answer(replica, from, body);
    case PACKET_USAGE_ANSWER:
        return usage_polls_receive(replica, from, body);
    case PACKET_HALT:
        return replica_receive_halt(replica, from, body);
    case PACKET_SETTLED:
        return settling_receive(replica, from, body);
    case PACKET_RELAYED:
        return relay_receive_packet(replica, body);
    case PACKET_SKIPS:
        return replica_receive_skips(replica, body);
    case PACKET_SNAPSHOT_ASK:
        return replica_snapshot_asked(replica, from, body);
    case PACKET_SNAPSHOT_PART:
        return replica_receive_part(replica, from, body, chunk);
    case PACKET_SNAPSHOT_GONE:
        return replica_receive_gone(replica, from, body);
    case PACKET_CATCH_UP:
        return catch_up_receive_report(replica, from, body);
    case PACKET_REMOTE:
        return gateway_receive(replica, &(struct remote_peer){.node = from}, body)
                   ? ERROR_NONE
                   : ERROR_MALFORMED;
    default:
        return ERROR_MALFORMED;
    }
}

/* A node of a cluster that begins with data hears of nothing else until it has them. Who asks it
 * for them is answered once it knows whether it has. */
static enum error receive_before_the_first_data(struct replica *replica, uint32_t from,
                                                struct bytes packet, struct chunk *chunk) {
    uint8_t kind = packet.size == 0 ? 0 : (uint8_t)packet.data[0];
    bool is_awaited = replica->snapshots.is_awaited &&
                      (kind == PACKET_SNAPSHOT_PART || kind == PACKET_SNAPSHOT_GONE);
    if (from == 0 || from > RAFT_NODES_MAX) return ERROR_FOREIGN;
    if (kind != PACKET_SNAPSHOT_ASK && !is_awaited) return ERROR_NONE;
    enum error error = receive_packet(replica, from, packet, chunk);
    if (replica->snapshots.is_awaited) replica_receiver_await(replica);
    return error;
}

/* WAITAOF must know from the first command on which peers do not sync. Roles matter as early. */
static enum error receive_while_loading(struct replica *replica, uint32_t from, struct bytes packet,
                                        struct chunk *chunk) {
    bool is_notice =
        packet.size > 0 && (packet.data[0] == PACKET_UNSYNCED || packet.data[0] == PACKET_WITNESS);
    if (is_notice && from != 0 && from <= RAFT_NODES_MAX)
        return receive_packet(replica, from, packet, chunk);
    if (!replica->config.awaits_snapshot) return ERROR_NONE;
    return receive_before_the_first_data(replica, from, packet, chunk);
}

enum error replica_peer_packet(struct replica *replica, uint32_t from, struct bytes packet,
                               struct chunk *chunk, struct replica_moment moment) {
    replica_begin_event(replica, moment);
    if (replica->state == REPLICA_RECOVERING)
        return receive_while_loading(replica, from, packet, chunk);
    if (replica->state != REPLICA_RUNNING) return ERROR_NONE; /* as if lost on the way */
    replica->statistics.packets_in++;
    enum error error = from == 0 || from > RAFT_NODES_MAX
                           ? ERROR_FOREIGN
                           : receive_packet(replica, from, packet, chunk);
    replica->statistics.packets_refused += error != ERROR_NONE;
    if (error == ERROR_NONE) replica->availability.members[from].heard_us = replica->now.now_us;
    replica_drain_event(replica);
    return error;
}

void replica_peer_link(struct replica *replica, uint32_t peer, bool up,
                       struct replica_moment moment) {
    replica_begin_event(replica, moment);
    CHECK(peer >= 1 && peer <= RAFT_NODES_MAX);
    bool was_up = replica->link_up[peer];
    replica->link_up[peer] = up;
    if (!up) replica_sender_forget(replica, peer);
    if (!up) roles_forget(replica, peer);
    if (up && replica->snapshots.is_awaited) replica_receiver_await(replica);
    if (!up && was_up && replica->state == REPLICA_RUNNING)
        replica_raft_step(replica,
                          &(struct raft_event){.type = RAFT_EVENT_DISCONNECTED, .node = peer});
    if (!up || was_up) return;
    replica_tell_unsynced(replica, peer);  /* also while it loads, to precede any acknowledgement */
    disk_watch_send_report(replica, peer); /* and to replace the report of an earlier process */
    if (replica->state == REPLICA_RECOVERING && replica->config.is_witness)
        roles_announce_witness(replica, peer);
    if (replica->state != REPLICA_RUNNING) return;
    replica_receiver_linked(replica, peer);
    replica_tell_clock(replica, peer);
    smallest_member_send_capacity(replica, peer);
    fullest_member_send_report(replica, peer);
    replica_resend_verified(replica, peer);
    /* What was on its way over an older connection may be lost. */
    struct raft_event event = {.type = RAFT_EVENT_CONNECTED, .node = peer};
    replica_raft_step(replica, &event);
    if (peer == replica->known_leader) {
        proposer_forget_request(&replica->proposer);
        replica->reads.asked_us = 0;
        replica_resend(replica, 0);
    }
    replica_drain(replica);
}

/* Returns false if the completion is for the journal. */
static bool complete_own_request(struct replica *replica,
                                 const struct disk_completion *completion) {
    if (completion->number < OWN_REQUESTS) return false;
    uint32_t slot = (uint32_t)(completion->number - OWN_REQUESTS);
    CHECK(slot < OWN_SLOTS);
    struct own_request *own = &replica->snapshots.requests[slot];
    CHECK(own->open && !own->queued);
    own->open = false;
    if (slot >= SLOT_SEND) {
        replica_sender_read(replica, slot, completion);
        return true;
    }
    if (slot >= SLOT_LOAD) {
        replica_receiver_read(replica, slot, completion);
        return true;
    }
    if (slot >= SLOT_PARTS) {
        replica_receiver_written(replica, slot, completion);
        return true;
    }
    if (slot == SLOT_RELOAD) {
        if (replica->config.is_witness)
            witness_scrub_read(replica, completion);
        else
            replica_reload_read(replica, completion);
        return true;
    }
    if (slot == SLOT_SPACE) {
        disk_space_listed(replica, completion);
        erasure_listed(replica, completion);
        return true;
    }
    if (slot == SLOT_SKIPS) {
        replica_halt_completed(replica, completion);
        return true;
    }
    if (slot == SLOT_RECEIPTS) {
        replica_resume_written(replica, completion->error);
        return true;
    }
    replica_snapshots_completed(replica, slot, completion);
    return true;
}

void replica_disk_completed(struct replica *replica, const struct disk_completion *completion,
                            struct replica_moment moment) {
    replica_begin_event(replica, moment);
    if (complete_own_request(replica, completion)) {
        if (replica->snapshots.is_awaited) replica_receiver_await(replica);
        replica_drain(replica);
        return;
    }
    uint64_t finished = journal_finished(replica->journal);
    uint64_t appends = journal_appends_done(replica->journal);
    journal_completed(replica->journal, completion);
    if (replica->state == REPLICA_RECOVERING) {
        replica_continue_recovery(replica);
        return;
    }
    if (journal_state(replica->journal) == JOURNAL_FAILED) {
        replica_fail(replica, "%s", journal_problem(replica->journal));
        return;
    }
    if (journal_appends_done(replica->journal) > appends)
        pacing_note_write_ended(&replica->pacing, journal_queued_bytes(replica->journal) > 0,
                                replica->now.now_us);
    bool has_written = journal_finished(replica->journal) > finished;
    if (has_written && journal_persisted(replica->journal) == replica->persisted_told) {
        struct raft_event event = {.type = RAFT_EVENT_WRITTEN};
        replica_raft_step(replica, &event);
    }
    replica_drain_event(replica);
}

const struct disk_request *replica_next_disk(struct replica *replica) {
    if (replica->state == REPLICA_FOUNDING) return NULL;
    const struct disk_request *own = replica_snapshots_request(replica);
    if (own != NULL) return own;
    if (replica_snapshots_load(replica)) return NULL;
    const struct disk_request *request = journal_next_request(replica->journal);
    if (request != NULL && request->call == DISK_APPEND && request->span_count > 0)
        pacing_note_write_began(&replica->pacing, replica->now.now_us);
    return request;
}
