/* vector_store.c: see vector_store.h.
 *
 * A free slot has the number of the block's next free slot in place of the vector. A new vector
 * goes into the first block that has room, so that the last blocks of a shrinking store get empty.
 */
#include "storages/search/vector/vector_store.h"

#include "base/memory.h"
#include "storages/search/vector/vector_store_internal.h"

#ifdef HAMOK_TINY_LIMITS
enum { BLOCK_BYTES = 128 };
#else
enum { BLOCK_BYTES = 256 << 10 };
#endif

static const struct block empty_block = {.first_free = NO_SLOT};

static uint64_t *full_word(const struct vector_store *store, uint32_t block) {
    return (uint64_t *)(void *)store->full_blocks.data + block / 64;
}

char *store_find_slot(const struct vector_store *store, uint32_t slot) {
    uint32_t number = slot / store->slots_per_block, at = slot % store->slots_per_block;
    if (number >= block_count(store) || at >= block_at(store, number)->span) return NULL;
    return slot_in(store, block_at(store, number), at);
}

static char *used_slot(const struct vector_store *store, uint32_t slot) {
    char *found = store_find_slot(store, slot);
    CHECK(found != NULL && slot_owner(store, found) != 0);
    return found;
}

struct vector_store *store_create_with_nodes(struct vector_shape shape, uint32_t node_size) {
    CHECK(shape.dimension > 0 && shape.dimension <= VECTOR_SET_DIMENSION_MAX);
    struct vector_store *store = memory_allocate_zeroed(sizeof(*store));
    store->shape = shape;
    store->owner_offset = node_size;
    store->vector_offset = node_size + OWNER_SIZE + (shape.metric == VECTOR_COSINE ? NORM_SIZE : 0);
    store->slot_size = store->vector_offset + (uint32_t)(vector_size(shape) + 7) / 8 * 8;
    store->slots_per_block = store->slot_size < BLOCK_BYTES ? BLOCK_BYTES / store->slot_size : 1;
    return store;
}

struct vector_store *vector_store_create(struct vector_shape shape) {
    return store_create_with_nodes(shape, 0);
}

static void release_block(struct vector_store *store, struct block *block) {
    store->allocated_slots -= block->capacity;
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
    char *at = store_find_slot(store, slot);
    memset(at, 0, store->owner_offset);
    store_u64(at + store->owner_offset, owner);
    if (store->shape.metric == VECTOR_COSINE)
        memcpy(at + store->owner_offset + OWNER_SIZE,
               &(double){vector_squared_norm(store->shape, vector.data)}, NORM_SIZE);
    memcpy(at + store->vector_offset, vector.data, vector.size);
    return slot;
}

void store_retire(struct vector_store *store, uint32_t slot) {
    store_u64(used_slot(store, slot) + store->owner_offset, 0);
    store->count--;
}

void store_release(struct vector_store *store, uint32_t slot) {
    char *at = store_find_slot(store, slot);
    CHECK(at != NULL && slot_owner(store, at) == 0);
    uint32_t number = slot / store->slots_per_block;
    struct block *block = block_at(store, number);
    store_u32(at + store->vector_offset, block->first_free);
    block->first_free = slot % store->slots_per_block;
    *full_word(store, number) &= ~(1ull << number % 64);
    if (--block->count > 0) return;
    release_block(store, block);
    while (block_count(store) > 0 && block_at(store, block_count(store) - 1)->count == 0)
        store->blocks.size -= sizeof(struct block);
    buffer_trim(&store->blocks);
}

void vector_store_remove(struct vector_store *store, uint32_t slot) {
    store_retire(store, slot);
    store_release(store, slot);
}

uint32_t store_next_slot(const struct vector_store *store, uint32_t from) {
    uint32_t at = from % store->slots_per_block;
    for (uint32_t number = from / store->slots_per_block; number < block_count(store); number++) {
        if (at < block_at(store, number)->span) return number * store->slots_per_block + at;
        at = 0;
    }
    return NO_SLOT;
}

struct bytes vector_store_vector(const struct vector_store *store, uint32_t slot) {
    return slot_vector(store, used_slot(store, slot));
}

bool vector_store_equals(const struct vector_store *store, uint32_t slot, struct bytes vector) {
    return bytes_equal(vector_store_vector(store, slot), vector);
}

void vector_store_set_owner(struct vector_store *store, uint32_t slot, uint64_t owner) {
    CHECK(owner != 0);
    store_u64(used_slot(store, slot) + store->owner_offset, owner);
}

uint32_t vector_store_span(const struct vector_store *store) {
    if (block_count(store) == 0) return 0;
    uint32_t last = block_count(store) - 1;
    return last * store->slots_per_block + block_at(store, last)->span;
}

uint64_t vector_store_owner(const struct vector_store *store, uint32_t slot) {
    const char *at = store_find_slot(store, slot);
    return at == NULL ? 0 : slot_owner(store, at);
}

double vector_store_distance(const struct vector_store *store, uint32_t slot,
                             const struct vector_probe *probe) {
    return slot_distance(store, used_slot(store, slot), probe);
}
