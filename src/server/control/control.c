/* control.c: see control.h. */
#include "src/server/control/control.h"

#include "src/replica/search/search.h"
#include "src/replica/session/tracking.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/client/appearance.h"
#include "src/server/client/client.h"
#include "src/server/client/listener.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/node_figures.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/shard_port.h"
#include "src/server/cluster/status.h"
#include "src/server/config/daemon.h"
#include "src/server/control/startup_driver.h"
#include "src/server/http/http.h"
#include "src/server/io_threads/io_threads.h"
#include "src/server/monitor/observer.h"
#include "src/server/net/credentials.h"
#include "src/server/os/crash.h"
#include "src/server/os/memory_usage.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/min_replicas.h"
#include "src/server/replication/promotion.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/process_memory.h"

uint32_t server_unfit(const struct server *server) {
    uint32_t unfit = server->is_leaving ? RAFT_UNFIT_STOPS : 0;
    if (CONFIG_NUMBER(&server->config, RAFT_PRIORITY) == 0) unfit |= RAFT_UNFIT_PRIORITY;
    return unfit;
}

/* Without a preferred node to wait for, replica-priority 0 would only delay elections. */
static bool is_last_choice(const struct server *server) {
    bool has_priority = CONFIG_NUMBER(&server->config, REPLICA_PRIORITY) != 0 ||
                        config_is_witness(&server->config) || promotion_is_active(server);
    if (has_priority && !status_is_promoted(server)) return false;
    struct node_figures nodes[RAFT_NODES_MAX];
    bool has_preferred = false;
    for (uint32_t i = node_figures_list(server, nodes); i-- > 0;) {
        struct profile profile;
        if (nodes[i].is_self || !nodes[i].is_reachable) continue;
        if (!profiles_find(server, &nodes[i].member, &profile)) return false;
        has_preferred |=
            nodes[i].standing == RAFT_VOTER && !nodes[i].is_witness && profile.priority != 0;
    }
    return has_preferred;
}

void server_tell_unfit(struct server *server) {
    uint32_t unfit = server_unfit(server) | (is_last_choice(server) ? RAFT_UNFIT_LAST_CHOICE : 0);
    replica_set_unfit(server->replica, unfit, server_moment(server));
}

void server_reset_statistics(struct server *server) {
    server->commands_before += clients_totals(server).commands;
    *replica_search_statistics(server->replica) = (struct search_statistics){0};
    server->errors_before = replica_statistics(server->replica)->error_replies;
    observer_reset(server->observer);
    disk_reset_sync_times(server->disk);
    memset(replica_error_counts(server->replica), 0, sizeof(struct reply_error_counts));
    memset(&server->statistics, 0, sizeof(server->statistics));
    server->defragmenter.statistics = (struct defragmenter_statistics){0};
    memset(storages_statistics(replica_storages(server->replica)), 0,
           sizeof(struct storages_statistics));
}

/* --- CONFIG SET ------------------------------------------------------------------------------ */

static bool apply_listen(struct server *server, const struct config *wanted, struct buffer *error) {
    bool is_port = false;
    for (size_t i = 0; i < CLIENT_PORT_COUNT; i++)
        is_port |= !config_is_equal(&server->config, wanted, client_ports[i].row);
    bool moves_peer_port = config_own_port(&server->config) != config_own_port(wanted) ||
                           !config_is_equal(&server->config, wanted, CONFIG_BIND_ROW);
    if (config_own_port(&server->config) != config_own_port(wanted) &&
        shard_port_is_fixed(server)) {
        buffer_append_format(error, "the other nodes know this one by its port: it can't change "
                                    "while the node runs");
        return false;
    }
    struct buffer reason = {0};
    bool done = listeners_change(server, wanted, &reason);
    server->shard_port.is_stale |= done && moves_peer_port;
    if (!done && is_port)
        buffer_append_format(error, "Unable to listen on this port. Check server logs. (%.*s)",
                             (int)reason.size, reason.data);
    else if (!done)
        buffer_append_format(error, "Failed to bind to specified addresses.");
    buffer_clear(&reason);
    return done;
}

static uint64_t extra_descriptors(const struct server *server, const struct config *config) {
    uint64_t of_threads = (uint64_t)io_threads_count(server->io_threads) * IO_THREAD_DESCRIPTORS;
    return http_descriptors(config) + of_threads + server->shard_port.descriptors;
}

void server_reserve_shard_descriptors(struct server *server) {
    uint32_t wanted = shard_port_descriptors(server);
    if (wanted <= server->shard_port.descriptors) return;
    server->shard_port.descriptors = wanted;
    server->maxclients = daemon_raise_files(&server->log, server->maxclients,
                                            extra_descriptors(server, &server->config));
    CONFIG_NUMBER(&server->config, MAXCLIENTS) = (int64_t)server->maxclients;
}

