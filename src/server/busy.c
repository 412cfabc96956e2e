/* busy.c: see busy.h. All of this runs inside a command, and often inside a log entry. It must not
 * call the replica's entry points that run commands, or flush a session: that output may hold
 * replies of the unfinished entry (SAFETY 31). */
#include "src/server/busy.h"

#include <signal.h>
#include <unistd.h>

#include "src/lua/script_commands.h"
#include "src/replica/agent/agent.h"
#include "src/replica/session/rights.h"
#include "src/replica/state/availability.h"
#include "src/server/client/client.h"
#include "src/server/client/listener.h"
#include "src/server/commands/commands.h"
#include "src/server/config/daemon.h"
#include "src/server/config/stdin_watch.h"
#include "src/server/control/stop.h"
#include "src/server/monitor/halt_log.h"
#include "src/server/peer/watchdog.h"
#include "src/server/persistence/marker_file.h"
#include "storages/core/acl/users.h"

enum {
    POLL_INTERVAL_US = 20 * 1000,
    PROGRESS_AFTER_US = 2 * 1000 * 1000, /* of one event-loop iteration */
    AGENTS_INTERVAL_US = 100 * 1000,
    REQUEST_BYTES_MAX = 4096, /* a longer command waits */
    COMMANDS_PER_POLL = 8,    /* of one client */
};

struct poll {
    struct server *server;
    const struct running_script *script;
    bool refuses; /* commands that would otherwise wait */
    bool kills;
};

static void log_script(struct server *server, const struct running_script *script,
                       const char *text) {
    struct buffer line = {0};
    halt_describe_command(server, script->is_function ? "Function" : "Script", script->name,
                          script->user, &line);
    log_line(&server->log, LOG_LEVEL_WARNING, "%.*s %s", (int)line.size, line.data, text);
    buffer_clear(&line);
}

/* --- the peers and agents --------------------------------------------------------------------- */

static void on_commit(void *driver) {
    const struct server *server = driver;
    struct replica_presence presence = replica_presence(server->replica);
    watchdog_note_presence(server->watchdog, &presence);
}

/* Every node runs a logged command, so another leader would not help. It may for any other. */
static void note_progress(void *driver, bool keeps_lead) {
    const struct server *server = driver;
    if (server->replica == NULL) return;
    watchdog_note_progress(server->watchdog,
                           keeps_lead || !replica_is_replaceable(server->replica));
}

static void notify_agents(struct server *server, uint64_t now_us) {
    if (now_us - server->turn_began_us < AGENTS_INTERVAL_US ||
        now_us - server->busy.agents_us < AGENTS_INTERVAL_US)
        return;
    server->busy.agents_us = now_us;
    clients_report_busy(server);
}

/* --- exiting ---------------------------------------------------------------------------------- */

/* The log is left as after a crash, because closing it needs the event loop. */
static _Noreturn void exit_inside(const struct poll *poll, bool gives_up) {
    struct server *server = poll->server;
    const struct apply_marker *marker = &server->apply_marker;
    bool is_stored = poll->script->is_logged && !config_is_memory_only(&server->config);
    gives_up = gives_up && is_stored && marker->index > marker->completed_index;
    apply_marker_abandon(&server->apply_marker, gives_up);
    marker_file_abandon(server);
    log_script(server, poll->script,
               gives_up    ? "is still running. Exiting; the next start halts before it, and it is "
                             "skipped when every member has halted there"
               : is_stored ? "is still running. Exiting; the next start runs it again"
                           : "is still running. Exiting");
    listeners_close(server);
    daemon_remove_pid(&server->config);
    log_flush();
    stdin_watch_report_success();
    _exit(0);
}

