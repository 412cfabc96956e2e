/* server_state.c: see server_state.h. */
#include "src/server/state/server_state.h"

#include "base/chunk.h"
#include "src/lua/runner.h"
#include "src/replica/state/memory_plan.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/os/memory_usage.h"
#include "src/server/state/output_limits.h"
#include "storages/effects/effects.h"

/* --- clocks -------------------------------------------------------------------------------------
 */

struct replica_moment server_moment(const struct server *server) {
    /* The wall clock is read once a turn. What went by since counts, or after a long command it
     * would seem to jump. */
    uint64_t now_us = clock_us();
    uint64_t wall_ms = server->wall_ms + (now_us - server->turn_began_us) / 1000;
    return (struct replica_moment){.now_us = now_us, .wall_ms = wall_ms};
}

/* --- statistics ---------------------------------------------------------------------------------
 */

bool server_is_cluster_mode(const struct server *server) {
    return server->cluster_mode.is_expected ||
           storages_settings(replica_storages(server->replica))->cluster_enabled != 0;
}

uint64_t rate_of(const struct rate *rate) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < HISTORY_SIZE; i++)
        sum += rate->samples[i];
    return sum / HISTORY_SIZE;
}

void rate_sample(struct rate *rate, uint64_t count, uint64_t now_us) {
    uint64_t elapsed_us = now_us - rate->last_us;
    if (rate->last_us != 0 && elapsed_us < 100000) return;
    /* After a reset of the counters the count may be below the last one. */
    uint64_t more = count > rate->last_count ? count - rate->last_count : 0;
    if (rate->last_us != 0) rate->samples[rate->at++ % HISTORY_SIZE] = more * 1000000 / elapsed_us;
    rate->last_count = count;
    rate->last_us = now_us;
}

/* Of the log's tail so much stays in memory when that is short. That and the chunk in which the
 * next entries are made are no data, and there without any: they don't count. */
enum { SHORT_TAIL_BYTES = 1 << 20, LOG_UNCOUNTED_BYTES = SHORT_TAIL_BYTES + CHUNK_SIZE };

/* The tail is there for nodes that lag a little, and gives way to data: else a small maxmemory
 * would be used up by what was written, however little of it is left. */
static bool shorten_tail(const struct server *server) {
    struct raft *raft = server->replica == NULL ? NULL : replica_raft(server->replica);
    if (raft == NULL || raft_tail_bytes(raft) <= SHORT_TAIL_BYTES) return false;
    raft_shorten_tail(raft, SHORT_TAIL_BYTES);
    return true;
}

uint64_t server_spare_tail_memory(const struct server *server) {
    const struct raft *raft = server->replica == NULL ? NULL : replica_raft(server->replica);
    uint64_t tail = raft == NULL ? 0 : raft_tail_bytes(raft);
    return tail > SHORT_TAIL_BYTES ? tail - SHORT_TAIL_BYTES : 0;
}

/* Compiled scripts give way to data too. The most recently used ones stay and are not counted:
 * a cache is always full, and would otherwise compile its scripts for every call. */
static uint64_t image_reserve(const struct server *server) {
    enum { RESERVE_MIN_BYTES = 1 << 20, SHARE_OF_MAXMEMORY = 32 };
    uint64_t share = (uint64_t)CONFIG_NUMBER(&server->config, MAXMEMORY) / SHARE_OF_MAXMEMORY;
    return share > RESERVE_MIN_BYTES ? share : RESERVE_MIN_BYTES;
}

static uint64_t images_size(const struct server *server) {
    return server->replica == NULL ? 0 : runner_images_size(replica_storages(server->replica));
}

static bool shrink_images(const struct server *server) {
    if (images_size(server) <= image_reserve(server)) return false;
    runner_shrink_images(replica_storages(server->replica), image_reserve(server));
    return true;
}

uint64_t server_backlog_memory(const struct server *server) {
    if (server->replica == NULL) return 0;
    const struct backlog *backlog =
        effects_backlog(storages_effects(replica_storages(server->replica)));
    return backlog == NULL ? 0 : backlog_memory(backlog);
}

