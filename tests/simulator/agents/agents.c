/* agents.c: see agents.h. One agent serves all of its clients. A connection to a client is not open
 * at any node, and a connection to a node has the client number CLIENTS_MAX. */
#include "tests/simulator/agents/agents.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/agent/core/agent.h"
#include "storages/core/ledgers/ledgers.h"
#include "tests/simulator/dialogue.h"

enum { TICKS_PER_ELECTION = 8, TICK_MIN_US = 12 * 1000 };
enum { ALL_NODES = UINT16_MAX }; /* the port of a name whose addresses are the uuids of all nodes */

struct agents {
    struct agent *core;
    uint64_t tick_us;
    uint64_t awaited_us;
    bool is_suspended;
    const char *awaited_word; /* NULL once it is sent */
    uint32_t receiver;        /* of that word */
    struct {
        uint64_t partitioned_until_us;
        uint64_t loads;     /* of a snapshot, at a start or later */
        uint64_t loaded_us; /* the last of them */
    } nodes[NODES_MAX + 1];
    struct buffer delayed; /* of struct event: from partitioned nodes, in order */
};

bool agents_are_used(const struct world_options *options) {
    if (options->has_shards || options->has_wipes) return false;
    if (options->agents != SEEDS_SOME) return options->agents == SEEDS_ALL;
    return !options->has_memory && random_mix(options->seed ^ 0xa6fc) % 8 == 0;
}

/* --- the driver ----------------------------------------------------------------------------- */

static void trace_bytes(const struct connection *connection, const char *verb, struct bytes data) {
    struct world *world = connection->world;
    struct buffer text = {0};
    for (size_t i = 0; world->options->trace && i < data.size && i < 400; i++)
        if (data.data[i] != '\r')
            buffer_append_byte(&text, data.data[i] < ' ' ? ' ' : data.data[i]);
    bool is_client = connection->client < CLIENTS_MAX;
    world_trace(world, hash_bytes(data, connection->id), "agent %s %c%u (#%u): %.*s", verb,
                is_client ? 'c' : 'n', is_client ? connection->client : connection->node,
                connection->id, (int)text.size, text.data);
    buffer_clear(&text);
}

/* A node's port is its uuid. Returns NULL if the connection is refused. */
static struct connection *dial(struct world *world, const struct agent_address *address) {
    uint64_t uuid = address->port == ALL_NODES ? strtoull(address->ip, NULL, 10) : address->port;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].uuid == uuid && world->nodes[id].replica != NULL)
            return clients_connect(world, CLIENTS_MAX, id);
    return NULL;
}

static void transmit(struct connection *connection, struct bytes data) {
    trace_bytes(connection, data.size == 0 ? "closes" : "writes to", data);
    clients_transmit(connection, connection->client < CLIENTS_MAX ? EVENT_TO_CLIENT : EVENT_TO_NODE,
                     data);
}

static void close_channel(struct agent *core, struct agent_channel *channel) {
    struct connection *connection = channel->driver;
    if (connection != NULL) connection->channel = NULL;
    agent_closed(core, channel, NULL);
}

static void note_request(struct agents *agents, const struct connection *connection,
                         struct bytes data) {
    const char *word = agents->awaited_word;
    if (word == NULL || connection->node == 0 ||
        memmem(data.data, data.size, word, strlen(word)) == NULL)
        return;
    agents->awaited_word = NULL;
    agents->receiver = connection->node;
}

static void serve_channels(struct world *world) {
    struct agent *core = world->agents->core;
    for (struct agent_channel *channel; (channel = agent_take_changed(core)) != NULL;) {
        if (channel->driver == NULL && !channel->is_over)
            channel->driver = dial(world, channel->address);
        struct connection *connection = channel->driver;
        if (connection == NULL || channel->is_over) {
            if (connection != NULL) transmit(connection, (struct bytes){0});
            close_channel(core, channel);
            continue;
        }
        connection->channel = channel;
        for (struct bytes output; (output = agent_output(channel)).size > 0;) {
            note_request(world->agents, connection, output);
            if (world_chance(world, 100)) output.size = world_between(world, 1, output.size);
            transmit(connection, output);
            agent_sent(core, channel, output.size);
        }
    }
}

void agents_accept(struct connection *connection) {
    connection->channel = agent_accept(connection->world->agents->core);
    connection->channel->driver = connection;
}