static bool apply_maxclients(struct server *server, const struct config *wanted,
                             struct buffer *error) {
    uint64_t number = (uint64_t)CONFIG_NUMBER(wanted, MAXCLIENTS);
    uint64_t fit = daemon_raise_files(&server->log, number, extra_descriptors(server, wanted));
    if (fit < number) {
        buffer_append_format(error,
                             "The operating system is not able to handle the specified number of "
                             "clients, try with %llu",
                             (unsigned long long)fit);
        return false;
    }
    server->maxclients = number;
    return true;
}

static bool apply_hz(struct server *server, const struct config *wanted, struct buffer *error) {
    (void)error;
    double period_s = 1.0 / (double)CONFIG_NUMBER(wanted, HZ);
    ev_timer_stop(server->loop, &server->cron_timer);
    ev_timer_set(&server->cron_timer, period_s, period_s);
    ev_timer_start(server->loop, &server->cron_timer);
    return true;
}

static bool apply_log_level(struct server *server, const struct config *wanted,
                            struct buffer *error) {
    (void)error;
    server->log.least = (enum log_level)CONFIG_NUMBER(wanted, LOGLEVEL);
    return true;
}

static bool apply_crash_log(struct server *server, const struct config *wanted,
                            struct buffer *error) {
    (void)server;
    (void)error;
    crash_set_enabled(CONFIG_IS_ON(wanted, CRASH_LOG_ENABLED));
    return true;
}

static bool apply_background_thread(struct server *server, const struct config *wanted,
                                    struct buffer *error) {
    (void)server;
    (void)error;
    memory_give_back_in_background(CONFIG_IS_ON(wanted, JEMALLOC_BG_THREAD));
    return true;
}

static bool apply_query_limit(struct server *server, const struct config *wanted,
                              struct buffer *error) {
    (void)error;
    replica_set_query_limit(server->replica,
                            (size_t)CONFIG_NUMBER(wanted, CLIENT_QUERY_BUFFER_LIMIT));
    return true;
}

static bool apply_output_limits(struct server *server, const struct config *wanted,
                                struct buffer *error) {
    (void)error;
    replica_set_output_limits(server->replica, output_limits_of(wanted, server->process_memory));
    return true;
}

static bool apply_tracking_limit(struct server *server, const struct config *wanted,
                                 struct buffer *error) {
    (void)error;
    replica_set_tracked_keys_max(server->replica,
                                 (uint64_t)CONFIG_NUMBER(wanted, TRACKING_TABLE_MAX_KEYS));
    return true;
}

/* The defaults rise with the write rate. Any other value is fixed. */
struct replica_snapshot_limits server_snapshot_limits(const struct config *config) {
    enum { BUSY_LOG_MIN = 512 << 20, BUSY_LOG_RETAIN = 256 << 20 };
    return (struct replica_snapshot_limits){
        .log_min = (uint64_t)CONFIG_NUMBER(config, RAFT_SNAPSHOT_LOG_MIN),
        .log_ratio = (uint64_t)CONFIG_NUMBER(config, RAFT_SNAPSHOT_LOG_RATIO),
        .log_retain = (uint64_t)CONFIG_NUMBER(config, RAFT_LOG_RETAIN),
        .busy_log_min =
            config_is_standard(config, CONFIG_RAFT_SNAPSHOT_LOG_MIN_ROW) ? BUSY_LOG_MIN : 0,
        .busy_log_retain =
            config_is_standard(config, CONFIG_RAFT_LOG_RETAIN_ROW) ? BUSY_LOG_RETAIN : 0,
        .replay_ms = (uint64_t)CONFIG_NUMBER(config, RAFT_SNAPSHOT_REPLAY_TIME),
    };
}

static bool apply_snapshot_limits(struct server *server, const struct config *wanted,
                                  struct buffer *error) {
    (void)error;
    replica_set_snapshot_limits(server->replica, server_snapshot_limits(wanted));
    return true;
}

struct gateway_config server_gateway_config(const struct config *config) {
    return (struct gateway_config){
        .orders_by_slot = CONFIG_NUMBER(config, STANDALONE_PIPELINE_ORDER) == CONFIG_ORDER_SLOT,
        .allows_splits = CONFIG_IS_ON(config, STANDALONE_SPLIT),
    };
}

static bool apply_gateway(struct server *server, const struct config *wanted,
                          struct buffer *error) {
    (void)error;
    replica_set_gateway_config(server->replica, server_gateway_config(wanted));
    return true;
}

static bool apply_port_mode(struct server *server, const struct config *wanted,
                            struct buffer *error) {
    (void)error;
    appearance_follow_port_mode(server, wanted);
    return true;
}

