/* refusals.c: the reasons for which a committed record does not run. Every node decides alike. */
#include "src/replica/apply/apply_internal.h"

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

void apply_note_refusal(struct apply *apply, enum run_check refusal,
                        const struct command_record *record, const struct request *request,
                        struct session *session) {
    struct replica *replica = apply->replica;
    /* A read in a transaction runs only on its client's node, so it stays out of the digest. */
    if (request->command->place == COMMAND_LOG)
        storages_mix_digest(replica->storages, apply_seed(apply));
    apply->began_ns = 0;
    if (session == NULL) return;
    /* A client is disconnected if its planned subscriptions are no longer true. A silent SSUBSCRIBE
     * was confirmed before it reached the log. */
    bool is_corrected = refusal == RUN_CHECK_SLOTS && (record->flags & RECORD_SILENT) == 0 &&
                        session_unplan_refused(replica, session, request);
    if (!is_corrected && (request->command->flags & COMMAND_SUBSCRIBES) != 0)
        session_end_subscriber(replica, session);
}
