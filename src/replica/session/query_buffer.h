/* query_buffer.h: the memory of a session's query buffer. session_input_room() (session.h) grows
 * it. */
#pragma once

#include "src/replica/session/arrival.h"

enum { QUERY_BUFFER_KEPT_BYTES = 64 << 10 };

/* After parsing. Resets a buffer that is fully consumed, and frees a large one. */
static inline void session_trim_input(struct session *session) {
    bool is_empty = session->input_consumed == session->input.size;
    if (is_empty) session->input.size = session->input_consumed = 0;
    if (session->arrival != NULL && (is_empty || session->input_consumed > 0)) {
        arrival_end(session);
    } else if (is_empty && session->input.capacity > QUERY_BUFFER_KEPT_BYTES) {
        buffer_clear(&session->input);
    }
}
