/* relay_receiving.c: the leader logs the messages of other shards and acknowledges them, and every
 * node delivers them to its subscribers. */
#include "base/table.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/shards/relay_internal.h"
#include "storages/core/keyspace/publish.h"

/* --- the leader ------------------------------------------------------------------------------- */

/* Whether the sender has given up messages that have not arrived here. */
static bool follows_gap(const struct replica *replica, const struct incoming *in,
                        const struct relay_batch *batch) {
    return (in->ticket & TICKET_GAP) != 0 && relay_is_after(batch->first, in->accepted) &&
           batch->first.serial - 1 > in->accepted.serial &&
           storages_level(replica->storages) >= LEVEL_OF_LASTING_RELAY &&
           !INJECTED(replica->config.shards.planted, SHARD_PLANTED_SILENT_GAP);
}

static bool concerns_subscribers(struct replica *replica, struct relay_batch batch, bool has_gap) {
    const struct emitter *emitter = storages_emitter(replica->storages);
    if (has_gap)
        return emitter_topics(emitter, TOPIC_CHANNEL) + emitter_topics(emitter, TOPIC_PATTERN) > 0;
    while (batch.count > 0)
        if (emitter_may_deliver(emitter, relay_batch_take(&batch).channel)) return true;
    return false;
}

/* A change of users does not wait for a forgotten shard, which learns of it only from a report. */
static bool has_outdated_users(const struct replica *replica, uint8_t index) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_record *sender = &state->records[index];
    return shard_is_forgotten(sender) &&
           catalog_version_compare(sender->status.catalog_content, state->catalog.head.content) < 0;
}

/* The limits of the disk apply as they do to a batch of commands. */
static bool propose(struct replica *replica, struct relay_peer *peer,
                    const struct relay_batch *batch, bool has_gap) {
    if (batch->messages.size > replica->disk_space.batch_max || journal_is_full(replica->journal) ||
        disk_space_seal_us(replica) > replica->now.now_us || !shards_are_led(replica))
        return false;
    struct buffer entry = {0};
    uint64_t index = 0;
    if (has_gap) {
        wire_put_u8(&entry, SHARD_ENTRY_RELAY_GAP);
        if ((index = shards_propose_buffer(replica, &entry)) == 0) return false;
    }
    if (batch->count > 0) {
        relay_entry_put(&peer->id, batch, &entry);
        disk_space_sealed(replica, entry.size);
        if ((index = shards_propose_buffer(replica, &entry)) == 0) return false;
    }
    peer->in.index = index;
    return true;
}

/* Only at a read index does this node know every subscription that was confirmed before the batch
 * was sent. A batch that cannot be proposed now gets no answer. The sender's next probe does. */
static void accept(struct replica *replica, struct relay_peer *peer, struct relay_batch batch,
                   bool is_at_read_index) {
    struct incoming *in = &peer->in;
    bool has_gap = follows_gap(replica, in, &batch);
    struct relay_position last = {batch.first.term, batch.first.serial + batch.count - 1};
    relay_batch_skip(&batch, in->accepted);
    if (concerns_subscribers(replica, batch, has_gap)) {
        bool is_dropped = has_outdated_users(replica, in->request.sender);
        if (is_dropped) batch.count = 0;
        if (is_dropped && storages_level(replica->storages) < LEVEL_OF_LASTING_RELAY) return;
        if (!propose(replica, peer, &batch, has_gap || is_dropped)) return;
    } else if ((has_gap || batch.count > 0) && !is_at_read_index) {
        relay_position_put(batch.first, &in->held);
        buffer_append_bytes(&in->held, batch.messages);
        in->barrier = replica_barrier_begin(replica);
        return;
    }
    if (relay_is_after(last, in->accepted)) in->accepted = last;
    in->owes_answer = true;
}

