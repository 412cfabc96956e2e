/* world.c: one run, from the seed to the verdict. Whatever is due first happens next; equal times
 * are settled by the order of planning, nodes come after events. */
#include "tests/simulator/world.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/lua/script_commands.h"
#include "src/replica/agent/agent.h"
#include "tests/simulator/agents/agents.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/restores.h"
#include "tests/simulator/witnesses.h"

enum {
    STEPS_MAX = 6000000,
    STEP_MIN_US = 5, /* on average, in a run that is long because snapshots move in tiny parts */
    /* How long a stage after the healing may take: some elections, and what does not hang on their
     * time-out: starts, links, clients, what is asked for once a second. */
    PATIENCE_ELECTIONS = 10,
    PATIENCE_WRITES = 8,
    PATIENCE_US = 2500 * 1000,
    SMALL_MESSAGE = 2048, /* bytes: holds a few entries */
    FEEDING_US = 5000 * 1000,
    FEEDING_US_PER_ENTRY = 1000, /* by far more than one APPEND and its answer take */
    STABLE_ELECTIONS = 10,       /* how long the leader is looked at afterwards */
};

/* --- chance and trace ----------------------------------------------------------------------- */

uint64_t world_below(struct world *world, uint64_t bound) {
    return random_below(&world->random, bound);
}

uint64_t world_between(struct world *world, uint64_t low, uint64_t high) {
    return low + random_below(&world->random, high - low + 1);
}

bool world_chance(struct world *world, uint32_t per_mille) {
    return per_mille > 0 && random_below(&world->random, 1000) < per_mille;
}

uint64_t world_paced_us(struct world *world, uint32_t per_mille, uint32_t doublings) {
    uint64_t low = world->replica_config.raft.election_us * per_mille / 1000;
    uint64_t base = low << world_below(world, doublings);
    return base + world_below(world, base + 1);
}

void world_trace(struct world *world, uint64_t number, const char *format, ...) {
    uint64_t *hash = &world->result->trace_hash;
    *hash = hash_chain(hash_chain(*hash, world->now_us), number);
    if (!world->options->trace) return;
    printf("%10.6f  ", (double)world->now_us / 1e6);
    if (world->coordinator != NULL) printf("g%u ", world->group);
    va_list arguments;
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
}

void world_violation(struct world *world, const char *format, ...) {
    struct world_result *result = world->result;
    if (result->violated) return;
    result->violated = true;
    int size = snprintf(result->violation, sizeof(result->violation),
                        "at %.6f s: ", (double)world->now_us / 1e6);
    if (world->coordinator != NULL)
        size += snprintf(result->violation + size, sizeof(result->violation) - (size_t)size,
                         "g%u: ", world->group);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(result->violation + size, sizeof(result->violation) - (size_t)size, format,
              arguments);
    va_end(arguments);
    if (world->options->trace) printf("VIOLATION %s\n", result->violation);
}

/* --- the heap of events --------------------------------------------------------------------- */

