/* admission.c: see admission.h.
 *
 * session_admit() is the only list of the checks. Their order is Redis's, and decides which error a
 * client gets when several apply (tests/unit/replica/test_admission.c). A command that waits has
 * had no effect, and goes through all checks again. */
#include "src/replica/session/admission.h"

#include "src/replica/consensus/contention.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/driver_checks.h"
#include "src/replica/session/module_checks.h"
#include "src/replica/session/node_checks.h"
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/state/request_record.h"
#include "storages/core/acl/users.h"
#include "storages/core/command/exec_condition.h"
#include "storages/generic/keys.h"

static inline bool passes(struct verdict verdict) {
    return LIKELY(verdict.kind == VERDICT_RUN);
}

/* A node-local command may read or change the state of its connection or its node. It would do so
 * too early for the commands that are queued before it, or too late for those behind it. */
static struct verdict check_earlier_commands(const struct session *session,
                                             const struct command *command) {
    if (LIKELY(!command_is_node_local(command)) || session->queue.count == 0) return verdict_run();
    bool runs_alone = session->in_multi && (command->flags & COMMAND_NOT_QUEUED) == 0
                          ? command->id == ID_EXEC && session->multi_runs_alone
                          : command_runs_alone(command);
    return runs_alone ? verdict_wait(REASON_EARLIER_COMMANDS) : verdict_run();
}

static struct verdict check_exec_conditions(const struct request *request) {
    if (request_has_conditions(request) &&
        !exec_conditions_are_valid(request->args, request->count))
        return verdict_refuse(REASON_NOT_ALLOWED,
                              "ERR wrong number of arguments for 'exec' command");
    return verdict_run();
}

/* Its client has probably timed out, and may have written newer data elsewhere since. An error
 * serves a client that has only closed its sending side, and still waits. */
static struct verdict check_stale_input(const struct session *session,
                                        const struct command *command) {
    if (LIKELY(!session->is_stale) || session->reply_mode != SESSION_REPLY_ON ||
        (command->place != COMMAND_LOG && command->id != ID_EXEC))
        return verdict_run();
    return verdict_refuse(REASON_UNAVAILABLE,
                          "CLUSTERDOWN this node stood still, and the connection was closed "
                          "meanwhile: this attempt was not executed");
}

/* Unlike EXEC itself, its conditions need the data. */
static const struct command *command_for_node_state(const struct replica *replica,
                                                    const struct request *request) {
    return request_has_conditions(request) ? command_find(replica->config.registry, BYTES("exists"))
                                           : request->command;
}

/* Memory or disk may have filled up since the commands of a transaction were queued, and the node
 * may have new restrictions. */
static struct verdict check_queued_commands(struct replica *replica, struct session *session,
                                            const struct command *exec) {
    struct verdict verdict = verdict_run();
    if (LIKELY(!session_executes_transaction(session, exec))) return verdict;
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; passes(verdict) && command_record_take(&rest, &record);) {
        const struct command *command = command_by_id(replica->config.registry, record.id);
        verdict = session_admit_by_name(replica, session, command);
        if (passes(verdict)) verdict = check_script_memory(replica, session, command);
        if (passes(verdict) && session_may_be_restricted(replica, session))
            verdict = check_restricted_command(replica, session, command,
                                               command_record_first_argument(&record));
    }
    return verdict;
}

static struct verdict check_earlier_reads(const struct session *session,
                                          const struct request *request) {
    if (LIKELY((request->command->flags & (COMMAND_READONLY | COMMAND_DENYOOM)) != 0) ||
        (session->queue.window_reads == 0 && !session->memory.follows_refused_read))
        return verdict_run();
    return client_memory_check_deletion(session, request);
}

/* The command could run now, but a short wait serves it, or other clients, better. */
static struct verdict check_timing(struct replica *replica, struct session *session,
                                   const struct request *request) {
    if (UNLIKELY(request->command->id == ID_WATCH) && !session->in_multi &&
        contention_delays_watch(replica, request, session->last_active_us))
        return verdict_wait(REASON_CONTENTION);
    if (may_be_tried(replica, session, request->command) &&
        session_trial_waits(replica, session, request))
        return verdict_wait(REASON_READ_INDEX);
    return verdict_run();
}

