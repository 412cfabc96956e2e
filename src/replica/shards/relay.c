/* relay.c: the queue of this shard's messages, and their way to the other shards.
 *
 * Every node keeps the messages that it applies in one queue for all other shards, so a new leader
 * continues where the last one stopped. Each shard has one batch in flight, so a batch cannot
 * overtake an earlier one that is still wanted. If no acknowledgement comes, the leader sends empty
 * batches as probes, and repeats the messages only when a probe is answered. A slow or dead shard
 * therefore causes no further copies.
 *
 * Below LEVEL_OF_LASTING_RELAY, only the leader numbers and keeps the messages, for one term. */
#include "base/memory.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/shards/relay_internal.h"

enum {
    MESSAGE_BYTES_MAX = 32 << 20, /* channel and text; a larger message leaves a gap */
    BATCH_BYTES = 2 << 20,        /* a batch is larger only if it has a single message */
    UNREACHABLE_BACKLOG_BYTES = 1 << 20,
    PATIENCE_REPORTS = 2, /* without an acknowledgement, before replies stop waiting for a shard */
};

/* Consecutive messages of one term, within the limits of a batch. */
struct segment {
    struct segment *next;
    struct relay_position first;
    bool is_lasting; /* its serials are the replicated ones */
    uint64_t offset; /* the memory of all earlier segments */
    uint64_t created_us;
    uint32_t count;
    uint32_t readers; /* shards that still need it */
    struct buffer messages;
};

static const struct shard_record *record_of(const struct replica *replica, uint32_t index) {
    return &storages_shards(replica->storages)->records[index];
}

static struct relay_position position_after(const struct segment *segment) {
    return (struct relay_position){segment->first.term, segment->first.serial + segment->count};
}

static struct relay_position last_position(const struct segment *segment) {
    return relay_before(position_after(segment));
}

static bool continues(const struct segment *segment, struct relay_position next) {
    return next.term == segment->first.term && next.serial == position_after(segment).serial;
}

static uint64_t acknowledged_by(const struct replica *replica, uint32_t index) {
    uint64_t heard = replica->shard_relay->peers[index].out.acknowledged;
    uint64_t logged = record_of(replica, index)->acknowledged_serial;
    return heard > logged ? heard : logged;
}

/* --- the queue -------------------------------------------------------------------------------- */

static void segment_destroy(struct segment *segment) {
    buffer_clear(&segment->messages);
    memory_release(segment);
}

/* A shard needs all segments from its first one on, so they are freed oldest first. */
static uint32_t pop_segment(struct shard_relay *relay, struct outgoing *out) {
    struct segment *segment = out->first;
    uint32_t count = segment->count;
    out->first = segment->next;
    if (--segment->readers > 0) return count;
    if (relay->newest == segment) relay->newest = NULL;
    segment_destroy(segment);
    return count;
}

static void drop_segment(struct replica *replica, struct outgoing *out) {
    uint32_t count = pop_segment(replica->shard_relay, out);
    if (replica->leading) replica->statistics.publish_relay_dropped += count;
}

static void drop_backlog(struct replica *replica, struct outgoing *out) {
    while (out->first != NULL)
        drop_segment(replica, out);
}

static void trim_backlog(struct replica *replica, uint32_t index) {
    struct shard_relay *relay = replica->shard_relay;
    struct outgoing *out = &relay->peers[index].out;
    while (out->first != NULL && out->first->is_lasting &&
           last_position(out->first).serial <= acknowledged_by(replica, index))
        (void)pop_segment(relay, out);
    uint64_t limit = replica->config.shards.relay_bytes;
    if (record_of(replica, index)->is_unreachable && limit > UNREACHABLE_BACKLOG_BYTES)
        limit = UNREACHABLE_BACKLOG_BYTES;
    while (out->first != NULL &&
           (relay->end_offset - out->first->offset > limit ||
            replica_has_waited(replica, out->first->created_us, replica->config.silence_us)))
        drop_segment(replica, out);
}

static void clear_outgoing(struct replica *replica, struct outgoing *out) {
    drop_backlog(replica, out);
    buffer_clear(&out->counts);
    *out = (struct outgoing){.progress_us = replica->now.now_us};
}

