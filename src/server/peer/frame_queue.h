/* frame_queue.h: the frames that wait to be written to one connection of the peer port. */
#pragma once

#include "src/replica/state/replica.h"
#include "src/server/net/stream.h"
#include "src/server/peer/frame.h"

struct outgoing; /* Opaque: a frame. */

struct frame_queue { /* zeroed: empty */
    struct outgoing *first, *last;
    size_t offset; /* sent bytes of the first */
    size_t bytes;
};

void frame_queue_add(struct frame_queue *queue, enum frame_kind kind, struct bytes body);
/* Takes the packet over. */
void frame_queue_add_packet(struct frame_queue *queue, struct replica_packet *packet);
/* A FRAME_MESSAGE. Takes the buffer over. */
void frame_queue_add_message(struct frame_queue *queue, struct buffer message);
/* What is left of a frame that somebody else has begun to write. Takes it over. */
void frame_queue_add_first(struct frame_queue *queue, struct buffer head);
void frame_queue_clear(struct frame_queue *queue);
/* Appends the frames of `from`, of which nothing has been written, and leaves that queue empty. */
void frame_queue_move(struct frame_queue *queue, struct frame_queue *from);

enum flushed { FLUSHED_ALL, FLUSHED_SOME, FLUSH_FAILED };
/* As much as the connection takes, and no more than others can wait for. Adds to *written. */
enum flushed frame_queue_write(struct frame_queue *queue, struct stream *stream, uint64_t *written);
