/* relay.h: passes each PUBLISH to the other shards (docs/internals/blocking-and-pubsub.md). */
#pragma once

#include "src/replica/shards/shards_internal.h"

/* The apply has run a PUBLISH; see struct publish_relay. The context is the replica. */
void relay_published(void *context, struct bytes channel, struct bytes text);

/* MESSAGE_RELAY or MESSAGE_RELAYED from a known shard; false if it is malformed. Requires
 * shards_are_led(). */
bool relay_receive(struct replica *replica, const struct shard_envelope *envelope) MUST_USE;
/* SHARD_ENTRY_RELAY, on every node. */
void relay_apply(struct replica *replica, struct bytes entry);

/* At the end of an event-loop iteration: sends batches and acknowledgements. Requires that
 * `shard_relay` is not NULL. */
void relay_tend(struct replica *replica);
uint64_t relay_deadline_us(const struct replica *replica);
void relay_destroy(struct replica *replica);
