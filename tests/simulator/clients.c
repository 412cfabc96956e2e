/* clients.c: clients send pipelines of commands to all nodes, as bytes, and keep a history of what
 * they asked and what they were told. An object is given up for a fresh one after a while, or when
 * too much about it is unknown: so the check of its history stays small. */
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/memory.h"
#include "resp/parse_reply.h"
#include "tests/simulator/agents/agents.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/flavours.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/backups.h"
#include "tests/simulator/shards/channels.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/standalone_errors.h"
#include "tests/simulator/world.h"

enum {
    OBJECTS_AT_ONCE = 8,
    OPERATIONS_PER_OBJECT = 150,
    PUSHES_PER_OBJECT = 100,
    UNKNOWN_PER_OBJECT = 6,
    PIPELINES_OPEN_MAX = 2,
    WATCHER_OPEN_MAX = 200,
    CONFIGURATIONS_MAX = 500000,
    SPLIT_PARTS_MAX = 4,
    ATTEMPTS_MAX = 8,
    AGENT_WRITERS = 3,
};

/* What the next reply on a connection belongs to. */
enum waiting_for {
    WAITING_SINGLE,
    WAITING_MULTI,
    WAITING_QUEUED,
    WAITING_EXEC,
    WAITING_TRANSACTION, /* the EXEC of one of appending.c's */
    WAITING_PUBLISH,
    WAITING_COUNTING, /* operation: how many replies of the same come behind this one */
    WAITING_JOB,      /* operation: jobs.c's number */
    WAITING_STREAM,   /* operation: streams.c's */
    WAITING_CACHED,   /* operation: the counter */
    WAITING_RAISED,   /* likewise */
    WAITING_RIGHT,    /* operation: granting.c's number */
    WAITING_PROBE,    /* operation: the value that it writes, or 0 */
    WAITING_PAUSE,
    WAITING_NOISE,
    WAITING_OPERATOR,
    WAITING_SUBSCRIPTION,
    WAITING_RELAY,      /* operation: relay.c's number */
    WAITING_SHARDED,    /* operation: channels.c's number */
    WAITING_EVICTION,   /* operation: a record, in which it is a DEL */
    WAITING_SEARCH,     /* operation: searching.c's number */
    WAITING_DATE,       /* operation: dates.c's number */
    WAITING_LINK,       /* operation: backups.c's number */
    WAITING_SPLIT,      /* operation: the first of the records of an MGET or MSET */
    WAITING_STANDALONE, /* operation: standalone.c's number */
    WAITING_FILLING,    /* operation: filling.c's number */
};

struct waiting {
    enum waiting_for what;
    size_t operation; /* its number, wherever such ones are kept */
    uint64_t sent_us;
    bool last_of_pipeline;
};

enum outcome { OUTCOME_OPEN, OUTCOME_DONE, OUTCOME_UNKNOWN, OUTCOME_NEVER };

struct record {
    struct history_operation operation;
    enum outcome outcome;
    uint32_t node, healings; /* healings: the world's when it was asked */
    uint32_t parts;          /* WAITING_SPLIT: how many records its command has */
    uint32_t attempts;       /* how often it was sent inside ONCE; 0: it is sent without */
};

struct client {
    struct world *world;           /* the group where it is, or goes next */
    uint32_t node;                 /* where it is, or goes next */
    struct connection *connection; /* NULL: none */
    struct buffer replies;
    struct waiting *waiting; /* a ring */
    uint32_t waiting_first, waiting_count, waiting_capacity;
    uint32_t pipelines_open;
    uint64_t think_us; /* between two requests: busy ones and rare ones */
    /* Only reads until all is mended, and does not wait for the answers. */
    bool watches;
    bool listens;         /* only subscribes */
    bool works;           /* only waits for what others push */
    bool caches;          /* only reads what it does not know, and is told when that changes */
    bool is_guest;        /* only does what a user of granting.c may */
    bool operates;        /* stays in its group, and only sends what shards/operator.c wants */
    bool subscribes;      /* only listens to the channel of shards/relay.c or channels.c */
    bool uses_agent;      /* so its node is 0 */
    bool is_subscribed;   /* or has asked for it, on this connection */
    uint64_t patience_us; /* then it goes to another node; 0: it never does */
    uint64_t asked_us;    /* when it last heard something, or began to wait */
    bool act_planned;
    uint32_t ask_from; /* when asking for all: the next object, or generation of lists */
};

struct object_use {
    uint32_t operations, pushes, unknown, flavours;
};

struct clients {
    uint32_t count;
    struct client at[CLIENTS_MAX + 1]; /* the last one stands for the agent, and has no role */
    struct connection **connections;
    size_t connection_count, connection_capacity;
    struct connection **open; /* those that are open at a node */
    size_t open_count, open_capacity;

    struct record *records;
    size_t record_count, record_capacity;
    struct buffer resends; /* u64 numbers of open records whose ONCE is to be sent again */
    struct object_use *objects;
    uint32_t object_count, object_capacity;
    uint32_t current[OBJECTS_AT_ONCE], current_count;

    uint64_t moment; /* the history's time: grows with each call and return */
    int64_t next_token;
    uint32_t flavours; /* of the seed's objects */
    uint32_t read_per_mille, group_per_mille, noise_per_mille, pipeline_max;
    uint32_t script_per_mille; /* of all commands: those that a script calls */
    uint32_t large_per_mille;  /* of what is noise: values so large that batches do not wait */
    bool stopped, asking_all;
    bool only_operators; /* go on although the clients have stopped */
};

/* --- life ----------------------------------------------------------------------------------- */

uint64_t clients_moment(struct world *world) {
    return ++world->clients->moment;
}

static uint32_t open_object(struct world *world) {
    struct clients *clients = world->clients;
    if (clients->object_count == clients->object_capacity) {
        clients->object_capacity = clients->object_capacity * 2 + 16;
        clients->objects =
            memory_resize(clients->objects, clients->object_capacity * sizeof(struct object_use));
    }
    clients->objects[clients->object_count] =
        (struct object_use){.flavours = flavours_choose(&world->random, clients->flavours)};
    return clients->object_count++;
}

static void plan(struct world *world, uint32_t index, uint64_t in_us) {
    struct client *client = &world->clients->at[index];
    if (client->act_planned) return;
    client->act_planned = true;
    world_at(world, world->now_us + in_us, (struct event){.kind = EVENT_CLIENT, .to = index});
}

/* Each takes some of the log's files, but not dozens: a file is begun when all before it is
 * durable, and on a slow disk that would be slower than anybody's patience. */
static void choose_large_values(struct world *world) {
    /* Of the smallest parts a snapshot would have thousands. */
    enum { SEGMENT_SIZE = 64 << 10, PART_SIZE = 1024 };
    struct replica_config *config = &world->replica_config;
    if (world->coordinator != NULL || !world_chance(world, 150)) return;
    world->clients->large_per_mille = (uint32_t)world_between(world, 5, 60);
    if (config->journal_segment_size < SEGMENT_SIZE) config->journal_segment_size = SEGMENT_SIZE;
    if (config->journal_segment_size_max < SEGMENT_SIZE)
        config->journal_segment_size_max = SEGMENT_SIZE;
    if (config->snapshot_part_size < PART_SIZE) config->snapshot_part_size = PART_SIZE;
}

/* An operator for each group, two clients that do everything, and some with one role. */
static void create_shard_clients(struct world *world) {
    struct clients *clients = world->clients;
    struct coordinator *coordinator = world->coordinator;
    uint32_t groups = coordinator->group_count;
    bool has_work = jobs_have_workers(world) || streams_have_workers(world);
    clients->count = groups + (uint32_t)world_between(world, 4, 7);
    if (world_chance(world, 600)) clients->script_per_mille = 0; /* Starting Lua is expensive. */
    /* A script may be refused for lack of memory while the rest of its transaction runs. */
    if (standalone_choices(world)->refuses_writes) clients->script_per_mille = 0;
    for (uint32_t i = 0; i < clients->count; i++) {
        struct client *client = &clients->at[i];
        bool may_have_role =
            !standalone_choices(world)->has_one_workload && !standalone_uses_database(world, i);
        client->subscribes = may_have_role &&
                             (coordinator->publishes || channels_are_used(coordinator)) &&
                             i + 2 >= clients->count;
        bool has_role = may_have_role && i >= groups + 2 && !client->subscribes;
        client->is_guest =
            has_role && granting_has_guests(world) && (i == groups + 2 || world_chance(world, 400));
        has_role &= !client->is_guest;
        client->operates = i < groups;
        client->world = &coordinator->groups[client->operates ? i : 0];
        client->node = 1;
        client->think_us = client->operates ? 4000 : 8000u << world_below(world, 3);
        client->works =
            has_role && has_work && (coordinator->favors_jobs || world_chance(world, 600));
        client->caches =
            has_role && !client->works && caching_has_clients(world) && world_chance(world, 400);
        client->watches = has_role && !client->works && !client->caches && world_chance(world, 300);
        if (!client->operates && standalone_choices(world)->has_one_workload) {
            client->watches = i >= groups + 2 && world_chance(world, 500);
            client->think_us = client->watches ? 6000 : client->think_us / 4;
        }
        if (client->operates || world_chance(world, 800))
            client->patience_us = world_paced_us(world, client->works ? 100 : 1000, 4);
        if (standalone_has_client(world, i) && !client->works && world_chance(world, 600))
            client->patience_us = 0;
        plan(world, i, world_between(world, 0, 50000));
    }
}

/* With --memory, all clients but the operators are alike. */
static void create_fillers(struct world *world) {
    struct clients *clients = world->clients;
    uint32_t operators = world->coordinator == NULL ? 0 : world->coordinator->group_count;
    filling_create(world);
    clients->pipeline_max = 2u << world_below(world, 5);
    for (uint32_t i = 0; i < clients->count; i++) {
        clients->at[i] =
            (struct client){.world = i < operators ? &world->coordinator->groups[i] : world,
                            .node = 1,
                            .operates = i < operators,
                            .think_us = 2000u << world_below(world, 3)};
        if (world->agents != NULL && i >= world->node_count) {
            clients->at[i].uses_agent = true;
            clients->at[i].node = 0;
        }
    }
}

