/* restore_command.c: see restore_command.h. Each step hands its work to the link (link_restore.c),
 * and takes its reply from the applied state. */
#include "src/replica/restore/restore_command.h"

#include "base/memory.h"
#include "src/replica/restore/link_restore.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/state/task.h"
#include "storages/snapshot/live_restore.h"

enum { RESTORE_PIECE_MAX = 16 << 20 };

static const char outcome_unknown[] =
    "UNKNOWN the leader may have changed: see restore_result in INFO";
static const char bad_number[] = "ERR the size, the ID and the offset must not be negative";

struct restore_task {
    struct task task;
    struct source_link *link;
    uint64_t term;
    uint64_t index;      /* of the step's entry; for DATA, the ID */
    bool is_last;        /* DATA: it ends the file */
    uint64_t sync_index; /* DATA: the applied index when the restore was seen to be complete */
};

static void await_step(struct source_link *link, struct command_call *call,
                       struct restore_task wanted) {
    struct restore_task *task = memory_allocate(sizeof(*task));
    *task = wanted;
    task->task.release = task_free;
    task->link = link;
    task->term = link->replica->leading_term;
    task_start(call, &task->task);
}

static bool entry_is_pending(const struct restore_task *task) {
    return link_leads_in(task->link, task->term) &&
           task->link->replica->applied_index < task->index;
}

/* --- BEGIN ------------------------------------------------------------------------------------ */

static bool poll_begin(struct task *base, struct command_call *call) {
    const struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (!link_leads_in(task->link, task->term))
        reply_error(call->reply, outcome_unknown);
    else if (storages_restore_state(call->storages)->id != task->index)
        reply_error(call->reply, "ERR the restore has not begun, because REPLICAOF or a change of "
                                 "cluster-enabled came first");
    else
        reply_integer(call->reply, (int64_t)task->index);
    return true;
}

static void run_restore_begin(struct source_link *link, struct command_call *call) {
    int64_t size;
    if (!command_at_least(call, 3, 1, "ERR the size must be a positive integer", &size)) return;
    const char *obstacle = link_restore_is_running(link) ? REPLY_RESTORE_RUNNING
                                                         : live_restore_obstacle(call->storages);
    if (obstacle != NULL) {
        reply_error(call->reply, obstacle);
        return;
    }
    /* The file's pieces count as client memory, and an eviction would leave the cluster empty. */
    client_memory_exempt(call->session);
    link_restore_begin(link, call->client, (uint64_t)size);
    await_step(link, call,
               (struct restore_task){.task.poll = poll_begin, .index = link->restore.id});
}

/* --- DATA ------------------------------------------------------------------------------------- */

static void reply_not_running(struct command_call *call, uint64_t id, const char *otherwise) {
    const struct restore_state *state = storages_restore_state(call->storages);
    if (state->id == id && state->error[0] != '\0')
        reply_error_format(call->reply, "ERR the restore has ended (restore_result:%s): %s",
                           restore_result_name(state->result), state->error);
    else
        reply_error(call->reply, otherwise);
}

/* With raft-fsync no, a power loss could otherwise undo the last piece, and leave no data. */
static bool is_durable(struct restore_task *task) {
    struct replica *replica = task->link->replica;
    if (task->sync_index == 0) task->sync_index = replica->applied_index;
    return replica_sync_through(replica, task->sync_index);
}

static bool poll_data(struct task *base, struct command_call *call) {
    struct restore_task *task = (struct restore_task *)base;
    struct source_link *link = task->link;
    const struct restore_state *state = storages_restore_state(call->storages);
    if (link->restore.id == task->index && link_restore_is_running(link)) {
        size_t waiting_bytes = source_link_input(link, SOURCE_REPLICATION).size;
        if (task->is_last || waiting_bytes >= source_link_file_window(link)) return false;
    } else if (state->id != task->index || state->result != RESTORE_COMPLETED) {
        reply_not_running(call, task->index, outcome_unknown);
        return true;
    } else if (!is_durable(task)) {
        return false;
    }
    reply_ok(call->reply);
    return true;
}

static void run_restore_data(struct source_link *link, struct command_call *call) {
    const struct link_restore *restore = &link->restore;
    struct bytes piece = call->args[5];
    int64_t id, offset;
    if (!command_at_least(call, 3, 0, bad_number, &id) ||
        !command_at_least(call, 4, 0, bad_number, &offset))
        return;
    if (!link_restore_is_running(link) || restore->id != (uint64_t)id ||
        restore->client != call->client) {
        reply_not_running(call, (uint64_t)id, "ERR this connection runs no restore with that ID");
    } else if ((uint64_t)offset != restore->received_bytes) {
        reply_error_format(call->reply, "ERR the next piece must have the offset %llu",
                           (unsigned long long)restore->received_bytes);
    } else if (piece.size > RESTORE_PIECE_MAX ||
               piece.size > restore->size_bytes - restore->received_bytes) {
        reply_error(call->reply, "ERR the piece exceeds 16 MiB, or the size given to BEGIN");
    } else {
        link_restore_receive(link, piece);
        bool is_last = restore->received_bytes == restore->size_bytes &&
                       !INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_REPLY_EARLY);
        await_step(link, call,
                   (struct restore_task){.task = {.poll = poll_data, .stops_reading = true},
                                         .index = restore->id,
                                         .is_last = is_last});
    }
}

/* --- CANCEL ----------------------------------------------------------------------------------- */

static bool poll_cancel(struct task *base, struct command_call *call) {
    const struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (!link_leads_in(task->link, task->term))
        reply_error(call->reply, outcome_unknown);
    else if (storages_restore_state(call->storages)->phase >= RESTORE_INCOMPLETE)
        reply_error(call->reply, "ERR the old data is deleted: run hamok restore FILE, or accept "
                                 "an empty database with RAFT RESTORE CANCEL FORCE");
    else
        reply_ok(call->reply);
    return true;
}

static void run_restore_cancel(struct source_link *link, struct command_call *call) {
    source_link_propose(
        link, (struct source_entry){.step = SOURCE_RESTORE_CANCEL, .detail = call->count == 4});
    await_step(link, call,
               (struct restore_task){.task.poll = poll_cancel, .index = link->proposed_index});
}

/* --- the command ------------------------------------------------------------------------------ */

typedef void restore_step(struct source_link *link, struct command_call *call);

static restore_step *find_restore_step(const struct command_call *call) {
    if (command_option(call, 2, "begin")) return call->count == 4 ? run_restore_begin : NULL;
    if (command_option(call, 2, "data")) return call->count == 6 ? run_restore_data : NULL;
    bool has_cancel_form =
        call->count == 3 || (call->count == 4 && command_option(call, 3, "force"));
    return command_option(call, 2, "cancel") && has_cancel_form ? run_restore_cancel : NULL;
}

void restore_command_run(struct source_link *link, struct command_call *call) {
    restore_step *step = find_restore_step(call);
    /* Nothing may enter the log on a provisional login. Only a leader in doubt leaves one open. */
    bool leads =
        source_link_may_propose(link) && !login_is_provisional(link->replica, call->session);
    if (step == NULL)
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
    else if (!leads)
        reply_error(call->reply, "NOTLEADER send RAFT RESTORE to the leader: see RAFT NODES");
    else
        step(link, call);
}
