/* stream.h: the bytes of one connection, plain or encrypted: what recv(), send() and close() are to
 * a socket. */
#pragma once

#include <sys/socket.h>
#include <unistd.h>

#include "src/server/net/tls.h"

struct stream {
    int fd;
    struct tls *tls; /* NULL: plain */
};

/* These two have the results of recv() and send(), and errno. */
static inline ssize_t stream_read(struct stream *stream, char *at, size_t room) {
    if (LIKELY(stream->tls == NULL)) return recv(stream->fd, at, room, 0);
    return tls_read(stream->tls, at, room);
}
/* Like stream_read(), but the bytes stay. With TLS it sees one record, and afterwards
 * stream_has_input() may be true. */
static inline ssize_t stream_peek(struct stream *stream, char *at, size_t room) {
    if (stream->tls == NULL) return recv(stream->fd, at, room, MSG_PEEK);
    return tls_peek(stream->tls, at, room);
}
/* Of nothing: goes on with what is unsent. */
static inline ssize_t stream_write(struct stream *stream, const char *data, size_t size) {
    if (LIKELY(stream->tls == NULL)) return send(stream->fd, data, size, MSG_NOSIGNAL);
    return tls_write(stream->tls, &(struct iovec){(char *)(uintptr_t)data, size}, 1);
}
/* The same of several spans, which are changed. */
static inline ssize_t stream_write_spans(struct stream *stream, struct iovec *spans, size_t count) {
    if (UNLIKELY(stream->tls != NULL)) return tls_write(stream->tls, spans, count);
    struct msghdr message = {.msg_iov = spans, .msg_iovlen = count};
    return sendmsg(stream->fd, &message, MSG_NOSIGNAL);
}

/* More has been read from the socket than stream_read() gave: no poll will tell of it. */
static inline bool stream_has_input(const struct stream *stream) {
    return UNLIKELY(stream->tls != NULL) && tls_has_input(stream->tls);
}
/* Whether no input is left. Requires that the other side has hung up. */
static inline bool stream_is_at_end(struct stream *stream) {
    char byte;
    if (stream->tls != NULL) return tls_is_at_end(stream->tls);
    return recv(stream->fd, &byte, 1, MSG_PEEK) <= 0;
}
/* stream_write() has taken bytes that the socket has not. */
static inline bool stream_is_unsent(const struct stream *stream) {
    return UNLIKELY(stream->tls != NULL) && tls_is_unsent(stream->tls);
}

/* Sends the end of the stream. Only stream_close() may follow. */
static inline void stream_shut_down(struct stream *stream) {
    tls_destroy(stream->tls);
    stream->tls = NULL;
    (void)shutdown(stream->fd, SHUT_WR);
}

static inline void stream_close(struct stream *stream) {
    tls_destroy(stream->tls);
    close(stream->fd);
    *stream = (struct stream){.fd = -1};
}
