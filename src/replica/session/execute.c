/* execute.c: runs a command outside the log: a read, or a node-local command.
 *
 * session_run() is the counterpart of run_command() in apply.c. The functions after it run the
 * commands that cannot wait for their place in the reply queue. */
#include "src/replica/session/client_memory.h"
#include "src/replica/session/module_checks.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/output.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/state/task.h"
#include "storages/generic/enabled_modules.h"

/* --- a command that is first in the reply queue ----------------------------------------------- */

/* The command was admitted before the node freed its data. A local command that waits may have had
 * its effect already, and needs no keys. */
static bool refuses_unloaded(const struct replica *replica, const struct command *command,
                             struct reply *reply) {
    if (LIKELY(!replica->is_unloaded) || command->waits) return false;
    struct verdict verdict = check_unavailable_node(replica, command);
    if (verdict.kind == VERDICT_REFUSE) reply_error(reply, verdict.text);
    return verdict.kind == VERDICT_REFUSE;
}

/* For a command that has not taken the gateway. If the group has met another one since the
 * admission of a WATCH, a refusal would let its EXEC run unwatched on the key's shard. */
static bool refuses_standalone(struct replica *replica, struct session *session,
                               const struct request *request, struct reply *reply) {
    if (request->command->id == ID_WATCH && storages_shards(replica->storages) != NULL &&
        storages_level(replica->storages) >= LEVEL_OF_REMOTE_ORIGINS) {
        session->watch_is_hit = true;
        return false;
    }
    if (standalone_span_flag(replica, request) != 0)
        return replica_slots_refuse_spanning(replica, session, request, reply);
    return replica_slots_refuse(replica, session, request, reply);
}

/* Permissions, modules and slots are replicated state, and may have changed since the admission. */
static bool refuses(struct replica *replica, struct session *session, const struct request *request,
                    struct reply *reply) {
    if (refuses_unloaded(replica, request->command, reply)) return true;
    /* A write with a task has been applied, and only waits for its reply. */
    if (command_is_node_local(request->command) ||
        (UNLIKELY(request->command->waits) && session->task != NULL))
        return false;
    if (!replica_allows(replica, session->user, session, request, reply)) return true;
    bool has_slots = replica_is_in_cluster_mode(replica);
    if (LIKELY((has_slots | request->command->module) == 0)) return false;
    if (replica_module_refuses(replica, request->command, reply)) return true;
    if (!has_slots) return false;
    if (UNLIKELY(session->is_standalone))
        return refuses_standalone(replica, session, request, reply);
    return replica_slots_refuse(replica, session, request, reply);
}

static void note_compatibility(const struct replica *replica, struct command_call *call) {
    if (LIKELY(call->command->place != COMMAND_LOCAL)) return;
    call->replies_as_redis_8 = storages_replies_as_redis_8(replica->storages);
    call->hidden_modules = storages_disabled_modules(replica->storages, MODULES_ALL);
}

/* Unlike a logged command, this one may depend on the node's clock and on its session. */
static void complete_call(struct replica *replica, struct session *session,
                          const struct request *request, struct command_call *call) {
    call->user = session->user;
    call->present_ms = replica_log_ms(replica);
    call->own_ms = (int64_t)(replica->now.now_us / 1000);
    call->seed = random_next(&replica->random);
    call->origin = replica->proposer.origin;
    call->session = session;
    note_compatibility(replica, call);
    call->only_reads = request->command->place == COMMAND_LOG;
    call->notes_reads = request->is_tracked;
    call->is_trial = request->is_trial;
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

/* Whether the command saw a key that has expired by the leader's clock, but not yet by log time. */
static bool saw_due_key(struct replica *replica, const struct command_call *call) {
    if (LIKELY(call->deadline_met_ms == 0)) return false;
    return call->deadline_met_ms <= replica_read_present_ms(replica);
}

/* Takes back the reply, the messages and the use of cursors of a command that has to run again. */
static void discard_run(struct replica *replica, struct session *session,
                        const struct command_call *call, size_t output_before) {
    session_rewind_output(session, output_before);
    outbox_take_back(storages_outbox(replica->storages), call->letters);
    cursors_end_attempt(replica_cursors(replica), false);
}

/* The read runs again after a tick has expired the key (SAFETY 3). */
static void request_tick(struct replica *replica, struct session *session) {
    replica->tick_wanted = true;
    replica->reads.read_met_deadline = true;
    session_stop_following(replica, session);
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
    if (UNLIKELY(refuses(replica, session, request, &reply))) {
        session->watches_open -= command->id == ID_WATCH;
        replica->statistics.error_replies++;
        session_end_reply(replica, session, &reply);
        session_mark_dirty(replica, session);
        return true;
    }

    /* Prepare the call. */
    struct command_call call = replica_call(replica, session->id, request, &reply);
    complete_call(replica, session, request, &call);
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
    if (UNLIKELY(command->waits) && session->task != NULL) return false;
    if (UNLIKELY(call.instead != NULL) && !write_substitute(replica, session, request, &call))
        return false;
    session->follows = call.is_parked;
    if (UNLIKELY(call.is_trial) && (call.has_failed || call.deadline_met_ms != 0)) {
        discard_run(replica, session, &call, before);
        return false;
    }
    if (may_need_tick && saw_due_key(replica, &call)) {
        discard_run(replica, session, &call, before);
        request_tick(replica, session);
        return false;
    }

    /* Report its results. */
    if (UNLIKELY((command->flags & COMMAND_MAY_QUERY) != 0))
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
    struct command_call call = replica_call(replica, session->id, request, &immediate.reply);
    call.session = session;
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
    struct command_call call = replica_call(replica, session->id, request, &immediate.reply);
    call.session = session;
    session_run_call(replica, &call, request->name_case, &own);
    buffer_append_bytes(immediate.out, buffer_bytes(&own));
    buffer_clear(&own);
    immediate_end(replica, session, &immediate);
}