static void choose_path(struct world *world, struct client *client, bool may_use_agent) {
    client->uses_agent = may_use_agent && (!client->listens || world_chance(world, 850));
    client->think_us = (client->uses_agent ? 4000u : 32000u) << world_below(world, 4);
    if (!client->uses_agent) return;
    client->node = 0;
    if (world->has_single_faults)
        client->patience_us =
            client->works && world_chance(world, 400) ? world_paced_us(world, 100, 4) : 0;
}

struct clients *clients_create(struct world *world) {
    struct clients *clients = memory_allocate_zeroed(sizeof(*clients));
    world->clients = clients;
    clients->count = (uint32_t)world_between(world, 6, CLIENTS_MAX);
    clients->next_token = 1;
    clients->read_per_mille = (uint32_t)world_between(world, 200, 700);
    clients->group_per_mille = (uint32_t)world_between(world, 0, 150);
    clients->script_per_mille =
        world_chance(world, 500) ? 0 : (uint32_t)world_between(world, 1, 300);
    clients->noise_per_mille = world_chance(world, 500) ? 100 : 0;
    choose_large_values(world);
    clients->pipeline_max = (uint32_t)world_between(world, 1, 8);
    clients->current_count = (uint32_t)world_between(world, 2, OBJECTS_AT_ONCE);
    clients->flavours = flavours_choose(&world->random, (1u << FLAVOUR_COUNT) - 1);
    for (uint32_t i = 0; i < clients->current_count; i++)
        clients->current[i] = open_object(world);
    appending_create(world);
    counting_create(world);
    caching_create(world);
    granting_create(world);
    jobs_create(world);
    streams_create(world);
    publishing_create(world);
    presence_create(world);
    if (world->memory != NULL) {
        create_fillers(world);
        return clients;
    }
    if (world->coordinator != NULL) {
        create_shard_clients(world);
        return clients;
    }
    uint64_t busiest = world_below(world, world_chance(world, 300) ? 10 : 4); /* some are quiet */
    /* Each node has somebody who writes in the end, those that join too. */
    uint32_t direct = world->fault_on[FAULT_members] ? MEMBERS_MAX : world->node_count;
    uint32_t writers = world->agents == NULL ? direct : direct + AGENT_WRITERS;
    if (world->agents != NULL) clients->count = writers + (uint32_t)world_between(world, 1, 3);
    for (uint32_t i = 0; i < clients->count; i++) {
        struct client *client = &clients->at[i];
        client->world = world;
        client->node = i % world->node_count + 1;
        client->think_us = 1000u << world_between(world, busiest, 9);
        bool must_listen = publishing_is_busy(world) && i >= writers && i < writers + 2;
        client->watches = i >= writers && !must_listen && world_chance(world, 500);
        if (client->watches) client->think_us = 8000u << world_below(world, 4);
        client->listens = publishing_has_listeners(world) && !client->watches && i >= writers &&
                          (must_listen || world_chance(world, 500));
        bool has_work = jobs_have_workers(world) || streams_have_workers(world);
        client->works = has_work && !client->watches && !client->listens && i >= writers &&
                        world_chance(world, 700);
        client->caches = caching_has_clients(world) && !client->watches && !client->listens &&
                         !client->works && i >= writers && world_chance(world, 700);
        client->is_guest = granting_has_guests(world) && !client->watches && !client->listens &&
                           !client->works && !client->caches && i >= writers;
        /* Some wait for ever, others try another node after a while. */
        if (!client->watches && world_chance(world, 500)) {
            client->patience_us = world_between(world, 500 * 1000, 3000 * 1000);
        }
        if (world->agents != NULL) choose_path(world, client, i >= direct);
        plan(world, i, world_between(world, 0, 1000 * 1000));
    }
    return clients;
}

void clients_destroy(struct clients *clients) {
    for (size_t i = 0; i < clients->connection_count; i++) {
        buffer_clear(&clients->connections[i]->arrived);
        memory_release(clients->connections[i]);
    }
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        buffer_clear(&clients->at[i].replies);
        memory_release(clients->at[i].waiting);
    }
    memory_release(clients->connections);
    memory_release(clients->open);
    memory_release(clients->records);
    buffer_clear(&clients->resends);
    memory_release(clients->objects);
    memory_release(clients);
}

/* --- connections ---------------------------------------------------------------------------- */

static void append_pointer(struct connection ***list, size_t *count, size_t *capacity,
                           struct connection *connection) {
    if (*count == *capacity) {
        *capacity = *capacity * 2 + 16;
        *list = memory_resize(*list, *capacity * sizeof(struct connection *));
    }
    (*list)[(*count)++] = connection;
}

struct connection *clients_connect(struct world *world, uint32_t index, uint32_t node) {
    struct clients *clients = world->clients;
    struct connection *connection = memory_allocate_zeroed(sizeof(*connection));
    connection->world = world;
    connection->id = (uint32_t)clients->connection_count + 1;
    connection->client = index;
    connection->node = node;
    connection->open = node != 0;
    append_pointer(&clients->connections, &clients->connection_count, &clients->connection_capacity,
                   connection);
    if (connection->open)
        append_pointer(&clients->open, &clients->open_count, &clients->open_capacity, connection);
    else
        agents_accept(connection);
    world_trace(world, connection->id, "c%u connects to n%u", index, connection->node);
    return connection;
}

struct chunk *clients_chunk(struct bytes data) {
    struct chunk *chunk = chunk_create(data.size);
    memcpy(chunk->data, data.data, data.size);
    chunk->used = data.size;
    return chunk;
}

void clients_transmit(struct connection *connection, enum event_kind kind, struct bytes data) {
    struct world *world = connection->world;
    uint64_t *last_us = kind == EVENT_TO_NODE ? &connection->to_node_us : &connection->to_client_us;
    uint64_t at_us = world->now_us + world_between(world, 30, 300);
    if (at_us > *last_us) *last_us = at_us;
    world_at(world, *last_us,
             (struct event){.kind = kind,
                            .connection = connection,
                            .chunk = data.size == 0 ? NULL : clients_chunk(data)});
}

struct connection *clients_any_link(struct world *world) {
    const struct clients *clients = world->clients;
    size_t count = clients->open_count, first = count == 0 ? 0 : world_below(world, count);
    for (size_t i = 0; i < count; i++)
        if (clients->open[(first + i) % count]->channel != NULL)
            return clients->open[(first + i) % count];
    return NULL;
}

void clients_forget(struct world *world, struct connection *connection) {
    struct clients *clients = world->clients;
    const struct client *client = &clients->at[connection->client];
    if (client->listens && client->connection == connection)
        publishing_connection_ends(world, connection->client);
    if (connection->closed_by_client) jobs_leave_is_noticed(world, connection);
    connection->session = NULL;
    connection->open = false;
    for (size_t i = 0; i < clients->open_count; i++) {
        if (clients->open[i] != connection) continue;
        clients->open[i] = clients->open[--clients->open_count];
        return;
    }
}

struct connection *clients_readable(struct world *world, uint32_t node) {
    struct clients *clients = world->clients;
    size_t count = clients->open_count, at = count == 0 ? 0 : world->now_us % count;
    for (size_t i = 0; i < count; i++) {
        struct connection *connection = clients->open[at];
        if (++at == count) at = 0;
        if (connection->node != node || connection->world != world) continue;
        if (agents_are_partitioned(connection)) continue;
        if (connection->closed_by_client && connection->arrived.size == 0) return connection;
        if (connection->arrived.size == 0) continue;
        const struct session *session = connection->session;
        if (session == NULL) return connection;
        if (replica_client_may_read(world->nodes[node].replica, session)) return connection;
    }
    return NULL;
}

bool clients_follows_events(const struct world *world, uint32_t client) {
    return world->clients->at[client].listens && presence_has_client(world, client);
}

bool clients_caches(const struct world *world, uint32_t client) {
    return world->clients->at[client].caches;
}

uint32_t clients_node_of(const struct world *world, uint32_t client) {
    return world->clients->at[client].node;
}

bool clients_only_reads(const struct world *world, uint32_t client) {
    return world->clients->at[client].watches;
}

bool clients_may_be_standalone(const struct world *world, uint32_t client) {
    return !world->clients->at[client].subscribes || !world->coordinator->publishes;
}

bool clients_has_connection(const struct connection *connection) {
    return connection->world->clients->at[connection->client].connection == connection;
}

void clients_node_stopped(struct world *world, uint32_t node) {
    struct clients *clients = world->clients;
    jobs_node_forgets(world, node);
    for (size_t i = 0; i < clients->open_count;) {
        struct connection *connection = clients->open[i];
        if (connection->node != node || connection->world != world) {
            i++;
            continue;
        }
        clients_forget(world, connection);
        uint64_t at_us = world->now_us + world_between(world, 50, 3000);
        if (at_us < connection->to_client_us) at_us = connection->to_client_us;
        world_at(world, at_us, (struct event){.kind = EVENT_TO_CLIENT, .connection = connection});
    }
}

/* --- the FIFO of what was asked --------------------------------------------------------------- */

static struct waiting *waiting_at(struct client *client, uint32_t at) {
    return &client->waiting[(client->waiting_first + at) % client->waiting_capacity];
}

static void expect(struct client *client, enum waiting_for what, size_t operation) {
    if (client->waiting_count == client->waiting_capacity) {
        uint32_t capacity = client->waiting_capacity * 2 + 32;
        struct waiting *grown = memory_allocate(capacity * sizeof(*grown));
        for (uint32_t i = 0; i < client->waiting_count; i++)
            grown[i] = *waiting_at(client, i);
        memory_release(client->waiting);
        client->waiting = grown;
        client->waiting_capacity = capacity;
        client->waiting_first = 0;
    }
    *waiting_at(client, client->waiting_count++) =
        (struct waiting){.what = what, .operation = operation, .sent_us = client->world->now_us};
}

