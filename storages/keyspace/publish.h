/* publish.h: puts a message for each matching subscriber into the outbox, and counts the work. */
#pragma once

#include "storages/emitter/emitter.h"

/* Writes to all who listen to the channel, or to a pattern that it fits, in Redis's order. Returns
 * how many that are. */
uint64_t emitter_publish(struct storages *storages, struct bytes channel, struct bytes text);

/* Writes to those who listen to this very name; returns how many. */
uint64_t emitter_publish_to(struct storages *storages, enum topic_kind kind, struct bytes channel,
                            struct bytes text);
