/* channels.c: see channels.h.
 *
 * Only the slot's owner has subscriptions. A subscriber gets each message once, in real-time order
 * and without gaps, until it gets `sunsubscribe` or its connection ends. It is therefore never left
 * waiting at a shard that has given the slot away. A standalone client never gets `sunsubscribe`,
 * and SPUBLISH may not count it while its subscription follows the slot. */
#include "tests/simulator/shards/channels.h"

#include <stdio.h>

#include "base/memory.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/subscribers/emitter.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone.h"

enum { MESSAGES_MAX = 512 };

struct message {
    uint32_t group;                    /* NO_GROUP: a gateway takes it to the slot's owner */
    uint64_t sent_at, acknowledged_at; /* moments; 0: not yet */
    bool is_refused;
    uint32_t heard_by; /* clients, as bits */
    uint32_t counted;  /* how many of them are cluster clients */
    int64_t receivers; /* according to the reply */
};

struct subscriber {
    const struct connection *connection; /* NULL: it is not subscribed */
    uint64_t since;                      /* a moment */
    uint64_t latest_sent_at;             /* of the messages that it has got */
};

struct channels {
    uint32_t count;
    struct message messages[MESSAGES_MAX];
    struct subscriber subscribers[CLIENTS_MAX];
};

static uint16_t channel_slot(void) {
    return key_slot(BYTES(SHARDED_CHANNEL));
}

/* The subscribers of other seeds listen to relay.c. */
bool channels_are_used(const struct coordinator *coordinator) {
    return !coordinator->publishes && random_mix(coordinator->options[0].seed ^ 0x4368) % 5 == 0;
}

struct channels *channels_create(void) {
    return memory_allocate_zeroed(sizeof(struct channels));
}

/* --- publishers ----------------------------------------------------------------------------- */

bool channels_are_wanted(struct world *world, uint32_t client) {
    return channels_are_used(world->coordinator) &&
           world->coordinator->channels->count < MESSAGES_MAX && world_chance(world, 250) &&
           routing_prefers(world, client, channel_slot());
}

uint64_t channels_publish(struct world *world, uint32_t client, struct buffer *out) {
    struct channels *channels = world->coordinator->channels;
    char text[HISTORY_TOKEN_SIZE], words[64];
    struct bytes token = history_token(channels->count, text);
    snprintf(words, sizeof(words), "SPUBLISH " SHARDED_CHANNEL " %.*s", (int)token.size,
             token.data);
    dialogue_write(out, words);
    channels->messages[channels->count] =
        (struct message){.group = standalone_has_client(world, client) ? NO_GROUP : world->group,
                         .sent_at = clients_moment(world)};
    world->result->figures.operations++;
    return channels->count++;
}

static bool has_enough_receivers(const struct message *message) {
    return message->acknowledged_at == 0 || (int64_t)message->counted <= message->receivers;
}

bool channels_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct message *message = &world->coordinator->channels->messages[number];
    message->is_refused = dialogue_certainly_not(value);
    if (message->is_refused) return message->heard_by == 0;
    if (value->type != REPLY_INTEGER) return false;
    message->acknowledged_at = clients_moment(world);
    message->receivers = value->integer;
    return has_enough_receivers(message);
}

/* --- subscribers ---------------------------------------------------------------------------- */

void channels_note_subscription(struct world *world, const struct connection *connection) {
    world->coordinator->channels->subscribers[connection->client] =
        (struct subscriber){.connection = connection, .since = clients_moment(world)};
}

/* It must have got all messages from its subscription until this moment. */
static void check_gaps(struct world *world, uint32_t client, uint64_t until) {
    const struct channels *channels = world->coordinator->channels;
    for (uint32_t i = 0; i < channels->count; i++) {
        const struct message *message = &channels->messages[i];
        if (message->sent_at > channels->subscribers[client].since &&
            message->acknowledged_at != 0 && message->acknowledged_at < until &&
            (message->heard_by >> client & 1) == 0)
            world_violation(world, "c%u is subscribed, but misses sharded message %u", client, i);
    }
}

static bool may_arrive(const struct world *world, uint32_t client, const struct message *message) {
    return message->group == world->group || message->group == NO_GROUP ||
           standalone_has_client(world, client);
}

static void hear_message(struct world *world, uint32_t client, int64_t number) {
    struct channels *channels = world->coordinator->channels;
    if (number < 0 || number >= channels->count || channels->messages[number].is_refused ||
        !may_arrive(world, client, &channels->messages[number])) {
        world_violation(world, "c%u receives a message that was not published in its shard",
                        client);
        return;
    }
    struct message *message = &channels->messages[number];
    struct subscriber *subscriber = &channels->subscribers[client];
    if ((message->heard_by >> client & 1) != 0)
        world_violation(world, "c%u receives sharded message %lld twice", client,
                        (long long)number);
    if (message->acknowledged_at != 0 && message->acknowledged_at < subscriber->latest_sent_at)
        world_violation(world, "c%u receives sharded message %lld out of order", client,
                        (long long)number);
    message->heard_by |= 1u << client;
    message->counted += !standalone_has_client(world, client);
    if (!has_enough_receivers(message))
        world_violation(world, "SPUBLISH has not counted c%u for message %lld", client,
                        (long long)number);
    if (message->sent_at > subscriber->latest_sent_at)
        subscriber->latest_sent_at = message->sent_at;
    check_gaps(world, client, message->sent_at);
    world->result->figures.sharded_messages_heard++;
}

bool channels_hear(struct world *world, uint32_t client, const struct reply_value *value) {
    struct subscriber *subscriber = &world->coordinator->channels->subscribers[client];
    if (value->type == REPLY_ERROR) return true; /* The node closes the connection next. */
    if (subscriber->connection == NULL || value->count != 3) {
        world_violation(world, "c%u receives something although it is not subscribed", client);
    } else if (bytes_equal(value->elements[0].text, BYTES("sunsubscribe"))) {
        if (standalone_has_client(world, client))
            world_violation(world, "c%u is a standalone client, and is unsubscribed", client);
        subscriber->connection = NULL;
        world->result->figures.subscriptions_moved++;
    } else {
        hear_message(world, client, history_token_of(value->elements[2].text));
    }
    return subscriber->connection != NULL;
}

/* --- checks --------------------------------------------------------------------------------- */

void channels_check(struct world *world, struct storages *storages) {
    if (emitter_topics(storages_emitter(storages), TOPIC_SHARDED) > 0 &&
        !shard_state_owns(storages_shards(storages), channel_slot()))
        world_violation(world, "it has subscribers of a sharded channel, but not its slot");
}

void channels_judge(struct world *world) {
    for (uint32_t client = 0; client < CLIENTS_MAX; client++) {
        const struct connection *connection =
            world->coordinator->channels->subscribers[client].connection;
        if (connection == NULL || !connection->open || !clients_has_connection(connection))
            continue;
        if (!standalone_has_client(world, client) &&
            connection->world != ownership_owner(world, channel_slot()))
            world_violation(world, "c%u still waits for messages at g%u", client,
                            connection->world->group);
        check_gaps(world, client, UINT64_MAX);
    }
}