static uint16_t slot_of_object(uint32_t object) {
    char tag[16];
    return key_slot(bytes_of(tag, (size_t)snprintf(tag, sizeof(tag), "%u", object)));
}

uint16_t clients_busy_slot(struct world *world) {
    const struct clients *clients = world->clients;
    return slot_of_object(clients->current[world_below(world, clients->current_count)]);
}

/* The time by which the object's keys expire. */
static struct slot_time time_of_object(const struct world *world, uint32_t object) {
    if (world->coordinator == NULL) return (struct slot_time){world->log_ms, world->log_ms};
    return ownership_slot_time(world, slot_of_object(object));
}

static void settle(struct world *world, size_t index, enum outcome outcome) {
    struct clients *clients = world->clients;
    struct record *record = &clients->records[index];
    if (record->outcome != OUTCOME_OPEN) return;
    struct figures *figures = &world->result->figures;
    record->outcome = outcome;
    record->operation.returned = outcome == OUTCOME_DONE ? ++clients->moment : HISTORY_UNKNOWN;
    record->operation.log_ms_high = time_of_object(world, record->operation.object).high_ms;
    figures->acknowledged += outcome == OUTCOME_DONE;
    figures->unknown += outcome == OUTCOME_UNKNOWN;
    figures->not_executed += outcome == OUTCOME_NEVER;
    bool writes = false;
    for (uint32_t i = 0; i < record->operation.count; i++)
        writes |= history_call_writes(record->operation.commands[i].call);
    if (outcome == OUTCOME_UNKNOWN && writes) {
        clients->objects[record->operation.object].unknown++;
    }
    if (outcome != OUTCOME_DONE) return;
    figures->groups += record->operation.count > 1;
    figures->acknowledged_writes += writes;
    bool is_present = world->healed && record->healings == world->healings;
    if (writes && is_present) world->nodes[record->node].serves_again = true;
}

/* An attempt has had no result. Inside ONCE the operation stays open, and any client repeats it.
 * The history then has one operation for all attempts. */
static void fail_attempt(struct world *world, size_t index, enum outcome outcome) {
    struct clients *clients = world->clients;
    struct record *record = &clients->records[index];
    if (record->attempts > 1) outcome = OUTCOME_UNKNOWN; /* A refusal concerns only one attempt. */
    if (outcome == OUTCOME_NEVER || record->attempts == 0 || record->attempts == ATTEMPTS_MAX) {
        settle(world, index, outcome);
        return;
    }
    clients->objects[record->operation.object].unknown += record->attempts == 1;
    buffer_append_u64(&clients->resends, index);
}

/* The connection is no more: whatever was not answered may or may not have been done. */
static void lose_connection(struct world *world, uint32_t index, bool by_client) {
    struct client *client = &world->clients->at[index];
    for (uint32_t i = 0; i < client->waiting_count; i++) {
        const struct waiting *waiting = waiting_at(client, i);
        if (waiting->what == WAITING_SINGLE || waiting->what == WAITING_EXEC ||
            waiting->what == WAITING_EVICTION) {
            fail_attempt(world, waiting->operation, OUTCOME_UNKNOWN);
        } else if (waiting->what == WAITING_SPLIT) {
            for (uint32_t k = 0; k < world->clients->records[waiting->operation].parts; k++)
                settle(world, waiting->operation + k, OUTCOME_UNKNOWN);
        } else if (waiting->what == WAITING_JOB) {
            jobs_lost(world, waiting->operation, by_client);
        } else if (waiting->what == WAITING_STREAM) {
            streams_lost(world, waiting->operation);
        } else if (waiting->what == WAITING_FILLING) {
            filling_lost(world, waiting->operation);
        } else if (waiting->what == WAITING_RIGHT) {
            granting_lost(world, waiting->operation);
        }
    }
    client->waiting_count = client->pipelines_open = 0;
    client->replies.size = 0;
    client->is_subscribed = false;
    client->connection = NULL;
    counting_client_lost(world, index);
    if (client->listens) publishing_client_lost(world, index);
    presence_client_lost(world, index);
    if (client->caches) caching_client_lost(world, index);
    if (client->is_guest) granting_client_lost(world, index);
}

const struct session *clients_session_of_job(const struct world *world, uint32_t index,
                                             uint64_t due) {
    struct client *client = &world->clients->at[index];
    if (client->waiting_count == 0 || client->connection == NULL) return NULL;
    const struct waiting *last = waiting_at(client, client->waiting_count - 1);
    return last->what == WAITING_JOB && last->operation == due ? client->connection->session : NULL;
}

/* What comes for it after all tells what it has taken. */
static void leave_jobs(struct world *world, struct client *client) {
    if (client->waiting_count == 0) return;
    uint64_t *due = memory_allocate(client->waiting_count * sizeof(*due));
    for (uint32_t i = 0; i < client->waiting_count; i++) {
        const struct waiting *waiting = waiting_at(client, i);
        due[i] = waiting->what == WAITING_JOB ? waiting->operation : JOBS_NONE;
    }
    jobs_leave(world, client->connection, buffer_bytes(&client->replies), due,
               client->waiting_count);
}

/* The client's own doing: it closes, and goes to another node. */
static void disconnect(struct world *world, uint32_t index) {
    struct client *client = &world->clients->at[index];
    struct connection *connection = client->connection;
    if (connection == NULL) return;
    world_trace(world, connection->id, "c%u leaves n%u", index, connection->node);
    clients_transmit(connection, EVENT_TO_NODE, (struct bytes){0});
    leave_jobs(world, client);
    /* Otherwise the node was gone before, or the agent may be unable to return an element. */
    lose_connection(world, index, client->uses_agent ? world->has_single_faults : connection->open);
    if (!client->uses_agent) client->node = world_any_data_node(world);
    plan(world, index, world_between(world, 500, world->coordinator == NULL ? 50000 : 2000));
}

void clients_disconnect_one(struct world *world) {
    uint32_t index = (uint32_t)world_below(world, world->clients->count);
    if (world->clients->at[index].world == world) disconnect(world, index);
}

/* Returns CLIENTS_MAX if none is connected to this group. */
static uint32_t any_worker(struct world *world) {
    const struct clients *clients = world->clients;
    uint32_t first = (uint32_t)world_below(world, clients->count);
    for (uint32_t i = 0; i < clients->count; i++) {
        uint32_t index = (first + i) % clients->count;
        const struct client *client = &clients->at[index];
        if (client->works && client->world == world && client->connection != NULL) return index;
    }
    return CLIENTS_MAX;
}

void clients_disconnect_worker(struct world *world) {
    uint32_t index = any_worker(world);
    if (index != CLIENTS_MAX) disconnect(world, index);
}

uint32_t clients_node_of_worker(struct world *world) {
    uint32_t index = any_worker(world);
    return index == CLIENTS_MAX ? 0 : clients_node_of(world, index);
}

/* --- asking --------------------------------------------------------------------------------- */

static bool group_has_level(const struct world *world, uint32_t level) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica != NULL && storages_level(replica_storages(replica)) >= level) return true;
    }
    return false;
}

bool clients_have_reached_level(const struct world *world, uint32_t level) {
    const struct coordinator *coordinator = world->coordinator;
    for (uint32_t i = 0; coordinator != NULL && i < coordinator->group_count; i++)
        if (!group_has_level(&coordinator->groups[i], level)) return false;
    return group_has_level(world, level);
}

static struct history_command choose_command(struct world *world, uint32_t object, bool reads) {
    struct clients *clients = world->clients;
    struct object_use *use = &clients->objects[object];
    reads |= use->pushes >= PUSHES_PER_OBJECT;
    struct history_command command =
        flavours_command(&world->random, use->flavours, reads, &clients->next_token);
    use->pushes += flavours_call_pushes(command.call);
    return command;
}

static size_t begin_operation(struct world *world, struct client *client, uint32_t object) {
    struct clients *clients = world->clients;
    if (clients->record_count == clients->record_capacity) {
        clients->record_capacity = clients->record_capacity * 2 + 256;
        clients->records =
            memory_resize(clients->records, clients->record_capacity * sizeof(struct record));
    }
    clients->records[clients->record_count] =
        (struct record){.operation = {.connection = client->connection->id,
                                      .object = object,
                                      .invoked = ++clients->moment,
                                      .returned = HISTORY_UNKNOWN,
                                      .log_ms_low = time_of_object(world, object).low_ms},
                        .node = client->node,
                        .healings = world->healings};
    clients->objects[object].operations++;
    world->result->figures.operations++;
    return clients->record_count++;
}

static bool only_reads(const struct world *world, const struct history_command *command) {
    const char *request = history_call_request(command->call);
    struct bytes name = bytes_of(request, strcspn(request, " "));
    return (command_find(world->registry, name)->flags & COMMAND_READONLY) != 0;
}

static void write_command(struct world *world, struct buffer *out, uint32_t object,
                          const struct history_command *command, bool needs_key) {
    if (cluster_mode_is_used(world)) object |= DIALOGUE_HASH_TAG;
    /* A script without keys fails in the wrong shard, but the rest of its transaction would run. */
    if (!world_chance(world, world->clients->script_per_mille)) {
        dialogue_write_command(out, object, command);
        return;
    }
    evicting_age_scripts(world);
    if (world->coordinator != NULL && (needs_key || world->healed || world_chance(world, 500)))
        dialogue_write_routed_script(out, object, command, only_reads(world, command));
    else
        dialogue_write_script(out, object, command, only_reads(world, command));
}

/* In one seed of three. Other seeds draw no random number here. */
static bool uses_once(struct world *world, const struct history_command *command) {
    return random_mix(world->options->seed ^ 0x4f6e) % 3 == 0 && !world->clients->stopped &&
           history_call_writes(command->call) && clients_have_reached_level(world, LEVEL_OF_ONCE) &&
           world_chance(world, 700);
}

