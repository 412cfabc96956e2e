/* frames.c: turns a link's output into frames. The driver sends only those.
 *
 * A header is inserted in front of the replies when their size is known. So until then a link has
 * the same output as any other session. */
#include "src/replica/agent/agent_internal.h"
#include "src/replica/session/output.h"
#include "storages/core/structures/settings.h"

static uint32_t at_most_query(uint64_t bytes) {
    return bytes < QUERY_BYTES_MAX ? (uint32_t)bytes : QUERY_BYTES_MAX;
}

static void describe_request(struct replica *replica, struct session *session,
                             struct agent_frame *frame, struct buffer *text) {
    const struct agent_link *link = session->agent;
    frame->consumed = link->request.consumed;
    frame->ledger = link->resumed_id != 0 ? link->resumed_id : session->ledger.id;
    frame->bulk_max =
        at_most_query((uint64_t)storages_settings(replica->storages)->proto_max_bulk_len);
    frame->command_max = at_most_query(replica->config.query_buffer_limit);
    state_describe(replica, session, frame, text);
}

/* A large reply fills its buffer exactly, and must not double it. */
static void make_room(struct buffer *output, size_t more) {
    enum { DOUBLED_BYTES_MAX = 1 << 20 };
    if (output->capacity - output->size < more && output->size > DOUBLED_BYTES_MAX)
        buffer_resize(output, output->size + more, false);
    (void)buffer_reserve(output, more);
}

/* The frame's replies are the end of `output`. Returns the number of bytes added. */
static size_t wrap_replies(struct replica *replica, struct session *session,
                           struct agent_frame *frame, struct buffer *output) {
    struct buffer text = {0};
    if ((frame->flags & AGENT_DONE) != 0) describe_request(replica, session, frame, &text);
    size_t added = AGENT_HEADER_SIZE + text.size;
    make_room(output, added);
    char *start = output->data + output->size - frame->replies.size;
    memmove(start + AGENT_HEADER_SIZE, start, frame->replies.size);
    agent_frame_write_header(frame, start);
    output->size += AGENT_HEADER_SIZE;
    buffer_append_bytes(output, buffer_bytes(&text));
    buffer_clear(&text);
    return added;
}

void frame_aside(struct replica *replica, struct session *session, struct buffer *out) {
    struct agent_frame frame = {.flags = AGENT_DONE, .replies = buffer_bytes(out)};
    (void)wrap_replies(replica, session, &frame, out);
}

void frame_output(struct replica *replica, struct session *session, uint16_t flags) {
    struct agent_frame frame = {
        .flags = flags, .messages = session->ledger.messages, .replies = unframed_output(session)};
    size_t added = wrap_replies(replica, session, &frame, &session->output);
    if ((flags & AGENT_DONE) != 0) {
        session->agent->overhead_bytes = added;
        session->agent->trailer_end = output_end(session);
    }
    if (session->memory.owed_until > session->framed_until)
        session->memory.owed_until = output_end(session);
    session->framed_until = output_end(session);
}

size_t agent_unsent_overhead(const struct session *session) {
    const struct agent_link *link = session->agent;
    if (session->output_bytes >= link->trailer_end || session->has_overflowed) return 0;
    uint64_t unsent = link->trailer_end - session->output_bytes;
    return unsent < link->overhead_bytes ? unsent : link->overhead_bytes;
}

struct bytes agent_dismiss(struct session *session) {
    static const char frame[AGENT_HEADER_SIZE] = {AGENT_FRAME_MARK, 0, AGENT_CLOSE};
    session->ledger.is_dismissed = true;
    return bytes_of(frame, session->output_bytes == session->framed_until ? sizeof(frame) : 0);
}

bool agent_is_dismissed(const struct replica *replica, const struct session *session) {
    return session->has_overflowed || session->login.is_killed ||
           session_is_over_limit(replica, session);
}
