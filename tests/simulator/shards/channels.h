/* channels.h: a workload of SPUBLISH and SSUBSCRIBE on one channel whose slot moves. */
#pragma once

#include "tests/simulator/shards/coordinator.h"

#define SHARDED_CHANNEL JOBS_HASH_TAG "news"

bool channels_are_used(const struct coordinator *coordinator); /* in this seed */
struct channels *channels_create(void);
bool channels_are_wanted(struct world *world, uint32_t client); /* now, at random: to publish */
uint64_t channels_publish(struct world *world, uint32_t client, struct buffer *out);
bool channels_take(struct world *world, uint64_t number, const struct reply_value *value);

/* The client has got the reply to its SSUBSCRIBE. */
void channels_note_subscription(struct world *world, const struct connection *connection);
/* Anything that it gets after that. Returns whether it is still subscribed. */
bool channels_hear(struct world *world, uint32_t client, const struct reply_value *value);

/* For each committed state. */
void channels_check(struct world *world, struct storages *storages);
void channels_judge(struct world *world);
