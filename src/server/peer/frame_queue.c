/* frame_queue.c: see frame_queue.h. */
#include "src/server/peer/frame_queue.h"

#include <errno.h>
#include <sys/uio.h>

#include "base/memory.h"

enum {
    SPANS_PER_WRITE = 256,
    FLUSH_BYTES_MAX = 2 << 20, /* to one link and turn: heartbeats of others wait behind it */
};

struct outgoing {
    struct outgoing *next;
    struct replica_packet *packet; /* NULL: head only */
    struct buffer head;            /* frame header and the packet's head */
    struct buffer message;         /* in place of a packet: follows the head */
};

static void add(struct frame_queue *queue, struct outgoing *out) {
    out->next = NULL;
    if (queue->last == NULL) {
        queue->first = out;
    } else {
        queue->last->next = out;
    }
    queue->last = out;
    queue->bytes += out->head.size + out->message.size;
    if (out->packet != NULL) queue->bytes += out->packet->size;
}

static void outgoing_destroy(struct outgoing *out) {
    replica_packet_destroy(out->packet);
    buffer_clear(&out->head);
    buffer_clear(&out->message);
    memory_release(out);
}

static struct outgoing *outgoing_create(void) {
    struct outgoing *out = memory_allocate_zeroed(sizeof(*out));
    frame_begin(&out->head);
    return out;
}

static size_t outgoing_size(const struct outgoing *out) {
    if (out->packet == NULL) return out->head.size + out->message.size;
    return out->head.size + out->packet->size - out->packet->head.size;
}

void frame_queue_add(struct frame_queue *queue, enum frame_kind kind, struct bytes body) {
    struct outgoing *out = outgoing_create();
    buffer_append_bytes(&out->head, body);
    frame_end(&out->head, kind, 0);
    add(queue, out);
}

void frame_queue_add_packet(struct frame_queue *queue, struct replica_packet *packet) {
    struct outgoing *out = outgoing_create();
    buffer_append_bytes(&out->head, buffer_bytes(&packet->head));
    frame_end(&out->head, FRAME_PACKET, packet->size - packet->head.size);
    out->packet = packet;
    add(queue, out);
}

void frame_queue_add_message(struct frame_queue *queue, struct buffer message) {
    struct outgoing *out = memory_allocate_zeroed(sizeof(*out));
    frame_put_message_head(buffer_bytes(&message), &out->head);
    out->message = message;
    add(queue, out);
}

void frame_queue_add_first(struct frame_queue *queue, struct buffer head) {
    CHECK(queue->offset == 0);
    struct outgoing *out = memory_allocate_zeroed(sizeof(*out));
    out->head = head;
    out->next = queue->first;
    queue->first = out;
    if (queue->last == NULL) queue->last = out;
    queue->bytes += out->head.size;
}

void frame_queue_clear(struct frame_queue *queue) {
    while (queue->first != NULL) {
        struct outgoing *out = queue->first;
        queue->first = out->next;
        outgoing_destroy(out);
    }
    queue->last = NULL;
    queue->offset = queue->bytes = 0;
}

void frame_queue_move(struct frame_queue *queue, struct frame_queue *from) {
    CHECK(from->offset == 0);
    while (from->first != NULL) {
        struct outgoing *out = from->first;
        from->first = out->next;
        add(queue, out);
    }
    *from = (struct frame_queue){0};
}

static struct bytes span_of(const struct outgoing *out, uint32_t index) {
    if (index == 0) return buffer_bytes(&out->head);
    return out->packet == NULL ? buffer_bytes(&out->message) : out->packet->spans[index - 1];
}

/* The spans of what is queued, from the first unsent byte. */
static int gather(const struct frame_queue *queue, struct iovec *at, int max) {
    int count = 0;
    size_t skip = queue->offset;
    for (const struct outgoing *out = queue->first; out != NULL && count < max; out = out->next) {
        uint32_t spans = out->packet == NULL ? 1 : out->packet->span_count;
        for (uint32_t i = 0; i <= spans && count < max; i++) {
            struct bytes span = span_of(out, i);
            if (skip >= span.size) {
                skip -= span.size;
                continue;
            }
            at[count++] = (struct iovec){(char *)(uintptr_t)span.data + skip, span.size - skip};
            skip = 0;
        }
    }
    return count;
}

static void take_sent(struct frame_queue *queue, size_t sent) {
    queue->offset += sent;
    while (queue->first != NULL && queue->offset >= outgoing_size(queue->first)) {
        struct outgoing *out = queue->first;
        queue->offset -= outgoing_size(out);
        queue->bytes -=
            out->head.size + (out->packet == NULL ? out->message.size : out->packet->size);
        queue->first = out->next;
        if (out->next == NULL) queue->last = NULL;
        outgoing_destroy(out);
    }
}

enum flushed frame_queue_write(struct frame_queue *queue, struct stream *stream,
                               uint64_t *written) {
    size_t flushed = 0;
    while (queue->first != NULL || stream_is_unsent(stream)) {
        if (flushed >= FLUSH_BYTES_MAX) return FLUSHED_SOME;
        struct iovec spans[SPANS_PER_WRITE];
        int count = gather(queue, spans, SPANS_PER_WRITE);
        ssize_t sent = stream_write_spans(stream, spans, (size_t)count);
        if (sent < 0) return errno == EAGAIN || errno == EINTR ? FLUSHED_SOME : FLUSH_FAILED;
        *written += (uint64_t)sent;
        take_sent(queue, (size_t)sent);
        flushed += (size_t)sent;
    }
    return FLUSHED_ALL;
}
