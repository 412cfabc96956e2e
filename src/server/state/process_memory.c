/* process_memory.c: see process_memory.h. */
#include "src/server/state/process_memory.h"

#include "base/chunk.h"
#include "base/memory.h"
#include "src/lua/runner.h"
#include "src/replica/search/search.h"
#include "src/replica/state/free_memory.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/os/memory_usage.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/server_state.h"
#include "src/server/state/submission.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/key_usage.h"

/* A process dominates its host if it uses more than this share of the host's memory. */
enum { DOMINANT_HOST_SHARE = 2 };

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* --- limits ----------------------------------------------------------------------------------- */

void process_memory_read_limit(struct server *server) {
    server->system_memory = memory_monitor_latest(server->memory_monitor);
    struct system_memory *system = &server->system_memory;
    uint64_t configured = (uint64_t)CONFIG_NUMBER(&server->config, MEMORY_LIMIT);
    if (configured != 0) {
        *system = (struct system_memory){.limit = configured, .swapped = system->swapped};
    } else if (server->uses_legacy_limit) {
        system->limit = system->legacy.limit + system->legacy.swap;
        system->others = system->legacy.others;
        system->host_available += system->legacy.free_swap;
    }
    server->data_limit = memory_data_limit();
    server->process_memory = smaller(system->limit, server->data_limit);
    if (server->replica != NULL)
        replica_set_output_limits(server->replica,
                                  output_limits_of(&server->config, server->process_memory));
}

static bool may_evict_any_key(const struct server *server) {
    int64_t policy = storages_settings(replica_storages(server->replica))->maxmemory_policy;
    return policy != EVICT_NOTHING && !eviction_is_volatile(policy);
}

/* What a percentage refers to. A cache takes the real limit, and so evicts until it fits. */
static uint64_t base_of_percentage(const struct server *server) {
    if (!server->uses_legacy_limit) return server->process_memory;
    struct system_memory system = memory_monitor_latest(server->memory_monitor);
    return smaller(may_evict_any_key(server) ? system.limit : system.legacy.limit,
                   server->data_limit);
}

void process_memory_refresh_maxmemory(struct server *server) {
    if (config_is_witness(&server->config)) return;
    int64_t value = server->startup->deferred_maxmemory;
    if (value == MAXMEMORY_UNSET)
        value = storages_settings(replica_storages(server->replica))->maxmemory;
    if (value == MAXMEMORY_UNSET) value = server->startup->configured_maxmemory;
    server->config.system_memory = base_of_percentage(server);
    config_set_maxmemory(&server->config, value);
}

/* Whether writes would go on under the real limit, at which buffers and free pages are released. */
static bool fits_real_limit(const struct server *server, const struct system_memory *system) {
    enum { ELEMENT_SHARE = 4 }; /* of the limit: larger elements get no reserve */
    uint64_t releasable = server->transient_memory + server->clients_memory + memory_free_pages();
    uint64_t used = difference(server->last_look.charged_bytes, releasable);
    uint64_t reserve = memory_reserve(system->limit);
    uint64_t percent = server->config.values[CONFIG_MAXMEMORY_ROW].percent;
    if (percent != 0 && system->limit < system->legacy.limit && !may_evict_any_key(server) &&
        server_counted_memory(server) > system->limit * percent / 100)
        return false;
    if (used > system->host_total / DOMINANT_HOST_SHARE &&
        system->host_available + releasable < reserve)
        return false;
    uint64_t element = memory_largest_element(system->limit / ELEMENT_SHARE);
    if (element > MEMORY_LARGE_ELEMENT_BYTES)
        reserve += delivery_reserve(system->limit, memory_round_up(element),
                                    storages_shards(replica_storages(server->replica)) != NULL);
    return used + system->others + reserve <= system->limit;
}

/* The log shows under which limit the data were admitted, so a node that has filled up under the
 * real one gains nothing by a restart. The log's limit is unknown while a snapshot loads. */
static bool needs_legacy_limit(const struct server *server, const struct system_memory *system) {
    if (CONFIG_NUMBER(&server->config, MEMORY_LIMIT) != 0 || config_is_witness(&server->config) ||
        (server->founded_now && server->identity.joined_index == 0) ||
        replica_state(server->replica) == REPLICA_FOUNDING ||
        smaller(system->legacy.limit + system->legacy.swap, server->data_limit) <= system->limit)
        return false;
    /* A joining node has yet to see the data. */
    if (server->founded_now && !server->startup->has_served) return true;
    uint64_t logged = storages_meter(replica_storages(server->replica))->limit.process_bytes;
    if (!server->has_chosen_limit && logged != 0) {
        if (logged <= system->limit) return false;
        if (!server->startup->has_served) return true;
    }
    return !fits_real_limit(server, system);
}

