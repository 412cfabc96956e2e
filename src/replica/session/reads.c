/* reads.c: reads and checks that wait for a read index: requests, retries and time-outs. */
#include "src/replica/session/session_internal.h"

enum {
    READ_AGAIN_US = 1000,
    READ_RIDES_US = 2000, /* as long as the server holds the first replies of a mixed pipeline */
};

bool replica_drain_reads(struct replica *replica) {
    /* An index may be that of the leader's no-op, which precedes its LEVEL entry. */
    if (UNLIKELY(!replica_has_reached_floor(replica))) return false;
    uint64_t ready = replica->reads.ready_context;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->reads.granted_count; i++) {
        struct granted_read *granted = &replica->reads.granted[i];
        bool too_early = granted->index > replica->applied_index &&
                         !INJECTED(replica->config.planted, REPLICA_PLANTED_READ_BEFORE_APPLIED);
        if (too_early) {
            replica->reads.granted[kept++] = *granted;
            continue;
        }
        if (granted->context <= ready) continue;
        ready = granted->context;
        /* The newest, not the highest: an earlier leader's clock may have been far ahead, and this
         * one's ticks would not get there for as long. */
        replica->reads.leader_stamp_ms = granted->stamp_ms;
    }
    replica->reads.granted_count = kept;
    if (ready == replica->reads.ready_context) return false;
    replica->reads.ready_context = ready;
    replica_pump_readers(replica);
    return true;
}

uint64_t replica_oldest_read_us(const struct replica *replica) {
    uint64_t oldest = UINT64_MAX;
    for (uint32_t i = 0; i < replica->readers.count; i++) {
        const struct session *session = replica->readers.at[i];
        if (session->closed || session->queue.count == 0) continue;
        const struct pending *first = reply_queue_first(&session->queue);
        if (first->kind == PENDING_READ && first->since_us < oldest) oldest = first->since_us;
    }
    return oldest;
}

bool replica_has_read_index(const struct replica *replica, const struct pending *read) {
    return read->attached || read->context <= replica->reads.ready_context ||
           replica_reads_locally(replica);
}

/* Such a read waits for this node, not for a leader. Its time is renewed when it continues
 * (search/queries.c, backpressure.c), but the timers may run first. */
static bool has_deferred_read(const struct replica *replica, const struct session *session) {
    return (session->queries.is_deferred || session->has_yielded) && session->queue.count > 0 &&
           replica_has_read_index(replica, reply_queue_first(&session->queue));
}

void session_fail_old_reads(const struct replica *replica, struct session *session,
                            uint64_t bound) {
    if (bound > 0 && has_deferred_read(replica, session)) return;
    if (bound > 0) bound = replica_patience_us(replica, bound);
    reply_queue_fail_old_reads(&session->queue, replica->now.now_us, bound);
}

void replica_fail_old_reads(struct replica *replica, uint64_t bound) {
    for (uint32_t i = 0; i < replica->readers.count; i++)
        session_fail_old_reads(replica, replica->readers.at[i], bound);
    replica_pump_readers(replica);
}

static void ask_for_reads(struct replica *replica) {
    replica->reads.context_wanted = replica->reads.read_met_deadline = false;
    replica->reads.asked_us = replica->now.now_us;
    replica->reads.asked_context = replica->reads.next_context;
    (void)replica_ask_for_index(replica);
}

/* A read needs no read index if a write of its client follows: it runs just before that write. */
static bool rides_on_write(const struct session *session) {
    for (uint32_t at = session->queue.count; at-- > 0;) {
        const struct pending *entry = reply_queue_at(&session->queue, at);
        if (entry->kind == PENDING_WRITE) return true;
        if (entry->kind == PENDING_READ && !entry->attached) return false;
    }
    return true;
}

static bool all_reads_ride(const struct replica *replica) {
    for (uint32_t i = 0; i < replica->readers.count; i++)
        if (!rides_on_write(replica->readers.at[i])) return false;
    uint64_t oldest_us = replica_oldest_read_us(replica);
    return oldest_us == UINT64_MAX || replica->now.now_us - oldest_us < READ_RIDES_US;
}

/* Waiting reads get a request of their own; if it seems lost, another one for all that wait. */
void replica_tend_reads(struct replica *replica) {
    bool has_barrier = replica->reads.barrier_context > replica->reads.ready_context;
    if (replica->readers.count == 0 && !has_barrier) {
        replica->reads.context_wanted = false;
        return;
    }
    if (replica->config.read_mode == REPLICA_READ_LOCAL) {
        replica_pump_readers(replica);
        if (!has_barrier) return;
    }
    if (replica->known_leader == 0) return;
    uint64_t since_us = replica->now.now_us - replica->reads.asked_us;
    bool lost =
        replica->reads.asked_context > replica->reads.ready_context && since_us >= READ_RETRY_US;
    bool again = replica->reads.read_met_deadline && since_us >= READ_AGAIN_US;
    bool rides = replica->reads.context_wanted && !has_barrier && all_reads_ride(replica);
    if (rides) replica_pump_readers(replica); /* It drops those whose reads have run. */
    if ((replica->reads.context_wanted && !rides) || lost || again) ask_for_reads(replica);
}

/* --- whether this node's state is recent enough to refuse or try a command -------------------- */

/* A refusal reveals state, as a read does. So before a node refuses a command because of users,
 * memory or slots, it obtains a read index and applies the log up to there. */
bool session_is_outdated(struct replica *replica, struct session *session) {
    if (session->queue.count > 0) return true;
    bool can_catch_up = replica->state == REPLICA_RUNNING && replica->known_leader != 0 &&
                        !replica->config.is_witness && !replica_is_halted(replica) &&
                        !replica->is_removed && replica_outage(replica) != OUTAGE_OWN_DISK;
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