static bool comes_before(const struct event *a, const struct event *b) {
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

void world_at(struct world *world, uint64_t at_us, struct event event) {
    if (world->event_count == world->event_capacity) {
        world->event_capacity = world->event_capacity * 2 + 256;
        world->events = memory_resize(world->events, world->event_capacity * sizeof(struct event));
    }
    event.at_us = at_us > world->now_us ? at_us : world->now_us;
    event.order = ++world->order;
    size_t at = world->event_count++;
    while (at > 0 && comes_before(&event, &world->events[(at - 1) / 2])) {
        world->events[at] = world->events[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    world->events[at] = event;
}

static struct event take_first(struct world *world) {
    struct event first = world->events[0], last = world->events[--world->event_count];
    size_t at = 0;
    for (;;) {
        size_t child = 2 * at + 1;
        if (child >= world->event_count) break;
        if (child + 1 < world->event_count &&
            comes_before(&world->events[child + 1], &world->events[child]))
            child++;
        if (!comes_before(&world->events[child], &last)) break;
        world->events[at] = world->events[child];
        at = child;
    }
    world->events[at] = last;
    return first;
}

static void happen(struct world *world, struct event *event) {
    switch (event->kind) {
    case EVENT_PACKET:
        network_packet_arrives(world, event);
        break;
    case EVENT_LINK:
        network_link_changes(world, event);
        break;
    case EVENT_TO_NODE:
        clients_bytes_at_node(world, event);
        break;
    case EVENT_TO_CLIENT:
        clients_bytes_at_client(world, event);
        break;
    case EVENT_CLIENT:
        clients_act(world, event->to);
        break;
    case EVENT_START:
        node_start(world, &world->nodes[event->to]);
        break;
    case EVENT_FAULT:
        faults_next(world, event);
        break;
    case EVENT_WATCHDOG:
        node_watchdog(world, event);
        break;
    case EVENT_FLAP:
        faults_flap(world, event);
        break;
    case EVENT_FAULT_IS_OVER:
        if (!world->healed) faults_end(world, event);
        break;
    case EVENT_SIEGE:
        faults_siege(world, event);
        break;
    case EVENT_OPERATOR:
        members_tend(world);
        break;
    case EVENT_AGENT:
        agents_tick(world);
        break;
    case EVENT_SHARD_MESSAGE:
        links_message_arrives(world, event);
        break;
    case EVENT_RESTORE:
        restores_act(world);
        break;
    case EVENT_SHARD_FAULT:
        links_next_fault(world);
        break;
    }
}

/* --- setting up ----------------------------------------------------------------------------- */

/* Their writes are slow and steady, so the log overlaps them. */
static bool has_cloud_disks(const struct world *world) {
    return random_mix(world->options->seed ^ 0xc10d) % 4 == 0;
}

static void choose_config(struct world *world) {
    struct replica_config *config = &world->replica_config;
    replica_config_defaults(config);
    config->registry = world->registry;
    config->observer = due_keys_observer();
    config->planted = world->options->planted_replica;
    config->raft.planted = world->options->planted_raft;
    config->planted_agent = world->options->planted_agent;
    config->planted_witness = world->options->planted_witness;
    config->planted_source = world->options->planted_restore;
    config->planted_journal = world->options->planted_journal;
    config->raft.members = &world->founders;
    /* Short elections against the same disks, delays and pauses: more changes of power. */
    if (world_chance(world, 700)) {
        config->raft.election_us =
            (25000u << world_below(world, 4)) * world_between(world, 10, 20) / 10;
        config->raft.heartbeat_us = config->raft.election_us / 8;
        config->raft.lease_margin_us = config->raft.election_us / 10;
    }
    config->raft.busy_max_us = config->raft.election_us * 25 / 2;
    config->raft.disk_stall_us = config->raft.election_us * 10;
    config->read_mode = world_chance(world, 400) ? REPLICA_READ_LEASE : REPLICA_READ_INDEX;
    config->unsealed_wait_us = world_between(world, 500 * 1000, 5000 * 1000);
    config->silence_us = world_between(world, 300 * 1000, 10 * 1000 * 1000);
    if (world_chance(world, 300)) config->sealed_wait_us = world_between(world, 3, 20) * 1000000;
    if (world_chance(world, 500)) {
        config->give_up_wait_us = world_between(world, 50, 2000) * 1000;
    }
    if (world_chance(world, 300)) config->inflight_batches_max = world_between(world, 1, 8);
    if (world_chance(world, 200)) config->inflight_bytes_max = world_between(world, 500, 5000);
    if (world_chance(world, 400)) config->raft.tail_bytes_max = world_between(world, 500, 8000);
    if (world_chance(world, 500)) {
        config->raft.append_bytes_max = 1u << world_below(world, 12);
    }
    if (world_chance(world, 300)) config->raft.inflight_max = (uint32_t)world_between(world, 1, 8);
    /* One entry in one message at a time is slower than the clients: whoever has missed much would
     * never be done. */
    bool one_by_one = config->raft.inflight_max <= 8 || config->raft.tail_bytes_max < 1 << 20;
    if (one_by_one && config->raft.append_bytes_max < SMALL_MESSAGE)
        config->raft.append_bytes_max = SMALL_MESSAGE;
    config->journal_segment_size = 4096u << world_below(world, 3);
    if (world_chance(world, 600)) {
        config->snapshot.log_min = 500u << world_below(world, 8);
        config->snapshot.log_ratio = world_chance(world, 500) ? 0 : 100;
    }
    /* Logs that are soon cut, and snapshots that take many parts. */
    config->journal_segment_size_max = config->journal_segment_size << world_below(world, 2);
    config->snapshot.log_retain = world_chance(world, 700) ? 0 : 1024u << world_below(world, 6);
    if (random_mix(world->options->seed ^ 0x5ca1e) % 4 == 0) { /* limits that follow the writes */
        config->journal_segment_size_max = 32 * config->journal_segment_size;
        config->snapshot.busy_log_min = 4 * config->snapshot.log_min;
        config->snapshot.busy_log_retain = 2 * config->snapshot.log_min;
    }
    config->snapshot_part_size = 64u << world_below(world, 7);
    bool is_lax_alone = world->node_count == 1 && random_mix(world->options->seed ^ 0x5ec) % 2 == 0;
    if (is_lax_alone || world->options->seed % 17 == 9) config->sync = JOURNAL_SYNC_EVERYSEC;
    if (!has_cloud_disks(world)) return;
    /* Padding makes each write a block. */
    config->journal_segment_size = config->journal_segment_size_max = 128 << 10;
    if (config->snapshot.log_min < 1 << 20)
        config->snapshot.log_min = config->snapshot.log_min * 16 + (128 << 10);
}

static uint32_t choose_node_count(struct world *world) {
    uint64_t chosen = world_below(world, 10);
    if (world->options->nodes != 0) return world->options->nodes;
    if (roles_seed_has_witnesses(world->options) || world->options->has_wipes)
        return chosen < 3 ? 5 : 3;
    if (chosen == 0) return 1;
    return chosen == 1 ? 5 : 3;
}

uint32_t world_nth_node(const struct world *world, uint32_t i) {
    uint32_t existing[NODES_MAX], count = 0;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].exists) existing[count++] = id;
    CHECK(count > 0);
    return existing[i % count];
}

uint32_t world_count_nodes(const struct world *world) {
    uint32_t count = 0;
    for (uint32_t id = 1; id <= world->node_count; id++)
        count += world->nodes[id].exists;
    return count;
}

uint32_t world_any_node(struct world *world) {
    return world_nth_node(world, (uint32_t)world_below(world, world_count_nodes(world)));
}

uint32_t world_any_data_node(struct world *world) {
    uint32_t id = world_any_node(world);
    CHECK(roles_data_nodes(world) != 0);
    while (world->nodes[id].is_witness)
        id = world_any_node(world);
    return id;
}

struct replica *world_newest(const struct world *world) {
    struct replica *newest = NULL;
    for (uint32_t id = 1; id <= NODES_MAX; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica == NULL || replica_state(replica) != REPLICA_RUNNING) continue;
        if (replica_is_unloaded(replica) || replica_is_witness(replica)) continue;
        if (newest == NULL || replica_applied_index(replica) > replica_applied_index(newest))
            newest = replica;
    }
    CHECK(newest != NULL);
    return newest;
}

