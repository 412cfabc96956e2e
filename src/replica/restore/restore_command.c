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
static const char bad_size[] = "ERR the size must be a positive integer";
static const char bad_number[] = "ERR the size, the ID and the offset must not be negative";

struct restore_task {
    struct task task;
    struct source_link *link;
    uint64_t term;
    uint64_t id;         /* of the restore, unless the step is CANCEL */
    uint64_t index;      /* of the step's entry, unless it is DELETE or DATA */
    bool is_last;        /* DATA: it ends the file */
    uint64_t sync_index; /* the applied index when the step was seen to be done */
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

static bool is_running(const struct restore_task *task) {
    return task->link->restore.id == task->id && link_restore_is_running(task->link);
}

static void reply_not_running(struct command_call *call, uint64_t id, const char *otherwise) {
    const struct restore_state *state = storages_restore_state(call->storages);
    if (state->id == id && state->error[0] != '\0')
        reply_error_format(call->reply, "ERR the restore has ended (restore_result:%s): %s",
                           restore_result_name(state->result), state->error);
    else
        reply_error(call->reply, otherwise);
}

/* Whether the call names the restore of its connection. If not, it has got an error. */
static bool names_own_restore(const struct source_link *link, struct command_call *call) {
    int64_t id;
    if (!command_at_least(call, 3, 0, bad_number, &id)) return false;
    if (link_restore_is_running(link) && link->restore.id == (uint64_t)id &&
        link->restore.client == call->client)
        return true;
    reply_not_running(call, (uint64_t)id, "ERR this connection runs no restore with that ID");
    return false;
}

/* With raft-fsync no, a power loss could otherwise undo a step on which the client has acted. */
static bool reply_ok_if_durable(struct restore_task *task, struct command_call *call) {
    struct replica *replica = task->link->replica;
    if (task->sync_index == 0) task->sync_index = replica->applied_index;
    if (!replica_sync_through(replica, task->sync_index)) return false;
    reply_ok(call->reply);
    return true;
}

/* --- BEGIN and PAUSE -------------------------------------------------------------------------- */

static bool poll_begin(struct task *base, struct command_call *call) {
    const struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (!link_leads_in(task->link, task->term))
        reply_error(call->reply, outcome_unknown);
    else if (storages_restore_state(call->storages)->id != task->index)
        reply_error(call->reply, "ERR the restore has not begun, because REPLICAOF or a change of "
                                 "the shards came first");
    else
        reply_integer(call->reply, (int64_t)task->index);
    return true;
}

static void run_restore_begin(struct source_link *link, struct command_call *call) {
    int64_t size = 0;
    if (call->count == 4 && !command_at_least(call, 3, 1, bad_size, &size)) return;
    const char *obstacle = link_restore_is_running(link)
                               ? REPLY_RESTORE_RUNNING
                               : live_restore_obstacle(call->storages, size == 0);
    if (obstacle != NULL) {
        reply_error(call->reply, obstacle);
        return;
    }
    /* The file's pieces count as client memory, and an eviction would leave the cluster empty. */
    replica_client_set_no_evict(call->session, true);
    link_restore_begin(link, call->client, (uint64_t)size);
    await_step(link, call,
               (struct restore_task){.task.poll = poll_begin, .index = link->restore.id});
}

/* --- DATA ------------------------------------------------------------------------------------- */

static bool poll_data(struct task *base, struct command_call *call) {
    struct restore_task *task = (struct restore_task *)base;
    struct source_link *link = task->link;
    const struct restore_state *state = storages_restore_state(call->storages);
    if (is_running(task) ? link_restore_has_loaded(link)
                         : state->id == task->id && state->result == RESTORE_COMPLETED)
        return reply_ok_if_durable(task, call);
    if (!is_running(task)) {
        reply_not_running(call, task->id, outcome_unknown);
        return true;
    }
    size_t waiting_bytes = source_link_input(link, SOURCE_REPLICATION).size;
    if (task->is_last || waiting_bytes >= source_link_file_window(link)) return false;
    reply_ok(call->reply);
    return true;
}

static void run_restore_data(struct source_link *link, struct command_call *call) {
    const struct link_restore *restore = &link->restore;
    struct bytes piece = call->args[5];
    int64_t offset;
    if (!command_at_least(call, 4, 0, bad_number, &offset) || !names_own_restore(link, call))
        return;
    if (restore->size_bytes == 0) {
        reply_error(call->reply, "ERR send DELETE before DATA");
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
                                         .id = restore->id,
                                         .is_last = is_last});
    }
}

/* --- the steps between PAUSE and RESUME ------------------------------------------------------- */

