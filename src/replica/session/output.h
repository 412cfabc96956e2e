/* output.h: limits the memory of a client's replies while they are being built.
 *
 * Two mechanisms, both node-local. A reply that would take the unsent output beyond the client's
 * limit overflows (resp/reply.h) and ends the session; its command has the same effects as on the
 * nodes where the reply goes nowhere. And the read window limits how many reads of a client are
 * queued, because queued reads run together, whether or not the client takes their replies. */
#pragma once

#include "src/replica/session/session_internal.h"

/* The size that session->output may reach; 0: any. The driver's own sessions have no limit. */
static inline size_t session_output_limit(const struct replica *replica,
                                          const struct session *session) {
    const struct replica_output_limits *limits = &replica->config.output_limits;
    size_t limit = session->subscriptions > 0 || session->monitors ? limits->pubsub_bytes
                                                                   : limits->normal_bytes;
    return limit == 0 || session->owner == NULL ? 0 : session->output_sent + limit;
}

/* A reply that is appended to the session's output. Pass it to session_end_reply() afterwards. */
static inline struct reply session_begin_reply(struct replica *replica, struct session *session,
                                               uint8_t protocol, bool silent) {
    return (struct reply){.out = silent || session->has_overflowed ? NULL : &session->output,
                          .protocol = protocol,
                          .error_counts = &replica->error_counts,
                          .limit_bytes = session_output_limit(replica, session),
                          .guard = &session->memory.guard};
}

/* Drops what was added since the output had this size, unless an eviction has freed it. */
static inline void session_rewind_output(struct session *session, size_t size) {
    if (size < session->output.size) session->output.size = size;
}

/* Makes a large reply the session's output without a copy, and leaves `text` empty. False if it has
 * to be written instead. */
bool session_move_reply(const struct replica *replica, struct session *session,
                        const struct reply *reply, struct buffer *text);

void session_overflow(struct replica *replica, struct session *session);

static inline void session_end_reply(struct replica *replica, struct session *session,
                                     const struct reply *reply) {
    if (UNLIKELY(reply->overflowed)) session_overflow(replica, session);
}

/* --- the read window -------------------------------------------------------------------------- */

static inline bool read_window_is_full(const struct session *session) {
    return session->queue.window_reads >= session->read_window;
}
/* The request has just been queued. */
void read_window_enter(const struct replica *replica, struct session *session,
                       const struct request *request);
/* A queued read has added this much to the output, and is about to be popped. */
void read_window_leave(const struct replica *replica, struct session *session, size_t reply_bytes);
