/* node_memory.c: see memory.h.
 *
 * A node uses a fixed base, the logical size of its keys times a factor of its own, its clients'
 * buffers and the log's tail. The allocator has freed memory at once, but the kernel gets it back
 * only after a delay. The limits are so small that a few hundred writes reach them. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/memory/control.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/coordinator.h"

enum { KB = 1 << 10, MB = 1 << 20 };
/* The reserve of such a process is a quarter of its limit. */
enum { BASE_BYTES = 12 * MB, LIMIT_MIN_BYTES = 32 * MB, LIMIT_SPREAD_BYTES = 8 * MB };
enum { FACTOR_MIN_PERCENT = 100, FACTOR_MAX_PERCENT = 150 };
enum { CRON_US = 100 * 1000, LOOK_US = 1000 }; /* as in the server */

/* It ends with its process. */
struct process {
    struct memory_control control;
    const struct storages *storages; /* of the last count of the keys, and its index */
    uint64_t counted_index;
    uint64_t allocated, resident; /* for keys */
    uint64_t return_us;           /* when the difference goes back to the kernel; 0: not planned */
    uint64_t cron_us, looked_us, looked_index;
    bool was_releasing, is_due;
};

struct node_memory {
    uint64_t maxmemory, return_max_us;
    struct {
        uint64_t limit, factor_percent;
        struct process process;
    } at[NODES_MAX + 1];
};

/* --- setting up ----------------------------------------------------------------------------- */

/* A snapshot has megabytes here, so there are few, and they move in large parts. */
static void adapt_config(struct world *world, struct replica_config *config) {
    config->journal_segment_size = config->journal_segment_size_max = 128 * KB;
    config->snapshot =
        (struct replica_snapshot_limits){.log_min = (512u * KB) << world_below(world, 5)};
    config->snapshot_part_size = config->shards.piece_bytes = 256 * KB;
    config->shards.portion_bytes = 512 * KB;
    config->shards.step_bytes = MB;
    config->raft.append_bytes_max = 64 * KB;
    config->raft.tail_bytes_max = 512 * KB;
    /* As in the server. A gateway answers -OOM after this time, also if eviction goes on. */
    if (world->options->has_standalone) config->give_up_wait_us = 30 * 1000 * 1000;
    config->inflight_bytes_max = world_chance(world, 500) ? MB : 256u << world_below(world, 8);
}

/* None, one that comes before any member is full, or one that comes after. */
static uint64_t choose_maxmemory(struct world *world) {
    if (world->group > 0) return world->coordinator->groups[0].memory->maxmemory;
    if (world_chance(world, 100)) return 0;
    return world_chance(world, 300) ? BASE_BYTES + world_between(world, 2 * MB, 8 * MB)
                                    : LIMIT_MIN_BYTES;
}

void node_memory_create(struct world *world) {
    struct node_memory *memory = world->memory = memory_allocate_zeroed(sizeof(*memory));
    memory->maxmemory = choose_maxmemory(world);
    memory->return_max_us = 1000u << world_below(world, 8);
    bool are_equal = world_chance(world, 200);
    for (uint32_t id = 1; id <= world->node_count; id++) {
        memory->at[id].limit =
            LIMIT_MIN_BYTES + (are_equal ? 0 : world_below(world, LIMIT_SPREAD_BYTES));
        memory->at[id].factor_percent =
            world_between(world, FACTOR_MIN_PERCENT, FACTOR_MAX_PERCENT);
    }
    adapt_config(world, &world->replica_config);
    /* The stages choose the member that is down, and a majority has to serve without it. */
    world->fault_on[FAULT_members] = world->fault_on[FAULT_role_changes] = false;
    world->damaged_max = world_chance(world, 250) ? (world->node_count - 1) / 2 : 0;
    world->is_calm = false;
}

void node_memory_destroy(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++)
        memory_control_clear(&world->memory->at[id].process.control);
    memory_release(world->memory);
}

uint32_t node_memory_smallest(const struct world *world) {
    const struct node_memory *memory = world->memory;
    uint32_t smallest = 0;
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (!world->nodes[id].is_witness &&
            (smallest == 0 || memory->at[id].limit < memory->at[smallest].limit))
            smallest = id;
    return smallest;
}

