/* commands.c: the AGENT commands on an ordinary connection, and the commands that a link refuses.
 * requests.c reads those that arrive on a link. */
#include <stdio.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/agent/agent_internal.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/slot_checks.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/restrictions.h"

/* --- refusals --------------------------------------------------------------------------------- */

const char *setup_refusal(const struct replica *replica) {
    if (replica_is_in_cluster_mode(replica))
        return "NOAGENT this cluster is in cluster mode, which hamok agent does not support: "
               "connect to the nodes directly";
    if (storages_level(replica->storages) < LEVEL_OF_LEDGERS)
        return replica_level_may_rise(replica) ? "CLUSTERDOWN this cluster does not know yet "
                                                 "whether all nodes support hamok agent"
                                               : "NOAGENT some nodes of this cluster are too old "
                                                 "for hamok agent: upgrade all nodes";
    if ((replica->restrictions & RESTRICT_PROMOTED) != 0)
        return "CLUSTERDOWN this node refuses writes after REPLICAOF NO ONE";
    return NULL;
}

/* The read index that these commands have waited for proves that the node reaches a leader, and
 * that it applies the log. While a script runs, the node cannot get one. */
static const char *node_refusal(struct replica *replica, const struct session *session,
                                bool is_busy) {
    if (!replica_serves(replica) || replica_outage(replica) != OUTAGE_NONE ||
        (!is_busy && !session_is_current(replica, session)))
        return replica_unavailable_error(replica);
    if (replica_is_full_alone(replica)) return "CLUSTERDOWN this node's disk is full";
    return setup_refusal(replica);
}

/* They concern one node, so repeating them on the next one would be wrong. */
static const char *const node_commands[] = {
    "debug", "failover", "migrate",   "monitor",  "pfdebug", "psync",
    "raft",  "replconf", "replicaof", "shutdown", "slaveof", "sync",
};

const char *agent_command_refusal(struct replica *replica, const struct command *command) {
    if (!command_is_node_local(command) && (command->flags & COMMAND_ADMIN) == 0) return NULL;
    struct bytes name = bytes_of(command->name, strcspn(command->name, "|"));
    bool is_refused = command_is_of_agent(command);
    for (size_t i = 0; i < COUNT_OF(node_commands); i++)
        is_refused |= bytes_equal(name, bytes_of_text(node_commands[i]));
    if (!is_refused) return NULL;
    (void)snprintf(replica->refusal_text, sizeof(replica->refusal_text),
                   "ERR '%.*s' is not allowed through hamok agent: connect to a node directly",
                   (int)name.size, name.data);
    return replica->refusal_text;
}

/* --- PING and RESUME -------------------------------------------------------------------------- */

void agent_append_members(const struct replica *replica, const struct session *session,
                          struct buffer *out) {
    const struct members *members = replica_members(replica);
    const char *comma = "";
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        struct member member = members->at[i];
        if (replica->config.address_for != NULL) replica->config.address_for(session, &member);
        if (replica_knows_as_witness(replica, member.id) || member.port == 0) continue;
        bool is_ipv6 = strchr(member.host, ':') != NULL;
        buffer_append_format(out, is_ipv6 ? "%s[%s]:%u" : "%s%s:%u", comma, member.host,
                             member.port);
        comma = ",";
    }
}

/* A stranger learns no address. A witness has its own users, so it names none. */
static void reply_identity(struct replica *replica, struct command_call *call) {
    struct session *session = call->session;
    bool is_witness = replica->config.is_witness;
    struct buffer text = {0};
    buffer_append_format(&text, "%s ",
                         is_witness         ? "witness"
                         : replica->leading ? "leader"
                                            : "follower");
    for (size_t i = 0; i < JOURNAL_ID_SIZE; i++)
        buffer_append_format(&text, "%02x", (uint8_t)replica->config.cluster[i]);
    buffer_append_format(&text, " %u", replica->config.raft.id);
    if (!is_witness && session->authenticated && !login_is_provisional(replica, session)) {
        buffer_append_byte(&text, ' ');
        agent_append_members(replica, session, &text);
    }
    buffer_append_byte(&text, 0);
    reply_simple(call->reply, text.data);
    buffer_clear(&text);
}

static void run_ping(struct command_call *call) {
    struct session *session = call->session;
    struct replica *replica = session->memory.replica;
    const char *refusal = replica->config.is_witness ? NULL : node_refusal(replica, session, false);
    if (refusal != NULL)
        reply_error(call->reply, refusal);
    else
        reply_identity(replica, call);
}

bool agent_is_probe(const struct session *session) {
    return session->agent == NULL && session->last_command != NULL &&
           session->last_command->id == ID_AGENT_PING;
}

static const char *connection_refusal(const struct session *session) {
    /* Every client of the agent would be the operator. */
    if (session->user == USER_OPERATOR) return "NOAGENT the admin socket does not serve agents";
    bool is_plain = !session->in_multi && !session->subscribed_ever && !session->monitors &&
                    session->tracking == 0 && session->reply_mode == SESSION_REPLY_ON &&
                    !session_watches(session);
    return is_plain ? NULL : "ERR AGENT RESUME needs a new connection";
}

