/* sorted_set_costs.c: what operations on sorted sets cost; see sorted_set.h. */
#include "storages/sorted_set/sorted_set.h"

#include "base/packed.h"

uint64_t cost_of_sorted_set_lookup(const struct sorted_set *set) {
    if (set == NULL) return 1;
    uint64_t size = sorted_set_size(set);
    return sorted_set_is_packed(set) ? 4 + size * COST_STEP : cost_of_table_lookup(size);
}

uint64_t cost_of_sorted_set_seek(const struct sorted_set *set) {
    if (set == NULL) return 0;
    uint64_t size = sorted_set_size(set);
    return sorted_set_is_packed(set) ? 4 + 3 * size / 2
                                     : cost_bits_of(size) + 3 * cost_of_table_lookup(size) / 2;
}

uint64_t cost_of_sorted_set_change(const struct sorted_set *set) {
    return 2 * COST_INSERT + cost_of_sorted_set_lookup(set) + cost_of_sorted_set_seek(set);
}
