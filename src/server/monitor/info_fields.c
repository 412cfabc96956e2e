/* info_fields.c: see info_fields.h. A row is a field; a field whose value is a constant says in its
 * row why that is the truth. Names are Redis's (and RedisRaft's in "Raft"), so that tools find what
 * they look for; what cannot be true is left out (docs/reference/info.md). */
#include "src/server/monitor/info_fields.h"

#include <math.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "base/number.h"
#include "base/printable.h"
#include "src/lua/runner.h"
#include "src/replica/agent/agent.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/free_memory.h"
#include "src/server/client/appearance.h"
#include "src/server/client/client.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/status.h"
#include "src/server/config/config_file.h"
#include "src/server/config/daemon.h"
#include "src/server/history/history.h"
#include "src/server/monitor/elections.h"
#include "src/server/monitor/halt_log.h"
#include "src/server/monitor/hotkeys.h"
#include "src/server/monitor/observer.h"
#include "src/server/monitor/source_info.h"
#include "src/server/net/credentials.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/version.h"
#include "src/server/peer/watchdog.h"
#include "src/server/persistence/import.h"
#include "src/server/persistence/saver.h"
#include "src/server/persistence/unsynced.h"
#include "src/server/psync/handover.h"
#include "src/server/psync/link.h"
#include "src/server/psync/min_replicas.h"
#include "src/server/psync/psync.h"
#include "src/server/replication/source.h"
#include "src/server/search/search_info.h"
#include "src/server/shards/shard_overview.h"
#include "src/server/shards/shard_replies.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/volumes.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/command/module_table.h"
#include "storages/core/command/restrictions.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/subscribers/emitter.h"
#include "storages/generic/enabled_modules.h"

#define CONSTANT(spelling, value, reason)                                                          \
    { .name = (spelling), .constant = (value), .why = (reason) }
#define SLOW_NUMBER(spelling, function, reason)                                                    \
    { .name = (spelling), .number = (function), .why = (reason) }
#define NUMBER(spelling, function)                                                                 \
    { .name = (spelling), .number = (function) }
#define TEXT(spelling, function)                                                                   \
    { .name = (spelling), .text = (function) }
#define LINES(function)                                                                            \
    { .text = (function) }
#define CHOICE(function)                                                                           \
    { .choose = (function) }
#define FIELDS(list)                                                                               \
    { (list), COUNT_OF(list) }

/* A number function in one line. */
#define DEFINE_NUMBER(function, expression)                                                        \
    static uint64_t function(const struct info_facts *facts __attribute__((unused))) {             \
        return (uint64_t)(expression);                                                             \
    }

/* These three avoid printf(), which would take a third of INFO's time. */
static void append_text(struct buffer *out, const char *text) {
    buffer_append_bytes(out, bytes_of_text(text));
}

static void append_integer(struct buffer *out, int64_t value) {
    char text[NUMBER_TEXT_MAX];
    buffer_append(out, text, number_print_i64(text, value));
}

/* As "%.2f", for a value that is not negative. The product is exact in a long double. */
static void append_fraction(struct buffer *out, double value) {
    int64_t hundredths = llrintl((long double)value * 100);
    append_integer(out, hundredths / 100);
    char rest[] = {'.', (char)('0' + hundredths / 10 % 10), (char)('0' + hundredths % 10)};
    buffer_append(out, rest, sizeof(rest));
}

static void append_human(struct buffer *out, uint64_t bytes) {
    static const char *const units[] = {"B", "K", "M", "G", "T"};
    double value = (double)bytes;
    size_t unit = 0;
    while (value >= 1024 && unit + 1 < COUNT_OF(units)) {
        value /= 1024;
        unit++;
    }
    if (unit == 0)
        append_integer(out, (int64_t)bytes);
    else
        append_fraction(out, value);
    append_text(out, units[unit]);
}

static void append_ratio(struct buffer *out, uint64_t part, uint64_t whole) {
    append_fraction(out, whole == 0 ? 0.0 : (double)part / (double)whole);
}

/* --- Server ---------------------------------------------------------------------------------- */

static void print_system(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s %s %s", facts->system.sysname, facts->system.release,
                         facts->system.machine);
}
static void print_redis_version(const struct info_facts *facts, struct buffer *out) {
    append_text(out, appearance_redis_version(facts->server));
}
static void print_mode(const struct info_facts *facts, struct buffer *out) {
    append_text(out,
                appearance_is_cluster(facts->server, facts->client) ? "cluster" : "standalone");
}
static void print_commit(const struct info_facts *facts, struct buffer *out) {
    (void)facts;
    append_text(out, version_commit());
}
static void print_run_id(const struct info_facts *facts, struct buffer *out) {
    append_text(out, facts->server->run_id);
}
static void print_executable(const struct info_facts *facts, struct buffer *out) {
    (void)facts;
    static char path[4096];
    static ssize_t size;
    if (size <= 0) size = readlink("/proc/self/exe", path, sizeof(path));
    printable_append(out, bytes_of(path, size > 0 ? (size_t)size : 0));
}
static void print_config_file(const struct info_facts *facts, struct buffer *out) {
    printable_append(out, buffer_bytes(&facts->server->config_path));
}
static void print_config_arguments(const struct info_facts *facts, struct buffer *out) {
    (void)facts;
    config_print_argument_names(out);
}
static void print_supervised(const struct info_facts *facts, struct buffer *out) {
    const char *text = daemon_is_supervised(facts->config) ? "systemd" : "no";
    append_text(out, text);
}
DEFINE_NUMBER(config_file_writable, volumes_facts(facts->server->volumes).is_config_writable)
DEFINE_NUMBER(process_id, getpid())
DEFINE_NUMBER(tcp_port, appearance_own_port(facts->server, facts->client))
static uint64_t certificate_expires(const struct info_facts *facts) {
    return (uint64_t)credentials_expiry(facts->server->credentials).at_s;
}
DEFINE_NUMBER(uptime_seconds, (facts->now_us - facts->server->started_us) / 1000000)
DEFINE_NUMBER(uptime_days, (facts->now_us - facts->server->started_us) / 1000000 / 86400)
DEFINE_NUMBER(io_threads_active, facts->server->io_threads != NULL)
DEFINE_NUMBER(hz, CONFIG_NUMBER(facts->config, HZ))
DEFINE_NUMBER(server_time_us, wall_clock_ms() * 1000)

DEFINE_NUMBER(lru_clock, facts->keyspace.lru_clock)
static void print_compiler(const struct info_facts *facts, struct buffer *out) {
    (void)facts;
    buffer_append_format(out, "%d.%d.%d", __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__);
}

static void print_tcp_listener(const struct info_facts *facts, const char *title, int64_t port,
                               struct buffer *out) {
    if (port == 0) return;
    struct config_words addresses = {0};
    CHECK(config_split(CONFIG_BYTES(facts->config, BIND), &addresses));
    append_text(out, title);
    for (uint32_t i = 0; i < addresses.count; i++) {
        buffer_append_bytes(out, BYTES(",bind="));
        printable_append(out, addresses.at[i]);
    }
    buffer_append_format(out, ",port=%lld\r\n", (long long)port);
    config_words_clear(&addresses);
}

static void print_listeners(const struct info_facts *facts, struct buffer *out) {
    const struct config *config = facts->config;
    print_tcp_listener(facts, "listener0:name=tcp", CONFIG_NUMBER(config, PORT), out);
    if (CONFIG_BYTES(config, UNIXSOCKET).size > 0) {
        buffer_append_bytes(out, BYTES("listener1:name=unix,bind="));
        printable_append(out, CONFIG_BYTES(config, UNIXSOCKET));
        buffer_append_bytes(out, BYTES("\r\n"));
    }
    print_tcp_listener(facts, "listener2:name=tls", CONFIG_NUMBER(config, TLS_PORT), out);
}

static const struct info_field server_fields[] = {
    /* First, because some tools take the first "version:" that they find. */
    TEXT("redis_version", print_redis_version),
    CONSTANT("server_name", "hamok", "what this is"),
    CONSTANT("hamok_version", HAMOK_VERSION, "the build's"),
    TEXT("hamok_commit", print_commit),
    CONSTANT("redis_git_sha1", "00000000", "not built from Redis's repository"),
    CONSTANT("redis_git_dirty", "0", "not built from Redis's repository"),
    TEXT("redis_build_id", print_commit),
    TEXT("redis_mode", print_mode),
    TEXT("os", print_system),
    CONSTANT("arch_bits", "64", "the build refuses other machines"),
    CONSTANT("monotonic_clock", "POSIX clock_gettime", "the only one it reads"),
    CONSTANT("multiplexing_api", "epoll", "asked of libev at start"),
    CONSTANT("atomicvar_api", "c11-builtin", "the threads use <stdatomic.h>"),
    TEXT("gcc_version", print_compiler),
    NUMBER("process_id", process_id),
    TEXT("process_supervised", print_supervised),
    TEXT("run_id", print_run_id),
    NUMBER("tcp_port", tcp_port),
    NUMBER("tls_certificate_expires", certificate_expires),
    NUMBER("server_time_usec", server_time_us),
    NUMBER("uptime_in_seconds", uptime_seconds),
    SLOW_NUMBER("uptime_in_days", uptime_days, "a test does not last for days"),
    NUMBER("hz", hz),
    NUMBER("configured_hz", hz),
    NUMBER("lru_clock", lru_clock),
    TEXT("executable", print_executable),
    TEXT("config_file", print_config_file),
    NUMBER("config_file_writable", config_file_writable),
    TEXT("config_arguments", print_config_arguments),
    NUMBER("io_threads_active", io_threads_active),
    LINES(print_listeners),
};

/* --- Clients --------------------------------------------------------------------------------- */

DEFINE_NUMBER(connected_clients, facts->server->client_count - psync_replica_count(facts->server))
DEFINE_NUMBER(maxclients, facts->server->maxclients)
DEFINE_NUMBER(max_input, facts->server->max_input_bytes)
DEFINE_NUMBER(max_output, facts->server->max_output_bytes)
DEFINE_NUMBER(pubsub_clients, facts->clients.subscribed)
DEFINE_NUMBER(watching_clients, facts->clients.watching)
DEFINE_NUMBER(blocked_clients, facts->clients.blocked)
DEFINE_NUMBER(blocking_keys, waiters_count_keys(replica_storages(facts->server->replica)).all)
DEFINE_NUMBER(blocking_keys_on_nokey,
              waiters_count_keys(replica_storages(facts->server->replica)).needed)
DEFINE_NUMBER(unauthenticated_clients, facts->server->unauthenticated_count)
DEFINE_NUMBER(tracking_clients, replica_tracking_figures(facts->server->replica).clients)
DEFINE_NUMBER(ledgers, storages_ledgers(replica_storages(facts->server->replica))->count)
DEFINE_NUMBER(ledgers_detached,
              storages_ledgers(replica_storages(facts->server->replica))->detached_count)
DEFINE_NUMBER(ledgers_kept_bytes,
              storages_ledgers(replica_storages(facts->server->replica))->kept_bytes)

