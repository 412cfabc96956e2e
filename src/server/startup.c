/* startup.c: creates the parts of a server in dependency order, and destroys them; see server.h. */
#include "src/server/server.h"

#include <errno.h>

#include "src/server/acl/auth_cache.h"
#include "src/server/acl/logins.h"
#include "src/server/busy.h"
#include "src/server/client/appearance.h"
#include "src/server/client/client.h"
#include "src/server/client/file_command.h"
#include "src/server/client/io_setup.h"
#include "src/server/client/listener.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/membership.h"
#include "src/server/cluster/profiles.h"
#include "src/server/cluster/readiness.h"
#include "src/server/commands/commands.h"
#include "src/server/commands/registry.h"
#include "src/server/commands/user_kill.h"
#include "src/server/config/daemon.h"
#include "src/server/config/log_arguments.h"
#include "src/server/config/stdin_watch.h"
#include "src/server/control/control.h"
#include "src/server/control/directive_check.h"
#include "src/server/control/secret_reload.h"
#include "src/server/control/startup_driver.h"
#include "src/server/control/stop.h"
#include "src/server/disk/own_files.h"
#include "src/server/event_loop.h"
#include "src/server/history/history.h"
#include "src/server/http/http.h"
#include "src/server/monitor/acl_log.h"
#include "src/server/monitor/elections.h"
#include "src/server/monitor/login_log.h"
#include "src/server/monitor/observer.h"
#include "src/server/monitor/placeholder_log.h"
#include "src/server/monitor/shard_log.h"
#include "src/server/net/bind_names.h"
#include "src/server/net/credentials.h"
#include "src/server/net/tls_worker.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/temporary_file.h"
#include "src/server/os/thread.h"
#include "src/server/peer/frame.h"
#include "src/server/peer/watchdog.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/persistence/data_rescue.h"
#include "src/server/persistence/import.h"
#include "src/server/persistence/import_memory.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/marker_file.h"
#include "src/server/persistence/memory_only.h"
#include "src/server/persistence/probe_check.h"
#include "src/server/persistence/saver.h"
#include "src/server/persistence/unsynced.h"
#include "src/server/persistence/verifier.h"
#include "src/server/psync/psync.h"
#include "src/server/replication/migration.h"
#include "src/server/replication/promotion.h"
#include "src/server/replication/promotion_guard.h"
#include "src/server/replication/source.h"
#include "src/server/search/graph_files.h"
#include "src/server/search/search_setup.h"
#include "src/server/sentinel/sentinel.h"
#include "src/server/shards/member_list.h"
#include "src/server/shards/shard_view.h"
#include "src/server/startup_identity.h"
#include "src/server/state/entry_room.h"
#include "src/server/state/memory_release.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/process_memory.h"
#include "src/server/state/script_memory.h"
#include "src/server/state/submission.h"
#include "src/server/state/volumes.h"

static uint64_t random_u64(void) {
    uint64_t value;
    entropy_fill(&value, sizeof(value));
    return value;
}

/* SAFETY 5. The same for all nodes and all times: a node that comes back with another election
 * time-out keeps the promise that it has forgotten. */
static const uint64_t promise_max_us = 400 * 1000;

static void configure_raft(const struct server *server, struct raft_config *raft) {
    const struct identity *identity = &server->identity;
    const struct config *config = &server->config;
    raft->id = identity->id;
    raft->members = &server->founders;
    raft->joined_index = identity->joined_index;
    raft->joined_term = identity->joined_term;
    raft->heartbeat_us = (uint64_t)CONFIG_NUMBER(config, RAFT_HEARTBEAT_INTERVAL) * 1000;
    raft->election_us = (uint64_t)CONFIG_NUMBER(config, RAFT_ELECTION_TIMEOUT) * 1000;
    raft->disk_stall_us = (uint64_t)CONFIG_NUMBER(config, RAFT_DISK_TIMEOUT) * 1000;
    raft->promise_max_us = promise_max_us;
    raft->unfit = server_unfit(server);
    raft->seed = random_u64();
    raft->base_hash = identity_base_hash(identity);
    raft->tail_bytes_max = server_transient_limits(server).log_bytes;
    raft->window_bytes_max = server_transient_limits(server).window_bytes;
}

