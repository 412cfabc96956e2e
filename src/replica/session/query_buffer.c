/* query_buffer.c: the memory of a session's query buffer. */
#include "base/memory.h"
#include "src/replica/session/arrival.h"
#include "src/replica/session/client_memory.h"

/* The buffer grows to the full size of an argument that lacks more than LARGE_ARGUMENT_BYTES. */
enum { READ_BYTES_DEFAULT = 16 << 10, LARGE_ARGUMENT_BYTES = 32 << 10 };
enum { QUERY_BUFFER_KEPT_BYTES = 64 << 10 };

/* The unparsed rest may be large, so it moves only when more than half of the buffer is consumed.
 */
static void drop_consumed(struct session *session) {
    if (session->input_consumed <= session->input.size / 2) return;
    buffer_consume(&session->input, session->input_consumed);
    session->input_consumed = 0;
}

/* A configured limit may be above what the system grants, and a chunk must not fail. The ordinary
 * buffer that is used instead evicts its client. */
static bool may_create_chunk(struct session *session, size_t capacity) {
    if (!client_memory_claim(session, capacity)) return false;
    if (!session->memory.replica->client_memory.limit.is_configured) return true;
    void *trial = memory_try_resize(NULL, sizeof(struct chunk) + capacity);
    bool is_granted = trial != NULL;
    memory_release(trial);
    return is_granted;
}

/* For a second large argument. The first one is copied, unless that evicts the client. */
static void outgrow_arrival(struct session *session) {
    struct buffer grown = {0};
    if (client_memory_grow(session, &grown, session->input.size + session->parser.wanted))
        arrival_move(session, grown);
}

char *session_input_room(struct session *session, size_t *size) {
    drop_consumed(session);

    size_t large = arrival_capacity(session);
    if (UNLIKELY(large > 0) && may_create_chunk(session, large)) arrival_begin(session, large);
    size_t left = session->input.capacity - session->input.size;
    bool suffices = left > 0 && *size <= left && session->parser.wanted <= left;
    if (session->arrival != NULL && !suffices) outgrow_arrival(session);
    if (session->arrival != NULL) {
        *size = left;
        return session->input.data + session->input.size;
    }

    size_t least = *size == 0 ? READ_BYTES_DEFAULT : *size, room = least;
    if (session->parser.wanted > room && session->parser.wanted > LARGE_ARGUMENT_BYTES)
        room = session->parser.wanted;
    if (!client_memory_reserve(session, &session->input, room)) room = least;
    char *at = buffer_reserve(&session->input, room);
    *size = session->input.capacity - session->input.size;
    return at;
}

void session_trim_input(struct session *session) {
    bool is_empty = session->input_consumed == session->input.size;
    if (is_empty) {
        session->input.size = session->input_consumed = 0;
        session->memory.follows_refused_read = false;
    }
    if (session->arrival != NULL && (is_empty || session->input_consumed > 0)) {
        arrival_end(session);
    } else if (is_empty && session->input.capacity > QUERY_BUFFER_KEPT_BYTES) {
        buffer_clear(&session->input);
    }
}

void session_free_input(struct session *session) {
    if (session->input.size > 0 || session->input.capacity == 0 || session->arrival != NULL) return;
    buffer_clear(&session->input);
    client_memory_recount(session);
}

void session_free_spare(struct session *session) {
    if (session->input.size > 0) return;
    session_free_input(session);
    if (session->output.size == 0) buffer_clear(&session->output);
    if (session->queue.count > 0) return;
    reply_queue_shrink(&session->queue);
    if (session->ending == SESSION_STAYS && !request_is_partial(&session->parser))
        request_clear(&session->parser);
}
