/* vector_store.c: see vector_store.h.
 *
 * A slot is its owner, the norm if the metric is COSINE, and the vector. A free slot has the number
 * of the block's next free slot in place of the vector. A new vector goes into the first block that
 * has room, so that the last blocks of a shrinking store get empty. */
#include "storages/vector/vector_store.h"

#include "base/memory.h"
#include "storages/vector/vector_internal.h"

#ifdef HAMOK_TINY_LIMITS
enum { BLOCK_BYTES = 128 };
#else
enum { BLOCK_BYTES = 256 << 10 };
#endif

enum { OWNER_SIZE = sizeof(uint64_t), NORM_SIZE = sizeof(double), NO_SLOT = UINT32_MAX };

/* Its numbers count slots, from the start of the block. */
struct block {
    char *slots; /* NULL while it is empty */
    uint32_t count, capacity;
    uint32_t span;       /* the slots from here on have never been used */
    uint32_t first_free; /* below the span, or NO_SLOT */
};
static const struct block empty_block = {.first_free = NO_SLOT};

struct vector_store {
    struct vector_shape shape;
    uint32_t vector_offset, slot_size; /* bytes */
    uint32_t slots_per_block;
    uint32_t count;
    size_t allocated_slots;
    struct buffer blocks;      /* struct block; the last one is not empty */
    struct buffer full_blocks; /* a bit for each block, in words of 64 */
};

static uint32_t block_count(const struct vector_store *store) {
    return (uint32_t)(store->blocks.size / sizeof(struct block));
}

static struct block *block_at(const struct vector_store *store, uint32_t number) {
    return (struct block *)(void *)store->blocks.data + number;
}

static uint64_t *full_word(const struct vector_store *store, uint32_t block) {
    return (uint64_t *)(void *)store->full_blocks.data + block / 64;
}

static char *slot_in(const struct vector_store *store, const struct block *block, uint32_t at) {
    return block->slots + (size_t)at * store->slot_size;
}

/* NULL if the slot has no memory. */
static char *find_slot(const struct vector_store *store, uint32_t slot) {
    uint32_t number = slot / store->slots_per_block, at = slot % store->slots_per_block;
    if (number >= block_count(store) || at >= block_at(store, number)->span) return NULL;
    return slot_in(store, block_at(store, number), at);
}

static char *used_slot(const struct vector_store *store, uint32_t slot) {
    char *found = find_slot(store, slot);
    CHECK(found != NULL && load_u64(found) != 0);
    return found;
}

struct vector_store *vector_store_create(struct vector_shape shape) {
    CHECK(shape.dimension > 0 && shape.dimension <= VECTOR_DIMENSION_MAX);
    struct vector_store *store = memory_allocate_zeroed(sizeof(*store));
    store->shape = shape;
    store->vector_offset = OWNER_SIZE + (shape.metric == VECTOR_COSINE ? NORM_SIZE : 0);
    store->slot_size = store->vector_offset + (uint32_t)(vector_size(shape) + 7) / 8 * 8;
    store->slots_per_block = store->slot_size < BLOCK_BYTES ? BLOCK_BYTES / store->slot_size : 1;
    return store;
}

static void release_block(struct vector_store *store, struct block *block) {
    store->allocated_slots -= block->capacity;
    store->count -= block->count;
    memory_release(block->slots);
    *block = empty_block;
}

bool vector_store_destroy_some(struct vector_store *store, uint64_t *budget) {
    for (; block_count(store) > 0 && *budget > 0; (*budget)--) {
        release_block(store, block_at(store, block_count(store) - 1));
        store->blocks.size -= sizeof(struct block);
    }
    if (block_count(store) > 0) return false;
    buffer_clear(&store->blocks);
    buffer_clear(&store->full_blocks);
    memory_release(store);
    return true;
}

size_t vector_store_memory(const struct vector_store *store) {
    return sizeof(*store) + store->allocated_slots * store->slot_size + store->blocks.capacity +
           store->full_blocks.capacity;
}

uint32_t vector_store_count(const struct vector_store *store) {
    return store->count;
}

