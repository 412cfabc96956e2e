/* standalone.c: see standalone.h. */
#include "tests/simulator/shards/standalone.h"

#include "base/memory.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone_workloads.h"
enum workload { WORKLOAD_ORDERING, WORKLOAD_OWN_KEYS, WORKLOAD_ALL_KEYS, WORKLOAD_COUNT };

static const struct standalone_workload *const workloads[WORKLOAD_COUNT] = {
    &ordering_workload, &own_keys_workload, &all_keys_workload};

struct standalone {
    bool is_used;
    struct standalone_choices choices;
    enum workload only;          /* with has_one_workload */
    uint32_t meeting_elections;  /* election timeouts before the first MEET */
    uint32_t database_elections; /* before the first command in database 1, which pins slot 0 */
    uint32_t per_mille[WORKLOAD_COUNT];
    void *states[WORKLOAD_COUNT];
    const struct node *homes[CLIENTS_MAX]; /* NULL: none yet */
};

/* --- setting up ----------------------------------------------------------------------------- */

static bool by_chance(struct random *random, uint32_t percent) {
    return random_below(random, 100) < percent;
}

/* Clients 3 and 4 exist in every run, and neither is an operator. */
static void choose(struct standalone_choices *choices, struct random *random) {
    enum { ALWAYS = 1 << GROUPS_MAX, IN_DATABASE = 2 << GROUPS_MAX };
    choices->gateway.orders_by_slot = by_chance(random, 35);
    choices->gateway.allows_splits = !by_chance(random, 5);
    choices->clients = by_chance(random, 50) ? UINT32_MAX : (uint32_t)random_next(random) | ALWAYS;
    choices->is_gentle = by_chance(random, 25);
    choices->lacks_snapshots = choices->is_gentle && by_chance(random, 60);
    choices->has_one_workload = by_chance(random, 35);
    if (!choices->has_one_workload && by_chance(random, 12))
        choices->database_clients = IN_DATABASE;
    choices->clients |= choices->database_clients;
    choices->is_impatient = !choices->is_gentle && by_chance(random, 35);
    choices->refuses_writes = !choices->is_gentle && by_chance(random, 20);
    choices->runs_scripts = by_chance(random, 25) && !choices->refuses_writes;
}

struct standalone *standalone_create(const struct world_options *options) {
    struct standalone *standalone = memory_allocate_zeroed(sizeof(*standalone));
    standalone->is_used = options->has_standalone;
    if (!standalone->is_used) return standalone;
    struct random random;
    random_init(&random, random_mix(options->seed ^ 0x47617465));
    choose(&standalone->choices, &random);
    if (options->has_memory) /* It has its own workload and faults. */
        standalone->choices = (struct standalone_choices){.gateway = standalone->choices.gateway,
                                                          .clients = standalone->choices.clients};
    standalone->only = by_chance(&random, 50) ? WORKLOAD_ORDERING : WORKLOAD_ALL_KEYS;
    standalone->choices.flushes = standalone->choices.has_one_workload &&
                                  standalone->only == WORKLOAD_ALL_KEYS && by_chance(&random, 60);
    if (by_chance(&random, 25))
        standalone->meeting_elections = 3 + (uint32_t)random_below(&random, 5);
    standalone->database_elections = (uint32_t)random_below(&random, 12);
    for (uint32_t i = 0; i < WORKLOAD_COUNT; i++) {
        if (by_chance(&random, i == WORKLOAD_ALL_KEYS ? 25 : 60))
            standalone->per_mille[i] = (i == WORKLOAD_ORDERING ? 100u : 50u)
                                       << random_below(&random, 4);
        standalone->states[i] = memory_allocate_zeroed(workloads[i]->size);
    }
    return standalone;
}

void standalone_destroy(struct standalone *standalone) {
    for (uint32_t i = 0; i < WORKLOAD_COUNT; i++)
        memory_release(standalone->states[i]);
    memory_release(standalone);
}

const struct standalone_choices *standalone_choices(const struct world *world) {
    static const struct standalone_choices none;
    return world->coordinator == NULL ? &none : &world->coordinator->standalone->choices;
}

/* A gentle seed has the server's time limits, which its outages never reach. */
void standalone_configure(struct world *world) {
    const struct standalone_choices *choices = standalone_choices(world);
    struct replica_config *config = &world->replica_config, defaults;
    config->shards.gateway = choices->gateway;
    config->shards.planted_gateway = world->options->planted_gateway;
    if (choices->is_impatient) {
        config->unsealed_wait_us = world_paced_us(world, 1000, 2);
        config->sealed_wait_us = world_paced_us(world, 2000, 2);
        config->silence_us = world_paced_us(world, 3000, 2);
    }
    if (!choices->is_gentle) return;
    replica_config_defaults(&defaults);
    config->unsealed_wait_us = defaults.unsealed_wait_us;
    config->give_up_wait_us = defaults.give_up_wait_us;
    config->sealed_wait_us = defaults.sealed_wait_us;
    config->silence_us = defaults.silence_us;
    config->shards.hold_us = defaults.shards.hold_us;
    if (choices->lacks_snapshots) config->snapshot = defaults.snapshot;
}

