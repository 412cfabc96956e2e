/* provisional_login.c: see provisional_login.h. */
#include "src/replica/session/provisional_login.h"

/* How long node-local commands wait for a node that cannot confirm logins. */
enum { LOCAL_WAIT_US = 500 * 1000 };

void replica_session_confirm_login(struct replica *replica, struct session *session) {
    if (replica->config.is_witness) return; /* Its users do not come from the log. */
    bool is_current =
        replica->config.read_mode != REPLICA_READ_LOCAL && replica_may_read_at_once(replica);
    session->login_barrier = is_current ? 0 : replica_barrier_begin(replica);
    /* Only the first clients of such a node wait, not each one that monitors it. */
    if (replica_barrier_is_passed(replica, replica->reads.oldest_login_barrier)) {
        replica->reads.oldest_login_barrier = session->login_barrier;
        replica->reads.oldest_login_us = replica->now.now_us;
    }
    session->login_us = replica->reads.oldest_login_us;
}

/* These commands fail without a leader anyway. */
static bool needs_leader(const struct replica *replica, const struct session *session,
                         const struct command *command) {
    if (command->place == COMMAND_READ) return replica->config.read_mode != REPLICA_READ_LOCAL;
    if (command->id == ID_EXEC) return session->in_multi;
    return command->place == COMMAND_LOG || (command->flags & COMMAND_WRITE) != 0;
}

static bool expects_confirmation(const struct replica *replica, const struct session *session) {
    return replica->known_leader != 0 && replica->now.now_us - session->login_us < LOCAL_WAIT_US;
}

static bool has_waited_enough(struct replica *replica, const struct session *session) {
    return replica_is_sidelined(replica) ||
           (replica->known_leader == 0 && replica_is_cut_off(replica)) ||
           replica_is_overdue(replica, session->last_active_us);
}

/* Another shard can confirm the login in place of this one's leader (docs/internals/gateway.md). */
static bool is_left_to_other_shard(struct replica *replica, const struct session *session,
                                   const struct request *request) {
    if (!session->is_standalone) return false;
    bool is_last_resort = has_waited_enough(replica, session);
    return (is_last_resort || !expects_confirmation(replica, session)) &&
           replica->callbacks->gateway->is_foreign(replica, session, request, is_last_resort);
}

struct verdict provisional_login_await(struct replica *replica, const struct session *session) {
    if (!has_waited_enough(replica, session)) return verdict_wait(REASON_PROVISIONAL_LOGIN);
    replica->statistics.clusterdown_replies++;
    return verdict_refuse(REASON_PROVISIONAL_LOGIN, replica_unavailable_error(replica));
}

struct verdict provisional_login_verdict(struct replica *replica, const struct session *session,
                                         const struct request *request) {
    const struct command *command = request->command;
    if (replica->is_removed || replica->state > REPLICA_RUNNING) return verdict_run();
    /* What such a node still allows is local to it. A transaction, however, goes into the log, and
     * its node-local commands may have substitutes there. */
    if (replica->state < REPLICA_RUNNING || replica_is_halted(replica)) {
        bool may_log_substitute = command->id == ID_EXEC && session->multi_runs_alone &&
                                  !subscriptions_are_early(replica);
        return may_log_substitute ? provisional_login_await(replica, session) : verdict_run();
    }
    if (needs_leader(replica, session, command))
        return is_left_to_other_shard(replica, session, request)
                   ? verdict_run()
                   : provisional_login_await(replica, session);
    /* Operators must be able to inspect and stop a node that cannot catch up. */
    return expects_confirmation(replica, session) ? verdict_wait(REASON_PROVISIONAL_LOGIN)
                                                  : verdict_run();
}

void provisional_login_review(struct replica *replica, struct session *session) {
    bool was_authenticated = session->authenticated;
    replica->config.review_login(session);
    /* It must not go on receiving what it asked for while the login was provisional. */
    bool receives = session->subscriptions > 0 || session->monitors || session->tracking != 0;
    if (was_authenticated && !session->authenticated && receives)
        session_end(session, SESSION_ENDS_AFTER_OUTPUT);
    if (session->ending != SESSION_STAYS) session_mark_dirty(replica, session);
}
