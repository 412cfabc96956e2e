/* map_costs.c: what operations on hashes cost; see map.h. */
#include "base/table.h"
#include "storages/map/map_internal.h"

static inline uint64_t cost_of_pair_lookup(const struct map *pairs) {
    if (pairs->packed == NULL) return cost_of_table_lookup(table_size(pairs->table));
    return 4 + (uint64_t)packed_size_of(pairs) * COST_STEP;
}

uint64_t cost_of_map_lookup(const struct map *map) {
    if (map == NULL) return 0;
    if (!map_is_extended(map)) return cost_of_pair_lookup(map);
    uint64_t cost = cost_of_pair_lookup(map_pairs(map));
    /* The field's position and deadline are needed too. Repeating a lookup in a table is cheap,
     * because it finds the entry in the CPU's cache. */
    return map_is_packed(map) ? 3 * cost : cost + COST_KEY;
}

uint64_t cost_of_map_deadline(const struct map *map) {
    return COST_INSERT + (map_is_packed(map) ? 0 : cost_of_table_lookup(map_size(map)));
}
