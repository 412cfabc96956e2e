/* source.c: see source.h. */
#include "src/server/replication/source.h"

#include <inttypes.h>

#include "base/memory.h"
#include "src/replica/restore/restore_command.h"
#include "src/server/acl/logins.h"
#include "src/server/replication/source_socket.h"
#include "src/server/state/process_memory.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/snapshot/source.h"

struct source_driver {
    struct source_link *link;
    struct source_socket *sockets[SOURCE_CHANNELS];
    struct source_state logged; /* as of the last line in the server log */
    struct source_state last;   /* the latest of those that had a source */
    bool has_logged_stuck_failover;
    struct restore_state logged_restore;
};

struct source_driver *source_driver_create(struct server *server) {
    struct source_driver *driver = memory_allocate_zeroed(sizeof(*driver));
    driver->link = source_link_create(server->replica);
    for (enum source_channel channel = 0; channel < SOURCE_CHANNELS; channel++)
        driver->sockets[channel] = source_socket_create(server, driver->link, channel);
    return driver;
}

void source_driver_destroy(struct source_driver *driver) {
    if (driver == NULL) return;
    for (enum source_channel channel = 0; channel < SOURCE_CHANNELS; channel++)
        source_socket_destroy(driver->sockets[channel]);
    source_link_destroy(driver->link);
    memory_release(driver);
}

/* --- the server log --------------------------------------------------------------------------- */

static void log_phase(const struct log *log, const struct source_state *source) {
    switch (source->phase) {
    case SOURCE_NONE:
        log_line(log, LOG_LEVEL_NOTICE,
                 "The cluster no longer follows a source and accepts writes");
        break;
    case SOURCE_CONNECTING:
        log_line(log, LOG_LEVEL_NOTICE, "Source %s:%u: waiting for a full sync", source->host,
                 source->port);
        break;
    case SOURCE_LOADING:
        log_line(log, LOG_LEVEL_NOTICE, "Source %s:%u: loading its RDB file in place of all data",
                 source->host, source->port);
        break;
    case SOURCE_STREAMING:
        log_line(log, LOG_LEVEL_NOTICE, "Source %s:%u: the copy is complete up to offset %" PRIu64,
                 source->host, source->port, source->offset);
        break;
    case SOURCE_STOPPED:
        log_line(log, LOG_LEVEL_WARNING, "Source %s:%u: following has stopped: %s", source->host,
                 source->port, source->error);
        break;
    case SOURCE_ENDING:
    case SOURCE_TAKING_OVER:
    case SOURCE_HANDING_OVER:
    case SOURCE_PHASES:
        log_line(log, LOG_LEVEL_NOTICE, "Source %s:%u: cut-over in progress (%s)", source->host,
                 source->port, source_phase_name(source->phase));
        break;
    }
}

/* After its FAILOVER, Redis connects with its own masteruser and masterauth. They are unknown here,
 * but all replicas of a deployment usually have the same. NULL if those would work. */
static const char *failover_obstacle(const struct server *server) {
    const struct config *config = &server->config;
    struct bytes user = CONFIG_BYTES(config, MASTERUSER),
                 password = CONFIG_BYTES(config, MASTERAUTH);
    uint32_t number;
    if (CONFIG_NUMBER(config, PORT) == 0 && !CONFIG_IS_ON(config, TLS_REPLICATION))
        return "this node has only a TLS port, so the source needs tls-replication yes, and a "
               "login";
    if (user.size == 0 && server_lets_in(server))
        return password.size == 0
                   ? NULL
                   : "this cluster has no password, so clear the source's masterauth";
    if (password.size > 0 &&
        server_accepts(server, user.size > 0 ? user : BYTES("default"), password, &number))
        return NULL;
    return "set the source's masteruser and masterauth to a user of this cluster";
}

static void log_failover_obstacle(const struct server *server, const struct source_state *source) {
    const char *obstacle = failover_obstacle(server);
    if (obstacle == NULL) return;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Source %s:%u: its FAILOVER can stop all writes unless it can log in here: %s. Or use "
             "hamok cut-over, which needs no such login",
             source->host, source->port, obstacle);
}

static void log_stuck_failover(struct server *server) {
    const struct source_state *source = server_source(server);
    bool is_stuck = source_link_sees_stuck_failover(server->source->link);
    if (is_stuck && !server->source->has_logged_stuck_failover)
        log_line(&server->log, LOG_LEVEL_WARNING, "Source %s:%u: %s", source->host, source->port,
                 source_error(server));
    server->source->has_logged_stuck_failover = is_stuck;
}

static void log_skipped_modules(struct server *server) {
    struct module_names names = source_take_skipped_modules(replica_storages(server->replica));
    if (names.text[0] != '\0')
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Skipped the empty records of these modules in the full sync: %s", names.text);
}

