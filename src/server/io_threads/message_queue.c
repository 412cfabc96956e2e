/* message_queue.c: see message_queue.h. Each segment but the last ends with a link: a message whose
 * subject is the next segment. Links are not counted as messages. */
#include "src/server/io_threads/message_queue.h"

#include "base/memory.h"

static const uint32_t kind_link = UINT32_MAX;

_Static_assert(MESSAGE_PAYLOAD_MAX + 2 * sizeof(struct message) <= MESSAGE_SEGMENT_BYTES,
               "a segment holds the largest message and a link");

static size_t space_for(size_t payload_size) {
    const size_t mask = _Alignof(struct message) - 1;
    return sizeof(struct message) + ((payload_size + mask) & ~mask);
}

static struct message *message_at(char *segment, size_t offset) {
    return (void *)(segment + offset);
}

static char *allocate_segment(struct message_queue *queue) {
    queue->segment_count++;
    return memory_allocate(MESSAGE_SEGMENT_BYTES);
}

static void recycle_segment(struct message_queue *queue, char *segment) {
    char *surplus = atomic_exchange(&queue->spare_segment, segment);
    if (surplus == NULL) return;
    memory_release(surplus);
    queue->segment_count--;
}

void message_queue_init(struct message_queue *queue) {
    *queue = (struct message_queue){0};
    queue->producer.segment = queue->consumer.segment = allocate_segment(queue);
}

void message_queue_clear(struct message_queue *queue) {
    message_queue_push(queue, NULL, 0, (struct bytes){0}); /* leads past a trailing link */
    queue->consumer.visible = queue->producer.count;
    while (message_queue_take(queue) != NULL)
        continue;
    memory_release(queue->consumer.segment);
    memory_release(queue->spare_segment);
}

uint64_t message_queue_memory(const struct message_queue *queue) {
    return (uint64_t)queue->segment_count * MESSAGE_SEGMENT_BYTES;
}

static void begin_segment(struct message_queue *queue) {
    char *next = atomic_exchange(&queue->spare_segment, NULL);
    if (next == NULL) next = allocate_segment(queue);
    *message_at(queue->producer.segment, queue->producer.offset) =
        (struct message){.subject = next, .kind = kind_link};
    queue->producer.segment = next;
    queue->producer.offset = 0;
}

static bool has_room(const struct message_queue *queue, size_t size) {
    return queue->producer.offset + space_for(size) + space_for(0) <= MESSAGE_SEGMENT_BYTES;
}

char *message_queue_reserve(struct message_queue *queue, size_t size) {
    CHECK(size <= MESSAGE_PAYLOAD_MAX);
    if (UNLIKELY(!has_room(queue, size))) begin_segment(queue);
    return message_at(queue->producer.segment, queue->producer.offset)->payload;
}

void message_queue_commit(struct message_queue *queue, void *subject, uint32_t kind, size_t size) {
    CHECK(has_room(queue, size));
    *message_at(queue->producer.segment, queue->producer.offset) =
        (struct message){.subject = subject, .kind = kind, .size = (uint32_t)size};
    queue->producer.offset += space_for(size);
    queue->producer.count++;
}

void message_queue_push(struct message_queue *queue, void *subject, uint32_t kind,
                        struct bytes payload) {
    char *room = message_queue_reserve(queue, payload.size);
    if (payload.size > 0) memcpy(room, payload.data, payload.size);
    message_queue_commit(queue, subject, kind, payload.size);
}

bool message_queue_publish(struct message_queue *queue) {
    if (queue->producer.published == queue->producer.count) return false;
    queue->producer.published = queue->producer.count;
    atomic_store(&queue->published, queue->producer.count);
    return true;
}

bool message_queue_refresh(struct message_queue *queue) {
    queue->consumer.visible = atomic_load(&queue->published);
    return queue->consumer.count < queue->consumer.visible;
}

const struct message *message_queue_take(struct message_queue *queue) {
    if (queue->consumer.count == queue->consumer.visible) return NULL;
    const struct message *message = message_at(queue->consumer.segment, queue->consumer.offset);
    if (UNLIKELY(message->kind == kind_link)) {
        char *used = queue->consumer.segment;
        queue->consumer.segment = message->subject;
        queue->consumer.offset = 0;
        recycle_segment(queue, used);
        message = message_at(queue->consumer.segment, 0);
    }
    queue->consumer.offset += space_for(message->size);
    queue->consumer.count++;
    return message;
}
