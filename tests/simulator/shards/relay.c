/* relay.c: clients of all groups publish on one channel, and subscribers in all groups listen.
 * A message may be lost between groups. But it arrives in a group at most once, and the messages of
 * one group arrive in the order in which they were published there. */
#include <stdio.h>

#include "base/memory.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/coordinator.h"

enum { MESSAGES_MAX = 512 };

struct message {
    uint32_t group, connection;
    uint64_t sent_at, acknowledged_at; /* moments; 0: not yet */
    bool is_refused;
    uint64_t heard_by; /* as bits, by client and its group */
};
_Static_assert(CLIENTS_MAX *GROUPS_MAX <= 64, "a bit for each");

struct relay {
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

uint64_t relay_publish(struct world *world, const struct connection *connection,
                       struct buffer *out) {
    struct relay *relay = world->coordinator->relay;
    char text[HISTORY_TOKEN_SIZE], words[64];
    struct bytes token = history_token(relay->count, text);
    snprintf(words, sizeof(words), "PUBLISH " RELAY_CHANNEL " %.*s", (int)token.size, token.data);
    dialogue_write(out, words);
    relay->messages[relay->count] = (struct message){
        .group = world->group, .connection = connection->id, .sent_at = clients_moment(world)};
    world->result->figures.operations++;
    return relay->count++;
}

bool relay_take(struct world *world, uint64_t number, const struct reply_value *value) {
    struct message *message = &world->coordinator->relay->messages[number];
    message->is_refused = dialogue_certainly_not(value);
    message->acknowledged_at = clients_moment(world);
    return message->is_refused ? message->heard_by == 0 : value->type == REPLY_INTEGER;
}

static bool was_published_before(const struct message *a, const struct message *b) {
    if (a->connection == b->connection) return a->sent_at < b->sent_at;
    return a->acknowledged_at != 0 && a->acknowledged_at < b->sent_at;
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
    uint64_t bit = 1ull << (client * GROUPS_MAX + world->group);
    if ((message->heard_by & bit) != 0)
        world_violation(world, "c%u receives message %lld twice", client, (long long)number);
    if (*latest != NULL && was_published_before(message, *latest))
        world_violation(world, "c%u receives message %lld out of order", client, (long long)number);
    message->heard_by |= bit;
    if (*latest == NULL || message->sent_at > (*latest)->sent_at) *latest = message;
    world->result->figures.messages_relayed += message->group != world->group;
}