struct reply_value *world_look(const struct world *world, const char *words, struct buffer *text) {
    struct reply reply = {.out = text, .protocol = 2};
    struct bytes args[8];
    size_t consumed, before = text->size;
    uint32_t count = 0;
    for (const char *at = words; *at != 0; count++) {
        CHECK(count < COUNT_OF(args));
        size_t size = strcspn(at, " ");
        args[count] = bytes_of(at, size);
        at += size + (at[size] == ' ');
    }
    const struct command *command = command_lookup(world->registry, args, count);
    if (world->coordinator != NULL)
        world = ownership_owner(world, key_slot(args[command->keys.first]));
    struct storages *storages = replica_storages(world_newest(world));
    struct command_call call = {.command = command,
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages_now_ms(storages),
                                .registry = world->registry};
    storages_run(&call);
    struct reply_value *value;
    struct bytes answer = bytes_slice(buffer_bytes(text), before, SIZE_MAX);
    enum reply_status status = parse_reply(answer, &value, &consumed);
    CHECK(status == REPLY_DONE);
    return value;
}

/* In a quarter of the seeds disks have sizes, from too small for the data to never full. A leader
 * that is short of space transfers its leadership, which a calm seed does not allow. */
static uint64_t choose_volume_bytes(const struct world *world, uint32_t id) {
    uint64_t dice = random_mix(world->options->seed ^ 0xd15c);
    if (world->healed || world->is_calm || world->has_single_faults || world->memory != NULL)
        return 0;
    if (dice % 4 != 0) return 0;
    return 16ull * world->replica_config.journal_segment_size << random_mix(dice + id) % 5;
}

