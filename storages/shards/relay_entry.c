/* relay_entry.c: see relay_entry.h. */
#include "storages/shards/relay_entry.h"

#include "storages/core/keyspace/storages.h"

void relay_message_put(struct relay_message message, struct buffer *out) {
    wire_put_sized(out, message.channel);
    wire_put_sized(out, message.text);
}

void relay_position_put(struct relay_position position, struct buffer *out) {
    buffer_append_u64(out, position.term);
    buffer_append_u64(out, position.serial);
}

static struct relay_message take_message(struct wire *wire) {
    struct bytes channel = wire_sized(wire);
    return (struct relay_message){.channel = channel, .text = wire_sized(wire)};
}

bool relay_batch_read(struct bytes bytes, struct relay_batch *batch) {
    struct wire wire = {.rest = bytes};
    *batch = (struct relay_batch){0};
    batch->first.term = wire_u64(&wire);
    batch->first.serial = wire_u64(&wire);
    wire_require(&wire, batch->first.serial > 0 && batch->first.serial <= INT64_MAX);
    batch->messages = wire.rest;
    while (!wire.is_malformed && wire.rest.size > 0) {
        (void)take_message(&wire);
        wire_require(&wire, ++batch->count <= RELAY_MESSAGES_MAX);
    }
    return wire_is_complete(&wire);
}

struct relay_message relay_batch_take(struct relay_batch *batch) {
    CHECK(batch->count > 0);
    struct wire wire = {.rest = batch->messages};
    struct relay_message message = take_message(&wire);
    batch->messages = wire.rest;
    batch->first.serial++;
    batch->count--;
    return message;
}

void relay_batch_skip(struct relay_batch *batch, struct relay_position last) {
    while (batch->count > 0 && !relay_is_after(batch->first, last))
        (void)relay_batch_take(batch);
}

void relay_entry_put(const struct shard_id *sender, const struct relay_batch *batch,
                     struct buffer *out) {
    wire_put_u8(out, SHARD_ENTRY_RELAY);
    buffer_append(out, sender, sizeof(*sender));
    relay_position_put(batch->first, out);
    buffer_append_bytes(out, batch->messages);
}

bool relay_accepts(const struct storages *storages, const struct shard_record *sender) {
    if (!shard_is_forgotten(sender)) return true;
    return sender->standing != STANDING_LOST &&
           storages_level(storages) >= LEVEL_OF_REMOVED_RELAY &&
           sender->status.level >= LEVEL_OF_REMOVED_RELAY;
}

struct relay_batch relay_entry_accept(struct storages *storages, struct bytes entry,
                                      uint8_t *index) {
    const struct relay_batch none = {0};
    struct shard_state *state = storages_shards(storages);
    struct wire wire = {.rest = entry};
    struct shard_id id;
    struct relay_batch batch;
    wire_require(&wire, wire_u8(&wire) == SHARD_ENTRY_RELAY);
    wire_copy(&wire, &id, sizeof(id));
    if (state == NULL || wire.is_malformed || !relay_batch_read(wire.rest, &batch)) return none;
    *index = shard_state_find(state, &id);
    if (*index == SHARD_NOBODY || *index == SHARD_SELF) return none;
    struct shard_record *sender = &state->records[*index];
    relay_batch_skip(&batch, relay_delivered(sender));
    if (batch.count == 0 || !relay_accepts(storages, sender)) return none;
    sender->relay_term = batch.first.term;
    sender->relay_serial = batch.first.serial + batch.count - 1;
    storages_mix_digest(storages, sender->relay_serial);
    return batch;
}

bool relay_is_entry(const struct storages *storages, struct bytes entry) {
    uint8_t kind = entry.size == 0 ? 0 : (uint8_t)entry.data[0];
    return kind == SHARD_ENTRY_RELAY ||
           (kind >= SHARD_ENTRY_RELAY_GAP && kind <= SHARD_ENTRY_RELAY_SKIP &&
            storages_level(storages) >= LEVEL_OF_LASTING_RELAY);
}

/* The first serial follows from the log index. It is therefore above those that the group has used
 * in this term at a lower feature level, or before it left its cluster and joined it again. */
struct relay_position relay_number_message(struct shard_state *state, uint64_t term,
                                           uint64_t index) {
    enum { SERIAL_BITS_PER_ENTRY = 20 };
    struct shard_record *own = &state->records[SHARD_SELF];
    if (own->relay_serial == 0) {
        own->relay_serial = index << SERIAL_BITS_PER_ENTRY;
        for (uint32_t i = SHARD_SELF + 1; i < state->record_count; i++)
            state->records[i].acknowledged_serial = own->relay_serial;
    }
    if (own->relay_term < term) own->relay_term = term;
    return (struct relay_position){own->relay_term, ++own->relay_serial};
}

void relay_acknowledgement_put(const struct shard_id *id, uint64_t serial, struct buffer *entry) {
    if (entry->size == 0) wire_put_u8(entry, SHARD_ENTRY_RELAYED);
    buffer_append(entry, id, sizeof(*id));
    buffer_append_u64(entry, serial);
}

void relay_entry_acknowledge(struct storages *storages, struct bytes entry) {
    struct shard_state *state = storages_shards(storages);
    struct wire wire = {.rest = entry};
    wire_require(&wire, wire_u8(&wire) == SHARD_ENTRY_RELAYED && state != NULL);
    while (wire.rest.size > 0 && !wire.is_malformed) {
        struct shard_id id;
        wire_copy(&wire, &id, sizeof(id));
        uint64_t serial = wire_u64(&wire);
        uint8_t index = wire.is_malformed ? SHARD_NOBODY : shard_state_find(state, &id);
        if (index != SHARD_NOBODY && index != SHARD_SELF &&
            serial > state->records[index].acknowledged_serial &&
            serial <= state->records[SHARD_SELF].relay_serial)
            state->records[index].acknowledged_serial = serial;
    }
}

void relay_entry_skip(struct storages *storages, struct bytes entry, uint64_t term,
                      uint64_t index) {
    struct shard_state *state = storages_shards(storages);
    struct wire wire = {.rest = bytes_slice(entry, 1, SIZE_MAX)};
    struct relay_position used = {.term = wire_u64(&wire)};
    used.serial = wire_u64(&wire);
    if (state == NULL || !wire_is_complete(&wire) || used.serial > INT64_MAX / 2) return;
    if (relay_number_message(state, used.term > term ? used.term : term, index).serial <=
        used.serial)
        state->records[SHARD_SELF].relay_serial = used.serial + 1;
}
