/* memory_release.c: see memory_release.h. The table `steps` has the order.
 *
 * A SHARE of N is one Nth: of the free memory, unless its name or a comment says otherwise. */
#include "src/server/state/memory_release.h"

#include <stdlib.h>

#include "base/memory.h"
#include "src/lua/runner.h"
#include "src/replica/consensus/held_writes.h"
#include "src/replica/state/free_memory.h"
#include "src/server/os/fragmentation.h"
#include "src/server/os/memory_usage.h"
#include "src/server/peer/peers.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/server_state.h"
#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/scripts/scripts.h"

/* No process fills memory faster than ROOM_PER_INTERVAL bytes in one interval. */
enum { LOOK_INTERVAL_US = 1000, ROOM_PER_INTERVAL = 32 << 20 };

static uint64_t difference(uint64_t from, uint64_t amount) {
    return from > amount ? from - amount : 0;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

static struct storages *storages_of(const struct server *server) {
    return replica_storages(server->replica);
}

static uint64_t maxmemory_of(const struct server *server) {
    return (uint64_t)config_maxmemory(&server->config);
}

static uint64_t reserve_of(const struct server *server) {
    return memory_reserve(server->process_memory);
}

static uint64_t spare_of(const struct server *server) {
    int64_t spare = server_spare_memory(server) - (int64_t)server->delivery_reserve;
    return spare < 0 ? 0 : (uint64_t)spare;
}

static bool is_under_pressure(const struct server *server) {
    struct memory_sample sample = process_memory_sample(server);
    return memory_is_under_pressure(server->replica, &sample);
}

/* A buffer's limit, lowered to a share of the free memory. */
static uint64_t within_free(const struct server *server, uint64_t limit, uint64_t share) {
    return smaller(limit, larger(spare_of(server) / share, BUFFER_MINIMUM_BYTES));
}

/* --- the steps -------------------------------------------------------------------------------- */

/* Each step gets the bytes that are about to be allocated, and returns whether it has freed any. */

/* Deleted values are freed in the background, unless an allocation needs their memory. */
static bool free_deleted_values(struct server *server, uint64_t bytes) {
    enum { ELEMENTS_PER_STEP = 8192 };
    bool has_more = bytes > 0 && storages_free_some(storages_of(server), 0);
    while (has_more && server_would_be_short(server, bytes)) {
        has_more = storages_free_some(storages_of(server), ELEMENTS_PER_STEP);
        process_memory_measure(server);
    }
    return false; /* The measurement is current. */
}

/* The log's tail is there for nodes that lag a little, and only uses what the data leaves of
 * maxmemory. */
static bool shorten_tail(struct server *server, uint64_t bytes) {
    (void)bytes;
    struct raft *raft = replica_raft(server->replica);
    if (raft == NULL) return false;
    uint64_t max = maxmemory_of(server), before = raft_tail_memory(raft);
    if ((max != 0 && server_counted_memory(server) + before > max) ||
        server_is_short_of_memory(server) || is_under_pressure(server))
        raft_shorten_tail(raft, BUFFER_MINIMUM_BYTES);
    return raft_tail_memory(raft) < before;
}

static bool limit_entries(struct server *server, uint64_t bytes) {
    (void)bytes;
    enum { LAG_BYTES = 16 << 20, INFLIGHT_SHARE = 32, WINDOW_SHARE = 16, LAG_SHARE = 8 };
    struct transient_limits limits = server_transient_limits(server);
    replica_set_buffer_limits(
        server->replica,
        (struct replica_buffer_limits){
            .inflight_bytes = within_free(server, limits.inflight_bytes, INFLIGHT_SHARE),
            .window_bytes = within_free(server, limits.window_bytes, WINDOW_SHARE),
            .lag_bytes = within_free(server, LAG_BYTES, LAG_SHARE)});
    return false;
}

/* Messages for a node that does not read are repeated, and pile up. These limits need no minimum,
 * because an empty queue accepts any message. */
static bool limit_shard_queues(struct server *server, uint64_t bytes) {
    (void)bytes;
    enum { EACH_SHARE = 8, ALL_SHARE = 3 };
    if (server->peers == NULL) return false;
    uint64_t spare = spare_of(server);
    peers_limit_shard_queues(server->peers,
                             (struct shard_queue_limits){
                                 .each_bytes = smaller(SHARD_QUEUE_BYTES_MAX, spare / EACH_SHARE),
                                 .all_bytes = smaller(SHARD_QUEUES_BYTES_MAX, spare / ALL_SHARE)});
    return false;
}

static bool drop_compiled_scripts(struct server *server, uint64_t bytes) {
    (void)bytes;
    enum { KEPT_SHARE = 8, ROOM_SHARE = 4 /* of the free memory and their own */ };
    storages_script_watch(storages_of(server))->images_room = larger(
        (server_images_memory(server) + spare_of(server)) / ROOM_SHARE, BUFFER_MINIMUM_BYTES);
    uint64_t max = maxmemory_of(server),
             kept = within_free(server, server_images_reserve(server), KEPT_SHARE);
    bool is_due = (max != 0 && server_counted_memory(server) > max) || is_under_pressure(server);
    if (!is_due || server_images_memory(server) <= kept) return false;
    runner_shrink_images(storages_of(server), kept);
    return true;
}

/* A snapshot loses the deleted data that it keeps only if the allocation would not fit otherwise,
 * because it then has to start again. */
static bool release_snapshot(struct server *server, uint64_t bytes) {
    if (bytes == 0 || server->footprint + bytes <= memory_usable(server->process_memory) ||
        !server_view_keeps_much(server, view_measure_memory(storages_of(server))))
        return false;
    view_release_deleted(storages_of(server));
    process_memory_measure(server); /* Long elements are freed at once. */
    return free_deleted_values(server, bytes);
}

/* Returns whether the pass goes on. Not while a snapshot is loaded: its reader holds an item
 * between iterations. */
static bool move_values(struct server *server, uint64_t urgent_from) {
    if (replica_is_unloaded(server->replica) ||
        replica_snapshot_status(server->replica).phase <= REPLICA_SNAPSHOT_LOADING)
        return false;
    struct defragmenter_input input = {clock_us(), server->used_memory, urgent_from};
    return defragmenter_step(&server->defragmenter, storages_of(server), input);
}

/* The closer the node is to being full, the less waste is worth a pass. */
static uint64_t urgent_waste(const struct server *server) {
    enum { RESERVE_SHARE = 8, ROOM_SHARE = 2 /* of what is free above the reserve */ };
    uint64_t room = difference(spare_of(server), reserve_of(server));
    if (replica_fullest_member(server->replica)->state != MEMORY_OPEN) room = 0;
    return larger(reserve_of(server) / RESERVE_SHARE +
                      smaller(room, reserve_of(server)) / ROOM_SHARE,
                  BUFFER_MINIMUM_BYTES);
}

static bool defragment(struct server *server, uint64_t bytes) {
    (void)bytes;
    bool is_urgent = is_under_pressure(server), was_in_pass = server->defragmenter.is_in_pass;
    bool goes_on = move_values(server, is_urgent ? urgent_waste(server) : 0);
    server->is_releasing |= is_urgent && goes_on;
    return is_urgent || (was_in_pass && !goes_on);
}

/* The allocator counts the free blocks in its cache as used. They take about 1 MB, which would
 * leave no room for keys below a small maxmemory. */
static bool flush_allocator_cache(struct server *server, uint64_t bytes) {
    (void)bytes;
    const uint64_t small_limit = 4 << 20;
    uint64_t max = maxmemory_of(server);
    if (max == 0 || max > small_limit || server_counted_memory(server) <= max) return false;
    fragmentation_flush_cache();
    return true;
}

/* Freed pages count against the limit of the process. Scripts cannot reuse them, and they may be
 * too small for the next buffer. Nor may those of one overshoot of maxmemory add to the next one.
 */
static bool return_free_pages(struct server *server, uint64_t bytes) {
    const uint64_t trim_from = 64 << 20; /* Less is not worth the system calls. */
    /* Free pages may take a share of what the plan leaves unused, of maxmemory, and of what is
     * free. */
    enum { UNUSED_SHARE = 4, MAXMEMORY_SHARE = 2, FREE_SHARE = 16 };
    uint64_t kept = (server->process_memory - memory_usable(server->process_memory)) / UNUSED_SHARE;
    uint64_t max = larger(maxmemory_of(server), trim_from), pages = memory_free_pages();
    if (maxmemory_of(server) != 0 && memory_footprint() + pages > max + max / MAXMEMORY_SHARE)
        kept = smaller(kept, max / MAXMEMORY_SHARE);
    kept = smaller(kept,
                   larger(difference(spare_of(server), bytes) / FREE_SHARE, BUFFER_MINIMUM_BYTES));
    /* An absent member is judged by this node's pages. */
    if (server->host_is_short ||
        (replica_fullest_member(server->replica)->is_estimate && is_under_pressure(server)))
        kept = BUFFER_MINIMUM_BYTES;
    if (pages <= kept) return false;
    memory_give_back();
    return true;
}

/* The buffer of the copies doubles, and the entry that causes them needs memory too. */
static void limit_copies(const struct server *server, uint64_t bytes) {
    enum { ROOM_SHARE = 8 }; /* of the usable memory that is left */
    enum { FLOOR_USABLE_SHARE = 64, FLOOR_FREE_SHARE = 4 };
    uint64_t usable = memory_usable(server->process_memory);
    uint64_t share = difference(usable, server->footprint + bytes) / ROOM_SHARE;
    uint64_t least = within_free(server, usable / FLOOR_USABLE_SHARE, FLOOR_FREE_SHARE);
    view_limit_copies(storages_of(server), larger(share, least));
}

static bool limit_snapshot(struct server *server, uint64_t bytes) {
    limit_copies(server, bytes);
    return false;
}

/* Deletions and messages fill the backlog, and a full node does not refuse those. */
static bool drop_lagging_replicas(struct server *server, uint64_t bytes) {
    enum { SIZE_SHARE = 4 }; /* of the free memory and the backlog's own */
    struct backlog *backlog = effects_backlog(storages_effects(storages_of(server)));
    if (backlog == NULL) return false;
    uint64_t held = backlog_memory(backlog);
    uint64_t size = (uint64_t)CONFIG_NUMBER(&server->config, REPL_BACKLOG_SIZE);
    backlog_set_size(
        backlog, smaller(larger(size, BACKLOG_SIZE_MIN), (held + spare_of(server)) / SIZE_SHARE));
    if (bytes > 0)
        backlog_lower_lag_max(
            backlog, 1 + difference(server_backlog_share(server), 1 + bytes / BACKLOG_LAG_SHARE));
    return backlog_memory(backlog) < held;
}

/* An I/O thread's buffer may be twice the output that its client is charged for. So it also counts
 * among the other memory here. A full node must still serve the clients that delete keys, so
 * its connections and one large reply may take half of what is free, or what the largest element
 * needs. */
static struct client_memory_limit limit_for_clients(struct server *server, uint64_t bytes) {
    enum { BYTES_PER_CONNECTION = 4 << 10, LEAST_PROCESS_SHARE = 64 };
    enum { UNTOUCHED_RESERVE_SHARE = 3 }; /* which not even the largest element may take */
    enum { READ_RESERVE_SHARE = 4 };      /* which no read may take, whatever other clients hold */
    struct memory_plan plan = process_memory_plan(server);
    uint64_t clients = difference(server->clients_memory, replica_owed_memory(server->replica));
    int64_t spare = server_spare_memory(server);
    uint64_t all = difference(clients + (spare < 0 ? 0 : (uint64_t)spare), bytes), half = all / 2;
    uint64_t element =
        smaller(server->delivery_reserve + delivery_share_of_reserve(plan.process_bytes),
                difference(all, reserve_of(server) / UNTOUCHED_RESERVE_SHARE));
    uint64_t least =
        plan.process_bytes / LEAST_PROCESS_SHARE + server->client_count * BYTES_PER_CONNECTION;
    struct client_memory_limit limit = client_memory_limit_of(
        &server->config, &plan, difference(server->footprint + bytes, clients),
        smaller(least, larger(half, BUFFER_MINIMUM_BYTES)));
    if (!limit.is_configured)
        limit.largest_bytes =
            larger(limit.largest_bytes, difference(larger(half, element), limit.total_bytes));
    int64_t free_bytes = server->free_memory - (int64_t)reserve_of(server) / READ_RESERVE_SHARE;
    limit.free_bytes = larger(free_bytes < 0 ? 0 : (uint64_t)free_bytes, 1);
    server->clients_memory_max = limit.total_bytes;
    return limit;
}

static bool evict_clients(struct server *server, uint64_t bytes) {
    replica_set_client_memory_limit(server->replica, limit_for_clients(server, bytes));
    return replica_clients_memory(server->replica) < server->clients_memory;
}

/* The gate stops well above this threshold, unless the others did not know of these writes. Smaller
 * writes fit in the reserve. */
static bool drop_held_writes(struct server *server, uint64_t bytes) {
    enum { THRESHOLD_SHARE = 3, SMALLEST_SHARE = 4 }; /* of the reserve */
    uint64_t reserve = reserve_of(server);
    if (server->free_memory >= (int64_t)(bytes + reserve / THRESHOLD_SHARE) ||
        !replica_drop_held_writes(server->replica, reserve / SMALLEST_SHARE))
        return false;
    memory_give_back();
    return true;
}

/* The end of the process would drop every client's replies. `bytes` was rounded up by as much as a
 * quarter. */
static bool evict_spared_clients(struct server *server, uint64_t bytes) {
    enum { RESERVE_SHARE = 8, ROUNDING_SHARE = 4 /* of the size before it was rounded */ };
    uint64_t unrounded = bytes / (ROUNDING_SHARE + 1) * ROUNDING_SHARE;
    int64_t missing =
        (int64_t)(reserve_of(server) / RESERVE_SHARE + unrounded) - server->free_memory;
    if (missing <= 0) return false;
    replica_evict_spared_clients(server->replica, (uint64_t)missing);
    return replica_clients_memory(server->replica) < server->clients_memory;
}

/* In ascending order of what is safe. */
enum moment { IN_COMMAND, BETWEEN_COMMANDS, BETWEEN_ITERATIONS };

/* Keys come last, and the leader evicts them (src/replica/memory/control.h). */
static const struct step {
    bool (*release)(struct server *server, uint64_t bytes);
    enum moment safe_from;
    uint32_t buffers; /* that it limits to no less than BUFFER_MINIMUM_BYTES */
} steps[] = {
    {free_deleted_values, IN_COMMAND, 0},
    {shorten_tail, BETWEEN_COMMANDS, 1},
    {limit_entries, BETWEEN_COMMANDS, 3},
    {limit_shard_queues, BETWEEN_COMMANDS, 0},
    {drop_compiled_scripts, BETWEEN_COMMANDS, 1},
    {release_snapshot, IN_COMMAND, 0},
    {defragment, BETWEEN_ITERATIONS, 0},
    {flush_allocator_cache, BETWEEN_COMMANDS, 0},
    {return_free_pages, IN_COMMAND, 1},
    {limit_snapshot, IN_COMMAND, 1},
    {drop_lagging_replicas, IN_COMMAND, 0},
    {evict_clients, IN_COMMAND, 1},
    {return_free_pages, IN_COMMAND, 0}, /* those of the clients */
    {drop_held_writes, IN_COMMAND, 0},
    {evict_spared_clients, IN_COMMAND, 0},
};

uint64_t memory_release_minimums(void) {
    uint64_t buffers = 0;
    for (size_t i = 0; i < COUNT_OF(steps); i++)
        buffers += steps[i].buffers;
    return buffers * BUFFER_MINIMUM_BYTES;
}

/* Requires a current measurement, and leaves one. */
static void release_memory(struct server *server, enum moment moment, uint64_t bytes) {
    for (const struct step *step = steps; step < steps + COUNT_OF(steps); step++)
        if (moment >= step->safe_from && step->release(server, bytes))
            process_memory_measure(server);
}

/* --- looks ------------------------------------------------------------------------------------ */

static void look(struct server *server, enum moment moment) {
    process_memory_measure(server);
    if (server->replica == NULL) return;
    struct storages *storages = storages_of(server);
    struct meter *meter = storages_meter(storages);
    process_memory_review_limit(server);
    process_memory_refresh_maxmemory(server);
    process_memory_measure_indexes(server);
    if (moment == BETWEEN_ITERATIONS) {
        server->last_look.maxmemory = storages_settings(storages)->maxmemory;
        server->last_look.level = storages_level(storages);
        server->last_look.intake = meter->intake;
        server->is_releasing = storages_free_some(storages, 0);
    }
    server->last_look.growth = meter->growth;
    meter->watch.unreported_bytes = 0;
    release_memory(server, moment, 0);
    struct memory_sample sample = process_memory_sample(server);
    memory_control_assess(&server->memory_control, server->replica, &sample);
}

void server_look_at_memory(struct server *server) {
    look(server, BETWEEN_COMMANDS);
}

void server_tend_memory(struct server *server) {
    look(server, BETWEEN_ITERATIONS);
}

/* A look costs tens of microseconds, because the allocator adds up all its statistics. Far from the
 * limits it can wait longer. A command that reserves
 * much memory without filling it shows in the growth. */
bool maxmemory_look_is_due(const struct server *server, uint64_t now_us) {
    enum { INTERVALS_MAX = 8 };
    uint64_t intervals = (now_us - server->memory_looked_us) / LOOK_INTERVAL_US;
    if (intervals == 0) return false;
    if (intervals >= INTERVALS_MAX || server->replica == NULL) return true;
    uint64_t room = smaller(difference(maxmemory_of(server), server->used_memory),
                            difference(memory_usable(server->process_memory), server->footprint));
    return room < (intervals + 1) * ROOM_PER_INTERVAL ||
           storages_meter(storages_of(server))->growth >
               server->last_look.growth + ROOM_PER_INTERVAL;
}

/* A change of the free memory that is worth a look. */
static uint64_t large_change(const struct server *server) {
    enum { ROOM_SHARE = 16 }; /* of what is left before a member is full */
    const struct fullest_member *fullest = replica_fullest_member(server->replica);
    uint64_t room = difference(spare_of(server), reserve_of(server));
    int64_t least = fullest_member_headroom(fullest);
    if (fullest->node != 0) room = smaller(room, least < 0 ? 0 : (uint64_t)least);
    return larger(room / ROOM_SHARE, ALLOWANCE_MINIMUM_BYTES);
}

bool free_memory_look_is_due(struct server *server, uint64_t now_us) {
    enum { UNWATCHED_SHARE = 2 };             /* which may be filled between two checks */
    enum { UNMEASURED_GROWTH_MAX = 8 << 20 }; /* or shrink_watch.h would miss a brief peak */
    struct last_look *last = &server->last_look;
    const struct meter *meter = storages_meter(storages_of(server));
    if (storages_settings(storages_of(server))->maxmemory != last->maxmemory) return true;
    /* A new cluster must have its memory limit in the log before the first command. */
    if (storages_level(storages_of(server)) != last->level) return true;
    if (meter->growth - last->growth > UNMEASURED_GROWTH_MAX) return true;
    bool has_deleted = storages_free_some(storages_of(server), 0);
    if ((server->is_releasing && !has_deleted) || replica_awaits_free_memory(server->replica))
        return true;
    uint64_t intervals = larger(spare_of(server) / ROOM_PER_INTERVAL / UNWATCHED_SHARE, 1);
    bool is_early = now_us - last->checked_us < intervals * LOOK_INTERVAL_US;
    if (is_early && meter->intake - last->intake < ALLOWANCE_MINIMUM_BYTES) return false;
    uint64_t change = large_change(server), index = replica_applied_index(server->replica);
    if (meter->intake - last->intake > change ||
        (uint64_t)llabs(meter->growth - last->growth) > change)
        return true;
    bool loads = replica_state(server->replica) == REPLICA_RECOVERING ||
                 replica_is_unloaded(server->replica);
    if (is_early) return false;
    last->checked_us = now_us;
    if (index == last->checked_index && !loads && !server->is_releasing) return false;
    last->checked_index = index;
    if (is_under_pressure(server)) return true;
    uint64_t anonymous = memory_monitor_pages(server->memory_monitor).anonymous;
    return (uint64_t)llabs((int64_t)(anonymous - last->anonymous_bytes)) > change;
}

/* --- for the snapshot and the replica --------------------------------------------------------- */

void server_limit_snapshot(const struct server *server) {
    limit_copies(server, 0);
}

bool server_snapshot_lacks_memory(const struct server *server) {
    enum { RING_SHARE = 4 };
    return server->keeps_too_much ||
           server->ring_bytes > within_free(server, UINT64_MAX, RING_SHARE);
}

void server_note_client_growth(void *driver, uint64_t claimed_bytes,
                               struct client_memory_limit *limit) {
    struct server *server = driver;
    process_memory_measure(server);
    (void)free_deleted_values(server, larger(claimed_bytes, 1));
    if (return_free_pages(server, claimed_bytes)) process_memory_measure(server);
    *limit = limit_for_clients(server, 0);
}

/* The log has promised its room to the entry, and the entry cannot wait. Far from the limit, a
 * measurement for each megabyte would only slow the apply down. */
void server_make_room(void *driver, uint64_t bytes) {
    enum { UNMEASURED_SHARE = 64 }; /* of the usable memory that is left */
    struct server *server = driver;
    uint64_t rounded = memory_round_up(larger(bytes, 1)); /* A size class adds up to a quarter. */
    uint64_t room = difference(memory_usable(server->process_memory), server->footprint);
    server->last_look.announced_bytes += larger(rounded, GROWTH_WATCH_STEP_BYTES);
    if (server->last_look.announced_bytes < room / UNMEASURED_SHARE) return;
    process_memory_measure(server);
    release_memory(server, IN_COMMAND, rounded);
    if (storages_meter(storages_of(server))->limit.process_bytes > server->process_memory)
        process_memory_warn_of_loading(server, rounded, &server->last_look.has_warned_of_log);
}

/* The apply waits, because the next command may need the memory that defragmenting gains. A node
 * that simply has less than the log expects measures only once a millisecond. */
void server_expect_room(void *driver, int64_t bytes) {
    enum { SLACK_SHARE = 6, SLACK_BUFFERS = 2 }; /* The node may lack this much of `bytes`. */
    enum { WASTE_SHARE = 8 };                    /* Less is not worth a pass. */
    struct server *server = driver;
    struct last_look *last = &server->last_look;
    int64_t wanted = bytes / SLACK_SHARE * (SLACK_SHARE - 1) +
                     memory_threshold(server->process_memory, MEMORY_EXHAUSTED) -
                     SLACK_BUFFERS * (int64_t)BUFFER_MINIMUM_BYTES;
    if (LIKELY(server->free_memory >= wanted)) return;
    if (wanted < last->expected_bytes + BUFFER_MINIMUM_BYTES &&
        clock_us() - last->expected_us < LOOK_INTERVAL_US)
        return;
    process_memory_measure(server);
    (void)free_deleted_values(server, (uint64_t)(wanted < 1 ? 1 : wanted));
    for (bool goes_on = true;
         goes_on && server->free_memory + (int64_t)memory_free_pages() < wanted;) {
        goes_on = move_values(server, larger(spare_of(server) / WASTE_SHARE, urgent_waste(server)));
        process_memory_measure(server);
    }
    last->expected_bytes = wanted;
    last->expected_us = clock_us();
}
