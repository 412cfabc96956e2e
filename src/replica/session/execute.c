/* execute.c: runs a command outside the log: a read, or a node-local command.
 *
 * session_run() is the counterpart of run_command() in apply.c. The functions after it run the
 * commands that cannot wait for their place in the reply queue. */
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/run.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/task.h"
#include "storages/generic/enabled_modules.h"

/* --- a command that is first in the reply queue ----------------------------------------------- */

static void note_compatibility(const struct replica *replica, struct command_call *call) {
    if (LIKELY(call->command->place != COMMAND_LOCAL)) return;
    call->replies_as_redis_8 = storages_replies_as_redis_8(replica->storages);
    call->hidden_modules = storages_disabled_modules(replica->storages, MODULES_ALL);
}

/* Returns false after an error reply. A write with a task has been applied, and only waits for its
 * reply. */
static bool begin_call(struct replica *replica, struct session *session,
                       const struct request *request, struct reply *reply,
                       struct command_call *call) {
    const struct command *command = request->command;
    struct run_caller caller = run_caller_of(session);
    enum run_check refusal =
        command_is_node_local(command) || (UNLIKELY(command->waits) && session->task != NULL)
            ? run_begin(replica, RUN_LOCAL, caller, request, reply, call)
            : run_begin(replica, RUN_READ, caller, request, reply, call);
    if (LIKELY(refusal == RUN_ALLOWED)) return true;
    if (refusal == RUN_CHECK_LOADED && session->agent != NULL) session_leave_node(replica, session);
    return false;
}

/* Nothing is queued after a local command that waits, so its substitute's reply takes its place.
 * Returns false if the command has to run again, when its client's login is final. */
static bool write_substitute(struct replica *replica, struct session *session,
                             const struct request *request, const struct command_call *call) {
    CHECK(request->command->waits);
    struct request authorized = *request;
    authorized.is_judged = true;
    return session_log_substitute(replica, session, &authorized, call).kind != VERDICT_WAIT;
}

/* Takes back the reply, the messages and the use of cursors of a command that has to run again. */
static void discard_run(struct replica *replica, struct session *session,
                        const struct command_call *call, size_t output_before) {
    session_rewind_output(session, output_before);
    session->memory.was_refused = false;
    outbox_take_back(storages_outbox(replica->storages), call->letters);
    cursors_end_attempt(replica_cursors(replica), false);
}

/* An agent repeats a command that is not in the log. Admission only predicts the receivers. */
static bool could_publish_twice(const struct session *session, const struct command_call *call) {
    return session->agent != NULL && call->command->id == ID_PUBLISH && call->letters > 0;
}

/* A read such as PFCOUNT has a result to cache, so it runs once more through the log, without a
 * reply, and is observed there. The cache is optional: it is skipped if the log takes no writes, or
 * if the client has a blocking command, after which nothing may be queued. */
static bool log_cached_result(struct replica *replica, struct session *session,
                              const struct request *request) {
    if (replica_obstacle(replica) != OBSTACLE_NONE || session->queue.waiting > 0) return false;
    struct request silent = *request;
    silent.silent = true;
    session_write(replica, session, &silent);
    return true;
}

