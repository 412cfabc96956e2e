/* relay.c: clients of all groups publish on one channel, and subscribers in all groups listen.
 * A message arrives in a group at most once, and the messages of one group arrive in the order in
 * which they were published there. A subscriber gets every message, or its connection ends. */
#include <stdio.h>

#include "base/memory.h"
#include "storages/core/keyspace/storages.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/coordinator.h"

enum { MESSAGES_MAX = 512 };

struct message {
    uint32_t group, connection;
    uint64_t sent_at, acknowledged_at; /* moments; 0: not yet */
    bool is_refused, is_published;
    uint32_t owed_to;  /* groups, as bits */
    uint64_t heard_by; /* as bits, by client and its group */
};
_Static_assert(CLIENTS_MAX *GROUPS_MAX <= 64, "a bit for each");

struct subscriber {
    const struct connection *connection; /* NULL: it has never subscribed */
    uint64_t since;                      /* a moment */
};

struct relay {
    struct subscriber subscribers[CLIENTS_MAX];
    uint32_t per_mille, count;
    struct message messages[MESSAGES_MAX];
    /* The latest message that was heard, by client, its group, and the publisher's group. */
    const struct message *latest[CLIENTS_MAX][GROUPS_MAX][GROUPS_MAX];
};

struct relay *relay_create(struct world *world) {
    struct relay *relay = memory_allocate_zeroed(sizeof(*relay));
    if (world->coordinator->publishes) relay->per_mille = (uint32_t)world_between(world, 100, 400);
    return relay;
}

bool relay_is_wanted(struct world *world) {
    const struct relay *relay = world->coordinator->relay;
    return relay->count < MESSAGES_MAX && world_chance(world, relay->per_mille);
}

/* NULL unless the node runs in a shard that keeps its messages, and that has not been removed. */
static const struct shard_state *lasting_state(const struct world *world, uint32_t node) {
    struct replica *replica = world->nodes[node].replica;
    if (replica == NULL || storages_level(replica_storages(replica)) < LEVEL_OF_LASTING_RELAY)
        return NULL;
    const struct shard_state *state = storages_shards(replica_storages(replica));
    return state == NULL || shard_is_forgotten(&state->records[SHARD_SELF]) ? NULL : state;
}

/* The publisher's shard need not know of the other one yet. */
static uint32_t groups_in_reach(const struct world *world, uint32_t node) {
    const struct shard_state *sender = lasting_state(world, node);
    uint32_t groups = 1u << world->group;
    for (uint32_t group = 0; sender != NULL && group < world->coordinator->group_count; group++) {
        for (uint32_t id = 1; id <= NODES_MAX; id++) {
            const struct shard_state *state = lasting_state(&world->coordinator->groups[group], id);
            uint8_t index = state == NULL
                                ? SHARD_NOBODY
                                : shard_state_find(state, &sender->records[SHARD_SELF].id);
            if (index != SHARD_NOBODY && !shard_is_forgotten(&state->records[index]))
                groups |= 1u << group;
        }
    }
    return groups;
}

uint64_t relay_publish(struct world *world, const struct connection *connection,
                       struct buffer *out) {
    struct relay *relay = world->coordinator->relay;
    char text[HISTORY_TOKEN_SIZE], words[64];
    struct bytes token = history_token(relay->count, text);
    snprintf(words, sizeof(words), "PUBLISH " RELAY_CHANNEL " %.*s", (int)token.size, token.data);
    dialogue_write(out, words);
    relay->messages[relay->count] =
        (struct message){.group = world->group,
                         .connection = connection->id,
                         .sent_at = clients_moment(world),
                         .owed_to = groups_in_reach(world, connection->node)};
    world->result->figures.operations++;
    return relay->count++;
}

bool relay_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct message *message = &world->coordinator->relay->messages[number];
    message->is_refused = dialogue_certainly_not(value);
    message->is_published = value->type == REPLY_INTEGER;
    message->acknowledged_at = clients_moment(world);
    return message->is_refused ? message->heard_by == 0 : message->is_published;
}

static bool was_published_before(const struct message *a, const struct message *b) {
    if (a->connection == b->connection) return a->sent_at < b->sent_at;
    return a->acknowledged_at != 0 && a->acknowledged_at < b->sent_at;
}

void relay_note_subscription(struct world *world, const struct connection *connection) {
    world->coordinator->relay->subscribers[connection->client] =
        (struct subscriber){connection, clients_moment(world)};
}

static uint64_t bit_of(uint32_t client, uint32_t group) {
    return 1ull << (client * GROUPS_MAX + group);
}

/* It must have got all messages since its subscription, or those before `heard` from its group. */
static void check_gaps(struct world *world, uint32_t client, const struct message *heard) {
    const struct relay *relay = world->coordinator->relay;
    const struct subscriber *subscriber = &relay->subscribers[client];
    uint32_t group = subscriber->connection->world->group;
    for (uint32_t i = 0; i < relay->count; i++) {
        const struct message *message = &relay->messages[i];
        bool is_due = heard == NULL ||
                      (message->group == heard->group && was_published_before(message, heard));
        if (is_due && message->is_published && (message->owed_to >> group & 1) != 0 &&
            message->sent_at > subscriber->since &&
            (message->heard_by & bit_of(client, group)) == 0)
            world_violation(world, "c%u is subscribed, but misses message %u", client, i);
    }
}

void relay_judge(struct world *world) {
    for (uint32_t client = 0; client < CLIENTS_MAX; client++) {
        const struct connection *connection =
            world->coordinator->relay->subscribers[client].connection;
        if (connection != NULL && connection->open && clients_has_connection(connection))
            check_gaps(world, client, NULL);
    }
}

void relay_hear(struct world *world, uint32_t client, const struct reply_value *value) {
    struct relay *relay = world->coordinator->relay;
    if (value->type == REPLY_ERROR) return; /* The node closes the connection next. */
    int64_t number = value->count == 3 ? history_token_of(value->elements[2].text) : -1;
    if (number < 0 || number >= relay->count || relay->messages[number].is_refused) {
        world_violation(world, "c%u receives a message that was not published", client);
        return;
    }
    struct message *message = &relay->messages[number];
    const struct message **latest = &relay->latest[client][world->group][message->group];
    uint64_t bit = bit_of(client, world->group);
    if ((message->heard_by & bit) != 0)
        world_violation(world, "c%u receives message %lld twice", client, (long long)number);
    if (*latest != NULL && was_published_before(message, *latest))
        world_violation(world, "c%u receives message %lld out of order", client, (long long)number);
    message->heard_by |= bit;
    check_gaps(world, client, message);
    if (*latest == NULL || message->sent_at > (*latest)->sent_at) *latest = message;
    world->result->figures.messages_relayed += message->group != world->group;
}