static void clear_incoming(struct incoming *in) {
    buffer_clear(&in->held);
    *in = (struct incoming){0};
}

static void clear_peer(struct replica *replica, struct relay_peer *peer) {
    clear_outgoing(replica, &peer->out);
    clear_incoming(&peer->in);
    buffer_clear(&peer->delivered);
}

/* A forgotten shard has no subscribers, so nothing is sent to it. It may still publish. */
struct relay_peer *relay_peer(struct replica *replica, uint32_t index) {
    const struct shard_record *record = record_of(replica, index);
    struct relay_peer *peer = &replica->shard_relay->peers[index];
    if (!shard_id_equal(&peer->id, &record->id) || !relay_accepts(replica->storages, record))
        clear_peer(replica, peer);
    else if (shard_is_forgotten(record))
        clear_outgoing(replica, &peer->out);
    peer->id = record->id;
    return peer;
}

static void enqueue_open_segment(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_relay *relay = replica->shard_relay;
    struct segment *segment = relay->open;
    if (segment == NULL) return;
    relay->open = NULL;
    buffer_trim(&segment->messages);
    segment->offset = relay->end_offset;
    relay->end_offset += sizeof(*segment) + segment->messages.capacity;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        struct outgoing *out = &relay_peer(replica, i)->out;
        if (shard_is_forgotten(&state->records[i])) continue;
        trim_backlog(replica, i);
        if (acknowledged_by(replica, i) + 1 >= segment->first.serial)
            out->progress_us = replica->now.now_us;
        if (out->first == NULL) out->first = segment;
        segment->readers++;
    }
    if (segment->readers == 0) {
        segment_destroy(segment);
        return;
    }
    if (relay->newest != NULL) relay->newest->next = segment;
    relay->newest = segment;
}

static void drop_queue(struct replica *replica) {
    struct shard_relay *relay = replica->shard_relay;
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++)
        drop_backlog(replica, &relay->peers[i].out);
    if (relay->open != NULL) segment_destroy(relay->open);
    relay->open = NULL;
}

void relay_destroy(struct replica *replica) {
    struct shard_relay *relay = replica->shard_relay;
    if (relay == NULL) return;
    drop_queue(replica);
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++)
        clear_peer(replica, &relay->peers[i]);
    buffer_clear(&relay->waiting);
    memory_release(relay);
    replica->shard_relay = NULL;
}

static void begin_term(struct replica *replica, uint64_t term) {
    struct shard_relay *relay = replica->shard_relay;
    relay->term = term;
    relay->logged_index = relay->unlogged_us = 0;
    enqueue_open_segment(replica);
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++) {
        struct outgoing *out = &relay->peers[i].out;
        clear_incoming(&relay->peers[i].in);
        out->ticket = 0;
        while (out->first != NULL && !out->first->is_lasting)
            drop_segment(replica, out);
    }
}

struct shard_relay *relay_open(struct replica *replica) {
    if (replica->shard_relay == NULL)
        replica->shard_relay = memory_allocate_zeroed(sizeof(struct shard_relay));
    struct shard_relay *relay = replica->shard_relay;
    /* The state has been replaced, for example by a snapshot. */
    if (UNLIKELY(relay->last_serial != record_of(replica, SHARD_SELF)->relay_serial)) {
        drop_queue(replica);
        relay->last_serial = record_of(replica, SHARD_SELF)->relay_serial;
    }
    uint64_t term = replica->leading ? replica->leading_term : 0;
    if (UNLIKELY(relay->term != term)) begin_term(replica, term);
    return relay;
}

static uint32_t count_other_shards(const struct shard_state *state) {
    uint32_t count = 0;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++)
        count += !shard_is_forgotten(&state->records[i]);
    return count;
}

static void append_message(struct replica *replica, struct relay_position position, bool is_lasting,
                           struct relay_message message) {
    struct shard_relay *relay = replica->shard_relay;
    size_t size = message.channel.size + message.text.size;
    if (UNLIKELY(size > MESSAGE_BYTES_MAX)) {
        if (replica->leading)
            replica->statistics.publish_relay_dropped +=
                count_other_shards(storages_shards(replica->storages));
        return;
    }
    if (relay->open != NULL &&
        (relay->open->count == RELAY_MESSAGES_MAX ||
         relay->open->messages.size + size > BATCH_BYTES || !continues(relay->open, position)))
        enqueue_open_segment(replica);
    if (relay->open == NULL) {
        relay->open = memory_allocate(sizeof(struct segment));
        *relay->open = (struct segment){
            .first = position, .is_lasting = is_lasting, .created_us = replica->now.now_us};
    }
    relay_message_put(message, &relay->open->messages);
    relay->open->count++;
}