void process_memory_review_limit(struct server *server) {
    if (server->has_chosen_limit && !server->uses_legacy_limit) return;
    struct system_memory system = memory_monitor_latest(server->memory_monitor);
    process_memory_refresh_maxmemory(server);
    bool is_needed = needs_legacy_limit(server, &system);
    if (is_needed != server->uses_legacy_limit) {
        server->uses_legacy_limit = is_needed;
        process_memory_read_limit(server);
        process_memory_measure(server);
    }
    unsigned long long limit_mb = server->process_memory >> 20;
    if (server->has_chosen_limit && !is_needed)
        log_line(&server->log, LOG_LEVEL_NOTICE, "This node's memory limit is now %llu MB",
                 limit_mb);
    if (!server->has_chosen_limit && server->startup->has_served && is_needed)
        log_line(
            &server->log, LOG_LEVEL_WARNING,
            "The data do not fit this node's memory limit of %llu MB. Until they do, it uses up to "
            "%llu MB, and the kernel may end it: delete keys, add memory, or set memory-limit",
            (unsigned long long)(system.limit >> 20), limit_mb);
    server->has_chosen_limit = server->startup->has_served;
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
    /* Of the usable memory. */
    enum { LOG_SHARE = 32, INFLIGHT_SHARE = 256, SNAPSHOT_SHARE = 64, WINDOW_SHARE = 64 };
    const struct config *config = &server->config;
    uint64_t usable = memory_usable(server->process_memory);
    /* Deferred writes are in memory several times: sealed, in the log, and in the next batch. */
    uint64_t inflight = usable / INFLIGHT_SHARE > CHUNK_SIZE ? usable / INFLIGHT_SHARE : CHUNK_SIZE;
    return (struct transient_limits){
        .log_bytes = smaller((uint64_t)CONFIG_NUMBER(config, RAFT_LOG_MEMORY), usable / LOG_SHARE),
        .inflight_bytes = smaller((uint64_t)CONFIG_NUMBER(config, RAFT_INFLIGHT_BYTES), inflight),
        .snapshot_bytes =
            smaller((uint64_t)CONFIG_NUMBER(config, RAFT_SNAPSHOT_MEMORY), usable / SNAPSHOT_SHARE),
        .window_bytes =
            smaller(usable / WINDOW_SHARE, config_is_witness(config) ? WITNESS_WINDOW : UINT64_MAX),
    };
}

bool server_would_be_short(const struct server *server, uint64_t bytes) {
    return memory_is_short(server->process_memory, server->footprint + bytes);
}

bool server_is_short_of_memory(const struct server *server) {
    return server_would_be_short(server, 0);
}

int64_t server_spare_memory(const struct server *server) {
    return server->free_memory - (int64_t)server->host_shortfall;
}

uint64_t server_memory_for_files(const struct server *server) {
    if (!config_is_memory_only(&server->config)) return 0;
    int64_t room = server_spare_memory(server) - (int64_t)memory_reserve(server->process_memory);
    return room > 0 ? (uint64_t)room : 1;
}

/* --- measuring -------------------------------------------------------------------------------- */

/* The most recently used compiled scripts are not counted. A cache is always full, and would
 * otherwise compile its scripts for every call. */
uint64_t server_images_reserve(const struct server *server) {
    enum { RESERVE_MIN_BYTES = 1 << 20, SHARE_OF_MAXMEMORY = 32 };
    uint64_t share = maxmemory_of(server) / SHARE_OF_MAXMEMORY;
    return share > RESERVE_MIN_BYTES ? share : RESERVE_MIN_BYTES;
}

uint64_t server_images_memory(const struct server *server) {
    return server->replica == NULL ? 0 : runner_images_size(replica_storages(server->replica));
}

uint64_t server_backlog_memory(const struct server *server) {
    if (server->replica == NULL) return 0;
    const struct backlog *backlog =
        effects_backlog(storages_effects(replica_storages(server->replica)));
    return backlog == NULL ? 0 : backlog_memory(backlog);
}

/* Clients are left out, so that they cannot disconnect a replica. */
uint64_t server_backlog_share(const struct server *server) {
    uint64_t others =
        difference(server->footprint, server_backlog_memory(server) + server->clients_memory);
    return 1 +
           difference(memory_usable(server->process_memory), others + server->delivery_reserve) /
               BACKLOG_LAG_SHARE;
}

/* What every member holds. The other parts of used_memory have limits of their own. */
static uint64_t data_memory(const struct server *server) {
    uint64_t others = server->transient_memory + server->clients_memory + server->threads_memory +
                      server->statistics.histogram_bytes;
    return difference(server->used_memory + server->arriving_memory, others);
}

