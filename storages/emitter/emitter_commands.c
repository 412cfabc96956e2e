/* emitter_commands.c: SUBSCRIBE, PUBLISH and their kin. */

#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/publish.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/old_logs/old_help.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/core/units/whole_unit.h"

static struct subscriber *caller_subscriber(struct command_call *call) {
    return subscriber_find(storages_emitter(call->storages), emitter_caller(call));
}

/* What confirmations call it is the command's name. */
static const char *const subscribing_names[TOPIC_KINDS][2] = {
    [TOPIC_CHANNEL] = {"subscribe", "unsubscribe"},
    [TOPIC_PATTERN] = {"psubscribe", "punsubscribe"},
    [TOPIC_SHARDED] = {"ssubscribe", "sunsubscribe"},
};

struct subscribing emitter_subscribing(const struct command *command) {
    for (int kind = 0; kind < TOPIC_KINDS; kind++) {
        for (int ends = 0; ends < 2; ends++) {
            if (strcmp(command->name, subscribing_names[kind][ends]) == 0)
                return (struct subscribing){(enum topic_kind)kind, ends};
        }
    }
    CHECK(false && "no command that subscribes");
    return (struct subscribing){0};
}

/* Sharded channels are counted apart. */
static uint32_t count_to_tell(const struct subscriber *subscriber, enum topic_kind kind) {
    if (kind == TOPIC_SHARDED) return subscriber_count(subscriber, kind);
    return subscriber_count(subscriber, TOPIC_CHANNEL) +
           subscriber_count(subscriber, TOPIC_PATTERN);
}

static void confirm(struct command_call *call, const struct bytes *name, uint32_t count) {
    reply_push(call->reply, 3);
    reply_bulk_text(call->reply, call->command->name);
    if (name == NULL) {
        reply_null(call->reply);
    } else {
        reply_bulk(call->reply, *name);
    }
    reply_integer(call->reply, count);
}

static void run_subscribe(struct command_call *call) {
    enum topic_kind kind = emitter_subscribing(call->command).kind;
    if (kind == TOPIC_SHARDED && call->in_group) {
        reply_error(call->reply, "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
        return;
    }
    for (uint32_t i = 1; i < call->count; i++) {
        emitter_subscribe(storages_emitter(call->storages), emitter_caller(call), kind,
                          call->args[i]);
        confirm(call, &call->args[i], count_to_tell(caller_subscriber(call), kind));
    }
}

static void leave_one(struct command_call *call, enum topic_kind kind, struct bytes name) {
    struct subscriber *subscriber = caller_subscriber(call);
    struct topic *topic = subscriber == NULL ? NULL : table_get(subscriber->topics[kind], name);
    /* The name may stand in the topic itself, which leaves now: it is confirmed first, with the
     * count that will be. */
    confirm(call, &name, count_to_tell(subscriber, kind) - (topic != NULL));
    if (topic != NULL)
        emitter_unsubscribe(storages_emitter(call->storages), subscriber, kind, topic);
}

static void run_unsubscribe(struct command_call *call) {
    enum topic_kind kind = emitter_subscribing(call->command).kind;
    for (uint32_t i = 1; i < call->count; i++)
        leave_one(call, kind, call->args[i]);
    if (call->count > 1) return;
    struct subscriber *subscriber = caller_subscriber(call);
    uint32_t left = subscriber_count(subscriber, kind);
    if (left == 0) confirm(call, NULL, count_to_tell(subscriber, kind));
    for (; left > 0; left--)
        leave_one(call, kind, topic_key(table_at(subscriber->topics[kind], 0)));
}

/* Redis replicas and other shards get their messages from the apply. */
static enum read_odds publish_likely_reads(const struct command_trial *trial) {
    const struct storages *storages = trial->storages;
    bool needs_apply = effects_are_on(storages) || storages->shards != NULL ||
                       storages->settings.cluster_enabled != 0;
    return needs_apply ? READS_UNLIKELY : READS_NOW;
}

static void run_publish(struct command_call *call) {
    const struct shard_state *shards = call->storages->shards;
    call->storages->meter.gate.has_published = true;
    call->storages->emitter->has_script_publisher |= call->in_script;
    if (UNLIKELY(shards != NULL)) {
        if (call->storages->level >= LEVEL_OF_REMOVED_RELAY && !shard_state_may_publish(shards)) {
            reply_error(call->reply, REPLY_SHARD_REMOVED);
            return;
        }
        whole_unit_forward(call->storages, FORWARD_PUBLISH, call->args[1], call->args[2]);
    }
    reply_integer(call->reply,
                  (int64_t)emitter_publish(call->storages, call->args[1], call->args[2]));
    if (!call->is_trial) return;
    /* Only the log reaches the clients of other nodes. */
    call->letters = (uint32_t)call->storages->outbox.count;
    call->has_failed = !outbox_is_only_for(&call->storages->outbox, call->origin);
}

static void run_spublish(struct command_call *call) {
    call->storages->meter.gate.has_published = true;
    call->storages->emitter->has_script_publisher |= call->in_script;
    if (UNLIKELY(call->storages->shards != NULL))
        whole_unit_forward(call->storages, FORWARD_SHARDED, call->args[1], call->args[2]);
    uint64_t count =
        emitter_publish_to(call->storages, TOPIC_SHARDED, call->args[1], call->args[2]);
    reply_integer(call->reply, (int64_t)count);
}

static void reply_names(struct command_call *call, enum topic_kind kind) {
    if (call->count > 3) {
        command_refuse_arguments(call);
        return;
    }
    const struct table *topics = storages_emitter(call->storages)->topics[kind];
    size_t mark = reply_deferred_open(call->reply);
    uint64_t count = 0;
    for (uint32_t i = 0; i < table_size(topics); i++) {
        struct bytes name = topic_key(table_at(topics, i));
        if (!work_try(call, COST_VISIT)) return;
        if (call->count > 2 && !work_match(call, call->args[2], name)) continue;
        reply_bulk(call->reply, name);
        count++;
    }
    reply_deferred_array(call->reply, mark, count);
}

/* Cluster clients add up the counts of all nodes. A script may store a count, so it gets the same
 * one on every node. A read in a transaction runs only on its client's node. A gateway asks
 * one node for the whole shard. */
static bool counts_own_subscribers(const struct command_call *call) {
    const struct storages_settings *settings = storages_settings(call->storages);
    return settings->cluster_enabled != 0 && settings->cluster_shard_wide_numsub == 0 &&
           !call->in_script && !origin_is_remote(call->origin);
}

static uint32_t count_subscribers_of(const struct topic *topic, uint64_t origin) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < table_size(topic->subscribers); i++) {
        const struct subscriber *subscriber = table_at(topic->subscribers, i);
        count += subscriber->id.origin == origin;
    }
    return count;
}

