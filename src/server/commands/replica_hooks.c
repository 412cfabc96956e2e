/* replica_hooks.c: the callbacks that the replica calls around each command; see commands.h.
 * The main one, commands_admit(), decides whether a client's command may run. */
#include "src/server/commands/commands.h"

#include "src/replica/restore/restore_command.h"
#include "src/server/acl/logins.h"
#include "src/server/cluster/cluster.h"
#include "src/server/cluster/conflict.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/registry.h"
#include "src/server/control/anonymous_gate.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/startup_driver.h"
#include "src/server/control/witness.h"
#include "src/server/peer/watchdog.h"
#include "src/server/replication/source.h"
#include "src/server/state/memory_release.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/generic/populate.h"
#include "storages/generic/settings_commands.h"
#include "storages/generic/user_commands.h"
#include "storages/shards/shard_commands.h"
#include "storages/snapshot/source_commands.h"

const char commands_cluster_loading[] = "CLUSTERDOWN this node has not loaded its data yet";
const char commands_master_down[] =
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";

static bool is_debug_allowed(const struct session *session) {
    const struct client *client = session->owner;
    int64_t protection = CONFIG_NUMBER(&client->server->config, ENABLE_DEBUG_COMMAND);
    return protection == 1 || (protection == 2 && client->is_local);
}

bool commands_turn_is_long(void *driver, const struct session *session) {
    (void)session;
    const struct server *server = driver;
    return watchdog_turn_is_long(server->watchdog);
}

/* PFCOUNT may store something, and can do without. */
static bool needs_log(const struct command *command) {
    return command->place == COMMAND_LOG && (command->flags & COMMAND_READONLY) == 0;
}

/* The shard of the key then decides whether it has disk space. */
static bool may_be_forwarded(const struct session *session, const struct command *command) {
    const struct server *server = session->server;
    return session->is_standalone && command->key_flags != NULL &&
           storages_shards(replica_storages(server->replica)) != NULL;
}

static bool may_keep_waiting(const struct session *session) {
    const struct server *server = session->server;
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    return clock_us() - session->last_active_us < limit_us;
}

/* Redis never answers a login with -LOADING, and client libraries give up after it. */
struct verdict commands_admit_login(struct session *session, const struct command *command,
                                    const struct bytes *args, uint32_t count) {
    bool waits = session->owner != NULL &&
                 commands_login_is_undecided(session, command, args, count) &&
                 may_keep_waiting(session);
    return waits ? verdict_wait(REASON_STARTUP) : verdict_run();
}

static struct verdict admit_at_startup(const struct session *session,
                                       const struct command *command) {
    const struct server *server = session->server;
    enum startup_verdict verdict =
        startup_driver_admit(server, command, session->authenticated || server_lets_in(server));
    if (verdict == STARTUP_RUNS) return verdict_run();
    if (may_keep_waiting(session)) return verdict_wait(REASON_STARTUP);
    return verdict == STARTUP_DELAYS ? verdict_run()
                                     : verdict_refuse(REASON_STARTUP, commands_still_loading);
}

/* Until the node runs, the replica refuses these commands. */
static struct verdict admit_in_conflict(const struct session *session,
                                        const struct command *command) {
    const struct server *server = session->server;
    if (session->owner == NULL || !conflict_concerns(command) ||
        replica_state(server->replica) != REPLICA_RUNNING)
        return verdict_run();
    return conflict_exists(server) ? verdict_refuse(REASON_UNAVAILABLE, server->conflict.error)
                                   : verdict_wait(REASON_STARTUP);
}

static struct verdict admit_cluster_command(const struct session *session) {
    const struct server *server = session->server;
    bool is_loading =
        replica_state(server->replica) < REPLICA_RUNNING ||
        (replica_is_unloaded(server->replica) && !replica_rolls_back(server->replica));
    /* Cluster clients try the next node after CLUSTERDOWN, but some give up after LOADING. */
    if (is_loading && server_is_cluster_mode(server))
        return verdict_refuse(REASON_UNAVAILABLE, session->is_standalone
                                                      ? commands_still_loading
                                                      : commands_cluster_loading);
    return verdict_run();
}