static const struct info_field client_fields[] = {
    NUMBER("connected_clients", connected_clients),
    CONSTANT("cluster_connections", "0", "peers are no Redis Cluster bus"),
    NUMBER("maxclients", maxclients),
    NUMBER("client_recent_max_input_buffer", max_input),
    NUMBER("client_recent_max_output_buffer", max_output),
    NUMBER("blocked_clients", blocked_clients),
    NUMBER("tracking_clients", tracking_clients),
    CONSTANT("clients_in_timeout_table", "0", "time-outs are the log's"),
    NUMBER("pubsub_clients", pubsub_clients),
    NUMBER("watching_clients", watching_clients),
    NUMBER("unauthenticated_clients", unauthenticated_clients),
    NUMBER("total_blocking_keys", blocking_keys),
    NUMBER("total_blocking_keys_on_nokey", blocking_keys_on_nokey),
    NUMBER("ledgers", ledgers),
    NUMBER("ledgers_detached", ledgers_detached),
    NUMBER("ledgers_kept_bytes", ledgers_kept_bytes),
};

/* --- Memory ---------------------------------------------------------------------------------- */

DEFINE_NUMBER(used_memory, facts->memory.allocated)
DEFINE_NUMBER(used_memory_rss, facts->memory.resident_set)
DEFINE_NUMBER(used_memory_peak, facts->server->peak_memory)
DEFINE_NUMBER(peak_time, facts->server->peak_wall_ms / 1000)
DEFINE_NUMBER(used_memory_startup, facts->server->startup_memory)
DEFINE_NUMBER(allocator_active, facts->memory.active)
DEFINE_NUMBER(allocator_resident, facts->memory.resident)
DEFINE_NUMBER(free_memory, server_spare_memory(facts->server) < 0
                               ? 0
                               : (uint64_t)server_spare_memory(facts->server))
DEFINE_NUMBER(reserved_memory,
              memory_reserve(facts->server->process_memory) + facts->server->delivery_reserve)
DEFINE_NUMBER(total_system_memory, facts->server->process_memory)
static struct storages *storages_of(const struct info_facts *facts) {
    return replica_storages(facts->server->replica);
}
static struct runner_figures lua_figures(const struct info_facts *facts) {
    return runner_look(storages_of(facts), facts->server->process_memory);
}
DEFINE_NUMBER(used_memory_lua, lua_figures(facts).size)
DEFINE_NUMBER(memory_not_counted, facts->server->used_memory - server_counted_memory(facts->server))
DEFINE_NUMBER(garbage, storages_garbage(replica_storages(facts->server->replica)))
DEFINE_NUMBER(freed_later,
              storages_statistics(replica_storages(facts->server->replica))->freed_later)
DEFINE_NUMBER(total_excess_ms,
              memory_control_excess(&facts->server->memory_control, facts->now_us).total_us / 1000)
DEFINE_NUMBER(present_excess_ms,
              memory_control_excess(&facts->server->memory_control, facts->now_us).present_us /
                  1000)
DEFINE_NUMBER(used_memory_scripts_eval,
              storages_scripts(storages_of(facts))->size + lua_figures(facts).images)
DEFINE_NUMBER(used_memory_functions, storages_libraries(storages_of(facts))->size)
DEFINE_NUMBER(used_memory_scripts, used_memory_scripts_eval(facts) + used_memory_functions(facts))
DEFINE_NUMBER(cached_scripts, scripts_count(storages_scripts(storages_of(facts))))
DEFINE_NUMBER(functions, lua_figures(facts).functions)
DEFINE_NUMBER(libraries, libraries_count(storages_libraries(storages_of(facts))))
static void print_lua_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, used_memory_lua(facts));
}
static void print_scripts_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, used_memory_scripts(facts));
}
DEFINE_NUMBER(maxmemory, CONFIG_NUMBER(facts->config, MAXMEMORY))
DEFINE_NUMBER(inflight_bytes, replica_inflight_bytes(facts->server->replica))
DEFINE_NUMBER(inflight_batches, replica_inflight_batches(facts->server->replica))
DEFINE_NUMBER(log_memory, facts->raft == NULL ? 0 : raft_tail_memory(facts->raft))

static uint64_t used_memory_dataset(const struct info_facts *facts) {
    uint64_t overhead = facts->server->startup_memory;
    return facts->memory.allocated > overhead ? facts->memory.allocated - overhead : 0;
}
static void print_dataset_percent(const struct info_facts *facts, struct buffer *out) {
    append_fraction(out,
                    (double)used_memory_dataset(facts) * 100 / (double)facts->memory.allocated);
    buffer_append_byte(out, '%');
}
static void append_difference(struct buffer *out, uint64_t whole, uint64_t part) {
    append_integer(out, (long long)whole - (long long)part);
}
static void print_used_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, facts->memory.allocated);
}
static void print_rss_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, facts->memory.resident_set);
}
static void print_peak_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, facts->server->peak_memory);
}
static void print_peak_percent(const struct info_facts *facts, struct buffer *out) {
    uint64_t peak = facts->server->peak_memory;
    append_fraction(out, peak == 0 ? 0.0 : (double)facts->memory.allocated * 100 / (double)peak);
    buffer_append_byte(out, '%');
}
static void print_system_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, total_system_memory(facts));
}
static void print_maxmemory_human(const struct info_facts *facts, struct buffer *out) {
    append_human(out, (uint64_t)CONFIG_NUMBER(facts->config, MAXMEMORY));
}
static void print_maxmemory_policy(const struct info_facts *facts, struct buffer *out) {
    config_print_number(CONFIG_MAXMEMORY_POLICY_ROW,
                        storages_settings(storages_of(facts))->maxmemory_policy, out);
}
static void print_fragmentation(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, facts->memory.resident_set, facts->memory.allocated);
}
static void print_fragmentation_bytes(const struct info_facts *facts, struct buffer *out) {
    append_integer(out, (long long)facts->memory.resident_set - (long long)facts->memory.allocated);
}
static void print_allocator_fragmentation(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, facts->memory.active, facts->memory.allocated);
}
static void print_allocator_rss(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, facts->memory.resident, facts->memory.active);
}
static void print_allocator_fragmentation_bytes(const struct info_facts *facts,
                                                struct buffer *out) {
    append_difference(out, facts->memory.active, facts->memory.allocated);
}
static void print_allocator_rss_bytes(const struct info_facts *facts, struct buffer *out) {
    append_difference(out, facts->memory.resident, facts->memory.active);
}
static void print_rss_overhead(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, facts->memory.resident_set, facts->memory.resident);
}
static void print_rss_overhead_bytes(const struct info_facts *facts, struct buffer *out) {
    append_difference(out, facts->memory.resident_set, facts->memory.resident);
}
static void print_allocator(const struct info_facts *facts, struct buffer *out) {
    (void)facts;
    append_text(out, memory_allocator());
}
DEFINE_NUMBER(backlog_bytes, server_backlog_memory(facts->server))
DEFINE_NUMBER(clients_memory,
              facts->clients.memory + replica_cursors_memory(facts->server->replica))
DEFINE_NUMBER(is_defragmenting, facts->server->defragmenter.is_in_pass)

static const struct info_field memory_fields[] = {
    NUMBER("used_memory", used_memory),
    TEXT("used_memory_human", print_used_human),
    NUMBER("used_memory_rss", used_memory_rss),
    TEXT("used_memory_rss_human", print_rss_human),
    NUMBER("used_memory_peak", used_memory_peak),
    TEXT("used_memory_peak_human", print_peak_human),
    NUMBER("used_memory_peak_time", peak_time),
    TEXT("used_memory_peak_perc", print_peak_percent),
    NUMBER("used_memory_overhead", used_memory_startup),
    NUMBER("used_memory_startup", used_memory_startup),
    NUMBER("used_memory_dataset", used_memory_dataset),
    TEXT("used_memory_dataset_perc", print_dataset_percent),
    NUMBER("allocator_allocated", used_memory),
    NUMBER("allocator_active", allocator_active),
    NUMBER("allocator_resident", allocator_resident),
    NUMBER("total_system_memory", total_system_memory),
    TEXT("total_system_memory_human", print_system_human),
    NUMBER("used_memory_lua", used_memory_lua),
    NUMBER("used_memory_vm_eval", used_memory_lua),
    TEXT("used_memory_lua_human", print_lua_human),
    NUMBER("used_memory_scripts_eval", used_memory_scripts_eval),
    NUMBER("number_of_cached_scripts", cached_scripts),
    NUMBER("number_of_functions", functions),
    NUMBER("number_of_libraries", libraries),
    CONSTANT("used_memory_vm_functions", "0", "functions run where scripts do"),
    NUMBER("used_memory_vm_total", used_memory_lua),
    TEXT("used_memory_vm_total_human", print_lua_human),
    NUMBER("used_memory_functions", used_memory_functions),
    NUMBER("used_memory_scripts", used_memory_scripts),
    TEXT("used_memory_scripts_human", print_scripts_human),
    NUMBER("maxmemory", maxmemory),
    TEXT("maxmemory_human", print_maxmemory_human),
    TEXT("maxmemory_policy", print_maxmemory_policy),
    TEXT("allocator_frag_ratio", print_allocator_fragmentation),
    TEXT("allocator_frag_bytes", print_allocator_fragmentation_bytes),
    TEXT("allocator_rss_ratio", print_allocator_rss),
    TEXT("allocator_rss_bytes", print_allocator_rss_bytes),
    TEXT("rss_overhead_ratio", print_rss_overhead),
    TEXT("rss_overhead_bytes", print_rss_overhead_bytes),
    TEXT("mem_fragmentation_ratio", print_fragmentation),
    TEXT("mem_fragmentation_bytes", print_fragmentation_bytes),
    NUMBER("mem_not_counted_for_evict", memory_not_counted),
    NUMBER("mem_clients_normal", clients_memory),
    CONSTANT("mem_clients_slaves", "0", "replicas read from the backlog"),
    NUMBER("mem_replication_backlog", backlog_bytes),
    NUMBER("mem_total_replication_buffers", backlog_bytes),
    CONSTANT("mem_cluster_links", "0", "peers are no Redis Cluster bus"),
    NUMBER("mem_aof_buffer", log_memory),
    NUMBER("mem_raft_inflight", inflight_bytes),
    NUMBER("mem_free", free_memory),
    NUMBER("mem_reserve", reserved_memory),
    TEXT("mem_allocator", print_allocator),
    NUMBER("active_defrag_running", is_defragmenting),
    NUMBER("lazyfree_pending_objects", garbage),
    NUMBER("lazyfreed_objects", freed_later),
};

/* --- Persistence ----------------------------------------------------------------------------- */

static const struct restore_state *restore_of(const struct info_facts *facts) {
    return storages_restore_state(replica_storages(facts->server->replica));
}
static void print_restore_state(const struct info_facts *facts, struct buffer *out) {
    append_text(out, restore_phase_name(restore_of(facts)->phase));
}
static void print_restore_result(const struct info_facts *facts, struct buffer *out) {
    append_text(out, restore_result_name(restore_of(facts)->result));
}
static void print_restore_error(const struct info_facts *facts, struct buffer *out) {
    append_text(out, restore_of(facts)->error);
}
DEFINE_NUMBER(restore_id, restore_of(facts)->id)
DEFINE_NUMBER(restore_loaded_bytes, restore_of(facts)->loaded_bytes)
DEFINE_NUMBER(restore_total_bytes, restore_of(facts)->total_bytes)

static uint64_t is_loading(const struct info_facts *facts) {
    enum replica_state state = replica_state(facts->server->replica);
    return state == REPLICA_RECOVERING || state == REPLICA_FOUNDING ||
           replica_is_unloaded(facts->server->replica) ||
           storages_incomplete_error(replica_storages(facts->server->replica)) != NULL;
}

