/* vector_store_internal.h: the inside of a vector store, for the files of this folder.
 *
 * A slot is a graph's node if the store has a graph, the owner, the norm if the metric is COSINE,
 * and the vector. The address of a slot is valid until the next vector is added. */
#pragma once

#include "storages/search/vector/vector_internal.h"
#include "storages/search/vector/vector_store.h"

enum { OWNER_SIZE = sizeof(uint64_t), NORM_SIZE = sizeof(double) };
#define NO_SLOT UINT32_MAX

/* Its numbers count slots, from the start of the block. */
struct block {
    char *slots;              /* NULL while it is empty */
    uint32_t count, capacity; /* the count includes retired slots */
    uint32_t span;            /* the slots from here on have never been used */
    uint32_t first_free;      /* below the span, or NO_SLOT */
};

struct vector_store {
    struct vector_shape shape;
    uint32_t owner_offset, vector_offset, slot_size; /* bytes */
    uint32_t slots_per_block;
    uint32_t count;
    size_t allocated_slots;
    struct buffer blocks;      /* struct block; the last one is not empty */
    struct buffer full_blocks; /* a bit for each block, in words of 64 */
};

/* Each slot begins with so many bytes, a multiple of 8. They are zeroed when a vector is added. */
struct vector_store *store_create_with_nodes(struct vector_shape shape, uint32_t node_size);

/* The two halves of vector_store_remove(). A retired slot has no owner, but keeps its vector. */
void store_retire(struct vector_store *store, uint32_t slot);
void store_release(struct vector_store *store, uint32_t slot);

/* NULL if the slot has no memory. */
char *store_find_slot(const struct vector_store *store, uint32_t slot);
/* The first slot from this one on that has memory, which may be a free slot; or NO_SLOT. */
uint32_t store_next_slot(const struct vector_store *store, uint32_t from);

static inline uint32_t block_count(const struct vector_store *store) {
    return (uint32_t)(store->blocks.size / sizeof(struct block));
}

static inline struct block *block_at(const struct vector_store *store, uint32_t number) {
    return (struct block *)(void *)store->blocks.data + number;
}

static inline char *slot_in(const struct vector_store *store, const struct block *block,
                            uint32_t at) {
    return block->slots + (size_t)at * store->slot_size;
}

/* The slot must have memory. */
static inline char *slot_address(const struct vector_store *store, uint32_t slot) {
    return slot_in(store, block_at(store, slot / store->slots_per_block),
                   slot % store->slots_per_block);
}

static inline uint64_t slot_owner(const struct vector_store *store, const char *address) {
    return load_u64(address + store->owner_offset);
}

static inline struct bytes slot_vector(const struct vector_store *store, const char *address) {
    return bytes_of(address + store->vector_offset, vector_size(store->shape));
}

static inline double slot_squared_norm(const struct vector_store *store, const char *address) {
    double norm = 0;
    if (store->shape.metric == VECTOR_COSINE)
        memcpy(&norm, address + store->owner_offset + OWNER_SIZE, NORM_SIZE);
    return norm;
}

static inline double slot_distance(const struct vector_store *store, const char *address,
                                   const struct vector_probe *probe) {
    return vector_probe_distance(probe, address + store->vector_offset,
                                 slot_squared_norm(store, address));
}
