/* own_keys.c: each connection has a key of its own in each of several slots. Nobody else uses them,
 * and a write with an unknown outcome ends the connection, so every reply is known in advance.
 *
 * A command over several slots must run completely, or be refused without any effect. A transaction
 * over several slots must be refused, except in database 1 and before cluster mode is on. */
#include <stdlib.h>

#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone_workloads.h"

enum { REQUESTS_MAX = 4096, KEYS_MAX = 4 };

enum action { ACTION_SET, ACTION_GET, ACTION_DELETE, ACTION_COUNT, ACTION_TRANSACTION };

static const struct {
    const char *name;
    enum action action;
} ways[] = {
    {"MSET", ACTION_SET},    {"MSET", ACTION_SET},          {"MSET", ACTION_SET},
    {"MGET", ACTION_GET},    {"MGET", ACTION_GET},          {"MGET", ACTION_GET},
    {"DEL", ACTION_DELETE},  {"UNLINK", ACTION_DELETE},     {"EXISTS", ACTION_COUNT},
    {"TOUCH", ACTION_COUNT}, {"MULTI", ACTION_TRANSACTION},
};

struct request {
    enum action action;
    uint32_t client, connection, replies_left;
    uint32_t count, tags[KEYS_MAX]; /* a tag may be there twice */
    bool must_refuse, may_refuse;   /* with CROSSSLOT */
};

/* Of a client's present connection. */
struct values {
    uint32_t connection;
    uint64_t at[STANDALONE_TAGS]; /* 0: the key does not exist */
};

struct own_keys {
    uint32_t count;
    struct request requests[REQUESTS_MAX];
    struct values values[CLIENTS_MAX];
};

static uint64_t value_of(uint64_t number, uint32_t position) {
    return 1 + number * KEYS_MAX + position;
}

/* --- asking --------------------------------------------------------------------------------- */

static void write_request(const struct request *request, uint64_t number, const char *name,
                          struct buffer *out) {
    bool is_transaction = request->action == ACTION_TRANSACTION;
    struct buffer words = {0};
    buffer_append_format(&words, "%s", name);
    for (uint32_t i = 0; i < request->count; i++) {
        if (is_transaction) standalone_write(out, &words);
        buffer_append_format(&words, "%s mine%u%s", is_transaction ? "SET" : "",
                             request->connection, standalone_tag(request->tags[i]));
        if (is_transaction || request->action == ACTION_SET)
            buffer_append_format(&words, " %llu", (unsigned long long)value_of(number, i));
    }
    standalone_write(out, &words);
    if (is_transaction) dialogue_write(out, "EXEC");
}

/* With one shard, a command that could be split runs as a whole. */
static bool sees_several_shards(const struct world *world, uint32_t client) {
    struct replica *replica = world->nodes[clients_node_of(world, client)].replica;
    const struct shard_state *state =
        replica == NULL ? NULL : storages_shards(replica_storages(replica));
    return state != NULL && shard_state_count_listed(state) > 1;
}

static struct standalone_request ask(struct world *world, void *state,
                                     const struct connection *connection, struct buffer *out) {
    struct own_keys *own = state;
    if (own->count == REQUESTS_MAX) return (struct standalone_request){0};
    size_t way = world_below(world, COUNT_OF(ways));
    struct request *request = &own->requests[own->count];
    *request = (struct request){.action = ways[way].action,
                                .client = connection->client,
                                .connection = connection->id,
                                .count = (uint32_t)world_between(world, 1, KEYS_MAX)};
    bool is_transaction = request->action == ACTION_TRANSACTION, has_several_slots = false;
    for (uint32_t i = 0; i < request->count; i++) {
        request->tags[i] = (uint32_t)world_below(world, STANDALONE_TAGS);
        has_several_slots |= request->tags[i] != request->tags[0];
    }
    request->may_refuse = has_several_slots && !standalone_uses_database(world, request->client) &&
                          (is_transaction || !standalone_choices(world)->gateway.allows_splits);
    request->must_refuse = request->may_refuse && world->result->figures.shards_joined > 0 &&
                           (is_transaction || sees_several_shards(world, request->client));
    request->replies_left = is_transaction ? request->count + 2 : 1;
    write_request(request, own->count, ways[way].name, out);
    return (struct standalone_request){own->count++, request->replies_left};
}

/* --- replies -------------------------------------------------------------------------------- */

static bool has_values(const struct request *request, const struct values *values,
                       const struct reply_value *reply) {
    if (reply->type != REPLY_ARRAY || reply->count != request->count) return false;
    for (uint32_t i = 0; i < request->count; i++) {
        const struct reply_value *element = &reply->elements[i];
        uint64_t expected = values->at[request->tags[i]];
        bool fits = expected == 0 ? dialogue_is_null(element)
                                  : element->type == REPLY_BULK &&
                                        strtoull(element->text.data, NULL, 10) == expected;
        if (!fits) return false;
    }
    return true;
}

/* Runs the request on the model, and compares the reply. */
static bool run(const struct request *request, uint64_t number, struct values *values,
                const struct reply_value *reply) {
    if (request->action == ACTION_GET) return has_values(request, values, reply);
    int64_t existing = 0;
    for (uint32_t i = 0; i < request->count; i++) {
        uint64_t *value = &values->at[request->tags[i]];
        existing += *value != 0;
        if (request->action != ACTION_COUNT)
            *value = request->action == ACTION_DELETE ? 0 : value_of(number, i);
    }
    if (request->action == ACTION_SET) return dialogue_is_status(reply, "OK");
    if (request->action == ACTION_TRANSACTION)
        return reply->type == REPLY_ARRAY && reply->count == request->count;
    return reply->type == REPLY_INTEGER && reply->integer == existing;
}

static bool take(struct world *world, void *state, uint64_t number,
                 const struct reply_value *reply) {
    struct own_keys *own = state;
    struct request *request = &own->requests[number];
    struct values *values = &own->values[request->client];
    if (values->connection != request->connection)
        *values = (struct values){.connection = request->connection};
    request->replies_left--;
    if (dialogue_is_error(reply, "CROSSSLOT")) return request->may_refuse;
    if (dialogue_certainly_not(reply)) return true;
    if (request->replies_left > 0) return reply->type == REPLY_SIMPLE;
    world->result->figures.split_commands += request->count > 1;
    if (request->action != ACTION_TRANSACTION)
        request->must_refuse &= sees_several_shards(world, request->client);
    return !request->must_refuse && run(request, number, values, reply);
}

const struct standalone_workload own_keys_workload = {
    .size = sizeof(struct own_keys), .ask = ask, .take = take};
