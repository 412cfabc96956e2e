/* map_costs.h: what operations on hashes cost (storages/keyspace/costs.h). */
#pragma once

#include "storages/keyspace/costs.h"
#include "storages/map/map.h"

/* Finding one element by its name. The value may be NULL. */
uint64_t cost_of_map_lookup(const struct map *map);

/* For struct item_class. */
struct extent map_extent(const void *value);
