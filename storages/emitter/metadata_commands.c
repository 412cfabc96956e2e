/* metadata_commands.c: PUBSUB SETMETA and PUBSUB SUBSCRIBERS, which Redis does not have. */
#include "storages/emitter/metadata_commands.h"

#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/publish.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/subscribers/emitter_internal.h"

enum { ARG_CHANNEL = 2, ARG_VALUE, ARG_IFEQ, ARG_EXPECTED };

static void run_setmeta(struct command_call *call) {
    bool is_conditional = call->count == ARG_EXPECTED + 1 && command_option(call, ARG_IFEQ, "ifeq");
    if (call->count > ARG_IFEQ && !is_conditional) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    struct bytes value = call->args[ARG_VALUE];
    if (value.size > METADATA_BYTES_MAX) {
        reply_error_format(call->reply, "ERR subscription metadata is limited to %d bytes",
                           METADATA_BYTES_MAX);
        return;
    }
    struct emitter *emitter = storages_emitter(call->storages);
    struct subscriber *subscriber = subscriber_find(emitter, emitter_caller(call));
    const struct topic *channel =
        subscriber == NULL ? NULL
                           : table_get(subscriber->topics[TOPIC_CHANNEL], call->args[ARG_CHANNEL]);
    if (channel == NULL) {
        reply_error(call->reply, "ERR this connection is not subscribed to the channel");
        return;
    }
    struct bytes old = metadata_get(subscriber, channel);
    if (is_conditional && !bytes_equal(old, call->args[ARG_EXPECTED])) {
        reply_null(call->reply);
        return;
    }
    if (value.size > old.size)
        allowance_charge(call, metadata_logical_size(value) - metadata_logical_size(old));
    emitter_set_metadata(emitter, subscriber, channel, value);
    reply_ok(call->reply);
}

static void reply_subscriber(struct reply *reply, const struct emitter *emitter,
                             const struct subscriber *subscriber, const struct topic *channel) {
    reply_map(reply, 3);
    reply_bulk_text(reply, "node");
    reply_integer(reply, emitter_node_of(emitter, subscriber->id.origin));
    reply_bulk_text(reply, "id");
    reply_integer(reply, (int64_t)subscriber->id.client);
    reply_bulk_text(reply, "meta");
    reply_bulk(reply, metadata_get(subscriber, channel));
}

static void run_subscribers(struct command_call *call) {
    const struct emitter *emitter = storages_emitter(call->storages);
    const struct topic *channel =
        table_get(emitter->topics[TOPIC_CHANNEL], call->args[ARG_CHANNEL]);
    uint32_t count = channel == NULL ? 0 : table_size(channel->subscribers);
    /* Finding a subscriber's metadata hashes the channel's name. */
    uint64_t cost_of_each = COST_VISIT + cost_of_bytes(call->args[ARG_CHANNEL].size);
    if (!work_try(call, count * cost_of_each)) return;
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++)
        reply_subscriber(call->reply, emitter, table_at(channel->subscribers, i), channel);
}

/* Neither has COMMAND_LOADING: a loading node keeps only the names of early subscriptions. */
static const struct command commands[] = {
    {.id = 615,
     .name = "pubsub|setmeta",
     .scope = SCOPE_NODE,
     .run = run_setmeta,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = COMMAND_PUBSUB | COMMAND_DENYOOM | COMMAND_NOSCRIPT | COMMAND_STALE,
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(N) for N subscribers of the channel's events",
     .summary = "Attach a value to this connection's subscription to a channel",
     .arguments = "s:channel s:metadata s:old-metadata=IFEQ?"},
    {.id = 616,
     .name = "pubsub|subscribers",
     .scope = SCOPE_SHARD,
     .run = run_subscribers,
     .arity = 3,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_STALE,
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(N) for the channel's N subscribers",
     .summary = "List the subscribers of a channel on all nodes, with their metadata",
     .arguments = "s:channel"},
};

const struct command_family metadata_family = {commands, COUNT_OF(commands)};
