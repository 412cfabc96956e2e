/* startup_gate.c: see startup_gate.h. */
#include "src/server/control/startup_gate.h"

#include "src/server/control/startup_proposals.h"

/* If a member is lost during the bootstrap, the cluster serves with what it has after this time. */
static const uint64_t served_max_us = 5L * 1000 * 1000;

/* How long all commands wait for a single node to load its data, or for the first election. */
static const uint64_t starting_max_us = 2L * 1000 * 1000;

void startup_gate_begin(struct server *server) {
    server->startup_gate =
        (struct startup_gate){.is_closed = server->founded_now || server->plan != NULL ||
                                           server->tells_users || server->edit_status.is_pending,
                              .began_us = clock_us()};
}

/* What needs a higher feature level than the members support is not waited for. */
static bool is_configured(struct server *server) {
    return !replica_level_may_rise(server->replica) && !startup_proposals_close_gate(server);
}

static bool is_alone(const struct server *server) {
    return identity_known(&server->identity).count == 1;
}

bool startup_gate_tend(struct server *server) {
    struct startup_gate *gate = &server->startup_gate;
    if (replica_state(server->replica) != REPLICA_RUNNING && !is_alone(server))
        gate->began_us = clock_us(); /* It may wait for the other nodes for any time. */
    if (!server->has_served || server->edit_status.is_pending) return false;
    if (gate->served_us == 0) gate->served_us = clock_us();
    gate->is_closed = !is_configured(server) && clock_us() - gate->served_us < served_max_us;
    return !gate->is_closed;
}

/* Health probes, and the commands with which an operator inspects or stops a node. */
static bool is_diagnostic(const struct command *command) {
    static const char *const names[] = {"ping", "info",        "role",      "shutdown",
                                        "quit", "raft|status", "raft|nodes"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (strcmp(command->name, names[i]) == 0) return true;
    return false;
}

bool startup_gate_holds(const struct server *server, const struct command *command) {
    if (is_diagnostic(command)) return false;
    /* Such a node applies no edit, and has its own errors. */
    if (replica_is_halted(server->replica) || replica_is_removed(server->replica)) return false;
    /* Probes may need it, and requirepass applies from the start. */
    if (strcmp(command->name, "auth") == 0 && !server->awaits_users &&
        server->edit_status.users.size == 0)
        return false;
    bool is_starting = clock_us() - server->startup_gate.began_us < starting_max_us;
    if (replica_state(server->replica) != REPLICA_RUNNING) return is_starting && is_alone(server);
    if (is_starting || replica_data_leader(server->replica) != 0) return true;
    /* There may be no quorum. Only commands wait that could enter the log before the settings. */
    return command->place == COMMAND_LOG || command->place == COMMAND_READ ||
           strcmp(command->name, "config|set") == 0;
}