void relay_published(void *context, struct bytes channel, struct bytes text) {
    struct replica *replica = context;
    struct relay_message message = {channel, text};
    bool has_links = replica->config.shards.list_members != NULL;
    if (storages_level(replica->storages) >= LEVEL_OF_LASTING_RELAY) {
        if (has_links) (void)relay_open(replica);
        struct relay_position position = relay_number_message(
            storages_shards(replica->storages), replica->applied_term, replica->applied_index);
        if (!has_links) return;
        replica->shard_relay->last_serial = position.serial;
        append_message(replica, position, true, message);
    } else if (has_links && replica->leading && replica->applied_term == replica->leading_term) {
        /* An earlier leader may have relayed the entries of its term, however long ago. */
        (void)relay_open(replica);
        struct relay_position position = {replica->applied_term, ++replica->relay_serial};
        append_message(replica, position, false, message);
    }
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Where the next batch begins. Without a backlog it is empty, and only reports a gap. */
static struct relay_position next_position(const struct replica *replica,
                                           const struct outgoing *out) {
    if (out->first != NULL) return out->first->first;
    const struct shard_record *own = record_of(replica, SHARD_SELF);
    return (struct relay_position){own->relay_term, own->relay_serial + 1};
}

static bool has_gap(const struct replica *replica, uint32_t index) {
    const struct outgoing *out = &replica->shard_relay->peers[index].out;
    return (out->first == NULL || out->first->is_lasting) &&
           acknowledged_by(replica, index) + 1 < next_position(replica, out).serial &&
           !shard_is_forgotten(record_of(replica, index));
}

static struct buffer *send_empty_batch(struct replica *replica, uint8_t shard,
                                       struct outgoing *out) {
    uint64_t flags = 0;
    if (storages_level(replica->storages) >= LEVEL_OF_LASTING_RELAY)
        flags = TICKET_COUNTS | (has_gap(replica, shard) ? TICKET_GAP : 0);
    struct buffer *body = shards_send(replica, shard, MESSAGE_RELAY);
    buffer_append_u64(body, out->ticket | flags);
    relay_position_put(next_position(replica, out), body);
    out->sent_us = replica->now.now_us;
    out->redirected_us = shards_link(replica, shard)->redirected_us;
    return body;
}

static void send_batch(struct replica *replica, uint8_t shard, struct outgoing *out) {
    out->ticket = ++replica->shard_relay->last_ticket;
    struct buffer *body = send_empty_batch(replica, shard, out);
    uint64_t count = 0, size = 0;
    for (const struct segment *segment = out->first; segment != NULL; segment = segment->next) {
        count += segment->count;
        size += segment->messages.size;
        if (segment != out->first && (count > RELAY_MESSAGES_MAX || size > BATCH_BYTES)) break;
        buffer_append_bytes(body, buffer_bytes(&segment->messages));
        if (segment->next != NULL && !continues(segment, segment->next->first)) break;
    }
}

static uint64_t next_send_us(const struct replica *replica, uint32_t index) {
    const struct outgoing *out = &replica->shard_relay->peers[index].out;
    if (out->first == NULL && !has_gap(replica, index)) return UINT64_MAX;
    return out->ticket == 0 ? 0 : out->sent_us + replica->config.shards.retry_us;
}

/* A shard below LEVEL_OF_LASTING_RELAY does not answer a batch if it has one of a later term. */
static void drop_unanswerable(struct replica *replica, uint8_t shard, struct outgoing *out) {
    const struct shard_status *status = &record_of(replica, shard)->status;
    while (status->is_known && status->level < LEVEL_OF_LASTING_RELAY && out->first != NULL &&
           out->first->first.term < record_of(replica, SHARD_SELF)->relay_term)
        drop_segment(replica, out);
}

static void tend_outgoing(struct replica *replica, uint8_t shard, struct outgoing *out) {
    uint64_t due_us = next_send_us(replica, shard);
    bool is_redirected = out->redirected_us != shards_link(replica, shard)->redirected_us;
    if (due_us == UINT64_MAX || (replica->now.now_us < due_us && !is_redirected)) return;
    if (out->ticket == 0) {
        send_batch(replica, shard, out);
        return;
    }
    if (!is_redirected) drop_unanswerable(replica, shard, out);
    shards_try_next_node(replica, shard);
    (void)send_empty_batch(replica, shard, out);
}

/* --- acknowledgements ------------------------------------------------------------------------- */

static bool raise_acknowledged(const struct replica *replica, struct outgoing *out,
                               uint64_t serial) {
    if (serial <= out->acknowledged) return false;
    out->acknowledged = serial;
    out->progress_us = replica->now.now_us;
    return true;
}

static void tell_followers(struct replica *replica, const struct relay_peer *peer,
                           struct bytes runs) {
    const struct members *members = raft_members(replica->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        uint32_t node = members->at[i].id;
        if (node == replica->config.raft.id || (replica_witnesses(replica) & 1u << node) != 0)
            continue;
        struct replica_packet *packet = packet_create(node, true, PACKET_RELAYED);
        buffer_append(&packet->head, &peer->id, sizeof(peer->id));
        buffer_append_u64(&packet->head, peer->out.acknowledged);
        buffer_append_bytes(&packet->head, runs);
        replica_send(replica, packet, 0);
    }
}

enum error relay_receive_packet(struct replica *replica, struct bytes body) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct wire wire = {.rest = body};
    struct shard_id id;
    wire_copy(&wire, &id, sizeof(id));
    uint64_t serial = wire_u64(&wire);
    wire_require(&wire, serial <= INT64_MAX);
    if (wire.is_malformed) return ERROR_MALFORMED;
    uint8_t index = state == NULL ? SHARD_NOBODY : shard_state_find(state, &id);
    if (index == SHARD_NOBODY || index == SHARD_SELF) return ERROR_NONE;
    (void)relay_open(replica);
    struct outgoing *out = &relay_peer(replica, index)->out;
    if (!relay_counts_merge(&out->counts, wire.rest)) return ERROR_MALFORMED;
    (void)raise_acknowledged(replica, out, serial);
    return ERROR_NONE;
}