_Static_assert((int)LEVEL_NEWEST == (int)PEER_PROTOCOL_NEWEST, "a level is what all members speak");
_Static_assert((int)LEVEL_FLOOR == (int)PEER_PROTOCOL_OLDEST, "no member is below the floor");

/* As far as this directory knows. */
static bool is_alone(const struct server *server) {
    return identity_is_founded(&server->identity) ? identity_known(&server->identity).count == 1
                                                  : !cluster_is_wanted(server);
}

static const char *joining_reason(void *server) {
    return cluster_is_joining(server) ? cluster_waiting_reason(server) : NULL;
}

static bool requires_login(void *server) {
    return !server_lets_in(server);
}

static bool lacks_users(void *server) {
    return logins_lack_users(server);
}

static struct replica_config describe_replica(struct server *server) {
    const struct config *config = &server->config;
    struct replica_config wanted;
    replica_config_defaults(&wanted);
    identity_founders(&server->identity, &server->founders);
    configure_raft(server, &wanted.raft);
    wanted.joining_reason = joining_reason;
    wanted.is_alone = is_alone(server);
    wanted.expects_cluster_mode = CONFIG_IS_ON(config, CLUSTER_ENABLED);
    membership_last_seen(server, &server->last_seen);
    wanted.last_seen = &server->last_seen;
    memcpy(wanted.node_uuid, server->identity.node, sizeof(wanted.node_uuid));
    memcpy(wanted.cluster, server->identity.cluster, sizeof(wanted.cluster));
    wanted.nonce = random_u64();
    wanted.seed = random_u64();
    wanted.hash_seed = random_u64();
    wanted.script_region = server->script_region;
    wanted.registry = server->registry;
    wanted.has_log = server->identity.phase == IDENTITY_VOTING;
    wanted.is_memory_only = config_is_memory_only(config);
    wanted.is_witness = config_is_witness(config);
    wanted.witness_users = startup_driver_witness_users(server);
    wanted.read_mode = (enum replica_read_mode)CONFIG_NUMBER(config, RAFT_READ_MODE);
    wanted.polls_clients = true;
    wanted.protocol = (uint32_t)CONFIG_NUMBER(config, RAFT_PEER_PROTOCOL);
    /* Without a log, no sync is ever pending. */
    bool syncs = CONFIG_IS_ON(config, RAFT_FSYNC) || config_is_memory_only(config);
    wanted.sync = syncs ? JOURNAL_SYNC_ALWAYS : JOURNAL_SYNC_EVERYSEC;
    wanted.had_lazy_sync = CONFIG_IS_GIVEN(config, APPENDONLY) &&
                           CONFIG_IS_ON(config, APPENDONLY) &&
                           CONFIG_NUMBER(config, APPENDFSYNC) != CONFIG_SYNC_ALWAYS;
    wanted.inflight_batches_max = (size_t)CONFIG_NUMBER(config, RAFT_INFLIGHT_BATCHES);
    wanted.inflight_bytes_max = server_transient_limits(server).inflight_bytes;
    wanted.unsealed_wait_us = (uint64_t)CONFIG_NUMBER(config, RAFT_UNSEALED_TIMEOUT) * 1000;
    wanted.give_up_wait_us = (uint64_t)CONFIG_NUMBER(config, RAFT_GIVE_UP_TIMEOUT) * 1000;
    wanted.sealed_wait_us = (uint64_t)CONFIG_NUMBER(config, RAFT_SEALED_TIMEOUT) * 1000;
    wanted.output_bytes_soft = (uint64_t)CONFIG_NUMBER(config, RAFT_OUTPUT_PAUSE);
    wanted.output_limits = output_limits_of(config, server->process_memory);
    wanted.snapshot = server_snapshot_limits(config);
    wanted.query_buffer_limit = (size_t)CONFIG_NUMBER(config, CLIENT_QUERY_BUFFER_LIMIT);
    wanted.tracked_keys_max = (uint64_t)CONFIG_NUMBER(config, TRACKING_TABLE_MAX_KEYS);
    wanted.shards.list_members = member_list_read;
    wanted.shards.describe = member_list_describe;
    wanted.shards.lacks_users = lacks_users;
    wanted.shards.objects_to_shards = profiles_object_to_shards;
    wanted.shards.requires_login = requires_login;
    wanted.shards.context = server;
    wanted.shards.gateway = server_gateway_config(config);
    wanted.driver_memory = client_driver_memory;
    wanted.driver_output = client_driver_output;
    wanted.evicted = client_note_evicted;
    wanted.clients_grew = server_note_client_growth;
    wanted.make_room = server_make_room;
    wanted.expect_room = server_expect_room;
    wanted.measure_room = server_measure_room;
    wanted.dropped_writes = server_note_dropped_writes;
    wanted.search = search_setup(config);
    busy_configure(server, &wanted);
    wanted.driver = server;
    wanted.address_for = appearance_address_for;
    wanted.admit = commands_admit;
    wanted.admit_login = commands_admit_login;
    wanted.try_login = commands_try_login;
    wanted.look_at_memory = commands_look_at_memory;
    wanted.measure_process = server_measure_process;
    wanted.turn_is_long = commands_turn_is_long;
    wanted.apply_clock_us = clock_us;
    wanted.write_line = commands_write_line;
    wanted.observer = observer_hooks();
    wanted.forbidden = acl_log_forbidden;
    wanted.log_in = commands_log_in_certified;
    wanted.review_login = client_review_login;
    wanted.shards.addressing = shard_view_addressing;
    wanted.awaits_snapshot = server->identity.initial != 0;
    wanted.is_unfounded = !identity_is_founded(&server->identity) || import_is_wanted(server) ||
                          server->import != NULL;
    return wanted;
}

