/* relay.c: see relay.h.
 *
 * The leader numbers the messages that it applies and keeps them in one queue for all other shards.
 * Each shard has one batch in flight, so a batch cannot overtake an earlier one that is still
 * wanted. If no acknowledgement comes, the leader sends empty batches as probes, and repeats the
 * messages only when a probe is answered. A slow or dead shard therefore causes no further copies.
 *
 * MESSAGE_RELAY is a ticket (8 bytes) and a batch (relay_entry.h). MESSAGE_RELAYED is that ticket
 * and the position of the last message that need not be sent again. One more byte follows if a
 * large message has just found no memory there. Older versions ignore it.
 *
 * All state here belongs to one term of this node's leadership. The serials are the replica's,
 * because they must not restart when the group leaves its cluster and joins it again in one term.
 */
#include "src/replica/shards/relay.h"

#include "base/memory.h"
#include "src/replica/consensus/large_entries.h"
#include "src/replica/session/session_internal.h"
#include "storages/core/keyspace/publish.h"
#include "storages/shards/relay_entry.h"

enum {
    MESSAGE_BYTES_MAX = 32 << 20, /* channel and text; a larger message is not relayed */
    BATCH_BYTES = 2 << 20,        /* a batch is larger only if it has a single message */
    BACKLOG_BYTES = 64 << 20,
    UNREACHABLE_BACKLOG_BYTES = 1 << 20,
    BACKLOG_US = 10 * 1000 * 1000,
};

/* Consecutive messages, within the limits of a batch. */
struct segment {
    struct segment *next;
    uint64_t serial; /* of its first message */
    uint64_t offset; /* the memory of all earlier segments */
    uint64_t created_us;
    uint32_t count;
    uint32_t readers; /* shards that still need it */
    struct buffer messages;
};

/* What is sent to one shard. */
struct outgoing {
    struct segment *first; /* the oldest that it has not acknowledged, or NULL */
    uint64_t ticket;       /* of the batch in flight and its probes; 0: there is none */
    uint64_t sent_us;
    uint64_t redirected_us; /* that of the shard's link at that time */
};

/* What has come from one shard. */
struct incoming {
    struct relay_position accepted; /* proposed, or found to have no subscriber */
    uint64_t index;                 /* of the last entry proposed for it */
    bool owes_answer;
    uint64_t ticket;
    struct shard_envelope request; /* without its body */
};

struct relay_peer {
    struct shard_id id; /* a record may be reused for another shard */
    struct outgoing out;
    struct incoming in;
};

struct shard_relay {
    uint64_t term;
    uint64_t last_ticket;
    struct segment *open;   /* takes the messages of this iteration; not in the queue yet */
    struct segment *newest; /* NULL: the queue is empty */
    uint64_t end_offset;
    struct relay_peer peers[SHARD_RECORDS_MAX]; /* by the index of the record */
};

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

static void drop_backlog(struct replica *replica, struct outgoing *out) {
    while (out->first != NULL)
        replica->statistics.publish_relay_dropped += pop_segment(replica->shard_relay, out);
}

static void limit_backlog(struct replica *replica, struct outgoing *out,
                          const struct shard_record *record) {
    struct shard_relay *relay = replica->shard_relay;
    uint64_t limit = record->is_unreachable ? UNREACHABLE_BACKLOG_BYTES : BACKLOG_BYTES;
    while (out->first != NULL && (relay->end_offset - out->first->offset > limit ||
                                  replica_has_waited(replica, out->first->created_us, BACKLOG_US)))
        replica->statistics.publish_relay_dropped += pop_segment(relay, out);
}

/* A forgotten shard has no subscribers, so nothing is sent to it. It may still publish. */
static struct relay_peer *find_peer(struct replica *replica, uint32_t index) {
    const struct shard_record *record = &storages_shards(replica->storages)->records[index];
    struct relay_peer *peer = &replica->shard_relay->peers[index];
    bool is_replaced = !shard_id_equal(&peer->id, &record->id);
    if (is_replaced || shard_is_forgotten(record)) {
        drop_backlog(replica, &peer->out);
        peer->out = (struct outgoing){0};
    }
    if (is_replaced || !relay_accepts(replica->storages, record))
        *peer = (struct relay_peer){.id = record->id};
    return peer;
}

static void enqueue_open_segment(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_relay *relay = replica->shard_relay;
    struct segment *segment = relay->open;
    relay->open = NULL;
    buffer_trim(&segment->messages);
    segment->offset = relay->end_offset;
    relay->end_offset += sizeof(*segment) + segment->messages.capacity;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++) {
        struct relay_peer *peer = find_peer(replica, i);
        if (shard_is_forgotten(&state->records[i])) continue;
        limit_backlog(replica, &peer->out, &state->records[i]);
        if (peer->out.first == NULL) peer->out.first = segment;
        segment->readers++;
    }
    if (segment->readers == 0) {
        segment_destroy(segment);
        return;
    }
    if (relay->newest != NULL) relay->newest->next = segment;
    relay->newest = segment;
}

