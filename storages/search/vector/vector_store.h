/* vector_store.h: the vectors of one field of an index, in numbered slots.
 *
 * Each vector has an owner, which is a number other than 0. A slot keeps its number until it is
 * removed. No change copies more than one block, and a removal frees its memory at once. */
#pragma once

#include "storages/search/vector/vector.h"

struct vector_store;

struct vector_store *vector_store_create(struct vector_shape shape);
/* Frees up to *budget blocks and subtracts their number. Returns true when the store is gone. */
bool vector_store_destroy_some(struct vector_store *store, uint64_t *budget);
size_t vector_store_memory(const struct vector_store *store);
uint32_t vector_store_count(const struct vector_store *store);

/* Copies a vector of vector_size() bytes, at any alignment and outside the store. Returns its slot,
 * which is the lowest free one. */
uint32_t vector_store_add(struct vector_store *store, struct bytes vector, uint64_t owner);
void vector_store_remove(struct vector_store *store, uint32_t slot);
/* It is valid until the next vector is added or removed. */
struct bytes vector_store_vector(const struct vector_store *store, uint32_t slot);
bool vector_store_equals(const struct vector_store *store, uint32_t slot, struct bytes vector);
void vector_store_set_owner(struct vector_store *store, uint32_t slot, uint64_t owner);

/* All slots are below the span. The owner of a free slot is 0. */
uint32_t vector_store_span(const struct vector_store *store);
uint64_t vector_store_owner(const struct vector_store *store, uint32_t slot);

/* L2 is squared; IP and COSINE are 1 minus the product. The result may be infinite, or a NaN
 * without a sign. COSINE is from 0 to 2, and is 1 if either vector is zero. */
double vector_store_distance(const struct vector_store *store, uint32_t slot,
                             const struct vector_probe *probe);