/* OBJECT may have to ask the other nodes first (cluster/usage_polls.h). */
static inline struct verdict check_key_usage(struct replica *replica, struct session *session,
                                             const struct request *request) {
    const struct command *command = request->command;
    bool may_ask = session->in_multi ? command->id == ID_EXEC
                                     : keys_asks_for_usage(command->id) ||
                                           (command->flags & COMMAND_SCRIPTED) != 0;
    return UNLIKELY(may_ask || session->awaits_usage_script)
               ? replica->callbacks->admit_usage(replica, session, request)
               : verdict_run();
}

struct verdict session_admit(struct replica *replica, struct session *session,
                             const struct request *request) {
    const struct command *command = request->command;
    struct verdict verdict = check_earlier_commands(session, command);
    if (passes(verdict)) verdict = check_exec_conditions(request);
    /* NOAUTH takes precedence over what the default user may not do. */
    if (UNLIKELY(!session->authenticated) && passes(verdict))
        verdict = check_driver(replica, session, command);
    if (passes(verdict)) verdict = check_permissions(replica, session, request);
    if (passes(verdict)) verdict = check_driver(replica, session, command);
    if (passes(verdict)) verdict = check_driver_login(replica, session, request);
    if (passes(verdict)) verdict = check_script_memory(replica, session, command);
    if (passes(verdict)) verdict = check_free_memory(replica, session, request);
    if (passes(verdict)) verdict = check_subscriber(replica, session, command);
    if (passes(verdict))
        verdict = check_node_state(replica, command_for_node_state(replica, request));
    if (passes(verdict)) verdict = check_stale_input(session, command);
    if (passes(verdict)) verdict = check_provisional_login(replica, session, request);
    if (passes(verdict)) verdict = check_source(replica, session, command);
    if (passes(verdict)) verdict = check_restrictions(replica, session, request);
    if (passes(verdict)) verdict = check_module_and_level(replica, session, request);
    if (passes(verdict)) verdict = check_slots(replica, session, request);
    if (passes(verdict)) verdict = check_queued_commands(replica, session, command);
    if (passes(verdict)) verdict = check_client_pause(replica, session, request);
    if (passes(verdict)) verdict = check_request_size(replica, session, request);
    if (passes(verdict)) verdict = check_earlier_reads(session, request);
    if (passes(verdict)) verdict = check_queries(replica, session, request);
    if (passes(verdict)) verdict = check_multi_logins(replica, session, request);
    if (passes(verdict)) verdict = check_write_order(replica, session, request);
    if (passes(verdict)) verdict = check_timing(replica, session, request);
    if (passes(verdict)) verdict = check_key_usage(replica, session, request);
    if (passes(verdict) || verdict.kind == VERDICT_WAIT || command->module == 0) return verdict;
    return prefer_unknown_command(replica, session, command, verdict);
}

struct verdict session_admit_unresolved(struct replica *replica, struct session *session,
                                        struct request *request) {
    const struct command *command = command_lookup(session->names, request->args, request->count);
    if (command == NULL || command->module == 0) return verdict_run();
    struct verdict verdict = session_admit_by_name(replica, session, command);
    if (verdict.kind == VERDICT_REFUSE) return verdict_run();
    if (passes(verdict)) verdict = check_module(replica, session, command);
    if (verdict.kind == VERDICT_REFUSE) request->command = command;
    return verdict;
}

struct verdict session_admit_by_name(struct replica *replica, struct session *session,
                                     const struct command *command) {
    struct verdict verdict = check_driver(replica, session, command);
    return passes(verdict) ? check_node_state(replica, command) : verdict;
}

bool session_wait_is_over(const struct replica *replica, const struct session *session) {
    switch (session->wait.reason) {
    case REASON_CLIENT_PAUSE:
        /* The admin socket waits only for the hold of a cut, which is short. */
        return storages_pause(replica->storages)->mode == PAUSE_NONE ||
               session->user == USER_OPERATOR || replica_is_cut_off(replica);
    case REASON_SLOT_MIGRATION:
        return !session_slot_is_unchanged(replica, session);
    case REASON_READ_INDEX:
        return replica_barrier_is_passed(replica, session->freshness_barrier) ||
               replica->now.now_us - session->freshness_us >= READ_RETRY_US;
    case REASON_EARLIER_WRITES:
        return write_order_wait_is_over(replica, session);
    default:
        /* The other waits are short, so their checks simply run in each event-loop iteration. */
        return true;
    }
}
