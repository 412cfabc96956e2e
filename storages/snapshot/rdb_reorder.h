/* rdb_reorder.h: what came before its turn in the file, until that comes.
 *
 * It waits in memory, in order. What would take more than `memory_max` is sorted and written into a
 * file of the caller's, as a run, from which it comes back piece by piece; the runs share as much
 * memory again for reading. */
#pragma once

#include "base/buffer.h"

/* Where it belongs: what is smaller comes first. No two are equal. */
struct rdb_order {
    uint64_t key; /* the database and the position in it */
    uint32_t element, piece;
};

/* A file that is read and written at offsets. Both return false when that fails; then what was
 * parked is lost, and rdb_reorder_failed(). */
struct rdb_spill {
    bool (*write)(void *context, uint64_t offset, struct bytes bytes);
    bool (*read)(void *context, uint64_t offset, char *into, size_t size);
    void *context;
    size_t memory_max; /* bytes */
};

struct rdb_reorder;

/* Without `spill` everything stays in memory. */
struct rdb_reorder *rdb_reorder_create(const struct rdb_spill *spill);
void rdb_reorder_destroy(struct rdb_reorder *parked); /* NULL is allowed. */

void rdb_reorder_put(struct rdb_reorder *parked, struct rdb_order order,
                     struct bytes bytes); /* copies */
/* The first of all, lent until the next call. False if none comes before `end`. Nothing before
 * `end` may be put afterwards. */
bool rdb_reorder_take(struct rdb_reorder *parked, struct rdb_order end, struct bytes *bytes);
bool rdb_reorder_failed(const struct rdb_reorder *parked);

size_t rdb_reorder_memory(const struct rdb_reorder *parked);
uint64_t rdb_reorder_spilled(const struct rdb_reorder *parked); /* bytes, so far */