bool relay_take_batch(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    uint64_t ticket = wire_u64(&wire);
    struct relay_batch batch;
    if (wire.is_malformed || !relay_batch_read(wire.rest, &batch)) return false;
    (void)relay_open(replica);
    struct relay_peer *peer = relay_peer(replica, envelope->sender);
    struct incoming *in = &peer->in;
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_record *sender = &state->records[envelope->sender];
    if (!relay_accepts(replica->storages, sender) || in->held.size > 0) return true;
    if (relay_is_after(relay_delivered(sender), in->accepted))
        in->accepted = relay_delivered(sender);
    in->owes_answer = false;
    in->ticket = ticket;
    in->first_serial = batch.first.serial;
    in->request = *envelope;
    in->request.body = BYTES("");
    accept(replica, peer, batch, false);
    return true;
}

static bool may_release(const struct replica *replica, const struct incoming *in) {
    return in->held.size > 0 && replica_barrier_is_passed(replica, in->barrier);
}

static bool may_answer(const struct replica *replica, const struct incoming *in) {
    return in->owes_answer && in->index <= replica->applied_index;
}

bool relay_incoming_is_due(const struct replica *replica, const struct incoming *in) {
    return may_release(replica, in) || may_answer(replica, in);
}

static void answer(struct replica *replica, struct relay_peer *peer) {
    struct incoming *in = &peer->in;
    struct buffer *body = shards_answer(replica, &in->request, MESSAGE_RELAYED);
    buffer_append_u64(body, in->ticket);
    relay_position_put(in->accepted, body);
    bool lacks_room = replica->now.now_us < replica->free_memory.lacks_room_until_us;
    bool has_counts = (in->ticket & TICKET_COUNTS) != 0;
    if (lacks_room || has_counts) wire_put_u8(body, lacks_room);
    if (has_counts) relay_counts_put(&peer->delivered, in->first_serial, body);
    in->owes_answer = false;
}

void relay_tend_incoming(struct replica *replica, struct relay_peer *peer) {
    if (may_release(replica, &peer->in)) {
        struct buffer held = peer->in.held;
        peer->in.held = (struct buffer){0};
        struct relay_batch batch;
        if (relay_batch_read(buffer_bytes(&held), &batch)) accept(replica, peer, batch, true);
        buffer_clear(&held);
    }
    if (replica->leading && may_answer(replica, &peer->in)) answer(replica, peer);
}

/* --- the apply -------------------------------------------------------------------------------- */

void relay_end_subscribers(struct replica *replica) {
    const struct emitter *emitter = storages_emitter(replica->storages);
    for (uint32_t i = 0; i < table_size(replica->sessions); i++) {
        struct session *session = table_at(replica->sessions, i);
        uint32_t sharded = session_subscriptions(session, TOPIC_SHARDED);
        if (!emitter_has_subscriber(emitter, replica->proposer.origin, session->id) ||
            (sharded > 0 && sharded == session->subscriptions))
            continue;
        session->has_missed_message = true;
        session_end_subscriber(replica, session);
    }
    if (replica->leading) replica->notify_nodes = UINT32_MAX;
}

/* Delivers after each message, so that the outbox never holds messages times subscribers. */
static void deliver_batch(struct replica *replica, struct bytes entry) {
    uint8_t sender;
    struct relay_batch batch = relay_entry_accept(replica->storages, entry, &sender);
    while (batch.count > 0) {
        uint64_t serial = batch.first.serial;
        struct relay_message message = relay_batch_take(&batch);
        uint64_t receivers = emitter_publish(replica->storages, message.channel, message.text);
        if (receivers == 0) continue;
        replica_deliver(replica);
        (void)relay_open(replica);
        relay_counts_add(&relay_peer(replica, sender)->delivered, serial, receivers);
    }
}

void relay_apply(struct replica *replica, struct bytes entry) {
    if (entry.data[0] == SHARD_ENTRY_RELAY)
        deliver_batch(replica, entry);
    else if (entry.data[0] == SHARD_ENTRY_RELAYED)
        relay_entry_acknowledge(replica->storages, entry);
    else if (entry.data[0] == SHARD_ENTRY_RELAY_SKIP)
        relay_entry_skip(replica->storages, entry, replica->applied_term, replica->applied_index);
    else
        relay_end_subscribers(replica);
}