static bool names_own_barrier(const struct source_link *link, struct command_call *call) {
    if (!names_own_restore(link, call)) return false;
    if (!link->restore.has_barrier)
        reply_error(call->reply, "ERR this step needs a restore that began with PAUSE");
    return link->restore.has_barrier;
}

static void propose_step(struct source_link *link, struct command_call *call, enum source_step step,
                         bool (*poll)(struct task *, struct command_call *)) {
    source_link_propose(link, (struct source_entry){.step = step});
    await_step(link, call,
               (struct restore_task){
                   .task.poll = poll, .id = link->restore.id, .index = link->proposed_index});
}

static bool poll_state(struct task *base, struct command_call *call) {
    const struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (!is_running(task)) {
        reply_not_running(call, task->id, outcome_unknown);
        return true;
    }
    struct buffer text = {0};
    live_restore_describe(call->storages, &text);
    reply_bulk(call->reply, buffer_bytes(&text));
    buffer_clear(&text);
    return true;
}

/* Its entry proves that the restore was still running when the command arrived. */
static void run_restore_state(struct source_link *link, struct command_call *call) {
    if (names_own_barrier(link, call)) propose_step(link, call, SOURCE_RESTORE_STATE, poll_state);
}

static bool poll_hold(struct task *base, struct command_call *call) {
    struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (is_running(task)) return reply_ok_if_durable(task, call);
    reply_not_running(call, task->id, outcome_unknown);
    return true;
}

static void run_restore_hold(struct source_link *link, struct command_call *call) {
    if (names_own_barrier(link, call)) propose_step(link, call, SOURCE_RESTORE_HOLD, poll_hold);
}

/* The link proposes the entry, after the nodes have had time to compact an earlier attempt. */
static bool poll_delete(struct task *base, struct command_call *call) {
    struct restore_task *task = (struct restore_task *)base;
    task->index = is_running(task) ? task->link->session.start_index : 0;
    return poll_hold(base, call);
}

static void run_restore_delete(struct source_link *link, struct command_call *call) {
    struct link_restore *restore = &link->restore;
    int64_t size, file;
    if (!command_at_least(call, 4, 1, bad_size, &size) ||
        !command_at_least(call, 5, 1, "ERR the file's number must be a positive integer", &file) ||
        !names_own_barrier(link, call))
        return;
    if (restore->file != 0 || storages_restore_state(call->storages)->phase == RESTORE_PAUSED) {
        reply_error(call->reply, "ERR send DELETE once, after HOLD");
        return;
    }
    restore->size_bytes = (uint64_t)size;
    restore->file = (uint64_t)file;
    link->has_work = true;
    await_step(link, call, (struct restore_task){.task.poll = poll_delete, .id = restore->id});
}

static bool poll_resume(struct task *base, struct command_call *call) {
    struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    const struct restore_state *state = storages_restore_state(call->storages);
    if (task->sync_index != 0 || (state->id == task->id && state->phase == RESTORE_NONE &&
                                  state->result != RESTORE_DISCARDED))
        return reply_ok_if_durable(task, call);
    reply_not_running(call, task->id,
                      is_running(task) ? "ERR the file is not loaded yet" : outcome_unknown);
    return true;
}

static void run_restore_resume(struct source_link *link, struct command_call *call) {
    if (names_own_barrier(link, call)) propose_step(link, call, SOURCE_RESTORE_RESUME, poll_resume);
}

/* --- CANCEL ----------------------------------------------------------------------------------- */

static bool poll_cancel(struct task *base, struct command_call *call) {
    const struct restore_task *task = (struct restore_task *)base;
    if (entry_is_pending(task)) return false;
    if (!link_leads_in(task->link, task->term))
        reply_error(call->reply, outcome_unknown);
    else if (storages_restore_state(call->storages)->phase == RESTORE_HELD)
        reply_error(call->reply, "ERR other shards may have deleted their data: run hamok restore "
                                 "FILE, or keep this shard's with RAFT RESTORE CANCEL FORCE");
    else if (restore_has_deleted(storages_restore_state(call->storages)))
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
    static const struct {
        const char *name;
        uint32_t count;
        restore_step *run;
    } steps[] = {
        {"begin", 4, run_restore_begin},   {"data", 6, run_restore_data},
        {"cancel", 3, run_restore_cancel}, {"pause", 3, run_restore_begin},
        {"state", 4, run_restore_state},   {"hold", 4, run_restore_hold},
        {"delete", 6, run_restore_delete}, {"resume", 4, run_restore_resume},
    };
    for (size_t i = 0; i < COUNT_OF(steps); i++)
        if (call->count == steps[i].count && command_option(call, 2, steps[i].name))
            return steps[i].run;
    bool is_forced_cancel =
        call->count == 4 && command_option(call, 2, "cancel") && command_option(call, 3, "force");
    return is_forced_cancel ? run_restore_cancel : NULL;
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
