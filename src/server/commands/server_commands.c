/* server_commands.c: INFO, ROLE, TIME, SHUTDOWN and LOLWUT. */
#include <time.h>

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/client/appearance.h"
#include "src/server/cluster/status.h"
#include "src/server/commands/commands.h"
#include "src/server/control/stop.h"
#include "src/server/monitor/info.h"
#include "src/server/monitor/source_info.h"
#include "src/server/os/version.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/psync.h"
#include "storages/core/keyspace/compatibility.h"

/* --- INFO ------------------------------------------------------------------------------------ */

static void run_info(struct command_call *call) {
    struct buffer text = {0};
    info_print(call_server(call), call_client(call), call->args + 1, call->count - 1, &text);
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

/* --- ROLE ------------------------------------------------------------------------------------ */

static int64_t own_offset(const struct server *server) {
    return (int64_t)psync_offset_at(server, status_applied_index(server));
}

static void reply_master_role(struct command_call *call, const struct server *server) {
    struct node_figures nodes[RAFT_NODES_MAX];
    uint32_t count = appearance_list_replicas(server, call_client(call), nodes);
    reply_array(call->reply, 3);
    reply_bulk_text(call->reply, "master");
    reply_integer(call->reply, own_offset(server));
    size_t mark = reply_deferred_open(call->reply);
    for (uint32_t i = 0; i < count; i++) {
        reply_array(call->reply, 3);
        reply_bulk_text(call->reply, nodes[i].member.host);
        reply_bulk_integer(call->reply,
                           appearance_member_port(server, call_client(call), &nodes[i].member));
        reply_bulk_integer(call->reply, (int64_t)psync_offset_at(server, nodes[i].match_index));
    }
    reply_deferred_array(call->reply, mark, count + psync_reply_replicas(server, call->reply));
}

static void run_role(struct command_call *call) {
    const struct server *server = call_server(call);
    if (source_is_followed(storages_source(call->storages))) {
        source_info_reply_role(server, call->reply);
        return;
    }
    if (appearance_is_master(server, call_client(call))) {
        reply_master_role(call, server);
        return;
    }
    const struct raft *raft = replica_raft(server->replica);
    const struct member *leader =
        raft == NULL ? NULL : members_find(raft_members(raft), status_leader(server));
    reply_array(call->reply, 5);
    reply_bulk_text(call->reply, status_replica_name(server, "slave"));
    reply_bulk_text(call->reply, leader == NULL ? "" : leader->host);
    reply_integer(call->reply,
                  leader == NULL ? 0 : appearance_member_port(server, call_client(call), leader));
    reply_bulk_text(call->reply, leader == NULL ? "connect" : "connected");
    reply_integer(call->reply, own_offset(server));
}

/* --- the others ------------------------------------------------------------------------------ */

static void run_time(struct command_call *call) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    reply_array(call->reply, 2);
    reply_bulk_integer(call->reply, now.tv_sec);
    reply_bulk_integer(call->reply, now.tv_nsec / 1000);
}

static const char shutdown_failed[] = "ERR Errors trying to SHUTDOWN. Check logs.";

struct shutdown_task {
    struct task task;
    struct stop_options options;
    uint64_t saves_finished; /* the value in saver_figures that it waits for; 0: not begun */
    bool is_stopping;
};

enum final_save { FINAL_SAVE_OVER, FINAL_SAVE_PENDING, FINAL_SAVE_REFUSED };

/* SHUTDOWN SAVE writes a dump first, if there is data. Without FORCE, a failure is an error reply.
 */
static enum final_save save_first(struct shutdown_task *shutdown, struct command_call *call) {
    struct server *server = call_server(call);
    const struct saver_figures *figures = saver_figures(server->saver);
    bool has_state = replica_state(server->replica) == REPLICA_RUNNING &&
                     replica_applied_index(server->replica) > 0 &&
                     !replica_is_witness(server->replica);
    if (!shutdown->options.save || server->stop_phase != STOP_NONE || !has_state)
        return FINAL_SAVE_OVER;
    bool is_halted = replica_is_halted(server->replica);
    if (replica_is_stranded(server->replica)) return FINAL_SAVE_OVER; /* See data_rescue.h. */
    if (!is_halted) {
        if (shutdown->saves_finished == 0) {
            if (saver_is_saving(server->saver)) return FINAL_SAVE_PENDING;
            saver_save(server->saver, false);
            shutdown->saves_finished = figures->saves_finished + 1;
        }
        if (figures->saves_finished < shutdown->saves_finished) return FINAL_SAVE_PENDING;
        if (figures->last_save_error == ERROR_NONE) return FINAL_SAVE_OVER;
    }
    if (shutdown->options.force) return FINAL_SAVE_OVER;
    if (is_halted)
        reply_error(call->reply, "ERR a halted node cannot save: add FORCE or use NOSAVE");
    else
        reply_error_format(call->reply, "%s (the save failed: %s; add FORCE or use NOSAVE)",
                           shutdown_failed, error_text(figures->last_save_error));
    return FINAL_SAVE_REFUSED;
}

/* Checked until something is saved or stopped. True after an error reply. */
static bool refuse_shutdown(const struct shutdown_task *shutdown, struct command_call *call) {
    if (shutdown->saves_finished != 0) return false;
    const char *reason = server_why_not_stop(call_server(call), shutdown->options);
    if (reason != NULL) reply_error_format(call->reply, "ERR %s", reason);
    return reason != NULL;
}

