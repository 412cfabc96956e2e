/* witness_checks.c: see witness_checks.h. A new command is refused until it is listed here. */
#include "src/replica/session/witness_checks.h"

/* With all their subcommands. */
static const char *const whole_commands[] = {
    "agent",    "auth",    "bgrewriteaof", "command", "commandlog", "config",  "debug",
    "discard",  "echo",    "exec",         "hello",   "info",       "latency", "lolwut",
    "monitor",  "multi",   "ping",         "quit",    "reset",      "role",    "select",
    "shutdown", "slowlog", "time",         "unwatch",
};

static const char *const subcommands[] = {
    "acl|cat",         "acl|dryrun",   "acl|genpass",    "acl|getuser",    "acl|list",
    "acl|log",         "acl|users",    "acl|whoami",     "client|capa",    "client|getname",
    "client|id",       "client|info",  "client|kill",    "client|list",    "client|no-evict",
    "client|no-touch", "client|reply", "client|setinfo", "client|setname", "raft|nodes",
    "raft|snapshot",   "raft|status",  "raft|health",
};

static bool is_listed(const char *name) {
    const char *bar = strchr(name, '|');
    struct bytes container = bytes_of(name, bar == NULL ? strlen(name) : (size_t)(bar - name));
    for (size_t i = 0; i < COUNT_OF(whole_commands); i++)
        if (bytes_equal(container, bytes_of_text(whole_commands[i]))) return true;
    for (size_t i = 0; i < COUNT_OF(subcommands); i++)
        if (strcmp(name, subcommands[i]) == 0) return true;
    return bar != NULL && strcmp(bar, "|help") == 0;
}

struct verdict check_witness_command(const struct command *command) {
    if (command_is_node_local(command) && is_listed(command->name)) return verdict_run();
    if ((command->flags & COMMAND_ADMIN) != 0)
        return verdict_refuse(REASON_NOT_ALLOWED,
                              "ERR this node is a witness: send this command to a data node");
    /* Clients try another node after CLUSTERDOWN. */
    return verdict_refuse(REASON_UNAVAILABLE,
                          "CLUSTERDOWN this node is a witness and has no data: not executed");
}
