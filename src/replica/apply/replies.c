/* replies.c: connects a record of this node's own batch with the client that waits for it. */
#include "src/replica/apply/apply_internal.h"
#include "src/replica/cluster/usage_polls.h"
#include "src/replica/ledger/proposals.h"
#include "src/replica/session/client_memory.h"
#include "src/replica/session/output.h"
#include "src/replica/session/tracking.h"
#include "storages/core/ledgers/ledgers.h"
#include "storages/core/units/whole_unit.h"

/* Also answers the commands that are before this write in the session's reply queue. */
static struct session *take_session(struct apply *apply) {
    if (apply->own == NULL) return NULL;
    CHECK(apply->ordinal < apply->own->count);
    struct session *session = apply->own->slots[apply->ordinal].session;
    if (session == NULL) return NULL;
    apply->own->slots[apply->ordinal].session = NULL;
    /* An empty queue means that an earlier write got -UNKNOWN, and the connection is closing. */
    if (session->closed || session->queue.count == 0) {
        session_let_go(session);
        return NULL;
    }
    session_pump_to_write(apply->replica, session);
    apply->is_tracked = session->tracking != 0 && reply_queue_first(&session->queue)->is_tracked;
    apply->name_case = session_pop_write(apply->replica, session);
    apply->reply_start = session->output.size;
    apply->growth_before = apply->meter->growth;
    return session;
}

struct session *apply_begin_reply(struct apply *apply, const struct command_record *record,
                                  struct reply *reply) {
    struct session *session = take_session(apply);
    uint8_t protocol = record->flags & RECORD_PROTOCOL;
    if (session != NULL)
        *reply =
            session_begin_reply(apply->replica, session, protocol, record->flags & RECORD_SILENT);
    else if (UNLIKELY(apply->remote != NULL))
        *reply = apply_remote_reply(apply, protocol);
    else
        *reply = (struct reply){.protocol = protocol};
    return session;
}

void apply_review_script(struct apply *apply, struct session *session,
                         const struct request *request, struct reply *reply, size_t mark) {
    bool is_last = session != NULL ? session->queue.count == 0 : apply_remote_may_repeat(apply);
    is_last &= apply->ledger == NULL || apply->ledger->is_single;
    is_last &= storages_unit(apply->replica->storages)->stop == UNIT_NOT_STOPPED;
    if (!usage_polls_review_script(apply->replica, reply, mark, is_last && !request->in_group))
        return;
    if (session == NULL) {
        apply_remote_repeat_unit(apply);
        return;
    }
    struct request again = *request;
    again.is_substitute = true; /* Its arguments are not in the query buffer. */
    if (apply->ledger == NULL) {
        session_write(apply->replica, session, &again);
    } else {
        ledger_propose_repeat(apply->replica, apply->ledger);
        session_push_write(apply->replica, session, &again);
        batch_append_copy(replica_open_batch(apply->replica),
                          bytes_of(apply->rest.data, load_u32(apply->rest.data)), session);
    }
    if (apply->is_tracked) reply_queue_track_last(&session->queue);
}

void apply_end_reply(struct apply *apply, struct session *session, struct reply *reply) {
    struct replica *replica = apply->replica;
    replica->statistics.error_replies += reply->errors;
    if (reply->owed_size > 0)
        client_memory_end_delivery(session, apply->reply_start,
                                   apply->meter->growth - apply->growth_before);
    session_end_reply(replica, session, reply);
    session_mark_dirty(replica, session);
    if (session->queue.count > 0) apply->began_ns = 0; /* Queued commands may run now. */
    session_pump(replica, session);
    session_let_go(session);
}
