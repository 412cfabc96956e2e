/* map_costs.c: what operations on hashes cost; see map.h. */
#include "storages/map/map_internal.h"

uint64_t cost_of_map_lookup(const struct map *map) {
    if (map == NULL) return 0;
    uint64_t size = map_size(map);
    uint64_t cost = map_is_packed(map) ? 4 + size * COST_STEP : cost_of_table_lookup(size);
    if (!map_is_extended(map)) return cost;
    /* The field's position and deadline are needed too. Repeating a lookup in a table is cheap,
     * because it finds the entry in the CPU's cache. */
    return map_is_packed(map) ? 3 * cost : cost + COST_KEY;
}

uint64_t cost_of_map_deadline(const struct map *map) {
    return COST_INSERT + (map_is_packed(map) ? 0 : cost_of_table_lookup(map_size(map)));
}
