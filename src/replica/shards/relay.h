/* relay.h: passes each PUBLISH to the other shards (docs/internals/blocking-and-pubsub.md). */
#pragma once

#include "src/replica/shards/shards_internal.h"

/* The apply has run a PUBLISH; see struct publish_relay. The context is the replica. */
void relay_published(void *context, struct bytes channel, struct bytes text);
/* Directly after that, if its reply is at `mark` in the session's output. The output from there on
 * is withheld until the receivers in other shards have been added to it. */
void relay_await_count(struct replica *replica, struct session *session, size_t mark);
/* A unit passes its `messages` on only at its end, and none if it is stopped. Call this then, if it
 * has added to session->awaited_counts, which had the size `from`. */
void relay_number_counts(struct replica *replica, struct session *session, size_t from,
                         uint64_t messages);

/* MESSAGE_RELAY or MESSAGE_RELAYED from a known shard; false if it is malformed. Requires
 * shards_are_led(). */
bool relay_receive(struct replica *replica, const struct shard_envelope *envelope) MUST_USE;
enum error relay_receive_packet(struct replica *replica, struct bytes body) MUST_USE;
/* On every node. Requires relay_is_entry(). */
void relay_apply(struct replica *replica, struct bytes entry);
/* Disconnects this node's subscribers of channels and patterns, who may have missed a message. */
void relay_end_subscribers(struct replica *replica);

/* At the end of an event-loop iteration, on every node: sends batches and acknowledgements, and
 * completes replies. */
void relay_tend(struct replica *replica);
uint64_t relay_deadline_us(const struct replica *replica); /* of a leader */
void relay_destroy(struct replica *replica);