/* A shutdown that succeeds has no reply: it closes the connection. */
static bool poll_shutdown(struct task *task, struct command_call *call) {
    struct shutdown_task *shutdown = (struct shutdown_task *)task;
    struct server *server = call_server(call);
    if (!shutdown->is_stopping) {
        if (refuse_shutdown(shutdown, call)) return true;
        enum final_save save = save_first(shutdown, call);
        if (save != FINAL_SAVE_OVER) return save == FINAL_SAVE_REFUSED;
        shutdown->is_stopping = true;
        log_line(&server->log, LOG_LEVEL_WARNING, "User requested shutdown...");
        server_stop(server, shutdown->options);
    }
    if (server->stop_phase != STOP_NONE) return false;
    reply_error_format(call->reply, "%s (another client sent SHUTDOWN ABORT)", shutdown_failed);
    return true;
}

static void run_shutdown(struct command_call *call) {
    bool abort = false;
    struct stop_options options = {0};
    const struct {
        const char *word;
        bool *seen;
    } words[] = {{"SAVE", &options.save}, {"NOSAVE", &options.nosave},
                 {"NOW", &options.now},   {"FORCE", &options.force},
                 {"SAFE", &options.safe}, {"FAILOVER", &options.failover},
                 {"ABORT", &abort}};
    uint32_t known = 0;
    for (uint32_t i = 1; i < call->count; i++)
        for (size_t w = 0; w < COUNT_OF(words); w++)
            if (command_option(call, i, words[w].word)) {
                *words[w].seen = true;
                known++;
            }
    bool has_option = options.now || options.force || options.safe || options.failover;
    bool mixed = (options.save && options.nosave) ||
                 (abort && (options.save || options.nosave || has_option));
    if (known != call->count - 1 || mixed) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    } else if (abort && call_server(call)->stop_phase == STOP_NONE) {
        reply_error(call->reply, "ERR No shutdown in progress.");
    } else if (abort && server_serve_on(call_server(call))) {
        log_line(&call_server(call)->log, LOG_LEVEL_NOTICE, "Shutdown aborted by the user");
        reply_ok(call->reply);
    } else if (abort) {
        reply_error(call->reply, "ERR This shutdown is too far on to be aborted.");
    } else {
        options.save |= server_stop_needs_dump(call_server(call), options);
        options.has_saved = options.save; /* by save_first() */
        struct shutdown_task *shutdown = memory_allocate(sizeof(*shutdown));
        *shutdown = (struct shutdown_task){.task = {.poll = poll_shutdown, .release = task_free},
                                           .options = options};
        task_start(call, &shutdown->task);
    }
}

static void run_lolwut(struct command_call *call) {
    static const char picture[] = "        __\n"
                                  "   ____/  \\____      hamok: a hammock between nodes\n"
                                  "  /\\_        _/\\\n"
                                  "  |  \\______/  |\n"
                                  "  |            |\n";
    int64_t version; /* Each version has this one picture. */
    bool has_version = call->count > 2 && command_option(call, 1, "VERSION");
    if (has_version && !command_integer(call, 2, &version)) return;
    struct buffer text = {0};
    buffer_append_format(&text, "%sRedis ver. %s\n", picture,
                         compatibility_version_text(storages_settings(call->storages)));
    reply_verbatim(call->reply, "txt", buffer_bytes(&text));
    buffer_clear(&text);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

static const struct command server_commands[] = {
    {.id = 770,
     .name = "info",
     .scope = SCOPE_NODE,
     .run = run_info,
     .arity = -1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FOLLOWS_WRITES,
     .categories = "dangerous",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special",
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Report this node's state and counters, by section",
     .arguments = "s:section?*"},
    {.id = 771,
     .name = "role",
     .scope = SCOPE_NODE,
     .run = run_role,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "admin dangerous",
     .group = "server",
     .since = "2.8.12",
     .complexity = "O(1)",
     .summary = "Report the leader as master and a follower as slave, with offsets"},
    {.id = 772,
     .name = "time",
     .scope = SCOPE_NODE,
     .run = run_time,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .pipelines = true,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .tips = "nondeterministic_output",
     .group = "server",
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Show the clock as Unix seconds and microseconds"},
    {.id = 773,
     .name = "shutdown",
     .scope = SCOPE_NODE,
     .run = run_shutdown,
     .arity = -1,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_LOADING | COMMAND_STALE |
              COMMAND_NO_MULTI | COMMAND_ALLOW_BUSY,
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(N) for the N bytes of all data if it writes a dump",
     .summary = "Stop this node, with or without writing a dump",
     .arguments = "o:nosave_save?(t:nosave=NOSAVE t:save=SAVE) t:now=NOW@7.0.0? "
                  "t:force=FORCE@7.0.0? t:abort=ABORT@7.0.0? t:safe=SAFE@9.0.0? "
                  "t:failover=FAILOVER@9.0.0?"},
    {.id = 774,
     .name = "lolwut",
     .scope = SCOPE_NODE,
     .run = run_lolwut,
     .arity = -1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .group = "server",
     .since = "5.0.0",
     .summary = "Draw a hammock, and show the reported version",
     .arguments = "i:version=VERSION?"},
};

const struct command_family *server_family(void) {
    static const struct command_family family = {server_commands, COUNT_OF(server_commands)};
    return &family;
}