static void reply_subscribers(struct command_call *call, enum topic_kind kind) {
    const struct table *topics = storages_emitter(call->storages)->topics[kind];
    reply_array(call->reply, (uint64_t)(call->count - 2) * 2);
    for (uint32_t i = 2; i < call->count; i++) {
        const struct topic *topic = table_get(topics, call->args[i]);
        uint32_t count = topic == NULL ? 0 : table_size(topic->subscribers);
        if (count > 0 && counts_own_subscribers(call)) {
            if (!work_try(call, (uint64_t)count * COST_VISIT)) return;
            count = count_subscribers_of(topic, call->origin);
        }
        reply_bulk(call->reply, call->args[i]);
        reply_integer(call->reply, count);
    }
}

static void run_pubsub_channels(struct command_call *call) {
    reply_names(call, TOPIC_CHANNEL);
}

static void run_pubsub_shardchannels(struct command_call *call) {
    reply_names(call, TOPIC_SHARDED);
}

static void run_pubsub_numsub(struct command_call *call) {
    reply_subscribers(call, TOPIC_CHANNEL);
}

static void run_pubsub_shardnumsub(struct command_call *call) {
    reply_subscribers(call, TOPIC_SHARDED);
}

static void run_pubsub_numpat(struct command_call *call) {
    reply_integer(call->reply, emitter_topics(storages_emitter(call->storages), TOPIC_PATTERN));
}

/* Scripts can store this reply, so a change of its text needs a feature level. */
static void run_pubsub_help(struct command_call *call) {
    /* Under redis-compatibility 7.0 the subcommands are those of Redis 7.0. */
    bool lists_metadata = storages_replies_as_redis_8(call->storages);
    if (!command_has_level(call, LEVEL_OF_OWN_HELP)) {
        old_help_reply_pubsub(call->reply, lists_metadata);
        return;
    }
    const char *const lines[] = {
        "CHANNELS [<pattern>]",
        "    Name the channels that have a subscriber, or only those that fit a glob pattern.",
        "NUMPAT",
        "    Count the distinct patterns that have a subscriber.",
        "NUMSUB [<channel> ...]",
        "    Count each channel's subscribers. Those of PSUBSCRIBE are left out.",
        "SHARDCHANNELS [<pattern>]",
        "    Like CHANNELS, for the channels of SSUBSCRIBE.",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Like NUMSUB, for the channels of SSUBSCRIBE.",
        lists_metadata ? "SETMETA <channel> <value> [IFEQ <old>]" : NULL,
        "    Attach a value to this connection's subscription to <channel>.",
        "SUBSCRIBERS <channel>",
        "    Return the node, client id and metadata of each subscriber of <channel>.",
        NULL,
    };
    command_reply_help(call, lines);
}

#define SUBSCRIBE_FLAGS                                                                            \
    (COMMAND_SUBSCRIBES | COMMAND_PUBSUB | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE)