static bool open_cluster(struct server *server, struct buffer *error) {
    cluster_log_unused_directives(server);
    if (cluster_is_wanted(server))
        return directive_check_ports(&server->config, config_own_port(&server->config) != 0,
                                     error) &&
               cluster_open(server, error);
    if (identity_is_founded(&server->identity)) return true;
    buffer_append_format(error,
                         "%s belongs to a node whose bootstrap or join did not complete: start it "
                         "with --cluster or --join, or remove the file 'node' from it",
                         server->directory);
    return false;
}

static void make_run_id(struct server *server) {
    char bytes[20];
    entropy_fill(bytes, sizeof(bytes));
    identity_print_id(bytes, sizeof(bytes), server->run_id);
}

static bool open_credentials(struct server *server, struct buffer *error) {
    server->credentials = credentials_create(&server->config, &server->log, server->loop);
    struct credentials_contexts contexts;
    if (!credentials_read(&server->config, &contexts, error)) return false;
    credentials_use(server->credentials, &contexts);
    if (error->size > 0)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Without effect: %.*s", (int)error->size,
                 error->data);
    error->size = 0;
    return true;
}

/* No port can open before this. Signals still end the process at once. */
static void resolve_bind(struct server *server) {
    const uint64_t limit_us = 15000L * 1000;
    const struct config *config = &server->config;
    server->bind_names = bind_names_create();
    bind_names_await(server->bind_names, CONFIG_STRING(config, BIND), limit_us);
    if (CONFIG_NUMBER(config, HTTP_PORT) != 0)
        bind_names_await(server->bind_names, CONFIG_STRING(config, HTTP_BIND), limit_us);
}

static bool open_process(struct server *server, struct buffer *error) {
    server->started_us = server->turn_began_us = clock_us();
    server->wall_ms = server->started_wall_ms = wall_clock_ms();
    server->log.role = 'X';
    make_run_id(server);
    server->user_arguments = log_arguments_create();
    server->stop = stop_create();
    server->client_list = client_list_create();
    server->setting_arguments = log_arguments_create();
    thread_limit_stacks();
    memory_give_back_in_background(CONFIG_IS_ON(&server->config, JEMALLOC_BG_THREAD));
    server->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    if (server->loop == NULL) {
        buffer_append_format(error, "can't use epoll: %s", strerror(errno));
        return false;
    }
    bool is_memory_only = config_is_memory_only(&server->config);
    if (is_memory_only ? !memory_only_check_directory(server, error)
                       : !own_files_check(server->directory, error))
        return false;
    if (server->only_checks) return true;
    if (is_memory_only)
        server->disk = disk_open_null(&server->log);
    else if (disk_open(server->directory, &server->log, &server->disk, error) != ERROR_NONE)
        return false;
    temporary_files_sweep(".");
    temporary_files_sweep(CONFIG_STRING(&server->config, ACLFILE));
    if (server->config_path.size > 0) temporary_files_sweep(server->config_path.data);
    log_start_thread(&server->log);
    server->history = history_create(server);
    server->volumes = volumes_create(server);
    return true;
}