void world_make_node(struct world *world, uint32_t id, uint64_t uuid, struct raft_position joined) {
    struct node *node = &world->nodes[id];
    CHECK(!node->exists && node->replica == NULL);
    simulated_disk_destroy(node->disk);
    buffer_clear(&node->snapshot);
    *node = (struct node){.world = world,
                          .id = id,
                          .exists = true,
                          .uuid = uuid,
                          .joined = joined,
                          .clock_rate = node->clock_rate,
                          .clock_offset_us = node->clock_offset_us,
                          .inbox = node->inbox,
                          .inbox_capacity = node->inbox_capacity};
    if (node->clock_rate == 0) {
        node->clock_rate = CLOCK_RATE_ONE;
        node->clock_offset_us = world_between(world, 0, 1000ull * 1000 * 1000);
    }
    if (id > world->node_count) {
        world->node_count = id;
        network_calm_node(world, id);
    }
    node->log_retain = world->replica_config.snapshot.log_retain;
    /* Nodes need not agree on it: what one leader feeds by snapshot the next one has in its log. */
    if (!world->healed && world_chance(world, 400))
        node->log_retain = world_chance(world, 500) ? 0 : 4096u << world_below(world, 8);
    node->boot_seed = random_next(&world->random);
    node->disk_config = (struct simulated_disk_config){
        .seed = random_next(&world->random),
        .delay_min_us = 50,
        .delay_max_us = world_between(world, 100, 3000),
    };
    node->disk_config.volume_bytes = choose_volume_bytes(world, id);
    if (has_cloud_disks(world)) {
        node->disk_config.delay_min_us = 800;
        node->disk_config.delay_max_us += 800;
        node->disk_config.is_serial = node->disk_config.seed % 8 == 0;
    }
    node->disk = simulated_disk_create(&node->disk_config);
}

static void choose_founders(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct member member = {.id = id, .flags = MEMBER_VOTER, .port = id, .host = "world"};
        uint64_t uuid = ++world->member_plan.next_uuid;
        memcpy(member.uuid, &uuid, sizeof(uuid));
        CHECK(members_put(&world->founders, &member));
    }
}

static void create_registry(struct world *world) {
    world->registry = command_registry_create();
    hanging_register_commands(world->registry);
    command_registry_add(world->registry, replica_family());
    command_registry_add(world->registry, agent_family());
    command_registry_add(world->registry, &script_family);
    command_registry_add(world->registry, &function_family);
    command_registry_add(world->registry, &pausing_family);
}

static void share_clients(struct world *world, const struct world *first) {
    world->clients = first->clients;
    world->appending = first->appending;
    world->counting = first->counting;
    world->caching = first->caching;
    world->granting = first->granting;
    world->jobs = first->jobs;
    world->streams = first->streams;
    world->publishing = first->publishing;
    world->presence = first->presence;
    world->filling = first->filling;
}

void world_set_up(struct world *world, const struct world *first) {
    random_init(&world->random, random_mix(world->options->seed));
    world->node_count = choose_node_count(world);
    if (world == first) create_registry(world);
    world->registry = first->registry;
    /* Decided beside the world's own chance. */
    uint64_t draw = random_mix(world->options->seed ^ 0xce11);
    if (draw % 4 == 0 && !world->options->has_restores)
        world->upgrade_us = 1 + draw / 4 % (4 * 1000 * 1000);
    world->witnesses.is_used = roles_seed_has_witnesses(world->options) && world->node_count > 1;
    world->result->figures.witness_seeds |= world->witnesses.is_used;
    world->checks = checks_create();
    uint64_t uuid_before = world->member_plan.next_uuid;
    choose_founders(world);
    choose_config(world);
    if (world->coordinator != NULL) coordinator_configure(world);
    if (world->options->has_wipes) wipes_create(world);
    faults_choose(world);
    agents_create(world);
    if (world->options->has_memory) {
        node_memory_create(world);
    } else {
        crashing_create(world);
        replicating_create(world);
    }
    searching_create(world);
    network_calm(world);
    if (world == first) (void)clients_create(world);
    share_clients(world, first);
    for (uint32_t id = 1; id <= world->node_count; id++) {
        world_make_node(world, id, uuid_before + id, (struct raft_position){0});
        world_at(world, world_between(world, 0, 20000),
                 (struct event){.kind = EVENT_START, .to = id});
    }
    roles_choose(world);
    if (world->coordinator == NULL && world->memory == NULL)
        world_at(world, world_between(world, 0, 1000 * 1000), (struct event){.kind = EVENT_FAULT});
    if (world->fault_on[FAULT_members]) world_at(world, 0, (struct event){.kind = EVENT_OPERATOR});
}