static void create_link(struct session *session) {
    session->agent = memory_allocate_zeroed(sizeof(*session->agent));
    session->framed_until = output_end(session);
    session->is_framing = true;
}

/* The session becomes a link, which parses this command again: see take_session_command(). */
static void run_resume(struct command_call *call) {
    struct session *session = call->session;
    const char *refusal = connection_refusal(session);
    if (refusal == NULL) refusal = node_refusal(session->memory.replica, session, false);
    if (refusal != NULL) {
        reply_error(call->reply, refusal);
        session_end(session, SESSION_ENDS_AFTER_OUTPUT); /* The state follows as commands. */
        return;
    }
    create_link(session);
}

bool agent_greet_while_busy(struct command_call *call) {
    struct session *session = call->session;
    struct replica *replica = session->memory.replica;
    if (node_refusal(replica, session, true) != NULL) return false;
    if (call->command->id == ID_AGENT_PING) {
        reply_identity(replica, call);
        return true;
    }
    uint64_t moves;
    bool is_new = bytes_equal(call->args[2], BYTES("0")) && bytes_equal(call->args[3], BYTES("0"));
    if (!is_new || connection_refusal(session) != NULL || !number_parse_u64(call->args[5], &moves))
        return false;
    create_link(session);
    session->agent->moves = moves;
    session->agent->phase = LINK_IDLE;
    frame_aside(replica, session, call->reply->out);
    return true;
}

static void run_without_link(struct command_call *call) {
    reply_error(call->reply, "ERR AGENT RESUME has to come first");
    session_end(call->session, SESSION_ENDS_AFTER_OUTPUT);
}

static void run_help(struct command_call *call) {
    static const char *const lines[] = {
        "PING",
        "    Show whether this node can serve hamok agent. Only that program needs the others.",
        "RESUME <size> <ledger> <epoch> <moves> [<messages>]",
        "    Begin an agent's connection. <size> bytes of commands restore its state.",
        "STATE <flags>",
        "    Among those commands: restore the state that no other command can.",
        "ROUND <number> <size>",
        "    Run the commands in the next <size> bytes, unless they have run already.",
        "END <ledger> <unread round>",
        "    Remove the ledger of a client that has disconnected.",
        NULL,
    };
    command_reply_help(call, lines);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define AGENT_ROW                                                                                  \
    .scope = SCOPE_NODE, .place = COMMAND_SESSION, .categories = "connection", .group = "server",  \
    .since = "7.0.0", .complexity = "O(1)", .level = LEVEL_OF_LEDGERS

/* COMMAND_LOGS_IN makes them wait for a read index. */
#define AGENT_FLAGS                                                                                \
    (COMMAND_NOSCRIPT | COMMAND_NO_MULTI | COMMAND_STALE | COMMAND_FAST | COMMAND_NO_AUTH |        \
     COMMAND_LOGS_IN | COMMAND_IGNORES_PAUSE | COMMAND_SKIP_MONITOR | COMMAND_SKIP_SLOWLOG)

static const struct command agent_commands[] = {
    {.id = ID_AGENT,
     .name = "agent",
     .run = command_run_container,
     .arity = -2,
     .place = COMMAND_SESSION,
     .level = LEVEL_OF_LEDGERS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "That of the subcommand",
     .summary = "The protocol between hamok agent and a node"},
    {.id = ID_AGENT_PING,
     .name = "agent|ping",
     .run = run_ping,
     .arity = 2,
     AGENT_ROW,
     .flags = AGENT_FLAGS,
     .tips = "nondeterministic_output",
     .summary = "Show whether this node can serve an agent"},
    {.id = ID_AGENT_RESUME,
     .name = "agent|resume",
     .run = run_resume,
     .arity = -6,
     AGENT_ROW,
     .flags = AGENT_FLAGS,
     .summary = "Begin an agent's connection, and restore its state",
     .arguments = "i:size i:ledger i:epoch i:moves i:messages?"},
    {.id = ID_AGENT_ROUND,
     .name = "agent|round",
     .run = run_without_link,
     .arity = 4,
     AGENT_ROW,
     .flags = AGENT_FLAGS,
     .summary = "Run the commands that follow, unless they have run already",
     .arguments = "i:number i:size"},
    {.id = ID_AGENT_END,
     .name = "agent|end",
     .run = run_without_link,
     .arity = 4,
     AGENT_ROW,
     .flags = AGENT_FLAGS,
     .summary = "Remove the ledger of an agent's client",
     .arguments = "i:ledger i:unread-round"},
    {.id = ID_AGENT_STATE,
     .name = "agent|state",
     .run = run_without_link,
     .arity = 3,
     AGENT_ROW,
     .flags = AGENT_FLAGS,
     .summary = "Restore the part of a connection's state that has no other command",
     .arguments = "i:flags"},
    {.id = ID_AGENT_HELP,
     .name = "agent|help",
     .run = run_help,
     .arity = 2,
     AGENT_ROW,
     .flags = COMMAND_LOADING | COMMAND_STALE,
     .summary = "List the subcommands of AGENT"},
};

const struct command_family *agent_family(void) {
    static const struct command_family family = {agent_commands, COUNT_OF(agent_commands)};
    return &family;
}
