/* process_memory.c: see process_memory.h. */
#include "src/server/state/process_memory.h"

#include "base/chunk.h"
#include "base/memory.h"
#include "src/lua/runner.h"
#include "src/replica/search/search.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/os/memory_usage.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/server_state.h"
#include "storages/effects/effects.h"
#include "storages/generic/eviction.h"
#include "storages/keyspace/allowance.h"
#include "storages/snapshot/view.h"

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* --- limits ----------------------------------------------------------------------------------- */

void process_memory_read_limit(struct server *server) {
    server->process_memory = memory_within_data_limit(server->config.system_memory);
}

static uint64_t maxmemory_of(const struct server *server) {
    return (uint64_t)config_maxmemory(&server->config);
}

struct memory_plan process_memory_plan(const struct server *server) {
    const struct storages_settings *settings = storages_settings(replica_storages(server->replica));
    return (struct memory_plan){server->process_memory, maxmemory_of(server),
                                (uint64_t)settings->lua_memory};
}

struct transient_limits server_transient_limits(const struct server *server) {
    enum { WITNESS_WINDOW = 16 << 20 }; /* Its memory does not grow with its machine's. */
    const struct config *config = &server->config;
    uint64_t usable = memory_usable(server->process_memory);
    /* Deferred writes are in memory several times: sealed, in the log, and in the next batch. */
    uint64_t inflight = usable / 256 > CHUNK_SIZE ? usable / 256 : CHUNK_SIZE;
    return (struct transient_limits){
        .log_bytes = smaller((uint64_t)CONFIG_NUMBER(config, RAFT_LOG_MEMORY), usable / 32),
        .inflight_bytes = smaller((uint64_t)CONFIG_NUMBER(config, RAFT_INFLIGHT_BYTES), inflight),
        .snapshot_bytes =
            smaller((uint64_t)CONFIG_NUMBER(config, RAFT_SNAPSHOT_MEMORY), usable / 64),
        .window_bytes =
            smaller(usable / 64, config_is_witness(config) ? WITNESS_WINDOW : UINT64_MAX),
    };
}

static bool would_be_short(const struct server *server, uint64_t more_bytes) {
    const uint64_t rest_max = 64 << 20, usable = memory_usable(server->process_memory);
    return server->footprint + more_bytes > usable - smaller(usable / 8, rest_max);
}

bool server_is_short_of_memory(const struct server *server) {
    return would_be_short(server, 0);
}

/* --- measuring -------------------------------------------------------------------------------- */

/* The most recently used compiled scripts are not counted. A cache is always full, and would
 * otherwise compile its scripts for every call. */
static uint64_t image_reserve(const struct server *server) {
    enum { RESERVE_MIN_BYTES = 1 << 20, SHARE_OF_MAXMEMORY = 32 };
    uint64_t share = maxmemory_of(server) / SHARE_OF_MAXMEMORY;
    return share > RESERVE_MIN_BYTES ? share : RESERVE_MIN_BYTES;
}

static uint64_t images_size(const struct server *server) {
    return server->replica == NULL ? 0 : runner_images_size(replica_storages(server->replica));
}

uint64_t server_backlog_memory(const struct server *server) {
    if (server->replica == NULL) return 0;
    const struct backlog *backlog =
        effects_backlog(storages_effects(replica_storages(server->replica)));
    return backlog == NULL ? 0 : backlog_memory(backlog);
}

/* A third of what is free. Clients are left out, so that they cannot disconnect a replica. */
uint64_t server_backlog_share(const struct server *server) {
    uint64_t others =
        difference(server->footprint, server_backlog_memory(server) + server->clients_memory);
    return 1 + difference(memory_usable(server->process_memory), others) / 3;
}

/* What every member holds. The other parts of used_memory have limits of their own. */
static uint64_t data_memory(const struct server *server) {
    uint64_t others = server->transient_memory + server->clients_memory + server->threads_memory +
                      server->statistics.histogram_bytes;
    return difference(server->used_memory + server->arriving_memory, others);
}

uint64_t server_counted_memory(const struct server *server) {
    uint64_t images = smaller(images_size(server), image_reserve(server));
    return difference(data_memory(server), images + server->indexes.reclaimable_bytes);
}

static bool view_keeps_much(const struct server *server, struct view_memory view) {
    return view.is_partial || view.kept > server_transient_limits(server).snapshot_bytes;
}

