/* freshness.c: whether this node's state is recent enough to refuse or try a command.
 *
 * A refusal reveals state, as a read does. So before a node refuses a command because of users,
 * memory or slots, it obtains a read index and applies the log up to there. */
#include "src/replica/session/session_internal.h"

bool session_is_outdated(struct replica *replica, struct session *session) {
    if (session->queue.count > 0) return true;
    bool can_catch_up = replica->state == REPLICA_RUNNING && replica->known_leader != 0 &&
                        !replica->config.is_witness && !replica_is_halted(replica) &&
                        replica_outage(replica) != OUTAGE_OWN_DISK;
    if (!can_catch_up || replica_may_read_at_once(replica)) return false;
    /* One barrier serves all commands that arrived before it began. */
    if (session->freshness_barrier == 0 || session->freshness_bytes != session->input_bytes) {
        session->freshness_bytes = session->input_bytes;
        session->freshness_barrier = replica_barrier_begin(replica);
        session->freshness_us = replica->now.now_us;
        replica_add_reader(replica, session);
    }
    return !replica_barrier_is_passed(replica, session->freshness_barrier) &&
           !replica_is_overdue(replica, session->freshness_us);
}

bool session_is_current(struct replica *replica, const struct session *session) {
    if (replica_may_read_at_once(replica)) return true;
    return session->freshness_barrier != 0 && session->freshness_bytes == session->input_bytes &&
           replica_barrier_is_passed(replica, session->freshness_barrier);
}
