/* queue_costs.c: see queue_costs.h. */
#include "storages/queue/queue_costs.h"

/* The real blocks differ between nodes. This assumes full blocks of elements of average size. */
uint64_t cost_of_queue_seek(const struct queue *queue, uint64_t index, int64_t limit) {
    enum { BLOCK_BYTES = 8192, BLOCK_HOP = 2 };
    uint64_t size = queue_size(queue);
    if (index >= size) return 0;
    uint64_t distance = index < size / 2 ? index : size - index;
    uint64_t per_block = 1 + BLOCK_BYTES * size / queue_bytes(queue);
    if (limit > 0 && per_block > (uint64_t)limit) per_block = (uint64_t)limit;
    uint64_t steps = distance < per_block / 4 ? distance : per_block / 4;
    return distance / per_block * BLOCK_HOP + steps * COST_STEP;
}

struct extent queue_extent(const void *value) {
    const struct queue *queue = value;
    return (struct extent){.bytes = queue_bytes(queue), .packed = queue_size(queue)};
}