/* Before the identity: a start that fails at a command's name, at its users, at a certificate or at
 * a busy port must not bootstrap a cluster of one. */
static bool open_configured_parts(struct server *server, struct buffer *error) {
    server->registry = command_registry_create();
    registry_fill(server->registry);
    server->has_wrong_directive = !registry_rename(server->registry, &server->config, error) ||
                                  !directive_check_ports(&server->config, false, error);
    if (server->has_wrong_directive) return false;
    registry_warn_of_renamings(server->registry, &server->log);
    if (!startup_driver_open(server, error)) return false;
    resolve_bind(server);
    return open_credentials(server, error) && listeners_open(server, error) &&
           sentinel_open(server, error) && http_open(server, error) &&
           script_memory_open(server, error);
}

static bool open_identity(struct server *server, struct buffer *error) {
    if (!startup_open_identity(server, error)) return false;
    config_settle(&server->config);
    return config_is_memory_only(&server->config) || unsynced_begin(server, error);
}

static void create_parts_before_replica(struct server *server) {
    server->watchdog =
        watchdog_create((uint64_t)CONFIG_NUMBER(&server->config, RAFT_HEARTBEAT_INTERVAL) * 1000);
    server->membership = membership_create();
    server->admission = admission_create();
    conflict_begin(server);
    server->readiness = readiness_create();
    server->profiles = profiles_create();
    server->secret_reload = secret_reload_create(server);
    server->promotion_guard = promotion_guard_create();
    uint64_t wanted = (uint64_t)CONFIG_NUMBER(&server->config, MAXCLIENTS);
    server->maxclients = daemon_raise_files(&server->log, wanted,
                                            http_descriptors(&server->config) +
                                                io_setup_descriptors(&server->config));
    CONFIG_NUMBER(&server->config, MAXCLIENTS) = (int64_t)server->maxclients; /* what is in force */
    io_setup_start(server);
    server->observer = observer_create();
    server->acl_log = acl_log_create();
    server->elections = elections_create();
    server->login_log = login_log_create();
    server->memory_monitor = memory_monitor_create();
    process_memory_read_limit(server);
}

static bool open_replica(struct server *server, bool *is_unfounded, struct buffer *error) {
    struct replica_config described = describe_replica(server);
    bool has_files = !described.is_unfounded && !described.is_memory_only;
    if (has_files && !probe_check(server, &described.foreign_script_index, error)) return false;
    if (has_files && !marker_file_open(server, error)) return false;
    marker_file_configure(server, &described);
    commands_allow_crash(CONFIG_NUMBER(&server->config, ENABLE_DEBUG_COMMAND) != 0);
    server->replica = replica_create(&described, server_moment(server));
    *is_unfounded = described.is_unfounded;
    return true;
}

static void create_parts_after_replica(struct server *server) {
    server->saver = saver_create(server);
    server->data_rescue = data_rescue_create(server);
    server->source = source_driver_create(server);
    server->verifier = verifier_create(server);
    server->graph_files = graph_files_create(server);
    psync_open(server);
    event_loop_start(server);
}

/* The node has got its cluster, or its initial data, since the replica was created. */
static bool bootstrap_replica(struct server *server, struct buffer *error) {
    if (!startup_driver_resume_plan(server, error)) return false;
    bool has_files = !config_is_memory_only(&server->config);
    struct storages *initial_state = has_files ? NULL : import_take_state(server->import);
    if (!startup_begin_with_data(server, error)) return false;
    if (server->stopping) return true;
    if (has_files && !marker_file_open(server, error)) return false;
    struct replica_config described = describe_replica(server);
    described.initial_state = initial_state;
    marker_file_configure(server, &described);
    if (has_files && !probe_check(server, &described.foreign_script_index, error)) return false;
    replica_found(server->replica, &described);
    return true;
}

/* Each step may run the event loop, and so see a signal to stop. */
static bool find_cluster(struct server *server, bool is_unfounded, struct buffer *error) {
    if (!startup_driver_resume_plan(server, error) || !startup_import_data(server, error))
        return false;
    if (server->stopping) return true;
    if (!open_cluster(server, error)) return false;
    if (server->stopping || !is_unfounded || !identity_is_founded(&server->identity)) return true;
    return bootstrap_replica(server, error);
}

