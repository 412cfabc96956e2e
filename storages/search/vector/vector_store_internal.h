/* vector_store_internal.h: the inside of a vector store, for the files of this folder.
 *
 * A slot leads to a record: a graph's node if the store has a graph, the owner, the norm if the
 * metric is COSINE, the vector, and the slot's number. The records have no gaps, so the address of
 * one is valid only until the next vector is added or released. */
#pragma once

#include "storages/search/vector/slot_set.h"
#include "storages/search/vector/vector_internal.h"
#include "storages/search/vector/vector_store.h"

enum { OWNER_SIZE = sizeof(uint64_t), NORM_SIZE = sizeof(double) };
#define NO_SLOT UINT32_MAX

#ifdef HAMOK_TINY_LIMITS
enum { RECORD_BLOCK_BYTES = 128, ADDRESSES_PER_BLOCK = 8 };
#else
enum { RECORD_BLOCK_BYTES = 256 << 10, ADDRESSES_PER_BLOCK = 4096 };
#endif

/* An array in several allocations. All but the last one are full. */
struct block_array {
    struct buffer blocks; /* char * */
    uint32_t item_size, items_per_block;
    uint32_t count, last_capacity;
};

struct vector_store {
    struct vector_shape shape;
    uint32_t owner_offset, vector_offset; /* bytes */
    uint32_t count;                       /* without retired slots */
    struct block_array records;
    struct block_array addresses; /* by slot: its record, or NULL; the last one is not NULL */
    struct slot_set free;         /* the slots whose address is NULL */
    uint32_t free_from;           /* no lower slot is free */
};

/* Each record begins with so many bytes, a multiple of 8. They are zeroed when a vector is added.
 */
struct vector_store *store_create_with_nodes(struct vector_shape shape, uint32_t node_size);

/* The two halves of vector_store_remove(). A retired slot has no owner, but keeps its vector. */
void store_retire(struct vector_store *store, uint32_t slot);
void store_release(struct vector_store *store, uint32_t slot);

/* NULL if the slot is free. */
char *store_find_slot(const struct vector_store *store, uint32_t slot);
/* The first slot from this one on that is not free, or NO_SLOT. */
uint32_t store_next_slot(const struct vector_store *store, uint32_t from);

static inline char **array_blocks(const struct block_array *array) {
    return (char **)(void *)array->blocks.data;
}

/* The slot must be below the span. */
static inline char **address_of_slot(const struct vector_store *store, uint32_t slot) {
    char *block = array_blocks(&store->addresses)[slot / ADDRESSES_PER_BLOCK];
    return (char **)(void *)block + slot % ADDRESSES_PER_BLOCK;
}

static inline char *slot_address(const struct vector_store *store, uint32_t slot) {
    return *address_of_slot(store, slot);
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