void world_tear_down(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++)
        node_clear(world, &world->nodes[id]);
    for (size_t i = 0; i < world->event_count; i++)
        chunk_release(world->events[i].chunk);
    memory_release(world->events);
    network_clear(world);
    agents_destroy(world);
    crashing_destroy(world);
    replicating_destroy(world);
    searching_destroy(world);
    memory_release(world->wipes);
    if (world->memory != NULL) node_memory_destroy(world);
    checks_destroy(world->checks);
    buffer_clear(&world->witnesses.log_bytes);
    if (world->group > 0) return; /* The rest belongs to the first group. */
    clients_destroy(world->clients);
    appending_destroy(world);
    counting_destroy(world);
    caching_destroy(world);
    granting_destroy(world);
    jobs_destroy(world);
    streams_destroy(world);
    publishing_destroy(world);
    presence_destroy(world);
    if (world->filling != NULL) filling_destroy(world);
    command_registry_destroy(world->registry);
}

/* --- running -------------------------------------------------------------------------------- */

struct node *world_next_node(struct world *world, uint64_t *due_us) {
    struct node *chosen = NULL;
    *due_us = UINT64_MAX;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        uint64_t node_us = node_due_us(world, &world->nodes[id]);
        if (node_us >= *due_us) continue;
        *due_us = node_us;
        chosen = &world->nodes[id];
    }
    return chosen;
}

void world_run_event(struct world *world) {
    struct event event = take_first(world);
    happen(world, &event);
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].has_crashed) crashing_kill(world, &world->nodes[id]);
}

/* One event, or one node's turn. */
static void go_on(struct world *world) {
    uint64_t node_us, event_us = world->event_count > 0 ? world->events[0].at_us : UINT64_MAX;
    struct node *node = world_next_node(world, &node_us);
    uint64_t due_us = node_us < event_us ? node_us : event_us;
    CHECK(due_us != UINT64_MAX);
    if (due_us > world->now_us) world->now_us = due_us;
    if (node_us < event_us)
        node_run(world, node);
    else
        world_run_event(world);
}

bool world_run_until(struct world *world, uint64_t end_us, bool (*done)(struct world *world)) {
    while (world->now_us < end_us && !world->result->violated) {
        go_on(world);
        if (done != NULL && done(world)) return true;
        uint64_t steps = world->result->figures.steps;
        if (steps < STEPS_MAX || steps < world->now_us / STEP_MIN_US) continue;
        world_violation(world, "the nodes never come to rest");
    }
    return done == NULL;
}

static bool all_serve(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++) {
        const struct node *node = &world->nodes[id];
        if (!node->exists || id == world->ailing || node->is_dead) continue;
        if (!node->serves_again || node->stopping) return false;
    }
    return members_are_settled(world);
}

static bool all_agree(struct world *world) {
    return clients_are_done(world) && checks_converged(world);
}

static bool all_answered(struct world *world) {
    return clients_are_done(world);
}

static uint64_t election_us(const struct world *world) {
    return world->replica_config.raft.election_us;
}

/* A leader with a slow disk that holds back as many entries as it may lets all others wait. */
static uint64_t patience_us(const struct world *world) {
    return PATIENCE_US + PATIENCE_ELECTIONS * election_us(world) +
           PATIENCE_WRITES * world->slow_disk_us + crashing_patience_us(world);
}

/* A node that was let in is fed the whole log, in seeds with the smallest messages an entry at a
 * time, while clients go on writing. */