uint64_t server_counted_memory(const struct server *server) {
    uint64_t used = server->used_memory, images = images_size(server);
    uint64_t reserve = image_reserve(server);
    uint64_t uncounted = LOG_UNCOUNTED_BYTES + (images < reserve ? images : reserve);
    uncounted += server_backlog_memory(server); /* Each eviction would add to it. */
    uncounted += server->threads_memory + server->clients_memory; /* They have their own limit. */
    return used > uncounted ? used - uncounted : 0;
}

/* Pages freed after one overshoot of maxmemory must not add to the next one. Below this size they
 * are not worth the system calls. */
enum { TRIM_FROM_BYTES = 64 << 20 };

/* An I/O thread's buffer may be twice the output that its client is charged for. So it also counts
 * among the other memory here. */
static void limit_clients(struct server *server) {
    if (server->replica == NULL) return;
    uint64_t used = server->used_memory, clients = server->clients_memory;
    struct memory_plan plan = {
        .process_bytes = server->process_memory,
        .maxmemory = (uint64_t)CONFIG_NUMBER(&server->config, MAXMEMORY),
        .lua_memory = (uint64_t)storages_settings(replica_storages(server->replica))->lua_memory,
    };
    struct client_memory_limit limit =
        client_memory_limit_of(&server->config, &plan, used > clients ? used - clients : 0);
    server->clients_memory_max = limit.total_bytes;
    replica_set_client_memory_limit(server->replica, limit);
}

/* Freed buffers may be too small for the next ones, and still count against the process's limit. */
void server_trim_memory(void *driver) {
    const struct server *server = driver;
    (void)memory_used();
    memory_limit_free_pages((server->process_memory - memory_usable(server->process_memory)) / 4);
}

void server_look_at_memory(struct server *server) {
    uint64_t max = (uint64_t)CONFIG_NUMBER(&server->config, MAXMEMORY);
    /* The threads go on meanwhile, and their buffers must not be taken for data. */
    uint64_t threads_before = io_threads_memory(server->io_threads);
    server->used_memory = memory_used();
    server->threads_memory = io_threads_memory(server->io_threads);
    if (threads_before > server->threads_memory) server->threads_memory = threads_before;
    server->clients_memory = server->replica == NULL ? 0 : replica_clients_memory(server->replica);
    if (server->used_memory > server->peak_memory) server->peak_memory = server->used_memory;
    if (max != 0 && server_counted_memory(server) > max && shorten_tail(server))
        server->used_memory = memory_used();
    if (max != 0 && server_counted_memory(server) > max && shrink_images(server))
        server->used_memory = memory_used();
    if (max != 0) memory_trim(max > TRIM_FROM_BYTES ? max : TRIM_FROM_BYTES);
    server->over_memory = max != 0 && server_counted_memory(server) > max && !server->room_is_made;
    limit_clients(server);
}

/* --- sessions of its own ------------------------------------------------------------------------
 */

struct session *server_open_session(struct server *server) {
    struct session *session = replica_client_open(server->replica, NULL, server_moment(server));
    session->server = server;
    return session;
}

void server_ask(struct server *server, struct session *own, struct bytes requests) {
    size_t size = requests.size;
    memcpy(session_input_room(own, &size), requests.data, requests.size);
    replica_client_received(server->replica, own, requests.size, server_moment(server));
}

struct session *server_propose(struct server *server, const struct bytes *args, uint32_t count) {
    struct session *session = server_open_session(server);
    struct buffer text = {0};
    buffer_append_format(&text, "*%u\r\n", count);
    for (uint32_t i = 0; i < count; i++) {
        buffer_append_format(&text, "$%zu\r\n", args[i].size);
        buffer_append_bytes(&text, args[i]);
        buffer_append_bytes(&text, BYTES("\r\n"));
    }
    server_ask(server, session, buffer_bytes(&text));
    buffer_clear(&text);
    return session;
}