void standalone_limit_faults(struct world *world) {
    const struct standalone_choices *choices = standalone_choices(world);
    /* A leader that was replaced during a pause gets the reads of these busy clients. */
    if (choices->has_one_workload && !world->is_calm) world->fault_on[FAULT_pauses] = true;
    if (!choices->is_gentle) return;
    memset(world->fault_on, 0, sizeof(world->fault_on));
    world->fault_on[FAULT_kills] = true;
    world->fault_on[FAULT_clean_stops] = world_chance(world, 300);
    world->is_calm = false;
    world->result->figures.gentle_seeds = 1;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct node *node = &world->nodes[id];
        node->disk_config.volume_bytes = 0;
        simulated_disk_configure(node->disk, &node->disk_config);
    }
}

/* --- for the operators ---------------------------------------------------------------------- */

const char *standalone_tag(uint32_t index) {
    static const char *const tags[STANDALONE_TAGS] = {JOBS_HASH_TAG, "{stream}",  "{w0}",
                                                      "{w1}",        "{raised0}", "{raised1}"};
    return tags[index % STANDALONE_TAGS];
}

bool standalone_delays_meeting(const struct world *world) {
    const struct coordinator *coordinator = world->coordinator;
    return world->now_us < coordinator->standalone->meeting_elections * coordinator->election_us;
}

void standalone_prefer_slot(struct world *world, uint16_t *slot) {
    if (!world->coordinator->standalone->is_used) return;
    if (!world_chance(world, standalone_choices(world)->has_one_workload ? 900 : 300)) return;
    *slot = key_slot(bytes_of_text(standalone_tag((uint32_t)world_below(world, STANDALONE_TAGS))));
}

/* --- for the clients ------------------------------------------------------------------------ */

bool standalone_has_client(const struct world *world, uint32_t client) {
    return (standalone_choices(world)->clients >> client & 1) != 0 &&
           client >= world->coordinator->group_count && clients_may_be_standalone(world, client);
}

bool standalone_uses_database(const struct world *world, uint32_t client) {
    return (standalone_choices(world)->database_clients >> client & 1) != 0;
}

static bool takes_clients(const struct node *node) {
    return node->replica != NULL && !node->is_witness && ownership_is_listed(node->world) &&
           !replica_is_unloaded(node->replica);
}

/* A client may wait for a group that has not joined yet, so that not all gather on the first. */
const struct node *standalone_choose_node(struct world *world, uint32_t client) {
    struct coordinator *coordinator = world->coordinator;
    struct standalone *standalone = coordinator->standalone;
    const struct node **home = &standalone->homes[client];
    if (standalone_uses_database(world, client) &&
        world->now_us < standalone->database_elections * coordinator->election_us)
        return NULL;
    if (*home == NULL || world_chance(world, takes_clients(*home) ? 200 : 100)) {
        struct world *group = &coordinator->groups[world_below(world, coordinator->group_count)];
        *home = &group->nodes[world_any_data_node(group)];
    }
    return takes_clients(*home) ? *home : NULL;
}

void standalone_begin(const struct connection *connection) {
    if (!standalone_has_client(connection->world, connection->client)) return;
    connection->session->is_standalone = true;
    connection->session->db = standalone_uses_database(connection->world, connection->client);
}

void standalone_write(struct buffer *out, struct buffer *words) {
    buffer_append_byte(words, '\0');
    dialogue_write(out, words->data);
    buffer_clear(words);
}

/* WORKLOAD_COUNT if none is wanted now. */
static enum workload choose_workload(struct world *world, uint32_t client) {
    if (standalone_choices(world)->has_one_workload) return world->coordinator->standalone->only;
    if (!standalone_has_client(world, client)) return WORKLOAD_COUNT;
    if (standalone_uses_database(world, client))
        return world_chance(world, 500) ? WORKLOAD_OWN_KEYS : WORKLOAD_COUNT;
    enum workload workload = 0;
    while (workload < WORKLOAD_COUNT &&
           !world_chance(world, world->coordinator->standalone->per_mille[workload]))
        workload++;
    return workload;
}

struct standalone_request standalone_ask(struct world *world, const struct connection *connection,
                                         struct buffer *out) {
    enum workload workload = choose_workload(world, connection->client);
    if (workload == WORKLOAD_COUNT) return (struct standalone_request){0};
    void *state = world->coordinator->standalone->states[workload];
    struct standalone_request request = workloads[workload]->ask(world, state, connection, out);
    request.number = request.number * WORKLOAD_COUNT + workload;
    world->result->figures.operations += request.replies > 0;
    return request;
}

bool standalone_take(struct world *world, uint64_t number, const struct reply_value *value) {
    uint64_t workload = number % WORKLOAD_COUNT;
    return workloads[workload]->take(world, world->coordinator->standalone->states[workload],
                                     number / WORKLOAD_COUNT, value);
}

/* --- checks --------------------------------------------------------------------------------- */

void standalone_observe(struct world *world, const struct storages *storages) {
    const struct standalone *standalone = world->coordinator->standalone;
    for (uint32_t i = 0; i < WORKLOAD_COUNT && standalone->is_used; i++)
        if (workloads[i]->observe != NULL)
            workloads[i]->observe(world, standalone->states[i], storages);
}

void standalone_judge(struct world *world) {
    const struct standalone *standalone = world->coordinator->standalone;
    for (uint32_t i = 0; i < WORKLOAD_COUNT && standalone->is_used; i++)
        if (workloads[i]->judge != NULL) workloads[i]->judge(world, standalone->states[i]);
}