/* No dump can be written before the script ends. */
static void plan_exit(struct server *server, struct stop_options options) {
    if (server->busy.exit_us != 0) return;
    uint64_t timeout_us = (uint64_t)CONFIG_NUMBER(&server->config, SHUTDOWN_TIMEOUT) * 1000000;
    bool needs_dump = server_stop_needs_dump(server, options);
    server->busy.exit_us = needs_dump ? UINT64_MAX : clock_us() + (options.now ? 0 : timeout_us);
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Shutdown requested while a script runs: waiting for it %s",
             needs_dump ? "in order to save. SHUTDOWN NOSAVE exits at once"
                        : "up to shutdown-timeout");
}

/* The signals are blocked and go to a signalfd, so they stay pending for the event loop. */
static void look_at_signals(struct server *server) {
    static const int numbers[] = {SIGTERM, SIGINT};
    sigset_t pending;
    if (server->stop_phase != STOP_NONE) plan_exit(server, (struct stop_options){0});
    if (sigpending(&pending) != 0) return;
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        if (sigismember(&pending, numbers[i]) != 1) continue;
        struct stop_options options = stop_options_of_signal(server, numbers[i]);
        if (server_why_ignore_signal(server, options, 0) == NULL) plan_exit(server, options);
    }
}

/* --- commands --------------------------------------------------------------------------------- */

static bool answer_busy(struct poll *poll, struct command_call *call) {
    reply_error_format(call->reply,
                       "BUSY Redis is busy running a script. You can only call %s KILL or SHUTDOWN "
                       "NOSAVE.",
                       poll->script->is_function ? "FUNCTION" : "SCRIPT");
    return true;
}

static bool answer_kill(struct poll *poll, struct command_call *call) {
    const struct running_script *script = poll->script;
    bool names_function = strcmp(call->command->name, "function|kill") == 0;
    if (script->has_written) {
        reply_error(call->reply,
                    "UNKILLABLE Sorry the script already executed write commands against the "
                    "dataset. You can either wait the script termination or kill the server in a "
                    "hard way using the SHUTDOWN NOSAVE command.");
    } else if (names_function != script->is_function) {
        return answer_busy(poll, call);
    } else if (script->is_logged) {
        reply_error(call->reply,
                    "UNKILLABLE The script runs from the Raft log, because it may write. You can "
                    "either wait until lua-budget stops it, or use SHUTDOWN NOSAVE on every node.");
    } else {
        poll->kills = true;
        reply_ok(call->reply);
    }
    return true;
}

/* It repeats the function's arguments, and a large reply would block inside the script. */
static bool answer_stats(struct poll *poll, struct command_call *call) {
    const struct running_script *script = poll->script;
    size_t size = 0;
    for (uint32_t i = 0; i < script->count; i++)
        size += script->args[i].size + sizeof("$4096\r\n\r\n");
    if (!script->is_function || size > REQUEST_BYTES_MAX) return answer_busy(poll, call);
    function_reply_stats(call, script, (clock_us() - script->seen_us) / 1000);
    return true;
}

/* A plain SHUTDOWN stays in the socket, so it runs as usual if the script ends in time. */
static bool answer_shutdown(struct poll *poll, struct command_call *call) {
    const struct stop_options plain = {0};
    if (call->count == 1 && !server_stop_needs_dump(poll->server, plain)) {
        plan_exit(poll->server, plain);
        return false;
    }
    bool nosave = false, has_other = false;
    for (uint32_t i = 1; i < call->count; i++) {
        if (command_option(call, i, "NOSAVE"))
            nosave = true;
        else if (!command_option(call, i, "NOW") && !command_option(call, i, "FORCE"))
            has_other = true;
    }
    if (nosave && !has_other) exit_inside(poll, true);
    return answer_busy(poll, call);
}

/* These change nothing but their own connection. */
static bool run_as_usual(struct poll *poll, struct command_call *call) {
    (void)poll;
    call->command->run(call);
    return true;
}

/* Until the node serves, SELECT may have to wait for the number of databases. */
static bool run_select(struct poll *poll, struct command_call *call) {
    call->in_group = true;
    return replica_serves(poll->server->replica) && run_as_usual(poll, call);
}