uint64_t server_counted_memory(const struct server *server) {
    uint64_t images = smaller(server_images_memory(server), server_images_reserve(server));
    return difference(data_memory(server), images + server->indexes.reclaimable_bytes);
}

bool server_view_keeps_much(const struct server *server, struct view_memory view) {
    return view.is_partial || view.kept > server_transient_limits(server).snapshot_bytes;
}

/* Pages that are allocated but untouched count too: any later write, and every load, uses them. */
static void measure_free_memory(struct server *server, uint64_t allocator_bytes) {
    enum { HOST_SHORT_RESERVES = 2 }; /* A host with less free memory is short. */
    const struct system_memory *system = &server->system_memory;
    struct process_pages pages = memory_monitor_pages(server->memory_monitor);
    uint64_t used = pages.anonymous + system->swapped;
    used = (used > allocator_bytes ? used : allocator_bytes) + memory_reserved();
    /* Only a control group reports a file in memory. */
    uint64_t others = system->others > server->copy_bytes ? system->others : server->copy_bytes;
    int64_t free_bytes = (int64_t)(system->limit - others - used);
    server->untouched_memory = 0;
    if (server->data_limit < INT64_MAX) {
        uint64_t mapped = difference(pages.data, memory_retained()) + memory_reserved();
        if ((int64_t)(server->data_limit - mapped) < free_bytes) {
            free_bytes = (int64_t)(server->data_limit - mapped);
            server->untouched_memory =
                difference(mapped, allocator_bytes + memory_reserved() + memory_free_pages());
        }
    }
    server->free_memory = free_bytes;
    server->last_look.anonymous_bytes = pages.anonymous;
    server->last_look.charged_bytes = used;
    server->last_look.announced_bytes = 0;

    bool knows_host = system->host_available != 0;
    int64_t host_free = (int64_t)(system->host_available + system->anonymous - pages.anonymous);
    bool dominates_host = knows_host && used > system->host_total / DOMINANT_HOST_SHARE;
    server->host_shortfall =
        dominates_host && host_free < free_bytes ? (uint64_t)(free_bytes - host_free) : 0;
    server->host_is_short =
        knows_host &&
        host_free < HOST_SHORT_RESERVES * (int64_t)memory_reserve(server->process_memory);
}

/* Every limit that follows from the usable memory is then reached before the node is full. */
static void align_footprint(struct server *server) {
    enum { LEAD_SHARE = 8 }; /* of the reserve: they are reached this much earlier */
    int64_t margin =
        (int64_t)memory_reserve(server->process_memory) / LEAD_SHARE * (LEAD_SHARE + 1);
    int64_t footprint =
        (int64_t)memory_usable(server->process_memory) - (server_spare_memory(server) - margin);
    if (footprint > (int64_t)server->footprint) server->footprint = (uint64_t)footprint;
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
    server->used_memory = memory_used() + server->copy_bytes;
    server->threads_memory = io_threads_memory(server->io_threads);
    if (threads_before > server->threads_memory) server->threads_memory = threads_before;
    if (server->used_memory > server->peak_memory) {
        server->peak_memory = server->used_memory;
        server->peak_wall_ms = server->wall_ms;
    }
    server->footprint = memory_footprint();
    measure_free_memory(server, server->footprint);
    if (server->footprint < server->used_memory) server->footprint = server->used_memory;
    if (server->replica != NULL) {
        server->footprint += runner_heap_excess(replica_storages(server->replica));
        uint64_t element = memory_largest_element(replica_reserved_element_max(server->replica));
        server->delivery_reserve = replica_delivery_reserve(server->replica, element);
    }
    align_footprint(server);
    /* Until a flushed database has been measured, it is assumed to be all there is. Otherwise the
     * keys that replace it would be evicted. */
    if (view.is_partial) view.kept = server->used_memory;
    server->transient_memory =
        memory_transient() + server->ring_bytes + server->copy_bytes + view.copied + view.kept;
    server->keeps_too_much =
        server_view_keeps_much(server, view) && server_is_short_of_memory(server);
}

void process_memory_measure_indexes(struct server *server) {
    struct index_report report = {0};
    if (replica_search_has_keys(server->replica))
        report = indexes_report(replica_storages(server->replica), NULL);
    server->indexes.bytes = report.memory;
    if (server->indexes.reclaimable_bytes != report.reclaimable_memory)
        server->indexes.reclaimed_us = server->turn_began_us;
    server->indexes.reclaimable_bytes = report.reclaimable_memory;
    server->indexes.expected_bytes = report.backlog_memory;
}

/* --- reporting -------------------------------------------------------------------------------- */

