/* transaction.c: applies the records of one MULTI/EXEC (session/multi.c) as a unit with one reply.
 *
 * A transaction with WATCH or with conditions begins with a guard record. If the guard does not
 * hold, no node runs any of its commands. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/consensus/contention.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/memory_admission.h"
#include "src/replica/session/output.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/session/tracking.h"
#include "src/replica/state/request_record.h"
#include "storages/core/units/whole_unit.h"

bool transaction_refuses_slots(struct apply *apply, const struct command_record *exec,
                               struct session *session, struct reply *reply) {
    return replica_is_in_cluster_mode(apply->replica) &&
           replica_slots_refuse_group(apply->replica, session, apply_records_after(apply, exec),
                                      exec->count, reply);
}

void transaction_begin(struct apply *apply, const struct batch_unit *unit, struct session *session,
                       const struct reply *reply, bool is_skipped) {
    struct apply_transaction *transaction = &apply->transaction;
    const struct command_record *exec = unit->first;
    bool is_guarded = (exec->flags & RECORD_GUARDED) != 0;
    *transaction = (struct apply_transaction){.left = exec->count,
                                              .session = session,
                                              .reply = *reply,
                                              .is_guarded = is_guarded,
                                              .waits_for_guard = is_guarded && !is_skipped,
                                              .is_skipped = is_skipped};
    if ((unit->owed_records > 0 || unit->pops_late) && !is_skipped) owed_reads_begin(apply, unit);
    if (!is_guarded && !transaction->is_skipped) reply_array(&transaction->reply, exec->count);
    if (session == NULL) return;
    /* Its subscriptions were planned when it was parsed. */
    if (transaction->is_skipped && !is_skipped && unit->subscribes)
        session_end_subscriber(apply->replica, session);
    transaction->began_ns = observe_begin(apply->replica);
    session_mark_dirty(apply->replica, session);
}

static void apply_guard(struct apply *apply, const struct command_record *guard) {
    struct replica *replica = apply->replica;
    struct apply_transaction *transaction = &apply->transaction;
    struct bytes *args = replica_args(replica, guard->count);
    command_record_arguments(guard, args);
    transaction->waits_for_guard = false;
    transaction->guard = *guard;
    transaction->is_skipped = true;
    uint32_t hit = guard_find_hit(replica->storages, args, guard->count);
    contention_note_guard(replica, apply->header.origin, args, guard->count, hit);
    if (hit != 0) {
        reply_null_array(&transaction->reply);
    } else if (exec_conditions_hold(replica, guard, transaction->session, &transaction->reply)) {
        transaction->is_skipped = false;
        reply_array(&transaction->reply, transaction->left);
    }
}

static void copy_literal(struct reply *reply, const struct command_record *record) {
    if (reply->out == NULL) return;
    struct bytes literal;
    command_record_arguments(record, &literal);
    reply_raw(reply, literal);
}

/* The subscriptions of a guarded transaction cannot be planned until its guard has held. */
static void plan_subscriptions(struct apply *apply, const struct command *command,
                               const struct command_record *record) {
    struct request request =
        request_of_record(command, record, replica_args(apply->replica, record->count));
    request.in_group = true;
    session_plan(apply->replica, apply->transaction.session, &request);
}

/* In place of a reply that exists only on the node of an agent's client. The transaction's other
 * replies are still kept, because they may hold popped elements. */
static void keep_unknown(struct apply *apply) {
    reply_error(&apply->transaction.reply,
                "UNKNOWN The agent has lost the only node that had this reply");
}

static const struct command *take_command(struct apply *apply,
                                          const struct command_record *record) {
    const struct apply_transaction *transaction = &apply->transaction;
    const struct command *command = command_by_id(apply->replica->config.registry, record->id);
    if (!owed_reads_admit(apply, record, command)) return NULL;
    bool has_client = transaction->session != NULL;
    if (transaction->is_guarded && has_client && (command->flags & COMMAND_PUBSUB) != 0)
        plan_subscriptions(apply, command, record);
    /* A read runs only where its reply is needed. */
    if (command->place == COMMAND_LOG || has_client || apply->remote != NULL) return command;
    if (LIKELY(apply->ledger == NULL)) return NULL;
    if (command->flags & (COMMAND_READS_INDEX | COMMAND_MAY_BE_DEFERRED)) {
        keep_unknown(apply);
        return NULL;
    }
    return reply_is_discarded(&transaction->reply) ? NULL : command;
}

/* A HELLO in the transaction changes the protocol when it is queued or, under a guard, when it
 * runs. Without one, the session may already have the protocol of a HELLO later in the pipeline. */
static uint8_t protocol_of(const struct apply_transaction *transaction,
                           const struct command_record *record) {
    /* Every node stores the reply of ONCE, so only the log may decide its protocol. */
    bool changes_now =
        transaction->has_own && transaction->session != NULL && record->id != COMMAND_ID_ONCE;
    return changes_now ? transaction->session->protocol : record->flags & RECORD_PROTOCOL;
}