static void log_changes(struct server *server) {
    const struct source_state *source = server_source(server);
    struct source_state *logged = &server->source->logged;
    if (replica_state(server->replica) != REPLICA_RUNNING) return;
    if (LIKELY(!source_is_followed(source) && !source_is_followed(logged))) return;
    log_skipped_modules(server);
    log_stuck_failover(server);
    bool is_new_phase = source->phase != logged->phase || source->generation != logged->generation;
    bool is_new_error = strcmp(source->error, logged->error) != 0;
    if (!is_new_phase && !is_new_error && source->is_linked == logged->is_linked) return;
    if (is_new_error && source->error[0] != '\0' && source->phase != SOURCE_STOPPED &&
        source_is_followed(source))
        log_line(&server->log, LOG_LEVEL_WARNING, "Source %s:%u: the link is down: %s",
                 source->host, source->port, source->error);
    if (is_new_phase)
        log_phase(&server->log, source);
    else if (source->is_linked && !logged->is_linked)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Source %s:%u: the link is up at offset %" PRIu64,
                 source->host, source->port, source->offset);
    if (is_new_phase && source->phase == SOURCE_STREAMING) log_failover_obstacle(server, source);
    *logged = *source;
    if (source_is_followed(source)) server->source->last = *source;
}

static void log_restore(struct server *server) {
    const struct restore_state *restore = storages_restore_state(replica_storages(server->replica));
    struct restore_state *logged = &server->source->logged_restore;
    if (LIKELY(restore->id == logged->id && restore->phase == logged->phase &&
               restore->result == logged->result) ||
        restore->id == 0 || replica_state(server->replica) != REPLICA_RUNNING)
        return;
    *logged = *restore;
    if (restore->result == RESTORE_RUNNING || restore->result == RESTORE_COMPLETED)
        log_line(&server->log, LOG_LEVEL_NOTICE, "Restore %" PRIu64 " of %" PRIu64 " bytes: %s",
                 restore->id, restore->total_bytes,
                 restore->result == RESTORE_COMPLETED ? "completed"
                 : restore->phase == RESTORE_LOADED   ? "loaded, and waiting for the other shards"
                 : restore->phase == RESTORE_LOADING  ? "loading the file in place of all data"
                                                     : "waiting for the file, and refusing writes");
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "Restore %" PRIu64 " has ended (%s): %s. %s",
                 restore->id, restore_result_name(restore->result), restore->error,
                 restore->phase == RESTORE_NONE ? "Writes are accepted again"
                 : restore->phase == RESTORE_HELD
                     ? "Writes stay paused: run hamok restore FILE"
                     : "The cluster has no data: run hamok restore FILE");
}

/* --- the link --------------------------------------------------------------------------------- */

static bool is_out_of_memory(const struct server *server) {
    uint64_t max = (uint64_t)CONFIG_NUMBER(&server->config, MAXMEMORY);
    return max != 0 && server_counted_memory(server) > max;
}

/* Only that limit stops a function library of the source that is too large for a member. */
static bool awaits_memory_limit(const struct server *server) {
    return storages_meter(replica_storages(server->replica))->limit.node == 0;
}

static struct source_settings settings_of(const struct server *server) {
    const struct config *config = &server->config;
    int64_t port = CONFIG_NUMBER(config, REPLICA_ANNOUNCE_PORT);
    if (port == 0 && CONFIG_IS_ON(config, TLS_REPLICATION)) port = CONFIG_NUMBER(config, TLS_PORT);
    if (port == 0) port = config_own_port(config);
    return (struct source_settings){
        .user = CONFIG_BYTES(config, MASTERUSER),
        .password = CONFIG_BYTES(config, MASTERAUTH),
        .announced_host = CONFIG_BYTES(config, REPLICA_ANNOUNCE_IP),
        .announced_port = (uint16_t)port,
        .timeout_us = (uint64_t)CONFIG_NUMBER(config, REPL_TIMEOUT) * 1000 * 1000,
        .is_out_of_memory = is_out_of_memory(server),
        .awaits_bootstrap = server->startup->is_closed || awaits_memory_limit(server),
    };
}

void source_tend(struct server *server) {
    struct source_driver *driver = server->source;
    struct source_settings settings = {0};
    struct replica_moment moment = {0};
    if (UNLIKELY(source_link_is_in_use(driver->link))) {
        settings = settings_of(server);
        moment = server_moment(server);
    }
    log_changes(server);
    log_restore(server);
    source_link_tend(driver->link, &settings, moment);
    for (enum source_channel channel = 0; channel < SOURCE_CHANNELS; channel++)
        source_socket_tend(driver->sockets[channel]);
}

uint64_t source_deadline_us(const struct server *server) {
    return source_link_deadline_us(server->source->link);
}

const char *source_error(const struct server *server) {
    if (!source_link_sees_stuck_failover(server->source->link)) return server_source(server)->error;
    return "the source's FAILOVER is stuck, and neither side accepts writes: run FAILOVER ABORT on "
           "the source and then hamok cut-over, or correct its masteruser, masterauth and "
           "tls-replication. Its log has the reason";
}

void source_print_last_address(const struct server *server, struct buffer *out) {
    const struct source_state *last = &server->source->last;
    if (!source_is_followed(last)) return;
    buffer_append_format(out, strchr(last->host, ':') ? "[%s]:%u" : "%s:%u", last->host,
                         last->port);
}

void source_run_restore(struct server *server, struct command_call *call) {
    restore_command_run(server->source->link, call);
}

enum source_takeover source_take_over(struct server *server, struct bytes id, uint64_t next_offset,
                                      uint64_t *ticket, const char **error) {
    struct source_failover failover = {.id = id, .next_offset = next_offset};
    return source_link_take_over(server->source->link, &failover, ticket, error);
}

void source_confirm_takeover(struct server *server) {
    source_link_confirm_takeover(server->source->link);
}
