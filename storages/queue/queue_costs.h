/* queue_costs.h: what operations on lists cost (storages/core/keyspace/costs.h). */
#pragma once

#include "storages/core/keyspace/costs.h"
#include "storages/queue/queue.h"

/* Finding an element by its position. `limit`: list-max-listpack-size. */
uint64_t cost_of_queue_seek(const struct queue *queue, uint64_t index, int64_t limit);

/* For struct item_class. */
struct extent queue_extent(const void *value);