static struct verdict not_allowed(const char *text) {
    return verdict_refuse(REASON_NOT_ALLOWED, text);
}

#define SUBSTITUTE_FOR(commands)                                                                   \
    "ERR nodes write this into the log for their clients: use " commands

static const char *refuse_substitute(const struct command *command) {
    switch (command->id) {
    case COMMAND_ID_RAFT_SHARDS:
        return SUBSTITUTE_FOR("CLUSTER");
    case COMMAND_ID_RAFT_KILL:
        return SUBSTITUTE_FOR("CLIENT KILL USER");
    case COMMAND_ID_RAFT_HANDOVER:
        return SUBSTITUTE_FOR("RAFT TRANSFER or FAILOVER");
    case COMMAND_ID_RAFT_REPLICAOF:
    case COMMAND_ID_RAFT_SLAVEOF:
        return SUBSTITUTE_FOR("REPLICAOF");
    default:
        return SUBSTITUTE_FOR("ACL SETUSER, ACL LOAD or CONFIG SET requirepass");
    }
}

/* RAFT SET changes what CONFIG SET does, so it must not undo the renaming of CONFIG. */
static struct verdict admit_raft_set(const struct server *server, const struct client *client) {
    if (client->door != DOOR_ADMIN && registry_is_renamed(server->registry, "config") &&
        !registry_is_renamed(server->registry, "raft"))
        return not_allowed("ERR RAFT SET is disabled because CONFIG is renamed: edit the "
                           "configuration and restart the node, or use the admin-socket");
    if (config_is_memory_only(&server->config)) /* It could turn cluster mode on. */
        return not_allowed("ERR RAFT SET is disabled with raft-log no: use CONFIG SET");
    return verdict_run();
}

/* With both commands renamed, no client could delete all data at once before. */
static struct verdict admit_restore(const struct server *server, const struct client *client) {
    if (client->door != DOOR_ADMIN && registry_is_renamed(server->registry, "flushall") &&
        registry_is_renamed(server->registry, "replicaof") &&
        !registry_is_renamed(server->registry, "raft"))
        return not_allowed("ERR RAFT RESTORE is disabled because FLUSHALL and REPLICAOF are "
                           "renamed: use the admin-socket of the leader");
    return verdict_run();
}

/* The replica has more specific errors for writes, and for a cluster that is loading. */
static bool reads_stale_source(const struct server *server, const struct command *command) {
    bool reads = command->place == COMMAND_READ
                     ? (command->flags & COMMAND_STALE) == 0
                     : (command->flags & (COMMAND_READONLY | COMMAND_SCRIPTED)) != 0;
    const struct source_state *source = server_source(server);
    return reads && (source->phase == SOURCE_CONNECTING || source->phase == SOURCE_STOPPED ||
                     (source->phase == SOURCE_STREAMING && !source->is_linked));
}

/* No client can log in before the node has a cluster, so `hamok status` learns only its state. */
static const char *early_error(const struct server *server, const struct command *command) {
    if (command->id != COMMANDS_ID_RAFT_HEALTH || identity_is_founded(&server->identity))
        return commands_still_loading;
    return cluster_is_joining(server) ? "LOADING joining: this node has no users yet"
                                      : "LOADING bootstrapping: this node has no users yet";
}