/* dir is protected, and a directory in use can't be left. */
static bool apply_never(struct server *server, const struct config *wanted, struct buffer *error) {
    (void)server;
    (void)wanted;
    buffer_append_format(error, "the log lives here: it can't move while the server runs");
    return false;
}

static const struct {
    enum config_id id;
    bool (*apply)(struct server *server, const struct config *wanted, struct buffer *error);
} hooks[] = {
    {CONFIG_DIR_ROW, apply_never},
    {CONFIG_MAXCLIENTS_ROW, apply_maxclients},
    {CONFIG_HZ_ROW, apply_hz},
    {CONFIG_LOGLEVEL_ROW, apply_log_level},
    {CONFIG_CRASH_LOG_ENABLED_ROW, apply_crash_log},
    {CONFIG_JEMALLOC_BG_THREAD_ROW, apply_background_thread},
    {CONFIG_CLIENT_QUERY_BUFFER_LIMIT_ROW, apply_query_limit},
    {CONFIG_CLIENT_OUTPUT_BUFFER_LIMIT_ROW, apply_output_limits},
    {CONFIG_TRACKING_TABLE_MAX_KEYS_ROW, apply_tracking_limit},
    {CONFIG_RAFT_SNAPSHOT_LOG_MIN_ROW, apply_snapshot_limits},
    {CONFIG_RAFT_SNAPSHOT_LOG_RATIO_ROW, apply_snapshot_limits},
    {CONFIG_RAFT_SNAPSHOT_REPLAY_TIME_ROW, apply_snapshot_limits},
    {CONFIG_RAFT_LOG_RETAIN_ROW, apply_snapshot_limits},
    {CONFIG_STANDALONE_PIPELINE_ORDER_ROW, apply_gateway},
    {CONFIG_STANDALONE_SPLIT_ROW, apply_gateway},
    {CONFIG_PORT_MODE_ROW, apply_port_mode},
    {CONFIG_STANDALONE_PORT_ROW, apply_listen},
    {CONFIG_STANDALONE_TLS_PORT_ROW, apply_listen},
    {CONFIG_CLUSTER_CLIENT_PORT_ROW, apply_listen},
    {CONFIG_CLUSTER_CLIENT_TLS_PORT_ROW, apply_listen},
    {CONFIG_BIND_ROW, apply_listen},
    {CONFIG_PORT_ROW, apply_listen},
    {CONFIG_TLS_PORT_ROW, apply_listen}, /* the last ones, because they are those that fail */
};

/* What new connections by TLS are made of. */
static const enum config_id tls_rows[] = {
    CONFIG_TLS_PORT_ROW,
    CONFIG_STANDALONE_TLS_PORT_ROW,
    CONFIG_CLUSTER_CLIENT_TLS_PORT_ROW,
    CONFIG_TLS_CLUSTER_ROW,
    CONFIG_TLS_REPLICATION_ROW,
    CONFIG_TLS_CERT_FILE_ROW,
    CONFIG_TLS_KEY_FILE_ROW,
    CONFIG_TLS_KEY_FILE_PASS_ROW,
    CONFIG_TLS_CLIENT_CERT_FILE_ROW,
    CONFIG_TLS_CLIENT_KEY_FILE_ROW,
    CONFIG_TLS_CLIENT_KEY_FILE_PASS_ROW,
    CONFIG_TLS_CA_CERT_FILE_ROW,
    CONFIG_TLS_CA_CERT_DIR_ROW,
    CONFIG_TLS_DH_PARAMS_FILE_ROW,
    CONFIG_TLS_AUTH_CLIENTS_ROW,
    CONFIG_TLS_PROTOCOLS_ROW,
    CONFIG_TLS_CIPHERS_ROW,
    CONFIG_TLS_CIPHERSUITES_ROW,
    CONFIG_TLS_PREFER_SERVER_CIPHERS_ROW,
    CONFIG_TLS_SESSION_CACHING_ROW,
    CONFIG_TLS_SESSION_CACHE_SIZE_ROW,
    CONFIG_TLS_SESSION_CACHE_TIMEOUT_ROW,
};

static enum config_id differing_tls_row(const struct config *one, const struct config *other) {
    for (size_t i = 0; i < COUNT_OF(tls_rows); i++)
        if (!config_is_equal(one, other, tls_rows[i])) return tls_rows[i];
    return config_link_tls(one) != config_link_tls(other) ? CONFIG_PORT_ROW : CONFIG_ROW_COUNT;
}

static enum config_id changed_tls_row(const struct server *server, const struct config *wanted) {
    enum config_id id = differing_tls_row(&server->config, wanted);
    return id == CONFIG_ROW_COUNT && wanted->names_contents ? CONFIG_TLS_CERT_FILE_ROW : id;
}