static void print_loading(const struct info_facts *facts, struct buffer *out) {
    if (!is_loading(facts)) return;
    const struct server *server = facts->server;
    struct journal_progress progress = journal_progress(replica_journal(server->replica));
    struct replica_snapshot_status snapshot = replica_snapshot_status(server->replica);
    struct import_progress dump = import_progress(server->import);
    uint64_t done = snapshot.loaded + progress.done_bytes + dump.done_bytes;
    uint64_t total = snapshot.load_total + progress.total_bytes + dump.total_bytes;
    uint64_t began_us = server->started_us;
    if (replica_is_unloaded(server->replica)) {
        done = snapshot.receive_phase >= REPLICA_RECEIVE_LOADING ? snapshot.verified : 0;
        total = snapshot.receive_total;
        began_us = server->loaded_us;
    } else if (replica_state(server->replica) == REPLICA_RUNNING) { /* a full sync or a restore */
        bool restores = restore_of(facts)->phase != RESTORE_NONE;
        done = restores ? restore_loaded_bytes(facts) : server_source(server)->loaded_bytes;
        total = restores ? restore_total_bytes(facts) : server_source(server)->total_bytes;
        if (!storages_loads_file(replica_storages(server->replica))) done = 0;
        if (server->loaded_us != 0) began_us = server->loaded_us;
    }
    uint64_t took_us = facts->now_us - began_us, left = total > done ? total - done : 0;
    buffer_append_format(
        out, "loading_start_time:%llu\r\nloading_total_bytes:%llu\r\n",
        (unsigned long long)(server->started_wall_ms + (began_us - server->started_us) / 1000) /
            1000,
        (unsigned long long)total);
    buffer_append_format(out, "loading_loaded_bytes:%llu\r\nloading_loaded_perc:%.2f\r\n",
                         (unsigned long long)done,
                         total == 0 ? 0.0 : 100.0 * (double)done / (double)total);
    double pace = (double)done / (double)(took_us + 1); /* bytes in a microsecond */
    /* Clients such as ioredis sleep for the estimate, so it is 1 in the first second, as in Redis.
     */
    bool is_early = done == 0 || took_us < 1000000;
    buffer_append_format(out, "loading_eta_seconds:%llu\r\n",
                         is_early ? 1ull : (unsigned long long)((double)left / pace / 1e6));
}

static const struct saver_figures *save_figures(const struct info_facts *facts) {
    return saver_figures(facts->server->saver);
}

static uint64_t changes_since_save(const struct info_facts *facts) {
    return facts->replica->commands_changing - save_figures(facts)->changes_at_save;
}

static uint64_t save_in_progress(const struct info_facts *facts) {
    return saver_is_busy(facts->server->saver);
}

static uint64_t rewrite_in_progress(const struct info_facts *facts) {
    return saver_is_rewriting(facts->server->saver);
}

static uint64_t rewrite_scheduled(const struct info_facts *facts) {
    return saver_rewrites_next(facts->server->saver) && !config_is_memory_only(facts->config);
}

static uint64_t last_save_time(const struct info_facts *facts) {
    return save_figures(facts)->last_save_s;
}

static void print_save_status(const struct info_facts *facts, struct buffer *out) {
    const struct saver_figures *figures = save_figures(facts);
    bool good = figures->last_error == ERROR_NONE && figures->last_save_error == ERROR_NONE;
    if (facts->is_witness)
        good = replica_snapshot_status(facts->server->replica).last_error == ERROR_NONE;
    good &= membership_level_error(facts->server) == ERROR_NONE;
    append_text(out, good ? "ok" : "err");
}

/* -1: none has been made, or none is under way; as in Redis. */
static void print_save_seconds(const struct info_facts *facts, struct buffer *out) {
    const struct saver_figures *figures = save_figures(facts);
    int64_t seconds = figures->finished == 0 ? -1 : (int64_t)(figures->last_took_ms / 1000);
    append_integer(out, (long long)seconds);
}

static void print_current_save_seconds(const struct info_facts *facts, struct buffer *out) {
    uint64_t began_ms = save_figures(facts)->began_ms, now_ms = wall_clock_ms();
    int64_t seconds = began_ms == 0 ? -1 : (int64_t)(now_ms - began_ms) / 1000;
    append_integer(out, (long long)seconds);
}

static uint64_t saves(const struct info_facts *facts) {
    return replica_snapshot_status(facts->server->replica).made;
}

static uint64_t rdb_saves(const struct info_facts *facts) {
    return config_is_memory_only(facts->config) ? save_figures(facts)->dumps : saves(facts);
}

static uint64_t last_copied_bytes(const struct info_facts *facts) {
    return save_figures(facts)->last_early_bytes;
}

static uint64_t snapshot_index(const struct info_facts *facts) {
    return replica_snapshot_status(facts->server->replica).position.index;
}

static uint64_t snapshot_bytes(const struct info_facts *facts) {
    return replica_snapshot_status(facts->server->replica).size;
}

static uint64_t snapshot_log_bytes(const struct info_facts *facts) {
    return replica_snapshot_status(facts->server->replica).log_bytes;
}

DEFINE_NUMBER(current_save_keys, saver_progress(facts->server->saver).keys)
DEFINE_NUMBER(current_save_keys_taken, saver_progress(facts->server->saver).keys_taken)
DEFINE_NUMBER(current_early_bytes, saver_progress(facts->server->saver).early_bytes)
DEFINE_NUMBER(snapshot_memory, saver_progress(facts->server->saver).memory)
DEFINE_NUMBER(memory_only, config_is_memory_only(facts->config))
/* Clients conclude from it that they may send WAITAOF with numlocal. */
DEFINE_NUMBER(aof_enabled, unsynced_keeps_syncs(facts->server))

static void print_fsync_policy(const struct info_facts *facts, struct buffer *out) {
    if (config_why_unsynced(facts->config) == NULL)
        append_text(out, "always");
    else
        append_text(out, unsynced_keeps_syncs(facts->server) ? "everysec" : "no");
}

static void print_save_percent(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, 100 * current_save_keys_taken(facts), current_save_keys(facts));
}
DEFINE_NUMBER(loaded_keys, facts->keyspace.loaded_keys)
DEFINE_NUMBER(save_failures, save_figures(facts)->save_failures)

/* The snapshot is the base of the append-only file, and the Raft log after it is the rest. So every
 * snapshot is a rewrite. */
DEFINE_NUMBER(aof_size, snapshot_bytes(facts) + snapshot_log_bytes(facts))
DEFINE_NUMBER(aof_buffer_length, journal_queued_bytes(replica_journal(facts->server->replica)))
DEFINE_NUMBER(aof_is_writing, journal_is_writing(replica_journal(facts->server->replica)))
DEFINE_NUMBER(rewrite_failures, save_figures(facts)->snapshot_failures)

static void print_last_rewrite_seconds(const struct info_facts *facts, struct buffer *out) {
    if (config_is_memory_only(facts->config))
        buffer_append_format(out, "-1");
    else
        print_save_seconds(facts, out);
}

static void print_rewrite_seconds(const struct info_facts *facts, struct buffer *out) {
    if (rewrite_in_progress(facts))
        print_current_save_seconds(facts, out);
    else
        buffer_append_format(out, "-1");
}

static void print_rewrite_status(const struct info_facts *facts, struct buffer *out) {
    bool good = replica_snapshot_status(facts->server->replica).last_error == ERROR_NONE;
    append_text(out, good ? "ok" : "err");
}

static struct disk_report own_disk(const struct info_facts *facts) {
    return replica_disk_report(facts->server->replica, facts->server->identity.id);
}

/* Any other failed write ends the process. */
static void print_write_status(const struct info_facts *facts, struct buffer *out) {
    enum disk_state state = own_disk(facts).state;
    bool fails = state == DISK_STATE_FULL || state == DISK_STATE_STALLED;
    append_text(out, fails ? "err" : "ok");
}

DEFINE_NUMBER(disk_free_bytes, volumes_facts(facts->server->volumes).data.free_bytes)

/* Some file systems report no size. */
static struct info_fields choose_volume_fields(const struct info_facts *facts) {
    static const struct info_field fields[] = {NUMBER("disk_free_bytes", disk_free_bytes)};
    if (volumes_facts(facts->server->volumes).data.size_bytes == 0) return (struct info_fields){0};
    return (struct info_fields)FIELDS(fields);
}

static const struct info_field persistence_fields[] = {
    NUMBER("loading", is_loading),
    LINES(print_loading),
    CONSTANT("async_loading", "0", "only Redis's diskless replicas do that"),
    NUMBER("current_cow_size", current_early_bytes),
    NUMBER("current_cow_peak", current_early_bytes),
    CONSTANT("current_cow_size_age", "0", "the size is counted, not sampled"),
    TEXT("current_fork_perc", print_save_percent),
    NUMBER("current_save_keys_processed", current_save_keys_taken),
    NUMBER("current_save_keys_total", current_save_keys),
    NUMBER("rdb_changes_since_last_save", changes_since_save),
    NUMBER("rdb_bgsave_in_progress", save_in_progress),
    NUMBER("rdb_last_save_time", last_save_time),
    TEXT("rdb_last_bgsave_status", print_save_status),
    TEXT("rdb_last_bgsave_time_sec", print_save_seconds),
    TEXT("rdb_current_bgsave_time_sec", print_current_save_seconds),
    NUMBER("rdb_saves", rdb_saves),
    NUMBER("rdb_saves_consecutive_failures", save_failures),
    NUMBER("rdb_last_cow_size", last_copied_bytes),
    CONSTANT("rdb_last_load_keys_expired", "0", "a load keeps them, and the log expires them"),
    NUMBER("rdb_last_load_keys_loaded", loaded_keys),
    NUMBER("snapshot_memory_bytes", snapshot_memory),
    NUMBER("snapshot_index", snapshot_index),
    NUMBER("snapshot_bytes", snapshot_bytes),
    NUMBER("snapshot_log_bytes", snapshot_log_bytes),
    CHOICE(choose_volume_fields),
    TEXT("restore_state", print_restore_state),
    NUMBER("restore_id", restore_id),
    NUMBER("restore_loaded_bytes", restore_loaded_bytes),
    NUMBER("restore_total_bytes", restore_total_bytes),
    TEXT("restore_result", print_restore_result),
    TEXT("restore_error", print_restore_error),
    NUMBER("memory_only", memory_only),
    NUMBER("aof_enabled", aof_enabled),
    TEXT("aof_fsync_policy", print_fsync_policy),
    NUMBER("aof_rewrite_in_progress", rewrite_in_progress),
    NUMBER("aof_rewrite_scheduled", rewrite_scheduled),
    TEXT("aof_last_rewrite_time_sec", print_last_rewrite_seconds),
    TEXT("aof_current_rewrite_time_sec", print_rewrite_seconds),
    TEXT("aof_last_bgrewrite_status", print_rewrite_status),
    NUMBER("aof_rewrites", saves),
    NUMBER("aof_rewrites_consecutive_failures", rewrite_failures),
    TEXT("aof_last_write_status", print_write_status),
    NUMBER("aof_last_cow_size", last_copied_bytes),
    CONSTANT("module_fork_in_progress", "0", "nothing forks"),
    CONSTANT("module_fork_last_cow_size", "0", "nothing forks"),
    NUMBER("aof_current_size", aof_size),
    NUMBER("aof_base_size", snapshot_bytes),
    NUMBER("aof_pending_rewrite", rewrite_scheduled),
    NUMBER("aof_buffer_length", aof_buffer_length),
    NUMBER("aof_pending_bio_fsync", aof_is_writing),
    CONSTANT("aof_delayed_fsync", "0", "writes wait for a late sync instead of passing it"),
};

