/* map_costs.c: what operations on hashes cost; see map.h. */
#include "storages/map/map.h"

uint64_t cost_of_map_lookup(const struct map *map) {
    if (map == NULL) return 0;
    return map_is_packed(map) ? 4 + map_size(map) * COST_STEP : cost_of_table_lookup(map_size(map));
}
