/* query_buffer.c: see query_buffer.h. */
#include "src/replica/session/query_buffer.h"

#include "src/replica/session/client_memory.h"

/* The buffer grows to the full size of an argument that lacks more than LARGE_ARGUMENT_BYTES. */
enum { READ_BYTES_DEFAULT = 16 << 10, LARGE_ARGUMENT_BYTES = 32 << 10 };

/* The unparsed rest may be large, so it moves only when more than half of the buffer is consumed.
 */
static void drop_consumed(struct session *session) {
    if (session->input_consumed <= session->input.size / 2) return;
    buffer_consume(&session->input, session->input_consumed);
    session->input_consumed = 0;
}

char *session_input_room(struct session *session, size_t *size) {
    drop_consumed(session);

    size_t large = arrival_capacity(session);
    if (UNLIKELY(large > 0) && client_memory_claim(session, large)) arrival_begin(session, large);
    size_t left = session->input.capacity - session->input.size;
    bool suffices = left > 0 && *size <= left && session->parser.wanted <= left;
    if (session->arrival != NULL && !suffices) arrival_end(session); /* a second large argument */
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