void agents_receive(struct connection *connection, const struct chunk *chunk) {
    struct world *world = connection->world;
    struct agents *agents = world->agents;
    if (connection->channel == NULL) return;
    struct bytes data = chunk == NULL ? (struct bytes){0} : bytes_of(chunk->data, chunk->used);
    if (agents->is_suspended || agents_are_partitioned(connection) || connection->delayed > 0) {
        struct event event = {.connection = connection,
                              .chunk = chunk == NULL ? NULL : clients_chunk(data)};
        buffer_append(&agents->delayed, &event, sizeof(event));
        connection->delayed++;
        return;
    }
    trace_bytes(connection, chunk == NULL ? "sees the end of" : "reads from", data);
    if (chunk == NULL && connection->client < CLIENTS_MAX && world_chance(world, 700))
        agent_input_ended(agents->core, connection->channel);
    else if (chunk == NULL)
        close_channel(agents->core, connection->channel);
    while (data.size > 0 && connection->channel != NULL) {
        size_t size = world_chance(world, 100) ? world_between(world, 1, data.size) : data.size;
        agent_received(agents->core, connection->channel, bytes_slice(data, 0, size));
        data = bytes_slice(data, size, SIZE_MAX);
        serve_channels(world);
    }
    serve_channels(world);
}

/* --- faults between the agent and the nodes ------------------------------------------------- */

void agents_partition(struct world *world, uint32_t node, uint64_t until_us) {
    world->agents->nodes[node].partitioned_until_us = until_us;
}

bool agents_are_partitioned(const struct connection *connection) {
    const struct world *world = connection->world;
    return connection->client == CLIENTS_MAX &&
           world->now_us < world->agents->nodes[connection->node].partitioned_until_us;
}

static bool has_sent_word(struct world *world) {
    return world->agents->awaited_word == NULL;
}

uint32_t agents_await_request(struct world *world) {
    enum { PATIENCE_US = 200 * 1000 };
    static const char *const words[] = {"ROUND", "POP", "POP", "EXEC"};
    world->agents->awaited_word = words[world_below(world, COUNT_OF(words))];
    world_run_until(world, world->now_us + PATIENCE_US, has_sent_word);
    return world->agents->receiver;
}

static void deliver_delayed(struct agents *agents) {
    struct buffer delayed = agents->delayed;
    struct event *events = (struct event *)(void *)delayed.data;
    agents->delayed = (struct buffer){0};
    for (size_t i = 0; i < delayed.size / sizeof(*events); i++)
        events[i].connection->delayed = 0;
    for (size_t i = 0; i < delayed.size / sizeof(*events); i++) {
        agents_receive(events[i].connection, events[i].chunk);
        chunk_release(events[i].chunk);
    }
    buffer_clear(&delayed);
}

/* The agent sees the reset first, and loses the replies that are on their way. */
static void reset_connection(struct connection *connection, uint64_t delay_us) {
    struct world *world = connection->world;
    uint64_t noticed_us = world->now_us + delay_us;
    if (connection->to_node_us < noticed_us) connection->to_node_us = noticed_us;
    transmit(connection, (struct bytes){0});
    close_channel(world->agents->core, connection->channel);
}

static void disturb(struct world *world) {
    if (world->healed) {
        for (uint32_t id = 1; id <= NODES_MAX; id++)
            agents_partition(world, id, 0);
        return;
    }
    if (!world->fault_on[FAULT_disconnections]) return;
    struct connection *link = clients_any_link(world);
    if (link != NULL && world_chance(world, 500))
        reset_connection(link, world_paced_us(world, 1, 12));
    if (!world->has_single_faults && world_chance(world, 30))
        agents_partition(world, world_any_node(world),
                         world->now_us + world_paced_us(world, 250, 6));
}

void agents_tick(struct world *world) {
    struct agents *agents = world->agents;
    world_at(world, world->now_us + agents->tick_us, (struct event){.kind = EVENT_AGENT});
    if (agents->is_suspended) return;
    disturb(world);
    deliver_delayed(agents);
    agent_tick(agents->core);
    serve_channels(world);
    if (agent_refusal(agents->core) != NULL)
        world_violation(world, "the agent refuses the cluster: %s",
                        agent_refusal(agents->core)->cause);
}

/* The cluster stands still for most of that time, which then costs no steps. */
void agents_outlast_ledgers(struct world *world) {
    struct agents *agents = world->agents;
    if (agents == NULL || world->has_single_faults || world->is_calm || !world_chance(world, 300))
        return;
    world_trace(world, 0, "the agent is suspended");
    agents->is_suspended = true;
    world_run_until(world, world->now_us + world_paced_us(world, 20, 4), NULL);
    for (struct connection *link; (link = clients_any_link(world)) != NULL;)
        reset_connection(link, 0);
    world_run_until(world, world->now_us + world_paced_us(world, 500, 2), NULL);
    publishing_node_leaves(world, 0);
    world->now_us += (LEDGER_EXPIRY_MS + 1000) * 1000ull;
    for (uint32_t id = 1; id <= world->node_count; id++)
        world->nodes[id].held_until_us = world->now_us;
    world_run_until(world, world->now_us + world_paced_us(world, 500, 2), NULL);
    agents->is_suspended = false;
}

/* --- life ----------------------------------------------------------------------------------- */

/* Under arbitrary faults, every member that the agent knows may be replaced unnoticed. So its seed
 * is then a name for all nodes. */