bool node_memory_has_maxmemory(const struct world *world) {
    return world->memory->maxmemory != 0;
}

/* --- the model ------------------------------------------------------------------------------ */

static struct process *process_of(const struct node *node) {
    return &node->world->memory->at[node->id].process;
}

/* With the keys that are staged for a slot that arrives. */
static uint64_t logical_size(const struct storages *storages) {
    const struct table *table = storages->databases[0].table;
    const struct shard_state *shards = storages_shards(storages);
    uint64_t size = 0;
    for (uint32_t at = 0; table != NULL && at < table_span(table); at++)
        if (table_at(table, at) != NULL)
            size += keyspace_logical_size(storages, table_at(table, at));
    for (uint32_t i = 0; shards != NULL && i < shards->record_count; i++)
        size += shards->records[i].import.keys.size;
    return size;
}

static void count_keys(struct node *node) {
    struct process *process = process_of(node);
    struct storages *storages = replica_storages(node->replica);
    uint64_t index = replica_applied_index(node->replica);
    if (storages == process->storages && index == process->counted_index) return;
    uint64_t size = logical_size(storages) * node->world->memory->at[node->id].factor_percent / 100;
    if (size < process->allocated && storages_free_some(storages, 0)) return; /* not freed yet */
    process->storages = storages;
    process->counted_index = index;
    process->allocated = size;
}

/* New keys first take the memory that has not returned yet. */
static void update_resident(struct world *world, struct process *process) {
    bool has_returned = process->return_us != 0 && world->now_us >= process->return_us;
    if (has_returned || process->resident <= process->allocated) {
        process->resident = process->allocated;
        process->return_us = 0;
    } else if (process->return_us == 0) {
        process->return_us = world->now_us + world_between(world, 1, world->memory->return_max_us);
    }
}

static struct memory_sample measure(struct node *node) {
    struct world *world = node->world;
    struct process *process = process_of(node);
    struct replica *replica = node->replica;
    count_keys(node);
    update_resident(world, process);
    const struct raft *raft = replica_raft(replica);
    struct memory_sample sample = {
        .plan = {.process_bytes = world->memory->at[node->id].limit,
                 .maxmemory = node->is_witness ? 0 : world->memory->maxmemory},
        .data = BASE_BYTES + process->allocated,
        .counted = BASE_BYTES + process->allocated,
        .transient = raft == NULL ? 0 : raft_tail_memory(raft),
        .clients = replica_clients_memory(replica),
        .snapshot_max = UINT64_MAX,
        .is_releasing =
            process->return_us != 0 || storages_free_some(replica_storages(replica), 0)};
    sample.footprint = BASE_BYTES + process->resident + sample.transient + sample.clients;
    sample.free = (int64_t)(sample.plan.process_bytes - sample.footprint);
    return sample;
}

void node_memory_check(struct world *world, struct node *node) {
    struct memory_sample sample = measure(node);
    if (sample.free >= 0) return;
    world_violation(world, "n%u uses %llu KB, which exceeds its limit of %llu KB", node->id,
                    (unsigned long long)sample.footprint / KB,
                    (unsigned long long)sample.plan.process_bytes / KB);
}

/* --- the driver ----------------------------------------------------------------------------- */

static struct verdict admit(struct session *session, const struct command *command) {
    const struct connection *connection = session->owner;
    if (connection == NULL || (command->flags & COMMAND_DENYOOM) == 0 ||
        !process_of(&connection->world->nodes[connection->node])->control.refuses)
        return verdict_run();
    return verdict_refuse(REASON_OUT_OF_MEMORY, REPLY_NO_MEMORY);
}

static struct memory_sample look(struct node *node) {
    struct memory_sample sample = measure(node);
    memory_control_assess(&process_of(node)->control, node->replica, &sample);
    return sample;
}

static void look_for_client(const struct session *session) {
    const struct connection *connection = session->owner;
    (void)look(&connection->world->nodes[connection->node]);
}

