/* output.c: see output.h.
 *
 * The size of a reply is unknown until its read runs, and a queued read cannot wait for a slow
 * client: it has to run before that client's next write is applied (SAFETY 1). So the window is an
 * estimate. It grows while it holds a client back and replies are small, and shrinks at once when a
 * reply is large or a queued read names a large string. */
#include "src/replica/session/output.h"

#include "storages/record/record.h"

enum {
    READ_WINDOW_GROWTH = 7, /* for each small reply: eight times the window in each round trip */
    SAMPLE_INTERVAL = 16,   /* one queued read in so many has its key looked up */
};

bool session_move_reply(const struct replica *replica, struct session *session,
                        const struct reply *reply, struct buffer *text) {
    bool fits = reply->limit_bytes == 0 || text->size <= reply->limit_bytes ||
                (reply->owed_size > 0 && replica->config.output_limits.is_default);
    if (text->size <= session->output.capacity || text->data[0] == '-' || !fits ||
        session->output.size > 0 || reply_is_discarded(reply))
        return false;
    buffer_clear(&session->output);
    session->output = *text;
    *text = (struct buffer){0};
    return true;
}

void session_overflow(struct replica *replica, struct session *session) {
    session->has_overflowed = true;
    session_end(session, SESSION_ENDS_NOW);
    session_mark_dirty(replica, session);
}

void replica_client_push(struct replica *replica, struct session *session, struct bytes message) {
    struct reply reply = session_begin_reply(replica, session, session->protocol, false);
    reply_raw(&reply, message);
    session_end_reply(replica, session, &reply);
    session_mark_dirty(replica, session);
}

/* A full window of replies of this size should stay within a few times the soft limit. */
static void shrink_for(const struct replica *replica, struct session *session, size_t reply_bytes) {
    uint64_t budget = READ_WINDOW_MIN * replica->config.output_bytes_soft;
    if (LIKELY(reply_bytes * session->read_window <= budget)) return;
    uint64_t fitting = budget / reply_bytes;
    session->read_window = fitting < READ_WINDOW_MIN ? READ_WINDOW_MIN : (uint32_t)fitting;
}

void read_window_enter(const struct replica *replica, struct session *session,
                       const struct request *request) {
    if (session->queue.window_reads % SAMPLE_INTERVAL != READ_WINDOW_MIN || request->count < 2)
        return;
    shrink_for(replica, session,
               storages_string_size(replica->storages, request->db, request->args[1]));
}

void read_window_leave(const struct replica *replica, struct session *session, size_t reply_bytes) {
    if (session->was_held_by_window && session->read_window < READ_WINDOW_MAX)
        session->read_window += READ_WINDOW_GROWTH;
    shrink_for(replica, session, reply_bytes);
    if (session->queue.window_reads == 1) session->was_held_by_window = false;
}
