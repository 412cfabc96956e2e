/* step.c: passes an event to the Raft core and carries out its output, in a fixed order.
 *
 * Output that concerns a later folder goes through struct replica_callbacks. */
#include "base/memory.h"
#include "src/replica/consensus/consensus_internal.h"

/* Before these entries are sent to a peer: the decisions about them go first. */
static void send_skips(struct replica *replica, const struct raft_message *append) {
    const struct skips *skips = &replica->halt.skips;
    uint64_t first = entry_index(append->entries[0].image), end = first + append->entry_count;
    struct replica_packet *packet = NULL;
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        uint64_t index = skip->position.index;
        if (!skip_precedes_entry(skip) || index < first || index >= end) continue;
        if (packet == NULL) packet = packet_create(append->to, append->bulk, PACKET_SKIPS);
        skip_write(skip, &packet->head);
    }
    if (packet == NULL) return;
    skips_seal(&packet->head, 1, replica_halt_key(replica));
    replica_send(replica, packet, 0);
}

static void encode_offer(const struct replica *replica, struct raft_message offer,
                         struct buffer *out) {
    replica->callbacks->choose_offer(replica, &offer);
    raft_message_encode(&offer, out);
}

static void send_message(struct replica *replica, const struct raft_message *message) {
    if (UNLIKELY(replica->halt.skips.count > 0) && message->entry_count > 0)
        send_skips(replica, message);
    struct replica_packet *packet = packet_create(message->to, message->bulk, PACKET_RAFT);
    if (UNLIKELY(message->type == RAFT_SNAPSHOT))
        encode_offer(replica, *message, &packet->head);
    else
        raft_message_encode(message, &packet->head);
    if (message->entry_count > 0) {
        packet->spans = memory_allocate(message->entry_count * sizeof(struct bytes));
        packet->chunks = memory_allocate(message->entry_count * sizeof(struct chunk *));
        packet->span_count = message->entry_count;
    }
    for (uint32_t i = 0; i < message->entry_count; i++) {
        const struct entry *entry = &message->entries[i];
        packet->spans[i] = bytes_of(entry->image, entry_size(entry->image));
        packet->chunks[i] = chunk_hold(entry->chunk);
    }
    replica_send(replica, packet, message->wait_for);
}

/* A witness that leads takes no batch and grants no read, so it counts as no leader. */
void replica_note_leadership(struct replica *replica) {
    uint32_t leader = raft_leader(replica->raft);
    if (UNLIKELY(replica_knows_as_witness(replica, leader)) &&
        !INJECTED(replica->config.planted_witness, WITNESS_PLANTED_ACCEPTS_BATCH))
        leader = 0;
    uint64_t term = raft_term(replica->raft);
    bool leading = raft_role(replica->raft) == RAFT_LEADER && leader != 0;
    if (leading && (!replica->leading || replica->leading_term != term)) {
        replica->leading_term = term;
        replica->statistics.elections++;
        replica->leading = true;
        replica_begin_leading(replica);
        replica->callbacks->elected(replica);
    }
    replica->leading = leading;
    if (leader == replica->known_leader && term == replica->known_term) return;
    if (leader != 0 && leader != replica->known_leader) replica->statistics.leader_changes++;
    replica->known_leader = leader;
    replica->known_term = term;
    proposer_forget_request(&replica->proposer);
    replica->reads.asked_us = 0;
    replica->tick_asked_us = 0;
    replica->disk_full->leader_full_until_us = 0;
    if (leader == 0) return;
    replica->elected_us = replica->now.now_us;
    replica_resend_to_new_leader(replica);
}

static void note_change(struct replica *replica, const struct raft_change *change) {
    replica->reports->role_changes[replica->reports->role_changes_next++ % ROLE_CHANGES_MAX] =
        *change;
    if (replica->reports->role_changes_next - replica->reports->role_changes_first >
        ROLE_CHANGES_MAX)
        replica->reports->role_changes_first++;
}