void process_memory_measure(struct server *server) {
    struct view_memory view = {0};
    if (server->replica != NULL) {
        view = view_measure_memory(replica_storages(server->replica));
        server->clients_memory = replica_clients_memory(server->replica);
        server->arriving_memory = replica_arriving_memory(server->replica);
    }
    /* The I/O threads go on meanwhile, and their buffers must not be taken for data. */
    uint64_t threads_before = io_threads_memory(server->io_threads);
    server->used_memory = memory_used();
    server->threads_memory = io_threads_memory(server->io_threads);
    if (threads_before > server->threads_memory) server->threads_memory = threads_before;
    if (server->used_memory > server->peak_memory) server->peak_memory = server->used_memory;
    server->footprint = memory_footprint();
    if (server->footprint < server->used_memory) server->footprint = server->used_memory;
    if (server->replica != NULL)
        server->footprint += runner_heap_excess(replica_storages(server->replica));
    /* Until a flushed database has been measured, it is assumed to be all there is. Otherwise the
     * keys that replace it would be evicted. */
    if (view.is_partial) view.kept = server->used_memory;
    server->transient_memory = memory_transient() + server->ring_bytes + view.copied + view.kept;
    server->keeps_too_much = view_keeps_much(server, view) && server_is_short_of_memory(server);
}

/* Not inside a command, unlike the measurement above. */
static void measure_indexes(struct server *server) {
    struct index_report report = {0};
    if (replica_search_has_keys(server->replica))
        report = indexes_report(replica_storages(server->replica), NULL);
    server->indexes.bytes = report.memory;
    server->indexes.reclaimable_bytes = report.reclaimable_memory;
    server->indexes.expected_bytes = report.backlog_memory;
}

/* --- releasing -------------------------------------------------------------------------------- */

/* The log's tail is there for nodes that lag a little, and only uses what the data leaves of
 * maxmemory. Returns whether memory was freed. */
static bool shorten_tail(const struct server *server, uint64_t max) {
    enum { SHORT_TAIL_BYTES = 1 << 20 };
    struct raft *raft = server->replica == NULL ? NULL : replica_raft(server->replica);
    if (raft == NULL) return false;
    size_t before = raft_tail_memory(raft);
    if (server_counted_memory(server) + before > max || server_is_short_of_memory(server))
        raft_shorten_tail(raft, SHORT_TAIL_BYTES);
    return raft_tail_memory(raft) < before;
}

static bool shrink_images(const struct server *server) {
    if (images_size(server) <= image_reserve(server)) return false;
    runner_shrink_images(replica_storages(server->replica), image_reserve(server));
    return true;
}

/* Deleted values are freed in the background, unless an allocation of `bytes` needs their memory.
 * Leaves a current measurement. */
static void free_deleted_for(struct server *server, uint64_t bytes) {
    enum { ELEMENTS_PER_STEP = 8192 };
    struct storages *storages = replica_storages(server->replica);
    process_memory_measure(server);
    for (bool has_more = storages_free_some(storages, 0);
         has_more && would_be_short(server, bytes);) {
        has_more = storages_free_some(storages, ELEMENTS_PER_STEP);
        process_memory_measure(server);
    }
}

/* A snapshot loses the deleted data that it keeps only if the allocation would not fit otherwise,
 * because it then has to start again. */
static void release_snapshot_for(struct server *server, uint64_t bytes) {
    struct storages *storages = replica_storages(server->replica);
    if (server->footprint + bytes <= memory_usable(server->process_memory) ||
        !view_keeps_much(server, view_measure_memory(storages)))
        return;
    view_release_deleted(storages);
    free_deleted_for(server, bytes);
}

/* Freed pages count against the limit of the process. Scripts cannot reuse them, and they may be
 * too small for the next buffer. Call after memory_used(). */
static void return_free_pages(const struct server *server) {
    const uint64_t trim_from = 64 << 20; /* Less is not worth the system calls. */
    uint64_t max = maxmemory_of(server);
    /* Nor may those of one overshoot of maxmemory add to the next one. */
    if (max != 0) memory_trim(max > trim_from ? max : trim_from);
    memory_limit_free_pages((server->process_memory - memory_usable(server->process_memory)) / 4);
}

/* --- deciding --------------------------------------------------------------------------------- */

/* An I/O thread's buffer may be twice the output that its client is charged for. So it also counts
 * among the other memory here. */
static struct client_memory_limit limit_for_clients(struct server *server) {
    struct memory_plan plan = process_memory_plan(server);
    struct client_memory_limit limit = client_memory_limit_of(
        &server->config, &plan, difference(server->footprint, server->clients_memory));
    server->clients_memory_max = limit.total_bytes;
    return limit;
}

