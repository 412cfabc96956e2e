/* client_memory.h: limits the memory of all clients together (maxmemory-clients).
 *
 * Each client is charged for its buffers. Output, query buffer and MULTI queue claim memory before
 * they grow, so the limit also holds within one command or apply. Everything else is counted soon
 * after it has changed. While the total is above the limit, the largest client is evicted: its
 * buffers are freed at once and its session ends. So any call here may free the output of any
 * session; a struct reply that points to it overflows at its next write.
 *
 * Unless the operator has set the limit, a read that does not fit gets an error instead, and a
 * client is spared until its deliveries are sent (storages/core/delivery/delivery.h).
 *
 * The cursors of FT.AGGREGATE belong to no client, but count in the total. They get at most half of
 * the limit, and a cursor that is larger than every client is deleted before a client is evicted.
 *
 * All of this is node-local. The commands of an evicted client have the same effects as on the
 * nodes where their replies are discarded. The driver's own sessions are not counted. */
#pragma once

#include "src/replica/session/session_internal.h"
#include "storages/search/index/host.h"
#include "storages/search/query/cursors.h"

#define REPLY_READ_TOO_LARGE                                                                       \
    "OOM the reply would exceed the free memory of the node: read less at a time, or give the "    \
    "node more memory."

static inline struct cursors *replica_cursors(const struct replica *replica) {
    return replica->search.host->cursors;
}

void client_memory_open(struct replica *replica, struct session *session);
void client_memory_close(struct session *session);

/* Updates the session's charge, and evicts clients if the total is above the limit. */
void client_memory_recount(struct session *session);
/* Asked after each read and write. A small client is counted only once in many commands. */
static inline bool client_memory_is_due(const struct session *session) {
    return session->input_bytes + session->output_bytes >= session->memory.recount_at;
}

/* Evicts clients until this one may allocate `bytes` more. False if it was evicted itself. */
bool client_memory_claim(struct session *session, size_t bytes);
/* The same for buffer_reserve(), which it calls on success. */
bool client_memory_grow(struct session *session, struct buffer *buffer, size_t more);
static inline bool client_memory_reserve(struct session *session, struct buffer *buffer,
                                         size_t more) {
    return LIKELY(buffer->capacity - buffer->size >= more) ||
           client_memory_grow(session, buffer, more);
}

/* After a reply with `owed_size`, which begins at this offset of the output. Its command or
 * transaction has added `growth` to the data. */
void client_memory_end_delivery(struct session *session, size_t start, int64_t growth);

/* Call if a reply with `is_read` has overflowed. Unless the client has to be disconnected, an error
 * replaces the output from `mark` on, and the reply can continue. */
void client_memory_refuse_read(struct session *session, struct reply *reply, size_t mark);
/* Call if a read has replied with an error, which begins at `mark`. */
void client_memory_note_failed_read(struct session *session, size_t mark);

/* The admission check that keeps a pipeline such as LRANGE, LTRIM from deleting data that its read
 * did not return. Requires a queued read or `follows_refused_read`. */
struct verdict client_memory_check_deletion(const struct session *session,
                                            const struct request *request);

/* Before a blocking command writes an element that it has removed from its key. Other clients
 * cannot evict this one until the driver has begun to send the reply. Returns true if the reply
 * itself may be refused, which only a configured limit does. The caller must then be able to give
 * the element back. */
bool client_memory_expect_pop(struct session *session, struct reply *reply);

/* Around the parsing of requests, whose arguments point into the session's buffers. */
static inline void client_memory_begin_parsing(struct session *session) {
    session->memory.is_parsing = true;
}
static inline void client_memory_end_parsing(struct session *session) {
    session->memory.is_parsing = false;
    if (UNLIKELY(client_memory_is_due(session))) client_memory_recount(session);
}

/* Updates the limit for the replies that this node keeps for agents, and drops the excess. Call
 * it outside the apply of an entry, which may be reading them. */
void client_memory_limit_kept_replies(struct replica *replica);