static uint64_t feeding_us(const struct world *world) {
    uint64_t last = 0;
    if (!world->fault_on[FAULT_members]) return 0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        struct raft *raft = replica == NULL ? NULL : replica_raft(replica);
        if (raft != NULL && raft_last_index(raft) > last) last = raft_last_index(raft);
    }
    return FEEDING_US + last * FEEDING_US_PER_ENTRY;
}

uint64_t world_transfer_us(const struct world *world) {
    enum { PART_US = 1500 };
    uint64_t size = 0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica != NULL && replica_snapshot_status(replica).size > size)
            size = replica_snapshot_status(replica).size;
    }
    return size / world->replica_config.snapshot_part_size * PART_US;
}

/* A succession leaves nodes behind the log, so they need a snapshot whatever is retained. */
uint64_t world_patience_us(const struct world *world) {
    uint64_t transfer_us = world->witnesses.is_used ? world_transfer_us(world) : 0;
    return patience_us(world) + feeding_us(world) + transfer_us;
}

/* All that are well serve before long. */
bool world_comes_back(struct world *world) {
    clients_spread(world);
    uint64_t began_us = world->now_us, bound_us = world_patience_us(world);
    bool came = world_run_until(world, began_us + bound_us, all_serve);
    if (!came) {
        if (world->is_hopeless) return false; /* Nobody may speak for what a majority has lost. */
        struct buffer text = {0};
        members_describe(world, &text);
        world_violation(world, "not every node that is well serves again within %.3f s (%.*s)",
                        (double)bound_us / 1e6, (int)text.size, text.data);
        buffer_clear(&text);
        return false;
    }
    uint64_t took_us = world->now_us - began_us;
    struct world_result *result = world->result;
    if (took_us > result->recovery_us) result->recovery_us = took_us;
    if (took_us * 100 / election_us(world) > result->recovery_percent)
        result->recovery_percent = took_us * 100 / election_us(world);
    return true;
}

static bool led_and_does_not(struct world *world) {
    const struct replica *replica = world->nodes[world->looked_at].replica;
    if (replica == NULL) return true;
    const struct raft *raft = replica_raft(world->nodes[world->looked_at].replica);
    return raft == NULL || raft_role(raft) != RAFT_LEADER;
}

/* It knows why it should not lead. */
static bool is_unfit(const struct node *node) {
    struct raft *raft = node->replica == NULL ? NULL : replica_raft(node->replica);
    if (raft == NULL) return false;
    struct raft_status status;
    raft_get_status(raft, &status);
    return status.unfit != 0 || replica_disk_is_full(node->replica);
}

/* Some node had begun to campaign before this one led: it may come late, but it comes. */
static bool is_overtaken(const struct world *world, uint32_t leader) {
    uint64_t term = raft_term(replica_raft(world->nodes[leader].replica));
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        struct raft *raft = replica == NULL ? NULL : replica_raft(replica);
        if (raft != NULL && raft_term(raft) > term) return true;
    }
    return false;
}

/* Whether the node can lead, or count for a leader's quorum, in spite of the ailment. */
static bool is_well(const struct world *world, uint32_t id) {
    if (id != world->ailing) return true;
    return world->ailment == AILMENT_slow_disk && !world->nodes[id].stopping;
}

/* A crashing command from before the healing kills a node whenever that node gets to apply it.
 * Returns whether one has killed the leader, or a node that its quorum needed, since `since_us`. */
static bool crash_unseats(const struct world *world, uint32_t leader, uint64_t since_us) {
    uint32_t crashed = 0, left = 0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        if (!world->nodes[id].exists || !is_well(world, id)) continue;
        if (world->nodes[id].crashed_us >= since_us)
            crashed++;
        else
            left++;
    }
    return world->nodes[leader].crashed_us >= since_us ||
           (crashed > 0 && 2 * left <= world_count_nodes(world));
}

/* A node that is not well unseats no leader that is (thesis 4.2.3, 9.6); nor does a disk that is
 * slow, but not stalled. One whose disk was full, and may be thought to be for a while, or could
 * not be read, hands over, and so does one that was asked to before all was mended; whom it has
 * told to campaign may take as long as its disk does. */