void server_note_client_growth(void *driver, uint64_t claimed_bytes,
                               struct client_memory_limit *limit) {
    struct server *server = driver;
    free_deleted_for(server, claimed_bytes);
    return_free_pages(server);
    *limit = limit_for_clients(server);
}

/* The buffer of the copies doubles, and the entry that causes them needs memory too. */
void server_limit_snapshot(const struct server *server) {
    uint64_t share = difference(memory_usable(server->process_memory), server->footprint) / 8;
    uint64_t least = memory_usable(server->process_memory) / 64;
    view_limit_copies(replica_storages(server->replica), share > least ? share : least);
}

/* The log has promised its room to the entry, and the entry cannot wait. That memory is taken back
 * from deleted data first, and then from replicas and clients. */
void server_make_room(void *driver, uint64_t bytes) {
    struct server *server = driver;
    uint64_t rounded = memory_round_up(bytes); /* A size class adds up to a quarter. */
    free_deleted_for(server, rounded);
    release_snapshot_for(server, rounded);
    server->footprint += rounded;
    server_limit_snapshot(server);
    struct backlog *backlog = effects_backlog(storages_effects(replica_storages(server->replica)));
    if (backlog != NULL) backlog_lower_lag_max(backlog, server_backlog_share(server));
    replica_set_client_memory_limit(server->replica, limit_for_clients(server));
    (void)memory_used();
    return_free_pages(server);
}

/* A look costs tens of microseconds, because the allocator adds up all its statistics. Far from the
 * limits it can wait longer: no process fills memory at ROOM_PER_INTERVAL. A command that reserves
 * much memory without filling it shows in the growth. */
bool process_memory_look_is_due(const struct server *server, uint64_t now_us) {
    enum { INTERVAL_US = 1000, INTERVALS_MAX = 8, ROOM_PER_INTERVAL = 32 << 20 };
    uint64_t intervals = (now_us - server->memory_looked_us) / INTERVAL_US;
    if (intervals == 0) return false;
    if (intervals >= INTERVALS_MAX || server->replica == NULL) return true;
    uint64_t room = smaller(difference(maxmemory_of(server), server->used_memory),
                            difference(memory_usable(server->process_memory), server->footprint));
    int64_t growth = storages_meter(replica_storages(server->replica))->growth;
    return room < (intervals + 1) * ROOM_PER_INTERVAL ||
           growth > server->growth_at_look + ROOM_PER_INTERVAL;
}

void server_look_at_memory(struct server *server) {
    uint64_t max = maxmemory_of(server);
    process_memory_measure(server);
    if (server->replica == NULL) return;
    measure_indexes(server);
    server->growth_at_look = storages_meter(replica_storages(server->replica))->growth;
    if (max != 0 && shorten_tail(server, max)) process_memory_measure(server);
    if (max != 0 && server_counted_memory(server) > max && shrink_images(server))
        process_memory_measure(server);
    return_free_pages(server);
    bool is_full = max != 0 && server_counted_memory(server) > max;
    const struct storages *storages = replica_storages(server->replica);
    server->room_is_made =
        eviction_is_enabled(storages) && (!is_full || eviction_has_candidate(storages));
    server->over_memory = is_full && !server->room_is_made;
    replica_set_client_memory_limit(server->replica, limit_for_clients(server));
    server_limit_snapshot(server);
    storages_meter(replica_storages(server->replica))->watch.unreported_bytes = 0;
}

static struct replica_process describe_process(const struct server *server) {
    struct memory_plan plan = process_memory_plan(server);
    struct replica_process process = {.process_bytes = plan.process_bytes,
                                      .capacity = memory_plan_capacity(&plan),
                                      .data_bytes = data_memory(server),
                                      .arriving_bytes = server->arriving_memory};
    uint64_t clients_share = memory_usable(plan.process_bytes) - process.capacity;
    uint64_t clients = difference(server->clients_memory, server->arriving_memory);
    process.local_bytes =
        difference(server->footprint,
                   process.data_bytes + process.arriving_bytes + smaller(clients, clients_share));
    return process;
}

void process_memory_report(struct server *server) {
    struct replica_process process = describe_process(server);
    replica_report_process(server->replica, &process, server_moment(server));
}

void server_measure_process(void *driver, struct replica_process *process) {
    process_memory_measure(driver);
    *process = describe_process(driver);
}