static const struct command emitter_commands[] = {
    {.id = 600,
     .name = "subscribe",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_subscribe,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS,
     .group = "pubsub",
     .since = "2.0.0",
     .complexity = "O(1) per channel",
     .summary = "Receive what is published to these channels through any node",
     .arguments = "s:channel*"},
    {.id = 601,
     .name = "unsubscribe",
     .scope = SCOPE_NODE,
     .run = run_unsubscribe,
     .arity = -1,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS | COMMAND_NEVER_GROWS,
     .group = "pubsub",
     .since = "2.0.0",
     .complexity = "O(1) per channel",
     .summary = "Leave these channels, or all of them",
     .arguments = "s:channel?*"},
    {.id = 602,
     .name = "psubscribe",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_subscribe,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS,
     .group = "pubsub",
     .since = "2.0.0",
     .complexity = "O(1) per pattern",
     .summary = "Receive what is published to any channel that fits a glob pattern",
     .arguments = "b:pattern*(p:pattern)"},
    {.id = 603,
     .name = "punsubscribe",
     .scope = SCOPE_NODE,
     .run = run_unsubscribe,
     .arity = -1,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS | COMMAND_NEVER_GROWS,
     .group = "pubsub",
     .since = "2.0.0",
     .complexity = "O(1) per pattern",
     .summary = "End these pattern subscriptions, or all of them",
     .arguments = "p:pattern?*"},
    {.id = 604,
     .name = "publish",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_publish,
     .likely_reads = publish_likely_reads,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .group = "pubsub",
     .since = "2.0.0",
     .complexity = "O(N+P) for N receivers and P distinct patterns with a subscriber",
     .summary = "Deliver a message to a channel's subscribers on every node",
     .arguments = "s:channel s:message"},
    {.id = 605,
     .name = "pubsub",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_READ,
     .group = "pubsub",
     .since = "2.8.0",
     .complexity = "That of the subcommand",
     .summary = "Inspect the subscriptions of all nodes"},
    {.id = 606,
     .name = "pubsub|channels",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_pubsub_channels,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "2.8.0",
     .complexity = "O(N) for N channels with a subscriber",
     .summary = "Name the channels that have a subscriber",
     .arguments = "p:pattern?"},
    {.id = 607,
     .name = "pubsub|numsub",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_pubsub_numsub,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "2.8.0",
     .complexity = "O(1) per channel. In cluster mode, O(N) for its N subscribers",
     .summary = "Count each channel's subscribers, without those of patterns",
     .arguments = "s:channel?*"},
    {.id = 608,
     .name = "pubsub|numpat",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_pubsub_numpat,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "2.8.0",
     .complexity = "O(1)",
     .summary = "Count the distinct patterns that have a subscriber"},
    {.id = 609,
     .name = "pubsub|help",
     .scope = SCOPE_NODE,
     .run = run_pubsub_help,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "6.2.0",
     .complexity = "O(1)",
     .summary = "List the subcommands of PUBSUB"},
    {.id = 610,
     .name = "ssubscribe",
     .run = run_subscribe,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "NOT_KEY",
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(1) per channel",
     .summary = "Receive what SPUBLISH sends to these sharded channels",
     .arguments = "s:shardchannel*"},
    {.id = 611,
     .name = "sunsubscribe",
     .run = run_unsubscribe,
     .arity = -1,
     .place = COMMAND_LOG,
     .effect = EFFECT_NONE,
     .flags = SUBSCRIBE_FLAGS | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "NOT_KEY",
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(1) per channel",
     .summary = "Leave these sharded channels, or all of them",
     .arguments = "s:shardchannel?*"},
    {.id = 612,
     .name = "spublish",
     .run = run_spublish,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_UNLESS_FAILED,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "NOT_KEY",
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(N) for N receivers",
     .summary = "Deliver a message to a sharded channel's subscribers within its shard",
     .arguments = "s:shardchannel s:message"},
    {.id = 613,
     .name = "pubsub|shardchannels",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_pubsub_shardchannels,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(N) for N sharded channels with a subscriber",
     .summary = "Name the sharded channels that have a subscriber",
     .arguments = "p:pattern?"},
    {.id = 614,
     .name = "pubsub|shardnumsub",
     .scope = SCOPE_ALL_SHARDS,
     .run = run_pubsub_shardnumsub,
     .arity = -2,
     .place = COMMAND_READ,
     .flags = COMMAND_PUBSUB | COMMAND_LOADING | COMMAND_STALE,
     .group = "pubsub",
     .since = "7.0.0",
     .complexity = "O(1) per channel. In cluster mode, O(N) for its N subscribers",
     .summary = "Count each sharded channel's subscribers",
     .arguments = "s:shardchannel?*"},
};

const struct command_family emitter_family = {emitter_commands, COUNT_OF(emitter_commands)};