/* Makes all other shards disconnect their subscribers. False if it has to be tried again. */
static bool propose_skip(struct replica *replica, struct relay_position used) {
    struct shard_relay *relay = replica->shard_relay;
    if (storages_level(replica->storages) < LEVEL_OF_LASTING_RELAY) return true;
    if (relay->logged_index > replica->applied_index ||
        replica->applied_index < raft_commit_index(replica->raft))
        return false;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_RELAY_SKIP);
    relay_position_put(used, &entry);
    relay->logged_index = shards_propose_buffer(replica, &entry);
    return relay->logged_index != 0;
}

static bool take_answer(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    uint64_t ticket = wire_u64(&wire) & ~(TICKET_COUNTS | TICKET_GAP);
    struct relay_position done = {.term = wire_u64(&wire)};
    done.serial = wire_u64(&wire);
    bool lacks_room = wire.rest.size > 0 && wire_u8(&wire) != 0;
    struct shard_relay *relay = relay_open(replica);
    struct relay_peer *peer = relay_peer(replica, envelope->sender);
    struct outgoing *out = &peer->out;
    if (wire.is_malformed) return false;
    /* The other shard knows messages that this one does not. Either this node no longer leads, or
     * its shard has started from old directories, and its new messages look like duplicates. */
    const struct shard_record *own = record_of(replica, SHARD_SELF);
    bool has_published = own->relay_term >= relay->term;
    if (has_published ? relay_is_after(done, relay_delivered(own)) : done.term > relay->term) {
        if (has_published) (void)propose_skip(replica, done);
        return true;
    }
    if (!relay_counts_merge(&out->counts, wire.rest)) return false;
    enqueue_open_segment(replica);

    /* Each repetition would hold up the link, and the later messages until they expire. */
    if (out->first != NULL && ticket == out->ticket && relay_is_after(out->first->first, done) &&
        lacks_room && out->first->messages.size > LARGE_PACKET_BYTES)
        drop_segment(replica, out);
    uint64_t serial = 0;
    while (out->first != NULL && !relay_is_after(last_position(out->first), done)) {
        if (out->first->is_lasting) serial = last_position(out->first).serial;
        replica->statistics.publish_relayed += pop_segment(relay, out);
    }
    struct relay_position before = relay_before(next_position(replica, out));
    if (has_gap(replica, envelope->sender) && !relay_is_after(before, done)) serial = before.serial;
    if (raise_acknowledged(replica, out, serial)) tell_followers(replica, peer, wire.rest);
    if (ticket == out->ticket) out->ticket = 0;
    return true;
}