/* --- Stats ----------------------------------------------------------------------------------- */

#define STATISTIC(name) facts->server->statistics.name

DEFINE_NUMBER(connections_received, STATISTIC(connections_received))
DEFINE_NUMBER(connections_rejected, STATISTIC(connections_rejected))
DEFINE_NUMBER(input_bytes, STATISTIC(input_bytes))
DEFINE_NUMBER(output_bytes, STATISTIC(output_bytes))
DEFINE_NUMBER(reads_processed, STATISTIC(reads))
static uint64_t sum_of_threads(const uint64_t counts[IO_THREADS_MAX]) {
    uint64_t sum = 0;
    for (size_t i = 0; i < IO_THREADS_MAX; i++)
        sum += counts[i];
    return sum;
}
DEFINE_NUMBER(threaded_reads, sum_of_threads(STATISTIC(thread_reads)))
DEFINE_NUMBER(threaded_writes, sum_of_threads(STATISTIC(thread_writes)))
DEFINE_NUMBER(writes_processed, STATISTIC(writes))
DEFINE_NUMBER(output_closes, STATISTIC(output_limit_closes))
DEFINE_NUMBER(evicted_clients, STATISTIC(evicted_clients))
DEFINE_NUMBER(query_closes, STATISTIC(query_limit_closes))
DEFINE_NUMBER(refused_logins, STATISTIC(refusals[REFUSAL_AUTH]))
DEFINE_NUMBER(refused_commands, STATISTIC(refusals[REFUSAL_COMMAND]))
DEFINE_NUMBER(refused_keys, STATISTIC(refusals[REFUSAL_KEY]))
DEFINE_NUMBER(refused_certificates, STATISTIC(refusals[REFUSAL_CERTIFICATE]))
DEFINE_NUMBER(refused_channels, STATISTIC(refusals[REFUSAL_CHANNEL]))
DEFINE_NUMBER(refused_databases, STATISTIC(refusals[REFUSAL_DATABASE]))
DEFINE_NUMBER(commands_processed, facts->clients.commands)
DEFINE_NUMBER(operations_per_second, rate_of(&facts->server->command_rate))
DEFINE_NUMBER(error_replies, facts->replica->error_replies - facts->server->errors_before)
DEFINE_NUMBER(expired_fields, facts->storages->expired_fields)
DEFINE_NUMBER(expired_fields_active, facts->storages->expired_fields_active)
DEFINE_NUMBER(expired_keys, facts->storages->expired_keys)
DEFINE_NUMBER(expired_keys_active, facts->storages->expired_keys_active)
DEFINE_NUMBER(evicted_keys, facts->storages->evicted_keys)
DEFINE_NUMBER(defrag_hits, facts->server->defragmenter.statistics.blocks.hits)
DEFINE_NUMBER(defrag_misses, facts->server->defragmenter.statistics.blocks.misses)
DEFINE_NUMBER(defrag_key_hits, facts->server->defragmenter.statistics.keys.hits)
DEFINE_NUMBER(defrag_key_misses, facts->server->defragmenter.statistics.keys.misses)
DEFINE_NUMBER(current_defrag_ms, defragmenter_pass_us(&facts->server->defragmenter) / 1000)
DEFINE_NUMBER(total_defrag_ms,
              facts->server->defragmenter.statistics.passes_us / 1000 + current_defrag_ms(facts))
DEFINE_NUMBER(keyspace_hits, facts->storages->keyspace_hits)
DEFINE_NUMBER(keyspace_misses, facts->storages->keyspace_misses)

DEFINE_NUMBER(full_syncs, facts->server->statistics.full_syncs)
DEFINE_NUMBER(partial_syncs, facts->server->statistics.partial_syncs)
DEFINE_NUMBER(failed_partial_syncs, facts->server->statistics.failed_partial_syncs)
DEFINE_NUMBER(replica_output_bytes, facts->server->statistics.replica_output_bytes)

static void print_input_rate(const struct info_facts *facts, struct buffer *out) {
    append_fraction(out, (double)rate_of(&facts->server->input_rate) / 1024);
}
static void print_output_rate(const struct info_facts *facts, struct buffer *out) {
    append_fraction(out, (double)rate_of(&facts->server->output_rate) / 1024);
}

static uint32_t count_topics(const struct info_facts *facts, enum topic_kind kind) {
    return emitter_topics(storages_emitter(replica_storages(facts->server->replica)), kind);
}
DEFINE_NUMBER(channels, count_topics(facts, TOPIC_CHANNEL))
DEFINE_NUMBER(patterns, count_topics(facts, TOPIC_PATTERN))
DEFINE_NUMBER(sharded_channels, count_topics(facts, TOPIC_SHARDED))

/* What a fork is to others: how long the loop stood still for the last save's beginning. */
static uint64_t latest_pause_us(const struct info_facts *facts) {
    return save_figures(facts)->begin_us;
}

DEFINE_NUMBER(tracked_keys, replica_tracking_figures(facts->server->replica).keys)
DEFINE_NUMBER(tracked_items, replica_tracking_figures(facts->server->replica).items)
DEFINE_NUMBER(tracked_prefixes, replica_tracking_figures(facts->server->replica).prefixes)

DEFINE_NUMBER(source_input_bytes, STATISTIC(source_input_bytes))
DEFINE_NUMBER(expiry_limit_hits, facts->storages->expiry_limit_hits)
DEFINE_NUMBER(evicted_scripts, facts->storages->evicted_scripts)
DEFINE_NUMBER(loop_turns, facts->server->turns)

static void print_source_rate(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, rate_of(&facts->server->source_input_rate), 1024);
}
static void print_replica_rate(const struct info_facts *facts, struct buffer *out) {
    append_ratio(out, rate_of(&facts->server->replica_output_rate), 1024);
}
static void print_overdue_percent(const struct info_facts *facts, struct buffer *out) {
    append_fraction(out, facts->keyspace.overdue_percent);
}

static const struct info_field stats_fields[] = {
    NUMBER("total_connections_received", connections_received),
    NUMBER("total_commands_processed", commands_processed),
    NUMBER("instantaneous_ops_per_sec", operations_per_second),
    NUMBER("total_net_input_bytes", input_bytes),
    NUMBER("total_net_output_bytes", output_bytes),
    NUMBER("total_net_repl_input_bytes", source_input_bytes),
    NUMBER("total_net_repl_output_bytes", replica_output_bytes),
    TEXT("instantaneous_input_kbps", print_input_rate),
    TEXT("instantaneous_output_kbps", print_output_rate),
    TEXT("instantaneous_input_repl_kbps", print_source_rate),
    TEXT("instantaneous_output_repl_kbps", print_replica_rate),
    NUMBER("rejected_connections", connections_rejected),
    NUMBER("sync_full", full_syncs),
    NUMBER("sync_partial_ok", partial_syncs),
    NUMBER("sync_partial_err", failed_partial_syncs),
    NUMBER("expired_keys", expired_keys),
    NUMBER("expired_keys_active", expired_keys_active),
    NUMBER("expired_subkeys", expired_fields),
    NUMBER("expired_subkeys_active", expired_fields_active),
    NUMBER("expired_fields", expired_fields),
    TEXT("expired_stale_perc", print_overdue_percent),
    NUMBER("expired_time_cap_reached_count", expiry_limit_hits),
    NUMBER("evicted_keys", evicted_keys),
    NUMBER("evicted_clients", evicted_clients),
    NUMBER("evicted_scripts", evicted_scripts),
    NUMBER("total_eviction_exceeded_time", total_excess_ms),
    NUMBER("current_eviction_exceeded_time", present_excess_ms),
    NUMBER("active_defrag_hits", defrag_hits),
    NUMBER("active_defrag_misses", defrag_misses),
    NUMBER("active_defrag_key_hits", defrag_key_hits),
    NUMBER("active_defrag_key_misses", defrag_key_misses),
    NUMBER("total_active_defrag_time", total_defrag_ms),
    NUMBER("current_active_defrag_time", current_defrag_ms),
    NUMBER("keyspace_hits", keyspace_hits),
    NUMBER("keyspace_misses", keyspace_misses),
    NUMBER("pubsub_channels", channels), /* of the whole cluster */
    NUMBER("pubsub_patterns", patterns),
    NUMBER("pubsubshard_channels", sharded_channels),
    NUMBER("latest_fork_usec", latest_pause_us),
    CONSTANT("total_forks", "0", "a thread writes snapshots"),
    CONSTANT("migrate_cached_sockets", "0", "each MIGRATE has its own connection"),
    CONSTANT("slave_expires_tracked_keys", "0",
             "every write goes through the log, which expires it"),
    CONSTANT("unexpected_error_replies", "0", "errors to a master: there is no such link"),
    NUMBER("tracking_total_keys", tracked_keys),
    NUMBER("tracking_total_items", tracked_items),
    NUMBER("tracking_total_prefixes", tracked_prefixes),
    NUMBER("io_threaded_reads_processed", threaded_reads),
    NUMBER("io_threaded_writes_processed", threaded_writes),
    NUMBER("total_error_replies", error_replies),
    NUMBER("total_reads_processed", reads_processed),
    NUMBER("total_writes_processed", writes_processed),
    NUMBER("client_query_buffer_limit_disconnections", query_closes),
    NUMBER("client_output_buffer_limit_disconnections", output_closes),
    NUMBER("eventloop_cycles", loop_turns),
    NUMBER("acl_access_denied_auth", refused_logins),
    NUMBER("acl_access_denied_cmd", refused_commands),
    NUMBER("acl_access_denied_key", refused_keys),
    NUMBER("acl_access_denied_channel", refused_channels),
    NUMBER("acl_access_denied_tls_cert", refused_certificates),
    NUMBER("acl_access_denied_db", refused_databases),
};

/* --- Replication ----------------------------------------------------------------------------- */

static const struct effects_state *stream_of(const struct info_facts *facts) {
    return storages_effects_state(replica_storages(facts->server->replica));
}

static void print_replication_id(const struct info_facts *facts, struct buffer *out) {
    if (server_source(facts->server)->id[0] != '\0' && !stream_of(facts)->is_on) {
        append_text(out, server_source(facts->server)->id);
        return;
    }
    if (stream_of(facts)->is_on) {
        append_text(out, stream_of(facts)->id);
        return;
    }
    char text[41];
    identity_print_id(facts->server->identity.cluster, IDENTITY_ID_SIZE, text);
    memcpy(text + 2 * IDENTITY_ID_SIZE, "00000000", 9);
    append_text(out, text);
}

static void print_previous_id(const struct info_facts *facts, struct buffer *out) {
    const char *id = stream_of(facts)->id2;
    append_text(out, id[0] == '\0' ? LINK_NO_ID : id);
}
static void print_previous_offset(const struct info_facts *facts, struct buffer *out) {
    const struct effects_state *stream = stream_of(facts);
    append_integer(out, stream->id2[0] == '\0' ? -1 : (long long)stream->offset2 + 1);
}
DEFINE_NUMBER(applied_index, status_applied_index(facts->server))
DEFINE_NUMBER(own_offset, psync_offset_at(facts->server, applied_index(facts)))