struct verdict commands_admit(struct session *session, const struct command *command) {
    const struct server *server = session->server;
    if (UNLIKELY(server->startup->may_hold) && session->owner != NULL) {
        struct verdict verdict = admit_at_startup(session, command);
        if (verdict.kind != VERDICT_RUN) return verdict;
    }
    bool is_witness = UNLIKELY(CONFIG_NUMBER(&server->config, RAFT_ROLE) == CONFIG_ROLE_WITNESS);
    const char *unguarded = is_witness ? witness_refuse_unguarded(session, command) : NULL;
    if (unguarded != NULL) return not_allowed(unguarded);
    if (UNLIKELY(!session->authenticated) && (command->flags & COMMAND_NO_AUTH) == 0 &&
        !client_is_in(session->owner))
        return startup_awaits_user(server->startup, BYTES("default"))
                   ? verdict_refuse(REASON_STARTUP, early_error(server, command))
                   : verdict_refuse(REASON_NO_LOGIN, "NOAUTH Authentication required.");
    if (UNLIKELY(session->login_barrier != 0 || session->awaits_user || is_witness)) {
        struct verdict verdict = anonymous_gate_check(session, command);
        if (verdict.kind != VERDICT_RUN) return verdict;
    }
    bool is_debug = command->id == COMMANDS_ID_DEBUG || command->id == COMMANDS_ID_RAFT_CRASH ||
                    command->id == COMMAND_ID_RAFT_POPULATE;
    /* The replica refuses whatever else the checks below concern (witness_checks.h). */
    if (is_witness && command->id != COMMANDS_ID_DEBUG) return verdict_run();
    if (UNLIKELY(server->conflict.phase != CONFLICT_NONE)) {
        struct verdict verdict = admit_in_conflict(session, command);
        if (verdict.kind != VERDICT_RUN) return verdict;
    }
    if (UNLIKELY(is_debug) && !is_debug_allowed(session))
        return not_allowed(
            "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
            "\"local\", you can run it from a local connection, otherwise you need to set this "
            "option in the configuration file, and then restart the server.");
    /* Otherwise its other name, RAFT POPULATE, would get around rename-command. */
    if (UNLIKELY(command->id == COMMAND_ID_RAFT_POPULATE) && session->names != server->registry &&
        registry_is_renamed(server->registry, "debug"))
        return not_allowed("ERR DEBUG POPULATE is disabled because DEBUG is renamed");
    struct client *client = session->owner;
    if (client != NULL && UNLIKELY(client->is_replica) &&
        !commands_admit_from_replica(client, command))
        return not_allowed("ERR Replica can't interact with the keyspace");
    if (UNLIKELY((command->flags & COMMAND_SUBSTITUTE) != 0) && client != NULL)
        return not_allowed(refuse_substitute(command));
    if (UNLIKELY(command->id == COMMANDS_ID_CLUSTER)) {
        struct verdict verdict = admit_cluster_command(session);
        if (verdict.kind != VERDICT_RUN) return verdict;
    }
    /* Redis uses this text for a monitor too. */
    bool on_keys = command->place == COMMAND_LOG || command->place == COMMAND_READ;
    if (UNLIKELY(server->monitor_count > 0) && on_keys && client != NULL &&
        client->session->monitors)
        return not_allowed("ERR Replica can't interact with the keyspace");
    /* Before the memory, whose refusal is overruled for a command that may be forwarded. */
    if (UNLIKELY(server->stopping) && needs_log(command))
        return verdict_refuse(REASON_UNAVAILABLE,
                              "CLUSTERDOWN this node is shutting down: not executed");
    if (UNLIKELY(server->memory_control.refuses) && (command->flags & COMMAND_DENYOOM) != 0)
        return verdict_refuse(REASON_OUT_OF_MEMORY, REPLY_NO_MEMORY);
    if (UNLIKELY(server->write_refusal != NULL) && needs_log(command) &&
        !may_be_forwarded(session, command))
        return verdict_refuse(REASON_UNAVAILABLE, server->write_refusal);
    if (UNLIKELY(!CONFIG_IS_ON(&server->config, REPLICA_SERVE_STALE_DATA)) && client != NULL &&
        reads_stale_source(server, command))
        return verdict_refuse(REASON_SOURCE, commands_master_down);
    if (UNLIKELY(command->id == COMMAND_ID_RAFT_SET) && client != NULL)
        return admit_raft_set(server, client);
    if (UNLIKELY(command->id == COMMAND_ID_RAFT_RESTORE) && client != NULL)
        return admit_restore(server, client);
    return verdict_run();
}

void commands_look_at_memory(const struct session *session) {
    server_look_at_memory(session->server);
}

void commands_write_line(const struct session *session, int level, struct bytes text) {
    const struct server *server = session->server;
    log_line(&server->log, (enum log_level)level, "%.*s", (int)text.size, text.data);
}
