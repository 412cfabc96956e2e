/* emitter.h: who listens to which channel, in the whole cluster; what was published to whom.
 *
 * Part of the replicated state: SUBSCRIBE, PUBLISH and their kin are log entries, so every node
 * knows all subscribers, and a PUBLISH that begins after a SUBSCRIBE was confirmed reaches it,
 * wherever both are connected (docs/internals/blocking-and-pubsub.md). A subscriber is (origin,
 * client). What it is told goes through the outbox (outbox.h). */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/slots/key_slot.h"

struct emitter;
struct outbox;

enum topic_kind { TOPIC_CHANNEL, TOPIC_PATTERN, TOPIC_SHARDED, TOPIC_KINDS };

/* The emitter of these storages. */
struct emitter *storages_emitter(struct storages *storages);

/* A client went away; an origin was closed. Applied like commands, on every node alike. */
void emitter_remove_client(struct emitter *emitter, uint64_t origin, uint64_t client);
void emitter_remove_origin(struct emitter *emitter, uint64_t origin);
/* Ends all subscriptions to sharded channels in these slots, with a LETTER_SHARDED_END for each.
 * The time depends on the range and on those subscriptions only. */
void emitter_remove_slots(struct emitter *emitter, struct slot_range range, struct outbox *outbox);

/* Whether the client listens to anything. */
bool emitter_has_subscriber(const struct emitter *emitter, uint64_t origin, uint64_t client);
bool emitter_has_subscription(const struct emitter *emitter, uint64_t origin, uint64_t client,
                              enum topic_kind kind, struct bytes name);
/* The name of the client's subscription number `index` of this kind; false after the last one. */
bool emitter_subscription_at(const struct emitter *emitter, uint64_t origin, uint64_t client,
                             enum topic_kind kind, uint32_t index, struct bytes *name);
/* An estimate of the memory of its subscriptions that is equal on all nodes. */
uint64_t emitter_logical_size(const struct emitter *emitter, uint64_t origin, uint64_t client);
/* False if a PUBLISH to this channel would certainly reach no subscriber. */
bool emitter_may_deliver(const struct emitter *emitter, struct bytes channel);
/* How many of these somebody in the cluster listens to. */
uint32_t emitter_topics(const struct emitter *emitter, enum topic_kind kind);

/* What a command with COMMAND_SUBSCRIBES does. */
struct subscribing {
    enum topic_kind kind;
    bool ends;
};
struct subscribing emitter_subscribing(const struct command *command);

/* The replica keeps the table of origins, which is replicated too, and lends this lookup. */
struct origin_lookup {
    uint32_t (*node_of)(const void *origins, uint64_t origin);
    const void *origins;
};
void emitter_lend_origins(struct emitter *emitter, struct origin_lookup lookup);
/* The id of the node that a subscriber is connected to; 0 if no lookup was lent. */
uint32_t emitter_node_of(const struct emitter *emitter, uint64_t origin);

/* Called for each PUBLISH command while the group is a shard. Of the storages, it changes only the
 * shard's count of messages. The bytes are lent for the call. */
struct publish_relay {
    void (*published)(void *context, struct bytes channel, struct bytes text);
    void *context;
};
void emitter_lend_relay(struct emitter *emitter, struct publish_relay relay);