static void run_own(struct apply *apply, const struct command_record *record) {
    struct apply_transaction *transaction = &apply->transaction;
    transaction->reply.protocol = protocol_of(transaction, record);
    session_run_own(apply->replica, transaction->session, "watches keys or has conditions",
                    &transaction->reply);
}

const struct command *transaction_take(struct apply *apply, const struct command_record *record) {
    struct apply_transaction *transaction = &apply->transaction;
    transaction->left--;
    transaction->has_own |= record->id == RECORD_OWN && transaction->is_guarded;
    transaction->is_skipped |= storages_unit(apply->replica->storages)->stop != UNIT_NOT_STOPPED;
    if (record->id == RECORD_CANCELLED || transaction->is_skipped) return NULL;
    switch (record->id) {
    case RECORD_GUARD:
        apply_guard(apply, record);
        return NULL;
    case RECORD_OWN:
        if (transaction->session != NULL)
            run_own(apply, record);
        else if (apply->remote != NULL)
            apply_remote_cut_reply(apply);
        else if (apply->ledger != NULL)
            keep_unknown(apply);
        return NULL;
    case RECORD_LITERAL:
        copy_literal(&transaction->reply, record);
        return NULL;
    default:
        return take_command(apply, record);
    }
}

uint64_t transaction_name_case(const struct apply *apply) {
    const struct apply_transaction *transaction = &apply->transaction;
    if (transaction->session == NULL) return apply->name_case;
    struct bytes cases = buffer_bytes(&transaction->session->group_cases);
    size_t from_end = (transaction->left + (size_t)1) * sizeof(uint64_t);
    return from_end > cases.size ? 0 : load_u64(cases.data + cases.size - from_end);
}

/* A change of subscriptions is confirmed even if CLIENT REPLY suppresses the reply to EXEC. */
void transaction_begin_reply(struct apply *apply, const struct command_record *record,
                             const struct command *command, struct transaction_reply *part) {
    struct apply_transaction *transaction = &apply->transaction;
    struct session *session = transaction->session;
    transaction->reply.protocol = protocol_of(transaction, record);
    part->reply = &transaction->reply;
    part->reply->is_read = command->place == COMMAND_READ;
    part->is_result = apply->remote != NULL && part->reply->out != NULL;
    if (part->is_result) part->output_before = part->reply->out->size;
    bool is_silent = transaction->reply.out == NULL && session != NULL;
    if (!is_silent || (command->flags & COMMAND_SUBSCRIBES) == 0) return;
    part->output_before = session->output.size;
    part->confirmation =
        session_begin_reply(apply->replica, session, transaction->reply.protocol, false);
    part->reply = &part->confirmation;
}

/* An error in place of a confirmation is counted, but not sent. */
void transaction_end_reply(struct apply *apply, struct transaction_reply *part) {
    struct apply_transaction *transaction = &apply->transaction;
    if (part->is_result && part->reply->is_read)
        apply_remote_end_read(apply, part->reply, part->output_before);
    transaction->reply.is_read = false;
    if (part->reply != &part->confirmation) return;
    if (part->reply->errors > 0) session_rewind_output(transaction->session, part->output_before);
    transaction->reply.errors += part->reply->errors;
    session_end_reply(apply->replica, transaction->session, part->reply);
}

/* Reports EXEC itself to MONITOR, the slow log and the command statistics. */
static void observe_exec(struct apply *apply) {
    struct replica *replica = apply->replica;
    struct apply_transaction *transaction = &apply->transaction;
    struct session *session = transaction->session;
    const struct bytes args[] = {BYTES("exec")};
    struct request request = {.command = command_find(replica->config.registry, args[0]),
                              .args = args,
                              .name_case = apply->name_case,
                              .count = COUNT_OF(args),
                              .db = transaction->has_own ? session->db : session->group_db};
    if (transaction->guard.count > 0) {
        struct request with_conditions = exec_of_guard(replica, &transaction->guard);
        request.args = with_conditions.args;
        request.count = with_conditions.count;
    }
    replica_observe_request(replica, session, &request, (struct reply_extent){0},
                            &transaction->began_ns);
    apply->began_ns = 0;
}

void transaction_end(struct apply *apply) {
    struct replica *replica = apply->replica;
    struct apply_transaction *transaction = &apply->transaction;
    if (apply->unit.is_open) apply_end_whole_unit(apply, transaction->session, &transaction->reply);
    storages_unit_end(replica->storages);
    apply_deliver(apply);
    if (UNLIKELY(apply->ledger != NULL)) apply_end_position(apply);
    replica_mark_running(replica, 0);

    struct session *session = transaction->session;
    if (session == NULL) return;
    replica->statistics.error_replies += transaction->reply.errors;
    if (transaction->reply.owed_size > 0)
        client_memory_end_delivery(session, apply->reply_start,
                                   apply->meter->growth - apply->growth_before);
    session_end_reply(replica, session, &transaction->reply);
    observe_exec(apply);
    session->group_cases.size = 0;
    buffer_trim(&session->group_cases);
    if (transaction->has_own) {
        session_drop_own(session);
        session->tracking &= (uint8_t)~TRACKING_CHOSEN;
    }
    session_pump(replica, session);
    session_let_go(session);
    transaction->session = NULL;
}
