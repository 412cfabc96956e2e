/* refusals.c: the reasons for which a committed record does not run. Every node decides alike. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/session/module_checks.h"
#include "src/replica/session/rights.h"
#include "src/replica/session/slot_checks.h"
#include "src/replica/state/request_record.h"

/* No leader accepts a malformed batch, so this is corruption or a bug. */
void apply_fail_malformed(struct apply *apply) {
    replica_fail(apply->replica, "entry %llu of the log contains a malformed command",
                 (unsigned long long)apply->header.index);
}

bool apply_validate(struct apply *apply, const struct command_record *record) {
    struct replica *replica = apply->replica;
    enum error error =
        command_record_validate(record, replica->config.registry, apply->transaction.left);
    if (LIKELY(error == ERROR_NONE) || apply_remote_accepts(apply, record)) return true;
    if (error == ERROR_MALFORMED) {
        apply_fail_malformed(apply);
    } else {
        replica_fail(replica,
                     "the log contains command %u, which this version does not support: install "
                     "the version that the other nodes run",
                     record->id);
    }
    return false;
}

/* The client is disconnected, because the state that the node has planned for the connection (its
 * subscriptions and its database) may no longer be true. */
bool apply_skips_crashing(struct apply *apply, struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    struct apply_position position = {apply->header.index, apply->header.hash, apply->ordinal};
    if (skips_find(&replica->halt.skips, position) == NULL) return false;
    replica->statistics.commands_skipped++;
    storages_mix_digest(replica->storages, apply_seed(apply));
    reply_error(reply, "ERR this command crashed the server and was skipped: not executed");
    if (session != NULL) session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    return true;
}

/* A read in a transaction runs only on its client's node, so its refusal stays out of the digest.
 * `subscriber` is disconnected if it was already planned to have the subscription. */
static void note_refusal(struct apply *apply, const struct command *command,
                         struct session *subscriber) {
    struct replica *replica = apply->replica;
    if (command->place == COMMAND_LOG) storages_mix_digest(replica->storages, apply_seed(apply));
    if (subscriber != NULL && (command->flags & COMMAND_SUBSCRIBES) != 0)
        session_end_subscriber(replica, subscriber);
    apply->began_ns = 0;
}

static bool refuses_slots(struct apply *apply, const struct command_record *record,
                          const struct request *request, struct session *session,
                          struct reply *reply) {
    struct replica *replica = apply->replica;
    /* An element that is given back would be lost if its database were refused. */
    bool is_refused = (record->flags & RECORD_OWED) != 0 ? replica_slots_drop_owed(replica, request)
                      : record_may_span_slots(record, request->command)
                          ? replica_slots_refuse_spanning(replica, session, request, reply)
                          : replica_slots_refuse(replica, session, request, reply);
    if (!is_refused) return false;
    /* A silent SSUBSCRIBE was confirmed before it reached the log. */
    bool stays_connected = session != NULL && (record->flags & RECORD_SILENT) == 0 &&
                           session_unplan_refused(replica, session, request);
    note_refusal(apply, request->command, stays_connected ? NULL : session);
    return true;
}

bool apply_refuses(struct apply *apply, const struct command_record *record,
                   const struct request *request, struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    bool is_unchecked = INJECTED(replica->config.planted, REPLICA_PLANTED_JUDGE_ONCE);
    if (UNLIKELY(!is_unchecked &&
                 !replica_allows(replica, record->user, session, request, reply))) {
        note_refusal(apply, request->command, session);
        return true;
    }
    bool has_slots = replica_is_in_cluster_mode(replica);
    if (LIKELY((has_slots | request->command->module) == 0)) return false;
    if (replica_module_refuses(replica, request->command, reply)) {
        note_refusal(apply, request->command, NULL);
        return true;
    }
    return has_slots && !apply->has_valid_slots &&
           refuses_slots(apply, record, request, session, reply);
}
