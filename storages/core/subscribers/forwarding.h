/* forwarding.h: the emitter's interface for subscribers whose node belongs to another shard
 * (docs/internals/gateway.md#subscribers-and-caches). */
#pragma once

#include "storages/core/subscribers/emitter.h"
#include "storages/core/subscribers/tap.h"

void emitter_lend_tap(struct emitter *emitter, struct emitter_tap tap);
const struct emitter_tap *emitter_tap(const struct emitter *emitter);

/* SSUBSCRIBE and SUNSUBSCRIBE for one channel, without a reply. Only for the apply. */
void emitter_add_sharded(struct emitter *emitter, uint64_t origin, uint64_t client,
                         struct bytes channel);
void emitter_remove_sharded(struct emitter *emitter, uint64_t origin, uint64_t client,
                            struct bytes channel);

/* Calls `deliver` with a letter for each subscription of message->origin that a PUBLISH to
 * message->channel would reach. It changes nothing, and `deliver` must not change the emitter. */
struct letter;
void emitter_address_locally(const struct emitter *emitter, const struct letter *message,
                             void (*deliver)(void *context, const struct letter *letter),
                             void *context);

/* Steps of glob_match_within() that a subscriber's pattern may take for one message. */
static inline uint64_t pattern_steps_allowed(struct bytes pattern, struct bytes channel) {
    enum { STEPS_MIN = 1 << 16, STEPS_PER_BYTE = 32 };
    return STEPS_MIN + STEPS_PER_BYTE * (pattern.size + channel.size);
}

/* False if a subscription certainly gets no keyspace event. */
bool topic_may_match_events(enum topic_kind kind, struct bytes name);