static const struct backlog *backlog_of(const struct info_facts *facts) {
    return effects_backlog(storages_effects(replica_storages(facts->server->replica)));
}
static uint64_t backlog_size(const struct info_facts *facts) {
    uint64_t size = (uint64_t)CONFIG_NUMBER(facts->config, REPL_BACKLOG_SIZE);
    return size > BACKLOG_SIZE_MIN ? size : BACKLOG_SIZE_MIN;
}
static uint64_t backlog_first_byte(const struct info_facts *facts) {
    return backlog_of(facts) == NULL ? 0 : backlog_first_offset(backlog_of(facts)) + 1;
}
static uint64_t backlog_length(const struct info_facts *facts) {
    const struct backlog *backlog = backlog_of(facts);
    return backlog == NULL ? 0 : backlog_end_offset(backlog) - backlog_first_offset(backlog);
}
DEFINE_NUMBER(has_backlog, backlog_of(facts) != NULL)

static void print_good_replicas(const struct server *server, struct buffer *out) {
    if (min_replicas_is_on(server))
        buffer_append_format(out, "min_slaves_good_slaves:%u\r\n", min_replicas_count(server));
}

static void print_redis_replicas(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "connected_slaves:%u\r\n", psync_replica_count(facts->server));
    print_good_replicas(facts->server, out);
    psync_print_replicas(facts->server, 0, out);
}
static void print_replica_failure(const struct info_facts *facts, struct buffer *out) {
    psync_print_last_failure(facts->server, out);
}

static void print_master_host(const struct info_facts *facts, struct buffer *out) {
    if (facts->leader != NULL) append_text(out, facts->leader->host);
}
static void print_link_status(const struct info_facts *facts, struct buffer *out) {
    append_text(out, facts->leader == NULL ? "down" : "up");
}
DEFINE_NUMBER(master_port,
              facts->leader == NULL
                  ? 0
                  : appearance_member_port(facts->server, facts->client, facts->leader))

/* Redis's word for it: 0 is never promoted. */
DEFINE_NUMBER(slave_priority, profiles_own_priority(facts->config))

/* -1 for a time that never was. */
static void append_seconds_since(const struct info_facts *facts, uint64_t then_us,
                                 struct buffer *out) {
    uint64_t seconds = facts->now_us > then_us ? (facts->now_us - then_us) / 1000000 : 0;
    append_integer(out, then_us == 0 ? -1 : (long long)seconds);
}
static void print_leader_silence(const struct info_facts *facts, struct buffer *out) {
    const struct member *leader = facts->leader;
    append_seconds_since(
        facts, leader == NULL ? 0 : profiles_last_packet_us(facts->server, leader->id), out);
}
static void print_link_down(const struct info_facts *facts, struct buffer *out) {
    if (facts->leader != NULL) return;
    buffer_append_bytes(out, BYTES("master_link_down_since_seconds:"));
    append_seconds_since(facts, facts->server->elections->leader_lost_us, out);
    buffer_append_bytes(out, BYTES("\r\n"));
}
DEFINE_NUMBER(receives_snapshot, replica_snapshot_status(facts->server->replica).receive_phase !=
                                     REPLICA_RECEIVE_NOTHING)

static const struct info_field follower_fields[] = {
    CONSTANT("role", "slave", "of a node that does not lead"),
    TEXT("master_host", print_master_host),
    NUMBER("master_port", master_port),
    TEXT("master_link_status", print_link_status),
    TEXT("master_last_io_seconds_ago", print_leader_silence),
    NUMBER("master_sync_in_progress", receives_snapshot),
    NUMBER("slave_read_repl_offset", own_offset),
    NUMBER("slave_repl_offset", own_offset),
    LINES(print_link_down),
    NUMBER("slave_priority", slave_priority),
    CONSTANT("slave_read_only", "0", "every node takes writes"),
    CONSTANT("replica_announced", "1", "every node knows every other"),
    LINES(print_redis_replicas),
};

static const struct info_field witness_role_fields[] = {
    CONSTANT("role", "witness", "it can neither become a master nor serve reads"),
    TEXT("master_host", print_master_host),
    NUMBER("master_port", master_port),
    TEXT("master_link_status", print_link_status),
    CONSTANT("connected_slaves", "0", "it has no data to replicate"),
};

static void print_master(const struct info_facts *facts, struct buffer *out) {
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t count = appearance_list_replicas(facts->server, facts->client, nodes);
    buffer_append_format(out, "role:master\r\nconnected_slaves:%u\r\n",
                         count + psync_replica_count(facts->server));
    print_good_replicas(facts->server, out);
    for (uint32_t i = 0; i < count; i++) {
        const struct node_figures *node = &nodes[i];
        buffer_append_format(out, "slave%u:ip=%s,port=%u,state=online,offset=%llu,lag=%llu\r\n", i,
                             node->member.host,
                             appearance_member_port(facts->server, facts->client, &node->member),
                             (unsigned long long)psync_offset_at(facts->server, node->match_index),
                             (unsigned long long)(node->silent_us / 1000000));
    }
    psync_print_replicas(facts->server, count, out);
}

static const struct info_field master_fields[] = {LINES(print_master)};

static void print_source(const struct info_facts *facts, struct buffer *out) {
    source_info_print(facts->server, out);
}

static const struct info_field source_fields[] = {LINES(print_source)};

static void print_source_state(const struct info_facts *facts, struct buffer *out) {
    append_text(out, source_phase_name(replica_followed_source(facts->server->replica)->phase));
}
static void print_source_error(const struct info_facts *facts, struct buffer *out) {
    append_text(out, source_error(facts->server));
}
static void print_last_source(const struct info_facts *facts, struct buffer *out) {
    source_print_last_address(facts->server, out);
}
static void print_source_lag(const struct info_facts *facts, struct buffer *out) {
    append_integer(out, (long long)source_current_lag_bytes(facts->server->replica));
}

static struct info_fields role_fields(const struct info_facts *facts) {
    if (facts->is_witness) return (struct info_fields)FIELDS(witness_role_fields);
    if (source_is_followed(server_source(facts->server)))
        return (struct info_fields)FIELDS(source_fields);
    if (appearance_is_master(facts->server, facts->client))
        return (struct info_fields)FIELDS(master_fields);
    return (struct info_fields)FIELDS(follower_fields);
}

static void print_failover_state(const struct info_facts *facts, struct buffer *out) {
    const char *to_redis = handover_state_name(facts->server->handover);
    if (to_redis != NULL) {
        append_text(out, to_redis);
        return;
    }
    struct raft_status status = {0};
    if (facts->raft != NULL) raft_get_status(facts->raft, &status);
    append_text(out, status.transfer_target == 0 ? "no-failover"
                     : status.transfer_told      ? "failover-in-progress"
                                                 : "waiting-for-sync");
}

DEFINE_NUMBER(flush_refused, (replica_restrictions(facts->server->replica) & RESTRICT_FLUSHES) != 0)
static void print_possible_replicas(const struct info_facts *facts, struct buffer *out) {
    if (min_replicas_is_on(facts->server))
        buffer_append_format(out, "min_slaves_possible_slaves:%lld\r\n",
                             (long long)replica_possible_replicas(facts->server->replica));
}
DEFINE_NUMBER(promotion_pending, status_is_promoted(facts->server))

static const struct info_field replication_fields[] = {
    CHOICE(role_fields),
    TEXT("source_state", print_source_state),
    TEXT("source_error", print_source_error),
    TEXT("source_lag_bytes", print_source_lag),
    TEXT("last_source", print_last_source),
    NUMBER("flush_refused", flush_refused),
    NUMBER("promotion_pending", promotion_pending),
    LINES(print_possible_replicas),
    TEXT("master_failover_state", print_failover_state),
    TEXT("master_replid", print_replication_id),
    TEXT("master_replid2", print_previous_id),
    NUMBER("master_repl_offset", own_offset),
    TEXT("second_repl_offset", print_previous_offset),
    NUMBER("repl_backlog_active", has_backlog),
    NUMBER("repl_backlog_size", backlog_size),
    NUMBER("repl_backlog_first_byte_offset", backlog_first_byte),
    NUMBER("repl_backlog_histlen", backlog_length),
    TEXT("repl_last_replica_error", print_replica_failure),
};

/* --- CPU ------------------------------------------------------------------------------------- */

static void append_seconds(struct buffer *out, struct timeval time) {
    buffer_append_format(out, "%ld.%06ld", (long)time.tv_sec, (long)time.tv_usec);
}
static void print_cpu_system(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->usage.ru_stime);
}
static void print_cpu_user(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->usage.ru_utime);
}
static void print_cpu_children_system(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->children_usage.ru_stime);
}
static void print_cpu_children_user(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->children_usage.ru_utime);
}
static void print_cpu_thread_system(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->thread_usage.ru_stime);
}
static void print_cpu_thread_user(const struct info_facts *facts, struct buffer *out) {
    append_seconds(out, facts->thread_usage.ru_utime);
}

static const struct info_field cpu_fields[] = {
    TEXT("used_cpu_sys", print_cpu_system),
    TEXT("used_cpu_user", print_cpu_user),
    TEXT("used_cpu_sys_children", print_cpu_children_system),
    TEXT("used_cpu_user_children", print_cpu_children_user),
    TEXT("used_cpu_sys_main_thread", print_cpu_thread_system),
    TEXT("used_cpu_user_main_thread", print_cpu_thread_user),
};

/* --- Raft ------------------------------------------------------------------------------------ */

static void print_raft_role(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", status_role_name(facts->server));
}
static void print_raft_state(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", status_state_name(facts->server));
}
static void print_node_role(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", status_node_role_name(facts->is_witness));
}
DEFINE_NUMBER(raft_node_id, facts->server->identity.id)
DEFINE_NUMBER(raft_leader_id, status_leader(facts->server))
DEFINE_NUMBER(raft_current_term, facts->raft == NULL ? 0 : raft_term(facts->raft))
DEFINE_NUMBER(raft_feature_level, storages_level(replica_storages(facts->server->replica)))
DEFINE_NUMBER(raft_node_count, facts->members->count)
DEFINE_NUMBER(raft_voter_count, __builtin_popcount(members_voters(facts->members) |
                                                   members_next_voters(facts->members)))
DEFINE_NUMBER(raft_witness_count, __builtin_popcount(members_all(facts->members) &
                                                     replica_witnesses(facts->server->replica)))
DEFINE_NUMBER(raft_current_index, facts->raft == NULL ? 0 : raft_last_index(facts->raft))
DEFINE_NUMBER(raft_last_term,
              facts->raft == NULL ? 0 : raft_term_at(facts->raft, raft_last_index(facts->raft)))
DEFINE_NUMBER(raft_last_time,
              facts->raft == NULL || replica_is_witness(facts->server->replica)
                  ? 0
                  : (int64_t)raft_last_stamp_ms(facts->raft) +
                        storages_offset_ms(replica_storages(facts->server->replica)))
DEFINE_NUMBER(raft_recovered, facts->server->conflict.is_recovered)
DEFINE_NUMBER(raft_commit, facts->raft == NULL ? 0 : raft_commit_index(facts->raft))
DEFINE_NUMBER(raft_serves, status_is_serving(facts->server))
DEFINE_NUMBER(raft_participates, status_participates(facts->server))
DEFINE_NUMBER(paced_successor, replica_paced_successor(facts->server->replica))