bool session_run(struct replica *replica, struct session *session, const struct request *request,
                 bool may_need_tick, uint64_t waited_us) {
    const struct command *command = request->command;
    size_t before = session->output.size;
    struct reply reply = session_begin_reply(replica, session, request->protocol, request->silent);
    struct command_call call;
    if (UNLIKELY(!begin_call(replica, session, request, &reply, &call))) {
        session->watches_open -= command->id == ID_WATCH;
        replica->statistics.error_replies++;
        session_end_reply(replica, session, &reply);
        session_mark_dirty(replica, session);
        return true;
    }

    /* Prepare the call. */
    reply.is_read = !command_is_node_local(command) && !command->waits && command->id != ID_PUBLISH;
    note_compatibility(replica, &call);
    call.notes_reads = request->is_tracked;
    call.is_trial = request->is_trial;
    call.waited_us = waited_us;
    uint64_t began_ns = observe_begin(replica);
    struct script_observer observer;
    if (UNLIKELY((command->flags & COMMAND_SCRIPTED) != 0))
        replica_observe_script(replica, session, &call, request->name_case, began_ns, &observer);

    /* Run it, or poll the task that it has left. */
    if (UNLIKELY(command->waits) && session->task != NULL) {
        session_poll_task(&call);
    } else if (!run_unless_deferred(replica, session, &call)) {
        discard_run(replica, session, &call, before);
        return false;
    }

    /* Check that its reply is final. */
    if (script_asked_for_usage(replica) &&
        replica->callbacks->review_script(replica, &reply, before,
                                          call.is_trial ? !call.has_failed : may_need_tick)) {
        discard_run(replica, session, &call, before);
        return false;
    }
    if (UNLIKELY(command->waits) && session->task != NULL) return false;
    if (UNLIKELY(call.instead != NULL) && !write_substitute(replica, session, request, &call))
        return false;
    session->follows = call.is_parked;
    if (UNLIKELY(call.is_trial) && (call.has_failed || trial_met_due_key(replica, &call) ||
                                    could_publish_twice(session, &call))) {
        discard_run(replica, session, &call, before);
        return false;
    }
    if (may_need_tick && run_needs_tick(replica, &call)) {
        discard_run(replica, session, &call, before);
        replica->reads.read_met_deadline = true;
        session_stop_following(replica, session);
        return false;
    }

    /* Report its results. */
    if (UNLIKELY(reply.overflowed)) client_memory_refuse_read(session, &reply, before);
    if (UNLIKELY(reply.errors > 0) && reply.is_read)
        client_memory_note_failed_read(session, before);
    if (UNLIKELY((command->flags & COMMAND_MAY_BE_DEFERRED) != 0))
        cursors_end_attempt(replica_cursors(replica), true);
    struct reply_extent added = reply_since(&reply, (struct reply_extent){.bytes = before});
    session_end_reply(replica, session, &reply);
    if (UNLIKELY(call.notes_reads)) storages_note_reads(&call, command);
    if (UNLIKELY(call.letters > 0)) replica_deliver(replica);
    if (UNLIKELY(command->id == ID_WATCH)) session_begin_watching(replica, session, request);
    replica->statistics.error_replies += reply.errors + call.caught;
    session_mark_dirty(replica, session);
    if (UNLIKELY(call.to_be_logged) && log_cached_result(replica, session, request)) return true;
    replica_observe_request(replica, session, request, added, &began_ns);
    return true;
}

/* --- a command that runs when it is parsed, or inside EXEC ------------------------------------ */

bool session_run_at_once(struct replica *replica, struct session *session,
                         const struct request *request) {
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    struct command_call call;
    if (run_begin(replica, RUN_ADMITTED, run_caller_of(session), request, &immediate.reply,
                  &call) != RUN_ALLOWED) {
        immediate_end(replica, session, &immediate);
        return true;
    }
    call.is_alone = login_is_provisional(replica, session);
    uint64_t began_ns = observe_begin(replica);
    struct reply_extent before = reply_extent(&immediate.reply);
    request->command->run(&call);
    if (UNLIKELY(call.instead != NULL)) {
        struct verdict verdict = session_log_substitute(replica, session, request, &call);
        if (verdict.kind == VERDICT_WAIT) {
            session->wait.reason = verdict.reason;
            return false;
        }
    }
    struct reply_extent added = reply_since(&immediate.reply, before);
    immediate_end(replica, session, &immediate);
    /* A command with a task is observed when the task replies. */
    if (LIKELY(session->task == NULL))
        replica_observe_request(replica, session, request, added, &began_ns);
    return true;
}

void session_run_call(struct replica *replica, struct command_call *call, uint64_t name_case,
                      struct buffer *own) {
    struct request request = {.command = call->command,
                              .args = call->args,
                              .name_case = name_case,
                              .count = call->count,
                              .db = call->db};
    note_compatibility(replica, call);
    struct reply_extent before = reply_extent(call->reply);
    uint64_t began_ns = observe_begin(replica);
    if (own == NULL)
        call->command->run(call);
    else
        subscriptions_run_early(replica, call, own);
    replica_observe_request(replica, call->session, &request, reply_since(call->reply, before),
                            &began_ns);
}

void session_run_early(struct replica *replica, struct session *session,
                       const struct request *request) {
    struct immediate immediate = immediate_begin(replica, session, request->silent);
    struct buffer own = {0};
    struct command_call call;
    if (run_begin(replica, RUN_ADMITTED, run_caller_of(session), request, &immediate.reply,
                  &call) == RUN_ALLOWED)
        session_run_call(replica, &call, request->name_case, &own);
    buffer_append_bytes(immediate.out, buffer_bytes(&own));
    buffer_clear(&own);
    immediate_end(replica, session, &immediate);
}