static bool begin_serving(struct server *server, struct buffer *error) {
    last_run_begin(server);
    saver_inherit_points(server->saver);
    if (server->peers != NULL) cluster_start(server);
    if (!startup_driver_begin(server, error)) return false;
    /* These clients connected before the file `access` was read. */
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if ((auth_cache_judges(server) || server->startup->has_edits ||
             server->startup->keeps_password) &&
            client->session->login_barrier != 0)
            client_review_login(client->session);
    server_look_at_memory(server);
    server->startup_memory = server->used_memory;
    history_update(server->history);
    return true;
}

/* A running node logs these warnings from its timer, because it can be reconfigured. */
static bool finish_check(struct server *server, struct buffer *error) {
    credentials_log_expiry(server->credentials);
    placeholder_log_files(server);
    return startup_read_identity(server, error) && open_cluster(server, error);
}

static bool refuse_directory(const struct server *server, struct buffer *error) {
    memory_only_suggest(&server->config, error);
    return false;
}

bool server_open(struct server *server, struct buffer *error) {
    if (!open_process(server, error)) return refuse_directory(server, error);
    if (!open_configured_parts(server, error)) return false;
    if (server->only_checks) return finish_check(server, error);
    if (!open_identity(server, error)) return refuse_directory(server, error);
    (void)stdin_watch_report("STATUS=Starting", false);
    create_parts_before_replica(server);
    bool is_unfounded;
    if (!open_replica(server, &is_unfounded, error)) return false;
    create_parts_after_replica(server);
    if (!find_cluster(server, is_unfounded, error)) return false;
    return server->stopping || begin_serving(server, error);
}

void server_close(struct server *server) {
    import_memory_end();
    http_close(server);
    if (server->replica != NULL) clients_close_all(server);
    file_commands_finish(server);
    io_threads_destroy(server->io_threads);
    if (server->loop != NULL) listeners_close(server);
    sentinel_close(server);
    tls_worker_destroy(server->greeter);
    credentials_destroy(server->credentials);
    secret_reload_destroy(server->secret_reload);
    cluster_close(server);
    watchdog_destroy(server->watchdog);
    server->watchdog = NULL;
    bind_names_destroy(server->bind_names);
    readiness_destroy(server->readiness);
    admission_destroy(server->admission);
    profiles_destroy(server->profiles);
    membership_destroy(server->membership);
    bool is_clean = server->replica != NULL && replica_is_stopped(server->replica) &&
                    replica_state(server->replica) == REPLICA_RUNNING &&
                    !replica_files_are_deleted(server->replica);
    struct last_run_end end = {
        .is_clean = is_clean,
        .renames_dump = is_clean && server_stop_renames_dump(server),
        .written_index =
            server->marker_file != NULL ? server->apply_marker.written_index : UINT64_MAX,
    };
    data_rescue_destroy(server->data_rescue);
    saver_destroy(server->saver);
    memory_control_clear(&server->memory_control);
    migrations_clear(server);
    promotions_clear(server);
    promotion_guard_destroy(server->promotion_guard);
    source_driver_destroy(server->source);
    verifier_destroy(server->verifier);
    graph_files_destroy(server->graph_files);
    import_destroy(server->import);
    marker_file_close(server);
    last_run_close(server, end);
    if (server->disk != NULL) disk_close(server->disk);
    history_destroy(server->history);
    volumes_destroy(server->volumes);
    if (is_clean && !config_is_memory_only(&server->config)) unsynced_end();
    psync_close(server, is_clean);
    user_kill_close(server);
    submissions_close(server);
    if (server->replica != NULL) replica_destroy(server->replica);
    script_memory_close(server);
    memory_monitor_destroy(server->memory_monitor);
    if (server->registry != NULL) command_registry_destroy(server->registry);
    observer_destroy(server->observer);
    acl_log_destroy(server->acl_log);
    elections_destroy(server->elections);
    login_log_destroy(server->login_log);
    startup_driver_close(server);
    if (server->loop != NULL) ev_loop_destroy(server->loop);
    event_loop_destroy(server->event_loop);
    bootstrap_close(server);
    log_arguments_destroy(server->user_arguments);
    shard_log_destroy(server->shard_log);
    auth_cache_destroy(server->access);
    log_arguments_destroy(server->setting_arguments);
    client_list_destroy(server->client_list);
    stop_destroy(server->stop);
    buffer_clear(&server->config_path);
    config_clear(&server->config);
}