bool relay_receive(struct replica *replica, const struct shard_envelope *envelope) {
    return envelope->kind == MESSAGE_RELAY ? relay_take_batch(replica, envelope)
                                           : take_answer(replica, envelope);
}

/* Otherwise a node that restarts would take acknowledged messages for a gap, or repeat them. */
static void log_acknowledgements(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_relay *relay = replica->shard_relay;
    if (relay->logged_index > replica->applied_index) return;
    bool is_due = relay->unlogged_us != 0 &&
                  replica->now.now_us - relay->unlogged_us >= replica->config.shards.report_us;
    if (is_due) relay->unlogged_us = 0;
    struct buffer entry = {0};
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        const struct relay_peer *peer = &relay->peers[i];
        if (peer->out.acknowledged <= state->records[i].acknowledged_serial) continue;
        if (is_due)
            relay_acknowledgement_put(&peer->id, peer->out.acknowledged, &entry);
        else if (relay->unlogged_us == 0)
            relay->unlogged_us = replica->now.now_us;
    }
    if (entry.size > 0) relay->logged_index = shards_propose_buffer(replica, &entry);
}

/* --- timers ----------------------------------------------------------------------------------- */

/* The last message whose receivers are known in all shards that are worth waiting for. */
static uint64_t counted_serial(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    uint64_t serial = UINT64_MAX, patience_us = PATIENCE_REPORTS * replica->config.shards.report_us;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count && !replica->stopping; i++) {
        const struct shard_record *record = &state->records[i];
        uint64_t progress_us = replica->shard_relay->peers[i].out.progress_us;
        if (!shard_is_forgotten(record) && acknowledged_by(replica, i) < serial &&
            !replica_has_waited(replica, progress_us, patience_us))
            serial = acknowledged_by(replica, i);
    }
    return serial;
}

void relay_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (state == NULL || replica->config.shards.list_members == NULL) {
        if (replica->shard_relay != NULL) relay_complete_replies(replica, UINT64_MAX);
        relay_destroy(replica);
        return;
    }
    bool owes_skip = replica->has_published_early && !replica->has_skipped_early_messages;
    if (replica->shard_relay == NULL && state->records[SHARD_SELF].relay_serial == 0 && !owes_skip)
        return;
    struct shard_relay *relay = relay_open(replica);
    shards_note_term(replica);
    enqueue_open_segment(replica);
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        struct relay_peer *peer = relay_peer(replica, i);
        trim_backlog(replica, i);
        if (replica->leading) relay_tend_incoming(replica, peer);
        if (shards_are_led(replica)) tend_outgoing(replica, (uint8_t)i, &peer->out);
    }
    if (UNLIKELY(owes_skip) && shards_are_led(replica))
        replica->has_skipped_early_messages = propose_skip(replica, (struct relay_position){0});
    if (shards_are_led(replica)) log_acknowledgements(replica);
    if (relay->waiting.size > 0) relay_complete_replies(replica, counted_serial(replica));
}

uint64_t relay_deadline_us(const struct replica *replica) {
    const struct shard_relay *relay = replica->shard_relay;
    if (relay == NULL) return UINT64_MAX;
    uint64_t deadline = relay->open != NULL ? 0 : UINT64_MAX;
    for (uint32_t i = SHARD_SELF + 1; i < storages_shards(replica->storages)->record_count; i++) {
        if (relay_incoming_is_due(replica, &relay->peers[i].in)) return 0;
        uint64_t due_us = shards_are_led(replica) ? next_send_us(replica, i) : UINT64_MAX;
        if (due_us < deadline) deadline = due_us;
    }
    return deadline;
}
