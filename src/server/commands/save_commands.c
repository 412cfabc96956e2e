/* save_commands.c: BGSAVE, SAVE, LASTSAVE, BGREWRITEAOF: Redis's words for a snapshot of this node.
 *
 * A command may run inside the apply of an entry, between two writes, where the keyspace is at no
 * index: so it only asks, and the turn's end begins (saver.h). SAVE's client waits; the loop does
 * not. */
#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/client/appearance.h"
#include "src/server/commands/commands.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/saver.h"
#include "src/server/search/graph_files.h"
#include "storages/core/cluster/shard_state.h"

/* A standalone client sees the keys of all shards, so it would take this node's dump for a backup
 * of all of them. */
static bool refuse_if_partial(struct command_call *call) {
    bool is_partial = appearance_is_standalone(call_client(call)) &&
                      shard_state_is_partial(storages_shards(call->storages));
    if (is_partial)
        reply_error(call->reply, "ERR this node's dump has the keys of only one shard: back up all "
                                 "shards with hamok-backup, or save this one with BGSAVE SHARD");
    return is_partial;
}

bool commands_refuse_if_memory_only(struct command_call *call, const char *advice) {
    bool is_refused = config_is_memory_only(&call_server(call)->config);
    if (is_refused)
        reply_error_format(call->reply,
                           "ERR this node keeps its data only in memory (raft-log no): %s", advice);
    return is_refused;
}

static bool refuse_if_incomplete(struct command_call *call) {
    const char *error = storages_incomplete_error(call->storages);
    if (error != NULL) reply_error(call->reply, error);
    return error != NULL;
}

static bool refuse_if_saving(struct command_call *call) {
    bool is_saving = saver_is_saving(call_server(call)->saver);
    if (is_saving) reply_error(call->reply, "ERR Background save already in progress");
    return is_saving;
}

static void cancel_save(struct command_call *call) {
    switch (saver_cancel(call_server(call)->saver)) {
    case SAVER_NOTHING_TO_CANCEL:
        reply_error(call->reply, "ERR Background saving is currently not in progress or scheduled");
        break;
    case SAVER_CANCELLED_SCHEDULED:
        reply_simple(call->reply, call->in_group ? "Scheduled background saving cancelled"
                                                 : "Background saving cancelled");
        break;
    case SAVER_CANCELLED_RUNNING:
        reply_simple(call->reply, "Background saving cancelled");
        break;
    }
}

static void run_bgsave(struct command_call *call) {
    if (call->count == 2 && command_option(call, 1, "CANCEL")) {
        cancel_save(call);
        return;
    }
    bool is_for_shard = call->count == 2 && command_option(call, 1, "SHARD");
    if (call->count > 2 ||
        (call->count == 2 && !is_for_shard && !command_option(call, 1, "SCHEDULE"))) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if ((!is_for_shard && refuse_if_partial(call)) || refuse_if_incomplete(call) ||
        refuse_if_saving(call))
        return;
    saver_save(call_server(call)->saver, true);
    reply_simple(call->reply,
                 call->in_group ? "Background saving scheduled" : "Background saving started");
}

struct save_task {
    struct task task;
    uint64_t saves_finished; /* the value in saver_figures that it waits for */
};

static bool poll_save(struct task *task, struct command_call *call) {
    const struct saver_figures *figures = saver_figures(call_server(call)->saver);
    if (figures->saves_finished < ((struct save_task *)task)->saves_finished) return false;
    if (refuse_if_partial(call)) return true; /* The first slots have left meanwhile. */
    if (figures->last_save_error == ERROR_NONE)
        reply_ok(call->reply);
    else
        reply_error_format(call->reply, "ERR %s was %s: %s",
                           figures->last_error == ERROR_NONE ? "the dump" : "no snapshot",
                           figures->last_error == ERROR_NONE ? "not written" : "made",
                           error_text(figures->last_save_error));
    return true;
}

static void run_save(struct command_call *call) {
    struct saver *saver = call_server(call)->saver;
    if (refuse_if_partial(call) || refuse_if_incomplete(call) || refuse_if_saving(call)) return;
    saver_save(saver, false);
    struct save_task *save = memory_allocate(sizeof(*save));
    *save = (struct save_task){.task = {.poll = poll_save, .release = task_free},
                               .saves_finished = saver_figures(saver)->saves_finished + 1};
    task_start(call, &save->task);
}

/* A job that ignores the reply of BGSAVE would otherwise see a save point's dump as its own. */
static void run_lastsave(struct command_call *call) {
    if (refuse_if_partial(call)) return;
    reply_integer(call->reply, (int64_t)saver_figures(call_server(call)->saver)->last_save_s);
}

/* The Raft log takes the place of the append-only file. */
static void run_bgrewriteaof(struct command_call *call) {
    struct server *server = call_server(call);
    if (commands_refuse_if_memory_only(call, "use BGSAVE to write a dump")) return;
    bool is_saving = saver_is_saving(server->saver);
    if (saver_is_erasing(server->saver) && !is_saving) {
        reply_error(call->reply, "ERR Background append only file rewriting already in progress");
        return;
    }
    if (replica_applied_index(server->replica) > 0) {
        replica_erase(server->replica);
        graph_files_erase(server->graph_files);
    }
    last_run_warn_of_aof(server);
    reply_simple(call->reply, call->in_group || is_saving
                                  ? "Background append only file rewriting scheduled"
                                  : "Background append only file rewriting started");
}

static const struct command save_commands[] = {
    {.id = 840,
     .name = "bgsave",
     .scope = SCOPE_REFUSED,
     .run = run_bgsave,
     .arity = -1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_ASYNC_LOADING | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1) until the reply, then O(N) for the N bytes of all data",
     .summary = "Start to write a dump of this node's data, and reply at once",
     .arguments = "t:schedule=SCHEDULE@3.2.2? t:cancel=CANCEL@8.1.0?"},
    {.id = 841,
     .name = "save",
     .scope = SCOPE_REFUSED,
     .run = run_save,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .waits = true,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_ASYNC_LOADING | COMMAND_NO_MULTI,
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(N) for the N bytes of all data",
     .summary = "Write a dump of this node's data, while only this client waits"},
    {.id = 842,
     .name = "lastsave",
     .scope = SCOPE_REFUSED,
     .run = run_lastsave,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_LOADING | COMMAND_STALE | COMMAND_FAST,
     .categories = "admin dangerous",
     .tips = "nondeterministic_output",
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Show when this node last completed a dump, in Unix seconds"},
    {.id = 843,
     .name = "bgrewriteaof",
     .scope = SCOPE_NODE,
     .run = run_bgrewriteaof,
     .arity = 1,
     .place = COMMAND_LOCAL,
     .flags = COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NO_ASYNC_LOADING | COMMAND_FOLLOWS_WRITES,
     .group = "server",
     .since = "1.0.0",
     .complexity = "O(1) until the reply, then O(N) for the N bytes of all data",
     .summary = "Rewrite this node's Raft log and snapshot, which erases deleted values"},
};

const struct command_family *save_family(void) {
    static const struct command_family family = {save_commands, COUNT_OF(save_commands)};
    return &family;
}
