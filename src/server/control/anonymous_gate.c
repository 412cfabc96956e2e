/* anonymous_gate.c: see anonymous_gate.h. */
#include "src/server/control/anonymous_gate.h"

#include "src/replica/state/halt_status.h"
#include "src/server/acl/logins.h"
#include "src/server/client/client.h"
#include "storages/core/acl/users.h"

/* How long a command waits for the users before it is refused. */
static const uint64_t wait_max_us = 2L * 1000 * 1000;

/* A name without a subcommand includes all subcommands. */
static const char *const harmless_commands[] = {
    /* Probes and discovery */
    "ping", "echo", "time", "info", "role", "raft|status", "raft|health", "raft|nodes",
    "cluster|info", "cluster|myid", "cluster|nodes", "cluster|shards", "cluster|slots",
    /* The client's own connection. Each command of a transaction is checked separately. */
    "command", "select", "asking", "readonly", "readwrite", "multi", "exec", "discard", "unwatch",
    "acl|whoami", "client|capa", "client|getname", "client|id", "client|info", "client|no-touch",
    "client|reply", "client|setinfo", "client|setname"};

static bool is_harmless(const struct session *session, const struct command *command) {
    /* Its conditions read keys, and the replica does not hold back a login by certificate. */
    if (session->awaits_user && strcmp(command->name, "exec") == 0) return false;
    for (size_t i = 0; i < COUNT_OF(harmless_commands); i++) {
        size_t size = strlen(harmless_commands[i]);
        if (strncmp(command->name, harmless_commands[i], size) != 0) continue;
        if (command->name[size] == '\0' || command->name[size] == '|') return true;
    }
    return (command->flags & COMMAND_NO_AUTH) != 0;
}

/* Only a local client, and only a node that serves no data. A new node with a raft-secret does not
 * trust local processes. */
static bool may_stop_node(const struct server *server, const struct client *client) {
    bool is_new = !identity_is_founded(&server->identity) && server->import == NULL &&
                  CONFIG_STRING(&server->config, RAFT_SECRET)[0] == '\0';
    return client->is_local &&
           (is_new || replica_is_witness(server->replica) || replica_is_removed(server->replica));
}

/* Whether the replica refuses the command with a more specific error (node_checks.h), or lets it
 * take effect only when the node has caught up (provisional_login.h). */
static bool is_left_to_replica(const struct server *server, const struct session *session,
                               const struct command *command) {
    const struct replica *replica = server->replica;
    bool has_no_data = replica_state(replica) != REPLICA_RUNNING || replica_is_removed(replica) ||
                       replica_is_unloaded(replica);
    if (has_no_data && !replica_is_halted(replica) && (command->flags & COMMAND_LOADING) == 0)
        return true;
    if (replica_is_witness(replica) || replica_is_removed(replica))
        return command->place == COMMAND_LOG || command->place == COMMAND_READ;
    if (session->awaits_user) return false;
    if (has_no_data) return (command->flags & COMMAND_SUBSCRIBES) != 0;
    return command->place == COMMAND_LOG ||
           (command->place == COMMAND_READ &&
            CONFIG_NUMBER(&server->config, RAFT_READ_MODE) != REPLICA_READ_LOCAL);
}

static bool may_wait(const struct replica *replica, const struct session *session,
                     const struct command *command) {
    enum replica_state state = replica_state(replica);
    if (state == REPLICA_DAMAGED || replica_is_removed(replica) || replica_is_halted(replica))
        return false;
    /* As for any other client, a change of users waits until the node has its log. */
    bool changes_users =
        strcmp(command->name, "acl|setuser") == 0 || strcmp(command->name, "acl|deluser") == 0;
    return (changes_users && state < REPLICA_RUNNING) ||
           clock_us() - session->last_active_us < wait_max_us;
}

struct verdict anonymous_gate_check(const struct session *session, const struct command *command) {
    const struct server *server = session->server;
    bool is_anonymous = replica_is_witness(server->replica) ? session->user == USER_DEFAULT
                                                            : logins_is_unconfirmed(session);
    if (!is_anonymous || !logins_lack_users(server) || is_harmless(session, command) ||
        is_left_to_replica(server, session, command))
        return verdict_run();
    if (strcmp(command->name, "shutdown") == 0 && may_stop_node(server, session->owner))
        return verdict_run();
    if (may_wait(server->replica, session, command)) return verdict_wait(REASON_STARTUP);
    return verdict_refuse(REASON_STARTUP, logins_unknown_error(server));
}