static bool answer_agent(struct poll *poll, struct command_call *call) {
    (void)poll;
    return agent_greet_while_busy(call);
}

static const struct busy_command {
    const char *name;
    /* Returns false, without a reply, if the command has to wait for the end of the script. */
    bool (*answer)(struct poll *poll, struct command_call *call);
} busy_commands[] = {
    {"ping", answer_busy},
    {"script|kill", answer_kill},
    {"function|kill", answer_kill},
    {"function|stats", answer_stats},
    {"shutdown", answer_shutdown},
    {"auth", run_as_usual},
    {"hello", run_as_usual},
    {"client|setname", run_as_usual},
    {"client|setinfo", run_as_usual},
    {"select", run_select},
    {"agent|ping", answer_agent},
    {"agent|resume", answer_agent},
};

/* A command that changes its connection, such as MULTI or WATCH, is never refused, because the
 * commands behind it would then run with another meaning. */
static const struct busy_command *find_busy_command(const struct poll *poll,
                                                    const struct command *command) {
    static const struct busy_command other = {"", answer_busy};
    if (command == NULL) return NULL;
    for (size_t i = 0; i < COUNT_OF(busy_commands); i++)
        if (strcmp(command->name, busy_commands[i].name) == 0) return &busy_commands[i];
    bool is_plain = command->place == COMMAND_LOG ||
                    (command->place == COMMAND_READ && strcmp(command->name, "watch") != 0);
    return poll->refuses && is_plain ? &other : NULL;
}

/* The node cannot catch up first, so it goes by the users that it knows, as when it is cut off. */
static bool answer(struct poll *poll, struct session *session, const struct request_parser *parser,
                   struct reply *reply) {
    struct replica *replica = poll->server->replica;
    struct reply nowhere = {.protocol = session->protocol};
    struct request request = {
        .command = command_resolve(session->names, parser->args, parser->count, &nowhere),
        .args = parser->args,
        .count = parser->count,
        .db = session->db};
    const struct busy_command *row = find_busy_command(poll, request.command);
    if (row == NULL) return false;
    if (session->awaits_user) commands_log_in_certified(session, replica_serves(replica));
    if (session->awaits_user) return false;
    const char *refusal =
        session->agent == NULL ? NULL : agent_command_refusal(replica, request.command);
    struct verdict verdict = refusal != NULL ? verdict_refuse(REASON_NOT_ALLOWED, refusal)
                                             : commands_admit(session, request.command);
    if (verdict.kind == VERDICT_REFUSE) reply_error(reply, verdict.text);
    if (verdict.kind != VERDICT_RUN) return verdict.kind == VERDICT_REFUSE;
    if (session->is_bound && (request.command->flags & COMMAND_NO_AUTH) == 0 &&
        replica_refuses(replica, session->user, session, &request, reply))
        return true;
    struct command_call call = {.command = request.command,
                                .storages = replica_storages(replica),
                                .registry = poll->server->registry,
                                .args = request.args,
                                .count = request.count,
                                .db = session->db,
                                .user = session->user,
                                .session = session,
                                .reply = reply};
    return row->answer(poll, &call);
}

/* Returns the size of the first command, or 0 if it has to wait. */
static size_t answer_first(void *poll, struct session *session, struct bytes input,
                           struct buffer *out) {
    struct request_limits limits = {.bulk_max = REQUEST_BYTES_MAX, .args_max = REQUEST_BYTES_MAX};
    struct request_parser parser = {0};
    struct reply reply = {.out = out, .protocol = session->protocol};
    bool is_answered = request_parse(&parser, &limits, input.data, input.size) == REQUEST_DONE &&
                       answer(poll, session, &parser, &reply);
    size_t size = is_answered ? parser.consumed : 0;
    request_clear(&parser);
    return size;
}

