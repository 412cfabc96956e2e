/* reply_queue.c: see reply_queue.h. */
#include "src/replica/state/reply_queue.h"

#include "base/memory.h"

enum {
    CAPACITY_MIN = 4,
    CONSUMED_KEPT_BYTES = 64 << 10, /* consumed bytes are removed only above this size */
};

static struct pending *entry_at(struct reply_queue *queue, uint32_t at) {
    return (struct pending *)reply_queue_at(queue, at);
}

static struct pending *last_entry(struct reply_queue *queue) {
    return entry_at(queue, queue->count - 1);
}

static void change_kind(struct reply_queue *queue, struct pending *entry, enum pending_kind kind) {
    reply_queue_count(queue, entry, (uint32_t)-1);
    entry->kind = (uint8_t)kind;
    reply_queue_count(queue, entry, 1);
}

void reply_queue_clear(struct reply_queue *queue) {
    memory_release(queue->ring);
    buffer_clear(&queue->stored);
    *queue = (struct reply_queue){0};
}

void reply_queue_shrink(struct reply_queue *queue) {
    uint64_t popped = queue->popped;
    if (queue->count > 0) return;
    reply_queue_clear(queue);
    queue->popped = popped;
}

void reply_queue_check(const struct reply_queue *queue) {
    CHECK(queue->count <= queue->capacity);
    CHECK((queue->capacity & (queue->capacity - 1)) == 0);
    struct reply_queue counted = {0};
    size_t bytes = 0;
    for (uint32_t i = 0; i < queue->count; i++) {
        reply_queue_count(&counted, reply_queue_at(queue, i), 1);
        bytes += reply_queue_at(queue, i)->size;
    }
    CHECK(counted.writes == queue->writes);
    CHECK(counted.unsealed_writes == queue->unsealed_writes);
    CHECK(counted.indexed_reads == queue->indexed_reads);
    CHECK(counted.window_reads == queue->window_reads);
    CHECK(counted.waiting == queue->waiting);
    CHECK(bytes == reply_queue_stored_size(queue));
}

/* --- pushing and popping ---------------------------------------------------------------------- */

void reply_queue_grow(struct reply_queue *queue) {
    uint32_t capacity = queue->capacity == 0 ? CAPACITY_MIN : queue->capacity * 2;
    struct pending *ring = memory_allocate(capacity * sizeof(*ring));
    for (uint32_t i = 0; i < queue->count; i++)
        ring[i] = *reply_queue_at(queue, i);
    memory_release(queue->ring);
    queue->ring = ring;
    queue->capacity = capacity;
    queue->first = 0;
}

void reply_queue_consume(struct reply_queue *queue, size_t size) {
    queue->consumed += size;
    if (queue->consumed == queue->stored.size) {
        queue->stored.size = queue->consumed = 0;
        buffer_trim(&queue->stored);
    } else if (queue->consumed > CONSUMED_KEPT_BYTES && queue->consumed > queue->stored.size / 2) {
        buffer_consume(&queue->stored, queue->consumed);
        queue->consumed = 0;
    }
}

uint32_t reply_queue_withdraw_speculative(struct reply_queue *queue) {
    uint32_t before = queue->count;
    for (; queue->count > 0 && last_entry(queue)->speculative_bytes > 0; queue->count--) {
        const struct pending *last = last_entry(queue);
        CHECK(last->kind == PENDING_WRITE && !last->unsealed);
        reply_queue_count(queue, last, (uint32_t)-1);
    }
    return before - queue->count;
}

/* --- completing the entry that was pushed last ------------------------------------------------ */

void reply_queue_wait_for_last(struct reply_queue *queue) {
    struct pending *last = last_entry(queue);
    CHECK(!last->waits);
    last->waits = true;
    queue->waiting++;
}

void reply_queue_track_last(struct reply_queue *queue) {
    last_entry(queue)->is_tracked = true;
}

void reply_queue_speculate_last(struct reply_queue *queue, uint16_t size, uint16_t command_id) {
    struct pending *last = last_entry(queue);
    CHECK(last->kind == PENDING_WRITE && last->size == 0);
    last->speculative_bytes = size;
    last->context = command_id;
}

