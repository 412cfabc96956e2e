/* rdb_reorder.h: what came before its turn in the file, until that comes.
 *
 * It waits in memory, in order. What would take more than `memory_max` is sorted and written into a
 * file of the caller's, as a run, from which it comes back piece by piece; so memory is bounded by
 * that, and by some KiB a run. */
#pragma once

#include "base/buffer.h"

/* Where it belongs: what is smaller comes first. No two are equal. */
struct rdb_order {
    uint64_t key; /* the database and the position in it */
    uint64_t element;
};

/* A file that is read and written at offsets. Both return false when that fails; then what was
 * parked is lost, and rdb_parked_failed(). */
struct rdb_spill {
    bool (*write)(void *context, uint64_t offset, struct bytes bytes);
    bool (*read)(void *context, uint64_t offset, char *into, size_t size);
    void *context;
    size_t memory_max; /* bytes */
};

struct rdb_parked;

/* Without `spill` everything stays in memory. */
struct rdb_parked *rdb_parked_create(const struct rdb_spill *spill);
void rdb_parked_destroy(struct rdb_parked *parked); /* NULL is allowed. */

void rdb_park(struct rdb_parked *parked, struct rdb_order order, struct bytes bytes); /* copies */
/* The first of all, which must be this one; lent until the next call. */
struct bytes rdb_parked_take(struct rdb_parked *parked, struct rdb_order order);
bool rdb_parked_is_empty(const struct rdb_parked *parked);
bool rdb_parked_failed(const struct rdb_parked *parked);

size_t rdb_parked_memory(const struct rdb_parked *parked);
uint64_t rdb_parked_spilled(const struct rdb_parked *parked); /* bytes, so far */
