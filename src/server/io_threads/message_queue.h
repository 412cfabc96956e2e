/* message_queue.h: a FIFO of messages from one thread to one other thread, without locks.
 *
 * The queue is a chain of segments, so it is never full and neither side ever waits for the other.
 * The caller limits its length (flow.h). While the consumer keeps up, two segments take turns and
 * nothing is allocated.
 *
 * Messages become visible in batches: the producer publishes, and the consumer refreshes. */
#pragma once

#include <stdatomic.h>

#include "base/bytes.h"

enum {
    MESSAGE_PAYLOAD_MAX = 64 * 1024,
    MESSAGE_SEGMENT_BYTES = 256 * 1024,
    CACHE_LINE_BYTES = 64,
};

struct message {
    void *subject;
    uint32_t kind; /* the caller's; less than UINT32_MAX */
    uint32_t size; /* of the payload */
    char payload[];
};

/* The padding keeps the fields of the two threads on different cache lines. */
struct message_queue {
    struct {
        char *segment;
        size_t offset;
        uint64_t count, published;
    } producer;
    char padding_1[CACHE_LINE_BYTES];
    _Atomic uint64_t published;
    char *_Atomic spare_segment;
    _Atomic uint32_t segment_count;
    char padding_2[CACHE_LINE_BYTES];
    struct {
        char *segment;
        size_t offset;
        uint64_t count, visible;
    } consumer;
    char padding_3[CACHE_LINE_BYTES];
};

/* Neither thread may use the queue during these two calls. */
void message_queue_init(struct message_queue *queue);
void message_queue_clear(struct message_queue *queue);
/* The bytes that are allocated. For either thread. */
uint64_t message_queue_memory(const struct message_queue *queue);

/* --- the producer ----------------------------------------------------------------------------- */

/* Returns room for the next message's payload. Requires size <= MESSAGE_PAYLOAD_MAX. */
char *message_queue_reserve(struct message_queue *queue, size_t size);
/* Adds a message whose payload is the first `size` bytes of the reserved room. */
void message_queue_commit(struct message_queue *queue, void *subject, uint32_t kind, size_t size);
/* Reserves, copies and commits. */
void message_queue_push(struct message_queue *queue, void *subject, uint32_t kind,
                        struct bytes payload);
/* Returns false if there was nothing new. Sequentially consistent with message_queue_refresh(). */
bool message_queue_publish(struct message_queue *queue);

/* --- the consumer ----------------------------------------------------------------------------- */

/* Makes the published messages visible. Returns false if there is none to take. */
bool message_queue_refresh(struct message_queue *queue);
/* Takes the oldest visible message, or returns NULL. It is valid until the next call. */
const struct message *message_queue_take(struct message_queue *queue);