void node_memory_configure(struct node *node, struct replica_config *config) {
    memory_control_clear(&process_of(node)->control);
    *process_of(node) = (struct process){0};
    config->planted_memory = node->world->options->planted_memory;
    config->admit = admit;
    config->look_at_memory = look_for_client;
}

static void submit_eviction(struct world *world, struct node *node, struct bytes victims) {
    const struct fullest_member *fullest = replica_fullest_member(node->replica);
    struct figures *figures = &world->result->figures;
    figures->evictions_for_maxmemory += fullest->state == MEMORY_OPEN;
    figures->evictions_for_member += fullest->state != MEMORY_OPEN && !fullest->is_estimate;
    figures->evictions_for_absent += fullest->state != MEMORY_OPEN && fullest->is_estimate;
    world_trace(world, victims.size, "n%u evicts", node->id);
    struct buffer request = {0};
    evicting_write(victims, &request);
    struct session *session = replica_client_open(node->replica, NULL, node_moment(world, node));
    size_t room = request.size;
    memcpy(session_input_room(session, &room), request.data, request.size);
    replica_client_received(node->replica, session, request.size, node_moment(world, node));
    buffer_clear(&request);
}

void node_memory_hear(struct world *world, struct node *node, struct session *session) {
    if (session->output.size == 0 && session->ending == SESSION_STAYS) return;
    world_trace(world, session->output.size, "n%u has evicted", node->id);
    replica_client_close(node->replica, session);
    memory_control_end_round(&process_of(node)->control, node->replica);
    process_of(node)->looked_us = 0;
}

static void trace_sample(struct world *world, const struct node *node,
                         const struct memory_sample *sample) {
    const struct fullest_member *fullest = replica_fullest_member(node->replica);
    world_trace(world, sample->footprint,
                "n%u memory: %llu KB counted, %lld KB free%s; n%u is %s%lld KB from full", node->id,
                (unsigned long long)sample->counted / KB, (long long)sample->free / KB,
                sample->is_releasing ? ", releasing" : "", fullest->node,
                fullest->is_estimate ? "estimated " : "",
                (long long)fullest_member_headroom(fullest) / KB);
}

static void control(struct world *world, struct node *node) {
    struct process *process = process_of(node);
    struct memory_sample sample = look(node);
    struct memory_actions actions =
        memory_control_step(&process->control, node->replica, &sample, node_moment(world, node));
    process->looked_us = world->now_us;
    process->looked_index = replica_applied_index(node->replica);
    process->was_releasing = sample.is_releasing;
    trace_sample(world, node, &sample);
    if (actions.victims.size > 0) submit_eviction(world, node, buffer_bytes(&actions.victims));
    buffer_clear(&actions.victims);
    if (actions.has_freed) control(world, node);
}

void node_memory_begin_turn(struct world *world, struct node *node) {
    struct process *process = process_of(node);
    bool is_cron = world->now_us >= process->cron_us;
    process->is_due = false;
    if (is_cron) {
        process->cron_us = world->now_us + CRON_US;
        storages_set_access_clock(replica_storages(node->replica),
                                  (uint32_t)(world->now_us / 1000000));
    }
    if (is_cron || (world->memory->maxmemory != 0 && world->now_us >= process->looked_us + LOOK_US))
        control(world, node);
}

void node_memory_end_turn(struct world *world, struct node *node) {
    struct process *process = process_of(node);
    bool has_applied = replica_applied_index(node->replica) != process->looked_index;
    process->is_due = replica_awaits_free_memory(node->replica) ||
                      (process->was_releasing && !measure(node).is_releasing) ||
                      (has_applied && world->now_us >= process->looked_us + LOOK_US);
    if (process->is_due) control(world, node);
}

/* Commands may have waited for the last measurement, so the loop does not sleep after it. */
uint64_t node_memory_due_us(const struct world *world, const struct node *node) {
    const struct process *process = &world->memory->at[node->id].process;
    if (process->is_due) return 0;
    bool returns_first = process->return_us != 0 && process->return_us < process->cron_us;
    return returns_first ? process->return_us : process->cron_us;
}