static bool keeps_its_leader(struct world *world) {
    uint32_t leader = world->looked_at = world_leader(world);
    if (leader == 0 || !is_well(world, leader) || is_overtaken(world, leader)) return true;
    uint64_t term = raft_term(replica_raft(world->nodes[leader].replica));
    uint64_t began_us = world->now_us, end_us = began_us + STABLE_ELECTIONS * election_us(world);
    bool was_unseated = world_run_until(world, end_us, led_and_does_not);
    if (!was_unseated) return !world->result->violated;
    bool handed_over = world->nodes[leader].handing_over_term >= term;
    if (handed_over || is_unfit(&world->nodes[leader])) return true;
    if (crash_unseats(world, leader, began_us)) return !world->result->violated;
    world_violation(world, "n%u was well, and leads no longer", leader);
    return false;
}

/* A hang lasts until the others must have noticed it, and clients have had time to meet it. */
static bool endures(struct world *world) {
    if (!keeps_its_leader(world)) return false;
    if (world->ailment == AILMENT_hung_disk)
        world_run_until(world, world->now_us + hanging_grace_us(world) + 500 * 1000, NULL);
    return !world->result->violated;
}

/* One node stays ill, or falls ill again when all are well. */
static bool lives_with_an_ailment(struct world *world) {
    bool stays = world_chance(world, 500);
    faults_heal(world, stays);
    if (!world_comes_back(world)) return false;
    if (!stays) faults_fall_ill(world);
    return endures(world) && agents_await_replies(world);
}

/* One disk of a healthy cluster hangs, and all clients but the workers rest until that must have
 * been noticed, so that workers are blocked then. */
static bool lives_through_a_hang(struct world *world) {
    faults_hang_one(world);
    world->lull_until_us = world->now_us + hanging_grace_us(world) + 100 * 1000;
    world_run_until(world, world->lull_until_us + 500 * 1000, NULL);
    faults_heal(world, false);
    return world_comes_back(world);
}

static void live(struct world *world) {
    uint64_t end_us = world_between(world, 2000, 8000) * 1000;
    if (world->has_single_faults) single_faults_run(world, end_us);
    world_run_until(world, end_us, NULL);
    agents_outlast_ledgers(world);
    if (world->options->forces_skips && !world->result->violated) crashing_await_force(world);
    if (world->result->violated) return;
    bool has_witnesses = world->witnesses.is_used && !world->has_single_faults;
    if (has_witnesses && !witness_stages_under_faults(world)) return;
    /* With an operator at work it would not be known who is to be well. */
    bool has_ailment = !world->fault_on[FAULT_members] && world->node_count > 1 &&
                       !world->witnesses.had_succession && world_chance(world, 850) &&
                       !damage_is_open(world) && !(world->is_calm && world->scapegoat == 0);
    if (has_ailment && !lives_with_an_ailment(world)) return;
    faults_heal(world, false);
    if (!world_comes_back(world)) return;
    if (world->fault_on[FAULT_hung_disks] && !lives_through_a_hang(world)) return;
    if (has_witnesses && !witness_stages_when_healthy(world)) return;
    clients_stop(world);
    if (!world_run_until(world, world->now_us + patience_us(world), all_agree)) {
        world_violation(world, "the nodes do not agree in the end, or owe their clients answers");
        return;
    }
    clients_ask_all(world);
    if (!world_run_until(world, world->now_us + patience_us(world), all_answered)) {
        world_violation(world, "the last reads are not answered");
        return;
    }
    clients_judge(world);
    if (!world->result->violated) appending_judge(world);
    if (!world->result->violated && !crashing_has_rewritten(world)) counting_judge(world);
    if (!world->result->violated) crashing_judge(world);
    if (!world->result->violated) caching_judge(world);
    if (!world->result->violated) granting_judge(world);
    if (!world->result->violated) jobs_judge(world);
    if (!world->result->violated) streams_judge(world);
    if (!world->result->violated) publishing_judge(world);
    if (!world->result->violated && has_witnesses) witness_stages_after_verdict(world);
}

void world_run(const struct world_options *options, struct world_result *result) {
    *result = (struct world_result){0};
    if (options->has_shards) {
        coordinator_run(options, result);
        return;
    }
    struct world *world = memory_allocate_zeroed(sizeof(*world));
    world->options = options;
    world->result = result;
    world_set_up(world, world);
    (options->has_memory ? memory_stages_run : live)(world);
    result->figures.virtual_us = world->now_us;
    world_tear_down(world);
    memory_release(world);
    result->finished = true;
}