static void resolve(void *context, const struct agent_address *address) {
    const struct world *world = context;
    char texts[NODES_MAX][24];
    const char *ips[NODES_MAX] = {address->host};
    size_t count = address->port != ALL_NODES;
    for (uint32_t id = 1; address->port == ALL_NODES && id <= world->node_count; id++) {
        if (!world->nodes[id].exists) continue;
        snprintf(texts[count], sizeof(texts[0]), "%llu", (unsigned long long)world->nodes[id].uuid);
        ips[count] = texts[count];
        count++;
    }
    agent_resolved(world->agents->core, address, ips, count);
}

static void trace_log(void *context, bool is_warning, const char *text) {
    world_trace(context, is_warning, "agent: %s", text);
}

void agents_create(struct world *world) {
    if (!agents_are_used(world->options)) return;
    struct agents *agents = world->agents = memory_allocate_zeroed(sizeof(*agents));
    world->result->figures.agent_seeds++;
    world->upgrade_us = 0; /* The last release has no AGENT. */
    if (!world->options->has_memory) single_faults_choose(world);
    agents->tick_us = world->replica_config.raft.election_us / TICKS_PER_ELECTION;
    /* A fast clock makes the agent leave healthy nodes, and reach its time limits. */
    if (!world->has_single_faults) agents->tick_us >>= world_below(world, 4);
    if (agents->tick_us < TICK_MIN_US) agents->tick_us = TICK_MIN_US;
    struct agent_address seeds[NODES_MAX] = {{.host = "world", .port = ALL_NODES}};
    /* The agent learns the other members, but not from a witness. */
    size_t count = world->has_single_faults && world->witnesses.is_used ? world->node_count : 1;
    for (size_t i = 0; world->has_single_faults && i < count; i++)
        seeds[i] = (struct agent_address){.host = "world", .port = (uint16_t)(i + 1)};
    agents->core = agent_create(&(struct agent_config){.seeds = seeds,
                                                       .seed_count = count,
                                                       .context = world,
                                                       .resolve = resolve,
                                                       .log = trace_log});
    world_at(world, world_between(world, 0, 100 * 1000), (struct event){.kind = EVENT_AGENT});
}

void agents_destroy(struct world *world) {
    struct agents *agents = world->agents;
    if (agents == NULL) return;
    const struct agent_statistics *statistics = agent_statistics(agents->core);
    world->result->figures.agent_rounds += statistics->rounds;
    world->result->figures.agent_moves += statistics->moves;
    world->result->figures.agent_failures += statistics->failures;
    const struct event *events = (const struct event *)(void *)agents->delayed.data;
    for (size_t i = 0; i < agents->delayed.size / sizeof(*events); i++)
        chunk_release(events[i].chunk);
    buffer_clear(&agents->delayed);
    agent_destroy(agents->core);
    memory_release(agents);
}

/* --- checks --------------------------------------------------------------------------------- */

void agents_note_node(struct world *world, const struct node *node) {
    if (world->agents == NULL) return;
    const struct replica_statistics *statistics = replica_statistics(node->replica);
    uint64_t loads = (node->boots << 32) + statistics->snapshots_installed;
    if (world->agents->nodes[node->id].loads == loads) return;
    world->agents->nodes[node->id].loads = loads;
    world->agents->nodes[node->id].loaded_us = world->now_us;
}

/* Kept replies are in no snapshot. */
static bool may_all_lack_replies(const struct world *world, uint64_t sent_us) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (node->replica != NULL && !node->is_witness && !members_may_leave(world, id) &&
            world->agents->nodes[id].loaded_us < sent_us)
            return false;
    }
    return true;
}

void agents_check_reply(struct world *world, uint32_t client, uint64_t sent_us,
                        const struct reply_value *value) {
    static const char *const outages[] = {"UNKNOWN", "CLUSTERDOWN", "LOADING", "UNBLOCKED",
                                          "MISCONF"};
    if (!world->has_single_faults || may_all_lack_replies(world, sent_us)) return;
    if (value == NULL) world_violation(world, "the agent closes the connection of c%u", client);
    for (size_t i = 0; value != NULL && i < COUNT_OF(outages); i++)
        if (dialogue_is_error(value, outages[i]))
            world_violation(world, "c%u gets an error through the agent: %.*s", client,
                            (int)value->text.size, value->text.data);
}

static bool have_had_replies(struct world *world) {
    return clients_agent_wait_began_us(world) > world->agents->awaited_us;
}

bool agents_await_replies(struct world *world) {
    enum { PATIENCE_TICKS = 2000 / AGENT_TICK_MS };
    if (world->agents == NULL) return true;
    world->agents->awaited_us = world->now_us;
    uint64_t patience_us = world_patience_us(world) + PATIENCE_TICKS * world->agents->tick_us;
    if (world_run_until(world, world->now_us + patience_us, have_had_replies)) return true;
    world_violation(world, "the agent's clients get no reply although only one node is faulty");
    return false;
}