/* All attempts of a record have the same bytes. */
static void ask_once(struct world *world, struct client *client, struct buffer *out, size_t index) {
    struct record *record = &world->clients->records[index];
    uint32_t object = record->operation.object;
    uint32_t named = cluster_mode_is_used(world) ? object | DIALOGUE_HASH_TAG : object;
    struct buffer inner = {0};
    if (world->clients->script_per_mille > 0 && index % 4 == 0)
        dialogue_write_script(&inner, named, record->operation.commands, false);
    else
        dialogue_write_command(&inner, named, record->operation.commands);
    char token[48], *arguments;
    int size = snprintf(token, sizeof(token), "t{%u}%zu", object, index);
    unsigned long count = strtoul(inner.data + 1, &arguments, 10);
    buffer_append_format(out, "*%lu\r\n$4\r\nONCE\r\n$%d\r\n%s", count + 4, size, token);
    /* Wrong clocks can advance log time by more than the default expiry. */
    buffer_append_bytes(out, BYTES("\r\n$2\r\nEX\r\n$7\r\n9999999"));
    buffer_append(out, arguments, inner.size - (size_t)(arguments - inner.data));
    buffer_clear(&inner);
    record->attempts++;
    expect(client, WAITING_SINGLE, index);
}

/* Either attempt may be the one that runs, so the operation keeps no connection's order. */
static bool resend(struct world *world, struct client *client, struct buffer *out) {
    struct buffer *resends = &world->clients->resends;
    if (resends->size == 0 || client->watches) return false;
    resends->size -= sizeof(uint64_t);
    size_t index = load_u64(resends->data + resends->size);
    struct record *record = &world->clients->records[index];
    record->operation.connection = (uint32_t)(INT32_MAX - index);
    record->node = client->node;
    record->healings = UINT32_MAX; /* A stored reply does not show that the node takes writes. */
    ask_once(world, client, out, index);
    return true;
}

static void ask(struct world *world, struct client *client, struct buffer *out, uint32_t object,
                const struct history_command *commands, uint32_t count) {
    size_t index = begin_operation(world, client, object);
    struct history_operation *operation = &world->clients->records[index].operation;
    memcpy(operation->commands, commands, count * sizeof(*commands));
    operation->count = count;
    if (count == 1 && uses_once(world, commands)) {
        ask_once(world, client, out, index);
        return;
    }
    if (count == 1) {
        write_command(world, out, object, commands,
                      standalone_has_client(world, client->connection->client));
        expect(client, WAITING_SINGLE, index);
        return;
    }
    dialogue_write(out, "MULTI");
    expect(client, WAITING_MULTI, index);
    for (uint32_t i = 0; i < count; i++) {
        write_command(world, out, object, &commands[i], true);
        expect(client, WAITING_QUEUED, index);
    }
    dialogue_write(out, "EXEC");
    expect(client, WAITING_EXEC, index);
}

static uint32_t choose_object(struct world *world) {
    struct clients *clients = world->clients;
    uint32_t *place = &clients->current[world_below(world, clients->current_count)];
    const struct object_use *use = &clients->objects[*place];
    if (use->operations >= OPERATIONS_PER_OBJECT || use->unknown >= UNKNOWN_PER_OBJECT) {
        *place = open_object(world);
    }
    return *place;
}

/* Batches of this size are sent at once, one behind the other; so one may come without the one
 * before it, and an entry takes several of the log's files. */
static void write_large(struct world *world, struct buffer *out, uint32_t key) {
    uint32_t size = (uint32_t)world_between(world, 60000, 70000);
    buffer_append_format(out, "*5\r\n$3\r\nSET\r\n$2\r\nn%u\r\n$%u\r\n", key, size);
    memset(buffer_reserve(out, size), 'x', size);
    out->size += size;
    buffer_append_format(out, "\r\n$2\r\nPX\r\n$3\r\n300\r\n");
}

/* A program whose result would differ between nodes if anything but the log counted: addresses, the
 * order of tables, chance, what memory it takes. */
static void write_program(struct buffer *out, uint32_t key) {
    static const char text[] =
        "local t, n = {}, math.random(50) "
        "for i = 1, n do t[{}] = i t[tostring({})] = i t[i * 0.1] = function() end end "
        "local s = tostring(t) .. collectgarbage('count') "
        "redis.call('set', KEYS[1], n / 10) " /* both depend on redis-compatibility */
        "s = s .. redis.call('get', KEYS[1]) .. redis.REDIS_VERSION "
        "for k, v in pairs(t) do s = s .. tostring(k) .. tostring(v) end "
        "redis.call('set', KEYS[1], redis.sha1hex(s) .. s, 'px', n * 10) "
        "return redis.call('get', KEYS[1])";
    buffer_append_format(out, "*4\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$2\r\nn%u\r\n",
                         sizeof(text) - 1, text, key);
}

/* Libraries of functions, and calls of them. A node that has come from a snapshot finds the
 * functions by loading them anew, which has to lead to the same memory. */
static void write_function(struct world *world, struct buffer *out, uint32_t key) {
    if (world_chance(world, 700)) {
        buffer_append_format(out, "*4\r\n$5\r\nFCALL\r\n$2\r\nf%u\r\n$1\r\n1\r\n$2\r\nn%u\r\n",
                             key % 3, key);
        return;
    }
    struct buffer text = {0};
    buffer_append_format(
        &text,
        "#!lua name=l%u\nlocal t = {%llu, {}} redis.register_function{function_name = 'f%u', "
        "description = %u, callback = function(k) t[{}] = tostring(t) local s = '' "
        "for i, v in pairs(t) do s = s .. tostring(i) .. tostring(v) end "
        "return redis.call('set', k[1], s .. collectgarbage('count'), 'px', 100) end}",
        key % 3, (unsigned long long)world_between(world, 0, 5), key % 3, key);
    buffer_append_format(out, "*4\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$7\r\nREPLACE\r\n$%zu\r\n",
                         text.size);
    buffer_append_bytes(out, buffer_bytes(&text));
    buffer_append_format(out, "\r\n");
    buffer_clear(&text);
}

/* In one seed of four, once every shard that a gateway may reach takes stopped scripts back. */
static bool may_stop_script(struct world *world) {
    return random_mix(world->options->seed ^ 0x526f) % 4 == 0 && !world->healed &&
           clients_have_reached_level(world, LEVEL_OF_WHOLE_UNITS) && world_chance(world, 60);
}

/* Whatever remained of it would fail the checkers of the keys and of the channels. A script is
 * refused for a while after it was stopped, so there are several. A flush would hide from
 * ordering.c what the commands before the script have done. */
static void write_stopped_script(const struct world *world, struct buffer *out, uint32_t key) {
    char text[256];
    int size = snprintf(text, sizeof(text),
                        "redis.call('set', KEYS[1], %u) %s"
                        "for i = 0, 1 do redis.pcall('publish', 'e' .. i, 'stopped') end "
                        "return ('x'):rep(2e9)",
                        key, world->options->has_standalone ? "" : "redis.pcall('flushall') ");
    buffer_append_format(out, "*4\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n1\r\n$2\r\nn%u\r\n", size,
                         text, key);
}

/* In one seed of three. Each change of the setting replaces the Lua engine on every node. */
static bool switches_compatibility(const struct world *world) {
    return random_mix(world->options->seed ^ 0x436f) % 3 == 0;
}

/* Keys that expire: for the digests, the ticks and the reads that meet a deadline. */
static void make_noise(struct world *world, struct client *client, struct buffer *out) {
    const struct clients *clients = world->clients;
    char words[64];
    uint32_t key = (uint32_t)world_below(world, 8);
    if (evicting_is_wanted(world)) {
        snprintf(words, sizeof(words), "n%u", key);
        evicting_ask(world, bytes_of_text(words), out);
        expect(client, WAITING_NOISE, 0);
        return;
    }
    if (may_stop_script(world)) {
        write_stopped_script(world, out, key);
        expect(client, WAITING_NOISE, 0);
        return;
    }
    if (!world->healed && world_chance(world, clients->large_per_mille)) {
        write_large(world, out, key);
        expect(client, WAITING_NOISE, 0);
        return;
    }
    if (world_chance(world, clients->script_per_mille)) {
        if (world_chance(world, 500))
            write_program(out, key);
        else
            write_function(world, out, key);
        expect(client, WAITING_NOISE, 0);
        return;
    }
    if (key == 0 && switches_compatibility(world)) {
        snprintf(words, sizeof(words), "RAFT SET redis-compatibility %u",
                 (unsigned)world_below(world, 2));
    } else if (world_chance(world, 500)) {
        snprintf(words, sizeof(words), "SET n%u x PX %u", key,
                 (unsigned)world_between(world, 1, 300));
    } else {
        snprintf(words, sizeof(words), "GET n%u", key);
    }
    dialogue_write(out, words);
    expect(client, WAITING_NOISE, 0);
}

static void expect_transaction(struct client *client, uint64_t number, uint32_t count) {
    expect(client, WAITING_MULTI, 0);
    for (uint32_t i = 0; i < count; i++)
        expect(client, WAITING_QUEUED, 0);
    expect(client, WAITING_TRANSACTION, number);
}

/* A command of the object's, or several at one moment. A deadline is told beside what has it. */
static void ask_object(struct world *world, struct client *client, struct buffer *out,
                       uint32_t object) {
    struct clients *clients = world->clients;
    if (resend(world, client, out)) return;
    uint32_t count = 1;
    bool group = !client->watches && world_chance(world, clients->group_per_mille);
    if (group) count = (uint32_t)world_between(world, 2, HISTORY_GROUP_MAX);
    struct history_command commands[HISTORY_GROUP_MAX];
    /* Whether a node serves again is seen by writes, and it may have nobody else. */
    bool only_reads = client->watches && !(world->healed && world_chance(world, 100));
    for (uint32_t i = 0; i < count; i++) {
        bool reads = only_reads || world_chance(world, clients->read_per_mille);
        commands[i] = choose_command(world, object, reads);
    }
    bool is_timed = commands[0].call == HISTORY_PSET || commands[0].call == HISTORY_PGET;
    if (is_timed && count == 1 && world_chance(world, 500))
        commands[count++] = (struct history_command){.call = HISTORY_DEADLINE};
    bool has_deadline = false, writes = false;
    for (uint32_t i = 0; i < count; i++) {
        has_deadline |=
            commands[i].call == HISTORY_DEADLINE || commands[i].call == HISTORY_FIELD_DEADLINE;
        writes |= history_call_writes(commands[i].call);
    }
    /* Outside the log it would count from what its node takes for the present. */
    if (has_deadline && !writes) {
        count += count < HISTORY_GROUP_MAX;
        commands[count - 1] = (struct history_command){.call = HISTORY_NOTHING};
    }
    ask(world, client, out, object, commands, count);
}