/* Returns false if the client has no command that can be answered now. */
static bool serve_next(struct poll *poll, struct client *client) {
    struct session *session = client->session;
    bool is_plain = !session->in_multi && session->subscriptions == 0 && !session->monitors &&
                    session->reply_mode == SESSION_REPLY_ON && client->psync_link == NULL;
    char input[REQUEST_BYTES_MAX];
    size_t size = is_plain ? client_peek(client, input, sizeof(input)) : 0;
    if (size == 0) return false;
    struct buffer out = {0};
    size = session->agent == NULL
               ? answer_first(poll, session, bytes_of(input, size), &out)
               : agent_answer_while_busy(session, bytes_of(input, size), &out, answer_first, poll);
    if (size > 0) client_answer_peeked(client, input, size, buffer_bytes(&out));
    buffer_clear(&out);
    return size > 0;
}

static void serve_clients(struct poll *poll) {
    struct server *server = poll->server;
    server->busy.is_polling = true;
    listeners_poll(server);
    server->busy.is_polling = false;
    /* What follows a kill belongs to the time after the script. */
    for (struct client *client = server->clients; client != NULL; client = client->next)
        for (int i = 0; i < COMMANDS_PER_POLL && !poll->kills && serve_next(poll, client); i++)
            continue;
}

/* --- the script's calls ----------------------------------------------------------------------- */

static bool on_interrupt(void *driver, struct running_script *script) {
    struct poll poll = {.server = driver, .script = script};
    struct server *server = driver;
    uint64_t now_us = clock_us();
    if (now_us - server->turn_began_us >= PROGRESS_AFTER_US)
        note_progress(server, script->is_logged);
    notify_agents(server, now_us);
    if (script->seen_us == 0) script->seen_us = script->polled_us = now_us;
    if (now_us - script->polled_us < POLL_INTERVAL_US) return false;
    script->polled_us = now_us;
    look_at_signals(server);
    if (server->busy.exit_us != 0 && now_us >= server->busy.exit_us) exit_inside(&poll, false);
    uint64_t threshold_ms = (uint64_t)CONFIG_NUMBER(&server->config, BUSY_REPLY_THRESHOLD);
    if (threshold_ms == 0 || (now_us - script->seen_us) / 1000 < threshold_ms) return false;
    if (!script->is_reported)
        log_script(server, script,
                   script->is_logged
                       ? "has exceeded busy-reply-threshold. It runs from the Raft log"
                       : "has exceeded busy-reply-threshold. It can be killed");
    script->is_reported = true;
    uint64_t give_up_ms = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_GIVE_UP_TIMEOUT);
    poll.refuses = !script->is_logged && (now_us - script->seen_us) / 1000 >= give_up_ms;
    serve_clients(&poll);
    script->polled_us = clock_us(); /* Many clients must not take all of the script's time. */
    return poll.kills;
}

/* A replay meets the same scripts again. */
static void on_partial(void *driver, const struct running_script *script, const char *reason) {
    struct server *server = driver;
    if (server->replica == NULL || replica_state(server->replica) != REPLICA_RUNNING) return;
    server->statistics.partial_scripts++;
    uint64_t now_us = clock_us();
    if (server->busy.partial_us != 0 && now_us - server->busy.partial_us < 1000000) return;
    server->busy.partial_us = now_us;
    struct buffer text = {0};
    buffer_append_format(&text, "was cut short by %s after it had written. Its writes stay",
                         reason);
    buffer_append_byte(&text, '\0');
    log_script(server, script, text.data);
    buffer_clear(&text);
}

static void on_rollback(void *driver, const struct running_script *script) {
    struct server *server = driver;
    if (server->replica != NULL && replica_state(server->replica) == REPLICA_RUNNING)
        log_script(server, script,
                   "was stopped by a limit after it had written. Its writes are rolled back");
}

void busy_configure(struct server *server, struct replica_config *config) {
    config->script_watch = (struct script_watch){.interrupt = on_interrupt,
                                                 .left_partial = on_partial,
                                                 .rolls_back = on_rollback,
                                                 .driver = server};
    config->note_commit = on_commit;
    config->search.note_progress = note_progress;
}