static void print_disk_state(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", status_disk_name(own_disk(facts)));
}
DEFINE_NUMBER(oldest_write_ms, own_disk(facts).waited_us / 1000)
DEFINE_NUMBER(oldest_uncommitted_ms, replica_uncommitted_us(facts->server->replica) / 1000)
DEFINE_NUMBER(raft_origin, replica_origin(facts->server->replica))
DEFINE_NUMBER(raft_origins, replica_origin_count(facts->server->replica))
DEFINE_NUMBER(busy_said, watchdog_said(facts->server->watchdog))
DEFINE_NUMBER(partial_scripts, STATISTIC(partial_scripts))
DEFINE_NUMBER(skipped_edits, facts->server->startup->skipped_edits)
DEFINE_NUMBER(pending_edits, facts->server->startup->pending_edits)

/* What only the leader knows of a member stands in its own INFO. */
static void print_progress(const struct node_figures *node, struct buffer *out) {
    static const char *const states[] = {[RAFT_PEER_PROBE] = "probe",
                                         [RAFT_PEER_REPLICATE] = "replicate",
                                         [RAFT_PEER_SNAPSHOT] = "snapshot"};
    buffer_append_format(
        out,
        ",progress=%s,match_index=%llu,lag_entries=%llu,lag_bytes=%llu,lag_ms=%llu,"
        "rtt_usec=%llu",
        states[node->state], (unsigned long long)node->match_index,
        (unsigned long long)node->lag_entries, (unsigned long long)node->lag_bytes,
        (unsigned long long)node->lag_ms, (unsigned long long)node->round_trip_us);
}

static void print_members(const struct info_facts *facts, struct buffer *out) {
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t count = node_figures_list(facts->server, nodes);
    for (uint32_t i = 0; i < count; i++) {
        const struct node_figures *node = &nodes[i];
        buffer_append_format(out,
                             "raft_node%u:id=%u,state=%s,voting=%s,addr=%s,port=%u,"
                             "last_conn_secs=%llu,conn_errors=%llu,conn_oks=%llu,protocol=%u",
                             node->member.id, node->member.id,
                             node->is_connected ? "connected" : "disconnected",
                             node->standing == RAFT_VOTER ? "yes" : "no", node->member.host,
                             node->member.port, (unsigned long long)(node->silent_us / 1000000),
                             (unsigned long long)node->connect_errors,
                             (unsigned long long)node->connects, node->protocol);
        if (node->is_followed) print_progress(node, out);
        buffer_append_format(out, ",tls=%s,disk=%s,node_role=%s\r\n",
                             node->is_encrypted ? "yes" : "no", status_disk_name(node->disk),
                             status_node_role_name(node->is_witness));
    }
}

static void print_is_voting(const struct info_facts *facts, struct buffer *out) {
    bool votes = facts->raft == NULL || raft_standing(facts->raft) == RAFT_VOTER;
    buffer_append_format(out, "%s", votes ? "yes" : "no");
}

static uint64_t raft_priority(const struct info_facts *facts) {
    return (uint64_t)CONFIG_NUMBER(facts->config, RAFT_PRIORITY);
}

/* The cluster's, as the log says; until it has said so, this node's own. */
static uint64_t heartbeat_ms(const struct info_facts *facts) {
    return replica_timing(facts->server->replica).heartbeat_us / 1000;
}
static uint64_t election_ms(const struct info_facts *facts) {
    return replica_timing(facts->server->replica).election_us / 1000;
}

static struct raft_status raft_status_of(const struct info_facts *facts) {
    struct raft_status status = {0};
    if (facts->raft != NULL) raft_get_status(facts->raft, &status);
    return status;
}
DEFINE_NUMBER(raft_voted_for_id, raft_status_of(facts).voted_for)
DEFINE_NUMBER(raft_persisted, replica_synced_index(facts->server->replica))
DEFINE_NUMBER(raft_first_index, facts->raft == NULL ? 0 : raft_base_index(facts->raft) + 1)
DEFINE_NUMBER(raft_transfer_to, raft_status_of(facts).transfer_target)

/* The only voter needs no lease. */
static uint64_t lease_us(const struct info_facts *facts) {
    uint64_t left_us = raft_status_of(facts).lease_us;
    return left_us == UINT64_MAX ? 0 : left_us;
}

static struct replica_snapshot_status snapshot_of(const struct info_facts *facts) {
    return replica_snapshot_status(facts->server->replica);
}
DEFINE_NUMBER(snapshot_term, snapshot_of(facts).position.term)
DEFINE_NUMBER(snapshots_failed, snapshot_of(facts).failed)

static void print_snapshot_state(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", status_snapshot_phase(snapshot_of(facts).phase));
}

DEFINE_NUMBER(log_appends, disk_figures(facts->server->disk).appends)
DEFINE_NUMBER(log_overlaps, journal_figures(replica_journal(facts->server->replica)).overlaps)
DEFINE_NUMBER(log_append_bytes, disk_figures(facts->server->disk).append_bytes)
DEFINE_NUMBER(log_syncs, disk_figures(facts->server->disk).syncs)
DEFINE_NUMBER(sync_us_last, disk_figures(facts->server->disk).sync_us_last)
DEFINE_NUMBER(sync_us_max, disk_figures(facts->server->disk).sync_us_max)
DEFINE_NUMBER(sync_us_p50, disk_sync_us(facts->server->disk, 50))
DEFINE_NUMBER(sync_us_p99, disk_sync_us(facts->server->disk, 99))

static void print_digest(const struct info_facts *facts, struct buffer *out) {
    if (facts->is_witness) return;
    buffer_append_format(out, "%016llx",
                         (unsigned long long)replica_digest(facts->server->replica));
}

/* What the log still has; the rest is in the snapshot. */
DEFINE_NUMBER(raft_log_entries,
              facts->raft == NULL ? 0 : raft_last_index(facts->raft) - raft_base_index(facts->raft))
DEFINE_NUMBER(raft_log_bytes, journal_log_bytes(replica_journal(facts->server->replica)))
DEFINE_NUMBER(raft_history_since, history_figures(facts->server->history).since_s)
DEFINE_NUMBER(raft_history_first_index, history_figures(facts->server->history).first_index)
DEFINE_NUMBER(raft_history_bytes, history_figures(facts->server->history).bytes)
DEFINE_NUMBER(raft_history_gaps, history_figures(facts->server->history).gaps)
DEFINE_NUMBER(raft_history_held_until, history_figures(facts->server->history).held_until_s)

static void print_transfer(const struct info_facts *facts, struct buffer *out) {
    static const char *const names[] = {
        [REPLICA_RECEIVE_NOTHING] = "none",       [REPLICA_RECEIVE_RESUMING] = "resuming",
        [REPLICA_RECEIVE_FETCHING] = "receiving", [REPLICA_RECEIVE_SYNCING] = "syncing",
        [REPLICA_RECEIVE_CHECKING] = "verifying", [REPLICA_RECEIVE_UNLOADING] = "verifying",
        [REPLICA_RECEIVE_LOADING] = "verifying",  [REPLICA_RECEIVE_READY] = "installing"};
    struct replica_snapshot_status status = replica_snapshot_status(facts->server->replica);
    buffer_append_format(out, "raft_snapshot_transfer:%s\r\nraft_snapshot_sending:%u\r\n",
                         names[status.receive_phase], status.is_sending);
    if (status.receive_phase == REPLICA_RECEIVE_NOTHING) return;
    buffer_append_format(out,
                         "raft_snapshot_transfer_from:%u\r\nraft_snapshot_transfer_index:%llu\r\n"
                         "raft_snapshot_transfer_bytes:%llu\r\n"
                         "raft_snapshot_transfer_total_bytes:%llu\r\n"
                         "raft_snapshot_transfer_verified_bytes:%llu\r\n",
                         status.receive_node, (unsigned long long)status.receive_position.index,
                         (unsigned long long)status.received,
                         (unsigned long long)status.receive_total,
                         (unsigned long long)status.verified);
}

static void print_catch_ups(const struct info_facts *facts, struct buffer *out) {
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        struct catch_up_status status = replica_catch_up_status(facts->server->replica, node);
        if (status.phase == CATCH_UP_NONE) continue;
        buffer_append_format(out,
                             "raft_catch_up%u:phase=%s,done_bytes=%llu,total_bytes=%llu,"
                             "eta_seconds=%lld,slows_writes=%s\r\n",
                             node, catch_up_phase_name(status.phase),
                             (unsigned long long)status.done_bytes,
                             (unsigned long long)status.total_bytes, (long long)status.seconds_left,
                             status.slows_writes ? "yes" : "no");
    }
}

static void print_halt(const struct info_facts *facts, struct buffer *out) {
    halt_print_info(facts->server, out);
}

static void print_memory_limit(const struct info_facts *facts, struct buffer *out) {
    const struct meter *meter = storages_meter(storages_of(facts));
    uint64_t room = meter->limit.node == 0 ? 0 : meter_member_room(meter);
    buffer_append_format(out,
                         "raft_memory_limit_node:%u\r\n"
                         "raft_memory_limit_bytes:%llu\r\n"
                         "raft_memory_room_bytes:%llu\r\n",
                         meter->limit.node, (unsigned long long)meter->limit.process_bytes,
                         (unsigned long long)room);
    const struct fullest_member *fullest = replica_fullest_member(facts->server->replica);
    buffer_append_format(out,
                         "raft_memory_state:%s\r\n"
                         "raft_memory_fullest_node:%u\r\n"
                         "raft_memory_headroom_bytes:%lld\r\n",
                         memory_condition_name(server_memory_condition(facts->server)),
                         fullest->node, (long long)fullest_member_headroom(fullest));
}

