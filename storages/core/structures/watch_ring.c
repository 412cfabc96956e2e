/* watch_ring.c: see watch_ring.h.
 *
 * A touch is the key's hash with its lowest bit cleared, or set where the key has only expired. The
 * lowest numbers stand for whole databases; a key whose hash is one of them is touched too often,
 * no more. */
#include "storages/core/structures/watch_ring.h"

#include "base/hash.h"
#include "base/memory.h"

enum { CAPACITY_MIN = 1024, MARK_SWAP = 1, MARKS = 2 * 256 };

/* A range of slots is stored like the hash of a key: 1 in its upper half, then 16 bits each for the
 * first slot and twice the last one. A key with such a hash touches too much, never too little. */
enum { SLOTS_UPPER_HALF = 1 };

void watch_ring_clear(struct watch_ring *touches) {
    memory_release(touches->ring);
    *touches = (struct watch_ring){0};
}

static uint64_t touch_at(const struct watch_ring *touches, uint64_t number) {
    return touches->ring[number & (touches->capacity - 1)];
}

uint64_t watch_ring_first_kept(const struct watch_ring *touches) {
    return touches->count > WATCH_RING_KEPT ? touches->count - WATCH_RING_KEPT : 0;
}

/* It grows before it has gone round: a touch keeps its place. */
static void reserve(struct watch_ring *touches, uint64_t count) {
    if (count <= touches->capacity || touches->capacity == WATCH_RING_KEPT) return;
    uint32_t capacity = touches->capacity == 0 ? CAPACITY_MIN : touches->capacity;
    while (capacity < count && capacity < WATCH_RING_KEPT)
        capacity *= 2;
    touches->ring = memory_resize(touches->ring, capacity * sizeof(*touches->ring));
    touches->capacity = capacity;
}

static void note(struct watch_ring *touches, uint64_t touch) {
    if (UNLIKELY(touches->count >= touches->capacity)) reserve(touches, touches->count + 1);
    touches->ring[touches->count++ & (touches->capacity - 1)] = touch;
}

uint64_t watch_ring_hash(uint8_t db, struct bytes key) {
    return hash_bytes(key, db) & ~(uint64_t)1;
}

void watch_ring_note_change(struct watch_ring *touches, uint64_t hash) {
    note(touches, hash);
}

void watch_ring_note_expiry(struct watch_ring *touches, uint64_t hash) {
    note(touches, hash | 1);
}

void watch_ring_note_flush(struct watch_ring *touches, uint8_t db) {
    note(touches, 2u * db);
}

void watch_ring_note_swap(struct watch_ring *touches, uint8_t a, uint8_t b) {
    note(touches, 2u * a + MARK_SWAP);
    note(touches, 2u * b + MARK_SWAP);
}

void watch_ring_note_slots(struct watch_ring *touches, struct slot_range range) {
    note(touches, (uint64_t)SLOTS_UPPER_HALF << 32 | (uint64_t)range.first << 16 | 2u * range.last);
}

/* --- the state ----------------------------------------------------------------------------------
 */

uint64_t watch_ring_digest(const struct watch_ring *touches, uint64_t chain) {
    chain = hash_chain(chain, touches->count);
    for (uint64_t number = watch_ring_first_kept(touches); number < touches->count; number++)
        chain = hash_chain(chain, touch_at(touches, number));
    return chain;
}

void watch_ring_save(const struct watch_ring *touches, struct buffer *out) {
    (void)buffer_reserve(out, 8 * (1 + touches->count - watch_ring_first_kept(touches)));
    buffer_append_u64(out, touches->count);
    for (uint64_t number = watch_ring_first_kept(touches); number < touches->count; number++)
        buffer_append_u64(out, touch_at(touches, number));
}

bool watch_ring_load(struct watch_ring *touches, struct bytes bytes) {
    if (bytes.size < 8 || bytes.size % 8 != 0 || touches->count != 0) return false;
    uint64_t count = load_u64(bytes.data), kept = bytes.size / 8 - 1;
    if (kept != (count < WATCH_RING_KEPT ? count : WATCH_RING_KEPT)) return false;
    reserve(touches, kept);
    touches->count = count - kept;
    for (uint64_t i = 1; i <= kept; i++)
        touches->ring[touches->count++ & (touches->capacity - 1)] = load_u64(bytes.data + 8 * i);
    return true;
}

/* --- looking at them ----------------------------------------------------------------------------
 */

struct touch watch_ring_at(const struct watch_ring *touches, uint64_t number) {
    CHECK(number >= watch_ring_first_kept(touches) && number < touches->count);
    uint64_t touch = touch_at(touches, number);
    if (touch >= MARKS)
        return (struct touch){.hash = touch & ~(uint64_t)1, .is_expiry = (touch & 1) != 0};
    return (struct touch){.db = (uint8_t)(touch / 2), .is_swap = touch % 2 == MARK_SWAP};
}

bool touch_has_slots(struct touch touch, struct slot_range *range) {
    if (LIKELY(touch.hash >> 32 != SLOTS_UPPER_HALF)) return false;
    *range = (struct slot_range){(uint16_t)(touch.hash >> 16), (uint16_t)touch.hash / 2};
    return range->first <= range->last;
}
