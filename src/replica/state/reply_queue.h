/* reply_queue.h: one client's unanswered commands, in the order of its requests.
 *
 * Entries enter at the end and leave at the front, so replies cannot overtake each other. An entry
 * may have stored bytes: an encoded command or a finished reply. Other files read the fields, and
 * change them only through these functions. session/pending.c decides when an entry runs. */
#pragma once

#include "base/buffer.h"

enum pending_kind {
    PENDING_WRITE,       /* its reply comes when its batch is applied */
    PENDING_PARKED,      /* a write that was applied and waits for a key: blocked.c */
    PENDING_READ,        /* an encoded command; runs at its read index, or behind its write */
    PENDING_LOCAL,       /* an encoded command; runs when it is first in line */
    PENDING_REPLY,       /* a reply already written */
    PENDING_CLUSTERDOWN, /* was a write or read that was certainly not executed */
    PENDING_GIVEN_UP,    /* was a write that was aborted, or dropped for lack of memory */
    PENDING_NO_ROOM,     /* was one of these, and the leader's disk had no room for it */
    PENDING_GATEWAY,     /* the gateway takes it to its shard, and has its reply */
};

struct pending {
    uint8_t kind;
    bool silent;        /* CLIENT REPLY OFF or SKIP */
    bool attached;      /* READ: belongs right behind the write before it (SAFETY 1) */
    bool unsealed;      /* WRITE: its batch is still open */
    bool waits;         /* nothing behind it is parsed before it is answered */
    bool is_tracked;    /* what it reads is noted (tracking.h), if it reads */
    bool is_in_window;  /* was queued as a read: counts in `window_reads` */
    bool is_prefetched; /* READ: prefetch.h has seen it */
    uint8_t db;         /* EXEC: becomes the session's group_db */
    /* WRITE: not 0 if it is speculative. It still has these bytes in the query buffer, and
     * `context` is the id of its command. */
    uint16_t speculative_bytes;
    uint32_t size;    /* of its stored bytes */
    uint64_t context; /* READ: the read-index request it may run at, or a later one */
    uint64_t since_us;
    uint64_t name_case; /* name_case.h */
};

/* Zeroed: empty. */
struct reply_queue {
    struct pending *ring; /* its capacity is a power of two */
    uint32_t first, count, capacity;
    uint32_t writes;          /* PENDING_WRITE */
    uint32_t unsealed_writes; /* those of them that are `unsealed` */
    uint32_t indexed_reads;   /* PENDING_READ, and not `attached` */
    uint32_t window_reads;    /* `is_in_window`: see session/output.h */
    uint32_t waiting;         /* `waits` */
    uint64_t popped;          /* how many entries have ever left it */
    struct buffer stored;     /* the bytes of the entries, in their order */
    size_t consumed;          /* bytes at its front that belonged to popped entries */
};

void reply_queue_clear(struct reply_queue *queue);
/* Frees the memory of an empty queue. */
void reply_queue_shrink(struct reply_queue *queue);
void reply_queue_check(const struct reply_queue *queue);

/* --- reading ---------------------------------------------------------------------------------- */

/* Entries are lent until the next push. */
static inline const struct pending *reply_queue_at(const struct reply_queue *queue, uint32_t at) {
    CHECK(at < queue->count);
    return &queue->ring[(queue->first + at) & (queue->capacity - 1)];
}

static inline const struct pending *reply_queue_first(const struct reply_queue *queue) {
    CHECK(queue->count > 0);
    return &queue->ring[queue->first];
}

static inline const struct pending *reply_queue_last(const struct reply_queue *queue) {
    return reply_queue_at(queue, queue->count - 1);
}

static inline size_t reply_queue_stored_size(const struct reply_queue *queue) {
    return queue->stored.size - queue->consumed;
}

/* It must have some. Those of the next entries follow. Lent until the queue changes. */
static inline struct bytes reply_queue_first_bytes(const struct reply_queue *queue) {
    return bytes_of(queue->stored.data + queue->consumed, reply_queue_first(queue)->size);
}