void relay_destroy(struct replica *replica) {
    struct shard_relay *relay = replica->shard_relay;
    if (relay == NULL) return;
    for (uint32_t i = 0; i < SHARD_RECORDS_MAX; i++)
        drop_backlog(replica, &relay->peers[i].out);
    if (relay->open != NULL) segment_destroy(relay->open);
    memory_release(relay);
    replica->shard_relay = NULL;
}

static bool is_current(const struct replica *replica) {
    return replica->leading && replica->shard_relay->term == replica->leading_term &&
           storages_shards(replica->storages) != NULL;
}

/* Requires that this node leads a shard. */
static struct shard_relay *open_relay(struct replica *replica) {
    if (replica->shard_relay != NULL && is_current(replica)) return replica->shard_relay;
    relay_destroy(replica);
    replica->shard_relay = memory_allocate_zeroed(sizeof(struct shard_relay));
    replica->shard_relay->term = replica->leading_term;
    return replica->shard_relay;
}

static uint32_t count_other_shards(const struct shard_state *state) {
    uint32_t count = 0;
    for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++)
        count += !shard_is_forgotten(&state->records[i]);
    return count;
}

void relay_published(void *context, struct bytes channel, struct bytes text) {
    struct replica *replica = context;
    /* An earlier leader may have relayed an entry of its term, however long ago. */
    if (!replica->leading || replica->applied_term != replica->leading_term) return;
    if (replica->config.shards.list_members == NULL) return;
    size_t size = channel.size + text.size;
    if (UNLIKELY(size > MESSAGE_BYTES_MAX)) {
        replica->statistics.publish_relay_dropped +=
            count_other_shards(storages_shards(replica->storages));
        return;
    }
    struct shard_relay *relay = open_relay(replica);
    if (relay->open != NULL && (relay->open->count == RELAY_MESSAGES_MAX ||
                                relay->open->messages.size + size > BATCH_BYTES))
        enqueue_open_segment(replica);
    if (relay->open == NULL) {
        relay->open = memory_allocate(sizeof(struct segment));
        *relay->open = (struct segment){.serial = replica->relay_serial + 1,
                                        .created_us = replica->now.now_us};
    }
    relay_message_put((struct relay_message){channel, text}, &relay->open->messages);
    relay->open->count++;
    replica->relay_serial++;
}

/* --- sending ---------------------------------------------------------------------------------- */

static struct buffer *send_empty_batch(struct replica *replica, uint8_t shard,
                                       struct outgoing *out) {
    struct buffer *body = shards_send(replica, shard, MESSAGE_RELAY);
    buffer_append_u64(body, out->ticket);
    relay_position_put((struct relay_position){replica->leading_term, out->first->serial}, body);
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
    }
}

static uint64_t next_send_us(const struct replica *replica, const struct outgoing *out) {
    if (out->first == NULL) return UINT64_MAX;
    return out->ticket == 0 ? 0 : out->sent_us + replica->config.shards.retry_us;
}

static void tend_outgoing(struct replica *replica, uint8_t shard, struct outgoing *out) {
    limit_backlog(replica, out, &storages_shards(replica->storages)->records[shard]);
    if (out->first == NULL) return;
    bool is_redirected = out->redirected_us != shards_link(replica, shard)->redirected_us;
    if (replica->now.now_us < next_send_us(replica, out) && !is_redirected) return;
    if (out->ticket == 0) {
        send_batch(replica, shard, out);
        return;
    }
    shards_try_next_node(replica, shard);
    (void)send_empty_batch(replica, shard, out);
}

static void take_answer(struct replica *replica, struct outgoing *out, uint64_t ticket,
                        struct relay_position done, bool lacks_room) {
    struct shard_relay *relay = replica->shard_relay;
    if (done.term != relay->term) return;
    bool is_lost = out->first != NULL && ticket == out->ticket && out->first->serial > done.serial;
    /* Each repetition would hold up the link, and the later messages until they expire. */
    if (is_lost && lacks_room && out->first->messages.size > LARGE_PACKET_BYTES)
        replica->statistics.publish_relay_dropped += pop_segment(relay, out);
    while (out->first != NULL && out->first->serial + out->first->count - 1 <= done.serial)
        replica->statistics.publish_relayed += pop_segment(relay, out);
    if (ticket == out->ticket) out->ticket = 0;
}

/* --- receiving -------------------------------------------------------------------------------- */

/* Under the lease, this node knows every subscription that has been confirmed. */
static bool has_no_subscriber(struct replica *replica, struct relay_batch batch) {
    if (replica->config.read_mode != REPLICA_READ_LEASE || !replica_may_read_at_once(replica))
        return false;
    const struct emitter *emitter = storages_emitter(replica->storages);
    while (batch.count > 0)
        if (emitter_may_deliver(emitter, relay_batch_take(&batch).channel)) return false;
    return true;
}