void reply_queue_keep_group_db(struct reply_queue *queue, uint8_t db) {
    last_entry(queue)->db = db;
}

void reply_queue_keep_group_case(struct reply_queue *queue, uint64_t name_case) {
    buffer_append_u64(&queue->stored, name_case);
    last_entry(queue)->size += sizeof(name_case);
}

/* --- writes whose batch is sealed, or open again ---------------------------------------------- */

static bool is_write(const struct pending *entry, bool unsealed) {
    return entry->kind == PENDING_WRITE && entry->unsealed == unsealed;
}

/* A batch calls this and the next function once for each write, so a repeated call is cheap. */
void reply_queue_seal_writes(struct reply_queue *queue) {
    for (uint32_t i = queue->count, left = queue->unsealed_writes; left > 0;) {
        struct pending *entry = entry_at(queue, --i);
        if (!is_write(entry, true)) continue;
        entry->unsealed = false;
        left--;
    }
    queue->unsealed_writes = 0;
}

void reply_queue_unseal_writes(struct reply_queue *queue) {
    for (uint32_t i = 0; queue->unsealed_writes < queue->writes; i++) {
        struct pending *entry = entry_at(queue, i);
        if (!is_write(entry, false)) continue;
        entry->unsealed = true;
        queue->unsealed_writes++;
    }
}

static struct pending *find_write(struct reply_queue *queue, bool unsealed) {
    uint32_t at = 0;
    while (!is_write(entry_at(queue, at), unsealed))
        at++;
    return entry_at(queue, at);
}

void reply_queue_seal_one_write(struct reply_queue *queue) {
    if (queue->unsealed_writes == 0) return;
    find_write(queue, true)->unsealed = false;
    queue->unsealed_writes--;
}

void reply_queue_unseal_one_write(struct reply_queue *queue) {
    if (queue->unsealed_writes == queue->writes) return;
    find_write(queue, false)->unsealed = true;
    queue->unsealed_writes++;
}

/* --- commands that will not be executed ------------------------------------------------------- */

void reply_queue_fail_unsealed(struct reply_queue *queue, enum pending_kind reason) {
    if (queue->unsealed_writes == 0) return;
    bool has_begun = false;
    for (uint32_t i = 0; i < queue->count; i++) {
        struct pending *entry = entry_at(queue, i);
        has_begun |= is_write(entry, true);
        if (is_write(entry, true) || (has_begun && entry->kind == PENDING_READ && entry->attached))
            change_kind(queue, entry, reason);
    }
}

void reply_queue_fail_sealed(struct reply_queue *queue) {
    for (uint32_t i = 0; i < queue->count && !entry_at(queue, i)->unsealed; i++) {
        struct pending *entry = entry_at(queue, i);
        if (entry->kind == PENDING_READ || entry->kind == PENDING_WRITE)
            change_kind(queue, entry, PENDING_CLUSTERDOWN);
    }
}

void reply_queue_fail_first(struct reply_queue *queue, enum pending_kind reason) {
    CHECK(reply_queue_first(queue)->kind == PENDING_WRITE);
    change_kind(queue, entry_at(queue, 0), reason);
}

void reply_queue_fail_old_reads(struct reply_queue *queue, uint64_t now_us, uint64_t wait_us) {
    for (uint32_t i = 0; i < queue->count; i++) {
        struct pending *entry = entry_at(queue, i);
        if (entry->kind != PENDING_READ || entry->attached) continue;
        if (now_us - entry->since_us < wait_us) return;
        change_kind(queue, entry, PENDING_CLUSTERDOWN);
    }
}

/* --- other changes ---------------------------------------------------------------------------- */

void reply_queue_renew_reads(struct reply_queue *queue, uint64_t now_us) {
    for (uint32_t i = 0; i < queue->count; i++)
        if (entry_at(queue, i)->kind == PENDING_READ) entry_at(queue, i)->since_us = now_us;
}

void reply_queue_note_prefetched(struct reply_queue *queue, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        entry_at(queue, i)->is_prefetched = true;
}

void reply_queue_pass_to_gateway(struct reply_queue *queue) {
    CHECK(reply_queue_first(queue)->kind == PENDING_PARKED);
    change_kind(queue, entry_at(queue, 0), PENDING_GATEWAY);
}