static void count_on(struct world *world, struct client *client, struct buffer *out) {
    uint32_t replies = counting_ask(world, (uint32_t)(client - world->clients->at), out);
    while (replies-- > 0)
        expect(client, WAITING_COUNTING, replies);
}

static void work(struct world *world, struct client *client, struct buffer *out, bool takes) {
    uint32_t index = (uint32_t)(client - world->clients->at);
    uint64_t due =
        takes ? jobs_ask_take(world, index, client->works, out) : jobs_ask_push(world, index, out);
    do {
        expect(client, WAITING_JOB, due);
    } while (!jobs_is_last(due--));
}

/* Only waits, be it for jobs or for entries of the stream. */
static void wait_for_work(struct world *world, struct client *client, struct buffer *out) {
    uint32_t index = (uint32_t)(client - world->clients->at);
    bool has_jobs = jobs_have_workers(world), has_streams = streams_have_workers(world);
    if (world->coordinator != NULL && world->coordinator->favors_jobs) has_streams = false;
    if (has_streams && (!has_jobs || world_chance(world, 500)))
        expect(client, WAITING_STREAM, streams_ask(world, index, true, out));
    else
        work(world, client, out, true);
}

/* What others still wait for. */
static void help_out(struct world *world, struct client *client, struct buffer *out) {
    uint32_t index = (uint32_t)(client - world->clients->at);
    if (jobs_are_awaited(world)) work(world, client, out, false);
    if (streams_are_awaited(world))
        expect(client, WAITING_STREAM, streams_ask_add(world, index, out));
}

static void work_as_guest(struct world *world, struct client *client, struct buffer *out) {
    uint64_t due = granting_work(world, (uint32_t)(client - world->clients->at), out);
    if (due == GRANTING_NONE) return;
    do {
        expect(client, WAITING_RIGHT, due);
    } while (!granting_is_last(world, due++));
}

/* A transaction that only reads goes through the log, but CLIENT PAUSE WRITE lets it pass. */
static void pause_or_probe(struct world *world, struct client *client, struct buffer *out) {
    if (world_chance(world, 300)) {
        pausing_write(world, out);
        expect(client, WAITING_PAUSE, 0);
        return;
    }
    bool is_watching = counting_is_open(world, (uint32_t)(client - world->clients->at));
    bool is_transaction = !is_watching && world_chance(world, 400);
    uint64_t value = world_chance(world, is_transaction ? 200 : 800) ? clients_moment(world) : 0;
    if (is_transaction) {
        dialogue_write(out, "MULTI");
        expect(client, WAITING_MULTI, 0);
        expect(client, WAITING_QUEUED, 0);
    }
    pausing_write_probe(client->connection, value, out);
    if (is_transaction) dialogue_write(out, "EXEC");
    expect(client, WAITING_PROBE, value);
}

static void search(struct world *world, struct client *client, struct buffer *out) {
    uint32_t replies;
    uint64_t number = searching_ask(world, out, &replies);
    while (replies-- > 0)
        expect(client, WAITING_SEARCH, number);
}

static void ask_something(struct world *world, struct client *client, struct buffer *out) {
    uint32_t index = (uint32_t)(client - world->clients->at);
    if (client->is_guest) {
        work_as_guest(world, client, out);
    } else if (client->works) {
        wait_for_work(world, client, out);
    } else if (!client->watches && cluster_mode_wants_switch(world)) {
        cluster_mode_write_switch(out, world_chance(world, 600));
        expect(client, WAITING_NOISE, 0);
    } else if (!client->watches && pausing_is_wanted(world)) {
        pause_or_probe(world, client, out);
    } else if (!client->watches && counting_is_wanted(world, index)) {
        count_on(world, client, out);
    } else if (counting_is_open(world, index)) {
        make_noise(world, client, out);
    } else if (!client->watches && searching_is_wanted(world)) {
        search(world, client, out);
    } else if (!client->watches && world_chance(world, world->clients->noise_per_mille)) {
        make_noise(world, client, out);
    } else if (!client->watches && appending_is_wanted(world)) {
        uint32_t count;
        uint64_t number = appending_ask(world, client->connection, out, &count);
        expect_transaction(client, number, count);
    } else if (!client->watches && jobs_are_wanted(world)) {
        work(world, client, out, world_chance(world, 300));
    } else if (!client->watches && streams_are_wanted(world)) {
        expect(client, WAITING_STREAM, streams_ask(world, index, false, out));
    } else if (!client->watches && publishing_is_wanted(world)) {
        expect(client, WAITING_PUBLISH, publishing_ask(world, client->connection, out));
    } else if (!client->watches && caching_is_wanted(world)) {
        expect(client, WAITING_RAISED, caching_raise(world, out));
    } else if (!client->watches && granting_is_wanted(world)) {
        expect(client, WAITING_RIGHT, granting_ask(world, index, out));
    } else {
        ask_object(world, client, out, choose_object(world));
    }
}

/* An eviction that reports success counts as a DEL, so an evicted key must not come back. */
static void evict_object(struct world *world, struct client *client, struct buffer *out,
                         uint32_t object) {
    char key[16];
    snprintf(key, sizeof(key), "r{%u}", object);
    size_t index = begin_operation(world, client, object);
    struct history_operation *operation = &world->clients->records[index].operation;
    operation->commands[operation->count++] = (struct history_command){.call = HISTORY_DEL};
    evicting_ask(world, bytes_of_text(key), out);
    expect(client, WAITING_EVICTION, index);
}

/* Prefers an object that the client believes to be in its shard. */
static void ask_shard_for_object(struct world *world, struct client *client, struct buffer *out) {
    enum { ATTEMPTS = 4, STRINGS = 1 << FLAVOUR_record | 1 << FLAVOUR_pair | 1 << FLAVOUR_compare };
    uint32_t index = (uint32_t)(client - world->clients->at), object = choose_object(world);
    for (uint32_t i = 0; i < ATTEMPTS && !routing_prefers(world, index, slot_of_object(object));
         i++)
        object = choose_object(world);
    bool may_evict =
        world->coordinator->evicts && (world->clients->objects[object].flavours & STRINGS) != 0;
    /* RAFT EVICT has no key, and so no slot whose order it could keep. */
    may_evict &=
        !standalone_has_client(world, index) || !standalone_choices(world)->gateway.orders_by_slot;
    if (may_evict && !client->watches && world_chance(world, 250))
        evict_object(world, client, out, object);
    else
        ask_object(world, client, out, object);
}

/* An MGET or MSET, of which each key is an operation on another object. */
static void ask_split(struct world *world, struct client *client, struct buffer *out) {
    struct clients *clients = world->clients;
    bool writes = world_chance(world, 500);
    size_t first = clients->record_count;
    uint32_t parts = (uint32_t)world_between(world, 2, SPLIT_PARTS_MAX);
    struct buffer words = {0};
    buffer_append_bytes(&words, writes ? BYTES("MSET") : BYTES("MGET"));
    for (uint32_t i = 0; i < parts; i++) {
        uint32_t object = choose_object(world);
        size_t index = begin_operation(world, client, object);
        struct record *record = &clients->records[index];
        struct history_command *command = &record->operation.commands[record->operation.count++];
        char token[HISTORY_TOKEN_SIZE];
        *command = (struct history_command){.call = writes ? HISTORY_SET : HISTORY_GET,
                                            .argument = clients->next_token++};
        record->parts = parts;
        (void)history_token(command->argument, token);
        buffer_append_format(&words, " r{%u}%s%s", object, writes ? " " : "", writes ? token : "");
    }
    buffer_append_byte(&words, '\0');
    dialogue_write(out, words.data);
    buffer_clear(&words);
    expect(client, WAITING_SPLIT, first);
}

/* The requests that only runs with --standalone have. Returns false if another one is to be sent.
 */
static bool ask_as_standalone(struct world *world, struct client *client, struct buffer *out) {
    uint32_t index = client->connection->client, count;
    if (counting_is_open(world, index)) return false;
    struct standalone_request request = standalone_ask(world, client->connection, out);
    for (uint32_t i = 0; i < request.replies; i++)
        expect(client, WAITING_STANDALONE, request.number);
    if (request.replies > 0 || standalone_choices(world)->has_one_workload) return true;
    if (standalone_uses_database(world, index)) {
        uint64_t number = appending_ask(world, client->connection, out, &count);
        expect_transaction(client, number, count);
        return true;
    }
    bool splits = standalone_has_client(world, index) &&
                  standalone_choices(world)->gateway.allows_splits && world_chance(world, 60);
    if (splits) ask_split(world, client, out);
    return splits;
}

