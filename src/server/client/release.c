/* release.c: see release.h. */
#include "src/server/client/release.h"

#include <netinet/tcp.h>

static bool ends_with_refusal(struct bytes output) {
    enum { LINE_MAX_BYTES = 512 };
    static const char *const refusals[] = {"-CLUSTERDOWN ", "-READONLY ", "-EXECABORT "};
    if (output.size > LINE_MAX_BYTES)
        output = bytes_slice(output, output.size - LINE_MAX_BYTES, SIZE_MAX);
    const char *before = memrchr(output.data, '\n', output.size - 1);
    size_t start = before == NULL ? 0 : (size_t)(before + 1 - output.data);
    for (size_t i = 0; i < COUNT_OF(refusals); i++) {
        struct bytes refusal = bytes_of_text(refusals[i]);
        if (bytes_equal(bytes_slice(output, start, refusal.size), refusal)) return true;
    }
    return false;
}

bool release_loses_nothing(const struct session *session) {
    return session->input.size == session->input_consumed && !session->in_multi &&
           session->watches == NULL && session->subscriptions == 0 && !session->monitors;
}

static bool is_between_requests(const struct session *session) {
    return session->queue.count == 0 && release_loses_nothing(session);
}

bool release_waits(const struct session *session, uint64_t *since_us, uint64_t now_us) {
    if (*since_us == 0 && is_between_requests(session)) *since_us = now_us;
    if (*since_us != 0 && now_us - *since_us < RELEASE_WAIT_US) return true;
    *since_us = 0;
    return false;
}

static void set_cork(const struct stream *stream, int is_on) {
    (void)setsockopt(stream->fd, IPPROTO_TCP, TCP_CORK, &is_on, sizeof(is_on));
}

bool release_begin(const struct session *session, enum client_release release,
                   const struct stream *stream) {
    struct bytes unsent =
        bytes_slice(buffer_bytes(&session->output), session->output_sent, SIZE_MAX);
    if (unsent.size == 0 || !is_between_requests(session)) return false;
    if (release == RELEASE_REFUSED && !ends_with_refusal(unsent)) return false;
    set_cork(stream, 1);
    return true;
}

bool release_finish(const struct session *session, struct stream *stream) {
    if (session->output_sent < session->output.size || stream_is_unsent(stream)) {
        set_cork(stream, 0);
        return false;
    }
    /* close() would discard the reply if another request had arrived meanwhile. */
    stream_shut_down(stream);
    return true;
}

void release_finish_on_thread(struct session *session, const struct stream *stream,
                              struct io_connection *connection) {
    if (session->output_sent < session->output.size) {
        set_cork(stream, 0);
        return;
    }
    io_connection_shut_down(connection);
    session_end(session, SESSION_ENDS_AFTER_OUTPUT);
}