bool server_lacks_tls_files(const struct server *server, const struct config *wanted,
                            const struct file_work *read) {
    if (changed_tls_row(server, wanted) == CONFIG_ROW_COUNT) return false;
    return read == NULL || differing_tls_row(&read->config, wanted) != CONFIG_ROW_COUNT;
}

bool server_read_tls_files(struct file_work *work) {
    return credentials_read(&work->config, &work->contexts, &work->error);
}

/* Before anything changes. False with an error in Redis's words. */
static bool take_credentials(const struct server *server, const struct config *wanted,
                             struct file_work *files, struct credentials_contexts *contexts,
                             struct buffer *error) {
    struct file_work own = {0};
    if (files == NULL) {
        files = &own;
        own.has_succeeded = credentials_read(wanted, &own.contexts, &own.error);
    }
    *contexts = files->contexts;
    files->contexts = (struct credentials_contexts){0};
    if (files->has_succeeded && cluster_has_peers(server) &&
        !credentials_check_links(wanted, contexts, NULL, &files->error)) {
        credentials_clear(contexts);
        files->has_succeeded = false;
    }
    if (!files->has_succeeded)
        buffer_append_format(error, "Unable to update TLS configuration. Check server logs. (%.*s)",
                             (int)files->error.size, files->error.data);
    if (files->error.size > 0)
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)files->error.size,
                 files->error.data);
    buffer_clear(&own.error);
    return files->has_succeeded;
}

/* A file may have such a value, so that existing configurations start. It may be set again. */
static enum config_id new_invalid_host(const struct server *server, const struct config *wanted) {
    enum config_id id = 0;
    while (id < CONFIG_ROW_COUNT &&
           (!profiles_ignores_host(wanted, id) || config_is_equal(&server->config, wanted, id)))
        id++;
    return id;
}

/* All hooks of directives that differ between the config and `wanted`; undone in reverse order when
 * one fails. */
bool server_reconfigure(struct server *server, const struct config *wanted,
                        struct file_work *tls_files, enum config_id *wrong, struct buffer *error) {
    size_t count = COUNT_OF(hooks), i = 0;
    bool listened = false;
    struct credentials_contexts contexts = {0};
    *wrong = new_invalid_host(server, wanted);
    if (*wrong != CONFIG_ROW_COUNT) {
        buffer_append_bytes(error, bytes_of_text(profiles_host_rule));
        return false;
    }
    *wrong = changed_tls_row(server, wanted);
    bool renews = *wrong != CONFIG_ROW_COUNT;
    if (renews && !take_credentials(server, wanted, tls_files, &contexts, error)) return false;
    for (; i < count; i++) {
        if (config_is_equal(&server->config, wanted, hooks[i].id)) continue;
        if (hooks[i].apply == apply_listen && listened) continue;
        listened |= hooks[i].apply == apply_listen;
        if (!hooks[i].apply(server, wanted, error)) break;
    }
    if (i == count) {
        config_copy(&server->config, wanted);
        if (renews) credentials_use(server->credentials, &contexts);
        process_memory_read_limit(server);
        server_look_at_memory(server);
        process_memory_report_room(server);
        server_tell_unfit(server);
        min_replicas_update(server);
        if (server->saver != NULL) saver_restrict_writes(server->saver);
        return true;
    }
    credentials_clear(&contexts);
    *wrong = hooks[i].id;
    struct buffer ignored = {0};
    while (i-- > 0)
        if (!config_is_equal(&server->config, wanted, hooks[i].id))
            CHECK(hooks[i].apply(server, &server->config, &ignored));
    buffer_clear(&ignored);
    return false;
}

void server_undo(struct server *server, const struct config *before, const struct config *after) {
    struct config wanted;
    struct buffer error = {0};
    enum config_id wrong = 0;
    config_init(&wanted);
    config_copy(&wanted, &server->config);
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++) {
        bool is_meant =
            !config_is_equal(before, after, id) && config_is_equal(&server->config, after, id);
        if (is_meant) config_copy_value(&wanted, before, id);
    }
    if (server->startup->deferred_maxmemory == config_maxmemory_setting(after) &&
        !config_is_equal(before, after, CONFIG_MAXMEMORY_ROW))
        startup_driver_defer_maxmemory(server, MAXMEMORY_UNSET, false);
    bool is_about_password = !config_is_equal(&server->config, &wanted, CONFIG_REQUIREPASS_ROW);
    if (!server_reconfigure(server, &wanted, NULL, &wrong, &error))
        log_line(&server->log, LOG_LEVEL_WARNING, "CONFIG SET could not be rolled back: %s: %.*s",
                 config_rows[wrong].name, (int)error.size, error.data);
    else if (is_about_password)
        auth_cache_note_password(server);
    buffer_clear(&error);
    config_clear(&wanted);
}