/* ask_something() with several shards. */
static void ask_shard(struct world *world, struct client *client, struct buffer *out) {
    uint32_t index = (uint32_t)(client - world->clients->at);
    if (client->is_guest) {
        work_as_guest(world, client, out);
    } else if (client->works) {
        wait_for_work(world, client, out);
    } else if (client->watches && !standalone_choices(world)->has_one_workload) {
        ask_shard_for_object(world, client, out);
    } else if (ask_as_standalone(world, client, out)) {
        return;
    } else if (world->coordinator->favors_jobs && !counting_is_open(world, index) &&
               world_chance(world, 150)) {
        work(world, client, out, false);
    } else if (pausing_is_wanted(world)) {
        pause_or_probe(world, client, out);
    } else if (!counting_is_open(world, index) && backups_want_link(world)) {
        expect(client, WAITING_LINK, backups_write_link(world, out));
    } else if (relay_is_wanted(world)) {
        expect(client, WAITING_RELAY, relay_publish(world, client->connection, out));
    } else if (!counting_is_open(world, index) && channels_are_wanted(world, index)) {
        expect(client, WAITING_SHARDED, channels_publish(world, index, out));
    } else if (counting_is_wanted(world, index)) {
        count_on(world, client, out);
    } else if (counting_is_open(world, index) ||
               world_chance(world, world->clients->noise_per_mille)) {
        make_noise(world, client, out);
    } else if (jobs_are_wanted(world) &&
               routing_prefers(world, index, key_slot(BYTES(JOBS_HASH_TAG)))) {
        work(world, client, out, world_chance(world, 200));
    } else if (streams_are_wanted(world) &&
               routing_prefers(world, index, key_slot(BYTES("stream")))) {
        expect(client, WAITING_STREAM, streams_ask(world, index, false, out));
    } else if (caching_is_wanted(world)) {
        expect(client, WAITING_RAISED, caching_raise(world, out));
    } else if (granting_is_wanted(world)) {
        expect(client, WAITING_RIGHT, granting_ask(world, index, out));
    } else if (dates_are_wanted(world, index)) {
        expect(client, WAITING_DATE, dates_ask(world, out));
    } else {
        ask_shard_for_object(world, client, out);
    }
}

static void expect_filling(struct client *client, struct filling_request request) {
    for (uint32_t i = 0; i < request.replies; i++)
        expect(client, WAITING_FILLING, request.number);
}

/* A pipeline of a run with --memory. With shards, the operators set the policy and flush. */
static void fill(struct world *world, struct client *client, struct buffer *out) {
    const struct node *node = &world->nodes[client->node];
    if (world->coordinator == NULL && world->healed && node->replica != NULL &&
        replica_serves(node->replica)) {
        if (filling_write_policy(node, out)) expect(client, WAITING_NOISE, 0);
        expect_filling(client, filling_ask_flush(world, out));
    }
    for (uint64_t left = world_between(world, 1, world->clients->pipeline_max); left > 0; left--) {
        struct filling_request request = filling_ask(world, client->connection->client, out);
        expect_filling(client, request);
        if (request.kind != FILLING_WRITTEN) work(world, client, out, request.kind == FILLING_POP);
    }
}

uint32_t clients_any_filler(struct world *world) {
    uint32_t operators = world->coordinator == NULL ? 0 : world->coordinator->group_count;
    return (uint32_t)world_between(world, operators, world->clients->count - 1);
}

uint64_t clients_oldest_request_us(struct world *world) {
    uint64_t oldest_us = UINT64_MAX;
    for (uint32_t i = 0; i < world->clients->count; i++) {
        struct client *client = &world->clients->at[i];
        if (!client->operates && client->waiting_count > 0 &&
            waiting_at(client, 0)->sent_us < oldest_us)
            oldest_us = waiting_at(client, 0)->sent_us;
    }
    return oldest_us;
}

uint64_t clients_agent_wait_began_us(const struct world *world) {
    uint64_t began_us = UINT64_MAX;
    for (uint32_t i = 0; i < world->clients->count; i++) {
        const struct client *client = &world->clients->at[i];
        if (client->uses_agent && !client->works && client->waiting_count > 0 &&
            client->asked_us < began_us)
            began_us = client->asked_us;
    }
    return began_us;
}

static uint32_t count_of_all(const struct world *world) {
    if (world->coordinator != NULL) return world->clients->object_count;
    return world->clients->object_count + appending_generations(world);
}

/* Every object and every list, a few at a time. */
static void ask_for_all(struct world *world, struct client *client, struct buffer *out) {
    const struct clients *clients = world->clients;
    uint32_t end = client->ask_from + 16;
    bool has_shards = world->coordinator != NULL;
    if (client->ask_from == 0 && cluster_mode_is_used(world) &&
        !has_shards) { /* The lists are in many slots. */
        cluster_mode_write_switch(out, false);
        expect(client, WAITING_NOISE, 0);
    }
    for (; client->ask_from < end && client->ask_from < count_of_all(world); client->ask_from++) {
        if (client->ask_from >= clients->object_count) {
            uint32_t count;
            uint64_t number = appending_ask_all(world, client->connection, out,
                                                client->ask_from - clients->object_count, &count);
            expect_transaction(client, number, count);
            continue;
        }
        const struct history_command write = {.call = HISTORY_INCRBY, .argument = 1};
        if (has_shards) ask(world, client, out, client->ask_from, &write, 1);
        enum history_call calls[FLAVOURS_SHOWING_MAX];
        uint32_t count = flavours_showing(clients->objects[client->ask_from].flavours, calls);
        for (uint32_t i = 0; i < count; i++) {
            struct history_command command = {.call = calls[i]};
            ask(world, client, out, client->ask_from, &command, 1);
        }
    }
}

static void send_to_node(struct client *client, struct buffer *out) {
    clients_transmit(client->connection, EVENT_TO_NODE, buffer_bytes(out));
    buffer_clear(out);
}

/* Only a PUBLISH that follows no unanswered command can skip the log. */
static bool publishes_alone(struct world *world, uint32_t index) {
    const struct client *client = &world->clients->at[index];
    return publishing_is_busy(world) && world->coordinator == NULL && client->waiting_count == 0 &&
           !client->watches && !client->works && !client->is_guest &&
           !counting_is_open(world, index) && world_chance(world, 600);
}

static void pipeline(struct world *world, uint32_t index) {
    struct clients *clients = world->clients;
    struct client *client = &clients->at[index];
    struct buffer out = {0};
    if (client->listens && !clients->asking_all) {
        if (presence_has_client(world, index))
            presence_ask(world, index, &out);
        else
            publishing_listen(world, index, &out);
        if (out.size > 0 && client->uses_agent) client->asked_us = world->now_us;
        if (out.size > 0) send_to_node(client, &out);
        buffer_clear(&out);
        return;
    }
    uint32_t counter;
    if (client->caches && client->uses_agent && !client->is_subscribed) {
        caching_greet(&out);
        for (uint32_t i = 0; i < CACHING_GREETINGS; i++)
            expect(client, WAITING_NOISE, 0);
        client->is_subscribed = true;
    } else if (client->caches) {
        bool asks = !clients->stopped && caching_ask(world, index, &out, &counter);
        if (asks) expect(client, WAITING_CACHED, counter);
    } else if (clients->asking_all) {
        counting_give_up(world, index);
        if (counting_is_open(world, index)) count_on(world, client, &out);
        ask_for_all(world, client, &out);
    } else if (client->subscribes) {
        dialogue_write(&out, world->coordinator->publishes ? "SUBSCRIBE " RELAY_CHANNEL
                                                           : "SSUBSCRIBE " SHARDED_CHANNEL);
        expect(client, WAITING_SUBSCRIPTION, 0);
        client->is_subscribed = true;
    } else if (client->operates) {
        if (world->memory != NULL) expect_filling(client, filling_ask_flush(world, &out));
        if (operator_ask(world, client->node, &out)) expect(client, WAITING_OPERATOR, 0);
    } else if (world->memory != NULL) {
        fill(world, client, &out);
    } else if (clients->stopped) {
        help_out(world, client, &out);
    } else if (publishes_alone(world, index)) {
        expect(client, WAITING_PUBLISH, publishing_ask(world, client->connection, &out));
    } else {
        uint32_t most = client->watches ? 2 : clients->pipeline_max;
        if (client->works && world->coordinator != NULL && most > 2) most = 2;
        uint32_t count = (uint32_t)world_between(world, 1, most);
        while (count-- > 0)
            (world->coordinator == NULL ? ask_something : ask_shard)(world, client, &out);
    }
    if (out.size == 0) return;
    if (client->waiting_count > 0) {
        waiting_at(client, client->waiting_count - 1)->last_of_pipeline = true;
    }
    if (client->pipelines_open++ == 0) client->asked_us = world->now_us;
    world_trace(world, hash_bytes(buffer_bytes(&out), index), "c%u asks n%u %u things", index,
                client->node, client->waiting_count);
    send_to_node(client, &out);
}

/* When nothing else is asked any more, somebody pushes for those who still wait. */
static bool helps_out(const struct world *world, const struct client *client) {
    bool is_awaited = jobs_are_awaited(world) || streams_are_awaited(world);
    if (standalone_uses_database(world, (uint32_t)(client - world->clients->at))) return false;
    return world->clients->stopped && is_awaited && !client->works && !client->watches &&
           !client->listens && !client->caches && !client->is_guest && !client->operates &&
           !client->subscribes;
}

static bool wants_to_ask(const struct world *world, const struct client *client) {
    const struct clients *clients = world->clients;
    if (clients->asking_all) {
        return client->pipelines_open == 0 && client->ask_from < count_of_all(world);
    }
    if (helps_out(world, client)) return client->pipelines_open == 0;
    if (client->operates)
        return (!clients->stopped || clients->only_operators) && client->pipelines_open == 0;
    if (client->subscribes) return !clients->stopped && !client->is_subscribed;
    uint32_t open_max = client->watches ? WATCHER_OPEN_MAX : PIPELINES_OPEN_MAX;
    return !clients->stopped && client->pipelines_open < open_max;
}

static bool has_work(const struct world *world, const struct client *client) {
    const struct clients *clients = world->clients;
    if (clients->asking_all) {
        return client->pipelines_open > 0 || client->ask_from < count_of_all(world);
    }
    if (clients->only_operators) return client->operates;
    return !clients->stopped || client->waiting_count > 0 || helps_out(world, client);
}

/* Follows a MOVED once all replies have arrived, and chooses the group for a new connection.
 * Returns false if the client has to wait. */
static bool find_shard(struct client *client, uint32_t index) {
    bool is_standalone = standalone_has_client(client->world, index);
    if (client->connection != NULL && is_standalone) {
        if (ownership_is_listed(client->world)) return true;
        disconnect(client->world, index); /* Its shard has been removed. */
    } else if (client->connection != NULL) {
        if (!routing_is_redirected(client->world, index)) return true;
        if (client->waiting_count > 0) return false;
        disconnect(client->world, index);
    }
    const struct node *node = is_standalone
                                  ? standalone_choose_node(client->world, index)
                                  : routing_choose_node(client->world, index, client->subscribes);
    if (node == NULL) return false;
    client->world = node->world;
    client->node = node->id;
    return true;
}