void process_memory_read_usage(const struct server *server, struct memory_usage *usage) {
    memory_usage_read(usage);
    usage->allocated += server->copy_bytes;
    usage->active += server->copy_bytes;
    usage->resident += server->copy_bytes;
    usage->resident_set =
        memory_monitor_pages(server->memory_monitor).resident + server->copy_bytes;
}

enum memory_condition server_memory_condition(const struct server *server) {
    const struct fullest_member *fullest = replica_fullest_member(server->replica);
    if (fullest->state == MEMORY_OPEN)
        return fullest_member_is_low(fullest) ? MEMORY_IS_LOW : MEMORY_IS_OK;
    if (replica_evicts_for_fullest(server->replica)) return MEMORY_IS_EVICTING;
    return fullest->state == MEMORY_FULL ? MEMORY_IS_FULL : MEMORY_IS_EXHAUSTED;
}

/* The line has to reach the file before the kernel ends the process. */
void process_memory_warn_of_loading(const struct server *server, uint64_t bytes, bool *has_warned) {
    int64_t free_bytes = server->free_memory - (int64_t)bytes;
    if (*has_warned || memory_state_of(server->process_memory, free_bytes) == MEMORY_OPEN) return;
    *has_warned = true;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Loading has used nearly all of this node's %llu MB. If the node ends now, start it "
             "with more memory or with swap",
             (unsigned long long)(server->process_memory >> 20));
    log_flush();
}

const char *memory_condition_name(enum memory_condition condition) {
    static const char *const names[] = {"ok", "low", "evicting", "full", "exhausted"};
    return names[condition];
}

struct memory_sample process_memory_sample(const struct server *server) {
    return (struct memory_sample){.plan = process_memory_plan(server),
                                  .footprint = server->footprint,
                                  .data = data_memory(server),
                                  .counted = server_counted_memory(server),
                                  .transient = server->transient_memory,
                                  .clients = server->clients_memory,
                                  .threads = server->threads_memory,
                                  .arriving = server->arriving_memory,
                                  .free = server->free_memory,
                                  .untouched = server->untouched_memory,
                                  .host_shortfall = server->host_shortfall,
                                  .delivery_reserve = server->delivery_reserve,
                                  .snapshot_max = server_transient_limits(server).snapshot_bytes,
                                  .indexes = server->indexes.bytes,
                                  .reclaimable = server->indexes.reclaimable_bytes,
                                  .reclaimable_age_us =
                                      server->turn_began_us - server->indexes.reclaimed_us,
                                  .unindexed = server->indexes.expected_bytes,
                                  .host_is_short = server->host_is_short,
                                  .is_releasing = server->is_releasing,
                                  .policy_may_change = server->startup->has_edits};
}

/* The allocator's own thread may still be returning freed pages, which then count neither as free
 * nor as its pages. Other uses of memory look the same, so a full node waits only briefly. */
static bool awaits_freed_pages(struct server *server) {
    enum { MISSING_BYTES = 2 << 20, WAIT_US = 1000 * 1000 };
    struct last_look *last = &server->last_look;
    int64_t bytes = server->free_memory + (int64_t)memory_footprint();
    bool is_missing = bytes < last->settled_bytes - MISSING_BYTES;
    bool is_full =
        memory_state_of(server->process_memory,
                        server->free_memory - (int64_t)server->delivery_reserve) != MEMORY_OPEN;
    if (is_full && is_missing && server->turn_began_us - last->settled_us < WAIT_US) return true;
    if (!is_full || is_missing || bytes > last->settled_bytes) last->settled_bytes = bytes;
    last->settled_us = server->turn_began_us;
    return false;
}

static void end_eviction(void *context, struct bytes reply) {
    (void)reply;
    struct server *server = context;
    memory_control_end_round(&server->memory_control, server->replica);
    server->memory_looked_us = 0;
}

void process_memory_control(struct server *server) {
    struct memory_actions actions;
    do {
        struct memory_sample sample = process_memory_sample(server);
        sample.is_releasing |= awaits_freed_pages(server);
        actions = memory_control_step(&server->memory_control, server->replica, &sample,
                                      server_moment(server));
        if (actions.has_freed) process_memory_measure(server);
    } while (actions.has_freed);
    const struct bytes args[] = {BYTES("raft"), BYTES("evict"), buffer_bytes(&actions.victims)};
    if (actions.victims.size > 0) server_submit(server, args, COUNT_OF(args), end_eviction, server);
    buffer_clear(&actions.victims);
}

void process_memory_report_room(struct server *server) {
    struct memory_sample sample = process_memory_sample(server);
    memory_control_report_room(&server->memory_control, server->replica, &sample, clock_us());
}

void server_measure_process(void *driver, struct replica_process *process) {
    struct server *server = driver;
    process_memory_measure(server);
    struct memory_sample sample = process_memory_sample(server);
    *process = memory_describe_process(server->replica, &sample);
}
