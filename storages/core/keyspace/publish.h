/* publish.h: puts a message for each matching subscriber into the outbox, and counts the work. */
#pragma once

#include "storages/core/subscribers/emitter.h"

struct subscriber_id;

/* Writes to all who listen to the channel, or to a pattern that it fits, in Redis's order. Returns
 * how many that are. */
uint64_t emitter_publish(struct storages *storages, struct bytes channel, struct bytes text);

/* Writes to those who listen to this very name; returns how many. */
uint64_t emitter_publish_to(struct storages *storages, enum topic_kind kind, struct bytes channel,
                            struct bytes text);

/* The client of a call, as the emitter knows it. */
struct subscriber_id emitter_caller(const struct command_call *call);

/* Predicts whether emitter_publish() would write only to the subscribers of this origin.
 * With origin 0, it predicts that there is no receiver. */
bool emitter_reaches_only(const struct storages *storages, struct bytes channel, uint64_t origin);
/* Whether a script has published since these storages were loaded. It differs between nodes. */
bool emitter_has_script_publisher(const struct storages *storages);

/* Publishes on a channel on which Hamok itself announces a change, from LEVEL_OF_REDIS_8 on
 * (docs/reference/pubsub.md). Such an event goes only to clients that subscribe to the channel by
 * name, so that an existing `PSUBSCRIBE *` receives nothing new. It is not part of any digest. */
void event_channel_publish(struct storages *storages, struct bytes channel, struct bytes text);

/* The same on __pubsub__:CHANNEL. This is the emitter's observer. */
struct subscription_event;
void event_channel_publish_subscription(struct storages *storages,
                                        const struct subscription_event *event);