static inline size_t reply_queue_memory(const struct reply_queue *queue) {
    return queue->capacity * sizeof(struct pending) + queue->stored.capacity;
}

/* --- pushing and popping ---------------------------------------------------------------------- */

/* Only for the functions of this module. `step` is 1 or -1. */
void reply_queue_grow(struct reply_queue *queue);
void reply_queue_consume(struct reply_queue *queue, size_t size);
static inline void reply_queue_count(struct reply_queue *queue, const struct pending *entry,
                                     uint32_t step) {
    if (entry->kind == PENDING_WRITE) {
        queue->writes += step;
        if (entry->unsealed) queue->unsealed_writes += step;
    } else if (entry->kind == PENDING_READ && !entry->attached) {
        queue->indexed_reads += step;
    }
    if (entry->is_in_window) queue->window_reads += step;
    if (entry->waits) queue->waiting += step;
}

/* The buffer to which the bytes of the next entry are appended before it is pushed. */
static inline struct buffer *reply_queue_next_bytes(struct reply_queue *queue) {
    return &queue->stored;
}

static inline void reply_queue_push(struct reply_queue *queue, struct pending entry) {
    if (UNLIKELY(queue->count == queue->capacity)) reply_queue_grow(queue);
    queue->ring[(queue->first + queue->count++) & (queue->capacity - 1)] = entry;
    reply_queue_count(queue, &entry, 1);
}

static inline void reply_queue_pop(struct reply_queue *queue) {
    const struct pending *first = reply_queue_first(queue);
    reply_queue_count(queue, first, (uint32_t)-1);
    if (queue->stored.capacity > 0) reply_queue_consume(queue, first->size);
    queue->first = (queue->first + 1) & (queue->capacity - 1);
    queue->count--;
    queue->popped++;
}

/* Removes the speculative writes at the end, which must be sealed. Returns their number. */
uint32_t reply_queue_withdraw_speculative(struct reply_queue *queue);

/* --- completing the entry that was pushed last ------------------------------------------------ */

void reply_queue_wait_for_last(struct reply_queue *queue);
/* The keys that it reads are tracked for client-side caching. */
void reply_queue_track_last(struct reply_queue *queue);
/* It is a write that stays in the query buffer, where it has `size` bytes (speculation.h). */
void reply_queue_speculate_last(struct reply_queue *queue, uint16_t size, uint16_t command_id);
/* It is an EXEC. These attach the database that is selected after it, and the name case of one of
 * its commands. */
void reply_queue_keep_group_db(struct reply_queue *queue, uint8_t db);
void reply_queue_keep_group_case(struct reply_queue *queue, uint64_t name_case);

/* --- writes whose batch is sealed, or open again ---------------------------------------------- */

void reply_queue_seal_writes(struct reply_queue *queue);
void reply_queue_unseal_writes(struct reply_queue *queue);
/* For CLIENT PAUSE, which divides a client's writes. Each changes the first one that it can. */
void reply_queue_seal_one_write(struct reply_queue *queue);
void reply_queue_unseal_one_write(struct reply_queue *queue);

/* --- commands that will not be executed: each keeps its place, and gets an error -------------- */

/* The unsealed writes, and the reads that are attached to them. */
void reply_queue_fail_unsealed(struct reply_queue *queue, enum pending_kind reason);
/* All writes and reads before the first unsealed write. */
void reply_queue_fail_sealed(struct reply_queue *queue);
/* The first entry, which must be a write. */
void reply_queue_fail_first(struct reply_queue *queue, enum pending_kind reason);
/* The reads that have waited for a read index for at least `wait_us`. */
void reply_queue_fail_old_reads(struct reply_queue *queue, uint64_t now_us, uint64_t wait_us);

/* --- other changes ---------------------------------------------------------------------------- */

/* The time limit of all reads begins again. */
void reply_queue_renew_reads(struct reply_queue *queue, uint64_t now_us);
void reply_queue_note_prefetched(struct reply_queue *queue, uint32_t count);
/* The first entry is a blocked command, which the gateway continues at another shard. */
void reply_queue_pass_to_gateway(struct reply_queue *queue);
