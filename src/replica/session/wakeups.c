/* wakeups.c: the lists of sessions whose first queued command waits outside the log: for a read
 * index, or for its task (state/task.h). A wake-up pumps the session's reply queue. */
#include "src/replica/session/session_internal.h"

/* --- reads ------------------------------------------------------------------------------------ */

void replica_add_reader(struct replica *replica, struct session *session) {
    if (session->reader) return;
    session->reader = true;
    session_list_add(&replica->readers, session);
}

void replica_pump_readers(struct replica *replica) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->readers.count; i++) {
        struct session *session = replica->readers.at[i];
        session_pump(replica, session);
        bool catches_up = !replica_barrier_is_passed(replica, session->freshness_barrier);
        if (session->closed || (session->queue.indexed_reads == 0 && !catches_up)) {
            if (session->paused) session_mark_dirty(replica, session); /* Parsing may resume. */
            session->reader = false;
            session_let_go(session);
        } else {
            replica->readers.at[kept++] = session;
        }
    }
    replica->readers.count = kept;
}

/* --- tasks ------------------------------------------------------------------------------------ */

/* Thousands of clients may wait for a long time, so the interval grows with the time waited. */
void replica_poll_later(struct replica *replica, struct session *session, uint64_t since_us) {
    enum { INTERVAL_MIN_US = 1000, INTERVAL_MAX_US = 50 * 1000 };
    uint64_t interval_us = (replica->now.now_us - since_us) / 8;
    if (interval_us < INTERVAL_MIN_US) interval_us = INTERVAL_MIN_US;
    if (interval_us > INTERVAL_MAX_US) interval_us = INTERVAL_MAX_US;
    session->ask_us = replica->now.now_us + interval_us;
    if (session->asks) return;
    session->asks = true;
    session_list_add(&replica->asking, session);
}

void replica_pump_asking(struct replica *replica, bool at_once) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->asking.count; i++) {
        struct session *session = replica->asking.at[i];
        bool is_due = at_once || replica->now.now_us >= session->ask_us;
        if (!session->closed && is_due) session_pump(replica, session);
        if (!session->closed && session->waits_locally) {
            replica->asking.at[kept++] = session;
            continue;
        }
        session->asks = false;
        session_let_go(session);
    }
    replica->asking.count = kept;
}