/* In one seed out of six, clients often disconnect right after a request that may block, so that it
 * is applied for a client that is gone. Other seeds draw no random number here. */
static bool leaves_at_once(struct world *world, struct client *client) {
    if (random_mix(world->options->seed ^ 0x9e3e) % 6 != 0) return false;
    if (world->coordinator != NULL || world->healed || client->waiting_count == 0) return false;
    enum waiting_for last = waiting_at(client, client->waiting_count - 1)->what;
    return (last == WAITING_JOB || last == WAITING_STREAM) && world_chance(world, 500);
}

void clients_act(struct world *world, uint32_t index) {
    struct clients *clients = world->clients;
    struct client *client = &clients->at[index];
    world = client->world;
    client->act_planned = false;
    if (client->caches) caching_look(world, index);
    if (!has_work(world, client)) return;
    if (client->waiting_count > 0 && client->patience_us > 0 &&
        world->now_us - client->asked_us > client->patience_us && !clients->asking_all) {
        disconnect(world, index);
        return;
    }
    if (world->coordinator != NULL && !client->operates) {
        if (!find_shard(client, index)) {
            plan(world, index, client->think_us);
            return;
        }
        world = client->world;
    }
    bool is_needed = !clients->stopped || clients->asking_all || clients->only_operators ||
                     helps_out(world, client);
    if (client->connection == NULL && is_needed) {
        if (world->nodes[client->node].is_witness) client->node = world_any_data_node(world);
        if (client->uses_agent || world->nodes[client->node].replica != NULL) {
            client->connection = clients_connect(world, index, client->node);
        } else if (!world->healed || !world->nodes[client->node].exists) {
            client->node = world_any_data_node(world);
        }
    }
    bool is_lull = world->now_us < world->lull_until_us && !(world->healed && client->works);
    if (client->connection != NULL && !is_lull && wants_to_ask(world, client)) {
        pipeline(world, index);
        if (leaves_at_once(world, client)) {
            disconnect(world, index);
            return;
        }
    }
    uint64_t think_us = world->healed && client->think_us > 20000 ? 20000 : client->think_us;
    plan(world, index, world_between(world, think_us / 2, think_us * 3 / 2));
}

/* --- bytes ---------------------------------------------------------------------------------- */

void clients_bytes_at_node(struct world *world, struct event *event) {
    (void)world;
    struct connection *connection = event->connection;
    if (connection->node == 0) {
        agents_receive(connection, event->chunk);
    } else if (event->chunk == NULL) {
        connection->closed_by_client = true;
    } else if (connection->open) {
        buffer_append(&connection->arrived, event->chunk->data, event->chunk->used);
    }
    chunk_release(event->chunk);
}

void clients_output(struct session *session) {
    size_t size = session_sendable_size(session);
    if (size == 0) return;
    clients_transmit(session->owner, EVENT_TO_CLIENT, bytes_of(session->output.data, size));
    buffer_consume(&session->output, size);
    if (session->awaited_counts.size > 0 || session->agent != NULL) session->output_bytes += size;
}

static bool read_results(struct history_operation *operation, enum waiting_for what,
                         const struct reply_value *value) {
    if (what == WAITING_SINGLE) return dialogue_read_result(value, &operation->commands[0]);
    if (value->type != REPLY_ARRAY || value->count != operation->count) return false;
    for (uint32_t i = 0; i < operation->count; i++)
        if (!dialogue_read_result(&value->elements[i], &operation->commands[i])) return false;
    return true;
}

/* A listener that is told an error is put out behind it, or tries again on a new connection. */
static void take_news(struct world *world, uint32_t index, const struct reply_value *value) {
    struct client *client = &world->clients->at[index];
    if (client->uses_agent) {
        agents_check_reply(world, index, client->asked_us, value);
        client->asked_us = world->now_us; /* It waits for the next message from now on. */
    }
    if (value->type == REPLY_ERROR) {
        disconnect(world, index);
    } else if (presence_has_client(world, index)) {
        if (!presence_take(world, index, value))
            world_violation(world, "c%u gets an event or a list of subscribers that is wrong",
                            index);
    } else if (!publishing_hear(world, index, value)) {
        world_violation(world, "c%u hears something that it does not listen to", index);
    }
}

/* Where a node died before the others heard which version it speaks, they refuse what came after
 * the floor until it is replaced, and serve the rest. */
static bool is_refused_for_level(const struct reply_value *value) {
    static const char *const texts[] = {"known to all nodes", "all nodes know"};
    for (size_t i = 0; i < COUNT_OF(texts) && value->type == REPLY_ERROR; i++)
        if (memmem(value->text.data, value->text.size, texts[i], strlen(texts[i])) != NULL)
            return true;
    return false;
}

static bool take_eviction(struct world *world, size_t index, const struct reply_value *value) {
    bool is_evicted = value->type == REPLY_INTEGER && value->integer == 1;
    world->clients->records[index].operation.commands[0].result.value = 1;
    world->result->figures.object_evictions += is_evicted;
    settle(world, index, is_evicted ? OUTCOME_DONE : OUTCOME_NEVER);
    return is_evicted || dialogue_certainly_not(value) ||
           (value->type == REPLY_INTEGER && value->integer == 0);
}

static bool take_split(struct world *world, size_t first, const struct reply_value *value) {
    struct record *records = &world->clients->records[first];
    bool is_refused = dialogue_certainly_not(value), is_array = value->type == REPLY_ARRAY;
    if (is_array && value->count != records->parts) return false;
    for (uint32_t i = 0; i < records->parts; i++) {
        const struct reply_value *result = is_array ? &value->elements[i] : value;
        if (!is_refused && !dialogue_read_result(result, &records[i].operation.commands[0]))
            return false;
        settle(world, first + i, is_refused ? OUTCOME_NEVER : OUTCOME_DONE);
    }
    world->result->figures.split_objects += !is_refused;
    return true;
}

/* A guest's user may be deleted, and only one node has the reply to a transaction with a search. */
static bool may_lose_agent(struct client *client) {
    for (uint32_t i = 0; i < client->waiting_count; i++)
        if (waiting_at(client, i)->what == WAITING_SEARCH) return true;
    return client->is_guest;
}

static void take_reply(struct world *world, uint32_t index, const struct reply_value *value) {
    struct clients *clients = world->clients;
    struct client *client = &clients->at[index];
    struct node *node = &world->nodes[client->node];
    bool serves = node->replica != NULL && replica_serves(node->replica);
    if (world->healed && serves && is_refused_for_level(value)) node->serves_again = true;
    if (client->listens && client->waiting_count == 0) {
        take_news(world, index, value);
        return;
    }
    if (client->subscribes && client->waiting_count == 0) {
        if (world->coordinator->publishes)
            relay_hear(world, index, value);
        else
            client->is_subscribed = channels_hear(world, index, value);
        return;
    }
    if (client->caches && value->type == REPLY_PUSH) {
        if (!caching_hear(world, index, value))
            world_violation(world, "c%u is pushed something that it does not know", index);
        return;
    }
    if (client->waiting_count == 0) {
        world_violation(world, "c%u gets a reply that it has not asked for", index);
        return;
    }
    if (standalone_has_client(world, index))
        standalone_errors_check(world, client->connection, waiting_at(client, 0)->sent_us, value);
    if (client->uses_agent && !may_lose_agent(client))
        agents_check_reply(world, index, waiting_at(client, 0)->sent_us, value);
    /* The connection ends now, except after a command that has run for some of its keys. */
    if (dialogue_is_error(value, "UNKNOWN this command was executed for only")) {
        disconnect(world, index);
        return;
    }
    if (dialogue_is_error(value, "UNKNOWN")) {
        if (client->uses_agent) lose_connection(world, index, false); /* More errors follow. */
        return;
    }
    struct waiting waiting = *waiting_at(client, 0);
    client->waiting_first = (client->waiting_first + 1) % client->waiting_capacity;
    client->waiting_count--;
    client->asked_us = world->now_us;
    if (waiting.last_of_pipeline) client->pipelines_open--;
    bool fine = true;
    if (dialogue_is_error(value, "CROSSSLOT") && waiting.what != WAITING_STANDALONE) {
        bool has_several_slots = waiting.what == WAITING_TRANSACTION || waiting.what == WAITING_JOB;
        has_several_slots &= !standalone_has_client(world, index);
        if (!has_several_slots || !cluster_mode_is_used(world))
            world_violation(world, "c%u gets CROSSSLOT for a request that is allowed", index);
        world->result->figures.slot_refusals++;
    }
    if (world->coordinator != NULL && clients->asking_all) {
        uint32_t object = clients->records[waiting.operation].operation.object;
        routing_check_final_reply(world, slot_of_object(object), value);
    } else if (world->coordinator != NULL) {
        routing_take_reply(world, index, value,
                           client->works || client->subscribes || client->is_guest ||
                               clients->stopped);
    } else if (dialogue_is_redirection(value)) {
        world_violation(world, "c%u is redirected although there is only one shard", index);
    }
    switch (waiting.what) {
    case WAITING_OPERATOR:
        fine = operator_take(world, value);
        break;
    case WAITING_SUBSCRIPTION:
        client->is_subscribed = value->type == REPLY_ARRAY;
        fine = client->is_subscribed || dialogue_certainly_not(value);
        if (client->is_subscribed && channels_are_used(world->coordinator))
            channels_note_subscription(world, client->connection);
        else if (client->is_subscribed)
            relay_note_subscription(world, client->connection);
        break;
    case WAITING_SHARDED:
        fine = channels_take(world, waiting.operation, value);
        break;
    case WAITING_RELAY:
        fine = relay_take(world, waiting.operation, value);
        break;
    case WAITING_EVICTION:
        fine = take_eviction(world, waiting.operation, value);
        break;
    case WAITING_DATE:
        fine = dates_take(world, waiting.operation, value);
        break;
    case WAITING_LINK:
        fine = backups_take_link(world, waiting.operation, value);
        break;
    case WAITING_SPLIT:
        fine = take_split(world, waiting.operation, value);
        break;
    case WAITING_STANDALONE:
        fine = standalone_take(world, waiting.operation, value);
        break;
    case WAITING_FILLING:
        fine = filling_take(world, waiting.operation, value);
        break;
    case WAITING_SEARCH:
        fine = searching_take(world, waiting.operation, value);
        break;
    case WAITING_MULTI:
        fine = dialogue_is_status(value, "OK");
        break;
    case WAITING_QUEUED:
        fine = dialogue_is_status(value, "QUEUED") || dialogue_certainly_not(value);
        break;
    case WAITING_TRANSACTION:
        fine = appending_take(world, waiting.operation, value);
        world->result->figures.database_transactions +=
            world->coordinator != NULL && value->type == REPLY_ARRAY;
        break;
    case WAITING_COUNTING:
        fine = counting_take(world, index, (uint32_t)waiting.operation, value);
        break;
    case WAITING_CACHED:
        fine = caching_take(world, index, (uint32_t)waiting.operation, value);
        break;
    case WAITING_RAISED:
        fine = caching_take_raised(world, (uint32_t)waiting.operation, value);
        break;
    case WAITING_JOB:
        fine = jobs_take(world, waiting.operation, value);
        break;
    case WAITING_STREAM:
        fine = streams_take(world, waiting.operation, value);
        break;
    case WAITING_RIGHT:
        fine = granting_take(world, waiting.operation, value);
        break;
    case WAITING_PUBLISH:
        fine = publishing_take(world, waiting.operation, value);
        break;
    case WAITING_PROBE:
        fine = pausing_take_probe(client->connection, waiting.operation, value);
        break;
    case WAITING_PAUSE:
        fine = dialogue_is_status(value, "OK") || dialogue_certainly_not(value);
        break;
    case WAITING_NOISE:
        fine = dialogue_is_null(value) || dialogue_is_status(value, "OK") ||
               dialogue_certainly_not(value) || value->type == REPLY_BULK ||
               value->type == REPLY_INTEGER || is_refused_for_level(value) ||
               dialogue_is_error(value, "ERR 'raft") || dialogue_is_unconfirmed(value) ||
               dialogue_is_error(value, "ERR the script was stopped") ||
               dialogue_is_error(value, "ERR this script was recently stopped") ||
               dialogue_is_error(value, "ERR Function not found") ||
               dialogue_is_error(value, "INCOMPLETE the change was made, but the shard at");
        break;
    case WAITING_SINGLE:
    case WAITING_EXEC:
        if (dialogue_certainly_not(value)) {
            fail_attempt(world, waiting.operation, OUTCOME_NEVER);
        } else if (clients->records[waiting.operation].attempts > 0 && !world->healed &&
                   world_chance(world, 150)) {
            fail_attempt(world, waiting.operation, OUTCOME_UNKNOWN); /* It has just timed out. */
        } else {
            world->result->figures.resends_answered +=
                clients->records[waiting.operation].attempts > 1;
            fine =
                read_results(&clients->records[waiting.operation].operation, waiting.what, value);
            settle(world, waiting.operation, OUTCOME_DONE);
        }
        break;
    }
    /* The agent refuses even MULTI, and then closes the connection. */
    if (fine || dialogue_is_error(value, "CLUSTERDOWN The agent")) return;
    struct buffer text = {0};
    reply_value_dump(value, &text);
    world_violation(world, "c%u gets a reply that does not fit its request: %.*s", index,
                    (int)text.size, text.data);
    buffer_clear(&text);
}

