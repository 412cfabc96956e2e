/* sorted_set_costs.c: see sorted_set_costs.h. */
#include "storages/sorted_set/sorted_set_costs.h"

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

struct extent sorted_set_extent(const void *value) {
    const struct sorted_set *set = value;
    uint64_t size = sorted_set_size(set);
    if (sorted_set_is_packed(set))
        return (struct extent){.bytes = packed_size(sorted_set_packed(set)), .packed = 2 * size};
    struct extent extent = {.inserts = size * cost_of_sorted_set_change(set)};
    extent.inserts += sorted_set_span(set);
    struct sorted_set_entry entry;
    for (uint32_t i = 0; i < sorted_set_span(set); i++)
        if (sorted_set_at(set, i, &entry)) extent.bytes += entry.member.size;
    return extent;
}
