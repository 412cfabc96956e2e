/* replica_hooks.c: the callbacks that the replica calls around each command; see commands.h.
 * The main one, commands_admit(), decides whether a client's command may run. */
#include "src/server/commands/commands.h"

#include "src/server/acl/initial_users.h"
#include "src/server/cluster/status.h"
#include "src/server/control/cluster_mode.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/startup_gate.h"
#include "src/server/peer/watchdog.h"
#include "src/server/state/process_memory.h"
#include "storages/generic/settings_commands.h"
#include "storages/keyspace/allowance.h"
#include "storages/shards/shard_commands.h"

const char commands_cluster_loading[] = "CLUSTERDOWN this node has not loaded its data yet";

static bool is_debug_allowed(const struct session *session) {
    const struct client *client = session->owner;
    int64_t protection = CONFIG_NUMBER(&client->server->config, ENABLE_DEBUG_COMMAND);
    return protection == 1 || (protection == 2 && client->is_local);
}

bool commands_turn_is_long(const struct session *session) {
    const struct server *server = session->server;
    return watchdog_turn_is_long(server->watchdog);
}

/* PFCOUNT may store something, and can do without. */
static bool needs_log(const struct command *command) {
    return command->place == COMMAND_LOG && (command->flags & COMMAND_READONLY) == 0;
}

/* A change of users that reached the log before the first users would keep them out. */
static bool would_overtake_first_users(const struct server *server, const struct command *command) {
    return command->level == LEVEL_OF_USERS && strncmp(command->name, "acl|", 4) == 0 &&
           storages_level(replica_storages(server->replica)) >= LEVEL_OF_USERS &&
           initial_users_are_pending(server);
}

static const char *hold_back(const struct server *server, const struct session *session) {
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    return clock_us() - session->last_active_us < limit_us ? session_not_yet
                                                           : commands_still_loading;
}

/* A node-local command runs when it has waited in vain, since an operator may depend on it. */
static const char *admit_at_bootstrap(const struct session *session,
                                      const struct command *command) {
    const struct server *server = session->server;
    if (session->owner == NULL || !startup_gate_holds(server, command)) return NULL;
    const char *text = hold_back(server, session);
    bool is_local = command->place == COMMAND_SESSION || command->place == COMMAND_LOCAL;
    return text != session_not_yet && is_local ? NULL : text;
}

static const char *admit_in_cluster_mode(const struct session *session,
                                         const struct command *command) {
    const struct server *server = session->server;
    if (session->owner != NULL && cluster_mode_holds_back(server, command))
        return hold_back(server, session);
    bool is_loading =
        replica_state(server->replica) < REPLICA_RUNNING || replica_is_unloaded(server->replica);
    /* Cluster clients try the next node after CLUSTERDOWN, but some give up after LOADING. */
    if (command->id == COMMANDS_ID_CLUSTER && is_loading && server_is_cluster_mode(server))
        return commands_cluster_loading;
    return NULL;
}

static const char *refuse_substitute(const struct command *command) {
    if (command->id == COMMAND_ID_RAFT_SHARDS)
        return "ERR nodes write this into the log for their clients: use CLUSTER";
    return "ERR nodes write this into the log for their clients: use ACL SETUSER, ACL LOAD or "
           "CONFIG SET requirepass";
}

const char *commands_admit(struct session *session, const struct command *command) {
    const struct server *server = session->server;
    if (UNLIKELY(server->startup_gate.is_closed)) {
        const char *text = admit_at_bootstrap(session, command);
        if (text != NULL) return text;
    }
    if (UNLIKELY(!session->authenticated) && (command->flags & COMMAND_NO_AUTH) == 0 &&
        !client_is_in(session->owner))
        return server->awaits_users ? commands_still_loading : "NOAUTH Authentication required.";
    bool is_debug = command->id == COMMANDS_ID_DEBUG || command->id == COMMANDS_ID_RAFT_CRASH;
    if (UNLIKELY(is_debug) && !is_debug_allowed(session))
        return "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
               "\"local\", you can run it from a local connection, otherwise you need to set this "
               "option in the configuration file, and then restart the server.";
    struct client *client = session->owner;
    if (client != NULL && UNLIKELY(client->is_replica) &&
        !commands_admit_from_replica(client, command))
        return "ERR Replica can't interact with the keyspace";
    if (UNLIKELY((command->flags & COMMAND_SUBSTITUTE) != 0) && client != NULL)
        return refuse_substitute(command);
    if (UNLIKELY(server->first_users_wait) && would_overtake_first_users(server, command))
        return hold_back(server, session);
    /* A write that reached the log first would make the cluster refuse the directive replicaof. */
    if (UNLIKELY(server->initial_source.is_pending) &&
        (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0)
        return hold_back(server, session);
    if (UNLIKELY(server->cluster_mode.is_expected || command->id == COMMANDS_ID_CLUSTER)) {
        const char *text = admit_in_cluster_mode(session, command);
        if (text != NULL) return text;
    }
    bool on_keys = command->place == COMMAND_LOG || command->place == COMMAND_READ;
    if (UNLIKELY(server->monitor_count > 0) && on_keys && client != NULL &&
        client->session->monitors)
        return "ERR Replica can't interact with the keyspace"; /* Redis's words for a monitor */
    if (UNLIKELY(server->over_memory) && (command->flags & COMMAND_DENYOOM) != 0)
        return REPLY_NO_MEMORY;
    if (UNLIKELY(server->write_refusal != NULL) && needs_log(command)) return server->write_refusal;
    bool sets = command->id == COMMAND_ID_RAFT_SET && client != NULL;
    if (UNLIKELY(sets) && cluster_settings_are_held_back(server)) return cluster_settings_older;
    if (UNLIKELY(server->stopping) && needs_log(command))
        return "CLUSTERDOWN this node is shutting down: not executed";
    return NULL;
}

void commands_look_at_memory(const struct session *session) {
    server_look_at_memory(session->server);
}

void commands_write_line(const struct session *session, int level, struct bytes text) {
    const struct server *server = session->server;
    log_line(&server->log, (enum log_level)level, "%.*s", (int)text.size, text.data);
}
