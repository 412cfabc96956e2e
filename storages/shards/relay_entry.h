/* relay_entry.h: SHARD_ENTRY_RELAY, messages that clients have published in another shard. See
 * docs/internals/blocking-and-pubsub.md.
 *
 *   size  field
 *      1  SHARD_ENTRY_RELAY
 *     16  the id of the sending shard
 *         a batch
 *
 * A batch, which is also part of MESSAGE_RELAY:
 *
 *      8  the term of the entries that have published the messages
 *      8  the serial number of the first message
 *         up to RELAY_MESSAGES_MAX messages: a channel and a text, each with 4 bytes of size
 *
 * From LEVEL_OF_LASTING_RELAY on, there are three more entries. SHARD_ENTRY_RELAY_GAP has no body,
 * and disconnects the subscribers. SHARD_ENTRY_RELAYED is in the sender's log, and has pairs of a
 * shard's id and the serial that it has acknowledged (8). SHARD_ENTRY_RELAY_SKIP is in the sender's
 * log too, and has a position. It leaves a gap, after which messages are numbered above that. */
#pragma once

#include "storages/shards/shard_entries.h"

enum { RELAY_MESSAGES_MAX = 8192 };

/* The order of all messages of one shard. */
struct relay_position {
    uint64_t term, serial;
};

static inline bool relay_is_after(struct relay_position a, struct relay_position b) {
    return a.term != b.term ? a.term > b.term : a.serial > b.serial;
}

static inline struct relay_position relay_before(struct relay_position position) {
    return (struct relay_position){position.term, position.serial - 1};
}

/* Of the last message from that shard that was delivered here. */
static inline struct relay_position relay_delivered(const struct shard_record *sender) {
    return (struct relay_position){sender->relay_term, sender->relay_serial};
}

struct relay_message {
    struct bytes channel, text;
};

struct relay_batch {
    struct relay_position first;
    uint32_t count;
    struct bytes messages; /* lent */
};

void relay_message_put(struct relay_message message, struct buffer *out);
/* Begins a batch; its messages follow. */
void relay_position_put(struct relay_position position, struct buffer *out);

/* False if the bytes are anything but one batch. It may be empty. */
bool relay_batch_read(struct bytes bytes, struct relay_batch *batch) MUST_USE;
/* Removes the first message. Requires that there is one. */
struct relay_message relay_batch_take(struct relay_batch *batch);
/* Removes the messages up to this position. */
void relay_batch_skip(struct relay_batch *batch, struct relay_position last);

void relay_entry_put(const struct shard_id *sender, const struct relay_batch *batch,
                     struct buffer *out);

/* Whether the messages of that shard are delivered here. A forgotten one has to be new enough to
 * check shard_state_may_publish() itself. */
bool relay_accepts(const struct storages *storages, const struct shard_record *sender);

/* The first half of the apply: returns the messages that were not delivered before, and records
 * them as delivered. The caller must publish them all. There are none if the entry is malformed, or
 * if its sender is unknown or not accepted. Otherwise *index is that of the sender's record. */
struct relay_batch relay_entry_accept(struct storages *storages, struct bytes entry,
                                      uint8_t *index);

/* Whether a SHARD entry is one of the four, and allowed at the feature level. */
bool relay_is_entry(const struct storages *storages, struct bytes entry);

/* Counts a message that the entry with this term and index publishes, and returns its position.
 * Requires LEVEL_OF_LASTING_RELAY. */
struct relay_position relay_number_message(struct shard_state *state, uint64_t term,
                                           uint64_t index);

/* Adds a pair to a SHARD_ENTRY_RELAYED, which it begins if `entry` is empty. */
void relay_acknowledgement_put(const struct shard_id *id, uint64_t serial, struct buffer *entry);
/* The apply of that entry. It ignores what is malformed. */
void relay_entry_acknowledge(struct storages *storages, struct bytes entry);
/* The apply of SHARD_ENTRY_RELAY_SKIP, with its term and index. It ignores what is malformed. */
void relay_entry_skip(struct storages *storages, struct bytes entry, uint64_t term, uint64_t index);