static void take_replies(struct world *world, uint32_t index) {
    struct client *client = &world->clients->at[index];
    size_t at = 0;
    const struct connection *connection = client->connection;
    while (at < client->replies.size && !world->result->violated &&
           client->connection == connection) {
        struct reply_value *value;
        size_t consumed;
        enum reply_status status = parse_reply(
            bytes_slice(buffer_bytes(&client->replies), at, SIZE_MAX), &value, &consumed);
        if (status == REPLY_NEED_MORE) break;
        if (status == REPLY_MALFORMED) {
            world_violation(world, "c%u gets bytes that are no reply", index);
            break;
        }
        take_reply(world, index, value);
        reply_value_destroy(value);
        at += consumed;
    }
    if (client->connection == connection) buffer_consume(&client->replies, at);
}

void clients_bytes_at_client(struct world *world, struct event *event) {
    struct connection *connection = event->connection;
    struct client *client = &world->clients->at[connection->client];
    if (connection->client == CLIENTS_MAX) {
        agents_receive(connection, event->chunk);
    } else if (client->connection == connection) {
        if (event->chunk == NULL) {
            if (client->uses_agent && !may_lose_agent(client))
                agents_check_reply(world, connection->client, client->asked_us, NULL);
            world_trace(world, connection->id, "c%u: n%u has closed", connection->client,
                        connection->node);
            lose_connection(world, connection->client, false);
        } else {
            world_trace(world, hash_bytes(bytes_of(event->chunk->data, event->chunk->used), 0),
                        "c%u hears %zu bytes of n%u", connection->client, event->chunk->used,
                        connection->node);
            buffer_append(&client->replies, event->chunk->data, event->chunk->used);
            take_replies(world, connection->client);
        }
    } else if (event->chunk != NULL) {
        jobs_hear_late(world, connection, bytes_of(event->chunk->data, event->chunk->used));
    }
    chunk_release(event->chunk);
}

/* --- the end -------------------------------------------------------------------------------- */

void clients_spread(struct world *world) {
    struct clients *clients = world->clients;
    for (uint32_t i = 0; i < clients->count; i++) {
        if (clients->at[i].world != world) continue;
        uint32_t node = world_nth_node(world, i);
        for (uint32_t k = 1;
             k <= NODES_MAX && (world->nodes[node].is_dead || world->nodes[node].is_witness); k++)
            node = world_nth_node(world, i + k);
        if (standalone_has_client(world, i) || clients->at[i].uses_agent)
            node = clients->at[i].node;
        if (clients->at[i].connection != NULL && clients->at[i].node != node) {
            disconnect(world, i);
        }
        clients->at[i].node = node;
        clients->at[i].patience_us = 0;
        plan(world, i, world_between(world, 100, 10000));
    }
}

void clients_stop(struct world *world) {
    world->clients->stopped = true;
}

bool clients_are_done(const struct world *world) {
    const struct clients *clients = world->clients;
    for (uint32_t i = 0; i < clients->count; i++)
        if (has_work(world, &clients->at[i])) return false;
    /* Nobody waits for news as for an answer: they may be on their way still. */
    for (size_t i = 0; i < world->event_count; i++)
        if (world->events[i].kind == EVENT_TO_CLIENT) return false;
    return true;
}

void clients_ask_all(struct world *world) {
    struct clients *clients = world->clients;
    clients->asking_all = true;
    for (uint32_t i = 0; i < clients->count; i++) {
        const struct client *client = &clients->at[i];
        bool asks = world->coordinator == NULL
                        ? i < world_count_nodes(world)
                        : client->operates && ownership_is_listed(client->world);
        clients->at[i].ask_from = asks ? 0 : UINT32_MAX;
        plan(world, i, world_between(world, 100, 10000));
    }
}

void clients_resume_operators(struct world *world) {
    struct clients *clients = world->clients;
    clients->asking_all = false;
    clients->only_operators = true;
    for (uint32_t i = 0; i < clients->count; i++)
        if (clients->at[i].operates) plan(clients->at[i].world, i, 0);
}

static int by_invocation(const void *left, const void *right) {
    const struct history_operation *a = left, *b = right;
    return (a->invoked > b->invoked) - (a->invoked < b->invoked);
}

static void print_operation(const struct history_operation *operation) {
    printf("  connection %u, %llu .. ", operation->connection,
           (unsigned long long)operation->invoked);
    bool is_known = operation->returned != HISTORY_UNKNOWN;
    if (is_known) printf("%llu", (unsigned long long)operation->returned);
    printf("%s, log time %llu .. %llu:", is_known ? "" : "?",
           (unsigned long long)operation->log_ms_low, (unsigned long long)operation->log_ms_high);
    for (uint32_t i = 0; i < operation->count; i++) {
        const struct history_command *command = &operation->commands[i];
        printf(" %s(%lld =%lld m%u ~%u)", history_call_name(command->call),
               (long long)command->argument, (long long)command->expected, command->member,
               command->span_ms);
        if (!is_known) continue;
        if (command->result.null) {
            printf("=null");
        } else {
            printf("=%lld", (long long)command->result.value);
        }
    }
    printf("\n");
}

static void report_object(struct world *world, uint32_t object,
                          const struct history_operation *operations, uint32_t count) {
    world_violation(world, "the history of object %u is not linearizable", object);
    for (uint32_t i = 0; world->options->trace && i < count; i++)
        print_operation(&operations[i]);
}

void clients_judge(struct world *world) {
    struct clients *clients = world->clients;
    struct figures *figures = &world->result->figures;
    struct history_operation operations[HISTORY_OPERATIONS_MAX];
    for (size_t i = 0; i < clients->record_count; i++)
        settle(world, i, OUTCOME_UNKNOWN);
    for (uint32_t object = 0; object < clients->object_count; object++) {
        uint32_t count = 0;
        for (size_t i = 0; i < clients->record_count; i++) {
            const struct record *record = &clients->records[i];
            if (record->operation.object != object || record->outcome == OUTCOME_NEVER) continue;
            CHECK(count < HISTORY_OPERATIONS_MAX);
            operations[count++] = record->operation;
        }
        qsort(operations, count, sizeof(operations[0]), by_invocation);
        uint64_t configurations;
        enum history_verdict verdict =
            history_check(operations, count, CONFIGURATIONS_MAX, &configurations);
        figures->objects_checked++;
        figures->configurations += configurations;
        figures->undecided += verdict == HISTORY_UNDECIDED;
        if (verdict == HISTORY_VIOLATED) {
            report_object(world, object, operations, count);
            return;
        }
    }
}