/* The limits of the disk apply as they do to a batch of commands. */
static bool propose(struct replica *replica, struct relay_peer *peer,
                    const struct relay_batch *batch) {
    if (batch->messages.size > replica->disk_space.batch_max || journal_is_full(replica->journal) ||
        disk_space_seal_us(replica) > replica->now.now_us)
        return false;
    struct buffer entry = {0};
    relay_entry_put(&peer->id, batch, &entry);
    disk_space_sealed(replica, entry.size);
    peer->in.index = shards_propose_buffer(replica, &entry);
    return true;
}

/* A change of users does not wait for a forgotten shard, which learns of it only from a report. */
static bool has_outdated_users(const struct shard_state *state, const struct shard_record *sender) {
    return shard_is_forgotten(sender) &&
           catalog_version_compare(sender->status.catalog_content, state->catalog.head.content) < 0;
}

/* A batch that cannot be proposed now gets no answer. The sender's next probe does. */
static void take_batch(struct replica *replica, const struct shard_envelope *envelope,
                       struct relay_peer *peer, uint64_t ticket, struct relay_batch batch) {
    struct incoming *in = &peer->in;
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_record *sender = &state->records[envelope->sender];
    if (!relay_accepts(replica->storages, sender) || has_outdated_users(state, sender)) return;
    struct relay_position delivered = relay_delivered(sender);
    struct relay_position before = {batch.first.term, batch.first.serial - 1};
    if (relay_is_after(delivered, in->accepted)) in->accepted = delivered;
    if (batch.first.term < in->accepted.term) return; /* from a former leader */
    /* The sender has given up the messages before this batch, or has their acknowledgement. */
    if (relay_is_after(before, in->accepted)) in->accepted = before;
    relay_batch_skip(&batch, in->accepted);
    if (batch.count > 0) {
        if (!has_no_subscriber(replica, batch) && !propose(replica, peer, &batch)) return;
        in->accepted.serial = batch.first.serial + batch.count - 1;
    }
    in->owes_answer = true;
    in->ticket = ticket;
    in->request = *envelope;
    in->request.body = BYTES("");
}

static bool may_answer(const struct replica *replica, const struct incoming *in) {
    return in->owes_answer && in->index <= replica->applied_index;
}

static void answer(struct replica *replica, struct incoming *in) {
    struct buffer *body = shards_answer(replica, &in->request, MESSAGE_RELAYED);
    buffer_append_u64(body, in->ticket);
    relay_position_put(in->accepted, body);
    if (replica->now.now_us < replica->free_memory.lacks_room_until_us) buffer_append_byte(body, 1);
    in->owes_answer = false;
}

bool relay_receive(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    uint64_t ticket = wire_u64(&wire);
    struct relay_batch batch = {0};
    struct relay_position done = {0};
    if (envelope->kind == MESSAGE_RELAY) {
        if (wire.is_malformed || !relay_batch_read(wire.rest, &batch)) return false;
    } else {
        done.term = wire_u64(&wire);
        done.serial = wire_u64(&wire);
        if (wire.is_malformed) return false;
    }
    (void)open_relay(replica);
    struct relay_peer *peer = find_peer(replica, envelope->sender);
    if (envelope->kind == MESSAGE_RELAY)
        take_batch(replica, envelope, peer, ticket, batch);
    else
        take_answer(replica, &peer->out, ticket, done, wire.rest.size > 0);
    return true;
}

/* Delivers after each message, so that the outbox never holds messages times subscribers. */
void relay_apply(struct replica *replica, struct bytes entry) {
    for (struct relay_batch batch = relay_entry_accept(replica->storages, entry);
         batch.count > 0;) {
        struct relay_message message = relay_batch_take(&batch);
        if (emitter_publish(replica->storages, message.channel, message.text) > 0)
            replica_deliver(replica);
    }
}

/* --- timers ----------------------------------------------------------------------------------- */

void relay_tend(struct replica *replica) {
    if (!is_current(replica)) {
        relay_destroy(replica);
        return;
    }
    shards_note_term(replica);
    if (replica->shard_relay->open != NULL) enqueue_open_segment(replica);
    for (uint32_t i = SHARD_SELF + 1; i < storages_shards(replica->storages)->record_count; i++) {
        struct relay_peer *peer = find_peer(replica, i);
        if (may_answer(replica, &peer->in)) answer(replica, &peer->in);
        tend_outgoing(replica, (uint8_t)i, &peer->out);
    }
}

uint64_t relay_deadline_us(const struct replica *replica) {
    const struct shard_relay *relay = replica->shard_relay;
    if (relay == NULL || !is_current(replica)) return UINT64_MAX;
    uint64_t deadline = relay->open != NULL ? 0 : UINT64_MAX;
    for (uint32_t i = SHARD_SELF + 1; i < storages_shards(replica->storages)->record_count; i++) {
        const struct relay_peer *peer = &relay->peers[i];
        uint64_t due_us = may_answer(replica, &peer->in) ? 0 : next_send_us(replica, &peer->out);
        if (due_us < deadline) deadline = due_us;
    }
    return deadline;
}