static void note_granted(struct replica *replica, const struct raft_read *read) {
    /* The same node would refuse again, so the next request waits for its timer or a new leader. */
    if (!read->granted) return;
    if (read->context > replica->reads.granted_context)
        replica->reads.granted_context = read->context;
    if (replica->reads.granted_count == replica->reads.granted_capacity) {
        replica->reads.granted_capacity =
            replica->reads.granted_capacity == 0 ? 16 : replica->reads.granted_capacity * 2;
        replica->reads.granted = memory_resize(
            replica->reads.granted, replica->reads.granted_capacity * sizeof(struct granted_read));
    }
    replica->reads.granted[replica->reads.granted_count++] =
        (struct granted_read){read->context, read->index, read->stamp_ms};
}

enum raft_refusal replica_raft_step(struct replica *replica, struct raft_event *event) {
    event->now_us = replica->now.now_us;
    event->stamp_ms = replica_present_ms(replica);
    struct raft_output output;
    raft_step(replica->raft, event, &output);
    enum raft_refusal refusal = output.refusal;
    /* A node that stops is to the others as one whose disk answers no more: what is asked of it now
     * never becomes durable, and nothing that waits for that leaves. */
    for (uint32_t i = 0; i < output.persist_count && !replica->stopping; i++) {
        journal_persist(replica->journal, &output.persists[i]);
    }
    if (output.installed) replica->callbacks->snapshot_installed(replica);
    for (uint32_t i = 0; i < output.message_count; i++) {
        send_message(replica, &output.messages[i]);
    }
    for (uint32_t i = 0; i < output.read_count; i++)
        note_granted(replica, &output.reads[i]);
    for (uint32_t i = 0; i < output.fetch_count && !replica->stopping; i++) {
        journal_fetch(replica->journal, &output.fetches[i]);
    }
    if (output.lapse != NULL) {
        replica->reports->lapses[output.lapse->node] = *output.lapse;
        replica->statistics.lapses++;
    }
    if (output.change != NULL) note_change(replica, output.change);
    if (output.want_snapshot.node != 0)
        replica->callbacks->snapshot_wanted(replica, &output.want_snapshot);
    if (output.state_changed) replica_note_leadership(replica);
    if (output.members_changed) replica->callbacks->members_changed(replica);
    if (raft_diverged(replica->raft)) {
        replica_fail(replica, "this node's log conflicts with the leader's at a committed index: "
                              "keep its data directory for inspection, and replace the node");
    }
    return refusal;
}

/* The cluster's timing is a setting in the log; one alone is told from the other, if need be. */
void replica_note_timing(struct replica *replica) {
    const struct storages_settings *settings = storages_settings(replica->storages);
    struct raft_config *raft = &replica->config.raft;
    uint64_t election_us = (uint64_t)settings->raft_election_timeout * 1000;
    uint64_t heartbeat_us = (uint64_t)settings->raft_heartbeat_interval * 1000;
    if (replica->config.is_witness) {
        election_us = (uint64_t)replica->witness->election_ms * 1000;
        heartbeat_us = (uint64_t)replica->witness->heartbeat_ms * 1000;
    }
    if (election_us == 0) election_us = replica->own_timing.election_us;
    if (heartbeat_us == 0) heartbeat_us = replica->own_timing.heartbeat_us;
    if (heartbeat_us > election_us / 2) heartbeat_us = election_us / 2;
    if (election_us == raft->election_us && heartbeat_us == raft->heartbeat_us) return;
    raft->election_us = election_us;
    raft->heartbeat_us = heartbeat_us;
    struct raft_event event = {
        .type = RAFT_EVENT_TIMING, .heartbeat_us = heartbeat_us, .election_us = election_us};
    replica_raft_step(replica, &event);
}

bool replica_next_change(struct replica *replica, struct raft_change *change) {
    if (replica->reports->role_changes_first == replica->reports->role_changes_next) return false;
    *change =
        replica->reports->role_changes[replica->reports->role_changes_first++ % ROLE_CHANGES_MAX];
    return true;
}

bool replica_next_lapse(struct replica *replica, struct raft_lapse *lapse) {
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        if (replica->reports->lapses[node].node == 0) continue;
        *lapse = replica->reports->lapses[node];
        replica->reports->lapses[node].node = 0;
        return true;
    }
    return false;
}