static void print_replica_statistics(const struct info_facts *facts, struct buffer *out) {
#define PRINT_STATISTIC(name)                                                                      \
    buffer_append_format(out, "raft_" #name ":%llu\r\n", (unsigned long long)facts->replica->name);
    REPLICA_STATISTICS(PRINT_STATISTIC)
#undef PRINT_STATISTIC
}

DEFINE_NUMBER(scanned_index, replica_applied_index(facts->server->replica))
DEFINE_NUMBER(wanted_index, facts->witness.wanted_index)
DEFINE_NUMBER(snapshot_source, facts->witness.source)
DEFINE_NUMBER(replaces_files, facts->witness.replaces_files)
DEFINE_NUMBER(disagreement_index, facts->witness.disagreement_index)
DEFINE_NUMBER(scrubs, facts->witness.scrubs)
DEFINE_NUMBER(scrub_errors, facts->witness.scrub_errors)

static const struct info_field witness_fields[] = {
    NUMBER("raft_witness_scanned_index", scanned_index),
    NUMBER("raft_witness_wanted_index", wanted_index),
    NUMBER("raft_witness_snapshot_source", snapshot_source),
    NUMBER("raft_witness_replaces_files", replaces_files),
    NUMBER("raft_witness_disagreement_index", disagreement_index),
    SLOW_NUMBER("raft_witness_scrubs", scrubs, "the first scrub is a day after the start"),
    SLOW_NUMBER("raft_witness_scrub_errors", scrub_errors,
                "the first scrub is a day after the start"),
};

static struct info_fields choose_witness_fields(const struct info_facts *facts) {
    return facts->is_witness ? (struct info_fields)FIELDS(witness_fields) : (struct info_fields){0};
}

static const struct info_field raft_fields[] = {
    NUMBER("raft_node_id", raft_node_id),
    TEXT("raft_state", print_raft_state),
    TEXT("raft_role", print_raft_role),
    TEXT("raft_node_role", print_node_role),
    TEXT("raft_is_voting", print_is_voting),
    NUMBER("raft_priority", raft_priority),
    NUMBER("raft_leader_id", raft_leader_id),
    NUMBER("raft_current_term", raft_current_term),
    NUMBER("raft_voted_for", raft_voted_for_id),
    NUMBER("raft_lease_usec", lease_us),
    NUMBER("raft_transfer_to", raft_transfer_to),
    NUMBER("raft_heartbeat_interval_ms", heartbeat_ms),
    NUMBER("raft_election_timeout_ms", election_ms),
    NUMBER("raft_feature_level", raft_feature_level),
    NUMBER("raft_num_nodes", raft_node_count),
    NUMBER("raft_num_voting_nodes", raft_voter_count),
    NUMBER("raft_num_witnesses", raft_witness_count),
    LINES(print_members),
    NUMBER("raft_log_entries", raft_log_entries),
    NUMBER("raft_first_index", raft_first_index),
    NUMBER("raft_log_bytes", raft_log_bytes),
    NUMBER("raft_history_since", raft_history_since),
    NUMBER("raft_history_first_index", raft_history_first_index),
    NUMBER("raft_history_bytes", raft_history_bytes),
    NUMBER("raft_history_gaps", raft_history_gaps),
    NUMBER("raft_history_held_until", raft_history_held_until),
    LINES(print_transfer),
    LINES(print_catch_ups),
    NUMBER("raft_paced_successor", paced_successor),
    NUMBER("raft_current_index", raft_current_index),
    NUMBER("raft_last_entry_term", raft_last_term),
    NUMBER("raft_last_entry_unix_ms", raft_last_time),
    NUMBER("raft_recovered", raft_recovered),
    NUMBER("raft_durable_index", raft_persisted),
    NUMBER("raft_commit_index", raft_commit),
    NUMBER("raft_last_applied_index", applied_index),
    CHOICE(choose_witness_fields),
    LINES(print_halt),
    TEXT("raft_state_digest", print_digest),
    TEXT("raft_snapshot_state", print_snapshot_state),
    NUMBER("raft_snapshot_in_progress", save_in_progress),
    NUMBER("raft_snapshot_last_idx", snapshot_index),
    NUMBER("raft_snapshot_last_term", snapshot_term),
    NUMBER("raft_snapshots_created", saves),
    NUMBER("raft_snapshots_failed", snapshots_failed),
    NUMBER("raft_serves", raft_serves),
    NUMBER("raft_participates", raft_participates),
    TEXT("raft_disk_state", print_disk_state),
    NUMBER("raft_oldest_write_ms", oldest_write_ms),
    NUMBER("raft_oldest_uncommitted_ms", oldest_uncommitted_ms),
    NUMBER("raft_origin", raft_origin),
    NUMBER("raft_dedup_sessions", raft_origins),
    NUMBER("raft_inflight_batches", inflight_batches),
    NUMBER("raft_inflight_bytes", inflight_bytes),
    NUMBER("raft_log_memory_bytes", log_memory),
    LINES(print_memory_limit),
    NUMBER("raft_log_appends", log_appends),
    NUMBER("raft_log_overlapped_appends", log_overlaps),
    NUMBER("raft_log_append_bytes", log_append_bytes),
    NUMBER("raft_log_syncs", log_syncs),
    NUMBER("raft_fsync_usec_last", sync_us_last),
    NUMBER("raft_fsync_usec_p50", sync_us_p50),
    NUMBER("raft_fsync_usec_p99", sync_us_p99),
    NUMBER("raft_fsync_usec_max", sync_us_max),
    NUMBER("raft_loop_turns", loop_turns),
    NUMBER("raft_busy_said", busy_said),
    NUMBER("raft_partial_scripts", partial_scripts),
    NUMBER("raft_config_edits_skipped", skipped_edits),
    NUMBER("raft_config_edits_pending", pending_edits),
    LINES(print_replica_statistics),
};

/* --- Keyspace, Cluster, Modules -------------------------------------------------------------- */

static void print_keyspace(const struct info_facts *facts, struct buffer *out) {
    if (facts->client != NULL &&
        session_print_keyspace(facts->server->replica, facts->client->session, out))
        return;
    const struct storages *storages = replica_storages(facts->server->replica);
    for (unsigned number = 0; number < storages_database_count(storages); number++) {
        uint8_t db = (uint8_t)number;
        if (storages_db_size(storages, db) == 0) continue;
        storages_print_db_info(storages, db, replica_log_ms(facts->server->replica), out);
    }
}

static const struct info_field keyspace_fields[] = {LINES(print_keyspace)};

static void print_modules(const struct info_facts *facts, struct buffer *out) {
    uint8_t off = storages_disabled_modules(replica_storages(facts->server->replica), MODULES_ALL);
    const struct module_row *row;
    for (uint32_t i = 0; (row = module_row_at(i)) != NULL; i++)
        if ((off & row->bit) == 0)
            buffer_append_format(
                out, "module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n",
                row->listed_name, row->version);
}

static const struct info_field module_fields[] = {LINES(print_modules)};

static void print_search(const struct info_facts *facts, struct buffer *out) {
    search_info_print(facts->server, out);
}

static const struct info_field search_fields[] = {LINES(print_search)};

static void print_shard_id(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", facts->shards.id);
}

static void print_shard_state(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "%s", facts->shards.is_forgotten ? "forgotten" : "member");
}

static void end_shard_line(const struct info_facts *facts, uint8_t index, struct buffer *out) {
    struct shard_overview overview =
        shard_overview_read(facts->shard_state, index, status_is_serving(facts->server));
    shard_overview_print(&overview, out);
    buffer_append_bytes(out, BYTES(",slot_ranges="));
    shards_print_ranges(facts->shard_state, index, out);
    buffer_append_bytes(out, BYTES("\r\n"));
}

static void print_shards(const struct info_facts *facts, struct buffer *out) {
    const struct shard_state *state = facts->shard_state;
    shards_print_claims(&state->claims, false, out);
    shards_print_held(state, out);
    buffer_append_format(out, "own_shard:id=%s,slots=%u", facts->shards.id,
                         facts->shards.slots[SHARD_SELF]);
    end_shard_line(facts, SHARD_SELF, out);
    for (uint32_t index = SHARD_SELF + 1, count = 0; index < state->record_count; index++) {
        if (!shard_state_is_listed(state, (uint8_t)index)) continue;
        struct shard_outline shard;
        shard_outline_read(&state->records[index], &shard);
        buffer_append_format(out, "shard%u:id=%s,ip=%s,port=%u,nodes=%u,slots=%u,reachable=%d",
                             count++, shard.id, shard.host, shard.port, shard.nodes,
                             facts->shards.slots[index], !state->records[index].is_unreachable);
        shards_print_addresses(&state->records[index], out);
        end_shard_line(facts, (uint8_t)index, out);
    }
}

DEFINE_NUMBER(cluster_shards, facts->shards.shards)
DEFINE_NUMBER(cluster_shards_unreachable, facts->shards.unreachable_shards)
DEFINE_NUMBER(cluster_slots_owned, facts->shards.slots[SHARD_SELF])
DEFINE_NUMBER(cluster_slots_unavailable, facts->shards.unavailable_slots)
DEFINE_NUMBER(cluster_slots_frozen, facts->shards.frozen_slots)
DEFINE_NUMBER(cluster_slots_arriving, facts->shards.arriving_slots)
DEFINE_NUMBER(cluster_slots_unconfirmed, facts->shards.unconfirmed_slots)
DEFINE_NUMBER(cluster_unconfirmed_ms, facts->shards.unconfirmed_ms)
DEFINE_NUMBER(cluster_staged_bytes, facts->shards.staged_bytes)
DEFINE_NUMBER(cluster_migrations_open, facts->shards.open_jobs)
DEFINE_NUMBER(cluster_migration_pending_slots, facts->shards.pending_slots)
DEFINE_NUMBER(cluster_migration_last_failure_time, facts->shards.last_failure_ms / 1000)
DEFINE_NUMBER(cluster_migration_aborted_steps, facts->shards.counters.steps_aborted)
DEFINE_NUMBER(cluster_slots_exported, facts->shards.counters.slots_exported)
DEFINE_NUMBER(cluster_keys_exported, facts->shards.counters.keys_exported)
DEFINE_NUMBER(cluster_bytes_exported, facts->shards.counters.bytes_exported)
DEFINE_NUMBER(cluster_slots_imported, facts->shards.counters.slots_imported)
DEFINE_NUMBER(cluster_keys_imported, facts->shards.counters.keys_imported)
DEFINE_NUMBER(cluster_bytes_imported, facts->shards.counters.bytes_imported)

static const struct info_field shard_fields[] = {
    TEXT("cluster_shard_id", print_shard_id),
    TEXT("cluster_shard_state", print_shard_state),
    NUMBER("cluster_shards", cluster_shards),
    NUMBER("cluster_shards_unreachable", cluster_shards_unreachable),
    NUMBER("cluster_slots_owned", cluster_slots_owned),
    NUMBER("cluster_slots_unavailable", cluster_slots_unavailable),
    NUMBER("cluster_slots_frozen", cluster_slots_frozen),
    NUMBER("cluster_slots_arriving", cluster_slots_arriving),
    NUMBER("cluster_slots_unconfirmed", cluster_slots_unconfirmed),
    NUMBER("cluster_unconfirmed_ms", cluster_unconfirmed_ms),
    NUMBER("cluster_staged_bytes", cluster_staged_bytes),
    NUMBER("cluster_migrations_open", cluster_migrations_open),
    NUMBER("cluster_migration_pending_slots", cluster_migration_pending_slots),
    NUMBER("cluster_migration_last_failure_time", cluster_migration_last_failure_time),
    NUMBER("cluster_migration_aborted_steps", cluster_migration_aborted_steps),
    NUMBER("cluster_slots_exported", cluster_slots_exported),
    NUMBER("cluster_keys_exported", cluster_keys_exported),
    NUMBER("cluster_bytes_exported", cluster_bytes_exported),
    NUMBER("cluster_slots_imported", cluster_slots_imported),
    NUMBER("cluster_keys_imported", cluster_keys_imported),
    NUMBER("cluster_bytes_imported", cluster_bytes_imported),
    LINES(print_shards),
};

static struct info_fields choose_shard_fields(const struct info_facts *facts) {
    if (facts->shard_state == NULL) return (struct info_fields){0};
    return (struct info_fields)FIELDS(shard_fields);
}

static const struct cut_state *cuts_in(const struct info_facts *facts) {
    return storages_cuts(replica_storages(facts->server->replica));
}

static void print_cut_id(struct cut_id id, struct buffer *out) {
    char text[CUT_ID_SIZE];
    cut_id_format(id, text);
    buffer_append_bytes(out, bytes_of_text(text));
}

static void print_backup_id(const struct info_facts *facts, struct buffer *out) {
    print_cut_id(cuts_in(facts)->backup.id, out);
}