/* Appends a block if all are full. */
static uint32_t first_block_with_room(struct vector_store *store) {
    uint32_t number = 0;
    for (;; number += 64) {
        if (number / 8 == store->full_blocks.size) buffer_append_u64(&store->full_blocks, 0);
        if (*full_word(store, number) != UINT64_MAX) break;
    }
    number += (uint32_t)__builtin_ctzll(~*full_word(store, number));
    if (number == block_count(store)) {
        CHECK(((uint64_t)number + 1) * store->slots_per_block < NO_SLOT);
        buffer_append(&store->blocks, &empty_block, sizeof(empty_block));
    }
    return number;
}

/* At most doubles the store, so that a small store has small blocks. */
static void grow_block(struct vector_store *store, struct block *block) {
    uint64_t wanted = (uint64_t)block->capacity + (store->count > 0 ? store->count : 1);
    uint32_t capacity = wanted < store->slots_per_block ? (uint32_t)wanted : store->slots_per_block;
    block->slots = memory_resize(block->slots, (size_t)capacity * store->slot_size);
    store->allocated_slots += capacity - block->capacity;
    block->capacity = capacity;
}

static uint32_t take_slot(struct vector_store *store) {
    uint32_t number = first_block_with_room(store);
    struct block *block = block_at(store, number);
    uint32_t at = block->first_free;
    if (at != NO_SLOT) {
        block->first_free = load_u32(slot_in(store, block, at) + store->vector_offset);
    } else {
        if (block->span == block->capacity) grow_block(store, block);
        at = block->span++;
    }
    store->count++;
    if (++block->count == store->slots_per_block) *full_word(store, number) |= 1ull << number % 64;
    return number * store->slots_per_block + at;
}

uint32_t vector_store_add(struct vector_store *store, struct bytes vector, uint64_t owner) {
    CHECK(vector.size == vector_size(store->shape));
    CHECK(owner != 0);
    uint32_t slot = take_slot(store);
    char *at = find_slot(store, slot);
    store_u64(at, owner);
    if (store->shape.metric == VECTOR_COSINE)
        memcpy(at + OWNER_SIZE, &(double){vector_squared_norm(store->shape, vector.data)},
               NORM_SIZE);
    memcpy(at + store->vector_offset, vector.data, vector.size);
    return slot;
}

void vector_store_remove(struct vector_store *store, uint32_t slot) {
    char *at = used_slot(store, slot);
    uint32_t number = slot / store->slots_per_block;
    struct block *block = block_at(store, number);
    store_u64(at, 0);
    store_u32(at + store->vector_offset, block->first_free);
    block->first_free = slot % store->slots_per_block;
    *full_word(store, number) &= ~(1ull << number % 64);
    store->count--;
    if (--block->count > 0) return;
    release_block(store, block);
    while (block_count(store) > 0 && block_at(store, block_count(store) - 1)->count == 0)
        store->blocks.size -= sizeof(struct block);
    buffer_trim(&store->blocks);
}

bool vector_store_equals(const struct vector_store *store, uint32_t slot, struct bytes vector) {
    return bytes_equal(
        bytes_of(used_slot(store, slot) + store->vector_offset, vector_size(store->shape)), vector);
}

void vector_store_set_owner(struct vector_store *store, uint32_t slot, uint64_t owner) {
    CHECK(owner != 0);
    store_u64(used_slot(store, slot), owner);
}

uint32_t vector_store_span(const struct vector_store *store) {
    if (block_count(store) == 0) return 0;
    uint32_t last = block_count(store) - 1;
    return last * store->slots_per_block + block_at(store, last)->span;
}

uint64_t vector_store_owner(const struct vector_store *store, uint32_t slot) {
    const char *at = find_slot(store, slot);
    return at == NULL ? 0 : load_u64(at);
}

double vector_store_distance(const struct vector_store *store, uint32_t slot,
                             const struct vector_probe *probe) {
    const char *at = used_slot(store, slot);
    double squared_norm = 0;
    if (store->shape.metric == VECTOR_COSINE) memcpy(&squared_norm, at + OWNER_SIZE, NORM_SIZE);
    return vector_probe_distance(probe, at + store->vector_offset, squared_norm);
}
