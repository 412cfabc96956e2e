/* map_costs.c: see map_costs.h. */
#include "storages/map/map_costs.h"

uint64_t cost_of_map_lookup(const struct map *map) {
    if (map == NULL) return 0;
    return map_is_packed(map) ? 4 + map_size(map) * COST_STEP : cost_of_table_lookup(map_size(map));
}

/* The size of a packed map depends on the field names that its node shares, so it is not used. */
struct extent map_extent(const void *value) {
    const struct map *map = value;
    uint64_t size = map_size(map);
    struct extent extent = {.packed = 2 * size, .inserts = 2 * size * COST_VISIT};
    if (!map_is_packed(map))
        extent = (struct extent){.inserts = size * (COST_INSERT + cost_of_table_lookup(size)) +
                                            map_span(map)};
    struct map_walk walk = map_walk(map);
    for (struct map_pair pair; map_walk_next(&walk, &pair);)
        extent.bytes += pair.field.size + pair.value.size;
    return extent;
}