static void print_restore_point_id(const struct info_facts *facts, struct buffer *out) {
    print_cut_id(cuts_in(facts)->restore_point.id, out);
}

DEFINE_NUMBER(cluster_backup_time, cuts_in(facts)->backup.wall_ms / 1000)
DEFINE_NUMBER(cluster_restore_point_time, cuts_in(facts)->restore_point.wall_ms / 1000)
DEFINE_NUMBER(cluster_backup_pause_ms, cuts_in(facts)->held_ms)
DEFINE_NUMBER(cluster_backup_aborted_cuts, cuts_in(facts)->aborted)

static const struct info_field backup_fields[] = {
    TEXT("cluster_backup_id", print_backup_id),
    NUMBER("cluster_backup_time", cluster_backup_time),
    TEXT("cluster_restore_point_id", print_restore_point_id),
    NUMBER("cluster_restore_point_time", cluster_restore_point_time),
    NUMBER("cluster_backup_pause_ms", cluster_backup_pause_ms),
    NUMBER("cluster_backup_aborted_cuts", cluster_backup_aborted_cuts),
};

/* Until its first cut, a single group has the same section as Redis. */
static struct info_fields choose_backup_fields(const struct info_facts *facts) {
    if (facts->shard_state == NULL && cuts_in(facts)->number == 0) return (struct info_fields){0};
    return (struct info_fields)FIELDS(backup_fields);
}

DEFINE_NUMBER(cluster_enabled, appearance_is_cluster(facts->server, facts->client))
static const struct info_field cluster_fields[] = {
    NUMBER("cluster_enabled", cluster_enabled),
    CHOICE(choose_backup_fields),
    CHOICE(choose_shard_fields),
};

DEFINE_NUMBER(standalone_connection, appearance_is_standalone(facts->client))
static uint64_t standalone_clients(const struct info_facts *facts) {
    uint64_t count = 0;
    for (const struct client *client = facts->server->clients; client != NULL;
         client = client->next)
        count += client->session->is_standalone;
    return count;
}
DEFINE_NUMBER(cluster_mode, server_is_cluster_mode(facts->server))
DEFINE_NUMBER(cluster_client_port, appearance_cluster_port(facts->server, facts->client))
DEFINE_NUMBER(gateway_commands, facts->gateway.commands)
DEFINE_NUMBER(gateway_spanning_commands, facts->gateway.spanning)
DEFINE_NUMBER(gateway_rerouted_commands, facts->gateway.returned)
DEFINE_NUMBER(gateway_batches, facts->gateway.batches)
DEFINE_NUMBER(gateway_resent_batches, facts->gateway.batches_resent)
DEFINE_NUMBER(gateway_lost_sessions, facts->gateway.origins_lost)
DEFINE_NUMBER(gateway_unreachable_shards, facts->gateway.unreachable_shards)
DEFINE_NUMBER(gateway_served_sessions, facts->gateway.remote_origins)
DEFINE_NUMBER(gateway_reply_bytes, facts->gateway.result_bytes)

static const struct info_field standalone_fields[] = {
    NUMBER("standalone_connection", standalone_connection),
    NUMBER("standalone_clients", standalone_clients),
    NUMBER("cluster_mode", cluster_mode),
    NUMBER("cluster_client_port", cluster_client_port),
    NUMBER("gateway_commands", gateway_commands),
    NUMBER("gateway_spanning_commands", gateway_spanning_commands),
    NUMBER("gateway_rerouted_commands", gateway_rerouted_commands),
    NUMBER("gateway_batches", gateway_batches),
    NUMBER("gateway_resent_batches", gateway_resent_batches),
    NUMBER("gateway_lost_sessions", gateway_lost_sessions),
    NUMBER("gateway_unreachable_shards", gateway_unreachable_shards),
    NUMBER("gateway_served_sessions", gateway_served_sessions),
    NUMBER("gateway_reply_bytes", gateway_reply_bytes),
};

static void print_error_counts(const struct info_facts *facts, struct buffer *out) {
    const struct reply_error_counts *counts = replica_error_counts(facts->server->replica);
    for (uint32_t i = 0; i < counts->used; i++)
        buffer_append_format(out, "errorstat_%s:count=%llu\r\n", counts->counts[i].code,
                             (unsigned long long)counts->counts[i].count);
}

/* Each command that was asked for, with its figures. */
static void print_commands(const struct info_facts *facts, struct buffer *out) {
    const struct server *server = facts->server;
    for (uint32_t i = 0; i < command_registry_count(server->registry); i++) {
        const struct command *command = command_registry_at(server->registry, i);
        const struct command_figures *figures = observer_figures(server->observer, command);
        if (figures->calls == 0 && figures->refused == 0) continue;
        double per_call =
            figures->calls == 0 ? 0 : (double)figures->time_ns / 1000 / (double)figures->calls;
        buffer_append_format(out,
                             "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,"
                             "rejected_calls=%llu,failed_calls=%llu\r\n",
                             command->name, (unsigned long long)figures->calls,
                             (unsigned long long)figures->time_ns / 1000, per_call,
                             (unsigned long long)figures->refused,
                             (unsigned long long)figures->failed);
    }
}

static void print_percentiles(const struct info_facts *facts, const struct histogram *latencies,
                              struct buffer *out) {
    struct config_words words = {0};
    const char *text = CONFIG_STRING(facts->config, LATENCY_TRACKING_INFO_PERCENTILES);
    CHECK(config_split(bytes_of_text(text), &words));
    for (uint32_t i = 0; i < words.count; i++) {
        double percent = 0;
        CHECK(number_parse_double(words.at[i], &percent));
        buffer_append_format(out, "%sp%.*s=%.3f", i == 0 ? "" : ",", (int)words.at[i].size,
                             words.at[i].data,
                             (double)histogram_percentile(latencies, percent) / 1000);
    }
    config_words_clear(&words);
}

static void print_latencies(const struct info_facts *facts, struct buffer *out) {
    const struct server *server = facts->server;
    for (uint32_t i = 0; i < command_registry_count(server->registry); i++) {
        const struct command *command = command_registry_at(server->registry, i);
        const struct histogram *latencies = observer_figures(server->observer, command)->latencies;
        if (latencies == NULL || latencies->total == 0) continue;
        buffer_append_format(out, "latency_percentiles_usec_%s:", command->name);
        print_percentiles(facts, latencies, out);
        buffer_append(out, "\r\n", 2);
    }
}

/* As in Redis 8. Number 0 is the main thread. */
static void print_threads(const struct info_facts *facts, struct buffer *out) {
    const struct server *server = facts->server;
    for (uint32_t i = 0; i <= io_threads_count(server->io_threads); i++)
        buffer_append_format(out, "io_thread_%u:clients=%u,reads=%llu,writes=%llu\r\n", i,
                             clients_of_thread(server, i),
                             (unsigned long long)server->statistics.thread_reads[i],
                             (unsigned long long)server->statistics.thread_writes[i]);
}

static void print_agent(const struct info_facts *facts, struct buffer *out) {
    char address[CLIENT_ADDRESS_SIZE];
    client_own_address(facts->client, address);
    buffer_append_format(out, "agent_node:%s\r\nagent_moves:%llu\r\n", address,
                         (unsigned long long)agent_moves(facts->client->session));
}

static const struct info_field agent_fields[] = {LINES(print_agent)};

static void print_hotkeys(const struct info_facts *facts, struct buffer *out) {
    buffer_append_format(out, "hotkeys-tracking-active:%d\r\n",
                         hotkeys_update(observer_hotkeys(facts->server->observer)));
}

static const struct info_field hotkeys_fields[] = {LINES(print_hotkeys)};
static const struct info_field thread_fields[] = {LINES(print_threads)};
static const struct info_field command_fields[] = {LINES(print_commands)};
static const struct info_field latency_fields[] = {LINES(print_latencies)};
static const struct info_field error_fields[] = {LINES(print_error_counts)};

/* --- sections -------------------------------------------------------------------------------- */

static void gather_system(struct info_facts *facts) {
    uname(&facts->system);
}

static void gather_clients(struct info_facts *facts) {
    if (!facts->has_clients) facts->clients = clients_totals(facts->server);
    facts->has_clients = true;
}

static void gather_memory(struct info_facts *facts) {
    gather_clients(facts);
    process_memory_read_usage(facts->server, &facts->memory);
}

static void gather_cpu(struct info_facts *facts) {
    getrusage(RUSAGE_SELF, &facts->usage);
    getrusage(RUSAGE_THREAD, &facts->thread_usage);
    getrusage(RUSAGE_CHILDREN, &facts->children_usage);
}

const struct info_section info_sections[] = {
    {"Server", FIELDS(server_fields), gather_system, .is_default = true},
    {"Clients", FIELDS(client_fields), gather_clients, .is_default = true},
    {"Memory", FIELDS(memory_fields), gather_memory, .is_default = true},
    {"Persistence", FIELDS(persistence_fields), .is_default = true},
    {"Threads", FIELDS(thread_fields), .is_default = true, .needs_io_threads = true},
    {"Stats", FIELDS(stats_fields), gather_clients, .is_default = true},
    {"Replication", FIELDS(replication_fields), .is_default = true},
    {"CPU", FIELDS(cpu_fields), gather_cpu, .is_default = true},
    {"Hotkeys", FIELDS(hotkeys_fields), .is_default = true, .needs_hotkeys = true},
    {"Modules", FIELDS(module_fields), .is_default = true},
    {"Commandstats", FIELDS(command_fields), .is_default = false},
    {"Errorstats", FIELDS(error_fields), .is_default = true},
    {"Latencystats", FIELDS(latency_fields), .is_default = false},
    {"Cluster", FIELDS(cluster_fields), .is_default = true},
    {"Keyspace", FIELDS(keyspace_fields), .is_default = true},
    {"Agent", FIELDS(agent_fields), .is_default = true, .needs_agent = true},
    {"Search", FIELDS(search_fields), .is_default = false},
    {"Standalone", FIELDS(standalone_fields), .is_default = false},
    {"Raft", FIELDS(raft_fields), .is_default = false},
};

const size_t info_section_count = COUNT_OF(info_sections);

void info_gather(struct server *server, struct info_facts *facts) {
    process_memory_refresh_maxmemory(server); /* A transaction may just have set it. */
    memset(facts, 0, sizeof(*facts));
    facts->server = server;
    facts->config = &server->config;
    facts->raft = replica_raft(server->replica);
    facts->replica = replica_statistics(server->replica);
    facts->storages = storages_statistics(replica_storages(server->replica));
    facts->keyspace =
        storages_keyspace_figures(storages_of(facts), replica_log_ms(server->replica));
    facts->leads = status_is_leader(server);
    facts->is_witness = replica_is_witness(server->replica);
    facts->witness = replica_witness_status(server->replica);
    facts->gateway = replica_gateway_figures(server->replica);
    facts->members = replica_members(server->replica);
    if (facts->members == NULL) {
        membership_last_seen(server, &facts->seen);
        facts->members = &facts->seen;
    }
    if (!facts->leads && facts->raft != NULL)
        facts->leader = members_find(facts->members, status_leader(server));
    facts->shard_state = storages_shards(replica_storages(server->replica));
    if (facts->shard_state != NULL)
        shard_summary_read(facts->shard_state, server->wall_ms, &facts->shards);
    facts->now_us = clock_us();
}
